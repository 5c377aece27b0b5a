//! The calls to op-node and op-conductor that a handover is made of.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, ToSocketAddrs};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};

use crate::cluster::{MembersFile, is_same_place};
use crate::head::{Endpoint, RpcError};
use crate::payload::Hash;
use crate::raft::Configuration;

/// Higher than any block: op-node answers that it has none, and its event loop has run once.
const NO_BLOCK: &str = "0x7fffffff";
/// Between two questions: gateways limit how many come in a second.
pub(super) const POLL: Duration = Duration::from_millis(100);
/// How long a gateway may answer "later".
const PATIENCE: Duration = Duration::from_secs(5);

/// op-node's answers to a start: a second one; without `--sequencer.enabled`; when its op-conductor doesn't lead; and with a hash
/// that isn't its newest block's. (op-node/rollup/sequencing/sequencer.go `Start`, disabled.go)
pub(super) const ALREADY_RUNNING: &str = "already running";
pub(super) const NOT_ENABLED: &str = "not enabled";
const NOT_LEADER: &str = "not the leader";
const OTHER_HASH: &str = "hash does not match";
/// op-node's response to a start before it knows its unsafe head. (op-node/rollup/sequencing/sequencer.go `Start`)
const NO_PRESTATE: &str = "no prestate";
/// op-conductor's answer to a call for its execution client, once that has answered. (op-conductor/rpc/api.go ErrNotLeader)
const FOLLOWS: &str = "non-leader";

/// A block by its number and its hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Block {
    /// Its number.
    pub number: u64,
    /// Its hash.
    pub hash: Hash,
}

/// The chain that an op-node follows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chain {
    /// Hash of the first block.
    pub genesis: Hash,
    /// Seconds between two blocks.
    pub block_seconds: u64,
}

/// An op-node's RPC.
#[derive(Debug, Clone)]
pub struct OpNode {
    /// For calls that change something, and may wait for a block.
    calls: Endpoint,
    questions: Endpoint,
}

/// An op-conductor's RPC.
#[derive(Debug, Clone)]
pub struct Conductor(Endpoint);

/// An op-node among its peers.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Peer {
    /// It follows from its p2p key.
    #[serde(rename = "peerID")]
    pub id: String,
    /// Such as `/ip4/10.0.0.1/tcp/9222/p2p/...`.
    addresses: Option<Vec<String>>,
}

/// The reason why an op-node would not start its sequencer.
#[derive(Debug, Clone)]
pub(super) struct StartObstacle {
    /// The error of the attempt, for messages.
    pub reason: String,
    pub kind: StartObstacleKind,
}

/// The reasons for which op-node rejects `admin_startSequencer`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StartObstacleKind {
    /// op-node runs without `--sequencer.enabled`.
    NotEnabled,
    /// op-node's op-conductor is not the leader.
    NotLeader,
    /// op-node does not know its unsafe head yet.
    NoUnsafeHead,
    /// Any other error, typically because op-node cannot reach its op-conductor.
    Other,
}

impl StartObstacleKind {
    /// Classifies the message of op-node's JSON-RPC error, which has no distinguishing error code.
    fn from_refusal(refusal: &str) -> StartObstacleKind {
        if refusal.contains(NOT_ENABLED) {
            StartObstacleKind::NotEnabled
        } else if refusal.contains(NOT_LEADER) {
            StartObstacleKind::NotLeader
        } else if refusal.contains(NO_PRESTATE) {
            StartObstacleKind::NoUnsafeHead
        } else {
            StartObstacleKind::Other
        }
    }
}

/// Asks, and again while a gateway answers "later".
fn ask<T: DeserializeOwned>(
    endpoint: &Endpoint,
    method: &str,
    params: &Value,
) -> Result<T, RpcError> {
    let end = Instant::now() + PATIENCE;
    loop {
        match endpoint.result(method, params) {
            Err(error) if error.is_later() && Instant::now() < end => sleep(POLL),
            result => return result,
        }
    }
}

/// Whether a server of go-ethereum's kind has methods with this prefix. kona-node's has another list.
fn has_methods(endpoint: &Endpoint, prefix: &str) -> bool {
    let modules: Result<BTreeMap<String, String>, _> = ask(endpoint, "rpc_modules", &json!([]));
    modules.is_ok_and(|modules| modules.contains_key(prefix))
}

/// An error that isn't the refusal with these words.
fn unlike(error: &RpcError, words: &str) -> Option<String> {
    (!error
        .refusal()
        .is_some_and(|refusal| refusal.contains(words)))
    .then(|| error.to_string())
}

