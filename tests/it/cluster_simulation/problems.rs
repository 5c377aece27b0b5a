//! The meaning of each problem id, as a statement about the world.

use super::access::{Access, AccessFault, View};
use super::defects::find_defects;
use super::history::{History, is_head_still};
use super::run::{Violation, elements};
use super::status::Observation;
use super::truth::{is_forked, lag_ms};
use crate::common::simulated_cluster::{
    FollowSource, Health, Liveness, Process, Server, TransferKind, World,
};

/// The age or lag below which no head may be called late.
const PUNCTUAL_MS: u64 = 2_500;

/// Checks that each problem was true of each server that it names, at some moment of the run.
pub(super) fn check_problems(observation: &Observation<'_>) -> Result<(), Violation> {
    let Observation {
        access,
        history,
        report,
        ..
    } = observation;
    for problem in elements(&report["problems"]) {
        let id = problem["id"].as_str().unwrap();
        let mut claims = Vec::new();
        for name in elements(&problem["servers"]) {
            claims.push((
                name,
                access.servers_named_in(history.last(), name.as_str().unwrap()),
            ));
        }
        if claims.is_empty() {
            claims.push((&problem["servers"], access.servers.clone()));
        }
        for (name, servers) in claims {
            let is_true = history.moments.iter().any(|world| {
                is_true_of_cluster(id, world, access, history)
                    || servers
                        .iter()
                        .any(|&server| is_true_of_server(id, world, access, history, server))
            });
            if !is_true {
                return Err(Violation::usefulness(
                    "false problem",
                    format!("{id} of {name}"),
                ));
            }
        }
    }
    Ok(())
}

/// Returns whether a problem that concerns no particular server is true of `world`.
fn is_true_of_cluster(id: &str, world: &World, access: &Access, history: &History) -> bool {
    let members = &access.servers;
    let is_late = |server: usize| world.head_age_ms(server) > PUNCTUAL_MS;
    match id {
        "chain_halted" => is_halt_credible(world, access),
        "chain_forked" => is_forked(world),
        "external_sequencer" => world
            .producers()
            .iter()
            .any(|&server| !world.is_raft_leader(server)),
        "catching_up" => members
            .iter()
            .any(|&server| is_late(server) && !is_head_still(&history.moments, server)),
        "falling_behind" => members.iter().any(|&server| is_late(server)),
        "leadership_rotating" => history.leader_change_count() >= 2,
        // Servers that respond at different moments of a rotation can each name another one.
        "no_leader"
            if access.fault == Some(AccessFault::Slow) && history.leader_change_count() >= 2 =>
        {
            true
        }
        "no_leader" => {
            let leader = world.clusters[0]
                .leader
                .filter(|&leader| world.is_raft_leader(leader));
            // A server with an override does not tell whom it follows.
            leader.is_none()
                || !access.responding_voters(world).iter().any(|&server| {
                    world.known_leader(server) == leader
                        && !world.servers[server].conductor.has_override
                })
        }
        "intermittent_problem" => !access.is_reliable() || !find_defects(world, access).is_empty(),
        _ => false,
    }
}

/// Returns whether a head is late, and any sequencer that produces blocks is out of sight. The
/// leader never is, because the other servers name it.
pub(super) fn is_halt_credible(world: &World, access: &Access) -> bool {
    let has_known_producer = world
        .producers()
        .into_iter()
        .any(|server| world.clusters[0].leader == Some(server) || access.sees_head(world, server));
    let mut members = access.servers.iter();
    !has_known_producer && members.any(|&server| world.head_age_ms(server) > PUNCTUAL_MS)
}

/// Returns whether a node is late. In a halt, any missing block keeps its server from starting.
fn is_behind(world: &World, server: usize) -> bool {
    let tolerated_ms = if world.producers().is_empty() {
        0
    } else {
        PUNCTUAL_MS
    };
    world
        .indexes()
        .any(|other| lag_ms(world, server, other) > tolerated_ms)
}

