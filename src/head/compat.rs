//! Names from earlier releases.
//!
//! Enums are re-exported rather than aliased, so that programs can still import their variants.

/// The former name of `TransportError`.
#[deprecated(since = "0.5.0", note = "renamed to `TransportError`")]
pub use super::TransportError as ExchangeError;
