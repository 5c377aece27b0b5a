//! Tests the gossip check of `member` over slow links and behind a rate limit.

use std::time::Duration;

use serde_json::json;

use crate::common::simulated_cluster::{Failure, Layout, Process};
use crate::fixtures::site::Site;
use crate::member::site_without_stray_server;

/// Returns a healthy site whose every answer takes as long as a request from 300 ms away.
fn distant_site(block_time_ms: u64) -> Site {
    let site = Site::with_block_time(Layout::SeparateHosts, block_time_ms);
    {
        let mut state = site.cluster.state();
        state.world.cut_power(3, 0);
        for server in 0..3 {
            for process in [Process::Conductor(server), Process::Node(server)] {
                state.gateway(process).delay = Duration::from_millis(600);
            }
        }
    }
    site
}

/// Takes the signing key from b, whose blocks then reach the others as from their watchers.
fn replace_gossip_of_b_with_watchers(site: &Site) {
    let mut state = site.cluster.state();
    state.world.servers[1].node.flags.has_signing_key = false;
    state.after_tick = Some(Box::new(|world| {
        if world.servers[1].node.is_active && world.now_ms.is_multiple_of(5_500) {
            for follower in [0, 2] {
                world.servers[follower].node.head = world.servers[1].node.head;
            }
        }
    }));
}

fn assert_gossip_is_told_from_watchers(block_time_ms: u64) {
    let site = distant_site(block_time_ms);
    assert_eq!(site.member("transfer c", 0)["not_checked"], json!([]));

    replace_gossip_of_b_with_watchers(&site);
    let report = site.member("transfer b", 1);
    assert_eq!(report["reason"], "blocks_not_propagating", "{report}");
}

#[test]
fn gossip_is_told_from_watchers_with_blocks_of_200_ms() {
    assert_gossip_is_told_from_watchers(200);
}

#[test]
fn gossip_is_told_from_watchers_with_blocks_of_1_s() {
    assert_gossip_is_told_from_watchers(1_000);
}

#[test]
fn gossip_is_told_from_watchers_with_blocks_of_2_s() {
    assert_gossip_is_told_from_watchers(2_000);
}

#[test]
fn gossip_is_told_from_watchers_through_the_op_conductors() {
    let site = distant_site(1_000);
    let url = site.cluster.url(Process::Conductor(0));
    let flags = format!("--conductor-rpc {url} --timeout 10s --json");
    let report = site.run(&format!("member transfer a {flags}"), 0).json();
    assert_eq!(report["not_checked"], json!([]));

    replace_gossip_of_b_with_watchers(&site);
    let report = site.run(&format!("member transfer b {flags}"), 1).json();
    assert_eq!(report["reason"], "blocks_not_propagating", "{report}");
}

/// Rejects the queries of the gossip check to the op-nodes of `servers`, but no observation.
fn reject_head_queries(site: &Site, servers: &'static [usize]) {
    site.cluster.state().intercept(move |_, call, earlier| {
        let is_in_batch = earlier.last()?.method == "admin_conductorEnabled";
        let is_limited = servers
            .iter()
            .any(|&server| call.process == Process::Node(server));
        (is_limited && call.method == "optimism_syncStatus" && !is_in_batch)
            .then(|| Failure::RATE_LIMITED.into())
    });
}

#[test]
fn rejected_queries_leave_the_result_incomplete_and_the_leader_in_place() {
    let site = site_without_stray_server();
    reject_head_queries(&site, &[0, 2]);
    let report = site.member("transfer b", 2);
    assert_eq!(report["reason"], "gossip_undecided", "{report}");
    assert_eq!(site.cluster.state().world.producers(), [1]);

    let report = site.member("drain c --allow last_peer", 0);
    assert_eq!(report["not_checked"], json!(["propagation", "disk_speed"]));
}

#[test]
fn one_follower_that_answers_is_enough() {
    let site = site_without_stray_server();
    reject_head_queries(&site, &[0]);
    assert_eq!(site.member("transfer b", 0)["not_checked"], json!([]));
}

#[test]
fn gossip_is_checked_although_a_rate_limit_hides_the_head_of_the_old_leader() {
    let site = site_without_stray_server();
    replace_gossip_of_b_with_watchers(&site);
    site.cluster.state().intercept(|world, call, _| {
        let is_hidden = world.is_raft_leader(0) && call.process.server() == 0;
        (is_hidden && call.method == "optimism_syncStatus").then(|| Failure::RATE_LIMITED.into())
    });
    let report = site.member("transfer a", 2);
    assert!(report["hint"].as_str().unwrap().contains("429"), "{report}");

    let report = site.member("transfer b --yes", 1);
    assert_eq!(report["reason"], "blocks_not_propagating", "{report}");
}
