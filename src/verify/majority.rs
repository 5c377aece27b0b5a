//! Detects rollbacks, by checking that a majority still has what it must once have stored.
//!
//! Some facts on one server's disk prove something about a majority. For example, an entry of term
//! T was appended by a leader, so a majority had stored term T. A server that lacks such state was
//! either down or rolled back, by an old image, a restore or a disk that ignored fsync.
//!
//! For a minority of the servers, the two cases look the same and Raft tolerates both. If more
//! servers lack the state, some were rolled back. Committed entries can then be lost, and a server
//! can vote a second time in a term that it has lost.
//!
//! `verify` and `recover plan` both judge [`LogOutline`]s, which `recover collect` stores. The types
//! of this file are therefore a stored format.

use std::collections::{BTreeMap, HashMap};

use serde::{Deserialize, Serialize};

use super::history::{LogHistory, ServerLog};
use super::node_queries::{highest_readable_block, is_voter, newest_snapshot};
use crate::payload::BlockRef;
use crate::raft::{Configuration, Index, LogId, SnapshotMeta, Term};
use crate::state::Node;

/// The terms of a log are left out if it has more, as after hours of rotating leadership.
const MAX_TERMS: usize = 1000;

/// What one server's state proves about its cluster, and enough of its log to test the proofs of
/// the other servers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogOutline {
    /// The highest term that the server has seen, or `None` if the stable store is unreadable.
    pub seen_term: Option<Term>,
    /// This is `None` if the log is unreadable.
    pub log: Option<StoredEntries>,
    pub proofs: Vec<MajorityProof>,
}

/// The entries that a server has stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredEntries {
    pub last: LogId,
    pub head: Option<BlockRef>,
    /// The first index, the last index and the term of each run of entries, if they are known.
    pub terms: Option<Vec<(u64, u64, Term)>>,
    /// The last entry of the newest snapshot.
    pub snapshot: Option<LogId>,
    /// Whether a leader sent the snapshot, whose entries were then only in the logs of other servers.
    pub is_snapshot_received: bool,
}

/// State that a majority must once have stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MajorityProof {
    pub claim: Claim,
    /// The claim holds for at least one of these configurations.
    pub configurations: Vec<Configuration>,
}

/// The state that a [`MajorityProof`] is about, and the reason why a majority had it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Claim {
    /// A leader appends entries only after a majority has voted for it, and a voter stores the term
    /// before it votes. (hashicorp/raft raft.go runCandidate, requestVote)
    Term(Term),
    /// A snapshot contains only committed entries.
    Snapshot(LogId),
    /// A leader starts a membership change only after the previous configuration is committed.
    Configuration { entry: LogId, change: Index },
    /// A nonvoter has received this entry. Here one voter is enough: the leader, which stores an entry
    /// before it replicates it. (hashicorp/raft raft.go dispatchLogs)
    Replicated(LogId),
    /// A sequencer builds a block only after the entry with its parent is committed.
    /// (op-node rollup/sequencing/sequencer.go onBuildSealed)
    Parent { entry: LogId, child: BlockRef },
    /// The leader kept appending for longer than its lease after this entry, so a quorum was running.
    /// That is no proof, because a follower with a full disk renews the lease without storing entries.
    /// (hashicorp/raft raft.go appendEntries, checkLeaderLease)
    Lease(LogId),
}

/// A server and its outline. Several may have the same id, if they are disks of one server.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OutlinedServer<'a> {
    pub id: &'a str,
    pub outline: &'a LogOutline,
}

/// A proof that too many voters contradict.
#[derive(Debug)]
pub(crate) struct Violation<'a> {
    /// The id of the server that has the proof.
    pub holder: &'a str,
    pub claim: Claim,
    /// The sorted ids of the voters that lack the state.
    pub lagging: Vec<&'a str>,
}

