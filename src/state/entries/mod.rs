//! Reads the entries of a log in order and in bounded memory, even while its server is running.
//!
//! A running server commits constantly, so a long log cannot be read within one transaction. It is
//! read in chunks instead, each within one transaction. Each chunk starts by checking that the last
//! entry of the previous chunk still has the same term. By Raft's log matching property, all chunks
//! together are then a prefix of one consistent log.

pub(super) mod appended_entry;
mod block_lookup;
mod compare;
mod filter;
pub(super) mod log_segments;
pub(crate) mod log_tail;
mod statistics;

use std::fs::File;
use std::path::{Path, PathBuf};

pub(crate) use compare::{Comparison, Divergence, compare_logs, range_to_compare};
pub(crate) use filter::block_head;
pub use filter::{Filter, FilterError, Indexes, Span, WantedBlock};
pub(crate) use statistics::{EntryTotals, LogStatistics};

use super::Node;
use crate::bolt::{self, Cursor, LiveSource, Reader, RetryPolicy, read_committed};
use crate::durable::{IoError, open_file};
use crate::payload::Head;
use crate::raft::codec::decode_log;
use crate::raft::{self, Index, LOG_FILE, LOGS_BUCKET, Log, Term};

/// The target length of a chunk. A chunk ends with the entry that reaches this length.
const CHUNK_LEN: usize = 4 << 20;
/// The target length of the first chunk for callers that need only a few entries.
const SMALL_CHUNK_LEN: usize = 16 << 10;

/// Maximum number of consecutive entries without a block that a search skips.
const MAX_ENTRIES_WITHOUT_BLOCK: usize = 1_000;
/// Maximum number of entries that a server may append before the reader stops following it. Without
/// a limit, a log that grows faster than it is read would never end.
const MAX_FOLLOWED_ENTRIES: u64 = 10_000;

/// A reason why entries could not be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum Error {
    #[error(transparent)]
    Io(#[from] IoError),
    /// The database at `path` cannot be read.
    #[error("{}", path.display())]
    Bolt { path: PathBuf, source: bolt::Error },
    /// The entry at `index` cannot be decoded.
    #[error("{}: cannot decode the entry at index {index}", path.display())]
    Entry {
        path: PathBuf,
        index: Index,
        source: raft::Error,
    },
    /// A new leader overwrote entries that had already been read.
    #[error(
        "{}: the server replaced the entries from index {index} onwards while they were being \
         read; run the command again",
        path.display()
    )]
    Replaced { path: PathBuf, index: Index },
    /// A running server committed during every attempt to read a chunk.
    #[error(
        "cannot read entries from {} because the file changed during each of {attempts} attempts",
        path.display()
    )]
    Moving { path: PathBuf, attempts: u32 },
}

/// A streaming reader for the entries of one log.
#[derive(Debug)]
pub struct Entries {
    path: PathBuf,
    file: File,
    chunk: Chunk,
    /// The position at which the next chunk starts.
    next_start: ChunkStart,
    /// The last index of the log at the time when the first chunk was exhausted.
    initial_last_index: Option<Index>,
    /// The target length of the next chunk.
    chunk_len: usize,
    /// Whether the current chunk reaches the end of the log.
    is_last_chunk: bool,
}

/// The position at which a chunk starts.
#[derive(Debug, Clone, Copy)]
enum ChunkStart {
    /// At this index or the next one that exists.
    At(Index),
    /// After this entry, which must not have been replaced.
    After(Index, Term),
}

/// Consecutive entries that were read within one transaction.
#[derive(Debug, Default)]
struct Chunk {
    /// The encoded entries, concatenated.
    bytes: Vec<u8>,
    slots: Vec<EntrySlot>,
    /// The position in `slots` of the next entry to return.
    next_position: usize,
}

/// The location of one entry in a [`Chunk`].
#[derive(Debug, Clone, Copy)]
struct EntrySlot {
    /// The index according to the entry's key.
    index: Index,
    /// The offset in [`Chunk::bytes`] at which the entry ends.
    end: usize,
}

