//! Observes a cluster through the URLs that the user names.

use super::StatusTimeouts;
use super::local_host::merge_duplicates;
use super::local_server::{LocalConductor, run_beside};
use super::network::NetworkView;
use super::roster::Roster;
use super::sampler::Sampler;
use super::target::{NamedCluster, RpcTarget};
use super::watch::{CheckRequest, watch_status};
use crate::host::threads::map_concurrently;
use crate::host::{ConductorProcess, SYSTEM_LOOKUP_TIMEOUT, StartupStage};
use crate::status::observation::{Observations, Vantage};

/// Observes the cluster of the op-conductors that the user named.
///
/// `local_conductors` are those of this host, and `own_netns_id` identifies the network namespace
/// of this process. If a members file lists one of them, it is observed as it is without that file.
/// Only this combination shows both the leader's log and every op-node.
pub(super) fn observe_targets(
    cluster: &NamedCluster,
    local_conductors: &[ConductorProcess],
    own_netns_id: Option<u64>,
    timeouts: StatusTimeouts,
    request: CheckRequest<'_>,
) -> Observations {
    with_target_sampler(
        &system_network(timeouts),
        cluster,
        local_conductors,
        own_netns_id,
        timeouts,
        |mut sampler| {
            let first_sample = sampler.sample();
            watch_status(&mut sampler, first_sample, request)
        },
    )
}

