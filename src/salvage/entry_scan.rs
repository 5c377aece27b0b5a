//! Finds the Raft log entries on a page.
//!
//! Entries are normally located through the element table of a leaf. If that table is corrupt, the
//! page is searched for the bytes with which raft-boltdb starts every entry.
//!
//! A [`LeafReader`] holds one *run* of consecutive pages in memory: the page that was loaded last,
//! and the overflow pages that were read with it. All offsets here are relative to that run.

use std::ops::Range;

use super::block_check::EntryIntegrity;
use crate::bolt::{self, ElementView, FoundLeaf, LeafReader, PageId, ReadAt};
use crate::raft::codec::{ENTRY_START, MAX_TRAILER_LEN, data_end, decode_log, take_log};
use crate::raft::{Index, LOGS_BUCKET, Log, LogId, MAX_INDEX_OR_TERM, Term};

/// A log entry that was found in a run.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FoundEntry {
    pub(super) index: Index,
    pub(super) term: Term,
    /// The offset in the run at which the encoded entry starts.
    start: usize,
    /// The offset in the run at which the encoded entry ends.
    end: usize,
    /// The append time in seconds since the year 1, or 0 if no leader appended the entry.
    pub(super) appended_at: i64,
}

impl FoundEntry {
    /// Describes `log`, which is encoded at `location` in the run. Returns `None` if its index or
    /// term is implausible.
    fn new(log: &Log<'_>, location: Range<usize>) -> Option<FoundEntry> {
        if log.index.0 == 0 || log.index.0 > MAX_INDEX_OR_TERM || log.term.0 > MAX_INDEX_OR_TERM {
            return None;
        }
        Some(FoundEntry {
            index: log.index,
            term: log.term,
            start: location.start,
            end: location.end,
            appended_at: log.appended_at.seconds,
        })
    }

    pub(super) fn id(&self) -> LogId {
        LogId {
            term: self.term,
            index: self.index,
        }
    }

    /// Returns the encoded entry from the `run` in which it was found.
    pub(super) fn bytes<'a>(&self, run: &'a [u8]) -> &'a [u8] {
        &run[self.start..self.end]
    }
}

/// The facts about a page that determine how it is searched.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PageContext {
    /// Whether the page lies within the overflow pages of an intact leaf. It is then searched only
    /// if it is a leaf itself.
    pub(super) is_inside_leaf: bool,
    /// Whether the page is unreachable. bbolt may then have reused its overflow pages for other
    /// leaves.
    pub(super) is_unreachable: bool,
}

/// The entries that were found on one page.
#[derive(Debug, Default)]
pub(super) struct PageEntries {
    /// The entries, sorted by index.
    pub(super) entries: Vec<FoundEntry>,
    /// The number of pages that an intact leaf spans, and otherwise 1.
    pub(super) page_count: u64,
}

/// Whether a search for entries also looks inside the data of an entry that it has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NestedEntries {
    Include,
    Skip,
}

/// Loads `page` into `leaf_reader`, and finds its entries.
///
/// The element table is used if it is intact. The bytes are also searched if the table is corrupt
/// or missing, or if bbolt has reused the overflow pages of an unreachable leaf.
pub(super) fn find_entries<R: ReadAt>(
    leaf_reader: &mut LeafReader<R>,
    page: PageId,
    context: PageContext,
) -> Result<PageEntries, bolt::Error> {
    let leaf = leaf_reader.leaf(page)?;
    let page_size = leaf_reader.page_size();
    let run_len = leaf_reader.run().len();
    let mut entries = Vec::new();
    let is_intact_leaf = match leaf {
        Some(leaf) => collect_leaf_entries(leaf_reader.run(), &leaf, &mut entries),
        None => false,
    };

    let mut page_count = 1;
    if is_intact_leaf {
        let has_reused_pages =
            context.is_unreachable && has_overwritten_entry(leaf_reader.run(), page_size, &entries);
        if has_reused_pages {
            search_run(leaf_reader, run_len, NestedEntries::Include, &mut entries)?;
        }
        // The search may have extended the run.
        page_count = (leaf_reader.run().len() as u64)
            .div_ceil(page_size as u64)
            .max(1);
    } else if !context.is_inside_leaf {
        // A partly readable leaf may have entries anywhere in its run. On any other page, only the
        // entries that start on the page itself are of interest.
        let search_len = if entries.is_empty() {
            page_size
        } else {
            run_len
        };
        search_run(leaf_reader, search_len, NestedEntries::Skip, &mut entries)?;
    }

    entries.sort_unstable();
    entries.dedup_by_key(|entry| (entry.index, entry.term));
    Ok(PageEntries {
        entries,
        page_count,
    })
}