/// The first and the last index of a log, or `None` if it is empty.
pub type Bounds = Option<(Index, Index)>;

impl Entries {
    /// Opens the log in the server directory `directory`, starting at index `from`.
    pub fn open(directory: &Path, from: Index) -> Result<Entries, Error> {
        Entries::open_file(&directory.join(LOG_FILE), from)
    }

    /// Opens the log store at `path`, starting at index `from`.
    pub fn open_file(path: &Path, from: Index) -> Result<Entries, Error> {
        let file = open_file(path).map_err(IoError::context("opening", path))?;
        Ok(Entries {
            path: path.to_owned(),
            file,
            chunk: Chunk::default(),
            next_start: ChunkStart::At(from),
            initial_last_index: None,
            chunk_len: CHUNK_LEN,
            is_last_chunk: false,
        })
    }

    /// Makes the first chunk small, for callers that need only a few entries.
    ///
    /// Do not use this to read a complete log, because a running server may remove unread entries
    /// between two chunks.
    #[must_use]
    pub fn with_small_first_chunk(mut self) -> Entries {
        self.chunk_len = SMALL_CHUNK_LEN;
        self
    }

    /// Limits the first chunk to one entry, so that an entry next to a corrupt page can be read.
    #[must_use]
    pub fn with_single_entry_first_chunk(mut self) -> Entries {
        self.chunk_len = 1;
        self
    }

    /// Reads the data of the first entry at or after `index`, in the log in `directory`.
    pub(crate) fn read_data(directory: &Path, index: Index) -> Result<Option<Vec<u8>>, Error> {
        let mut entries = Entries::open(directory, index)?.with_single_entry_first_chunk();
        let data = entries.next_log()?.and_then(|entry| entry.data);
        Ok(data.map(Into::into))
    }

    /// Returns the path of the log store.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the current first and last index. A running server may append more entries.
    pub fn bounds(&self) -> Result<Bounds, Error> {
        self.read_consistently(|reader, _| {
            let Some(bucket) = reader.bucket(LOGS_BUCKET)? else {
                return Ok(None);
            };
            let first = bucket
                .cursor()
                .first()?
                .and_then(|entry| Index::from_key(entry.key).ok());
            let last = bucket
                .cursor()
                .last()?
                .and_then(|entry| Index::from_key(entry.key).ok());
            Ok(first.zip(last))
        })
    }

    /// Finds an entry with block `number` by binary search.
    ///
    /// `None` does not prove that there is no such entry, because block numbers do not rise with
    /// the index where a new leader has rebuilt blocks.
    pub fn find_block(&self, number: u64) -> Result<Option<Index>, Error> {
        let Some((Index(mut low), Index(mut high))) = self.bounds()? else {
            return Ok(None);
        };
        self.read_consistently(|reader, _| {
            let Some(bucket) = reader.bucket(LOGS_BUCKET)? else {
                return Ok(None);
            };
            let mut cursor = bucket.cursor();
            while low <= high {
                let middle = low + (high - low) / 2;
                match next_block(&mut cursor, middle)? {
                    Some(found) if found.number == number => return Ok(Some(found.index)),
                    Some(found) if found.number < number => low = found.index.0.saturating_add(1),
                    _ if middle == 0 => break,
                    _ => high = middle - 1,
                }
            }
            Ok(None)
        })
    }

