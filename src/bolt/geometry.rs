//! The dimensions of a file, and the bounds checks that every page must pass.

use super::error::{Error, PageError};
use super::page::{PageHeader, PageId};

/// The page size, high-water mark and length of a file. Every page is checked against these before
/// it is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Geometry {
    pub(crate) page_size: usize,
    /// The lowest page id that has never been allocated.
    pub(crate) high_water: PageId,
    /// Length of the file in bytes.
    pub(crate) file_len: u64,
}

impl Geometry {
    /// Returns the byte offset of `page` in the file.
    pub(crate) fn offset(&self, page: PageId) -> u64 {
        page.0.saturating_mul(self.page_size as u64)
    }

    /// Wraps `error` with the id and offset of `page`.
    pub(crate) fn error(&self, page: PageId, error: PageError) -> Error {
        Error::Page {
            page,
            offset: self.offset(page),
            error,
        }
    }

    /// Returns the number of allocated pages that lie completely within the file.
    pub(crate) fn page_count(&self) -> u64 {
        self.high_water.0.min(self.file_len / self.page_size as u64)
    }

    /// Checks that `page` is allocated, is not a meta page, and lies within the file. Its overflow
    /// pages are not checked.
    pub(crate) fn check_start(&self, page: PageId) -> Result<(), PageError> {
        if page.0 < 2 || page >= self.high_water {
            return Err(PageError::OutOfBounds {
                high_water: self.high_water,
            });
        }
        self.check_end(page, 1)
    }

    /// Checks the id and overflow count in the header that was read from `page`. Returns the length
    /// of the page and its overflow pages in bytes.
    pub(crate) fn check_header(&self, page: PageId, header: &PageHeader) -> Result<u64, PageError> {
        if header.id != page {
            return Err(PageError::SelfId { found: header.id });
        }
        let page_count = header.span();
        if page.0 + page_count > self.high_water.0 {
            return Err(PageError::Overflow {
                overflow: header.overflow,
                high_water: self.high_water,
            });
        }
        self.check_end(page, page_count)?;
        Ok(page_count * self.page_size as u64)
    }

    /// Checks that `page_count` pages starting at `page` lie within the file.
    fn check_end(&self, page: PageId, page_count: u64) -> Result<(), PageError> {
        let end = self
            .offset(page)
            .saturating_add(page_count.saturating_mul(self.page_size as u64));
        if end > self.file_len {
            return Err(PageError::Truncated {
                end,
                file_len: self.file_len,
            });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_count_includes_only_complete_allocated_pages() {
        for (file_len, expected) in [(5 * 4096 + 4095, 5), (9 * 4096, 9), (20 * 4096, 9)] {
            let geometry = Geometry {
                page_size: 4096,
                high_water: PageId(9),
                file_len,
            };
            assert_eq!(geometry.page_count(), expected, "{file_len} bytes");
        }
    }
}
