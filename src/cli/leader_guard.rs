//! Reports the safety check that refuses to replace a server's state while its cluster has a
//! leader.

use std::path::Path;
use std::sync::Arc;

use crate::cli::failure::Message;
use crate::live_checks::{find_other_leader, other_leader_finding};
use crate::raft::Server;
use crate::report::Finding;

/// Returns the hint for a command that [`check_no_other_leader`] refused.
pub(crate) fn other_leader_hint() -> Message {
    Message::with_command(
        "the cluster still has a leader. To see how to repair this server, run:",
        "op-conductor-init verify",
    )
}

/// Returns an error finding if a local op-conductor uses one of `dirs` and another member is the
/// leader. See [`find_other_leader`] for the details.
pub(crate) fn check_no_other_leader(
    dirs: &[&Path],
    fallback_members: &[Arc<Server>],
) -> Option<Finding> {
    find_other_leader(dirs, fallback_members).map(other_leader_finding)
}
