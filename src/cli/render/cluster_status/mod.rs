//! Renders the status of running clusters as text, JSON, Prometheus gauges and CI reports.

mod absent_server;
mod ci_reports;
mod commands;
mod durability;
mod facts;
mod json;
mod overview;
mod progress;
mod prometheus;
mod steps;
mod summary;
#[cfg(test)]
mod tests;
mod text;
mod voting;
mod watchers;

use std::collections::BTreeMap;
use std::path::Path;

pub(crate) use ci_reports::{print_for_github, write_html, write_junit};
pub(crate) use json::to_json;
pub(crate) use overview::render_overview;
pub(crate) use progress::{Situation, describe_awaited, describe_failed_check};
pub(crate) use prometheus::render_gauges;
pub(crate) use summary::{render_summary, render_summary_page};
pub(crate) use text::{render_one_line, render_text, render_text_without_steps};
pub(crate) use voting::describe_voting_mismatches;

use super::actions::RenderedStep;
use super::text::shell_quote_path;
use crate::cli::failure::{ErrorJson, Verdict};
use crate::host::VisibilityGap;
use crate::raft::Server;
use crate::status::cluster_status::{ClusterStatus, State};
use crate::status::durability::Durability;
use crate::status::observation::{LocalServer, Observations};
use crate::status::observe::LocalCluster;
use crate::status::timeline::Goal;
use crate::status::{choose_next_step, classify};

/// Everything that the output says about one cluster.
#[derive(Debug)]
pub(crate) struct ClusterReport {
    /// The state directory of a local server, the network of a members file, or the first URL.
    pub(crate) name: String,
    outcome: CheckOutcome,
    step: Option<RenderedStep>,
    /// The members whose suffrage differs from the members file.
    voting_mismatches: Vec<Server>,
    /// Whether there is a cluster at all. The JSON output lists only those that were found.
    is_found: bool,
    /// The goal of the check, which decides the verdict.
    pub(crate) goal: Goal,
    pub(crate) durability: Durability,
}

/// The result of checking one cluster.
#[derive(Debug)]
enum CheckOutcome {
    Checked {
        status: Box<ClusterStatus>,
        observations: Box<Observations>,
    },
    /// The cluster could not be queried. The reason is a clause without a full stop.
    Unchecked { reason: String },
}

impl ClusterReport {
    /// Creates the report for a cluster that was observed. `member_flags` make a `member` command find
    /// it, and are `None` if no such command can be printed.
    pub(crate) fn new(
        name: String,
        observations: Observations,
        member_flags: Option<&str>,
    ) -> ClusterReport {
        let status = classify(&observations);
        let step = match &observations.foreign_cluster {
            Some(foreign) => Some(steps::for_foreign_cluster(foreign)),
            None => choose_next_step(&observations, &status).map(|step| {
                absent_server::render(&step.action, &observations)
                    .unwrap_or_else(|| steps::render(&step, &status, &observations, member_flags))
            }),
        };
        ClusterReport {
            name,
            outcome: CheckOutcome::Checked {
                status: Box::new(status),
                observations: Box::new(observations),
            },
            step,
            voting_mismatches: Vec::new(),
            is_found: true,
            goal: Goal::default(),
            durability: Durability::default(),
        }
    }

    /// Creates the report for a cluster that could not be queried.
    pub(crate) fn unchecked(
        name: String,
        reason: String,
        step: Option<RenderedStep>,
    ) -> ClusterReport {
        ClusterReport {
            name,
            outcome: CheckOutcome::Unchecked { reason },
            step,
            voting_mismatches: Vec::new(),
            is_found: true,
            goal: Goal::default(),
            durability: Durability::default(),
        }
    }

    /// Creates the reports for the clusters of this host. Two containers can use the same
    /// directory, so a repeated name gets a number. Prometheus rejects a repeated series.
    pub(crate) fn from_local_clusters(clusters: Vec<LocalCluster>) -> Vec<ClusterReport> {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        let mut reports = Vec::new();
        let member_flags = (clusters.len() == 1).then_some("");
        for cluster in clusters {
            let mut report = ClusterReport::from_local(cluster, member_flags);
            let count = counts.entry(report.name.clone()).or_default();
            *count += 1;
            if *count > 1 {
                report.name += &format!(" ({count})");
            }
            reports.push(report);
        }
        reports
    }

