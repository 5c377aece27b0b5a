//! Copies a running server without taking its lock.
//!
//! The order is the log, then the stable store, then the snapshots. Raft raises its term before it
//! appends an entry of that term, so the copied term is never older than the copied log. A snapshot
//! that appears during the copy must not be beyond the end of the copied log.
//! An inconsistent copy fails with [`Error::Moving`], and the caller tries again.

use std::io::{self, ErrorKind, Read};
use std::path::Path;
use std::time::Duration;

use super::rewrite::RewrittenLog;
use super::{BackupWriter, STAGED_DIR, bolt_error, changed_during_copy};
use crate::backup::copy::{CopyError, copy_and_hash};
use crate::backup::error::{ConcurrentChange, Error};
use crate::bolt::{self, ReadAt, Reader, Retry, RetryPolicy};
use crate::durable::{IoError, Presence, open_file, presence};
use crate::raft::{Index, META_FILE, STATE_FILE};
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::state::entries::Entries;
use crate::state::snapshots::{Ignored, Snapshots, parse_snapshot_name};
use crate::state::{SALVAGE_FILE, StateDir, Store, snapshots};

/// A log that has not changed for this long belongs to a halted chain. The usual block times are at
/// most 2 s. On a slower chain, the next block may end a copy of the pages that has begun.
const MIN_IDLE_TIME: Duration = Duration::from_secs(3);

impl BackupWriter<'_> {
    /// Copies a running server. Returns the names of the databases that were rewritten entry by
    /// entry, so that their bytes differ from the originals.
    pub(super) fn copy_running_server(&mut self, dir: &StateDir) -> Result<Vec<String>, Error> {
        let id = dir.id();
        self.add_directory(dir.path(), id)?;
        let salvage_marker = dir.path().join(SALVAGE_FILE);
        if presence(&salvage_marker)? == Presence::File {
            self.add_file(&salvage_marker, &format!("{id}/{SALVAGE_FILE}"))?;
        }

        let earlier_snapshot_index = highest_snapshot_index(dir)?;
        let log_path = format!("{id}/{LOG_FILE}");
        let rewritten_log = self.copy_log(dir, &log_path)?;
        self.copy_pages(
            &dir.stable_path(),
            &format!("{id}/{STABLE_FILE}"),
            RetryPolicy::COPY_SMALL_FILE,
        )?;
        let snapshot_index = self.copy_snapshots(dir, &format!("{id}/{SNAPSHOTS_DIR}"))?;

        // A snapshot that the server has received is beyond the end of its log until the leader
        // appends the next entry. The copy is consistent if that snapshot is older than the copy.
        // The log is read last, so that a corrupt one is normally left to the verification.
        if let Some(index) = snapshot_index
            && earlier_snapshot_index.is_none_or(|earlier| index > earlier)
            && read_last_index(&self.staged_path(&log_path))?.is_none_or(|last| index > last)
        {
            return Err(changed_during_copy(ConcurrentChange::Snapshot { index }));
        }

        // Hashing comes last, so that the server has less time to take such a snapshot.
        let Some(log) = rewritten_log else {
            return Ok(Vec::new());
        };
        self.record_rewritten_log(dir, log, &log_path)?;
        Ok(vec![LOG_FILE.to_owned()])
    }

    /// Copies the pages of the log if the server does not commit in the meantime. Otherwise
    /// rewrites the log, and returns the new file, which is not in the manifest yet.
    fn copy_log(&mut self, dir: &StateDir, path: &str) -> Result<Option<RewrittenLog>, Error> {
        let source = dir.log_path();
        // If the log cannot be opened, `copy_pages` reports the reason.
        if !is_long_and_changing(&source).unwrap_or(false) {
            match self.copy_pages(&source, path, RetryPolicy::COPY) {
                Err(Error::Moving {
                    last: ConcurrentChange::Committed { .. },
                    ..
                }) => {}
                result => return result.map(|()| None),
            }
        }
        self.rewrite_log(dir, path).map(Some)
    }

    /// Copies the pages of a database, if it exists. If the server commits, the copy is abandoned
    /// at once, and repeated within `limits`.
    fn copy_pages(&mut self, source: &Path, path: &str, limits: RetryPolicy) -> Result<(), Error> {
        let mut attempts = Retry::new(limits);
        loop {
            // The owner and the mode must be those of the file that is read.
            let mut last_metadata = None;
            let attempt = attempts.next(|| {
                let file = open_file(source)?;
                last_metadata = Some(file.metadata()?);
                Ok(file)
            });
            let reader = match attempt {
                Ok(reader) => reader,
                Err(bolt::Error::Open(error))
                    if error.kind() == ErrorKind::NotFound
                        && presence(source)? == Presence::Absent =>
                {
                    return Ok(());
                }
                Err(error) => return Err(classify_open_error(source, error)),
            };
            let Some(metadata) = last_metadata else {
                continue;
            };

            let target = self.create_file(path, &metadata)?;
            let guarded = reader.until_commit();
            let pages = SequentialReader {
                source: guarded.source(),
                offset: 0,
            };
            let result = copy_and_hash(
                &mut pages.take(Store::from_reader(&reader).copied_len()),
                source,
                Some(&target),
                &self.staged_path(path),
                self.progress,
            );

            let is_write_error = matches!(result, Err(CopyError::Write(_)));
            if is_write_error || reader.is_current().map_err(bolt_error(source))? {
                self.record_file(path, &metadata, result?);
                return Ok(());
            }
            self.output.remove(Path::new(STAGED_DIR).join(path))?;
        }
    }

    /// Copies the finished snapshots, and returns the highest index that one of them covers.
    fn copy_snapshots(&mut self, dir: &StateDir, path: &str) -> Result<Option<Index>, Error> {
        let source = dir.snapshots_path();
        if presence(&source)? == Presence::Absent {
            return Ok(None);
        }
        self.add_directory(&source, path)?;

        // A listing is not atomic. If one snapshot replaces another meanwhile, both can be missed.
        let Snapshots { listed, ignored } = snapshots::list(&source)?;
        if listed.is_empty() && !snapshots::list(&source)?.listed.is_empty() {
            return Err(changed_during_copy(ConcurrentChange::Replaced));
        }

        // A snapshot that cannot be read now may be one that the server relies on.
        for (name, reason) in ignored {
            if let Ignored::Unreadable(error) = reason
                && parse_snapshot_name(&name).is_some()
                && presence(&error.path)? != Presence::Absent
            {
                return Err(IoError::new(
                    "reading",
                    &error.path,
                    io::Error::new(error.kind(), error.source.to_string()),
                )
                .into());
            }
        }

        for (position, snapshot) in listed.iter().enumerate() {
            let name = &snapshot.directory;
            // If a server is killed while it removes an older snapshot, that snapshot's meta.json can
            // remain until the next snapshot. Raft cannot load it, so it is not copied.
            if position > 0 && snapshots::lacks_state_file(&source.join(name)) {
                continue;
            }
            match self.copy_snapshot(&source.join(name), &format!("{path}/{name}")) {
                Ok(()) => {}
                // Raft retains only one snapshot, and removes the previous one.
                // (op-conductor consensus/raft.go NewFileSnapshotStore)
                Err(Error::Io(error)) if error.is_not_found() => {
                    return Err(changed_during_copy(ConcurrentChange::Removed {
                        name: name.clone(),
                    }));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(listed.iter().map(|snapshot| snapshot.index).max())
    }

    /// Copies the directory of one snapshot with its two files.
    fn copy_snapshot(&mut self, source: &Path, path: &str) -> Result<(), Error> {
        self.add_directory(source, path)?;
        for file in [META_FILE, STATE_FILE] {
            self.add_file(&source.join(file), &format!("{path}/{file}"))?;
        }
        Ok(())
    }
}

/// Reads a source from its start.
struct SequentialReader<R> {
    source: R,
    offset: u64,
}

impl<R: ReadAt> Read for SequentialReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.source.read_at(buffer, self.offset)?;
        self.offset += len as u64;
        Ok(len)
    }
}

