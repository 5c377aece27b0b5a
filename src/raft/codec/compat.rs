//! Names from earlier releases.

use super::is_canonical;

/// The former name of [`is_canonical`].
#[deprecated(since = "0.5.0", note = "renamed to `is_canonical`")]
pub fn is_written_form(bytes: &[u8]) -> bool {
    is_canonical(bytes)
}
