//! Reasons why a handover didn't happen, or not all of it, with the next step.

use std::fmt;

use serde_json::json;

use super::nodes::{NOT_ENABLED, NOT_LEADER};
use crate::head::RpcError;
use crate::payload::Hash;

/// Reasons why the new sequencer doesn't take over.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum Cause {
    #[error("interrupted by a signal")]
    Interrupted,
    #[error(transparent)]
    Rpc(#[from] RpcError),
    #[error("{url} doesn't get block {block}")]
    Behind { url: String, block: Hash },
    #[error("{url} makes no block")]
    NoBlock { url: String },
    #[error("nobody else gets the blocks of {url}")]
    Unpublished { url: String },
    #[error("op-conductor at {url} doesn't find its sequencer healthy")]
    Unhealthy { url: String },
    #[error("{url} can't sequence")]
    NotEnabled { url: String },
    /// The new op-node may still run, and makes no block that counts.
    #[error("{cause} (the lead was moved away from its op-conductor)")]
    Fenced { cause: Box<Cause> },
}

impl Cause {
    fn hint(&self) -> &'static str {
        match self {
            Cause::Behind { .. } => "the new op-node must follow the chain closely: see its peers, and call this again",
            Cause::Unpublished { .. } => {
                "restart the new op-node with the --p2p.sequencer.key of the old one (the others' logs have \"invalid block signature\"), and call this again"
            }
            Cause::NotEnabled { .. } => start_hint(NOT_ENABLED),
            Cause::Fenced { .. } => {
                "restart the new op-node, which then starts stopped: until then it goes on as soon as its op-conductor leads again. Then move the lead back to it, and call this again"
            }
            Cause::Rpc(error) if !error.is_without_effect() => {
                "the call may still arrive: watch the chain for a minute. Call this again when the cause is gone, or if the chain stops"
            }
            _ => "call this again when the cause is gone",
        }
    }
}

/// Reasons why a handover didn't happen, or not all of it. The line after the message begins with `hint: `, and has the next step.
#[derive(Debug)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum Error {
    Node {
        cause: RpcError,
    },
    Conductor {
        cause: RpcError,
    },
    NoMethod {
        cause: String,
        hint: &'static str,
    },
    OtherProgram {
        url: String,
        expected: &'static str,
        found: &'static str,
    },
    OneNode {
        url: String,
    },
    /// Their URLs differ, and they have one p2p key.
    OnePeer {
        from: String,
        to: String,
    },
    OneConductor {
        url: String,
    },
    OtherChain {
        from: String,
        to: String,
    },
    BothActive {
        from: String,
        to: String,
    },
    OtherSequencer,
    BothHaveConductor,
    BothWait {
        from: String,
    },
    NoneHasConductor,
    ConductorNeeded {
        node: String,
    },
    NoLeader {
        url: String,
    },
    NotLeader {
        url: String,
        leader: String,
    },
    OtherLeader {
        url: String,
        leader: String,
    },
    NoQuorum {
        quorum: usize,
        given: usize,
    },
    NotAll {
        all: usize,
        given: usize,
    },
    Unhealthy {
        url: String,
    },
    /// It would lead, and could not start its sequencer.
    NoClient {
        cause: String,
    },
    /// The answer to a start that has no effect.
    NoStart {
        url: String,
        cause: String,
    },
    /// It failed before the old sequencer was stopped.
    Kept {
        url: String,
        cause: Box<Cause>,
    },
    StoppedElsewhere {
        url: String,
    },
    /// It failed later, and the old sequencer was started again.
    Returned {
        url: String,
        cause: Box<Cause>,
    },
    /// One side doesn't say whether it sequences, and can't be kept from it, so the other one was not started.
    Unclear {
        url: String,
        other: String,
        block: Hash,
        cause: Box<Cause>,
    },
    /// The new sequencer was started, and can be neither used nor stopped: op-node waits for a block before it stops.
    Stuck {
        url: String,
        cause: Box<Cause>,
    },
    /// Neither side sequences, and the old one can't be started.
    Halted {
        url: String,
        block: Hash,
        last: Box<Cause>,
        cause: Box<Cause>,
    },
    /// The new one sequences, and its op-conductor, which is awake, would start it again if it were stopped.
    Silent {
        url: String,
        cause: Box<Cause>,
    },
    /// The new sequencer works, and its op-conductor doesn't watch it yet, or that of the old one may be awake.
    Paused {
        url: String,
        cause: Box<Cause>,
    },
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\nhint: {}", self.message(), self.next_step())
    }
}

impl std::error::Error for Error {}

impl From<RpcError> for Error {
    fn from(cause: RpcError) -> Error {
        Error::Node { cause }
    }
}

impl Error {
    /// The error of a server that answers, and is another program: none if `found` is what was expected, or unknown.
    pub(super) fn of_program(url: String, expected: &'static str, found: Option<&'static str>) -> Option<Error> {
        found.filter(|found| *found != expected).map(|found| Error::OtherProgram { url, expected, found })
    }

