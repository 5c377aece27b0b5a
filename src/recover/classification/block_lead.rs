//! Finds a block that proves that a log lacks a committed block.
//!
//! op-node builds a block only after its parent is committed, so no log is more than one block ahead
//! of the most up-to-date log of a quorum. State that was restored or generated again can still
//! outrank such a log, because elections raise its term. A lead of one block proves nothing.

use crate::recover::inputs::input::{Input, StoredTip};

/// Returns the highest block of any input or skipped backup, if `input` lacks its committed parent.
pub(crate) fn find_block_beyond(input: &Input, inputs: &[Input]) -> Option<StoredTip> {
    let mut tips = Vec::new();
    for other in inputs {
        tips.extend(other.skipped_tip.clone());
        if std::ptr::eq(input, other) {
            continue;
        }
        // Beside a log without any block, only a snapshot or a second block shows a committed one.
        let has_lead = input.tip().is_some() || other.recent_blocks.count() > 1;
        let readable = other
            .tip()
            .filter(|&tip| (has_lead || tip.in_snapshot) && !input.has_entry_of(other, tip))
            .map(|tip| tip.number);
        let hidden = other.hidden_tip.map(|tip| tip.number);
        tips.extend(readable.max(hidden).map(|number| StoredTip {
            path: other.path.clone(),
            number,
        }));
    }
    tips.into_iter()
        .max_by_key(|tip| tip.number)
        .filter(|tip| lacks_parent_of(input, tip.number))
}

/// Returns whether the head of `input` is below the parent of the block `number`.
pub(crate) fn lacks_parent_of(input: &Input, number: u64) -> bool {
    input
        .tip()
        .is_none_or(|own| own.number < number.saturating_sub(1))
}
