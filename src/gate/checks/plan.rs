//! The list of checks, and the order in which a job runs them.

use std::fmt;

use serde::Serialize;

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
    Follower,
    Proxy,
    LargeBlock,
    Transfer,
    Behind,
    Pause,
    Unhealthy,
    Failover,
    Quorum,
    Restart,
    Crash,
    Restored,
    Snapshot,
    CatchUp,
    OwnSnapshot,
    Membership,
    Standalone,
    Vote,
    /// Replaces one server. The steps are numbered from 1.
    Replace(Direction, usize),
    /// Runs while this many servers are upgraded, like the next two checks.
    MixedLead(usize),
    MixedVote(usize),
    MixedSync(usize),
    OwnLog(Direction),
    NewHealth,
    NewSnapshot,
    StateLeft,
    /// Never planned. It appears in a report only if Docker fails to remove the containers.
    CleanUp,
}

impl fmt::Display for CheckKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.entry_name();
        match self {
            CheckKind::Replace(Direction::Rollback, step) => write!(f, "rollback-{step}"),
            CheckKind::Replace(Direction::Upgrade, step)
            | CheckKind::MixedLead(step)
            | CheckKind::MixedVote(step)
            | CheckKind::MixedSync(step) => write!(f, "{name}-{step}"),
            CheckKind::OwnLog(Direction::Rollback) => f.write_str("rollback-log"),
            CheckKind::NewHealth | CheckKind::NewSnapshot => write!(f, "new-{name}"),
            _ => f.write_str(name),
        }
    }
}

