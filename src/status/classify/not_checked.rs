//! Finds the conditions that cannot be seen from here.

use super::log_problems::current_log;
use crate::status::cluster_status::{NotChecked, OptionalCheck, Quorum};
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{
    Backend, Branches, ClientSync, Identity, ProxyState, ServerObservation, StateCondition,
};
use crate::status::problem::{FailoverImpact, Problem};

/// Returns the checks that were not made, first for single voters and then for the cluster.
pub(super) fn find(
    view: &ClusterView<'_>,
    problems: &[Problem],
    quorum: Option<Quorum>,
) -> Vec<NotChecked> {
    let mut not_checked = Vec::new();
    for check in OptionalCheck::ALL {
        let servers: Vec<String> = view
            .servers()
            .filter(|server| server.is_voter() || server.is_unmanaged)
            .filter(|server| is_omitted_for_voter(view, problems, check, server))
            .map(|server| server.id.clone())
            .collect();
        if !servers.is_empty() || is_omitted_for_cluster(view, quorum, check) {
            not_checked.push(NotChecked { check, servers });
        }
    }
    not_checked
}

/// Returns whether a server is up, but did not tell whether it is paused and whether it is healthy.
pub(super) fn is_conductor_unchecked(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    view.conductor_state(server).is_up() == Some(true)
        && (server.is_paused().is_none() || server.is_healthy().is_none())
}

fn is_omitted_for_voter(
    view: &ClusterView<'_>,
    problems: &[Problem],
    check: OptionalCheck,
    server: &ServerObservation,
) -> bool {
    match check {
        // An unreachable voter counts as failed, but it may be running and paused.
        OptionalCheck::ConductorState => {
            is_conductor_unchecked(view, server) || view.conductor_state(server).is_up().is_none()
        }
        OptionalCheck::Sequencing => server.is_sequencing().is_none(),
        OptionalCheck::OpNodeRpc => {
            let is_explained = problems.iter().any(|problem| {
                problem.cause.failover_impact() == FailoverImpact::CannotStart
                    && problem.affects(server)
            });
            server.op_node_rpc_failure.is_some() && server.response().is_some() && !is_explained
        }
        OptionalCheck::ExecutionClient if view.is_leader(server) => match server.execution_client {
            Backend::NotVisible => server.proxy == ProxyState::Enabled,
            // The failure of a gateway says nothing about the client.
            Backend::Failed(_) => !server.execution_client.seems_down(),
            Backend::Responding(()) | Backend::Reachable => false,
        },
        OptionalCheck::ExecutionClient => {
            server.client_sync == ClientSync::Unknown
                && server.response().is_some()
                && !problems.iter().any(|problem| problem.affects(server))
        }
        OptionalCheck::Identity => server.identity == Identity::Assumed,
        OptionalCheck::L1 => server
            .op_node
            .status()
            .is_some_and(|op_node| op_node.l1_head.is_none()),
        // A follower that cannot write still answers heartbeats. A leader could not commit.
        OptionalCheck::OtherRaftLogs => {
            has_current_log(view) && is_log_hidden(server) && !view.is_leader(server)
        }
        OptionalCheck::Branch
        | OptionalCheck::RaftLog
        | OptionalCheck::TransferKind
        | OptionalCheck::DiskSpeed => false,
    }
}

fn is_omitted_for_cluster(
    view: &ClusterView<'_>,
    quorum: Option<Quorum>,
    check: OptionalCheck,
) -> bool {
    match check {
        OptionalCheck::Branch => {
            view.observations.chain.branches == Branches::Unknown && view.highest_block().is_some()
        }
        OptionalCheck::RaftLog => !has_current_log(view),
        // The kind matters only if a voter has failed, and the others are said to make up for it.
        OptionalCheck::TransferKind => {
            view.transfer_kind().is_none()
                && quorum.is_some_and(|quorum| {
                    quorum.ready < quorum.voters && quorum.fault_tolerance > Some(0)
                })
        }
        // A follower's log keeps up on a disk that is too slow once the quorum depends on it.
        OptionalCheck::DiskSpeed => true,
        _ => false,
    }
}

/// Returns whether the log of `server` is on another host, or could not be read for a reason that
/// is not reported as a problem, such as missing permission.
fn is_log_hidden(server: &ServerObservation) -> bool {
    server.local.as_ref().is_none_or(|local| {
        local.pid.is_some() && local.log.is_none() && local.state != StateCondition::Unresponsive
    })
}

fn has_current_log(view: &ClusterView<'_>) -> bool {
    view.servers()
        .any(|server| current_log(view, server).is_some())
}
