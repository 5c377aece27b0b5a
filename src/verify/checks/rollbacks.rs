//! Detects rollbacks, by checking that a majority still has what it must once have stored.
//!
//! Some facts on one server's disk prove something about a majority. For example, an entry of term
//! T was appended by a leader, so a majority had stored term T. A server that lacks such state was
//! either down or rolled back, by an old image, a restore or a disk that ignored fsync.
//!
//! For a minority of the servers, the two cases look the same and Raft tolerates both. If more
//! servers lack the state, some were rolled back. Committed entries can then be lost, and a server
//! can vote a second time in a term that it has lost.

use std::collections::BTreeSet;
use std::time::Duration;

use super::wording::servers_with_verb;
use crate::raft::{Configuration, ConfigurationAt, Index, SnapshotMeta, Term};
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::state::entries::Entries;
use crate::verify::history::{ServerLog, ServerLogs};
use crate::verify::log_reread::{ConsecutiveBlocks, LoggedBlock, map_entries};
use crate::verify::node_queries::{
    current_configuration, is_voter, last_index, last_log_id, most_up_to_date, newest_snapshot,
    usable_voters,
};

/// An upper bound for the leader lease, which is 500 ms in op-conductor. A leader steps down if it
/// hears from no quorum for that long. If it kept appending for longer, a quorum was running.
const MAX_LEADER_LEASE: Duration = Duration::from_secs(10);

/// The servers that are checked for a rollback.
pub(crate) struct RollbackCheck<'a> {
    pub logs: ServerLogs<'a>,
    /// Whether the directories are copies, which may have been taken at different times.
    pub are_copies: bool,
}

/// State that was found on fewer than a quorum of the voters.
pub(crate) struct QuorumViolation {
    pub finding: Finding,
    /// Whether the lagging servers may have been rolled back, and were not merely down or slow.
    pub suggests_rollback: bool,
}

/// The kind of state that rolled-back servers lack.
#[derive(Clone, Copy)]
enum MissingState {
    Term,
    Entry,
}

/// The entries at the end of a log that fewer than a quorum of the voters have.
struct UnderReplicatedTail<'a> {
    first_index: Index,
    /// Ids of the checked voters that lack the last entry.
    lagging_voters: Vec<&'a str>,
    /// The first entry that no quorum can have, even if the unchecked voters have every entry.
    first_without_quorum: Option<Index>,
}

impl<'a> RollbackCheck<'a> {
    /// Returns the first proof of a rollback or, if there is none, a warning about entries that
    /// fewer than a quorum have.
    pub(crate) fn run(&self) -> Option<QuorumViolation> {
        let current = current_configuration(self.logs.nodes())?;
        let members = &current.configuration;
        if !self.logs.nodes().iter().any(Node::has_been_used) {
            return None;
        }

        let mut rollback = self
            .check_election_term()
            .or_else(|| self.check_snapshot_entry())
            .or_else(|| self.check_committed_configuration())
            .or_else(|| self.check_nonvoter_entry(&current));
        // If running servers are copied one after another, the last copy always has more blocks.
        if rollback.is_none() && !self.are_copies {
            rollback = self.check_committed_blocks(members);
        }
        if let Some(finding) = rollback {
            return Some(QuorumViolation {
                finding,
                suggests_rollback: true,
            });
        }

        // Without a usable quorum, every entry would look under-replicated.
        if usable_voters(self.logs.nodes(), members).len() < members.quorum() {
            return None;
        }
        self.check_log_tail(members)
    }

    /// Returns only the finding of [`RollbackCheck::run`].
    pub(crate) fn finding(&self) -> Option<Finding> {
        self.run().map(|violation| violation.finding)
    }

