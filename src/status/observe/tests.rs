//! Tests of the observer against mock op-conductors on loopback.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};

use super::remote::observe_targets;
use super::{CheckRequest, RpcTarget, StatusTimeouts};
use crate::http_server::{Response, serve};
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
    fn call(
        &mut self,
        position: usize,
        method: &str,
        params: &Value,
    ) -> Result<Value, &'static str> {
        let is_healthy = self.unhealthy_id != Some(IDS[position]);
        let members = [0, 1, 2]
            .map(|index| json!({"id": IDS[index], "addr": self.addresses[index], "suffrage": 0}));
        match method {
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
            "eth_getBlockByNumber" if params[0] != "latest" => Err("pruned history unavailable"),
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
            let shared = Arc::clone(&cluster);
            let address = serve(move |request| {
                let mut cluster = shared.lock().unwrap();
                // The clock stands at the time of the head.
                Response::json_rpc(request, |method, params| {
                    Ok(cluster.call(position, method, params)?)
                })
                .with_date(60)
            });
            cluster.lock().unwrap().addresses[position] = address.to_string();
            let url = format!("http://{address}");
            RpcTarget::from_url(&url, &[]).unwrap()
        });
        let timeouts = StatusTimeouts {
            remote_request: LONG_TIMEOUT,
            failover,
            ..StatusTimeouts::default()
        };
        let observations = observe_targets(&targets, &[], None, timeouts, CheckRequest::default());
        let refused_calls = cluster.lock().unwrap().refused_calls;
        (observations, refused_calls)
    }
}

#[test]
fn healthy_follower_gets_one_call_that_it_logs() {
    let (observations, refused_calls) = MockCluster::default().observe(LONG_TIMEOUT);
    assert_eq!(classify(&observations).state, State::Healthy);
    assert_eq!(
        observations.servers[0].execution_client,
        Backend::Responding(())
    );
    assert_eq!(refused_calls, [0, 1, 1]);
}

#[test]
fn brief_loss_of_the_leader_raises_no_alarm() {
    let cluster = MockCluster {
        leaderless_responses: 2,
        ..MockCluster::default()
    };
    let (observations, _) = cluster.observe(StatusTimeouts::default().failover);
    assert_eq!(classify(&observations).state, State::Healthy);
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
    assert_eq!(observations.servers[1].op_node, Backend::NotVisible);
    assert_eq!(refused_calls[2], 1);
}
