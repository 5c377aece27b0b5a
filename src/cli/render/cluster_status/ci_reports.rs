//! The status of running clusters for CI systems.

use std::path::Path;

use super::ClusterReport;
use super::text::state_word;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::output::print_workflow_commands;
use crate::cli::render::output_file::write_report;
use crate::cli::render::text::ResultWord;
use crate::cli::render::{github, html, junit};
use crate::report::Severity;

/// The name of the test suite. CI systems track a test by this name, so it is the same for
/// `verify` and `status`.
const REPORT_NAME: &str = "verify";

/// Writes `text` to the JUnit and HTML reports that were requested.
pub(crate) fn write_report_files(
    reports: &[ClusterReport],
    verdict: Verdict,
    text: &str,
    junit_file: Option<&Path>,
    html_file: Option<&Path>,
) -> Result<(), Failure> {
    if let Some(file) = junit_file {
        junit::write(
            file,
            junit::verdict_suite(REPORT_NAME, "cluster", verdict, text),
        )?;
    }
    if let Some(file) = html_file {
        let title = reports
            .first()
            .map_or(result_word(verdict), |report| state_word(report.state()));
        write_report(
            "--html",
            file,
            &html::text_page("status", verdict, title, text),
        )?;
    }
    Ok(())
}

/// Prints `text` as an annotation for GitHub Actions, and appends it to the summary of the job.
pub(crate) fn print_for_github(verdict: Verdict, text: &str) -> Result<(), Failure> {
    let title = format!("status: {}", result_word(verdict));
    github::add_summary(&format!(
        "## {title}\n\n{}\n",
        github::escape_markdown(text)
    ))?;
    let severity = if verdict == Verdict::Passed {
        Severity::Note
    } else {
        Severity::Error
    };
    print_workflow_commands(&github::render_annotations([(
        severity,
        title,
        text.to_owned(),
    )]))
}

fn result_word(verdict: Verdict) -> &'static str {
    let word = match verdict {
        Verdict::Passed => ResultWord::Ok,
        Verdict::Failed => ResultWord::Failed,
        Verdict::Inconclusive => ResultWord::Incomplete,
    };
    word.as_str()
}
