//! Reads one server's directory as an input of a recovery plan: its facts, and the blocks that it
//! has stored.

use std::collections::{HashSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::block_evidence::{BlockEvidence, appended_block};
use super::content_hash::ContentHash;
use super::facts::{Corruption, History, ServerFacts, StoredBlock, last_entry};
use super::logged_block::LoggedBlock;
use super::recent_blocks::RecentBlocks;
use super::replacement_traces::{ReplacementTraces, rollback_evidence};
use crate::durable::{self, read_file};
use crate::payload::{
    BlockRef, Envelope, EnvelopeError, Head, StoredHead, has_block_len, reports_unknown_head,
};
use crate::raft::{Index, Log, LogType, STATE_FILE, SnapshotMeta, Term};
use crate::recover::Error;
use crate::report::{Finding, FindingId, Severity};
use crate::state::block_scan::{may_hide_blocks, scan_blocks};
use crate::state::entries::{Entries, block_head};
use crate::state::{
    AppendedEntry, CheckLevel, LogSegments, Node, ReplacedState, ServerDirs, StateDir, StateOrigin,
    lock_shared, read_server_network, snapshots,
};
use crate::verify::{LogHistory, LogOutline};

/// Number of blocks at the end of a log whose identities are kept in memory. With op-conductor's
/// defaults, a log has fewer than 20,000 entries.
const MAX_RECENT_BLOCKS: usize = 50_000;

/// Where an input was read from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Origin {
    /// The server's own directory.
    Directory,
    /// Any copy of the state: a backup, replaced state or salvaged state, or facts collected from
    /// one of these. The server may have been used since the copy was made.
    Backup,
    /// Facts that `recover collect` read from the server's own directory.
    Collected,
}

/// The parts of one server's state that a recovery plan needs.
///
/// [`read_inputs`](crate::recover::read_inputs) returns these values, and
/// [`plan()`](crate::recover::plan()) takes them.
#[derive(Debug, Clone)]
pub struct Input {
    /// Where the state was read from.
    pub(crate) origin: Origin,
    /// The path of the directory, backup or file, as the caller passed it.
    pub(crate) path: PathBuf,
    /// The summary of the state.
    pub(crate) facts: ServerFacts,
    /// The network that is recorded for the server.
    pub(crate) network: Option<String>,
    pub(in crate::recover) blocks: BlockLocation,
    /// The newest blocks of the log in its order, after the snapshot's block. They include the
    /// highest block.
    pub(crate) recent_blocks: RecentBlocks,
    /// The highest block in the bytes of a corrupt log, if it is above all readable blocks.
    pub(crate) hidden_tip: Option<BlockRef>,
    /// The highest block of the backups that were passed beside this input, but were skipped, for
    /// example as corrupt. It counts as seen, although the plan cannot use it.
    pub(crate) skipped_tip: Option<StoredTip>,
    /// Whether the chain has run on this state.
    pub(crate) block_evidence: BlockEvidence,
    /// What the log proves about the other servers, and what their proofs are tested against.
    pub(crate) outline: LogOutline,
    /// Notes about replaced state that could not be compared with this state.
    pub(crate) unchecked: Vec<Finding>,
    /// Whether the facts were collected by a release that did not record if they came from a copy.
    pub(crate) is_origin_unknown: bool,
    /// The kind of copy, for which the stored formats have only [`Origin::Backup`].
    pub(crate) state_origin: StateOrigin,
}

/// The number of the highest block at a path.
#[derive(Debug, Clone)]
pub(crate) struct StoredTip {
    pub(crate) path: PathBuf,
    pub(crate) number: u64,
}

/// Where the encoded blocks of an input can be read.
#[derive(Debug, Clone)]
pub(crate) enum BlockLocation {
    /// In the log and the snapshots of this server directory.
    Directory(PathBuf),
    /// In memory, from a `recover collect` file or an archive. `last` is set even if it is the same
    /// block as `highest`.
    Memory {
        highest: Option<Arc<[u8]>>,
        last: Option<Arc<[u8]>>,
    },
}

/// Selects which of a server's stored blocks is its unsafe head.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WhichHead {
    /// The block with the highest number, which op-conductor uses by default.
    Highest,
    /// The block that was stored last, which releases with reorg recovery use.
    Last,
}

