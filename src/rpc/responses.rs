//! The results of the RPC methods of op-conductor and op-node.
//!
//! Each type has only the fields that this crate reads. A field is optional unless the result is
//! useless without it, because releases and other implementations differ.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::payload::{BlockRef, Hash};
use crate::raft::{Server, Suffrage};

/// The longest block time that is believed. A longer one would prolong waits without bound.
pub(super) const MAX_BLOCK_TIME: Duration = Duration::from_secs(60);

/// The result of `conductor_leaderWithID`.
#[derive(Debug, Deserialize)]
pub(crate) struct LeaderInfo {
    pub(crate) id: String,
    /// The address that the leader advertises, which it has resolved at its start.
    pub(crate) addr: Option<String>,
}

/// The result of `conductor_clusterMembership`.
#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "expected a list of members")]
pub(crate) enum Membership {
    /// Older releases return only the list.
    List(Vec<Member>),
    Versioned {
        /// The key is required, but Go encodes an empty list as `null`.
        #[serde(deserialize_with = "Option::deserialize")]
        servers: Option<Vec<Member>>,
    },
}

impl Membership {
    /// Returns the members. There are none if op-conductor has not joined a cluster.
    pub(crate) fn into_members(self) -> Vec<Member> {
        match self {
            Membership::List(members) => members,
            Membership::Versioned { servers } => servers.unwrap_or_default(),
        }
    }
}

/// A cluster member as op-conductor, or a Raft-only node of `gate`, reports it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(crate) struct Member {
    pub(crate) id: String,
    #[serde(alias = "addr")]
    pub(crate) address: String,
    /// Raft's numeric suffrage, where 0 is a voter.
    pub(crate) suffrage: u8,
}

impl Member {
    pub(crate) fn into_server(self) -> Server {
        Server {
            suffrage: Suffrage::from_byte(self.suffrage),
            id: self.id,
            address: self.address,
        }
    }
}

/// The result of `optimism_syncStatus`.
#[derive(Debug, Deserialize)]
pub(crate) struct SyncStatus {
    pub(crate) unsafe_l2: BlockInfo,
    #[serde(default, deserialize_with = "ignore_invalid")]
    pub(crate) safe_l2: Option<BlockInfo>,
    #[serde(default, deserialize_with = "ignore_invalid")]
    pub(crate) head_l1: Option<BlockInfo>,
    #[serde(default, deserialize_with = "ignore_invalid")]
    pub(crate) current_l1: Option<BlockInfo>,
    /// op-node has this field, and kona-node does not. (op-service/eth/sync_status.go, kona's
    /// protocol/src/sync.rs)
    #[serde(default, deserialize_with = "ignore_invalid")]
    pub(crate) pending_safe_l2: Option<BlockInfo>,
}

/// The L1 origin of the unsafe head, in the result of `optimism_syncStatus`.
#[derive(Debug, Deserialize)]
pub(crate) struct UnsafeOrigin {
    unsafe_l2: BlockWithOrigin,
}

#[derive(Debug, Deserialize)]
struct BlockWithOrigin {
    #[serde(rename = "l1origin")]
    l1_origin: BlockNumber,
}

#[derive(Debug, Deserialize)]
struct BlockNumber {
    number: u64,
}

impl UnsafeOrigin {
    pub(crate) fn number(&self) -> u64 {
        self.unsafe_l2.l1_origin.number
    }
}

/// A block of L1 or L2 as op-node refers to it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BlockInfo {
    pub(crate) number: u64,
    pub(crate) hash: Hash,
    pub(crate) parent_hash: Option<Hash>,
    /// The time of the block, in seconds since the Unix epoch.
    pub(crate) timestamp: i64,
}

impl From<BlockInfo> for BlockRef {
    fn from(block: BlockInfo) -> BlockRef {
        BlockRef {
            number: block.number,
            hash: block.hash,
            parent_hash: block.parent_hash,
            timestamp: None,
        }
    }
}

/// Any result that has the hash of a block.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(crate) struct BlockHash {
    pub(crate) hash: Hash,
}

/// The result of `eth_getBlockByNumber`.
#[derive(Debug, Deserialize)]
pub(crate) struct ExecutionBlock {
    /// The number in hexadecimal.
    number: String,
    pub(crate) hash: Hash,
    /// The time in hexadecimal.
    timestamp: Option<String>,
}

impl ExecutionBlock {
    pub(crate) fn number(&self) -> Option<u64> {
        parse_quantity(&self.number)
    }

    /// Returns the block as op-node would refer to it, unless a field is missing or invalid.
    pub(crate) fn to_block_info(&self) -> Option<BlockInfo> {
        Some(BlockInfo {
            number: self.number()?,
            hash: self.hash,
            parent_hash: None,
            timestamp: parse_quantity(self.timestamp.as_ref()?)?.try_into().ok()?,
        })
    }
}

