//! The summary of `gate` in Markdown, for a pull request or the job summary of GitHub Actions.

use std::fmt::Write;

use super::outcome::GateOutcome;
use super::parts::{
    CHANGES_HEADER, CHANGES_TITLE, Field, ReportParts, TESTED_TITLE, UNTESTED_TITLE, change_cells,
    describe_warning,
};
use crate::cli::render::github::{escape_markdown, table};
use crate::gate::TargetReport;

/// Renders the verdict, and for each target its problems, the three parts and the checks.
pub(super) fn render(outcome: &GateOutcome<'_>) -> String {
    let mut blocks = vec![format!(
        "## gate: {}\n",
        escape_markdown(&outcome.headline())
    )];
    for warning in &outcome.copy.warnings {
        blocks.push(paragraph(&describe_warning(warning)));
    }

    let has_several_targets = outcome.reports.len() > 1;
    let heading = if has_several_targets { "####" } else { "###" };
    for report in outcome.reports {
        if has_several_targets {
            let target = escape_markdown(&report.target);
            blocks.push(format!("### {target}: {}\n", report.outcome.as_str()));
        }
        blocks.extend(problems(report));

        let parts = ReportParts::new(outcome, report);
        blocks.push(format!("{heading} {TESTED_TITLE}\n"));
        blocks.push(field_list(&parts.tested));
        blocks.push(format!("{heading} {CHANGES_TITLE}\n"));
        blocks.extend(changes(&parts));
        if !parts.untested.is_empty() {
            blocks.push(format!("{heading} {UNTESTED_TITLE}\n"));
            blocks.push(list(&parts.untested));
        }
        blocks.push(format!("{heading} Checks\n"));
        blocks.push(check_table(report));
        blocks.push(list(&report.routine_notes()));
    }

    if !outcome.suggested_commands.is_empty() {
        blocks.push(paragraph(
            "Newer releases of op-conductor exist. To test the newest that this program knows:",
        ));
        for command in outcome.suggested_commands {
            blocks.push(format!("    {command}\n"));
        }
    }
    blocks.retain(|block| !block.is_empty());
    blocks.join("\n")
}

/// Renders a paragraph for each blocker and each warning of a target.
fn problems(report: &TargetReport) -> Vec<String> {
    let mut paragraphs = Vec::new();
    for blocker in &report.blockers {
        paragraphs.push(labelled(&blocker.name, &report.explain_blocker(blocker)));
    }
    paragraphs.extend(report.advice_for_all_changes().as_deref().map(paragraph));
    for warning in &report.warnings {
        paragraphs.push(labelled("Warning", warning));
    }
    paragraphs
}

/// Renders the blocks of the part about changes.
fn changes(parts: &ReportParts) -> Vec<String> {
    let mut blocks = Vec::new();
    if !parts.changes.is_empty() {
        blocks.push(table(
            CHANGES_HEADER,
            parts.changes.iter().map(change_cells),
        ));
    }
    blocks.push(paragraph(&parts.change_remarks.join(" ")));

    let mut facts = field_list(&parts.release_facts);
    if let Some(Field { label, lines }) = &parts.rollback_obstacles {
        _ = writeln!(facts, "- **{}:**", escape_markdown(label));
        for line in lines {
            _ = writeln!(facts, "  - {}", escape_markdown(line));
        }
    }
    blocks.push(facts);
    blocks
}

/// Renders the checks up to the one that ended the run.
fn check_table(report: &TargetReport) -> String {
    let rows = report.reached_checks().iter().map(|check| {
        [
            check.outcome.as_str().to_owned(),
            check.name.to_string(),
            format!("{:.1}", check.seconds),
            check.detail.clone(),
        ]
    });
    table(["Outcome", "Check", "Seconds", "Detail"], rows)
}

fn field_list(fields: &[Field]) -> String {
    let items = fields
        .iter()
        .map(|field| format!("- {}", labelled(&field.label, &field.lines.join("; "))));
    items.collect()
}

fn list(items: &[String]) -> String {
    let items = items.iter().map(|item| format!("- {}", paragraph(item)));
    items.collect()
}

fn labelled(label: &str, text: &str) -> String {
    format!("**{}:** {}", escape_markdown(label), paragraph(text))
}

fn paragraph(text: &str) -> String {
    escape_markdown(text) + "\n"
}
