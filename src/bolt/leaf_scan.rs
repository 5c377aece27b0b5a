//! Pages by their own look: what can still be read when no tree leads there.
//!
//! bbolt packs a leaf without gaps: its first element says how many there are, and each says where
//! its data ends. So the entries of a leaf are found even when its header is destroyed. Nothing
//! here is proven by a checksum: callers know their entries.

use std::ops::Range;

use super::element::{BUCKET_FLAG, ELEMENT_LEN, Element, split_bucket, table_len};
use super::error::Error;
use super::inspect::ElementView;
use super::page::{
    MAX_KEY_LEN, PAGE_HEADER_LEN, PageHeader, PageId, PageKind, is_page_size, to_usize,
};
use super::read_ahead::Source;
use super::storage::ReadAt;

/// Bytes that are looked at for a page size, each [`STEP`] bytes.
const STEP: u64 = 1024;
/// Pages that must agree on their size before the rest of the file is left out.
const ENOUGH: u64 = 64;
/// Bytes of overflow that are read for each byte of the file, and of any file: hostile runs can
/// overlap.
const MOST_OVERLAP: u64 = 4;
const LEAST_OVERLAP: u64 = 64 << 20;

/// The page size by which most pages are where their own numbers put them; `None` if there are no
/// pages.
///
/// # Errors
/// Only if the file can't be read.
pub fn guess_page_size<R: ReadAt>(source: R) -> Result<Option<usize>, Error> {
    let file_len = source
        .byte_len()
        .map_err(Error::io("cannot read the size of the file"))?;
    let source = Source::new(source, file_len);
    // One count for each of 1024, 2048, ... 65536.
    let mut votes = [0_u64; 7];
    let mut head = [0; PAGE_HEADER_LEN];
    for offset in (STEP..file_len).step_by(1024) {
        let read = source
            .read_full_at(&mut head, offset)
            .map_err(Error::io("cannot read a page"))?;
        let Some(header) = PageHeader::decode(&head[..read]) else {
            break;
        };
        let size = offset
            .checked_div(header.id.0)
            .filter(|size| size * header.id.0 == offset)
            .map(to_usize);
        if let Some(size) = size.filter(|size| is_page_size(*size) && header.kind().is_some()) {
            let vote = &mut votes[size.ilog2() as usize - 10];
            *vote += 1;
            if *vote >= ENOUGH {
                return Ok(Some(size));
            }
        }
    }
    let most = votes.iter().copied().max().filter(|most| *most > 0);
    Ok(most
        .and_then(|most| votes.iter().position(|votes| *votes == most))
        .map(|at| 1024 << at))
}

/// Reads what is at a page and after it, wherever that is in a file.
#[derive(Debug)]
pub struct LeafReader<R> {
    source: Source<R>,
    page_size: usize,
    file_len: u64,
    page: PageId,
    /// Its first `len` bytes are of the run that was read last.
    buffer: Vec<u8>,
    len: usize,
    /// Bytes of overflow that may still be read.
    budget: u64,
}

/// A page that looks like a leaf.
#[derive(Debug)]
pub struct FoundLeaf {
    /// The pairs whose bytes are there, in the order of the page.
    pub elements: Vec<ElementView>,
    /// Whether these are all that it had, and nothing else is there.
    pub is_whole: bool,
}

impl<R: ReadAt> LeafReader<R> {
    /// Reads `source` as pages of `page_size` bytes.
    ///
    /// # Errors
    /// Only if the length can't be read.
    pub fn new(source: R, page_size: usize) -> Result<LeafReader<R>, Error> {
        let file_len = source
            .byte_len()
            .map_err(Error::io("cannot read the size of the file"))?;
        let (source, budget) = (
            Source::new(source, file_len),
            file_len.saturating_mul(MOST_OVERLAP).max(LEAST_OVERLAP),
        );
        Ok(LeafReader {
            source,
            page_size,
            file_len,
            page: PageId(0),
            buffer: Vec::new(),
            len: 0,
            budget,
        })
    }

    /// Bytes of a page.
    pub fn page_size(&self) -> usize {
        self.page_size
    }

    /// Pages of the file, the last one perhaps cut off.
    pub fn page_count(&self) -> u64 {
        self.file_len.div_ceil(self.page_size as u64)
    }

