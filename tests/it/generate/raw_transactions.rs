//! The unsafe head of a fork of the OP Stack, whose transactions cannot be encoded from their JSON.

use op_conductor_init::head::{BlockId, Endpoint, Source, load};
use serde_json::{Value, json};

use crate::common::command::run;
use crate::common::temp_dir;
use crate::fixtures::execution_client::start_rpc_server;

const BLOCK: &str = include_str!("../../vectors/payload/v4-3-txs.block.json");
const PAYLOAD: &str = include_str!("../../vectors/payload/v4-3-txs.engine.json");
const SSZ: &[u8] = include_bytes!("../../vectors/payload/v4-3-txs.ssz");

const BY_HASH: &str = "eth_getRawTransactionByHash";
const BY_POSITION: &str = "eth_getRawTransactionByBlockHashAndIndex";
/// The position of the transaction that the tests change.
const CHANGED: usize = 1;

/// Returns the block with one field of a transaction replaced.
fn block_with(field: &str, value: Value) -> Value {
    let mut block: Value = serde_json::from_str(BLOCK).unwrap();
    block["transactions"][CHANGED][field] = value;
    block
}

/// Returns variants of the block with an unknown type, a missing field and a mismatching encoding.
fn unencodable_blocks() -> [Value; 3] {
    [
        block_with("type", json!("0x7b")),
        block_with("gas", Value::Null),
        block_with("input", json!("0xabcdef")),
    ]
}

/// Starts a client at `block` that responds to a request for the changed transaction only if it
/// uses `method`, with the bytes of the transaction at `served_index`.
fn start_client(block: Value, method: &'static str, served_index: usize) -> String {
    let payload: Value = serde_json::from_str(PAYLOAD).unwrap();
    let expected_params = if method == BY_HASH {
        json!([block["transactions"][CHANGED]["hash"]])
    } else {
        json!([block["hash"], "0x1"])
    };
    start_rpc_server(move |call| {
        if call["method"] == "eth_getBlockByNumber" {
            block.clone()
        } else if call["method"] == method && call["params"] == expected_params {
            payload["executionPayload"]["transactions"][served_index].clone()
        } else {
            Value::Null
        }
    })
}

fn load_bytes(url: &str, check_hash: bool) -> Vec<u8> {
    let source = Source::Rpc(Endpoint::new(url, []).unwrap(), BlockId::Latest);
    load(&source, check_hash).unwrap().bytes
}

/// Asserts that `generate` refuses a source with and without `--no-hash-check`, and does not
/// suggest that flag.
fn assert_refused(flag: &str, source: &str) {
    let command = [
        "generate",
        "--dry-run",
        "--nodes=a:1",
        "--server-ids=a",
        "--initial-leader=a",
        flag,
        source,
    ];
    for extra_args in [&[][..], &["--no-hash-check"]] {
        let stderr = run(&[&command[..], extra_args].concat())
            .expect_exit(2)
            .stderr;
        assert!(
            stderr.contains("transaction 1 ") && stderr.contains("hint: "),
            "{stderr}"
        );
        assert!(!stderr.contains("--no-hash-check"), "{stderr}");
    }
}

#[test]
fn transaction_that_cannot_be_encoded_is_fetched_from_the_client() {
    for block in unencodable_blocks() {
        for method in [BY_HASH, BY_POSITION] {
            let url = start_client(block.clone(), method, CHANGED);
            assert_eq!(load_bytes(&url, true), SSZ, "{method}");
            assert_eq!(load_bytes(&url, false), SSZ, "{method}");
        }
    }
}

#[test]
fn block_is_refused_if_the_raw_transaction_is_wrong_or_unavailable() {
    for block in unencodable_blocks() {
        assert_refused(
            "--execution-rpc",
            &start_client(block.clone(), BY_HASH, CHANGED + 1),
        );
        assert_refused("--execution-rpc", &start_client(block, "none", CHANGED));
    }
}

#[test]
fn file_with_a_transaction_that_cannot_be_encoded_is_refused() {
    let dir = temp_dir();
    let path = dir.path().join("block.json");
    for block in unencodable_blocks() {
        std::fs::write(&path, block.to_string()).unwrap();
        assert_refused("--unsafe-head", path.to_str().unwrap());
    }
}

#[test]
fn matching_block_hash_makes_the_raw_transaction_unnecessary() {
    let block = block_with("hash", json!(format!("0x{}", "ab".repeat(32))));
    assert_eq!(load_bytes(&start_client(block, "none", CHANGED), true), SSZ);
}
