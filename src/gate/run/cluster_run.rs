//! Runs a list of checks on each of a job's clusters at the same time, and delivers their results in
//! the order of the report.
//!
//! The checks mostly wait for elections and health checks, so several clusters take little longer
//! than one. A cluster can be ahead of the report. Its results count only if every earlier check passes,
//! so the first failure does not depend on which cluster is faster.

use std::pin::pin;

use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::Instant;

use crate::gate::checks::{CheckContext, CheckError, CheckResult, PlannedCheck, excuse_host_fault};
use crate::gate::docker::daemon_monitor::DaemonMonitor;
use crate::gate::image::Image;

/// The result of one check.
pub(super) struct FinishedCheck {
    pub result: CheckResult,
    pub seconds: f64,
}

impl FinishedCheck {
    /// Creates the result of a check that began at `start`, and has just finished.
    pub(crate) fn new(result: CheckResult, start: Instant) -> FinishedCheck {
        FinishedCheck {
            result,
            seconds: seconds_since(start),
        }
    }

    /// Returns whether the check failed or was inconclusive, which ends the job.
    fn is_decisive(&self) -> bool {
        !matches!(
            self.result,
            Ok(_) | Err(CheckError::Skipped(_) | CheckError::HostLimit(_))
        )
    }
}

/// The results of one cluster.
pub(super) struct ClusterResults {
    checks: Vec<PlannedCheck>,
    receiver: UnboundedReceiver<FinishedCheck>,
}

/// Returns the work that runs `checks` until one is decisive, and the results of that work. `image`
/// must be the one with which the cluster was started.
pub(super) fn run_checks(
    context: &mut CheckContext<'_>,
    checks: Vec<PlannedCheck>,
    image: &Image,
    monitor: &DaemonMonitor,
) -> (impl Future<Output = ()>, ClusterResults) {
    let (sender, receiver) = unbounded_channel();
    let results = ClusterResults {
        checks: checks.clone(),
        receiver,
    };
    let work = async move {
        for check in checks {
            let start = Instant::now();
            let result = context.run(check).await;
            let result =
                excuse_host_fault(result, monitor, start, context.cluster.network(), image).await;
            let finished = FinishedCheck::new(result, start);
            let is_decisive = finished.is_decisive();
            if sender.send(finished).is_err() || is_decisive {
                break;
            }
        }
    };
    (work, results)
}

/// Waits for `check` on each cluster that runs it. Returns the first decisive result, and otherwise
/// that of the first cluster. The caller must ask for the checks in their order.
pub(super) async fn receive_result(
    clusters: &mut [ClusterResults],
    check: PlannedCheck,
) -> Option<FinishedCheck> {
    let mut first = None;
    for cluster in clusters
        .iter_mut()
        .filter(|cluster| cluster.checks.contains(&check))
    {
        let finished = cluster.receiver.recv().await?;
        if finished.is_decisive() {
            return Some(finished);
        }
        first.get_or_insert(finished);
    }
    first
}

/// Runs `work`, and `background` beside it. If `work` ends first, `background` is cancelled.
pub(super) async fn run_beside<T>(work: impl Future<Output = T>, background: impl Future) -> T {
    let mut work = pin!(work);
    tokio::select! {
        result = &mut work => result,
        _ = background => work.await,
    }
}

/// Returns the elapsed seconds, rounded to one decimal place.
pub(super) fn seconds_since(start: Instant) -> f64 {
    (start.elapsed().as_secs_f64() * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::CheckKind;

    fn cluster(results: Vec<(CheckKind, CheckResult)>) -> ClusterResults {
        let (sender, receiver) = unbounded_channel();
        let mut checks = Vec::new();
        for (check, result) in results {
            checks.push(check.into());
            assert!(
                sender
                    .send(FinishedCheck::new(result, Instant::now()))
                    .is_ok()
            );
        }
        ClusterResults { checks, receiver }
    }

    #[tokio::test]
    async fn check_that_both_clusters_run_fails_if_it_fails_on_either() {
        let mut clusters = [
            cluster(vec![
                (CheckKind::Boot, Ok("first".to_owned())),
                (CheckKind::StateLeft, Ok("first".to_owned())),
            ]),
            cluster(vec![
                (CheckKind::Boot, Ok("second".to_owned())),
                (CheckKind::Proxy, Ok("second".to_owned())),
                (
                    CheckKind::StateLeft,
                    Err(CheckError::Failed("second".to_owned())),
                ),
            ]),
        ];
        for (check, expected) in [
            (CheckKind::Boot, r#"Ok("first")"#),
            (CheckKind::Proxy, r#"Ok("second")"#),
            (CheckKind::StateLeft, r#"Err(Failed("second"))"#),
        ] {
            let finished = receive_result(&mut clusters, check.into()).await.unwrap();
            assert_eq!(format!("{:?}", finished.result), expected);
        }
    }
}
