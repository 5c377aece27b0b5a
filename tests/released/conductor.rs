//! A mock op-conductor that is the only member of its cluster, for the commands that run `status
//! URL`.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimePrinter;
use serde_json::{Value, json};

/// The time on the mock's clock, in seconds since the Unix epoch. `status` computes a block's age
/// from the `Date` header.
const CLOCK_SECONDS: i64 = 1_800_000_000;

/// The state of the chain that the mock reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Chain {
    /// The sequencer is active, and the unsafe head is new.
    Producing,
    /// op-conductor is paused, the sequencer is stopped, and the unsafe head is ten minutes old.
    Halted,
}

/// Starts the mock on loopback and returns its URL. It serves until the test process exits.
pub(super) fn start(chain: Chain) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            // Errors are expected: the address is also the Raft address, which `status` probes
            // without sending a request.
            thread::spawn(move || serve_batch(&stream, chain, address).ok());
        }
    });
    format!("http://{address}")
}

/// Responds to one HTTP request that contains a batch of JSON-RPC calls.
fn serve_batch(mut stream: &TcpStream, chain: Chain, address: SocketAddr) -> io::Result<()> {
    let calls: Vec<Value> = serde_json::from_slice(&read_body(stream)?)?;
    let responses: Vec<Value> = calls
        .iter()
        .map(|call| respond(call, chain, address))
        .collect();
    let body = serde_json::to_string(&responses)?;
    let clock = Timestamp::from_second(CLOCK_SECONDS).unwrap();
    let date = DateTimePrinter::new()
        .timestamp_to_rfc9110_string(&clock)
        .unwrap();
    let body_len = body.len();
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nDate: {date}\r\nContent-Length: {body_len}\r\nConnection: \
         close\r\n\r\n{body}"
    )
}

fn read_body(stream: &TcpStream) -> io::Result<Vec<u8>> {
    let mut reader = BufReader::new(stream);
    let mut body_len = 0;
    for line in reader.by_ref().lines() {
        let line = line?.to_ascii_lowercase();
        if line.is_empty() {
            break;
        }
        if let Some(value) = line.strip_prefix("content-length:") {
            body_len = value.trim().parse().map_err(io::Error::other)?;
        }
    }
    let mut body = vec![0; body_len];
    reader.read_exact(&mut body)?;
    Ok(body)
}

fn respond(call: &Value, chain: Chain, address: SocketAddr) -> Value {
    let is_producing = chain == Chain::Producing;
    let server = json!({"id": "a", "addr": address.to_string(), "suffrage": 0});
    let hash = format!("0x{:064x}", 100);
    let result = match call["method"].as_str().unwrap_or_default() {
        "conductor_leaderWithID" => server,
        "conductor_clusterMembership" => json!({"servers": [server], "version": 1}),
        "conductor_leader" | "conductor_sequencerHealthy" => json!(true),
        "conductor_stopped" | "conductor_leaderOverridden" => json!(false),
        "conductor_paused" => json!(!is_producing),
        "admin_sequencerActive" => json!(is_producing),
        "optimism_rollupConfig" => json!({"block_time": 1}),
        "optimism_syncStatus" => {
            let timestamp = if is_producing {
                CLOCK_SECONDS
            } else {
                CLOCK_SECONDS - 600
            };
            json!({"unsafe_l2": {"number": 100, "hash": hash, "timestamp": timestamp}})
        }
        "eth_getBlockByNumber" => json!({"number": "0x0"}),
        method => {
            let error =
                json!({"code": -32601, "message": format!("the method {method} does not exist")});
            return json!({"jsonrpc": "2.0", "id": call["id"], "error": error});
        }
    };
    json!({"jsonrpc": "2.0", "id": call["id"], "result": result})
}
