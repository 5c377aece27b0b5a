//! The Raft log of each server: its replication, its snapshots and its compaction.
//!
//! Only a world that has called [`World::keep_logs`] has logs.

use std::collections::BTreeMap;

use super::chain::Block;
use super::world::World;

/// The content of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    /// The current members. Earlier configurations are not kept.
    Configuration,
    /// The empty entry with which a leader begins its term.
    Noop,
    Command(Block),
}

/// An entry of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) index: u64,
    pub(super) term: u64,
    pub(super) content: Content,
    /// The state of the state machine after this entry.
    pub(super) unsafe_head: Option<Block>,
}

/// The part of a cluster's log that one server has on disk.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ServerLog {
    /// The committed entries. The installation of a snapshot leaves a gap between them.
    pub(super) entries: Vec<Entry>,
    /// The last entry that the snapshot covers.
    pub(super) snapshot: Option<Entry>,
    /// An entry that the server has appended as leader, and has not replicated.
    pub(super) uncommitted: Option<Entry>,
}

impl ServerLog {
    fn last_index(&self) -> u64 {
        let last_entries = self.entries.last().into_iter().chain(&self.snapshot);
        last_entries.map(|entry| entry.index).max().unwrap_or(0)
    }

    /// Deletes the entries that the snapshot covers, but for the last `trailing_logs` indexes.
    /// (hashicorp/raft snapshot.go compactLogs)
    fn compact(&mut self, trailing_logs: u64) {
        let (Some(snapshot), Some(last)) = (self.snapshot, self.entries.last()) else {
            return;
        };
        let last_deleted = snapshot.index.min(last.index.saturating_sub(trailing_logs));
        self.entries.retain(|entry| entry.index > last_deleted);
    }
}

/// The logs of one cluster.
#[derive(Debug, Clone)]
pub(super) struct ClusterLog {
    /// Every entry that was ever committed.
    committed: Vec<Entry>,
    servers: BTreeMap<usize, ServerLog>,
}

impl ClusterLog {
    /// Returns the entry that would follow the last committed one.
    fn next_entry(&self, content: Content) -> Entry {
        let last = self.committed.last();
        Entry {
            index: last.map_or(1, |last| last.index + 1),
            term: last.map_or(1, |last| last.term) + u64::from(content == Content::Noop),
            content,
            unsafe_head: last.and_then(|last| last.unsafe_head),
        }
    }
}

impl World {
    /// Gives every server a log from now on, which its state directory follows.
    ///
    /// `trailing_logs` is the value of `--raft.trailing-logs`. A server takes a snapshot after half
    /// as many entries. While leadership rotates, a log grows by about five entries in a second.
    pub(crate) fn keep_logs(&mut self, trailing_logs: u64) {
        self.trailing_logs = Some(trailing_logs);
        for cluster in 0..self.clusters.len() {
            self.create_log(cluster);
        }
    }

    /// Stops keeping logs, which makes a copy of the world cheaper to advance.
    pub(crate) fn forget_logs(&mut self) {
        self.trailing_logs = None;
        self.real_hashes.first_number = None;
        for raft in &mut self.clusters {
            raft.log = None;
        }
    }

    /// Begins the log of a cluster with its members and its unsafe head, if logs are kept.
    pub(super) fn create_log(&mut self, cluster: usize) {
        if self.trailing_logs.is_none() {
            return;
        }
        let raft = &mut self.clusters[cluster];
        let servers = raft.servers().into_iter();
        raft.log = Some(ClusterLog {
            committed: Vec::new(),
            servers: servers
                .map(|server| (server, ServerLog::default()))
                .collect(),
        });
        self.append_to_log(cluster, Content::Configuration);
        if let Some(head) = self.clusters[cluster].unsafe_head {
            self.append_to_log(cluster, Content::Command(head));
        }
    }

