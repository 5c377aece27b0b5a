//! A membership change at the end of the log that may have cost the cluster its quorum.
//!
//! Raft uses a configuration as soon as it is appended. If the only voter adds a server at a wrong
//! address, it needs that server's vote from then on, and cannot even commit the removal.
//! (hashicorp/raft raft.go appendConfigurationEntry)

use super::capability::Capabilities;
use crate::raft::{Configuration, ConfigurationAt, Index, Server};
use crate::report::{Finding, FindingId};
use crate::state::newest_with_configuration;
use crate::verify::history::{ServerLog, ServerLogs};
use crate::verify::node_queries::{last_index, newest_snapshot, usable_voters};

/// A membership change that is not known to be committed. The checked servers were a quorum before
/// it, and are none after it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PendingChange {
    /// Index of the configuration entry.
    pub index: Index,
    /// The voter that the change adds or moves. Nothing shows that a leader reached it there.
    pub server: Server,
    /// Whether the server was no member before the change.
    pub is_addition: bool,
    /// Ids of the checked servers that have the entry.
    pub holders: Vec<String>,
    /// Whether no entry follows the change, so that removing it cannot lose a block.
    pub is_last_entry: bool,
}

impl PendingChange {
    /// Looks for such a change in the newest log.
    pub(super) fn find(logs: ServerLogs<'_>, capabilities: &Capabilities) -> Option<PendingChange> {
        let nodes = logs.nodes();
        let newest = newest_with_configuration(nodes).filter(|node| node.has_been_used())?;
        let newest_log = logs.find(&newest.id)?;
        let (previous, change) = uncommitted_change(newest_log)?;
        let members = &change.configuration;
        // Raft changes one server at a time.
        let server = members
            .voters()
            .find(|voter| previous.server(&voter.id) != Some(voter))?;

        let mut holders = Vec::new();
        let mut was_reached = false;
        for log in logs.iter() {
            let node = log.node;
            let has_change = log.has_entry(change.index, change.term);
            if has_change {
                holders.push(node.id.clone());
            }
            if node.id == server.id {
                // A new server learns the leader's term before it receives any entry.
                was_reached =
                    has_change || (node.is_empty() && node.seen_term() >= Some(change.term));
            }
        }
        let other_votes = members
            .voters()
            .filter(|voter| voter.id != server.id && capabilities.can_vote(&voter.id))
            .count();
        let had_quorum = usable_voters(nodes, previous).len() >= previous.quorum();
        let has_quorum_without_server = other_votes >= members.quorum();
        if was_reached || !had_quorum || has_quorum_without_server {
            return None;
        }
        let is_last_entry = last_index(newest) == change.index;
        Some(PendingChange {
            is_addition: previous.server(&server.id).is_none(),
            index: change.index,
            server: server.clone(),
            holders,
            is_last_entry,
        })
    }

    /// Returns the warning about this change.
    pub(crate) fn to_finding(&self) -> Finding {
        let Server { id, address, .. } = &self.server;
        let message = format!(
            "the membership change that makes server {id} a voter at {address} may never have \
             been committed, and the checked servers do not form a quorum without {id}"
        );
        Finding::warning(FindingId::MembershipChangePending, message)
            .at_index(self.index.0)
            .hint(format!("check that {id} listens at {address}"))
    }
}

/// Returns the previous configuration and the last one, unless the log proves the last one
/// committed.
fn uncommitted_change(log: ServerLog<'_>) -> Option<(&Configuration, &ConfigurationAt)> {
    let ServerLog { node, history } = log;
    let (change, earlier) = history.configurations().split_last()?;
    let snapshot = newest_snapshot(node);
    let (last_index, last_term) = node.last();
    // A leader accepts one block while the change is pending, and the next only after a commit.
    let is_committed = last_term != change.term
        || last_index.0 > change.index.0.saturating_add(1)
        || snapshot.is_some_and(|meta| meta.index >= change.index);
    if is_committed {
        return None;
    }
    // The previous members are those of the snapshot, unless the log has a newer configuration.
    let previous = match (earlier.last(), snapshot) {
        (Some(logged), Some(meta)) if logged.index <= meta.index => &meta.configuration,
        (Some(logged), _) => logged.configuration.as_ref(),
        (None, snapshot) => &snapshot?.configuration,
    };
    Some((previous, change))
}
