//! The conclusions from the observations that both the classification and the next step rely on.

use super::cluster_status::ConductorState;
use super::observation::{
    BackendHost, Branches, ChainProgress, ClientSync, NoResponse, Observations, PortState,
    ServerKey, ServerObservation, TransferKind,
};
use super::problem::{FailoverImpact, Problem, ProblemCause, Scope};
use crate::host::StartupStage;
use crate::rpc::NodeProgram;

/// The lag that is tolerated however short the block time is. It covers gossip, and the one-second
/// resolution of timestamps.
const MIN_TOLERATED_LAG_SECONDS: u64 = 3;

/// The observations of a cluster, together with its leader.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ClusterView<'a> {
    pub observations: &'a Observations,
    /// The leader, or `None` if there is none, there are several, or it is not known.
    pub leader: Option<&'a ServerObservation>,
}

impl<'a> ClusterView<'a> {
    /// Determines the leader of the observed cluster.
    pub(crate) fn new(observations: &'a Observations) -> ClusterView<'a> {
        let mut view = ClusterView {
            observations,
            leader: None,
        };
        view.leader = match view.self_declared_leaders().as_slice() {
            [] => view.leader_named_by_followers(),
            [leader] => Some(*leader),
            _ => None,
        };
        view
    }

    /// Returns the servers that respond as the Raft leader.
    pub(super) fn self_declared_leaders(&self) -> Vec<&'a ServerObservation> {
        let servers = self.observations.servers.iter();
        servers
            .filter(|server| server.responds_as_leader())
            .collect()
    }

