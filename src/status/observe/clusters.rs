//! Observes the cluster that the user names or, if there is none, the clusters of this host.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::StatusTimeouts;
use super::local_host::{LocalCluster, observe_local};
use super::recorder::Recording;
use super::remote::observe_targets;
use super::target::{NamedCluster, RpcTarget};
use super::watch::CheckRequest;
use super::watch::HEALTHY_SAMPLE_INTERVAL;
use crate::host::ConductorProcess;
use crate::status::observation::Observations;

/// The result of [`observe_clusters`].
#[derive(Debug)]
pub(crate) enum ObservedClusters {
    Named(Box<Observations>),
    /// The clusters of this host, of which there may be none.
    Local(Vec<LocalCluster>),
}

/// Returns whether the op-conductors of this host take part in an observation of `targets`. They
/// do unless the cluster is named by URLs alone.
pub(crate) fn involves_local_host(targets: &[RpcTarget]) -> bool {
    targets.is_empty() || targets.iter().any(RpcTarget::is_listed)
}

/// Observes `cluster` or, if it has no targets, the clusters of the `conductors` of this host.
/// `own_netns_id` identifies the network namespace of this process.
pub(crate) fn observe_clusters(
    cluster: &NamedCluster,
    conductors: &[ConductorProcess],
    own_netns_id: Option<u64>,
    timeouts: StatusTimeouts,
    request: CheckRequest<'_>,
) -> ObservedClusters {
    if cluster.targets.is_empty() {
        return ObservedClusters::Local(observe_local(conductors, own_netns_id, timeouts, request));
    }
    let locals = if involves_local_host(&cluster.targets) {
        conductors
    } else {
        &[]
    };
    let observations = observe_targets(cluster, locals, own_netns_id, timeouts, request);
    ObservedClusters::Named(Box::new(observations))
}

/// Sends samples of the named `cluster` to `recording` for as long as `is_needed` returns true, without
/// checking the cluster.
pub(crate) fn record_while(
    cluster: &NamedCluster,
    timeouts: StatusTimeouts,
    recording: Recording<'_>,
    is_needed: impl Fn() -> bool,
) {
    while is_needed() {
        sleep(HEALTHY_SAMPLE_INTERVAL);
        if !is_needed() {
            return;
        }
        // With a deadline that has passed, the first sample is the only one.
        let request = CheckRequest {
            deadline: Some(Instant::now()),
            reads_versions: false,
            recording: Some(Recording {
                lead_time: Duration::ZERO,
                ..recording
            }),
            ..CheckRequest::default()
        };
        observe_targets(cluster, &[], None, timeouts, request);
    }
}
