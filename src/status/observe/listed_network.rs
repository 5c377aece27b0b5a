//! Decides whether a cluster that answers is the one that a members file lists.
//!
//! A URL can lead to another chain, as after a stale port-forward or a copied block of the file.
//! The members in a response are therefore compared with the file, in this order:
//!
//! 1. If another network has more addresses of the members than the selected one, the cluster is that
//!    other network. A network that shares an entry with the selected one does not count.
//! 2. If a member has a `raft_addr` of the selected network, the cluster is that network. The names
//!    in the file may then be aliases, and the other addresses may be outdated.
//! 3. If a member has a listed name as its id, the cluster is the selected network. All addresses
//!    may have changed, or the file may have the published ports of containers.
//! 4. Any other cluster is foreign.
//!
//! Chains with the same ids and the same addresses cannot be told apart. Neither can chains with the
//! same ids if the file lists only one of them, unless a server of that one responds too. Host names
//! are not resolved, because a name in the membership may mean another host here.

use std::sync::Arc;

use crate::cluster::{MemberList, MembersFile, canonical_address};
use crate::raft::Server;

/// The selected network of a members file. The default lists no server, and accepts every cluster.
#[derive(Debug, Clone, Default)]
pub(crate) struct ListedNetwork {
    name: Option<String>,
    /// All servers of the network, including the unmanaged ones.
    servers: Vec<Arc<Server>>,
    /// All networks of the file.
    networks: Arc<[MemberList]>,
}

/// The network to which a membership belongs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Affiliation<'a> {
    Selected,
    /// The network of the same file that has this name.
    Other(&'a str),
    Unlisted,
}

impl ListedNetwork {
    /// Returns the network of `list`, which is one of the lists of `file`.
    pub(super) fn new(file: &MembersFile, list: &MemberList) -> ListedNetwork {
        ListedNetwork {
            name: list.network.clone(),
            servers: list.servers.clone(),
            networks: file.lists(),
        }
    }

    pub(super) fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    pub(super) fn servers(&self) -> &[Arc<Server>] {
        &self.servers
    }

    /// Returns the network of a server that reports these `members`. A server without members
    /// contradicts no file.
    pub(super) fn affiliation(&self, members: &[Server]) -> Affiliation<'_> {
        if self.servers.is_empty() || members.is_empty() {
            return Affiliation::Selected;
        }
        let own_count = count_common_addresses(&self.servers, members);
        let (mut best_count, mut best_name) = (own_count, None);
        for network in self.networks.iter() {
            let count = count_common_addresses(&network.servers, members);
            if let Some(name) = &network.network
                && count > best_count
                && (own_count == 0 || !self.shares_entry_with(network))
            {
                (best_count, best_name) = (count, Some(name));
            }
        }
        if let Some(name) = best_name {
            return Affiliation::Other(name);
        }
        let has_listed_id = members
            .iter()
            .any(|member| self.servers.iter().any(|server| server.id == member.id));
        if own_count > 0 || has_listed_id {
            Affiliation::Selected
        } else {
            Affiliation::Unlisted
        }
    }

    /// Returns whether `members` are those of another cluster than the selected network.
    pub(super) fn is_foreign(&self, members: &[Server]) -> bool {
        self.affiliation(members) != Affiliation::Selected
    }

    /// Returns whether one of the `members` has a `raft_addr` of this network.
    pub(super) fn has_address_of(&self, members: &[Server]) -> bool {
        count_common_addresses(&self.servers, members) > 0
    }

    fn shares_entry_with(&self, other: &MemberList) -> bool {
        let mut servers = self.servers.iter();
        servers.any(|server| other.servers.contains(server))
    }
}

fn count_common_addresses(listed: &[Arc<Server>], members: &[Server]) -> usize {
    let common = members.iter().filter(|member| {
        let address = canonical_address(&member.address);
        listed
            .iter()
            .any(|server| canonical_address(&server.address) == address)
    });
    common.count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::Suffrage;

    const CONFIG: &str = "
        networks.one.sequencers = ['n1', 'n2']
        networks.two.sequencers = ['alias-1', 'alias-2']
        networks.copied.sequencers = ['c1', 'c2']
        networks.part.sequencers = ['n1']
        sequencers.c1.raft_addr = 'c1:1'
        sequencers.c2.raft_addr = 'b2:1'
        sequencers.n1.raft_addr = 'a1:1'
        sequencers.n2 = { raft_addr = 'a2:1', managed = false }
        sequencers.alias-1.raft_addr = 'b1:1'
        sequencers.alias-2.raft_addr = 'b2:1'";

    fn parse_members(text: &str) -> Vec<Server> {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs
            .map(|(id, address)| Server {
                suffrage: Suffrage::Voter,
                id: id.to_owned(),
                address: address.to_owned(),
            })
            .collect()
    }

    #[test]
    fn address_outranks_id_and_one_match_is_enough() {
        let file = MembersFile::parse(CONFIG).unwrap();
        for (selected, members, expected) in [
            ("one", "n1=a1:1 n2=a2:1", Affiliation::Selected),
            ("one", "n1=new1:1 n2=new2:1", Affiliation::Selected),
            ("one", "x=new:1 y=A2.:1", Affiliation::Selected),
            ("one", "n1=a1:1 n2=b2:1", Affiliation::Selected),
            ("one", "", Affiliation::Selected),
            ("one", "n1=b1:1 n2=b2:1", Affiliation::Other("two")),
            ("one", "x=a1:2 y=c:1", Affiliation::Unlisted),
            ("two", "n1=b1:1 n2=new:1", Affiliation::Selected),
            ("two", "n1=a1:1 n2=a2:1", Affiliation::Other("one")),
            ("two", "n1=new1:1 n2=new2:1", Affiliation::Unlisted),
            ("copied", "n1=b1:1 n2=b2:1", Affiliation::Other("two")),
            ("copied", "n1=c1:1 n2=b2:1", Affiliation::Selected),
            ("part", "n1=a1:1 n2=a2:1", Affiliation::Selected),
        ] {
            let network = ListedNetwork::new(&file, file.list_of_network(Some(selected)).unwrap());
            assert_eq!(
                network.affiliation(&parse_members(members)),
                expected,
                "{selected}: {members}"
            );
        }
    }

    #[test]
    fn every_cluster_is_accepted_without_a_file() {
        assert!(!ListedNetwork::default().is_foreign(&parse_members("x=c:1")));
    }
}
