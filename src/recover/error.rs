//! Reasons why no plan is made, or none is applied.

use std::path::PathBuf;

use const_hex::FromHexError;

use crate::cluster::SpecErrors;
use crate::durable::{IoError, ReadError};
use crate::payload::{EnvelopeError, Head};
use crate::raft::{Index, Term};
use crate::report::{Newer, TextError};
use crate::state::{self, dir, entries};
use crate::{backup, bolt, durable, plan};

/// Reasons why no plan is made, or none is applied. Nothing is changed by any, but for [`durable::Error::Unfinished`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the fields say what they are")]
pub enum Error {
    /// A server's state can't be read.
    #[error(transparent)]
    Read(#[from] state::Error),
    /// The entries of a log can't be read.
    #[error(transparent)]
    Entries(#[from] entries::Error),
    /// A server's directory can't be used.
    #[error(transparent)]
    State(#[from] dir::Error),
    /// A backup can't be read.
    #[error(transparent)]
    Backup(#[from] backup::Error),
    /// The files can't be put in place.
    #[error(transparent)]
    Durable(#[from] durable::Error),
    /// The file system refused.
    #[error(transparent)]
    Io(#[from] IoError),
    /// A whole file can't be read.
    #[error(transparent)]
    File(#[from] ReadError),
    /// A path that is not one of the kinds that a plan reads.
    #[error("{}: expected a server directory, a storage directory, a backup, or a file written by `recover collect`", path.display())]
    Unknown { path: PathBuf },
    /// A JSON file is not what it should be.
    #[error("{}: invalid file: {cause}", path.display())]
    Format { path: PathBuf, cause: FormatError },
    /// No input at all has an entry or a snapshot.
    #[error("nothing can be recovered, because no input has a log entry or a snapshot")]
    NoEntries,
    /// One of the inputs is of another cluster than the others.
    #[error("{id}: {reason}")]
    TwoClusters { id: String, reason: String },
    /// The base says nothing of the members.
    #[error("the members are unknown, because the source server has no configuration")]
    NoConfiguration,
    /// The stored numbers are too close to 2^64.
    #[error(
        "server {id} has index {index} and term {term}, which is too close to 2^64 for the cluster to continue"
    )]
    NoRoom {
        id: String,
        index: Index,
        term: Term,
    },
    /// The plan's index leaves no room.
    #[error(transparent)]
    Plan(#[from] plan::Error),
    /// A change names somebody who isn't a member.
    #[error("{id:?} is not a member (members: {})", known.join(", "))]
    UnknownMember { id: String, known: Vec<String> },
    /// Two changes of one member.
    #[error("{id:?} is named more than once in --set and --remove")]
    ChangedTwice { id: String },
    /// The members can't be those of a cluster.
    #[error("{0}")]
    Members(SpecErrors),
    /// The base's server won't be a voter, and no leader was named.
    #[error(
        "an initial leader is required, because the source server {base:?} will not be a voter"
    )]
    NoLeader { base: String },
    /// The base has no block, and none was given.
    #[error("no unsafe head: the source server has stored no block, and none was given")]
    NoHead,
    /// The last block isn't the highest.
    #[error(
        "the unsafe head is ambiguous: block {last} was stored last, but block {highest} is the highest"
    )]
    UnclearHead { highest: u64, last: u64 },
    /// A head that is not a block of op-conductor.
    #[error("invalid unsafe head from {from}: {source}")]
    Head { from: String, source: EnvelopeError },
    /// A plan that doesn't agree with itself.
    #[error("the plan is inconsistent: {0}")]
    Inconsistent(#[from] Inconsistency),
    /// The plan has no such server.
    #[error("{id:?} is not in the plan (servers: {})", known.join(", "))]
    UnknownServer { id: String, known: Vec<String> },
    /// A server's directory was named, and the plan has several servers.
    #[error("{} is the directory of one server, but the plan has {servers} servers", path.display())]
    OneDirectory { path: PathBuf, servers: usize },
    /// The target's state is not the one that was planned for.
    #[error("{id}: the state in {} has changed since the plan was created (the server has run, another plan was applied, or the files are corrupt or belong to another server)", path.display())]
    RanAgain { id: String, path: PathBuf },
    /// A server without state, beside one that has run on the recovered state.
    #[error(
        "server {id} has no state, but server {other} has run since the plan was applied, so {id} may have lost entries that it acknowledged"
    )]
    Forgotten { id: String, other: String },
    /// The target has state that the plan doesn't know.
    #[error("{id}: {} has state that was not an input of the plan", path.display())]
    Unseen { id: String, path: PathBuf },
    /// The directory for new state has other state.
    #[error("{} already holds other state", path.display())]
    Existing { path: PathBuf },
    /// The staged state differs from the planned one.
    #[error("{id}: the written state differs from the plan: {difference}")]
    Staged { id: String, difference: Difference },
    /// The stores of a server can't be made.
    #[error("creating the databases of {id:?}")]
    Bolt { id: String, source: bolt::Error },
}

/// Reasons why a file that this tool should have written can't be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum FormatError {
    /// Not JSON, or other fields.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    /// The file ends within the JSON.
    #[error("the file is truncated; copy it again")]
    CutOff,
    /// Not text.
    #[error(transparent)]
    Text(#[from] TextError),
    /// It says that it is something else, or nothing.
    #[error("expected the format {expected:?}")]
    Format { expected: &'static str },
    /// A later release wrote it.
    #[error(transparent)]
    Newer(#[from] Newer),
    /// A block that isn't written in digits.
    #[error("invalid block: {0}")]
    Block(FromHexError),
}

/// Ways in which a plan contradicts itself: it was changed by hand, or another version wrote it.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum Inconsistency {
    /// The head isn't written in digits.
    #[error("the unsafe head is not hexadecimal: {0}")]
    Digits(#[from] FromHexError),
    /// The head's bytes are not a block.
    #[error("invalid unsafe head: {0}")]
    Head(#[from] EnvelopeError),
    /// The head's bytes are another block than the plan says.
    #[error("expected the unsafe head to be block {number} {hash}, found {found}")]
    OtherHead {
        number: u64,
        hash: String,
        found: Head,
    },
    /// The plan's decisions lead to other files than it lists.
    #[error("the file hashes of {id:?} do not match the planned state")]
    Files { id: String },
    /// The listed servers are not the members.
    #[error("the list of servers does not match the list of members")]
    Servers,
    /// Stores with other pages.
    #[error("expected pages of {expected} bytes, found {found}")]
    PageSize { expected: usize, found: usize },
}

impl FormatError {
    pub(super) fn of_json(error: serde_json::Error) -> FormatError {
        if error.is_eof() {
            FormatError::CutOff
        } else {
            FormatError::Json(error)
        }
    }
}

/// Differences of a server's state from the planned one, and from any that went on from it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum Difference {
    /// The plan is for other servers.
    #[error("{id:?} is not a server of the plan")]
    Server { id: String },
    /// Recovered state begins with a snapshot.
    #[error("expected the snapshot {expected}, found none")]
    NoSnapshot { expected: String },
    /// The newest snapshot is neither the planned one nor a later one.
    #[error("expected the snapshot {expected} or a later one, found {found}")]
    Snapshot { expected: String, found: String },
    /// The server has not been where the plan begins.
    #[error("expected a term of at least {expected}, found {found}")]
    Term { expected: Term, found: Term },
    /// The log did not go on from the plan's first entry.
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
    /// The user's next step, if one is known.
    pub fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Error::NoHead => "pass the unsafe head with --execution-rpc URL or --unsafe-head FILE",
            Error::NoEntries => {
                "move the directories away, and run `generate` with --execution-rpc to continue from an execution client's latest block"
            }
            Error::UnclearHead { .. } => {
                "pass --head highest (op-conductor's default), --head last (if reorg recovery is enabled), or --execution-rpc URL"
            }
            Error::NoLeader { .. } => {
                "pass --initial-leader ID with a voter that can start. If there is none, make this server the only member with --server-ids ID --nodes HOST:PORT"
            }
            Error::NoConfiguration => {
                "list all members with --members, or with --server-ids and --nodes"
            }
            Error::TwoClusters { .. } => {
                "pass only the directories of one cluster, as in `recover plan DIR/a DIR/b`"
            }
            Error::Forgotten { .. } => {
                "remove the server and re-add it with an empty directory. If it has not run since the plan was created, apply the plan to it with --only ID"
            }
            Error::RanAgain { .. } => {
                "create a new plan that includes this directory, and apply it to all servers. To discard this state instead, move it away"
            }
            Error::Unseen { .. } => {
                "this state may have newer blocks, so create a new plan that includes it. To discard it instead, move it away"
            }
            Error::Existing { .. } => {
                "pass a new directory, or use --state-dir to replace the state that the plan was created from"
            }
            Error::OneDirectory { .. } => "select the server with --only ID",
            Error::Read(state::Error::Bolt { .. }) => "run `verify` to diagnose the file",
            Error::State(error) => return error.hint(),
            Error::Durable(error) => return error.hint(),
            _ => return None,
        })
    }

    /// Whether the call was refused, rather than impossible.
    pub fn is_refusal(&self) -> bool {
        match self {
            Error::TwoClusters { .. }
            | Error::Forgotten { .. }
            | Error::RanAgain { .. }
            | Error::Unseen { .. }
            | Error::Existing { .. } => true,
            Error::State(error) => error.is_refusal(),
            Error::Durable(error) => error.is_refusal(),
            _ => false,
        }
    }
}
