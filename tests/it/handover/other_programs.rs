//! Tests of `handover` to a node that is not known to be op-node, or does not behave like it.

use op_conductor_init::handover::{Cause, Error};

use super::chain_progress::{run_failing_handover, run_failing_handover_with_witnesses};
use super::network::Role;
use super::{
    LONG_TIMEOUT, Network, assert_handover_completes, dry_run, run_handover, run_program,
    third_node,
};
use crate::common::simulated_cluster::Failure;

/// The errors for `rpc_modules` of kona-node, and of a gateway that allows few methods.
const MODULES_ERRORS: [&str; 2] = ["Method not found", "rpc method is not whitelisted"];

/// Returns a network in which the new node behaves like kona-node.
fn kona_network(modules_error: &'static str) -> Network {
    Network::with(|state| {
        state.node(Role::Leader).is_kona = true;
        state.reject(Role::Leader, "rpc_modules", "200 OK", modules_error);
    })
}

#[test]
fn leadership_fences_only_op_node() {
    for modules_error in MODULES_ERRORS {
        let network = kona_network(modules_error);
        // The node is stalled for now, so the absence of blocks proves nothing.
        network.state().before("admin_startSequencer", |world| {
            world.servers[Role::Leader.server()].node.is_client_down = true;
        });
        let (error, steps) =
            run_failing_handover_with_witnesses(&network, &third_node(&network), |step, state| {
                if step.result == "started" {
                    state.gateway(Role::Leader.process()).outage = Some(Failure::BAD_GATEWAY);
                }
            });
        assert!(matches!(error, Error::StateUnknown { .. }), "{error}");
        assert!(!network.state().had_two_sequencers());
        let mut before_stop = steps
            .iter()
            .take_while(|step| step.what != "admin_stopSequencer");
        assert!(before_stop.any(|step| step.what == "warning"), "{steps:?}");
    }
}

#[test]
fn op_node_whose_blocks_keep_arriving_is_not_fenced() {
    let network = Network::with(|state| state.node(Role::Leader).has_override = true);
    let (error, _) =
        run_failing_handover_with_witnesses(&network, &third_node(&network), |step, state| {
            if step.result == "started" {
                state.gateway(Role::Leader.process()).outage = Some(Failure::BAD_GATEWAY);
                state.catch_up_forever();
            }
        });
    assert!(matches!(error, Error::StateUnknown { .. }), "{error}");
    assert!(network.state().is_follower_leader(), "{error}");
    assert!(!network.state().had_two_sequencers());
}

#[test]
fn dry_run_warns_only_if_the_new_node_cannot_be_fenced() {
    for (network, expected) in [
        (Network::new(), false),
        (kona_network(MODULES_ERRORS[0]), true),
    ] {
        let mut args = network.handover_args();
        args.push(network.flag("witness", Role::ThirdNode));
        args.extend(["--dry-run", "--format=json"].map(str::to_owned));
        let report = run_program(&args).json();
        let steps = report["steps"].as_array().unwrap();
        assert_eq!(steps.iter().any(|step| step["what"] == "warning"), expected);
    }
}

#[test]
fn handover_to_the_node_of_a_follower_is_rolled_back() {
    let network = kona_network(MODULES_ERRORS[0]);
    network
        .state()
        .answer(Role::Conductor, "admin_sequencerActive", false.into());
    let (error, _) = run_failing_handover(&network, |_, _| {});
    assert!(
        matches!(&error, Error::RolledBack { cause, .. } if matches!(**cause, Cause::LeaderNotSequencing { .. })),
        "{error}"
    );
    assert_eq!(network.active_sequencers(), [Role::Single]);
    assert_eq!(network.state().paused(), [true; 2]);
}

#[test]
fn only_op_node_can_take_over_without_the_proxy_of_the_leader() {
    let networks = [Network::new(), kona_network(MODULES_ERRORS[0])];
    let [op_node, kona] = networks.each_ref().map(|network| {
        network
            .state()
            .reject(Role::Conductor, "admin_sequencerActive", "200 OK", "no");
        dry_run(&network.nodes(Role::Leader, LONG_TIMEOUT))
    });
    assert!(op_node.is_ok(), "{op_node:?}");
    assert!(matches!(kona, Err(Error::NoProxy { .. })), "{kona:?}");
    assert_handover_completes(&networks[0], Role::Leader, "no proxy");
}

#[test]
fn new_sequencer_is_not_started_if_the_old_leader_still_has_one() {
    let network = kona_network(MODULES_ERRORS[0]);
    network.state().make_cluster_active();
    network
        .state()
        .answer(Role::Conductor, "admin_sequencerActive", true.into());
    let error = run_handover(&network, Role::Single, LONG_TIMEOUT, LONG_TIMEOUT).unwrap_err();
    assert!(
        matches!(error, Error::WrongSequencerStopped { .. }),
        "{error}"
    );
    assert_eq!(network.state().starts(), []);
}

#[test]
fn sequencer_that_accepts_the_trial_start_is_stopped_again() {
    let network = Network::with(|state| {
        state.before("admin_startSequencer", |world| {
            world.servers[Role::Leader.server()].node.is_active = true;
        });
        state.answer(
            Role::Leader,
            "admin_startSequencer",
            serde_json::Value::Null,
        );
    });
    let error = dry_run(&network.nodes(Role::Leader, LONG_TIMEOUT)).unwrap_err();
    assert!(!error.is_refusal(), "{error}");
    assert_eq!(network.active_sequencers(), [Role::Single]);
}

#[test]
fn hint_for_kona_node_in_validator_mode_names_the_mode() {
    let network = kona_network(MODULES_ERRORS[0]);
    network.state().reject(
        Role::Leader,
        "admin_sequencerActive",
        "200 OK",
        "Method not found",
    );
    let stderr = run_program(&network.handover_args()).stderr;
    assert!(
        stderr.contains("--mode=Sequencer") && !stderr.contains("unreachable"),
        "{stderr}"
    );
}
