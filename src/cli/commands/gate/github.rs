//! The output of `gate` for GitHub Actions.

use std::fmt::Write;

use super::outcome::GateOutcome;
use crate::cli::render::github::render_annotations;
use crate::gate::Status;
use crate::report::Severity;
use crate::text::one_line;

/// Returns the annotations, most important first, because GitHub shows only a few.
pub(super) fn annotations(outcome: &GateOutcome<'_>) -> String {
    let mut annotations = Vec::new();
    for report in outcome.reports {
        for blocker in &report.blockers {
            annotations.push((
                Severity::Error,
                format!("{} {}", report.target, blocker.name),
                one_line(&report.explain_blocker(blocker)),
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
