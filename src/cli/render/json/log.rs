//! The JSON output of `log`, `log search`, `log diff`, `log import` and `log cut`.

use std::path::Path;
use std::sync::Arc;

use serde::Serialize;
use serde_json::Value;

use super::{IndexRange, path_string};
use crate::cli::render::logged_warnings::logged_warnings;
use crate::payload::Head;
use crate::raft::codec::{decode_configuration, decode_log};
use crate::raft::{Index, Log, LogType, Server, Term};
use crate::report::Finding;
use crate::salvage::Cut;
use crate::state::RunMode;
use crate::state::entries::Bounds;
use crate::state::export_import::Imported;

/// A log entry, which is one line in the output of `log` and `log search`.
#[derive(Serialize)]
pub(crate) struct EntryJson {
    index: Index,
    term: Term,
    r#type: String,
    appended_at: Option<String>,
    data_len: usize,
    /// The members in a configuration entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    servers: Option<Vec<Arc<Server>>>,
    /// The block in a command entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    block: Option<Head>,
    /// The complete block, if `--payload` was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) payload: Option<Value>,
    /// The reason why the entry's data cannot be decoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
}

impl EntryJson {
    pub(crate) fn new(log: &Log<'_>) -> Self {
        let data = log.data.as_deref().unwrap_or_default();
        let mut entry = EntryJson {
            index: log.index,
            term: log.term,
            r#type: log.kind.to_string(),
            appended_at: log.appended_at.timestamp().map(|time| time.to_string()),
            data_len: data.len(),
            servers: None,
            block: None,
            payload: None,
            error: None,
        };

        match log.kind {
            LogType::Configuration => match decode_configuration(data) {
                Ok(configuration) => entry.servers = Some(configuration.servers),
                Err(error) => entry.error = Some(error.to_string()),
            },
            LogType::Command => match Head::peek(data) {
                Ok(head) => entry.block = Some(head),
                Err(error) => entry.error = Some(error.to_string()),
            },
            _ => {}
        }
        entry
    }
}

/// A block that `log search` found in a snapshot instead of in the log.
#[derive(Serialize)]
pub(crate) struct SnapshotMatch {
    pub(crate) snapshot_index: u64,
    pub(crate) snapshot_term: u64,
    pub(crate) block: Head,
}

/// The output of `log diff`.
#[derive(Serialize)]
pub(crate) struct DiffOutput {
    a: ComparedLogJson,
    b: ComparedLogJson,
    /// The first and last index at which both logs have the same entry.
    equal: Option<IndexRange>,
    /// The number of entries that were not compared, because one log has a gap.
    only_in_one: u64,
    differs: Option<DivergenceJson>,
}

impl DiffOutput {
    pub(crate) fn new(
        a: ComparedLogJson,
        b: ComparedLogJson,
        equal: Bounds,
        only_in_one: u64,
        differs: Option<DivergenceJson>,
    ) -> Self {
        DiffOutput {
            a,
            b,
            equal: IndexRange::from_bounds(equal),
            only_in_one,
            differs,
        }
    }
}

/// The directory and index range of a log that `log diff` compared.
#[derive(Serialize)]
pub(crate) struct ComparedLogJson {
    path: String,
    log: Option<IndexRange>,
}

impl ComparedLogJson {
    pub(crate) fn new(directory: &Path, bounds: Bounds) -> Self {
        ComparedLogJson {
            path: path_string(directory),
            log: IndexRange::from_bounds(bounds),
        }
    }
}

/// The first index at which two logs differ, and the entry of each log.
#[derive(Serialize)]
pub(crate) struct DivergenceJson {
    index: Index,
    a: DecodedEntry,
    b: DecodedEntry,
}

impl DivergenceJson {
    pub(crate) fn new(index: Index, encoded_a: &[u8], encoded_b: &[u8]) -> Self {
        DivergenceJson {
            index,
            a: DecodedEntry::new(encoded_a),
            b: DecodedEntry::new(encoded_b),
        }
    }
}

/// An entry, or the reason why it cannot be decoded.
#[derive(Serialize)]
#[serde(untagged)]
enum DecodedEntry {
    Valid(Box<EntryJson>),
    Invalid { error: String },
}

impl DecodedEntry {
    fn new(encoded: &[u8]) -> Self {
        match decode_log(encoded) {
            Ok(log) => DecodedEntry::Valid(Box::new(EntryJson::new(&log))),
            Err(error) => DecodedEntry::Invalid {
                error: error.to_string(),
            },
        }
    }
}

/// The output of `log import`.
#[derive(Serialize)]
pub(crate) struct ImportOutput {
    state_dir: String,
    imported: Imported,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl ImportOutput {
    pub(crate) fn new(state_dir: &Path, imported: Imported) -> Self {
        ImportOutput {
            state_dir: path_string(state_dir),
            imported,
            warnings: logged_warnings(),
        }
    }
}

/// The output of `log cut`.
#[derive(Serialize)]
pub(crate) struct CutOutput<'a> {
    dry_run: bool,
    /// The entries that were removed, or that would have been removed without a refusal.
    removed: Option<IndexRange>,
    /// The safety check that refused the removal.
    refused: Option<&'a Finding>,
    /// The directory that holds the old log.
    replaced: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl<'a> CutOutput<'a> {
    pub(crate) fn new(cut: &'a Cut, mode: RunMode) -> Self {
        CutOutput {
            dry_run: mode == RunMode::DryRun,
            removed: IndexRange::from_bounds(cut.removed),
            refused: cut.refused.as_ref(),
            replaced: cut.replaced.as_deref().map(path_string),
            warnings: logged_warnings(),
        }
    }
}
