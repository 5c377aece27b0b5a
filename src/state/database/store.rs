//! Reads one bolt database of a server within a single transaction, and reports its corruption as
//! findings.

use std::fs::File;
use std::io;
use std::path::Path;

use serde::Serialize;

use crate::bolt::{
    self, LeafContent, LiveSource, Metas, PageCounts, PageId, ReadAt, Reader, Retry, RetryPolicy,
    TxId,
};
use crate::durable::{IoError, open_file};
use crate::raft::{CONF_BUCKET, LOGS_BUCKET};
use crate::report::{Finding, FindingId, Severity};
use crate::state::corruption::{REJOIN_HINT, corruption_finding};
use crate::state::{Error, Validity};

/// The largest unused tail that is attributed to bbolt, which grows a file by at most 16 MiB more
/// than it needs. (bbolt db.go grow, `DefaultAllocSize`)
const MAX_PREALLOCATED_LEN: u64 = 32 << 20;

/// The root page of a new file, which follows two meta pages and the freelist. (bbolt db.go init)
const NEW_FILE_ROOT: PageId = PageId(3);

/// The first unallocated page of a new file.
const NEW_FILE_HIGH_WATER: PageId = PageId(4);

/// A reader of a database that a running server may be writing to.
pub(crate) type Database = Reader<LiveSource<File>>;

/// How thoroughly a server's state is checked while it is read. Each level includes the previous
/// one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckLevel {
    /// Reads the log, the term and vote, and the list of snapshots.
    Content,
    /// Also checks every page of both databases, and the snapshot files.
    Pages,
    /// Also checks the block hash of every payload.
    Structure,
}

/// The way in which a database was last written, as far as its meta pages show it.
///
/// boltdb, all versions of bbolt and this tool's transactions write the same bytes for the same
/// calls, so raft-boltdb v1 and v2 cannot be distinguished.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum PageWriter {
    /// raft-boltdb or `generate` has committed transactions.
    Transactions,
    /// `compact`, `log import` or `restore` wrote all pages in one pass, and nothing was written
    /// since.
    Packed,
    /// bolt created the file, and no transaction was committed.
    Created,
}

impl PageWriter {
    /// Identifies the writer, or returns `None` if a meta page is corrupt.
    fn from_metas(metas: &Metas) -> Option<PageWriter> {
        let [Ok(first), Ok(second)] = metas.slots else {
            return None;
        };
        // A file starts with these two transaction ids, and each commit overwrites one of them.
        if first.txid != TxId(0) || second.txid != TxId(1) {
            return Some(PageWriter::Transactions);
        }
        if first.high_water == NEW_FILE_HIGH_WATER && first.root.root == NEW_FILE_ROOT {
            Some(PageWriter::Created)
        } else {
            Some(PageWriter::Packed)
        }
    }
}

/// File-level facts about one bolt database of a server.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Store {
    /// The file length in bytes, or `None` if the file does not exist.
    pub file_len: Option<u64>,
    /// The page size in bytes, or 0 if it could not be read.
    pub page_size: usize,
    /// The id of the last committed transaction.
    pub txid: TxId,
    /// The number of pages that were ever allocated.
    pub page_count: u64,
    /// The number of pages in the freelist, or `None` if it could not be read.
    pub free_pages: Option<u64>,
    /// The way in which the file was last written, if that can be determined.
    pub writer: Option<PageWriter>,
    /// The number of pages of each type. All counts are zero with [`CheckLevel::Content`].
    pub pages: PageCounts,
}

impl Store {
    /// Reads the facts about the database at `path` without checking its pages. The server may be
    /// running.
    ///
    /// # Errors
    /// Fails if the file is not a database or cannot be read.
    pub fn read(path: &Path) -> Result<Store, Error> {
        read_committed(path, |reader| Ok(Store::from_reader(reader)))
    }

