//! Pauses and resumes op-conductors.
//!
//! Unlike the other changes, these calls go to each server, and need no leader. A server that fails
//! does not keep the others from being changed.
//!
//! The order of a resume matters in two cases. If a paused follower still sequences after an
//! election, it is resumed first, and the others once its sequencer has stopped. A follower that is
//! behind in a halt, and an unhealthy leader that sequences without a ready standby, are resumed
//! last, and only if that becomes safe in time.

mod decision;
mod execution;
mod report;
#[cfg(test)]
mod tests;

pub(crate) use decision::find_selection;
pub(crate) use execution::{PauseTask, run};
pub(crate) use report::{ConductorResult, Outcome, PauseReport};

/// The op-conductors that a command is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Selection {
    /// Every server that `status` lists, even if it is not a member or its id is not known.
    All,
    Ids(Vec<String>),
}
