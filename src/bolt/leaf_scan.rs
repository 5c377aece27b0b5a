//! Recovery of leaf pages by their content, for files whose trees are corrupt.
//!
//! bbolt packs a leaf without gaps. The position of the first key reveals the number of elements,
//! and each element header says where its data ends. The elements of a leaf can therefore be found
//! even if its page header is destroyed. No checksum protects them, so callers must validate what
//! they get.

use std::ops::Range;

use super::element::{BUCKET_FLAG, ELEMENT_LEN, ElementHeader, split_bucket, table_len};
use super::error::Error;
use super::inspect::ElementView;
use super::page::{
    MAX_KEY_LEN, MIN_PAGE_SIZE, PAGE_HEADER_LEN, PageHeader, PageId, PageKind, is_page_size,
    to_usize,
};
use super::read_ahead::ReadAhead;
use super::storage::ReadAt;

/// The number of supported page sizes: 1024, 2048, and so on up to 65536.
const PAGE_SIZE_COUNT: usize = 7;
/// The number of pages that must agree on a page size for the scan to stop early.
const DECISIVE_VOTE_COUNT: u64 = 64;
/// The total length of overflow pages that may be read, as a multiple of the file size. A limit is
/// needed because the pages of a malicious file can overlap.
const OVERFLOW_BUDGET_FACTOR: u64 = 4;
/// The total length of overflow pages that may be read, however small the file is.
const MIN_OVERFLOW_BUDGET: u64 = 64 << 20;
/// The maximum length of a single read.
const MAX_READ_LEN: usize = 1 << 20;

/// Returns the page size under which the most page headers lie at the offset that their id implies,
/// or `None` if no page header is found.
///
/// # Errors
/// Fails only if the file cannot be read.
pub fn guess_page_size<R: ReadAt>(source: R) -> Result<Option<usize>, Error> {
    let file_len = source
        .byte_len()
        .map_err(Error::io("cannot read the size of the file"))?;
    let source = ReadAhead::new(source, file_len);

    // `votes[i]` counts the headers that imply the page size `MIN_PAGE_SIZE << i`.
    let mut votes = [0_u64; PAGE_SIZE_COUNT];
    let mut bytes = [0; PAGE_HEADER_LEN];
    for offset in (MIN_PAGE_SIZE as u64..file_len).step_by(MIN_PAGE_SIZE) {
        let read_len = source
            .read_full_at(&mut bytes, offset)
            .map_err(Error::io("cannot read a page"))?;
        let Some(header) = PageHeader::decode(&bytes[..read_len]) else {
            break;
        };
        let Some(page_size) = implied_page_size(&header, offset) else {
            continue;
        };
        let vote_count = &mut votes[(page_size / MIN_PAGE_SIZE).ilog2() as usize];
        *vote_count += 1;
        if *vote_count >= DECISIVE_VOTE_COUNT {
            return Ok(Some(page_size));
        }
    }

    // In a tie, the smallest page size wins.
    let max_votes = votes.into_iter().max().unwrap_or_default();
    if max_votes == 0 {
        return Ok(None);
    }
    let winner = votes.iter().position(|count| *count == max_votes);
    Ok(winner.map(|index| MIN_PAGE_SIZE << index))
}

/// Returns the page size under which `header` belongs at `offset`, or `None` if there is no such
/// size or the header's flags are invalid.
fn implied_page_size(header: &PageHeader, offset: u64) -> Option<usize> {
    let page_size = to_usize(offset.checked_div(header.id.0)?);
    let is_valid =
        offset.is_multiple_of(header.id.0) && is_page_size(page_size) && header.kind().is_some();
    is_valid.then_some(page_size)
}

/// Reads arbitrary pages as leaves, regardless of whether a tree refers to them.
#[derive(Debug)]
pub struct LeafReader<R> {
    source: ReadAhead<R>,
    page_size: usize,
    file_len: u64,
    /// The current page.
    page: PageId,
    /// Holds the current page and the pages after it in its first `len` bytes.
    buffer: Vec<u8>,
    len: usize,
    /// The number of bytes of overflow pages that may still be read.
    overflow_budget: u64,
}

