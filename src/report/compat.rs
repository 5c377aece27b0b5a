//! Deprecated names from earlier releases.

use super::{Location, UnsupportedVersion};

/// The former name of [`Location`].
#[deprecated(since = "0.5.0", note = "renamed to `Location`")]
pub type Place = Location;

/// The former name of [`UnsupportedVersion`].
#[deprecated(since = "0.5.0", note = "renamed to `UnsupportedVersion`")]
pub type Newer = UnsupportedVersion;
