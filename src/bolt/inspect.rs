//! The pages of a file, for people who look at them: one taken apart, the tree page by page, and
//! the use of each.
//!
//! Damage stops nothing: a page that can't be used is reported as damaged, and what is below it is
//! not reached.

#[cfg(test)]
mod tests;

use std::ops::Range;

use super::element::BucketHeader;
use super::error::{Error, PageError};
use super::freelist::FreelistPage;
use super::geometry::{Geometry, PageSet};
use super::page::{MAX_KEY_LEN, PageHeader, PageId, PageKind, to_usize};
use super::page_reader::Page;
use super::reader::Reader;
use super::storage::ReadAt;
use super::walk::{Level, Step, Stop, Walk};

/// One page with its overflow, taken apart.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PageView {
    /// Its header.
    pub header: PageHeader,
    /// All its bytes, overflow included.
    pub bytes: Vec<u8>,
    /// Positions of keys and values; empty unless the page is a branch or a leaf.
    pub elements: Vec<ElementView>,
    /// The ids in a freelist.
    pub free: Vec<PageId>,
}

/// An element of a page: ranges of the page's bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ElementView {
    /// Whether the value is a bucket.
    pub is_bucket: bool,
    /// The key.
    pub key: Range<usize>,
    /// The value; empty on a branch.
    pub value: Range<usize>,
    /// The child page of a branch.
    pub child: Option<PageId>,
}

