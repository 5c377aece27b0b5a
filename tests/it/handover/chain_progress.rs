//! A handover never moves the chain backward, and never stops a sequencer that it did not start.

use std::sync::Mutex;
use std::thread;

use op_conductor_init::handover::{
    Cause, Error, SequencingStatus, Step, Timeouts, Watcher, hand_over,
};

use super::mock_state::{Fault, InjectedFault, NetworkState, Role, RpcCall, TICK, block_hash};
use super::{
    LONG_TIMEOUT, LONG_TIMEOUTS, MockNetwork, SHORT_TIMEOUT, Termination, Terminator,
    assert_handover_completes, run_handover, run_program,
};
use crate::common::command::format_output;
use crate::common::program::launcher;
use crate::fixtures::command_line::stderr_text;

const SHORT_TIMEOUTS: Timeouts = Timeouts {
    takeover: SHORT_TIMEOUT,
    health: SHORT_TIMEOUT,
};

/// A watcher that records the steps, and may change the network after each.
struct Meddler<'a, F> {
    network: &'a MockNetwork,
    after_step: F,
    steps: Mutex<Vec<Step>>,
}

impl<F: Fn(&Step, &mut NetworkState)> Watcher for Meddler<'_, F> {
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
    network: &MockNetwork,
    after_step: impl Fn(&Step, &mut NetworkState),
) -> (Error, Vec<Step>) {
    let watcher = Meddler {
        network,
        after_step,
        steps: Mutex::default(),
    };
    let nodes = network.nodes(Role::Leader, LONG_TIMEOUT);
    let error = hand_over(&nodes, SHORT_TIMEOUTS, &watcher).unwrap_err();
    (error, watcher.steps.into_inner().unwrap())
}

/// Returns a network in which `to` sequences at block 5000, and the other op-node stays at 1000.
fn network_with_lagging_old_node(to: Role) -> MockNetwork {
    MockNetwork::with(|state| {
        state.active = [to == Role::Single, to == Role::Leader];
        state.heads = [1000; 2];
        state.heads[to as usize] = 5000;
        state.unsigned_node = Some(to);
    })
}

fn assert_no_sequencer_was_touched(network: &MockNetwork) {
    let calls = network.state().calls.clone();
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
        assert!(matches!(error, Error::Silent { .. }), "{error}");
        assert!(!error.is_refusal());
        assert_no_sequencer_was_touched(&network);
    }
}

#[test]
fn sequencer_that_was_active_already_is_not_stopped_by_an_interruption() {
    let network = MockNetwork::with(|state| state.active = [false, true]);
    let watcher = Terminator::new(1, Termination::Signal);
    let nodes = network.nodes(Role::Leader, LONG_TIMEOUT);
    let error = hand_over(&nodes, LONG_TIMEOUTS, &watcher).unwrap_err();
    assert!(error.is_interrupted(), "{error}");
    assert_no_sequencer_was_touched(&network);
}

#[test]
fn higher_block_of_another_branch_does_not_confirm_the_handover() {
    let network = network_with_lagging_old_node(Role::Leader);
    network.state().heads[Role::Single as usize] = 9000;
    network.state().is_single_forked = true;
    let (error, _) = run_failing_handover(&network, |_, _| {});
    assert!(matches!(error, Error::Silent { .. }), "{error}");
    assert_no_sequencer_was_touched(&network);
}

#[test]
fn handover_is_confirmed_although_the_two_heads_never_match() {
    let network = MockNetwork::with(|state| state.is_catching_up = true);
    run_handover(&network, Role::Leader, LONG_TIMEOUT, LONG_TIMEOUT).unwrap();
    assert_eq!(network.active_sequencers(), [Role::Leader]);
}

