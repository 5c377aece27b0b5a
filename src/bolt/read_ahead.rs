//! The bytes of a file, read in large pieces by who goes forward, and copied by nobody.

use std::cell::RefCell;
use std::io;
use std::ops::{Deref, Range};
use std::sync::Arc;

use super::page::to_usize;
use super::storage::ReadAt;

/// Bytes that are read ahead at first and at most. After a jump nothing is, before a read that
/// moves forward.
const SMALL: usize = 16 << 10;
const LARGE: usize = 256 << 10;

/// A source, and the piece of it that was read last.
#[derive(Debug)]
pub(crate) struct Source<R> {
    inner: R,
    /// Bytes that the source has.
    len: u64,
    piece: RefCell<Piece>,
}

#[derive(Debug, Default)]
struct Piece {
    room: Arc<Vec<u8>>,
    /// Bytes of the room that were read, and their offset in the source.
    len: usize,
    start: u64,
    ahead: usize,
}

/// Bytes of a piece, which stay as long as somebody has them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Bytes {
    room: Arc<Vec<u8>>,
    range: Range<usize>,
}

impl Deref for Bytes {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.room[self.range.clone()]
    }
}

impl From<&[u8]> for Bytes {
    fn from(bytes: &[u8]) -> Bytes {
        Bytes {
            room: Arc::new(bytes.to_vec()),
            range: 0..bytes.len(),
        }
    }
}

impl<R: ReadAt> Source<R> {
    pub(crate) fn new(inner: R, len: u64) -> Source<R> {
        Source {
            inner,
            len,
            piece: RefCell::default(),
        }
    }

    pub(crate) fn inner(&self) -> &R {
        &self.inner
    }

    /// `len` bytes from `offset` on, or as many as there are.
    pub(crate) fn bytes(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        let piece = &mut *self.piece.borrow_mut();
        let at = offset.checked_sub(piece.start).map(to_usize);
        if let Some(at) = at.filter(|at| at.saturating_add(len) <= piece.len) {
            return Ok(Bytes {
                room: Arc::clone(&piece.room),
                range: at..at + len,
            });
        }
        let is_forward = at.is_some_and(|at| at <= piece.len + piece.ahead.max(SMALL));
        piece.ahead = if is_forward {
            (piece.ahead * 2).clamp(SMALL, LARGE)
        } else {
            0
        };
        let left = to_usize(self.len.saturating_sub(offset));
        piece.read(&self.inner, offset, len.max(piece.ahead.min(left)))?;
        Ok(Bytes {
            room: Arc::clone(&piece.room),
            range: 0..len.min(piece.len),
        })
    }
}

impl Piece {
    /// Moves to `offset`. What it has from there on is not read again: a page that was checked
    /// stays so, whatever a writer does.
    fn read<R: ReadAt>(&mut self, source: &R, offset: u64, len: usize) -> io::Result<()> {
        let at = offset
            .checked_sub(self.start)
            .map_or(self.len, to_usize)
            .min(self.len);
        let kept = self.len - at;
        match Arc::get_mut(&mut self.room) {
            Some(room) => room.copy_within(at..self.len, 0),
            None => self.room = Arc::new(self.room[at..self.len].to_vec()),
        }
        (self.start, self.len) = (offset, 0);
        let room = Arc::get_mut(&mut self.room).expect("nobody else has a new one");
        // A sparse file can be longer than any memory.
        room.try_reserve(len.saturating_sub(room.len()))
            .map_err(|_| io::ErrorKind::OutOfMemory)?;
        room.resize(len.max(room.len()), 0);
        self.len = kept + source.read_full_at(&mut room[kept..len], offset + kept as u64)?;
        Ok(())
    }
}

impl<R: ReadAt> ReadAt for Source<R> {
    fn read_at(&self, out: &mut [u8], offset: u64) -> io::Result<usize> {
        let bytes = self.bytes(offset, out.len())?;
        out[..bytes.len()].copy_from_slice(&bytes);
        Ok(bytes.len())
    }

    fn byte_len(&self) -> io::Result<u64> {
        self.inner.byte_len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file that is written to between any two reads.
    struct Changing(std::cell::Cell<u8>);

    impl ReadAt for Changing {
        fn read_at(&self, out: &mut [u8], _: u64) -> io::Result<usize> {
            out.fill(self.0.replace(self.0.get() + 1));
            Ok(out.len())
        }

        fn byte_len(&self) -> io::Result<u64> {
            Ok(1 << 30)
        }
    }

    #[test]
    fn the_beginning_of_a_page_stays_as_it_was_when_the_rest_is_read() {
        for is_shared in [false, true] {
            let source = Source::new(Changing(1.into()), 1 << 30);
            let _earlier = Some(source.bytes(0, 8192).unwrap()).filter(|_| is_shared);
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
    fn reads_are_those_of_the_source_in_any_order() {
        let bytes: Vec<u8> = (0..3_000_000_u32).map(|i| (i % 251) as u8).collect();
        let source = Source::new(bytes.as_slice(), 2_900_000);
        let (mut state, mut kept) = (1_u64, Vec::new());
        for _ in 0..2_000 {
            state = state
                .wrapping_mul(6364136223846793005)
                .wrapping_add(1442695040888963407);
            // A jump now and then, else a little forward.
            let offset = if state % 16 == 0 {
                (state >> 33) % 3_100_000
            } else {
                (state >> 33) % 3_000
            };
            let offset = if state % 16 == 0 {
                offset
            } else {
                kept.last().map_or(0, |(at, _)| *at) + offset
            };
            let read = source.bytes(offset, (state % 9_000) as usize).unwrap();
            let at = to_usize(offset).min(bytes.len());
            assert_eq!(
                *read,
                bytes[at..(at + (state % 9_000) as usize).min(bytes.len())],
                "offset {offset}"
            );
            kept.push((offset, read));
        }
        assert!(kept.iter().all(|(at, kept)| {
            bytes
                .get(to_usize(*at)..)
                .unwrap_or_default()
                .starts_with(kept)
        }));
    }
}
