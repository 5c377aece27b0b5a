//! Generators that build test data from a recipe, and corrupt it in chosen places.

pub(crate) mod backup;
pub(crate) mod corruption;
pub(crate) mod database;
pub(crate) mod json;
pub(crate) mod log_entry;
mod msgpack;
pub(crate) mod state;
