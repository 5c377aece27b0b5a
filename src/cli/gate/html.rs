//! The gate's answer as one page: a timeline for each server, and the checks.

use std::fmt::Write;

use crate::gate::{Check, Status, TargetReport};

use super::outcome::Outcome;

use super::text::sign;
use super::timeline::timeline;
use crate::cli::html::{escape, page as whole, table};
use crate::cli::verify::outlook_lines;

pub(super) fn page(outcome: &Outcome<'_>) -> String {
    let staged = outcome.staged;
    let servers: Vec<String> =
        staged.members.servers.iter().map(|server| format!("{} ({})", server.id, server.suffrage)).collect();
    let pairs = [("State", outcome.source.words()), ("Servers", servers.join(", "))];
    let mut html = "<dl>\n".to_owned();
    for (name, text) in pairs.into_iter().chain(outlook_lines(&staged.outlook)) {
        _ = writeln!(html, "<dt>{name}</dt><dd>{}</dd>", escape(&text));
    }
    html += "</dl>\n";
    if outcome.reports.len() > 1 {
        let row = |(number, report): (usize, &TargetReport)| {
            let link = format!("<a href=\"#target-{number}\">{}</a>", escape(&report.target));
            [link, badge(report.outcome), format!("{:.1}", report.seconds)]
        };
        html += &table(["Target", "Outcome", "Seconds"], outcome.reports.iter().enumerate().map(row));
    }
    html += "</header>\n<main>\n";
    for (number, report) in outcome.reports.iter().enumerate() {
        target(&mut html, number, report);
    }
    whole("gate", &outcome.verdict(), &html)
}

fn target(html: &mut String, number: usize, report: &TargetReport) {
    let title = format!("{} {} <small>{:.1} s</small>", badge(report.outcome), escape(&report.target), report.seconds);
    _ = writeln!(html, "<section id=\"target-{number}\">\n<h2>{title}</h2>");
    report.images.iter().for_each(|image| _ = writeln!(html, "<p>Image {}</p>", escape(&image.to_string())));
    report.notes().iter().for_each(|note| _ = writeln!(html, "<p>Note: {}</p>", escape(note)));
    timeline(html, &report.timeline);
    let row = |check: &Check| {
        [escape(&check.name), badge(check.outcome), format!("{:.1}", check.seconds), escape(&check.detail)]
    };
    *html += &table(["Check", "Outcome", "Seconds", "What was seen"], report.checks.iter().map(row));
    if let Some(logs) = &report.logs {
        let logs = escape(logs);
        _ = writeln!(html, "<details><summary>What the containers printed</summary>\n<pre>{logs}</pre></details>");
    }
    *html += "</section>\n";
}

/// A word with a sign, so that it needs no colour.
fn badge(status: Status) -> String {
    format!("<span class=\"badge {0}\">{1} {0}</span>", status.word(), sign(status))
}
