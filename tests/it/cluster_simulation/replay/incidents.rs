//! The ways in which execution clients lose blocks, by accident or on purpose.

use serde_json::{Value, json};

use super::super::faults::{Fault, inject, settle_ms};
use super::super::run::Violation;
use super::super::runbooks::call_all;
use super::watchers::WatchedCluster;
use crate::common::simulated_cluster::{Block, Failure, Liveness, Process, World};

/// The numbers of blocks that a client loses. op-geth loses a few, and op-reth many.
const LOST_COUNTS: [u64; 7] = [2, 2, 3, 5, 7, 7, 20];
/// The time for which a killed program is down. It covers two polls of a watcher.
const DOWN_MS: u64 = 2_500;
/// The time in which every watcher notices a stall, and has looked at the cluster.
const NOTICE_MS: u64 = 10_000;

/// Something that makes clients lack blocks that Raft has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Incident {
    PowerCut,
    PartialPowerCut,
    /// The clients are killed, and the op-nodes keep running.
    KilledClients,
    /// The power fails again while blocks are replayed.
    SecondPowerCut,
    /// After a power cut, the clients start only once the logs have lost the blocks.
    LateClients,
    /// The power fails before the leader has replicated its last block, and Raft then needs long to
    /// elect the next leader.
    UncommittedBlock,
    HostStaysOff,
    /// After a power cut, the op-conductors start with `--paused`.
    PausedStart,
    /// The only host with power continues with an override, and the others return without a link.
    OverrideBehindPartition,
    /// The same, but its op-conductor is reachable, and has forgotten its pause and its override.
    ForgottenOverride,
    /// An operator discards blocks, and stops the watchers for that as the runbook says.
    Rollback,
    /// An operator discards blocks while the watchers run, and the op-conductors forget their pause.
    WatchedRollback,
    InvalidBlocks,
    /// The op-nodes drop their latest blocks, and drop them again whenever they get them back.
    L1Reorg,
}

pub(super) const INCIDENTS: [Incident; 18] = [
    Incident::PowerCut,
    Incident::PowerCut,
    Incident::PowerCut,
    Incident::PartialPowerCut,
    Incident::KilledClients,
    Incident::KilledClients,
    Incident::SecondPowerCut,
    Incident::LateClients,
    Incident::UncommittedBlock,
    Incident::HostStaysOff,
    Incident::PausedStart,
    Incident::OverrideBehindPartition,
    Incident::ForgottenOverride,
    Incident::Rollback,
    Incident::Rollback,
    Incident::WatchedRollback,
    Incident::InvalidBlocks,
    Incident::L1Reorg,
];

