//! Content of one server's directory, and what follows from it.

mod consistency;
mod read;
mod readability;

use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
pub(crate) use read::is_no_file;
use serde::Serialize;

use crate::payload::{StoredHead, Version};
use crate::raft::{ConfigurationAt, Index, LogSummary, StableState, Suffrage, Term};
use crate::report::Finding;
use crate::state::snapshots::{Snapshots, head_of_snapshot};
use crate::state::store::Store;

/// Distance of a recovery's term from the highest of all others. Servers that go on without it must
/// not come to have an entry of its index in its term, as the first one of their next leader would
/// be with a distance of 1: raft would take that for the snapshot, and leave them with their old
/// head. What a generated cluster appends is as far from its first entries: a server that is
/// bootstrapped anew by itself doesn't come to these terms.
pub(crate) const TERM_DISTANCE: u64 = 1000;

/// Whether a server whose last entry is `last` has more than the plan saw from which another one
/// was recovered: it has a later term than all that was seen, or has reached the index of the
/// recovery's `snapshot`.
pub(crate) fn is_beyond(last: (Index, Term), snapshot: (Index, Term)) -> bool {
    last.0 >= snapshot.0 || last.1.0.saturating_add(TERM_DISTANCE) > snapshot.1.0
}

/// Content of one server's directory.
#[derive(Debug, Clone, Default)]
pub struct Node {
    /// Name of the directory, which must be the server's id.
    pub id: String,
    /// The directory.
    pub path: PathBuf,
    /// raft-log.db as a file.
    pub log_store: Store,
    /// raft-stable.db as a file.
    pub stable_store: Store,
    /// The log.
    pub log: LogSummary,
    /// Term and vote.
    pub stable: StableState,
    /// The highest unsafe head of the log.
    pub head: Option<StoredHead>,
    /// The forms of the payloads in the log.
    pub payload_versions: Vec<Version>,
    /// The snapshots.
    pub snapshots: Snapshots,
    /// Findings about this directory.
    pub findings: Vec<Finding>,
}

/// Whether a node will ask for votes, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Candidacy {
    /// Whether it will, once it hears from no leader.
    pub will: bool,
    /// Why.
    pub reason: String,
}

impl Node {
    /// The configuration that raft will act by: the last of the log, or the snapshot's.
    /// (hashicorp/raft api.go NewRaft, restoreSnapshot)
    pub fn latest_configuration(&self) -> Option<ConfigurationAt> {
        let snapshot = self.snapshots.listed.first();
        let from_log = self.log.latest_configuration.as_ref();
        match (snapshot, from_log) {
            (Some(snapshot), Some(log)) if log.index > snapshot.index => Some(log.clone()),
            (Some(snapshot), _) => Some(ConfigurationAt {
                index: snapshot.configuration_index,
                term: snapshot.term,
                configuration: Arc::new(snapshot.configuration.clone()),
            }),
            (None, log) => log.cloned(),
        }
    }

    /// The members that the server will act by. The configuration that the named plan adds on
    /// followers never counts.
    pub fn members(&self) -> Option<ConfigurationAt> {
        let planned = self
            .log
            .first_configuration
            .as_ref()
            .filter(|_| self.is_planned())
            .cloned();
        planned.or_else(|| self.latest_configuration())
    }

    /// Whether the log ends before the newest snapshot does. So it is on a server that was far
    /// behind and received a snapshot, and never on the one that made it; raft's own recovery
    /// leaves no log at all. (hashicorp/raft raft.go installSnapshot, api.go RecoverCluster)
    pub fn log_ends_below_snapshot(&self) -> bool {
        let snapshot = self.snapshots.listed.first().map(|meta| meta.index);
        self.known_log()
            .and_then(|log| log.last)
            .is_some_and(|(last, _)| snapshot.is_some_and(|end| last < end))
    }

    /// The head in the newest snapshot.
    pub fn head_of_snapshot(&self) -> Option<StoredHead> {
        head_of_snapshot(&self.path, &self.snapshots)
    }

