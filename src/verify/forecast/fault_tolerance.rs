//! Computes how many servers the cluster can lose, and which servers it cannot do without.

use super::capability::Capabilities;
use super::election::ElectionOutcome;
use crate::raft::{Configuration, Index};
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::verify::node_queries::usable_voters;

/// Entries that are lost if the cluster elects a leader without the server that has them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnderReplicatedEntries {
    /// The id of the server that has the entries.
    pub id: String,
    /// The index of the first entry.
    pub first: Index,
    /// The index of the last entry.
    pub last: Index,
}

impl UnderReplicatedEntries {
    /// Returns the entries that `finding` reports, if it is about an under-replicated end of a log.
    pub(crate) fn from_finding(finding: &Finding) -> Option<UnderReplicatedEntries> {
        if !finding.is(FindingId::LogEndUnderReplicated) {
            return None;
        }
        let place = &finding.place;
        Some(UnderReplicatedEntries {
            id: place.node.clone()?,
            first: Index(place.first_index?),
            last: Index(place.last_index?),
        })
    }
}

/// Returns how many voters can be lost while the rest are a quorum with an electable server.
pub(super) fn quorum_tolerance(members: &Configuration, capabilities: &Capabilities) -> usize {
    let spare_voters = capabilities
        .voting_count(members)
        .saturating_sub(members.quorum());
    let spare_candidates = capabilities.electable_count(members).saturating_sub(1);
    spare_voters.min(spare_candidates)
}

/// Returns how many voters can be lost while the rest are a quorum with a server that can sequence.
pub(super) fn sequencing_tolerance(members: &Configuration, capabilities: &Capabilities) -> usize {
    let spare_sequencers = capabilities.sequencing_count(members).saturating_sub(1);
    quorum_tolerance(members, capabilities).min(spare_sequencers)
}

/// Returns the only possible winner in a cluster of several voters, if `is_winner_required` says
/// that no other server can win while that one is down.
pub(super) fn required_first_leader(
    members: &Configuration,
    outcome: &ElectionOutcome,
    is_winner_required: bool,
) -> Option<String> {
    if !is_winner_required || members.voters().count() < 2 {
        return None;
    }
    match outcome {
        ElectionOutcome::UncheckedServer(ids) if let [winner] = ids.as_slice() => {
            Some(winner.clone())
        }
        _ => outcome.sole_winner().map(str::to_owned),
    }
}

/// Returns the entries that `findings` report as under-replicated, unless two usable voters have
/// them.
pub(super) fn entries_on_one_voter(
    nodes: &[&Node],
    members: &Configuration,
    findings: &[Finding],
) -> Option<UnderReplicatedEntries> {
    let finding = findings
        .iter()
        .find(|finding| finding.is(FindingId::LogEndUnderReplicated))?;
    let entries = UnderReplicatedEntries::from_finding(finding)?;

    // Logs that end with the same entry are equal, so a second such voter has the entries too.
    let last_entry = nodes
        .iter()
        .find(|node| node.id == entries.id)
        .map(|node| node.last());
    let holders = nodes
        .iter()
        .copied()
        .filter(|node| Some(node.last()) == last_entry);
    (usable_voters(holders, members).len() < 2).then_some(entries)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Server, Suffrage};

    /// Returns a configuration of `count` voters, with the ids "0", "1" and so on.
    fn numbered_voters(count: usize) -> Configuration {
        (0..count)
            .map(|id| Server {
                suffrage: Suffrage::Voter,
                id: id.to_string(),
                address: String::new(),
            })
            .collect()
    }

    /// Returns the fault tolerance of `voters`, of which `working` have entries and `empty` have
    /// none.
    fn tolerance(voters: usize, working: usize, empty: usize) -> usize {
        let mut nodes = Vec::new();
        for id in 0..working + empty {
            let mut node = Node {
                id: id.to_string(),
                ..Node::default()
            };
            node.log_store.file_len = Some(4096);
            node.stable_store.file_len = Some(4096);
            node.log.count = u64::from(id < working);
            nodes.push(node);
        }
        sequencing_tolerance(
            &numbered_voters(voters),
            &Capabilities::new(&nodes, &[], []),
        )
    }

    #[test]
    fn tolerance_is_the_number_of_working_voters_beyond_the_quorum() {
        for (voters, working, spare) in [
            (1, 1, 0),
            (2, 2, 0),
            (3, 3, 1),
            (3, 2, 0),
            (3, 1, 0),
            (4, 4, 1),
            (5, 5, 2),
        ] {
            assert_eq!(
                tolerance(voters, working, 0),
                spare,
                "{working} of {voters}"
            );
        }
    }

    #[test]
    fn empty_server_votes_but_cannot_be_elected() {
        assert_eq!(tolerance(3, 2, 1), 1);
        assert_eq!(tolerance(3, 1, 2), 0);
        assert_eq!(tolerance(3, 1, 1), 0);
    }

    #[test]
    fn first_leader_is_named_only_if_it_is_the_sole_and_required_winner() {
        let members = numbered_voters(2);
        let one_winner = ElectionOutcome::CheckedServer(vec!["0".to_owned()]);
        let two_winners = ElectionOutcome::CheckedServer(vec!["0".to_owned(), "1".to_owned()]);
        assert_eq!(
            required_first_leader(&members, &one_winner, true).as_deref(),
            Some("0")
        );
        assert_eq!(required_first_leader(&members, &one_winner, false), None);
        assert_eq!(required_first_leader(&members, &two_winners, true), None);
    }
}
