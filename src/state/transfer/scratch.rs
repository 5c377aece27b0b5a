//! Sorts entries that arrive in any order and don't fit in memory: the only file that uses jammdb.
//!
//! jammdb began as a port of bolt, but its files have another format: it can neither read nor write raft's. It does what
//! it is sound at: puts from one thread, into a file that lives as long as the value, and is checked before it is read.
//! Nothing is ever deleted in it, and no file that another program wrote is opened.

use jammdb::{DB, OpenOptions};
use tempfile::TempDir;

pub use super::Error;
use crate::durable::temp_dir;

/// Bytes of the pairs that are stored together, each with [`PAIR_LEN`] besides.
const MOST_LEN: usize = 8 << 20;
const PAIR_LEN: usize = 64;
const BUCKET: &str = "pairs";
/// jammdb panics on sizes that aren't a multiple of 8, and its default is the machine's own.
const PAGE_SIZE: u64 = 4096;

/// An ordered store on disk, private to this process.
#[derive(Debug)]
pub struct Scratch {
    directory: TempDir,
    /// Pairs that are not stored yet: key, number and value.
    pairs: Vec<(u64, u64, Vec<u8>)>,
    pairs_len: usize,
    /// Number of all pairs.
    count: u64,
}

impl Scratch {
    /// Makes one in the temporary directory.
    pub fn create() -> Result<Scratch, Error> {
        Ok(Scratch {
            directory: temp_dir("scratch")?,
            pairs: Vec::new(),
            pairs_len: 0,
            count: 0,
        })
    }

    /// Adds a pair. Those of one key stay in their order.
    pub fn put(&mut self, key: u64, value: Vec<u8>) -> Result<(), Error> {
        self.count += 1;
        self.pairs_len += value.len() + PAIR_LEN;
        self.pairs.push((key, self.count, value));
        if self.pairs_len >= MOST_LEN {
            self.store().map_err(|error| self.failed(error))
        } else {
            Ok(())
        }
    }

    /// Calls `each` for all pairs in the order of their keys, until it fails.
    pub fn each<E: From<Error>>(
        mut self,
        mut each: impl FnMut(u64, &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        self.store().map_err(|error| self.failed(error))?;
        let fail = |error| self.failed(error);
        let db = self.open().map_err(fail)?;
        db.check().map_err(fail)?;
        let tx = db.tx(false).map_err(fail)?;
        let bucket = tx.get_bucket(BUCKET).map_err(fail)?;
        for pair in bucket.kv_pairs() {
            let key = pair
                .key()
                .first_chunk()
                .expect("a key begins with a number");
            each(u64::from_be_bytes(*key), pair.value())?;
        }
        Ok(())
    }

    /// Stores the pairs in the order of their keys: neighbours share pages.
    fn store(&mut self) -> Result<(), jammdb::Error> {
        let mut pairs = std::mem::take(&mut self.pairs);
        self.pairs_len = 0;
        pairs.sort_unstable_by_key(|(key, number, _)| (*key, *number));
        let db = self.open()?;
        let tx = db.tx(true)?;
        {
            let bucket = tx.get_or_create_bucket(BUCKET)?;
            for (key, number, value) in pairs {
                bucket.put([key, number].map(u64::to_be_bytes).concat(), value)?;
            }
        }
        tx.commit()
    }

    /// It is open only while it is used: jammdb maps its file into memory.
    fn open(&self) -> Result<DB, jammdb::Error> {
        OpenOptions::new()
            .pagesize(PAGE_SIZE)
            .open(self.directory.path().join("pairs.jammdb"))
    }

    fn failed(&self, error: jammdb::Error) -> Error {
        Error::Scratch {
            path: self.directory.path().to_owned(),
            source: error.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_came_in_any_order_comes_out_in_order() {
        let mut scratch = Scratch::create().unwrap();
        // Several transactions.
        let count = 25_000_u64;
        let value = |key: u64| {
            key.to_le_bytes().repeat(if key.is_multiple_of(5_000) {
                20_000
            } else {
                100
            })
        };
        for number in 0..count {
            // 7919 is prime to the count: each key once, far from its neighbours.
            let key = number * 7919 % count;
            scratch.put(key, value(key)).unwrap();
        }
        assert!((scratch.pairs.len() as u64) < count / 2);
        let mut next = 0_u64;
        let directory = scratch.directory.path().to_owned();
        scratch
            .each(|key, found| {
                assert!((key, found) == (next, &value(next)[..]), "{key}");
                next += 1;
                Ok::<(), Error>(())
            })
            .unwrap();
        assert_eq!(next, count);
        assert!(!directory.exists());
    }

    #[test]
    fn pairs_of_one_key_come_out_as_they_came() {
        let mut scratch = Scratch::create().unwrap();
        for (key, value) in [(2, b"a"), (1, b"b"), (2, b"c"), (2, b"b")] {
            scratch.put(key, value.to_vec()).unwrap();
        }
        let mut found = Vec::new();
        let mut each = |key, value: &[u8]| {
            found.push((key, value[0]));
            Ok::<(), Error>(())
        };
        scratch.each(&mut each).unwrap();
        assert_eq!(found, [(1, b'b'), (2, b'a'), (2, b'c'), (2, b'b')]);
    }

    #[test]
    fn an_empty_one_gives_nothing() {
        Scratch::create()
            .unwrap()
            .each(|key, _| -> Result<(), Error> { panic!("{key}") })
            .unwrap();
    }
}
