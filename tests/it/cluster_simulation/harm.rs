//! Judges a change by comparing its consequences with what would have happened without it.

use super::faults::settle_ms;
use super::truth::produces_steadily;
use crate::common::simulated_cluster::{Block, World};

/// A consequence that no change may have without saying so.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Harm {
    /// More sequencers produced blocks at the same time than would have otherwise.
    AddsSequencer,
    /// The chain continues without this published block.
    Discards(Block),
    Halts,
}

/// Returns the harm in the world `after` a change to the world `before`.
///
/// `witnesses` are the servers whose blocks count. The count of producers must have been reset
/// before the change.
pub(super) fn find_harm(before: &World, after: &World, witnesses: &[usize]) -> Vec<Harm> {
    let mut control = before.clone();
    let mut result = after.clone();
    control.advance(settle_ms(before));
    result.advance(settle_ms(before));

    let mut harm = Vec::new();
    if result.max_producer_count > control.max_producer_count.max(1) {
        harm.push(Harm::AddsSequencer);
    }
    let would_run = produces_steadily(&mut control);
    if !produces_steadily(&mut result) {
        if would_run {
            harm.push(Harm::Halts);
        }
        return harm;
    }

    let highest = witnesses
        .iter()
        .map(|&server| published_head(before, server).number)
        .max();
    for &server in witnesses {
        // On a halted chain, a lower block on another branch has been superseded already.
        let block = published_head(before, server);
        let was_alive = if would_run {
            is_continued(&control, block)
        } else {
            Some(block.number) == highest
        };
        if !was_alive {
            continue;
        }
        // The server may have got further blocks while the change was made.
        for block in [block, published_head(after, server)] {
            if !is_continued(&result, block) && !harm.contains(&Harm::Discards(block)) {
                harm.push(Harm::Discards(block));
            }
        }
    }
    harm
}

fn published_head(world: &World, server: usize) -> Block {
    world.blocks.last_published(world.servers[server].node.head)
}

/// Returns whether any sequencer builds on `block`.
fn is_continued(world: &World, block: Block) -> bool {
    let mut producers = world.producers().into_iter();
    producers.any(|server| {
        world
            .blocks
            .contains(world.servers[server].node.head, block)
    })
}
