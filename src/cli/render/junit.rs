//! Renders findings and failures as JUnit XML, for CI systems.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Context;
use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus, TestSuite};

use super::github::message_with_hint;
use super::output_file::write_report;
use crate::cli::failure::{Failure, Verdict};
use crate::report::junit::{test_case, to_xml};
use crate::report::{Finding, Severity};
use crate::text::one_line;
use crate::verify::Report;

/// Returns a suite with a test case for each finding, and one for each server without findings.
/// Findings below the severity `fail_on` pass, and appear only in the output of their test case.
pub(crate) fn verify_suite(report: &Report, fail_on: Severity) -> TestSuite {
    let mut suite = TestSuite::new("verify");

    // CI systems track a test case by its name. The name therefore has no log index, which changes
    // between runs, and repeats on the same server are numbered instead.
    let mut occurrences = BTreeMap::<(Option<&str>, String), u64>::new();
    for finding in &report.findings {
        let file = finding.place.file.as_deref().unwrap_or_default();
        let mut name = format!("{} {file}", finding.id).trim_end().to_owned();
        let occurrence = occurrences
            .entry((finding.place.node.as_deref(), name.clone()))
            .or_default();
        *occurrence += 1;
        if *occurrence > 1 {
            name += &format!(" ({occurrence})");
        }
        suite.add_test_case(finding_case(finding, &name, fail_on));
    }

    for node in &report.nodes {
        let has_findings = report
            .findings
            .iter()
            .any(|finding| finding.place.node.as_deref() == Some(node.id.as_str()));
        if !has_findings {
            suite.add_test_case(test_case(
                &node.id,
                "nothing found",
                TestCaseStatus::success(),
                "",
            ));
        }
    }
    suite
}

/// Returns the test case of a finding. Its class is the server, or else `cluster`.
fn finding_case(finding: &Finding, name: &str, fail_on: Severity) -> TestCase {
    let mut description = format!("{}: ", finding.severity);
    let location = one_line(&finding.place.to_string());
    if !location.is_empty() {
        description += &format!("{location}: ");
    }
    description += &message_with_hint(finding);

    let mut status = TestCaseStatus::success();
    if finding.severity >= fail_on {
        status = TestCaseStatus::non_success(NonSuccessKind::Failure);
        status.set_type(finding.id);
    }
    let class = finding.place.node.as_deref().unwrap_or("cluster");
    let mut test_case = test_case(class, name, status, &one_line(&finding.message));
    test_case.status.set_description(description.as_str());
    test_case.set_system_out(description);
    test_case
}

/// Returns the suite of a run that failed before it had a result. A refusal is a JUnit failure, and
/// anything else is a JUnit error.
pub(crate) fn failure_suite(suite_name: &str, failure: &Failure) -> TestSuite {
    verdict_suite(suite_name, "state", failure.verdict(), &failure.to_string())
}

/// Returns a suite with a single test case, for a result that has no findings.
pub(crate) fn verdict_suite(
    suite_name: &str,
    case_name: &str,
    verdict: Verdict,
    text: &str,
) -> TestSuite {
    let mut suite = TestSuite::new(suite_name);
    suite.add_test_case(test_case(suite_name, case_name, case_status(verdict), text));
    suite
}

/// Adds a test case with the `verdict` and its `reason`, unless the cases of `suite` already show it.
pub(crate) fn with_verdict(mut suite: TestSuite, verdict: Verdict, reason: &str) -> TestSuite {
    if verdict != Verdict::Passed && suite.failures + suite.errors == 0 {
        let status = case_status(verdict);
        suite.add_test_case(test_case("cluster", "verdict", status, &one_line(reason)));
    }
    suite
}

/// Prefixes the names of `suite` and of its classes with `subject`, such as a network. CI systems
/// merge reports by these names, so the reports of different chains must not share them.
pub(crate) fn with_subject(mut suite: TestSuite, subject: &str) -> TestSuite {
    let subject = one_line(subject);
    suite.name = format!("{subject}: {}", suite.name.as_str()).into();
    for case in &mut suite.test_cases {
        let class = case.classname.as_ref().map_or("", |class| class.as_str());
        case.set_classname(format!("{subject}: {class}"));
    }
    suite
}

/// Returns the subject of a report on the state in `paths`, for state that names no network.
pub(crate) fn subject_of_paths(paths: &[PathBuf]) -> String {
    let names: Vec<_> = paths.iter().map(|path| path.to_string_lossy()).collect();
    names.join(", ")
}

/// Returns the status of a test case that has this `verdict`.
pub(crate) fn case_status(verdict: Verdict) -> TestCaseStatus {
    match verdict {
        Verdict::Passed => TestCaseStatus::success(),
        Verdict::Failed => TestCaseStatus::non_success(NonSuccessKind::Failure),
        Verdict::Inconclusive => TestCaseStatus::non_success(NonSuccessKind::Error),
    }
}

/// Returns the XML of a report with one suite.
pub(crate) fn render(suite: TestSuite) -> anyhow::Result<String> {
    to_xml("op-conductor-init", [suite]).context("--junit")
}

/// Writes a report with one suite.
pub(crate) fn write(path: &Path, suite: TestSuite) -> Result<(), Failure> {
    write_all(path, vec![suite])
}

/// Writes a report with several suites.
pub(crate) fn write_all(path: &Path, suites: Vec<TestSuite>) -> Result<(), Failure> {
    let xml = to_xml("op-conductor-init", suites).context("--junit");
    write_report("--junit", path, &xml.map_err(Failure::new)?)
}
