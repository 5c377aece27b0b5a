//! Repairs that cannot lose data. They come first, because other findings may disappear after them.

use super::Repair;
use super::finding_queries::{faulty_servers, has_error, is_state_error, servers_with_finding};
use crate::report::{Category, FindingId, Severity};
use crate::state::{Node, is_corruption};
use crate::verify::Report;
use crate::verify::checks::cluster_file::is_about_outdated_file;
use crate::verify::node_queries::{has_complete_log, is_about_server, node_ids};

/// The errors that have a lossless repair whatever else is wrong, in the order of their repairs.
const LOSSLESS_FILE_FINDINGS: [FindingId; 3] = [
    FindingId::FileTooLong,
    FindingId::DatabasesSwapped,
    FindingId::ServerIdMismatch,
];

/// Returns the first lossless repair that the findings call for.
pub(super) fn find_lossless_repair(report: &Report) -> Option<Repair> {
    replace_corrupt_backup(report)
        .or_else(|| finish_interrupted_command(report))
        .or_else(|| move_nested_state(report))
        .or_else(|| repair_files(report))
        .or_else(|| move_misplaced_copy(report))
        .or_else(|| follow_expected_plan(report))
        .or_else(|| repair_host(report))
}

/// Returns the ids of the servers whose only errors are in the allocation of pages, such as a
/// corrupt freelist. `salvage` does not count those as a loss.
pub(super) fn servers_to_salvage_in_place(report: &Report) -> Vec<String> {
    let mut servers = faulty_servers(report);
    for finding in &report.findings {
        let outlasts_salvage = is_state_error(finding)
            && !finding.is_in(Category::BoltAllocation)
            && !finding.is_in(Category::Availability);
        // Even a warning about a page's content means that entries may be missing.
        if outlasts_salvage || finding.is_in(Category::BoltContent) {
            servers.retain(|id| !is_about_server(finding, id));
        }
    }
    servers
}

/// Returns the repair to run a command again that was interrupted while it replaced the state.
fn finish_interrupted_command(report: &Report) -> Option<Repair> {
    if !has_error(report, FindingId::ReplacementInterrupted) {
        return None;
    }
    // A command for all servers does not see a staging directory inside one server's directory.
    let is_inside_server =
        !servers_with_finding(report, FindingId::ReplacementInterrupted).is_empty();
    let any_command_completes_it =
        !report.nodes.is_empty() && report.nodes.iter().all(Node::is_readable) && !is_inside_server;
    Some(Repair::FinishReplacement {
        any_command_completes_it,
    })
}

/// Returns the repair for nested directories whose outer directory has no entries to overwrite.
fn move_nested_state(report: &Report) -> Option<Repair> {
    let mut servers = servers_with_finding(report, FindingId::NestedDirectory);
    servers.retain(|id| {
        report
            .nodes
            .iter()
            .all(|node| node.id != *id || node.is_empty())
    });
    if servers.is_empty() {
        return None;
    }
    Some(Repair::FixFiles {
        finding: FindingId::NestedDirectory,
        servers,
    })
}

/// Returns the repair for empty servers whose state may have been copied to the wrong place. If
/// another server has run, such a copy is probably outdated, so the repair does not apply.
fn move_misplaced_copy(report: &Report) -> Option<Repair> {
    let finding = FindingId::FilesOutsideServerDirectory;
    let servers = servers_with_finding(report, finding);
    let is_unused = report
        .nodes
        .iter()
        .all(|node| node.is_empty() || node.is_planned());
    if servers.is_empty() || !is_unused {
        return None;
    }
    Some(Repair::FixFiles { finding, servers })
}

