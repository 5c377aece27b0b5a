//! Chooses the checks of a job from the table, and divides them between the job's clusters.
//!
//! The checks mostly wait for elections and health checks, so up to three clusters start on the same
//! state, and share the checks as the table says. Each cluster is upgraded. The report names the first
//! failure in the usual order of the checks.
//!
//! The third cluster has the gate's snapshot settings from its first start until `membership`, because
//! each change of the settings costs a restart of all servers and an election. `own-log` and the rollback
//! do not run with those settings, because a recent snapshot would hide the loss of the log.
//!
//! A cluster does not start if `--checks` leaves it without checks of its own. There is only one cluster
//! with `--keep` or `--stack real`, or if a log file has 64 MiB or more.

use std::fmt;

use serde::Serialize;

use super::table::{CheckKind, Clusters, Jobs, Selection, Stacks, Stage, Subject};
use crate::gate::boot_or_upgrade::Job;
use crate::gate::options::{GateOptions, Stack};

/// One run of a check. Its `Display` form is the stable name that reports use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::gate) struct PlannedCheck {
    pub kind: CheckKind,
    /// The number of replaced servers, if the check is a step of an upgrade or a rollback, or
    /// follows such a step.
    pub step: Option<usize>,
}

impl From<CheckKind> for PlannedCheck {
    fn from(kind: CheckKind) -> PlannedCheck {
        PlannedCheck { kind, step: None }
    }
}

impl fmt::Display for PlannedCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind.name())?;
        if let Some(step) = self.step {
            write!(f, "-{step}")?;
        }
        Ok(())
    }
}

/// A check that did not run although it applies to the job, or a part that a check has left out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct UntestedCheck {
    pub name: String,
    pub reason: String,
}

/// The checks of one job.
#[derive(Debug, Default)]
pub(in crate::gate) struct Plan {
    /// The checks to run, in the order of the report.
    pub checks: Vec<PlannedCheck>,
    /// The checks that the options leave out.
    pub omitted: Vec<UntestedCheck>,
    /// The names of the omitted checks that only `--stack real` or `--soak` adds to a run.
    pub opt_in: Vec<String>,
}

impl Plan {
    pub(in crate::gate) fn new(job: &Job, options: GateOptions, server_count: usize) -> Plan {
        let mut plan = Plan::default();
        for check in complete_sequence(job, server_count) {
            let missing_option = missing_option(check.kind, options);
            if missing_option.is_some() {
                plan.opt_in.push(check.to_string());
            }
            match missing_option.or_else(|| omission_reason(check.kind, job, options)) {
                None => plan.checks.push(check),
                Some(reason) => plan.omitted.push(UntestedCheck {
                    name: check.to_string(),
                    reason: reason.to_owned(),
                }),
            }
        }
        if options.stack == Stack::Real {
            // The sort is stable, so the checks keep their order on each of the two clusters, and
            // `chain` is the first one on the real stack.
            plan.checks
                .sort_by_key(|check| check.kind.properties().stacks != Stacks::Stub);
        }
        plan
    }
}

/// Returns every check that applies to `job`, in order.
fn complete_sequence(job: &Job, server_count: usize) -> Vec<PlannedCheck> {
    let mut checks = Vec::from_iter(checks_of(Stage::Start, None));
    for step in 1..=server_count {
        checks.extend(checks_of(Stage::Upgrade, Some(step)));
        // As in etcd's tests, each release is once the minority.
        // (etcd tests/e2e/etcd_mix_versions_test.go)
        if step == 1 || step + 1 == server_count {
            checks.extend(checks_of(Stage::Mixed, Some(step)));
        }
    }
    checks.extend(checks_of(Stage::Upgraded, None));
    checks.extend(checks_of(Stage::Release, None));
    for step in 1..=server_count {
        checks.extend(checks_of(Stage::Rollback, Some(step)));
    }
    checks.extend(checks_of(Stage::Reverted, None));
    checks.extend(checks_of(Stage::End, None));

    checks.retain(|check| applies_to(check.kind, job));
    checks
}

