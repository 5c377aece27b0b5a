//! The real stack that can replace the stubs: a small L1, and an execution client and an op-node
//! for each server.
//!
//! All of them are op-geth and op-node of one release, on a new test chain. The state is reseeded
//! with that chain's genesis block, so no block has to be produced before the initial leader starts
//! sequencing.

mod arguments;
mod genesis;
mod geth_rpc;

use futures_util::future::{try_join, try_join_all};
use serde_json::json;

pub(crate) use self::arguments::MAX_SERVERS;
pub use self::arguments::StackConfig;
pub use self::genesis::Genesis;
use self::geth_rpc::{fetch_block, fetch_enode_url, fetch_genesis_hash, fetch_latest_block};
use super::cluster::sequencer_containers::Sequencer;
use super::container::{Container, ContainerSpec, DataDir, Storage};
use super::docker::network::Network;
use super::image::{Image, StackImages};
use super::{Error, OnProgress, RPC_PORT, START_TIMEOUT, owned_arguments, wait_for};
use crate::durable::temp_dir;
use crate::head::UnsafeHead;
use crate::payload::Head;

/// The secret of the Engine API. It can be fixed, because op-node and its execution client are on a
/// private network.
const JWT_SECRET: &[u8] = b"1111111111111111111111111111111111111111111111111111111111111111";
/// The method that is polled to learn whether an op-node has started.
const OP_NODE_READY_METHOD: &str = "optimism_syncStatus";
/// The method that is polled to learn whether an op-geth has started.
const GETH_READY_METHOD: &str = "eth_blockNumber";
/// The port on which execution clients connect to each other.
const GETH_P2P_PORT: u16 = 30303;
/// The configuration of a program in a container, where the files are in the root directory.
const CONTAINER_CONFIG: StackConfig<'_> = StackConfig {
    listen: "0.0.0.0",
    files: "",
    data: "/data",
    peer_port: GETH_P2P_PORT,
};

/// A running test chain.
pub(super) struct TestChain {
    /// One sequencer per op-conductor, in the order of the op-conductors.
    pub sequencers: Vec<Sequencer>,
    /// The block on which the sequencers start.
    pub head: UnsafeHead,
    pub images: StackImages,
}

impl TestChain {
    /// Starts an L1, and a sequencer for each op-conductor that will run at one of
    /// `conductor_hosts`.
    pub(super) async fn start(
        network: &Network,
        conductor_hosts: &[&str],
        progress: OnProgress<'_>,
    ) -> Result<TestChain, Error> {
        let images = Image::real_stack(progress).await?;
        progress(&format!(
            "starting an L1, and {} op-geth and op-node",
            conductor_hosts.len()
        ));

        let genesis = Genesis::now();
        let client_starts = try_join_all(
            conductor_hosts
                .iter()
                .map(|_| start_execution_client(network, &images.op_geth, &genesis)),
        );
        let (l1, clients) =
            try_join(start_l1(network, &images.op_geth, &genesis), client_starts).await?;

        let first_client = clients.first().ok_or_else(missing_execution_client)?;
        let l1_hash = fetch_genesis_hash(&l1).await?;
        let l2_hash = fetch_genesis_hash(first_client).await?;
        let rollup_config = genesis.rollup(&l1_hash, &l2_hash);
        let head = fetch_latest_block(first_client).await?;

        let op_node_setup = OpNodeSetup {
            image: &images.op_node,
            l1_url: l1.url(),
            l1_genesis: &genesis.l1,
            rollup_config: &rollup_config,
        };
        let op_nodes = start_op_nodes(network, &op_node_setup, &clients, conductor_hosts).await?;
        let sequencers = connect_sequencers(op_nodes, clients).await?;

        // op-conductor exits if its op-node does not respond yet.
        try_join_all(
            sequencers
                .iter()
                .map(|sequencer| sequencer.op_node.wait_until_serving(OP_NODE_READY_METHOD)),
        )
        .await?;
        Ok(TestChain {
            sequencers,
            head,
            images,
        })
    }
}

/// Starts an op-geth that produces the L1's blocks in development mode, and waits until it
/// responds.
///
/// That mode only uses a genesis that is already in the data directory, so a separate container
/// runs `geth init` first.
async fn start_l1(network: &Network, image: &Image, genesis: &Genesis) -> Result<Container, Error> {
    let data_dir = temp_dir("gate")?;
    let init_arguments =
        owned_arguments(&["init", "--state.scheme=hash", "--datadir=/data", "/l1.json"]);
    let init_host = network.next_name("l1-genesis");
    let init = Container::start_service(
        network,
        &init_host,
        image,
        init_arguments,
        &[("l1.json", &genesis.l1)],
    )
    .await?;
    wait_for("the genesis of the L1", START_TIMEOUT, || init.exit_code()).await?;
    init.download("/data", data_dir.path()).await?;

    let host = network.next_name("l1");
    let spec = ContainerSpec {
        image,
        arguments: CONTAINER_CONFIG.l1_arguments(),
        host: Some(&host),
        files: &[],
        data_dir: Some(DataDir {
            path: "data",
            storage: Storage::Copy(data_dir.path()),
        }),
    };
    let l1 = Container::start(network, &host, spec).await?;
    l1.wait_until_serving(GETH_READY_METHOD).await?;
    Ok(l1)
}