/// Loads `page` into `leaf_reader`, and finds every entry that starts on it by searching its bytes.
/// Unlike [`find_entries`], this also finds stale copies that the element table does not list.
pub(super) fn find_raw_entries<R: ReadAt>(
    leaf_reader: &mut LeafReader<R>,
    page: PageId,
) -> Result<Vec<FoundEntry>, bolt::Error> {
    load_page(leaf_reader, page)?;
    let page_size = leaf_reader.page_size();
    let mut entries = Vec::new();
    search_run(leaf_reader, page_size, NestedEntries::Include, &mut entries)?;
    Ok(entries)
}

/// Makes `page` the start of the bytes that [`LeafReader::run`] returns, even if it is not a leaf.
fn load_page<R: ReadAt>(leaf_reader: &mut LeafReader<R>, page: PageId) -> Result<(), bolt::Error> {
    let _element_table = leaf_reader.leaf(page)?;
    Ok(())
}

/// Returns whether other entries were written over the data of an entry that is longer than a page.
///
/// A valid block can contain bytes that look like an entry, so the block must also be invalid.
fn has_overwritten_entry(run: &[u8], page_size: usize, entries: &[FoundEntry]) -> bool {
    entries.iter().map(|entry| entry.bytes(run)).any(|bytes| {
        // The first byte is skipped, because the entry's own start would match.
        bytes.len() > page_size
            && find_entry_start(&bytes[1..]).is_some()
            && EntryIntegrity::from_value(bytes) != EntryIntegrity::ValidBlock
    })
}

/// Appends the entries of `leaf`, and of an inline `logs` bucket in it. Returns whether all of its
/// elements were valid.
fn collect_leaf_entries(run: &[u8], leaf: &FoundLeaf, entries: &mut Vec<FoundEntry>) -> bool {
    let mut is_intact = leaf.is_whole;
    for element in &leaf.elements {
        let key = &run[element.key.clone()];
        if element.is_bucket {
            if key == LOGS_BUCKET
                && let Some(inline_leaf) = FoundLeaf::inline(run, &element.value)
            {
                is_intact &= collect_leaf_entries(run, &inline_leaf, entries);
            }
        } else if let Ok(index) = Index::from_key(key) {
            match decode_element(run, element, index) {
                Some(entry) => entries.push(entry),
                None => is_intact = false,
            }
        }
    }
    is_intact
}

/// Decodes the value of `element`, which must be a plausible entry with the index `key_index`.
fn decode_element(run: &[u8], element: &ElementView, key_index: Index) -> Option<FoundEntry> {
    let log = decode_log(&run[element.value.clone()]).ok()?;
    if log.index != key_index {
        return None;
    }
    FoundEntry::new(&log, element.value.clone())
}

/// Appends the entries that start within the first `search_len` bytes of the run. Extends the run
/// as far as these entries reach.
fn search_run<R: ReadAt>(
    leaf_reader: &mut LeafReader<R>,
    search_len: usize,
    nested: NestedEntries,
    entries: &mut Vec<FoundEntry>,
) -> Result<(), bolt::Error> {
    let mut position = 0;
    while let Some(offset) = find_entry_start(&leaf_reader.run()[position..]) {
        let start = position + offset;
        if start >= search_len {
            break;
        }
        position = start + 1;

        if !load_entry(leaf_reader, start)? {
            continue;
        }
        let mut rest = &leaf_reader.run()[start..];
        if let Some(log) = take_log(&mut rest) {
            let end = leaf_reader.run().len() - rest.len();
            entries.extend(FoundEntry::new(&log, start..end));
            if nested == NestedEntries::Skip {
                position = end;
            }
        }
    }
    Ok(())
}

/// Extends the run to the furthest offset at which the entry at `start` can end. Returns whether
/// the bytes at `start` declare a length, which every entry does.
fn load_entry<R: ReadAt>(
    leaf_reader: &mut LeafReader<R>,
    start: usize,
) -> Result<bool, bolt::Error> {
    // The fields that give the entry's length may continue on the next page.
    leaf_reader.read_to(start + MAX_TRAILER_LEN)?;
    let Some(data_end) = data_end(&leaf_reader.run()[start..]) else {
        return Ok(false);
    };
    let Some(max_end) = data_end.checked_add(start + MAX_TRAILER_LEN) else {
        return Ok(false);
    };
    leaf_reader.read_to(max_end)?;
    Ok(true)
}

/// Returns the first offset at which [`ENTRY_START`] occurs. At the end of `bytes`, a prefix of it
/// also counts.
fn find_entry_start(bytes: &[u8]) -> Option<usize> {
    let mut position = 0;
    while let Some(offset) = bytes[position..]
        .iter()
        .position(|byte| *byte == ENTRY_START[0])
    {
        let start = position + offset;
        let candidate = &bytes[start..];
        let len = candidate.len().min(ENTRY_START.len());
        if candidate[..len] == ENTRY_START[..len] {
            return Some(start);
        }
        position = start + 1;
    }
    None
}
