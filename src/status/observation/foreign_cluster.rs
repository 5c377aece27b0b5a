//! A cluster that answers in place of the one that a members file lists.

use std::fmt;

use crate::raft::Server;

/// Both sides of a members file whose URLs lead only to another cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ForeignCluster {
    /// The name of the network that was asked for.
    pub selected_network: Option<String>,
    /// The servers that the file lists for that network.
    pub listed: Vec<Server>,
    /// The network of the same file to which the cluster belongs, if there is one.
    pub network: Option<String>,
    /// The members that the cluster reports.
    pub members: Vec<Server>,
    pub entries: Vec<MisdirectedEntry>,
}

/// An entry of a members file whose `conductor_rpc_url` leads to another cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MisdirectedEntry {
    pub name: String,
    /// The URL without its secrets.
    pub url: String,
}

impl ForeignCluster {
    /// Returns the lines of the file to correct, as an instruction without a full stop.
    pub(crate) fn hint(&self) -> String {
        let lines: Vec<String> = self
            .entries
            .iter()
            .map(|entry| format!("[sequencers.{}] ({})", entry.name, entry.url))
            .collect();
        let mut hint = format!(
            "correct conductor_rpc_url and node_rpc_url in the members file, or the forwarded \
             ports to which they lead, for {}",
            lines.join(", ")
        );
        // With equal ids, the addresses in the file may be outdated instead.
        let has_listed_ids = self
            .members
            .iter()
            .all(|member| self.listed.iter().any(|server| server.id == member.id));
        if self.network.is_none() || has_listed_ids {
            let addresses: Vec<String> = self
                .members
                .iter()
                .map(|member| format!("raft_addr = {:?} for {}", member.address, member.id))
                .collect();
            hint += &format!(
                ". Only if that cluster is the intended one, write {} instead",
                addresses.join(", ")
            );
        }
        hint
    }
}

impl fmt::Display for ForeignCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.network {
            Some(name) => write!(f, "the URLs lead to the network {name}")?,
            None => write!(f, "the URLs lead to another cluster")?,
        }
        write!(f, " ({}), and not to ", describe_servers(&self.members))?;
        match &self.selected_network {
            Some(name) => write!(f, "the network {name}")?,
            None => write!(f, "that of the members file")?,
        }
        write!(f, " ({})", describe_servers(&self.listed))
    }
}

impl std::error::Error for ForeignCluster {}

fn describe_servers(servers: &[Server]) -> String {
    let pairs: Vec<String> = servers
        .iter()
        .map(|server| format!("{}={}", server.id, server.address))
        .collect();
    pairs.join(", ")
}
