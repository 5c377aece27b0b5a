//! Flags that are missing, or that were copied from another server.

use std::time::Duration;

use super::builder::{Cluster, check, ids};
use crate::cluster::LoopbackListener;
use crate::status::cluster_status::State;
use crate::status::cluster_view::ClusterView;
use crate::status::durability::is_unsafe_interval_too_long;
use crate::status::next_step::{Action, Dependency, Runbook, choose_next_step, is_safe};
use crate::status::notes::{Note, find_notes};
use crate::status::observation::{
    AddressConflict, AnnouncedAddress, BackendHost, NodeApi, SharedOpNode,
};

fn without_conductor_flag(cluster: Cluster) -> Cluster {
    cluster.op_node("b", |op_node| op_node.is_conductor_enabled = Some(false))
}

fn without_admin_api(cluster: Cluster) -> Cluster {
    cluster.op_node("b", |op_node| {
        op_node.missing_apis = vec![NodeApi::Admin];
        op_node.is_conductor_enabled = None;
        op_node.is_sequencing = None;
    })
}

#[test]
fn address_conflict_is_not_blamed_on_the_urls() {
    Cluster::healthy()
        .server("b", |server| {
            server.has_wrong_url = true;
            server.address_conflict = Some(AddressConflict {
                address: AnnouncedAddress::Listed("c:50050".to_owned()),
                owner: "c".to_owned(),
            });
        })
        .server("c", |server| server.has_wrong_url = true)
        .assert_state(State::Degraded, &["raft_address_conflict"])
        .assert_tolerance(Some(0))
        .assert_step(Action::FollowRunbook(Runbook::AddressConflict));
}

#[test]
fn sequencer_that_may_be_the_leaders_is_not_stopped() {
    for (host, action) in [
        (
            BackendHost::Own,
            Action::StopSequencers {
                servers: ids(&["b"]),
            },
        ),
        (BackendHost::Separate, check(&["b"], Dependency::OpNodeUrl)),
    ] {
        Cluster::healthy()
            .on_host("b")
            .sequencing("b", Some(true))
            .server("b", |server| server.op_node_host = Some(host))
            .assert_state(State::SplitBrain, &["multiple_sequencers"])
            .assert_step(action);
    }
}

#[test]
fn follower_that_may_control_the_leaders_op_node_is_not_resumed() {
    let paused = Cluster::healthy().on_host("b").paused(&["b"]);
    let shared = paused.clone().server("b", |server| {
        server.shared_op_node = Some(SharedOpNode::SameEndpoint("a".to_owned()));
    });
    let own = paused.sequencing("b", Some(true));
    let separate = own.clone().server("b", |server| {
        server.op_node_host = Some(BackendHost::Separate);
    });
    separate.assert_step(check(&["b"], Dependency::OpNodeUrl));

    let resume = Action::ResumeConductors {
        servers: ids(&["b"]),
    };
    for (cluster, expected) in [(own, true), (separate, false), (shared, false)] {
        let view = ClusterView::new(&cluster.0);
        assert_eq!(is_safe(&view, &cluster.status(), &resume), expected);
    }
}

#[test]
fn execution_client_on_another_members_host_is_only_noted() {
    for (host, note_count) in [
        (BackendHost::Own, 0),
        (BackendHost::Separate, 0),
        (BackendHost::Member("a".to_owned()), 1),
    ] {
        let cluster = Cluster::healthy()
            .on_host("b")
            .server("b", |server| server.client_host = Some(host));
        cluster.assert_state(State::Healthy, &[]);
        assert_eq!(find_notes(&cluster.0, &cluster.status()).len(), note_count);
    }
}

#[test]
fn log_in_an_unknown_format_is_a_note() {
    let cluster = Cluster::healthy().on_host("a").local("a", |local| {
        local.log = None;
        local.has_unknown_head = true;
    });
    cluster.assert_state(State::Healthy, &[]);
    let notes = find_notes(&cluster.0, &cluster.status());
    assert_eq!(notes, [Note::UnknownHead { ids: vec!["a"] }]);
}

#[test]
fn missing_flag_is_reported_after_op_conductor_has_exited() {
    let exited = Cluster::healthy().on_host("b").stopped("b");
    for (cluster, id) in [
        (without_conductor_flag(exited.clone()), "conductor_disabled"),
        (without_admin_api(exited), "admin_api_missing"),
    ] {
        cluster
            .assert_state(State::Degraded, &[id, "server_down"])
            .assert_step(check(&["b"], Dependency::OpNodeFlags));
        assert_eq!(find_notes(&cluster.0, &cluster.status()), []);
    }
}

#[test]
fn missing_flag_of_a_possible_sequencer_is_only_noted() {
    let alone = Cluster::healthy()
        .on_host("b")
        .stopped("b")
        .unreachable("a")
        .unreachable("c")
        .sequencing("b", Some(true));
    for cluster in [
        without_conductor_flag(alone.clone()),
        without_admin_api(alone),
    ] {
        cluster.assert_state(State::Degraded, &["server_down", "server_unreachable"]);
        let notes = find_notes(&cluster.0, &cluster.status());
        assert!(matches!(notes[..], [Note::MissingFlag(_)]), "{notes:?}");
    }
}

#[test]
fn unsafe_interval_may_be_ten_seconds_or_five_block_times() {
    for (block_seconds, longest) in [(None, 10), (Some(1), 10), (Some(2), 10), (Some(12), 60)] {
        let block_time = block_seconds.map(Duration::from_secs);
        assert!(!is_unsafe_interval_too_long(longest, block_time));
        assert!(is_unsafe_interval_too_long(longest + 1, block_time));
    }
}

#[test]
fn loopback_address_degrades_the_cluster_but_does_not_explain_a_halt() {
    Cluster::healthy()
        .advertising_loopback(&["a", "b"])
        .assert_state(State::Degraded, &["loopback_advertised"])
        .assert_step(Action::FollowRunbook(Runbook::LoopbackAddress));

    let halted = Cluster::healthy().halted();
    let with_fault = halted.clone().advertising_loopback(&["a", "b"]);
    assert_eq!(
        with_fault.status().main_problem(),
        halted.status().main_problem()
    );
    assert_eq!(
        choose_next_step(&with_fault.0, &with_fault.status()),
        choose_next_step(&halted.0, &halted.status())
    );
}

#[test]
fn raft_port_on_loopback_explains_a_halt_without_a_leader() {
    let on_loopback = Cluster::healthy().server("a", |server| {
        server.loopback_listener = Some(LoopbackListener([127, 0, 1, 1].into()));
    });
    // The name may have changed since op-conductor started.
    on_loopback.assert_state(State::Healthy, &[]);

    let halted = on_loopback
        .on_host("a")
        .halted()
        .leader(None)
        .down("b")
        .down("c");
    let status = halted.status();
    assert_eq!(status.main_problem().unwrap().id(), "raft_port_on_loopback");
    halted.assert_confirmed_step(Action::FollowRunbook(Runbook::LoopbackListener));
}
