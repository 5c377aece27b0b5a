//! The errors of a handover, and their messages.

use std::fmt;

use super::ManualCalls;
use super::initial_state::Side;
use super::nodes::{Block, Conductor, OpNode};
use crate::payload::Hash;
use crate::rpc::RpcError;

/// The failure that ended a handover after its preconditions had been checked.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum Cause {
    /// The watcher cancelled the handover.
    #[error("the command was interrupted by a signal")]
    Interrupted,
    /// An RPC call failed.
    #[error(transparent)]
    Rpc(#[from] RpcError),
    /// The op-node at `url` is not in sync, so it cannot start sequencing on `block`.
    #[error("{url} has not received block {block}")]
    Behind { url: String, block: Hash },
    /// The unsafe head of the op-node at `url` did not advance within the timeout.
    #[error("{url} is not producing blocks")]
    NoBlock { url: String },
    /// The new sequencer at `url` produces blocks, but the old op-node does not receive them.
    #[error("the other op-node does not receive the blocks that {url} produces")]
    Unpublished { url: String },
    /// The op-conductor at `url` did not report a healthy sequencer within the timeout.
    #[error("op-conductor at {url} reports its sequencer as unhealthy")]
    Unhealthy { url: String },
    /// The op-node at `url` runs without `--sequencer.enabled`.
    #[error("sequencing is not enabled on {url}")]
    NotEnabled { url: String },
    /// The new sequencer may still be active, but it cannot publish blocks.
    #[error("{cause} (leadership was transferred away from the new op-node's op-conductor)")]
    Fenced { cause: Box<Cause> },
    /// The old op-node, at `url`, was not seen to have a block of the new sequencer. `head` is its
    /// unsafe head, and `new_head` that of the new sequencer.
    #[error(
        "its unsafe head is block {} ({}), but {url} was not seen to follow it, and is at \
         block {} ({})",
        new_head.number, new_head.hash, head.number, head.hash
    )]
    NotFollowing {
        url: String,
        head: Block,
        new_head: Block,
    },
    /// The handover failed with `cause`, and was not rolled back, because the old op-node at `url`
    /// does not report `block`, which it must continue.
    #[error("{cause}. {url} cannot take over, because it does not report block {}", block.number)]
    NoFallback {
        url: String,
        block: Block,
        cause: Box<Cause>,
    },
    /// The handover failed with `cause`, and a gateway may still deliver, or may have delivered, a
    /// call that starts the new sequencer at `url`.
    #[error("{cause}. A failed call may still start {url} as a second sequencer")]
    StartPending { url: String, cause: Box<Cause> },
    /// The new sequencer is active, but it is not that of the leader at `url`.
    #[error("op-conductor at {url} does not confirm that the leader's op-node is sequencing")]
    LeaderNotSequencing { url: String },
    /// The old cluster, whose leader is at `url`, has an active sequencer beside the new one.
    #[error("op-conductor at {url} reports that the old cluster has an active sequencer too")]
    OldLeaderSequencing { url: String },
    /// The handover failed with `cause`, and was not rolled back, because the witness at `url` has
    /// `block`, which the old op-node at `from` lacks.
    #[error(
        "{cause}. The witness {url} has received block {}, so a rollback would fork the chain",
        block.number
    )]
    Witnessed {
        url: String,
        block: Block,
        from: String,
        cause: Box<Cause>,
    },
    /// The handover failed with `cause`, and was not rolled back, because the old op-node at `from`
    /// may lack published blocks after `head`, and no witness shows otherwise.
    #[error(
        "{cause}. Other nodes may have blocks after block {} that {from} lacks, and no witness \
         shows otherwise, so a rollback could fork the chain",
        head.number
    )]
    Unwitnessed {
        from: String,
        head: Block,
        cause: Box<Cause>,
    },
    /// The handover failed with `cause`, and the new sequencer turned out to have further blocks after
    /// the rollback had begun. Other nodes may have them, so the chain may have forked.
    #[error("{cause}. Other nodes may have the abandoned blocks")]
    MayBePublished { cause: Box<Cause> },
}

impl Cause {
    fn is_interruption(&self) -> bool {
        matches!(self.rollback_reason(), Cause::Interrupted)
    }

    /// Returns the failure that has led to a rollback, whether or not the rollback may have forked
    /// the chain.
    fn rollback_reason(&self) -> &Cause {
        match self {
            Cause::MayBePublished { cause } => cause,
            _ => self,
        }
    }
}

