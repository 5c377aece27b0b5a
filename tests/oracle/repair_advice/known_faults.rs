//! Tests the advice for a fixed list of faults in a cluster of three servers.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use op_conductor_init::testing::verify::{QuorumLoss, Repair, repair};
use op_conductor_init::verify::verify;
use serde_json::json;

use super::operator::Operator;
use super::{RAFT_VERSION, flip_page_header_bit, servers_with_directory, stored_head_number};
use crate::common::journal::journal_identity;
use crate::history_oracle::{HistoryOracle, write_chain_file};

/// One way to break a cluster of three servers.
struct FaultCase {
    description: &'static str,
    /// The name of the fault that the oracle injects.
    oracle_fault: &'static str,
    /// Changes the state directory after the oracle has injected its fault.
    edit_state: fn(&Path),
    /// The test vector that determines the payload version of the blocks.
    payload_vector: &'static str,
    /// The value of `--for`.
    release: Option<&'static str>,
    /// Returns whether the first advice is of the expected kind.
    is_expected_advice: fn(&Repair) -> bool,
}

const DEFAULT_CASE: FaultCase = FaultCase {
    description: "",
    oracle_fault: "nothing",
    edit_state: |_| {},
    payload_vector: "v3.ssz",
    release: None,
    is_expected_advice: |advice| matches!(advice, Repair::Rejoin { .. }),
};

const CASES: [FaultCase; 12] = [
    FaultCase {
        description: "the cluster is intact",
        is_expected_advice: needs_no_repair,
        ..DEFAULT_CASE
    },
    FaultCase {
        description: "one log has a flipped bit",
        edit_state: |state_dir| flip_page_header_bit(&state_dir.join("n2/raft-log.db")),
        // The page may be the freelist, which holds no data.
        is_expected_advice: |advice| {
            matches!(advice, Repair::Rejoin { .. } | Repair::Salvage { .. })
        },
        ..DEFAULT_CASE
    },
    FaultCase {
        description: "one server is wiped",
        oracle_fault: "wiped",
        is_expected_advice: needs_no_repair,
        ..DEFAULT_CASE
    },
    FaultCase {
        description: "the quorum is lost",
        edit_state: truncate_two_logs,
        is_expected_advice: needs_recovery,
        ..DEFAULT_CASE
    },
    FaultCase {
        description: "only one server survives",
        oracle_fault: "wiped many",
        is_expected_advice: |advice| matches!(advice, Repair::NotNeededOnThisHost { .. }),
        ..DEFAULT_CASE
    },
    FaultCase {
        description: "the two databases of a server are swapped",
        oracle_fault: "files exchanged",
        is_expected_advice: |advice| matches!(advice, Repair::FixFiles { finding, .. } if finding.code() == "NODE-012"),
        ..DEFAULT_CASE
    },
    FaultCase {
        description: "one server is rolled back",
        oracle_fault: "older image",
        is_expected_advice: |_| true,
        ..DEFAULT_CASE
    },
    FaultCase {
        description: "two servers are rolled back",
        oracle_fault: "older images of many",
        is_expected_advice: needs_recovery,
        ..DEFAULT_CASE
    },
    FaultCase {
        description: "a removed member campaigns",
        oracle_fault: "removed while away",
        is_expected_advice: |advice| matches!(advice, Repair::ReadWarnings(_)),
        ..DEFAULT_CASE
    },
    // The advice varies, because the server can start unchanged unless it has been the leader.
    FaultCase {
        description: "the state of one server was generated again",
        oracle_fault: "regenerated",
        is_expected_advice: |_| true,
        ..DEFAULT_CASE
    },
    FaultCase {
        description: "a replacement of state was interrupted",
        edit_state: simulate_interrupted_replacement,
        is_expected_advice: |advice| matches!(advice, Repair::FinishReplacement { .. }),
        ..DEFAULT_CASE
    },
    FaultCase {
        description: "the release cannot read the unsafe head",
        payload_vector: "v4.ssz",
        release: Some("v0.1.0-rc.1"),
        is_expected_advice: |advice| matches!(advice, Repair::ChangeRelease { .. }),
        ..DEFAULT_CASE
    },
];

#[test]
fn advice_repairs_known_faults_and_keeps_blocks_of_quorum() {
    let block_files = ["v3.ssz", "v4.ssz"].map(|vector| (vector, write_chain_file(vector)));
    std::thread::scope(|scope| {
        for (seed, case) in CASES.iter().enumerate() {
            let (_, blocks_file) = block_files
                .iter()
                .find(|(vector, _)| *vector == case.payload_vector)
                .unwrap();
            scope.spawn(move || assert_advice_repairs(case, seed, blocks_file));
        }
    });
}