impl WhichHead {
    /// Returns the selected block. `last` is `None` if the last block is also the highest.
    fn select<T>(self, highest: Option<T>, last: Option<T>) -> Option<T> {
        match self {
            WhichHead::Highest => highest,
            WhichHead::Last => last.or(highest),
        }
    }
}

impl Input {
    /// Reads a server's directory without changing it. The server may be running.
    pub(crate) fn read(dir: &StateDir) -> Result<Input, Error> {
        let traces = ReplacementTraces::read(durable::parent(dir.path()))?;
        Input::read_with_traces(dir, &traces)
    }

    /// Reads the directories of several servers. Their common parent directory is listed only once.
    pub(super) fn read_all(servers: &ServerDirs) -> Result<Vec<Input>, Error> {
        let Some(first) = servers.dirs().first() else {
            return Ok(Vec::new());
        };
        let traces = ReplacementTraces::read(durable::parent(first.path()))?;
        servers
            .dirs()
            .iter()
            .map(|dir| Input::read_with_traces(dir, &traces))
            .collect()
    }

    /// Reads a server's stores, and checks whether they are in use, a copy, half replaced or rolled
    /// back.
    fn read_with_traces(dir: &StateDir, traces: &ReplacementTraces) -> Result<Input, Error> {
        // The lock is held until this function returns. A running server prevents it.
        let lock = lock_shared(dir)?;
        let (mut input, node, last_block_time) = Input::read_stores(dir, dir.path())?;
        input.set_origin(StateOrigin::of(&node));
        input.facts.running = lock.is_none();
        input
            .facts
            .corruption
            .extend(traces.check_interrupted(dir)?);

        let replaced = ReplacedState::find(dir.path(), dir.id());
        if let Some(evidence) = rollback_evidence(&node, last_block_time, &replaced.readable) {
            input.facts.mark_rolled_back(&evidence);
        }
        input.unchecked = replaced.unchecked;
        Ok(input)
    }

    /// Reads the server in `dir` as part of the backup at `backup_path`, which may be an archive that
    /// was unpacked to `dir`.
    pub(crate) fn read_in_backup(dir: &StateDir, backup_path: &Path) -> Result<Input, Error> {
        let (mut input, ..) = Input::read_stores(dir, backup_path)?;
        input.set_origin(StateOrigin::Backup);
        Ok(input)
    }

    fn set_origin(&mut self, origin: StateOrigin) {
        if origin.is_copy() {
            self.origin = Origin::Backup;
        }
        self.state_origin = origin;
    }

    /// Reads the stores in `dir`, which the caller named `given_path`. Also returns the state, and the
    /// time at which a leader appended its last block.
    fn read_stores(
        dir: &StateDir,
        given_path: &Path,
    ) -> Result<(Input, Node, Option<Timestamp>), Error> {
        let snapshots = snapshots::list(&dir.snapshots_path())?;
        let snapshot_index = snapshots.latest_index();

        let mut builder = FactsBuilder::new(snapshot_index);
        let node = Node::read(dir, CheckLevel::Pages, &mut |entry| match entry {
            Some(entry) => builder.add_entry(entry),
            // The log is being read again from its start.
            None => builder = FactsBuilder::new(snapshot_index),
        })?;
        builder.history.discard_superseded_configurations(&node);
        let last_block_time = builder.last_block.and_then(|block| block.appended_at);
        let undecodable = builder.take_undecodable_tip();
        let undecodable_index = builder.heads.undecodable_end;
        let mut input = Input {
            origin: Origin::Directory,
            path: given_path.to_owned(),
            hidden_tip: find_hidden_tip(dir, &node).or(undecodable.map(BlockRef::from)),
            skipped_tip: None,
            network: read_server_network(&node),
            recent_blocks: builder.recent_blocks(&node),
            block_evidence: BlockEvidence::of(&node, &builder.history, builder.last_block),
            outline: LogOutline::new(&node, &builder.history),
            facts: builder.finish(&node),
            blocks: BlockLocation::Directory(dir.path().to_owned()),
            unchecked: Vec::new(),
            is_origin_unknown: false,
            state_origin: StateOrigin::Live,
        };
        if let Some(index) = undecodable_index
            && node.known_head().is_some()
        {
            input.facts.corruption.push(Corruption {
                id: FindingId::BlockHashMismatch.code().to_owned(),
                message: format!("the block at index {index} cannot be decoded"),
            });
        }
        Ok((input, node, last_block_time))
    }

