//! Tests of the decisions, starting from a cluster that has just had a power failure.

use std::path::Path;

use serde_json::json;

use super::decision::{Assurance, Plan, decide};
use super::history::{History, StandDownReason};
use super::node::OpNodeState;
use super::situation::Situation;
use super::watcher::check_unattended;
use super::*;
use crate::http_server::{Response, serve};
use crate::payload::Head;
use crate::rpc::RpcAddress;
use crate::rpc::responses::BlockInfo;
use crate::state::raft_chain::tests::{block, fork, write_log};
use crate::status::observe::{ClusterAccess, NamedCluster, Producer, Survey, SurveyedServer};

/// A change, and the id of the obstacle that it causes.
type Case<T> = (fn(&mut T), &'static str);

pub(super) fn info(head: Head) -> BlockInfo {
    BlockInfo {
        number: head.number,
        hash: head.hash,
        parent_hash: None,
        timestamp: head.timestamp.try_into().unwrap(),
    }
}

/// Returns three idle voters whose clients are at block 4, while Raft is at block 9.
pub(super) fn power_failure() -> Situation {
    let voter = |name: &str| SurveyedServer {
        name: name.to_owned(),
        is_member: true,
        is_voter: true,
        is_confirmed: true,
        has_later_block: Some(false),
        ..SurveyedServer::default()
    };
    Situation {
        raft_head: block(9),
        is_head_in_snapshot: false,
        is_head_too_large: false,
        has_log_grown: false,
        client_head: info(block(4)),
        is_client_syncing: Some(false),
        has_block_without_state: false,
        op_node: Ok(OpNodeState {
            head: Some(info(block(4))),
            is_sequencing: false,
            block_time: None,
        }),
        cluster: Survey {
            servers: ["a", "b", "c"].map(voter).into(),
            ..Survey::default()
        },
        has_other_branch: false,
    }
}

fn changed(change: impl FnOnce(&mut Situation)) -> Situation {
    let mut situation = power_failure();
    change(&mut situation);
    situation
}

fn with_op_node_head(head: Option<Head>) -> Situation {
    changed(|situation| situation.op_node.as_mut().unwrap().head = head.map(info))
}

/// Returns a cluster whose leader produces blocks on top of `head`, although a voter is off.
fn with_producer(head: Head) -> Situation {
    changed(|situation| {
        situation.has_log_grown = true;
        situation.cluster.servers[0].is_sequencing = true;
        situation.cluster.servers[0].has_later_block = Some(true);
        situation.cluster.servers[1].is_confirmed = false;
        situation.cluster.producer = Some(Producer {
            name: "a".to_owned(),
            head_hash: Some(head.hash),
            parent_hash: Some(head.parent_hash),
        });
    })
}

fn refusal(situation: &Situation) -> &'static str {
    decide(situation).unwrap_err().id()
}

/// Returns the reason why the watcher does not post, if there is one.
fn unattended(situation: &Situation, history: &History) -> Option<&'static str> {
    let plan = decide(situation).unwrap();
    Some(check_unattended(&plan, history, situation).err()?.id())
}

#[test]
fn last_block_is_posted_only_if_it_is_known_to_be_committed() {
    let expected = Plan {
        blocks: Some(BlockRange { first: 5, last: 8 }),
        left_to_conductor: Some(9),
        needs_reset: false,
        assurance: Assurance::IdleCluster,
    };
    assert_eq!(decide(&power_failure()), Ok(expected.clone()));
    assert_eq!(decide(&with_op_node_head(None)), Ok(expected));

    let published = changed(|situation| situation.cluster.servers[2].head = Some(info(block(9))));
    let applied = changed(|situation| situation.is_head_in_snapshot = true);
    for situation in [published, applied, with_producer(block(9))] {
        let plan = decide(&situation).unwrap();
        assert_eq!(
            (plan.blocks.unwrap().last, plan.left_to_conductor),
            (9, None)
        );
    }

    let mut at_parent = with_op_node_head(Some(block(8)));
    at_parent.client_head = info(block(8));
    assert_eq!(decide(&at_parent).unwrap().blocks, None);
    at_parent.op_node = Err(Obstacle::AdminApiMissing);
    assert_eq!(refusal(&at_parent), "admin_api_missing");
}