/// Breaks a new cluster as `case` describes, follows the advice, and boots the result.
fn assert_advice_repairs(case: &FaultCase, seed: usize, blocks_file: &Path) {
    let description = case.description;
    let work_dir = tempfile::tempdir().unwrap();
    let state_dir = work_dir.path().join("state");

    // Run a cluster, and break it.
    let mut oracle = HistoryOracle::new(RAFT_VERSION, blocks_file);
    let history = oracle.create_history(
        &json!({"dir": state_dir, "seed": seed, "servers": 3, "damage": case.oracle_fault}),
    );
    (case.edit_state)(&state_dir);
    let expected_head = quorum_head_number(&state_dir);

    // Check the kind of advice through the library.
    let release = case.release.map(|name| name.parse().unwrap());
    let advice = repair(&verify(&state_dir, release, &()).unwrap());
    assert!(
        (case.is_expected_advice)(&advice),
        "{description}: {advice:?}"
    );

    // Follow the steps that the binary prints.
    let flags = case
        .release
        .map(|name| format!("--for {name}"))
        .unwrap_or_default();
    let mut operator = Operator::new(work_dir.path());
    let result = operator.follow_advice(&format!(
        "op-conductor-init verify --state-dir state {flags}"
    ));
    assert!(
        result.is_ok(),
        "{description}: {result:?}, {:#?}",
        operator.transcript
    );

    // Boot the repaired cluster.
    let mut orders = operator.boot_orders;
    orders.push(json!({ "start": servers_with_directory(&state_dir, &history) }));
    let boot = oracle
        .send_request(&json!({"dir": state_dir, "boot": history, "orders": orders}))
        .unwrap_or_else(|| panic!("{description}: crashed"));

    let context = format!("{description}: {boot:#}, {orders:?}, {history:#}");
    assert_eq!(boot["refused"], json!({}), "{context}");
    assert_eq!(boot["stuck"], false, "{context}");
    assert_eq!(boot["apart"], json!([]), "{context}");
    assert!(
        boot["head"].as_u64().unwrap() >= expected_head,
        "{expected_head}: {context}"
    );
    assert!(expected_head > 0, "{context}");
}

/// Returns the highest block number that two of the three servers have stored. If only one server
/// has a block, returns that server's number.
fn quorum_head_number(state_dir: &Path) -> u64 {
    let mut heads: Vec<u64> = ["n1", "n2", "n3"]
        .into_iter()
        .filter_map(|id| stored_head_number(state_dir, id))
        .collect();
    heads.sort_unstable_by(|a, b| b.cmp(a));
    heads.get(1).or(heads.first()).copied().unwrap_or(0)
}

fn needs_no_repair(advice: &Repair) -> bool {
    matches!(advice, Repair::NotNeeded { .. } | Repair::ReadWarnings(_))
}

fn needs_recovery(advice: &Repair) -> bool {
    matches!(
        advice,
        Repair::Recover(QuorumLoss {
            may_run_elsewhere: false,
            ..
        })
    )
}

fn truncate_two_logs(state_dir: &Path) {
    for id in ["n1", "n3"] {
        fs::write(state_dir.join(id).join("raft-log.db"), "").unwrap();
    }
}

/// Creates the files that remain if the host crashes while n1 and n2 are replaced with copies,
/// after the first of the two swaps.
fn simulate_interrupted_replacement(state_dir: &Path) {
    let staging_dir = state_dir.join(".op-conductor-init-half");
    let new_dir = staging_dir.join("new");
    let old_dir = staging_dir.join("old");
    fs::create_dir_all(&new_dir).unwrap();
    fs::create_dir_all(&old_dir).unwrap();
    fs::set_permissions(&staging_dir, fs::Permissions::from_mode(0o700)).unwrap();

    // Stage a copy of both servers.
    let mut entries = Vec::new();
    for id in ["n1", "n2"] {
        let original = state_dir.join(id);
        let copy = new_dir.join(id);
        let status = Command::new("cp")
            .arg("-a")
            .args([&original, &copy])
            .status()
            .unwrap();
        assert!(status.success());
        entries.push(
            json!({"name": id, "new": journal_identity(&copy), "old": journal_identity(&original)}),
        );
    }

    // Swap only the first server.
    fs::rename(state_dir.join("n1"), old_dir.join("n1")).unwrap();
    fs::rename(new_dir.join("n1"), state_dir.join("n1")).unwrap();
    let journal = json!({"version": 1, "replaced": ".replaced-1", "entries": entries});
    fs::write(staging_dir.join("journal.json"), journal.to_string()).unwrap();
}
