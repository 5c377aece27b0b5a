//! A rollback abandons blocks only if a witness lacks them, and no witness has them.

use std::process::Stdio;
use std::thread;
use std::time::Duration;

use op_conductor_init::handover::nodes::OpNode;
use op_conductor_init::handover::{Cause, Error, HandoverOptions, Step, hand_over};
use op_conductor_init::head::Endpoint;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::chain_progress::{SHORT_TIMEOUTS, run_failing_handover_with_witnesses};
use super::network::{BLOCK_TIME_MS, NetworkState, Role};
use super::{
    LONG_TIMEOUT, Network, Termination, Terminator, assert_handover_completes,
    assert_hint_starts_old_sequencer, assert_left_active_without_evidence, commands_in,
    run_program, run_until_timeout, third_node,
};
use crate::common::assert_matches_schema;
use crate::common::command::command;
use crate::common::output::{Capture, RunOutput};
use crate::common::program::{empty_dir, launcher};
use crate::common::simulated_cluster::{Block, Failure};

/// Returns the op-node of `role` under a URL that does not reveal it.
fn alias(network: &Network, role: Role) -> [OpNode; 1] {
    let url = format!("{}/alias", network.url(role));
    [OpNode::new(Endpoint::new(&url, []).unwrap(), LONG_TIMEOUT)]
}

/// Returns a network in which only the old op-node receives no block of the new sequencer.
fn network_with_late_old_node() -> Network {
    Network::with(|state| state.cut_off(Role::Single))
}

/// Returns a network in which no node accepts the blocks of the new sequencer.
fn network_with_wrong_key() -> Network {
    Network::with(|state| state.node(Role::Leader).flags.has_signing_key = false)
}

fn assert_left_active_for_a_witness(network: &Network, error: &Error) {
    assert!(
        matches!(error, Error::LeftActive { cause, .. } if matches!(**cause, Cause::Witnessed { .. })),
        "{error}"
    );
    assert!(!error.is_refusal() && !error.is_interrupted());
    assert_eq!(network.active_sequencers(), [Role::Leader]);
    assert!(!network.state().had_two_sequencers());
}

fn has_step(steps: &[Step], what: &str, node: &OpNode) -> bool {
    steps
        .iter()
        .any(|step| step.what == what && step.url == node.to_string())
}

#[test]
fn handover_is_not_rolled_back_if_a_witness_has_the_new_blocks() {
    let network = network_with_late_old_node();
    let mut args = network.handover_args();
    args.extend([
        network.flag("witness", Role::ThirdNode),
        "--json".to_owned(),
    ]);

    // The second run finds the new sequencer active already.
    for _ in 0..2 {
        let output = run_until_timeout(&args).expect_exit(2);
        assert_eq!(network.active_sequencers(), [Role::Leader]);
        let report = output.json();
        assert_matches_schema("handover", &report);
        // A start on the old op-node's present head would fork the chain.
        let commands = commands_in(report["error"]["hint"].as_str().unwrap());
        assert!(commands.last().unwrap().contains("LAST_HASH"), "{report}");
    }

    network.state().node(Role::Single).lag_ms = 0;
    assert_handover_completes(&network, Role::Leader, "the old op-node has caught up");
}

