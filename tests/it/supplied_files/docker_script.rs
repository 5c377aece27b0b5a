//! `docker/test.sh` checks its prerequisites before it builds anything.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use tempfile::TempDir;

use crate::common::output::{Capture, RunOutput};
use crate::common::{temp_dir, write_executable};

/// The commands of a simulated build tool. They report the call and fail, which ends the script.
const BUILD_TOOL: &str = "echo BUILD STARTED >&2; exit 1";

/// A simulated host, which consists of the programs on its `PATH`.
struct Host(TempDir);

impl Host {
    /// Creates a Linux host that has all prerequisites.
    fn complete() -> Host {
        let host = Host(temp_dir());
        symlink("/bin/bash", host.0.path().join("bash")).unwrap();
        symlink("/usr/bin/dirname", host.0.path().join("dirname")).unwrap();
        host.install("uname", "echo Linux");
        host.install("docker", "exit 0");
        for program in ["cargo", "rustc", "cc", "go"] {
            host.install(program, BUILD_TOOL);
        }
        host
    }

    fn install(&self, program: &str, commands: &str) {
        let path = self.0.path().join(program);
        write_executable(path, format!("#!/bin/sh\n{commands}\n"));
    }

    fn uninstall(&self, program: &str) {
        fs::remove_file(self.0.path().join(program)).unwrap();
    }

    fn script(&self, action: &str) -> Command {
        let mut command = Command::new("docker/test.sh");
        command.arg(action).env_clear().env("PATH", self.0.path());
        command
    }

    fn run_script(&self) -> RunOutput {
        self.script("test").capture()
    }

    /// Asserts that the script stops before a build, with a message that contains all `needles`.
    fn assert_refuses(&self, needles: &[&str]) {
        let stderr = self.run_script().expect_exit(2).stderr;
        assert!(!stderr.contains("BUILD STARTED"), "{stderr}");
        for needle in needles {
            assert!(stderr.contains(needle), "no {needle} in: {stderr}");
        }
    }
}

#[test]
fn build_starts_if_nothing_is_missing() {
    Host::complete()
        .run_script()
        .expect_in_stderr("BUILD STARTED");
}

#[test]
fn all_missing_programs_are_named_at_once() {
    let host = Host::complete();
    for program in ["cargo", "cc", "go", "docker"] {
        host.uninstall(program);
    }
    host.assert_refuses(&["Rust:", "C compiler:", "Go:", "Docker:"]);
}

#[test]
fn stopped_docker_daemon_is_named() {
    let host = Host::complete();
    host.install("docker", r#"[ "$1" = compose ]"#);
    host.assert_refuses(&["Docker daemon"]);
}

#[test]
fn missing_compose_is_named_before_the_build() {
    let host = Host::complete();
    host.install("docker", r#"[ "$1" != compose ]"#);
    host.assert_refuses(&["Docker Compose"]);
}

#[test]
fn macos_is_told_to_use_linux() {
    let host = Host::complete();
    host.install("uname", "echo Darwin");
    host.assert_refuses(&["macOS", "Linux virtual machine"]);
}

#[test]
fn practice_cluster_needs_no_compiler_for_supplied_programs() {
    let host = Host::complete();
    host.uninstall("cargo");
    host.uninstall("go");
    let mut script = host.script("up");
    let stderr = script
        .env("PROGRAM", "supplied")
        .capture()
        .expect_exit(2)
        .stderr;
    assert!(stderr.contains("Go:") && stderr.contains("jq:"), "{stderr}");
    assert!(!stderr.contains("Rust:"), "{stderr}");
}

#[test]
fn practice_cluster_refuses_the_daemon_of_another_host() {
    let host = Host::complete();
    for program in ["cksum", "cut"] {
        symlink(format!("/usr/bin/{program}"), host.0.path().join(program)).unwrap();
    }
    host.install("docker", "echo ssh://production.example");
    host.script("compose")
        .capture()
        .expect_exit(2)
        .expect_in_stderr("ssh://production.example");
}
