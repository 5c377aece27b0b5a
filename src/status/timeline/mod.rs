//! All rules about time: what a series of samples shows, and when it is enough for a verdict.
//!
//! One sample proves little. A leadership transfer briefly shows no leader or two sequencers, a
//! request can get lost, and the health flag of an op-conductor that has just started means nothing.
//! The rules rest on the duration of a failover, which is 5 s:
//!
//! | The samples show | The verdict comes |
//! |---|---|
//! | Health, and no problem so far | At once |
//! | Health after a problem | When health has lasted for a failover |
//! | No new block | After a block time and a failover |
//! | Problems | When no problem has appeared or disappeared for a failover |
//! | Problems that keep changing | After the time limit of 2 x (block time + failover) |
//! | An op-node that has not begun to derive | After its next L1 block, or twice that limit |
//!
//! A sample is skipped if it lacks a response because a request was lost, or is still within its
//! timeout. A [`Goal`] can ask more of health, as `status --wait` does.
//!
//! Durations are elapsed time, and ages are measured by the clock of the responding server, because
//! the local clock may be wrong.
//!
//! `status` takes five samples a second. An RPC outage of less than a second is ignored, unless it
//! keeps recurring.

mod follow_source;
mod goal;
mod history;
mod leader_changes;
mod log_growth;
mod pace;
mod progress;
#[cfg(test)]
mod tests;

use std::time::Duration;

use follow_source::FollowSourceTracker;
pub(crate) use goal::{Goal, HealthyPeriod, PeriodSource, Wait};
use history::{LostRequests, ProblemHistory};
use leader_changes::{LeaderTracker, named_leaders};
use log_growth::LogTracker;
use pace::PaceTracker;
pub(super) use progress::DEFAULT_BLOCK_TIME;
use progress::ProgressTracker;

use super::classify::classify;
use super::cluster_status::{BlockProduction, ClusterStatus};
use super::cluster_view::ClusterView;
use super::observation::{Backend, ChainProgress, Observations, Pace, ServerObservation};
use super::problem::{Problem, ProblemCause};

/// The time for which a failure can be an accident of sampling, such as a lost request.
const GLITCH: Duration = Duration::from_secs(1);
/// The number of samples that problems need at least, however slow the responses are.
const MIN_SAMPLE_COUNT: usize = 2;

/// The responses of a cluster at one time.
#[derive(Debug)]
pub(super) struct Sample {
    pub observations: Observations,
    /// The time since the start of the check at which the op-nodes had responded.
    pub taken_at: Duration,
    /// Whether the sample lacks a slow server that may still respond within the timeout.
    pub has_open_requests: bool,
}

/// Whether the latest sample is the result of the check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Decision {
    /// The cluster has reached the goal.
    Passed,
    /// The cluster has not reached the goal, and further samples would add nothing.
    Failed,
    SampleAgain(Awaited),
}

/// The reason why a check needs another sample.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Awaited {
    /// A response, or the next block.
    Evidence,
    /// Whether this problem lasts. It is the most likely root cause of the latest sample.
    Confirmation(Problem),
    /// Whether an earlier problem returns.
    Recovery,
    /// A new block on the op-node of every voter.
    NewBlock,
    HealthyPeriod(HealthyPeriod),
}

/// The first of the latest samples, all of which have reached the goal.
#[derive(Debug, Clone, Copy)]
struct HealthyStart {
    at: Duration,
    highest_block: Option<u64>,
}

/// Receives the samples of one check, and decides when they are enough.
#[derive(Debug)]
pub(super) struct Timeline {
    goal: Goal,
    failover: Duration,
    progress: ProgressTracker,
    pace: PaceTracker,
    leaders: LeaderTracker,
    /// The time of the last sample in which a server named a responding leader.
    leader_named_at: Option<Duration>,
    problems: ProblemHistory,
    lost_requests: LostRequests,
    logs: LogTracker,
    follow_sources: FollowSourceTracker,
    sample_count: usize,
    has_seen_cluster: bool,
    /// The root cause of the latest sample that had problems.
    last_problem: Option<Problem>,
    /// The time since which every sample with a new block has attributed it to an external sequencer.
    external_since: Option<Duration>,
    healthy_start: Option<HealthyStart>,
    /// The time from which the samples have missed the goal, apart from spells of health that were
    /// shorter than a failover.
    failing_since: Option<Duration>,
}

impl Timeline {
    pub(super) fn new(goal: Goal, failover: Duration) -> Timeline {
        Timeline {
            goal,
            failover,
            progress: ProgressTracker::new(failover),
            pace: PaceTracker::default(),
            leaders: LeaderTracker::default(),
            leader_named_at: None,
            problems: ProblemHistory::default(),
            lost_requests: LostRequests::default(),
            logs: LogTracker::default(),
            follow_sources: FollowSourceTracker::default(),
            sample_count: 0,
            has_seen_cluster: false,
            last_problem: None,
            external_since: None,
            healthy_start: None,
            failing_since: None,
        }
    }

