//! Compares the inputs with each other to find servers whose state was rolled back.
//!
//! Such a server may have lost entries that it acknowledged, so it cannot count toward the quorum.

use std::collections::{BTreeMap, BTreeSet};

use super::Error;
use super::facts::{Damage, History, Position, ServerFacts};
use super::input::{Input, Origin};
use crate::payload::Hash;
use crate::raft::{Index, Term};
use crate::report::FindingId;
use crate::state::StateDir;
use crate::verify;

/// A server that must once have had newer state than it has now.
struct Rollback {
    server_id: String,
    evidence: String,
}

/// Records the evidence for each server that the other inputs show to be rolled back. A server that
/// already has evidence keeps it.
///
/// # Errors
/// Fails if the directories belong to two clusters.
pub(super) fn mark_rolled_back(inputs: &mut [Input]) -> Result<(), Error> {
    mark_corrupt_heads(inputs);
    let mut rollbacks = compare_directories(inputs)?;
    // Collected facts have no log, so these checks use only what `recover collect` records.
    rollbacks.extend(voters_lacking_leader_term(inputs));
    rollbacks.extend(voters_lacking_snapshot_entry(inputs));
    rollbacks.extend(voters_lacking_committed_block(inputs));
    rollbacks.extend(servers_with_conflicting_blocks(inputs));

    for Rollback {
        server_id,
        evidence,
    } in rollbacks
    {
        for input in inputs.iter_mut() {
            if is_restart_state(input) && input.facts.id == server_id {
                input.facts.mark_rolled_back(&evidence);
            }
        }
    }
    Ok(())
}

/// Marks an input as corrupt if its head fails its hash, and another input has a different version
/// of that entry. The conflict would otherwise discredit the intact servers too.
///
/// A wrong hash alone proves nothing, because the block may belong to an unknown hard fork.
fn mark_corrupt_heads(inputs: &mut [Input]) {
    for position in 0..inputs.len() {
        let input = &inputs[position];
        let Some(tip) = input.tip().filter(|tip| !tip.in_snapshot) else {
            continue;
        };
        let mut all_blocks = inputs.iter().flat_map(|other| &other.recent_blocks);
        if input.read_valid_head(tip).is_none()
            && all_blocks
                .any(|other| !other.in_snapshot && other.is_same_entry(&tip) && *other != tip)
        {
            inputs[position].facts.corruption_mut().push(Damage {
                id: FindingId::BlockHashMismatch.code().to_owned(),
                message: format!("the block at index {} does not match its hash", tip.index),
            });
        }
    }
}

/// Returns the directory that each stopped server would restart from. If several disks of one
/// server are given, the one with the most up-to-date log is chosen.
fn newest_directories(inputs: &[Input]) -> Vec<StateDir> {
    let mut newest_by_id: BTreeMap<&str, &Input> = BTreeMap::new();
    for input in inputs {
        let has_corrupt_head = input.facts.has_corruption(FindingId::BlockHashMismatch);
        if !is_restart_state(input) || input.origin != Origin::Directory || has_corrupt_head {
            continue;
        }
        let newest = newest_by_id.entry(&input.facts.id).or_insert(input);
        // The hash breaks ties, so that the order of the arguments does not matter.
        if (input.facts.last_log_id(), &input.facts.sha256)
            > (newest.facts.last_log_id(), &newest.facts.sha256)
        {
            *newest = input;
        }
    }
    newest_by_id
        .into_values()
        .map(|input| StateDir::new(&input.path))
        .collect()
}

/// Runs the cross-server checks of `verify` on the inputs that are directories.
///
/// A server whose log contradicts the others counts as rolled back even if the cause is a corrupt
/// block, because it equally lacks an entry that it may have acknowledged.
fn compare_directories(inputs: &[Input]) -> Result<Vec<Rollback>, Error> {
    let suspects = verify::find_untrusted_servers(&newest_directories(inputs))?;
    if let Some(foreign) = suspects.foreign {
        return Err(Error::TwoClusters {
            id: foreign.id,
            reason: foreign.evidence,
        });
    }
    Ok(suspects
        .rolled_back
        .into_iter()
        .map(|suspect| Rollback {
            server_id: suspect.id,
            evidence: suspect.evidence,
        })
        .collect())
}

/// Finds voters that lack the term of the newest entry. A leader appended that entry, so a majority
/// had its term.
fn voters_lacking_leader_term(inputs: &[Input]) -> Vec<Rollback> {
    let newest = comparable_facts(inputs)
        .filter(|facts| facts.has_been_used())
        .max_by_key(|facts| facts.last_log_id());
    let Some(newest) = newest else {
        return Vec::new();
    };
    let Some(last) = newest.last else {
        return Vec::new();
    };

    // The term of freshly generated state does not count, because the server has seen no term.
    voters_contradicting_majority(inputs, newest, &format!("term {}", last.term), |facts| {
        facts.history != History::Generated && facts.current_term >= last.term
    })
}

