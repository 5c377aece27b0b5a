//! Checks the Log Matching property: if two logs have an entry with the same index and term, that
//! entry and all entries before it are identical. (Raft paper, section 5.3)
//!
//! The property holds because a term has one leader, which creates one entry for each index, and a
//! follower accepts an entry only if it has the leader's previous entry.
//!
//! The scan computes a digest for each chunk of consecutive indexes. Only chunks whose digests
//! differ are read again and compared entry by entry. Usually that is just the last chunk.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::hash::BuildHasher;
use std::sync::LazyLock;

use foldhash::quality::RandomState;

use super::reference_server::reference_position;
use crate::payload::{Envelope, Head};
use crate::raft::codec::decode_configuration;
use crate::raft::{Index, Log, LogType, Term};
use crate::report::{Finding, FindingId};
use crate::state::entries::{self, Entries};
use crate::state::{Error, Node};
use crate::verify::history::{LogHistory, ServerLog};

/// The number of indexes in a chunk. It bounds the memory that a comparison uses.
const CHUNK_LEN: u64 = 1 << 12;
/// The search stops after this many conflicts.
const MAX_CONFLICTS: usize = 100;

/// All logs use the same hasher, so that their hashes can be compared.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::default);

/// The servers with the summaries of their logs. The slices are parallel, and this module refers to
/// a server by its position in them.
#[derive(Clone, Copy)]
pub(crate) struct ScannedLogs<'a> {
    pub nodes: &'a [Node],
    pub histories: &'a [LogHistory],
    pub digests: &'a [LogDigest],
}

impl<'a> ScannedLogs<'a> {
    /// Returns the position of the server `id`.
    pub(super) fn position(self, id: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.id == id)
    }

    /// Returns the log of the server at `position`.
    pub(super) fn server_log(self, position: usize) -> ServerLog<'a> {
        ServerLog {
            node: &self.nodes[position],
            history: &self.histories[position],
        }
    }
}

/// The digests of one log's chunks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LogDigest {
    /// The sum of the entries' hashes, by index divided by [`CHUNK_LEN`].
    chunks: BTreeMap<u64, u64>,
}

impl LogDigest {
    /// Adds `entry` to the digest of its chunk.
    pub(crate) fn add(&mut self, entry: &Log<'_>) {
        let sum = self.chunks.entry(entry.index.0 / CHUNK_LEN).or_default();
        *sum = sum.wrapping_add(HASHER.hash_one((entry.index, entry.term, hash_entry(entry))));
    }
}

/// Two servers whose entries have the same index and term, but differ.
#[derive(Debug, Clone, Copy)]
struct Conflict {
    index: Index,
    term: Term,
    first_server: usize,
    second_server: usize,
}

/// An entry as it was read from the first server that has it.
#[derive(Debug, Clone, Copy)]
struct EntryVersion {
    /// The hash of the entry as it is stored. The [`content_hash`] also depends on the log's first
    /// configuration, so it can differ for equal entries after a compaction.
    exact_hash: u64,
    content_hash: u64,
    /// The term of the preceding entry, if it is known.
    previous_term: Option<Term>,
    server: usize,
}

impl EntryVersion {
    /// Returns whether the contents differ, or the preceding terms are both known and differ.
    fn conflicts_with(&self, other: &EntryVersion) -> bool {
        let previous_terms = self.previous_term.zip(other.previous_term);
        let has_same_content =
            self.exact_hash == other.exact_hash || self.content_hash == other.content_hash;
        !has_same_content || previous_terms.is_some_and(|(own, other)| own != other)
    }
}

/// A server whose entry differs from the same entry on other servers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LogMismatch {
    /// The position of the server that is reported.
    pub server: usize,
    /// The position of a server that has the most common version of the entry.
    reference_server: usize,
    index: Index,
    term: Term,
    /// Whether a majority of the servers that have the entry agree on another version.
    pub is_outvoted: bool,
}

impl LogMismatch {
    /// Returns whether both servers have the same block, and corruption has changed one copy.
    ///
    /// Both versions then state the same hash, and only one matches it. If neither does, the block
    /// may belong to an unknown hard fork. A change to the stated hash itself is not recognized.
    pub(crate) fn is_corrupt_block(&self, nodes: &[Node]) -> bool {
        let read_block = |server: usize| {
            let data = Entries::read_data(&nodes[server].path, self.index).ok()??;
            let stated_hash = Head::peek(&data).ok()?.hash;
            let is_valid = Envelope::decode(&data).is_ok_and(|block| block.check_hash().is_ok());
            Some((stated_hash, is_valid))
        };
        match (read_block(self.server), read_block(self.reference_server)) {
            (Some((hash, is_valid)), Some((other_hash, is_other_valid))) => {
                hash == other_hash && is_valid != is_other_valid
            }
            _ => false,
        }
    }
}

