//! Tests of the classification and of the next step, on observations that are built in memory.
//! The tests of other modules share `builder` and `mock_cluster`.

pub(crate) mod builder;
mod causes;
mod failover;
pub(crate) mod mock_cluster;
mod properties;
mod random_cluster;
mod safe_steps;
mod sequencing;
mod server_failures;
mod settings;
mod takeover;
mod transfers;
