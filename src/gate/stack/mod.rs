//! The real stack in place of the stubs: a small L1, and for each server an execution client and an
//! op-node.
//!
//! All of them are op-geth and op-node of one release, on a chain of its own that begins now. Its
//! first block is the head that the state is put on, so nobody has to sequence before the named
//! leader does.

mod arguments;
mod genesis;

use futures_util::future::{try_join, try_join_all};
use serde_json::{Value, json};

pub use self::arguments::{MAX_SERVERS, Place};
pub use self::genesis::Genesis;
use super::cleanup::temp_dir;
use super::container::{Container, Launch, Storage};
use super::image::Image;
use super::network::Site;
use super::sequencer::Companion;
use super::{Error, OnProgress, RPC_PORT, START_TIMEOUT, wait_for};
use crate::head::{self, BlockId, Endpoint, Source, UnsafeHead};
use crate::payload::Head;

/// Between op-node and its execution client, on a network of their own.
const SECRET: &[u8] = b"1111111111111111111111111111111111111111111111111111111111111111";

/// Method that an op-node answers once it runs.
const SYNC_STATUS: &str = "optimism_syncStatus";
const BLOCK: &str = "eth_getBlockByNumber";
const PEER_PORT: u16 = 30303;
/// In a container, files are at its root.
const IN_CONTAINER: Place<'_> = Place {
    listen: "0.0.0.0",
    files: "",
    data: "/data",
    peer_port: PEER_PORT,
};

/// The companions of all servers, in their order, and the block that they begin on.
pub(super) struct Chain {
    pub companions: Vec<Companion>,
    pub head: UnsafeHead,
    /// Images that were started.
    pub images: [Image; 2],
}

impl Chain {
    /// Starts a companion for each op-conductor, which will be at this host name and port.
    pub(super) async fn start(
        site: &Site,
        conductors: &[&str],
        progress: OnProgress<'_>,
    ) -> Result<Chain, Error> {
        let images = Image::stack(progress).await?;
        let [op_geth, op_node] = &images;
        progress(&format!(
            "starting an L1, and {} op-geth and op-node",
            conductors.len()
        ));
        let genesis = Genesis::now();
        let clients = try_join_all(
            conductors
                .iter()
                .map(|_| start_client(site, op_geth, &genesis)),
        );
        let (l1, clients) = try_join(start_l1(site, op_geth, &genesis), clients).await?;
        let first = clients.first().ok_or_else(|| Error::NotStarted {
            node: "an execution client".to_owned(),
        })?;
        let rollup = genesis.rollup(&first_hash(&l1).await?, &first_hash(first).await?);
        let head = newest(first).await?;
        let nodes: Vec<String> = conductors
            .iter()
            .map(|_| site.next_name("op-node"))
            .collect();
        let peers: Vec<String> = nodes.iter().map(|host| format!("/dns4/{host}")).collect();
        let files: [(&str, &[u8]); 3] = [
            ("rollup.json", &rollup),
            ("l1.json", &genesis.l1),
            ("jwt", SECRET),
        ];
        let start = |(number, (client, conductor)): (usize, (&Container, &&str))| {
            let mut command = IN_CONTAINER.node(number, &peers, &l1.url(), &client.host);
            let conductor = format!("--conductor.rpc=http://{conductor}:{RPC_PORT}");
            command.extend([format!("--rpc.port={RPC_PORT}"), conductor]);
            command.extend(["--sequencer.stopped", "--conductor.enabled"].map(str::to_owned));
            Container::serve(site, &nodes[number], op_node, command, &files)
        };
        let started = try_join_all(clients.iter().zip(conductors).enumerate().map(start)).await?;
        let urls = try_join_all(clients.iter().map(peer_url)).await?;
        let companion = |(client, node): (Container, Container)| {
            let peers = urls
                .iter()
                .filter(|url| !url.contains(&format!("@{}:", client.host)))
                .cloned()
                .collect();
            Companion {
                node,
                client: Some(client),
                peers,
            }
        };
        let companions: Vec<Companion> = clients.into_iter().zip(started).map(companion).collect();
        try_join_all(companions.iter().map(Companion::join_peers)).await?;
        // op-conductor ends when its op-node doesn't answer yet.
        try_join_all(
            companions
                .iter()
                .map(|companion| companion.node.answers(SYNC_STATUS)),
        )
        .await?;
        Ok(Chain {
            companions,
            head,
            images,
        })
    }
}

/// Of the real stack alone.
impl Companion {
    fn client(&self) -> Result<&Container, Error> {
        self.client.as_ref().ok_or_else(|| Error::NotStarted {
            node: "an execution client".to_owned(),
        })
    }

