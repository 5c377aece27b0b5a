//! Effects of the loss of one more server.

use super::capability::Capabilities;
use super::lead::Lead;
use crate::raft::{Configuration, Index};
use crate::report::{Finding, FindingId};

/// Effects of the loss of one more server.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct OneLost {
    /// Number of checked voters that can be lost while the others still elect a leader that can
    /// sequence.
    pub spare: usize,
    /// Number of voters that a leader needs, with itself.
    pub quorum: usize,
    /// Number of voters.
    pub voters: usize,
    /// The server that must lead first: until it has, nobody else can.
    pub first: Option<String>,
    /// Entries that fewer than a quorum have.
    pub only_on: Option<OnlyOn>,
}

/// Entries that are lost if others elect a leader without this server.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct OnlyOn {
    /// Id of the server that has them.
    pub id: String,
    /// The first of them.
    pub first: Index,
    /// The last of them.
    pub last: Index,
}

/// Returns how many voters can be lost while the rest are a quorum with an electable server.
pub(super) fn quorum_tolerance(members: &Configuration, capabilities: &Capabilities) -> usize {
    let beyond_quorum = capabilities
        .voting_count(members)
        .saturating_sub(members.quorum());
    beyond_quorum.min(capabilities.electable_count(members).saturating_sub(1))
}

/// Returns how many voters can be lost while the rest are a quorum with a server that can sequence.
pub(super) fn fault_tolerance(members: &Configuration, capabilities: &Capabilities) -> usize {
    quorum_tolerance(members, capabilities)
        .min(capabilities.sequencing_count(members).saturating_sub(1))
}

impl OneLost {
    /// Describes a cluster that can lose `spare` voters. If `must_be_first`, no other server can
    /// win while the only candidate is down.
    pub(super) fn of(
        spare: usize,
        members: &Configuration,
        lead: &Lead,
        must_be_first: bool,
        findings: &[Finding],
    ) -> OneLost {
        let first = match lead {
            Lead::One(ids) | Lead::Elsewhere(ids)
                if must_be_first && members.voters().count() > 1 =>
            {
                <[String; 1]>::try_from(ids.clone()).ok().map(|[only]| only)
            }
            _ => None,
        };
        let only_on = |finding: &Finding| {
            let (first, last) = (finding.place.first_index?, finding.place.last_index?);
            Some(OnlyOn {
                id: finding.place.node.clone()?,
                first: Index(first),
                last: Index(last),
            })
        };
        let end_of_log = findings
            .iter()
            .find(|finding| finding.is(FindingId::LogEndUnderReplicated));
        let (quorum, voters) = (members.quorum(), members.voters().count());

        OneLost {
            spare,
            quorum,
            voters,
            first,
            only_on: end_of_log.and_then(only_on),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Server, Suffrage};
    use crate::state::Node;

    /// Returns the fault tolerance of `voters`, of which `working` have entries and `empty` have
    /// none.
    fn tolerance(voters: usize, working: usize, empty: usize) -> usize {
        let members: Configuration = (0..voters)
            .map(|id| Server {
                suffrage: Suffrage::Voter,
                id: id.to_string(),
                address: String::new(),
            })
            .collect();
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
        fault_tolerance(&members, &Capabilities::new(&nodes, &[], []))
    }

    #[test]
    fn as_many_can_be_lost_as_a_quorum_does_without() {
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
    fn who_is_empty_votes_and_does_not_lead() {
        assert_eq!(
            [tolerance(3, 2, 1), tolerance(3, 1, 2), tolerance(3, 1, 1)],
            [1, 0, 0]
        );
    }

    #[test]
    fn only_a_named_leader_that_has_not_led_yet_must_be_first() {
        let members: Configuration = ["a", "b"]
            .map(|id| Server {
                suffrage: Suffrage::Voter,
                id: id.to_owned(),
                address: String::new(),
            })
            .into_iter()
            .collect();
        let first = |ids: &[&str], must_be_first| {
            let lead = Lead::One(ids.iter().map(|id| (*id).to_owned()).collect());
            OneLost::of(0, &members, &lead, must_be_first, &[]).first
        };
        assert_eq!(first(&["a"], true).as_deref(), Some("a"));
        assert_eq!(
            (first(&["a"], false), first(&["a", "b"], true)),
            (None, None)
        );
    }
}
