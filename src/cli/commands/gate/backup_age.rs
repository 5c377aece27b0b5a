//! The age of the backup that `gate` tests. It shows when a job keeps testing old state.

use std::fmt;
use std::path::Path;

use jiff::Timestamp;

use super::state_source::TestedState;
use crate::backup::Backup;
use crate::cli::render::text::format_age;
use crate::gate::StateCopy;

/// The time at which the tested backup was created, and its age when the run began.
#[derive(Debug, Clone, Copy)]
pub(super) struct BackupAge {
    pub(super) created: Timestamp,
    /// The age is negative if the clock of either host is wrong.
    pub(super) seconds: i64,
}

/// Returns the path from which `copy` was built, if that path can be a backup.
pub(super) fn backup_path<'a>(
    tested_state: &'a TestedState,
    copy: &'a StateCopy,
) -> Option<&'a Path> {
    match (&copy.backup_use, tested_state) {
        (Some(backup_use), _) => Some(&backup_use.backup),
        // A backup that is a directory is copied like any other state directory.
        (None, TestedState::Backup(path) | TestedState::Directory(path)) => Some(path),
        (None, _) => None,
    }
}

impl BackupAge {
    /// Returns the age of the backup from which `copy` was built, or `None` if it is from no backup.
    pub(super) fn read(tested_state: &TestedState, copy: &StateCopy) -> Option<BackupAge> {
        let path = backup_path(tested_state, copy)?;
        let created = Backup::open(path).ok()?.creation_time();
        Some(BackupAge {
            created,
            seconds: Timestamp::now().duration_since(created).as_secs(),
        })
    }
}

impl fmt::Display for BackupAge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let created = self.created.strftime("%Y-%m-%d %H:%M UTC");
        write!(f, "created {created}, age {}", format_age(self.seconds))
    }
}