/// Runs `observe` with a sampler for `cluster`, and returns its result.
///
/// A target may be one of the `local_conductors`, which are the op-conductors of this host. Such a
/// server is queried at the addresses in its own flags, and its files are read too. Local
/// op-conductors that match no target are left out.
pub(super) fn with_target_sampler<T>(
    network: &NetworkView,
    cluster: &NamedCluster,
    local_conductors: &[ConductorProcess],
    own_netns_id: Option<u64>,
    timeouts: StatusTimeouts,
    observe: impl FnOnce(Sampler<'_>) -> T,
) -> T {
    let mut targets = distinct_targets(&cluster.targets, network);
    let inspected = map_concurrently(local_conductors, |process| {
        if cluster.unmanaged.contains_process(process) {
            return None;
        }
        let mut local = run_beside(process, own_netns_id, || {
            LocalConductor::inspect(process, timeouts)
        })
        .ok()?;
        // A URL that leads to a local server of another cluster is queried like any other URL.
        if cluster.listed.is_foreign(&local.members) {
            return None;
        }
        find_target(&local, &targets, own_netns_id, network)?;
        local.check_state(timeouts);
        Some(local)
    });
    let locals = merge_duplicates(inspected.into_iter().flatten().flatten().collect());

    let mut vantage = Vantage::Remote;
    let mut members = Vec::new();
    for local in &locals {
        let Some(index) = find_target(local, &targets, own_netns_id, network) else {
            continue;
        };
        let own = local.target(own_netns_id);
        let target = &mut targets[index];
        target.local = own.local;
        target.conductor = own.conductor;
        target.op_node = own.op_node.or(target.op_node.take());
        if local.process.netns_id == own_netns_id {
            vantage = Vantage::MemberHost;
        }
        members.clone_from(&local.members);
    }

    let roster = Roster::new(members, targets).with_members_file(cluster);
    observe(Sampler::new(network, roster, locals, vantage, timeouts))
}

pub(super) fn system_network(timeouts: StatusTimeouts) -> NetworkView {
    NetworkView::from_system(timeouts.remote_request.max(SYSTEM_LOOKUP_TIMEOUT))
}

/// Returns whether the local `process` is seen to belong to another cluster than that of `targets`.
///
/// The result is `false` if the members of `process` are unknown, or if one of them has a Raft
/// address that `targets` list.
pub(crate) fn is_of_other_cluster(
    process: &ConductorProcess,
    targets: &[RpcTarget],
    own_netns_id: Option<u64>,
) -> bool {
    let timeouts = StatusTimeouts::default();
    let inspected = run_beside(process, own_netns_id, || {
        LocalConductor::inspect(process, timeouts)
    });
    let Ok(local) = inspected else {
        return false;
    };
    let mut listings = targets.iter().flat_map(|target| &target.listings);
    let has_listed_member = listings.any(|listing| {
        let mut members = local.members.iter();
        members.any(|member| member.address == listing.address)
    });
    !local.members.is_empty()
        && !has_listed_member
        && find_target(&local, targets, own_netns_id, &system_network(timeouts)).is_none()
}

/// Returns the index of the target that stands for a local server. An equal server id is not
/// enough, because another cluster may use the same ids.
fn find_target(
    local: &LocalConductor,
    targets: &[RpcTarget],
    own_netns_id: Option<u64>,
    network: &NetworkView,
) -> Option<usize> {
    let process = &local.process;
    let is_in_own_namespace = process.netns_id == own_netns_id;
    if is_in_own_namespace
        && let Some(index) = targets
            .iter()
            .position(|target| is_served_by(target, process, network))
    {
        return Some(index);
    }

    // No URL leads directly to the process, but one may do so through a gateway. The target is
    // therefore found by its Raft address in the members file. In a container, the same name can
    // mean another server, so it must resolve to the same endpoint there and here.
    let member = local
        .members
        .iter()
        .find(|member| member.id == process.id)?;
    let index = targets.iter().position(|target| {
        target
            .listings
            .iter()
            .any(|listing| listing.address == member.address)
    })?;
    let is_here = if is_in_own_namespace {
        local.is_hosted_here()
    } else {
        let endpoints = run_beside(process, own_netns_id, || {
            local.network.raft_endpoints(member)
        })
        .ok()?;
        network
            .raft_endpoints(member)
            .iter()
            .any(|endpoint| !endpoint.ip().is_loopback() && endpoints.contains(endpoint))
    };
    is_here.then_some(index)
}

/// Returns whether the URL of `target` leads directly to the local `process`. A process that does
/// not listen must also have the listed id and host, because another program may have its port.
pub(super) fn is_served_by(
    target: &RpcTarget,
    process: &ConductorProcess,
    network: &NetworkView,
) -> bool {
    let address = &target.conductor;
    if !address.has_same_port_and_path(&process.rpc) {
        return false;
    }
    if process.stage != StartupStage::Listening
        && !target
            .listings
            .iter()
            .any(|listing| listing.id == process.id && network.is_local_address(listing))
    {
        return false;
    }
    if process.listens_on_all_addresses() {
        network.is_local_host(&address.host)
    } else {
        network.is_same_host(&address.host, &process.rpc.host)
    }
}

/// Merges the URLs that lead to the same server, because each would otherwise count as a member
/// that is up. The result is sorted, so that nothing depends on the order of the arguments.
pub(super) fn distinct_targets(targets: &[RpcTarget], network: &NetworkView) -> Vec<RpcTarget> {
    let mut sorted = targets.to_vec();
    for (target, number) in sorted.iter_mut().zip(1..) {
        target.url_number = Some(number);
    }
    sorted.sort_by(|left, right| left.conductor.sort_key().cmp(&right.conductor.sort_key()));
    let mut distinct: Vec<RpcTarget> = Vec::new();
    for target in sorted {
        match distinct
            .iter_mut()
            .find(|earlier| network.is_same_program(&earlier.conductor, &target.conductor))
        {
            Some(earlier) => earlier.listings.extend(target.listings),
            None => distinct.push(target),
        }
    }

    let urls: Vec<String> = distinct
        .iter()
        .map(|target| target.conductor.to_string())
        .collect();
    for (target, url) in distinct.iter_mut().zip(&urls) {
        if urls.iter().filter(|other| *other == url).count() == 1 {
            target.url_number = None;
        }
    }
    distinct
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::status::tests::builder::listening_process;

    #[test]
    fn local_process_serves_only_a_url_that_leads_to_it() {
        let network = NetworkView::from_system(Duration::ZERO);
        for (rpc_host, url, expected) in [
            ("0.0.0.0", "http://127.0.0.1:8547", true),
            ("127.0.0.2", "http://127.0.0.2:8547", true),
            ("127.0.0.2", "http://127.0.0.1:8547", false),
            ("0.0.0.0", "http://127.0.0.1:8548", false),
            ("0.0.0.0", "http://127.0.0.1:8547/n1", false),
            // This address is reserved for documentation, so it is not one of this host.
            ("0.0.0.0", "http://203.0.113.1:8547", false),
        ] {
            let target = RpcTarget::from_url(url, &[]).unwrap();
            let process = listening_process(rpc_host);
            assert_eq!(
                is_served_by(&target, &process, &network),
                expected,
                "{rpc_host} {url}"
            );
        }
    }

    #[test]
    fn urls_that_look_the_same_are_numbered_in_their_order() {
        let urls = [
            "http://127.0.0.1:1/b",
            "http://127.0.0.1:2",
            "http://127.0.0.1:1/a",
        ];
        let targets = urls.map(|url| RpcTarget::from_url(url, &[]).unwrap());
        let distinct = distinct_targets(&targets, &NetworkView::from_system(Duration::ZERO));
        let numbers: Vec<_> = distinct.iter().map(|target| target.url_number).collect();
        assert_eq!(numbers, [Some(3), Some(1), None]);
    }

    #[test]
    fn repeated_url_counts_once() {
        let urls = [
            "http://127.0.0.1:1",
            "http://127.0.0.1:1/",
            "http://127.0.0.1:2",
            "http://127.0.0.1:1/n2",
        ];
        let targets = urls.map(|url| RpcTarget::from_url(url, &[]).unwrap());
        let distinct = distinct_targets(&targets, &NetworkView::from_system(Duration::ZERO));
        let addresses: Vec<String> = distinct
            .iter()
            .map(|target| target.address().to_string())
            .collect();
        assert_eq!(
            addresses,
            ["127.0.0.1:1", "http://127.0.0.1:1/...", "127.0.0.1:2"]
        );
    }
}
