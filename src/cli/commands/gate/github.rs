//! The output of `gate` for GitHub Actions.

use std::fmt::Write;

use super::outcome::GateOutcome;
use crate::cli::render::github::{Annotation, render_annotations};
use crate::gate::{ChangeRow, Status, TargetReport};
use crate::report::Severity;
use crate::text::one_line;

/// Returns the annotations, most important first, because GitHub shows only a few.
pub(super) fn annotations(outcome: &GateOutcome<'_>) -> String {
    let severity = if outcome.status() == Status::Passed {
        Severity::Note
    } else {
        Severity::Error
    };
    let verdict = one_line(&outcome.verdict_sentence());
    let mut annotations = vec![(severity, "gate".to_owned(), verdict)];
    annotations.extend(outcome.reports.iter().flat_map(blockers));
    annotations.extend(outcome.reports.iter().flat_map(removed_metrics));
    annotations.extend(outcome.reports.iter().flat_map(warnings));
    for warning in &outcome.copy.warnings {
        let title = format!("{} {}", warning.id, warning.place)
            .trim_end()
            .to_owned();
        annotations.push((Severity::Warning, title, one_line(&warning.message)));
    }
    annotations.extend(outcome.reports.iter().flat_map(notes));

    let mut text = format!(
        "{}{}\n",
        render_annotations(annotations),
        one_line(&outcome.headline())
    );
    for command in outcome.suggested_commands {
        _ = writeln!(text, "Next: {command}");
    }
    text
}

fn blockers(report: &TargetReport) -> impl Iterator<Item = Annotation> {
    report.blockers.iter().map(|blocker| {
        let title = format!("{} {}", report.target, blocker.name);
        let reason = one_line(&report.explain_blocker(blocker));
        (Severity::Error, title, reason)
    })
}

/// Returns the notes about metrics that upstream has removed. They precede the warnings, because
/// nothing else will tell the user that an alert has gone silent.
fn removed_metrics(report: &TargetReport) -> impl Iterator<Item = Annotation> {
    let rows = report.change_rows().into_iter();
    rows.filter(ChangeRow::silences_alerts)
        .map(|row| note(report, &row.to_line()))
}

fn warnings(report: &TargetReport) -> Vec<Annotation> {
    let mut annotations = Vec::new();
    for check in report.untested_checks() {
        let title = format!("{} {}", report.target, check.name);
        let reason = format!("skipped: {}", one_line(&check.detail));
        annotations.push((Severity::Warning, title, reason));
    }
    for warning in &report.warnings {
        annotations.push((Severity::Warning, report.target.clone(), one_line(warning)));
    }
    annotations
}

fn notes(report: &TargetReport) -> impl Iterator<Item = Annotation> {
    let notes = report.notes_except(ChangeRow::silences_alerts).into_iter();
    notes.map(|text| note(report, &text))
}

fn note(report: &TargetReport, text: &str) -> Annotation {
    (Severity::Note, report.target.clone(), one_line(text))
}

/// Returns the outputs for later steps of the job.
pub(super) fn outputs(outcome: &GateOutcome<'_>) -> [(&'static str, String); 2] {
    let failed = outcome
        .reports
        .iter()
        .filter(|report| report.outcome != Status::Passed);
    let failed: Vec<&str> = failed.map(|report| report.target.as_str()).collect();
    [
        ("verdict", outcome.verdict_sentence()),
        ("failed", failed.join(",")),
    ]
}