impl WatchedCluster<'_> {
    /// Lets an incident happen, up to the start of the last program that it restarts.
    pub(super) fn cause(&mut self, incident: Incident) -> Result<(), Violation> {
        let world = self.world();
        let all = world.clusters[0].servers();
        let voter = self.run.choose(&world.clusters[0].voters());
        let others = Vec::from_iter(all.iter().copied().filter(|&server| server != voter));
        let leader = world.clusters[0].leader.unwrap_or(voter);
        match incident {
            Incident::PowerCut => self.cycle_power(&all)?,
            Incident::PartialPowerCut => {
                let victims = self
                    .run
                    .choose(&[&others[..], &[voter], &[leader]])
                    .to_vec();
                self.cycle_power(&victims)?;
            }
            Incident::KilledClients => {
                let victims = self
                    .run
                    .choose(&[&all[..], &all, &others, &[voter]])
                    .to_vec();
                let losses = self.choose_losses(&victims);
                self.change(
                    format!("clients are killed, and lose {losses:?}"),
                    |world| {
                        for &(server, count) in &losses {
                            world.kill_client(server, count);
                        }
                    },
                );
                self.pass(DOWN_MS)?;
                self.start_clients(&victims);
            }
            Incident::SecondPowerCut => {
                self.cycle_power(&all)?;
                self.wait_for_post(NOTICE_MS)?;
                self.pass(world.block_time_ms / 2)?;
                self.cycle_power(&all)?;
            }
            Incident::LateClients => {
                self.cut_power(&all)?;
                self.change("all programs but the clients start", |world| {
                    for &server in &all {
                        world.restart(Process::Node(server));
                        world.restart(Process::Conductor(server));
                    }
                });
                self.pass(4_000)?;
                self.compact_logs();
                self.start_clients(&all);
            }
            Incident::UncommittedBlock => {
                if world.is_raft_leader(leader) && world.is_producing(leader) {
                    self.change(
                        "the leader appends a block, and Raft is partitioned",
                        |world| {
                            world.append_uncommitted_block(leader);
                            for &server in &all {
                                world.servers[server].conductor.partition = server + 1;
                            }
                        },
                    );
                }
                self.cycle_power(&all)?;
                self.pass(NOTICE_MS)?;
                self.change("Raft is connected", |world| {
                    for &server in &all {
                        world.servers[server].conductor.partition = 0;
                    }
                });
            }
            Incident::HostStaysOff => {
                self.cut_power(&all)?;
                self.boot(&others);
            }
            Incident::PausedStart => {
                self.cut_power(&all)?;
                self.change("all hosts boot with --paused", |world| {
                    for &server in &all {
                        world.boot(server);
                    }
                    call_all(world, "conductor_pause", &Value::Null);
                });
            }
            Incident::OverrideBehindPartition | Incident::ForgottenOverride => {
                self.take_over(voter, incident)?;
            }
            Incident::Rollback => self.roll_back_by_runbook(voter)?,
            Incident::WatchedRollback => self.roll_back_under_watchers()?,
            Incident::InvalidBlocks => {
                self.change(format!("n{leader} builds invalid blocks"), |world| {
                    inject(world, Fault::InvalidBlocks, leader)
                });
                if self.run.random.one_in(2) {
                    self.pass(3 * world.block_time_ms)?;
                    self.cycle_power(&all)?;
                }
            }
            Incident::L1Reorg => self.reorganize()?,
        }
        Ok(())
    }

    /// Returns each server with the number of blocks that its client loses. Mostly all lose some.
    fn choose_losses(&mut self, servers: &[usize]) -> Vec<(usize, u64)> {
        let mut losses = Vec::new();
        for &server in servers {
            let count = if self.run.random.one_in(12) {
                self.run.random.below(2)
            } else {
                self.run.choose(&LOST_COUNTS)
            };
            losses.push((server, count));
        }
        losses
    }

    fn cut_power(&mut self, servers: &[usize]) -> Result<(), Violation> {
        let losses = self.choose_losses(servers);
        self.change(
            format!("hosts lose power and blocks: {losses:?}"),
            |world| {
                for &(server, count) in &losses {
                    world.cut_power(server, count);
                }
            },
        );
        self.pass(DOWN_MS)
    }

    fn boot(&mut self, servers: &[usize]) {
        self.change(format!("the hosts {servers:?} boot"), |world| {
            for &server in servers {
                world.boot(server);
            }
        });
    }

    fn cycle_power(&mut self, servers: &[usize]) -> Result<(), Violation> {
        self.cut_power(servers)?;
        self.boot(servers);
        Ok(())
    }

    fn start_clients(&mut self, servers: &[usize]) {
        self.change(format!("the clients {servers:?} start"), |world| {
            for &server in servers {
                world.restart(Process::Client(server));
            }
        });
    }

    /// Skips the minutes in which a rotation pushes the blocks out of the logs.
    pub(super) fn compact_logs(&mut self) {
        self.change("the logs are compacted", |world| {
            if world.clusters[0].leader.is_some() {
                world.push_blocks_out_of_logs(0);
            }
        });
    }

    /// Lets one server continue while the others have no power. That is the nonvoter if there is
    /// one, as on a standby site, and otherwise `voter`.
    fn take_over(&mut self, voter: usize, incident: Incident) -> Result<(), Violation> {
        let raft = &self.world().clusters[0];
        let nonvoter = raft.members.iter().find(|member| !member.is_voter);
        let survivor = nonvoter.map_or(voter, |member| member.server);
        let mut others = raft.servers();
        others.retain(|&server| server != survivor);

        self.cut_power(&others)?;
        self.continue_with_override(survivor, incident);
        self.pass(DOWN_MS)?;
        self.boot(&others);
        Ok(())
    }

    fn continue_with_override(&mut self, server: usize, incident: Incident) {
        self.change(format!("n{server} continues alone"), |world| {
            inject(world, Fault::ManualTakeover, server);
            inject(world, Fault::RaftPartition, server);
            inject(world, Fault::GossipPartition, server);
            if incident == Incident::ForgottenOverride {
                world.servers[server].conductor.is_paused = false;
                world.servers[server].conductor.has_override = false;
            }
        });
        if incident == Incident::OverrideBehindPartition {
            let failure = self.run.choose(&[Failure::Hang, Failure::Disconnect]);
            for process in [Process::Conductor(server), Process::Node(server)] {
                self.cluster.state().gateway(process).outage = Some(failure);
            }
            self.checker().unreachable_servers.push(server);
        }
    }

    /// Chooses the first block that a rollback or a reorg removes.
    fn choose_first_removed(&mut self) -> Block {
        let world = self.world();
        let head = world.clusters[0]
            .unsafe_head
            .unwrap_or(world.servers[0].node.head);
        let depth = self.run.choose(&[2, 4, 6]);
        world.blocks.ancestor(head, head.number - depth).unwrap()
    }

    /// Follows "Discard invalid blocks" in docs/runbooks/chain-halted.md. Raft may not reach the
    /// server `absent` meanwhile, whose log then still ends with the discarded blocks.
    fn roll_back_by_runbook(&mut self, absent: usize) -> Result<(), Violation> {
        let all = self.world().clusters[0].servers();
        // A watcher that starts saves the blocks that are about to be discarded.
        self.set_watchers_stopped(true);
        self.set_watchers_stopped(false);
        self.pass(1_500)?;
        self.set_watchers_stopped(true);

        let first = self.choose_first_removed();
        let is_absent = self.run.random.one_in(3);
        let forgetful = self.run.choose(&all);
        let has_advanced = self.change(format!("the operator discards {first}"), |world| {
            if is_absent {
                inject(world, Fault::RaftPartition, absent);
            }
            call_all(world, "conductor_pause", &Value::Null);
            remove_blocks(world, first, |world, server| {
                world.restart(Process::Node(server));
            });
            if world.liveness(Process::Conductor(forgetful)) == Liveness::Running {
                world.restart(Process::Conductor(forgetful));
            }
            start_below_raft_head(world)
        });
        self.run.count("rollback completes", has_advanced);
        if !has_advanced {
            return Ok(());
        }

        self.checker().discarded = Some(first);
        self.set_watchers_stopped(false);
        if self.run.random.one_in(2) {
            self.pass(2_000)?;
            self.cycle_power(&all)?;
        }
        if is_absent {
            self.pass(NOTICE_MS)?;
            self.change(format!("Raft reaches n{absent} again"), |world| {
                world.servers[absent].conductor.partition = 0;
            });
        }
        Ok(())
    }

    pub(super) fn set_watchers_stopped(&mut self, are_stopped: bool) {
        self.are_watchers_stopped = are_stopped;
        let verb = if are_stopped { "stops" } else { "starts" };
        self.change(format!("the operator {verb} the watchers"), |_| ());
    }

    fn roll_back_under_watchers(&mut self) -> Result<(), Violation> {
        let all = self.world().clusters[0].servers();
        self.change("the operator pauses and stops the cluster", |world| {
            call_all(world, "conductor_pause", &Value::Null);
            stop_sequencers(world);
        });
        self.pass(NOTICE_MS)?;

        // The clients are down meanwhile, so only the pause tells this from a crash.
        let first = self.choose_first_removed();
        self.change(format!("the operator discards {first}"), |world| {
            remove_blocks(world, first, |world, server| {
                world.crash(Process::Node(server));
                world.crash(Process::Client(server));
            });
        });
        self.checker().discarded = self.is_faultless.then_some(first);
        self.checker().was_discard_watched = true;
        self.pass(DOWN_MS)?;
        if self.run.random.one_in(2) {
            self.change("all hosts shut down", |world| {
                for &server in &all {
                    world.cut_power(server, 0);
                }
            });
        }
        self.boot(&all);
        Ok(())
    }

    fn reorganize(&mut self) -> Result<(), Violation> {
        // A watcher recognizes a reorg only if it has seen the earlier head.
        self.wait_for_watchers(NOTICE_MS)?;
        let first = self.choose_first_removed();
        self.change(format!("L1 reorganizes, which orphans {first}"), |world| {
            stop_sequencers(world);
            remove_blocks(world, first, |_, _| ());
        });
        self.checker().discarded = self.is_faultless.then_some(first);
        self.checker().was_discard_watched = true;
        for _ in 0..NOTICE_MS / 1_000 {
            self.pass(1_000)?;
            remove_blocks(&mut self.cluster.state().world, first, |_, _| ());
        }
        Ok(())
    }
}

