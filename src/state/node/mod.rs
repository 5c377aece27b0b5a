//! The Raft state of one server, and the facts that follow from it.

mod consistency;
mod growth;
mod head_format;
pub(super) mod members;
mod read;
mod readability;
pub(super) mod unknown_head;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use serde::Serialize;

pub use self::growth::Growth;
pub(crate) use self::read::is_not_regular_file;
use crate::payload::{StoredHead, Version};
use crate::raft::{
    ConfigurationAt, Index, LogId, LogSummary, SnapshotMeta, StableState, Suffrage, Term,
};
use crate::report::Finding;
use crate::state::database::store::Store;
use crate::state::recovery_position::TERM_DISTANCE;
use crate::state::snapshots::{Snapshots, newest_snapshot_head};

/// The Raft state that was read from one server directory.
///
/// A node is what a server has on disk, whereas a [`Server`](crate::raft::Server) is a member that
/// a configuration lists.
#[derive(Debug, Clone, Default)]
pub struct Node {
    /// The name of the directory, which must be the server id.
    pub id: String,
    /// The path of the directory.
    pub path: PathBuf,
    /// File-level facts about raft-log.db.
    pub log_store: Store,
    /// File-level facts about raft-stable.db.
    pub stable_store: Store,
    /// A summary of the log entries.
    pub log: LogSummary,
    /// The current term and the last vote.
    pub stable: StableState,
    /// The highest unsafe head in the log and the newest snapshot. Entries before a gap that the
    /// snapshot covers do not count. If the log ends in entries of an unknown format (PAY-003),
    /// this is only a lower bound.
    // `known_head` leaves such a lower bound out.
    pub head: Option<StoredHead>,
    /// The versions of the payloads in the log.
    pub payload_versions: Vec<Version>,
    /// The content of the snapshots directory.
    pub snapshots: Snapshots,
    /// The findings about this directory.
    pub findings: Vec<Finding>,
}

/// Whether a server will start an election, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Candidacy {
    /// Whether the server requests votes when it hears from no leader. See
    /// [`Candidacy::starts_elections`].
    pub will: bool,
    /// The explanation, for display.
    pub reason: String,
}

impl Candidacy {
    /// Returns whether the server requests votes when it hears from no leader. This method reads
    /// [`Candidacy::will`].
    pub fn starts_elections(&self) -> bool {
        self.will
    }

    fn ineligible(reason: String) -> Candidacy {
        Candidacy {
            will: false,
            reason,
        }
    }
}

impl Node {
    /// Returns the snapshot that Raft loads at startup.
    fn newest_snapshot(&self) -> Option<&SnapshotMeta> {
        self.snapshots.listed.first()
    }

    /// Returns the configuration that Raft uses at startup: the last one in the log if it follows
    /// the newest snapshot, and otherwise the snapshot's. (hashicorp/raft api.go NewRaft,
    /// restoreSnapshot)
    pub fn latest_configuration(&self) -> Option<ConfigurationAt> {
        match (self.newest_snapshot(), &self.log.latest_configuration) {
            (Some(snapshot), Some(in_log)) if in_log.index > snapshot.index => Some(in_log.clone()),
            (Some(snapshot), _) => Some(ConfigurationAt {
                index: snapshot.configuration_index,
                term: snapshot.term,
                configuration: Arc::new(snapshot.configuration.clone()),
            }),
            (None, in_log) => in_log.clone(),
        }
    }

    /// Returns the effective membership. This ignores the temporary configuration that a plan gives
    /// to followers so that the initial leader wins the first election.
    pub fn members(&self) -> Option<ConfigurationAt> {
        match &self.log.first_configuration {
            Some(first) if self.is_planned() => Some(first.clone()),
            _ => self.latest_configuration(),
        }
    }

    /// Returns whether the log has entries but ends before the index of the newest snapshot.
    ///
    /// This happens on a server that was far behind and received a snapshot, and never on the
    /// server that took the snapshot. Raft's own recovery leaves no log at all. (hashicorp/raft
    /// raft.go installSnapshot, api.go RecoverCluster)
    pub fn log_ends_below_snapshot(&self) -> bool {
        let Some((last_index, _)) = self.known_log().and_then(|log| log.last) else {
            return false;
        };
        self.newest_snapshot()
            .is_some_and(|snapshot| last_index < snapshot.index)
    }

    /// Reads the unsafe head from the newest snapshot.
    pub fn head_of_snapshot(&self) -> Option<StoredHead> {
        newest_snapshot_head(&self.path, &self.snapshots)
    }

    /// Returns the index and term of the last entry, or of the newest snapshot if that is newer.
    pub fn last(&self) -> (Index, Term) {
        let snapshot = self.newest_snapshot().map(|meta| (meta.index, meta.term));
        snapshot.max(self.log.last).unwrap_or_default()
    }

    /// Returns [`Node::last`] as the key by which Raft compares logs.
    pub(crate) fn last_log_id(&self) -> LogId {
        self.last().into()
    }

