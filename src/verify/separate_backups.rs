//! Combines the reports on backups that were made separately, as by a timer on each host.
//!
//! Together, such backups are a state that never existed: the older servers look rolled back, and
//! the newest entries seem to be on one disk only. Each backup is therefore verified alone, and the
//! comparison is limited to what is true of a cluster at all times, such as the content of the
//! entry with a given index and term.

use std::path::PathBuf;

use super::Report;
use super::checks::{heads, identity, log_matching, missing_servers};
use super::forecast::StartupForecast;
use super::node_queries::{foreign_ids, without_foreign};
use super::pipeline::apply_impacts;
use super::scan::{ClusterScan, StateLocation};
use super::term_history::term_histories;
use crate::payload::Release;
use crate::report::{Finding, FindingId, Progress};
use crate::state::{CheckLevel, Error, Node, StateDir};

/// The result of verifying one backup alone.
pub(crate) struct BackupReport {
    /// The path by which messages name the backup.
    pub(crate) path: PathBuf,
    pub(crate) report: Report,
}

/// Returns one report with the findings of all `backups`, which are sorted newest first, and the
/// latest state of each server. The servers' directories must still exist.
///
/// # Errors
/// Fails with [`Error::DuplicateServer`] if a backup has only servers that newer backups have too.
pub(crate) fn combine_backups(
    backups: &[BackupReport],
    release: Option<Release>,
    progress: &dyn Progress,
) -> Result<Report, Error> {
    let scan = scan_logs(&latest_nodes(backups)?, progress)?;
    let mut findings = collect_findings(backups);
    for finding in compare(&scan)? {
        if !findings.contains(&finding) {
            findings.push(finding);
        }
    }

    let cluster_nodes = without_foreign(&scan.nodes, &findings);
    let mut forecast = StartupForecast::new(&cluster_nodes, scan.logs(), &findings, release);
    apply_impacts(&mut forecast, &scan.nodes, &findings);
    let histories = term_histories(scan.logs(), &cluster_nodes);
    let mut report = Report::new(scan.nodes, findings, forecast, histories, release);
    report.has_separate_backups = true;
    report.read_network();
    Ok(report)
}

/// Returns each server from the first backup that has it, sorted by id.
fn latest_nodes(backups: &[BackupReport]) -> Result<Vec<&Node>, Error> {
    let mut latest: Vec<&Node> = Vec::new();
    for BackupReport { report, .. } in backups {
        let known_count = latest.len();
        let mut duplicate = None;
        for node in &report.nodes {
            match latest.iter().find(|newer| newer.id == node.id) {
                Some(&newer) => duplicate = duplicate.or(Some((newer, node))),
                None => latest.push(node),
            }
        }
        if let Some((newer, node)) = duplicate
            && latest.len() == known_count
        {
            return Err(Error::DuplicateServer {
                id: node.id.clone(),
                first: newer.path.clone(),
                second: node.path.clone(),
            });
        }
    }
    latest.sort_by_key(|node| &node.id);
    Ok(latest)
}

/// Reads the logs of the verified `nodes` again, without hashing their blocks.
fn scan_logs(nodes: &[&Node], progress: &dyn Progress) -> Result<ClusterScan, Error> {
    let dirs: Vec<StateDir> = nodes
        .iter()
        .map(|node| StateDir::new(&node.path).with_id(&node.id))
        .collect();
    let mut scan = ClusterScan::read(&dirs, CheckLevel::Pages, StateLocation::Copied, progress)?;
    for scanned in &mut scan.nodes {
        if let Some(&verified) = nodes.iter().find(|node| node.id == scanned.id) {
            scanned.clone_from(verified);
        }
    }
    Ok(scan)
}

/// Returns the findings of all backups. One that names no server appears once if all backups have
/// it, and otherwise names its backup.
fn collect_findings(backups: &[BackupReport]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for backup in backups {
        for finding in &backup.report.findings {
            // Another backup may have the members that this one lacks.
            if finding.is(FindingId::MembersNotChecked) {
                continue;
            }
            let mut finding = finding.clone();
            let mut reports = backups.iter().map(|other| &other.report);
            if finding.place.node.is_none()
                && !reports.all(|report| report.findings.contains(&finding))
            {
                finding.message = format!("{} (in {})", finding.message, backup.path.display());
            }
            if !findings.contains(&finding) {
                findings.push(finding);
            }
        }
    }
    findings
}

/// Returns the contradictions between the servers that their ages cannot explain, and notes on the
/// members without a backup.
fn compare(scan: &ClusterScan) -> Result<Vec<Finding>, Error> {
    let mut findings = scan.check_foreign_servers()?;
    let mut snapshot_findings = scan.check_snapshots(&foreign_ids(&findings));
    snapshot_findings.retain(|finding| {
        finding.is_any(&[
            FindingId::SnapshotTermDiffersFromLog,
            FindingId::SnapshotHeadDiffersFromLog,
        ])
    });
    findings.extend(snapshot_findings);

    let filtered = scan.without_servers(&foreign_ids(&findings));
    let cluster = filtered.as_ref().unwrap_or(scan);
    findings.extend(log_matching::check(cluster.logs_with_digests())?);
    findings.extend(heads::check_conflicting_snapshots(&cluster.nodes));
    findings.extend(identity::check_copied_directories(scan.logs()));

    let checked_ids = scan.nodes.iter().map(|node| node.id.as_str()).collect();
    findings.extend(missing_servers::check_unchecked_members(
        &cluster.nodes,
        &checked_ids,
    ));
    Ok(findings)
}
