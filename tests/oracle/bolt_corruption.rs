//! bbolt's own check on every damage: where it finds a problem, fails or crashes, we have an error,
//! or raft-boltdb mends it.

use std::fs;
use std::process::Command;

use op_conductor_init::state::dir::STABLE_FILE;
use serde_json::{Value, json};

use crate::common::damage::{CASES, damaged, problems};
use crate::common::{ask, oracle};

#[test]
fn bbolt_finds_nothing_that_we_call_harmless() {
    let directory = tempfile::tempdir().unwrap();
    let mut verb = Command::new(oracle("1.8.0"));
    verb.args(["check", "--time-limit", "1s"]);
    for (number, (_, _, damage)) in CASES.iter().enumerate() {
        let path = directory.path().join(format!("{number}.db"));
        std::fs::write(&path, damaged(*damage).0).unwrap();
        verb.arg(path);
    }
    let output = verb.output().unwrap();
    let answers: Vec<Value> = String::from_utf8(output.stdout)
        .unwrap()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(answers.len(), CASES.len(), "one answer a file");
    let mut noticed = 0;
    for ((name, _, damage), answer) in CASES.iter().zip(answers) {
        let file = damaged(*damage);
        let harmless = problems(&file)
            .iter()
            .all(|problem| problem.kind.is_harmless());
        assert!(
            answer["ok"] == true || !harmless || is_mended_by_two_commits(&file.0),
            "{name}: {answer}"
        );
        noticed += usize::from(answer["ok"] != true);
    }
    // Fails when the oracle notices nothing at all.
    assert!(
        noticed > CASES.len() / 2,
        "bbolt notices {noticed} of {}",
        CASES.len()
    );
}

/// Whether raft-boltdb works with such a stable store, and bbolt's check finds nothing after it has
/// set two values.
fn is_mended_by_two_commits(bytes: &[u8]) -> bool {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().join(STABLE_FILE);
    fs::write(&store, bytes).unwrap();
    let stable = [1, 2].map(|term| json!({"key": "CurrentTerm", "uint64": term}));
    ask(
        &["write"],
        "1.7.3",
        &[json!({"nodes": [{"dir": directory.path(), "stable": stable}]}).to_string()],
    );
    ask(&["check", store.to_str().unwrap()], "1.8.0", &[])[0]["ok"] == true
}
