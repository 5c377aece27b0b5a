//! Mock op-conductors and op-nodes on loopback, which respond as upstream's do.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimePrinter;
use serde_json::{Value, json};

/// The ids of the servers. The first is the leader.
pub(super) const IDS: [&str; 3] = ["n1", "n2", "n3"];
/// The time of the genesis block, in seconds since the Unix epoch.
const GENESIS_TIME: i64 = 1_700_000_000;

/// The behavior of the cluster, which a test can change at any time.
pub(super) struct Behavior {
    pub(super) is_paused: bool,
    /// The servers whose op-node is sequencing.
    pub(super) sequencers: Vec<&'static str>,
    pub(super) is_advancing: bool,
    pub(super) block_seconds: i64,
    /// The difference between the clocks of all servers and that of this host.
    pub(super) clock_offset_seconds: i64,
    /// The time that the leader takes for each response.
    pub(super) leader_delay: Duration,
    /// The servers that accept requests, but never respond.
    pub(super) hanging: Vec<&'static str>,
    /// A header line without which every request is refused.
    pub(super) required_header: Option<&'static str>,
    /// The Raft addresses. By default they are the RPC addresses, so that every address that
    /// `status` derives belongs to this mock.
    pub(super) raft_addresses: Vec<SocketAddr>,
    /// The server and the method of each call that was received.
    pub(super) calls: Vec<(&'static str, String)>,
}

/// The program that a listener stands in for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Program {
    Conductor,
    OpNode,
}

/// A cluster of three servers, which serves until the test process exits.
pub(super) struct MockCluster {
    pub(super) conductor_urls: Vec<String>,
    pub(super) op_node_urls: Vec<String>,
    behavior: Arc<Mutex<Behavior>>,
}

impl MockCluster {
    /// Starts a healthy cluster.
    pub(super) fn start() -> MockCluster {
        let behavior = Arc::new(Mutex::new(Behavior {
            is_paused: false,
            sequencers: vec![IDS[0]],
            is_advancing: true,
            block_seconds: 1,
            clock_offset_seconds: 0,
            leader_delay: Duration::ZERO,
            hanging: Vec::new(),
            required_header: None,
            raft_addresses: Vec::new(),
            calls: Vec::new(),
        }));
        let conductors = IDS.map(|id| listen(id, Program::Conductor, &behavior));
        let op_nodes = IDS.map(|id| listen(id, Program::OpNode, &behavior));
        behavior.lock().unwrap().raft_addresses = conductors.to_vec();
        MockCluster {
            conductor_urls: conductors.map(http_url).to_vec(),
            op_node_urls: op_nodes.map(http_url).to_vec(),
            behavior,
        }
    }

    /// Starts a cluster whose op-conductors are all paused, and whose chain is halted.
    pub(super) fn start_halted() -> MockCluster {
        let cluster = MockCluster::start();
        let mut behavior = cluster.behavior();
        behavior.is_paused = true;
        behavior.sequencers.clear();
        behavior.is_advancing = false;
        drop(behavior);
        cluster
    }

    pub(super) fn behavior(&self) -> MutexGuard<'_, Behavior> {
        self.behavior.lock().unwrap()
    }

    /// Returns the URLs of all op-conductors, separated by spaces.
    pub(super) fn urls(&self) -> String {
        self.conductor_urls.join(" ")
    }

    /// Returns the `config.toml` of op-conductor-ops for this cluster, whose network is `main`.
    pub(super) fn ops_config(&self) -> String {
        let mut config = format!("[networks.main]\nsequencers = {IDS:?}\n");
        for (index, id) in IDS.iter().enumerate() {
            config += &format!(
                "[sequencers.{id}]\nraft_addr = '{}'\nconductor_rpc_url = '{}'\nnode_rpc_url = '{}'\nvoting = true\n",
                self.behavior().raft_addresses[index],
                self.conductor_urls[index],
                self.op_node_urls[index]
            );
        }
        config
    }
}

/// A loopback port that refuses connections. It belongs to an outgoing connection, so that no other
/// test can listen on it.
pub(super) struct ClosedPort {
    stream: TcpStream,
    _peer: TcpListener,
}

impl ClosedPort {
    pub(super) fn new() -> ClosedPort {
        let peer = TcpListener::bind("127.0.0.1:0").unwrap();
        ClosedPort {
            stream: TcpStream::connect(peer.local_addr().unwrap()).unwrap(),
            _peer: peer,
        }
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.stream.local_addr().unwrap()
    }

    pub(super) fn url(&self) -> String {
        http_url(self.address())
    }
}

fn http_url(address: SocketAddr) -> String {
    format!("http://{address}")
}

fn listen(id: &'static str, program: Program, behavior: &Arc<Mutex<Behavior>>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let behavior = Arc::clone(behavior);
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let behavior = Arc::clone(&behavior);
            // Errors are expected, because a probe of the Raft port sends no request.
            thread::spawn(move || serve(&stream, id, program, &behavior).ok());
        }
    });
    address
}

