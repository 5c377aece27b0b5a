//! Takes the pods through restarts, upgrades, scaling and lost volumes. After each event, one
//! server must be the leader and the active sequencer, and it must have every acknowledged block.

use super::cluster::PodCluster;
use super::manifests::deployed_objects;
use crate::common::{SplitMix, env_number};

const INITIAL_PODS: [&str; 3] = ["op-conductor-0", "op-conductor-1", "op-conductor-2"];
/// The pod that is added when the StatefulSet is scaled up.
const EXTRA_POD: &str = "op-conductor-3";

/// Each event starts in the state that the previous one left.
#[test]
fn no_acknowledged_block_is_lost_during_pod_lifecycle() {
    let mut cluster = PodCluster::create(&deployed_objects());
    start_for_first_time(&mut cluster);
    restart_and_upgrade_pods(&mut cluster);
    take_backup(&mut cluster);
    start_duplicate_pod(&mut cluster);
    lose_one_volume_while_cluster_runs(&mut cluster);
    scale_up_and_down(&mut cluster);
    lose_one_volume_while_cluster_is_down(&mut cluster);
    lose_all_volumes(&mut cluster);
    cluster.shut_down();
}

/// The pods start only after a job has set the first-start marker.
fn start_for_first_time(cluster: &mut PodCluster) {
    cluster.log_event("a pod starts before the first-start marker exists");
    // Without the marker, it is unknown whether the cluster has run before.
    cluster.try_init_container("op-conductor-0").expect_exit(1);

    cluster.log_event("first start");
    cluster.run_job("op-conductor-first-start");
    cluster.start_pods(&INITIAL_PODS);
    let leader = cluster.assert_chain_continues();
    assert_eq!(
        leader, "op-conductor-0",
        "the initial leader must win the first election"
    );
    cluster.run_job("op-conductor-first-start-done");
}

fn restart_and_upgrade_pods(cluster: &mut PodCluster) {
    cluster.log_event("the leader restarts");
    cluster.stop_pod("op-conductor-0");
    cluster.start_pods(&["op-conductor-0"]);
    cluster.assert_chain_continues();

    cluster.log_event("a Kubernetes node fails, and its pod is rescheduled");
    cluster.kill_pod("op-conductor-1");
    cluster.start_pods(&["op-conductor-1"]);
    cluster.assert_chain_continues();

    cluster.log_event("the image is upgraded, one pod at a time");
    cluster.upgrade_image();
    for pod in INITIAL_PODS.into_iter().rev() {
        cluster.stop_pod(pod);
        cluster.start_pods(&[pod]);
        cluster.assert_chain_continues();
    }
}

fn take_backup(cluster: &mut PodCluster) {
    cluster.log_event("the backup CronJob runs");
    let output = cluster.run_backup_job();
    assert!(
        output.contains("/backups/raft-backup-") && output.contains("kept 1"),
        "{output}"
    );
}

/// The init container must not disturb a pod that still uses the same volume.
fn start_duplicate_pod(cluster: &mut PodCluster) {
    cluster.log_event("a second pod starts on the volume of a running one");
    let init = cluster.try_init_container("op-conductor-2").expect_exit(0);
    assert!(init.single_line().contains("/op-conductor-2 "), "{init}");
    cluster.assert_chain_continues();
}

fn lose_one_volume_while_cluster_runs(cluster: &mut PodCluster) {
    cluster.log_event("a volume is lost while the other pods run");
    cluster.kill_pod("op-conductor-2");
    cluster.delete_volume("op-conductor-2");
    let output = cluster.start_pods(&["op-conductor-2"]);
    // The output names the peer that reported a leader, and has no steps for generated state.
    assert!(
        output.contains("http://") && !output.contains("--raft.bootstrap"),
        "{output}"
    );
    cluster.assert_chain_continues();
}

fn scale_up_and_down(cluster: &mut PodCluster) {
    cluster.log_event("scale up");
    let output = cluster.start_pods(&[EXTRA_POD]);
    assert!(output.contains("`member"), "{output}");
    cluster.add_member(EXTRA_POD);
    cluster.assert_chain_continues();

    cluster.log_event("scale down");
    cluster.remove_member(EXTRA_POD);
    cluster.kill_pod(EXTRA_POD);
    cluster.assert_chain_continues();
}

