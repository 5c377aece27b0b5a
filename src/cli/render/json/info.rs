//! The JSON output of `info`.

use std::collections::{BTreeMap, VecDeque};

use serde::Serialize;

use super::server::{ConfigurationJson, ServerState};
use crate::raft::{EntryForm, Index, LogType, SnapshotMeta, Term};
use crate::state::{Candidacy, Node, PageWriter, Store};

/// The output of `info`.
#[derive(Serialize)]
pub(crate) struct InfoOutput<'a> {
    pub(crate) nodes: Vec<ServerInfo<'a>>,
}

/// Everything that `info` reports about one server.
#[derive(Serialize)]
pub(crate) struct ServerInfo<'a> {
    #[serde(flatten)]
    state: ServerState<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    network: Option<&'a str>,
    last_term: Option<Term>,
    /// The number of entries of each type.
    entries_by_type: BTreeMap<String, u64>,
    /// The number of entries in each encoding.
    entries_by_form: Option<&'a BTreeMap<EntryForm, u64>>,
    configuration: Option<ConfigurationJson>,
    /// Whether the server can start an election, and why.
    campaign: Candidacy,
    snapshots: Vec<SnapshotSummary<'a>>,
    log_store: StoreSummary,
    stable_store: StoreSummary,
    finding_count: usize,
    /// The last entries of the log. They are listed only if `info` shows a single server.
    #[serde(skip_serializing_if = "Option::is_none")]
    entries: Option<&'a VecDeque<EntrySummary>>,
}

impl<'a> ServerInfo<'a> {
    pub(crate) fn new(
        node: &'a Node,
        network: Option<&'a str>,
        entries: Option<&'a VecDeque<EntrySummary>>,
    ) -> Self {
        let mut entries_by_type = BTreeMap::new();
        for (type_byte, count) in &node.log.by_type {
            entries_by_type.insert(LogType::from_byte(*type_byte).to_string(), *count);
        }

        ServerInfo {
            state: ServerState::new(node),
            network,
            last_term: node.known_last().map(|(_, term)| term),
            entries_by_type,
            entries_by_form: node.known_log().map(|log| &log.forms),
            configuration: node
                .latest_configuration()
                .as_ref()
                .map(ConfigurationJson::new),
            campaign: node.candidacy(),
            snapshots: node
                .snapshots
                .listed
                .iter()
                .map(SnapshotSummary::new)
                .collect(),
            log_store: StoreSummary::new(&node.log_store),
            stable_store: StoreSummary::new(&node.stable_store),
            finding_count: node.findings.len(),
            entries,
        }
    }
}

/// A log entry without its data.
#[derive(Debug, Serialize)]
pub(crate) struct EntrySummary {
    pub(crate) index: u64,
    pub(crate) term: u64,
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) data_len: usize,
    pub(crate) appended_at: Option<String>,
    /// A short description of the block or the members in the entry.
    pub(crate) content: Option<String>,
}

/// The id, position and size of a snapshot.
#[derive(Serialize)]
struct SnapshotSummary<'a> {
    id: &'a str,
    index: Index,
    term: Term,
    size: u64,
}

impl<'a> SnapshotSummary<'a> {
    fn new(meta: &'a SnapshotMeta) -> Self {
        SnapshotSummary {
            id: &meta.id,
            index: meta.index,
            term: meta.term,
            size: meta.size,
        }
    }
}

/// The size and page usage of a database file.
#[derive(Serialize)]
struct StoreSummary {
    /// The size in bytes, or `None` if the file is missing.
    file_len: Option<u64>,
    page_size: usize,
    page_count: u64,
    free_pages: Option<u64>,
    txid: u64,
    writer: Option<PageWriter>,
}

impl StoreSummary {
    fn new(store: &Store) -> Self {
        StoreSummary {
            file_len: store.file_len,
            page_size: store.page_size,
            page_count: store.page_count,
            free_pages: store.free_pages,
            txid: store.txid.0,
            writer: store.writer,
        }
    }
}
