//! Truncates a log after a given index, for example to remove entries that Raft cannot read.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::Error;
use super::output::SalvageOutput;
use super::snapshot_repair::NewestSnapshot;
use crate::bolt::{self, ReadAt, Reader};
use crate::durable::{Committed, Recovery};
use crate::raft::Index;
use crate::report::{Finding, FindingId, Progress};
use crate::state::Destination;
use crate::state::compact::{copy_pairs, index_after, open_for_rewrite, verify_copy};
use crate::state::dir::LOG_FILE;

/// The ids of the safety checks that can refuse a truncation, and that the user can override.
pub const CUT_GUARDS: [&str; 1] = [FindingId::CutMayLoseEntries.code()];

/// The result of truncating a log.
#[derive(Debug, Default)]
pub struct Cut {
    /// The first and last index of the entries that were or would be removed, or `None` if there
    /// are none.
    pub removed: Option<(Index, Index)>,
    /// The safety check that prevented the removal.
    pub refused: Option<Finding>,
    /// The directory in which the old log is kept.
    pub replaced: Option<PathBuf>,
    /// The interrupted replacements of earlier commands that were finished or rolled back first.
    pub recovered: Vec<Recovery>,
}

/// Removes all entries after `after` from the log of the only server in `state_dir`. The old log is
/// kept in `.replaced-<time>`.
///
/// No single disk shows whether an entry was committed. Entries that no snapshot covers are
/// therefore removed only if `may_remove_committed` is set.
///
/// # Errors
/// Fails if a page is corrupt, or if entries up to `after` are missing and no snapshot covers them.
pub fn cut_log(
    state_dir: &Path,
    after: Index,
    may_remove_committed: bool,
    lock_timeout: Duration,
    progress: &dyn Progress,
) -> Result<Cut, Error> {
    let mut output = SalvageOutput::open(state_dir, Destination::InPlace, lock_timeout)?;
    let path = output.source.log_path();
    let original = open_for_rewrite(&path, &output.source.snapshots_path(), after)?;
    let file = output.create_database(LOG_FILE)?;
    let removed = copy_up_to(&original, after, file, progress).map_err(Error::bolt(&path))?;
    let Some((first, last)) = removed else {
        return Ok(Cut {
            recovered: output.stage.abort(),
            ..Cut::default()
        });
    };

    // A snapshot that Raft cannot load covers nothing.
    let snapshot = NewestSnapshot::read(&output.source).filter(NewestSnapshot::is_intact);
    let snapshot_index = snapshot.map_or(Index(0), |snapshot| snapshot.index);
    if last > snapshot_index && !may_remove_committed {
        let first_uncovered = first.max(Index(snapshot_index.0.saturating_add(1)));
        let refused = Some(may_be_committed(first_uncovered, last));
        return Ok(Cut {
            removed,
            refused,
            replaced: None,
            recovered: output.stage.abort(),
        });
    }

    verify_copy(
        &path,
        &original,
        &output.open_staged_log()?,
        after,
        progress,
    )?;
    let Committed {
        replaced,
        recovered,
    } = output.stage.commit()?;
    Ok(Cut {
        removed,
        refused: None,
        replaced,
        recovered,
    })
}

/// Returns the finding that refuses to remove the entries from `first` to `last`.
fn may_be_committed(first: Index, last: Index) -> Finding {
    let message = "these entries may be committed. If this server has acknowledged them and loses \
                   them, it could help to elect a leader that lacks them";
    let finding = Finding::error(FindingId::CutMayLoseEntries, message)
        .in_file(LOG_FILE)
        .at_indexes(first.0, last.0);
    finding.hint(
        "run `verify` on all servers first. If this server has the only copy of the log, keep a \
         copy of its directory",
    )
}

/// Copies a database to `file` without the entries after `last_kept`. Returns the first and last
/// index of the omitted entries.
pub(super) fn copy_up_to<R: ReadAt>(
    reader: &Reader<R>,
    last_kept: Index,
    file: File,
    progress: &dyn Progress,
) -> Result<Option<(Index, Index)>, bolt::Error> {
    let mut omitted: Option<(Index, Index)> = None;
    copy_pairs(reader, file, progress, &mut |bucket, pair| {
        let Some(index) = index_after(bucket, pair.key, last_kept) else {
            return true;
        };
        let first = omitted.map_or(index, |(first, _)| first);
        omitted = Some((first, index));
        false
    })?;
    Ok(omitted)
}
