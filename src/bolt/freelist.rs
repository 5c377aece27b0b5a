//! The freelist: its format on disk, and the allocation of pages from it.

use super::error::{Error, PageError};
use super::geometry::Geometry;
use super::page::{PAGE_HEADER_LEN, PageHeader, PageId, PageKind, le_u64, put_le_u64, to_usize};
use super::storage::ReadAt;

/// The header count which means that the real count is stored in place of the first id. (bbolt
/// freelist.go write)
const COUNT_ESCAPE: u16 = 0xFFFF;
/// Length of a page id in bytes.
const ID_LEN: usize = size_of::<u64>();
/// Length of the page header plus the 64-bit count that may follow it.
pub(crate) const FREELIST_PREFIX_LEN: usize = PAGE_HEADER_LEN + ID_LEN;
const READ_FAILED: &str = "cannot read the freelist";

/// A freelist page whose header has been validated. Its ids are read on demand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FreelistPage {
    id: PageId,
    overflow: u32,
    /// Offset of the first id, in bytes from the start of the file.
    ids_offset: u64,
    id_count: u64,
}

impl FreelistPage {
    /// Reads and checks the header of the freelist at `page`.
    pub(crate) fn open<R: ReadAt + ?Sized>(
        source: &R,
        geometry: &Geometry,
        page: PageId,
    ) -> Result<FreelistPage, Error> {
        geometry
            .check_start(page)
            .map_err(|error| geometry.error(page, error))?;
        let mut prefix = [0; FREELIST_PREFIX_LEN];
        source
            .read_full_at(&mut prefix, geometry.offset(page))
            .map_err(Error::io(READ_FAILED))?;
        FreelistPage::decode(&prefix, geometry, page)
    }

    /// Validates the header of the freelist at `page`, which must have passed
    /// [`Geometry::check_start`].
    pub(crate) fn decode(
        prefix: &[u8; FREELIST_PREFIX_LEN],
        geometry: &Geometry,
        page: PageId,
    ) -> Result<FreelistPage, Error> {
        let header = PageHeader::decode(prefix).expect("the prefix is longer than a page header");
        let run_len = geometry
            .check_header(page, &header)
            .map_err(|error| geometry.error(page, error))?;
        if header.kind() != Some(PageKind::Freelist) {
            return Err(geometry.error(
                page,
                PageError::Kind {
                    found: header.flags,
                },
            ));
        }
        let (ids_start, id_count) = match header.count {
            COUNT_ESCAPE => (FREELIST_PREFIX_LEN, le_u64(prefix, PAGE_HEADER_LEN)),
            count => (PAGE_HEADER_LEN, u64::from(count)),
        };
        if id_count > (run_len - ids_start as u64) / ID_LEN as u64 {
            return Err(geometry.error(
                page,
                PageError::FreelistCount {
                    count: id_count,
                    run_len,
                },
            ));
        }
        let ids_offset = geometry.offset(page) + ids_start as u64;
        Ok(FreelistPage {
            id: page,
            overflow: header.overflow,
            ids_offset,
            id_count,
        })
    }

    /// Returns the number of free pages.
    pub(crate) fn id_count(&self) -> u64 {
        self.id_count
    }

    /// Returns the number of overflow pages that the freelist itself occupies.
    pub(crate) fn overflow(&self) -> u32 {
        self.overflow
    }

    /// Returns the pages that the freelist itself occupies.
    pub(crate) fn page_ids(&self) -> impl Iterator<Item = PageId> + use<> {
        (self.id.0..=self.id.0 + u64::from(self.overflow)).map(PageId)
    }

