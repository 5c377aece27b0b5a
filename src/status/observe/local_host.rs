//! Groups the op-conductors of the local host into clusters, and observes each cluster from the
//! network namespace of its op-conductors.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;

use super::Timeouts;
use super::local_server::LocalConductor;
use super::network::Network;
use super::roster::Roster;
use super::sampler::Sampler;
use super::watch::{watch_for_leader, watch_status};
use crate::host::threads::map_concurrently;
use crate::host::{ConductorProcess, StartupStage};
use crate::raft::Server;
use crate::status::observation::{Observations, StateCondition, Vantage};

/// A cluster that has at least one op-conductor on the local host.
#[derive(Debug, Clone)]
pub(crate) struct LocalCluster {
    /// The state directory of its first local server, which names the cluster.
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
    timeouts: Timeouts,
) -> Vec<LocalCluster> {
    let mut by_namespace: BTreeMap<Option<u64>, Vec<&ConductorProcess>> = BTreeMap::new();
    for conductor in conductors {
        by_namespace
            .entry(conductor.netns_id)
            .or_default()
            .push(conductor);
    }
    let groups: Vec<_> = by_namespace.into_values().collect();

    let caller = thread::current().id();
    let results = map_concurrently(&groups, |group| {
        let first = group[0];
        if first.netns_id == own_netns_id {
            return Ok(observe_namespace(group, Vantage::MemberHost, timeouts));
        }
        // A thread stays in the namespace that it enters, and so do the threads that it starts. The
        // caller must therefore not enter one.
        if thread::current().id() == caller {
            return Err(NotObserved::NoThread);
        }
        match first.pid {
            Some(pid) if first.enter_netns() => Ok(observe_namespace(
                group,
                Vantage::MemberNamespace { pid },
                timeouts,
            )),
            _ => Err(NotObserved::OtherNamespace),
        }
    });

    let mut clusters = Vec::new();
    for (group, result) in groups.iter().zip(results) {
        match result.unwrap_or(Err(NotObserved::Panicked)) {
            Ok(found) => clusters.extend(found),
            Err(reason) => clusters.extend(
                group
                    .iter()
                    .map(|process| LocalCluster::new(process, Err(reason))),
            ),
        }
    }
    clusters
}

/// Observes the cluster of `conductors` for just long enough to find its leader. They must be in
/// the network namespace of this process.
///
/// `fallback_members` are queried for a server whose own state lists no members. Returns `None` if
/// no server is hosted here, or if the members serve another chain.
pub(crate) fn observe_leader(
    conductors: &[ConductorProcess],
    fallback_members: &[Server],
    timeouts: Timeouts,
) -> Option<Observations> {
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
    let network = Arc::clone(&locals.first()?.network);
    let mut sampler = new_sampler(
        &network,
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

/// Observes the clusters of op-conductors that are in the network namespace of the calling thread.
fn observe_namespace(
    conductors: &[&ConductorProcess],
    vantage: Vantage,
    timeouts: Timeouts,
) -> Vec<LocalCluster> {
    let results = map_concurrently(conductors, |conductor| {
        let mut local = LocalConductor::inspect(conductor, timeouts);
        local.check_state(timeouts);
        local
    });
    let mut clusters = Vec::new();
    let mut locals = Vec::new();
    for (conductor, result) in conductors.iter().zip(results) {
        match result {
            Ok(local) => locals.push(local),
            Err(_) => clusters.push(LocalCluster::new(conductor, Err(NotObserved::Panicked))),
        }
    }

    let groups = group_into_clusters(locals);
    let results = map_concurrently(&groups, |group| observe_cluster(group, vantage, timeouts));
    for (group, result) in groups.iter().zip(results) {
        clusters.push(LocalCluster::new(
            &group[0].process,
            result.unwrap_or(Err(NotObserved::Panicked)),
        ));
    }
    clusters
}

/// Returns the local servers of each cluster. No group is empty.
fn group_into_clusters(mut locals: Vec<LocalConductor>) -> Vec<Vec<LocalConductor>> {
    // The first server names its cluster, so the order must not depend on process ids.
    locals.sort_by_key(|local| {
        (
            local.members.is_empty(),
            local.process.pid.is_none(),
            local.process.dir.clone(),
        )
    });
    let mut groups: Vec<Vec<LocalConductor>> = Vec::new();
    for local in locals {
        match groups
            .iter_mut()
            .find(|group| is_same_cluster(&group[0], &local))
        {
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
    let is_other_chain = matches!((&left.process.chain, &right.process.chain), (Some(left), Some(right)) if left != right);
    (has_common_member || has_common_dir) && !is_other_chain
}

/// Queries the members if an op-conductor runs here, which connects to them too, or if this host is
/// one of theirs.
fn observe_cluster(
    locals: &[LocalConductor],
    vantage: Vantage,
    timeouts: Timeouts,
) -> Result<Observations, NotObserved> {
    let first = &locals[0];
    let is_running = locals.iter().any(|local| local.process.pid.is_some());
    if !is_running && first.members.is_empty() {
        return observe_without_members(first, vantage, timeouts);
    }
    if !locals.iter().any(LocalConductor::is_hosted_here) {
        return Err(NotObserved::PossibleCopy);
    }

    let mut sampler = new_sampler(
        &first.network,
        merge_duplicates(locals.to_vec()),
        vantage,
        timeouts,
    );
    let first_sample = sampler.sample();
    if !is_running && sampler.is_other_chain() {
        return Err(NotObserved::OtherChain);
    }
    Ok(watch_status(&mut sampler, first_sample))
}

/// Observes a stopped server whose state names no members. Only its op-node is queried, which shows
/// whether the chain advances without this server.
fn observe_without_members(
    local: &LocalConductor,
    vantage: Vantage,
    timeouts: Timeouts,
) -> Result<Observations, NotObserved> {
    match local.facts.state {
        StateCondition::Unknown => return Err(NotObserved::UnreadableState),
        StateCondition::Valid => return Err(NotObserved::PossibleCopy),
        _ => {}
    }
    let roster = Roster::from_stopped_server(local.target());
    let mut sampler = Sampler::new(
        &local.network,
        roster,
        vec![local.clone()],
        vantage,
        timeouts,
    );
    let first_sample = sampler.sample();
    if first_sample.highest_op_node().is_none() {
        return Ok(first_sample);
    }
    Ok(watch_status(&mut sampler, first_sample))
}

/// Keeps one op-conductor for each server id, preferably the one that listens.
fn merge_duplicates(mut locals: Vec<LocalConductor>) -> Vec<LocalConductor> {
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

fn new_sampler(
    network: &Network,
    locals: Vec<LocalConductor>,
    vantage: Vantage,
    timeouts: Timeouts,
) -> Sampler<'_> {
    let members = locals
        .iter()
        .map(|local| &local.members)
        .find(|members| !members.is_empty());
    let roster = Roster::new(
        members.cloned().unwrap_or_default(),
        locals.iter().map(LocalConductor::target).collect(),
    );
    Sampler::new(network, roster, locals, vantage, timeouts)
}
