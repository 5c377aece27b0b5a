//! Finds the prerequisites of a repair, and the errors that it leaves unresolved.
//!
//! A [`Repair`] changes the Raft state, and assumes that the hosts, the release and the execution
//! clients are in order. The prerequisites make that true.

use std::collections::BTreeSet;

use super::Repair;
use super::cluster_model::ClusterModel;
use super::finding_queries::{HeadProblem, has_error};
use crate::report::{Category, Finding, FindingId, Severity};
use crate::verify::preflight::is_hazard;

/// A repair outside the members' Raft state. None of them loses data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Prerequisite {
    /// Make a full or read-only volume writable.
    FixVolume,
    /// Correct the owner or mode of files.
    FixPermissions,
    /// Correct a setup of the host with which op-conductor can lose blocks.
    RemoveHazards,
    /// Run a release that can decode the stored blocks.
    ChangeRelease { readers: String },
    /// Move away corrupt directories that belong to no member, so that they are not started.
    MoveAway { servers: Vec<String> },
    /// Bring the lagging execution clients to the unsafe head. This comes before any recovery,
    /// because a recovery discards the log that has the missing blocks.
    CatchUpClients { head: u64 },
}

impl ClusterModel<'_> {
    /// Returns the repairs outside the Raft state that `repair` depends on.
    pub(super) fn prerequisites(&self, repair: &Repair) -> Vec<Prerequisite> {
        let mut prerequisites = Vec::new();
        if has_error(self.report, FindingId::VolumeFullOrReadOnly) {
            prerequisites.push(Prerequisite::FixVolume);
        }
        if has_error(self.report, FindingId::FilesNotAccessible) {
            prerequisites.push(Prerequisite::FixPermissions);
        }
        if self.report.findings.iter().any(is_hazard) {
            prerequisites.push(Prerequisite::RemoveHazards);
        }
        if let Some(readers) = self.releases_that_read_heads()
            && !matches!(repair, Repair::ChangeRelease { .. })
        {
            prerequisites.push(Prerequisite::ChangeRelease { readers });
        }
        if let Some(head) = self.report.forecast.sequencing.head()
            && self.head_problem == Some(HeadProblem::ClientsLag)
            && !matches!(repair, Repair::AlignHead { .. })
        {
            prerequisites.push(Prerequisite::CatchUpClients { head: head.number });
        }
        let non_members: Vec<String> = self
            .faulty
            .iter()
            .filter(|id| !self.is_member(id))
            .cloned()
            .collect();
        // Only a healthy quorum proves who the members are.
        if matches!(repair, Repair::Rejoin { .. }) && !non_members.is_empty() {
            prerequisites.push(Prerequisite::MoveAway {
                servers: non_members,
            });
        }
        prerequisites
    }

    /// Returns the sorted codes of the errors that remain if `repair` re-adds the faulty servers.
    pub(super) fn unresolved_errors(&self, repair: &Repair) -> Vec<&'static str> {
        let is_rejoin = matches!(
            repair,
            Repair::Rejoin { .. } | Repair::RejoinWithUnchecked(_)
        );
        if !is_rejoin {
            return Vec::new();
        }
        let errors = self
            .report
            .findings
            .iter()
            .filter(|finding| finding.severity == Severity::Error);
        let codes: BTreeSet<&str> = errors
            .filter(|error| !self.is_resolved_by_rejoin(error))
            .map(|error| error.id)
            .collect();
        codes.into_iter().collect()
    }

    /// Returns whether re-adding the faulty servers, with its prerequisites, addresses `error`.
    fn is_resolved_by_rejoin(&self, error: &Finding) -> bool {
        if error.is(FindingId::ExecutionClientMismatch) {
            // The prerequisite for lagging clients needs a known head.
            return self.head_problem == Some(HeadProblem::ClientsLag)
                && self.report.forecast.sequencing.head().is_some();
        }
        let is_about_faulty_server = error
            .place
            .node
            .as_ref()
            .is_some_and(|id| self.faulty.contains(id));
        let has_prerequisite =
            error.is_in(Category::Host) || error.is(FindingId::PayloadUnreadableByRelease);
        is_about_faulty_server || has_prerequisite || error.is_in(Category::Availability)
    }
}
