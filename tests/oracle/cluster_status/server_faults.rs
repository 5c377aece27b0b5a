//! Faults of single programs and files, alone and in pairs.

use std::fs;

use rustix::process::Signal;
use serde_json::json;

use super::cluster::{LocalCluster, pause_conductor};
use super::report::Viewpoint::{self, AllServers};
use super::{Followers, Scenario};
use crate::devnet::{rpc, wait_for, wait_until};

pub(super) const SCENARIOS: &[Scenario] = &[
    ("a follower is paused", paused_follower),
    ("a local follower is down", local_follower_down),
    ("a local follower has corrupt files", corrupt_files),
    ("the databases of a follower are deleted", deleted_databases),
    (
        "a second op-conductor waits for the same databases",
        duplicate_conductor,
    ),
    ("an op-node is down", node_down),
    ("an op-conductor is frozen", frozen_conductor),
    ("both followers are down", both_followers_down),
    ("the leader is down", leader_down),
    (
        "one follower is paused and the other is down",
        paused_follower_and_conductor_down,
    ),
    (
        "one follower is paused and the other's databases are deleted",
        paused_follower_and_deleted_databases,
    ),
    (
        "one follower is paused and the other's op-node is down",
        paused_follower_and_node_down,
    ),
    (
        "no sequencer is active and a local follower is down",
        halted_chain_and_local_follower_down,
    ),
    (
        "a follower sequences without Raft and then stops",
        follower_bypasses_raft,
    ),
];

fn paused_follower(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    pause_conductor(follower);
    let report = cluster.wait_for_report(AllServers, |report| {
        report.state == "degraded"
            && report.servers_with("conductor_paused") == [cluster.server_id(follower)]
            && report.step["command"].is_string()
            && report.command().contains("member resume")
    });
    cluster.paste_resume(&report);
}

/// `status` recommends starting the service, and `restore` refuses to replace the server's state
/// while the cluster is running.
fn local_follower_down(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster.stop_conductor_service(follower);
    let report = cluster.wait_for_lost_server(Viewpoint::Server(follower), follower, "server_down");
    assert_eq!(report.command(), "systemctl start op-conductor");
    // The step makes an exception for state from before a recovery.
    assert!(report.text.contains("runbooks/replace-server"));

    let server_dir = cluster.server_dir(follower).display().to_string();
    cluster
        .run_binary(&["backup", &server_dir, "backups"])
        .expect_exit(0);
    let text = cluster.run_binary_until(
        &["restore", "backups", &server_dir, "--dry-run"],
        |output| output.exit_code() == 1,
    );
    assert!(
        text.contains("error[GUARD-013]") && !text.contains("--allow"),
        "{text}"
    );
}

/// The step is a check of the directory, whose own steps repair the server.
fn corrupt_files(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster.stop_conductor_service(follower);
    let server_dir = cluster.server_dir(follower);
    fs::write(server_dir.join("raft-stable.db"), "").unwrap();
    let report =
        cluster.wait_for_state(Viewpoint::Server(follower), "degraded", &["corrupt_state"]);
    assert!(
        report.command().starts_with("op-conductor-init verify /"),
        "{}",
        report.text
    );

    // `verify` finds the leader by itself, so the steps need no condition.
    let text = cluster.run_binary_until(&["verify", server_dir.to_str().unwrap()], |output| {
        !output.text().contains("Only if")
    });
    follow_printed_steps(cluster, &text, follower);
}

/// Runs the commands under "Next steps" in the text output of `verify`, and starts the op-conductor
/// on `host` where a step says so.
fn follow_printed_steps(cluster: &mut LocalCluster, output: &str, host: &str) {
    const COMMAND_INDENT: &str = "       ";

    let (_, steps) = output.split_once("Next steps:\n").unwrap();
    let mut command_lines = Vec::new();
    // The added empty line ends the last command.
    for line in steps
        .lines()
        .take_while(|line| !line.is_empty())
        .chain([""])
    {
        if line.starts_with(COMMAND_INDENT) {
            command_lines.push(line);
            continue;
        }
        if !command_lines.is_empty() {
            cluster.paste(&command_lines.join("\n"));
            command_lines.clear();
        }
        if line.contains("--raft.bootstrap=false") {
            cluster.start_conductor(host);
        }
    }
}

/// op-conductor still has the deleted files open, so they can be restored, and `generate` must not
/// write new ones.
fn deleted_databases(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster.delete_databases(follower);
    let report = cluster.wait_for_state(AllServers, "degraded", &["databases_deleted"]);

    let generate = cluster.run_binary(&[
        "generate",
        "--server-ids",
        "s0,s1,s2",
        "--nodes",
        "a:1,b:1,c:1",
        "--initial-leader",
        "s0",
        "--force",
    ]);
    let log_exists = cluster.server_dir(follower).join("raft-log.db").exists();
    assert!(generate.exit_code() == 1 && !log_exists, "{generate}");

    cluster.paste_database_rescue(&report, follower);
    cluster.start_conductor(follower);
}