/// Returns the checks of `stage`, in the order of the table.
fn checks_of(stage: Stage, step: Option<usize>) -> impl Iterator<Item = PlannedCheck> {
    CheckKind::ALL
        .iter()
        .filter(move |kind| kind.properties().stage == stage)
        .map(move |&kind| PlannedCheck { kind, step })
}

/// Returns whether `job` has the check, if no option leaves it out.
fn applies_to(kind: CheckKind, job: &Job) -> bool {
    let properties = kind.properties();
    let is_part_of_job = match properties.jobs {
        Jobs::All => true,
        Jobs::Target => matches!(job, Job::Boot(_)),
        Jobs::Upgrade => matches!(job, Job::Upgrade(_)),
        Jobs::None => false,
    };
    is_part_of_job && (properties.subject == Subject::Raft || job.initial_target().has_conductor())
}

/// Returns the advice for a check that runs only with an option which is missing.
fn missing_option(kind: CheckKind, options: GateOptions) -> Option<&'static str> {
    let properties = kind.properties();
    if properties.stacks == Stacks::Real && options.stack != Stack::Real {
        Some("use --stack real")
    } else if properties.selection == Selection::Soak && options.soak.is_none() {
        Some("use --soak")
    } else {
        None
    }
}

/// Returns the reason why the options leave a check out, if they do.
fn omission_reason(kind: CheckKind, job: &Job, options: GateOptions) -> Option<&'static str> {
    let properties = kind.properties();
    let skips_rollback = matches!(job, Job::Upgrade(upgrade) if !upgrade.rollback);
    if matches!(properties.stage, Stage::Rollback | Stage::Reverted) && skips_rollback {
        Some("omitted by --no-rollback")
    } else if !options.checks.includes(kind) {
        Some("omitted by --checks")
    } else {
        None
    }
}

/// The work of one cluster.
#[derive(Debug)]
pub(in crate::gate) struct Assignment {
    pub purpose: ClusterPurpose,
    /// The checks, in the order of the report.
    pub checks: Vec<PlannedCheck>,
}

/// The kind of checks for which a cluster is started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::gate) enum ClusterPurpose {
    /// The cluster starts with the user's settings, and can run any check.
    General,
    /// The cluster starts with frequent snapshots, and keeps them while it is upgraded.
    Snapshots,
}

impl Assignment {
    /// Leaves all `checks` to one cluster.
    pub(in crate::gate) fn general(checks: Vec<PlannedCheck>) -> Assignment {
        Assignment {
            purpose: ClusterPurpose::General,
            checks,
        }
    }
}

/// Divides `checks` between the clusters that have work of their own. The first of them also gets the
/// checks of those that do not start.
pub(in crate::gate) fn assign_to_clusters(checks: &[PlannedCheck], job: &Job) -> Vec<Assignment> {
    let mut started = vec![Clusters::First, Clusters::Second, Clusters::Third];
    started.retain(|&cluster| {
        checks
            .iter()
            .any(|check| clusters_of(check.kind, job) == cluster && justifies_cluster(check.kind))
    });
    if started.len() < 2 {
        return vec![Assignment::general(checks.to_vec())];
    }

    let mut assignments = Vec::new();
    for &cluster in &started {
        let mut checks = checks.to_vec();
        checks.retain(|check| match clusters_of(check.kind, job) {
            Clusters::Each => true,
            Clusters::FirstAndSecond => cluster != Clusters::Third,
            owner if started.contains(&owner) => cluster == owner,
            _ => cluster == started[0],
        });
        let purpose = if cluster == Clusters::Third {
            ClusterPurpose::Snapshots
        } else {
            ClusterPurpose::General
        };
        assignments.push(Assignment { purpose, checks });
    }
    assignments
}

/// Returns the clusters that run a check of `job`, if all three start.
fn clusters_of(kind: CheckKind, job: &Job) -> Clusters {
    match (kind.properties().clusters, job) {
        (Clusters::SecondInUpgrade, Job::Upgrade(_)) => Clusters::Second,
        (Clusters::SecondInUpgrade, Job::Boot(_)) => Clusters::First,
        (clusters, _) => clusters,
    }
}

