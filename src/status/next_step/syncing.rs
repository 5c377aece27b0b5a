//! The actions for execution clients that are syncing, and for op-nodes that wait to begin a sync.

use super::leadership::{repair_dependency, transfer_away_from};
use super::{Action, Dependency, actions_for, replay_or_repair};
use crate::status::cluster_status::ClusterStatus;
use crate::status::cluster_view::{ClusterView, server_keys};
use crate::status::observation::{LogRelation, ServerObservation};
use crate::status::problem::{ProblemCause, Scope};

/// Returns the actions for `syncing` servers. A sync can take hours, so a halted chain waits for it
/// only if no other voter may have the blocks.
pub(super) fn bypass_or_await_sync(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    syncing: &[&ServerObservation],
) -> Vec<Action> {
    if !view.is_stalled() {
        return repair_dependency(view, status, syncing, Dependency::ClientSync);
    }
    let is_leader_syncing = syncing.iter().any(|server| view.is_leader(server));
    if !is_leader_syncing && !view.is_leadership_rotating() {
        return Vec::new();
    }
    let mut actions = transfer_away_from(view, status, syncing);
    actions.extend(repair_voters_with_blocks(view, status));
    actions.push(Action::CheckDependency {
        servers: server_keys(syncing),
        dependency: Dependency::ClientSync,
    });
    actions
}

/// Returns the repairs of the voters that are not seen to lack blocks.
fn repair_voters_with_blocks(view: &ClusterView<'_>, status: &ClusterStatus) -> Vec<Action> {
    let (absent, visible): (Vec<_>, Vec<_>) = view
        .voters()
        .filter(|server| !view.lacks_blocks(server))
        .partition(|server| server.response().is_none() && server.local.is_none());

    let mut actions = Vec::new();
    for problem in &status.problems {
        if problem.cause.scope() == Scope::Server
            && problem.cause != ProblemCause::ExecutionClientSyncing
            && visible.iter().any(|server| problem.affects(server))
        {
            actions.extend(actions_for(view, status, problem));
        }
    }
    if !absent.is_empty() {
        actions.push(Action::BringBackVoters {
            servers: server_keys(&absent),
        });
    }
    actions
}

/// Returns the actions for op-nodes without a head, on a chain that does not advance. With
/// `--syncmode=execution-layer`, op-node has no head until it receives a block.
pub(super) fn supply_first_block(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    waiting: &[&ServerObservation],
) -> Vec<Action> {
    let mut actions = Vec::new();
    if let Some(server) = waiting.iter().find(|server| is_client_at_log_head(server)) {
        actions = transfer_away_from(view, status, waiting);
        actions.push(Action::PostClientHead {
            server: server.key(),
        });
    }
    actions.extend(replay_or_repair(
        view,
        status,
        waiting,
        Dependency::FirstBlock,
    ));
    actions
}

/// Returns whether the execution client of a local server has the last block of its Raft log.
fn is_client_at_log_head(server: &ServerObservation) -> bool {
    let local = server.local.as_ref();
    local
        .and_then(|local| local.log?.comparison)
        .is_some_and(|comparison| {
            comparison.relation == LogRelation::AtHead
                && server.client_head == Some(comparison.head)
        })
}