/// Starts an execution client of the L2, and waits until it responds.
async fn start_execution_client(
    network: &Network,
    image: &Image,
    genesis: &Genesis,
) -> Result<Container, Error> {
    let mut arguments = CONTAINER_CONFIG.execution_client_arguments();
    // No transactions are sent, so gossiping them would only cost time.
    arguments.push("--rollup.disabletxpoolgossip=true".to_owned());
    let files = [("l2.json", genesis.l2.as_slice()), ("jwt", JWT_SECRET)];

    let host = network.next_name("op-geth");
    let client = Container::start_service(network, &host, image, arguments, &files).await?;
    client.wait_until_serving(GETH_READY_METHOD).await?;
    Ok(client)
}

/// The inputs that all op-nodes of a chain share.
struct OpNodeSetup<'a> {
    image: &'a Image,
    l1_url: String,
    l1_genesis: &'a [u8],
    rollup_config: &'a [u8],
}

/// Starts an op-node for each pair of an execution client and an op-conductor, all concurrently.
/// Their sequencers are stopped.
async fn start_op_nodes(
    network: &Network,
    setup: &OpNodeSetup<'_>,
    clients: &[Container],
    conductor_hosts: &[&str],
) -> Result<Vec<Container>, Error> {
    let hosts: Vec<String> = conductor_hosts
        .iter()
        .map(|_| network.next_name("op-node"))
        .collect();
    let peers: Vec<String> = hosts.iter().map(|host| format!("/dns4/{host}")).collect();
    let files = [
        ("rollup.json", setup.rollup_config),
        ("l1.json", setup.l1_genesis),
        ("jwt", JWT_SECRET),
    ];

    let mut starts = Vec::new();
    for (index, (client, conductor_host)) in clients.iter().zip(conductor_hosts).enumerate() {
        let mut arguments =
            CONTAINER_CONFIG.op_node_arguments(index, &peers, &setup.l1_url, &client.host);
        arguments.extend([
            format!("--rpc.port={RPC_PORT}"),
            format!("--conductor.rpc=http://{conductor_host}:{RPC_PORT}"),
            "--sequencer.stopped".to_owned(),
            "--conductor.enabled".to_owned(),
            // Block times count from the genesis, so the first blocks are as old as the start was
            // slow. By default, op-node rejects gossip after a minute. (op-node/p2p/gossip.go)
            "--p2p.gossip.timestamp.threshold=24h".to_owned(),
        ]);
        starts.push(Container::start_service(
            network,
            &hosts[index],
            setup.image,
            arguments,
            &files,
        ));
    }
    try_join_all(starts).await
}

/// Pairs each op-node with its execution client, and connects every execution client to all others.
async fn connect_sequencers(
    op_nodes: Vec<Container>,
    clients: Vec<Container>,
) -> Result<Vec<Sequencer>, Error> {
    let enode_urls = try_join_all(clients.iter().map(fetch_enode_url)).await?;

    let mut sequencers = Vec::new();
    for (op_node, client) in op_nodes.into_iter().zip(clients) {
        let own_host = format!("@{}:", client.host);
        let peer_urls = enode_urls
            .iter()
            .filter(|url| !url.contains(&own_host))
            .cloned()
            .collect();
        sequencers.push(Sequencer {
            op_node,
            execution_client: Some(client),
            peer_urls,
        });
    }
    try_join_all(sequencers.iter().map(Sequencer::connect_to_peers)).await?;
    Ok(sequencers)
}

fn missing_execution_client() -> Error {
    Error::not_started("an execution client")
}

/// Operations that require the real stack.
impl Sequencer {
    /// Returns the execution client, or an error for a stub.
    fn require_execution_client(&self) -> Result<&Container, Error> {
        self.execution_client
            .as_ref()
            .ok_or_else(missing_execution_client)
    }

    /// Connects the execution client to those of the other sequencers.
    async fn connect_to_peers(&self) -> Result<(), Error> {
        for url in &self.peer_urls {
            self.require_execution_client()?
                .call("admin_addPeer", &json!([url]))
                .await?;
        }
        Ok(())
    }

    /// Kills the op-node and the execution client. Their files are kept.
    pub(super) async fn kill(&self) -> Result<(), Error> {
        self.op_node.kill().await?;
        self.require_execution_client()?.kill().await
    }

    /// Restarts the execution client and then the op-node, and waits until each responds.
    pub(super) async fn restart(&self) -> Result<(), Error> {
        let client = self.require_execution_client()?;
        client.restart().await?;
        client.wait_until_serving(GETH_READY_METHOD).await?;
        self.connect_to_peers().await?;

        self.op_node.restart().await?;
        self.op_node.wait_until_serving(OP_NODE_READY_METHOD).await
    }

    /// Returns the execution client's latest block.
    pub(super) async fn latest_block(&self) -> Result<UnsafeHead, Error> {
        fetch_latest_block(self.require_execution_client()?).await
    }

    /// Returns whether `block` is in the execution client's canonical chain.
    pub(super) async fn has_block(&self, block: &Head) -> Result<bool, Error> {
        let canonical = fetch_block(self.require_execution_client()?, block.number).await?;
        Ok(canonical["hash"] == block.hash.to_string())
    }
}
