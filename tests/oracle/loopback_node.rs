//! Runs servers of real Raft (`oracle node`) as local processes on the loopback interface.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::common::{hex, oracle_path, poll_until};

/// The time that an expected event may take on a host under load.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for a request that needs a disk write and a round trip to the followers.
pub(crate) const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for a request that only reads a server's memory.
const QUERY_TIMEOUT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Raft's timeouts are short, so that a history takes only seconds.
const TIMEOUT_FLAGS: [&str; 3] = [
    "--heartbeat-timeout=200ms",
    "--election-timeout=200ms",
    "--lease-timeout=150ms",
];
/// Snapshots are taken only on request.
const SNAPSHOT_FLAGS: [&str; 2] = ["--snapshot-interval=1h", "--snapshot-like-op-conductor"];

/// A server's transition to the candidate or leader state. Values sort by time.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Campaign {
    time: String,
    pub(crate) server_id: String,
    pub(crate) state: String,
}

/// One Raft server. Its process is killed on drop.
pub(crate) struct LoopbackNode {
    pub(crate) id: String,
    pub(crate) raft_address: String,
    /// The number of entries that a snapshot leaves in the log.
    pub(crate) trailing_logs: usize,
    /// The address of the oracle's HTTP control API.
    control_address: String,
    process: Option<Child>,
    /// The file that collects the JSON events of all runs of this server.
    events_path: PathBuf,
}

/// Returns a loopback address that no other server has. A port that the kernel picks could be
/// handed out twice, or be taken by an outgoing connection.
fn allocate_address() -> String {
    static NEXT_OFFSET: AtomicU16 = AtomicU16::new(0);
    let process_offset = u16::try_from(std::process::id() % 64).unwrap() * 256;
    loop {
        let offset = NEXT_OFFSET.fetch_add(1, Ordering::Relaxed);
        let address = format!("127.0.0.1:{}", 12_000 + (process_offset + offset) % 16_384);
        if TcpListener::bind(&address).is_ok() {
            return address;
        }
    }
}

impl LoopbackNode {
    /// Returns a stopped server that will write its events to a file in `events_dir`.
    pub(crate) fn new(id: &str, events_dir: &Path) -> LoopbackNode {
        LoopbackNode {
            id: id.to_owned(),
            raft_address: allocate_address(),
            trailing_logs: 2,
            control_address: allocate_address(),
            process: None,
            events_path: events_dir.join(format!("{id}.events")),
        }
    }

    /// Starts the server on its subdirectory of `state_dir`.
    pub(crate) fn start(&mut self, raft_version: &str, state_dir: &Path) {
        assert!(!self.is_running(), "{} is already running", self.id);
        let mut command = Command::new(oracle_path(raft_version));
        let events = File::options()
            .create(true)
            .append(true)
            .open(&self.events_path)
            .unwrap();
        command
            .args(["node", "--id", &self.id])
            .args(["--bind", &self.raft_address])
            .args(["--http", &self.control_address])
            .arg("--dir")
            .arg(state_dir)
            .args(TIMEOUT_FLAGS)
            .args(SNAPSHOT_FLAGS)
            .arg(format!("--trailing-logs={}", self.trailing_logs))
            .stdin(Stdio::null())
            .stdout(events)
            .stderr(Stdio::null());
        self.process = Some(command.spawn().unwrap());
    }

    pub(crate) fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Kills the process, if it is running, and waits for it to exit.
    pub(crate) fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    /// Sends `signal` to the process, if it is running.
    pub(crate) fn send_signal(&self, signal: Signal) {
        if let Some(process) = &self.process {
            kill_process(Pid::from_child(process), signal).unwrap();
        }
    }

    /// Sends a request to the control API. Returns `None` if the request fails or times out.
    pub(crate) fn request(
        &self,
        method: &str,
        path: &str,
        body: &str,
        timeout: Duration,
    ) -> Option<Value> {
        let mut stream = TcpStream::connect(&self.control_address).ok()?;
        stream.set_read_timeout(Some(timeout)).ok()?;
        let request_head = format!(
            "{method} {path} HTTP/1.0\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all(request_head.as_bytes()).ok()?;
        stream.write_all(body.as_bytes()).ok()?;

        let mut response = String::new();
        stream.read_to_string(&mut response).ok()?;
        let (response_head, response_body) = response.split_once("\r\n\r\n")?;
        let status_line = response_head.lines().next()?;
        if !status_line.contains(" 200 ") {
            return None;
        }
        serde_json::from_str(response_body).ok()
    }

    /// Submits `block` to Raft, and returns whether the server acknowledged it.
    pub(crate) fn try_commit(&self, block: &[u8], timeout: Duration) -> bool {
        let body = format!(r#"{{"data": "{}"}}"#, hex(block));
        self.request("POST", "/apply", &body, timeout).is_some()
    }

    /// Requests a snapshot, and returns whether the server took one.
    pub(crate) fn try_snapshot(&self) -> bool {
        self.request("POST", "/snapshot", "", COMMIT_TIMEOUT)
            .is_some()
    }

    pub(crate) fn is_leader(&self) -> bool {
        let stats = self.request("GET", "/stats", "", QUERY_TIMEOUT);
        stats.is_some_and(|stats| stats["state"] == "Leader")
    }

    /// Returns the last command that the state machine applied, in hexadecimal.
    pub(crate) fn last_applied(&self) -> Option<String> {
        let fsm = self.request("GET", "/fsm", "", QUERY_TIMEOUT)?;
        fsm["last"].as_str().map(str::to_owned)
    }

    /// Returns the campaigns that Raft has logged for this server.
    pub(crate) fn campaigns(&self) -> Vec<Campaign> {
        let events = std::fs::read_to_string(&self.events_path).unwrap_or_default();
        events
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok())
            .filter(|event| {
                event["event"] == "state"
                    && event["source"] == "log"
                    && event["state"] != "follower"
            })
            .map(|event| Campaign {
                time: event["time"].as_str().unwrap().to_owned(),
                server_id: self.id.clone(),
                state: event["state"].as_str().unwrap().to_owned(),
            })
            .collect()
    }
}

impl Drop for LoopbackNode {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Calls `poll` until it returns a value. Returns `None` after `timeout`.
pub(crate) fn wait_for<T>(timeout: Duration, poll: impl FnMut() -> Option<T>) -> Option<T> {
    poll_until(timeout, POLL_INTERVAL, poll)
}

/// Polls `condition`, and returns whether it became true within [`WAIT_TIMEOUT`].
pub(crate) fn eventually(mut condition: impl FnMut() -> bool) -> bool {
    wait_for(WAIT_TIMEOUT, || condition().then_some(())).is_some()
}
