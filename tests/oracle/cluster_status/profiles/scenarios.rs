//! The scenarios that run on every profile.

use std::collections::BTreeSet;
use std::fs;
use std::slice::from_ref;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::Scenario;
use super::deployment::Deployment;
use super::upgrades::cross_upgrades;
use crate::cluster_status::cluster::{client_head_number, unsafe_head_number, wait_for_blocks};
use crate::cluster_status::report::Viewpoint;
use crate::devnet::profile::{Client, SyncMode};
use crate::devnet::rpc;

pub(super) const FIRST_START: Scenario = ("first start", first_start);

/// The scenarios that follow the first start.
pub(super) const ALL: &[Scenario] = &[
    ("failover", failover),
    ("new empty server", new_empty_server),
    ("pause and resume", pause_and_resume),
    ("handover", handover),
    ("recovery", recovery),
    // The runbook ends with this, because the recovered log lacks the blocks in the clients' memory.
    ("rolling restart", rolling_restart),
    ("crash of the leader's client", leader_client_crash),
    ("power cut 1", power_cut),
    ("power cut 2", power_cut),
    ("power cut 3", power_cut),
];

/// The time after which an operator attends to a cluster that has not healed.
const OPERATOR_DELAY: Duration = Duration::from_secs(30);

fn first_start(deployment: &mut Deployment) {
    for host in deployment.cluster.hosts() {
        deployment.resume_after_start(&host);
    }
    if deployment.profile().sync_mode == SyncMode::ExecutionLayer {
        // Every op-node waits for a block from another one.
        heal_or_follow_steps(deployment);
    }
    deployment.wait_for_blocks(2);

    if deployment.profile().has_batcher {
        deployment.cluster.devnet.start_batcher();
        wait_for_safe_head(deployment, 1);
    }
    cross_upgrades(deployment);
}

fn wait_for_safe_head(deployment: &mut Deployment, number: u64) {
    deployment.wait_until("the safe head to move", |deployment| {
        let status = rpc::call(
            &deployment.cluster.devnet.node_url(0),
            "optimism_syncStatus",
        );
        status.is_some_and(|status| status["safe_l2"]["number"].as_u64() >= Some(number))
    });
}

/// Gives every server time to get new blocks, and then follows the steps that are still printed.
pub(super) fn heal_or_follow_steps(deployment: &mut Deployment) {
    let target = deployment.ledger.highest_number() + 2;
    deployment.comes_true(OPERATOR_DELAY, |deployment| {
        deployment.ledger.is_on_all_clients(target)
    });
    deployment.follow_printed_steps();
}

/// Runs the loop of the operations guide, and restarts all programs of each server.
pub(super) fn rolling_restart(deployment: &mut Deployment) {
    let [first, second] = deployment.cluster.followers();
    for host in [first, second, deployment.cluster.leader()] {
        let id = deployment.cluster.server_id(&host);
        deployment.run(&format!("member drain {id} --members config.toml"));
        deployment.shut_down(&host);
        deployment.boot(from_ref(&host));
        deployment.resume_after_start(&host);

        let published = deployment.ledger.highest_number();
        deployment.run("status --members config.toml --wait 2m");
        assert!(
            client_head_number(&host) >= published,
            "the wait ended early"
        );
    }
}

fn failover(deployment: &mut Deployment) {
    let leader = deployment.cluster.leader();
    let [follower, _] = deployment.cluster.followers();
    deployment.cut_power(from_ref(&leader));
    wait_for_blocks(&follower, 2);
    let viewpoint = Viewpoint::ServerWithMembersFile(&follower);
    deployment
        .cluster
        .wait_for_lost_server(viewpoint, &leader, "server_down");

    deployment.boot(&[leader]);
    heal_or_follow_steps(deployment);
}

/// Replaces a follower with a server that has neither Raft state nor blocks.
fn new_empty_server(deployment: &mut Deployment) {
    let [host, _] = deployment.cluster.followers();
    let id = deployment.cluster.server_id(&host).to_owned();
    deployment.shut_down(&host);
    deployment.run(&format!("member remove {id} --members config.toml"));
    fs::remove_dir_all(deployment.cluster.server_dir(&host)).unwrap();
    deployment.cluster.devnet.delete_client_data(&host);

    assert_eq!(deployment.boot(from_ref(&host)), 0);
    deployment.cluster.devnet.sync_new_database(&host);
    deployment.resume_after_start(&host);
    let published = deployment.ledger.highest_number();
    let address = deployment.cluster.raft_address(&host);
    deployment.run(&format!(
        "member add {id}={address} --members config.toml --wait 2m"
    ));
    assert!(
        client_head_number(&host) >= published,
        "the promotion came early"
    );
    deployment.run(&format!("member transfer {id} --members config.toml"));
}

