//! A handover never moves the chain backward, and never stops a sequencer that it did not start.

use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use op_conductor_init::handover::nodes::OpNode;
use op_conductor_init::handover::{
    Cause, Error, HandoverOptions, SequencingStatus, Step, Timeouts, Watcher, hand_over,
};

use super::network::{BLOCK_TIME_MS, InjectedFault, NetworkState, Role, RpcCall};
use super::{
    LONG_TIMEOUT, LONG_TIMEOUTS, Network, SHORT_TIMEOUT, Termination, Terminator,
    assert_handover_completes, commands_in, run_handover, run_until_timeout, third_node,
};
use crate::common::output::Capture;
use crate::common::program::launcher;
use crate::common::simulated_cluster::Failure;

pub(super) const SHORT_TIMEOUTS: Timeouts = Timeouts {
    takeover: SHORT_TIMEOUT,
    health: SHORT_TIMEOUT,
};

/// A watcher that records the steps, and may change the network after each.
struct Meddler<'a, F> {
    network: &'a Network,
    after_step: F,
    steps: Mutex<Vec<Step>>,
}

impl<F: Fn(&Step, &mut NetworkState<'_>)> Watcher for Meddler<'_, F> {
    fn step(&self, step: &Step) {
        (self.after_step)(step, &mut self.network.state());
        self.steps.lock().unwrap().push(step.clone());
    }

    fn is_interrupted(&self) -> bool {
        false
    }
}

/// Runs a handover to the leader's op-node that must fail. Returns its error and its steps.
pub(super) fn run_failing_handover(
    network: &Network,
    after_step: impl Fn(&Step, &mut NetworkState<'_>),
) -> (Error, Vec<Step>) {
    run_failing_handover_with_witnesses(network, &[], after_step)
}

/// Does the same as [`run_failing_handover`], with witnesses.
pub(super) fn run_failing_handover_with_witnesses(
    network: &Network,
    witnesses: &[OpNode],
    after_step: impl Fn(&Step, &mut NetworkState<'_>),
) -> (Error, Vec<Step>) {
    let watcher = Meddler {
        network,
        after_step,
        steps: Mutex::default(),
    };
    let nodes = network.nodes(Role::Leader, LONG_TIMEOUT);
    let options = HandoverOptions::new(SHORT_TIMEOUTS, witnesses);
    let error = hand_over(&nodes, options, &watcher).unwrap_err();
    (error, watcher.steps.into_inner().unwrap())
}

/// Returns a network in which `to` sequences at block 5000, and the other op-node stays at 1000.
fn network_with_lagging_old_node(to: Role) -> Network {
    Network::with(|state| {
        state.set_active([to == Role::Single, to == Role::Leader]);
        state.set_heads([1000; 2]);
        state.set_head(to, 5000);
    })
}

fn assert_no_sequencer_was_touched(network: &Network) {
    let calls = network.state().calls();
    assert!(
        !calls.iter().any(RpcCall::starts_or_stops_sequencer),
        "{calls:?}"
    );
}

#[test]
fn sequencer_that_was_active_already_is_not_stopped_for_a_lagging_op_node() {
    for to in [Role::Leader, Role::Single] {
        let network = network_with_lagging_old_node(to);
        let error = run_handover(&network, to, LONG_TIMEOUT, SHORT_TIMEOUT).unwrap_err();
        assert!(matches!(error, Error::LeftActive { .. }), "{error}");
        assert!(!error.is_refusal());
        assert_no_sequencer_was_touched(&network);
    }
}

#[test]
fn sequencer_that_was_active_already_is_not_stopped_by_an_interruption() {
    let network = Network::with(|state| state.set_active([false, true]));
    let watcher = Terminator::new(1, Termination::Signal);
    let nodes = network.nodes(Role::Leader, LONG_TIMEOUT);
    let error = hand_over(&nodes, LONG_TIMEOUTS, &watcher).unwrap_err();
    assert!(error.is_interrupted(), "{error}");
    assert_no_sequencer_was_touched(&network);
}

#[test]
fn higher_block_of_another_branch_does_not_confirm_the_handover() {
    let network = network_with_lagging_old_node(Role::Leader);
    network.state().set_head(Role::Single, 9000);
    network.state().fork(Role::Single);
    let (error, _) = run_failing_handover(&network, |_, _| {});
    assert!(matches!(error, Error::LeftActive { .. }), "{error}");
    assert_no_sequencer_was_touched(&network);
}

#[test]
fn handover_is_confirmed_although_the_two_heads_never_match() {
    let network = Network::new();
    network.state().catch_up_forever();
    run_handover(&network, Role::Leader, LONG_TIMEOUT, LONG_TIMEOUT).unwrap();
    assert_eq!(network.active_sequencers(), [Role::Leader]);
}

#[test]
fn old_op_node_that_follows_far_behind_confirms_the_handover() {
    let network = Network::with(|state| state.cut_off(Role::Single));
    let watcher = Meddler {
        network: &network,
        // The new sequencer is far ahead when it is first queried, and one block has arrived.
        after_step: |step: &Step, state: &mut NetworkState<'_>| {
            if step.result == "started" {
                state.world.advance(100 * BLOCK_TIME_MS);
                let new_head = state.node(Role::Leader).head;
                let number = state.node(Role::Single).head.number + 1;
                state.node(Role::Single).head =
                    state.world.blocks.ancestor(new_head, number).unwrap();
            }
        },
        steps: Mutex::default(),
    };
    let nodes = network.nodes(Role::Leader, LONG_TIMEOUT);
    hand_over(&nodes, LONG_TIMEOUTS, &watcher).unwrap();
    assert_eq!(network.active_sequencers(), [Role::Leader]);
}

#[test]
fn interruption_before_the_confirmation_rolls_back() {
    let network = Network::with(|state| state.node(Role::Leader).flags.has_signing_key = false);
    // The steps are the stop, the start and the first block.
    let watcher = Terminator::new(3, Termination::Signal);
    let nodes = network.nodes(Role::Leader, LONG_TIMEOUT);
    let witnesses = third_node(&network);
    let options = HandoverOptions::new(SHORT_TIMEOUTS, &witnesses);
    let error = hand_over(&nodes, options, &watcher).unwrap_err();
    assert!(error.is_interrupted(), "{error}");
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

#[test]
fn error_shows_both_heads_and_the_commands_to_go_back() {
    let network = network_with_lagging_old_node(Role::Leader);
    let output = run_until_timeout(&network.handover_args()).expect_exit(2);
    let error_line = output
        .stderr
        .lines()
        .find(|line| line.starts_with("error:"));
    assert!(
        error_line.is_some_and(|line| line.contains("block 50") && line.contains("block 1000")),
        "{output}"
    );

    let mut commands = commands_in(&output.stderr);
    assert!(
        commands.remove(0).contains("optimism_syncStatus"),
        "{output}"
    );
    let expected = [
        (Role::Conductor, "conductor_pause"),
        (Role::Follower, "conductor_pause"),
        (Role::Leader, "admin_stopSequencer"),
        (Role::Single, "admin_startSequencer"),
    ];
    assert_eq!(commands.len(), expected.len(), "{output}");
    for (command, (role, method)) in commands.iter().zip(expected) {
        assert!(
            command.contains(method) && command.contains(network.url(role)),
            "{output}"
        );
    }
}

#[test]
#[ignore = "extended: needs curl"]
fn commands_to_go_back_work_as_pasted() {
    let network = network_with_lagging_old_node(Role::Leader);
    network.state().make_cluster_active();
    let stderr = run_until_timeout(&network.handover_args()).stderr;

    let script = commands_in(&stderr).concat();
    launcher("sh")
        .args(["-ec", &script])
        .env("OTHER_URL", network.process_url(Role::ThirdNode))
        .capture()
        .expect_exit(0);
    assert_eq!(network.active_sequencers(), [Role::Single]);
    assert_eq!(network.state().starts(), [(Role::Single, 1000)]);
    assert!(!network.state().had_two_sequencers());
}

#[test]
fn new_sequencer_is_not_stopped_for_an_op_node_below_the_halted_chain() {
    let network = network_with_lagging_old_node(Role::Leader);
    network.state().set_active([false; 2]);
    let (error, _) = run_failing_handover(&network, |_, _| {});
    assert!(matches!(error, Error::LeftActive { .. }), "{error}");
    assert!(
        !error.to_string().contains("admin_startSequencer"),
        "{error}"
    );
    assert_eq!(network.state().starts(), [(Role::Leader, 5000)]);
    assert_eq!(network.active_sequencers(), [Role::Leader]);
}

#[test]
fn old_sequencer_is_not_started_below_a_head_that_was_seen_before() {
    let network = network_with_lagging_old_node(Role::Leader);
    network.state().set_active([false; 2]);
    // The new sequencer fails to start, although it has passed the checks.
    let (error, _) = run_failing_handover(&network, |_, state| {
        state.node(Role::Leader).flags.has_conductor_url = false;
    });
    assert!(
        matches!(error, Error::HaltedWithoutRollback { .. }),
        "{error}"
    );
    assert_eq!(network.state().starts(), []);
}

#[test]
fn old_sequencer_is_not_restarted_below_its_own_last_block() {
    let network = Network::new();
    // The old op-node loses blocks right after its stop, and the new sequencer fails to start.
    let (error, _) = run_failing_handover(&network, |step, state| {
        if step.what == "admin_stopSequencer" {
            state.set_head(Role::Single, 3);
            state.node(Role::Leader).flags.has_conductor_url = false;
        }
    });
    assert!(matches!(error, Error::Halted { .. }), "{error}");
    assert_eq!(network.state().starts(), []);
}

#[test]
fn rollback_names_the_blocks_that_it_abandons() {
    let network = Network::with(|state| state.node(Role::Leader).flags.has_signing_key = false);
    let last_new_block = Mutex::new(0);
    let witnesses = third_node(&network);
    let (error, steps) =
        run_failing_handover_with_witnesses(&network, &witnesses, |step, state| {
            if step.what == "admin_stopSequencer" {
                *last_new_block.lock().unwrap() = state.node(Role::Leader).head.number;
            }
        });

    assert!(
        matches!(&error, Error::RolledBack { cause, .. } if matches!(**cause, Cause::Unpublished { .. })),
        "{error}"
    );
    let (_, parent) = *network.state().starts().last().unwrap();
    let blocks = format!("{} to {}", parent + 1, last_new_block.lock().unwrap());
    assert!(
        steps
            .iter()
            .any(|step| step.what == "abandoned" && step.result.contains(&blocks)),
        "{blocks}: {steps:?}"
    );
}

#[test]
fn rollback_of_a_halted_chain_names_the_head_of_the_new_op_node_only_if_it_may_be_lost() {
    for is_relation_known in [true, false] {
        let network = Network::with(|state| {
            state.set_active([false; 2]);
            state.set_heads([105, 103]);
            state.set_head(Role::ThirdNode, 105);
            if !is_relation_known {
                state.reject(Role::Single, "optimism_outputAtBlock", "200 OK", "pruned");
            }
        });
        if !is_relation_known {
            let (error, _) = run_failing_handover(&network, |_, _| {});
            assert!(
                matches!(error, Error::HaltedWithoutRollback { .. }),
                "{error}"
            );
        }
        let (error, steps) =
            run_failing_handover_with_witnesses(&network, &third_node(&network), |_, _| {});
        assert!(matches!(error, Error::RolledBack { .. }), "{error}");
        for event in ["not checked", "abandoned"] {
            let is_named = steps
                .iter()
                .any(|step| step.what == event && step.result.contains("103"));
            assert_eq!(is_named, !is_relation_known, "{steps:?}");
        }
    }
}

#[test]
fn operator_chooses_the_branch_of_a_halted_chain() {
    for heads in [[105, 103], [103, 103], [103, 105]] {
        let network = Network::with(|state| {
            state.set_active([false; 2]);
            state.set_heads(heads);
            state.fork(Role::Single);
        });
        let (error, _) = run_failing_handover(&network, |_, _| {});
        assert!(matches!(error, Error::Diverged { .. }), "{error}");
        assert_eq!(commands_in(&error.to_string()).len(), 2, "{error}");
        assert_no_sequencer_was_touched(&network);
    }
}

#[test]
fn quiet_rollback_names_the_blocks_that_it_abandons() {
    let network = Network::with(|state| state.node(Role::Leader).flags.has_signing_key = false);
    let mut args = network.handover_args();
    args.extend([
        "--quiet".to_owned(),
        network.flag("witness", Role::ThirdNode),
    ]);
    let stderr = run_until_timeout(&args).stderr;
    let (_, parent) = *network.state().starts().last().expect(&stderr);
    assert!(
        stderr.contains(&format!("blocks {} to", parent + 1)) && stderr.contains("still publish"),
        "{stderr}"
    );
}

#[test]
fn restart_with_an_unknown_outcome_names_the_blocks_and_the_head_of_the_new_op_node() {
    let network = Network::with(|state| state.node(Role::Leader).flags.has_signing_key = false);
    network.state().inject(InjectedFault {
        call: RpcCall {
            phase: 3,
            role: Role::Single,
            method: "admin_startSequencer".to_owned(),
        },
        fault: Failure::BAD_GATEWAY,
        takes_effect: false,
        is_permanent: true,
    });
    let (error, steps) =
        run_failing_handover_with_witnesses(&network, &third_node(&network), |_, _| {});

    assert!(
        steps.iter().any(|step| step.what == "abandoned"),
        "{steps:?}"
    );
    let Error::StateUnknown { block, .. } = error else {
        panic!("{error}");
    };
    let new_head = network.state().node(Role::Leader).head;
    assert_eq!(block.to_string(), new_head.hash());
}

/// Makes the first start or stop of a sequencer fail.
fn inject_fault(network: &Network, method: &str, fault: Failure, takes_effect: bool) {
    let (phase, role) = match method {
        "admin_stopSequencer" => (0, Role::Single),
        _ => (1, Role::Leader),
    };
    let method = method.to_owned();
    network.state().inject(InjectedFault {
        call: RpcCall {
            phase,
            role,
            method,
        },
        fault,
        takes_effect,
        is_permanent: false,
    });
}

#[test]
fn old_sequencer_continues_from_a_later_block_than_the_one_that_its_stop_returned() {
    let network = Network::with(|state| {
        state.before("admin_stopSequencer", |world| world.advance(BLOCK_TIME_MS));
    });
    inject_fault(&network, "admin_startSequencer", Failure::Crash, true);
    // The new sequencer has published a block before it crashed.
    let (error, _) =
        run_failing_handover_with_witnesses(&network, &third_node(&network), |step, state| {
            if step.what == "admin_startSequencer" && state.starts().len() == 1 {
                let parent = state.node(Role::Single).head;
                let block = state
                    .world
                    .blocks
                    .add_child(parent, Role::Leader.server(), true);
                state.node(Role::Single).head = block;
                state.node(Role::ThirdNode).head = block;
            }
        });
    assert!(matches!(error, Error::RolledBack { .. }), "{error}");
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

#[test]
fn stop_that_takes_effect_before_its_repetition_is_rolled_back() {
    let network = Network::new();
    let overloaded = Failure::GatewayError("503 Service Unavailable");
    inject_fault(&network, "admin_stopSequencer", overloaded, false);
    network.state().before("admin_stopSequencer", |world| {
        world.servers[Role::Single.server()].node.is_active = false;
    });
    let (error, _) = run_failing_handover(&network, |_, _| {});
    assert!(matches!(error, Error::RolledBack { .. }), "{error}");
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

#[test]
fn start_that_takes_effect_after_the_rollback_is_undone() {
    let network = Network::new();
    inject_fault(
        &network,
        "admin_startSequencer",
        Failure::BAD_GATEWAY,
        false,
    );
    let (error, _) = run_failing_handover(&network, |step, state| {
        state.node(Role::Leader).flags.has_conductor_url = false;
        if step.result == "started" {
            state.node(Role::Leader).is_active = true;
        }
    });
    assert!(matches!(error, Error::RolledBack { .. }), "{error}");
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

#[test]
fn rollback_needs_attention_while_a_failed_start_can_still_take_effect() {
    for is_reachable in [true, false] {
        let network = Network::new();
        inject_fault(
            &network,
            "admin_startSequencer",
            Failure::BAD_GATEWAY,
            false,
        );
        let (error, _) = run_failing_handover(&network, |step, state| {
            state.node(Role::Leader).flags.has_conductor_url = false;
            // The new op-node stays at the block of the call, and would therefore accept it.
            state.cut_off(Role::Leader);
            if step.result == "started" && !is_reachable {
                state.gateway(Role::Leader.process()).outage = Some(Failure::BAD_GATEWAY);
            }
        });
        assert!(matches!(error, Error::RolledBack { .. }), "{error}");
        assert!(!error.is_refusal(), "{error}");
    }
}

#[test]
fn old_sequencer_that_starts_again_by_itself_is_reported() {
    let network = Network::new();
    let (error, _) = run_failing_handover(&network, |step, state| {
        state.node(Role::Single).is_active |= step.what == "first block";
    });
    assert!(!error.is_refusal(), "{error}");
    assert!(error.to_string().contains("admin_stopSequencer"), "{error}");
}

#[test]
fn old_sequencer_that_starts_during_the_wait_for_health_is_reported() {
    let network = Network::with(|state| {
        state.before("conductor_sequencerHealthy", |world| {
            world.servers[Role::Single.server()].node.is_active = true;
        });
    });
    let error = run_handover(&network, Role::Leader, LONG_TIMEOUT, LONG_TIMEOUT).unwrap_err();
    assert!(matches!(error, Error::Forked { .. }), "{error}");
    assert_eq!(network.state().paused(), [true; 2]);
}

#[test]
fn new_sequencer_that_stops_after_its_first_block_is_reported() {
    let network = Network::new();
    let (error, _) = run_failing_handover(&network, |step, state| {
        state.node(Role::Leader).is_active &= step.what != "first block";
    });
    assert!(
        matches!(error, Error::StoppedUnexpectedly { .. }),
        "{error}"
    );
    assert_handover_completes(&network, Role::Leader, "second attempt");
}

#[test]
fn old_sequencer_that_stops_after_the_rollback_is_reported() {
    let network = Network::new();
    let (error, _) = run_failing_handover(&network, |step, state| {
        state.node(Role::Leader).flags.has_conductor_url = false;
        state.node(Role::Single).is_active &= step.result != "started";
    });
    assert!(
        matches!(error, Error::StoppedUnexpectedly { .. }),
        "{error}"
    );
    assert!(!error.is_refusal());
}

#[test]
fn old_cluster_is_not_resumed_beside_the_new_sequencer_after_a_failed_pause() {
    // The single op-node is active already, and Raft has no head on which the cluster would start.
    let network = Network::with(|state| state.set_paused([false; 2]));
    network.state().inject(InjectedFault {
        call: RpcCall {
            phase: 0,
            role: Role::Follower,
            method: "conductor_pause".to_owned(),
        },
        fault: Failure::BAD_GATEWAY,
        takes_effect: false,
        is_permanent: false,
    });
    let error = run_handover(&network, Role::Single, LONG_TIMEOUT, SHORT_TIMEOUT).unwrap_err();
    assert!(!error.is_refusal(), "{error}");
    assert_eq!(network.state().paused(), [true, false], "{error}");
}

#[test]
fn handover_succeeds_if_gossip_takes_longer_than_a_block() {
    let network = Network::with(|state| state.node(Role::Leader).lag_ms = BLOCK_TIME_MS + 100);
    assert_handover_completes(&network, Role::Leader, "slow gossip");
}

#[test]
fn op_node_that_stops_responding_is_listed_as_not_checked() {
    let network = Network::new();
    let watcher = Meddler {
        network: &network,
        after_step: |step: &Step, state: &mut NetworkState<'_>| {
            if step.what == "first block" {
                state.reject(Role::Single, "admin_sequencerActive", "502 Bad Gateway", "");
            }
        },
        steps: Mutex::default(),
    };
    hand_over(
        &network.nodes(Role::Leader, LONG_TIMEOUT),
        LONG_TIMEOUTS,
        &watcher,
    )
    .unwrap();
    let steps = watcher.steps.into_inner().unwrap();
    assert!(
        steps
            .iter()
            .any(|step| step.what == "not checked" && step.url == network.url(Role::Single)),
        "{steps:?}"
    );
}

#[test]
fn stop_that_takes_effect_after_the_grace_period_is_rolled_back() {
    // The grace period is a quarter of the timeout, so it allows at most 21 queries.
    const QUERY_COUNT: usize = 28;
    let network = Network::new();
    inject_fault(&network, "admin_stopSequencer", Failure::BAD_GATEWAY, false);
    let result = thread::scope(|scope| {
        let handover =
            scope.spawn(|| run_handover(&network, Role::Leader, LONG_TIMEOUT, SHORT_TIMEOUT * 4));
        while !handover.is_finished() {
            thread::sleep(Duration::from_millis(30));
            let mut state = network.state();
            if state.calls().iter().filter(|call| call.phase == 1).count() >= QUERY_COUNT {
                state.node(Role::Single).is_active = false;
                break;
            }
        }
        handover.join().unwrap()
    });
    assert!(
        matches!(result, Err(Error::RolledBack { .. })),
        "{result:?}"
    );
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

#[test]
fn rollback_names_the_old_conductors_that_an_earlier_run_has_paused() {
    let network = Network::with_two_clusters();
    network.state().world.servers[Role::OldConductor.server()]
        .conductor
        .is_paused = true;
    let (error, _) = run_failing_handover(&network, |_, state| {
        state.node(Role::Leader).flags.has_conductor_url = false;
    });
    assert!(
        matches!(&error, Error::LeftPaused { urls, .. } if urls == network.old_conductor_url.as_slice()),
        "{error}"
    );
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

#[test]
fn status_after_a_rollback_ignores_the_abandoned_head() {
    let network = Network::with(|state| {
        state.set_heads([7, 5000]);
        state.node(Role::Single).flags.has_signing_key = false;
    });
    let status = SequencingStatus::query(&network.nodes(Role::Leader, LONG_TIMEOUT));
    assert!(matches!(status.chain, Some((..5000, true))), "{status:?}");
}

#[test]
fn handover_fails_but_resumes_if_leadership_moves_during_the_wait_for_health() {
    let network = Network::with(|state| {
        state.before("conductor_sequencerHealthy", |world| {
            let leader = Role::Leader.server();
            if world.servers[leader].node.is_active && world.is_raft_leader(leader) {
                world.transfer_leadership(leader, None).unwrap();
            }
        });
    });
    let error = run_handover(&network, Role::Leader, LONG_TIMEOUT, LONG_TIMEOUT).unwrap_err();
    assert!(matches!(error, Error::Unconfirmed { .. }), "{error}");
    assert_eq!(network.state().paused(), [false; 2]);
}
