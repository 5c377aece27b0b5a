//! A scripted op-node with its execution client, and tests of how their responses are read.

use std::fs::File;
use std::ops::RangeInclusive;
use std::path::Path;

use serde_json::json;
use tempfile::TempDir;

use super::*;
use crate::bolt::BulkWriter;
use crate::http_server::{Response, serve};
use crate::payload::Version;
use crate::raft::codec::encode_log;
use crate::raft::{Index, LOG_FILE, LOGS_BUCKET, Log, LogType, Term};
use crate::replay::tests::info;
use crate::replay::{ClusterSource, Replay};
use crate::state::raft_chain::RaftChain;
use crate::state::raft_chain::tests::{block, encode};
use crate::status::observe::{ClusterAccess, NamedCluster};

/// The block number of an op-node that reports no head.
pub(crate) const NO_HEAD: u64 = 0;
pub(crate) const POST: &str = "admin_postUnsafePayload";
pub(crate) const RESET: &str = "admin_resetDerivationPipeline";
/// This limit only ends a test that would otherwise hang.
const TIMEOUT: Duration = Duration::from_secs(180);

/// The state of an op-node and its client. Each reports its heads in order, and repeats the last.
#[derive(Default)]
pub(crate) struct MockNode {
    pub client_heads: Vec<u64>,
    pub op_node_heads: Vec<u64>,
    pub is_sequencing: bool,
    pub hangs_on_post: bool,
    pub posted: Vec<u64>,
    pub reset_count: usize,
}

impl MockNode {
    pub(crate) fn move_to(&mut self, number: u64) {
        self.client_heads = vec![number];
        self.op_node_heads = vec![number];
    }

    fn record(&mut self, method: &str, params: &Value) {
        match method {
            POST => self
                .posted
                .push(parse_number(&params[0]["executionPayload"]["blockNumber"])),
            RESET => self.reset_count += 1,
            _ => {}
        }
    }

    fn respond(&mut self, method: &str, params: &Value) -> Value {
        match method {
            "optimism_syncStatus" => match next_head(&mut self.op_node_heads) {
                NO_HEAD => json!({"unsafe_l2": BlockInfo::default()}),
                number => json!({"unsafe_l2": info(block(number))}),
            },
            "admin_sequencerActive" => json!(self.is_sequencing),
            "eth_syncing" => json!(false),
            "eth_getBlockByNumber" if params[0] == "latest" => {
                execution_block(next_head(&mut self.client_heads))
            }
            "eth_getBlockByNumber" if parse_number(&params[0]) <= self.client_heads[0] => {
                execution_block(parse_number(&params[0]))
            }
            _ => Value::Null,
        }
    }
}

fn next_head(heads: &mut Vec<u64>) -> u64 {
    if heads.len() > 1 {
        heads.remove(0)
    } else {
        heads[0]
    }
}

fn parse_number(quantity: &Value) -> u64 {
    u64::from_str_radix(&quantity.as_str().unwrap()[2..], 16).unwrap()
}

fn execution_block(number: u64) -> Value {
    json!({
        "number": format!("{number:#x}"),
        "hash": block(number).hash,
        "timestamp": format!("{:#x}", block(number).timestamp),
    })
}

/// A replay of the blocks 1 to 9 to a [`MockNode`]. No member of the cluster is known.
pub(crate) struct MockReplay {
    pub replay: Replay,
    node: Arc<Mutex<MockNode>>,
    dir: TempDir,
}

impl MockReplay {
    pub(crate) fn new(client_heads: &[u64], op_node_heads: &[u64]) -> MockReplay {
        MockReplay::with_hook(client_heads, op_node_heads, |_, _| {})
    }

    /// Creates a replay whose node passes each method to `hook` before it responds.
    pub(crate) fn with_hook(
        client_heads: &[u64],
        op_node_heads: &[u64],
        hook: impl FnMut(&mut MockNode, &str) + Send + 'static,
    ) -> MockReplay {
        let node = Arc::new(Mutex::new(MockNode {
            client_heads: client_heads.to_vec(),
            op_node_heads: op_node_heads.to_vec(),
            ..MockNode::default()
        }));
        let served_node = Arc::clone(&node);
        let hook = Mutex::new(hook);
        let server = serve(move |request| {
            let mut node = served_node.lock().unwrap();
            if node.hangs_on_post && request.json()["method"] == POST {
                return Response::Hang;
            }
            Response::json_rpc(request, |method, params| {
                node.record(method, params);
                hook.lock().unwrap()(&mut node, method);
                Ok(node.respond(method, params))
            })
        });

        let dir = tempfile::tempdir().unwrap();
        write_postable_log(dir.path(), 1..=9);
        let replay = Replay {
            server_dir: dir.path().to_owned(),
            saved_dir: None,
            node: node_at(server.port()),
            cluster: ClusterSource::new(ClusterAccess::Named(NamedCluster::default())),
            timeout: TIMEOUT,
        };
        MockReplay { replay, node, dir }
    }

    pub(crate) fn replace_log(&self, numbers: RangeInclusive<u64>) {
        write_postable_log(self.dir.path(), numbers);
    }

    pub(crate) fn chain(&self) -> RaftChain {
        self.replay.read_chain().unwrap().unwrap()
    }

    pub(crate) fn node(&self) -> MutexGuard<'_, MockNode> {
        self.node.lock().unwrap()
    }
}

fn node_at(port: u16) -> L2Node {
    let address = RpcAddress::new("127.0.0.1", port);
    L2Node::new(address.clone(), address, None)
}

/// Writes a log of empty V3 envelopes, because earlier versions cannot be posted.
fn write_postable_log(dir: &Path, numbers: RangeInclusive<u64>) {
    let mut writer = BulkWriter::new(File::create(dir.join(LOG_FILE)).unwrap(), 4096).unwrap();
    let mut bucket = writer.bucket(LOGS_BUCKET, 0).unwrap();
    for (index, number) in (1..).map(Index).zip(numbers) {
        let mut envelope = encode(&block(number));
        envelope.resize(560, 0);
        // The extra data, the transactions and the withdrawals all begin after the fixed part.
        for offset in [468, 536, 540] {
            envelope[offset..][..4].copy_from_slice(&Version::V3.fixed_len().to_le_bytes());
        }
        let entry = Log::new(index, Term(1), LogType::Command, Some(envelope.into()));
        let mut value = Vec::new();
        encode_log(&entry, &mut value);
        bucket.push(&index.to_key(), &value).unwrap();
    }
    bucket.finish().unwrap();
    writer.finish().unwrap();
}

/// Returns a node that gives the same result to every call.
fn node_with_result(result: Value) -> L2Node {
    node_at(serve(move |request| Response::json_rpc(request, |_, _| Ok(result.clone()))).port())
}

#[test]
fn sync_of_the_client_is_unknown_unless_it_is_reported() {
    for is_syncing in [Some(true), Some(false), None] {
        assert_eq!(
            node_with_result(json!(is_syncing)).is_client_syncing(),
            is_syncing
        );
    }
}

#[test]
fn sequencer_whose_state_cannot_be_read_is_not_taken_for_stopped() {
    let node = node_with_result(json!({"unsafe_l2": info(block(4))}));
    assert_eq!(
        node.op_node_state(),
        Err(Obstacle::OpNodeDown(NoResponse::InvalidResponse))
    );
}

#[test]
fn repeated_or_newly_imported_head_is_no_block_without_state() {
    for number in [4, 5] {
        let node = node_with_result(execution_block(number));
        assert!(!node.has_block_without_state(&info(block(4))), "{number}");
    }
}