#[test]
fn leader_that_bypasses_the_log_is_no_reason_to_catch_up() {
    let mut situation = with_producer(block(9));
    assert_eq!(unattended(&situation, &History::default()), None);
    situation.has_log_grown = false;
    assert_eq!(
        unattended(&situation, &History::default()),
        Some("later_block")
    );
}

#[test]
fn op_node_is_reset_only_if_an_idle_client_is_two_blocks_behind() {
    let mut ahead = with_op_node_head(Some(block(6)));
    assert!(decide(&ahead).unwrap().needs_reset);
    ahead.is_client_syncing = Some(true);
    assert_eq!(refusal(&ahead), "client_syncing");
    ahead.is_client_syncing = None;
    assert_eq!(refusal(&ahead), "op_node_ahead");

    let mut one_ahead = with_op_node_head(Some(block(5)));
    assert!(decide(&one_ahead).unwrap().needs_reset);
    one_ahead.raft_head = block(5);
    assert_eq!(refusal(&one_ahead), "op_node_ahead");

    let mut behind = with_op_node_head(Some(block(3)));
    assert_eq!(refusal(&behind), "client_ahead");
    behind.is_client_syncing = Some(true);
    assert_eq!(refusal(&behind), "client_syncing");
    assert_eq!(refusal(&with_op_node_head(Some(block(10)))), "later_block");
}

#[test]
fn visible_sequencer_or_branch_is_refused() {
    let cases: [Case<Situation>; 5] = [
        (
            |s| s.op_node.as_mut().unwrap().is_sequencing = true,
            "op_node_sequencing",
        ),
        (
            |s| s.cluster.servers[2].publishes_outside_raft = true,
            "other_sequencer",
        ),
        (
            |s| s.cluster.servers[2].has_later_block = Some(true),
            "later_block",
        ),
        (|s| s.cluster.is_forked = true, "chain_forked"),
        (|s| s.has_other_branch = true, "chain_forked"),
    ];
    for (change, expected) in cases {
        assert_eq!(refusal(&changed(change)), expected);
    }
    assert_eq!(refusal(&with_producer(fork(9, 9))), "chain_forked");
}

#[test]
fn doubt_stops_the_watcher_but_not_an_operator() {
    let history = History::default();
    assert_eq!(unattended(&power_failure(), &history), None);
    assert_eq!(unattended(&with_producer(block(9)), &history), None);

    let cases: [Case<Survey>; 6] = [
        (|c| c.servers.clear(), "voter_unreachable"),
        (|c| c.servers[2].is_confirmed = false, "voter_unreachable"),
        (|c| c.servers[2].is_paused = true, "conductor_paused"),
        (|c| c.servers[2].has_override = true, "leader_override"),
        (|c| c.servers[2].has_later_block = None, "op_node_unknown"),
        (|c| c.servers[2].is_sequencing = true, "other_sequencer"),
    ];
    for (change, expected) in cases {
        let situation = changed(|situation| change(&mut situation.cluster));
        assert_eq!(unattended(&situation, &history), Some(expected));
    }

    let silent_nonmember =
        changed(|situation| situation.cluster.servers.push(SurveyedServer::default()));
    assert_eq!(unattended(&silent_nonmember, &history), None);
}

