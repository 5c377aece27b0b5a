//! Compares the membership with the key `voting` of a members file.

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
