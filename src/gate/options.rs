//! Options of the gate.

use std::time::Duration;

use super::check_selection::CheckSelection;

/// The op-node and execution client that each op-conductor connects to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum Stack {
    /// One stub acts as both, starting from the state's unsafe head.
    #[default]
    Stub,
    /// After the stub, a real op-node and op-geth on a test chain.
    Real,
}

/// Options for running a target.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct GateOptions {
    /// Timeout for each expected event.
    pub timeout: Duration,
    /// Whether to keep the containers and their network after the run.
    pub keep: bool,
    /// The op-node and execution client that op-conductors talk to.
    pub stack: Stack,
    /// How long the `soak` check keeps the tested release running. `None` omits the check.
    pub soak: Option<Duration>,
    /// Whether a warning about the release or a skipped check fails the job.
    pub fails_on_warnings: bool,
    /// The optional checks to run.
    pub(crate) checks: CheckSelection,
}

impl Default for GateOptions {
    fn default() -> GateOptions {
        GateOptions {
            timeout: Duration::from_secs(60),
            keep: false,
            stack: Stack::Stub,
            soak: None,
            fails_on_warnings: false,
            checks: CheckSelection::ALL,
        }
    }
}
