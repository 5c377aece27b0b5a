//! Whether the state is what cluster.json says was generated.

use std::path::Path;

use crate::cluster::{CLUSTER_FILE, ClusterFile, Election};
use crate::raft::Configuration;
use crate::report::{Finding, FindingId};
use crate::state::{Error, Node, Servers, read_cluster_file};

/// Compares `nodes` and their `winners` with cluster.json of the directory `path`, or with the one
/// beside a single server's directory.
pub(in crate::verify) fn check(
    path: &Path,
    servers: &Servers,
    (nodes, winners): (&[Node], Option<&[String]>),
    findings: &mut Vec<Finding>,
) -> Result<(), Error> {
    let mut dirs = [Some(path), servers.is_one().then(|| servers.root())]
        .into_iter()
        .flatten();
    let reason = match dirs
        .find_map(|dir| read_cluster_file(&dir.join(CLUSTER_FILE)).transpose())
        .transpose()?
    {
        None => return Ok(()),
        Some(Ok(description)) => {
            compare(&description, nodes, winners, findings);
            return Ok(());
        }
        Some(Err(reason)) => reason,
    };
    let message = format!("the file is invalid, so the state was not compared with it: {reason}");
    findings.push(Finding::warning(FindingId::ClusterFileUnusable, message).in_file(CLUSTER_FILE));
    Ok(())
}

fn compare(
    description: &ClusterFile,
    nodes: &[Node],
    winners: Option<&[String]>,
    findings: &mut Vec<Finding>,
) {
    let described = Configuration {
        servers: description.servers.clone(),
    };
    let first = description.first_index();
    // Each recovery has an index of its own.
    let is_other = |node: &Node| {
        node.is_recovered() && node.log.first.is_some_and(|(index, _)| index != first)
    };
    if nodes.iter().any(is_other) {
        let message = "the file describes the cluster before its recovery, so the state was not compared with it";
        let finding =
            Finding::warning(FindingId::ClusterFileUnusable, message).in_file(CLUSTER_FILE);
        findings.push(
            finding.hint("delete the file, or replace it with the one that `recover apply` wrote"),
        );
        return;
    }
    for node in nodes {
        let at_first = node
            .log
            .first_configuration
            .as_ref()
            .filter(|at| at.index == first);
        if at_first.is_some_and(|at| *at.configuration != described) {
            let message = format!(
                "the members at index {first} differ from those in {CLUSTER_FILE}, so the state and that file belong \
                 to different clusters"
            );
            let finding = Finding::error(FindingId::ForeignState, message)
                .in_node(&node.id)
                .at_index(first.0);
            findings.push(finding.hint(
                "move either cluster.json or the server directories away, whichever belongs to the other cluster",
            ));
        }
    }
    let whole = nodes.iter().all(Node::is_planned) && nodes.len() == description.servers.len();
    if let Some(winners) = winners
        && whole
        && description.election == Election::Named
        // That nobody can win has a finding of its own.
        && winners.iter().any(|id| *id != description.leader)
    {
        let message = format!(
            "{CLUSTER_FILE} names {:?} as the initial leader, but the stored logs let these servers win the first election: {}",
            description.leader,
            winners.join(", ")
        );
        findings.push(
            Finding::error(FindingId::InitialLeaderUncertain, message)
                .hint("generate the state of all servers again with a single `generate` command"),
        );
    }
}
