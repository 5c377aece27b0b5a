//! Runs op-batcher, which posts the blocks of the active sequencer to the L1.

use serde_json::{Value, json};

use super::{Devnet, SERVERS, rpc, split_flags};

/// The `batcherAddr` of oracle/stack/rollup.json.
const ADDRESS: &str = "0x3c44cdddb6a900fa2b585dd299e03d12fa4293bc";
/// This key is public. It belongs to the third account of most test chains.
const PRIVATE_KEY: &str = "5de4111afa1a4b94908f83103eb1f1706367c2e68ca870fc3fb9a804cdab365a";

/// Returns the genesis of the L1 with a balance for op-batcher.
pub(super) fn fund_account(l1_genesis: &[u8]) -> String {
    let mut genesis: Value = serde_json::from_slice(l1_genesis).unwrap();
    genesis["alloc"][ADDRESS] = json!({"balance": "0xffffffffffffffffff"});
    genesis.to_string()
}

impl Devnet {
    /// Starts op-batcher on the host of the L1. It exits if no sequencer is active.
    pub(crate) fn start_batcher(&mut self) {
        let host = self.l1_host();
        let l1_url = rpc::execution_url(&host);
        let clients = SERVERS.map(|server| self.execution_url(server)).join(",");
        let nodes = SERVERS.map(|server| self.node_url(server)).join(",");
        // The L1 has no beacon node for blobs, and the clients have no `miner` API for throttling.
        let flags = format!(
            "--l1-eth-rpc={l1_url} --l2-eth-rpc={clients} --rollup-rpc={nodes} \
             --private-key={PRIVATE_KEY} --rpc.addr={host} --rpc.port=8548 \
             --data-availability-type=calldata --throttle.unsafe-da-bytes-lower-threshold=0 \
             --max-channel-duration=3 --poll-interval=2s --num-confirmations=1 \
             --txmgr.receipt-query-interval=2s"
        );
        self.start_program(&host, "op-batcher", &split_flags(&flags));
    }
}
