//! Situations in which a server fails, or cannot be seen.

use super::builder::{ALL, Cluster, NOW, block, check, ids, key, transfer_from_a_to, voter};
use crate::host::{Freeze, StartupStage, Supervisor, UnitActivity};
use crate::raft::Suffrage;
use crate::status::cluster_status::{MemberKind, NotChecked, OptionalCheck, RaftRole, State};
use crate::status::next_step::{Action, Dependency, KeepRunningReason, Runbook};
use crate::status::observation::{
    Backend, ChainProgress, DeletedDatabases, DeletedState, Identity, LogRelation, NoResponse,
    PortState, ServerKey, StateCondition,
};

fn read_unit_log(server: &str) -> Action {
    Action::ReadConductorLog {
        servers: ids(&[server]),
        unit: Some("op-conductor".to_owned()),
    }
}

fn not_checked(check: OptionalCheck, ids: &[&str]) -> NotChecked {
    let servers = ids.iter().map(ToString::to_string).collect();
    NotChecked { check, servers }
}

#[test]
fn healthy_cluster_has_no_step_and_lists_what_was_not_checked() {
    let by_url = Cluster::healthy();
    by_url
        .assert_state(State::Healthy, &[])
        .assert_tolerance(Some(1));
    assert_eq!(by_url.step(), None);
    assert_eq!(
        by_url.status().not_checked,
        [
            not_checked(OptionalCheck::Sequencing, &["b", "c"]),
            not_checked(OptionalCheck::RaftLog, &[]),
            not_checked(OptionalCheck::DiskSpeed, &[]),
        ]
    );

    let on_follower = Cluster::healthy().on_host("b");
    on_follower.assert_state(State::Healthy, &[]);
    assert_eq!(
        on_follower.status().not_checked,
        [
            not_checked(OptionalCheck::Sequencing, &["c"]),
            not_checked(OptionalCheck::OtherRaftLogs, &["c"]),
            not_checked(OptionalCheck::DiskSpeed, &[]),
        ]
    );
}

#[test]
fn fault_tolerance_counts_only_ready_voters() {
    let five = Cluster::with_voters(&["a", "b", "c", "d", "e"]);
    five.assert_tolerance(Some(2));
    five.clone().down("e").assert_tolerance(Some(1));
    five.unhealthy(&["d"]).down("e").assert_tolerance(Some(0));
    Cluster::with_voters(&["a"])
        .assert_state(State::Healthy, &[])
        .assert_tolerance(Some(0));
}

#[test]
fn host_that_is_off_degrades_the_cluster() {
    Cluster::healthy()
        .unreachable("c")
        .assert_state(State::Degraded, &["server_unreachable"])
        .assert_tolerance(Some(0))
        .assert_step(Action::CheckReachability {
            servers: ids(&["c"]),
            is_quorum_at_risk: false,
        });
}

#[test]
fn two_hosts_that_are_off_may_still_have_a_leader() {
    let cluster = Cluster::healthy()
        .on_host("a")
        .halted()
        .unreachable("b")
        .unreachable("c")
        .leader(None);
    cluster
        .assert_state(State::Unknown, &["server_unreachable", "no_leader"])
        .assert_tolerance(None)
        .assert_step(Action::CheckReachability {
            servers: ids(&["b", "c"]),
            is_quorum_at_risk: true,
        });
    assert_eq!(
        cluster.status().problems[1].to_string(),
        "there is no leader, and 1 of 3 voters responds"
    );
}

#[test]
fn remote_server_that_is_down_is_not_started_unseen() {
    Cluster::healthy()
        .on_host("a")
        .down("c")
        .assert_state(State::Degraded, &["server_down"])
        .assert_step(Action::RunStatusOn {
            servers: ids(&["c"]),
        });
}

#[test]
fn operator_on_the_host_of_a_crashed_server_is_not_sent_there() {
    for cluster in [
        Cluster::healthy().down("c"),
        Cluster::healthy().unreachable("c"),
        Cluster::healthy().halted().down("a").down("c").leader(None),
    ] {
        cluster
            .server("c", |server| server.is_absent_here = true)
            .assert_step(Action::VerifyStateFiles { server: key("c") });
    }
}

#[test]
fn lost_quorum_leads_to_recovery_from_the_local_survivor() {
    let cluster = Cluster::healthy().on_host("c").halted().down("a").down("b");
    cluster
        .assert_state(State::Halted, &["server_down", "no_leader", "chain_halted"])
        .assert_step(Action::RestoreQuorum {
            down: ids(&["a", "b"]),
            survivor: Some(key("c")),
        });
}

