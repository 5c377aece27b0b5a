//! A run that fails never leaves the JUnit or HTML report of an earlier, successful run in place.

use std::fs;
use std::net::TcpListener;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::common::command::command;
use crate::common::output::Capture;
use crate::common::program::{PROGRAM, launcher};
use crate::common::simulated_cluster::{Layout, Process, SimulatedCluster, World};
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;

const REPORT_FILES: [&str; 2] = ["junit.xml", "page.html"];

const REPORT_FLAGS: &str = "--junit junit.xml --html page.html";

/// A directory with a valid cluster, and the reports of a successful run.
struct Job {
    dir: TempDir,
    passing_reports: [Vec<u8>; 2],
}

impl Job {
    fn new() -> Job {
        let mut job = Job {
            dir: temp_dir(),
            passing_reports: Default::default(),
        };
        create_test_cluster(job.dir.path());
        job.command(&format!("verify state {REPORT_FLAGS}"))
            .capture()
            .expect_exit(0);
        job.passing_reports = REPORT_FILES.map(|name| fs::read(job.dir.path().join(name)).unwrap());
        job
    }

    /// Returns the command with the space-separated arguments in `line`.
    fn command(&self, line: &str) -> Command {
        command(self.dir.path(), &line.split(' ').collect::<Vec<_>>())
    }

    fn junit_passes(&self) -> bool {
        let xml = fs::read_to_string(self.dir.path().join(REPORT_FILES[0])).unwrap();
        let report = quick_junit::Report::deserialize_from_str(&xml).unwrap();
        report.failures + report.errors == 0
    }

    /// Asserts that neither report is the passing one any more.
    fn assert_replaced(&self, context: &str) {
        assert!(!self.junit_passes(), "{context}");
        assert!(
            fs::read(self.dir.path().join(REPORT_FILES[1])).unwrap() != self.passing_reports[1],
            "{context}"
        );
    }

    /// Runs a command that must fail and replace both reports, and then puts the passing reports
    /// back.
    fn assert_fails(&self, command: &mut Command) {
        let output = command.capture().expect_no_signal();
        let context = format!("{command:?}\n{output}");
        assert!(!output.status.success(), "{context}");
        self.assert_replaced(&context);
        for (name, bytes) in REPORT_FILES.iter().zip(&self.passing_reports) {
            fs::write(self.dir.path().join(name), bytes).unwrap();
        }
    }
}

#[test]
fn every_spelling_of_a_failing_command_replaces_the_reports() {
    let job = Job::new();
    for line in [
        "status missing",
        "status state --unknown",
        "--format json verify state",
        "verfiy state",
        "info state",
    ] {
        job.assert_fails(&mut job.command(&format!("{line} {REPORT_FLAGS}")));
    }

    job.assert_fails(&mut job.command(&format!("{REPORT_FLAGS} verify state")));
    job.assert_fails(&mut job.command("verify $STATE --junit 'junit.xml' --html 'page.html'"));
}

#[test]
fn reports_that_variables_name_are_replaced() {
    let job = Job::new();
    let variables = [
        ("OP_CONDUCTOR_INIT_VERIFY_JUNIT", REPORT_FILES[0]),
        ("OP_CONDUCTOR_INIT_VERIFY_HTML", REPORT_FILES[1]),
    ];
    for line in ["verify missing", "verify state --unknown", "verfiy state"] {
        job.assert_fails(job.command(line).envs(variables));
    }
}

#[test]
fn reports_that_an_invalid_configuration_names_are_replaced() {
    let job = Job::new();
    for (bad_line, paths) in [
        ("a-typo = 1", "config.toml"),
        ("expect = 1.5", "config.toml"),
        ("not TOML", "config.toml"),
        ("", "missing.toml:config.toml"),
    ] {
        let config = format!("[verify]\n{bad_line}\njunit = 'junit.xml'\nhtml = 'page.html'\n");
        fs::write(job.dir.path().join("config.toml"), config).unwrap();
        job.assert_fails(
            job.command("verify state")
                .env("OP_CONDUCTOR_INIT_CONFIG", paths),
        );
    }
}

#[test]
fn a_run_that_is_killed_leaves_failed_reports() {
    let job = Job::new();
    let client = TcpListener::bind("127.0.0.1:0").unwrap();
    let line = format!(
        "verify state {REPORT_FLAGS} --execution-rpc http://{}",
        client.local_addr().unwrap()
    );
    let mut child = job.command(&line).stderr(Stdio::null()).spawn().unwrap();
    let _connection = client.accept().unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    job.assert_replaced("killed");
}

#[test]
fn a_report_that_cannot_be_written_removes_the_earlier_one() {
    let job = Job::new();
    let script = format!("ulimit -f 0; exec \"$0\" verify missing {REPORT_FLAGS}");
    let mut shell = launcher("sh");
    shell
        .args(["-c", &script, PROGRAM])
        .current_dir(job.dir.path());
    shell.capture().expect_exit(2);
    assert!(
        REPORT_FILES
            .iter()
            .all(|name| !job.dir.path().join(name).exists())
    );
}

#[test]
fn help_leaves_the_reports_alone() {
    let job = Job::new();
    job.command(&format!("verify {REPORT_FLAGS} --help"))
        .capture()
        .expect_exit(0);
    assert!(job.junit_passes());
}

/// Starts a healthy cluster of one server.
fn start_cluster() -> SimulatedCluster {
    let mut world = World::new(1_000, 100);
    let server = world.add_server("a");
    let cluster = world.form_cluster(&[server]);
    world.activate_cluster(cluster);
    SimulatedCluster::start(world, Layout::Localhost)
}

#[test]
fn the_reports_of_a_url_have_its_verdict() {
    let job = Job::new();
    let cluster = start_cluster();
    let url = cluster.url(Process::Conductor(0));
    cluster.state().world.servers[0].conductor.is_paused = true;
    job.assert_fails(&mut job.command(&format!("verify {url} {REPORT_FLAGS}")));

    cluster.state().world.resume(0).unwrap();
    fs::remove_file(job.dir.path().join(REPORT_FILES[0])).unwrap();
    let output = job
        .command(&format!("verify {url} {REPORT_FLAGS} --format github"))
        .capture()
        .expect_exit(0);
    assert!(job.junit_passes(), "{output}");
    assert!(output.stdout.starts_with("::notice "), "{output}");
}

#[test]
fn checks_of_files_are_refused_with_a_url() {
    let job = Job::new();
    let cluster = start_cluster();
    let url = cluster.url(Process::Conductor(0));
    for flag in [
        "--expect missing.json",
        "--for v0.9.4",
        "--preflight",
        &format!("--execution-rpc {url}"),
    ] {
        job.assert_fails(&mut job.command(&format!("verify {url} {REPORT_FLAGS} {flag}")));
    }
}
