//! Decides whether a group of servers needs a recovery, and what that recovery must be based on.

use super::cluster_model::deposes_leaders;
use super::finding_queries::{HeadProblem, faulty_servers, head_problem, servers_with_state_error};
use crate::raft::Term;
use crate::report::{Category, FindingId};
use crate::state::{Node, members_of};
use crate::verify::Report;
use crate::verify::forecast::Capabilities;
use crate::verify::forecast::reachability::find_unreachable_members;
use crate::verify::node_queries::{has_own_finding, is_voter, last_term, node_ids};

/// Where a recovery must take its unsafe head from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RecoveryHead {
    /// The stored head.
    Stored,
    /// An execution client, because the logs are lost and a snapshot can be hours old.
    NewerThanSnapshot,
    /// An execution client, because the chain has moved away from the stored head, or because that
    /// head is unknown.
    ExecutionClient,
    /// An execution client that is behind, because the operator has chosen a rollback.
    LaggingClient,
}

/// How a subset of the checked servers can continue as a cluster of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Continuation {
    /// A quorum works as it is.
    Start {
        /// Servers that can be started on their directories.
        intact: Vec<String>,
        /// Servers that must be removed and re-added.
        broken: Vec<String>,
    },
    /// No quorum works.
    Recover {
        /// Servers from whose corrupt logs `salvage` may read more than a recovery does.
        corrupt: Vec<String>,
    },
}

/// Returns where a recovery from `nodes` must take its unsafe head from.
pub(crate) fn recovery_head(report: &Report, nodes: &[Node]) -> RecoveryHead {
    // The execution clients were compared with the head of all servers, not with that of a subset.
    let includes_all_servers = nodes.len() == report.nodes.len();
    if includes_all_servers && head_problem(report) == Some(HeadProblem::NeedsNewHead) {
        return RecoveryHead::ExecutionClient;
    }
    let Some(newest_entry) = nodes.iter().map(Node::last_log_id).max() else {
        return RecoveryHead::Stored;
    };
    if nodes
        .iter()
        .any(|node| node.last_log_id() == newest_entry && node.has_unknown_head())
    {
        return RecoveryHead::ExecutionClient;
    }
    let faulty = faulty_servers(report);
    let mut newest_servers = nodes
        .iter()
        .filter(|node| node.last_log_id() == newest_entry);
    if newest_servers.all(|node| has_only_snapshot_head(node, &faulty)) {
        RecoveryHead::NewerThanSnapshot
    } else {
        RecoveryHead::Stored
    }
}

/// Returns whether the server's unsafe head is from a snapshot, while its log may have had newer
/// blocks.
fn has_only_snapshot_head(node: &Node, faulty: &[String]) -> bool {
    let is_log_in_doubt = faulty.contains(&node.id) || node.log_ends_below_snapshot();
    // The snapshot of a recovery is no older than its log.
    is_log_in_doubt && !node.is_recovered() && node.head.is_some_and(|stored| stored.in_snapshot)
}

/// Returns how `nodes`, which belong to one of several checked clusters, can continue.
pub(crate) fn continuation(report: &Report, nodes: &[Node]) -> Continuation {
    let members = members_of(nodes);
    let unreachable = find_unreachable_members(&members, &nodes.iter().collect::<Vec<_>>());
    // That these servers differ from the other clusters is no fault among themselves.
    let findings = report
        .findings
        .iter()
        .filter(|finding| !finding.is(FindingId::ConfigurationsDiffer));
    let capabilities = Capabilities::new(nodes, &unreachable, findings);
    let with_errors = servers_with_state_error(report, Category::Cluster);

    let (intact, broken): (Vec<&Node>, Vec<&Node>) = nodes
        .iter()
        .partition(|node| capabilities.can_vote(&node.id) && !with_errors.contains(&node.id));
    let current_voters = intact
        .iter()
        .filter(|node| is_voter(&members, &node.id) && members_of([**node]) == members);
    if current_voters.count() >= members.quorum() && !deposes_leaders(&unreachable) {
        return Continuation::Start {
            intact: node_ids(intact),
            broken: node_ids(broken),
        };
    }

    let mut corrupt = salvageable_servers(nodes);
    // A server whose members cannot be read may belong to any of the clusters.
    corrupt.retain(|id| {
        nodes
            .iter()
            .any(|node| node.id == *id && node.members().is_some())
    });
    Continuation::Recover { corrupt }
}

/// Returns the servers with a partly unreadable log in which `salvage` may find newer entries.
pub(super) fn salvageable_servers(nodes: &[Node]) -> Vec<String> {
    let newest_term = nodes.iter().map(last_term).max().unwrap_or_default();
    node_ids(nodes.iter().filter(|node| {
        let is_unreadable =
            node.known_log().is_none() || has_own_finding(node, FindingId::EntryUndecodable);
        // A server that never voted and never saw the newest term has nothing newer.
        let is_older = node.known_stable().is_some_and(|stable| {
            stable.vote().is_none() && (Term(1)..newest_term).contains(&stable.term())
        });
        let has_log_data = node.log_store.file_len.is_some_and(|len| len > 0);
        is_unreadable && has_log_data && !is_older
    }))
}
