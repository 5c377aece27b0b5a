//! Moves sequencing from one op-node to another while the chain goes on.
//!
//! The old sequencer is stopped, and the new one started on its last block, within the time of one
//! block. Until the new one has made a block that others get, the old one is started again whatever
//! fails, and never unless the new one is known not to sequence.
//!
//! [`nodes`] has the calls, `survey` decides what is left to do, `switch` does it, and `now` says
//! who does what.

mod error;
mod execution;
mod initial_state;
pub mod nodes;
mod status;

use std::time::{Duration, Instant};

pub(crate) use error::stop_hint;
pub use error::{Cause, Error};
pub(crate) use initial_state::Survey;
pub use status::Now;

use self::execution::Switch;
use self::initial_state::Task;
use self::nodes::{Block, Conductor, OpNode};

/// The op-nodes and op-conductors that take part.
#[derive(Debug, Clone)]
pub struct Nodes {
    /// The op-node that sequences now.
    pub from: OpNode,
    /// The one that is to go on.
    pub to: OpNode,
    /// The op-conductors that run: first the one of the op-node that has one. If both have, and
    /// are in clusters of their own, first the new one's, then the others of its cluster and
    /// all of the old one's.
    pub conductors: Vec<Conductor>,
}

/// Time limits of a handover.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// For the new sequencer, before the old one goes on.
    pub takeover: Duration,
    /// For op-conductors to find their sequencers healthy afterwards.
    pub health: Duration,
}

/// Something that was done or seen.
#[derive(Debug, Clone)]
pub struct Step {
    /// Time since the beginning.
    pub elapsed: Duration,
    /// URL of the server that was called.
    pub url: String,
    /// The call, or what was seen.
    pub what: &'static str,
    /// Result of the call.
    pub result: String,
}

/// Hears of each step, and may end it.
pub trait Watcher {
    /// Something was done or seen.
    fn step(&self, step: &Step);

    /// Whether the old sequencer shall go on after all.
    fn is_interrupted(&self) -> bool;
}

/// Result of a handover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Done {
    /// The first block that was seen of the new sequencer.
    pub block: Block,
    /// Time since the block before it.
    pub gap: Duration,
    /// Whether op-conductors decide from now on who sequences.
    pub is_cluster: bool,
    /// Whether this call moved it: not if the new one sequenced already.
    pub is_moved: bool,
}

/// Calls that would be made, in order: to whom, and which.
pub type Calls = Vec<(String, &'static str)>;

/// Checks everything, and returns what would be called. Nothing is changed.
pub fn look(nodes: &Nodes) -> Result<Calls, Error> {
    calls(nodes, &Survey::of(nodes)?)
}

/// As [`look`], when the servers have answered.
pub(crate) fn calls(nodes: &Nodes, survey: &Survey) -> Result<Calls, Error> {
    let task = survey.task()?;
    let is_cluster = survey.to.has_conductor;
    let conductors = || {
        nodes
            .conductors
            .iter()
            .map(ToString::to_string)
            .zip(&survey.conductors)
    };
    let mut calls = Calls::new();
    if task != Task::Finish || !is_cluster {
        let mut awake: Vec<_> = conductors().filter(|(_, it)| !it.is_paused).collect();
        awake.sort_by_key(|(_, it)| !survey.is_left(it));
        calls.extend(awake.into_iter().map(|(url, _)| (url, "conductor_pause")));
    }
    if task == Task::Switch {
        calls.push((nodes.from.to_string(), "admin_stopSequencer"));
    }
    if task != Task::Finish {
        calls.push((nodes.to.to_string(), "admin_startSequencer"));
    }
    calls.push((nodes.to.to_string(), "optimism_outputAtBlock"));
    let joined = conductors().filter(|(_, it)| !survey.is_left(it));
    calls.extend(joined.map(|(url, _)| (url, "conductor_resume")));
    Ok(calls)
}

/// Hands sequencing over, or finishes a handover that was interrupted.
pub fn hand_over(nodes: &Nodes, limits: Limits, watcher: &dyn Watcher) -> Result<Done, Error> {
    run(nodes, &Survey::of(nodes)?, limits, watcher)
}

/// As [`hand_over`], when the servers have answered.
pub(crate) fn run(
    nodes: &Nodes,
    survey: &Survey,
    limits: Limits,
    watcher: &dyn Watcher,
) -> Result<Done, Error> {
    Switch {
        nodes,
        survey,
        limits,
        watcher,
        start: Instant::now(),
    }
    .run(survey.task()?)
}
