//! Tests of the classification and of the next step, on observations that are built in memory.

pub(crate) mod builder;
mod causes;
mod failover;
mod properties;
mod random_cluster;
mod safe_steps;
mod sequencing;
mod server_failures;
mod takeover;
mod transfers;
