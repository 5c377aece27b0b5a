//! Tests of the classification and of the next step, on observations that are built in memory.

mod builder;
mod properties;
mod random_cluster;
mod sequencing;
mod server_failures;
