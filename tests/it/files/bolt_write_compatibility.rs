//! The bolt writer produces the same bytes as bbolt. These tests use recorded hashes, so they need
//! no Go; tests/oracle compares many more files.

use ring::digest::{SHA256, digest};

use crate::common::hex;
use crate::common::put_sequence::PutSequence;

/// The seed of each put sequence, and the SHA-256 of the file that bbolt 1.3.6 wrote for it.
const BBOLT_HASHES: [(u64, &str); 12] = [
    (
        105,
        "bfd59ee32aeb8c72dd1fa59a1dc31943a3e34ad5dc31e6c7654080d1aa5316ae",
    ),
    (
        109,
        "79f635b7b5ca7470aba71c284b5e2220842e932491f45d3c3cfe5c57c4837b70",
    ),
    (
        115,
        "63e06d9032ef2e3b5702dcd5f8eb2f1ea8e1580fd2a67b2a800a2b11a02d4945",
    ),
    (
        129,
        "0e6ab3a39548acec1764924597b213f796f9b9cc5cd8f9cf21ad720510a156aa",
    ),
    (
        149,
        "f58d4d676b95ff8d60328ed21cc21444d24b5456f9e8ca4dd6a8b743dcb7502e",
    ),
    (
        159,
        "46113630fc65ad5c4169089f13a5f94547180baa4bef6041ae98f29657361787",
    ),
    (
        189,
        "9aa2046c78f1855a012bea378f3b21346f5bc5001ccfb84cdf6795bf6deb0d4d",
    ),
    (
        195,
        "be2ffceb3c50c1ff6b4bee89760af97bc5e5d70668ce4f044624d0680249a1df",
    ),
    (
        204,
        "94a8e5d1bd23358a1060c6d895418e08a14fba649040e656480a8cd541aa20c0",
    ),
    (
        222,
        "64e0ebc9d7451ea784318680ccaf13049a50feb000c8a0e8ef7162bbb7a6f62a",
    ),
    (
        244,
        "414c1ac1e1775977569c1e585ba48d1e2fdab89474ef10f558a2ce1a4b4d75e4",
    ),
    (
        247,
        "70a4b699147e0c29d600dc417b835d69826f2ca68d2b2fd765b0334dc6f51693",
    ),
];

#[test]
fn random_puts_produce_the_same_bytes_as_bbolt() {
    for (seed, expected_hash) in BBOLT_HASHES {
        assert_eq!(
            hex(digest(&SHA256, &PutSequence::random(seed).write_store()).as_ref()),
            expected_hash,
            "seed {seed}"
        );
    }
}

/// The expected value is the SHA-256 of the concatenated hashes of the files.
#[test]
fn full_pages_and_growing_files_match_bbolt() {
    let hashes: Vec<u8> = PutSequence::edge_cases()
        .iter()
        .flat_map(|sequence| digest(&SHA256, &sequence.write_store()).as_ref().to_vec())
        .collect();
    assert_eq!(
        hex(digest(&SHA256, &hashes).as_ref()),
        "857e3acb18cf4bbb7a48626b4f04b94199dd156be2278e2d2da8dc6b4e8c87d8"
    );
}
