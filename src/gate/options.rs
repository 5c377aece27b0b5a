//! Options of the gate.

use std::time::Duration;

/// The op-node and execution client that op-conductor finds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum Stack {
    /// A stub that plays both, on the head of the state.
    #[default]
    Stub,
    /// Real ones too, on a chain of their own: takes about 750 MiB, and half a minute longer.
    Real,
}

/// Options for running a target.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct GateOptions {
    /// Time to wait for each thing that should happen.
    pub timeout: Duration,
    /// Leave the containers and their network as they are.
    pub keep: bool,
    /// The op-node and execution client that op-conductors talk to.
    pub stack: Stack,
}

impl Default for GateOptions {
    fn default() -> GateOptions {
        GateOptions { timeout: Duration::from_secs(60), keep: false, stack: Stack::Stub }
    }
}
