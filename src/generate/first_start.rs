//! Refuses the first start of a server that would use a loopback address for Raft, and that of an
//! initial leader whose unsafe head has become outdated.
//!
//! A later start is never refused for these reasons, because the server would then be missing from a
//! running cluster, and could not help to end an outage.
//!
//! Only the initial leader can win the first election, so only its unused state shows that the cluster
//! has never run. A follower, or a voter of an open election, may just be late for a cluster that has
//! produced the clients' blocks.

use std::path::Path;

use super::client_head::{HeadOptions, check_stored_head};
use super::error::Error;
use super::stored_role::{StoredRole, stored_role};
use crate::host::Processes;
use crate::payload::Head;
use crate::raft::Configuration;
use crate::report::{Finding, FindingId, is_allowed};
use crate::state::Node;
use crate::text::one_line;

/// The hint offers no override, because the next start would be refused again.
const POSTPONED_START_HINT: &str = "\
if the cluster has a leader, replace this server (`explain runbooks/replace-server`). Otherwise, \
stop sequencing, and generate the state again with the latest block of the highest client: (1) stop \
op-conductor on all hosts; (2) continue only if `verify DIR` reports on every host that the state \
has not been used yet; (3) on every host, move cluster.json and the server's directory out of the \
storage directory; (4) repeat the first start, with the same flags and the same block on all hosts. \
If any server's state has been used, run `recover plan` with the state of all hosts instead. To \
discard the later blocks, roll those clients back to the stored block (`explain \"Roll back an \
execution client\"`), and remove any later block from --unsafe-head";

/// Returns the unsafe head of `node` if it is the initial leader of a generated cluster that has not
/// held its first election.
pub(crate) fn head_of_first_election(node: &Node) -> Option<Head> {
    if !node.is_freshly_generated() || stored_role(node) != StoredRole::InitialLeader {
        return None;
    }
    Some(node.known_head()?.head)
}

/// Compares the [`head_of_first_election`] of `node` with the clients, and returns the warnings.
/// `saved_head` is the block that the file of the unsafe head has by now.
///
/// # Errors
/// Refuses the start if the chain is running, or if a client or that file has a block that `head`
/// discards.
pub(crate) fn check_postponed_start(
    node: &Node,
    head: &Head,
    saved_head: Option<&Head>,
    options: &HeadOptions<'_>,
) -> Result<Vec<Finding>, Error> {
    let members = node.members().map(|entry| entry.configuration);
    let warnings = check_stored_head(&members.unwrap_or_default(), &node.id, head, options)
        .map_err(|error| refuse_start(node, &error.to_string()))?;

    // The client from which the block was saved may not answer this host.
    let code = FindingId::RestoreLosesEntries.code();
    if let Some(saved) = saved_head
        && saved.number > head.number
        && !is_allowed(options.allow, code)
    {
        let reason = format!(
            "its unsafe head is block {}, but the file of --unsafe-head has block {} ({code})",
            head.number, saved.number
        );
        return Err(refuse_start(node, &reason));
    }
    Ok(warnings)
}

fn refuse_start(node: &Node, reason: &str) -> Error {
    Error::Unfit {
        reason: format!(
            "server {} must not start, because {reason}",
            one_line(&node.id)
        ),
        hint: POSTPONED_START_HINT,
    }
}

/// Checks that the server `id` in `root` can start for the first time on this host. It can if its
/// addresses are unknown.
pub(crate) fn check_first_start(
    id: &str,
    members: &Configuration,
    root: &Path,
) -> Result<(), Error> {
    let Some(fault) = Processes::local().find_loopback_fault_before_start(id, root, members) else {
        return Ok(());
    };
    let code = FindingId::LoopbackRaftAddress.code();
    Err(Error::refusal(
        &format!("server {id} must not start, because it {fault} ({code})"),
        fault.hint(),
    ))
}
