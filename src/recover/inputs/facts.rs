//! The summary of one server's state from which a recovery is planned. It holds no log entries.
//!
//! Plans and collected files store these types. A field that is renamed must keep its stored key,
//! because a missing key of an `Option` is read as `None` without an error.

use serde::{Deserialize, Serialize};

use crate::payload::StoredHead;
use crate::raft::{Configuration, ConfigurationAt, Index, LogId, SnapshotMeta, Term, Vote};
use crate::report::FindingId;
use crate::state::Node;
use crate::verify::VoteRecord;

/// A summary of one server's Raft state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServerFacts {
    /// The server's id.
    pub(crate) id: String,
    /// How the state was created, and whether it has been used since.
    pub(crate) history: History,
    /// The `CurrentTerm` in the stable store.
    pub(crate) current_term: Term,
    /// The last vote that the server cast.
    pub(crate) vote: Option<Vote>,
    /// The last entry, as Raft compares it in an election. A snapshot counts if it is ahead of the
    /// log.
    #[serde(serialize_with = "LogId::serialize_as_object")]
    pub(crate) last: Option<LogId>,
    /// The highest term in the stable store, the log and the snapshots.
    pub(crate) highest_term: Term,
    /// The highest index in the log and the snapshots.
    pub(crate) highest_index: Index,
    /// The latest configuration. For unused generated or recovered state, this is the
    /// configuration of all members.
    pub(crate) configuration: Option<ConfigurationAt>,
    /// The last entry that the newest snapshot includes.
    #[serde(serialize_with = "LogId::serialize_as_object")]
    pub(crate) snapshot: Option<LogId>,
    /// The stored block with the highest number, which op-conductor treats as its unsafe head.
    pub(crate) head: Option<StoredBlock>,
    /// The block that was stored last, if it differs from `head`.
    pub(crate) last_head: Option<StoredBlock>,
    /// The corruption that was found in the state, one item per error. The only warning that is
    /// included is that the unsafe head is unknown (PAY-003). `head` is then a lower bound.
    #[serde(rename = "damage")]
    pub(crate) corruption: Vec<Corruption>,
    /// Whether the server was running when its state was read.
    pub(crate) running: bool,
    /// Evidence that the state was rolled back, which means that the server once had newer state.
    #[serde(rename = "set_back")]
    pub(crate) rollback_evidence: Option<String>,
    /// The hexadecimal SHA-256 of the log entries, the stable store's values and the snapshot
    /// metadata. Opening a database does not change it.
    pub(crate) sha256: String,
}

/// How a server's state was created, and whether it has been used since.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum History {
    /// The state has been used: it has entries that a leader appended.
    #[serde(rename = "ran")]
    Used,
    /// The state is still as `generate` or Raft's bootstrap created it.
    Generated,
    /// The state is still as `recover apply` created it.
    Recovered,
    /// The state has no log entry and no snapshot.
    Empty,
}

/// A block in a server's log or snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredBlock {
    /// The block number.
    pub(crate) number: u64,
    /// The block hash, as `0x` and 64 hexadecimal digits.
    pub(crate) hash: String,
    /// The index of the log entry or the snapshot that holds the block.
    pub(crate) index: Index,
}

/// Corruption that was found in a server's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Corruption {
    /// The finding's id, such as `BOLT-002`.
    pub(crate) id: String,
    /// The finding's message.
    pub(crate) message: String,
}

impl History {
    pub(super) fn from_node(node: &Node) -> History {
        if node.log.count == 0 && node.snapshots.listed.is_empty() {
            History::Empty
        } else if node.is_recovered() {
            History::Recovered
        } else if node.is_freshly_generated() {
            History::Generated
        } else {
            History::Used
        }
    }
}

impl ServerFacts {
    /// Returns the members of the latest configuration, if the server has one.
    pub(crate) fn members(&self) -> Option<Configuration> {
        self.configuration
            .as_ref()
            .map(|latest| latest.configuration.as_ref().clone())
    }

