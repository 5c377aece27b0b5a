//! One module per subcommand, each with its options, its help and a short `run`.

pub(crate) mod backup;
pub(crate) mod backups;
pub(crate) mod compact;
pub(crate) mod completions;
mod discard_replaced;
pub(crate) mod explain;
#[cfg(feature = "gate")]
pub(crate) mod gate;
pub(crate) mod generate;
pub(crate) mod handover;
pub(crate) mod info;
pub(crate) mod log;
pub(crate) mod man;
pub(super) mod member;
#[cfg(test)]
mod obstacle_hint_tests;
pub(crate) mod pages;
pub(crate) mod recover;
pub(crate) mod replay;
pub(crate) mod restore;
mod running_cluster;
pub(crate) mod salvage;
pub(crate) mod snapshot;
pub(crate) mod status;
pub(crate) mod undo;
pub(crate) mod verify;
