//! Tests of the observer against mock op-conductors on loopback.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use super::{Target, Timeouts, observe_targets};
use crate::payload::Hash;
use crate::status::classify::classify;
use crate::status::cluster_status::State;
use crate::status::observation::{Backend, NoResponse, Observations};

const IDS: [&str; 3] = ["n1", "n2", "n3"];
/// A timeout that a busy machine does not reach.
const LONG_TIMEOUT: Duration = Duration::from_secs(600);

/// Three op-conductors on one host, of which `n1` is the leader of a chain with a fresh head.
#[derive(Default)]
struct MockCluster {
    /// How many more responses of `n1` deny its leadership.
    leaderless_responses: usize,
    /// The follower whose execution client is down.
    unhealthy_id: Option<&'static str>,
    /// The number of proxied calls that each server has refused, as a follower does with a
    /// warning.
    refused_calls: [usize; 3],
    /// The RPC addresses, which are also the Raft addresses.
    addresses: [String; 3],
}

impl MockCluster {
    fn call(&mut self, position: usize, request: &Value) -> Result<Value, &'static str> {
        let is_healthy = self.unhealthy_id != Some(IDS[position]);
        let members = [0, 1, 2]
            .map(|index| json!({"id": IDS[index], "addr": self.addresses[index], "suffrage": 0}));
        match request["method"].as_str().unwrap() {
            "conductor_leader" if position == 0 && self.leaderless_responses > 0 => {
                self.leaderless_responses -= 1;
                Ok(json!(false))
            }
            "conductor_leader" => Ok(json!(position == 0)),
            "conductor_leaderWithID" => Ok(members[0].clone()),
            "conductor_clusterMembership" => Ok(json!({"servers": members})),
            "conductor_sequencerHealthy" => Ok(json!(is_healthy)),
            "conductor_paused" | "conductor_stopped" | "conductor_leaderOverridden" => {
                Ok(json!(false))
            }
            "eth_getBlockByNumber" if !is_healthy => Err("connection refused"),
            "eth_getBlockByNumber" if request["params"][0] != "latest" => {
                Err("pruned history unavailable")
            }
            _ if position != 0 => {
                self.refused_calls[position] += 1;
                Err("refusing to proxy request to non-leader sequencer")
            }
            "optimism_syncStatus" => {
                Ok(json!({"unsafe_l2": {"number": 9, "hash": Hash([9; 32]), "timestamp": 60}}))
            }
            "optimism_rollupConfig" => Ok(json!({"block_time": 2})),
            "admin_sequencerActive" => Ok(json!(true)),
            _ => Ok(json!({})),
        }
    }

    /// Starts the servers, observes them by their URLs, and returns the refused calls too.
    fn observe(self, failover: Duration) -> (Observations, [usize; 3]) {
        let cluster = Arc::new(Mutex::new(self));
        let targets = [0, 1, 2].map(|position| {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            cluster.lock().unwrap().addresses[position] =
                listener.local_addr().unwrap().to_string();
            let url = format!("http://{}", listener.local_addr().unwrap());
            let cluster = Arc::clone(&cluster);
            thread::spawn(move || {
                for stream in listener.incoming().flatten() {
                    // A probe of the Raft port sends no request.
                    _ = respond(&stream, &cluster, position);
                }
            });
            Target::from_url(&url, &[]).unwrap()
        });
        let timeouts = Timeouts {
            remote_request: LONG_TIMEOUT,
            failover,
            ..Timeouts::default()
        };
        let observations = observe_targets(&targets, &[], None, timeouts);
        let refused_calls = cluster.lock().unwrap().refused_calls;
        (observations, refused_calls)
    }
}

/// Reads one batch and responds to it, with a clock that stands at the time of the head.
fn respond(
    mut stream: &TcpStream,
    cluster: &Mutex<MockCluster>,
    position: usize,
) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut body = Vec::new();
    for line in reader.by_ref().lines() {
        let line = line?;
        if line.is_empty() {
            break;
        }
        if let Some(len) = line.strip_prefix("content-length: ") {
            body.resize(len.parse().unwrap(), 0);
        }
    }
    reader.read_exact(&mut body)?;

    let mut responses = Vec::new();
    for request in serde_json::from_slice::<Vec<Value>>(&body)? {
        responses.push(match cluster.lock().unwrap().call(position, &request) {
            Ok(result) => json!({"id": request["id"], "result": result}),
            Err(message) => json!({"id": request["id"], "error": {"message": message}}),
        });
    }
    let body = Value::Array(responses).to_string();
    write!(
        stream,
        "HTTP/1.1 200 OK\r\ndate: Thu, 01 Jan 1970 00:01:00 GMT\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
}

#[test]
fn healthy_cluster_gets_no_call_that_a_follower_logs() {
    let (observations, refused_calls) = MockCluster::default().observe(LONG_TIMEOUT);
    assert_eq!(classify(&observations).state, State::Healthy);
    assert_eq!(
        observations.servers[0].execution_client,
        Backend::Responding(())
    );
    assert_eq!(refused_calls, [0; 3]);
}

#[test]
fn brief_loss_of_the_leader_raises_no_alarm() {
    let cluster = MockCluster {
        leaderless_responses: 2,
        ..MockCluster::default()
    };
    let (observations, refused_calls) = cluster.observe(LONG_TIMEOUT);
    assert_eq!(classify(&observations).state, State::Healthy);
    assert_eq!(refused_calls, [0; 3]);
}

#[test]
fn only_the_unhealthy_follower_is_asked_about_its_backends() {
    let cluster = MockCluster {
        unhealthy_id: Some("n3"),
        ..MockCluster::default()
    };
    let (observations, refused_calls) = cluster.observe(Duration::from_millis(300));
    assert_eq!(classify(&observations).state, State::Degraded);
    assert_eq!(observations.servers[2].op_node, Backend::Reachable);
    assert_eq!(
        observations.servers[2].execution_client,
        Backend::Failed(NoResponse::BackendError)
    );
    assert_eq!(refused_calls, [0, 0, 1]);
}
