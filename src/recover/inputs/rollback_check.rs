//! Compares the inputs with each other to find servers whose state was rolled back or lost.
//!
//! Such a server may have lost entries that it acknowledged, so it cannot count toward the quorum.
//! The evidence becomes part of each server's facts, which `recover collect` stores and the
//! classification reads. This comparison therefore comes first, and shares only `lineage` with it.
//!
//! The check applies if another server has been used, or has lost the log that would show whether
//! it was used.

use std::collections::{BTreeMap, BTreeSet};

use super::facts::{Corruption, History};
use super::input::{Input, Origin};
use super::lineage::present_inputs;
use super::logged_block::LoggedBlock;
use crate::payload::Hash;
use crate::raft::{Index, LogId, Term};
use crate::recover::Error;
use crate::report::FindingId;
use crate::state::StateDir;
use crate::verify::{self, Claim, OutlinedServer, Suspect, UsedServer, find_violations};

/// Records the evidence for each server that the other inputs show to be rolled back. A server that
/// already has evidence keeps it.
///
/// # Errors
/// Fails if the inputs belong to two clusters.
pub(crate) fn mark_rolled_back(inputs: &mut [Input]) -> Result<(), Error> {
    mark_corrupt_heads(inputs);
    // A server that has lost its state says nothing about what it had, or about the other servers.
    let mut comparable = present_inputs(inputs);
    comparable.retain(|input| input.facts.history != History::Empty);

    // Only the directories have the bytes of all entries. Generated state beside used state is
    // refused in any case, and need not match a cluster that has grown or was generated earlier.
    let is_cluster_used = comparable.iter().any(|input| input.facts.has_been_used());
    let directories = comparable
        .iter()
        .copied()
        .filter(|input| input.origin == Origin::Directory)
        .filter(|input| !is_cluster_used || input.facts.history != History::Generated);
    let directories: Vec<StateDir> = newest_restart_states(directories)
        .map(|input| StateDir::new(&input.path))
        .collect();
    let untrusted = verify::find_untrusted_servers(&directories)?;
    let foreign = untrusted.foreign.or_else(|| find_forked_input(&comparable));
    if let Some(Suspect { id, evidence }) = foreign {
        return Err(Error::TwoClusters {
            id,
            reason: evidence,
        });
    }
    let mut suspects = untrusted.rolled_back;
    suspects.extend(voters_contradicting_proofs(&comparable));
    suspects.extend(servers_with_conflicting_blocks(&comparable));

    for Suspect { id, evidence } in suspects {
        for input in inputs.iter_mut() {
            if is_restart_state(input) && input.facts.id == id {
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
        if input.read_valid_head(tip).is_none()
            && inputs.iter().any(|other| has_other_version(other, tip))
        {
            inputs[position].facts.corruption.push(Corruption {
                id: FindingId::BlockHashMismatch.code().to_owned(),
                message: format!("the block at index {} does not match its hash", tip.index),
            });
        }
    }
}

/// Returns whether `other` has a different version of the entry with the `invalid` block.
fn has_other_version(other: &Input, invalid: LoggedBlock) -> bool {
    let mut in_log = other
        .recent_blocks
        .at_index(invalid.index)
        .filter(|own| !own.in_snapshot);
    let has_other_identity =
        in_log.any(|own| own.may_be_copy_of(&invalid) && !own.is_same_block(&invalid));
    let has_valid_copy = other
        .tip()
        .is_some_and(|tip| tip.hash == invalid.hash && other.read_valid_head(tip).is_some());
    has_other_identity || has_valid_copy
}

/// Returns the state that each stopped server would restart from. If several disks of one server
/// are given, the one with the most up-to-date log is chosen.
fn newest_restart_states<'a>(
    inputs: impl Iterator<Item = &'a Input>,
) -> impl Iterator<Item = &'a Input> {
    let mut newest_by_id: BTreeMap<&str, &Input> = BTreeMap::new();
    for input in inputs {
        let has_corrupt_head = input.facts.has_corruption(FindingId::BlockHashMismatch);
        if !is_restart_state(input) || has_corrupt_head {
            continue;
        }
        let newest = newest_by_id.entry(&input.facts.id).or_insert(input);
        // The hash breaks ties, so that the order of the arguments does not matter.
        if (input.facts.last, &input.facts.sha256) > (newest.facts.last, &newest.facts.sha256) {
            *newest = input;
        }
    }
    newest_by_id.into_values()
}

