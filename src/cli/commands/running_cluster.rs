//! Checks running clusters and prints their status, for both `status` and `verify`.

use std::cmp::Reverse;
use std::path::Path;

use anyhow::anyhow;
use serde::Serialize;

use crate::cli::args::expected::{ExpectedCluster, ExpectedMembers};
use crate::cli::args::rpc_targets::RpcTargets;
use crate::cli::failure::{ErrorJson, Failure, Verdict};
use crate::cli::render::actions::RenderedPlan;
use crate::cli::render::cluster_status::{self, ClusterReport};
use crate::cli::render::github::CiFormat;
use crate::cli::render::json;
use crate::cli::render::output::{notice, print, print_json};
use crate::cli::render::output_file::check_distinct_reports;
use crate::cli::render::progress::with_spinner;
use crate::cli::render::verbosity::Verbosity;
use crate::host::{ConductorProcess, Discovery, Processes};
use crate::status::durability::Durability;
use crate::status::observation::{ExpectedVersions, Observations};
use crate::status::observe::{
    CheckRequest, ObservedClusters, SavedBlocksPath, StatusTimeouts, involves_local_host,
    observe_block_sources, observe_clusters, observe_durability, observe_local,
};
use crate::verify::Report;

/// The situation in the JSON output, if it describes only running clusters.
pub(super) const NO_FILES_CHECKED: &str = "No state files were checked. See `live`.";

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

/// The way in which the text presents the clusters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    /// Each cluster has its table of servers.
    Details,
    /// Each network of a members file has one row.
    Overview,
}

/// The settings for a check of running clusters.
pub(crate) struct RunningClusterCheck<'a> {
    /// The file of `--expect`.
    pub(super) expected: Option<ExpectedMembers>,
    pub(super) expected_versions: ExpectedVersions,
    pub(super) saved_blocks: Option<&'a Path>,
    pub(super) format: Format,
    pub(super) layout: Layout,
    pub(super) verbosity: Verbosity,
    pub(super) junit: Option<&'a Path>,
    pub(super) html: Option<&'a Path>,
}