    /// Adds to `sample` what it shows together with the earlier ones, and decides whether it is the
    /// last.
    pub(super) fn record(&mut self, sample: &mut Sample) -> Decision {
        let now = sample.taken_at;
        let observations = &mut sample.observations;
        self.sample_count += 1;
        self.has_seen_cluster |= !observations.is_empty();
        self.add_chain_progress(observations, now);
        self.add_log_growth(observations, now);
        self.follow_sources.record(observations);
        if sample.has_open_requests {
            return Decision::SampleAgain(Awaited::Evidence);
        }
        self.lost_requests.record(observations, now);

        let status = classify(observations);
        if status.production == BlockProduction::External {
            self.external_since.get_or_insert(now);
        } else if observations.chain.progress != ChainProgress::Undecided
            && !self.lost_requests.has_any(now)
        {
            self.external_since = None;
        }
        if self.goal.accepts(status.state) {
            self.record_health(observations, &status, now)
        } else {
            self.record_failure(observations, &status, now)
        }
    }

    /// Returns whether the sample points to an external sequencer, but too few have done so. The
    /// latest block may have been the last one of a sequencer that has just stopped, or that of a
    /// sequencer in a crash loop that was active between two samples.
    fn is_external_unproven(
        &self,
        observations: &Observations,
        status: &ClusterStatus,
        now: Duration,
    ) -> bool {
        let duration = now.saturating_sub(self.external_since.unwrap_or(now));
        status.production == BlockProduction::External
            && duration <= block_time(observations) + self.failover
    }

    /// Sets the facts about the chain and its leaders that depend on earlier samples.
    fn add_chain_progress(&mut self, observations: &mut Observations, now: Duration) {
        for server in observations.all_servers_mut() {
            let key = server.key();
            if let Backend::Responding(op_node) = &mut server.op_node {
                op_node.has_advanced = self.progress.record(key, op_node, now);
            }
        }
        let op_nodes: Vec<_> = observations
            .all_servers()
            .filter_map(|server| server.op_node.status())
            .collect();
        let mut chain = observations.chain;
        if let Some(highest) = observations.highest_op_node() {
            chain.head_age_seconds = Some(self.progress.head_age_seconds(highest, now));
            chain.pace = self.pace.record(highest.unsafe_head.timestamp, now);
        }
        chain.progress = self
            .progress
            .progress(&op_nodes, block_time(observations), now);

        // Only the pace tells a chain that is late from a clock that is wrong.
        if chain.is_head_old() {
            let has_sequencer = ClusterView::new(observations).has_active_sequencer();
            chain.progress = match (chain.progress, chain.pace) {
                (ChainProgress::Advancing, Pace::Unknown) => ChainProgress::Undecided,
                (ChainProgress::Undecided, Pace::Slower) if has_sequencer => {
                    ChainProgress::Advancing
                }
                (progress, _) => progress,
            };
        }
        observations.chain = chain;

        // Failovers that were followed by blocks do not explain a later halt.
        if self.progress.has_just_advanced(now) {
            self.leaders = LeaderTracker::default();
        }
        let leaders = named_leaders(observations);
        if !leaders.is_empty() {
            self.leader_named_at = Some(now);
        }
        observations.leader_changes = self.leaders.record(leaders);
    }

    /// Notes which local Raft logs have grown, and withdraws a stall that they contradict.
    fn add_log_growth(&mut self, observations: &mut Observations, now: Duration) {
        for server in &mut observations.servers {
            if let Some(log) = server.local.as_ref().and_then(|local| local.log) {
                server.has_log_grown = self.logs.record(server.key(), log.last_block, now);
            }
        }
        // After its start, op-node can commit blocks while it still reports its old head. A growing
        // log does not prove that the chain advances, because a follower may be catching up.
        let view = ClusterView::new(observations);
        let stall_window = block_time(observations) + self.failover;
        if view.is_stalled()
            && view.is_leader_sequencing() == Some(true)
            && self.logs.has_risen_within(stall_window, now)
        {
            observations.chain.progress = ChainProgress::Undecided;
        }
    }

    /// Decides about a sample that has reached the goal.
    fn record_health(
        &mut self,
        observations: &mut Observations,
        status: &ClusterStatus,
        now: Duration,
    ) -> Decision {
        // An op-node that is not seen counts as not checked, so its fault would go unnoticed.
        if self.lost_requests.has_any_to_backend(now) {
            return Decision::SampleAgain(Awaited::Evidence);
        }
        self.problems.record(&[], now);
        let start = *self.healthy_start.get_or_insert(HealthyStart {
            at: now,
            highest_block: status.head.map(|head| head.number),
        });
        // A check that is running at the deadline is completed, so that a short wait is no stricter
        // than a single check.
        if let (Some(wait), Some(problem)) = (self.goal.wait, &self.last_problem)
            && start.at > wait.time_left.max(self.time_limit(observations))
        {
            observations.interrupting_problem = Some(problem.to_string());
            return Decision::Failed;
        }

        if self.is_external_unproven(observations, status, now) {
            return Decision::SampleAgain(Awaited::Evidence);
        }
        let duration = now.saturating_sub(start.at);
        if duration >= self.failover {
            self.failing_since = None;
        } else if self.goal.has_previous_check_failed || self.last_problem.is_some() {
            return Decision::SampleAgain(Awaited::Recovery);
        }
        match self.goal.wait {
            Some(wait) => wait
                .missing_proof(observations, start.highest_block, duration)
                .map_or(Decision::Passed, Decision::SampleAgain),
            None => Decision::Passed,
        }
    }