    /// Takes the facts from the meta pages and the freelist, and leaves [`Store::pages`] empty.
    pub(crate) fn from_reader<R: ReadAt>(reader: &Reader<R>) -> Store {
        Store {
            file_len: Some(reader.file_len()),
            page_size: reader.metas().page_size,
            txid: reader.meta().txid,
            page_count: reader.meta().high_water.0,
            free_pages: reader.free_page_count(),
            writer: PageWriter::from_metas(reader.metas()),
            pages: PageCounts::default(),
        }
    }

    /// Returns the total length of the pages that are in use.
    pub(crate) fn used_len(&self) -> u64 {
        let used_pages = self
            .page_count
            .saturating_sub(self.free_pages.unwrap_or_default());
        used_pages.saturating_mul(self.page_size as u64)
    }

    /// Returns the number of bytes that a copy of the file needs.
    ///
    /// That is the file length, unless the unused tail is longer than bbolt can have made it. Such
    /// a tail is a hole or was added by another program, and is not copied.
    pub(crate) fn copied_len(&self) -> u64 {
        let file_len = self.file_len.unwrap_or_default();
        if file_len > self.allocated_len().saturating_add(MAX_PREALLOCATED_LEN) {
            self.allocated_len()
        } else {
            file_len
        }
    }

    /// Returns the total length of all pages, including free ones.
    fn allocated_len(&self) -> u64 {
        self.page_count.saturating_mul(self.page_size as u64)
    }

    pub(super) fn is_truncated(&self) -> bool {
        self.file_len.is_some_and(|len| len < self.allocated_len())
    }
}

/// Calls `read` on the database at `path`, and repeats the call if a running server commits in the
/// meantime. `read` should access only a few pages.
///
/// # Errors
/// Fails if the file is not a database, if it changes during every attempt, or if `read` fails
/// although the file did not change.
pub(crate) fn read_committed<T>(
    path: &Path,
    mut read: impl FnMut(&Database) -> Result<T, bolt::Error>,
) -> Result<T, Error> {
    bolt::read_committed(
        RetryPolicy::READ,
        || open_file(path),
        |reader, _| read(reader),
    )
    .map_err(|error| Error::from_live_read(path, error))
}

/// An event that [`read_store`] passes to its callback.
pub(super) enum ReadEvent<'a> {
    /// The next key and value of the bucket.
    Pair { key: &'a [u8], value: &'a [u8] },
    /// The database changed during the read, so all pairs are delivered again.
    Restart,
}

/// The facts and the findings about one database.
#[derive(Debug, Default)]
pub(crate) struct CheckedStore {
    pub(crate) store: Store,
    pub(crate) findings: Vec<Finding>,
}

impl CheckedStore {
    pub(in crate::state) fn new(mut store: Store, defects: StoreDefects) -> CheckedStore {
        store.pages = defects.check.pages;
        let mut findings = defects.shadowed_buckets;
        findings.extend(page_findings(&defects.check));
        // An error from the other checks is more specific than a missing or unreadable bucket.
        if Validity::new(&findings).passes() {
            findings.extend(defects.bucket_failure);
        }
        CheckedStore { store, findings }
    }
}

/// What a read of one database has found so far.
#[derive(Debug, Default)]
pub(crate) struct StoreDefects {
    shadowed_buckets: Vec<Finding>,
    pub(crate) check: bolt::Check,
    /// The finding for a bucket that is missing, or cannot be read to its end.
    bucket_failure: Option<Finding>,
}

/// The result of opening a database.
pub(super) enum OpenedStore {
    Readable(Database),
    /// The file is missing or is no database, so its check is already complete.
    Unreadable(CheckedStore),
}

/// A callback that receives a key and its value.
type PairVisitor<'a> = &'a mut dyn FnMut(&[u8], &[u8]);

