//! End-to-end tests of the `gate` command: its inputs, reports, exit status and cleanup.

use std::ffi::OsString;
use std::fs;
use std::io::{BufRead, BufReader};
use std::ops::Range;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use jiff::Timestamp;
use quick_junit::{NonSuccessKind, Report, TestCaseStatus};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::output::{Capture, RunOutput};
use crate::common::program::{program, program_with_docker};
use crate::common::{assert_matches_schema, assert_no_docker_leftovers, docker, oracle_image_name};
use crate::gate_defects::BrokenRelease;

/// An environment in which Docker is unreachable.
const NO_DOCKER: [(&str, &str); 1] = [("DOCKER_HOST", "unix:///nonexistent.sock")];

/// A running `gate` command with its own temporary directory.
struct GateProcess {
    command: Command,
    child: Child,
    temp_dir: TempDir,
}

impl GateProcess {
    /// Starts `gate` with `args` and the additional environment variables `env`.
    fn spawn(args: &[&str], env: &[(&str, &str)]) -> GateProcess {
        let temp_dir = tempfile::tempdir().unwrap();
        let mut command = program_with_docker();
        let child = command
            .arg("gate")
            .args(args)
            .env("TMPDIR", temp_dir.path())
            .envs(env.iter().copied())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        GateProcess {
            command,
            child,
            temp_dir,
        }
    }

    /// Waits for the command to exit, and asserts that it left no container, network or temporary
    /// file.
    fn wait(self) -> RunOutput {
        let name_prefix = format!("oci{}-", self.child.id());
        let output = RunOutput::new(&self.command, self.child.wait_with_output().unwrap());
        assert_no_docker_leftovers(&name_prefix);
        let leftovers: Vec<_> = fs::read_dir(self.temp_dir.path())
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .collect();
        assert!(
            leftovers.is_empty(),
            "{leftovers:?} is left in the temporary directory"
        );
        output
    }
}

pub(crate) fn run_gate(args: &[&str]) -> RunOutput {
    GateProcess::spawn(args, &[]).wait()
}

pub(crate) fn run_gate_without_docker(args: &[&str]) -> RunOutput {
    GateProcess::spawn(args, &NO_DOCKER).wait()
}

/// Parses the JSON output of `gate`, and asserts that it matches the schema.
pub(crate) fn parse_report(output: &RunOutput) -> Value {
    let report = output.json();
    assert_matches_schema("gate", &report);
    report
}

