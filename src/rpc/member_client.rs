//! The client with which `member` changes a cluster. It reaches the same servers as
//! [`StatusClient`].

use std::net::IpAddr;
use std::time::Duration;

use serde_json::{Value, json};

use super::address::RpcAddress;
use super::error::{CallError, JsonError, TOO_MANY_REQUESTS};
use super::status_client::{BatchError, StatusClient};
use crate::raft::Suffrage;

/// A version that no configuration has. It is the highest integer that survives a gateway which
/// reads numbers as floats.
const IMPOSSIBLE_VERSION: u64 = (1 << 53) - 1;

const UNAUTHORIZED: u16 = 401;
const FORBIDDEN: u16 = 403;

/// A call that only the leader's op-conductor accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum MemberCall {
    /// For an existing member, this changes only the address.
    AddNonvoter {
        id: String,
        address: String,
    },
    AddVoter {
        id: String,
        address: String,
    },
    Remove {
        id: String,
    },
    Transfer {
        id: String,
        address: String,
    },
}

impl MemberCall {
    /// The version with which op-conductor accepts a change to any configuration.
    pub(crate) const ANY_VERSION: u64 = 0;

    /// Returns the call that adds a server with this `suffrage`.
    pub(crate) fn add_server(id: &str, address: &str, suffrage: Suffrage) -> MemberCall {
        let id = id.to_owned();
        let address = address.to_owned();
        if suffrage == Suffrage::Voter {
            MemberCall::AddVoter { id, address }
        } else {
            MemberCall::AddNonvoter { id, address }
        }
    }

    pub(crate) fn is_transfer(&self) -> bool {
        matches!(self, MemberCall::Transfer { .. })
    }

    pub(crate) fn method(&self) -> &'static str {
        match self {
            MemberCall::AddNonvoter { .. } => "conductor_addServerAsNonvoter",
            MemberCall::AddVoter { .. } => "conductor_addServerAsVoter",
            MemberCall::Remove { .. } => "conductor_removeServer",
            MemberCall::Transfer { .. } => "conductor_transferLeaderToServer",
        }
    }

    /// Returns the parameters for the configuration `version`, which may be [`Self::ANY_VERSION`].
    pub(crate) fn param_list(&self, version: u64) -> Vec<Value> {
        match self {
            MemberCall::AddNonvoter { id, address } | MemberCall::AddVoter { id, address } => {
                vec![json!(id), json!(address), json!(version)]
            }
            MemberCall::Remove { id } => vec![json!(id), json!(version)],
            MemberCall::Transfer { id, address } => vec![json!(id), json!(address)],
        }
    }

    /// Returns [`Self::param_list`] as a JSON array.
    pub(crate) fn params(&self, version: u64) -> Value {
        Value::Array(self.param_list(version))
    }
}

/// A call that every op-conductor accepts, and that suspends or continues its control of the sequencer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PauseCall {
    Pause,
    Resume,
}

impl PauseCall {
    pub(crate) fn method(self) -> &'static str {
        match self {
            PauseCall::Pause => "conductor_pause",
            PauseCall::Resume => "conductor_resume",
        }
    }

    /// Returns whether op-conductor is paused after the call.
    pub(crate) fn pauses(self) -> bool {
        self == PauseCall::Pause
    }
}

/// The reason why a call has failed. The server's message is dropped, because it may repeat a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MemberCallError {
    #[error("the server is no longer the leader")]
    NotLeader,
    #[error("the membership was changed at the same time")]
    VersionChanged { latest: u64 },
    #[error("the leader cannot connect to the server's Raft address")]
    AddressUnreachable,
    #[error("op-conductor cannot query its op-node")]
    OpNodeUnreachable,
    #[error("this op-conductor or its gateway does not offer the method")]
    Unsupported,
    #[error("the connection was refused")]
    Refused,
    /// This is the only HTTP error that a gateway never returns after it has forwarded a call.
    #[error("a gateway has rejected the call because of its rate limit")]
    RateLimited,
    /// A gateway can also send these statuses after it has forwarded a call.
    #[error("a gateway has answered with HTTP status {status}")]
    AccessDenied { status: u16 },
    /// Raft's main loop is blocked, as by a hung volume. An earlier transfer may still be in its
    /// queue, and take effect later. (hashicorp/raft raft.go initiateLeadershipTransfer)
    #[error("timed out enqueuing operation")]
    EnqueueTimeout,
    #[error("leadership transfer in progress")]
    TransferInProgress,
    /// Raft has stopped waiting for the target, which may still win its election.
    #[error("leadership transfer timeout")]
    TransferTimeout,
    /// The call may have had its effect. That includes Raft's error "leadership lost".
    #[error("the response does not show whether the call has had its effect")]
    Unknown,
}

impl MemberCallError {
    /// Returns whether the call may have changed something despite this error.
    pub(crate) fn may_have_had_effect(self) -> bool {
        self == MemberCallError::TransferTimeout || self.is_effect_unknown()
    }

    /// Returns whether the requested change may still happen, however long ago the call has failed.
    pub(crate) fn is_effect_unknown(self) -> bool {
        matches!(
            self,
            MemberCallError::AccessDenied { .. }
                | MemberCallError::EnqueueTimeout
                | MemberCallError::Unknown
        )
    }

