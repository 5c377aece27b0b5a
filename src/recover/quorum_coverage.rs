//! Decides whether the inputs cover a quorum, in which case a recovery loses no committed entry.
//!
//! The inputs must include a majority of the voters in the source server's latest configuration,
//! whether or not that configuration is committed. None of these voters may have been wiped,
//! restored or generated again, and none may run after its state was read.
//!
//! These voters could then have elected the source server by themselves. The recovery is thus
//! equivalent to one Raft election, and leader completeness holds across all membership changes.
//! Half of the voters is not enough.

use serde::{Deserialize, Serialize};

use super::facts::History;
use super::input::Input;
use super::source_server::SourceServer;
use crate::raft::{Index, Term};
use crate::state::StateOrigin;
use crate::verify::{VoteRecord, VoteTally};

/// The voters that have usable state among the inputs, and whether they are a quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// Whether the counted voters are a quorum and the planned head provably keeps their blocks,
    /// so that no committed entry can be lost.
    pub covered: bool,
    /// The index of the source server's latest configuration, or 0 if it has none.
    pub configuration: Index,
    /// The number of voters in that configuration.
    pub voter_count: usize,
    /// The number of votes that elect a leader.
    pub quorum: usize,
    /// The ids of the voters that count toward the quorum.
    pub counted: Vec<String>,
    /// The other voters, each with the reason why it does not count.
    pub uncounted: Vec<Uncounted>,
    /// A human-readable summary.
    pub sentence: String,
}

/// A voter that does not count toward the quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uncounted {
    /// The voter's id.
    pub id: String,
    /// A human-readable reason.
    pub reason: String,
}

impl Coverage {
    /// Counts the voters of the source server's latest configuration that have usable state.
    pub(super) fn new(source: &SourceServer<'_>, inputs: &[Input]) -> Coverage {
        let members = source.known_members(inputs).unwrap_or_default();
        let mut counted = Vec::new();
        let mut uncounted = Vec::new();
        for voter in members.voters() {
            match voter_exclusion(&voter.id, source, inputs) {
                None => counted.push(voter.id.clone()),
                Some(exclusion) => uncounted.push(Uncounted {
                    id: voter.id.clone(),
                    reason: exclusion.to_string(),
                }),
            }
        }
        let voter_count = members.voters().count();
        let quorum = if voter_count > 0 { members.quorum() } else { 0 };
        let mut coverage = Coverage {
            covered: voter_count > 0 && counted.len() >= quorum,
            configuration: source
                .configuration()
                .map_or(Index(0), |latest| latest.index),
            voter_count,
            quorum,
            counted,
            uncounted,
            sentence: String::new(),
        };
        coverage.sentence = coverage.describe(source, inputs);
        coverage
    }

    /// Returns the counted voters that the quorum depends on although their facts may come from a
    /// backup.
    pub(super) fn unconfirmed_voters(
        &self,
        source: &SourceServer<'_>,
        inputs: &[Input],
    ) -> Vec<&str> {
        let mut unconfirmed = Vec::new();
        for id in &self.counted {
            let is_confirmed = inputs.iter().any(|input| {
                input.facts.id == *id
                    && !input.is_origin_unknown
                    && exclusion_reason(input, source, inputs).is_none()
            });
            if !is_confirmed {
                unconfirmed.push(id.as_str());
            }
        }
        let confirmed_count = self.counted.len() - unconfirmed.len();
        let depends_on_unconfirmed = self.covered && confirmed_count < self.quorum;
        if !depends_on_unconfirmed {
            return Vec::new();
        }
        unconfirmed
    }

    /// Returns whether the counted voters are a quorum, whichever head is planned.
    pub(crate) fn has_quorum(&self) -> bool {
        self.voter_count > 0 && self.counted.len() >= self.quorum
    }

    /// Withdraws the promise that nothing can be lost, because the planned head does not keep it.
    pub(super) fn withdraw_promise(&mut self) {
        if self.covered {
            self.covered = false;
            self.sentence = format!(
                "The planned head may discard committed blocks. {}",
                self.tally()
            );
        }
    }

    fn tally(&self) -> String {
        format!(
            "Usable state: {} of {} voters, {} required.",
            self.counted.len(),
            self.voter_count,
            self.quorum
        )
    }

    /// Returns the text of [`Coverage::sentence`].
    fn describe(&self, source: &SourceServer<'_>, inputs: &[Input]) -> String {
        let tally = self.tally();
        if self.covered {
            let unconfirmed = self.unconfirmed_voters(source, inputs).join(", ");
            if unconfirmed.is_empty() {
                return format!(
                    "No committed entry can be lost, provided that no usable input is an older \
                     copy of its server's state. {tally}"
                );
            }
            return format!(
                "Committed entries are kept unless the `recover collect` output for {unconfirmed} \
                 comes from a backup. {tally}"
            );
        }
        let loss = format!("Entries after index {} may be lost.", source.index);
        if self.voter_count == 0 {
            return format!(
                "{loss} The voters are unknown, because server {} lacks the latest configuration.",
                source.id()
            );
        }
        format!("{loss} {tally}")
    }
}

