//! A compact summary of one server's log: the term at each index, and the configuration entries.

use std::collections::VecDeque;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use super::node_queries::{last_index, newest_snapshot};
use crate::payload::BlockRef;
use crate::raft::codec::decode_configuration;
use crate::raft::{Configuration, ConfigurationAt, Index, Log, LogId, LogType, Term};
use crate::state::Node;
use crate::state::entries::block_head;

/// Only this many of a log's last configurations are kept. No real cluster changes its members
/// more often between two snapshots.
const MAX_CONFIGURATIONS: usize = 1000;

/// An upper bound for the leader lease, which is 500 ms in op-conductor. A leader steps down if it
/// hears from no quorum for that long.
const MAX_LEADER_LEASE: SignedDuration = SignedDuration::from_secs(10);

/// A range of consecutive entries that have the same term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TermSpan {
    /// The index of the first entry.
    pub first: u64,
    /// The index of the last entry.
    pub last: u64,
    /// The term of the entries.
    pub term: Term,
}

impl TermSpan {
    pub(super) fn is_followed_by(&self, next: &TermSpan) -> bool {
        self.last.checked_add(1) == Some(next.first)
    }
}

/// The summary of one log. It is built entry by entry during the scan.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LogHistory {
    spans: Vec<TermSpan>,
    configurations: Vec<ConfigurationAt>,
    first_leader_index: Option<Index>,
    last_leader_start: Option<(Index, Term)>,
    last_block: Option<(LogId, BlockRef)>,
    last_child: Option<(LogId, BlockRef)>,
    /// The last entry of each second, from the last one that is older than the lease.
    recent_entries: VecDeque<(Timestamp, LogId)>,
}

impl LogHistory {
    /// Adds the next entry of the log.
    #[inline]
    pub(crate) fn add(&mut self, entry: &Log<'_>) {
        let Log { index, term, .. } = *entry;
        match self.spans.last_mut() {
            Some(span) if span.term == term && span.last.checked_add(1) == Some(index.0) => {
                span.last = index.0;
            }
            _ => self.spans.push(TermSpan {
                first: index.0,
                last: index.0,
                term,
            }),
        }

        // Only leaders set a timestamp. Entries of a bootstrap or a plan have the zero time.
        let is_from_leader = !entry.appended_at.is_zero();
        let starts_new_term = self
            .last_leader_start
            .is_none_or(|(_, last_term)| term > last_term);
        if is_from_leader && starts_new_term {
            self.first_leader_index.get_or_insert(index);
            self.last_leader_start = Some((index, term));
        }

        if let Some(time) = entry.appended_at.timestamp() {
            self.add_time(time, LogId { term, index });
        }
        if let Some(head) = block_head(entry) {
            if let Some((parent_entry, parent)) = self.last_block
                && parent.hash == head.parent_hash
            {
                self.last_child = Some((parent_entry, (&head).into()));
            }
            self.last_block = Some((LogId { term, index }, (&head).into()));
        }

        if entry.kind == LogType::Configuration
            && let Ok(members) = decode_configuration(entry.data.as_deref().unwrap_or_default())
        {
            if self.configurations.len() == MAX_CONFIGURATIONS {
                self.configurations.remove(0);
            }
            self.configurations.push(ConfigurationAt {
                index,
                term,
                configuration: Arc::new(members),
            });
        }
    }

    fn add_time(&mut self, time: Timestamp, entry: LogId) {
        let recent = &mut self.recent_entries;
        // A later leader's clock may be behind that of an earlier one.
        while recent
            .back()
            .is_some_and(|(last, _)| last.as_second() >= time.as_second())
        {
            recent.pop_back();
        }
        recent.push_back((time, entry));
        while recent
            .get(1)
            .is_some_and(|(second, _)| time.duration_since(*second) > MAX_LEADER_LEASE)
        {
            recent.pop_front();
        }
    }

    /// Returns the last entry after which the leader kept appending for longer than its lease.
    pub(super) fn last_entry_before_lease(&self) -> Option<LogId> {
        let (first_time, entry) = self.recent_entries.front()?;
        let (last_time, _) = self.recent_entries.back()?;
        (last_time.duration_since(*first_time) > MAX_LEADER_LEASE).then_some(*entry)
    }