#[test]
fn voter_that_does_not_list_itself_as_a_voter_is_no_standby() {
    let removed = Cluster::healthy().conductors(&["c"], |response| response.members.truncate(2));
    let unpromoted = Cluster::healthy().conductors(&["c"], |response| {
        response.members[2].suffrage = Suffrage::Nonvoter;
    });
    for cluster in [removed, unpromoted] {
        cluster
            .assert_state(State::Degraded, &["outdated_membership"])
            .assert_tolerance(Some(0))
            .assert_step(Action::FollowRunbook(Runbook::AddAgain));
    }
}

#[test]
fn follower_without_raft_contact_is_no_reserve() {
    let cluster = Cluster::healthy().conductors(&["c"], |response| response.leader_id = None);
    cluster
        .assert_state(State::Degraded, &["no_leader_contact"])
        .assert_tolerance(Some(0))
        .assert_step(Action::CheckRaftConnectivity {
            servers: ids(&["c"]),
            leader: Some(key("a")),
        });
    assert_eq!(cluster.status().servers[2].role, RaftRole::NoLeader);
}

#[test]
fn two_leaders_are_not_healthy() {
    let cluster = Cluster::healthy().conductors(&["b"], |response| response.is_leader = true);
    cluster.assert_state(State::Degraded, &["multiple_leaders"]);
    assert_eq!(cluster.status().leader, None);
}

#[test]
fn private_rpc_is_healthy_if_the_raft_ports_are_open() {
    let cluster = Cluster::healthy()
        .on_host("b")
        .silent("a", NoResponse::Refused, PortState::Open)
        .silent("c", NoResponse::Refused, PortState::Open);
    cluster
        .assert_state(State::Healthy, &[])
        .assert_tolerance(None);
    assert_eq!(
        cluster.status().not_checked[0],
        NotChecked {
            check: OptionalCheck::ConductorState,
            servers: vec!["a".to_owned(), "c".to_owned()]
        }
    );

    let paused = cluster.paused(&["b"]).progress(ChainProgress::Stalled);
    paused
        .assert_state(State::Unknown, &["conductor_paused"])
        .assert_confirmed_step(Action::ResumeConductors {
            servers: ids(&["b"]),
        });
}

#[test]
fn open_raft_port_of_a_frozen_server_proves_nothing() {
    let remote = Cluster::healthy()
        .on_host("a")
        .silent("c", NoResponse::Timeout, PortState::Open);
    remote.assert_state(State::Degraded, &["server_unreachable"]);
    let local = Cluster::healthy()
        .on_host("c")
        .silent("c", NoResponse::Timeout, PortState::Open);
    local
        .assert_state(State::Degraded, &["server_unreachable"])
        .assert_step(read_unit_log("c"));
}

#[test]
fn forwarded_port_reports_the_leader_but_no_health() {
    let mut cluster = Cluster::healthy().progress(ChainProgress::Unknown);
    let mut follower = cluster.0.servers[1].clone();
    follower.id = "http://localhost:8548".to_owned();
    follower.rpc.display.clone_from(&follower.id);
    follower.member = None;
    cluster.0.unidentified.push(follower);
    for id in ALL {
        cluster = cluster.silent(id, NoResponse::UnresolvedHost, PortState::Unknown);
    }
    cluster.assert_state(State::Unknown, &["rpc_address_unknown"]);
    assert_eq!(cluster.status().leader.as_deref(), Some("a"));

    let through_leader = Cluster::healthy()
        .silent("b", NoResponse::UnresolvedHost, PortState::Unknown)
        .silent("c", NoResponse::UnresolvedHost, PortState::Unknown);
    through_leader.assert_state(State::Unknown, &["server_unreachable"]);
}

#[test]
fn removed_server_is_recognized_by_url_only_if_every_member_responds() {
    let mut cluster = Cluster::healthy();
    let mut removed = Cluster::healthy().leader(None).0.servers[1].clone();
    removed.id = "d:8547".to_owned();
    removed.rpc.display.clone_from(&removed.id);
    removed.member = None;
    cluster.0.unidentified.push(removed);
    cluster
        .assert_state(State::Degraded, &["not_a_member"])
        .assert_step(Action::FollowRunbook(Runbook::ChangeMembership));

    // The URL may now be a forwarded port of c.
    cluster.unreachable("c").assert_state(
        State::Degraded,
        &["server_unreachable", "no_leader_contact"],
    );
}