/// Returns whether a check is reason enough to start its cluster.
fn justifies_cluster(kind: CheckKind) -> bool {
    let properties = kind.properties();
    if properties.clusters == Clusters::Third {
        return kind.overrides_snapshot_settings();
    }
    properties.selection != Selection::Always
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::explain::find_check;

    #[test]
    fn every_check_is_explained() {
        // With this many servers, step numbers have one or two digits, as in `upgrade-12`.
        let upgrade = Job::Upgrade("v0.9.3..v0.9.4".parse().unwrap());
        let mut checks = complete_sequence(&upgrade, 12);
        checks.extend(complete_sequence(&Job::Boot("v0.9.4".parse().unwrap()), 1));
        checks.push(CheckKind::CleanUp.into());
        for check in &checks {
            let entry = find_check(&check.to_string()).map(|entry| entry.id);
            assert_eq!(entry, Some(check.kind.entry_name()));
        }
    }

    #[test]
    fn real_stack_begins_with_the_chain_check() {
        let upgrade = Job::Upgrade("v0.9.3..v0.9.4".parse().unwrap());
        let options = GateOptions {
            stack: Stack::Real,
            ..GateOptions::default()
        };
        let checks = Plan::new(&upgrade, options, 3).checks;
        let names = Vec::from_iter(checks.iter().map(ToString::to_string)).join(" ");
        insta::assert_snapshot!(names.replace(" chain", "\nchain"), @r"
        state boot first-leader members health sequencing next-block mixed-lead-1 mixed-vote-1 mixed-sync-1 mixed-lead-2 mixed-vote-2 mixed-sync-2 follower proxy large-block behind pause unhealthy quorum crash vote own-snapshot catch-up membership standalone
        chain snapshot upgrade-1 upgrade-2 upgrade-3 own-log new-health transfer failover restart restored new-snapshot rollback-1 rollback-2 rollback-3 rollback-log state-left
        ");
    }

    /// Returns the names of the checks of each cluster, one cluster per line.
    fn describe_clusters(job: &Job, selection: &str) -> String {
        let options = GateOptions {
            checks: selection.parse().unwrap(),
            ..GateOptions::default()
        };
        let clusters = assign_to_clusters(&Plan::new(job, options, 1).checks, job);
        let lines = clusters.iter().map(|cluster| {
            Vec::from_iter(cluster.checks.iter().map(ToString::to_string)).join(" ")
        });
        Vec::from_iter(lines).join("\n")
    }

    #[test]
    fn each_cluster_gets_the_new_release_and_verifies_its_own_state() {
        let upgrade = Job::Upgrade("v0.9.3..v0.9.4".parse().unwrap());
        insta::assert_snapshot!(describe_clusters(&upgrade, "own-log,failover,catch-up"), @r"
        state boot first-leader members health sequencing next-block upgrade-1 own-log new-health state-left
        state boot first-leader members health sequencing next-block upgrade-1 failover state-left
        upgrade-1 catch-up rollback-1 rollback-log state-left
        ");
    }

    #[test]
    fn first_cluster_that_starts_gets_the_checks_of_those_that_do_not() {
        let upgrade = Job::Upgrade("v0.9.3..v0.9.4".parse().unwrap());
        insta::assert_snapshot!(describe_clusters(&upgrade, "failover,catch-up,standalone"), @r"
        state boot first-leader members health sequencing next-block upgrade-1 new-health failover standalone state-left
        upgrade-1 catch-up rollback-1 state-left
        ");
        insta::assert_snapshot!(describe_clusters(&upgrade, "own-log,proxy,membership"), @r"
        state boot first-leader members health sequencing next-block upgrade-1 own-log new-health membership rollback-1 rollback-log state-left
        state boot first-leader members health sequencing next-block upgrade-1 proxy state-left
        ");
    }

    #[test]
    fn one_cluster_runs_checks_that_would_leave_the_others_idle() {
        let job = Job::Boot("v0.9.4".parse().unwrap());
        for selection in [
            "none",
            "proxy,unhealthy,standalone",
            "crash,membership",
            "snapshot,catch-up",
        ] {
            assert_eq!(
                describe_clusters(&job, selection).lines().count(),
                1,
                "{selection}"
            );
        }
    }
}
