//! Selects the source server: the input with the most up-to-date log, on which a recovery is based.

use std::cmp::Reverse;

use crate::raft::{ConfigurationAt, Index, Suffrage, Term};
use crate::recover::Error;
use crate::recover::inputs::facts::{History, ServerFacts};
use crate::recover::inputs::input::Input;
use crate::state::is_ahead_of_recovery;

/// The input with the most up-to-date log. As in Raft, the last entries are compared by term and
/// then by index.
///
/// Plan files call this server the "base".
#[derive(Debug, Clone, Copy)]
pub(crate) struct SourceServer<'a> {
    /// The server's state.
    pub(crate) input: &'a Input,
    /// The term of the last entry.
    pub(crate) term: Term,
    /// The index of the last entry.
    pub(crate) index: Index,
}

/// The sort key of candidates for the source server. The greatest wins, and earlier fields take
/// precedence.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Preference<'a> {
    last_term: Term,
    last_index: Index,
    is_intact: bool,
    /// Corruption can destroy the latest configuration in one log, and spare it in an equal one.
    configuration_index: Option<Index>,
    /// Whether the input is the server's own state, and not a copy.
    is_original: bool,
    is_voter: bool,
    lowest_id: Reverse<&'a str>,
}

impl<'a> SourceServer<'a> {
    /// Chooses the most up-to-date log among the `present` inputs, which are of the present history.
    ///
    /// If that input is corrupt, rolled back, or recovered but unused, the best healthy input
    /// replaces it in two cases:
    ///
    /// - The healthy voters are a quorum. The head can still come from the other input.
    /// - The healthy input has advanced since the other was recovered. That recovery then did not
    ///   reach all servers, and the cluster continued without it.
    pub(crate) fn choose(
        present: &[&'a Input],
        has_quorum: impl Fn(SourceServer<'a>) -> bool,
    ) -> Result<SourceServer<'a>, Error> {
        let most_up_to_date = SourceServer::find_among(present)?;
        if is_healthy(most_up_to_date.facts()) {
            return Ok(most_up_to_date);
        }
        let healthy_inputs = present
            .iter()
            .copied()
            .filter(|input| is_healthy(&input.facts));
        if let Some(healthy) = SourceServer::most_up_to_date(healthy_inputs)
            && (has_quorum(healthy) || most_up_to_date.was_overtaken_by(&healthy))
        {
            return Ok(healthy);
        }
        Ok(most_up_to_date)
    }

    /// Finds the most up-to-date log. Freshly generated state is a candidate only if no server has
    /// been used.
    ///
    /// # Errors
    /// Fails if no input has a log entry or a snapshot.
    fn find_among(present: &[&'a Input]) -> Result<SourceServer<'a>, Error> {
        let is_cluster_used = present
            .iter()
            .any(|input| input.facts.is_from_used_cluster());
        let candidates = present
            .iter()
            .copied()
            .filter(|input| !is_cluster_used || input.facts.is_from_used_cluster());
        SourceServer::most_up_to_date(candidates).ok_or(Error::NoEntries)
    }

    /// Returns the server's latest configuration.
    pub(crate) fn configuration(&self) -> Option<&'a ConfigurationAt> {
        self.facts().configuration.as_ref()
    }

    pub(crate) fn facts(&self) -> &'a ServerFacts {
        &self.input.facts
    }

    pub(crate) fn id(&self) -> &'a str {
        &self.facts().id
    }

    /// Returns whether `input` is this very input. Other inputs can have the same server id.
    pub(crate) fn is_same_input(&self, input: &Input) -> bool {
        std::ptr::eq(self.input, input)
    }

    /// Returns whether this server has unused recovered state, and `other` has advanced since that
    /// recovery was planned.
    ///
    /// A plan places its snapshot above every index and term that it saw, so the snapshot shows how
    /// far the servers were at that time.
    fn was_overtaken_by(&self, other: &SourceServer<'_>) -> bool {
        if self.facts().history != History::Recovered {
            return false;
        }
        let Some(planned) = self.facts().snapshot else {
            return false;
        };
        is_ahead_of_recovery((other.index, other.term), (planned.index, planned.term))
    }

    fn most_up_to_date(candidates: impl Iterator<Item = &'a Input>) -> Option<SourceServer<'a>> {
        candidates
            .filter_map(SourceServer::from_input)
            .max_by_key(SourceServer::preference)
    }

    /// Returns `None` if the input has no log entry and no snapshot.
    fn from_input(input: &'a Input) -> Option<SourceServer<'a>> {
        let last = input.facts.last?;
        Some(SourceServer {
            input,
            term: last.term,
            index: last.index,
        })
    }

    fn preference(&self) -> Preference<'a> {
        let member = self
            .configuration()
            .and_then(|latest| latest.configuration.server(self.id()));
        Preference {
            last_term: self.term,
            last_index: self.index,
            is_intact: self.facts().is_intact(),
            configuration_index: self.configuration().map(|latest| latest.index),
            is_original: !self.input.is_copy(),
            is_voter: member.is_some_and(|member| member.suffrage == Suffrage::Voter),
            lowest_id: Reverse(self.id()),
        }
    }
}

/// Returns whether the state has been used, and is neither corrupt nor rolled back.
///
/// Stale state stays the source, as a backup does, because it may be the only trace of a later
/// recovery that replaced the members.
fn is_healthy(facts: &ServerFacts) -> bool {
    facts.is_intact() && !facts.is_rolled_back() && facts.has_been_used()
}
