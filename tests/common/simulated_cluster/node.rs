//! op-node or kona-node with its execution client: sequencing, gossip and the RPC methods.
//!
//! The sequencer follows op-node/rollup/sequencing/sequencer.go, and actor.rs and admin_api_impl.rs
//! in kona's crates/node/service/src/actors/sequencer.

use std::collections::VecDeque;

use serde_json::{Value, json};

use super::chain::Block;
use super::world::{Liveness, World};
use crate::common::http_server::{ErrorObject, RpcResult};

/// The most blocks that a sequencer produces in one tick, while it catches up with the clock.
const MAX_BLOCKS_PER_TICK: usize = 3;
/// The distance between the safe head and the unsafe head.
const SAFE_LAG_BLOCKS: u64 = 100;
/// The age of the last L1 block that a node without L1 has seen.
const L1_OUTAGE_SECONDS: i64 = 1_200;

/// The age beyond which gossip rejects a block. (op-node/p2p/gossip.go BuildBlocksValidator)
const MAX_GOSSIP_AGE_MS: u64 = 60_000;

/// The parts of a node's configuration that can be missing or wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NodeFlags {
    /// The value of `--conductor.enabled`.
    pub(crate) has_conductor: bool,
    /// Whether `--conductor.rpc` leads to the server's op-conductor.
    pub(crate) has_conductor_url: bool,
    /// The value of `--rpc.enable-admin`.
    pub(crate) has_admin_api: bool,
    /// The value of `--sequencer.enabled`.
    pub(crate) has_sequencer: bool,
    /// Whether peers accept blocks that are signed with `--p2p.sequencer.key`.
    pub(crate) has_signing_key: bool,
    /// The opposite of `--p2p.disable`.
    pub(crate) has_p2p: bool,
}

impl NodeFlags {
    /// The correct flags for a member of a cluster.
    pub(crate) const MEMBER: NodeFlags = NodeFlags {
        has_conductor: true,
        has_conductor_url: true,
        has_admin_api: true,
        has_sequencer: true,
        has_signing_key: true,
        has_p2p: true,
    };
}

/// The state of a node's `--l2.follow.source`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FollowSource {
    /// The node lacks the flag, and derives from L1.
    None,
    Reached,
    /// The source has not responded since the start of the node.
    NotReached,
}

/// The effect of an L1 reorg on one node.
#[derive(Debug, Clone, Copy)]
struct Reorg {
    /// The last block whose origin is still on L1.
    kept: Block,
    orphaned_head: Block,
}

