//! Predicates that interpret the findings of a verification for each use of a state or a backup.
//!
//! Commands do not filter findings themselves. They verify, and then ask one of the predicates
//! here. Three of them form a scale: state that [passes](Validity::passes) is
//! [intact](Validity::is_intact), and intact state is [usable](Validity::is_usable).

use crate::report::{Finding, FindingId, Severity};

/// The findings of one verification, of one or several servers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Validity<'a> {
    findings: &'a [Finding],
}

impl<'a> Validity<'a> {
    pub(crate) fn new(findings: &'a [Finding]) -> Validity<'a> {
        Validity { findings }
    }

    /// Returns whether there is no error of any kind. This is the verdict of `backups verify`.
    pub(crate) fn passes(self) -> bool {
        self.findings
            .iter()
            .all(|finding| finding.severity != Severity::Error)
    }

    /// Returns whether nothing is corrupt. Errors about the cluster as a whole may remain.
    pub(crate) fn is_intact(self) -> bool {
        self.corruption().is_none()
    }

    /// Returns whether Raft can start from every server's directory.
    ///
    /// A block with a wrong hash does not prevent that. It may also be intended, because
    /// `generate --no-hash-check` stores such a block.
    pub(crate) fn is_usable(self) -> bool {
        self.errors_that(FindingId::makes_directory_unusable)
            .next()
            .is_none()
    }

    /// Returns whether every database was read to its end, so that a missing value is really
    /// absent.
    pub(crate) fn is_fully_read(self) -> bool {
        self.errors_that(FindingId::is_about_pages)
            .chain(self.errors_that(FindingId::hides_content))
            .next()
            .is_none()
    }

    /// Returns the first error that shows corruption.
    pub(crate) fn corruption(self) -> Option<&'a Finding> {
        self.errors_that(FindingId::means_corruption).next()
    }

    /// Returns the ids of the servers from whose directories Raft cannot start. An id can repeat.
    pub(crate) fn unusable_servers(self) -> impl Iterator<Item = &'a str> {
        self.errors_that(FindingId::makes_directory_unusable)
            .filter_map(|finding| finding.place.node.as_deref())
    }

    /// Returns the errors for which `restore` refuses a backup with GUARD-007.
    pub(crate) fn restore_blockers(self) -> impl Iterator<Item = &'a Finding> {
        self.errors_that(FindingId::blocks_restore)
    }

    fn errors_that(self, property: fn(FindingId) -> bool) -> impl Iterator<Item = &'a Finding> {
        self.findings
            .iter()
            .filter(move |finding| finding.is_error_that(property))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns `[passes, is_intact, is_usable, can be restored]`.
    fn predicates(finding: Finding) -> [bool; 4] {
        let findings = [finding];
        let validity = Validity::new(&findings);
        [
            validity.passes(),
            validity.is_intact(),
            validity.is_usable(),
            validity.restore_blockers().count() == 0,
        ]
    }

    #[test]
    fn predicates_distinguish_cluster_errors_wrong_hashes_and_corrupt_files() {
        assert_eq!(
            predicates(Finding::error(FindingId::MemberUnreachable, "")),
            [false, true, true, false]
        );
        assert_eq!(
            predicates(Finding::error(FindingId::BlockHashMismatch, "")),
            [false, false, true, true]
        );
        assert_eq!(
            predicates(Finding::error(FindingId::BackupFileChanged, "")),
            [false; 4]
        );
    }

    #[test]
    fn predicates_form_a_scale_and_ignore_warnings() {
        for &id in FindingId::ALL {
            let [_, is_intact, is_usable, _] = predicates(Finding::error(id, ""));
            assert!(is_usable || !is_intact, "{id:?}");
            assert_eq!(predicates(Finding::warning(id, "")), [true; 4], "{id:?}");
        }
    }
}
