//! Compares the Raft logs of local servers with the chain.
//!
//! Only the leader's log shows where Raft ends, because a follower names the leader before it has
//! caught up.

use super::ProblemList;
use crate::status::cluster_status::BlockProduction;
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{LogObservation, LogRelation, ServerObservation};
use crate::status::problem::ProblemCause;

/// The number of blocks that may still be on their way to a log while the chain advances.
const MAX_REPLICATION_LAG: u64 = 2;

/// Adds a problem for each local log that disagrees with the chain.
pub(super) fn find(
    view: &ClusterView<'_>,
    production: BlockProduction,
    problems: &mut ProblemList,
) {
    // Blocks from another sequencer are not expected in this cluster's log.
    let is_comparable = match production {
        BlockProduction::Producing | BlockProduction::Halted => true,
        BlockProduction::BeforeGenesis { .. } => !view.has_active_sequencer(),
        BlockProduction::Unknown => view.is_stalled(),
        BlockProduction::External => false,
    };
    if !is_comparable {
        return;
    }
    for server in &view.observations.servers {
        if let Some(cause) =
            lost_blocks_cause(view, server).or_else(|| missing_head_cause(view, server))
        {
            problems.add(cause, server);
        }
    }
}

/// Returns the log of a local server that is the leader or names it. Any other log may be stale.
///
/// While leadership rotates, a sample may fall between two leaders, so the log of any responding
/// voter is returned. It is never taken for the leader's log unless the server responds as such.
pub(super) fn current_log<'a>(
    view: &ClusterView<'_>,
    server: &'a ServerObservation,
) -> Option<&'a LogObservation> {
    let response = server.response()?;
    let follows_leader = view.leader.is_some_and(|leader| {
        view.is_leader(server) || response.leader_id.as_ref() == Some(&leader.id)
    });
    let is_in_rotation = view.is_leadership_rotating() && server.is_voter();
    if !follows_leader && !is_in_rotation {
        return None;
    }
    server.local.as_ref()?.log.as_ref()
}

/// Returns a problem if the log has blocks that every op-node lacks. Blocks that continue the chain
/// are evidence on any server, because a stale log could only lack blocks.
fn lost_blocks_cause(view: &ClusterView<'_>, server: &ServerObservation) -> Option<ProblemCause> {
    let log = server.local.as_ref()?.log?;
    let log_block = log.last_block?.number;
    let chain_block = view.highest_block()?;
    let is_ahead = match log.comparison?.relation {
        LogRelation::Ahead => true,
        LogRelation::AheadWithGap { .. } | LogRelation::AheadButRolledBack => {
            view.is_leader(server) || current_log(view, server).is_some()
        }
        LogRelation::Behind | LogRelation::AtHead | LogRelation::OtherBranch => false,
    };
    // op-conductor posts a single missing block itself. (op-conductor/conductor/service.go,
    // `startSequencer`)
    let needs_replay = log_block > chain_block.saturating_add(1);
    (view.is_stalled() && is_ahead && needs_replay).then_some(ProblemCause::RaftAheadOfChain {
        log_block,
        chain_block,
    })
}

/// Returns a problem if a current log does not contain the head of the chain.
fn missing_head_cause(view: &ClusterView<'_>, server: &ServerObservation) -> Option<ProblemCause> {
    let log = current_log(view, server)?;
    let chain_block = view.highest_block()?;
    if let Some(comparison) = log
        .comparison
        .filter(|comparison| comparison.relation == LogRelation::OtherBranch)
    {
        return Some(ProblemCause::RaftOnOtherBranch {
            block: comparison.head.number,
            log_block: log.last_block?.number,
        });
    }

    let allowed_lag = if view.is_stalled() {
        0
    } else {
        MAX_REPLICATION_LAG
    };
    // A leader that only its followers name may have been replaced, so its log may be stale.
    let is_leader = view.responding_leader().is_some() && view.is_leader(server);
    match log.last_block.map(|block| block.number) {
        Some(log_block) if log_block.saturating_add(allowed_lag) >= chain_block => None,
        Some(log_block) if is_leader => Some(ProblemCause::RaftBypassed {
            log_block,
            chain_block,
        }),
        None if is_leader => Some(ProblemCause::NoUnsafeHead),
        log_block => Some(ProblemCause::LogBehindChain {
            log_block,
            chain_block,
        }),
    }
}
