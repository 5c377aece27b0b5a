//! The members of a cluster according to the disks of its servers.

use std::sync::Arc;

use super::Node;
use crate::cluster::current_members;
use crate::raft::{Configuration, ConfigurationAt};

/// Returns the most up-to-date server among those that have a configuration. A server that lost its
/// snapshots may have the newest entry and yet no configuration.
///
/// Among equals, an intact one is preferred, because callers then read its log.
pub(crate) fn newest_with_configuration<'a>(
    nodes: impl IntoIterator<Item = &'a Node>,
) -> Option<&'a Node> {
    let mut nodes = Vec::from_iter(nodes);
    nodes.sort_by_cached_key(|node| node.is_intact());
    current_members(nodes.into_iter().map(|node| {
        let has_members =
            node.log.latest_configuration.is_some() || node.newest_snapshot().is_some();
        (node.last_log_id(), has_members.then_some(node))
    }))
}

/// Returns the configuration that the most up-to-date of `nodes` uses.
pub(crate) fn current_configuration<'a>(
    nodes: impl IntoIterator<Item = &'a Node>,
) -> Option<ConfigurationAt> {
    newest_with_configuration(nodes).and_then(Node::members)
}

/// Returns the members of [`current_configuration`], or none if no server has a configuration.
pub(crate) fn members_of<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Arc<Configuration> {
    current_configuration(nodes)
        .map(|entry| entry.configuration)
        .unwrap_or_default()
}