/// Tests the latest proof of each kind against the `outlined_servers`, and returns the violations in the
/// order of [`Claim`]. `proofs` pairs each proof with the id of its server.
///
/// A voter that is not among these servers may have the state.
pub(crate) fn find_violations<'a>(
    proofs: impl IntoIterator<Item = (&'a str, &'a MajorityProof)>,
    outlined_servers: &[OutlinedServer<'a>],
) -> Vec<Violation<'a>> {
    let mut latest = BTreeMap::new();
    for (holder, proof) in proofs {
        let (kind, recency) = proof.claim.rank();
        let best = latest.entry(kind).or_insert((recency, holder, proof));
        if recency >= best.0 {
            *best = (recency, holder, proof);
        }
    }
    latest
        .into_values()
        .filter_map(|(_, holder, proof)| {
            Some(Violation {
                holder,
                claim: proof.claim,
                lagging: proof.contradicting_voters(outlined_servers)?,
            })
        })
        .collect()
}

impl MajorityProof {
    /// Returns the voters that lack the state, if the others are too few in every configuration.
    fn contradicting_voters<'a>(
        &self,
        outlined_servers: &[OutlinedServer<'a>],
    ) -> Option<Vec<&'a str>> {
        let mut is_lacking: HashMap<&str, bool> = HashMap::new();
        for server in outlined_servers {
            *is_lacking.entry(server.id).or_insert(true) &= server.outline.lacks(self.claim);
        }

        let mut lagging = Vec::new();
        for members in &self.configurations {
            let ids: Vec<&str> = members
                .voters()
                .filter_map(|voter| is_lacking.get_key_value(voter.id.as_str()))
                .filter(|(_, is_lacking)| **is_lacking)
                .map(|(id, _)| *id)
                .collect();
            let required = match self.claim {
                Claim::Replicated(_) => 1,
                _ => members.quorum(),
            };
            if ids.is_empty() || members.voters().count() - ids.len() >= required {
                return None;
            }
            lagging.extend(ids);
        }
        lagging.sort_unstable();
        lagging.dedup();
        (!lagging.is_empty()).then_some(lagging)
    }
}

impl Claim {
    /// Returns the kind of the claim, and a key by which later claims of that kind are greater.
    fn rank(self) -> (u8, (u64, u64)) {
        match self {
            Claim::Term(term) => (0, (term.0, 0)),
            Claim::Snapshot(LogId { term, index }) => (1, (term.0, index.0)),
            Claim::Configuration { entry, .. } => (2, (entry.term.0, entry.index.0)),
            Claim::Replicated(LogId { term, index }) => (3, (term.0, index.0)),
            // A backup may be of an earlier history, whose terms and indexes mean nothing now.
            Claim::Parent { child, .. } => (4, (child.timestamp.unwrap_or(0), child.number)),
            Claim::Lease(LogId { term, index }) => (5, (term.0, index.0)),
        }
    }
}

impl LogOutline {
    /// Summarizes a server whose log was read into `history`. The terms are left out if there are
    /// more than [`MAX_TERMS`], to keep `recover collect` files small.
    pub(crate) fn new(node: &Node, history: &LogHistory) -> LogOutline {
        let mut outline = LogOutline::with_all_terms(node, history);
        if let Some(log) = &mut outline.log {
            log.terms.take_if(|terms| terms.len() > MAX_TERMS);
        }
        outline
    }

    /// Summarizes a server as [`LogOutline::new`] does, but keeps any number of terms.
    pub(super) fn with_all_terms(node: &Node, history: &LogHistory) -> LogOutline {
        let log = ServerLog { node, history };
        let spans = history.spans().iter();
        let runs = spans.map(|span| (span.first, span.last, span.term));
        let entries = StoredEntries {
            last: node.last_log_id(),
            head: highest_readable_block(node).map(|head| BlockRef::from(&head)),
            terms: Some(runs.collect()),
            snapshot: newest_snapshot(node).map(SnapshotMeta::log_id),
            is_snapshot_received: node.log_ends_below_snapshot(),
        };
        let mut proofs = Vec::from_iter(snapshot_proof(log));
        proofs.extend(parent_proof(log));
        if log.is_known() {
            proofs.extend(term_proof(log));
            proofs.extend(configuration_proof(log));
            proofs.extend(log_end_proofs(log));
        }
        LogOutline {
            seen_term: node.seen_term(),
            log: log.is_known().then_some(entries),
            proofs,
        }
    }

