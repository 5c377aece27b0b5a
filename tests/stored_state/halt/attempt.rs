//! The attempts of an operator or of automation to end a halt.

use std::collections::BTreeMap;
use std::{fs, slice};

use super::STATE_DIR;
use crate::stored_state::chain::Block;
use crate::stored_state::copy_mark::downgrade_mark;
use crate::stored_state::disk::Disk;
use crate::stored_state::history::Cluster;
use crate::stored_state::promise::Evidence;
use crate::stored_state::world::{Moment, World};

/// The events on the servers after the last block.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Attempt {
    Nothing,
    UncommittedChange,
    Elections,
    /// The state is generated again at the latest block, and holds elections.
    FailedFirstStart,
    /// The state is recovered, and holds elections.
    FailedRecovery,
    /// The site is lost. Automation generates state at an earlier block, which holds elections.
    RebuiltSite,
    /// The site is lost. A backup is restored and holds elections, because the clients are ahead.
    RestoredWithElections,
    /// The operator rolls the chain back to a backup, and the restored cluster produces blocks.
    RestoredWithBlocks,
}

impl Attempt {
    /// Returns whether the servers may lack acknowledged blocks without the operator's consent.
    fn forgets_blocks(self) -> bool {
        matches!(self, Attempt::RebuiltSite | Attempt::RestoredWithElections)
    }
}

const ATTEMPTS: &[(Attempt, usize)] = &[
    (Attempt::Nothing, 2),
    (Attempt::UncommittedChange, 2),
    (Attempt::Elections, 1),
    (Attempt::FailedFirstStart, 1),
    (Attempt::FailedRecovery, 1),
    (Attempt::RebuiltSite, 3),
    (Attempt::RestoredWithElections, 4),
    (Attempt::RestoredWithBlocks, 2),
];

/// The cluster after the attempt.
pub(super) struct HaltedCluster {
    pub(super) attempt: Attempt,
    pub(super) now: Moment,
    /// The latest block of the chain, which the servers may lack.
    pub(super) acknowledged: Block,
    /// The evidence of each server's intact state.
    pub(super) evidence: BTreeMap<String, Evidence>,
    /// The state of which the operator has a backup.
    pub(super) backed_up: Moment,
}

/// Lets the operator or automation try to end the halt. Returns `None` if the chosen backup cannot
/// be restored.
pub(super) fn make_attempt(mut cluster: Cluster<'_>) -> Option<HaltedCluster> {
    let before = cluster.now.clone();
    let mut backed_up = before.clone();
    let mut acknowledged = before.head;
    let mut copies = Vec::new();
    let mut has_older_marks = false;
    let attempt = cluster.world.choose("attempt", ATTEMPTS);
    match attempt {
        Attempt::Nothing | Attempt::Elections => {}
        Attempt::UncommittedChange => cluster.begin_change_of_members(),
        Attempt::FailedFirstStart => cluster.now = cluster.world.generate_state(&before),
        Attempt::FailedRecovery => cluster.recover_from_one_server(),
        Attempt::RebuiltSite => {
            backed_up = cluster.world.any_moment();
            // The head file is that of the first start, or is about as old as the backup.
            let branch = cluster.world.tree.branch(backed_up.head);
            let head = cluster
                .world
                .any(&[branch[0], branch[1], branch[branch.len() - 1]]);
            cluster.now = cluster.world.generate_state_at(&before, head);
        }
        Attempt::RestoredWithElections | Attempt::RestoredWithBlocks => {
            if cluster.world.inject("backups of separate hosts", 3) {
                copies = cluster.copy_servers_in_turn();
                acknowledged = cluster.now.head;
                for copy in &copies {
                    cluster.world.restore_backup(slice::from_ref(copy))?;
                }
            } else {
                backed_up = cluster.world.any_moment();
                copies.clone_from(&backed_up.disks);
                cluster.world.restore_backup(&copies)?;
            }
            has_older_marks = cluster.world.inject("mark of an older release", 3);
            if has_older_marks {
                for copy in &copies {
                    downgrade_mark(&cluster.world.host.path(STATE_DIR).join(&copy.id));
                }
            }
            cluster.now = Moment {
                disks: copies.clone(),
                ..backed_up.clone()
            };
        }
    }

    if !matches!(attempt, Attempt::Nothing | Attempt::UncommittedChange) {
        cluster.start_halted();
        if attempt == Attempt::RestoredWithBlocks {
            cluster.commit_blocks();
        }
        if cluster.world.inject("halt that compacts all blocks", 3) {
            cluster.compact_all_blocks();
        }
    }

    let mut evidence = BTreeMap::new();
    for disk in &cluster.now.disks {
        let own = match copies.iter().find(|copy| copy.id == disk.id) {
            Some(copy) if attempt == Attempt::RestoredWithElections => {
                classify_restored_state(disk, copy, has_older_marks)
            }
            _ => Evidence::of_own_state(disk),
        };
        evidence.insert(disk.id.clone(), own);
    }
    if !attempt.forgets_blocks() {
        acknowledged = cluster.now.head;
    }
    let line = format!("block {} is acknowledged", acknowledged.number);
    cluster.world.trace.push(line);
    Some(HaltedCluster {
        attempt,
        now: cluster.now,
        acknowledged,
        evidence,
        backed_up,
    })
}

/// Returns the evidence of `disk`, which was restored from `copy` and has only held elections.
fn classify_restored_state(disk: &Disk, copy: &Disk, has_older_mark: bool) -> Evidence {
    // Exemption: a copy that lagged has received blocks from its restored peers, as it would from a
    // running cluster. Only the clocks of two hosts, which can differ, show that those blocks are
    // older than the restore.
    if disk.applied_head() != copy.applied_head() {
        return Evidence::Unproven;
    }
    // Exemption: an older mark has no head. If the log no longer reaches back to the mark, nothing
    // shows whether the compacted entries had blocks.
    if has_older_mark && !disk.log.contains_key(&(copy.last_index() + 1)) {
        return Evidence::Unproven;
    }
    Evidence::Stale
}

impl World {
    /// Returns the state that `generate` writes for the members of `moment` at `head`.
    pub(super) fn generate_state_at(&mut self, moment: &Moment, head: Block) -> Moment {
        self.generate_state(&Moment {
            head,
            ..moment.clone()
        })
    }

    /// Restores a backup of `disks` on a new host, and moves their directories to the storage
    /// directory. Returns `None` if a command fails.
    fn restore_backup(&mut self, disks: &[Disk]) -> Option<()> {
        let backup = self.back_up(disks)?;
        let dir = self.host.new_name("restored");
        let command = format!("restore {backup} {dir} --force");
        if !self.run_and_accept(&command, &["GUARD-005"]).is_success() {
            return None;
        }
        let storage_dir = self.host.path(STATE_DIR);
        fs::create_dir_all(&storage_dir).unwrap();
        for disk in disks {
            let restored = self.host.path(&dir).join(&disk.id);
            fs::rename(restored, storage_dir.join(&disk.id)).unwrap();
        }
        Some(())
    }
}
