//! The `info` subcommand, which shows the stored state of one or more servers.

mod cluster_text;
pub(super) mod server_text;

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use super::log::entry_text::describe_data;
use crate::cli::args::shared::FormatOption;
use crate::cli::args::state_source::ShownState;
use crate::cli::failure::{Failure, Message, Verdict};
use crate::cli::render::json::info::{EntrySummary, InfoOutput, ServerInfo};
use crate::cli::render::progress::ProgressBar;
use crate::cli::render::stray_files;
use crate::cli::render::verbosity::Verbosity;
use crate::raft::{Index, Log};
use crate::report::{Finding, Progress};
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::state::entries::Entries;
use crate::state::{CheckLevel, Node, ServerDirs, StateDir, read_committed, read_server_networks};

const HELP: &str = "\
Examples:
  Show one server and its last 20 log entries:
    op-conductor-init info ./raft-state/sequencer-1 --entries 20

  Show all servers in a directory as JSON:
    op-conductor-init info ./raft-state --format json

info takes no lock and changes no file, so it is safe on a running server. The
files cannot show which server is the leader now. For that, run `status`.
info reports the corruption that it comes across, but only `verify` checks
every page and checksum.

Exit status:
  0  the state was shown
  2  no state was found, or the state could not be read";

/// Show a server's role, term, last vote, members and log
#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    /// State directory of one server, or the parent directory of several. It can also be a backup,
    /// a directory of backups, an archive, or ARCHIVE/ID for one server in an archive
    #[arg(long, value_name = "DIR")]
    state_dir: PathBuf,

    /// Number of log entries to list, from the end of the log. Applies only to a single server
    #[arg(long, value_name = "N", default_value_t = 10)]
    entries: usize,

    /// Also show election and storage details
    #[arg(long)]
    verbose: bool,

    #[command(flatten)]
    format: FormatOption,
}

/// The state of a server, and the last entries of its log.
struct InspectedServer {
    node: Node,
    /// The network that is recorded beside the server's directory.
    network: Option<String>,
    last_entries: VecDeque<EntrySummary>,
    /// Whether the read came across corruption. Only `verify` can show that there is none.
    is_corrupt: bool,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let state = ShownState::open(&self.state_dir)?;
        self.show(&state)
            .map_err(|failure| state.replace_temp_path_in(failure))
    }

    fn show(&self, state: &ShownState) -> Result<Verdict, Failure> {
        let servers = ServerDirs::find(state.directory()).map_err(Failure::new)?;
        stray_files::note_strays(&servers);
        let mut inspected = self.read_servers(servers.dirs())?;
        for InspectedServer { node, .. } in &mut inspected {
            node.path = state.display_path(&node.path);
        }

        self.format.print(
            || self.render_text(&state.display_path(state.directory()), &inspected),
            || json_output(&inspected),
        )?;
        ensure_readable(&inspected)?;
        Ok(Verdict::Passed)
    }

    /// Reads each server, and shows a progress bar meanwhile. Log entries are collected only for a
    /// single server.
    fn read_servers(&self, dirs: &[StateDir]) -> Result<Vec<InspectedServer>, Failure> {
        let max_entries = if dirs.len() == 1 { self.entries } else { 0 };
        let bar = ProgressBar::bytes("info");
        for dir in dirs {
            bar.expect(
                dir.log_path()
                    .metadata()
                    .map_or(0, |metadata| metadata.len()),
            );
        }
        let mut servers = Vec::new();
        for dir in dirs {
            servers.push(read_server(dir, max_entries, &bar)?);
        }
        let networks = read_server_networks(servers.iter().map(|server| &server.node));
        for (server, network) in servers.iter_mut().zip(networks) {
            server.network = network;
        }
        Ok(servers)
    }

    fn render_text(&self, directory: &Path, servers: &[InspectedServer]) -> String {
        let verbosity = if self.verbose {
            Verbosity::Verbose
        } else {
            Verbosity::Normal
        };
        match servers {
            [server] => server_text::render(server, verbosity),
            _ => cluster_text::render(directory, servers, verbosity),
        }
    }
}

