//! Rewrites one database, and compares the copy with the original.

use std::fs::File;
use std::path::Path;

use super::{Error, read_metadata};
use crate::bolt::{self, BulkWriter, LeafElement, ReadAt, Reader};
use crate::durable::{IoError, Staging, open_file};
use crate::raft::{Index, LOGS_BUCKET};
use crate::report::Progress;
use crate::state::IntegrityScan;

/// The `last_index` that keeps every entry.
pub(crate) const KEEP_ALL: Index = Index(u64::MAX);

/// Opens a database whose entries up to `last_index` can be rewritten without losing anything.
/// Also returns the scan that shows this.
pub(crate) fn open_for_rewrite(
    path: &Path,
    snapshots_dir: &Path,
    last_index: Index,
) -> Result<(Reader<File>, IntegrityScan), Error> {
    let file = open_file(path).map_err(IoError::context("opening", path))?;
    let reader = Reader::open(file).map_err(bolt_error(path))?;
    let scan = IntegrityScan::new(&reader, &(Index(0)..=last_index)).map_err(bolt_error(path))?;
    scan.ensure_rewritable(path, snapshots_dir)?;
    Ok((reader, scan))
}

/// Returns a function for `map_err` that attaches `path` to a bolt error.
fn bolt_error(path: &Path) -> impl Fn(bolt::Error) -> Error {
    move |source| Error::Bolt {
        path: path.to_owned(),
        source,
    }
}

/// The lengths of a database file in bytes, before and after it was rewritten.
pub(super) struct FileLengths {
    pub(super) before: u64,
    pub(super) after: u64,
}

/// Writes a compact copy of the database `from` to the staged path `to`, and verifies the copy.
pub(super) fn rewrite(
    from: &Path,
    snapshots_dir: &Path,
    to: &Path,
    staging: &mut Staging,
    progress: &dyn Progress,
) -> Result<FileLengths, Error> {
    let (original, _) = open_for_rewrite(from, snapshots_dir, KEEP_ALL)?;
    // A nested bucket cannot be copied as a pair, so nothing is copied from the first one on. That
    // error takes precedence over any error of the copy.
    let mut parent_of_nested = None;
    let copy = copy_pairs(
        &original,
        staging.create_file(to)?,
        progress,
        &mut |bucket, pair| {
            if parent_of_nested.is_none() && pair.is_bucket() {
                parent_of_nested = Some(String::from_utf8_lossy(bucket).into_owned());
            }
            parent_of_nested.is_none()
        },
    );
    if let Some(bucket) = parent_of_nested {
        return Err(Error::Nested {
            path: from.to_owned(),
            bucket,
        });
    }
    let copy = copy.and_then(Reader::open).map_err(bolt_error(from))?;
    verify_copy(from, &original, &copy, KEEP_ALL, progress)?;
    staging.copy_attributes(to, &read_metadata(from)?)?;
    Ok(FileLengths {
        before: original.file_len(),
        after: copy.file_len(),
    })
}

/// Fails unless `copy` has valid pages and the content of the database at `path`, without the
/// entries after `last_index`.
pub(crate) fn verify_copy(
    path: &Path,
    original: &Reader<File>,
    copy: &Reader<File>,
    last_index: Index,
    progress: &dyn Progress,
) -> Result<(), Error> {
    let has_valid_pages = copy.check().map_err(bolt_error(path))?.problems.is_empty();
    if has_valid_pages
        && contents_equal(original, copy, last_index, progress).map_err(bolt_error(path))?
    {
        return Ok(());
    }
    Err(Error::Differs {
        path: path.to_owned(),
    })
}

/// Returns the index of a pair if it is a log entry after `last_index`.
pub(crate) fn index_after(bucket: &[u8], key: &[u8], last_index: Index) -> Option<Index> {
    Index::from_key(key)
        .ok()
        .filter(|index| bucket == LOGS_BUCKET && *index > last_index)
}

/// Writes all buckets of `reader` to `file` on full pages, with the pairs that `should_keep`
/// accepts. `should_keep` receives the bucket name and the pair.
pub(crate) fn copy_pairs<R: ReadAt>(
    reader: &Reader<R>,
    file: File,
    progress: &dyn Progress,
    should_keep: &mut dyn FnMut(&[u8], LeafElement<'_>) -> bool,
) -> Result<File, bolt::Error> {
    let mut writer = BulkWriter::new(file, reader.metas().page_size)?;
    let root = reader.root();
    let mut names = root.cursor();
    while let Some(LeafElement { key: name, .. }) = names.next()? {
        let bucket = reader.require_bucket(name)?;
        let mut copy = writer.bucket(name, bucket.header().sequence)?;
        let mut cursor = bucket.cursor();
        while let Some(pair) = cursor.next()? {
            if should_keep(name, pair) {
                copy.push(pair.key, pair.value)?;
            }
            progress.advance(pair.value.len() as u64);
        }
        copy.finish()?;
    }
    writer.finish()
}

/// Returns whether `copy` has the buckets, sequences and pairs of `original`, without the entries
/// after `last_index`.
pub(super) fn contents_equal(
    original: &Reader<File>,
    copy: &Reader<File>,
    last_index: Index,
    progress: &dyn Progress,
) -> Result<bool, bolt::Error> {
    let names = bucket_names(original)?;
    if names != bucket_names(copy)? {
        return Ok(false);
    }
    for name in &names {
        let original_bucket = original.require_bucket(name)?;
        let copied_bucket = copy.require_bucket(name)?;
        if original_bucket.header().sequence != copied_bucket.header().sequence {
            return Ok(false);
        }
        let mut original_pairs = original_bucket.cursor();
        let mut copied_pairs = copied_bucket.cursor();
        while let Some(pair) = original_pairs.next()? {
            if index_after(name, pair.key, last_index).is_none()
                && copied_pairs.next()? != Some(pair)
            {
                return Ok(false);
            }
            progress.advance(pair.value.len() as u64);
        }
        if copied_pairs.next()?.is_some() {
            return Ok(false);
        }
    }
    Ok(true)
}

fn bucket_names(reader: &Reader<File>) -> Result<Vec<Vec<u8>>, bolt::Error> {
    let root = reader.root();
    let mut cursor = root.cursor();
    let mut names = Vec::new();
    while let Some(element) = cursor.next()? {
        names.push(element.key.to_vec());
    }
    Ok(names)
}
