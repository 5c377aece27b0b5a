//! Runs `replay --watch` beside every server while clients lose blocks, and checks that it does no
//! harm, that it ends the halt if nothing is in doubt, and that an operator can do so otherwise.

mod checker;
mod incidents;
mod watchers;

use checker::{is_paused_voter, readable_blocks};
use incidents::{INCIDENTS, Incident};
use watchers::{WatchedCluster, read_protection};

use super::access::AccessFault;
use super::faults::generate_world;
use super::repairs::{repair_host, repair_node};
use super::run::{Run, Violation, label};
use super::scenario::Scenario;
use super::truth::{lag_ms, produces_steadily};
use crate::common::simulated_cluster::{
    Block, FollowSource, Liveness, NodeFlags, Process, TICK_MS, TransferKind, World,
};

/// The value of `--raft.trailing-logs`. A rotation deletes the blocks in about ten seconds.
const TRAILING_LOGS: u64 = 48;
/// The time from the start of the watchers to the incident.
const WARM_UP_MS: u64 = 2_500;
/// The time in which the watchers of a sound cluster must pass their self-check.
const SELF_CHECK_MS: u64 = 20_000;
/// The time from the start of the last program in which the chain must run on every server.
const RECOVERY_MS: u64 = 30_000;
/// The time for which the watchers run in a world that they need not repair.
const OBSERVATION_MS: u64 = 14_000;
/// The lag up to which a server has caught up. It covers the longest block time and gossip.
const MAX_LAG_MS: u64 = 2_500;

/// How often an operator repeats a replay over a path that loses responses.
const MAX_REPETITIONS: usize = 3;

/// The way in which a seed ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// Nothing was in doubt, and the watchers had to bring every server back.
    RecoveredUnattended,
    /// They had to do so once the hosts were repaired, and the logs had lost the blocks.
    RecoveredAfterRepair,
    /// The chain stayed halted, and `replay --yes` had to bring the blocks back.
    ReplayedManually,
    /// Only safety was checked, because the chain runs or its blocks cannot be replayed.
    NothingToReplay,
}

pub(super) fn labels() -> Vec<String> {
    let mut labels = INCIDENTS
        .map(|incident| label("incident", incident))
        .to_vec();
    let outcomes = [
        Outcome::RecoveredUnattended,
        Outcome::RecoveredAfterRepair,
        Outcome::ReplayedManually,
        Outcome::NothingToReplay,
    ];
    labels.extend(outcomes.map(|outcome| label("replay", outcome)));
    labels
}

pub(super) fn simulate(run: &mut Run) -> Result<(), Violation> {
    let incident = run.choose(&INCIDENTS);
    run.note("incident", incident);
    run.log(format!("incident: {incident:?}"));
    let scenario = generate_scenario(run, incident);
    let mut watched = WatchedCluster::start(run, scenario);
    watched
        .run
        .note("incident is the only fault", watched.is_faultless);

    let result = watched.follow(incident);
    let world = watched.world();
    watched.run.log_world(&world);
    // Harm is the more telling failure, and it can be the cause of the other.
    watched.checker().check_safety()?;
    watched.run.count("replay", result?);
    if watched.is_faultless {
        watched.check_economy(incident)?;
    }
    Ok(())
}

/// Generates a cluster that has run for a while. Half of them have faults besides the incident.
fn generate_scenario(run: &mut Run, incident: Incident) -> Scenario {
    let mut world = generate_world(run);
    if run.random.one_in(2) {
        world.unsafe_interval_ms = run.choose(&[5_000, 10_000]);
    }
    if run.random.one_in(4) {
        world.transfer_kind = TransferKind::RoundRobin;
    }
    let has_el_sync = run.random.one_in(5);
    let swallows_first_block = !run.random.one_in(3);
    // At five blocks in a second, a follower that is down falls out of the log within seconds.
    let fills_gaps = has_el_sync || world.block_time_ms < 1_000 || run.random.one_in(3);
    let reset_delay_ms = run.choose(&[Some(200), Some(1_000), Some(1_000), Some(6_000), None]);
    let mut import_ms = run.choose(&[0, 0, 100]);
    if incident == Incident::SecondPowerCut {
        import_ms = world.block_time_ms / 4;
    }
    for server in &mut world.servers {
        server.node.has_el_sync = has_el_sync;
        server.node.swallows_first_block = swallows_first_block;
        server.node.fills_gaps = fills_gaps;
        match reset_delay_ms {
            Some(delay_ms) => server.node.reset_delay_ms = delay_ms,
            None => server.node.follow_source = FollowSource::Reached,
        }
        server.node.import_ms = import_ms;
    }
    let variants = [
        format!("execution-layer sync: {has_el_sync}"),
        format!("peers fill gaps: {fills_gaps}"),
        format!("a reset takes effect: {}", reset_delay_ms.is_some()),
    ];
    run.log(format!(
        "{}, unsafe interval {} s, {:?} transfer",
        variants.join(", "),
        world.unsafe_interval_ms / 1_000,
        world.transfer_kind
    ));
    for variant in variants {
        run.note("variant", variant);
    }

    let mut scenario = Scenario::new(run, world);
    scenario.world.keep_logs(TRAILING_LOGS);
    scenario.advance(2 * TRAILING_LOGS * scenario.world.block_time_ms);
    for _ in 0..run.choose(&[0, 0, 0, 0, 1, 1, 1, 2, 3]) {
        let delay_ms = run.random.below(150) * TICK_MS;
        run.log(format!("after {delay_ms} ms:"));
        scenario.add_episode(run, delay_ms);
    }
    scenario.world.use_real_hashes();
    scenario
}

