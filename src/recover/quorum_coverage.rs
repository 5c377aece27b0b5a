//! Whether a committed entry can be lost.
//!
//! It can't if a majority of the voters of the base's own latest configuration is among the inputs,
//! committed or not, none of these was wiped, restored or generated again, and none runs after it
//! was read. Then they could by themselves have elected the base's log, so the recovery is one
//! election by raft's rules, and leader completeness holds over the whole history of membership
//! changes. Half of the voters isn't enough.

use serde::{Deserialize, Serialize};

use super::facts::History;
use super::input::{Input, Origin};
use super::source_server::Base;
use crate::raft::{Index, Term};
use crate::verify::{Proof, Votes};

/// Voters that the inputs cover, and whether they are enough.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// Whether no committed entry can be lost.
    pub covered: bool,
    /// Index of the base's latest configuration; 0 when it has none.
    pub configuration: Index,
    /// Number of voters in it.
    pub voter_count: usize,
    /// Number of them that elect a leader.
    pub quorum: usize,
    /// Ids of its voters that are here and count.
    pub counted: Vec<String>,
    /// Its other voters, and why they don't count.
    pub uncounted: Vec<Uncounted>,
    /// The same in words.
    pub sentence: String,
}

/// A voter that doesn't count.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uncounted {
    /// Its id.
    pub id: String,
    /// Why.
    pub reason: String,
}

impl Coverage {
    pub(super) fn new(base: &Base<'_>, inputs: &[Input]) -> Coverage {
        let members = base.input.facts.members().unwrap_or_default();
        let mut counted = Vec::new();
        let mut uncounted = Vec::new();
        for voter in members.voters() {
            match voter_exclusion(&voter.id, base, inputs) {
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
            configuration: base.configuration().map_or(Index(0), |at| at.index),
            voter_count,
            quorum,
            counted,
            uncounted,
            sentence: String::new(),
        };
        coverage.sentence = coverage.describe(base, inputs);
        coverage
    }

    /// Returns the counted voters that the quorum depends on although their facts may come from a
    /// backup.
    pub(super) fn unconfirmed_voters(&self, base: &Base<'_>, inputs: &[Input]) -> Vec<&str> {
        let mut unconfirmed = Vec::new();
        for id in &self.counted {
            let is_confirmed = inputs.iter().any(|input| {
                input.facts.id == *id
                    && !input.is_origin_unknown
                    && exclusion(input, base, inputs).is_none()
            });
            if !is_confirmed {
                unconfirmed.push(id.as_str());
            }
        }
        if !self.covered || self.counted.len() - unconfirmed.len() >= self.quorum {
            return Vec::new();
        }
        unconfirmed
    }

    fn describe(&self, base: &Base<'_>, inputs: &[Input]) -> String {
        let Coverage {
            voter_count,
            quorum,
            counted,
            ..
        } = self;
        let found = format!(
            "Usable state: {} of {voter_count} voters, {quorum} required.",
            counted.len()
        );
        if self.covered {
            let unconfirmed = self.unconfirmed_voters(base, inputs).join(", ");
            if unconfirmed.is_empty() {
                return format!("No committed entry can be lost. {found}");
            }
            return format!(
                "Committed entries are kept unless the `recover collect` output for {unconfirmed} comes from a backup. {found}"
            );
        }
        let loss = format!("Entries after index {} may be lost.", base.index);
        if *voter_count == 0 {
            return format!(
                "{loss} The voters are unknown, because server {} has no configuration.",
                base.input.facts.id
            );
        }
        format!("{loss} {found}")
    }
}

/// The reason why a server's state does not count toward the quorum.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Exclusion {
    #[error("no state found")]
    Missing,
    #[error("a backup or copy, and the server may have run since it was made")]
    Copy,
    #[error("the server is running")]
    Running,
    #[error("the state is corrupt")]
    Corrupt,
    #[error("the state is corrupt, and was generated again")]
    CorruptAndGenerated,
    #[error("the state is empty")]
    Empty,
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
        "the state was rolled back: server {voter} voted for this server in term {term}, but its term is {own_term}"
    )]
    LostCandidacy {
        voter: String,
        term: Term,
        own_term: Term,
    },
}

impl Exclusion {
    /// Returns whether the server may have lost entries or votes that it had acknowledged.
    pub(super) fn is_rollback(&self) -> bool {
        match self {
            Exclusion::CorruptAndGenerated
            | Exclusion::Generated
            | Exclusion::RecoveredButUnused { .. }
            | Exclusion::RolledBack { .. }
            | Exclusion::LostCandidacy { .. } => true,
            Exclusion::Missing
            | Exclusion::Copy
            | Exclusion::Running
            | Exclusion::Corrupt
            | Exclusion::Empty
            | Exclusion::NotRecovered { .. } => false,
        }
    }
}

/// Returns why a voter does not count, or `None` if any of its inputs counts.
fn voter_exclusion(id: &str, base: &Base<'_>, inputs: &[Input]) -> Option<Exclusion> {
    let mut reason = Exclusion::Missing;
    for input in inputs.iter().filter(|input| input.facts.id == id) {
        reason = exclusion(input, base, inputs)?;
    }
    Some(reason)
}

/// Returns why an input does not count, or `None` if it does.
pub(super) fn exclusion(input: &Input, base: &Base<'_>, inputs: &[Input]) -> Option<Exclusion> {
    let facts = &input.facts;
    if input.origin == Origin::Backup {
        return Some(Exclusion::Copy);
    }
    if facts.running {
        return Some(Exclusion::Running);
    }
    if !facts.damage.is_empty() {
        if facts.history == History::Generated {
            return Some(Exclusion::CorruptAndGenerated);
        }
        return Some(Exclusion::Corrupt);
    }
    let source = &base.input.facts;
    match (facts.history, source.history) {
        (History::Empty, _) => Some(Exclusion::Empty),
        (History::Generated, _) => Some(Exclusion::Generated),
        (History::Recovered, History::Ran) => Some(Exclusion::RecoveredButUnused {
            source_id: source.id.clone(),
        }),
        (History::Ran, History::Recovered) => Some(Exclusion::NotRecovered {
            source_id: source.id.clone(),
        }),
        _ => match &facts.set_back {
            Some(evidence) => Some(Exclusion::RolledBack {
                evidence: evidence.clone(),
            }),
            None => lost_candidacy(input, inputs),
        },
    }
}

/// Detects that another server voted for this one in a term that it no longer knows.
fn lost_candidacy(input: &Input, inputs: &[Input]) -> Option<Exclusion> {
    let proofs: Vec<Proof<'_>> = inputs.iter().map(|input| input.facts.proof()).collect();
    let own = input.facts.proof();
    let (term, voters) = Votes::of(&proofs).forgotten(own.id, own.term)?;
    Some(Exclusion::LostCandidacy {
        voter: (*voters.first()?).to_owned(),
        term,
        own_term: input.facts.current_term,
    })
}