    /// Moves to `page`; returns the leaf there if the page looks like one, with the overflow that
    /// belongs to it.
    ///
    /// # Errors
    /// Only if the file can't be read.
    pub fn leaf(&mut self, page: PageId) -> Result<Option<FoundLeaf>, Error> {
        (self.page, self.len) = (page, 0);
        self.read_to(self.page_size)?;
        let Some(count) = looks_like_leaf(self.run(), page) else {
            return Ok(None);
        };
        self.read_to(table_len(count))?;
        let end = elements(self.run(), count, u64::MAX)
            .map(|element| element.end)
            .max()
            .unwrap_or_default();
        self.read_to(to_usize(end))?;
        let mut leaf = FoundLeaf::of(self.run(), count, 0);
        // bbolt fills the rest with zeros: anything else is what another write left.
        let rest = self.run().get(to_usize(end)..).unwrap_or_default();
        leaf.is_whole &= rest.iter().all(|byte| *byte == 0);
        Ok(Some(leaf))
    }

    /// Bytes that were read of the page and of those after it.
    pub fn run(&self) -> &[u8] {
        &self.buffer[..self.len]
    }

    /// Reads on until `len` bytes are there, the file ends, or a page begins that was written
    /// later.
    ///
    /// # Errors
    /// Only if the file can't be read.
    pub fn read_to(&mut self, len: usize) -> Result<(), Error> {
        let offset = self.page.0.saturating_mul(self.page_size as u64);
        // Whole pages: the header of a page that was written later is then there in full.
        let len = len
            .next_multiple_of(self.page_size)
            .min(to_usize(self.file_len.saturating_sub(offset)));
        while self.len < len {
            // In pieces: a declared length is no reason to make room for it.
            let (at, end) = (self.len, len.min(self.len + (1 << 20)));
            if self.is_over_budget(at, end) {
                break;
            }
            self.buffer.resize(end.max(self.buffer.len()), 0);
            let read = self
                .source
                .read_full_at(&mut self.buffer[at..end], offset + at as u64);
            self.len = at + read.map_err(Error::io("cannot read a page"))?;
            if let Some(cut) = self.next_page(at) {
                self.len = cut;
                break;
            }
            if self.len < end {
                break;
            }
        }
        Ok(())
    }

    fn is_over_budget(&mut self, at: usize, end: usize) -> bool {
        let overflow = if at > 0 { (end - at) as u64 } else { 0 };
        let left = self.budget.checked_sub(overflow);
        self.budget = left.unwrap_or(self.budget);
        left.is_none()
    }

    /// Offset in the run of the first page after its own that has a header of its own, from byte
    /// `from` on.
    fn next_page(&self, from: usize) -> Option<usize> {
        let run = self.run();
        (from.max(self.page_size)..run.len())
            .step_by(self.page_size)
            .find(|at| {
                let id = PageId(self.page.0 + (at / self.page_size) as u64);
                PageHeader::decode(&run[*at..])
                    .is_some_and(|header| header.id == id && header.kind().is_some())
            })
    }
}

impl FoundLeaf {
    /// Takes the leaf with `count` elements apart; `bytes` begin at byte `offset` of the run.
    fn of(bytes: &[u8], count: u16, offset: usize) -> FoundLeaf {
        let range = |start, end| offset + to_usize(start)..offset + to_usize(end);
        let element = |element: Element| ElementView {
            is_bucket: element.is_bucket(),
            key: range(element.key_start, element.value_start),
            value: range(element.value_start, element.end),
            child: None,
        };
        let elements: Vec<ElementView> = elements(bytes, count, bytes.len() as u64)
            .map(element)
            .collect();
        let is_whole = elements.len() == usize::from(count);
        FoundLeaf { elements, is_whole }
    }

    /// The leaf of a bucket that is inside its parent's page; `value` is the bucket's. None if it
    /// is another bucket, or damaged.
    pub fn inline(run: &[u8], value: &Range<usize>) -> Option<FoundLeaf> {
        let bytes = run.get(value.clone())?;
        let (_, page) = split_bucket(bytes).ok()?;
        let page = page.filter(|page| page.len() >= table_len(1))?;
        let count = looks_like_leaf(page, PageId(0))?;
        Some(FoundLeaf::of(page, count, value.end - page.len()))
    }
}

