//! The inputs of a recovery: the state of each server, read from directories, backups and collected
//! files.

mod backup_checksums;
pub(super) mod block_evidence;
pub(super) mod collect;
pub(super) mod content_hash;
pub(super) mod facts;
pub(super) mod input;
pub(super) mod input_paths;
pub(super) mod lineage;
pub(super) mod logged_block;
pub(super) mod recent_blocks;
mod replacement_traces;
pub(super) mod rollback_check;
