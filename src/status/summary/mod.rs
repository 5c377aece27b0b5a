//! What `status --watch` has seen of a cluster: whether the chain kept producing blocks, whether it
//! kept them, and how its leaders and versions have changed.
//!
//! A summary is evidence, so it separates what was seen from what was not. Harm is reported only if
//! it was seen, and its absence only if the samples prove that. Everything else is incomplete. The
//! size of a summary does not grow with the duration of the watch.

mod blocks;
mod latest;
#[cfg(test)]
mod tests;
mod timing;

use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) use blocks::{ReplacedRange, SeenBlocks};
pub(crate) use latest::Latest;
pub(crate) use timing::{BlockTiming, Interval, MAX_SAMPLE_DISTANCE};

use super::classify::is_halt_proven;
use super::cluster_status::{ClusterStatus, State};
use super::cluster_view::ClusterView;
use super::observation::{BlockRef, Branches, ChainObservation, Observations};
use super::problem::Problem;
use super::timeline::DEFAULT_BLOCK_TIME;
use super::versions::ReportedVersion;
use crate::payload::Hash;

/// The time by which the next block may be late when a watch ends. In the middle of a watch, a later
/// block shows that a delay was no halt, but at its end none can.
const MAX_FINAL_DELAY: Duration = Duration::from_millis(2500);
const MAX_SERVERS: usize = 64;
const MAX_LISTED_LEADERS: usize = 10;
const MAX_LISTED_EVENTS: usize = 200;

/// The record of one cluster. All times count from the start of the watch.
#[derive(Debug, Clone, Default)]
pub(crate) struct WatchSummary {
    /// The facts of the latest sample that has identified the chain.
    pub chain: ChainObservation,
    pub blocks: SeenBlocks,
    pub timing: BlockTiming,
    /// The versions of the managed servers, by id.
    pub versions: BTreeMap<String, VersionChange>,
    /// Each new leader, with the time at which it was first seen.
    pub leaders: Latest<(Duration, String), MAX_LISTED_LEADERS>,
    pub events: Latest<(Duration, Event), MAX_LISTED_EVENTS>,
    pub last_check: Option<CheckResult>,
    /// A problem that was suspected after the last check.
    pub unconfirmed_problem: Option<Problem>,
    has_seen_halt: bool,
    has_seen_split_brain: bool,
}

/// The version of a server. A value is `None` if the check did not see it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct VersionChange {
    /// The version in the first check.
    pub before: Option<String>,
    /// The version in the last check.
    pub after: Option<String>,
    last_known: Option<String>,
}

/// The verdict of one check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CheckResult {
    pub state: State,
    pub problem: Option<Problem>,
    pub has_passed: bool,
}

/// A change that the watch has noticed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Event {
    Leader(String),
    Version { server: String, version: String },
    State(CheckResult),
}

/// The conclusion of a watch. The most serious variant is first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Outcome {
    BlocksReplaced,
    SplitBrain,
    Halted,
    /// The watch saw no block, or only one.
    NoNewBlock,
    /// No head was visible for longer than [`MAX_SAMPLE_DISTANCE`].
    Gaps,
    /// A block is neither proven to be in the chain, nor to have been replaced.
    BlocksUnchecked,
    /// The samples leave room for a halt, but do not prove one.
    HaltPossible,
    /// The chain was unharmed, but the cluster was not seen to pass its check at the end.
    EndedWithProblem,
    Unharmed,
}

impl WatchSummary {
    /// Records a sample whose op-nodes have responded during `interval`, and whose chain ends at
    /// `head`. `hash_at` returns the hash at a height of that chain.
    pub(crate) fn record_sample(
        &mut self,
        observations: &Observations,
        head: BlockRef,
        interval: Interval,
        hash_at: &impl Fn(u64) -> Option<Hash>,
    ) {
        if observations.chain.genesis_hash.is_some() {
            self.chain = observations.chain;
        }
        let view = ClusterView::new(observations);
        if let Some(leader) = view.leader
            && self.leaders.last().is_none_or(|(_, id)| *id != leader.id)
        {
            self.leaders.push((interval.end, leader.id.clone()));
            self.events
                .push((interval.end, Event::Leader(leader.id.clone())));
        }

        let mut other_heads = Vec::new();
        if observations.chain.branches != Branches::Same {
            let op_nodes = view.servers().filter_map(|server| server.op_node.status());
            other_heads.extend(op_nodes.map(|op_node| op_node.unsafe_head));
        }
        self.blocks
            .record(head, &other_heads, interval.end, hash_at);

        self.timing
            .record(self.blocks.tip().unwrap_or(head), interval);
        // A chain whose genesis is in the future is not halted.
        if head.number > 0 && is_halt_proven(&view) {
            self.timing.confirm_stall();
        }
    }

