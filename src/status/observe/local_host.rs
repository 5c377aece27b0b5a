//! Groups the op-conductors of the local host into clusters, and observes each cluster from the
//! network namespace of its op-conductors.

use std::path::{Path, PathBuf};

use super::StatusTimeouts;
use super::local_server::{LocalConductor, are_settings_hidden, run_beside};

use super::roster::Roster;
use super::sampler::Sampler;
use super::watch::{CheckRequest, watch_for_leader, watch_status};
use crate::host::threads::map_concurrently;
use crate::host::{ConductorProcess, StartupStage};
use crate::raft::Server;
use crate::status::observation::{
    Observations, RpcEndpoint, ServerObservation, StateCondition, Vantage,
};

/// A cluster that has at least one op-conductor on the local host.
#[derive(Debug, Clone)]
pub(crate) struct LocalCluster {
    /// The state directory that names the cluster, as its op-conductor sees it.
    pub stable_dir: Option<PathBuf>,
    /// The state directory of its first local server.
    pub dir: Option<PathBuf>,
    /// The process id of that server.
    pub pid: Option<u32>,
    pub observations: Result<Observations, NotObserved>,
}

/// The reason why there are no observations of a local op-conductor's cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NotObserved {
    /// Entering another network namespace requires root.
    #[error("op-conductor runs in a network namespace that this user cannot enter")]
    OtherNamespace,
    /// No request was sent, because the members of a copy may be production servers.
    #[error("op-conductor is not running, and this host does not have the server's Raft address")]
    PossibleCopy,
    #[error("op-conductor is not running, and its state cannot be read")]
    UnreadableState,
    #[error("op-conductor is not running, and the members in its state serve another chain")]
    OtherChain,
    #[error("no thread could be started to enter the network namespace of op-conductor")]
    NoThread,
    #[error("internal error: a thread panicked")]
    Panicked,
}

impl LocalCluster {
    fn new(
        process: &ConductorProcess,
        observations: Result<Observations, NotObserved>,
    ) -> LocalCluster {
        LocalCluster {
            stable_dir: stable_dir(process),
            dir: process.dir.clone(),
            pid: process.pid,
            observations,
        }
    }
}

/// Groups local op-conductors into clusters, and observes all clusters concurrently. `own_netns_id`
/// identifies the network namespace of this process.
pub(crate) fn observe_local(
    conductors: &[ConductorProcess],
    own_netns_id: Option<u64>,
    timeouts: StatusTimeouts,
    request: CheckRequest<'_>,
) -> Vec<LocalCluster> {
    let has_several_namespaces = conductors
        .windows(2)
        .any(|pair| pair[0].netns_id != pair[1].netns_id);
    let results = map_concurrently(conductors, |conductor| {
        run_beside(conductor, own_netns_id, || {
            let mut local = LocalConductor::inspect(conductor, timeouts);
            local.check_state(timeouts);
            if has_several_namespaces && conductor.pid.is_some() {
                let resolved = map_concurrently(&local.members, |member| {
                    local.network.raft_endpoints(member)
                });
                local.member_endpoints = resolved
                    .into_iter()
                    .flatten()
                    .flatten()
                    .filter(|endpoint| !endpoint.ip().is_loopback())
                    .collect();
            }
            local
        })
    });
    let mut clusters = Vec::new();
    let mut locals = Vec::new();
    for (conductor, result) in conductors.iter().zip(results) {
        match result.unwrap_or(Err(NotObserved::Panicked)) {
            Ok(local) => locals.push(local),
            Err(reason) => clusters.push(LocalCluster::new(conductor, Err(reason))),
        }
    }

    let groups = group_into_clusters(locals);
    let results = map_concurrently(&groups, |group| {
        let first = &group[0].process;
        let vantage = match first.pid {
            Some(pid) if first.netns_id != own_netns_id => Vantage::MemberNamespace { pid },
            _ => Vantage::MemberHost,
        };
        run_beside(first, own_netns_id, || {
            observe_cluster(group, vantage, timeouts, request)
        })?
    });
    for (group, result) in groups.iter().zip(results) {
        clusters.push(LocalCluster {
            // The name must not depend on which of the servers are running.
            stable_dir: group
                .iter()
                .filter_map(|local| stable_dir(&local.process))
                .min(),
            ..LocalCluster::new(
                &group[0].process,
                result.unwrap_or(Err(NotObserved::Panicked)),
            )
        });
    }
    clusters
}

/// Returns the state directory without `/proc/PID/root`, which changes at every restart.
fn stable_dir(process: &ConductorProcess) -> Option<PathBuf> {
    let dir = process.dir.as_ref()?;
    Some(Path::new("/").join(dir.strip_prefix(&process.root).unwrap_or(dir)))
}

