//! The errors of reading a server directory.

use std::path::{Path, PathBuf};

use super::entries;
use crate::bolt;
use crate::durable::IoError;
use crate::raft::{LOG_FILE, STABLE_FILE};

/// A reason why a server directory could not be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum Error {
    #[error(transparent)]
    Io(#[from] IoError),
    /// The database at `path` cannot be read.
    #[error("{}", path.display())]
    Bolt { path: PathBuf, source: bolt::Error },
    /// The entries of a log cannot be read.
    #[error(transparent)]
    Entries(#[from] entries::Error),
    /// A running server committed during every attempt to read the database.
    #[error(
        "cannot read {} because the file changed during each of {attempts} attempts",
        path.display()
    )]
    Moving { path: PathBuf, attempts: u32 },
    #[error(
        "no Raft state found in {} (expected {LOG_FILE} and {STABLE_FILE}, or server directories \
         that contain them)",
        path.display()
    )]
    NoState { path: PathBuf },
    /// Two directories have the same server id, so it is unknown which one is current.
    #[error("found two directories for server {id}: {} and {}", first.display(), second.display())]
    DuplicateServer {
        id: String,
        first: PathBuf,
        second: PathBuf,
    },
}

impl Error {
    /// Returns a function for `map_err` that attaches `path` to a bolt error.
    pub(super) fn bolt(path: &Path) -> impl Fn(bolt::Error) -> Error {
        move |source| Error::Bolt {
            path: path.to_owned(),
            source,
        }
    }

    /// Converts an error from reading the database at `path`, which a running server may be writing
    /// to.
    pub(crate) fn from_live_read(path: &Path, error: bolt::Error) -> Error {
        match error {
            bolt::Error::Open(source) => IoError::context("opening", path)(source).into(),
            bolt::Error::Moving { attempts } => Error::Moving {
                path: path.to_owned(),
                attempts,
            },
            source => Error::Bolt {
                path: path.to_owned(),
                source,
            },
        }
    }
}
