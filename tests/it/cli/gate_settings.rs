//! The settings file of `gate`, which is read before Docker is needed.

use std::fs;
use std::io::Read;
use std::process::{Command, Stdio};

use crate::common::command::command;
use crate::common::output::{Capture, RunOutput};
use crate::common::{assert_matches_schema, temp_dir};

/// The message of a run whose settings were not refused.
const NO_DOCKER: &str = "cannot connect to Docker";

const SETTINGS: &str = include_str!("../../../deploy/systemd/op-conductor.env");
/// The supplied Compose file, as Compose renders it.
const COMPOSE: &str = include_str!("../../vectors/settings/compose-config.yaml");
/// The image of [`COMPOSE`].
const IMAGE: &str = "us-docker.pkg.dev/oplabs-tools-artifacts/images/op-conductor:v0.9.4";

/// Runs `gate` on the sample cluster, which cannot be tested without Docker.
fn run_gate(settings: &str) -> RunOutput {
    run_gate_with(settings, &["--sample"]).expect_exit(2)
}

/// Runs `gate` on a release, unless `flags` name another target.
fn run_gate_with(settings: &str, flags: &[&str]) -> RunOutput {
    if flags.iter().any(|flag| flag.starts_with("--target")) {
        return run_without_target(settings, flags);
    }
    run_without_target(settings, &[flags, &["--target=v0.9.4"]].concat())
}

/// Runs `gate` without a Docker daemon, with `settings` on its standard input. The file `old` has
/// [`COMPOSE`].
fn run_without_target(settings: &str, flags: &[&str]) -> RunOutput {
    let dir = temp_dir();
    fs::write(dir.path().join("old"), COMPOSE).unwrap();
    let path = dir.path().join("settings");
    fs::write(&path, settings).unwrap();
    let socket = format!("unix://{}/missing.sock", dir.path().display());
    command(dir.path(), &["gate", "--conductor-settings=-"])
        .args(flags)
        .env("DOCKER_HOST", socket)
        .stdin(fs::File::open(path).unwrap())
        .capture()
}