/// Observes the cluster of `conductors` for just long enough to find its leader. They must be in
/// the network namespace of this process. `fallback_members` are queried for a server whose own
/// state lists no members.
///
/// Returns `None` if no server is hosted here, or if the members serve another chain. A copy of
/// production state on a laptop lists the production servers, which must not be queried. A stopped
/// server therefore counts as hosted here only if this host has its Raft address. Behind NAT, a
/// real member looks like such a copy, and its leader is not found.
pub(crate) fn observe_leader(
    conductors: &[ConductorProcess],
    fallback_members: &[Server],
    timeouts: StatusTimeouts,
) -> Option<Observations> {
    debug_assert!(
        conductors
            .windows(2)
            .all(|pair| pair[0].netns_id == pair[1].netns_id),
        "no other network namespace is entered here"
    );
    let mut locals = Vec::new();
    for conductor in conductors {
        let mut local = LocalConductor::inspect(conductor, timeouts);
        if local.members.is_empty() {
            local.members = fallback_members.to_vec();
        }
        if local.is_hosted_here() {
            locals.push(local);
        }
    }
    let first = locals.first()?.clone();
    let mut sampler = new_sampler(
        &first,
        merge_duplicates(locals),
        Vantage::MemberHost,
        timeouts,
    );
    let observations = watch_for_leader(&mut sampler);
    if sampler.is_other_chain() {
        None
    } else {
        Some(observations)
    }
}

/// Returns the local servers of each cluster. No group is empty.
fn group_into_clusters(mut locals: Vec<LocalConductor>) -> Vec<Vec<LocalConductor>> {
    // A cluster is observed from its first server, so the order must not depend on process ids.
    locals.sort_by_key(|local| {
        (
            local.members.is_empty(),
            local.process.pid.is_none(),
            stable_dir(&local.process),
            local.process.chain.clone(),
            local.member_endpoints.clone(),
        )
    });
    let mut groups: Vec<Vec<LocalConductor>> = Vec::new();
    for local in locals {
        match groups.iter_mut().find(|group| {
            group.iter().any(|other| is_same_cluster(other, &local))
                && !group.iter().any(|other| is_twin(other, &local))
        }) {
            Some(group) => group.push(local),
            None => groups.push(vec![local]),
        }
    }
    groups
}

/// Returns whether two op-conductors have a member or their directory in common, and are not
/// configured for different chains.
fn is_same_cluster(left: &LocalConductor, right: &LocalConductor) -> bool {
    let has_common_member = left
        .members
        .iter()
        .any(|member| right.members.contains(member));
    let has_common_dir = left.process.dir.is_some() && left.process.dir == right.process.dir;
    let is_other_chain = matches!(
        (&left.process.chain, &right.process.chain),
        (Some(left), Some(right)) if left != right
    );
    if left.process.netns_id != right.process.netns_id {
        // The same names and loopback addresses can mean other servers in another namespace.
        let has_common_endpoint = left
            .member_endpoints
            .iter()
            .any(|endpoint| right.member_endpoints.contains(endpoint));
        return has_common_member && has_common_endpoint && !is_other_chain;
    }
    (has_common_member || has_common_dir) && !is_other_chain
}

/// Returns whether two network namespaces each have a server with the same id, as two isolated
/// copies of one deployment do.
fn is_twin(left: &LocalConductor, right: &LocalConductor) -> bool {
    left.process.id == right.process.id && left.process.netns_id != right.process.netns_id
}

/// Observes the cluster of `locals`, which must not be empty.
///
/// The state of a stopped server may be a copy that lists production servers. The members are
/// therefore queried only if an op-conductor runs here, and so connects to them anyway, or if this
/// host has the server's Raft address.
fn observe_cluster(
    locals: &[LocalConductor],
    vantage: Vantage,
    timeouts: StatusTimeouts,
    request: CheckRequest<'_>,
) -> Result<Observations, NotObserved> {
    let first = &locals[0];
    if are_settings_hidden(&first.process) && first.members.is_empty() {
        return Ok(observe_hidden_server(first, vantage));
    }
    let is_running = locals.iter().any(|local| local.process.pid.is_some());
    if !is_running && first.members.is_empty() {
        return observe_without_members(first, vantage, timeouts, request);
    }
    if !locals.iter().any(LocalConductor::is_hosted_here) {
        return Err(NotObserved::PossibleCopy);
    }

    let mut sampler = new_sampler(first, merge_duplicates(locals.to_vec()), vantage, timeouts);
    let first_sample = sampler.sample();
    if !is_running && sampler.is_other_chain() {
        return Err(NotObserved::OtherChain);
    }
    Ok(watch_status(&mut sampler, first_sample, request))
}

