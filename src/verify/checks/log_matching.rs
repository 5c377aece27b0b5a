//! Log matching: entries of one index and term are the same on all servers. (raft paper 5.3)
//!
//! While the logs are read, each gets a digest of its blocks of adjacent entries. Only blocks whose
//! digests differ are read again and compared entry by entry: that of a log's end, as a rule.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::hash::BuildHasher;
use std::sync::LazyLock;

use foldhash::quality::RandomState;

use crate::raft::codec::decode_configuration;
use crate::raft::{ConfigurationAt, Index, Log, LogType, Term};
use crate::report::{Finding, FindingId};
use crate::state::entries::{self, Entries};
use crate::state::{Error, Node};
use crate::verify::history::{History, joined_at};
use crate::verify::majority::reference;

/// Servers, and in the same order what was kept of each one's log.
pub(in crate::verify) type Logs<'a> = (&'a [Node], &'a [History], &'a [Digest]);

/// Number of adjacent indexes in a block: this bounds the memory of the comparison.
const BLOCK: u64 = 1 << 12;
/// Maximum number of differences that are looked for.
const MOST: usize = 100;

/// One for all logs: their hashes are compared.
static HASHES: LazyLock<RandomState> = LazyLock::new(RandomState::default);

/// Digests of the blocks of a log, by index divided by [`BLOCK`]: the sum of their entries' hashes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::verify) struct Digest {
    blocks: BTreeMap<u64, u64>,
}

impl Digest {
    pub(in crate::verify) fn add(&mut self, log: &Log<'_>) {
        let sum = self.blocks.entry(log.index.0 / BLOCK).or_default();
        *sum = sum.wrapping_add(HASHES.hash_one((log.index, log.term, hash(log))));
    }
}

/// The blocks that several servers have, and not all alike.
fn different_blocks(digests: &[Digest]) -> BTreeSet<u64> {
    let mut known: BTreeMap<u64, u64> = BTreeMap::new();
    let blocks = digests.iter().flat_map(|digest| &digest.blocks);
    blocks
        .filter(|(block, sum)| *known.entry(**block).or_insert(**sum) != **sum)
        .map(|(block, _)| *block)
        .collect()
}

/// Two servers whose entries of one index and term differ.
#[derive(Debug, Clone, Copy)]
struct Difference {
    index: u64,
    term: u64,
    nodes: (usize, usize),
}

/// An entry of the first server that has it.
#[derive(Debug, Clone, Copy)]
struct Known {
    /// A hash.
    content: u64,
    /// Term of the entry right before it, when a server has that.
    before: Option<u64>,
    node: usize,
}

/// Compares the entries of a block, and the term that the entry after it has before it.
fn compare(
    nodes: &[Node],
    histories: &[History],
    block: u64,
    different: &mut Vec<Difference>,
) -> Result<(), Error> {
    let (start, end) = (block * BLOCK, (block * BLOCK).saturating_add(BLOCK));
    let mut known: HashMap<(u64, u64), Known> = HashMap::new();
    for (node, state) in nodes.iter().enumerate() {
        if state.log.last.is_none_or(|(last, _)| last.0 < start) {
            continue;
        }
        let mut entries = Entries::open(&state.path, Index(start.saturating_sub(1)))?;
        let mut previous: Option<(u64, u64)> = None;
        loop {
            let log = match entries.next_log() {
                Ok(Some(log)) if log.index.0 <= end => log,
                // It has its own finding.
                Err(entries::Error::Entry { .. }) => {
                    previous = None;
                    continue;
                }
                Err(entries::Error::Io(error)) => return Err(error.into()),
                // Damaged from here on, which has its own finding, or replaced by another leader's
                // entries.
                Ok(_) | Err(_) => break,
            };
            let (index, term) = (log.index.0, log.term.0);
            let previous = previous.replace((index, term));
            if index < start {
                continue;
            }
            let before = previous
                .filter(|(last, _)| last.checked_add(1) == Some(index))
                .map(|(_, term)| term);
            let content = content(&log, state);
            let known = known.entry((index, term)).or_insert(Known {
                content,
                before,
                node,
            });
            let differs = known.content != content
                || matches!((known.before, before), (Some(a), Some(b)) if a != b);
            known.before = known.before.or(before);
            let joined = || {
                joined_at(
                    (&nodes[known.node], &histories[known.node]),
                    (state, &histories[node]),
                )
            };
            if differs && joined().is_none_or(|from| from.0 <= index) {
                different.push(Difference {
                    index,
                    term,
                    nodes: (known.node, node),
                });
            }
        }
    }
    Ok(())
}

