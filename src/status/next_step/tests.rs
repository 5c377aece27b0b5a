//! Direct tests of the candidates for a step. In `status::tests`, the final check or an earlier
//! problem hides some of these conditions.

use super::*;
use crate::status::observation::{ChainProgress, NoResponse};
use crate::status::tests::builder::{Cluster, HEAD, block, ids};

/// Returns the candidates for a problem of `servers`.
fn candidates(cluster: &Cluster, cause: ProblemCause, servers: &[&str]) -> Vec<Action> {
    let problem = Problem {
        cause,
        servers: ids(servers),
    };
    actions_for(&ClusterView::new(&cluster.0), &cluster.status(), &problem)
}

#[test]
fn only_sequencer_that_was_seen_is_not_stopped_before_the_leader_is_checked() {
    let one = Cluster::healthy()
        .sequencing("a", None)
        .sequencing("b", Some(true));
    assert_eq!(
        candidates(&one, ProblemCause::FollowerSequencing, &["b"]),
        [Action::RunStatusOn {
            servers: ids(&["a"])
        }]
    );
    let two = one.sequencing("c", Some(true));
    assert_eq!(
        candidates(&two, ProblemCause::MultipleSequencers, &["b", "c"])[0],
        Action::StopSequencers {
            servers: ids(&["b", "c"])
        }
    );
}

#[test]
fn branch_is_chosen_only_among_several_sequencers() {
    let cluster = Cluster::healthy().sequencing("b", Some(true)).leader(None);
    let offers_choice = |sequencers| {
        candidates(&cluster, ProblemCause::MultipleSequencers, sequencers)
            .contains(&Action::ChooseBranch)
    };
    assert!(offers_choice(&["a", "b"]));
    assert!(!offers_choice(&["b"]));
}

#[test]
fn replay_needs_two_missing_blocks_and_a_stopped_sequencer() {
    for (missing_count, is_sequencing, expected) in
        [(2, false, true), (1, false, false), (2, true, false)]
    {
        let cluster = Cluster::healthy()
            .on_host("a")
            .sequencing("a", Some(is_sequencing))
            .log("a", Some(HEAD + missing_count), LogRelation::Ahead);
        let replay = replay_blocks(cluster.0.server("a").unwrap());
        assert_eq!(
            replay.is_some(),
            expected,
            "{missing_count}, {is_sequencing}"
        );
    }
}

#[test]
fn op_node_without_a_head_needs_a_replay_only_if_no_new_block_will_reach_it() {
    let offers_replay = |progress| {
        let cluster = Cluster::healthy()
            .on_host("b")
            .log("b", Some(HEAD + 5), LogRelation::Ahead)
            .server("b", |server| {
                server.client_head = Some(block(HEAD));
                server.op_node = Backend::Failed(NoResponse::NoHead {
                    is_seen_sequencing: false,
                });
            })
            .progress(progress);
        let actions = candidates(&cluster, ProblemCause::OpNodeWithoutHead, &["b"]);
        actions
            .iter()
            .any(|action| matches!(action, Action::ReplayBlocks { .. }))
    };
    assert!(offers_replay(ChainProgress::Stalled));
    assert!(!offers_replay(ChainProgress::Advancing));
}

#[test]
fn resume_waits_for_a_catch_up_only_if_the_leader_is_paused() {
    for (paused, expected) in [("a", true), ("b", false)] {
        let mut cluster = Cluster::healthy().paused(&[paused]);
        cluster.0.chain.head_age_seconds = Some(600);
        let actions = candidates(&cluster, ProblemCause::ConductorPaused, &[paused]);
        let waits = matches!(actions[..], [Action::WaitForCatchUp { .. }]);
        assert_eq!(waits, expected, "{paused}: {actions:?}");
    }
}
