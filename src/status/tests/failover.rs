//! A server counts as a standby only if nothing that was seen prevents it from taking over.

use std::time::Duration;

use super::builder::{ALL, Cluster, HEAD, NOW, block};
use crate::rpc::NodeProgram;
use crate::status::cluster_status::{OptionalCheck, State};
use crate::status::observation::ServerKey;
use crate::status::observation::{
    Backend, Branches, ChainProgress, NoResponse, NodeApi, Pace, PortState,
};

fn five_voters() -> Cluster {
    Cluster::with_voters(&["a", "b", "c", "d", "e"]).with_members_file()
}

#[test]
fn one_voter_that_can_win_but_not_sequence_leaves_no_fault_tolerance() {
    for (cluster, problem) in [
        (five_voters().paused(&["e"]), "conductor_paused"),
        (five_voters().behind("e", 30), "op_node_behind"),
        (five_voters().forked("e"), "chain_forked"),
        (
            five_voters().op_node("e", |node| node.is_conductor_enabled = Some(false)),
            "conductor_disabled",
        ),
        (
            five_voters().op_node("e", |node| node.missing_apis = vec![NodeApi::Admin]),
            "admin_api_missing",
        ),
        (
            five_voters().server("e", |server| {
                server.member.as_mut().unwrap().address = "127.0.0.1:50050".to_owned();
            }),
            "wrong_raft_address",
        ),
    ] {
        cluster
            .assert_state(State::Degraded, &[problem])
            .assert_tolerance(Some(0));
        assert_eq!(
            cluster.status().problems[0].servers,
            [ServerKey::Id("e".to_owned())]
        );
    }
}

#[test]
fn unhealthy_voter_hands_leadership_on() {
    five_voters()
        .behind("e", 30)
        .unhealthy(&["e"])
        .assert_tolerance(Some(1));
}

#[test]
fn lag_is_measured_in_seconds_and_allows_for_slow_responses() {
    five_voters()
        .op_node("e", |node| {
            node.unsafe_head = block(HEAD - 10);
            node.unsafe_head.timestamp = NOW - 2;
        })
        .assert_state(State::Healthy, &[]);
    five_voters()
        .behind("e", 4)
        .op_node("a", |node| node.response_time = Duration::from_secs(6))
        .assert_state(State::Healthy, &[]);
}

#[test]
fn members_whose_addresses_resolve_to_one_endpoint_are_reported_only_on_a_members_host() {
    let mut cluster = Cluster::healthy();
    for id in ["b", "c"] {
        cluster = cluster.server(id, |server| {
            server.raft_endpoints = vec!["192.0.2.2:50050".parse().unwrap()];
        });
    }
    cluster.assert_state(State::Healthy, &[]);
    cluster
        .on_host("a")
        .assert_state(State::Degraded, &["wrong_raft_address"])
        .assert_tolerance(Some(0));
}

#[test]
fn name_that_resolves_to_the_ip_address_of_another_member_is_reported_from_any_host() {
    let endpoint = "192.0.2.2:50050";
    Cluster::healthy()
        .server("b", |server| {
            server.raft_endpoints = vec![endpoint.parse().unwrap()];
        })
        .server("c", |server| {
            server.raft_endpoints = vec![endpoint.parse().unwrap()];
            server.member.as_mut().unwrap().address = endpoint.to_owned();
        })
        .assert_state(State::Degraded, &["wrong_raft_address"])
        .assert_tolerance(Some(0));
}

#[test]
fn followers_must_reach_each_other() {
    Cluster::healthy()
        .on_host("b")
        .server("c", |server| server.raft_port = PortState::Unreachable)
        .assert_state(State::Degraded, &["raft_port_unreachable"])
        .assert_tolerance(Some(0));
}

#[test]
fn former_leader_is_a_second_sequencer_only_if_it_can_publish() {
    for (program, state) in [
        (NodeProgram::OpNode, State::Degraded),
        (NodeProgram::Unknown, State::Degraded),
        (NodeProgram::Other, State::SplitBrain),
    ] {
        let cluster = five_voters()
            .unreachable("e")
            .sequencing("e", Some(true))
            .op_node("e", |node| node.program = program);
        assert_eq!(cluster.status().state, state);
        assert_eq!(cluster.forked("e").status().state, State::SplitBrain);
    }
}