/// The elements that were recovered from a page that appears to be a leaf.
#[derive(Debug)]
pub struct FoundLeaf {
    /// The elements whose data is present, in page order.
    pub elements: Vec<ElementView>,
    /// Whether the leaf is intact: all elements were recovered, and no foreign data follows them.
    pub is_whole: bool,
}

impl<R: ReadAt> LeafReader<R> {
    /// Creates a reader that divides `source` into pages of `page_size` bytes.
    ///
    /// # Errors
    /// Fails only if the length of the file cannot be read.
    pub fn new(source: R, page_size: usize) -> Result<LeafReader<R>, Error> {
        let file_len = source
            .byte_len()
            .map_err(Error::io("cannot read the size of the file"))?;
        let source = ReadAhead::new(source, file_len);
        let overflow_budget = file_len
            .saturating_mul(OVERFLOW_BUDGET_FACTOR)
            .max(MIN_OVERFLOW_BUDGET);
        Ok(LeafReader {
            source,
            page_size,
            file_len,
            page: PageId(0),
            buffer: Vec::new(),
            len: 0,
            overflow_budget,
        })
    }

    /// Returns the page size in bytes.
    pub fn page_size(&self) -> usize {
        self.page_size
    }

    /// Returns the number of pages in the file, including a truncated last page.
    pub fn page_count(&self) -> u64 {
        self.file_len.div_ceil(self.page_size as u64)
    }

    /// Moves to `page`. If the page appears to be a leaf, reads its overflow pages and returns its
    /// elements.
    ///
    /// # Errors
    /// Fails only if the file cannot be read.
    pub fn leaf(&mut self, page: PageId) -> Result<Option<FoundLeaf>, Error> {
        self.page = page;
        self.len = 0;
        self.read_to(self.page_size)?;
        let Some(count) = infer_element_count(self.run(), page) else {
            return Ok(None);
        };
        self.read_to(table_len(count))?;
        let end = plausible_elements(self.run(), count, u64::MAX)
            .map(|element| element.end)
            .max()
            .unwrap_or_default();
        self.read_to(to_usize(end))?;
        let mut leaf = FoundLeaf::decode(self.run(), count, 0);
        // bbolt fills the rest of the last page with zeros, so any other byte comes from a
        // different write.
        let rest = self.run().get(to_usize(end)..).unwrap_or_default();
        leaf.is_whole &= rest.iter().all(|byte| *byte == 0);
        Ok(Some(leaf))
    }

    /// Returns the bytes that have been read so far of the current page and the pages after it.
    pub fn run(&self) -> &[u8] {
        &self.buffer[..self.len]
    }

    /// Extends [`LeafReader::run`] to `len` bytes. Stops early at the end of the file, or at a page
    /// that has its own header and was therefore written later.
    ///
    /// # Errors
    /// Fails only if the file cannot be read.
    pub fn read_to(&mut self, len: usize) -> Result<(), Error> {
        let offset = self.page.0.saturating_mul(self.page_size as u64);
        // Read complete pages, so that the header of a later page is never cut in half.
        let len = len
            .next_multiple_of(self.page_size)
            .min(to_usize(self.file_len.saturating_sub(offset)));
        while self.len < len {
            // The length comes from the file and may be corrupt, so the buffer grows in steps.
            let start = self.len;
            let end = len.min(start + MAX_READ_LEN);
            // The first read of a page does not count as overflow.
            if start > 0 && !self.try_spend_budget((end - start) as u64) {
                break;
            }

            self.buffer.resize(end.max(self.buffer.len()), 0);
            let read_len = self
                .source
                .read_full_at(&mut self.buffer[start..end], offset + start as u64)
                .map_err(Error::io("cannot read a page"))?;
            self.len = start + read_len;
            if let Some(header_offset) = self.find_next_page_header(start) {
                self.len = header_offset;
                break;
            }
            if self.len < end {
                break;
            }
        }
        Ok(())
    }

