//! The path between a client and a process, and the ways in which it fails.

use std::time::Duration;

use serde_json::Value;

use super::world::{Process, World};
use crate::common::http_server::{Response, RpcResult, json_rpc_body};

/// The way in which a request fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The response is a JSON-RPC error with this message, and has this HTTP status.
    Rejected {
        status: &'static str,
        message: &'static str,
    },
    /// A proxy returns this HTTP status, with a body that is not JSON.
    Status(&'static str),
    /// A gateway returns a JSON-RPC error of its own, with this HTTP status.
    GatewayError(&'static str),
    /// The connection is closed without a response.
    Disconnect,
    /// The connection stays open without a response.
    Hang,
    /// The process exits.
    Crash,
}

impl Failure {
    pub(crate) const REFUSED: Failure = Failure::Rejected {
        status: "200 OK",
        message: "no",
    };
    pub(crate) const BAD_GATEWAY: Failure = Failure::Status("502 Bad Gateway");
    pub(crate) const RATE_LIMITED: Failure = Failure::GatewayError("429 Too Many Requests");

    pub(super) fn response(self, request: &Value) -> Response {
        let (status, message) = match self {
            Failure::Rejected { status, message } => (status, message),
            Failure::GatewayError(status) => (status, "no backends available"),
            Failure::Status(status) => return Response::new(status, "no upstream"),
            Failure::Disconnect | Failure::Crash => return Response::Disconnect,
            Failure::Hang => return Response::Hang,
        };
        Response::new(status, &json_rpc_body(request, |_, _| Err(message.into())))
    }
}

/// The settings of the path to one process. By default, the path has no effect.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Gateway {
    /// The time that each request takes to arrive.
    pub(crate) delay: Duration,
    /// The name and the value of a header without which every request is refused.
    pub(crate) required_header: Option<(&'static str, &'static str)>,
    /// The methods that the gateway does not pass on.
    pub(crate) blocked_methods: Vec<&'static str>,
    /// Whether a batch ends the connection, as in rollup-boost. (proxy.rs ProxyService::call)
    pub(crate) refuses_batches: bool,
    /// The failure of every request, none of which reaches the process.
    pub(crate) outage: Option<Failure>,
    /// The difference between the gateway's clock, which sets the `Date` header, and the server's.
    pub(crate) clock_offset_seconds: i64,
}

/// A call that a client has sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) process: Process,
    pub(crate) method: String,
    pub(crate) params: Value,
}

impl Call {
    /// Returns whether this is a start on the zero hash, with which `handover` probes an op-node.
    pub(crate) fn is_trial_start(&self) -> bool {
        self.method == "admin_startSequencer" && self.params[0] == format!("0x{:064x}", 0)
    }

    /// Returns whether the call is meant to change the state of its process.
    pub(crate) fn is_mutating(&self) -> bool {
        let (_, name) = self.method.split_once('_').unwrap_or_default();
        let verbs = [
            "startSequencer",
            "stopSequencer",
            "override",
            "transfer",
            "post",
            "reset",
            "addServer",
            "removeServer",
        ];
        matches!(name, "pause" | "resume" | "stop")
            || verbs.iter().any(|verb| name.starts_with(verb)) && !self.is_trial_start()
    }
}

/// What a [`Hook`] does to a call.
#[derive(Debug, Clone)]
pub(crate) enum Interference {
    /// The client gets this result, and the call does not reach the process.
    Reply(RpcResult),
    /// The request that contains the call fails.
    Fail {
        failure: Failure,
        /// Whether the process executes the call although the client sees a failure.
        takes_effect: bool,
        /// Whether all later requests to the process fail in the same way.
        is_permanent: bool,
    },
}

impl From<Failure> for Interference {
    /// Returns the failure of one request, which does not reach its process.
    fn from(failure: Failure) -> Interference {
        Interference::Fail {
            failure,
            takes_effect: false,
            is_permanent: false,
        }
    }
}

/// A function that runs before each call. It gets the world, the call and all earlier calls.
pub(super) type Hook = Box<dyn FnMut(&mut World, &Call, &[Call]) -> Option<Interference> + Send>;
