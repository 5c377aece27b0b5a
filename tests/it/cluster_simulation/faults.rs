//! Generates a world, and the faults of its servers.

use serde_json::{Value, json};

use super::run::{Run, label};
use super::standbys::vary_clients;
use crate::common::simulated_cluster::{Liveness, Process, Server, World};

/// The time after which a world has shown all consequences of a change. It covers a failed health
/// check, an election, and several leadership transfers.
pub(super) const SETTLE_MS: u64 = 30_000;

/// Returns [`SETTLE_MS`], extended for a world whose health checks are rare.
pub(super) fn settle_ms(world: &World) -> u64 {
    SETTLE_MS + 2 * (world.health_interval_ms - 1_000)
}

/// Something that goes wrong on one server, or that an operator does to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    HostCrash,
    ConductorCrash,
    ConductorFreeze,
    NodeCrash,
    NodeFreeze,
    NodeRestart,
    Pause,
    /// The sequencer is stopped behind op-conductor's back.
    SequencerStop,
    ConductorOverride,
    NodeOverride,
    /// Both overrides, a pause and a manual start, as in op-conductor's disaster runbook.
    ManualTakeover,
    Lag,
    /// The node has a few published blocks of its own.
    Fork,
    /// The execution client loses its latest blocks, as in a power failure.
    LostBlocks,
    RaftPartition,
    GossipPartition,
    DeadL1,
    DeadClient,
    DeadBuilder,
    NoAdminApi,
    NoConductorFlag,
    NoSequencerFlag,
    NoProxy,
    NoP2p,
    WrongSigningKey,
    WrongConductorUrl,
    /// The server has lost its state, and has bootstrapped a cluster of its own.
    SelfBootstrap,
    /// The membership has the Raft address of another server for this one.
    DuplicateRaftAddress,
    LeadershipTransfer,
    /// The host is off, and its packets are dropped.
    HostLoss,
    /// The execution client loses its latest blocks, and its node keeps running.
    ClientRollback,
    /// The execution client builds blocks that all others reject.
    InvalidBlocks,
    /// The server has a new Raft address, and the membership has the old one.
    ChangedRaftAddress,
    /// The execution client is far behind and syncs, while its node follows gossip.
    ClientSync,
    /// The node's L1 head stops now. With [`Fault::DeadL1`], it is 20 minutes old at once.
    RecentL1Loss,
}

/// The faults for both commands. Those that lead to a step with a command are listed more than once.
pub(super) const FAULTS: &[Fault] = &[
    Fault::HostCrash,
    Fault::HostCrash,
    Fault::ConductorCrash,
    Fault::ConductorFreeze,
    Fault::NodeCrash,
    Fault::NodeFreeze,
    Fault::NodeRestart,
    Fault::Pause,
    Fault::Pause,
    Fault::Pause,
    Fault::Pause,
    Fault::SequencerStop,
    Fault::SequencerStop,
    Fault::ConductorOverride,
    Fault::NodeOverride,
    Fault::ManualTakeover,
    Fault::ManualTakeover,
    Fault::ManualTakeover,
    Fault::Lag,
    Fault::Fork,
    Fault::LostBlocks,
    Fault::RaftPartition,
    Fault::GossipPartition,
    Fault::DeadL1,
    Fault::DeadClient,
    Fault::DeadBuilder,
    Fault::NoAdminApi,
    Fault::NoConductorFlag,
    Fault::NoSequencerFlag,
    Fault::NoProxy,
    Fault::NoP2p,
    Fault::WrongSigningKey,
    Fault::WrongConductorUrl,
    Fault::SelfBootstrap,
    Fault::DuplicateRaftAddress,
    Fault::LeadershipTransfer,
];

/// The further faults for `status`. Those that cause a transfer or an election are listed again.
pub(super) const STATUS_FAULTS: &[Fault] = &[
    Fault::HostLoss,
    Fault::HostLoss,
    Fault::HostCrash,
    Fault::NodeCrash,
    Fault::NodeCrash,
    Fault::NodeCrash,
    Fault::ClientRollback,
    Fault::ClientRollback,
    Fault::InvalidBlocks,
    Fault::ChangedRaftAddress,
    Fault::ChangedRaftAddress,
];