    /// Records a check that has ended at `now`. `checked` is `None` if the cluster could not be
    /// queried.
    pub(crate) fn record_check(
        &mut self,
        checked: Option<(&Observations, &ClusterStatus)>,
        has_passed: bool,
        now: Duration,
    ) {
        for change in self.versions.values_mut() {
            change.after = None;
        }
        if let Some((observations, _)) = checked {
            self.record_versions(observations, now);
        }

        let result = CheckResult {
            state: checked.map_or(State::Unknown, |(_, status)| status.state),
            problem: checked.and_then(|(_, status)| status.main_problem().cloned()),
            has_passed,
        };
        self.has_seen_halt |= result.state == State::Halted;
        self.has_seen_split_brain |= result.state == State::SplitBrain;
        if !self
            .last_check
            .as_ref()
            .is_some_and(|last| last.is_like(&result))
        {
            self.events.push((now, Event::State(result.clone())));
        }
        self.last_check = Some(result);
        self.unconfirmed_problem = None;
    }

    fn record_versions(&mut self, observations: &Observations, now: Duration) {
        for server in &observations.servers {
            let has_room =
                self.versions.len() < MAX_SERVERS || self.versions.contains_key(&server.id);
            if server.is_unmanaged || !has_room {
                continue;
            }
            let change = self.versions.entry(server.id.clone()).or_default();
            let ReportedVersion::Known(version) = ReportedVersion::of(server, observations) else {
                continue;
            };
            if self.last_check.is_none() {
                change.before = Some(version.clone());
            } else if change.last_known.as_ref() != Some(&version) {
                let event = Event::Version {
                    server: server.id.clone(),
                    version: version.clone(),
                };
                self.events.push((now, event));
            }
            change.after = Some(version.clone());
            change.last_known = Some(version);
        }
    }

    /// Returns the summary of a watch that ends at `now`.
    pub(crate) fn ended_at(mut self, now: Duration) -> WatchSummary {
        self.timing.advance_to(now);
        self
    }

    /// Returns the conclusion. As in a single check, the chain is halted if it has no new block for
    /// longer than a block time and a `failover`.
    pub(crate) fn outcome(&self, failover: Duration) -> Outcome {
        let block_time = self.chain.block_time.unwrap_or(DEFAULT_BLOCK_TIME);
        let max_stall = block_time + failover;
        let is_block_overdue = self.timing.head_age > block_time + MAX_FINAL_DELAY;
        let longest_stall = self.timing.longest_stall;
        let has_passed = self
            .last_check
            .as_ref()
            .is_some_and(|check| check.has_passed);

        if self.blocks.replaced().is_some() {
            Outcome::BlocksReplaced
        } else if self.has_seen_split_brain {
            Outcome::SplitBrain
        } else if self.has_seen_halt
            || longest_stall.is_some_and(|stall| stall.interval.duration() > max_stall)
        {
            Outcome::Halted
        } else if self.blocks.first() == self.blocks.tip() {
            Outcome::NoNewBlock
        } else if self.timing.gaps.last().is_some() {
            Outcome::Gaps
        } else if !self.blocks.are_all_kept() {
            Outcome::BlocksUnchecked
        } else if self.timing.longest_possible_stall > max_stall || is_block_overdue {
            Outcome::HaltPossible
        } else if !has_passed || self.unconfirmed_problem.is_some() {
            Outcome::EndedWithProblem
        } else {
            Outcome::Unharmed
        }
    }
}

impl CheckResult {
    /// Returns whether both results are the same, apart from numbers that change in every check.
    fn is_like(&self, other: &CheckResult) -> bool {
        let is_same_problem = match (&self.problem, &other.problem) {
            (Some(own), Some(other)) => own.id() == other.id() && own.servers == other.servers,
            (own, other) => own.is_none() && other.is_none(),
        };
        self.state == other.state && is_same_problem
    }
}
