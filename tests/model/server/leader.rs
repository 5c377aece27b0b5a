//! How a leader appends, replicates and commits entries, and changes the membership.

use super::{Effects, LeaderState, Role, Server};
use crate::message::{AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotResponse, Rpc};
use crate::types::{
    Configuration, Entry, EntryKind, Index, LogPosition, MAX_SERVERS, ServerId, Term,
};

impl Server {
    /// Becomes the leader, and appends the no-op entry that starts a term. (raft.go runLeader)
    pub(super) fn become_leader(&mut self, effects: &mut Effects) {
        let start_index = self.last_position().index + 1;
        self.role = Role::Leader(LeaderState {
            next_index: [start_index; MAX_SERVERS],
            match_index: [0; MAX_SERVERS],
            start_index,
        });
        self.propose(EntryKind::Noop, effects);
    }

    /// Appends an entry and sends it to the followers. (raft.go dispatchLogs)
    pub(crate) fn propose(&mut self, kind: EntryKind, effects: &mut Effects) {
        self.append_own_entry(kind, effects);
        self.replicate(effects);
    }

    /// Appends an entry of the current term, and counts the leader's copy towards the quorum.
    fn append_own_entry(&mut self, kind: EntryKind, effects: &mut Effects) -> Entry {
        let entry = Entry::new(self.last_position().index + 1, self.term, kind);
        self.log.push(entry);
        self.record_match(self.id, entry.index, effects);
        entry
    }

    /// Returns whether this server is a leader that accepts a membership change. The previous
    /// change and an entry of the leader's own term must be committed first.
    /// (raft.go configurationChangeChIfStable)
    pub(crate) fn can_change_membership(&self) -> bool {
        let Role::Leader(leader) = self.role else {
            return false;
        };
        self.latest == self.committed && self.commit_index >= leader.start_index
    }

    /// Removes `target` if it is a member, and adds it as a voter otherwise. The last voter is
    /// never removed. (raft.go appendConfigurationEntry, startStopReplication)
    pub(crate) fn toggle_member(&mut self, target: ServerId, effects: &mut Effects) {
        let Configuration { members, voters } = self.latest.configuration;
        let configuration = if members.contains(target) {
            Configuration {
                members: members.without(target),
                voters: voters.without(target),
            }
        } else {
            Configuration {
                members: members.with(target),
                voters: voters.with(target),
            }
        };
        if configuration.voters.is_empty() {
            return;
        }

        // Raft counts the leader's own copy under the old configuration.
        let entry = self.append_own_entry(EntryKind::Configuration(configuration), effects);
        self.process_configuration_entry(entry);

        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        leader.match_index[usize::from(target)] = if target == self.id { entry.index } else { 0 };
        if configuration.is_member(target) {
            leader.next_index[usize::from(target)] = entry.index + 1;
        } else if target != self.id {
            // A removed server still receives the entry that removes it.
            self.send(target, self.term, self.replication_request(target), effects);
        }

        // Raft then counts all copies under the new one. (commitment.go setConfiguration)
        self.record_match(self.id, entry.index, effects);
        self.commit_up_to(self.commit_index, effects);
        self.replicate(effects);
    }

    /// Sends a replication request to every other member, unless the server has stepped down.
    fn replicate(&self, effects: &mut Effects) {
        if !self.is_leader() {
            return;
        }
        for follower in self.latest.configuration.members.without(self.id).ids() {
            self.send(
                follower,
                self.term,
                self.replication_request(follower),
                effects,
            );
        }
    }

    /// Returns a request with the entries from the follower's next index on, or with the snapshot
    /// if the log no longer has them. (replication.go replicateTo)
    fn replication_request(&self, follower: ServerId) -> Rpc {
        let Role::Leader(leader) = self.role else {
            unreachable!("only a leader replicates")
        };
        let next_index = leader.next_index[usize::from(follower)];
        let entries: Option<Vec<Entry>> = (next_index..=self.last_position().index)
            .map(|index| self.entry(index))
            .collect();

        match (self.position_before(next_index), entries) {
            (Some(previous), Some(entries)) => Rpc::AppendEntriesRequest(AppendEntriesRequest {
                previous,
                leader_commit_index: self.commit_index,
                entries,
            }),
            _ => Rpc::InstallSnapshotRequest(self.snapshot),
        }
    }

    /// Returns the position of the entry before `next_index`, or `None` if that entry is neither in
    /// the log nor the last one of the snapshot. (replication.go setPreviousLog)
    fn position_before(&self, next_index: Index) -> Option<LogPosition> {
        match next_index - 1 {
            0 => Some(LogPosition::default()),
            index if index == self.snapshot.index => Some(self.snapshot.position()),
            index => self.entry(index).map(Entry::position),
        }
    }

    /// Records that server `id` stores the log up to `index`, and commits the entries that a quorum
    /// now stores. (commitment.go match, recalculate)
    fn record_match(&mut self, id: ServerId, index: Index, effects: &mut Effects) {
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        let match_index = &mut leader.match_index[usize::from(id)];
        *match_index = index.max(*match_index);

        let voters = self.latest.configuration.voters;
        let mut voter_indexes: Vec<Index> = voters
            .ids()
            .map(|voter| leader.match_index[usize::from(voter)])
            .collect();
        voter_indexes.sort_unstable();
        let quorum_index = voter_indexes[(voter_indexes.len() - 1) / 2];
        if quorum_index <= self.commit_index || quorum_index < leader.start_index {
            return;
        }

        self.commit_up_to(quorum_index, effects);
        // A leader steps down once its own removal is committed. (raft.go leaderLoop)
        if self.committed == self.latest && !voters.contains(self.id) {
            self.role = Role::Follower;
        }
    }

    /// Records a follower's progress, or retries from an earlier entry after a rejection.
    /// (replication.go replicateTo, updateLastAppended)
    pub(super) fn handle_append_response(
        &mut self,
        follower: ServerId,
        request_term: Term,
        response: AppendEntriesResponse,
        effects: &mut Effects,
    ) {
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        if request_term != self.term {
            return;
        }

        let next_index = &mut leader.next_index[usize::from(follower)];
        if response.term > request_term {
            // The leader steps down without adopting the term. (replication.go handleStaleTerm)
            self.role = Role::Follower;
        } else if response.is_success && response.last_sent_index > 0 {
            *next_index = (response.last_sent_index + 1).max(*next_index);
            self.record_match(follower, response.last_sent_index, effects);
            self.replicate(effects);
        } else if !response.is_success && response.previous_index + 1 == *next_index {
            *next_index = (*next_index - 1)
                .min(response.follower_last_index + 1)
                .max(1);
            self.replicate(effects);
        }
    }

    /// Records that a follower has installed the snapshot, or steps down if the follower has a
    /// newer term. (replication.go sendLatestSnapshot)
    pub(super) fn handle_snapshot_response(
        &mut self,
        follower: ServerId,
        request_term: Term,
        response: InstallSnapshotResponse,
        effects: &mut Effects,
    ) {
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        if request_term != self.term {
            return;
        }

        if response.term > request_term {
            self.role = Role::Follower;
        } else if response.is_success {
            let next_index = &mut leader.next_index[usize::from(follower)];
            *next_index = (response.snapshot_index + 1).max(*next_index);
            self.record_match(follower, response.snapshot_index, effects);
            self.replicate(effects);
        }
    }
}
