//! Two op-nodes and two op-conductors that answer over HTTP as the real ones do, on a chain whose next block comes after a few
//! answers: a loaded machine has as much time between two blocks as others. A call can be refused, cut off or left hanging,
//! before or after it has had its effect.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::Duration;

use op_conductor_init::handover::Nodes;
use op_conductor_init::handover::nodes::{Conductor, OpNode};
use op_conductor_init::head::Endpoint;
use serde_json::{Value, json};

const TICK: Duration = Duration::from_millis(30);
/// So many calls are answered between two blocks, unless for so many ticks nobody asks anything.
const ANSWERS: usize = 8;
const QUIET: usize = 10;

/// Who is asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Who {
    /// The op-node without op-conductor.
    Single,
    /// The op-node of the leader.
    Leader,
    Conductor,
    Follower,
    /// The op-conductor of the single op-node, where that is a cluster of its own.
    Old,
}

/// How a call fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Refused,
    /// A proxy answers in its place.
    Gateway,
    /// The connection ends without an answer.
    Cut,
    /// No answer comes.
    Hang,
    /// The program ends, and its port refuses connections.
    Dies,
}

/// A method, whom it was called on, and how many sequencers had been stopped or started until then.
pub(super) type Call = (usize, Who, String);

/// The call that fails: the first one like this.
#[derive(Debug, Clone)]
pub(super) struct Broken {
    pub call: Call,
    pub fault: Fault,
    /// Whether it has its effect all the same.
    pub is_done: bool,
    /// Whether the server answers nothing from then on.
    pub for_good: bool,
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// Newest blocks of both op-nodes.
    pub heads: [u64; 2],
    pub active: [bool; 2],
    pub paused: [bool; 2],
    pub healthy: [bool; 2],
    /// Whether both op-nodes ever sequenced at a time.
    pub had_two: bool,
    /// All calls, in order.
    pub calls: Vec<Call>,
    pub broken: Option<Broken>,
    /// Whom nobody hears any more.
    pub silent: Option<(Who, Fault)>,
    /// Whether some other server makes blocks.
    pub other_sequences: bool,
    /// An op-node that makes no blocks, and so doesn't stop either.
    pub stuck: Option<Who>,
    /// Whether the leader's op-node gets no blocks.
    pub is_behind: bool,
    /// An op-node whose blocks nobody takes.
    pub unsigned: Option<Who>,
    /// Whether the other op-conductor leads: the leader's op-node can't make a block then.
    pub is_led_elsewhere: bool,
    /// Whether it has yet to win, when it is asked next.
    pub is_electing: bool,
    /// What op-conductors answer for their execution clients, unless it is a block.
    pub client_error: Option<&'static str>,
    /// First block of the chain that the op-conductors have.
    pub conductors_genesis: u64,
    /// Whether the leader's op-node can't ask its op-conductor.
    pub has_no_conductor: bool,
    /// Whether raft has an unsafe head: an op-conductor that leads and is awake starts its sequencer then.
    pub has_head: bool,
    /// Whether the single op-node runs without `--sequencer.enabled`.
    pub is_disabled: bool,
    /// Calls that a gateway in front of each still lets through, where it limits them, and whether it refused one.
    pub budget: Option<[usize; 4]>,
    pub was_busy: bool,
    /// Whether [`Who::Old`] is paused, if there is one. Awake, it starts its sequencer.
    pub old_paused: Option<bool>,
    /// Calls since the last block, and ticks since the last of them.
    answers: usize,
    quiet: usize,
    /// Whether the port of one that died refuses connections.
    is_closed: bool,
    is_over: bool,
}

pub(crate) struct World {
    pub(super) state: Arc<Mutex<State>>,
    /// Of the op-node without op-conductor, of the leader's, of the leading op-conductor, and of another one.
    pub(crate) urls: [String; 4],
    old: Option<String>,
}

impl Drop for World {
    fn drop(&mut self) {
        self.state.lock().unwrap().is_over = true;
    }
}

impl World {
    /// The single op-node sequences, and both op-conductors are paused.
    pub(crate) fn new() -> World {
        World::at("127.0.0.1")
    }

    /// At 127.0.0.1 a tunnel may refuse connections, and elsewhere only the machine itself.
    pub(super) fn at(host: &'static str) -> World {
        let state = State {
            heads: [7, 7],
            active: [true, false],
            paused: [true; 2],
            healthy: [true; 2],
            ..State::default()
        };
        let state = Arc::new(Mutex::new(state));
        let urls = [Who::Single, Who::Leader, Who::Conductor, Who::Follower]
            .map(|who| serve(who, host, &state));
        let chain = Arc::clone(&state);
        spawn(move || {
            while chain.lock().unwrap().tick() {
                sleep(TICK);
            }
        });
        World {
            state,
            urls,
            old: None,
        }
    }

