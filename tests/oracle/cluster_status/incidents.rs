//! The incidents in which a wrong report, or a wrong command, would halt or fork the chain.

use std::fs;

use serde_json::{Value, json};

use super::cluster::{
    CONDUCTOR_PORT, LocalCluster, Partition, RAFT_PORT, pause_conductor, unsafe_head,
    unsafe_head_number, wait_for_blocks,
};
use super::report::{Report, Viewpoint, assert_no_false_alarm};
use super::{Followers, Scenario};
use crate::common::promtool::assert_metrics_serve_alert_group;
use crate::devnet::{rpc, wait_for, wait_until};

pub(super) const SCENARIOS: &[Scenario] = &[
    (
        "leadership is transferred in a healthy cluster",
        leadership_transfer,
    ),
    (
        "a follower has conductor_overrideLeader",
        conductor_override,
    ),
    ("a follower is unreachable", unreachable_follower),
    (
        "a follower is cut off from Raft",
        follower_cut_off_from_raft,
    ),
    ("a follower has lost its state", lost_state),
    ("all servers are paused", all_paused),
    (
        "the leader's op-node has admin_overrideLeader",
        node_override,
    ),
    (
        "a manual start is needed on a server that is behind",
        manual_start_behind_the_chain,
    ),
    (
        "the execution clients lost their latest blocks",
        rolled_back_clients,
    ),
];

/// A healthy cluster is reported as healthy from every viewpoint, also during a leadership
/// transfer.
fn leadership_transfer(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    let viewpoints = [
        Viewpoint::AllServers,
        Viewpoint::Server(follower),
        Viewpoint::Url(follower),
    ];
    for viewpoint in viewpoints {
        assert_no_false_alarm(|| cluster.status_command(viewpoint));
    }
    let metrics = cluster.run_binary_until(&["status", "--format", "prometheus"], |output| {
        output.exit_code() == 0
    });
    assert_metrics_serve_alert_group(&metrics, "op-conductor-cluster");

    // A busy host can delay a response, so a transfer with a mild alarm is repeated.
    for viewpoint in viewpoints {
        wait_until("a transfer without an alarm", || {
            let reports = reports_during_transfer(cluster, viewpoint);
            reports.iter().for_each(Report::assert_no_severe_alarm);
            reports.iter().all(Report::is_healthy)
        });
    }
    let report = cluster.wait_for_state(Viewpoint::Url(follower), "healthy", &[]);
    assert_eq!(
        report.leader.as_deref(),
        Some(cluster.server_id(&cluster.leader()))
    );
}

/// Transfers leadership, and runs `status` continuously until the new leader has produced blocks.
fn reports_during_transfer(cluster: &LocalCluster, viewpoint: Viewpoint<'_>) -> Vec<Report> {
    let [target, _] = cluster.followers();
    std::thread::scope(|scope| {
        let transfer = scope.spawn(|| {
            wait_for_blocks(&target, 1);
            cluster.transfer_leadership(&target);
            wait_for_blocks(&target, 2);
        });
        let mut reports = vec![cluster.report(viewpoint)];
        while !transfer.is_finished() {
            reports.push(cluster.report(viewpoint));
        }
        reports
    })
}

/// The server claims to be the leader, and is recognized as a member that has an override.
fn conductor_override(cluster: &mut LocalCluster, [follower, other]: &Followers) {
    let leader = cluster.leader();
    let url = rpc::conductor_url(follower);
    wait_for("the override", || {
        rpc::call_with(&url, "conductor_overrideLeader", &json!([true]))
    });

    cluster.wait_for_lost_server(Viewpoint::Url(other), follower, "leader_override");
    let report =
        cluster.wait_for_lost_server(Viewpoint::Server(follower), follower, "leader_override");
    assert_eq!(report.leader.as_deref(), Some(cluster.server_id(&leader)));

    cluster.paste_step(&report, "conductor_overrideLeader");
    assert_eq!(
        rpc::call(&url, "conductor_leaderOverridden"),
        Some(json!(false))
    );
}

/// A host that is off refuses nothing. That raises an alarm, but justifies no command.
fn unreachable_follower(cluster: &mut LocalCluster, [follower, other]: &Followers) {
    let _partition = Partition::new(follower, &[CONDUCTOR_PORT, RAFT_PORT]);
    for viewpoint in [Viewpoint::Server(other), Viewpoint::Url(other)] {
        let report = cluster.wait_for_lost_server(viewpoint, follower, "server_unreachable");
        assert!(!report.has_problem("server_down"), "{}", report.text);
        report.assert_changes_nothing();
    }
}