/// Returns the repair for files that may be intact, but are inaccessible, oversized or misplaced.
fn repair_files(report: &Report) -> Option<Repair> {
    if let Some(servers) = affected_servers(report, &[FindingId::FileUnreadable]) {
        return Some(Repair::VerifyWithReadAccess { servers });
    }
    if let Some(servers) = affected_servers(
        report,
        &[FindingId::MemberDirectoryEmpty, FindingId::DanglingSymlink],
    ) {
        return Some(Repair::MountVolumes { servers });
    }
    if let Some(servers) = affected_servers(report, &[FindingId::UnsupportedStore]) {
        return Some(Repair::KeepUnsupportedStore { servers });
    }
    for finding in LOSSLESS_FILE_FINDINGS {
        if let Some(servers) = affected_servers(report, &[finding]) {
            return Some(Repair::FixFiles { finding, servers });
        }
    }
    if report.findings.iter().any(is_about_outdated_file) {
        let finding = FindingId::ForeignState;
        let servers = servers_with_finding(report, finding);
        return Some(Repair::FixFiles { finding, servers });
    }
    move_leftover_snapshots(report)
}

/// Returns the repair to move the snapshots of an earlier cluster aside. It leaves out a server
/// whose log continues such a snapshot, because Raft could then no longer start.
fn move_leftover_snapshots(report: &Report) -> Option<Repair> {
    let id = FindingId::SnapshotsOfEarlierCluster;
    let servers = node_ids(report.nodes.iter().filter(|node| {
        has_complete_log(node)
            && report.findings.iter().any(|finding| {
                finding.is(id)
                    && finding.severity == Severity::Error
                    && is_about_server(finding, &node.id)
            })
    }));
    if servers.is_empty() {
        return None;
    }
    Some(Repair::FixFiles {
        finding: id,
        servers,
    })
}

/// Returns the servers that have a finding with one of the `ids`, if any such finding is an error.
fn affected_servers(report: &Report, ids: &[FindingId]) -> Option<Vec<String>> {
    if !ids.iter().any(|id| has_error(report, *id)) {
        return None;
    }
    Some(
        ids.iter()
            .flat_map(|id| servers_with_finding(report, *id))
            .collect(),
    )
}

/// Returns the repair for state that differs from the recovery plan that the operator expects.
///
/// The operator has already chosen that plan. Without this step, the old state of the remaining
/// servers would be treated as a fault.
fn follow_expected_plan(report: &Report) -> Option<Repair> {
    if let Some(servers) = affected_servers(report, &[FindingId::ClusterAdvancedAfterPlan]) {
        return Some(Repair::DiscardPlan { servers });
    }
    if !has_error(report, FindingId::PlanNotApplied)
        && !has_error(report, FindingId::ServerNotInPlan)
    {
        return None;
    }
    Some(Repair::ApplyPlan {
        servers: servers_with_finding(report, FindingId::PlanNotApplied),
        not_in_plan: servers_with_finding(report, FindingId::ServerNotInPlan),
    })
}

/// Returns the repair to take another backup, if a corrupt directory is part of a backup.
fn replace_corrupt_backup(report: &Report) -> Option<Repair> {
    let servers = report.servers_in_backup();
    let is_corrupt = servers
        .iter()
        .flat_map(|node| &node.findings)
        .any(is_corruption);
    let differs_from_manifest = report.findings.iter().any(|finding| {
        finding.severity == Severity::Error
            && (finding.is_in(Category::BackupContent) || finding.is_in(Category::BackupMetadata))
    });
    (is_corrupt || differs_from_manifest).then_some(Repair::ReplaceBackup)
}

/// Returns the repair for errors of the host, if the Raft state itself has none.
fn repair_host(report: &Report) -> Option<Repair> {
    let has_host_error = report
        .findings
        .iter()
        .any(|finding| finding.severity == Severity::Error && finding.is_in(Category::Host));
    if !has_host_error || report.findings.iter().any(is_state_error) {
        return None;
    }
    if has_error(report, FindingId::VolumeFullOrReadOnly) {
        Some(Repair::FixVolume)
    } else if has_error(report, FindingId::FilesNotAccessible) {
        Some(Repair::FixPermissions)
    } else {
        Some(Repair::RemoveHazards)
    }
}
