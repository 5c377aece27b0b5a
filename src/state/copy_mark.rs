//! The file `.copy.json`, which marks state that this tool has copied into a server's directory.
//!
//! `restore`, `compact --output-dir` and the undo of a server that may have run write the mark.
//! `recover plan` treats a marked directory as a backup.
//!
//! The server may have acknowledged more entries than the copy has, so the copy proves nothing about
//! what was committed. op-conductor ignores the mark and never removes it. The mark therefore
//! records where the copied log ended, and expires when a leader appends an entry. Starting the
//! server, voting, compacting the databases and cutting the log do not make it expire.

use std::path::Path;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::node::Node;
use super::path_kind::COPY_MARK_FILE;
use super::replacement::Stage;
use crate::durable::{self, Presence, presence, read_file, utc_now};
use crate::text::check_version;

const FORMAT_VERSION: u32 = 1;
const MAX_MARK_LEN: u64 = 64 << 10;
/// The mark holds no secret, and must stay readable if only the databases change their owner.
const MARK_MODE: u32 = 0o644;

/// The end of a log at the time when it was copied.
#[derive(Debug, Serialize, Deserialize)]
struct CopyMark {
    format_version: u32,
    /// `None` if the log could not be read.
    last_entry: Option<EntryPosition>,
    /// No copied entry was appended after this time. `None` if no entry has a time.
    appended_until: Option<Timestamp>,
    /// `None` unless the state was restored from a backup during which a server was running.
    #[serde(skip_serializing_if = "Option::is_none")]
    backup: Option<SourceBackup>,
}

/// The backup from which a server was restored.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SourceBackup {
    /// The SHA-256 digest of the manifest.
    pub id: String,
    /// Whether this server was running, and so may have stored more entries during the backup.
    pub was_running: bool,
}

/// The position of an entry. The fields are in the order in which Raft compares logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct EntryPosition {
    term: u64,
    index: u64,
}

impl CopyMark {
    /// Describes the log of `node`, or returns `None` if it was not read completely.
    fn from_node(node: &Node) -> Option<CopyMark> {
        let (index, term) = node.known_last()?;
        Some(CopyMark {
            format_version: FORMAT_VERSION,
            last_entry: Some(EntryPosition {
                term: term.0,
                index: index.0,
            }),
            appended_until: node.log.times.map(|(_, last)| last),
            backup: None,
        })
    }

    /// Reads the mark in `directory`, or returns `None` if it is missing or invalid.
    fn read(directory: &Path) -> Option<CopyMark> {
        let bytes = read_file(&directory.join(COPY_MARK_FILE), MAX_MARK_LEN).ok()?;
        check_version(&bytes, FORMAT_VERSION).ok()?;
        serde_json::from_slice(&bytes).ok()
    }

    /// Returns whether the log of `node` is known to have grown since it was marked.
    fn has_expired(&self, node: &Node) -> bool {
        let Some(current) = CopyMark::from_node(node) else {
            return false;
        };
        // The position is independent of clocks. The time is needed if the databases were deleted and
        // the directory now serves a new cluster, whose terms are lower.
        let has_later_position = self.last_entry.is_some() && current.last_entry > self.last_entry;
        has_later_position || current.appended_until > self.appended_until
    }
}

/// Marks the staged server `name` as a copy. `node` is its staged state, if that could be read.
pub(crate) fn mark_as_copy(
    stage: &mut Stage,
    name: &str,
    node: Option<&Node>,
    backup: Option<SourceBackup>,
) -> Result<(), durable::Error> {
    let mark = node.and_then(CopyMark::from_node).unwrap_or(CopyMark {
        format_version: FORMAT_VERSION,
        last_entry: None,
        appended_until: Some(utc_now()),
        backup: None,
    });
    let mark = CopyMark { backup, ..mark };
    let bytes = serde_json::to_vec_pretty(&mark).expect("a mark has only plain values");
    let path = stage.path(name, COPY_MARK_FILE);
    stage.files.write_file(path, &bytes, MARK_MODE)
}

/// Returns whether `directory` marks `node` as a copy to which no leader has appended an entry. A mark
/// that cannot be read or compared with the log has not expired.
pub(super) fn is_unused_copy(directory: &Path, node: &Node) -> bool {
    let path = directory.join(COPY_MARK_FILE);
    !matches!(presence(&path), Ok(Presence::Absent))
        && !CopyMark::read(directory).is_some_and(|mark| mark.has_expired(node))
}

/// Returns the ids of the servers that were backed up while running. There are none unless all
/// `nodes` were restored from one backup, and their logs still end where they did then.
pub(crate) fn restored_from_running(nodes: &[Node]) -> Vec<&str> {
    let mut common_id = None;
    let mut running_ids = Vec::new();
    for node in nodes {
        let Some(backup) = source_backup(node) else {
            return Vec::new();
        };
        if *common_id.get_or_insert_with(|| backup.id.clone()) != backup.id {
            return Vec::new();
        }
        if backup.was_running {
            running_ids.push(node.id.as_str());
        }
    }
    running_ids
}

/// Returns the backup that the mark of `node` names, unless the log has grown or shrunk since.
fn source_backup(node: &Node) -> Option<SourceBackup> {
    let mark = CopyMark::read(&node.path)?;
    if mark.last_entry != CopyMark::from_node(node)?.last_entry {
        return None;
    }
    mark.backup
}
