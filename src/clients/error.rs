//! The reasons why a head cannot be compared with the clients at all.

use crate::text::indented_lines;

/// The reason why the clients that the caller has listed cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// An execution client is listed for a server that the cluster does not have.
    #[error(
        "an execution client is listed for {id:?}, which is not one of the server ids ({})",
        known.join(", ")
    )]
    UnknownServer {
        /// The id in the list of clients.
        id: String,
        /// The ids of the servers.
        known: Vec<String>,
    },
    /// The clients whose answer is needed have not reported their latest block.
    #[error(
        "the latest block of the chain is unknown:{}",
        indented_lines(failures)
    )]
    NoAnswer {
        /// The reason for each client, or for each group of clients that have failed alike.
        failures: Vec<String>,
        /// The fix, if a failure shows its cause.
        fix: Option<&'static str>,
    },
}

impl ClientError {
    /// Returns the user's next step.
    pub fn hint(&self) -> &'static str {
        match self {
            ClientError::UnknownServer { .. } => {
                "correct the id in --execution-rpc. If the client is of no member, pass its URL \
                 without an id"
            }
            ClientError::NoAnswer { fix, .. } => {
                fix.unwrap_or("correct --execution-rpc or --rpc-header, or start the client")
            }
        }
    }

    /// Returns whether the message may have several lines. Such a message escapes the names in it.
    pub(crate) fn is_multiline(&self) -> bool {
        matches!(self, ClientError::NoAnswer { .. })
    }
}
