//! `info`: what a server's directory holds.

use std::collections::VecDeque;
use std::path::Path;

use super::log::entry_text::content;
use crate::cli::args::shared::{FormatOption, StateDirOption};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::{
    Row, members, {self},
};
use crate::cli::render::progress::Bar;
use crate::cli::render::stray_files as strays;
use crate::cli::render::text::{
    bytes, count, filled, index_range, known, narrow_table, or_dash, paragraph,
};
use crate::generate::{StoredRole, stored_role, voted_for};
use crate::host::Processes;
use crate::payload::{Release, StoredHead};
use crate::raft::{Configuration, Index, Log, SnapshotMeta, StableState};
use crate::report::{Progress, one_line};
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::state::entries::Entries;
use crate::state::{Depth, Node, PageWriter, Servers, StateDir, Store};

const HELP: &str = "\
Examples:
  Show one server and its last 20 log entries:
    op-conductor-init info --state-dir ./raft-state/sequencer-1 --entries 20

  Show all servers in a directory as JSON:
    op-conductor-init info --state-dir ./raft-state --format json

info takes no lock and changes no file, so it is safe on a running server. The
files cannot show which server is the leader now. For that, run `status`.

Exit status:
  0  the state was shown
  2  no state was found, or the state could not be read";

/// The column at which the values of fields start. A block hash then ends at column 80.
const LABEL_WIDTH: usize = 14;

/// How much the text output shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Detail {
    Normal,
    Verbose,
}

/// Show a server's role, term, last vote, members and log
#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    #[command(flatten)]
    state_dir: StateDirOption,

    /// Number of log entries to list, from the end of the log. Applies only to a single server
    #[arg(long, value_name = "N", default_value_t = 10)]
    entries: usize,

    /// Also show election and storage details
    #[arg(long)]
    verbose: bool,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let servers = Servers::find(self.state_dir.path()).map_err(Failure::unable)?;
        strays::note(&servers);
        let single = servers.dirs().len() == 1;
        let most = if single { self.entries } else { 0 };
        let bar = Bar::bytes("info");
        let len = |dir: &StateDir| {
            dir.log_path()
                .metadata()
                .map_or(0, |metadata| metadata.len())
        };
        servers.dirs().iter().for_each(|dir| bar.expect(len(dir)));
        let nodes: Vec<_> = servers
            .dirs()
            .iter()
            .map(|dir| read(dir, most, &bar))
            .collect::<Result<_, _>>()?;
        drop(bar);
        let detail = if self.verbose {
            Detail::Verbose
        } else {
            Detail::Normal
        };
        let text = || match nodes.as_slice() {
            [(node, rows)] => node_text(node, rows, detail),
            _ => cluster_text(self.state_dir.path(), &nodes, detail),
        };
        self.format.print(text, || json::info(&nodes))?;
        let unreadable: Vec<String> = nodes
            .iter()
            .flat_map(|(node, _)| unreadable(node))
            .collect();
        if unreadable.is_empty() {
            return Ok(Verdict::Fine);
        }
        let hint = "run `verify` for a diagnosis and the next steps";
        Err(
            Failure::unable(anyhow::anyhow!(unreadable.join("\nerror: ")))
                .hint(hint)
                .after_answer(),
        )
    }
}

/// Each database of which not all could be read, and why.
fn unreadable(node: &Node) -> Vec<String> {
    let line = |file| {
        let finding = node.unreadable(file)?;
        Some(format!(
            "{}: {} ({})",
            node.path.join(file).display(),
            finding.message,
            finding.id
        ))
    };
    [LOG_FILE, STABLE_FILE]
        .into_iter()
        .filter_map(line)
        .collect()
}

fn read(
    dir: &StateDir,
    most: usize,
    progress: &dyn Progress,
) -> Result<(Node, VecDeque<Row>), Failure> {
    let mut rows = VecDeque::new();
    // Only to leave out what won't be shown: a running node may go on.
    let last = Entries::open(dir.path(), Index(0))
        .ok()
        .and_then(|entries| entries.bounds().ok()?)
        .map(|(_, last)| last.0);
    let shown_from = last.map_or(0, |last| last.saturating_sub(most as u64));
    let mut each = |log: Option<&Log<'_>>| {
        let Some(log) = log else { return rows.clear() };
        progress.advance(log.data.as_ref().map_or(0, |data| data.len() as u64));
        if most == 0 || log.index.0 < shown_from {
            return;
        }
        if rows.len() == most {
            rows.pop_front();
        }
        rows.push_back(row(log));
    };
    let node = Node::read(dir, Depth::Content, &mut each).map_err(Failure::unable)?;
    Ok((node, rows))
}

