//! Makes, reads, checks and mends the HashiCorp Raft state of op-conductor clusters, offline.
//!
//! | To | Call |
//! | --- | --- |
//! | make the state of a new cluster | [`cluster::ClusterSpec::parse`], [`head::load`], [`plan::Plan::new`], [`generate::write`] |
//! | read one server's state, or its log entry by entry | [`state::Node::read`], [`state::entries::Entries`] |
//! | check one server, or a whole cluster | [`verify::verify`], [`verify::verify_all`] |
//! | know what a finding means | [`report::explain::find`] |
//! | back up, look after backups, and restore | [`backup::backup`], [`backup::list`], [`backup::verify`], [`backup::prune`], [`restore::prepare`] |
//! | save what a broken database still has | [`salvage::salvage`] |
//! | start a cluster again that lost its quorum | [`recover::collect`], [`recover::read_inputs`], [`recover::plan()`], [`recover::apply()`] |
//! | move sequencing from one op-node to another | [`handover::hand_over`] |
//! | read or write any bolt file | [`bolt::Reader`], [`bolt::Db`], [`bolt::BulkWriter`] |
//! | decode what raft stores | [`raft::codec`], [`payload`] |
//! | boot real nodes on a state, in tests too | `gate::run`, `gate::testing` |
//!
//! ```
//! use op_conductor_init::cluster::{ClusterSpec, SpecText};
//! use op_conductor_init::durable::Root;
//! use op_conductor_init::{generate, plan::Plan, verify};
//! # use std::time::Duration;
//! # let directory = tempfile::tempdir()?;
//! # let directory = directory.path();
//!
//! let text = SpecText::new("n1:50050,n2:50050,n3:50050", "n1,n2,n3", "n2");
//! let spec = ClusterSpec::parse(&text)?;
//! let root = Root::open(directory, None, Duration::from_secs(1))?;
//! generate::write(&Plan::new(&spec), root, &generate::WriteOptions::default())?;
//!
//! let report = verify::verify(directory, None, &())?;
//! assert_eq!(report.counts().errors, 0);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Feature `gate` has the module of that name, which needs Docker.
//!
//! These calls, and the types in their signatures, keep working from release to release. Names that
//! these pages don't show are for this project's own tests, or for programs that older releases
//! were written for.
//!
//! # How the modules fit together
//!
//! Data takes one of six routes. To follow one, open the modules in this order:
//!
//! ```text
//! down   cluster::ClusterSpec -> plan::Plan -> raft::codec -> bolt::tx -> durable -> <output>/<id>/*.db
//! back   <dir>/<id>/*.db -> bolt::read -> raft stores -> state::Node, state::entries::Entries | verify::Report -> text or JSON
//! save   pages of a damaged store, whatever leads there -> salvage -> bolt::bulk -> durable
//! bulk   pairs of a store (compact), or lines in any order (transfer) -> bolt::bulk -> durable
//! safe   <dir>/<id>/* -> backup -> <backups>/raft-backup-<time> -> restore -> durable
//! truth  the same files -> gate: containers with real raft and op-conductor
//! ```
//!
//! [`bolt`] knows pages and buckets and has never heard of a term; [`raft`] knows terms and indexes
//! and never sees a page; [`state`] is the seam between both and the file system.
#![forbid(unsafe_code)]
#![deny(missing_docs)]

pub mod backup;
pub mod bolt;
#[doc(hidden)]
pub mod cli;
pub mod cluster;
pub mod durable;
#[cfg(feature = "gate")]
pub mod gate;
pub mod generate;
pub mod handover;
pub mod head;
mod host;
pub mod payload;
pub mod plan;
pub mod raft;
pub mod recover;
mod remediation;
pub mod report;
pub mod restore;
mod rpc;
pub mod salvage;
pub mod state;
mod status;
pub mod verify;

#[doc(hidden)]
pub use durable::open_file;
// Where earlier releases had them.
#[doc(hidden)]
#[allow(deprecated, reason = "they are warned who use them")]
pub use state::compat::{entries, inspect, state_dir};
#[doc(hidden)]
pub use {
    report::{explain, progress},
    state::{compact, transfer, transfer::scratch},
};