/// The state of a node.
#[derive(Debug, Clone)]
pub(crate) struct Node {
    pub(crate) liveness: Liveness,
    pub(crate) is_kona: bool,
    pub(crate) flags: NodeFlags,
    pub(crate) head: Block,
    /// Whether the sequencer is started.
    pub(crate) is_active: bool,
    /// Whether `admin_overrideLeader` is in force. Only a restart ends it.
    pub(crate) has_override: bool,
    pub(crate) is_client_down: bool,
    /// The head of an execution client that has lost blocks while the node was running. The node
    /// imports and builds nothing until it is restarted or reset.
    pub(crate) client_head: Option<Block>,
    /// The head that the execution client keeps after op-node has gone back in an L1 reorg, until
    /// op-node adds a block.
    reorg: Option<Reorg>,
    /// Whether `eth_syncing` reports progress. See [`World::begin_client_sync`].
    pub(crate) is_client_syncing: bool,
    /// Whether the execution client is op-reth, and not op-geth.
    pub(crate) is_reth: bool,
    /// The head with which the execution client has last been restarted.
    pub(super) client_start_head: Option<Block>,
    /// Whether the node gets the blocks that it has missed from its peers, which requires peers of
    /// the execution client. Otherwise only new blocks arrive, and wait behind a gap.
    pub(crate) fills_gaps: bool,
    /// Whether `--syncmode=execution-layer` is set. It takes effect with the next start.
    pub(crate) has_el_sync: bool,
    /// Whether op-node skips that sync, and forgets the block that would have begun it. It does so
    /// with `--l2.enginekind=geth`, if the client has a finalized block.
    pub(crate) swallows_first_block: bool,
    /// Whether the node reports a zero head, because it has received no block in that mode.
    pub(crate) awaits_first_block: bool,
    pub(crate) follow_source: FollowSource,
    /// The time that `admin_resetDerivationPipeline` takes. op-node resets in its next derivation
    /// step, which follows the next L1 block. With a follow source, there is no such step.
    pub(crate) reset_delay_ms: u64,
    pub(super) reset_at_ms: Option<u64>,
    /// The time that the execution client takes to import a block from the queue.
    pub(crate) import_ms: u64,
    pub(super) next_import_at_ms: u64,
    /// The blocks that the node has received and not imported, with the lowest number first.
    pub(super) queue: VecDeque<Block>,
    /// Whether the execution client builds blocks that all others reject.
    pub(crate) builds_invalid_blocks: bool,
    /// The time until which a node that has just started is still looking for its head.
    pub(crate) starting_until_ms: u64,
    pub(crate) is_l1_down: bool,
    /// The time since which L1 is down. Without it, the outage began long ago.
    pub(crate) l1_lost_at_ms: Option<u64>,
    /// Blocks pass only between nodes with the same value. The rest of the network has 0.
    pub(crate) partition: usize,
    /// The age that a block has when it arrives here.
    pub(crate) lag_ms: u64,
    /// The last block that a peer has sent. It arrives even if that peer fails meanwhile.
    in_flight: Option<Block>,
    last_sealed: Option<Block>,
}

impl Node {
    pub(super) fn new(head: Block) -> Node {
        Node {
            liveness: Liveness::Running,
            is_kona: false,
            flags: NodeFlags {
                has_conductor: false,
                ..NodeFlags::MEMBER
            },
            head,
            is_active: false,
            has_override: false,
            is_client_down: false,
            client_head: None,
            reorg: None,
            is_client_syncing: false,
            is_reth: false,
            client_start_head: None,
            fills_gaps: true,
            has_el_sync: false,
            swallows_first_block: true,
            awaits_first_block: false,
            follow_source: FollowSource::None,
            reset_delay_ms: 1_000,
            reset_at_ms: None,
            import_ms: 0,
            next_import_at_ms: 0,
            queue: VecDeque::new(),
            builds_invalid_blocks: false,
            starting_until_ms: 0,
            is_l1_down: false,
            l1_lost_at_ms: None,
            partition: 0,
            lag_ms: 0,
            in_flight: None,
            last_sealed: None,
        }
    }

    pub(super) fn crash(&mut self) {
        self.liveness = Liveness::Down;
        self.is_active = false;
        self.has_override = false;
        self.head = self.client_head.take().unwrap_or(self.head);
        self.starting_until_ms = 0;
        self.last_sealed = None;
        self.awaits_first_block = self.has_el_sync;
        self.reset_at_ms = None;
        self.forget_received_blocks();
    }

    /// Drops the blocks that are on their way into the execution client.
    pub(crate) fn forget_received_blocks(&mut self) {
        self.in_flight = None;
        self.queue.clear();
    }

    /// Returns the latest block of the execution client.
    pub(crate) fn execution_head(&self) -> Block {
        match self.reorg {
            Some(reorg) if reorg.kept == self.head => reorg.orphaned_head,
            _ => self.client_head.unwrap_or(self.head),
        }
    }

    /// Lets op-node go back to the block `kept`, as after an L1 reorg.
    /// (op-node/rollup/sync/start.go FindL2Heads)
    pub(crate) fn follow_l1_reorg(&mut self, kept: Block) {
        self.reorg = Some(Reorg {
            kept,
            orphaned_head: self.head,
        });
        self.head = kept;
        self.forget_received_blocks();
    }

    /// Returns whether op-node waits for the end of its client's sync, and derives nothing.
    pub(super) fn is_in_el_sync(&self) -> bool {
        self.has_el_sync && self.is_client_syncing
    }

