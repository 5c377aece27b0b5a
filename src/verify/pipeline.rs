//! Runs the scan, the checks and the forecast in order, and assembles the report.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use super::Report;
use super::checks::{
    cluster_file, database_files, forks, go_tool, heads, identity, interruptions, layout,
    leftover_copies, membership, replaced_state, votes,
};
use super::forecast::{Lead, PendingChange, Sequence, StartupForecast, reachability, sequencing};
use super::node_queries::{foreign_ids, has_own_finding, members_of, without_foreign};
use super::scan::{ClusterScan, StateOrigin, scan_with_retry};
use super::term_history::term_histories;
use crate::durable;
use crate::payload::Release;
use crate::raft::Configuration;
use crate::report::{Finding, FindingId, Progress, Severity};
use crate::state::dir::is_backup;
use crate::state::{CheckLevel, Error, Node, ServerDirs, StateDir};

/// A path that the caller passed, and the servers' directories that were found there.
pub(super) struct InputPath {
    path: PathBuf,
    servers: ServerDirs,
}

impl InputPath {
    pub(super) fn find_servers(path: &Path) -> Result<InputPath, Error> {
        Ok(InputPath {
            path: path.to_owned(),
            servers: ServerDirs::find_any(path)?,
        })
    }
}

/// Verifies the servers of all `inputs` as one cluster.
pub(super) fn verify_inputs(
    inputs: &[InputPath],
    depth: CheckLevel,
    origin: StateOrigin,
    release: Option<Release>,
    progress: &dyn Progress,
) -> Result<Report, Error> {
    let dirs = server_dirs(inputs)?;
    for dir in &dirs {
        progress.expect(
            dir.log_path()
                .metadata()
                .map_or(0, |metadata| metadata.len()),
        );
    }
    let is_copied = origin == StateOrigin::Copied
        || dirs
            .iter()
            .any(|dir| is_backup(durable::parent(dir.path())));
    let origin = if is_copied {
        StateOrigin::Copied
    } else {
        StateOrigin::InPlace
    };

    let (scan, cluster_findings) = scan_with_retry(&dirs, depth, origin, progress)?;
    let mut report = check_cluster(scan, cluster_findings, inputs);
    check_payloads(&mut report, release);
    check_files(&mut report);
    for input in inputs {
        check_surroundings(&mut report, input)?;
    }

    let mut findings = std::mem::take(&mut report.findings);
    deduplicate(&mut findings);
    report.update_election();
    report.add(findings);
    Ok(report)
}

/// Returns the directories of all servers, sorted by id.
fn server_dirs(inputs: &[InputPath]) -> Result<Vec<StateDir>, Error> {
    let mut dirs = Vec::new();
    for InputPath { path, servers } in inputs {
        // If the first command was interrupted, there is only a staging directory to report.
        if servers.dirs().is_empty() && !interruptions::has_staging_directory(path) {
            return Err(Error::NoState {
                path: path.to_owned(),
            });
        }
        dirs.extend_from_slice(servers.dirs());
    }
    // The order of the arguments must not decide which of two equal servers is reported.
    dirs.sort_by(|left, right| left.id().cmp(right.id()));
    Ok(dirs)
}

/// Runs the checks that need the members or the log histories, and makes the forecast.
///
/// `cluster_findings` are the results of comparing the servers. The findings of the returned
/// report are not sorted yet.
fn check_cluster(
    scan: ClusterScan,
    mut cluster_findings: Vec<Finding>,
    inputs: &[InputPath],
) -> Report {
    let snapshot_findings = scan.check_snapshots(&foreign_ids(&cluster_findings));
    let ClusterScan {
        nodes,
        histories,
        mut findings,
        origin,
        ..
    } = scan;
    findings.extend(nodes.iter().flat_map(|node| node.findings.iter().cloned()));

    let cluster_nodes = without_foreign(&nodes, &cluster_findings);
    let members = members_of(cluster_nodes.iter().copied());
    for input in inputs {
        layout::check_unmounted_volumes(&input.servers, &nodes, &members, &mut cluster_findings);
    }
    check_members(&members, &nodes, &cluster_nodes, &mut findings);
    cluster_findings.extend(snapshot_findings);

    let outlook = StartupForecast::new(&cluster_nodes, &nodes, &histories, &cluster_findings);
    // These checks are about starting the servers where they are, which is not done with a backup.
    if origin == StateOrigin::InPlace {
        findings.extend(
            outlook
                .pending_change
                .as_ref()
                .map(PendingChange::to_finding),
        );
        findings.extend(leftover_copies::check(&nodes, &histories));
        findings.extend(nodes.iter().filter_map(go_tool::check));
    }
    findings.extend(check_electable(&nodes, &outlook.lead));
    findings.extend(cluster_findings);

    let courses = term_histories(&nodes, &histories, &cluster_nodes);
    let winners = (nodes.len() > 1).then(|| outlook.lead.candidates());
    Report {
        nodes,
        findings,
        winners,
        courses,
        release: None,
        outlook,
    }
}

