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
    #[error("{}: expected the directory of a server or of several, a backup, or a file that `recover collect` wrote", path.display())]
    Unknown { path: PathBuf },
    /// A JSON file is not what it should be.
    #[error("{}: not a file of this kind: {cause}", path.display())]
    Format { path: PathBuf, cause: FormatError },
    /// No input at all has an entry or a snapshot.
    #[error("no entry and no snapshot in any input: nothing can be recovered")]
    NoEntries,
    /// One of the inputs is of another cluster than the others.
    #[error("{id}: {reason}")]
    TwoClusters { id: String, reason: String },
    /// The base says nothing of the members.
    #[error("the base holds no configuration, so the members are unknown")]
    NoConfiguration,
    /// The stored numbers are too close to 2^64.
    #[error("{id} has stored index {index} and term {term}: too close to 2^64 for a cluster to continue")]
    NoRoom { id: String, index: Index, term: Term },
    /// The plan's index leaves no room.
    #[error(transparent)]
    Plan(#[from] plan::Error),
    /// A change names somebody who isn't a member.
    #[error("{id:?} is not a member: the members are {}", known.join(", "))]
    UnknownMember { id: String, known: Vec<String> },
    /// Two changes of one member.
    #[error("{id:?} is to be changed twice: name each member once to set or remove it")]
    ChangedTwice { id: String },
    /// The members can't be those of a cluster.
    #[error("{0}")]
    Members(SpecErrors),
    /// The base's server won't be a voter, and no leader was named.
    #[error("the base's server {base:?} will not be a voter: name the leader")]
    NoLeader { base: String },
    /// The base has no block, and none was given.
    #[error("no block is stored in the base, and none was given: no server could sequence")]
    NoHead,
    /// The last block isn't the highest.
    #[error("the block that was stored last ({last}) is not the highest ({highest})")]
    UnclearHead { highest: u64, last: u64 },
    /// A head that is not a block of op-conductor.
    #[error("the head of {from}: {source}")]
    Head { from: String, source: EnvelopeError },
    /// A plan that doesn't agree with itself.
    #[error("the plan contradicts itself: {0}")]
    Inconsistent(#[from] Inconsistency),
    /// The plan has no such server.
    #[error("{id:?} is not in the plan: its servers are {}", known.join(", "))]
    UnknownServer { id: String, known: Vec<String> },
    /// A server's directory was named, and the plan has several servers.
    #[error("{} is the directory of one server, and the plan has {servers}", path.display())]
    OneDirectory { path: PathBuf, servers: usize },
    /// The target's state is not the one that was planned for.
    #[error("{id}: the state in {} is not the one that the plan was made from: it ran again, is damaged, or is another server's", path.display())]
    RanAgain { id: String, path: PathBuf },
    /// A server without state, beside one that has run on the recovered state.
    #[error(
        "{id} has no state, and {other} has run since the plan was applied: if {id} ran too, it has forgotten what it confirmed"
    )]
    Forgotten { id: String, other: String },
    /// The target has state that the plan doesn't know.
    #[error("{id}: {} has state, and the plan was made without it", path.display())]
    Unseen { id: String, path: PathBuf },
    /// The directory for new state has other state.
    #[error("{} has other state", path.display())]
    Existing { path: PathBuf },
    /// The staged state differs from the planned one.
    #[error("{id}: what was written is not what was planned: {difference}")]
    Staged { id: String, difference: Difference },
    /// The stores of a server can't be made.
    #[error("making the stores of {id:?}")]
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
    #[error("the file was cut off: copy it again")]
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
    #[error("a block: {0}")]
    Block(FromHexError),
}

/// Ways in which a plan contradicts itself: it was changed by hand, or another version wrote it.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum Inconsistency {
    /// The head isn't written in digits.
    #[error("head: {0}")]
    Digits(#[from] FromHexError),
    /// The head's bytes are not a block.
    #[error("head: {0}")]
    Head(#[from] EnvelopeError),
    /// The head's bytes are another block than the plan says.
    #[error("head: expected block {number} {hash}, found {found}")]
    OtherHead { number: u64, hash: String, found: Head },
    /// The plan's decisions lead to other files than it lists.
    #[error("other files would be made for {id:?}")]
    Files { id: String },
    /// The listed servers are not the members.
    #[error("its servers are not its members")]
    Servers,
    /// Stores with other pages.
    #[error("expected pages of {expected} bytes, found {found}")]
    PageSize { expected: usize, found: usize },
}

impl FormatError {
    pub(super) fn of_json(error: serde_json::Error) -> FormatError {
        if error.is_eof() { FormatError::CutOff } else { FormatError::Json(error) }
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
    #[error("expected the members at index {index} in term {term}, found another entry there")]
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
            Error::NoHead => "give the head of an execution client with --execution-rpc, or a file with --unsafe-head",
            Error::NoEntries => {
                "the execution clients have the chain: move the directories away, and `generate` with --execution-rpc"
            }
            Error::UnclearHead { .. } => {
                "pass --head highest, which op-conductor uses, or --head last, which it uses with reorg recovery; or take the execution client's head with --execution-rpc"
            }
            Error::NoLeader { .. } => {
                "--initial-leader ID names a voter that will start; without one, make this server the only member: --server-ids ID --nodes HOST:PORT"
            }
            Error::NoConfiguration => "name all members with --members, or with --server-ids and --nodes",
            Error::TwoClusters { .. } => {
                "plan with what is left of one cluster only: name its directories, as in `recover plan DIR/a DIR/b`"
            }
            Error::Forgotten { .. } => {
                "add it again with an empty directory while the others run; only if it never ran since the plan, write it alone with --only ID"
            }
            Error::RanAgain { .. } => {
                "plan again with this directory as it is now, and apply that plan to all servers; or move it away if it must not count"
            }
            Error::Unseen { .. } => {
                "it may have more than the plan knows: plan again with this directory, or move it away if it must not count"
            }
            Error::Existing { .. } => "name a new directory, or --state-dir to replace what the plan was made from",
            Error::OneDirectory { .. } => "--only ID says which of them it is",
            Error::Read(state::Error::Bolt { .. }) => "run `verify` to see what is wrong with the file, and what to do",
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
