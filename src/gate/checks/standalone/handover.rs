//! Checks that a leadership transfer which fails is reported, and that an unhealthy leader repeats it.
//! (op-conductor/conductor/service.go `action`, `transferLeader`)
//!
//! Most releases also act on every failed health check. That hides a missing retry if the health
//! check runs every second, but prolongs the halt by up to one interval in a deployment. The leader
//! therefore has a long interval, and must hand over before its second failed health check. If the
//! host is so slow that this health check comes first, a missing retry goes unnoticed.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::server::{HANDOVER_HEALTH_INTERVAL, Server};
use crate::gate::checks::follower::UNKNOWN_ID;
use crate::gate::checks::membership::ANY_VERSION;
use crate::gate::checks::refusal::{has_surplus_parameter, is_leader_change, refusal_message};
use crate::gate::checks::{CheckResult, fail};
use crate::gate::cluster::stub_control::CallFailure;
use crate::gate::{Error, POLL_INTERVAL};

/// Time between the stop of the sequencer and the failure of the transfer that follows it.
const TRANSFER_DELAY: Duration = Duration::from_millis(500);

/// How often the new voter may report that it does not lead.
///
/// Responses are counted instead of seconds, so that a busy host extends the limit. op-conductor
/// repeats a failed action after at most 2 s. (op-conductor/conductor/service.go `retryBackoff`)
const MAX_FOLLOWER_RESPONSES: usize = 100;

impl Server<'_> {
    /// Checks that the server, which is the only voter, returns an error for each kind of transfer.
    /// An operator would otherwise stop a server that still leads.
    pub(super) async fn check_failed_transfers(&self) -> CheckResult<()> {
        for (method, params) in [
            ("conductor_transferLeader", json!([])),
            (
                "conductor_transferLeaderToServer",
                json!([UNKNOWN_ID, self.raft_address()]),
            ),
        ] {
            let response = self
                .cluster
                .call_with_timeout(self.id, method, &params, self.timeout)
                .await;
            let is_refused = response
                .as_ref()
                .is_err_and(|error| refusal_message(error).is_some());
            if !is_refused {
                self.expect_response(response).await?;
                return fail(format!(
                    "{} acknowledged {method} although no other voter exists",
                    self.id
                ));
            }
        }
        Ok(())
    }

    /// Makes this server unhealthy while it is the only voter, and then adds `follower`, which must
    /// become the leader. The server must have the role `HandingOver`.
    pub(super) async fn check_repeated_transfer(
        &self,
        follower: &Server<'_>,
        payload: &[u8],
    ) -> CheckResult<()> {
        self.wait_until_bootstrapped().await?;
        self.commit(payload).await?;
        self.expect_call("conductor_resume").await?;
        self.wait_for_sequencer(true, "did not start its sequencer")
            .await?;
        follower.check_rpc_port().await?;
        follower.check_raft_port().await?;

        // With this fault, the sequencer can still be stopped, so only the transfer fails. Unlike
        // other faults, it also makes a leader hand over that has been elected again meanwhile.
        self.stub()?
            .fail_calls("optimism_syncStatus", CallFailure::Always)
            .await?;
        let awaiting_health_check = Server {
            timeout: self.timeout.saturating_add(HANDOVER_HEALTH_INTERVAL),
            ..*self
        };
        awaiting_health_check
            .wait_for_sequencer(false, "did not stop the sequencer")
            .await
            .map_err(|error| error.after("optimism_syncStatus failed"))?;
        sleep(TRANSFER_DELAY).await;

        self.add_voter(follower).await?;
        self.expect_handover_to(follower).await
    }

    /// Adds `follower` to the cluster as a voter. Whether the release takes a configuration version
    /// is left to the `membership` check.
    async fn add_voter(&self, follower: &Server<'_>) -> CheckResult<()> {
        let address = follower.raft_address();
        let mut response = self
            .request_voter(&json!([follower.id, address, ANY_VERSION]))
            .await;
        if response.as_ref().is_err_and(has_surplus_parameter) {
            response = self.request_voter(&json!([follower.id, address])).await;
        }
        // The transfer can succeed before the change is acknowledged.
        if !response.as_ref().is_err_and(is_leader_change) {
            self.expect_response(response).await?;
        }
        Ok(())
    }

    async fn request_voter(&self, params: &Value) -> Result<Value, Error> {
        self.cluster
            .call_with_timeout(self.id, "conductor_addServerAsVoter", params, self.timeout)
            .await
    }

    /// Waits until `follower` leads. Fails after [`MAX_FOLLOWER_RESPONSES`].
    async fn expect_handover_to(&self, follower: &Server<'_>) -> CheckResult<()> {
        let start = Instant::now();
        for _ in 0..MAX_FOLLOWER_RESPONSES {
            if follower.expect_call("conductor_leader").await? == true {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
        self.ensure_running().await?;
        fail(format!(
            "{} was unhealthy and could not hand over, and did not try again within {} s after a \
             voter was added",
            self.id,
            start.elapsed().as_secs()
        ))
    }
}