impl WatchedCluster<'_> {
    /// Causes the incident, and checks that the watchers or an operator can end it.
    fn follow(&mut self, incident: Incident) -> Result<Outcome, Violation> {
        self.pass(WARM_UP_MS)?;
        if self.is_faultless {
            self.check_protection()?;
        }
        self.cause(incident)?;

        // Faults that pass get the time to do so. Crash loops end wherever they are by then.
        let end_ms = self.checker().timeline.end_ms();
        let now_ms = self.world().now_ms;
        self.pass(end_ms.saturating_sub(now_ms).min(OBSERVATION_MS))?;
        self.checker().timeline = Default::default();

        if self.check_unattended_recovery()? {
            return Ok(Outcome::RecoveredUnattended);
        }
        self.pass(OBSERVATION_MS)?;
        if self.run.random.one_in(2) {
            return self.replay_after_compaction();
        }

        // Somebody who knows nothing about the lost blocks repairs the hosts.
        self.compact_logs();
        self.change("all hosts are repaired", |world| {
            for server in world.clusters[0].servers() {
                repair_host(world, server);
            }
        });
        if self.check_unattended_recovery()? {
            return Ok(Outcome::RecoveredAfterRepair);
        }
        self.pass(OBSERVATION_MS)?;
        self.replay_after_compaction()
    }

    /// Waits until every watcher has recorded that its server is protected.
    fn check_protection(&mut self) -> Result<(), Violation> {
        for server in self.access.servers.clone() {
            let state_dir = self.cluster.state_dir(server);
            if !self.wait_until(SELF_CHECK_MS, |_| {
                read_protection(&state_dir) == "protected"
            })? {
                let detail = format!("n{server}: {}", read_protection(&state_dir));
                return Err(Violation::usefulness(
                    "sound server is not protected",
                    detail,
                ));
            }
        }
        self.run.count("watcher", "protected before the incident");
        Ok(())
    }

    /// Waits until the chain runs on every server. Returns `false` at once if the watchers need not
    /// bring that about.
    fn check_unattended_recovery(&mut self) -> Result<bool, Violation> {
        let world = self.world();
        let Some(head) = world.clusters[0].unsafe_head else {
            return Ok(false);
        };
        if let Some(excuse) = self.find_excuse(&world, head) {
            self.run.count("the watchers need not recover", excuse);
            self.log(format!("the watchers need not recover: {excuse}"));
            return Ok(false);
        }
        // A lost request ends a replay, which continues only once the client has stalled again.
        let limit_ms = match self.access.fault {
            Some(AccessFault::Lossy) => 4 * RECOVERY_MS,
            _ => RECOVERY_MS,
        };
        if !self.wait_until(limit_ms, |world| runs_everywhere(world, head))? {
            let detail = format!("not every server follows a chain with {head}");
            return Err(Violation::usefulness("no unattended recovery", detail));
        }
        Ok(true)
    }

    /// Returns the reason why the watchers need not bring every server to Raft's `head` and beyond.
    fn find_excuse(&self, world: &World, head: Block) -> Option<&'static str> {
        let hides_a_server = !matches!(
            self.access.fault,
            None | Some(
                AccessFault::Glitch
                    | AccessFault::FewMethods
                    | AccessFault::GatewayClock
                    | AccessFault::Lossy
            )
        );
        let is_cut_off = !self.checker().unreachable_servers.is_empty();
        let servers = world.clusters[0].servers();
        let is_idle = world.producers().is_empty();
        let has_cause_to_stand_down = self.checker().has_cause_to_stand_down;
        let excuses = [
            (
                "the operator has not started them",
                self.are_watchers_stopped,
            ),
            ("access", hides_a_server || is_cut_off),
            (
                "pause, override or dropped blocks",
                has_cause_to_stand_down && is_idle,
            ),
            (
                "lasting fault",
                !servers.iter().all(|&server| is_sound(world, server)),
            ),
            ("fork or invalid block", !is_only_branch(world, head)),
            (
                "op-node needs a restart",
                servers.iter().any(|&server| needs_restart(world, server)),
            ),
            (
                "blocks never reached a watcher",
                !servers
                    .iter()
                    .all(|&server| self.has_blocks(world, server, head)),
            ),
            (
                "a replay does not end the halt",
                !recovers_with_all_blocks(world),
            ),
        ];
        let (excuse, _) = excuses.into_iter().find(|(_, applies)| *applies)?;
        Some(excuse)
    }

    /// Returns whether each block from a server's client up to `head` can be read from its log or
    /// must have been saved. The snapshot has `head` itself.
    fn has_blocks(&self, world: &World, server: usize, head: Block) -> bool {
        let mut blocks = readable_blocks(world, server);
        blocks.extend(&self.checker().servers[server].saved_blocks);
        let client_head = world.servers[server].node.execution_head();
        (client_head.number + 1..head.number)
            .all(|number| blocks.contains(&world.blocks.ancestor(head, number).unwrap()))
    }

    /// Checks that an operator gets the blocks back from what the watchers have saved.
    fn replay_after_compaction(&mut self) -> Result<Outcome, Violation> {
        self.set_watchers_stopped(true);
        let world = self.world();
        let Some(head) = world.clusters[0].unsafe_head else {
            return Ok(Outcome::NothingToReplay);
        };
        let is_sequencing = world.servers.iter().any(|server| server.node.is_active);
        let discarded = self.checker().discarded;
        let is_wanted = discarded.is_none_or(|first| !world.blocks.contains(head, first));
        if is_sequencing
            || !is_wanted
            || !is_only_branch(&world, head)
            || !self.access.misdirected.is_empty()
        {
            return Ok(Outcome::NothingToReplay);
        }
        self.checker().is_confirmed = true;
        self.compact_logs();

        let mut outcome = Outcome::NothingToReplay;
        for server in world.clusters[0].voters() {
            let world = self.world();
            let node = &world.servers[server].node;
            let is_sequencing = world.servers.iter().any(|server| server.node.is_active);
            if is_sequencing
                || node.execution_head().number + 1 >= head.number
                || world.known_leader(server).is_none()
                || world.servers[server].conductor.cluster != Some(0)
                || !self.has_blocks(&world, server, head)
            {
                continue;
            }
            *self.cluster.state().gateway(Process::Node(server)) = Default::default();
            if !is_sound(&world, server) || needs_restart(&world, server) {
                self.change(
                    format!("the operator repairs the node of n{server}"),
                    |world| {
                        repair_node(world, server);
                        world.servers[server].node.starting_until_ms = 0;
                    },
                );
            }

            let mut output = self.replay_manually(server)?;
            // The operator repeats a command that has lost a response.
            let is_lossy = matches!(
                self.access.fault,
                Some(AccessFault::Lossy | AccessFault::Glitch)
            );
            for _ in 0..MAX_REPETITIONS {
                if is_lossy && output.exit_code() != 0 {
                    output = self.replay_manually(server)?;
                }
            }
            let exit_status = output.exit_code();
            let json = output.json();
            self.log(format!(
                "`replay --yes` on n{server} exits with {exit_status}: {json}"
            ));
            let world = self.world();
            let client_head = world.servers[server].node.execution_head();
            let has_blocks = client_head.number + 1 >= head.number;
            if exit_status == 0 && !has_blocks {
                return Err(Violation::safety(
                    "false success",
                    format!("n{server} is at {client_head}"),
                ));
            }
            // A server that was repaired before this one can restart the chain during the command.
            // The stopped watchers do not save the new blocks, which then leave the short log.
            if exit_status != 0 && world.clusters[0].unsafe_head != Some(head) {
                break;
            }
            if exit_status != 0 {
                return Err(Violation::usefulness("no manual recovery", json));
            }
            outcome = Outcome::ReplayedManually;
        }
        Ok(outcome)
    }

    /// Checks that a watcher repeats no call and no report, if the incident is the only fault.
    fn check_economy(&self, incident: Incident) -> Result<(), Violation> {
        let loss_count = match incident {
            Incident::SecondPowerCut | Incident::Rollback | Incident::InvalidBlocks => 2,
            _ => 1,
        };
        let world = self.world();
        for (&server, lines) in &self.lines {
            // An op-node without a head gets a second attempt once it has one.
            let max_attempts =
                loss_count * (1 + usize::from(world.servers[server].node.has_el_sync));
            let checker = self.checker();
            let history = &checker.servers[server];
            let max_post_count = history.post_counts.values().copied().max().unwrap_or(0);
            let count_lines =
                |event: &str| lines.iter().filter(|line| line["event"] == event).count();
            for (what, count, limit) in [
                ("posts of one block", max_post_count, 2 * max_attempts),
                ("resets", history.reset_count, loss_count),
                (
                    "not_imported lines",
                    count_lines("not_imported"),
                    max_attempts,
                ),
                (
                    "stood_down lines",
                    count_lines("stood_down"),
                    count_lines("started"),
                ),
            ] {
                if count > limit {
                    return Err(Violation::usefulness(
                        "repeats itself",
                        format!("{count} {what} on n{server}"),
                    ));
                }
            }
        }
        Ok(())
    }
}

