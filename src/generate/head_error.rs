//! The errors of taking the unsafe head from the execution clients, and the hints for them.

use crate::head;
use crate::payload::{Hash, Head};
use crate::rpc::CERTIFICATE_HINT;
use crate::text::indented_lines;

const ROLLBACK_RUNBOOK: &str = "`explain \"Roll back an execution client\"`";

/// The reason why the clients provide no unsafe head from which a new cluster can continue.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum HeadError {
    /// The block cannot be loaded.
    #[error(transparent)]
    Load(#[from] head::Error),
    /// None of the execution clients has reported its latest block.
    #[error("no execution client responded:{}", indented_lines(failures))]
    NoClientResponded {
        failures: Vec<String>,
        has_tls_failure: bool,
    },
    /// A client has received another block while it was observed.
    #[error(
        "the chain is still producing blocks (block {latest} followed block {head}), and \
         op-conductor cannot start sequencing from an outdated unsafe head"
    )]
    ChainIsRunning { head: u64, latest: u64 },
    /// An op-node is the active sequencer.
    #[error("{client} is the active sequencer, so the chain can still advance")]
    Sequencing { client: String },
    /// Clients are ahead of the head, or on another branch.
    #[error(
        "a cluster that starts at block {} would discard blocks that users may have seen:{}",
        head.number,
        indented_lines(discarded)
    )]
    DiscardsBlocks { head: Head, discarded: Vec<String> },
    /// A client of the initial leader is more than one block behind. `latest_hash` identifies its
    /// latest block, and `ready_voter` is a server that could lead instead.
    #[error("{reason}")]
    LeaderIsBehind {
        reason: String,
        latest_hash: Hash,
        ready_voter: Option<String>,
    },
}

impl HeadError {
    /// Returns the user's next step, if one is known.
    pub fn hint(&self) -> Option<String> {
        match self {
            HeadError::NoClientResponded {
                has_tls_failure: true,
                ..
            } => Some(CERTIFICATE_HINT.to_owned()),
            HeadError::Load(_) | HeadError::NoClientResponded { .. } => None,
            HeadError::ChainIsRunning { .. } | HeadError::Sequencing { .. } => Some(
                "to keep the chain running, omit --execution-rpc and use `handover` (`explain \
                 guides/migrate-to-ha`). Otherwise stop the sequencer first with \
                 admin_stopSequencer, which halts the chain, and wait until the clients have synced"
                    .to_owned(),
            ),
            HeadError::DiscardsBlocks { head, .. } => Some(format!(
                "to keep the latest blocks, wait until the clients have synced, or pass every \
                 server's client as --execution-rpc ID=URL. To discard these blocks on purpose, \
                 add --block {}, and roll those clients back ({ROLLBACK_RUNBOOK}). To keep another \
                 branch, pass the hash of its last block instead",
                head.hash
            )),
            HeadError::LeaderIsBehind {
                latest_hash,
                ready_voter,
                ..
            } => {
                let other_leader = match ready_voter {
                    Some(id) => format!("pass --initial-leader {id}"),
                    None => "choose an --initial-leader whose client has that block".to_owned(),
                };
                Some(format!(
                    "wait until the client has synced, or {other_leader}. To discard the later \
                     blocks on purpose, add --block {latest_hash}, and roll the other clients back \
                     ({ROLLBACK_RUNBOOK})"
                ))
            }
        }
    }

    /// Returns whether the message may have several lines. Such a message escapes the names in it.
    pub(crate) fn is_multiline(&self) -> bool {
        matches!(
            self,
            HeadError::NoClientResponded { .. } | HeadError::DiscardsBlocks { .. }
        )
    }

    /// Returns whether the head was refused, as opposed to being unavailable.
    pub fn is_refusal(&self) -> bool {
        !matches!(
            self,
            HeadError::Load(_) | HeadError::NoClientResponded { .. }
        )
    }
}
