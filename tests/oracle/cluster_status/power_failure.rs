//! All programs of all servers are killed at once, and `replay --watch` brings the chain back.

use std::fs;
use std::time::Duration;

use super::cluster::{LocalCluster, block_hash, client_head_number};
use super::watcher::Watcher;
use crate::common::poll_until;
use crate::devnet::{TIMEOUT, rpc, wait_until};

/// The fewest blocks that each client loses. op-conductor repairs the loss of a single one itself.
const MIN_LOST_COUNT: u64 = 3;

pub(super) fn check_unattended_replay(cluster: &mut LocalCluster) {
    let hosts = cluster.hosts();
    // op-geth decides when it writes its blocks, so a kill alone may lose none. Its files therefore
    // go back to an earlier moment, as they do if the page cache is lost.
    let copies = Vec::from_iter(hosts.iter().map(|host| cluster.snapshot_client(host)));
    let number = hosts
        .iter()
        .map(|host| client_head_number(host))
        .max()
        .unwrap()
        + MIN_LOST_COUNT;
    let leader = cluster.leader();
    wait_until("new blocks", || client_head_number(&leader) >= number);
    let published = block_hash(&leader, number);

    cluster.cut_power(&hosts);
    for (host, copy) in hosts.iter().zip(copies) {
        cluster.restore_client(host, &copy);
    }
    let highest_kept = cluster.boot(&hosts);
    assert!(
        highest_kept + MIN_LOST_COUNT <= number,
        "{highest_kept} of {number}"
    );

    // The clients are not connected to each other again, so every server needs its own replay.
    let _watchers = Vec::from_iter(hosts.iter().map(|host| Watcher::start(cluster, host)));
    for host in &hosts {
        wait_or_report(
            cluster,
            &format!("{host} to continue after block {number}"),
            || {
                op_node_number(host) > Some(number + 2)
                    && watcher_log(cluster, host).contains("the execution client has imported")
            },
        );
        assert_eq!(block_hash(host, number), published, "{host}");
    }
    // A leader that is still catching up can fail its health check, and hand over at this moment.
    wait_or_report(cluster, "exactly one sequencer", || {
        cluster.devnet.active_sequencers().len() == 1
    });
}

/// Waits for `condition`. A timeout reports the heads, the watchers' logs and the end of all others.
fn wait_or_report(cluster: &LocalCluster, description: &str, condition: impl Fn() -> bool) {
    let interval = Duration::from_millis(200);
    assert!(
        poll_until(TIMEOUT, interval, || condition().then_some(())).is_some(),
        "timed out waiting for {description}: {}",
        describe_cluster(cluster)
    );
}

/// Returns the state of all servers in one line, for the runner's summary, followed by the logs.
fn describe_cluster(cluster: &LocalCluster) -> String {
    let mut summary = format!("sequencers {:?}", cluster.devnet.active_sequencers());
    let mut logs = cluster.devnet.log_tails();
    for host in cluster.hosts() {
        let log = watcher_log(cluster, &host);
        let latest = rpc::get_block(&rpc::execution_url(&host), "latest");
        summary += &format!(
            "; {host}: op-node {:?}, client {:?}, watcher {:?}",
            op_node_number(&host),
            latest.and_then(|block| rpc::parse_quantity(&block["number"])),
            log.lines().last()
        );
        logs += &format!("---- watcher at {host}\n{log}");
    }
    format!("{summary}\n{logs}")
}

fn watcher_log(cluster: &LocalCluster, host: &str) -> String {
    fs::read_to_string(cluster.devnet.log_path(host, "watcher")).unwrap()
}

fn op_node_number(host: &str) -> Option<u64> {
    rpc::unsafe_head(&rpc::node_url(host))?["number"].as_u64()
}