#[test]
fn old_op_node_that_follows_far_behind_confirms_the_handover() {
    let network = MockNetwork::with(|state| state.unsigned_node = Some(Role::Leader));
    let watcher = Meddler {
        network: &network,
        // The new sequencer is far ahead when it is first queried, and one block has arrived.
        after_step: |step: &Step, state: &mut NetworkState| {
            if step.result == "started" {
                state.heads[Role::Leader as usize] += 100;
                state.heads[Role::Single as usize] += 1;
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
    let network = MockNetwork::with(|state| state.unsigned_node = Some(Role::Leader));
    // The steps are the stop, the start and the first block.
    let watcher = Terminator::new(3, Termination::Signal);
    let nodes = network.nodes(Role::Leader, LONG_TIMEOUT);
    let error = hand_over(&nodes, SHORT_TIMEOUTS, &watcher).unwrap_err();
    assert!(error.is_interrupted(), "{error}");
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

#[test]
fn error_shows_both_heads_and_the_commands_to_go_back() {
    let network = network_with_lagging_old_node(Role::Leader);
    let output = run_program(&network.handover_args());
    let stderr = stderr_text(&output);
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    let error_line = stderr.lines().find(|line| line.starts_with("error:"));
    assert!(
        error_line.is_some_and(|line| line.contains("block 50") && line.contains("block 1000")),
        "{stderr}"
    );

    let commands = commands_in(&stderr);
    let expected = [
        (Role::Conductor, "conductor_pause"),
        (Role::Follower, "conductor_pause"),
        (Role::Leader, "admin_stopSequencer"),
        (Role::Single, "admin_startSequencer"),
    ];
    assert_eq!(commands.len(), expected.len(), "{stderr}");
    for (command, (role, method)) in commands.iter().zip(expected) {
        assert!(
            command.contains(method) && command.contains(network.url(role)),
            "{stderr}"
        );
    }
}

#[test]
#[ignore = "extended: needs curl"]
fn commands_to_go_back_work_as_pasted() {
    let network = network_with_lagging_old_node(Role::Leader);
    network.state().make_cluster_active();
    let stderr = stderr_text(&run_program(&network.handover_args()));

    let script = commands_in(&stderr).join("\n");
    let output = launcher("sh").args(["-ec", &script]).output().unwrap();

    assert!(output.status.success(), "{}", format_output(&output));
    assert_eq!(network.active_sequencers(), [Role::Single]);
    assert_eq!(network.state().starts, [(Role::Single, 1000)]);
    assert!(!network.state().had_two_sequencers);
}

fn commands_in(stderr: &str) -> Vec<&str> {
    let lines = stderr.lines().map(str::trim_start);
    lines.filter(|line| line.starts_with("curl ")).collect()
}

#[test]
fn new_sequencer_is_not_stopped_for_an_op_node_below_the_halted_chain() {
    let network = network_with_lagging_old_node(Role::Leader);
    network.state().active = [false; 2];
    let (error, _) = run_failing_handover(&network, |_, _| {});
    assert!(matches!(error, Error::Silent { .. }), "{error}");
    assert!(
        !error.to_string().contains("admin_startSequencer"),
        "{error}"
    );
    assert_eq!(network.state().starts, [(Role::Leader, 5000)]);
    assert_eq!(network.active_sequencers(), [Role::Leader]);
}

#[test]
fn old_sequencer_is_not_started_below_a_head_that_was_seen_before() {
    let network = network_with_lagging_old_node(Role::Leader);
    network.state().active = [false; 2];
    // The new sequencer fails to start, although it has passed the checks.
    let (error, _) = run_failing_handover(&network, |_, state| {
        state.is_conductor_unreachable = true;
    });
    assert!(matches!(error, Error::Halted { .. }), "{error}");
    assert_eq!(network.state().starts, []);
}

#[test]
fn old_sequencer_is_not_restarted_below_its_own_last_block() {
    let network = MockNetwork::new();
    // The old op-node loses blocks right after its stop, and the new sequencer fails to start.
    let (error, _) = run_failing_handover(&network, |step, state| {
        if step.what == "admin_stopSequencer" {
            state.heads[Role::Single as usize] = 3;
            state.is_conductor_unreachable = true;
        }
    });
    assert!(matches!(error, Error::Halted { .. }), "{error}");
    assert_eq!(network.state().starts, []);
}

#[test]
fn rollback_names_the_blocks_that_it_abandons() {
    let network = MockNetwork::with(|state| state.unsigned_node = Some(Role::Leader));
    let last_new_block = Mutex::new(0);
    let (error, steps) = run_failing_handover(&network, |step, state| {
        if step.what == "admin_stopSequencer" {
            *last_new_block.lock().unwrap() = state.heads[Role::Leader as usize];
        }
    });

    let Error::Returned { cause, .. } = &error else {
        panic!("{error}");
    };
    assert!(matches!(**cause, Cause::Unpublished { .. }), "{error}");
    let (_, parent) = *network.state().starts.last().unwrap();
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
        let network = MockNetwork::with(|state| {
            state.active = [false; 2];
            state.heads = [105, 103];
            if !is_relation_known {
                state.reject(Role::Single, "optimism_outputAtBlock", "200 OK", "pruned");
            }
        });
        let (error, steps) = run_failing_handover(&network, |_, _| {});
        assert!(matches!(error, Error::Returned { .. }), "{error}");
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
        let network = MockNetwork::with(|state| {
            state.active = [false; 2];
            state.heads = heads;
            state.is_single_forked = true;
        });
        let (error, _) = run_failing_handover(&network, |_, _| {});
        assert!(matches!(error, Error::Diverged { .. }), "{error}");
        assert_eq!(commands_in(&error.to_string()).len(), 2, "{error}");
        assert_no_sequencer_was_touched(&network);
    }
}

#[test]
fn quiet_rollback_names_the_blocks_that_it_abandons() {
    let network = MockNetwork::with(|state| state.unsigned_node = Some(Role::Leader));
    let mut args = network.handover_args();
    args.push("--quiet".to_owned());
    let stderr = stderr_text(&run_program(&args));
    let (_, parent) = *network.state().starts.last().unwrap();
    assert!(
        stderr.contains(&format!("blocks {} to", parent + 1)) && stderr.contains("still publish"),
        "{stderr}"
    );
}

#[test]
fn restart_with_an_unknown_outcome_names_the_blocks_and_the_head_of_the_new_op_node() {
    let network = MockNetwork::with(|state| state.unsigned_node = Some(Role::Leader));
    network.state().injected_fault = Some(InjectedFault {
        call: RpcCall {
            phase: 3,
            role: Role::Single,
            method: "admin_startSequencer".to_owned(),
        },
        fault: Fault::Gateway,
        takes_effect: false,
        is_permanent: true,
    });
    let (error, steps) = run_failing_handover(&network, |_, _| {});

    assert!(
        steps.iter().any(|step| step.what == "abandoned"),
        "{steps:?}"
    );
    let Error::Unclear { block, .. } = error else {
        panic!("{error}");
    };
    let new_head = network.state().heads[Role::Leader as usize];
    assert_eq!(block.to_string(), block_hash(new_head));
}

/// Makes the first start or stop of a sequencer fail.
fn inject_fault(network: &MockNetwork, method: &str, fault: Fault, takes_effect: bool) {
    let (phase, role) = match method {
        "admin_stopSequencer" => (0, Role::Single),
        _ => (1, Role::Leader),
    };
    let method = method.to_owned();
    network.state().injected_fault = Some(InjectedFault {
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
    let network = MockNetwork::with(|state| state.completes_block_on_stop = true);
    inject_fault(&network, "admin_startSequencer", Fault::Crash, true);
    // The new sequencer has published a block before it crashed.
    let (error, _) = run_failing_handover(&network, |step, state| {
        if step.what == "admin_startSequencer" && state.starts.len() == 1 {
            state.heads[Role::Single as usize] += 1;
        }
    });
    assert!(matches!(error, Error::Returned { .. }), "{error}");
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

#[test]
fn stop_that_takes_effect_before_its_repetition_is_rolled_back() {
    let network = MockNetwork::new();
    let overloaded = Fault::GatewayError("503 Service Unavailable");
    inject_fault(&network, "admin_stopSequencer", overloaded, false);
    network.state().is_stop_pending = true;
    let (error, _) = run_failing_handover(&network, |_, _| {});
    assert!(matches!(error, Error::Returned { .. }), "{error}");
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

#[test]
fn start_that_takes_effect_after_the_rollback_is_undone() {
    let network = MockNetwork::new();
    inject_fault(&network, "admin_startSequencer", Fault::Gateway, false);
    let (error, _) = run_failing_handover(&network, |step, state| {
        state.is_conductor_unreachable = true;
        if step.result == "started" {
            state.active[Role::Leader as usize] = true;
        }
    });
    assert!(matches!(error, Error::Returned { .. }), "{error}");
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

#[test]
fn rollback_needs_attention_while_a_failed_start_can_still_take_effect() {
    for is_reachable in [true, false] {
        let network = MockNetwork::new();
        inject_fault(&network, "admin_startSequencer", Fault::Gateway, false);
        let (error, _) = run_failing_handover(&network, |step, state| {
            state.is_conductor_unreachable = true;
            // The new op-node stays at the block of the call, and would therefore accept it.
            state.is_leader_behind = true;
            if step.result == "started" && !is_reachable {
                state.unresponsive = Some((Role::Leader, Fault::Gateway));
            }
        });
        assert!(matches!(error, Error::Returned { .. }), "{error}");
        assert!(!error.is_refusal(), "{error}");
    }
}

#[test]
fn old_sequencer_that_starts_again_by_itself_is_reported() {
    let network = MockNetwork::new();
    let (error, _) = run_failing_handover(&network, |step, state| {
        state.active[Role::Single as usize] |= step.what == "first block";
    });
    assert!(!error.is_refusal(), "{error}");
    assert!(error.to_string().contains("admin_stopSequencer"), "{error}");
}

#[test]
fn old_sequencer_that_starts_during_the_wait_for_health_is_reported() {
    let network = MockNetwork::with(|state| state.starts_single_during_health_check = true);
    let error = run_handover(&network, Role::Leader, LONG_TIMEOUT, LONG_TIMEOUT).unwrap_err();
    assert!(matches!(error, Error::Forked { .. }), "{error}");
    assert_eq!(network.state().paused, [true; 2]);
}

#[test]
fn new_sequencer_that_stops_after_its_first_block_is_reported() {
    let network = MockNetwork::new();
    let (error, _) = run_failing_handover(&network, |step, state| {
        state.active[Role::Leader as usize] &= step.what != "first block";
    });
    assert!(
        matches!(error, Error::StoppedUnexpectedly { .. }),
        "{error}"
    );
    assert_handover_completes(&network, Role::Leader, "second attempt");
}

#[test]
fn old_sequencer_that_stops_after_the_rollback_is_reported() {
    let network = MockNetwork::new();
    let (error, _) = run_failing_handover(&network, |step, state| {
        state.is_conductor_unreachable = true;
        state.active[Role::Single as usize] &= step.result != "started";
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
    let network = MockNetwork::with(|state| state.paused = [false; 2]);
    network.state().injected_fault = Some(InjectedFault {
        call: RpcCall {
            phase: 0,
            role: Role::Follower,
            method: "conductor_pause".to_owned(),
        },
        fault: Fault::Gateway,
        takes_effect: false,
        is_permanent: false,
    });
    let error = run_handover(&network, Role::Single, LONG_TIMEOUT, SHORT_TIMEOUT).unwrap_err();
    assert!(!error.is_refusal(), "{error}");
    assert_eq!(network.state().paused, [true, false], "{error}");
}

#[test]
fn handover_succeeds_if_gossip_takes_longer_than_a_block() {
    let network = MockNetwork::with(|state| state.is_gossip_slow = true);
    assert_handover_completes(&network, Role::Leader, "slow gossip");
}

#[test]
fn op_node_that_stops_responding_is_listed_as_not_checked() {
    let network = MockNetwork::new();
    let watcher = Meddler {
        network: &network,
        after_step: |step: &Step, state: &mut NetworkState| {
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
    let network = MockNetwork::new();
    inject_fault(&network, "admin_stopSequencer", Fault::Gateway, false);
    let result = thread::scope(|scope| {
        let handover =
            scope.spawn(|| run_handover(&network, Role::Leader, LONG_TIMEOUT, SHORT_TIMEOUT * 4));
        while !handover.is_finished() {
            thread::sleep(TICK);
            let mut state = network.state();
            if state.calls.iter().filter(|call| call.phase == 1).count() >= QUERY_COUNT {
                state.active[Role::Single as usize] = false;
                break;
            }
        }
        handover.join().unwrap()
    });
    assert!(matches!(result, Err(Error::Returned { .. })), "{result:?}");
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

#[test]
fn rollback_names_the_old_conductors_that_an_earlier_run_has_paused() {
    let network = MockNetwork::with_two_clusters();
    network.state().old_conductor_paused = Some(true);
    let (error, _) = run_failing_handover(&network, |_, state| {
        state.is_conductor_unreachable = true;
    });
    assert!(
        matches!(&error, Error::LeftPaused { urls, .. } if urls == network.old_conductor_url.as_slice()),
        "{error}"
    );
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

#[test]
fn status_after_a_rollback_ignores_the_abandoned_head() {
    let network = MockNetwork::with(|state| {
        state.heads = [7, 5000];
        state.unsigned_node = Some(Role::Single);
    });
    let status = SequencingStatus::query(&network.nodes(Role::Leader, LONG_TIMEOUT));
    assert!(matches!(status.chain, Some((..5000, true))), "{status:?}");
}