    /// Index and term of the last entry, or of the newest snapshot when that is newer.
    pub fn last(&self) -> (Index, Term) {
        let snapshot = self
            .snapshots
            .listed
            .first()
            .map(|meta| (meta.index, meta.term));
        snapshot
            .into_iter()
            .chain(self.log.last)
            .max()
            .unwrap_or_default()
    }

    /// Whether the node will ask for votes. (hashicorp/raft raft.go runFollower)
    pub fn candidacy(&self) -> Candidacy {
        if let Some(failure) = self.start_failure() {
            let file = failure.place.file.as_deref().unwrap_or("its directory");
            return Candidacy {
                will: false,
                reason: format!(
                    "the server cannot start because of {} in {file}",
                    failure.id
                ),
            };
        }
        let Some(latest) = self.latest_configuration() else {
            return Candidacy {
                will: false,
                reason: "the server has no configuration, so it knows no peers".to_owned(),
            };
        };
        let is_voter = |at: &ConfigurationAt| {
            at.configuration
                .server(&self.id)
                .is_some_and(|server| server.suffrage == Suffrage::Voter)
        };
        if !is_voter(&latest) && self.members().as_ref().is_some_and(is_voter) {
            let reason = format!(
                "the server waits for the initial leader, because entry {} makes it a nonvoter until then",
                latest.index
            );
            return Candidacy {
                will: false,
                reason,
            };
        }
        let from = format!("in its latest configuration (index {})", latest.index);
        match latest
            .configuration
            .server(&self.id)
            .map(|server| server.suffrage)
        {
            Some(Suffrage::Voter) => Candidacy {
                will: true,
                reason: format!("the server is a voter {from}"),
            },
            Some(other) => Candidacy {
                will: false,
                reason: format!("the server has the suffrage {other} {from}"),
            },
            None => Candidacy {
                will: false,
                reason: format!("{:?} is not a member {from}", self.id),
            },
        }
    }

    /// As [`Node::candidacy`].
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use candidacy")]
    pub fn campaign(&self) -> Candidacy {
        self.candidacy()
    }

    /// Whether it has neither an entry nor a snapshot: it was added a moment ago, or has lost both.
    pub fn is_empty(&self) -> bool {
        self.known_log().is_some_and(|log| log.count == 0) && self.snapshots.listed.is_empty()
    }

    /// Whether it is as it was generated: raft has not written a single entry or snapshot since.
    pub fn is_untouched(&self) -> bool {
        self.known_log()
            .is_some_and(|log| log.count > 0 && log.dated == 0)
            && self.snapshots.listed.is_empty()
    }

    /// Whether it is as a recovery made it: raft has not written a single entry or snapshot since.
    /// The log continues a snapshot that no server took: its name has no time.
    pub fn is_recovered(&self) -> bool {
        let Some(snapshot) = self.snapshots.listed.first() else {
            return false;
        };
        let (index, term) = (snapshot.index, snapshot.term);
        let first = Some((Index(index.0.saturating_add(1)), term));
        self.log.dated == 0 && self.log.first == first && snapshot.id == format!("{term}-{index}-0")
    }

    /// Whether it is as a plan made it, of a new cluster or of a recovered one.
    pub fn is_planned(&self) -> bool {
        self.is_untouched() || self.is_recovered()
    }

    /// The last term of its plan, when CurrentTerm and vote are those that `generate` wrote: no
    /// server has seen that term.
    pub(crate) fn planned_term(&self) -> Option<Term> {
        let first = self
            .log
            .first_configuration
            .as_ref()
            .filter(|_| self.is_untouched())?;
        let last = first.term.0.saturating_add(first.voters().count() as u64);
        (self.known_stable()?.term().0 == last.saturating_add(TERM_DISTANCE)).then_some(Term(last))
    }

    /// The highest term that it has seen, as far as it knows.
    pub(crate) fn seen_term(&self) -> Option<Term> {
        let stable = self.known_stable()?;
        // A heartbeat can set the term back.
        let stored = stable.term().max(stable.last_vote_term.unwrap_or_default());
        Some(self.planned_term().unwrap_or(stored))
    }

