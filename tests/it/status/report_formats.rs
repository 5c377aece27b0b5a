//! Every format of `verify`, `status` and `gate` agrees with the exit status.
//!
//! The outcomes of `gate` that need containers are in src/cli/commands/gate/format_tests.rs.

use std::fs;
use std::path::Path;

use super::test_cluster::{ClosedPort, TestCluster};
use crate::common::command::command;
use crate::common::output::{Capture, RunOutput};
use crate::common::reports::assert_reports_agree;
use crate::common::simulated_cluster::Process;
use crate::common::state::{create_test_cluster, generate_file_tree, write_file_tree};
use crate::common::temp_dir;
use crate::fixtures::command_line::split_args;

/// The words that begin the text output, for each exit status.
const RESULT_WORDS: [&[&str]; 3] = [
    &["OK", "WARNING", "HEALTHY"],
    &["FAILED", "DEGRADED", "HALTED", "SPLIT BRAIN"],
    &["INCOMPLETE", "UNKNOWN"],
];

/// Runs a command line in `dir`, where `gate` finds no Docker daemon.
fn run_with_reports(dir: &Path, line: &str) -> RunOutput {
    let line = format!("{line} --junit report.xml --html report.html");
    command(dir, &split_args(&line))
        .env("DOCKER_HOST", format!("unix://{}/none", dir.display()))
        .capture()
}

/// Asserts that the result in `output`, which has this `format`, is that of `exit_status`.
fn assert_output_agrees(format: &str, output: &RunOutput, exit_status: usize) {
    let stdout = &output.stdout;
    match format {
        "json" => {
            let json = output.json();
            if json["outcome"].is_string() {
                assert_eq!(
                    json["outcome"],
                    ["passed", "failed", "unknown"][exit_status]
                );
            } else if json["verdict"].is_string() {
                assert_eq!(
                    json["verdict"],
                    ["fine", "bad", "inconclusive"][exit_status]
                );
            } else {
                assert_eq!(json["error"]["exit_status"], exit_status, "{output}");
            }
        }
        "github" => assert_eq!(stdout.contains("::error "), exit_status != 0, "{output}"),
        "prometheus" => {
            let is_healthy = stdout.contains("state=\"healthy\"} 1\n");
            assert_eq!(is_healthy, exit_status == 0, "{output}");
        }
        // A command that ends before it has a result prints only an error.
        _ if stdout.is_empty() => {
            assert!(exit_status != 0 && output.stderr.contains("error: "));
        }
        _ => {
            let headline = stdout.trim_start_matches("## gate: ");
            let words = RESULT_WORDS[exit_status];
            assert!(
                words.iter().any(|word| headline.starts_with(word)),
                "{output}"
            );
        }
    }
}

#[test]
fn every_format_of_every_outcome_agrees_with_the_exit_status() {
    let dir = temp_dir();
    let dir = dir.path();
    create_test_cluster(dir);
    for name in ["no-head", "corrupt"] {
        write_file_tree(&dir.join(name), &generate_file_tree(&[]));
    }
    fs::write(dir.join("corrupt/c/raft-log.db"), "").unwrap();
    let healthy = TestCluster::start();
    let degraded = TestCluster::start();
    degraded.state().world.crash(Process::Conductor(2));
    let halted = TestCluster::start_halted();
    let closed_port = ClosedPort::new();

    let mut cases: Vec<(String, usize, &str)> = Vec::new();
    for (arguments, exit_status) in [
        ("state", 0),
        ("no-head", 0),
        ("no-head --fail-on warning", 1),
        ("corrupt", 1),
        ("missing", 2),
        ("state --unknown-flag", 2),
    ] {
        let formats = "text json github";
        cases.push((format!("verify {arguments}"), exit_status, formats));
    }
    for (urls, exit_status) in [
        (healthy.urls(), 0),
        (degraded.urls(), 1),
        (halted.urls(), 1),
        (closed_port.url(), 2),
    ] {
        let formats = "text json github prometheus";
        cases.push((format!("status {urls}"), exit_status, formats));
    }
    cases.push((
        format!("verify {}", closed_port.url()),
        2,
        "text json github",
    ));
    if cfg!(feature = "gate") {
        let block = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v4.ssz");
        fs::copy(block, dir.join("v4.ssz")).unwrap();
        for (arguments, exit_status) in [
            ("corrupt", 1),
            ("state/a", 1),
            ("--target v0.1.0-rc.1 --unsafe-head v4.ssz", 1),
            ("state", 2),
            ("no-head --fail-on warning", 2),
            ("missing", 2),
        ] {
            let formats = "text json github markdown";
            cases.push((format!("gate {arguments}"), exit_status, formats));
        }
    }

    for (line, exit_status, formats) in cases {
        for format in formats.split(' ') {
            println!("{line} --format {format}");
            let output = run_with_reports(dir, &format!("{line} --format {format}"))
                .expect_exit(i32::try_from(exit_status).unwrap());
            assert_output_agrees(format, &output, exit_status);
            assert_reports_agree(&dir.join("report.xml"), &dir.join("report.html"), &output);
        }
    }
}

#[cfg(feature = "gate")]
#[test]
fn every_format_of_gate_has_the_version_and_the_age_of_the_backup() {
    use crate::fixtures::command_line::run_line;

    let dir = temp_dir();
    let dir = dir.path();
    create_test_cluster(dir);
    let whole = run_line(dir, "backup state whole --json").json();
    run_line(dir, "backup state/a hosts --archive").expect_exit(0);

    for path in ["whole", whole["backup"].as_str().unwrap(), "hosts"] {
        let json = run_with_reports(dir, &format!("gate {path} --json")).json();
        crate::common::assert_matches_schema("gate", &json);
        assert_eq!(json["program_version"], env!("CARGO_PKG_VERSION"));
        assert!(json["backup_age_seconds"].is_i64(), "{json:#}");
        let created = json["backup_created"].as_str().unwrap();
        let xml = fs::read_to_string(dir.join("report.xml")).unwrap();
        assert!(xml.contains(created), "{xml}");

        let page = fs::read_to_string(dir.join("report.html")).unwrap();
        let [text, markdown] = ["text", "markdown"]
            .map(|format| run_with_reports(dir, &format!("gate {path} --format {format}")).stdout);
        for output in [page, text, markdown] {
            assert!(
                output.contains(&format!("created {}", &created[..10])),
                "{output}"
            );
            assert!(output.contains(env!("CARGO_PKG_VERSION")), "{output}");
        }
    }
    let json = run_with_reports(dir, "gate state --json").json();
    assert!(json["backup_created"].is_null(), "{json:#}");
}

#[test]
fn backup_of_one_server_causes_no_alarm_about_the_quorum() {
    use crate::fixtures::command_line::run_line;

    let dir = temp_dir();
    let dir = dir.path();
    create_test_cluster(dir);
    run_line(dir, "backup state/a hosts --archive").expect_exit(0);

    let output = run_with_reports(dir, "verify hosts --format github").expect_exit(0);
    assert_eq!(output.stdout, "");
    for name in ["report.xml", "report.html"] {
        let report = fs::read_to_string(dir.join(name)).unwrap();
        assert!(!report.contains("No leader"), "{report}");
    }

    if cfg!(feature = "gate") {
        for format in ["text", "github", "markdown"] {
            let output = run_with_reports(dir, &format!("gate hosts --format {format}"));
            let page = fs::read_to_string(dir.join("report.html")).unwrap();
            assert!(page.contains("a copy of the state of a"), "{page}");
            assert!(!(page + &output.stdout).contains("quorum"), "{format}");
        }
    }
}
