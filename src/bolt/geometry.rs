//! Bounds of every page of a file, and sets of its pages.

use foldhash::HashMap;

use super::error::{Error, PageError};
use super::page::{PageHeader, PageId};

/// Page size, high-water mark and length of a file: no page is read before it is compared with these.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Geometry {
    pub(crate) page_size: usize,
    /// First page id that was never used.
    pub(crate) high_water: PageId,
    /// Bytes of the file.
    pub(crate) file_len: u64,
}

impl Geometry {
    /// Offset of a page, in bytes from the start of the file.
    pub(crate) fn offset(&self, page: PageId) -> u64 {
        page.0.saturating_mul(self.page_size as u64)
    }

    pub(crate) fn error(&self, page: PageId, error: PageError) -> Error {
        Error::Page {
            page,
            offset: self.offset(page),
            error,
        }
    }

    /// Whole pages in the file that were ever used.
    pub(crate) fn page_count(&self) -> u64 {
        self.high_water.0.min(self.file_len / self.page_size as u64)
    }

    /// Checks that `page` may hold data and is in the file, at least its first page.
    pub(crate) fn check_start(&self, page: PageId) -> Result<(), PageError> {
        if page.0 < 2 || page >= self.high_water {
            return Err(PageError::OutOfBounds {
                high_water: self.high_water,
            });
        }
        self.check_end(page, 1)
    }

    /// Checks a header against the page it was read from; returns the bytes of the page and its overflow.
    pub(crate) fn check_header(&self, page: PageId, header: &PageHeader) -> Result<u64, PageError> {
        if header.id != page {
            return Err(PageError::SelfId { found: header.id });
        }
        let pages = header.span();
        if page.0 + pages > self.high_water.0 {
            return Err(PageError::Overflow {
                overflow: header.overflow,
                high_water: self.high_water,
            });
        }
        self.check_end(page, pages)?;
        Ok(pages * self.page_size as u64)
    }

    fn check_end(&self, page: PageId, pages: u64) -> Result<(), PageError> {
        let end = self
            .offset(page)
            .saturating_add(pages.saturating_mul(self.page_size as u64));
        if end > self.file_len {
            return Err(PageError::Truncated {
                end,
                file_len: self.file_len,
            });
        }
        Ok(())
    }
}

/// A set of the pages of one file, one bit each. Only words with a page in them take memory, so the set of a sparse
/// file of any length costs only what is in it.
#[derive(Debug, Clone)]
pub(crate) struct PageSet {
    words: HashMap<u64, u64>,
    len: u64,
}

impl PageSet {
    /// An empty set of pages that are in the file.
    pub(crate) fn new(geometry: &Geometry) -> PageSet {
        PageSet {
            words: HashMap::default(),
            len: geometry.page_count(),
        }
    }

    /// Adds a page; false if it was in the set. Pages that are not in the file are not added, and true is returned.
    pub(crate) fn insert(&mut self, page: PageId) -> bool {
        if page.0 >= self.len {
            return true;
        }
        let (word, bit) = (
            self.words.entry(page.0 / 64).or_default(),
            1 << (page.0 % 64),
        );
        let added = *word & bit == 0;
        *word |= bit;
        added
    }

    pub(crate) fn contains(&self, page: PageId) -> bool {
        self.words
            .get(&(page.0 / 64))
            .is_some_and(|word| word & (1 << (page.0 % 64)) != 0)
    }

    /// Number of pages in the set.
    pub(crate) fn count(&self) -> u64 {
        self.words
            .values()
            .map(|word| u64::from(word.count_ones()))
            .sum()
    }

    /// Adds the pages of `other`; false if one of them was in the set.
    pub(crate) fn merge(&mut self, other: &PageSet) -> bool {
        let mut is_new = true;
        for (at, added) in &other.words {
            let word = self.words.entry(*at).or_default();
            is_new &= *word & added == 0;
            *word |= added;
        }
        is_new
    }

    /// The pages in the set, ascending.
    pub(crate) fn iter(&self) -> impl Iterator<Item = PageId> {
        let mut words: Vec<(u64, u64)> = self
            .words
            .iter()
            .map(|(at, word)| (64 * at, *word))
            .collect();
        words.sort_unstable();
        words.into_iter().flat_map(|(at, word)| {
            (at..at + 64)
                .filter(move |id| word >> (id % 64) & 1 == 1)
                .map(PageId)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_pages_that_are_in_the_file_count() {
        let count = |file_len| {
            Geometry {
                page_size: 4096,
                high_water: PageId(9),
                file_len,
            }
            .page_count()
        };
        assert_eq!(
            [count(5 * 4096 + 4095), count(9 * 4096), count(20 * 4096)],
            [5, 9, 9]
        );
    }

    #[test]
    fn sets_that_share_a_page_are_told_from_others() {
        let of = |pages: &[u64]| {
            let mut set = PageSet {
                words: HashMap::default(),
                len: 200,
            };
            pages
                .iter()
                .for_each(|page| assert!(set.insert(PageId(*page))));
            set
        };
        let mut set = of(&[1, 70]);
        assert!(set.merge(&of(&[2, 71])));
        assert!(
            !set.merge(&of(&[2, 130])),
            "the one that is shared comes first"
        );
        assert_eq!(set.count(), 5);
    }
}
