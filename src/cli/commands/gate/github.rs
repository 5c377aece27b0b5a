//! The output of `gate` for GitHub Actions.

use std::fmt::Write;

use super::outcome::GateOutcome;
use super::text::describe_warning;
use crate::cli::render::github::{escape_markdown, render_annotations, table};
use crate::gate::{Status, TargetReport};
use crate::report::Severity;
use crate::text::one_line;

/// Returns the annotations, most important first, because GitHub shows only a few.
pub(super) fn annotations(outcome: &GateOutcome<'_>) -> String {
    let mut annotations = Vec::new();
    for report in outcome.reports {
        if let Some(check) = report.decisive_check() {
            annotations.push((
                Severity::Error,
                format!("{} {}", report.target, check.name),
                one_line(&check.detail),
            ));
        }
        for check in report.untested_checks() {
            let title = format!("{} {}", report.target, check.name);
            annotations.push((
                Severity::Warning,
                title,
                format!("skipped: {}", one_line(&check.detail)),
            ));
        }
        for warning in &report.warnings {
            annotations.push((Severity::Warning, report.target.clone(), one_line(warning)));
        }
        annotations.extend(
            report
                .notes()
                .into_iter()
                .map(|note| (Severity::Note, report.target.clone(), one_line(&note))),
        );
    }
    for warning in &outcome.copy.warnings {
        let title = format!("{} {}", warning.id, warning.place)
            .trim_end()
            .to_owned();
        annotations.push((Severity::Warning, title, one_line(&warning.message)));
    }
    annotations.sort_by_key(|(severity, _, _)| std::cmp::Reverse(*severity));

    let severity = if outcome.status() == Status::Passed {
        Severity::Note
    } else {
        Severity::Error
    };
    annotations.insert(
        0,
        (
            severity,
            "gate".to_owned(),
            one_line(&outcome.verdict_sentence()),
        ),
    );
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

/// Returns the job summary, in Markdown.
pub(super) fn summary(outcome: &GateOutcome<'_>) -> String {
    let mut text = format!(
        "## gate: {}\n",
        escape_markdown(&outcome.verdict_sentence())
    );
    for warning in &outcome.copy.warnings {
        _ = writeln!(text, "\n{}", escape_markdown(&describe_warning(warning)));
    }
    text.extend(outcome.reports.iter().map(target_summary));
    if !outcome.suggested_commands.is_empty() {
        text += "\nTo test a release that cannot be built from source, use its image:\n\n";
        for command in outcome.suggested_commands {
            _ = writeln!(text, "    {command}");
        }
    }
    text
}

/// Renders the notes and the table of checks of one target, in Markdown.
fn target_summary(report: &TargetReport) -> String {
    let target = escape_markdown(&report.target);
    let mut text = format!(
        "\n### {target}: {} ({:.1} s)\n\n",
        report.outcome.as_str(),
        report.seconds
    );
    for image in &report.images {
        _ = write!(text, "Image: {}\n\n", escape_markdown(&image.describe()));
    }
    for warning in &report.warnings {
        _ = write!(text, "Warning: {}\n\n", escape_markdown(warning));
    }
    for note in report.notes() {
        _ = write!(text, "Note: {}\n\n", escape_markdown(&note));
    }
    let rows = report.checks.iter().map(|check| {
        [
            check.outcome.as_str().to_owned(),
            check.name.to_string(),
            format!("{:.1}", check.seconds),
            check.detail.clone(),
        ]
    });
    text + &table(["Outcome", "Check", "Seconds", "Detail"], rows)
}
