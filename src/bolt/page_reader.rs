//! Reading, validating and encoding leaf and branch pages.
//!
//! A page is validated once, when it is read. After that, its elements can be sliced without
//! further checks.

use super::element::{
    BUCKET_HEADER_LEN, BucketHeader, ElementHeader, LeafElement, check_elements, table_len,
};
use super::error::{Error, PageError};
use super::geometry::Geometry;
use super::page::{MAX_KEY_LEN, PageHeader, PageId, PageKind, to_usize};
use super::read_ahead::{ReadAhead, SharedBytes};
use super::storage::ReadAt;

/// Reads the leaf and branch pages of one committed version.
#[derive(Debug)]
pub(crate) struct PageReader<R> {
    pub(crate) source: ReadAhead<R>,
    pub(crate) geometry: Geometry,
}

/// The validated header of a leaf or branch page, and what follows from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PageInfo {
    pub(crate) id: PageId,
    pub(crate) header: PageHeader,
    pub(crate) kind: PageKind,
    /// Length of the page and its overflow pages in bytes.
    pub(crate) run_len: u64,
}

/// A validated leaf or branch page, with its bytes up to the end of the last element.
#[derive(Debug, Clone)]
pub(crate) struct Page {
    pub(crate) info: PageInfo,
    pub(crate) bytes: SharedBytes,
    /// The number of bytes that the page has in the file, but that [`LeafContent::Keys`] left out.
    skipped_len: usize,
}

/// How much of a leaf is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LeafContent {
    /// The keys and all values.
    Pairs,
    /// The keys and the nested buckets. Any other value may appear empty.
    Keys,
}

impl<R: ReadAt> PageReader<R> {
    pub(crate) fn new(source: R, geometry: Geometry) -> PageReader<R> {
        PageReader {
            source: ReadAhead::new(source, geometry.file_len),
            geometry,
        }
    }

    /// Reads and validates the header of a leaf or branch page.
    ///
    /// This is separate from [`PageReader::read_page`] so that a caller learns the extent of a page
    /// before reading it. In a malicious file, large pages can overlap, and a branch can refer to
    /// one of them 65535 times.
    pub(crate) fn read_info(&self, id: PageId) -> Result<PageInfo, Error> {
        let geometry = &self.geometry;
        geometry
            .check_start(id)
            .map_err(|error| geometry.error(id, error))?;
        let header = PageHeader::decode(&self.read_bytes(id, geometry.page_size)?)
            .expect("a page has a header");
        geometry
            .check_header(id, &header)
            .and_then(|run_len| PageInfo::new(id, header, run_len))
            .map_err(|error| geometry.error(id, error))
    }

    /// Reads the page that `info` describes, and validates the bounds of its elements.
    pub(crate) fn read_page(&self, info: PageInfo) -> Result<Page, Error> {
        let table = self.read_bytes(info.id, table_len(info.header.count))?;
        let data_end = check_elements(&table, &info.header, info.kind, info.run_len)
            .map_err(|error| self.geometry.error(info.id, error))?;
        // Release the read buffer, so that the next read can reuse it.
        drop(table);

        // Read only to the end of the data, because in a sparse file the overflow pages can span
        // terabytes. Always include the first slot of the table, so that the checker can
        // distinguish an empty leaf from a wrong count.
        let mut bytes = self.read_bytes(info.id, to_usize(data_end).max(table_len(1)))?;

        // A branch stays in use while its children are read. Copying it frees the read buffer for
        // them.
        if info.kind == PageKind::Branch && info.header.overflow == 0 {
            bytes = SharedBytes::from(&bytes[..]);
        }
        Ok(Page {
            info,
            bytes,
            skipped_len: 0,
        })
    }

