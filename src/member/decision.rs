//! Chooses the next call of each request, by checking the state that the call would lead to.

use super::situation::{QuorumChange, Situation, Step, check_single_cluster};
use super::{Confirmation, Obstacle, Request};
use crate::cluster::is_same_endpoint;
use crate::raft::{Server, Suffrage};
use crate::rpc::MemberCall;
use crate::status::classify;
use crate::status::cluster_status::ClusterStatus;
use crate::status::next_step::{Action, is_safe};
use crate::status::observation::{
    AnnouncedAddress, ConductorObservation, Observations, ServerObservation,
};
use crate::status::observe::Candidate;
use crate::status::problem::ProblemCause;
use crate::status::takeover::Takeover;

/// Returns whether `member` would begin `request` in this state, given a confirmation. `status` prints
/// only such commands.
pub(crate) fn is_accepted(
    request: &Request,
    observations: &Observations,
    status: &ClusterStatus,
) -> bool {
    // The printed command has no --server-rpc. It can query the server of a new entry only if that
    // server is on this host, or is in the members file under its Raft id.
    let server = request.id().and_then(|id| observations.server(id));
    let candidate = server
        .filter(|server| server.local.is_some() || (server.is_listed && server.listed_as.is_none()))
        .map(|server| Candidate {
            response: server.conductor.clone(),
            has_op_node_url: server.op_node_rpc.is_some(),
            ..Candidate::unknown()
        });
    let step = Situation::new(observations, status, &[])
        .and_then(|situation| situation.decide(request, candidate.as_ref()));
    matches!(step, Ok(Step::Send(..)))
}

