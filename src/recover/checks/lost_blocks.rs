//! The final check of a recovery plan: no block that was seen is discarded silently.
//!
//! The check does not know how the head was chosen. It compares the head with the newest block of
//! every input, including copies and corrupt state. [`super::client_checks`] does the same for the
//! clients. It also tests the source server against those blocks, whether or not the inputs were
//! classified as a quorum.
//!
//! A discarded block is an error even if the planned head has the same number. It is only a warning
//! if the plan keeps the highest block of the most recent log, but discards that log's last block,
//! which is on another branch. op-conductor also ignored that block, because its number was not
//! higher.

use crate::clients::ObservedClient;
use crate::payload::{BlockRef, Fate, Relation};
use crate::raft::Index;
use crate::recover::choices::head_choice::{OtherTip, SeenBlocks};
use crate::recover::classification::block_lead::{find_block_beyond, lacks_parent_of};
use crate::recover::classification::commitment::Commitment;
use crate::report::{Finding, FindingId, Severity};

const OTHER_CHAIN_HINT: &str = "the chain was reset, or an input belongs to another network. Plan \
                                only from the inputs of the chain to keep, and move the other \
                                directories aside. Allow this check only to discard the other \
                                chain on purpose";

/// Names every stored block that `head` does not keep. That is an error (RECOVER-003) unless
/// the block was never committed (RECOVER-017), or the relation is unknown (RECOVER-018). Also
/// reports if the source server provably lacks a committed block (RECOVER-001).
pub(super) fn check_blocks_kept(seen: &SeenBlocks<'_>, head: BlockRef) -> Vec<Finding> {
    let mut findings = Vec::from_iter(check_source_is_current(seen));
    findings.extend(check_source_head(seen, head));
    for tip in &seen.other_tips {
        let finding = check_other_tip(seen, tip, head);
        findings.extend(finding.map(|finding| finding.in_node(&tip.input.facts.id)));
    }
    for &(input, block) in &seen.hidden_tips {
        if is_discarded(seen, block, head) {
            findings.push(hidden_tip_finding(seen, block, head).in_node(&input.facts.id));
        }
    }
    findings.extend(check_skipped_backups(seen, head));
    findings
}

/// Names the blocks above `head` in a backup that is no input, for example because it is corrupt.
/// A proven quorum shows that a single block beyond its own was never committed.
fn check_skipped_backups(seen: &SeenBlocks<'_>, head: BlockRef) -> Option<Finding> {
    let tips = seen.inputs.iter().flat_map(|input| &input.skipped_tip);
    let tip = tips
        .max_by_key(|tip| tip.number)
        .filter(|tip| tip.number > head.number)?;
    let message = format!(
        "the plan continues from block {}, and discards the blocks up to {} in the skipped backup {}",
        head.number,
        tip.number,
        tip.path.display()
    );
    if seen.has_proven_quorum && !lacks_parent_of(seen.source.input, tip.number) {
        return Some(Finding::note(
            FindingId::RecoveryDiscardsUncommittedBlock,
            message,
        ));
    }
    Some(
        Finding::error(FindingId::RecoveryChangesHead, message).hint(
            "pass an execution client that has these blocks, or another copy of that backup. Allow \
         this check only if the blocks are lost or were abandoned",
        ),
    )
}

/// Refuses a plan whose source server is older than another input (RECOVER-001), whichever head is
/// planned. The cluster may have committed further blocks after that input's highest block.
fn check_source_is_current(seen: &SeenBlocks<'_>) -> Option<Finding> {
    let tip = find_block_beyond(seen.source.input, seen.inputs)?;
    let message = format!(
        "the source server {} ends at block {}, but {} has block {}. The source server lacks \
         committed blocks, as after a rebuild or a rollback, so even later blocks may have been \
         committed",
        seen.source.id(),
        seen.source.input.tip()?.number,
        tip.path.display(),
        tip.number
    );
    let hint = if seen.clients.iter().any(|client| client.latest.is_ok()) {
        "confirm that no other node has a later block than the planned head, and allow this check"
    } else {
        "keep the blocks of the execution clients with --execution-rpc ID=URL,... Then confirm \
         that no other node has a later block, and allow this check"
    };
    Some(Finding::error(FindingId::RecoveryMayLoseEntries, message).hint(hint))
}