/// A second op-conductor with the flags of a running one blocks on the locks of the databases.
fn duplicate_conductor(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster
        .devnet
        .start_program("second", "op-conductor", &cluster.conductor_flags[follower]);
    cluster.wait_for_state(AllServers, "degraded", &["waiting_for_lock"]);
    cluster
        .devnet
        .send_signal("second", "op-conductor", Signal::KILL);
    cluster.devnet.stop_program("second", "op-conductor");
}

fn node_down(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster.devnet.stop_program(follower, "op-node");
    cluster.wait_for_lost_server(Viewpoint::Server(follower), follower, "op_node_down");
    cluster.start_node(follower);
}

/// A timeout raises an alarm, but does not prove that the server is down.
fn frozen_conductor(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster
        .devnet
        .send_signal(follower, "op-conductor", Signal::STOP);
    cluster
        .wait_for_lost_server(AllServers, follower, "server_unreachable")
        .assert_changes_nothing();
    cluster
        .devnet
        .send_signal(follower, "op-conductor", Signal::CONT);
}

/// Nothing shows that the followers have lost their state, so a recovery must not be recommended
/// without a condition.
fn both_followers_down(cluster: &mut LocalCluster, followers: &Followers) {
    for follower in followers {
        cluster.devnet.stop_program(follower, "op-conductor");
    }
    let report = cluster.wait_for_state(AllServers, "halted", &["no_leader", "server_down"]);
    assert!(report.step["command"].is_null(), "{}", report.text);
    cluster.start_stopped_conductors();
}

fn leader_down(cluster: &mut LocalCluster, _: &Followers) {
    let leader = cluster.leader();
    cluster.devnet.stop_program(&leader, "op-conductor");
    cluster.devnet.stop_program(&leader, "op-node");
    cluster.wait_for_lost_server(AllServers, &leader, "server_down");
    cluster.start_node(&leader);
    cluster.start_conductor(&leader);
}

fn paused_follower_and_conductor_down(cluster: &mut LocalCluster, [first, second]: &Followers) {
    pause_conductor(first);
    cluster.stop_conductor_service(second);
    cluster.wait_for_state(AllServers, "degraded", &["conductor_paused", "server_down"]);
}

/// The deleted databases are the more urgent of the two problems.
fn paused_follower_and_deleted_databases(cluster: &mut LocalCluster, [first, second]: &Followers) {
    pause_conductor(first);
    cluster.delete_databases(second);
    let report = cluster.wait_for_state(
        AllServers,
        "degraded",
        &["conductor_paused", "databases_deleted"],
    );
    cluster.paste_database_rescue(&report, second);
    cluster.start_conductor(second);
}

fn paused_follower_and_node_down(cluster: &mut LocalCluster, [first, second]: &Followers) {
    pause_conductor(first);
    cluster.devnet.stop_program(second, "op-node");
    let report = cluster.wait_for_state(
        AllServers,
        "degraded",
        &["conductor_paused", "op_node_down"],
    );
    assert_eq!(report.fault_tolerance, Some(0));
    cluster.start_node(second);
}

/// Each step that can start a sequencer needs a confirmation.
fn halted_chain_and_local_follower_down(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster.halt_chain();
    cluster.stop_conductor_service(follower);
    let report = cluster.wait_for_state(AllServers, "halted", &["conductor_paused", "server_down"]);
    assert!(report.is_conditional(), "{}", report.text);
}

/// An op-node with a leader override extends the chain while all op-conductors are paused.
fn follower_bypasses_raft(cluster: &mut LocalCluster, [follower, other]: &Followers) {
    let node_url = rpc::node_url(follower);
    let last_hash = cluster.halt_chain();
    wait_for("the leader override", || {
        rpc::call(&node_url, "admin_overrideLeader")
    });
    wait_until("the sequencer to start", || {
        let is_started =
            rpc::call_with(&node_url, "admin_startSequencer", &json!([last_hash])).is_some();
        let is_active = rpc::returns_true(&node_url, "admin_sequencerActive");
        is_started || is_active
    });
    // From the other hosts, this op-node looks like a sequencer outside the cluster.
    cluster
        .wait_for_state(Viewpoint::Server(other), "standby", &[])
        .assert_changes_nothing();
    cluster.wait_for_state(
        Viewpoint::Server(follower),
        "degraded",
        &["follower_sequencing"],
    );

    // The restart of op-node removes the override.
    rpc::call(&node_url, "admin_stopSequencer");
    cluster.restart_nodes(std::slice::from_ref(follower));
    cluster.wait_for_state(AllServers, "halted", &["raft_bypassed"]);
}
