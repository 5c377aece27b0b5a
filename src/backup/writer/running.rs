//! Copies a running server without taking its lock.
//!
//! The order is the log, then the stable store, then the snapshots. Raft raises its term before it
//! appends an entry of that term, so the copied term is never older than the copied log. A snapshot
//! that appears during the copy must not be beyond the end of the copied log.
//! An inconsistent copy fails with [`Error::Moving`], and the caller tries again.

use std::io::{self, ErrorKind, Read};
use std::path::Path;

use super::{BackupWriter, STAGED_DIR, bolt_error, changed_during_copy};
use crate::backup::copy::copy_and_hash;
use crate::backup::error::{ConcurrentChange, Error};
use crate::bolt::{self, Retry, RetryPolicy};
use crate::durable::{IoError, Presence, open_file, presence};
use crate::raft::{Index, META_FILE, STATE_FILE};
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::state::entries::Entries;
use crate::state::snapshots::{Ignored, Snapshots, parse_snapshot_name};
use crate::state::{SALVAGE_FILE, StateDir, Store, snapshots};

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
        let mut rewritten = Vec::new();
        match self.copy_pages(&dir.log_path(), &log_path, RetryPolicy::COPY) {
            Ok(()) => {}
            // The server commits too often for a copy of all pages to succeed.
            Err(Error::Moving {
                last: ConcurrentChange::Committed { .. },
                ..
            }) => {
                self.rewrite_log(&dir.log_path(), &log_path)?;
                rewritten.push(LOG_FILE.to_owned());
            }
            Err(error) => return Err(error),
        }
        self.copy_pages(
            &dir.stable_path(),
            &format!("{id}/{STABLE_FILE}"),
            RetryPolicy::COPY_SMALL_FILE,
        )?;
        let snapshot_index = self.copy_snapshots(dir, &format!("{id}/{SNAPSHOTS_DIR}"))?;

        // A snapshot that the server has received is beyond the end of its log until the leader
        // appends the next entry. The copy is consistent if that snapshot is older than the copy.
        let last_log_index = read_last_index(&self.staged_path(&log_path))?;
        if let Some(index) = snapshot_index
            && last_log_index.is_none_or(|last| index > last)
            && earlier_snapshot_index.is_none_or(|earlier| index > earlier)
        {
            return Err(changed_during_copy(ConcurrentChange::Snapshot { index }));
        }
        Ok(rewritten)
    }

    /// Copies the pages of a database, if it exists. The copy is repeated, within `limits`, if the
    /// server may have overwritten pages while they were being read.
    fn copy_pages(&mut self, source: &Path, path: &str, limits: RetryPolicy) -> Result<(), Error> {
        let mut attempts = Retry::new(limits);
        loop {
            // The pages must be read from the same file as the reader's meta page.
            let mut last_opened = None;
            let attempt = attempts.next(|| {
                let file = open_file(source)?;
                last_opened = Some(file.try_clone()?);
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
            let Some(file) = last_opened else { continue };

            let metadata = file
                .metadata()
                .map_err(IoError::context("reading", source))?;
            let target = self.create_file(path, &metadata)?;
            // Without a limit, the copy would never catch up with a server that appends faster.
            let mut pages = file.take(Store::from_reader(&reader).copied_len());
            let digest = copy_and_hash(
                &mut pages,
                source,
                Some(&target),
                &self.staged_path(path),
                self.progress,
            )?;

            if reader.is_current().map_err(bolt_error(source))? {
                self.record_file(path, &metadata, digest);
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
