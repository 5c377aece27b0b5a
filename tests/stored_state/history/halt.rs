//! Histories in which leaders are elected, but produce no block.

use super::{Cluster, Event};
use crate::stored_state::disk::Disk;

/// The number of entries that a leader appends after its election.
const ELECTION_ENTRY_COUNT: u64 = 2;

impl Cluster<'_> {
    /// Starts all servers at the host's time, so that their entries are later than all commands
    /// that have run. They elect leaders, which commit the last block of their own log.
    pub(crate) fn start_halted(&mut self) {
        self.is_real_time = true;
        self.hold_elections();
        self.now.head = self.now.disks[self.leader].applied_head().unwrap();
    }

    /// Continues the elections until snapshots have compacted every block of every log.
    pub(crate) fn compact_all_blocks(&mut self) {
        self.trailing_count = ELECTION_ENTRY_COUNT;
        self.hold_elections();
        for server in 0..self.now.disks.len() {
            self.take_snapshot(server);
        }
    }

    /// Copies each server at another time, as the timers of separate hosts do, and runs on.
    pub(crate) fn copy_servers_in_turn(&mut self) -> Vec<Disk> {
        let mut copies = self.now.disks.clone();
        let mut order = Vec::from_iter(0..copies.len());
        self.world.shuffle(&mut order);
        for server in order {
            copies[server] = self.now.disks[server].clone();
            let events = [Event::Blocks, Event::Blocks, Event::Election];
            let event = self.world.any(&events);
            self.run_event(event);
            self.commit_blocks();
        }
        copies
    }

    /// Recovers the cluster from one server, and starts the recovered state.
    pub(crate) fn recover_from_one_server(&mut self) {
        self.run_event(Event::Recovery);
    }
}
