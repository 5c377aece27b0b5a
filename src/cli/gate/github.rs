//! The gate's answer for GitHub Actions.

use std::fmt::Write;

use crate::cli::failure::Verdict;
use crate::cli::github::{annotations_of, cell_text, table};
use crate::gate::{Check, Status, TargetReport};
use crate::report::Severity;

use super::outcome::Outcome;

/// The verdict, then an annotation for each check that did not pass, and notes.
pub(super) fn annotations(outcome: &Outcome<'_>) -> String {
    let level = if let Verdict::Fine = outcome.status() { Severity::Note } else { Severity::Error };
    let (mut all, mut notes) = (vec![(level, "gate".to_owned(), outcome.verdict())], Vec::new());
    for report @ TargetReport { target, .. } in outcome.reports {
        // What was skipped has its reason in the check before it.
        let wrong = report.checks.iter().filter(|it| matches!(it.outcome, Status::Failed | Status::Unknown));
        all.extend(wrong.map(|it| (Severity::Error, format!("{target} {}", it.name), it.detail.clone())));
        notes.extend(report.notes().into_iter().map(|note| (Severity::Note, target.clone(), note)));
    }
    all.extend(notes);
    let mut text = annotations_of(all) + &format!("Verdict: {}.\n", outcome.verdict());
    outcome.next.iter().for_each(|command| _ = writeln!(text, "Next: {command}"));
    text
}

/// Outputs for later steps of the job.
pub(super) fn outputs(outcome: &Outcome<'_>) -> [(&'static str, String); 2] {
    let failed = outcome.reports.iter().filter(|report| report.outcome != Status::Passed);
    let failed: Vec<&str> = failed.map(|report| report.target.as_str()).collect();
    [("verdict", outcome.verdict()), ("failed", failed.join(","))]
}

/// The summary of a job, in Markdown.
pub(super) fn summary(outcome: &Outcome<'_>) -> String {
    let mut text = format!("## gate: {}\n", cell_text(&outcome.verdict()));
    text.extend(outcome.reports.iter().map(target));
    if !outcome.next.is_empty() {
        text += "\nNot tried yet:\n\n";
        outcome.next.iter().for_each(|command| _ = writeln!(text, "    {command}"));
    }
    text
}

fn target(report: &TargetReport) -> String {
    let target = cell_text(&report.target);
    let mut text = format!("\n### {target}: {} ({:.1} s)\n\n", report.outcome.word(), report.seconds);
    report.notes().iter().for_each(|note| _ = write!(text, "Note: {}\n\n", cell_text(note)));
    let row = |check: &Check| {
        let seconds = format!("{:.1}", check.seconds);
        [check.outcome.word().to_owned(), check.name.to_string(), seconds, check.detail.clone()]
    };
    text + &table(["Outcome", "Check", "Seconds", "What was seen"], report.checks.iter().map(row))
}
