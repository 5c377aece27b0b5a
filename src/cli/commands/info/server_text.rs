//! The text output of `info` for a single server.

use std::collections::VecDeque;

use super::InspectedServer;
use crate::cli::render::json::info::EntrySummary;
use crate::cli::render::json::server::truncate_members;
use crate::cli::render::server_lists::ids_with_noun;
use crate::cli::render::text::{
    ResultWord, format_bytes, narrow_table, or_unreadable, paragraph, pluralize, result_line,
    wrap_lines,
};
use crate::cli::render::verbosity::Verbosity;
use crate::generate::{StoredRole, VoteEvidence, stored_role, vote_evidence, voted_for};
use crate::host::Processes;
use crate::payload::{Release, StoredHead};
use crate::raft::{Configuration, Index, StableState};
use crate::state::{Node, PageWriter, Store};

/// The column at which the values of fields start. A block hash then ends at column 80.
const LABEL_WIDTH: usize = 14;

const FOLLOWER_NOTE: &str = "The last entry lists this server as a nonvoter, so that it starts no \
                             election. The initial leader replaces that entry.";

/// Renders the fields of a server, its members and its last log entries.
pub(super) fn render(server: &InspectedServer, verbosity: Verbosity) -> String {
    let InspectedServer {
        node, last_entries, ..
    } = server;
    let servers = std::slice::from_ref(server);
    let mut text = corruption_warning(servers) + &summary_fields(node);
    if let Some(network) = &server.network {
        text += &field("Network", network);
    }
    if let Some(writer) = Processes::local().find_writer([&*node.path]) {
        text += &field("In use by", &writer.to_string());
    }
    if verbosity == Verbosity::Verbose {
        text += &verbose_fields(node);
    }

    if let Some(members) = node.members() {
        text += &match verbosity {
            Verbosity::Normal => format!("\n{}", member_table(&members.configuration)),
            Verbosity::Verbose => members_text(members.index, &members.configuration),
        };
    }
    if !last_entries.is_empty() {
        text += "\n";
        if node.log.count > last_entries.len() as u64 {
            text += &format!(
                "Last {} of {} entries:\n",
                last_entries.len(),
                node.log.count
            );
        }
        text += &entry_table(last_entries, verbosity);
        if matches!(stored_role(node), StoredRole::Follower { .. }) {
            text += &format!("\n{}", paragraph(FOLLOWER_NOTE));
        }
    }
    text + &findings_line(servers)
}

/// Renders the main fields of a server and its members, without its log entries.
pub(crate) fn overview(node: &Node) -> String {
    let mut text = summary_fields(node);
    if let Some(members) = node.members() {
        text += &format!("\n{}", member_table(&members.configuration));
    }
    text
}

/// Renders the fields that are always shown.
fn summary_fields(node: &Node) -> String {
    let mut text = field("Server", &format!("{} ({})", node.id, node.path.display()));
    let role = stored_role(node);
    text += &field("Role", &role_text(&role));
    // In a renamed copy, the name of the directory does not show whose vote this is.
    if node.has_been_used()
        && matches!(role, StoredRole::Member(_))
        && let Some(leadership) = leadership_text(node)
    {
        text += &field("Leadership", &leadership);
    }
    text += &field(
        "Term",
        &or_unreadable(node.known_stable().map(StableState::term)),
    );
    text += &field("Last vote", &vote_text(node));
    text += &field("Log", &log_text(node));
    text += &multiline_field("Unsafe head", &head_lines(node));
    text += &field("Snapshots", &snapshots_text(node));
    if node.is_recovered() {
        text += &field("History", "written by `recover apply`, and not used since");
    }
    text
}

/// Renders the fields that `--verbose` adds.
fn verbose_fields(node: &Node) -> String {
    let mut text = String::new();
    if let Some((_, term)) = node.known_log().and_then(|log| log.last) {
        text += &field("Last entry", &format!("term {term}"));
    }
    if let Some((_, address)) = node.known_stable().and_then(StableState::vote) {
        text += &field("Voted for", &address);
    }
    if let Some(stored) = &node.known_head() {
        text += &head_detail_fields(node, stored);
    }

    let candidacy = node.candidacy();
    let ability = if candidacy.starts_elections() {
        "can"
    } else {
        "cannot"
    };
    let reason = &candidacy.reason;
    text += &field(
        "Elections",
        &format!("{ability} start an election, because {reason}"),
    );

    text += &multiline_field("Log file", &store_lines(&node.log_store));
    text += &multiline_field("Stable file", &store_lines(&node.stable_store));
    if let Some(log) = node.known_log() {
        for (encoding, entry_count) in &log.forms {
            let entries = pluralize(*entry_count, "entry", "entries");
            text += &field("Encoding", &format!("{entries} {encoding}"));
        }
    }
    if node.is_freshly_generated() {
        text += &field("History", "no leader has appended an entry yet");
    }
    text
}

