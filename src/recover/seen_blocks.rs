//! The blocks that a recovery has seen, and the final check that none is discarded silently.
//!
//! The check does not know how the head was chosen. It compares the head with the newest block of
//! every input, including copies and corrupt state. [`super::client_checks`] does the same for the
//! clients.

use std::collections::HashMap;

use super::clients::ObservedClient;
use super::input::{Input, LoggedBlock};
use super::quorum_coverage::Coverage;
use super::source_server::SourceServer;
use crate::payload::{Ancestry, BlockRef, Hash, Relation};
use crate::raft::Index;
use crate::report::{Finding, FindingId, Severity};
use crate::state::TERM_DISTANCE;

/// The outcome for a block if the chain continues from a head.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Kept,
    /// The block is discarded, because it is higher than the head.
    Above,
    /// The block is discarded, because the head is on another branch.
    OtherBranch,
    /// The block is lower than the head, and the blocks in between are missing.
    Unknown,
}

pub(super) fn fate(ancestry: &Ancestry, block: BlockRef, head: BlockRef) -> Fate {
    match ancestry.relation(block, head) {
        Relation::Same | Relation::Ancestor => Fate::Kept,
        Relation::Diverged => Fate::OtherBranch,
        Relation::Unknown if block.number < head.number => Fate::Unknown,
        Relation::Descendant | Relation::Unknown => Fate::Above,
    }
}

/// Names the blocks up to `tip` that `head` discards, as in "blocks 105 to 110 (0x...)".
pub(super) fn describe_discarded(ancestry: &Ancestry, tip: BlockRef, head: BlockRef) -> String {
    let kept: HashMap<u64, Hash> = ancestry
        .chain(head)
        .map(|block| (block.number, block.hash))
        .collect();
    let mut first = tip;
    let mut has_common_block = false;
    for block in ancestry.chain(tip) {
        if kept.get(&block.number) == Some(&block.hash) {
            has_common_block = true;
            break;
        }
        first = block;
    }

    let last = format!("{} ({})", tip.number, tip.hash);
    if fate(ancestry, tip, head) != Fate::OtherBranch {
        return match head.number.saturating_add(1) {
            next if next == tip.number => format!("block {last}"),
            next => format!("blocks {next} to {last}"),
        };
    }
    if !has_common_block {
        return format!("another branch that ends in block {last}");
    }
    if first.number == tip.number {
        return format!("block {last} of another branch");
    }
    format!(
        "blocks {} ({}) to {last} of another branch",
        first.number, first.hash
    )
}

/// The highest or the last block of an input, if the source server's log does not account for it.
pub(super) struct OtherTip<'a> {
    pub(super) input: &'a Input,
    pub(super) block: LoggedBlock,
    /// The encoded block, if it is readable and matches its hash.
    pub(super) payload: Option<Vec<u8>>,
    /// Whether Raft's rules prove that the block was never committed.
    pub(super) is_uncommitted: bool,
}

/// All blocks of the inputs and the clients.
pub(super) struct SeenBlocks<'a> {
    pub(super) source: SourceServer<'a>,
    pub(super) other_tips: Vec<OtherTip<'a>>,
    /// The blocks that were found in corrupt logs, and cannot be read from them.
    hidden_tips: Vec<(&'a Input, BlockRef)>,
    has_quorum: bool,
    pub(super) clients: &'a [ObservedClient],
    pub(super) ancestry: Ancestry,
}

impl<'a> SeenBlocks<'a> {
    pub(super) fn new(
        source: SourceServer<'a>,
        inputs: &'a [Input],
        clients: &'a [ObservedClient],
        coverage: &Coverage,
    ) -> SeenBlocks<'a> {
        // Later links replace earlier ones, so a corrupt input cannot change the source's chain.
        let mut ancestry = Ancestry::default();
        for input in inputs.iter().chain([source.input]) {
            for block in &input.recent_blocks {
                ancestry.insert(*block);
            }
        }
        for client in clients {
            ancestry.insert_branch(client.blocks());
        }

