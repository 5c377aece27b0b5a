//! Changes the members or the leader of a running cluster.
//!
//! op-conductor checks almost nothing, so one call can halt the chain. [`execution`] is therefore a
//! loop: it observes the cluster as `status` does, lets the pure [`decision`] choose the next call,
//! and sends it. Nothing is remembered between two runs, so a repeated command continues from the
//! current state, and the effect of a failed call shows in the next observation.
//!
//! Nothing here starts or stops a process or touches a file, and only [`pause`] resumes an
//! op-conductor.

mod arrivals;
mod candidate;
mod decision;
mod drain_forecast;
mod effect;
pub(crate) mod execution;
mod gossip;
mod obstacle;
pub(crate) mod pause;
mod situation;
#[cfg(test)]
mod tests;
mod transfer;
mod voting;

pub(crate) use decision::is_accepted;
pub(crate) use drain_forecast::DrainForecast;
pub(crate) use obstacle::{Confirmation, NO_LEADER_HINT, Obstacle, Risk};
pub(crate) use situation::check_tls;
pub(crate) use voting::ListedVoting;

use crate::raft::Server;

/// The state that a command is to bring about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Request {
    Add(Server),
    /// The suffrage of the server is ignored.
    SetAddress(Server),
    Remove {
        id: String,
        may_be_absent: bool,
    },
    /// Without an id, the best standby becomes the leader.
    Transfer(Option<String>),
    Drain(String),
}

impl Request {
    /// Returns the id of the server that the request is about.
    pub(crate) fn id(&self) -> Option<&str> {
        match self {
            Request::Add(Server { id, .. })
            | Request::SetAddress(Server { id, .. })
            | Request::Remove { id, .. }
            | Request::Drain(id) => Some(id),
            Request::Transfer(id) => id.as_deref(),
        }
    }

    /// Returns the entry that the membership is to get.
    pub(crate) fn new_entry(&self) -> Option<&Server> {
        match self {
            Request::Add(server) | Request::SetAddress(server) => Some(server),
            Request::Remove { .. } | Request::Transfer(_) | Request::Drain(_) => None,
        }
    }
}