/// Responds to one HTTP request, which has one JSON-RPC call or a batch.
fn serve(
    mut stream: &TcpStream,
    id: &'static str,
    program: Program,
    behavior: &Mutex<Behavior>,
) -> io::Result<()> {
    let (headers, request) = read_request(stream)?;
    let mut behavior = behavior.lock().unwrap();
    if behavior
        .required_header
        .is_some_and(|required| !headers.iter().any(|header| header == required))
    {
        return write!(
            stream,
            "HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
        );
    }

    let now = Timestamp::now().as_second() + behavior.clock_offset_seconds;
    let response = match &request {
        Value::Array(calls) => calls
            .iter()
            .map(|call| behavior.respond(id, program, call, now))
            .collect(),
        call => behavior.respond(id, program, call, now),
    };
    let is_hanging = behavior.hanging.contains(&id);
    let delay = if id == IDS[0] {
        behavior.leader_delay
    } else {
        Duration::ZERO
    };
    drop(behavior);

    if is_hanging {
        // This returns when the client gives up.
        return stream.read_to_end(&mut Vec::new()).map(drop);
    }
    thread::sleep(delay);
    let date = DateTimePrinter::new()
        .timestamp_to_rfc9110_string(&Timestamp::from_second(now).unwrap())
        .unwrap();
    let body = response.to_string();
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nDate: {date}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
}

/// Returns the header lines in lower case, and the JSON body.
fn read_request(stream: &TcpStream) -> io::Result<(Vec<String>, Value)> {
    let mut reader = BufReader::new(stream);
    let mut headers = Vec::new();
    for line in reader.by_ref().lines() {
        let line = line?.to_ascii_lowercase();
        if line.is_empty() {
            break;
        }
        headers.push(line);
    }
    let body_len = headers
        .iter()
        .find_map(|header| header.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; body_len.unwrap_or(0)];
    reader.read_exact(&mut body)?;
    Ok((headers, serde_json::from_slice(&body)?))
}

impl Behavior {
    fn respond(&mut self, id: &'static str, program: Program, call: &Value, now: i64) -> Value {
        let method = call["method"].as_str().unwrap();
        self.calls.push((id, method.to_owned()));
        let result = if method.starts_with("conductor_") {
            self.conductor_result(id, method)
        } else if program == Program::OpNode || id == IDS[0] {
            self.backend_result(id, method, now)
        } else {
            return error_response(
                call,
                -32000,
                "refusing to proxy request to non-leader sequencer",
            );
        };
        match result {
            Some(result) => json!({"jsonrpc": "2.0", "id": call["id"], "result": result}),
            None => error_response(
                call,
                -32601,
                &format!("the method {method} does not exist/is not available"),
            ),
        }
    }

    fn conductor_result(&self, id: &str, method: &str) -> Option<Value> {
        let members: Vec<Value> = IDS
            .iter()
            .zip(&self.raft_addresses)
            .map(|(id, address)| json!({"id": id, "addr": address.to_string(), "suffrage": 0}))
            .collect();
        Some(match method {
            "conductor_leader" => json!(id == IDS[0]),
            "conductor_leaderWithID" => members[0].clone(),
            "conductor_clusterMembership" => json!({"servers": members, "version": 1}),
            "conductor_paused" => json!(self.is_paused),
            "conductor_stopped" | "conductor_leaderOverridden" => json!(false),
            "conductor_sequencerHealthy" => json!(true),
            "conductor_resume" => Value::Null,
            _ => return None,
        })
    }

    /// Returns the result of an op-node or an execution client.
    fn backend_result(&self, id: &str, method: &str, now: i64) -> Option<Value> {
        let number = if self.is_advancing {
            (now - GENESIS_TIME) / self.block_seconds
        } else {
            100
        };
        let hash = format!("0x{number:064x}");
        let parent_hash = format!("0x{:064x}", number - 1);
        let timestamp = GENESIS_TIME + number * self.block_seconds;
        Some(match method {
            "optimism_syncStatus" => {
                json!({"unsafe_l2": {"number": number, "hash": hash, "parentHash": parent_hash, "timestamp": timestamp}})
            }
            "optimism_rollupConfig" => json!({"block_time": self.block_seconds}),
            "admin_sequencerActive" => json!(self.sequencers.contains(&id)),
            "opp2p_peerStats" => json!({"connected": 2}),
            "eth_getBlockByNumber" => json!({"number": format!("{number:#x}"), "hash": hash}),
            _ => return None,
        })
    }
}

fn error_response(call: &Value, code: i64, message: &str) -> Value {
    json!({"jsonrpc": "2.0", "id": call["id"], "error": {"code": code, "message": message}})
}