/// Items of [`Reader::walk_tree`], from the top and from left to right.
#[derive(Debug)]
pub enum TreeItem<'a> {
    /// A page.
    Page(&'a TreePage),
    /// A bucket inside its parent's page: the number of levels above it, its name, its header.
    Inline(usize, &'a [u8], BucketHeader),
    /// A page that can't be used: the number of levels above it, the page, why.
    Damaged(usize, PageId, &'a PageError),
}

/// A branch or leaf page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TreePage {
    /// The page.
    pub id: PageId,
    /// Levels above it, those of other buckets included.
    pub depth: usize,
    /// Branch or leaf.
    pub kind: PageKind,
    /// Number of elements.
    pub count: usize,
    /// Pages that follow and belong to it.
    pub overflow: u32,
    /// Bytes that header, element table, keys and values take.
    pub used: u64,
    /// Bytes of the page and its overflow.
    pub len: u64,
    /// Its first and its last key.
    pub keys: Option<(Vec<u8>, Vec<u8>)>,
    /// The bucket whose root it is; the name of the top level is empty.
    pub bucket: Option<(Vec<u8>, BucketHeader)>,
}

/// The leaves that the trees of a state lead to, those of all buckets.
#[derive(Debug)]
pub struct TreeLeaves {
    leaves: PageSet,
    reached: PageSet,
    /// Places in the trees that lead to no page that can be used.
    pub damaged: u64,
}

impl<R: ReadAt> Reader<R> {
    /// Reads one page with its overflow, whatever kind of page it is.
    ///
    /// # Errors
    /// [`Error::Page`] if it can't be taken apart.
    pub fn page(&self, id: PageId) -> Result<PageView, Error> {
        let (source, geometry) = (self.source(), self.geometry());
        if id >= geometry.high_water {
            return Err(geometry.error(
                id,
                PageError::OutOfBounds {
                    high_water: geometry.high_water,
                },
            ));
        }
        let raw = |pages: u64| {
            let bytes = self.pages.source.bytes(
                geometry.offset(id),
                to_usize(pages * geometry.page_size as u64),
            );
            bytes
                .map(|bytes| bytes.to_vec())
                .map_err(Error::io("cannot read a page"))
        };
        let mut view = PageView {
            bytes: raw(1)?,
            ..PageView::default()
        };
        view.header = PageHeader::decode(&view.bytes).unwrap_or_default();
        match view.header.kind() {
            Some(PageKind::Branch | PageKind::Leaf) => {
                let page = self.pages.page(self.pages.head(id)?)?;
                view.elements = (0..page.len())
                    .map(|index| ElementView::of(&page, index))
                    .collect();
                if page.used_len() > view.bytes.len() {
                    view.bytes = page.bytes.to_vec();
                }
            }
            Some(PageKind::Freelist) => {
                let freelist = FreelistPage::open(source, geometry, id)?;
                view.bytes = raw(view.header.span())?;
                freelist.each_id(source, |id| view.free.push(id))?;
            }
            Some(PageKind::Meta) | None => {}
        }
        Ok(view)
    }

    /// Walks the tree and the buckets in it, until `visit` returns false.
    ///
    /// # Errors
    /// Only if the file can't be read.
    pub fn walk_tree(&self, visit: &mut dyn FnMut(TreeItem<'_>) -> bool) -> Result<(), Error> {
        let root = self.meta().root;
        let mut walk = Walk::new(&self.pages, root.root, PageSet::new(self.geometry()));
        while let Some(Step { page: id, stop, .. }) = walk.step()? {
            let goes_on = match (stop, walk.path.split_last()) {
                (None, Some((Level { page, .. }, above))) => {
                    let bucket = above.last().map_or(Some((&[][..], root)), |parent| {
                        parent.page.bucket(parent.index - 1)
                    });
                    let inline = (0..page.len())
                        .filter_map(|index| page.bucket(index))
                        .filter(|(_, it)| it.is_inline());
                    // They are on this page: the caller sees them before any page below.
                    visit(TreeItem::Page(&TreePage::of(page, above.len(), bucket)))
                        && inline.into_iter().all(|(name, header)| {
                            visit(TreeItem::Inline(above.len() + 1, name, header))
                        })
                }
                (Some(Stop::Page(error)), _) => {
                    visit(TreeItem::Damaged(walk.path.len(), id, &error))
                }
                _ => visit(TreeItem::Damaged(walk.path.len(), id, &PageError::Repeated)),
            };
            if !goes_on {
                break;
            }
        }
        Ok(())
    }

    /// The leaves of this state, without those of `other`: two states that follow each other have
    /// most pages in common.
    ///
    /// # Errors
    /// Only if the file can't be read.
    pub fn tree_leaves(&self, other: Option<&TreeLeaves>) -> Result<TreeLeaves, Error> {
        let none = PageSet::new(self.geometry());
        let reached = other.map_or_else(|| none.clone(), |other| other.reached.clone());
        let mut walk = Walk::new(&self.pages, self.meta().root.root, reached);
        let (mut leaves, mut damaged) = (none, 0);
        while let Some(Step { page, stop, .. }) = walk.step()? {
            let is_leaf = walk.path.last().is_some_and(|level| level.page.is_leaf());
            // A leaf that can't be used as a whole may still have entries.
            if matches!(stop, Some(Stop::Page(_))) || stop.is_none() && is_leaf {
                leaves.insert(page);
            }
            damaged += u64::from(!matches!(stop, None | Some(Stop::Reached)));
        }
        Ok(TreeLeaves {
            leaves,
            reached: walk.reached,
            damaged,
        })
    }
}

impl ElementView {
    fn of(page: &Page, index: usize) -> ElementView {
        let place = page.place(index);
        let [key, value, end] = [place.key_start, place.value_start, place.end].map(to_usize);
        let child = (!page.is_leaf()).then_some(place.child);
        ElementView {
            is_bucket: place.is_bucket(),
            key: key..value,
            value: value..end,
            child,
        }
    }
}

impl TreePage {
    fn of(page: &Page, depth: usize, bucket: Option<(&[u8], BucketHeader)>) -> TreePage {
        // bolt refuses longer keys, and a check reports them.
        let key = |index| {
            page.element(index)
                .key
                .iter()
                .copied()
                .take(MAX_KEY_LEN)
                .collect()
        };
        let last = page.len().checked_sub(1);
        TreePage {
            id: page.head.id,
            depth,
            kind: page.head.kind,
            count: page.len(),
            overflow: page.head.header.overflow,
            used: page.used_len() as u64,
            len: page.head.run_len,
            keys: last.map(|last| (key(0), key(last))),
            bucket: bucket.map(|(name, header)| (name.to_vec(), header)),
        }
    }
}

impl TreeLeaves {
    /// Whether `page` is one of them.
    pub fn contains(&self, page: PageId) -> bool {
        self.leaves.contains(page)
    }

    /// All of them, in the order of the file.
    pub fn iter(&self) -> impl Iterator<Item = PageId> {
        self.leaves.iter()
    }
}

/// Maximum number of damaged pages that are kept with the reason; more are only known to be
/// damaged.
const MAX_DAMAGED: usize = 100;

/// Use of a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PageUse {
    /// One of the two metas.
    Meta,
    /// The list of free pages, with its overflow.
    Freelist,
    /// Keys and child pages.
    Branch,
    /// Keys and values.
    Leaf,
    /// Continues the branch or leaf before it.
    Overflow,
    /// In the freelist, or not reached in a file without a freelist.
    Free,
    /// Not reached and not free: bbolt never uses it again.
    Lost,
    /// Something leads to it, but it can't be used.
    Damaged,
}

/// Use of all pages of a file.
#[derive(Debug)]
pub struct Survey {
    geometry: Geometry,
    has_freelist: bool,
    /// A page in several sets has the use of the first.
    sets: [(PageUse, PageSet); 6],
    /// Pages that can't be used, and why; the first hundred.
    pub damaged: Vec<(PageId, PageError)>,
}

impl<R: ReadAt> Reader<R> {
    /// Finds out what every page is used for.
    ///
    /// # Errors
    /// Only if the file can't be read.
    pub fn survey(&self) -> Result<Survey, Error> {
        use PageUse::{Branch, Damaged, Free, Freelist, Leaf, Overflow};
        let (source, geometry, freelist) = (self.source(), *self.geometry(), self.meta().freelist);
        let sets = [Damaged, Freelist, Branch, Leaf, Overflow, Free]
            .map(|it| (it, PageSet::new(&geometry)));
        let mut survey = Survey {
            geometry,
            has_freelist: freelist.is_some(),
            sets,
            damaged: Vec::new(),
        };
        match freelist.map(|page| (page, FreelistPage::open(source, &geometry, page))) {
            None => {}
            Some((page, Err(Error::Page { error, .. }))) => survey.add_damaged(page, error),
            Some((_, freelist)) => {
                let freelist = freelist?;
                freelist.page_ids().for_each(|id| survey.add(Freelist, id));
                freelist.each_id(source, |id| survey.add(Free, id))?;
            }
        }
        self.walk_tree(&mut |item| {
            match item {
                TreeItem::Page(page) => {
                    survey.add(
                        if page.kind == PageKind::Branch {
                            Branch
                        } else {
                            Leaf
                        },
                        page.id,
                    );
                    (1..=page.overflow.into())
                        .for_each(|after| survey.add(Overflow, PageId(page.id.0 + after)));
                }
                TreeItem::Damaged(_, page, error) => survey.add_damaged(page, *error),
                TreeItem::Inline(..) => {}
            }
            true
        })?;
        Ok(survey)
    }
}

impl Survey {
    /// Use of a page.
    pub fn use_of(&self, page: PageId) -> PageUse {
        if page.0 < 2 {
            return PageUse::Meta;
        }
        let found = self
            .sets
            .iter()
            .find(|(_, set)| set.contains(page))
            .map(|(page_use, _)| *page_use);
        // Without a freelist, bbolt takes for free what no tree reaches. (db.go freepages)
        found.unwrap_or(if self.has_freelist {
            PageUse::Lost
        } else {
            PageUse::Free
        })
    }

    /// Pages that were ever used and are in the file.
    pub fn page_count(&self) -> u64 {
        self.geometry.page_count()
    }

    /// Neighbouring pages of the same use: the use, the first page, the number of pages. Branches
    /// and leaves are not put together.
    pub fn runs(&self) -> impl Iterator<Item = (PageUse, PageId, u64)> + '_ {
        let mut next = 0;
        std::iter::from_fn(move || {
            let first = PageId(next);
            let page_use = Some(self.use_of(first)).filter(|_| next < self.page_count())?;
            next += 1;
            let is_alone = matches!(page_use, PageUse::Branch | PageUse::Leaf | PageUse::Meta);
            while !is_alone && next < self.page_count() && self.use_of(PageId(next)) == page_use {
                next += 1;
            }
            Some((page_use, first, next - first.0))
        })
    }

    fn add(&mut self, wanted: PageUse, page: PageId) {
        let set = self
            .sets
            .iter_mut()
            .find(|(page_use, _)| *page_use == wanted);
        set.into_iter().for_each(|(_, set)| _ = set.insert(page));
    }

    fn add_damaged(&mut self, page: PageId, error: PageError) {
        self.add(PageUse::Damaged, page);
        if self.damaged.len() < MAX_DAMAGED {
            self.damaged.push((page, error));
        }
    }
}
