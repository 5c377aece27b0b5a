//! Plans repairs that remove and re-add servers while the rest of the cluster keeps running.

use std::path::Path;
use std::sync::Arc;

use super::cluster_file::{LocatedClusterFile, find_cluster_file};
use super::membership::{change_address, leader_rpc, remove_server, start_and_add};
use super::recovery::{generate_from_client, recovery_steps};
use crate::cli::repair::step::{self, RepairStep, SERVER_ID_PLACEHOLDER, StopReason, only_if};
use crate::cli::repair::{Invocation, RepairContext, RepairPlan, condition, situation};
use crate::raft::{Configuration, Server};
use crate::state::{StateDir, is_member_of_sibling};
use crate::verify::{PartlyCheckedCluster, Report};

/// A server that has lost its state or cannot use it.
struct RejoiningServer<'a> {
    id: &'a str,
    recorded_address: Option<&'a str>,
    /// Whether another server uses the same files.
    is_shared: bool,
}

impl<'a> RejoiningServer<'a> {
    /// Describes `members`, of which those with an id in `shared` share their files.
    fn from_members(members: &'a [Arc<Server>], shared: &[String]) -> Vec<RejoiningServer<'a>> {
        members
            .iter()
            .map(|server| RejoiningServer {
                id: &server.id,
                recorded_address: Some(&server.address),
                is_shared: shared.contains(&server.id),
            })
            .collect()
    }
}

/// Plans to re-add the `broken` servers to a quorum of `intact` ones.
///
/// `shared` lists the broken servers whose files another server uses too.
pub(super) fn plan_rejoin(
    broken: &[Arc<Server>],
    intact: &[String],
    shared: &[String],
    context: &RepairContext<'_>,
) -> RepairPlan {
    let steps = rejoin_steps(
        &RejoiningServer::from_members(broken, shared),
        intact,
        context,
    );
    RepairPlan::new(
        situation::quorum_is_intact(intact, &server_ids(broken)),
        steps,
    )
}

/// Plans to re-add the broken servers to a quorum that depends on unchecked servers.
///
/// An unchecked server is not necessarily lost, so a recovery is only the alternative. It salvages
/// the corrupt servers first.
pub(super) fn plan_rejoin_with_unchecked(
    cluster: &PartlyCheckedCluster,
    context: &RepairContext<'_>,
) -> RepairPlan {
    let PartlyCheckedCluster {
        servers: broken,
        unchecked,
        intact,
        corrupt,
    } = cluster;
    let peers = [&intact[..], unchecked].concat();
    let rejoin = rejoin_steps(&RejoiningServer::from_members(broken, &[]), &peers, context);
    let steps = context
        .branch_on_availability(unchecked, rejoin, || recover_from_remains(corrupt, context));

    let servers = server_ids(broken);
    let situation = if context.has_leader() {
        situation::unusable_with_leader(&servers)
    } else {
        situation::unusable_with_unchecked_peers(&servers, unchecked, intact)
    };
    RepairPlan::new(situation, steps)
}

/// Returns the steps that recover the cluster from whatever state remains, or generate new state.
fn recover_from_remains(corrupt: &[String], context: &RepairContext<'_>) -> Vec<RepairStep> {
    let Some(recovery) = recovery_steps(corrupt, context.recovery_head(), context) else {
        return generate_from_client(context);
    };
    let mut steps = vec![step::stop_all(StopReason::CollectState)];
    steps.extend(recovery);
    steps
}

/// Returns the steps for `servers` that have no list of members, so that it is unknown whether
/// other servers exist: re-add them if others are running, and otherwise save what is readable.
pub(super) fn rejoin_unknown_cluster(
    servers: &[String],
    corrupt: &[String],
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    let cluster_file = find_cluster_file(context.input_dirs);
    let rejoin = if let [id] = servers {
        let member = cluster_file
            .as_ref()
            .and_then(|file| file.members.server(id));
        let server = RejoiningServer {
            id,
            recorded_address: member.map(|member| member.address.as_str()),
            is_shared: false,
        };
        rejoin_steps(&[server], &[], context)
    } else {
        vec![step::rejoin_one_at_a_time(servers)]
    };
    // The other servers cannot be named, because the members are unknown.
    context.branch_on_availability(&[], rejoin, || {
        rebuild_without_members(corrupt, cluster_file, context)
    })
}

/// Returns the steps that rebuild a cluster from servers that have no list of members.
///
/// Corrupt servers are salvaged, which may reveal the members. Intact data is recovered with
/// members that the operator supplies. Without any data, new state is generated.
fn rebuild_without_members(
    corrupt: &[String],
    cluster_file: Option<LocatedClusterFile>,
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    let has_no_data = context
        .nodes
        .iter()
        .all(|node| node.log.count == 0 && node.snapshots.listed.is_empty());
    if corrupt.is_empty() && has_no_data {
        return generate_from_client(context);
    }

    let mut steps = vec![step::stop_all(StopReason::ReplaceState)];
    if corrupt.is_empty() {
        let members_file = cluster_file.map(|file| file.path);
        steps.push(step::create_plan_with_members(
            &context.recovery_inputs(),
            members_file.as_deref(),
        ));
    } else {
        for id in corrupt {
            steps.push(step::salvage(&context.server_dir(id)));
        }
        steps.push(step::verify_salvaged_state());
    }
    steps
}

/// Returns the steps that remove and re-add `servers` while their `peers` are running.
///
/// All servers are removed before the first directory is emptied. A member with an empty directory
/// could vote twice in one term, and a supervisor may restart a server at any time.
fn rejoin_steps(
    servers: &[RejoiningServer<'_>],
    peers: &[String],
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    let mut steps = Vec::new();
    for server in servers {
        steps.push(step::stop_for_rejoin(&context.server_dir(server.id)));
    }
    // A leader that has responded shows that enough peers are running.
    if !peers.is_empty() && !context.has_leader() && !context.needs_drain(&steps) {
        steps.push(step::ensure_running(peers));
    }
    for server in servers {
        steps.push(remove_server(server.id, context));
    }
    for server in servers {
        steps.push(if server.is_shared {
            step::replace_shared_directory(server.id)
        } else {
            step::clear_for_rejoin(&context.server_dir(server.id))
        });
        steps.extend(start_and_add(server.id, server.recorded_address, context));
    }
    steps.extend(change_remaining_addresses(servers, context));
    steps
}

/// Returns the steps that give unreachable members new addresses and start them. The `readded`
/// servers are skipped, because they got their new addresses when they were added.
fn change_remaining_addresses(
    readded: &[RejoiningServer<'_>],
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    let mut steps = Vec::new();
    for unreachable in &context.report.forecast.unreachable_members {
        let is_readded = readded.iter().any(|server| server.id == unreachable.id);
        if !is_readded {
            steps.extend(change_address(unreachable, context));
            steps.push(step::ensure_running(std::slice::from_ref(&unreachable.id)));
        }
    }
    steps
}

/// Returns the steps that replace an unchecked `member`, if its disk turns out to be lost.
pub(super) fn rejoin_if_disk_lost(
    member: &Server,
    peers: &[String],
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    let mut steps = vec![
        step::ensure_running(peers),
        remove_server(&member.id, context),
    ];
    steps.extend(start_and_add(&member.id, Some(&member.address), context));
    only_if(&condition::disk_lost(&member.id), steps)
}

/// Plans the replacement of a server whose directory is empty. Returns `None` if the path cannot be
/// resolved.
///
/// The name of the directory is used as the server id only if a member has that id. Otherwise, the
/// path may be a storage directory, whose name says nothing about the server.
pub(crate) fn plan_for_empty_directory(path: &Path) -> Option<RepairPlan> {
    let dir = StateDir::resolve(path).ok()?;
    let cluster_file = find_cluster_file(&[path.to_owned()]);
    let is_member = cluster_file.is_some_and(|file| file.members.server(dir.id()).is_some())
        || is_member_of_sibling(&dir);
    let id = if is_member {
        dir.id()
    } else {
        SERVER_ID_PLACEHOLDER
    };

    // An empty directory reveals nothing about its cluster, so the context is empty too.
    let context = RepairContext {
        report: &Report::from_findings(Vec::new()),
        invocation: &Invocation::default(),
        input_dirs: &[],
        nodes: &[],
        members: &Configuration::default(),
    };
    let remove = if is_member {
        remove_server(id, &context)
    } else {
        step::remove_unnamed_server(&leader_rpc(id, &context))
    };
    let mut steps = vec![remove];
    steps.extend(start_and_add(id, None, &context));

    let condition = condition::disk_lost_and_others_running(id);
    Some(RepairPlan::new(
        situation::empty_directory(),
        only_if(&condition, steps),
    ))
}

fn server_ids(servers: &[Arc<Server>]) -> Vec<String> {
    servers.iter().map(|server| server.id.clone()).collect()
}
