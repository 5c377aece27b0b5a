//! Gives access to a corrupt database: the two versions that its meta pages describe, and all of
//! its pages.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use super::entry_ranges::Origin;
use super::entry_scan::{FoundEntry, PageContext, find_entries};
use super::tolerant_file::{DEFAULT_PAGE_SIZE, TolerantFile};
use crate::bolt::{
    self, Check, LeafReader, Metas, PageId, ProblemKind, Reader, TreeLeaves, TxId, guess_page_size,
};
use crate::raft::{Index, LOGS_BUCKET, LogChecker};
use crate::report::{Finding, Progress};

/// The number of bytes that are scanned between two checks for a hole in the file.
const HOLE_CHECK_INTERVAL: u64 = 1 << 20;
/// The first page after the two meta pages.
const FIRST_DATA_PAGE: u64 = 2;

/// A callback that receives a page id and its origin, with a reader for that page.
pub(super) type PageVisitor<'a> =
    &'a mut dyn FnMut(&mut LeafReader<TolerantFile>, PageId, Origin) -> Result<(), bolt::Error>;
/// A callback that receives the entries of one page.
pub(super) type EntriesVisitor<'a> = &'a mut dyn FnMut(PageId, Origin, &[FoundEntry]);

/// A database that may be corrupt, and is read as far as possible.
pub(super) struct CorruptDatabase<'p> {
    file: TolerantFile,
    pub(super) progress: &'p dyn Progress,
    /// `None` if neither the meta pages nor the page headers reveal the page size.
    page_size: Option<usize>,
    /// The result of checking all pages.
    pub(super) check: Check,
    /// Pages whose keys do not fit their position in the current version. They are older than that
    /// version, or come from another file.
    misplaced_pages: BTreeSet<PageId>,
    /// The version after the last transaction that has a valid meta page.
    pub(super) current: Option<DatabaseVersion>,
    /// The version before that transaction.
    pub(super) previous: Option<DatabaseVersion>,
}

/// The content of a database after one committed transaction.
#[derive(Debug)]
pub(super) struct DatabaseVersion {
    pub(super) reader: Reader<TolerantFile>,
    leaves: TreeLeaves,
}

