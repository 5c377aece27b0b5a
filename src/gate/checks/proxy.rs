//! The `proxy` check: the requests of op-batcher and op-proposer that op-conductor forwards.

use serde_json::json;
use tokio::time::{Instant, sleep};

use super::block::BlockSize;
use super::capability::{Absence, Capability};
use super::proxied_requests::{Request, THROTTLE_METHOD, proxied_requests};
use super::refusal::{refusal_code, refusal_message};
use super::{CheckContext, CheckResult, SETTLE_TIME, Side, fail, skip};
use crate::gate::cluster::stub_control::{CallFailure, FAILURE_CODE};
use crate::report::with_sources;

const PROXY_FLAG: &str = "rpc.enable-proxy";

/// The description of a wrong response, if there was one. It may be the effect of an election.
type ProxyFault = Option<String>;

impl CheckContext<'_> {
    /// Checks that only the leader forwards the requests of op-batcher and op-proposer, which find
    /// the active sequencer in this way.
    pub(super) async fn check_proxy(&mut self) -> CheckResult {
        self.require_flag(Side::New, &format!("--{PROXY_FLAG}"))?;
        if self.new_program.settings.boolean(PROXY_FLAG) == Some(false) {
            return skip(format!("--{PROXY_FLAG} is false"));
        }

        let leader = self.wait_for_leader().await?;
        self.has_method(&leader, Capability::MINER_PROXY).await?;

        // An election between two requests looks like a fault, so only a lasting one counts.
        let deadline = Instant::now() + self.options.timeout;
        while let Some(fault) = self.find_proxy_fault().await? {
            if Instant::now() > deadline {
                return fail(fault);
            }
            sleep(SETTLE_TIME).await;
        }
        Ok(
            "the leader forwards parameters, results and errors, and followers refuse reads"
                .to_owned(),
        )
    }

    /// Returns the requests about the last block that the release must forward.
    fn requests(&self) -> Vec<Request> {
        let mut requests = self.last_block().map(proxied_requests).unwrap_or_default();
        if self.is_absent(Capability::MINER_PROXY) {
            requests.retain(|request| request.method != THROTTLE_METHOD);
        }
        requests
    }

    /// Sends the requests to the leader and the followers, and after a block to the paused leader
    /// and to an overridden follower. The block exposes a proxy that keeps old results.
    async fn find_proxy_fault(&mut self) -> CheckResult<ProxyFault> {
        let leader = self.wait_for_leader().await?;
        let followers = Vec::from_iter(self.state.nodes.iter().filter(|id| **id != leader));
        if let Some(fault) = self.find_wrong_result(&leader, "the leader").await? {
            return Ok(Some(fault));
        }
        for id in &followers {
            if let Some(fault) = self.find_served_read(id).await {
                return Ok(Some(fault));
            }
        }

        self.commit_block(BlockSize::Small).await?;
        // The pause also keeps the failed calls from causing a failover.
        self.call_server(&leader, "conductor_pause").await?;
        let mut fault = self.find_wrong_result(&leader, "the paused leader").await?;
        if fault.is_none() {
            fault = self.find_hidden_error(&leader).await?;
        }
        self.call_server(&leader, "conductor_resume").await?;

        // In a disaster recovery, op-batcher reads from a server that only an override makes the leader.
        if let Some(id) = followers.first()
            && fault.is_none()
            && self.set_override(id, true).await?
        {
            fault = self
                .find_wrong_result(id, "the overridden follower")
                .await?;
            self.set_override(id, false).await?;
        }
        Ok(fault)
    }

    /// Describes the first request for which server `id` does not return its own sequencer's result.
    async fn find_wrong_result(&self, id: &str, role: &str) -> CheckResult<ProxyFault> {
        let stub = self.cluster.sequencer(id)?;
        for request in self.requests() {
            let Request { method, params, .. } = &request;
            let before = stub.op_node.control(method, params).await?;
            if *method == THROTTLE_METHOD {
                // The stub must not keep the parameters of the gate's own call.
                stub.op_node.control(method, &json!(["0x0", "0x0"])).await?;
            }
            let result = match self.cluster.call(id, method, params).await {
                Ok(result) => result,
                Err(error) => return Ok(Some(format!("{role} {}", with_sources(&error)))),
            };
            if *method == THROTTLE_METHOD {
                let received = stub.max_da_size().await?;
                if received != *params {
                    return Ok(Some(format!(
                        "{role} {id} forwarded {method} with {received} instead of {params}"
                    )));
                }
            }
            let after = stub.op_node.control(method, params).await?;
            if let Some(difference) = request.describe_difference(&before, &result, &after) {
                return Ok(Some(format!(
                    "{role} {id} did not return its sequencer's result for {method} {params}: {difference}"
                )));
            }
        }
        Ok(None)
    }

    /// Describes the first read that the follower `id` does not refuse. Upstream's followers forward
    /// [`THROTTLE_METHOD`], and a release may do either.
    async fn find_served_read(&self, id: &str) -> ProxyFault {
        for Request { method, params, .. } in self.requests() {
            if method == THROTTLE_METHOD {
                continue;
            }
            match self.cluster.call(id, method, &params).await {
                Ok(_) => return Some(format!("the follower {id} served {method}")),
                Err(error) if refusal_message(&error).is_some() => {}
                Err(error) => return Some(with_sources(&error)),
            }
        }
        None
    }

    /// Describes the first method for which the leader hides an error of its sequencer.
    async fn find_hidden_error(&self, leader: &str) -> CheckResult<ProxyFault> {
        let stub = self.cluster.sequencer(leader)?;
        for Request { method, params, .. } in self.requests() {
            stub.fail_calls(method, CallFailure::Always).await?;
            let response = self.cluster.call(leader, method, &params).await;
            stub.fail_calls(method, CallFailure::Never).await?;
            let result = match response {
                Ok(result) => result,
                // op-batcher reads this code to decide whether it shuts down or tries again.
                // (op-batcher/batcher/driver.go `singleEndpointThrottler`)
                Err(error)
                    if method == THROTTLE_METHOD && refusal_code(&error) != Some(FAILURE_CODE) =>
                {
                    let error = with_sources(&error);
                    return Ok(Some(format!(
                        "the leader changed its sequencer's error code {FAILURE_CODE}: {error}"
                    )));
                }
                Err(error) if refusal_message(&error).is_some() => continue,
                Err(error) => return Ok(Some(with_sources(&error))),
            };
            let fault = format!(
                "the leader {leader} returned {result} instead of its sequencer's error for {method}"
            );
            // Early releases can report this failure only as `false`.
            if method != THROTTLE_METHOD || result != false {
                return Ok(Some(fault));
            }
            self.record_absence(leader, Absence::new(Capability::MINER_ERRORS, fault))?;
        }
        Ok(None)
    }
}
