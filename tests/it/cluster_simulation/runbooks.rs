//! The procedures of docs/runbooks/chain-halted.md, carried out on the first cluster.

use serde_json::{Value, json};

use super::faults::settle_ms;
use super::repairs::repair_node;
use super::truth::chain_head;
use crate::common::simulated_cluster::{Liveness, Process, World};

/// Follows "Return to Raft after an override".
pub(super) fn return_to_raft(world: &mut World) {
    call_all(world, "conductor_pause", &Value::Null);
    for server in world.clusters[0].servers() {
        if world.servers[server].node.is_active || world.servers[server].node.has_override {
            world.servers[server].node.flags.has_conductor = true;
            world.restart(Process::Node(server));
        }
    }
    call_all(world, "conductor_overrideLeader", &json!([false]));
    start_manually(world);
}

/// Follows "Resolve a fork", and keeps the branch of the chain's head.
pub(super) fn resolve_fork(world: &mut World) {
    call_all(world, "conductor_pause", &Value::Null);
    roll_back_other_branches(world);
    world.advance(2_000);
    match world.producers()[..] {
        [] => start_manually(world),
        [server] if world.is_raft_leader(server) => {
            call_all(world, "conductor_resume", &Value::Null);
        }
        _ => return_to_raft(world),
    }
}

fn roll_back_other_branches(world: &mut World) {
    let kept = chain_head(world);
    for server in world.clusters[0].servers() {
        let mut head = world.servers[server].node.head;
        if world.blocks.are_on_one_branch(kept, head) {
            continue;
        }
        while !world.blocks.contains(kept, head) {
            head = world.blocks.ancestor(head, head.number - 1).unwrap();
        }
        world.servers[server].node.flags.has_conductor = true;
        world.restart(Process::Node(server));
        world.servers[server].node.head = head;
    }
}

/// Follows "Replay blocks". Returns `false` if Raft has no valid block that continues the chain.
pub(super) fn replay_blocks(world: &mut World) -> bool {
    let Some(raft_head) = world.clusters[0].unsafe_head else {
        return false;
    };
    if world.blocks.last_valid(raft_head) != raft_head
        || !world.blocks.contains(raft_head, chain_head(world))
    {
        return false;
    }
    for server in world.clusters[0].servers() {
        if world.can_import(server)
            && world
                .blocks
                .contains(raft_head, world.servers[server].node.head)
        {
            world.servers[server].node.head = raft_head;
        }
    }
    true
}

/// Follows "Discard invalid blocks", if a member has any.
pub(super) fn discard_invalid_blocks(world: &mut World) {
    let mut builders = world.clusters[0].servers();
    builders.retain(|&server| {
        let head = world.servers[server].node.head;
        world.blocks.last_valid(head) != head
    });
    if builders.is_empty() {
        return;
    }
    for server in builders {
        repair_node(world, server);
    }
    start_manually(world);
}

/// Follows "Start the sequencer manually".
pub(super) fn start_manually(world: &mut World) {
    call_all(world, "conductor_pause", &Value::Null);
    let voters = world.clusters[0].voters();
    for &server in &voters {
        if world.liveness(Process::Node(server)) != Liveness::Running {
            repair_node(world, server);
        }
    }
    roll_back_other_branches(world);
    replay_blocks(world);
    world.advance(2_000);

    let highest = voters
        .iter()
        .map(|&server| world.servers[server].node.head.number)
        .max();
    for &server in &voters {
        let head = world.servers[server].node.head;
        if Some(head.number) != highest || voters.iter().any(|&voter| world.is_producing(voter)) {
            continue;
        }
        if let Some(leader) = world.clusters[0].leader {
            _ = world.transfer_leadership(leader, Some(server));
        }
        if world.is_raft_leader(server) {
            _ = world.call(
                Process::Node(server),
                "admin_startSequencer",
                &json!([head.hash()]),
            );
        }
    }
    world.advance(settle_ms(world));
    call_all(world, "conductor_resume", &Value::Null);
}

pub(super) fn call_all(world: &mut World, method: &str, params: &Value) {
    for server in world.clusters[0].servers() {
        _ = world.call(Process::Conductor(server), method, params);
    }
}
