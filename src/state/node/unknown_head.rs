//! Detects an unknown unsafe head from the end of a log, for callers that do not read all of it.

use std::path::Path;

use crate::payload::UndecodableTail;
use crate::raft::{Index, LogType};
use crate::state::entries::Entries;
use crate::state::snapshots::{has_unknown_format, heads_of_snapshots};

/// The numbers of last entries that are examined in turn. The first suffices for a readable log. If
/// none of those entries is a command, the head is taken to be known.
const SEARCH_LENS: [u64; 2] = [32, 1_000];

/// Returns whether the newest snapshot in the server directory `dir`, or the last entries of its log,
/// have an unknown format that hides the unsafe head. What cannot be read hides nothing.
pub(crate) fn log_hides_head(dir: &Path) -> bool {
    if has_unknown_format(dir) {
        return true;
    }
    for search_len in SEARCH_LENS {
        let tail = read_tail(dir, search_len);
        if tail.is_none_or(|tail| !hides_head(dir, &tail)) {
            return false;
        }
    }
    true
}

fn hides_head(dir: &Path, tail: &UndecodableTail) -> bool {
    // The snapshots are read only if they can change the result.
    if tail.entries_hiding_head(None).is_none() {
        return false;
    }
    let snapshots = heads_of_snapshots(dir).unwrap_or_default();
    let snapshot_index = snapshots.first().map(|stored| stored.index);
    tail.entries_hiding_head(snapshot_index).is_some()
}

fn read_tail(dir: &Path, len: u64) -> Option<UndecodableTail> {
    let (_, Index(last)) = Entries::open(dir, Index(0)).ok()?.bounds().ok()??;
    let mut entries = Entries::open(dir, Index(last.saturating_sub(len))).ok()?;
    let mut tail = UndecodableTail::default();
    while let Some(entry) = entries.next_log().ok()? {
        if entry.kind == LogType::Command {
            tail.push(entry.index.0, entry.data.as_deref().unwrap_or_default());
        }
    }
    Some(tail)
}
