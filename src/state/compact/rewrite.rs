//! One database, written anew and compared with the old one.

use std::fs::File;
use std::path::Path;

use super::{Error, metadata};
use crate::bolt::{self, BulkWriter, LeafElement, ReadAt, Reader};
use crate::durable::{IoError, Staging, open_file};
use crate::report::Progress;

/// Opens a database that has no damage.
pub(crate) fn open_sound(path: &Path) -> Result<Reader<File>, Error> {
    let fail = |source| Error::Bolt { path: path.to_owned(), source };
    let reader = Reader::open(open_file(path).map_err(IoError::when("opening", path))?).map_err(fail)?;
    let problems = reader.check().map_err(fail)?.problems;
    match problems.into_iter().find(|problem| !problem.kind.is_harmless()) {
        Some(problem) => Err(Error::Damaged { path: path.to_owned(), problem: Box::new(problem) }),
        None => Ok(reader),
    }
}

/// Rewrites a database and checks that the copy has the same content; returns the lengths before and after.
pub(super) fn rewrite(
    from: &Path,
    to: &Path,
    staging: &mut Staging,
    progress: &dyn Progress,
) -> Result<(u64, u64), Error> {
    let fail = |source| Error::Bolt { path: from.to_owned(), source };
    let reader = open_sound(from)?;
    let mut nested = None;
    let copy = copy_pairs(&reader, staging.create_file(to)?, progress, &mut |bucket, pair| {
        nested = nested.take().or_else(|| pair.is_bucket().then(|| String::from_utf8_lossy(bucket).into_owned()));
        nested.is_none()
    });
    if let Some(bucket) = nested {
        return Err(Error::Nested { path: from.to_owned(), bucket });
    }
    let written = copy.and_then(Reader::open).map_err(fail)?;
    let sound = written.check().map_err(fail)?.problems.is_empty();
    if !(sound && says_the_same(&reader, &written, progress).map_err(fail)?) {
        return Err(Error::Differs { path: from.to_owned() });
    }
    let lengths = (reader.file_len(), written.file_len());
    staging.copy_attributes(to, &metadata(from)?)?;
    Ok(lengths)
}

/// Packs all buckets into `file`, with the pairs that `keeps` wants of each.
pub(crate) fn copy_pairs<R: ReadAt>(
    reader: &Reader<R>,
    file: File,
    progress: &dyn Progress,
    keeps: &mut dyn FnMut(&[u8], LeafElement<'_>) -> bool,
) -> Result<File, bolt::Error> {
    let (mut writer, root) = (BulkWriter::new(file, reader.metas().page_size)?, reader.root());
    let mut names = root.cursor();
    while let Some(LeafElement { key: name, .. }) = names.next()? {
        let bucket = reader.needed(name)?;
        let (mut copy, mut cursor) = (writer.bucket(name, bucket.header().sequence)?, bucket.cursor());
        while let Some(pair) = cursor.next()? {
            if keeps(name, pair) {
                copy.push(pair.key, pair.value)?;
            }
            progress.advance(pair.value.len() as u64);
        }
        copy.finish()?;
    }
    writer.finish()
}

/// Whether both have the same buckets with the same sequences and pairs.
pub(super) fn says_the_same(a: &Reader<File>, b: &Reader<File>, progress: &dyn Progress) -> Result<bool, bolt::Error> {
    let (root_a, root_b) = (a.root(), b.root());
    let (mut names_a, mut names_b) = (root_a.cursor(), root_b.cursor());
    loop {
        let (name_a, name_b) = (names_a.next()?.map(|it| it.key.to_vec()), names_b.next()?.map(|it| it.key.to_vec()));
        let Some(name) = name_a.as_ref().filter(|_| name_a == name_b) else {
            return Ok(name_a == name_b);
        };
        let (Some(bucket_a), Some(bucket_b)) = (a.bucket(name)?, b.bucket(name)?) else { return Ok(false) };
        if bucket_a.header().sequence != bucket_b.header().sequence {
            return Ok(false);
        }
        let (mut pairs_a, mut pairs_b) = (bucket_a.cursor(), bucket_b.cursor());
        loop {
            let (a, b) = (pairs_a.next()?, pairs_b.next()?);
            if a != b {
                return Ok(false);
            }
            let Some(pair) = a else { break };
            progress.advance(pair.value.len() as u64);
        }
    }
}
