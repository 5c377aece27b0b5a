//! Ends the faults of a server, as an operator would or as if they had never occurred.

use super::access::Access;
use super::defects::{Defect, find_defects};
use super::truth::chain_head;
use crate::common::simulated_cluster::{Health, Liveness, NodeFlags, Process, Server, World};

/// Repairs the programs, the flags and the network of a server. Unless a program must be restarted
/// for that, pauses, overrides and the state of the sequencer remain.
pub(super) fn repair_host(world: &mut World, server: usize) {
    repair_node(world, server);
    repair_conductor(world, server);
}

/// Repairs a node and its execution client.
pub(super) fn repair_node(world: &mut World, server: usize) {
    let Server {
        node, conductor, ..
    } = &mut world.servers[server];
    let flags = NodeFlags {
        has_conductor: conductor.cluster.is_some(),
        ..NodeFlags::MEMBER
    };
    let valid_head = world.blocks.last_valid(node.head);
    let needs_restart = node.liveness != Liveness::Running
        || node.flags != flags
        || node.client_head.is_some()
        || node.is_client_syncing
        || node.head != valid_head;
    if !node.flags.has_signing_key && node.head == valid_head {
        world.blocks.publish_all();
    }
    node.flags = flags;
    node.head = valid_head;
    node.is_client_down = false;
    node.builds_invalid_blocks = false;
    node.is_l1_down = false;
    node.l1_lost_at_ms = None;
    // The operator does not wait for a sync, and restarts op-node with the other sync mode.
    node.has_el_sync &= !node.is_client_syncing;
    node.is_client_syncing = false;
    node.partition = 0;
    node.lag_ms = 0;
    if needs_restart {
        world.restart(Process::Node(server));
    }
}

/// Repairs an op-conductor and its builder. The server's entry in the membership stays as it is.
pub(super) fn repair_conductor(world: &mut World, server: usize) {
    let conductor = &mut world.servers[server].conductor;
    if conductor.cluster.is_none() {
        return;
    }
    conductor.partition = 0;
    conductor.has_proxy = true;
    conductor.is_builder_down = false;
    if conductor.liveness != Liveness::Running || conductor.cluster != Some(0) {
        conductor.cluster = Some(0);
        world.restart(Process::Conductor(server));
    }
}

pub(super) fn repair_raft_address(world: &mut World, server: usize) {
    if let Some(member) = world.clusters[0].member_mut(server) {
        member.address_of = server;
        member.has_old_address = false;
    }
}

/// Returns the world as it would be if each process without a visible defect had no fault at all.
pub(super) fn without_hidden_faults(world: &World, access: &Access) -> World {
    let mut visible = find_defects(world, access);
    visible.retain(Defect::is_visible);
    let looks_sound = |process| visible.iter().all(|defect| defect.process != process);
    let seen_servers = access
        .servers
        .iter()
        .filter(|&&server| access.sees_head(world, server));
    let seen_head = seen_servers
        .map(|&server| world.servers[server].node.head)
        .max_by_key(|head| head.number)
        .unwrap_or(chain_head(world));

    let mut seen = world.clone();
    if visible
        .iter()
        .all(|defect| defect.description != Defect::BEHIND)
    {
        seen.blocks.publish_all();
    }
    for server in world.clusters[0].servers() {
        let is_visibly_unhealthy = visible.iter().any(|defect| {
            defect.process == Process::Conductor(server) && defect.description == Defect::UNHEALTHY
        });
        let is_silent = world.liveness(Process::Node(server)) != Liveness::Running;
        let Server {
            node, conductor, ..
        } = &mut seen.servers[server];
        // A node that is down shows in the health of its op-conductor too.
        if looks_sound(Process::Node(server)) && !(is_silent && is_visibly_unhealthy) {
            node.liveness = Liveness::Running;
            node.flags = NodeFlags::MEMBER;
            node.is_client_down = false;
            node.client_head = None;
            node.is_client_syncing = false;
            node.awaits_first_block = false;
            node.starting_until_ms = 0;
            node.is_l1_down = false;
            node.partition = 0;
            node.lag_ms = 0;
            if !access.can_query_node(world, server, "admin_sequencerActive") {
                node.is_active &= world.claims_leadership(server);
            }
            if !node.is_active && !access.sees_head(world, server) {
                node.head = seen_head;
            }
        }
        // No read-only call shows these faults before the node sequences.
        node.flags.has_signing_key = true;
        node.flags.has_conductor_url = true;
        node.builds_invalid_blocks = false;
        // An override of op-conductor suggests one of op-node, and so does a producing follower.
        node.has_override &=
            conductor.has_override || node.is_active && !world.is_raft_leader(server);
        conductor.is_builder_down &= is_visibly_unhealthy;

        if looks_sound(Process::Conductor(server)) {
            conductor.has_override = false;
            conductor.health = Health::Healthy;
            conductor.awaits_first_check = false;
            repair_conductor(&mut seen, server);
            repair_raft_address(&mut seen, server);
            // A resume also makes op-conductor notice that its sequencer has stopped.
            if world.servers[server].conductor.is_paused || looks_sound(Process::Node(server)) {
                _ = seen.resume(server);
            }
        }
    }
    seen
}
