//! Names from releases up to 0.3.0.
//!
//! These are re-exports rather than type aliases, so that programs can still import the variants.

pub use super::{NameError as AddressError, NameError as IdError, SpecField as Flag};
