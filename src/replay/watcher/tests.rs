//! Tests of what the watcher remembers and reports, and of the reasons for which it stands down.

use std::fs;
use std::sync::Mutex;

use super::*;
use crate::replay::BlockRange;
use crate::replay::node::tests::{MockReplay, NO_HEAD};
use crate::replay::tests::{info, power_failure, replay_to};
use crate::state::raft_chain::tests::block;
use crate::state::watcher::saved_blocks::Amount;
use crate::state::watcher::watcher_record::{RECORD_FILE, WatcherRecord};
use crate::status::observation::NoResponse;

/// Passes a watcher to `test` whose polls make no pass, however long the test takes.
fn with_watcher(client: u64, op_node: u64, test: impl FnOnce(&mut Watcher<'_>)) {
    let server_dir = tempfile::tempdir().unwrap();
    collect_events(&replay_to(server_dir.path(), client, op_node), test);
}

/// Runs `test` like [`with_watcher`], and returns the events that the watcher has logged.
fn collect_events(replay: &Replay, test: impl FnOnce(&mut Watcher<'_>)) -> Vec<Event> {
    let events = Mutex::new(Vec::new());
    let report: Reporter<'_> = &|event| events.lock().unwrap().push(event.clone());
    let saved_dir = tempfile::tempdir().unwrap();
    test(&mut Watcher {
        replay,
        saved_dir: saved_dir.path(),
        log: EventLog::new(report, mpsc::channel().0),
        started: Instant::now(),
        stall: StallDetector::default(),
        history: History::default(),
        stored_history: None,
        next_pass: Instant::now() + Duration::from_secs(3600),
        has_read_log: false,
        reset_at: None,
    });
    events.into_inner().unwrap()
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

#[test]
fn stand_down_and_attempts_of_an_earlier_run_still_count() {
    let mut earlier = History::default();
    earlier.stand_down(StandDownReason::Operator, info(block(9)).timestamp);
    earlier.begin_attempt(&power_failure());
    with_watcher(4, 4, |watcher| {
        earlier.write(watcher.saved_dir).unwrap();
        watcher.save_at_start();
        assert_eq!(watcher.history, earlier);
    });
}

#[test]
fn pause_is_remembered_as_a_takeover_even_without_a_replay() {
    for (is_paused, expected) in [(false, None), (true, Some(Obstacle::OperatorTookOver))] {
        let mut cluster = power_failure().cluster;
        cluster.servers[2].is_paused = is_paused;
        with_watcher(9, 9, |watcher| {
            watcher.save_at_start();
            watcher.note_intervention(&cluster, Some(info(block(9)).timestamp));
            assert_eq!(stored_stand_down(watcher), expected);
        });
    }
}

#[test]
fn reset_is_not_repeated_and_fails_only_after_the_timeout() {
    let mock = MockReplay::new(&[4], &[6]);
    let situation = mock.replay.gather(&mock.chain(), info(block(4))).unwrap();
    let events = collect_events(&mock.replay, |watcher| {
        assert_eq!(watcher.reset_once(&situation), Ok(()));
        assert_eq!(watcher.reset_once(&situation), Ok(()));
        watcher.reset_at = Some(Instant::now() - 2 * mock.replay.timeout);
        assert_eq!(
            watcher.reset_once(&situation),
            Err(Obstacle::OpNodeAhead {
                client: 4,
                op_node: 6
            })
        );
    });
    assert_eq!(events, [Event::Reset]);
    assert_eq!(mock.node().reset_count, 1);
}

#[test]
fn replay_of_the_client_head_is_logged_apart_from_one_of_lost_blocks() {
    let lost_blocks = Event::Replayed {
        blocks: BlockRange { first: 8, last: 8 },
        left_to_conductor: Some(9),
    };
    let client_head = Event::ReplayedClientHead(BlockRange { first: 9, last: 9 });
    for (client, first, expected) in [(7, 8, lost_blocks), (9, 9, client_head)] {
        let mock = MockReplay::new(&[first], &[NO_HEAD, first]);
        let chain = mock.chain();
        let mut situation = power_failure();
        situation.client_head = info(block(client));
        situation.op_node.as_mut().unwrap().head = None;
        let plan = decide(&situation).unwrap();
        let posting = Posting {
            replay: &mock.replay,
            chain: &chain,
            blocks: plan.blocks.unwrap(),
            accepts_doubt: true,
            progress: &(),
        };
        let trace = chain.trace(first, Amount::UNLIMITED).unwrap();
        let outcome = posting.run(trace, situation.client_head).unwrap();

        let events = collect_events(&mock.replay, |watcher| {
            watcher.note_outcome(&situation, &plan, outcome).unwrap();
        });
        assert_eq!(events, [expected]);
    }
}

#[test]
fn record_shows_the_latest_activity() {
    with_watcher(4, 4, |watcher| {
        let (sender, updates) = mpsc::channel();
        EventLog::new(&|_| {}, sender).add(&Event::Reset);
        let recorder = Recorder {
            check: SelfCheck::new(watcher.replay, watcher.saved_dir),
            server: "a".to_owned(),
            saved_dir: watcher.saved_dir,
            report: &|_| {},
            logged: Protection::Protected,
            activity: Activity::Idle,
            replaces_gossip: false,
            startup_end: None,
        };
        recorder.run(&updates);

        let bytes = fs::read(watcher.saved_dir.join(RECORD_FILE)).unwrap();
        let record: WatcherRecord = serde_json::from_slice(&bytes).unwrap();
        assert_eq!(record.activity, Activity::Replaying);
    });
}

#[test]
fn fault_is_logged_again_once_it_has_outlasted_the_startup() {
    with_watcher(4, 4, |watcher| {
        for (time_left, line_count) in [(STARTUP_PERIOD * 60, 0), (Duration::ZERO, 1)] {
            let mut check = SelfCheck::new(watcher.replay, watcher.saved_dir);
            let logged = check.run();
            assert!(matches!(logged, Protection::SavesOnly(_)), "{logged:?}");
            let (sender, lines) = mpsc::channel();
            let recorder = Recorder {
                check,
                server: "a".to_owned(),
                saved_dir: watcher.saved_dir,
                report: &|event| sender.send(event.clone()).unwrap(),
                logged,
                activity: Activity::Idle,
                replaces_gossip: false,
                startup_end: Some(Instant::now() + time_left),
            };
            let (_, updates) = mpsc::channel();
            recorder.run(&updates);
            assert_eq!(lines.try_iter().count(), line_count);
        }
    });
}

#[test]
fn lost_request_delays_the_next_replay_only_if_no_block_was_imported() {
    let mock = MockReplay::new(&[8], &[NO_HEAD, 8]);
    let chain = mock.chain();
    let situation = power_failure();
    let plan = decide(&situation).unwrap();
    let blocks = BlockRange { first: 8, last: 8 };
    let posting = Posting {
        replay: &mock.replay,
        chain: &chain,
        blocks,
        accepts_doubt: true,
        progress: &(),
    };
    for imported in [None, Some(blocks)] {
        let trace = chain.trace(8, Amount::UNLIMITED).unwrap();
        let mut outcome = posting.run(trace, info(block(7))).unwrap();
        outcome.imported = imported;
        outcome.obstacle = Some(Obstacle::OpNodeDown(NoResponse::Timeout));
        collect_events(&mock.replay, |watcher| {
            let planned = watcher.next_pass;
            watcher
                .note_outcome(&situation, &plan, outcome)
                .unwrap_err();
            assert_eq!(watcher.next_pass == planned, imported.is_some());
        });
    }
}
