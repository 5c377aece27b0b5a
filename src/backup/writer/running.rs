//! Copies a running server without taking its lock.
//!
//! The order is the log, then the stable store, then the snapshots. Raft raises its term before it
//! appends an entry of that term, so the copied term is never older than the copied log. A snapshot
//! that appears during the copy must not be beyond the end of the copied log.
//! An inconsistent copy fails with [`Error::Moving`], and the caller tries again.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek};
use std::path::{Path, PathBuf};

use super::{BackupWriter, STAGED_DIR};
use crate::backup::NO_PROGRESS;
use crate::backup::copy::{copy_and_hash, hash_content};
use crate::backup::error::{ConcurrentChange, Error};
use crate::bolt::{self, BulkWriter, Retry, RetryPolicy};
use crate::durable::{IoError, Presence, open_file, presence};
use crate::raft::{CONF_BUCKET, Index, LOGS_BUCKET, META_FILE, STATE_FILE};
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::state::entries::{self, Entries};
use crate::state::snapshots::{Ignored, Snapshots, parse_snapshot_name};
use crate::state::{SALVAGE_FILE, StateDir, Store, read_committed, snapshots};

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

    /// Writes the entries of a log to a new database. The entries are read in chunks, each from a
    /// single committed state, so the server can keep committing.
    fn rewrite_log(&mut self, source: &Path, path: &str) -> Result<(), Error> {
        let metadata = source
            .metadata()
            .map_err(IoError::context("reading", source))?;
        let layout = read_log_layout(source)?;

        let target = self.create_file(path, &metadata)?;
        let mut writer = BulkWriter::new(target, layout.page_size).map_err(bolt_error(source))?;
        write_logs_bucket(&mut writer, source, layout.logs_sequence)?;
        if let Some(conf) = &layout.conf_bucket {
            write_conf_bucket(&mut writer, conf).map_err(bolt_error(source))?;
        }
        let mut target = writer.finish().map_err(bolt_error(source))?;

        let target_path = self.staged_path(path);
        target
            .rewind()
            .map_err(IoError::context("reading", &target_path))?;
        let digest = hash_content(&mut target, &target_path, NO_PROGRESS)?;
        self.record_file(path, &metadata, digest);
        Ok(())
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

/// Everything in a log database apart from the log entries.
struct LogLayout {
    page_size: usize,
    /// The sequence number of the `logs` bucket.
    logs_sequence: u64,
    /// The `conf` bucket, which a log store has too, although it keeps it empty.
    /// (raft-boltdb v2/bolt_store.go initialize)
    conf_bucket: Option<BucketContent>,
}

/// The sequence number and the key-value pairs of a bucket.
struct BucketContent {
    sequence: u64,
    pairs: Vec<(Vec<u8>, Vec<u8>)>,
}

/// Reads the layout of the log database `source` from a single committed state.
fn read_log_layout(source: &Path) -> Result<LogLayout, Error> {
    let layout = read_committed(source, |reader| {
        let logs_sequence = reader
            .bucket(LOGS_BUCKET)?
            .map_or(0, |bucket| bucket.header().sequence);
        let mut conf_bucket = None;
        if let Some(bucket) = reader.bucket(CONF_BUCKET)? {
            let mut cursor = bucket.cursor();
            let mut pairs = Vec::new();
            while let Some(pair) = cursor.next()? {
                pairs.push((pair.key.to_vec(), pair.value.to_vec()));
            }
            conf_bucket = Some(BucketContent {
                sequence: bucket.header().sequence,
                pairs,
            });
        }
        Ok(LogLayout {
            page_size: reader.metas().page_size,
            logs_sequence,
            conf_bucket,
        })
    })?;
    Ok(layout)
}

/// Streams all entries of the log `source` into a new `logs` bucket.
fn write_logs_bucket(
    writer: &mut BulkWriter<File>,
    source: &Path,
    sequence: u64,
) -> Result<(), Error> {
    let mut bucket = writer
        .bucket(LOGS_BUCKET, sequence)
        .map_err(bolt_error(source))?;
    let mut entries = Entries::open_file(source, Index(0))?;
    let mut previous_index: Option<Index> = None;

    while let Some((index, bytes)) = entries.next_bytes().map_err(classify_entries_error)? {
        // A gap has two possible causes. If the server has compacted entries that were not read
        // yet, the entry before the gap is gone too. If the log itself has a gap, because the
        // server installed a snapshot, that entry is still there.
        if let Some(previous) = previous_index
            && previous.0.checked_add(1) != Some(index.0)
            && !has_entry(source, previous)?
        {
            return Err(changed_during_copy(ConcurrentChange::Cut { index }));
        }
        bucket
            .push(&index.to_key(), bytes)
            .map_err(bolt_error(source))?;
        previous_index = Some(index);
    }
    bucket.finish().map_err(bolt_error(source))
}

fn write_conf_bucket(
    writer: &mut BulkWriter<File>,
    content: &BucketContent,
) -> Result<(), bolt::Error> {
    let mut bucket = writer.bucket(CONF_BUCKET, content.sequence)?;
    for (key, value) in &content.pairs {
        bucket.push(key, value)?;
    }
    bucket.finish()
}

/// Returns whether the database `log` currently has an entry at `index`.
fn has_entry(log: &Path, index: Index) -> Result<bool, Error> {
    let mut entries = Entries::open_file(log, index)?.with_small_first_chunk();
    Ok(entries
        .next_bytes()?
        .is_some_and(|(first_index, _)| first_index == index))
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

/// Converts an error from reading log entries. It is retryable if the server caused it.
fn classify_entries_error(error: entries::Error) -> Error {
    match error {
        entries::Error::Replaced { .. } | entries::Error::Moving { .. } => {
            changed_during_copy(ConcurrentChange::Entries(error))
        }
        error => error.into(),
    }
}

/// Returns a function for `map_err` that adds the database's path to a bolt error.
fn bolt_error(path: &Path) -> impl Fn(bolt::Error) -> Error {
    move |source| Error::Bolt {
        path: path.to_owned(),
        source,
    }
}

/// Returns the error that makes `retry_while_changing` retry. That method fills in the path and the
/// number of attempts when it gives up.
fn changed_during_copy(change: ConcurrentChange) -> Error {
    Error::Moving {
        path: PathBuf::new(),
        attempts: 1,
        last: change,
    }
}
