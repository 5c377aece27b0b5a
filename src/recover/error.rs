//! Errors of planning and applying a recovery.

use std::path::PathBuf;

use const_hex::FromHexError;

use crate::clients::ClientError;
use crate::cluster::SpecErrors;
use crate::durable::{IoError, ReadError};
use crate::payload::{EnvelopeError, Head, UPGRADE_HINT};
use crate::raft::{Index, Term};
use crate::report::Finding;
use crate::state::{self, dir, entries};
use crate::text::{TextError, UnsupportedVersion};
use crate::{backup, bolt, durable, plan};

/// An error from planning or applying a recovery. No error changes any state, except
/// [`durable::Error::Unfinished`] and [`Error::Unverified`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages explain the fields")]
pub enum Error {
    /// A server's state cannot be read.
    #[error(transparent)]
    Read(#[from] state::Error),
    /// The entries of a log cannot be read.
    #[error(transparent)]
    Entries(#[from] entries::Error),
    /// A server's directory cannot be used.
    #[error(transparent)]
    State(#[from] dir::Error),
    /// A backup cannot be read.
    #[error(transparent)]
    Backup(#[from] backup::Error),
    /// The new files cannot be staged or committed.
    #[error(transparent)]
    Durable(#[from] durable::Error),
    /// A file system operation failed.
    #[error(transparent)]
    Io(#[from] IoError),
    /// A file cannot be read into memory.
    #[error(transparent)]
    File(#[from] ReadError),
    /// A path is not a server directory, a storage directory, a backup or a `recover collect` file.
    #[error("{}: expected a server directory, a storage directory, a backup, or a file written by `recover collect`", path.display())]
    UnrecognizedInput { path: PathBuf },
    /// A plan or a `recover collect` file is invalid.
    #[error("{}: invalid file: {cause}", path.display())]
    Format { path: PathBuf, cause: FormatError },
    /// No input has a log entry or a snapshot.
    #[error("nothing can be recovered, because no input has a log entry or a snapshot")]
    NoEntries,
    /// The input `id` belongs to another cluster than the other inputs.
    #[error("{id}: {reason}")]
    TwoClusters { id: String, reason: String },
    /// The source server has no configuration, or corruption has left it only an outdated one.
    #[error("the members are unknown, because the source server lacks the latest configuration")]
    NoConfiguration,
    /// A stored index or term is too close to 2^64.
    #[error(
        "server {id} has index {index} and term {term}, which is too close to 2^64 for the \
         cluster to continue"
    )]
    NearOverflow {
        id: String,
        index: Index,
        term: Term,
    },
    /// The planned index is too high for the entries that must follow it.
    #[error(transparent)]
    Plan(#[from] plan::Error),
    /// An option names a server that is not a member.
    #[error("{id:?} is not a member (members: {})", known.join(", "))]
    UnknownMember { id: String, known: Vec<String> },
    /// A member is moved or removed more than once.
    #[error("{id:?} is named more than once in --set and --remove")]
    ChangedTwice { id: String },
    /// The members do not form a valid cluster.
    #[error("{0}")]
    Members(SpecErrors),
    /// No initial leader was named, and no voter has an input. `source_id` is the id of the source
    /// server.
    #[error(
        "an initial leader is required, because the source server {source_id:?} will not be a voter"
    )]
    InitialLeaderRequired { source_id: String },
    /// The source server has no readable block, and no other block is known to continue its log.
    #[error(
        "no unsafe head: the source server has no readable block, and no block was given that is \
         known to continue its log"
    )]
    NoHead,
    /// The block that was stored last is not the highest.
    #[error(
        "the unsafe head is ambiguous: block {last} was stored last, but block {highest} is the \
         highest"
    )]
    AmbiguousHead { highest: u64, last: u64 },
    /// The source server has blocks in an unknown format, and no head was given.
    #[error("the unsafe head is unknown, because {id} has blocks in an unknown format (PAY-003)")]
    UnknownHead { id: String },
    /// The unsafe head is not a valid execution payload envelope. `from` describes its origin.
    #[error("cannot use the unsafe head from {from}")]
    Head { from: String, source: EnvelopeError },
    /// The plan contradicts itself.
    #[error("the plan is inconsistent: {0}")]
    Inconsistent(#[from] Inconsistency),
    /// The selected server is not in the plan.
    #[error("{id:?} is not in the plan (servers: {})", known.join(", "))]
    UnknownServer { id: String, known: Vec<String> },
    /// The destination is one server's directory, but several servers are selected.
    #[error("{} is the directory of one server, but the plan has {server_count} servers", path.display())]
    SingleServerDirectory { path: PathBuf, server_count: usize },
    /// The server's state has changed since the plan was created.
    #[error("{id}: the state in {} has changed since the plan was created (the server has run, another plan was applied, or the files are corrupt or belong to another server)", path.display())]
    ChangedSincePlan { id: String, path: PathBuf },
    /// The server `id` has no state, although the server `used_id` has been used since the plan was
    /// applied.
    #[error(
        "server {id} has no state, but server {used_id} has run since the plan was applied, so {id} \
         may have lost entries that it acknowledged"
    )]
    StateLost { id: String, used_id: String },
    /// The server has state that was not an input of the plan.
    #[error("{id}: {} has state that was not an input of the plan", path.display())]
    NotAnInput { id: String, path: PathBuf },
    /// The directory for new state already holds other state.
    #[error("{} already holds other state", path.display())]
    DestinationHasState { path: PathBuf },
    /// The staged state differs from the planned one.
    #[error("{id}: the written state differs from the plan: {difference}")]
    Staged { id: String, difference: Difference },
    /// The state was replaced, but it is not the planned state when it is read back.
    #[error("{id}: the state was replaced, but differs from the plan: {difference}")]
    Unverified { id: String, difference: Difference },
    /// A server's databases cannot be created.
    #[error("creating the databases of {id:?}")]
    Bolt { id: String, source: bolt::Error },
    /// The clients cannot be compared with the plan.
    #[error(transparent)]
    Clients(#[from] ClientError),
    /// The safety checks refuse the plan, or the checks against the running cluster and its clients
    /// refuse to apply it. `refused_by` has the ids of the failed checks, and `findings` has the
    /// results of all.
    #[error("refused by {}: nothing was changed", refused_by.join(", "))]
    Refused {
        refused_by: Vec<&'static str>,
        findings: Vec<Finding>,
    },
    /// A file cannot be read as an input, but may hold a server's state. It is another kind of
    /// archive, a database under another name, or the empty result of a failed transfer.
    #[error("{} may hold Raft state, but is neither a backup nor a `recover collect` file", path.display())]
    UnreadState { path: PathBuf },
}