    /// Returns whether this input has the entry in which `other` stores `block`.
    ///
    /// An entry with the same index and term is the same entry. If the version in `other` fails its
    /// hash, it is corruption and not a branch.
    pub(crate) fn has_entry_of(&self, other: &Input, block: LoggedBlock) -> bool {
        let mut versions = self.recent_blocks.at_index(block.index);
        versions.clone().any(|own| own.is_same_block(&block))
            || (versions.any(|own| own.may_be_copy_of(&block))
                && other.read_valid_head(block).is_none())
    }

    /// Returns whether the input is a copy of any kind, so that the server may have newer state.
    pub(crate) fn is_copy(&self) -> bool {
        self.origin == Origin::Backup
    }

    /// Returns the encoded envelope of the highest or the last block, or `None` if the input has no
    /// block.
    pub(crate) fn read_head(&self, which: WhichHead) -> Result<Option<Vec<u8>>, Error> {
        match &self.blocks {
            BlockLocation::Directory(directory) => {
                match which.select(self.facts.head.as_ref(), self.facts.last_head.as_ref()) {
                    Some(block) => read_head(directory, block.index),
                    None => Ok(None),
                }
            }
            BlockLocation::Memory { highest, last } => {
                let bytes = match which {
                    WhichHead::Highest => highest,
                    WhichHead::Last => last,
                };
                Ok(bytes.as_deref().map(<[u8]>::to_vec))
            }
        }
    }

    /// Reads the highest and the last block into memory, so that the input no longer needs its files.
    /// If that fails, the input is unchanged.
    pub(super) fn load_heads(&mut self) -> Result<(), Error> {
        self.blocks = BlockLocation::Memory {
            highest: self.read_head(WhichHead::Highest)?.map(Arc::from),
            last: self.read_head(WhichHead::Last)?.map(Arc::from),
        };
        Ok(())
    }

    /// Returns the encoding of `block`, which is the highest or the last block, if it can be read
    /// and matches its hash.
    pub(crate) fn read_valid_head(&self, block: LoggedBlock) -> Option<Vec<u8>> {
        let which = if Some(block) == self.tip() {
            WhichHead::Highest
        } else {
            WhichHead::Last
        };
        let bytes = self.read_head(which).ok()??;
        Envelope::decode(&bytes).ok()?.check_hash().ok()?;
        Some(bytes)
    }

    /// Returns the block that was stored last if it is not the highest, as after a reorg.
    pub(crate) fn last_block_if_not_tip(&self) -> Option<LoggedBlock> {
        self.facts.last_head.as_ref()?;
        self.recent_blocks.iter().next_back().copied()
    }

    /// Returns the server's head. If a corrupt snapshot has lost it, this is the log's last block.
    pub(crate) fn tip(&self) -> Option<LoggedBlock> {
        let mut newest_first = self.recent_blocks.iter().rev().copied();
        match &self.facts.head {
            Some(head) => newest_first
                .find(|block| block.index == head.index && block.hash.to_string() == head.hash),
            None => newest_first.next(),
        }
    }
}

/// Accumulates [`ServerFacts`] in a single pass over a log.
struct FactsBuilder {
    hash: ContentHash,
    highest_log_term: Term,
    heads: HeadTracker,
    log_blocks: VecDeque<LoggedBlock>,
    segments: LogSegments,
    /// The last block that a leader appended.
    last_block: Option<AppendedEntry>,
    history: LogHistory,
}

impl FactsBuilder {
    fn new(snapshot_index: Index) -> FactsBuilder {
        FactsBuilder {
            hash: ContentHash::default(),
            highest_log_term: Term(0),
            heads: HeadTracker::new(snapshot_index),
            log_blocks: VecDeque::new(),
            segments: LogSegments::default(),
            last_block: None,
            history: LogHistory::default(),
        }
    }

    fn add_entry(&mut self, entry: &Log<'_>) {
        self.hash.add_entry(entry);
        self.history.add(entry);
        self.segments.add(entry.index);
        self.highest_log_term = self.highest_log_term.max(entry.term);
        if entry.kind == LogType::Command {
            self.heads.apply_command(
                entry.index,
                entry.term,
                entry.data.as_deref().unwrap_or_default(),
            );
        }
        self.last_block = appended_block(entry).or(self.last_block);
        if let Some(head) = block_head(entry) {
            if self.log_blocks.len() == MAX_RECENT_BLOCKS {
                self.log_blocks.pop_front();
            }
            self.log_blocks.push_back(LoggedBlock::from(StoredHead {
                head,
                index: entry.index.0,
                term: entry.term.0,
                in_snapshot: false,
            }));
        }
    }

