//! Tests `handover` on a devnet whose new sequencer fails at the worst moments.
//!
//! All scenarios share one devnet, and each starts in the state that the previous one left.

pub(crate) mod documents;
mod fixture;
mod upstream_contracts;

use std::time::Instant;

use op_conductor_init::handover::{Cause, Error};
use rustix::process::Signal;
use serde_json::json;

use self::fixture::{HandoverFixture, HandoverRoute, OBSERVER};
use self::upstream_contracts::{assert_contract, check_contracts};
use crate::common::program::program;
use crate::devnet::namespace::run_in_namespace;
use crate::devnet::{Devnet, SERVERS, rpc, wait_for, wait_until};

/// The handover from the standalone sequencer to the leader of the cluster.
const TO_CLUSTER: HandoverRoute = HandoverRoute {
    from: 0,
    to: 1,
    conductors: &[1, 2],
};
/// The handover from the leader of the cluster back to the standalone sequencer.
const TO_STANDALONE: HandoverRoute = HandoverRoute {
    from: 1,
    to: 0,
    conductors: &[1, 2],
};

#[tokio::test(flavor = "multi_thread")]
async fn exactly_one_sequencer_stays_active_if_new_op_node_fails() {
    let name = "handover::exactly_one_sequencer_stays_active_if_new_op_node_fails";
    run_in_namespace(name, 4, run_scenarios).await;
}

fn run_scenarios() {
    let mut fixture = HandoverFixture::start();
    check_contracts(&mut fixture);

    // After each failed handover, the standalone sequencer must be active again.
    hand_over_to_node_with_wrong_key(&mut fixture);
    hand_over_to_node_that_fails(&mut fixture, Signal::KILL);
    hand_over_to_node_that_fails(&mut fixture, Signal::STOP);

    // Without a fault, the handover succeeds.
    fixture.wait_until_ready(TO_CLUSTER);
    let start = Instant::now();
    fixture.hand_over(TO_CLUSTER, None).unwrap();
    fixture.wait_for_blocks("handover to the cluster", start);

    // If the rollback fails, the cluster must be active again.
    fixture.wait_until_ready(TO_STANDALONE);
    let start = Instant::now();
    assert_handover_is_undone(&fixture, TO_STANDALONE, Signal::KILL);
    assert_eq!(fixture.devnet().active_sequencers(), [1]);
    fixture.wait_for_blocks("failed rollback", start);

    // The guide requires this flag. Without it, the op-node would start as a second sequencer.
    let mut standalone_flags = fixture.node_flags(0);
    standalone_flags.push("--sequencer.stopped".to_owned());

    start_second_cluster(fixture.devnet_mut(), &standalone_flags);
    hand_over_between_clusters(&fixture);
    fixture.monitors[OBSERVER].assert_no_block_lost();

    follow_troubleshooting_section(&mut fixture, &standalone_flags);
}

/// Hands over to an op-node that signs with the key of another chain, so that no peer accepts its
/// blocks.
fn hand_over_to_node_with_wrong_key(fixture: &mut HandoverFixture) {
    let original_flags = fixture.node_flags(1);
    let mut wrong_flags = original_flags.clone();
    let key_flag = wrong_flags
        .iter_mut()
        .find(|flag| flag.starts_with("--p2p.sequencer.key="))
        .unwrap();
    *key_flag = format!("--p2p.sequencer.key={:064x}", 7);
    fixture.restart_node_with_flags(1, &wrong_flags);

    fixture.wait_until_ready(TO_CLUSTER);
    let start = Instant::now();
    let error = fixture.hand_over(TO_CLUSTER, None).unwrap_err();

    assert!(
        error.hint().unwrap().contains("--p2p.sequencer.key"),
        "{error}"
    );
    assert_eq!(fixture.devnet().active_sequencers(), [0]);
    let is_unpublished = match &error {
        Error::RolledBack { cause, .. } => matches!(**cause, Cause::Unpublished { .. }),
        _ => false,
    };
    assert_contract(
        "op-node continues to sequence even if no peer accepts its blocks, for example because \
         `--p2p.sequencer.key` is wrong.",
        is_unpublished,
    );
    fixture.wait_for_blocks("wrong sequencer key", start);
    fixture.restart_node_with_flags(1, &original_flags);
}

