//! Copies the log of a running server entry by entry, if its pages change too often to be copied.

use std::fs::{File, Metadata};
use std::io::Seek;
use std::path::Path;

use super::{BackupWriter, bolt_error, changed_during_copy};
use crate::backup::copy::hash_content;
use crate::backup::error::{ConcurrentChange, Error};
use crate::bolt::{self, BulkWriter};
use crate::durable::IoError;
use crate::raft::{CONF_BUCKET, Index, LOG_FILE, LOGS_BUCKET};
use crate::report::{Finding, FindingId, Progress, Severity};
use crate::state::entries::{self, Entries};
use crate::state::{self, CheckLevel, StateDir, bucket_failure, check_log_pages, read_committed};

/// A new database with the entries of a running server's log.
pub(super) struct RewrittenLog {
    file: File,
    original: Metadata,
}

impl BackupWriter<'_> {
    /// Writes the entries of a log to a new database. The entries are read in chunks, each from a
    /// single committed state, so the server can keep committing.
    ///
    /// # Errors
    /// Fails with [`Error::NotSound`] if corruption keeps entries from being read. Any other
    /// corruption does not prevent the copy, from which the server can then be restored.
    pub(super) fn rewrite_log(
        &mut self,
        dir: &StateDir,
        path: &str,
    ) -> Result<RewrittenLog, Error> {
        let source = dir.log_path();
        let original = source
            .metadata()
            .map_err(IoError::context("reading", &source))?;
        let target = self.create_file(path, &original)?;
        match write_database(&source, target, self.progress) {
            Ok(file) => Ok(RewrittenLog { file, original }),
            Err(error) => Err(diagnose_failure(dir, error)),
        }
    }

    /// Hashes the rewritten `log` of `dir`, and adds it to the manifest. Also checks the pages of
    /// the original, about which the verification of the copy shows nothing.
    pub(super) fn record_rewritten_log(
        &mut self,
        dir: &StateDir,
        mut log: RewrittenLog,
        path: &str,
    ) -> Result<(), Error> {
        self.progress.begin_phase("checking pages");
        if let Some(error) = find_page_errors(dir)?.first() {
            self.source_findings.push(original_is_corrupt(error));
        }

        let target_path = self.staged_path(path);
        log.file
            .rewind()
            .map_err(IoError::context("reading", &target_path))?;
        self.progress.begin_phase("computing checksums");
        self.progress
            .expect(log.file.metadata().map_or(0, |metadata| metadata.len()));
        let digest = hash_content(&mut log.file, &target_path, self.progress)?;
        self.record_file(path, &log.original, digest);
        Ok(())
    }
}

/// Writes the buckets of the log `source` to the empty file `target`, and returns that file.
fn write_database(source: &Path, target: File, progress: &dyn Progress) -> Result<File, Error> {
    let layout = read_log_layout(source)?;
    let mut writer = BulkWriter::new(target, layout.page_size).map_err(bolt_error(source))?;
    write_logs_bucket(&mut writer, source, layout.logs_sequence, progress)?;
    if let Some(conf) = &layout.conf_bucket {
        write_conf_bucket(&mut writer, conf).map_err(bolt_error(source))?;
    }
    writer.finish().map_err(bolt_error(source))
}

/// Returns the errors in the pages of the log of `dir`, or none if the server is too busy for them
/// to be checked.
fn find_page_errors(dir: &StateDir) -> Result<Vec<Finding>, Error> {
    let path = dir.log_path();
    let checked = check_log_pages(&path, CheckLevel::Structure).map_err(bolt_error(&path))?;
    let findings = checked.unwrap_or_default().findings.into_iter();
    Ok(findings
        .filter(|finding| finding.severity == Severity::Error)
        .map(|finding| finding.in_file(LOG_FILE).in_node(dir.id()))
        .collect())
}

/// Returns the refusal that a stopped server gets, if corruption has caused the `error` with which
/// rewriting the log of `dir` failed. Otherwise returns that error.
fn diagnose_failure(dir: &StateDir, error: Error) -> Error {
    let unreadable = match error {
        Error::Bolt { path, source }
        | Error::Read(state::Error::Bolt { path, source })
        | Error::Entries(entries::Error::Bolt { path, source }) => match bucket_failure(source) {
            Ok(finding) => finding.in_file(LOG_FILE).in_node(dir.id()),
            Err(source) => return Error::Bolt { path, source },
        },
        error => return error,
    };
    let mut findings = find_page_errors(dir).unwrap_or_default();
    if findings.is_empty() {
        findings.push(unreadable);
    }
    Error::NotSound { findings }
}

/// Returns the warning for the `error` in the pages of a log that was rewritten.
fn original_is_corrupt(error: &Finding) -> Finding {
    let message = format!(
        "the server's own log is corrupt, and only its readable entries were copied \
         ({}: {})",
        error.id, error.message
    );
    let mut warning = Finding::warning(FindingId::BackupSourceCorrupt, message)
        .hint("keep this backup, and run `verify` on the server for the repair");
    warning.place = error.place.clone();
    warning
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
    progress: &dyn Progress,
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
            && is_compacted(source, previous)?
        {
            return Err(changed_during_copy(ConcurrentChange::Cut { index }));
        }
        bucket
            .push(&index.to_key(), bytes)
            .map_err(bolt_error(source))?;
        progress.advance(bytes.len() as u64);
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

/// Returns whether the database `log` now starts after `index`.
fn is_compacted(log: &Path, index: Index) -> Result<bool, Error> {
    let entries = Entries::open_file(log, index)?;
    let bounds = entries.bounds().map_err(classify_entries_error)?;
    Ok(bounds.is_none_or(|(first, _)| first > index))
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
