//! Decides what `generate --if-absent` does for a server that has no state of its own.

use std::path::{Path, PathBuf};

use super::error::Error;
use super::if_absent::read_sibling_servers;
use super::peer_evidence::{ClusterHistory, Join, PeerEvidence, StartDecision};
use crate::raft::Configuration;
use crate::report::with_sources;
use crate::rpc::Endpoint;
use crate::state::{self, CheckLevel, Node, ServerDirs};

/// A server that has no state, or only empty databases.
#[derive(Debug, Clone, Copy)]
pub(crate) struct EmptyServer<'a> {
    pub id: &'a str,
    /// The members that the flags specify.
    pub members: &'a Configuration,
    /// The parent of the server's directory.
    pub root: &'a Path,
    /// Whether the operator has confirmed that the cluster has never run.
    pub is_first_start: bool,
}

/// The places where the other servers of the cluster can be found.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PeerLocations<'a> {
    /// The RPC endpoints, or `None` if the operator specified no list of them. An empty list still
    /// implies that there are other servers.
    pub endpoints: Option<&'a [Endpoint]>,
    /// Server directories, or parents of such directories.
    pub state_dirs: &'a [PathBuf],
}

/// The result of [`EmptyServer::find_cluster`].
#[derive(Debug)]
pub(crate) enum ClusterSearch {
    /// The cluster has already run.
    Found(Join),
    /// The cluster has never run.
    NotFound {
        /// The reason for each of [`PeerLocations::state_dirs`] that has no state.
        missing_state: Vec<String>,
    },
}

/// A reason why [`EmptyServer::find_cluster`] has no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClusterSearchError {
    /// One of [`PeerLocations::state_dirs`] is unreadable.
    #[error(transparent)]
    PeerState(state::Error),
    #[error(transparent)]
    Other(#[from] Error),
}

/// The decision for an [`EmptyServer`]. A [`Node`] describes its empty databases.
#[derive(Debug)]
pub(crate) enum EmptyServerDecision {
    /// Generate the server's state.
    Generate,
    /// Generate nothing, because the leader of the existing cluster replicates its log.
    Join { join: Join, node: Option<Box<Node>> },
    /// Keep the empty databases, with which the server waits for a leader.
    WaitForLeader(Box<Node>),
    /// Refuse a first start, because op-conductor has already initialized the directory.
    StartedTooEarly(Box<Node>),
    /// Fail, because there is no cluster to join and the server is not a founding member.
    NotAMember,
}

impl EmptyServer<'_> {
    /// Queries the other servers and reads their state, to find out whether the cluster has run.
    ///
    /// # Errors
    /// Refuses, among other reasons, if the evidence is inconclusive.
    pub(crate) fn find_cluster(
        &self,
        peers: PeerLocations<'_>,
    ) -> Result<ClusterSearch, ClusterSearchError> {
        let wait_for_leader = !self.is_first_start;
        let mut evidence =
            PeerEvidence::query(peers.endpoints.unwrap_or_default(), wait_for_leader);
        evidence.nodes = read_sibling_servers(self.id, self.members, self.root)?;
        for path in peers.state_dirs {
            match read_servers(path) {
                Ok(nodes) => evidence
                    .nodes
                    .extend(nodes.into_iter().filter(|node| node.id != self.id)),
                Err(error) if is_missing_state(&error) => {
                    evidence.without_state.push(with_sources(&error));
                }
                Err(error) => return Err(ClusterSearchError::PeerState(error)),
            }
        }

        // If peers are specified, there are other servers, even if the members are only this one.
        let is_only_server = self.members.servers.len() < 2
            && peers.endpoints.is_none()
            && peers.state_dirs.is_empty();
        let history = if is_only_server || self.is_first_start {
            ClusterHistory::FirstStart
        } else {
            ClusterHistory::MayHaveRun
        };
        Ok(match evidence.decide(self.id, self.members, history)? {
            StartDecision::Join(join) => ClusterSearch::Found(join),
            StartDecision::Generate => ClusterSearch::NotFound {
                missing_state: evidence.without_state,
            },
        })
    }

    /// Decides what to do after the `search`. `node` describes the server's empty databases, if it
    /// has any.
    pub(crate) fn decide(
        &self,
        search: ClusterSearch,
        node: Option<Box<Node>>,
    ) -> EmptyServerDecision {
        if let ClusterSearch::Found(join) = search {
            return EmptyServerDecision::Join { join, node };
        }
        match node {
            Some(node) if self.is_first_start => EmptyServerDecision::StartedTooEarly(node),
            Some(node) => EmptyServerDecision::WaitForLeader(node),
            None if self.members.server(self.id).is_some() => EmptyServerDecision::Generate,
            None => EmptyServerDecision::NotAMember,
        }
    }
}

/// Reads the state of every server in `path`.
fn read_servers(path: &Path) -> Result<Vec<Node>, state::Error> {
    let servers = ServerDirs::find(path)?;
    servers
        .dirs()
        .iter()
        .map(|dir| Node::load(dir, CheckLevel::Content))
        .collect()
}

/// Returns whether an error means that a directory does not exist or holds no state.
fn is_missing_state(error: &state::Error) -> bool {
    match error {
        state::Error::Io(error) => error.is_not_found(),
        state::Error::NoState { .. } => true,
        _ => false,
    }
}
