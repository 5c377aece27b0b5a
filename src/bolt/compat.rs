//! Names from earlier releases.

/// The name under which 0.3.0 exported the errors of
/// [`read_committed`](super::read_committed).
pub use super::Error as LiveError;
/// The former name of [`TreeItem`](super::TreeItem).
pub use super::TreeItem as Step;
use super::{Error, PageMap, ReadAt, Reader, Retry, RetryPolicy};

/// The former name of [`RetryPolicy`].
#[deprecated(since = "0.5.0", note = "renamed to `RetryPolicy`")]
pub type Limits = RetryPolicy;

/// The former name of [`Retry`].
#[deprecated(since = "0.5.0", note = "renamed to `Retry`")]
pub type Attempts = Retry;

/// The former name of [`PageMap`].
#[deprecated(since = "0.5.0", note = "renamed to `PageMap`")]
pub type Survey = PageMap;

impl Retry {
    /// The former name of [`Retry::retry_count`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `retry_count`")]
    pub fn earlier(&self) -> u32 {
        self.retry_count()
    }
}

impl<R: ReadAt> Reader<R> {
    /// The former name of [`Reader::page_map`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `page_map`")]
    pub fn survey(&self) -> Result<PageMap, Error> {
        self.page_map()
    }
}