impl Situation<'_> {
    /// Returns the next step. `candidate` describes the server of a request with a new entry.
    pub(super) fn decide(
        &self,
        request: &Request,
        candidate: Option<&Candidate>,
    ) -> Result<Step, Obstacle> {
        check_single_cluster(&self.view, request.id())?;
        if let Some(id) = request.id() {
            self.check_managed(id)?;
        }

        let unknown = Candidate::unknown();
        let candidate = candidate.unwrap_or(&unknown);
        match request {
            Request::Add(entry) => self.add(entry, candidate),
            Request::SetAddress(entry) => self.set_address(entry, candidate),
            Request::Remove { id, may_be_absent } => match self.member(id) {
                Ok(server) => self.remove(server),
                Err(_) if *may_be_absent => Ok(Step::Done),
                Err(obstacle) => Err(obstacle),
            },
            Request::Transfer(None) => {
                Ok(self.step_with_start_confirmation(self.plan_any_transfer()?))
            }
            Request::Transfer(Some(id)) if *id == self.leader.id => self.check_new_leader(),
            Request::Transfer(Some(id)) => {
                Ok(self.step_with_start_confirmation(self.plan_transfer(self.member(id)?)?))
            }
            Request::Drain(id) => self.drain(self.member(id)?),
        }
    }

    /// Returns the step for a call that can let a sequencer start.
    fn step_with_start_confirmation(&self, call: MemberCall) -> Step {
        Step::Send(vec![call], self.start_confirmation())
    }

    /// Returns [`Step::Done`] if the leader produces blocks, or if the cluster is paused.
    fn check_production(&self) -> Result<Step, Obstacle> {
        if self.is_paused() || self.produced_block().is_some() {
            Ok(Step::Done)
        } else {
            Err(Obstacle::NotProducing)
        }
    }

    /// Returns [`Step::Done`] if the target of a transfer, which already leads, works as the
    /// leader.
    ///
    /// A transfer can move leadership and still fail, because the target produces no blocks or they
    /// reach no follower. Repeating the command must not report success then.
    fn check_new_leader(&self) -> Result<Step, Obstacle> {
        let mut problems = self.status.problems.iter();
        if problems.any(|problem| problem.cause == ProblemCause::BlocksNotPropagating) {
            return Err(Obstacle::BlocksNotPropagating(self.leader.id.clone()));
        }
        self.check_production()
    }

    /// Returns the fault tolerance that `status` reports once the server `id` is removed and stopped.
    pub(super) fn fault_tolerance_without(&self, id: &str) -> Option<usize> {
        let mut removed_id = id.to_owned();
        // In a dry run, the server may still be the leader, and omitting it would leave a cluster
        // without one. A real run first makes a standby the leader, which leaves a leader and one
        // standby fewer. Omitting that standby gives the same counts.
        if id == self.leader.id
            && let Ok(MemberCall::Transfer { id: successor, .. }) = self.plan_any_transfer()
        {
            removed_id = successor;
        }
        let mut remaining = self.view.observations.clone();
        remaining.servers.retain(|server| server.id != removed_id);
        classify(&remaining).fault_tolerance()
    }

    /// Adds a nonvoter, which cannot harm the quorum, and promotes it once it could take over.
    fn add(&self, entry: &Server, candidate: &Candidate) -> Result<Step, Obstacle> {
        let server = self.member(&entry.id).ok();
        let is_voter = server.is_some_and(ServerObservation::is_voter);
        if is_voter && entry.suffrage != Suffrage::Voter {
            return Err(Obstacle::AlreadyAVoter(entry.id.clone()));
        }
        let response = self.check_candidate(entry, candidate)?;
        let member = server.and_then(|server| server.member.as_ref());
        if let Some(member) = member.filter(|member| !has_address(member, &entry.address)) {
            return Err(Obstacle::OtherAddress {
                id: member.id.clone(),
                address: member.address.clone(),
            });
        }

        // A new voter is first added as a nonvoter. The promotion is checked before that call, as
        // far as possible, so that a refusal leaves the membership unchanged.
        let id = entry.id.clone();
        let address = member.unwrap_or(entry).address.clone();
        let mut calls = Vec::new();
        let mut confirmation = None;
        if entry.suffrage == Suffrage::Voter && !is_voter {
            self.check_promotion(&id, candidate, response)?;
            confirmation = self.start_confirmation();
            calls.push(MemberCall::AddVoter {
                id: id.clone(),
                address: address.clone(),
            });
        }

        let (Some(server), Some(member)) = (server, member) else {
            calls.insert(0, MemberCall::AddNonvoter { id, address });
            return Ok(Step::Send(calls, confirmation));
        };
        if !self.has_joined(member, response) {
            return Ok(Step::Wait(Obstacle::NotJoined(id)));
        }
        if calls.is_empty() {
            return Ok(Step::Done);
        }
        if let Err(obstacle) = self.check_new_voter(server) {
            return Ok(Step::Wait(obstacle));
        }
        self.check_may_become_leader(server, &address)?;
        Ok(Step::Send(calls, confirmation))
    }

    /// Checks those conditions for a new voter that are visible before the server has joined.
    fn check_promotion(
        &self,
        id: &str,
        candidate: &Candidate,
        response: &ConductorObservation,
    ) -> Result<(), Obstacle> {
        self.check_quorum(id, QuorumChange::AddVoter)?;
        if self.is_paused() && response.is_paused != Some(true) {
            let problem = format!("{id} is not paused, unlike the other servers");
            return Err(Obstacle::Unsafe(problem));
        }
        if !self.is_paused() && !candidate.has_op_node_url {
            self.refuse_unless_allowed(Obstacle::OpNodeNotVisible(id.to_owned()))?;
        }
        Ok(())
    }

    /// Returns whether the server of `member` has the log up to its own entry, and names the leader.
    fn has_joined(&self, member: &Server, response: &ConductorObservation) -> bool {
        response.members.contains(member) && response.leader_id.as_ref() == Some(&self.leader.id)
    }

    /// Checks that `status` would count the nonvoter `server` as ready once it is a voter.
    fn check_new_voter(&self, server: &ServerObservation) -> Result<(), Obstacle> {
        if self.is_paused() {
            return Ok(());
        }
        self.check_ready(server, Takeover::Failover)?;
        if server.op_node.status().is_none() {
            self.refuse_unless_allowed(Obstacle::OpNodeNotVisible(server.id.clone()))?;
        }
        Ok(())
    }

    /// Checks that it is safe for `server` to become electable, as a voter at `address`.
    ///
    /// A promotion has the same effect on the sequencers as a corrected address: a server that
    /// could not win an election now can. The final check of `status` knows that effect as
    /// [`Action::UpdateRaftAddress`], so that action stands for both changes.
    fn check_may_become_leader(
        &self,
        server: &ServerObservation,
        address: &str,
    ) -> Result<(), Obstacle> {
        let action = Action::UpdateRaftAddress {
            leader: self.leader.key(),
            server: server.key(),
            suffrage: Suffrage::Voter,
            address: AnnouncedAddress::Listed(address.to_owned()),
        };
        if self.is_paused() || is_safe(&self.view, self.status, &action) {
            Ok(())
        } else {
            Err(Obstacle::Unsafe(self.describe_problem(server)))
        }
    }

    /// Returns the next step that gives a member the address of `entry`.
    fn set_address(&self, entry: &Server, candidate: &Candidate) -> Result<Step, Obstacle> {
        let server = self.member(&entry.id)?;
        let response = self.check_candidate(entry, candidate)?;
        if let Some(member) = &server.member
            && has_address(member, &entry.address)
        {
            return Ok(if self.has_joined(member, response) {
                Step::Done
            } else {
                Step::Wait(Obstacle::NotJoined(entry.id.clone()))
            });
        }

        // For a member, this call changes only the address, so a voter stays a voter.
        // (hashicorp/raft configuration.go nextConfiguration)
        let call = MemberCall::AddNonvoter {
            id: entry.id.clone(),
            address: entry.address.clone(),
        };
        if !server.is_voter() {
            return Ok(Step::Send(vec![call], None));
        }
        if server.id == self.leader.id {
            let is_acceptable = match &candidate.announced_address {
                Some(announced) => has_address(entry, announced),
                // The only voter cannot hand over first, and keeps its quorum at any address.
                None => self.view.voters().count() == 1,
            };
            if !is_acceptable {
                return Err(Obstacle::AddressOfLeader(server.id.clone()));
            }
        } else {
            // The leader may be unable to reach the new address, so the other voters should be a
            // quorum. If they are not, the change can still work, and the operator may allow it.
            match self.check_quorum(&server.id, QuorumChange::Disconnect) {
                Err(Obstacle::QuorumLost { required, .. }) => {
                    let unseen = vec![server.id.clone()];
                    self.refuse_unless_allowed(Obstacle::QuorumUnproven { unseen, required })?;
                }
                result => result?,
            }
        }
        self.check_may_become_leader(server, &entry.address)?;
        Ok(self.step_with_start_confirmation(call))
    }

    /// Returns the calls that remove `server`. A leader transfers its leadership first.
    fn remove(&self, server: &ServerObservation) -> Result<Step, Obstacle> {
        if server.is_voter() {
            self.check_quorum(&server.id, QuorumChange::RemoveVoter)?;
        }
        let mut calls = vec![MemberCall::Remove {
            id: server.id.clone(),
        }];
        let mut confirmation = None;
        if server.id == self.leader.id {
            calls.insert(0, self.plan_any_transfer()?);
            confirmation = self.start_confirmation();
        }
        if self.view.conductor_state(server).is_up() == Some(true) {
            confirmation.get_or_insert(Confirmation::RemoveRunningServer(server.id.clone()));
        }
        Ok(Step::Send(calls, confirmation))
    }

    /// Returns the next step toward a state in which the chain would continue if `server` stopped.
    fn drain(&self, server: &ServerObservation) -> Result<Step, Obstacle> {
        self.check_quorum(&server.id, QuorumChange::Disconnect)?;
        // A halt makes every server unhealthy, so health counts only while blocks are produced.
        if self.produced_block().is_some() && !self.has_enough_peers_without(server) {
            self.refuse_unless_allowed(Obstacle::LastPeer(server.id.clone()))?;
        }

        if server.id == self.leader.id {
            return Ok(self.step_with_start_confirmation(self.plan_any_transfer()?));
        }
        if server.is_sequencing() == Some(true) {
            return Err(Obstacle::Unsafe(format!("{} is sequencing", server.id)));
        }
        // An unhealthy leader can pass leadership to the drained server at any moment.
        if self.leader.is_healthy() == Some(false) && self.leader.is_paused() != Some(true) {
            return Err(Obstacle::Unsafe(self.describe_problem(self.leader)));
        }
        self.check_production()
    }

    /// Returns whether two of the other voters are healthy, or all of them if there are fewer.
    /// op-conductor stops a sequencer that has no peer.
    fn has_enough_peers_without(&self, server: &ServerObservation) -> bool {
        let others: Vec<_> = self
            .view
            .voters()
            .filter(|voter| voter.id != server.id)
            .collect();
        let healthy_count = others
            .iter()
            .filter(|voter| voter.is_healthy() == Some(true) && !voter.has_failed_backend())
            .filter(|voter| !self.misses_blocks(voter))
            .count();
        healthy_count >= others.len().min(2)
    }
}

fn has_address(member: &Server, address: &str) -> bool {
    member.address == address || is_same_endpoint(&member.address, address)
}
