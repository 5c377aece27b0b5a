//! Sends the same calls to the simulated cluster and to real op-conductor, op-node and op-geth.
//!
//! After each event, every process of both clusters must give the same answer to every query, and
//! the same op-nodes must receive blocks. On a halted chain, each op-node and each execution client
//! must also be equally far from the last block.

mod blocked_transfer;
mod membership;
pub(super) mod standbys;
pub(super) mod startup;

use std::mem::discriminant;
use std::thread::sleep;
use std::time::{Duration, Instant};

use op_conductor_init::payload::Envelope;
use serde_json::{Value, json};

use super::cluster::{LocalCluster, unsafe_head, unsafe_head_number, wait_for_blocks};
use crate::common::command::run;
use crate::common::simulated_cluster::Process::{self, Client, Conductor, Node};
use crate::common::simulated_cluster::{
    Block, ConductorRelease, Layout, Liveness, NodeFlags, SimulatedCluster, World,
};
use crate::devnet::profile::Profile;
use crate::devnet::{Devnet, SERVERS, TIMEOUT, rpc};

/// The time for which the heads are watched. It covers two blocks.
const WATCH_TIME: Duration = Duration::from_millis(2_200);
/// The keys whose values differ between any two chains, so that only their types are compared.
const VARIABLE_KEYS: [&str; 9] = [
    "addr",
    "addresses",
    "connected",
    "hash",
    "number",
    "parentHash",
    "peerID",
    "timestamp",
    "version",
];
/// The read-only calls. Each goes to both programs, which also compares the missing methods.
const QUERIES: [(&str, &str); 20] = [
    ("admin_conductorEnabled", "[]"),
    ("admin_sequencerActive", "[]"),
    ("conductor_active", "[]"),
    ("conductor_clusterMembership", "[]"),
    ("conductor_leader", "[]"),
    ("conductor_leaderOverridden", "[]"),
    ("conductor_leaderWithID", "[]"),
    ("conductor_paused", "[]"),
    ("conductor_sequencerHealthy", "[]"),
    ("conductor_stopped", "[]"),
    ("eth_chainId", "[]"),
    ("eth_getBlockByNumber", r#"["latest", false]"#),
    ("eth_getBlockByNumber", r#"["0x7fffffff", false]"#),
    ("opp2p_peerStats", "[]"),
    ("opp2p_self", "[]"),
    ("optimism_outputAtBlock", r#"["0x0"]"#),
    ("optimism_outputAtBlock", r#"["0x7fffffff"]"#),
    ("optimism_rollupConfig", "[]"),
    ("optimism_syncStatus", "[]"),
    ("rpc_modules", "[]"),
];

/// The read-only calls to the execution clients.
const CLIENT_QUERIES: [(&str, &str); 2] = [
    ("eth_getBlockByNumber", r#"["latest", false]"#),
    ("eth_getBlockByNumber", r#"["0x7fffffff", false]"#),
];
/// The number of blocks that [`POSTING_EVENTS`] can remove and post.
const MAX_DEPTH: u64 = 8;

/// Something that happens to both clusters.
#[derive(Debug, Clone, Copy)]
enum Event {
    Call(Process, &'static str),
    /// A call of `admin_startSequencer` with the op-node's own head.
    Start(usize),
    /// A call of `admin_startSequencer` with the zero hash.
    TrialStart(usize),
    Transfer {
        from: usize,
        to: usize,
    },
    /// A call on the op-conductor of `on` that adds `member` again, with the address that it has.
    AddAgain {
        on: usize,
        member: usize,
        method: &'static str,
    },
    Override(usize, bool),
    Crash(Process),
    RestartNode(usize, NodeFlags),
    StopExecutionClient(usize),
    /// The execution client loses this many blocks, while its op-node keeps running.
    LoseBlocks(usize, u64),
    /// A call of `admin_postUnsafePayload` with the block that is this far below the last one.
    Post(usize, u64, Payload),
    /// A restart of op-node with `--syncmode=execution-layer` and this `--l2.enginekind`.
    RestartWithElSync(usize, &'static str),
}

/// The content of a posted block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Payload {
    Intact,
    WrongHash,
    /// The hash is right, but the execution client rejects the block.
    Invalid,
}

/// The events on a halted chain, on which server 2 can get blocks only through the admin API.
const POSTING_EVENTS: &[Event] = &[
    // op-node ignores the blocks that its client has lost, until it is reset.
    Event::LoseBlocks(2, MAX_DEPTH),
    Event::Post(2, 7, Payload::Intact),
    Event::Call(Node(2), "admin_resetDerivationPipeline"),
    // Only a wrong hash is an error. An invalid block is dropped, and does not block the valid one.
    Event::Post(2, 7, Payload::WrongHash),
    Event::Post(2, 7, Payload::Invalid),
    Event::Post(2, 7, Payload::Intact),
    Event::Post(2, 7, Payload::Intact),
    // A block waits in the queue for its parent.
    Event::Post(2, 5, Payload::Intact),
    Event::Post(2, 6, Payload::Intact),
    // A reset removes no block from the client.
    Event::Call(Node(2), "admin_resetDerivationPipeline"),
    // op-node has no head until it gets a block. That block ends the sync, and is finalized.
    Event::RestartWithElSync(2, "reth"),
    Event::Post(2, 4, Payload::Intact),
    // With a finalized block, op-node skips the sync of op-geth, and swallows the first block.
    Event::RestartWithElSync(2, "geth"),
    Event::Post(2, 3, Payload::Intact),
    Event::Post(2, 3, Payload::Intact),
    // In this mode, op-node adopts a block after a gap, and leaves its client behind.
    Event::Post(2, 0, Payload::Intact),
];

/// The events, which begin on a halted chain with paused op-conductors and the leader 0.
const EVENTS: &[Event] = &[
    // Without an unsafe head in Raft, only a manual start on the leader works.
    Event::Call(Conductor(0), "conductor_resume"),
    Event::Call(Conductor(0), "conductor_pause"),
    Event::Call(Node(0), "admin_stopSequencer"),
    Event::Start(1),
    Event::TrialStart(0),
    Event::Start(0),
    Event::TrialStart(0),
    // A sequencer that loses leadership stays active, and publishes nothing.
    Event::Call(Conductor(1), "conductor_transferLeader"),
    Event::Transfer { from: 1, to: 2 },
    Event::Transfer { from: 0, to: 0 },
    Event::Transfer { from: 0, to: 1 },
    Event::TrialStart(0),
    // A resumed follower stops its sequencer, and a resumed leader starts its own.
    Event::Call(Conductor(0), "conductor_resume"),
    Event::Call(Conductor(1), "conductor_resume"),
    Event::Call(Conductor(2), "conductor_resume"),
    Event::Transfer { from: 1, to: 2 },
    // Raft picks the first of the other voters, so two servers pick each other.
    Event::Call(Conductor(2), "conductor_transferLeader"),
    Event::Call(Conductor(0), "conductor_transferLeader"),
    Event::Call(Conductor(1), "conductor_transferLeader"),
    Event::Transfer { from: 0, to: 2 },
    // Only the leader changes a member, and a voter that is added as a nonvoter stays a voter.
    Event::AddAgain {
        on: 0,
        member: 1,
        method: "conductor_addServerAsVoter",
    },
    Event::AddAgain {
        on: 2,
        member: 1,
        method: "conductor_addServerAsVoter",
    },
    Event::AddAgain {
        on: 2,
        member: 1,
        method: "conductor_addServerAsNonvoter",
    },
    // op-conductor does not notice a stop until it is resumed.
    Event::Call(Node(2), "admin_stopSequencer"),
    Event::Call(Conductor(2), "conductor_resume"),
    // An override changes the answers of a follower, but starts no sequencer.
    Event::Override(0, true),
    Event::TrialStart(0),
    Event::Override(0, false),
    // An unhealthy leader passes leadership to the only other voter.
    Event::Crash(Conductor(0)),
    Event::TrialStart(0),
    Event::Crash(Node(2)),
    Event::Call(Conductor(2), "conductor_resume"),
    // Without its op-conductor, a sequencer publishes only after an override.
    Event::Crash(Conductor(1)),
    Event::Call(Node(1), "admin_overrideLeader"),
    Event::Call(Node(1), "admin_stopSequencer"),
    // Flags and programs are missing.
    Event::RestartNode(
        2,
        NodeFlags {
            has_admin_api: false,
            has_p2p: false,
            ..NodeFlags::MEMBER
        },
    ),
    Event::Call(Conductor(2), "conductor_resume"),
    Event::RestartNode(
        2,
        NodeFlags {
            has_conductor: false,
            has_sequencer: false,
            ..NodeFlags::MEMBER
        },
    ),
    Event::TrialStart(2),
    Event::Call(Node(2), "admin_stopSequencer"),
    Event::StopExecutionClient(2),
];

/// A real cluster and a simulated one.
struct Pair {
    real: LocalCluster,
    simulated: SimulatedCluster,
    /// The number of the last real block and the last simulated block, once the chain has halted.
    last_blocks: Option<(u64, Block)>,
}

pub(super) fn compare_all_events() {
    let mut pair = Pair::start();
    pair.wait_until_alike();
    for event in EVENTS {
        println!("==== {event:?}");
        pair.apply(*event);
    }
}

pub(super) fn compare_posting_events() {
    let mut pair = Pair::start();
    pair.isolate_execution_client(2);
    pair.wait_until_alike();
    pair.apply(Event::Start(0));
    wait_for_blocks(&pair.real.devnet.host(2), MAX_DEPTH);
    pair.apply(Event::Call(Node(0), "admin_stopSequencer"));
    pair.last_blocks = Some((
        unsafe_head_number(&pair.real.devnet.host(0)),
        pair.simulated.state().world.servers[0].node.head,
    ));
    for event in POSTING_EVENTS {
        println!("==== {event:?}");
        pair.apply(*event);
    }
}

impl Pair {
    fn start() -> Pair {
        Pair::start_with(Profile::DEFAULT)
    }

    fn start_with(profile: Profile) -> Pair {
        let mut real = LocalCluster::start_on(Devnet::start_with(profile), &[]);
        let mut world = World::new(1_000, 0);
        // The health of a halted chain would otherwise depend on the speed of this host.
        world.unsafe_interval_ms = 3_600_000;
        for host in real.hosts() {
            let flags = real.conductor_flags.get_mut(&host).unwrap();
            flags.extend(["--paused", "--healthcheck.unsafe-interval=3600"].map(str::to_owned));
            // The longest lease that Raft allows keeps a busy host from causing an election.
            flags.extend(
                ["--raft.heartbeat-timeout=1s", "--raft.lease-timeout=1s"].map(str::to_owned),
            );
            real.start_conductor(&host);
            let server = world.add_server(real.server_id(&host));
            world.servers[server].conductor.release = query_release(&real, server);
        }
        real.transfer_leadership(&real.devnet.host(0));
        world.form_cluster(&SERVERS);
        Pair {
            real,
            simulated: SimulatedCluster::start(world, Layout::SeparateHosts),
            last_blocks: None,
        }
    }

    /// Takes away the peers from which an execution client would get the blocks that it lacks.
    fn isolate_execution_client(&mut self, server: usize) {
        let host = self.real.devnet.host(server);
        let mut flags = self.real.devnet.program_flags(&host, "op-geth");
        flags.push("--maxpeers=0".to_owned());
        self.real.devnet.start_program(&host, "op-geth", &flags);
        self.simulated.state().world.servers[server].node.fills_gaps = false;
    }

    /// Applies an event to both clusters, and compares them.
    fn apply(&mut self, event: Event) {
        let world = self.simulated.state().world.clone();
        let devnet = &mut self.real.devnet;
        match event {
            Event::Call(process, method) => return self.change(process, method, [&json!([]); 2]),
            Event::Start(server) => {
                let real = json!([unsafe_head(&devnet.host(server))["hash"]]);
                let simulated = json!([world.servers[server].node.head.hash()]);
                return self.change(Node(server), "admin_startSequencer", [&real, &simulated]);
            }
            Event::TrialStart(server) => {
                let params = json!([format!("0x{:064x}", 0)]);
                return self.change(Node(server), "admin_startSequencer", [&params; 2]);
            }
            Event::Transfer { from, to } => {
                let target = &world.servers[to];
                let real = json!([target.id, devnet.raft_address(to)]);
                let simulated = json!([target.id, target.raft_address]);
                return self.change(
                    Conductor(from),
                    "conductor_transferLeaderToServer",
                    [&real, &simulated],
                );
            }
            Event::AddAgain { on, member, method } => {
                let server = &world.servers[member];
                let real = json!([server.id, devnet.raft_address(member), 0]);
                let simulated = json!([server.id, server.raft_address, 0]);
                return self.change(Conductor(on), method, [&real, &simulated]);
            }
            Event::Override(server, value) => {
                return self.change(
                    Conductor(server),
                    "conductor_overrideLeader",
                    [&json!([value]); 2],
                );
            }
            Event::Crash(process) => {
                let (host, program) = match process {
                    Conductor(server) => (devnet.host(server), "op-conductor"),
                    Node(server) => (devnet.host(server), "op-node"),
                    Client(server) => (devnet.host(server), "op-geth"),
                };
                devnet.send_signal(&host, program, rustix::process::Signal::KILL);
                self.simulated.state().world.crash(process);
            }
            Event::RestartNode(server, flags) => self.restart_node(server, flags),
            Event::StopExecutionClient(server) => {
                devnet.stop_program(&devnet.host(server), "op-geth");
                self.simulated.state().world.servers[server]
                    .node
                    .is_client_down = true;
            }
            Event::LoseBlocks(server, count) => {
                let kept = json!([format!("{:#x}", self.last_blocks.unwrap().0 - count)]);
                rpc::call_with(&devnet.execution_url(server), "debug_setHead", &kept).unwrap();
                let mut state = self.simulated.state();
                state.world.kill_client(server, count);
                state.world.restart(Client(server));
            }
            Event::Post(server, depth, payload) => {
                let real = self.real_envelope(depth, payload);
                let simulated = self.simulated_envelope(depth, payload);
                let params = [&json!([real]), &json!([simulated])];
                return self.change(Node(server), "admin_postUnsafePayload", params);
            }
            Event::RestartWithElSync(server, engine_kind) => {
                let host = devnet.host(server);
                let mut flags = devnet.program_flags(&host, "op-node");
                flags.extend([
                    "--syncmode=execution-layer".to_owned(),
                    "--syncmode.offset-el-safe=0s".to_owned(),
                    format!("--l2.enginekind={engine_kind}"),
                ]);
                devnet.start_program(&host, "op-node", &flags);

                let mut state = self.simulated.state();
                state.world.servers[server].node.has_el_sync = true;
                state.world.servers[server].node.swallows_first_block = engine_kind == "geth";
                state.world.restart(Node(server));
            }
        }
        self.wait_until_alike();
    }

    /// Returns the envelope of the real block that is `depth` below the last one.
    fn real_envelope(&self, depth: u64, payload: Payload) -> Value {
        let dir = self.real.server_dir(&self.real.devnet.host(0));
        let block = format!("--block={}", self.last_blocks.unwrap().0 - depth);
        let dir = dir.to_str().unwrap();
        let mut entry = run(&["log", dir, &block, "--payload", "--format=json"]).json();
        let mut envelope = entry["payload"].take();
        if payload != Payload::Intact {
            envelope["executionPayload"]["stateRoot"] = json!(format!("0x{:064x}", 1));
        }
        if payload == Payload::Invalid {
            // The error for a wrong hash ends with the right one.
            let url = self.real.devnet.node_url(0);
            let error = rpc::error_message(&url, "admin_postUnsafePayload", &json!([envelope]));
            envelope["executionPayload"]["blockHash"] = json!(error.rsplit(' ').next());
        }
        envelope
    }

    /// Returns the envelope of the simulated block that is `depth` below the last one.
    fn simulated_envelope(&self, depth: u64, payload: Payload) -> Value {
        let (_, last) = self.last_blocks.unwrap();
        let world = &mut self.simulated.state().world;
        let mut block = world.blocks.ancestor(last, last.number - depth).unwrap();
        if payload == Payload::Invalid {
            let parent = world.blocks.ancestor(block, block.number - 1).unwrap();
            block = world.blocks.add_child(parent, 0, false);
            world.blocks.mark_invalid(block);
        }
        let envelope = Envelope::decode(&world.encode_envelope(block)).unwrap();
        let mut envelope = envelope.to_json().unwrap();
        if payload == Payload::WrongHash {
            envelope["executionPayload"]["blockHash"] = json!(format!("0x{:064x}", 1));
        }
        envelope
    }

    fn restart_node(&mut self, server: usize, flags: NodeFlags) {
        let devnet = &mut self.real.devnet;
        let host = devnet.host(server);
        let mut args = devnet.standalone_node_flags(&host);
        args.extend([
            "--sequencer.stopped".to_owned(),
            format!("--conductor.rpc={}", devnet.conductor_url(server)),
            format!("--conductor.enabled={}", flags.has_conductor),
            format!("--rpc.enable-admin={}", flags.has_admin_api),
            format!("--sequencer.enabled={}", flags.has_sequencer),
            format!("--p2p.disable={}", !flags.has_p2p),
        ]);
        devnet.start_program(&host, "op-node", &args);

        let mut state = self.simulated.state();
        state.world.servers[server].node.flags = flags;
        state.world.restart(Node(server));
    }

    /// Returns the URL of `process` in the real cluster, and that in the simulated one.
    fn urls(&self, process: Process) -> [String; 2] {
        let real = match process {
            Conductor(server) => self.real.devnet.conductor_url(server),
            Node(server) => self.real.devnet.node_url(server),
            Client(server) => self.real.devnet.execution_url(server),
        };
        [real, self.simulated.url(process)]
    }

    /// Returns the real response and the simulated one. A missing response is `null`.
    fn send(&self, process: Process, method: &str, params: [&Value; 2]) -> [Value; 2] {
        let urls = self.urls(process);
        [0, 1].map(|side| {
            rpc::send_request(&urls[side], method, params[side], TIMEOUT).unwrap_or_default()
        })
    }

    /// Sends a call that may change the clusters, and compares its responses and its effects.
    fn change(&self, process: Process, method: &str, params: [&Value; 2]) {
        if self.compare_call(process, method, params) {
            self.wait_until_alike();
        }
    }

    /// Sends a call to both clusters, compares the responses, and returns whether it succeeded.
    fn compare_call(&self, process: Process, method: &str, params: [&Value; 2]) -> bool {
        let [real, simulated] = self.send(process, method, params);
        assert!(
            is_alike("", &real, &simulated),
            "real: {real}\nsimulated: {simulated}"
        );
        real.get("result").is_some()
    }

    /// Lets the simulated cluster settle, and waits until the real one is in the same state.
    fn wait_until_alike(&self) {
        self.simulated.state().world.advance(10_000);
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let differences = self.find_differences();
            if differences.is_empty() {
                return;
            }
            assert!(
                Instant::now() < deadline,
                "{}\n{}",
                self.real.devnet.log_tails(),
                differences.join("\n")
            );
        }
    }

    fn find_differences(&self) -> Vec<String> {
        let mut differences = Vec::new();
        let earlier_heads = self.heads();
        sleep(WATCH_TIME);
        let heads = self.heads();
        for server in SERVERS {
            let [real, simulated] =
                [0, 1].map(|side| heads[server][side] != earlier_heads[server][side]);
            if real != simulated {
                differences.push(format!(
                    "op-node {server} gets blocks: real {real}, simulated {simulated}"
                ));
            }
        }

        for process in [
            SERVERS.map(Conductor),
            SERVERS.map(Node),
            SERVERS.map(Client),
        ]
        .concat()
        {
            if self.simulated.state().world.liveness(process) == Liveness::Frozen {
                continue;
            }
            let queries = match process {
                Conductor(_) | Node(_) => &QUERIES[..],
                Client(_) => &CLIENT_QUERIES,
            };
            for (method, params) in queries {
                let params: Value = serde_json::from_str(params).unwrap();
                differences.extend(self.compare_query(process, method, [&params; 2]));
            }
        }

        let Some((real_last, simulated_last)) = self.last_blocks else {
            return differences;
        };
        let last_numbers = [real_last, simulated_last.number];
        for server in SERVERS {
            // An op-node without a head reports block 0, whose distance differs between the chains.
            let [real, simulated] = [0, 1].map(|side| {
                let number = heads[server][side].as_ref()?["number"].as_u64()?;
                (number > 0).then(|| last_numbers[side] - number)
            });
            if real != simulated {
                differences.push(format!(
                    "op-node {server} is behind by: real {real:?}, simulated {simulated:?}"
                ));
            }
            // On a chain without blocks, op-geth reports its index of transactions as a sync.
            differences.extend(self.compare_query(Client(server), "eth_syncing", [&json!([]); 2]));
            // The error of a follower's op-conductor shows whether its client has a block.
            for depth in 0..=MAX_DEPTH {
                let tags = last_numbers.map(|last| format!("{:#x}", last - depth));
                let [real, simulated] = tags.clone().map(|tag| json!([tag]));
                let method = "optimism_outputAtBlock";
                differences.extend(self.compare_query(
                    Conductor(server),
                    method,
                    [&real, &simulated],
                ));
                let [real, simulated] = tags.map(|tag| json!([tag, false]));
                let method = "eth_getBlockByNumber";
                differences.extend(self.compare_query(Client(server), method, [&real, &simulated]));
            }
        }
        differences
    }

    /// Sends a read-only call to both clusters, and describes the difference between the responses.
    fn compare_query(&self, process: Process, method: &str, params: [&Value; 2]) -> Option<String> {
        let [real, simulated] = self.send(process, method, params);
        if is_alike("", &real, &simulated) {
            return None;
        }
        let params = params[0];
        Some(format!(
            "{process:?} {method}{params}: real {real}, simulated {simulated}"
        ))
    }

    fn heads(&self) -> [[Option<Value>; 2]; 3] {
        SERVERS.map(|server| self.urls(Node(server)).map(|url| rpc::unsafe_head(&url)))
    }
}

/// Returns the simulated release that has the version of a real op-conductor.
fn query_release(real: &LocalCluster, server: usize) -> ConductorRelease {
    let version = rpc::call(&real.devnet.conductor_url(server), "health_status").unwrap();
    let mut releases = ConductorRelease::ALL.into_iter();
    releases
        .find(|release| version == release.version())
        .unwrap_or_else(|| panic!("op-conductor {version} is not simulated"))
}

/// Returns whether the `simulated` value of `key` matches the `real` one, which may have more keys.
fn is_alike(key: &str, real: &Value, simulated: &Value) -> bool {
    if VARIABLE_KEYS.contains(&key) {
        return discriminant(real) == discriminant(simulated);
    }
    match (real, simulated) {
        (Value::Object(real), Value::Object(simulated)) => simulated
            .iter()
            .all(|(key, value)| real.get(key).is_some_and(|real| is_alike(key, real, value))),
        (Value::Array(real), Value::Array(simulated)) => {
            real.len() == simulated.len()
                && real
                    .iter()
                    .zip(simulated)
                    .all(|(real, simulated)| is_alike(key, real, simulated))
        }
        // A real error also has addresses and hashes between its parts, and other indexes.
        (Value::String(real), Value::String(simulated)) if key == "message" => {
            let parts = simulated.split(": ");
            parts
                .flat_map(|part| part.split(|character: char| character.is_ascii_digit()))
                .all(|part| real.contains(part))
        }
        (Value::String(real), Value::String(simulated)) if real.starts_with("0x") => {
            real.len() == simulated.len()
        }
        _ => real == simulated,
    }
}
