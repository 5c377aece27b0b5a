//! The name of the network to which stored state belongs.
//!
//! `generate --network` records the name in the `cluster.json` beside the servers' directories.
//! Raft stores no such name, and chains can have the same ids and addresses, so only that file tells
//! their state apart.
//!
//! A file with only the name applies to every server beside it. Any other file applies to a server if
//! it lists that server, or a member that the server knows. A server of another cluster that shares the
//! storage directory then has no name. Addresses are not compared, because they can change. The file
//! is not Raft state, so an unreadable or invalid file only means that there is no name.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};

use super::cluster_file::{CLUSTER_FILE, StoredClusterFile, read_cluster_file};
use super::dir::parent_and_name;
use super::{Node, ReplacementTargets, RootKind};

/// The name in a `cluster.json`, and the ids of the servers if the file lists them.
struct NetworkRecord {
    name: String,
    ids: Option<HashSet<String>>,
}

impl NetworkRecord {
    fn read(storage_dir: &Path) -> Option<NetworkRecord> {
        match read_cluster_file(&storage_dir.join(CLUSTER_FILE)).ok()? {
            StoredClusterFile::Valid(file) => Some(NetworkRecord {
                name: file.network?,
                ids: Some(file.servers.iter().map(|own| own.id.clone()).collect()),
            }),
            StoredClusterFile::NameOnly(name) => Some(NetworkRecord { name, ids: None }),
            StoredClusterFile::Missing | StoredClusterFile::Invalid(_) => None,
        }
    }

    fn covers_any<'a>(&self, ids: impl IntoIterator<Item = &'a str>) -> bool {
        let listed = self.ids.as_ref();
        listed.is_none_or(|listed| ids.into_iter().any(|id| listed.contains(id)))
    }

    fn applies_to(&self, node: &Node) -> bool {
        self.covers_any([node.id.as_str()])
            || node.members().is_some_and(|latest| {
                let members = latest.configuration.servers.iter();
                self.covers_any(members.map(|member| member.id.as_str()))
            })
    }
}

/// Returns the network that `storage_dir` records for the cluster that has the servers `ids`.
pub(crate) fn read_network<'a>(
    storage_dir: &Path,
    ids: impl IntoIterator<Item = &'a str>,
) -> Option<String> {
    let record = NetworkRecord::read(storage_dir)?;
    record.covers_any(ids).then_some(record.name)
}

impl ReplacementTargets {
    /// Returns the network that the destination records for the cluster that has the servers `ids`.
    pub(crate) fn read_network<'a>(
        &self,
        ids: impl IntoIterator<Item = &'a str>,
    ) -> Option<String> {
        match self.root_kind {
            RootKind::Cluster => read_network(&self.root, ids),
            RootKind::Server => read_network(&parent_and_name(&self.root).ok()?.0, ids),
        }
    }
}

/// Returns the network that is recorded beside the directory of `node`.
pub(crate) fn read_server_network(node: &Node) -> Option<String> {
    read_server_networks([node]).pop()?
}

/// Returns the [`read_server_network`] of each of `nodes`. Each file is read only once.
pub(crate) fn read_server_networks<'a>(
    nodes: impl IntoIterator<Item = &'a Node>,
) -> Vec<Option<String>> {
    let mut records: HashMap<PathBuf, Option<NetworkRecord>> = HashMap::new();
    let mut networks = Vec::new();
    for node in nodes {
        let Ok((storage_dir, _)) = parent_and_name(&node.path) else {
            networks.push(None);
            continue;
        };
        let record = records
            .entry(storage_dir)
            .or_insert_with_key(|storage_dir| NetworkRecord::read(storage_dir));
        let own = record.as_ref().filter(|record| record.applies_to(node));
        networks.push(own.map(|record| record.name.clone()));
    }
    networks
}