    /// Removes the blocks after the last one that op-conductor can decode, and returns the last of
    /// them. They cannot be the head, so they must not hide the intact copies of other servers.
    fn take_undecodable_tip(&mut self) -> Option<LoggedBlock> {
        let last_applied = self
            .heads
            .last
            .map_or(self.heads.snapshot_index, |stored| Index(stored.index));
        let mut tip = None;
        while let Some(block) = self
            .log_blocks
            .pop_back_if(|block| block.index > last_applied)
        {
            tip = tip.or(Some(block));
        }
        tip
    }

    /// Returns the value of [`Input::recent_blocks`].
    fn recent_blocks(&self, node: &Node) -> RecentBlocks {
        let snapshot_head = node.head_of_snapshot();
        let mut blocks = Vec::from_iter(snapshot_head.map(LoggedBlock::from));
        // If the snapshot has lost its block, superseded entries are the only evidence of what a
        // plan may discard.
        let snapshot_index = Index(snapshot_head.map_or(0, |stored| stored.index));
        let start = self.segments.current_start(snapshot_index);
        blocks.extend(self.log_blocks.iter().filter(|block| block.index >= start));
        let highest = self.heads.finish(snapshot_head).highest;
        if let Some(highest) = highest.map(LoggedBlock::from)
            && !blocks.contains(&highest)
        {
            blocks.insert(0, highest);
        }
        RecentBlocks::new(&blocks)
    }

    /// Combines the results of the pass with the stable store and the snapshots of `node`.
    fn finish(self, node: &Node) -> ServerFacts {
        let mut highest_term = self.highest_log_term.max(node.stable.term());
        if let Some(vote_term) = node.stable.last_vote_term {
            highest_term = highest_term.max(vote_term);
        }
        let mut highest_index = node.log.last.map_or(Index(0), |(index, _)| index);
        for meta in &node.snapshots.listed {
            highest_term = highest_term.max(meta.term);
            highest_index = highest_index.max(meta.index);
        }

        let heads = self.heads.finish(node.head_of_snapshot());
        let newest_snapshot = node.snapshots.listed.first();
        ServerFacts {
            id: node.id.clone(),
            history: History::from_node(node),
            current_term: node.stable.term(),
            vote: node.stable.last_vote(),
            last: last_entry(node),
            highest_term,
            highest_index,
            configuration: node.members(),
            snapshot: newest_snapshot.map(SnapshotMeta::log_id),
            head: heads.highest.map(StoredBlock::from),
            last_head: heads.last_if_different().map(StoredBlock::from),
            corruption: list_corruption(node),
            running: false,
            rollback_evidence: None,
            sha256: self.hash.finish(node),
        }
    }
}

/// The two blocks that can be a server's unsafe head.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct StoredHeads {
    highest: Option<StoredHead>,
    last: Option<StoredHead>,
}

impl StoredHeads {
    /// Returns the last block, unless it is also the highest.
    fn last_if_different(&self) -> Option<StoredHead> {
        self.last
            .filter(|last| self.highest.is_none_or(|highest| highest.head != last.head))
    }
}

/// Tracks the blocks that op-conductor's state machine would apply from a log. (op-conductor
/// consensus/raft_fsm.go Apply)
#[derive(Debug, Clone, Copy)]
struct HeadTracker {
    /// Commands up to this index are already part of the snapshot.
    snapshot_index: Index,
    highest: Option<StoredHead>,
    last: Option<StoredHead>,
    /// The index of the last possible block after `last`, which could not be decoded.
    undecodable_end: Option<Index>,
}

impl HeadTracker {
    fn new(snapshot_index: Index) -> HeadTracker {
        HeadTracker {
            snapshot_index,
            highest: None,
            last: None,
            undecodable_end: None,
        }
    }

