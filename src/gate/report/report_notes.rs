//! The notes of a target's report, which say how to interpret its checks.

use std::collections::BTreeMap;

use super::{FirstBlock, Status, TargetReport};
use crate::gate::checks::SNAPSHOT_FLAGS;
use crate::gate::interface::ChangeStatus;
use crate::gate::interface::conductor_help::FlagChanges;
use crate::gate::settings::IgnoreReason;
use crate::gate::state_copy::host_backups::BackupUse;
use crate::payload::Head;

impl TargetReport {
    /// Returns notes that help to interpret the checks.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::from_iter(self.describe_not_tested());
        notes.extend(self.important_notes());
        notes.extend(self.routine_notes());
        notes
    }

    /// Returns the notes that can change the decision to deploy a release.
    pub(crate) fn important_notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        notes.extend(self.backup_use.iter().map(BackupUse::to_string));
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
        notes.extend_from_slice(&self.untested_parts);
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
        notes.extend(self.explain_changes(&[
            ChangeStatus::Accepted,
            ChangeStatus::Upstream,
            ChangeStatus::Unaffected,
        ]));
        if !self.unmatched_names.is_empty() {
            let names = Vec::from_iter(self.unmatched_names.iter().map(ToString::to_string));
            notes.push(format!(
                "these accepted names matched nothing in this run: {}",
                names.join(", ")
            ));
        }
        if !self.absent_capabilities.is_empty() {
            let names = Vec::from_iter(self.absent_capabilities.iter().copied());
            notes.push(format!(
                "the tested release lacks these optional features: {}",
                names.join(", ")
            ));
        }
        if !self.hidden_flags.is_empty() {
            let flags = Vec::from_iter(self.hidden_flags.iter().map(String::as_str));
            notes.push(format!(
                "flags accepted, but hidden from --help and possibly deprecated: {}",
                flags.join(", ")
            ));
        }
        notes.extend(self.ignored_settings_notes(|reason| !reason.is_routine()));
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
        notes.extend(
            self.flag_changes
                .as_ref()
                .and_then(FlagChanges::routine_note),
        );
        notes.extend(self.explain_changes(&[ChangeStatus::Unconfirmed, ChangeStatus::Added]));
        notes.extend(self.settings_notes());
        if let Some(version) = self.block_version {
            notes.push(format!("block version: {version}"));
        }
        let has_used_snapshot_flags = self.checks.iter().any(|check| {
            check.kind.overrides_snapshot_settings() && check.outcome != Status::Skipped
        });
        if has_used_snapshot_flags {
            notes.push(format!(
                "only the checks of snapshots override Raft settings: {}",
                SNAPSHOT_FLAGS.join(" ")
            ));
        }
        if self.outcome == Status::Passed
            && let Some(seconds) = self.observed_seconds
        {
            notes.push(format!(
                "observed for up to {seconds} s per start; use --soak for longer"
            ));
        }
        notes
    }

    /// Describes each change that has one of the `statuses`.
    pub(in crate::gate) fn explain_changes(&self, statuses: &[ChangeStatus]) -> Vec<String> {
        self.changes
            .iter()
            .filter(|change| statuses.contains(&change.status))
            .map(|change| change.explain(&self.accepted))
            .collect()
    }

    /// Names the checks that did not run in one line, grouped by their reason.
    pub(crate) fn describe_not_tested(&self) -> Option<String> {
        let mut names_by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for check in &self.not_tested {
            names_by_reason
                .entry(&check.reason)
                .or_default()
                .push(&check.name);
        }
        if names_by_reason.is_empty() {
            return None;
        }
        let groups: Vec<String> = names_by_reason
            .iter()
            .map(|(reason, names)| format!("{} ({reason})", names.join(", ")))
            .collect();
        Some(format!("not tested: {}", groups.join("; ")))
    }

    /// Lists the ignored settings, in one note for each reason that `is_selected` accepts.
    fn ignored_settings_notes(&self, is_selected: fn(IgnoreReason) -> bool) -> Vec<String> {
        let mut ignored_by_reason: BTreeMap<_, Vec<&str>> = BTreeMap::new();
        for setting in &self.ignored_settings {
            ignored_by_reason
                .entry(setting.reason)
                .or_default()
                .push(&setting.name);
        }
        ignored_by_reason
            .into_iter()
            .filter(|(reason, _)| is_selected(*reason))
            .map(|(reason, names)| format!("settings ignored ({reason}): {}", names.join(", ")))
            .collect()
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
        notes.extend(self.ignored_settings_notes(IgnoreReason::is_routine));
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