    /// Returns the number of the highest stored block.
    pub(crate) fn head_number(&self) -> Option<u64> {
        self.head.as_ref().map(|head| head.number)
    }

    /// Returns whether the state has corruption of this kind.
    pub(crate) fn has_corruption(&self, id: FindingId) -> bool {
        self.corruption.iter().any(|found| found.id == id.code())
    }

    /// Returns whether the state has blocks in an unknown format, so that [`ServerFacts::head`]
    /// is only a lower bound.
    pub(crate) fn has_unknown_head(&self) -> bool {
        self.has_corruption(FindingId::CommandNotAPayload)
    }

    /// Returns whether the state has blocks in an unknown format, and nothing is corrupt.
    pub(crate) fn has_only_unknown_head(&self) -> bool {
        let code = FindingId::CommandNotAPayload.code();
        self.has_unknown_head()
            && self
                .corruption
                .iter()
                .all(|corruption| corruption.id == code)
    }

    /// Records `evidence` that the server once had newer state, unless there is some already.
    pub(crate) fn mark_rolled_back(&mut self, evidence: &str) {
        self.rollback_evidence
            .get_or_insert_with(|| evidence.to_owned());
    }

    /// Returns whether no error was found in the state.
    pub(crate) fn is_intact(&self) -> bool {
        self.corruption.is_empty()
    }

    /// Returns whether there is evidence that the server once had newer state.
    pub(crate) fn is_rolled_back(&self) -> bool {
        self.rollback_evidence.is_some()
    }

    /// Returns whether the state has entries that a leader appended.
    pub(crate) fn has_been_used(&self) -> bool {
        self.history == History::Used
    }

    /// Returns whether the state comes from a cluster that has been used, either directly or
    /// through a recovery.
    pub(crate) fn is_from_used_cluster(&self) -> bool {
        matches!(self.history, History::Used | History::Recovered)
    }

    /// Returns whether the state has no entry, and is corrupt or has a term. A new directory has
    /// neither trait.
    pub(crate) fn may_have_lost_log(&self) -> bool {
        self.history == History::Empty && (!self.is_intact() || self.current_term > Term(0))
    }

    /// Returns whether both describe the same state. Releases word their messages differently, so
    /// those are ignored.
    pub(crate) fn describes_same_state(&self, other: &ServerFacts) -> bool {
        self.without_messages() == other.without_messages()
    }

    fn without_messages(&self) -> ServerFacts {
        let mut facts = self.clone();
        for corruption in &mut facts.corruption {
            corruption.message.clear();
        }
        if let Some(evidence) = &mut facts.rollback_evidence {
            evidence.clear();
        }
        facts
    }

    /// Returns the server's term and vote, which can show that a candidate has lost its own term.
    pub(crate) fn vote_record(&self) -> VoteRecord<'_> {
        let vote = self
            .vote
            .as_ref()
            .map(|vote| (vote.term, vote.candidate.as_str()));
        let members = self
            .configuration
            .as_ref()
            .map(|latest| latest.configuration.as_ref());
        let is_planned = matches!(self.history, History::Recovered | History::Generated);
        VoteRecord::new(&self.id, self.current_term, vote, members, is_planned)
    }
}

impl From<StoredHead> for StoredBlock {
    fn from(stored: StoredHead) -> StoredBlock {
        StoredBlock {
            number: stored.head.number,
            hash: stored.head.hash.to_string(),
            index: Index(stored.index),
        }
    }
}

/// Returns the last entry as Raft sees it: a snapshot counts if it is ahead of the log.
/// (hashicorp/raft state.go getLastEntry)
pub(crate) fn last_entry(node: &Node) -> Option<LogId> {
    let snapshot_end = node.snapshots.listed.first().map(SnapshotMeta::log_id);
    let log_end = node.log.last.map(LogId::from);
    snapshot_end
        .into_iter()
        .chain(log_end)
        .max_by_key(|end| end.index)
}
