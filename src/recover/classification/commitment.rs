//! Decides whether a block that the source server lacks can have been committed.

use std::collections::BTreeSet;

use super::source_server::SourceServer;
use super::trust::Exclusion;
use super::{Classification, Quorum};
use crate::payload::{Ancestry, Fate};
use crate::recover::inputs::input::{Input, LoggedBlock};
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

/// Returns whether the inputs show that a quorum lacks `block`, which `holder` has stored.
///
/// An unproven quorum may be a rebuilt cluster, which says nothing about an input outside it. A
/// stale source may have won its elections in a trial of a backup.
pub(crate) fn is_outvoted(
    holder: &Input,
    block: LoggedBlock,
    classification: &Classification<'_>,
) -> bool {
    let source_exclusion = classification.exclusion_of(classification.source.input);
    if matches!(source_exclusion, Some(Exclusion::Stale(_)))
        || count_holders(&block, classification) >= classification.required_votes()
    {
        return false;
    }
    match classification.quorum() {
        Quorum::Proven => true,
        Quorum::Unproven => {
            classification.exclusion_of(holder).is_none()
                || is_replaced_on_quorum(holder, block, classification)
        }
        Quorum::Missing => false,
    }
}

/// Returns the number of servers that have stored `block` in any of their inputs.
fn count_holders(block: &LoggedBlock, classification: &Classification<'_>) -> usize {
    let inputs = classification.inputs.iter().map(|own| own.input);
    let holders = inputs.filter(|input| {
        input
            .recent_blocks
            .iter()
            .rev()
            .any(|own| own.is_same_block(block))
    });
    let ids: BTreeSet<&str> = holders.map(|input| input.facts.id.as_str()).collect();
    ids.len()
}

/// Returns whether a quorum of the voters has stored a block of a later leader in the place of
/// `block`. Copies show that as well as current state does.
fn is_replaced_on_quorum(
    holder: &Input,
    block: LoggedBlock,
    classification: &Classification<'_>,
) -> bool {
    let (Some(parent), Some(last)) = (find_parent_entry(holder, block), holder.facts.last) else {
        return false;
    };
    // An entry can be missing from a corrupt log without having been replaced.
    let has_replacement = |other: &Input| {
        let mut pairs = other.recent_blocks.windows(2);
        other.facts.is_intact()
            && pairs.any(|pair| pair[0].is_same_block(parent) && pair[1].term > last.term)
    };
    let votes = classification
        .voter_ids()
        .filter(|id| {
            let mut own_inputs = classification.inputs_of(id);
            own_inputs.any(|own| has_replacement(own.input))
        })
        .count();
    votes >= classification.required_votes()
}

/// Returns the entry in which `holder` stores the parent of `block`.
fn find_parent_entry(holder: &Input, block: LoggedBlock) -> Option<&LoggedBlock> {
    let mut entries = holder.recent_blocks.iter();
    entries.rfind(|parent| parent.hash == block.parent_hash)
}

/// Decides whether `block`, which the source's log does not have, can have been committed. The
/// block must be [outvoted](is_outvoted).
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
