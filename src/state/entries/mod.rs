//! The entries of a log, in order and in bounded memory, whether its node runs or not.
//!
//! A running node commits all the time, so a long log can't be read within one committed state. It is read in chunks,
//! each within one; a chunk begins by finding the last entry of the chunk before, in the same term. By raft's log
//! matching all chunks together are then a prefix of one log, though the node kept writing.

mod filter;

use std::fs::File;
use std::path::{Path, PathBuf};

use crate::bolt::{self, Cursor, Limits, LiveSource, Reader, read_committed};
use crate::durable::{IoError, open_file};
use crate::payload::Head;
use crate::raft::codec::decode_log;
use crate::raft::{self, Index, LOG_FILE, LOGS_BUCKET, Log, Term};
pub(crate) use filter::head;
pub use filter::{Filter, FilterError, Indexes, Span, WantedBlock};

/// Bytes of a chunk: it ends after the entry that reaches this length.
const CHUNK_LEN: usize = 4 << 20;
/// The same of the first chunk, for those who want few entries.
const SHORT_CHUNK_LEN: usize = 16 << 10;

/// Entries without a block that are passed in the search for one.
const MOST_OTHERS: usize = 1_000;
/// New entries that a reader follows: a log that grows faster than it is read would have no end.
const MOST_NEW: u64 = 10_000;

/// Reasons why entries could not be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum Error {
    #[error(transparent)]
    Io(#[from] IoError),
    #[error("{}", path.display())]
    Bolt { path: PathBuf, source: bolt::Error },
    #[error("{}: cannot decode the entry at index {index}", path.display())]
    Entry {
        path: PathBuf,
        index: Index,
        source: raft::Error,
    },
    #[error("{}: the server replaced the entries from index {index} onwards while they were being read; run the command again", path.display())]
    Replaced { path: PathBuf, index: Index },
    #[error("cannot read entries from {} because the file changed during each of {attempts} attempts", path.display())]
    Moving { path: PathBuf, attempts: u32 },
}

/// Reads the entries of one log.
#[derive(Debug)]
pub struct Entries {
    path: PathBuf,
    file: File,
    chunk: Chunk,
    /// First index that is asked for.
    from: u64,
    /// The last entry that was returned.
    last: Option<(Index, Term)>,
    /// The log's last index when the first chunk had been read.
    end: Option<Index>,
    /// Bytes of the next chunk.
    chunk_len: usize,
    /// The log ends with this chunk.
    at_end: bool,
}

/// Some entries of one committed state.
#[derive(Debug, Default)]
struct Chunk {
    bytes: Vec<u8>,
    /// Index by the key, and where the entry ends in `bytes`.
    ends: Vec<(Index, usize)>,
    /// Number of entries that were returned already.
    given: usize,
}

/// The first and the last index of a log; none when it is empty.
pub type Bounds = Option<(Index, Index)>;

impl Entries {
    /// The log of the server's directory `directory`, from index `from` on.
    pub fn open(directory: &Path, from: Index) -> Result<Entries, Error> {
        Entries::open_file(&directory.join(LOG_FILE), from)
    }

    /// The log store `path`, from index `from` on.
    pub fn open_file(path: &Path, from: Index) -> Result<Entries, Error> {
        let file = open_file(path).map_err(IoError::when("opening", path))?;
        let (path, chunk) = (path.to_owned(), Chunk::default());
        Ok(Entries {
            path,
            file,
            chunk,
            from: from.0,
            last: None,
            end: None,
            chunk_len: CHUNK_LEN,
            at_end: false,
        })
    }

    /// Reads few entries at first, for those who want no more. Not for a whole log: between two chunks a running node may cut
    /// entries that were not read yet.
    #[must_use]
    pub fn few(mut self) -> Entries {
        self.chunk_len = SHORT_CHUNK_LEN;
        self
    }

    /// Reads a single entry first, so that one beside a damaged page can be had.
    #[must_use]
    pub fn one(mut self) -> Entries {
        self.chunk_len = 1;
        self
    }

    /// The log store that is read.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// First and last index now. A running node may append more.
    pub fn bounds(&self) -> Result<Bounds, Error> {
        self.committed(|reader, _| {
            let Some(bucket) = reader.bucket(LOGS_BUCKET)? else {
                return Ok(None);
            };
            let index = |key: &[u8]| Index::from_key(key).ok();
            let first = bucket.cursor().first()?.and_then(|entry| index(entry.key));
            let last = bucket.cursor().last()?.and_then(|entry| index(entry.key));
            Ok(first.zip(last))
        })
    }

