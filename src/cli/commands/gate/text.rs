//! The text output of `gate`.

use std::fmt::Write;

use super::outcome::{GateOutcome, short_name};
use crate::cli::render::text::{pluralize, table, wrap};
use crate::gate::{Check, StateCopy, Status, TargetReport};
use crate::report::Finding;
use crate::text::one_line;

/// The column at which the detail of a check starts.
const DETAIL_COLUMN: usize = 18;

/// Renders the complete output.
pub(super) fn render(outcome: &GateOutcome<'_>) -> String {
    let mut text = format!(
        "{}\n\n{}",
        one_line(&outcome.headline()),
        describe_state(outcome.copy)
    );
    for report in outcome.reports {
        text += &target_heading(report);
        text.extend(
            report
                .reached_checks()
                .iter()
                .map(|check| check_row(None, check)),
        );
        text += &target_details(report);
    }
    text + &follow_up_text(outcome)
}

/// Renders the end of the output on a terminal, where the state and the checks were shown during
/// the run.
pub(super) fn render_after_progress(outcome: &GateOutcome<'_>) -> String {
    let mut text = format!("\n{}\n", one_line(&outcome.headline()));
    for report in outcome.reports {
        text += &target_heading(report);
        text.extend(report.decisive_check().map(|check| check_row(None, check)));
        text += &target_details(report);
    }
    text + &follow_up_text(outcome)
}

/// Describes the servers and the unsafe head of the state under test.
pub(super) fn summarize_state(copy: &StateCopy) -> String {
    let members = &copy.members;
    let head = match (&copy.head, &copy.head_error) {
        (Some((head, _)), _) => format!("unsafe head {}", head.number),
        (None, Some(_)) => "undecodable unsafe head".to_owned(),
        (None, None) => "no unsafe head (op-conductor runs with --paused)".to_owned(),
    };
    let servers = pluralize(members.servers.len() as u64, "server", "servers");
    let voters = pluralize(members.voters().count() as u64, "voter", "voters");
    format!("{servers} ({voters}), {head}")
}

/// Describes the state under test, with `verify`'s warnings.
pub(super) fn describe_state(copy: &StateCopy) -> String {
    let mut text = format!("State: {}\n", summarize_state(copy));

    if !copy.moved.is_empty() {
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
    if !copy.warnings.is_empty() {
        text += "\n";
        text.extend(
            copy.warnings
                .iter()
                .map(|warning| wrap("", 2, &describe_warning(warning))),
        );
    }
    text
}

/// Describes a warning about the state in one line.
pub(super) fn describe_warning(warning: &Finding) -> String {
    let location = warning.place.to_string();
    let separator = if location.is_empty() { "" } else { ": " };
    format!(
        "warning[{}]: {location}{separator}{}",
        warning.id, warning.message
    )
}

fn target_heading(report: &TargetReport) -> String {
    format!(
        "\n{}: {} ({:.1} s)\n",
        one_line(&report.target),
        report.outcome.as_str(),
        report.seconds
    )
}

/// Renders the checks that were not reached, the images and the notes of a target.
fn target_details(report: &TargetReport) -> String {
    let mut text = String::new();
    let unreached: Vec<&str> = report.checks[report.reached_checks().len()..]
        .iter()
        .map(|check| check.name.as_ref())
        .collect();
    if !unreached.is_empty() {
        text += &row(
            status_symbol(Status::Skipped),
            "skipped",
            &unreached.join(", "),
        );
    }
    for image in &report.images {
        text += &wrap("  image: ", 4, &image.to_string());
        for detail in image.details() {
            _ = writeln!(text, "    {}", one_line(&detail));
        }
    }
    for warning in &report.warnings {
        text += &wrap("  warning: ", 4, warning);
    }
    for note in report.notes() {
        text += &wrap("  note: ", 4, &note);
    }
    if let Some(kept) = &report.kept {
        _ = writeln!(
            text,
            "  kept: docker ps --all --filter label=op-conductor-init.cluster={kept}"
        );
    }
    text
}

/// Renders where to find help for the first failed check, and the suggested commands.
fn follow_up_text(outcome: &GateOutcome<'_>) -> String {
    let mut text = String::new();
    let failed = outcome
        .reports
        .iter()
        .flat_map(|report| &report.checks)
        .find(|check| check.outcome == Status::Failed);
    if let Some(check) = failed {
        _ = writeln!(
            text,
            "\nFor help, run: op-conductor-init explain gate {}",
            check.name
        );
        if outcome.reports.iter().any(|report| report.logs.is_some()) {
            text += "The report of --html FILE contains the full logs.\n";
        }
    }
    if !outcome.suggested_commands.is_empty() {
        text += "\nTo test a release that cannot be built from source, use its image:\n";
        for command in outcome.suggested_commands {
            _ = writeln!(text, "  {command}");
        }
    }
    text
}

/// Renders one check. `target` is given if the checks of several targets may be interleaved.
pub(super) fn check_row(target: Option<&str>, check: &Check) -> String {
    let mut detail = target
        .map(|target| format!("{}: ", short_name(target)))
        .unwrap_or_default();
    if check.outcome != Status::Passed {
        _ = write!(detail, "{}: ", check.outcome.as_str());
    }
    row(
        status_symbol(check.outcome),
        &check.name,
        &(detail + &check.detail),
    )
}

/// Renders a symbol, a name and a wrapped detail in aligned columns.
fn row(symbol: &str, name: &str, detail: &str) -> String {
    wrap(&format!("  {symbol} {name:<14}"), DETAIL_COLUMN, detail)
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
