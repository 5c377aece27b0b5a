//! HashiCorp Raft on disk: log entries, configurations, stable keys, snapshots.
//!
//! Reading order: [`Log`] and [`Configuration`] say what there is, [`codec`] turns them into
//! go-msgpack's bytes and back, [`StableState`], [`SnapshotMeta`] and [`LogChecker`] know what raft
//! does with them when it starts. Storage is seen only as `(key, value)` pairs, in the two buckets
//! that raft-boltdb has in every file.

pub mod codec;
mod configuration;
mod error;
mod log;
mod log_checker;
mod snapshot_meta;
mod stable_store;

pub use configuration::{Configuration, ConfigurationError, Server, Suffrage};
pub use error::{DecodeError, Error};
pub use log::{AppendedAt, EntryForm, Index, Log, LogType, Term};
pub(crate) use log_checker::LAST_NUMBER;
#[doc(hidden)]
pub use log_checker::LogChecker;
pub use log_checker::{ConfigurationAt, LogSummary};
pub(crate) use snapshot_meta::CRC64;
pub use snapshot_meta::{META_FILE, STATE_FILE, SnapshotMeta};
#[doc(hidden)]
pub use snapshot_meta::{checksum, decode_meta, encode_meta};
#[doc(hidden)]
pub use stable_store::check_stable;
pub use stable_store::{CURRENT_TERM, LAST_VOTE_CAND, LAST_VOTE_TERM, StableState, Vote};

#[doc(hidden)]
#[allow(deprecated, reason = "they are warned who use it")]
pub use crate::state::compat::snapshot_store;

/// Name of the log store. (op-conductor consensus/raft.go NewRaftConsensus)
pub const LOG_FILE: &str = "raft-log.db";
/// Name of the stable store. (op-conductor consensus/raft.go NewRaftConsensus)
pub const STABLE_FILE: &str = "raft-stable.db";
/// Name of the snapshot store. (hashicorp/raft file_snapshot.go snapPath)
pub const SNAPSHOTS_DIR: &str = "snapshots";
/// Bucket of the log entries: key = index, 8 bytes big endian. (raft-boltdb v2/bolt_store.go
/// dbLogs)
pub const LOGS_BUCKET: &[u8] = b"logs";
/// Bucket of the stable keys. (raft-boltdb v2/bolt_store.go dbConf)
pub const CONF_BUCKET: &[u8] = b"conf";
