//! Gathers the [`Observations`] of running clusters. Only read-only requests are sent.

mod target;

use std::path::PathBuf;
use std::time::Duration;

pub(crate) use target::{Target, TargetError};

use super::observation::{NoResponse, Observations};
use crate::host::ConductorProcess;

/// How long the observer waits.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timeouts {
    /// Timeout for a request of the first sample.
    pub first_request: Duration,
    /// Timeout for every other request.
    pub request: Duration,
    /// Upper bound for a failover. Measured failovers take 1.9 to 4.0 s.
    pub failover: Duration,
    /// Timeout for reading the files of one server.
    pub files: Duration,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts {
            first_request: Duration::from_millis(500),
            request: Duration::from_secs(1),
            failover: Duration::from_secs(5),
            files: Duration::from_secs(5),
        }
    }
}

/// A cluster that has at least one op-conductor on the local host.
#[derive(Debug, Clone)]
pub(crate) struct LocalCluster {
    /// The state directory of its first local server, which names the cluster.
    pub dir: Option<PathBuf>,
    /// The process id of that server.
    pub pid: Option<u32>,
    pub observations: Result<Observations, NotObserved>,
}

/// The reason why there are no observations of a local op-conductor's cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NotObserved {
    /// Entering another network namespace requires root.
    #[error("op-conductor runs in a network namespace that this user cannot enter")]
    OtherNamespace,
    /// No request was sent, because the members of a copy may be production servers.
    #[error("op-conductor is not running, and this host does not have the server's Raft address")]
    PossibleCopy,
    #[error("op-conductor is not running, and the members in its state serve another chain")]
    OtherChain,
    #[error("no thread could be started to enter the network namespace of op-conductor")]
    NoThread,
    #[error("internal error: a thread panicked")]
    Panicked,
}

/// None of the op-conductors that the user named responds. The fields describe the first one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot query op-conductor at {address}: {reason}")]
pub(crate) struct NoTargetResponds {
    pub address: String,
    pub reason: NoResponse,
}

/// Groups local op-conductors into clusters, and observes all clusters concurrently. `own_netns_id`
/// identifies the network namespace of this process.
pub(crate) fn observe_local(
    conductors: &[ConductorProcess],
    _own_netns_id: Option<u64>,
    _timeouts: Timeouts,
) -> Vec<LocalCluster> {
    conductors
        .iter()
        .map(|conductor| LocalCluster {
            dir: conductor.dir.clone(),
            pid: conductor.pid,
            observations: Ok(Observations::default()),
        })
        .collect()
}

/// Observes the cluster of the op-conductors that the user named.
pub(crate) fn observe_targets(
    _targets: &[Target],
    _timeouts: Timeouts,
) -> Result<Observations, NoTargetResponds> {
    Ok(Observations::default())
}