    /// Calls `visit` with each free page id, in stored order. The ids are read in fixed-size
    /// chunks, so a corrupt count cannot cause a large allocation.
    pub(crate) fn for_each_id<R: ReadAt + ?Sized>(
        &self,
        source: &R,
        mut visit: impl FnMut(PageId),
    ) -> Result<(), Error> {
        let mut chunk = [0; 4096];
        let mut offset = self.ids_offset;
        let end = self.ids_offset + self.id_count * ID_LEN as u64;
        while offset < end {
            let len = to_usize(end - offset).min(chunk.len());
            source
                .read_full_at(&mut chunk[..len], offset)
                .map_err(Error::io(READ_FAILED))?;
            for id in chunk[..len].chunks_exact(ID_LEN) {
                visit(PageId(le_u64(id, 0)));
            }
            offset += len as u64;
        }
        Ok(())
    }
}

/// The in-memory freelist of a writer.
///
/// It behaves like bbolt's array freelist without open readers, so every page that an earlier
/// transaction freed can be allocated. (bbolt freelist.go, db.go freePages)
#[derive(Debug, Default)]
pub(crate) struct Freelist {
    /// Pages that can be allocated, in ascending order.
    free: Vec<PageId>,
    /// Pages that the current transaction has freed. The last committed version still uses them.
    pending: Vec<PageId>,
}

impl Freelist {
    pub(crate) fn new(mut ids: Vec<PageId>) -> Freelist {
        ids.sort_unstable();
        ids.dedup();
        Freelist {
            free: ids,
            pending: Vec::new(),
        }
    }

    /// Makes the pages that the last transaction freed available to the next one.
    pub(crate) fn release(&mut self) {
        if !self.pending.is_empty() {
            self.free.append(&mut self.pending);
            self.free.sort_unstable();
        }
    }

    /// Frees a page and its overflow at the end of this transaction.
    pub(crate) fn free(&mut self, page: PageId, overflow: u32) {
        self.pending
            .extend((page.0..=page.0 + u64::from(overflow)).map(PageId));
    }

    /// Removes the lowest run of `page_count` contiguous free pages and returns its first page.
    /// (bbolt freelist.go arrayAllocate)
    pub(crate) fn allocate(&mut self, page_count: usize) -> Option<PageId> {
        let mut run_length = 0;
        for index in 0..self.free.len() {
            let is_contiguous = index > 0 && self.free[index].0 - self.free[index - 1].0 == 1;
            run_length = if is_contiguous { run_length + 1 } else { 1 };
            if run_length == page_count {
                let start = index + 1 - page_count;
                let first = self.free[start];
                self.free.drain(start..=index);
                return Some(first);
            }
        }
        None
    }

    /// Returns the number of pages to allocate for the freelist itself. As in bbolt, this is
    /// sometimes one more than necessary. (bbolt tx.go commitFreelist)
    pub(crate) fn page_count(&self, page_size: usize) -> usize {
        let count = self.len();
        let escape = usize::from(count >= usize::from(COUNT_ESCAPE));
        (PAGE_HEADER_LEN + ID_LEN * (count + escape)) / page_size + 1
    }

    /// Encodes the freelist into `bytes`, which must be `page_count` zeroed pages.
    ///
    /// Pending ids are included, because they are free after this commit.
    pub(crate) fn encode(&self, id: PageId, page_count: usize, bytes: &mut [u8]) {
        let mut ids: Vec<PageId> = self.free.iter().chain(&self.pending).copied().collect();
        ids.sort_unstable();
        let count = u16::try_from(ids.len()).unwrap_or(COUNT_ESCAPE);
        let overflow = u32::try_from(page_count - 1)
            .expect("a freelist of 2^32 pages would not fit in memory");
        PageHeader {
            id,
            flags: PageKind::Freelist.flags(),
            count,
            overflow,
        }
        .encode(bytes);

        let mut offset = PAGE_HEADER_LEN;
        if count == COUNT_ESCAPE {
            put_le_u64(bytes, offset, ids.len() as u64);
            offset += ID_LEN;
        }
        for id in ids {
            put_le_u64(bytes, offset, id.0);
            offset += ID_LEN;
        }
    }

