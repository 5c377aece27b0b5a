//! Restarts a cluster that lost its quorum, its addresses or its head, and reports first what may
//! be lost.
//!
//! ```text
//! directories, backups, collected facts -> Input -> Base, Coverage, head -> PlanFile -> apply, anywhere -> check
//! ```
//!
//! 1. [`read_inputs`] reads what is left of the servers: nothing is changed. [`collect()`] does it
//!    on another machine.
//! 2. [`plan()`] decides once, for all servers: the base, what that covers, the members, the leader
//!    and the head. What speaks against it is reported as findings, RECOVER-001 to -008 and -012,
//!    and each can be allowed.
//! 3. [`apply()`] writes the servers' state of a [`PlanFile`], which has everything needed: the
//!    same bytes on any machine.
//! 4. [`compare`] says whether servers have the planned state, or have run since.
//!
//! The reasons for what is written, and why it is safe, are in [`crate::plan::recovered`].

mod applied_state;
mod apply;
mod backup_checksums;
mod collect;
mod copy_detection;
mod error;
mod facts;
mod input;
mod input_paths;
mod members;
mod plan_file;
mod planning;
mod quorum_coverage;
mod rollback_check;
mod safety_checks;
mod source_server;
mod stored_heads;
#[cfg(test)]
mod tests;
mod verify_expect;

#[doc(hidden)]
pub use applied_state::{AppliedState, applied_state};
pub(crate) use apply::apply_by_volume;
pub use apply::{Applied, ApplyOptions, Change, Destination, apply};
pub use collect::{CollectedFile, collect};
pub use error::{Difference, Error, FormatError, Inconsistency};
pub use facts::{Damage, Facts, History, Position};
pub use input::{Input, Origin};
pub use input_paths::{Inputs, read_inputs};
pub use members::{MemberChanges, Members};
pub use plan_file::{PlanFile, PlannedHead, PlannedInput, PlannedServer};
pub(crate) use planning::{Assessment, assess};
pub use planning::{PlanOptions, Planned, plan};
pub use quorum_coverage::{Coverage, Uncounted};
#[doc(hidden)]
pub use safety_checks::GUARDS;
pub(crate) use safety_checks::{never_sequences, proposed};
pub use source_server::Base;
pub use stored_heads::{Client, HeadChoice, WhichHead};
pub use verify_expect::compare;

// Here in 0.2.0.
#[doc(hidden)]
pub use crate::raft::{ConfigurationAt as MembersAt, Vote};
