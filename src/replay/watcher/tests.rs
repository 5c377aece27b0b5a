//! Tests of the reasons for which the watcher stands down.

use std::fs;

use super::*;
use crate::replay::tests::{info, replay_to};
use crate::state::raft_chain::tests::block;

/// Passes a watcher to `test` whose polls make no pass, however long the test takes.
fn with_watcher(client: u64, op_node: u64, test: impl FnOnce(&mut Watcher<'_>)) {
    let server_dir = tempfile::tempdir().unwrap();
    let saved_dir = tempfile::tempdir().unwrap();
    test(&mut Watcher {
        replay: &replay_to(server_dir.path(), client, op_node),
        saved_dir: saved_dir.path(),
        log: EventLog::new(&|_| {}, mpsc::channel().0),
        started: Instant::now(),
        stall: StallDetector::default(),
        history: History::default(),
        stored_history: None,
        next_pass: Instant::now() + Duration::from_secs(3600),
        has_read_log: false,
        reset_at: None,
    });
}

/// Returns the reason for which the watcher would stand down after a restart.
fn stored_stand_down(watcher: &Watcher<'_>) -> Option<Obstacle> {
    let history = History::read(watcher.saved_dir).unwrap().unwrap();
    history.stand_down_obstacle()
}

#[test]
fn lower_head_of_the_client_is_a_rollback_only_if_op_node_has_gone_back_too() {
    for (op_node, expected) in [(4, Some(Obstacle::BlocksDropped)), (8, None), (9, None)] {
        with_watcher(4, op_node, |watcher| {
            watcher.stall.record(Some(info(block(8))), Duration::ZERO);
            watcher.poll();
            assert_eq!(stored_stand_down(watcher), expected, "{op_node}");
        });
    }
}

#[test]
fn reorg_is_remembered_until_the_client_has_passed_the_orphaned_blocks() {
    for (client, expected) in [(9, Some(Obstacle::BlocksDropped)), (10, None)] {
        with_watcher(client, client, |watcher| {
            watcher.read_and_save(None);
            let reorg = Obstacle::ClientAhead {
                client: 9,
                op_node: 4,
            };
            watcher.note_blocked_client(reorg, Some(info(block(9)).timestamp));
            watcher.poll();
            assert_eq!(stored_stand_down(watcher), expected);
        });
    }
}

#[test]
fn invalid_history_may_have_recorded_a_takeover() {
    for content in ["{".to_owned(), " ".repeat(1 << 20)] {
        with_watcher(4, 4, |watcher| {
            fs::write(watcher.saved_dir.join("watcher.json"), content).unwrap();
            watcher.save_at_start();
            assert!(watcher.store_history());
            assert_eq!(stored_stand_down(watcher), Some(Obstacle::OperatorTookOver));
        });
    }
}

#[test]
fn unreadable_history_is_not_taken_for_an_empty_one() {
    with_watcher(4, 4, |watcher| {
        fs::create_dir(watcher.saved_dir.join("watcher.json")).unwrap();
        watcher.save_at_start();
        assert!(!watcher.store_history());
    });
}
