//! The leaves and branches of one committed state: each is checked when it is read, and then
//! slices.

use super::element::{
    BUCKET_HEADER_LEN, BucketHeader, Element, LeafElement, check_elements, table_len,
};
use super::error::{Error, PageError};
use super::geometry::Geometry;
use super::page::{PageHeader, PageId, PageKind, to_usize};
use super::read_ahead::{Bytes, Source};
use super::storage::ReadAt;

/// The pages of a file.
#[derive(Debug)]
pub(crate) struct Pages<R> {
    pub(crate) source: Source<R>,
    pub(crate) geometry: Geometry,
}

/// The header of a leaf or branch, within the bounds of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) id: PageId,
    pub(crate) header: PageHeader,
    pub(crate) kind: PageKind,
    /// Bytes of the page and its overflow.
    pub(crate) run_len: u64,
}

/// A leaf or branch with its overflow, as far as its elements go.
#[derive(Debug, Clone)]
pub(crate) struct Page {
    pub(crate) head: Head,
    pub(crate) bytes: Bytes,
}

impl<R: ReadAt> Pages<R> {
    pub(crate) fn new(source: R, geometry: Geometry) -> Pages<R> {
        Pages {
            source: Source::new(source, geometry.file_len),
            geometry,
        }
    }

    /// Reads the header of a leaf or branch. Who follows pointers learns here how long a run is,
    /// before its bytes are read: hostile runs can overlap, and a branch can name one of them
    /// 65535 times.
    pub(crate) fn head(&self, id: PageId) -> Result<Head, Error> {
        let fail = |error| self.geometry.error(id, error);
        self.geometry.check_start(id).map_err(fail)?;
        let header = PageHeader::decode(&self.bytes(id, self.geometry.page_size)?)
            .expect("a page has a header");
        let run_len = self.geometry.check_header(id, &header).map_err(fail)?;
        Head::new(id, header, run_len).map_err(fail)
    }

    /// Reads the page of a header.
    pub(crate) fn page(&self, head: Head) -> Result<Page, Error> {
        // The table is given back before more is read: then its room is used again.
        let end = check_elements(
            &self.bytes(head.id, table_len(head.header.count))?,
            &head.header,
            head.kind,
            head.run_len,
        );
        let end = end.map_err(|error| self.geometry.error(head.id, error))?;
        // Not to the end of the run: in a sparse file that can be terabytes away.
        // The first slot of the table is always included, so that the check can tell an empty leaf
        // from a wrong count.
        let bytes = self.bytes(head.id, to_usize(end).max(table_len(1)))?;
        // A branch is kept while the pages below it are read, which would then need another room.
        let is_copied = head.kind == PageKind::Branch && head.header.overflow == 0;
        Ok(Page {
            head,
            bytes: if is_copied { bytes[..].into() } else { bytes },
        })
    }

    fn bytes(&self, page: PageId, len: usize) -> Result<Bytes, Error> {
        let offset = self.geometry.offset(page);
        let bytes = self
            .source
            .bytes(offset, len)
            .map_err(Error::io("cannot read a page"))?;
        if bytes.len() < len {
            let (end, file_len) = (
                offset.saturating_add(len as u64),
                offset + bytes.len() as u64,
            );
            return Err(self
                .geometry
                .error(page, PageError::Truncated { end, file_len }));
        }
        Ok(bytes)
    }
}

impl Head {
    fn new(id: PageId, header: PageHeader, run_len: u64) -> Result<Head, PageError> {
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
        Ok(Head {
            id,
            header,
            kind,
            run_len,
        })
    }

    /// Pages of the run, its first included.
    pub(crate) fn run(&self) -> std::ops::Range<u64> {
        self.id.0..self.id.0 + self.header.span()
    }
}

impl Page {
    /// The page of an inline bucket, which has no id of its own.
    pub(crate) fn inline(bytes: &[u8]) -> Result<Page, PageError> {
        let run_len = bytes.len() as u64;
        let header = PageHeader::decode(bytes).ok_or(PageError::Short { len: run_len })?;
        if header.kind() != Some(PageKind::Leaf) {
            return Err(PageError::Kind {
                found: header.flags,
            });
        }
        let head = Head::new(PageId(0), header, run_len)?;
        check_elements(bytes, &header, head.kind, run_len)?;
        Ok(Page {
            head,
            bytes: bytes.into(),
        })
    }

    pub(crate) fn is_leaf(&self) -> bool {
        self.head.kind == PageKind::Leaf
    }

