//! Decides which of upstream's fixes a release must have.
//!
//! A release must have the fixes of the version that it reports, and a version beyond the table must
//! have all of them. A fork with an unknown version may be based on any release, so it must only keep
//! the fixes of the old release of an upgrade.
//!
//! Between two forks, the old one is tested only for the bugs that the new one has shown. If a test of
//! the new one has no result, the report only lists it as not tested. Its usual causes, a removed flag
//! and a missing snapshot, fail other checks of the upgrade.

use super::fixes::FixResult;
use crate::payload::{Fault, Release};

/// The meaning of a bug in the tested release.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Requirement {
    /// The table says that the release has the bug, so the test is skipped.
    KnownBug,
    /// The bug fails the check, because the release reports a version that has the fix.
    FixedInVersion,
    /// The bug fails the check, because the old release has the fix.
    FixedInOldRelease,
    /// The bug fails the check only if the old release passes the same test.
    LikeOldRelease,
    /// The bug is a note.
    Optional,
}

/// The meaning of a [`FixResult`] for the tested release.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Conclusion {
    Fixed,
    /// The release has the bug, and may have it.
    ToleratedBug,
    /// The release has the bug. This clause says why it must not, and gives the evidence.
    ForbiddenBug(String),
    /// The test has no result for this reason, and the release need not have the fix.
    ToleratedDoubt(&'static str),
    /// For this reason, it is unknown whether the release lacks a fix that it must have.
    ForbiddenDoubt(String),
}

/// The releases of a job, as far as their versions say which fixes they have.
#[derive(Debug, Clone, Copy)]
pub(super) enum Releases {
    Target(Option<Release>),
    Upgrade {
        old: Option<Release>,
        new: Option<Release>,
    },
}

impl Requirement {
    /// Returns whether the release must have the fix, whatever a test of the old release shows.
    pub(super) fn is_unconditional(self) -> bool {
        matches!(
            self,
            Requirement::FixedInVersion | Requirement::FixedInOldRelease
        )
    }

    /// Returns the meaning of the tested release's `result`. `old_result` is that of the old release
    /// of an upgrade, if it has run the same test.
    pub(super) fn evaluate(self, result: FixResult, old_result: Option<&FixResult>) -> Conclusion {
        let evidence = match result {
            FixResult::Fixed => return Conclusion::Fixed,
            FixResult::Untested(reason) if self.is_unconditional() => {
                return Conclusion::ForbiddenDoubt(reason.to_owned());
            }
            FixResult::Untested(reason) => return Conclusion::ToleratedDoubt(reason),
            FixResult::Bug(evidence) => evidence,
        };
        let owner = match (self, old_result) {
            (Requirement::FixedInVersion, _) => "the version that it reports",
            (Requirement::FixedInOldRelease, _)
            | (Requirement::LikeOldRelease, Some(FixResult::Fixed)) => "the old release",
            (Requirement::LikeOldRelease, Some(FixResult::Untested(reason))) => {
                return Conclusion::ForbiddenDoubt(format!(
                    "{evidence}, and the old release could not be compared ({reason})"
                ));
            }
            (Requirement::LikeOldRelease, Some(FixResult::Bug(_)) | None)
            | (Requirement::Optional | Requirement::KnownBug, _) => {
                return Conclusion::ToleratedBug;
            }
        };
        Conclusion::ForbiddenBug(format!("although {owner} has the fix ({evidence})"))
    }
}

/// Returns the release of `version` if it follows the last row of the table. A later tag of the Go
/// module follows an earlier row, and may have that row's bugs.
pub(super) fn find_later_release(version: &str) -> Option<Release> {
    Release::find(version)
        .filter(|release| release.is_later_than_known() && release.faults().is_empty())
}

impl Releases {
    pub(super) fn requirement(self, fault: Fault) -> Requirement {
        match self {
            Releases::Target(Some(tested))
            | Releases::Upgrade {
                new: Some(tested), ..
            } => {
                if tested.has_fault(fault) {
                    Requirement::KnownBug
                } else if fault.is_fixed_in(&tested) {
                    Requirement::FixedInVersion
                } else {
                    Requirement::Optional
                }
            }
            Releases::Upgrade { old: Some(old), .. } if fault.is_fixed_in(&old) => {
                Requirement::FixedInOldRelease
            }
            Releases::Upgrade { old: None, .. } => Requirement::LikeOldRelease,
            Releases::Target(None) | Releases::Upgrade { .. } => Requirement::Optional,
        }
    }

