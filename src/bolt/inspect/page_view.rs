//! The decoded content of a single page.

use std::ops::Range;

use crate::bolt::error::{Error, PageError};
use crate::bolt::freelist::FreelistPage;
use crate::bolt::page::{PageHeader, PageId, PageKind, to_usize};
use crate::bolt::page_reader::Page;
use crate::bolt::reader::Reader;
use crate::bolt::storage::ReadAt;

/// A decoded page of any kind.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PageView {
    /// The page header.
    pub header: PageHeader,
    /// The bytes of the page, including the used part of its overflow pages.
    pub bytes: Vec<u8>,
    /// The elements of a branch or leaf. This is empty for other kinds of pages.
    pub elements: Vec<ElementView>,
    /// The page ids in a freelist. This is empty for other kinds of pages.
    pub free: Vec<PageId>,
}

/// An element of a page, given as ranges of the page's bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ElementView {
    /// Whether the value is a bucket.
    pub is_bucket: bool,
    /// The position of the key.
    pub key: Range<usize>,
    /// The position of the value, which is empty in a branch.
    pub value: Range<usize>,
    /// The child page, if the element belongs to a branch.
    pub child: Option<PageId>,
}

impl ElementView {
    fn from_page(page: &Page, index: usize) -> ElementView {
        let header = page.element_header(index);
        ElementView {
            is_bucket: header.is_bucket(),
            key: to_usize(header.key_start)..to_usize(header.value_start),
            value: to_usize(header.value_start)..to_usize(header.end),
            child: (!page.is_leaf()).then_some(header.child),
        }
    }
}

impl<R: ReadAt> Reader<R> {
    /// Reads and decodes a page of any kind, with its overflow pages.
    ///
    /// # Errors
    /// Fails with [`Error::Page`] if the page is out of range or corrupt.
    pub fn page(&self, id: PageId) -> Result<PageView, Error> {
        let geometry = self.geometry();
        let high_water = geometry.high_water;
        if id >= high_water {
            return Err(geometry.error(id, PageError::OutOfBounds { high_water }));
        }

        let bytes = self.copy_pages(id, 1)?;
        let header = PageHeader::decode(&bytes).unwrap_or_default();
        let mut view = PageView {
            header,
            bytes,
            ..PageView::default()
        };
        match header.kind() {
            Some(PageKind::Branch | PageKind::Leaf) => {
                let page = self.pages.read_page(self.pages.read_info(id)?)?;
                view.elements = (0..page.len())
                    .map(|index| ElementView::from_page(&page, index))
                    .collect();
                if page.used_len() > view.bytes.len() {
                    view.bytes = page.bytes.to_vec();
                }
            }
            Some(PageKind::Freelist) => {
                let freelist = FreelistPage::open(self.source(), geometry, id)?;
                view.bytes = self.copy_pages(id, header.span())?;
                freelist.for_each_id(self.source(), |id| view.free.push(id))?;
            }
            Some(PageKind::Meta) | None => {}
        }
        Ok(view)
    }

    /// Returns the unvalidated bytes of `page_count` pages starting at `first`.
    fn copy_pages(&self, first: PageId, page_count: u64) -> Result<Vec<u8>, Error> {
        let geometry = self.geometry();
        let len = to_usize(page_count * geometry.page_size as u64);
        let bytes = self
            .pages
            .source
            .bytes(geometry.offset(first), len)
            .map_err(Error::io("cannot read a page"))?;
        Ok(bytes.to_vec())
    }
}
