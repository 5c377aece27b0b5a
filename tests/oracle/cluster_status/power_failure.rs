//! All programs of all servers are killed at once, and `replay --watch` brings the chain back.

use std::fs::{self, File};
use std::process::Child;

use rustix::process::Signal;

use super::cluster::{LocalCluster, unsafe_head_number, wait_for_blocks};
use crate::devnet::{rpc, wait_for, wait_until};

const PROGRAMS: [&str; 3] = ["op-geth", "op-node", "op-conductor"];
/// op-geth decides when it flushes its blocks, so a power failure does not always lose enough.
const MAX_POWER_FAILURES: usize = 5;

/// A watcher, which is killed when this is dropped.
struct Watcher(Child);

impl Drop for Watcher {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

pub(super) fn check_unattended_replay(cluster: &mut LocalCluster) {
    let hosts = cluster.hosts();
    for _ in 0..MAX_POWER_FAILURES {
        let leader = cluster.leader();
        wait_for_blocks(&leader, 5);
        let published = rpc::get_block(&rpc::execution_url(&leader), "latest").unwrap();
        let number = rpc::parse_quantity(&published["number"]).unwrap();

        let highest_kept = cut_power_and_boot(cluster);
        println!("the clients have kept block {highest_kept} of {number}");
        // The clients are not connected to each other again, so every server needs its own replay.
        let _watchers = Vec::from_iter(hosts.iter().map(|host| start_watcher(cluster, host)));
        for host in &hosts {
            wait_until("the chain to continue", || {
                unsafe_head_number(host) > number + 2
            });
            let block = rpc::get_block(&rpc::execution_url(host), &format!("{number:#x}"));
            assert_eq!(block.unwrap()["hash"], published["hash"], "{host}");
        }
        assert_eq!(cluster.devnet.active_sequencers().len(), 1);

        // op-conductor repairs the loss of a single block itself.
        if highest_kept + 1 < number {
            let logs = hosts
                .iter()
                .map(|host| fs::read_to_string(cluster.devnet.log_path(host, "watcher")).unwrap());
            let logs: String = logs.collect();
            assert!(logs.contains("the execution client has imported"), "{logs}");
            return;
        }
    }
    panic!("op-geth has never lost two blocks");
}

/// Kills and restarts every program. Returns the highest block that a client has kept.
fn cut_power_and_boot(cluster: &mut LocalCluster) -> u64 {
    let hosts = cluster.hosts();
    for program in PROGRAMS {
        for host in &hosts {
            cluster.devnet.send_signal(host, program, Signal::KILL);
        }
    }
    let mut highest_kept = 0;
    for host in &hosts {
        let flags = cluster.devnet.program_flags(host, "op-geth");
        cluster.devnet.start_program(host, "op-geth", &flags);
        let head = wait_for("op-geth", || {
            rpc::get_block(&rpc::execution_url(host), "latest")
        });
        highest_kept = highest_kept.max(rpc::parse_quantity(&head["number"]).unwrap());
        cluster.start_node(host);
    }
    for host in &hosts {
        cluster.start_conductor(host);
    }
    highest_kept
}

fn start_watcher(cluster: &LocalCluster, host: &str) -> Watcher {
    let log = File::create(cluster.devnet.log_path(host, "watcher")).unwrap();
    let child = cluster
        .binary(&["replay", "--watch"])
        .arg(cluster.server_dir(host))
        .args(["--node-rpc", &rpc::node_url(host)])
        .args(["--execution-rpc", &rpc::execution_url(host)])
        .args(["--conductor-rpc", &rpc::conductor_url(host)])
        .stdout(log)
        .spawn();
    Watcher(child.unwrap())
}
