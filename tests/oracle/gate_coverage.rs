//! Tests that `gate` accepts only what it has tested. It must reject deliberately broken releases
//! (oracle/broken), and report the checks that it could not run.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

use op_conductor_init::gate::{Image, SAMPLE_HEAD};
use op_conductor_init::raft::LogType;
use quick_junit::{Report, TestCaseStatus};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::program::{program, program_with_docker};
use crate::common::state::append_log_entry;
use crate::common::{strict_schema, temp_dir};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// An image of v0.9.4 with one defect. It is removed when this value is dropped.
struct BrokenRelease {
    image: String,
}

impl BrokenRelease {
    /// Builds the image. `defect` is a name that oracle/broken knows.
    fn build(defect: &str) -> BrokenRelease {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let base = runtime
            .block_on(Image::for_target(&"v0.9.4".parse().unwrap(), &|_| ()))
            .unwrap()
            .name;
        let context = temp_dir();
        let mut go = Command::new("go");
        go.current_dir(ROOT).args([
            "build",
            "-C",
            "oracle",
            "-trimpath",
            "-buildvcs=false",
            "-o",
        ]);
        run_successfully(
            go.arg(context.path().join("broken"))
                .arg("./broken")
                .env("CGO_ENABLED", "0")
                .env("GOOS", "linux"),
        );
        let dockerfile =
            format!("FROM {base}\nCOPY broken /broken\nENTRYPOINT [\"/broken\", \"{defect}\"]\n");
        fs::write(context.path().join("Dockerfile"), dockerfile).unwrap();
        let image = format!("op-conductor-init/broken:{defect}-{}", std::process::id());
        run_successfully(
            Command::new("docker")
                .args(["build", "--quiet", "--tag", &image])
                .arg(context.path()),
        );
        BrokenRelease { image }
    }
}

impl Drop for BrokenRelease {
    fn drop(&mut self) {
        // Parent layers may be shared with the image of a test that is still running.
        let _ = Command::new("docker")
            .args(["rmi", "--no-prune", &self.image])
            .output();
    }
}

fn run_successfully(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
}

/// A working directory with generated state in `raft-state`.
struct Workspace {
    directory: TempDir,
}

impl Workspace {
    /// Generates the servers `ids` with an unsafe head.
    fn new(ids: &[&str]) -> Workspace {
        Workspace::generate(
            ids,
            &[
                "--unsafe-head",
                &format!("{ROOT}/tests/vectors/payload/v3.ssz"),
            ],
        )
    }

    /// Generates the servers `ids` with additional `flags`. The first server is the initial leader.
    fn generate(ids: &[&str], flags: &[&str]) -> Workspace {
        let workspace = Workspace {
            directory: temp_dir(),
        };
        let addresses: Vec<String> = ids.iter().map(|id| format!("{id}:50050")).collect();
        let mut command = program();
        command.args([
            "generate",
            "--server-ids",
            &ids.join(","),
            "--nodes",
            &addresses.join(","),
        ]);
        run_successfully(
            command
                .args(["--initial-leader", ids[0], "--output-dir"])
                .arg(workspace.path("raft-state"))
                .args(flags),
        );
        workspace
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Runs `gate` on the generated state, and returns its raw output.
    fn run_gate(&self, args: &[&str]) -> Output {
        let mut command = program_with_docker();
        command
            .current_dir(self.directory.path())
            .args(["gate", "--state-dir", "raft-state"]);
        command.args(args).output().unwrap()
    }

    /// Runs `gate`, checks its exit status and the schema of its JSON output, and returns that
    /// output.
    fn run_gate_json(&self, args: &[&str], exit_code: i32) -> Value {
        let output = self.run_gate(&[args, &["--format", "json"]].concat());
        let report: Value = serde_json::from_slice(&output.stdout)
            .unwrap_or_else(|error| panic!("{error}: {output:?}"));
        assert_eq!(output.status.code(), Some(exit_code), "{report:#}");
        assert_eq!(
            report["outcome"],
            ["passed", "failed", "unknown"][usize::try_from(exit_code).unwrap()]
        );
        let validator = jsonschema::validator_for(&strict_schema("gate")).unwrap();
        let errors: Vec<String> = validator
            .iter_errors(&report)
            .map(|error| error.to_string())
            .collect();
        assert_eq!(errors, [""; 0], "{report:#}");
        report
    }
}

/// Returns the names of the first target's checks that have this outcome.
fn checks_with_outcome<'a>(report: &'a Value, outcome: &str) -> Vec<&'a str> {
    let checks = report["targets"][0]["checks"].as_array().unwrap();
    checks
        .iter()
        .filter(|check| check["outcome"] == outcome)
        .map(|check| check["name"].as_str().unwrap())
        .collect()
}

