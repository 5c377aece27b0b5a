//! The messages with which op-node refuses to start or stop its sequencer. They have no
//! distinguishing error code.

/// A known reason for which op-node rejects `admin_startSequencer`.
/// (op-node/rollup/sequencing/sequencer.go `Start`, disabled.go)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StartRejection {
    /// The sequencer is active already.
    AlreadyRunning,
    /// op-node runs without `--sequencer.enabled`.
    NotEnabled,
    /// op-node's op-conductor is not the leader.
    NotLeader,
    /// op-node cannot ask its op-conductor whether it is the leader.
    LeaderCheckFailed,
    /// op-node does not know its unsafe head yet.
    NoUnsafeHead,
    /// The hash in the call is not that of op-node's unsafe head.
    HashMismatch,
}

impl StartRejection {
    /// Classifies the message of an error.
    pub(super) fn from_message(message: &str) -> Option<StartRejection> {
        if message.contains("sequencer already running") {
            Some(StartRejection::AlreadyRunning)
        } else if message.contains("block hash does not match") {
            Some(StartRejection::HashMismatch)
        } else if message.contains("sequencer is not enabled") {
            Some(StartRejection::NotEnabled)
        } else if message.contains("sequencer is not the leader") {
            Some(StartRejection::NotLeader)
        } else if message.contains("sequencer leader check failed") {
            Some(StartRejection::LeaderCheckFailed)
        } else if message.contains("no prestate") {
            Some(StartRejection::NoUnsafeHead)
        } else {
            None
        }
    }
}

/// Returns whether `message` is one with which op-node refuses to start or stop its sequencer.
/// (op-node/rollup/sequencing/sequencer.go `Start`, `Stop`)
pub(super) fn is_sequencer_rejection(message: &str) -> bool {
    StartRejection::from_message(message).is_some() || message.contains("sequencer not running")
}
