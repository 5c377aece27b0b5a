//! Copies the log of a running server entry by entry, if its pages change too often to be copied.

use std::fs::File;
use std::io::Seek;
use std::path::Path;

use super::{BackupWriter, bolt_error, changed_during_copy};
use crate::backup::NO_PROGRESS;
use crate::backup::copy::hash_content;
use crate::backup::error::{ConcurrentChange, Error};
use crate::bolt::{self, BulkWriter};
use crate::durable::IoError;
use crate::raft::{CONF_BUCKET, Index, LOGS_BUCKET};
use crate::state::entries::{self, Entries};
use crate::state::read_committed;

impl BackupWriter<'_> {
    /// Writes the entries of a log to a new database. The entries are read in chunks, each from a
    /// single committed state, so the server can keep committing.
    pub(super) fn rewrite_log(&mut self, source: &Path, path: &str) -> Result<(), Error> {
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

/// Converts an error from reading log entries. It is retryable if the server caused it.
fn classify_entries_error(error: entries::Error) -> Error {
    match error {
        entries::Error::Replaced { .. } | entries::Error::Moving { .. } => {
            changed_during_copy(ConcurrentChange::Entries(error))
        }
        error => error.into(),
    }
}
