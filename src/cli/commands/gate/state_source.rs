//! Sources of the state that is booted: a directory, a backup, flags of `generate`, or a sample.

use std::fmt;
use std::path::{Path, PathBuf};

use crate::cli::failure::Failure;
use crate::gate::{Error, StateCopy};
use crate::report::with_sources;

/// Kind of the state that was booted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Source {
    /// The directory that was named.
    Directory(PathBuf),
    /// A backup: the one that was named, or the newest in the directory that was.
    Backup(PathBuf),
    /// What `generate` would write with these flags.
    Generated,
    /// None was named.
    Sample,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Directory(path) => path.display().fmt(f),
            Source::Backup(path) => write!(f, "the backup {}", path.display()),
            Source::Generated => f.write_str("the generated state"),
            Source::Sample => f.write_str("the sample cluster"),
        }
    }
}

/// A copy of the state at `path`: of servers' directories, or of what is in a backup.
pub(crate) fn open(path: &Path) -> Result<(Source, StateCopy), Failure> {
    let opened = crate::cli::args::state_source::Source::open(path)?;
    let copy = StateCopy::copy(opened.path())
        .map_err(|error| failure(&error, |text| opened.named(text)))?;
    let source = if opened.is_unpacked() {
        Source::Backup(opened.name)
    } else {
        Source::Directory(opened.name)
    };
    Ok((source, copy))
}

/// The state can't be booted; `named` puts the user's name for it into the words.
pub(crate) fn failure(error: &Error, named: impl Fn(&str) -> String) -> Failure {
    let text = named(&format!("--state-dir: {}", with_sources(error)));
    Failure::refused_if(error.is_refusal(), anyhow::Error::msg(text)).with_hint(error.hint())
}