#[test]
fn server_with_an_assumed_id_is_named_by_its_address() {
    let cluster = Cluster::healthy()
        .paused(&["b"])
        .server("b", |server| server.identity = Identity::Assumed);
    let servers = vec![ServerKey::Url("b:8547".to_owned())];
    assert_eq!(cluster.status().problems[0].servers, servers);
    cluster
        .assert_tolerance(Some(0))
        .assert_step(Action::ResumeConductors { servers });
}

#[test]
fn state_does_not_depend_on_which_id_is_assumed_for_the_responding_server() {
    let mut cluster = Cluster::with_voters(&["a", "b", "c", "d"]).server("d", |server| {
        server.member.as_mut().unwrap().suffrage = Suffrage::Nonvoter;
    });
    for id in ["b", "c", "d"] {
        cluster = cluster.server(id, |server| server.identity = Identity::Assumed);
    }
    for [first, second] in [["b", "c"], ["b", "d"], ["c", "d"]] {
        let status = cluster
            .clone()
            .unreachable(first)
            .unreachable(second)
            .status();
        assert_eq!(status.state, State::Degraded, "{first} and {second}");
    }
}

#[test]
fn disabled_proxy_matters_only_if_it_hides_the_chain() {
    Cluster::healthy()
        .on_host("b")
        .without_proxy()
        .assert_state(State::Healthy, &[]);
    Cluster::healthy()
        .without_proxy()
        .progress(ChainProgress::Unknown)
        .assert_state(State::Unknown, &["proxy_disabled"])
        .assert_step(Action::ExposeOpNode);
}

#[test]
fn server_without_a_proxy_is_still_ready() {
    let status = Cluster::healthy()
        .without_proxy()
        .progress(ChainProgress::Unknown)
        .status();
    assert_eq!(status.quorum.unwrap().ready, 3);
}

#[test]
fn stopped_conductor_is_started_only_if_it_can_come_up() {
    let stopped = Cluster::healthy().on_host("c").stopped("c");
    stopped
        .assert_state(State::Degraded, &["server_down"])
        .assert_step(Action::StartConductor { server: key("c") });

    let without_op_node = stopped.clone().server("c", |server| {
        server.op_node = Backend::Failed(NoResponse::Refused);
    });
    without_op_node
        .assert_state(State::Degraded, &["op_node_down", "server_down"])
        .assert_step(check(&["c"], Dependency::OpNode));

    let restarting = stopped
        .clone()
        .local("c", |local| local.unit_activity = UnitActivity::Restarting);
    restarting
        .assert_state(State::Degraded, &["unit_failing"])
        .assert_step(read_unit_log("c"));

    let corrupt = stopped.clone().local("c", |local| {
        local.state = StateCondition::Corrupt {
            message: "truncated".to_owned(),
        }
    });
    corrupt
        .assert_state(State::Degraded, &["corrupt_state", "server_down"])
        .assert_step(Action::VerifyStateFiles { server: key("c") });

    stopped
        .local("c", |local| local.supervisor = Supervisor::KubernetesPod)
        .assert_step(Action::ReadConductorLog {
            servers: ids(&["c"]),
            unit: None,
        });
}

#[test]
fn frozen_local_process_is_named_as_the_cause() {
    let cluster = Cluster::healthy()
        .on_host("c")
        .silent("c", NoResponse::Timeout, PortState::Open)
        .local("c", |local| local.freeze = Some(Freeze::Signal));
    cluster
        .assert_state(State::Degraded, &["server_unreachable"])
        .assert_step(read_unit_log("c"));
    assert_eq!(
        cluster.status().problems[0].cause,
        crate::status::problem::ProblemCause::ConductorFrozen(Freeze::Signal)
    );
}

#[test]
fn conductor_stop_needs_a_restart() {
    let cluster = Cluster::healthy()
        .on_host("c")
        .down("c")
        .local("c", |local| local.stage = StartupStage::NotListening);
    cluster
        .assert_state(State::Degraded, &["conductor_stopped"])
        .assert_step(Action::RestartConductor { server: key("c") });
}

