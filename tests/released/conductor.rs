//! A mock op-conductor that is the only member of its cluster, for the commands that run `status
//! URL` or `replay`.

use std::net::SocketAddr;
use std::sync::Mutex;

use op_conductor_init::payload::Head;
use serde_json::{Value, json};

use crate::common::http_server::{ErrorObject, Response, RpcResult, exchange, serve_connections};
use crate::common::state::V3_PAYLOAD;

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
    let address = serve_connections(move |stream| {
        let address = stream.local_addr()?;
        exchange(stream, |request| {
            Response::json_rpc(request, |method, _| execute(method, chain, address))
                .with_date(CLOCK_SECONDS)
        })
    });
    format!("http://{address}")
}

/// Starts a halted server whose op-node and client are at block 99, and can import block 100.
pub(super) fn start_behind() -> String {
    let block_100 = Head::peek(V3_PAYLOAD).unwrap();
    let head = Mutex::new(Head {
        number: 99,
        hash: block_100.parent_hash,
        ..block_100
    });
    let address = serve_connections(move |stream| {
        let address = stream.local_addr()?;
        exchange(stream, |request| {
            let mut head = head.lock().unwrap();
            let Head {
                number,
                hash,
                timestamp,
                ..
            } = *head;
            Response::json_rpc(request, |method, params| match method {
                "admin_postUnsafePayload" => {
                    assert_eq!(
                        params[0]["executionPayload"]["blockHash"],
                        json!(block_100.hash)
                    );
                    *head = block_100;
                    Ok(Value::Null)
                }
                "conductor_paused" => Ok(json!(false)),
                "optimism_outputAtBlock" => {
                    Err("failed to get L2 block ref with sync status: not found".into())
                }
                "optimism_syncStatus" => Ok(json!({
                    "unsafe_l2": {"number": number, "hash": hash, "timestamp": timestamp},
                })),
                "eth_getBlockByNumber" => Ok(json!({
                    "number": format!("{number:#x}"),
                    "hash": hash,
                    "timestamp": format!("{timestamp:#x}"),
                })),
                _ => execute(method, Chain::Halted, address),
            })
        })
    });
    format!("http://{address}")
}

fn execute(method: &str, chain: Chain, address: SocketAddr) -> RpcResult {
    let is_producing = chain == Chain::Producing;
    let server = json!({"id": "a", "addr": address.to_string(), "suffrage": 0});
    let hash = format!("0x{:064x}", 100);
    let result = match method {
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
        _ => return Err(ErrorObject::unknown_method(method)),
    };
    Ok(result)
}
