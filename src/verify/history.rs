//! History of one server, from its log: the term of each index, and every configuration.

use std::path::Path;
use std::sync::Arc;

use crate::payload::Head;
use crate::raft::codec::decode_configuration;
use crate::raft::{Configuration, ConfigurationAt, Index, Log, LogType, Term};
use crate::state::Node;
use crate::state::entries::{Entries, head};

/// Maximum number of configurations of a log that are kept, the newest: no cluster changes its members more often
/// between snapshots.
const MOST_CONFIGURATIONS: usize = 1000;

/// Adjacent entries of one term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TermSpan {
    /// Index of the first.
    pub first: u64,
    /// Index of the last.
    pub last: u64,
    /// Their term.
    pub term: Term,
}

/// Filled entry by entry, while the log is read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct History {
    spans: Vec<TermSpan>,
    configurations: Vec<ConfigurationAt>,
    last_elected: Option<(Index, Term)>,
}

impl History {
    /// Adds the next entry.
    #[inline]
    pub(super) fn add(&mut self, log: &Log<'_>) {
        match self.spans.last_mut() {
            Some(span)
                if span.term == log.term && span.last.checked_add(1) == Some(log.index.0) =>
            {
                span.last = log.index.0;
            }
            _ => self.spans.push(TermSpan {
                first: log.index.0,
                last: log.index.0,
                term: log.term,
            }),
        }
        // Entries that no leader appended have the zero time: those of a bootstrap and those of plans.
        if !log.appended_at.is_zero() && self.last_elected.is_none_or(|(_, term)| log.term > term) {
            self.last_elected = Some((log.index, log.term));
        }
        if log.kind == LogType::Configuration
            && let Ok(configuration) = decode_configuration(log.data.as_deref().unwrap_or_default())
        {
            if self.configurations.len() == MOST_CONFIGURATIONS {
                self.configurations.remove(0);
            }
            let (index, term, configuration) = (log.index, log.term, Arc::new(configuration));
            self.configurations.push(ConfigurationAt {
                index,
                term,
                configuration,
            });
        }
    }

    /// The terms of all entries, in order.
    pub(super) fn spans(&self) -> &[TermSpan] {
        &self.spans
    }

    /// The term of the entry at `index`, when the log has it.
    pub(super) fn term_at(&self, index: Index) -> Option<Term> {
        self.span_of(index).map(|span| span.term)
    }

    /// The configuration that the log has at `index`.
    pub(super) fn configuration_at(&self, index: Index) -> Option<&ConfigurationAt> {
        self.configurations.iter().find(|at| at.index == index)
    }

    /// All configurations that the log has, in its order.
    pub(super) fn configurations(&self) -> &[ConfigurationAt] {
        &self.configurations
    }

    /// The last configuration that must be committed, and the one that a leader appended after it: it changes the members only then.
    /// (hashicorp/raft raft.go configurationChangeChIfStable)
    pub(super) fn committed_members(&self) -> Option<(&ConfigurationAt, &ConfigurationAt)> {
        let [.., committed, last] = self.configurations() else {
            return None;
        };
        // Those of plans were not appended by a leader.
        let is_elected = self
            .last_elected
            .is_some_and(|(index, _)| index <= last.index);
        is_elected.then_some((committed, last))
    }

    /// The first entry of the last term in which a leader appended one.
    pub(super) fn last_elected(&self) -> Option<(Index, Term)> {
        self.last_elected
    }

    /// The last index up to which the logs of both servers are one, by log matching; 0 when they share nothing that
    /// can be compared.
    pub(super) fn matched(&self, node: &Node, other: &History, other_node: &Node) -> Index {
        let mut index = node.last().0.min(other_node.last().0);
        while index > Index(0) {
            let start =
                |history: &History| history.span_of(index).map_or(index.0, |span| span.first);
            match (
                term_of(node, self, index),
                term_of(other_node, other, index),
            ) {
                (Some(mine), Some(theirs)) if mine != theirs => {
                    index = Index(start(self).max(start(other)).saturating_sub(1));
                }
                // What is before a snapshot was committed, and can't differ between servers of one cluster.
                _ => return index,
            }
        }
        index
    }

    fn span_of(&self, index: Index) -> Option<&TermSpan> {
        self.spans
            .get(self.spans.partition_point(|span| span.last < index.0))
            .filter(|span| span.first <= index.0)
    }
}

/// The configurations of a server's log and of its newest snapshot, with their indexes.
fn known<'a>(
    (node, history): (&'a Node, &'a History),
) -> impl Iterator<Item = (Index, &'a Configuration)> {
    let snapshot = node
        .snapshots
        .listed
        .first()
        .map(|meta| (meta.configuration_index, &meta.configuration));
    history
        .configurations()
        .iter()
        .map(|at| (at.index, &*at.configuration))
        .chain(snapshot)
}