/// Pauses all servers, under which the chain continues, and resumes them.
fn pause_and_resume(deployment: &mut Deployment) {
    deployment.run("member pause --all --members config.toml");
    deployment.wait_for_blocks(2);
    deployment.run("member resume --all --members config.toml");
}

/// Hands the chain over to an op-node without op-conductor, and back to the cluster.
fn handover(deployment: &mut Deployment) {
    let leader = deployment.cluster.leader();
    let [standalone, follower] = deployment.cluster.followers();
    let devnet = &mut deployment.cluster.devnet;
    devnet.stop_program(&standalone, "op-conductor");
    let mut flags = devnet.standalone_node_flags(&standalone);
    flags.push("--sequencer.stopped".to_owned());
    devnet.start_program(&standalone, "op-node", &flags);

    for (from, to) in [(&leader, &standalone), (&standalone, &leader)] {
        deployment.wait_for_blocks(3);
        deployment.wait_until("both op-nodes to have the same head", |_| {
            unsafe_head_number(from) == unsafe_head_number(to)
        });
        deployment.run(&format!(
            "handover --from {} --to {} --conductor {} --follower {} --witness {}",
            rpc::node_url(from),
            rpc::node_url(to),
            rpc::conductor_url(&leader),
            rpc::conductor_url(&follower),
            rpc::node_url(&follower)
        ));
        let devnet = &deployment.cluster.devnet;
        assert_eq!(devnet.active_sequencers(), [devnet.server_index(to)]);
    }

    deployment.cluster.start_node(&standalone);
    deployment.cluster.start_conductor(&standalone);
    deployment.resume_after_start(&standalone);
}

/// Recovers from one outdated Raft log, so that the unsafe head comes from the execution clients.
fn recovery(deployment: &mut Deployment) {
    let hosts = deployment.cluster.hosts();
    let [survivor, _] = deployment.cluster.followers();
    deployment
        .cluster
        .devnet
        .stop_program(&survivor, "op-conductor");
    deployment.wait_for_blocks(2);

    let cluster = &mut deployment.cluster;
    for host in hosts.iter().filter(|host| **host != survivor) {
        cluster.devnet.stop_program(host, "op-conductor");
        fs::remove_dir_all(cluster.server_dir(host)).unwrap();
    }
    let mut clients = Vec::new();
    for host in &hosts {
        rpc::call(&rpc::node_url(host), "admin_stopSequencer");
        let url = cluster.devnet.conductor_execution_url(host);
        clients.push(format!("{}={url}", cluster.server_id(host)));
    }
    let clients = clients.join(",");

    deployment.run(&format!(
        "recover plan raft-state --execution-rpc {clients} --op-nodes config.toml \
         --output plan.json --allow RECOVER-001,RECOVER-002"
    ));
    deployment.run(&format!(
        "recover apply plan.json raft-state --execution-rpc {clients}"
    ));
    for host in &hosts {
        deployment.cluster.start_conductor(host);
        deployment.resume_after_start(host);
    }
}

/// Kills the leader's execution client, which restarts at once.
///
/// If op-node keeps running, it can replace the blocks that the client has lost. No command can
/// prevent that, but `status` must report it.
pub(super) fn leader_client_crash(deployment: &mut Deployment) {
    let leader = kill_leader_client(deployment);
    if deployment.profile().stops_node_with_client {
        return restart_client_and_node(deployment, &leader);
    }
    restart_client(deployment, &leader);
    heal_or_follow_steps(deployment);
    if accept_reported_replacements(deployment, &leader) > 0 {
        // After such reorgs, op-reth can stop including the payments. A restart rebuilds its pool.
        rolling_restart(deployment);
    }
}

/// Waits until no more blocks are replaced, and asserts that `status` on `host` reports replaced
/// blocks. Returns their total number.
///
/// If op-batcher has already sent replaced blocks to L1, they return, and replace their successors.
pub(super) fn accept_reported_replacements(deployment: &mut Deployment, host: &str) -> usize {
    const MAX_REPLACEMENTS: usize = 5;

    let mut count = 0;
    for _ in 0..=MAX_REPLACEMENTS {
        let replaced = deployment.ledger.take_replaced_numbers();
        if replaced.is_empty() {
            return count;
        }
        count += replaced.len();
        deployment.note(format!("op-node REPLACED the blocks {replaced:?}"));
        let report = deployment
            .cluster
            .report(Viewpoint::ServerWithMembersFile(host));
        assert!(!report.replaced_blocks.unwrap().is_empty());
        if deployment.profile().has_batcher {
            wait_for_safe_head(deployment, deployment.ledger.highest_number());
        }
    }
    panic!("op-node keeps replacing blocks");
}