/// An error from decoding a plan or a `recover collect` file.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages explain the fields")]
pub enum FormatError {
    /// The file is not JSON, or has the wrong fields.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    /// The file is truncated.
    #[error("the file is truncated; copy it again")]
    Truncated,
    /// The file is not text.
    #[error(transparent)]
    Text(#[from] TextError),
    /// The `format` field is missing or names another format.
    #[error("expected the format {expected:?}")]
    Format { expected: &'static str },
    /// A later release wrote the file.
    #[error(transparent)]
    Newer(#[from] UnsupportedVersion),
    /// A block is not valid hexadecimal.
    #[error("invalid block: {0}")]
    Block(FromHexError),
}

/// A way in which a plan contradicts itself, because it was edited or another version wrote it.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages explain the fields")]
pub enum Inconsistency {
    /// The unsafe head is not valid hexadecimal.
    #[error("the unsafe head is not hexadecimal: {0}")]
    InvalidHex(#[from] FromHexError),
    /// The head's bytes are not a block.
    #[error("invalid unsafe head: {0}")]
    Head(#[from] EnvelopeError),
    /// The head's bytes encode a different block than the plan names.
    #[error("expected the unsafe head to be block {number} {hash}, found {found}")]
    OtherHead {
        number: u64,
        hash: String,
        found: Head,
    },
    /// The plan's decisions produce files with other hashes than the plan lists.
    #[error("the file hashes of {id:?} do not match the planned state")]
    Files { id: String },
    /// The listed servers are not the members.
    #[error("the list of servers does not match the list of members")]
    Servers,
    /// The plan has an unsupported page size.
    #[error("expected pages of {expected} bytes, found {found}")]
    PageSize { expected: usize, found: usize },
}

impl FormatError {
    pub(super) fn from_json_error(error: serde_json::Error) -> FormatError {
        if error.is_eof() {
            FormatError::Truncated
        } else {
            FormatError::Json(error)
        }
    }
}

/// The reason why a server's state is not the planned state, and does not descend from it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages explain the fields")]
pub enum Difference {
    /// The server is not in the plan.
    #[error("{id:?} is not a server of the plan")]
    Server { id: String },
    /// The server has no snapshot, although recovered state always has one.
    #[error("expected the snapshot {expected}, found none")]
    NoSnapshot { expected: String },
    /// The newest snapshot is neither the planned one nor a later one.
    #[error("expected the snapshot {expected} or a later one, found {found}")]
    Snapshot { expected: String, found: String },
    /// The server's term is below the planned term.
    #[error("expected a term of at least {expected}, found {found}")]
    Term { expected: Term, found: Term },
    /// The log does not continue from the plan's first entry.
    #[error("the log does not have the planned configuration at index {index} in term {term}")]
    Log { index: Index, term: Term },
    /// The state was written by, or started from, a different recovery plan.
    #[error("the state comes from a different recovery plan")]
    OtherPlan,
    /// A database or the snapshot is missing or corrupt, so the state cannot be compared.
    #[error("the state is incomplete or corrupt, so it cannot be compared with the plan")]
    Unreadable,
    /// The state is newer than the plan and holds no evidence that it started from it.
    #[error("the state is newer than the plan, and no longer shows whether it started from it")]
    Unproven,
}

impl Error {
    /// Returns the id of a server whose state the plan has not seen, if that is the error.
    pub(crate) fn unseen_server(&self) -> Option<&str> {
        match self {
            Error::ChangedSincePlan { id, .. } | Error::NotAnInput { id, .. } => Some(id),
            _ => None,
        }
    }

    /// Returns the next step to suggest to the user, if one is known.
    pub fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Error::Head {
                source: EnvelopeError::NewerLayout { .. },
                ..
            } => UPGRADE_HINT,
            Error::UnknownHead { .. } => {
                "upgrade op-conductor-init, or pass the unsafe head with --execution-rpc URL or \
                 --unsafe-head FILE"
            }
            Error::NoHead => {
                "pass the unsafe head with --execution-rpc URL or --unsafe-head FILE. A client that \
                 is given as ID=URL provides no head while it is behind the source server, so let \
                 it sync first"
            }
            Error::Head { .. } => {
                "pass the unsafe head with --execution-rpc URL or --unsafe-head FILE"
            }
            Error::NoEntries => {
                "add the state of other servers, or a backup. If there is none, move the \
                 directories away, and run `generate` with --execution-rpc to continue from an \
                 execution client's latest block"
            }
            Error::AmbiguousHead { .. } => {
                "pass --head highest (op-conductor's default), --head last (if reorg recovery is \
                 enabled), or --execution-rpc URL"
            }
            Error::InitialLeaderRequired { .. } => {
                "pass --initial-leader ID with a voter that can start. To choose other voters, list \
                 all members with --members FILE"
            }
            Error::NoConfiguration => {
                "list all members with --members, or with --nodes ID=HOST:PORT,..."
            }
            Error::TwoClusters { .. } => {
                "pass only the inputs of one cluster, as in `recover plan DIR/a DIR/b`. If \
                 another cluster's directory is in the place of a member, move it aside"
            }
            Error::UnreadState { .. } => {
                "if it is an archive, unpack it and pass the directory. If it is empty, copy it \
                 again. Otherwise, leave it out"
            }
            Error::UnknownMember { .. } | Error::Clients(ClientError::UnknownServer { .. }) => {
                "check the id. If the server has joined after a backup was made, add it with --add \
                 ID=HOST:PORT, or list all members with --members FILE"
            }
            Error::Clients(error) => error.hint(),
            Error::StateLost { .. } => {
                "replace the server with `member remove` and `member add`. If it has not run since \
                 the plan was created, apply the plan to it with --only ID"
            }
            Error::ChangedSincePlan { .. } | Error::NotAnInput { .. } => {
                "this state may have newer blocks, so create a new plan that includes it, and apply \
                 that to all servers. If the recovered cluster is already running, follow `explain \
                 runbooks/replace-server` instead"
            }
            Error::DestinationHasState { .. } => {
                "pass a new directory, or omit --output-dir to replace the state that the plan was \
                 created from"
            }
            Error::Unverified { .. } => "do not start this server, and run `verify --expect PLAN`",
            Error::SingleServerDirectory { .. } => "select the server with --only ID",
            Error::Read(state::Error::Bolt { .. }) => "run `verify` to diagnose the file",
            Error::Backup(error) => return error.hint(),
            Error::State(error) => return error.hint(),
            Error::Durable(error) => return error.hint(),
            _ => return None,
        })
    }

    /// Returns whether the message may have several lines. Such a message escapes the names in it.
    pub(crate) fn is_multiline(&self) -> bool {
        match self {
            Error::Members(_) => true,
            Error::Clients(error) => error.is_multiline(),
            Error::Backup(error) => error.is_multiline(),
            Error::State(error) => error.is_multiline(),
            Error::Durable(error) => error.is_multiline(),
            _ => false,
        }
    }

    /// Returns whether the operation was refused for safety, as opposed to having failed.
    pub fn is_refusal(&self) -> bool {
        match self {
            Error::TwoClusters { .. }
            | Error::Backup(backup::Error::AmbiguousCluster { .. })
            | Error::StateLost { .. }
            | Error::ChangedSincePlan { .. }
            | Error::NotAnInput { .. }
            | Error::DestinationHasState { .. }
            | Error::UnknownHead { .. }
            | Error::Head {
                source: EnvelopeError::NewerLayout { .. },
                ..
            }
            | Error::Refused { .. } => true,
            Error::State(error) => error.is_refusal(),
            Error::Durable(error) => error.is_refusal(),
            Error::Read(_)
            | Error::Entries(_)
            | Error::Backup(_)
            | Error::Io(_)
            | Error::File(_)
            | Error::UnrecognizedInput { .. }
            | Error::UnreadState { .. }
            | Error::Format { .. }
            | Error::NoEntries
            | Error::NoConfiguration
            | Error::NearOverflow { .. }
            | Error::Plan(_)
            | Error::UnknownMember { .. }
            | Error::ChangedTwice { .. }
            | Error::Members(_)
            | Error::InitialLeaderRequired { .. }
            | Error::NoHead
            | Error::AmbiguousHead { .. }
            | Error::Head { .. }
            | Error::Inconsistent(_)
            | Error::UnknownServer { .. }
            | Error::SingleServerDirectory { .. }
            | Error::Staged { .. }
            | Error::Unverified { .. }
            | Error::Bolt { .. }
            | Error::Clients(_) => false,
        }
    }
}
