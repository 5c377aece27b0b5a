//! Compares a report's unsafe head with the latest blocks of the execution clients.

use super::Report;
use super::advice::faulty_servers;
use super::forecast::sequencing::{client_ahead_note, client_below_bound_finding, has_diverged};
use super::forecast::{ClientHead, Sequencing};
use super::log_reread::relation_in_log;
use super::node_queries::{
    find_node, highest_readable_block, is_voter, last_log_id, most_up_to_date, unsafe_head,
    without_foreign,
};
use crate::payload::{Head, Relation};
use crate::raft::Configuration;
use crate::report::{Finding, Severity};
use crate::state::Node;

/// The result of comparing the unsafe head with the execution clients.
pub(super) struct ClientComparison {
    /// The clients whose position decides whether their server can sequence.
    pub clients: Vec<ClientHead>,
    /// Whether the leader produces blocks, given those clients.
    pub sequencing: Sequencing,
    pub findings: Vec<Finding>,
}

/// Compares the unsafe head of `report` with the latest blocks of `clients`.
pub(super) fn compare(report: &Report, clients: &[ClientHead]) -> ClientComparison {
    let forecast = &report.forecast;
    let members = report.configuration();
    let sees_part_of_cluster = forecast.is_single_server && members.voters().count() > 1;

    let mut findings = Vec::new();
    let mut compared = Vec::new();
    for client in clients {
        // The unchecked servers may have committed more blocks while this one was down.
        // The chain has also continued since a backup was made.
        if (sees_part_of_cluster || report.has_separate_backups)
            && let Some(head) = forecast.sequencing.head()
            && client.latest.number > head.number
        {
            findings.push(client_ahead_note(&head, client));
        } else {
            compared.push(align_with_cluster_head(report, client, &members));
        }
    }

    let sequencing = forecast
        .sequencing
        .clone()
        .with_clients(&compared, |client| can_be_leader(report, client, &members));
    if sequencing == Sequencing::UnknownHead {
        findings.extend(compare_with_lower_bound(report, &compared, &members));
    }
    findings.extend(sequencing.client_findings(&compared, &report.nodes));
    ClientComparison {
        clients: compared,
        sequencing,
        findings,
    }
}

/// Reports the clients that are too far behind for any value of an unknown unsafe head. The findings
/// are errors if that applies to the clients of all possible leaders.
fn compare_with_lower_bound(
    report: &Report,
    clients: &[ClientHead],
    members: &Configuration,
) -> Vec<Finding> {
    let nodes = without_foreign(&report.nodes, &report.findings);
    let newest_entry = nodes.iter().copied().map(last_log_id).max();
    // Servers with the same last entry have the same head, but their snapshots can differ.
    let lower_bound = nodes
        .into_iter()
        .filter(|node| Some(last_log_id(node)) == newest_entry)
        .filter_map(highest_readable_block)
        .map(|block| block.number)
        .max();
    let Some(lower_bound) = lower_bound else {
        return Vec::new();
    };

    let mut behind = Vec::new();
    let mut may_sequence = false;
    for client in clients {
        let is_possible_leader = can_be_leader(report, client, members);
        let server = client
            .server
            .as_ref()
            .and_then(|id| find_node(&report.nodes, id));
        let own_bound = match server {
            // A lagging server that is elected sequences on its own head.
            Some(node) if is_possible_leader && Some(last_log_id(node)) < newest_entry => {
                highest_readable_block(node).map_or(0, |block| block.number)
            }
            _ => lower_bound,
        };
        if client.latest.number.saturating_add(1) < own_bound {
            behind.push((client, own_bound, is_possible_leader));
        } else {
            may_sequence |= is_possible_leader;
        }
    }
    let is_halted = !may_sequence && behind.iter().any(|&(_, _, can_lead)| can_lead);
    let severity = if is_halted {
        Severity::Error
    } else {
        Severity::Warning
    };
    behind
        .into_iter()
        .map(|(client, bound, _)| client_below_bound_finding(bound, client, severity))
        .collect()
}

/// Returns whether `client` may be that of the leader, as any client whose server is unknown may.
fn can_be_leader(report: &Report, client: &ClientHead, members: &Configuration) -> bool {
    client
        .server
        .as_ref()
        .is_none_or(|id| can_be_elected(report, id, members))
}

/// Returns whether the server is a forecast winner or, if the winners are unknown, a voter.
fn can_be_elected(report: &Report, id: &String, members: &Configuration) -> bool {
    let election = &report.forecast.election;
    if election.elects_checked_server() {
        election.candidates().contains(id)
    } else {
        is_voter(members, id)
    }
}

/// Returns `client`, treated as being at the cluster's unsafe head if it matches the unsafe head of
/// its own server and that server can be elected. That server would then sequence.
fn align_with_cluster_head(
    report: &Report,
    client: &ClientHead,
    members: &Configuration,
) -> ClientHead {
    if let Some(id) = &client.server
        && can_be_elected(report, id, members)
        && let Some(own_head) = find_node(&report.nodes, id).and_then(unsafe_head)
        && let Some(cluster_head) = report.forecast.sequencing.head()
        && own_head.sequences_on(&client.latest)
    {
        return ClientHead {
            latest: cluster_head,
            ..client.clone()
        };
    }
    client.clone()
}

/// Returns whether a client that moved from block `from` to block `to` can have been at `head` or
/// its parent on the way, according to the logs of `nodes`.
pub(crate) fn has_client_passed(nodes: &[Node], head: &Head, from: &Head, to: &Head) -> bool {
    from != to
        && (from.number..=to.number.saturating_add(1)).contains(&head.number)
        && !has_diverged(from, head, nodes)
        && !has_diverged(to, head, nodes)
}

/// Returns a server whose log has the blocks that the execution clients lack, and the number of the
/// first missing block. The log of a server with an error is not used.
pub(crate) fn blocks_for_clients(report: &Report) -> Option<(&Node, u64)> {
    let Sequencing::ClientMismatch { clients, .. } = &report.forecast.sequencing else {
        return None;
    };
    let lowest = clients
        .iter()
        .map(|client| client.latest)
        .min_by_key(|latest| latest.number)?;
    let faulty = faulty_servers(report);
    let source = most_up_to_date(
        report
            .nodes
            .iter()
            .filter(|node| !faulty.contains(&node.id)),
    )?;
    // Replaying blocks cannot move a client from another branch.
    if relation_in_log(Some(source), &lowest, &unsafe_head(source)?) != Relation::Ancestor {
        return None;
    }
    Some((source, lowest.number.saturating_add(1)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::{Hash, Version};

    fn block(number: u64, hash: u8, parent_hash: u8) -> Head {
        Head {
            version: Version::V3,
            number,
            hash: Hash([hash; 32]),
            parent_hash: Hash([parent_hash; 32]),
            timestamp: number,
        }
    }

    #[test]
    fn client_that_advances_on_another_branch_has_not_passed_the_head() {
        let head = block(10, 10, 9);
        assert!(has_client_passed(
            &[],
            &head,
            &block(8, 8, 7),
            &block(11, 11, 10)
        ));
        assert!(!has_client_passed(
            &[],
            &head,
            &block(8, 8, 7),
            &block(11, 111, 110)
        ));
        assert!(!has_client_passed(
            &[],
            &head,
            &block(9, 109, 8),
            &block(12, 112, 111)
        ));
    }
}
