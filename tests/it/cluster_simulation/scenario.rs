//! Generates the world of a `status` seed, and the events before and during its first run.

use super::faults::{
    FAULTS, Fault, STATUS_FAULTS, choose_victims, generate_world, inject, settle_ms,
};
use super::repairs::repair_host;
use super::run::{Run, label};
use crate::common::SplitMix;
use crate::common::simulated_cluster::{
    ConductorRelease, FollowSource, Process, TICK_MS, TransferKind, World,
};

/// The time for which a crash loop goes on. It outlasts any run.
const CRASH_LOOP_MS: u64 = 300_000;
/// The faults that can end without an operator.
const PASSING_FAULTS: [Fault; 10] = [
    Fault::HostLoss,
    Fault::ConductorCrash,
    Fault::ConductorFreeze,
    Fault::NodeCrash,
    Fault::NodeFreeze,
    Fault::Lag,
    Fault::RaftPartition,
    Fault::GossipPartition,
    Fault::DeadClient,
    Fault::DeadBuilder,
];

/// The sequencer that produces the blocks before any fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Setup {
    Active,
    /// The cluster is paused, and a sequencer outside it is active.
    Standby,
    /// The cluster is paused before its handover. One voter sequences without op-conductor.
    Migration,
}

/// The course of a fault over time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Episode {
    Lasting,
    Passing,
    CrashLoop,
    /// A host goes down and returns, and its node may need long to find its head.
    Reboot,
    /// The leader fails for good.
    Failover,
}

const EPISODES: [Episode; 11] = [
    Episode::Lasting,
    Episode::Lasting,
    Episode::Lasting,
    Episode::Lasting,
    Episode::Lasting,
    Episode::Lasting,
    Episode::Passing,
    Episode::CrashLoop,
    Episode::Reboot,
    Episode::Reboot,
    Episode::Failover,
];

/// Something that happens to a server at one moment.
#[derive(Debug, Clone, Copy)]
enum Event {
    Begin(Fault),
    Repair,
    StartConductor,
    StartNode { headless_ms: u64 },
}

/// The events that have not happened yet, each with its time and its server.
#[derive(Debug, Default)]
pub(super) struct Timeline(Vec<(u64, usize, Event)>);

impl Timeline {
    /// Applies the events that are due, and returns whether there were any.
    pub(super) fn apply_due_events(&mut self, world: &mut World) -> bool {
        let due_count = self
            .0
            .partition_point(|(time_ms, ..)| *time_ms <= world.now_ms);
        for (_, server, event) in self.0.drain(..due_count) {
            match event {
                Event::Begin(fault) => _ = inject(world, fault, server),
                Event::Repair => repair_host(world, server),
                Event::StartConductor if world.servers[server].conductor.cluster.is_none() => {}
                Event::StartConductor => world.restart(Process::Conductor(server)),
                Event::StartNode { headless_ms } => {
                    world.restart(Process::Node(server));
                    world.servers[server].node.starting_until_ms = world.now_ms + headless_ms;
                }
            }
        }
        due_count > 0
    }

    /// Returns the time of the last event, or 0 if there is none.
    pub(super) fn end_ms(&self) -> u64 {
        self.0.last().map_or(0, |(time_ms, ..)| *time_ms)
    }

    fn add(&mut self, time_ms: u64, server: usize, event: Event) {
        let position = self
            .0
            .partition_point(|(other_ms, ..)| *other_ms <= time_ms);
        self.0.insert(position, (time_ms, server, event));
    }
}

/// A world at the moment at which the program starts.
pub(super) struct Scenario {
    pub(super) world: World,
    pub(super) timeline: Timeline,
    /// The setup, if no fault has been added to it.
    pub(super) faultless_setup: Option<Setup>,
}

pub(super) fn labels() -> Vec<String> {
    let mut labels = EPISODES.map(|episode| label("episode", episode)).to_vec();
    labels.extend(
        [Setup::Active, Setup::Standby, Setup::Migration].map(|setup| label("setup", setup)),
    );
    labels
}

impl Scenario {
    /// Gives `world` a sequencer, and no fault.
    pub(super) fn new(run: &mut Run, mut world: World) -> Scenario {
        let setup = set_up_sequencer(run, &mut world);
        Scenario {
            world,
            timeline: Timeline::default(),
            faultless_setup: Some(setup),
        }
    }

