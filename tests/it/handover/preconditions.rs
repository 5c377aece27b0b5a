//! Tests of the checks that `handover` makes before it changes anything.

use op_conductor_init::handover::nodes::{Conductor, OpNode};
use op_conductor_init::handover::{Cause, Error, Nodes};
use serde_json::{Value, json};

use super::network::{CONDUCTOR_ARG, FOLLOWER_ARG, FROM_ARG, NetworkState, Role, RpcCall, TO_ARG};
use super::{LONG_TIMEOUT, Network, SHORT_TIMEOUT, dry_run, run_handover, run_program};
use crate::common::simulated_cluster::Block;

/// Asserts that a handover and its dry run are refused with `expected_hint` after `change`, without
/// starting or stopping a sequencer. Returns the error.
fn assert_refused(expected_hint: &str, change: impl FnOnce(&mut NetworkState<'_>)) -> Error {
    let network = Network::with(change);
    let active_before = network.active_sequencers();

    let dry_run_error = dry_run(&network.nodes(Role::Leader, LONG_TIMEOUT)).unwrap_err();
    let error = run_handover(&network, Role::Leader, LONG_TIMEOUT, SHORT_TIMEOUT).unwrap_err();
    assert_eq!(dry_run_error.hint(), error.hint());

    assert!(
        error.hint().unwrap().contains(expected_hint),
        "{error}: {:?}",
        error.hint()
    );
    assert_eq!(network.active_sequencers(), active_before, "{error}");
    let calls = &network.state().calls();
    assert!(
        !calls.iter().any(RpcCall::starts_or_stops_sequencer),
        "{error}: {calls:?}"
    );
    error
}

/// Returns the rollup configuration of a chain that begins with the block `genesis`.
fn rollup_config(genesis: u64, block_seconds: u64) -> Value {
    let hash = Block::initial(genesis).hash();
    json!({"genesis": {"l2": {"hash": hash, "number": 0}}, "block_time": block_seconds})
}

#[test]
fn failed_precondition_is_refused_before_anything_changes() {
    let error = assert_refused("URL", |state| {
        state.answer(
            Role::Conductor,
            "optimism_rollupConfig",
            rollup_config(9, 1),
        );
    });
    assert!(matches!(error, Error::OtherChain { .. }), "{error:?}");

    let error = assert_refused("--execution.rpc", |state| {
        state.reject(
            Role::Conductor,
            "eth_getBlockByNumber",
            "200 OK",
            "401 Unauthorized",
        );
    });
    assert!(
        matches!(error, Error::ExecutionClientUnreachable { .. }),
        "{error:?}"
    );

    let error = assert_refused("--conductor.rpc", |state| {
        state.node(Role::Leader).flags.has_conductor_url = false;
    });
    assert!(
        matches!(error, Error::NewNodeCannotStart { .. }),
        "{error:?}"
    );

    let error = assert_refused("`member transfer`", |state| {
        state.world.clusters[0].leader = Some(Role::Follower.server());
    });
    assert!(
        matches!(&error, Error::NotLeader { leader, .. } if leader == "c"),
        "{error:?}"
    );

    let error = assert_refused("admin_stopSequencer", |state| state.set_active([true; 2]));
    assert!(matches!(error, Error::BothActive { .. }), "{error:?}");

    let error = assert_refused("conductor_sequencerHealthy", |state| {
        state.make_unhealthy(Role::Follower);
    });
    assert!(matches!(error, Error::Unhealthy { .. }), "{error:?}");

    let error = assert_refused("`handover`", |state| {
        state.node(Role::Single).is_l1_down = true;
    });
    assert!(
        matches!(&error, Error::Aborted { cause, .. } if matches!(**cause, Cause::NoBlock { .. })),
        "{error:?}"
    );

    let error = assert_refused("--from", |state| {
        state.set_active([false; 2]);
        state.start_third_sequencer();
    });
    assert!(matches!(error, Error::OtherSequencer), "{error:?}");

    let error = assert_refused("p2p", |state| state.cut_off(Role::Leader));
    assert!(
        matches!(&error, Error::Aborted { cause, .. } if matches!(**cause, Cause::Behind { .. })),
        "{error:?}"
    );
}

#[test]
fn refusal_after_pausing_names_the_paused_conductors() {
    let network = Network::with(|state| {
        state.set_active([false; 2]);
        state.start_third_sequencer();
        state.set_paused([true, false]);
    });

    let error = run_handover(&network, Role::Leader, LONG_TIMEOUT, SHORT_TIMEOUT).unwrap_err();

    assert_eq!(network.state().paused(), [true; 2]);
    assert!(
        matches!(&error, Error::LeftPaused { urls, .. } if urls == &[network.url(Role::Follower)]),
        "{error:?}"
    );
    let text = error.to_string();
    assert!(
        !text.contains("nothing was changed") && text.contains("conductor_resume"),
        "{text}"
    );
    assert!(error.is_refusal());
}

/// Asserts that the command is refused with the hint of `expected` if the argument at
/// `duplicate_arg` is any spelling of the URL at `original_arg`.
fn assert_duplicate_is_refused(
    network: &Network,
    original_arg: usize,
    duplicate_arg: usize,
    expected: &Error,
) {
    let mut args = network.handover_args();
    let url = args[original_arg].clone();
    for spelling in [
        url.clone(),
        format!("{url}/"),
        url.replace("127.0.0.1", "LocalHost"),
        url.replace("127.0.0.1", "[::1]"),
    ] {
        args[duplicate_arg] = spelling;
        run_program(&args)
            .expect_exit(1)
            .expect_in_stderr(&expected.hint().unwrap());
    }
}

#[test]
fn duplicate_server_is_detected_in_any_spelling_of_its_url() {
    let network = Network::new();
    assert_duplicate_is_refused(
        &network,
        FROM_ARG,
        TO_ARG,
        &Error::SameOpNode { url: String::new() },
    );
    assert_duplicate_is_refused(
        &network,
        CONDUCTOR_ARG,
        FOLLOWER_ARG,
        &Error::DuplicateConductor { url: String::new() },
    );
    assert_eq!(network.state().calls(), [], "no server is queried");
}

#[test]
fn wrong_kind_of_server_at_a_url_is_reported() {
    let network = Network::new();
    let nodes = network.nodes(Role::Leader, LONG_TIMEOUT);

    let to = OpNode::new(network.endpoint(Role::Conductor), LONG_TIMEOUT);
    let error = dry_run(&Nodes {
        to,
        ..nodes.clone()
    })
    .unwrap_err();
    assert!(
        matches!(
            error,
            Error::OtherProgram {
                expected: "an op-node",
                found: "an op-conductor",
                ..
            }
        ),
        "{error}"
    );

    let conductors = vec![Conductor::new(network.endpoint(Role::Leader), LONG_TIMEOUT)];
    let error = dry_run(&Nodes {
        conductors,
        ..nodes
    })
    .unwrap_err();
    assert!(
        matches!(
            error,
            Error::OtherProgram {
                expected: "an op-conductor",
                found: "an op-node",
                ..
            }
        ),
        "{error}"
    );
}

#[test]
fn op_node_without_sequencer_enabled_is_refused() {
    let network = Network::ready_for(Role::Single);
    network.state().node(Role::Single).flags.has_sequencer = false;
    let error = dry_run(&network.nodes(Role::Single, LONG_TIMEOUT)).unwrap_err();
    assert!(
        error.hint().unwrap().contains("--sequencer.enabled"),
        "{error}"
    );
    assert_eq!(network.active_sequencers(), [Role::Leader], "{error}");
}

#[test]
fn dry_run_lists_the_calls_without_making_them() {
    let network = Network::new();
    let calls: Vec<&str> = dry_run(&network.nodes(Role::Leader, LONG_TIMEOUT))
        .unwrap()
        .into_iter()
        .map(|(_, call)| call)
        .collect();
    let expected = [
        "admin_stopSequencer",
        "admin_startSequencer",
        "optimism_outputAtBlock",
        "conductor_resume",
        "conductor_resume",
    ];
    assert_eq!(calls, expected);

    let received = &network.state().calls();
    assert!(
        received
            .iter()
            // This call of the plan is a query, which the checks may use too.
            .filter(|call| call.method != "optimism_outputAtBlock")
            .all(|call| !expected.contains(&call.method.as_str())),
        "{received:?}"
    );
}

#[test]
fn stalled_sequencer_that_a_leader_reports_prevents_the_handover() {
    for (to, is_single_active) in [
        (Role::Single, false),
        (Role::Single, true),
        (Role::Leader, false),
    ] {
        let network = Network::with(|state| {
            state.set_active([is_single_active, false]);
            state.answer(Role::Conductor, "admin_sequencerActive", true.into());
        });
        let error = run_handover(&network, to, LONG_TIMEOUT, SHORT_TIMEOUT).unwrap_err();
        assert!(matches!(error, Error::ThirdSequencer { .. }), "{error}");
        assert_eq!(error.is_refusal(), !is_single_active);
        assert_eq!(network.state().starts(), []);
    }
}

#[test]
fn halted_chain_is_not_continued_below_the_head_that_a_leader_reports() {
    let error = assert_refused("--from", |state| {
        state.set_active([false; 2]);
        let head = json!({"number": 10, "hash": Block::initial(10).hash(), "timestamp": 0});
        state.answer(
            Role::Conductor,
            "optimism_syncStatus",
            json!({"unsafe_l2": head}),
        );
    });
    assert!(
        matches!(error, Error::LeaderHasOtherBlock { .. }),
        "{error}"
    );
}

#[test]
fn dry_run_of_an_incomplete_handover_fails_if_an_op_node_lags() {
    for (active, heads) in [([false, false], [5000, 7]), ([false, true], [7, 5000])] {
        let network = Network::with(|state| {
            state.set_active(active);
            state.set_heads(heads);
            state.node(Role::Leader).flags.has_signing_key = false;
        });
        let error = dry_run(&network.nodes(Role::Leader, LONG_TIMEOUT)).unwrap_err();
        assert!(
            matches!(
                error,
                Error::NewNodeCannotStart { .. } | Error::LeftActive { .. }
            ),
            "{error}"
        );
        assert_eq!(network.state().active(), active);
    }
}

#[test]
fn absurd_block_time_is_an_error() {
    let network = Network::with(|state| {
        for role in [Role::Single, Role::Leader, Role::Conductor] {
            state.answer(role, "optimism_rollupConfig", rollup_config(0, u64::MAX));
        }
    });
    run_program(&network.handover_args()).expect_exit(2);
}
