//! Writes the result of a check of state files in each requested format.

use std::path::PathBuf;

use quick_junit::TestSuite;
use serde::Serialize;

use super::html;
use super::options::CheckOptions;
use super::summary::{Headline, LiveState};
use super::text::{TextReport, is_shown_by_table, join_sections, set_quiet_report};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::actions::RenderedPlan;
use crate::cli::render::cluster_status::{self, ClusterReport};
use crate::cli::render::github::{self, CiFormat};
use crate::cli::render::json::verify::VerifyOutput;
use crate::cli::render::output::{print, print_json, print_workflow_commands};
use crate::cli::render::output_file::write_report;
use crate::cli::render::verbosity::Verbosity;
use crate::cli::render::{json, junit};
use crate::cli::repair::Diagnosis;
use crate::host::StoreUser;
use crate::report::Severity;
use crate::text::one_line;
use crate::verify::{Report, VolumeForecast};

/// Everything that a check of state files has found and concluded.
pub(super) struct StateCheckOutcome<'a> {
    pub verdict: Verdict,
    /// The checked directories or backups, as the operator named them.
    pub state_dirs: Vec<PathBuf>,
    /// The report, without the ignored findings.
    pub report: Report,
    /// Number of findings that `--ignore` removed.
    pub ignored_count: usize,
    /// Number of separately made backups that the report covers, apart from the latest one.
    pub other_backup_count: usize,
    pub diagnosis: Diagnosis,
    pub plan: RenderedPlan,
    /// The process that has the databases open.
    pub lock_holder: Option<StoreUser>,
    /// The volumes, if `--preflight` was given.
    pub volumes: Option<Vec<VolumeForecast>>,
    /// The status of the running clusters that use the checked directories.
    pub clusters: &'a [ClusterReport],
    /// Whether the steps for the running clusters are shown instead of those for the files.
    pub has_live_priority: bool,
}

impl StateCheckOutcome<'_> {
    pub(super) fn headline(&self) -> Headline {
        Headline::new(
            &self.report,
            self.diagnosis.repair(),
            self.verdict,
            self.live_state(),
            self.other_backup_count,
        )
    }

    /// Renders the complete text report.
    pub(super) fn to_text(&self, verbosity: Verbosity) -> String {
        join_sections([
            self.files_text(&self.headline(), verbosity),
            self.plan.to_text(verbosity),
            self.clusters_text(verbosity),
        ])
    }

    /// Returns the checked path or, if there are several, a comma-separated list of them.
    pub(super) fn displayed_path(&self) -> PathBuf {
        if let [dir] = self.state_dirs.as_slice() {
            return dir.clone();
        }
        let dirs: Vec<_> = self
            .state_dirs
            .iter()
            .map(|dir| dir.to_string_lossy())
            .collect();
        PathBuf::from(dirs.join(", "))
    }

    /// Returns the name by which CI reports tell this cluster from others: its network, or else the
    /// `arguments` that hold it. The name of a selected backup would change with every run.
    pub(super) fn subject(&self, arguments: &[PathBuf]) -> String {
        match &self.report.network {
            Some(network) => network.clone(),
            None => junit::subject_of_paths(arguments),
        }
    }

    /// Returns the JUnit suite for the cluster that was found in `arguments`.
    pub(super) fn to_junit(&self, options: &CheckOptions, arguments: &[PathBuf]) -> TestSuite {
        let suite = junit::verify_suite(&self.report, options.failing_severity());
        let suite = junit::with_verdict(suite, self.verdict, &self.headline().summary);
        junit::with_subject(suite, &self.subject(arguments))
    }

    /// Returns the JSON output, with `live` as the status of the running clusters.
    pub(super) fn to_json<'a, Status: Serialize>(
        &'a self,
        live: &'a Status,
    ) -> VerifyOutput<'a, RenderedPlan, Status> {
        json::verify_output(
            &self.displayed_path(),
            &self.report,
            self.volumes.as_deref(),
            self.ignored_count,
            &self.plan,
            live,
            self.verdict,
        )
    }

    /// Returns the worst state that the running clusters report.
    fn live_state(&self) -> LiveState {
        let worst = self
            .clusters
            .iter()
            .filter_map(ClusterReport::status)
            .map(LiveState::from_status)
            .max();
        let minimum = if self.has_live_priority {
            LiveState::NeedsAttention
        } else {
            LiveState::NoKnownProblem
        };
        worst.map_or(minimum, |worst| worst.max(minimum))
    }

    /// Renders the sections of the text report that precede the next steps.
    fn files_text(&self, headline: &Headline, verbosity: Verbosity) -> String {
        let text_report = TextReport {
            headline,
            path: &self.displayed_path(),
            lock_holder: self.lock_holder.as_ref(),
            live_summary: &self.live_summary(verbosity).unwrap_or_default(),
            report: &self.report,
            repair: self.diagnosis.repair(),
            volumes: self.volumes.as_deref().unwrap_or_default(),
            ignored_count: self.ignored_count,
        };
        text_report.render(verbosity)
    }

    /// Returns one line on the running cluster, if its status would only repeat the errors of the
    /// files.
    fn live_summary(&self, verbosity: Verbosity) -> Option<String> {
        let [cluster] = self.clusters else {
            return None;
        };
        if verbosity == Verbosity::Verbose || self.has_live_priority {
            return None;
        }
        let errors = self
            .report
            .findings
            .iter()
            .filter(|finding| finding.severity == Severity::Error);
        let failed_ids: Vec<&str> = errors
            .filter_map(|finding| finding.place.node.as_deref())
            .collect();
        cluster_status::render_one_line(cluster, &failed_ids)
    }

    /// Renders the section on the running clusters, unless there are none or one line describes them.
    fn clusters_text(&self, verbosity: Verbosity) -> String {
        if self.live_summary(verbosity).is_some() {
            return String::new();
        }
        let text = if self.has_live_priority {
            cluster_status::render_text(self.clusters, verbosity)
        } else {
            cluster_status::render_text_without_steps(self.clusters, verbosity)
        };
        if text.is_empty() {
            text
        } else {
            format!("Running cluster:\n{text}")
        }
    }
}

