//! Faults that begin after the preconditions were checked.

use op_conductor_init::handover::{Cause, Error, Step, Watcher, hand_over};

use super::chain_progress::{SHORT_TIMEOUTS, run_failing_handover};
use super::network::{BLOCK_TIME_MS, Role};
use super::{LONG_TIMEOUT, Network, assert_handover_completes};
use crate::common::simulated_cluster::{Block, Failure};

/// A watcher that sets both op-nodes back to block 5 once the handover knows their heads.
struct BlockLoss<'a>(&'a Network);

impl Watcher for BlockLoss<'_> {
    fn step(&self, _: &Step) {}

    fn progress(&self, activity: &str) {
        if activity.contains("no other sequencer") {
            self.0.state().set_heads([5, 5]);
        }
    }

    fn is_interrupted(&self) -> bool {
        false
    }
}

#[test]
fn halted_chain_is_not_continued_below_blocks_that_are_lost_meanwhile() {
    let network = Network::with(|state| {
        state.set_active([false; 2]);
        state.set_heads([7, 7]);
    });
    let nodes = network.nodes(Role::Leader, LONG_TIMEOUT);
    let error = hand_over(&nodes, SHORT_TIMEOUTS, &BlockLoss(&network)).unwrap_err();
    // The handover waits for block 7 to return, and does not take it for a later one.
    assert!(
        error.to_string().contains(&Block::initial(7).hash()),
        "{error}"
    );
    assert!(
        !matches!(error, Error::LeaderHasOtherBlock { .. }),
        "{error}"
    );
    assert_eq!(network.state().starts(), []);
}

#[test]
fn old_sequencer_is_not_restarted_below_the_new_op_node_after_a_lost_response() {
    let network = Network::new();
    // The old op-node stops, but loses its last two blocks, which the new one has received.
    network.state().intercept(|world, call, _| {
        (call.method == "admin_stopSequencer").then(|| {
            world.advance(3 * BLOCK_TIME_MS);
            let node = &mut world.servers[Role::Single.server()].node;
            node.is_active = false;
            node.lag_ms = u64::MAX;
            node.head = world
                .blocks
                .ancestor(node.head, node.head.number - 2)
                .unwrap();
            node.forget_received_blocks();
            Failure::Disconnect.into()
        })
    });
    let (error, _) = run_failing_handover(&network, |_, _| {});
    assert!(matches!(error, Error::Halted { .. }), "{error}");
    assert_eq!(network.state().starts(), []);
}

#[test]
fn stop_is_repeated_while_a_gateway_stays_overloaded() {
    let network = Network::new();
    network.state().intercept(|_, call, earlier| {
        let attempts = earlier.iter().filter(|other| other.method == call.method);
        (call.method == "admin_stopSequencer" && attempts.count() < 6)
            .then(|| Failure::Status("429 Too Many Requests").into())
    });
    assert_handover_completes(&network, Role::Leader, "six rejected stops");
}

#[test]
fn op_node_that_is_restarted_without_its_sequencer_is_named_as_the_cause() {
    let network = Network::new();
    let (error, _) = run_failing_handover(&network, |step, state| {
        if step.what == "admin_stopSequencer" {
            state.node(Role::Leader).flags.has_sequencer = false;
        }
    });
    assert!(
        error.hint().unwrap().contains("--sequencer.enabled"),
        "{error}"
    );
    assert!(
        matches!(&error, Error::RolledBack { cause, .. } if matches!(**cause, Cause::NotEnabled { .. })),
        "{error}"
    );
}

#[test]
fn silent_new_sequencer_is_not_confirmed_without_a_further_block() {
    let network = Network::new();
    network.state().intercept(|world, call, _| {
        let node = &mut world.servers[Role::Leader.server()].node;
        node.is_l1_down |= node.is_active && call.method == "conductor_sequencerHealthy";
        (node.is_l1_down && call.process == Role::Leader.process())
            .then(|| Failure::BAD_GATEWAY.into())
    });
    let (error, _) = run_failing_handover(&network, |_, _| {});
    assert!(matches!(error, Error::Unconfirmed { .. }), "{error}");
}
