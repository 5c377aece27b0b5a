//! The client with which `replay` posts blocks to op-node. It reaches the same servers as
//! [`StatusClient`].

use std::net::IpAddr;
use std::time::Duration;

use serde_json::{Value, json};

use super::address::RpcAddress;
use super::error::{CallError, JsonError};
use super::status_client::{BatchError, StatusClient};

/// Part of op-node's error for a block that does not match its hash. (op-node/node/api.go
/// PostUnsafePayload)
const BAD_HASH_MESSAGE: &str = "bad block hash";

/// The reason why op-node has not accepted a call. The server's message is dropped, because it may
/// repeat a secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ReplayCallError {
    /// The call may or may not have had an effect.
    NoResponse(BatchError),
    BadBlockHash,
    Rejected(CallError),
}

/// A client that can only post blocks to op-node and reset it. Failed calls are not repeated.
#[derive(Debug)]
pub(crate) struct ReplayClient(StatusClient);

impl ReplayClient {
    pub(crate) fn new(timeout: Duration) -> ReplayClient {
        ReplayClient(StatusClient::new(timeout))
    }

    /// Posts a payload envelope. Success does not mean that the block is imported.
    pub(crate) fn post_block(
        &self,
        address: &RpcAddress,
        ips: &[IpAddr],
        envelope: Value,
    ) -> Result<(), ReplayCallError> {
        let params = Value::Array(vec![envelope]);
        self.call(address, ips, "admin_postUnsafePayload", &params)
    }

    /// Makes op-node look up its head in the execution client again, some time later.
    pub(crate) fn reset(
        &self,
        address: &RpcAddress,
        ips: &[IpAddr],
    ) -> Result<(), ReplayCallError> {
        self.call(address, ips, "admin_resetDerivationPipeline", &json!([]))
    }

    fn call(
        &self,
        address: &RpcAddress,
        ips: &[IpAddr],
        method: &str,
        params: &Value,
    ) -> Result<(), ReplayCallError> {
        let response = self.0.call(address, ips, method, params);
        match response.map_err(ReplayCallError::NoResponse)? {
            Ok(()) => Ok(()),
            Err(JsonError::Answer { message, .. }) if message.contains(BAD_HASH_MESSAGE) => {
                Err(ReplayCallError::BadBlockHash)
            }
            Err(JsonError::Answer { code, message }) => Err(ReplayCallError::Rejected(
                CallError::new(Some(code), &message),
            )),
            Err(_) => Err(ReplayCallError::NoResponse(BatchError::InvalidResponse)),
        }
    }
}