#[test]
#[ignore = "extended: needs curl"]
fn commands_to_go_back_keep_the_blocks_of_the_witness() {
    let network = network_with_late_old_node();
    let (error, _) =
        run_failing_handover_with_witnesses(&network, &third_node(&network), |_, _| {});
    let [stop, start] = commands_in(&error.hint().unwrap()).try_into().unwrap();

    let output = launcher("sh").args(["-c", &stop]).capture();
    let last_hash = output.json()["result"].as_str().unwrap().to_owned();
    let start = start.replace("LAST_HASH", &last_hash);
    for has_caught_up in [false, true] {
        let output = launcher("sh").args(["-c", &start]).capture();
        assert_eq!(output.status.success(), has_caught_up, "{output}");
        let mut state = network.state();
        state.node(Role::Single).lag_ms = 0;
        state.world.gossip();
    }
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

#[test]
fn new_sequencer_stays_active_without_a_witness() {
    let network = network_with_late_old_node();
    let output = run_until_timeout(&network.handover_args()).expect_exit(2);
    assert_eq!(network.active_sequencers(), [Role::Leader]);
    assert_eq!(network.state().starts().len(), 1);
    let commands = commands_in(&output.stderr);
    assert!(commands[0].contains("optimism_syncStatus"), "{output}");
    assert!(
        commands.last().unwrap().contains("admin_startSequencer"),
        "{output}"
    );

    network.state().node(Role::Single).lag_ms = 0;
    assert_handover_completes(&network, Role::Leader, "the old op-node has caught up");
}

#[test]
fn dry_run_warns_if_no_witness_is_usable() {
    let network = Network::new();
    for (witness, expected) in [
        (None, true),
        (Some(Role::Single), true),
        (Some(Role::ThirdNode), false),
    ] {
        let mut args = network.handover_args();
        args.push("--dry-run".to_owned());
        args.extend(witness.map(|role| network.flag("witness", role)));
        let output = run_program(&args).expect_exit(0);
        assert_eq!(output.stderr.contains("--witness"), expected, "{output}");
    }
}

#[test]
fn new_sequencer_is_restarted_if_its_last_block_misses_the_old_op_node_and_there_is_no_witness() {
    let network = Network::new();
    // The old op-node follows until the rollback stops the new sequencer. The first restart fails.
    let mut is_restart_refused = true;
    network.state().intercept(move |world, call, _| {
        if call.process != Role::Leader.process() || world.starts.is_empty() {
            return None;
        }
        if call.method == "admin_stopSequencer" {
            world.servers[Role::Single.server()].node.lag_ms = u64::MAX;
            world.advance(2 * BLOCK_TIME_MS);
        }
        (call.method == "admin_startSequencer" && std::mem::take(&mut is_restart_refused))
            .then(|| Failure::BAD_GATEWAY.into())
    });
    // The steps are the stop, the start and the first block.
    let watcher = Terminator::new(3, Termination::Signal);
    let nodes = network.nodes(Role::Leader, LONG_TIMEOUT);
    let error = hand_over(&nodes, SHORT_TIMEOUTS, &watcher).unwrap_err();
    assert!(!error.is_refusal() && !error.is_interrupted(), "{error}");
    assert_eq!(network.active_sequencers(), [Role::Leader], "{error}");
    assert_eq!(network.state().starts().len(), 2);
}

#[test]
fn new_sequencer_is_restarted_if_the_witness_fails_after_its_stop() {
    let network = network_with_wrong_key();
    let (error, _) =
        run_failing_handover_with_witnesses(&network, &third_node(&network), |step, state| {
            if step.what == "admin_stopSequencer" && !state.starts().is_empty() {
                state.gateway(Role::ThirdNode.process()).outage = Some(Failure::BAD_GATEWAY);
            }
        });
    assert!(matches!(error, Error::LeftActive { .. }), "{error}");
    assert_eq!(network.active_sequencers(), [Role::Leader]);
    assert_eq!(network.state().starts().len(), 2);
}

#[test]
fn interruption_without_a_witness_leaves_the_new_sequencer_active_and_exits_2() {
    let network = network_with_late_old_node();
    let args = network.handover_args();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let mut child = command(empty_dir(), &args)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();

    let has_new_block = || {
        let mut state = network.state();
        state.node(Role::Leader).head.number > state.node(Role::Single).head.number
    };
    while !has_new_block() && child.try_wait().unwrap().is_none() {
        thread::sleep(Duration::from_millis(10));
    }
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();

    RunOutput::from_child(child).expect_exit(2);
    assert_eq!(network.active_sequencers(), [Role::Leader]);
}

#[test]
fn rollback_is_a_refusal_if_a_witness_lacks_the_abandoned_blocks() {
    let network = network_with_wrong_key();
    let (error, _) =
        run_failing_handover_with_witnesses(&network, &third_node(&network), |_, _| {});
    assert!(
        matches!(&error, Error::RolledBack { cause, .. } if matches!(**cause, Cause::Unpublished { .. })),
        "{error}"
    );
    assert!(error.is_refusal());
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

#[test]
fn witness_that_is_silent_late_or_forked_proves_nothing() {
    let faults: [fn(&mut NetworkState<'_>); 3] = [
        |state| state.gateway(Role::ThirdNode.process()).outage = Some(Failure::BAD_GATEWAY),
        |state| state.set_head(Role::ThirdNode, 3),
        |state| {
            state.node(Role::ThirdNode).head = Block::initial(5000);
            state.fork(Role::ThirdNode);
        },
    ];
    for fault in faults {
        let network = network_with_wrong_key();
        fault(&mut network.state());
        let witnesses = third_node(&network);
        let (error, steps) = run_failing_handover_with_witnesses(&network, &witnesses, |_, _| {});
        assert_left_active_without_evidence(&network, &error);
        assert!(has_step(&steps, "not checked", &witnesses[0]), "{steps:?}");
    }
}

#[test]
fn witness_that_responds_only_after_the_switch_counts() {
    let network = network_with_late_old_node();
    let process = Role::ThirdNode.process();
    network.state().gateway(process).outage = Some(Failure::BAD_GATEWAY);
    let (error, _) =
        run_failing_handover_with_witnesses(&network, &third_node(&network), |step, state| {
            if step.result == "started" {
                state.gateway(process).outage = None;
            }
        });
    assert_left_active_for_a_witness(&network, &error);
}

#[test]
fn old_or_new_op_node_under_another_url_is_no_witness() {
    for role in [Role::Single, Role::Leader] {
        for blocked_methods in [vec![], vec!["opp2p_self"]] {
            let network = network_with_wrong_key();
            network.state().gateway(role.process()).blocked_methods = blocked_methods;
            let witnesses = alias(&network, role);
            let (error, steps) =
                run_failing_handover_with_witnesses(&network, &witnesses, |_, _| {});
            assert_left_active_without_evidence(&network, &error);
            assert!(has_step(&steps, "warning", &witnesses[0]), "{steps:?}");
        }
    }
}

#[test]
fn witness_that_hides_its_identity_counts_only_if_it_has_the_new_blocks() {
    for (network, has_blocks) in [
        (network_with_late_old_node(), true),
        (network_with_wrong_key(), false),
    ] {
        network
            .state()
            .gateway(Role::ThirdNode.process())
            .blocked_methods = vec!["opp2p_self", "admin_sequencerActive"];
        let (error, _) =
            run_failing_handover_with_witnesses(&network, &third_node(&network), |_, _| {});
        if has_blocks {
            assert_left_active_for_a_witness(&network, &error);
        } else {
            assert_left_active_without_evidence(&network, &error);
        }
    }
}

#[test]
fn either_the_peer_id_or_a_stopped_sequencer_identifies_a_witness() {
    for method in ["opp2p_self", "admin_sequencerActive"] {
        let network = network_with_wrong_key();
        network
            .state()
            .gateway(Role::ThirdNode.process())
            .blocked_methods = vec![method];
        let (error, _) =
            run_failing_handover_with_witnesses(&network, &third_node(&network), |_, _| {});
        assert!(error.is_refusal(), "{method}: {error}");
    }
}

#[test]
fn op_node_of_another_chain_is_no_witness() {
    let network = network_with_late_old_node();
    let config = json!({"genesis": {"l2": {"hash": Block::initial(9).hash()}}, "block_time": 1});
    network
        .state()
        .answer(Role::ThirdNode, "optimism_rollupConfig", config);
    let witnesses = third_node(&network);
    let (error, steps) = run_failing_handover_with_witnesses(&network, &witnesses, |_, _| {});
    assert_left_active_without_evidence(&network, &error);
    assert!(has_step(&steps, "warning", &witnesses[0]), "{steps:?}");
}

#[test]
fn interruption_rolls_back_only_if_the_old_op_node_has_the_blocks_of_the_witness() {
    for (network, is_late) in [
        (Network::new(), false),
        (network_with_late_old_node(), true),
    ] {
        // The steps are the stop, the start and the first block.
        let watcher = Terminator::new(3, Termination::Signal);
        let nodes = network.nodes(Role::Leader, LONG_TIMEOUT);
        let witnesses = third_node(&network);
        let options = HandoverOptions::new(SHORT_TIMEOUTS, &witnesses);
        let error = hand_over(&nodes, options, &watcher).unwrap_err();
        if is_late {
            assert_left_active_for_a_witness(&network, &error);
        } else {
            assert!(error.is_interrupted() && error.is_refusal(), "{error}");
            assert_eq!(network.active_sequencers(), [Role::Single]);
        }
    }
}

#[test]
fn new_sequencer_is_restarted_if_a_witness_receives_its_blocks_after_its_stop() {
    let network = network_with_late_old_node();
    let (error, _) =
        run_failing_handover_with_witnesses(&network, &third_node(&network), |step, state| {
            if step.what != "admin_stopSequencer" {
                return;
            }
            let is_switch = state.starts().is_empty();
            state.node(Role::ThirdNode).lag_ms = if is_switch { u64::MAX } else { 0 };
            state.world.gossip();
        });
    assert_left_active_for_a_witness(&network, &error);
    assert_eq!(network.state().starts().len(), 2);
}

#[test]
fn old_sequencer_does_not_replace_a_crashed_one_below_the_head_of_a_witness() {
    let network = network_with_late_old_node();
    let (error, _) =
        run_failing_handover_with_witnesses(&network, &third_node(&network), |step, state| {
            if step.result == "started" {
                state.world.advance(3 * BLOCK_TIME_MS);
                state.world.crash(Role::Leader.process());
            }
        });
    let Error::StateUnknown { block, .. } = error else {
        panic!("{error}");
    };
    let witness_head = network.state().node(Role::ThirdNode).head;
    assert_eq!(block.to_string(), witness_head.hash());
    assert_eq!(network.active_sequencers(), []);
}

#[test]
fn halted_chain_is_not_continued_below_the_head_of_a_witness() {
    let network = Network::with(|state| {
        state.set_active([false; 2]);
        state.set_heads([7, 7]);
        state.set_head(Role::ThirdNode, 10);
    });
    let (error, _) =
        run_failing_handover_with_witnesses(&network, &third_node(&network), |_, _| {});
    assert!(
        matches!(error, Error::WitnessHasOtherBlock { .. }),
        "{error}"
    );
    assert_eq!(network.state().starts(), []);
}

/// An earlier handover has left block 1001 on the new op-node, and the chain is halted.
#[test]
fn repeated_handover_offers_the_way_back_unless_a_witness_is_ahead_of_the_old_op_node() {
    for witness_number in [1000, 1001] {
        let network = Network::with(|state| {
            state.set_active([false; 2]);
            state.cut_off(Role::Single);
            state.cut_off(Role::ThirdNode);
            state.set_heads([1000, 1001]);
            state.set_head(Role::ThirdNode, witness_number);
        });
        let (error, _) =
            run_failing_handover_with_witnesses(&network, &third_node(&network), |_, _| {});
        if witness_number == 1001 {
            assert_left_active_for_a_witness(&network, &error);
            continue;
        }
        assert_left_active_without_evidence(&network, &error);
        assert_hint_starts_old_sequencer(&network, &error, Role::Single);
    }
}