    /// Whether the old sequencer goes on, and somebody has to decide something else.
    pub fn is_refusal(&self) -> bool {
        !matches!(
            self,
            Error::Node { .. }
                | Error::Conductor { .. }
                | Error::NoMethod { .. }
                | Error::OtherProgram { .. }
                | Error::BothActive { .. }
                | Error::StoppedElsewhere { .. }
                | Error::Unclear { .. }
                | Error::Stuck { .. }
                | Error::Halted { .. }
                | Error::Silent { .. }
                | Error::Paused { .. }
        )
    }

    /// Whether a signal ended it, and the sequencer that was active goes on.
    pub fn is_interrupted(&self) -> bool {
        let (Error::Kept { cause, .. } | Error::Returned { cause, .. } | Error::Silent { cause, .. }) = self else {
            return false;
        };
        matches!(**cause, Cause::Interrupted)
    }

    /// The user's next step.
    pub fn hint(&self) -> Option<String> {
        Some(self.next_step())
    }

    /// Returns what happened, without the hint.
    pub(crate) fn message(&self) -> String {
        match self {
            Error::Node { cause } => format!("nothing was changed: {cause}"),
            Error::Conductor { cause } => format!("nothing was changed: {cause}"),
            Error::NoMethod { cause, .. } => format!("nothing was changed: {cause}"),
            Error::OtherProgram { url, expected, found } => {
                format!("nothing was changed: expected {expected} at {url}, found {found}")
            }
            Error::OneNode { url } => format!("nothing was changed: --from and --to are one op-node: {url}"),
            Error::OnePeer { from, to } => {
                format!("nothing was changed: {from} and {to} sequence with the same peer id, so they are one op-node")
            }
            Error::OneConductor { url } => {
                format!("nothing was changed: two of --conductor and --follower are one op-conductor: {url}")
            }
            Error::OtherChain { from, to } => format!("nothing was changed: {from} and {to} are on different chains"),
            Error::BothActive { from, to } => format!("nothing was changed: {from} and {to} both sequence"),
            Error::OtherSequencer => {
                "nothing was changed: neither op-node sequences, and new blocks come: another server makes them"
                    .to_owned()
            }
            Error::BothHaveConductor => {
                "nothing was changed: both op-nodes have an op-conductor, which decides who sequences".to_owned()
            }
            Error::BothWait { .. } => {
                "nothing was changed: both op-nodes have an op-conductor, and neither sequences".to_owned()
            }
            Error::NoneHasConductor => {
                "nothing was changed: --conductor was given, and neither op-node uses one".to_owned()
            }
            Error::ConductorNeeded { node } => {
                format!("nothing was changed: {node} uses an op-conductor, and none was given")
            }
            Error::NoLeader { url } => format!("nothing was changed: op-conductor at {url} knows no leader"),
            Error::NotLeader { url, leader } => {
                format!("nothing was changed: op-conductor at {url} doesn't lead, {leader} does")
            }
            Error::OtherLeader { url, leader } => {
                format!("nothing was changed: op-conductor at {url} doesn't follow {leader}")
            }
            Error::NoQuorum { quorum, given } => format!(
                "nothing was changed: the cluster needs {quorum} op-conductors to commit a block, and {given} were given"
            ),
            Error::NotAll { all, given } => {
                format!("nothing was changed: the old cluster has {all} op-conductors, and {given} were given")
            }
            Error::Unhealthy { url } => {
                format!("nothing was changed: op-conductor at {url} finds its sequencer unhealthy")
            }
            Error::NoClient { cause } => {
                format!("nothing was changed: op-conductor can't ask its execution client: {cause}")
            }
            Error::NoStart { url, cause } => format!("nothing was changed: {url} can't be started: {cause}"),
            Error::Kept { url, cause } => format!("{url} still sequences: {cause}"),
            Error::StoppedElsewhere { url } => {
                format!("{url} was stopped, and not by this call, so nothing was started")
            }
            Error::Returned { url, cause } => format!("{url} sequences again: {cause}"),
            Error::Unclear { url, cause, .. } => {
                format!("{url} doesn't say whether it sequences, so nothing else was started: {cause}")
            }
            Error::Stuck { url, cause } => format!("{url} was started, makes no block, and can't be stopped: {cause}"),
            Error::Halted { url, last, cause, .. } => format!(
                "nobody sequences: {url} could not be started again: {last} (the handover failed because {cause})"
            ),
            Error::Silent { url, cause } => format!("{url} sequences for its op-conductor: {cause}"),
            Error::Paused { url, cause } => format!("{url} sequences, and not all is done: {cause}"),
        }
    }