#[test]
fn host_faults_are_named() {
    let on_host = Cluster::healthy().on_host("c");
    on_host
        .clone()
        .local("c", |local| local.is_disk_full = true)
        .assert_state(State::Degraded, &["disk_full"])
        .assert_step(Action::FreeSpace { server: key("c") });
    on_host
        .clone()
        .local("c", |local| local.state = StateCondition::Unresponsive)
        .assert_state(State::Degraded, &["volume_unresponsive"])
        .assert_step(Action::CheckVolume { server: key("c") });
    let locked = on_host.down("c").local("c", |local| {
        local.stage = StartupStage::WaitingForLock(Some(7));
    });
    locked
        .assert_state(State::Degraded, &["waiting_for_lock"])
        .assert_step(Action::CheckLockHolder {
            server: key("c"),
            holder: Some(7),
        });
}

#[test]
fn server_without_state_is_replaced_only_beside_a_quorum() {
    let lost = Cluster::healthy()
        .on_host("c")
        .stopped("c")
        .local("c", |local| local.state = StateCondition::Missing);
    lost.assert_state(State::Degraded, &["no_state", "server_down"])
        .assert_step(Action::ReplaceServer {
            server: key("c"),
            leader: key("a"),
        });
    lost.clone()
        .unreachable("b")
        .assert_step(Action::FollowRunbook(Runbook::ServerWithoutState));
    lost.halted()
        .down("b")
        .leader(None)
        .assert_step(Action::FollowRunbook(Runbook::DisasterRecovery));
}

#[test]
fn servers_that_all_started_empty_have_no_state() {
    let cluster = Cluster::with_voters(&["a"])
        .on_host("a")
        .halted()
        .leader(None)
        .log("a", None, LogRelation::Behind);
    let cluster = cluster
        .conductors(&["a"], |response| response.members.clear())
        .server("a", |server| server.member = None);
    cluster
        .assert_state(State::Halted, &["no_state", "chain_halted"])
        .assert_step(Action::FollowRunbook(Runbook::ServerWithoutState));
}

#[test]
fn deleted_databases_are_restored_only_from_a_process_that_can_be_frozen() {
    let deleted = DeletedDatabases {
        files: Vec::new(),
        missing_dir_owner: None,
        state: DeletedState::CanStart,
    };
    let cluster = Cluster::healthy().on_host("c").local("c", |local| {
        local.state = StateCondition::Missing;
        local.deleted_databases = Some(deleted);
    });
    cluster
        .assert_state(State::Degraded, &["databases_deleted"])
        .assert_step(Action::RestoreDeletedDatabases { server: key("c") });
    cluster
        .local("c", |local| local.is_process_one = true)
        .assert_step(Action::KeepRunning {
            server: key("c"),
            reason: KeepRunningReason::CannotBeFrozen,
        });
}

#[test]
fn fourth_server_counts_only_as_a_voter_or_on_its_own_host() {
    let four = Cluster::with_voters(&["a", "b", "c", "d"]);
    four.clone()
        .down("d")
        .assert_state(State::Degraded, &["server_down"])
        .assert_tolerance(Some(0));

    let nonvoter = four.clone().server("d", |server| {
        server.member.as_mut().unwrap().suffrage = Suffrage::Nonvoter;
    });
    nonvoter
        .clone()
        .on_host("d")
        .assert_state(State::Healthy, &[]);
    nonvoter
        .down("d")
        .assert_state(State::Healthy, &[])
        .assert_tolerance(Some(1));

    let removed = four.on_host("d").server("d", |server| server.member = None);
    removed
        .assert_state(State::Degraded, &["not_a_member"])
        .assert_step(Action::FollowRunbook(Runbook::ChangeMembership));
}

#[test]
fn unexpected_membership_degrades_without_lowering_the_tolerance() {
    let mut cluster = Cluster::healthy();
    cluster.0.expected_members = Some(vec![voter("c"), voter("a"), voter("b")]);
    cluster.assert_state(State::Healthy, &[]);
    cluster.0.expected_members = Some(vec![voter("a"), voter("b"), voter("d")]);
    cluster
        .assert_state(State::Degraded, &["membership_mismatch"])
        .assert_tolerance(Some(1));
    assert_eq!(cluster.status().problems[0].servers, ids(&["d", "c"]));
}

#[test]
fn failed_execution_client_is_the_cause_of_an_unhealthy_server() {
    let cluster = Cluster::healthy().unhealthy(&["b"]).server("b", |server| {
        server.execution_client = Backend::Failed(NoResponse::BackendError);
    });
    cluster
        .assert_state(
            State::Degraded,
            &["execution_client_down", "server_unhealthy"],
        )
        .assert_step(check(&["b"], Dependency::ExecutionClient));
}

