//! The messages of `status --wait` and `status --watch` between two reports.

use super::text::state_word;
use super::{CheckOutcome, ClusterReport};
use crate::state::entries::log_tail::ReplacedBlocks;
use crate::status::cluster_status::{ClassifiedServer, ClusterStatus, NotChecked, State};
use crate::status::durability::WatcherStatus;
use crate::status::observation::ServerKey;
use crate::status::problem::{Age, Problem};
use crate::status::timeline::{Awaited, HealthyPeriod, PeriodSource};

/// Returns the line that says what `--wait` is waiting for, unless that takes only a moment.
pub(crate) fn describe_awaited(awaited: &Awaited) -> Option<String> {
    Some(match awaited {
        Awaited::Evidence => return None,
        Awaited::Confirmation(problem) => format!("waiting to see whether this lasts: {problem}"),
        Awaited::Recovery => {
            "the cluster has recovered, waiting to see whether that lasts".to_owned()
        }
        Awaited::NewBlock => "waiting for a new block on the op-node of every voter".to_owned(),
        Awaited::HealthyPeriod(period) => describe_period(*period),
    })
}

fn describe_period(period: HealthyPeriod) -> String {
    let waiting = format!(
        "waiting for the cluster to stay healthy for {}",
        Age(period.duration.as_secs())
    );
    let origin = match period.source {
        PeriodSource::User => return waiting,
        PeriodSource::Replication => {
            return format!(
                "{waiting}, because Raft can take that long to replicate to a restarted server"
            );
        }
        PeriodSource::HealthCheck => "this host's",
        PeriodSource::Assumed => "the assumed",
    };
    format!(
        "{waiting}, because not every op-node is visible. That is {origin} sum of \
         --healthcheck.interval and --healthcheck.unsafe-interval. To set the time, use \
         --healthy-for"
    )
}

/// Returns the line that says why `--wait` continues after a check.
pub(crate) fn describe_failed_check(report: &ClusterReport) -> String {
    let state = report.state();
    let mut line = format!("waiting, because the state is {}", state_word(state));
    if state == State::Standby {
        line += ". If that is intended, add --allow-standby";
    } else if let Some(problem) = report.status().and_then(ClusterStatus::main_problem) {
        line += &format!(": {problem}");
    } else if let CheckOutcome::Unchecked { reason } = &report.outcome {
        line += &format!(": {reason}");
    }
    line
}

/// The part of a report whose change is worth a new report. Block numbers and ages are left out.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Situation {
    cluster: String,
    state: State,
    leader: Option<String>,
    fault_tolerance: Option<usize>,
    servers: Vec<ClassifiedServer>,
    problems: Vec<(&'static str, Vec<ServerKey>)>,
    not_checked: Vec<NotChecked>,
    watchers: Vec<WatcherStatus>,
    replaced_blocks: Option<ReplacedBlocks>,
    bootstrap_servers: Vec<String>,
    long_interval_servers: Vec<String>,
}

impl Situation {
    pub(crate) fn new(report: &ClusterReport) -> Situation {
        let status = report.status();
        let mut watchers = report.durability.watchers.clone();
        for watcher in &mut watchers {
            watcher.age_seconds = None;
        }
        let mut logs = report.durability.logs.iter();
        Situation {
            cluster: report.name.clone(),
            state: report.state(),
            leader: status.and_then(|status| status.leader.clone()),
            fault_tolerance: status.and_then(ClusterStatus::fault_tolerance),
            servers: status
                .map(|status| status.servers.clone())
                .unwrap_or_default(),
            problems: status
                .iter()
                .flat_map(|status| &status.problems)
                .map(|problem| (problem.id(), problem.servers.clone()))
                .collect(),
            not_checked: status
                .map(|status| status.not_checked.clone())
                .unwrap_or_default(),
            watchers,
            bootstrap_servers: report.durability.bootstrap_servers.clone(),
            long_interval_servers: report.durability.long_interval_servers.clone(),
            replaced_blocks: logs.find_map(|log| Some(log.replacement?.blocks)),
        }
    }

    /// Returns the name of the cluster.
    pub(crate) fn cluster(&self) -> &str {
        &self.cluster
    }

    /// Returns whether the report has `problem`, on the same servers.
    pub(crate) fn has(&self, problem: &Problem) -> bool {
        let mut problems = self.problems.iter();
        problems.any(|(id, servers)| *id == problem.id() && *servers == problem.servers)
    }
}
