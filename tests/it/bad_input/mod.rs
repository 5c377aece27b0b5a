//! Corrupt, hostile and very large input causes neither a panic nor a false success.

mod corrupt_log;
mod fuzz_corpus;
mod hostile_input;
mod memory_limits;
