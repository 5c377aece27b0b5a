//! Generates standbys that pass op-conductor's health check, although they could not take over.
//!
//! Only the seeds with [`Run::has_standby_faults`] draw random numbers here.

use super::faults::{Fault, inject};
use super::run::{Run, label};
use super::scenario::Scenario;
use crate::common::simulated_cluster::{Process, World};

/// The faults with which gossip still advances the head of op-node.
pub(super) const STANDBY_FAULTS: &[Fault] = &[Fault::ClientSync, Fault::RecentL1Loss];

pub(super) fn labels() -> Vec<String> {
    let faults = STANDBY_FAULTS.iter();
    let mut labels = Vec::from_iter(faults.map(|fault| label("standby fault", fault)));
    labels.push(label("standby fault", "ReplicationPause"));
    labels
}

/// Chooses the execution client of all servers, which decides the result of `eth_syncing`.
pub(super) fn vary_clients(run: &mut Run, world: &mut World) {
    let is_reth = run.random.one_in(2);
    for server in &mut world.servers {
        server.node.is_reth = is_reth;
    }
    let client = if is_reth { "op-reth" } else { "op-geth" };
    run.note("variant", client);
    run.log(client);
}

impl Scenario {
    /// Gives one follower or all of them a fault, or lets one return in the leader's longest pause
    /// between two attempts to replicate. The cluster must have no other fault.
    pub(super) fn add_standby_fault(&mut self, run: &mut Run) {
        self.faultless_setup = None;
        let world = &mut self.world;
        world.clusters[0].has_backoff = true;
        world.advance(4_000);
        let mut followers = world.clusters[0].voters();
        followers.retain(|&server| !world.is_raft_leader(server));
        let victim = run.choose(&followers);

        // During a migration, the quorum may need the victim.
        let are_all_connected = followers
            .iter()
            .all(|&server| world.known_leader(server).is_some());
        if run.random.one_in(4) && are_all_connected {
            run.note("standby fault", "ReplicationPause");
            run.log(format!("{victim} returns in the leader's longest pause"));
            world.crash_until_longest_backoff(victim);
            world.restart(Process::Conductor(victim));
            return;
        }

        let fault = run.choose(STANDBY_FAULTS);
        let victims = if run.random.one_in(3) {
            run.note("standby fault", "on all followers");
            followers
        } else {
            vec![victim]
        };
        // A loss of L1 is visible only after the longer time.
        let age_ms = run.choose(&[10_000, 70_000, 70_000]);
        run.note("standby fault", fault);
        run.log(format!("{fault:?} on {victims:?}, {age_ms} ms ago"));
        for server in victims {
            inject(world, fault, server);
        }
        world.advance(age_ms);
    }
}