fn row(log: &Log<'_>) -> Row {
    let data = log.data.as_deref().unwrap_or_default();
    let content = Some(content(log.kind, data)).filter(|content| !content.is_empty());
    Row {
        index: log.index.0,
        term: log.term.0,
        kind: log.kind.to_string(),
        data_len: data.len(),
        appended_at: log.appended_at.timestamp().map(|time| time.to_string()),
        content,
    }
}

/// Renders one `Label:  value` line. A long value continues on the next lines, aligned with its
/// start.
fn field(label: &str, value: &str) -> String {
    filled(
        &format!("{:<LABEL_WIDTH$}", format!("{label}:")),
        LABEL_WIDTH,
        value,
    )
}

fn role_name(role: &StoredRole) -> String {
    match role {
        StoredRole::InitialLeader => "initial leader".to_owned(),
        StoredRole::Follower { .. } => "follower".to_owned(),
        StoredRole::Member(suffrage) => suffrage.to_string().to_lowercase(),
        StoredRole::NotMember => "not a member".to_owned(),
        StoredRole::Unknown => "unknown".to_owned(),
    }
}

fn role_text(role: &StoredRole) -> String {
    let name = role_name(role);
    match role {
        StoredRole::InitialLeader => format!("{name} (must be running for the first election)"),
        StoredRole::Follower {
            initial_leader: Some(leader),
        } => {
            format!(
                "{name} (waits for the initial leader, {})",
                one_line(leader)
            )
        }
        StoredRole::Follower {
            initial_leader: None,
        } => format!("{name} (waits for the initial leader)"),
        _ => name,
    }
}

/// Returns the candidate of the last vote: its id, or its address if it is not a member.
fn candidate(node: &Node, address: &str) -> String {
    let id = node
        .members()
        .and_then(|members| voted_for(node, &members.configuration));
    one_line(id.as_deref().unwrap_or(address))
}

fn vote_text(node: &Node) -> String {
    known(node.known_stable().map(|stable| match stable.vote() {
        Some((term, address)) => format!("{}, in term {term}", candidate(node, &address)),
        None => "none".to_owned(),
    }))
}

fn log_text(node: &Node) -> String {
    known(node.known_log().map(|log| match (log.first, log.last) {
        (Some((first, _)), Some((last, _))) => {
            format!(
                "{} (index {first} to {last})",
                count(log.count, "entry", "entries")
            )
        }
        _ => "empty".to_owned(),
    }))
}

/// Describes the highest stored block. The files do not show whether it was committed.
fn head_text(node: &Node) -> String {
    let Some(StoredHead { head, .. }) = node.head else {
        return known(node.known_log().map(|_| "none"));
    };
    let time = head
        .time()
        .map(|time| format!(" ({time})"))
        .unwrap_or_default();
    format!("block {}{time}\n{}", head.number, head.hash)
}

fn snapshots_text(node: &Node) -> String {
    match node.snapshots.listed.as_slice() {
        all @ [
            SnapshotMeta {
                index, term, size, ..
            },
            ..,
        ] => {
            format!(
                "{} (latest: index {index}, term {term}, {})",
                all.len(),
                bytes(*size)
            )
        }
        [] => "none".to_owned(),
    }
}

fn store_text(store: &Store) -> String {
    let Some(len) = store.file_len else {
        return "missing".to_owned();
    };
    let mut text = format!("{}, transaction {}", bytes(len), store.txid);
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
    format!("{text}\n{writer}")
}

/// Renders the fields that `--verbose` adds.
fn verbose_fields(node: &Node) -> String {
    let mut text = String::new();
    if let Some((_, term)) = node.known_log().and_then(|log| log.last) {
        text += &field("Last entry", &format!("term {term}"));
    }
    if let Some((_, address)) = node.known_stable().and_then(StableState::vote) {
        text += &field("Voted for", &one_line(&address));
    }
    if let Some(StoredHead {
        head,
        index,
        term,
        in_snapshot,
    }) = node.head
    {
        let source = if in_snapshot { "snapshot" } else { "log entry" };
        text += &field(
            "Head source",
            &format!("{source} at index {index}, term {term}"),
        );
        let releases = Release::that_read(head.version);
        text += &field(
            "Head format",
            &format!("{}, readable by op-conductor {releases}", head.version),
        );
    }
    let candidacy = node.candidacy();
    let ability = if candidacy.will { "can" } else { "cannot" };
    text += &field(
        "Elections",
        &format!("{ability} start an election, because {}", candidacy.reason),
    );
    text += &field("Log file", &store_text(&node.log_store));
    text += &field("Stable file", &store_text(&node.stable_store));
    for (form, entry_count) in node.known_log().into_iter().flat_map(|log| &log.forms) {
        text += &field(
            "Encoding",
            &format!("{} {form}", count(*entry_count, "entry", "entries")),
        );
    }
    if node.is_untouched() {
        text += &field("History", "no leader has appended an entry yet");
    }
    text
}