    /// The single op-node has an op-conductor too, which is awake.
    pub(super) fn of_two_clusters() -> World {
        let mut world = World::with(|state| state.old_paused = Some(false));
        world.old = Some(serve(Who::Old, "127.0.0.1", &world.state));
        world
    }

    pub(super) fn with(change: impl FnOnce(&mut State)) -> World {
        let world = World::new();
        change(&mut world.state.lock().unwrap());
        world
    }

    /// To the leader's op-node, or back from it.
    pub(super) fn nodes(&self, to: Who, timeout: Duration) -> Nodes {
        let endpoint = |who: Who| Endpoint::new(&self.urls[who as usize], []).unwrap();
        let node = |who| OpNode::new(endpoint(who), timeout);
        let conductor = |who| Conductor::new(endpoint(who), timeout);
        let from = if to == Who::Leader {
            Who::Single
        } else {
            Who::Leader
        };
        let mut conductors = vec![conductor(Who::Conductor), conductor(Who::Follower)];
        conductors.extend(
            self.old
                .iter()
                .map(|url| Conductor::new(Endpoint::new(url, []).unwrap(), timeout)),
        );
        Nodes {
            from: node(from),
            to: node(to),
            conductors,
        }
    }

    /// From now on every call works.
    pub(super) fn heal(&self) {
        let mut state = self.state.lock().unwrap();
        (state.broken, state.silent, state.stuck, state.unsigned) = (None, None, None, None);
        if state.is_led_elsewhere {
            // As the answer wants it: the op-node is restarted, and then its op-conductor leads again.
            (state.active[1], state.is_led_elsewhere) = (false, false);
        }
        drop(state);
        while self.state.lock().unwrap().is_closed {
            sleep(TICK);
        }
    }

    /// The op-nodes that sequence, and can publish their blocks.
    pub(super) fn active(&self) -> Vec<Who> {
        let state = self.state.lock().unwrap();
        [Who::Single, Who::Leader]
            .into_iter()
            .filter(|who| state.sequences(*who))
            .collect()
    }
}

impl State {
    /// Blocks reach the other op-node at once. Returns whether the chain goes on.
    fn tick(&mut self) -> bool {
        let is_dead = self.silent == Some((Who::Leader, Fault::Dies));
        self.active[1] |=
            self.has_head && !self.paused[0] && self.stuck != Some(Who::Leader) && !is_dead;
        self.active[0] |= self.old_paused == Some(false);
        self.see();
        let [single, leader] =
            [Who::Single, Who::Leader].map(|who| self.sequences(who) && self.stuck != Some(who));
        self.has_head |= leader;
        self.quiet += 1;
        // Ten in a second.
        if self.quiet.is_multiple_of(3) {
            self.budget
                .iter_mut()
                .flatten()
                .for_each(|left| *left = (*left + 1).min(10));
        }
        let is_time = self.answers >= ANSWERS || self.quiet > QUIET;
        if is_time && (single || leader || self.other_sequences) {
            self.answers = 0;
            let next = self.heads[0].max(self.heads[1]) + 1;
            let old = self.heads;
            self.heads = [next, if self.is_behind { old[1] } else { next }];
            match self.unsigned {
                Some(Who::Leader) if leader => self.heads[0] = old[0],
                Some(Who::Single) if single => self.heads[1] = old[1],
                _ => {}
            }
        }
        !self.is_over
    }

    /// op-node publishes only what its op-conductor accepts, and that accepts it only while it leads.
    fn sequences(&self, who: Who) -> bool {
        self.active[who as usize] && !(who == Who::Leader && self.is_led_elsewhere)
    }

    fn see(&mut self) {
        self.had_two |= self.sequences(Who::Single) && self.sequences(Who::Leader);
    }

    fn call_old(&mut self, method: &str, params: &Value) -> Result<Value, String> {
        let server = json!({"id": "x", "addr": "x:1", "suffrage": 0});
        Ok(match method {
            "conductor_leader" | "conductor_sequencerHealthy" => json!(true),
            "conductor_leaderWithID" => server,
            "conductor_clusterMembership" => json!({"servers": [server], "version": 1}),
            "conductor_paused" => json!(self.old_paused),
            "conductor_pause" | "conductor_resume" => {
                self.old_paused = Some(method == "conductor_pause");
                Value::Null
            }
            _ => return self.call(Who::Single, method, params),
        })
    }

