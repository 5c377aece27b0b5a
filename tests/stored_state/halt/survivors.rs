//! The directories and the backup that the operator finds after a halt.

use std::fs;

use super::STATE_DIR;
use super::attempt::{Attempt, HaltedCluster};
use crate::stored_state::disk::Disk;
use crate::stored_state::promise::{Evidence, PlanInputs};
use crate::stored_state::world::World;

/// The fate of one server's directory after the attempt.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Fate {
    Intact,
    Lost,
    Corrupt,
    /// The log has lost the entries with the latest members.
    CorruptMembers,
    /// The log file was deleted, and a start has created an empty one beside the other files.
    EmptiedLog,
    /// The service has started on a replacement host.
    RestartedEmpty,
    /// Automation has generated state on a replacement host.
    Generated,
}

const FATES: &[(Fate, usize)] = &[
    (Fate::Intact, 8),
    (Fate::Lost, 3),
    (Fate::Corrupt, 2),
    (Fate::CorruptMembers, 2),
    (Fate::EmptiedLog, 2),
    (Fate::RestartedEmpty, 1),
    (Fate::Generated, 1),
];

/// The arguments that the operator gives `recover plan`, and the truth about them.
#[derive(Default)]
pub(super) struct Survivors {
    pub(super) server_dirs: Vec<String>,
    pub(super) backup: String,
    pub(super) inputs: PlanInputs,
    /// The part of `inputs` that no fault has touched.
    pub(super) intact: PlanInputs,
    /// Whether an input is a legitimate reason to refuse a plan from an intact quorum.
    pub(super) may_refuse: bool,
}

impl World {
    /// Decides the fate of each directory, and returns what the operator then finds.
    pub(super) fn gather_survivors(&mut self, halted: &HaltedCluster) -> Survivors {
        let mut fates = FATES.to_vec();
        if self.random.one_in(3) {
            fates.truncate(1);
        } else if self.inject("loss of most disks", 3) {
            fates.remove(0);
        }

        let mut found = halted.now.disks.clone();
        if self.inject("single survivor", 6) {
            found = vec![self.any(&found)];
        }

        let mut survivors = Survivors {
            may_refuse: halted.attempt == Attempt::RestoredWithElections,
            ..Survivors::default()
        };
        for own in &found {
            let dir = format!("{STATE_DIR}/{}", own.id);
            let evidence = halted.evidence[&own.id];
            let fate = self.choose("directory", &fates);
            let disk = match fate {
                Fate::Lost => continue,
                Fate::Intact | Fate::Corrupt | Fate::CorruptMembers => own.clone(),
                Fate::EmptiedLog => {
                    let mut emptied = own.clone();
                    emptied.log.clear();
                    emptied
                }
                Fate::RestartedEmpty => Disk::empty(&own.id),
                Fate::Generated => {
                    let head = self.moments[0].head;
                    let generated = self.generate_state_at(&halted.now, head);
                    generated.disk(&own.id).unwrap().clone()
                }
            };
            // Only a replacement host lacks the files that `restore` has left beside the state.
            let is_new_host = matches!(fate, Fate::RestartedEmpty | Fate::Generated);
            let replaced = if is_new_host { "" } else { "snapshots" };
            let replaced = self.host.path(&dir).join(replaced);
            if replaced.exists() {
                fs::remove_dir_all(replaced).unwrap();
            }
            self.trace.push(format!("{STATE_DIR}/{disk}"));
            disk.write(&self.host.path(&dir), &self.tree);

            match fate {
                Fate::Intact => {
                    survivors.inputs.add(&disk, evidence);
                    survivors.intact.add(&disk, evidence);
                }
                Fate::Corrupt => {
                    let readable = self.corrupt(STATE_DIR, &disk);
                    survivors.inputs.add_corrupt(&disk, evidence, &readable);
                }
                Fate::CorruptMembers => {
                    let readable = self.corrupt_members(STATE_DIR, &disk);
                    survivors.inputs.add_corrupt(&disk, evidence, &readable);
                }
                _ => survivors.inputs.add(&disk, Evidence::Stale),
            }
            // RECOVER-004 names a server that has lost its earlier state.
            survivors.may_refuse |= matches!(fate, Fate::EmptiedLog | Fate::Generated);
            survivors.server_dirs.push(dir);
        }

        let has_used_state = survivors.inputs.has_used_state();
        if !has_used_state || self.inject("backup beside the servers", 2) {
            if let Some(backup) = self.back_up(&halted.backed_up.disks) {
                survivors.backup = backup;
                survivors.inputs.add_backup(&halted.backed_up.disks);
            }
            // The backup of an earlier cluster can outrank or contradict the present one.
            survivors.may_refuse |= matches!(
                halted.attempt,
                Attempt::FailedFirstStart | Attempt::FailedRecovery | Attempt::RebuiltSite
            );
        }
        survivors
    }
}
