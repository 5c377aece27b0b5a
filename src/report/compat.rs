//! Deprecated names from earlier releases.

use super::{Findings, Location, UnsupportedVersion};

/// The former name of [`Location`].
#[deprecated(since = "0.5.0", note = "renamed to `Location`")]
pub type Place = Location;

/// The former name of [`UnsupportedVersion`].
#[deprecated(since = "0.5.0", note = "renamed to `UnsupportedVersion`")]
pub type Newer = UnsupportedVersion;

impl Findings {
    /// The former name of [`Findings::try_extend_range`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `try_extend_range`")]
    pub fn extend(&mut self, id: &str, index: u64) -> bool {
        self.try_extend_range(id, index)
    }
}
