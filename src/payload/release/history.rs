//! What differs between the releases of op-conductor: features and faults, each with the first and
//! the last release that has it. flags.rs has the flags, and notes.rs the metrics.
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

    /// Returns the releases before this range.
    const fn earlier(self) -> ReleaseRange {
        ReleaseRange {
            first: 0,
            last: Some(self.first - 1),
        }
    }

    /// Returns the releases after this range, unless it reaches the newest known release.
    #[cfg(feature = "gate")]
    fn later(self) -> Option<ReleaseRange> {
        Some(ReleaseRange {
            first: self.last? + 1,
            last: None,
        })
    }

    /// Returns whether the range has `release`. A release that the table lacks counts as the row
    /// from which it is inferred.
    pub(crate) fn contains(self, release: &Release) -> bool {
        let row = release.index();
        self.first <= row && self.last.is_none_or(|last| row <= last)
    }

    /// Returns the names of the releases. They include candidates only if no release is final.
    fn names(self) -> Vec<&'static str> {
        let rows = &KNOWN_RELEASES[self.first..=self.last.unwrap_or(KNOWN_RELEASES.len() - 1)];
        let mut names: Vec<&str> = rows.iter().map(|row| row.name).collect();
        if names.iter().any(|name| is_final_release(name)) {
            names.retain(|name| is_final_release(name));
        }
        names
    }
}

/// Writes the range so that it can follow the word "releases", as in `up to v0.9.7`, `from v0.9.8`
/// and `v0.9.4 to v0.9.8`.
impl fmt::Display for ReleaseRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self.names();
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

/// A bug that some releases have. Each workaround of `gate` names its bug here, so that it ends with
/// the fix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(
    not(feature = "gate"),
    allow(dead_code, reason = "only `gate` asks for the faults without a fix")
)]
pub(crate) enum Fault {
    /// The state machine decodes only V3, and ignores other entries without a log line.
    IgnoresIsthmusHead,
    /// Without a block, `Persist` dereferences a nil pointer, and `Restore` rejects the empty
    /// snapshot that later releases write instead. (consensus/raft_fsm.go, optimism #24510)
    SnapshotNeedsBlock,
    /// The decoder of the rollup configuration rejects unknown fields.
    /// (op-node/rollup/types.go `ParseRollupConfig`)
    RejectsUnknownRollupFields,
    /// The lack of [`Feature::LeaderRemoval`]. (optimism #18699)
    RemovedLeaderStopsRaft,
    /// The official image trusts a compromised certificate authority. (release notes of v0.9.6)
    LacksSecurityFixes,
    /// The relay's read timeout closes the connection of a subscriber that sends nothing.
    /// (rpc/ws/server.go `readPump`, optimism #1266)
    DropsSubscribers,
    /// The lack of [`Feature::UnhealthyUntilChecked`].
    HealthyBeforeFirstCheck,
    /// With round-robin transfers, an unhealthy leader stops its sequencer before it finds that no
    /// other voter exists, and then acts as a follower. (conductor/service.go, optimism #24599)
    HaltsSingleVoter,
    /// A round-robin transfer that is still in progress counts as a success, so the leader acts as a
    /// follower if that transfer fails. (conductor/service.go `executeTransferTargets`)
    HaltsAfterFailedTransfer,
    /// The shutdown clears the connection to rollup-boost while the relay reads from it.
    /// (rpc/ws/flashblocks_handler.go `Stop`)
    RelayPanicsAtShutdown,
}

impl Fault {
    /// The faults that upstream has fixed. Add a fault when its range gets an end.
    pub(crate) const ALL: [Fault; 8] = [
        Fault::IgnoresIsthmusHead,
        Fault::SnapshotNeedsBlock,
        Fault::RejectsUnknownRollupFields,
        Fault::RemovedLeaderStopsRaft,
        Fault::LacksSecurityFixes,
        Fault::DropsSubscribers,
        Fault::HealthyBeforeFirstCheck,
        Fault::HaltsSingleVoter,
    ];

