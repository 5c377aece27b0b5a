//! Situations in which no sequencer, the wrong one, or more than one is active.

use super::builder::{ALL, Cluster, HEAD, block, ids, key, transfer_from_a_to};
use crate::status::cluster_status::State;
use crate::status::next_step::{Action, Dependency, PauseReason, Runbook};
use crate::status::observation::{Branches, ChainProgress, Identity, LogRelation};

/// Returns a halted cluster, seen from the leader's host, whose log ends before the chain does.
fn halted_after_bypassing_raft() -> Cluster {
    Cluster::healthy()
        .on_host("a")
        .halted()
        .unhealthy(&ALL)
        .log("a", Some(2), LogRelation::Behind)
}

/// Returns that cluster after all were paused, and with all op-nodes in sight.
fn ready_for_manual_start() -> Cluster {
    halted_after_bypassing_raft()
        .paused(&ALL)
        .direct_op_node("b")
        .direct_op_node("c")
}

#[test]
fn future_genesis_is_not_a_halt() {
    Cluster::healthy()
        .progress(ChainProgress::BeforeGenesis {
            starts_in_seconds: 10_800,
        })
        .assert_state(State::Healthy, &[]);
}

#[test]
fn unproven_progress_is_not_healthy() {
    for progress in [ChainProgress::Unknown, ChainProgress::Undecided] {
        Cluster::healthy()
            .progress(progress)
            .assert_state(State::Unknown, &[])
            .assert_step(Action::RunStatusOn {
                servers: ids(&["a"]),
            });
    }
}

#[test]
fn paused_conductors_are_resumed_after_a_confirmation() {
    let cluster = Cluster::healthy().halted().paused(&ALL);
    cluster
        .assert_state(
            State::Halted,
            &["conductor_paused", "leader_not_sequencing", "chain_halted"],
        )
        .assert_confirmed_step(Action::ResumeConductors { servers: ids(&ALL) });
}

#[test]
fn dead_follower_does_not_hide_why_the_chain_is_halted() {
    let cluster = Cluster::healthy()
        .on_host("b")
        .halted()
        .paused(&ALL)
        .down("c");
    cluster
        .assert_state(
            State::Halted,
            &[
                "conductor_paused",
                "leader_not_sequencing",
                "server_down",
                "chain_halted",
            ],
        )
        .assert_confirmed_step(Action::ResumeConductors {
            servers: ids(&["a", "b"]),
        });
}

#[test]
fn conductors_are_resumed_after_a_manual_start_once_the_head_is_recent() {
    let mut cluster = Cluster::healthy().paused(&ALL);
    cluster
        .assert_state(State::Degraded, &["conductor_paused"])
        .assert_step(Action::ResumeConductors { servers: ids(&ALL) });
    cluster.0.chain.head_age_seconds = Some(600);
    cluster.assert_step(Action::WaitForCatchUp { leader: key("a") });
}

#[test]
fn paused_cluster_beside_another_sequencer_is_on_standby() {
    let standby = Cluster::healthy()
        .on_host("a")
        .sequencing("a", Some(false))
        .log("a", None, LogRelation::Behind)
        .paused(&ALL);
    standby
        .assert_state(State::Standby, &[])
        .assert_step(Action::KeepPaused);
    standby
        .down("c")
        .assert_state(State::Degraded, &["server_down"]);
}

#[test]
fn old_site_that_restarts_unpaused_is_paused() {
    let cluster = Cluster::healthy()
        .sequencing("a", Some(false))
        .paused(&["c"]);
    cluster
        .assert_state(State::Degraded, &["external_sequencer"])
        .assert_step(Action::PauseConductors {
            servers: ids(&["a", "b"]),
            reason: PauseReason::ExternalSequencer,
        });
}

#[test]
fn stopped_conductor_is_not_started_beside_another_sequencer() {
    Cluster::healthy()
        .on_host("c")
        .sequencing("a", Some(false))
        .paused(&ALL)
        .stopped("c")
        .assert_step(Action::KeepPaused);
}

#[test]
fn isolated_standby_site_is_not_started_without_a_confirmation() {
    let cluster =
        Cluster::healthy()
            .on_host("a")
            .halted()
            .paused(&ALL)
            .log("a", None, LogRelation::Behind);
    cluster.assert_confirmed_step(Action::CompareHeads {
        unseen: ids(&["b", "c"]),
    });
}

#[test]
fn second_sequencer_is_a_split_brain() {
    let cluster = Cluster::healthy().on_host("c").sequencing("c", Some(true));
    cluster
        .assert_state(State::SplitBrain, &["multiple_sequencers"])
        .assert_step(Action::StopSequencers {
            servers: ids(&["c"]),
        });
    cluster
        .behind("a", 9)
        .assert_confirmed_step(Action::FollowRunbook(Runbook::ReturnToRaft));
}