/// The reason why a handover was refused, rolled back or left incomplete.
///
/// It is displayed as a message, followed by a line that starts with `hint: ` and has the next
/// step. All URLs are redacted.
#[derive(Debug)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum Error {
    /// An op-node cannot be queried.
    Node { cause: RpcError },
    /// An op-conductor cannot be queried.
    Conductor { cause: RpcError },
    /// An op-node lacks a required RPC method.
    NoMethod { cause: String, hint: &'static str },
    /// A URL leads to another kind of server than expected.
    OtherProgram {
        url: String,
        expected: &'static str,
        found: &'static str,
    },
    /// Both op-node URLs lead to the same server.
    SameOpNode { url: String },
    /// The op-node URLs differ, but both op-nodes are active and have the same p2p key.
    SamePeerId { from: String, to: String },
    /// An op-conductor is listed twice.
    DuplicateConductor { url: String },
    /// Two of the servers follow different chains.
    OtherChain { from: String, to: String },
    /// Two sequencers are active.
    BothActive { from: String, to: String },
    /// Neither op-node is the active sequencer, but the chain is producing blocks.
    OtherSequencer,
    /// Both op-nodes use an op-conductor, and only one cluster is listed.
    BothHaveConductor,
    /// Both op-nodes use an op-conductor, only one cluster is listed, and neither op-node is
    /// sequencing. `from` is the URL of the old op-node.
    BothStoppedInOneCluster { from: String },
    /// op-conductors are listed, but neither op-node uses one.
    NoneHasConductor,
    /// An op-node uses an op-conductor, but none is listed.
    ConductorNeeded { node: String },
    /// A cluster has no leader.
    NoLeader { url: String },
    /// The first op-conductor of a cluster is not its leader.
    NotLeader { url: String, leader: String },
    /// An op-conductor does not follow the leader.
    OtherLeader { url: String, leader: String },
    /// Only `given` of the listed op-conductors of a cluster are known to be voters, which is less
    /// than its `quorum`.
    NoQuorum { quorum: usize, given: usize },
    /// The old cluster has `member_count` members, but only `listed_count` of their op-conductors
    /// are listed.
    MembersOmitted {
        member_count: usize,
        listed_count: usize,
    },
    /// An op-conductor reports its sequencer as unhealthy.
    Unhealthy { url: String },
    /// An op-conductor cannot query its execution client, so as the leader it could not start its
    /// sequencer.
    ExecutionClientUnreachable { cause: String },
    /// The new op-node rejected a trial start, which has no effect.
    NewNodeCannotStart { url: String, cause: String },
    /// The handover was aborted before the old sequencer, at `url`, was stopped.
    Aborted { url: String, cause: Box<Cause> },
    /// Another process stopped the old sequencer during the handover.
    StoppedElsewhere { url: String },
    /// The handover was rolled back, and the old sequencer, at `url`, is active again.
    RolledBack { url: String, cause: Box<Cause> },
    /// The sequencer at `url` does not report its state and cannot be fenced, so `other` was not
    /// started. It can be started manually on `block`.
    StateUnknown {
        url: String,
        other: String,
        block: Hash,
        cause: Box<Cause>,
    },
    /// The new sequencer was started, but produces no blocks and cannot be stopped, because op-node
    /// completes a block before it stops. Once it is shut down, the old sequencer at `from` can be
    /// started manually on `block`.
    CannotStop {
        url: String,
        from: String,
        block: Hash,
        cause: Box<Cause>,
    },
    /// No sequencer is active. The handover failed with `cause`, and restarting the old sequencer
    /// on `block` failed with `last`.
    Halted {
        url: String,
        block: Hash,
        last: Box<Cause>,
        cause: Box<Cause>,
    },
    /// The blocks of the new sequencer, at `url`, could not be confirmed. It was left active,
    /// because it was active before the handover, or because the old op-node may lack its blocks.
    /// `block` is the last known unsafe head of the old op-node, at `from`.
    LeftActive {
        url: String,
        from: String,
        block: Hash,
        cause: Box<Cause>,
    },
    /// The new sequencer is active, but its op-conductors may still be paused, or those of the old
    /// sequencer may not be.
    Incomplete { url: String, cause: Box<Cause> },
    /// Two leaders report the same members, so their clusters cannot be distinguished.
    SameMembers { first: String, second: String },
    /// An op-conductor was assigned to the old cluster, but the old op-node, at `from`, uses none.
    NoOldCluster { from: String },
    /// The handover paused the op-conductors at `urls`, and then failed with `error`. Either it
    /// has stopped and started no sequencer, or it could not resume these op-conductors.
    LeftPaused {
        urls: Vec<String>,
        error: Box<Error>,
    },
    /// Both sequencers are active after the switch or its rollback.
    Forked { from: String, to: String },
    /// The sequencer at `url` should be active after the switch or its rollback, but has stopped.
    StoppedUnexpectedly { url: String },
    /// The op-node at `url` has taken over, and any op-conductors are resumed, but it has since lost
    /// its leadership or stopped responding.
    Unconfirmed { url: String },
    /// The op-conductor at `leader` reports an active sequencer that is neither of the two
    /// op-nodes. `beside` is the URL of the new op-node, if that is active too.
    ThirdSequencer {
        leader: String,
        beside: Option<String>,
    },
    /// The sequencer at `from` was stopped, but the old cluster's `leader` still has an active one.
    WrongSequencerStopped { from: String, leader: String },
    /// The chain is halted, and `heads`, those of `from` and `to`, are on different branches.
    Diverged {
        from: String,
        to: String,
        heads: Box<[Block; 2]>,
    },
    /// The chain is halted, and only the op-node of the leader at `url` has `block`.
    LeaderHasOtherBlock { url: String, block: Block },
    /// The new node is not known to be op-node, and the leader at `url` does not report whether its
    /// sequencer is active.
    NoProxy { url: String },
    /// The new node started on the hash of a trial start, which op-node always rejects.
    TrialStartAccepted { url: String, is_stopped: bool },
    /// The chain is halted, and only the witness at `url` has `block`.
    WitnessHasOtherBlock { url: String, block: Block },
    /// The chain is halted. The new sequencer cannot run, and the old one, at `url`, was not started,
    /// because it may lack published blocks. It can be started manually on `block`.
    HaltedWithoutRollback {
        url: String,
        block: Hash,
        cause: Box<Cause>,
    },
}

