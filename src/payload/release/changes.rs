//! What changes between two releases of op-conductor.
//!
//! Every flag, metric, fault and behavior has a range of releases, so a change is a range that has
//! only one of the two releases. The comparison therefore works in both directions, and omits
//! whatever has come and gone between them.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use super::TestStatus::{Built, TestedOnce};
use super::flags::Flag;
use super::history::{Fault, ReleaseRange};
use super::notes::{Behavior, Deadline, FIRST_DESCRIBED, Metric};
use super::table::{KNOWN_RELEASES, position};
use super::{Release, is_final_release};

/// The kind of a [`ReleaseChange`]. An earlier variant is more likely to break a deployment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ReleaseChangeKind {
    RemovedMetric,
    RemovedFlag,
    DeprecatedFlag,
    NewBug,
    Behavior,
    FixedBug,
    AddedFlag,
    AddedMetric,
}

impl ReleaseChangeKind {
    /// Returns the name of the kind in a table.
    pub(crate) const fn label(self) -> &'static str {
        match self {
            ReleaseChangeKind::RemovedMetric => "Removed metric",
            ReleaseChangeKind::RemovedFlag => "Removed flag",
            ReleaseChangeKind::DeprecatedFlag => "Deprecated flag",
            ReleaseChangeKind::NewBug => "New bug",
            ReleaseChangeKind::Behavior => "Behavior",
            ReleaseChangeKind::FixedBug => "Fixed bug",
            ReleaseChangeKind::AddedFlag => "Added flag",
            ReleaseChangeKind::AddedMetric => "Added metric",
        }
    }

    /// Describes this change of the flags or metrics `names`, with its consequence.
    pub(crate) fn describe(self, names: &[String]) -> String {
        let names = names.join(", ");
        let consequence = match self {
            ReleaseChangeKind::RemovedMetric => {
                "Alerts and dashboards that use a removed metric get no data."
            }
            ReleaseChangeKind::RemovedFlag => {
                "op-conductor exits on a removed flag, and ignores its variable."
            }
            ReleaseChangeKind::DeprecatedFlag => {
                "op-conductor accepts a deprecated flag and its variable, but ignores them."
            }
            _ => return names,
        };
        format!("{names}. {consequence}")
    }
}

/// One difference between two releases. The flags or metrics that one release has changed in the
/// same way are one change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct ReleaseChange {
    pub(crate) kind: ReleaseChangeKind,
    /// The release that has made the change. For a downgrade, that is the change which is undone.
    pub(crate) release: &'static str,
    /// The changed metrics, or the changed flags with their dashes. For a bug or a behavior, these
    /// are the flags whose users are affected.
    pub(crate) names: Vec<String>,
    pub(crate) description: String,
}

/// The extent to which this project has tested a release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct ReleaseTests {
    pub(crate) release: &'static str,
    /// Whether a build of the release has passed `gate`.
    pub(crate) passed_gate: bool,
    /// The releases of op-node with which it has produced blocks.
    pub(crate) op_nodes: &'static [&'static str],
}

impl ReleaseTests {
    fn new(release: &Release) -> ReleaseTests {
        ReleaseTests {
            release: release.name,
            passed_gate: matches!(release.test_status, Built { .. } | TestedOnce { .. }),
            op_nodes: release.tested_op_nodes(),
        }
    }
}

/// Writes a sentence that begins with the release's name.
impl fmt::Display for ReleaseTests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let release = self.release;
        if !self.op_nodes.is_empty() {
            let op_nodes = self.op_nodes.join(" and ");
            write!(f, "{release} was tested with op-node {op_nodes}.")
        } else if self.passed_gate {
            write!(f, "{release} was tested only with a simulated op-node.")
        } else {
            write!(
                f,
                "{release} was not tested. These facts are from its source."
            )
        }
    }
}

/// Whether two releases store their state in the same way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct StoredFormat {
    /// Whether the newer release stores blocks that the older one cannot read.
    pub(crate) changes: bool,
    pub(crate) description: String,
}

/// All known differences between two releases.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct ReleaseChanges {
    pub(crate) from: &'static str,
    pub(crate) to: &'static str,
    /// The changes, sorted by their kind.
    pub(crate) changes: Vec<ReleaseChange>,
    pub(crate) stored_format: StoredFormat,
    /// The deadlines that concern the users of `to`.
    pub(crate) deadlines: Vec<Deadline>,
    /// The older of the two releases.
    pub(crate) rollback_to: &'static str,
    /// The settings and states with which the newer release starts, but the older one does not.
    pub(crate) rollback_obstacles: Vec<String>,
    pub(crate) tests: Vec<ReleaseTests>,
    /// A sentence that applies if upstream has not announced `to`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) availability: Option<String>,
}

