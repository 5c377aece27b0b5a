//! Makes each RPC call of a handover fail in each way, and ends a handover after each step.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;

use op_conductor_init::handover::{Error, hand_over};

use super::network::{InjectedFault, Role, RpcCall};
use super::{
    LONG_TIMEOUT, LONG_TIMEOUTS, Network, RunHandover, SHORT_TIMEOUT, TARGETS, Termination,
    Terminator, assert_handover_completes, run_handover, run_witnessed_handover,
};
use crate::common::for_each_concurrently;
use crate::common::simulated_cluster::Failure;

/// The RPC methods that change the state of a server.
const MUTATING_METHODS: [&str; 4] = [
    "admin_stopSequencer",
    "admin_startSequencer",
    "conductor_pause",
    "conductor_resume",
];
/// The cases spend most of their time waiting, so many can run in parallel.
const WORKER_COUNT: usize = 20;

/// Starts a network that is ready for a handover to the given op-node.
type StartNetwork = fn(Role) -> Network;

/// Returns the faults to inject, for each call that a successful handover makes.
fn enumerate_faults(to: Role, start_network: StartNetwork) -> Vec<InjectedFault> {
    let network = start_network(to);
    run_handover(&network, to, LONG_TIMEOUT, LONG_TIMEOUT).unwrap();
    let calls: BTreeSet<RpcCall> = network.state().calls().iter().cloned().collect();
    let has_two_clusters = calls.iter().any(|call| call.role == Role::OldConductor);

    let mut faults = Vec::new();
    for call in calls {
        let is_mutating = MUTATING_METHODS.contains(&call.method.as_str());
        // The tests with one cluster already cover the queries to the other servers.
        if has_two_clusters && !is_mutating && call.role != Role::OldConductor {
            continue;
        }

        for fault in [
            Failure::REFUSED,
            Failure::BAD_GATEWAY,
            Failure::GatewayError("200 OK"),
            Failure::GatewayError("429 Too Many Requests"),
            Failure::GatewayError("503 Service Unavailable"),
            Failure::Disconnect,
            Failure::Hang,
        ] {
            let transient = InjectedFault {
                call: call.clone(),
                fault,
                takes_effect: false,
                is_permanent: false,
            };
            if fault == Failure::REFUSED {
                faults.push(transient);
            } else if is_mutating {
                faults.push(transient.clone());
                faults.push(InjectedFault {
                    takes_effect: true,
                    ..transient.clone()
                });
                faults.push(InjectedFault {
                    takes_effect: true,
                    is_permanent: true,
                    ..transient
                });
            } else if fault == Failure::Hang {
                faults.push(transient.clone());
                faults.push(InjectedFault {
                    is_permanent: true,
                    ..transient
                });
            }
        }
    }
    faults
}

/// Asserts that a handover with one fault is safe, that its result tells which op-node is active,
/// and that a second handover completes.
fn assert_fault_is_safe(
    to: Role,
    start_network: StartNetwork,
    injected: &InjectedFault,
    run: RunHandover,
) {
    let network = start_network(to);
    network.state().inject(injected.clone());

    // Only a hang needs the short timeout. On a loaded host, other calls may then time out too.
    let hangs = injected.fault == Failure::Hang;
    let call_timeout = if hangs { SHORT_TIMEOUT } else { LONG_TIMEOUT };
    let outcome = run(&network, to, call_timeout, SHORT_TIMEOUT * 2);

    let active = network.active_sequencers();
    let had_two_sequencers = network.state().had_two_sequencers();
    let error = outcome.as_ref().err().map(ToString::to_string);
    let case = format!("to {to:?}, {injected:?}: {error:?}");
    assert!(!had_two_sequencers, "{case}: two op-nodes sequenced");
    match &outcome {
        Ok(_) | Err(Error::Incomplete { .. }) => assert_eq!(active, [to], "{case}"),
        // A call that times out on a loaded host can cost the evidence for a rollback.
        Err(Error::LeftActive { .. }) if hangs => assert_eq!(active, [to], "{case}"),
        Err(
            Error::StateUnknown { .. }
            | Error::Halted { .. }
            | Error::HaltedWithoutRollback { .. }
            | Error::CannotStop { .. },
        ) => {
            assert!(
                injected.is_permanent || hangs,
                "{case}: the active sequencer could have been determined"
            );
        }
        Err(_) => assert_eq!(active, [to.other_node()], "{case}"),
    }

    if matches!(
        outcome,
        Err(Error::Aborted { .. } | Error::RolledBack { .. })
    ) {
        assert!(
            !network.state().is_paused_for(to.other_node()),
            "{case}: the error does not mention the paused op-conductors"
        );
    }

    network.clear_faults();
    assert_handover_completes(&network, to, &case);
}

/// Runs [`assert_fault_is_safe`] for every fault, in parallel.
fn assert_all_faults_are_safe(to: Role, start_network: StartNetwork) {
    let faults = enumerate_faults(to, start_network);
    assert!(faults.len() > 60, "only {} faults were found", faults.len());

    for_each_concurrently(&faults, WORKER_COUNT, |fault| {
        assert_fault_is_safe(to, start_network, fault, run_handover);
        // A new op-node that no longer responds is replaced only with a witness.
        if fault.is_permanent && fault.call.role == to {
            assert_fault_is_safe(to, start_network, fault, run_witnessed_handover);
        }
    });
}

#[test]
#[ignore = "extended: tries every fault of every call"]
fn migration_is_safe_if_any_call_fails() {
    assert_all_faults_are_safe(Role::Leader, Network::ready_for);
}

#[test]
#[ignore = "extended: tries every fault of every call"]
fn rollback_is_safe_if_any_call_fails() {
    assert_all_faults_are_safe(Role::Single, Network::ready_for);
}

#[test]
#[ignore = "extended: tries every fault of every call"]
fn handover_between_clusters_is_safe_if_any_call_fails() {
    assert_all_faults_are_safe(Role::Leader, |_| Network::with_two_clusters());
}

/// Asserts that the right op-node is active after a handover was ended at `step`, and that a second
/// handover completes.
fn assert_termination_is_safe(to: Role, step: usize, termination: Termination) {
    let network = Network::ready_for(to);
    let watcher = Terminator::new(step, termination);
    let case = format!("to {to:?}, {termination:?} at step {step}");

    let outcome = catch_unwind(AssertUnwindSafe(|| {
        hand_over(&network.nodes(to, LONG_TIMEOUT), LONG_TIMEOUTS, &watcher)
    }));

    match outcome {
        Ok(Ok(_) | Err(Error::Incomplete { .. })) => {
            assert_eq!(network.active_sequencers(), [to], "{case}");
        }
        Ok(Err(error)) => assert_eq!(
            network.active_sequencers(),
            [to.other_node()],
            "{case}: {error}"
        ),
        Err(_) => assert_eq!(termination, Termination::Kill, "{case}"),
    }
    assert_handover_completes(&network, to, &case);
}

#[test]
fn signal_resumes_the_old_sequencer_and_a_killed_handover_can_be_completed() {
    thread::scope(|scope| {
        for to in TARGETS {
            for step in 0..8 {
                for termination in [Termination::Kill, Termination::Signal] {
                    scope.spawn(move || assert_termination_is_safe(to, step, termination));
                }
            }
        }
    });
}
