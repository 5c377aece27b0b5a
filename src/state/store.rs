//! One database of a server: its pairs read within one committed state, and its problems as
//! findings.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;

use serde::Serialize;

use super::Error;
use super::corruption::{ADD_AGAIN, damage_finding};
use super::dir::STABLE_FILE;
use crate::bolt::{
    self, Attempts, BulkWriter, Limits, LiveSource, Metas, PageCounts, PageId, ReadAt, Reader, TxId,
};
use crate::durable::{IoError, open_file};
use crate::raft::{
    CONF_BUCKET, CURRENT_TERM, LAST_VOTE_CAND, LAST_VOTE_TERM, LOGS_BUCKET, StableState, Term,
};
use crate::report::{Finding, FindingId, Findings, Severity};

/// Depth of a look at a server's state; each includes the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// The node's state.
    Content,
    /// And whether every page of both files is as it should be.
    Pages,
    /// And whether every payload has the hash it claims.
    Structure,
}

/// Way in which the pages of a database were written, as far as they show it. boltdb, every bbolt
/// and this tool's transactions write the same bytes for the same calls, so raft-boltdb v1 and v2
/// can't be told apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum PageWriter {
    /// Transactions: raft-boltdb, or `generate`.
    Transactions,
    /// This tool, all pages in order (`compact`, `log import`, `restore`), and nobody since.
    Packed,
    /// bolt made the file, and no transaction was committed.
    Created,
}

impl PageWriter {
    /// None when one of the metas is damaged.
    fn of(metas: &Metas) -> Option<PageWriter> {
        let [Ok(first), Ok(second)] = metas.slots else {
            return None;
        };
        if (first.txid, second.txid) != (TxId(0), TxId(1)) {
            return Some(PageWriter::Transactions);
        }
        // bbolt db.go init
        let is_new = first.high_water == PageId(4) && first.root.root == PageId(3);
        Some(if is_new {
            PageWriter::Created
        } else {
            PageWriter::Packed
        })
    }
}

/// One bolt file of a server.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Store {
    /// Bytes of the file; none when there is no file.
    pub file_len: Option<u64>,
    /// Bytes of a page; 0 when it could not be read.
    pub page_size: usize,
    /// The transaction that was committed last.
    pub txid: TxId,
    /// Pages that were ever used.
    pub page_count: u64,
    /// Pages in the freelist; none when it could not be read.
    pub free_pages: Option<u64>,
    /// Way in which it was written last; none when that can't be determined.
    pub writer: Option<PageWriter>,
    /// Counts of its pages; all zero with [`Depth::Content`].
    pub pages: PageCounts,
}

type Pair<'a> = &'a mut dyn FnMut(&[u8], &[u8]);

/// Calls `each` for the pairs of a bucket; returns what stopped it, when the file is damaged there.
fn each_pair(
    reader: &Database,
    bucket: &[u8],
    each: Pair<'_>,
) -> Result<Option<Finding>, bolt::Error> {
    match walk(reader, bucket, each) {
        Ok(()) => Ok(None),
        Err(bolt::Error::NoBucket { name }) => Ok(Some(no_bucket(&name))),
        Err(error @ bolt::Error::Io { .. }) => Err(error),
        Err(error) => {
            let message = format!(
                "the bucket cannot be read completely ({error}), so Raft panics when it needs the unreadable part"
            );
            Ok(Some(Finding::error(FindingId::BucketUnreadable, message)))
        }
    }
}

/// Keys that have the name of one of raft-boltdb's two buckets and are not buckets. It makes both
/// in either file. (raft-boltdb bolt_store.go initialize)
fn no_buckets(reader: &Database) -> Vec<Finding> {
    let is_none =
        |name: &&[u8]| matches!(reader.bucket(name), Err(bolt::Error::Incompatible { .. }));
    let finding = |name: &[u8]| {
        let name = String::from_utf8_lossy(name);
        let message = format!(
            "the key {name:?} is a plain value instead of a bucket, so raft-boltdb refuses to open the file"
        );
        Finding::error(FindingId::KeyShadowsBucket, message)
    };
    [LOGS_BUCKET, CONF_BUCKET]
        .iter()
        .filter(|name| is_none(name))
        .map(|name| finding(name))
        .collect()
}

