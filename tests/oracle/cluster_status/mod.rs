//! Tests `verify` without arguments on a host that runs three real servers. The test checks the
//! diagnosis in many scenarios, and runs the recommended commands unchanged.

mod cluster;
mod scenarios;

use std::process::Command;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::sleep;
use std::time::Duration;

use nix::sched::{CloneFlags, unshare};

use self::cluster::{
    BINARY, HALTED, LocalCluster, PRODUCING, assert_no_false_alarm, pause_conductor,
};
use self::scenarios::SCENARIOS;
use crate::common::CLUSTER_SLOTS;

/// The full name of the test below, by which it runs itself again.
const TEST_NAME: &str =
    "cluster_status::diagnosis_is_correct_and_recommended_commands_repair_cluster";

/// `verify` discovers all op-conductors on the host. The test therefore runs itself again as the
/// first process of a new PID namespace, which contains only its own op-conductors.
#[tokio::test(flavor = "multi_thread")]
async fn diagnosis_is_correct_and_recommended_commands_repair_cluster() {
    if std::process::id() == 1 {
        return tokio::task::block_in_place(run_scenarios);
    }

    // The test depends on timing, so it takes all slots.
    let _slots = CLUSTER_SLOTS.acquire_many(4).await.unwrap();
    let mut command = Command::new("unshare");
    command.args(["--pid", "--fork", "--kill-child", "--mount-proc"]);
    // Execution clients listen on all addresses. A separate network namespace keeps their ports
    // apart from those of other runs.
    command.args([
        "--net",
        "sh",
        "-c",
        "ip link set lo up && exec \"$@\"",
        "sh",
    ]);
    command.arg(std::env::current_exe().unwrap());
    command.args(["--exact", "--nocapture", TEST_NAME]);

    let output = tokio::task::spawn_blocking(move || command.output())
        .await
        .unwrap()
        .unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    println!("{text}");
    assert!(
        output.status.success() && text.contains("1 passed"),
        "the test failed in its namespace, or it was not run as root"
    );
}

fn run_scenarios() {
    // The generated state has no unsafe head, so the new cluster already needs a repair.
    let mut cluster = LocalCluster::start(1);
    cluster.wait_for_diagnosis(1, &[HALTED, "Raft has no block yet"]);
    cluster.repair();

    for (description, scenario) in SCENARIOS {
        println!("==== {description}");
        let followers = cluster.followers();
        scenario(&mut cluster, &followers);
        cluster.repair();
        cluster.set_systemd_unit("");
    }

    check_cluster_in_other_network_namespace(&cluster);
}

/// Checks that `verify` distinguishes `first_cluster` from a second one that has the same server
/// ids and addresses, but runs in another network namespace.
fn check_cluster_in_other_network_namespace(first_cluster: &LocalCluster) {
    let (paused_sender, paused_receiver) = channel();
    let (checked_sender, checked_receiver) = channel();
    let second_cluster =
        std::thread::spawn(move || run_second_cluster(&paused_sender, &checked_receiver));

    // The command must enter the other namespace, because it would otherwise reach the first
    // cluster.
    paused_receiver.recv().unwrap();
    let step =
        first_cluster.wait_for_diagnosis(1, &[PRODUCING, "PAUSED", "It is in another network"]);
    assert!(
        step["command"]
            .as_str()
            .unwrap()
            .starts_with("nsenter -n -t "),
        "{step}"
    );

    checked_sender.send(()).unwrap();
    second_cluster.join().unwrap();
}

/// Runs a cluster with a block time of 6 s in a new network namespace.
///
/// The function pauses a follower and signals `paused`. It repairs the cluster after it receives
/// `checked`.
fn run_second_cluster(paused: &Sender<()>, checked: &Receiver<()>) {
    // The namespace applies to this thread, and to all threads and processes that it starts.
    unshare(CloneFlags::CLONE_NEWNET).unwrap();
    assert!(
        Command::new("ip")
            .args(["link", "set", "lo", "up"])
            .status()
            .unwrap()
            .success()
    );
    let mut cluster = LocalCluster::start(6);
    cluster.repair();

    // The long time between blocks must not cause a false alarm.
    for _ in 0..8 {
        assert_no_false_alarm(cluster.command(BINARY).arg("verify"));
        sleep(Duration::from_millis(700));
    }

    // The output must list both clusters.
    let text = cluster.run_binary(&["verify"]).text;
    assert_eq!(text.matches("raft-state/s0:\n").count(), 2, "{text}");

    pause_conductor(&cluster.followers()[0]);
    paused.send(()).unwrap();
    checked.recv().unwrap();
    cluster.repair();
}
