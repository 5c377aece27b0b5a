//! The command-line arguments of op-geth and op-node, for use in containers and in local processes.

use crate::gate::{RPC_PORT, owned_arguments};

/// The libp2p peer ids for the private keys 1, 2, 3 and so on, with which op-nodes connect to each
/// other. (go-libp2p core/peer/peer.go IDFromPublicKey)
const PEER_IDS: [&str; 9] = [
    "16Uiu2HAm3cuhhRL2msUuLF62KRSfneFDx94RsuouyW25Ho42cFMq",
    "16Uiu2HAm8kegYGp6XeybmZAuNcnLosyjsRwZ44yLgfEuqLqYL9zt",
    "16Uiu2HAmCCQRbp36trRMKRjqhRv1GAD7i1Epty3q2LiutAYCJ1oN",
    "16Uiu2HAmAowhhPoBqzAHDku9VgUyLwpuRuiPNgSRecikRdpy6ERg",
    "16Uiu2HAkxdGqo2m2nDKxPzDTFA1PffivVhgz3Q5tyFeonKSrQaXm",
    "16Uiu2HAmVtCxXjeLGxJGHndHw1xTqmDgZzkakJuneeznNvM3ESG5",
    "16Uiu2HAm1fhUHVvN1bgmoMk8tKcwvvookmM6CB5syhMWWJZAb7dV",
    "16Uiu2HAkxbApXyjgoLJXg3kSAq7U8VLTAHPa7Aw94bymmxLeWjtL",
    "16Uiu2HAmQHeRkhryRnqrQUDeTtWrvCnLtSGPikXFasuM6t8B3RHo",
];
/// The maximum number of servers on the real stack.
pub(crate) const MAX_SERVERS: usize = PEER_IDS.len();
/// The private key that signs gossiped blocks. op-node reads the matching address from the L1,
/// whose genesis contains it. (op-node/node/runcfg/runtime_config.go)
const BLOCK_SIGNER_KEY: &str = "ac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80";
/// A bootnode that does not exist. Without any, op-node resolves the public bootnodes, which fails
/// on an isolated network.
const DUMMY_BOOTNODE: &str = "enode://25c99a6354c683cfcadd25d33495571c2f392afaf8313bae5bdc17cb22bbc06dc30b0b824ba84054b775c010f2388b2f2b2a59ff5e160282de82ecf5491999bf@127.0.0.1:9";

const L1_CHAIN_ID: u64 = 900;
const L2_CHAIN_ID: u64 = 901;
const ENGINE_PORT: u16 = 8551;
const OP_NODE_P2P_PORT: u16 = 9222;

/// The addresses and directories of one op-geth or op-node, from which its arguments are derived.
#[derive(Debug, Clone, Copy)]
pub struct StackConfig<'a> {
    /// The IP address on which the program listens.
    pub listen: &'a str,
    /// The directory that contains `l1.json`, `l2.json`, `rollup.json` and `jwt`.
    pub files: &'a str,
    /// The directory of op-geth's database.
    pub data: &'a str,
    /// The port on which op-geth accepts peers, on all addresses.
    pub peer_port: u16,
}

