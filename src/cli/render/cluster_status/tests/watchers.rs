//! Tests of what a report says about the watchers.

use jiff::Timestamp;
use serde_json::json;

use super::*;
use crate::state::watcher::watcher_record::{Activity, Protection, Reason, WatcherRecord};
use crate::status::durability::{NoRecord, WatcherObservation, WatcherStatus};

const SERVERS: [&str; 3] = ["a", "b", "c"];

fn record(protection: Protection, activity: Activity<Reason>) -> WatcherRecord {
    WatcherRecord {
        server: String::new(),
        checked_at: Timestamp::UNIX_EPOCH,
        protection,
        activity,
        replaces_gossip: false,
    }
}

/// Returns a report in which the first servers have these `records`, and the others are not local.
fn with_watchers(
    observations: Observations,
    records: Vec<Result<WatcherRecord, NoRecord>>,
) -> ClusterReport {
    let mut report = report(observations);
    for (id, record) in SERVERS.into_iter().zip(records) {
        let observation = WatcherObservation {
            server: id.to_owned(),
            dir: format!("/var/lib/op-conductor-replay/{id}").into(),
            record,
        };
        let watcher = WatcherStatus::new(observation, None, Timestamp::UNIX_EPOCH);
        report.durability.watchers.push(watcher);
    }
    report
}

/// Asserts that the watchers add a single line to the text, and that it contains `words`.
fn assert_one_line(report: &ClusterReport, words: &str) {
    let text = render_text(std::slice::from_ref(report), Verbosity::Normal);
    let plain = text_of(report.observations().unwrap().clone());
    assert_eq!(text.lines().count(), plain.lines().count() + 1, "{text}");
    assert!(text.contains(words), "{text}");
}

#[test]
fn one_line_has_the_worst_state_and_verbose_output_has_the_details() {
    let protected = Ok(record(Protection::Protected, Activity::Idle));
    let reason = Reason::new("disk_full", "the volume is full", "free some space");
    let full = Ok(record(Protection::CannotSave(reason), Activity::Idle));
    for (records, words, detail) in [
        (vec![protected.clone(); 3], "Watcher: protected", "--paused"),
        (
            vec![Err(NoRecord::Missing); 3],
            "not running",
            "op-conductor-replay/c",
        ),
        (
            vec![protected, full],
            "of b: cannot save (disk_full)",
            "free some space",
        ),
    ] {
        let report = with_watchers(healthy(&SERVERS), records);
        assert_one_line(&report, words);
        assert!(render_text(&[report], Verbosity::Verbose).contains(detail));
    }
}

#[test]
fn idle_watcher_calls_for_an_operator_only_if_no_other_can_be_replaying() {
    let idle = Ok(record(Protection::Protected, Activity::Idle));
    let replaying = Ok(record(Protection::Protected, Activity::Replaying));
    let reason = Reason::new("client_state_missing", "", "");
    let waiting = Ok(record(
        Protection::SavesOnly(reason.clone()),
        Activity::Waiting(reason),
    ));
    for (records, words, needs_operator) in [
        (vec![replaying.clone()], "Watcher: working", json!(false)),
        (
            vec![idle.clone(), replaying],
            "Watcher of b: working",
            json!(false),
        ),
        (vec![idle.clone()], "nothing to replay here", Value::Null),
        (vec![idle; 3], "needs an operator", json!(true)),
        (vec![waiting], "needs an operator", json!(true)),
        (
            vec![Err(NoRecord::Missing); 3],
            "needs an operator",
            json!(true),
        ),
    ] {
        let report = with_watchers(halted(&SERVERS), records);
        assert_one_line(&report, words);
        assert_eq!(
            json_of(report)["watchers"][0]["needs_operator"],
            needs_operator
        );
    }
}