    /// Deducts `len` bytes from the overflow budget, or returns `false` if too few are left.
    fn try_spend_budget(&mut self, len: u64) -> bool {
        if len > self.overflow_budget {
            return false;
        }
        self.overflow_budget -= len;
        true
    }

    /// Returns the offset in the run of the first following page that has a valid header of its
    /// own. The search starts at byte `from`.
    fn find_next_page_header(&self, from: usize) -> Option<usize> {
        let run = self.run();
        (from.max(self.page_size)..run.len())
            .step_by(self.page_size)
            .find(|offset| {
                let id = PageId(self.page.0 + (offset / self.page_size) as u64);
                PageHeader::decode(&run[*offset..])
                    .is_some_and(|header| header.id == id && header.kind().is_some())
            })
    }
}

impl FoundLeaf {
    /// Decodes a leaf with `count` elements. `offset` is the position of `bytes` in the run.
    fn decode(bytes: &[u8], count: u16, offset: usize) -> FoundLeaf {
        let mut elements = Vec::new();
        for element in plausible_elements(bytes, count, bytes.len() as u64) {
            let value_start = offset + to_usize(element.value_start);
            elements.push(ElementView {
                is_bucket: element.is_bucket(),
                key: offset + to_usize(element.key_start)..value_start,
                value: value_start..offset + to_usize(element.end),
                child: None,
            });
        }
        let is_whole = elements.len() == usize::from(count);
        FoundLeaf { elements, is_whole }
    }

    /// Returns the leaf of the inline bucket whose value is `run[value]`, or `None` if the bucket
    /// is not inline, is empty or is corrupt.
    pub fn inline(run: &[u8], value: &Range<usize>) -> Option<FoundLeaf> {
        let bytes = run.get(value.clone())?;
        let (_, page) = split_bucket(bytes).ok()?;
        let page = page.filter(|page| page.len() >= table_len(1))?;
        let count = infer_element_count(page, PageId(0))?;
        Some(FoundLeaf::decode(page, count, value.end - page.len()))
    }
}

/// Returns the number of elements of the leaf at `page`, or `None` if `bytes` cannot be a leaf.
///
/// The position of the first key is preferred to the page header, which may have been overwritten.
fn infer_element_count(bytes: &[u8], page: PageId) -> Option<u16> {
    if bytes.len() < table_len(1) {
        return None;
    }

    // The first key starts where the element table ends. (bbolt node.go write)
    let first = ElementHeader::decode(bytes, PageKind::Leaf, 0);
    let slots_len = first.key_start - PAGE_HEADER_LEN as u64;
    if slots_len > 0
        && slots_len.is_multiple_of(ELEMENT_LEN as u64)
        && is_plausible(&first)
        && let Ok(count) = u16::try_from(slots_len / ELEMENT_LEN as u64)
    {
        return Some(count);
    }

    let header = PageHeader::decode(bytes)?;
    let is_leaf = header.id == page && header.kind() == Some(PageKind::Leaf);
    (is_leaf && header.count > 0).then_some(header.count)
}

/// Returns whether `element` has known flags and a valid key length.
fn is_plausible(element: &ElementHeader) -> bool {
    element.flags & !BUCKET_FLAG == 0
        && (1..=MAX_KEY_LEN as u64).contains(&(element.value_start - element.key_start))
}