    /// Reads the remaining entries, and returns the last block among them.
    pub(crate) fn last_block(mut self) -> Result<Option<Head>, Error> {
        let mut last = None;
        while let Some(log) = self.next_log()? {
            last = block_head(&log).or(last);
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
        let index = self.chunk.slots[position].index;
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

    /// Returns the index and the encoded value of the next entry.
    pub fn next_bytes(&mut self) -> Result<Option<(Index, &[u8])>, Error> {
        let Some(position) = self.advance()? else {
            return Ok(None);
        };
        Ok(Some((
            self.chunk.slots[position].index,
            self.chunk.entry(position),
        )))
    }

    /// Moves to the next entry, and returns its position in the chunk. Reads a new chunk if
    /// necessary.
    fn advance(&mut self) -> Result<Option<usize>, Error> {
        if self.chunk.next_position == self.chunk.slots.len() && !self.read_next_chunk()? {
            return Ok(None);
        }
        let position = self.chunk.next_position;
        self.chunk.next_position += 1;
        Ok(Some(position))
    }

    /// Reads the next chunk. Returns `false` at the end of the log.
    fn read_next_chunk(&mut self) -> Result<bool, Error> {
        if self.is_last_chunk {
            return Ok(false);
        }
        if let Some((index, term)) = self.chunk.last_entry() {
            let initial_last_index = self
                .initial_last_index
                .or_else(|| self.current_last_index());
            // Past the initial end of the log, stop if the server appends faster than we read.
            if let Some(initial) = initial_last_index
                && index >= initial
                && self.has_grown_too_far(initial)
            {
                return Ok(false);
            }

            self.next_start = ChunkStart::After(index, term);
            self.initial_last_index = initial_last_index;
        }

        // The chunk is moved out, so that its buffers are reused while `self` is borrowed.
        let mut chunk = std::mem::take(&mut self.chunk);
        let outcome = self.read_consistently(|reader, target_len| {
            chunk.fill(reader, self.next_start, target_len)
        })?;
        self.chunk = chunk;
        self.chunk_len = CHUNK_LEN;
        match outcome {
            FillOutcome::Replaced(index) => Err(Error::Replaced {
                path: self.path.clone(),
                index,
            }),
            FillOutcome::ChunkFull => Ok(true),
            FillOutcome::EndOfLog => {
                self.is_last_chunk = true;
                Ok(!self.chunk.slots.is_empty())
            }
        }
    }

    /// Returns the current last index, or `None` if the log is empty or cannot be read.
    fn current_last_index(&self) -> Option<Index> {
        let (_, last) = self.bounds().ok()??;
        Some(last)
    }

    /// Returns whether more than [`MAX_FOLLOWED_ENTRIES`] have been appended after
    /// `initial_last_index`.
    fn has_grown_too_far(&self, initial_last_index: Index) -> bool {
        let limit = Index(initial_last_index.0.saturating_add(MAX_FOLLOWED_ENTRIES));
        self.current_last_index().is_some_and(|last| last > limit)
    }

    /// Calls `read`, and repeats the call if the server commits in the meantime. `read` receives
    /// the target length of a chunk, which is halved for each retry.
    fn read_consistently<T>(
        &self,
        mut read: impl FnMut(&LogStore<'_>, usize) -> Result<T, bolt::Error>,
    ) -> Result<T, Error> {
        let result = read_committed(
            RetryPolicy::SHRINKING_CHUNK,
            || Ok(&self.file),
            |reader, retry_count| read(reader, self.chunk_len >> retry_count),
        );
        result.map_err(|error| match error {
            bolt::Error::Open(source) => IoError::context("opening", &self.path)(source).into(),
            bolt::Error::Moving { attempts } => Error::Moving {
                path: self.path.clone(),
                attempts,
            },
            source => Error::Bolt {
                path: self.path.clone(),
                source,
            },
        })
    }
}

/// A reader of a log store that a running server may be writing to.
type LogStore<'a> = Reader<LiveSource<&'a File>>;

/// The reason why filling a chunk stopped.
enum FillOutcome {
    /// The chunk has reached its target length, and more entries may follow.
    ChunkFull,
    EndOfLog,
    /// The entry at this index differs from the one that was read before.
    Replaced(Index),
}

impl Chunk {
    /// Returns the encoded entry at `position`.
    fn entry(&self, position: usize) -> &[u8] {
        let start = position
            .checked_sub(1)
            .map_or(0, |previous| self.slots[previous].end);
        &self.bytes[start..self.slots[position].end]
    }

    /// Returns the index and term of the last entry in the chunk.
    fn last_entry(&self) -> Option<(Index, Term)> {
        let position = self.slots.len().checked_sub(1)?;
        Some((
            self.slots[position].index,
            term_or_zero(self.entry(position)),
        ))
    }

    /// Replaces the content with the entries from `start` on, until they reach `target_len` bytes.
    fn fill(
        &mut self,
        reader: &LogStore<'_>,
        start: ChunkStart,
        target_len: usize,
    ) -> Result<FillOutcome, bolt::Error> {
        self.bytes.clear();
        self.slots.clear();
        self.next_position = 0;

        let bucket = reader.require_bucket(LOGS_BUCKET)?;
        let mut cursor = bucket.cursor();
        let (ChunkStart::At(start_index) | ChunkStart::After(start_index, _)) = start;
        let start_key = start_index.to_key();
        let mut next = cursor.seek(&start_key)?;

        // If the previous entry is gone, the server has compacted its log after a snapshot. The
        // remaining entries still belong to the same log.
        if let ChunkStart::After(index, term) = start
            && let Some(entry) = &next
            && entry.key == start_key
        {
            if term_or_zero(entry.value) != term {
                return Ok(FillOutcome::Replaced(index));
            }
            next = cursor.next()?;
        }

        while let Some(entry) = next {
            // Raft never reads a key that is not an index.
            if let Ok(index) = Index::from_key(entry.key) {
                self.bytes.extend_from_slice(entry.value);
                self.slots.push(EntrySlot {
                    index,
                    end: self.bytes.len(),
                });
                if self.bytes.len() >= target_len {
                    return Ok(FillOutcome::ChunkFull);
                }
            }
            next = cursor.next()?;
        }
        Ok(FillOutcome::EndOfLog)
    }
}

/// Returns the term of an encoded entry. An entry that cannot be decoded gets term 0, so that
/// reading can continue after it.
fn term_or_zero(value: &[u8]) -> Term {
    decode_log(value).map_or(Term(0), |log| log.term)
}

/// The index of a log entry, and the number of the block in it.
struct IndexedBlock {
    index: Index,
    number: u64,
}

/// Returns the first entry at or after the index `from` that contains a block. Leaders append few
/// entries of other types.
fn next_block<R: bolt::ReadAt>(
    cursor: &mut Cursor<'_, R>,
    from: u64,
) -> Result<Option<IndexedBlock>, bolt::Error> {
    let mut entry = cursor.seek(&from.to_be_bytes())?;
    for _ in 0..MAX_ENTRIES_WITHOUT_BLOCK {
        let Some(found) = entry else { return Ok(None) };
        let head = decode_log(found.value)
            .ok()
            .and_then(|log| block_head(&log));
        if let (Ok(index), Some(head)) = (Index::from_key(found.key), head) {
            return Ok(Some(IndexedBlock {
                index,
                number: head.number,
            }));
        }
        entry = cursor.next()?;
    }
    Ok(None)
}

/// Returns whether the newest snapshot of `node` covers the entry with this index and term, or its log
/// has that entry.
pub(crate) fn has_entry(node: &Node, index: Index, term: Term) -> Result<bool, Error> {
    let snapshot = node.snapshots.listed.first();
    if snapshot.is_some_and(|snapshot| snapshot.index >= index && snapshot.term >= term) {
        return Ok(true);
    }
    let mut log = Entries::open(&node.path, index)?.with_single_entry_first_chunk();
    let entry = log.next_log()?;
    Ok(entry.is_some_and(|entry| entry.index == index && entry.term == term))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::Db;
    use crate::payload::BLOCK_NUMBER_OFFSET;
    use crate::raft::codec::encode_log;
    use crate::raft::{AppendedAt, LogType};

    /// Stores entries with `len` bytes of data each, in one transaction.
    fn put_entries(path: &Path, indexes: std::ops::Range<u64>, term: u64, len: usize) {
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

    fn read_indexes(entries: &mut Entries) -> Vec<u64> {
        let mut found = Vec::new();
        while let Some(log) = entries.next_log().unwrap() {
            found.push(log.index.0);
        }
        found
    }

    fn next_index(entries: &mut Entries) -> Option<u64> {
        entries.next_bytes().unwrap().map(|(index, _)| index.0)
    }

    #[test]
    fn reader_stops_following_a_log_that_grows_too_fast() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(LOG_FILE);
        put_entries(&path, 1..4, 1, CHUNK_LEN);
        let mut entries = Entries::open(directory.path(), Index(0)).unwrap();
        assert_eq!(next_index(&mut entries), Some(1));
        assert_eq!(next_index(&mut entries), Some(2));

        put_entries(&path, 4..5 + MAX_FOLLOWED_ENTRIES, 1, 1);
        assert_eq!(next_index(&mut entries), Some(3));
        assert_eq!(next_index(&mut entries), None);
        assert_eq!(next_index(&mut entries), None);
    }

    #[test]
    fn a_log_of_many_chunks_is_read_from_any_index() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(LOG_FILE);
        put_entries(&path, 5..205, 1, CHUNK_LEN / 50);
        for from in [0, 5, 100, 204, 205] {
            let mut entries = Entries::open(directory.path(), Index(from)).unwrap();
            assert_eq!(entries.bounds().unwrap(), Some((Index(5), Index(204))));
            assert_eq!(
                read_indexes(&mut entries),
                (from.max(5)..205).collect::<Vec<_>>(),
                "from {from}"
            );
        }
    }

    #[test]
    fn a_log_that_grows_is_read_to_its_new_end() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(LOG_FILE);
        put_entries(&path, 1..100, 1, CHUNK_LEN / 50);
        let mut entries = Entries::open(directory.path(), Index(0)).unwrap();
        assert_eq!(entries.next_log().unwrap().unwrap().index, Index(1));
        put_entries(&path, 100..103, 2, 10);
        assert_eq!(read_indexes(&mut entries), (2..103).collect::<Vec<_>>());
    }

    #[test]
    fn entry_replaced_during_the_read_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(LOG_FILE);
        put_entries(&path, 1..100, 1, CHUNK_LEN / 50);
        let mut entries = Entries::open(directory.path(), Index(0)).unwrap();
        assert_eq!(entries.next_log().unwrap().unwrap().index, Index(1));
        put_entries(&path, 1..100, 2, CHUNK_LEN / 50);
        let error = loop {
            match entries.next_log() {
                Ok(log) => assert_eq!(log.unwrap().term, Term(1), "entries must come from one log"),
                Err(error) => break error,
            }
        };
        assert!(matches!(error, Error::Replaced { .. }), "{error}");
    }

