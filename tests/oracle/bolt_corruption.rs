//! Compares our consistency check with bbolt's on every kind of corruption. Wherever bbolt reports
//! a problem or crashes, we must report an error, unless raft-boltdb repairs the file by writing to
//! it.

use std::fs;
use std::process::Command;

use op_conductor_init::state::dir::STABLE_FILE;
use serde_json::{Value, json};

use crate::common::bolt_corruption::{CORRUPTION_CASES, corrupt_sample_store, find_problems};
use crate::common::{oracle_path, query_oracle};

#[test]
fn corruption_that_bbolt_detects_is_never_classified_as_harmless() {
    // Run bbolt's check on one file for each kind of corruption.
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new(oracle_path("1.8.0"));
    command.args(["check", "--time-limit", "1s"]);
    for (position, (_, _, corrupt)) in CORRUPTION_CASES.iter().enumerate() {
        let path = directory.path().join(format!("{position}.db"));
        fs::write(&path, corrupt_sample_store(*corrupt).0).unwrap();
        command.arg(path);
    }
    let stdout = String::from_utf8(command.output().unwrap().stdout).unwrap();
    let results: Vec<Value> = stdout
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(
        results.len(),
        CORRUPTION_CASES.len(),
        "expected one result per file"
    );

    // Compare each result with ours.
    let mut detected_count = 0;
    for ((name, _, corrupt), result) in CORRUPTION_CASES.iter().zip(results) {
        let file = corrupt_sample_store(*corrupt);
        let is_harmless = find_problems(&file)
            .iter()
            .all(|problem| problem.kind.is_harmless());
        if result["ok"] != true {
            assert!(
                !is_harmless || is_repaired_by_two_commits(&file.0),
                "{name}: {result}"
            );
            detected_count += 1;
        }
    }

    // The comparison would pass trivially with an oracle that detects nothing.
    assert!(
        detected_count > CORRUPTION_CASES.len() / 2,
        "bbolt detected only {detected_count} of {}",
        CORRUPTION_CASES.len()
    );
}

/// Makes raft-boltdb write two values to a stable store with these bytes, and returns whether the
/// store then passes bbolt's check.
fn is_repaired_by_two_commits(bytes: &[u8]) -> bool {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().join(STABLE_FILE);
    fs::write(&store, bytes).unwrap();

    let writes = [1, 2].map(|term| json!({"key": "CurrentTerm", "uint64": term}));
    let request = json!({"nodes": [{"dir": directory.path(), "stable": writes}]});
    query_oracle(&["write"], "1.7.3", &[request.to_string()]);

    query_oracle(&["check", store.to_str().unwrap()], "1.8.0", &[])[0]["ok"] == true
}