impl CheckKind {
    /// Returns the name of the check's entry in the reference. The repetitions of a check share one
    /// entry.
    fn entry_name(self) -> &'static str {
        match self {
            CheckKind::State => "state",
            CheckKind::Boot => "boot",
            CheckKind::FirstLeader => "first-leader",
            CheckKind::Members => "members",
            CheckKind::Health | CheckKind::NewHealth => "health",
            CheckKind::Sequencing => "sequencing",
            CheckKind::NextBlock => "next-block",
            CheckKind::Chain => "chain",
            CheckKind::Soak => "soak",
            CheckKind::Follower => "follower",
            CheckKind::Proxy => "proxy",
            CheckKind::LargeBlock => "large-block",
            CheckKind::Transfer => "transfer",
            CheckKind::Behind => "behind",
            CheckKind::Pause => "pause",
            CheckKind::Unhealthy => "unhealthy",
            CheckKind::Failover => "failover",
            CheckKind::Quorum => "quorum",
            CheckKind::Restart => "restart",
            CheckKind::Crash => "crash",
            CheckKind::Restored => "restored",
            CheckKind::Snapshot | CheckKind::NewSnapshot => "snapshot",
            CheckKind::CatchUp => "catch-up",
            CheckKind::OwnSnapshot => "own-snapshot",
            CheckKind::Membership => "membership",
            CheckKind::Standalone => "standalone",
            CheckKind::Vote => "vote",
            CheckKind::Replace(..) => "upgrade",
            CheckKind::MixedLead(_) => "mixed-lead",
            CheckKind::MixedVote(_) => "mixed-vote",
            CheckKind::MixedSync(_) => "mixed-sync",
            CheckKind::OwnLog(_) => "own-log",
            CheckKind::StateLeft => "state-left",
            CheckKind::CleanUp => "clean-up",
        }
    }

    /// Returns whether the check observes the first start, with all of the user's settings.
    pub(super) fn observes_boot(self) -> bool {
        matches!(
            self,
            CheckKind::State | CheckKind::Boot | CheckKind::FirstLeader | CheckKind::Members
        )
    }

    /// Returns whether the check runs op-conductor with the gate's snapshot settings.
    pub(crate) fn overrides_snapshot_settings(self) -> bool {
        matches!(
            self,
            CheckKind::Snapshot
                | CheckKind::NewSnapshot
                | CheckKind::CatchUp
                | CheckKind::OwnSnapshot
                | CheckKind::MixedSync(_)
        )
    }

    /// Returns whether the check tests both Raft and the control of the sequencer.
    pub(super) fn observes_sequencer(self) -> bool {
        matches!(
            self,
            CheckKind::Transfer
                | CheckKind::Failover
                | CheckKind::Quorum
                | CheckKind::Crash
                | CheckKind::OwnSnapshot
                | CheckKind::CatchUp
                | CheckKind::MixedSync(_)
        )
    }

    /// Returns whether the check applies only to op-conductor. Raft alone has no sequencer and no
    /// JSON-RPC API, and the oracle's snapshots are not op-conductor's.
    fn needs_conductor(self) -> bool {
        self.overrides_snapshot_settings()
            || matches!(
                self,
                CheckKind::Health
                    | CheckKind::NewHealth
                    | CheckKind::Sequencing
                    | CheckKind::Chain
                    | CheckKind::Follower
                    | CheckKind::Proxy
                    | CheckKind::Behind
                    | CheckKind::Pause
                    | CheckKind::Unhealthy
                    | CheckKind::Restored
                    | CheckKind::Membership
                    | CheckKind::Standalone
            )
    }

    /// Returns whether the check moves to the real stack if that is requested. The others choose
    /// their blocks or inject faults, which only the stub allows.
    fn can_use_real_stack(self) -> bool {
        matches!(
            self,
            CheckKind::Chain
                | CheckKind::Soak
                | CheckKind::Transfer
                | CheckKind::Failover
                | CheckKind::Restart
                | CheckKind::Restored
                | CheckKind::Snapshot
                | CheckKind::NewSnapshot
                | CheckKind::NewHealth
                | CheckKind::Replace(..)
                | CheckKind::OwnLog(_)
                | CheckKind::StateLeft
        )
    }

    /// Returns whether the check always uses the stub, and belongs to those that an upgrade runs
    /// once every server has the new release.
    pub(super) fn tests_new_release_on_stub(self) -> bool {
        !self.can_use_real_stack() && RELEASE_CHECKS.contains(&self)
    }

    /// Returns whether the check may run on the second cluster. An upgrade moves more checks there,
    /// because its first cluster also runs the mixed checks.
    fn can_use_second_cluster(self, job: &Job) -> bool {
        match self {
            CheckKind::Follower
            | CheckKind::Proxy
            | CheckKind::LargeBlock
            | CheckKind::Transfer
            | CheckKind::Behind
            | CheckKind::Pause
            | CheckKind::Unhealthy
            | CheckKind::Failover
            | CheckKind::Quorum => true,
            CheckKind::Restart | CheckKind::Crash | CheckKind::Vote => {
                matches!(job, Job::Upgrade(_))
            }
            _ => false,
        }
    }

    /// Returns whether each of two clusters runs the check: to start, to get the new release, or to
    /// verify the state that it leaves.
    fn runs_on_each_cluster(self) -> bool {
        self.observes_boot()
            || matches!(
                self,
                CheckKind::Health
                    | CheckKind::Sequencing
                    | CheckKind::NextBlock
                    | CheckKind::Replace(Direction::Upgrade, _)
                    | CheckKind::StateLeft
            )
    }

    /// Returns the reason why the options leave the check out, if they do.
    fn omission(self, job: &Job, options: GateOptions) -> Option<&'static str> {
        let skips_rollback = matches!(job, Job::Upgrade(upgrade) if !upgrade.rollback);
        match self {
            CheckKind::Chain | CheckKind::Restored if options.stack != Stack::Real => {
                Some("use --stack real")
            }
            CheckKind::Soak if options.soak.is_none() => Some("use --soak"),
            CheckKind::Replace(Direction::Rollback, _) | CheckKind::OwnLog(Direction::Rollback)
                if skips_rollback =>
            {
                Some("omitted by --no-rollback")
            }
            _ if !options.checks.includes(self.entry_name()) => Some("omitted by --checks"),
            _ => None,
        }
    }
}

/// The checks that run while every server has the release under test, in order.
///
/// `membership` follows the snapshot checks, so that the new server receives a snapshot instead of
/// a log of any length.
const RELEASE_CHECKS: [CheckKind; 19] = [
    CheckKind::Soak,
    CheckKind::Follower,
    CheckKind::Proxy,
    CheckKind::LargeBlock,
    CheckKind::Transfer,
    CheckKind::Behind,
    CheckKind::Pause,
    CheckKind::Unhealthy,
    CheckKind::Failover,
    CheckKind::Quorum,
    CheckKind::Restart,
    CheckKind::Crash,
    CheckKind::Vote,
    CheckKind::Restored,
    CheckKind::Snapshot,
    CheckKind::OwnSnapshot,
    CheckKind::CatchUp,
    CheckKind::Membership,
    CheckKind::Standalone,
];

/// A check that did not run, although it applies to the job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct UntestedCheck {
    pub name: String,
    pub reason: String,
}

/// The checks of one job.
#[derive(Debug, Default)]
pub(in crate::gate) struct Plan {
    /// The checks to run, in the order of the report.
    pub checks: Vec<CheckKind>,
    /// The checks that the options leave out.
    pub omitted: Vec<UntestedCheck>,
}