    /// What the call does, and its answer.
    fn call(&mut self, who: Who, method: &str, params: &Value) -> Result<Value, String> {
        if who == Who::Old {
            return self.call_old(method, params);
        }
        let is_conductor = [Who::Conductor, Who::Follower].contains(&who);
        let leads = (who == Who::Conductor) != self.is_led_elsewhere;
        // It passes some questions on, and looks then whether it leads. (op-conductor/rpc/api.go)
        let passed_on = [
            "admin_sequencerActive",
            "optimism_syncStatus",
            "optimism_rollupConfig",
            "eth_getBlockByNumber",
        ];
        let who = match (
            is_conductor && passed_on.contains(&method),
            self.client_error,
        ) {
            (true, Some(error)) if method.starts_with("eth_") => return Err(error.to_owned()),
            (true, _) if !leads => {
                return Err("refusing to proxy request to non-leader sequencer".to_owned());
            }
            (true, _) if method == "optimism_rollupConfig" => {
                return Ok(rollup(self.conductors_genesis));
            }
            (true, _) if method.starts_with("eth_") => return Ok(json!({"number": "0x7"})),
            (true, _) if who == Who::Conductor => Who::Leader,
            _ => who,
        };
        if method == "rpc_modules" {
            return Ok(json!({"rpc": "1.0", if is_conductor { "eth" } else { "admin" }: "1.0"}));
        }
        if method.starts_with("conductor_") != [Who::Conductor, Who::Follower].contains(&who) {
            return Err(format!("the method {method} does not exist"));
        }
        let node = who as usize;
        let member = node.saturating_sub(Who::Conductor as usize);
        Ok(match method {
            "admin_sequencerActive" => json!(self.active[node]),
            "admin_conductorEnabled" => json!(who == Who::Leader || self.old_paused.is_some()),
            "optimism_rollupConfig" => rollup(0),
            "opp2p_self" => {
                json!({"peerID": format!("{who:?}"), "addresses": ["/ip4/127.0.0.1/tcp/1/p2p/a", "/ip4/127.0.0.2/tcp/1/p2p/a"]})
            }
            "optimism_syncStatus" => {
                json!({"unsafe_l2": {"number": self.heads[node], "hash": hash(self.heads[node]), "timestamp": 0}})
            }
            "optimism_outputAtBlock" => return Err("not found".to_owned()),
            "admin_stopSequencer" if !self.active[node] => {
                return Err("sequencer not running".to_owned());
            }
            // It doesn't wait for its block where its op-conductor doesn't lead.
            "admin_stopSequencer" => {
                self.active[node] = false;
                json!(hash(self.heads[node]))
            }
            "admin_startSequencer" if self.is_disabled && who == Who::Single => {
                return Err("sequencer is not enabled".to_owned());
            }
            "admin_startSequencer" if who == Who::Leader && self.is_led_elsewhere => {
                return Err("sequencer is not the leader, aborting".to_owned());
            }
            "admin_startSequencer" if who == Who::Leader && self.has_no_conductor => {
                return Err("sequencer leader check failed: connection refused".to_owned());
            }
            "admin_startSequencer" if self.active[node] => {
                return Err("sequencer already running".to_owned());
            }
            "admin_startSequencer" if params[0] != hash(self.heads[node]) => {
                return Err("block hash does not match".to_owned());
            }
            "admin_startSequencer" => {
                self.active[node] = true;
                self.see();
                Value::Null
            }
            "conductor_leader" => json!(leads && !std::mem::take(&mut self.is_electing)),
            "conductor_leaderWithID" => {
                let id = if self.is_led_elsewhere { "c" } else { "b" };
                json!({"id": id, "addr": format!("{id}:1"), "suffrage": 0})
            }
            "conductor_transferLeader" => {
                self.is_led_elsewhere |= leads;
                self.is_electing = leads;
                Value::Null
            }
            "conductor_clusterMembership" => {
                let server = |id: &str| json!({"id": id, "addr": format!("{id}:1"), "suffrage": 0});
                json!({"servers": [server("a"), server("b"), server("c")], "version": 1})
            }
            "conductor_sequencerHealthy" => json!(self.healthy[member]),
            "conductor_paused" => json!(self.paused[member]),
            "conductor_pause" | "conductor_resume" => {
                self.paused[member] = method == "conductor_pause";
                Value::Null
            }
            _ => return Err(format!("the method {method} does not exist")),
        })
    }
}

fn rollup(genesis: u64) -> Value {
    json!({"genesis": {"l2": {"hash": hash(genesis), "number": 0}}, "block_time": 1})
}

fn hash(number: u64) -> String {
    format!("0x{number:064x}")
}

