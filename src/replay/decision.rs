//! Decides whether blocks may be posted, and which ones.
//!
//! A replay can let the leader start its sequencer. That is refused if another sequencer or another
//! branch is seen. If one merely cannot be ruled out, the plan has a doubt, which only an operator
//! can accept: a halt that loses nothing is better than a fork.
//!
//! A block is committed if the log has its child, or if it is in the snapshot or is the head of an
//! op-node. The leader's op-conductor posts a last block that meets none of these conditions, and a
//! follower receives it once the chain advances. Success is observed at the execution client,
//! because op-node does not say whether it has imported a block.
//!
//! op-node is reset at most once, and only if its client is at least two blocks behind Raft, and is
//! neither advancing nor syncing. With `--syncmode=execution-layer`, op-node waits for a block
//! after it starts. If the client has lost nothing, posting the client's latest block ends that
//! wait.

use std::fmt;

use serde::Serialize;

use super::node::OpNodeState;
use super::situation::Situation;
use super::{Obstacle, SizeLimit};
use crate::status::observe::{Producer, Survey};

/// The number of blocks that an execution client must lack before its op-node is reset. If it lacks
/// only one, op-conductor can start the sequencer at any time. A reset that takes effect after that
/// start would make the sequencer replace the committed block.
const MIN_RESET_LAG: u64 = 2;

/// Consecutive block numbers, including both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct BlockRange {
    pub first: u64,
    pub last: u64,
}

impl fmt::Display for BlockRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.first == self.last {
            write!(f, "block {}", self.first)
        } else {
            write!(f, "blocks {} to {}", self.first, self.last)
        }
    }
}

/// The blocks to post, and the conditions for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Plan {
    /// This is `None` if the client lacks only a block that is left to op-conductor.
    pub blocks: Option<BlockRange>,
    /// Raft's head, if it is not known to be committed. The leader's op-conductor posts that block.
    pub left_to_conductor: Option<u64>,
    /// Whether op-node must first be reset to the head of its client.
    pub needs_reset: bool,
    pub assurance: Assurance,
}

/// How well the cluster rules out that a replay leads to a second sequencer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Assurance {
    /// The leader produces this chain already, so the op-node only catches up.
    CatchUp,
    /// Every member is in order and idle. A sequencer outside the cluster still cannot be seen.
    IdleCluster,
    Doubt(Obstacle),
}

/// Returns the plan for a client that is behind, or for an op-node that waits for its first block.
pub(super) fn decide(situation: &Situation) -> Result<Plan, Obstacle> {
    let head = situation.raft_head.number;
    // op-node builds on a block only after its commit, so all blocks below the head are committed.
    let last = if situation.is_head_in_snapshot || is_head_published(situation) {
        head
    } else {
        head - 1
    };
    // If the client lacks nothing, op-node gets the client's own head.
    let first = head.min(situation.client_head.number.saturating_add(1));
    let mut plan = Plan {
        blocks: (first <= last).then_some(BlockRange { first, last }),
        left_to_conductor: (last < head).then_some(head),
        needs_reset: false,
        assurance: assess_cluster(situation)?,
    };
    let op_node = situation.op_node.clone()?;
    if plan.blocks.is_some() {
        plan.needs_reset = needs_reset(situation, &op_node)?;
    } else if let Some(obstacle) = find_unpostable_head(situation, &plan) {
        return Err(obstacle);
    }
    Ok(plan)
}

/// Returns the obstacle for a plan that leaves a block to op-conductor which op-node would refuse.
/// The blocks before it are still worth posting, so that no more than necessary is given up.
pub(super) fn find_unpostable_head(situation: &Situation, plan: &Plan) -> Option<Obstacle> {
    let number = plan.left_to_conductor?;
    if !situation.is_head_too_large || plan.assurance == Assurance::CatchUp {
        return None;
    }
    Some(Obstacle::BlockTooLarge {
        number,
        limit: SizeLimit::OpNode,
    })
}

/// Returns whether an op-node or this client has the last block of the Raft log as its head.
///
/// A leader that is cut off keeps a last block that was never committed, and a replay must not be
/// the first to publish it. A committed block looks the same if no op-node that has it as its head
/// can be queried. Unless a snapshot has the block, the replay then ends at its parent, and leaves
/// the block to op-conductor.
fn is_head_published(situation: &Situation) -> bool {
    let cluster = &situation.cluster;
    let hash = situation.raft_head.hash;
    if let Some(producer) = &cluster.producer
        && producer.head_hash == Some(hash)
    {
        return true;
    }
    let heads = cluster.servers.iter().filter_map(|server| server.head);
    heads
        .chain(situation.op_node_head())
        .chain([situation.client_head])
        .any(|head| head.hash == hash)
}

/// Returns whether op-node must be reset before it accepts the child of its client's head.
fn needs_reset(situation: &Situation, op_node: &OpNodeState) -> Result<bool, Obstacle> {
    if op_node.is_sequencing {
        return Err(Obstacle::OpNodeSequencing);
    }
    let client = situation.client_head.number;
    let op_node = match op_node.head {
        Some(head) if head.hash != situation.client_head.hash => head.number,
        _ => return Ok(false),
    };
    if situation.is_client_syncing == Some(true) {
        return Err(Obstacle::ClientSyncing);
    }
    if op_node <= client {
        return Err(Obstacle::ClientAhead { client, op_node });
    }
    // An op-node that is one block ahead of its client stays there, while the chain moves on.
    let lag = op_node.max(situation.raft_head.number) - client;
    if situation.has_block_without_state {
        Err(Obstacle::ClientStateMissing { head: client })
    } else if situation.is_client_syncing == Some(false) && lag >= MIN_RESET_LAG {
        Ok(true)
    } else {
        Err(Obstacle::OpNodeAhead { client, op_node })
    }
}