    /// An entry with block `number`, found without reading the whole log. `None` doesn't say that there is none: blocks rise
    /// with the index, but for those that a new leader builds again.
    pub fn find_block(&self, number: u64) -> Result<Option<Index>, Error> {
        let Some((Index(mut low), Index(mut high))) = self.bounds()? else {
            return Ok(None);
        };
        self.committed(|reader, _| {
            let Some(bucket) = reader.bucket(LOGS_BUCKET)? else {
                return Ok(None);
            };
            let mut cursor = bucket.cursor();
            while low <= high {
                let middle = low + (high - low) / 2;
                match next_block(&mut cursor, middle)? {
                    Some((index, found)) if found == number => return Ok(Some(index)),
                    Some((index, found)) if found < number => low = index.0.saturating_add(1),
                    _ if middle == 0 => break,
                    _ => high = middle - 1,
                }
            }
            Ok(None)
        })
    }

    /// The last block from here on.
    pub(crate) fn last_block(mut self) -> Result<Option<Head>, Error> {
        let mut last = None;
        while let Some(log) = self.next_log()? {
            last = head(&log).or(last);
        }
        Ok(last)
    }

    /// Returns the next entry, decoded.
    pub fn next_log(&mut self) -> Result<Option<Log<'_>>, Error> {
        self.next_log_up_to(Index(u64::MAX))
    }

    /// Returns the next entry, decoded, unless it is stored after the index `last`.
    ///
    /// The key decides, because the index inside a corrupt entry can be anything.
    pub(crate) fn next_log_up_to(&mut self, last: Index) -> Result<Option<Log<'_>>, Error> {
        let Some(position) = self.advance()? else {
            return Ok(None);
        };
        let index = self.chunk.ends[position].0;
        if index > last {
            return Ok(None);
        }
        let decoded = decode_log(self.chunk.entry(position));
        decoded.map(Some).map_err(|source| Error::Entry {
            path: self.path.clone(),
            index,
            source,
        })
    }

    /// The next entry as it is stored.
    pub fn next_bytes(&mut self) -> Result<Option<(Index, &[u8])>, Error> {
        let Some(at) = self.advance()? else {
            return Ok(None);
        };
        Ok(Some((self.chunk.ends[at].0, self.chunk.entry(at))))
    }

    /// Moves to the next entry of the chunk, or of the next chunk.
    fn advance(&mut self) -> Result<Option<usize>, Error> {
        if self.chunk.given == self.chunk.ends.len() && !self.refill()? {
            return Ok(None);
        }
        let at = self.chunk.given;
        self.chunk.given += 1;
        Ok(Some(at))
    }

    /// Reads the next chunk; false at the end of the log.
    fn refill(&mut self) -> Result<bool, Error> {
        if self.at_end {
            return Ok(false);
        }
        if let Some(at) = self.chunk.ends.len().checked_sub(1) {
            // An entry that can't be decoded has no term to recognize it by; its bytes were returned anyway.
            let term = decode_log(self.chunk.entry(at)).map_or(Term(0), |log| log.term);
            let (index, end_now) = (self.chunk.ends[at].0, || Some(self.bounds().ok()??.1));
            let end = self.end.or_else(end_now);
            if end.is_some_and(|end| {
                index >= end && end_now() > Some(Index(end.0.saturating_add(MOST_NEW)))
            }) {
                return Ok(false);
            }
            (self.last, self.end) = (Some((index, term)), end);
        }
        let mut chunk = std::mem::take(&mut self.chunk);
        let (from, last) = (self.from, self.last);
        let found = self.committed(|reader, most| chunk.fill(reader, from, last, most))?;
        self.chunk = chunk;
        self.chunk_len = CHUNK_LEN;
        match found {
            Found::Replaced(index) => Err(Error::Replaced {
                path: self.path.clone(),
                index,
            }),
            Found::Some => Ok(true),
            Found::Last => {
                self.at_end = true;
                Ok(!self.chunk.ends.is_empty())
            }
        }
    }

    /// Result of `read` within one committed state; it gets the maximum number of bytes to read.
    fn committed<T>(
        &self,
        mut read: impl FnMut(&LogStore<'_>, usize) -> Result<T, bolt::Error>,
    ) -> Result<T, Error> {
        let open = || Ok(&self.file);
        let result = read_committed(Limits::SHRINKING_PART, open, |reader, earlier| {
            read(reader, self.chunk_len >> earlier)
        });
        let path = || self.path.clone();
        result.map_err(|error| match error {
            bolt::Error::Open(source) => IoError::when("opening", &self.path)(source).into(),
            bolt::Error::Moving { attempts } => Error::Moving {
                path: path(),
                attempts,
            },
            source => Error::Bolt {
                path: path(),
                source,
            },
        })
    }
}