    /// Classifies a JSON-RPC error. (hashicorp/raft configuration.go nextConfiguration,
    /// op-conductor/consensus/raft.go checkTCPPortOpen, op-conductor/conductor/service.go Resume)
    fn new(code: i64, message: &str) -> MemberCallError {
        let latest = message
            .split_once("configuration changed since")
            .and_then(|(_, rest)| rest.split_once("latest is ")?.1.split_once(')'))
            .and_then(|(number, _)| number.parse().ok());
        if let Some(latest) = latest {
            MemberCallError::VersionChanged { latest }
        } else if message.contains("node is not the leader") {
            MemberCallError::NotLeader
        } else if message.contains("leadership transfer in progress") {
            MemberCallError::TransferInProgress
        } else if message.contains("leadership transfer timeout") {
            MemberCallError::TransferTimeout
        } else if message.contains("timed out enqueuing operation") {
            MemberCallError::EnqueueTimeout
        } else if message.starts_with("cannot resume because") {
            MemberCallError::OpNodeUnreachable
        } else if message.contains("dial tcp") && code == SERVER_ERROR_CODE {
            MemberCallError::AddressUnreachable
        } else if matches!(
            CallError::new(Some(code), message),
            CallError::UnknownMethod | CallError::MethodNotFound | CallError::Filtered
        ) || message.contains("too many arguments")
        {
            MemberCallError::Unsupported
        } else {
            MemberCallError::Unknown
        }
    }
}

/// The code of every error that a method of op-conductor returns.
const SERVER_ERROR_CODE: i64 = -32000;

/// A client that can only send a [`MemberCall`] or a [`PauseCall`]. Failed calls are not repeated.
#[derive(Debug)]
pub(crate) struct MemberClient(StatusClient);

impl MemberClient {
    pub(crate) fn new(timeout: Duration) -> MemberClient {
        MemberClient(StatusClient::new(timeout))
    }

    pub(crate) fn send(
        &self,
        address: &RpcAddress,
        ips: &[IpAddr],
        call: &MemberCall,
        version: u64,
    ) -> Result<(), MemberCallError> {
        self.call(address, ips, call.method(), &call.params(version))
    }

    pub(crate) fn set_paused(
        &self,
        address: &RpcAddress,
        ips: &[IpAddr],
        call: PauseCall,
    ) -> Result<(), MemberCallError> {
        self.call(address, ips, call.method(), &json!([]))
    }

    fn call(
        &self,
        address: &RpcAddress,
        ips: &[IpAddr],
        method: &str,
        params: &Value,
    ) -> Result<(), MemberCallError> {
        match self.0.call(address, ips, method, params) {
            Ok(Ok(())) => Ok(()),
            Ok(Err(JsonError::Answer { code, message })) => {
                Err(MemberCallError::new(code, &message))
            }
            Err(BatchError::Refused) => Err(MemberCallError::Refused),
            Err(BatchError::HttpStatus(TOO_MANY_REQUESTS)) => Err(MemberCallError::RateLimited),
            Err(BatchError::HttpStatus(status @ (UNAUTHORIZED | FORBIDDEN))) => {
                Err(MemberCallError::AccessDenied { status })
            }
            Ok(Err(_)) | Err(_) => Err(MemberCallError::Unknown),
        }
    }

    /// Returns the version of the leader's configuration, if the response shows it.
    /// `conductor_clusterMembership` always reports 0, so this asks for a change that Raft must refuse,
    /// and whose error names the version.
    pub(crate) fn read_version(
        &self,
        address: &RpcAddress,
        ips: &[IpAddr],
    ) -> Result<Option<u64>, MemberCallError> {
        let removal = MemberCall::Remove { id: String::new() };
        match self.send(address, ips, &removal, IMPOSSIBLE_VERSION) {
            Err(MemberCallError::VersionChanged { latest }) => Ok(Some(latest)),
            Err(
                error @ (MemberCallError::NotLeader
                | MemberCallError::RateLimited
                | MemberCallError::TransferInProgress),
            ) => Err(error),
            _ => Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_errors_prove_that_a_call_had_no_effect() {
        for (message, expected) in [
            (
                "configuration changed since 9 (latest is 41)",
                MemberCallError::VersionChanged { latest: 41 },
            ),
            ("node is not the leader", MemberCallError::NotLeader),
            (
                "dial tcp 10.0.0.4:50050: connect: connection refused",
                MemberCallError::AddressUnreachable,
            ),
            (
                "leadership lost while committing log",
                MemberCallError::Unknown,
            ),
            (
                "leadership transfer timeout",
                MemberCallError::TransferTimeout,
            ),
            (
                "leadership transfer in progress",
                MemberCallError::TransferInProgress,
            ),
            (
                "timed out enqueuing operation",
                MemberCallError::EnqueueTimeout,
            ),
            ("backend unavailable", MemberCallError::Unknown),
        ] {
            assert_eq!(MemberCallError::new(SERVER_ERROR_CODE, message), expected);
        }
    }
}