    pub(super) fn append_to_log(&mut self, cluster: usize, content: Content) {
        let raft = &mut self.clusters[cluster];
        let Some(log) = &mut raft.log else {
            return;
        };
        log.committed.push(Entry {
            unsafe_head: raft.unsafe_head,
            ..log.next_entry(content)
        });
        self.replicate_log(cluster);
    }

    /// Brings the log of each server that hears from the leader up to date, and compacts it.
    pub(super) fn replicate_log(&mut self, cluster: usize) {
        let raft = &self.clusters[cluster];
        let (Some(trailing_logs), Some(leader)) = (self.trailing_logs, raft.leader) else {
            return;
        };
        let mut receivers = raft.servers();
        receivers.retain(|&server| {
            self.known_leader(server) == Some(leader)
                && !self.servers[server].conductor.is_disk_full
        });
        let log = self.clusters[cluster].log.as_mut().unwrap();
        let last = *log.committed.last().unwrap();
        let leader_snapshot = log.servers[&leader].snapshot;
        let leader_first = log.servers[&leader].entries.first().copied();

        for server in receivers {
            let own = log.servers.entry(server).or_default();
            if own.last_index() == last.index {
                continue;
            }
            own.uncommitted = None;
            if leader_first.is_some_and(|first| own.last_index() + 1 < first.index) {
                own.snapshot = leader_snapshot;
                own.compact(trailing_logs);
            }
            let known_count = usize::try_from(own.last_index()).unwrap();
            own.entries.extend(&log.committed[known_count..]);

            let snapshot_index = own.snapshot.map_or(0, |snapshot| snapshot.index);
            if last.unsafe_head.is_some() && last.index - snapshot_index >= trailing_logs / 2 {
                own.snapshot = Some(last);
                own.compact(trailing_logs);
            }
        }
    }

    /// Appends the empty entries of a long rotation, so that the logs of all servers that hear from
    /// the leader lose their blocks. The snapshots keep the unsafe head.
    pub(crate) fn push_blocks_out_of_logs(&mut self, cluster: usize) {
        // Each new entry rewrites the log file while requests wait, so the log must stay short.
        let trailing_logs = self.trailing_logs.unwrap().min(100);
        self.trailing_logs = Some(trailing_logs);
        self.append_empty_entries(cluster, 2 * trailing_logs);
    }

    /// Appends the entries of `count` changes of leader.
    pub(crate) fn append_empty_entries(&mut self, cluster: usize, count: u64) {
        for _ in 0..count {
            self.append_to_log(cluster, Content::Noop);
        }
    }

    /// Lets a leader seal a block and append it to its own log only, as just before a power cut.
    /// Returns the block, which the first entry of the next term replaces.
    pub(crate) fn append_uncommitted_block(&mut self, leader: usize) -> Block {
        let server = &self.servers[leader];
        let block = self.blocks.add_child(server.node.head, leader, true);
        let raft = &mut self.clusters[server.conductor.cluster.unwrap()];
        let log = raft.log.as_mut().unwrap();
        let entry = log.next_entry(Content::Command(block));
        log.servers.get_mut(&leader).unwrap().uncommitted = Some(entry);
        block
    }

    pub(super) fn server_log(&self, server: usize) -> Option<&ServerLog> {
        let cluster = self.servers[server].conductor.cluster?;
        self.clusters[cluster].log.as_ref()?.servers.get(&server)
    }

    /// Returns the blocks in the entries of a server's log. The snapshot does not count.
    pub(crate) fn logged_blocks(&self, server: usize) -> Vec<Block> {
        let log = self.server_log(server).into_iter();
        log.flat_map(|log| log.entries.iter().chain(&log.uncommitted))
            .filter_map(|entry| match entry.content {
                Content::Command(block) => Some(block),
                Content::Configuration | Content::Noop => None,
            })
            .collect()
    }

    /// Returns whether any cluster has committed `block`.
    pub(crate) fn is_committed(&self, block: Block) -> bool {
        let logs = self.clusters.iter().flat_map(|raft| &raft.log);
        logs.flat_map(|log| &log.committed)
            .any(|entry| entry.content == Content::Command(block))
    }
}
