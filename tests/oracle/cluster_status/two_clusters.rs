//! Two clusters on one host that have the same server ids and addresses, in different network
//! namespaces.

use std::process::Command;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::sleep;
use std::time::Duration;

use nix::sched::{CloneFlags, unshare};

use super::cluster::{LocalCluster, pause_conductor};
use super::report::{Report, Viewpoint, assert_no_false_alarm};
use crate::devnet::{rpc, wait_until};

/// Checks that `status` distinguishes `first_cluster` from a second one, and that a printed command
/// reaches the right one.
pub(super) fn check_cluster_in_other_network_namespace(first_cluster: &mut LocalCluster) {
    let (paused_sender, paused_receiver) = channel();
    let (pasted_sender, pasted_receiver) = channel();
    let second_cluster =
        std::thread::spawn(move || run_second_cluster(&paused_sender, &pasted_receiver));

    // The command must enter the other namespace, because it would otherwise reach the first
    // cluster.
    paused_receiver.recv().unwrap();
    let report = first_cluster.wait_for_report(Viewpoint::AllServers, |report| {
        report.command().contains("conductor_resume")
    });
    first_cluster.paste_step(&report, "nsenter ");

    pasted_sender.send(()).unwrap();
    second_cluster.join().unwrap();
}

/// Runs a cluster with a block time of 6 s in a new network namespace.
///
/// The function pauses a follower and signals `paused`. That follower must have been resumed when
/// it receives `pasted`.
fn run_second_cluster(paused: &Sender<()>, pasted: &Receiver<()>) {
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
        assert_no_false_alarm(|| cluster.status_command(Viewpoint::AllServers));
        sleep(Duration::from_millis(700));
    }
    assert_eq!(
        Report::all_from_command(&mut cluster.status_command(Viewpoint::AllServers)).len(),
        2
    );

    let [follower, _] = cluster.followers();
    pause_conductor(&follower);
    paused.send(()).unwrap();
    pasted.recv().unwrap();
    wait_until("op-conductor to resume", || {
        rpc::returns_true(&rpc::conductor_url(&follower), "conductor_active")
    });
}