impl<'p> CorruptDatabase<'p> {
    /// Opens and checks the database at `path`. Returns `None` if the file does not exist.
    pub(super) fn open(
        path: &Path,
        progress: &'p dyn Progress,
    ) -> Result<Option<CorruptDatabase<'p>>, bolt::Error> {
        let file = match TolerantFile::open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => {
                return Err(bolt::Error::Io {
                    what: "cannot open the file",
                    source,
                });
            }
        };
        let check = bolt::check(file.clone())?;
        let misplaced_pages = check
            .problems
            .iter()
            .filter(|problem| means_misplaced_page(&problem.kind))
            .filter_map(|problem| problem.page)
            .collect();
        let mut database = CorruptDatabase {
            file,
            progress,
            page_size: None,
            check,
            misplaced_pages,
            current: None,
            previous: None,
        };

        match Reader::open(database.file.clone()) {
            Ok(reader) => database.load_versions(reader)?,
            Err(bolt::Error::Empty | bolt::Error::NoMeta { .. }) => {
                database.page_size = guess_page_size(database.file.clone())?;
            }
            Err(error) => return Err(error),
        }
        Ok(Some(database))
    }

    /// Loads the current version from `reader`, and the previous version from the other meta page.
    fn load_versions(&mut self, reader: Reader<TolerantFile>) -> Result<(), bolt::Error> {
        let metas = *reader.metas();
        let current = DatabaseVersion::new(reader, None)?;
        // The meta pages are pages 0 and 1, and `live` is the one of the current version.
        let other_meta_page = 1 - metas.live;
        let other_reader = Reader::open_at(self.file.clone(), other_meta_page)?;
        if let Some(reader) = other_reader
            && are_consecutive(&metas)
        {
            self.previous = Some(DatabaseVersion::new(reader, Some(&current.leaves))?);
        }
        self.current = Some(current);
        self.page_size = Some(metas.page_size);
        Ok(())
    }

    /// Checks the entries of the current version before index `end`, as `verify` does. The pages of
    /// that version must be valid.
    pub(super) fn check_entries_before(&self, end: Index) -> Result<Vec<Finding>, bolt::Error> {
        let mut checker = LogChecker::default();
        if let Some(current) = &self.current {
            current
                .reader
                .check_and_visit(LOGS_BUCKET, &mut |key, value| {
                    // The entry at `end` is included, because a term is checked against the next one.
                    if key <= end.to_key().as_slice() {
                        checker.push(key, value);
                    }
                })?;
        }
        let (_, findings) = checker.finish();
        Ok(findings)
    }

    /// Returns the page size, or the default if it is unknown.
    pub(super) fn page_size(&self) -> usize {
        self.page_size.unwrap_or(DEFAULT_PAGE_SIZE)
    }

    /// Returns the file length in bytes.
    pub(super) fn len(&self) -> u64 {
        self.file.len()
    }

    /// Returns the number of bytes that the disk has failed to read.
    pub(super) fn unreadable_len(&self) -> u64 {
        self.file.unreadable_len()
    }

    /// Returns a reader for individual leaf pages.
    pub(super) fn leaf_reader(&self) -> Result<LeafReader<TolerantFile>, bolt::Error> {
        LeafReader::new(self.file.clone(), self.page_size())
    }

    /// Calls `visit` for every data page in file order, and skips holes in the file.
    ///
    /// Looking for a hole takes a system call, so it is done once per [`HOLE_CHECK_INTERVAL`].
    /// Progress is reported at the same points.
    pub(super) fn visit_pages(&self, visit: PageVisitor<'_>) -> Result<(), bolt::Error> {
        let mut leaf_reader = self.leaf_reader()?;
        let page_size = self.page_size() as u64;
        let mut page = FIRST_DATA_PAGE;
        let mut next_hole_check = 0;
        while page < leaf_reader.page_count() {
            let offset = page * page_size;
            if offset >= next_hole_check {
                let first_page_with_data = self.file.next_data(offset) / page_size;
                page = page.max(first_page_with_data);
                next_hole_check = page
                    .saturating_mul(page_size)
                    .saturating_add(HOLE_CHECK_INTERVAL);
                self.progress.advance(HOLE_CHECK_INTERVAL);
                continue;
            }
            visit(&mut leaf_reader, PageId(page), self.origin(PageId(page)))?;
            page += 1;
        }
        Ok(())
    }

    /// Calls `visit` for every page on which log entries are found.
    pub(super) fn visit_entries(&self, visit: EntriesVisitor<'_>) -> Result<(), bolt::Error> {
        // Pages are visited in ascending order, and overflow pages directly follow their leaf. A
        // page below this bound is therefore inside a leaf that was already read.
        let mut end_of_last_leaf = PageId(0);
        self.visit_pages(&mut |leaf_reader, page, origin| {
            let context = PageContext {
                is_inside_leaf: page < end_of_last_leaf,
                is_unreachable: !origin.is_reachable(),
            };
            let found = find_entries(leaf_reader, page, context)?;
            end_of_last_leaf = end_of_last_leaf.max(PageId(page.0 + found.page_count));
            if !found.entries.is_empty() {
                visit(page, origin, &found.entries);
            }
            Ok(())
        })
    }

    /// Returns the leaves that only the previous version has.
    pub(super) fn previous_version_leaves(&self) -> impl Iterator<Item = PageId> {
        self.previous
            .iter()
            .flat_map(|version| version.leaves.iter())
    }

    /// Returns the newest version to which `page` belongs. A misplaced page belongs to none.
    fn origin(&self, page: PageId) -> Origin {
        if self.misplaced_pages.contains(&page) {
            Origin::LostPages
        } else if has_leaf(self.current.as_ref(), page) {
            Origin::LastState
        } else if has_leaf(self.previous.as_ref(), page) {
            Origin::StateBefore
        } else {
            Origin::LostPages
        }
    }
}

/// Returns whether `version` exists and has a leaf at `page`.
fn has_leaf(version: Option<&DatabaseVersion>, page: PageId) -> bool {
    version.is_some_and(|version| version.leaves.contains(page))
}

impl DatabaseVersion {
    /// Collects the leaves that `reader` can reach, except those of a `newer` version.
    fn new(
        reader: Reader<TolerantFile>,
        newer: Option<&TreeLeaves>,
    ) -> Result<DatabaseVersion, bolt::Error> {
        let leaves = reader.tree_leaves(newer)?;
        Ok(DatabaseVersion { reader, leaves })
    }

    /// Returns the root page. A transaction that changes nothing keeps the same root page.
    pub(super) fn root_page(&self) -> PageId {
        self.reader.meta().root.root
    }
}

/// Returns whether `problem` shows that the keys of a page do not fit its position in the tree.
fn means_misplaced_page(problem: &ProblemKind) -> bool {
    matches!(
        problem,
        ProblemKind::KeyBelowParent { .. }
            | ProblemKind::KeyAboveParent { .. }
            | ProblemKind::KeyAboveNext { .. }
    )
}

/// Returns whether both meta pages are valid and belong to consecutive transactions.
fn are_consecutive(metas: &Metas) -> bool {
    let [Ok(first), Ok(second)] = metas.slots else {
        return false;
    };
    let older = first.txid.min(second.txid);
    let newer = first.txid.max(second.txid);
    newer == TxId(older.0.saturating_add(1))
}