fn verdict(report: &Value) -> &str {
    report["verdict"].as_str().unwrap()
}

/// Checks that an upgrade to a release with this defect fails, although the leader refills each
/// emptied server.
fn assert_upgrade_detects_lost_state(defect: &str) {
    let release = BrokenRelease::build(defect);
    let upgrade = format!("v0.9.4..{}", release.image);
    let report = Workspace::new(&["a", "b", "c"]).run_gate_json(&["--upgrade", &upgrade], 1);
    assert_eq!(
        checks_with_outcome(&report, "failed"),
        ["own-log"],
        "{report:#}"
    );
    assert_eq!(report["targets"][0]["fault"], "release");
}

#[test]
fn an_upgrade_fails_if_the_release_wipes_its_state_at_every_start() {
    assert_upgrade_detects_lost_state("wipes-always");
}

#[test]
fn an_upgrade_fails_if_the_release_wipes_its_state_once() {
    assert_upgrade_detects_lost_state("wipes-once");
}

#[test]
fn an_upgrade_fails_if_the_release_keeps_its_log_but_loses_its_term() {
    assert_upgrade_detects_lost_state("wipes-term-once");
}

#[test]
fn a_panic_at_shutdown_fails_the_restart_check() {
    let release = BrokenRelease::build("crashes-at-shutdown");
    let report = Workspace::new(&["a"]).run_gate_json(&["--target", &release.image], 1);
    assert_eq!(
        checks_with_outcome(&report, "failed"),
        ["restart"],
        "{report:#}"
    );
    assert!(
        verdict(&report).contains("panic: close of closed channel"),
        "{report:#}"
    );
}

#[test]
fn a_release_that_is_never_healthy_fails_the_health_check() {
    let release = BrokenRelease::build("never-healthy");
    // The check fails only after the timeout.
    let report =
        Workspace::new(&["a"]).run_gate_json(&["--target", &release.image, "--timeout", "10s"], 1);
    assert_eq!(
        checks_with_outcome(&report, "failed"),
        ["health"],
        "{report:#}"
    );
}

#[test]
fn a_late_crash_fails_the_soak_check() {
    let release = BrokenRelease::build("crashes-later");
    let report =
        Workspace::new(&["a"]).run_gate_json(&["--target", &release.image, "--soak", "60s"], 1);
    assert_eq!(
        checks_with_outcome(&report, "failed"),
        ["soak"],
        "{report:#}"
    );
    assert!(
        verdict(&report).contains("panic: index out of range"),
        "{report:#}"
    );
}

#[test]
fn a_working_release_without_raft_log_lines_passes() {
    let release = BrokenRelease::build("no-raft-log");
    let report =
        Workspace::new(&["a", "b"]).run_gate_json(&["--target", &release.image, "--soak", "1s"], 0);
    assert!(
        checks_with_outcome(&report, "passed").contains(&"soak"),
        "{report:#}"
    );
}

#[test]
fn a_mandatory_flag_can_be_passed_verbatim() {
    let release = BrokenRelease::build("requires-flag");
    let workspace = Workspace::new(&["a"]);
    let report = workspace.run_gate_json(&["--target", &release.image], 1);
    assert!(
        verdict(&report).contains("missing --cluster.name=prod"),
        "the release's own message: {report:#}"
    );

    let report = workspace.run_gate_json(
        &[
            "--target",
            &release.image,
            "--conductor-flag",
            "--cluster.name=prod",
        ],
        0,
    );
    assert_eq!(
        report["targets"][0]["applied_settings"],
        json!(["--cluster.name"])
    );
}

