//! Facts that a plan needs of one server's state: a few numbers, and no log.

use serde::{Deserialize, Serialize};

use crate::durable::Sha256;
use crate::payload::StoredHead;
use crate::raft::{Configuration, ConfigurationAt, Index, Log, Term, Vote, codec};
use crate::state::Node;
use crate::verify::Proof;

/// The facts about one server's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Facts {
    /// Id of the server.
    pub id: String,
    /// History of the state since it was made.
    pub history: History,
    /// CurrentTerm.
    pub current_term: Term,
    /// The last vote.
    pub vote: Option<Vote>,
    /// The last entry, as raft compares it in an election: of the log, or of a snapshot above it.
    pub last: Option<Position>,
    /// The highest term of anything that is stored.
    pub highest_term: Term,
    /// The highest index of anything that is stored.
    pub highest_index: Index,
    /// The latest configuration. Of planned state that never ran, that of all members.
    pub configuration: Option<ConfigurationAt>,
    /// The newest snapshot.
    pub snapshot: Option<Position>,
    /// The block with the highest number that is stored, which op-conductor takes for its head.
    pub head: Option<StoredBlock>,
    /// The block that was stored last, where that is another one.
    pub last_head: Option<StoredBlock>,
    /// Problems of the state, errors only.
    pub damage: Vec<Damage>,
    /// Whether the server ran when it was read.
    pub running: bool,
    /// Reason to think that the state is older than what the server had before, when that shows.
    pub set_back: Option<String>,
    /// SHA-256 of what is stored, in hexadecimal: entries, stable keys and metas of snapshots. Opening a store doesn't change it.
    pub sha256: String,
}

/// History of a server's state since it was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum History {
    /// A leader's entries are in it.
    Ran,
    /// As `generate` or raft's bootstrap made it.
    Generated,
    /// As `recover apply` made it.
    Recovered,
    /// Nothing is stored.
    Empty,
}

/// Position of an entry in a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// Term of the entry.
    pub term: Term,
    /// Its index.
    pub index: Index,
}

/// A block that is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredBlock {
    /// Its number.
    pub number: u64,
    /// Its hash: `0x` and 64 digits.
    pub hash: String,
    /// Index of its entry, or of the snapshot that holds it.
    pub index: Index,
}

/// Something that is wrong with the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damage {
    /// Id of the finding.
    pub id: String,
    /// Description of the problem.
    pub message: String,
}

impl History {
    pub(super) fn of(node: &Node) -> History {
        if node.log.count == 0 && node.snapshots.listed.is_empty() {
            History::Empty
        } else if node.is_recovered() {
            History::Recovered
        } else if node.is_untouched() {
            History::Generated
        } else {
            History::Ran
        }
    }
}

impl Facts {
    /// The members of the latest configuration, when there is one.
    pub fn members(&self) -> Option<Configuration> {
        self.configuration
            .as_ref()
            .map(|at| at.configuration.as_ref().clone())
    }

    /// Returns whether both describe the same state. Releases word their messages differently, so those are ignored.
    pub(super) fn describes_same_state(&self, other: &Facts) -> bool {
        self.without_prose() == other.without_prose()
    }

    fn without_prose(&self) -> Facts {
        let mut facts = self.clone();
        for damage in &mut facts.damage {
            damage.message.clear();
        }
        if let Some(reason) = &mut facts.set_back {
            reason.clear();
        }
        facts
    }

    /// What the server proves about others.
    pub(super) fn proof(&self) -> Proof<'_> {
        let vote = self
            .vote
            .as_ref()
            .map(|vote| (vote.term, vote.candidate.as_str()));
        let members = self
            .configuration
            .as_ref()
            .map(|at| at.configuration.as_ref());
        let is_planned = matches!(self.history, History::Recovered | History::Generated);
        Proof::new(&self.id, self.current_term, vote, members, is_planned)
    }

    /// Term and index of the last entry: what a vote goes by.
    pub fn rank(&self) -> Option<(Term, Index)> {
        self.last.map(|last| (last.term, last.index))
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

/// The hash of a server's content, whatever pages it is on.
#[derive(Debug, Default, Clone)]
pub(super) struct ContentHash(Sha256);

impl ContentHash {
    pub(super) fn add(&mut self, log: &Log<'_>) {
        self.0.update(log.index.0.to_be_bytes());
        self.0.update(log.term.0.to_be_bytes());
        self.0.update([log.kind.to_byte()]);
        self.bytes(log.data.as_deref());
        self.bytes(log.extensions.as_deref());
        self.0.update(log.appended_at.seconds.to_be_bytes());
        self.0.update(log.appended_at.nanos.to_be_bytes());
    }

    /// Adds what isn't in the log. A missing CurrentTerm is 0: raft writes that back when it starts.
    pub(super) fn finish(mut self, node: &Node) -> String {
        self.0.update(node.stable.term().0.to_be_bytes());
        let vote_term = node.stable.last_vote_term.map(|term| term.0.to_be_bytes());
        self.bytes(vote_term.as_ref().map(|bytes| &bytes[..]));
        self.bytes(node.stable.last_vote_cand.as_deref());
        for meta in &node.snapshots.listed {
            self.bytes(Some(meta.id.as_bytes()));
            for number in [
                meta.index.0,
                meta.term.0,
                meta.configuration_index.0,
                meta.size,
            ] {
                self.0.update(number.to_be_bytes());
            }
            let mut members = Vec::new();
            codec::encode_configuration(&meta.configuration, &mut members);
            self.bytes(Some(&members));
            self.bytes(Some(&meta.crc));
        }
        self.0.finish()
    }

    fn bytes(&mut self, bytes: Option<&[u8]>) {
        self.0.update(
            bytes
                .map_or(u64::MAX, |bytes| bytes.len() as u64)
                .to_be_bytes(),
        );
        self.0.update(bytes.unwrap_or_default());
    }
}
