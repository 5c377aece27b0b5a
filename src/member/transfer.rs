//! Decides whether leadership may move to a server, with the rules by which `status` chooses one.

use super::Obstacle;
use super::situation::Situation;
use crate::rpc::MemberCall;
use crate::status::classify;
use crate::status::cluster_view::ClusterView;
use crate::status::next_step::{Action, is_safe, successors};
use crate::status::observation::{
    Backend, ClientSync, Identity, OpNodeObservation, ServerObservation,
};
use crate::status::takeover::{Takeover, check_takeover, standby_rank};

impl Situation<'_> {
    /// Returns the transfer to the best standby.
    pub(super) fn plan_any_transfer(&self) -> Result<MemberCall, Obstacle> {
        let mut voters: Vec<_> = self
            .view
            .voters()
            .filter(|voter| voter.id != self.leader.id)
            .collect();
        voters.sort_by_key(|voter| {
            let has_fault =
                check_takeover(&self.view, self.status, voter, Takeover::Failover).is_err();
            (!self.is_successor(voter), has_fault, standby_rank(voter))
        });

        let mut best_obstacle = None;
        for voter in voters {
            match self.plan_transfer(voter) {
                Ok(call) => return Ok(call),
                Err(obstacle) => _ = best_obstacle.get_or_insert(obstacle),
            }
        }
        Err(match best_obstacle {
            None => Obstacle::NoStandby("the leader is the only voter".to_owned()),
            Some(
                obstacle @ (Obstacle::NotReady { .. }
                | Obstacle::ServerUnreachable { .. }
                | Obstacle::Unmanaged(_)),
            ) => Obstacle::NoStandby(obstacle.to_string()),
            Some(obstacle) => obstacle,
        })
    }

    /// Returns the transfer to `target`, which is not the leader.
    pub(super) fn plan_transfer(&self, target: &ServerObservation) -> Result<MemberCall, Obstacle> {
        self.check_managed(&target.id)?;
        let id = target.id.clone();
        let member = match &target.member {
            Some(member) if target.is_voter() => member,
            _ => return Err(Obstacle::NotAVoter(id)),
        };
        if target.identity != Identity::Confirmed || target.has_wrong_url {
            return Err(Obstacle::UncertainIdentity(id));
        }
        if let Err(reason) = target.conductor.clone() {
            return Err(Obstacle::ServerUnreachable { id, reason });
        }
        if !self.is_paused() {
            self.check_ready(target, Takeover::Transfer)?;
        }
        // A target without a problem of its own may still be unable to start, as when the chain has
        // forked. It must therefore also be a successor that `status` would choose.
        if !self.is_in_contact(target) || !(self.is_paused() || self.is_successor(target)) {
            self.refuse_unless_allowed(Obstacle::NotReady {
                id: id.clone(),
                problem: self.describe_problem(target),
            })?;
        }

        let action = Action::TransferLeadership {
            leader: self.leader.key(),
            target: target.key(),
            target_address: member.address.clone(),
        };
        // In a paused cluster, a transfer starts no sequencer. But if the target's sequencer is
        // already active, its op-conductor commits the blocks once it leads, even while paused.
        let is_harmless = self.is_paused() && target.is_sequencing() != Some(true);
        if !is_harmless && !is_safe(&self.view, self.status, &action) {
            if !self.is_safe_with_sound_op_node(target, &action) {
                return Err(Obstacle::Unsafe(self.describe_problem(target)));
            }
            // The target's op-node is not visible. Its op-conductor shows whether the execution
            // client has the recent blocks, but not whether op-node follows L1. That is enough if
            // the transfer can be undone, which requires a leader that is seen to produce blocks.
            if target.client_sync != ClientSync::Current || self.produced_block().is_none() {
                self.refuse_unless_allowed(Obstacle::OpNodeNotVisible(id.clone()))?;
            }
        }
        Ok(MemberCall::Transfer {
            id,
            address: member.address.clone(),
        })
    }

    fn is_successor(&self, server: &ServerObservation) -> bool {
        let successors = successors(&self.view, self.status);
        successors.iter().any(|other| other.id == server.id)
    }

    /// Returns whether the final check refuses `action` only because it does not see the op-node of
    /// `target`.
    fn is_safe_with_sound_op_node(&self, target: &ServerObservation, action: &Action) -> bool {
        if target.op_node.status().is_some() {
            return false;
        }
        let mut assumed = self.view.observations.clone();
        let highest = assumed.highest_op_node();
        let op_node = OpNodeObservation {
            unsafe_head: highest
                .map(|highest| highest.unsafe_head)
                .unwrap_or_default(),
            is_sequencing: Some(false),
            ..OpNodeObservation::default()
        };
        if let Some(server) = assumed
            .servers
            .iter_mut()
            .find(|server| server.id == target.id)
        {
            server.op_node = Backend::Responding(op_node);
        }
        is_safe(&ClusterView::new(&assumed), &classify(&assumed), action)
    }
}