#[test]
fn leader_of_another_cluster_is_reported() {
    let cluster = Cluster::healthy().silent("c", NoResponse::OwnCluster, PortState::Open);
    cluster
        .assert_state(State::Degraded, &["own_cluster"])
        .assert_tolerance(Some(0));
    cluster
        .sequencing("c", Some(true))
        .assert_state(State::SplitBrain, &["multiple_sequencers", "own_cluster"]);
}

#[test]
fn lost_quorum_is_a_halt_if_every_op_node_is_stalled() {
    let cluster = Cluster::healthy()
        .with_members_file()
        .halted()
        .unreachable("a")
        .unreachable("b")
        .leader(None);
    assert_eq!(cluster.status().state, State::Halted);
}

#[test]
fn paused_leader_without_an_op_node_is_a_halt_unless_on_standby() {
    let cluster = Cluster::healthy()
        .progress(ChainProgress::Unknown)
        .paused(&["a"])
        .unhealthy(&["a"])
        .server("a", |server| {
            server.op_node = Backend::Failed(NoResponse::BackendError);
        });
    assert_eq!(cluster.status().state, State::Halted);
    assert_eq!(cluster.paused(&ALL).status().state, State::Unknown);
}

#[test]
fn old_head_is_judged_by_the_pace_and_not_by_a_gateways_clock() {
    let mut cluster = Cluster::healthy().op_node("a", |node| node.clock = Some(NOW + 600));
    cluster.0.chain.head_age_seconds = Some(600);
    cluster.0.chain.pace = Pace::Steady;
    cluster.assert_state(State::Healthy, &[]);
    cluster.0.chain.pace = Pace::Faster;
    cluster.assert_state(State::Degraded, &["catching_up"]);
    cluster.0.chain.pace = Pace::Slower;
    cluster.assert_state(State::Degraded, &["falling_behind"]);
}

#[test]
fn unhealthy_servers_get_a_cause_only_with_evidence() {
    for cluster in [Cluster::healthy(), Cluster::healthy().with_members_file()] {
        cluster
            .unhealthy(&["b", "c"])
            .assert_state(State::Degraded, &["server_unhealthy"]);
    }
    let cluster = five_voters().op_node("e", |node| node.missing_apis = vec![NodeApi::P2p]);
    cluster.assert_state(State::Healthy, &[]);
    cluster
        .unhealthy(&["e"])
        .assert_state(State::Degraded, &["p2p_disabled", "server_unhealthy"]);
}

#[test]
fn paused_former_leader_is_no_split_brain() {
    let cluster = five_voters().paused(&["e"]).sequencing("e", Some(true));
    cluster.assert_state(
        State::Degraded,
        &["conductor_paused", "follower_sequencing"],
    );
    assert_eq!(cluster.forked("e").status().state, State::SplitBrain);
}

#[test]
fn op_node_without_a_head_is_a_problem_despite_the_health_flag() {
    for (is_seen_sequencing, state, problems) in [
        (false, State::Degraded, &["op_node_without_head"][..]),
        (
            true,
            State::SplitBrain,
            &["multiple_sequencers", "op_node_without_head"],
        ),
    ] {
        five_voters()
            .server("e", |server| {
                server.op_node = Backend::Failed(NoResponse::NoHead { is_seen_sequencing });
            })
            .assert_state(state, problems)
            .assert_tolerance(Some(0));
    }
}

#[test]
fn unknown_branch_and_l1_head_are_listed_as_not_checked() {
    let mut cluster = five_voters()
        .on_host("a")
        .op_node("e", |node| node.l1_head = None);
    cluster.0.chain.branches = Branches::Unknown;
    let not_checked = cluster
        .assert_state(State::Healthy, &[])
        .status()
        .not_checked;
    let checks: Vec<_> = not_checked.iter().map(|entry| entry.check).collect();
    assert_eq!(
        checks,
        [
            OptionalCheck::L1,
            OptionalCheck::Branch,
            OptionalCheck::OtherRaftLogs,
            OptionalCheck::DiskSpeed
        ]
    );
    assert_eq!(not_checked[0].servers, ["e"]);
}
