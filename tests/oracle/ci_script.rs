//! Tests docs/ci/check.sh, the script for CI jobs, in a clean environment. Most tests check what a
//! job reports if something is missing.

use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::common::output::{Capture, RunOutput};
use crate::common::program::{docker_and_go_variables, launcher, program};

/// An environment variable that makes Docker unreachable.
const NO_DOCKER: (&str, &str) = ("DOCKER_HOST", "unix:///nonexistent.sock");

/// A simulated GitHub Actions job.
struct CiJob {
    work_dir: TempDir,
}

impl CiJob {
    /// Returns a job with an empty working directory.
    fn new() -> CiJob {
        CiJob {
            work_dir: tempfile::tempdir().unwrap(),
        }
    }

    /// Returns a job that has the state of three servers in `raft-state`.
    fn with_state() -> CiJob {
        let job = CiJob::new();
        let head = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v3.ssz");
        program()
            .args(["generate", "--nodes", "a:1000,b:1000,c:1000"])
            .args(["--server-ids", "a,b,c", "--initial-leader", "b"])
            .args(["--unsafe-head", head, "--output-dir"])
            .arg(job.path("raft-state"))
            .capture()
            .expect_exit(0);
        job
    }

    fn path(&self, name: &str) -> PathBuf {
        self.work_dir.path().join(name)
    }

    /// Runs the script with the additional environment variables `env`.
    fn run_script(&self, env: &[(&str, &str)]) -> RunOutput {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/ci/check.sh");
        launcher(script)
            .current_dir(self.work_dir.path())
            .envs(docker_and_go_variables())
            .env("FORMAT", "github")
            .env("GITHUB_STEP_SUMMARY", self.path("summary.md"))
            .env("GITHUB_OUTPUT", self.path("output"))
            .envs(env.iter().copied())
            .capture()
    }

    /// Returns the content of a file in the working directory, or an empty string if it is missing.
    fn read_file(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap_or_default()
    }
}

#[test]
fn script_verifies_and_boots_the_state_and_writes_reports() {
    let job = CiJob::with_state();
    job.run_script(&[("TARGETS", "raft:1.7.3")]).expect_exit(0);
    for report in ["verify.xml", "verify.html", "gate.xml", "gate.html"] {
        assert!(job.path("reports").join(report).is_file(), "{report}");
    }
    let summary = job.read_file("summary.md");
    assert!(
        summary.starts_with("## verify: OK\n")
            && summary.contains("## gate: OK: raft:1.7.3 accepts raft-state\n"),
        "{summary}"
    );
    assert_eq!(
        job.read_file("output"),
        "verdict=raft:1.7.3 accepts raft-state\nfailed=\n"
    );
}

#[test]
fn missing_state_fails_the_job_and_appears_in_every_report() {
    let job = CiJob::new();
    let output = job.run_script(&[NO_DOCKER]).expect_exit(2);
    let annotations: Vec<&str> = output
        .stdout
        .lines()
        .filter(|line| line.starts_with("::error "))
        .collect();
    assert!(
        annotations.len() == 2 && annotations.iter().all(|line| line.contains("raft-state")),
        "{output}"
    );
    for report in [
        "summary.md",
        "reports/verify.xml",
        "reports/gate.xml",
        "reports/gate.html",
    ] {
        assert!(
            job.read_file(report).contains("raft-state"),
            "{report}: {}",
            job.read_file(report)
        );
    }
}

#[test]
fn sample_cluster_is_used_on_request() {
    let job = CiJob::new();
    job.run_script(&[NO_DOCKER, ("SAMPLE", "true")])
        .expect_exit(2)
        .expect_in_stdout("the sample cluster");
}

#[test]
fn missing_docker_is_reported_as_an_error() {
    let job = CiJob::with_state();
    job.run_script(&[NO_DOCKER])
        .expect_exit(2)
        .expect_in_stdout("::error title=op-conductor%3Av0.9.4 boot::cannot connect to Docker");
    assert!(
        job.read_file("reports/gate.xml")
            .contains("cannot connect to Docker")
    );
}

#[test]
fn targets_are_read_from_gate_toml() {
    let job = CiJob::with_state();
    std::fs::write(
        job.path("gate.toml"),
        "[gate]\ntarget = ['v0.9.3', 'raft:1.8.0']\n",
    )
    .unwrap();
    let output = job.run_script(&[NO_DOCKER]);

    let summary = job.read_file("summary.md");
    assert!(
        summary.contains("### op-conductor:v0.9.3") && summary.contains("### raft:1.8.0"),
        "{output}"
    );
}

#[test]
fn unwritable_report_directory_does_not_change_the_verdict() {
    let job = CiJob::with_state();
    job.run_script(&[("TARGETS", "raft:1.7.3"), ("REPORTS", "/proc/reports")])
        .expect_exit(0)
        .expect_in_stdout(": raft:1.7.3 accepts raft-state\n");
}

#[test]
fn invalid_target_and_invalid_configuration_are_reported() {
    let job = CiJob::with_state();
    job.run_script(&[NO_DOCKER, ("TARGETS", "newest")])
        .expect_exit(2);
    for report in ["reports/gate.xml", "reports/gate.html", "output"] {
        assert!(
            job.read_file(report).contains("newest") && job.read_file(report).contains("--target"),
            "{report}: {}",
            job.read_file(report)
        );
    }
    assert!(
        job.read_file("output").ends_with("failed=newest\n"),
        "{}",
        job.read_file("output")
    );

    // A misspelled key in the configuration file is reported by both commands.
    std::fs::write(job.path("gate.toml"), "[gate]\ntargets = ['v0.9.3']\n").unwrap();
    let output = job.run_script(&[NO_DOCKER]).expect_exit(2);
    assert_eq!(
        output
            .stdout
            .lines()
            .filter(|line| line.contains("gate.toml") && line.contains("gate.targets"))
            .count(),
        2,
        "{output}"
    );
}

#[test]
fn state_without_a_quorum_fails_all_targets() {
    let job = CiJob::with_state();
    std::fs::remove_dir_all(job.path("raft-state/a")).unwrap();
    std::fs::remove_dir_all(job.path("raft-state/b")).unwrap();
    job.run_script(&[NO_DOCKER, ("TARGETS", "v0.9.3,v0.9.4")])
        .expect_exit(1);
    let outputs = job.read_file("output");
    assert!(
        outputs.contains("verdict=--state-dir: raft-state: found state for 1 of 3 voters"),
        "{outputs}"
    );
    assert!(
        outputs.ends_with("failed=op-conductor:v0.9.3,op-conductor:v0.9.4\n"),
        "{outputs}"
    );
    assert!(
        job.read_file("summary.md")
            .contains("## op-conductor-init: refused\n"),
        "{}",
        job.read_file("summary.md")
    );
}

#[test]
fn every_report_discloses_how_the_release_was_built() {
    let job = CiJob::with_state();
    let output = job.run_script(&[NO_DOCKER, ("UPGRADES", "v0.9.3..v0.9.4")]);

    for (format, content) in [
        ("annotations", output.stdout),
        ("summary", job.read_file("summary.md")),
        ("JUnit", job.read_file("reports/gate.xml")),
        ("page", job.read_file("reports/gate.html")),
    ] {
        assert!(
            content.contains("v0.9.3 is built with op-geth"),
            "{format}: {content}"
        );
    }
}