/// Returns whether the database `log` is too long to be copied between two commits, and is
/// receiving commits. This waits for one until the file has been unchanged for [`MIN_IDLE_TIME`].
fn is_long_and_changing(log: &Path) -> Result<bool, bolt::Error> {
    let file = open_file(log).map_err(bolt::Error::Open)?;
    let reader = Reader::open(&file)?;
    if reader.file_len() <= RetryPolicy::COPY.long_len {
        return Ok(false);
    }
    let modified = file.metadata().and_then(|metadata| metadata.modified());
    let idle_time = modified.ok().and_then(|time| time.elapsed().ok());
    reader.wait_for_commit(MIN_IDLE_TIME.saturating_sub(idle_time.unwrap_or_default()))?;
    Ok(!reader.is_current()?)
}

/// Returns the highest index that a finished snapshot of the server covers.
fn highest_snapshot_index(dir: &StateDir) -> Result<Option<Index>, Error> {
    let listed = snapshots::list(&dir.snapshots_path())?.listed;
    Ok(listed.iter().map(|snapshot| snapshot.index).max())
}

/// Returns the last index in the database `log`, or `None` if it is missing or empty.
fn read_last_index(log: &Path) -> Result<Option<Index>, Error> {
    if presence(log)? == Presence::Absent {
        return Ok(None);
    }
    let bounds = Entries::open_file(log, Index(0))?.bounds()?;
    Ok(bounds.map(|(_, last)| last))
}

/// Converts an error from opening the database `source`. It is retryable if the server caused it.
fn classify_open_error(source: &Path, error: bolt::Error) -> Error {
    match error {
        bolt::Error::Open(error) => IoError::new("reading", source, error).into(),
        // The server is still initializing the database.
        bolt::Error::Empty | bolt::Error::NoMeta { .. } => {
            changed_during_copy(ConcurrentChange::Unfinished(error))
        }
        bolt::Error::Moving { attempts } => {
            changed_during_copy(ConcurrentChange::Committed { attempts })
        }
        error => bolt_error(source)(error),
    }
}