/// The error for a release whose differences from others are not recorded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "this program has no data on the changes of {release}; it covers the releases from {} to {}",
    FIRST_DESCRIBED.name,
    Release::latest().name
)]
pub(crate) struct UndescribedRelease {
    release: &'static str,
}

impl ReleaseChanges {
    /// Compares two releases. `to` may be the older one.
    pub(crate) fn between(from: Release, to: Release) -> Result<Self, UndescribedRelease> {
        for release in [from, to] {
            if release.is_inferred() || release.index() < FIRST_DESCRIBED.index() {
                return Err(UndescribedRelease {
                    release: release.name,
                });
            }
        }
        let pair = ReleasePair { from, to };
        let mut changes = pair.flag_and_metric_changes();
        changes.extend(pair.fault_changes());
        changes.extend(pair.behavior_changes());
        changes.sort_by_key(|change| (change.kind, position(change.release)));

        let mut tests = vec![ReleaseTests::new(&from), ReleaseTests::new(&to)];
        tests.dedup();
        let mut deadlines = Deadline::ALL.to_vec();
        deadlines.retain(|deadline| deadline.releases.contains(&to));
        Ok(ReleaseChanges {
            from: from.name,
            to: to.name,
            changes,
            stored_format: pair.stored_format(),
            deadlines,
            rollback_to: pair.older().name,
            rollback_obstacles: pair.rollback_obstacles(),
            tests,
            availability: to.describe_missing_announcement(),
        })
    }
}

/// The release that runs now, and the one that replaces it.
#[derive(Debug, Clone, Copy)]
struct ReleasePair {
    from: Release,
    to: Release,
}

impl ReleasePair {
    fn older(&self) -> Release {
        std::cmp::min_by_key(self.from, self.to, Release::index)
    }

    fn newer(&self) -> Release {
        std::cmp::max_by_key(self.from, self.to, Release::index)
    }

    /// Returns whether the move enters `releases`.
    fn enters(&self, releases: ReleaseRange) -> bool {
        !releases.contains(&self.from) && releases.contains(&self.to)
    }

    /// Returns whether the move leaves `releases`.
    fn leaves(&self, releases: ReleaseRange) -> bool {
        releases.contains(&self.from) && !releases.contains(&self.to)
    }

