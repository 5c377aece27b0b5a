//! Runs the scan, the checks and the forecast in order, and assembles the report.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use super::Report;
use super::checks::replaced_state::ClusterPosition;
use super::checks::{
    bootstrap, cluster_file, database_files, forks, go_tool, heads, identity, interruptions,
    layout, leftover_copies, membership, peers_file, replaced_state, votes,
};
use super::forecast::{ElectionOutcome, PendingChange, StartupForecast, reachability, sequencing};
use super::history::ServerLogs;
use super::node_queries::{foreign_ids, has_own_finding, without_foreign};
use super::report::possible_winners;
use super::scan::{ClusterScan, StateLocation, scan_with_retry};
use super::term_history::term_histories;
use crate::payload::Release;
use crate::raft::Configuration;
use crate::report::{Finding, FindingId, Progress};
use crate::state::{CheckLevel, Error, Node, ServerDirs, StateDir, Validity, members_of};

/// A path that the caller passed, and the servers' directories that were found there.
pub(super) struct InputPath {
    path: PathBuf,
    servers: ServerDirs,
    /// The id of the only server, if its directory has another name.
    pub(super) server_id: Option<String>,
}

impl InputPath {
    pub(super) fn find_servers(path: &Path) -> Result<InputPath, Error> {
        let servers = ServerDirs::find_any(path)?;
        servers.refuse_hidden_state()?;
        Ok(InputPath {
            path: path.to_owned(),
            servers,
            server_id: None,
        })
    }
}

/// Verifies the servers of all `inputs` as one cluster.
pub(super) fn verify_inputs(
    inputs: &[InputPath],
    location: StateLocation,
    release: Option<Release>,
    progress: &dyn Progress,
) -> Result<Report, Error> {
    let dirs = server_dirs(inputs)?;
    let (scan, comparison_findings) =
        scan_with_retry(&dirs, CheckLevel::Structure, location, progress)?;
    build_report(scan, comparison_findings, inputs, release)
}

/// Runs the remaining checks on a scan, and makes the forecast. `comparison_findings` are the
/// results of comparing the servers.
///
/// Findings of the same severity keep their order: permissions, the findings from reading each
/// server, and then the checks in the order in which they run here.
fn build_report(
    scan: ClusterScan,
    comparison_findings: Vec<Finding>,
    inputs: &[InputPath],
    release: Option<Release>,
) -> Result<Report, Error> {
    let nodes = &scan.nodes;
    let cluster_nodes = without_foreign(nodes, &comparison_findings);
    let members = members_of(cluster_nodes.iter().copied());

    // The first forecast rests on the Raft state alone. The checks of the election use that one, so
    // that a server which merely cannot start yet is not reported a second time.
    let cluster_findings = check_cluster(&scan, comparison_findings, inputs, &members);
    let mut forecast =
        StartupForecast::new(&cluster_nodes, scan.logs(), &cluster_findings, release);
    let winners_by_state = possible_winners(nodes, &forecast);

    let mut findings = check_members(&members, nodes, &cluster_nodes);
    if scan.location == StateLocation::InPlace {
        findings.extend(check_start_in_place(scan.logs(), &forecast));
    }
    findings.extend(layout::check_unpacked_backups(&scan.origins));
    findings.extend(check_electable(nodes, &forecast.election));
    findings.extend(cluster_findings);
    findings.extend(heads::check_payloads(nodes, release));
    findings.extend(sequencing::check_snapshot_crash(nodes, release));
    findings.extend(forecast.sequencing.reorg_finding());
    for node in nodes {
        findings.extend(database_files::check(node));
        findings.extend(peers_file::check(node));
    }
    let position = ClusterPosition::find(&cluster_nodes);
    for input in inputs {
        findings.extend(check_surroundings(
            input,
            nodes,
            position,
            winners_by_state.as_deref(),
        )?);
    }
    findings.extend(bootstrap::check(nodes));
    apply_impacts(
        &mut forecast,
        nodes,
        scan.permission_findings.iter().chain(&findings),
    );

    let mut all_findings = scan.permission_findings.clone();
    all_findings.extend(nodes.iter().flat_map(|node| node.findings.iter().cloned()));
    all_findings.extend(findings);
    if let Some(release) = release {
        all_findings.retain(|finding| !heads::is_settled_by(finding, release));
    }
    deduplicate(&mut all_findings);

    let histories = term_histories(scan.logs(), &cluster_nodes);
    let mut report = Report::new(scan.nodes, all_findings, forecast, histories, release);
    report.read_network();
    Ok(report)
}

/// Updates the forecast with the impact that the table of finding ids gives each of the checks'
/// `findings`. The forecast already includes the findings from reading each of the `nodes`.
pub(super) fn apply_impacts<'a>(
    forecast: &mut StartupForecast,
    nodes: &[Node],
    findings: impl IntoIterator<Item = &'a Finding>,
) {
    let mut obstacles = Vec::new();
    for finding in findings {
        forecast.capabilities.add_finding(finding);
        // The table cannot classify an undecodable payload, because only one in a snapshot counts.
        if finding.is_error_that(FindingId::prevents_start)
            || heads::is_undecodable_snapshot(finding)
        {
            obstacles.push((finding.place.node.as_slice(), finding));
        }
    }
    forecast.exclude_servers(nodes, obstacles);
}

