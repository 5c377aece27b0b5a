//! The JSON objects that describe a server in the output of both `info` and `verify`.

use std::sync::Arc;

use serde::Serialize;

use super::path_string;
use crate::payload::StoredHead;
use crate::raft::{ConfigurationAt, Index, Server, StableState, Term, Vote};
use crate::state::Node;

/// The maximum number of members in the output. No real cluster is this large, but a corrupt entry
/// can decode to one member per byte.
const MAX_LISTED_MEMBERS: usize = 10_000;

/// The term, vote, log range and unsafe head of a server. Unreadable values are `None`.
#[derive(Serialize)]
pub(super) struct ServerState<'a> {
    id: &'a str,
    path: String,
    current_term: Option<Term>,
    vote: Option<Vote>,
    first_index: Option<Index>,
    last_index: Option<Index>,
    entry_count: Option<u64>,
    unsafe_head: Option<StoredHead>,
}

impl<'a> ServerState<'a> {
    pub(super) fn new(node: &'a Node) -> Self {
        let log = node.known_log();
        let stable = node.known_stable();
        ServerState {
            id: &node.id,
            path: path_string(&node.path),
            current_term: stable.map(StableState::term),
            vote: stable.and_then(StableState::last_vote),
            first_index: log.and_then(|log| log.first).map(|(index, _)| index),
            last_index: log.and_then(|log| log.last).map(|(index, _)| index),
            entry_count: log.map(|log| log.count),
            unsafe_head: node.known_head(),
        }
    }
}

/// A Raft configuration, and the index of the entry that holds it.
#[derive(Serialize)]
pub(super) struct ConfigurationJson {
    index: Index,
    servers: Vec<Arc<Server>>,
    /// The number of members beyond [`MAX_LISTED_MEMBERS`], if there are any.
    #[serde(skip_serializing_if = "Option::is_none")]
    servers_omitted: Option<usize>,
}

impl ConfigurationJson {
    pub(super) fn new(members: &ConfigurationAt) -> Self {
        let (servers, omitted_count) = truncate_members(&members.configuration.servers);
        ConfigurationJson {
            index: members.index,
            servers: servers.to_vec(),
            servers_omitted: (omitted_count > 0).then_some(omitted_count),
        }
    }
}

/// Returns the members to list, and the number of members that are omitted.
pub(crate) fn truncate_members(servers: &[Arc<Server>]) -> (&[Arc<Server>], usize) {
    let listed_count = servers.len().min(MAX_LISTED_MEMBERS);
    (&servers[..listed_count], servers.len() - listed_count)
}