    /// Decides about a sample that has missed the goal.
    fn record_failure(
        &mut self,
        observations: &mut Observations,
        status: &ClusterStatus,
        now: Duration,
    ) -> Decision {
        let duration = now.saturating_sub(*self.failing_since.get_or_insert(now));
        // However the cluster and the network behave, the check must end.
        if duration > 2 * self.time_limit(observations) && self.sample_count > MIN_SAMPLE_COUNT {
            if self.is_external_unproven(observations, status, now) {
                observations.chain.progress = ChainProgress::Undecided;
            }
            return Decision::Failed;
        }
        // No server names a leader in the middle of a transfer.
        let is_between_leaders = self
            .leader_named_at
            .is_some_and(|at| at < now && now.saturating_sub(at) < GLITCH);
        if is_between_leaders || self.lost_requests.has_any(now) {
            return Decision::SampleAgain(Awaited::Evidence);
        }
        if !self.has_seen_cluster {
            return Decision::Failed;
        }

        self.problems.record(&status.problems, now);
        // Without a problem, the sample merely lacks evidence, as while a block is a little late.
        if let Some(problem) = status.problems.first() {
            self.last_problem = Some(problem.clone());
            self.healthy_start = None;
        }
        if self.sample_count >= MIN_SAMPLE_COUNT
            && !self.is_external_unproven(observations, status, now)
            && self.is_conclusive(observations, status, duration, now)
        {
            return Decision::Failed;
        }
        let problem = status.problems.first().cloned();
        Decision::SampleAgain(problem.map_or(Awaited::Evidence, Awaited::Confirmation))
    }

    /// Returns whether a sample represents a cluster that has missed the goal for `duration`.
    fn is_conclusive(
        &self,
        observations: &Observations,
        status: &ClusterStatus,
        duration: Duration,
        now: Duration,
    ) -> bool {
        // The halt itself has lasted by the time that it is first reported.
        let has_fresh_problem = status.problems.iter().any(|problem| {
            !matches!(problem.cause, ProblemCause::ChainHalted { .. })
                && self.problems.known_for(problem, now) < GLITCH
        });
        // The next L1 block tells whether an op-node is about to derive, or never derives.
        let mut problems = status.problems.iter();
        let awaits_l1_block =
            problems.any(|problem| problem.cause == ProblemCause::DerivationNotStarted);
        if has_fresh_problem || awaits_l1_block {
            return false;
        }

        let chain = &observations.chain;
        let time_limit = self.time_limit(observations);
        let is_over_limit = duration > time_limit;
        let min_duration = match chain.progress {
            ChainProgress::Undecided => return false,
            // A sample from the middle of a leadership transfer shows too little.
            ChainProgress::Stalled => {
                return observations.leader_changes == 0
                    || do_servers_agree_on_leader(observations)
                    || is_over_limit;
            }
            // The problems of the servers change with each leader.
            _ if ClusterView::new(observations).is_leadership_rotating() => {
                return duration > self.failover;
            }
            // If the blocks are only a little late, new ones may arrive in time.
            ChainProgress::Syncing
                if chain.head_age_seconds.unwrap_or(0).unsigned_abs() <= time_limit.as_secs() =>
            {
                return is_over_limit;
            }
            // The latest block may have been the last one of a sequencer that has just stopped.
            ChainProgress::Advancing if !ClusterView::new(observations).has_active_sequencer() => {
                block_time(observations) + self.failover
            }
            _ => self.failover,
        };
        // When a chain has caught up after a halt, the health checks and the followers need a
        // moment too. Their problems are not new faults.
        if !chain.is_head_old() && self.pace.has_gained_within(self.failover, now) {
            return false;
        }
        if is_over_limit {
            // A server that keeps failing must not count as ready because it is up at the moment.
            return !self.problems.has_problem_ended_within(self.failover, now);
        }
        duration > min_duration && self.problems.unchanged_for(now) > min_duration
    }

    /// Returns the time after which a cluster whose problems keep changing gets a verdict too.
    fn time_limit(&self, observations: &Observations) -> Duration {
        // If no op-node is visible, there is no block to wait for.
        if observations.chain.progress == ChainProgress::Unknown {
            return 2 * self.failover;
        }
        2 * (block_time(observations) + self.failover)
    }
}

fn block_time(observations: &Observations) -> Duration {
    observations.chain.block_time.unwrap_or(DEFAULT_BLOCK_TIME)
}

/// Returns whether one server responds as the leader, and all that respond name it.
fn do_servers_agree_on_leader(observations: &Observations) -> bool {
    let view = ClusterView::new(observations);
    let Some(leader) = view.responding_leader() else {
        return false;
    };
    view.voters()
        .filter_map(ServerObservation::response)
        .all(|response| response.leader_id.as_ref() == Some(&leader.id))
}