/// Reports each violation of the Log Matching property.
pub(crate) fn check(logs: ScannedLogs<'_>) -> Result<Vec<Finding>, Error> {
    let mut findings = Vec::new();
    for mismatch in find_mismatches(logs)? {
        let message = format!(
            "the log diverges from the log of server {} at this entry of term {}, or at the entry \
             before it. Raft will not detect this, because it compares only the index and the term",
            logs.nodes[mismatch.reference_server].id, mismatch.term.0
        );
        let id = &logs.nodes[mismatch.server].id;
        findings.push(
            Finding::error(FindingId::LogsDiverge, message)
                .in_node(id)
                .at_index(mismatch.index.0),
        );
    }
    Ok(findings)
}

/// Returns the violations of the Log Matching property, at most one for each server and entry.
pub(crate) fn find_mismatches(logs: ScannedLogs<'_>) -> Result<Vec<LogMismatch>, Error> {
    let mut conflicts = Vec::new();
    for chunk in differing_chunks(logs.digests) {
        compare_chunk(logs, chunk, &mut conflicts)?;
        if conflicts.len() >= MAX_CONFLICTS {
            break;
        }
    }
    conflicts.truncate(MAX_CONFLICTS);

    let mut seen = HashSet::new();
    Ok(conflicts
        .into_iter()
        .flat_map(|conflict| attribute_conflict(logs, conflict))
        .filter(|mismatch| seen.insert((mismatch.index, mismatch.term, mismatch.server)))
        .collect())
}

/// Returns the numbers of the chunks for which two servers have different digests.
fn differing_chunks(digests: &[LogDigest]) -> BTreeSet<u64> {
    let mut first_sums = BTreeMap::new();
    let mut differing = BTreeSet::new();
    for (&chunk, &sum) in digests.iter().flat_map(|digest| &digest.chunks) {
        if *first_sums.entry(chunk).or_insert(sum) != sum {
            differing.insert(chunk);
        }
    }
    differing
}

/// Compares a chunk of all logs entry by entry, and adds the conflicts to `conflicts`.
fn compare_chunk(
    logs: ScannedLogs<'_>,
    chunk: u64,
    conflicts: &mut Vec<Conflict>,
) -> Result<(), Error> {
    let mut first_versions: HashMap<(Index, Term), EntryVersion> = HashMap::new();
    for (server, node) in logs.nodes.iter().enumerate() {
        visit_chunk(node, chunk, |entry, previous_term| {
            let Log { index, term, .. } = *entry;
            let exact_hash = hash_entry(entry);
            let version = EntryVersion {
                exact_hash,
                content_hash: hash_generated_entry(entry, node).unwrap_or(exact_hash),
                previous_term,
                server,
            };
            let first = first_versions.entry((index, term)).or_insert(version);
            if first.conflicts_with(&version) {
                // Logs may differ before the index at which one server joined the other's cluster.
                let join_index = logs
                    .server_log(first.server)
                    .join_index(logs.server_log(server));
                if join_index.is_none_or(|joined| joined <= index) {
                    conflicts.push(Conflict {
                        index,
                        term,
                        first_server: first.server,
                        second_server: server,
                    });
                }
            }
            first.previous_term = first.previous_term.or(previous_term);
        })?;
    }
    Ok(())
}