/// The follower responds and is healthy, but its log falls behind. That log says nothing about the
/// leader's.
fn follower_cut_off_from_raft(cluster: &mut LocalCluster, [follower, other]: &Followers) {
    let _partition = Partition::new(follower, &[RAFT_PORT]);
    wait_for_blocks(follower, 5);
    for viewpoint in [
        Viewpoint::Server(follower),
        Viewpoint::Server(other),
        Viewpoint::Url(other),
    ] {
        let report = cluster.wait_for_lost_server(viewpoint, follower, "no_leader_contact");
        assert!(!report.has_problem("raft_bypassed"), "{}", report.text);
        report.assert_changes_nothing();
    }
}

/// A server without state must be removed before it starts again, because it has lost its votes.
fn lost_state(cluster: &mut LocalCluster, [follower, other]: &Followers) {
    cluster.devnet.stop_program(follower, "op-conductor");
    fs::remove_dir_all(cluster.server_dir(follower)).unwrap();
    cluster
        .wait_for_lost_server(Viewpoint::Server(other), follower, "server_down")
        .assert_changes_nothing();

    cluster.stop_conductor_service(follower);
    let report = cluster.wait_for_state(Viewpoint::Server(follower), "degraded", &["no_state"]);
    assert!(
        report.text.contains("runbooks/replace-server"),
        "{}",
        report.text
    );
    report.assert_changes_nothing();

    // Without state, the server knows no other member, so the step can only name this procedure.
    let leader_url = rpc::conductor_url(&cluster.leader());
    let id = cluster.server_id(follower).to_owned();
    wait_for("the removal", || {
        rpc::call_with(&leader_url, "conductor_removeServer", &json!([id, 0]))
    });
    cluster.start_conductor(follower);
    let params = json!([id, format!("{follower}:{RAFT_PORT}"), 0]);
    wait_for("the addition", || {
        rpc::call_with(&leader_url, "conductor_addServerAsVoter", &params)
    });
}

/// Paused servers cannot take over. Resuming them needs a confirmation only if no sequencer is
/// active.
fn all_paused(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster.pause_all_conductors();
    let report = cluster.wait_for_report(Viewpoint::Server(follower), |report| {
        report.state == "degraded"
            && report.servers_with("conductor_paused").len() == 3
            && report.step["command"].is_string()
    });
    assert_eq!(report.fault_tolerance, Some(0));

    cluster.halt_chain();
    cluster.wait_for_state(Viewpoint::Url(follower), "halted", &["conductor_paused"]);

    // The check of an intact directory succeeds, but does not print "OK" above a halted chain.
    let server_dir = cluster.server_dir(follower);
    cluster.run_binary_until(&["verify", server_dir.to_str().unwrap()], |output| {
        let text = output.text();
        assert!(
            !(text.starts_with("OK") && text.contains("HALTED")),
            "{text}"
        );
        output.exit_code() == 0 && text.starts_with("WARNING: ") && text.contains("HALTED")
    });

    let report = cluster.wait_for_state(
        Viewpoint::Server(follower),
        "halted",
        &["chain_halted", "conductor_paused"],
    );
    assert!(report.is_conditional(), "{}", report.text);
    cluster.paste_resume(&report);
    for host in cluster.hosts() {
        assert!(rpc::returns_true(
            &rpc::conductor_url(&host),
            "conductor_active"
        ));
    }
}

/// Every response looks healthy, and only the logs show that the blocks are not committed to Raft.
fn node_override(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    let leader = cluster.leader();
    override_node(&leader);

    let report = cluster.wait_for_state(Viewpoint::Server(&leader), "degraded", &["raft_bypassed"]);
    assert_eq!(report.fault_tolerance, Some(0));
    let report = cluster.wait_for_state(
        Viewpoint::Server(follower),
        "degraded",
        &["log_behind_chain"],
    );
    report.assert_changes_nothing();

    // The runbook's way back to Raft ends with a manual start, for which `status` prints the
    // commands.
    cluster.halt_chain();
    let last_block = unsafe_head(&leader);
    cluster.restart_nodes(std::slice::from_ref(&leader));
    cluster.repair();
    assert_all_clients_have(cluster, &last_block);
}

