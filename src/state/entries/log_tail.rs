//! Reads only the end of a log, for checks that run often.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::{Entries, Error, block_head};
use crate::payload::{Hash, Head, MIN_HARD_FORK_BLOCKS, may_be_block};
use crate::raft::{Index, Log, LogType};

/// The number of entries in which a block is looked for first.
const TAIL_LEN: u64 = 8;
/// The number of blocks before the last one that are searched for replaced blocks.
const SEARCH_LEN: u64 = 1024;
/// The fewest entries by which that search goes back at a time.
const MIN_STEP_LEN: u64 = 128;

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

/// The result of a search for replaced blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ReplacementSearch {
    Found(ReplacedBlocks),
    NothingFound,
    /// Nothing was found, but Raft has deleted entries that could show a recent replacement.
    Compacted,
}

/// An entry that has a block.
struct BlockEntry {
    index: u64,
    head: Head,
    /// The Unix time at which the leader appended the entry, or else the time of its block.
    time: i64,
}

impl BlockEntry {
    fn from_log(entry: &Log<'_>) -> Option<BlockEntry> {
        let head = block_head(entry)?;
        let time = match entry.appended_at.timestamp() {
            Some(time) => time.as_second(),
            None => i64::try_from(head.timestamp).unwrap_or(i64::MAX),
        };
        Some(BlockEntry {
            index: entry.index.0,
            head,
            time,
        })
    }

    /// Returns the block number minus the index.
    fn number_offset(&self) -> u64 {
        self.head.number.wrapping_sub(self.index)
    }
}

/// The blocks of consecutive entries.
#[derive(Default)]
struct BlockRun {
    blocks: Vec<BlockEntry>,
    /// Whether Raft has deleted the entry before the first of these entries.
    follows_gap: bool,
}

/// Returns the start of the shortest tail that has a block or shows an unknown format, or else that
/// of the entire log.
pub(crate) fn tail_start(dir: &Path) -> Result<Index, Error> {
    let Some((Index(first), Index(last))) = Entries::open(dir, Index(0))?.bounds()? else {
        return Ok(Index(0));
    };
    let mut len = TAIL_LEN;
    loop {
        let start = last.saturating_sub(len);
        if start <= first || shows_last_block(dir, Index(start))? {
            return Ok(Index(start));
        }
        len = len.saturating_mul(TAIL_LEN);
    }
}

/// Returns whether the entries from `start` on have a block, or so many commands in an unknown
/// format that no earlier block can be the head.
fn shows_last_block(dir: &Path, start: Index) -> Result<bool, Error> {
    let mut entries = Entries::open(dir, start)?;
    let mut unknown_count = 0;
    while let Some(entry) = entries.next_log()? {
        if block_head(&entry).is_some() {
            return Ok(true);
        }
        if entry.kind == LogType::Command && entry.data.as_deref().is_some_and(may_be_block) {
            unknown_count += 1;
        }
    }
    Ok(unknown_count >= MIN_HARD_FORK_BLOCKS)
}

/// Searches at least the last [`SEARCH_LEN`] blocks of the log for the latest replacement. `since`
/// is the Unix time from which on a replacement matters, although an earlier one is returned too.
///
/// Entries without a block do not count, because leadership rotates in the halt that follows a
/// reorg, and each new leader appends one.
pub(crate) fn find_replaced_blocks(dir: &Path, since: i64) -> Result<ReplacementSearch, Error> {
    let Some((_, Index(last))) = Entries::open(dir, Index(0))?.bounds()? else {
        return Ok(ReplacementSearch::NothingFound);
    };
    // If the block number has risen as much as the index, no block was replaced, and the search is
    // skipped. Only a jump by exactly the number of the replaced blocks would look the same.
    let start = last.saturating_sub(SEARCH_LEN).max(1);
    let run = match (read_block_entry(dir, start)?, read_block_entry(dir, last)?) {
        (Some(oldest), Some(latest)) if oldest.number_offset() == latest.number_offset() => {
            BlockRun {
                follows_gap: oldest.index != start,
                blocks: vec![oldest],
            }
        }
        _ => read_last_blocks(dir, last)?,
    };
    if let Some(replaced) = find_latest_replacement(&run.blocks) {
        return Ok(ReplacementSearch::Found(replaced));
    }
    // The first block that is left may itself have replaced blocks that are gone.
    let begins_recently = run.blocks.first().is_none_or(|block| block.time >= since);
    if run.follows_gap && begins_recently {
        return Ok(ReplacementSearch::Compacted);
    }
    Ok(ReplacementSearch::NothingFound)
}

/// Reads backwards from the entry `last`, until it has more than [`SEARCH_LEN`] blocks, or reaches a
/// gap. The entries before a gap were superseded by a snapshot, and may be uncommitted.
fn read_last_blocks(dir: &Path, last: u64) -> Result<BlockRun, Error> {
    let mut run = BlockRun::default();
    let mut end = last;
    while end > 0 && !run.follows_gap && run.blocks.len() as u64 <= SEARCH_LEN {
        let missing_count = SEARCH_LEN + 1 - run.blocks.len() as u64;
        let before_start = end.saturating_sub(missing_count.max(MIN_STEP_LEN));
        let mut earlier = read_run(dir, before_start + 1, end)?;
        earlier.blocks.append(&mut run.blocks);
        run = earlier;
        end = before_start;
    }
    Ok(run)
}

