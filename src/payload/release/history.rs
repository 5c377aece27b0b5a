//! What differs between the releases of op-conductor: features, faults and metrics, each with the
//! first and the last release that has it. flags.rs has the flags.
//!
//! Messages take their version numbers from here, so that a fixed fault disappears from the advice.

use std::fmt;

use super::table::{KNOWN_RELEASES, position};
use super::{Release, is_final_release};

/// The consecutive rows of the table of releases that have something in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReleaseRange {
    first: usize,
    /// `None` if the newest known release still belongs to the range.
    last: Option<usize>,
}

impl ReleaseRange {
    pub(super) const ALL: ReleaseRange = ReleaseRange {
        first: 0,
        last: None,
    };

    pub(super) const fn since(first: &str) -> ReleaseRange {
        ReleaseRange {
            first: position(first),
            last: None,
        }
    }

    pub(super) const fn up_to(last: &str) -> ReleaseRange {
        ReleaseRange::ALL.until(last)
    }

    pub(super) const fn until(self, last: &str) -> ReleaseRange {
        ReleaseRange {
            last: Some(position(last)),
            ..self
        }
    }

    /// Returns whether the range has `release`. A release that the table lacks counts as the row
    /// from which it is inferred.
    pub(crate) fn contains(self, release: &Release) -> bool {
        let row = position(release.row_name);
        self.first <= row && self.last.is_none_or(|last| row <= last)
    }

    fn rows(self) -> &'static [Release] {
        &KNOWN_RELEASES[self.first..=self.last.unwrap_or(KNOWN_RELEASES.len() - 1)]
    }
}

/// Writes the range so that it can follow the word "releases", as in `up to v0.9.7`, `from v0.9.8`
/// and `v0.9.4 to v0.9.8`. It names release candidates only if it has no final release.
impl fmt::Display for ReleaseRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut names: Vec<&str> = self.rows().iter().map(|row| row.name).collect();
        if names.iter().any(|name| is_final_release(name)) {
            names.retain(|name| is_final_release(name));
        }
        let first = names.first().unwrap_or(&"");
        let last = names.last().unwrap_or(&"");
        match (self.first, self.last) {
            (_, None) => write!(f, "from {first}"),
            (0, Some(_)) => write!(f, "up to {last}"),
            _ => write!(f, "{first} to {last}"),
        }
    }
}

/// A method, a flag or a behavior that not every release has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(
    not(feature = "gate"),
    allow(dead_code, reason = "only `gate` asks for some features")
)]
pub(crate) enum Feature {
    /// Everything that the first release had.
    Original,
    /// A port serves Prometheus metrics.
    Metrics,
    /// The leader refuses to add a server whose Raft port is closed.
    PortCheck,
    /// `conductor_stop` exists.
    Stop,
    /// A server exits if its op-node would not commit its blocks.
    OpNodeCheck,
    /// An override of the leader can be queried and removed.
    LeaderOverride,
    /// The proxy forwards `miner_setMaxDASize`. (optimism #12869)
    MinerProxy,
    /// `--raft.bootstrap` pauses a new server, and is ignored on existing state. (optimism #14927)
    SafeBootstrap,
    /// The proxy returns the errors of `miner_setMaxDASize`.
    MinerErrors,
    /// A server that is elected while its builder is down transfers leadership. (optimism #17158)
    BuilderTransfer,
    /// `conductor_demoteVoter` exists.
    Demotion,
    /// A leader that removes itself keeps running Raft, so that it can be added again.
    LeaderRemoval,
    /// A server reports itself as unhealthy until its first health check, although it acts as if it
    /// were healthy. (optimism #24552)
    UnhealthyUntilChecked,
}

impl Feature {
    /// Returns the releases that have the feature. It counts from the first row of which every tag
    /// and alias has it.
    pub(crate) const fn releases(self) -> ReleaseRange {
        match self {
            Feature::Original => ReleaseRange::ALL,
            Feature::Metrics => const { ReleaseRange::since("v0.0.1-rc.2") },
            Feature::PortCheck | Feature::Stop => const { ReleaseRange::since("v0.0.1-rc.5") },
            Feature::OpNodeCheck | Feature::LeaderOverride | Feature::MinerProxy => {
                const { ReleaseRange::since("v0.2.0") }
            }
            Feature::SafeBootstrap => const { ReleaseRange::since("v0.5.0") },
            Feature::MinerErrors => const { ReleaseRange::since("v0.5.1-rc.3") },
            Feature::BuilderTransfer => const { ReleaseRange::since("v0.7.2") },
            Feature::Demotion => const { ReleaseRange::since("v0.9.3-rc.1") },
            Feature::LeaderRemoval => const { ReleaseRange::since("v0.9.4-rc.1") },
            Feature::UnhealthyUntilChecked => const { ReleaseRange::since("v0.9.9-rc.1") },
        }
    }
}

/// A bug that some releases have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The state machine decodes only V3, and ignores other entries without a log line.
    IgnoresIsthmusHead,
    /// Without a block, `Persist` dereferences a nil pointer, and `Restore` rejects the empty
    /// snapshot that later releases write instead. (consensus/raft_fsm.go, optimism #24510)
    SnapshotNeedsBlock,
}

impl Fault {
    pub(super) const ALL: [Fault; 2] = [Fault::IgnoresIsthmusHead, Fault::SnapshotNeedsBlock];

    /// Returns the releases that have the fault.
    pub(crate) const fn releases(self) -> ReleaseRange {
        match self {
            Fault::IgnoresIsthmusHead => const { ReleaseRange::up_to("v0.3.0") },
            Fault::SnapshotNeedsBlock => const { ReleaseRange::up_to("v0.9.8-rc.2") },
        }
    }

    /// Returns a predicate whose subject is a release that has the fault.
    pub(super) const fn description(self) -> &'static str {
        match self {
            Fault::IgnoresIsthmusHead => {
                "supports only Ecotone payloads (V3), so it does not sequence on an Isthmus unsafe \
                 head (V4) and does not log the reason"
            }
            Fault::SnapshotNeedsBlock => {
                "crashes at the first snapshot if no block has been committed, and does not start \
                 from an empty snapshot"
            }
        }
    }
}

/// A metric that upstream has removed.
#[cfg(feature = "gate")]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Removal {
    pub(crate) name: &'static str,
    /// The releases up to the last one that has it.
    pub(crate) releases: ReleaseRange,
}

#[cfg(feature = "gate")]
impl Removal {
    /// (optimism #23114)
    pub(crate) const METRICS: &[Removal] = &[
        Removal::after("v1.19.6", "op_conductor_rpc_server_params_size_total"),
        Removal::after(
            "v1.19.6",
            "op_conductor_rpc_server_request_duration_seconds",
        ),
        Removal::after("v1.19.6", "op_conductor_rpc_server_requests_total"),
        Removal::after("v1.19.6", "op_conductor_rpc_server_responses_total"),
        Removal::after("v1.19.6", "op_conductor_rpc_server_results_size_total"),
    ];

    const fn after(last: &str, name: &'static str) -> Removal {
        Removal {
            name,
            releases: ReleaseRange::up_to(last),
        }
    }
}