fn no_bucket(name: &[u8]) -> Finding {
    let name = String::from_utf8_lossy(name);
    let message = format!(
        "this bolt file has no bucket {name:?}, so op-conductor would treat it as empty and the server would lose its stored state"
    );
    Finding::error(FindingId::NotARaftStore, message)
        .hint("check whether the file belongs to another program")
}

fn walk(reader: &Database, bucket: &[u8], each: Pair<'_>) -> Result<(), bolt::Error> {
    let bucket = reader.needed(bucket)?;
    let mut cursor = bucket.cursor();
    while let Some(entry) = cursor.next()? {
        each(entry.key, entry.value);
    }
    Ok(())
}

/// Reads a bucket of the database `path`, and checks the rest of it. When it changed during that,
/// `each` gets [`None`], and all pairs come again.
pub(super) fn read_store(
    path: &Path,
    depth: Depth,
    bucket: &[u8],
    mut each: impl FnMut(Option<(&[u8], &[u8])>),
) -> Result<(Store, Vec<Finding>), Error> {
    let fail = |source| Error::Bolt {
        path: path.to_owned(),
        source,
    };
    let mut attempts = Attempts::new(Limits::ALL_PAGES);
    loop {
        let reader = match attempts.next(|| open_file(path)) {
            Ok(reader) => reader,
            Err(bolt::Error::Open(error)) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(Default::default());
            }
            Err(bolt::Error::Empty | bolt::Error::NoMeta { .. }) => {
                // bbolt never damages both metas at once when it writes.
                let file = open_file(path).map_err(IoError::when("opening", path))?;
                let file_len = Some(
                    file.metadata()
                        .map_err(IoError::when("inspecting", path))?
                        .len(),
                );
                let findings = structure(&bolt::check(file).map_err(fail)?);
                return Ok((
                    Store {
                        file_len,
                        ..Store::default()
                    },
                    findings,
                ));
            }
            Err(error) => return Err(Error::live(path, error)),
        };
        if attempts.earlier() > 0 {
            each(None);
        }
        let read = read_bucket(&reader, depth, bucket, &mut |key, value| {
            each(Some((key, value)))
        })
        .map_err(fail)?;
        if reader.is_current().map_err(fail)? {
            return Ok(read);
        }
    }
}

fn read_bucket(
    reader: &Database,
    depth: Depth,
    bucket: &[u8],
    each: Pair<'_>,
) -> Result<(Store, Vec<Finding>), bolt::Error> {
    let mut store = Store::of(reader);
    let mut findings = if depth == Depth::Structure {
        no_buckets(reader)
    } else {
        Vec::new()
    };
    let missing = if depth == Depth::Content {
        let missing = each_pair(reader, bucket, each)?;
        if store.is_cut_off() {
            findings.extend(structure(&reader.check()?));
        }
        missing
    } else {
        let (check, found) = reader.check_each(bucket, each)?;
        store.pages = check.pages;
        findings.extend(structure(&check));
        (!found).then(|| no_bucket(bucket))
    };
    // The checker's finding says more.
    let is_known = findings
        .iter()
        .any(|finding| finding.severity == Severity::Error);
    findings.extend(missing.filter(|_| !is_known));
    Ok((store, findings))
}

impl Store {
    /// The store `path`, without a look at its pages; a running node may write to it.
    ///
    /// # Errors
    /// Fails if it isn't a database, or can't be read.
    pub fn read(path: &Path) -> Result<Store, Error> {
        read_committed(path, |reader| Ok(Store::of(reader)))
    }

    /// Bytes of the pages that are not free.
    pub(crate) fn used_len(&self) -> u64 {
        let used = self
            .page_count
            .saturating_sub(self.free_pages.unwrap_or_default());
        used.saturating_mul(self.page_size as u64)
    }

