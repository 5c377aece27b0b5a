//! The summary of `gate` in Markdown, for a pull request or the job summary of GitHub Actions.

use std::fmt::Write;

use super::outcome::GateOutcome;
use super::text::{describe_warning, summarize_state};
use crate::cli::render::github::{escape_markdown, table};
use crate::gate::TargetReport;

/// Renders the verdict and the checks, followed by what is needed to repeat the run.
pub(super) fn render(outcome: &GateOutcome<'_>) -> String {
    let mut text = format!("## gate: {}\n", escape_markdown(&outcome.headline()));
    text.extend(outcome.reports.iter().map(render_checks));

    let date = jiff::Timestamp::now().strftime("%Y-%m-%d %H:%M UTC");
    let mut details = vec![
        format!("Date: {date}"),
        format!(
            "Tested with: op-conductor-init {}",
            env!("CARGO_PKG_VERSION")
        ),
    ];
    for image in outcome.reports.iter().flat_map(|report| &report.images) {
        details.push(format!("Image: {}", image.describe()));
    }
    details.push(format!(
        "State: {}, {}",
        outcome.tested_state,
        summarize_state(outcome.copy)
    ));
    details.extend(outcome.backup_age.map(|age| format!("Backup: {age}")));
    details.extend(outcome.copy.warnings.iter().map(describe_warning));
    for report in outcome.reports {
        let notes = report.notes().into_iter();
        details.extend(notes.map(|note| format!("Note on {}: {note}", report.target)));
    }
    text += "\n### Details\n\n";
    for detail in details {
        _ = writeln!(text, "- {}", escape_markdown(&detail));
    }

    if !outcome.suggested_commands.is_empty() {
        text += "\nNewer releases of op-conductor exist. To test the newest that this program knows:\n\n";
        for command in outcome.suggested_commands {
            _ = writeln!(text, "    {command}");
        }
    }
    text
}

/// Renders the blockers of one target, the table of its checks, and its warnings.
fn render_checks(report: &TargetReport) -> String {
    let mut text = format!(
        "\n### {}: {} ({:.1} s)\n\n",
        escape_markdown(&report.target),
        report.outcome.as_str(),
        report.seconds
    );
    for blocker in &report.blockers {
        _ = writeln!(
            text,
            "**{}:** {}\n",
            escape_markdown(&blocker.name),
            escape_markdown(&report.explain_blocker(blocker))
        );
    }
    if let Some(advice) = report.advice_for_all_changes() {
        _ = writeln!(text, "{}\n", escape_markdown(&advice));
    }
    let rows = report.checks.iter().map(|check| {
        [
            check.outcome.as_str().to_owned(),
            check.name.to_string(),
            format!("{:.1}", check.seconds),
            check.detail.clone(),
        ]
    });
    text += &table(["Outcome", "Check", "Seconds", "Detail"], rows);
    for warning in &report.warnings {
        _ = writeln!(text, "\n**Warning:** {}", escape_markdown(warning));
    }
    text
}
