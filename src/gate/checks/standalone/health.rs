//! Checks that a standalone server follows the rules of its health check.

use super::health_rules::{NEXT_BUILDER_FLAG, TOLERANCE_FLAG, TOLERATED_REPORT_COUNT, Trigger};
use super::server::Server;
use crate::gate::Error;
use crate::gate::checks::capability::Capability;
use crate::gate::checks::{CheckResult, fail};
use crate::gate::cluster::stub_control::{CallFailure, Readings};

/// The event that the stub records for each unhealthy report of rollup-boost.
const BUILDER_REPORT: &str = "builder-unhealthy";

impl Server<'_> {
    /// Checks that the server detects each fault for which its release has the flag.
    pub(super) async fn check_health_rules(&self) -> CheckResult<()> {
        self.check_rpc_port().await?;
        self.wait_until_healthy().await?;
        for case in self.rules.cases {
            if case.flags.iter().all(|flag| self.has_flag(flag)) {
                self.expect_detection(case.trigger, case.description)
                    .await?;
            }
        }
        Ok(())
    }

    /// Checks that the server reports unhealthy while the stub shows a fault, and healthy afterwards.
    /// The HTTP probe must not depend on that, because a deployment would restart the server.
    async fn expect_detection(&self, trigger: Trigger, description: &str) -> CheckResult<()> {
        let stub = self.stub()?;
        let passed_probe = self.probe().await.is_ok();
        match trigger {
            Trigger::Readings(readings) => stub.set_readings(readings).await?,
            Trigger::Method(method) => stub.fail_calls(method, CallFailure::Always).await?,
        }
        self.wait_for_health(false, "did not report unhealthy")
            .await
            .map_err(|error| error.after(description))?;
        if passed_probe {
            let probe = self.expect_response(self.probe().await).await;
            probe.map_err(|error| error.after(description))?;
        }

        match trigger {
            Trigger::Readings(_) => stub.set_readings(self.rules.healthy).await?,
            Trigger::Method(method) => stub.fail_calls(method, CallFailure::Never).await?,
        }
        self.wait_until_healthy().await
    }

    /// Waits until the server reports healthy. A test of a fault must begin with this, because a
    /// release may report unhealthy until its first health check.
    pub(super) async fn wait_until_healthy(&self) -> CheckResult<()> {
        self.wait_for_health(true, "did not report healthy")
            .await
            .map_err(|error| error.after("every enabled health check was just within its limit"))
    }

    /// Checks that the server tolerates the configured number of reports of a missing builder, and
    /// then becomes unhealthy.
    pub(super) async fn check_tolerance(&self) -> CheckResult<()> {
        if !self.has_flag(NEXT_BUILDER_FLAG) || !self.has_flag(TOLERANCE_FLAG) {
            return Ok(());
        }
        self.wait_until_healthy().await?;
        let earlier_count = self.count_calls(BUILDER_REPORT).await?;
        let trigger = Trigger::Readings(Readings {
            builder_status: 206,
            ..self.rules.healthy
        });
        self.expect_detection(
            trigger,
            "the JSON of rollup-boost kept reporting a missing builder",
        )
        .await?;
        let count = self
            .count_calls(BUILDER_REPORT)
            .await?
            .saturating_sub(earlier_count);
        if count <= TOLERATED_REPORT_COUNT {
            return fail(format!(
                "{} became unhealthy after {count} reports of a missing builder, in spite of {TOLERANCE_FLAG}",
                self.id
            ));
        }
        Ok(())
    }

    pub(super) async fn wait_for_health(&self, expected: bool, failure: &str) -> CheckResult<()> {
        self.require(failure, || async {
            let is_healthy = self.cluster.is_healthy(self.id).await;
            Ok(is_healthy.is_ok_and(|is_healthy| is_healthy == expected))
        })
        .await
    }

    async fn probe(&self) -> Result<(), Error> {
        let container = self.cluster.container(self.id)?;
        container.probe(self.id, Capability::HEALTH_PATH.name).await
    }
}
