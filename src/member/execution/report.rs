//! The progress and the result of a command.

use crate::member::obstacle::{ALLOW_IN_GATEWAY, RUN_STATUS};
use crate::member::situation::Situation;
use crate::member::{Confirmation, Obstacle, Request};
use crate::raft::Server;
use crate::rpc::{MemberCall, MemberCallError};
use crate::status::cluster_view::ClusterView;
use crate::status::next_step::UNBLOCK_LEADER;
use crate::status::observation::Observations;
use crate::text::one_line;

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

impl CallRecord {
    pub(super) fn error(&self) -> Option<MemberCallError> {
        self.result?.err()
    }

    fn is_effect_unknown(&self) -> bool {
        self.error().is_some_and(MemberCallError::is_effect_unknown)
    }

    /// Returns whether this is a transfer that may have timed out inside Raft.
    pub(super) fn may_have_timed_out(&self) -> bool {
        self.call.is_transfer()
            && self
                .error()
                .is_some_and(MemberCallError::may_have_had_effect)
    }

    /// Returns whether the call has failed, and a new observation may lead to another attempt.
    ///
    /// A transfer to a follower that stores no entries times out, and leaves its request in a
    /// channel of capacity one. The next transfer to that follower blocks on the channel, and the
    /// leader rejects every commit meanwhile. (hashicorp/raft raft.go leadershipTransfer) Someone
    /// else's transfer that is in progress may be about to time out in the same way.
    pub(super) fn is_repeatable(&self) -> bool {
        match self.error() {
            None => false,
            Some(MemberCallError::TransferInProgress) => !self.call.is_transfer(),
            Some(_) => !self.may_have_timed_out(),
        }
    }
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
    /// A voter's log keeps up on a disk that is too slow once the quorum depends on it.
    DiskSpeed,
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
    /// In a dry run, the confirmation that a real run would ask for.
    pub confirmation: Option<Confirmation>,
    pub unchecked: Vec<Unchecked>,
    /// The voters on which a drain or a removal relies without seeing that they can write.
    pub unseen_disks: Vec<String>,
    /// The leader and the members at the last observation.
    pub leader: Option<String>,
    pub members: Vec<Server>,
    /// Whether the chain was seen to be halted at the last observation.
    pub is_halted: bool,
    /// Whether a gateway's rate limit hid a server at the last observation.
    pub is_rate_limited: bool,
    /// The fault tolerance after a removal, if it is known.
    pub fault_tolerance: Option<usize>,
    /// The added server, if the members file has another suffrage for that server.
    pub voting_mismatch: Option<Server>,
}

impl Report {
    pub(super) fn record_membership(&mut self, observations: &Observations) {
        let leader = ClusterView::new(observations).reported_leader();
        self.leader = leader.map(|leader| leader.id.clone());
        self.members = observations.members().cloned().collect();
    }

    pub(super) fn note_unchecked(&mut self, unchecked: Unchecked) {
        if !self.unchecked.contains(&unchecked) {
            self.unchecked.push(unchecked);
        }
    }

    /// Lists what is not known about the disks of the voters that remain without the server `id`.
    pub(super) fn note_unchecked_disks(&mut self, situation: &Situation<'_>, id: &str) {
        self.unseen_disks = situation.voters_with_unseen_disks(id);
        self.note_unchecked(Unchecked::DiskSpeed);
    }

    /// Returns what the operator can do about the obstacle, if there is one.
    pub(crate) fn hint(&self, request: &Request) -> Option<String> {
        let obstacle = self.obstacle.as_ref()?;
        if let Some(warning) = self.warn_against_second_transfer() {
            return Some(warning);
        }
        let has_own_way_out = obstacle.risk().is_some()
            || matches!(
                obstacle,
                Obstacle::TransferInProgress(_)
                    | Obstacle::CallFailed {
                        cause: MemberCallError::AccessDenied { .. },
                        ..
                    }
            );
        if self.is_halted && !self.calls.is_empty() && !has_own_way_out {
            return Some(RUN_STATUS.to_owned());
        }
        let mut hint = obstacle.hint(request);
        if self.is_rate_limited {
            hint += ". A gateway has rejected queries with HTTP status 429, so first raise its rate limit";
        }
        Some(hint)
    }

    /// Returns the hint for a last call that may have timed out, unless its target has taken over.
    fn warn_against_second_transfer(&self) -> Option<String> {
        let last = self.calls.last()?;
        let MemberCall::Transfer { id, address } = &last.call else {
            return None;
        };
        if !last.may_have_timed_out() || self.leader.as_ref() == Some(id) {
            return None;
        }
        let leader = &last.leader;
        let hint = match last.error() {
            Some(error @ MemberCallError::AccessDenied { .. }) => format!(
                "{error}, which does not prove that the transfer had no effect. First \
                 {ALLOW_IN_GATEWAY}. Then run `status` before you repeat this command"
            ),
            _ if self.is_halted => format!(
                "do not repeat this command. {id} ({address}) may store no entries, or the \
                 leader {leader} may be blocked, for example by a hung volume. To end the halt, \
                 {UNBLOCK_LEADER}. If both hosts are sound, carry out the next step of `status`"
            ),
            _ => format!(
                "run `status` on the host of {id} ({address}), which may store no entries because \
                 of its disk or its network. The disk of {leader} may be slow or hung too. Until \
                 you have checked both hosts, do not repeat this command or stop another voter, \
                 because either can halt the chain. If the chain halts, {UNBLOCK_LEADER}"
            ),
        };
        Some(one_line(&hint))
    }

    /// Returns whether the command has ended without knowing the effect of its calls, or without the
    /// answers that a check needs.
    pub(crate) fn is_unknown(&self) -> bool {
        match &self.obstacle {
            None => false,
            Some(Obstacle::GossipUndecided(_)) => true,
            Some(Obstacle::NoLeader | Obstacle::NotProducing)
                if self.is_rate_limited && !self.is_halted =>
            {
                true
            }
            Some(
                Obstacle::NoLeader | Obstacle::UncertainIdentity(_) | Obstacle::SeveralClusters,
            ) => !self.calls.is_empty(),
            // A gateway may still deliver an attempt that got no response, even if a later attempt
            // was refused.
            Some(Obstacle::CallFailed { .. }) => {
                self.calls.iter().any(CallRecord::is_effect_unknown)
            }
            Some(_) => self.calls.last().is_some_and(CallRecord::is_effect_unknown),
        }
    }
}

/// Returns the members and the leader of a cluster.
pub(crate) fn list(observations: &Observations) -> Report {
    let mut report = Report::default();
    report.record_membership(observations);
    report
}