#[test]
fn op_node_whose_conductor_died_is_no_split_brain() {
    let cluster = Cluster::healthy()
        .on_host("c")
        .stopped("c")
        .sequencing("c", Some(true));
    cluster
        .assert_state(State::Degraded, &["server_down", "follower_sequencing"])
        .assert_step(Action::StartConductor { server: key("c") });
    cluster
        .op_node("c", |op_node| op_node.is_conductor_enabled = Some(false))
        .assert_state(State::SplitBrain, &["multiple_sequencers", "server_down"]);
}

#[test]
fn forgotten_override_is_cleared() {
    let cluster = Cluster::healthy().overridden("c");
    cluster
        .assert_state(State::Degraded, &["leader_override"])
        .assert_tolerance(Some(0))
        .assert_step(Action::ClearOverride {
            servers: ids(&["c"]),
        });
    cluster.sequencing("c", Some(true)).assert_state(
        State::SplitBrain,
        &["multiple_sequencers", "leader_override"],
    );
}

#[test]
fn override_that_keeps_the_chain_going_is_not_cleared() {
    let cluster = Cluster::healthy()
        .sequencing("a", Some(false))
        .leader(None)
        .paused(&ALL)
        .overridden("b")
        .sequencing("b", Some(true));
    cluster
        .assert_state(
            State::Degraded,
            &["leader_override", "conductor_paused", "no_leader"],
        )
        .assert_step(Action::KeepOverride {
            servers: ids(&["b"]),
        });
}

#[test]
fn blocks_that_bypass_raft_leave_no_fault_tolerance() {
    let on_leader = Cluster::healthy()
        .on_host("a")
        .log("a", Some(2), LogRelation::Behind);
    on_leader
        .assert_state(State::Degraded, &["raft_bypassed"])
        .assert_tolerance(Some(0))
        .assert_step(Action::FollowRunbook(Runbook::ReturnToRaft));

    let on_follower = Cluster::healthy()
        .on_host("b")
        .log("b", Some(2), LogRelation::Behind);
    on_follower
        .assert_state(State::Degraded, &["log_behind_chain"])
        .assert_step(Action::CheckLogWrites { server: key("b") });

    Cluster::healthy()
        .on_host("b")
        .log("b", Some(HEAD - 1), LogRelation::Behind)
        .assert_state(State::Healthy, &[]);
}

#[test]
fn stale_log_of_an_isolated_follower_is_not_taken_for_raft() {
    let cluster = Cluster::healthy()
        .on_host("c")
        .halted()
        .down("a")
        .leader(None)
        .log("c", Some(2), LogRelation::Behind);
    cluster
        .assert_state(State::Halted, &["server_down", "no_leader", "chain_halted"])
        .assert_step(Action::CheckRaftConnectivity {
            servers: ids(&["b", "c"]),
            leader: None,
        });
}

#[test]
fn stopped_sequencer_is_replaced_by_a_healthy_follower() {
    let cluster = Cluster::healthy().halted();
    cluster
        .assert_state(State::Halted, &["leader_not_sequencing", "chain_halted"])
        .assert_confirmed_step(transfer_from_a_to("b"));
    cluster
        .clone()
        .unhealthy(&["a", "b"])
        .assert_confirmed_step(transfer_from_a_to("c"));
    cluster
        .clone()
        .op_node("b", |op_node| op_node.unsafe_head = block(HEAD - 1))
        .assert_confirmed_step(transfer_from_a_to("c"));
    cluster
        .server("b", |server| server.identity = Identity::Assumed)
        .assert_confirmed_step(transfer_from_a_to("c"));
}

#[test]
fn only_server_starts_its_own_sequencer() {
    Cluster::with_voters(&["a"])
        .on_host("a")
        .halted()
        .assert_confirmed_step(Action::StartSequencer {
            server: key("a"),
            hash: block(HEAD).hash,
        });
}

#[test]
fn manual_start_begins_by_pausing_all() {
    let cluster = halted_after_bypassing_raft();
    cluster
        .assert_state(
            State::Halted,
            &[
                "raft_bypassed",
                "transfer_stuck",
                "leader_not_sequencing",
                "server_unhealthy",
                "chain_halted",
            ],
        )
        .assert_step(Action::PauseConductors {
            servers: ids(&ALL),
            reason: PauseReason::ManualStart,
        });
    assert_eq!(
        cluster
            .log("a", None, LogRelation::Behind)
            .status()
            .problems[0]
            .id(),
        "no_unsafe_head"
    );
}

#[test]
fn manual_start_needs_every_op_node_on_one_branch() {
    halted_after_bypassing_raft()
        .paused(&ALL)
        .assert_confirmed_step(Action::CompareHeads {
            unseen: ids(&["b", "c"]),
        });

    let mut cluster = ready_for_manual_start();
    cluster.assert_confirmed_step(Action::StartSequencer {
        server: key("a"),
        hash: block(HEAD).hash,
    });
    cluster.0.chain.branches = Branches::Unknown;
    cluster.assert_confirmed_step(Action::CompareHeads { unseen: Vec::new() });
    cluster.forked("c").assert_step(Action::ChooseBranch);
}