/// Checks that nothing in the cluster contradicts the replay, and returns how much is known.
pub(super) fn assess_cluster(situation: &Situation) -> Result<Assurance, Obstacle> {
    let cluster = &situation.cluster;
    if let Some(obstacle) = find_foreign_cluster(cluster) {
        return Err(obstacle);
    }
    if cluster.is_forked || situation.has_other_branch {
        return Err(Obstacle::ChainForked);
    }
    if let Some(server) = cluster
        .servers
        .iter()
        .find(|server| server.publishes_outside_raft)
    {
        return Err(Obstacle::OtherSequencer {
            server: server.name.clone(),
        });
    }
    if let Some(producer) = &cluster.producer {
        return assess_producer(situation, producer);
    }

    // A leader would start on Raft's head, and so abandon any later block.
    if let Some(later_block) = find_later_block(situation) {
        return Err(later_block);
    }
    Ok(find_doubt(cluster).map_or(Assurance::IdleCluster, Assurance::Doubt))
}

/// Returns the obstacle for a members file whose URLs lead to another cluster.
fn find_foreign_cluster(cluster: &Survey) -> Option<Obstacle> {
    cluster
        .foreign_cluster
        .clone()
        .map(Obstacle::ForeignCluster)
}

/// Checks that the leader produces the branch that is replayed. It may not have imported Raft's head
/// yet, because it commits a block first.
fn assess_producer(situation: &Situation, producer: &Producer) -> Result<Assurance, Obstacle> {
    let head = &situation.raft_head;
    let is_same_branch = match (producer.head_hash, producer.parent_hash) {
        (Some(hash), _) => hash == head.hash,
        (None, Some(hash)) => hash == head.parent_hash,
        (None, None) => {
            return Ok(Assurance::Doubt(Obstacle::OpNodeUnknown {
                server: producer.name.clone(),
            }));
        }
    };
    if !is_same_branch {
        return Err(Obstacle::ChainForked);
    }
    // If the leader bypasses Raft, a replay lifts this op-node to a head that is out of date, and
    // so lets it start there.
    if !situation.has_log_grown
        && let Some(later_block) = find_later_block(situation)
    {
        return Ok(Assurance::Doubt(later_block));
    }
    Ok(Assurance::CatchUp)
}

/// Returns the obstacle for a server that has a block above Raft's head.
fn find_later_block(situation: &Situation) -> Option<Obstacle> {
    let head = situation.raft_head.number;
    let own_head = situation.op_node_head();
    let server = if own_head.is_some_and(|own_head| own_head.number > head) {
        "this op-node".to_owned()
    } else {
        let mut servers = situation.cluster.servers.iter();
        let server = servers.find(|server| server.has_later_block == Some(true))?;
        server.name.clone()
    };
    Some(Obstacle::LaterBlock { server, head })
}

/// Returns the sign that an operator has taken over a cluster whose leader produces no blocks.
/// The pause of a nonvoter is no such sign, because a standby site may always be paused.
pub(super) fn find_intervention(cluster: &Survey) -> Option<Obstacle> {
    if cluster.producer.is_some() {
        return None;
    }
    cluster.servers.iter().find_map(|server| {
        let name = server.name.clone();
        if server.has_override {
            Some(Obstacle::LeaderOverride { server: name })
        } else if server.is_voter && server.is_paused {
            Some(Obstacle::ConductorPaused { server: name })
        } else {
            None
        }
    })
}

/// Returns the reason why not all members can be seen, if there is one. Nonvoters count too,
/// because a standby site can consist of them, and can take over with an override.
pub(super) fn find_unseen_member(cluster: &Survey) -> Option<Obstacle> {
    let mut members = cluster
        .servers
        .iter()
        .filter(|server| server.is_member)
        .peekable();
    if members.peek().is_none() {
        return Some(Obstacle::MembersUnknown);
    }
    let member = members.find(|member| !member.is_confirmed)?;
    let server = member.name.clone();
    if member.is_unmanaged {
        Some(Obstacle::MemberUnmanaged { server })
    } else {
        Some(Obstacle::MemberUnreachable { server })
    }
}

/// Returns the first reason why a cluster without a producing leader may not be idle. A host that
/// continues with an override behind a broken link looks exactly like a host that is off.
pub(super) fn find_doubt(cluster: &Survey) -> Option<Obstacle> {
    let doubt = find_foreign_cluster(cluster)
        .or_else(|| find_intervention(cluster))
        .or_else(|| find_unseen_member(cluster));
    if doubt.is_some() {
        return doubt;
    }
    cluster.servers.iter().find_map(|server| {
        let name = server.name.clone();
        if server.is_sequencing {
            Some(Obstacle::OtherSequencer { server: name })
        } else if server.is_member && server.has_later_block.is_none() {
            Some(Obstacle::OpNodeUnknown { server: name })
        } else {
            None
        }
    })
}