/// The state in which an error leaves the servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EndState {
    /// Nothing was changed, because a precondition is not met.
    Refused,
    /// Nothing was changed, but a server cannot be used or needs the operator's attention.
    Faulty,
    /// The handover has begun, and the sequencer of this side is active.
    Active(Side),
    /// The handover has begun, and the operator must inspect the sequencers.
    Unsettled,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}\nhint: {}",
            self.message(),
            self.next_step(ManualCalls::default())
        )
    }
}

impl std::error::Error for Error {}

impl From<RpcError> for Error {
    fn from(cause: RpcError) -> Error {
        Error::Node { cause }
    }
}

/// Constructors for the variants that name an op-node by its redacted URL.
impl Error {
    /// Returns [`Error::Aborted`], for a handover that ended before the old sequencer was stopped.
    pub(super) fn aborted(old: &OpNode, cause: Cause) -> Error {
        Error::Aborted {
            url: old.to_string(),
            cause: cause.into(),
        }
    }

    /// Returns [`Error::RolledBack`], for a handover that ended by restarting the old sequencer.
    pub(super) fn rolled_back(old: &OpNode, cause: Cause) -> Error {
        Error::RolledBack {
            url: old.to_string(),
            cause: cause.into(),
        }
    }

    /// Returns [`Error::CannotStop`], for a new sequencer that produces no blocks and does not
    /// stop.
    pub(super) fn cannot_stop(new: &OpNode, old: &OpNode, block: Hash, cause: Cause) -> Error {
        Error::CannotStop {
            url: new.to_string(),
            from: old.to_string(),
            block,
            cause: cause.into(),
        }
    }

    /// Returns [`Error::LeftActive`], for a new sequencer that is neither confirmed nor stopped.
    pub(super) fn left_active(new: &OpNode, old: &OpNode, block: Hash, cause: Cause) -> Error {
        Error::LeftActive {
            url: new.to_string(),
            from: old.to_string(),
            block,
            cause: cause.into(),
        }
    }

    /// Returns [`Error::Incomplete`], for a failure after the new sequencer has become active. Its
    /// op-conductors may still be paused.
    pub(super) fn incomplete(new: &OpNode, cause: Cause) -> Error {
        Error::Incomplete {
            url: new.to_string(),
            cause: cause.into(),
        }
    }

