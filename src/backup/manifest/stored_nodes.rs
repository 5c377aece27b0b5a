//! A serde adapter that stores the servers of a manifest with deduplicated configurations.
//!
//! Each server has a configuration that lists all members, so the size of a manifest would grow
//! quadratically. Instead, each distinct configuration is stored once, possibly as a delta, and the
//! servers refer to it by its position.

use std::convert::Infallible;
use std::sync::Arc;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{ConfigurationInfo, NodeEntry, NodeInfo};
use crate::raft::Server;

/// The maximum number of members in all expanded configurations together. It keeps a small manifest
/// from exhausting the memory.
const MAX_TOTAL_MEMBERS: usize = 4 << 20;
/// The maximum number of full configurations that are tried as the base of a delta.
const MAX_DELTA_BASES: usize = 8;

/// The two keys that this adapter adds to the manifest.
#[derive(Serialize, Deserialize)]
struct StoredNodes {
    #[serde(default)]
    configurations: Vec<Configuration>,
    nodes: Vec<NodeEntry<Reference>>,
}

/// A server's reference to its configuration.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Reference {
    /// A position in `configurations`.
    Position(usize),
    /// The configuration itself, as in format version 1.
    Inline(ConfigurationInfo),
}

/// A stored configuration, which is either full or a delta.
#[derive(PartialEq, Serialize, Deserialize)]
struct Configuration {
    /// The configuration. In a delta, it lists only the members that differ from the base.
    #[serde(flatten)]
    info: ConfigurationInfo,
    /// The position of the full configuration on which this delta is based.
    #[serde(rename = "like", default, skip_serializing_if = "Option::is_none")]
    base: Option<usize>,
}

pub(super) fn serialize<S: Serializer>(
    nodes: &[NodeEntry],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let mut stored = StoredNodes {
        configurations: Vec::new(),
        nodes: Vec::new(),
    };
    for node in nodes {
        let Ok(node) = map_configuration(node.clone(), |info| {
            Ok::<_, Infallible>(Reference::Position(intern(
                &mut stored.configurations,
                info,
            )))
        });
        stored.nodes.push(node);
    }
    stored.serialize(serializer)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<NodeEntry>, D::Error> {
    let stored = StoredNodes::deserialize(deserializer)?;
    let mut nodes = Vec::new();
    let mut member_count = 0;
    for node in stored.nodes {
        let node = map_configuration(node, |reference| {
            resolve::<D::Error>(&stored.configurations, reference)
        })?;
        if let Some(configuration) = &node.info.configuration {
            member_count += configuration.servers.len();
        }
        if member_count > MAX_TOTAL_MEMBERS {
            return Err(D::Error::custom(format_args!(
                "the configurations list more than {MAX_TOTAL_MEMBERS} members in total"
            )));
        }
        nodes.push(node);
    }
    Ok(nodes)
}

/// Returns the position of `info` in `table`, and adds it, as a delta if possible, if it is new.
fn intern(table: &mut Vec<Configuration>, info: ConfigurationInfo) -> usize {
    let stored = match find_delta(table, &info) {
        Some(Delta { base, servers })
            if servers.is_empty() && table[base].info.index == info.index =>
        {
            return base;
        }
        Some(Delta { base, servers }) => Configuration {
            info: ConfigurationInfo {
                index: info.index,
                servers,
            },
            base: Some(base),
        },
        None => Configuration { info, base: None },
    };
    if let Some(position) = table.iter().position(|existing| *existing == stored) {
        return position;
    }
    table.push(stored);
    table.len() - 1
}

/// The difference between a configuration and a full one in the table.
struct Delta {
    /// The position of the full configuration.
    base: usize,
    /// The members that differ from it.
    servers: Vec<Arc<Server>>,
}

/// Returns the difference between `info` and the first full configuration that is similar to it.
fn find_delta(table: &[Configuration], info: &ConfigurationInfo) -> Option<Delta> {
    let full_configurations = table
        .iter()
        .enumerate()
        .filter(|(_, stored)| stored.base.is_none());
    for (position, base) in full_configurations.take(MAX_DELTA_BASES) {
        if let Some(changed) = changed_members(&base.info.servers, &info.servers) {
            return Some(Delta {
                base: position,
                servers: changed,
            });
        }
    }
    None
}

/// Returns those of `members` that differ from `base`. Returns `None` if a delta is impossible
/// because the ids or their order differ, or is not worthwhile because more than half have changed.
fn changed_members(base: &[Arc<Server>], members: &[Arc<Server>]) -> Option<Vec<Arc<Server>>> {
    if base.len() != members.len() {
        return None;
    }
    let mut changed = Vec::new();
    for (base_member, member) in base.iter().zip(members) {
        if base_member.id != member.id {
            return None;
        }
        if base_member != member {
            changed.push(Arc::clone(member));
        }
    }
    if 2 * changed.len() > members.len() {
        None
    } else {
        Some(changed)
    }
}

/// Expands a reference into a full configuration.
fn resolve<E: Error>(
    table: &[Configuration],
    reference: Reference,
) -> Result<ConfigurationInfo, E> {
    let stored = match reference {
        Reference::Inline(info) => return Ok(info),
        Reference::Position(position) => configuration_at::<E>(table, position)?,
    };
    let Some(base) = stored.base else {
        return Ok(stored.info.clone());
    };

    let mut servers = Vec::new();
    for base_member in &configuration_at::<E>(table, base)?.info.servers {
        let changed = stored
            .info
            .servers
            .iter()
            .find(|member| member.id == base_member.id);
        servers.push(Arc::clone(changed.unwrap_or(base_member)));
    }
    Ok(ConfigurationInfo {
        index: stored.info.index,
        servers,
    })
}

fn configuration_at<E: Error>(
    table: &[Configuration],
    position: usize,
) -> Result<&Configuration, E> {
    table.get(position).ok_or_else(|| {
        E::custom(format_args!(
            "a server refers to configurations[{position}], which does not exist"
        ))
    })
}

/// Converts the representation of a server's configuration, and keeps all other fields.
fn map_configuration<Old, New, E>(
    node: NodeEntry<Old>,
    convert: impl FnOnce(Old) -> Result<New, E>,
) -> Result<NodeEntry<New>, E> {
    let info = node.info;
    Ok(NodeEntry {
        id: node.id,
        running: node.running,
        rewritten: node.rewritten,
        info: NodeInfo {
            current_term: info.current_term,
            vote: info.vote,
            first_index: info.first_index,
            last_index: info.last_index,
            last_term: info.last_term,
            entry_count: info.entry_count,
            unsafe_head: info.unsafe_head,
            configuration: info.configuration.map(convert).transpose()?,
            snapshots: info.snapshots,
        },
    })
}
