//! Gathers the observations of running clusters. Only read-only requests are sent, and only to
//! hosts that the user or the cluster's membership names.

mod branches;
mod clusters;
mod confirmed_urls;
mod connection;
mod durability;
mod first_election;
mod lag;
mod listed_network;
mod load_balancer;
mod local_host;
mod local_server;
mod network;
mod op_node_urls;
mod raft_log;
mod recorder;
mod refusal;
mod rehearsal;
mod remote;
mod responses;
mod roster;
mod sampler;
mod silent_addresses;
mod state_probe;
mod survey;
mod target;
#[cfg(test)]
mod tests;
mod watch;

use std::time::Duration;

pub(crate) use clusters::{ObservedClusters, involves_local_host, observe_clusters, record_while};
pub(crate) use confirmed_urls::ConfirmedUrls;
pub(crate) use connection::{Candidate, Connection, NoCluster, ServerUrls};
pub(crate) use durability::{
    SavedBlocksPath, observe_block_sources, observe_durability, observe_watcher,
};
pub(crate) use local_host::{LocalCluster, NotObserved, observe_leader, observe_local};
pub(crate) use local_server::run_beside;
pub(crate) use recorder::{RecordedWatch, Recorder, Recording};
pub(crate) use refusal::{CONTROL_QUERIES, RefusalTest};
pub(crate) use rehearsal::Rehearsal;
pub(crate) use remote::is_of_other_cluster;
pub(crate) use state_probe::run_state_probe;
#[cfg(test)]
pub(crate) use survey::SurveyedServer;
pub(crate) use survey::{ClusterAccess, Producer, Survey, survey_cluster};
pub(crate) use target::{NamedCluster, RpcTarget, RpcTargetError};
pub(crate) use watch::{CheckRequest, DEADLINE_SAMPLE_INTERVAL, HEALTHY_SAMPLE_INTERVAL};

/// How long the observer waits.
///
/// Each request opens a connection, and TCP repeats a lost SYN only after a second. Every timeout
/// for the network must outlast that second and the round trips of its request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StatusTimeouts {
    /// Timeout for a request between the hosts of a cluster, and for the probe of a Raft port.
    pub request: Duration,
    /// Timeout for a request or a name lookup when the user names the cluster by URL.
    pub remote_request: Duration,
    /// Upper bound for a failover. Measured failovers take 1.9 to 4.0 s.
    pub failover: Duration,
    /// Timeout for reading the files of one server.
    pub files: Duration,
}

impl Default for StatusTimeouts {
    fn default() -> StatusTimeouts {
        StatusTimeouts {
            request: Duration::from_secs(2),
            remote_request: Duration::from_secs(5),
            failover: Duration::from_secs(5),
            files: Duration::from_secs(5),
        }
    }
}

impl StatusTimeouts {
    /// Returns the default timeouts, except that every request may take `timeout`.
    pub(crate) fn from_request_timeout(timeout: Duration) -> StatusTimeouts {
        StatusTimeouts {
            request: timeout,
            remote_request: timeout,
            ..StatusTimeouts::default()
        }
    }
}