/// Returns whether a member has no fault, apart from the blocks that it lacks.
fn is_sound(world: &World, server: usize) -> bool {
    let node = &world.servers[server].node;
    let conductor = &world.servers[server].conductor;
    let is_node_sound = node.liveness == Liveness::Running
        && node.flags == NodeFlags::MEMBER
        && node.partition == 0
        && node.lag_ms < 1_000
        && node.starting_until_ms <= world.now_ms
        && !(node.is_client_down
            || node.is_l1_down
            || node.builds_invalid_blocks
            || node.has_override);
    let is_conductor_sound = conductor.liveness == Liveness::Running
        && conductor.cluster == Some(0)
        && conductor.partition == 0
        && conductor.has_proxy
        && !(conductor.is_builder_down || is_paused_voter(world, server) || conductor.has_override);
    is_node_sound && is_conductor_sound && world.clusters[0].members[server].has_right_address()
}

/// Returns whether an op-node is ahead of its client, and either ignores a reset or may not get one.
fn needs_restart(world: &World, server: usize) -> bool {
    let node = &world.servers[server].node;
    let raft_number = world.clusters[0].unsafe_head.map_or(0, |head| head.number);
    node.client_head.is_some_and(|client_head| {
        node.follow_source != FollowSource::None
            || node.head.number.max(raft_number) < client_head.number + 2
    })
}

