//! Observes a cluster and sends one call at a time, until the cluster is as requested.

mod block_probe;

use std::thread::sleep;
use std::time::{Duration, Instant};

use block_probe::BlockProbe;

use super::effect::Baseline;
use super::gossip::{MAX_WATCHER_DELAY, Propagation};
use super::obstacle::RUN_STATUS;
use super::situation::{Situation, Step};
use super::{Confirmation, ListedVoting, Obstacle, Request, Risk};
use crate::raft::Server;
use crate::rpc::{MemberCall, MemberCallError, MemberClient};
use crate::status::classify;
use crate::status::cluster_status::BlockProduction;
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{ClientSync, Observations};
use crate::status::observe::{Candidate, Connection, NoCluster, ServerUrls};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// The time for which a removed server can still name the leader, which makes up to three more
/// attempts to reach it, each after a backoff of up to 10 s. (hashicorp/raft replication.go replicate)
const REMOVAL_TIME: Duration = Duration::from_secs(35);
/// The time within which the last of those attempts reaches a server that has become reachable.
const LAST_ATTEMPT_TIME: Duration = Duration::from_secs(12);
/// The time within which a heartbeat reaches a server that has just started. By default, the leader
/// repeats a failed heartbeat after at most 0.7 s. (hashicorp/raft replication.go heartbeat)
const FIRST_HEARTBEAT_TIME: Duration = Duration::from_secs(1);
/// The longest wait for the block after which leadership is transferred.
const MAX_BLOCK_WAIT: Duration = Duration::from_secs(12);
/// The pause before a failed call is repeated.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for a call. op-conductor waits up to 5 s for a connection, and as long for Raft.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(15);
const MAX_ATTEMPTS: usize = 3;
/// The time within which the process of a unit appears after `systemctl start` has returned.
const PROCESS_START_TIME: Duration = Duration::from_secs(5);
/// The time for which a target is given to import the leader's head.
const IMPORT_TIME: Duration = Duration::from_secs(10);
/// The number of block times within which a new leader must produce a block. Leadership must be back
/// before the health check fails, because op-conductor's own transfer would cross the return.
const TAKEOVER_BLOCK_COUNT: u32 = 3;
/// The lower bound of that time. op-conductor repeats a failed start after up to 2 s.
/// (op-conductor/conductor/service.go `retryBackoff`)
const MIN_TAKEOVER_TIME: Duration = Duration::from_secs(5);