/// The reason why a server's state does not count toward the quorum.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Exclusion {
    #[error("no state found")]
    Missing,
    #[error("{}, so the server may have newer state", describe_copy(.0))]
    Copy(StateOrigin),
    #[error("another input has newer state of this server")]
    Superseded,
    #[error("the server is running")]
    Running,
    #[error("the state is corrupt")]
    Corrupt,
    #[error("the state is corrupt, and was generated again")]
    CorruptAndGenerated,
    #[error("the state is empty")]
    Empty,
    #[error("the server has lost its state, and has started again without a block")]
    StartedAnew,
    #[error("the state is freshly generated")]
    Generated,
    #[error("the state is freshly recovered, but server {source_id} has been used")]
    RecoveredButUnused { source_id: String },
    #[error(
        "server {source_id} has been recovered, and this server may have run on older state since"
    )]
    NotRecovered { source_id: String },
    #[error("the state was rolled back: {evidence}")]
    RolledBack { evidence: String },
    #[error(
        "the state was rolled back: server {voter} voted for this server in term {term}, but its \
         term is {own_term}"
    )]
    LostCandidacy {
        voter: String,
        term: Term,
        own_term: Term,
    },
}

fn describe_copy(origin: &StateOrigin) -> &'static str {
    match origin {
        StateOrigin::Replaced => "in an undo point",
        StateOrigin::Restored => "restored or compacted, and not used since",
        StateOrigin::Salvaged => "salvaged",
        _ => "a backup or copy",
    }
}

impl Exclusion {
    /// Returns whether the server may have a longer log than this input shows. Empty or older state
    /// can stand in for a disk that returns later.
    pub(super) fn may_hide_entries(&self) -> bool {
        !matches!(
            self,
            Exclusion::RecoveredButUnused { .. } | Exclusion::NotRecovered { .. }
        )
    }

    /// Returns whether the server may have lost entries or votes that it had acknowledged.
    pub(super) fn is_rollback(&self) -> bool {
        match self {
            Exclusion::CorruptAndGenerated
            | Exclusion::Generated
            | Exclusion::RecoveredButUnused { .. }
            | Exclusion::RolledBack { .. }
            | Exclusion::LostCandidacy { .. } => true,
            Exclusion::Missing
            | Exclusion::Copy(_)
            | Exclusion::Superseded
            | Exclusion::Running
            | Exclusion::Corrupt
            | Exclusion::Empty
            | Exclusion::StartedAnew
            | Exclusion::NotRecovered { .. } => false,
        }
    }
}

/// Returns why a voter does not count, or `None` if any of its inputs counts. If several inputs
/// are excluded, the reason is that of the last one.
fn voter_exclusion(id: &str, source: &SourceServer<'_>, inputs: &[Input]) -> Option<Exclusion> {
    let mut reason = Some(Exclusion::Missing);
    for input in inputs.iter().filter(|input| input.facts.id == id) {
        reason = exclusion_reason(input, source, inputs);
        if reason.is_none() {
            break;
        }
    }
    reason
}

/// Returns why an input does not count toward the quorum, or `None` if it does.
///
/// An input counts only if it is certain to hold everything that its server has acknowledged. It
/// must be the intact, own state of a stopped server, and must not have been replaced or
/// rolled back.
pub(super) fn exclusion_reason(
    input: &Input,
    source: &SourceServer<'_>,
    inputs: &[Input],
) -> Option<Exclusion> {
    let facts = &input.facts;
    // The order decides which reason is reported, and so whether the input counts as rolled back. A
    // copy or a running server may be behind for harmless reasons.
    if input.is_copy() {
        return Some(Exclusion::Copy(input.state_origin.clone()));
    }
    if facts.running {
        return Some(Exclusion::Running);
    }
    if !facts.is_intact() {
        if facts.history == History::Generated {
            return Some(Exclusion::CorruptAndGenerated);
        }
        return Some(Exclusion::Corrupt);
    }
    if input.has_started_anew(inputs) {
        return Some(Exclusion::StartedAnew);
    }
    match (facts.history, source.facts().history) {
        (History::Empty, _) => return Some(Exclusion::Empty),
        (History::Generated, _) => return Some(Exclusion::Generated),
        (History::Recovered, History::USED) => {
            return Some(Exclusion::RecoveredButUnused {
                source_id: source.id().to_owned(),
            });
        }
        (History::USED, History::Recovered) => {
            return Some(Exclusion::NotRecovered {
                source_id: source.id().to_owned(),
            });
        }
        (History::USED, History::USED | History::Generated | History::Empty)
        | (History::Recovered, History::Recovered | History::Generated | History::Empty) => {}
    }
    if let Some(evidence) = facts.rollback_evidence() {
        return Some(Exclusion::RolledBack {
            evidence: evidence.to_owned(),
        });
    }
    if is_superseded(input, inputs) {
        return Some(Exclusion::Superseded);
    }
    lost_candidacy(input, inputs)
}

/// Returns whether another input, even a corrupt one or a backup, shows the same server at a later
/// time. A server's term never decreases, and it loses an entry only to a leader of a later term.
fn is_superseded(input: &Input, inputs: &[Input]) -> bool {
    let facts = &input.facts;
    inputs
        .iter()
        .filter(|other| other.facts.id == facts.id && other.facts.has_been_used())
        .filter(|other| !other.is_copy_of_past_history(inputs))
        .map(|other| &other.facts)
        .any(|other| {
            other.current_term > facts.current_term || other.last_log_id() > facts.last_log_id()
        })
}

/// Detects that another server voted for this one in a term that this one no longer knows.
///
/// A candidate stores its term before it requests votes, so its state must have been rolled back.
fn lost_candidacy(input: &Input, inputs: &[Input]) -> Option<Exclusion> {
    let records: Vec<VoteRecord<'_>> = inputs
        .iter()
        .filter(|other| !other.is_copy_of_past_history(inputs))
        .map(|other| other.facts.vote_record())
        .collect();
    let candidate = input.facts.vote_record();
    let (term, voters) = VoteTally::new(&records).lost_candidacy(candidate.id, candidate.term)?;
    Some(Exclusion::LostCandidacy {
        voter: (*voters.first()?).to_owned(),
        term,
        own_term: input.facts.current_term,
    })
}
