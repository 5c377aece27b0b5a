//! Repairs that cannot lose data. They come first, because other findings may disappear after them.

use super::Advice;
use super::finding_queries::{faulty_servers, has_error, is_state_error, servers_with_finding};
use crate::durable::parent;
use crate::report::{Category, FindingId, Severity};
use crate::state::dir::is_backup;
use crate::state::{Node, is_corruption};
use crate::verify::Report;
use crate::verify::node_queries::{has_complete_log, is_about_server, node_ids};

/// Returns the first lossless repair that the findings call for.
pub(super) fn find_lossless_repair(report: &Report) -> Option<Advice> {
    finish_interrupted_command(report)
        .or_else(|| move_nested_state(report))
        .or_else(|| repair_files(report))
        .or_else(|| follow_expected_plan(report))
        .or_else(|| replace_corrupt_backup(report))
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
        if outlasts_salvage || finding.is_in(Category::BoltContent) {
            servers.retain(|id| !is_about_server(finding, id));
        }
    }
    servers
}

/// Returns the advice to run a command again that was interrupted while it replaced the state.
fn finish_interrupted_command(report: &Report) -> Option<Advice> {
    if !has_error(report, FindingId::ReplacementInterrupted) {
        return None;
    }
    // A command for all servers does not see a staging directory inside one server's directory.
    let is_inside_server =
        !servers_with_finding(report, FindingId::ReplacementInterrupted).is_empty();
    let any_command_completes_it =
        !report.nodes.is_empty() && report.nodes.iter().all(Node::is_readable) && !is_inside_server;
    Some(Advice::Settle {
        by_any: any_command_completes_it,
    })
}

/// Returns the advice for nested directories whose outer directory has no entries to overwrite.
fn move_nested_state(report: &Report) -> Option<Advice> {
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
    Some(Advice::Mend {
        finding: FindingId::NestedDirectory.code(),
        servers,
    })
}

/// Returns the advice for files that may be intact, but are inaccessible, oversized or misplaced.
fn repair_files(report: &Report) -> Option<Advice> {
    if let Some(servers) = affected_servers(report, &[FindingId::FileUnreadable]) {
        // Verify again as a user who can read the files.
        return Some(Advice::Open { servers });
    }
    if let Some(servers) = affected_servers(
        report,
        &[FindingId::MemberDirectoryEmpty, FindingId::DanglingSymlink],
    ) {
        return Some(Advice::Mount { servers });
    }
    if let Some(servers) = affected_servers(report, &[FindingId::UnsupportedStore]) {
        // Change nothing, because the log is in a store that this tool cannot read.
        return Some(Advice::Elsewhere { servers });
    }
    if let Some(servers) = affected_servers(report, &[FindingId::FileTooLong]) {
        // Compact the oversized files.
        return Some(Advice::Shorten { servers });
    }
    if let Some(servers) = affected_servers(report, &[FindingId::DatabasesSwapped]) {
        // Swap the names of the two databases.
        return Some(Advice::Exchange { servers });
    }
    if let Some(servers) = affected_servers(report, &[FindingId::ServerIdMismatch]) {
        // Restart op-conductor with the right id.
        return Some(Advice::Mend {
            finding: FindingId::ServerIdMismatch.code(),
            servers,
        });
    }
    move_leftover_snapshots(report)
}

/// Returns the advice to move the snapshots of an earlier cluster aside. It leaves out a server
/// whose log continues such a snapshot, because Raft could then no longer start.
fn move_leftover_snapshots(report: &Report) -> Option<Advice> {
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
    Some(Advice::Mend {
        finding: id.code(),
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

/// Returns the advice for state that differs from the recovery plan that the operator expects.
///
/// The operator has already chosen that plan. Without this step, the old state of the remaining
/// servers would be treated as a fault.
fn follow_expected_plan(report: &Report) -> Option<Advice> {
    if let Some(servers) = affected_servers(report, &[FindingId::ClusterAdvancedAfterPlan]) {
        return Some(Advice::DropPlan { servers });
    }
    if !has_error(report, FindingId::PlanNotApplied)
        && !has_error(report, FindingId::ServerNotInPlan)
    {
        return None;
    }
    Some(Advice::ApplyPlan {
        servers: servers_with_finding(report, FindingId::PlanNotApplied),
        outside: servers_with_finding(report, FindingId::ServerNotInPlan),
    })
}

/// Returns the advice to take another backup, if a corrupt directory is part of a backup.
fn replace_corrupt_backup(report: &Report) -> Option<Advice> {
    let is_corrupt_backup = report.nodes.iter().any(|node| {
        let is_in_backup = is_backup(&node.path) || is_backup(parent(&node.path));
        is_in_backup && node.findings.iter().any(is_corruption)
    });
    is_corrupt_backup.then_some(Advice::BackUpAgain)
}

/// Returns the advice for errors of the host, if the Raft state itself has none.
fn repair_host(report: &Report) -> Option<Advice> {
    let has_host_error = report
        .findings
        .iter()
        .any(|finding| finding.severity == Severity::Error && finding.is_in(Category::Host));
    if !has_host_error || report.findings.iter().any(is_state_error) {
        return None;
    }
    if has_error(report, FindingId::VolumeFullOrReadOnly) {
        Some(Advice::MakeRoom)
    } else {
        // The remaining errors of the host are about file owners and modes.
        Some(Advice::Prepare)
    }
}