    /// Checks that a majority has reached the term of the latest leader.
    ///
    /// A leader appends entries only after a majority has voted for it, and a voter stores the term
    /// before it votes. (hashicorp/raft raft.go runCandidate, requestVote)
    fn check_election_term(&self) -> Option<Finding> {
        let (holder, (first_index, term)) = self
            .logs
            .iter()
            .filter(|log| log.is_known())
            .filter_map(|log| Some((log, log.history.last_leader_start()?)))
            .max_by_key(|(_, (_, term))| *term)?;

        // The election was held under the last configuration before the leader's first entry.
        let electorate = match holder.members_at(Index(first_index.0.saturating_sub(1))) {
            Some(members) => members,
            None => &newest_snapshot(holder.node)?.configuration,
        };
        let lagging = self.voters_where(electorate, |log| {
            log.node.seen_term().is_some_and(|seen| seen < term)
        });
        let evidence = format!(
            "server {} has entries of term {term}, so a majority must have reached that term",
            holder.id()
        );
        rollback_error(&[electorate], &lagging, &evidence, MissingState::Term)
    }

    /// Checks that a majority has the last entry of the newest snapshot. A snapshot contains only
    /// committed entries.
    ///
    /// The snapshot of this tool's recovery is exempt, because it was never on a majority. That of
    /// Raft's own recovery need not have been either, but it is checked: each server builds it from
    /// its own log, so the servers with shorter logs could elect a leader without the others.
    /// (hashicorp/raft api.go RecoverCluster)
    fn check_snapshot_entry(&self) -> Option<Finding> {
        let (holder, snapshot) = self
            .logs
            .iter()
            .filter(|log| !log.node.is_recovered())
            .filter_map(|log| Some((log, newest_snapshot(log.node)?)))
            .max_by_key(|(_, snapshot)| (snapshot.term, snapshot.index))?;
        let SnapshotMeta { index, term, .. } = *snapshot;

        // The entry was committed either by the snapshot's members or by the next configuration.
        let mut configurations = vec![&snapshot.configuration];
        if let Some(next) = holder
            .history
            .configurations()
            .iter()
            .find(|entry| entry.index > index)
        {
            configurations.push(&next.configuration);
        }
        let lagging = self.voters_without_entry(&snapshot.configuration, index, term);
        let evidence = format!(
            "the snapshot of server {} ends at entry {index} of term {term}, so a majority must \
             have stored that entry",
            holder.id()
        );
        rollback_error(&configurations, &lagging, &evidence, MissingState::Entry)
    }

    /// Checks that a majority has the configuration before the last membership change. A leader
    /// starts a change only after the previous configuration is committed.
    fn check_committed_configuration(&self) -> Option<Finding> {
        let (holder, change) = self
            .logs
            .iter()
            .filter_map(|log| Some((log, log.last_membership_change()?)))
            .max_by_key(|(_, change)| change.latest.term)?;
        let ConfigurationAt {
            index,
            term,
            configuration,
        } = change.committed;

        let lagging = self.voters_without_entry(configuration, *index, *term);
        let evidence = format!(
            "server {} has a membership change at index {}, so a majority must have stored entry \
             {index} of term {term}",
            holder.id(),
            change.latest.index
        );
        rollback_error(&[configuration], &lagging, &evidence, MissingState::Entry)
    }

    /// Checks that no nonvoter is ahead of all voters. A leader is a voter, and stores an entry
    /// before it replicates it. (hashicorp/raft raft.go dispatchLogs)
    fn check_nonvoter_entry(&self, current: &ConfigurationAt) -> Option<Finding> {
        let members = &current.configuration;
        let holder = self.logs.iter().max_by_key(|log| last_log_id(log.node))?;
        // A former voter may have been the leader, and may have appended more than it replicated.
        let was_ever_voter = is_voter(members, holder.id())
            || holder
                .history
                .configurations()
                .iter()
                .any(|entry| is_voter(&entry.configuration, holder.id()));
        if was_ever_voter || members.server(holder.id()).is_none() {
            return None;
        }

        let lagging = self.voters_where(members, |log| {
            log.is_known() && last_log_id(log.node) < last_log_id(holder.node)
        });
        if lagging.len() < members.voters().count() {
            return None;
        }
        let evidence = format!(
            "the nonvoter {} has received entry {}, so a voter must have stored that entry",
            holder.id(),
            last_index(holder.node)
        );
        rollback_error(&[members], &lagging, &evidence, MissingState::Entry)
    }