/// Hands over to an op-node that is killed or frozen right after its sequencer starts.
fn hand_over_to_node_that_fails(fixture: &mut HandoverFixture, signal: Signal) {
    fixture.wait_until_ready(TO_CLUSTER);
    let start = Instant::now();
    assert_handover_is_undone(fixture, TO_CLUSTER, signal);

    // A frozen op-node must not be able to publish a block when it continues.
    if signal == Signal::STOP {
        fixture.wait_for_blocks("frozen op-node", start);
        let devnet = fixture.devnet();
        devnet.send_signal(&devnet.host(1), "op-node", Signal::CONT);
    }
    fixture.wait_for_blocks("failed op-node", start);
    assert_contract(
        "op-node publishes a block only after its op-conductor has accepted it, and op-conductor \
         accepts blocks only while it is the leader.",
        fixture.monitors[0].agrees_with(&fixture.monitors[OBSERVER]),
    );

    fixture.restart_node(1);
    assert_eq!(fixture.devnet().active_sequencers(), [0]);
}

/// Asserts that `handover` returns to the old sequencer if the new op-node receives `signal`.
fn assert_handover_is_undone(fixture: &HandoverFixture, route: HandoverRoute, signal: Signal) {
    let error = fixture.hand_over(route, Some(signal)).unwrap_err();
    assert!(
        matches!(error, Error::RolledBack { .. }),
        "{error}\n{}",
        fixture.devnet().log_tails()
    );
}

/// Removes server 0 from the cluster, and makes it the only member of a second cluster.
fn start_second_cluster(devnet: &mut Devnet, standalone_flags: &[String]) {
    let host = devnet.host(0);
    rpc::call_with(
        &devnet.conductor_url(1),
        "conductor_removeServer",
        &json!(["sequencer-1", 0]),
    )
    .unwrap();
    let status = program()
        .args([
            "generate",
            "--server-ids",
            "site-2",
            "--initial-leader",
            "site-2",
        ])
        .args([
            "--output-dir",
            "site-2",
            "--nodes",
            &format!("{host}:50051"),
        ])
        .current_dir(devnet.home_dir(&host))
        .status()
        .unwrap();
    assert!(status.success());

    // op-conductor exits if its op-node does not respond yet.
    let mut node_flags = standalone_flags.to_vec();
    node_flags.push("--conductor.enabled".to_owned());
    node_flags.push(format!("--conductor.rpc={}", devnet.conductor_url(0)));
    devnet.start_program(&host, "op-node", &node_flags);
    wait_for("op-node", || {
        rpc::call(&devnet.node_url(0), "admin_sequencerActive")
    });

    // Derive the flags of the new op-conductor from those of server 1.
    let template_host = devnet.host(1);
    let conductor_flags: Vec<String> = devnet
        .program_flags(&template_host, "op-conductor")
        .iter()
        .map(|flag| {
            flag.replace(&template_host, &host)
                .replace("sequencer-2", "site-2")
                .replace("50050", "50051")
                .replace("raft-state", "site-2")
        })
        .collect();
    devnet.start_program(&host, "op-conductor", &conductor_flags);
}

/// Hands over from the first cluster to the second one, and back.
fn hand_over_between_clusters(fixture: &HandoverFixture) {
    let devnet = fixture.devnet();
    let to_second = HandoverRoute {
        from: 1,
        to: 0,
        conductors: &[0, 1, 2],
    };
    let to_first = HandoverRoute {
        from: 0,
        to: 1,
        conductors: &[1, 2, 0],
    };

    for route in [to_second, to_first] {
        fixture.wait_until_ready(route);
        let start = Instant::now();
        fixture.hand_over(route, None).unwrap();
        fixture.wait_for_blocks("handover to another cluster", start);

        assert_eq!(devnet.active_sequencers(), [route.to]);
        let paused = SERVERS.map(|server| {
            rpc::call(&devnet.conductor_url(server), "conductor_paused").unwrap() == true
        });
        assert_eq!(
            paused,
            [route.to == 1, route.to == 0, route.to == 0],
            "only the old cluster must be paused, so that it starts no sequencer"
        );
    }
}

/// Checks that the runbook's commands for a failed migration make server 0 the only sequencer again.
fn follow_troubleshooting_section(fixture: &mut HandoverFixture, standalone_flags: &[String]) {
    // Recreate the state between steps 4 and 5, in which server 0 follows the chain and has no
    // op-conductor.
    let devnet = fixture.devnet_mut();
    let host = devnet.host(0);
    devnet.stop_program(&host, "op-conductor");
    devnet.start_program(&host, "op-node", standalone_flags);
    fixture.wait_until_ready(TO_STANDALONE);

    for block in documents::commands_after_server_failure() {
        fixture.runner.run_block(&block);
    }

    let monitor = &fixture.monitors[0];
    let number_before = monitor.latest_number();
    wait_until("blocks of the standalone sequencer", || {
        monitor.latest_number() > number_before + 2
    });
    assert_eq!(fixture.devnet().active_sequencers(), [0]);
    monitor.assert_no_block_lost();
}
