//! Tells the inputs of the cluster's present Raft history from those of another history.
//!
//! Terms and indexes order logs only within one history, so the other inputs must not be compared by
//! them.

use super::facts::History;
use super::input::Input;
use crate::raft::Index;

/// The Raft history that an input belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lineage {
    /// Nothing shows that the input is of another history.
    Present,
    /// The server has lost its state, and has started a new history without a block.
    StartedAnew,
    /// The input is a copy from before the cluster was generated again.
    PastCopy,
}

/// Returns each of the `inputs` with its lineage, in their order.
pub(crate) fn find_lineages(inputs: &[Input]) -> Vec<(&Input, Lineage)> {
    let with_blocks: Vec<&Input> = inputs
        .iter()
        .filter(|input| input.tip().is_some())
        .collect();
    let originals: Vec<&Input> = inputs.iter().filter(|input| !input.is_copy()).collect();

    let mut lineages = Vec::new();
    for input in inputs {
        let lineage = if has_started_anew(input, &with_blocks) {
            Lineage::StartedAnew
        } else if is_copy_of_past_history(input, &originals) {
            Lineage::PastCopy
        } else {
            Lineage::Present
        };
        lineages.push((input, lineage));
    }
    lineages
}

/// Returns the inputs of the present history.
pub(crate) fn present_inputs(inputs: &[Input]) -> Vec<&Input> {
    find_lineages(inputs)
        .into_iter()
        .filter(|(_, lineage)| *lineage == Lineage::Present)
        .map(|(input, _)| input)
        .collect()
}

/// Returns whether `input` has no block, and is of another history than one of the inputs
/// `with_blocks`. That is what a server leaves that has lost its disk and then bootstrapped itself. Each
/// restart raises its term, so it can outrank the cluster's logs.
///
/// Within one history, a log without a block is merely old, or has overwritten a first block that
/// was never committed.
fn has_started_anew(input: &Input, with_blocks: &[&Input]) -> bool {
    let facts = &input.facts;
    if input.tip().is_some() || !facts.is_intact() || facts.history == History::Empty {
        return false;
    }
    let is_alone = facts
        .configuration
        .as_ref()
        .is_some_and(|latest| latest.index == Index(1) && latest.configuration.servers.len() == 1);
    with_blocks.iter().any(|other| {
        let is_in_other_cluster = is_alone
            && other.facts.members().is_some_and(|members| {
                members.servers.len() > 1 && members.server(&facts.id).is_some()
            });
        is_in_other_cluster
            || (facts.last > other.facts.last
                && input.outline.lacks_committed_entry_of(&other.outline))
    })
}

/// Returns whether `input` is a copy from before the cluster was generated again. Its terms can be
/// higher than the present ones, although it lacks what a live server proves to be committed.
fn is_copy_of_past_history(input: &Input, originals: &[&Input]) -> bool {
    if !input.is_copy() || !input.facts.is_intact() {
        return false;
    }
    let own_number = input.tip().map_or(0, |tip| tip.number);
    originals.iter().any(|live| {
        // Only the last block of a log can be uncommitted.
        let has_later_blocks = live
            .tip()
            .is_some_and(|tip| tip.number.saturating_sub(1) > own_number);
        live.facts.has_been_used()
            && live.facts.is_intact()
            && input.facts.last > live.facts.last
            && has_later_blocks
    })
}
