//! Stops and starts all programs of a server together, as its machine would, and takes snapshots of
//! its execution client's disk.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::Signal;

use super::cluster::{LocalCluster, client_head_number};
use crate::common::output::Capture;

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

    /// Copies the files of the op-geth on `host` while it is frozen, and returns the copy.
    pub(super) fn snapshot_client(&self, host: &str) -> PathBuf {
        let devnet = &self.devnet;
        let copy = devnet.path().join(format!("{host}-disk"));
        devnet.send_signal(host, "op-geth", Signal::STOP);
        Command::new("cp")
            .arg("-a")
            .arg(devnet.client_data_dir(host))
            .arg(&copy)
            .capture()
            .expect_exit(0);
        devnet.send_signal(host, "op-geth", Signal::CONT);
        copy
    }

    /// Replaces the files of the stopped op-geth on `host` with `snapshot`.
    pub(super) fn restore_client(&self, host: &str, snapshot: &Path) {
        self.devnet.delete_client_data(host);
        fs::rename(snapshot, self.devnet.client_data_dir(host)).unwrap();
    }
}
