//! How a server starts an election, and how it requests, grants and counts votes and pre-votes.

use super::{Effects, Role, Server};
use crate::message::{Rpc, VoteResponse};
use crate::types::{LogPosition, ServerId, ServerSet, Term, Vote};

impl Server {
    /// Returns whether a timeout makes this server start an election. It does only if the server is
    /// a voter in its own latest configuration. (raft.go runFollower)
    pub(crate) fn can_campaign(&self) -> bool {
        !self.is_leader() && self.latest.index > 0 && self.latest.configuration.is_voter(self.id)
    }

    /// Requests pre-votes for the next term, and keeps the current term. (raft.go preElectSelf)
    pub(crate) fn start_pre_vote(&mut self, effects: &mut Effects) {
        self.role = Role::PreCandidate(ServerSet::single(self.id));

        let last_entry = self.last_position();
        for voter in self.other_voters().ids() {
            self.send(
                voter,
                self.term + 1,
                Rpc::PreVoteRequest { last_entry },
                effects,
            );
        }
        self.tally_votes(effects);
    }

    /// Enters the next term, votes for itself and requests the other votes. (raft.go electSelf)
    pub(crate) fn start_election(&mut self, effects: &mut Effects) {
        self.term += 1;
        self.vote = Some(Vote {
            term: self.term,
            candidate: self.id,
        });
        self.role = Role::Candidate(ServerSet::single(self.id));

        let last_entry = self.last_position();
        for voter in self.other_voters().ids() {
            self.send(voter, self.term, Rpc::VoteRequest { last_entry }, effects);
        }
        self.tally_votes(effects);
    }

    fn other_voters(&self) -> ServerSet {
        self.latest.configuration.voters.without(self.id)
    }

    /// Starts the election after a quorum of pre-votes, and becomes the leader after a quorum of
    /// votes. (raft.go runCandidate)
    fn tally_votes(&mut self, effects: &mut Effects) {
        let configuration = self.latest.configuration;
        match self.role {
            Role::PreCandidate(votes) if configuration.is_quorum(votes) => {
                self.start_election(effects);
            }
            Role::Candidate(votes) if configuration.is_quorum(votes) => self.become_leader(effects),
            _ => {}
        }
    }

    /// Reports whether this server would vote for the candidate, without changing any state.
    /// (raft.go requestPreVote)
    pub(super) fn handle_pre_vote_request(
        &self,
        candidate: ServerId,
        term: Term,
        last_entry: LogPosition,
        effects: &mut Effects,
    ) {
        let response = if self.considers_request(candidate, term) {
            let is_granted = self.is_eligible(candidate) && self.is_up_to_date(last_entry);
            VoteResponse { term, is_granted }
        } else {
            VoteResponse {
                term: self.term,
                is_granted: false,
            }
        };
        self.send(candidate, term, Rpc::PreVoteResponse(response), effects);
    }

    /// Grants or denies a vote. (raft.go requestVote)
    pub(super) fn handle_vote_request(
        &mut self,
        candidate: ServerId,
        term: Term,
        last_entry: LogPosition,
        effects: &mut Effects,
    ) {
        let mut is_granted = false;
        if self.considers_request(candidate, term) {
            // A nonvoter's request raises the term, although the vote is denied.
            self.observe_term(term);
            is_granted =
                self.is_eligible(candidate) && self.try_vote(Vote { term, candidate }, last_entry);
        }

        let response = VoteResponse {
            term: self.term,
            is_granted,
        };
        self.send(candidate, term, Rpc::VoteResponse(response), effects);
    }

    /// Returns whether a request comes from a member and has no stale term. A server without a
    /// configuration treats every candidate as a member.
    fn considers_request(&self, candidate: ServerId, term: Term) -> bool {
        let configuration = self.latest.configuration;
        let is_member = configuration.members.is_empty() || configuration.is_member(candidate);
        is_member && term >= self.term
    }

    /// Returns whether the candidate is a voter. A server without a configuration treats every
    /// candidate as a voter.
    fn is_eligible(&self, candidate: ServerId) -> bool {
        let configuration = self.latest.configuration;
        configuration.members.is_empty() || configuration.is_voter(candidate)
    }

    /// Returns whether a log that ends at `last_entry` is at least as up to date as this server's.
    fn is_up_to_date(&self, last_entry: LogPosition) -> bool {
        last_entry.recency() >= self.last_position().recency()
    }

    /// Casts `vote` if the candidate's log is up to date, and returns whether the vote is granted.
    /// A server votes once per term, and repeats that vote if the same candidate requests it again.
    fn try_vote(&mut self, vote: Vote, last_entry: LogPosition) -> bool {
        match self.vote {
            Some(previous) if previous.term == vote.term => previous.candidate == vote.candidate,
            _ if self.is_up_to_date(last_entry) => {
                self.vote = Some(vote);
                true
            }
            _ => false,
        }
    }

    /// Becomes a follower in `term` if that is newer than the current term.
    pub(crate) fn observe_term(&mut self, term: Term) {
        if term > self.term {
            self.term = term;
            self.role = Role::Follower;
        }
    }

    /// Counts a pre-vote, or gives up if the voter has a newer term. (raft.go runCandidate)
    pub(super) fn handle_pre_vote_response(
        &mut self,
        voter: ServerId,
        request_term: Term,
        response: VoteResponse,
        effects: &mut Effects,
    ) {
        let Role::PreCandidate(votes) = self.role else {
            return;
        };
        let proposed_term = self.term + 1;

        if response.term > proposed_term && !response.is_granted {
            self.observe_term(response.term);
        } else if response.is_granted && request_term == proposed_term {
            self.role = Role::PreCandidate(votes.with(voter));
            self.tally_votes(effects);
        }
    }

    /// Counts a vote, or gives up if the voter has a newer term. (raft.go runCandidate)
    pub(super) fn handle_vote_response(
        &mut self,
        voter: ServerId,
        request_term: Term,
        response: VoteResponse,
        effects: &mut Effects,
    ) {
        let Role::Candidate(votes) = self.role else {
            return;
        };

        if response.term > self.term {
            self.observe_term(response.term);
        } else if response.is_granted && request_term == self.term {
            self.role = Role::Candidate(votes.with(voter));
            self.tally_votes(effects);
        }
    }
}