    /// Returns the number of bytes from the start of the page to the end of its last element.
    pub(crate) fn used_len(&self) -> usize {
        if self.len() == 0 {
            table_len(0)
        } else {
            self.bytes.len()
        }
    }

    /// Number of elements.
    pub(crate) fn len(&self) -> usize {
        usize::from(self.head.header.count)
    }

    /// Element `index`, which must be below the count: where its parts are.
    #[inline]
    pub(crate) fn place(&self, index: usize) -> Element {
        Element::decode(&self.bytes, self.head.kind, index)
    }

    /// Element `index`, which must be below the count. That of a branch has no value.
    pub(crate) fn element(&self, index: usize) -> LeafElement<'_> {
        self.place(index).within(&self.bytes)
    }

    /// All elements, with their indexes.
    pub(crate) fn elements(&self) -> impl Iterator<Item = (usize, LeafElement<'_>)> {
        let bytes: &[u8] = &self.bytes;
        Element::all(bytes, self.head.kind, self.head.header.count)
            .map(|(index, place)| (index, place.within(bytes)))
    }

    /// The first element from `from` on that has a page below it, and that page: a child, or the
    /// root of a bucket that isn't inline.
    pub(crate) fn below(&self, from: usize) -> Option<(usize, PageId)> {
        if !self.is_leaf() {
            return (from < self.len()).then(|| (from, self.place(from).child));
        }
        // Looked at without their keys: nearly all elements are plain.
        let all = Element::all(&self.bytes, PageKind::Leaf, self.head.header.count);
        let mut buckets = all.skip(from).filter(|(_, element)| element.is_bucket());
        buckets.find_map(|(index, _)| {
            Some((
                index,
                self.bucket(index).filter(|(_, it)| !it.is_inline())?.1.root,
            ))
        })
    }

    /// Name and header of the bucket that element `index` has, if it has one.
    pub(crate) fn bucket(&self, index: usize) -> Option<(&[u8], BucketHeader)> {
        let element = self.element(index);
        let is_bucket = element.is_bucket() && element.value.len() as u64 <= self.most_of_bucket();
        Some((
            element.key,
            BucketHeader::decode(element.value).filter(|_| is_bucket)?,
        ))
    }

    /// Bytes of the longest value of a bucket: an inline one has at most a quarter of a page.
    /// (bbolt bucket.go maxInlineBucketSize)
    pub(crate) fn most_of_bucket(&self) -> u64 {
        BUCKET_HEADER_LEN as u64 + self.head.run_len / self.head.header.span()
    }

    /// Index of the first element whose key is not below `key`; on a branch, of the child that may
    /// hold it: the last whose key is not above it, or the first. (bbolt cursor.go searchPage)
    pub(crate) fn search(&self, key: &[u8]) -> usize {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low.midpoint(high);
            let found = self.element(middle).key;
            if found < key || found == key && !self.is_leaf() {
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

/// Encodes a leaf or branch with its overflow: header, elements and data. `bytes` are zero, and as
/// long as its pages. (bbolt node.go write)
pub(crate) fn encode_page<'a>(
    kind: PageKind,
    id: PageId,
    page_size: usize,
    elements: impl ExactSizeIterator<Item = (LeafElement<'a>, PageId)>,
    bytes: &mut [u8],
) -> Result<(), Error> {
    let too_many = PageError::Count {
        count: u16::MAX,
        run_len: bytes.len() as u64,
    };
    let count = u16::try_from(elements.len())
        .ok()
        .filter(|count| *count < u16::MAX);
    let count = count.ok_or(Error::Page {
        page: id,
        offset: 0,
        error: too_many,
    })?;
    let pages = bytes.len().div_ceil(page_size);
    let overflow = u32::try_from(pages - 1).expect("a run of 2^32 pages would not fit in memory");
    PageHeader {
        id,
        flags: kind.flags(),
        count,
        overflow,
    }
    .encode(bytes);
    let mut at = table_len(count);
    for (index, (LeafElement { flags, key, value }, child)) in elements.enumerate() {
        let (value_start, end) = (at + key.len(), at + key.len() + value.len());
        let place = Element {
            flags,
            child,
            key_start: at as u64,
            value_start: value_start as u64,
            end: end as u64,
        };
        place.encode(bytes, kind, index);
        bytes[at..value_start].copy_from_slice(key);
        bytes[value_start..end].copy_from_slice(value);
        at = end;
    }
    Ok(())
}
