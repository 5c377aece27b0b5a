//! All programs of all servers are killed at once, and `replay --watch` brings the chain back.

use std::fs;

use super::cluster::{LocalCluster, unsafe_head_number, wait_for_blocks};
use super::watcher::Watcher;
use crate::devnet::{rpc, wait_until};

/// op-geth decides when it flushes its blocks, so a power failure does not always lose enough.
const MAX_POWER_FAILURES: usize = 5;

pub(super) fn check_unattended_replay(cluster: &mut LocalCluster) {
    let hosts = cluster.hosts();
    for _ in 0..MAX_POWER_FAILURES {
        let leader = cluster.leader();
        wait_for_blocks(&leader, 5);
        let published = rpc::get_block(&rpc::execution_url(&leader), "latest").unwrap();
        let number = rpc::parse_quantity(&published["number"]).unwrap();

        cluster.cut_power(&hosts);
        let highest_kept = cluster.boot(&hosts);
        println!("the clients have kept block {highest_kept} of {number}");
        // The clients are not connected to each other again, so every server needs its own replay.
        let _watchers = Vec::from_iter(hosts.iter().map(|host| Watcher::start(cluster, host)));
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
