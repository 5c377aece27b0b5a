//! Stops and starts all programs of a server together, as its machine would.

use rustix::process::Signal;

use super::cluster::{LocalCluster, client_head_number};

impl LocalCluster {
    /// Kills every program on `hosts` at once.
    pub(super) fn cut_power(&mut self, hosts: &[String]) {
        for program in self.devnet.profile.server_programs() {
            for host in hosts {
                self.devnet.send_signal(host, program, Signal::KILL);
            }
        }
        for host in hosts {
            self.shut_down(host);
        }
        self.devnet.discard_unsynced_writes(hosts);
    }

    /// Stops the programs on `host` one after another.
    pub(super) fn shut_down(&mut self, host: &str) {
        for program in self.devnet.profile.server_programs() {
            self.devnet.stop_program(host, program);
        }
    }

    /// Starts every program on `hosts`, and returns the highest block that one of their execution
    /// clients has kept. An op-geth starts without peers.
    pub(super) fn boot(&mut self, hosts: &[String]) -> u64 {
        for host in hosts {
            self.devnet.start_execution_client(host);
        }
        let mut highest_kept = 0;
        for host in hosts {
            highest_kept = highest_kept.max(client_head_number(host));
            self.devnet.start_rollup_boost(host);
            self.start_node(host);
        }
        for host in hosts {
            self.start_conductor(host);
        }
        highest_kept
    }
}
