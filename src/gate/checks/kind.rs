//! The list of checks, and the order in which a job runs them.

use std::fmt;

use crate::gate::boot_or_upgrade::Job;
use crate::gate::options::{GateOptions, Stack};

/// The direction in which servers are replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Upgrade,
    Rollback,
}

/// A check of the gate. Its `Display` form is the stable name that reports and
/// docs/reference/gate-checks.md use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CheckKind {
    State,
    Boot,
    FirstLeader,
    Members,
    Health,
    Sequencing,
    NextBlock,
    Chain,
    Soak,
    Transfer,
    Failover,
    Restart,
    Restored,
    Snapshot,
    /// Replaces one server. The steps are numbered from 1.
    Replace(Direction, usize),
    OwnLog(Direction),
    NewHealth,
    NewSnapshot,
    StateLeft,
    /// Never planned. It appears in a report only if Docker fails to remove the containers.
    CleanUp,
}

impl fmt::Display for CheckKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            CheckKind::State => "state",
            CheckKind::Boot => "boot",
            CheckKind::FirstLeader => "first-leader",
            CheckKind::Members => "members",
            CheckKind::Health => "health",
            CheckKind::Sequencing => "sequencing",
            CheckKind::NextBlock => "next-block",
            CheckKind::Chain => "chain",
            CheckKind::Soak => "soak",
            CheckKind::Transfer => "transfer",
            CheckKind::Failover => "failover",
            CheckKind::Restart => "restart",
            CheckKind::Restored => "restored",
            CheckKind::Snapshot => "snapshot",
            CheckKind::Replace(Direction::Upgrade, step) => return write!(f, "upgrade-{step}"),
            CheckKind::Replace(Direction::Rollback, step) => return write!(f, "rollback-{step}"),
            CheckKind::OwnLog(Direction::Upgrade) => "own-log",
            CheckKind::OwnLog(Direction::Rollback) => "rollback-log",
            CheckKind::NewHealth => "new-health",
            CheckKind::NewSnapshot => "new-snapshot",
            CheckKind::StateLeft => "state-left",
            CheckKind::CleanUp => "clean-up",
        })
    }
}

impl CheckKind {
    fn applies_to(self, job: &Job, options: GateOptions) -> bool {
        match self {
            // Raft alone has no sequencer, and the oracle's snapshots are not op-conductor's.
            CheckKind::Health
            | CheckKind::NewHealth
            | CheckKind::Sequencing
            | CheckKind::Snapshot
            | CheckKind::NewSnapshot => job.initial_target().has_conductor(),
            CheckKind::Chain | CheckKind::Transfer | CheckKind::Failover | CheckKind::Restored => {
                options.stack == Stack::Real
            }
            CheckKind::Soak => options.soak.is_some(),
            CheckKind::State
            | CheckKind::Boot
            | CheckKind::FirstLeader
            | CheckKind::Members
            | CheckKind::NextBlock
            | CheckKind::Restart
            | CheckKind::Replace(..)
            | CheckKind::OwnLog(_)
            | CheckKind::StateLeft
            | CheckKind::CleanUp => true,
        }
    }
}

/// Returns the checks of a job in order. Each check relies on the ones before it.
pub(in crate::gate) fn plan(
    job: &Job,
    options: GateOptions,
    server_count: usize,
) -> Vec<CheckKind> {
    let mut checks = vec![
        CheckKind::State,
        CheckKind::Boot,
        CheckKind::FirstLeader,
        CheckKind::Members,
        CheckKind::Health,
        CheckKind::Sequencing,
        CheckKind::NextBlock,
        CheckKind::Chain,
    ];
    match job {
        Job::Boot(_) => checks.extend([
            CheckKind::Soak,
            CheckKind::Transfer,
            CheckKind::Failover,
            CheckKind::Restart,
            CheckKind::Restored,
        ]),
        Job::Upgrade(upgrade) => {
            checks.push(CheckKind::Snapshot);
            checks.extend(replacement_round(Direction::Upgrade, server_count));
            checks.extend([CheckKind::Restart, CheckKind::NewHealth, CheckKind::Soak]);
            if upgrade.rollback {
                checks.push(CheckKind::NewSnapshot);
                checks.extend(replacement_round(Direction::Rollback, server_count));
            }
        }
    }
    checks.push(CheckKind::StateLeft);
    checks.retain(|check| check.applies_to(job, options));
    checks
}

fn replacement_round(direction: Direction, server_count: usize) -> impl Iterator<Item = CheckKind> {
    (1..=server_count)
        .map(move |step| CheckKind::Replace(direction, step))
        .chain([CheckKind::OwnLog(direction)])
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::report::explain::find_check;

    #[test]
    fn every_check_is_explained() {
        // With this many servers, step numbers have one or two digits, as in `upgrade-12`.
        let server_count = 12;
        let options = GateOptions {
            stack: Stack::Real,
            soak: Some(Duration::ZERO),
            ..GateOptions::default()
        };
        let jobs = [
            Job::Boot("v0.9.4".parse().unwrap()),
            Job::Upgrade("v0.9.3..v0.9.4".parse().unwrap()),
        ];
        for check in jobs
            .iter()
            .flat_map(|job| plan(job, options, server_count))
            .chain([CheckKind::CleanUp])
        {
            assert!(find_check(&check.to_string()).is_some(), "{check}");
        }
    }
}