/// Reads the state of a server, and keeps the last `max_entries` entries of its log.
fn read_server(
    dir: &StateDir,
    max_entries: usize,
    progress: &dyn Progress,
) -> Result<InspectedServer, Failure> {
    // This bound only avoids summarizing entries that are not shown. A running server may append
    // more entries meanwhile.
    let first_candidate =
        last_index(dir).map_or(0, |last| last.0.saturating_sub(max_entries as u64));

    let mut last_entries = VecDeque::new();
    let mut node = Node::read(dir, CheckLevel::Content, &mut |log: Option<&Log<'_>>| {
        // `None` means that the read starts again from the beginning of the log.
        let Some(log) = log else {
            last_entries.clear();
            return;
        };
        progress.advance(log.data.as_ref().map_or(0, |data| data.len() as u64));
        if max_entries == 0 || log.index.0 < first_candidate {
            return;
        }
        if last_entries.len() == max_entries {
            last_entries.pop_front();
        }
        last_entries.push_back(summarize_entry(log));
    })
    .map_err(Failure::new)?;
    node.detect_newer_format();
    let is_corrupt = node.findings.iter().any(Finding::is_corrupt_database)
        || has_corrupt_freelist(&dir.log_path())
        || has_corrupt_freelist(&dir.stable_path());
    Ok(InspectedServer {
        network: None,
        node,
        last_entries,
        is_corrupt,
    })
}

/// Returns whether a database stores a freelist that cannot be read. Reading the entries does not
/// reveal this, but op-conductor cannot start.
fn has_corrupt_freelist(path: &Path) -> bool {
    let result = read_committed(path, |database| {
        Ok(database.meta().freelist.is_some() && database.free_page_count().is_none())
    });
    // A database that cannot be opened already has a finding.
    result.unwrap_or(false)
}

/// Returns the last index of a server's log, or `None` if the log is empty or unreadable.
fn last_index(dir: &StateDir) -> Option<Index> {
    let entries = Entries::open(dir.path(), Index(0)).ok()?;
    let (_, last) = entries.bounds().ok()??;
    Some(last)
}

fn summarize_entry(log: &Log<'_>) -> EntrySummary {
    let data = log.data.as_deref().unwrap_or_default();
    let content = describe_data(log.kind, data);
    EntrySummary {
        index: log.index.0,
        term: log.term.0,
        kind: log.kind.to_string(),
        data_len: data.len(),
        appended_at: log.appended_at.timestamp().map(|time| time.to_string()),
        content: if content.is_empty() {
            None
        } else {
            Some(content)
        },
    }
}

fn json_output(servers: &[InspectedServer]) -> InfoOutput<'_> {
    let nodes = match servers {
        [server] => vec![ServerInfo::new(
            &server.node,
            server.network.as_deref(),
            Some(&server.last_entries),
        )],
        _ => servers
            .iter()
            .map(|server| ServerInfo::new(&server.node, server.network.as_deref(), None))
            .collect(),
    };
    InfoOutput { nodes }
}

/// Fails with one error line for each database that could not be read completely.
fn ensure_readable(servers: &[InspectedServer]) -> Result<(), Failure> {
    let mut errors = Vec::new();
    for InspectedServer { node, .. } in servers {
        for file in [LOG_FILE, STABLE_FILE] {
            if let Some(finding) = node.read_failure(file) {
                let path = node.path.join(file);
                errors.push(format!(
                    "{}: {} ({})",
                    path.display(),
                    finding.message,
                    finding.id
                ));
            }
        }
    }
    if errors.is_empty() {
        return Ok(());
    }
    Err(Failure::new(Message::from_errors(errors))
        .hint("run `verify` for a diagnosis and the next steps")
        .after_printed_result())
}