    /// Creates a log with block 1000 + n at index `first` + n. Every seventh entry has no block,
    /// and block 1030 appears twice.
    fn log_with_blocks(first: u64) -> (tempfile::TempDir, Entries) {
        let directory = tempfile::tempdir().unwrap();
        let file = File::create_new(directory.path().join(LOG_FILE)).unwrap();
        let mut db = Db::create(file, 4096).unwrap();
        let mut tx = db.begin().unwrap();
        tx.create_bucket_if_not_exists(LOGS_BUCKET).unwrap();
        for offset in 0..60_u64 {
            let mut payload = include_bytes!("../../../tests/vectors/payload/v3.ssz").to_vec();
            let block = if offset == 31 { 1030 } else { 1000 + offset };
            payload[BLOCK_NUMBER_OFFSET..BLOCK_NUMBER_OFFSET + 8]
                .copy_from_slice(&block.to_le_bytes());

            let index = Index(first + offset);
            let mut log = if offset.is_multiple_of(7) {
                Log::new(index, Term(1), LogType::Noop, None)
            } else {
                Log::new(index, Term(1), LogType::Command, Some(payload.into()))
            };
            log.appended_at = AppendedAt::ZERO;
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
        // A valid log has no entry 0, but a corrupt one may.
        for first in [0, 10] {
            let (_directory, entries) = log_with_blocks(first);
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
    fn missing_or_invalid_log_store_is_an_error() {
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
