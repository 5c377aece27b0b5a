//! The status of running clusters for CI systems.

use std::path::Path;

use jiff::Timestamp;
use quick_junit::TestSuite;

use super::ClusterReport;
use super::facts::{Fact, facts_as_html, format_date};
use super::text::{render_text, state_word};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::output::print_workflow_commands;
use crate::cli::render::output_file::write_report;
use crate::cli::render::text::ResultWord;
use crate::cli::render::verbosity::Verbosity;
use crate::cli::render::{github, html, junit};
use crate::report::Severity;
use crate::report::junit::test_case;

/// The name of the test suite. CI systems track a test by this name, so it is the same for
/// `verify` and `status`.
const REPORT_NAME: &str = "verify";

/// Writes a JUnit report with a test case for each cluster. The case has the name of its cluster, so
/// that CI systems can merge the reports of several chains.
pub(crate) fn write_junit(
    file: &Path,
    reports: &[ClusterReport],
    verbosity: Verbosity,
) -> Result<(), Failure> {
    let mut suite = TestSuite::new(REPORT_NAME);
    for report in reports {
        let text = render_text(std::slice::from_ref(report), verbosity);
        let status = junit::case_status(report.verdict());
        suite.add_test_case(test_case(REPORT_NAME, &report.name, status, &text));
    }
    junit::write(file, suite)
}

/// Writes `text` as an HTML report, below the date and each cluster's chain and head.
pub(crate) fn write_html(
    file: &Path,
    reports: &[ClusterReport],
    verdict: Verdict,
    text: &str,
) -> Result<(), Failure> {
    let title = reports
        .first()
        .map_or(result_word(verdict), |report| state_word(report.state()));
    let mut facts = vec![Fact::new("Date", [format_date(Timestamp::now())])];
    for report in reports {
        let chain = report.observations().map(|observations| observations.chain);
        let head = report.status().and_then(|status| status.head);
        facts.push(Fact::for_chain(&report.name, &chain.unwrap_or_default()));
        facts.push(Fact::for_block(
            "Unsafe head",
            head.map(|head| (head.number, head.hash)),
        ));
    }
    let body = format!(
        "{}</header>\n<main>\n{}\n",
        facts_as_html(&facts),
        html::preformatted(text)
    );
    write_report("--html", file, &html::page("status", verdict, title, &body))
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