fn node_text(node: &Node, rows: &VecDeque<Row>, detail: Detail) -> String {
    let mut text = field(
        "Server",
        &one_line(&format!("{} ({})", node.id, node.path.display())),
    );
    text += &field("Role", &role_text(&stored_role(node)));
    text += &field("Term", &known(node.known_stable().map(StableState::term)));
    text += &field("Last vote", &vote_text(node));
    text += &field("Log", &log_text(node));
    text += &field("Unsafe head", &head_text(node));
    text += &field("Snapshots", &snapshots_text(node));
    if node.is_recovered() {
        text += &field("History", "written by `recover apply`, and not used since");
    }
    if let Some(writer) = Processes::here().writer([&*node.path]) {
        text += &field("In use by", &writer.to_string());
    }
    if detail == Detail::Verbose {
        text += &verbose_fields(node);
    }
    if let Some(members) = node.members() {
        text += &match detail {
            Detail::Normal => format!("\n{}", member_table(&members.configuration)),
            Detail::Verbose => members_text(members.index, &members.configuration),
        };
    }
    if !rows.is_empty() {
        text += "\n";
        if node.log.count > rows.len() as u64 {
            text += &format!("Last {} of {} entries:\n", rows.len(), node.log.count);
        }
        text += &entry_table(rows, detail);
    }
    text + &findings_line(node.findings.len())
}

fn entry_table(entries: &VecDeque<Row>, detail: Detail) -> String {
    let mut header = vec!["INDEX", "TERM", "TYPE"];
    if detail == Detail::Verbose {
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
        if detail == Detail::Verbose {
            row.push(bytes(entry.data_len as u64));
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
    let (servers, omitted) = members(&configuration.servers);
    let rows = servers.iter().map(|server| {
        vec![
            server.id.clone(),
            server.address.clone(),
            server.suffrage.to_string().to_lowercase(),
        ]
    });
    let mut text = narrow_table(&["MEMBER", "ADDRESS", "SUFFRAGE"], rows);
    if omitted > 0 {
        text += &format!("and {omitted} more\n");
    }
    text
}

fn findings_line(finding_count: usize) -> String {
    if finding_count == 0 {
        return String::new();
    }
    format!(
        "\nThis state has {}. Run `verify` for details.\n",
        count(finding_count as u64, "finding", "findings")
    )
}

fn cluster_text(path: &Path, nodes: &[(Node, VecDeque<Row>)], detail: Detail) -> String {
    let mut text = paragraph(&format!("{} servers in {}", nodes.len(), path.display())) + "\n";
    let header = ["SERVER", "ROLE", "TERM", "LOG", "LAST TERM", "UNSAFE HEAD"];
    let mut rows: Vec<Vec<String>> = nodes.iter().map(|(node, _)| cluster_row(node)).collect();
    let has_differences = mark_differences(&mut rows);
    text += &narrow_table(&header, rows);
    if has_differences {
        text += "\n* This value differs from that of the majority of servers.\n";
    }
    if detail == Detail::Verbose {
        let rows = nodes.iter().map(|(node, _)| election_row(node));
        text += "\n";
        text += &narrow_table(&["SERVER", "STARTS ELECTIONS", "LAST VOTE"], rows);
    }
    text += &findings_line(nodes.iter().map(|(node, _)| node.findings.len()).sum());
    text + "\nTo see the members and log entries of a server, run `info` on its directory.\n"
}

fn cluster_row(node: &Node) -> Vec<String> {
    vec![
        node.id.clone(),
        role_name(&stored_role(node)),
        known(node.known_stable().map(StableState::term)),
        known(node.known_log().map(index_range)),
        known(node.known_last().map(|(_, term)| term)),
        or_dash(node.head.map(|stored| stored.head.number)),
    ]
}

fn election_row(node: &Node) -> Vec<String> {
    let starts_elections = if node.candidacy().will { "yes" } else { "no" };
    vec![
        node.id.clone(),
        starts_elections.to_owned(),
        vote_text(node),
    ]
}

/// Puts a star after terms, logs and blocks that differ from those of most servers; returns whether
/// there are any.
fn mark_differences(rows: &mut [Vec<String>]) -> bool {
    let mut marked = false;
    for column in 2..=5 {
        let mut counts = std::collections::BTreeMap::<&str, usize>::new();
        rows.iter()
            .for_each(|row| *counts.entry(&row[column]).or_default() += 1);
        let Some((most, count)) = counts.iter().max_by_key(|(_, count)| **count) else {
            continue;
        };
        // Without a majority there is no odd one out.
        if 2 * count <= rows.len() || *count == rows.len() {
            continue;
        }
        let most = (*most).to_owned();
        for row in rows.iter_mut().filter(|row| row[column] != most) {
            row[column] += " *";
            marked = true;
        }
    }
    marked
}