impl RunningClusterCheck<'_> {
    /// Checks the clusters of the `targets`, writes all requested output, and returns the verdict
    /// of the cluster in the worst state.
    pub(super) fn run(&self, targets: &RpcTargets) -> Result<Verdict, Failure> {
        check_distinct_reports(self.junit, self.html)?;
        self.write(&self.query(targets, StatusTimeouts::default(), CheckRequest::default())?)
    }

    /// Checks the clusters of the `targets` once. The cluster in the worst state comes first.
    pub(super) fn query(
        &self,
        targets: &RpcTargets,
        timeouts: StatusTimeouts,
        request: CheckRequest<'_>,
    ) -> Result<Vec<ClusterReport>, Failure> {
        let saved = self
            .saved_blocks
            .map(|path| SavedBlocksPath::inspect(path, timeouts.files));
        let saved = saved.as_ref();
        let mut reports = self.observe(targets, saved, timeouts, request)?;
        for report in &mut reports {
            report.goal = request.goal;
        }
        Ok(worst_first(reports))
    }

    /// Returns a report for each cluster of the `targets`, or one that says that there is none.
    fn observe(
        &self,
        targets: &RpcTargets,
        saved: Option<&SavedBlocksPath>,
        timeouts: StatusTimeouts,
        request: CheckRequest<'_>,
    ) -> Result<Vec<ClusterReport>, Failure> {
        let processes = Processes::for_discovery();
        let mut conductors = Vec::new();
        if targets.is_local() {
            let discovery = processes.discover();
            if discovery.conductors.is_empty() {
                let report = ClusterReport::for_host_without_conductor(discovery.gaps.first());
                return Ok(vec![report]);
            }
            check_discovery(&discovery, saved)?;
            conductors = discovery.conductors;
        } else if involves_local_host(&targets.cluster.targets) {
            conductors = processes.conductors();
        }
        assign_saved_blocks(&mut conductors, saved);

        let netns_id = processes.own_netns_id();
        self.observe_beside(targets, &conductors, netns_id, saved, timeouts, request)
    }

    /// Returns a report for each cluster of the `targets`. `conductors` are those of this host, and
    /// `netns_id` identifies the network namespace of this process.
    pub(super) fn observe_beside(
        &self,
        targets: &RpcTargets,
        conductors: &[ConductorProcess],
        netns_id: Option<u64>,
        saved: Option<&SavedBlocksPath>,
        timeouts: StatusTimeouts,
        request: CheckRequest<'_>,
    ) -> Result<Vec<ClusterReport>, Failure> {
        match observe_clusters(&targets.cluster, conductors, netns_id, timeouts, request) {
            ObservedClusters::Named(mut observations) => {
                if !observations.is_empty() {
                    self.set_expectations(&mut observations, targets.network.as_deref())?;
                    observe_block_sources(&mut observations, saved, timeouts.files);
                }
                let durability = observe_durability(&mut observations, saved, timeouts.files);
                let member_flags = targets.member_flags.as_deref();
                let mut report =
                    ClusterReport::new(targets.name.clone(), *observations, member_flags);
                report.durability = durability;
                Ok(vec![report.with_voting(&targets.voting, member_flags)])
            }
            ObservedClusters::Local(mut clusters) => {
                let mut durabilities = Vec::new();
                for cluster in &mut clusters {
                    let mut durability = Durability::default();
                    if let Ok(observations) = &mut cluster.observations {
                        self.set_expectations(observations, None)?;
                        observe_block_sources(observations, saved, timeouts.files);
                        durability = observe_durability(observations, saved, timeouts.files);
                    }
                    durabilities.push(durability);
                }
                let mut reports = ClusterReport::from_local_clusters(clusters);
                for (report, durability) in reports.iter_mut().zip(durabilities) {
                    report.durability = durability;
                }
                Ok(reports)
            }
        }
    }

    /// Adds the expected versions, and the members that `--expect` lists for the observed cluster.
    /// `listed_network` is its name in the file of `--members`.
    fn set_expectations(
        &self,
        observations: &mut Observations,
        listed_network: Option<&str>,
    ) -> Result<(), Failure> {
        observations.expected_versions = self.expected_versions.clone();
        let Some(expected) = &self.expected else {
            return Ok(());
        };
        let ids: Vec<&str> = observations
            .servers
            .iter()
            .map(|server| server.id.as_str())
            .collect();
        observations.expected_members = Some(expected.servers(listed_network, &ids)?);
        Ok(())
    }

    pub(super) fn render_text(&self, reports: &[ClusterReport]) -> String {
        match self.layout {
            Layout::Details => cluster_status::render_text(reports, self.verbosity),
            Layout::Overview => cluster_status::render_overview(reports, self.verbosity),
        }
    }

    /// Writes the files of `--junit` and `--html`.
    pub(super) fn write_files(&self, reports: &[ClusterReport]) -> Result<(), Failure> {
        if let Some(file) = self.junit {
            cluster_status::write_junit(file, reports, self.verbosity)?;
        }
        if let Some(file) = self.html {
            let text = self.render_text(reports);
            cluster_status::write_html(file, reports, worst_verdict(reports), &text)?;
        }
        Ok(())
    }

    /// Writes the report files and prints `reports`.
    pub(super) fn write(&self, reports: &[ClusterReport]) -> Result<Verdict, Failure> {
        self.write_files(reports)?;
        let verdict = worst_verdict(reports);
        let text = self.render_text(reports);
        match self.format {
            Format::Text => print(&text)?,
            Format::Json => print_as_json(reports, verdict)?,
            Format::Prometheus => print(&cluster_status::render_gauges(
                reports,
                jiff::Timestamp::now(),
            ))?,
            Format::Github => cluster_status::print_for_github(verdict, &text)?,
        }
        Ok(verdict)
    }
}