    /// Returns the last block that directly follows its parent, and the entry of that parent.
    pub(super) fn last_child(&self) -> Option<(LogId, BlockRef)> {
        self.last_child
    }

    /// Forgets the configurations that may have been replaced before `node` received its newest
    /// snapshot or an earlier one, so that no check takes them for committed.
    ///
    /// A follower that installs a snapshot keeps its old entries and continues after the snapshot,
    /// which leaves a gap in its log. No leader overwrites the entries before that gap, although
    /// the last of them may never have been committed. The last entry that a plan gives to a
    /// follower is always of this kind. (hashicorp/raft raft.go installSnapshot)
    ///
    /// Of the configurations before a gap, only the last one is in doubt, because a leader appends
    /// a configuration only after the previous one is committed. One that a later leader has built
    /// on is kept too, as evidence of the cluster that the log belongs to.
    pub(crate) fn discard_superseded_configurations(&mut self, node: &Node) {
        let Some(snapshot) = newest_snapshot(node) else {
            return;
        };
        for (position, span) in self.spans.iter().enumerate() {
            let next = self.spans.get(position + 1);
            let is_before_gap = next.is_none_or(|next| !span.is_followed_by(next));
            // The leader of the snapshot's own term had all entries of that term.
            let is_superseded = span.last < snapshot.index.0 && span.term < snapshot.term;
            if !is_before_gap || !is_superseded {
                continue;
            }
            // Entry 1 identifies the cluster, and no leader replaces it.
            let doubtful_indexes = span.first.max(2)..=span.last;
            if let Some(last) = self
                .configurations
                .iter()
                .rposition(|entry| doubtful_indexes.contains(&entry.index.0))
            {
                self.configurations.remove(last);
            }
        }
    }

    /// Returns the lowest index from which the log reaches `index` without a gap, if it has that
    /// entry.
    pub(crate) fn contiguous_since(&self, index: Index) -> Option<Index> {
        let mut start = self.span_at(index)?;
        let earlier_count = self.spans.partition_point(|span| span.last < index.0);
        for earlier in self.spans[..earlier_count].iter().rev() {
            if !earlier.is_followed_by(start) {
                break;
            }
            start = earlier;
        }
        Some(Index(start.first))
    }

    /// Returns the term spans in log order.
    pub(super) fn spans(&self) -> &[TermSpan] {
        &self.spans
    }

    /// Returns the term of the entry at `index`, if the log has that entry.
    pub(super) fn term_at(&self, index: Index) -> Option<Term> {
        self.span_at(index).map(|span| span.term)
    }

    /// Returns the last entry that the log has at or before `index`.
    pub(super) fn last_entry_up_to(&self, index: Index) -> Option<(Index, Term)> {
        let span = self.spans.iter().rfind(|span| span.first <= index.0)?;
        Some((Index(span.last.min(index.0)), span.term))
    }

    /// Returns the entry at `index`, if it is a configuration.
    pub(super) fn configuration_at(&self, index: Index) -> Option<&ConfigurationAt> {
        self.configurations
            .iter()
            .find(|entry| entry.index == index)
    }

    /// Returns the configuration entries in log order.
    pub(super) fn configurations(&self) -> &[ConfigurationAt] {
        &self.configurations
    }

    /// Returns whether an elected leader appended any of the log's entries up to `index`.
    pub(super) fn has_leader_entry_up_to(&self, index: Index) -> bool {
        self.first_leader_index.is_some_and(|first| first <= index)
    }

    /// Returns the first entry of the last term in which an elected leader appended entries.
    pub(super) fn last_leader_start(&self) -> Option<(Index, Term)> {
        self.last_leader_start
    }

    fn span_at(&self, index: Index) -> Option<&TermSpan> {
        let position = self.spans.partition_point(|span| span.last < index.0);
        self.spans
            .get(position)
            .filter(|span| span.first <= index.0)
    }

    /// Returns the first index of the span that contains `index`, or `index` if there is none.
    fn span_start(&self, index: Index) -> u64 {
        self.span_at(index).map_or(index.0, |span| span.first)
    }
}

/// The last two configurations of a log, of which the earlier one is known to be committed.
pub(super) struct MembershipChange<'a> {
    pub committed: &'a ConfigurationAt,
    pub latest: &'a ConfigurationAt,
}

