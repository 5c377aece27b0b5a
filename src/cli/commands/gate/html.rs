//! The HTML report of `gate`: the reasons for a failure, and then the checks and the timelines of
//! each target.

use std::fmt::Write;

use super::outcome::GateOutcome;
use super::text::{describe_warning, status_symbol};
use super::timeline_svg::write_timeline;
use crate::cli::render::html::{self, escape, preformatted, table};
use crate::gate::{Check, CheckStart, ClusterRole, Status, TargetReport};

/// Renders the complete HTML page.
pub(super) fn render(outcome: &GateOutcome<'_>) -> String {
    let mut body: String = outcome.reports.iter().map(blocker_box).collect();
    if let Some(command) = outcome.help_command() {
        _ = writeln!(
            body,
            "<p>For help, run <code>{}</code></p>",
            escape(&command)
        );
    }
    body += &summary_list(outcome);
    if outcome.reports.len() > 1 {
        body += &target_index(outcome.reports);
    }
    body += "</header>\n<main>\n";
    for (number, report) in outcome.reports.iter().enumerate() {
        write_target(&mut body, number, report);
    }
    html::page("gate", outcome.exit_verdict(), &outcome.headline(), &body)
}

/// Renders the reasons why a target did not pass, or nothing if it passed.
fn blocker_box(report: &TargetReport) -> String {
    if report.blockers.is_empty() {
        return String::new();
    }
    let mut markup = format!(
        "<div class=\"blockers {}\">\n<p>{} {}</p>\n",
        report.outcome.as_str(),
        badge(report.outcome),
        escape(&report.target)
    );
    for blocker in &report.blockers {
        _ = writeln!(
            markup,
            "<p><b>{}</b><br>{}</p>",
            escape(&blocker.name),
            escape(&report.explain_blocker(blocker))
        );
    }
    if let Some(advice) = report.advice_for_all_changes() {
        _ = writeln!(markup, "<p>{}</p>", escape(&advice));
    }
    markup + "</div>\n"
}

/// Renders the tested state as a definition list.
fn summary_list(outcome: &GateOutcome<'_>) -> String {
    let copy = outcome.copy;
    let servers: Vec<String> = copy
        .members
        .servers
        .iter()
        .map(|server| format!("{} ({})", server.id, server.suffrage))
        .collect();
    let mut fields = vec![("State", outcome.tested_state.to_string())];
    fields.extend(copy.network.clone().map(|name| ("Network", name)));
    fields.extend(outcome.backup_age.map(|age| ("Backup", age.to_string())));
    fields.push(("Servers", servers.join(", ")));
    for warning in &copy.warnings {
        fields.push(("Warning", describe_warning(warning)));
    }

    let mut list = "<dl>\n".to_owned();
    for (name, text) in fields {
        _ = writeln!(list, "<dt>{name}</dt><dd>{}</dd>", escape(&text));
    }
    list + "</dl>\n"
}

/// Renders a table that links to the section of each target.
fn target_index(reports: &[TargetReport]) -> String {
    let rows = reports.iter().enumerate().map(|(number, report)| {
        let link = format!(
            "<a href=\"#target-{number}\">{}</a>",
            escape(&report.target)
        );
        [
            link,
            badge(report.outcome),
            format!("{:.1}", report.seconds),
        ]
    });
    table(["Target", "Outcome", "Seconds"], rows)
}

/// Appends the section of one target, with its checks, notes, timelines and container logs.
fn write_target(body: &mut String, number: usize, report: &TargetReport) {
    let title = format!(
        "{} {} <small>{:.1} s</small>",
        badge(report.outcome),
        escape(&report.target),
        report.seconds
    );
    _ = writeln!(body, "<section id=\"target-{number}\">\n<h2>{title}</h2>");
    for image in &report.images {
        _ = writeln!(body, "<p>Image: {}</p>", escape(&image.describe()));
    }
    for warning in &report.warnings {
        _ = writeln!(body, "<p>Warning: {}</p>", escape(warning));
    }
    if report.outcome != Status::Passed && report.decisive_check().is_none() {
        body.push_str("<p>No check has failed. The reasons are at the top of the page.</p>\n");
    }
    let rows = report.checks.iter().map(|check| {
        [
            escape(&check.name),
            describe_clusters(report, check),
            badge(check.outcome),
            format!("{:.1}", check.seconds),
            escape(&check.detail),
        ]
    });
    *body += &table(["Check", "Cluster", "Outcome", "Seconds", "Detail"], rows);
    for note in report.notes() {
        _ = writeln!(body, "<p>Note: {}</p>", escape(&note));
    }
    if !report.timeline.is_empty() || !report.second_timeline.is_empty() {
        body.push_str("<details><summary>Timelines</summary>\n");
        write_timelines(body, report);
        body.push_str("</details>\n");
    }
    if let Some(logs) = &report.logs {
        _ = writeln!(
            body,
            "<details><summary>Container logs</summary>\n{}</details>",
            preformatted(logs)
        );
    }
    *body += "</section>\n";
}

/// Appends the timeline of each cluster, with the checks that began on it.
fn write_timelines(body: &mut String, report: &TargetReport) {
    let (second_starts, first_starts): (Vec<&CheckStart>, Vec<&CheckStart>) = report
        .check_starts
        .iter()
        .partition(|start| start.cluster == ClusterRole::Second);
    let end = report.timeline_end;
    if report.second_timeline.is_empty() {
        write_timeline(body, &report.timeline, &first_starts, end);
        return;
    }
    body.push_str("<p>The first cluster:</p>\n");
    write_timeline(body, &report.timeline, &first_starts, end);
    body.push_str("<p>The second cluster, which ran at the same time:</p>\n");
    write_timeline(body, &report.second_timeline, &second_starts, end);
}

/// Names the clusters on which `check` began. The text is empty if it used none.
fn describe_clusters(report: &TargetReport, check: &Check) -> String {
    let mut names = Vec::new();
    for start in &report.check_starts {
        if start.name == check.name {
            names.push(match start.cluster {
                _ if check.kind.has_own_servers() => "own servers",
                ClusterRole::First => "first",
                ClusterRole::Second => "second",
                ClusterRole::RealStack => "real stack",
            });
        }
    }
    names.join(", ")
}

/// Returns the status as a word with a symbol, so that it is readable without colour.
fn badge(status: Status) -> String {
    format!(
        "<span class=\"badge {0}\">{1} {0}</span>",
        status.as_str(),
        status_symbol(status)
    )
}