/// Raft rejects a lease timeout that is longer than the heartbeat timeout, which is 1 s by default.
#[test]
fn settings_in_yaml_reach_the_release_and_every_line_is_accounted_for() {
    let workspace = Workspace::new(&["a"]);
    let yaml =
        "environment:\n  OP_CONDUCTOR_RAFT_LEASE_TIMEOUT: '1.5s'\n  OP_CONDUCTOR_RPC_PORT: '1'\n";
    fs::write(workspace.path("settings"), yaml).unwrap();
    let report = workspace.run_gate_json(&["--conductor-settings", "settings"], 1);
    assert_eq!(
        checks_with_outcome(&report, "failed"),
        ["boot"],
        "{report:#}"
    );
    let target = &report["targets"][0];
    assert_eq!(
        target["applied_settings"],
        json!(["--raft.lease-timeout=1.5s"])
    );
    assert_eq!(
        target["ignored_settings"],
        json!([{"name": "OP_CONDUCTOR_RPC_PORT", "reason": "set-by-gate"}])
    );
    assert_eq!(target["ignored_lines"], json!([1]));

    fs::write(
        workspace.path("settings"),
        "OP_CONDUCTOR_RAFT_LEASE_TIMEOUT 5s",
    )
    .unwrap();
    assert_eq!(
        workspace
            .run_gate(&["--conductor-settings", "settings"])
            .status
            .code(),
        Some(2)
    );
}

#[test]
fn without_an_unsafe_head_sequencing_is_skipped_and_the_warning_is_shown() {
    let workspace = Workspace::generate(&["a"], &[]);
    let report = workspace.run_gate_json(&["--junit", "gate.xml", "--html", "gate.html"], 0);
    assert_eq!(
        checks_with_outcome(&report, "skipped"),
        ["sequencing"],
        "{report:#}"
    );
    assert!(verdict(&report).contains("sequencing"), "{report:#}");
    assert!(
        report["warnings"]
            .as_array()
            .unwrap()
            .iter()
            .any(|warning| warning["id"] == "PAY-002"),
        "{report:#}"
    );

    let xml = fs::read_to_string(workspace.path("gate.xml")).unwrap();
    let junit = Report::deserialize_from_str(&xml).unwrap();
    let case = junit.test_suites[0]
        .test_cases
        .iter()
        .find(|case| case.name.as_str() == "sequencing")
        .unwrap();
    assert!(
        matches!(case.status, TestCaseStatus::Skipped { .. }),
        "{xml}"
    );
    assert!(xml.contains("PAY-002"), "{xml}");
    assert!(
        fs::read_to_string(workspace.path("gate.html"))
            .unwrap()
            .contains("PAY-002")
    );
}

#[test]
fn an_undecodable_unsafe_head_is_inconclusive() {
    let workspace = Workspace::new(&["a", "b"]);
    for id in ["a", "b"] {
        let path = workspace.path(&format!("raft-state/{id}/raft-log.db"));
        let mut bytes = fs::read(&path).unwrap();
        let start = bytes
            .windows(SAMPLE_HEAD.len())
            .position(|window| window == SAMPLE_HEAD)
            .unwrap();
        bytes[start..start + SAMPLE_HEAD.len()].fill(0xff);
        fs::write(path, bytes).unwrap();
    }
    let report = workspace.run_gate_json(&[], 2);
    assert_eq!(
        checks_with_outcome(&report, "unknown"),
        ["state"],
        "{report:#}"
    );
    assert_eq!(checks_with_outcome(&report, "passed"), [""; 0]);
    for format in ["text", "github"] {
        let output = workspace.run_gate(&["--format", format]);
        assert!(
            String::from_utf8_lossy(&output.stdout).contains("PAY-003"),
            "{output:?}"
        );
    }
}

#[test]
fn a_corrupt_state_is_not_blamed_on_the_release() {
    let workspace = Workspace::new(&["a", "b", "c"]);
    fs::write(workspace.path("raft-state/c/raft-log.db"), "").unwrap();
    let report = workspace.run_gate_json(&["--target", "v0.9.4"], 1);
    assert_eq!(report["targets"][0]["fault"], "state");
    assert!(
        verdict(&report).contains("BOLT-001") && !verdict(&report).contains("v0.9.4"),
        "{report:#}"
    );
}

/// The first blocks of a new fork look like this: the log contains an older head that can still be
/// decoded.
#[test]
fn an_undecodable_command_after_the_last_block_is_inconclusive() {
    let workspace = Workspace::new(&["a"]);
    append_log_entry(
        &workspace.path("raft-state/a/raft-log.db"),
        4,
        4,
        LogType::Command,
        Some(b"a block of a newer fork"),
    );
    let report = workspace.run_gate_json(&[], 2);
    assert_eq!(
        checks_with_outcome(&report, "unknown"),
        ["state"],
        "{report:#}"
    );
    assert!(verdict(&report).contains("PAY-003"), "{report:#}");
}