    /// Reads a page like [`PageReader::read_page`], but leaves out the values of a leaf if they are
    /// large enough to be worth a separate read for each key.
    pub(crate) fn read_keys(&self, info: PageInfo) -> Result<Page, Error> {
        let PageHeader {
            count, overflow, ..
        } = info.header;
        if info.kind != PageKind::Leaf || count == 0 || overflow < u32::from(count) {
            return self.read_page(info);
        }
        let table = self.read_bytes(info.id, table_len(count))?;
        let data_end = check_elements(&table, &info.header, info.kind, info.run_len)
            .map_err(|error| self.geometry.error(info.id, error))?;
        let first = ElementHeader::decode(&table, info.kind, 0);
        let is_ordinary = to_usize(first.key_start) == table.len()
            && ElementHeader::decode_all(&table, info.kind, count)
                .all(|(_, element)| !element.is_bucket() && element.key_len() <= MAX_KEY_LEN);
        if !is_ordinary {
            return self.read_page(info);
        }

        // The result is the same leaf with empty values.
        let mut bytes = self
            .read_bytes(info.id, to_usize(first.value_start))?
            .to_vec();
        let mut key_start = table.len();
        for (index, element) in ElementHeader::decode_all(&table, info.kind, count) {
            let key_end = key_start + element.key_len();
            // The first key was read together with the table.
            if index > 0 {
                bytes.resize(key_end, 0);
                let offset = self.geometry.offset(info.id) + element.key_start;
                self.source
                    .inner()
                    .read_full_at(&mut bytes[key_start..], offset)
                    .map_err(Error::io("cannot read a page"))?;
            }
            let without_value = ElementHeader {
                key_start: key_start as u64,
                value_start: key_end as u64,
                end: key_end as u64,
                ..element
            };
            without_value.encode(&mut bytes, info.kind, index);
            key_start = key_end;
        }

        // Reading ahead would fetch the values of the next leaf.
        self.source.reset();
        Ok(Page {
            info,
            bytes: bytes.as_slice().into(),
            skipped_len: to_usize(data_end) - bytes.len(),
        })
    }

    /// Reads exactly `len` bytes from the start of `page`.
    fn read_bytes(&self, page: PageId, len: usize) -> Result<SharedBytes, Error> {
        let offset = self.geometry.offset(page);
        let bytes = self
            .source
            .bytes(offset, len)
            .map_err(Error::io("cannot read a page"))?;
        if bytes.len() < len {
            let end = offset.saturating_add(len as u64);
            let file_len = offset + bytes.len() as u64;
            return Err(self
                .geometry
                .error(page, PageError::Truncated { end, file_len }));
        }
        Ok(bytes)
    }
}

impl PageInfo {
    /// Checks that `header` describes a leaf or a non-empty branch whose element table fits into
    /// `run_len` bytes.
    fn new(id: PageId, header: PageHeader, run_len: u64) -> Result<PageInfo, PageError> {
        let Some(kind @ (PageKind::Leaf | PageKind::Branch)) = header.kind() else {
            return Err(PageError::Kind {
                found: header.flags,
            });
        };
        if table_len(header.count) as u64 > run_len {
            return Err(PageError::Count {
                count: header.count,
                run_len,
            });
        }
        if kind == PageKind::Branch && header.count == 0 {
            return Err(PageError::EmptyBranch);
        }
        Ok(PageInfo {
            id,
            header,
            kind,
            run_len,
        })
    }

    /// Returns the ids of the page and its overflow pages.
    pub(crate) fn run(&self) -> std::ops::Range<u64> {
        self.id.0..self.id.0 + self.header.span()
    }
}

impl Page {
    /// Validates and copies the page of an inline bucket. Such a page has no id of its own.
    pub(crate) fn inline(bytes: &[u8]) -> Result<Page, PageError> {
        let run_len = bytes.len() as u64;
        let header = PageHeader::decode(bytes).ok_or(PageError::Short { len: run_len })?;
        if header.kind() != Some(PageKind::Leaf) {
            return Err(PageError::Kind {
                found: header.flags,
            });
        }
        let info = PageInfo::new(PageId(0), header, run_len)?;
        check_elements(bytes, &header, info.kind, run_len)?;
        Ok(Page {
            info,
            bytes: bytes.into(),
            skipped_len: 0,
        })
    }

    pub(crate) fn is_leaf(&self) -> bool {
        self.info.kind == PageKind::Leaf
    }

    /// Returns the number of bytes from the start of the page to the end of its last element.
    pub(crate) fn used_len(&self) -> usize {
        if self.len() == 0 {
            table_len(0)
        } else {
            self.bytes.len() + self.skipped_len
        }
    }

    /// Returns the number of elements.
    pub(crate) fn len(&self) -> usize {
        usize::from(self.info.header.count)
    }

    /// Returns the header of element `index`, which must be less than [`Page::len`].
    #[inline]
    pub(crate) fn element_header(&self, index: usize) -> ElementHeader {
        ElementHeader::decode(&self.bytes, self.info.kind, index)
    }