    /// Returns the result of `eth_syncing`. op-reth shows its target only in `stages`, and reports a
    /// sync from its start until its first new block. (reth's rpc-eth-api helpers/spec.rs sync_status)
    fn sync_progress(&self) -> Value {
        let current = format!("{:#x}", self.execution_head().number);
        let target = if self.is_client_syncing {
            format!("{:#x}", self.head.number)
        } else {
            current.clone()
        };
        let is_at_start = self.client_start_head == Some(self.execution_head());
        if self.is_reth && (self.is_client_syncing || is_at_start) {
            let stages = json!([{"name": "Headers", "block": target}]);
            json!({"currentBlock": current, "highestBlock": current, "stages": stages})
        } else if self.is_client_syncing {
            json!({"currentBlock": current, "highestBlock": target})
        } else {
            json!(false)
        }
    }

    /// Returns whether the node neither asks nor informs op-conductor. (op-node/node/conductor.go)
    pub(crate) fn bypasses_conductor(&self) -> bool {
        !self.flags.has_conductor || self.has_override
    }

    fn is_peer_of(&self, other: &Node) -> bool {
        self.partition == other.partition
            && self.flags.has_p2p
            && other.flags.has_p2p
            && self.liveness == Liveness::Running
            && other.liveness == Liveness::Running
    }

    fn unknown_method(&self, method: &str) -> ErrorObject {
        let mut error = ErrorObject::unknown_method(method);
        if self.is_kona {
            "Method not found".clone_into(&mut error.message);
        }
        error
    }
}

impl World {
    /// Takes away a node's L1 endpoint. Gossip still advances its unsafe head.
    pub(crate) fn lose_l1(&mut self, server: usize) {
        let node = &mut self.servers[server].node;
        node.is_l1_down = true;
        node.l1_lost_at_ms = Some(self.now_ms);
    }

    /// Returns whether a sequencer is active, and op-conductor does not hold back its blocks.
    /// kona-node only logs a refused commit, and publishes the block anyway.
    pub(crate) fn is_sequencing(&self, server: usize) -> bool {
        let node = &self.servers[server].node;
        node.is_active && (node.is_kona || node.bypasses_conductor() || self.can_commit(server))
    }

    /// Returns whether a server is sequencing, and has all that it needs to build blocks.
    pub(crate) fn is_producing(&self, server: usize) -> bool {
        let node = &self.servers[server].node;
        self.is_sequencing(server)
            && (node.bypasses_conductor() || !self.awaits_replication(server))
            && self.can_import(server)
            && (node.is_kona || !node.is_l1_down)
    }

    /// Returns whether a node and its execution client can add a block to their head.
    pub(crate) fn can_import(&self, server: usize) -> bool {
        let node = &self.servers[server].node;
        node.liveness == Liveness::Running
            && !node.is_client_down
            && node.client_head.is_none()
            && !self.is_starting(server)
    }

    /// Returns whether a node has not found its head yet.
    pub(crate) fn is_starting(&self, server: usize) -> bool {
        let node = &self.servers[server].node;
        self.now_ms < node.starting_until_ms || node.awaits_first_block
    }

    fn can_commit(&self, server: usize) -> bool {
        let node = &self.servers[server].node;
        !node.bypasses_conductor() && node.flags.has_conductor_url && self.is_raft_leader(server)
    }

    /// Produces the blocks whose time has come, and returns whether there were any.
    pub(super) fn produce_due_blocks(&mut self) -> bool {
        let mut has_produced = false;
        for server in self.indexes() {
            for _ in 0..MAX_BLOCKS_PER_TICK {
                if !self.is_producing(server) || self.head_age_ms(server) < self.block_time_ms {
                    break;
                }
                self.produce_block(server);
                has_produced = true;
            }
        }
        has_produced
    }

