//! Reads only the end of a log, for checks that run often.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::entries::{Entries, Error, block_head};
use crate::payload::{Hash, Head};
use crate::raft::Index;

/// The number of entries in which a block is looked for first.
const TAIL_LEN: u64 = 8;
/// The number of entries that are searched for replaced blocks.
const SEARCH_LEN: u64 = 1024;

/// Blocks of a log whose heights a later entry has begun to build again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplacedBlocks {
    pub first: u64,
    pub last: u64,
    /// The Unix time at which the leader appended that entry, or else the time of its block.
    pub replaced_at: i64,
}

impl ReplacedBlocks {
    pub(crate) fn count(&self) -> u64 {
        self.last.saturating_sub(self.first).saturating_add(1)
    }
}

/// Returns the start of the shortest tail that has a block, or else that of the entire log.
pub(crate) fn tail_start(dir: &Path) -> Result<Index, Error> {
    let Some((Index(first), Index(last))) = Entries::open(dir, Index(0))?.bounds()? else {
        return Ok(Index(0));
    };
    let mut len = TAIL_LEN;
    loop {
        let start = last.saturating_sub(len);
        if start <= first || Entries::open(dir, Index(start))?.last_block()?.is_some() {
            return Ok(Index(start));
        }
        len = len.saturating_mul(TAIL_LEN);
    }
}

/// Returns the latest replacement of blocks in the last [`SEARCH_LEN`] entries of the log.
pub(crate) fn find_replaced_blocks(dir: &Path) -> Result<Option<ReplacedBlocks>, Error> {
    let Some((_, last)) = Entries::open(dir, Index(0))?.bounds()? else {
        return Ok(None);
    };
    let start = Index(last.0.saturating_sub(SEARCH_LEN));
    // If the block number has risen as much as the index, no block was replaced, and the search is
    // skipped. Only a jump by exactly the number of the replaced blocks would look the same.
    let offset = read_number_offset(dir, start)?;
    if offset.is_some() && offset == read_number_offset(dir, last)? {
        return Ok(None);
    }

    let mut entries = Entries::open(dir, start)?;
    let mut branch = Branch::default();
    let mut next_index = None;
    let mut replaced: Option<ReplacedBlocks> = None;
    while let Some(entry) = entries.next_log_up_to(last)? {
        // The entries before a gap were superseded by a snapshot, and may be uncommitted.
        if next_index != Some(entry.index.0) {
            branch = Branch::default();
        }
        next_index = entry.index.0.checked_add(1);
        if let Some(block) = block_head(&entry)
            && let Some(last) = branch.add(&block)
        {
            let replaced_at = match entry.appended_at.timestamp() {
                Some(time) => time.as_second(),
                None => i64::try_from(block.timestamp).unwrap_or(i64::MAX),
            };
            let mut latest = ReplacedBlocks {
                first: block.number,
                last,
                replaced_at,
            };
            // One crash of a client can make op-node go back twice.
            if let Some(earlier) = replaced
                && latest.first <= earlier.last.saturating_add(1)
            {
                latest.first = latest.first.min(earlier.first);
                latest.last = latest.last.max(earlier.last);
            }
            replaced = Some(latest);
        }
    }
    Ok(replaced)
}

/// Returns the block number minus the index of the first entry from `start` on, if it has a block.
fn read_number_offset(dir: &Path, start: Index) -> Result<Option<u64>, Error> {
    let mut entries = Entries::open(dir, start)?.with_single_entry_first_chunk();
    let Some(entry) = entries.next_log()? else {
        return Ok(None);
    };
    Ok(block_head(&entry).map(|block| block.number.wrapping_sub(entry.index.0)))
}

/// The hashes of the latest branch, by block number.
#[derive(Default)]
struct Branch(BTreeMap<u64, Hash>);

impl Branch {
    /// Adds `block`, and returns the number of the highest block that it replaces.
    fn add(&mut self, block: &Head) -> Option<u64> {
        // A sequencer commits a block again if its first attempt timed out.
        if self.0.get(&block.number) == Some(&block.hash) {
            return None;
        }
        let replaced = self.0.split_off(&block.number);
        self.0.insert(block.number, block.hash);
        replaced.into_keys().next_back()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::raft_chain::tests::{block, fork, write_log};

    fn find_in(blocks: impl IntoIterator<Item = Head>) -> Option<(u64, u64)> {
        let dir = tempfile::tempdir().unwrap();
        write_log(dir.path(), blocks);
        let replaced = find_replaced_blocks(dir.path()).unwrap()?;
        Some((replaced.first, replaced.last))
    }

    #[test]
    fn replacement_is_found_until_it_leaves_the_end_of_the_log() {
        for (first, new_head, expected) in [
            (9, 9, Some((9, 9))),
            (6, 7, Some((6, 9))),
            (2, 900, Some((2, 9))),
            (6, 6 + SEARCH_LEN, None),
        ] {
            let new_branch = (first..=new_head).map(|number| fork(first, number));
            assert_eq!(find_in((4..=9).map(block).chain(new_branch)), expected);
        }
    }

    #[test]
    fn replacements_are_joined_only_if_no_block_lies_between_them() {
        for (second, expected) in [(7, (6, 12)), (10, (6, 12)), (11, (11, 12))] {
            let blocks = (4..=9)
                .map(block)
                .chain((6..=12).map(|number| fork(6, number)))
                .chain([block(second)]);
            assert_eq!(find_in(blocks), Some(expected));
        }
    }

    #[test]
    fn repeated_and_skipped_blocks_replace_nothing() {
        assert_eq!(find_in([4, 5, 5, 6, 5, 7, 20].map(block)), None);
        assert_eq!(find_in([]), None);
    }
}
