//! The `proxy` check: the requests of op-batcher and op-proposer that op-conductor forwards.

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::refusal::refusal_message;
use super::{CheckContext, CheckResult, Direction, SETTLE_TIME, fail, skip};
use crate::payload::{Feature, Head};
use crate::report::with_sources;

pub(in crate::gate) const PROXY_FLAG: &str = "rpc.enable-proxy";

/// The method with which op-batcher throttles the chain. Followers may forward it too.
const THROTTLE_METHOD: &str = "miner_setMaxDASize";

/// The chain id in the stub's rollup configuration.
const STUB_CHAIN_ID: u64 = 901;

/// A request that the leader must forward.
struct Request {
    method: &'static str,
    params: Value,
    /// A JSON pointer into the result, and the value that the stub puts there.
    expected: (&'static str, Value),
}

impl CheckContext<'_> {
    /// Checks that only the leader forwards the requests of op-batcher and op-proposer, which find
    /// the active sequencer in this way.
    pub(super) async fn check_proxy(&mut self) -> CheckResult {
        self.require_flag(Direction::Upgrade, &format!("--{PROXY_FLAG}"))?;
        if self.new_program.settings.boolean(PROXY_FLAG) == Some(false) {
            return skip(format!("--{PROXY_FLAG} is false"));
        }
        let Some(head) = self.last_block() else {
            return skip("no block was committed");
        };
        let mut requests = proxied_requests(head, self.expects_sequencer());
        let mut note = String::new();
        if self.old_program.lacks(Feature::MinerProxy)
            && self.new_program.lacks(Feature::MinerProxy)
        {
            requests.retain(|request| request.method != THROTTLE_METHOD);
            note = format!("; this release never had {THROTTLE_METHOD}");
        }

        // An election between two requests looks like a fault, so only a lasting one counts.
        let deadline = Instant::now() + self.options.timeout;
        loop {
            let leader = self.wait_for_leader().await?;
            match self.find_proxy_fault(&leader, &requests).await {
                None => {
                    return Ok(format!(
                        "the leader forwards {} methods, and followers refuse reads{note}",
                        requests.len()
                    ));
                }
                Some(fault) if Instant::now() > deadline => return fail(fault),
                Some(_) => sleep(SETTLE_TIME).await,
            }
        }
    }

    /// Describes the first server that handles one of the `requests` wrongly, if there is one.
    async fn find_proxy_fault(&self, leader: &str, requests: &[Request]) -> Option<String> {
        for Request {
            method,
            params,
            expected: (pointer, value),
        } in requests
        {
            for id in &self.state.nodes {
                if id != leader && *method == THROTTLE_METHOD {
                    continue;
                }
                let fault = match self.cluster.call(id, method, params).await {
                    Ok(_) if id != leader => format!("the follower {id} served {method}"),
                    Ok(result) if result.pointer(pointer) != Some(value) => {
                        format!(
                            "the leader {id} did not return its sequencer's result for {method}"
                        )
                    }
                    Ok(_) => continue,
                    Err(error) if id != leader && refusal_message(&error).is_some() => continue,
                    Err(error) => with_sources(&error),
                };
                return Some(fault);
            }
        }
        None
    }
}

/// Returns a request for every method that op-conductor forwards. (op-conductor/rpc/api.go)
fn proxied_requests(head: Head, is_sequencing: bool) -> Vec<Request> {
    let hash = json!(head.hash.to_string());
    let request = |method, params, expected| Request {
        method,
        params,
        expected,
    };
    vec![
        request(
            "optimism_syncStatus",
            json!([]),
            ("/unsafe_l2/hash", hash.clone()),
        ),
        request(
            "optimism_outputAtBlock",
            json!([format!("{:#x}", head.number)]),
            ("/blockRef/hash", hash.clone()),
        ),
        request(
            "optimism_rollupConfig",
            json!([]),
            ("/l2_chain_id", json!(STUB_CHAIN_ID)),
        ),
        request(
            "admin_sequencerActive",
            json!([]),
            ("", json!(is_sequencing)),
        ),
        request(
            "eth_getBlockByNumber",
            json!(["latest", false]),
            ("/hash", hash),
        ),
        request(THROTTLE_METHOD, json!(["0x0", "0x0"]), ("", json!(true))),
    ]
}
