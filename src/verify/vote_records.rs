//! The votes that servers have stored, and what these votes prove about the candidates.
//!
//! Two clusters that were generated with the same addresses can have different candidates in one
//! term. If their servers are checked together, a server can appear to have received votes in a term
//! in which it voted for another server. Swapped addresses cause the same pattern, so `verify`
//! reports an unreachable member as well as the diverging logs.

use std::collections::{BTreeMap, HashMap};

use super::node_queries::{is_checked, is_known_to_have_run, last_term, most_up_to_date};
use crate::raft::{Configuration, Term};
use crate::state::{Node, current_configuration};

/// A server's last vote. Unlike [`crate::raft::Vote`], it names the candidate by id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ResolvedVote {
    /// The id of the server that received the vote.
    pub candidate: String,
    pub term: Term,
}

impl ResolvedVote {
    /// Resolves a stored vote, which names the candidate by address. Returns `None` if no member
    /// has that address.
    fn resolve(term: Term, address: &str, members: &Configuration) -> Option<ResolvedVote> {
        let candidate = members
            .servers
            .iter()
            .find(|server| server.address == address)?;
        Some(ResolvedVote {
            candidate: candidate.id.clone(),
            term,
        })
    }
}

/// Returns the vote in the server's stable store, even if a plan wrote it.
pub(super) fn stored_vote(voter: &Node) -> Option<ResolvedVote> {
    let (term, address) = voter.known_stable()?.vote()?;
    ResolvedVote::resolve(term, &address, &voter.latest_configuration()?.configuration)
}

/// Returns the vote that the server cast in an election.
///
/// A vote that a plan wrote was never cast, and only the log tells the two apart. A vote therefore
/// counts only if the readable part of the state shows that the server has run.
pub(super) fn cast_vote(voter: &Node) -> Option<ResolvedVote> {
    if is_known_to_have_run(voter) {
        stored_vote(voter)
    } else {
        None
    }
}

/// A server that won an election, according to the stored votes.
pub(super) struct PastLeader<'a> {
    pub id: String,
    pub term: Term,
    /// The checked server that has the last known entry of `term`.
    pub newest_holder: &'a Node,
}

/// Returns the leaders of the terms in which a checked log ends, sorted by id and then by term.
pub(super) fn past_leaders(nodes: &[Node]) -> Vec<PastLeader<'_>> {
    let mut vote_counts: BTreeMap<ResolvedVote, usize> = BTreeMap::new();
    for vote in nodes.iter().filter_map(cast_vote) {
        *vote_counts.entry(vote).or_default() += 1;
    }

    let mut leaders = Vec::new();
    for (ResolvedVote { candidate, term }, count) in vote_counts {
        let Some(newest_holder) =
            most_up_to_date(nodes.iter().filter(|node| last_term(node) == term))
        else {
            continue;
        };
        let Some(members) = newest_holder
            .members()
            .or_else(|| current_configuration(nodes))
        else {
            continue;
        };
        // A candidate votes for itself. That vote is already counted if the candidate was checked.
        let own_vote = usize::from(!is_checked(nodes, &candidate));
        if count + own_vote >= members.configuration.quorum() {
            leaders.push(PastLeader {
                id: candidate,
                term,
                newest_holder,
            });
        }
    }
    leaders
}

/// The term and the vote of one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VoteRecord<'a> {
    /// The server's id.
    pub id: &'a str,
    /// The highest term that the server has stored. This is the term of its vote if a heartbeat
    /// has lowered `CurrentTerm` since.
    pub term: Term,
    /// The last vote that the server cast.
    vote: Option<ResolvedVote>,
}

impl<'a> VoteRecord<'a> {
    /// Builds a record from the stored `term` and `vote`. The vote has the candidate's address,
    /// which is looked up in `members`. If `is_planned`, a plan wrote the vote, so it is ignored.
    pub(crate) fn new(
        id: &'a str,
        term: Term,
        vote: Option<(Term, &str)>,
        members: Option<&Configuration>,
        is_planned: bool,
    ) -> VoteRecord<'a> {
        let Some((vote_term, address)) = vote else {
            return VoteRecord {
                id,
                term,
                vote: None,
            };
        };
        let vote = match members {
            Some(members) if !is_planned => ResolvedVote::resolve(vote_term, address, members),
            _ => None,
        };
        VoteRecord {
            id,
            term: term.max(vote_term),
            vote,
        }
    }

    /// Returns the record of a checked server, if its stable store could be read.
    pub(super) fn from_node(node: &'a Node) -> Option<VoteRecord<'a>> {
        let stable = node.known_stable()?;
        if let Some(term) = node.planned_term() {
            return Some(VoteRecord {
                id: &node.id,
                term,
                vote: None,
            });
        }
        let vote = stable.vote();
        let vote = vote
            .as_ref()
            .map(|(term, address)| (*term, address.as_str()));
        let members = node.latest_configuration().map(|entry| entry.configuration);
        Some(VoteRecord::new(
            &node.id,
            stable.term(),
            vote,
            members.as_deref(),
            !is_known_to_have_run(node),
        ))
    }

    fn voted_for_itself_in(&self, term: Term) -> bool {
        self.vote
            .as_ref()
            .is_some_and(|vote| vote.term == term && vote.candidate == self.id)
    }
}

