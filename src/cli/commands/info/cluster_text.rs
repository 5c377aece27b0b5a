//! The text output of `info` for several servers.

use std::collections::BTreeMap;
use std::path::Path;

use super::InspectedServer;
use super::server_text::{corruption_warning, findings_line, role_name, vote_text};
use crate::cli::render::text::{head_or_none, index_range, narrow_table, or_unreadable, paragraph};
use crate::cli::render::verbosity::Verbosity;
use crate::cluster::common_network;
use crate::generate::stored_role;
use crate::raft::StableState;
use crate::state::Node;

const HEADER: [&str; 6] = ["SERVER", "ROLE", "TERM", "LOG", "LAST TERM", "UNSAFE HEAD"];
/// The first column whose values are compared between servers.
const FIRST_COMPARED_COLUMN: usize = 2;

const VOTE_NOTE: &str = "A leader has voted for itself, but a vote is not a win. Run `status` for \
                         the current leader.";

/// Renders one row for each of the servers in `directory`.
pub(super) fn render(
    directory: &Path,
    servers: &[InspectedServer],
    verbosity: Verbosity,
) -> String {
    let mut text = corruption_warning(servers);
    text += &paragraph(&format!(
        "{} servers in {}",
        servers.len(),
        directory.display()
    ));
    if let Some(network) = common_network(servers.iter().flat_map(|server| &server.network)) {
        text += &paragraph(&format!("Network: {network}"));
    }
    text += "\n";

    let mut rows: Vec<Vec<String>> = servers
        .iter()
        .map(|server| server_row(&server.node))
        .collect();
    let has_outliers = mark_outliers(&mut rows);
    text += &narrow_table(&HEADER, rows);
    if has_outliers {
        text += "\n* This value differs from that of the majority of servers.\n";
    }

    let is_used = servers.iter().any(|server| server.node.has_been_used());
    if is_used || verbosity == Verbosity::Verbose {
        let rows = servers.iter().map(|server| election_row(&server.node));
        text += "\n";
        text += &narrow_table(&["SERVER", "STARTS ELECTIONS", "LAST VOTE"], rows);
    }
    if is_used {
        text += &format!("\n{}", paragraph(VOTE_NOTE));
    }
    text += &findings_line(servers);
    text + "\nTo see the members and log entries of a server, run `info` on its directory.\n"
}

fn server_row(node: &Node) -> Vec<String> {
    let head = match (node.head, node.known_log()) {
        _ if node.has_unknown_head() => "unknown".to_owned(),
        (None, None) => "unreadable".to_owned(),
        (head, _) => head_or_none(head.map(|stored| stored.head.number)),
    };
    vec![
        node.id.clone(),
        role_name(&stored_role(node)),
        or_unreadable(node.known_stable().map(StableState::term)),
        or_unreadable(node.known_log().map(index_range)),
        or_unreadable(node.known_last().map(|(_, term)| term)),
        head,
    ]
}

fn election_row(node: &Node) -> Vec<String> {
    let starts_elections = if node.candidacy().starts_elections() {
        "yes"
    } else {
        "no"
    };
    vec![
        node.id.clone(),
        starts_elections.to_owned(),
        vote_text(node),
    ]
}

/// Appends `*` to each cell that differs from the majority value of its column. Returns whether any
/// cell was marked.
fn mark_outliers(rows: &mut [Vec<String>]) -> bool {
    let mut has_outliers = false;
    for column in FIRST_COMPARED_COLUMN..HEADER.len() {
        let Some(majority) = majority_value(rows, column) else {
            continue;
        };
        for row in rows.iter_mut().filter(|row| row[column] != majority) {
            row[column] += " *";
            has_outliers = true;
        }
    }
    has_outliers
}

/// Returns the value that more than half of the rows have in `column`.
fn majority_value(rows: &[Vec<String>], column: usize) -> Option<String> {
    let mut counts = BTreeMap::<&str, usize>::new();
    for row in rows {
        *counts.entry(&row[column]).or_default() += 1;
    }
    let (value, _) = counts
        .into_iter()
        .find(|(_, count)| 2 * count > rows.len())?;
    Some(value.to_owned())
}
