//! The errors of generating state, and the hints for them.

use std::fmt;
use std::path::PathBuf;

use super::UsedState;
use crate::cluster::SpecErrors;
use crate::report::Finding;
use crate::state::dir;
use crate::text::{indented_lines, one_line};
use crate::{bolt, durable, state};

/// The most files that a message lists.
const MAX_LISTED_FILES: usize = 20;

/// The reason why no state was generated.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum Error {
    /// The server in [`WriteOptions::only`](super::WriteOptions::only) is not in the plan.
    #[error("{id:?} is not a server of the cluster")]
    UnknownServer { id: String },
    /// The output directory has other state in `files`. `used` lists the servers whose state has
    /// been used.
    #[error(
        "the output directory already contains different state:{}{}",
        indented_lines(used),
        list_files(files)
    )]
    Existing {
        files: Vec<PathBuf>,
        used: Vec<UsedState>,
    },
    /// A single server would get new state although the servers in `used` have already run. Its vote
    /// could then elect a leader that lacks committed entries.
    #[error(
        "cannot generate state only for server {id:?}, because other servers of the cluster have \
         already run:{}",
        indented_lines(used)
    )]
    BesideUsedState { id: String, used: Vec<UsedState> },
    /// The servers `ids` would get new state, while `directories` keep state of their cluster that may
    /// have produced blocks. Their votes could then elect a leader that lacks committed blocks.
    #[error(
        "cannot generate state for {}, because the cluster has already run, and could lose the \
         blocks in these directories:{}{}",
        one_line(&ids.join(", ")),
        indented_lines(used),
        list_files(directories)
    )]
    BesideBlocks {
        ids: Vec<String>,
        directories: Vec<PathBuf>,
        used: Vec<UsedState>,
    },
    /// The new state would discard blocks of the replaced state. There is one of `findings` for each
    /// branch.
    #[error(
        "refused by GUARD-004, because the new state discards stored blocks:{}",
        list_messages(findings)
    )]
    DiscardsBlocks { findings: Vec<Finding> },
    /// The server `id`, which may have produced blocks, would get new state while the members
    /// `others` keep theirs. Its vote could then elect a leader that lacks committed blocks.
    #[error(
        "cannot replace the state of server {id:?}, because it may have committed blocks, and the \
         state in use by {} would not be replaced with it. The cluster could lose those blocks",
        others.join(", ")
    )]
    PartOfCluster { id: String, others: Vec<String> },
    /// The servers have unsuitable ids, or could not reach each other, so no leader would be
    /// stable.
    #[error("{0}")]
    UnsuitableMembers(SpecErrors),
    /// The server must not start yet, or not on the content of its directory, and no state may be
    /// generated for it.
    #[error("{reason}")]
    Unfit { reason: String, hint: &'static str },
    /// The databases of a server cannot be built.
    #[error("cannot build the databases of {id:?}")]
    Bolt { id: String, source: bolt::Error },
    /// The existing state cannot be read.
    #[error(transparent)]
    Read(#[from] state::Error),
    /// The servers' directories cannot be used.
    #[error(transparent)]
    State(#[from] dir::Error),
    /// The files cannot be written or moved into place.
    #[error(transparent)]
    Durable(#[from] durable::Error),
}

impl Error {
    /// Returns an [`Error::Unfit`], which refuses to let a server start.
    pub(super) fn refusal(reason: &str, hint: &'static str) -> Error {
        Error::Unfit {
            reason: one_line(reason),
            hint,
        }
    }

    /// Returns an [`Error::Unfit`] that lists `details` below the reason, one on each line.
    pub(super) fn refusal_with_details(
        reason: &str,
        details: &[impl fmt::Display],
        hint: &'static str,
    ) -> Error {
        Error::Unfit {
            reason: one_line(reason) + &indented_lines(details),
            hint,
        }
    }

    /// Returns the user's next step, if one is known. Following it loses no further data.
    pub fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Error::Existing { used, .. } if used.is_empty() => {
                "to replace these files, add --force. The old files are kept in .replaced-<time>"
            }
            Error::Existing { used, .. } if !used.iter().any(UsedState::may_have_blocks) => {
                "no unsafe head was found in the existing state. If the cluster has never produced \
                 a block, stop all servers, add --force, and deploy the new state to every server"
            }
            Error::Existing { .. } => {
                "new state would not contain the blocks in the existing state. Choose another \
                 --output-dir, or back up the existing state before you replace it"
            }
            Error::BesideUsedState { .. } => {
                "start this server with an empty directory and --raft.bootstrap=false, then run \
                 `member add`. If it is still a member, run `member remove` before you start it. \
                 If the cluster has lost its quorum, use `recover plan`"
            }
            Error::BesideBlocks { .. } => {
                "to repair one server, start it with an empty directory and run `member add`, as \
                 `explain runbooks/replace-server` shows. If the cluster has lost its quorum, use \
                 `recover plan`. To start a new cluster, stop all servers, move these directories \
                 and those of the cluster's other servers out of the output directory, and run this command again"
            }
            Error::DiscardsBlocks { .. } => {
                "to keep these blocks, use `recover plan`, or start the servers on the current \
                 state and send the blocks to the execution clients with `replay`. If the chain was \
                 reset, as on a devnet, or to discard the blocks on purpose, add --allow GUARD-004"
            }
            Error::PartOfCluster { .. } => {
                "to repair one server, replace it as `explain runbooks/replace-server` shows. To \
                 start a new cluster, stop all servers, move the state aside on every host, and \
                 run this command again"
            }
            Error::Unfit { hint, .. } => hint,
            Error::Read(state::Error::Io(error))
                if error.source.kind() == std::io::ErrorKind::PermissionDenied =>
            {
                "the user of op-conductor must own the state, and run this command. `verify DIR \
                 --preflight --user UID:GID` prints the command that corrects the owner"
            }
            Error::State(error) => return error.hint(),
            Error::Durable(error) => return error.hint(),
            _ => return None,
        })
    }

    /// Returns whether the message may have several lines. Such a message escapes the names in it.
    pub(crate) fn is_multiline(&self) -> bool {
        match self {
            Error::Existing { .. }
            | Error::BesideUsedState { .. }
            | Error::BesideBlocks { .. }
            | Error::DiscardsBlocks { .. }
            | Error::UnsuitableMembers(_)
            | Error::Unfit { .. } => true,
            Error::State(error) => error.is_multiline(),
            Error::Durable(error) => error.is_multiline(),
            _ => false,
        }
    }

    /// Returns whether the operation was refused because of the existing state, as opposed to
    /// having failed.
    pub fn is_refusal(&self) -> bool {
        match self {
            Error::State(error) => error.is_refusal(),
            Error::Durable(error) => error.is_refusal(),
            error => matches!(
                error,
                Error::Existing { .. }
                    | Error::BesideUsedState { .. }
                    | Error::BesideBlocks { .. }
                    | Error::DiscardsBlocks { .. }
                    | Error::PartOfCluster { .. }
                    | Error::Unfit { .. }
            ),
        }
    }
}

/// Formats the message of each finding as an indented line.
fn list_messages(findings: &[Finding]) -> String {
    let messages: Vec<&String> = findings.iter().map(|finding| &finding.message).collect();
    indented_lines(&messages)
}

/// Formats the first [`MAX_LISTED_FILES`] files as indented lines, followed by the number of the
/// others.
fn list_files(files: &[PathBuf]) -> String {
    let mut lines: Vec<String> = files
        .iter()
        .take(MAX_LISTED_FILES)
        .map(|file| file.display().to_string())
        .collect();
    if files.len() > MAX_LISTED_FILES {
        lines.push(format!("and {} more", files.len() - MAX_LISTED_FILES));
    }
    indented_lines(&lines)
}