/// Reads the entries from `start` to `end`, and returns the blocks that follow the last gap.
fn read_run(dir: &Path, start: u64, end: u64) -> Result<BlockRun, Error> {
    let mut entries = Entries::open(dir, Index(start))?.with_small_first_chunk();
    let mut run = BlockRun::default();
    let mut previous_index = start - 1;
    while let Some(entry) = entries.next_log_up_to(Index(end))? {
        if previous_index.checked_add(1) != Some(entry.index.0) {
            run.blocks.clear();
            run.follows_gap = true;
        }
        previous_index = entry.index.0;
        run.blocks.extend(BlockEntry::from_log(&entry));
    }
    if previous_index != end {
        run.blocks.clear();
        run.follows_gap = true;
    }
    Ok(run)
}

fn find_latest_replacement(blocks: &[BlockEntry]) -> Option<ReplacedBlocks> {
    let mut branch = Branch::default();
    let mut replaced: Option<ReplacedBlocks> = None;
    for block in blocks {
        let Some(last) = branch.add(&block.head) else {
            continue;
        };
        let mut latest = ReplacedBlocks {
            first: block.head.number,
            last,
            replaced_at: block.time,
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
    replaced
}

/// Reads the first entry from `start` on, and returns it if it has a block.
fn read_block_entry(dir: &Path, start: u64) -> Result<Option<BlockEntry>, Error> {
    let mut entries = Entries::open(dir, Index(start))?.with_single_entry_first_chunk();
    Ok(entries.next_log()?.as_ref().and_then(BlockEntry::from_log))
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
    use std::ops::RangeInclusive;

    use super::*;
    use crate::state::raft_chain::tests::{block, fork, write_entries};

    /// Searches a log that begins at `first_index`. `None` is the no-op of a new leader.
    fn search(
        first_index: u64,
        entries: impl IntoIterator<Item = Option<Head>>,
        since: i64,
    ) -> ReplacementSearch {
        let dir = tempfile::tempdir().unwrap();
        write_entries(dir.path(), (first_index..).zip(entries));
        find_replaced_blocks(dir.path(), since).unwrap()
    }

    fn find_in(blocks: impl IntoIterator<Item = Head>) -> Option<(u64, u64)> {
        match search(1, blocks.into_iter().map(Some), 0) {
            ReplacementSearch::Found(replaced) => Some((replaced.first, replaced.last)),
            ReplacementSearch::NothingFound => None,
            ReplacementSearch::Compacted => panic!("the log is complete"),
        }
    }

    fn blocks(numbers: RangeInclusive<u64>) -> Vec<Option<Head>> {
        numbers.map(block).map(Some).collect()
    }

    #[test]
    fn entries_without_a_block_do_not_hide_a_replacement() {
        let rotation = vec![None; 5_000];
        let new_branch = Vec::from_iter((6..=8).map(|number| Some(fork(6, number))));
        let entries = [blocks(4..=9), rotation.clone(), new_branch, rotation].concat();
        let expected = ReplacedBlocks {
            first: 6,
            last: 9,
            replaced_at: 12,
        };
        assert_eq!(search(70, entries, 0), ReplacementSearch::Found(expected));
    }

    #[test]
    fn compacted_log_rules_out_only_replacements_after_its_first_block() {
        use ReplacementSearch::{Compacted, NothingFound};

        // Block 6 has the time 12.
        let after_rotation = [vec![None; 2_000], blocks(6..=9)].concat();
        let long = [blocks(6..=2_000), vec![None]].concat();
        for (first_index, entries, since, expected) in [
            (70, after_rotation.clone(), 12, Compacted),
            (70, after_rotation.clone(), 13, NothingFound),
            (1, after_rotation, 12, NothingFound),
            (70, blocks(6..=9), 12, Compacted),
            (70, blocks(6..=9), 13, NothingFound),
            (70, vec![None; 9], 13, Compacted),
            (70, blocks(6..=2_000), 12, NothingFound),
            (70, long, 12, NothingFound),
        ] {
            let len = entries.len();
            let result = search(first_index, entries, since);
            assert_eq!(result, expected, "{first_index} {len} {since}");
        }
    }

    #[test]
    fn blocks_before_a_gap_are_not_compared_with_later_ones() {
        let dir = tempfile::tempdir().unwrap();
        let entries = [(1, block(8)), (2, block(9)), (1 << 60, fork(6, 6))];
        write_entries(dir.path(), entries.map(|(index, head)| (index, Some(head))));
        let result = find_replaced_blocks(dir.path(), 0).unwrap();
        assert_eq!(result, ReplacementSearch::Compacted);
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