/// The chain advances without Raft and then halts, and one op-node lacks the last blocks. A start
/// on that op-node would discard them.
fn manual_start_behind_the_chain(cluster: &mut LocalCluster, [lagging, _]: &Followers) {
    let leader = cluster.leader();
    cluster.pause_all_conductors();
    override_node(&leader);
    wait_for_blocks(lagging, 4);
    cluster.devnet.stop_program(lagging, "op-node");
    wait_for_blocks(&leader, 5);
    cluster.halt_chain();
    let last_block = unsafe_head(&leader);

    // After a restart of all op-nodes, none of them gossips the last blocks to the one that is
    // behind.
    cluster.restart_nodes(&cluster.hosts());
    let report = cluster.wait_for_state(Viewpoint::Server(lagging), "halted", &[]);
    assert_starts_no_sequencer(&report);
    assert!(!report.command().contains("transfer"), "{}", report.text);

    // As the leader, this server cannot see the other op-nodes from its own host.
    cluster.transfer_leadership(lagging);
    assert_starts_no_sequencer(&cluster.wait_for_state(
        Viewpoint::Server(lagging),
        "halted",
        &["raft_bypassed"],
    ));
    assert!(unsafe_head_number(lagging) < unsafe_head_number(&leader));

    // A members file shows all op-nodes, and the host adds the leader's log.
    cluster.write_members_file();
    let report = cluster.wait_for_report(Viewpoint::ServerWithMembersFile(lagging), |report| {
        assert_starts_no_sequencer(report);
        report.command().contains("member transfer")
    });
    cluster.paste(report.command());
    wait_until("another leader", || cluster.leader() != *lagging);

    let new_leader = cluster.leader();
    assert_starts_no_sequencer(&cluster.report(Viewpoint::ServerWithMembersFile(lagging)));
    let report = cluster.wait_for_report(Viewpoint::ServerWithMembersFile(&new_leader), |report| {
        report.command().contains("admin_startSequencer")
    });
    cluster.paste(report.command());
    cluster.repair();
    assert_all_clients_have(cluster, &last_block);
}

/// All execution clients lose three blocks that Raft has, and the printed command replays them.
fn rolled_back_clients(cluster: &mut LocalCluster, [first, second]: &Followers) {
    // op-geth can be rolled back reliably only over empty blocks.
    cluster.devnet.stop_transactions();
    let leader = cluster.leader();
    wait_for_blocks(&leader, 7);
    cluster.halt_chain();
    let last_block = unsafe_head(&leader);

    let target = json!([format!("{:#x}", unsafe_head_number(&leader) - 3)]);
    for host in cluster.hosts() {
        rpc::call_with(&rpc::execution_url(&host), "debug_setHead", &target).unwrap();
    }
    // The op-nodes do not notice the loss until they restart.
    let report = cluster.wait_for_state(
        Viewpoint::AllServers,
        "halted",
        &["execution_client_behind"],
    );
    assert_eq!(report.servers_with("execution_client_behind").len(), 3);
    cluster.restart_nodes(&[first.clone(), leader.clone()]);

    // Each command replays the local log to the local op-node. The first also resets an op-node
    // that has not restarted.
    for host in [second, first, &leader] {
        let report = cluster.wait_for_report(Viewpoint::Server(host), |report| {
            assert_starts_no_sequencer(report);
            report.state == "halted" && report.command().contains("replay")
        });
        assert!(report.is_conditional(), "{}", report.text);
        cluster.paste_step(&report, "op-conductor-init replay");
    }
    cluster.repair();
    assert_all_clients_have(cluster, &last_block);
}

/// A follower's op-node restarts without the flags that put it under the control of op-conductor.
pub(super) fn two_sequencers(cluster: &mut LocalCluster) {
    println!("==== two sequencers");
    let leader = cluster.leader();
    let [follower, _] = cluster.followers();
    let flags = cluster.devnet.standalone_node_flags(&follower);
    // An op-conductor that is not paused may notice the restart, and stop the sequencer itself.
    pause_conductor(&follower);
    cluster.devnet.start_program(&follower, "op-node", &flags);
    wait_until("two sequencers", || {
        cluster.devnet.active_sequencers().len() == 2
    });

    let report = cluster.wait_for_state(
        Viewpoint::Server(&follower),
        "split_brain",
        &["multiple_sequencers"],
    );
    cluster.paste_step(&report, "admin_stopSequencer");
    let active: Vec<String> = cluster
        .devnet
        .active_sequencers()
        .into_iter()
        .map(|server| cluster.devnet.host(server))
        .collect();
    assert_eq!(active, [leader]);
    cluster.wait_for_state(Viewpoint::Server(&follower), "degraded", &[]);
}

/// Makes the op-node on `host` sequence without committing its blocks to Raft.
fn override_node(host: &str) {
    wait_for("the override", || {
        rpc::call(&rpc::node_url(host), "admin_overrideLeader")
    });
}

/// Asserts that the step neither starts a sequencer nor lets an op-conductor start one.
fn assert_starts_no_sequencer(report: &Report) {
    for method in ["admin_startSequencer", "conductor_resume", "member resume"] {
        assert!(!report.command().contains(method), "{}", report.text);
    }
}

/// Asserts that `block`, a former unsafe head, is in the chain of every execution client.
fn assert_all_clients_have(cluster: &LocalCluster, block: &Value) {
    let tag = format!("{:#x}", block["number"].as_u64().unwrap());
    for host in cluster.hosts() {
        let found = wait_for("the block", || {
            rpc::get_block(&rpc::execution_url(&host), &tag).filter(|found| !found.is_null())
        });
        assert_eq!(found["hash"], block["hash"], "block {tag} on {host}");
    }
}
