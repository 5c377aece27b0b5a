//! The servers as they are written: each configuration once, and the nodes name it by its position.

use std::sync::Arc;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{ConfigurationInfo, NodeEntry, NodeInfo};
use crate::raft::Server;

/// Servers in the configurations of all nodes together; more would only fill the memory.
const MOST_SERVERS: usize = 4 << 20;
/// Whole configurations that others are compared with.
const MOST_COMPARED: usize = 8;

#[derive(Serialize, Deserialize)]
struct Nodes {
    #[serde(default)]
    configurations: Vec<Configuration>,
    nodes: Vec<NodeEntry<Reference>>,
}

/// A position in `configurations`; in format version 1 the configuration itself.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Reference {
    At(usize),
    Inline(ConfigurationInfo),
}

/// A configuration, or how it differs from the whole one at `like`: only the servers that are
/// different.
#[derive(PartialEq, Serialize, Deserialize)]
struct Configuration {
    #[serde(flatten)]
    info: ConfigurationInfo,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    like: Option<usize>,
}

/// The servers of `info` that `whole` has otherwise, where these are few.
fn changed(info: &ConfigurationInfo, whole: &ConfigurationInfo) -> Option<Vec<Arc<Server>>> {
    let pairs = || info.servers.iter().zip(&whole.servers);
    let is_alike =
        info.servers.len() == whole.servers.len() && pairs().all(|(new, old)| new.id == old.id);
    let servers: Vec<_> = pairs()
        .filter(|(new, old)| new != old)
        .map(|(new, _)| new.clone())
        .collect();
    (is_alike && 2 * servers.len() <= info.servers.len()).then_some(servers)
}

/// The same server with its configuration given in another way.
fn give<C, D, E>(
    node: NodeEntry<C>,
    give: impl FnOnce(C) -> Result<D, E>,
) -> Result<NodeEntry<D>, E> {
    let NodeEntry {
        id,
        running,
        rewritten,
        info,
    } = node;
    let NodeInfo {
        current_term,
        vote,
        first_index,
        last_index,
        last_term,
        entry_count,
        ..
    } = info;
    let (unsafe_head, snapshots) = (info.unsafe_head, info.snapshots);
    let configuration = info.configuration.map(give).transpose()?;
    let info = NodeInfo {
        current_term,
        vote,
        first_index,
        last_index,
        last_term,
        entry_count,
        unsafe_head,
        configuration,
        snapshots,
    };
    Ok(NodeEntry {
        id,
        running,
        rewritten,
        info,
    })
}

pub(super) fn serialize<S: Serializer>(
    nodes: &[NodeEntry],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let mut configurations: Vec<Configuration> = Vec::new();
    let mut refer = |mut info: ConfigurationInfo| {
        let mut whole = configurations
            .iter()
            .enumerate()
            .filter(|(_, known)| known.like.is_none())
            .take(MOST_COMPARED);
        let change = whole
            .find_map(|(like, whole)| Some((like, changed(&info, &whole.info)?, whole.info.index)));
        let like = change.as_ref().map(|(like, ..)| *like);
        match change {
            Some((like, servers, index)) if servers.is_empty() && index == info.index => {
                return Ok(Reference::At(like));
            }
            Some((_, servers, _)) => info.servers = servers,
            None => {}
        }
        let new = Configuration { info, like };
        Ok(Reference::At(
            configurations
                .iter()
                .position(|known| *known == new)
                .unwrap_or_else(|| {
                    configurations.push(new);
                    configurations.len() - 1
                }),
        ))
    };
    let nodes = nodes
        .iter()
        .cloned()
        .map(|node| give(node, &mut refer))
        .collect::<Result<_, S::Error>>()?;
    Nodes {
        configurations,
        nodes,
    }
    .serialize(serializer)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<NodeEntry>, D::Error> {
    let Nodes {
        configurations,
        nodes,
    } = Nodes::deserialize(deserializer)?;
    let find = |at: usize| {
        let missing = || {
            D::Error::custom(format_args!(
                "a server refers to configurations[{at}], which does not exist"
            ))
        };
        configurations.get(at).ok_or_else(missing)
    };
    let mut room = MOST_SERVERS;
    let mut resolve = |reference| {
        let info = match reference {
            Reference::Inline(inline) => inline,
            Reference::At(at) => match find(at)? {
                Configuration { info, like: None } => info.clone(),
                Configuration {
                    info,
                    like: Some(like),
                } => {
                    let other = |server: &Arc<Server>| {
                        info.servers.iter().find(|it| it.id == server.id).cloned()
                    };
                    let whole = &find(*like)?.info.servers;
                    let servers = whole
                        .iter()
                        .map(|server| other(server).unwrap_or_else(|| server.clone()));
                    ConfigurationInfo {
                        index: info.index,
                        servers: servers.collect(),
                    }
                }
            },
        };
        let too_many = || {
            D::Error::custom(format_args!(
                "the configurations list more than {MOST_SERVERS} members in total"
            ))
        };
        room = room.checked_sub(info.servers.len()).ok_or_else(too_many)?;
        Ok(info)
    };
    nodes
        .into_iter()
        .map(|node| give(node, &mut resolve))
        .collect()
}