    /// Returns the releases that have the fault.
    pub(crate) const fn releases(self) -> ReleaseRange {
        match self {
            Fault::IgnoresIsthmusHead => const { ReleaseRange::up_to("v0.3.0") },
            Fault::SnapshotNeedsBlock => const { ReleaseRange::up_to("v0.9.8-rc.2") },
            Fault::RejectsUnknownRollupFields => const { ReleaseRange::up_to("v0.9.3") },
            Fault::RemovedLeaderStopsRaft => const { Feature::LeaderRemoval.releases().earlier() },
            Fault::LacksSecurityFixes => const { ReleaseRange::up_to("v0.9.5") },
            Fault::DropsSubscribers => const { ReleaseRange::since("v0.7.0").until("v0.9.8") },
            Fault::HealthyBeforeFirstCheck => {
                const { Feature::UnhealthyUntilChecked.releases().earlier() }
            }
            Fault::HaltsSingleVoter => const { ReleaseRange::since("v0.9.4-rc.1").until("v0.9.8") },
            Fault::HaltsAfterFailedTransfer => const { ReleaseRange::since("v0.9.4-rc.1") },
            Fault::RelayPanicsAtShutdown => const { ReleaseRange::since("v0.7.0") },
        }
    }

    /// Returns whether `release` has the fix. A release from before the fault has neither.
    #[cfg(feature = "gate")]
    pub(crate) fn is_fixed_in(self, release: &Release) -> bool {
        let fixed = self.releases().later();
        fixed.is_some_and(|fixed| fixed.contains(release))
    }

    /// Returns the name of the first release that has the fix, if there is one.
    #[cfg(feature = "gate")]
    pub(crate) fn first_fixed_release(self) -> Option<&'static str> {
        self.releases().later()?.names().first().copied()
    }

    /// Returns the flags, without dashes, that expose a deployment to the fault. The list is empty
    /// if no flag is needed.
    pub(super) const fn flags(self) -> &'static [&'static str] {
        match self {
            Fault::DropsSubscribers | Fault::RelayPanicsAtShutdown => &["rollupboost.ws-url"],
            Fault::HaltsSingleVoter | Fault::HaltsAfterFailedTransfer => {
                &["raft.round-robin-leader-transfer"]
            }
            _ => &[],
        }
    }

    /// Returns a few words that name the fault in a list.
    #[cfg(feature = "gate")]
    pub(crate) const fn title(self) -> &'static str {
        match self {
            Fault::IgnoresIsthmusHead => "no support for Isthmus",
            Fault::SnapshotNeedsBlock => "crash at a snapshot without a block",
            Fault::RejectsUnknownRollupFields => "exit on an unknown field in rollup.json",
            Fault::RemovedLeaderStopsRaft => "shutdown of Raft in a removed leader",
            Fault::LacksSecurityFixes => "missing security updates",
            Fault::DropsSubscribers => "dropped subscribers of flashblocks",
            Fault::HealthyBeforeFirstCheck => "healthy before the first health check",
            Fault::HaltsSingleVoter => "halt of a single voter with round-robin",
            Fault::HaltsAfterFailedTransfer => "halt after a failed round-robin transfer",
            Fault::RelayPanicsAtShutdown => "panic of the relay at shutdown",
        }
    }

    /// Returns a predicate whose subject is a release that has the fault.
    pub(crate) const fn description(self) -> &'static str {
        match self {
            Fault::IgnoresIsthmusHead => {
                "supports only Ecotone payloads (V3), so it does not sequence on an Isthmus unsafe \
                 head (V4) and does not log the reason"
            }
            Fault::SnapshotNeedsBlock => {
                "crashes at the first snapshot if no block has been committed, and does not start \
                 from an empty snapshot"
            }
            Fault::RejectsUnknownRollupFields => {
                "exits if rollup.json has a field that it does not know"
            }
            Fault::RemovedLeaderStopsRaft => {
                "shuts down Raft in a leader that removes itself, so that server cannot be added \
                 again without a restart"
            }
            Fault::LacksSecurityFixes => {
                "lacks upstream's security fixes for Go, for dependencies, and for a compromised \
                 certificate authority (CVE-2026-111943)"
            }
            Fault::DropsSubscribers => "disconnects the subscribers of flashblocks every 30 s",
            Fault::HealthyBeforeFirstCheck => {
                "reports a server as healthy before its first health check"
            }
            Fault::HaltsSingleVoter => {
                "halts the chain if round-robin transfers are on and the only voter is unhealthy \
                 for a moment"
            }
            Fault::HaltsAfterFailedTransfer => {
                "can halt the chain after a round-robin transfer that fails"
            }
            Fault::RelayPanicsAtShutdown => "can panic at shutdown while it relays flashblocks",
        }
    }
}