#[test]
fn frozen_op_node_of_the_leader_explains_the_halt() {
    let cluster = Cluster::healthy()
        .on_host("b")
        .progress(ChainProgress::Stalled)
        .server("a", |server| {
            server.op_node = Backend::Failed(NoResponse::Timeout);
        });
    cluster
        .assert_state(State::Halted, &["backend_unresponsive", "chain_halted"])
        .assert_confirmed_step(transfer_from_a_to("b"));
}

#[test]
fn op_node_port_that_is_closed_to_a_monitor_is_no_failure() {
    Cluster::healthy()
        .direct_op_node("b")
        .server("b", |server| {
            server.op_node = Backend::Failed(NoResponse::Refused);
        })
        .assert_state(State::Healthy, &[]);
}

#[test]
fn lagging_op_node_is_the_cause_of_an_unhealthy_server() {
    let cluster = Cluster::healthy()
        .on_host("c")
        .unhealthy(&["c"])
        .op_node("c", |op_node| op_node.unsafe_head = block(91));
    cluster
        .assert_state(State::Degraded, &["op_node_behind", "server_unhealthy"])
        .assert_step(check(&["c"], Dependency::BlockImport));
}

#[test]
fn missing_peers_are_the_cause_of_unhealthy_servers() {
    let cluster = Cluster::healthy()
        .on_host("b")
        .unhealthy(&ALL)
        .op_node("b", |op_node| op_node.peer_count = Some(0));
    cluster
        .assert_state(State::Degraded, &["too_few_peers", "server_unhealthy"])
        .assert_step(check(&["b"], Dependency::Peers));
    assert_eq!(
        cluster.status().problems[1].to_string(),
        "a, b, c are unhealthy"
    );
}

#[test]
fn followers_that_all_fall_behind_point_to_the_leader() {
    Cluster::healthy()
        .unhealthy(&["b", "c"])
        .behind("b", 9)
        .assert_state(
            State::Degraded,
            &[
                "blocks_not_propagating",
                "op_node_behind",
                "server_unhealthy",
            ],
        )
        .assert_step(check(&["a"], Dependency::BlockGossip));
}

#[test]
fn old_safe_head_is_a_problem_only_if_the_health_check_includes_it() {
    let mut safe_head = block(0);
    safe_head.timestamp = NOW - 20;
    let cluster = Cluster::healthy()
        .on_host("b")
        .op_node("b", |op_node| op_node.safe_head = Some(safe_head));
    cluster.assert_state(State::Healthy, &[]);
    let cluster = cluster.unhealthy(&ALL);
    cluster.assert_state(State::Degraded, &["server_unhealthy"]);
    let cluster = cluster.local("b", |local| {
        local.health_check.safe_interval_seconds = Some(16);
    });
    cluster
        .assert_state(State::Degraded, &["safe_head_stalled", "server_unhealthy"])
        .assert_step(check(&[], Dependency::Batcher));
}

#[test]
fn stalled_l1_is_reported_once_and_before_the_chain_halts() {
    let mut cluster = Cluster::healthy().on_host("b");
    for (id, age) in [("a", 400), ("b", 401)] {
        cluster = cluster.op_node(id, |op_node| {
            op_node.l1_head.as_mut().unwrap().timestamp = NOW - age;
        });
    }
    cluster
        .assert_state(State::Degraded, &["l1_stalled"])
        .assert_step(check(&["a", "b"], Dependency::L1));
    cluster.halted().unhealthy(&ALL).assert_state(
        State::Halted,
        &[
            "l1_stalled",
            "transfer_stuck",
            "leader_not_sequencing",
            "server_unhealthy",
            "chain_halted",
        ],
    );

    Cluster::healthy()
        .op_node("a", |op_node| {
            op_node.l1_head.as_mut().unwrap().timestamp = 0;
        })
        .assert_state(State::Healthy, &[]);
}

#[test]
fn server_ids_are_escaped_in_messages() {
    let status = Cluster::with_voters(&["a", "b\nc"])
        .paused(&["b\nc"])
        .status();
    assert!(!status.problems[0].to_string().contains('\n'));
}

#[test]
fn server_is_not_a_member_only_if_the_members_are_known() {
    let mut cluster = Cluster::healthy().on_host("a").stopped("a");
    cluster.0.servers[0].member = None;
    assert_eq!(
        cluster.status().servers[0].membership,
        MemberKind::NotAMember
    );

    cluster.0.servers.truncate(1);
    assert_eq!(cluster.status().servers[0].membership, MemberKind::Unknown);
}
