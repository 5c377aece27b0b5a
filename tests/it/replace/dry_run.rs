//! A dry run changes nothing, and has the result of the real run.

use std::fs;
use std::time::Duration;

use op_conductor_init::raft::{CONF_BUCKET, CURRENT_TERM};
use op_conductor_init::state::StateDir;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::testing::lock;
use serde_json::Value;

use super::{Fixture, assert_unchanged, stage_interrupted_replacement};
use crate::common::state::{put_store_value, read_file_tree};
use crate::fixtures::command_line::run_line;

const COMMANDS: [&str; 7] = [
    "compact state --in-place --discard-replaced",
    "compact state --output-dir out/put",
    "salvage state/a --in-place",
    "salvage state/a --output-dir out/put",
    "recover apply plan.json --state-dir state",
    "recover apply plan.json --state-dir state/a --only a",
    "recover apply plan.json --output-dir out/put",
];

/// Runs `line` as a dry run and then for real, and asserts that both have the same result. Returns
/// the exit status.
fn compare_runs(fixture: &Fixture, line: &str) -> i32 {
    let dir = fixture.dir.path();
    let files = read_file_tree(dir);
    let had_output = dir.join("out").exists();
    let dry_text = run_line(dir, &format!("{line} --dry-run"));
    let dry_json = run_line(dir, &format!("{line} --dry-run --format json"));
    assert_unchanged(dir, &files);
    assert_eq!(dir.join("out").exists(), had_output, "{line}");

    let real_json = run_line(dir, &format!("{line} --format json"));
    let code = real_json.exit_code();
    dry_text.expect_exit(code);
    let dry = dry_json.expect_exit(code).json();
    let mut expected = real_json.json();
    if expected.get("error").is_none() {
        assert_eq!(expected["dry_run"], false, "{line}");
        expected["dry_run"] = true.into();
        expected["replaced"] = Value::Null;
    }
    assert_eq!(without_process(dry), without_process(expected), "{line}");
    code
}

/// Removes the process that an error names as the user of a database. A child that another test is
/// starting briefly shares the open files of this process, and can be named in its place.
fn without_process(mut output: Value) -> Value {
    if let Some(Value::String(message)) = output.pointer_mut("/error/message")
        && let Some(position) = message.find(" by process ")
    {
        message.truncate(position);
    }
    output
}

/// Compares the runs of each of [`COMMANDS`] on a new fixture, and returns their exit statuses.
/// The result of `prepare` is kept while the command runs.
fn compare_all<T>(prepare: impl Fn(&Fixture) -> T) -> [i32; 7] {
    COMMANDS.map(|line| {
        let fixture = Fixture::new();
        fixture.plan_recovery();
        let _prepared = prepare(&fixture);
        compare_runs(&fixture, line)
    })
}

#[test]
fn dry_run_passes_on_intact_state() {
    assert_eq!(compare_all(|_| {}), [0; 7]);
}

#[test]
fn dry_run_reports_corruption() {
    let codes = compare_all(|fixture| {
        let log = fixture.state.join("a").join(LOG_FILE);
        let bytes = fs::read(&log).unwrap();
        fs::write(&log, &bytes[..2 * 4096]).unwrap();
    });
    assert_eq!(codes, [1, 1, 1, 1, 1, 1, 0]);
}

#[test]
fn dry_run_reports_a_running_server() {
    let codes = compare_all(|fixture| {
        lock(&[StateDir::new(fixture.state.join("a"))], Duration::ZERO).unwrap()
    });
    assert_eq!(codes, [1, 1, 1, 1, 1, 1, 0]);
}

#[test]
fn dry_run_reports_state_that_changed_since_the_plan() {
    let codes = compare_all(|fixture| {
        let stable = fixture.state.join("a").join(STABLE_FILE);
        let term = 1500_u64.to_be_bytes();
        put_store_value(&stable, CONF_BUCKET, CURRENT_TERM.as_bytes(), &term);
    });
    assert_eq!(codes, [0, 0, 0, 0, 1, 1, 0]);
}

#[test]
fn dry_run_reports_an_output_that_exists() {
    let codes = compare_all(|fixture| {
        fixture
            .generate(&fixture.path("out/put"), &[])
            .expect_exit(0);
    });
    assert_eq!(codes, [0, 1, 0, 1, 0, 0, 1]);
}

#[test]
fn dry_run_leaves_an_interrupted_replacement_unfinished() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    fixture.plan_recovery();
    stage_interrupted_replacement(&fixture.state, &[("a", &fixture.newer.join("a"))]);

    // These commands must finish the replacement before they can read the state.
    let files = read_file_tree(dir);
    for line in [
        "compact state --in-place",
        "salvage state/a --in-place",
        "recover apply plan.json state",
        "recover apply plan.json state --only b",
    ] {
        run_line(dir, &format!("{line} --dry-run")).expect_exit(2);
        assert_unchanged(dir, &files);
    }
}

#[test]
fn dry_run_of_log_cut_has_the_result_of_the_real_run() {
    let fixture = Fixture::new();
    let allowed = "log cut state/a --after 1 --allow CUT-001";
    let running = lock(&[StateDir::new(fixture.state.join("a"))], Duration::ZERO).unwrap();
    assert_eq!(
        compare_runs(&fixture, &format!("{allowed} --lock-timeout 1ms")),
        1
    );
    drop(running);

    assert_eq!(compare_runs(&fixture, "log cut state/a --after 1000"), 0);
    assert_eq!(compare_runs(&fixture, "log cut state/a --after 1"), 1);
    assert_eq!(compare_runs(&fixture, allowed), 0);
}

#[test]
fn dry_run_keeps_an_abandoned_stage() {
    let fixture = Fixture::new();
    stage_interrupted_replacement(&fixture.state, &[("a", &fixture.newer.join("a"))]);
    let stage = fixture.state.join(".op-conductor-init-dead");
    fs::remove_file(stage.join("journal.json")).unwrap();

    assert_eq!(compare_runs(&fixture, "compact state --in-place"), 0);
    assert!(!stage.exists(), "the real run removes the stage");
}
