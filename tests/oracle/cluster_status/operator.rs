//! An operator who pastes the commands that `status` prints.

use std::fs;
use std::net::TcpStream;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::cluster::{CONDUCTOR_PORT, LocalCluster};
use super::report::{Report, Viewpoint};
use crate::common::output::Capture;
use crate::devnet::{TIMEOUT, wait_until};

/// The maximum number of commands that the repair of a halted chain may need.
const MAX_REPAIR_COMMANDS: usize = 20;

impl LocalCluster {
    /// Runs a printed shell command, and returns whether it succeeded.
    fn try_shell(&mut self, command: &str) -> bool {
        let output = self.command("sh").args(["-uc", command]).capture_lossy();
        println!("$ {command}\n{}", output.text());

        // The stand-in for `systemctl` only records its invocations.
        let invocations_path = self.devnet.path().join("bin/invocations");
        if let Ok(invocations) = fs::read_to_string(&invocations_path) {
            fs::remove_file(invocations_path).unwrap();
            if invocations.contains("start ") {
                self.start_stopped_conductors();
            }
        }
        output.status.success()
    }

    /// Runs a printed shell command, which must succeed.
    pub(super) fn paste(&mut self, command: &str) {
        assert!(
            !command.is_empty() && self.try_shell(command),
            "the command failed: {command}"
        );
    }

    /// Asserts that the command of the step contains `expected`, and runs it.
    pub(super) fn paste_step(&mut self, report: &Report, expected: &str) {
        assert!(
            report.command().contains(expected),
            "the step has no {expected}:\n{}",
            report.text
        );
        self.paste(report.command());
    }

    /// Runs the `member resume` of a step until it succeeds. The command observes the cluster again,
    /// and can refuse while a busy host delays the blocks.
    pub(super) fn paste_resume(&mut self, report: &Report) {
        assert!(
            report.command().contains("member resume"),
            "{}",
            report.text
        );
        wait_until("the resume", || self.try_shell(report.command()));
    }

    /// Runs the step that copies the deleted databases of the server on `host` back, and waits
    /// until its op-conductor has exited.
    pub(super) fn paste_database_rescue(&mut self, report: &Report, host: &str) {
        // op-conductor is not the main process of the service or the container in which this test
        // runs.
        let command = report.command();
        assert!(
            !command.contains("systemctl") && !command.contains("docker"),
            "{command}"
        );

        self.paste_step(report, "/proc/");
        assert!(self.server_dir(host).join("raft-log.db").exists());
        wait_until("op-conductor to exit", || {
            TcpStream::connect((host, CONDUCTOR_PORT)).is_err()
        });
    }

    /// Starts each op-conductor that does not accept connections.
    pub(super) fn start_stopped_conductors(&mut self) {
        for host in self.hosts() {
            if TcpStream::connect((host.as_str(), CONDUCTOR_PORT)).is_err() {
                self.start_conductor(&host);
            }
        }
    }

    /// Follows the steps of `status` until the cluster is healthy, with a fault tolerance of 1.
    pub(super) fn repair(&mut self) {
        // A chain that was halted needs extra time to catch up.
        let deadline = Instant::now() + 3 * TIMEOUT;
        let mut command_count = 0;
        loop {
            let report = self.report(Viewpoint::AllServers);
            if report.is_healthy() && report.fault_tolerance == Some(1) {
                return;
            }

            // No scenario loses the disks of a quorum.
            let command = report.command();
            if !command.is_empty() && !command.contains("recover plan") {
                command_count += 1;
                // A command may fail if leadership has changed since it was printed.
                self.try_shell(command);
            }
            assert!(
                command_count <= MAX_REPAIR_COMMANDS && Instant::now() < deadline,
                "the repair does not end\n{}",
                self.devnet.log_tails()
            );
            sleep(Duration::from_millis(500));
        }
    }
}
