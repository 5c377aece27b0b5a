//! A map of what each page of a file is used for.

use super::tree::TreeItem;
use crate::bolt::error::{Error, PageError};
use crate::bolt::freelist::FreelistPage;
use crate::bolt::geometry::Geometry;
use crate::bolt::page::{PageId, PageKind};
use crate::bolt::page_set::PageSet;
use crate::bolt::reader::Reader;
use crate::bolt::storage::ReadAt;

/// The maximum number of corrupt pages whose error is kept. Further pages are only marked as
/// corrupt.
const MAX_PAGE_ERRORS: usize = 100;

/// The purpose that a page serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PageUse {
    /// One of the two meta pages.
    Meta,
    /// The freelist or one of its overflow pages.
    Freelist,
    /// A branch page, which holds keys and child page ids.
    Branch,
    /// A leaf page, which holds keys and values.
    Leaf,
    /// An overflow page of the preceding branch or leaf.
    Overflow,
    /// A page that is in the freelist, or that is unreachable in a file without a freelist.
    Free,
    /// A leaked page: it is neither reachable nor free, so bbolt never uses it again.
    Lost,
    /// A page that is referenced but corrupt.
    Damaged,
}

/// The use of every page of a file.
#[derive(Debug)]
pub struct PageMap {
    geometry: Geometry,
    has_freelist: bool,
    /// The pages of each use. If a page is in several sets, the first one takes precedence.
    sets: [(PageUse, PageSet); 6],
    /// The first 100 corrupt pages, with their errors.
    pub damaged: Vec<(PageId, PageError)>,
}

impl<R: ReadAt> Reader<R> {
    /// Determines what each page is used for.
    ///
    /// # Errors
    /// Fails only if the file cannot be read.
    pub fn page_map(&self) -> Result<PageMap, Error> {
        let mut map = PageMap::new(*self.geometry());
        if let Some(page) = self.meta().freelist {
            map.add_freelist(self.source(), page)?;
        }
        self.walk_tree(&mut |item| {
            map.add_tree_item(&item);
            true
        })?;
        Ok(map)
    }
}

impl PageMap {
    fn new(geometry: Geometry) -> PageMap {
        let uses_by_precedence = [
            PageUse::Damaged,
            PageUse::Freelist,
            PageUse::Branch,
            PageUse::Leaf,
            PageUse::Overflow,
            PageUse::Free,
        ];
        PageMap {
            geometry,
            has_freelist: false,
            sets: uses_by_precedence.map(|page_use| (page_use, PageSet::new(&geometry))),
            damaged: Vec::new(),
        }
    }

    /// Returns what `page` is used for.
    pub fn use_of(&self, page: PageId) -> PageUse {
        if page.0 < 2 {
            return PageUse::Meta;
        }
        for (page_use, set) in &self.sets {
            if set.contains(page) {
                return *page_use;
            }
        }
        // Without a freelist, bbolt treats all unreachable pages as free. (db.go freepages)
        if self.has_freelist {
            PageUse::Lost
        } else {
            PageUse::Free
        }
    }

    /// Returns the number of allocated pages that lie within the file.
    pub fn page_count(&self) -> u64 {
        self.geometry.page_count()
    }

    /// Groups consecutive pages that have the same use, and returns the use, first page and page
    /// count of each group. Each meta, branch and leaf page forms a group of its own.
    pub fn runs(&self) -> impl Iterator<Item = (PageUse, PageId, u64)> + '_ {
        let mut next = 0;
        std::iter::from_fn(move || {
            if next >= self.page_count() {
                return None;
            }
            let first = PageId(next);
            let page_use = self.use_of(first);
            next += 1;
            let is_grouped = !matches!(page_use, PageUse::Branch | PageUse::Leaf | PageUse::Meta);
            while is_grouped && next < self.page_count() && self.use_of(PageId(next)) == page_use {
                next += 1;
            }
            Some((page_use, first, next - first.0))
        })
    }

    /// Records the freelist that starts at `page`, and the free pages that it lists.
    fn add_freelist<R: ReadAt>(&mut self, source: &R, page: PageId) -> Result<(), Error> {
        self.has_freelist = true;
        let freelist = match FreelistPage::open(source, &self.geometry, page) {
            Ok(freelist) => freelist,
            Err(Error::Page { error, .. }) => {
                self.add_corrupt(page, error);
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        for id in freelist.page_ids() {
            self.add(PageUse::Freelist, id);
        }
        freelist.for_each_id(source, |id| self.add(PageUse::Free, id))
    }

    /// Records the pages that `item` occupies.
    fn add_tree_item(&mut self, item: &TreeItem<'_>) {
        match *item {
            TreeItem::Page(page) => {
                let page_use = if page.kind == PageKind::Branch {
                    PageUse::Branch
                } else {
                    PageUse::Leaf
                };
                self.add(page_use, page.id);
                for distance in 1..=u64::from(page.overflow) {
                    self.add(PageUse::Overflow, PageId(page.id.0 + distance));
                }
            }
            TreeItem::Damaged(_, page, error) => self.add_corrupt(page, *error),
            TreeItem::Inline(..) => {}
        }
    }

    fn add(&mut self, page_use: PageUse, page: PageId) {
        if let Some((_, set)) = self
            .sets
            .iter_mut()
            .find(|(set_use, _)| *set_use == page_use)
        {
            set.insert(page);
        }
    }

    fn add_corrupt(&mut self, page: PageId, error: PageError) {
        self.add(PageUse::Damaged, page);
        if self.damaged.len() < MAX_PAGE_ERRORS {
            self.damaged.push((page, error));
        }
    }
}