/// Answers as one of them; returns the URL.
fn serve(who: Who, host: &str, state: &Arc<Mutex<State>>) -> String {
    let mut listener = TcpListener::bind((host, 0)).unwrap();
    let (address, state) = (listener.local_addr().unwrap(), Arc::clone(state));
    spawn(move || {
        let is_dead = || state.lock().unwrap().silent == Some((who, Fault::Dies));
        while !state.lock().unwrap().is_over {
            let Ok((stream, _)) = listener.accept() else {
                continue;
            };
            let mut now = state.lock().unwrap();
            if now.silent == Some((who, Fault::Dies)) {
                now.is_closed = true;
                drop((stream, listener, now));
                while is_dead() {
                    sleep(TICK);
                }
                let mut now = state.lock().unwrap();
                (listener, now.is_closed) = (TcpListener::bind(address).unwrap(), false);
                continue;
            }
            let state = Arc::clone(&state);
            // A client that gives up is no fault of the server.
            spawn(move || answer(stream, who, &state).unwrap_or_default());
        }
    });
    format!("http://{address}")
}

fn answer(mut stream: TcpStream, who: Who, state: &Mutex<State>) -> std::io::Result<()> {
    let (mut request, mut buffer) = (Vec::new(), [0; 4096]);
    let question: Value = loop {
        let len = stream.read(&mut buffer)?;
        if len == 0 {
            return Ok(());
        }
        request.extend_from_slice(&buffer[..len]);
        let body = request
            .windows(4)
            .position(|bytes| bytes == b"\r\n\r\n")
            .map(|at| &request[at + 4..]);
        if let Some(question) = body.and_then(|body| serde_json::from_slice(body).ok()) {
            break question;
        }
    };
    let method = question["method"].as_str().unwrap_or_default();
    let is_trial = method == "admin_startSequencer" && question["params"][0] == hash(0);
    let (fault, result) = {
        let mut state = state.lock().unwrap();
        if let Some(budget) = &mut state.budget {
            let left = &mut budget[who as usize];
            if *left == 0 {
                state.was_busy = true;
                return write!(
                    stream,
                    "HTTP/1.1 429 Too Many Requests\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
                );
            }
            *left -= 1;
        }
        let changes = state
            .calls
            .iter()
            .filter(|(_, _, method)| method.starts_with("admin_st"))
            .count();
        let call = (
            changes,
            who,
            if is_trial {
                "a start without effect"
            } else {
                method
            }
            .to_owned(),
        );
        let is_first = !state.calls.contains(&call);
        state.calls.push(call.clone());
        (state.answers, state.quiet) = (state.answers + 1, 0);
        let broken = state
            .broken
            .clone()
            .filter(|broken| is_first && broken.call == call);
        let silent = state.silent.filter(|(silent, _)| *silent == who);
        if let Some(broken) = broken.as_ref().filter(|it| it.for_good) {
            state.silent = Some((who, broken.fault));
        }
        let waits =
            state.stuck == Some(who) && state.sequences(who) && method == "admin_stopSequencer";
        let waits = waits.then_some(Fault::Hang);
        let is_done =
            silent.is_none() && waits.is_none() && broken.as_ref().is_none_or(|it| it.is_done);
        if broken.as_ref().is_some_and(|it| it.fault == Fault::Dies) {
            state.silent = Some((who, Fault::Dies));
        }
        let result = if is_done {
            state.call(who, method, &question["params"])
        } else {
            Err("no".to_owned())
        };
        if state.silent == Some((who, Fault::Dies)) && [Who::Single, Who::Leader].contains(&who) {
            state.active[who as usize] = false;
        }
        (
            silent
                .map(|(_, fault)| fault)
                .or(broken.map(|it| it.fault))
                .or(waits),
            result,
        )
    };
    let mut status = "200 OK";
    match fault {
        Some(Fault::Cut | Fault::Dies) => return Ok(()),
        // Until the client has had enough.
        Some(Fault::Hang) => return stream.read(&mut buffer).map(drop),
        Some(Fault::Gateway) => status = "502 Bad Gateway",
        Some(Fault::Refused) | None => {}
    }
    let body = match result {
        _ if fault == Some(Fault::Gateway) => "no upstream".to_owned(),
        Ok(result) if fault.is_none() => {
            json!({"jsonrpc": "2.0", "id": 1, "result": result}).to_string()
        }
        Ok(_) => json!({"jsonrpc": "2.0", "id": 1, "error": {"code": -32000, "message": "no"}})
            .to_string(),
        Err(message) => {
            json!({"jsonrpc": "2.0", "id": 1, "error": {"code": -32000, "message": message}})
                .to_string()
        }
    };
    write!(
        stream,
        "HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
}