    /// Creates the report for a cluster that has an op-conductor on this host.
    fn from_local(cluster: LocalCluster, member_flags: Option<&str>) -> ClusterReport {
        let name = cluster
            .stable_dir
            .as_deref()
            .map_or_else(|| "op-conductor".to_owned(), shell_quote_path);
        match cluster.observations {
            Ok(observations) => ClusterReport::new(name, observations, member_flags),
            Err(reason) => {
                let step =
                    steps::for_unobserved_cluster(reason, cluster.dir.as_deref(), cluster.pid);
                ClusterReport::unchecked(name, reason.to_string(), Some(step))
            }
        }
    }

    /// Creates the report for a host on which no op-conductor was found. `gap` may have hidden one.
    pub(crate) fn for_host_without_conductor(gap: Option<&VisibilityGap>) -> ClusterReport {
        let mut reason = "no op-conductor was found on this host".to_owned();
        if let Some(gap) = gap {
            reason += &format!(", but `status` {gap}");
        }
        let step = match gap {
            None => absent_server::for_unidentified_host(),
            Some(VisibilityGap::SystemdTimedOut) => steps::name_a_target(),
            Some(_) => steps::run_as_root(),
        };
        ClusterReport {
            is_found: false,
            ..ClusterReport::unchecked("localhost".to_owned(), reason, Some(step))
        }
    }

    /// Returns the status, or `None` if the cluster could not be queried.
    pub(crate) fn status(&self) -> Option<&ClusterStatus> {
        match &self.outcome {
            CheckOutcome::Checked { status, .. } => Some(status),
            CheckOutcome::Unchecked { .. } => None,
        }
    }

    /// Returns the observed server of this host that has the state directory `dir`.
    pub(crate) fn local_server(&self, dir: &Path) -> Option<&LocalServer> {
        self.observations()?
            .all_servers()
            .filter_map(|server| server.local.as_ref())
            .find(|local| local.dir.as_deref() == Some(dir))
    }

    /// Returns the observations, or `None` if the cluster could not be queried.
    pub(crate) fn observations(&self) -> Option<&Observations> {
        match &self.outcome {
            CheckOutcome::Checked { observations, .. } => Some(observations),
            CheckOutcome::Unchecked { .. } => None,
        }
    }

    /// Returns the error of the first URL, if none of the user's URLs responds.
    pub(crate) fn connection_error(&self) -> Option<ErrorJson> {
        let server = self
            .observations()
            .filter(|observations| observations.is_empty())?
            .all_servers()
            .next()?;
        let reason = server.conductor.as_ref().err()?;
        let message = match &self.observations()?.foreign_cluster {
            Some(foreign) => foreign.to_string(),
            None => format!(
                "cannot query op-conductor at {}: {reason}",
                server.rpc.display
            ),
        };
        Some(ErrorJson {
            message,
            hint: self.step.as_ref().map(|step| step.text.clone()),
            exit_status: self.verdict().exit_code(),
        })
    }

    /// Returns the id of the leader and its RPC address for printed commands, if the leader
    /// responds.
    pub(crate) fn leader_rpc(&self) -> Option<(&str, &str)> {
        let CheckOutcome::Checked {
            status,
            observations,
        } = &self.outcome
        else {
            return None;
        };
        let leader = observations
            .server(status.leader.as_deref()?)
            .filter(|leader| leader.conductor.is_ok())?;
        Some((&leader.id, leader.rpc.command_url.as_deref()?))
    }

    /// Returns the verdict, which sets the exit status.
    pub(crate) fn verdict(&self) -> Verdict {
        match self.state() {
            state if self.goal.accepts(state) => Verdict::Passed,
            State::Unknown => Verdict::Inconclusive,
            _ => Verdict::Failed,
        }
    }

    /// Returns a rank that is higher for a cluster that needs attention sooner.
    pub(crate) fn urgency(&self) -> u8 {
        match self.state() {
            State::Healthy => 0,
            State::Standby if self.goal.allows_standby => 0,
            State::Unknown => 1,
            State::Standby => 2,
            State::Degraded => 3,
            State::Halted => 4,
            State::SplitBrain => 5,
        }
    }

    pub(crate) fn state(&self) -> State {
        self.status().map_or(State::Unknown, |status| status.state)
    }
}
