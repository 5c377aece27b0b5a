//! Chooses the servers that a backup copies again.
//!
//! Servers are copied one after another. After an election or a restart in between, the earlier
//! copies look rolled back. A new copy repairs that, whereas a real rollback shows in every copy.

use std::collections::HashSet;
use std::path::Path;

use crate::backup::manifest::NodeEntry;
use crate::raft::LOG_FILE;
use crate::report::{Finding, FindingId, Severity};
use crate::state::{StateDir, Store, Validity};
use crate::verify::Report;

/// Returns the servers in `dirs` for which a new copy may be better. `copied` and `report` describe
/// the present copies, and `previous_findings` those of the previous round.
pub(super) fn servers_to_copy_again<'d>(
    dirs: &'d [StateDir],
    copied: &[NodeEntry],
    report: &Report,
    previous_findings: &[Finding],
) -> Vec<&'d StateDir> {
    let mut findings = report.findings.iter();
    if findings.any(|finding| is_permanent_error(finding, previous_findings)) {
        return Vec::new();
    }
    let has_timing_errors =
        report.nodes.len() > 1 && report.findings.iter().any(may_be_timing_error);
    let suspect_ids = suspect_servers(report);

    let mut outdated = Vec::new();
    for dir in dirs {
        let Some(copy) = report.nodes.iter().find(|node| node.id == dir.id()) else {
            continue;
        };
        // Raft writes to the stable store when it starts, sees a new term, or votes.
        // (hashicorp/raft api.go NewRaft, raft.go setCurrentTerm and persistVote)
        let has_restarted_or_voted = may_have_changed(&dir.stable_path(), &copy.stable_store);
        let was_running = copied
            .iter()
            .any(|entry| entry.id == copy.id && entry.running);
        let is_outdated = if was_running {
            suspect_ids.contains(dir.id()) || (has_timing_errors && has_restarted_or_voted)
        } else {
            has_restarted_or_voted || may_have_changed(&dir.log_path(), &copy.log_store)
        };
        if is_outdated {
            outdated.push(dir);
        }
    }
    outdated
}

/// Returns the ids of the servers whose copies are unusable, or lack entries that they must have.
fn suspect_servers(report: &Report) -> HashSet<&str> {
    let early_leaders = report
        .findings
        .iter()
        .filter(|finding| finding.is(FindingId::LeaderEntryMissing))
        .filter_map(|finding| finding.place.node.as_deref());
    Validity::new(&report.findings)
        .unusable_servers()
        .chain(report.rolled_back_servers())
        .chain(early_leaders)
        .collect()
}

/// Returns whether the database `source` has committed a transaction since its pages were copied,
/// or cannot be read.
fn may_have_changed(source: &Path, copy: &Store) -> bool {
    !Store::read(source).is_ok_and(|current| current.txid == copy.txid)
}

/// Returns whether `finding` is an error that can result from copying servers at different times.
/// Any other error, such as a server that has bootstrapped itself, would be in a new copy too.
fn may_be_timing_error(finding: &Finding) -> bool {
    finding.severity == Severity::Error
        && finding.is_any(&[
            FindingId::ConfigurationsDiffer,
            FindingId::FreshServerInUsedCluster,
            FindingId::NoElectableServer,
            FindingId::CandidacyLost,
            FindingId::InitialLeaderUncertain,
            FindingId::ServersRolledBack,
            FindingId::QuorumNotPresent,
            FindingId::LeaderEntryMissing,
        ])
}

/// Returns whether `finding` is corruption within one log or one finished snapshot, which every
/// further copy would have too.
fn is_permanent_error(finding: &Finding, previous_findings: &[Finding]) -> bool {
    let is_error = finding.severity == Severity::Error;
    if finding.is(FindingId::SnapshotChecksumMismatch) {
        return is_error;
    }
    // One copy can miss the snapshot that covers the missing entries, if Raft replaces it meanwhile.
    if finding.is_any(&[FindingId::LogStartUncovered, FindingId::LogGap]) {
        return is_error && previous_findings.contains(finding);
    }
    finding.is_corrupt_database() && finding.place.file.as_deref() == Some(LOG_FILE)
}
