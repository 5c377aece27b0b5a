//! Tests of `generate`.

mod existing_state;
mod locking;
mod output;
mod unsafe_head;
