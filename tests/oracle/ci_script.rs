//! The script that CI jobs run (docs/ci/check.sh), in a clean environment: what a job shows when
//! something is missing.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use tempfile::TempDir;

/// A job's directory.
struct Job(TempDir);

impl Job {
    fn new() -> Job {
        Job(tempfile::tempdir().unwrap())
    }

    /// With the state of three servers in raft-state.
    fn with_state() -> Job {
        let job = Job::new();
        let head = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v3.ssz");
        let words = [
            "generate",
            "--nodes",
            "a:1000,b:1000,c:1000",
            "--server-ids",
            "a,b,c",
            "--initial-leader",
            "b",
        ];
        let mut command = Command::new(program());
        command
            .args(words)
            .args(["--unsafe-head", head, "--output-dir"])
            .arg(job.0.path().join("raft-state"));
        assert!(command.output().unwrap().status.success());
        job
    }

    fn check(&self, variables: &[(&str, &str)]) -> Output {
        let path = format!(
            "{}:{}",
            program().parent().unwrap().display(),
            std::env::var("PATH").unwrap()
        );
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/ci/check.sh");
        let mut command = Command::new(script);
        command
            .current_dir(self.0.path())
            .env_clear()
            .env("PATH", path)
            .env("FORMAT", "github");
        // Go has its caches below it.
        command.env("HOME", std::env::var("HOME").unwrap());
        command.env("GITHUB_STEP_SUMMARY", self.0.path().join("summary.md"));
        command.env("GITHUB_OUTPUT", self.0.path().join("output"));
        command.envs(variables.iter().copied()).output().unwrap()
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.0.path().join(file)).unwrap_or_default()
    }
}

fn program() -> PathBuf {
    env!("CARGO_BIN_EXE_op-conductor-init").into()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

const NO_DOCKER: (&str, &str) = ("DOCKER_HOST", "unix:///nonexistent.sock");

#[test]
fn a_state_is_verified_and_booted_and_leaves_its_reports() {
    let job = Job::with_state();
    let output = job.check(&[("TARGETS", "raft:1.7.3")]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    for report in ["verify.xml", "verify.html", "gate.xml", "gate.html"] {
        assert!(
            job.0.path().join("reports").join(report).is_file(),
            "{report}"
        );
    }
    let summary = job.read("summary.md");
    assert!(
        summary.starts_with("## verify: OK\n")
            && summary.contains("## gate: raft:1.7.3 accepts raft-state\n"),
        "{summary}"
    );
    assert_eq!(
        job.read("output"),
        "verdict=raft:1.7.3 accepts raft-state\nfailed=\n"
    );
}

#[test]
fn without_a_state_the_job_fails_and_says_so_wherever_somebody_looks() {
    let job = Job::new();
    let output = job.check(&[NO_DOCKER]);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    let shown = text(&output.stdout);
    let annotations: Vec<&str> = shown
        .lines()
        .filter(|line| line.starts_with("::error "))
        .collect();
    assert!(
        annotations.len() == 2 && annotations.iter().all(|line| line.contains("raft-state")),
        "{shown}"
    );
    for report in [
        "summary.md",
        "reports/verify.xml",
        "reports/gate.xml",
        "reports/gate.html",
    ] {
        assert!(
            job.read(report).contains("raft-state"),
            "{report}: {}",
            job.read(report)
        );
    }
}

#[test]
fn a_sample_is_booted_only_when_it_is_asked_for() {
    let job = Job::new();
    let output = job.check(&[NO_DOCKER, ("SAMPLE", "true")]);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(
        text(&output.stdout).contains("the sample cluster"),
        "{output:?}"
    );
}

#[test]
fn without_docker_the_job_is_in_error() {
    let job = Job::with_state();
    let output = job.check(&[NO_DOCKER]);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(
        text(&output.stdout)
            .contains("::error title=op-conductor%3Av0.9.4 boot::cannot connect to Docker"),
        "{output:?}"
    );
    assert!(
        job.read("reports/gate.xml")
            .contains("cannot connect to Docker")
    );
}

#[test]
fn one_file_has_the_flags_of_many_repositories() {
    let job = Job::with_state();
    std::fs::write(
        job.0.path().join("gate.toml"),
        "[gate]\ntarget = ['v0.9.3', 'raft:1.8.0']\n",
    )
    .unwrap();
    let output = job.check(&[NO_DOCKER]);
    let summary = job.read("summary.md");
    assert!(
        summary.contains("### op-conductor:v0.9.3") && summary.contains("### raft:1.8.0"),
        "{output:?}"
    );
}

#[test]
fn where_no_report_can_be_written_the_verdict_is_the_same() {
    let job = Job::with_state();
    let output = job.check(&[("TARGETS", "raft:1.7.3"), ("REPORTS", "/proc/reports")]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(
        text(&output.stdout).contains(": raft:1.7.3 accepts raft-state\n"),
        "{output:?}"
    );
}

#[test]
fn whatever_fails_has_its_reports_and_outputs() {
    let job = Job::with_state();
    let output = job.check(&[NO_DOCKER, ("TARGETS", "newest")]);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    for report in ["reports/gate.xml", "reports/gate.html", "output"] {
        assert!(
            job.read(report).contains("newest") && job.read(report).contains("--target"),
            "{report}: {}",
            job.read(report)
        );
    }
    assert!(
        job.read("output").ends_with("failed=newest\n"),
        "{}",
        job.read("output")
    );
    std::fs::write(
        job.0.path().join("gate.toml"),
        "[gate]\ntargets = ['v0.9.3']\n",
    )
    .unwrap();
    let output = job.check(&[NO_DOCKER]);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    let shown = text(&output.stdout);
    assert_eq!(
        shown
            .lines()
            .filter(|line| line.contains("gate.toml") && line.contains("gate.targets"))
            .count(),
        2,
        "{shown}"
    );
}

#[test]
fn a_state_that_no_release_could_run_fails_all_targets() {
    let job = Job::with_state();
    std::fs::remove_dir_all(job.0.path().join("raft-state/a")).unwrap();
    std::fs::remove_dir_all(job.0.path().join("raft-state/b")).unwrap();
    let output = job.check(&[NO_DOCKER, ("TARGETS", "v0.9.3,v0.9.4")]);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let outputs = job.read("output");
    assert!(
        outputs.contains("verdict=--state-dir: raft-state: found state for 1 of 3 voters"),
        "{outputs}"
    );
    assert!(
        outputs.ends_with("failed=op-conductor:v0.9.3,op-conductor:v0.9.4\n"),
        "{outputs}"
    );
    assert!(
        job.read("summary.md")
            .contains("## op-conductor-init: refused\n"),
        "{}",
        job.read("summary.md")
    );
}

#[test]
fn each_answer_says_what_was_booted_in_place_of_a_release() {
    let job = Job::with_state();
    let output = job.check(&[NO_DOCKER, ("UPGRADES", "v0.9.3..v0.9.4")]);
    for (place, answer) in [
        ("annotations", text(&output.stdout)),
        ("summary", job.read("summary.md")),
        ("JUnit", job.read("reports/gate.xml")),
        ("page", job.read("reports/gate.html")),
    ] {
        assert!(
            answer.contains("v0.9.3 is built with op-geth"),
            "{place}: {answer}"
        );
    }
}