    /// Returns whether the server will start an election, and why. (hashicorp/raft raft.go
    /// runFollower)
    pub fn candidacy(&self) -> Candidacy {
        if let Some(failure) = self.start_failure() {
            let file = failure.place.file.as_deref().unwrap_or("its directory");
            return Candidacy::ineligible(format!(
                "the server cannot start because of {} in {file}",
                failure.id
            ));
        }
        let Some(latest) = self.latest_configuration() else {
            let reason = "the server has no configuration, so it knows no peers";
            return Candidacy::ineligible(reason.to_owned());
        };

        let suffrage = self.suffrage_in(&latest);
        let planned_suffrage = self
            .members()
            .and_then(|members| self.suffrage_in(&members));
        if suffrage != Some(Suffrage::Voter) && planned_suffrage == Some(Suffrage::Voter) {
            return Candidacy::ineligible(format!(
                "the server waits for the initial leader, because entry {} makes it a nonvoter \
                 until then",
                latest.index
            ));
        }

        let source = format!("in its latest configuration (index {})", latest.index);
        match suffrage {
            Some(Suffrage::Voter) => Candidacy {
                will: true,
                reason: format!("the server is a voter {source}"),
            },
            Some(other) => {
                Candidacy::ineligible(format!("the server has the suffrage {other} {source}"))
            }
            None => Candidacy::ineligible(format!("{:?} is not a member {source}", self.id)),
        }
    }

    /// Returns this server's suffrage, or `None` if it is not one of the `members`.
    fn suffrage_in(&self, members: &ConfigurationAt) -> Option<Suffrage> {
        members
            .configuration
            .server(&self.id)
            .map(|server| server.suffrage)
    }

    /// Returns whether the server has no entry and no snapshot. It has either just been added or
    /// lost its data.
    pub fn is_empty(&self) -> bool {
        self.known_log().is_some_and(|log| log.count == 0) && self.snapshots.listed.is_empty()
    }

    /// Returns whether the state was generated and Raft has not written an entry or a snapshot
    /// since. Generated entries have no timestamp.
    pub fn is_freshly_generated(&self) -> bool {
        self.known_log()
            .is_some_and(|log| log.count > 0 && log.dated == 0)
            && self.snapshots.listed.is_empty()
    }

    /// Returns whether a recovery wrote the state and Raft has not written an entry or a snapshot
    /// since.
    ///
    /// The log of such a state continues a snapshot that has the time 0 in its name.
    pub fn is_recovered(&self) -> bool {
        let Some(SnapshotMeta {
            id, index, term, ..
        }) = self.newest_snapshot()
        else {
            return false;
        };
        let next_index = Index(index.0.saturating_add(1));
        self.log.dated == 0
            && self.log.first == Some((next_index, *term))
            && *id == format!("{term}-{index}-0")
    }

    /// Returns whether the state is still as `generate` or `recover` wrote it.
    pub fn is_planned(&self) -> bool {
        self.is_freshly_generated() || self.is_recovered()
    }

    /// Returns the last term of the generated plan, if the current term is still the one that
    /// `generate` stored. No server has really seen that stored term.
    pub(crate) fn planned_term(&self) -> Option<Term> {
        if !self.is_freshly_generated() {
            return None;
        }
        let first = self.log.first_configuration.as_ref()?;
        let last_planned = first.term.0.saturating_add(first.voters().count() as u64);
        let generated_term = Term(last_planned.saturating_add(TERM_DISTANCE));
        (self.known_stable()?.term() == generated_term).then_some(Term(last_planned))
    }

    /// Returns the highest term that the server has seen, according to its stable store.
    pub(crate) fn seen_term(&self) -> Option<Term> {
        let stable = self.known_stable()?;
        // A heartbeat can lower the current term, so the term of the last vote may be higher.
        let stored = stable.term().max(stable.last_vote_term.unwrap_or_default());
        Some(self.planned_term().unwrap_or(stored))
    }

    /// Estimates the growth of the log, if it has enough data for that.
    pub fn growth(&self) -> Option<Growth> {
        let log = self.known_log()?;
        Growth::new(log.count, log.dated, log.times, &self.log_store)
    }

    /// Returns whether a server has been a leader or a follower with this state.
    pub fn has_been_used(&self) -> bool {
        self.log.dated > 0 || (!self.snapshots.listed.is_empty() && !self.is_recovered())
    }

    /// Returns the term of freshly generated state. The first election raises that term.
    pub(crate) fn generated_term(&self) -> Option<Term> {
        if !self.is_freshly_generated() {
            return None;
        }
        Some(self.known_stable()?.term())
    }

    /// Returns whether the server may have run. A server without a readable entry may have, unless
    /// its term is 0 or the [`Node::generated_term`] of another server.
    pub(crate) fn may_have_run(&self, generated_terms: &BTreeSet<Term>) -> bool {
        let has_no_entry = self.known_log().is_none_or(|log| log.count == 0);
        let has_initial_term = self.known_stable().is_some_and(|stable| {
            stable.term() == Term(0) || generated_terms.contains(&stable.term())
        });
        self.has_been_used() || (has_no_entry && !has_initial_term)
    }
}
