//! Observes a cluster and sends one call at a time, until the cluster is as requested.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::situation::{Situation, Step};
use super::{Confirmation, Obstacle, Request, Risk};
use crate::raft::Server;
use crate::rpc::responses::SyncStatus;
use crate::rpc::{MemberCall, MemberCallError, MemberClient, Query};
use crate::status::classify;
use crate::status::cluster_status::BlockProduction;
use crate::status::cluster_view::ClusterView;
use crate::status::observation::Observations;
use crate::status::observe::{Candidate, Connection, NoCluster, ServerUrls};

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// The pause between two queries for the block after which leadership is transferred.
const BLOCK_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time for which a removed server can still name the leader, which makes a last attempt to reach
/// it after a backoff of up to 10 s. (hashicorp/raft replication.go replicate)
const REMOVAL_TIME: Duration = Duration::from_secs(20);
/// The longest wait for the block after which leadership is transferred.
const MAX_BLOCK_WAIT: Duration = Duration::from_secs(12);
/// The pause before a failed call is repeated.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for a call. op-conductor waits up to 5 s for a connection, and as long for Raft.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
const MAX_ATTEMPTS: usize = 3;

/// A request, and the operator's choices about it.
#[derive(Debug, Clone)]
pub(crate) struct Task {
    pub request: Request,
    /// The URLs of the server that the request names.
    pub urls: ServerUrls,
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
}

/// The progress of a command.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Event<'a> {
    Sent(&'a CallRecord),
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
    /// The leader and the members at the last observation.
    pub leader: Option<String>,
    pub members: Vec<Server>,
}

impl Report {
    fn describe(&mut self, observations: &Observations) {
        let leader = ClusterView::new(observations).responding_leader();
        self.leader = leader.map(|leader| leader.id.clone());
        self.members = observations.members().cloned().collect();
    }

    fn note_unchecked(&mut self, unchecked: Unchecked) {
        if !self.unchecked.contains(&unchecked) {
            self.unchecked.push(unchecked);
        }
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
            // A gateway may still deliver the call.
            Some(Obstacle::CallFailed { .. }) => self.calls.iter().any(is_unanswered),
            Some(_) => self.calls.last().is_some_and(is_unanswered),
        }
    }
}

/// Returns the members and the leader of a cluster.
pub(crate) fn list(connection: &mut Connection) -> Result<Report, NoCluster> {
    let mut report = Report::default();
    report.describe(&connection.observe()?);
    Ok(report)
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
        step_started: Instant::now(),
    };
    let mut awaited = None;
    loop {
        let result = match run.connection.observe() {
            Ok(observations) => run.advance(&observations),
            Err(error) if run.report.calls.is_empty() => return Err(error),
            Err(_) => Err(Obstacle::NoLeader),
        };
        let (obstacle, patience) = match result {
            Ok(Progress::Done) => return Ok(run.report),
            Ok(Progress::Continue) => {
                awaited = None;
                continue;
            }
            Ok(Progress::Wait(obstacle)) if task.is_dry_run => (obstacle, Duration::ZERO),
            Ok(Progress::Wait(obstacle)) => (obstacle, task.wait),
            Err(obstacle) => {
                let patience = run.patience_for(&obstacle);
                (obstacle, patience)
            }
        };
        // One observation can outlast the patience, so there is always a second one.
        if patience.is_zero() || (awaited.is_some() && run.step_started.elapsed() >= patience) {
            run.report.obstacle = Some(obstacle);
            return Ok(run.report);
        }
        if awaited.as_ref().map(Obstacle::id) != Some(obstacle.id()) {
            (run.on_event)(Event::Waiting(&obstacle));
        }
        awaited = Some(obstacle);
        sleep(POLL_INTERVAL);
    }
}

enum Progress {
    Done,
    /// The cluster must be observed again.
    Continue,
    Wait(Obstacle),
}

