//! A byte buffer for file I/O that starts on a cache line boundary.

use std::io;
use std::ops::{Deref, DerefMut};

use super::zero_fill::resize_with_zeros;

const CACHE_LINE_LEN: usize = 64;

/// A byte buffer whose first byte is aligned to a cache line.
///
/// The kernel copies from the page cache fastest into aligned memory, but a `Vec<u8>` guarantees no
/// alignment.
#[derive(Debug, Default)]
pub(crate) struct AlignedBuffer {
    storage: Vec<u8>,
    /// The number of unused bytes at the start of `storage`.
    padding_len: usize,
}

impl AlignedBuffer {
    /// Creates a buffer of `len` zeros. Fails if the memory cannot be allocated.
    pub(crate) fn zeroed(len: usize) -> io::Result<AlignedBuffer> {
        let mut storage = Vec::<u8>::new();
        storage
            .try_reserve_exact(len.saturating_add(CACHE_LINE_LEN))
            .map_err(|_| io::ErrorKind::OutOfMemory)?;
        let padding_len = storage.as_ptr().align_offset(CACHE_LINE_LEN);
        resize_with_zeros(&mut storage, padding_len + len);
        Ok(AlignedBuffer {
            storage,
            padding_len,
        })
    }
}

/// Takes over the bytes as they are, without aligning them.
impl From<Vec<u8>> for AlignedBuffer {
    fn from(storage: Vec<u8>) -> AlignedBuffer {
        AlignedBuffer {
            storage,
            padding_len: 0,
        }
    }
}

impl Deref for AlignedBuffer {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.storage[self.padding_len..]
    }
}

impl DerefMut for AlignedBuffer {
    #[inline]
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.storage[self.padding_len..]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffer_of_any_length_is_aligned_and_zeroed() {
        for len in [0, 1, 63, 4096, 1 << 20] {
            let buffer = AlignedBuffer::zeroed(len).unwrap();
            assert_eq!(buffer.as_ptr().addr() % CACHE_LINE_LEN, 0, "{len} bytes");
            assert!(*buffer == vec![0; len], "{len} bytes");
        }
    }

    #[test]
    fn impossible_length_is_an_error() {
        let error = AlignedBuffer::zeroed(usize::MAX).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::OutOfMemory);
    }
}