/// The pod without state must wait until the other two have elected a leader.
fn lose_one_volume_while_cluster_is_down(cluster: &mut PodCluster) {
    cluster.log_event("a volume is lost while all pods are down");
    cluster.kill_pods(&INITIAL_PODS);
    cluster.delete_volume("op-conductor-1");
    // A pod without state must not complete a quorum.
    cluster.try_init_container("op-conductor-1").expect_exit(1);

    cluster.start_pods(&["op-conductor-0", "op-conductor-2"]);
    cluster.start_pods(&["op-conductor-1"]);
    cluster.assert_chain_continues();
}

/// No pod may start, and each init container must name the two ways to continue.
fn lose_all_volumes(cluster: &mut PodCluster) {
    cluster.log_event("all volumes are lost");
    for pod in INITIAL_PODS {
        cluster.kill_pod(pod);
        cluster.delete_volume(pod);
    }
    for pod in INITIAL_PODS {
        let init = cluster.try_init_container(pod).expect_exit(1);
        assert!(init.text().contains("--first-start"), "{init}");
        assert!(init.text().contains("restore"), "{init}");
    }
}

/// The environment variable `LIFE_EVENTS` sets the number of events, and `LIFE_SEED` selects them.
#[test]
fn no_acknowledged_block_is_lost_during_random_pod_events() {
    let seed = env_number("LIFE_SEED", 1);
    let mut random = SplitMix(seed);
    println!("LIFE_SEED={seed}");
    let mut cluster = PodCluster::create(&deployed_objects());
    let mut pods = INITIAL_PODS.to_vec();

    // Start the pods in random order, so that the initial leader can come at any position.
    cluster.run_job("op-conductor-first-start");
    let mut unstarted = pods.clone();
    while !unstarted.is_empty() {
        let pod = unstarted.swap_remove(random.index(unstarted.len()));
        cluster.start_pods(&[pod]);
    }
    cluster.assert_chain_continues();
    cluster.run_job("op-conductor-first-start-done");

    for _ in 0..env_number("LIFE_EVENTS", 4) {
        // A pod that started empty must receive the log before the next volume is lost.
        cluster.wait_until_all_caught_up();
        apply_random_event(&mut cluster, &mut pods, &mut random);
        cluster.assert_chain_continues();
    }
    cluster.shut_down();
}

/// Applies one random event, after which all `pods` are running. Scaling changes `pods`.
fn apply_random_event(
    cluster: &mut PodCluster,
    pods: &mut Vec<&'static str>,
    random: &mut SplitMix,
) {
    let pod = pods[random.index(pods.len())];
    match random.below(6) {
        0 => {
            cluster.log_event(&format!("{pod} restarts"));
            cluster.stop_pod(pod);
            cluster.start_pods(&[pod]);
        }
        1 => {
            cluster.log_event(&format!("{pod} loses its volume"));
            cluster.kill_pod(pod);
            cluster.delete_volume(pod);
            cluster.start_pods(&[pod]);
        }
        2 => {
            cluster.log_event(&format!("all pods are killed, and {pod} loses its volume"));
            cluster.kill_pods(pods);
            cluster.delete_volume(pod);
            cluster.start_pods(pods);
        }
        3 => {
            cluster.log_event("all pods are killed");
            cluster.kill_pods(pods);
            cluster.start_pods(pods);
        }
        4 if pods.len() == 3 => {
            cluster.log_event("scale up");
            pods.push(EXTRA_POD);
            cluster.start_pods(&[EXTRA_POD]);
            cluster.add_member(EXTRA_POD);
        }
        _ if pods.len() == 4 => {
            cluster.log_event("scale down");
            cluster.remove_member(EXTRA_POD);
            cluster.kill_pod(EXTRA_POD);
            pods.pop();
        }
        _ => {
            cluster.log_event(&format!("{pod} is killed, and misses some blocks"));
            cluster.kill_pod(pod);
            cluster.assert_chain_continues();
            cluster.start_pods(&[pod]);
        }
    }
}
