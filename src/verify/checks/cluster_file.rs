//! Checks that the state matches the `cluster.json` that was written with it.

use std::path::Path;

use crate::cluster::{CLUSTER_FILE, ClusterFile, Election};
use crate::raft::Configuration;
use crate::report::{Finding, FindingId, group_by_key};
use crate::state::{Error, Node, ServerDirs, StoredClusterFile, read_cluster_file};

/// Compares `nodes` and the forecast `winners` of the election with the `cluster.json` in `path`.
/// If `path` is a single server's directory, the file may also be beside it.
pub(crate) fn check(
    path: &Path,
    servers: &ServerDirs,
    nodes: &[Node],
    winners: Option<&[String]>,
) -> Result<Vec<Finding>, Error> {
    let mut stored_file = read_cluster_file(&path.join(CLUSTER_FILE))?;
    if matches!(stored_file, StoredClusterFile::Missing) && servers.is_single_server() {
        stored_file = read_cluster_file(&servers.root().join(CLUSTER_FILE))?;
    }
    let mut findings = Vec::new();
    match stored_file {
        StoredClusterFile::Missing | StoredClusterFile::NameOnly(_) => {}
        StoredClusterFile::Invalid(reason) => {
            let message =
                format!("the file is invalid, so the state was not compared with it: {reason}");
            findings.push(
                Finding::warning(FindingId::ClusterFileUnusable, message).in_file(CLUSTER_FILE),
            );
        }
        StoredClusterFile::Valid(file) if predates_recovery(&file, nodes) => {
            let message = "the file describes the cluster before its recovery, so the state was \
                           not compared with it";
            let hint = "delete the file, or replace it with the one that `recover apply` wrote";
            findings.push(
                Finding::warning(FindingId::ClusterFileUnusable, message)
                    .in_file(CLUSTER_FILE)
                    .hint(hint),
            );
        }
        StoredClusterFile::Valid(file) => {
            findings.extend(check_initial_members(&file, nodes));
            findings
                .extend(winners.and_then(|winners| check_initial_leader(&file, nodes, winners)));
        }
    }
    Ok(findings)
}

/// Warns if `networks`, which has the name for each of `nodes`, has different names. It is no error,
/// because the file may have been changed on some hosts only, after the chain was renamed.
pub(crate) fn check_same_network(nodes: &[&Node], networks: &[Option<String>]) -> Option<Finding> {
    let named = networks
        .iter()
        .zip(nodes)
        .filter_map(|(network, node)| Some((network.as_deref()?, node.id.as_str())));
    let groups: Vec<String> = group_by_key(named)
        .into_iter()
        .map(|(network, ids)| format!("{network:?} for {}", ids.join(", ")))
        .collect();
    if groups.len() < 2 {
        return None;
    }
    let message = format!(
        "the files name different networks, so the servers may belong to different chains: {}",
        groups.join("; ")
    );
    let hint = "check the path and the volume of each server. If the chain was renamed, write the \
                new name to each file";
    let warning = Finding::warning(FindingId::ClusterFileUnusable, message);
    Some(warning.in_file(CLUSTER_FILE).hint(hint))
}

/// Returns whether a server comes from a recovery that `file` does not describe. Each recovery
/// starts the log at a new index.
fn predates_recovery(file: &ClusterFile, nodes: &[Node]) -> bool {
    let first_index = file.first_index();
    nodes.iter().any(|node| {
        node.is_recovered()
            && node
                .log
                .first
                .is_some_and(|(index, _)| index != first_index)
    })
}

/// Reports servers whose first configuration differs from the members in `file`. One command wrote
/// both, and a committed entry never changes. The order of the members is ignored, because each
/// host may have generated its own state and file.
fn check_initial_members(file: &ClusterFile, nodes: &[Node]) -> Vec<Finding> {
    let expected = Configuration {
        servers: file.servers.clone(),
    };
    let first_index = file.first_index();
    let mut differing = Vec::new();
    let mut has_matching_server = false;
    for node in nodes {
        if let Some(entry) = &node.log.first_configuration
            && entry.index == first_index
        {
            if entry.configuration.has_same_members(&expected) {
                has_matching_server = true;
            } else {
                differing.push(node);
            }
        }
    }

    let difference =
        format!("the members at index {first_index} differ from those in {CLUSTER_FILE}");
    let is_file_outdated = !has_matching_server
        && differing
            .iter()
            .any(|node| has_gained_members(node, &expected));
    let error = if is_file_outdated {
        let message = format!(
            "{difference}, which were added later. The file is probably left over from before the \
             cluster was bootstrapped"
        );
        Finding::error(FindingId::ForeignState, message)
            .in_file(CLUSTER_FILE)
            .hint(
                "if `status` shows your cluster, move the file away, or keep only its key `network`. \
                 op-conductor ignores the file",
            )
    } else {
        let message =
            format!("{difference}, so the state and that file belong to different clusters");
        Finding::error(FindingId::ForeignState, message)
            .at_index(first_index.0)
            .hint(
                "move either cluster.json or the server directories away, whichever belongs to the \
             other cluster",
            )
    };
    differing
        .iter()
        .map(|node| error.clone().in_node(&node.id))
        .collect()
}

/// Returns whether a server has run, and now has a quorum of the `listed` voters as members. A
/// server that has bootstrapped itself by mistake stays alone.
fn has_gained_members(node: &Node, listed: &Configuration) -> bool {
    let Some(latest) = node.members() else {
        return false;
    };
    let present = listed.voters().filter(|voter| {
        let member = latest.configuration.server(&voter.id);
        member.is_some_and(|member| member.address == voter.address)
    });
    node.has_been_used() && present.count() >= listed.quorum()
}

/// Returns whether `file` is left over from another generation of the cluster of `nodes`.
pub(crate) fn is_outdated_cluster_file(file: &ClusterFile, nodes: &[Node]) -> bool {
    let findings = check_initial_members(file, nodes);
    findings.iter().any(is_about_outdated_file)
}

/// Returns whether `finding` blames an outdated `cluster.json`, and not the server's state.
pub(crate) fn is_about_outdated_file(finding: &Finding) -> bool {
    finding.is(FindingId::ForeignState) && finding.place.file.as_deref() == Some(CLUSTER_FILE)
}

/// Reports unused state on which a server other than the initial leader can win the first election.
/// An election that no server can win has a finding of its own.
fn check_initial_leader(file: &ClusterFile, nodes: &[Node], winners: &[String]) -> Option<Finding> {
    let is_complete_and_unused =
        nodes.iter().all(Node::is_planned) && nodes.len() == file.servers.len();
    let has_initial_leader = file.election == Election::Named;
    let only_initial_leader_wins = winners.iter().all(|id| *id == file.leader);
    if !is_complete_and_unused || !has_initial_leader || only_initial_leader_wins {
        return None;
    }
    let message = format!(
        "{CLUSTER_FILE} names {:?} as the initial leader, but the stored logs let these servers \
         win the first election: {}",
        file.leader,
        winners.join(", ")
    );
    let hint = "generate the state of all servers again with a single `generate` command";
    Some(Finding::error(FindingId::InitialLeaderUncertain, message).hint(hint))
}
