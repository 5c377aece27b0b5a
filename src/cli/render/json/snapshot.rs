//! The JSON output of `snapshot list`, `snapshot show` and `snapshot check`.

use std::sync::Arc;

use serde::Serialize;

use crate::cli::failure::Verdict;
use crate::payload::Head;
use crate::raft::{Index, Server, SnapshotMeta, Term};
use crate::report::Finding;
use crate::state::snapshots::{Snapshots, StateFile};

/// The output of `snapshot show`, and an element of `snapshot list`.
#[derive(Serialize)]
pub(crate) struct SnapshotJson<'a> {
    id: &'a str,
    index: Index,
    term: Term,
    /// The size of state.bin according to meta.json.
    size: u64,
    version: i64,
    /// The checksum of state.bin according to meta.json.
    crc64: String,
    configuration_index: Index,
    servers: &'a [Arc<Server>],
    /// The actual size of state.bin.
    state_len: Option<u64>,
    /// The actual checksum of state.bin.
    state_crc64: Option<String>,
    /// The unsafe head in state.bin.
    block: Option<Head>,
}

impl<'a> SnapshotJson<'a> {
    /// Describes a snapshot. `state` is `None` if its state.bin is unreadable.
    pub(crate) fn new(meta: &'a SnapshotMeta, state: Option<StateFile>) -> Self {
        SnapshotJson {
            id: &meta.id,
            index: meta.index,
            term: meta.term,
            size: meta.size,
            version: meta.version,
            crc64: const_hex::encode(&meta.crc),
            configuration_index: meta.configuration_index,
            servers: &meta.configuration.servers,
            state_len: state.map(|state| state.len),
            state_crc64: state.map(|state| format!("{:016x}", state.crc)),
            block: state.and_then(|state| state.head.ok()),
        }
    }
}

/// The output of `snapshot list`.
#[derive(Serialize)]
pub(crate) struct SnapshotListOutput<'a> {
    snapshots: Vec<SnapshotJson<'a>>,
    ignored: Vec<IgnoredSnapshot<'a>>,
}

impl<'a> SnapshotListOutput<'a> {
    /// Builds the output. `states` has one element for each listed snapshot.
    pub(crate) fn new(snapshots: &'a Snapshots, states: &[Option<StateFile>]) -> Self {
        SnapshotListOutput {
            snapshots: snapshots
                .listed
                .iter()
                .zip(states)
                .map(|(meta, state)| SnapshotJson::new(meta, *state))
                .collect(),
            ignored: snapshots
                .ignored
                .iter()
                .map(|(name, reason)| IgnoredSnapshot {
                    name,
                    reason: reason.to_string(),
                })
                .collect(),
        }
    }
}

/// A snapshot directory that Raft ignores.
#[derive(Serialize)]
struct IgnoredSnapshot<'a> {
    name: &'a str,
    reason: String,
}

/// The output of `snapshot check`.
#[derive(Serialize)]
pub(crate) struct SnapshotCheckOutput<'a> {
    pub(crate) verdict: Verdict,
    pub(crate) snapshot_count: usize,
    pub(crate) findings: &'a [Finding],
}
