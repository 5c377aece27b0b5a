//! The final safety check of `restore` and `generate --force`: every block that was seen must be kept
//! (GUARD-004).
//!
//! The check compares only blocks, so it holds across regenerated, recovered and renamed clusters.
//! It never concludes from a higher term that a block was not committed. An earlier restore may
//! have forked the history, and both branches can then have committed entries at the same index.
//!
//! Blocks in corrupt databases count too. A higher block with an earlier timestamp belongs to
//! another chain. If the new head has a higher number and a later timestamp, but no log has the
//! blocks in between, the two heads cannot be compared. The finding is then only a note, unless the
//! current state is known to belong to another cluster.
//!
//! If one server is restored, a block on another branch of another server in the same directory is
//! reported even if it was only proposed.

mod current_server;

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeSet;

use current_server::ChainTip;
pub(crate) use current_server::CurrentServer;

use crate::payload::{Ancestry, Fate, Head};
use crate::raft::Index;
use crate::report::{Finding, FindingId};
use crate::state::entries::{self, Entries, block_head};
use crate::state::{Node, members_of};

/// The state that takes the place of the current one.
#[derive(Clone, Copy)]
pub(crate) enum NewState<'a> {
    /// The servers of a backup or of an undo point, which each have their own log.
    Restored(&'a [Node]),
    /// Generated servers, which all have this unsafe head and no other block.
    Generated(&'a Head),
}

impl<'a> NewState<'a> {
    fn restored_nodes(self) -> &'a [Node] {
        match self {
            NewState::Restored(nodes) => nodes,
            NewState::Generated(_) => &[],
        }
    }

    /// Returns the subject of a sentence about the replacement.
    fn subject(self) -> &'static str {
        match self {
            NewState::Restored(_) => "the restore",
            NewState::Generated(_) => "the generated state",
        }
    }
}

/// The result of [`check_blocks_kept`].
pub(crate) struct BlockCheck {
    /// An error for each discarded branch, and a note if a block could not be checked.
    pub(crate) findings: Vec<Finding>,
    /// The worst fate of any block.
    pub(crate) fate: Fate,
}

/// Blocks of one branch that the new state would discard.
struct LostBranch<'a> {
    tip: ChainTip,
    /// The unsafe head that takes their place.
    restored_head: Option<Head>,
    servers: BTreeSet<&'a str>,
    /// Whether `tip` is only a lower bound, because a log ends in entries of an unknown format.
    is_tip_lower_bound: bool,
}

/// Checks that `new_state` keeps the blocks of all `servers`, whose links are in `ancestry`.
///
/// `is_foreign` selects the servers of another cluster than the backup's. Their blocks count as
/// discarded unless the restored head provably descends from them.
pub(crate) fn check_blocks_kept(
    servers: &[&CurrentServer],
    ancestry: &Ancestry,
    new_state: NewState<'_>,
    is_foreign: impl Fn(&CurrentServer) -> bool,
) -> BlockCheck {
    let mut tips: Vec<(&CurrentServer, ChainTip)> = Vec::new();
    for &server in servers {
        tips.extend(server.tips.iter().map(|tip| (server, *tip)));
    }
    // The highest block of a branch comes first, so that the lower ones join its finding.
    tips.sort_by_key(|(_, tip)| Reverse(tip.block.number));

    // Reading a restored log again is expensive, and rarely needed.
    let mut ancestry = Cow::Borrowed(ancestry);
    for node in new_state.restored_nodes() {
        if tips
            .iter()
            .any(|(_, tip)| needs_links(tip, node, &ancestry))
        {
            add_links(node, ancestry.to_mut());
        }
    }

    let mut lost: Vec<LostBranch<'_>> = Vec::new();
    let mut unchecked = None;
    let mut worst = Fate::Kept;
    for (server, tip) in tips {
        let name = server.name.as_str();
        let (mut fate, restored_head) = match new_state {
            NewState::Restored(nodes) => fate_in_cluster(name, &tip, nodes, &ancestry),
            NewState::Generated(head) => (ancestry.fate(&tip.block, head), Some(*head)),
        };
        if fate == Fate::Unknown && is_foreign(server) {
            fate = Fate::OtherChain;
        }
        worst = worst.max(fate);
        if fate == Fate::Unknown {
            unchecked = unchecked.or(Some((name, tip.block.number)));
        }
        if !fate.is_discarded() {
            continue;
        }
        let same_branch = lost
            .iter_mut()
            .find(|branch| ancestry.fate(&tip.block, &branch.tip.block) == Fate::Kept);
        let is_tip_lower_bound = server.has_unknown_head();
        match same_branch {
            Some(branch) => {
                branch.servers.insert(name);
                branch.is_tip_lower_bound |= is_tip_lower_bound;
            }
            None => lost.push(LostBranch {
                tip,
                restored_head,
                servers: BTreeSet::from([name]),
                is_tip_lower_bound,
            }),
        }
    }

    let mut findings: Vec<Finding> = lost
        .iter()
        .map(|branch| branch.to_finding(&ancestry, new_state))
        .collect();
    if let Some((server, number)) = unchecked {
        let message = format!(
            "it was not checked whether the new unsafe head descends from block {number} of \
             {server}, because no log has the blocks in between"
        );
        findings.push(Finding::note(FindingId::RestoreLosesEntries, message));
    }
    BlockCheck {
        findings,
        fate: worst,
    }
}

