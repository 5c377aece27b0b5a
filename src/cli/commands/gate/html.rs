//! The HTML report of `gate`: the reasons for a failure, and then the three parts, the checks and the
//! timelines of each target.

use std::fmt::Write;

use super::outcome::GateOutcome;
use super::parts::{
    CHANGES_HEADER, CHANGES_TITLE, Field, ReportParts, TESTED_TITLE, UNTESTED_TITLE,
    describe_warning,
};
use super::text::status_symbol;
use super::timeline_svg::write_timeline;
use crate::cli::render::html::{self, escape, preformatted, table};
use crate::gate::{ChangeRow, Check, ClusterRole, RowKind, Status, TargetReport};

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
    for warning in &outcome.copy.warnings {
        body += &warning_box(&describe_warning(warning));
    }
    if outcome.reports.len() > 1 {
        body += &target_index(outcome.reports);
    }
    body += "</header>\n<main>\n";
    for (number, report) in outcome.reports.iter().enumerate() {
        write_target(&mut body, outcome, number, report);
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

fn warning_box(text: &str) -> String {
    format!(
        "<div class=\"blockers unknown\"><p>{}</p></div>\n",
        escape(text)
    )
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

/// Appends the section of one target.
fn write_target(
    body: &mut String,
    outcome: &GateOutcome<'_>,
    number: usize,
    report: &TargetReport,
) {
    _ = writeln!(body, "<section id=\"target-{number}\">");
    let mut heading = "h2";
    if outcome.reports.len() > 1 {
        let target = escape(&report.target);
        _ = writeln!(body, "<h2>{} {target}</h2>", badge(report.outcome));
        heading = "h3";
    }
    for warning in &report.warnings {
        *body += &warning_box(&format!("Warning: {warning}"));
    }

    let parts = ReportParts::new(outcome, report);
    let sections = [
        (TESTED_TITLE, field_list(&parts.tested)),
        (CHANGES_TITLE, changes(&parts)),
        (UNTESTED_TITLE, list(&parts.untested)),
        ("Checks", checks(report)),
    ];
    for (title, markup) in sections {
        if !markup.is_empty() {
            _ = write!(body, "<{heading}>{title}</{heading}>\n{markup}");
        }
    }
    *body += "</section>\n";
}

/// Renders the part about changes.
fn changes(parts: &ReportParts) -> String {
    let mut markup = String::new();
    if !parts.changes.is_empty() {
        let table = table(CHANGES_HEADER, parts.changes.iter().map(change_cells));
        _ = writeln!(markup, "<div class=\"changes\">{table}</div>");
    }
    _ = writeln!(markup, "<p>{}</p>", prose(&parts.change_remarks.join(" ")));
    markup += &field_list(&parts.release_facts);
    if let Some(Field { label, lines }) = &parts.rollback_obstacles {
        _ = write!(markup, "<p>{}:</p>\n{}", escape(label), list(lines));
    }
    markup
}

/// Renders the cells of a change. The label of one that calls for action is bold.
fn change_cells(row: &ChangeRow) -> [String; 3] {
    let label = row.kind.label();
    let label = match row.kind {
        RowKind::Breaking => format!("<b class=\"failed\">{label}</b>"),
        _ if row.needs_attention() => format!("<b class=\"unknown\">{label}</b>"),
        _ => label.to_owned(),
    };
    [
        label,
        row.source.label().to_owned(),
        prose(&row.description),
    ]
}

fn field_list(fields: &[Field]) -> String {
    if fields.is_empty() {
        return String::new();
    }
    let mut markup = "<dl>\n".to_owned();
    for Field { label, lines } in fields {
        let text = Vec::from_iter(lines.iter().map(|line| prose(line))).join("<br>");
        _ = writeln!(markup, "<dt>{}</dt><dd>{text}</dd>", escape(label));
    }
    markup + "</dl>\n"
}

fn list(items: &[String]) -> String {
    if items.is_empty() {
        return String::new();
    }
    let items = items
        .iter()
        .map(|item| format!("<li>{}</li>\n", prose(item)));
    format!("<ul>\n{}</ul>\n", String::from_iter(items))
}

/// Escapes `text`, and keeps a browser from breaking a line at the dashes of a flag.
fn prose(text: &str) -> String {
    let escaped = escape(text);
    let words = escaped.split(' ').map(|word| {
        if word.starts_with("--") {
            format!("<span class=\"flag\">{word}</span>")
        } else {
            word.to_owned()
        }
    });
    Vec::from_iter(words).join(" ")
}

/// Renders the checks up to the one that ended the run, the routine notes, the timelines and the
/// container logs.
fn checks(report: &TargetReport) -> String {
    let mut body = String::new();
    if report.outcome != Status::Passed && report.decisive_check().is_none() {
        body.push_str("<p>No check has failed. The reasons are at the top of the page.</p>\n");
    }
    let rows = report.reached_checks().iter().map(|check| {
        [
            escape(&check.name),
            describe_clusters(report, check),
            badge(check.outcome),
            format!("{:.1}", check.seconds),
            escape(&check.detail),
        ]
    });
    body += &table(["Check", "Cluster", "Outcome", "Seconds", "Detail"], rows);
    for note in report.routine_notes() {
        _ = writeln!(body, "<p>Note: {}</p>", escape(&note));
    }
    if !report.timeline.is_empty() || !report.second_timeline.is_empty() {
        body.push_str("<details><summary>Timelines</summary>\n");
        write_timelines(&mut body, report);
        body.push_str("</details>\n");
    }
    if let Some(logs) = &report.logs {
        _ = writeln!(
            body,
            "<details><summary>Container logs</summary>\n{}</details>",
            preformatted(logs)
        );
    }
    body
}

/// Appends the timeline of each cluster, with the checks that began on it.
fn write_timelines(body: &mut String, report: &TargetReport) {
    let end = report.timeline_end;
    if report.second_timeline.is_empty() {
        let starts = Vec::from_iter(&report.check_starts);
        write_timeline(body, &report.timeline, &starts, end);
        return;
    }
    let timelines = [
        &report.timeline,
        &report.second_timeline,
        &report.third_timeline,
    ];
    for (role, timeline) in ClusterRole::CONCURRENT.into_iter().zip(timelines) {
        if timeline.is_empty() {
            continue;
        }
        let remark = if role == ClusterRole::First {
            ""
        } else {
            ", which ran at the same time"
        };
        _ = writeln!(body, "<p>The {} cluster{remark}:</p>", role.name());
        let mut starts = Vec::from_iter(&report.check_starts);
        starts.retain(|start| start.cluster == role);
        write_timeline(body, timeline, &starts, end);
    }
}

/// Names the clusters on which `check` began. The text is empty if it used none.
fn describe_clusters(report: &TargetReport, check: &Check) -> String {
    let mut names = Vec::new();
    for start in &report.check_starts {
        if start.name == check.name {
            names.push(if check.kind.has_own_servers() {
                "own servers"
            } else {
                start.cluster.name()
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
