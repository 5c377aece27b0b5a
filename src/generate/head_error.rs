//! The errors of comparing the unsafe head with the clients, and the hints for them.

use crate::clients::{ClientError, ROLLBACK_RUNBOOK};
use crate::head;
use crate::payload::{Hash, Head};
use crate::text::indented_lines;

/// The reason why there is no unsafe head from which a new cluster can continue.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum HeadError {
    /// The block cannot be loaded.
    #[error(transparent)]
    Load(#[from] head::Error),
    /// The clients cannot be compared with the block.
    #[error(transparent)]
    Clients(#[from] ClientError),
    /// The clients include no execution client, and an op-node cannot provide a block.
    #[error("no execution client was given")]
    NoExecutionClient,
    /// A client has received another block while it was observed, or is the active sequencer.
    #[error("{reason}. op-conductor cannot start sequencing from an outdated unsafe head")]
    ChainIsRunning { reason: String },
    /// The chain has left a head that was saved earlier, or can leave it at any moment.
    #[error(
        "the unsafe head, block {}, is outdated, so the cluster would discard blocks that users may \
         have seen (GUARD-004):{}",
        head.number,
        indented_lines(reasons)
    )]
    Outdated { head: Head, reasons: Vec<String> },
    /// Clients are ahead of the head, or on another branch.
    #[error(
        "a cluster that starts at block {} would discard blocks that users may have seen \
         (GUARD-004):{}",
        head.number,
        indented_lines(discarded)
    )]
    DiscardsBlocks { head: Head, discarded: Vec<String> },
    /// A client of the initial leader is more than one block behind. `latest_hash` identifies its
    /// latest block, and `ready_voter` is a server that could lead instead.
    #[error("the initial leader could not produce blocks, because {reason}")]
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
            HeadError::Clients(error) => Some(error.hint().to_owned()),
            HeadError::Load(_) | HeadError::NoExecutionClient => None,
            HeadError::Outdated { head, .. } => Some(format!(
                "if this cluster has produced these blocks, keep its state, and start the servers \
                 that have it. A server without state joins when they have a leader. Otherwise, \
                 stop sequencing, stop every server, and move the generated state aside on every \
                 host. Only then correct the unsafe head on all hosts, with the latest block of the \
                 highest client, and repeat the first start. If the rollback is intended, roll \
                 those clients back to block {} (`{ROLLBACK_RUNBOOK}`) and try again, or run this \
                 command once by hand with --allow GUARD-004, which no variable can set. With \
                 --if-absent, the initial leader still starts only after the rollback",
                head.number
            )),
            HeadError::ChainIsRunning { .. } => Some(
                "to keep the chain running, omit --execution-rpc and use `handover` (`explain \
                 guides/migrate-to-ha`). Otherwise stop the sequencer first with \
                 admin_stopSequencer, which halts the chain, and wait until the clients have synced"
                    .to_owned(),
            ),
            HeadError::DiscardsBlocks { head, .. } => Some(format!(
                "to keep the latest blocks, wait until the clients have synced, or pass every \
                 server's client as --execution-rpc ID=URL. To discard these blocks on purpose, \
                 add --block {}, and roll those clients back (`{ROLLBACK_RUNBOOK}`). To keep another \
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
                     (`{ROLLBACK_RUNBOOK}`)"
                ))
            }
        }
    }

    /// Returns whether the message may have several lines. Such a message escapes the names in it.
    pub(crate) fn is_multiline(&self) -> bool {
        match self {
            HeadError::Clients(error) => error.is_multiline(),
            HeadError::DiscardsBlocks { .. } | HeadError::Outdated { .. } => true,
            _ => false,
        }
    }

    /// Returns whether the head was refused, as opposed to being unavailable.
    pub fn is_refusal(&self) -> bool {
        !matches!(
            self,
            HeadError::Load(_) | HeadError::Clients(_) | HeadError::NoExecutionClient
        )
    }
}