    /// Checks that a majority has the parent of the newest block. A sequencer builds a block only
    /// after its parent is committed.
    fn check_committed_blocks(&self, members: &Configuration) -> Option<Finding> {
        let holder = self.logs.iter().max_by_key(|log| last_log_id(log.node))?;
        let tail = self.under_replicated_tail(members, holder.node)?;
        if !holder.is_known() {
            return None;
        }
        // A short tail may consist of the blocks that were built while running servers were being
        // copied, even if those copies have been restored since.
        let outlasts_lease =
            seconds_spent_appending(holder.node, tail.first_index)? > MAX_LEADER_LEASE.as_secs();
        if !outlasts_lease {
            return None;
        }
        let blocks = ConsecutiveBlocks::find(holder.node, tail.first_index)?;
        let LoggedBlock { index, term, .. } = blocks.last_committed;

        let configurations = configurations_since(holder, index);
        let lagging: BTreeSet<&str> = configurations
            .iter()
            .flat_map(|members| self.voters_without_entry(members, index, term))
            .collect();
        let evidence = format!(
            "server {} has blocks {} to {}, and a block is built only after its parent is \
             committed, so a majority must have stored entry {index} of term {term}",
            holder.id(),
            blocks.first_number,
            blocks.last_number
        );
        rollback_error(
            &configurations,
            &Vec::from_iter(lagging),
            &evidence,
            MissingState::Entry,
        )
    }

    /// Warns about entries of the most up-to-date voter that fewer than a quorum have.
    ///
    /// Entries that were in flight when the leader stopped look the same as entries that the other
    /// voters have lost, except that they span at most one lease. A longer span is no proof either,
    /// because a follower with a full disk renews the lease without storing entries.
    /// (hashicorp/raft raft.go appendEntries, checkLeaderLease)
    fn check_log_tail(&self, members: &Configuration) -> Option<QuorumViolation> {
        // Entries that only nonvoters have were never committed, and nonvoters cannot be elected.
        let holder = most_up_to_date(
            self.logs
                .nodes()
                .iter()
                .filter(|node| is_voter(members, &node.id)),
        )?;
        let is_log_readable = holder.known_log().is_some();
        if !is_log_readable {
            return None;
        }
        let UnderReplicatedTail {
            first_index: first,
            lagging_voters,
            first_without_quorum,
        } = self.under_replicated_tail(members, holder)?;
        let last = last_index(holder);
        // Entries that no leader appended, such as generated ones, need no warning.
        seconds_spent_appending(holder, first)?;
        let seconds = first_without_quorum
            .and_then(|index| seconds_spent_appending(holder, index))
            .unwrap_or(0);
        let suggests_rollback = seconds > MAX_LEADER_LEASE.as_secs();

        let mut message = describe_under_replicated_entries(&holder.id, first, last);
        if suggests_rollback {
            message += &format!(
                ". The entries were appended over {seconds} s, which suggests that {} rolled back \
                 or unable to store them, for example because of a full disk",
                servers_with_verb(&lagging_voters, "was", "were")
            );
        }
        let finding = Finding::warning(FindingId::LogEndUnderReplicated, message)
            .in_node(&holder.id)
            .at_indexes(first.0, last.0);
        Some(QuorumViolation {
            finding,
            suggests_rollback,
        })
    }

    /// Returns the entries of `holder` that fewer than a quorum have, if there are any.
    ///
    /// This is how a leader computes its commit index from its followers' match indexes. A voter
    /// that was not checked or is unreadable counts as having no entry.
    fn under_replicated_tail(
        &self,
        members: &Configuration,
        holder: &Node,
    ) -> Option<UnderReplicatedTail<'a>> {
        let holder_log = self.logs.find(&holder.id)?;
        let last = last_index(holder);

        let mut match_indexes = Vec::new();
        let mut lagging_voters = Vec::new();
        let mut first_missing = Vec::new();
        for voter in members.voters() {
            let Some(log) = self.logs.find(&voter.id).filter(|log| log.is_known()) else {
                match_indexes.push(Index(0));
                continue;
            };
            let match_index = if log.id() == holder.id {
                last
            } else {
                holder_log.last_shared_index(log)
            };
            match_indexes.push(match_index);
            if match_index < last {
                lagging_voters.push(log.id());
                first_missing.push(Index(match_index.0 + 1));
            }
        }

