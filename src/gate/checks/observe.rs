//! Collects the observations that are compared after an upgrade, from the cluster of the checks.

use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep};

use super::capability::{Absence, Capability};
use super::follower::UNKNOWN_ID;
use super::membership::STALE_VERSION;
use super::proxied_requests::THROTTLE_METHOD;
use super::refusal::{
    is_dial_failure, is_http_failure, is_not_served, is_unknown_method, refusal_message,
};
use super::{
    CheckContext, CheckKind, CheckResult, ClusterPurpose, Job, Side, ensure_running, fail,
};
use crate::gate::cluster::stub_control::{CallFailure, StubFault};
use crate::gate::interface::{MetricEvent, ObservedRelease};
use crate::gate::{POLL_INTERVAL, lock, poll_until};
use crate::report::with_sources;

/// The time within which a server counts an event whose effect is already visible.
const METRIC_DELAY: Duration = Duration::from_secs(5);
/// The time for which the old release may try to transfer leadership, so that its metric appears.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);

impl CheckContext<'_> {
    pub(super) fn is_upgrade(&self) -> bool {
        matches!(self.job, Job::Upgrade(_))
    }

    /// Returns whether server `id` runs the target, or the new release of an upgrade.
    pub(super) fn runs_tested_release(&self, id: &str) -> bool {
        !self.is_upgrade() || self.release_of(id) == Side::New
    }

    /// Gives `update` the observations of the release that server `id` runs.
    pub(super) fn observe<T>(&self, id: &str, update: impl FnOnce(&mut ObservedRelease) -> T) -> T {
        let mut observations = lock(self.observations);
        if self.runs_tested_release(id) {
            update(&mut observations.tested)
        } else {
            update(&mut observations.old)
        }
    }

    /// In an upgrade, reads the metrics of server `id`, which has had `event` since its last start.
    pub(super) async fn observe_event(&self, id: &str, event: MetricEvent) -> CheckResult<()> {
        if self.is_upgrade() {
            self.scrape_metrics(id, event).await?;
        }
        Ok(())
    }

    /// Reads the metrics of server `id` after `event`. Fails if they are broken.
    pub(super) async fn scrape_metrics(&self, id: &str, event: MetricEvent) -> CheckResult<()> {
        // Only a stub can read the metrics, because their port is not published.
        let stub = self.cluster.sequencer(id)?;
        if !stub.is_stub() {
            return Ok(());
        }
        let Some(port) = self.program(self.release_of(id)).metrics_port() else {
            return Ok(());
        };
        let address = format!("{}:{port}", self.cluster.container(id)?.host);
        // A server that has just started opens its metrics port after its RPC port.
        let deadline = Instant::now() + METRIC_DELAY;
        loop {
            let is_last_attempt = Instant::now() > deadline;
            match stub.read_metrics(&address).await {
                Ok(text) => {
                    self.record_presence(id, Capability::METRICS);
                    self.observe(id, |release| release.metrics.add_scrape(&text));
                    if is_last_attempt || !self.observe(id, |release| release.metrics.awaits(event))
                    {
                        self.observe(id, |release| release.metrics.add_event(event));
                        return Ok(());
                    }
                }
                Err(error) if refusal_message(&error).is_none() => return Err(error.into()),
                Err(error) if is_last_attempt => {
                    ensure_running(&self.cluster).await?;
                    if !is_not_served(&error) && !is_http_failure(&error) {
                        return Err(error.into());
                    }
                    let reason = format!(
                        "{id} serves no metrics on --metrics.port: {}",
                        with_sources(&error)
                    );
                    if is_http_failure(&error) && self.runs_tested_release(id) {
                        return fail(reason);
                    }
                    self.record_absence(id, Absence::new(Capability::METRICS, reason))?;
                    return Ok(());
                }
                Err(_) => {}
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Observes the parts of the old release that only the checks of the new release use. Every
    /// server must still run the old release.
    pub(super) async fn observe_old_release(&self) -> CheckResult<()> {
        if self.old_program.is_raft_only() || self.cluster.has_real_stack() {
            return Ok(());
        }
        let leader = self.wait_for_leader().await?;
        if self.old_program.release.is_none() {
            self.probe_capabilities(&leader).await?;
        }
        if self.options.checks.includes(CheckKind::Unhealthy)
            && self.purpose == ClusterPurpose::General
            && self.observe(&leader, |old| {
                old.metrics.awaits(MetricEvent::LeadershipTransfer)
            })
            && self.state.present_voter_count() > 1
        {
            self.cause_transfer(&leader).await?;
        }
        Ok(())
    }

    /// Finds the capabilities of a release that is not in the release table, without using them.
    async fn probe_capabilities(&self, leader: &str) -> CheckResult<()> {
        for method in [
            Capability::STOP,
            Capability::OVERRIDE,
            Capability::DEMOTE,
            Capability::MINER_PROXY,
        ] {
            self.has_method(leader, method).await?;
        }

        // The stale version keeps a release without the port check from adding the server.
        let params = json!([UNKNOWN_ID, self.closed_address(leader)?, STALE_VERSION]);
        let response = self
            .cluster
            .call(leader, "conductor_addServerAsNonvoter", &params)
            .await;
        if response.is_err_and(|error| is_dial_failure(&error)) {
            self.record_presence(leader, Capability::PORT_CHECK);
        }

        let stub = self.cluster.sequencer(leader)?;
        stub.fail_calls(THROTTLE_METHOD, CallFailure::Always)
            .await?;
        let response = self
            .cluster
            .call(leader, THROTTLE_METHOD, &json!(["0x1", "0x1"]))
            .await;
        stub.fail_calls(THROTTLE_METHOD, CallFailure::Never).await?;
        if response
            .is_err_and(|error| refusal_message(&error).is_some() && !is_unknown_method(&error))
        {
            self.record_presence(leader, Capability::MINER_ERRORS);
        }
        Ok(())
    }

    /// Makes the leader unhealthy until it transfers leadership. The old release is not under test,
    /// so it need not do so.
    async fn cause_transfer(&self, leader: &str) -> CheckResult<()> {
        let stub = self.cluster.sequencer(leader)?;
        stub.set_fault(StubFault::Isolated).await?;
        let successor = poll_until(TRANSFER_TIMEOUT, || async {
            CheckResult::Ok(self.raft_leader().await?.filter(|id| id != leader))
        })
        .await?;
        stub.set_fault(StubFault::None).await?;
        if successor.is_some() {
            self.observe_event(leader, MetricEvent::LeadershipTransfer)
                .await?;
        }
        Ok(())
    }
}
