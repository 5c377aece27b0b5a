//! Tests of which blocks are posted, and of the reasons why posting stops.

use super::*;
use crate::replay::tests::{info, replay_to};
use crate::state::raft_chain::tests::block;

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
