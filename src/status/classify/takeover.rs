//! The one definition of "this server could take over", which `status` and `member` share.
//!
//! op-conductor's health check is not enough, because it looks at op-node's unsafe head. Gossip
//! advances that head even if the execution client is still syncing, or if op-node has lost L1.
//!
//! A server must therefore also meet these conditions:
//!
//! - **The execution client has a recent block.** This fails if `optimism_outputAtBlock` repeatedly
//!   does not find the block from two block times or 3 seconds ago, whichever is longer. If op-node
//!   is not visible, twice that lag is allowed. It is not checked if a gateway blocks the method,
//!   the call times out, or the client has pruned the state of that block.
//! - **For a transfer, the client has the leader's head.** This fails if that block does not arrive
//!   within 2 seconds, or the call times out twice. It is not checked if a gateway blocks the
//!   method, or the call returns an error other than "not found".
//! - **op-node follows L1.** This fails if `head_l1` trails the L1 origin of the unsafe head by
//!   more than two blocks, and is older than two default polling intervals (24 seconds). It also
//!   fails if `head_l1` is five minutes old, or more than four blocks and 48 seconds behind the
//!   `head_l1` of another member. It is not checked if op-node is not visible, or `head_l1` is
//!   zero.
//!
//! An op-node that has not reached its `--l2.follow.source` since its start can take over, and only
//! gets a note. Among the visible standbys, a transfer prefers the one with the highest `head_l1`.

use std::cmp::Reverse;

use super::classify;
use crate::raft::Suffrage;
use crate::status::cluster_status::{BlockProduction, ClusterStatus, ConductorState};
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{ClientSync, Observations, ServerObservation};
use crate::status::problem::{FailoverImpact, Problem};
use crate::text::one_line;

/// The occasion on which a server would become the sequencer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Takeover {
    /// The leader fails at some later time. The execution client must have a recent block.
    Failover,
    /// Leadership is transferred now. The execution client must have the leader's head.
    Transfer,
}

/// The reason why a server could not take over. It is displayed as a clause without a full stop.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unready {
    #[error("{0}")]
    Problem(Problem),
    #[error("op-conductor on {} is not seen to be active", one_line(.0))]
    Unconfirmed(String),
    #[error(
        "the execution client of {} does not return the leader's block {number}",
        one_line(.id)
    )]
    LacksLeaderHead { id: String, number: u64 },
}

/// Checks that nothing that was observed keeps `server` from taking over. A nonvoter is treated as
/// if it had been promoted.
///
/// A condition that could not be observed passes, and is in [`ClusterStatus::not_checked`].
pub(crate) fn check_takeover(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    server: &ServerObservation,
    takeover: Takeover,
) -> Result<(), Unready> {
    if server.is_voter() {
        check_conditions(view, status.production, &status.problems, server)?;
    } else {
        let promoted = classify(&promote(view.observations, &server.id));
        check_conditions(view, promoted.production, &promoted.problems, server)?;
    }
    match (takeover, server.missing_leader_head) {
        (Takeover::Transfer, Some(number)) => Err(Unready::LacksLeaderHead {
            id: server.id.clone(),
            number,
        }),
        _ => Ok(()),
    }
}

/// Checks a voter for a [`Takeover::Failover`], while the status is still being assembled.
pub(super) fn check_conditions(
    view: &ClusterView<'_>,
    production: BlockProduction,
    problems: &[Problem],
    server: &ServerObservation,
) -> Result<(), Unready> {
    // A halt makes every server unhealthy.
    let is_halted = production == BlockProduction::Halted;
    let problem = problems.iter().find(|problem| {
        problem.affects(server)
            && problem.cause.failover_impact() != FailoverImpact::None
            && !(is_halted && problem.cause.only_fails_health_check())
    });
    if let Some(problem) = problem {
        return Err(Unready::Problem(problem.clone()));
    }
    if server.is_unmanaged || view.conductor_state(server) != ConductorState::Active {
        return Err(Unready::Unconfirmed(server.id.clone()));
    }
    Ok(())
}

/// Returns the key that sorts the best standby first: the one of which most was seen, and then the
/// one with the latest L1 head. An op-node without L1 cannot build blocks long before its lag
/// proves the fault.
pub(crate) fn standby_rank(server: &ServerObservation) -> impl Ord + use<> {
    let op_node = server.op_node.status();
    let l1_number = op_node.and_then(|op_node| Some(op_node.l1_head?.number));
    let is_client_current = server.client_sync == ClientSync::Current;
    Reverse((op_node.is_some(), is_client_current, l1_number))
}

/// Returns the observations as they would be if the member `id` were a voter.
fn promote(observations: &Observations, id: &str) -> Observations {
    let mut promoted = observations.clone();
    for server in &mut promoted.servers {
        let responses = server.conductor.iter_mut();
        let known = responses.flat_map(|response| &mut response.members);
        for member in known.chain(&mut server.member) {
            if member.id == id {
                member.suffrage = Suffrage::Voter;
            }
        }
    }
    promoted
}
