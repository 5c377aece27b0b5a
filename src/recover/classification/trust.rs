//! Judges whether one input has everything that its server has acknowledged.

use std::path::PathBuf;

use super::chain_evidence::ClientTip;
use super::source_server::SourceServer;
use super::staleness::{Staleness, find_staleness, has_head_of_restored_peer};
use crate::raft::Term;
use crate::recover::inputs::block_evidence::BlockEvidence;
use crate::recover::inputs::facts::History;
use crate::recover::inputs::input::Input;
use crate::recover::inputs::lineage::Lineage;
use crate::state::StateOrigin;
use crate::verify::{VoteRecord, VoteTally};

/// How far a plan can rely on an input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Trust {
    /// The state counts toward the quorum, and the chain has run on it. Recovered state that was
    /// never started is proven too, because its plan has named what it discards.
    Proven,
    /// The state counts toward the quorum, but nothing shows that the chain has run on it.
    Unproven,
    /// The state does not count toward the quorum.
    Excluded(Exclusion),
}

/// The reason why a server's state does not count toward the quorum.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Exclusion {
    #[error("no state found")]
    Missing,
    #[error("{}, so the server may have newer state", describe_copy(.0))]
    Copy(StateOrigin),
    #[error(transparent)]
    Stale(Staleness),
    #[error("the state is outdated, because {} has block {number}", path.display())]
    Contradicted { path: PathBuf, number: u64 },
    #[error("the state is behind the chain, because {} has block {}", .0.client, .0.number)]
    BehindChain(ClientTip),
    #[error("another input has newer state of this server")]
    Superseded,
    #[error("the server is running")]
    Running,
    #[error("the state is corrupt")]
    Corrupt,
    #[error("the state is corrupt, and was generated again")]
    CorruptAndGenerated,
    #[error("the state has blocks in an unknown format")]
    UnknownHead,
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
    /// Returns whether the input has every entry that its server has stored.
    pub(super) fn shows_whole_log(&self) -> bool {
        matches!(
            self,
            Exclusion::RecoveredButUnused { .. } | Exclusion::NotRecovered { .. }
        )
    }

    /// Returns whether the input may be the disk that its server last ran on. Any other state may
    /// stand in for a disk that returns later.
    pub(super) fn may_be_last_disk(&self) -> bool {
        self.shows_whole_log()
            || matches!(
                self,
                Exclusion::Running | Exclusion::Corrupt | Exclusion::UnknownHead
            )
    }

    /// Returns whether the server may have lost entries or votes that it had acknowledged.
    pub(crate) fn is_rollback(&self) -> bool {
        match self {
            Exclusion::CorruptAndGenerated
            | Exclusion::Generated
            | Exclusion::RecoveredButUnused { .. }
            | Exclusion::RolledBack { .. }
            | Exclusion::LostCandidacy { .. } => true,
            Exclusion::Missing
            | Exclusion::Copy(_)
            | Exclusion::Stale(_)
            | Exclusion::Contradicted { .. }
            | Exclusion::BehindChain(_)
            | Exclusion::Superseded
            | Exclusion::Running
            | Exclusion::Corrupt
            | Exclusion::UnknownHead
            | Exclusion::Empty
            | Exclusion::StartedAnew
            | Exclusion::NotRecovered { .. } => false,
        }
    }
}

impl Trust {
    /// Judges `input` beside the `present` inputs, which are those of the present history.
    pub(crate) fn of(
        input: &Input,
        lineage: Lineage,
        source: &SourceServer<'_>,
        present: &[&Input],
    ) -> Trust {
        if let Some(exclusion) = find_exclusion(input, lineage, source, present) {
            return Trust::Excluded(exclusion);
        }
        if is_proven(input, present) {
            Trust::Proven
        } else {
            Trust::Unproven
        }
    }

    /// Returns why the input does not count toward the quorum, or `None` if it does.
    pub(crate) fn exclusion(&self) -> Option<&Exclusion> {
        match self {
            Trust::Proven | Trust::Unproven => None,
            Trust::Excluded(exclusion) => Some(exclusion),
        }
    }
}

/// Returns whether the chain has run on `input`, or a recovery has just written it.
pub(super) fn is_proven(input: &Input, present: &[&Input]) -> bool {
    let has_run_chain = input.block_evidence == BlockEvidence::OwnBlock
        && !has_head_of_restored_peer(input, present);
    has_run_chain || input.facts.history == History::Recovered
}

/// Returns why an input does not count toward the quorum, or `None` if it does.
///
/// An input counts only if it is the intact, own state of a stopped server, and if nothing shows
/// that it was replaced or rolled back.
fn find_exclusion(
    input: &Input,
    lineage: Lineage,
    source: &SourceServer<'_>,
    present: &[&Input],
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
        if facts.has_only_unknown_head() {
            return Some(Exclusion::UnknownHead);
        }
        return Some(Exclusion::Corrupt);
    }
    if lineage == Lineage::StartedAnew {
        return Some(Exclusion::StartedAnew);
    }
    match (facts.history, source.facts().history) {
        (History::Empty, _) => return Some(Exclusion::Empty),
        (History::Generated, _) => return Some(Exclusion::Generated),
        (History::Recovered, History::Used) => {
            return Some(Exclusion::RecoveredButUnused {
                source_id: source.id().to_owned(),
            });
        }
        (History::Used, History::Recovered) => {
            let not_recovered = Exclusion::NotRecovered {
                source_id: source.id().to_owned(),
            };
            return Some(find_staleness(input, present).map_or(not_recovered, Exclusion::Stale));
        }
        (History::Used, History::Used | History::Generated | History::Empty)
        | (History::Recovered, History::Recovered | History::Generated | History::Empty) => {}
    }
    if let Some(evidence) = &facts.rollback_evidence {
        return Some(Exclusion::RolledBack {
            evidence: evidence.clone(),
        });
    }
    if is_superseded(input, present) {
        return Some(Exclusion::Superseded);
    }
    lost_candidacy(input, present).or_else(|| find_staleness(input, present).map(Exclusion::Stale))
}

/// Returns whether another input, even a corrupt one or a backup, shows the same server at a later
/// time. A server's term never decreases, and it loses an entry only to a leader of a later term.
fn is_superseded(input: &Input, present: &[&Input]) -> bool {
    let facts = &input.facts;
    present
        .iter()
        .map(|other| &other.facts)
        .filter(|other| other.id == facts.id && other.has_been_used())
        .any(|other| other.current_term > facts.current_term || other.last > facts.last)
}

/// Detects that another server voted for this one in a term that this one no longer knows.
///
/// A candidate stores its term before it requests votes, so its state must have been rolled back.
fn lost_candidacy(input: &Input, present: &[&Input]) -> Option<Exclusion> {
    let records: Vec<VoteRecord<'_>> = present
        .iter()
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
