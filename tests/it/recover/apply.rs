//! `recover apply` on state that is partly recovered, has changed since the plan, or is
//! interrupted.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use op_conductor_init::raft::{CONF_BUCKET, CURRENT_TERM};
use op_conductor_init::state::dir::STABLE_FILE;
use serde_json::Value;

use super::{LATER_TERM, NOT_PLANNED_STATE, StoppedCluster};
use crate::common::program::program;
use crate::common::state::{put_store_value, read_file_tree, run};

#[test]
fn apply_warns_about_neighbors_that_keep_their_old_state() {
    let stopped = StoppedCluster::new();
    let plan = stopped.path("plan.json");
    let (code, stdout, stderr) =
        stopped.run(&["recover", "plan", stopped.state_dir(), "--output", &plan]);
    assert_eq!(code, 0, "{stdout}{stderr}");

    // Leave only the state that the host of `b` has.
    fs::remove_dir_all(stopped.server("a")).unwrap();
    fs::remove_dir_all(stopped.server("c")).unwrap();
    let apply_only = [
        "recover",
        "apply",
        &plan,
        "--state-dir",
        stopped.state_dir(),
        "--only",
    ];
    let (code, _, stderr) = run(&[&apply_only[..], &["a"]].concat());
    assert_eq!(code, 0, "{stderr}");
    assert!(stderr.starts_with("warning:"), "{stderr}");
    assert!(stderr.contains(" b."), "{stderr}");

    // Once `b` is recovered too, no neighbor has its old state.
    let (code, _, stderr) = run(&[&apply_only[..], &["b"]].concat());
    assert_eq!(code, 0, "{stderr}");
    assert!(!stderr.contains("warning:"), "{stderr}");
}

#[test]
fn server_that_ran_after_planning_needs_a_new_plan() {
    let stopped = StoppedCluster::new();
    stopped.plan(&[stopped.server("a"), stopped.server("b")]);
    put_store_value(
        &stopped.state.join("b").join(STABLE_FILE),
        CONF_BUCKET,
        CURRENT_TERM.as_bytes(),
        &LATER_TERM.to_be_bytes(),
    );
    let before = read_file_tree(&stopped.state);
    let plan = stopped.path("plan.json");
    let state = stopped.state_dir();

    // The plan is refused for `b`, whose term has advanced.
    let (code, _, stderr) = run(&[
        "recover",
        "apply",
        &plan,
        "--state-dir",
        state,
        "--only",
        "b",
    ]);
    assert_eq!(code, 1, "{stderr}");
    assert!(
        stderr.contains("op-conductor-init recover plan "),
        "{stderr}"
    );
    assert_eq!(read_file_tree(&stopped.state), before);

    // `verify` reports the mismatch too.
    let (code, stdout, _) = run(&["verify", "--state-dir", state, "--expect", &plan]);
    assert_eq!(code, 1, "{stdout}");
    assert!(stdout.contains(NOT_PLANNED_STATE), "{stdout}");
}

#[test]
fn verify_suggests_apply_for_servers_without_the_planned_state() {
    let stopped = StoppedCluster::new();
    let plan = stopped.path("plan.json");
    let state = stopped.state_dir();
    let (code, _, stderr) = run(&["recover", "plan", state, "--remove", "b", "--output", &plan]);
    assert_eq!(code, 0, "{stderr}");
    let (code, _, stderr) = run(&[
        "recover",
        "apply",
        &plan,
        "--state-dir",
        state,
        "--only",
        "a",
    ]);
    assert_eq!(code, 0, "{stderr}");

    // Server `c` still needs the plan, and the removed server `b` must be moved away.
    let (code, stdout, _) = stopped.run(&[
        "verify",
        "--state-dir",
        state,
        "--expect",
        &plan,
        "--format",
        "json",
    ]);
    assert_eq!(code, 1);
    let report: Value = serde_json::from_str(&stdout).unwrap();
    let steps = report["what_to_do"]["steps"].as_array().unwrap();
    let commands: Vec<&str> = steps
        .iter()
        .filter_map(|step| step["command"].as_str())
        .collect();
    assert_eq!(
        commands,
        [
            "op-conductor-init recover apply DIR/plan.json DIR/state --only c",
            "mv DIR/state/b DIR/state/.b-old"
        ]
    );
}

/// Whenever the command is killed, each server has either its old or its planned state, and the
/// next invocation completes the recovery.
#[test]
fn killed_apply_is_finished_by_the_next_one() {
    let stopped = StoppedCluster::new();
    stopped.plan(&[
        stopped.server("a"),
        stopped.server("b"),
        stopped.server("c"),
    ]);
    let plan = stopped.path("plan.json");
    let state = stopped.state_dir();
    let original = stopped.path("before");
    fs::rename(state, &original).unwrap();
    let mut killed_count = 0;
    for step in 0..25 {
        assert!(
            Command::new("cp")
                .args(["-a", &original, state])
                .status()
                .unwrap()
                .success()
        );

        // Kill the command a little later in each round.
        let mut command = program();
        command.args(["recover", "apply", &plan, "--state-dir", state]);
        let mut child = command.stdout(Stdio::null()).spawn().unwrap();
        std::thread::sleep(Duration::from_millis(step * 4));
        let _ = child.kill();
        killed_count += usize::from(!child.wait().unwrap().success());

        // The next invocation completes the recovery.
        let (code, _, stderr) = run(&["recover", "apply", &plan, "--state-dir", state]);
        assert_eq!(code, 0, "after {step}: {stderr}");
        let (code, stdout, _) = run(&["verify", "--state-dir", state, "--expect", &plan]);
        assert_eq!(code, 0, "after {step}: {stdout}");
        fs::remove_dir_all(state).unwrap();
    }
    assert!(
        killed_count > 0,
        "no invocation was killed before it finished"
    );
}
