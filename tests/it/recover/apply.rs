//! `recover apply` on state that is partly recovered, has changed since the plan, or is
//! interrupted.

use std::fs;
use std::process::Command;

use op_conductor_init::raft::{CONF_BUCKET, CURRENT_TERM};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};

use super::kept_blocks::main_branch;
use super::{LATER_TERM, NOT_PLANNED_STATE, StoppedCluster};
use crate::common::command::run;
use crate::common::state::{put_store_value, read_file_tree};
use crate::common::strace::kill_at_syscall;

#[test]
fn apply_warns_about_neighbors_that_keep_their_old_state() {
    let stopped = StoppedCluster::new();
    let plan = stopped.path("plan.json");
    stopped
        .run(&["recover", "plan", stopped.state_dir(), "--output", &plan])
        .expect_exit(0);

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
    let output = run(&[&apply_only[..], &["a"]].concat()).expect_exit(0);
    assert!(output.stderr.starts_with("warning:"), "{output}");
    assert!(output.stderr.contains(" b."), "{output}");

    // Once `b` is recovered too, no neighbor has its old state.
    let output = run(&[&apply_only[..], &["b"]].concat()).expect_exit(0);
    assert!(!output.stderr.contains("warning:"), "{output}");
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
    run(&[
        "recover",
        "apply",
        &plan,
        "--state-dir",
        state,
        "--only",
        "b",
    ])
    .expect_exit(1)
    .expect_in_stderr("op-conductor-init recover plan ");
    assert_eq!(read_file_tree(&stopped.state), before);

    // `verify` reports the mismatch too.
    run(&["verify", "--state-dir", state, "--expect", &plan])
        .expect_exit(1)
        .expect_in_stdout(NOT_PLANNED_STATE);
}

#[test]
fn verify_suggests_apply_for_servers_without_the_planned_state() {
    let stopped = StoppedCluster::new();
    let plan = stopped.path("plan.json");
    let state = stopped.state_dir();
    run(&["recover", "plan", state, "--remove", "b", "--output", &plan]).expect_exit(0);
    run(&[
        "recover",
        "apply",
        &plan,
        "--state-dir",
        state,
        "--only",
        "a",
    ])
    .expect_exit(0);

    // Server `c` still needs the plan, and the removed server `b` must be moved away.
    let report = stopped
        .run(&[
            "verify",
            "--state-dir",
            state,
            "--expect",
            &plan,
            "--format",
            "json",
        ])
        .expect_exit(1)
        .json();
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

/// Whenever the command is killed, the next invocation completes the recovery.
#[test]
#[ignore = "extended: needs root and strace"]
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
    let apply = ["recover", "apply", &plan, state];
    let mut half_replaced_count = 0;
    for syscalls in ["/^mkdir", "/^rename", "/^unlink"] {
        for nth in 1.. {
            let copy = Command::new("cp").args(["-a", &original, state]).status();
            assert!(copy.unwrap().success());
            let was_killed = kill_at_syscall(&apply, syscalls, nth);
            let is_old = ["a", "b", "c"].map(|id| {
                fs::read(format!("{state}/{id}/{LOG_FILE}")).ok()
                    == fs::read(format!("{original}/{id}/{LOG_FILE}")).ok()
            });
            half_replaced_count += usize::from(is_old.contains(&true) && is_old.contains(&false));

            for args in [apply, ["verify", state, "--expect", &plan]] {
                let output = run(&args);
                assert_eq!(output.exit_code(), 0, "call {nth} of {syscalls}: {output}");
            }
            fs::remove_dir_all(state).unwrap();
            if !was_killed {
                break;
            }
            assert!(nth < 200, "the command never succeeds under strace");
        }
    }
    assert!(half_replaced_count > 0, "no kill interrupted the swap");
}

#[test]
fn corrupt_state_that_the_plan_has_not_seen_leads_to_a_new_plan() {
    let stopped = StoppedCluster::new();
    stopped.plan(&[stopped.state_dir().to_owned()]);
    stopped.store_blocks("a", &main_branch(105));
    let log = stopped.state.join("a").join(LOG_FILE);
    let mut bytes = fs::read(&log).unwrap();
    bytes[..8192].fill(0);
    fs::write(log, bytes).unwrap();

    let plan = stopped.path("plan.json");
    let apply = run(&["recover", "apply", &plan, stopped.state_dir()])
        .expect_exit(1)
        .expect_in_stderr("op-conductor-init recover plan ");
    let verify = run(&["verify", stopped.state_dir(), "--expect", &plan]).expect_exit(1);
    for output in [apply, verify] {
        assert!(!output.text().contains("mv "), "{output}");
    }

    // The new plan names the blocks, and replaces the state once their loss is accepted.
    stopped.recover("plan state").expect_exit(1);
    stopped
        .recover("plan state --output new.json --allow RECOVER-001,RECOVER-002,RECOVER-003")
        .expect_exit(0);
    stopped.recover("apply new.json state").expect_exit(0);
}