    /// Connects its execution client to the others.
    async fn join_peers(&self) -> Result<(), Error> {
        for peer in &self.peers {
            self.client()?.call("admin_addPeer", &json!([peer])).await?;
        }
        Ok(())
    }

    /// Kills both at once; what they have on disk stays.
    pub(super) async fn kill(&self) -> Result<(), Error> {
        self.node.stop(0).await?;
        self.client()?.stop(0).await
    }

    /// Starts both again on what they left.
    pub(super) async fn restart(&self) -> Result<(), Error> {
        self.client()?.start_again().await?;
        self.client()?.answers("eth_blockNumber").await?;
        self.join_peers().await?;
        self.node.start_again().await?;
        self.node.answers(SYNC_STATUS).await
    }

    /// The newest block of its execution client.
    pub(super) async fn newest_block(&self) -> Result<UnsafeHead, Error> {
        newest(self.client()?).await
    }

    /// Whether its execution client has this block in its chain.
    pub(super) async fn has_block(&self, block: &Head) -> Result<bool, Error> {
        Ok(block_at(self.client()?, block.number).await?["hash"] == block.hash.to_string())
    }
}

/// op-geth makes the blocks of the L1 by itself, but only on a genesis that is in its directory
/// already.
async fn start_l1(site: &Site, image: &Image, genesis: &Genesis) -> Result<Container, Error> {
    let directory = temp_dir()?;
    let command = ["init", "--state.scheme=hash", "--datadir=/data", "/l1.json"]
        .map(str::to_owned)
        .into();
    let init = Container::serve(
        site,
        &site.next_name("l1-genesis"),
        image,
        command,
        &[("l1.json", &genesis.l1)],
    )
    .await?;
    wait_for("the genesis of the L1", START_TIMEOUT, || init.exit_code()).await?;
    init.download("/data", directory.path()).await?;
    let (host, directory) = (
        site.next_name("l1"),
        Some(("data", Storage::Copy(directory.path()))),
    );
    let launch = Launch {
        image,
        command: IN_CONTAINER.l1(),
        host: Some(&host),
        files: &[],
        directory,
    };
    let l1 = Container::start(site, &host, launch).await?;
    l1.answers("eth_blockNumber").await?;
    Ok(l1)
}

async fn start_client(site: &Site, image: &Image, genesis: &Genesis) -> Result<Container, Error> {
    let mut command = IN_CONTAINER.client();
    // No transaction is sent, and gossip would only cost time.
    command.push("--rollup.disabletxpoolgossip=true".to_owned());
    let files: [(&str, &[u8]); 2] = [("l2.json", &genesis.l2), ("jwt", SECRET)];
    let client = Container::serve(site, &site.next_name("op-geth"), image, command, &files).await?;
    client.answers("eth_blockNumber").await?;
    Ok(client)
}

/// The header with this number; null when there is none.
async fn block_at(client: &Container, number: u64) -> Result<Value, Error> {
    client
        .call(BLOCK, &json!([format!("{number:#x}"), false]))
        .await
}

async fn first_hash(client: &Container) -> Result<String, Error> {
    let block = block_at(client, 0).await?;
    block["hash"]
        .as_str()
        .map(str::to_owned)
        .ok_or_else(|| Error::unexpected(&client.host, BLOCK, "a block", &block))
}

/// The URL by which other execution clients connect to this one.
async fn peer_url(client: &Container) -> Result<String, Error> {
    let info = client.call("admin_nodeInfo", &json!([])).await?;
    let key = info["enode"]
        .as_str()
        .and_then(|url| url.split_once('@'))
        .map(|(key, _)| key);
    let key =
        key.ok_or_else(|| Error::unexpected(&client.host, "admin_nodeInfo", "its own URL", &info))?;
    Ok(format!("{key}@{}:{PEER_PORT}", client.host))
}

/// As `generate --execution-rpc` asks for it.
async fn newest(client: &Container) -> Result<UnsafeHead, Error> {
    let fail =
        |error: &dyn ToString| Error::unexpected(&client.host, BLOCK, "the newest block", error);
    let endpoint = Endpoint::new(&format!("http://{}", client.address().await?), [])
        .map_err(|error| fail(&error))?;
    let asked = tokio::task::spawn_blocking(move || {
        head::load(&Source::Rpc(endpoint, BlockId::Latest), true)
    })
    .await;
    asked
        .map_err(|error| fail(&error))?
        .map_err(|error| fail(&error))
}
