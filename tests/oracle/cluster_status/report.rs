//! Runs `status` from several viewpoints, and checks what must hold for each of its reports.

use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use super::cluster::LocalCluster;
use crate::common::output::Capture;
use crate::common::program::PROGRAM;
use crate::devnet::{rpc, wait_for, wait_until};

/// The limits for the text of a report, not counting its command.
const MAX_LINES: usize = 20;
const MAX_LINE_CHARS: usize = 80;

/// The place where the operator runs `status`.
#[derive(Debug, Clone, Copy)]
pub(super) enum Viewpoint<'a> {
    /// A host on which all three servers run.
    AllServers,
    /// The host of one server, where the other op-conductors are not local processes.
    Server(&'a str),
    /// The host of one server, with the file of [`LocalCluster::write_members_file`].
    ServerWithMembersFile(&'a str),
    /// Another host, with the URL of this server's op-conductor.
    Url(&'a str),
}

/// The entry for one cluster in the JSON output.
#[derive(Debug, Deserialize)]
pub(super) struct Report {
    pub(super) state: String,
    pub(super) exit_status: i32,
    pub(super) leader: Option<String>,
    pub(super) fault_tolerance: Option<u64>,
    pub(super) problems: Vec<Problem>,
    pub(super) text: String,
    /// The recommended next step, or null.
    pub(super) step: Value,
    /// The watcher of each local server.
    #[serde(default)]
    pub(super) watchers: Vec<WatcherReport>,
    /// The blocks that were recently replaced in the logs of the local servers.
    pub(super) replaced_blocks: Option<Vec<Value>>,
}

#[derive(Debug, Deserialize)]
pub(super) struct WatcherReport {
    pub(super) state: String,
    pub(super) assumptions: Vec<String>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Problem {
    pub(super) id: String,
    pub(super) servers: Vec<String>,
}

#[derive(Deserialize)]
struct Output {
    live: Vec<Report>,
}

impl Report {
    /// Runs a `status` command, and returns the report for each cluster, the most severe one first.
    pub(super) fn all_from_command(status: &mut Command) -> Vec<Report> {
        let output = status.args(["--format", "json"]).capture();
        let Output { live: reports } = serde_json::from_str(&output.stdout)
            .unwrap_or_else(|error| panic!("{error}: {output}"));
        for report in &reports {
            report.assert_consistent();
        }
        assert_eq!(
            output.status.code(),
            reports.first().map(|report| report.exit_status),
            "{output}"
        );
        reports
    }

    /// Runs a `status` command, and returns the report for the cluster with the most severe state.
    pub(super) fn from_command(status: &mut Command) -> Report {
        Report::all_from_command(status).remove(0)
    }

    /// Asserts that the exit status, the problems and the text agree with the state and the step.
    fn assert_consistent(&self) {
        let text = &self.text;
        let expected_exit_status = match self.state.as_str() {
            "healthy" => 0,
            "unknown" => 2,
            _ => 1,
        };
        assert_eq!(self.exit_status, expected_exit_status, "{text}");
        assert!(
            text.starts_with(&self.state.replace('_', " ").to_uppercase()),
            "{text}"
        );
        assert!(
            !self.is_healthy() || (self.problems.is_empty() && self.step.is_null()),
            "{self:#?}"
        );

        // A reader who copies the command from the text must get the command of the JSON output.
        let command = join_lines(self.command());
        assert!(join_lines(text).contains(&command), "{self:#?}");
        let prose: Vec<&str> = text
            .lines()
            .filter(|line| !(line.starts_with("  ") && command.contains(&join_lines(line))))
            .collect();
        assert!(count_lines_without_notes(&prose) <= MAX_LINES, "{text}");
        assert!(
            prose
                .iter()
                .all(|line| line.starts_with("  ") || line.chars().count() <= MAX_LINE_CHARS),
            "{text}"
        );
    }

    pub(super) fn is_healthy(&self) -> bool {
        self.state == "healthy"
    }

    /// Returns the shell command of the step, whether or not it has a condition. It is empty if
    /// there is none.
    pub(super) fn command(&self) -> &str {
        let conditional = self.step["only_if"]["command"].as_str();
        self.step["command"]
            .as_str()
            .or(conditional)
            .unwrap_or_default()
    }

    /// Returns whether the step has a command, and the operator must confirm a condition first.
    pub(super) fn is_conditional(&self) -> bool {
        self.step["command"].is_null() && self.step["only_if"]["command"].is_string()
    }

    pub(super) fn has_problem(&self, id: &str) -> bool {
        self.problems.iter().any(|problem| problem.id == id)
    }

    /// Returns the ids of the servers that have the problem `id`.
    pub(super) fn servers_with(&self, id: &str) -> Vec<&str> {
        let problems = self.problems.iter().filter(|problem| problem.id == id);
        problems
            .flat_map(|problem| &problem.servers)
            .map(String::as_str)
            .collect()
    }

    /// Asserts that the step has no command that sends a request, or that starts or stops a
    /// process.
    pub(super) fn assert_changes_nothing(&self) {
        for program in [
            "curl ",
            "member pause",
            "member resume",
            "systemctl ",
            "kill ",
            "docker ",
        ] {
            assert!(!self.command().contains(program), "{}", self.text);
        }
    }

    /// Asserts that the report claims nothing that a slow response from a healthy cluster cannot
    /// explain.
    pub(super) fn assert_no_severe_alarm(&self) {
        let is_severe = ["halted", "split_brain", "standby"].contains(&self.state.as_str());
        assert!(
            !is_severe && !self.has_problem("external_sequencer"),
            "{}",
            self.text
        );
    }
}

/// Returns the words of `text` on one line, without the backslashes that continue a shell command.
fn join_lines(text: &str) -> String {
    // A long path is continued in the middle of the word.
    let text = text.replace("\\\n", "");
    let words: Vec<&str> = text
        .split_whitespace()
        .filter(|word| *word != "\\")
        .collect();
    words.join(" ")
}

impl LocalCluster {
    /// Returns the command that runs `status` from `viewpoint`.
    pub(super) fn status_command(&self, viewpoint: Viewpoint<'_>) -> Command {
        let mut command = match viewpoint {
            Viewpoint::Server(host) | Viewpoint::ServerWithMembersFile(host) => {
                self.command_on_host(host, PROGRAM)
            }
            Viewpoint::AllServers | Viewpoint::Url(_) => self.command(PROGRAM),
        };
        command.arg("status");
        match viewpoint {
            Viewpoint::Url(host) => command.arg(rpc::conductor_url(host)),
            Viewpoint::ServerWithMembersFile(_) => command.args(["--members", "config.toml"]),
            Viewpoint::AllServers | Viewpoint::Server(_) => &mut command,
        };
        command
    }

    /// Runs `status` once, and prints its text.
    pub(super) fn report(&self, viewpoint: Viewpoint<'_>) -> Report {
        let report = Report::from_command(&mut self.status_command(viewpoint));
        println!(
            "---- {} s, {viewpoint:?}\n{}",
            self.uptime().as_secs(),
            report.text
        );
        report
    }

    /// Runs `status` until `is_expected` accepts its report.
    ///
    /// One attempt is not enough, because a fault takes time to show, and because `status` may
    /// report a slow server on a busy host.
    pub(super) fn wait_for_report(
        &self,
        viewpoint: Viewpoint<'_>,
        is_expected: impl Fn(&Report) -> bool,
    ) -> Report {
        wait_for("the expected report", || {
            let report = self.report(viewpoint);
            if is_expected(&report) {
                return Some(report);
            }
            sleep(Duration::from_millis(500));
            None
        })
    }

    /// Runs `status` until it reports `state` and all of `problem_ids`.
    pub(super) fn wait_for_state(
        &self,
        viewpoint: Viewpoint<'_>,
        state: &str,
        problem_ids: &[&str],
    ) -> Report {
        println!("expecting {state} with {problem_ids:?}");
        self.wait_for_report(viewpoint, |report| {
            report.state == state && problem_ids.iter().all(|id| report.has_problem(id))
        })
    }

    /// Runs `status` until it reports a degraded cluster without fault tolerance, in which only the
    /// server on `host` has the problem `id`.
    pub(super) fn wait_for_lost_server(
        &self,
        viewpoint: Viewpoint<'_>,
        host: &str,
        id: &str,
    ) -> Report {
        println!("expecting {id} on {}", self.server_id(host));
        self.wait_for_report(viewpoint, |report| {
            report.state == "degraded"
                && report.fault_tolerance == Some(0)
                && report.servers_with(id) == [self.server_id(host)]
        })
    }
}

/// Repeats a `status` command until it reports a healthy cluster with a fault tolerance of 1. No
/// attempt may raise a severe alarm.
pub(super) fn assert_no_false_alarm(status_command: impl Fn() -> Command) {
    wait_until("a healthy cluster", || {
        let report = Report::from_command(&mut status_command());
        println!("---- {:?}\n{}", status_command(), report.text);
        report.assert_no_severe_alarm();
        report.is_healthy() && report.fault_tolerance == Some(1)
    });
}

/// Counts the lines about the cluster. The notes on watchers and replaced blocks are left out,
/// because their length depends on the local servers.
fn count_lines_without_notes(lines: &[&str]) -> usize {
    let paragraphs = lines.chunk_by(|_, next| next.starts_with("  "));
    paragraphs
        .filter(|lines| !lines[0].starts_with("Watcher") && !lines[0].starts_with("Replaced"))
        .map(<[&str]>::len)
        .sum()
}
