//! What servers prove about each other by their votes, read from their directories or from facts
//! that were collected.

use std::collections::HashMap;

use crate::raft::{Configuration, Term};
use crate::state::Node;

/// What a server proves about others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Proof<'a> {
    /// Its id.
    pub id: &'a str,
    /// The last term that it knows. Its own vote says so too, when a heartbeat has set the term
    /// back since.
    pub term: Term,
    /// Term of its last vote, and the candidate's id. A vote that a plan wrote was never cast.
    pub vote: Option<(Term, String)>,
}

impl<'a> Proof<'a> {
    /// Of a server that stored this term and a vote with the candidate's address, and knows these
    /// members.
    pub(crate) fn new(
        id: &'a str,
        term: Term,
        vote: Option<(Term, &str)>,
        members: Option<&Configuration>,
        is_planned: bool,
    ) -> Proof<'a> {
        let known = term.max(vote.map(|(term, _)| term).unwrap_or_default());
        let candidate = |(term, address): (Term, &str)| {
            let candidate = members?
                .servers
                .iter()
                .find(|server| server.address == address)?;
            Some((term, candidate.id.clone()))
        };
        Proof {
            id,
            term: known,
            vote: vote.filter(|_| !is_planned).and_then(candidate),
        }
    }

    /// Of a server's directory, when its stable store can be read.
    pub(super) fn of(node: &'a Node) -> Option<Proof<'a>> {
        let stable = node.known_stable()?;
        let planned = node.planned_term();
        let (vote, members) = (
            stable.vote().filter(|_| planned.is_none()),
            node.latest_configuration(),
        );
        let vote = vote
            .as_ref()
            .map(|(term, address)| (*term, address.as_str()));
        let members = members.as_ref().map(|at| at.configuration.as_ref());
        Some(Proof::new(
            &node.id,
            planned.unwrap_or(stable.term()),
            vote,
            members,
            node.is_planned(),
        ))
    }
}

/// The votes that members got.
#[derive(Debug, Default)]
pub(crate) struct Votes<'a> {
    /// By the candidate's id: of a thousand servers, all others may have voted for each.
    received: HashMap<String, Vec<(Term, &'a str)>>,
    /// Members at whose addresses others answered, in the last term of all.
    pub(super) taken: Vec<(String, Term)>,
}

impl<'a> Votes<'a> {
    pub(crate) fn of(proofs: &[Proof<'a>]) -> Votes<'a> {
        let mut received: HashMap<String, Vec<(Term, &str)>> = HashMap::new();
        for (proof, (term, candidate)) in proofs
            .iter()
            .filter_map(|proof| Some((proof, proof.vote.as_ref()?)))
        {
            received
                .entry(candidate.clone())
                .or_default()
                .push((*term, proof.id));
        }
        // A candidate votes for itself. Who got votes and gave its own to another was not the one
        // at its address, so the votes of that term say nothing about anybody.
        let is_mixed_up = |proof: &Proof<'_>| {
            let (term, candidate) = proof.vote.as_ref()?;
            let has_votes = received.get(proof.id)?.iter().any(|(of, _)| of == term);
            (candidate != proof.id && has_votes).then_some(*term)
        };
        let mixed_up: Vec<Term> = proofs.iter().filter_map(is_mixed_up).collect();
        let last = proofs.iter().map(|proof| proof.term).max();
        let was_candidate = |id: &str, term| {
            let own = proofs.iter().find(|proof| proof.id == id);
            own.is_none_or(|own| {
                own.vote
                    .as_ref()
                    .is_some_and(|(of, candidate)| (*of, candidate.as_str()) == (term, id))
            })
        };
        let taken = received
            .iter()
            .flat_map(|(id, votes)| votes.iter().map(|(term, _)| (id.clone(), *term)));
        let taken = taken.filter(|(id, term)| {
            mixed_up.contains(term) && Some(*term) == last && !was_candidate(id, *term)
        });
        let mut taken: Vec<(String, Term)> = taken.collect();
        taken.sort();
        taken.dedup();
        received
            .values_mut()
            .for_each(|votes| votes.retain(|(term, _)| !mixed_up.contains(term)));
        Votes { received, taken }
    }

    /// The latest term after `known` in which others voted for the server `id`, and who did: a
    /// candidate stores the term before it asks for votes, so it has forgotten this one.
    /// (hashicorp/raft raft.go electSelf, setCurrentTerm)
    pub(crate) fn forgotten(&self, id: &str, known: Term) -> Option<(Term, Vec<&'a str>)> {
        let votes = self.received.get(id)?;
        let latest = votes
            .iter()
            .map(|(term, _)| *term)
            .max()
            .filter(|term| *term > known)?;
        Some((
            latest,
            votes
                .iter()
                .filter(|(term, _)| *term == latest)
                .map(|(_, voter)| *voter)
                .collect(),
        ))
    }
}
