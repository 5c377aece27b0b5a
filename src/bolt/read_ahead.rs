//! A read buffer that reads ahead during sequential access and shares its bytes without copying.

use std::cell::RefCell;
use std::io;
use std::ops::{Deref, Range};
use std::sync::Arc;

use super::aligned_buffer::AlignedBuffer;
use super::page::to_usize;
use super::storage::ReadAt;

/// The initial read-ahead length. It doubles with each sequential read, and a jump resets it to
/// zero.
const MIN_READ_AHEAD: usize = 16 << 10;
/// The maximum read-ahead length.
const MAX_READ_AHEAD: usize = 256 << 10;

/// Wraps a file and buffers the most recently read part of it.
#[derive(Debug)]
pub(crate) struct ReadAhead<R> {
    inner: R,
    /// Length of the file in bytes. Read-ahead stops there.
    len: u64,
    buffer: RefCell<ReadBuffer>,
}

/// A contiguous part of the file in memory.
#[derive(Debug, Default)]
struct ReadBuffer {
    data: Arc<AlignedBuffer>,
    /// The number of valid bytes in `data`.
    len: usize,
    /// The file offset of the first byte of `data`.
    start: u64,
    /// The current read-ahead length.
    read_ahead_len: usize,
}

/// A reference-counted slice of a read buffer. Later reads do not change it.
#[derive(Debug, Clone, Default)]
pub(crate) struct SharedBytes {
    data: Arc<AlignedBuffer>,
    range: Range<usize>,
}

impl Deref for SharedBytes {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.data[self.range.clone()]
    }
}

impl From<&[u8]> for SharedBytes {
    fn from(bytes: &[u8]) -> SharedBytes {
        SharedBytes {
            data: Arc::new(bytes.to_vec().into()),
            range: 0..bytes.len(),
        }
    }
}

impl<R: ReadAt> ReadAhead<R> {
    pub(crate) fn new(inner: R, len: u64) -> ReadAhead<R> {
        ReadAhead {
            inner,
            len,
            buffer: RefCell::default(),
        }
    }

    pub(crate) fn inner(&self) -> &R {
        &self.inner
    }

    /// Empties the buffer, so that the next read does not count as sequential.
    pub(crate) fn reset(&self) {
        let buffer = &mut *self.buffer.borrow_mut();
        buffer.start = u64::MAX;
        buffer.len = 0;
    }

    /// Returns `len` bytes starting at `offset`, or fewer if the file ends earlier.
    pub(crate) fn bytes(&self, offset: u64, len: usize) -> io::Result<SharedBytes> {
        let buffer = &mut *self.buffer.borrow_mut();
        let position = offset.checked_sub(buffer.start).map(to_usize);
        if let Some(position) = position
            && position.saturating_add(len) <= buffer.len
        {
            return Ok(SharedBytes {
                data: Arc::clone(&buffer.data),
                range: position..position + len,
            });
        }

        // A short skip past the end of the buffer still counts as sequential access.
        let sequential_limit = buffer.len + buffer.read_ahead_len.max(MIN_READ_AHEAD);
        let is_sequential = position.is_some_and(|position| position <= sequential_limit);
        buffer.read_ahead_len = if is_sequential {
            (buffer.read_ahead_len * 2).clamp(MIN_READ_AHEAD, MAX_READ_AHEAD)
        } else {
            0
        };

        let remaining_len = to_usize(self.len.saturating_sub(offset));
        let fill_len = len.max(buffer.read_ahead_len.min(remaining_len));
        buffer.fill(&self.inner, offset, fill_len)?;
        Ok(SharedBytes {
            data: Arc::clone(&buffer.data),
            range: 0..len.min(buffer.len),
        })
    }
}

impl ReadBuffer {
    /// Fills the buffer with up to `len` bytes starting at `offset`.
    ///
    /// Bytes that are already buffered are kept instead of being read again. This ensures that a
    /// concurrent writer cannot change the part of a page that has already been validated.
    fn fill<R: ReadAt>(&mut self, source: &R, offset: u64, len: usize) -> io::Result<()> {
        let kept_start = match offset.checked_sub(self.start) {
            Some(position) => to_usize(position).min(self.len),
            None => self.len,
        };
        let kept_len = self.len - kept_start;
        match Arc::get_mut(&mut self.data) {
            Some(data) if data.len() >= len => data.copy_within(kept_start..self.len, 0),
            // The buffer is too small, or a `SharedBytes` still refers to it. The allocation can
            // fail, because a sparse file can be larger than the available memory.
            _ => {
                let mut data = AlignedBuffer::zeroed(len.max(kept_len))?;
                data[..kept_len].copy_from_slice(&self.data[kept_start..self.len]);
                self.data = Arc::new(data);
            }
        }
        self.start = offset;
        self.len = 0;

        let data = Arc::get_mut(&mut self.data).expect("the buffer is not shared at this point");
        let read_len = source.read_full_at(&mut data[kept_len..len], offset + kept_len as u64)?;
        self.len = kept_len + read_len;
        Ok(())
    }
}

impl<R: ReadAt> ReadAt for ReadAhead<R> {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let bytes = self.bytes(offset, buf.len())?;
        buf[..bytes.len()].copy_from_slice(&bytes);
        Ok(bytes.len())
    }

    fn byte_len(&self) -> io::Result<u64> {
        self.inner.byte_len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file whose bytes are all 1 in the first read, 2 in the second, and so on.
    struct ChangingFile(std::cell::Cell<u8>);

    impl ReadAt for ChangingFile {
        fn read_at(&self, buf: &mut [u8], _: u64) -> io::Result<usize> {
            buf.fill(self.0.replace(self.0.get() + 1));
            Ok(buf.len())
        }

        fn byte_len(&self) -> io::Result<u64> {
            Ok(1 << 30)
        }
    }

    #[test]
    fn buffered_start_of_page_is_not_read_again() {
        for is_shared in [false, true] {
            let source = ReadAhead::new(ChangingFile(1.into()), 1 << 30);
            let first_read = source.bytes(0, 8192).unwrap();
            if !is_shared {
                drop(first_read);
            }
            assert_eq!(*source.bytes(4096, 16).unwrap(), [1; 16]);
            let page = source.bytes(4096, 1 << 20).unwrap();
            assert_eq!(
                (&page[..16], page.last()),
                (&[1; 16][..], Some(&2)),
                "shared: {is_shared}"
            );
        }
    }

    #[test]
    fn reads_in_any_order_match_the_file() {
        let file: Vec<u8> = (0..3_000_000_u32).map(|i| (i % 251) as u8).collect();
        let source = ReadAhead::new(file.as_slice(), 2_900_000);
        let mut random = 1_u64;
        let mut offset = 0;
        let mut reads = Vec::new();
        for _ in 0..2_000 {
            random = random
                .wrapping_mul(6364136223846793005)
                .wrapping_add(1442695040888963407);
            // Most reads move slightly forward, and one in 16 jumps.
            if random.is_multiple_of(16) {
                offset = (random >> 33) % 3_100_000;
            } else {
                offset += (random >> 33) % 3_000;
            }
            let len = (random % 9_000) as usize;

            let bytes = source.bytes(offset, len).unwrap();
            let start = to_usize(offset).min(file.len());
            let end = (start + len).min(file.len());
            assert_eq!(*bytes, file[start..end], "offset {offset}");
            reads.push((start, bytes));
        }

        // Later reads have not changed the earlier results.
        for (start, bytes) in reads {
            assert!(file[start..].starts_with(&bytes));
        }
    }
}