/// Calls `visit` with each readable entry of a chunk and the term of the entry before it.
///
/// The first entry of the next chunk is included, because its previous term is in this chunk.
fn visit_chunk(
    node: &Node,
    chunk: u64,
    mut visit: impl FnMut(&Log<'_>, Option<Term>),
) -> Result<(), Error> {
    let start = chunk * CHUNK_LEN;
    let end = start.saturating_add(CHUNK_LEN);
    if node.log.last.is_none_or(|(last, _)| last.0 < start) {
        return Ok(());
    }

    let mut entries = Entries::open(&node.path, Index(start.saturating_sub(1)))?;
    let mut previous: Option<(Index, Term)> = None;
    loop {
        match entries.next_log() {
            Ok(Some(entry)) if entry.index.0 <= end => {
                let adjacent =
                    previous.filter(|(index, _)| index.0.checked_add(1) == Some(entry.index.0));
                if entry.index.0 >= start {
                    visit(&entry, adjacent.map(|(_, term)| term));
                }
                previous = Some((entry.index, entry.term));
            }
            // An undecodable entry has a finding of its own.
            Err(entries::Error::Entry { .. }) => previous = None,
            Err(entries::Error::Io(error)) => return Err(error.into()),
            // The chunk or the log ends here. Or the rest is corrupt, which has a finding of its
            // own, or a new leader has overwritten it since the scan.
            Ok(_) | Err(_) => return Ok(()),
        }
    }
}

/// Decides which servers to report for a conflict: all that differ from the most common version.
fn attribute_conflict(logs: ScannedLogs<'_>, conflict: Conflict) -> Vec<LogMismatch> {
    let Conflict {
        index,
        term,
        first_server,
        second_server,
    } = conflict;

    let versions = read_entry_versions(logs, conflict);
    let is_reproduced = versions[first_server]
        .zip(versions[second_server])
        .is_some_and(|(first, second)| first != second);
    if !is_reproduced {
        // A running server may have overwritten the entry since it was compared.
        return vec![LogMismatch {
            server: second_server,
            reference_server: first_server,
            index,
            term,
            is_outvoted: false,
        }];
    }

    find_dissenters(logs, &versions, index, term)
}

/// Reads each server's version of the conflicting entry, by position. A server without the entry
/// has `None`.
///
/// A version is the hash of the entry's content or, if the two conflicting servers agree on that,
/// the term of the previous entry.
fn read_entry_versions(logs: ScannedLogs<'_>, conflict: Conflict) -> Vec<Option<u64>> {
    let mut versions: Vec<Option<u64>> = logs
        .nodes
        .iter()
        .map(|node| read_content_hash(node, conflict.index, conflict.term))
        .collect();
    let has_same_content = versions[conflict.first_server] == versions[conflict.second_server];
    if has_same_content {
        let previous_index = Index(conflict.index.0.saturating_sub(1));
        for (version, history) in versions.iter_mut().zip(logs.histories) {
            if version.is_some() {
                *version = history.term_at(previous_index).map(|term| term.0);
            }
        }
    }
    versions
}

/// Returns a mismatch for each server that has the entry, but not in the most common of `versions`.
fn find_dissenters(
    logs: ScannedLogs<'_>,
    versions: &[Option<u64>],
    index: Index,
    term: Term,
) -> Vec<LogMismatch> {
    let holders: Vec<usize> = (0..versions.len())
        .filter(|&server| versions[server].is_some())
        .collect();
    let claims: Vec<_> = holders
        .iter()
        .map(|&server| (&logs.nodes[server], versions[server]))
        .collect();
    let Some(reference_server) = reference_position(&claims).map(|claim| holders[claim]) else {
        return Vec::new();
    };
    let dissenters: Vec<usize> = holders
        .iter()
        .copied()
        .filter(|&server| versions[server] != versions[reference_server])
        .collect();
    let is_outvoted = dissenters.len() * 2 < holders.len();
    dissenters
        .into_iter()
        .map(|server| LogMismatch {
            server,
            reference_server,
            index,
            term,
            is_outvoted,
        })
        .collect()
}

/// Reads the entry at `index` and returns its [`content_hash`], if the entry has this `term`.
pub(super) fn read_content_hash(node: &Node, index: Index, term: Term) -> Option<u64> {
    let mut entries = Entries::open(&node.path, index)
        .ok()?
        .with_single_entry_first_chunk();
    let entry = entries.next_log().ok()??;
    (entry.index == index && entry.term == term).then(|| content_hash(&entry, node))
}

/// Hashes an entry of `node`, treating the equivalent forms of a generated entry as equal.
fn content_hash(entry: &Log<'_>, node: &Node) -> u64 {
    hash_generated_entry(entry, node).unwrap_or_else(|| hash_entry(entry))
}

/// Returns the hash that all forms of `entry` share, if it is a generated entry with several forms.
fn hash_generated_entry(entry: &Log<'_>, node: &Node) -> Option<u64> {
    hash_as_noop(entry, node).or_else(|| hash_sorted_members(entry))
}

/// Returns a hash that ignores the order of the members, if `entry` is a generated configuration.
/// Hosts that generate their own state may list the members in different orders.
fn hash_sorted_members(entry: &Log<'_>) -> Option<u64> {
    if entry.kind != LogType::Configuration || !entry.appended_at.is_zero() {
        return None;
    }
    let mut servers = decode_configuration(entry.data.as_deref()?).ok()?.servers;
    servers.sort_by(|left, right| left.id.cmp(&right.id));
    Some(HASHER.hash_one((servers, entry.extensions.as_deref())))
}

/// Returns the hash of a Noop, if `entry` is a generated entry that has no effect.
///
/// `generate` ends the initial leader's log with a repetition of the first configuration, and
/// releases up to 0.3.0 ended it with a Noop. A server that was generated again can therefore have
/// the other form than its peers, which makes no difference to Raft.
fn hash_as_noop(entry: &Log<'_>, node: &Node) -> Option<u64> {
    let has_no_effect = match entry.kind {
        LogType::Noop => true,
        LogType::Configuration => repeats_first_configuration(entry, node),
        _ => false,
    };
    if !has_no_effect || !entry.appended_at.is_zero() {
        return None;
    }
    Some(hash_entry(&Log {
        kind: LogType::Noop,
        data: None,
        ..entry.clone()
    }))
}

/// Returns whether `entry` follows the first configuration of the log and has the same members.
fn repeats_first_configuration(entry: &Log<'_>, node: &Node) -> bool {
    let Some(first) = &node.log.first_configuration else {
        return false;
    };
    let members = decode_configuration(entry.data.as_deref().unwrap_or_default());
    entry.index > first.index
        && members.is_ok_and(|members| members.has_same_members(&first.configuration))
}

/// Hashes an entry's type, data and extensions. `AppendedAt` is left out, because a leader's clock
/// is not part of the replicated state.
fn hash_entry(entry: &Log<'_>) -> u64 {
    HASHER.hash_one((
        entry.kind,
        entry.data.as_deref(),
        entry.extensions.as_deref(),
    ))
}
