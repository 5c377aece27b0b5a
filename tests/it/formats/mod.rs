//! The commands on stored formats that are newer than this tool, or not its own.

pub(crate) mod hard_fork;
mod snapshot_formats;
mod unknown_format;
mod unsupported_stores;