/// A server whose entry differs from that of others.
#[derive(Debug, Clone, Copy)]
pub(in crate::verify) struct Odd {
    /// Position of the server.
    pub(in crate::verify) node: usize,
    /// Position of one that has what most have, or the other one.
    usual: usize,
    index: u64,
    term: u64,
    /// Whether most of the servers that have the entry agree against this one.
    pub(in crate::verify) is_overruled: bool,
}

/// Every difference of the logs; there are a history and a digest for each of `nodes`.
pub(in crate::verify) fn find((nodes, histories, digests): Logs<'_>) -> Result<Vec<Odd>, Error> {
    let mut different = Vec::new();
    for block in different_blocks(digests) {
        compare(nodes, histories, block, &mut different)?;
        if different.len() >= MOST {
            break;
        }
    }
    different.truncate(MOST);
    let mut known = HashSet::new();
    let odd = different
        .into_iter()
        .flat_map(|difference| odd_ones(nodes, histories, difference));
    Ok(odd
        .filter(|odd| known.insert((odd.index, odd.term, odd.node)))
        .collect())
}

/// Returns every difference of the logs as a finding.
pub(in crate::verify) fn check(
    logs @ (nodes, ..): Logs<'_>,
    findings: &mut Vec<Finding>,
) -> Result<(), Error> {
    for Odd {
        node,
        usual,
        index,
        term,
        ..
    } in find(logs)?
    {
        let message = format!(
            "the log diverges from the log of server {} at this entry of term {term}, or at the entry before it. Raft will not detect \
             this, because it compares only the index and the term",
            nodes[usual].id
        );
        findings.push(
            Finding::error(FindingId::LogsDiverge, message)
                .in_node(&nodes[node].id)
                .at_index(index),
        );
    }
    Ok(())
}

/// Returns the servers that differ from the others in the entry of `difference`, or else in the
/// term of the entry before it.
fn odd_ones(nodes: &[Node], histories: &[History], difference: Difference) -> Vec<Odd> {
    let Difference {
        index,
        term,
        nodes: (first, second),
    } = difference;
    let mut values: Vec<Option<u64>> = nodes
        .iter()
        .map(|node| content_at(node, index, term))
        .collect();
    if values[first] == values[second] {
        for (value, history) in values.iter_mut().zip(histories) {
            let previous_term = history.term_at(Index(index.saturating_sub(1)));
            *value = value.and(previous_term).map(|term| term.0);
        }
    }
    if values[first].is_none() || values[second].is_none() || values[first] == values[second] {
        // The difference cannot be read again, as when a running server has replaced the entry.
        return vec![Odd {
            node: second,
            usual: first,
            index,
            term,
            is_overruled: false,
        }];
    }

    let holders: Vec<usize> = (0..nodes.len())
        .filter(|&position| values[position].is_some())
        .collect();
    let claims: Vec<(&Node, Option<u64>)> = holders
        .iter()
        .map(|&position| (&nodes[position], values[position]))
        .collect();
    let Some(usual) = reference(&claims).map(|claim| holders[claim]) else {
        return Vec::new();
    };
    let odd: Vec<usize> = holders
        .iter()
        .copied()
        .filter(|&position| values[position] != values[usual])
        .collect();
    let is_overruled = odd.len() * 2 < holders.len();
    odd.into_iter()
        .map(|node| Odd {
            node,
            usual,
            index,
            term,
            is_overruled,
        })
        .collect()
}

/// A hash of what the entry says, when the server has it in this term.
pub(in crate::verify) fn content_at(node: &Node, index: u64, term: u64) -> Option<u64> {
    let mut entries = Entries::open(&node.path, Index(index)).ok()?.one();
    let log = entries.next_log().ok()??;
    (log.index == Index(index) && log.term == Term(term)).then(|| content(&log, node))
}

/// A hash of an entry of `node`. `generate` ends the leader's log with the members of entry 1, and
/// did so with a Noop up to 0.3.0: after a server was generated anew, it has one where the others
/// have the other, which is the same to raft.
fn content(log: &Log<'_>, node: &Node) -> u64 {
    let is_again = |first: &ConfigurationAt| {
        let members = decode_configuration(log.data.as_deref().unwrap_or_default());
        log.index > first.index && members.is_ok_and(|members| members == *first.configuration)
    };
    let is_end = match log.kind {
        LogType::Noop => true,
        LogType::Configuration => node.log.first_configuration.as_ref().is_some_and(is_again),
        _ => false,
    };
    if is_end && log.appended_at.is_zero() {
        return hash(&Log {
            kind: LogType::Noop,
            data: None,
            ..log.clone()
        });
    }
    hash(log)
}

/// A hash without AppendedAt: raft compares neither, and a leader's clock is not a difference.
fn hash(log: &Log<'_>) -> u64 {
    HASHES.hash_one((log.kind, log.data.as_deref(), log.extensions.as_deref()))
}
