//! A step is safe only if the state that it leads to is safe.

use super::builder::{ALL, Cluster, HEAD, NOW, check, ids, key, transfer_from_a_to};
use crate::raft::Suffrage;
use crate::status::next_step::{Action, Dependency, Runbook};
use crate::status::observation::{
    Backend, Branches, ChainProgress, ClientSync, Identity, LogRelation, NoResponse,
};

fn cluster() -> Cluster {
    Cluster::healthy().with_members_file()
}

#[test]
fn operator_chooses_the_branch_of_a_fork() {
    let forked = cluster().sequencing("c", Some(true)).forked("c");
    forked.assert_step(Action::AbandonOtherBranches {
        servers: ids(&["c"]),
        leader: key("a"),
    });
    forked.overridden("c").assert_step(Action::ChooseBranch);
    cluster()
        .halted()
        .paused(&ALL)
        .forked("c")
        .assert_step(Action::ChooseBranch);
}

#[test]
fn sequencer_outside_raft_is_kept_until_there_is_a_leader() {
    let alone = cluster()
        .on_host("a")
        .sequencing("a", Some(false))
        .stopped("a")
        .down("b")
        .leader(None)
        .paused(&["c"])
        .sequencing("c", Some(true));
    let keep = Action::KeepOverride {
        servers: ids(&["c"]),
    };
    alone.assert_step(keep.clone());
    alone.overridden("c").assert_step(keep);
}

#[test]
fn override_of_a_sequencing_leader_is_not_merely_cleared() {
    cluster()
        .overridden("a")
        .assert_step(Action::FollowRunbook(Runbook::ReturnToRaft));
}

#[test]
fn follower_that_is_the_only_sequencer_is_not_resumed() {
    cluster()
        .paused(&ALL)
        .sequencing("a", Some(false))
        .sequencing("c", Some(true))
        .assert_confirmed_step(Action::FollowRunbook(Runbook::ReturnToRaft));
}

#[test]
fn leader_that_is_behind_is_not_resumed() {
    let mut cluster = cluster().halted().paused(&ALL).behind("a", 10);
    cluster.assert_confirmed_step(transfer_from_a_to("b"));
    cluster.0.chain.branches = Branches::Unknown;
    cluster.assert_confirmed_step(Action::ResumeConductors {
        servers: ids(&["b", "c"]),
    });
}

#[test]
fn broken_leader_is_replaced_before_it_is_repaired() {
    let stalled = cluster().progress(ChainProgress::Stalled);
    stalled
        .clone()
        .op_node("a", |node| {
            node.l1_head.as_mut().unwrap().timestamp = NOW - 1800;
        })
        .assert_confirmed_step(transfer_from_a_to("b"));

    let without_client = stalled
        .server("a", |server| {
            server.execution_client = Backend::Failed(NoResponse::BackendError);
        })
        .behind("b", 5);
    without_client.assert_confirmed_step(transfer_from_a_to("c"));
    without_client
        .clone()
        .behind("b", 0)
        .unhealthy(&ALL)
        .assert_confirmed_step(transfer_from_a_to("b"));
    without_client
        .paused(&["c"])
        .assert_step(check(&["a"], Dependency::ExecutionClient));
}

#[test]
fn working_sequencer_is_replaced_only_by_an_op_node_that_was_seen() {
    cluster()
        .unhealthy(&["a"])
        .assert_step(transfer_from_a_to("b"));
    Cluster::healthy()
        .unhealthy(&["a"])
        .assert_step(Action::RunStatusOn {
            servers: ids(&["a"]),
        });
}

#[test]
fn server_is_not_replaced_because_of_a_guessed_port() {
    Cluster::healthy()
        .conductors(&["c"], |response| response.members.clear())
        .server("c", |server| server.identity = Identity::Guessed)
        .assert_step(Action::RunStatusOn {
            servers: ids(&["c"]),
        });
}

#[test]
fn blocks_are_replayed_before_a_recovery() {
    let replay = Action::ReplayBlocks {
        server: key("c"),
        first_block: HEAD + 1,
        last_block: HEAD + 6,
    };
    let halted = Cluster::healthy().on_host("c").halted().leader(None);
    halted
        .down("a")
        .down("b")
        .log("c", Some(HEAD + 6), LogRelation::Ahead)
        .assert_confirmed_step(replay);
}

#[test]
fn blocks_are_replayed_from_the_head_of_a_client_that_is_behind_its_op_node() {
    let mut cluster = Cluster::healthy().on_host("c").halted().rotating().log(
        "c",
        Some(HEAD),
        LogRelation::Ahead,
    );
    for server in &mut cluster.0.servers {
        server.client_sync = ClientSync::BehindOpNode;
        if let Some(log) = server.local.as_mut().and_then(|local| local.log.as_mut()) {
            let client_head = &mut log.comparison.as_mut().unwrap().head;
            client_head.number = HEAD - 5;
            server.client_head = Some(*client_head);
        }
    }
    assert!(cluster.status().is_log_being_displaced());
    let replay = Action::ReplayBlocks {
        server: key("c"),
        first_block: HEAD - 4,
        last_block: HEAD,
    };
    cluster.assert_confirmed_step(replay.clone());

    // The replay precedes the resume, also if only a follower is known to need it.
    let mut paused = cluster.paused(&["a", "b", "c"]);
    paused.0.leader_changes = 0;
    for server in &mut paused.0.servers[..2] {
        server.client_sync = ClientSync::Current;
    }
    paused.assert_confirmed_step(replay);
}

#[test]
fn resume_does_not_choose_between_heads_of_unknown_relation() {
    let mut follower = cluster()
        .paused(&["c"])
        .sequencing("c", Some(true))
        .behind("c", 50)
        .op_node("c", |node| node.has_advanced = true);
    follower.assert_step(Action::ResumeConductors {
        servers: ids(&["c"]),
    });
    follower.0.chain.branches = Branches::Unknown;
    follower.assert_step(Action::AbandonOtherBranches {
        servers: ids(&["c"]),
        leader: key("a"),
    });

    let mut leader = cluster().paused(&ALL).behind("a", 50);
    leader.0.chain.branches = Branches::Unknown;
    leader.assert_step(Action::ChooseBranch);
}

#[test]
fn unhealthy_servers_are_examined_before_a_return_to_raft() {
    cluster()
        .overridden("a")
        .unhealthy(&ALL)
        .assert_step(Action::RunStatusOn { servers: ids(&ALL) });
}

#[test]
fn wrong_address_of_a_nonvoter_does_not_block_a_failover() {
    let cluster = Cluster::with_voters(&["a", "b", "c", "d"]).server("d", |server| {
        let member = server.member.as_mut().unwrap();
        member.suffrage = Suffrage::Nonvoter;
        member.address = "0.0.0.0:50050".to_owned();
    });
    cluster
        .assert_tolerance(Some(1))
        .assert_step(Action::FollowRunbook(Runbook::ChangeAddress));
    cluster
        .halted()
        .assert_confirmed_step(transfer_from_a_to("b"));
}

#[test]
fn wrong_addresses_of_a_quorum_need_a_recovery_only_without_a_leader() {
    let mut cluster = Cluster::healthy();
    for id in ["b", "c"] {
        cluster = cluster.server(id, |server| {
            server.member.as_mut().unwrap().address = "0.0.0.0:50050".to_owned();
        });
    }
    cluster.assert_step(Action::FollowRunbook(Runbook::ChangeAddress));
    cluster
        .halted()
        .leader(None)
        .assert_step(Action::FollowRunbook(Runbook::RecoverAddresses));
}
