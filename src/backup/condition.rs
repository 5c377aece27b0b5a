//! Grades a backup by the result of verifying it, so that backups can be ranked.

use std::path::Path;

use super::NO_PROGRESS;
use super::error::Error;
use super::verification::verify;
use crate::payload::{BlockRef, reports_unknown_head};
use crate::report::{FindingId, with_sources};
use crate::state::Validity;
use crate::verify::{Report, latest_head};

/// How far a backup can be trusted, from worst to best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Grade {
    /// The backup differs from its manifest, or Raft cannot start from it.
    Unusable,
    /// Raft can start from the backup, but a block in it has a wrong hash.
    WrongBlockHash,
    /// Nothing is corrupt, but there is an error about the cluster that was backed up.
    ClusterError,
    /// The backup passes `backups verify`, but has blocks whose content this tool cannot check.
    UncheckedBlocks,
    /// The backup passes `backups verify`, and every block was checked.
    Valid,
}

impl Grade {
    /// Returns whether nothing in the backup is corrupt.
    pub(super) fn is_intact(self) -> bool {
        self >= Grade::ClusterError
    }
}

/// The grade of a backup, and the reason if it is corrupt.
#[derive(Debug, Clone)]
pub(super) struct Condition {
    pub(super) grade: Grade,
    pub(super) corruption: Option<Corruption>,
    /// The latest unsafe head of any server. A manifest does not record its timestamp.
    pub(super) head: Option<BlockRef>,
}

/// The first sign of corruption in a backup.
#[derive(Debug, Clone)]
pub(super) struct Corruption {
    /// The id of the finding, or `None` if the backup cannot be opened or unpacked.
    pub(super) finding: Option<&'static str>,
    pub(super) description: String,
}

impl Condition {
    /// Verifies the backup at `path`.
    ///
    /// # Errors
    /// Fails on an I/O error, which says nothing about the backup itself.
    pub(super) fn check(path: &Path) -> Result<Condition, Error> {
        match verify(path, None, NO_PROGRESS) {
            Ok(verified) => Ok(Condition::from_report(&verified.report)),
            Err(error) if error.is_corruption() => {
                let corruption = Corruption {
                    finding: None,
                    description: with_sources(&error),
                };
                Ok(Condition {
                    grade: Grade::Unusable,
                    corruption: Some(corruption),
                    head: None,
                })
            }
            Err(error) => Err(error),
        }
    }

    /// Grades a backup by the findings of its verification.
    fn from_report(report: &Report) -> Condition {
        let validity = Validity::new(&report.findings);
        let has_unchecked_blocks = report.findings.iter().any(|finding| {
            finding.is_any(&[FindingId::NewerPayloadFormat, FindingId::BlockHashMismatch])
                || reports_unknown_head(finding)
        });
        let grade = if validity.passes() && has_unchecked_blocks {
            Grade::UncheckedBlocks
        } else if validity.passes() {
            Grade::Valid
        } else if validity.is_intact() {
            Grade::ClusterError
        } else if validity.is_usable() {
            Grade::WrongBlockHash
        } else {
            Grade::Unusable
        };
        let corruption = validity.corruption().map(|finding| Corruption {
            finding: Some(finding.id),
            description: format!("{} in {}: {}", finding.id, finding.place, finding.message),
        });
        Condition {
            grade,
            corruption,
            head: latest_head(&report.nodes).map(|head| (&head).into()),
        }
    }
}
