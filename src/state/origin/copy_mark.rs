//! The file `.copy.json`, which marks state that this tool has copied into a server's directory.
//!
//! `restore`, `compact --output-dir` and the undo of a server that may have run write the mark.
//! `recover plan` treats a marked directory as a backup.
//!
//! The server may have acknowledged more entries than the copy has, so the copy proves nothing about
//! what was committed. op-conductor ignores the mark and never removes it. The mark therefore
//! records where the copied log ended, and expires when a leader appends an entry. Starting the
//! server, voting, compacting the databases and cutting the log do not make it expire.
//!
//! An election appends an entry too, so `recover plan` also reads an expired mark, to tell whether a
//! block has followed the copy.

use std::path::Path;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::durable::{self, Presence, presence, read_file, utc_now};
use crate::payload::{Hash, Head};
use crate::raft::LogId;
use crate::state::dir::path_kind::COPY_MARK_FILE;
use crate::state::entries::appended_entry::AppendedEntry;
use crate::state::node::Node;
use crate::state::replacement::Stage;
use crate::state::salvage_mark::modified_at;
use crate::text::check_version;

const FORMAT_VERSION: u32 = 1;
const MAX_MARK_LEN: u64 = 64 << 10;
/// The mark holds no secret, and must stay readable if only the databases change their owner.
const MARK_MODE: u32 = 0o644;

/// The end of a log at the time when it was copied.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CopyMark {
    format_version: u32,
    /// `None` if the log could not be read.
    #[serde(serialize_with = "LogId::serialize_as_object")]
    pub(crate) last_entry: Option<LogId>,
    /// No copied entry was appended after this time. `None` if no entry has a time.
    appended_until: Option<Timestamp>,
    /// The unsafe head of the copy, if it had one. Releases up to 0.12.0 did not record it.
    #[serde(skip_serializing_if = "Option::is_none")]
    head: Option<CopiedHead>,
    /// The time of the copy. Releases up to 0.13.0 did not record it, so [`CopyMark::find`] takes the
    /// modification time of their marks.
    ///
    /// If the time is too late, the state is unproven or stale, which is safe. If it is too early, for
    /// example because an archive has reset file times, old blocks received from a restored peer can
    /// count as new.
    copied_at: Option<Timestamp>,
    /// `None` unless the state was restored from a backup during which a server was running.
    #[serde(skip_serializing_if = "Option::is_none")]
    backup: Option<SourceBackup>,
}

/// The unsafe head of state at the time when it was copied.
#[derive(Debug, Serialize, Deserialize)]
struct CopiedHead {
    number: u64,
    hash: Hash,
}

/// The backup from which a server was restored.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SourceBackup {
    /// The SHA-256 digest of the manifest.
    pub id: String,
    /// Whether this server was running, and so may have stored more entries during the backup.
    pub was_running: bool,
}

impl CopyMark {
    /// Describes a copy that is made now. `node` is its state, if that could be read.
    fn new(node: Option<&Node>, backup: Option<SourceBackup>) -> CopyMark {
        let node = node.filter(|node| node.known_log().is_some());
        CopyMark {
            format_version: FORMAT_VERSION,
            last_entry: node.map(Node::last_log_id),
            appended_until: node
                .map_or(Some(utc_now()), |node| node.log.times.map(|(_, last)| last)),
            head: node.and_then(|node| node.head).map(|stored| CopiedHead {
                number: stored.head.number,
                hash: stored.head.hash,
            }),
            copied_at: Some(utc_now()),
            backup,
        }
    }

    /// Reads the mark in `directory`, or returns `None` if it is missing or invalid.
    fn read(directory: &Path) -> Option<CopyMark> {
        let bytes = read_file(&directory.join(COPY_MARK_FILE), MAX_MARK_LEN).ok()?;
        check_version(&bytes, FORMAT_VERSION).ok()?;
        serde_json::from_slice(&bytes).ok()
    }

    /// Returns the mark in `directory`, whether or not it has expired. State with an invalid mark is an
    /// unused copy, which the caller must check.
    pub(crate) fn find(directory: &Path) -> Option<CopyMark> {
        let mut mark = CopyMark::read(directory)?;
        if mark.copied_at.is_none() {
            mark.copied_at = modified_at(&directory.join(COPY_MARK_FILE));
        }
        Some(mark)
    }

    /// Returns whether `entry` is known to have been stored after the copy was made.
    pub(crate) fn proves_stored_later(&self, entry: AppendedEntry) -> bool {
        // The position is independent of clocks. The time is needed if the databases were deleted and
        // the directory now serves a new cluster, whose terms are lower.
        let has_later_position = self.last_entry.is_some_and(|last| entry.log_id() > last);
        has_later_position || entry.appended_at > self.appended_until
    }

    /// Returns whether `entry`, which the copy lacked, was also created after the copy was made. A
    /// server can receive an earlier entry from a peer.
    ///
    /// The two times come from the clocks of different hosts. A missing time proves nothing.
    pub(crate) fn proves_created_later(&self, entry: AppendedEntry) -> bool {
        self.copied_at
            .is_some_and(|copied_at| entry.appended_at > Some(copied_at))
    }

    /// Returns whether `head` is the head of the copy, or a lower block. A new leader can overwrite
    /// the last block of a copy.
    pub(crate) fn covers(&self, head: &Head) -> bool {
        self.head
            .as_ref()
            .is_some_and(|copied| head.hash == copied.hash || head.number < copied.number)
    }

    /// Returns whether the log of `node` is known to have grown since it was marked.
    fn has_expired(&self, node: &Node) -> bool {
        node.known_last().is_some_and(|(index, term)| {
            self.proves_stored_later(AppendedEntry {
                term,
                index,
                appended_at: node.log.times.map(|(_, last)| last),
            })
        })
    }
}

/// Marks the staged server `name` as a copy. `node` is its staged state, if that could be read.
pub(crate) fn mark_as_copy(
    stage: &mut Stage,
    name: &str,
    node: Option<&Node>,
    backup: Option<SourceBackup>,
) -> Result<(), durable::Error> {
    let mark = CopyMark::new(node, backup);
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
    if mark.last_entry != Some(node.known_last()?.into()) {
        return None;
    }
    mark.backup
}
