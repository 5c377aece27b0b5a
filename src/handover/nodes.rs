//! The op-nodes and op-conductors that a handover controls.

use std::fmt;
use std::time::Duration;

pub use crate::rpc::{Block, Chain};
use crate::rpc::{ConductorClient, ConductorControl, Endpoint, OpNodeClient, OpNodeControl};

/// The RPC server of an op-node. It is displayed as its redacted URL.
#[derive(Debug, Clone)]
pub struct OpNode {
    pub(super) control: OpNodeControl,
}

impl OpNode {
    /// Returns the op-node at `endpoint`. Calls that stop or start its sequencer time out after
    /// `timeout`, and queries after a quarter of it.
    #[must_use]
    pub fn new(endpoint: Endpoint, timeout: Duration) -> OpNode {
        OpNode {
            control: OpNodeControl::new(endpoint, timeout),
        }
    }

    /// Returns the read-only client.
    pub(super) fn client(&self) -> &OpNodeClient {
        self.control.client()
    }

    pub(super) fn endpoint(&self) -> &Endpoint {
        self.client().endpoint()
    }
}

impl fmt::Display for OpNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.endpoint().fmt(f)
    }
}

/// The RPC server of an op-conductor. It is displayed as its redacted URL.
#[derive(Debug, Clone)]
pub struct Conductor {
    pub(super) control: ConductorControl,
}

impl Conductor {
    /// Returns the op-conductor at `endpoint`. Each call times out after `timeout`.
    #[must_use]
    pub fn new(endpoint: Endpoint, timeout: Duration) -> Conductor {
        Conductor {
            control: ConductorControl::new(endpoint, timeout),
        }
    }

    /// Returns the read-only client.
    pub(super) fn client(&self) -> &ConductorClient {
        self.control.client()
    }

    pub(super) fn endpoint(&self) -> &Endpoint {
        self.client().endpoint()
    }

    /// Returns whether both URLs lead to the same op-conductor.
    pub(super) fn is_same_server(&self, other: &Conductor) -> bool {
        self.endpoint().is_same_server(other.endpoint())
    }
}

impl fmt::Display for Conductor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.endpoint().fmt(f)
    }
}
