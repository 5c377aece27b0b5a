//! The HTML report of `verify`, which several people can read during an incident.

use std::fmt::Write;

use super::summary::{Headline, ServerRow, ServerStatus, server_rows};
use super::text::MAX_ROWS;
use crate::cli::render::html::{self, escape, preformatted, table};
use crate::cli::render::text::{ResultWord, pluralize};
use crate::raft::LogId;
use crate::state::Node;
use crate::verify::{Report, TermHistory};

/// How a server's log compares with the newest log of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LogState {
    Unreadable,
    OtherCluster,
    /// The log is as `generate` or `recover` wrote it. Such logs differ by design.
    Unused,
    DivergesAt(u64),
    Behind(u64),
    Newest,
}

impl LogState {
    /// Compares the log of `node` with the newest log, which ends at `newest_index`.
    fn new(node: &Node, history: &TermHistory, newest_index: u64) -> LogState {
        let Some((last, _)) = node.known_last() else {
            return LogState::Unreadable;
        };
        match history.last_shared_index {
            None => LogState::OtherCluster,
            Some(_) if node.is_planned() => LogState::Unused,
            Some(shared) => LogState::from_indexes(last.0, shared.0, newest_index),
        }
    }

    /// Compares a log that ends at `last`, and agrees with the newest log up to `shared`.
    fn from_indexes(last: u64, shared: u64, newest: u64) -> LogState {
        if shared < last {
            LogState::DivergesAt(shared + 1)
        } else if last < newest {
            LogState::Behind(newest - last)
        } else {
            LogState::Newest
        }
    }

    fn css_class(self) -> &'static str {
        match self {
            LogState::Unused | LogState::Newest => "passed",
            LogState::Behind(_) => "unknown",
            LogState::Unreadable | LogState::OtherCluster | LogState::DivergesAt(_) => "failed",
        }
    }

    fn describe(self) -> String {
        match self {
            LogState::Unreadable => "cannot be read".to_owned(),
            LogState::OtherCluster => "belongs to another cluster".to_owned(),
            LogState::Unused => "new, not used yet".to_owned(),
            LogState::DivergesAt(index) => format!("diverges at index {index}"),
            LogState::Behind(entries) => {
                format!("{} behind", pluralize(entries, "entry", "entries"))
            }
            LogState::Newest => "newest log".to_owned(),
        }
    }
}

/// Renders the page. `next_steps` and `full_report` are plain text.
pub(super) fn render_page(
    headline: &Headline,
    report: &Report,
    next_steps: &str,
    full_report: &str,
) -> String {
    let class = match headline.word {
        ResultWord::Ok => "passed",
        ResultWord::Warning | ResultWord::Incomplete => "unknown",
        ResultWord::Failed | ResultWord::Refused => "failed",
    };
    let word = headline.word.as_str();
    let mut body = format!(
        "<p>{}: {}</p>\n</header>\n<main>\n",
        badge(class, word),
        escape(&headline.summary)
    );

    let rows = server_rows(report);
    let newest_index = newest_index(report);
    let cells = rows
        .iter()
        .take(MAX_ROWS)
        .map(|row| row_cells(row, report, newest_index));
    body += &table(
        ["Server", "Status", "Log", "Entries by term", "Address"],
        cells,
    );
    if rows.len() > MAX_ROWS {
        _ = writeln!(body, "<p>and {} more</p>", rows.len() - MAX_ROWS);
    }
    if !next_steps.is_empty() {
        _ = writeln!(
            body,
            "<h2>Recommended action</h2>\n{}",
            preformatted(next_steps)
        );
    }
    _ = writeln!(body, "<h2>Full report</h2>\n{}", preformatted(full_report));
    html::page("verify", headline.verdict, word, &body)
}

/// Renders a colored label. `text` is not escaped.
fn badge(class: &str, text: &str) -> String {
    format!("<span class=\"badge {class}\">{text}</span>")
}

/// Returns the last index of the newest log in the cluster.
fn newest_index(report: &Report) -> u64 {
    let cluster_logs = report
        .nodes
        .iter()
        .zip(&report.term_histories)
        .filter(|(_, history)| history.last_shared_index.is_some());
    let newest = cluster_logs
        .filter_map(|(node, _)| node.known_last().map(LogId::from))
        .max();
    newest.map_or(0, |last| last.index.0)
}

/// Returns the HTML cells of one server's row.
fn row_cells(row: &ServerRow<'_>, report: &Report, newest_index: u64) -> [String; 5] {
    let class = match row.status {
        ServerStatus::Ok => "passed",
        ServerStatus::NotChecked => "skipped",
        status if status.is_error() => "failed",
        _ => "unknown",
    };
    let mut log = "-".to_owned();
    let mut terms = Vec::new();
    if let Some((node, history)) = report
        .nodes
        .iter()
        .zip(&report.term_histories)
        .find(|(node, _)| node.id == row.id)
    {
        let state = LogState::new(node, history, newest_index);
        log = badge(state.css_class(), &state.describe());
        for span in &history.terms {
            terms.push(format!(
                "term {}: index {} to {}",
                span.term, span.first, span.last
            ));
        }
    }
    [
        escape(&row.id),
        badge(class, row.status.as_str()),
        log,
        terms.join("<br>"),
        escape(&address_text(row, report)),
    ]
}

/// Returns the address of a server, with a remark if the other servers cannot reach it there.
fn address_text(row: &ServerRow<'_>, report: &Report) -> String {
    let address = row
        .member
        .as_ref()
        .map_or("not a member", |member| &member.address);
    let unreachable = report
        .forecast
        .unreachable_members
        .iter()
        .find(|member| member.ids().any(|id| id == row.id));
    let remark = match unreachable {
        Some(member) if member.shares_address_with.is_some() => " (shared with another member)",
        Some(_) => " (unreachable)",
        None => "",
    };
    format!("{address}{remark}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn divergence_takes_precedence_over_lag() {
        assert_eq!(LogState::from_indexes(20, 20, 20), LogState::Newest);
        assert_eq!(LogState::from_indexes(19, 19, 20), LogState::Behind(1));
        assert_eq!(LogState::from_indexes(15, 12, 20), LogState::DivergesAt(13));
    }
}
