//! Decides whether a server may be added, or may get a new address.

use std::sync::Arc;

use super::Obstacle;
use super::situation::Situation;
use crate::cluster::{is_same_endpoint, unreachable_members};
use crate::raft::{Configuration, Server};
use crate::status::observation::{ConductorObservation, NoResponse, ServerObservation};
use crate::status::observe::Candidate;

impl Situation<'_> {
    /// Checks that `candidate` is empty or belongs to this cluster, and that it can be the server of
    /// `entry`. Returns its response.
    pub(super) fn check_candidate<'c>(
        &self,
        entry: &Server,
        candidate: &'c Candidate,
    ) -> Result<&'c ConductorObservation, Obstacle> {
        let id = entry.id.clone();
        if let Some(owner) = self.find_address_owner(entry, candidate) {
            return Err(Obstacle::AddressInUse(owner.to_owned()));
        }
        self.check_address(entry)?;
        if let Some(local_id) = &candidate.local_id
            && *local_id != entry.id
        {
            return Err(wrong_server(entry, local_id));
        }
        let response = match &candidate.response {
            Ok(response) => response,
            Err(NoResponse::NotQueried) => return Err(Obstacle::ServerRpcUnknown(id)),
            Err(reason) => {
                let reason = reason.clone();
                return Err(Obstacle::ServerUnreachable { id, reason });
            }
        };
        if self.is_foreign(entry, response) {
            // The leader belongs to this cluster by definition. If its URL returns the state of
            // another cluster, that URL leads to another server.
            if entry.id == self.leader.id {
                return Err(wrong_server(entry, "a server of another cluster"));
            }
            return Err(Obstacle::OtherCluster(id));
        }
        if response.has_override {
            return Err(Obstacle::Unsafe(format!(
                "{} has a leader override",
                entry.id
            )));
        }

        // A response does not contain the server's own id, but its role can reveal a wrong URL. A
        // server that responds as the leader must have the leader's id, and one that follows the
        // leader must already be another member.
        let member = self.member(&entry.id).ok();
        if response.is_leader && entry.id != self.leader.id {
            return Err(wrong_server(entry, &self.leader.id));
        }
        // A removed server also names the leader, even if it is empty, until the leader's last
        // attempt to replicate to it has ended. That attempt can send an old snapshot, which would
        // permanently replace the new membership on that server, so the addition must wait.
        // (hashicorp/raft raft.go installSnapshot)
        let is_follower = !response.is_leader && response.leader_id.is_some();
        if is_follower && member.is_none_or(|member| member.id == self.leader.id) {
            return Err(Obstacle::OtherFollower(id));
        }
        if member.is_some_and(|member| member.has_wrong_url) {
            return Err(wrong_server(entry, "another server"));
        }
        if response.members.is_empty() && member.is_some_and(ServerObservation::is_voter) {
            return Err(Obstacle::EmptyVoter(id));
        }
        Ok(response)
    }

    /// Checks that `entry` makes no member unreachable that is reachable now.
    fn check_address(&self, entry: &Server) -> Result<(), Obstacle> {
        let current = Configuration {
            servers: self
                .view
                .observations
                .members()
                .cloned()
                .map(Arc::new)
                .collect(),
        };
        let mut changed = current.clone();
        changed.servers.retain(|member| member.id != entry.id);
        changed.servers.push(Arc::new(entry.clone()));
        let known: Vec<&Server> = unreachable_members(&current)
            .map(|(member, _)| member)
            .collect();
        match unreachable_members(&changed).find(|(member, _)| !known.contains(member)) {
            Some((member, reason)) => Err(Obstacle::UnusableAddress {
                id: member.id.clone(),
                reason: reason.to_string(),
            }),
            None => Ok(()),
        }
    }

    /// Returns the id of another member that has the Raft address of `entry`.
    fn find_address_owner(&self, entry: &Server, candidate: &Candidate) -> Option<&str> {
        let mut others = self.view.servers().filter(|server| server.id != entry.id);
        let owner = others.find(|server| {
            let mut endpoints = server.raft_endpoints.iter();
            server.member.as_ref().is_some_and(|member| {
                is_same_endpoint(&member.address, &entry.address)
                    || endpoints.any(|endpoint| candidate.raft_endpoints.contains(endpoint))
            })
        })?;
        Some(&owner.id)
    }

    /// Returns whether `response` comes from a server with the state of another cluster.
    ///
    /// A new server that was started with `--raft.bootstrap` lists only itself, perhaps with the id
    /// and the address that this cluster has for it. Its own entry therefore proves nothing. A
    /// server with state must list another member of this cluster, and must not name a leader from
    /// outside it. In a cluster of one, the server's own entry is all that can be compared.
    fn is_foreign(&self, entry: &Server, response: &ConductorObservation) -> bool {
        let observations = self.view.observations;
        let has_same_members = response.members.iter().eq(observations.members());
        let has_common_member = response.members.iter().any(|known| {
            (known.id != entry.id || has_same_members)
                && observations
                    .members()
                    .any(|member| member.id == known.id && member.address == known.address)
        });
        let names_other_leader = response
            .leader_id
            .as_ref()
            .is_some_and(|leader| self.member(leader).is_err());
        (!response.members.is_empty() && !has_common_member) || names_other_leader
    }
}

/// Returns the obstacle for a URL that leads to `other`, and not to the server of `entry`.
fn wrong_server(entry: &Server, other: &str) -> Obstacle {
    Obstacle::WrongServer {
        id: entry.id.clone(),
        other: other.to_owned(),
    }
}
