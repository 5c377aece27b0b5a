//! Decides what a server can rely on, given the snapshots that Raft lists and those it ignores.

use std::io::ErrorKind;
use std::sync::Arc;

use super::{Ignored, Snapshots, parse_snapshot_name};
use crate::durable::IoError;
use crate::raft::{Index, LogId, SnapshotMeta, Term};
use crate::report::{Finding, Severity};

impl Snapshots {
    /// Returns a finding for each finished snapshot that Raft ignores.
    ///
    /// # Errors
    /// Fails if a meta.json exists but cannot be read, because its snapshot may be valid.
    pub(crate) fn findings_for_ignored(&self) -> Result<Vec<Finding>, Arc<IoError>> {
        let mut findings = Vec::new();
        for (name, reason) in &self.ignored {
            match reason {
                Ignored::Unfinished => {}
                Ignored::Unreadable(error) if error.source.kind() != ErrorKind::NotFound => {
                    return Err(Arc::clone(error));
                }
                _ => findings.push(reason.finding(name)),
            }
        }
        Ok(findings)
    }

    /// Returns whether Raft ignores the latest snapshot, or `findings` about these snapshots
    /// include an error.
    pub(crate) fn is_latest_unusable(&self, findings: &[Finding]) -> bool {
        self.is_latest_ignored()
            || findings
                .iter()
                .any(|finding| finding.severity == Severity::Error)
    }

    /// Returns the index of the latest snapshot that Raft lists, or 0 if there is none.
    pub(crate) fn latest_index(&self) -> Index {
        self.listed.first().map_or(Index(0), |latest| latest.index)
    }

    /// Returns whether the latest snapshot that Raft lists includes the entry at `index`.
    pub(crate) fn covers_index(&self, index: Index) -> bool {
        self.listed
            .first()
            .is_some_and(|latest| latest.index >= index)
    }

    /// Returns whether Raft ignores a finished snapshot that is newer than all listed ones.
    fn is_latest_ignored(&self) -> bool {
        let latest_listed = self.listed.first().map(SnapshotMeta::log_id);
        self.ignored
            .iter()
            .filter(|(_, reason)| !matches!(reason, Ignored::Unfinished))
            .filter_map(|(name, _)| parse_snapshot_name(name))
            .any(|[term, index, _]| Some(LogId::from((Index(index), Term(term)))) > latest_listed)
    }
}
