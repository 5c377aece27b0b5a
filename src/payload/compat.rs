//! Deprecated names from earlier releases.
//!
//! Enums are re-exported rather than aliased, so that programs can still import their variants.

/// The former name of `HashMatch`.
#[deprecated(since = "0.5.0", note = "renamed to `HashMatch`")]
pub use super::HashMatch as RightHash;
/// The former name of `TestStatus`.
#[deprecated(since = "0.5.0", note = "renamed to `TestStatus`")]
pub use super::TestStatus as Tried;
use super::{Release, TestStatus, Version};

impl TestStatus {
    /// The former name of [`TestStatus::description`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `description`")]
    pub fn words(&self) -> String {
        self.description()
    }
}

impl Release {
    /// The former name of [`Release::describe_readers`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `describe_readers`")]
    pub fn that_read(version: Version) -> String {
        Release::describe_readers(version)
    }
}
