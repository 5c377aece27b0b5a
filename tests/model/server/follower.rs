//! How a follower handles the entries and snapshots that a leader sends.

use super::{Effects, Role, Server};
use crate::message::{AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotResponse, Rpc};
use crate::types::{Entry, LogPosition, ServerId, Snapshot, Term};

impl Server {
    /// Stores the leader's entries and advances the commit index, or rejects the request.
    /// (raft.go appendEntries)
    pub(super) fn handle_append_entries(
        &mut self,
        leader: ServerId,
        term: Term,
        request: &AppendEntriesRequest,
        effects: &mut Effects,
    ) {
        let last_index_before = self.last_position().index;
        if !self.try_append(term, request) {
            let response = AppendEntriesResponse {
                term: self.term,
                is_success: false,
                previous_index: request.previous.index,
                follower_last_index: last_index_before,
                ..AppendEntriesResponse::default()
            };
            self.send(leader, term, Rpc::AppendEntriesResponse(response), effects);
            return;
        }

        if request.leader_commit_index > self.commit_index {
            let commit_index = request.leader_commit_index.min(self.last_position().index);
            self.commit_up_to(commit_index, effects);
        }

        // The leader would ignore the acknowledgement of a request without entries.
        if let Some(last_sent) = request.entries.last() {
            let response = AppendEntriesResponse {
                term: self.term,
                is_success: true,
                last_sent_index: last_sent.index,
                ..AppendEntriesResponse::default()
            };
            self.send(leader, term, Rpc::AppendEntriesResponse(response), effects);
        }
    }

    /// Checks the term and the previous entry of a request, and then stores its entries. Returns
    /// whether the request was accepted.
    fn try_append(&mut self, term: Term, request: &AppendEntriesRequest) -> bool {
        if term < self.term {
            return false;
        }
        self.follow_leader(term);
        self.has_previous_entry(request.previous) && self.merge_entries(&request.entries)
    }

    /// Becomes a follower in the leader's term, which must not be older than the server's own.
    fn follow_leader(&mut self, term: Term) {
        self.term = term;
        self.role = Role::Follower;
    }

    /// Returns whether this server has the entry that precedes those of a request.
    ///
    /// Like raft.go appendEntries, this consults the snapshot only if the snapshot is the server's
    /// last position. Any other entry must be in the log.
    fn has_previous_entry(&self, previous: LogPosition) -> bool {
        if previous.index == 0 {
            return true;
        }
        let last = self.last_position();
        if previous.index == last.index {
            return previous.term == last.term;
        }
        self.has_entry_at(previous)
    }

    /// Stores the entries that are new, after truncating the log at the first conflicting entry.
    /// Returns false if an entry to compare with is missing from the log.
    fn merge_entries(&mut self, entries: &[Entry]) -> bool {
        let last_log_index = self.last_log_index();
        for (offset, entry) in entries.iter().enumerate() {
            if entry.index > last_log_index {
                self.store_entries(&entries[offset..]);
                return true;
            }
            let Some(stored) = self.entry(entry.index) else {
                return false;
            };
            if stored.term != entry.term {
                self.log.retain(|stored| stored.index < entry.index);
                // A configuration no longer applies once its entry is removed.
                if entry.index <= self.latest.index {
                    self.latest = self.committed;
                }
                self.store_entries(&entries[offset..]);
                return true;
            }
        }
        true
    }

    /// Appends entries to the log, and puts the configurations among them into effect.
    fn store_entries(&mut self, entries: &[Entry]) {
        self.log.extend_from_slice(entries);
        for entry in entries {
            self.process_configuration_entry(*entry);
        }
    }

    /// Installs the leader's snapshot. (raft.go installSnapshot)
    ///
    /// The log is left unchanged, because Raft keeps the last 10,240 entries.
    ///
    /// The model skips a snapshot whose entries the server already has. Raft would install it and
    /// lose a newer stored configuration, but a real leader waits until the transfer ends, so a
    /// snapshot never arrives late.
    pub(super) fn handle_install_snapshot(
        &mut self,
        leader: ServerId,
        term: Term,
        snapshot: Snapshot,
        effects: &mut Effects,
    ) {
        let is_success = term >= self.term;
        if is_success {
            self.follow_leader(term);
            let is_redundant =
                snapshot.index <= self.snapshot.index || self.has_entry_at(snapshot.position());
            if !is_redundant {
                self.snapshot = snapshot;
                self.restore_snapshot();
            }
        }

        let response = InstallSnapshotResponse {
            term: self.term,
            is_success,
            snapshot_index: snapshot.index,
        };
        self.send(
            leader,
            term,
            Rpc::InstallSnapshotResponse(response),
            effects,
        );
    }
}
