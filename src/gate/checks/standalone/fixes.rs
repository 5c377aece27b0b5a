//! Tests whether a release has one of the bugs that upstream has fixed. required_fixes.rs decides
//! what the result means.
//!
//! Each test has a fixed expectation. A comparison of two releases could not tell a fix from a
//! regression.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Trial;
use super::lifecycle::Start;
use super::server::{
    EARLY_SNAPSHOT_FLAGS, FLASHBLOCKS_FLAG, NEVER_HEALTHY_FLAGS, ROUND_ROBIN_FLAG, Role, Server,
    can_use_flag,
};
use crate::durable::temp_dir;
use crate::gate::checks::server_files::read_state;
use crate::gate::checks::{CheckResult, SETTLE_TIME};
use crate::gate::cluster::conductor_cluster::ConductorCluster;
use crate::gate::cluster::conductor_image::ConductorImage;
use crate::gate::cluster::sequencer_containers::STOP_SEQUENCER;
use crate::gate::cluster::stub_control::{Readings, Subscription};
use crate::payload::Fault;

/// The time for which a subscriber must get flashblocks. Upstream's bug disconnects it after 30 s.
const LASTING_SUBSCRIPTION_SECS: u64 = 35;
/// A busy host can delay the answer to the first ping, which ends a subscription after 25 s. Only a
/// later end is proof by itself. (op-conductor/rpc/ws `pingInterval`, `pongTimeout`)
const LATE_DISCONNECTION_SECS: u64 = 28;
const SUBSCRIPTION_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A test of one of upstream's fixes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FixTest {
    FirstHealthCheck,
    EmptySnapshot,
    SingleVoter,
    Subscriber,
}

/// The result of a [`FixTest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FixResult {
    Fixed,
    /// The release has the bug, as this behavior shows.
    Bug(String),
    /// The situation of the bug did not arise, for this reason.
    Untested(&'static str),
}

impl FixTest {
    /// The tests, in the order in which they run. `standalone-empty` must be resumed while the
    /// sequencer that it shares is stopped, and the subscriber waits beside all other tests.
    pub(super) const ALL: [FixTest; 4] = [
        FixTest::FirstHealthCheck,
        FixTest::EmptySnapshot,
        FixTest::SingleVoter,
        FixTest::Subscriber,
    ];

    pub(super) fn fault(self) -> Fault {
        match self {
            FixTest::FirstHealthCheck => Fault::HealthyBeforeFirstCheck,
            FixTest::EmptySnapshot => Fault::SnapshotNeedsBlock,
            FixTest::SingleVoter => Fault::HaltsSingleVoter,
            FixTest::Subscriber => Fault::DropsSubscribers,
        }
    }

    /// Returns the part after `untested:` in the name that accepts a test without a result.
    pub(super) fn accept_subject(self) -> &'static str {
        match self {
            FixTest::FirstHealthCheck => "fix/first-health-check",
            FixTest::EmptySnapshot => "fix/empty-snapshot",
            FixTest::SingleVoter => "fix/single-voter",
            FixTest::Subscriber => "fix/subscribers",
        }
    }

    pub(super) fn role(self) -> Role {
        match self {
            FixTest::FirstHealthCheck | FixTest::EmptySnapshot => Role::Empty,
            FixTest::SingleVoter | FixTest::Subscriber => Role::SingleVoter,
        }
    }

    /// Returns whether `program` has the flags that the test needs.
    pub(super) fn can_run(self, program: &ConductorImage) -> bool {
        let flags: &[&str] = match self {
            FixTest::FirstHealthCheck => &NEVER_HEALTHY_FLAGS,
            FixTest::EmptySnapshot => &EARLY_SNAPSHOT_FLAGS,
            FixTest::SingleVoter => &[ROUND_ROBIN_FLAG],
            FixTest::Subscriber => &[FLASHBLOCKS_FLAG],
        };
        flags.iter().all(|flag| can_use_flag(program, flag))
    }
}

impl Trial<'_> {
    /// Runs the tests of fixes, and returns a result for each.
    pub(super) async fn test_fixes(
        &self,
        cluster: &ConductorCluster,
    ) -> CheckResult<Vec<(FixTest, FixResult)>> {
        let subscriber = FixTest::Subscriber;
        if self.fix_tests.contains(&subscriber) {
            let server = self.server(cluster, subscriber.role());
            server
                .stub()?
                .start_subscriber(&server.relay_address())
                .await?;
        }

        let mut results = Vec::new();
        for &test in self.fix_tests {
            let server = self.server(cluster, test.role());
            server.wait_until_bootstrapped().await?;
            let result = match test {
                FixTest::FirstHealthCheck => server.test_first_health_check().await?,
                FixTest::EmptySnapshot => server.test_empty_snapshot().await?,
                FixTest::SingleVoter => server.test_single_voter(self.payload).await?,
                FixTest::Subscriber => server.test_subscriber().await?,
            };
            results.push((test, result));
        }
        Ok(results)
    }
}

