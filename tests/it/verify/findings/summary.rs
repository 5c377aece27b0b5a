//! The parts of a report that are derived from its findings: verdict, forecast and JUnit failures.

use std::fs;

use op_conductor_init::raft::{Index, LogType};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::Value;

use crate::common::command::{run, run_in};
use crate::common::state::V3_PAYLOAD;
use crate::common::temp_dir;
use crate::verify::finding_ids::{EVEN_VOTER_COUNT, NO_UNSAFE_HEAD, PAGE_INVALID};
use crate::verify::findings::fixture::{
    GeneratedCluster, command_entry, encode_voters, entry, severities, verify_generated,
    with_timestamp,
};

#[test]
fn forecast_and_advice_fit_on_one_screen() {
    let cluster = GeneratedCluster::new();
    cluster.convert_to_v0_3_0();
    cluster.append_first_entry();
    let path = cluster.join("b").join(LOG_FILE);
    let mut log = fs::read(&path).unwrap();

    // Corrupt the root page, which holds both buckets.
    let root = usize::from(log[32 + 4096 * usize::from(log[64] < log[4096 + 64])]);
    log[root * 4096 + 8] ^= 1;
    fs::write(&path, log).unwrap();
    let text = run_in(
        cluster.path(),
        &["verify", "--state-dir", ".", "--ignore", NO_UNSAFE_HEAD],
    )
    .expect_exit(1)
    .expect_in_stdout(PAGE_INVALID)
    .expect_in_stdout("member remove b ")
    .stdout;
    let on_screen = text
        .lines()
        .skip_while(|line| !line.starts_with("Quorum:"))
        .count();
    assert!((1..=24).contains(&on_screen), "{text}");
    assert!(text.lines().all(|line| line.len() <= 80), "{text}");
}

/// The very first command may have been interrupted before any server had a directory.
#[test]
fn leftover_staging_directory_without_any_server_is_no_success() {
    let dir = temp_dir();
    let path = dir.path().to_str().unwrap();
    run_in(dir.path(), &["verify", "--state-dir", path]).expect_exit(2);
    fs::create_dir(dir.path().join(".op-conductor-init-x")).unwrap();
    run(&["verify", "--state-dir", path])
        .expect_exit(2)
        .expect_in_stderr("interrupted");
}

/// A gap in the log keeps a server from starting.
#[test]
fn server_that_cannot_start_does_not_vote() {
    let cluster = GeneratedCluster::new();

    cluster.put_log("b", 9, &command_entry(9, V3_PAYLOAD));
    assert_eq!(
        verify_generated(&cluster, &[])["next_leaders"],
        serde_json::json!(["a"])
    );
    cluster.put_log("c", 9, &command_entry(9, V3_PAYLOAD));
    assert_eq!(
        verify_generated(&cluster, &[])["next_leaders"],
        serde_json::json!([])
    );
}

/// Applies `change` to a generated cluster, and returns whether v0.9.4 is reported to read its
/// stores.
fn reads_stores_after(change: fn(&GeneratedCluster)) -> Value {
    let cluster = GeneratedCluster::new();
    change(&cluster);
    verify_generated(&cluster, &["--for", "v0.9.4"])["checked_for"]["reads_stores"].clone()
}

#[test]
fn release_compatibility_is_unknown_if_a_store_is_unreadable() {
    assert_eq!(reads_stores_after(|_| ()), true);
    assert_eq!(
        reads_stores_after(|cluster| cluster.put("a", LOG_FILE, &Index(3).to_key(), b"x")),
        false
    );
    assert_eq!(
        reads_stores_after(|cluster| fs::write(cluster.join("a").join(LOG_FILE), b"x").unwrap()),
        Value::Null
    );
}

#[test]
fn even_voter_warning_uses_the_latest_configuration() {
    let cluster = GeneratedCluster::new();

    cluster.put_log(
        "a",
        3,
        &with_timestamp(entry(
            3,
            4,
            LogType::Configuration,
            &encode_voters(&["a", "b", "c", "d"]),
        )),
    );
    assert_eq!(
        severities(&verify_generated(&cluster, &[]), EVEN_VOTER_COUNT),
        ["warning"]
    );
    cluster.put_log(
        "a",
        3,
        &with_timestamp(entry(
            3,
            4,
            LogType::Configuration,
            &encode_voters(&["a", "b", "c"]),
        )),
    );
    assert_eq!(
        severities(&verify_generated(&cluster, &[]), EVEN_VOTER_COUNT),
        [""; 0]
    );
}

#[test]
fn junit_report_has_a_failure_for_each_error() {
    let cluster = GeneratedCluster::new();
    fs::remove_file(cluster.join("a").join(STABLE_FILE)).unwrap();
    let directory = temp_dir();
    let file = directory.path().join("verify.xml");
    let report = verify_generated(&cluster, &["--junit", file.to_str().unwrap()]);
    let errors = report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| finding["severity"] == "error")
        .count();
    let written =
        quick_junit::Report::deserialize_from_str(&fs::read_to_string(&file).unwrap()).unwrap();
    assert!(errors > 0, "{errors} errors: {written:?}");
    assert_eq!(written.failures, errors, "{errors} errors: {written:?}");
}