/// Returns the directories of all servers, sorted by id.
fn server_dirs(inputs: &[InputPath]) -> Result<Vec<StateDir>, Error> {
    let mut dirs = Vec::new();
    for InputPath {
        path,
        servers,
        server_id,
    } in inputs
    {
        // In the middle of a replacement, the staging directory can hold all the state.
        if servers.dirs().is_empty() && Validity::new(&interruptions::check(path, servers)).passes()
        {
            return Err(Error::NoState {
                path: path.to_owned(),
            });
        }
        match (servers.dirs(), server_id) {
            ([only], Some(id)) => dirs.push(only.clone().with_id(id)),
            (all, _) => dirs.extend_from_slice(all),
        }
    }
    // The order of the arguments must not decide which of two equal servers is reported.
    dirs.sort_by(|left, right| left.id().cmp(right.id()));
    if let Some([first, second]) = dirs.windows(2).find(|pair| pair[0].id() == pair[1].id()) {
        return Err(Error::DuplicateServer {
            id: first.id().to_owned(),
            first: first.path().to_owned(),
            second: second.path().to_owned(),
        });
    }
    Ok(dirs)
}

/// Completes the `findings` of comparing the servers with those about volumes and snapshots.
fn check_cluster(
    scan: &ClusterScan,
    mut findings: Vec<Finding>,
    inputs: &[InputPath],
    members: &Configuration,
) -> Vec<Finding> {
    let snapshot_findings = scan.check_snapshots(&foreign_ids(&findings));
    for input in inputs {
        for error in layout::check_unmounted_volumes(&input.servers, &scan.nodes, members) {
            // The error replaces the note that this member was not checked.
            findings.retain(|finding| {
                let is_replaced = finding.is(FindingId::MembersNotChecked)
                    && finding.place.node == error.place.node;
                !is_replaced
            });
            findings.push(error);
        }
    }
    findings.extend(snapshot_findings);
    findings
}

/// Checks the number, ids and addresses of the members.
fn check_members(members: &Configuration, nodes: &[Node], cluster_nodes: &[&Node]) -> Vec<Finding> {
    let mut findings = Vec::new();
    findings.extend(membership::check_voter_count(members));
    findings.extend(forks::check_shared_addresses(nodes, cluster_nodes));
    findings.extend(identity::check_server_ids(nodes, members));
    findings.extend(reachability::check_addresses(members, cluster_nodes));
    findings.extend(votes::check_local_address_votes(nodes, members));
    findings
}

/// Runs the checks about starting the servers where they are, which is not done with a backup.
fn check_start_in_place(logs: ServerLogs<'_>, forecast: &StartupForecast) -> Vec<Finding> {
    let mut findings = Vec::new();
    findings.extend(
        forecast
            .pending_change
            .as_ref()
            .map(PendingChange::to_finding),
    );
    findings.extend(leftover_copies::check(logs));
    findings.extend(logs.nodes().iter().filter_map(go_tool::check));
    findings
}

/// Reports a cluster of several checked servers in which no server can win an election.
fn check_electable(nodes: &[Node], outcome: &ElectionOutcome) -> Option<Finding> {
    // A server whose log is in an unsupported store might win, because its log is unknown.
    let has_unknown_log = nodes
        .iter()
        .any(|node| has_own_finding(node, FindingId::UnsupportedStore));
    if nodes.len() < 2 || *outcome != ElectionOutcome::Impossible || has_unknown_log {
        return None;
    }
    let message = "the cluster cannot elect a leader and commit entries. It needs a voter with an \
                   up-to-date log, and a quorum of reachable voters that can start and append \
                   entries";
    Some(Finding::error(FindingId::NoElectableServer, message))
}

/// Checks the files and directories around the servers' directories. `winners` are the servers that
/// can win the next election.
fn check_surroundings(
    input: &InputPath,
    nodes: &[Node],
    position: ClusterPosition,
    winners: Option<&[String]>,
) -> Result<Vec<Finding>, Error> {
    let InputPath { path, servers, .. } = input;
    let mut findings = interruptions::check(path, servers);
    findings.extend(layout::check_misplaced_state(path, servers, nodes));
    findings.extend(replaced_state::check(servers, nodes, position));
    findings.extend(cluster_file::check(path, servers, nodes, winners)?);
    Ok(findings)
}

/// Removes repeated cluster-wide findings. Findings that name a server are all kept.
pub(super) fn deduplicate(findings: &mut Vec<Finding>) {
    let mut seen = HashSet::new();
    findings.retain(|finding| {
        finding.place.node.is_some() || seen.insert((finding.id, finding.message.clone()))
    });
}
