//! Reads the servers' directories and compares them with each other.

use std::collections::HashSet;
use std::slice;

use super::checks::log_matching::{self, LogDigest, ScannedLogs};
use super::checks::rollbacks::{RollbackCheck, explain_restored_log_ends};
use super::checks::{
    foreign_servers, forks, heads, identity, leaders, membership, missing_servers, permissions,
    recovery_plans, snapshots, unused_state, votes,
};
use super::history::{LogHistory, ServerLogs};
use super::node_queries::{databases, foreign_ids};
use crate::raft::Log;
use crate::report::{Finding, FindingId, Progress, Severity};
use crate::state::{CheckLevel, Error, Node, StateDir, StateOrigin, Store, is_not_regular_file};

/// Whether the directories are the ones that the servers run on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StateLocation {
    /// The servers are started on these directories.
    InPlace,
    /// The directories are copies, as in a backup. Each may have been taken at a different time.
    Copied,
}

/// The contents of the servers' directories. `nodes`, `histories` and `digests` are parallel.
pub(super) struct ClusterScan {
    pub nodes: Vec<Node>,
    pub histories: Vec<LogHistory>,
    /// A digest is empty if there is no second server to compare with.
    digests: Vec<LogDigest>,
    pub permission_findings: Vec<Finding>,
    /// The origin of each of `nodes`. This is empty if the caller knows that they are copies.
    pub origins: Vec<StateOrigin>,
    pub location: StateLocation,
}

/// Summarizes one log while it is being read.
#[derive(Default)]
struct LogCollector {
    history: LogHistory,
    digest: LogDigest,
    needs_digest: bool,
}

impl LogCollector {
    /// Adds the next entry. `None` means that the reader starts over.
    fn visit(&mut self, entry: Option<&Log<'_>>, progress: &dyn Progress) {
        let Some(entry) = entry else {
            self.history = LogHistory::default();
            self.digest = LogDigest::default();
            return;
        };
        self.history.add(entry);
        if self.needs_digest {
            self.digest.add(entry);
        }
        progress.advance(entry.data.as_ref().map_or(0, |data| data.len() as u64));
    }
}

/// Scans the servers and compares them. Returns the scan and the findings of the comparison.
///
/// Running servers are read one after another, so writes between the reads can look like a
/// contradiction. If a server has written since it was read, the scan is repeated, and only errors
/// and warnings that both scans found are kept. A false one does not repeat, because a leader
/// continues only after a quorum has caught up.
pub(super) fn scan_with_retry(
    dirs: &[StateDir],
    depth: CheckLevel,
    location: StateLocation,
    progress: &dyn Progress,
) -> Result<(ClusterScan, Vec<Finding>), Error> {
    let first_scan = ClusterScan::read(dirs, depth, location, progress)?;
    progress.begin_phase("comparing");
    let mut first_findings = first_scan.compare_servers()?;
    if first_findings.iter().all(is_note) || !first_scan.has_changed_on_disk() {
        return Ok((first_scan, first_findings));
    }

    // In a running cluster, the leader's last entry is normally still being replicated.
    first_findings.retain(|finding| !finding.is(FindingId::LogEndUnderReplicated));
    if first_findings.iter().all(is_note) {
        return Ok((first_scan, first_findings));
    }

    // Hashing the blocks takes most of the time, and is not repeated if it has found nothing.
    let is_each_valid = first_scan.nodes.iter().all(|node| node.findings.is_empty());
    let depth = match depth {
        CheckLevel::Structure if is_each_valid => CheckLevel::Pages,
        depth => depth,
    };
    drop(first_scan);

    let scan = ClusterScan::read(dirs, depth, location, progress)?;
    let mut findings = scan.compare_servers()?;
    findings.retain(|finding| is_note(finding) || first_findings.contains(finding));
    Ok((scan, findings))
}

fn is_note(finding: &Finding) -> bool {
    finding.severity == Severity::Note
}

impl ClusterScan {
    fn empty(location: StateLocation) -> ClusterScan {
        ClusterScan {
            nodes: Vec::new(),
            histories: Vec::new(),
            digests: Vec::new(),
            permission_findings: Vec::new(),
            origins: Vec::new(),
            location,
        }
    }

    /// Reads each directory once. An I/O error becomes a finding of its server, unless no server
    /// can be read.
    pub(super) fn read(
        dirs: &[StateDir],
        depth: CheckLevel,
        location: StateLocation,
        progress: &dyn Progress,
    ) -> Result<ClusterScan, Error> {
        progress.begin_phase("verifying");
        for dir in dirs {
            let log_len = dir
                .log_path()
                .metadata()
                .map_or(0, |metadata| metadata.len());
            progress.expect(log_len);
        }

        let mut scan = ClusterScan::empty(location);
        let mut unreadable = Vec::new();
        for dir in dirs {
            let mut collector = LogCollector {
                needs_digest: dirs.len() > 1,
                ..LogCollector::default()
            };
            let result = match dir.foreign_store() {
                Some(store) => Ok(Node::from_foreign_store(dir, &store)),
                None => Node::read(dir, depth, &mut |entry: Option<&Log<'_>>| {
                    collector.visit(entry, progress);
                }),
            };
            match result {
                Ok(node) => {
                    collector.history.discard_superseded_configurations(&node);
                    scan.permission_findings
                        .extend(permissions::check_as_directory_owner(&node));
                    scan.push(node, collector.history, collector.digest);
                }
                Err(Error::Io(error)) => unreadable.push((dir, error)),
                Err(error) => return Err(error),
            }
        }

