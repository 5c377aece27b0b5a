//! Checks the state and the exit status of a report against the history of its run.

use super::defects::{Defect, Evidence, LATE_MS, find_defects};
use super::history::is_head_still;
use super::problems::is_halt_credible;
use super::run::{Violation, elements};
use super::scenario::Setup;
use super::status::Observation;
use super::truth::quorum;
use crate::common::simulated_cluster::{Call, Health, Liveness, Process, TICK_MS, World};

/// The time for which health must last after a problem. The program promises five seconds, from a
/// sample that can precede the end of the problem.
const RECOVERY_MS: u64 = 3_000;
/// The leader's longest pause between two attempts to replicate, in whole seconds.
const MAX_REPLICATION_PAUSE_MS: u64 = 11_000;

impl Observation<'_> {
    pub(super) fn check_exit_status(&self) -> Result<(), Violation> {
        let is_success =
            self.state() == "healthy" || self.state() == "standby" && self.options.allows_standby();
        if (self.exit_status == 0) != is_success {
            return Err(Violation::safety("wrong exit status", self.exit_status));
        }
        Ok(())
    }

    /// Checks that no visible defect contradicts `HEALTHY`.
    pub(super) fn check_health(&self) -> Result<(), Violation> {
        if self.state() != "healthy" {
            return Ok(());
        }
        if let Some(defect) = self.constant_defects(&self.history.moments).first() {
            return Err(Violation::safety("false HEALTHY", describe(defect)));
        }

        // A server that the program must have seen fail is not cleared by a few good samples.
        let end_ms = self.history.last().now_ms;
        let mut durations_ms = vec![0; self.access.servers.len()];
        for world in &self.history.moments {
            let defects = find_defects(world, self.access);
            for (server, duration_ms) in durations_ms.iter_mut().enumerate() {
                let mut visible = defects.iter().filter(|defect| defect.is_visible());
                let Some(defect) = visible.find(|defect| defect.process.server() == server) else {
                    *duration_ms = 0;
                    continue;
                };
                *duration_ms += TICK_MS;
                let age_ms = end_ms - world.now_ms;
                if *duration_ms > self.notice_ms() && age_ms < RECOVERY_MS {
                    let detail = format!("{} until {age_ms} ms before the end", describe(defect));
                    return Err(Violation::usefulness("early HEALTHY", detail));
                }
            }
        }
        Ok(())
    }

    /// Checks that `HEALTHY` lists each process of a voter that none of the `calls` has reached.
    pub(super) fn check_coverage(&self, calls: &[Call]) -> Result<(), Violation> {
        if self.state() != "healthy" {
            return Ok(());
        }
        let is_called = |process| calls.iter().any(|call| call.process == process);
        for server in self.history.last().clusters[0].voters() {
            let conductor = Process::Conductor(server);
            let node = Process::Node(server);
            // Only a leader returns the results of its node.
            let has_led = self
                .history
                .moments
                .iter()
                .any(|world| world.claims_leadership(server));
            for (process, is_seen, ids) in [
                (
                    conductor,
                    is_called(conductor),
                    ["conductor_state", "identity"],
                ),
                (
                    node,
                    is_called(node) || is_called(conductor) && has_led,
                    ["sequencing", "op_node_rpc"],
                ),
            ] {
                let is_listed = elements(&self.report["not_checked"]).iter().any(|entry| {
                    ids.iter().any(|id| entry["id"] == *id)
                        && self.servers_in(&entry["servers"]).contains(&server)
                });
                if !is_seen && !is_listed {
                    let detail = format!("{process:?} was never queried");
                    return Err(Violation::safety("false HEALTHY", detail));
                }
            }
        }
        Ok(())
    }

    /// Checks that `--wait` does not pass a voter that was unusable during the whole run, if waiting
    /// for as long as promised would have shown that.
    pub(super) fn check_wait(&self) -> Result<(), Violation> {
        let (Some(wait), 0) = (self.options.wait, self.exit_status) else {
            return Ok(());
        };
        let moments = &self.history.moments;
        let world = self.history.last();
        let voters = world.clusters[0].voters();
        let sees_all_nodes = voters
            .iter()
            .all(|&server| self.access.sees_head(world, server));
        for server in voters {
            let is_stuck = is_head_still(moments, server)
                && moments.iter().all(|world| !world.can_import(server));
            let fails_check = moments
                .iter()
                .all(|world| world.check_health(server) != Health::Healthy);
            let is_revealed = if sees_all_nodes {
                is_stuck
            } else {
                let interval_ms = world.health_interval_ms;
                self.access.can_call(
                    world,
                    Process::Conductor(server),
                    "conductor_sequencerHealthy",
                ) && (fails_check && interval_ms < wait.healthy_for_ms
                    || is_stuck && interval_ms + world.unsafe_interval_ms <= wait.healthy_for_ms)
            };
            let misses_entries = wait.healthy_for_ms >= MAX_REPLICATION_PAUSE_MS
                && moments.iter().all(|world| {
                    world.known_leader(server).is_some() && world.clusters[0].is_backing_off(server)
                });
            if is_revealed || misses_entries {
                let detail = format!("server {server} was never ready");
                return Err(Violation::usefulness("--wait passes too early", detail));
            }
        }
        Ok(())
    }

    /// Checks that a state other than `HEALTHY` was true at some moment.
    pub(super) fn check_state_is_true(&self) -> Result<(), Violation> {
        let is_true = |world: &World| match self.state() {
            "halted" => is_halt_credible(world, self.access),
            "split_brain" => {
                let sequencers = world.indexes().filter(|&server| {
                    world.is_sequencing(server)
                        || world.servers[server].node.is_active && world.claims_leadership(server)
                });
                // Without all responses, an active follower may have an override.
                let active = world.servers.iter().filter(|server| server.node.is_active);
                sequencers.count() > 1 || !self.sees_all_conductors(world) && active.count() > 1
            }
            "standby" => world
                .producers()
                .iter()
                .any(|&server| !world.is_raft_leader(server)),
            // The state says that the chain advances.
            "degraded" => {
                !world.producers().is_empty()
                    || world.indexes().any(|server| {
                        world.head_age_ms(server) <= LATE_MS + self.access.clock_error_ms()
                    })
            }
            _ => true,
        };
        if !self.history.moments.iter().any(is_true) {
            return Err(Violation::usefulness("false state", self.state()));
        }
        Ok(())
    }

    /// Checks that a visible and lasting halt, split brain or block production is recognized.
    pub(super) fn check_state_is_recognized(&self) -> Result<(), Violation> {
        let moments = self.lasting_moments();
        let state = self.state();
        if self.is_visibly_halted() && !["halted", "split_brain"].contains(&state) {
            return Err(Violation::usefulness("visible halt is not HALTED", state));
        }
        if moments.iter().all(|world| self.shows_split_brain(world)) && state != "split_brain" {
            return Err(Violation::usefulness(
                "visible split brain is missed",
                state,
            ));
        }
        let is_running = moments.iter().all(|world| self.shows_production(world));
        if is_running && ["unknown", "error"].contains(&state) {
            return Err(Violation::usefulness("running chain is UNKNOWN", state));
        }
        Ok(())
    }

    /// Returns whether no block was produced or imported for a long time, and all responses show it.
    pub(super) fn is_visibly_halted(&self) -> bool {
        let moments = self.lasting_moments();
        let last = self.history.last();
        last.indexes()
            .all(|server| is_head_still(moments, server) && last.head_age_ms(server) > LATE_MS)
            && moments.iter().all(|world| self.shows_halt(world))
    }

    /// Returns whether a head is visible, and no leader can be producing blocks out of sight.
    fn shows_halt(&self, world: &World) -> bool {
        let access = self.access;
        let responding = access.responding_voters(world);
        let shows_leader = match world.clusters[0].leader {
            Some(leader) => {
                responding.contains(&leader)
                    && access.can_identify(world, leader)
                    && (access.sees_head(world, leader)
                        || access.forwards(world, leader, "optimism_syncStatus")
                            && world.liveness(Process::Node(leader)) == Liveness::Down)
            }
            None => {
                let mut silent = world.clusters[0].voters();
                silent.retain(|server| !responding.contains(server));
                !responding.is_empty() && silent.len() < quorum(world)
            }
        };
        world.producers().is_empty()
            && shows_leader
            && responding
                .iter()
                .any(|&server| access.sees_head(world, server))
    }

    fn shows_split_brain(&self, world: &World) -> bool {
        let visible = world.producers().into_iter().filter(|&server| {
            self.access.sees_head(world, server)
                && self
                    .access
                    .can_query_node(world, server, "admin_sequencerActive")
                && world.servers[server].node.flags.has_admin_api
        });
        self.access.is_complete() && visible.count() > 1
    }

    /// Returns whether a quorum responds, and its leader is seen to produce blocks on time.
    fn shows_production(&self, world: &World) -> bool {
        let responding = self.access.responding_voters(world);
        responding.len() >= quorum(world)
            && world.clusters[0].leader.is_some_and(|leader| {
                responding.contains(&leader)
                    && !world.servers[leader].conductor.has_override
                    && world.is_producing(leader)
                    && self.access.sees_head(world, leader)
                    && world.head_age_ms(leader) <= world.block_time_ms
            })
    }

    fn sees_all_conductors(&self, world: &World) -> bool {
        self.access.responding_voters(world) == world.clusters[0].voters()
    }

    /// Checks that a cluster without any defect passes. With `--wait`, it may have had defects until
    /// shortly before the deadline.
    pub(super) fn check_no_false_alarm(&self) -> Result<(), Violation> {
        let deadline_ms = self.options.wait.map_or(0, |wait| wait.deadline_ms);
        let grace_ms = deadline_ms.saturating_sub(self.notice_ms());
        let moments = self
            .history
            .ending(self.history.duration_ms().saturating_sub(grace_ms));
        let is_faultless = moments.iter().all(|world| {
            self.sees_all_conductors(world)
                && self.shows_production(world)
                && find_defects(world, self.access).is_empty()
        });
        if is_faultless && self.access.misdirected.is_empty() && self.state() != "healthy" {
            return Err(Violation::usefulness(
                "false alarm",
                "the cluster has no fault",
            ));
        }
        Ok(())
    }

    /// Checks that a standby site and a migration are recognized, if they have no fault.
    pub(super) fn check_setup(&self, setup: Setup) -> Result<(), Violation> {
        let is_recognized = match setup {
            Setup::Active => true,
            Setup::Standby => self.state() == "standby",
            Setup::Migration => self.report["step"]["action"] == "keep_paused",
        };
        if self.access.is_complete() && !is_recognized {
            return Err(Violation::usefulness(
                "setup is not recognized",
                format!("{setup:?}"),
            ));
        }
        Ok(())
    }

    /// Checks that a problem names each server with a visible and lasting fault of its own.
    pub(super) fn check_attribution(&self) -> Result<(), Violation> {
        if self.state() == "healthy" {
            return Ok(());
        }
        let problems = elements(&self.report["problems"]).iter();
        let named: Vec<usize> = problems
            .flat_map(|problem| self.servers_in(&problem["servers"]))
            .collect();
        for defect in self.constant_defects(self.lasting_moments()) {
            if defect.evidence == Evidence::Cause && !named.contains(&defect.process.server()) {
                return Err(Violation::usefulness(
                    "fault is not attributed",
                    describe(&defect),
                ));
            }
        }
        Ok(())
    }

    /// Returns the defects that are visible in all `moments`.
    pub(super) fn constant_defects(&self, moments: &[World]) -> Vec<Defect> {
        let mut constant = find_defects(&moments[0], self.access);
        constant.retain(Defect::is_visible);
        for world in &moments[1..] {
            let defects = find_defects(world, self.access);
            constant.retain(|defect| defects.contains(defect));
        }
        constant
    }
}

fn describe(defect: &Defect) -> String {
    format!("{:?} {}", defect.process, defect.description)
}