    /// Returns what the operator should do next. Every error has a next step.
    fn next_step(&self) -> String {
        match self {
            Error::Node { .. } => "correct the URL, or start the program".to_owned(),
            Error::Conductor { .. } => "correct the URL, or start the program".to_owned(),
            Error::NoMethod { hint, .. } => (*hint).to_owned(),
            Error::OtherProgram { .. } => "correct the URL".to_owned(),
            Error::OneNode { .. } => "name the op-node that takes over as --to".to_owned(),
            Error::OnePeer { .. } => "name the op-node that takes over as --to. If these are two all the same, with a copied p2p key, they fork the chain: stop one".to_owned(),
            Error::OneConductor { .. } => "name each op-conductor once: with --follower those that don't lead. If they are two, conductor_overrideLeader was called on one: take that back".to_owned(),
            Error::OtherChain { .. } => "correct one of these URLs".to_owned(),
            Error::BothActive { from, to } => stop_hint(&[from, to]),
            Error::OtherSequencer => "name the op-node that sequences as --from".to_owned(),
            Error::BothHaveConductor => "to move the leadership within a cluster, call conductor_transferLeaderToServer on the leader. To move the sequencer to another cluster, name all op-conductors of both: that of --to with --conductor, each other one with --follower".to_owned(),
            Error::BothWait { from } => format!("if the chain stands still, restart the op-node at {from} without --conductor.enabled and --sequencer.stopped: it goes on. Then call this again"),
            Error::NoneHasConductor => "start the new op-node with --sequencer.enabled, --conductor.enabled and --conductor.rpc; or leave --conductor out".to_owned(),
            Error::ConductorNeeded { .. } => "--conductor URL names the op-conductor of that op-node, --follower URL each other one that runs".to_owned(),
            Error::NoLeader { .. } => "the leader that `generate` named must run, and enough others for a quorum".to_owned(),
            Error::NotLeader { .. } => "name the leader's op-node and op-conductor, or move the leadership with conductor_transferLeaderToServer".to_owned(),
            Error::OtherLeader { .. } => "wait until it has joined, or see its log".to_owned(),
            Error::NoQuorum { .. } => "name the others with --follower, one for each".to_owned(),
            Error::NotAll { .. } => "name each with --follower: one that isn't paused could start a second sequencer".to_owned(),
            Error::Unhealthy { .. } => "wait until conductor_sequencerHealthy is true; its log says why it is not, such as too few peers".to_owned(),
            Error::NoClient { .. } => "restart it with the client's URL as --execution.rpc: with this one it leads, and nobody sequences".to_owned(),
            Error::NoStart { cause, .. } => start_hint(cause).to_owned(),
            Error::Kept { cause, .. } => cause.hint().to_owned(),
            Error::StoppedElsewhere { .. } => "if no other `handover` is at work, call this again: it finishes".to_owned(),
            Error::Returned { cause, .. } => cause.hint().to_owned(),
            Error::Unclear { other, block, .. } => format!("if it answers again, call this again, which finishes. If not, stop that op-node first, because two sequencers fork the chain. Then:\n{}", curl(other, "admin_startSequencer", Some(block))),
            Error::Stuck { .. } => "restart that op-node, which then starts stopped (--sequencer.stopped), and call this again: it takes up where this ended".to_owned(),
            Error::Halted { url, block, .. } => format!("call this again, which takes up where it ended, or start the old one:\n{}", curl(url, "admin_startSequencer", Some(block))),
            Error::Silent { .. } => "op-conductors decide who sequences: see their logs, and that of this op-node".to_owned(),
            Error::Paused { .. } => "call this again: it finishes".to_owned(),
        }
    }
}

fn start_hint(cause: &str) -> &'static str {
    let hints = [
        (NOT_ENABLED, "start it with --sequencer.enabled and --sequencer.stopped, and call this again"),
        (NOT_LEADER, "--conductor must be the op-conductor beside --to, which has it as --conductor.rpc"),
        ("no prestate", "it has just started: wait until it follows the chain"),
        ("", "its --conductor.rpc must lead to its op-conductor"),
    ];
    hints.into_iter().find(|(words, _)| cause.contains(words)).map_or("", |(_, hint)| hint)
}

/// `stop` are the sequencers that should not go on: one, if it is known which.
pub(crate) fn stop_hint(stop: &[&String]) -> String {
    let calls: Vec<String> = stop.iter().map(|url| curl(url, "admin_stopSequencer", None)).collect();
    let which = if stop.len() == 1 { "this one" } else { "the one whose blocks others don't get, with one of" };
    let again = "If it was the wrong one, call this again: it starts the other";
    format!("two sequencers fork the chain: stop {which}:\n{}\n{again}", calls.join("\n"))
}

/// The call as somebody types it.
fn curl(url: &str, method: &str, block: Option<&Hash>) -> String {
    let question =
        json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": block.into_iter().collect::<Vec<_>>()});
    format!("  curl -sS -H 'content-type: application/json' -d '{question}' {url}")
}