fn stop_sequencers(world: &mut World) {
    for server in world.clusters[0].servers() {
        inject(world, Fault::SequencerStop, server);
    }
}

/// Calls `prepare` for each server, and removes `first` and its descendants from its node.
fn remove_blocks(world: &mut World, first: Block, prepare: impl Fn(&mut World, usize)) {
    let kept = world.blocks.ancestor(first, first.number - 1).unwrap();
    for server in world.indexes() {
        prepare(world, server);
        let node = &mut world.servers[server].node;
        if world.blocks.contains(node.head, first) {
            node.head = kept;
            node.client_head = node.client_head.filter(|head| head.number < kept.number);
            node.forget_received_blocks();
        }
    }
}

/// Follows "Start the sequencer manually" without a replay, and resumes the cluster. Returns whether
/// the new branch has passed the old one in Raft.
fn start_below_raft_head(world: &mut World) -> bool {
    let old_head = world.clusters[0].unsafe_head;
    world.advance(4_000);
    call_all(world, "conductor_pause", &Value::Null);
    let voters = world.clusters[0].voters();
    let head_number = |server: &usize| world.servers[*server].node.head.number;
    let highest = voters.iter().map(head_number).max();
    let candidates = Vec::from_iter(
        voters
            .into_iter()
            .filter(|voter| Some(head_number(voter)) == highest),
    );

    for server in candidates {
        if let Some(leader) = world.clusters[0].leader {
            _ = world.transfer_leadership(leader, Some(server));
        }
        let node = &mut world.servers[server].node;
        // With `--syncmode=execution-layer`, the operator must give op-node a block first.
        node.awaits_first_block = false;
        let hash = json!([node.head.hash()]);
        if world.is_raft_leader(server)
            && world
                .call(Process::Node(server), "admin_startSequencer", &hash)
                .is_ok()
        {
            break;
        }
    }
    for _ in 0..settle_ms(world) / 1_000 {
        world.advance(1_000);
        if world.clusters[0].unsafe_head != old_head {
            call_all(world, "conductor_resume", &Value::Null);
            return true;
        }
    }
    false
}
