//! The checks of a verification, one module for each group of invariants.
//!
//! Each check states an invariant of a healthy cluster, and reports a finding where the state on
//! disk violates it. The checks of a single database or log are in `bolt`, `raft` and `state`.

pub(super) mod bootstrap;
pub(super) mod cluster_file;
pub(super) mod database_files;
pub(super) mod expected_members;
pub(super) mod foreign_servers;
pub(super) mod forks;
pub(super) mod go_tool;
pub(super) mod heads;
pub(super) mod identity;
pub(super) mod interruptions;
pub(super) mod layout;
pub(super) mod leaders;
pub(super) mod leftover_copies;
mod leftover_snapshots;
pub(super) mod log_matching;
pub(super) mod membership;
pub(super) mod missing_servers;
pub(super) mod peers_file;
pub(crate) mod permissions;
pub(super) mod recovery_plans;
mod reference_server;
pub(super) mod replaced_state;
pub(super) mod rollbacks;
pub(super) mod snapshots;
pub(super) mod text_copies;
pub(super) mod unused_state;
pub(super) mod votes;
mod wording;
