//! Decides whether a block that the source server lacks can have been committed.

use std::collections::{BTreeMap, BTreeSet};

use super::source_server::SourceServer;
use super::trust::Exclusion;
use super::{Classification, Quorum};
use crate::payload::{Ancestry, Fate};
use crate::raft::{Index, Term};
use crate::recover::inputs::input::Input;
use crate::recover::inputs::logged_block::LoggedBlock;
use crate::state::TERM_DISTANCE;

/// What Raft's rules say about a block that the source's log does not have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Commitment {
    /// The block was never committed.
    Never,
    /// A later leader of the same history has continued without the block. The entries that would
    /// show whether it was overwritten, or committed and then replaced by a reorg, are compacted.
    Superseded,
    /// The block may have been committed, and may be the latest one.
    Possible,
}

/// An index of the blocks that the servers have stored in the place of the inputs' tips. The index is
/// built in one pass over all inputs, because a plan can have hundreds of backups, each with a tip.
pub(crate) struct BlockVotes<'a> {
    classification: &'a Classification<'a>,
    quorum: Quorum,
    is_source_stale: bool,
    /// All stored copies of the blocks and of their parents, by their index in the log.
    copies_by_index: BTreeMap<Index, Vec<StoredCopy<'a>>>,
}

/// A block as one server has stored it.
#[derive(PartialEq)]
struct StoredCopy<'a> {
    server_id: &'a str,
    block: &'a LoggedBlock,
    /// The term of the next block. It is `None` in a corrupt log, from which an entry can be missing
    /// without having been replaced.
    next_term: Option<Term>,
}

impl<'a> BlockVotes<'a> {
    /// Gathers the votes on `tips`, which pairs each block with an input that has stored it.
    pub(crate) fn new(
        tips: &[(&Input, LoggedBlock)],
        classification: &'a Classification<'a>,
    ) -> BlockVotes<'a> {
        let mut copies_by_index = BTreeMap::new();
        for (holder, block) in tips {
            copies_by_index.insert(block.index, Vec::new());
            if let Some(parent) = find_parent_entry(holder, *block) {
                copies_by_index.insert(parent.index, Vec::new());
            }
        }

        for own in &classification.inputs {
            let facts = &own.input.facts;
            let mut blocks = own.input.recent_blocks.iter().peekable();
            while let Some(block) = blocks.next() {
                let Some(copies) = copies_by_index.get_mut(&block.index) else {
                    continue;
                };
                let next_block = blocks.peek().filter(|_| facts.is_intact());
                let copy = StoredCopy {
                    server_id: &facts.id,
                    block,
                    next_term: next_block.map(|next| next.term),
                };
                if !copies.contains(&copy) {
                    copies.push(copy);
                }
            }
        }

        let source_exclusion = classification.exclusion_of(classification.source.input);
        BlockVotes {
            classification,
            quorum: classification.quorum(),
            is_source_stale: matches!(source_exclusion, Some(Exclusion::Stale(_))),
            copies_by_index,
        }
    }

    /// Returns whether the inputs show that a quorum lacks `block`, which `holder` has stored. They
    /// never show that for a block that [`BlockVotes::new`] has not received.
    ///
    /// An unproven quorum may be a rebuilt cluster, which says nothing about an input outside it. A
    /// stale source may have won its elections in a trial of a backup.
    pub(crate) fn is_outvoted(&self, holder: &Input, block: LoggedBlock) -> bool {
        let holder_ids: BTreeSet<&str> = self.copies_of(block).map(|copy| copy.server_id).collect();
        let is_indexed = holder_ids.contains(holder.facts.id.as_str());
        if !is_indexed
            || self.is_source_stale
            || holder_ids.len() >= self.classification.required_votes()
        {
            return false;
        }
        match self.quorum {
            Quorum::Proven => true,
            Quorum::Unproven => {
                self.classification.exclusion_of(holder).is_none()
                    || self.is_replaced_on_quorum(holder, block)
            }
            Quorum::Missing => false,
        }
    }

    /// Returns whether a quorum of the voters has stored a block of a later leader in the place of
    /// `block`. Backups show that as well as current state does.
    fn is_replaced_on_quorum(&self, holder: &Input, block: LoggedBlock) -> bool {
        let (Some(parent), Some(last)) = (find_parent_entry(holder, block), holder.facts.last)
        else {
            return false;
        };
        let ids_with_replacement: BTreeSet<&str> = self
            .copies_of(*parent)
            .filter(|copy| copy.next_term.is_some_and(|term| term > last.term))
            .map(|copy| copy.server_id)
            .collect();
        let votes = self
            .classification
            .voter_ids()
            .filter(|id| ids_with_replacement.contains(id))
            .count();
        votes >= self.classification.required_votes()
    }

    /// Returns the copies of `block` in all inputs.
    fn copies_of(&self, block: LoggedBlock) -> impl Iterator<Item = &StoredCopy<'a>> {
        let at_index = self.copies_by_index.get(&block.index).into_iter().flatten();
        at_index.filter(move |copy| copy.block.is_same_block(&block))
    }
}