/// Writes the JUnit and HTML reports that were requested, and then prints the result. `arguments`
/// are the paths as the operator named them.
pub(super) fn write_outcome(
    options: &CheckOptions,
    format: CiFormat,
    outcome: &StateCheckOutcome<'_>,
    arguments: &[PathBuf],
) -> Result<(), Failure> {
    let report = &outcome.report;
    let headline = outcome.headline();
    if let Some(file) = &options.junit {
        junit::write(file, outcome.to_junit(options, arguments))?;
    }

    set_quiet_report(report, &headline);
    if let Some(file) = &options.html {
        let next_steps = outcome.plan.to_text(Verbosity::Normal);
        let full_report = outcome.to_text(Verbosity::Verbose);
        write_report(
            "--html",
            file,
            &html::render_page(&headline, report, &next_steps, &full_report),
        )?;
    }
    print_outcome(format, options.verbosity(), outcome, &headline)
}

/// Prints the result in the format of `--format`.
fn print_outcome(
    format: CiFormat,
    verbosity: Verbosity,
    outcome: &StateCheckOutcome<'_>,
    headline: &Headline,
) -> Result<(), Failure> {
    match format {
        CiFormat::Text => print(&outcome.to_text(verbosity)),
        CiFormat::Json => print_json(&outcome.to_json(&cluster_status::to_json(outcome.clusters))),
        CiFormat::Github => print_for_github(outcome, headline),
    }
}

/// Adds the job summary, and prints the annotations.
pub(super) fn print_for_github(
    outcome: &StateCheckOutcome<'_>,
    headline: &Headline,
) -> Result<(), Failure> {
    let mut findings = outcome.report.findings.clone();
    // The backup of one server is an ordinary input, and the headline counts the checked servers.
    if outcome.report.forecast.is_single_server {
        findings.retain(|finding| !is_shown_by_table(finding));
    }
    github::add_summary(&github::verify_summary(
        headline.word,
        &headline.summary,
        &findings,
    ))?;
    let mut annotations = github::finding_annotations(&findings);
    // Otherwise, the annotations of a failed step would not say why it failed.
    if outcome.verdict != Verdict::Passed && outcome.report.counts().errors == 0 {
        let title = format!("verify: {}", headline.word.as_str());
        let reason = one_line(&headline.summary);
        annotations += &github::render_annotations([(Severity::Error, title, reason)]);
    }
    print_workflow_commands(&annotations)
}
