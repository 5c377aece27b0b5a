//! A replay that an operator runs.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::decision::{Assurance, Plan, decide, find_unpostable_head};
use super::posting::Posting;
use super::situation::{Examination, STANDSTILL, Situation};
use super::{BlockRange, Obstacle, Replay};
use crate::report::Progress;
use crate::state::raft_chain::{Error, RaftChain, Trace};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The result of a replay or of its dry run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Report {
    /// The number of Raft's unsafe head.
    pub raft_head: Option<u64>,
    /// The blocks that the client has imported, or would get.
    pub blocks: Option<BlockRange>,
    /// Whether `blocks` is only the client's head, for an op-node that waits for its first block.
    pub posts_client_head: bool,
    /// Raft's head, if the client lacks it and it is not known to be committed.
    pub left_to_conductor: Option<u64>,
    /// Whether an op-conductor has responded. Without one, nothing shows that the last block of a
    /// backup is committed, however far the chain advances.
    pub has_seen_cluster: bool,
    /// Whether op-node was reset, or would be.
    pub resets_op_node: bool,
    /// Whether the operator must confirm that no other sequencer is active.
    pub needs_confirmation: bool,
    /// What could not be checked, so that the confirmation has to cover it.
    pub doubt: Option<Obstacle>,
    /// Whether a block has been posted, or op-node has been reset.
    pub has_begun: bool,
    pub obstacle: Option<Obstacle>,
}

/// Blocks that can be posted now.
struct Prepared {
    chain: RaftChain,
    situation: Situation,
    trace: Trace,
    blocks: BlockRange,
    /// The reason why the chain stays halted even if the client imports all of `blocks`.
    final_obstacle: Option<Obstacle>,
}

/// Returns what [`run`] would do, and changes nothing.
pub(crate) fn dry_run(replay: &Replay) -> Result<Report, Error> {
    Ok(prepare(replay)?.0)
}

/// Replays the blocks that the client lacks. `is_confirmed` states that no other sequencer is active
/// for this chain. `progress` counts blocks.
pub(crate) fn run(
    replay: &Replay,
    is_confirmed: bool,
    progress: &dyn Progress,
) -> Result<Report, Error> {
    let mut has_reset = false;
    loop {
        let (planned, prepared) = prepare(replay)?;
        let mut report = Report {
            blocks: None,
            resets_op_node: has_reset,
            has_begun: has_reset,
            ..planned.clone()
        };
        let Some(prepared) = prepared else {
            return Ok(report);
        };
        if planned.needs_confirmation && !is_confirmed {
            report.obstacle = Some(Obstacle::NotConfirmed);
            return Ok(report);
        }

        if planned.resets_op_node {
            if has_reset {
                report.obstacle = Some(prepared.situation.failed_reset());
                return Ok(report);
            }
            if let Err(obstacle) = replay.node.reset_op_node() {
                report.obstacle = Some(obstacle);
                return Ok(report);
            }
            if let Err(obstacle) = wait_for_reset(replay, &prepared.situation) {
                report.resets_op_node = true;
                report.has_begun = true;
                report.obstacle = Some(obstacle);
                return Ok(report);
            }
            has_reset = true;
            continue;
        }

        let posting = Posting {
            replay,
            chain: &prepared.chain,
            blocks: prepared.blocks,
            accepts_doubt: is_confirmed,
            progress,
        };
        let outcome = posting.run(prepared.trace, prepared.situation.client_head)?;
        report.has_begun = true;
        report.blocks = outcome.imported;
        report.obstacle = outcome.obstacle.or(prepared.final_obstacle);
        return Ok(report);
    }
}

/// Returns the report of a dry run, and the blocks to post if there are any.
///
/// If the decision rests on a difference between op-node and its client, the examination is
/// repeated until the client's head stays the same.
fn prepare(replay: &Replay) -> Result<(Report, Option<Prepared>), Error> {
    let mut report = Report::default();
    let chain = match replay.read_chain() {
        Ok(Some(chain)) => chain,
        Ok(None) => {
            report.obstacle = Some(Obstacle::NoBlocks);
            return Ok((report, None));
        }
        Err(Error::UnknownHead) => {
            report.obstacle = Some(Obstacle::NewerFormat);
            return Ok((report, None));
        }
        Err(error) => return Err(error),
    };
    report.raft_head = Some(chain.head.number);

    let mut earlier_client_head = None;
    let mut first_examined_at = None;
    let (situation, trace, plan) = loop {
        match replay.examine(&chain)? {
            Examination::UpToDate => return Ok((report, None)),
            Examination::Blocked(Obstacle::ClientAhead { client, .. })
                if wait_for_op_node(replay, client) => {}
            Examination::Blocked(obstacle) => {
                report.obstacle = Some(obstacle);
                return Ok((report, None));
            }
            Examination::Behind(situation, trace) => {
                let plan = decide(&situation);
                let is_head_unchanged = earlier_client_head == Some(situation.client_head);
                if is_head_unchanged || !requires_standstill(&plan) {
                    break (*situation, trace, plan);
                }
                earlier_client_head = Some(situation.client_head);
            }
            Examination::Moving => {}
        }
        // One examination cannot show that the client keeps moving, however long it has taken.
        let waited = first_examined_at.get_or_insert_with(Instant::now).elapsed();
        if waited > replay.timeout.max(2 * STANDSTILL) {
            report.obstacle = Some(Obstacle::ClientSyncing);
            return Ok((report, None));
        }
        sleep(STANDSTILL);
    };

    let plan = match plan {
        Ok(plan) => plan,
        Err(obstacle) => {
            report.obstacle = Some(obstacle);
            return Ok((report, None));
        }
    };
    report.blocks = plan.blocks;
    report.posts_client_head = situation.is_client_at_raft_head();
    report.left_to_conductor = plan.left_to_conductor;
    let servers = &situation.cluster.servers;
    report.has_seen_cluster = servers.iter().any(|server| server.is_confirmed);
    report.resets_op_node = plan.needs_reset;
    report.needs_confirmation = plan.blocks.is_some() && plan.assurance != Assurance::CatchUp;
    let final_obstacle = find_unpostable_head(&situation, &plan);
    if let Assurance::Doubt(doubt) = plan.assurance {
        report.doubt = Some(doubt);
    }
    let prepared = plan.blocks.map(|blocks| Prepared {
        chain,
        situation,
        trace,
        blocks,
        final_obstacle,
    });
    Ok((report, prepared))
}

