//! The conditions under which a check passes.

use std::cmp::max_by_key;
use std::time::Duration;

use super::Awaited;
use crate::status::cluster_status::State;
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{ChainProgress, Observations, OpNodeObservation};

/// The sum of the health check's interval and its unsafe interval that is assumed if no flags can
/// be read. The supplied deployments have 11 s.
const ASSUMED_HEALTH_DELAY: Duration = Duration::from_secs(30);
/// The time within which the leader replicates to a server that has returned. Its heartbeats arrive
/// at once, but after repeated failures it pauses for 10.24 s before it sends entries again.
/// (hashicorp/raft replication.go replicateTo)
const REPLICATION_PERIOD: HealthyPeriod = HealthyPeriod {
    duration: Duration::from_secs(11),
    source: PeriodSource::Replication,
};

/// The result that a check is looking for. By default, that is one healthy sample.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Goal {
    /// Whether a standby site passes too.
    pub allows_standby: bool,
    /// If this is set, one good sample proves no recovery.
    pub has_previous_check_failed: bool,
    pub wait: Option<Wait>,
}

/// The demand that a cluster is ready for the next step of a rollout.
///
/// op-conductor calls its server healthy until the head is older than the unsafe interval, and most
/// releases also do so before their first health check. A server that never catches up therefore
/// looks healthy for a while, unless its op-node is visible.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Wait {
    /// The time from the start of the check within which the healthy period must begin.
    pub time_left: Duration,
    /// The time for which health must last, if the user has chosen one.
    pub healthy_for: Option<Duration>,
}

/// The time for which health must last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HealthyPeriod {
    pub duration: Duration,
    pub source: PeriodSource,
}

/// Where the length of a [`HealthyPeriod`] comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeriodSource {
    User,
    /// The health check of a local op-conductor.
    HealthCheck,
    Assumed,
    /// The leader's longest pause between two attempts to replicate.
    Replication,
}

impl Goal {
    /// Returns whether a cluster in this state passes.
    pub(crate) fn accepts(self, state: State) -> bool {
        state == State::Healthy || (self.allows_standby && state == State::Standby)
    }
}

impl Wait {
    /// Returns what a cluster still has to show that has been healthy for `duration`, since its
    /// highest block was `first_block`.
    pub(super) fn missing_proof(
        self,
        observations: &Observations,
        first_block: Option<u64>,
        duration: Duration,
    ) -> Option<Awaited> {
        let op_nodes = op_nodes_of_voters(observations);
        let period = match self.healthy_for {
            Some(duration) => HealthyPeriod {
                duration,
                source: PeriodSource::User,
            },
            None if op_nodes.is_some() => REPLICATION_PERIOD,
            None => max_by_key(
                REPLICATION_PERIOD,
                health_check_delay(observations),
                |period| period.duration,
            ),
        };
        if duration < period.duration {
            return Some(Awaited::HealthyPeriod(period));
        }
        let has_begun = !matches!(
            observations.chain.progress,
            ChainProgress::BeforeGenesis { .. }
        );
        // The sequencer follows nobody, and health already requires that its head is fresh.
        let lacks_new_block = op_nodes.iter().flatten().any(|op_node| {
            op_node.is_sequencing != Some(true) && Some(op_node.unsafe_head.number) <= first_block
        });
        (has_begun && lacks_new_block).then_some(Awaited::NewBlock)
    }
}

/// Returns the op-nodes of all managed voters, or `None` unless each of them was seen.
fn op_nodes_of_voters(observations: &Observations) -> Option<Vec<&OpNodeObservation>> {
    ClusterView::new(observations)
        .voters()
        .filter(|server| !server.is_unmanaged)
        .map(|server| server.op_node.status())
        .collect()
}

/// Returns how long op-conductor can take to notice that its op-node gets no blocks.
fn health_check_delay(observations: &Observations) -> HealthyPeriod {
    let longest_seconds = observations
        .all_servers()
        .filter_map(|server| {
            let settings = server.local.as_ref()?.health_check;
            let interval = settings.interval_seconds?;
            Some(interval.saturating_add(settings.unsafe_interval_seconds?))
        })
        .max();
    match longest_seconds {
        Some(seconds) => HealthyPeriod {
            duration: Duration::from_secs(seconds),
            source: PeriodSource::HealthCheck,
        },
        None => HealthyPeriod {
            duration: ASSUMED_HEALTH_DELAY,
            source: PeriodSource::Assumed,
        },
    }
}