/// Renders where the unsafe head is stored, and which releases can decode it.
fn head_detail_fields(node: &Node, stored: &StoredHead) -> String {
    let source = if stored.in_snapshot {
        "snapshot"
    } else {
        "log entry"
    };
    let location = format!("{source} at index {}, term {}", stored.index, stored.term);
    let format = match node.head_layout() {
        Some(layout) if !node.has_newer_format() => {
            let releases = Release::describe_decoders(layout);
            format!("{layout}, readable by op-conductor {releases}")
        }
        _ => "newer than this tool".to_owned(),
    };
    field("Head source", &location) + &field("Head format", &format)
}

/// Renders one `Label:  value` line. A long value continues on the next lines, aligned with its
/// start.
fn field(label: &str, value: &str) -> String {
    multiline_field(label, &[value])
}

/// Renders a label and a value that has several lines.
fn multiline_field(label: &str, lines: &[impl AsRef<str>]) -> String {
    wrap_lines(
        &format!("{:<LABEL_WIDTH$}", format!("{label}:")),
        LABEL_WIDTH,
        lines,
    )
}

pub(super) fn role_name(role: &StoredRole) -> String {
    match role {
        StoredRole::InitialLeader => "initial leader".to_owned(),
        StoredRole::Follower { .. } => "follower".to_owned(),
        StoredRole::Member(suffrage) => suffrage.to_string().to_lowercase(),
        StoredRole::NotMember => "not a member".to_owned(),
        StoredRole::Unknown => "unknown".to_owned(),
    }
}

/// Returns the name of a role, and what the role means for the first election.
fn role_text(role: &StoredRole) -> String {
    let name = role_name(role);
    match role {
        StoredRole::InitialLeader => format!("{name} (must be running for the first election)"),
        StoredRole::Follower {
            initial_leader: Some(leader),
        } => {
            format!("{name} (waits for the initial leader, {leader})")
        }
        StoredRole::Follower {
            initial_leader: None,
        } => format!("{name} (waits for the initial leader)"),
        _ => name,
    }
}

/// Describes what the last vote of used state shows about the leader, if it shows anything.
fn leadership_text(node: &Node) -> Option<String> {
    let evidence = match vote_evidence(node) {
        VoteEvidence::ForItself(term) => {
            format!(
                "leader or candidate in term {term}. It voted for itself, but a vote is not a win."
            )
        }
        VoteEvidence::ForOther(term) => {
            format!("follower in term {term}. It voted for another server.")
        }
        VoteEvidence::NoVote(term) => {
            format!("not the leader of term {term}, because it has not voted in that term.")
        }
        // Raft records a vote with the resolved address, which no member has in a cluster with DNS
        // names.
        VoteEvidence::ForUnlistedAddress => return None,
        VoteEvidence::Unreadable => "unknown, because the last vote is unreadable.".to_owned(),
    };
    Some(format!("{evidence} Run `status` for the current leader."))
}

/// Returns the candidate of the last vote: its id, or its address if it is not a member.
fn candidate_name(node: &Node, address: &str) -> String {
    let id = node
        .members()
        .and_then(|members| voted_for(node, &members.configuration));
    id.unwrap_or_else(|| address.to_owned())
}

/// Describes the last vote in the stable store.
pub(super) fn vote_text(node: &Node) -> String {
    or_unreadable(node.known_stable().map(|stable| match stable.vote() {
        Some((term, address)) => format!("{}, in term {term}", candidate_name(node, &address)),
        None => "none".to_owned(),
    }))
}

/// Describes the number of entries in the log, and their index range.
fn log_text(node: &Node) -> String {
    or_unreadable(node.known_log().map(|log| match (log.first, log.last) {
        (Some((first, _)), Some((last, _))) => {
            format!(
                "{} (index {first} to {last})",
                pluralize(log.count, "entry", "entries")
            )
        }
        _ => "empty".to_owned(),
    }))
}