    /// Bytes of the file that a copy has: all, unless bbolt can't have made it as long as it is. It
    /// adds at most 16 MiB to what it needs, so what is more is a hole, or was added by another
    /// program. (bbolt db.go grow, `DefaultAllocSize`)
    pub(crate) fn copied_len(&self) -> u64 {
        const MOST_ADDED: u64 = 32 << 20;
        let (len, pages) = (
            self.file_len.unwrap_or_default(),
            self.page_count.saturating_mul(self.page_size as u64),
        );
        if len > pages.saturating_add(MOST_ADDED) {
            pages
        } else {
            len
        }
    }

    /// Whether the file ends before its last page does.
    fn is_cut_off(&self) -> bool {
        self.file_len
            .is_some_and(|len| len < self.page_count.saturating_mul(self.page_size as u64))
    }

    /// Facts from its metas; [`Store::pages`] is left empty.
    pub(crate) fn of<R: ReadAt>(reader: &Reader<R>) -> Store {
        Store {
            file_len: Some(reader.file_len()),
            page_size: reader.metas().page_size,
            txid: reader.meta().txid,
            page_count: reader.meta().high_water.0,
            free_pages: reader.free_page_count(),
            writer: PageWriter::of(reader.metas()),
            pages: PageCounts::default(),
        }
    }
}

/// Result of `read` for a few pages of the database `path`, within one committed state, though a
/// node writes to it.
///
/// # Errors
/// Also when the file is not a database, or `read` fails on a state that doesn't move.
pub fn read_committed<T>(
    path: &Path,
    mut read: impl FnMut(&Database) -> Result<T, bolt::Error>,
) -> Result<T, Error> {
    let read = bolt::read_committed(
        Limits::FEW_PAGES,
        || open_file(path),
        |reader, _| read(reader),
    );
    read.map_err(|error| Error::live(path, error))
}

/// A database that a node may write to.
pub type Database = Reader<LiveSource<File>>;