    /// Returns the first final release after the older one that is on the other side of the border
    /// of `releases`. If only candidates and module tags are, it returns the newer release.
    fn release_that_changed(&self, releases: ReleaseRange) -> &'static str {
        let older = self.older();
        let newer = self.newer();
        KNOWN_RELEASES[older.index()..=newer.index()]
            .iter()
            .filter(|release| is_final_release(release.name))
            .find(|release| releases.contains(release) != releases.contains(&older))
            .map_or(newer.name, |release| release.name)
    }

    fn flag_and_metric_changes(&self) -> Vec<ReleaseChange> {
        let mut changed: Vec<(ReleaseChangeKind, ReleaseRange, String)> = Vec::new();
        for flag in Flag::all() {
            if let Some((kind, releases)) = self.classify_flag(flag) {
                changed.push((kind, releases, format!("--{}", flag.name)));
            }
        }
        for metric in Metric::ALL {
            let name = metric.name.to_owned();
            if self.leaves(metric.releases) {
                changed.push((ReleaseChangeKind::RemovedMetric, metric.releases, name));
            } else if self.enters(metric.releases) {
                changed.push((ReleaseChangeKind::AddedMetric, metric.releases, name));
            }
        }

        let mut groups: BTreeMap<(ReleaseChangeKind, &str), Vec<String>> = BTreeMap::new();
        for (kind, releases, name) in changed {
            let release = self.release_that_changed(releases);
            groups.entry((kind, release)).or_default().push(name);
        }
        let mut changes = Vec::new();
        for ((kind, release), mut names) in groups {
            names.sort();
            changes.push(ReleaseChange {
                kind,
                release,
                description: kind.describe(&names),
                names,
            });
        }
        changes
    }

    /// Returns how `flag` changes, and the range whose border the move crosses for that. A flag that
    /// is new but already deprecated is of no use, so it is no change.
    fn classify_flag(&self, flag: &Flag) -> Option<(ReleaseChangeKind, ReleaseRange)> {
        if self.leaves(flag.releases) {
            return Some((ReleaseChangeKind::RemovedFlag, flag.releases));
        }
        let is_deprecated = flag
            .deprecated_in
            .is_some_and(|releases| releases.contains(&self.to));
        if self.enters(flag.releases) {
            return (!is_deprecated).then_some((ReleaseChangeKind::AddedFlag, flag.releases));
        }
        let deprecated_in = flag.deprecated_in?;
        if self.enters(deprecated_in) {
            Some((ReleaseChangeKind::DeprecatedFlag, deprecated_in))
        } else if self.leaves(deprecated_in) {
            // After a downgrade, the flag has an effect again.
            Some((ReleaseChangeKind::AddedFlag, deprecated_in))
        } else {
            None
        }
    }

    fn fault_changes(&self) -> Vec<ReleaseChange> {
        let mut changes = Vec::new();
        for fault in Fault::ALL {
            let (kind, faulty) = if self.leaves(fault.releases()) {
                (ReleaseChangeKind::FixedBug, self.from)
            } else if self.enters(fault.releases()) {
                (ReleaseChangeKind::NewBug, self.to)
            } else {
                continue;
            };
            changes.push(ReleaseChange {
                kind,
                release: self.release_that_changed(fault.releases()),
                names: with_dashes(fault.flags()),
                description: format!("{} {}.", faulty.name, fault.description()),
            });
        }
        changes
    }

    fn behavior_changes(&self) -> Vec<ReleaseChange> {
        let mut changes = Vec::new();
        for behavior in Behavior::ALL {
            let description = if self.enters(behavior.releases) {
                behavior.with
            } else if self.leaves(behavior.releases) {
                behavior.without
            } else {
                continue;
            };
            changes.push(ReleaseChange {
                kind: ReleaseChangeKind::Behavior,
                release: self.release_that_changed(behavior.releases),
                names: with_dashes(behavior.flags),
                description: description.to_owned(),
            });
        }
        changes
    }

    /// Returns whether the newer release writes an empty snapshot, which the older one rejects.
    fn differs_in_empty_snapshots(&self) -> bool {
        let fault = Fault::SnapshotNeedsBlock;
        self.older().has_fault(fault) && !self.newer().has_fault(fault)
    }

    /// Compares the layouts of the blocks. All versions of Raft and of bbolt in the table of
    /// releases write the same files.
    fn stored_format(&self) -> StoredFormat {
        let older = self.older();
        let newer = self.newer();
        let changes = newer.newest_layout != older.newest_layout;
        let description = if changes {
            format!(
                "Changed. After the next hard fork, {} stores blocks as {}, which {} cannot read.",
                newer.name, newer.newest_layout, older.name
            )
        } else if self.differs_in_empty_snapshots() {
            "Unchanged for a cluster that has committed a block. No state is migrated.".to_owned()
        } else {
            "Unchanged. No state is migrated.".to_owned()
        };
        StoredFormat {
            changes,
            description,
        }
    }

    fn rollback_obstacles(&self) -> Vec<String> {
        let older = self.older();
        let newer = self.newer();
        let mut obstacles = Vec::new();
        let mut added_flags = Vec::new();
        for flag in Flag::all() {
            if flag.releases.contains(&newer) && !flag.releases.contains(&older) {
                added_flags.push(flag.name);
            }
            if flag
                .required_by
                .is_some_and(|releases| releases.contains(&older) && !releases.contains(&newer))
            {
                let names = Vec::from_iter([flag.name].into_iter().chain(flag.alternative));
                obstacles.push(format!(
                    "Removing {} from the settings, because {} needs one of them.",
                    with_dashes(&names).join(" and "),
                    older.name
                ));
            }
        }
        if !added_flags.is_empty() {
            obstacles.push(format!(
                "Passing a flag that {} lacks: {}. Its variable does no harm.",
                older.name,
                with_dashes(&added_flags).join(", ")
            ));
        }
        // Raft rejects a heartbeat timeout above the election timeout, whose default is 1 s.
        if added_flags.contains(&"raft.election-timeout") {
            obstacles.push("Setting --raft.heartbeat-timeout to more than 1s.".to_owned());
        }
        let strict = Fault::RejectsUnknownRollupFields;
        if older.has_fault(strict) && !newer.has_fault(strict) {
            obstacles.push(format!(
                "A field in rollup.json that {} does not know, such as keep_karst_upgrade_gas or \
                 lagoon_time.",
                older.name
            ));
        }
        if newer.newest_layout != older.newest_layout {
            obstacles.push(format!("A block in the layout {}.", newer.newest_layout));
        }
        if self.differs_in_empty_snapshots() {
            obstacles.push(format!(
                "An empty snapshot, which {} writes only before the cluster's first block \
                 (SNAP-016).",
                newer.name
            ));
        }
        obstacles
    }
}

fn with_dashes(flags: &[&str]) -> Vec<String> {
    flags.iter().map(|flag| format!("--{flag}")).collect()
}