/// The entry from which on two servers have one log, though each began with members of its own: the newest configuration that both know,
/// by which one was added to the cluster of the other. What they had before was replaced.
pub(super) fn joined_at(one: (&Node, &History), other: (&Node, &History)) -> Option<Index> {
    let first = |(node, _): (&'_ Node, _)| {
        node.log
            .first_configuration
            .clone()
            .filter(|at| at.index == Index(1))
    };
    let are_apart = first(one)
        .zip(first(other))
        .is_some_and(|(a, b)| a.configuration != b.configuration);
    let is_known = |index| known(other).any(|(at, _)| at == index);
    let (index, members) = known(one)
        .filter(|(index, _)| is_known(*index))
        .max_by_key(|(index, _)| *index)?;
    let terms = [one, other].map(|(_, history)| history.term_at(index));
    let is_one_entry = known(other).any(|at| at == (index, members))
        && !matches!(terms, [Some(a), Some(b)] if a != b);
    (are_apart && is_one_entry && index > Index(1)).then_some(index)
}

/// The term of an entry by the log, or by the snapshot that ends with it.
fn term_of(node: &Node, history: &History, index: Index) -> Option<Term> {
    let snapshot = node
        .snapshots
        .listed
        .first()
        .filter(|meta| meta.index == index)
        .map(|meta| meta.term);
    snapshot.or_else(|| history.term_at(index))
}

/// Whether a server has the entry `index` of term `term`, in its log or in its snapshot. A snapshot that ends above the log was
/// received from a leader: its entries were in the logs of others.
pub(super) fn has_entry(node: &Node, history: &History, index: Index, term: Term) -> bool {
    let in_snapshot = node
        .snapshots
        .listed
        .first()
        .is_some_and(|meta| meta.index >= index && meta.term >= term);
    (in_snapshot && !node.log_ends_below_snapshot()) || history.term_at(index) == Some(term)
}

/// What `see` makes of each entry, as far as they can be read.
pub(super) fn walk<T>(
    mut entries: Option<Entries>,
    see: impl Fn(&Log<'_>) -> T,
) -> impl Iterator<Item = T> {
    std::iter::from_fn(move || Some(see(&entries.as_mut()?.next_log().ok()??)))
}

/// The blocks in the log of `dir` from entry `from` on, each with index and term of its entry.
pub(super) fn blocks(
    dir: &Path,
    from: Index,
) -> impl Iterator<Item = (Head, (Index, Term))> + use<> {
    walk(Entries::open(dir, from).ok(), |log| {
        Some((head(log)?, (log.index, log.term)))
    })
    .flatten()
}

/// Blocks of a log, each on the one before. They must have been confirmed: a sequencer makes none before the last one is. (op-node
/// rollup/sequencing/sequencer.go onBuildSealed)
pub(super) struct Successive {
    /// Number of the first.
    pub first: u64,
    /// Number of the last, which alone may not have been confirmed.
    pub last: u64,
    /// The entry of the one before the last.
    pub confirmed: (Index, Term),
}

impl Successive {
    /// Those in the entries of `node` from `from` on.
    pub(super) fn from(node: &Node, from: Index) -> Option<Successive> {
        let mut before = None;
        let pairs = blocks(&node.path, from).filter_map(|block| {
            let (parent, confirmed) = before
                .replace(block)
                .filter(|(it, _)| it.hash == block.0.parent_hash)?;
            Some(Successive {
                first: parent.number,
                last: block.0.number,
                confirmed,
            })
        });
        pairs.reduce(|all, next| Successive {
            first: all.first,
            ..next
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::AppendedAt;
    use crate::raft::codec::encode_configuration;

    fn history(terms: &[u64]) -> History {
        let mut history = History::default();
        add(&mut history, 3, terms);
        history
    }

    /// Each second entry is a configuration.
    fn add(history: &mut History, first: u64, terms: &[u64]) {
        for (index, term) in (first..).zip(terms) {
            let (index, term, appended_at) =
                (Index(index), Term(*term), AppendedAt::from_unix(1, 0));
            let (mut kind, mut data) = (LogType::Noop, None);
            if index.0.is_multiple_of(2) {
                let mut members = Vec::new();
                encode_configuration(&Configuration::default(), &mut members);
                (kind, data) = (LogType::Configuration, Some(members.into()));
            }
            history.add(&Log {
                appended_at,
                ..Log::new(index, term, kind, data)
            });
        }
    }

    #[test]
    fn each_index_has_its_term_and_none_outside_of_the_log() {
        let history = history(&[1, 1, 4, 4, 4, 6]);
        let terms: Vec<_> = (2..10)
            .map(|index| history.term_at(Index(index)).map(|term| term.0))
            .collect();
        assert_eq!(
            terms,
            [
                None,
                Some(1),
                Some(1),
                Some(4),
                Some(4),
                Some(4),
                Some(6),
                None
            ]
        );
        assert_eq!(history.last_elected(), Some((Index(8), Term(6))));
    }

    #[test]
    fn the_newest_configurations_are_kept() {
        let terms = vec![1; 2 * MOST_CONFIGURATIONS + 4];
        let whole = history(&terms);
        assert_eq!(whole.configurations().len(), MOST_CONFIGURATIONS);
        assert_eq!(
            whole.configurations()[0].index,
            Index(8),
            "those of 4 and 6 are gone"
        );
    }
}
