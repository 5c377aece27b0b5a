//! Tests of the messages, the JSON output and the exit status of the `handover` command.

use std::process::Stdio;
use std::thread;
use std::time::Duration;

use insta::assert_snapshot;
use op_conductor_init::handover::{Cause, Error};
use serde_json::{Value, json};

use super::network::{FROM_ARG, Role, TO_ARG};
use super::{Network, run_program, run_until_timeout};
use crate::common::assert_matches_schema;
use crate::common::command::command;
use crate::common::output::RunOutput;
use crate::common::program::empty_dir;
use crate::common::simulated_cluster::Layout;

/// Replaces each run of whitespace with one space.
fn collapse_whitespace(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Runs the program, and returns the hint of its error.
fn error_hint(args: &[String]) -> String {
    let stderr = run_program(args).stderr;
    let (_, hint) = stderr.split_once("hint: ").unwrap();
    hint.to_owned()
}

/// Runs `handover --format json`, checks the exit status and the schema, and returns the output.
fn run_with_json(network: &Network, extra_args: &[&str], expected_status: i32) -> Value {
    let mut args = network.handover_args();
    args.extend(
        ["--format", "json"]
            .iter()
            .chain(extra_args)
            .map(ToString::to_string),
    );
    let json = run_program(&args).expect_exit(expected_status).json();
    assert_matches_schema("handover", &json);
    json
}

#[test]
fn hint_for_two_active_sequencers_stops_the_one_without_a_leading_conductor() {
    let network = Network::with(|state| state.set_active([true; 2]));
    let hint = error_hint(&network.handover_args());
    assert!(
        hint.contains(network.url(Role::Single)) && !hint.contains(network.url(Role::Leader)),
        "{hint}"
    );
}

#[test]
fn error_reports_the_current_sequencing_status() {
    let network = Network::with(|state| {
        state.set_active([false; 2]);
        state.make_unhealthy(Role::Follower);
    });
    network.state().world.crash(Role::Leader.process());
    // The next health check must not change the output.
    network
        .state()
        .answer(Role::Conductor, "conductor_sequencerHealthy", true.into());

    let stderr = run_until_timeout(&network.handover_args()).stderr;

    // The error line has the operating system's message, and the width of the table depends on the
    // ports.
    let (_, error) = stderr.split_once("error: ").unwrap();
    let mut status = String::new();
    for line in error.lines().skip(1) {
        status += &collapse_whitespace(line);
        status += "\n";
    }
    for role in [Role::Single, Role::Leader, Role::Conductor, Role::Follower] {
        status = status.replace(&format!("{} ", network.url(role)), &format!("{role:?}: "));
    }
    assert_snapshot!(status);
}

#[test]
fn hint_for_a_rejected_start_depends_on_the_reason() {
    let unreachable_conductor =
        Network::with(|state| state.node(Role::Leader).flags.has_conductor_url = false);
    let hint = error_hint(&unreachable_conductor.handover_args());
    assert!(
        hint.contains("--conductor.rpc") && !hint.contains("--sequencer.enabled"),
        "{hint}"
    );

    let disabled = Network::ready_for(Role::Single);
    disabled.state().node(Role::Single).flags.has_sequencer = false;
    let mut rollback_args = disabled.handover_args();
    rollback_args.swap(FROM_ARG, TO_ARG);
    let hint = error_hint(&rollback_args);
    assert!(
        hint.contains("--sequencer.enabled") && !hint.contains("--conductor.rpc"),
        "{hint}"
    );
}

/// The command cannot know whether an earlier run was killed or the flags are swapped, and a script
/// that repeats the command must succeed.
#[test]
fn handover_to_the_active_sequencer_succeeds_and_mentions_the_flags() {
    let network = Network::new();
    let mut args = network.handover_args();
    args.swap(FROM_ARG, TO_ARG);
    let dry_run_args = [&args[..], &["--dry-run".to_owned()]].concat();

    for args in [dry_run_args, args] {
        let output = run_program(&args).expect_exit(0);
        let stdout = collapse_whitespace(&output.stdout);
        assert!(
            stdout.starts_with("OK:") && stdout.contains("--from") && stdout.contains("--to"),
            "{stdout}"
        );
        assert_eq!(network.active_sequencers(), [Role::Single]);
    }
}

#[test]
fn success_warns_of_a_halt_only_if_the_new_cluster_has_no_spare_voter() {
    for is_complete in [false, true] {
        let network = Network::new();
        let mut args = network.handover_args();
        if is_complete {
            args.push(network.flag("follower", Role::ThirdConductor));
        }
        let stdout = collapse_whitespace(&run_program(&args).stdout);
        assert!(stdout.contains("--sequencer.stopped"), "{stdout}");
        assert_eq!(stdout.contains("chain halts"), !is_complete, "{stdout}");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs several loopback addresses")]
fn voter_that_is_not_resumed_is_named_with_the_command_that_resumes_it() {
    let network = Network::with_layout(Layout::SeparateHosts);
    let is_paused = || {
        let state = network.state();
        state.world.servers[Role::ThirdConductor.server()]
            .conductor
            .is_paused
    };
    let third = network.flag("follower", Role::ThirdConductor);
    for (args, expected) in [
        (vec!["--dry-run"], json!(["a"])),
        (vec!["--dry-run", &third], json!([])),
        (vec![], json!(["a"])),
    ] {
        assert_eq!(
            run_with_json(&network, &args, 0)["unlisted_voters"],
            expected
        );
    }

    let output = run_program(&network.handover_args()).expect_exit(0);
    assert!(is_paused());
    let mut lines = output.stdout.lines();
    let resume = lines.find_map(|line| line.trim().strip_prefix("op-conductor-init "));
    let args = Vec::from_iter(resume.unwrap().split(' ').map(str::to_owned));
    run_program(&args).expect_exit(0);
    assert!(!is_paused());
}

#[test]
fn progress_names_each_server_on_stderr_unless_the_run_is_quiet() {
    let network = Network::new();
    for flag in ["--format=text", "--format=json", "--quiet"] {
        let mut args = network.handover_args();
        args.extend(["--dry-run", flag].map(str::to_owned));
        let output = run_program(&args).expect_exit(0);
        if flag == "--quiet" {
            assert_eq!(output.stderr, "");
        } else {
            assert!(
                network.urls.iter().all(|url| output.stderr.contains(url)),
                "{output}"
            );
        }
    }
}

#[test]
fn json_has_the_steps_the_first_block_and_the_error() {
    let network = Network::new();
    assert_eq!(
        run_with_json(&network, &["--dry-run"], 0)["calls"][0]["method"],
        "admin_stopSequencer"
    );
    assert_eq!(network.active_sequencers(), [Role::Single]);

    let result = run_with_json(&network, &[], 0);
    assert_eq!(
        (&result["is_done"], &result["steps"][0]["what"]),
        (&true.into(), &"admin_stopSequencer".into())
    );
    assert!(result["first_block"]["number"].as_u64().unwrap() > 7);

    let both_active = Network::with(|state| state.set_active([true; 2]));
    assert_eq!(
        run_with_json(&both_active, &[], 2)["error"]["exit_status"],
        2
    );
}

#[test]
fn ctrl_c_leaves_the_old_sequencer_active() {
    // The command waits for a block that never comes.
    let network = Network::with(|state| state.node(Role::Single).is_l1_down = true);
    let args = network.handover_args();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let child = command(empty_dir(), &args)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();

    while network.state().calls().len() < 40 {
        thread::sleep(Duration::from_millis(10));
    }
    rustix::process::kill_process(
        rustix::process::Pid::from_child(&child),
        rustix::process::Signal::INT,
    )
    .unwrap();

    let output = RunOutput::from_child(child).expect_exit(130);
    let expected = Error::Aborted {
        url: network.url(Role::Single).to_owned(),
        cause: Box::new(Cause::Interrupted),
    };
    assert!(
        output
            .stderr
            .contains(expected.to_string().lines().next().unwrap()),
        "{output}"
    );
    assert_eq!(network.active_sequencers(), [Role::Single]);
}