/// Finds voters that lack the last entry of the newest snapshot. Raft takes snapshots only of
/// committed entries, so a majority had that entry.
fn voters_lacking_snapshot_entry(inputs: &[Input]) -> Vec<Rollback> {
    let newest = comparable_facts(inputs)
        .filter(|facts| facts.has_been_used())
        .max_by_key(|facts| facts.snapshot.map(Position::log_id));
    let Some(newest) = newest else {
        return Vec::new();
    };
    let Some(end) = newest.snapshot else {
        return Vec::new();
    };

    let description = format!("entry {} of term {}", end.index, end.term);
    voters_contradicting_majority(inputs, newest, &description, |facts| {
        facts.last_log_id() >= Some(end.log_id())
    })
}

/// Finds voters that lack the parent of the newest block of any input, even of a corrupt one or a
/// copy. op-node builds a block only after its parent is committed, so a majority had that entry.
fn voters_lacking_committed_block(inputs: &[Input]) -> Vec<Rollback> {
    let committed = inputs.iter().filter_map(|input| {
        let tip = input.tip()?;
        let mut in_log = input
            .recent_blocks
            .iter()
            .filter(|block| !block.in_snapshot);
        let parent = in_log.find(|block| block.hash == tip.parent_hash)?;
        // The voters of a later configuration need not have the entry.
        let members = input.facts.configuration.as_ref()?;
        (members.index < parent.index).then_some((input, parent))
    });
    let Some((holder, block)) = committed.max_by_key(|(_, block)| (block.term, block.index)) else {
        return Vec::new();
    };

    let description = format!("block {}", block.number);
    voters_contradicting_majority(inputs, &holder.facts, &description, |facts| {
        facts.last_log_id() >= Some((block.term, block.index))
    })
}

/// Finds servers whose block at some index and term is not the one that most servers have there.
fn servers_with_conflicting_blocks(inputs: &[Input]) -> Vec<Rollback> {
    let mut entries: BTreeMap<(Index, Term), Vec<(&str, Hash)>> = BTreeMap::new();
    for input in inputs {
        if !is_restart_state(input) || !input.facts.is_intact() {
            continue;
        }
        for block in input
            .recent_blocks
            .iter()
            .filter(|block| !block.in_snapshot)
        {
            let versions = entries.entry((block.index, block.term)).or_default();
            versions.push((&input.facts.id, block.hash));
        }
    }

    let mut outvoted = BTreeSet::new();
    for mut versions in entries.into_values() {
        versions.sort_by_key(|(_, hash)| *hash);
        for group in versions.chunk_by(|left, right| left.1 == right.1) {
            if 2 * group.len() <= versions.len() {
                outvoted.extend(group.iter().map(|(id, _)| *id));
            }
        }
    }
    outvoted
        .into_iter()
        .map(|id| Rollback {
            server_id: id.to_owned(),
            evidence: "the servers' logs conflict (CLUSTER-001)".to_owned(),
        })
        .collect()
}

/// Returns the voters that lack a term or an entry which a majority once had, if the remaining
/// voters are fewer than a majority.
///
/// A minority may simply have been down. The voters are those of `reference`. `has_item` tests for
/// the term or entry, and `item_name` describes it.
fn voters_contradicting_majority(
    inputs: &[Input],
    reference: &ServerFacts,
    item_name: &str,
    has_item: impl Fn(&ServerFacts) -> bool,
) -> Vec<Rollback> {
    let Some(members) = reference.members() else {
        return Vec::new();
    };

    let mut lacking = Vec::new();
    for voter in members.voters() {
        let states: Vec<&ServerFacts> = comparable_facts(inputs)
            .filter(|facts| facts.id == voter.id)
            .collect();
        // A voter without an input may have the item.
        let is_known_to_lack_item = !states.is_empty() && !states.into_iter().any(&has_item);
        if is_known_to_lack_item {
            lacking.push(Rollback {
                server_id: voter.id.clone(),
                evidence: format!(
                    "this server lacks {item_name}, which a majority had (CLUSTER-014)"
                ),
            });
        }
    }

    let largest_minority = members.voters().count().saturating_sub(members.quorum());
    if lacking.len() <= largest_minority {
        return Vec::new();
    }
    lacking
}

/// Returns the facts of the intact inputs that their servers would restart from. An entry that is
/// corrupt is not missing.
fn comparable_facts(inputs: &[Input]) -> impl Iterator<Item = &ServerFacts> {
    inputs
        .iter()
        .filter(|input| is_restart_state(input) && input.facts.is_intact())
        .map(|input| &input.facts)
}

/// Returns whether the input is the state that a stopped server would restart from. A copy or a
/// running server can be behind without being rolled back.
fn is_restart_state(input: &Input) -> bool {
    !input.is_copy() && !input.facts.running
}
