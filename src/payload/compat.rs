//! Deprecated names from earlier releases.

use super::{HashMatch, Release, TestStatus, Version};

/// The former name of [`HashMatch`].
#[deprecated(since = "0.5.0", note = "renamed to `HashMatch`")]
pub type RightHash = HashMatch;

/// The former name of [`TestStatus`].
#[deprecated(since = "0.5.0", note = "renamed to `TestStatus`")]
pub type Tried = TestStatus;

impl TestStatus {
    /// The former name of [`TestStatus::description`].
    #[deprecated(since = "0.5.0", note = "renamed to `description`")]
    pub fn words(&self) -> String {
        self.description()
    }
}

impl Release {
    /// The former name of [`Release::describe_readers`].
    #[deprecated(since = "0.5.0", note = "renamed to `describe_readers`")]
    pub fn that_read(version: Version) -> String {
        Release::describe_readers(version)
    }
}