    /// Returns [`Error::StateUnknown`], for a sequencer that does not report its state. The
    /// operator can start `other` on `block`.
    pub(super) fn state_unknown(node: &OpNode, other: &OpNode, block: Hash, cause: Cause) -> Error {
        Error::StateUnknown {
            url: node.to_string(),
            other: other.to_string(),
            block,
            cause: cause.into(),
        }
    }
}

impl Error {
    /// Classifies this error. The result decides the exit status, and which op-conductors may be
    /// resumed.
    #[deny(clippy::wildcard_enum_match_arm)]
    fn end_state(&self) -> EndState {
        match self {
            Error::SameOpNode { .. }
            | Error::SamePeerId { .. }
            | Error::DuplicateConductor { .. }
            | Error::OtherChain { .. }
            | Error::OtherSequencer
            | Error::BothHaveConductor
            | Error::BothStoppedInOneCluster { .. }
            | Error::NoneHasConductor
            | Error::ConductorNeeded { .. }
            | Error::NoLeader { .. }
            | Error::NotLeader { .. }
            | Error::OtherLeader { .. }
            | Error::NoQuorum { .. }
            | Error::MembersOmitted { .. }
            | Error::Unhealthy { .. }
            | Error::ExecutionClientUnreachable { .. }
            | Error::NewNodeCannotStart { .. }
            | Error::SameMembers { .. }
            | Error::NoOldCluster { .. }
            | Error::NoProxy { .. }
            | Error::ThirdSequencer { beside: None, .. } => EndState::Refused,
            Error::Node { .. }
            | Error::Conductor { .. }
            | Error::NoMethod { .. }
            | Error::OtherProgram { .. }
            | Error::BothActive { .. }
            | Error::Diverged { .. }
            | Error::LeaderHasOtherBlock { .. }
            | Error::WitnessHasOtherBlock { .. }
            | Error::ThirdSequencer {
                beside: Some(_), ..
            } => EndState::Faulty,
            Error::Aborted { .. } | Error::RolledBack { .. } => EndState::Active(Side::Old),
            Error::LeftActive { .. } | Error::Incomplete { .. } => EndState::Active(Side::New),
            Error::StoppedElsewhere { .. }
            | Error::StateUnknown { .. }
            | Error::CannotStop { .. }
            | Error::Halted { .. }
            | Error::HaltedWithoutRollback { .. }
            | Error::LeftPaused { .. }
            | Error::Forked { .. }
            | Error::StoppedUnexpectedly { .. }
            | Error::Unconfirmed { .. }
            | Error::WrongSequencerStopped { .. }
            | Error::TrialStartAccepted { .. } => EndState::Unsettled,
        }
    }

    /// Returns whether the handover was refused or undone cleanly. Otherwise a server could not be
    /// used, or the sequencers need the operator's attention.
    pub fn is_refusal(&self) -> bool {
        if let Error::LeftPaused { error, .. } = self {
            return error.is_refusal();
        }
        if let Error::RolledBack { cause, .. } = self {
            return !matches!(
                **cause,
                Cause::StartPending { .. } | Cause::MayBePublished { .. }
            );
        }
        match self.end_state() {
            EndState::Refused | EndState::Active(Side::Old) => true,
            EndState::Faulty | EndState::Active(Side::New) | EndState::Unsettled => false,
        }
    }

    /// Returns whether the watcher interrupted the handover, and the handover has not moved
    /// sequencing to the new op-node.
    pub fn is_interrupted(&self) -> bool {
        match self {
            // The old sequencer was never stopped, or has been restarted.
            Error::Aborted { cause, .. } | Error::RolledBack { cause, .. } => {
                cause.is_interruption()
            }
            // The new sequencer was active from the beginning, and was left active.
            Error::LeftActive { cause, .. } => cause.is_interruption(),
            Error::LeftPaused { error, .. } => error.is_interrupted(),
            _ => false,
        }
    }

    /// Returns whether a rollback has abandoned blocks that other nodes may have.
    pub(crate) fn may_have_forked(&self) -> bool {
        match self {
            Error::RolledBack { cause, .. } => matches!(**cause, Cause::MayBePublished { .. }),
            Error::LeftPaused { error, .. } => error.may_have_forked(),
            _ => false,
        }
    }

    /// Returns whether two of the URLs lead to the same server.
    pub(crate) fn is_duplicate_server(&self) -> bool {
        matches!(
            self,
            Error::SameOpNode { .. } | Error::DuplicateConductor { .. }
        )
    }

