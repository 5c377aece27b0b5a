//! Tests of `generate`.

mod clients;
mod existing_state;
mod flag_values;
mod locking;
mod members_file;
mod node_pairs;
mod output;
mod raw_transactions;
mod replaced_blocks;
mod unsafe_head;
