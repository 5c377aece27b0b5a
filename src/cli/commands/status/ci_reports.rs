//! The result of `verify URL` for CI systems.

use std::path::Path;

use super::Answer;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::output::print_workflow_commands;
use crate::cli::render::output_file::{check_distinct_reports, write_report};
use crate::cli::render::{github, html, junit};
use crate::report::Severity;

/// Writes the JUnit and HTML reports that were requested.
pub(crate) fn write_reports(
    answer: &Answer,
    junit_file: Option<&Path>,
    html_file: Option<&Path>,
) -> Result<(), Failure> {
    check_distinct_reports(junit_file, html_file)?;
    if let Some(file) = junit_file {
        junit::write(
            file,
            junit::verdict_suite("verify", "cluster", answer.verdict, &answer.text),
        )?;
    }
    if let Some(file) = html_file {
        write_report(
            "--html",
            file,
            &html::text_page("verify", result_word(answer.verdict), &answer.text),
        )?;
    }
    Ok(())
}

/// Prints an annotation for GitHub Actions, and appends to the summary of the job.
pub(crate) fn print_for_github(answer: &Answer) -> Result<(), Failure> {
    let result = result_word(answer.verdict);
    github::add_summary(&format!(
        "## verify: {result}\n\n{}\n",
        github::escape_markdown(&answer.text)
    ))?;
    let severity = if answer.verdict == Verdict::Passed {
        Severity::Note
    } else {
        Severity::Error
    };
    print_workflow_commands(&github::render_annotations([(
        severity,
        format!("verify: {result}"),
        answer.text.clone(),
    )]))
}

fn result_word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Passed => "OK",
        Verdict::Failed => "FAILED",
        Verdict::Inconclusive => "INCOMPLETE",
    }
}