/// Hash of the first block, and the seconds between two.
fn chain(endpoint: &Endpoint) -> Result<Chain, RpcError> {
    #[derive(Deserialize)]
    struct Rollup {
        genesis: Genesis,
        block_time: u64,
    }
    #[derive(Deserialize)]
    struct Genesis {
        l2: First,
    }
    #[derive(Deserialize)]
    struct First {
        hash: Hash,
    }
    let Rollup {
        genesis,
        block_time,
    } = ask(endpoint, "optimism_rollupConfig", &json!([]))?;
    Ok(Chain {
        genesis: genesis.l2.hash,
        block_seconds: block_time,
    })
}

/// Whether both URLs lead to one server, however they spell it. Behind a gateway, another path is another server.
fn is_same_server(one: &Endpoint, other: &Endpoint) -> bool {
    let ((one, path), (other, other_path)) = (one.place(), other.place());
    is_same_place(&one, &other) && path == other_path
}

/// The program that answers at a URL, by a method that it alone has. A leading op-conductor also has methods of the other two,
/// which it passes on to them. (op-conductor/rpc/api.go)
fn program(endpoint: &Endpoint) -> Option<&'static str> {
    let programs = [
        ("conductor_paused", "an op-conductor"),
        ("optimism_rollupConfig", "an op-node"),
        ("eth_chainId", "an execution client"),
    ];
    let has = |method| ask::<IgnoredAny>(endpoint, method, &json!([])).is_ok();
    programs
        .into_iter()
        .find(|(method, _)| has(method))
        .map(|(_, program)| program)
}

impl OpNode {
    /// The op-node at this URL, which has this time for each call.
    #[must_use]
    pub fn new(endpoint: Endpoint, timeout: Duration) -> OpNode {
        OpNode {
            questions: endpoint.clone().with_timeout(timeout / 4),
            calls: endpoint.with_timeout(timeout),
        }
    }

    pub(super) fn is_same_server(&self, other: &OpNode) -> bool {
        is_same_server(&self.calls, &other.calls)
    }

    pub(super) fn program(&self) -> Option<&'static str> {
        program(&self.questions)
    }

    /// None without p2p.
    pub(super) fn peer(&self) -> Option<Peer> {
        ask(&self.questions, "opp2p_self", &json!([])).ok()
    }

    /// Whether the URL leads to its machine, where a refused connection shows that it has ended. A gateway or a tunnel, which
    /// often ends at this machine, refuses for reasons of its own.
    pub(super) fn is_direct(&self, peer: &Peer) -> bool {
        let addresses: Vec<&str> = peer
            .addresses
            .iter()
            .flatten()
            .filter_map(|it| it.split('/').nth(2))
            .collect();
        let is_own = |ip: IpAddr| {
            ip != Ipv4Addr::LOCALHOST
                && ip != Ipv6Addr::LOCALHOST
                && addresses.contains(&ip.to_string().as_str())
        };
        self.calls
            .place()
            .0
            .to_socket_addrs()
            .is_ok_and(|mut found| found.all(|found| is_own(found.ip())))
    }

    /// Returns why the sequencer would not start, by requesting a start on a hash that no block has.
    ///
    /// Returns `None` if it would start, or if the server is not op-node: some releases of kona-node start on any hash.
    pub(super) fn obstacle(&self) -> Option<StartObstacle> {
        if !has_methods(&self.questions, "admin") {
            return None;
        }
        let error = self.start(Hash([0; 32])).err()?;
        let refusal = error.refusal().unwrap_or_default();
        if refusal.contains(OTHER_HASH) {
            return None;
        }
        Some(StartObstacle {
            reason: error.to_string(),
            kind: StartObstacleKind::from_refusal(refusal),
        })
    }

    pub(super) fn is_active(&self) -> Result<bool, RpcError> {
        ask(&self.questions, "admin_sequencerActive", &json!([]))
    }

    pub(super) fn has_conductor(&self) -> Result<bool, RpcError> {
        ask(&self.questions, "admin_conductorEnabled", &json!([]))
    }

    /// Its newest block, which may not be on the L1 yet.
    pub(super) fn head(&self) -> Result<Block, RpcError> {
        self.aged_head().map(|(block, _)| block)
    }

    /// The same, and the time since it was due.
    pub(super) fn aged_head(&self) -> Result<(Block, Duration), RpcError> {
        #[derive(Deserialize)]
        struct Status {
            unsafe_l2: BlockRef,
        }
        #[derive(Deserialize)]
        struct BlockRef {
            number: u64,
            hash: Hash,
            timestamp: u64,
        }
        let Status {
            unsafe_l2:
                BlockRef {
                    number,
                    hash,
                    timestamp,
                },
        } = ask(&self.questions, "optimism_syncStatus", &json!([]))?;
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        Ok((
            Block { number, hash },
            now.saturating_sub(Duration::from_secs(timestamp)),
        ))
    }

    pub(super) fn chain(&self) -> Result<Chain, RpcError> {
        chain(&self.questions)
    }

    /// Stops its sequencer; the last block. It waits for the block that is being made.
    pub(super) fn stop(&self) -> Result<Hash, RpcError> {
        self.calls.result("admin_stopSequencer", &json!([]))
    }

    /// Starts its sequencer on this block, which must be its newest.
    pub(super) fn start(&self, head: Hash) -> Result<(), RpcError> {
        self.calls.result("admin_startSequencer", &json!([head]))
    }

    /// Has its event loop look at the sequencer: after a start it would begin at the next event, up to a block later.
    /// (op-node/rollup/driver/driver.go eventLoop, BlockRefWithStatus)
    pub(super) fn wake(&self) {
        // The answer is always an error, and there is nothing to learn from it.
        let _: Result<IgnoredAny, _> = self
            .questions
            .result("optimism_outputAtBlock", &json!([NO_BLOCK]));
    }
}

