//! Histories in which the servers disagree about the members.

use op_conductor_init::raft::Suffrage;

use super::{Cluster, EVENTS, server, server_ids};
use crate::stored_state::disk::Content;
use crate::stored_state::world::World;

#[derive(Debug, Clone, Copy)]
enum UncommittedChange {
    /// The new voter is not running.
    Addition,
    /// The operator removes a follower that the leader needs for its quorum.
    Removal,
}

const UNCOMMITTED_CHANGES: &[(UncommittedChange, usize)] = &[
    (UncommittedChange::Addition, 1),
    (UncommittedChange::Removal, 2),
];

impl<'a> Cluster<'a> {
    /// Returns a running cluster with a short history, which may begin with a single server. Every
    /// member has heard from a leader, but some may lag.
    pub(crate) fn with_short_history(world: &'a mut World) -> Cluster<'a> {
        let ids = server_ids("n", world.any(&[3, 3, 3, 5]));
        let first_count = if world.inject("growth from one server", 2) {
            1
        } else {
            ids.len()
        };
        let mut cluster = Cluster::bootstrap(world, &ids[..first_count], "example");
        cluster.start();
        cluster.commit_few_or_many_blocks();
        for id in &ids[first_count..] {
            cluster.save_moment();
            cluster.add_server(id, Suffrage::Voter);
            cluster.commit_blocks();
        }
        for _ in 0..cluster.world.random.below(4) {
            cluster.save_moment();
            let event = cluster.world.choose("history", EVENTS);
            cluster.run_event(event);
            cluster.commit_blocks();
        }
        if !cluster.now.have_all_run() {
            cluster.connect_all();
        }
        cluster.save_moment();
        cluster.connect_quorum(Some(cluster.leader));
        cluster.commit_few_or_many_blocks();
        cluster.save_moment();
        cluster
    }

    /// Many blocks fill several pages of a log, and outlast a leader's lease.
    fn commit_few_or_many_blocks(&mut self) {
        if self.world.random.one_in(2) {
            self.commit_blocks();
        } else {
            self.commit_many_blocks();
        }
    }

    /// Lets the leader store a change of the members that no other voter of the new configuration
    /// receives. `now.members` remains the committed configuration.
    pub(crate) fn begin_change_of_members(&mut self) {
        let mut members = self.now.members.clone();
        let mut followers = self.connected_voters();
        followers.retain(|voter| *voter != self.leader);
        self.connected = vec![self.leader];
        match self.world.choose("uncommitted", UNCOMMITTED_CHANGES) {
            UncommittedChange::Addition => {
                let id = self.world.host.new_name("added");
                let voter = server(&id, "example", Suffrage::Voter);
                members.servers.push(voter);
            }
            UncommittedChange::Removal => {
                let removed = self.world.any(&followers);
                members.servers.remove(removed);
                // The leader tries once to send the entry to the removed server.
                // (hashicorp/raft raft.go startStopReplication)
                if self.world.random.one_in(2) {
                    self.connected.push(removed);
                }
            }
        }
        self.append(Content::Members(members));
        self.replicate();
        self.save_moment();
    }
}