/// The result of `eth_syncing`.
#[derive(Debug, Deserialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
pub(crate) enum SyncProgress {
    Idle(bool),
    Active {
        current_block: String,
        highest_block: String,
        stages: Option<Vec<SyncStage>>,
    },
}

/// A stage of op-reth's backfill, and the block that it has reached.
#[derive(Debug, Deserialize)]
pub(crate) struct SyncStage {
    name: Option<String>,
    block: Option<String>,
}

impl SyncProgress {
    /// Returns whether the client is fetching blocks. op-geth also reports progress while it only
    /// indexes transactions, and op-reth from its start until its first new block.
    ///
    /// op-reth's `highestBlock` is always its `currentBlock`, so only the stage `Headers` shows a
    /// backfill. Unused stages stay at the old head after an unwind.
    /// (reth rpc-eth-api/src/helpers/spec.rs `sync_status`)
    pub(crate) fn is_fetching_blocks(&self) -> bool {
        match self {
            SyncProgress::Idle(is_syncing) => *is_syncing,
            SyncProgress::Active {
                current_block,
                highest_block,
                stages,
            } => stages
                .iter()
                .flatten()
                .filter(|stage| stage.name.as_deref() == Some("Headers"))
                .filter_map(|stage| stage.block.as_ref())
                .chain([highest_block])
                .any(|target| parse_quantity(target) > parse_quantity(current_block)),
        }
    }
}

fn parse_quantity(text: &str) -> Option<u64> {
    u64::from_str_radix(text.strip_prefix("0x")?, 16).ok()
}

/// The result of `optimism_outputAtBlock`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct OutputAtBlock {
    pub(crate) block_ref: BlockHash,
}

/// The result of `optimism_rollupConfig`.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
pub(crate) struct RollupConfig {
    block_time: Option<u64>,
    genesis: Option<Genesis>,
    #[serde(default, rename = "l2_chain_id", deserialize_with = "ignore_invalid")]
    pub(crate) chain_id: Option<u64>,
}

#[derive(Debug, Clone, Copy, Deserialize)]
struct Genesis {
    l2: BlockHash,
}

impl RollupConfig {
    /// Returns the block time, unless it is missing or exceeds [`MAX_BLOCK_TIME`].
    pub(crate) fn block_time(&self) -> Option<Duration> {
        self.block_time
            .map(Duration::from_secs)
            .filter(|time| *time <= MAX_BLOCK_TIME)
    }

    /// Returns the hash of the L2 genesis block.
    pub(crate) fn genesis_hash(&self) -> Option<Hash> {
        Some(self.genesis?.l2.hash)
    }
}

/// The result of `opp2p_self`.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct PeerInfo {
    /// The peer id, which is derived from the p2p key.
    #[serde(rename = "peerID")]
    pub(crate) id: String,
    /// Multiaddresses, such as `/ip4/10.0.0.1/tcp/9222/p2p/...`.
    addresses: Option<Vec<String>>,
}

impl PeerInfo {
    /// Returns the hosts in the op-node's multiaddresses.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = &str> {
        self.addresses
            .iter()
            .flatten()
            .filter_map(|address| address.split('/').nth(2))
    }
}

/// The result of `opp2p_peerStats`.
#[derive(Debug, Deserialize)]
pub(crate) struct PeerStats {
    pub(crate) connected: u64,
}

/// The result of `rpc_modules` on go-ethereum's RPC server: the version of each namespace.
pub(crate) type Modules = BTreeMap<String, String>;

/// Deserializes an optional field so that an invalid value does not hide the other fields.
fn ignore_invalid<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: DeserializeOwned,
{
    Ok(T::deserialize(Value::deserialize(deserializer)?).ok())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_form_of_a_membership_is_accepted() {
        let member = json!({"suffrage": 0, "id": "a", "addr": "a:1"});
        for (result, count) in [
            (json!({"servers": [member], "version": 1}), 1),
            (json!([member]), 1),
            (json!([{"suffrage": 0, "id": "a", "address": "a:1"}]), 1),
            (json!({"servers": null, "version": 0}), 0),
            (json!({"servers": []}), 0),
        ] {
            let membership = Membership::deserialize(&result).unwrap();
            assert_eq!(membership.into_members().len(), count, "{result}");
        }
    }

    #[test]
    fn invalid_membership_is_not_an_empty_one() {
        for result in [json!({"servers": [{"id": "a"}]}), json!({}), Value::Null] {
            assert!(Membership::deserialize(&result).is_err(), "{result}");
        }
    }
}