/// Number of elements of a leaf at `page`; `None` if the bytes can't be one.
fn looks_like_leaf(bytes: &[u8], page: PageId) -> Option<u16> {
    let header = PageHeader::decode(bytes).filter(|_| bytes.len() >= table_len(1))?;
    let first = Element::decode(bytes, PageKind::Leaf, 0);
    // The data begins where the table ends. (bbolt node.go write)
    let table = (first.key_start - PAGE_HEADER_LEN as u64) / ELEMENT_LEN as u64;
    let is_packed =
        table > 0 && (first.key_start - PAGE_HEADER_LEN as u64).is_multiple_of(ELEMENT_LEN as u64);
    let by_table = u16::try_from(table)
        .ok()
        .filter(|_| is_packed && is_plausible(&first));
    let is_leaf = header.id == page && header.kind() == Some(PageKind::Leaf);
    by_table.or(is_leaf.then_some(header.count).filter(|count| *count > 0))
}

fn is_plausible(element: &Element) -> bool {
    element.flags & !BUCKET_FLAG == 0
        && (1..=MAX_KEY_LEN as u64).contains(&(element.value_start - element.key_start))
}

/// The elements of a leaf that can be right and end within `len` bytes; one that covers the next is
/// wrong.
fn elements(bytes: &[u8], count: u16, len: u64) -> impl Iterator<Item = Element> {
    let count = usize::from(count).min(bytes.len().saturating_sub(PAGE_HEADER_LEN) / ELEMENT_LEN);
    let mut floor = table_len(u16::try_from(count).unwrap_or(u16::MAX)) as u64;
    (0..count).filter_map(move |index| {
        let element = Element::decode(bytes, PageKind::Leaf, index);
        let next = (index + 1 < count).then(|| Element::decode(bytes, PageKind::Leaf, index + 1));
        let covers_next =
            next.is_some_and(|next| is_plausible(&next) && next.key_start < element.end);
        let fits = element.key_start >= floor && element.end <= len && !covers_next;
        (fits && is_plausible(&element)).then(|| {
            floor = element.end;
            element
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::Db;

    /// Forty entries of a bucket, one of them on overflow pages.
    fn file(page_size: usize) -> Vec<u8> {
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

    fn keys(bytes: &[u8], page_size: usize) -> std::collections::BTreeSet<u64> {
        let mut leaves = LeafReader::new(bytes, page_size).unwrap();
        let mut found = std::collections::BTreeSet::new();
        for page in 2..leaves.page_count() {
            let Some(leaf) = leaves.leaf(PageId(page)).unwrap() else {
                continue;
            };
            let key = |it: &ElementView| {
                Some(u64::from_be_bytes(
                    leaves.run()[it.key.clone()].try_into().ok()?,
                ))
            };
            found.extend(leaf.elements.iter().filter_map(key));
        }
        found
    }

    #[test]
    fn the_page_size_is_found_without_metas() {
        for page_size in [1024, 4096, 16384, 65536] {
            let mut bytes = file(page_size);
            bytes[..2 * page_size].fill(0);
            assert_eq!(guess_page_size(&bytes[..]).unwrap(), Some(page_size));
            // One page that claims to be where twice as many would be before it.
            if page_size > 1024 {
                bytes[2 * page_size..2 * page_size + 8].copy_from_slice(&4_u64.to_le_bytes());
                assert_eq!(guess_page_size(&bytes[..]).unwrap(), Some(page_size));
            }
        }
        assert_eq!(guess_page_size(&[0_u8; 9000][..]).unwrap(), None);
    }

    #[test]
    fn an_element_with_unknown_flags_or_a_key_of_no_length_is_none() {
        let plausible = |flags: u32, key_len: u32| {
            let element = [flags, 16, key_len, 5].map(u32::to_le_bytes).concat();
            is_plausible(&Element::decode(
                &[vec![0; PAGE_HEADER_LEN], element].concat(),
                PageKind::Leaf,
                0,
            ))
        };
        assert!(plausible(0, 8) && plausible(1, 4) && plausible(0, 32_768));
        assert!(!plausible(2, 8) && !plausible(0, 0) && !plausible(0, 32_769));
    }

    #[test]
    fn a_leaf_is_known_by_its_table_or_by_its_header() {
        // Two elements whose data begin right after the table.
        let leaf = |id: u64, flags: u16, count: u16, first_pos: u32, first_key: u32| {
            let mut bytes = vec![0; 200];
            PageHeader {
                id: PageId(id),
                flags,
                count,
                overflow: 0,
            }
            .encode(&mut bytes);
            let elements = [[0, first_pos, first_key, 5], [0, 29, 8, 5]];
            let elements: Vec<u8> = elements
                .as_flattened()
                .iter()
                .flat_map(|field: &u32| field.to_le_bytes())
                .collect();
            bytes[PAGE_HEADER_LEN..][..32].copy_from_slice(&elements);
            looks_like_leaf(&bytes, PageId(7))
        };
        assert_eq!(leaf(7, 2, 2, 32, 8), Some(2));
        assert_eq!(leaf(0, 0, 0, 32, 8), Some(2), "the header was written over");
        assert_eq!(
            leaf(7, 2, 5, 33, 8),
            Some(5),
            "the first element doesn't follow a table"
        );
        assert_eq!(
            leaf(7, 2, 5, 32, 0),
            Some(5),
            "the first element has no key"
        );
        assert_eq!(leaf(7, 2, 5, 0, 8), Some(5), "there is no table");
        for (id, flags, count) in [(8, 2, 5), (7, 1, 5), (7, 2, 0)] {
            assert_eq!(
                leaf(id, flags, count, 33, 8),
                None,
                "another page, another kind, and no element"
            );
        }
    }

    /// Page 2 has one element whose value goes on to page 3.
    #[test]
    fn a_leaf_ends_where_a_page_was_written_later_and_is_whole_if_nothing_follows() {
        let found = |change: &dyn Fn(&mut [u8])| {
            let mut bytes = vec![0; 4 * 4096];
            PageHeader {
                id: PageId(2),
                flags: 2,
                count: 1,
                overflow: 1,
            }
            .encode(&mut bytes[2 * 4096..]);
            bytes[2 * 4096 + 16..][..16]
                .copy_from_slice(&[0_u32, 16, 8, 5000].map(u32::to_le_bytes).concat());
            change(&mut bytes);
            let mut leaves = LeafReader::new(&bytes[..], 4096).unwrap();
            let is_whole = leaves.leaf(PageId(2)).unwrap().unwrap().is_whole;
            (leaves.run().len(), is_whole)
        };
        let header = |id, flags| PageHeader {
            id: PageId(id),
            flags,
            count: 0,
            overflow: 0,
        };
        assert_eq!(found(&|_| ()), (8192, true));
        assert_eq!(found(&|bytes| bytes[4 * 4096 - 1] = 1), (8192, false));
        assert_eq!(
            found(&|bytes| header(3, 2).encode(&mut bytes[3 * 4096..])).0,
            4096
        );
        // A value may have bytes like those of a header, if not of its own place.
        assert_eq!(
            found(&|bytes| header(9, 2).encode(&mut bytes[3 * 4096..])),
            (8192, true)
        );
        assert_eq!(
            found(&|bytes| header(3, 99).encode(&mut bytes[3 * 4096..])),
            (8192, true)
        );
    }

    #[test]
    fn entries_are_found_without_metas_branches_and_headers() {
        let mut bytes = file(4096);
        bytes[..2 * 4096].fill(0xff);
        for page in 2..bytes.len() / 4096 {
            if bytes[page * 4096 + 8] == 2 {
                bytes[page * 4096..page * 4096 + 16].fill(0xff);
            }
        }
        assert_eq!(keys(&bytes, 4096), (0..40).collect());
    }

    #[test]
    fn a_value_whose_overflow_was_written_over_is_left_out() {
        let mut bytes = file(4096);
        let header = |bytes: &[u8], page: usize| PageHeader::decode(&bytes[page * 4096..]).unwrap();
        let runs: Vec<usize> = (2..bytes.len() / 4096)
            .filter(|page| {
                let header = header(&bytes, *page);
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
        let found = keys(&bytes, 4096);
        assert!(!found.contains(&20) && found.contains(&19), "{found:?}");
    }
}
