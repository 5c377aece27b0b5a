//! Deprecated names that earlier releases exported.
//!
//! Enums are re-exported rather than aliased, so that programs can still import their variants.

use std::io;
use std::path::{Path, PathBuf};

/// The former name of `LockRequest`.
#[deprecated(since = "0.5.0", note = "renamed to `LockRequest`")]
pub use super::LockRequest as Moved;
use super::{Error, IoError, LockRequest, Recovery, Root, Staging, Volume};

impl IoError {
    /// The former name of [`IoError::context`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `context`")]
    pub fn when(doing: &'static str, path: &Path) -> impl Fn(io::Error) -> IoError {
        IoError::context(doing, path)
    }
}

impl Root {
    /// The former name of [`Root::contains`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `contains`")]
    pub fn has(&self, name: &str) -> Result<bool, Error> {
        self.contains(name)
    }

    /// The former name of [`Root::recover`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `recover`")]
    pub fn settle<E: From<Error>>(
        &mut self,
        lock_entries: &mut dyn FnMut(LockRequest<'_>) -> Result<(), E>,
    ) -> Result<Vec<Recovery>, E> {
        self.recover(lock_entries)
    }
}

impl Staging {
    /// The former name of [`Staging::staged_path`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `staged_path`")]
    pub fn staged(&self, path: impl AsRef<Path>) -> PathBuf {
        self.staged_path(path)
    }

    /// The former name of [`Staging::pinned_path`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `pinned_path`")]
    pub fn held(&self, path: impl AsRef<Path>) -> PathBuf {
        self.pinned_path(path)
    }
}

impl Volume {
    /// The former name of [`Volume::from_path`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `from_path`")]
    pub fn of(path: &Path) -> Result<Volume, IoError> {
        Volume::from_path(path)
    }
}
