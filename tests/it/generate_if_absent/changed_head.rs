//! The file of `--unsafe-head` changes after the state was generated.

use serde_json::json;

use super::{Volume, read_files};
use crate::common::state::V3_PAYLOAD_PATH;

const BLOCK_101_PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v4.ssz");

#[test]
fn unused_state_without_the_block_is_kept_with_a_warning() {
    for (id, first_flags) in [("b", &["--unsafe-head", V3_PAYLOAD_PATH][..]), ("a", &[])] {
        let volume = Volume::new();
        volume.generate(first_flags);
        let files = read_files(&volume.data());
        assert_eq!(volume.start_json(id, first_flags)["notes"], json!([]));

        let output = volume.start_json(id, &["--first-start", "--unsafe-head", BLOCK_101_PATH]);
        assert_eq!(output["outcome"], "kept");
        assert!(
            output["notes"].to_string().contains("block 101"),
            "{output}"
        );
        volume
            .start(id, &["--quiet", "--unsafe-head", BLOCK_101_PATH])
            .expect_exit(0)
            .expect_in_stderr("block 101");
        assert!(read_files(&volume.data()) == files);
    }
}

#[test]
fn initial_leader_does_not_start_behind_the_file_even_if_no_client_answers() {
    let volume = Volume::new();
    volume.generate(&["--unsafe-head", V3_PAYLOAD_PATH]);
    volume
        .start("a", &["--unsafe-head", BLOCK_101_PATH])
        .expect_exit(1)
        .expect_in_stderr("GUARD-004");

    let ahead = Volume::new();
    ahead.generate(&["--unsafe-head", BLOCK_101_PATH]);
    ahead
        .start("a", &["--unsafe-head", V3_PAYLOAD_PATH])
        .expect_exit(0);
}

#[test]
fn used_state_is_not_compared_with_the_file() {
    let volume = Volume::new();
    volume.add_used_member("a");
    let output = volume.start_json("a", &["--unsafe-head", BLOCK_101_PATH]);
    assert_eq!(output["notes"], json!([]));
}

#[test]
fn missing_file_is_named_and_does_not_prevent_the_start() {
    let volume = Volume::new();
    volume.generate(&["--unsafe-head", V3_PAYLOAD_PATH]);
    volume
        .start("a", &["--unsafe-head", "missing.json"])
        .expect_exit(0)
        .expect_in_stderr("missing.json");
}