        for (dir, error) in unreadable {
            // A database that is not a regular file is a finding, even for a single server.
            if scan.nodes.is_empty() && !is_not_regular_file(&error) {
                return Err(error.into());
            }
            scan.push(
                Node::from_io_error(dir, &error),
                LogHistory::default(),
                LogDigest::default(),
            );
        }

        if location == StateLocation::InPlace {
            scan.origins = scan.nodes.iter().map(StateOrigin::of).collect();
        }
        // No server is started inside a backup, even if the caller took it for a state directory.
        if scan.origins.contains(&StateOrigin::Backup) {
            scan.location = StateLocation::Copied;
        }
        Ok(scan)
    }

    fn push(&mut self, node: Node, history: LogHistory, digest: LogDigest) {
        self.nodes.push(node);
        self.histories.push(history);
        self.digests.push(digest);
    }

    pub(super) fn logs(&self) -> ServerLogs<'_> {
        ServerLogs::new(&self.nodes, &self.histories)
    }

    pub(super) fn logs_with_digests(&self) -> ScannedLogs<'_> {
        ScannedLogs {
            nodes: &self.nodes,
            histories: &self.histories,
            digests: &self.digests,
        }
    }

    fn rollback_check(&self) -> RollbackCheck<'_> {
        RollbackCheck {
            logs: self.logs(),
            are_copies: self.location == StateLocation::Copied,
        }
    }

    /// Compares the servers with each other.
    ///
    /// Servers of another cluster are left out of most comparisons, because their logs prove
    /// nothing about this cluster. They still take part in elections.
    fn compare_servers(&self) -> Result<Vec<Finding>, Error> {
        if self.nodes.len() < 2 {
            let mut findings = Vec::new();
            findings.extend(self.rollback_check().run());
            findings.extend(identity::check_copied_directories(self.logs()));
            return Ok(findings);
        }

        let mut findings = self.check_foreign_servers()?;
        let checked_ids = self.nodes.iter().map(|node| node.id.as_str()).collect();
        let without_foreign = self.without_servers(&foreign_ids(&findings));
        let cluster = without_foreign.as_ref().unwrap_or(self);
        findings.extend(cluster.compare_within_cluster(&checked_ids)?);
        findings.extend(identity::check_copied_directories(self.logs()));

        // A rollback can also allow two leaders, and its own error is the more precise one.
        let has_errors = findings
            .iter()
            .any(|finding| finding.severity == Severity::Error);
        if !has_errors {
            findings.extend(leaders::check_split_brain(&self.nodes));
        }
        Ok(findings)
    }

    /// Compares servers that all belong to one cluster. `checked_ids` also has the ids of the
    /// checked servers of other clusters.
    fn compare_within_cluster(&self, checked_ids: &HashSet<&str>) -> Result<Vec<Finding>, Error> {
        let nodes = &self.nodes;
        let logs = self.logs();
        let mut findings = Vec::new();
        findings.extend(log_matching::check(self.logs_with_digests())?);
        findings.extend(unused_state::check(nodes));
        findings.extend(recovery_plans::check(nodes));
        findings.extend(recovery_plans::check_missed_recovery(nodes));
        findings.extend(votes::check_lost_candidacies(logs));
        findings.extend(missing_servers::check_unchecked_members(nodes, checked_ids));
        findings.extend(membership::check_outdated(logs));
        findings.extend(leaders::check_unrepairable_logs(logs));
        findings.extend(leaders::check_leader_entries(nodes));
        findings.extend(heads::check_conflicting_heads(nodes));
        findings.extend(heads::check_conflicting_snapshots(nodes));
        findings.extend(self.rollback_check().run());
        explain_restored_log_ends(nodes, &mut findings);
        Ok(findings)
    }

    /// Reports the servers that belong to another cluster than the majority. Three kinds of
    /// evidence are tried, and the first that finds a server is used.
    pub(super) fn check_foreign_servers(&self) -> Result<Vec<Finding>, Error> {
        let mut findings = foreign_servers::check_committed_configurations(self.logs());
        if findings.is_empty() {
            findings = foreign_servers::check_disjoint_members(self.logs_with_digests())?;
        }
        if findings.is_empty() {
            findings = forks::check_forked_logs(self.logs());
        }
        Ok(findings)
    }

    /// Compares snapshots with logs. The snapshot of a `foreign` server is compared only with that
    /// server's own log.
    pub(super) fn check_snapshots(&self, foreign: &HashSet<&str>) -> Vec<Finding> {
        let filtered = self.without_servers(foreign);
        let cluster = filtered.as_ref().unwrap_or(self);
        let mut findings = snapshots::check(cluster.logs());

        for log in self.logs().iter().filter(|log| foreign.contains(log.id())) {
            let own_log = ServerLogs::new(slice::from_ref(log.node), slice::from_ref(log.history));
            findings.extend(snapshots::check(own_log));
        }
        findings
    }

    /// Returns a copy of the scan without the servers `ids`, or `None` if `ids` is empty.
    pub(super) fn without_servers(&self, ids: &HashSet<&str>) -> Option<ClusterScan> {
        if ids.is_empty() {
            return None;
        }
        let mut rest = ClusterScan::empty(self.location);
        for (position, node) in self.nodes.iter().enumerate() {
            if !ids.contains(node.id.as_str()) {
                rest.push(
                    node.clone(),
                    self.histories[position].clone(),
                    self.digests[position].clone(),
                );
            }
        }
        Some(rest)
    }

    /// Returns whether any database has committed a transaction since it was read.
    fn has_changed_on_disk(&self) -> bool {
        for node in &self.nodes {
            for (file, scanned) in databases(node) {
                if Store::read(&node.path.join(file))
                    .is_ok_and(|current| current.txid != scanned.txid)
                {
                    return true;
                }
            }
        }
        false
    }
}