    pub(super) fn generate(run: &mut Run) -> Scenario {
        let mut world = generate_world(run);
        vary_conductors(run, &mut world);
        let mut scenario = Scenario::new(run, world);
        let episode_count = if run.has_standby_faults {
            scenario.add_standby_fault(run);
            run.choose(&[0, 0, 1, 1, 2])
        } else {
            scenario.add_old_faults(run);
            run.choose(&[0, 1, 1, 1, 1, 2, 2, 2, 3])
        };
        for number in 1..=episode_count {
            if number == episode_count && run.random.one_in(5) {
                let delay_ms = run.random.below(60) * TICK_MS;
                run.note("episode", "begins during the run");
                run.log(format!("{delay_ms} ms after `status` starts:"));
                scenario.add_episode(run, delay_ms);
            } else {
                scenario.add_episode(run, 0);
                let max_ms = run.choose(&[1_000, 5_000, 20_000, 2 * settle_ms(&scenario.world)]);
                let pause_ms = (1 + run.random.below(max_ms / TICK_MS)) * TICK_MS;
                run.log(format!("{pause_ms} ms pass"));
                scenario.advance(pause_ms);
            }
        }
        scenario
    }

    pub(super) fn advance(&mut self, duration_ms: u64) {
        self.timeline.apply_due_events(&mut self.world);
        for _ in 0..duration_ms / TICK_MS {
            self.world.advance(TICK_MS);
            self.timeline.apply_due_events(&mut self.world);
        }
    }

    /// Adds faults that a cluster can have for days, because the chain keeps running.
    fn add_old_faults(&mut self, run: &mut Run) {
        let world = &mut self.world;
        let mut followers = world.clusters[0].servers();
        followers.retain(|&server| !world.is_raft_leader(server));
        // The first follower is the one to which Raft transfers leadership.
        let any_follower = run.choose(&followers);
        let victim = run.choose(&[followers[0], any_follower]);
        let (fault, victims) = match run.random.below(12) {
            0 => (Fault::HostLoss, vec![victim]),
            1 | 2 => (Fault::NodeCrash, vec![victim]),
            3 => (Fault::ConductorCrash, vec![victim]),
            4 if world.unsafe_interval_ms > 25_000 => (Fault::Lag, followers),

            _ => return world.advance(4_000),
        };
        run.note("old fault", fault);
        run.log(format!("{fault:?} on {victims:?}, long ago"));
        for server in victims {
            inject(world, fault, server);
        }
        world.advance(settle_ms(world));
        self.faultless_setup = None;
    }

    /// Schedules a random fault that begins after `delay_ms`.
    pub(super) fn add_episode(&mut self, run: &mut Run, delay_ms: u64) {
        // A fault that the chain has survived shows its effect in the next failover.
        let episode = if self.faultless_setup.is_none() && run.random.one_in(4) {
            Episode::Failover
        } else {
            run.choose(&EPISODES)
        };
        let fault = match episode {
            Episode::Lasting => run.choose(&[FAULTS, STATUS_FAULTS].concat()),
            Episode::Passing => run.choose(&PASSING_FAULTS),
            Episode::CrashLoop => run.choose(&[Fault::NodeCrash, Fault::ConductorCrash]),
            Episode::Reboot => run.choose(&[Fault::HostCrash, Fault::HostLoss]),
            Episode::Failover => run.choose(&[Fault::HostCrash, Fault::NodeCrash]),
        };
        let victims = match episode {
            Episode::Failover => Vec::from_iter(self.world.clusters[0].leader),
            _ => choose_victims(run, &self.world, fault),
        };
        let down_ms = run.choose(&[1_500, 3_000, 6_000, 12_000]);
        let up_ms = run.choose(&[800, 2_000, 4_000]);
        let headless_ms = run.choose(&[0, 3_000, 60_000, 60_000]);
        run.note("episode", episode);
        run.note("fault", fault);
        run.log(match episode {
            Episode::Lasting | Episode::Failover => format!("{fault:?} on {victims:?}"),
            Episode::Passing => format!("{fault:?} on {victims:?} for {down_ms} ms"),
            Episode::CrashLoop => {
                format!("{fault:?} on {victims:?} in a loop, {down_ms} ms down and {up_ms} ms up")
            }
            Episode::Reboot => format!(
                "{fault:?} on {victims:?} for {down_ms} ms, and then no head for {headless_ms} ms"
            ),
        });

        let begin_ms = self.world.now_ms + delay_ms;
        let end_ms = begin_ms + down_ms;
        let timeline = &mut self.timeline;
        for server in victims {
            timeline.add(begin_ms, server, Event::Begin(fault));
            match episode {
                Episode::Lasting | Episode::Failover => {}
                Episode::Passing => timeline.add(end_ms, server, Event::Repair),
                Episode::CrashLoop => {
                    let start = match fault {
                        Fault::NodeCrash => Event::StartNode { headless_ms: 0 },
                        _ => Event::StartConductor,
                    };
                    for round in 0..CRASH_LOOP_MS / (down_ms + up_ms) {
                        let start_ms = end_ms + round * (down_ms + up_ms);
                        timeline.add(start_ms, server, start);
                        timeline.add(start_ms + up_ms, server, Event::Begin(fault));
                    }
                }
                Episode::Reboot => {
                    timeline.add(end_ms, server, Event::StartNode { headless_ms });
                    timeline.add(end_ms + 500, server, Event::StartConductor);
                }
            }
        }
        self.faultless_setup = None;
    }
}

