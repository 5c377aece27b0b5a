//! `explain` on real logs of op-conductor v0.9.4 and op-node. tests/vectors/logs has excerpts.

use std::fs::{self, File};
use std::path::Path;

use serde_json::Value;

use crate::common::assert_matches_schema;
use crate::common::command::{command, run};
use crate::common::output::{Capture, RunOutput};
use crate::common::program::empty_dir;
use crate::common::temp_dir;

const LOGS: &str = "tests/vectors/logs";

fn explain_log(path: &Path, format: &str) -> RunOutput {
    command(empty_dir(), &["explain", "-", "--format", format])
        .stdin(File::open(path).unwrap())
        .capture()
}

fn explain_lines(lines: &[&str], format: &str) -> RunOutput {
    let dir = temp_dir();
    let path = dir.path().join("log");
    fs::write(&path, lines.join("\n")).unwrap();
    explain_log(&path, format)
}

fn problem_titles(output: &RunOutput) -> Vec<String> {
    let json = output.json();
    assert_matches_schema("explain", &json);
    let occurrences = json["occurrences"].as_array().unwrap().iter();
    occurrences
        .filter(|occurrence| occurrence["normal"] == false)
        .map(|occurrence| occurrence["title"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn healthy_logs_get_no_advice() {
    for name in ["healthy-op-conductor.txt", "healthy-op-node.txt"] {
        let path = Path::new(LOGS).join(name);
        assert_eq!(
            problem_titles(&explain_log(&path, "json")),
            [""; 0],
            "{name}"
        );
        let text = explain_log(&path, "text").stdout;
        assert!(
            text.starts_with("No known problem") && !text.contains("Fix:"),
            "{text}"
        );
    }
}

#[test]
fn each_line_gets_only_the_entry_of_its_cause() {
    let cases = fs::read_to_string(Path::new(LOGS).join("causes.tsv")).unwrap();
    assert!(cases.lines().count() > 20);
    for case in cases.lines() {
        let (title, line) = case.split_once('\t').unwrap();
        assert_eq!(
            problem_titles(&explain_lines(&[line], "json")),
            [title],
            "{line}"
        );

        let json = run(&["explain", "--format=json", line]).json();
        let symptoms = json["symptoms"].as_array().unwrap();
        let titles: Vec<&Value> = symptoms.iter().map(|entry| &entry["phrases"][0]).collect();
        assert_eq!(titles, [title], "{line}");
    }
}

#[test]
fn most_severe_problem_comes_first_and_unknown_errors_are_counted() {
    let log = [
        r#"lvl=info msg="Binding raft server to network transport" listenAddr=0.0.0.0:50050"#,
        "[WARN]  raft: not part of stable configuration, aborting election",
        "[WARN]  raft: failed to contact quorum of nodes, stepping down",
        r#"lvl=error msg="something new""#,
        r#"[ERROR] raft: failed to append to logs: error="write raft-log.db: read-only file system""#,
        "panic: page 77 already freed",
    ];
    assert_eq!(
        problem_titles(&explain_lines(&log, "json")),
        [
            "corrupt database",
            "failed to append to logs",
            "failed to contact quorum of nodes, stepping down"
        ]
    );
    insta::assert_snapshot!(explain_lines(&log, "text").stdout);
}

#[test]
fn normal_message_with_another_cause_is_a_problem() {
    let line = r#"[WARN]  raft: failed to get previous log: error="read: input/output error""#;
    assert_eq!(
        problem_titles(&explain_lines(&[line], "json")),
        ["failed to append to logs"]
    );
}

#[test]
fn postponed_snapshot_is_no_fault_of_the_disk() {
    for reason in [
        "nothing new to snapshot",
        "cannot take snapshot now, wait until the configuration entry at 9 has been applied",
    ] {
        let line = format!(r#"[ERROR] raft: failed to take snapshot: error="{reason}""#);
        assert_eq!(problem_titles(&explain_lines(&[&line], "json")), [""; 0]);
        let json = run(&["explain", "--format=json", &line]).json();
        assert_eq!(json["symptoms"][0]["phrases"][0], "nothing new to snapshot");
    }
}

#[test]
fn unknown_log_is_not_quoted() {
    let output = explain_lines(&["first", "token=hunter2"], "text").expect_exit(2);
    assert!(!output.stderr.contains("hunter2"));
}
