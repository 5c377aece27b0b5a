//! Clients for op-conductor: one that only queries it, and one that pauses it and transfers
//! leadership.

use std::time::Duration;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::json;

use super::endpoint::Endpoint;
use super::error::RpcError;
use super::identify_program::has_namespace;
use super::jsonrpc::decode_result;
use super::op_node::{Block, Chain, query_chain};
use super::responses::{LeaderInfo, Member, Membership, SyncStatus};
use crate::cluster::{MembersError, MembersFile};
use crate::raft::Configuration;

/// Part of a follower's error for a proxied call. (op-conductor/rpc/api.go ErrNotLeader)
const NOT_LEADER_MESSAGE: &str = "non-leader";

/// The reason why an op-conductor did not report the members of a cluster.
#[derive(Debug)]
pub(crate) enum MembershipError {
    /// The request failed.
    Request(RpcError),
    /// op-conductor was started on an empty directory, and has not joined a cluster.
    NoConfiguration,
    /// The response is not a list of members. The reason is redacted.
    InvalidResponse { reason: String },
}

/// A read-only client for op-conductor.
#[derive(Debug, Clone)]
pub(crate) struct ConductorClient {
    endpoint: Endpoint,
}

impl ConductorClient {
    pub(crate) fn new(endpoint: Endpoint, timeout: Duration) -> ConductorClient {
        ConductorClient {
            endpoint: endpoint.with_timeout(timeout),
        }
    }

    pub(crate) fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    pub(crate) fn is_leader(&self) -> Result<bool, RpcError> {
        self.query("conductor_leader")
    }

    pub(crate) fn is_paused(&self) -> Result<bool, RpcError> {
        self.query("conductor_paused")
    }

    pub(crate) fn is_sequencer_healthy(&self) -> Result<bool, RpcError> {
        self.query("conductor_sequencerHealthy")
    }

    /// Returns the id of the server that this op-conductor considers the leader.
    ///
    /// The id is empty or missing if there is no leader. While leadership is overridden, it is a
    /// placeholder text. (op-conductor conductor/service.go LeaderWithID)
    pub(crate) fn leader_id(&self) -> Result<Option<String>, RpcError> {
        let leader: Option<LeaderInfo> = self.query("conductor_leaderWithID")?;
        Ok(leader.map(|leader| leader.id))
    }

    /// Returns the members of the cluster if they are valid, or else the precise reason.
    pub(crate) fn members(&self) -> Result<Configuration, MembershipError> {
        let body = self
            .endpoint
            .read_raw("conductor_clusterMembership", &json!([]))
            .map_err(MembershipError::Request)?;
        let members = decode_result(&body).map(Membership::into_members);
        if members.is_ok_and(|members| members.is_empty()) {
            return Err(MembershipError::NoConfiguration);
        }
        parse_members(&String::from_utf8_lossy(&body)).map_err(|error| {
            MembershipError::InvalidResponse {
                reason: self.endpoint.redact(&error.to_string()),
            }
        })
    }

    /// Returns the members of the cluster without validating them, because Raft counts a member
    /// whatever its address is. The list is empty if op-conductor has not joined a cluster.
    pub(crate) fn unvalidated_members(&self) -> Result<Configuration, RpcError> {
        let membership: Membership = self.query("conductor_clusterMembership")?;
        let members = membership.into_members();
        Ok(members.into_iter().map(Member::into_server).collect())
    }

    /// Returns the chain of op-conductor's op-node. The call fails on a follower, and with
    /// `--rpc.enable-proxy=false`.
    pub(crate) fn proxied_chain(&self) -> Result<Chain, RpcError> {
        query_chain(&self.endpoint)
    }

    /// Returns the unsafe head of op-conductor's op-node. The call fails on a follower, and with
    /// `--rpc.enable-proxy=false`.
    pub(crate) fn proxied_unsafe_head(&self) -> Result<Block, RpcError> {
        let status: SyncStatus = self.query("optimism_syncStatus")?;
        Ok(status.unsafe_l2.into())
    }

    /// Returns whether op-conductor's op-node is the active sequencer. The call fails on a
    /// follower, and with `--rpc.enable-proxy=false`.
    pub(crate) fn is_proxied_sequencer_active(&self) -> Result<bool, RpcError> {
        self.query("admin_sequencerActive")
    }

    /// Checks that op-conductor can query its execution client, if it proxies calls to that client.
    ///
    /// This works on followers too, because op-conductor forwards the call before it checks for
    /// leadership. (op-conductor/rpc/execution_proxy.go)
    pub(crate) fn check_execution_client(&self) -> Result<(), RpcError> {
        if !has_namespace(&self.endpoint, "eth") {
            return Ok(());
        }
        let params = json!(["latest", false]);
        let Err(error) = self
            .endpoint
            .read::<IgnoredAny>("eth_getBlockByNumber", &params)
        else {
            return Ok(());
        };
        match error.response_message() {
            Some(message) if message.contains(NOT_LEADER_MESSAGE) => Ok(()),
            _ => Err(error),
        }
    }

    /// Calls a method that has no parameters.
    fn query<T: DeserializeOwned>(&self, method: &str) -> Result<T, RpcError> {
        self.endpoint.read(method, &json!([]))
    }
}

/// A client that changes the state of an op-conductor. All calls are repeated while a gateway is
/// overloaded, which is harmless even if the gateway has forwarded them: a second pause or resume
/// changes nothing, and a follower ignores a transfer of leadership.
#[derive(Debug, Clone)]
pub(crate) struct ConductorControl {
    client: ConductorClient,
}

impl ConductorControl {
    pub(crate) fn new(endpoint: Endpoint, timeout: Duration) -> ConductorControl {
        ConductorControl {
            client: ConductorClient::new(endpoint, timeout),
        }
    }

    /// Returns the read-only client for the same op-conductor.
    pub(crate) fn client(&self) -> &ConductorClient {
        &self.client
    }

    /// Makes op-conductor stop managing its sequencer. It still takes part in Raft.
    pub(crate) fn pause(&self) -> Result<(), RpcError> {
        self.call("conductor_pause")
    }

    /// Makes op-conductor start and stop its sequencer again.
    pub(crate) fn resume(&self) -> Result<(), RpcError> {
        self.call("conductor_resume")
    }

    /// Transfers leadership to any other server.
    pub(crate) fn transfer_leadership(&self) -> Result<(), RpcError> {
        self.call("conductor_transferLeader")
    }

    fn call(&self, method: &str) -> Result<(), RpcError> {
        self.client.endpoint.call_idempotent(method, &json!([]))
    }
}

/// Parses a response of `conductor_clusterMembership`, and validates the members.
fn parse_members(json: &str) -> Result<Configuration, MembersError> {
    let servers = MembersFile::parse(json)?.list_of(&[])?.servers.clone();
    Ok(Configuration { servers })
}