impl fmt::Display for OpNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.calls.fmt(f)
    }
}

impl Conductor {
    /// The op-conductor at this URL, which has this time for each call.
    #[must_use]
    pub fn new(endpoint: Endpoint, timeout: Duration) -> Conductor {
        Conductor(endpoint.with_timeout(timeout))
    }

    pub(super) fn is_same_server(&self, other: &Conductor) -> bool {
        is_same_server(&self.0, &other.0)
    }

    pub(super) fn program(&self) -> Option<&'static str> {
        program(&self.0)
    }

    pub(super) fn leads(&self) -> Result<bool, RpcError> {
        ask(&self.0, "conductor_leader", &json!([]))
    }

    /// Id of the server that leads, as this one knows it; empty when none does.
    pub(super) fn leader(&self) -> Result<String, RpcError> {
        #[derive(Deserialize)]
        struct Leader {
            id: String,
        }
        let leader: Option<Leader> = ask(&self.0, "conductor_leaderWithID", &json!([]))?;
        Ok(leader.map(|leader| leader.id).unwrap_or_default())
    }

    /// The members of its cluster; none when the answer has no known form.
    pub(super) fn members(&self) -> Result<Option<Configuration>, RpcError> {
        let answer: Value = ask(&self.0, "conductor_clusterMembership", &json!([]))?;
        let members = MembersFile::parse(&answer.to_string()).ok();
        let list = members
            .as_ref()
            .and_then(|members| members.list_of(&[]).ok());
        Ok(list.map(|list| Configuration {
            servers: list.servers.clone(),
        }))
    }

    pub(super) fn is_paused(&self) -> Result<bool, RpcError> {
        ask(&self.0, "conductor_paused", &json!([]))
    }

    pub(super) fn is_healthy(&self) -> Result<bool, RpcError> {
        ask(&self.0, "conductor_sequencerHealthy", &json!([]))
    }

    /// The chain of its op-node; none if it doesn't lead, or answers for itself alone (`--rpc.enable-proxy=false`).
    pub(super) fn chain(&self) -> Option<Chain> {
        chain(&self.0).ok()
    }

    /// Whether its op-node sequences, if it leads and says so.
    pub(super) fn sequences(&self) -> bool {
        ask(&self.0, "admin_sequencerActive", &json!([])).unwrap_or(false)
    }

    /// Why it can't ask its execution client: it does so for this call, and looks then whether it leads.
    /// (op-conductor/rpc/execution_proxy.go)
    pub(super) fn client_error(&self) -> Option<String> {
        let block =
            || ask::<IgnoredAny>(&self.0, "eth_getBlockByNumber", &json!(["latest", false])).err();
        has_methods(&self.0, "eth")
            .then(block)?
            .and_then(|error| unlike(&error, FOLLOWS))
    }

    /// Makes another server lead.
    pub(super) fn transfer(&self) -> Result<(), RpcError> {
        ask(&self.0, "conductor_transferLeader", &json!([]))
    }

    pub(super) fn pause(&self) -> Result<(), RpcError> {
        ask(&self.0, "conductor_pause", &json!([]))
    }

    pub(super) fn resume(&self) -> Result<(), RpcError> {
        ask(&self.0, "conductor_resume", &json!([]))
    }
}

impl fmt::Display for Conductor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
