//! Queries about a report's findings that the steps of the advice share.

use std::collections::BTreeSet;

use crate::clients::ClientFit;
use crate::report::{Category, Finding, FindingId, Severity};
use crate::verify::Report;
use crate::verify::forecast::Sequencing;
use crate::verify::node_queries::node_ids;

/// Returns whether the finding is an error in the Raft state, as opposed to an error of the host,
/// the release or an expectation. Among payload errors, only a corrupt payload counts.
pub(super) fn is_state_error(finding: &Finding) -> bool {
    finding.is_error_that(FindingId::is_fault_of_state)
}

pub(super) fn has_error(report: &Report, id: FindingId) -> bool {
    report
        .findings
        .iter()
        .any(|finding| finding.is(id) && finding.severity == Severity::Error)
}

pub(super) fn has_severity(report: &Report, severity: Severity) -> bool {
    report
        .findings
        .iter()
        .any(|finding| finding.severity == severity)
}

/// Returns the sorted ids of the servers that have a finding with this id, of any severity.
pub(super) fn servers_with_finding(report: &Report, id: FindingId) -> Vec<String> {
    let ids: BTreeSet<String> = report
        .findings
        .iter()
        .filter(|finding| finding.is(id))
        .filter_map(|finding| finding.place.node.clone())
        .collect();
    ids.into_iter().collect()
}

/// Returns the ids of the servers that have a state error outside the `ignored` category.
pub(super) fn servers_with_state_error(report: &Report, ignored: Category) -> BTreeSet<&String> {
    report
        .findings
        .iter()
        .filter(|finding| is_state_error(finding) && !finding.is_in(ignored))
        .filter_map(|finding| finding.place.node.as_ref())
        .collect()
}

/// Returns the ids of the checked servers that have an error in their own state.
///
/// An unreachable address is not such an error, because it can be changed without touching the
/// server's files.
pub(crate) fn faulty_servers(report: &Report) -> Vec<String> {
    let with_errors = servers_with_state_error(report, Category::Availability);
    node_ids(
        report
            .nodes
            .iter()
            .filter(|node| with_errors.contains(&node.id)),
    )
}

/// Why no leader would sequence on the stored unsafe head.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HeadProblem {
    /// The execution clients are behind on the same chain. Raft's state needs no change.
    ClientsLag,
    /// No head is stored, or the chain has moved away from it.
    NeedsNewHead,
}

/// Returns why no leader would sequence, if the unsafe head or the execution clients are the
/// reason.
pub(super) fn head_problem(report: &Report) -> Option<HeadProblem> {
    match &report.forecast.sequencing {
        // No execution client of a possible leader is at the unsafe head or its parent.
        Sequencing::ClientMismatch { clients, .. } => {
            let all_can_catch_up = clients.iter().all(|client| client.fit == ClientFit::Behind);
            if all_can_catch_up {
                Some(HeadProblem::ClientsLag)
            } else {
                Some(HeadProblem::NeedsNewHead)
            }
        }
        // The chain was rolled back below the head, or op-conductor crashes for lack of one.
        Sequencing::Reorged { .. } | Sequencing::CrashesAtSnapshot => {
            Some(HeadProblem::NeedsNewHead)
        }
        // The clients are too far behind even for the last readable block.
        Sequencing::UnknownHead if has_error(report, FindingId::ExecutionClientMismatch) => {
            Some(HeadProblem::ClientsLag)
        }
        // A head that the release cannot decode calls for another release, and a missing head is
        // only a warning. An unknown head alone shows no fault.
        Sequencing::Continues { .. }
        | Sequencing::UndecodableHead { .. }
        | Sequencing::NoHead
        | Sequencing::UnknownHead => None,
    }
}