#[test]
fn nonvoter_is_checked_like_a_voter_but_may_be_paused() {
    let history = History::default();
    let standby = changed(|situation| {
        situation.cluster.servers[2].is_voter = false;
        situation.cluster.servers[2].is_paused = true;
    });
    assert_eq!(unattended(&standby, &history), None);

    let cases: [Case<SurveyedServer>; 5] = [
        (|s| s.is_confirmed = false, "voter_unreachable"),
        (|s| s.has_override = true, "leader_override"),
        (|s| s.is_sequencing = true, "other_sequencer"),
        (|s| s.has_later_block = None, "op_node_unknown"),
        (|s| s.has_later_block = Some(true), "later_block"),
    ];
    for (change, expected) in cases {
        let mut situation = standby.clone();
        change(&mut situation.cluster.servers[2]);
        let result =
            decide(&situation).and_then(|plan| check_unattended(&plan, &history, &situation));
        assert_eq!(result.unwrap_err().id(), expected);
    }
}

#[test]
fn stand_down_survives_a_restart_until_the_chain_has_advanced() {
    let dir = tempfile::tempdir().unwrap();
    let mut history = History::default();
    history.stand_down(StandDownReason::Operator, info(block(9)).timestamp);
    history.write(dir.path()).unwrap();

    let mut history = History::read(dir.path()).unwrap().unwrap();
    history.forget_before(&info(block(9)));
    assert_eq!(
        unattended(&power_failure(), &history),
        Some("operator_took_over")
    );
    assert_eq!(unattended(&with_producer(block(9)), &history), None);
    history.forget_before(&info(block(10)));
    assert_eq!(unattended(&power_failure(), &history), None);
}

#[test]
fn failed_attempt_is_not_repeated_and_successful_ones_are_limited() {
    let situation = power_failure();
    let mut history = History::default();
    history.begin_attempt(&situation);
    history.mark_stuck(&with_op_node_head(None), block(4).hash);
    assert_eq!(
        unattended(&with_op_node_head(None), &history),
        Some("not_imported")
    );
    assert_eq!(unattended(&situation, &history), None);

    for _ in 0..4 {
        history.begin_attempt(&situation);
    }
    history.forget_before(&info(block(9)));
    assert_eq!(unattended(&situation, &history), Some("too_many_attempts"));
    history.forget_before(&info(block(10)));
    assert_eq!(unattended(&situation, &history), None);
}

#[test]
fn head_of_the_client_is_posted_once_and_its_failure_blames_no_other_block() {
    let mut waiting = with_op_node_head(None);
    waiting.raft_head = block(4);
    assert_eq!(
        decide(&waiting).unwrap().blocks,
        Some(BlockRange { first: 4, last: 4 })
    );

    let mut history = History::default();
    history.begin_attempt(&waiting);
    history.mark_stuck(&waiting, block(4).hash);
    assert_eq!(unattended(&waiting, &history), Some("op_node_without_head"));
    assert_eq!(unattended(&with_op_node_head(None), &history), None);
}

/// Records a replay from the block `client` up to the block `raft`, if `history` allows it.
fn attempt(history: &mut History, client: u64, raft: u64) -> Result<(), Obstacle> {
    let situation = changed(|situation| {
        situation.client_head = info(block(client));
        situation.raft_head = block(raft);
    });
    history.forget_before(&situation.client_head);
    history.check_attempt(&situation)?;
    history.begin_attempt(&situation);
    Ok(())
}

#[test]
fn follower_without_gossip_gets_any_number_of_replays() {
    let mut history = History::default();
    for client in 1..50 {
        assert_eq!(attempt(&mut history, client, client + 1), Ok(()));
    }
}

#[test]
fn each_crash_back_to_the_same_block_costs_one_attempt() {
    let mut history = History::default();
    for raft in [10, 20, 30, 40, 50] {
        assert_eq!(attempt(&mut history, 4, raft), Ok(()));
        // The last block follows once the leader has built on it.
        assert_eq!(attempt(&mut history, raft - 1, raft + 2), Ok(()));
    }
    assert_eq!(attempt(&mut history, 4, 60), Err(Obstacle::TooManyAttempts));
}