/// Reads the members in the file of `--expect`, if one was given.
///
/// # Errors
/// Refuses a recovery plan, because only the state files show whether a plan has been applied.
pub(super) fn read_expected_members(
    path: Option<&Path>,
    network: Option<&str>,
) -> Result<Option<ExpectedMembers>, Failure> {
    let Some(path) = path else {
        return Ok(None);
    };
    match ExpectedCluster::read(path, network)? {
        ExpectedCluster::Members(members) => Ok(Some(members)),
        ExpectedCluster::Plan(_) => Err(requires_state_files("--expect with a recovery plan")),
    }
}

/// Returns the failure for a flag that cannot be used with a running cluster.
pub(super) fn requires_state_files(flag: &str) -> Failure {
    let error = anyhow!("{flag} applies only to state files, and not to a running cluster");
    Failure::new(error).hint("remove the flag, or run `op-conductor-init verify DIR`")
}

/// Checks the clusters of the local `conductors`. The cluster in the worst state comes first.
pub(super) fn query_local_clusters(
    conductors: &[ConductorProcess],
    processes: &Processes,
) -> Vec<ClusterReport> {
    let clusters = with_spinner("querying the cluster", || {
        observe_local(
            conductors,
            processes.own_netns_id(),
            StatusTimeouts::default(),
            CheckRequest::default(),
        )
    });
    worst_first(ClusterReport::from_local_clusters(clusters))
}

/// Notes what may be missing from `discovery`. Fails if the `saved` blocks could belong to several
/// of its servers.
fn check_discovery(discovery: &Discovery, saved: Option<&SavedBlocksPath>) -> Result<(), Failure> {
    for gap in &discovery.gaps {
        notice(format_args!("note: {gap}"));
    }
    if saved.is_some() && has_repeated_id(&discovery.conductors) {
        let error = anyhow!("several op-conductors of this host have the same server id");
        return Err(Failure::new(error)
            .hint("select one cluster with `status --members FILE --saved-blocks DIR`"));
    }
    Ok(())
}

/// Returns whether two servers have the same id, so that a watcher's record may be of either.
fn has_repeated_id(conductors: &[ConductorProcess]) -> bool {
    conductors.iter().any(|first| {
        let mut others = conductors.iter();
        others.any(|other| other.id == first.id && other.dir != first.dir)
    })
}

/// Gives each of the `conductors` its directory in the path of `--saved-blocks`.
fn assign_saved_blocks(conductors: &mut [ConductorProcess], saved: Option<&SavedBlocksPath>) {
    for conductor in conductors {
        conductor.saved_blocks_dir = saved.and_then(|saved| saved.local_dir(&conductor.id));
    }
}

pub(super) fn worst_first(mut reports: Vec<ClusterReport>) -> Vec<ClusterReport> {
    reports.sort_by_key(|report| Reverse(report.urgency()));
    reports
}

/// Returns the verdict of the first of the `reports`, which are sorted by urgency.
pub(super) fn worst_verdict(reports: &[ClusterReport]) -> Verdict {
    reports
        .first()
        .map_or(Verdict::Inconclusive, ClusterReport::verdict)
}

/// The JSON output, with the key by which scripts recognize that no server responds.
#[derive(Serialize)]
struct OutputWithError<T> {
    #[serde(flatten)]
    output: T,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<ErrorJson>,
}

/// Prints the `clusters` in the JSON format of `verify`, whose keys for state files are empty.
fn print_as_json(clusters: &[ClusterReport], verdict: Verdict) -> Result<(), Failure> {
    let empty_report = Report::from_findings(Vec::new());
    let plan = RenderedPlan::without_steps(NO_FILES_CHECKED);
    let live = cluster_status::to_json(clusters);
    let mut output =
        json::verify_output(Path::new(""), &empty_report, None, 0, &plan, &live, verdict)
            .with_forecast(&empty_report.forecast);
    if let Some(status) = clusters.first().and_then(ClusterReport::status) {
        output = output.with_running_outlook(status);
    }
    let error = match clusters {
        [only] => only.connection_error(),
        _ => None,
    };
    print_json(&OutputWithError { output, error })
}