/// Chooses the flags of op-conductor, and lets each server check its health at another time.
fn vary_conductors(run: &mut Run, world: &mut World) {
    world.health_interval_ms = run.choose(&[1, 1, 1, 1, 2, 5, 10, 60]) * 1_000;
    if run.random.one_in(4) {
        world.unsafe_interval_ms = run.choose(&[5_000, 30_000]);
    }
    if run.random.one_in(4) {
        world.transfer_kind = TransferKind::RoundRobin;
    }
    // The first server leads a new cluster until it fails.
    if run.random.one_in(3) {
        world.clusters[0].leader = Some(0);
    }
    for server in &mut world.servers {
        server.conductor.started_at_ms = run.random.below(600) * TICK_MS;
    }
    vary_releases(run, world);
    let interval = format!("health check every {} s", world.health_interval_ms / 1_000);
    run.log(format!(
        "{interval}, unsafe interval {} s, {:?} transfer, leader {:?}",
        world.unsafe_interval_ms / 1_000,
        world.transfer_kind,
        world.clusters[0].leader
    ));
    run.note("variant", interval);
    run.note("transfer", world.transfer_kind);
}

/// Chooses the release of op-conductor, and whether the op-nodes have a follow source.
fn vary_releases(run: &mut Run, world: &mut World) {
    // A generator of its own keeps the faults of the regression seeds as they are.
    let mut random = SplitMix(world.servers[0].conductor.started_at_ms);
    let upgraded_count = match random.below(4) {
        0 => 0,
        1 => 1,
        _ => world.servers.len(),
    };
    for server in world.servers.iter_mut().take(upgraded_count) {
        server.conductor.release = ConductorRelease::V0_9_9;
    }
    let has_follow_source = random.one_in(3);
    for server in &mut world.servers {
        if has_follow_source && !server.node.is_kona {
            server.node.follow_source = if random.one_in(3) {
                FollowSource::NotReached
            } else {
                FollowSource::Reached
            };
        }
    }
    run.log(format!(
        "{upgraded_count} servers run v0.9.9, follow source: {has_follow_source}"
    ));
    run.note("variant", format!("v0.9.9: {}", upgraded_count > 0));
    run.note("variant", format!("follow source: {has_follow_source}"));
}

fn set_up_sequencer(run: &mut Run, world: &mut World) -> Setup {
    let setup = match run.random.below(16) {
        0 => Setup::Standby,
        1 => Setup::Migration,
        _ => Setup::Active,
    };
    run.note("setup", setup);
    run.log(format!("setup: {setup:?}"));
    match setup {
        Setup::Active => world.activate_cluster(0),
        Setup::Standby => {
            let external = world.add_server("single");
            world.clusters[0].unsafe_head = Some(world.servers[external].node.head);
            world.servers[external].node.is_active = true;
        }
        Setup::Migration => {
            let mut voters = world.clusters[0].voters();
            voters.retain(|&server| !world.is_raft_leader(server));
            let old = run.choose(&voters);
            world.crash(Process::Conductor(old));
            world.servers[old].node.flags.has_conductor = false;
            world.servers[old].node.is_active = true;
        }
    }
    setup
}
