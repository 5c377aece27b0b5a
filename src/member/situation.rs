//! The facts on which a change is decided, and the conclusions that several decisions share.

use std::time::Duration;

use super::{Confirmation, Obstacle, Risk};
use crate::rpc::MemberCall;
use crate::status::cluster_status::{BlockProduction, ClusterStatus};
use crate::status::cluster_view::ClusterView;
use crate::status::next_step::is_leader_producing;
use crate::status::observation::{
    ClientSync, Identity, NoResponse, Observations, ServerObservation,
};
use crate::status::problem::{FailoverImpact, ProblemCause};
use crate::status::takeover::{Takeover, Unready, check_takeover};

/// The longest time for which a transfer halts the chain in order to wait for the target's clock.
const MAX_CLOCK_DELAY: Duration = Duration::from_secs(10);

/// What to do next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    /// The cluster is as requested.
    Done,
    /// These calls remain. The cluster is observed again after the first.
    Send(Vec<MemberCall>, Option<Confirmation>),
    /// This obstacle is expected to pass.
    Wait(Obstacle),
}

/// The effect of a request on one server's part in the quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum QuorumChange {
    /// The server becomes a voter, and counts as reachable.
    AddVoter,
    RemoveVoter,
    /// The server keeps its suffrage, but may lose contact with the leader.
    Disconnect,
}

/// Checks that no bare URL leads to another cluster, except that of the server `exempt_id`. A URL
/// is bare if the user gave it directly, and not in a members file.
///
/// If such URLs lead to two clusters, the observer chooses one from the responses. The user may
/// have meant the other, even if fewer URLs lead there, so neither is changed. A members file
/// leaves no such doubt, because it lists the servers of the intended cluster.
pub(super) fn check_single_cluster(
    view: &ClusterView<'_>,
    exempt_id: Option<&str>,
) -> Result<(), Obstacle> {
    let has_foreign_url = view.servers().any(|server| {
        server.conductor == Err(NoResponse::OtherCluster)
            && !(server.is_listed || server.rpc.is_derived || server.local.is_some())
            && exempt_id != Some(&server.id)
    });
    if has_foreign_url {
        return Err(Obstacle::SeveralClusters);
    }
    Ok(())
}

/// Checks that no TLS failure hides the leader. If no op-conductor responds, any of them may be the
/// leader.
pub(crate) fn check_tls(view: &ClusterView<'_>) -> Result<(), Obstacle> {
    let is_silent = view.servers().all(|server| server.response().is_none());
    for server in view.servers() {
        if let Err(reason @ NoResponse::Tls(_)) = &server.conductor
            && (is_silent || view.is_leader(server))
        {
            return Err(Obstacle::ServerUnreachable {
                id: server.id.clone(),
                reason: reason.clone(),
            });
        }
    }
    Ok(())
}

/// A cluster whose leader responds.
#[derive(Debug, Clone, Copy)]
pub(super) struct Situation<'a> {
    pub view: ClusterView<'a>,
    pub status: &'a ClusterStatus,
    pub leader: &'a ServerObservation,
    pub allowed: &'a [Risk],
}