    /// Returns whether the server is known to lack the state that `claim` is about.
    fn lacks(&self, claim: Claim) -> bool {
        match (claim, &self.log) {
            (Claim::Term(term), _) => self.seen_term.is_some_and(|seen| seen < term),
            (_, None) => false,
            (Claim::Snapshot(entry) | Claim::Configuration { entry, .. }, Some(log)) => {
                !log.has_stored(entry)
            }
            (Claim::Replicated(entry) | Claim::Lease(entry), Some(log)) => log.last < entry,
            // State that was generated again has the block at another index.
            (Claim::Parent { entry, child }, Some(log)) => {
                log.last < entry
                    && log.head.is_none_or(|head| {
                        head.number < child.number.saturating_sub(1)
                            && !head.is_of_other_chain(child)
                    })
            }
        }
    }

    /// Returns whether this log lacks an entry that `other` proves to be committed. The more up-to-date
    /// of two logs never does, if they have one history.
    pub(crate) fn lacks_committed_entry_of(&self, other: &LogOutline) -> bool {
        let Some(log) = &self.log else { return false };
        other.proofs.iter().any(|proof| match proof.claim {
            Claim::Parent { .. } if log.head.is_none() => true,
            Claim::Snapshot(entry)
            | Claim::Configuration { entry, .. }
            | Claim::Parent { entry, .. } => log.lacks_entry(entry),
            Claim::Term(_) | Claim::Replicated(_) | Claim::Lease(_) => false,
        })
    }

    /// Finds the last block in the log that directly follows its parent. Returns the parent's entry
    /// and that block.
    pub(super) fn last_child(&self) -> Option<(LogId, BlockRef)> {
        self.proofs.iter().find_map(|proof| match proof.claim {
            Claim::Parent { entry, child } => Some((entry, child)),
            _ => None,
        })
    }
}

impl StoredEntries {
    /// Returns whether the entry is known to be in neither the log nor the snapshot.
    pub(super) fn lacks_entry(&self, entry: LogId) -> bool {
        !self.snapshot_covers(entry) && self.lacks_in_log(entry)
    }

    /// Returns whether the entry is in the log, or was there before a compaction. A received
    /// snapshot that ends beyond the log does not count. If the terms are unknown, every entry up
    /// to the last term and index counts.
    pub(super) fn has_stored(&self, entry: LogId) -> bool {
        let was_compacted = self.snapshot_covers(entry) && !self.is_snapshot_received;
        was_compacted || !self.lacks_in_log(entry)
    }

    /// Returns the term at `index`, if the snapshot ends there or the log is known to have that
    /// entry.
    pub(super) fn term_at(&self, index: Index) -> Option<Term> {
        if let Some(snapshot) = self.snapshot
            && snapshot.index == index
        {
            return Some(snapshot.term);
        }
        let mut runs = self.terms.iter().flatten();
        let (.., term) = runs.find(|(first, last, _)| (*first..=*last).contains(&index.0))?;
        Some(*term)
    }

    fn snapshot_covers(&self, entry: LogId) -> bool {
        self.snapshot
            .is_some_and(|snapshot| snapshot.term >= entry.term && snapshot.index >= entry.index)
    }

    fn lacks_in_log(&self, entry: LogId) -> bool {
        let Some(terms) = &self.terms else {
            return self.last < entry || self.last.index < entry.index;
        };
        !terms.iter().any(|&(first, last, term)| {
            term == entry.term && (first..=last).contains(&entry.index.0)
        })
    }
}