/// Finds a server whose log has forked from that of a quorum, also in `recover collect` files.
///
/// A file has no list of terms if the log has more than 1,000 terms, or if release 0.6.0 or earlier
/// wrote it. This check can then miss a fork, but the final check of the plan still compares the
/// blocks.
fn find_forked_input(inputs: &[&Input]) -> Option<Suspect> {
    let servers: Vec<UsedServer<'_>> = newest_restart_states(inputs.iter().copied())
        .filter(|input| input.facts.has_been_used())
        .map(|input| UsedServer {
            id: &input.facts.id,
            outline: &input.outline,
            members: input.facts.members().filter(|_| input.facts.is_intact()),
        })
        .collect();
    verify::find_forked_server(&servers)
}

/// Finds the voters that lack what a majority must once have stored.
fn voters_contradicting_proofs(inputs: &[&Input]) -> Vec<Suspect> {
    let mut proofs = Vec::new();
    let mut outlined_servers = Vec::new();
    // In a corrupt log, an entry that is unreadable is not missing, a term may be any number, and the
    // members may be outdated.
    for input in inputs.iter().filter(|input| input.facts.is_intact()) {
        let id = input.facts.id.as_str();
        let outline = &input.outline;
        // A copy may be of an earlier history. Its blocks count nevertheless, because hashes link them.
        let is_reliable = is_restart_state(input);
        let own_proofs = outline
            .proofs
            .iter()
            .filter(|proof| is_reliable || matches!(proof.claim, Claim::Parent { .. }));
        proofs.extend(own_proofs.map(|proof| (id, proof)));
        if is_reliable {
            outlined_servers.push(OutlinedServer { id, outline });
        }
    }

    let mut suspects = Vec::new();
    for violation in find_violations(proofs, &outlined_servers) {
        let missing = describe_claim(violation.claim);
        suspects.extend(violation.lagging.iter().map(|id| Suspect {
            id: (*id).to_owned(),
            evidence: format!("this server lacks {missing}"),
        }));
    }
    suspects
}

/// Describes the state that `claim` is about, with the id of the finding that reports its absence.
fn describe_claim(claim: Claim) -> String {
    match claim {
        Claim::Term(term) => format!("term {term}, which a majority had (CLUSTER-014)"),
        Claim::Snapshot(LogId { term, index })
        | Claim::Configuration {
            entry: LogId { term, index },
            ..
        } => format!("entry {index} of term {term}, which a majority had (CLUSTER-014)"),
        Claim::Replicated(LogId { index, .. }) => {
            format!("entry {index}, which a voter had (CLUSTER-014)")
        }
        Claim::Parent { child, .. } => format!(
            "block {}, which a majority had (CLUSTER-014)",
            child.number.saturating_sub(1)
        ),
        Claim::Lease(LogId { index, .. }) => {
            format!("entry {index}, which a majority may have had (CLUSTER-015)")
        }
    }
}

/// Finds servers whose block at some index and term is not the one that most servers have there.
///
/// Within one history, an index and a term identify an entry, so two different blocks show that
/// some server's state comes from another history. With the blocks A, A and B, the third server is
/// a suspect. With only A and B, both are. The count cannot tell which history is the right one, so
/// if most servers have the wrong one, the others are blamed.
fn servers_with_conflicting_blocks(inputs: &[&Input]) -> Vec<Suspect> {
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
        .map(|id| Suspect {
            id: id.to_owned(),
            evidence: "the servers' logs conflict (CLUSTER-001)".to_owned(),
        })
        .collect()
}

/// Returns whether the input is the state that a stopped server would restart from. A copy or a
/// running server can be behind without being rolled back.
fn is_restart_state(input: &Input) -> bool {
    !input.is_copy() && !input.facts.running
}