    /// Returns the side whose sequencer is active according to this error of the switch, if any.
    pub(super) fn active_side(&self) -> Option<Side> {
        match self.end_state() {
            EndState::Active(side) => Some(side),
            EndState::Refused | EndState::Faulty | EndState::Unsettled => None,
        }
    }

    /// Returns whether the old sequencer was restarted beside a new one that cannot publish blocks.
    pub(super) fn has_fenced_new_sequencer(&self) -> bool {
        matches!(self, Error::RolledBack { cause, .. } if matches!(cause.rollback_reason(), Cause::Fenced { .. }))
    }

    /// Records that the handover has paused `conductors`, if this error would otherwise claim that
    /// nothing was changed.
    pub(super) fn after_pausing(self, conductors: &[&Conductor]) -> Error {
        if conductors.is_empty() || self.may_have_changed_servers() {
            return self;
        }
        Error::LeftPaused {
            urls: conductors.iter().map(ToString::to_string).collect(),
            error: Box::new(self),
        }
    }

    /// Returns the operator's next step. The result is never `None`.
    pub fn hint(&self) -> Option<String> {
        Some(self.next_step(ManualCalls::default()))
    }

    /// Returns what happened, without the hint.
    pub(crate) fn message(&self) -> String {
        let description = self.description();
        if self.may_have_changed_servers() {
            description
        } else {
            format!("{description} (nothing was changed)")
        }
    }

    /// Returns whether the error occurred after all preconditions were met, when the handover may
    /// have paused an op-conductor, or stopped or started a sequencer.
    fn may_have_changed_servers(&self) -> bool {
        match self.end_state() {
            EndState::Refused | EndState::Faulty => false,
            EndState::Active(_) | EndState::Unsettled => true,
        }
    }

