//! One Raft server: its stored and volatile state, restarts, snapshots and message dispatch.

mod election;
mod follower;
mod leader;

use std::fmt;

use crate::message::{Message, Rpc};
use crate::types::{
    Configuration, Entry, EntryKind, Index, LogPosition, MAX_SERVERS, ServerId, ServerSet,
    Snapshot, Term, UnsafeHead, Vote,
};

/// The state of one Raft server.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Server {
    pub(crate) id: ServerId,

    // These fields are stored on disk.
    pub(crate) term: Term,
    pub(crate) vote: Option<Vote>,
    pub(crate) snapshot: Snapshot,
    /// The entries, sorted by index. As in real logs, there may be a gap below the snapshot.
    pub(crate) log: Vec<Entry>,

    // These fields are rebuilt after a restart.
    pub(crate) role: Role,
    pub(crate) commit_index: Index,
    pub(crate) applied_index: Index,
    pub(crate) head: UnsafeHead,
    /// The newest stored configuration, which is in effect even if it is not committed.
    pub(crate) latest: IndexedConfiguration,
    /// The newest configuration that is known to be committed.
    pub(crate) committed: IndexedConfiguration,
}

/// A configuration and the index from which it applies. (configuration.go configurations)
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct IndexedConfiguration {
    pub(crate) configuration: Configuration,
    pub(crate) index: Index,
}

/// The Raft state of a server. (state.go RaftState)
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Role {
    Follower,
    /// The server collects pre-votes for the next term, and has received those in the set.
    PreCandidate(ServerSet),
    /// The server collects votes for its current term, and has received those in the set.
    Candidate(ServerSet),
    Leader(LeaderState),
}

/// The replication progress that a leader tracks. Both arrays are indexed by server id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct LeaderState {
    /// The next index to send to each server. (replication.go followerReplication)
    next_index: [Index; MAX_SERVERS],
    /// The last index that each server is known to store. (commitment.go matchIndexes)
    match_index: [Index; MAX_SERVERS],
    /// The first index of the leader's own term. A quorum for a lower index commits nothing.
    /// (commitment.go startIndex)
    start_index: Index,
}

/// The results of one step of a server, apart from its new state.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    pub(crate) sent_messages: Vec<Message>,
    pub(crate) applied_entries: Vec<Entry>,
    /// Whether the step needed a missing entry, which makes hashicorp/raft panic.
    pub(crate) has_panicked: bool,
}

impl Server {
    /// Starts a server from the given stored state.
    pub(crate) fn start(
        id: ServerId,
        term: Term,
        vote: Option<Vote>,
        snapshot: Snapshot,
        log: Vec<Entry>,
    ) -> Server {
        let mut server = Server {
            id,
            term,
            vote,
            snapshot,
            log,
            role: Role::Follower,
            commit_index: 0,
            applied_index: 0,
            head: 0,
            latest: IndexedConfiguration::default(),
            committed: IndexedConfiguration::default(),
        };
        server.restart(&mut Effects::default());
        server
    }

    /// Discards the volatile state and rebuilds it from the snapshot and the log. (api.go NewRaft)
    pub(crate) fn restart(&mut self, effects: &mut Effects) {
        self.role = Role::Follower;
        self.commit_index = 0;
        self.restore_snapshot();

        for index in self.snapshot.index + 1..=self.last_log_index() {
            match self.entry(index) {
                Some(entry) => self.process_configuration_entry(entry),
                None => effects.has_panicked = true,
            }
        }
    }

    /// Resets the state machine and both configurations to the snapshot. (api.go restoreSnapshot)
    fn restore_snapshot(&mut self) {
        self.applied_index = self.snapshot.index;
        self.head = self.snapshot.head;
        self.latest = IndexedConfiguration {
            configuration: self.snapshot.configuration,
            index: self.snapshot.index,
        };
        self.committed = self.latest;
    }

    /// Takes a snapshot at the last applied command. (snapshot.go takeSnapshot, compactLogs)
    ///
    /// A snapshot contains the committed configuration, so none is taken if that configuration is
    /// newer than the command. None is taken either if the last snapshot covers the command.
    pub(crate) fn take_snapshot(&mut self, compaction: LogCompaction) {
        let last_applied_command = self
            .log
            .iter()
            .filter(|entry| entry.index > self.snapshot.index && entry.index <= self.applied_index)
            .rfind(|entry| matches!(entry.kind, EntryKind::Command(_)));
        let Some(&Entry { index, term, .. }) = last_applied_command else {
            return;
        };
        if index < self.committed.index {
            return;
        }

        self.snapshot = Snapshot {
            index,
            term,
            configuration: self.committed.configuration,
            head: self.head,
        };
        if compaction == LogCompaction::RemoveEntries {
            self.log.retain(|entry| entry.index > index);
        }
    }

    /// Puts a configuration entry into effect, which Raft does as soon as the entry is stored.
    /// Other entries are ignored. (raft.go processConfigurationLogEntry)
    fn process_configuration_entry(&mut self, entry: Entry) {
        if let EntryKind::Configuration(configuration) = entry.kind {
            self.committed = self.latest;
            self.latest = IndexedConfiguration {
                configuration,
                index: entry.index,
            };
        }
    }

    pub(crate) fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Returns the entry at `index`, if the log contains it.
    pub(crate) fn entry(&self, index: Index) -> Option<Entry> {
        self.log.iter().find(|entry| entry.index == index).copied()
    }

