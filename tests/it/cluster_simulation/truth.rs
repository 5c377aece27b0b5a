//! What is wrong with the first cluster of a world, and which failures that cluster survives.

use serde_json::Value;

use super::access::{Access, View};
use super::faults::{SETTLE_MS, repair_conductor, repair_node};
use super::run::elements;
use crate::common::simulated_cluster::{Block, Health, Liveness, Process, Server, World};

/// The lag beyond which a node is behind by any standard.
const MAX_LAG_MS: u64 = 20_000;

/// A fact about a process that contradicts `HEALTHY`, and that a read-only call can reveal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Defect {
    pub(super) server: usize,
    pub(super) process: Process,
    pub(super) description: &'static str,
}

/// Returns the head of the leader if it produces blocks, and otherwise the highest head.
pub(super) fn chain_head(world: &World) -> Block {
    let best = world.indexes().max_by_key(|&server| {
        let is_producing = world.is_producing(server);
        let is_leader = world.clusters[0].leader == Some(server);
        (
            is_producing && is_leader,
            is_producing,
            world.servers[server].node.head.number,
        )
    });
    world.servers[best.unwrap()].node.head
}

/// Returns whether two nodes are on different branches.
pub(super) fn is_forked(world: &World) -> bool {
    let head = chain_head(world);
    world
        .servers
        .iter()
        .any(|server| !world.blocks.are_on_one_branch(head, server.node.head))
}

/// Returns the defects of all voters. A nonvoter has one only if it produces blocks.
pub(super) fn find_defects(world: &World, view: View) -> Vec<Defect> {
    let head = chain_head(world);
    let mut defects = Vec::new();
    for member in &world.clusters[0].members {
        let server = member.server;
        let Server {
            node, conductor, ..
        } = &world.servers[server];
        let is_leader = world.clusters[0].leader == Some(server);
        let lag_ms = head.number.saturating_sub(node.head.number) * world.block_time_ms;

        let mut conductor_facts = Vec::new();
        let mut node_facts = vec![(
            "produces blocks as a follower",
            !is_leader && world.is_producing(server),
        )];
        if member.is_voter {
            conductor_facts.extend([
                ("is down", conductor.liveness != Liveness::Running),
                ("is paused", conductor.is_paused),
                ("has an override", conductor.has_override),
                ("is unhealthy", conductor.health != Health::Healthy),
                ("is in another cluster", conductor.cluster != Some(0)),
                ("has no leader", world.known_leader(server).is_none()),
                ("has a wrong Raft address", member.address_of != server),
            ]);
            node_facts.extend([
                ("is down", node.liveness != Liveness::Running),
                (
                    "produces no blocks as the leader",
                    is_leader && !world.is_producing(server),
                ),
                ("is behind", lag_ms > MAX_LAG_MS),
                (
                    "is on another branch",
                    !world.blocks.are_on_one_branch(head, node.head),
                ),
                ("has no L1", node.is_l1_down),
                ("has no admin API", !node.flags.has_admin_api),
                // op-conductor does not forward `admin_conductorEnabled`.
                (
                    "does not use op-conductor",
                    view == View::MembersFile && !node.flags.has_conductor,
                ),
            ]);
        }
        for (process, facts) in [
            (Process::Conductor(server), conductor_facts),
            (Process::Node(server), node_facts),
        ] {
            for (description, is_true) in facts {
                if is_true {
                    defects.push(Defect {
                        server,
                        process,
                        description,
                    });
                }
            }
        }
    }
    defects
}

/// Returns whether the `servers` of a problem or of an omitted check include `server`.
pub(super) fn names_server(entry: &Value, server: &Server) -> bool {
    let mut names = elements(&entry["servers"]).iter().filter_map(Value::as_str);
    names.any(|name| name.ends_with(&server.id) || name.contains(&server.host))
}

/// Returns whether a report lists `process` as not checked.
pub(super) fn is_unchecked(world: &World, report: &Value, process: Process) -> bool {
    elements(&report["not_checked"]).iter().any(|entry| {
        let is_about_conductor = entry["id"] == "conductor_state" || entry["id"] == "identity";
        match process {
            Process::Conductor(server) => {
                is_about_conductor && names_server(entry, &world.servers[server])
            }
            Process::Node(server) => {
                entry["id"] == "sequencing" && names_server(entry, &world.servers[server])
            }
        }
    })
}

/// Returns the world without the faults that `report` does not answer for. These are the faults of
/// all that it lists as not checked, and those that no read-only call reveals.
pub(super) fn without_unseen_faults(world: &World, report: &Value, access: &Access) -> World {
    let mut seen = world.clone();
    let reference = world.clusters[0].leader.unwrap_or(0);
    let seen_heads = world.clusters[0]
        .servers()
        .into_iter()
        .filter(|&server| !is_unchecked(world, report, Process::Node(server)))
        .map(|server| world.servers[server].node.head);
    let head = seen_heads
        .max_by_key(|head| head.number)
        .unwrap_or(chain_head(world));

    for server in world.clusters[0].servers() {
        let is_voter = world.clusters[0].members[server].is_voter;
        if is_unchecked(world, report, Process::Node(server)) || !is_voter && !access.is_complete()
        {
            repair_node(&mut seen, server);
            let node = &mut seen.servers[server].node;
            node.partition = world.servers[reference].node.partition;
            node.is_active &= world.claims_leadership(server);
            if !node.is_active {
                node.head = head;
            }
            seen.blocks.publish_all();
        }
        if is_unchecked(world, report, Process::Conductor(server)) {
            repair_conductor(&mut seen, server);
            _ = seen.resume(server);
        }

        let Server {
            node, conductor, ..
        } = &mut seen.servers[server];
        node.flags.has_signing_key = true;
        node.flags.has_conductor_url = true;
        node.flags.has_conductor |= !access.is_complete();
        node.flags.has_sequencer |= !access.is_complete();
        // An override of op-conductor suggests one of op-node, and so does a producing follower.
        node.has_override &= conductor.has_override || node.is_active && server != reference;
    }
    seen
}

/// Returns a set of at most `count` voters whose failure halts the chain, for some election result.
pub(super) fn find_fatal_failures(world: &World, count: u32) -> Option<Vec<usize>> {
    let voters = world.clusters[0].voters();
    for set in 1..1_u32 << voters.len() {
        if set.count_ones() > count {
            continue;
        }
        let (failed, survivors): (Vec<usize>, Vec<usize>) =
            voters.iter().partition(|&&server| set & (1 << server) != 0);
        for favorite in survivors {
            let mut future = world.clone();
            future.clusters[0].favorite = favorite;
            for &server in &failed {
                future.crash(Process::Node(server));
                future.crash(Process::Conductor(server));
            }
            if !produces_steadily(&mut future) {
                return Some(failed);
            }
            if future.clusters[0].leader == world.clusters[0].leader {
                // There was no election, so the favorite makes no difference.
                break;
            }
        }
    }
    None
}

/// Advances a world until it has had a producer for three seconds. Returns `false` if it settles
/// without one.
pub(super) fn produces_steadily(world: &mut World) -> bool {
    let mut streak = 0;
    for _ in 0..SETTLE_MS / 1_000 {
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
