//! Checks running clusters and prints their status, for both `status` and `verify`.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use crate::cli::args::members_file;
use crate::cli::args::rpc_targets::RpcTargets;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::actions::RenderedPlan;
use crate::cli::render::cluster_status::{self, ClusterReport};
use crate::cli::render::github::CiFormat;
use crate::cli::render::json;
use crate::cli::render::output::{notice, print, print_json};
use crate::cli::render::output_file::check_distinct_reports;
use crate::cli::render::verbosity::Verbosity;
use crate::cluster::MembersFile;
use crate::host::{ConductorProcess, Discovery, Processes};
use crate::raft::Server;
use crate::status::observation::{NoResponse, Observations};
use crate::status::observe::{LocalCluster, Target, Timeouts, observe_local, observe_targets};
use crate::verify::Report;

/// The output format for a running cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text
    Text,
    /// JSON, for scripts
    Json,
    /// Gauges for the textfile collector of Prometheus node_exporter
    Prometheus,
    /// Annotations and a job summary for GitHub Actions
    Github,
}

impl From<CiFormat> for Format {
    fn from(format: CiFormat) -> Format {
        match format {
            CiFormat::Text => Format::Text,
            CiFormat::Json => Format::Json,
            CiFormat::Github => Format::Github,
        }
    }
}

/// The op-conductors to query.
pub(super) enum Targets {
    /// Those of this host, which may belong to several clusters.
    Local,
    Remote(RpcTargets),
}

/// The settings for a check of running clusters.
pub(crate) struct RunningClusterCheck<'a> {
    /// The file of `--expect`, and its path.
    pub(super) expected: Option<(MembersFile, PathBuf)>,
    pub(super) format: Format,
    pub(super) verbosity: Verbosity,
    pub(super) junit: Option<&'a Path>,
    pub(super) html: Option<&'a Path>,
}

impl RunningClusterCheck<'_> {
    /// Checks the clusters of the `targets`, writes all requested output, and returns the verdict
    /// of the cluster in the worst state.
    pub(super) fn run(&self, targets: Targets) -> Result<Verdict, Failure> {
        check_distinct_reports(self.junit, self.html)?;
        match targets {
            Targets::Local => self.check_local(),
            Targets::Remote(targets) => {
                let reports = [self.query_remote(targets)?];
                self.write(&reports, &reports)
            }
        }
    }

    fn check_local(&self) -> Result<Verdict, Failure> {
        let processes = Processes::for_discovery();
        let Discovery { conductors, gaps } = processes.discover();
        if conductors.is_empty() {
            return self.write(
                &[ClusterReport::for_host_without_conductor(gaps.first())],
                &[],
            );
        }
        for gap in &gaps {
            notice(format_args!("note: {gap}"));
        }

        let mut clusters =
            observe_local(&conductors, processes.own_netns_id(), Timeouts::default());
        for cluster in &mut clusters {
            if let Ok(observations) = &mut cluster.observations {
                self.set_expected_members(observations)?;
            }
        }
        let reports = worst_first(clusters);
        self.write(&reports, &reports)
    }

    fn query_remote(&self, targets: RpcTargets) -> Result<ClusterReport, Failure> {
        let local_conductors = if targets.targets.iter().any(Target::has_id) {
            Processes::for_discovery().conductors_in_own_netns()
        } else {
            Vec::new()
        };
        match observe_targets(&targets.targets, &local_conductors, Timeouts::default()) {
            Ok(mut observations) => {
                self.set_expected_members(&mut observations)?;
                Ok(ClusterReport::new(targets.name, observations))
            }
            Err(error) => {
                // Without gauges, an alert on the state of this cluster would not fire.
                if self.format == Format::Prometheus {
                    let report = ClusterReport::unchecked(targets.name, error.to_string(), None);
                    print(&cluster_status::render_gauges(
                        &[report],
                        jiff::Timestamp::now(),
                    ))?;
                }
                match error.reason {
                    NoResponse::Refused | NoResponse::Timeout => Err(Failure::new(error).hint(
                        "check the URL. If that server has failed, give the URL of another one",
                    )),
                    _ => Err(Failure::new(error)),
                }
            }
        }
    }

    /// Adds the members that `--expect` lists for the observed cluster.
    fn set_expected_members(&self, observations: &mut Observations) -> Result<(), Failure> {
        let Some((file, path)) = &self.expected else {
            return Ok(());
        };
        let ids: Vec<&str> = observations
            .servers
            .iter()
            .map(|server| server.id.as_str())
            .collect();
        let list = file
            .list_of(&ids)
            .map_err(|error| members_file::to_failure("--expect", path, error))?;
        observations.expected_members = Some(
            list.servers
                .iter()
                .map(|server| Server::clone(server))
                .collect(),
        );
        Ok(())
    }

    /// Writes the report files and prints `reports`. The JSON output lists only the `found`
    /// clusters.
    fn write(
        &self,
        reports: &[ClusterReport],
        found: &[ClusterReport],
    ) -> Result<Verdict, Failure> {
        let verdict = reports
            .first()
            .map_or(Verdict::Inconclusive, ClusterReport::verdict);
        let text = cluster_status::render_text(reports, self.verbosity);
        cluster_status::write_report_files(verdict, &text, self.junit, self.html)?;
        match self.format {
            Format::Text => print(&text)?,
            Format::Json => print_as_json(found, verdict)?,
            Format::Prometheus => print(&cluster_status::render_gauges(
                reports,
                jiff::Timestamp::now(),
            ))?,
            Format::Github => cluster_status::print_for_github(verdict, &text)?,
        }
        Ok(verdict)
    }
}

/// Checks the clusters of the local `conductors`. The cluster in the worst state comes first.
pub(super) fn query_local_clusters(
    conductors: &[ConductorProcess],
    processes: &Processes,
) -> Vec<ClusterReport> {
    worst_first(observe_local(
        conductors,
        processes.own_netns_id(),
        Timeouts::default(),
    ))
}

/// Returns a report for each of the `clusters`, with the one in the worst state first.
fn worst_first(clusters: Vec<LocalCluster>) -> Vec<ClusterReport> {
    let mut reports: Vec<ClusterReport> = clusters
        .into_iter()
        .map(ClusterReport::from_local)
        .collect();
    reports.sort_by_key(|report| Reverse(report.urgency()));
    reports
}

/// Prints the JSON output of `verify`, without any results for state files.
fn print_as_json(clusters: &[ClusterReport], verdict: Verdict) -> Result<(), Failure> {
    let empty_report = Report::from_findings(Vec::new());
    let plan = RenderedPlan::without_steps("No state files were checked. See `live`.");
    let live = cluster_status::to_json(clusters);
    let output = json::verify_output(Path::new(""), &empty_report, None, 0, &plan, &live, verdict);
    match clusters.first().and_then(ClusterReport::status) {
        Some(status) => print_json(&output.with_running_outlook(status)),
        None => print_json(&output),
    }
}