#[test]
fn interrupted_replays_after_a_deeper_loss_cost_no_attempts() {
    let mut history = History::default();
    assert_eq!(attempt(&mut history, 40, 50), Ok(()));
    for client in 1..50 {
        assert_eq!(attempt(&mut history, client, 50), Ok(()), "{client}");
    }
}

#[test]
fn client_that_keeps_losing_the_same_blocks_exhausts_the_attempts() {
    let mut history = History::default();
    for _ in 0..5 {
        for client in [4, 6, 8] {
            assert_eq!(attempt(&mut history, client, 10), Ok(()));
        }
    }
    assert_eq!(attempt(&mut history, 4, 10), Err(Obstacle::TooManyAttempts));
}

#[test]
fn leader_that_has_not_imported_the_head_must_have_its_parent() {
    for (parent, expected) in [
        (block(8), Ok(Assurance::CatchUp)),
        (fork(8, 8), Err(Obstacle::ChainForked)),
    ] {
        let mut situation = with_producer(block(9));
        let producer = situation.cluster.producer.as_mut().unwrap();
        producer.head_hash = None;
        producer.parent_hash = Some(parent.hash);
        assert_eq!(decide(&situation).map(|plan| plan.assurance), expected);
    }
}

#[test]
fn attempts_without_progress_blame_a_client_that_is_syncing() {
    let syncing = changed(|situation| situation.is_client_syncing = Some(true));
    let mut history = History::default();
    for _ in 0..5 {
        history.begin_attempt(&syncing);
    }
    assert_eq!(unattended(&syncing, &history), Some("client_syncing"));
}

#[test]
fn block_at_which_a_replay_got_stuck_is_not_posted_again() {
    let mut history = History::default();
    let mut start = with_op_node_head(None);
    start.client_head = info(block(2));
    history.begin_attempt(&start);
    history.mark_stuck(&start, block(4).hash);
    let result = history.check_attempt(&power_failure());
    assert_eq!(result, Err(Obstacle::NotImported { number: 5 }));
}

/// Returns a replay of the blocks 1 to 9, whose log is written to `dir`. The client and its op-node
/// stay at the given block numbers, and no member of the cluster is known.
pub(super) fn replay_to(dir: &Path, client: u64, op_node: u64) -> Replay {
    write_log(dir, (1..=9).map(block));
    let server = serve(move |request| {
        Response::json_rpc(request, |method, params| match method {
            "optimism_syncStatus" => Ok(json!({"unsafe_l2": info(block(op_node))})),
            "admin_sequencerActive" | "eth_syncing" => Ok(json!(false)),
            "eth_getBlockByNumber" if params[0] == "latest" => Ok(json!({
                "number": format!("{client:#x}"),
                "hash": block(client).hash,
                "timestamp": format!("{:#x}", block(client).timestamp),
            })),
            _ => Ok(json!(null)),
        })
    });
    let address = RpcAddress::new("127.0.0.1", server.port());
    Replay {
        server_dir: dir.to_owned(),
        saved_dir: None,
        node: L2Node::new(address.clone(), address, None),
        cluster: ClusterSource::new(ClusterAccess::Named(NamedCluster::default())),
        timeout: Duration::ZERO,
    }
}

#[test]
fn op_node_that_has_left_the_branch_of_the_log_is_a_fork() {
    let dir = tempfile::tempdir().unwrap();
    let replay = replay_to(dir.path(), 4, 6);
    write_log(dir.path(), [block(4), block(5), fork(6, 6), fork(6, 7)]);
    let chain = replay.read_chain().unwrap().unwrap();
    let situation = replay.gather(&chain, info(block(4))).unwrap();
    assert_eq!(refusal(&situation), "chain_forked");
}

#[test]
fn range_of_one_block_is_shown_as_that_block() {
    for (last, expected) in [(5, "block 5"), (6, "blocks 5 to 6")] {
        assert_eq!(BlockRange { first: 5, last }.to_string(), expected);
    }
}
