//! The op-nodes and op-conductors that a handover controls.
//!
//! If several op-conductors are behind one gateway, the output numbers them in the order
//! `--conductor`, `--follower`, `--old-conductor`.

use std::fmt;
use std::time::Duration;

pub use crate::rpc::{Block, Chain};
use crate::rpc::{ConductorClient, ConductorControl, Endpoint, OpNodeClient, OpNodeControl};

/// The RPC server of an op-node. It is displayed as its redacted URL.
#[derive(Debug, Clone)]
pub struct OpNode {
    pub(super) control: OpNodeControl,
    /// The text that distinguishes this server from others with the same redacted URL.
    pub(super) label: Option<String>,
}

impl OpNode {
    /// Returns the op-node at `endpoint`. Calls that stop or start its sequencer time out after
    /// `timeout`, and queries after half of it.
    #[must_use]
    pub fn new(endpoint: Endpoint, timeout: Duration) -> OpNode {
        OpNode {
            control: OpNodeControl::new(endpoint, timeout),
            label: None,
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
        write_server(f, self.endpoint(), self.label.as_deref())
    }
}

/// The RPC server of an op-conductor. It is displayed as its redacted URL.
#[derive(Debug, Clone)]
pub struct Conductor {
    pub(super) control: ConductorControl,
    /// The text that distinguishes this server from others with the same redacted URL.
    pub(super) label: Option<String>,
    /// Whether the caller has assigned this op-conductor to the old cluster.
    pub(super) is_declared_old: bool,
}

impl Conductor {
    /// Returns the op-conductor at `endpoint`. Each call times out after `timeout`.
    #[must_use]
    pub fn new(endpoint: Endpoint, timeout: Duration) -> Conductor {
        Conductor {
            control: ConductorControl::new(endpoint, timeout),
            label: None,
            is_declared_old: false,
        }
    }

    /// Assigns this op-conductor to the old cluster. This is required if both clusters have the
    /// same member ids and Raft addresses, because nothing else distinguishes them then.
    #[must_use]
    pub fn in_old_cluster(self) -> Conductor {
        Conductor {
            is_declared_old: true,
            ..self
        }
    }

    /// Returns the read-only client.
    pub(super) fn client(&self) -> &ConductorClient {
        self.control.client()
    }

    pub(super) fn endpoint(&self) -> &Endpoint {
        self.client().endpoint()
    }

    /// Returns the URL, if a printed command needs nothing else to reach this op-conductor.
    pub(crate) fn printable_url(&self) -> Option<String> {
        let endpoint = self.endpoint();
        if endpoint.url_may_have_secret() || !endpoint.header_names().is_empty() {
            return None;
        }
        Some(endpoint.to_string())
    }

    /// Returns whether both URLs lead to the same op-conductor.
    pub(super) fn is_same_server(&self, other: &Conductor) -> bool {
        self.endpoint().is_same_server(other.endpoint())
    }
}

impl fmt::Display for Conductor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_server(f, self.endpoint(), self.label.as_deref())
    }
}

/// Writes the redacted URL of a server, followed by its label if it has one.
fn write_server(
    f: &mut fmt::Formatter<'_>,
    endpoint: &Endpoint,
    label: Option<&str>,
) -> fmt::Result {
    match label {
        Some(label) => write!(f, "{endpoint} ({label})"),
        None => write!(f, "{endpoint}"),
    }
}
