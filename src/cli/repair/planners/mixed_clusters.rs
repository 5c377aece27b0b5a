//! Plans repairs for directories of several clusters, or of one that was restored only in part.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use super::host_problems::follow_hints;
use super::membership::{remove_server, start_and_add};
use super::recovery::recovery_steps;
use crate::cli::repair::situation::{self, KeptCluster};
use crate::cli::repair::step::{self, MoveReason, RenamedFields, RepairStep, StopReason, only_if};
use crate::cli::repair::{RepairContext, RepairPlan, condition};
use crate::raft::Server;
use crate::report::FindingId;
use crate::state::{Node, members_of};
use crate::verify::{Continuation, latest_head};

/// The position of a block in the chain. Blocks are ordered by time first, because the numbers of
/// different chains are not comparable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct BlockPosition {
    timestamp: u64,
    number: u64,
}

/// Plans the steps for `foreign` servers that belong to other clusters than most checked servers.
///
/// Either every cluster is in use and must be verified separately, or the newest one is kept and
/// the remaining servers join it.
pub(super) fn plan_separate_clusters(
    foreign: &[String],
    context: &RepairContext<'_>,
) -> RepairPlan {
    let clusters = group_by_cluster(foreign, context);
    let cluster_ids: Vec<Vec<String>> = clusters.iter().map(|nodes| node_ids(nodes)).collect();
    let mut steps = follow_hints(FindingId::AddressSharedByClusters, context);
    steps.push(step::verify_each_cluster());
    if context.nodes.iter().any(Node::has_unknown_head) {
        let situation = situation::mixed_clusters(&cluster_ids, &KeptCluster::Unknown);
        return RepairPlan::new(situation, steps);
    }

    let kept_nodes = newest_cluster(&clusters, context);
    let other_nodes: Vec<&Node> = context
        .nodes
        .iter()
        .filter(|node| kept_nodes.iter().all(|kept| kept.id != node.id))
        .collect();
    let kept = compare_with_others(kept_nodes, &other_nodes);

    // The apparent clusters may be a single server that has run under several ids.
    if let Some(address) = common_single_member_address(context.nodes)
        && let [node] = kept_nodes
    {
        let steps = vec![step::start_with_id(&node.id), step::ignore_former_ids()];
        return RepairPlan::new(
            situation::server_changed_id(&address, clusters.len(), &kept),
            steps,
        );
    }

    steps.extend(only_if(
        &condition::single_chain(),
        merge_clusters(kept_nodes, &other_nodes, context),
    ));
    RepairPlan::new(situation::mixed_clusters(&cluster_ids, &kept), steps)
}

/// Groups the `foreign` servers by their lists of members, and appends the main cluster.
fn group_by_cluster<'a>(foreign: &[String], context: &RepairContext<'a>) -> Vec<Vec<&'a Node>> {
    let mut clusters: Vec<Vec<&Node>> = Vec::new();
    let mut main_cluster = Vec::new();
    for node in context.nodes {
        if !foreign.contains(&node.id) {
            main_cluster.push(node);
            continue;
        }
        let members = members_of([node]);
        match clusters
            .iter_mut()
            .find(|cluster| members_of([cluster[0]]).has_same_members(&members))
        {
            Some(cluster) => cluster.push(node),
            None => clusters.push(vec![node]),
        }
    }
    if !main_cluster.is_empty() {
        clusters.push(main_cluster);
    }
    clusters
}

/// Returns the cluster with the latest block.
///
/// A tie goes to a cluster that can elect a leader, and then to the last one, which is the main
/// one.
fn newest_cluster<'a>(
    clusters: &'a [Vec<&'a Node>],
    context: &RepairContext<'_>,
) -> &'a [&'a Node] {
    let candidates = context.report.forecast.election.candidates();
    let newest = clusters.iter().max_by_key(|nodes| {
        let can_elect_leader = nodes.iter().any(|node| candidates.contains(&node.id));
        (latest_block(nodes), can_elect_leader)
    });
    newest.map(Vec::as_slice).unwrap_or_default()
}

fn latest_block(nodes: &[&Node]) -> Option<BlockPosition> {
    let head = latest_head(nodes.iter().copied())?;
    Some(BlockPosition {
        timestamp: head.timestamp,
        number: head.number,
    })
}

/// Describes how the latest block of the `kept` servers compares with that of the `others`.
fn compare_with_others(kept: &[&Node], others: &[&Node]) -> KeptCluster {
    let servers = node_ids(kept);
    match (latest_block(kept), latest_block(others)) {
        (Some(own), Some(other)) if own > other => KeptCluster::Ahead {
            servers,
            block: own.number,
            others_block: other.number,
        },
        (Some(own), _) => KeptCluster::NotBehind {
            servers,
            block: own.number,
        },
        (None, _) => KeptCluster::WithoutBlocks { servers },
    }
}