/// A request, and the operator's choices about it.
#[derive(Debug, Clone)]
pub(crate) struct Task {
    pub request: Request,
    /// The URLs of the server that the request names.
    pub urls: ServerUrls,
    pub voting: ListedVoting,
    pub allowed: Vec<Risk>,
    pub is_confirmed: bool,
    pub is_dry_run: bool,
    /// The time in which each call must take effect.
    pub wait: Duration,
}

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
    fn record_membership(&mut self, observations: &Observations) {
        let leader = ClusterView::new(observations).responding_leader();
        self.leader = leader.map(|leader| leader.id.clone());
        self.members = observations.members().cloned().collect();
    }

    fn note_unchecked(&mut self, unchecked: Unchecked) {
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

/// Carries out `task`. Fails only before the first call.
pub(crate) fn run(
    connection: &mut Connection,
    task: &Task,
    on_event: &mut dyn FnMut(Event<'_>),
) -> Result<Report, NoCluster> {
    let mut run = Run {
        connection,
        task,
        on_event,
        request: task.request.clone(),
        report: Report::default(),
        is_attached: false,
        known_members: Vec::new(),
        pending: None,
        gossip: None,
        slow_targets: Vec::new(),
        takeover_deadline: None,
        recheck_at: None,
        step_started: Instant::now(),
    };
    let mut awaited = None;
    loop {
        run.watch_takeover();
        // A follower that depends on its watcher is up to date only just after each replay.
        let observed = if matches!(awaited, Some(Obstacle::NoFollowerAtHead(_))) {
            run.connection.observe_briefly(MAX_WATCHER_DELAY)
        } else {
            run.connection.observe(None)
        };
        let result = match observed {
            Ok(observations) => run.advance(&observations),
            Err(error) if run.report.calls.is_empty() => return Err(error),
            Err(_) => Err(Obstacle::NoLeader),
        };
        let (obstacle, max_wait) = match result {
            Ok(Progress::Done) => return Ok(run.report),
            Ok(Progress::Continue) => {
                awaited = None;
                continue;
            }
            Ok(Progress::Wait(obstacle)) if task.is_dry_run => (obstacle, Duration::ZERO),
            Ok(Progress::Wait(obstacle)) => (obstacle, task.wait),
            Err(obstacle) => {
                let max_wait = run.max_wait_for(&obstacle);
                (obstacle, max_wait)
            }
        };
        // One observation can outlast `max_wait`, so there is always a second one.
        if max_wait.is_zero() || (awaited.is_some() && run.step_started.elapsed() >= max_wait) {
            run.report.obstacle = Some(obstacle);
            return Ok(run.report);
        }
        if awaited.as_ref().map(Obstacle::id) != Some(obstacle.id()) {
            (run.on_event)(Event::Waiting(&obstacle));
        }
        awaited = Some(obstacle);
        run.slow_targets.clear();
        sleep(POLL_INTERVAL);
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Progress {
    Done,
    /// The cluster must be observed again.
    Continue,
    Wait(Obstacle),
}

/// The reason why a call is sent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Request,
    /// The call undoes a transfer that has halted the chain.
    Return,
}

/// The last call, until an observation shows that the chain has survived the call.
struct Pending {
    record: CallRecord,
    baseline: Baseline,
    /// The first block that was seen to be produced after the call.
    new_block: Option<u64>,
    /// Whether the call undoes a transfer.
    is_return: bool,
}

impl Pending {
    fn is_transfer_to(&self, target: &str) -> bool {
        matches!(&self.record.call, MemberCall::Transfer { id, .. } if id == target)
    }

    /// Records an observation, and returns the first new block that it or an earlier one has shown.
    fn find_new_block(&mut self, situation: &Situation<'_>) -> Option<u64> {
        self.baseline.record(situation);
        self.new_block = self.new_block.or(self.baseline.find_new_block(situation));
        self.new_block
    }
}

/// The result of watching the blocks of one leader.
struct GossipResult {
    leader: String,
    propagation: Propagation,
}

struct Run<'a> {
    connection: &'a mut Connection,
    task: &'a Task,
    on_event: &'a mut dyn FnMut(Event<'_>),
    /// The task's request, with the target of a transfer fixed, and a removed server allowed to be
    /// absent.
    request: Request,
    report: Report,
    /// Whether the observations include the URLs of the server that the request names.
    is_attached: bool,
    /// The members when a leader was first seen, and any entry that the leader has got since.
    known_members: Vec<Server>,
    pending: Option<Pending>,
    gossip: Option<GossipResult>,
    /// The ids of the servers that have not caught up before a transfer, since the last obstacle.
    slow_targets: Vec<String>,
    /// The time by which the target of a transfer must produce a block, until that has been watched.
    takeover_deadline: Option<Instant>,
    /// The time at which a finished addition must be checked again.
    recheck_at: Option<Instant>,
    step_started: Instant,
}

impl Run<'_> {
    /// Returns for how long `obstacle` is given the chance to pass by itself.
    fn max_wait_for(&self, obstacle: &Obstacle) -> Duration {
        let has_begun = !self.report.calls.is_empty();
        match obstacle {
            Obstacle::NoLeader if has_begun => self.task.wait,
            // The server may have been started a moment ago, or its name may not resolve yet.
            Obstacle::ServerUnreachable { .. }
                if self.request.new_entry().is_some() && !self.task.is_dry_run =>
            {
                self.task.wait
            }
            Obstacle::ServerRpcUnknown(_) if !self.task.is_dry_run => {
                self.task.wait.min(PROCESS_START_TIME)
            }
            Obstacle::LacksLeaderHead { .. } => self.task.wait.min(IMPORT_TIME),
            Obstacle::NoFollowerAtHead(_) => self.task.wait,
            Obstacle::OtherFollower(_) => self.task.wait.min(REMOVAL_TIME),
            _ => Duration::ZERO,
        }
    }

    /// Acts on one observation.
    fn advance(&mut self, observations: &Observations) -> Result<Progress, Obstacle> {
        self.report.record_membership(observations);
        let status = classify(observations);
        self.report.is_halted = status.production == BlockProduction::Halted;
        let task = self.task;
        let situation = Situation::new(observations, &status, &task.allowed)?;
        if self.known_members.is_empty() {
            self.known_members.clone_from(&self.report.members);
        }
        if !self.is_same_cluster(observations) {
            return Err(Obstacle::SeveralClusters);
        }
        if self.report.is_halted && self.move_back(&situation) {
            return Ok(Progress::Continue);
        }
        if let Some(progress) = self.follow_pending(&situation)? {
            return Ok(progress);
        }
        self.pending = None;

        if let Request::Add(entry) = &self.request {
            task.voting.check_addition(entry, &self.report.members)?;
        }
        let entry = self.request.new_entry();
        let candidate = entry.map(|entry| self.inspect(&situation, entry));
        if self.attach(&situation, candidate.as_ref()) {
            return Ok(Progress::Continue);
        }
        let step = match situation.decide(&self.request, candidate.as_ref()) {
            Ok(step) => step,
            Err(refusal) => match self.reconsider(&situation, refusal)? {
                Some(step) => step,
                None => return Ok(Progress::Continue),
            },
        };
        if candidate.is_some_and(|candidate| candidate.local_id.is_none()) {
            self.report.note_unchecked(Unchecked::ServerId);
        }
        if let Request::Drain(id) = &self.request
            && situation.may_sequence_unseen(situation.member(id)?)
        {
            self.report.note_unchecked(Unchecked::Sequencing);
        }
        if let Step::Send(calls, _) = &step {
            for call in calls {
                self.note_unseen_backends(&situation, call);
            }
        }
        self.take_step(&situation, step)
    }

    /// Queries the server of `entry`. If it is not a member and names no leader, it may have started
    /// too recently to show whether the leader still contacts it, so it is queried a second time.
    fn inspect(&self, situation: &Situation<'_>, entry: &Server) -> Candidate {
        let candidate = self.connection.inspect(entry, &self.task.urls);
        let response = candidate.response.as_ref();
        let names_no_leader = response.is_ok_and(|response| response.leader_id.is_none());
        if names_no_leader && situation.member(&entry.id).is_err() {
            sleep(FIRST_HEARTBEAT_TIME);
            return self.connection.inspect(entry, &self.task.urls);
        }
        candidate
    }

    /// Sends the first call of `step`. A dry run records all of its calls instead.
    fn take_step(&mut self, situation: &Situation<'_>, step: Step) -> Result<Progress, Obstacle> {
        match step {
            Step::Done => {
                if let Some(time) = self.recheck_at.take() {
                    sleep(time.saturating_duration_since(Instant::now()));
                    return Ok(Progress::Continue);
                }
                if situation.requires_gossip(&self.request) {
                    let witness_ids = situation.gossip_witness_ids(&self.request);
                    if let Some(progress) = self.check_gossip(situation, &witness_ids)? {
                        return Ok(progress);
                    }
                } else if situation.waives_gossip(&self.request)
                    && self.known_propagation(situation) != Some(Propagation::Confirmed)
                {
                    self.report.note_unchecked(Unchecked::Propagation);
                }
                self.record_result(situation);
                Ok(Progress::Done)
            }
            Step::Wait(obstacle) => Ok(Progress::Wait(obstacle)),
            Step::Send(calls, confirmation) if self.task.is_dry_run => {
                self.record_plan(situation, calls, confirmation);
                self.record_result(situation);
                Ok(Progress::Done)
            }
            Step::Send(_, Some(confirmation)) if !self.task.is_confirmed => {
                Err(Obstacle::NotConfirmed(confirmation))
            }
            Step::Send(calls, _) => {
                if let Some(call) = calls.into_iter().next() {
                    self.pause_before_retry(&call)?;
                    if self.wait_for_target(situation, &call) {
                        self.send(situation, call, Purpose::Request);
                    }
                }
                Ok(Progress::Continue)
            }
        }
    }

    /// Lets the target of a transfer catch up, and returns whether `call` can be sent. If the wait
    /// times out, the target may have failed meanwhile, so a new observation must decide. A target
    /// that is still ready then only has slow gossip, and is not awaited again.
    fn wait_for_target(&mut self, situation: &Situation<'_>, call: &MemberCall) -> bool {
        let MemberCall::Transfer { id, .. } = call else {
            return true;
        };
        if situation.produced_block().is_none()
            || self.slow_targets.contains(id)
            || BlockProbe::new(self.connection, situation).wait_for_catch_up(id)
        {
            return true;
        }
        self.slow_targets.push(id.clone());
        false
    }

    /// Returns whether `observations` share a Raft address with the cluster that was seen first.
    /// Each observation chooses its cluster from the servers that respond, so it can show another
    /// cluster if the first one has stopped responding.
    fn is_same_cluster(&self, observations: &Observations) -> bool {
        observations.members().any(|member| {
            let mut known_members = self.known_members.iter();
            known_members.any(|known| known.address == member.address)
        })
    }

    /// Lists what was not seen of the server that `call` makes the leader or a voter.
    fn note_unseen_backends(&mut self, situation: &Situation<'_>, call: &MemberCall) {
        let (MemberCall::Transfer { id, .. } | MemberCall::AddVoter { id, .. }) = call else {
            return;
        };
        if situation.is_paused() {
            return;
        }
        let Ok(target) = situation.member(id) else {
            return;
        };
        if target.op_node.status().is_none() {
            self.report.note_unchecked(Unchecked::TargetOpNode);
        }
        if target.client_sync == ClientSync::Unknown {
            self.report.note_unchecked(Unchecked::TargetClient);
        }
    }

    /// Records the consequences of a request that has succeeded, or whose dry run has passed.
    fn record_result(&mut self, situation: &Situation<'_>) {
        match &self.request {
            Request::Add(entry) if self.task.voting.contradicts(entry) => {
                self.report.voting_mismatch = Some(entry.clone());
            }
            Request::Remove { id, .. } => {
                self.report.fault_tolerance = situation.fault_tolerance_without(id);
                self.report.unseen_disks = situation.voters_with_unseen_disks(id);
            }
            Request::Drain(id) => self.report.unseen_disks = situation.voters_with_unseen_disks(id),
            _ => {}
        }
    }

    /// Adds the named server to the observations, once it is known to be a member of this cluster.
    /// Returns whether they must be repeated.
    fn attach(&mut self, situation: &Situation<'_>, candidate: Option<&Candidate>) -> bool {
        let Some(server) = self.request.id().and_then(|id| situation.member(id).ok()) else {
            return false;
        };
        let is_wanted = match self.request.new_entry().zip(candidate) {
            Some((entry, candidate)) => situation.check_candidate(entry, candidate).is_ok(),
            None => self.task.urls.op_node.is_some(),
        };
        if self.is_attached || !is_wanted {
            return false;
        }
        self.is_attached = true;
        self.connection
            .attach(situation.view.observations, server, &self.task.urls)
    }

    fn record_plan(
        &mut self,
        situation: &Situation<'_>,
        calls: Vec<MemberCall>,
        confirmation: Option<Confirmation>,
    ) {
        if let [MemberCall::AddNonvoter { .. }, MemberCall::AddVoter { .. }] = calls[..] {
            self.report.note_unchecked(Unchecked::Promotion);
        }
        self.report.confirmation = confirmation;
        let mut leader = situation.leader.id.clone();
        for call in calls {
            let next_leader = match &call {
                MemberCall::Transfer { id, .. } => id.clone(),
                _ => leader.clone(),
            };
            self.report.calls.push(CallRecord {
                leader: std::mem::replace(&mut leader, next_leader),
                call,
                version: 0,
                result: None,
            });
        }
    }

    /// Checks the effect of the last call. Returns what is still awaited, or `None` once the next call
    /// can be decided.
    fn follow_pending(&mut self, situation: &Situation<'_>) -> Result<Option<Progress>, Obstacle> {
        let Some(pending) = &mut self.pending else {
            return Ok(None);
        };
        let leader = &situation.leader.id;
        let mut has_new_sequencer = false;
        let mut failure = None;
        if let MemberCall::Transfer { id: target, .. } = &pending.record.call {
            // To drain or remove a server, any other leader will do.
            let needs_target = pending.is_return || matches!(self.request, Request::Transfer(_));
            let has_moved = *leader != pending.record.leader && (leader == target || !needs_target);
            if has_moved {
                has_new_sequencer = !situation.is_paused();
            } else if pending.record.result == Some(Ok(())) || pending.is_return {
                failure = Some(Obstacle::TransferFailed {
                    target: target.clone(),
                    leader: leader.clone(),
                });
            } else {
                return Ok(None);
            }
        }

        // A failure is reported only once it is known whether the chain has survived it.
        if has_new_sequencer || pending.baseline.was_producing() {
            if self.report.is_halted {
                return Err(failure.unwrap_or(Obstacle::NotProducing));
            }
            if pending.find_new_block(situation).is_none() || situation.produced_block().is_none() {
                return Ok(Some(Progress::Wait(Obstacle::NotProducing)));
            }
        }
        if let Some(failure) = failure {
            return Err(failure);
        }
        if pending.is_return {
            return Err(Obstacle::MovedBack {
                target: pending.record.leader.clone(),
                leader: leader.clone(),
            });
        }

        if has_new_sequencer {
            let witness_ids = pending.baseline.witness_ids.clone();
            return self.check_gossip(situation, &witness_ids);
        }
        Ok(None)
    }

    /// Fails if the leader's blocks reach no follower by gossip. The first call for a leader takes
    /// several block times, and therefore only asks for a new observation.
    fn check_gossip(
        &mut self,
        situation: &Situation<'_>,
        witness_ids: &[String],
    ) -> Result<Option<Progress>, Obstacle> {
        match self.known_propagation(situation) {
            None => {
                self.watch_gossip(situation, witness_ids);
                return Ok(Some(Progress::Continue));
            }
            Some(Propagation::Failed) => {
                return Err(Obstacle::BlocksNotPropagating(situation.leader.id.clone()));
            }
            Some(Propagation::Unknown) => self.report.note_unchecked(Unchecked::Propagation),
            Some(Propagation::Confirmed) => {}
        }
        Ok(None)
    }

    /// Fails with `refusal`, unless the followers lag because the leader publishes nothing. In that
    /// case, returns the transfer that ends the lag, or fails with that cause. Returns `None` just
    /// after watching the leader's blocks, because `situation` is then too old to choose a target.
    fn reconsider(
        &mut self,
        situation: &Situation<'_>,
        refusal: Obstacle,
    ) -> Result<Option<Step>, Obstacle> {
        let Some(cause) = situation.blame_leader(&self.request, &refusal) else {
            return Err(refusal);
        };
        let must_watch = self.known_propagation(situation).is_none();
        if must_watch {
            self.watch_gossip(situation, &situation.gossip_witness_ids(&self.request));
        }
        match self.known_propagation(situation) {
            Some(Propagation::Failed) if must_watch => Ok(None),
            Some(Propagation::Failed) => situation
                .replace_silent_leader(&refusal)
                .map(Some)
                .ok_or(cause),
            _ => Err(refusal),
        }
    }

    fn known_propagation(&self, situation: &Situation<'_>) -> Option<Propagation> {
        let gossip = self.gossip.as_ref()?;
        (gossip.leader == situation.leader.id).then_some(gossip.propagation)
    }

    /// Records whether the leader's blocks arrive by gossip. Nothing is watched without a witness.
    fn watch_gossip(&mut self, situation: &Situation<'_>, witness_ids: &[String]) {
        let leader = situation.leader.id.clone();
        let mut propagation = Propagation::Unknown;
        if !witness_ids.is_empty() {
            (self.on_event)(Event::WatchingGossip(&leader));
            propagation = BlockProbe::new(self.connection, situation).watch_gossip(witness_ids);
            self.step_started = Instant::now();
        }
        self.gossip = Some(GossipResult {
            leader,
            propagation,
        });
    }

    /// Watches the target of a transfer until it has produced a block, and moves leadership back if
    /// the deadline comes first. These observations end at the deadline even if they are not
    /// conclusive, so the result of the command is decided from a later, complete one.
    fn watch_takeover(&mut self) {
        let Some(deadline) = self.takeover_deadline.take() else {
            return;
        };
        while let Ok(observations) = self.connection.observe(Some(deadline)) {
            let status = classify(&observations);
            let Ok(situation) = Situation::new(&observations, &status, &self.task.allowed) else {
                return;
            };
            if !self.is_same_cluster(&observations) {
                return;
            }
            // If the former leader's clock was ahead, the target builds nothing until its own clock
            // reaches the timestamp of the head. That looks like a halt, but ends by itself.
            let is_halted =
                status.production == BlockProduction::Halted && !situation.is_waiting_for_clock();
            if Instant::now() >= deadline || is_halted {
                self.move_back(&situation);
                return;
            }
            match &mut self.pending {
                Some(pending) if pending.is_transfer_to(&situation.leader.id) => {
                    if pending.find_new_block(&situation).is_some() {
                        return;
                    }
                }
                _ => return,
            }
            sleep(POLL_INTERVAL);
        }
    }

    /// Undoes a transfer whose target still leads and has produced no block, if that is safe. Returns
    /// whether it has sent that call, which is never repeated or undone.
    fn move_back(&mut self, situation: &Situation<'_>) -> bool {
        let Some(pending) = &self.pending else {
            return false;
        };
        if !pending.is_transfer_to(&situation.leader.id)
            || pending.is_return
            || pending.new_block.is_some()
        {
            return false;
        }
        let Some(call) = pending
            .baseline
            .plan_return(situation, &pending.record.leader)
        else {
            return false;
        };
        // If other servers have responded slowly, the observation can be several blocks old. The
        // target may have produced a block since, so its head is read again.
        let current_head = BlockProbe::new(self.connection, situation).leader_head();
        if current_head > situation.status.head.map(|head| head.number) {
            return false;
        }
        self.send(situation, call, Purpose::Return);
        true
    }

    /// Sends `call` to the leader, and records it as pending. The next observation decides whether
    /// it has succeeded, because a call that returns an error may have had its effect.
    fn send(&mut self, situation: &Situation<'_>, call: MemberCall, purpose: Purpose) {
        let is_return = purpose == Purpose::Return;
        if !is_return && situation.status.production == BlockProduction::Unknown {
            self.report.note_unchecked(Unchecked::Production);
        }
        let client = MemberClient::new(CALL_TIMEOUT.max(self.connection.request_timeout()));
        let is_transfer = matches!(call, MemberCall::Transfer { .. });
        let mut head = situation.produced_block();
        let interrupts_chain = is_transfer && !is_return && head.is_some();
        if interrupts_chain {
            head = head.max(BlockProbe::new(self.connection, situation).wait_before_transfer());
        }
        let version = if is_transfer {
            Ok(0)
        } else {
            self.read_version(situation, &client)
        };
        let observations = situation.view.observations;
        let result = version.and_then(|version| {
            let result = self
                .connection
                .send(observations, situation.leader, |address, ips| {
                    client.send(address, ips, &call, version)
                });
            result.unwrap_or(Err(MemberCallError::Unknown))
        });

        self.update_goal(situation, &call);
        let clock_delay = match &call {
            MemberCall::Transfer { id, .. } => situation.clock_delay(id),
            _ => Duration::ZERO,
        };
        let record = CallRecord {
            leader: situation.leader.id.clone(),
            call,
            version: version.unwrap_or_default(),
            result: Some(result),
        };
        (self.on_event)(Event::Sent(&record));
        self.report.calls.push(record.clone());
        self.pending = Some(Pending {
            record,
            baseline: Baseline::new(situation, head),
            new_block: None,
            is_return,
        });
        if interrupts_chain && let Some(block_time) = observations.chain.block_time {
            let takeover_time = block_time.min(MAX_BLOCK_WAIT) * TAKEOVER_BLOCK_COUNT;
            self.takeover_deadline =
                Some(Instant::now() + clock_delay + takeover_time.max(MIN_TAKEOVER_TIME));
        }
        if result != Err(MemberCallError::AddressUnreachable) {
            self.step_started = Instant::now();
        }
    }

    /// Adjusts what this run expects, so that later observations recognize the effect of `call`.
    fn update_goal(&mut self, situation: &Situation<'_>, call: &MemberCall) {
        let last_result = self.report.calls.last().and_then(|record| record.result);
        match (&mut self.request, call) {
            (Request::Transfer(target), MemberCall::Transfer { id, .. }) => {
                target.get_or_insert_with(|| id.clone());
            }
            (Request::Remove { may_be_absent, .. }, MemberCall::Remove { .. }) => {
                *may_be_absent = true;
            }
            // If the leader could not reach the server until now, nothing has shown whether it still
            // replicates to it from before a removal. An old snapshot could then revert the addition.
            (Request::Add(_), _)
                if last_result == Some(Err(MemberCallError::AddressUnreachable)) =>
            {
                self.recheck_at = Some(Instant::now() + LAST_ATTEMPT_TIME);
            }
            // `is_same_cluster` recognizes the cluster by its Raft addresses. If the leader is the
            // only member, this call replaces the only known address.
            (Request::SetAddress(entry), _) if entry.id == situation.leader.id => {
                self.known_members.push(entry.clone());
            }
            _ => {}
        }
    }

    /// Pauses if `call` has been sent before, and fails if it has been sent too often.
    fn pause_before_retry(&self, call: &MemberCall) -> Result<(), Obstacle> {
        let attempts: Vec<_> = self
            .report
            .calls
            .iter()
            .filter(|record| record.call.method() == call.method())
            .collect();
        let Some(last) = attempts.last() else {
            return Ok(());
        };
        let cause = last
            .result
            .and_then(Result::err)
            .unwrap_or(MemberCallError::Unknown);
        // The leader's resolver can take a while to learn a new name.
        let may_retry = if cause == MemberCallError::AddressUnreachable {
            self.step_started.elapsed() < self.task.wait
        } else {
            attempts.len() < MAX_ATTEMPTS
        };
        if !may_retry {
            let method = call.method();
            return Err(Obstacle::CallFailed { method, cause });
        }
        sleep(RETRY_INTERVAL);
        Ok(())
    }

    /// Returns the version of the membership that was checked, so that Raft refuses the call if
    /// anyone changes the membership first. Returns 0, which matches any version, if it is unknown.
    fn read_version(
        &mut self,
        situation: &Situation<'_>,
        client: &MemberClient,
    ) -> Result<u64, MemberCallError> {
        let observations = situation.view.observations;
        let version = self
            .connection
            .send(observations, situation.leader, |address, ips| {
                client.read_version(address, ips)
            })
            .transpose()?
            .flatten();
        // The version may be later than the observation, so the members are read again.
        let members = self
            .connection
            .query_members(observations, situation.leader);
        if let Some(members) = &members
            && !members.iter().eq(observations.members())
        {
            let latest = version.unwrap_or_default();
            return Err(MemberCallError::VersionChanged { latest });
        }
        if version.is_none() || members.is_none() {
            self.report.note_unchecked(Unchecked::ConcurrentChange);
        }
        Ok(version.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests;
