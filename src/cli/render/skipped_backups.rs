//! The warnings about the backups that a command has not chosen from a directory.

use super::output::warn_even_if_quiet;
use super::text::pluralize;
use crate::backup::{SkipCause, SkippedBackup};

/// Warns about each backup that was skipped in a directory of backups.
pub(crate) fn report_skipped(skipped_backups: &[SkippedBackup]) {
    for skipped in skipped_backups {
        let subject = match skipped.cause {
            SkipCause::Corrupt => "invalid backup",
            SkipCause::Unreadable => "unreadable backup",
            _ => "backup",
        };
        let consequence = match (skipped.cause, skipped.blocks_lost) {
            (SkipCause::Corrupt, Some(count)) => format!(
                "Using another backup loses {}.",
                pluralize(count, "block", "blocks")
            ),
            (SkipCause::Corrupt | SkipCause::Unreadable, _) => {
                "Using another backup may lose blocks.".to_owned()
            }
            (_, Some(count @ 1..)) => format!(
                "The skipped backup is {} ahead. To use it, pass its path.",
                pluralize(count, "block", "blocks")
            ),
            _ => "To use the skipped backup, pass its path.".to_owned(),
        };
        warn_even_if_quiet(format_args!(
            "warning: skipped the {subject} {}: {}. {consequence}",
            skipped.backup.display(),
            skipped.reason
        ));
    }
}
