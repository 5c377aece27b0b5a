//! The answer of `verify` as one page: in an incident, several people look at it at once.

use std::fmt::Write;

use super::steps::WhatToDo;
use crate::cli::html::{escape, page as whole, table};
use crate::state::Node;
use crate::verify::{Course, Report};

/// Servers that are shown; of more, the rest is counted.
const MOST: usize = 100;

/// `text` is the answer for people, and `verdict` its last word.
pub(super) fn page(text: &str, verdict: &str, report: &Report, what_to_do: &WhatToDo) -> String {
    let rows = rows(report);
    let cells = |[id, standing, log, address]: &[String; 4]| {
        let class = if standing == HAS_ALL { "passed" } else { "failed" };
        [escape(id), format!("<span class=\"{class}\">{}</span>", escape(standing)), escape(log), escape(address)]
    };
    let mut html = format!("</header>\n<main>\n<pre>{}</pre>\n", escape(&what_to_do.text()));
    html += &table(["Server", "How it stands", "Its log", "Address"], rows.iter().take(MOST).map(cells));
    if let Some(more @ 1..) = rows.len().checked_sub(MOST) {
        _ = writeln!(html, "<p>and {more} more</p>");
    }
    _ = writeln!(html, "<pre>{}</pre>", escape(text));
    whole("verify", verdict.trim_start_matches("Verdict: ").split('.').next().unwrap_or_default().trim(), &html)
}

const HAS_ALL: &str = "has all entries";

/// Id, standing, log and address of each server that was looked at, then of the other members.
fn rows(report: &Report) -> Vec<[String; 4]> {
    let members = report.members().map(|at| at.configuration).unwrap_or_default();
    let address = |id: &str| members.server(id).map_or_else(|| "not a member".to_owned(), |it| it.address.clone());
    let reached =
        |standing: String, id: &str| match report.outlook.reach.iter().find(|it| it.ids().any(|one| one == id)) {
            Some(member) if member.twin.is_some() => format!("{standing}; another member has its address"),
            Some(_) => format!("{standing}; not reached by the others"),
            None => standing,
        };
    let last = |node: &Node| node.known_last().map(|(index, term)| (term, index));
    let looked_at = || report.nodes.iter().zip(&report.courses);
    let newest = looked_at().filter(|(_, course)| course.shared.is_some()).filter_map(|(node, _)| last(node)).max();
    let newest = newest.map_or(0, |(_, index)| index.0);
    let row = |(node, course): (&Node, &Course)| {
        let obstacle =
            report.outlook.start.iter().find(|start| start.id == node.id).and_then(|it| it.obstacle.as_ref());
        let shared = course.shared.map(|index| index.0);
        let standing = reached(standing(obstacle, last(node).map(|(_, index)| index.0), shared, newest), &node.id);
        let terms = course.terms.iter().map(|it| format!("term {}: entries {} to {}", it.term, it.first, it.last));
        [node.id.clone(), standing, terms.collect::<Vec<_>>().join("; "), address(&node.id)]
    };
    let absent = members.servers.iter().filter(|server| report.nodes.iter().all(|node| node.id != server.id));
    let absent = absent.map(|server| {
        let standing = reached("not looked at".to_owned(), &server.id);
        [server.id.clone(), standing, "-".to_owned(), server.address.clone()]
    });
    looked_at().map(row).chain(absent).collect()
}

fn standing(obstacle: Option<&String>, last: Option<u64>, shared: Option<u64>, newest: u64) -> String {
    match (obstacle, last, shared) {
        (Some(reason), _, _) => format!("doesn't start: {reason}"),
        (_, None, _) => "its log can't be read".to_owned(),
        (_, _, None) => "of another cluster".to_owned(),
        (_, Some(last), Some(shared)) if shared < last => format!("differs from entry {} on", shared + 1),
        (_, Some(last), _) if last + 1 == newest => "lacks 1 entry".to_owned(),
        (_, Some(last), _) if last < newest => format!("lacks {} entries", newest - last),
        _ => HAS_ALL.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn how_a_server_stands_is_said_by_what_matters_most() {
        let of =
            |obstacle: Option<&str>, last, shared| standing(obstacle.map(str::to_owned).as_ref(), last, shared, 20);
        assert_eq!(of(None, Some(20), Some(20)), "has all entries");
        assert_eq!(of(None, Some(19), Some(19)), "lacks 1 entry");
        assert_eq!(of(None, Some(20), Some(12)), "differs from entry 13 on");
        assert_eq!(of(None, Some(20), None), "of another cluster");
        assert_eq!(of(None, None, None), "its log can't be read");
        assert_eq!(of(Some("BOLT-002 in raft-log.db"), Some(20), Some(20)), "doesn't start: BOLT-002 in raft-log.db");
    }
}