/// Returns the observations of a server about which only its process id is known.
fn observe_hidden_server(local: &LocalConductor, vantage: Vantage) -> Observations {
    let name = format!("process {}", local.process.pid.unwrap_or_default());
    Observations {
        vantage,
        servers: vec![ServerObservation {
            local: Some(local.facts.clone()),
            ..ServerObservation::new(&name, None, RpcEndpoint::default())
        }],
        ..Observations::default()
    }
}

/// Observes a stopped server whose state names no members. Only its op-node is queried, which shows
/// whether the chain advances without this server.
fn observe_without_members(
    local: &LocalConductor,
    vantage: Vantage,
    timeouts: StatusTimeouts,
    request: CheckRequest<'_>,
) -> Result<Observations, NotObserved> {
    match local.facts.state {
        StateCondition::Unknown => return Err(NotObserved::UnreadableState),
        StateCondition::Valid => return Err(NotObserved::PossibleCopy),
        _ => {}
    }
    let roster = Roster::from_stopped_server(local.target(local.process.netns_id));
    let mut sampler = Sampler::new(
        &local.network,
        roster,
        vec![local.clone()],
        vantage,
        timeouts,
    );
    let first_sample = sampler.sample();
    if first_sample.observations.highest_op_node().is_none() {
        return Ok(first_sample.observations);
    }
    Ok(watch_status(&mut sampler, first_sample, request))
}

/// Keeps one op-conductor for each server id, preferably the one that listens.
pub(super) fn merge_duplicates(mut locals: Vec<LocalConductor>) -> Vec<LocalConductor> {
    locals.sort_by_key(|local| {
        (
            local.process.stage != StartupStage::Listening,
            local.process.pid.is_none(),
            is_waiting(local),
        )
    });
    let mut merged: Vec<LocalConductor> = Vec::new();
    for local in locals {
        match merged
            .iter_mut()
            .find(|kept| kept.process.id == local.process.id)
        {
            Some(kept) if is_waiting(&local) => kept.facts.waiting_pid = local.process.pid,
            Some(_) => {}
            None => merged.push(local),
        }
    }
    merged
}

fn is_waiting(local: &LocalConductor) -> bool {
    matches!(local.process.stage, StartupStage::WaitingForLock(_))
}

/// Returns a sampler that sees the network as `observer` does.
fn new_sampler(
    observer: &LocalConductor,
    locals: Vec<LocalConductor>,
    vantage: Vantage,
    timeouts: StatusTimeouts,
) -> Sampler<'_> {
    let members = locals
        .iter()
        .map(|local| &local.members)
        .find(|members| !members.is_empty());
    let roster = Roster::new(
        members.cloned().unwrap_or_default(),
        locals
            .iter()
            .map(|local| local.target(observer.process.netns_id))
            .collect(),
    );
    Sampler::new(&observer.network, roster, locals, vantage, timeouts)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use crate::status::observation::LocalServer;
    use crate::status::observe::network::NetworkView;
    use crate::status::tests::builder::{listening_process, voter};

    /// Returns a server in a container of its own, in which the members resolve to `endpoint`.
    fn container(pid: u32, id: &str, endpoint: &str) -> LocalConductor {
        let mut process = listening_process("0.0.0.0");
        process.id = id.to_owned();
        process.netns_id = Some(pid.into());
        process.root = format!("/proc/{pid}/root").into();
        process.dir = Some(process.root.join("data").join(id));
        LocalConductor {
            process,
            members: vec![voter("a"), voter("b")],
            facts: LocalServer::new(StartupStage::Listening),
            network: Arc::new(NetworkView::from_system(Duration::ZERO)),
            member_endpoints: vec![endpoint.parse().unwrap()],
        }
    }

    #[test]
    fn containers_are_one_cluster_if_their_members_resolve_alike() {
        for (id, endpoint, cluster_count) in [
            ("b", "192.0.2.1:1", 1),
            ("b", "192.0.2.9:1", 2),
            ("a", "192.0.2.1:1", 2),
        ] {
            let locals = vec![container(7, "a", "192.0.2.1:1"), container(8, id, endpoint)];
            assert_eq!(group_into_clusters(locals).len(), cluster_count);
        }
    }

    #[test]
    fn name_of_a_cluster_has_no_process_id() {
        assert_eq!(
            stable_dir(&container(7, "a", "192.0.2.1:1").process),
            Some("/data/a".into())
        );
    }
}
