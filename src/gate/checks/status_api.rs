//! The queries with which op-conductor-ops, op-node and the probes of a deployment read the state of
//! a server.

use serde::Deserialize;
use serde_json::{Value, json};

use super::capability::{Absence, Capability};
use super::refusal::{is_http_failure, refusal_message};
use super::{CheckContext, CheckResult, fail};
use crate::gate::cluster::node_spec::RaftAddress;
use crate::gate::cluster::reported_member::Member;
use crate::gate::interface::MetricEvent;
use crate::report::with_sources;

const LEADER_METHOD: &str = "conductor_leaderWithID";
const MEMBERSHIP_METHOD: &str = "conductor_clusterMembership";

impl CheckContext<'_> {
    /// Checks the responses of server `id`, which has run a health check and is not overridden.
    pub(super) async fn check_status_queries(&self, id: &str) -> CheckResult<()> {
        let is_paused = self.call_server(id, "conductor_paused").await? == true;
        self.expect_pause_reported(id, is_paused).await?;
        self.expect_optional_result(id, Capability::OVERRIDDEN, false)
            .await?;
        self.call_optional(id, Capability::HEALTH_STATUS, &json!([]))
            .await?;
        self.check_named_leader(id).await?;

        let membership = self.call_server(id, MEMBERSHIP_METHOD).await?;
        self.observe(id, |release| {
            release.results.add(MEMBERSHIP_METHOD, &membership);
        });
        self.scrape_metrics(id, MetricEvent::HealthCheck).await
    }

    /// Fails unless server `id` reports this state of its pause, and passes the HTTP probe.
    pub(super) async fn expect_pause_reported(&self, id: &str, is_paused: bool) -> CheckResult<()> {
        let reported = self.call_server(id, "conductor_paused").await?;
        expect_result(id, "conductor_paused", &reported, is_paused)?;
        self.expect_optional_result(id, Capability::ACTIVE, !is_paused)
            .await?;
        self.expect_optional_result(id, Capability::STOPPED, false)
            .await?;

        let path = Capability::HEALTH_PATH;
        match self.cluster.container(id)?.probe(id, path.name).await {
            Ok(()) => {
                self.record_presence(id, path);
                Ok(())
            }
            Err(error) if refusal_message(&error).is_some() && !is_http_failure(&error) => {
                self.record_absence(id, Absence::new(path, with_sources(&error)))?;
                Ok(())
            }
            Err(error) => Err(self.call_error(error).await),
        }
    }

    /// Fails if `method` returns anything but `expected` on server `id`. A release may lack the method.
    pub(super) async fn expect_optional_result(
        &self,
        id: &str,
        method: Capability,
        expected: bool,
    ) -> CheckResult<()> {
        match self.call_optional(id, method, &json!([])).await? {
            Some(result) => expect_result(id, method.name, &result, expected),
            None => Ok(()),
        }
    }

    /// Checks that server `id` describes the leader as a voter at that server's Raft address.
    async fn check_named_leader(&self, id: &str) -> CheckResult<()> {
        let failure = format!("{id} did not name the leader in {LEADER_METHOD}");
        let (leader, result) = self
            .require(&failure, || async {
                let result = self.call_server(id, LEADER_METHOD).await?;
                let leader = self.state.nodes.iter().find(|node| result["id"] == **node);
                Ok(leader.map(|leader| (leader, result)))
            })
            .await?;
        self.observe(id, |release| release.results.add(LEADER_METHOD, &result));

        // Upstream reports the IP address to which the leader has resolved its own name.
        let expected = self.state.address(leader)?;
        let ip_address = self.cluster.container(leader)?.ip_address().await?;
        let is_correct = Member::deserialize(&result).is_ok_and(|named| {
            let is_at_address = RaftAddress::parse(&named.address).is_some_and(|address| {
                let is_host = address.host == expected.host
                    || address.host.parse().is_ok_and(|ip| Some(ip) == ip_address);
                is_host && address.port == expected.port
            });
            is_at_address && named.suffrage == 0
        });
        if is_correct {
            return Ok(());
        }
        fail(format!(
            "{id} returns {result} for {LEADER_METHOD}, but {leader} is a voter at {expected}"
        ))
    }
}

/// Fails unless the `result` that server `id` has returned for `method` is `expected`.
pub(super) fn expect_result(
    id: &str,
    method: &str,
    result: &Value,
    expected: bool,
) -> CheckResult<()> {
    if *result == expected {
        return Ok(());
    }
    fail(format!(
        "{id} returns {result} for {method} instead of {expected}"
    ))
}