/// Returns the address of the servers, if each is the only member of its cluster and all have the
/// same address. That is the trace of one server that has run under several ids.
fn common_single_member_address(nodes: &[Node]) -> Option<String> {
    let mut addresses = BTreeSet::new();
    for node in nodes {
        let members = node.members()?.configuration;
        let [member] = members.servers.as_slice() else {
            return None;
        };
        addresses.insert(member.address.clone());
    }
    if addresses.len() == 1 {
        addresses.pop_first()
    } else {
        None
    }
}

/// Returns the steps by which the `others` join the cluster of the `kept` servers.
///
/// That cluster is recovered first, unless a quorum of it works.
fn merge_clusters(
    kept: &[&Node],
    others: &[&Node],
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    let members = members_of(kept.iter().copied());
    let nodes: Vec<Node> = kept.iter().copied().cloned().collect();
    let input_dirs: Vec<PathBuf> = nodes.iter().map(|node| node.path.clone()).collect();
    let kept_context = RepairContext {
        input_dirs: &input_dirs,
        nodes: &nodes,
        members: &members,
        ..*context
    };

    // If the kept cluster needs no recovery, its broken servers join it like the others.
    let continuation = context.report.continuation(&nodes);
    let mut joining = others.to_vec();
    if let Continuation::Start { broken, .. } = &continuation {
        joining.extend(kept.iter().filter(|node| broken.contains(&node.id)));
    }

    let mut steps = Vec::new();
    for node in &joining {
        steps.push(step::move_aside(
            &context.server_dir(&node.id),
            MoveReason::JoinsKeptCluster,
        ));
    }
    steps.extend(resume_kept_cluster(&continuation, &joining, &kept_context));
    for node in joining {
        // A recovery has already started the servers that are members of the kept cluster.
        if steps.iter().any(|step| step.always_starts(&node.id)) {
            continue;
        }
        steps.extend(join_kept_cluster(node, &kept_context));
    }
    steps
}

/// Returns the steps that start a server with an empty directory and add it to the kept cluster.
///
/// The server gets the address that the kept cluster has recorded for it, or else the one that it
/// had in its former cluster.
fn join_kept_cluster(node: &Node, context: &RepairContext<'_>) -> [RepairStep; 2] {
    let former_members = members_of([node]);
    let member = context
        .members
        .server(&node.id)
        .or(former_members.server(&node.id));
    let address = member.map(|member| member.address.as_str());
    start_and_add(&node.id, address, context)
}

/// Returns the steps after which the kept cluster is running, and ready for the `joining` servers.
fn resume_kept_cluster(
    continuation: &Continuation,
    joining: &[&Node],
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    let mut steps = Vec::new();
    match continuation {
        Continuation::Start { intact, .. } => {
            steps.push(step::ensure_running(intact));
            for node in joining {
                // A member with an empty directory could vote twice in one term.
                if context.members.server(&node.id).is_some() {
                    steps.push(remove_server(&node.id, context));
                }
            }
        }
        Continuation::Recover { corrupt } => {
            steps.push(step::stop_all(StopReason::ReplaceState));
            steps.extend(
                recovery_steps(corrupt, context.recovery_head(), context).unwrap_or_default(),
            );
        }
    }
    steps
}

/// Plans to repeat a restore that renamed the members on `some` servers but not on the `others`.
pub(super) fn plan_restore_all(
    some: &[String],
    others: &[String],
    context: &RepairContext<'_>,
) -> RepairPlan {
    let renamed = renamed_fields(
        &recorded_members(some, context),
        &recorded_members(others, context),
    );
    RepairPlan::new(
        situation::partial_restore(renamed, some, others),
        vec![step::restore_all(renamed), context.verify_again()],
    )
}

/// Returns the fields in which two lists of members differ. The lists are known to differ, so equal
/// ids imply different addresses.
fn renamed_fields(left: &[Arc<Server>], right: &[Arc<Server>]) -> RenamedFields {
    let left_ids = left.iter().map(|server| &server.id);
    let right_ids = right.iter().map(|server| &server.id);
    if left_ids.eq(right_ids) {
        return RenamedFields::Addresses;
    }

    let left_addresses = left.iter().map(|server| &server.address);
    let right_addresses = right.iter().map(|server| &server.address);
    if left_addresses.eq(right_addresses) {
        RenamedFields::Ids
    } else {
        RenamedFields::IdsAndAddresses
    }
}

/// Returns the members that the first checked server among `ids` has recorded.
fn recorded_members(ids: &[String], context: &RepairContext<'_>) -> Vec<Arc<Server>> {
    let node = context.nodes.iter().find(|node| ids.contains(&node.id));
    node.and_then(Node::members)
        .map(|members| members.configuration.servers.clone())
        .unwrap_or_default()
}

fn node_ids(nodes: &[&Node]) -> Vec<String> {
    nodes.iter().map(|node| node.id.clone()).collect()
}
