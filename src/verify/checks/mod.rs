//! The checks that compare servers with each other and with their surroundings.

pub(super) mod cluster_file;
pub(super) mod expected_members;
pub(super) mod files;
pub(super) mod forks;
pub(super) mod go_tool;
pub(super) mod heads;
pub(super) mod identity;
pub(super) mod layout;
pub(super) mod leaders;
pub(super) mod leftover_copies;
pub(super) mod log_matching;
pub(super) mod majority;
pub(super) mod membership;
pub(super) mod permissions;
pub(super) mod quorum;
pub(super) mod snapshots;
