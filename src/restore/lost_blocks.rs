//! The final safety check of a restore: every block that was seen must be kept (GUARD-004).
//!
//! The check compares only blocks, so it holds across regenerated, recovered and renamed clusters.
//! It never concludes from a higher term that a block was not committed. An earlier restore may
//! have forked the history, and both branches can then have committed entries at the same index.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};

use super::current_state::{ChainTip, CurrentCluster, CurrentServer};
use crate::payload::{Ancestry, Head, Relation};
use crate::raft::Index;
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::state::entries::{self, Entries, block_head};

/// The effect of a restore on a block, from the best case to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum BlockOutcome {
    Kept,
    /// The restored unsafe head is higher, but the blocks in between are in no log.
    Unknown,
    Lost,
}

/// Blocks of one branch that the restore would discard.
struct LostBranch<'a> {
    tip: ChainTip,
    /// The unsafe head that takes their place.
    restored_head: Option<Head>,
    servers: BTreeSet<&'a str>,
}

/// Returns an error for each branch of the replaced servers and of `peers` that the `restored`
/// servers lack, and a note if a block could not be checked.
pub(super) fn check_blocks_kept(
    current: &CurrentCluster,
    peers: &[CurrentServer],
    restored: &[Node],
) -> Vec<Finding> {
    let mut tips: Vec<(&str, ChainTip)> = Vec::new();
    for server in current.servers.iter().chain(peers) {
        tips.extend(server.tips.iter().map(|tip| (server.name.as_str(), *tip)));
    }
    // The highest block of a branch comes first, so that the lower ones join its finding.
    tips.sort_by_key(|(_, tip)| Reverse(tip.block.number));

    // Reading a restored log again is expensive, and rarely needed.
    let mut ancestry = Cow::Borrowed(&current.ancestry);
    for node in restored {
        if tips
            .iter()
            .any(|(_, tip)| needs_links(tip, node, &ancestry))
        {
            add_links(node, ancestry.to_mut());
        }
    }

    let mut lost: Vec<LostBranch<'_>> = Vec::new();
    let mut unchecked = None;
    for (server, tip) in tips {
        match outcome_in_cluster(server, &tip, restored, &ancestry) {
            (BlockOutcome::Kept, _) => {}
            (BlockOutcome::Unknown, _) => {
                unchecked = unchecked.or(Some((server, tip.block.number)));
            }
            (BlockOutcome::Lost, restored_head) => {
                let same_branch = lost.iter_mut().find(|branch| {
                    let relation = ancestry.relation(&tip.block, &branch.tip.block);
                    matches!(relation, Relation::Same | Relation::Ancestor)
                });
                if let Some(branch) = same_branch {
                    branch.servers.insert(server);
                } else {
                    lost.push(LostBranch {
                        tip,
                        restored_head,
                        servers: BTreeSet::from([server]),
                    });
                }
            }
        }
    }

    let mut findings: Vec<Finding> = lost
        .iter()
        .map(|branch| branch.to_finding(&ancestry))
        .collect();
    if let Some((server, number)) = unchecked {
        let message = format!(
            "it was not checked whether the restored unsafe head descends from block {number} of \
             {server}, because no log has the blocks in between"
        );
        findings.push(Finding::note(FindingId::RestoreLosesEntries, message));
    }
    findings
}

/// Returns the outcome of a block of `server`, and the restored unsafe head that decides it.
///
/// Unless the same server keeps the block, a majority of the voters must. The others could
/// otherwise elect a leader that lacks it.
fn outcome_in_cluster(
    server: &str,
    tip: &ChainTip,
    restored: &[Node],
    ancestry: &Ancestry,
) -> (BlockOutcome, Option<Head>) {
    let newest = restored.iter().max_by_key(|node| {
        let (index, term) = node.last();
        (term, index)
    });
    let members = newest
        .and_then(Node::members)
        .map(|latest| latest.configuration)
        .unwrap_or_default();
    let voter_ids: BTreeSet<&str> = members.voters().map(|voter| voter.id.as_str()).collect();
    let has_voter = restored
        .iter()
        .any(|node| voter_ids.contains(node.id.as_str()));

    let mut outcomes = Vec::new();
    for node in restored {
        let outcome = outcome_on_server(tip, node, ancestry);
        let head = node.head.map(|stored| stored.head);
        if outcome == BlockOutcome::Kept && node.id == server {
            return (outcome, head);
        }
        // If the members are unknown, or none of their voters is restored, every server counts.
        if !has_voter || voter_ids.contains(node.id.as_str()) {
            outcomes.push((outcome, head));
        }
    }
    // A majority does at least as well as the server in the middle.
    outcomes.sort_by_key(|(outcome, head)| (*outcome, Reverse(head.map(|head| head.number))));
    outcomes
        .get(outcomes.len() / 2)
        .copied()
        .unwrap_or((BlockOutcome::Lost, None))
}