    /// Seals the next block of a server, and commits it if op-conductor accepts it.
    pub(crate) fn produce_block(&mut self, server: usize) {
        let node = &mut self.servers[server].node;
        let is_accepted = node.flags.has_signing_key && !node.builds_invalid_blocks;
        let block = self.blocks.add_child(node.head, server, is_accepted);
        if node.builds_invalid_blocks {
            self.blocks.mark_invalid(block);
        }
        node.head = block;
        node.last_sealed = Some(block);
        if self.can_commit(server) {
            self.commit(server, block);
        }

        if self.blocks.last_published(block) != block
            || self.head_age_ms(server) > MAX_GOSSIP_AGE_MS
        {
            return;
        }
        for peer in self.indexes() {
            if !self.servers[peer]
                .node
                .is_peer_of(&self.servers[server].node)
            {
                continue;
            }
            let node = &mut self.servers[peer].node;
            if node.fills_gaps && !node.is_in_el_sync() {
                // `gossip` brings the block, and all that the node has missed.
                node.awaits_first_block &= node.is_client_down;
            } else {
                self.receive_block(peer, block);
            }
        }
    }

    /// Gives each node the blocks of its peers that continue its own branch.
    pub(crate) fn gossip(&mut self) {
        for receiver in self.indexes() {
            let node = &self.servers[receiver].node;
            if !node.fills_gaps || node.is_in_el_sync() || !self.can_import(receiver) {
                continue;
            }
            let mut sent = node
                .in_flight
                .filter(|&block| self.blocks.contains(block, node.head))
                .unwrap_or(node.head);
            for peer in &self.servers {
                if peer.node.head.number > sent.number && node.is_peer_of(&peer.node) {
                    let block = self.blocks.last_published(peer.node.head);
                    if self.blocks.contains(block, sent) {
                        sent = block;
                    }
                }
            }

            let node = &mut self.servers[receiver].node;
            let mut arrived = sent.number;
            if node.lag_ms > 0 {
                let due = self.now_ms.saturating_sub(node.lag_ms) / self.block_time_ms;
                arrived = due.clamp(node.head.number, sent.number);
            }
            node.head = self.blocks.ancestor(sent, arrived).unwrap();
            node.in_flight = (node.head != sent).then_some(sent);
        }
    }

    /// Returns the number of a node's peers, which include one replica that is not simulated.
    pub(crate) fn peer_count(&self, server: usize) -> usize {
        let node = &self.servers[server].node;
        let peers = self
            .indexes()
            .filter(|&peer| peer != server && node.is_peer_of(&self.servers[peer].node));
        peers.count() + usize::from(node.partition == 0)
    }

