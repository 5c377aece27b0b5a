//! Facts about the chain of a world, now and in its future.

use super::faults::settle_ms;
use crate::common::simulated_cluster::{Block, World};

/// Returns the leader if it produces blocks, and otherwise the member with the highest head.
pub(super) fn best_server(world: &World) -> usize {
    let best = world.clusters[0]
        .servers()
        .into_iter()
        .max_by_key(|&server| {
            let is_producing = world.is_producing(server);
            let is_leader = world.clusters[0].leader == Some(server);
            (
                is_producing && is_leader,
                is_producing,
                world.servers[server].node.head.number,
            )
        });
    best.unwrap()
}

pub(super) fn chain_head(world: &World) -> Block {
    world.servers[best_server(world)].node.head
}

/// Returns whether two nodes are on different branches.
pub(super) fn is_forked(world: &World) -> bool {
    let heads = world.servers.iter().map(|server| server.node.head);
    let highest = heads.clone().max_by_key(|head| head.number).unwrap();
    heads
        .into_iter()
        .any(|head| !world.blocks.contains(highest, head))
}

/// Returns the time by which the head of `server` is older than that of `other`.
pub(super) fn lag_ms(world: &World, server: usize, other: usize) -> u64 {
    world
        .head_age_ms(server)
        .saturating_sub(world.head_age_ms(other))
}

/// Returns the number of voters that the first cluster needs.
pub(super) fn quorum(world: &World) -> usize {
    world.clusters[0].voters().len() / 2 + 1
}

/// Advances a world until it has had a producer for three seconds. Returns `false` if it settles
/// without one. The time in which a node starts or imports late blocks does not count.
pub(super) fn produces_steadily(world: &mut World) -> bool {
    let delays_ms = world.servers.iter().map(|server| {
        let start_ms = server.node.starting_until_ms.saturating_sub(world.now_ms);
        start_ms + server.node.lag_ms
    });
    let limit_ms = settle_ms(world) + delays_ms.max().unwrap();
    let mut streak = 0;
    for _ in 0..limit_ms / 1_000 {
        world.advance(1_000);
        streak = if world.producers().is_empty() {
            0
        } else {
            streak + 1
        };
        if streak == 3 {
            return true;
        }
    }
    false
}
