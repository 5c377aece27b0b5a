//! The structure of the code, its public interface, and the test suites themselves.

mod isolation;
pub(crate) mod layers;
mod public_api;
mod stable_library;
mod suites;