/// Converts the problems of a page check to findings. The first error carries the advice.
fn structure(check: &bolt::Check) -> Vec<Finding> {
    let mut findings = Vec::new();
    for problem in &check.problems {
        let severity = if problem.kind.is_harmless() {
            Severity::Warning
        } else {
            Severity::Error
        };
        findings.push(damage_finding(problem, severity));
    }
    if let Some(first) = findings
        .iter_mut()
        .find(|finding| finding.severity == Severity::Error)
    {
        first.hint = Some(ADD_AGAIN.to_owned());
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

/// Present term and vote in the stable store of the server's directory `directory`.
///
/// # Errors
/// Fails if it can't be read.
pub fn stable_state(directory: &Path) -> Result<StableState, Error> {
    Ok(read_stable(&directory.join(STABLE_FILE), Depth::Content)?.1)
}

pub(super) fn read_stable(
    path: &Path,
    depth: Depth,
) -> Result<(Store, StableState, Vec<Finding>), Error> {
    let (mut stable, mut unreadable) = <(StableState, Findings)>::default();
    let (store, mut findings) = read_store(path, depth, CONF_BUCKET, |pair| match pair {
        Some((key, value)) => {
            if let Err(error) = stable.insert(key, value) {
                let message = format!("{error}, so Raft fails or reads a wrong value");
                unreadable.add(Finding::error(FindingId::StableKeyUnreadable, message));
            }
        }
        None => (stable, unreadable) = Default::default(),
    })?;
    findings.extend(unreadable.finish());
    Ok((store, stable, findings))
}

/// Writes a store to `file`, which is empty: the keys of `state`, and no entry.
pub(crate) fn write_stable(
    state: &StableState,
    file: File,
    page_size: usize,
) -> Result<(), bolt::Error> {
    let mut writer = BulkWriter::new(file, page_size)?;
    let number = |term: Option<Term>| term.map(|term| term.0.to_be_bytes().to_vec());
    let mut pairs: BTreeMap<&[u8], Vec<u8>> = state
        .other
        .iter()
        .map(|(key, value)| (&key[..], value.clone()))
        .collect();
    let known = [
        (CURRENT_TERM, number(state.current_term)),
        (LAST_VOTE_TERM, number(state.last_vote_term)),
        (LAST_VOTE_CAND, state.last_vote_cand.clone()),
    ];
    pairs.extend(
        known
            .into_iter()
            .filter_map(|(key, value)| Some((key.as_bytes(), value?))),
    );
    let mut conf = writer.bucket(CONF_BUCKET, 0)?;
    pairs
        .iter()
        .try_for_each(|(key, value)| conf.push(key, value))?;
    conf.finish()?;
    writer.bucket(LOGS_BUCKET, 0)?.finish()?;
    writer.finish().map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::Db;

    #[test]
    fn a_copy_has_no_more_than_bbolt_can_have_added() {
        let len = |file_len| {
            Store {
                page_size: 4096,
                page_count: 16,
                file_len: Some(file_len),
                ..Store::default()
            }
            .copied_len()
        };
        assert_eq!(
            [len(16 * 4096), len(16 << 20), len(8 << 40)],
            [16 * 4096, 16 << 20, 16 * 4096]
        );
    }

    #[test]
    fn free_pages_take_no_room_in_a_copy() {
        let store = Store {
            page_size: 4096,
            page_count: 10,
            free_pages: Some(4),
            ..Store::default()
        };
        assert_eq!(store.used_len(), 6 * 4096);
        assert_eq!(
            Store {
                free_pages: None,
                ..store
            }
            .used_len(),
            10 * 4096
        );
    }

    #[test]
    fn the_first_error_of_a_file_says_what_to_do() {
        let found = |kinds: &[bolt::ProblemKind]| {
            let problem = |kind: &bolt::ProblemKind| bolt::Problem {
                kind: kind.clone(),
                page: None,
                path: Vec::new(),
                offset: None,
            };
            let check = bolt::Check {
                problems: kinds.iter().map(problem).collect(),
                ..bolt::Check::default()
            };
            structure(&check)
                .iter()
                .map(|finding| finding.hint.is_some())
                .collect::<Vec<_>>()
        };
        let order = bolt::ProblemKind::FreelistOrder {
            previous: bolt::PageId(7),
            next: bolt::PageId(5),
        };
        assert_eq!(
            found(&[order, bolt::ProblemKind::Cycle, bolt::ProblemKind::Cycle]),
            [false, true, false]
        );
        let ids = |omitted| {
            let found = structure(&bolt::Check {
                omitted,
                ..bolt::Check::default()
            });
            found.iter().map(|finding| finding.id).collect::<Vec<_>>()
        };
        assert_eq!((ids(0), ids(5)), (vec![], vec!["REPORT-001"]));
    }

    /// Nothing else is checked then.
    #[test]
    fn a_file_that_is_cut_off_is_found_by_reading_its_content() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft-log.db");
        let bytes = Db::create(Vec::new(), 4096).unwrap().into_storage();
        let found = |len: usize| {
            std::fs::write(&path, &bytes[..len]).unwrap();
            let (_, findings) = read_store(&path, Depth::Content, LOGS_BUCKET, |_| {}).unwrap();
            findings.iter().any(|finding| finding.id == "BOLT-006")
        };
        assert!(!found(bytes.len()) && found(3 * 4096));
    }

    #[test]
    fn who_wrote_the_pages_is_told_by_the_metas() {
        let writer = |file: &[u8]| PageWriter::of(Reader::open(file).unwrap().metas());
        let created = Db::create(Vec::new(), 4096).unwrap().into_storage();
        assert_eq!(writer(&created), Some(PageWriter::Created));
        assert_eq!(
            writer(&[&created[..4096], &[0; 4096], &created[8192..]].concat()),
            None,
            "a meta is damaged"
        );
        // Without an entry it has as many pages as a new file, in another order.
        let mut packed = BulkWriter::new(Vec::new(), 4096).unwrap();
        packed.bucket(LOGS_BUCKET, 0).unwrap().finish().unwrap();
        assert_eq!(writer(&packed.finish().unwrap()), Some(PageWriter::Packed));
        let mut used = Db::open(created).unwrap();
        used.begin().unwrap().commit().unwrap();
        assert_eq!(writer(&used.into_storage()), Some(PageWriter::Transactions));
    }
}