    /// Asks op-conductor whether the node may sequence.
    fn check_leadership(&self, server: usize) -> Result<(), &'static str> {
        let node = &self.servers[server].node;
        if node.bypasses_conductor() {
            Ok(())
        } else if !node.flags.has_conductor_url
            || self.servers[server].conductor.liveness != Liveness::Running
        {
            Err("sequencer leader check failed: connection refused")
        } else if self.claims_leadership(server) {
            Ok(())
        } else {
            Err("sequencer is not the leader, aborting")
        }
    }

    /// Starts the sequencer. kona-node checks neither the leadership nor the hash.
    fn start_sequencer(&mut self, server: usize, hash: &Value) -> RpcResult {
        let node = &self.servers[server].node;
        if !node.is_kona {
            self.check_leadership(server)?;
            if node.is_active {
                return Err("sequencer already running".into());
            }
            if self.is_starting(server) {
                return Err("no prestate, cannot determine if sequencer start is safe".into());
            }
            if hash.as_str().and_then(|hash| self.block_with_hash(hash)) != Some(node.head) {
                return Err("block hash does not match".into());
            }
        }
        self.starts.push((server, node.head));
        self.servers[server].node.is_active = true;
        Ok(Value::Null)
    }

    /// Returns whether a stop must wait. A leading op-node stops only on a block of its own.
    pub(super) fn stop_waits_for_block(&self, server: usize) -> bool {
        let node = &self.servers[server].node;
        node.is_active
            && !node.is_kona
            && node.last_sealed != Some(node.head)
            && self.check_leadership(server).is_ok()
    }

    fn stop_sequencer(&mut self, server: usize) -> RpcResult {
        if self.stop_waits_for_block(server) {
            self.produce_block(server);
        }
        let node = &mut self.servers[server].node;
        if !node.is_active && !node.is_kona {
            return Err("sequencer not running".into());
        }
        node.is_active = false;
        let head = node.head;
        Ok(json!(self.block_hash(head)))
    }

    pub(super) fn call_node(&mut self, server: usize, method: &str, params: &Value) -> RpcResult {
        let node = &self.servers[server].node;
        let flags = node.flags;
        if method.starts_with("admin_") {
            return self.call_admin_api(server, method, params);
        }
        Ok(match method {
            "optimism_syncStatus" => self.sync_status(server),
            "optimism_rollupConfig" => json!({
                "genesis": {"l2": {"hash": Block::initial(0).hash(), "number": 0}},
                "l2_chain_id": 901,
                // The field is in seconds, also on a chain with several blocks in a second.
                "block_time": self.block_time_ms.div_ceil(1000),
            }),
            "optimism_outputAtBlock" => match self.find_block(server, &params[0]) {
                Ok(Some(block)) => json!({"blockRef": self.block_ref(block)}),
                Ok(None) => {
                    return Err("failed to get L2 block ref with sync status: not found".into());
                }
                Err(_) => {
                    return Err(
                        "failed to get L2 block ref with sync status: connection refused".into(),
                    );
                }
            },
            "opp2p_peerStats" if flags.has_p2p => json!({"connected": self.peer_count(server)}),
            "opp2p_self" if flags.has_p2p => {
                let address = format!(
                    "/ip4/{}/tcp/9222/p2p/peer{server}",
                    self.servers[server].host
                );
                json!({"peerID": format!("peer{server}"), "addresses": [address]})
            }
            "rpc_modules" if !node.is_kona => {
                let mut modules = json!({"rpc": "1.0", "optimism": "1.0"});
                for (name, is_enabled) in [("admin", flags.has_admin_api), ("opp2p", flags.has_p2p)]
                {
                    if is_enabled {
                        modules[name] = json!("1.0");
                    }
                }
                modules
            }
            _ => return Err(node.unknown_method(method)),
        })
    }

    fn call_admin_api(&mut self, server: usize, method: &str, params: &Value) -> RpcResult {
        let node = &mut self.servers[server].node;
        let flags = node.flags;
        // kona-node in validator mode denies that the methods exist. (kona's rpc/src/admin.rs)
        if !flags.has_admin_api || node.is_kona && !flags.has_sequencer {
            return Err(node.unknown_method(method));
        }
        match method {
            "admin_sequencerActive" => Ok(json!(node.is_active)),
            "admin_conductorEnabled" => Ok(json!(flags.has_conductor && flags.has_sequencer)),
            "admin_startSequencer" | "admin_stopSequencer" | "admin_overrideLeader"
                if !flags.has_sequencer =>
            {
                Err("sequencer is not enabled".into())
            }
            "admin_startSequencer" => self.start_sequencer(server, &params[0]),
            "admin_stopSequencer" => self.stop_sequencer(server),
            "admin_postUnsafePayload" => self.post_unsafe_payload(server, &params[0]),
            "admin_resetDerivationPipeline" => {
                if node.follow_source == FollowSource::None {
                    node.reset_at_ms = Some(self.now_ms + node.reset_delay_ms);
                }
                Ok(Value::Null)
            }
            "admin_overrideLeader" => {
                if node.is_kona {
                    self.servers[server].conductor.has_override = true;
                } else {
                    node.has_override = true;
                }
                Ok(Value::Null)
            }
            _ => Err(node.unknown_method(method)),
        }
    }

    fn sync_status(&self, server: usize) -> Value {
        let node = &self.servers[server].node;
        let hash = format!("0x{:064x}", 0);
        let zeros = json!({"hash": hash, "number": 0, "parentHash": hash, "timestamp": 0});
        if self.is_starting(server) {
            let keys = ["current_l1", "head_l1", "safe_l2", "unsafe_l2"];
            return Value::from_iter(keys.map(|key| (key, zeros.clone())));
        }
        let l1_time = match (node.is_l1_down, node.l1_lost_at_ms) {
            (false, _) => self.unix_time(self.now_ms),
            (true, Some(lost_at_ms)) => self.unix_time(lost_at_ms),
            (true, None) => self.unix_time(self.now_ms) - L1_OUTAGE_SECONDS,
        };
        // kona-node asks L1 for each call, and reports zeros if that fails. (rpc/src/rollup.rs)
        let l1_head_time = if node.is_kona && node.is_l1_down {
            0
        } else {
            l1_time
        };
        let safe_head = self
            .blocks
            .ancestor(node.head, node.head.number.saturating_sub(SAFE_LAG_BLOCKS));
        let mut status = Value::from_iter([
            ("current_l1", l1_block_ref(l1_time)),
            ("head_l1", l1_block_ref(l1_head_time)),
            ("safe_l2", self.block_ref(safe_head.unwrap())),
            ("unsafe_l2", self.block_ref(node.head)),
        ]);
        let origin = l1_block_ref(self.unix_time(node.head.number * self.block_time_ms));
        status["unsafe_l2"]["l1origin"] = json!({"number": origin["number"]});
        if node.is_in_el_sync() {
            status["safe_l2"] = zeros.clone();
        }
        // op-node copies this field from its follow source. (op-node/rollup/driver/driver.go)
        if node.is_in_el_sync() || node.follow_source == FollowSource::NotReached {
            status["current_l1"] = zeros.clone();
        }
        if !node.is_kona {
            status["pending_safe_l2"] = if node.follow_source == FollowSource::None {
                status["safe_l2"].clone()
            } else {
                zeros
            };
        }
        status
    }

    pub(super) fn call_client(&self, server: usize, method: &str, params: &Value) -> RpcResult {
        let node = &self.servers[server].node;
        match method {
            "eth_getBlockByNumber" => self.execution_block(server, &params[0]),
            "eth_syncing" => Ok(node.sync_progress()),
            _ => Err(ErrorObject::unknown_method(method)),
        }
    }

    /// Returns the execution client's result for `eth_getBlockByNumber`.
    pub(super) fn execution_block(&self, server: usize, tag: &Value) -> RpcResult {
        let Some(block) = self.find_block(server, tag)? else {
            return Ok(Value::Null);
        };
        let mut header = self.block_ref(block);
        for key in ["number", "timestamp"] {
            header[key] = json!(format!("{:#x}", header[key].as_u64().unwrap()));
        }
        Ok(header)
    }

    /// Asks the execution client for a block. `tag` is `latest` or a hexadecimal number.
    fn find_block(&self, server: usize, tag: &Value) -> Result<Option<Block>, &'static str> {
        let node = &self.servers[server].node;
        if node.is_client_down {
            return Err("Post: connection refused");
        }
        let head = node.execution_head();
        let number = match tag.as_str().and_then(|tag| tag.strip_prefix("0x")) {
            Some(digits) => u64::from_str_radix(digits, 16).unwrap(),
            None => head.number,
        };
        Ok(self.blocks.ancestor(head, number))
    }

    fn block_ref(&self, block: Block) -> Value {
        let parent_hash = match block.number.checked_sub(1) {
            Some(number) => self.block_hash(self.blocks.ancestor(block, number).unwrap()),
            None => format!("0x{:064x}", 0),
        };
        json!({
            "hash": self.block_hash(block),
            "number": block.number,
            "parentHash": parent_hash,
            "timestamp": self.unix_time(block.number * self.block_time_ms),
        })
    }
}

/// Returns the latest L1 block at `time`, in seconds since the Unix epoch.
fn l1_block_ref(time: i64) -> Value {
    let number = time / 12;
    json!({"hash": format!("0x{number:064x}"), "number": number, "timestamp": number * 12})
}