/// Checks the number, ids and addresses of the members.
fn check_members(
    members: &Configuration,
    nodes: &[Node],
    cluster_nodes: &[&Node],
    findings: &mut Vec<Finding>,
) {
    findings.extend(membership::check_voter_count(members));
    findings.extend(forks::check_shared_addresses(nodes, cluster_nodes));
    identity::check_server_ids(nodes, members, findings);
    reachability::check_addresses(members, cluster_nodes, findings);
    votes::check_local_address_votes(nodes, members, findings);
}

/// Reports a cluster of several checked servers in which no server can win an election.
fn check_electable(nodes: &[Node], outcome: &Lead) -> Option<Finding> {
    // A server whose log is in an unsupported store might win, because its log is unknown.
    let has_unknown_log = nodes
        .iter()
        .any(|node| has_own_finding(node, FindingId::UnsupportedStore));
    if nodes.len() < 2 || *outcome != Lead::Nobody || has_unknown_log {
        return None;
    }
    let message = "the cluster cannot elect a leader and commit entries. It needs a voter with an up-to-date log, and a \
         quorum of reachable voters that can start and append entries";
    Some(Finding::error(FindingId::NoElectableServer, message))
}

/// Checks that there is an unsafe head to sequence on, and that `release` can decode it.
fn check_payloads(report: &mut Report, release: Option<Release>) {
    report.release = release;
    let Report {
        nodes,
        findings,
        outlook,
        ..
    } = report;

    heads::check_payloads(nodes, release, findings);
    for finding in findings.iter() {
        // Only a finding about a snapshot names a file, and only a snapshot is decoded at startup.
        if finding.is(FindingId::PayloadUnreadableByRelease) && finding.place.file.is_some() {
            outlook.block_start(finding.place.node.as_slice(), finding);
        }
    }
    if let Some(head) = outlook.sequence.head()
        && release.is_some_and(|release| !release.can_read(head.version))
    {
        outlook.sequence = Sequence::Unread { head };
    }
    sequencing::check_snapshot_crash(nodes, findings);
    findings.extend(outlook.sequence.reorg_finding());
}

/// Checks the servers' files. A file that is too large to be mapped keeps its server from starting.
fn check_files(report: &mut Report) {
    for finding in database_files::check(&report.nodes) {
        if finding.is(FindingId::FileTooLong) && finding.severity == Severity::Error {
            report
                .outlook
                .block_start(finding.place.node.as_slice(), &finding);
        }
        report.findings.push(finding);
    }
}

/// Checks the files and directories around the servers' directories.
fn check_surroundings(report: &mut Report, input: &InputPath) -> Result<(), Error> {
    let InputPath { path, servers } = input;
    let Report {
        nodes,
        findings,
        winners,
        ..
    } = report;

    findings.extend(interruptions::check(path, servers));
    layout::check_misplaced_state(path, servers, findings);
    replaced_state::check(servers, nodes, findings);
    cluster_file::check(path, servers, nodes, winners.as_deref(), findings)
}

/// Removes repeated cluster-wide findings. Findings that name a server are all kept.
pub(super) fn deduplicate(findings: &mut Vec<Finding>) {
    let mut seen = HashSet::new();
    findings.retain(|finding| {
        finding.place.node.is_some() || seen.insert((finding.id, finding.message.clone()))
    });
}
