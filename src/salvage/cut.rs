//! Removes the end of a log, such as entries that raft can't read.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::Error;
use super::output::Place;
use super::snapshot_repair::Snapshot;
use crate::bolt::{self, ReadAt, Reader};
use crate::durable::{Committed, Recovery};
use crate::raft::Index;
use crate::report::{Finding, FindingId, Progress};
use crate::state::Destination;
use crate::state::compact::{copy_pairs, index_after, open_for_rewrite, verify_copy};
use crate::state::dir::LOG_FILE;

/// Ids of the findings that refuse a cut, and can be allowed.
pub const CUT_GUARDS: [&str; 1] = [FindingId::CutMayLoseEntries.code()];

/// Entries that were removed, or would be.
#[derive(Debug, Default)]
pub struct Cut {
    /// First and last index of the entries; none when nothing is after the index.
    pub removed: Option<(Index, Index)>,
    /// Reason why nothing was removed.
    pub refused: Option<Finding>,
    /// Directory that has the log from before.
    pub replaced: Option<PathBuf>,
    /// Replacements that earlier commands had left unfinished; they were settled first.
    pub recovered: Vec<Recovery>,
}

/// Removes all entries after `after` from the log of the only server in `state_dir`. The old log is
/// kept in `.replaced-<time>`.
///
/// No single disk shows whether an entry was committed. Entries that no snapshot covers are
/// therefore removed only if `is_allowed` is set.
///
/// # Errors
/// Fails if a page is corrupt, or if entries up to `after` are missing and no snapshot covers them.
pub fn cut_log(
    state_dir: &Path,
    after: Index,
    is_allowed: bool,
    lock_timeout: Duration,
    progress: &dyn Progress,
) -> Result<Cut, Error> {
    let mut place = Place::open(state_dir, Destination::InPlace, lock_timeout)?;
    let path = place.dir.log_path();
    let original = open_for_rewrite(&path, &place.dir.snapshots_path(), after)?;
    let removed =
        copy_to(&original, after, place.create_file(LOG_FILE)?, progress).map_err(|source| {
            Error::Bolt {
                path: path.clone(),
                source,
            }
        })?;
    let Some((first, last)) = removed else {
        return Ok(Cut {
            recovered: place.stage.abort(),
            ..Cut::default()
        });
    };

    // A snapshot that Raft cannot load covers nothing.
    let snapshot = Snapshot::newest(&place.dir).filter(Snapshot::is_whole);
    let covered = snapshot.map_or(Index(0), |snapshot| snapshot.index);
    if last > covered && !is_allowed {
        let refused = Some(guard(first.max(Index(covered.0.saturating_add(1))), last));
        return Ok(Cut {
            removed,
            refused,
            replaced: None,
            recovered: place.stage.abort(),
        });
    }

    verify_copy(&path, &original, &place.log()?, after, progress)?;
    let Committed {
        replaced,
        recovered,
    } = place.stage.commit()?;
    Ok(Cut {
        removed,
        refused: None,
        replaced,
        recovered,
    })
}

fn guard(first: Index, last: Index) -> Finding {
    let message = "these entries may be committed. If this server has acknowledged them and loses them, it could help to elect a leader that lacks them";
    let finding = Finding::error(FindingId::CutMayLoseEntries, message)
        .in_file(LOG_FILE)
        .at_indexes(first.0, last.0);
    finding.hint(
        "run `verify` on all servers first. If this server has the only copy of the log, keep a copy of its directory",
    )
}

/// Copies the entries up to `last` to `file`; returns the first and the last of the others.
pub(super) fn copy_to<R: ReadAt>(
    reader: &Reader<R>,
    last: Index,
    file: File,
    progress: &dyn Progress,
) -> Result<Option<(Index, Index)>, bolt::Error> {
    let mut removed: Option<(Index, Index)> = None;
    copy_pairs(reader, file, progress, &mut |bucket, pair| {
        let later = index_after(bucket, pair.key, last);
        removed = later
            .map(|index| (removed.map_or(index, |removed| removed.0), index))
            .or(removed);
        later.is_none()
    })?;
    Ok(removed)
}
