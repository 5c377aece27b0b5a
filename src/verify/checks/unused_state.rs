//! Checks for freshly generated or recovered state in a cluster whose other servers have run.
//!
//! Raft is safe only if no server loses a vote or an entry that it has acknowledged. Unused state
//! may belong to a server that is simply started late. It may also have replaced the state of a
//! server that has run, and the disk alone cannot tell these cases apart.

use crate::report::{Finding, FindingId};
use crate::state::{Node, members_of};
use crate::verify::node_queries::{
    current_term, has_run_since_recovery, is_checked, is_known_to_have_run, most_up_to_date,
    start_with_same_configuration, usable_voters,
};
use crate::verify::vote_records::cast_vote;

/// Reports each server with unused state that the rest of the cluster has left behind.
pub(crate) fn check(nodes: &[Node]) -> Vec<Finding> {
    let Some(used) = nodes
        .iter()
        .find(|node| node.has_been_used() || node.is_recovered())
    else {
        return Vec::new();
    };
    let mut findings = Vec::new();
    for generated in nodes.iter().filter(|node| node.is_freshly_generated()) {
        findings.extend(unused_state_finding(generated, used, nodes));
    }
    for recovered in nodes.iter().filter(|node| node.is_recovered()) {
        if let Some(used) = server_that_continued_without(recovered, nodes) {
            findings.extend(unused_state_finding(recovered, used, nodes));
        }
    }
    findings
}

/// Returns the finding about `node`, whose state has never been used, given that `used` has run.
///
/// The finding is a note if the server is safe to start, and an error otherwise. Returns `None` for
/// a server that is safe to start but was removed, because it has a finding of its own.
fn unused_state_finding(node: &Node, used: &Node, nodes: &[Node]) -> Option<Finding> {
    if !is_safe_to_start(node, nodes) {
        return Some(unsafe_start_error(node, used).in_node(&node.id));
    }
    let is_member = members_of(nodes).server(&node.id).is_some();
    if !is_member {
        return None;
    }
    let message = format!(
        "{}, and the log of server {} starts with the same entries. It is safe to start this \
         server, because the leader will send it the missing entries",
        describe_unused_state(node),
        used.id
    );
    Some(Finding::note(FindingId::FreshServerInUsedCluster, message).in_node(&node.id))
}

/// Returns the error that explains the risk of starting the unused `node` beside `used`.
fn unsafe_start_error(node: &Node, used: &Node) -> Finding {
    let subject = describe_unused_state(node);
    let other = &used.id;

    let recovery_removed_other = node.is_recovered() && members_of([node]).server(other).is_none();
    if recovery_removed_other {
        let message = format!(
            "{subject}, and server {other}, which the recovery removed, still has its old state. \
             The removed servers could elect a second leader"
        );
        let hint = "do not start the removed servers, and move their directories away";
        return Finding::error(FindingId::FreshServerInUsedCluster, message).hint(hint);
    }

    let other_lacks_recovery = node.is_recovered() && used.last_log_id() < node.last_log_id();
    if other_lacks_recovery {
        let message = format!(
            "{subject}, and server {other} still has different state. Either the recovery is \
             incomplete, or the other servers kept running and the entries that they committed \
             since would be lost"
        );
        let hint = "apply the plan to the other servers. If they have run since it was created, \
                    create a new plan";
        return Finding::error(FindingId::FreshServerInUsedCluster, message).hint(hint);
    }

    let message = format!(
        "{subject}, but server {other} has already run. If this server ran earlier, it has lost \
         votes and committed entries, and could help to elect a leader that lacks those entries"
    );
    let hint = "if this server runs on another host, move this unused copy out of the storage \
                directory. Start the server on this state only if it has never run in this cluster";
    Finding::error(FindingId::FreshServerInUsedCluster, message).hint(hint)
}

/// Returns the clause with which every message of this check begins.
fn describe_unused_state(node: &Node) -> String {
    let origin = if node.is_recovered() {
        "recovered"
    } else {
        "generated"
    };
    format!("this server's {origin} state has never been used")
}

/// Returns whether the `unused` server can be started without risk.
///
/// That is the case if a quorum of the other servers has all entries and the newest term, and
/// their log continues the log of `unused`. Examples are the old sequencer after a migration, and
/// the server that is started last after a recovery.
fn is_safe_to_start(unused: &Node, nodes: &[Node]) -> bool {
    let used: Vec<&Node> = nodes.iter().filter(|node| node.has_been_used()).collect();
    let Some(newest) = most_up_to_date(used.iter().copied()) else {
        return false;
    };
    let members = members_of(used.iter().copied());
    let up_to_date: Vec<&Node> = used
        .into_iter()
        .filter(|node| node.last() == newest.last() && current_term(node) == current_term(newest))
        .collect();

    // With a more up-to-date log, the unused server could win and overwrite the others' entries.
    let is_behind = unused.last_log_id() < newest.last_log_id();
    // A server that received a vote in a later term has run, and has lost that state.
    let was_candidate = nodes
        .iter()
        .filter_map(cast_vote)
        .any(|vote| vote.candidate == unused.id && Some(vote.term) > unused.seen_term());
    // Logs that end with the same entry are equal, so one that is not compacted is enough.
    let is_prefix = up_to_date
        .iter()
        .any(|node| start_with_same_configuration(unused, node));

    unused.is_planned()
        && is_behind
        && !was_candidate
        && is_prefix
        && usable_voters(up_to_date, &members).len() >= members.quorum()
}

/// Returns the most up-to-date used server, if the cluster can have continued without `recovered`.
///
/// The cluster has continued if a server has entries that the recovery plan did not see. It can
/// also continue on its old state if the used and the unchecked voters together are a quorum.
fn server_that_continued_without<'a>(recovered: &Node, nodes: &'a [Node]) -> Option<&'a Node> {
    let used: Vec<&Node> = nodes
        .iter()
        .filter(|node| is_known_to_have_run(node))
        .collect();
    let newest = most_up_to_date(used.iter().copied())?;
    if used
        .iter()
        .any(|node| has_run_since_recovery(node, recovered))
    {
        return Some(newest);
    }

    let members = members_of(used.iter().copied());
    let unchecked_count = members
        .voters()
        .filter(|voter| !is_checked(nodes, &voter.id))
        .count();
    let has_old_quorum = usable_voters(used, &members).len() + unchecked_count >= members.quorum();
    has_old_quorum.then_some(newest)
}
