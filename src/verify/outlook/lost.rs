//! Effects of the loss of one more server.

use super::lead::Lead;
use crate::raft::{Configuration, Index};
use crate::report::{Finding, FindingId};

/// Effects of the loss of one more server.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct OneLost {
    /// Number of voters that can be lost while the others still lead, of those that were looked at.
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

impl OneLost {
    /// Of a cluster with this number of `working` voters, and of `empty` ones; `must_be_first`: without the one that can win, nobody can.
    pub(super) fn of(
        (working, empty): (usize, usize),
        members: &Configuration,
        lead: &Lead,
        must_be_first: bool,
        findings: &[Finding],
    ) -> OneLost {
        let first = match lead {
            Lead::One(ids) | Lead::Elsewhere(ids) if must_be_first && members.voters().count() > 1 => {
                <[String; 1]>::try_from(ids.clone()).ok().map(|[only]| only)
            }
            _ => None,
        };
        let only_on = |finding: &Finding| {
            let (first, last) = (finding.place.first_index?, finding.place.last_index?);
            Some(OnlyOn { id: finding.place.node.clone()?, first: Index(first), last: Index(last) })
        };
        let end_of_log = findings.iter().find(|finding| finding.is(FindingId::LogEndUnderReplicated));
        let (quorum, voters) = (members.quorum(), members.voters().count());
        let spare = (working + empty).saturating_sub(quorum).min(working.saturating_sub(1));
        OneLost { spare, quorum, voters, first, only_on: end_of_log.and_then(only_on) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Server, Suffrage};

    #[test]
    fn as_many_can_be_lost_as_a_quorum_does_without() {
        let server = |id: usize| Server { suffrage: Suffrage::Voter, id: id.to_string(), address: String::new() };
        for (voters, working, spare) in [(1, 1, 0), (2, 2, 0), (3, 3, 1), (3, 2, 0), (3, 1, 0), (4, 4, 1), (5, 5, 2)] {
            let members: Configuration = (0..voters).map(server).collect();
            assert_eq!(
                OneLost::of((working, 0), &members, &Lead::Nobody, false, &[]).spare,
                spare,
                "{working} of {voters}"
            );
        }
    }

    #[test]
    fn who_is_empty_votes_and_does_not_lead() {
        let server = |id: usize| Server { suffrage: Suffrage::Voter, id: id.to_string(), address: String::new() };
        let members: Configuration = (0..3).map(server).collect();
        let spare = |working, empty| OneLost::of((working, empty), &members, &Lead::Nobody, false, &[]).spare;
        assert_eq!([spare(2, 1), spare(1, 2), spare(1, 1)], [1, 0, 0]);
    }

    #[test]
    fn only_a_named_leader_that_has_not_led_yet_must_be_first() {
        let members: Configuration = ["a", "b"]
            .map(|id| Server { suffrage: Suffrage::Voter, id: id.to_owned(), address: String::new() })
            .into_iter()
            .collect();
        let first = |ids: &[&str], must_be_first| {
            let lead = Lead::One(ids.iter().map(|id| (*id).to_owned()).collect());
            OneLost::of((2, 0), &members, &lead, must_be_first, &[]).first
        };
        assert_eq!(first(&["a"], true).as_deref(), Some("a"));
        assert_eq!((first(&["a"], false), first(&["a", "b"], true)), (None, None));
    }
}