/// A vote from the candidate's point of view.
#[derive(Debug)]
struct ReceivedVote<'a> {
    voter: &'a str,
    term: Term,
}

/// The stored votes of all servers, grouped by candidate.
#[derive(Debug, Default)]
pub(crate) struct VoteTally<'a> {
    /// The votes that each candidate received, by the candidate's id.
    received: HashMap<String, Vec<ReceivedVote<'a>>>,
    /// Votes of the latest term for members that did not stand for election. Another server must
    /// have used such a member's address.
    pub(super) misattributed: Vec<ResolvedVote>,
}

impl<'a> VoteTally<'a> {
    /// Groups the votes in `records`. Terms in which addresses were mixed up are left out, because
    /// their votes prove nothing about any candidate.
    pub(crate) fn new(records: &[VoteRecord<'a>]) -> VoteTally<'a> {
        let mut tally = VoteTally::default();
        for record in records {
            if let Some(vote) = &record.vote {
                let received = ReceivedVote {
                    voter: record.id,
                    term: vote.term,
                };
                tally
                    .received
                    .entry(vote.candidate.clone())
                    .or_default()
                    .push(received);
            }
        }

        let mixed_up_terms: Vec<Term> = records
            .iter()
            .filter_map(|record| tally.mixed_up_term(record))
            .collect();
        if let Some(latest_term) = records.iter().map(|record| record.term).max()
            && mixed_up_terms.contains(&latest_term)
        {
            tally.misattributed = tally.votes_for_non_candidates(records, latest_term);
        }
        for votes in tally.received.values_mut() {
            votes.retain(|vote| !mixed_up_terms.contains(&vote.term));
        }
        tally
    }

    /// Returns the term in which this server received votes but voted for another server.
    ///
    /// A candidate always votes for itself, so the real candidate was another server that used this
    /// server's address.
    fn mixed_up_term(&self, record: &VoteRecord<'_>) -> Option<Term> {
        let own_vote = record.vote.as_ref()?;
        let received_votes = self
            .received
            .get(record.id)?
            .iter()
            .any(|vote| vote.term == own_vote.term);
        (received_votes && own_vote.candidate != record.id).then_some(own_vote.term)
    }

    /// Returns one vote for each server that received votes in `term` although its own record shows
    /// that it was no candidate. The result is sorted by id.
    fn votes_for_non_candidates(
        &self,
        records: &[VoteRecord<'_>],
        term: Term,
    ) -> Vec<ResolvedVote> {
        let mut found = Vec::new();
        for (id, votes) in &self.received {
            let record = records.iter().find(|record| record.id == id);
            let received_votes = votes.iter().any(|vote| vote.term == term);
            let was_no_candidate = record.is_some_and(|record| !record.voted_for_itself_in(term));
            if received_votes && was_no_candidate {
                found.push(ResolvedVote {
                    candidate: id.clone(),
                    term,
                });
            }
        }
        found.sort();
        found
    }

    /// Returns the latest term after `stored_term` in which the server `id` received votes, and the
    /// ids of the voters.
    ///
    /// A candidate stores the new term before it requests votes, so the server has lost that term.
    /// (hashicorp/raft raft.go electSelf, setCurrentTerm)
    pub(crate) fn lost_candidacy(
        &self,
        id: &str,
        stored_term: Term,
    ) -> Option<(Term, Vec<&'a str>)> {
        let votes = self.received.get(id)?;
        let latest_term = votes.iter().map(|vote| vote.term).max()?;
        if latest_term <= stored_term {
            return None;
        }
        let voters = votes
            .iter()
            .filter(|vote| vote.term == latest_term)
            .map(|vote| vote.voter)
            .collect();
        Some((latest_term, voters))
    }
}
