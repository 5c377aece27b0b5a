//! Reads entries and blocks from a log again, for the checks that need more than the scan keeps.

use std::path::Path;

use crate::payload::{Ancestry, Head, Relation};
use crate::raft::{Index, Log};
use crate::state::Node;
use crate::state::entries::{Entries, block_head};

/// Two blocks are first related through this many of the last entries, which is normally enough.
const RECENT_ENTRY_COUNT: u64 = 100;

/// Applies `extract` to each entry, and stops at the first entry that cannot be read.
pub(super) fn map_entries<T>(
    mut entries: Option<Entries>,
    extract: impl Fn(&Log<'_>) -> T,
) -> impl Iterator<Item = T> {
    std::iter::from_fn(move || {
        let entry = entries.as_mut()?.next_log().ok()??;
        Some(extract(&entry))
    })
}

/// Returns the blocks in the log of the server directory `dir`, starting at the index `start`.
fn read_blocks(dir: &Path, start: Index) -> impl Iterator<Item = Head> + use<> {
    let entries = Entries::open(dir, start).ok();
    map_entries(entries, block_head).flatten()
}

/// Returns what `block` is to `other`, given the blocks between them in the log of `node`.
pub(super) fn relation_in_log(node: Option<&Node>, block: &Head, other: &Head) -> Relation {
    let mut ancestry = Ancestry::default();
    let lower = block.number.min(other.number);
    let higher = block.number.max(other.number);
    if let Some(node) = node
        && ancestry.relation(block, other) == Relation::Unknown
    {
        let (last_index, _) = node.last();
        for start in [last_index.0.saturating_sub(RECENT_ENTRY_COUNT), 0] {
            let mut has_reached_lower = false;
            for head in read_blocks(&node.path, Index(start)) {
                has_reached_lower |= head.number <= lower;
                if (lower..higher).contains(&head.number) {
                    ancestry.insert(&head);
                }
            }
            if has_reached_lower {
                break;
            }
        }
    }
    ancestry.relation(block, other)
}