#[test]
fn unrendered_template_is_refused_with_the_way_forward() {
    let output = run_gate("env:\n  OP_CONDUCTOR_PAUSED: {{ .Values.paused }}\n");
    insta::assert_snapshot!(output.stderr, @r"
    error: --conductor-settings: line 2, column 24: invalid YAML. If the file is a template, pass the rendered result, such as the output of `helm template`
    hint: to get the list of a running op-conductor, see
      op-conductor-init explain guides/upgrade-testing#settings-of-a-running-op-conductor
    ");
}

#[test]
fn untested_items_are_listed_with_the_ways_to_supply_and_to_accept_them() {
    let script = "#!/bin/sh\n. /etc/secrets\nexec op-conductor --raft.server.id=$(hostname) \\\n  \
                  --raft.trailing-logs=$LOGS $EXTRA";
    let output = run_gate(script);
    insta::assert_snapshot!(output.stderr, @r"
    error: --conductor-settings: gate cannot test all that op-conductor gets
      line 2: the script has commands that gate does not run, and that may change the settings. Pass the list of a running op-conductor
      line 4: $EXTRA may add flags. Write them into the file, or pass them with --conductor-flag and accept this item
      line 4: the file does not determine the value of --raft.trailing-logs. Pass --conductor-flag=--raft.trailing-logs=VALUE
    hint: to get the list of a running op-conductor, see
      op-conductor-init explain guides/upgrade-testing#settings-of-a-running-op-conductor
    hint: to run the test without these items, pass
      --accept=untested:script,untested:EXTRA,untested:raft.trailing-logs
    ");

    let accept = output.stderr.split_whitespace().next_back().unwrap();
    for flags in [
        &[accept][..],
        &[
            "--accept=untested:script,untested:EXTRA",
            "--conductor-flag=--raft.trailing-logs=1",
        ],
    ] {
        let report = run_gate_with(script, &[flags, &["--sample", "--json"]].concat()).json();
        let target = &report["targets"][0];
        assert_eq!(target["changes"][0]["name"], "untested:script");
        assert!(target["reason"].as_str().unwrap().contains(NO_DOCKER));
    }
}

#[test]
fn deployment_without_a_head_fails_unless_it_starts_paused() {
    let cluster = ["--nodes=a=a.example:50050", "--initial-leader=a", "--json"];
    let report = run_gate_with(SETTINGS, &cluster).expect_exit(1).json();
    assert_eq!(report["targets"][0]["first_block"], "missing");
    let verdict = report["verdict"].as_str().unwrap();
    assert!(verdict.contains("--unsafe-head") && verdict.contains("--conductor-flag=--paused"));

    for flag in ["--conductor-flag=--paused", "--target=raft:1.7.3"] {
        run_gate_with(SETTINGS, &[&cluster[..], &[flag]].concat())
            .expect_exit(2)
            .expect_in_stdout(NO_DOCKER);
    }
}

#[test]
fn image_of_the_settings_is_tested_unless_a_target_is_named() {
    // This name is also that of a release.
    let new = COMPOSE.replace(IMAGE, "op-conductor:v0.9.9");
    let old = "--old-conductor-settings=old";
    for (settings, flags, expected) in [
        (COMPOSE, &[][..], IMAGE.to_owned()),
        (COMPOSE, &[old], format!("{IMAGE}..{IMAGE}")),
        (
            &new,
            &[old, "--no-rollback"],
            format!("{IMAGE}..op-conductor:v0.9.9"),
        ),
        (&new, &["--target=fork:1"], "fork:1".to_owned()),
        (&new, &[old, "--upgrade=a:1..a:2"], "a:1..a:2".to_owned()),
    ] {
        let output = run_without_target(settings, &[flags, &["--sample", "--json"]].concat());
        let report = output.expect_exit(2).json();
        assert_matches_schema("gate", &report);
        let target = &report["targets"][0];
        assert_eq!(target["target"], expected, "{flags:?}");
        let files = target["settings_files"].as_array().unwrap();
        assert_eq!(files.len(), 1 + usize::from(flags.contains(&old)));
        assert_eq!(files[0]["old"], flags.contains(&old));
    }
}

#[test]
fn settings_that_do_not_name_one_image_need_a_target() {
    for (settings, cause) in [
        (SETTINGS.to_owned(), "does not name"),
        (
            COMPOSE.replace(IMAGE, "op-conductor"),
            "neither a tag nor a digest",
        ),
        (COMPOSE.replace(IMAGE, "op-conductor:${TAG}"), "placeholder"),
        (COMPOSE.replacen(IMAGE, "op-conductor:canary", 1), "differ"),
    ] {
        run_without_target(&settings, &["--sample"])
            .expect_exit(2)
            .expect_in_stderr(cause)
            .expect_in_stderr("--target");
        run_gate(&settings).expect_in_stdout(NO_DOCKER);
    }
}

#[test]
fn report_names_the_settings_that_differ_between_the_two_files() {
    let flags = ["--sample", "--old-conductor-settings=old"];
    let new = COMPOSE.replace(
        "HEALTHCHECK_UNSAFE_INTERVAL: \"",
        "HEALTHCHECK_UNSAFE_INTERVAL: \"9",
    );
    run_without_target(&new, &flags)
        .expect_in_stdout("Changed settings")
        .expect_in_stdout("OP_CONDUCTOR_HEALTHCHECK_UNSAFE_INTERVAL");
    let unchanged = run_without_target(COMPOSE, &flags).stdout;
    assert!(!unchanged.contains("Changed settings"), "{unchanged}");
}

#[test]
fn old_settings_are_refused_without_an_upgrade() {
    run_gate_with(COMPOSE, &["--sample", "--old-conductor-settings=old"])
        .expect_exit(2)
        .expect_in_stderr("--upgrade");
}

#[test]
fn list_needs_every_required_flag_unless_it_is_accepted_as_partial() {
    let partial = SETTINGS.replace("OP_CONDUCTOR_NODE_RPC", "# ");
    let refusal = run_gate(&partial).expect_in_stderr("--node.rpc").stderr;
    let accept = refusal.split_whitespace().next_back().unwrap();
    let report = run_gate_with(&partial, &["--sample", "--json", accept]).json();
    assert_eq!(
        report["targets"][0]["untested_parts"][0],
        "gate supplied --node.rpc, which the settings do not set"
    );
}

#[test]
fn unusable_report_path_is_refused_before_the_run() {
    for flag in ["--junit", "--html"] {
        for path in ["missing/report", ".", "raft-log.db", "settings/report"] {
            let output = run_gate_with("--paused", &["--sample", flag, path])
                .expect_exit(2)
                .expect_in_stderr(flag);
            assert!(!output.text().contains(NO_DOCKER), "{output}");
        }
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn list_of_a_running_process_has_no_secret_and_is_read_by_gate() {
    // This shell stands in for op-conductor until its input ends. Its own arguments come first.
    let mut process = Command::new("/bin/sh")
        .args([
            "-c",
            "echo; read -r _",
            "--node.rpc",
            "http://ops:hunter2@node?a=b",
        ])
        .args([
            "--paused",
            "-raft.lease-timeout=1.5s",
            "--rollupboost.ws-url",
            "",
        ])
        .env_clear()
        .env("OP_CONDUCTOR_RAFT_TRAILING_LOGS", "200")
        .env("OP_CONDUCTOR_RPC_ENABLE_PROXY", "")
        .env("OP_CONDUCTOR_EXECUTION_RPC", "1\nhunter2")
        .env("TOKEN", "hunter2")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    process.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
    let output = Command::new("sh")
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/deploy/print-settings.sh"
        ))
        .arg(process.id().to_string())
        .capture();
    process.wait().unwrap();

    let list = output.expect_exit(0).stdout.replace("-c\n$HIDDEN\n", "");
    insta::assert_snapshot!(list, @r#"
    OP_CONDUCTOR_EXECUTION_RPC=$HIDDEN
    OP_CONDUCTOR_RAFT_TRAILING_LOGS=200
    OP_CONDUCTOR_RPC_ENABLE_PROXY=""
    --node.rpc
    $HIDDEN
    --paused
    -raft.lease-timeout=1.5s
    --rollupboost.ws-url
    ""
    "#);
    run_gate_with(&list, &["--sample", "--accept=untested:required-flags"])
        .expect_in_stdout(NO_DOCKER);
}

#[test]
fn file_that_does_not_parse_is_refused_without_its_text() {
    for settings in [
        "a: 1\ntoken: \"hunter2",
        "a: 1\ntoken: *hunter2",
        "a: 1\ntoken: !!int hunter2",
        "token: hunter2\n  b: 1",
        "services:\n  a: {command: op-conductor --token 'hunter2}",
        "A=1\nTOKEN=\"hunter2",
        "A=1\nOP_CONDUCTOR_TOKEN:hunter2",
        "A=1\nOP_CONDUCTOR_LOG_COLOR=hunter2",
        "A=1\nop-conductor hunter2",
        "A=1\nOP_CONDUCTOR_PAUSED=true # hunter2",
        "--paused\nhunter2",
        "--paused\n--raft.trailing-logs=${A:-hunter2} $(echo hunter2)",
    ] {
        let output = run_gate(settings).expect_in_stderr("line 2");
        assert!(!output.text().contains("hunter2"), "{settings}");
    }
}

#[test]
fn script_with_windows_line_ends_or_a_byte_order_mark_is_refused() {
    for start in ["#!/bin/sh\r\n", "\u{feff}#!/bin/sh\n"] {
        run_gate(&format!("{start}exec op-conductor --paused")).expect_in_stderr("dos2unix");
    }
}

#[test]
fn deeply_nested_yaml_is_refused() {
    run_gate(&"- ".repeat(100_000)).expect_in_stderr("too many values, aliases or levels");
    run_gate(&"[".repeat(100_000)).expect_in_stderr("--conductor-settings: line 1, column");
    run_gate(&"- ".repeat(64)).expect_in_stderr("expected a list of flags");
}