/// Returns the plausible elements of a leaf that end within `len` bytes and overlap neither the
/// previous nor the next element.
fn plausible_elements(bytes: &[u8], count: u16, len: u64) -> impl Iterator<Item = ElementHeader> {
    let available_slots = bytes.len().saturating_sub(PAGE_HEADER_LEN) / ELEMENT_LEN;
    let count = usize::from(count).min(available_slots);
    let mut previous_end = table_len(u16::try_from(count).unwrap_or(u16::MAX)) as u64;
    (0..count).filter_map(move |index| {
        let element = ElementHeader::decode(bytes, PageKind::Leaf, index);
        if !is_plausible(&element) || element.key_start < previous_end || element.end > len {
            return None;
        }
        if index + 1 < count {
            let next = ElementHeader::decode(bytes, PageKind::Leaf, index + 1);
            if is_plausible(&next) && next.key_start < element.end {
                return None;
            }
        }
        previous_end = element.end;
        Some(element)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::Db;

    /// Returns a file with 40 log entries. Entry 20 needs overflow pages.
    fn log_file(page_size: usize) -> Vec<u8> {
        let mut db = Db::create(Vec::new(), page_size).unwrap();
        for index in 0..40_u64 {
            let mut tx = db.begin().unwrap();
            tx.create_bucket_if_not_exists(b"logs").unwrap();
            tx.put(
                b"logs",
                &index.to_be_bytes(),
                &vec![7; if index == 20 { 3 * page_size } else { 100 }],
            )
            .unwrap();
            tx.commit().unwrap();
        }
        db.into_storage()
    }

    /// Returns the 8-byte keys of all pages that appear to be leaves.
    fn recovered_keys(bytes: &[u8], page_size: usize) -> std::collections::BTreeSet<u64> {
        let mut leaves = LeafReader::new(bytes, page_size).unwrap();
        let mut found = std::collections::BTreeSet::new();
        for page in 2..leaves.page_count() {
            let Some(leaf) = leaves.leaf(PageId(page)).unwrap() else {
                continue;
            };
            for element in &leaf.elements {
                if let Ok(key) = leaves.run()[element.key.clone()].try_into() {
                    found.insert(u64::from_be_bytes(key));
                }
            }
        }
        found
    }

    #[test]
    fn page_size_is_guessed_without_meta_pages() {
        for page_size in [1024, 4096, 16384, 65536] {
            let mut bytes = log_file(page_size);
            bytes[..2 * page_size].fill(0);
            assert_eq!(guess_page_size(&bytes[..]).unwrap(), Some(page_size));
            // A single header that implies half the real page size is outvoted.
            if page_size > 1024 {
                bytes[2 * page_size..2 * page_size + 8].copy_from_slice(&4_u64.to_le_bytes());
                assert_eq!(guess_page_size(&bytes[..]).unwrap(), Some(page_size));
            }
        }
        assert_eq!(guess_page_size(&[0_u8; 9000][..]).unwrap(), None);
    }

    #[test]
    fn element_with_unknown_flags_or_invalid_key_length_is_implausible() {
        fn plausible(flags: u32, key_len: u32) -> bool {
            let element = [flags, 16, key_len, 5].map(u32::to_le_bytes).concat();
            is_plausible(&ElementHeader::decode(
                &[vec![0; PAGE_HEADER_LEN], element].concat(),
                PageKind::Leaf,
                0,
            ))
        }
        assert!(plausible(0, 8) && plausible(1, 4) && plausible(0, 32_768));
        assert!(!plausible(2, 8) && !plausible(0, 0) && !plausible(0, 32_769));
    }

    #[test]
    fn element_count_is_inferred_from_first_key_or_page_header() {
        /// Infers the count of a page 7 with the given header and two element slots. The first
        /// element is valid if its position is 32 and its key is not empty.
        fn inferred_count(
            id: u64,
            flags: u16,
            count: u16,
            first_pos: u32,
            first_key_len: u32,
        ) -> Option<u16> {
            let mut bytes = vec![0; 200];
            PageHeader {
                id: PageId(id),
                flags,
                count,
                overflow: 0,
            }
            .encode(&mut bytes);
            let elements = [[0, first_pos, first_key_len, 5], [0, 29, 8, 5]];
            let elements: Vec<u8> = elements
                .as_flattened()
                .iter()
                .flat_map(|field: &u32| field.to_le_bytes())
                .collect();
            bytes[PAGE_HEADER_LEN..][..32].copy_from_slice(&elements);
            infer_element_count(&bytes, PageId(7))
        }
        assert_eq!(inferred_count(7, 2, 2, 32, 8), Some(2));
        assert_eq!(
            inferred_count(0, 0, 0, 32, 8),
            Some(2),
            "the header was written over"
        );
        assert_eq!(
            inferred_count(7, 2, 5, 33, 8),
            Some(5),
            "the first element doesn't follow a table"
        );
        assert_eq!(
            inferred_count(7, 2, 5, 32, 0),
            Some(5),
            "the first element has no key"
        );
        assert_eq!(inferred_count(7, 2, 5, 0, 8), Some(5), "there is no table");
        for (id, flags, count) in [(8, 2, 5), (7, 1, 5), (7, 2, 0)] {
            assert_eq!(
                inferred_count(id, flags, count, 33, 8),
                None,
                "another page, another kind, and no element"
            );
        }
    }

    fn empty_header(id: u64, flags: u16) -> PageHeader {
        PageHeader {
            id: PageId(id),
            flags,
            count: 0,
            overflow: 0,
        }
    }

    /// Builds a leaf at page 2 whose only value extends into page 3, and applies `change` to the
    /// file. Returns the length of the run that is read, and whether the leaf is intact.
    fn scan_modified_leaf(change: impl Fn(&mut [u8])) -> (usize, bool) {
        let mut bytes = vec![0; 4 * 4096];
        let header = PageHeader {
            id: PageId(2),
            flags: 2,
            count: 1,
            overflow: 1,
        };
        header.encode(&mut bytes[2 * 4096..]);
        let element = [0_u32, 16, 8, 5000].map(u32::to_le_bytes).concat();
        bytes[2 * 4096 + 16..][..16].copy_from_slice(&element);
        change(&mut bytes);

        let mut leaves = LeafReader::new(&bytes[..], 4096).unwrap();
        let is_intact = leaves.leaf(PageId(2)).unwrap().unwrap().is_whole;
        (leaves.run().len(), is_intact)
    }

    #[test]
    fn leaf_is_intact_only_if_zeros_follow_its_data() {
        assert_eq!(scan_modified_leaf(|_| ()), (8192, true));
        assert_eq!(
            scan_modified_leaf(|bytes| bytes[4 * 4096 - 1] = 1),
            (8192, false)
        );
    }

    #[test]
    fn leaf_ends_at_next_valid_page_header() {
        let (run_len, _) =
            scan_modified_leaf(|bytes| empty_header(3, 2).encode(&mut bytes[3 * 4096..]));
        assert_eq!(run_len, 4096);

        // With a wrong id or invalid flags, the bytes are treated as part of the value.
        for header in [empty_header(9, 2), empty_header(3, 99)] {
            assert_eq!(
                scan_modified_leaf(|bytes| header.encode(&mut bytes[3 * 4096..])),
                (8192, true)
            );
        }
    }

    #[test]
    fn entries_are_recovered_without_meta_pages_or_leaf_headers() {
        let mut bytes = log_file(4096);
        bytes[..2 * 4096].fill(0xff);
        for page in 2..bytes.len() / 4096 {
            if bytes[page * 4096 + 8] == 2 {
                bytes[page * 4096..page * 4096 + 16].fill(0xff);
            }
        }
        assert_eq!(recovered_keys(&bytes, 4096), (0..40).collect());
    }

    #[test]
    fn value_with_overwritten_overflow_page_is_skipped() {
        let mut bytes = log_file(4096);

        let runs: Vec<usize> = (2..bytes.len() / 4096)
            .filter(|page| {
                let header = PageHeader::decode(&bytes[page * 4096..]).unwrap();
                header.id == PageId(*page as u64) && header.overflow > 0
            })
            .collect();
        for page in runs {
            let id = PageId(page as u64 + 1);
            PageHeader {
                id,
                flags: 2,
                count: 0,
                overflow: 0,
            }
            .encode(&mut bytes[(page + 1) * 4096..]);
        }
        let found = recovered_keys(&bytes, 4096);
        assert!(!found.contains(&20) && found.contains(&19), "{found:?}");
    }
}
