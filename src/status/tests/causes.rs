//! Situations in which the most visible problem is not the cause.

use super::builder::{ALL, Cluster, HEAD, check, ids, key, transfer_from_a_to};
use crate::raft::Suffrage;
use crate::status::cluster_status::{OptionalCheck, State};
use crate::status::next_step::{Action, Dependency, Runbook};
use crate::status::observation::{
    AnnouncedAddress, Backend, ChainProgress, ClientSync, LogRelation, NoResponse,
};

#[test]
fn old_blocks_lead_to_neither_a_pause_nor_a_start() {
    let syncing = Cluster::healthy()
        .with_members_file()
        .progress(ChainProgress::Syncing)
        .sequencing("a", Some(false))
        .unreachable("c");
    for cluster in [syncing.clone(), syncing.paused(&ALL)] {
        assert_eq!(cluster.status().state, State::Unknown);
        cluster.assert_step(Action::WaitForCatchUp { leader: key("a") });
    }
}

#[test]
fn timeouts_are_blamed_on_a_remote_leader_only_if_something_confirms_them() {
    let cluster = Cluster::healthy()
        .with_members_file()
        .server("a", |server| {
            server.execution_client = Backend::Failed(NoResponse::Timeout);
        });
    cluster.assert_step(Action::CheckLink {
        servers: ids(&["a"]),
    });
    cluster
        .clone()
        .behind("b", 60)
        .assert_step(check(&["b"], Dependency::BlockImport));
    for confirmed in [
        cluster.clone().unhealthy(&["a"]),
        cluster.clone().on_host("a"),
        cluster.halted(),
    ] {
        confirmed.assert_confirmed_step(transfer_from_a_to("b"));
    }
}

#[test]
fn dead_minority_does_not_explain_a_halt() {
    let halted = Cluster::healthy()
        .with_members_file()
        .halted()
        .unhealthy(&ALL)
        .unreachable("c");
    for leader in [Some("a"), None] {
        halted
            .clone()
            .leader(leader)
            .rotating()
            .assert_step(Action::RunStatusOn {
                servers: ids(&["a", "b"]),
            });
    }
}

#[test]
fn op_nodes_are_behind_because_the_one_with_the_head_has_no_peers() {
    Cluster::healthy()
        .with_members_file()
        .halted()
        .behind("a", 4)
        .behind("b", 4)
        .op_node("c", |op_node| op_node.peer_count = Some(0))
        .assert_step(check(&["c"], Dependency::Peers));
}

#[test]
fn followers_that_demote_themselves_wait_for_the_initial_leader() {
    let waiting = Cluster::healthy()
        .on_host("c")
        .halted()
        .leader(None)
        .demoted_by_itself(&["b", "c"])
        .down("a");
    let only_c = waiting.clone().down("b");
    let with_files = only_c
        .clone()
        .local("c", |local| local.initial_leader = Some("a".to_owned()));
    for (cluster, candidates) in [
        (waiting, &["a"][..]),
        (only_c, &["a", "b"]),
        (with_files, &["a"]),
    ] {
        assert_eq!(
            cluster.status().problems[0].id(),
            "waiting_for_initial_leader"
        );
        cluster.assert_confirmed_step(Action::StartInitialLeader {
            servers: ids(candidates),
        });
    }
}

#[test]
fn migration_leads_to_the_handover() {
    let migration = Cluster::healthy()
        .with_members_file()
        .paused(&ALL)
        .sequencing("a", Some(false))
        .op_node("c", |op_node| {
            op_node.is_sequencing = Some(true);
            op_node.is_conductor_enabled = Some(false);
        });
    let on_leaders_host = migration
        .clone()
        .on_host("a")
        .log("a", Some(2), LogRelation::Behind);
    for cluster in [
        migration.clone().unreachable("c"),
        migration,
        on_leaders_host,
    ] {
        cluster.assert_step(Action::KeepPaused);
    }
}

#[test]
fn changed_address_is_told_to_the_leader_or_needs_a_recovery() {
    let address = AnnouncedAddress::Listed("new:50050".to_owned());
    let cluster = Cluster::healthy()
        .conductors(&["c"], |response| response.leader_id = None)
        .server("c", |server| {
            server.announced_address = Some(address.clone());
        });
    cluster
        .assert_state(State::Degraded, &["wrong_raft_address"])
        .assert_step(Action::UpdateRaftAddress {
            leader: key("a"),
            server: key("c"),
            suffrage: Suffrage::Voter,
            address,
        });
    cluster
        .halted()
        .leader(None)
        .assert_step(Action::FollowRunbook(Runbook::RecoverAddresses));
}

#[test]
fn log_that_does_not_grow_points_to_its_volume() {
    let cluster = Cluster::healthy()
        .on_host("c")
        .log("c", Some(HEAD - 9), LogRelation::Behind);
    cluster.assert_step(Action::CheckLogWrites { server: key("c") });
    cluster
        .server("c", |server| server.has_log_grown = true)
        .assert_step(Action::CheckLeaderLog {
            leader: Some(key("a")),
        });

    let not_checked = Cluster::healthy().on_host("a").status().not_checked;
    let logs = not_checked
        .iter()
        .find(|entry| entry.check == OptionalCheck::OtherRaftLogs);
    assert_eq!(logs.unwrap().servers, ["b", "c"]);
}

#[test]
fn client_behind_its_op_node_outranks_the_health_flag() {
    Cluster::healthy()
        .server("c", |server| server.client_sync = ClientSync::BehindOpNode)
        .assert_state(State::Degraded, &["execution_client_behind"])
        .assert_tolerance(Some(0))
        .assert_step(check(&["c"], Dependency::ClientHead));
}

#[test]
fn refusing_op_node_is_down_or_leaves_the_tolerance_unknown() {
    let with_result = |op_node: Backend<_>| {
        Cluster::healthy()
            .with_members_file()
            .server("c", |server| {
                server.op_node_rpc_failure = Some(NoResponse::Refused);
                server.op_node = op_node;
            })
    };
    with_result(Backend::Failed(NoResponse::BackendError))
        .assert_state(State::Degraded, &["op_node_down"])
        .assert_tolerance(Some(0));
    for (op_node, tolerance) in [
        (Backend::Reachable, Some(1)),
        (Backend::Failed(NoResponse::Refused), None),
    ] {
        let status = with_result(op_node).assert_tolerance(tolerance).status();
        assert_eq!(status.state, State::Healthy);
        assert!(
            status
                .not_checked
                .iter()
                .any(|entry| entry.check == OptionalCheck::OpNodeRpc)
        );
    }
}

#[test]
fn full_disk_of_a_follower_explains_a_halt_only_if_the_quorum_needs_it() {
    let cluster = Cluster::healthy()
        .on_host("c")
        .local("c", |local| local.is_disk_full = true)
        .log("c", Some(HEAD - 9), LogRelation::Behind)
        .halted()
        .unhealthy(&ALL);
    assert_ne!(cluster.status().problems[0].id(), "disk_full");
    cluster
        .down("b")
        .assert_step(Action::FreeSpace { server: key("c") });
}

#[test]
fn follower_that_depends_on_its_watcher_leads_to_no_transfer() {
    Cluster::healthy()
        .server("b", |server| server.depends_on_watcher = true)
        .assert_state(State::Degraded, &["gossip_missing"])
        .assert_step(check(&["b"], Dependency::BlockReception));
}
