//! Names from earlier releases.

use super::TransportError;

/// The former name of [`TransportError`].
#[deprecated(since = "0.5.0", note = "renamed to `TransportError`")]
pub type ExchangeError = TransportError;
