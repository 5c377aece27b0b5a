//! Compares a report's unsafe head with the latest blocks of the execution clients.
//!
//! A client that is neither at the unsafe head nor at its parent (PAY-010) is an error if no server
//! that can be elected has a client at one of those two blocks, and otherwise a warning. If only
//! one server was checked, a client that is ahead is a note, because it may have blocks that were
//! committed while that server was down.

use std::slice;

use super::Report;
use super::advice::faulty_servers;
use super::forecast::sequencing::{client_ahead_note, client_below_bound_finding};
use super::forecast::{ClientHead, Sequencing};
use super::log_reread::{ancestry_with_log, relation_in_log};
use super::node_queries::{
    find_node, highest_readable_block, is_voter, most_up_to_date, unsafe_head, without_foreign,
};
use crate::clients::{
    ClientAddress, ClientError, ClientFit, Concern, ObservedClient, check_server_ids, observe,
    observe_branches, require_answers,
};
use crate::payload::{Ancestry, BlockRef, Head, Relation};
use crate::raft::Configuration;
use crate::report::{Finding, FindingId, Severity};
use crate::state::Node;

/// The answers of the clients from just before the state is read.
pub(crate) struct ClientQuery {
    addresses: Vec<ClientAddress>,
    before: Vec<ObservedClient>,
}

impl ClientQuery {
    pub(crate) fn start(addresses: Vec<ClientAddress>) -> Result<ClientQuery, ClientError> {
        let before = observe(&addresses);
        require_answers(&before)?;
        Ok(ClientQuery { addresses, before })
    }

    /// Returns the clients as they were at the moment when the state of `report` was read.
    ///
    /// On a running chain, the first answers are outdated. If any of them does not fit the unsafe
    /// head, the clients are therefore queried again. A client that has passed the unsafe head
    /// between the two queries counts as being at that head.
    pub(crate) fn finish(self, report: &Report) -> Result<Vec<ObservedClient>, ClientError> {
        let members = report.configuration();
        let member_ids = members.servers.iter().map(|member| member.id.as_str());
        check_server_ids(&self.addresses, member_ids)?;
        let Some(head) = report.forecast.sequencing.head() else {
            return Ok(self.before);
        };
        let mut before = self.before.iter();
        if before.all(|client| client.latest.is_err() || can_start_on(client, &head)) {
            return Ok(self.before);
        }

        let mut clients = observe(&self.addresses);
        require_answers(&clients)?;
        observe_branches(&mut clients, &(&head).into());
        for (client, earlier) in clients.iter_mut().zip(&self.before) {
            if let (Ok(from), Ok(to)) = (&earlier.latest, &client.latest)
                && has_client_passed(&report.nodes, &head, *from, *to)
            {
                client.latest = Ok((&head).into());
                client.ancestors.clear();
            }
        }
        Ok(clients)
    }
}

/// Returns whether `client` is at `head` or at its parent.
fn can_start_on(client: &ObservedClient, head: &Head) -> bool {
    client.fit(&Ancestry::default(), head) == ClientFit::Ready
}

/// The result of comparing the unsafe head with the execution clients.
pub(super) struct ClientForecast {
    /// The clients whose position decides whether their server can sequence.
    pub clients: Vec<ClientHead>,
    /// Whether the leader produces blocks, given those clients.
    pub sequencing: Sequencing,
    pub findings: Vec<Finding>,
}

/// Compares the unsafe head of `report` with the latest blocks of `clients`.
pub(super) fn compare(report: &Report, clients: &[ObservedClient]) -> ClientForecast {
    let forecast = &report.forecast;
    let members = report.configuration();
    let sees_part_of_cluster = forecast.is_single_server && members.voters().count() > 1;

    let mut findings = Vec::new();
    let mut compared = Vec::new();
    for client in clients {
        if let Some(concern) = Concern::not_checked(client) {
            findings.push(concern.to_finding(FindingId::ClientNotChecked, Severity::Warning));
        }
        let Ok(latest) = client.latest else { continue };
        let mut position = ClientHead {
            server: client.server.clone(),
            latest,
            fit: ClientFit::NotChecked,
        };
        if let Some(head) = forecast.sequencing.head() {
            // The unchecked servers may have committed more blocks while this one was down.
            // The chain has also continued since a backup was made.
            if (sees_part_of_cluster || report.has_separate_backups) && latest.number > head.number
            {
                findings.push(client_ahead_note(&head, &position));
                continue;
            }
            position.fit = fit_in_cluster(report, client, &head, &members);
        }
        compared.push(position);
    }

    let sequencing = forecast
        .sequencing
        .clone()
        .with_clients(&compared, |client| can_be_leader(report, client, &members));
    if sequencing == Sequencing::UnknownHead {
        findings.extend(compare_with_lower_bound(report, &compared, &members));
    }
    findings.extend(sequencing.client_findings(&compared));
    ClientForecast {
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
    let newest_entry = nodes.iter().copied().map(Node::last_log_id).max();
    // Servers with the same last entry have the same head, but their snapshots can differ.
    let lower_bound = nodes
        .into_iter()
        .filter(|node| Some(node.last_log_id()) == newest_entry)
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
            Some(node) if is_possible_leader && Some(node.last_log_id()) < newest_entry => {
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

/// Returns where `client` stands, relative to the cluster's unsafe `head`. It also counts as ready if
/// it matches the unsafe head of its own server and that server can be elected, because that server
/// would then sequence.
fn fit_in_cluster(
    report: &Report,
    client: &ObservedClient,
    head: &Head,
    members: &Configuration,
) -> ClientFit {
    if let Some(id) = &client.server
        && can_be_elected(report, id, members)
        && let Some(own_head) = find_node(&report.nodes, id).and_then(unsafe_head)
        && can_start_on(client, &own_head)
    {
        return ClientFit::Ready;
    }
    let newest = most_up_to_date(&report.nodes);
    client.fit(
        &ancestry_with_log(slice::from_ref(client), head, newest),
        head,
    )
}

/// Returns whether a client that moved from block `from` to block `to` can have been at `head` or
/// its parent on the way, according to the logs of `nodes`.
fn has_client_passed(nodes: &[Node], head: &Head, from: BlockRef, to: BlockRef) -> bool {
    let newest = most_up_to_date(nodes);
    from != to
        && (from.number..=to.number.saturating_add(1)).contains(&head.number)
        && relation_in_log(newest, from, head) != Relation::Diverged
        && relation_in_log(newest, to, head) != Relation::Diverged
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
    if relation_in_log(Some(source), lowest, &unsafe_head(source)?) != Relation::Ancestor {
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
            (&block(8, 8, 7)).into(),
            (&block(11, 11, 10)).into()
        ));
        assert!(!has_client_passed(
            &[],
            &head,
            (&block(8, 8, 7)).into(),
            (&block(11, 111, 110)).into()
        ));
        assert!(!has_client_passed(
            &[],
            &head,
            (&block(9, 109, 8)).into(),
            (&block(12, 112, 111)).into()
        ));
    }
}