#[test]
fn manual_start_names_the_blocks_that_raft_has_on_another_branch() {
    ready_for_manual_start()
        .log("a", Some(HEAD + 5), LogRelation::OtherBranch)
        .assert_confirmed_step(Action::AbandonRaftBranch {
            server: key("a"),
            hash: block(HEAD).hash,
            log_block: HEAD + 5,
        });
}

#[test]
fn manual_start_moves_leadership_to_the_highest_head() {
    ready_for_manual_start()
        .op_node("c", |op_node| op_node.unsafe_head = block(HEAD + 5))
        .assert_confirmed_step(transfer_from_a_to("c"));
}

#[test]
fn lagging_follower_is_never_made_the_leader() {
    let cluster = Cluster::healthy()
        .on_host("b")
        .halted()
        .unhealthy(&ALL)
        .paused(&ALL)
        .op_node("b", |op_node| op_node.unsafe_head = block(HEAD - 5));
    cluster
        .log("b", Some(2), LogRelation::Behind)
        .assert_step(Action::CheckLeaderLog {
            leader: Some(key("a")),
        });
}

#[test]
fn lost_blocks_are_replayed_only_if_they_continue_the_head() {
    let halted = Cluster::healthy().on_host("a").halted().unhealthy(&ALL);
    let replay = Action::ReplayBlocks {
        server: key("a"),
        first_block: HEAD + 1,
        last_block: HEAD + 18,
    };
    let ahead = halted.clone().log("a", Some(HEAD + 18), LogRelation::Ahead);
    ahead
        .assert_state(
            State::Halted,
            &[
                "raft_ahead_of_chain",
                "transfer_stuck",
                "leader_not_sequencing",
                "server_unhealthy",
                "chain_halted",
            ],
        )
        .assert_confirmed_step(replay.clone());
    ahead.leader(Some("b")).assert_confirmed_step(replay);

    halted
        .clone()
        .log(
            "a",
            Some(HEAD + 18),
            LogRelation::AheadWithGap {
                last_missing: Some(HEAD + 4),
            },
        )
        .assert_confirmed_step(Action::FindMissingBlocks {
            server: key("a"),
            first_block: HEAD + 1,
            last_block: HEAD + 4,
        });
    halted
        .clone()
        .log("a", Some(HEAD + 18), LogRelation::AheadButRolledBack)
        .assert_confirmed_step(Action::FollowRunbook(Runbook::ManualStart));

    let reorged = halted.log("a", Some(HEAD + 18), LogRelation::OtherBranch);
    assert_eq!(reorged.status().problems[0].id(), "raft_on_other_branch");
    reorged.assert_step(Action::PauseConductors {
        servers: ids(&ALL),
        reason: PauseReason::ManualStart,
    });
}

#[test]
fn sequencer_is_not_started_below_the_last_block_of_raft() {
    let cluster = Cluster::with_voters(&["a"]).on_host("a").halted().log(
        "a",
        Some(HEAD + 1),
        LogRelation::Ahead,
    );
    cluster.assert_confirmed_step(Action::CompareHeads { unseen: Vec::new() });
}

#[test]
fn sample_during_a_rotation_is_not_a_loss_of_the_leader() {
    let cluster = Cluster::healthy()
        .halted()
        .unhealthy(&ALL)
        .leader(None)
        .rotating();
    cluster
        .assert_state(
            State::Halted,
            &["leadership_rotating", "server_unhealthy", "chain_halted"],
        )
        .assert_step(Action::RunStatusOn { servers: ids(&ALL) });
}

#[test]
fn rotation_is_paused_before_the_log_of_a_leader_is_examined() {
    let cluster = Cluster::healthy()
        .halted()
        .unhealthy(&ALL)
        .on_host("b")
        .log("b", Some(HEAD - 5), LogRelation::Behind);
    let between_two_leaders = cluster.clone().leader(None);
    for cluster in [cluster, between_two_leaders] {
        cluster.rotating().assert_step(Action::PauseConductors {
            servers: ids(&ALL),
            reason: PauseReason::ManualStart,
        });
    }
}

#[test]
fn changes_of_leader_are_no_problem_while_blocks_are_produced() {
    Cluster::healthy()
        .rotating()
        .assert_state(State::Healthy, &[]);
}

#[test]
fn active_sequencer_of_a_halted_chain_is_examined_before_the_health_checks() {
    let by_url = Cluster::healthy()
        .progress(ChainProgress::Stalled)
        .unhealthy(&ALL);
    for cluster in [by_url.clone().on_host("a"), by_url] {
        cluster
            .assert_state(State::Halted, &["server_unhealthy", "chain_halted"])
            .assert_step(Action::CheckDependency {
                servers: ids(&["a"]),
                dependency: Dependency::BlockCommit,
            });
    }
}
