//! Tests of which blocks are posted, and of the reasons why posting stops.

use std::sync::atomic::{AtomicU64, Ordering};

use super::*;
use crate::replay::node::tests::{MockReplay, NO_HEAD, POST};
use crate::replay::tests::{info, replay_to};
use crate::state::raft_chain::tests::block;
use crate::state::watcher::saved_blocks::Amount;

fn with_posting(client: u64, op_node: u64, test: impl FnOnce(Posting<'_>)) {
    let dir = tempfile::tempdir().unwrap();
    let replay = replay_to(dir.path(), client, op_node);
    test(Posting {
        replay: &replay,
        chain: &replay.read_chain().unwrap().unwrap(),
        blocks: BlockRange { first: 5, last: 8 },
        accepts_doubt: false,
        progress: &(),
    });
}

#[test]
fn doubt_during_a_replay_stops_only_the_watcher() {
    with_posting(4, 4, |mut posting| {
        let result = posting.check_cluster(info(block(4)));
        assert!(matches!(
            result,
            Err(Stop::Obstacle(Obstacle::MembersUnknown))
        ));
        posting.accepts_doubt = true;
        assert!(posting.check_cluster(info(block(4))).is_ok());
    });
}

#[test]
fn next_block_is_blamed_only_if_neither_head_has_moved() {
    for (client, op_node, expected) in [
        (6, 6, "not_imported"),
        (6, 7, "op_node_ahead"),
        (5, 6, "op_node_ahead"),
        (5, 5, "blocks_dropped"),
    ] {
        let mut outcome = Outcome {
            imported: None,
            client_head: info(block(6)),
            op_node_number: 6,
            obstacle: None,
        };
        with_posting(client, op_node, |posting| {
            let obstacle = posting.diagnose_missing_import(&info(block(client)), &mut outcome);
            assert_eq!(obstacle.id(), expected, "{client} {op_node}");
        });
    }
}

/// The number of blocks that are expected and not yet imported.
#[derive(Default)]
struct RemainingBlocks(AtomicU64);

impl Progress for RemainingBlocks {
    fn expect(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    fn advance(&self, count: u64) {
        self.0.fetch_sub(count, Ordering::Relaxed);
    }
}

/// Runs a confirmed replay up to the block `last`, for a client at the block `client`.
fn post_blocks(mock: &MockReplay, client: u64, last: u64, progress: &dyn Progress) -> Outcome {
    let chain = mock.chain();
    let first = last.min(client + 1);
    let posting = Posting {
        replay: &mock.replay,
        chain: &chain,
        blocks: BlockRange { first, last },
        accepts_doubt: true,
        progress,
    };
    let trace = chain.trace(first, Amount::UNLIMITED).unwrap();
    posting.run(trace, info(block(client))).unwrap()
}

#[test]
fn one_block_is_in_flight_until_the_first_import_and_then_eight() {
    for (last_valid, last_posted, last_imported, obstacle) in [
        (4, 5, None, Some(Obstacle::NotImported { number: 5 })),
        (5, 13, Some(5), Some(Obstacle::NotImported { number: 6 })),
        (7, 15, Some(7), Some(Obstacle::NotImported { number: 8 })),
        (19, 19, Some(19), None),
    ] {
        let mut mock = MockReplay::with_hook(&[4], &[4], move |node, _| {
            if let Some(&number) = node.posted.last() {
                node.move_to(number.min(last_valid));
            }
        });
        mock.replace_log(1..=20);
        mock.replay.timeout = Duration::ZERO;
        let remaining = RemainingBlocks::default();
        let outcome = post_blocks(&mock, 4, 19, &remaining);

        assert_eq!(outcome.obstacle, obstacle);
        assert_eq!(
            outcome.imported,
            last_imported.map(|last| BlockRange { first: 5, last })
        );
        assert_eq!(mock.node().posted, Vec::from_iter(5..=last_posted));
        assert_eq!(remaining.0.into_inner(), 19 - last_valid);
    }
}

#[test]
fn raft_head_is_not_posted_to_a_sequencer_that_has_started_after_its_parent() {
    for (head, expected) in [(8, Some(Obstacle::OpNodeSequencing)), (9, None)] {
        let mock = MockReplay::with_hook(&[4], &[4], move |node, _| match node.posted.last() {
            Some(8) => {
                node.move_to(head);
                node.is_sequencing = true;
            }
            Some(&number) => node.move_to(number),
            None => {}
        });
        assert_eq!(post_blocks(&mock, 4, 9, &()).obstacle, expected);
        assert_eq!(mock.node().posted, [5, 6, 7, 8]);
    }
}

#[test]
fn later_block_that_appears_during_a_slow_replay_ends_it() {
    let mock = MockReplay::with_hook(&[4], &[4], |node, method| {
        if method == POST {
            sleep(SURVEY_INTERVAL);
            node.client_heads = vec![5];
            node.op_node_heads = vec![10];
        }
    });
    assert_eq!(
        post_blocks(&mock, 4, 8, &()).obstacle.unwrap().id(),
        "later_block"
    );
}

#[test]
fn ignored_block_is_posted_only_once_more() {
    let mock = MockReplay::with_hook(&[4], &[4], |node, method| {
        if method == POST && node.posted.len() == 2 {
            node.client_heads = vec![4, 4, 5];
        }
    });
    assert_eq!(post_blocks(&mock, 4, 5, &()).obstacle, None);
    assert_eq!(mock.node().posted, [5, 5]);
}

#[test]
fn client_that_goes_back_ends_the_replay_at_once() {
    let mock = MockReplay::new(&[3, 3, 5], &[3]);
    assert_eq!(
        post_blocks(&mock, 4, 5, &()).obstacle,
        Some(Obstacle::BlocksDropped)
    );
    assert_eq!(mock.node().posted, [5]);
}

#[test]
fn head_of_the_client_is_replayed_once_op_node_reports_it_or_a_later_block() {
    let reorg = Obstacle::ClientAhead {
        client: 9,
        op_node: 8,
    };
    for (head, expected) in [(8, Some(reorg)), (9, None), (10, None)] {
        let mock = MockReplay::new(&[9], &[NO_HEAD, NO_HEAD, head]);
        let outcome = post_blocks(&mock, 9, 9, &());
        assert_eq!(outcome.obstacle, expected);
        assert_eq!(outcome.imported.is_some(), expected.is_none());
        assert_eq!(mock.node().posted, [9]);
    }
}

#[test]
fn op_node_that_has_a_head_and_does_not_answer_a_post_is_not_starting() {
    let mut mock = MockReplay::new(&[4], &[4]);
    mock.replay.timeout = Duration::ZERO;
    mock.node().hangs_on_post = true;
    assert_eq!(
        post_blocks(&mock, 4, 8, &()).obstacle,
        Some(Obstacle::OpNodeDown(NoResponse::Timeout))
    );
}