    /// Returns whether the log has an entry with this index and term.
    pub(crate) fn has_entry_at(&self, position: LogPosition) -> bool {
        self.entry(position.index)
            .is_some_and(|entry| entry.term == position.term)
    }

    /// Returns whether `entry` is in the log, or its index is covered by the snapshot.
    pub(crate) fn stores(&self, entry: Entry) -> bool {
        entry.index <= self.snapshot.index || self.entry(entry.index) == Some(entry)
    }

    /// Returns the last index of the log, without regard to the snapshot. (state.go getLastLog)
    pub(crate) fn last_log_index(&self) -> Index {
        self.log.last().map_or(0, |entry| entry.index)
    }

    /// Returns the position of the last entry, or of the snapshot if its index is higher.
    /// (state.go getLastEntry)
    pub(crate) fn last_position(&self) -> LogPosition {
        match self.log.last() {
            Some(entry) if entry.index >= self.snapshot.index => entry.position(),
            _ => self.snapshot.position(),
        }
    }

    /// Sets the commit index, and applies the entries up to it in order. (raft.go processLogs)
    fn commit_up_to(&mut self, index: Index, effects: &mut Effects) {
        self.commit_index = index;
        if self.latest.index <= index {
            self.committed = self.latest;
        }

        while self.applied_index < index {
            let Some(entry) = self.entry(self.applied_index + 1) else {
                effects.has_panicked = true;
                return;
            };
            self.applied_index += 1;
            if let EntryKind::Command(head) = entry.kind {
                self.head = head;
            }
            effects.applied_entries.push(entry);
        }
    }

    fn send(&self, to: ServerId, request_term: Term, rpc: Rpc, effects: &mut Effects) {
        effects.sent_messages.push(Message {
            from: self.id,
            to,
            request_term,
            rpc,
        });
    }

    /// Passes a message to the handler for its type. (raft.go processRPC)
    pub(crate) fn receive(&mut self, message: &Message, effects: &mut Effects) {
        let from = message.from;
        let term = message.request_term;
        match &message.rpc {
            Rpc::PreVoteRequest { last_entry } => {
                self.handle_pre_vote_request(from, term, *last_entry, effects);
            }
            Rpc::PreVoteResponse(response) => {
                self.handle_pre_vote_response(from, term, *response, effects);
            }
            Rpc::VoteRequest { last_entry } => {
                self.handle_vote_request(from, term, *last_entry, effects);
            }
            Rpc::VoteResponse(response) => {
                self.handle_vote_response(from, term, *response, effects);
            }
            Rpc::AppendEntriesRequest(request) => {
                self.handle_append_entries(from, term, request, effects);
            }
            Rpc::AppendEntriesResponse(response) => {
                self.handle_append_response(from, term, *response, effects);
            }
            Rpc::InstallSnapshotRequest(snapshot) => {
                self.handle_install_snapshot(from, term, *snapshot, effects);
            }
            Rpc::InstallSnapshotResponse(response) => {
                self.handle_snapshot_response(from, term, *response, effects);
            }
        }
    }

    /// Returns whether a message to this server can no longer have an effect, either directly or
    /// through its response. This has no counterpart in Raft, and only keeps the state space small.
    pub(crate) fn is_obsolete(&self, message: &Message, sender: &Server) -> bool {
        let request_term = message.request_term;
        match &message.rpc {
            Rpc::PreVoteResponse(response) => {
                let is_awaited =
                    matches!(self.role, Role::PreCandidate(_)) && self.term + 1 == request_term;
                response.term <= self.term && !is_awaited
            }
            Rpc::VoteResponse(response) => {
                let is_awaited =
                    matches!(self.role, Role::Candidate(_)) && self.term == request_term;
                response.term <= self.term && !is_awaited
            }
            Rpc::AppendEntriesResponse(response) => match self.role {
                Role::Leader(leader) if self.term == request_term => {
                    let match_index = leader.match_index[usize::from(message.from)];
                    response.is_success && response.last_sent_index <= match_index
                }
                _ => true,
            },
            Rpc::InstallSnapshotResponse(_) => !self.is_leader() || self.term != request_term,
            // A pre-vote is requested for the term after the sender's own.
            Rpc::PreVoteRequest { .. } => request_term < self.term && request_term <= sender.term,
            Rpc::VoteRequest { .. }
            | Rpc::AppendEntriesRequest(_)
            | Rpc::InstallSnapshotRequest(_) => {
                request_term < self.term && request_term < sender.term
            }
        }
    }
}

impl fmt::Debug for Server {
    /// Writes the server on one line, for the trace of a counterexample.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: term {}, vote {:?}, ", self.id, self.term, self.vote)?;
        let Snapshot {
            index,
            term,
            configuration,
            head,
        } = self.snapshot;
        if index > 0 {
            write!(f, "snapshot {index}/{term} {configuration:?} head {head}, ")?;
        }
        write!(
            f,
            "{:?} {:?} commit {}, applied {}, head {}, {:?}",
            self.log,
            self.role,
            self.commit_index,
            self.applied_index,
            self.head,
            self.latest.configuration
        )
    }
}

/// The treatment of the log entries that a new snapshot covers. (config.go `TrailingLogs`)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogCompaction {
    KeepEntries,
    RemoveEntries,
}