        // In descending order, the index at position `quorum - 1` is the highest that a quorum has.
        match_indexes.sort_unstable_by(|left, right| right.cmp(left));
        let last_on_quorum = *match_indexes.get(members.quorum().checked_sub(1)?)?;
        if last_on_quorum >= last {
            return None;
        }
        first_missing.sort_unstable();
        let fault_tolerance = match_indexes.len() - members.quorum();
        Some(UnderReplicatedTail {
            first_index: Index(last_on_quorum.0 + 1),
            lagging_voters,
            first_without_quorum: first_missing.get(fault_tolerance).copied(),
        })
    }

    /// Returns the ids of the checked voters that are known to lack the entry.
    fn voters_without_entry(
        &self,
        members: &Configuration,
        index: Index,
        term: Term,
    ) -> Vec<&'a str> {
        self.voters_where(members, |log| log.lacks_entry(index, term))
    }

    /// Returns the ids of the checked voters for which `predicate` holds.
    fn voters_where(
        &self,
        members: &Configuration,
        predicate: impl Fn(ServerLog<'_>) -> bool,
    ) -> Vec<&'a str> {
        let voters: BTreeSet<&str> = members.voters().map(|voter| voter.id.as_str()).collect();
        self.logs
            .iter()
            .filter(|log| voters.contains(log.id()) && predicate(*log))
            .map(ServerLog::id)
            .collect()
    }
}

/// Returns the message that fewer than a quorum have the entries `first` to `last` of `holder_id`.
fn describe_under_replicated_entries(holder_id: &str, first: Index, last: Index) -> String {
    let (range, pronoun, subject) = if first == last {
        (format!("entry {first}"), "it", "it was")
    } else {
        (format!("entries {first} to {last}"), "them", "they were")
    };
    format!(
        "server {holder_id} has {range}, but {subject} found on fewer than a quorum of the \
         voters. If {subject} committed, electing a leader that lacks {pronoun} would lose data"
    )
}

/// Returns the configurations that can have committed the entry at `index`: the one that was in
/// effect at that index, and all later ones.
fn configurations_since(log: ServerLog<'_>, index: Index) -> Vec<&Configuration> {
    let later = log
        .history
        .configurations()
        .iter()
        .filter(|entry| entry.index > index)
        .map(|entry| entry.configuration.as_ref());
    log.members_at(index).into_iter().chain(later).collect()
}

/// Returns the error about a rollback, if in each of the `configurations` the voters other than
/// the `lagging` ones are fewer than a quorum. `evidence` says why a quorum must have had the
/// state.
fn rollback_error(
    configurations: &[&Configuration],
    lagging: &[&str],
    evidence: &str,
    missing: MissingState,
) -> Option<Finding> {
    let no_quorum_has_state = configurations
        .iter()
        .all(|members| is_beyond_fault_tolerance(members, lagging));
    if configurations.is_empty() || !no_quorum_has_state {
        return None;
    }
    let contradiction = match missing {
        MissingState::Term => {
            servers_with_verb(lagging, "has an earlier term", "have an earlier term")
        }
        MissingState::Entry => servers_with_verb(lagging, "does not have it", "do not have it"),
    };
    let message = format!(
        "{evidence}. However, {contradiction}, which indicates a rollback or a swapped disk. \
         Committed entries can be lost, and a rolled-back server can vote twice in one term"
    );
    Some(Finding::error(FindingId::ServersRolledBack, message))
}

/// Returns whether more voters are `lagging` than a quorum can do without.
fn is_beyond_fault_tolerance(members: &Configuration, lagging: &[&str]) -> bool {
    let lagging_count = members
        .voters()
        .filter(|voter| lagging.contains(&voter.id.as_str()))
        .count();
    lagging_count > members.voters().count().saturating_sub(members.quorum())
}

/// Returns the seconds between the timestamps of the entry at `first` and of the last entry, or
/// `None` if no leader appended the entry at `first`.
fn seconds_spent_appending(node: &Node, first: Index) -> Option<u64> {
    let mut timestamps = map_entries(Entries::open(&node.path, first).ok(), |entry| {
        entry.appended_at.timestamp()
    });
    let start = timestamps.next()??;
    let end = timestamps.flatten().last().unwrap_or(start);
    Some(u64::try_from(end.duration_since(start).as_secs()).unwrap_or(0))
}
