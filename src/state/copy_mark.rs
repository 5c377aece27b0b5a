//! The file `.copy.json`, which marks state that this tool has copied into a server's directory.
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
        })
    }
}

/// Marks the staged server `name` as a copy. `node` is its staged state, if that could be read.
pub(crate) fn mark_as_copy(
    stage: &mut Stage,
    name: &str,
    node: Option<&Node>,
) -> Result<(), durable::Error> {
    let mark = node.and_then(CopyMark::from_node).unwrap_or(CopyMark {
        format_version: FORMAT_VERSION,
        last_entry: None,
        appended_until: Some(utc_now()),
    });
    let bytes = serde_json::to_vec_pretty(&mark).expect("a mark has only numbers and a time");
    let path = stage.path(name, COPY_MARK_FILE);
    stage.files.write_file(path, &bytes, MARK_MODE)
}

/// Returns whether `directory` marks `node` as a copy to which no leader has appended an entry. A mark
/// that cannot be read or compared with the log has not expired.
pub(super) fn is_unused_copy(directory: &Path, node: &Node) -> bool {
    let path = directory.join(COPY_MARK_FILE);
    !matches!(presence(&path), Ok(Presence::Absent)) && has_later_entry(&path, node) != Some(true)
}

/// Returns whether the log has grown since it was marked, or `None` if that cannot be determined.
fn has_later_entry(mark_path: &Path, node: &Node) -> Option<bool> {
    let bytes = read_file(mark_path, MAX_MARK_LEN).ok()?;
    check_version(&bytes, FORMAT_VERSION).ok()?;
    let copied: CopyMark = serde_json::from_slice(&bytes).ok()?;
    let current = CopyMark::from_node(node)?;

    // The position is independent of clocks. The time is needed if the databases were deleted and
    // the directory now serves a new cluster, whose terms are lower.
    let has_later_position = copied.last_entry.is_some() && current.last_entry > copied.last_entry;
    Some(has_later_position || current.appended_until > copied.appended_until)
}