/// Returns whether a decision rests on a difference between op-node and its client.
fn requires_standstill(plan: &Result<Plan, Obstacle>) -> bool {
    matches!(
        plan,
        Ok(Plan {
            needs_reset: true,
            ..
        }) | Err(Obstacle::ClientAhead { .. } | Obstacle::OpNodeAhead { .. })
    )
}

/// Gives op-node the time to reach block `number`, which its client has. Returns whether it did.
///
/// If the client has filled a gap from its peers, op-node notices only at its next check of the gap,
/// which runs every two block times. (op-node/rollup/driver/driver.go eventLoop)
fn wait_for_op_node(replay: &Replay, number: u64) -> bool {
    let op_node = || replay.node.op_node_state().ok();
    if let Some(block_time) = op_node().and_then(|state| state.block_time) {
        sleep(block_time.saturating_mul(2).min(replay.timeout));
    }
    let head = op_node().and_then(|state| state.head);
    head.is_some_and(|head| head.number >= number)
}

/// Waits until op-node has the head of its client or the timeout has passed.
fn wait_for_reset(replay: &Replay, situation: &Situation) -> Result<(), Obstacle> {
    let started = Instant::now();
    while started.elapsed() < replay.timeout {
        let head = replay.node.op_node_state()?.head;
        if head.is_some_and(|head| head.number <= situation.client_head.number) {
            break;
        }
        // The client may get the blocks from its peers instead.
        if replay.node.client_head()? != situation.client_head {
            break;
        }
        sleep(POLL_INTERVAL);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replay::node::tests::{MockReplay, NO_HEAD, RESET};

    #[test]
    fn refusal_reports_neither_the_planned_blocks_nor_the_planned_reset() {
        let mock = MockReplay::new(&[4], &[6]);
        let report = run(&mock.replay, false, &()).unwrap();
        assert_eq!(report.obstacle, Some(Obstacle::NotConfirmed));
        assert_eq!(report.blocks, None);
        assert!(!report.resets_op_node && !report.has_begun);
        assert_eq!(mock.node().reset_count, 0);
    }

    #[test]
    fn reset_is_awaited_and_reported_although_peers_deliver_the_blocks() {
        let mock = MockReplay::with_hook(&[4], &[6], |node, method| {
            if method == RESET {
                node.client_heads = vec![4, 4, 4, 4, 9];
                node.op_node_heads = vec![6, NO_HEAD, 6, 6, 6, 9];
            }
        });
        let expected = Report {
            raft_head: Some(9),
            resets_op_node: true,
            has_begun: true,
            ..Report::default()
        };
        assert_eq!(run(&mock.replay, true, &()).unwrap(), expected);
        assert!(mock.node().posted.is_empty());
    }

    #[test]
    fn block_that_is_left_to_op_conductor_needs_no_confirmation() {
        let report = dry_run(&MockReplay::new(&[8], &[8]).replay).unwrap();
        assert_eq!(report.left_to_conductor, Some(9));
        assert!(!report.needs_confirmation);
    }

    #[test]
    fn examination_is_repeated_only_if_op_node_and_its_client_differ() {
        for (op_node, first) in [(4, 5), (6, 7)] {
            // The client reaches block 6 after the first examination, which queries it twice.
            let report = dry_run(&MockReplay::new(&[4, 4, 6], &[op_node]).replay).unwrap();
            assert_eq!(report.blocks, Some(BlockRange { first, last: 8 }));
            assert!(!report.resets_op_node);
        }
    }

    #[test]
    fn client_that_keeps_moving_is_syncing() {
        let mut mock = MockReplay::new(&Vec::from_iter(1..20), &[NO_HEAD]);
        mock.replace_log(1..=20);
        mock.replay.timeout = Duration::ZERO;
        assert_eq!(
            dry_run(&mock.replay).unwrap().obstacle,
            Some(Obstacle::ClientSyncing)
        );
    }
}
