//! The HTML report of `gate`: a timeline and the checks of each target.

use std::fmt::Write;

use super::outcome::Outcome;
use super::text::{describe_warning, symbol};
use super::timeline_svg::timeline;
use crate::cli::commands::verify::outlook_lines;
use crate::cli::render::html::{
    escape, table, {self},
};
use crate::gate::{Status, TargetReport};

pub(crate) fn page(outcome: &Outcome<'_>) -> String {
    let staged = outcome.staged;
    let servers: Vec<String> = staged
        .members
        .servers
        .iter()
        .map(|server| format!("{} ({})", server.id, server.suffrage))
        .collect();
    let mut fields = vec![
        ("Verdict", outcome.verdict()),
        ("State", outcome.source.to_string()),
        ("Servers", servers.join(", ")),
    ];
    fields.extend(outlook_lines(&staged.outlook));
    fields.extend(
        staged
            .warnings
            .iter()
            .map(|warning| ("Warning", describe_warning(warning))),
    );

    let mut body = "<dl>\n".to_owned();
    for (name, text) in fields {
        _ = writeln!(body, "<dt>{name}</dt><dd>{}</dd>", escape(&text));
    }
    body += "</dl>\n";
    if outcome.reports.len() > 1 {
        let rows = outcome.reports.iter().enumerate().map(|(number, report)| {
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
        body += &table(["Target", "Outcome", "Seconds"], rows);
    }
    body += "</header>\n<main>\n";
    for (number, report) in outcome.reports.iter().enumerate() {
        write_target(&mut body, number, report);
    }
    html::page("gate", &outcome.headline(), &body)
}

fn write_target(body: &mut String, number: usize, report: &TargetReport) {
    let title = format!(
        "{} {} <small>{:.1} s</small>",
        badge(report.outcome),
        escape(&report.target),
        report.seconds
    );
    _ = writeln!(body, "<section id=\"target-{number}\">\n<h2>{title}</h2>");
    for image in &report.images {
        _ = writeln!(body, "<p>Image: {}</p>", escape(&image.to_string()));
    }
    for note in report.notes() {
        _ = writeln!(body, "<p>Note: {}</p>", escape(&note));
    }
    timeline(body, &report.timeline, report.timeline_end);
    let rows = report.checks.iter().map(|check| {
        [
            escape(&check.name),
            badge(check.outcome),
            format!("{:.1}", check.seconds),
            escape(&check.detail),
        ]
    });
    *body += &table(["Check", "Outcome", "Seconds", "Detail"], rows);
    if let Some(logs) = &report.logs {
        _ = writeln!(
            body,
            "<details><summary>Container logs</summary>\n<pre>{}</pre></details>",
            escape(logs)
        );
    }
    *body += "</section>\n";
}

/// Returns the status as a word with a symbol, so that it is readable without colour.
fn badge(status: Status) -> String {
    format!(
        "<span class=\"badge {0}\">{1} {0}</span>",
        status.word(),
        symbol(status)
    )
}