/// Passes all pairs of `bucket` to `on_event`, and checks the small database at `path` to the given
/// `level`. A missing file is treated as empty.
pub(super) fn read_store(
    path: &Path,
    level: CheckLevel,
    bucket: &[u8],
    mut on_event: impl FnMut(ReadEvent<'_>),
) -> Result<CheckedStore, Error> {
    let mut attempts = Retry::new(RetryPolicy::READ);
    loop {
        let reader = match open_store(path, &mut attempts)? {
            OpenedStore::Readable(reader) => reader,
            OpenedStore::Unreadable(checked) => return Ok(checked),
        };
        if attempts.retry_count() > 0 {
            on_event(ReadEvent::Restart);
        }

        let store = Store::from_reader(&reader);
        let mut defects = StoreDefects::default();
        read_bucket(&reader, level, bucket, &mut defects, &mut |key, value| {
            on_event(ReadEvent::Pair { key, value });
        })
        .map_err(Error::bolt(path))?;
        if reader.is_current().map_err(Error::bolt(path))? {
            return Ok(CheckedStore::new(store, defects));
        }
    }
}

/// Opens the database at `path` for the next of the `attempts`.
pub(super) fn open_store(path: &Path, attempts: &mut Retry) -> Result<OpenedStore, Error> {
    match attempts.next(|| open_file(path)) {
        Ok(reader) => Ok(OpenedStore::Readable(reader)),
        Err(bolt::Error::Open(error)) if error.kind() == io::ErrorKind::NotFound => {
            Ok(OpenedStore::Unreadable(CheckedStore::default()))
        }
        // A retry cannot help, because a commit of bbolt never invalidates both meta pages.
        Err(bolt::Error::Empty | bolt::Error::NoMeta { .. }) => {
            check_without_meta(path).map(OpenedStore::Unreadable)
        }
        Err(error) => Err(Error::from_live_read(path, error)),
    }
}

/// Checks the pages of the log store at `path` within one version, without reading the data of
/// large entries. Returns `None` if a running server commits during every attempt.
pub(crate) fn check_log_pages(
    path: &Path,
    level: CheckLevel,
) -> Result<Option<CheckedStore>, bolt::Error> {
    read_between_commits(path, |reader| {
        let mut defects = StoreDefects::default();
        check_pages(
            reader,
            level,
            LeafContent::Keys,
            LOGS_BUCKET,
            &mut defects,
            &mut |_, _| {},
        )?;
        Ok(CheckedStore::new(Store::from_reader(reader), defects))
    })
}

/// Repeats `walk`, which visits every page of the database at `path`, until it fits between two
/// commits. Returns `None` if it never does.
pub(super) fn read_between_commits<T>(
    path: &Path,
    mut walk: impl FnMut(&Reader<&dyn ReadAt>) -> Result<T, bolt::Error>,
) -> Result<Option<T>, bolt::Error> {
    let result = bolt::read_committed(
        RetryPolicy::READ,
        || open_file(path),
        |reader, retry_count| {
            // The first attempt continues after a commit, because it brings the pages into the
            // page cache for the others.
            if retry_count == 0 {
                walk(&reader.with_source(reader.source()))
            } else {
                walk(&reader.with_source(reader.until_commit().source()))
            }
        },
    );
    match result {
        Err(bolt::Error::Moving { .. }) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns the length and the findings of a file that has no valid meta page.
fn check_without_meta(path: &Path) -> Result<CheckedStore, Error> {
    let file = open_file(path).map_err(IoError::context("opening", path))?;
    let metadata = file
        .metadata()
        .map_err(IoError::context("inspecting", path))?;
    let check = bolt::check(file).map_err(Error::bolt(path))?;
    let store = Store {
        file_len: Some(metadata.len()),
        ..Store::default()
    };
    Ok(CheckedStore {
        store,
        findings: page_findings(&check),
    })
}

/// Makes one attempt to visit all pairs of `bucket` and to check the database.
pub(super) fn read_bucket<R: ReadAt>(
    reader: &Reader<R>,
    level: CheckLevel,
    bucket: &[u8],
    defects: &mut StoreDefects,
    visit: PairVisitor<'_>,
) -> Result<(), bolt::Error> {
    if level != CheckLevel::Content {
        return check_pages(reader, level, LeafContent::Pairs, bucket, defects, visit);
    }
    if let Err(error) = visit_pairs(reader, bucket, visit) {
        defects.bucket_failure = Some(bucket_failure(error)?);
    }
    // Truncation is reported at every level, because the meta page alone reveals it.
    if Store::from_reader(reader).is_truncated() {
        defects.check = bolt::Check {
            pages: PageCounts::default(),
            ..reader.check()?
        };
    }
    Ok(())
}

/// Checks all pages, and visits the given `content` of `bucket` on the way.
fn check_pages<R: ReadAt>(
    reader: &Reader<R>,
    level: CheckLevel,
    content: LeafContent,
    bucket: &[u8],
    defects: &mut StoreDefects,
    visit: PairVisitor<'_>,
) -> Result<(), bolt::Error> {
    if level == CheckLevel::Structure {
        defects.shadowed_buckets = check_bucket_names(reader);
    }
    let has_bucket = reader.check_into(&mut defects.check, content, bucket, visit)?;
    if !has_bucket {
        defects.bucket_failure = Some(missing_bucket(bucket));
    }
    Ok(())
}

/// Converts the `error` that ended the read of a bucket to a finding. An I/O error says nothing
/// about the database, and is returned as it is.
pub(crate) fn bucket_failure(error: bolt::Error) -> Result<Finding, bolt::Error> {
    match error {
        bolt::Error::NoBucket { name } => Ok(missing_bucket(&name)),
        bolt::Error::Io { .. } => Err(error),
        error => {
            let message = format!(
                "the bucket cannot be read completely ({error}), so Raft panics when it needs the \
                 unreadable part"
            );
            Ok(Finding::error(FindingId::BucketUnreadable, message))
        }
    }
}

fn visit_pairs<R: ReadAt>(
    reader: &Reader<R>,
    bucket: &[u8],
    visit: PairVisitor<'_>,
) -> Result<(), bolt::Error> {
    let bucket = reader.require_bucket(bucket)?;
    let mut cursor = bucket.cursor();
    while let Some(pair) = cursor.next()? {
        visit(pair.key, pair.value);
    }
    Ok(())
}

/// Reports plain values that have the name of one of raft-boltdb's two buckets. raft-boltdb creates
/// both buckets in either file. (raft-boltdb bolt_store.go initialize)
fn check_bucket_names<R: ReadAt>(reader: &Reader<R>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for name in [LOGS_BUCKET, CONF_BUCKET] {
        if matches!(reader.bucket(name), Err(bolt::Error::Incompatible { .. })) {
            let name = String::from_utf8_lossy(name);
            let message = format!(
                "the key {name:?} is a plain value instead of a bucket, so raft-boltdb refuses to \
                 open the file"
            );
            findings.push(Finding::error(FindingId::KeyShadowsBucket, message));
        }
    }
    findings
}

fn missing_bucket(name: &[u8]) -> Finding {
    let name = String::from_utf8_lossy(name);
    let message = format!(
        "this bolt file has no bucket {name:?}, so op-conductor would treat it as empty and the \
         server would lose its stored state"
    );
    Finding::error(FindingId::NotARaftStore, message)
        .hint("check whether the file belongs to another program")
}

/// Converts the problems of a page check to findings. The first error carries the advice.
fn page_findings(check: &bolt::Check) -> Vec<Finding> {
    let mut findings = Vec::new();
    for problem in &check.problems {
        let severity = if problem.kind.is_harmless() {
            Severity::Warning
        } else {
            Severity::Error
        };
        findings.push(corruption_finding(problem, severity));
    }
    if let Some(first_error) = findings
        .iter_mut()
        .find(|finding| finding.severity == Severity::Error)
    {
        first_error.hint = Some(REJOIN_HINT.to_owned());
    }

    if check.omitted > 0 {
        // Each omitted problem is of a kind that was kept, so none is worse than these.
        let severity = findings
            .iter()
            .map(|finding| finding.severity)
            .max()
            .unwrap_or(Severity::Error);
        let message = format!("{} more problems in this file are not shown", check.omitted);
        findings.push(Finding::with_severity(
            FindingId::FindingsOmitted,
            severity,
            message,
        ));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::{BulkWriter, Db, ProblemKind};

    /// Returns the copied length of a file that has 16 pages of 4 KiB.
    fn copied_len(file_len: u64) -> u64 {
        let store = Store {
            page_size: 4096,
            page_count: 16,
            file_len: Some(file_len),
            ..Store::default()
        };
        store.copied_len()
    }

    #[test]
    fn copy_omits_a_tail_that_bbolt_cannot_have_allocated() {
        assert_eq!(copied_len(16 * 4096), 16 * 4096);
        assert_eq!(copied_len(16 << 20), 16 << 20);
        assert_eq!(copied_len(8 << 40), 16 * 4096);
    }

    #[test]
    fn used_len_excludes_free_pages() {
        let mut store = Store {
            page_size: 4096,
            page_count: 10,
            free_pages: Some(4),
            ..Store::default()
        };
        assert_eq!(store.used_len(), 6 * 4096);
        store.free_pages = None;
        assert_eq!(store.used_len(), 10 * 4096);
    }

    #[test]
    fn only_the_first_error_has_a_hint() {
        let harmless = ProblemKind::FreelistOrder {
            previous: PageId(7),
            next: PageId(5),
        };
        let mut check = bolt::Check::default();
        for kind in [harmless, ProblemKind::Cycle, ProblemKind::Cycle] {
            check.problems.push(bolt::Problem {
                kind,
                page: None,
                path: Vec::new(),
                offset: None,
            });
        }
        let has_hint: Vec<bool> = page_findings(&check)
            .iter()
            .map(|finding| finding.hint.is_some())
            .collect();
        assert_eq!(has_hint, [false, true, false]);
    }

    #[test]
    fn omitted_problems_are_reported_in_one_finding() {
        let mut check = bolt::Check::default();
        assert!(page_findings(&check).is_empty());
        check.omitted = 5;
        let ids: Vec<_> = page_findings(&check)
            .iter()
            .map(|finding| finding.id)
            .collect();
        assert_eq!(ids, ["REPORT-001"]);
    }

    fn is_reported_as_truncated(bytes: &[u8]) -> bool {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft-log.db");
        std::fs::write(&path, bytes).unwrap();
        let CheckedStore { findings, .. } =
            read_store(&path, CheckLevel::Content, LOGS_BUCKET, |_| {}).unwrap();
        findings.iter().any(|finding| finding.id == "BOLT-006")
    }

    #[test]
    fn truncation_is_detected_at_the_lowest_check_level() {
        let bytes = Db::create(Vec::new(), 4096).unwrap().into_storage();
        assert!(!is_reported_as_truncated(&bytes));
        assert!(is_reported_as_truncated(&bytes[..3 * 4096]));
    }

    fn page_writer(file: &[u8]) -> Option<PageWriter> {
        PageWriter::from_metas(Reader::open(file).unwrap().metas())
    }

    #[test]
    fn meta_pages_identify_the_writer() {
        let created = Db::create(Vec::new(), 4096).unwrap().into_storage();
        assert_eq!(page_writer(&created), Some(PageWriter::Created));

        let with_corrupt_meta = [&created[..4096], &[0; 4096], &created[8192..]].concat();
        assert_eq!(page_writer(&with_corrupt_meta), None);

        // A packed file without entries has as many pages as a new file, but in another order.
        let mut packed = BulkWriter::new(Vec::new(), 4096).unwrap();
        packed.bucket(LOGS_BUCKET, 0).unwrap().finish().unwrap();
        assert_eq!(
            page_writer(&packed.finish().unwrap()),
            Some(PageWriter::Packed)
        );

        let mut used = Db::open(created).unwrap();
        used.begin().unwrap().commit().unwrap();
        assert_eq!(
            page_writer(&used.into_storage()),
            Some(PageWriter::Transactions)
        );
    }
}