impl Plan {
    pub(in crate::gate) fn new(job: &Job, options: GateOptions, server_count: usize) -> Plan {
        let mut plan = Plan::default();
        for check in complete_sequence(job, server_count) {
            if check.needs_conductor() && !job.initial_target().has_conductor() {
                continue;
            }
            match check.omission(job, options) {
                None => plan.checks.push(check),
                Some(reason) => plan.omitted.push(UntestedCheck {
                    name: check.to_string(),
                    reason: reason.to_owned(),
                }),
            }
        }
        if options.stack == Stack::Real {
            // The sort is stable, so the checks keep their order on each of the two clusters.
            plan.checks.sort_by_key(|check| check.can_use_real_stack());
        }
        plan
    }
}

/// Divides `checks` between two clusters that run at the same time, or leaves them to one cluster if
/// the other would have no work of its own. Each list keeps the order of `checks`.
pub(in crate::gate) fn assign_to_clusters(checks: &[CheckKind], job: &Job) -> Vec<Vec<CheckKind>> {
    let mut first = checks.to_vec();
    first.retain(|check| !check.can_use_second_cluster(job));
    let mut second = checks.to_vec();
    second.retain(|check| check.can_use_second_cluster(job) || check.runs_on_each_cluster());

    let is_worthwhile = first.len() < checks.len()
        && first
            .iter()
            .any(|check| RELEASE_CHECKS.contains(check) && *check != CheckKind::Standalone);
    if is_worthwhile {
        vec![first, second]
    } else {
        vec![checks.to_vec()]
    }
}

/// Returns every check that a job of this kind can have, in order.
fn complete_sequence(job: &Job, server_count: usize) -> Vec<CheckKind> {
    let is_upgrade = matches!(job, Job::Upgrade(_));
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

    if is_upgrade {
        checks.push(CheckKind::Snapshot);
        for count in 1..=server_count {
            checks.push(CheckKind::Replace(Direction::Upgrade, count));
            // As in etcd's tests, each release is once the minority.
            // (etcd tests/e2e/etcd_mix_versions_test.go)
            if count == 1 || count + 1 == server_count {
                checks.extend([
                    CheckKind::MixedLead(count),
                    CheckKind::MixedVote(count),
                    CheckKind::MixedSync(count),
                ]);
            }
        }
        checks.extend([CheckKind::OwnLog(Direction::Upgrade), CheckKind::NewHealth]);
    }

    checks.extend(RELEASE_CHECKS.map(|check| match check {
        CheckKind::Snapshot if is_upgrade => CheckKind::NewSnapshot,
        other => other,
    }));

    if is_upgrade {
        checks.extend((1..=server_count).map(|step| CheckKind::Replace(Direction::Rollback, step)));
        checks.push(CheckKind::OwnLog(Direction::Rollback));
    }
    checks.push(CheckKind::StateLeft);
    checks
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::check_selection::OPTIONAL_CHECKS;
    use crate::report::explain::find_check;

    #[test]
    fn every_check_is_explained_and_every_optional_name_is_a_check() {
        // With this many servers, step numbers have one or two digits, as in `upgrade-12`.
        let upgrade = Job::Upgrade("v0.9.3..v0.9.4".parse().unwrap());
        let mut checks = complete_sequence(&upgrade, 12);
        checks.push(CheckKind::CleanUp);
        for check in &checks {
            let entry = find_check(&check.to_string()).map(|entry| entry.id);
            assert_eq!(entry, Some(check.entry_name()));
        }
        for name in OPTIONAL_CHECKS {
            assert!(checks.iter().any(|check| check.entry_name() == name));
        }
    }

    /// Returns the names of the checks of each cluster, one cluster per line.
    fn describe_clusters(job: &Job, selection: &str) -> String {
        let options = GateOptions {
            checks: selection.parse().unwrap(),
            ..GateOptions::default()
        };
        let clusters = assign_to_clusters(&Plan::new(job, options, 1).checks, job);
        let lines = clusters
            .iter()
            .map(|checks| Vec::from_iter(checks.iter().map(ToString::to_string)).join(" "));
        Vec::from_iter(lines).join("\n")
    }

    #[test]
    fn second_cluster_gets_the_new_release_and_verifies_its_own_state() {
        let upgrade = Job::Upgrade("v0.9.3..v0.9.4".parse().unwrap());
        insta::assert_snapshot!(describe_clusters(&upgrade, "failover,catch-up"), @r"
        state boot first-leader members health sequencing next-block upgrade-1 new-health catch-up rollback-1 state-left
        state boot first-leader members health sequencing next-block upgrade-1 failover state-left
        ");
    }

    #[test]
    fn one_cluster_runs_checks_that_would_leave_the_other_idle() {
        let job = Job::Boot("v0.9.4".parse().unwrap());
        for selection in ["none", "proxy,failover,standalone", "crash,membership"] {
            assert_eq!(
                describe_clusters(&job, selection).lines().count(),
                1,
                "{selection}"
            );
        }
    }
}