    /// Records the block in a command entry. Like op-conductor, this skips data that cannot be
    /// decoded. A block with a newer layout counts, because the release that wrote it decodes it.
    fn apply_command(&mut self, index: Index, term: Term, data: &[u8]) {
        if index <= self.snapshot_index || !has_block_len(data) {
            return;
        }
        if !matches!(
            Envelope::decode(data),
            Ok(_) | Err(EnvelopeError::NewerLayout { .. })
        ) {
            self.undecodable_end = Some(index);
            return;
        }
        self.undecodable_end = None;
        let Ok(head) = Head::peek(data) else { return };

        let stored = StoredHead {
            head,
            index: index.0,
            term: term.0,
            in_snapshot: false,
        };
        if self
            .highest
            .is_none_or(|highest| head.number > highest.head.number)
        {
            self.highest = Some(stored);
        }
        self.last = Some(stored);
    }

    /// Returns the heads that result from restoring `snapshot_head` and then applying the commands.
    fn finish(self, snapshot_head: Option<StoredHead>) -> StoredHeads {
        let highest = match (self.highest, snapshot_head) {
            (Some(in_log), Some(in_snapshot)) if in_log.head.number <= in_snapshot.head.number => {
                Some(in_snapshot)
            }
            _ => self.highest.or(snapshot_head),
        };
        StoredHeads {
            highest,
            last: self.last.or(snapshot_head),
        }
    }
}

/// Reads the encoded block at `index` from a server's directory: from the newest snapshot if that
/// reaches `index`, and otherwise from the log.
pub(crate) fn read_head(directory: &Path, index: Index) -> Result<Option<Vec<u8>>, Error> {
    let snapshots_path = StateDir::new(directory).snapshots_path();
    let (_, snapshot_head) = snapshots::read_consistently(&snapshots_path, |snapshots| {
        let newest = snapshots
            .listed
            .first()
            .filter(|meta| meta.index >= index)?;
        let state_file = snapshots_path.join(&newest.directory).join(STATE_FILE);
        Some(read_file(&state_file, snapshots::MAX_STATE_LEN))
    })?;
    if let Some(head) = snapshot_head {
        return Ok(Some(head?));
    }
    Ok(Entries::read_data(directory, index)?)
}

/// Returns the value of [`Input::hidden_tip`].
fn find_hidden_tip(dir: &StateDir, node: &Node) -> Option<BlockRef> {
    if !may_hide_blocks(node) {
        return None;
    }
    let blocks = scan_blocks(&dir.log_path());
    let readable = node.head.map(|stored| stored.head);
    let known: HashSet<_> = blocks
        .iter()
        .chain(&readable)
        .map(|block| (block.number, block.hash))
        .collect();
    // The number of a block is trusted only if its parent confirms it.
    blocks
        .iter()
        .filter(|block| known.contains(&(block.number.wrapping_sub(1), block.parent_hash)))
        .filter(|block| readable.is_none_or(|head| block.number > head.number))
        .max_by_key(|block| block.number)
        .map(BlockRef::from)
}

/// Returns the findings of `node` that are errors, and the warning about an unknown head.
fn list_corruption(node: &Node) -> Vec<Corruption> {
    node.findings
        .iter()
        .filter(|finding| finding.severity == Severity::Error || reports_unknown_head(finding))
        .map(|finding| Corruption {
            id: finding.id.to_owned(),
            message: finding.message.clone(),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOCK: &[u8] = include_bytes!("../../../tests/vectors/payload/v3.ssz");

    /// Returns a block with this number in a snapshot at index 5.
    fn snapshot_head(number: u64) -> Option<StoredHead> {
        let head = Head {
            number,
            ..Head::peek(BLOCK).unwrap()
        };
        Some(StoredHead {
            head,
            index: 5,
            term: 1,
            in_snapshot: true,
        })
    }

    #[test]
    fn command_covered_by_snapshot_is_not_applied_again() {
        let mut tracker = HeadTracker::new(Index(5));
        tracker.apply_command(Index(5), Term(1), BLOCK);

        let head = snapshot_head(1);
        assert_eq!(
            tracker.finish(head),
            StoredHeads {
                highest: head,
                last: head
            }
        );
    }

    #[test]
    fn block_in_log_must_be_higher_than_block_in_snapshot() {
        let number = Head::peek(BLOCK).unwrap().number;
        let mut tracker = HeadTracker::new(Index(5));
        tracker.apply_command(Index(6), Term(1), BLOCK);

        assert!(
            !tracker
                .finish(snapshot_head(number - 1))
                .highest
                .unwrap()
                .in_snapshot
        );
        assert!(
            tracker
                .finish(snapshot_head(number))
                .highest
                .unwrap()
                .in_snapshot
        );
    }
}