    /// Growth of its log, when it can be determined.
    pub fn growth(&self) -> Option<Growth> {
        let log = self.known_log()?;
        Growth::new(log.count, log.dated, log.times, &self.log_store)
    }

    /// Whether a node has led or followed on this state.
    pub fn has_run(&self) -> bool {
        self.log.dated > 0 || (!self.snapshots.listed.is_empty() && !self.is_recovered())
    }
}

/// By default, op-conductor makes a snapshot every 8,192 entries and keeps the newest 10,240: a log
/// grows no further. (op-conductor flags raft.snapshot-threshold, raft.trailing-logs)
const MOST_ENTRIES: u64 = 8_192 + 10_240;

/// Space that a log needs on its volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Growth {
    /// Bytes that an hour adds.
    pub bytes_per_hour: u64,
    /// Bytes that are still to come until snapshots cut off as much as is added.
    pub bytes_to_come: u64,
    /// Bytes of free pages in the file, which are used first.
    pub free_bytes: u64,
}

impl Growth {
    /// Of a log of `count` entries, of which leaders appended `dated` between two `times`; none if
    /// that says nothing.
    pub fn new(
        count: u64,
        dated: u64,
        times: Option<(Timestamp, Timestamp)>,
        store: &Store,
    ) -> Option<Growth> {
        let (first, last) = times?;
        let seconds = u64::try_from(last.duration_since(first).as_secs())
            .ok()
            .filter(|seconds| *seconds > 0)?;
        let page_size = store.page_size as u64;
        let free_bytes = store.free_pages?.saturating_mul(page_size);
        let used = store
            .page_count
            .saturating_mul(page_size)
            .saturating_sub(free_bytes);
        let bytes_per_entry = used.checked_div(count)?;
        let between = u128::from(dated.saturating_sub(1)) * 3600;
        let hourly = u128::from(bytes_per_entry).saturating_mul(between) / u128::from(seconds);
        Some(Growth {
            bytes_per_hour: u64::try_from(hourly).unwrap_or(u64::MAX),
            bytes_to_come: bytes_per_entry.saturating_mul(MOST_ENTRIES.saturating_sub(count)),
            free_bytes,
        })
    }

    /// That of two logs on one volume.
    #[must_use]
    pub(crate) fn plus(self, other: Growth) -> Growth {
        Growth {
            bytes_per_hour: self.bytes_per_hour.saturating_add(other.bytes_per_hour),
            bytes_to_come: self.bytes_to_come.saturating_add(other.bytes_to_come),
            free_bytes: self.free_bytes.saturating_add(other.free_bytes),
        }
    }

    /// Hours until a volume with `free` bytes is full, if nothing is ever cut off.
    pub fn hours_to_fill(&self, free: u64) -> Option<u64> {
        free.saturating_add(self.free_bytes)
            .checked_div(self.bytes_per_hour)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_is_by_entries_over_time() {
        let store = Store {
            page_size: 4096,
            page_count: 1100,
            free_pages: Some(100),
            ..Store::default()
        };
        let times = |seconds| Some((Timestamp::UNIX_EPOCH, Timestamp::new(seconds, 0).unwrap()));
        let growth = Growth::new(1000, 1000, times(999), &store).unwrap();
        let expected = Growth {
            bytes_per_hour: 3600 * 4096,
            bytes_to_come: 17_432 * 4096,
            free_bytes: 409_600,
        };
        assert_eq!(growth, expected);
        assert_eq!(growth.hours_to_fill(10 * 3600 * 4096), Some(10));
        // Nothing is known of a log that no leader wrote to, or only at one moment.
        assert_eq!(Growth::new(1000, 0, None, &store), None);
        assert_eq!(Growth::new(1000, 9, times(0), &store), None);
        assert_eq!(Growth::new(0, 0, times(9), &store), None);
        // An entry an hour in a large file, and 2^64 of everything.
        let huge = Store {
            page_size: 65_536,
            page_count: u64::MAX,
            free_pages: Some(0),
            ..Store::default()
        };
        assert!(Growth::new(1, u64::MAX, times(1), &huge).is_some());
    }
}
