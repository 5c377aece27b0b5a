//! The notes of a target's report, which say how its checks were run.

use super::change_rows::{ChangeRow, RowKind};
use super::{FirstBlock, Status, TargetReport};
use crate::gate::checks::SNAPSHOT_FLAGS;
use crate::gate::state_copy::host_backups::BackupUse;
use crate::payload::Head;

impl TargetReport {
    /// Returns notes that help to interpret the checks: what changes, what was not tested, and how
    /// the test was run.
    pub fn notes(&self) -> Vec<String> {
        self.notes_except(|_| false)
    }

    /// Returns the [notes](Self::notes) without the changes that `is_omitted` selects.
    pub(crate) fn notes_except(&self, is_omitted: fn(&ChangeRow) -> bool) -> Vec<String> {
        // The notes on what was tested come first, because GitHub shows only a few annotations.
        let mut notes = self.test_notes();
        for row in self.change_rows() {
            // The blockers and the warnings have these changes.
            if !matches!(row.kind, RowKind::Breaking | RowKind::Warning) && !is_omitted(&row) {
                notes.push(row.to_line());
            }
        }
        if let Some(bugs) = self.describe_known_bugs() {
            notes.push(format!("known bugs: {bugs}"));
        }
        for item in self.untested_items() {
            notes.push(format!("not tested: {item}"));
        }
        notes.extend(self.backup_use.iter().map(BackupUse::to_string));
        notes.extend(self.routine_notes());
        notes
    }

    /// Returns the notes on what was tested that can change the decision to deploy a release.
    pub(crate) fn test_notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if self.first_block == Some(FirstBlock::SuppliedByGate) && self.outcome == Status::Passed {
            notes.push(
                "gate started the servers paused, and supplied the first block. Your cluster \
                 produces no block until it gets one too, as in a migration"
                    .to_owned(),
            );
        }
        if self.has_replaced_state {
            notes.push(
                "every release opened the state as it is; because of its size, the checks after \
                 next-block ran on a copy with only the last block"
                    .to_owned(),
            );
        }
        notes.extend(self.built_with.clone());
        notes.extend_from_slice(&self.image_notes);
        for image in &self.images {
            if let Some(error) = &image.registry_error {
                notes.push(format!(
                    "the local copy of {} was tested, and its tag may have moved, because the \
                     registry could not be asked ({error})",
                    image.name
                ));
            }
        }
        notes.extend(self.known_limit.map(str::to_owned));
        if !self.unmatched_names.is_empty() {
            let names = Vec::from_iter(self.unmatched_names.iter().map(ToString::to_string));
            notes.push(format!(
                "these accepted names matched nothing in this run: {}",
                names.join(", ")
            ));
        }
        notes
    }

    /// Returns the notes on how the test was run.
    pub(crate) fn routine_notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if let Some(Head { number, hash, .. }) = &self.chain {
            notes.push(format!(
                "from the chain check on, the state was moved to block {number} {hash} of a test \
                 chain"
            ));
        }
        notes.extend(self.settings_notes());
        let has_used_snapshot_flags = self.checks.iter().any(|check| {
            check.kind.overrides_snapshot_settings() && check.outcome != Status::Skipped
        });
        if has_used_snapshot_flags {
            notes.push(format!(
                "the cluster that tests snapshots overrides Raft settings: {}",
                SNAPSHOT_FLAGS.join(" ")
            ));
        }
        notes
    }

    /// Returns the routine notes on which of the user's settings were applied and which were not.
    fn settings_notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if !self.applied_settings.is_empty() {
            notes.push(format!(
                "settings applied: {}",
                self.applied_settings.join(" ")
            ));
        }
        if !self.overridden_settings.is_empty() {
            let flags: Vec<&str> = self
                .overridden_settings
                .iter()
                .map(String::as_str)
                .collect();
            notes.push(format!(
                "settings overridden after the first start: {}",
                flags.join(" ")
            ));
        }
        for (reason, names) in self.ignored_settings_by_reason() {
            if reason.is_routine() {
                notes.push(format!("settings ignored ({reason}): {}", names.join(", ")));
            }
        }
        if !self.ignored_lines.is_empty() {
            notes.push(format!(
                "lines ignored (no op-conductor setting): {}",
                format_ranges(&self.ignored_lines)
            ));
        }
        notes
    }
}

/// Formats ascending numbers as ranges, such as `1-3, 7`.
fn format_ranges(numbers: &[usize]) -> String {
    let mut ranges = Vec::new();
    for run in numbers.chunk_by(|previous, next| previous + 1 == *next) {
        match run {
            [first, .., last] => ranges.push(format!("{first}-{last}")),
            _ => ranges.extend(run.iter().map(ToString::to_string)),
        }
    }
    ranges.join(", ")
}
