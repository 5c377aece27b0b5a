//! A temporary database that sorts more entries than fit in memory. No other file uses jammdb.
//!
//! jammdb started as a port of bolt, but has a different file format and cannot access Raft's
//! databases. It is used only in ways that are known to be reliable: one thread inserts into a
//! private file, which is checked before it is read. Nothing is ever deleted, and no file of
//! another program is opened.

use jammdb::{DB, OpenOptions};

pub(crate) use super::Error;
use crate::durable::{TempDir, temp_dir};

/// The size at which the buffered pairs are written in one transaction.
const MAX_BUFFERED_LEN: usize = 8 << 20;
/// The number of bytes that each buffered pair counts in addition to its value.
const PAIR_OVERHEAD: usize = 64;
const BUCKET: &str = "pairs";
/// The page size of the database. jammdb panics unless it is a multiple of 8, and its default
/// depends on the host.
const PAGE_SIZE: u64 = 4096;

/// A temporary on-disk store of sorted pairs. Dropping it deletes its file.
#[derive(Debug)]
pub(crate) struct Scratch {
    directory: TempDir,
    buffer: Vec<BufferedPair>,
    buffered_len: usize,
    /// The number of pairs that were added.
    count: u64,
}

/// A pair that has not been written to the database yet.
#[derive(Debug)]
struct BufferedPair {
    key: u64,
    /// The position in insertion order, which distinguishes pairs with equal keys.
    sequence: u64,
    value: Vec<u8>,
}

impl Scratch {
    /// Creates an empty store in the system's temporary directory.
    pub(crate) fn create() -> Result<Scratch, Error> {
        Ok(Scratch {
            directory: temp_dir("scratch")?,
            buffer: Vec::new(),
            buffered_len: 0,
            count: 0,
        })
    }

    /// Adds a pair. Pairs with equal keys keep their insertion order.
    pub(crate) fn put(&mut self, key: u64, value: Vec<u8>) -> Result<(), Error> {
        self.count += 1;
        self.buffered_len += value.len() + PAIR_OVERHEAD;
        self.buffer.push(BufferedPair {
            key,
            sequence: self.count,
            value,
        });
        if self.buffered_len >= MAX_BUFFERED_LEN {
            self.flush().map_err(|error| self.wrap_error(error))
        } else {
            Ok(())
        }
    }

    /// Calls `visit` for all pairs in key order, and stops at the first error.
    pub(crate) fn visit_sorted<E: From<Error>>(
        mut self,
        mut visit: impl FnMut(u64, &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        self.flush().map_err(|error| self.wrap_error(error))?;
        let db = self.open().map_err(|error| self.wrap_error(error))?;
        db.check().map_err(|error| self.wrap_error(error))?;
        let tx = db.tx(false).map_err(|error| self.wrap_error(error))?;
        let bucket = tx
            .get_bucket(BUCKET)
            .map_err(|error| self.wrap_error(error))?;
        for pair in bucket.kv_pairs() {
            let key = pair
                .key()
                .first_chunk()
                .expect("a key begins with a number");
            visit(u64::from_be_bytes(*key), pair.value())?;
        }
        Ok(())
    }

    /// Writes the buffered pairs in one transaction. They are sorted first, so that adjacent keys
    /// share pages.
    fn flush(&mut self) -> Result<(), jammdb::Error> {
        let mut pairs = std::mem::take(&mut self.buffer);
        self.buffered_len = 0;
        pairs.sort_unstable_by_key(|pair| (pair.key, pair.sequence));

        let db = self.open()?;
        let tx = db.tx(true)?;
        {
            let bucket = tx.get_or_create_bucket(BUCKET)?;
            for pair in pairs {
                let stored_key = [pair.key.to_be_bytes(), pair.sequence.to_be_bytes()].concat();
                bucket.put(stored_key, pair.value)?;
            }
        }
        tx.commit()
    }

    /// Opens the database. It is not kept open between uses, because jammdb maps the file into
    /// memory.
    fn open(&self) -> Result<DB, jammdb::Error> {
        OpenOptions::new()
            .pagesize(PAGE_SIZE)
            .open(self.directory.path().join("pairs.jammdb"))
    }

    fn wrap_error(&self, error: jammdb::Error) -> Error {
        Error::Scratch {
            path: self.directory.path().to_owned(),
            source: error.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a value that identifies `key`. A few values are much larger than a page.
    fn value_for(key: u64) -> Vec<u8> {
        let repeat_count = if key.is_multiple_of(5_000) {
            20_000
        } else {
            100
        };
        key.to_le_bytes().repeat(repeat_count)
    }

    #[test]
    fn pairs_are_visited_in_key_order() {
        let mut scratch = Scratch::create().unwrap();
        // This many pairs need several transactions.
        let count = 25_000_u64;
        for position in 0..count {
            // 7919 is coprime to the count, so each key occurs once and far from its neighbours.
            let key = position * 7919 % count;
            scratch.put(key, value_for(key)).unwrap();
        }
        assert!((scratch.buffer.len() as u64) < count / 2);

        let mut expected_key = 0_u64;
        let directory = scratch.directory.path().to_owned();
        scratch
            .visit_sorted(|key, value| {
                assert_eq!(key, expected_key);
                assert!(value == value_for(key), "{key}");
                expected_key += 1;
                Ok::<(), Error>(())
            })
            .unwrap();
        assert_eq!(expected_key, count);
        assert!(!directory.exists());
    }

    #[test]
    fn equal_keys_keep_their_insertion_order() {
        let mut scratch = Scratch::create().unwrap();
        for (key, value) in [(2, b"a"), (1, b"b"), (2, b"c"), (2, b"b")] {
            scratch.put(key, value.to_vec()).unwrap();
        }
        let mut visited = Vec::new();
        scratch
            .visit_sorted(|key, value| {
                visited.push((key, value[0]));
                Ok::<(), Error>(())
            })
            .unwrap();
        assert_eq!(visited, [(1, b'b'), (2, b'a'), (2, b'c'), (2, b'b')]);
    }

    #[test]
    fn empty_store_has_no_pairs() {
        Scratch::create()
            .unwrap()
            .visit_sorted(|key, _| -> Result<(), Error> { panic!("{key}") })
            .unwrap();
    }
}