/// Returns the fate of a block of `server`, and the restored unsafe head that decides it.
///
/// Unless the same server keeps the block, a majority of the voters must. The others could
/// otherwise elect a leader that lacks it. For example, restored heads of 8, 8 and 9 keep block 9
/// of the third server, which may never have been committed, but not block 9 of the first.
///
/// The rule cannot tell whether a block was committed, so it also reports the loss of a mere
/// proposal. Voters that are not restored are left out of the majority.
fn fate_in_cluster(
    server: &str,
    tip: &ChainTip,
    restored: &[Node],
    ancestry: &Ancestry,
) -> (Fate, Option<Head>) {
    let members = members_of(restored);
    let voter_ids: BTreeSet<&str> = members.voters().map(|voter| voter.id.as_str()).collect();
    let has_voter = restored
        .iter()
        .any(|node| voter_ids.contains(node.id.as_str()));

    let mut fates = Vec::new();
    for node in restored {
        let fate = fate_on_server(tip, node, ancestry);
        let head = node.head.map(|stored| stored.head);
        if fate == Fate::Kept && node.id == server {
            return (fate, head);
        }
        // If the members are unknown, or none of their voters is restored, every server counts.
        if !has_voter || voter_ids.contains(node.id.as_str()) {
            fates.push((fate, head));
        }
    }
    // A majority does at least as well as the server in the middle.
    fates.sort_by_key(|(fate, head)| (*fate, Reverse(head.map(|head| head.number))));
    fates
        .get(fates.len() / 2)
        .copied()
        .unwrap_or((Fate::Above, None))
}

fn fate_on_server(tip: &ChainTip, restored: &Node, ancestry: &Ancestry) -> Fate {
    let Some(stored) = restored.head else {
        return Fate::Above;
    };
    let fate = ancestry.fate(&tip.block, &stored.head);
    // The restored log continues the current one. A reorg in it is not the restore's doing.
    if fate != Fate::Kept && stored.head.number >= tip.block.number && has_same_entry(restored, tip)
    {
        return Fate::Kept;
    }
    fate
}

/// Returns whether the log of `restored` could show if, or where, its chain leaves that of `tip`.
fn needs_links(tip: &ChainTip, restored: &Node, ancestry: &Ancestry) -> bool {
    matches!(
        fate_on_server(tip, restored, ancestry),
        Fate::Unknown | Fate::OtherBranch
    )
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
pub(crate) fn log_contains_block(
    node: &Node,
    index: Index,
    block: &Head,
) -> Result<bool, entries::Error> {
    let mut log = Entries::open(&node.path, index)?.with_single_entry_first_chunk();
    let stored = log.next_log()?.and_then(|entry| block_head(&entry));
    Ok(stored.is_some_and(|stored| stored.hash == block.hash))
}

impl LostBranch<'_> {
    /// Describes what the new state does to the branch, as the predicate of a sentence.
    fn describe_loss(&self, ancestry: &Ancestry, restored: &[Node]) -> String {
        let tip = &self.tip.block;
        let is_restored_head_unknown = restored.iter().any(|node| {
            node.has_unknown_head() && node.head.map(|stored| stored.head) == self.restored_head
        });
        if is_restored_head_unknown {
            let bound = if self.is_tip_lower_bound {
                "at least "
            } else {
                ""
            };
            let restored_bound = self.restored_head.map_or_else(String::new, |head| {
                format!(" (at least block {})", head.number)
            });
            return format!(
                "may discard blocks. The current unsafe head is {bound}block {}, and the restored \
                 one is unknown{restored_bound}",
                tip.number
            );
        }
        let later = if self.is_tip_lower_bound {
            " and any later blocks in an unknown format"
        } else {
            ""
        };
        match &self.restored_head {
            None => format!(
                "discards every block up to {}{later}, and leaves no unsafe head",
                tip.number
            ),
            Some(head) => format!(
                "discards {}{later}, and sets the unsafe head to block {}",
                ancestry.describe_discarded(tip.into(), head.into()),
                head.number
            ),
        }
    }

    fn to_finding(&self, ancestry: &Ancestry, new_state: NewState<'_>) -> Finding {
        let servers: Vec<&str> = self.servers.iter().copied().collect();
        let names = servers.join(", ");
        let loss = self.describe_loss(ancestry, new_state.restored_nodes());
        let subject = new_state.subject();
        let message = format!(
            "on {names}, {subject} {loss}. A sequencer whose execution client has a discarded \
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