pub(super) fn labels() -> Vec<String> {
    let faults = FAULTS.iter().chain(STATUS_FAULTS);
    faults.map(|fault| label("fault", fault)).collect()
}

/// Returns a world with one paused cluster, whose servers have the lowest indexes.
pub(super) fn generate_world(run: &mut Run) -> World {
    let mut world = World::new(run.choose(&[200, 1_000, 1_000, 2_000]), 100_000);
    world.unsafe_interval_ms = run.choose(&[10_000, 3_600_000]);
    let voter_count = run.choose(&[3, 3, 3, 5]);
    let nonvoter_count = run.choose(&[0, 0, 0, 1]);
    // The faults of standbys are modelled on op-node alone.
    let is_kona = run.random.one_in(4) && !run.has_standby_faults;
    let gossip_delay_ms = run.choose(&[0, 0, 300]);

    for number in 0..voter_count + nonvoter_count {
        let server = world.add_server(&format!("n{number}"));
        world.servers[server].node.is_kona = is_kona;
        world.servers[server].node.lag_ms = gossip_delay_ms;
    }
    world.form_cluster(&Vec::from_iter(world.indexes()));
    let raft = &mut world.clusters[0];
    raft.leader = Some(run.random.index(voter_count));
    raft.favorite = run.random.index(voter_count);
    for member in &mut raft.members[voter_count..] {
        member.is_voter = false;
    }

    let variants = [
        format!("{voter_count} voters"),
        format!("{nonvoter_count} nonvoters"),
        format!("blocks of {} ms", world.block_time_ms),
        format!("gossip in {gossip_delay_ms} ms"),
        format!("unhealthy after {} s", world.unsafe_interval_ms / 1000),
        (if is_kona { "kona-node" } else { "op-node" }).to_owned(),
    ];
    run.log(variants.join(", "));
    for variant in variants {
        run.note("variant", variant);
    }
    if run.has_standby_faults {
        vary_clients(run, &mut world);
    }
    world
}

/// Injects `count` faults at random intervals, and lets the world settle. Returns the servers that
/// were hit, once for each fault.
pub(super) fn inject_faults(run: &mut Run, world: &mut World, count: usize) -> Vec<usize> {
    world.advance(4_000);
    let mut victims = Vec::new();
    for _ in 0..count {
        let fault = run.choose(FAULTS);
        for server in choose_victims(run, world, fault) {
            if inject(world, fault, server) {
                run.note("fault", fault);
                run.log(format!("{fault:?} on {}", world.servers[server].id));
                victims.push(server);
            }
        }
        world.advance(run.choose(&[0, 4_000, 16_000]));
    }
    if count > 0 {
        world.advance(SETTLE_MS);
    }
    victims
}

/// Returns the servers that `fault` hits: all members, two servers, the leader, or any server.
pub(super) fn choose_victims(run: &mut Run, world: &World, fault: Fault) -> Vec<usize> {
    let any_server = run.random.index(world.servers.len());
    match run.random.below(8) {
        0 if fault != Fault::SelfBootstrap => world.clusters[0].servers(),
        1 => world
            .indexes()
            .filter(|&server| server != any_server)
            .take(2)
            .collect(),
        2 | 3 => vec![world.clusters[0].leader.unwrap_or(any_server)],
        _ => vec![any_server],
    }
}

