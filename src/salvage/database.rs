//! A damaged database: what its metas still say, which pages its last two states consist of, and
//! every leaf that is there.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use super::entry_scan::{Entry, find_entries};
use super::extents::Origin;
use super::tolerant_file::{Input, PAGE_SIZE};
use crate::bolt::{
    self, Check, LeafReader, Metas, PageId, ProblemKind, Reader, TreeLeaves, TxId, guess_page_size,
};
use crate::report::Progress;

/// Bytes after which the next hole is looked for.
const HOLE_STEP: u64 = 1 << 20;

/// Reads what it wants of a page.
pub(super) type EachPage<'a> =
    &'a mut dyn FnMut(&mut LeafReader<Input>, PageId, Origin) -> Result<(), bolt::Error>;
/// Gets the entries at a page; their bytes are in the run that was read last.
pub(super) type EachEntries<'a> = &'a mut dyn FnMut(&LeafReader<Input>, PageId, Origin, &[Entry]);

/// A database that is read as far as possible.
pub(super) struct Database<'p> {
    input: Input,
    pub(super) progress: &'p dyn Progress,
    /// None when no page is where its number puts it.
    page_size: Option<usize>,
    /// Problems found in it.
    pub(super) check: Check,
    /// Pages whose keys don't belong where the last state has them: they are older than that, or
    /// of another file.
    misplaced: BTreeSet<PageId>,
    /// The state of the last transaction whose meta is valid.
    pub(super) last: Option<State>,
    /// The state of the transaction before that.
    pub(super) before: Option<State>,
}

/// A committed state.
#[derive(Debug)]
pub(super) struct State {
    pub(super) reader: Reader<Input>,
    leaves: TreeLeaves,
}

impl<'p> Database<'p> {
    /// Opens the database `path`; `None` if there is none.
    pub(super) fn open(
        path: &Path,
        progress: &'p dyn Progress,
    ) -> Result<Option<Database<'p>>, bolt::Error> {
        let input = match Input::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            input => input.map_err(|source| bolt::Error::Io {
                what: "cannot open the file",
                source,
            })?,
        };
        let check = bolt::check(input.clone())?;
        let (page_size, last, before) = match Reader::open(input.clone()) {
            Ok(reader) => {
                let (metas, last) = (*reader.metas(), State::new(reader, None)?);
                let before = Reader::open_at(input.clone(), 1 - metas.live)?
                    .filter(|_| follow_each_other(&metas));
                let before = before
                    .map(|reader| State::new(reader, Some(&last.leaves)))
                    .transpose()?;
                (Some(metas.page_size), Some(last), before)
            }
            Err(bolt::Error::Empty | bolt::Error::NoMeta { .. }) => {
                (guess_page_size(input.clone())?, None, None)
            }
            Err(error) => return Err(error),
        };
        let misplaced = check
            .problems
            .iter()
            .filter(|problem| is_misplaced(&problem.kind))
            .filter_map(|it| it.page);
        let misplaced = misplaced.collect();
        Ok(Some(Database {
            input,
            progress,
            page_size,
            check,
            misplaced,
            last,
            before,
        }))
    }

    /// Bytes of a page; the usual number when there is no page.
    pub(super) fn page_size(&self) -> usize {
        self.page_size.unwrap_or(PAGE_SIZE)
    }

    /// Its length in bytes.
    pub(super) fn len(&self) -> u64 {
        self.input.len()
    }

    /// Bytes that the disk could not read.
    pub(super) fn unreadable(&self) -> u64 {
        self.input.unreadable()
    }

    /// Reads its leaves one by one.
    pub(super) fn leaves(&self) -> Result<LeafReader<Input>, bolt::Error> {
        LeafReader::new(self.input.clone(), self.page_size())
    }

    /// Calls `each` for every page in the order of the file, but for those in holes.
    pub(super) fn each_page(&self, each: EachPage<'_>) -> Result<(), bolt::Error> {
        let mut leaves = self.leaves()?;
        let page_size = self.page_size() as u64;
        let (mut page, mut looked_at) = (2, 0);
        while page < leaves.page_count() {
            if page * page_size >= looked_at {
                page = page.max(self.input.next_data(page * page_size) / page_size);
                looked_at = page.saturating_mul(page_size).saturating_add(HOLE_STEP);
                self.progress.advance(HOLE_STEP);
                continue;
            }
            each(&mut leaves, PageId(page), self.origin(PageId(page)))?;
            page += 1;
        }
        Ok(())
    }

    /// Calls `each` for the entries at every page.
    pub(super) fn each_entries(&self, each: EachEntries<'_>) -> Result<(), bolt::Error> {
        let mut explained = PageId(0);
        self.each_page(&mut |leaves, page, origin| {
            let is_lost = origin == Origin::LostPages;
            let found = find_entries(leaves, page, page < explained, is_lost)?;
            explained = explained.max(PageId(page.0 + found.pages));
            if !found.entries.is_empty() {
                each(leaves, page, origin, &found.entries);
            }
            Ok(())
        })
    }

    /// Leaves that only the state before the last has.
    pub(super) fn leaves_before(&self) -> impl Iterator<Item = PageId> {
        self.before.iter().flat_map(|state| state.leaves.iter())
    }

    fn origin(&self, page: PageId) -> Origin {
        let has = |state: &Option<State>| {
            state
                .as_ref()
                .is_some_and(|state| state.leaves.contains(page))
        };
        if self.misplaced.contains(&page) {
            return Origin::LostPages;
        }
        match (has(&self.last), has(&self.before)) {
            (true, _) => Origin::LastState,
            (false, true) => Origin::StateBefore,
            (false, false) => Origin::LostPages,
        }
    }
}

impl State {
    fn new(reader: Reader<Input>, other: Option<&TreeLeaves>) -> Result<State, bolt::Error> {
        let leaves = reader.tree_leaves(other)?;
        Ok(State { reader, leaves })
    }

    /// The page that everything begins at: a transaction that changes nothing leaves it where it
    /// is.
    pub(super) fn root(&self) -> PageId {
        self.reader.meta().root.root
    }
}

fn is_misplaced(problem: &ProblemKind) -> bool {
    matches!(
        problem,
        ProblemKind::KeyBelowParent { .. }
            | ProblemKind::KeyAboveParent { .. }
            | ProblemKind::KeyAboveNext { .. }
    )
}

/// Whether both metas are valid, and of two transactions with none between them.
fn follow_each_other(metas: &Metas) -> bool {
    let [Ok(first), Ok(second)] = metas.slots else {
        return false;
    };
    first.txid.max(second.txid) == TxId(first.txid.min(second.txid).0.saturating_add(1))
}
