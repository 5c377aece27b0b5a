//! Changes of the membership, and the way in which each server learns of them.

use serde_json::Value;

use super::log::Content;
use super::raft::Member;
use super::world::{Liveness, Process, World};
use crate::common::http_server::ErrorObject;

impl World {
    /// Restarts a server's op-conductor with an empty directory.
    pub(crate) fn start_empty_conductor(&mut self, server: usize) {
        self.servers[server].node.flags.has_conductor = true;
        if let Some(cluster) = self.servers[server].conductor.cluster.take()
            && self.clusters[cluster].leader == Some(server)
        {
            self.depose_leader(cluster);
        }
        self.servers[server].conductor.stale_members = None;
        self.restart(Process::Conductor(server));
    }

    /// Returns the latest configuration in a server's own log.
    pub(crate) fn known_members(&self, server: usize) -> &[Member] {
        let conductor = &self.servers[server].conductor;
        match (&conductor.stale_members, conductor.cluster) {
            (Some(members), _) => members,
            (None, Some(cluster)) => &self.clusters[cluster].members,
            (None, None) => &[],
        }
    }

    /// Returns whether a server's log has the latest configuration of `cluster`.
    pub(crate) fn has_latest_members(&self, cluster: usize, server: usize) -> bool {
        let conductor = &self.servers[server].conductor;
        conductor.cluster == Some(cluster) && conductor.stale_members.is_none()
    }

    /// Brings the latest configuration to each member that receives the leader's entries.
    pub(super) fn replicate_members(&mut self, cluster: usize) {
        let Some(leader) = self.clusters[cluster].leader else {
            return;
        };
        for member in &self.clusters[cluster].members {
            if self.stores_entries(cluster, leader, member) {
                let conductor = &mut self.servers[member.server].conductor;
                conductor.cluster = Some(cluster);
                conductor.stale_members = None;
            }
        }
    }

    /// Executes `conductor_addServerAsVoter`, or `conductor_addServerAsNonvoter`, which leaves a
    /// voter a voter. (hashicorp/raft configuration.go nextConfiguration)
    pub(super) fn add_member(
        &mut self,
        leader: usize,
        method: &str,
        params: &Value,
    ) -> Result<(), ErrorObject> {
        let id = params[0].as_str().unwrap_or_default();
        let address = params[1].as_str().unwrap_or_default();
        // op-conductor first connects to the address. (op-conductor/consensus/raft.go AddVoter)
        let owner = self
            .servers
            .iter()
            .position(|server| {
                server.raft_address == address && server.conductor.liveness != Liveness::Down
            })
            .ok_or("connection refused")?;
        let mut members = self.members_to_change(leader, &params[2])?;
        let mut others = members.iter().filter(|member| self.member_id(member) != id);
        if others.any(|member| self.member_address(member) == address) {
            return Err("found duplicate address in configuration".into());
        }

        let known = members
            .iter()
            .position(|member| self.member_id(member) == id);
        if known.is_none() {
            let named = self.servers.iter().position(|server| server.id == id);
            let mut member = Member::voter(named.unwrap_or(owner));
            member.is_voter = false;
            member.wrong_id = named.is_none().then(|| id.to_owned());
            members.push(member);
        }
        let position = known.unwrap_or(members.len() - 1);
        members[position].address_of = owner;
        members[position].has_old_address = false;
        members[position].is_voter |= method == "conductor_addServerAsVoter";
        self.append_members(leader, members)
    }

    /// Executes `conductor_removeServer`, which also accepts an id that is not a member.
    pub(super) fn remove_member(
        &mut self,
        leader: usize,
        params: &Value,
    ) -> Result<(), ErrorObject> {
        let mut members = self.members_to_change(leader, &params[1])?;
        members.retain(|member| params[0] != self.member_id(member));
        if !members.iter().any(|member| member.is_voter) {
            return Err("need at least one voter in configuration".into());
        }
        self.append_members(leader, members)
    }

    /// Returns the members, if `server` leads and `version` is 0 or the index of their entry.
    fn members_to_change(
        &self,
        server: usize,
        version: &Value,
    ) -> Result<Vec<Member>, ErrorObject> {
        let version = version.as_u64().ok_or("missing value for argument")?;
        if !self.is_raft_leader(server) {
            return Err("node is not the leader".into());
        }
        let raft = &self.clusters[self.servers[server].conductor.cluster.unwrap()];
        self.check_unblocked(server)?;
        let latest = raft.members_index;
        if version != 0 && version != latest {
            let message = format!("configuration changed since {version} (latest is {latest})");
            return Err(message.as_str().into());
        }
        Ok(raft.members.clone())
    }

    /// Appends a configuration, which is in force even if its voters cannot commit it.
    /// (hashicorp/raft raft.go appendConfigurationEntry)
    fn append_members(&mut self, leader: usize, members: Vec<Member>) -> Result<(), ErrorObject> {
        let cluster = self.servers[leader].conductor.cluster.unwrap();
        // The leader sends this entry to a removed server too, and then no further one.
        for member in &self.clusters[cluster].members {
            let is_received = self.stores_entries(cluster, leader, member);
            let conductor = &mut self.servers[member.server].conductor;
            if is_received && conductor.cluster.is_some() {
                conductor.stale_members = Some(members.clone());
            } else if conductor.cluster == Some(cluster) && conductor.stale_members.is_none() {
                conductor.stale_members = Some(self.clusters[cluster].members.clone());
            }
        }
        // A single voter commits the entry before it counts the new voters.
        let is_committed_alone = self.clusters[cluster].voters() == [leader];
        self.clusters[cluster].members = members;
        self.replicate_members(cluster);
        self.append_entry(cluster, leader, Content::Configuration);
        self.clusters[cluster].members_index = self.clusters[cluster].last_index;

        let has_quorum = self.has_quorum(cluster, leader);
        if !has_quorum || self.clusters[cluster].member(leader).is_none() {
            self.depose_leader(cluster);
        }
        if !has_quorum && !is_committed_alone {
            return Err("leadership lost while committing log".into());
        }
        Ok(())
    }
}