        let mut other_tips = Vec::new();
        let source_blocks = &source.input.recent_blocks;
        let tips = inputs.iter().flat_map(|input| {
            input
                .tip()
                .into_iter()
                .chain(input.last_block_if_not_tip())
                .map(move |block| (input, block))
        });
        for (input, block) in tips {
            // If the source's log has replaced this block, the cluster has abandoned it already.
            if source_blocks
                .iter()
                .rev()
                .any(|own| own.is_same_entry(&block) && own.hash == block.hash)
            {
                continue;
            }
            let payload = input.read_valid_head(block);
            let is_corrupt_duplicate =
                payload.is_none() && source_blocks.iter().any(|own| own.is_same_entry(&block));
            if !is_corrupt_duplicate {
                other_tips.push(OtherTip {
                    input,
                    block,
                    payload,
                    is_uncommitted: coverage.covered
                        && was_overwritten(input, block, &source, &ancestry),
                });
            }
        }
        SeenBlocks {
            source,
            other_tips,
            hidden_tips: inputs
                .iter()
                .filter_map(|input| Some((input, input.hidden_tip?)))
                .collect(),
            has_quorum: coverage.covered,
            clients,
            ancestry,
        }
    }

    /// Returns whether `head` provably keeps the source server's head, and discards no other block
    /// that may be committed.
    pub(super) fn are_kept_by(&self, head: BlockRef) -> bool {
        let mut published = self.clients.iter().flat_map(ObservedClient::blocks);
        !published.any(|block| self.is_discarded(block, head))
            && self
                .check_kept_by(head)
                .iter()
                .all(|finding| finding.severity < Severity::Warning)
    }

    fn is_discarded(&self, block: BlockRef, head: BlockRef) -> bool {
        matches!(
            fate(&self.ancestry, block, head),
            Fate::Above | Fate::OtherBranch
        )
    }

    /// Returns whether `block` is the source server's head or provably continues it. Any block
    /// continues a log that has none.
    pub(super) fn keeps_source_head(&self, block: BlockRef) -> bool {
        self.source
            .input
            .tip()
            .is_none_or(|tip| fate(&self.ancestry, tip.into(), block) == Fate::Kept)
    }

    /// Returns the index of the first block after `head`, if the source's log continues beyond it.
    ///
    /// The execution clients can then replay those blocks, and the head need not be lowered.
    pub(super) fn first_replayable_index(&self, head: BlockRef) -> Option<Index> {
        let input = self.source.input;
        if self.ancestry.relation(head, input.tip()?) != Relation::Ancestor {
            return None;
        }
        let mut in_log = input
            .recent_blocks
            .iter()
            .filter(|block| !block.in_snapshot);
        Some(in_log.find(|block| block.parent_hash == head.hash)?.index)
    }

    /// Names every stored block that `head` does not keep. That is an error (RECOVER-003) unless
    /// the block was never committed (RECOVER-017), or the relation is unknown (RECOVER-018).
    pub(super) fn check_kept_by(&self, head: BlockRef) -> Vec<Finding> {
        let mut findings = Vec::from_iter(self.check_source_head(head));
        for tip in &self.other_tips {
            let block = tip.block.into();
            let path = tip.input.path.display();
            let finding = match fate(&self.ancestry, block, head) {
                Fate::Kept => continue,
                Fate::Unknown => {
                    let message = format!(
                        "block {} in {path} was not compared with the planned head, because no \
                         input has the blocks in between",
                        tip.block.number
                    );
                    Finding::note(FindingId::RecoveryNotChecked, message)
                }
                Fate::Above | Fate::OtherBranch if tip.is_uncommitted => {
                    let message = format!(
                        "the plan discards {}, which was never committed",
                        describe_discarded(&self.ancestry, block, head)
                    );
                    Finding::note(FindingId::RecoveryDiscardsUncommittedBlock, message)
                }
                Fate::Above | Fate::OtherBranch => {
                    let message = format!(
                        "the plan continues from block {}, and discards {} in {path}, which may \
                         have been committed",
                        head.number,
                        describe_discarded(&self.ancestry, block, head)
                    );
                    let hint = "check which branch the execution clients have. To keep this one, \
                                pass such a client as a bare --execution-rpc URL, or plan from this \
                                input alone. Allow this check only if the blocks were abandoned";
                    Finding::error(FindingId::RecoveryChangesHead, message).hint(hint)
                }
            };
            findings.push(finding.in_node(&tip.input.facts.id));
        }
        for &(input, block) in &self.hidden_tips {
            if self.is_discarded(block, head) {
                findings.push(
                    self.hidden_tip_finding(block, head)
                        .in_node(&input.facts.id),
                );
            }
        }
        findings
    }

    /// Names the discarded blocks of a corrupt log. Their terms are unknown, but a quorum proves
    /// that a single block which it lacks was never committed.
    fn hidden_tip_finding(&self, block: BlockRef, head: BlockRef) -> Finding {
        let message = format!(
            "the plan discards {} in the corrupt part of this server's log",
            describe_discarded(&self.ancestry, block, head)
        );
        let is_single_proposal = self.source.input.tip().is_some_and(|stored| {
            let chain = self.ancestry.chain(block).take(2);
            chain
                .filter(|link| self.is_discarded(*link, stored.into()))
                .count()
                == 1
        });
        if self.has_quorum && is_single_proposal {
            return Finding::note(FindingId::RecoveryDiscardsUncommittedBlock, message);
        }
        Finding::error(FindingId::RecoveryChangesHead, message).hint(
            "run `salvage` on this server and add its output to the inputs, or pass an execution \
             client that has these blocks",
        )
    }

    /// Names the source's last block if it is on another branch than the highest, which `head`
    /// keeps. That is only a warning, because op-conductor ignores such a block too.
    /// (op-conductor consensus/raft_fsm.go Apply)
    fn check_last_source_block(&self, head: BlockRef) -> Option<Finding> {
        let last = BlockRef::from(self.source.input.last_block_if_not_tip()?);
        if fate(&self.ancestry, last, head) != Fate::OtherBranch {
            return None;
        }
        let message = format!(
            "the plan discards {}, which server {} stored after its highest block",
            describe_discarded(&self.ancestry, last, head),
            self.source.id()
        );
        let hint = "if the execution clients have that block, pass --head last";
        Some(Finding::warning(FindingId::RecoveryChangesHead, message).hint(hint))
    }

    fn check_source_head(&self, head: BlockRef) -> Option<Finding> {
        let stored: BlockRef = self.source.input.tip()?.into();
        let hint = match fate(&self.ancestry, stored, head) {
            Fate::Kept => return self.check_last_source_block(head),
            Fate::Unknown => {
                let message = format!(
                    "cannot check that the planned block {} continues the stored block {}, because \
                     the blocks in between are missing",
                    head.number, stored.number
                );
                let hint = format!(
                    "check that block {} of the execution clients is {}",
                    stored.number, stored.hash
                );
                return Some(Finding::warning(FindingId::RecoveryNotChecked, message).hint(hint));
            }
            Fate::OtherBranch => "execution clients on the planned branch cannot reach the stored \
                                  head. If that branch is canonical, such as after a reorg, allow \
                                  this check to discard the stored blocks"
                .to_owned(),
            Fate::Above => match self.first_replayable_index(head) {
                Some(index) => format!(
                    "replay the blocks: read each with `log {index} --payload` and so on, and send \
                     it to every op-node with admin_postUnsafePayload. op-conductor sends the last \
                     block itself"
                ),
                None => "first roll back every execution client to the planned block or its \
                         parent. To keep the source server's head, do not pass another head"
                    .to_owned(),
            },
        };
        let message = format!(
            "the plan continues from block {}, and discards {} from the source server {}",
            head.number,
            describe_discarded(&self.ancestry, stored, head),
            self.source.id()
        );
        Some(Finding::error(FindingId::RecoveryChangesHead, message).hint(hint))
    }
}

