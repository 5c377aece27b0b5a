//! Observes a cluster and sends one call at a time, until the cluster is as requested.
//!
//! Each round of [`run`] has these phases, any of which can end the round:
//!
//! 1. **Observe** the cluster as `status` does. Just after a transfer, quick samples come first, so
//!    that leadership can move back in time.
//! 2. **Supervise** the last call ([`supervision`]). Nothing new is decided until the call has had
//!    its effect, the chain has survived it, and a new leader has passed the [`gossip_check`].
//! 3. **Decide** on the next call, with a pure function of the observation.
//! 4. **Send** that one call. Its response alone never proves success, but decides whether the call
//!    [may be repeated](CallRecord::is_repeatable).
//!
//! After a transfer that may have timed out, a drain does not try another voter, because the quorum
//! could then depend on the faulty follower.
//!
//! A call is safe only in the state that was observed, and a server can fail during any wait. These
//! waits make an observation stale, so the round ends after them without a call:
//!
//! - the gossip check, which takes several block times;
//! - a wait for the target of a transfer to catch up, if that wait times out;
//! - the wait for the leader's last attempt to reach a server that was removed earlier;
//! - the pause after a failed call, and the one in which an obstacle is given time to pass.
//!
//! Other waits lie between an observation and its call, and end by reading the heads on which a
//! transfer depends: those for the target to catch up, for the leader's next block, and for a rate
//! limit before leadership moves back. The wait for a first heartbeat precedes a change of the
//! members, which Raft guards with a version.

mod block_probe;
mod gossip_check;
mod gossip_probe;
mod report;
mod supervision;

use std::thread::sleep;
use std::time::{Duration, Instant};

use block_probe::BlockProbe;
use gossip_check::GossipResult;
pub(crate) use report::{CallRecord, Event, Report, Unchecked, list};
use supervision::Pending;

use super::effect::Baseline;
use super::gossip::{MAX_WATCHER_DELAY, Propagation};
use super::situation::{Situation, Step, check_tls};
use super::{Confirmation, ListedVoting, Obstacle, Request, Risk};
use crate::raft::Server;
use crate::rpc::{MemberCall, MemberCallError, MemberClient};
use crate::status::classify;
use crate::status::cluster_status::BlockProduction;
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{ClientSync, NoResponse, Observations, ServerObservation};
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
/// The pause after a failed call.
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

/// Returns whether a call that fails with `error` is repeated for the whole wait. The leader's
/// resolver can take a while to learn a new name, and a rate limit to admit calls again.
fn is_transient(error: MemberCallError) -> bool {
    matches!(
        error,
        MemberCallError::AddressUnreachable | MemberCallError::RateLimited
    )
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
            Obstacle::NoLeader | Obstacle::UnmanagedLeader(_) if has_begun => self.task.wait,
            Obstacle::ServerUnreachable {
                reason: NoResponse::Tls(_),
                ..
            } if !has_begun => Duration::ZERO,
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
        self.report.is_rate_limited = observations
            .all_servers()
            .any(ServerObservation::is_rate_limited);
        // After a call, a hidden leader is awaited, and leaves the outcome unknown.
        if self.report.calls.is_empty() {
            check_tls(&ClusterView::new(observations))?;
        }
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

        // This precedes the queries to the server of the request, which need not be a member yet.
        if let Some(id) = self.request.id() {
            situation.check_managed(id)?;
        }
        if let Some(entry) = self.request.new_entry()
            && self.connection.is_unmanaged(entry)
        {
            return Err(Obstacle::Unmanaged(entry.id.clone()));
        }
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
                    self.check_attempts(&call)?;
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
                self.report.note_unchecked_disks(situation, id);
            }
            Request::Drain(id) => self.report.note_unchecked_disks(situation, id),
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

    /// Sends `call` to the leader, and records it as pending. The next observation decides whether
    /// it has succeeded, because a call that returns an error may have had its effect.
    fn send(&mut self, situation: &Situation<'_>, call: MemberCall, purpose: Purpose) {
        let is_return = purpose == Purpose::Return;
        if !is_return && situation.status.production == BlockProduction::Unknown {
            self.report.note_unchecked(Unchecked::Production);
        }
        let client = MemberClient::new(CALL_TIMEOUT.max(self.connection.request_timeout()));
        let is_transfer = call.is_transfer();
        let mut head = if is_transfer {
            situation.head_before_transfer()
        } else {
            situation.produced_block()
        };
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
        if record.is_repeatable() {
            sleep(RETRY_INTERVAL);
            if is_return {
                return;
            }
        }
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
        if !result.is_err_and(is_transient) {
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

    /// Fails if `call` has been sent too often.
    fn check_attempts(&self, call: &MemberCall) -> Result<(), Obstacle> {
        let attempts: Vec<_> = self
            .report
            .calls
            .iter()
            .filter(|record| record.call.method() == call.method())
            .collect();
        let Some(last) = attempts.last() else {
            return Ok(());
        };
        let cause = last.error().unwrap_or(MemberCallError::Unknown);
        let may_retry = match cause {
            MemberCallError::AccessDenied { .. } => false,
            _ if is_transient(cause) => self.step_started.elapsed() < self.task.wait,
            _ => attempts.len() < MAX_ATTEMPTS,
        };
        if may_retry {
            return Ok(());
        }
        Err(match cause {
            MemberCallError::TransferInProgress => {
                Obstacle::TransferInProgress(last.leader.clone())
            }
            _ => Obstacle::CallFailed {
                method: call.method(),
                cause,
            },
        })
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