/// Returns whether a problem is true of `server`. An id that is not listed is never true.
fn is_true_of_server(
    id: &str,
    world: &World,
    access: &Access,
    history: &History,
    server: usize,
) -> bool {
    let Server {
        node, conductor, ..
    } = &world.servers[server];
    let members = &world.clusters[0].members;
    let others = || world.indexes().filter(move |&other| other != server);
    let is_leader = world.is_raft_leader(server);
    let is_unhealthy = conductor.health != Health::Healthy;

    // If the gateway of a node fails, only its op-conductor can show that the node runs.
    let may_node_be_down = access.gateways[&Process::Node(server)].outage.is_some()
        && !access.forwards(world, server, "optimism_syncStatus");
    // Without the ids in a members file, only its Raft address tells which URL belongs to a member.
    let lacks_ids = access.view != View::MembersFile || access.fault == Some(AccessFault::Misnamed);
    let is_misplaced = lacks_ids && !members[server].has_right_address();

    match id {
        "server_down" => conductor.liveness == Liveness::Down || is_misplaced,
        "server_unreachable" | "rpc_address_unknown" => {
            !access.conductor_responds(world, server) || is_misplaced
        }
        "conductor_paused" => conductor.is_paused,
        "leader_override" => conductor.has_override,
        "server_unhealthy" => !conductor.reports_health(),
        "proxy_disabled" => {
            !conductor.has_proxy || access.blocks(Process::Conductor(server), "optimism_syncStatus")
        }
        "own_cluster" | "other_cluster" => conductor.cluster != Some(0),
        // If no op-conductor of the cluster responds, no response has its membership.
        "not_a_member" => {
            conductor.cluster != Some(0)
                || world.indexes().all(|other| {
                    world.servers[other].conductor.cluster != Some(0)
                        || !access.conductor_responds(world, other)
                })
        }
        "wrong_url" => access
            .misdirected
            .iter()
            .any(|process| process.server() == server),
        "wrong_raft_address" => members.iter().any(|member| {
            !member.has_right_address() && [member.server, member.address_of].contains(&server)
        }),
        "raft_address_conflict" => {
            !members[server].has_right_address()
                && members
                    .iter()
                    .any(|member| member.server != server && member.address_of == server)
        }
        "outdated_membership" => !world.has_latest_members(0, server),
        "no_leader_contact" => conductor.cluster != Some(0) || world.known_leader(server).is_none(),
        "multiple_leaders" => {
            world.claims_leadership(server) && others().any(|other| world.claims_leadership(other))
        }
        // From a monitoring host, the default transfer is assumed.
        "transfer_loop" if world.transfer_kind == TransferKind::RoundRobin => is_unhealthy,
        "transfer_loop" => is_leader && is_unhealthy && history.leader_change_count() >= 2,
        "transfer_stuck" => {
            is_leader && is_unhealthy && !conductor.is_paused && !world.is_producing(server)
        }
        "multiple_sequencers" => {
            node.is_active && others().any(|other| world.servers[other].node.is_active)
        }
        "follower_sequencing" => node.is_active && world.clusters[0].leader != Some(server),
        "leader_not_sequencing" => world.claims_leadership(server) && !node.is_active,
        "op_node_down" => node.liveness != Liveness::Running || may_node_be_down,
        "backend_unresponsive" => node.liveness == Liveness::Frozen || may_node_be_down,
        "op_node_without_head" => world.is_starting(server) || may_node_be_down,
        "op_node_behind" => is_behind(world, server),
        "blocks_not_propagating" => node.is_active && others().any(|other| is_behind(world, other)),
        "execution_client_down" => node.is_client_down,
        "execution_client_behind" => node.client_head.is_some(),
        "execution_client_syncing" => node.has_el_sync && node.client_head.is_some(),
        "derivation_not_started" => {
            node.follow_source == FollowSource::NotReached && node.is_l1_down
        }
        "recent_block_missing" => node.client_head.is_some() || is_behind(world, server),
        "conductor_disabled" => !node.flags.has_conductor || !node.flags.has_sequencer,
        "admin_api_missing" => {
            !node.flags.has_admin_api || node.is_kona && !node.flags.has_sequencer
        }
        "p2p_disabled" => !node.flags.has_p2p,
        "too_few_peers" => world.peer_count(server) == 0,
        "l1_stalled" => node.is_l1_down,
        _ => false,
    }
}
