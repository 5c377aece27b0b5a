//! The progress and the result of a command.

use crate::member::obstacle::RUN_STATUS;
use crate::member::{Confirmation, Obstacle, Request};
use crate::raft::Server;
use crate::rpc::{MemberCall, MemberCallError};
use crate::status::cluster_view::ClusterView;
use crate::status::observation::Observations;

/// A call that was sent, or would be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CallRecord {
    pub leader: String,
    pub call: MemberCall,
    /// The version of the configuration that the call was made for, or 0 for any.
    pub version: u64,
    /// This is `None` in a dry run.
    pub result: Option<Result<(), MemberCallError>>,
}

/// Something that a command could not check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unchecked {
    /// No RPC method returns a server's own id.
    ServerId,
    /// A dry run cannot see whether a new server will catch up.
    Promotion,
    /// The version of the configuration could not be read.
    ConcurrentChange,
    /// No op-node was visible when a call was sent.
    Production,
    /// The op-node of a drained server is not visible, and a paused op-conductor does not control it.
    Sequencing,
    /// No follower shows whether it receives the leader's blocks by gossip.
    Propagation,
    /// The op-node of a new leader or voter was not visible.
    TargetOpNode,
    /// Nothing showed whether its execution client has the recent blocks.
    TargetClient,
}

/// The progress of a command.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Event<'a> {
    Sent(&'a CallRecord),
    /// The blocks of the leader with this id are followed to the other servers.
    WatchingGossip(&'a str),
    Waiting(&'a Obstacle),
}

/// The result of a command.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Report {
    pub calls: Vec<CallRecord>,
    pub obstacle: Option<Obstacle>,
    /// What a real run would ask, if this is a dry run.
    pub confirmation: Option<Confirmation>,
    pub unchecked: Vec<Unchecked>,
    /// The voters on which a drain or a removal relies without seeing that they can write.
    pub unseen_disks: Vec<String>,
    /// The leader and the members at the last observation.
    pub leader: Option<String>,
    pub members: Vec<Server>,
    /// Whether the chain was seen to be halted at the last observation.
    pub is_halted: bool,
    /// The fault tolerance after a removal, if it is known.
    pub fault_tolerance: Option<usize>,
    /// The added server, if the members file has another suffrage for that server.
    pub voting_mismatch: Option<Server>,
}

impl Report {
    pub(super) fn record_membership(&mut self, observations: &Observations) {
        let leader = ClusterView::new(observations).responding_leader();
        self.leader = leader.map(|leader| leader.id.clone());
        self.members = observations.members().cloned().collect();
    }

    pub(super) fn note_unchecked(&mut self, unchecked: Unchecked) {
        if !self.unchecked.contains(&unchecked) {
            self.unchecked.push(unchecked);
        }
    }

    /// Returns what the operator can do about the obstacle, if there is one.
    pub(crate) fn hint(&self, request: &Request) -> Option<String> {
        let obstacle = self.obstacle.as_ref()?;
        if self.is_halted && !self.calls.is_empty() && obstacle.risk().is_none() {
            return Some(RUN_STATUS.to_owned());
        }
        Some(obstacle.hint(request))
    }

    /// Returns whether the command has ended without knowing the effect of its calls.
    pub(crate) fn is_unknown(&self) -> bool {
        let is_unanswered =
            |record: &CallRecord| record.result == Some(Err(MemberCallError::Unknown));
        match &self.obstacle {
            None => false,
            Some(
                Obstacle::NoLeader | Obstacle::UncertainIdentity(_) | Obstacle::SeveralClusters,
            ) => !self.calls.is_empty(),
            // A gateway may still deliver an attempt that got no response, even if a later attempt
            // was refused.
            Some(Obstacle::CallFailed { .. }) => self.calls.iter().any(is_unanswered),
            Some(_) => self.calls.last().is_some_and(is_unanswered),
        }
    }
}

/// Returns the members and the leader of a cluster.
pub(crate) fn list(observations: &Observations) -> Report {
    let mut report = Report::default();
    report.record_membership(observations);
    report
}
