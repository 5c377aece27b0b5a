//! Reads and checks a log store in one pass, even if its server commits in the meantime.
//!
//! The pass begins as that of any database, which checks the pages together with the entries. If a
//! commit interrupts it, the pass continues in the new version, after the last entry that was read.
//! If that entry still has the same term, the entries before it are unchanged, by Raft's log
//! matching property.
//!
//! Pages can be checked only within one version. After an interruption they are therefore checked
//! separately and without the entries' data, which is fast enough to fit between two commits.

use std::path::Path;

use super::store::{
    CheckLevel, CheckedStore, Database, OpenedStore, Store, StoreDefects, bucket_failure,
    check_log_pages, open_store, read_bucket,
};
use crate::bolt::{self, Cursor, ReadAt, Reader, Retry, RetryPolicy};
use crate::durable::open_file;
use crate::raft::codec::decode_log;
use crate::raft::{LOGS_BUCKET, Term};
use crate::report::{Finding, FindingId};
use crate::state::Error;

/// Maximum number of times that a pass starts again from the first entry.
const MAX_RESTARTS: u32 = 10;
/// A pass stops following the server once it has read this multiple of the file's initial length.
/// Without a limit, a log that grows faster than it is read would never end.
const MAX_GROWTH_FACTOR: u64 = 2;

/// Receives the keys and values of a log in order.
pub(super) trait LogSink {
    /// Takes the next key and value. Returns the entry's term, unless it cannot be decoded.
    fn push(&mut self, key: &[u8], value: &[u8]) -> Option<Term>;
    /// Forgets all entries, because the log is read again from its start.
    fn restart(&mut self);
}

/// Passes all entries of the log store at `path` to `sink`, and checks the store to the given
/// `level`. A missing file is treated as empty.
pub(super) fn read_log(
    path: &Path,
    level: CheckLevel,
    sink: &mut impl LogSink,
) -> Result<CheckedStore, Error> {
    let reader = match open_store(path, &mut Retry::new(RetryPolicy::READ))? {
        OpenedStore::Readable(reader) => reader,
        OpenedStore::Unreadable(checked) => return Ok(checked),
    };
    let store = Store::from_reader(&reader);
    let mut position = Position::at_start(&reader);
    let mut defects = StoreDefects::default();
    let result = read_bucket(
        &reader.until_commit(),
        level,
        LOGS_BUCKET,
        &mut defects,
        &mut |key, value| position.advance(key, value, sink),
    );
    if reader.is_current().map_err(Error::bolt(path))? {
        result.map_err(Error::bolt(path))?;
        return Ok(CheckedStore::new(store, defects));
    }

    let pass = InterruptedPass {
        path,
        level,
        sink,
        position,
        store,
        defects,
    };
    pass.finish()
        .map_err(|error| Error::from_live_read(path, error))
}

/// How far a pass has come.
struct Position {
    /// The key of the last entry that was read.
    key: Vec<u8>,
    /// The term of that entry, unless it cannot be decoded.
    term: Option<Term>,
    /// The total length of the keys and values that were read.
    read_len: u64,
    /// The value of `read_len` beyond which the pass is not continued.
    max_len: u64,
}

impl Position {
    fn at_start(reader: &Database) -> Position {
        Position {
            key: Vec::new(),
            term: None,
            read_len: 0,
            max_len: reader.file_len().saturating_mul(MAX_GROWTH_FACTOR),
        }
    }

    /// Passes the next entry to `sink`, and moves to that entry.
    #[inline(always)]
    fn advance(&mut self, key: &[u8], value: &[u8], sink: &mut impl LogSink) {
        self.term = sink.push(key, value);
        key.clone_into(&mut self.key);
        self.read_len += (key.len() + value.len()) as u64;
    }

    /// Moves a new `cursor` to this position. Returns the reason if the pass cannot continue there.
    fn seek<R: ReadAt>(&self, cursor: &mut Cursor<'_, R>) -> Result<Option<PassEnd>, bolt::Error> {
        if self.read_len == 0 {
            return Ok(None);
        }
        let key = self.key.as_slice();
        if let Some(entry) = cursor.seek(key)?.filter(|entry| entry.key == key) {
            let term = decode_log(entry.value).ok().map(|log| log.term);
            let is_replaced = self.term.is_some() && term != self.term;
            return Ok(is_replaced.then_some(PassEnd::EntryRemoved));
        }

        // Raft deletes entries only at the ends of its log. If the search misses an entry between
        // them, a corrupt key has misled it.
        let is_inside_log = cursor.first()?.is_some_and(|first| first.key < key)
            && cursor.last()?.is_some_and(|last| key < last.key);
        Ok(Some(if is_inside_log {
            PassEnd::Unreadable(Box::new(entry_not_found()))
        } else {
            PassEnd::EntryRemoved
        }))
    }
}

/// The reason why a pass does not continue.
enum PassEnd {
    EndOfLog,
    /// The last entry that was read has been compacted, or replaced by a new leader.
    EntryRemoved,
    /// Corruption hides the remaining entries.
    Unreadable(Box<Finding>),
}

