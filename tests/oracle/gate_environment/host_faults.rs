//! A fault of the host is not blamed on the release, and an interrupted run keeps its results.

use std::fs;
use std::path::Path;
use std::process::{Child, Stdio};
use std::thread::sleep;
use std::time::Duration;

use quick_junit::Report;
use rustix::process::{Pid, Signal, kill_process};

use super::docker_proxy::{DockerProxy, Fault, HANG};
use super::{INVALID_CMD, TestImage, gate, parse_report, remove_leftovers};
use crate::common::output::{Capture, RunOutput};
use crate::common::program::program_with_docker;
use crate::common::temp_dir;

/// The first query of a server's container, which the `boot` check makes.
const BOOT_CHECK: &[&str] = &["GET ", "-node-", "/json"];
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Starts `gate` behind the proxy, with its temporary files and its JUnit report in `dir`.
fn spawn_gate(proxy: &DockerProxy, dir: &Path, args: &[&str]) -> Child {
    gate(args)
        .arg("--junit")
        .arg(dir.join("gate.xml"))
        .env("DOCKER_HOST", proxy.docker_host())
        .env("TMPDIR", dir)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

/// Waits for `gate` to exit, and removes what it could not remove.
fn wait_and_clean_up(child: Child) -> RunOutput {
    let prefix = format!("oci{}-", child.id());
    let output = RunOutput::from_child(child);
    remove_leftovers(&prefix);
    output
}

/// Runs `gate` with a fault, asserts that the result is inconclusive, and returns the reason.
fn inconclusive_reason(trigger: &'static [&'static str], fault: Fault, args: &[&str]) -> String {
    let dir = temp_dir();
    let proxy = DockerProxy::start(dir.path(), trigger, fault);
    let output = wait_and_clean_up(spawn_gate(&proxy, dir.path(), args));
    let target = &parse_report(&output, 2)["targets"][0];
    assert!(proxy.is_triggered(), "{target:#}");
    assert!(target["fault"].is_null(), "{target:#}");
    target["reason"].as_str().unwrap().to_owned()
}

/// Without the fault, the same image fails (`flags_in_cmd_reach_the_release`).
#[test]
fn failure_is_inconclusive_if_the_host_cannot_store_data() {
    let image = TestImage::build(&[INVALID_CMD]);
    let reason = inconclusive_reason(
        &["PUT ", "-probe-"],
        Fault::Reject,
        &["--target", &image.name],
    );
    assert!(reason.contains("cannot store"), "{reason}");
    assert!(reason.contains("a exited with code"), "{reason}");
}

#[test]
fn failure_is_inconclusive_if_docker_stalled_during_the_check() {
    let image = TestImage::build(&[INVALID_CMD]);
    let stall = Fault::Stall(Duration::from_secs(7));
    let reason = inconclusive_reason(BOOT_CHECK, stall, &["--target", &image.name]);
    assert!(reason.contains("stalled"), "{reason}");
}

#[test]
fn network_without_name_resolution_is_inconclusive() {
    let reason = inconclusive_reason(&["POST ", "-stub-"], Fault::DropAliases, &[]);
    assert!(reason.contains("cannot reach each other"), "{reason}");
    assert!(reason.contains("lookup stub-"), "{reason}");
}

#[test]
fn daemon_that_cannot_pause_leaves_quorum_untested_without_a_warning() {
    let dir = temp_dir();
    let proxy = DockerProxy::start(dir.path(), &["POST ", "/pause"], Fault::Reject);
    let output = program_with_docker()
        .args(["gate", "--sample", "--target=raft:1.7.3", "--checks=quorum"])
        .args(["--fail-on=warning", "--format=json"])
        .env("DOCKER_HOST", proxy.docker_host())
        .capture();
    let not_tested = &parse_report(&output, 0)["targets"][0]["not_tested"];
    let quorum = not_tested.as_array().unwrap().last().unwrap();
    assert_eq!(quorum["name"], "quorum", "{output}");
    assert!(quorum["reason"].to_string().contains("cannot pause"));
}

#[test]
fn hung_daemon_is_inconclusive() {
    let reason = inconclusive_reason(BOOT_CHECK, HANG, &["--target=raft:1.7.3", "--timeout=5s"]);
    assert!(reason.contains("Docker did not respond"), "{reason}");
}

/// Starts a run of three targets, and sends SIGTERM once Docker hangs during the second one.
fn interrupt_during_a_hang(dir: &Path) -> Child {
    // Only op-conductor needs a stub.
    let proxy = DockerProxy::start(dir, &["PUT ", "-stub-"], HANG);
    let mut child = spawn_gate(&proxy, dir, &["--target=raft:1.7.3,v0.9.4,raft:1.8.0"]);
    while !proxy.is_triggered() {
        assert_eq!(child.try_wait().unwrap(), None, "gate ended too early");
        sleep(POLL_INTERVAL);
    }
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    child
}

/// Asserts that the first target's result was kept, and that the others are not reported as passed.
fn assert_results_are_kept(output: &RunOutput, dir: &Path) {
    let report = parse_report(output, 143);
    assert_eq!(report["error"]["exit_status"], 143);
    let targets = report["targets"].as_array().unwrap();
    let outcomes: Vec<_> = targets.iter().map(|target| &target["outcome"]).collect();
    assert_eq!(outcomes, ["passed", "unknown", "unknown"]);
    assert_eq!(targets[1]["checks"][0]["outcome"], "passed");

    let xml = fs::read_to_string(dir.join("gate.xml")).unwrap();
    let suites = Report::deserialize_from_str(&xml).unwrap().test_suites;
    let error_counts: Vec<usize> = suites.iter().map(|suite| suite.errors).collect();
    assert_eq!(error_counts, [0, 1, 1]);
}

#[test]
fn interrupted_run_keeps_its_results_and_admits_a_failed_clean_up() {
    let dir = temp_dir();
    let output = wait_and_clean_up(interrupt_during_a_hang(dir.path()));

    assert_results_are_kept(&output, dir.path());
    assert!(
        output.stderr.contains("Docker does not respond"),
        "{output}"
    );
    assert!(!output.stderr.contains("were removed"), "{output}");
}

#[test]
fn second_signal_skips_the_clean_up_and_keeps_the_results() {
    let dir = temp_dir();
    let mut child = interrupt_during_a_hang(dir.path());
    while child.try_wait().unwrap().is_none() {
        kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
        sleep(POLL_INTERVAL);
    }
    let output = wait_and_clean_up(child);

    assert_results_are_kept(&output, dir.path());
    assert!(output.stderr.contains("during the clean-up"), "{output}");
}
