//! Arguments of op-geth and op-node, wherever they run.

use crate::gate::RPC_PORT;

/// libp2p's ids of the private keys 1, 2, 3 and so on, by which op-nodes find each other.
/// (go-libp2p core/peer/peer.go IDFromPublicKey)
const PEERS: [&str; 9] = [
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
/// The most servers that a chain can have.
pub const MAX_SERVERS: usize = PEERS.len();
/// Signs blocks on their way between op-nodes. Its address is in the genesis of the L1, where
/// op-node looks for it. (op-node/node/runcfg/runtime_config.go)
const SIGNER: &str = "ac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80";
/// Nobody is there. Without one, op-node looks up the public ones, which a closed network doesn't
/// let it.
const NO_BOOTNODE: &str = "enode://25c99a6354c683cfcadd25d33495571c2f392afaf8313bae5bdc17cb22bbc06dc30b0b824ba84054b775c010f2388b2f2b2a59ff5e160282de82ecf5491999bf@127.0.0.1:9";

const ENGINE_PORT: u16 = 8551;
const P2P_PORT: u16 = 9222;

/// Address that a program listens on, and the directories of its files.
#[derive(Debug, Clone, Copy)]
pub struct Place<'a> {
    /// Address that it listens on.
    pub listen: &'a str,
    /// Directory that has `l1.json`, `l2.json`, `rollup.json` and `jwt`.
    pub files: &'a str,
    /// Directory of an op-geth's database.
    pub data: &'a str,
    /// Port for other op-geths, on all addresses.
    pub peer_port: u16,
}

impl Place<'_> {
    /// Arguments of the op-geth that makes the blocks of the L1 by itself, in a directory that
    /// `geth init` has made.
    pub fn l1(&self) -> Vec<String> {
        let mut arguments = self.geth(900);
        arguments
            .extend(["--dev", "--dev.period=2", "--maxpeers=0", "--port=0"].map(str::to_owned));
        arguments
    }

    /// Arguments of an execution client.
    pub fn client(&self) -> Vec<String> {
        let Place {
            files, peer_port, ..
        } = self;
        let mut arguments = self.geth(901);
        arguments
            .extend(["--syncmode=full", "--maxpeers=9", "--authrpc.vhosts=*"].map(str::to_owned));
        arguments.extend([
            format!("--override.genesis={files}/l2.json"),
            format!("--authrpc.port={ENGINE_PORT}"),
            format!("--authrpc.jwtsecret={files}/jwt"),
            format!("--port={peer_port}"),
        ]);
        arguments
    }

    fn geth(&self, network: u64) -> Vec<String> {
        let common = [
            "--state.scheme=hash",
            "--gcmode=archive",
            "--cache=32",
            // Nobody searches its logs, and their index is a third of its work.
            "--history.logs.disable",
            "--http",
            "--http.vhosts=*",
            "--http.api=eth,net,web3,admin",
            "--ipcdisable",
            "--nodiscover",
            "--nat=none",
        ];
        let own = [
            format!("--datadir={}", self.data),
            format!("--networkid={network}"),
            format!("--http.addr={}", self.listen),
            format!("--authrpc.addr={}", self.listen),
            format!("--http.port={RPC_PORT}"),
        ];
        common.map(str::to_owned).into_iter().chain(own).collect()
    }

    /// Arguments of the op-node with this number, counted from 0, among those at `peers` (such as
    /// `/dns4/op-node-1`). `l1` is a URL, and `client` the host of its execution client.
    pub fn node(&self, number: usize, peers: &[String], l1: &str, client: &str) -> Vec<String> {
        let Place { listen, files, .. } = self;
        let others = peers
            .iter()
            .zip(PEERS)
            .enumerate()
            .filter(|(other, _)| *other != number);
        let others: Vec<String> = others
            .map(|(_, (host, peer))| format!("{host}/tcp/{P2P_PORT}/p2p/{peer}"))
            .collect();
        let mut arguments = vec![
            format!("--l1={l1}"),
            format!("--l2=http://{client}:{ENGINE_PORT}"),
            format!("--l2.jwt-secret={files}/jwt"),
            format!("--rollup.config={files}/rollup.json"),
            format!("--rollup.l1-chain-config={files}/l1.json"),
            format!("--rpc.addr={listen}"),
            format!("--p2p.listen.ip={listen}"),
            format!("--p2p.listen.tcp={P2P_PORT}"),
            format!("--p2p.bootnodes={NO_BOOTNODE}"),
            format!("--p2p.priv.raw={:064x}", number + 1),
            format!("--p2p.sequencer.key={SIGNER}"),
        ];
        if !others.is_empty() {
            arguments.push(format!("--p2p.static={}", others.join(",")));
        }
        arguments.extend(
            [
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
            ]
            .map(str::to_owned),
        );
        arguments
    }
}
