//! Compares the membership with the key `voting` of a members file.
//!
//! `status` only adds a note about a difference. It never recommends a demotion, because the file
//! may be wrong.

use super::Obstacle;
use crate::cluster::{MemberList, MembersFile, is_same_endpoint};
use crate::raft::{Server, Suffrage};
use crate::status::cluster_view::ClusterView;
use crate::status::observation::Observations;

/// The entries of a members file that state whether their server votes.
#[derive(Debug, Clone, Default)]
pub(crate) struct ListedVoting {
    entries: Vec<Server>,
}

impl ListedVoting {
    /// Reads the entries of `list`, which is one of the lists of `file`.
    pub(crate) fn new(file: &MembersFile, list: &MemberList) -> ListedVoting {
        let servers = list.servers.iter();
        let stated = servers.filter(|server| file.states_suffrage(&server.id));
        ListedVoting {
            entries: stated.map(|server| Server::clone(server)).collect(),
        }
    }

    /// Returns whether the file has another suffrage for `server`. The names in the file need not be
    /// the Raft ids, so the Raft address identifies an entry too.
    pub(super) fn contradicts(&self, server: &Server) -> bool {
        let by_id = self.entries.iter().find(|entry| entry.id == server.id);
        let mut entries = self.entries.iter();
        let by_address = entries.find(|entry| is_same_endpoint(&entry.address, &server.address));
        by_id
            .or(by_address)
            .is_some_and(|entry| entry.suffrage != server.suffrage)
    }

    /// Returns the members whose suffrage differs from the file. There are none unless the leader
    /// responds, because the membership of another server may be out of date.
    pub(crate) fn find_mismatches(&self, observations: &Observations) -> Vec<Server> {
        if ClusterView::new(observations).responding_leader().is_none() {
            return Vec::new();
        }
        let members = observations.members();
        members
            .filter(|member| self.contradicts(member))
            .cloned()
            .collect()
    }

    /// Refuses to make a new server a voter against the file. A nonvoter may be promoted, because
    /// the failover to a standby site must not wait for an edit of the file.
    pub(super) fn check_addition(
        &self,
        entry: &Server,
        members: &[Server],
    ) -> Result<(), Obstacle> {
        let is_new = members.iter().all(|member| member.id != entry.id);
        if is_new && entry.suffrage == Suffrage::Voter && self.contradicts(entry) {
            return Err(Obstacle::ListedAsNonvoter(entry.id.clone()));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::tests::builder::{Cluster, voter};

    fn nonvoter(id: &str) -> Server {
        Server {
            suffrage: Suffrage::Nonvoter,
            ..voter(id)
        }
    }

    fn listed() -> ListedVoting {
        ListedVoting {
            entries: vec![voter("a"), nonvoter("b")],
        }
    }

    #[test]
    fn entry_is_found_by_its_id_or_else_by_its_address() {
        for (id, host, expected) in [
            ("a", "b", false),
            ("b", "a", true),
            ("x", "a", false),
            ("x", "B", true),
            ("x", "x", false),
        ] {
            let server = Server {
                id: id.to_owned(),
                ..voter(host)
            };
            assert_eq!(listed().contradicts(&server), expected, "{server:?}");
        }
    }

    #[test]
    fn mismatch_needs_the_membership_of_the_leader() {
        let cluster = Cluster::healthy();
        assert_eq!(listed().find_mismatches(&cluster.0), [voter("b")]);
        assert_eq!(listed().find_mismatches(&cluster.down("a").0), []);
    }

    #[test]
    fn only_a_new_voter_is_refused_because_of_the_file() {
        for (entry, member, is_refused) in [
            (voter("b"), voter("d"), true),
            (voter("b"), nonvoter("b"), false),
            (voter("a"), voter("d"), false),
            (nonvoter("a"), voter("d"), false),
        ] {
            let result = listed().check_addition(&entry, &[voter("c"), member]);
            assert_eq!(result.is_err(), is_refused, "{entry:?}");
        }
    }
}