/// Applies a fault to a server. Returns `false` if the fault is impossible there.
pub(super) fn inject(world: &mut World, fault: Fault, server: usize) -> bool {
    let is_follower = world
        .known_leader(server)
        .is_some_and(|leader| leader != server);
    let Server {
        node, conductor, ..
    } = &mut world.servers[server];
    let has_conductor = conductor.liveness == Liveness::Running;
    let old_flags = node.flags;
    match fault {
        Fault::HostCrash => {
            world.crash(Process::Node(server));
            world.crash(Process::Conductor(server));
        }
        Fault::ConductorCrash if has_conductor => world.crash(Process::Conductor(server)),
        Fault::ConductorFreeze if has_conductor => conductor.liveness = Liveness::Frozen,
        Fault::NodeCrash => world.crash(Process::Node(server)),
        Fault::NodeFreeze => node.liveness = Liveness::Frozen,
        Fault::NodeRestart => world.restart(Process::Node(server)),
        Fault::Pause if has_conductor => conductor.is_paused = true,
        Fault::SequencerStop if node.is_active => node.is_active = false,
        Fault::ConductorOverride if has_conductor => conductor.has_override = true,
        Fault::NodeOverride if has_conductor => {
            return world
                .call(Process::Node(server), "admin_overrideLeader", &Value::Null)
                .is_ok();
        }
        Fault::ManualTakeover => {
            let head = json!([node.head.hash()]);
            for part in [Fault::Pause, Fault::ConductorOverride, Fault::NodeOverride] {
                inject(world, part, server);
            }
            _ = world.call(Process::Node(server), "admin_startSequencer", &head);
        }
        Fault::Lag => node.lag_ms = 25_000,
        Fault::Fork if !node.is_active => {
            node.head = world
                .blocks
                .ancestor(node.head, node.head.number - 1)
                .unwrap();
            for _ in 0..2 {
                node.head = world.blocks.add_child(node.head, server, true);
            }
        }
        Fault::LostBlocks => {
            node.head = world
                .blocks
                .ancestor(node.head, node.head.number - 5)
                .unwrap();
            world.restart(Process::Node(server));
        }
        Fault::RaftPartition if has_conductor => conductor.partition = server + 1,
        Fault::GossipPartition => node.partition = 1,
        Fault::DeadL1 => node.is_l1_down = true,
        Fault::DeadClient => node.is_client_down = true,
        Fault::DeadBuilder if has_conductor => conductor.is_builder_down = true,
        Fault::NoAdminApi => node.flags.has_admin_api = false,
        Fault::NoConductorFlag if has_conductor => node.flags.has_conductor = false,
        Fault::NoSequencerFlag => node.flags.has_sequencer = false,
        Fault::NoProxy if has_conductor => conductor.has_proxy = false,
        Fault::NoP2p => node.flags.has_p2p = false,
        Fault::WrongSigningKey => node.flags.has_signing_key = false,
        Fault::WrongConductorUrl if has_conductor => node.flags.has_conductor_url = false,
        Fault::SelfBootstrap if has_conductor => {
            world.form_cluster(&[server]);
            world.restart(Process::Conductor(server));
        }
        Fault::DuplicateRaftAddress if is_follower && conductor.cluster == Some(0) => {
            let members = &mut world.clusters[0].members;
            let position = members.iter().position(|member| member.server == server);
            let position = position.unwrap();
            members[position].address_of = members[(position + 1) % members.len()].address_of;
        }
        Fault::LeadershipTransfer => return world.transfer_leadership(server, None).is_ok(),
        Fault::HostLoss => {
            inject(world, Fault::HostCrash, server);
            world.servers[server].node.liveness = Liveness::Frozen;
            world.servers[server].conductor.liveness = Liveness::Frozen;
        }
        Fault::ClientRollback if node.liveness == Liveness::Running && !node.is_client_syncing => {
            node.client_head = world.blocks.ancestor(node.head, node.head.number - 5);
        }
        Fault::InvalidBlocks => node.builds_invalid_blocks = true,
        Fault::ChangedRaftAddress if is_follower && conductor.cluster == Some(0) => {
            world.clusters[0]
                .member_mut(server)
                .unwrap()
                .has_old_address = true;
            world.restart(Process::Conductor(server));
        }
        Fault::ClientSync if !node.is_active && node.liveness == Liveness::Running => {
            world.begin_client_sync(server, 1_000);
        }
        Fault::RecentL1Loss if !node.is_l1_down => world.lose_l1(server),
        _ => return false,
    }
    if world.servers[server].node.flags != old_flags {
        world.restart(Process::Node(server));
    }
    true
}