impl StackConfig<'_> {
    /// Returns the arguments of the op-geth that produces the L1's blocks. `geth init` must have
    /// initialized its data directory.
    pub fn l1_arguments(&self) -> Vec<String> {
        let mut arguments = self.common_geth_arguments(L1_CHAIN_ID);
        arguments.extend(owned_arguments(&[
            "--dev",
            "--dev.period=2",
            // If the L1 misses the signal that its block is built, a rebuild sends another. By
            // default, none comes before the builder stops. (op-geth miner/payload_building.go)
            "--miner.recommit=200ms",
            "--maxpeers=0",
            "--port=0",
        ]));
        arguments
    }

    /// Returns the arguments of an execution client of the L2.
    pub fn execution_client_arguments(&self) -> Vec<String> {
        let StackConfig {
            files, peer_port, ..
        } = self;
        let mut arguments = self.common_geth_arguments(L2_CHAIN_ID);
        arguments.extend([
            "--syncmode=full".to_owned(),
            "--maxpeers=9".to_owned(),
            "--authrpc.vhosts=*".to_owned(),
            format!("--override.genesis={files}/l2.json"),
            format!("--authrpc.port={ENGINE_PORT}"),
            format!("--authrpc.jwtsecret={files}/jwt"),
            format!("--port={peer_port}"),
        ]);
        arguments
    }

    /// Returns the arguments that the op-geths of the L1 and of the L2 share.
    fn common_geth_arguments(&self, chain_id: u64) -> Vec<String> {
        let mut arguments = owned_arguments(&[
            "--state.scheme=hash",
            "--gcmode=archive",
            "--cache=32",
            // Event logs are never queried, and indexing them is a third of op-geth's work.
            "--history.logs.disable",
            "--http",
            "--http.vhosts=*",
            "--http.api=eth,net,web3,admin",
            "--ipcdisable",
            "--nodiscover",
            "--nat=none",
        ]);
        arguments.extend([
            format!("--datadir={}", self.data),
            format!("--networkid={chain_id}"),
            format!("--http.addr={}", self.listen),
            format!("--authrpc.addr={}", self.listen),
            format!("--http.port={RPC_PORT}"),
        ]);
        arguments
    }

    /// Returns the arguments of the op-node at position `index` in `peers`.
    ///
    /// `peers` lists the hosts of all op-nodes as multiaddresses, such as `/dns4/op-node-1`.
    /// `client_host` is the host of this op-node's execution client.
    pub fn op_node_arguments(
        &self,
        index: usize,
        peers: &[String],
        l1_url: &str,
        client_host: &str,
    ) -> Vec<String> {
        let StackConfig { listen, files, .. } = self;
        let mut arguments = vec![
            format!("--l1={l1_url}"),
            format!("--l2=http://{client_host}:{ENGINE_PORT}"),
            format!("--l2.jwt-secret={files}/jwt"),
            format!("--rollup.config={files}/rollup.json"),
            format!("--rollup.l1-chain-config={files}/l1.json"),
            format!("--rpc.addr={listen}"),
            format!("--p2p.listen.ip={listen}"),
            format!("--p2p.listen.tcp={OP_NODE_P2P_PORT}"),
            format!("--p2p.bootnodes={DUMMY_BOOTNODE}"),
            format!("--p2p.priv.raw={:064x}", index + 1),
            format!("--p2p.sequencer.key={BLOCK_SIGNER_KEY}"),
        ];
        let static_peers = other_peer_addresses(index, peers);
        if !static_peers.is_empty() {
            arguments.push(format!("--p2p.static={}", static_peers.join(",")));
        }
        arguments.extend(owned_arguments(&[
            "--l1.trustrpc",
            "--l1.rpckind=standard",
            "--l1.beacon.ignore",
            "--l1.http-poll-interval=1s",
            "--sequencer.enabled",
            "--sequencer.l1-confs=0",
            "--verifier.l1-confs=0",
            "--rpc.enable-admin",
            "--p2p.listen.udp=0",
            "--p2p.no-discovery",
            "--p2p.peerstore.path=memory",
            "--p2p.discovery.path=memory",
            "--log.format=logfmt",
        ]));
        arguments
    }
}

/// Returns the full multiaddresses of all op-nodes in `peers`, except for the one at `own_index`.
fn other_peer_addresses(own_index: usize, peers: &[String]) -> Vec<String> {
    let mut addresses = Vec::new();
    for (index, (host, peer_id)) in peers.iter().zip(PEER_IDS).enumerate() {
        if index != own_index {
            addresses.push(format!("{host}/tcp/{OP_NODE_P2P_PORT}/p2p/{peer_id}"));
        }
    }
    addresses
}
