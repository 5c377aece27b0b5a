//! Remembers when each server had which problem, and since when its requests have been failing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::GLITCH;
use crate::status::observation::{Backend, NoResponse, Observations, PortState, ServerKey};
use crate::status::problem::Problem;

/// The id of a problem with one of its servers, or with `None` if it concerns the cluster.
type ProblemKey = (&'static str, Option<ServerKey>);

/// The first and the last sample that had a problem.
#[derive(Debug, Clone, Copy)]
struct Sightings {
    first: Duration,
    last: Duration,
}

/// The problems of all samples so far.
#[derive(Debug, Default)]
pub(super) struct ProblemHistory {
    sightings: BTreeMap<ProblemKey, Sightings>,
    current: BTreeSet<ProblemKey>,
    changed_at: Duration,
}

impl ProblemHistory {
    /// Records all `problems` of a sample.
    pub(super) fn record(&mut self, problems: &[Problem], now: Duration) {
        let current: BTreeSet<ProblemKey> = problems.iter().flat_map(problem_keys).collect();
        for key in &current {
            let first = self.sightings.get(key).map_or(now, |seen| seen.first);
            self.sightings
                .insert(key.clone(), Sightings { first, last: now });
        }
        if current != self.current {
            self.current = current;
            self.changed_at = now;
        }
    }

    /// Returns for how long no problem has appeared or disappeared.
    pub(super) fn unchanged_for(&self, now: Duration) -> Duration {
        now.saturating_sub(self.changed_at)
    }

    /// Returns the time since `problem` was first seen on the last of its servers.
    pub(super) fn known_for(&self, problem: &Problem, now: Duration) -> Duration {
        let first_seen = problem_keys(problem)
            .iter()
            .map(|key| self.sightings.get(key).map_or(now, |seen| seen.first))
            .max();
        now.saturating_sub(first_seen.unwrap_or(now))
    }

    /// Returns whether a problem that was more than a glitch has disappeared within `duration`.
    pub(super) fn has_problem_ended_within(&self, duration: Duration, now: Duration) -> bool {
        self.sightings.iter().any(|(key, seen)| {
            !self.current.contains(key)
                && seen.last.saturating_sub(seen.first) >= GLITCH
                && now.saturating_sub(seen.last) <= duration
        })
    }
}

fn problem_keys(problem: &Problem) -> Vec<ProblemKey> {
    if problem.servers.is_empty() {
        return vec![(problem.id(), None)];
    }
    let servers = problem.servers.iter().cloned();
    servers.map(|server| (problem.id(), Some(server))).collect()
}

/// A program to which requests are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Receiver {
    Conductor,
    OpNode,
    /// op-node and the execution client, through op-conductor.
    Proxy,
    RaftPort,
}

/// The failures of the requests to one program.
#[derive(Debug, Clone, Copy, Default)]
struct Failures {
    /// The time since which every request has failed, unless the latest one has not.
    since: Option<Duration>,
    outage_count: usize,
    failed_sample_count: usize,
}

/// Tells the requests that were lost on their way from those to a program that is failing.
#[derive(Debug, Default)]
pub(super) struct LostRequests {
    failures: BTreeMap<(ServerKey, Receiver), Failures>,
    sample_count: usize,
}

impl LostRequests {
    pub(super) fn record(&mut self, observations: &Observations, now: Duration) {
        self.sample_count += 1;
        let failed = failed_receivers(observations);
        for (key, failures) in &mut self.failures {
            if !failed.contains(key) {
                failures.since = None;
            }
        }
        for key in failed {
            let failures = self.failures.entry(key).or_default();
            failures.failed_sample_count += 1;
            if failures.since.is_none() {
                failures.since = Some(now);
                failures.outage_count += 1;
            }
        }
    }

    /// Returns whether the latest sample lacks a response that the next one may well have.
    pub(super) fn has_any(&self, now: Duration) -> bool {
        self.failures
            .values()
            .any(|failures| self.is_lost(failures, now))
    }

    /// Like [`Self::has_any`], but only for the responses of op-nodes and execution clients.
    pub(super) fn has_any_to_backend(&self, now: Duration) -> bool {
        self.failures.iter().any(|((_, receiver), failures)| {
            matches!(receiver, Receiver::OpNode | Receiver::Proxy) && self.is_lost(failures, now)
        })
    }

    /// Returns whether the latest failure of a program may be a request that was lost on its way.
    ///
    /// One timeout must not make a healthy server count as down, so a failure is excused until it
    /// has lasted for [`GLITCH`]. Behind a gateway, a program in a crash loop causes many such
    /// short outages. They are no longer excused once there were more than two, and more than a
    /// quarter of the samples have failed. A network that loses that many requests is blamed on the
    /// program.
    fn is_lost(&self, failures: &Failures, now: Duration) -> bool {
        // Ordinary packet loss spoils far less than a quarter of the samples.
        let is_frequent =
            failures.outage_count > 2 && 4 * failures.failed_sample_count > self.sample_count;
        !is_frequent
            && failures
                .since
                .is_some_and(|since| now.saturating_sub(since) < GLITCH)
    }
}

/// Returns the programs whose request has failed in a way that the network or a gateway can cause.
fn failed_receivers(observations: &Observations) -> BTreeSet<(ServerKey, Receiver)> {
    let mut failed = BTreeSet::new();
    for server in observations.all_servers() {
        if server.raft_port == PortState::Unreachable {
            failed.insert((server.key(), Receiver::RaftPort));
        }
        let proxy_failure = match &server.execution_client {
            Backend::Failed(reason) => Some(reason),
            _ => None,
        };
        for (receiver, failure) in [
            (Receiver::Conductor, server.conductor.as_ref().err()),
            (Receiver::OpNode, server.op_node_rpc_failure.as_ref()),
            (Receiver::Proxy, proxy_failure),
        ] {
            if failure.is_some_and(NoResponse::may_be_lost_request) {
                failed.insert((server.key(), receiver));
            }
        }
    }
    failed
}