    /// Returns the leader that the responding servers agree on, if it cannot speak for itself.
    fn leader_named_by_followers(&self) -> Option<&'a ServerObservation> {
        let mut named = self
            .servers()
            .filter_map(|server| {
                self.observations
                    .server(server.response()?.leader_id.as_deref()?)
            })
            .filter(|server| self.may_be_leader(server));
        let first = named.next()?;
        named.all(|other| other.id == first.id).then_some(first)
    }

    /// Returns whether a server that does not claim leadership may still be the leader. Followers
    /// keep naming a dead leader until they have elected another one.
    fn may_be_leader(&self, server: &ServerObservation) -> bool {
        match server.response() {
            Some(response) => response.has_override,
            None => !self.is_down(server),
        }
    }

    /// Returns whether Raft has a leader, even if it is not known which response is the leader's.
    /// An overridden leader does not claim its role, so its URL may have got another id. A local
    /// server that has copied the leader's id hides the leader too.
    pub(super) fn has_leader(&self) -> bool {
        let has_uncertain_ids = self.servers().any(|server| {
            matches!(server.key(), ServerKey::Url(_)) || server.address_conflict.is_some()
        });
        let is_leader_named = self
            .servers()
            .filter_map(|server| {
                self.observations
                    .server(server.response()?.leader_id.as_deref()?)
            })
            .any(|named| !self.is_down(named));
        self.leader.is_some() || (has_uncertain_ids && is_leader_named)
    }

    /// Returns all servers, including those that could not be matched to a member.
    pub(crate) fn servers(&self) -> impl Iterator<Item = &'a ServerObservation> + use<'a> {
        self.observations.all_servers()
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = &'a ServerObservation> + use<'a> {
        self.observations
            .servers
            .iter()
            .filter(|server| server.is_voter())
    }

    /// Returns the number of votes that a leader needs.
    pub(crate) fn quorum(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    /// Returns whether any server reported the members, or had them in its files.
    pub(super) fn is_membership_known(&self) -> bool {
        self.servers().any(|server| server.member.is_some())
    }

    /// Returns whether too many voters are proven to be down for the others to elect a leader.
    pub(super) fn is_quorum_down(&self) -> bool {
        self.is_membership_known()
            && self.voters().filter(|server| !self.is_down(server)).count() < self.quorum()
    }

    /// Returns whether a quorum of the voters is seen to be up.
    pub(super) fn is_quorum_up(&self) -> bool {
        self.voters()
            .filter(|server| self.conductor_state(server).is_up() == Some(true))
            .count()
            >= self.quorum()
    }

    /// Returns whether the leader is known, and a quorum of the servers for which `is_voter` holds is
    /// seen to be up or is deliberately not asked.
    pub(super) fn has_leader_with_quorum_in_sight(
        &self,
        is_voter: fn(&ServerObservation) -> bool,
    ) -> bool {
        let in_sight = self.servers().filter(|server| {
            is_voter(server)
                && (server.is_unmanaged || self.conductor_state(server).is_up() == Some(true))
        });
        self.leader.is_some() && in_sight.count() >= self.quorum()
    }

    /// Returns whether the leader is known, and a quorum of the voters is seen to be up.
    pub(crate) fn has_leader_with_quorum(&self) -> bool {
        self.leader.is_some() && self.is_quorum_up()
    }

    pub(crate) fn is_leader(&self, server: &ServerObservation) -> bool {
        self.leader.is_some_and(|leader| leader.id == server.id)
    }

    /// Returns the leader if it confirms its role itself, so that it accepts a leader's calls.
    pub(crate) fn responding_leader(&self) -> Option<&'a ServerObservation> {
        self.leader.filter(|leader| leader.responds_as_leader())
    }

    /// Returns the leader if it is unhealthy and not paused, and yet is seen neither to sequence nor
    /// to pass leadership on.
    pub(super) fn idle_unhealthy_leader(&self) -> Option<&'a ServerObservation> {
        self.responding_leader().filter(|leader| {
            self.observations.leader_changes == 0
                && leader.is_paused() == Some(false)
                && leader.is_healthy() == Some(false)
                && leader.is_sequencing() != Some(true)
        })
    }

    /// Returns the leader if it belongs to another operator.
    pub(crate) fn unmanaged_leader(&self) -> Option<&'a ServerObservation> {
        self.leader.filter(|leader| leader.is_unmanaged)
    }

    /// Returns the leader that a report names: one that confirms its role, or cannot be asked to.
    pub(crate) fn reported_leader(&self) -> Option<&'a ServerObservation> {
        self.responding_leader().or(self.unmanaged_leader())
    }

    /// Returns whether the leader's op-node is sequencing, or `None` if that was not seen.
    pub(super) fn is_leader_sequencing(&self) -> Option<bool> {
        self.leader?.is_sequencing()
    }

    /// Returns whether any op-node is seen to sequence.
    pub(super) fn has_active_sequencer(&self) -> bool {
        self.servers()
            .any(|server| server.is_sequencing() == Some(true))
    }

    /// Returns whether the op-nodes that were seen have stopped receiving blocks.
    pub(super) fn is_stalled(&self) -> bool {
        self.observations.chain.progress == ChainProgress::Stalled
    }

    /// Returns whether the op-nodes import old blocks, which a sequencer may or may not follow.
    pub(super) fn is_syncing(&self) -> bool {
        self.observations.chain.progress == ChainProgress::Syncing
    }

    /// Returns whether leadership keeps changing without a new block. An unhealthy leader transfers
    /// leadership after each health check, so the roles in one sample then prove nothing.
    ///
    /// One change is an ordinary failover, so two are required. Two manual transfers during a halt
    /// look the same. If the samples have seen fewer changes, the diagnosis uses the servers'
    /// current roles.
    pub(super) fn is_leadership_rotating(&self) -> bool {
        // By URL, no head is visible if the op-nodes of all that become the leader are down.
        let has_only_unhealthy_leaders = self.observations.chain.progress == ChainProgress::Unknown
            && self
                .voters()
                .filter(|server| server.is_healthy() == Some(false))
                .count()
                >= 2;
        self.observations.leader_changes >= 2 && (self.is_stalled() || has_only_unhealthy_leaders)
    }

    /// Returns the kind of transfer that a local op-conductor uses, and the others probably too.
    pub(super) fn transfer_kind(&self) -> Option<TransferKind> {
        self.servers()
            .find_map(|server| server.local.as_ref()?.transfer_kind)
    }

    /// Returns the voters that respond and consider themselves voters, if they are a quorum.
    pub(super) fn responding_quorum(&self) -> Option<Vec<&'a ServerObservation>> {
        let candidates: Vec<_> = self
            .voters()
            .filter(|server| server.can_stand_for_election())
            .collect();
        (candidates.len() >= self.quorum()).then_some(candidates)
    }

    /// Returns whether `problem` concerns only servers that are gone, while a quorum elects a leader
    /// and produces no blocks. Their return would not end the halt.
    pub(super) fn is_about_dead_minority(&self, problem: &Problem) -> bool {
        let lacks_blocks = self.is_stalled() || self.is_syncing() || self.is_leadership_rotating();
        let is_gone = |server: &ServerObservation| {
            server.response().is_none()
                && !server.is_in_other_cluster()
                && !self.is_leader(server)
                && server.is_sequencing() != Some(true)
        };
        // If the responding voters are partitioned, a returning one can give one of them a quorum.
        let can_elect = self.leader.is_some() || self.observations.leader_changes > 0;
        lacks_blocks
            && can_elect
            && self.responding_quorum().is_some()
            && problem.cause.scope() == Scope::Server
            && problem
                .servers
                .iter()
                .all(|key| self.observations.find(key).is_some_and(is_gone))
    }

    /// Returns the sequencer of a migration that awaits its `handover`. It is a follower's op-node
    /// that does not use op-conductor yet, while every op-conductor that runs is paused.
    pub(super) fn sequencer_before_handover(&self) -> Option<&'a ServerObservation> {
        let mut sequencers = self
            .servers()
            .filter(|server| server.is_sequencing() == Some(true));
        let (Some(sequencer), None) = (sequencers.next(), sequencers.next()) else {
            return None;
        };
        let are_all_paused = self
            .voters()
            .all(|server| server.response().is_none() || server.is_paused() == Some(true));
        let is_waiting = self.is_advancing()
            && are_all_paused
            && !self.servers().any(ServerObservation::has_override)
            && self.leader.is_some()
            && !self.is_leader(sequencer)
            && sequencer.op_node.status()?.is_conductor_enabled == Some(false);
        is_waiting.then_some(sequencer)
    }

    /// Returns the number of the highest unsafe head that was seen.
    pub(super) fn highest_block(&self) -> Option<u64> {
        Some(self.observations.highest_op_node()?.unsafe_head.number)
    }

    /// Returns how far a server's op-node is behind the highest head, if its head was seen.
    pub(super) fn blocks_behind(&self, server: &ServerObservation) -> Option<u64> {
        Some(
            self.highest_block()?
                .saturating_sub(server.op_node.status()?.unsafe_head.number),
        )
    }

    /// Returns by how many seconds a server's op-node lags, if that keeps it from taking over.
    pub(super) fn excessive_lag_seconds(&self, server: &ServerObservation) -> Option<u64> {
        // op-conductor posts a single missing block itself. (op-conductor/conductor/service.go
        // startSequencer)
        if self.blocks_behind(server)? <= 1 {
            return None;
        }
        let op_node = server.op_node.status()?;
        let highest = self.observations.highest_op_node()?;
        let seconds = highest
            .unsafe_head
            .timestamp
            .abs_diff(op_node.unsafe_head.timestamp);
        let mut tolerated = self.tolerated_lag_seconds();
        // The two heads may have been read as far apart as the slower response took.
        if !op_node.is_lag_confirmed {
            tolerated += highest.response_time.max(op_node.response_time).as_secs();
        }
        // No block is on its way in a stalled chain, so no lag is tolerated there.
        (self.is_stalled() || seconds > tolerated).then_some(seconds)
    }

    /// Returns the lag that is normal between two heads that were read at the same moment.
    pub(super) fn tolerated_lag_seconds(&self) -> u64 {
        let block_time = self.observations.chain.block_time.unwrap_or_default();
        MIN_TOLERATED_LAG_SECONDS.max(2 * block_time.as_secs())
    }

    /// Returns whether a server's op-node is seen to lack blocks that are not merely on their way.
    pub(crate) fn is_behind(&self, server: &ServerObservation) -> bool {
        if self.is_advancing() {
            self.excessive_lag_seconds(server).is_some()
        } else {
            self.blocks_behind(server).is_some_and(|blocks| blocks > 0)
        }
    }

    /// Returns whether a server's op-node or its execution client is seen to lag.
    pub(super) fn lacks_blocks(&self, server: &ServerObservation) -> bool {
        self.is_behind(server)
            || matches!(
                server.client_sync,
                ClientSync::BehindOpNode | ClientSync::BehindChain
            )
    }

    /// Returns the number of a block that a follower's execution client must have despite normal
    /// lag, or `None` if no head was seen.
    pub(super) fn recent_block(&self, server: &ServerObservation) -> Option<u64> {
        let highest = self.highest_block()?;
        let block_time = self.observations.chain.block_time.unwrap_or_default();
        let tolerated_count = self.tolerated_lag_seconds() / block_time.as_secs().max(1);
        Some(match server.op_node.status() {
            Some(op_node) => highest
                .saturating_sub(tolerated_count)
                .min(op_node.unsafe_head.number),
            // Without timestamps to compare, the margin must cover several blocks in a second.
            None => highest.saturating_sub(2 * tolerated_count),
        })
    }

    pub(crate) fn is_advancing(&self) -> bool {
        self.observations.chain.progress == ChainProgress::Advancing
    }

    /// Returns whether the chain advances, but the Raft log of `server` has not been seen to grow.
    /// This is meaningful only for a log that is known to be behind, because a log on another host
    /// is never seen to grow, and neither is one that was read only once.
    pub(crate) fn is_log_stalled(&self, server: &ServerObservation) -> bool {
        self.is_advancing() && !server.has_log_grown
    }

    pub(super) fn is_forked(&self) -> bool {
        self.observations.chain.branches == Branches::Diverged
    }

    /// Returns whether the leader sequences below a head that is not known to be on its branch.
    pub(super) fn may_leader_extend_shorter_branch(&self) -> bool {
        self.observations.chain.branches != Branches::Same
            && self.is_leader_sequencing() == Some(true)
            && self.leader.is_some_and(|leader| self.is_behind(leader))
    }

    /// Returns whether a server's sequencer is active, and may be able to publish its blocks.
    ///
    /// A leader's op-node stays active when its op-conductor dies, but it must commit each block
    /// there first. kona-node publishes the block even if that fails. A program that is not
    /// recognized is taken for op-node, unless it is seen to extend another branch.
    pub(super) fn can_publish(&self, server: &ServerObservation) -> bool {
        // A paused op-conductor leaves its sequencer active after a transfer, but refuses its
        // blocks.
        let is_superseded = server.is_paused() == Some(true)
            && !server.has_override()
            && self.is_leader_sequencing() == Some(true);
        let has_conductor = (server.response().is_some() && !is_superseded)
            || server.is_in_other_cluster()
            || self.is_leader(server);
        let ignores_conductor = server.op_node.status().is_some_and(|op_node| {
            op_node.is_conductor_enabled == Some(false)
                || op_node.program == NodeProgram::Other
                || (op_node.is_on_other_branch && op_node.has_advanced)
        });
        server.is_sequencing() == Some(true) && (has_conductor || ignores_conductor)
    }

    /// Returns whether the active sequencer of a local follower may really be the leader's, because
    /// its `--node.rpc` names another host and no response tells the two op-nodes apart.
    pub(super) fn may_use_leaders_op_node(&self, server: &ServerObservation) -> bool {
        let leader_node = self.leader.and_then(|leader| leader.op_node.status());
        let (Some(op_node), Some(leader_node)) = (server.op_node.status(), leader_node) else {
            return false;
        };
        let is_on_other_host = matches!(
            server.op_node_host,
            Some(BackendHost::Member(_) | BackendHost::Separate)
        );
        let mut peer_ids = op_node.peer_id.iter().zip(&leader_node.peer_id);
        let are_distinct = op_node.is_on_other_branch
            || op_node.is_conductor_enabled == Some(false)
            || peer_ids.any(|(own_id, leader_id)| own_id != leader_id);
        is_on_other_host
            && !are_distinct
            && !self.is_leader(server)
            && op_node.is_sequencing == Some(true)
            && leader_node.is_sequencing == Some(true)
    }

    /// Returns the servers other than the leader that can publish blocks.
    pub(crate) fn publishers_outside_raft(&self) -> Vec<&'a ServerObservation> {
        self.servers()
            .filter(|server| self.can_publish(server) && !self.is_leader(server))
            .collect()
    }

    /// Returns what `problem` means for a failover, in which no nonvoter has to be reached.
    pub(crate) fn failover_impact(&self, problem: &Problem) -> FailoverImpact {
        let mut voter_ids = self.voters().map(|voter| ServerKey::Id(voter.id.clone()));
        if problem.cause == ProblemCause::WrongRaftAddress
            && !voter_ids.any(|id| problem.servers.contains(&id))
        {
            return FailoverImpact::None;
        }
        problem.cause.failover_impact()
    }

    /// Returns whether a server is proven not to serve Raft. A timeout never proves that.
    pub(crate) fn is_down(&self, server: &ServerObservation) -> bool {
        self.conductor_state(server).is_up() == Some(false)
    }

    /// Returns the state that op-conductor reports or, without a response, that its process or its
    /// Raft port shows.
    pub(crate) fn conductor_state(&self, server: &ServerObservation) -> ConductorState {
        if let Some(response) = server.response() {
            return match (response.is_stopped, response.is_paused) {
                (Some(true), _) => ConductorState::Stopped,
                (_, Some(true)) => ConductorState::Paused,
                _ => ConductorState::Active,
            };
        }
        if server.is_in_other_cluster() {
            return ConductorState::InOtherCluster;
        }
        if server.is_unmanaged {
            return ConductorState::Unmanaged;
        }
        match (
            server.local.as_ref().map(|local| local.stage),
            server.raft_port,
        ) {
            (Some(StartupStage::NotListening), _) => ConductorState::Stopped,
            (
                Some(
                    StartupStage::Stopped
                    | StartupStage::Starting
                    | StartupStage::WaitingForLock(_),
                ),
                _,
            )
            | (_, PortState::Refused) => ConductorState::Down,
            (None, PortState::Open) if self.is_rpc_private(server) => ConductorState::RaftPortOpen,
            _ => ConductorState::Unreachable,
        }
    }

    /// Returns whether a server's RPC is out of reach by design. A timeout alone does not show
    /// that, because the kernel keeps accepting Raft connections for a frozen process.
    fn is_rpc_private(&self, server: &ServerObservation) -> bool {
        let is_local_rpc_private = self
            .servers()
            .filter_map(|other| other.local.as_ref())
            .any(|local| local.is_rpc_private);
        server.rpc.is_derived
            && (server.conductor == Err(NoResponse::Refused) || is_local_rpc_private)
    }
}

pub(super) fn server_keys(servers: &[&ServerObservation]) -> Vec<ServerKey> {
    servers.iter().map(|server| server.key()).collect()
}
