//! The raft entries at a page: those of a leaf; and where a leaf's own table is gone, those whose
//! bytes begin as raft-boltdb's do.

use std::ops::Range;

use super::block_check::Block;
use crate::bolt::{self, ElementView, FoundLeaf, LeafReader, PageId, ReadAt};
use crate::raft::codec::{AFTER_DATA, ENTRY_START, data_end, decode_log, take_log};
use crate::raft::{Index, LAST_NUMBER, LOGS_BUCKET, Log, Term};

/// An entry that was found: where its value is in the bytes of the run.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub(super) index: Index,
    pub(super) term: Term,
    pub(super) value: (usize, usize),
    /// Seconds since the year 1 when a leader appended it; 0 for an entry that no leader did.
    pub(super) appended_at: i64,
}

impl Entry {
    fn new(log: &Log<'_>, value: Range<usize>) -> Option<Entry> {
        let is_possible = log.index.0 > 0 && log.index.0.max(log.term.0) <= LAST_NUMBER;
        let value = (value.start, value.end);
        is_possible.then_some(Entry {
            index: log.index,
            term: log.term,
            value,
            appended_at: log.appended_at.seconds,
        })
    }

    /// Its bytes.
    pub(super) fn bytes<'a>(&self, run: &'a [u8]) -> &'a [u8] {
        &run[self.value.0..self.value.1]
    }
}

/// Entries found at a page.
#[derive(Debug, Default)]
pub(super) struct Found {
    /// By index.
    pub(super) entries: Vec<Entry>,
    /// Pages that are explained by these, at least the page itself.
    pub(super) pages: u64,
}

/// Finds the entries at `page`. `is_explained`: it continues a leaf that was found, unless it is
/// one itself. `is_lost`: nothing leads to it, so others may have been written over its overflow.
pub(super) fn find_entries<R: ReadAt>(
    leaves: &mut LeafReader<R>,
    page: PageId,
    is_explained: bool,
    is_lost: bool,
) -> Result<Found, bolt::Error> {
    let leaf = leaves.leaf(page)?;
    let (mut entries, page_size) = (Vec::new(), leaves.page_size());
    let is_whole = leaf.is_some_and(|leaf| add_leaf(leaves.run(), &leaf, &mut entries));
    if is_whole && is_lost && has_others_within(leaves.run(), page_size, &entries) {
        add_by_start(leaves, leaves.run().len(), true, &mut entries)?;
    }
    let end = if is_whole { leaves.run().len() } else { 0 };
    if !is_whole && !is_explained {
        // Of a leaf without its table all that was read may be entries, else those that begin on
        // this page.
        let len = if entries.is_empty() {
            page_size
        } else {
            leaves.run().len()
        };
        add_by_start(leaves, len, false, &mut entries)?;
    }
    entries.sort_unstable();
    entries.dedup_by_key(|entry| (entry.index, entry.term));
    Ok(Found {
        entries,
        pages: (end as u64).div_ceil(page_size as u64).max(1),
    })
}

/// Finds all entries that begin on `page`, whatever its table says.
pub(super) fn find_copies<R: ReadAt>(
    leaves: &mut LeafReader<R>,
    page: PageId,
) -> Result<Vec<Entry>, bolt::Error> {
    let (mut entries, page_size) = (Vec::new(), leaves.page_size());
    leaves.leaf(page)?;
    add_by_start(leaves, page_size, true, &mut entries)?;
    Ok(entries)
}

/// Whether the data of an entry was written over by other entries: its own block is not right any
/// more. A block may well have bytes that look like an entry.
fn has_others_within(run: &[u8], page_size: usize, entries: &[Entry]) -> bool {
    let is_long = |entry: &&Entry| entry.value.1 - entry.value.0 > page_size;
    entries.iter().filter(is_long).any(|entry| {
        let bytes = entry.bytes(run);
        next_start(&bytes[1..]).is_some() && Block::of(bytes) != Block::Right
    })
}

/// Adds the entries of a leaf; false if it had others too.
fn add_leaf(run: &[u8], leaf: &FoundLeaf, entries: &mut Vec<Entry>) -> bool {
    let mut is_whole = leaf.is_whole;
    for element in &leaf.elements {
        if !element.is_bucket {
            is_whole &= add_element(run, element, entries);
        } else if run[element.key.clone()] == *LOGS_BUCKET
            && let Some(inline) = FoundLeaf::inline(run, &element.value)
        {
            is_whole &= add_leaf(run, &inline, entries);
        }
    }
    is_whole
}

/// Adds an entry that says of itself which index it is. False if it should be one and isn't.
fn add_element(run: &[u8], element: &ElementView, entries: &mut Vec<Entry>) -> bool {
    let Ok(index) = Index::from_key(&run[element.key.clone()]) else {
        return true;
    };
    let log = decode_log(&run[element.value.clone()])
        .ok()
        .filter(|log| log.index == index);
    let entry = log.and_then(|log| Entry::new(&log, element.value.clone()));
    let is_found = entry.is_some();
    entries.extend(entry);
    is_found
}

/// Adds the entries whose bytes begin within the first `len` of the run, and those in the data of
/// others if `within_others`.
fn add_by_start<R: ReadAt>(
    leaves: &mut LeafReader<R>,
    len: usize,
    within_others: bool,
    entries: &mut Vec<Entry>,
) -> Result<(), bolt::Error> {
    let mut from = 0;
    while let Some(start) = next_start(&leaves.run()[from..])
        .map(|at| from + at)
        .filter(|start| *start < len)
    {
        from = start + 1;
        // The beginning may go on on the next page.
        leaves.read_to(start + AFTER_DATA)?;
        let Some(end) =
            data_end(&leaves.run()[start..]).and_then(|end| end.checked_add(start + AFTER_DATA))
        else {
            continue;
        };
        leaves.read_to(end)?;
        let mut rest = &leaves.run()[start..];
        if let Some(log) = take_log(&mut rest) {
            let end = leaves.run().len() - rest.len();
            entries.extend(Entry::new(&log, start..end));
            from = if within_others { from } else { end };
        }
    }
    Ok(())
}

/// Offset at which an entry begins, by its first bytes, or by as many as there are.
fn next_start(bytes: &[u8]) -> Option<usize> {
    let mut from = 0;
    while let Some(at) = bytes[from..]
        .iter()
        .position(|byte| *byte == ENTRY_START[0])
    {
        let rest = &bytes[from + at..];
        let len = rest.len().min(ENTRY_START.len());
        if rest[..len] == ENTRY_START[..len] {
            return Some(from + at);
        }
        from += at + 1;
    }
    None
}