/// Returns whether Raft's `head` is valid, and no node has a block that does not lead to it.
fn is_only_branch(world: &World, head: Block) -> bool {
    let mut servers = world.servers.iter();
    world.blocks.last_valid(head) == head
        && servers.all(|server| world.blocks.contains(head, server.node.head))
}

/// Returns whether the chain would run if each stopped op-node got the blocks that it lacks.
fn recovers_with_all_blocks(world: &World) -> bool {
    let mut world = world.clone();
    world.forget_logs();
    // A sequencer whose client has lost blocks is stopped only after a failed health check.
    world.advance(RECOVERY_MS / 2);
    let head = world.clusters[0].unsafe_head.unwrap();
    for server in world.clusters[0].servers() {
        let is_producing = world.is_producing(server);
        let node = &mut world.servers[server].node;
        if node.is_active && !is_producing {
            return false;
        }
        if node.execution_head().number + 1 < head.number {
            node.head = world.blocks.ancestor(head, head.number - 1).unwrap();
            node.client_head = None;
            node.awaits_first_block = false;
        }
    }
    produces_steadily(&mut world)
}

/// Returns whether one sequencer has built on `head`, and every member follows it.
fn runs_everywhere(world: &World, head: Block) -> bool {
    let [producer] = world.producers()[..] else {
        return false;
    };
    world.clusters[0].servers().into_iter().all(|server| {
        let own_head = world.servers[server].node.execution_head();
        own_head != head
            && world.blocks.contains(own_head, head)
            && world.can_import(server)
            && lag_ms(world, server, producer) <= MAX_LAG_MS
    })
}
