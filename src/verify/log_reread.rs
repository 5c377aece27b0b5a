//! Reads entries and blocks from a log again, for the checks that need more than the scan keeps.

use std::path::Path;

use crate::clients::{ObservedClient, ancestry_of};
use crate::payload::{Ancestry, BlockRef, Head, Relation};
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

/// Returns what `block` is to `head`, given the blocks between them in the log of `node`.
pub(super) fn relation_in_log(node: Option<&Node>, block: BlockRef, head: &Head) -> Relation {
    let mut ancestry = Ancestry::default();
    link_from_log(&mut ancestry, node, block, head);
    ancestry.relation(block, head)
}

/// Returns the ancestry that `clients` show, together with the blocks in the log of `node` that
/// relate their latest blocks to `head`.
pub(crate) fn ancestry_with_log(
    clients: &[ObservedClient],
    head: &Head,
    node: Option<&Node>,
) -> Ancestry {
    let mut ancestry = ancestry_of(clients);
    for latest in clients.iter().flat_map(|client| &client.latest) {
        link_from_log(&mut ancestry, node, *latest, head);
    }
    ancestry
}

/// Adds the blocks between `block` and `head` in the log of `node`, unless their relation is known.
fn link_from_log(ancestry: &mut Ancestry, node: Option<&Node>, block: BlockRef, head: &Head) {
    let Some(node) = node else { return };
    if ancestry.relation(block, head) != Relation::Unknown {
        return;
    }
    let lower = block.number.min(head.number);
    let higher = block.number.max(head.number);
    let (last_index, _) = node.last();
    for start in [last_index.0.saturating_sub(RECENT_ENTRY_COUNT), 0] {
        let mut has_reached_lower = false;
        for stored in read_blocks(&node.path, Index(start)) {
            has_reached_lower |= stored.number <= lower;
            if (lower..higher).contains(&stored.number) {
                ancestry.insert(&stored);
            }
        }
        if has_reached_lower {
            break;
        }
    }
}