    /// Returns whether the checks must avoid `fault`, because some release may have it.
    pub(super) fn need_workaround(self, fault: Fault) -> bool {
        let releases = match self {
            Releases::Target(release) => [release, release],
            Releases::Upgrade { old, new } => [old, new],
        };
        !releases
            .iter()
            .all(|release| release.is_some_and(|release| fault.is_fixed_in(&release)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses a target or an upgrade, in which `fork` is an unknown version.
    fn parse_releases(job: &str) -> Releases {
        match job.split_once("..") {
            Some((old, new)) => Releases::Upgrade {
                old: Release::find(old),
                new: Release::find(new),
            },
            None => Releases::Target(Release::find(job)),
        }
    }

    #[test]
    fn release_must_have_the_fixes_of_its_version_and_of_the_old_release() {
        for (job, expected) in [
            ("v0.9.3", Requirement::Optional),
            ("v0.9.8", Requirement::KnownBug),
            ("v0.9.9", Requirement::FixedInVersion),
            ("fork", Requirement::Optional),
            ("v0.9.4..v0.9.9", Requirement::FixedInVersion),
            ("v0.9.9..v0.9.8", Requirement::KnownBug),
            ("v0.9.9..v0.9.3", Requirement::Optional),
            ("v0.9.9..fork", Requirement::FixedInOldRelease),
            ("v0.9.8..fork", Requirement::Optional),
            ("v0.9.3..fork", Requirement::Optional),
            ("fork..fork", Requirement::LikeOldRelease),
            ("fork..v0.9.8", Requirement::KnownBug),
        ] {
            let requirement = parse_releases(job).requirement(Fault::HaltsSingleVoter);
            assert_eq!(requirement, expected, "{job}");
        }
    }

    #[test]
    fn only_a_fix_that_may_be_required_needs_evidence() {
        use Conclusion::{ForbiddenBug, ForbiddenDoubt, ToleratedBug, ToleratedDoubt};
        use Requirement::{FixedInOldRelease, FixedInVersion, LikeOldRelease, Optional};

        let fixed = &FixResult::Fixed;
        let bug = &FixResult::Bug("a exited".to_owned());
        let untested = &FixResult::Untested("no flag");
        let lost = |owner| ForbiddenBug(format!("although {owner} has the fix (a exited)"));
        let doubt = |reason: &str| ForbiddenDoubt(reason.to_owned());
        let uncompared = doubt("a exited, and the old release could not be compared (no flag)");
        for (requirement, result, old_result, expected) in [
            (FixedInVersion, fixed, None, Conclusion::Fixed),
            (
                FixedInVersion,
                bug,
                None,
                lost("the version that it reports"),
            ),
            (FixedInVersion, untested, None, doubt("no flag")),
            (FixedInOldRelease, bug, None, lost("the old release")),
            (FixedInOldRelease, untested, None, doubt("no flag")),
            (LikeOldRelease, bug, Some(fixed), lost("the old release")),
            (LikeOldRelease, bug, Some(bug), ToleratedBug),
            (LikeOldRelease, bug, Some(untested), uncompared),
            (LikeOldRelease, bug, None, ToleratedBug),
            (LikeOldRelease, untested, None, ToleratedDoubt("no flag")),
            (Optional, bug, None, ToleratedBug),
            (Optional, untested, None, ToleratedDoubt("no flag")),
        ] {
            let conclusion = requirement.evaluate(result.clone(), old_result);
            assert_eq!(conclusion, expected, "{requirement:?}, {old_result:?}");
        }
    }

    #[test]
    fn version_beyond_the_table_must_have_every_fix() {
        let later = find_later_release("v0.99.0");
        for fault in [Fault::DropsSubscribers, Fault::SnapshotNeedsBlock] {
            let requirement = Releases::Target(later).requirement(fault);
            assert_eq!(requirement, Requirement::FixedInVersion);
        }
        for version in ["v0.0.1", "v0.2.7", "fork"] {
            assert_eq!(find_later_release(version), None, "{version}");
        }
    }

    #[test]
    fn workaround_ends_when_every_release_is_known_to_have_the_fix() {
        for (job, expected) in [
            ("v0.9.7", true),
            ("v0.9.8", false),
            ("fork", true),
            ("v0.9.7..v0.9.9", true),
            ("v0.9.8..v0.9.9", false),
            ("v0.9.9..fork", true),
        ] {
            let releases = parse_releases(job);
            let is_needed = releases.need_workaround(Fault::SnapshotNeedsBlock);
            assert_eq!(is_needed, expected, "{job}");
            assert!(releases.need_workaround(Fault::RelayPanicsAtShutdown));
        }
    }
}
