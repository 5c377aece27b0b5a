//! The text output of `gate`.

use std::fmt::Write;

use super::outcome::{GateOutcome, is_cause_in_headline};
use super::parts::{
    CHANGES_HEADER, CHANGES_TITLE, Field, ReportParts, TESTED_TITLE, UNTESTED_TITLE, change_cells,
    describe_warning,
};
use crate::cli::render::text::{bullet_list, table, wrap, wrapped_table};
use crate::cli::render::verbosity::Verbosity;
use crate::gate::{BlockerKind, Check, StateCopy, Status, TargetReport};
use crate::text::one_line;

/// The column at which the detail of a check starts.
const DETAIL_COLUMN: usize = 18;

/// Renders the complete output, which begins and ends with the verdict.
pub(super) fn render(outcome: &GateOutcome<'_>, verbosity: Verbosity) -> String {
    let headline = one_line(&outcome.headline()) + "\n";
    let mut blocks = vec![headline.clone(), state_notices(outcome.copy, verbosity)];
    for report in outcome.reports {
        let parts = ReportParts::new(outcome, report);
        let mut heading = String::new();
        if outcome.reports.len() > 1 {
            let target = one_line(&report.target);
            heading = format!("== {target}: {} ==\n", report.outcome.as_str());
        }
        blocks.push(heading + &problems(report, verbosity));
        blocks.push(tested_part(&parts, report, verbosity));
        blocks.push(changes_part(&parts));
        if !parts.untested.is_empty() {
            let list = bullet_list("  ", &parts.untested);
            blocks.push(format!("{UNTESTED_TITLE}\n{list}"));
        }
    }
    blocks.extend([help_text(outcome), suggestions(outcome), headline]);
    blocks.retain(|block| !block.is_empty());
    blocks.join("\n")
}

/// Renders `verify`'s warnings about the state, and the addresses that differ in the test copy.
fn state_notices(copy: &StateCopy, verbosity: Verbosity) -> String {
    let mut text = String::new();
    for warning in &copy.warnings {
        text += &wrap("", 2, &describe_warning(warning));
    }
    if verbosity == Verbosity::Verbose && !copy.moved.is_empty() {
        text += "Addresses replaced in the test copy:\n";
        let rows = copy.moved.iter().map(|server| {
            vec![
                server.id.clone(),
                server.from.clone(),
                server.reason.to_owned(),
            ]
        });
        text += &table(&["SERVER", "ADDRESS", "REASON"], rows);
    }
    text
}

/// Renders the check that ended the run, the breaking changes with the flags that accept them, and
/// the warnings.
fn problems(report: &TargetReport, verbosity: Verbosity) -> String {
    let mut text = String::new();
    if verbosity == Verbosity::Verbose || !is_cause_in_headline(report) {
        text.extend(report.decisive_check().map(check_row));
    }
    let label = format!("  {} breaking change: ", status_symbol(Status::Failed));
    for change in report.blockers_of(BlockerKind::BreakingChange) {
        text += &wrap(&label, 4, &report.explain_blocker(change));
    }
    if let Some(advice) = report.advice_for_all_changes() {
        text += &wrap("  ", 4, &advice);
    }
    for warning in &report.warnings {
        text += &wrap("  warning: ", 4, warning);
    }
    text
}

fn tested_part(parts: &ReportParts, report: &TargetReport, verbosity: Verbosity) -> String {
    let mut text = format!("{TESTED_TITLE}\n");
    text.extend(parts.tested.iter().map(field_text));

    let passed = report
        .checks
        .iter()
        .filter(|check| check.outcome == Status::Passed);
    if verbosity == Verbosity::Verbose {
        text.extend(passed.map(check_row));
        for note in report.routine_notes() {
            text += &wrap("  note: ", 4, &note);
        }
    } else {
        let names = Vec::from_iter(passed.map(|check| check.name.as_ref()));
        if !names.is_empty() {
            text += &wrap("    ", 4, &names.join(", "));
        }
    }
    if let Some(kept) = &report.kept {
        _ = writeln!(
            text,
            "  kept: docker ps --all --filter label=op-conductor-init.cluster={kept}"
        );
    }
    text
}

fn changes_part(parts: &ReportParts) -> String {
    let mut text = format!("{CHANGES_TITLE}\n");
    if !parts.changes.is_empty() {
        let rows = parts.changes.iter().map(change_cells);
        text += &wrapped_table("  ", CHANGES_HEADER, rows);
        text += "\n";
    }
    text += &wrap("  ", 2, &parts.change_remarks.join(" "));
    text.extend(parts.release_facts.iter().map(field_text));
    if let Some(Field { label, lines }) = &parts.rollback_obstacles {
        text += &format!("  {label}:\n{}", bullet_list("    ", lines));
    }
    text
}

fn field_text(field: &Field) -> String {
    let mut prefix = format!("  {}: ", field.label);
    let mut text = String::new();
    for line in &field.lines {
        text += &wrap(&prefix, 4, line);
        prefix = "    ".to_owned();
    }
    text
}

/// Renders where to find help for the first failure.
fn help_text(outcome: &GateOutcome<'_>) -> String {
    let Some(command) = outcome.help_command() else {
        return String::new();
    };
    let mut text = format!("For help, run: {command}\n");
    if outcome.reports.iter().any(|report| report.logs.is_some()) {
        let place = match outcome.html_path {
            Some(path) => one_line(&path.to_string_lossy()),
            None => "the HTML report, which --html writes".to_owned(),
        };
        _ = writeln!(text, "The full logs are in {place}.");
    }
    text
}

/// Renders the commands that test newer releases.
fn suggestions(outcome: &GateOutcome<'_>) -> String {
    let mut text = String::new();
    if !outcome.suggested_commands.is_empty() {
        text +=
            "Newer releases of op-conductor exist. To test the newest that this program knows:\n";
        for command in outcome.suggested_commands {
            _ = writeln!(text, "  {command}");
        }
    }
    text
}

/// Renders the symbol, the name and the wrapped detail of one check in aligned columns.
fn check_row(check: &Check) -> String {
    let label = format!("  {} {:<14}", status_symbol(check.outcome), check.name);
    let detail = match check.outcome {
        Status::Passed => check.detail.clone(),
        status => format!("{}: {}", status.as_str(), check.detail),
    };
    wrap(&label, DETAIL_COLUMN, &detail)
}

/// Returns a symbol that shows the status without colour.
pub(super) const fn status_symbol(status: Status) -> &'static str {
    match status {
        Status::Passed => "\u{2713}",
        Status::Failed => "\u{2717}",
        Status::Skipped => "-",
        Status::Unknown => "?",
    }
}