/// Returns whether `block` is the last proposal of a leader, which the source's later leader did
/// not have. If the inputs cover a quorum, such a block was never committed.
fn was_overwritten(
    input: &Input,
    block: LoggedBlock,
    source: &SourceServer<'_>,
    ancestry: &Ancestry,
) -> bool {
    let source_blocks = &source.input.recent_blocks;
    let is_proposal = input.facts.has_been_used()
        && input
            .facts
            .snapshot
            .is_none_or(|snapshot| snapshot.index < block.index);
    if !is_proposal || block.term >= source.term {
        return false;
    }

    // op-node builds a block only after its parent is committed, so a longer tail contradicts the
    // quorum. (op-node/rollup/sequencing/sequencer.go onBuildSealed) A parent that compaction has
    // cut off from the head contradicts nothing.
    let parent = ancestry.chain(block.into()).nth(1);
    let is_only_lost_block = parent
        .zip(source.input.tip())
        .is_some_and(|(parent, head)| {
            matches!(
                fate(ancestry, parent, head.into()),
                Fate::Kept | Fate::Unknown
            )
        });

    // Terms order entries only within one history. A recovery starts another history at a distant
    // term, and state that was generated again has other blocks in the same terms.
    let shares_parent_entry = input
        .recent_blocks
        .iter()
        .rfind(|parent| parent.hash == block.parent_hash)
        .is_some_and(|parent| source_blocks.contains(parent));
    let is_same_history = (shares_parent_entry || source.term.0 - block.term.0 < TERM_DISTANCE)
        && !source_blocks
            .iter()
            .any(|own| own.term == block.term && own.index >= block.index);
    is_only_lost_block && is_same_history
}
