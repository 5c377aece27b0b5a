//! A buffer for the pages that a commit has encoded but not yet written.

use std::io;
use std::ops::Range;

use crate::bolt::page::PageId;
use crate::bolt::storage::Storage;
use crate::bolt::zero_fill::resize_with_zeros;

/// The number of buffered bytes at which pages should be written. It is large enough to need few
/// system calls, and small enough for the CPU cache.
const FLUSH_THRESHOLD: usize = 1 << 20;

/// Encoded pages in a single buffer.
///
/// Most pages are allocated in ascending order. The buffer then has the same order as the file, and
/// a single write is sufficient.
#[derive(Debug, Default)]
pub(super) struct DirtyPages {
    bytes: Vec<u8>,
    runs: Vec<DirtyRun>,
}

/// A page with its overflow pages, and its position in the buffer.
#[derive(Debug)]
struct DirtyRun {
    page: PageId,
    range: Range<usize>,
}

impl DirtyRun {
    /// Returns whether `next` directly follows this run, both in the buffer and in the file.
    fn is_followed_by(&self, next: &DirtyRun, page_size: usize) -> bool {
        let page_count = (self.range.len() / page_size) as u64;
        self.range.end == next.range.start && self.page.0 + page_count == next.page.0
    }
}

impl DirtyPages {
    /// Returns `len` zeroed bytes that will be written starting at `page`. `len` must be a multiple
    /// of the page size, and each page may be added only once.
    pub(super) fn add(&mut self, page: PageId, len: usize) -> &mut [u8] {
        let start = self.bytes.len();
        resize_with_zeros(&mut self.bytes, start + len);
        self.runs.push(DirtyRun {
            page,
            range: start..start + len,
        });
        &mut self.bytes[start..]
    }

    /// Returns whether enough bytes are buffered for a write.
    pub(super) fn should_flush(&self) -> bool {
        self.bytes.len() >= FLUSH_THRESHOLD
    }

    /// Writes all runs in order of their page ids and empties the buffer. Adjacent runs are
    /// combined into one write.
    pub(super) fn write<S: Storage>(
        &mut self,
        storage: &mut S,
        page_size: usize,
    ) -> io::Result<()> {
        self.runs.sort_unstable_by_key(|run| run.page);
        for neighbours in self
            .runs
            .chunk_by(|run, next| run.is_followed_by(next, page_size))
        {
            if let [first, ..] = neighbours
                && let [.., last] = neighbours
            {
                let bytes = &self.bytes[first.range.start..last.range.end];
                storage.write_all_at(bytes, first.page.0 * page_size as u64)?;
            }
        }
        self.runs.clear();
        self.bytes.clear();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::storage::ReadAt;

    /// Storage that records the offset and bytes of each write.
    #[derive(Default)]
    struct WriteRecorder(Vec<(u64, Vec<u8>)>);

    impl ReadAt for WriteRecorder {
        fn read_at(&self, _: &mut [u8], _: u64) -> io::Result<usize> {
            Ok(0)
        }

        fn byte_len(&self) -> io::Result<u64> {
            Ok(0)
        }
    }

    impl Storage for WriteRecorder {
        fn write_all_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
            self.0.push((offset, bytes.to_vec()));
            Ok(())
        }

        fn set_len(&mut self, _: u64) -> io::Result<()> {
            Ok(())
        }

        fn sync(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn only_adjacent_runs_are_combined_into_one_write() {
        let mut dirty = DirtyPages::default();
        // Each pair is a first page and a page count. Page 7 is added before page 6, so they are
        // not adjacent in the buffer.
        for (page, pages) in [(3_u8, 1), (4, 2), (7, 1), (6, 1), (9, 1)] {
            dirty.add(PageId(page.into()), pages * 10).fill(page);
        }
        let mut recorder = WriteRecorder::default();
        dirty.write(&mut recorder, 10).unwrap();
        let three_to_five = [[3; 10], [4; 10], [4; 10]].concat();
        let expected = [
            (30, three_to_five),
            (60, vec![6; 10]),
            (70, vec![7; 10]),
            (90, vec![9; 10]),
        ];
        assert_eq!(recorder.0, expected);
    }
}
