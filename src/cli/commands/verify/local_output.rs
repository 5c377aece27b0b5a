//! Prints the result of `verify` without an argument, which covers files and running clusters.

use std::path::{Path, PathBuf};
use std::{ptr, slice};

use serde::Serialize;

use super::local_host::{HostOutcome, UncheckedFiles};
use super::output::StateCheckOutcome;
use super::text::{join_sections, set_quiet_report};
use crate::cli::commands::running_cluster::{NO_FILES_CHECKED, worst_verdict};
use crate::cli::failure::{ErrorJson, Failure, Verdict};
use crate::cli::render::actions::RenderedPlan;
use crate::cli::render::cluster_status::{self, ClusterReport};
use crate::cli::render::findings::all_findings_text;
use crate::cli::render::github::CiFormat;
use crate::cli::render::json;
use crate::cli::render::output::{print, print_json};
use crate::cli::render::text::{ResultWord, result_line, wrap};
use crate::cli::render::verbosity::Verbosity;
use crate::report::{FindingId, Severity};
use crate::text::one_line;
use crate::verify::Report;

/// The situation in the JSON output, if files have passed and the verdict is that of the clusters.
const FILES_HAVE_NO_ERRORS: &str = "The state files have no errors. See `live`.";

/// Prints the result as text or JSON.
pub(super) fn print_outcome(
    outcome: &HostOutcome<'_>,
    format: CiFormat,
    verbosity: Verbosity,
) -> Result<(), Failure> {
    if format == CiFormat::Json {
        return print_as_json(outcome);
    }
    if let Some(files) = outcome.checked.first()
        && files.verdict == Verdict::Failed
    {
        set_quiet_report(&files.report, &files.headline());
    }
    print(&render_text(outcome, verbosity))
}

/// Renders the report of the files that have failed, then the status of the remaining clusters,
/// and last a summary of the remaining files.
fn render_text(outcome: &HostOutcome<'_>, verbosity: Verbosity) -> String {
    let (failed, passed): (Vec<_>, Vec<_>) = outcome
        .checked
        .iter()
        .partition(|files| files.verdict == Verdict::Failed);

    let mut sections: Vec<String> = failed
        .iter()
        .map(|files| files.to_text(verbosity))
        .collect();
    if failed.is_empty() {
        if outcome.verdict() != worst_verdict(outcome.clusters) {
            sections.push(result_line(
                ResultWord::Incomplete,
                "state files could not be read",
            ));
        }
        sections.push(cluster_status::render_text(outcome.clusters, verbosity));
    } else {
        for cluster in outcome.clusters {
            let mut reported = failed.iter().flat_map(|files| files.clusters);
            if cluster.verdict() == Verdict::Failed
                && !reported.any(|other| ptr::eq(other, cluster))
            {
                let status = cluster_status::render_text(slice::from_ref(cluster), verbosity);
                sections.push(format!("Another cluster of this host:\n{status}"));
            }
        }
    }
    sections.extend(passed.iter().map(|files| passed_text(files, verbosity)));
    sections.push(outcome.unchecked.iter().map(unchecked_line).collect());
    join_sections(sections)
}

/// Renders one line for files that have passed, followed by their warnings and by the note that
/// their pages were not checked.
fn passed_text(files: &StateCheckOutcome<'_>, verbosity: Verbosity) -> String {
    let mut findings = files.report.findings.clone();
    if verbosity == Verbosity::Normal {
        findings.retain(|finding| {
            finding.severity > Severity::Note || finding.is(FindingId::BusyLogNotChecked)
        });
    }
    let mut text = format!(
        "State files: no errors in {}",
        one_line(&files.displayed_path().to_string_lossy())
    );
    if files.ignored_count > 0 {
        text += &format!(" ({} hidden by --ignore)", files.ignored_count);
    }
    text + "\n" + &all_findings_text(&findings)
}

fn unchecked_line(files: &UncheckedFiles) -> String {
    let place = match &files.dir {
        Some(dir) => format!("in {}", dir.display()),
        None => "of an op-conductor".to_owned(),
    };
    let text = format!("the state files {place} ({})", files.reason);
    wrap("Not checked: ", 2, &one_line(&text))
}

/// The JSON output of `verify`, with the keys that describe the whole host.
#[derive(Serialize)]
struct HostJson<T> {
    #[serde(flatten)]
    output: T,
    local_files: Vec<LocalFilesJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<ErrorJson>,
}

/// The result for the local files of one cluster, or for a directory that was not checked.
#[derive(Serialize)]
struct LocalFilesJson {
    state_dirs: Vec<String>,
    verdict: Verdict,
    not_checked: Option<String>,
}

/// Prints the JSON output. It has room for one report of files, which is the worst one.
fn print_as_json(outcome: &HostOutcome<'_>) -> Result<(), Failure> {
    let verdict = outcome.verdict();
    let live = cluster_status::to_json(outcome.clusters);
    let no_report = Report::from_findings(Vec::new());
    let no_files = RenderedPlan::without_steps(NO_FILES_CHECKED);
    let no_repair = RenderedPlan::without_steps(FILES_HAVE_NO_ERRORS);

    let mut output = match outcome.checked.first() {
        Some(files) => {
            let plan = if files.verdict == Verdict::Failed {
                &files.plan
            } else {
                &no_repair
            };
            json::verify_output(
                &files.displayed_path(),
                &files.report,
                None,
                files.ignored_count,
                plan,
                &live,
                verdict,
            )
        }
        None => json::verify_output(
            Path::new(""),
            &no_report,
            None,
            0,
            &no_files,
            &live,
            verdict,
        ),
    };
    // Scripts read the health of the running cluster from `outlook`.
    output = output.with_forecast(&no_report.forecast);
    let worst_cluster = outcome.clusters.first();
    if let Some(status) = worst_cluster.and_then(ClusterReport::status) {
        output = output.with_running_outlook(status);
    }
    print_json(&HostJson {
        output,
        local_files: local_files_json(outcome),
        error: worst_cluster.and_then(ClusterReport::connection_error),
    })
}

fn local_files_json(outcome: &HostOutcome<'_>) -> Vec<LocalFilesJson> {
    let checked = outcome.checked.iter().map(|files| LocalFilesJson {
        state_dirs: path_strings(&files.state_dirs),
        verdict: files.verdict,
        not_checked: None,
    });
    let unchecked = outcome.unchecked.iter().map(|files| LocalFilesJson {
        state_dirs: path_strings(files.dir.as_slice()),
        verdict: Verdict::Inconclusive,
        not_checked: Some(files.reason.to_string()),
    });
    checked.chain(unchecked).collect()
}

fn path_strings(dirs: &[PathBuf]) -> Vec<String> {
    dirs.iter().map(|dir| dir.display().to_string()).collect()
}
