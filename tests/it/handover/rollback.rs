//! Tests of when `handover` restarts the old sequencer after the new one has failed.

use std::thread;

use op_conductor_init::handover::{Cause, Error, hand_over};

use super::network::{InjectedFault, Role, RpcCall};
use super::{
    LONG_TIMEOUT, LONG_TIMEOUTS, Network, RunHandover, SHORT_TIMEOUT, TARGETS, Termination,
    Terminator, assert_handover_completes, assert_hint_starts_old_sequencer, commands_in,
    run_handover, run_witnessed_handover,
};
use crate::common::simulated_cluster::{Failure, Layout};

/// op-node waits for a block before it stops, unless its op-conductor is not the leader.
#[test]
fn stuck_new_sequencer_is_stopped_if_possible() {
    // An op-node without op-conductor cannot be stopped while it is stuck.
    let network = Network::ready_for(Role::Single);
    network.state().node(Role::Single).is_l1_down = true;
    let error = run_handover(&network, Role::Single, SHORT_TIMEOUT, SHORT_TIMEOUT).unwrap_err();
    assert!(matches!(error, Error::CannotStop { .. }), "{error}");
    assert_hint_starts_old_sequencer(&network, &error, Role::Leader);
    assert_eq!(
        network.active_sequencers(),
        [Role::Single],
        "the old one must not be started"
    );
    network.clear_faults();
    assert_handover_completes(&network, Role::Single, "the op-node is no longer stuck");

    // The leader's op-node can be stopped after a leadership transfer.
    let network = Network::with(|state| state.node(Role::Leader).is_l1_down = true);
    let error = run_handover(&network, Role::Leader, SHORT_TIMEOUT, SHORT_TIMEOUT).unwrap_err();
    assert!(matches!(error, Error::RolledBack { .. }), "{error}");
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

/// op-node publishes a block before its execution client imports it.
#[test]
fn stuck_new_sequencer_whose_client_is_down_is_not_fenced_without_a_witness() {
    let network = Network::with(|state| {
        state.intercept(|world, call, _| {
            let is_start = call.method == "admin_startSequencer" && !call.is_trial_start();
            world.servers[Role::Leader.server()].node.is_client_down |= is_start;
            None
        });
    });
    let error = run_handover(&network, Role::Leader, SHORT_TIMEOUT, SHORT_TIMEOUT).unwrap_err();
    assert!(
        matches!(error, Error::HaltedWithoutRollback { .. }),
        "{error}"
    );
    assert!(!network.state().is_follower_leader());
    assert_eq!(network.state().starts().len(), 1);
}

/// Runs a handover in which the new sequencer crashes or hangs right after its start, and returns
/// the error. A hanging sequencer could continue at any time.
fn fail_after_start(network: &Network, to: Role, fault: Failure, run: RunHandover) -> Error {
    let call = RpcCall {
        phase: 1,
        role: to,
        method: "admin_startSequencer".to_owned(),
    };
    network.state().inject(InjectedFault {
        call,
        fault,
        takes_effect: true,
        is_permanent: true,
    });

    // Only a hang needs the short timeout.
    let call_timeout = if fault == Failure::Crash {
        LONG_TIMEOUT
    } else {
        SHORT_TIMEOUT * 3
    };
    let error = run(network, to, call_timeout, SHORT_TIMEOUT * 3).unwrap_err();
    assert!(
        !network.state().had_two_sequencers(),
        "{to:?}, {fault:?}: {error}"
    );
    error
}

#[test]
fn failed_new_sequencer_loses_leadership_before_the_old_one_resumes() {
    for fault in [Failure::Crash, Failure::Hang] {
        let network = Network::ready_for(Role::Leader);
        let error = fail_after_start(&network, Role::Leader, fault, run_witnessed_handover);
        assert!(
            matches!(&error, Error::RolledBack { cause, .. } if matches!(**cause, Cause::Fenced { .. })),
            "{error}"
        );
        assert!(network.state().is_follower_leader());
        assert_eq!(network.active_sequencers(), [Role::Single], "{error}");

        network.clear_faults();
        assert_handover_completes(&network, Role::Leader, "second attempt");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs several loopback addresses")]
fn failed_new_sequencer_is_neither_fenced_nor_replaced_without_a_witness() {
    for fault in [Failure::Crash, Failure::Hang] {
        let network = Network::with_layout(Layout::SeparateHosts);
        let error = fail_after_start(&network, Role::Leader, fault, run_handover);
        assert_eq!(
            matches!(error, Error::HaltedWithoutRollback { .. }),
            fault == Failure::Crash,
            "{error}"
        );
        assert!(!error.is_refusal());
        assert!(
            error.to_string().starts_with("the chain is halted"),
            "{error}"
        );
        let [check, start] = commands_in(&error.to_string()).try_into().unwrap();
        assert!(check.contains("optimism_syncStatus"), "{error}");
        assert!(start.contains(network.url(Role::Single)), "{error}");
        assert!(!network.state().is_follower_leader());
        assert_eq!(network.state().starts().len(), 1);

        network.clear_faults();
        assert_handover_completes(&network, Role::Leader, "second attempt");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs several loopback addresses")]
fn failed_rollback_resumes_the_cluster_only_if_a_remote_port_is_closed() {
    for (layout, fault, old_resumes) in [
        (Layout::SeparateHosts, Failure::Crash, true),
        (Layout::Localhost, Failure::Crash, false),
        (Layout::SeparateHosts, Failure::Hang, false),
    ] {
        let network = Network::with_layout(layout);
        network.state().make_cluster_active();

        let error = fail_after_start(&network, Role::Single, fault, run_witnessed_handover);
        assert_eq!(
            matches!(error, Error::RolledBack { .. }),
            old_resumes,
            "{layout:?}, {fault:?}: {error}"
        );
        assert_eq!(
            network.active_sequencers().contains(&Role::Leader),
            old_resumes,
            "{error}"
        );
        let hint = error.hint().unwrap();
        assert!(
            old_resumes
                || matches!(error, Error::StateUnknown { .. })
                    && hint.contains("admin_startSequencer"),
            "{hint}"
        );
        assert_eq!(
            network.state().paused(),
            [!old_resumes; 2],
            "the op-conductors are resumed together with their sequencer"
        );

        network.clear_faults();
        assert_handover_completes(&network, Role::Single, "second attempt");
    }
}

#[test]
fn handover_is_rolled_back_if_no_peer_accepts_the_new_blocks() {
    for to in TARGETS {
        let network = Network::ready_for(to);
        network.state().node(to).flags.has_signing_key = false;
        let error =
            run_witnessed_handover(&network, to, LONG_TIMEOUT, SHORT_TIMEOUT * 3).unwrap_err();
        assert!(
            error.hint().unwrap().contains("--p2p.sequencer.key"),
            "{error}"
        );
        assert_eq!(network.active_sequencers(), [to.other_node()], "{error}");
    }
}

#[test]
fn unpaused_conductors_start_no_second_sequencer_after_a_rollback() {
    let network = Network::with(|state| state.set_paused([false; 2]));

    // Interrupt after two pauses, the stop and the start. By then, Raft may have stored a block of
    // the new sequencer.
    let watcher = Terminator::new(4, Termination::Signal);
    let outcome = hand_over(
        &network.nodes(Role::Leader, LONG_TIMEOUT),
        LONG_TIMEOUTS,
        &watcher,
    );
    thread::sleep(SHORT_TIMEOUT / 4);

    assert!(
        matches!(outcome, Err(Error::RolledBack { .. })),
        "{outcome:?}"
    );
    assert_eq!(network.active_sequencers(), [Role::Single]);
    assert_handover_completes(&network, Role::Leader, "second attempt");
}

#[test]
fn sequencer_managed_by_its_conductor_is_not_rolled_back() {
    let network = Network::with(|state| {
        state.make_cluster_active();
        state.node(Role::Leader).is_l1_down = true;
    });
    let error = run_handover(&network, Role::Leader, SHORT_TIMEOUT, SHORT_TIMEOUT).unwrap_err();
    assert!(matches!(error, Error::LeftActive { .. }), "{error}");
    assert_hint_starts_old_sequencer(&network, &error, Role::Single);
    assert_eq!(network.active_sequencers(), [Role::Leader]);
    let calls = &network.state().calls();
    assert!(
        !calls.iter().any(RpcCall::starts_or_stops_sequencer),
        "{calls:?}"
    );
}
