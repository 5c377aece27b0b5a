//! The parts of op-conductor's interface that have no specification, so that only a comparison with
//! the old release of an upgrade shows a mistake: flags, variables, metrics, and the keys of results.
//!
//! The checks collect the observations from the clusters that they already run. A separate script of
//! requests would be spoiled by any unplanned election.

mod accepted;
mod change;
pub(super) mod conductor_help;
mod flags;
mod metrics;
mod name;
mod results;

use std::collections::BTreeSet;

pub(crate) use self::accepted::AcceptedNames;
pub(crate) use self::change::Change;
pub(super) use self::change::{ChangeStatus, review};
pub(super) use self::flags::compare_flags;
pub(super) use self::metrics::MetricEvent;
use self::metrics::Metrics;
pub(super) use self::name::ChangeKind;
pub use self::name::{ChangeName, ParseChangeNameError};
use self::results::ResultShapes;
use crate::payload::Fault;

/// The observations of one release, from all of its servers.
#[derive(Debug, Default)]
pub(super) struct ObservedRelease {
    pub metrics: Metrics,
    pub results: ResultShapes,
    /// The names of the capabilities that the release has shown.
    pub capabilities: BTreeSet<&'static str>,
    /// The names of the capabilities that the release lacks, whether or not it may.
    pub absences: BTreeSet<&'static str>,
    /// The number of servers that have exited after SIGTERM.
    pub exit_count: usize,
    /// The number of servers that had to be killed after SIGTERM.
    pub kill_count: usize,
}

/// The observations of one job.
#[derive(Debug, Default)]
pub(super) struct Observations {
    /// The old release of an upgrade. For any other job, it stays empty.
    pub old: ObservedRelease,
    pub tested: ObservedRelease,
    /// The names of the capabilities that the tested release lacks, and need not have.
    pub absent_capabilities: BTreeSet<&'static str>,
    /// The missing capabilities and untested fixes that the user has accepted. Any other one ends its
    /// check, or needs no acceptance.
    pub accepted_absences: Vec<Change>,
    /// The bugs that the tested release has shown, and may have.
    pub bugs: Vec<Fault>,
}

impl Observations {
    /// Returns the observed changes, and a fault of the shutdown, which is accepted in the same way.
    pub(super) fn changes(&self) -> Vec<Change> {
        let Observations { old, tested, .. } = self;
        let mut changes = tested.metrics.changes_since(&old.metrics);
        changes.extend(tested.results.changes_since(&old.results));
        changes.extend_from_slice(&self.accepted_absences);
        // A slow stop can be Raft waiting for a stopped peer, so the warning requires that no server
        // has exited.
        if tested.kill_count > 0 && tested.exit_count == 0 {
            let description = "no server of the tested release has exited on SIGTERM, so each of \
                               its restarts must wait until the server is killed";
            changes.push(Change::new(
                ChangeKind::Shutdown,
                "",
                description.to_owned(),
            ));
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shutdown_is_a_fault_only_if_no_server_of_the_tested_release_has_exited() {
        for (exit_count, kill_count, change_count) in [(0, 3, 1), (1, 8, 0), (0, 0, 0)] {
            let mut observations = Observations::default();
            observations.old.exit_count = 3;
            observations.tested.exit_count = exit_count;
            observations.tested.kill_count = kill_count;
            assert_eq!(observations.changes().len(), change_count);
        }
    }
}