/// A checked server together with the summary of its log.
#[derive(Clone, Copy)]
pub(crate) struct ServerLog<'a> {
    pub node: &'a Node,
    pub history: &'a LogHistory,
}

/// The checked servers, each with the summary of its log.
#[derive(Clone, Copy, Default)]
pub(crate) struct ServerLogs<'a> {
    nodes: &'a [Node],
    histories: &'a [LogHistory],
}

impl<'a> ServerLogs<'a> {
    /// Pairs each of `nodes` with the history at the same position.
    pub(super) fn new(nodes: &'a [Node], histories: &'a [LogHistory]) -> ServerLogs<'a> {
        debug_assert_eq!(nodes.len(), histories.len());
        ServerLogs { nodes, histories }
    }

    pub(super) fn nodes(self) -> &'a [Node] {
        self.nodes
    }

    pub(super) fn iter(self) -> impl Iterator<Item = ServerLog<'a>> {
        self.nodes
            .iter()
            .zip(self.histories)
            .map(|(node, history)| ServerLog { node, history })
    }

    /// Returns the log of the server `id`, if that server was checked.
    pub(super) fn find(self, id: &str) -> Option<ServerLog<'a>> {
        self.iter().find(|log| log.id() == id)
    }
}

impl<'a> ServerLog<'a> {
    pub(super) fn id(self) -> &'a str {
        &self.node.id
    }

    /// Returns whether the content of the log is known, which it is not if the file is corrupt.
    pub(super) fn is_known(self) -> bool {
        self.node.known_log().is_some()
    }

    /// Returns whether the server's newest snapshot covers the entry with this index and term.
    pub(super) fn snapshot_covers(self, index: Index, term: Term) -> bool {
        newest_snapshot(self.node)
            .is_some_and(|snapshot| snapshot.index >= index && snapshot.term >= term)
    }

    /// Returns whether the server has stored the entry, in its log or before a compaction.
    ///
    /// A snapshot that ends beyond the log does not count. A leader sent it, so its entries were
    /// only ever in the logs of other servers.
    pub(super) fn has_entry(self, index: Index, term: Term) -> bool {
        let was_compacted =
            self.snapshot_covers(index, term) && !self.node.log_ends_below_snapshot();
        was_compacted || self.history.term_at(index) == Some(term)
    }

    /// Returns whether the log is known and the server has not stored the entry.
    pub(super) fn lacks_entry(self, index: Index, term: Term) -> bool {
        self.is_known() && !self.has_entry(index, term)
    }

    /// Returns the last membership change, if a leader made it. A leader appends a configuration
    /// only after the previous one is committed. (hashicorp/raft raft.go
    /// configurationChangeChIfStable)
    pub(super) fn last_membership_change(self) -> Option<MembershipChange<'a>> {
        if !self.is_known() {
            return None;
        }
        let [.., committed, latest] = self.history.configurations() else {
            return None;
        };
        // The configurations that a plan wrote precede the first leader, and prove nothing.
        let (leader_start, _) = self.history.last_leader_start?;
        if latest.index < leader_start {
            return None;
        }
        Some(MembershipChange { committed, latest })
    }

    /// Returns the members that were in effect at `index`, according to the log and the newest
    /// snapshot.
    pub(super) fn members_at(self, index: Index) -> Option<&'a Configuration> {
        // Of two configurations at one index, the snapshot's comes last and is chosen.
        let (_, members) = self
            .configurations()
            .filter(|(since, _)| *since <= index)
            .max_by_key(|(since, _)| *since)?;
        Some(members)
    }

    /// Returns the last index up to which both logs are equal, or 0 if they differ from the start.
    ///
    /// By the Log Matching property, logs that have the same term at an index are equal up to it.
    pub(super) fn last_shared_index(self, other: ServerLog<'_>) -> Index {
        let mut index = last_index(self.node).min(last_index(other.node));
        while index > Index(0) {
            match (self.term_at(index), other.term_at(index)) {
                (Some(own_term), Some(other_term)) if own_term != other_term => {
                    // The terms differ throughout the overlap of the two spans, so it is skipped.
                    let conflict_start = self
                        .history
                        .span_start(index)
                        .max(other.history.span_start(index));
                    index = Index(conflict_start.saturating_sub(1));
                }
                // A compacted entry was committed, so it cannot differ within a cluster.
                _ => return index,
            }
        }
        index
    }

    /// Returns the index at which one of two separately bootstrapped servers joined the cluster of
    /// the other, if that has happened.
    ///
    /// That index is the newest configuration that both servers have. The logs may differ before
    /// it, because the joining server's earlier state was superseded.
    pub(super) fn join_index(self, other: ServerLog<'_>) -> Option<Index> {
        let own_initial = self.initial_configuration()?;
        let other_initial = other.initial_configuration()?;
        if own_initial
            .configuration
            .has_same_members(&other_initial.configuration)
        {
            return None;
        }

        let (index, members) = self
            .configurations()
            .filter(|(index, _)| {
                other
                    .configurations()
                    .any(|(other_index, _)| other_index == *index)
            })
            .max_by_key(|(index, _)| *index)?;
        let has_same_members = other
            .configurations()
            .any(|entry| entry == (index, members));
        let terms_conflict = matches!(
            (self.history.term_at(index), other.history.term_at(index)),
            (Some(own_term), Some(other_term)) if own_term != other_term
        );
        // Index 1 holds each server's own bootstrap, so it cannot be where one of them joined.
        if !has_same_members || terms_conflict || index <= Index(1) {
            return None;
        }
        Some(index)
    }

    /// Returns the configuration at index 1, if the log still has it.
    pub(super) fn initial_configuration(self) -> Option<&'a ConfigurationAt> {
        self.node
            .log
            .first_configuration
            .as_ref()
            .filter(|entry| entry.index == Index(1))
    }

    /// Returns the configurations in the log and in the newest snapshot, each with its index.
    fn configurations(self) -> impl Iterator<Item = (Index, &'a Configuration)> {
        let in_log = self
            .history
            .configurations()
            .iter()
            .map(|entry| (entry.index, &*entry.configuration));
        let in_snapshot = newest_snapshot(self.node)
            .map(|snapshot| (snapshot.configuration_index, &snapshot.configuration));
        in_log.chain(in_snapshot)
    }

    /// Returns the term at `index`, from the snapshot if that ends there and otherwise from the
    /// log.
    fn term_at(self, index: Index) -> Option<Term> {
        match newest_snapshot(self.node) {
            Some(snapshot) if snapshot.index == index => Some(snapshot.term),
            _ => self.history.term_at(index),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::AppendedAt;
    use crate::raft::codec::encode_configuration;

    /// Returns the history of a log that starts at `first` and has a configuration at each even
    /// index.
    fn history_with_terms(first: Index, terms: &[u64]) -> LogHistory {
        let mut history = LogHistory::default();
        for (index, &term) in (first.0..).zip(terms) {
            let mut entry = Log::new(Index(index), Term(term), LogType::Noop, None);
            entry.appended_at = AppendedAt::from_unix(1, 0);
            if index.is_multiple_of(2) {
                let mut members = Vec::new();
                encode_configuration(&Configuration::default(), &mut members);
                entry.kind = LogType::Configuration;
                entry.data = Some(members.into());
            }
            history.add(&entry);
        }
        history
    }

    #[test]
    fn term_is_known_only_for_indexes_in_the_log() {
        let history = history_with_terms(Index(3), &[1, 1, 4, 4, 4, 6]);

        assert_eq!(history.term_at(Index(2)), None);
        for (index, term) in [(3, 1), (4, 1), (5, 4), (6, 4), (7, 4), (8, 6)] {
            assert_eq!(history.term_at(Index(index)), Some(Term(term)));
        }
        assert_eq!(history.term_at(Index(9)), None);
        assert_eq!(history.last_leader_start(), Some((Index(8), Term(6))));
    }

    #[test]
    fn oldest_configurations_are_dropped_beyond_the_limit() {
        let terms = vec![1; 2 * MAX_CONFIGURATIONS + 4];
        let history = history_with_terms(Index(3), &terms);
        assert_eq!(history.configurations().len(), MAX_CONFIGURATIONS);
        assert_eq!(
            history.configurations()[0].index,
            Index(8),
            "the entries at 4 and 6 are dropped"
        );
    }
}