/// A log that a node may write to.
type LogStore<'a> = Reader<LiveSource<&'a File>>;

/// Outcome of filling a chunk.
enum Found {
    /// There may be more.
    Some,
    /// The log ends with it.
    Last,
    /// The entry at this index is not the one that was read before.
    Replaced(Index),
}

impl Chunk {
    fn entry(&self, at: usize) -> &[u8] {
        let start = at.checked_sub(1).map_or(0, |before| self.ends[before].1);
        &self.bytes[start..self.ends[at].1]
    }

    /// Takes entries from `from`, or those after `last`, until there are `most` bytes.
    fn fill(
        &mut self,
        reader: &LogStore<'_>,
        from: u64,
        last: Option<(Index, Term)>,
        most: usize,
    ) -> Result<Found, bolt::Error> {
        self.bytes.clear();
        self.ends.clear();
        self.given = 0;
        let bucket = reader.needed(LOGS_BUCKET)?;
        let mut cursor = bucket.cursor();
        let start = last.map_or(from, |(index, _)| index.0);
        let mut next = cursor.seek(&start.to_be_bytes())?;
        if let (Some((index, term)), Some(entry)) = (last, &next) {
            let is_there = entry.key == index.0.to_be_bytes();
            if is_there && decode_log(entry.value).map_or(Term(0), |log| log.term) != term {
                return Ok(Found::Replaced(index));
            }
            // When it is gone, a snapshot has cut the log up to a later entry, and what follows still follows.
            if is_there {
                next = cursor.next()?;
            }
        }
        while let Some(entry) = next {
            // raft doesn't find other keys.
            if let Ok(index) = Index::from_key(entry.key) {
                self.bytes.extend_from_slice(entry.value);
                self.ends.push((index, self.bytes.len()));
                if self.bytes.len() >= most {
                    return Ok(Found::Some);
                }
            }
            next = cursor.next()?;
        }
        Ok(Found::Last)
    }
}