/// Describes the highest stored block. The files do not show whether it was committed.
fn head_lines(node: &Node) -> Vec<String> {
    if node.has_unknown_head() {
        let mut lines =
            vec!["unknown, because the state has blocks in an unknown format".to_owned()];
        if let Some(stored) = node.head {
            lines.push(format!("the last readable block is {}", stored.head.number));
        }
        return lines;
    }
    let Some(StoredHead { head, .. }) = node.head else {
        return vec![or_unreadable(node.known_log().map(|_| "none"))];
    };
    let time = head
        .time()
        .map(|time| format!(" ({time})"))
        .unwrap_or_default();
    vec![
        format!("block {}{time}", head.number),
        head.hash.to_string(),
    ]
}

/// Describes the number of snapshots, and the latest one.
fn snapshots_text(node: &Node) -> String {
    let snapshots = &node.snapshots.listed;
    let Some(latest) = snapshots.first() else {
        return "none".to_owned();
    };
    format!(
        "{} (latest: index {}, term {}, {})",
        snapshots.len(),
        latest.index,
        latest.term,
        format_bytes(latest.size)
    )
}

/// Describes the size of a database file, and the program that wrote its pages.
fn store_lines(store: &Store) -> Vec<String> {
    let Some(len) = store.file_len else {
        return vec!["missing".to_owned()];
    };
    let mut text = format!("{}, transaction {}", format_bytes(len), store.txid);
    if let Some(free) = store.free_pages {
        text += &format!(", {free} of {} pages free", store.page_count);
    }
    let writer = match store.writer {
        Some(PageWriter::Transactions) => {
            "written by raft-boltdb or generate (their output is identical)"
        }
        Some(PageWriter::Packed) => "written by compact, log import or restore, and not used since",
        Some(PageWriter::Created) => "created by bbolt, with no data stored yet",
        _ => "written by an unknown program",
    };
    vec![text, writer.to_owned()]
}

/// Renders one row per entry. An entry without content shows its append time instead.
fn entry_table(entries: &VecDeque<EntrySummary>, verbosity: Verbosity) -> String {
    let mut header = vec!["INDEX", "TERM", "TYPE"];
    if verbosity == Verbosity::Verbose {
        header.push("SIZE");
    }
    header.push("CONTENT");
    let mut rows = Vec::new();
    for entry in entries {
        let mut row = vec![
            entry.index.to_string(),
            entry.term.to_string(),
            entry.kind.to_lowercase(),
        ];
        if verbosity == Verbosity::Verbose {
            row.push(format_bytes(entry.data_len as u64));
        }
        row.push(match (&entry.content, &entry.appended_at) {
            (Some(content), _) => content.clone(),
            (None, Some(time)) => format!("appended at {time}"),
            (None, None) => "-".to_owned(),
        });
        rows.push(row);
    }
    narrow_table(&header, rows)
}

/// Renders the members of the configuration at `index`, under a heading.
pub(crate) fn members_text(index: Index, configuration: &Configuration) -> String {
    format!(
        "\nMembers (configuration at index {index}):\n{}",
        member_table(configuration)
    )
}

fn member_table(configuration: &Configuration) -> String {
    let (servers, omitted_count) = truncate_members(&configuration.servers);
    let rows = servers.iter().map(|server| {
        vec![
            server.id.clone(),
            server.address.clone(),
            server.suffrage.to_string().to_lowercase(),
        ]
    });
    let mut text = narrow_table(&["MEMBER", "ADDRESS", "SUFFRAGE"], rows);
    if omitted_count > 0 {
        text += &format!("and {omitted_count} more\n");
    }
    text
}

/// Renders the first lines of the output if any of `servers` is corrupt, and otherwise nothing.
pub(super) fn corruption_warning(servers: &[InspectedServer]) -> String {
    let ids: Vec<String> = servers
        .iter()
        .filter(|server| server.is_corrupt)
        .map(|server| server.node.id.clone())
        .collect();
    if ids.is_empty() {
        return String::new();
    }
    let summary = format!("corrupt state on {}", ids_with_noun(&ids));
    result_line(ResultWord::Warning, &summary)
        + "The values below may be wrong. Run `verify` for the cause and the repair.\n\n"
}

/// Returns a last line that points to `verify`, if `servers` have findings and the first lines do
/// not already point there.
pub(super) fn findings_line(servers: &[InspectedServer]) -> String {
    let finding_count: usize = servers
        .iter()
        .map(|server| server.node.findings.len())
        .sum();
    if finding_count == 0 || servers.iter().any(|server| server.is_corrupt) {
        return String::new();
    }
    format!(
        "\nThis state has {}. Run `verify` for details.\n",
        pluralize(finding_count as u64, "finding", "findings")
    )
}