/// The last call, as long as the cluster has not shown that it has survived it.
struct Pending {
    record: CallRecord,
    was_producing: bool,
    /// The leader's head when it was first seen after the call. That block can be from before it.
    first_block: Option<u64>,
    /// Whether the call undoes a transfer.
    is_return: bool,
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
    step_started: Instant,
}

impl Run<'_> {
    /// Returns for how long `obstacle` is given the chance to pass by itself.
    fn patience_for(&self, obstacle: &Obstacle) -> Duration {
        let has_begun = !self.report.calls.is_empty();
        match obstacle {
            Obstacle::NoLeader if has_begun => self.task.wait,
            // The server may have been started a moment ago, or its name may not resolve yet.
            Obstacle::ServerUnreachable { .. }
                if self.request.new_entry().is_some() && !self.task.is_dry_run =>
            {
                self.task.wait
            }
            Obstacle::OtherFollower(_) => self.task.wait.min(REMOVAL_TIME),
            _ => Duration::ZERO,
        }
    }

    /// Acts on one observation.
    fn advance(&mut self, observations: &Observations) -> Result<Progress, Obstacle> {
        self.report.describe(observations);
        let status = classify(observations);
        let task = self.task;
        let situation = Situation::new(observations, &status, &task.allowed)?;
        // Each observation identifies the cluster anew.
        let members = &self.report.members;
        if self.known_members.is_empty() {
            self.known_members.clone_from(members);
        }
        if !members.iter().any(|member| {
            self.known_members
                .iter()
                .any(|known| known.address == member.address)
        }) {
            return Err(Obstacle::SeveralClusters);
        }
        if let Some(progress) = self.follow_pending(&situation)? {
            return Ok(progress);
        }

        let entry = self.request.new_entry();
        let candidate = entry.map(|entry| self.connection.inspect(entry, &task.urls));
        if self.attach(&situation, candidate.as_ref()) {
            return Ok(Progress::Continue);
        }
        let step = situation.decide(&self.request, candidate.as_ref())?;
        if candidate.is_some_and(|candidate| candidate.local_id.is_none()) {
            self.report.note_unchecked(Unchecked::ServerId);
        }
        if let Request::Drain(id) = &self.request
            && situation.may_sequence_unseen(situation.member(id)?)
        {
            self.report.note_unchecked(Unchecked::Sequencing);
        }
        match step {
            Step::Done => Ok(Progress::Done),
            Step::Wait(obstacle) => Ok(Progress::Wait(obstacle)),
            Step::Send(calls, confirmation) if task.is_dry_run => {
                self.record_plan(&situation, calls, confirmation);
                Ok(Progress::Done)
            }
            Step::Send(_, Some(confirmation)) if !task.is_confirmed => {
                Err(Obstacle::NotConfirmed(confirmation))
            }
            Step::Send(calls, _) => {
                if let Some(call) = calls.into_iter().next() {
                    self.send(&situation, call, false)?;
                }
                Ok(Progress::Continue)
            }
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

    /// Checks the effect of the last call. Returns `None` once the next one can be decided.
    fn follow_pending(&mut self, situation: &Situation<'_>) -> Result<Option<Progress>, Obstacle> {
        let Some(mut pending) = self.pending.take() else {
            return Ok(None);
        };
        let leader = &situation.leader.id;
        let mut expects_block = pending.was_producing;
        if let MemberCall::Transfer { id: target, .. } = &pending.record.call {
            // To drain or remove a server, any other leader will do.
            let is_elsewhere = *leader == pending.record.leader
                || (leader != target && matches!(self.request, Request::Transfer(_)));
            if is_elsewhere && pending.record.result != Some(Ok(())) && !pending.is_return {
                return Ok(None);
            }
            if is_elsewhere {
                return Err(Obstacle::TransferFailed {
                    target: target.clone(),
                    leader: leader.clone(),
                });
            }
            if self.move_back(situation, &pending)? {
                return Ok(Some(Progress::Continue));
            }
            expects_block = !situation.is_paused();
        }

        let block = situation.produced_block();
        pending.first_block = pending.first_block.or(block);
        if expects_block && situation.status.production == BlockProduction::Halted {
            return Err(Obstacle::NotProducing);
        }
        // Every observation begins after the call, so a block that appears during one counts too.
        let op_node = situation.leader.op_node.status();
        let has_new_block = block > pending.first_block
            || (block.is_some() && op_node.is_some_and(|op_node| op_node.has_advanced));
        if expects_block && !has_new_block {
            self.pending = Some(pending);
            return Ok(Some(Progress::Wait(Obstacle::NotProducing)));
        }
        if pending.is_return {
            return Err(Obstacle::MovedBack {
                target: pending.record.leader,
                leader: leader.clone(),
            });
        }
        Ok(None)
    }

    /// Undoes a transfer that has halted the chain, if that is safe. Returns whether it has done so.
    fn move_back(
        &mut self,
        situation: &Situation<'_>,
        transfer: &Pending,
    ) -> Result<bool, Obstacle> {
        let has_halted =
            transfer.was_producing && situation.status.production == BlockProduction::Halted;
        if !has_halted || transfer.is_return {
            return Ok(false);
        }
        let former_leader = situation.member(&transfer.record.leader);
        let Ok(call) = former_leader.and_then(|server| situation.plan_transfer(server)) else {
            return Ok(false);
        };
        self.send(situation, call, true)?;
        Ok(true)
    }

    /// Sends `call` to the leader. Its result counts for little, because a failed call may have had
    /// its effect.
    fn send(
        &mut self,
        situation: &Situation<'_>,
        call: MemberCall,
        is_return: bool,
    ) -> Result<(), Obstacle> {
        if !is_return {
            self.pause_before_retry(&call)?;
        }
        if situation.status.production == BlockProduction::Unknown {
            self.report.note_unchecked(Unchecked::Production);
        }
        let client = MemberClient::new(CALL_TIMEOUT.max(self.connection.request_timeout()));
        let version = match call {
            MemberCall::Transfer { .. } => {
                self.wait_for_block(situation);
                Ok(0)
            }
            _ => self.read_version(situation, &client),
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

        match (&mut self.request, &call) {
            (Request::Transfer(target), MemberCall::Transfer { id, .. }) => {
                target.get_or_insert_with(|| id.clone());
            }
            (Request::Remove { may_be_absent, .. }, MemberCall::Remove { .. }) => {
                *may_be_absent = true;
            }
            // A cluster of one has no other address by which it could be recognized.
            (Request::SetAddress(entry), _) if entry.id == situation.leader.id => {
                self.known_members.push(entry.clone());
            }
            _ => {}
        }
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
            was_producing: situation.produced_block().is_some(),
            first_block: None,
            is_return,
        });
        if result != Err(MemberCallError::AddressUnreachable) {
            self.step_started = Instant::now();
        }
        Ok(())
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

    /// Returns the version of the membership that was judged, so that Raft refuses the call if anyone
    /// changes it first.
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

    /// Waits for the leader's next block, so that its successor has a whole block time to take over.
    fn wait_for_block(&self, situation: &Situation<'_>) {
        let observations = situation.view.observations;
        let Some(block_time) = observations.chain.block_time else {
            return;
        };
        let query_head = || {
            let queries = [Query::SyncStatus];
            let response = self
                .connection
                .query(observations, situation.leader, &queries)?;
            Some(
                response
                    .result::<SyncStatus>(Query::SyncStatus)?
                    .unsafe_l2
                    .number,
            )
        };
        let started = Instant::now();
        let Some(first) = situation.produced_block().and_then(|_| query_head()) else {
            return;
        };
        while started.elapsed() < block_time.min(MAX_BLOCK_WAIT) + POLL_INTERVAL
            && query_head() == Some(first)
        {
            sleep(BLOCK_POLL_INTERVAL);
        }
    }
}
