//! Reports the rollbacks that [`crate::verify::majority`] detects, and entries at the end of a log
//! that fewer than a quorum have.
//!
//! Servers that were restored from one backup of running servers may lag without an error. That also
//! excuses a running server which really was rolled back before the backup. A further copy of the
//! restored state does not record that origin, so its lag is reported as a rollback again.

use super::wording::servers_with_verb;
use crate::raft::{Configuration, Index, LogId};
use crate::report::{Finding, FindingId};
use crate::state::entries::Entries;
use crate::state::origin::copy_mark::restored_from_running;
use crate::state::{Node, current_configuration};
use crate::verify::history::ServerLogs;
use crate::verify::log_reread::map_entries;
use crate::verify::majority::{Claim, LogOutline, OutlinedServer, Violation, find_violations};
use crate::verify::node_queries::{is_voter, last_index, most_up_to_date, usable_voters};

/// The servers that are checked for a rollback.
pub(crate) struct RollbackCheck<'a> {
    pub logs: ServerLogs<'a>,
    /// Whether the directories are copies, which may have been taken at different times.
    pub are_copies: bool,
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
    pub(crate) fn run(&self) -> Option<Finding> {
        let members = current_configuration(self.logs.nodes())?.configuration;
        if !self.logs.nodes().iter().any(Node::has_been_used) {
            return None;
        }

        let logs = self.logs.iter();
        let outlines: Vec<_> = logs
            .map(|log| (log.id(), LogOutline::new(log.node, log.history)))
            .collect();
        let mut outlined_servers: Vec<_> = outlines
            .iter()
            .map(|(id, outline)| OutlinedServer { id, outline })
            .collect();
        let proofs = outlines
            .iter()
            .flat_map(|(id, outline)| outline.proofs.iter().map(|proof| (*id, proof)));
        let violations = find_violations(proofs.clone(), &outlined_servers);

        // A server that kept running after its copy may have stored what the later copies have.
        let running_ids = restored_from_running(self.logs.nodes());
        outlined_servers.retain(|server| !running_ids.contains(&server.id));
        let outlasts_lease = find_violations(proofs, &outlined_servers)
            .iter()
            .any(|violation| matches!(violation.claim, Claim::Lease(_)));
        // If running servers are copied one after another, the last copy always has more blocks. A
        // short tail may consist of those, even if the copies have been restored since.
        let do_blocks_count = outlasts_lease && !self.are_copies;
        let error = violations
            .iter()
            .filter(|violation| do_blocks_count || !matches!(violation.claim, Claim::Parent { .. }))
            .find_map(rollback_error);
        // Without a usable quorum, every entry would look under-replicated.
        if error.is_some() || usable_voters(self.logs.nodes(), &members).len() < members.quorum() {
            return error;
        }
        self.check_log_tail(&members, outlasts_lease)
    }

    /// Warns about entries of the most up-to-date voter that fewer than a quorum have.
    ///
    /// Entries that were in flight when the leader stopped look the same as entries that the other
    /// voters have lost, unless they outlast the leader's lease.
    fn check_log_tail(&self, members: &Configuration, outlasts_lease: bool) -> Option<Finding> {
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

        let mut message = describe_under_replicated_entries(&holder.id, first, last);
        if outlasts_lease
            && let Some(index) = first_without_quorum
            && let Some(seconds) = seconds_spent_appending(holder, index)
        {
            message += &format!(
                ". The entries were appended over {seconds} s, which suggests that {} rolled back \
                 or unable to store them, for example because of a full disk",
                servers_with_verb(&lagging_voters, "was", "were")
            );
        }
        let finding = Finding::warning(FindingId::LogEndUnderReplicated, message)
            .in_node(&holder.id)
            .at_indexes(first.0, last.0);
        Some(finding)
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
}

/// Makes a warning about entries that fewer than a quorum have name its cause, if `nodes` were
/// restored from one backup of running servers.
pub(crate) fn explain_restored_log_ends(nodes: &[Node], findings: &mut [Finding]) {
    const MESSAGE: &str = "the servers were backed up one after another while the cluster was \
                           running, so the earlier copies lack the last entries of this server. If \
                           those copies elect a leader, the blocks in these entries are lost";
    const HINT: &str = "to give every server the last block, run `recover plan` on the backup, and \
                        apply that plan";
    for finding in findings {
        if finding.is(FindingId::LogEndUnderReplicated) && restored_from_running(nodes).len() > 1 {
            MESSAGE.clone_into(&mut finding.message);
            *finding = finding.clone().hint(HINT);
        }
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

/// Returns the error about a violation, unless its claim is no proof.
fn rollback_error(violation: &Violation<'_>) -> Option<Finding> {
    let Violation {
        holder,
        claim,
        lagging,
    } = violation;
    let evidence = match *claim {
        Claim::Term(term) => format!(
            "server {holder} has entries of term {term}, so a majority must have reached that term"
        ),
        Claim::Snapshot(LogId { term, index }) => format!(
            "the snapshot of server {holder} ends at entry {index} of term {term}, so a majority \
             must have stored that entry"
        ),
        Claim::Configuration {
            entry: LogId { term, index },
            change,
        } => format!(
            "server {holder} has a membership change at index {change}, so a majority must have \
             stored entry {index} of term {term}"
        ),
        Claim::Replicated(LogId { index, .. }) => format!(
            "the nonvoter {holder} has received entry {index}, so a voter must have stored that \
             entry"
        ),
        Claim::Parent {
            entry: LogId { term, index },
            child,
        } => format!(
            "server {holder} has block {}, and a block is built only after its parent is \
             committed, so a majority must have stored entry {index} of term {term}",
            child.number
        ),
        Claim::Lease(_) => return None,
    };
    let contradiction = match claim {
        Claim::Term(_) => servers_with_verb(lagging, "has an earlier term", "have an earlier term"),
        _ => servers_with_verb(lagging, "does not have it", "do not have it"),
    };
    let message = format!(
        "{evidence}. However, {contradiction}, which indicates a rollback or a swapped disk. \
         Committed entries can be lost, and a rolled-back server can vote twice in one term"
    );
    Some(Finding::error(FindingId::ServersRolledBack, message))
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
