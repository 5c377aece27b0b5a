//! The files that `replay --watch` keeps beside the state of a server.

pub(crate) mod saved_blocks;
pub(crate) mod watcher_record;
