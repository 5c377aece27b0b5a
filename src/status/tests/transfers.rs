//! The halts that a transfer of leadership causes, and the faults that make one likely.

use super::builder::{ALL, Cluster, HEAD, check, ids, key, transfer_from_a_to};
use crate::status::cluster_status::{OptionalCheck, State};
use crate::status::next_step::{Action, Dependency};
use crate::status::observation::{Backend, ChainProgress, LogRelation, NoResponse, TransferKind};

const FIVE: [&str; 5] = ["a", "b", "c", "d", "e"];

fn without_op_nodes(cluster: Cluster, ids: &[&str]) -> Cluster {
    ids.iter().fold(cluster.unhealthy(ids), |cluster, id| {
        cluster.server(id, |server| {
            server.op_node = Backend::Failed(NoResponse::BackendError);
        })
    })
}

fn assumes_kind(cluster: &Cluster) -> bool {
    let not_checked = cluster.status().not_checked;
    not_checked
        .iter()
        .any(|entry| entry.check == OptionalCheck::TransferKind)
}

#[test]
fn unhealthy_voter_that_would_pass_leadership_back_leaves_no_tolerance() {
    let healthy = Cluster::with_voters(&FIVE);
    healthy.assert_tolerance(Some(2));
    assert!(!assumes_kind(&healthy));

    without_op_nodes(healthy.clone(), &["b"]).assert_tolerance(Some(0));
    assert!(assumes_kind(
        without_op_nodes(healthy.clone(), &["c"]).assert_tolerance(Some(1))
    ));
    // A voter that is down has a shorter log, and so is not chosen.
    healthy.unreachable("b").assert_tolerance(Some(1));
}

#[test]
fn round_robin_transfer_to_a_dead_voter_leaves_no_tolerance() {
    let cluster = Cluster::with_voters(&FIVE)
        .on_host("a")
        .local("a", |local| {
            local.transfer_kind = Some(TransferKind::RoundRobin);
        });
    cluster.clone().down("b").assert_tolerance(Some(0));
    assert!(!assumes_kind(
        cluster.clone().down("c").assert_tolerance(Some(1))
    ));
    without_op_nodes(cluster, &["b"]).assert_tolerance(Some(1));
}

#[test]
fn loop_between_two_voters_ends_with_a_pause_and_a_transfer() {
    let with_members = Cluster::healthy()
        .with_members_file()
        .halted()
        .op_node("c", |op_node| op_node.peer_count = Some(0));
    let by_url = Cluster::healthy().progress(ChainProgress::Unknown);
    let between_leaders = |cluster: &Cluster| cluster.clone().leader(None).rotating();
    for cluster in [
        between_leaders(&with_members),
        between_leaders(&by_url),
        with_members,
        by_url,
    ] {
        let cluster = without_op_nodes(cluster, &["a", "b"]).unhealthy(&ALL);
        let status = cluster.status();
        assert_eq!(
            (status.state, status.problems[0].id()),
            (State::Halted, "transfer_loop")
        );
        assert_eq!(status.problems[0].servers, ids(&["a", "b"]));
        cluster.assert_confirmed_step(Action::BreakTransferLoop {
            leader: key("a"),
            target: key("c"),
            target_address: "c:50050".to_owned(),
        });
    }
}

#[test]
fn rotation_among_equals_is_no_transfer_loop() {
    Cluster::healthy()
        .with_members_file()
        .halted()
        .unhealthy(&ALL)
        .rotating()
        .assert_state(
            State::Halted,
            &["leadership_rotating", "server_unhealthy", "chain_halted"],
        );
}

#[test]
fn idle_leader_is_replaced_although_its_op_node_is_back() {
    let cluster = Cluster::healthy()
        .with_members_file()
        .halted()
        .unhealthy(&ALL)
        .unreachable("b");
    assert_eq!(cluster.status().problems[0].id(), "transfer_stuck");
    cluster.assert_confirmed_step(transfer_from_a_to("c"));
}

#[test]
fn only_voter_is_restarted_once_its_op_node_is_back() {
    let cluster = Cluster::with_voters(&["a"]).halted().unhealthy(&["a"]);
    cluster.assert_confirmed_step(Action::RestartIdleLeader { server: key("a") });
    without_op_nodes(cluster, &["a"]).assert_step(check(&["a"], Dependency::OpNode));
}

#[test]
fn flag_that_may_precede_the_first_health_check_proves_no_stuck_transfer() {
    for version in [Some("v0.9.9"), Some("v0.0.1"), None] {
        let cluster = Cluster::healthy()
            .version(version)
            .with_members_file()
            .halted()
            .unhealthy(&ALL);
        cluster
            .assert_state(
                State::Halted,
                &["leader_not_sequencing", "server_unhealthy", "chain_halted"],
            )
            .assert_confirmed_step(transfer_from_a_to("b"));

        // A new op-conductor would start its sequencer on the last block of the log.
        let on_host = cluster.on_host("a");
        assert_eq!(on_host.status().problems[0].id(), "transfer_stuck");
        let status = on_host
            .log("a", Some(HEAD + 9), LogRelation::Ahead)
            .status();
        assert!(
            status
                .problems
                .iter()
                .all(|problem| problem.id() != "transfer_stuck")
        );
    }
}

#[test]
fn flags_that_may_precede_the_first_health_check_prove_no_loop() {
    let cluster = Cluster::healthy()
        .with_members_file()
        .halted()
        .behind("a", 9)
        .behind("b", 9)
        .unhealthy(&ALL);
    let upgraded = cluster.clone().version(Some("v0.9.9"));
    for (cluster, is_loop) in [
        (cluster, true),
        (upgraded.clone(), false),
        (upgraded.clone().rotating(), true),
        (without_op_nodes(upgraded, &["a", "b"]), true),
    ] {
        assert_eq!(
            cluster.status().problems[0].id() == "transfer_loop",
            is_loop
        );
    }
}