/// Returns the entry in which `holder` stores the parent of `block`.
fn find_parent_entry(holder: &Input, block: LoggedBlock) -> Option<&LoggedBlock> {
    let mut entries = holder.recent_blocks.iter();
    entries.rfind(|parent| parent.hash == block.parent_hash)
}

/// Decides whether `block`, which the source's log does not have, can have been committed. The
/// block must be [outvoted](BlockVotes::is_outvoted).
///
/// A leader that is cut off keeps its last proposal, which the next leader overwrites. Here, block
/// 8' was never committed:
///
/// ```text
/// input   term 4: block 7, block 8'
/// source  term 4: block 7            term 5: no-op, block 8
/// ```
///
/// Once the source has compacted these entries, a committed block that a reorg has replaced looks
/// the same, and the result is [`Commitment::Superseded`]. If the logs may belong to two histories,
/// or the source does not keep block 7 either, the block counts as possibly committed.
pub(crate) fn judge_commitment(
    input: &Input,
    block: LoggedBlock,
    source: &SourceServer<'_>,
    ancestry: &Ancestry,
) -> Commitment {
    let source_blocks = &source.input.recent_blocks;
    let is_proposal = input.facts.has_been_used()
        && input
            .facts
            .snapshot
            .is_none_or(|snapshot| snapshot.index < block.index);
    let parent = ancestry.chain(block.into()).nth(1);
    let (Some(parent), Some(head)) = (parent, source.input.tip()) else {
        return Commitment::Possible;
    };
    if !is_proposal || block.term >= source.term || ancestry.fate(block, head) == Fate::OtherChain {
        return Commitment::Possible;
    }

    // Terms order entries only within one history. A recovery starts another history at a distant
    // term, and state that was generated again has other blocks in the same terms.
    let shares_parent_entry = find_parent_entry(input, block)
        .is_some_and(|parent| source_blocks.iter().any(|own| own.is_same_block(parent)));
    let is_same_history = (shares_parent_entry || source.term.0 - block.term.0 < TERM_DISTANCE)
        && !source_blocks
            .iter()
            .any(|own| own.term == block.term && own.index >= block.index);
    if !is_same_history {
        return Commitment::Possible;
    }

    // op-node builds a block only after its parent is committed, so a longer tail contradicts the
    // quorum. (op-node/rollup/sequencing/sequencer.go onBuildSealed)
    let was_compacted = source_blocks
        .iter()
        .all(|own| own.in_snapshot || own.index > block.index);
    match ancestry.fate(parent, head) {
        Fate::Kept if shares_parent_entry || !was_compacted => Commitment::Never,
        Fate::Kept | Fate::Unknown => Commitment::Superseded,
        Fate::Above | Fate::OtherBranch | Fate::OtherChain => Commitment::Possible,
    }
}