impl<'a> Situation<'a> {
    pub(super) fn new(
        observations: &'a Observations,
        status: &'a ClusterStatus,
        allowed: &'a [Risk],
    ) -> Result<Situation<'a>, Obstacle> {
        let view = ClusterView::new(observations);
        if let Some(leader) = view.unmanaged_leader() {
            return Err(Obstacle::UnmanagedLeader(leader.id.clone()));
        }
        let leader = view.responding_leader().ok_or(Obstacle::NoLeader)?;
        if leader.identity == Identity::Guessed || leader.has_wrong_url {
            return Err(Obstacle::UncertainIdentity(leader.id.clone()));
        }
        Ok(Situation {
            view,
            status,
            leader,
            allowed,
        })
    }

    pub(super) fn member(&self, id: &str) -> Result<&'a ServerObservation, Obstacle> {
        let server = self.view.observations.server(id);
        server
            .filter(|server| server.member.is_some())
            .ok_or_else(|| Obstacle::NotAMember(id.to_owned()))
    }

    /// Checks that the member `id`, if there is one, may be contacted and changed from here.
    pub(super) fn check_managed(&self, id: &str) -> Result<(), Obstacle> {
        if self.member(id).is_ok_and(|server| server.is_unmanaged) {
            return Err(Obstacle::Unmanaged(id.to_owned()));
        }
        Ok(())
    }

    /// Fails with `obstacle`, unless the operator has accepted it.
    pub(super) fn refuse_unless_allowed(&self, obstacle: Obstacle) -> Result<(), Obstacle> {
        match obstacle.risk() {
            Some(risk) if self.allowed.contains(&risk) => Ok(()),
            _ => Err(obstacle),
        }
    }

    /// Returns whether the cluster is paused, as on a standby site: a quorum of the voters
    /// responds, all that respond are paused, and the leader is not sequencing. A change then
    /// starts no sequencer, so the op-nodes need not be ready.
    pub(super) fn is_paused(&self) -> bool {
        let voters = self.view.voters();
        let responding: Vec<_> = voters.filter(|voter| voter.response().is_some()).collect();
        responding.len() >= self.view.quorum()
            && responding
                .iter()
                .all(|voter| voter.is_paused() == Some(true))
            && self.leader.is_sequencing() == Some(false)
    }

    /// Returns whether `server` could be the sequencer without that being visible. Before a handover,
    /// one op-node sequences although all op-conductors are paused, which looks like a standby site.
    pub(super) fn may_sequence_unseen(&self, server: &ServerObservation) -> bool {
        self.is_paused() && server.is_sequencing().is_none() && !server.op_node.seems_down()
    }

    /// Returns the leader's head, if the leader is seen to produce blocks.
    pub(super) fn produced_block(&self) -> Option<u64> {
        let op_node = self.leader.op_node.status()?;
        let is_producing = self.status.production == BlockProduction::Producing
            && op_node.is_sequencing == Some(true);
        is_producing.then_some(op_node.unsafe_head.number)
    }

    /// Returns the head of the chain that a transfer would interrupt, unless no blocks are produced.
    /// If a lost query hides the leader's op-node, the followers still show that head.
    pub(super) fn head_before_transfer(&self) -> Option<u64> {
        if self.leader.has_lost_query() && self.status.production == BlockProduction::Producing {
            return self.status.head.map(|head| head.number);
        }
        self.produced_block()
    }

    /// Returns the extra time that the server `id` is given for its first block as the leader.
    ///
    /// If the leader's clock is ahead, a successor builds nothing until its own clock has reached
    /// the timestamp of the head. The chain is halted meanwhile, so no extra time is given if that
    /// would take longer than [`MAX_CLOCK_DELAY`].
    pub(super) fn clock_delay(&self, id: &str) -> Duration {
        self.time_until_leader_head(id)
            .filter(|delay| *delay <= MAX_CLOCK_DELAY)
            .unwrap_or_default()
    }

    /// Returns the time until the clock of the server `id` reaches the timestamp of the leader's
    /// head, or zero if it already has. Returns `None` if the head or the clock is not visible.
    fn time_until_leader_head(&self, id: &str) -> Option<Duration> {
        let head = self.leader.op_node.status()?.unsafe_head;
        let age = self.member(id).ok()?.op_node.status()?.age_seconds(&head)?;
        Some(Duration::from_secs(age.min(0).unsigned_abs()))
    }

    /// Returns whether the leader's clock has not yet reached the time of its head.
    pub(super) fn is_waiting_for_clock(&self) -> bool {
        !self.clock_delay(&self.leader.id).is_zero()
    }

    /// Returns what the operator must confirm before a call that can start a sequencer.
    pub(super) fn start_confirmation(&self) -> Option<Confirmation> {
        let is_harmless = self.is_paused() || is_leader_producing(&self.view, self.status);
        (!is_harmless).then_some(Confirmation::NoOtherSequencer)
    }

    /// Checks that `server` could take over, unless the operator has accepted the risk.
    pub(super) fn check_ready(
        &self,
        server: &ServerObservation,
        takeover: Takeover,
    ) -> Result<(), Obstacle> {
        match check_takeover(&self.view, self.status, server, takeover) {
            Ok(()) => Ok(()),
            Err(Unready::LacksLeaderHead { id, number }) => {
                self.refuse_unless_allowed(Obstacle::LacksLeaderHead { id, number })
            }
            Err(reason) => self.refuse_unless_allowed(Obstacle::NotReady {
                id: server.id.clone(),
                problem: reason.to_string(),
            }),
        }
    }

    /// Returns whether `server` is seen to receive the leader's heartbeats. After a restart, entries
    /// can follow up to 10 s later, which no query shows. `status --wait` outlasts that time.
    pub(super) fn is_in_contact(&self, server: &ServerObservation) -> bool {
        server.identity != Identity::Guessed
            && !server.has_wrong_url
            && server.response().is_some_and(|response| {
                response.leader_id.as_ref() == Some(&self.leader.id)
                    && !response.members.is_empty()
                    && response.is_stopped != Some(true)
            })
    }

    /// Returns whether `server` lacks blocks that are not merely on their way. If neither its op-node nor
    /// its execution client was seen, a failed health check is taken as the sign of that.
    pub(super) fn misses_blocks(&self, server: &ServerObservation) -> bool {
        if server.op_node.status().is_some() {
            return self.view.is_behind(server);
        }
        match server.client_sync {
            ClientSync::Current => false,
            ClientSync::BehindChain | ClientSync::BehindOpNode => true,
            ClientSync::Unknown => server.is_healthy() == Some(false),
        }
    }

    /// Checks that a quorum would be in contact with the leader after `change` to the server
    /// `changed_id`.
    pub(super) fn check_quorum(
        &self,
        changed_id: &str,
        change: QuorumChange,
    ) -> Result<(), Obstacle> {
        let mut voter_count = self.view.voters().count();
        let mut reachable = 0;
        match change {
            QuorumChange::AddVoter => {
                voter_count += 1;
                reachable += 1;
            }
            QuorumChange::RemoveVoter => voter_count -= 1,
            QuorumChange::Disconnect => {}
        }

        // URLs that were matched to members by elimination may be swapped. If the changed server
        // has such a URL and seems to be out of contact, it may really be one of those that are in
        // contact. One of them is therefore not counted as reachable.
        let changed = self.view.observations.server(changed_id);
        let mut may_be_swapped = changed.is_some_and(|server| {
            server.identity == Identity::Assumed && !self.is_in_contact(server)
        });
        let mut unseen = Vec::new();
        for voter in self.view.voters().filter(|voter| voter.id != changed_id) {
            if !self.is_in_contact(voter) {
                if !self.is_lost_contact_certain(voter) {
                    unseen.push(voter.id.clone());
                }
            } else if self.cannot_write(voter) {
                unseen.push(voter.id.clone());
            } else if voter.identity == Identity::Assumed && may_be_swapped {
                may_be_swapped = false;
                unseen.push(voter.id.clone());
            } else {
                reachable += 1;
            }
        }

        let required = voter_count / 2 + 1;
        if reachable >= required {
            Ok(())
        } else if reachable + unseen.len() >= required {
            self.refuse_unless_allowed(self.explain_unproven_quorum(unseen, required))
        } else {
            Err(Obstacle::QuorumLost {
                reachable: reachable + unseen.len(),
                required,
            })
        }
    }

    /// Returns the obstacle for a quorum that depends on the `unseen` voters. It names the fault of
    /// a volume, if one of them has any.
    fn explain_unproven_quorum(&self, unseen: Vec<String>, required: usize) -> Obstacle {
        let volume_problem = self.status.problems.iter().find(|problem| {
            let mut voters = unseen.iter().filter_map(|id| self.member(id).ok());
            matches!(
                problem.cause,
                ProblemCause::DiskFull | ProblemCause::VolumeUnresponsive
            ) && voters.any(|voter| problem.affects(voter))
        });
        match volume_problem {
            Some(problem) => Obstacle::VoterCannotWrite {
                problem: problem.to_string(),
                required,
            },
            None => Obstacle::QuorumUnproven { unseen, required },
        }
    }

    /// Returns whether `voter` has a full, failed or hung volume, or a log that is behind and does
    /// not grow while the chain advances. Such a voter still answers heartbeats, but does not help
    /// to commit a block.
    fn cannot_write(&self, voter: &ServerObservation) -> bool {
        let problems = self.status.problems.iter();
        problems
            .filter(|problem| problem.affects(voter))
            .any(|problem| match problem.cause {
                ProblemCause::DiskFull | ProblemCause::VolumeUnresponsive => true,
                ProblemCause::LogBehindChain { .. } => self.view.is_log_stalled(voter),
                _ => false,
            })
    }

    /// Returns the voters other than `id` whose logs cannot be read from this host.
    pub(super) fn voters_with_unseen_disks(&self, id: &str) -> Vec<String> {
        let others = self.view.voters().filter(|voter| voter.id != id);
        others
            .filter(|voter| voter.local.as_ref().is_none_or(|local| local.log.is_none()))
            .map(|voter| voter.id.clone())
            .collect()
    }

    /// Returns whether `voter`, which is not seen to be in contact with the leader, certainly has
    /// none. Otherwise, the voter may only be hidden from this host.
    fn is_lost_contact_certain(&self, voter: &ServerObservation) -> bool {
        let has_reliable_response =
            voter.response().is_some() && !voter.has_override() && !voter.has_wrong_url;
        voter.identity == Identity::Confirmed
            && (has_reliable_response || self.view.is_down(voter) || voter.is_in_other_cluster())
    }

    /// Describes the problem that most likely keeps `server` from taking over.
    pub(super) fn describe_problem(&self, server: &ServerObservation) -> String {
        let mut problems = Vec::from_iter(&self.status.problems);
        problems.retain(|problem| !problem.cause.is_latent());
        let problem = problems
            .iter()
            .find(|problem| problem.affects(server))
            .or_else(|| {
                problems.iter().find(|problem| {
                    self.view.failover_impact(problem) == FailoverImpact::BlocksFailover
                })
            })
            .or_else(|| problems.first());
        problem.map_or_else(
            || "too little of the cluster can be seen".to_owned(),
            ToString::to_string,
        )
    }
}
