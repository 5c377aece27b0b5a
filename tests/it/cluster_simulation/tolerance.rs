//! Checks the stated fault tolerance, by letting voters fail in copies of the world.

use super::defects::find_defects;
use super::faults::{Fault, inject};
use super::repairs::without_hidden_faults;
use super::run::Violation;
use super::status::Observation;
use super::truth::{produces_steadily, quorum};
use crate::common::simulated_cluster::{Liveness, Process, TransferKind, World};

/// The ways in which a voter fails.
const FAILURES: [Fault; 3] = [Fault::HostCrash, Fault::NodeCrash, Fault::ConductorCrash];

impl Observation<'_> {
    /// Checks that the chain survives every set of failures of the stated size.
    pub(super) fn check_tolerance_is_safe(&self) -> Result<(), Violation> {
        let Some(count @ 1..) = self.report["fault_tolerance"].as_u64() else {
            return Ok(());
        };
        let mut details = Vec::new();
        for world in self.reported_states() {
            let mut world = without_hidden_faults(world, self.access);
            // Only a server's own host shows the flag, so the program assumes the default.
            world.transfer_kind = TransferKind::LongestLog;
            // A rare health check only delays a failover.
            world.health_interval_ms = 1_000;
            // No response shows the leader's pause between two attempts to replicate.
            for member in &mut world.clusters[0].members {
                member.retry_at_ms = 0;
            }
            // The next block brings Raft and the repaired servers up to date.
            world.advance(3_000);
            match find_fatal_failures(&world, u32::try_from(count).unwrap()) {
                Some((failure, servers)) => {
                    details.push(format!("{failure:?} on {servers:?} halts the chain"));
                }
                None => return Ok(()),
            }
        }
        Err(Violation::safety("false fault tolerance", &details[0]))
    }

    /// Checks that the number is exact if the only faults are op-conductors that are down.
    pub(super) fn check_tolerance_is_useful(&self) -> Result<(), Violation> {
        let last = self.history.last();
        let is_up = |server: usize| last.liveness(Process::Conductor(server)) == Liveness::Running;
        let is_simple = self.history.events.is_empty()
            && self.history.moments.iter().all(|world| {
                let defects = find_defects(world, self.access);
                world.clusters[0]
                    .leader
                    .is_some_and(|leader| world.producers() == [leader])
                    && defects.iter().all(|defect| {
                        let server = defect.process.server();
                        !is_up(server)
                            && !world.servers[server].node.is_active
                            && world.clusters[0].members[server].has_right_address()
                            && world.liveness(Process::Node(server)) != Liveness::Running
                    })
            });
        let mut voters = last.clusters[0].voters();
        voters.retain(|&server| is_up(server));
        let expected = voters.len().saturating_sub(quorum(last));
        if is_simple && self.access.is_complete() && self.report["fault_tolerance"] != expected {
            return Err(Violation::usefulness(
                "fault tolerance is too low",
                format!("it is {expected}"),
            ));
        }
        Ok(())
    }
}

/// Returns a failure of at most `count` voters that halts the chain, for some election result.
fn find_fatal_failures(world: &World, count: u32) -> Option<(Fault, Vec<usize>)> {
    let voters = world.clusters[0].voters();
    for set in (1..1_u32 << voters.len()).filter(|set| set.count_ones() <= count) {
        let (failed, survivors): (Vec<usize>, Vec<usize>) =
            voters.iter().partition(|&&server| set & (1 << server) != 0);
        for failure in FAILURES {
            if !survives(world, failure, &failed, &survivors) {
                return Some((failure, failed));
            }
        }
    }
    None
}

fn survives(world: &World, failure: Fault, failed: &[usize], survivors: &[usize]) -> bool {
    for &favorite in survivors {
        let mut future = world.clone();
        future.clusters[0].favorite = favorite;
        for &server in failed {
            inject(&mut future, failure, server);
        }
        // Two failed nodes can make the transfer fail in any cluster, which is a documented limit.
        let is_transfer_excused = failure == Fault::NodeCrash && failed.len() > 1;
        if is_transfer_excused {
            future.transfer_kind = TransferKind::RoundRobin;
            // That kind of transfer would itself fail on a voter that awaits replication.
            for member in &mut future.clusters[0].members {
                member.retry_at_ms = 0;
            }
        }
        if !produces_steadily(&mut future) {
            return false;
        }
        if failure == Fault::NodeCrash || future.clusters[0].leader == world.clusters[0].leader {
            // There was no election, so the favorite makes no difference.
            break;
        }
    }
    true
}