/// Restarts the leader's client, and keeps its op-node stopped until another server leads.
fn restart_client_and_node(deployment: &mut Deployment, leader: &str) {
    deployment.cluster.devnet.stop_program(leader, "op-node");
    restart_client(deployment, leader);
    deployment.wait_until("a failover", |deployment| {
        deployment.cluster.leader() != leader
    });
    deployment.cluster.start_node(leader);
    heal_or_follow_steps(deployment);
}

/// Kills the leader's execution client while it has blocks to lose, and returns its host.
pub(super) fn kill_leader_client(deployment: &mut Deployment) -> String {
    deployment.wait_for_blocks(3);
    let leader = deployment.cluster.leader();
    let profile = deployment.profile();
    if let Client::Reth {
        persistence_threshold,
    } = profile.client
    {
        // From its start at the genesis, op-reth writes at every multiple of the threshold plus 1.
        // Newer releases write earlier, but then keep their last five blocks in memory.
        deployment.wait_until("blocks in memory", |deployment| {
            let in_memory = deployment.ledger.highest_number() % (persistence_threshold + 1);
            in_memory >= persistence_threshold.min(10)
        });
    }
    deployment
        .cluster
        .devnet
        .send_signal(&leader, profile.client_program(), Signal::KILL);
    leader
}

pub(super) fn restart_client(deployment: &mut Deployment, host: &str) {
    let published = deployment.ledger.highest_number();
    deployment.cluster.devnet.start_execution_client(host);
    let kept = client_head_number(host);
    deployment.note(format!("the client kept block {kept} of {published}"));
    deployment.cluster.devnet.connect_execution_clients();
}

fn power_cut(deployment: &mut Deployment) {
    cut_power_and_heal(deployment);
}

/// Cuts the power of all servers, and returns the highest block that a client has kept. If `status`
/// has promised protection, no operator helps.
pub(super) fn cut_power_and_heal(deployment: &mut Deployment) -> u64 {
    let hosts = deployment.cluster.hosts();
    let is_protected = check_protection(deployment);
    deployment.wait_for_blocks(2);
    deployment.cut_power(&hosts);
    let published = deployment.ledger.highest_number();

    let kept = deployment.boot(&hosts);
    let boot_time = Instant::now();
    deployment.note(format!("the clients kept block {kept} of {published}"));
    // Raft can have one more block than was published, which would not prove that the chain runs.
    let new_block = published + 2;
    if is_protected {
        deployment.wait_until("the watchers to heal every server", |deployment| {
            deployment.ledger.is_on_all_clients(new_block)
        });
    } else {
        heal_or_follow_steps(deployment);
    }
    let caught_up = boot_time.elapsed().as_secs();
    let resumed = (deployment.ledger.time_of_reaching(new_block) - boot_time).as_secs();
    deployment.note(format!(
        "new blocks after {resumed} s, on every server within {caught_up} s"
    ));
    kept
}

/// Waits until `status` on each host says about the watcher what the profile calls for. Returns
/// whether the cluster is protected, and the stated assumptions hold.
fn check_protection(deployment: &mut Deployment) -> bool {
    let profile = deployment.profile();
    let expected = if profile.starts_paused {
        "saves_only"
    } else {
        "protected"
    };
    let mut unmet = BTreeSet::new();
    for host in deployment.cluster.hosts() {
        let viewpoint = Viewpoint::ServerWithMembersFile(&host);
        let mut report = deployment
            .cluster
            .wait_for_report(viewpoint, |report| report.watchers[0].state == expected);
        unmet.extend(report.watchers.remove(0).assumptions);
    }
    unmet.retain(|assumption| match assumption.as_str() {
        "client_storage" => profile.client == Client::GethDefaultStorage,
        "consensus_layer_sync" => profile.sync_mode == SyncMode::ExecutionLayer,
        _ => false,
    });
    deployment.note(format!(
        "status said {expected}, unmet assumptions: {unmet:?}"
    ));
    !profile.starts_paused && unmet.is_empty()
}
