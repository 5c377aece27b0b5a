//! Checks all networks of a members file side by side.

use std::sync::Arc;

use crate::cli::args::rpc_targets::NetworkTargets;
use crate::cli::commands::running_cluster::{RunningClusterCheck, worst_first};
use crate::cli::render::cluster_status::ClusterReport;
use crate::host::Processes;
use crate::host::threads::map_concurrently;
use crate::status::observe::{CheckRequest, Recording, StatusTimeouts, record_while};
use crate::status::timeline::{Awaited, Goal};

/// The number of networks that are checked at the same time. Each takes up to two threads and two
/// connections for each of its servers.
const MAX_CONCURRENT_NETWORKS: usize = 128;

/// Checks each of the `networks` once. The network in the worst state comes first.
///
/// A network that cannot be checked is reported as unknown, so that a mistake in its part of the
/// file does not hide a halt of another one. `on_progress` gets the name of a network.
pub(super) fn query_networks(
    check: &RunningClusterCheck<'_>,
    networks: &[NetworkTargets],
    timeouts: StatusTimeouts,
    goal: Goal,
    recording: Option<Recording<'_>>,
    on_progress: &(dyn Fn(&str, &Awaited) + Sync),
) -> Vec<ClusterReport> {
    let processes = Processes::for_discovery();
    let conductors = processes.conductors();
    let netns_id = processes.own_netns_id();

    let mut reports = Vec::new();
    for batch in networks.chunks(MAX_CONCURRENT_NETWORKS) {
        // The reference count tells how many checks are running. Unlike a counter, it also drops on a panic.
        let running_checks = Arc::new(());
        let results = map_concurrently(batch, |network| {
            let running_check = Arc::clone(&running_checks);
            let targets = match &network.targets {
                Ok(targets) => targets,
                Err(failure) => return Err(failure.message().to_string()),
            };
            let request = CheckRequest {
                goal,
                recording: recording.map(|recording| Recording {
                    name: Some(&network.name),
                    ..recording
                }),
                on_progress: &|awaited| on_progress(&network.name, awaited),
                ..CheckRequest::default()
            };
            let result =
                check.observe_beside(targets, &conductors, netns_id, None, timeouts, request);
            drop(running_check);
            // The next round waits for the slowest check, which must leave no gap in this summary.
            if let Some(recording) = request.recording {
                let is_waiting = || Arc::strong_count(&running_checks) > 1;
                record_while(&targets.cluster, timeouts, recording, is_waiting);
            }
            result.map_err(|failure| failure.message().to_string())
        });
        for (network, result) in batch.iter().zip(results) {
            match result.unwrap_or_else(|panicked| Err(panicked.to_string())) {
                Ok(checked) => reports.extend(checked),
                Err(reason) => {
                    reports.push(ClusterReport::unchecked(network.name.clone(), reason, None));
                }
            }
        }
    }
    for report in &mut reports {
        report.goal = goal;
    }
    worst_first(reports)
}