fn read_junit(path: &Path) -> Report {
    Report::deserialize_from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

fn verdict(report: &Value) -> &str {
    report["verdict"].as_str().unwrap()
}

/// Asserts that `target` ran exactly the checks `names`, in this order, and passed all of them.
fn assert_passed_checks(target: &Value, names: &[&str]) {
    let checks = target["checks"].as_array().unwrap();
    let outcomes: Vec<(&str, &str)> = checks
        .iter()
        .map(|check| {
            (
                check["name"].as_str().unwrap(),
                check["outcome"].as_str().unwrap(),
            )
        })
        .collect();
    let expected: Vec<(&str, &str)> = names.iter().map(|name| (*name, "passed")).collect();
    assert_eq!(outcomes, expected);
}

/// Returns how often `event` occurs in the timeline of `target`.
fn count_events(target: &Value, event: &str) -> usize {
    let timeline = target["timeline"].as_array().unwrap();
    timeline
        .iter()
        .filter(|entry| entry["event"] == event)
        .count()
}

/// Generates state with the initial leader b. `addresses` lists either the servers a, b and c, or
/// only b.
fn generate_state(output_dir: &Path, addresses: &str, flags: &[&str]) {
    let ids = if addresses.contains(',') {
        "a,b,c"
    } else {
        "b"
    };
    program()
        .args(["generate", "--server-ids", ids, "--initial-leader", "b"])
        .args(["--nodes", addresses])
        .arg("--output-dir")
        .arg(output_dir)
        .args(flags)
        .capture()
        .expect_exit(0);
}

/// Generates the servers a, b and c, with block 100 as the unsafe head.
fn generate_state_with_head(output_dir: &Path) {
    let head = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v3.ssz");
    generate_state(output_dir, "a:1000,b:1000,c:1000", &["--unsafe-head", head]);
}

/// Backs up `state_dir` into the new directory `backups`, and returns the path of the backup.
fn create_backup(state_dir: &Path, backups: &Path, flags: &[&str]) -> PathBuf {
    program()
        .arg("backup")
        .args(flags)
        .arg("--state-dir")
        .arg(state_dir)
        .arg("--backup-dir")
        .arg(backups)
        .capture()
        .expect_exit(0);
    fs::read_dir(backups)
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path()
}

/// Returns the sequencing bands of an HTML report, each as its server and its interval in seconds.
fn sequencing_bands(html: &str) -> Vec<(&str, Range<f64>)> {
    let mut bands = Vec::new();
    for row in html.split("<text class=\"server\"").skip(1) {
        let server = row.split(['>', '<']).nth(1).unwrap();
        for title in row.split("<title>sequencing from ").skip(1) {
            let words: Vec<&str> = title.split(' ').take(4).collect();
            bands.push((server, words[0].parse().unwrap()..words[3].parse().unwrap()));
        }
    }
    bands
}

/// Asserts that the picture has a band for each start of a sequencer in `timeline`,
/// and that no other server is drawn as sequencing when a server commits a block.
fn assert_picture_matches_run(html: &str, timeline: &Value) {
    // The titles of the bands have one decimal place.
    const ROUNDING: f64 = 0.1;
    let bands = sequencing_bands(html);
    let timeline = timeline.as_array().unwrap();
    let start: Timestamp = timeline[0]["time"].as_str().unwrap().parse().unwrap();
    assert_ne!(bands, []);
    for event in timeline {
        let time: Timestamp = event["time"].as_str().unwrap().parse().unwrap();
        let seconds = time.duration_since(start).as_secs_f64();
        let (own, others): (Vec<_>, Vec<_>) = bands
            .iter()
            .partition(|(server, _)| event["server"] == *server);
        if event["event"] == "sequencing" {
            let is_drawn = own
                .iter()
                .any(|(_, band)| (band.start - seconds).abs() < ROUNDING);
            assert!(is_drawn, "{event} at {seconds} s: {bands:?}");
        } else if event["event"] == "committed" {
            let has_overlap = others
                .iter()
                .any(|(_, band)| band.start + ROUNDING < seconds && seconds < band.end - ROUNDING);
            assert!(!has_overlap, "{event} at {seconds} s: {bands:?}");
        }
    }
}

#[test]
fn sample_cluster_is_accepted_in_json_and_junit() {
    let dir = tempfile::tempdir().unwrap();
    let junit_path = dir.path().join("gate.xml");
    let html_path = dir.path().join("gate.html");
    let output = run_gate(&[
        "--target",
        "v0.7.3,raft:1.8.0",
        "--html",
        html_path.to_str().unwrap(),
        "--parallel",
        "2",
        "--junit",
        junit_path.to_str().unwrap(),
        "--format",
        "json",
    ])
    .expect_exit(0);

    let report = parse_report(&output);
    assert_eq!(
        report["verdict"],
        "v0.7.3 and raft:1.8.0 accept the sample cluster"
    );
    assert_eq!(report["state"], "the sample cluster");

    let checks = [
        "state",
        "boot",
        "first-leader",
        "members",
        "health",
        "sequencing",
        "next-block",
        "follower",
        "proxy",
        "large-block",
        "transfer",
        "behind",
        "pause",
        "unhealthy",
        "failover",
        "quorum",
        "restart",
        "crash",
        "vote",
        "snapshot",
        "own-snapshot",
        "catch-up",
        "membership",
        "standalone",
        "state-left",
    ];
    assert_passed_checks(&report["targets"][0], &checks);
    let not_tested = report["targets"][0]["not_tested"].to_string();
    assert!(not_tested.contains("\"--rollup-boost.next-enabled\""));
    assert!(!not_tested.contains("\"--rollup-boost.enabled\""));
    let bugs = report["targets"][0]["known_bugs"].to_string();
    assert!(
        bugs.contains("v0.7.3 disconnects the subscribers"),
        "{bugs}"
    );
    assert!(!bugs.contains("round-robin"), "{bugs}");
    // Raft alone has no sequencer, no JSON-RPC API, and none of op-conductor's snapshots.
    let raft_checks = [
        "state",
        "boot",
        "first-leader",
        "members",
        "next-block",
        "large-block",
        "transfer",
        "failover",
        "quorum",
        "restart",
        "crash",
        "vote",
        "state-left",
    ];
    assert_passed_checks(&report["targets"][1], &raft_checks);

    for count in [", 1 of 25\n", ", 25 of 25\n", ", 13 of 13\n"] {
        assert!(output.stderr.contains(count), "{output}");
    }

    let junit = read_junit(&junit_path);
    let check_count = checks.len() + raft_checks.len();
    assert_eq!(
        (junit.tests, junit.failures, junit.errors),
        (check_count, 0, 0)
    );
    assert_eq!(junit.test_suites.len(), 2);

    let html = fs::read_to_string(html_path).unwrap();
    let pictures: Vec<&str> = html.split("<figure>").collect();
    let target = &report["targets"][0];
    assert_picture_matches_run(pictures[1], &target["timeline"]);
    assert_picture_matches_run(pictures[2], &target["second_timeline"]);
    assert_picture_matches_run(pictures[3], &target["third_timeline"]);
    for (check, clusters) in [
        ("boot", "first, second"),
        ("proxy", "second"),
        ("crash", "first"),
        ("catch-up", "third"),
    ] {
        let row = html
            .lines()
            .find(|line| line.contains(&format!(">{check}</td>")));
        assert!(
            row.unwrap().contains(&format!(">{clusters}</td>")),
            "{row:?}"
        );
        let label = format!(">{check}</text>");
        assert_eq!(pictures[1].contains(&label), clusters.contains("first"));
        assert_eq!(pictures[2].contains(&label), clusters.contains("second"));
        assert_eq!(pictures[3].contains(&label), clusters.contains("third"));
    }
}

#[test]
fn state_without_a_quorum_is_refused_before_docker_is_used() {
    let dir = tempfile::tempdir().unwrap();
    generate_state(dir.path(), "a:1000,b:1000,c:1000", &[]);
    fs::remove_dir_all(dir.path().join("a")).unwrap();
    fs::remove_dir_all(dir.path().join("c")).unwrap();
    let junit_path = dir.path().join("gate.xml");

    let output = run_gate_without_docker(&[
        "--state-dir",
        dir.path().to_str().unwrap(),
        "--junit",
        junit_path.to_str().unwrap(),
    ])
    .expect_exit(1);
    assert_eq!(output.stdout, "", "{output}");
    assert!(
        output
            .stderr
            .contains("found state for 1 of 3 voters (2 required)"),
        "{output}"
    );
    assert!(output.stderr.contains("\nhint: "), "{output}");
    let junit = read_junit(&junit_path);
    let case = &junit.test_suites[0].test_cases[0];
    assert!(
        matches!(
            case.status,
            TestCaseStatus::NonSuccess {
                kind: NonSuccessKind::Failure,
                ..
            }
        ),
        "{case:?}"
    );
}

#[test]
fn report_that_fills_the_disk_is_only_a_warning() {
    let output = run_gate(&[
        "--target",
        "raft:1.7.3",
        "--checks=none",
        "--html",
        "/dev/full",
    ])
    .expect_exit(0);
    assert!(
        output.stderr.contains("warning: --html") && output.stderr.contains("/dev/full"),
        "{output}"
    );
    assert!(
        output
            .stdout
            .starts_with("OK: raft:1.7.3 accepts the sample cluster (only ")
    );
}

#[test]
fn passed_report_is_short_and_ends_with_the_verdict() {
    let output = run_gate(&["--sample", "--checks=follower,proxy"]).expect_exit(0);
    let lines: Vec<&str> = output.stdout.lines().collect();
    assert!(lines.len() <= 36, "{output}");
    assert_eq!(lines.first(), lines.last());
    assert!(lines[0].ends_with("(only 10 of 25 checks)"), "{output}");
    assert!(!output.stdout.contains("ote:"), "{output}");
    output
        .expect_in_stdout("proxy")
        .expect_in_stdout("Known bugs: ")
        .expect_in_stdout("(omitted by --checks)");

    run_gate_without_docker(&["--sample", "-v"]).expect_in_stdout("no errors or warnings");
}

#[test]
fn state_dir_can_be_a_backup_or_a_directory_of_backups() {
    let dir = tempfile::tempdir().unwrap();
    let state = dir.path().join("state");
    let backups = dir.path().join("backups");
    generate_state_with_head(&state);
    let backup = create_backup(&state, &backups, &[]);

    for path in [&backups, &backup] {
        let output = run_gate_without_docker(&[
            "--state-dir",
            path.to_str().unwrap(),
            "--target",
            "raft:1.7.3",
            "--format",
            "json",
        ]);
        let report = parse_report(&output);
        assert_eq!(report["servers"].as_array().unwrap().len(), 3, "{report:#}");
        assert_eq!(report["unsafe_head"]["number"], 100);
    }
}

#[test]
fn blocks_are_older_only_for_a_release_that_cannot_decode_current_ones() {
    let dir = tempfile::tempdir().unwrap();
    generate_state(&dir.path().join("no-head"), "a:1000,b:1000,c:1000", &[]);
    let targets = "--target=v0.1.0-rc.1,v0.9.4,registry.example/op-conductor:v1";
    for state in ["--sample", "no-head"] {
        let args = [state, targets, "--upgrade=v0.1.0-rc.1..v0.9.4"];
        let report = report_in_directory(dir.path(), &args);
        for (index, version) in ["V3", "V4", "V4", "V3"].into_iter().enumerate() {
            let target = &report["targets"][index];
            assert_eq!(target["block_version"], version, "{report:#}");
            assert_eq!(target["checks"][0]["outcome"], "passed", "{report:#}");
        }
    }
    for (target, version) in [("v0.9.4", "V4"), ("v0.1.0-rc.1", "V3")] {
        let report = report_in_directory(dir.path(), &["--sample", "--target", target]);
        assert_eq!(report["unsafe_head"]["version"], version);
    }
}

#[test]
fn report_names_the_source_that_is_built_in_place_of_a_tag() {
    let dir = tempfile::tempdir().unwrap();
    for (job, tag, source) in [
        ("--target=v0.1.0-rc.1", "v0.1.0-rc.1", "v1.9.3"),
        ("--target=v1.19.2", "v1.19.2", "v1.19.0"),
        ("--upgrade=v1.11.0..v0.9.4", "v1.11.0", "v1.12.2"),
    ] {
        let report = report_in_directory(dir.path(), &[job]);
        let note = report["targets"][0]["built_with"].as_str().expect(job);
        assert!(note.contains(tag) && note.contains(source), "{note}");
    }
    let report = report_in_directory(dir.path(), &["--target=v1.19.0,latest"]);
    assert_eq!(report["targets"][0]["built_with"], Value::Null);
}

#[test]
fn suggested_command_includes_environment_flags_and_non_utf8_paths() {
    let dir = tempfile::tempdir().unwrap();
    let generated = dir.path().join("made");
    generate_state_with_head(&generated);
    let state = dir.path().join(OsString::from_vec(b"st\xffate".to_vec()));
    fs::rename(generated, &state).unwrap();

    let output = program_with_docker()
        .arg("gate")
        .env("OP_CONDUCTOR_INIT_STATE_DIR", &state)
        .envs(NO_DOCKER)
        .env("OP_CONDUCTOR_INIT_GATE_STACK", "real")
        .capture();

    assert!(
        output
            .stdout
            .contains("st\\377ate' --stack real --target v0.9.9"),
        "{output}"
    );
}

/// Runs `gate` in `work_dir` without Docker, and returns its JSON report.
fn report_in_directory(work_dir: &Path, args: &[&str]) -> Value {
    let output = program_with_docker()
        .current_dir(work_dir)
        .args(["gate", "--format", "json"])
        .args(args)
        .envs(NO_DOCKER)
        .capture();
    parse_report(&output)
}

#[test]
fn state_in_the_working_directory_is_the_default() {
    let dir = tempfile::tempdir().unwrap();
    generate_state_with_head(&dir.path().join("raft-state"));

    let report = report_in_directory(dir.path(), &[]);
    assert_eq!(report["state_dir"], "raft-state");
    assert_eq!(report["state"], "raft-state");

    let report = report_in_directory(dir.path(), &["--sample"]);
    assert_eq!(report["state_dir"], Value::Null);
    assert_eq!(report["state"], "the sample cluster");
}

#[test]
fn ip_addresses_are_rewritten_only_in_the_copy() {
    let dir = tempfile::tempdir().unwrap();
    generate_state(
        dir.path(),
        "192.0.2.7:50050,192.0.2.8:50051,c.example.:50052",
        &[],
    );
    let log_path = dir.path().join("b/raft-log.db");
    let original_log = fs::read(&log_path).unwrap();

    let output = run_gate(&[
        "--state-dir",
        dir.path().to_str().unwrap(),
        "--target",
        "raft:1.7.3",
        "--checks=none",
        "--format",
        "json",
    ])
    .expect_exit(0);

    let report = parse_report(&output);
    let rewrites = report["moved"].as_array().unwrap();
    let old_addresses: Vec<&str> = rewrites
        .iter()
        .map(|rewrite| rewrite["from"].as_str().unwrap())
        .collect();
    assert_eq!(old_addresses, ["192.0.2.7:50050", "192.0.2.8:50051"]);
    assert_eq!(report["first_leaders"], json!(["b"]));
    assert_eq!(fs::read(&log_path).unwrap(), original_log);
}

#[test]
fn interrupted_run_leaves_no_containers_or_files() {
    let cases = [
        (Signal::INT, 130, 3000),
        (Signal::TERM, 143, 1500),
        (Signal::TERM, 143, 300),
    ];
    for (signal, exit_code, delay_ms) in cases {
        let gate = GateProcess::spawn(&["--target", "op-conductor:v0.9.4"], &[]);
        std::thread::sleep(Duration::from_millis(delay_ms));
        kill_process(Pid::from_child(&gate.child), signal).unwrap();

        gate.wait()
            .expect_exit(exit_code)
            .expect_in_stderr("interrupted by");
    }
}

/// The loss of one follower prevents neither elections nor blocks, so `gate` must notice the exit
/// itself.
#[test]
fn unexpected_exit_of_a_follower_fails_the_run() {
    // Wait for the first election.
    let mut gate = GateProcess::spawn(&["--target", "v0.9.4", "--checks=none"], &[]);
    let stderr = gate.child.stderr.take().unwrap();
    let mut stderr_lines = BufReader::new(stderr).lines().map(Result::unwrap);
    let mut progress = String::new();
    while !progress.contains("first-leader: passed") {
        progress += &stderr_lines.next().expect("the first election succeeds");
    }

    // Kill a follower. `gate` is suspended meanwhile, so that it cannot finish first.
    let pid = Pid::from_child(&gate.child);
    kill_process(pid, Signal::STOP).unwrap();
    let filter = format!("name=oci{}-", gate.child.id());
    let containers = docker(&["ps", "--filter", &filter, "--format", "{{.Names}}"]);
    let follower = containers
        .lines()
        .filter(|name| name.contains("-node-"))
        .max()
        .unwrap();
    docker(&["kill", follower]);
    kill_process(pid, Signal::CONT).unwrap();

    // Drain stderr, so that `gate` does not block on a full pipe.
    let drain = std::thread::spawn(move || stderr_lines.count());
    let output = gate.wait();
    drain.join().unwrap();

    assert_eq!(output.exit_code(), 1, "{follower}: {output}");
    assert!(
        output.stdout.contains("exited with code 137"),
        "{follower}: {output}"
    );
}

#[test]
fn port_conflict_is_retried_once_and_is_inconclusive() {
    // The conflict is permanent, because op-conductor's own RPC server uses this port.
    let dir = tempfile::tempdir().unwrap();
    generate_state(dir.path(), "b:8545", &[]);

    let output = run_gate(&[
        "--state-dir",
        dir.path().to_str().unwrap(),
        "--format",
        "json",
    ])
    .expect_exit(2);

    let target = &parse_report(&output)["targets"][0];
    assert_eq!(count_events(target, "started"), 2, "{target:#}");
    let reason = target["reason"].as_str().unwrap();
    assert!(reason.contains("address already in use"), "{target:#}");
}

#[test]
fn keep_leaves_the_containers_and_reports_their_network() {
    let gate = GateProcess::spawn(
        &[
            "--target",
            "raft:1.7.3",
            "--checks=none",
            "--keep",
            "--format",
            "json",
        ],
        &[],
    );
    let report = parse_report(&RunOutput::from_child(gate.child));

    let network = report["targets"][0]["kept"].as_str().unwrap();
    let label = format!("label=op-conductor-init.cluster={network}");
    let listing = docker(&["ps", "-aq", "--filter", &label]);
    let containers: Vec<&str> = listing.lines().collect();
    assert_eq!(containers.len(), 3, "{report:#}");

    docker(&[&["rm", "-f"], containers.as_slice()].concat());
    docker(&["network", "rm", network]);
    assert_no_docker_leftovers(network);
}

#[test]
fn missing_docker_is_reported_in_every_format_with_status_2() {
    let dir = tempfile::tempdir().unwrap();
    let junit_path = dir.path().join("gate.xml");
    let html_path = dir.path().join("gate.html");
    let output = run_gate_without_docker(&[
        "--format",
        "json",
        "--junit",
        junit_path.to_str().unwrap(),
        "--html",
        html_path.to_str().unwrap(),
    ])
    .expect_exit(2);
    assert!(!output.stderr.contains("Docker"), "{output}");

    // The JSON, JUnit and HTML reports have the error.
    let report = parse_report(&output);
    assert!(
        verdict(&report).starts_with(
            "v0.9.4 could not be tested on the sample cluster: cannot connect to Docker"
        ),
        "{report:#}"
    );
    assert_eq!(report["targets"][0]["target"], "op-conductor:v0.9.4");
    let boot_detail = report["targets"][0]["checks"][1]["detail"]
        .as_str()
        .unwrap();
    assert!(
        boot_detail.starts_with("cannot connect to Docker"),
        "{boot_detail}"
    );
    let junit = read_junit(&junit_path);
    assert_eq!((junit.tests, junit.errors, junit.failures), (25, 1, 0));
    let html = fs::read_to_string(&html_path).unwrap();
    assert!(html.contains("cannot connect to Docker"));

    // With `--quiet`, the error goes to stderr.
    let quiet = run_gate_without_docker(&["--quiet"]);
    assert!(quiet.stdout.is_empty());
    assert!(
        quiet
            .stderr
            .starts_with("error: op-conductor:v0.9.4: cannot connect")
    );

    // The text output has the error in its first and last line, and names no skipped check.
    let stdout = run_gate_without_docker(&[]).stdout;
    assert!(
        stdout.starts_with("INCOMPLETE: v0.9.4 could not be tested: cannot connect to Docker"),
        "{stdout}"
    );
    assert_eq!(stdout.matches("cannot connect to Docker").count(), 2);
    assert!(!stdout.contains("first-leader"), "{stdout}");

    // An empty `DOCKER_HOST` has its own message.
    let stderr = GateProcess::spawn(&["--quiet"], &[("DOCKER_HOST", "")])
        .wait()
        .stderr;
    assert!(
        stderr.contains("DOCKER_HOST is empty; unset it"),
        "{stderr}"
    );
}

#[test]
fn unusable_image_or_state_is_reported_with_status_2() {
    let image = oracle_image_name();
    let output = run_gate(&["--image", &image, "--format", "json"]).expect_exit(2);
    let report = parse_report(&output);

    // The image contains another program.
    let reason = report["targets"][0]["reason"].as_str().unwrap();
    assert!(reason.contains("is not op-conductor"), "{reason}");

    // The state directory does not exist.
    let output = run_gate(&["--state-dir", "/nonexistent"]).expect_exit(2);
    assert!(
        output.stderr.contains("--state-dir") && output.stderr.contains("/nonexistent"),
        "{output}"
    );
}

#[test]
fn path_of_a_binary_is_not_pulled_as_an_image() {
    program_with_docker()
        .current_dir("/")
        .args(["gate", "--sample", "--upgrade", "v0.9.4..bin/sh"])
        .capture()
        .expect_exit(2)
        .expect_in_stderr("bin/sh is a file")
        .expect_in_stderr("./bin/sh");
}

#[test]
fn upgrade_replaces_one_server_at_a_time_and_rolls_back() {
    let output =
        run_gate(&["--upgrade=v0.7.3..v0.9.4", "--fail-on=warning", "--json"]).expect_exit(0);
    let report = parse_report(&output);
    assert!(
        verdict(&report).ends_with("passed, including the rollback"),
        "{report:#}"
    );

    let conductor = &report["targets"][0];
    let checks = "state boot first-leader members health sequencing next-block snapshot \
                  upgrade-1 mixed-lead-1 mixed-vote-1 mixed-sync-1 \
                  upgrade-2 mixed-lead-2 mixed-vote-2 mixed-sync-2 upgrade-3 own-log new-health \
                  follower proxy large-block transfer behind pause unhealthy failover quorum restart \
                  crash vote new-snapshot own-snapshot catch-up membership standalone \
                  rollback-1 rollback-2 rollback-3 rollback-log state-left";
    assert_passed_checks(conductor, &Vec::from_iter(checks.split(' ')));

    assert_eq!(conductor["images"][0]["version"], "v0.7.3");
    assert_eq!(conductor["images"][1]["version"], "v0.9.4");
}

#[test]
fn upgrade_replaces_the_leader_last_in_both_directions() {
    let upgrade = "raft:1.7.3..raft:1.8.0";
    let output =
        run_gate(&["--upgrade", upgrade, "--checks=none", "--format", "json"]).expect_exit(0);
    let report = parse_report(&output);

    let checks = report["targets"][0]["checks"].as_array().unwrap();
    let transfers: Vec<&Value> = checks
        .iter()
        .filter(|check| {
            check["detail"]
                .as_str()
                .unwrap()
                .starts_with("leadership moved from")
        })
        .map(|check| &check["name"])
        .collect();
    assert_eq!(transfers, ["upgrade-3", "rollback-3"], "{report:#}");
}

#[test]
fn real_stack_is_refused_for_a_raft_target() {
    run_gate(&["--target", "raft:1.7.3", "--stack", "real"])
        .expect_exit(2)
        .expect_in_stderr("--stack real: raft:1.7.3 is Raft alone");
}

#[test]
fn html_report_matches_the_json_report() {
    let dir = tempfile::tempdir().unwrap();
    let html_path = dir.path().join("gate.html");
    let output = run_gate(&[
        "--target",
        "raft:1.7.3",
        "--checks=restart",
        "--format",
        "json",
        "--html",
        html_path.to_str().unwrap(),
    ]);
    let report = parse_report(&output);
    let html = fs::read_to_string(&html_path).unwrap();

    let target = &report["targets"][0];
    let (_, timelines) = html.split_once("<summary>Timelines").unwrap();
    assert_eq!(
        timelines.matches("<li>").count(),
        target["timeline"].as_array().unwrap().len()
    );
    assert_eq!(
        html.matches("<rect class=\"leader\"").count(),
        count_events(target, "leader")
    );
    assert_eq!(
        html.matches("\u{25b6}<title>").count(),
        count_events(target, "started")
    );
    assert_eq!(
        html.matches("\u{25c6}<title>").count(),
        count_events(target, "committed")
    );
    for check in target["checks"].as_array().unwrap() {
        assert!(html.contains(check["detail"].as_str().unwrap()), "{check}");
    }
    let parts = [
        "What was tested",
        "What was not tested",
        "</table>",
        "<details><summary>Timelines",
        "<figure>",
    ];
    assert!(parts.map(|part| html.find(part).unwrap()).is_sorted());
    for external_reference in ["<script", "http://", "https://", "src=", "url("] {
        assert!(
            !html.contains(external_reference),
            "the report must be self-contained: {external_reference}"
        );
    }
}

#[test]
fn custom_image_gets_the_sample_blocks_of_the_version_that_it_reports() {
    let release = BrokenRelease::build("reports-v0.3.0");
    let output = run_gate(&["--image", &release.image, "--checks=none", "--json"]).expect_exit(0);

    let report = parse_report(&output);
    assert_eq!(report["targets"][0]["images"][0]["version"], "v0.3.0");
    assert_eq!(report["targets"][0]["block_version"], "V3");
    assert_eq!(report["unsafe_head"]["version"], "V3");
}

#[test]
fn unknown_rollup_field_or_flag_fails_the_release_and_rpc_urls_are_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let rollup_path = dir.path().join("rollup.json");
    let rollup = include_str!("../../oracle/op-conductor/rollup.json");
    fs::write(
        &rollup_path,
        rollup.replacen('{', "{\"a_fork_of_next_year_time\": 7,", 1),
    )
    .unwrap();
    let settings_path = dir.path().join("env");
    let settings =
        "OP_CONDUCTOR_NODE_RPC=http://192.0.2.7:8545\nOP_CONDUCTOR_RAFT_TRAILING_LOGS=9\n";
    fs::write(&settings_path, settings).unwrap();
    let flags = [
        "--checks=none",
        "--rollup-config",
        rollup_path.to_str().unwrap(),
        "--conductor-settings",
        settings_path.to_str().unwrap(),
        "--accept=untested:required-flags",
        "--format",
        "json",
    ];

    // Releases up to v0.9.3 exit on an unknown field in the rollup configuration.
    let output = run_gate(&[&["--target", "v0.7.3,v0.9.4"][..], &flags].concat()).expect_exit(1);
    let report = parse_report(&output);
    let sentence = verdict(&report);
    assert!(
        sentence.starts_with("v0.7.3 fails the check boot: "),
        "{sentence}"
    );
    assert!(sentence.contains("a_fork_of_next_year_time"), "{sentence}");
    assert!(
        sentence.ends_with("v0.9.4 accepts the sample cluster (only 8 of 25 checks)"),
        "{sentence}"
    );
    assert_eq!(
        report["targets"][1]["unused_settings"],
        json!(["OP_CONDUCTOR_NODE_RPC"])
    );

    // An unknown flag is named in the verdict.
    fs::write(&settings_path, "--raft.trailing-logs=9 --raft.next-year=1").unwrap();
    let report = parse_report(&run_gate(&[&["--target", "v0.9.4"][..], &flags].concat()));
    assert!(
        verdict(&report).contains("has no flag --raft.next-year"),
        "{report:#}"
    );
}