/// The first entry from index `from` on that has a block, and the block's number. Leaders add few others.
fn next_block<R: bolt::ReadAt>(
    cursor: &mut Cursor<'_, R>,
    from: u64,
) -> Result<Option<(Index, u64)>, bolt::Error> {
    let mut entry = cursor.seek(&from.to_be_bytes())?;
    for _ in 0..MOST_OTHERS {
        let Some(found) = entry else { return Ok(None) };
        let head = decode_log(found.value)
            .ok()
            .and_then(|log| filter::head(&log));
        if let (Ok(index), Some(head)) = (Index::from_key(found.key), head) {
            return Ok(Some((index, head.number)));
        }
        entry = cursor.next()?;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::Db;
    use crate::payload::BLOCK_NUMBER;
    use crate::raft::codec::encode_log;
    use crate::raft::{AppendedAt, LogType};

    /// Puts entries of `len` bytes each, in one transaction.
    fn put(path: &Path, indexes: std::ops::Range<u64>, term: u64, len: usize) {
        let file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)
            .unwrap();
        let mut db = if file.metadata().unwrap().len() == 0 {
            Db::create(file, 4096).unwrap()
        } else {
            Db::open(file).unwrap()
        };
        let mut tx = db.begin().unwrap();
        tx.create_bucket_if_not_exists(LOGS_BUCKET).unwrap();
        for index in indexes {
            let log = Log::new(
                Index(index),
                Term(term),
                LogType::Command,
                Some(vec![7; len].into()),
            );
            let mut bytes = Vec::new();
            encode_log(&log, &mut bytes);
            tx.put(LOGS_BUCKET, &index.to_be_bytes(), &bytes).unwrap();
        }
        tx.commit().unwrap();
    }

    fn indexes(entries: &mut Entries) -> Vec<u64> {
        let mut found = Vec::new();
        while let Some(log) = entries.next_log().unwrap() {
            found.push(log.index.0);
        }
        found
    }

    #[test]
    fn a_log_that_grows_faster_than_it_is_read_has_an_end() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(LOG_FILE);
        put(&path, 1..4, 1, CHUNK_LEN);
        let mut entries = Entries::open(directory.path(), Index(0)).unwrap();
        let mut next = || entries.next_bytes().unwrap().map(|(index, _)| index.0);
        assert_eq!([next(), next()], [Some(1), Some(2)]);
        put(&path, 4..5 + MOST_NEW, 1, 1);
        assert_eq!([next(), next(), next()], [Some(3), None, None]);
    }

    #[test]
    fn a_log_of_many_chunks_is_read_from_any_index() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(LOG_FILE);
        put(&path, 5..205, 1, CHUNK_LEN / 50);
        for from in [0, 5, 100, 204, 205] {
            let mut entries = Entries::open(directory.path(), Index(from)).unwrap();
            assert_eq!(entries.bounds().unwrap(), Some((Index(5), Index(204))));
            assert_eq!(
                indexes(&mut entries),
                (from.max(5)..205).collect::<Vec<_>>(),
                "from {from}"
            );
        }
    }

    #[test]
    fn a_log_that_grows_is_read_to_its_new_end() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(LOG_FILE);
        put(&path, 1..100, 1, CHUNK_LEN / 50);
        let mut entries = Entries::open(directory.path(), Index(0)).unwrap();
        assert_eq!(entries.next_log().unwrap().unwrap().index, Index(1));
        put(&path, 100..103, 2, 10);
        assert_eq!(indexes(&mut entries), (2..103).collect::<Vec<_>>());
    }

    #[test]
    fn an_entry_that_another_leader_replaced_is_told() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(LOG_FILE);
        put(&path, 1..100, 1, CHUNK_LEN / 50);
        let mut entries = Entries::open(directory.path(), Index(0)).unwrap();
        assert_eq!(entries.next_log().unwrap().unwrap().index, Index(1));
        put(&path, 1..100, 2, CHUNK_LEN / 50);
        let error = loop {
            match entries.next_log() {
                Ok(log) => assert_eq!(log.unwrap().term, Term(1), "what was read is of one log"),
                Err(error) => break error,
            }
        };
        assert!(matches!(error, Error::Replaced { .. }), "{error}");
    }

    /// A log with block 1000 + n at index `first` + n; each seventh entry has none, and 1030 was built twice.
    fn with_blocks(first: u64) -> (tempfile::TempDir, Entries) {
        let directory = tempfile::tempdir().unwrap();
        let mut db = Db::create(
            File::create_new(directory.path().join(LOG_FILE)).unwrap(),
            4096,
        )
        .unwrap();
        let mut tx = db.begin().unwrap();
        tx.create_bucket_if_not_exists(LOGS_BUCKET).unwrap();
        for number in 0..60_u64 {
            let mut payload = include_bytes!("../../../tests/vectors/payload/v3.ssz").to_vec();
            let block = if number == 31 { 1030 } else { 1000 + number };
            payload[BLOCK_NUMBER..BLOCK_NUMBER + 8].copy_from_slice(&block.to_le_bytes());
            let (index, term, appended_at) = (Index(first + number), Term(1), AppendedAt::ZERO);
            let log = match number % 7 {
                0 => Log {
                    appended_at,
                    ..Log::new(index, term, LogType::Noop, None)
                },
                _ => Log {
                    appended_at,
                    ..Log::new(index, term, LogType::Command, Some(payload.into()))
                },
            };
            let mut bytes = Vec::new();
            encode_log(&log, &mut bytes);
            tx.put(LOGS_BUCKET, &index.to_key(), &bytes).unwrap();
        }
        tx.commit().unwrap();
        let entries = Entries::open(directory.path(), Index(0)).unwrap();
        (directory, entries)
    }

    #[test]
    fn a_block_is_found_among_entries_of_other_kinds() {
        // Raft's logs have no entry 0, but a damaged one may.
        for first in [0, 10] {
            let (_directory, entries) = with_blocks(first);
            for number in (0..60_u64).filter(|number| number % 7 != 0 && ![30, 31].contains(number))
            {
                assert_eq!(
                    entries.find_block(1000 + number).unwrap(),
                    Some(Index(first + number)),
                    "{number}"
                );
            }
            assert!(
                [30, 31]
                    .map(|number| Some(Index(first + number)))
                    .contains(&entries.find_block(1030).unwrap())
            );
            for absent in [0, 999, 1000, 1007, 1060, u64::MAX] {
                assert_eq!(entries.find_block(absent).unwrap(), None, "{absent}");
            }
        }
    }

    #[test]
    fn what_is_no_log_store_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(LOG_FILE);
        assert!(matches!(
            Entries::open(directory.path(), Index(0)),
            Err(Error::Io(_))
        ));
        std::fs::write(&path, vec![1; 10_000]).unwrap();
        assert!(matches!(
            Entries::open(directory.path(), Index(0))
                .unwrap()
                .next_log(),
            Err(Error::Bolt { .. })
        ));
    }
}