    /// Returns the sentence that describes this error.
    fn description(&self) -> String {
        match self {
            Error::Node { cause } => format!("cannot query op-node: {cause}"),
            Error::Conductor { cause } => format!("cannot query op-conductor: {cause}"),
            Error::NoMethod { cause, .. } => {
                format!("op-node rejected a required RPC method: {cause}")
            }
            Error::OtherProgram {
                url,
                expected,
                found,
            } => format!("expected {expected} at {url}, but found {found}"),
            Error::SameOpNode { url } => {
                format!("--from and --to both refer to the op-node at {url}")
            }
            Error::SamePeerId { from, to } => {
                format!(
                    "{from} and {to} are both sequencing with the same peer id, so they appear to \
                     be the same op-node"
                )
            }
            Error::DuplicateConductor { url } => {
                format!(
                    "the op-conductor at {url} appears more than once in --conductor and \
                     --follower"
                )
            }
            Error::OtherChain { from, to } => format!("{from} and {to} are on different chains"),
            Error::BothActive { from, to } | Error::Forked { from, to } => {
                format!("{from} and {to} are both active sequencers")
            }
            Error::OtherSequencer => "another server is producing blocks, and neither --from nor \
                                      --to is the active sequencer"
                .to_owned(),
            Error::BothHaveConductor => "both op-nodes are managed by op-conductor, which selects \
                                         the active sequencer"
                .to_owned(),
            Error::BothStoppedInOneCluster { .. } => {
                "both op-nodes are managed by op-conductor, and neither is sequencing".to_owned()
            }
            Error::NoneHasConductor => {
                "--conductor was given, but neither op-node uses an op-conductor".to_owned()
            }
            Error::ConductorNeeded { node } => {
                format!("{node} uses an op-conductor, but --conductor was not given")
            }
            Error::NoLeader { url } => {
                format!("op-conductor at {url} reports that the cluster has no leader")
            }
            Error::NotLeader { url, leader } => {
                format!("op-conductor at {url} is not the leader; the leader is {leader}")
            }
            Error::OtherLeader { url, leader } => {
                format!("op-conductor at {url} does not recognize {leader} as the leader")
            }
            Error::NoQuorum { quorum, given } => {
                format!(
                    "the cluster needs {quorum} voters to commit a block, but the command lists \
                     only {given} that can be identified as voters"
                )
            }
            Error::MembersOmitted {
                member_count,
                listed_count,
            } => {
                format!(
                    "the old cluster has {member_count} op-conductors, but the command lists only \
                     {listed_count}"
                )
            }
            Error::Unhealthy { url } => {
                format!("op-conductor at {url} reports its sequencer as unhealthy")
            }
            Error::ExecutionClientUnreachable { cause } => {
                format!("op-conductor cannot query its execution client: {cause}")
            }
            Error::NewNodeCannotStart { url, cause } => {
                format!("{url} cannot start sequencing: {cause}")
            }
            Error::Aborted { url, cause } => {
                format!("the handover failed, and {url} is still the active sequencer: {cause}")
            }
            Error::StoppedElsewhere { url } => {
                format!(
                    "another process stopped the sequencer at {url}, so this command did not \
                     start a sequencer"
                )
            }
            Error::Unconfirmed { url } => {
                format!(
                    "{url} has taken over, but has since lost its leadership or stopped responding"
                )
            }
            Error::StoppedUnexpectedly { url } => {
                format!("{url} should be the active sequencer, but it has stopped")
            }
            Error::RolledBack { url, cause } => {
                format!(
                    "the handover was rolled back, and {url} is the active sequencer again: \
                     {cause}"
                )
            }
            Error::StateUnknown { url, cause, .. } => {
                format!(
                    "the chain is halted unless {url} is sequencing. That op-node does not report \
                     its state, so the other sequencer was not started: {cause}"
                )
            }
            Error::CannotStop { url, cause, .. } => {
                format!(
                    "the chain is halted, because the sequencer at {url} was started, but publishes \
                     no blocks and cannot be stopped: {cause}"
                )
            }
            Error::Halted {
                url, last, cause, ..
            } => {
                format!(
                    "the chain is halted. The handover failed ({cause}), and the old \
                     sequencer at {url} could not be restarted ({last})"
                )
            }
            Error::HaltedWithoutRollback { cause, .. } => {
                format!(
                    "the chain is halted, because the new sequencer has failed, and the old one was \
                     not restarted: {cause}"
                )
            }
            Error::LeftActive { url, cause, .. } => {
                format!(
                    "the sequencer at {url} was left active, but the handover could not be \
                     confirmed: {cause}"
                )
            }
            Error::Incomplete { url, cause } => {
                format!("{url} is the active sequencer, but the handover is incomplete: {cause}")
            }
            Error::SameMembers { first, second } => {
                format!(
                    "the op-conductors at {first} and {second} are both leaders, and report the \
                     same members"
                )
            }
            Error::NoOldCluster { from } => {
                format!("--old-conductor was given, but {from} does not use an op-conductor")
            }
            Error::ThirdSequencer {
                leader,
                beside: None,
            } => format!(
                "op-conductor at {leader} reports an active sequencer that is neither --from nor \
                 --to"
            ),
            Error::ThirdSequencer {
                leader,
                beside: Some(to),
            } => {
                format!("{to} and the op-node of the leader at {leader} are both active sequencers")
            }
            Error::WrongSequencerStopped { from, leader } => format!(
                "the sequencer at {from} was stopped, but op-conductor at {leader} reports another \
                 active one. The new sequencer was not started, and the op-conductors are paused"
            ),
            Error::Diverged { from, to, heads } => format!(
                "the chain is halted and has forked: {from} is at block {} ({}), and {to} is at \
                 block {} ({}) of another branch",
                heads[0].number, heads[0].hash, heads[1].number, heads[1].hash
            ),
            Error::LeaderHasOtherBlock { url, block } => format!(
                "the chain is halted, and the op-node of the leader at {url} has block {} ({}), \
                 which the handover would discard",
                block.number, block.hash
            ),
            Error::WitnessHasOtherBlock { url, block } => format!(
                "the chain is halted, and the witness {url} has block {} ({}), which the handover \
                 would discard",
                block.number, block.hash
            ),
            Error::NoProxy { url } => format!(
                "--to is not known to be op-node, and op-conductor at {url} does not report \
                 whether its sequencer is active, so the handover could not be confirmed"
            ),
            Error::TrialStartAccepted { url, is_stopped } => {
                let state = if *is_stopped {
                    "was stopped again"
                } else {
                    "could not be stopped"
                };
                format!(
                    "{url} started sequencing on the invalid hash of a trial start, and {state}"
                )
            }
            Error::LeftPaused { urls, error } => {
                format!(
                    "{}. The handover has left these op-conductors paused: {}",
                    error.description(),
                    urls.join(", ")
                )
            }
        }
    }
}
