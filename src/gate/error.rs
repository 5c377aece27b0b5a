//! Reasons why a state could not be copied, or a cluster not be booted or asked.

use std::io;
use std::path::PathBuf;

use crate::durable::IoError;
use crate::state::{self, dir};

/// Reasons why a state could not be copied, or a cluster not be booted or asked.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the texts say what the fields are")]
pub enum Error {
    /// The state can't be read.
    #[error(transparent)]
    Read(#[from] state::Error),
    /// Another program uses a server's directory.
    #[error("{}: another program uses it, such as a running op-conductor, or its file system has no locks", path.display())]
    InUse { path: PathBuf },
    /// A server's directory can't be looked at.
    #[error(transparent)]
    Locked(#[from] dir::Error),
    /// The state can't be copied.
    #[error(transparent)]
    Copy(IoError),
    /// The copy can't be given other addresses.
    #[error(transparent)]
    Rename(#[from] crate::restore::Error),
    /// Nobody knows who belongs to the cluster.
    #[error("{}: no configuration in any directory: raft would start without members", path.display())]
    NoMembers { path: PathBuf },
    /// Nobody could lead.
    #[error("{}: {here} of the {voters} voters have a directory here, and a quorum is {quorum}: nobody could lead", path.display())]
    TooFew { path: PathBuf, here: usize, voters: usize, quorum: usize },
    /// Never returned: such a state is booted with `--paused`.
    #[error("the state has no unsafe head: a leader has no block to sequence on")]
    NoHead,
    /// Nobody could win.
    #[error("no server can win an election with this state")]
    NoWinner,
    /// The directory and the members don't match.
    #[error("{}: no directory has the id of a member ({members})", path.display())]
    NoNode { path: PathBuf, members: String },
    /// No daemon answers.
    #[error("no Docker daemon answers ({cause}): start dockerd, or set DOCKER_HOST")]
    NoDocker { cause: Box<dyn std::error::Error + Send + Sync> },
    /// Docker refused.
    #[error("docker: {0}")]
    Docker(#[from] testcontainers::bollard::errors::Error),
    /// An image isn't there and can't be made.
    #[error("no image {image}: {reason}")]
    NoImage { image: String, reason: Cause },
    /// A temporary file or directory could not be read or written.
    #[error(transparent)]
    Io(#[from] IoError),
    /// A call to a node didn't succeed.
    #[error("{node}: {call}")]
    Call { node: String, call: String, source: Cause },
    /// A node with this id was never started.
    #[error("expected a server that was started, found {node}")]
    NotStarted { node: String },
    /// A node ended because this machine has no room for it.
    #[error("{node} has no room on this machine: {said}")]
    NoRoom { node: String, said: String },
    /// A container has no published port: it has ended.
    #[error("{node} has ended: its port is not published")]
    Ended { node: String },
    /// A program of the real stack doesn't answer.
    #[error("{program} doesn't start; it said last: {last}")]
    NoStart { program: String, last: String, cause: Box<Error> },
    /// The state can't be put on the chain of the real stack.
    #[error("the state can't be put on a chain of its own: {cause}")]
    NotFit { cause: Box<dyn std::error::Error + Send + Sync> },
    /// A member has no address that can be dialled.
    #[error("{node} has no address")]
    NoAddress { node: String },
    /// An expected event did not happen in time.
    #[error("timed out after {seconds} s waiting for {what}")]
    Timeout { what: String, seconds: u64 },
}

impl Error {
    /// Whether it speaks against the state: no release could run it.
    pub fn is_refusal(&self) -> bool {
        matches!(self, Error::NoMembers { .. } | Error::TooFew { .. } | Error::NoNode { .. } | Error::NoWinner)
    }

    /// The user's next step, if one is known.
    pub fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Error::InUse { .. } => "stop the servers first, or pass a backup of the state",
            Error::TooFew { .. } => "pass the directories of all servers, or recover the cluster first: `recover plan`",
            Error::NoMembers { .. } | Error::NoWinner => "`verify` says what is wrong with it",
            _ => return None,
        })
    }

    /// A call whose answer is not what was asked for.
    pub(super) fn unexpected(node: &str, call: &str, expected: &'static str, found: &dyn ToString) -> Error {
        let source = Cause::Unexpected { expected, found: found.to_string() };
        Error::Call { node: node.to_owned(), call: call.to_owned(), source }
    }
}

/// What is behind an image that is missing, or a call that got no result.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the texts say what the fields are")]
pub enum Cause {
    /// The registry doesn't have it, or doesn't answer.
    #[error(
        "it can't be pulled: {0}; if its registry wants a login, `docker pull` it first; upstream has some releases below images/nexus/ alone"
    )]
    Pull(testcontainers::bollard::errors::Error),
    /// The release can't be built.
    #[error(
        "{release} can't be built here, {nearest} is the nearest that can; {release} itself is in the image {image}"
    )]
    NotServed { release: &'static str, nearest: &'static str, image: String },
    /// Go, or the shell that calls it, could not be started.
    #[error("go build could not be started")]
    NoGo(#[from] io::Error),
    /// Go failed.
    #[error("go build failed: {output}")]
    Go { output: String },
    /// Docker failed to build it.
    #[error("{output}; with Go on the PATH, no image has to be pulled")]
    Docker { output: String },
    /// It isn't an op-conductor.
    #[error("its --help has no --raft.server.id: it is not an op-conductor")]
    NotOpConductor,
    /// Nothing answered, or not HTTP.
    #[error("no answer")]
    Http(#[from] ureq::Error),
    /// It was cancelled.
    #[error("the call was cancelled")]
    GivenUp(#[from] tokio::task::JoinError),
    /// It answered with an error.
    #[error("{message}")]
    Refused { message: String },
    /// The answer isn't what was asked for.
    #[error("expected {expected}, found {found}")]
    Unexpected { expected: &'static str, found: String },
}