impl Server<'_> {
    /// The server, which has passed no health check, must not report healthy.
    async fn test_first_health_check(&self) -> CheckResult<FixResult> {
        if self.expect_call("conductor_sequencerHealthy").await? == true {
            let evidence = format!("{} reported healthy without a health check", self.id);
            return Ok(FixResult::Bug(evidence));
        }
        Ok(FixResult::Fixed)
    }

    /// The server, which has no block, must survive a snapshot, and must start from it.
    async fn test_empty_snapshot(&self) -> CheckResult<FixResult> {
        // Raft takes no snapshot before the state machine has seen an entry. A resumed leader
        // writes a barrier. (op-conductor/consensus/raft.go `LatestUnsafePayload`)
        let response = self.call("conductor_resume").await;
        let start = Instant::now();
        // Copying a running server's files can fail, so only the last attempt's error is returned.
        let mut has_snapshot = Ok(false);
        while start.elapsed() < self.timeout {
            sleep(SETTLE_TIME).await;
            has_snapshot = self.has_snapshot().await;
            if self.has_exited().await? {
                return self.describe_exit("exited before its first block").await;
            }
            if !matches!(has_snapshot, Ok(true)) {
                continue;
            }
            // Raft restores its snapshot before a release can refuse the bootstrap flag.
            if self.restart().await? == Start::Exited && !self.has_refused_bootstrap().await? {
                return self.describe_exit("did not start from its snapshot").await;
            }
            return Ok(FixResult::Fixed);
        }
        has_snapshot?;
        self.expect_response(response).await?;
        Ok(FixResult::Untested("the release took no such snapshot"))
    }

    async fn has_snapshot(&self) -> CheckResult<bool> {
        let root = temp_dir("gate")?;
        self.cluster.copy_out(self.id, root.path()).await?;
        // The copy may be torn, so an unreadable one counts as no snapshot yet.
        let node = read_state(&root.path().join(self.id));
        Ok(node.is_ok_and(|node| !node.snapshots.listed.is_empty()))
    }

    /// Returns the bug that the exit of the server shows.
    async fn describe_exit(&self, event: &str) -> CheckResult<FixResult> {
        let line = self.cluster.most_relevant_log_line(self.id).await?;
        Ok(FixResult::Bug(format!("{} {event}: {line}", self.id)))
    }

    /// The only voter must keep sequencing while it is unhealthy. A real chain does not recover from
    /// a stop, because its unsafe head then fails the health check too.
    async fn test_single_voter(&self, payload: &[u8]) -> CheckResult<FixResult> {
        // A leader that starts its sequencer while it is unhealthy keeps it in every release.
        self.wait_until_healthy().await?;
        self.commit(payload).await?;
        self.expect_call("conductor_resume").await?;
        self.wait_for_sequencer(true, "did not start its sequencer")
            .await?;

        let stub = self.stub()?;
        stub.set_readings(Readings {
            peers: 0,
            ..self.rules.healthy
        })
        .await?;
        self.wait_for_health(false, "did not report unhealthy")
            .await
            .map_err(|error| error.after("op-node lost its peers"))?;
        sleep(SETTLE_TIME).await;
        stub.set_readings(self.rules.healthy).await?;
        self.wait_until_healthy().await?;

        if self.count_calls(STOP_SEQUENCER).await? > 0 {
            return Ok(FixResult::Bug(format!(
                "{} stopped its sequencer although no other voter could take over",
                self.id
            )));
        }
        Ok(FixResult::Fixed)
    }

    /// The server must keep relaying flashblocks to the stub's subscriber, which sends nothing.
    async fn test_subscriber(&self) -> CheckResult<FixResult> {
        // The subscriber may need a second connection.
        let patient = Server {
            timeout: self
                .timeout
                .saturating_add(Duration::from_secs(2 * LASTING_SUBSCRIPTION_SECS)),
            ..*self
        };
        let start = Instant::now();
        while start.elapsed() < patient.timeout {
            let subscriptions = self.stub()?.subscriptions().await?;
            self.ensure_running().await?;
            if let Some(result) = judge_subscriptions(self.id, &subscriptions) {
                return Ok(result);
            }
            sleep(SUBSCRIPTION_POLL_INTERVAL).await;
        }
        let failure = format!("did not relay flashblocks for {LASTING_SUBSCRIPTION_SECS} s");
        Err(patient.timeout_error(&failure).await)
    }
}

/// Returns what the `subscriptions` to server `id` prove, or `None` if it is too early to tell.
fn judge_subscriptions(id: &str, subscriptions: &[Subscription]) -> Option<FixResult> {
    for (index, subscription) in subscriptions.iter().enumerate() {
        let Subscription { seconds, has_ended } = *subscription;
        if seconds >= LASTING_SUBSCRIPTION_SECS {
            return Some(FixResult::Fixed);
        }
        if has_ended && (seconds >= LATE_DISCONNECTION_SECS || index > 0) {
            let evidence = format!("{id} disconnected a subscriber after {seconds} s");
            return Some(FixResult::Bug(evidence));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_early_disconnection_is_blamed_on_the_host() {
        for (connections, is_fixed) in [
            (&[][..], None),
            (&[(34, false)], None),
            (&[(35, false)], Some(true)),
            (&[(29, true), (0, false)], Some(false)),
            (&[(24, true), (20, false)], None),
            (&[(24, true), (35, false)], Some(true)),
            (&[(10, true), (10, true)], Some(false)),
        ] {
            let subscriptions = Vec::from_iter(
                connections
                    .iter()
                    .map(|&(seconds, has_ended)| Subscription { seconds, has_ended }),
            );
            let result = judge_subscriptions("a", &subscriptions);
            let found = result.map(|result| result == FixResult::Fixed);
            assert_eq!(found, is_fixed, "{connections:?}");
        }
    }

    #[test]
    fn reference_names_the_check_of_each_fix_or_the_reason_for_none() {
        let reference = include_str!("../../../../docs/reference/gate-checks.md");
        for fault in Fault::ALL {
            let release = fault.first_fixed_release().unwrap();
            let start = format!("| {release} | It {}. |", fault.description());
            let row = reference.lines().find_map(|line| line.strip_prefix(&start));
            let is_tested = FixTest::ALL.iter().any(|test| test.fault() == fault);
            assert_eq!(
                row.map(|row| row.starts_with(" standalone")),
                Some(is_tested),
                "{start}"
            );
        }
    }
}