fn term_proof(log: ServerLog<'_>) -> Option<MajorityProof> {
    let (first_index, term) = log.history.last_leader_start()?;
    // The election was held under the last configuration before the leader's first entry.
    let electorate = match log.members_at(Index(first_index.0.saturating_sub(1))) {
        Some(members) => members,
        None => &newest_snapshot(log.node)?.configuration,
    };
    Some(MajorityProof {
        claim: Claim::Term(term),
        configurations: vec![electorate.clone()],
    })
}

/// Returns the proof that a majority has stored the last entry of the server's newest snapshot.
///
/// A snapshot from Raft's own recovery counts too, although no majority need have stored its entry.
/// Each server builds that snapshot from its own log, so the servers with shorter logs could elect
/// a leader without the others. (hashicorp/raft api.go RecoverCluster)
fn snapshot_proof(log: ServerLog<'_>) -> Option<MajorityProof> {
    let snapshot = newest_snapshot(log.node)?;
    // The snapshot of this tool's recovery was never on a majority.
    if log.node.is_recovered() {
        return None;
    }
    // The entry was committed either by the snapshot's members or by the next configuration.
    let mut configurations = vec![snapshot.configuration.clone()];
    configurations.extend(later_configurations(log, snapshot.index).take(1));
    Some(MajorityProof {
        claim: Claim::Snapshot(snapshot.log_id()),
        configurations,
    })
}

fn configuration_proof(log: ServerLog<'_>) -> Option<MajorityProof> {
    let change = log.last_membership_change()?;
    Some(MajorityProof {
        claim: Claim::Configuration {
            entry: change.committed.log_id(),
            change: change.latest.index,
        },
        configurations: vec![Configuration::clone(&change.committed.configuration)],
    })
}

fn parent_proof(log: ServerLog<'_>) -> Option<MajorityProof> {
    let (entry, child) = log.history.last_child()?;
    Some(MajorityProof {
        claim: Claim::Parent { entry, child },
        configurations: configurations_since(log, entry.index),
    })
}

/// Returns what the last entries of a member prove about the other members.
fn log_end_proofs(log: ServerLog<'_>) -> Vec<MajorityProof> {
    let members = log.node.members().map(|latest| latest.configuration);
    let Some(members) = members.filter(|members| members.server(log.id()).is_some()) else {
        return Vec::new();
    };
    // The last change of the members need not be committed, so an earlier quorum may have renewed the
    // lease.
    let lease_proof = log
        .history
        .last_entry_before_lease()
        .map(|entry| MajorityProof {
            claim: Claim::Lease(entry),
            configurations: configurations_since(log, entry.index),
        });
    let mut proofs = Vec::from_iter(lease_proof);
    // A former voter may have been the leader, and may have appended more than it replicated.
    // The entries of a recovery come from the plan, and not from a voter.
    let mut earlier = log.history.configurations().iter();
    if !is_voter(&members, log.id())
        && !earlier.any(|entry| is_voter(&entry.configuration, log.id()))
        && !log.node.is_recovered()
    {
        proofs.push(MajorityProof {
            claim: Claim::Replicated(log.node.last_log_id()),
            configurations: vec![Configuration::clone(&members)],
        });
    }
    proofs
}

/// Returns the members that were in effect at `index`, and all later ones.
fn configurations_since(log: ServerLog<'_>, index: Index) -> Vec<Configuration> {
    let mut configurations = Vec::from_iter(log.members_at(index).cloned());
    configurations.extend(later_configurations(log, index));
    configurations
}

fn later_configurations(log: ServerLog<'_>, index: Index) -> impl Iterator<Item = Configuration> {
    let configurations = log.history.configurations().iter();
    configurations
        .filter(move |entry| entry.index > index)
        .map(|entry| Configuration::clone(&entry.configuration))
}
