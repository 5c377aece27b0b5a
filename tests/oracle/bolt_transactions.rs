//! Tests that random sequences of put transactions produce the same bytes as in bbolt 1.3.6, which
//! op-conductor v0.9.4 uses.
//!
//! The environment variables `PUTS_COUNT` and `PUTS_SEED` set the number of sequences and the first
//! seed.

use op_conductor_init::bolt::check;
use ring::digest::{SHA256, digest};
use serde_json::Value;

use crate::common::put_sequence::PutSequence;
use crate::common::{env_number, hex, query_oracle};

/// Limits the number of files that are on disk at the same time.
const BATCH_LEN: usize = 25;

#[test]
fn random_puts_produce_the_same_bytes_as_bbolt() {
    let count = env_number("PUTS_COUNT", 300);
    let first_seed = env_number("PUTS_SEED", 1);
    println!(
        "{count} sequences, seeds {first_seed}..={}",
        first_seed + count - 1
    );
    let dir = tempfile::tempdir().unwrap();
    let sequences: Vec<PutSequence> = (first_seed..first_seed + count)
        .map(PutSequence::random)
        .chain(PutSequence::edge_cases())
        .collect();

    for batch in sequences.chunks(BATCH_LEN) {
        let mut files = Vec::new();
        let mut requests = Vec::new();
        for sequence in batch {
            let path = dir.path().join(format!("{}.db", sequence.seed));
            let file = path.to_str().unwrap();
            requests.push(sequence.to_oracle_input(file).to_string());
            files.push(file.to_owned());
        }

        let responses = query_oracle(&["puts"], "1.7.3", &requests);
        assert_eq!(
            responses.len(),
            batch.len(),
            "expected one response per sequence"
        );
        for (sequence, response) in batch.iter().zip(&responses) {
            assert_our_file_matches(sequence, response);
        }

        assert_bbolt_check_passes(&files);
        for file in &files {
            std::fs::remove_file(file).unwrap();
        }
    }
}

/// Asserts that our writer turns `sequence` into a valid file with the size and hash that the
/// oracle reported.
fn assert_our_file_matches(sequence: &PutSequence, oracle_response: &Value) {
    let bytes = sequence.write_store();
    let label = format!("seed {} (page size {})", sequence.seed, sequence.page_size);
    assert_eq!(
        oracle_response["size"],
        bytes.len(),
        "{label}: length of the file"
    );
    assert_eq!(
        oracle_response["sha256"],
        hex(digest(&SHA256, &bytes).as_ref()),
        "{label}: sha256 of the file"
    );
    assert_eq!(
        check(bytes.as_slice()).unwrap().problems,
        [],
        "{label}: our consistency check"
    );
}

/// Asserts that the consistency check of bbolt 1.4.3 accepts all `files`.
fn assert_bbolt_check_passes(files: &[String]) {
    let mut args = vec!["check"];
    args.extend(files.iter().map(String::as_str));
    for result in query_oracle(&args, "1.8.0", &[]) {
        assert_eq!(result["ok"], true, "bbolt check: {result}");
    }
}
