//! Reports the safety check that refuses to replace a server's state while its cluster has a
//! leader.

use std::path::Path;
use std::sync::Arc;

use crate::cli::failure::Message;
use crate::raft::Server;
use crate::remediation::{OtherLeader, find_other_leader};
use crate::report::{Finding, FindingId};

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

/// Returns the error finding that refuses to replace state while `other_leader` is the leader.
pub(crate) fn other_leader_finding(other_leader: OtherLeader) -> Finding {
    let OtherLeader {
        local_id: id,
        leader_id: leader,
        leader_rpc: rpc,
    } = other_leader;

    let message = format!(
        "the cluster is running with {leader} as its leader. If the state of {id} were replaced, \
         {id} would lose votes and log entries but still take part in elections"
    );
    let hint = format!(
        "start {id} with its existing state. If that state is lost or corrupt, keep {id} stopped, \
         call conductor_removeServer at {rpc}, start {id} with an empty directory, and call \
         conductor_addServerAsVoter"
    );
    Finding::error(FindingId::RestoreClusterHasLeader, message).hint(hint)
}