fn outcome_on_server(tip: &ChainTip, restored: &Node, ancestry: &Ancestry) -> BlockOutcome {
    let head = match restored.head {
        Some(stored) if stored.head.number >= tip.block.number => stored.head,
        _ => return BlockOutcome::Lost,
    };
    match ancestry.relation(&tip.block, &head) {
        Relation::Same | Relation::Ancestor => BlockOutcome::Kept,
        // The restored log continues the current one. A reorg in it is not the restore's doing.
        _ if has_same_entry(restored, tip) => BlockOutcome::Kept,
        Relation::Unknown => BlockOutcome::Unknown,
        Relation::Diverged | Relation::Descendant => BlockOutcome::Lost,
    }
}

/// Returns whether the log of `restored` could show if, or where, its chain leaves that of `tip`.
fn needs_links(tip: &ChainTip, restored: &Node, ancestry: &Ancestry) -> bool {
    match outcome_on_server(tip, restored, ancestry) {
        BlockOutcome::Kept => false,
        BlockOutcome::Unknown => true,
        BlockOutcome::Lost => restored.head.is_some_and(|stored| {
            ancestry.relation(&tip.block, &stored.head) == Relation::Diverged
        }),
    }
}

/// Adds the blocks of a restored server. Its verification has already reported any read error.
fn add_links(restored: &Node, ancestry: &mut Ancestry) {
    if let Some(stored) = restored.head_of_snapshot() {
        ancestry.insert(&stored.head);
    }
    if let Ok(mut log) = Entries::open(&restored.path, Index(0)) {
        while let Ok(Some(entry)) = log.next_log() {
            if let Some(block) = block_head(&entry) {
                ancestry.insert(&block);
            }
        }
    }
}

fn has_same_entry(restored: &Node, tip: &ChainTip) -> bool {
    tip.index
        .is_some_and(|index| matches!(log_contains_block(restored, index, &tip.block), Ok(true)))
}

/// Returns whether the first entry of `node` at or after `index` holds `block`.
pub(super) fn log_contains_block(
    node: &Node,
    index: Index,
    block: &Head,
) -> Result<bool, entries::Error> {
    let mut log = Entries::open(&node.path, index)?.with_single_entry_first_chunk();
    let stored = log.next_log()?.and_then(|entry| block_head(&entry));
    Ok(stored.is_some_and(|stored| stored.hash == block.hash))
}

impl LostBranch<'_> {
    fn to_finding(&self, ancestry: &Ancestry) -> Finding {
        let tip = &self.tip.block;
        let servers: Vec<&str> = self.servers.iter().copied().collect();
        let names = servers.join(", ");
        let loss = match &self.restored_head {
            None => format!(
                "every block up to {} of {names}, and leaves no unsafe head",
                tip.number
            ),
            Some(head) if ancestry.relation(tip, head) == Relation::Diverged => format!(
                "{} ({}) of {names}, and moves the unsafe head to block {} ({}) of another branch",
                describe_range(first_diverged_number(tip, head, ancestry), tip.number),
                tip.hash,
                head.number,
                head.hash
            ),
            Some(head) => format!(
                "{} of {names}, and lowers the unsafe head to block {}",
                describe_range(head.number.saturating_add(1), tip.number),
                head.number
            ),
        };
        let message = format!(
            "the restore discards {loss}. A sequencer whose execution client has a discarded \
             block cannot start"
        );
        let mut finding = Finding::error(FindingId::RestoreLosesEntries, message);
        if self.tip.index.is_none() {
            finding =
                finding.hint("the highest block is in corrupt state. Run `salvage` to extract it");
        }
        match servers.as_slice() {
            [only] => finding.in_node(only),
            _ => finding,
        }
    }
}

/// Returns the lowest number at which the chains of two blocks are known to differ.
fn first_diverged_number(tip: &Head, other: &Head, ancestry: &Ancestry) -> u64 {
    let other_chain: HashMap<_, _> = ancestry
        .chain(other.into())
        .map(|block| (block.number, block.hash))
        .collect();
    ancestry
        .chain(tip.into())
        .filter(|block| {
            other_chain
                .get(&block.number)
                .is_some_and(|hash| *hash != block.hash)
        })
        .last()
        .map_or(tip.number, |block| block.number)
}

fn describe_range(first: u64, last: u64) -> String {
    if first == last {
        format!("block {last}")
    } else {
        format!("blocks {first} to {last}")
    }
}