/// A pass during which the server has committed.
struct InterruptedPass<'a, S> {
    path: &'a Path,
    level: CheckLevel,
    sink: &'a mut S,
    position: Position,
    /// The facts about the version in which the pass began.
    store: Store,
    /// The corruption that the pass has come across.
    defects: StoreDefects,
}

impl<S: LogSink> InterruptedPass<'_, S> {
    /// Reads the remaining entries, and checks the pages.
    fn finish(mut self) -> Result<CheckedStore, bolt::Error> {
        let read_failure = self.read_remaining_entries()?;
        let mut checked = if self.level == CheckLevel::Content && !self.store.is_truncated() {
            CheckedStore::new(self.store, StoreDefects::default())
        } else {
            self.check_pages()?
        };

        // A log that was read in part must not pass for a short one. A page check that says so
        // already is more specific.
        let mut findings = checked.findings.iter();
        if !findings.any(|finding| finding.is_error_that(FindingId::hides_content)) {
            checked.findings.extend(read_failure);
        }
        Ok(checked)
    }

    /// Reads to the end of the log, and starts again if the server removes the last entry that was
    /// read. Returns a finding if corruption ends the pass early.
    fn read_remaining_entries(&mut self) -> Result<Option<Finding>, bolt::Error> {
        let mut attempts = Retry::new(RetryPolicy::READ);
        for _ in 0..MAX_RESTARTS {
            match self.follow_commits(&mut attempts)? {
                PassEnd::EndOfLog => return Ok(None),
                PassEnd::Unreadable(finding) => return Ok(Some(*finding)),
                PassEnd::EntryRemoved => {
                    self.sink.restart();
                    self.position.read_len = 0;
                    self.defects = StoreDefects::default();
                }
            }
        }
        Err(bolt::Error::Moving {
            attempts: MAX_RESTARTS,
        })
    }

    /// Checks the pages between two commits. If the server is too busy for that, the result has the
    /// corruption that the pass has come across, and a note.
    fn check_pages(mut self) -> Result<CheckedStore, bolt::Error> {
        let checked = check_log_pages(self.path, self.level)?;

        // The snapshots are read next, and one that the server took during the check would be ahead
        // of the log. The pass has already seen a complete log, so it may end for any reason now.
        match self.follow_commits(&mut Retry::new(RetryPolicy::READ)) {
            Ok(_) | Err(bolt::Error::Moving { .. }) => {}
            Err(error) => return Err(error),
        }

        Ok(checked.unwrap_or_else(|| {
            self.defects.check.pages = bolt::PageCounts::default();
            let mut partial = CheckedStore::new(self.store, self.defects);
            partial.findings.push(pages_not_checked());
            partial
        }))
    }

    /// Continues the pass in one version after the other. Only versions in which no entry could be
    /// read count against `attempts`.
    fn follow_commits(&mut self, attempts: &mut Retry) -> Result<PassEnd, bolt::Error> {
        while self.position.read_len <= self.position.max_len {
            let reader = attempts.next(|| open_file(self.path))?;
            let earlier_len = self.position.read_len;
            if earlier_len == 0 {
                self.position = Position::at_start(&reader);
            }
            match self.continue_in(&reader.until_commit()) {
                Ok(end) => return Ok(end),
                Err(bolt::Error::Io { .. }) if !reader.is_current()? => {}
                Err(error) => return Ok(PassEnd::Unreadable(Box::new(bucket_failure(error)?))),
            }
            if self.position.read_len > earlier_len {
                *attempts = Retry::new(RetryPolicy::READ);
            }
        }
        Ok(PassEnd::EndOfLog)
    }

    /// Reads the entries after the position from one version.
    fn continue_in<R: ReadAt>(&mut self, reader: &Reader<R>) -> Result<PassEnd, bolt::Error> {
        let bucket = reader.require_bucket(LOGS_BUCKET)?;
        let mut cursor = bucket.cursor();
        if let Some(end) = self.position.seek(&mut cursor)? {
            return Ok(end);
        }
        loop {
            // As in an uninterrupted pass, only a check of the pages continues after a corrupt one.
            let next = if self.level == CheckLevel::Content {
                cursor.next()?
            } else {
                self.defects.check.next_readable(&mut cursor)?
            };
            match next {
                Some(entry) => self.position.advance(entry.key, entry.value, self.sink),
                None => return Ok(PassEnd::EndOfLog),
            }
        }
    }
}

fn entry_not_found() -> Finding {
    let message = "a search of the B+ tree misses an entry that the log contains, so Raft panics \
                   when it needs that entry";
    Finding::error(FindingId::BucketUnreadable, message)
}

fn pages_not_checked() -> Finding {
    let message = "the entries were checked but the pages were not, because the running server \
                   committed during every attempt";
    let hint = "to check the pages, run `verify` again when the server is less busy or stopped";
    Finding::note(FindingId::BusyLogNotChecked, message).hint(hint)
}