fn check_other_tip(seen: &SeenBlocks<'_>, tip: &OtherTip<'_>, head: BlockRef) -> Option<Finding> {
    let path = tip.input.path.display();
    let fate = seen.ancestry.fate(tip.block, head);
    if fate == Fate::Kept {
        return None;
    }
    if fate == Fate::Unknown {
        let message = format!(
            "block {} in {path} was not compared with the planned head, because no input has the \
             blocks in between",
            tip.block.number
        );
        return Some(Finding::note(FindingId::RecoveryNotChecked, message));
    }

    let discarded = seen.ancestry.describe_discarded(tip.block.into(), head);
    Some(match tip.commitment {
        Commitment::Never => Finding::note(
            FindingId::RecoveryDiscardsUncommittedBlock,
            format!("the plan discards {discarded}, which was never committed"),
        ),
        Commitment::Superseded => Finding::note(
            FindingId::RecoveryNotChecked,
            format!(
                "the plan discards {discarded}, which a later leader has replaced. It was not \
                 checked whether it had been committed"
            ),
        ),
        Commitment::Possible => {
            let message = format!(
                "the plan continues from block {}, and discards blocks in {path} that may have \
                 been committed: {discarded}",
                head.number
            );
            let hint = if fate == Fate::OtherChain {
                OTHER_CHAIN_HINT
            } else if !tip.is_valid {
                "this block is corrupt, or newer than this tool. After a hard fork, upgrade \
                 op-conductor-init. Otherwise pass an execution client that has the block as a \
                 bare --execution-rpc URL"
            } else {
                "check which branch the execution clients have. To keep this one, pass such a \
                 client as a bare --execution-rpc URL, or its last block as --unsafe-head FILE. \
                 Allow this check only if the blocks were abandoned"
            };
            Finding::error(FindingId::RecoveryChangesHead, message).hint(hint)
        }
    })
}

/// Returns whether the source server is current, and `head` provably keeps its head and discards no
/// other block that may be committed.
pub(crate) fn keeps_all_blocks(seen: &SeenBlocks<'_>, head: BlockRef) -> bool {
    let mut published = seen
        .clients
        .iter()
        .flat_map(ObservedClient::reported_blocks);
    !published.any(|block| is_discarded(seen, block, head))
        && check_blocks_kept(seen, head)
            .iter()
            .all(|finding| finding.severity < Severity::Warning)
}

fn is_discarded(seen: &SeenBlocks<'_>, block: BlockRef, head: BlockRef) -> bool {
    seen.ancestry.fate(block, head).is_discarded()
}

/// Returns the index of the first block after `head`, if the source's log continues beyond it.
///
/// The execution clients can then replay those blocks, and the head need not be lowered.
pub(crate) fn first_replayable_index(seen: &SeenBlocks<'_>, head: BlockRef) -> Option<Index> {
    let input = seen.source.input;
    if seen.ancestry.relation(head, input.tip()?) != Relation::Ancestor {
        return None;
    }
    let mut in_log = input
        .recent_blocks
        .iter()
        .filter(|block| !block.in_snapshot);
    Some(in_log.find(|block| block.parent_hash == head.hash)?.index)
}

/// Names the discarded blocks of a corrupt log. Their terms are unknown, but a quorum proves
/// that a single block which it lacks was never committed.
fn hidden_tip_finding(seen: &SeenBlocks<'_>, block: BlockRef, head: BlockRef) -> Finding {
    let message = format!(
        "the plan discards {} in the corrupt part of this server's log",
        seen.ancestry.describe_discarded(block, head)
    );
    // op-node builds a block only after its parent is committed. If the source lacks two blocks,
    // the first of them was committed, whatever the quorum shows.
    let is_single_proposal = seen.source.input.tip().is_some_and(|stored| {
        let chain = seen.ancestry.chain(block).take(2);
        chain
            .filter(|link| is_discarded(seen, *link, stored.into()))
            .count()
            == 1
    });
    if seen.has_proven_quorum && is_single_proposal {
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
fn check_last_source_block(seen: &SeenBlocks<'_>, head: BlockRef) -> Option<Finding> {
    let last = BlockRef::from(seen.source.input.last_block_if_not_tip()?);
    if seen.ancestry.fate(last, head) != Fate::OtherBranch {
        return None;
    }
    let message = format!(
        "the plan discards {}, which server {} stored after its highest block",
        seen.ancestry.describe_discarded(last, head),
        seen.source.id()
    );
    let hint = "if the execution clients have that block, pass --head last";
    Some(Finding::warning(FindingId::RecoveryChangesHead, message).hint(hint))
}

/// Reports the blocks of the source server that `head` does not keep. The two heads can differ if
/// the planned one comes from a client, a file or another input.
///
/// For example, the source's log ends at block 100. A head at block 98, or on another branch,
/// discards stored blocks, which is an error. If the head is block 150, and neither an input nor a
/// client links it to block 100, a fork in between cannot be seen. The plan then only gets a
/// warning.
fn check_source_head(seen: &SeenBlocks<'_>, head: BlockRef) -> Option<Finding> {
    let stored: BlockRef = seen.source.input.tip()?.into();
    let hint = match seen.ancestry.fate(stored, head) {
        Fate::Kept => return check_last_source_block(seen, head),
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
        Fate::OtherChain => OTHER_CHAIN_HINT,
        Fate::OtherBranch => {
            "execution clients on the planned branch cannot reach the stored head. If that branch \
             is canonical, such as after a reorg, allow this check to discard the stored blocks"
        }
        Fate::Above if first_replayable_index(seen, head).is_some() => {
            "send these blocks to the execution clients with `replay`, instead of discarding them"
        }
        Fate::Above => {
            "first roll back every execution client to the planned block or its parent. To keep \
             the source server's head, do not pass another head"
        }
    };
    let message = format!(
        "the plan continues from block {}, and discards what the source server {} has: {}",
        head.number,
        seen.source.id(),
        seen.ancestry.describe_discarded(stored, head)
    );
    Some(Finding::error(FindingId::RecoveryChangesHead, message).hint(hint))
}
