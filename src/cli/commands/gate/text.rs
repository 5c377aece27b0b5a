//! The text output of `gate`.

use std::fmt::Write;

use super::backup_age::backup_path;
use super::outcome::GateOutcome;
use crate::cli::render::text::{pluralize, table, wrap};
use crate::cli::render::verbosity::Verbosity;
use crate::gate::{BlockerKind, Check, StateCopy, Status, TargetReport};
use crate::report::Finding;
use crate::text::one_line;

/// The column at which the detail of a check starts.
const DETAIL_COLUMN: usize = 18;

/// Renders the complete output, which begins and ends with the verdict.
pub(super) fn render(outcome: &GateOutcome<'_>, verbosity: Verbosity) -> String {
    let headline = one_line(&outcome.headline());
    let version = env!("CARGO_PKG_VERSION");
    let mut text = format!("{headline}\n\nTested with: op-conductor-init {version}\n");
    if let Some(age) = outcome.backup_age
        && let Some(path) = backup_path(outcome.tested_state, outcome.copy)
    {
        let path = one_line(&path.to_string_lossy());
        _ = writeln!(text, "Backup: {path}, {age}");
    }
    text += &describe_state(outcome.copy, verbosity);
    for report in outcome.reports {
        text += &describe_target(report);
        text += &check_rows(report, verbosity);
        text += &breaking_changes(report);
        text += &target_notes(report, verbosity);
    }
    format!("{text}{}\n{headline}\n", follow_up_text(outcome))
}

/// Describes the servers and the unsafe head of the state under test.
pub(super) fn summarize_state(copy: &StateCopy) -> String {
    let members = &copy.members;
    let head = match (&copy.head, &copy.head_error) {
        (Some((head, _)), _) => format!("unsafe head {}", head.number),
        (None, Some(_)) => "undecodable unsafe head".to_owned(),
        (None, None) => "no unsafe head (the test commits a sample block)".to_owned(),
    };
    let servers = pluralize(members.servers.len() as u64, "server", "servers");
    let voters = pluralize(members.voters().count() as u64, "voter", "voters");
    let summary = format!("{servers} ({voters}), {head}");
    match &copy.network {
        Some(network) => format!("network {}, {summary}", one_line(network)),
        None => summary,
    }
}

/// Describes the state under test, with `verify`'s warnings.
fn describe_state(copy: &StateCopy, verbosity: Verbosity) -> String {
    let mut text = format!("State: {}\n", summarize_state(copy));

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
    for warning in &copy.warnings {
        text += &wrap("", 2, &describe_warning(warning));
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

/// Renders the heading of a target, and the images and settings that were tested.
fn describe_target(report: &TargetReport) -> String {
    let blocks = report
        .block_version
        .map(|version| format!(", {version} blocks"))
        .unwrap_or_default();
    let mut text = format!(
        "\n{}: {} ({:.1} s{blocks})\n",
        one_line(&report.target),
        report.outcome.as_str(),
        report.seconds
    );
    for image in &report.images {
        text += &wrap("  image: ", 4, &image.to_string());
        for detail in image.details() {
            _ = writeln!(text, "    {}", one_line(&detail));
        }
    }
    let applied_count = report.applied_settings.len();
    let ignored_count = report.ignored_settings.len();
    if applied_count + ignored_count > 0 {
        _ = writeln!(
            text,
            "  settings: {applied_count} applied, {ignored_count} ignored"
        );
    }
    text
}

/// Renders the checks of a target. Normally, only a check that ended the run has its own row.
fn check_rows(report: &TargetReport, verbosity: Verbosity) -> String {
    let reached = report.reached_checks();
    let mut text = String::new();
    if verbosity == Verbosity::Verbose {
        text.extend(reached.iter().map(check_row));
    } else {
        text += &names_row(reached, Status::Passed);
        text.extend(report.decisive_check().map(check_row));
    }
    text + &names_row(&report.checks[reached.len()..], Status::Skipped)
}

/// Renders the names of the `checks` that have this status, or nothing if there are none.
fn names_row(checks: &[Check], status: Status) -> String {
    let names: Vec<&str> = checks
        .iter()
        .filter(|check| check.outcome == status)
        .map(|check| check.name.as_ref())
        .collect();
    if names.is_empty() {
        return String::new();
    }
    let label = format!(
        "  {} {} {}: ",
        status_symbol(status),
        names.len(),
        status.as_str()
    );
    wrap(&label, 4, &names.join(", "))
}

/// Renders each breaking change of a target, with the flag that accepts it.
fn breaking_changes(report: &TargetReport) -> String {
    let label = format!("  {} breaking change: ", status_symbol(Status::Failed));
    let mut text = String::new();
    for change in report.blockers_of(BlockerKind::BreakingChange) {
        text += &wrap(&label, 4, &report.explain_blocker(change));
    }
    if let Some(advice) = report.advice_for_all_changes() {
        text += &wrap("  ", 4, &advice);
    }
    text
}

/// Renders what was not tested, the warnings and the notes of a target.
fn target_notes(report: &TargetReport, verbosity: Verbosity) -> String {
    let mut text = String::new();
    if let Some(not_tested) = report.describe_not_tested() {
        text += &wrap("  - ", 4, &not_tested);
    }
    for warning in &report.warnings {
        text += &wrap("  warning: ", 4, warning);
    }
    let mut notes = report.important_notes();
    if verbosity == Verbosity::Verbose {
        notes.extend(report.routine_notes());
    }
    for note in notes {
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

/// Renders where to find help for the first failure, and the suggested commands.
fn follow_up_text(outcome: &GateOutcome<'_>) -> String {
    let mut text = String::new();
    if let Some(command) = outcome.help_command() {
        _ = writeln!(text, "\nFor help, run: {command}");
        if outcome.reports.iter().any(|report| report.logs.is_some()) {
            let place = match outcome.html_path {
                Some(path) => one_line(&path.to_string_lossy()),
                None => "the HTML report, which --html writes".to_owned(),
            };
            _ = writeln!(text, "The full logs are in {place}.");
        }
    }
    if !outcome.suggested_commands.is_empty() {
        text +=
            "\nNewer releases of op-conductor exist. To test the newest that this program knows:\n";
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
