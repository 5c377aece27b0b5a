//! Reasons why a server's state could not be looked at.

use std::path::{Path, PathBuf};

use super::entries;
use crate::bolt;
use crate::durable::IoError;
use crate::raft::{LOG_FILE, STABLE_FILE};

/// Reasons why a directory could not be looked at.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum Error {
    #[error(transparent)]
    Io(#[from] IoError),
    #[error("{}", path.display())]
    Bolt { path: PathBuf, source: bolt::Error },
    #[error(transparent)]
    Entries(#[from] entries::Error),
    #[error("cannot read {} because the file changed during each of {attempts} attempts", path.display())]
    Moving { path: PathBuf, attempts: u32 },
    #[error("no Raft state found in {} (expected {LOG_FILE} and {STABLE_FILE}, or server directories that contain them)", path.display())]
    NoState { path: PathBuf },
}

impl Error {
    /// The error for a database `path` that could not be read between two commits.
    pub(crate) fn live(path: &Path, error: bolt::Error) -> Error {
        match error {
            bolt::Error::Open(source) => IoError::when("opening", path)(source).into(),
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
