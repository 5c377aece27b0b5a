//! Findings as JUnit's XML, for CI.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Context;
use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus, TestSuite};

use super::github::with_hint;
use super::output_file::write_report;
use crate::cli::failure::{Failure, REFUSED, Verdict};
use crate::report::junit::{case, xml};
use crate::report::{Finding, Severity};
use crate::verify::Report as Verified;

/// A suite with a case for each finding, and one for each server without any. Findings below `fails_from` pass, and are
/// reported on the case's standard output.
pub(crate) fn suite(report: &Verified, fails_from: Severity) -> TestSuite {
    let mut suite = TestSuite::new("verify");
    // A name stays the same from run to run: what is at an index today is at another one tomorrow.
    let mut seen = BTreeMap::<(Option<&str>, String), u64>::new();
    for finding in &report.findings {
        let file = finding.place.file.as_deref().unwrap_or_default();
        let name = format!("{} {file}", finding.id).trim_end().to_owned();
        let number = seen
            .entry((finding.place.node.as_deref(), name.clone()))
            .or_default();
        *number += 1;
        let name = if *number == 1 {
            name
        } else {
            format!("{name} ({number})")
        };
        suite.add_test_case(of_finding(finding, &name, fails_from));
    }
    let found = |id: &str| {
        report
            .findings
            .iter()
            .any(|finding| finding.place.node.as_deref() == Some(id))
    };
    for node in report.nodes.iter().filter(|node| !found(&node.id)) {
        suite.add_test_case(case(
            &node.id,
            "nothing found",
            TestCaseStatus::success(),
            "",
        ));
    }
    suite
}

fn of_finding(finding: &Finding, name: &str, fails_from: Severity) -> TestCase {
    let place = finding.place.to_string();
    let place = if place.is_empty() {
        place
    } else {
        format!("{place}: ")
    };
    let words = format!("{}: {place}{}", finding.severity, with_hint(finding));
    let mut status = TestCaseStatus::success();
    if finding.severity >= fails_from {
        status = TestCaseStatus::non_success(NonSuccessKind::Failure);
        status.set_type(finding.id).set_description(words.as_str());
    }
    let mut case = case(
        finding.place.node.as_deref().unwrap_or("cluster"),
        name,
        status,
        &finding.message,
    );
    case.set_system_out(words);
    case
}

/// A suite whose only case says why nothing was looked at: a failure when that speaks against the state.
pub(crate) fn failed(name: &str, failure: &Failure) -> TestSuite {
    let verdict = if failure.exit_code() == REFUSED {
        Verdict::Bad
    } else {
        Verdict::Inconclusive
    };
    of_verdict(name, "state", verdict, &failure.to_string())
}

/// Returns a suite with a single case, for a result that has no findings.
pub(crate) fn of_verdict(name: &str, case_name: &str, verdict: Verdict, text: &str) -> TestSuite {
    let status = match verdict {
        Verdict::Fine => TestCaseStatus::success(),
        Verdict::Bad => TestCaseStatus::non_success(NonSuccessKind::Failure),
        Verdict::Inconclusive => TestCaseStatus::non_success(NonSuccessKind::Error),
    };
    let mut suite = TestSuite::new(name);
    suite.add_test_case(case(name, case_name, status, text));
    suite
}

/// Returns the XML of a report with one suite.
pub(crate) fn render(suite: TestSuite) -> anyhow::Result<String> {
    xml("op-conductor-init", [suite]).context("--junit")
}

/// Writes a report of one suite.
pub(crate) fn write(file: &Path, suite: TestSuite) -> Result<(), Failure> {
    write_report("--junit", file, &render(suite).map_err(Failure::unable)?)
}