    fn len(&self) -> usize {
        self.free.len() + self.pending.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn freelist_with(ids: impl IntoIterator<Item = u64>) -> Freelist {
        Freelist::new(ids.into_iter().map(PageId).collect())
    }

    /// Returns the ids in the encoded freelist `bytes`, as if it were stored at `page`.
    fn decode_ids(bytes: &[u8], page: PageId) -> Result<Vec<PageId>, Error> {
        let high_water = PageId(page.0 + bytes.len() as u64 / 4096);
        let file_len = high_water.0 * 4096;
        let geometry = Geometry {
            page_size: 4096,
            high_water,
            file_len,
        };
        let (prefix, _) = bytes.split_first_chunk().unwrap();
        let mut freelist = FreelistPage::decode(prefix, &geometry, page)?;
        // `bytes` starts at the freelist page, not at the start of the file.
        freelist.ids_offset -= geometry.offset(page);
        let mut ids = Vec::new();
        freelist.for_each_id(bytes, |id| ids.push(id))?;
        Ok(ids)
    }

    #[test]
    fn allocate_takes_lowest_run_that_fits() {
        let mut free = freelist_with([2, 4, 5, 7, 8, 9]);
        assert_eq!(free.allocate(2), Some(PageId(4)));
        assert_eq!(free.allocate(2), Some(PageId(7)));
        assert_eq!(free.allocate(2), None);
        assert_eq!(free.allocate(1), Some(PageId(2)));
        assert_eq!(free.free, [PageId(9)]);
    }

    #[test]
    fn freed_pages_are_not_reused_before_next_transaction() {
        let mut free = freelist_with([]);
        free.free(PageId(3), 1);
        assert_eq!(free.allocate(1), None);
        free.release();
        assert_eq!(free.allocate(2), Some(PageId(3)));
    }

    #[test]
    fn freelists_around_65535_ids_keep_their_last_id() {
        for count in [0_u64, 1, 65534, 65535, 65536] {
            let free = freelist_with(2..2 + count);
            let page_count = free.page_count(4096);
            let mut bytes = vec![0; page_count * 4096];
            free.encode(PageId(1_000_000), page_count, &mut bytes);
            assert_eq!(
                decode_ids(&bytes, PageId(1_000_000)).unwrap(),
                free.free,
                "{count} ids"
            );
            let header = PageHeader::decode(&bytes).unwrap();
            assert_eq!(
                u64::from(header.count),
                count.min(65535),
                "bbolt escapes no count that fits"
            );
        }
    }

    /// bbolt counts 16 bytes for the header and 8 for each id, and adds a page even if the last one
    /// is exactly full. (bbolt freelist.go size, tx.go commitFreelist)
    #[test]
    fn freelist_that_exactly_fills_its_pages_gets_one_more() {
        fn pages_for(id_count: u64) -> usize {
            freelist_with(2..2 + id_count).page_count(4096)
        }

        assert_eq!(
            [0, 509, 510, 511, 1021, 1022].map(pages_for),
            [1, 1, 2, 2, 2, 3]
        );
        // From 65,535 ids on, the count takes up the space of one more id.
        assert_eq!([66_044, 66_045].map(pages_for), [129, 130]);
    }

    #[test]
    fn id_count_that_exceeds_page_is_rejected() {
        let mut page = vec![0; 4096];
        PageHeader {
            id: PageId(2),
            flags: 0x10,
            count: COUNT_ESCAPE,
            overflow: 0,
        }
        .encode(&mut page);
        page[16..24].copy_from_slice(&u64::MAX.to_le_bytes());
        let error = decode_ids(&page, PageId(2)).unwrap_err();
        let expected = PageError::FreelistCount {
            count: u64::MAX,
            run_len: 4096,
        };
        assert!(
            matches!(error, Error::Page { error, .. } if error == expected),
            "{error}"
        );
        for (count, is_valid) in [(509, true), (510, true), (511, false), (512, false)] {
            PageHeader {
                id: PageId(2),
                flags: 0x10,
                count,
                overflow: 0,
            }
            .encode(&mut page);
            assert_eq!(
                decode_ids(&page, PageId(2)).is_ok(),
                is_valid,
                "{count} ids"
            );
        }
    }
}
