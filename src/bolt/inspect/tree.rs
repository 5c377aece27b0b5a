//! Page-by-page descriptions of a file's tree, and the set of its leaves.

use crate::bolt::element::BucketHeader;
use crate::bolt::error::{Error, PageError};
use crate::bolt::page::{MAX_KEY_LEN, PageId, PageKind};
use crate::bolt::page_reader::{LeafContent, Page};
use crate::bolt::page_set::PageSet;
use crate::bolt::reader::Reader;
use crate::bolt::storage::ReadAt;
use crate::bolt::walk::{PathEntry, SkipReason, TreeWalk};

/// An item that [`Reader::walk_tree`] visits.
#[derive(Debug)]
pub enum TreeItem<'a> {
    /// A valid branch or leaf page.
    Page(&'a TreePage),
    /// An inline bucket, with its depth, name and header.
    Inline(usize, &'a [u8], BucketHeader),
    /// A corrupt page, with its depth, id and error.
    Damaged(usize, PageId, &'a PageError),
}

/// A summary of a branch or leaf page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TreePage {
    /// The id of the page.
    pub id: PageId,
    /// The number of ancestors, including those in enclosing buckets.
    pub depth: usize,
    /// Whether the page is a branch or a leaf.
    pub kind: PageKind,
    /// The number of elements.
    pub count: usize,
    /// The number of overflow pages.
    pub overflow: u32,
    /// The number of bytes that the header, the element table, the keys and the values occupy.
    pub used: u64,
    /// Length of the page and its overflow pages in bytes.
    pub len: u64,
    /// The first and the last key, unless the page is empty.
    pub keys: Option<(Vec<u8>, Vec<u8>)>,
    /// The name and header of the bucket whose root is this page. The name of the root bucket is
    /// empty.
    pub bucket: Option<(Vec<u8>, BucketHeader)>,
}

impl TreePage {
    fn new(page: &Page, depth: usize, bucket: Option<(&[u8], BucketHeader)>) -> TreePage {
        let last_index = page.len().checked_sub(1);
        TreePage {
            id: page.info.id,
            depth,
            kind: page.info.kind,
            count: page.len(),
            overflow: page.info.header.overflow,
            used: page.used_len() as u64,
            len: page.info.run_len,
            keys: last_index.map(|last| (copy_key(page, 0), copy_key(page, last))),
            bucket: bucket.map(|(name, header)| (name.to_vec(), header)),
        }
    }
}

/// Copies the key of element `index`. A key that is longer than bbolt allows is truncated, and left
/// for the checker to report.
fn copy_key(page: &Page, index: usize) -> Vec<u8> {
    let key = page.element(index).key;
    key[..key.len().min(MAX_KEY_LEN)].to_vec()
}

/// The leaf pages of all buckets in one committed version.
#[derive(Debug)]
pub struct TreeLeaves {
    leaves: PageSet,
    /// All visited pages, including branches and overflow pages.
    reached: PageSet,
    /// The number of references in the trees that do not lead to a valid page.
    pub damaged: u64,
}

impl TreeLeaves {
    /// Returns whether `page` is one of the leaves.
    pub fn contains(&self, page: PageId) -> bool {
        self.leaves.contains(page)
    }

    /// Returns the leaves in ascending order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = PageId> {
        self.leaves.iter()
    }
}

impl<R: ReadAt> Reader<R> {
    /// Walks the tree and its nested buckets depth-first and from left to right, until `visit`
    /// returns `false`.
    ///
    /// # Errors
    /// Fails only if the file cannot be read.
    pub fn walk_tree(&self, visit: &mut dyn FnMut(TreeItem<'_>) -> bool) -> Result<(), Error> {
        let root = self.meta().root;
        let mut walk = TreeWalk::new(
            &self.pages,
            root.root,
            PageSet::new(self.geometry()),
            LeafContent::Keys,
        );
        while let Some(next) = walk.next_page()? {
            let depth = walk.path.len();
            let should_continue = match (next.skip_reason, walk.path.split_last()) {
                (None, Some((entry, ancestors))) => visit_page(&entry.page, ancestors, root, visit),
                (Some(SkipReason::Corrupt(error)), _) => {
                    visit(TreeItem::Damaged(depth, next.page, &error))
                }
                _ => visit(TreeItem::Damaged(depth, next.page, &PageError::Repeated)),
            };
            if !should_continue {
                break;
            }
        }
        Ok(())
    }

    /// Returns the leaves of this version, except those that it shares with `other`. Consecutive
    /// versions share most of their pages.
    ///
    /// # Errors
    /// Fails only if the file cannot be read.
    pub fn tree_leaves(&self, other: Option<&TreeLeaves>) -> Result<TreeLeaves, Error> {
        let reached = match other {
            Some(other) => other.reached.clone(),
            None => PageSet::new(self.geometry()),
        };
        let mut walk = TreeWalk::new(
            &self.pages,
            self.meta().root.root,
            reached,
            LeafContent::Pairs,
        );
        let mut leaves = PageSet::new(self.geometry());
        let mut damaged = 0;
        while let Some(visit) = walk.next_page()? {
            match visit.skip_reason {
                None => {
                    if walk.path.last().is_some_and(|entry| entry.page.is_leaf()) {
                        leaves.insert(visit.page);
                    }
                }
                Some(SkipReason::AlreadyVisited) => {}
                Some(SkipReason::Corrupt(_)) => {
                    // A corrupt page may be a leaf that still has recoverable elements.
                    leaves.insert(visit.page);
                    damaged += 1;
                }
                Some(SkipReason::Cycle | SkipReason::TooDeep | SkipReason::Overlap(_)) => {
                    damaged += 1;
                }
            }
        }
        Ok(TreeLeaves {
            leaves,
            reached: walk.reached,
            damaged,
        })
    }
}

/// Passes `page` and then its inline buckets to `visit`. Returns whether the walk should continue.
fn visit_page(
    page: &Page,
    ancestors: &[PathEntry],
    root_bucket: BucketHeader,
    visit: &mut dyn FnMut(TreeItem<'_>) -> bool,
) -> bool {
    let depth = ancestors.len();
    let bucket = match ancestors.last() {
        Some(parent) => parent.page.bucket(parent.index - 1),
        None => Some((&[][..], root_bucket)),
    };
    if !visit(TreeItem::Page(&TreePage::new(page, depth, bucket))) {
        return false;
    }

    for index in 0..page.len() {
        if let Some((name, header)) = page.bucket(index)
            && header.is_inline()
            && !visit(TreeItem::Inline(depth + 1, name, header))
        {
            return false;
        }
    }
    true
}