    /// Returns element `index`, which must be less than [`Page::len`]. In a branch, the value is
    /// empty.
    pub(crate) fn element(&self, index: usize) -> LeafElement<'_> {
        self.element_header(index).resolve(&self.bytes)
    }

    /// Returns all elements with their indexes.
    pub(crate) fn elements(&self) -> impl Iterator<Item = (usize, LeafElement<'_>)> {
        let bytes: &[u8] = &self.bytes;
        ElementHeader::decode_all(bytes, self.info.kind, self.info.header.count)
            .map(|(index, header)| (index, header.resolve(bytes)))
    }

    /// Returns the index of the first element at or after `from` that refers to another page, and
    /// that page. It is either the child of a branch or the root of a bucket that is not inline.
    pub(crate) fn next_child(&self, from: usize) -> Option<(usize, PageId)> {
        if !self.is_leaf() {
            if from >= self.len() {
                return None;
            }
            return Some((from, self.element_header(from).child));
        }

        // Few elements are buckets, so test the flags before slicing keys and values.
        let headers =
            ElementHeader::decode_all(&self.bytes, PageKind::Leaf, self.info.header.count);
        for (index, header) in headers.skip(from) {
            if header.is_bucket()
                && let Some((_, bucket)) = self.bucket(index)
                && !bucket.is_inline()
            {
                return Some((index, bucket.root));
            }
        }
        None
    }

    /// Returns the name and header of the bucket in element `index`, or `None` if the element is
    /// not a well-formed bucket.
    pub(crate) fn bucket(&self, index: usize) -> Option<(&[u8], BucketHeader)> {
        let element = self.element(index);
        if !element.is_bucket() || element.value.len() as u64 > self.max_bucket_value_len() {
            return None;
        }
        Some((element.key, BucketHeader::decode(element.value)?))
    }

    /// Returns the maximum accepted length of a bucket's value: a bucket header plus one page.
    /// bbolt itself inlines at most a quarter of a page. (bbolt bucket.go maxInlineBucketSize)
    pub(crate) fn max_bucket_value_len(&self) -> u64 {
        BUCKET_HEADER_LEN as u64 + self.info.run_len / self.info.header.span()
    }

    /// Returns the index at which a search for `key` continues. (bbolt cursor.go searchPage)
    ///
    /// In a leaf, this is the first element whose key is not less than `key`. In a branch, it is
    /// the last child whose key is not greater than `key`, or the first child if there is none.
    pub(crate) fn search(&self, key: &[u8]) -> usize {
        let mut low = 0;
        let mut high = self.len();
        while low < high {
            let middle = low.midpoint(high);
            let middle_key = self.element(middle).key;
            if middle_key < key || (middle_key == key && !self.is_leaf()) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        if self.is_leaf() {
            low
        } else {
            low.saturating_sub(1)
        }
    }
}

/// Encodes a page's header, element table and data into `bytes`, which must be zeroed and as long
/// as the page with its overflow pages. (bbolt node.go write)
pub(crate) fn encode_page<'a>(
    kind: PageKind,
    id: PageId,
    page_size: usize,
    elements: impl ExactSizeIterator<Item = (LeafElement<'a>, PageId)>,
    bytes: &mut [u8],
) -> Result<(), Error> {
    let count = u16::try_from(elements.len()).unwrap_or(u16::MAX);
    if count == u16::MAX {
        let error = PageError::Count {
            count,
            run_len: bytes.len() as u64,
        };
        return Err(Error::Page {
            page: id,
            offset: 0,
            error,
        });
    }
    let pages = bytes.len().div_ceil(page_size);
    let overflow = u32::try_from(pages - 1).expect("a run of 2^32 pages would not fit in memory");
    PageHeader {
        id,
        flags: kind.flags(),
        count,
        overflow,
    }
    .encode(bytes);

    let mut key_start = table_len(count);
    for (index, (LeafElement { flags, key, value }, child)) in elements.enumerate() {
        let value_start = key_start + key.len();
        let end = value_start + value.len();
        let header = ElementHeader {
            flags,
            child,
            key_start: key_start as u64,
            value_start: value_start as u64,
            end: end as u64,
        };
        header.encode(bytes, kind, index);
        bytes[key_start..value_start].copy_from_slice(key);
        bytes[value_start..end].copy_from_slice(value);
        key_start = end;
    }
    Ok(())
}
