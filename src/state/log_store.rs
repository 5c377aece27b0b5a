//! The log store of one server, read to its end: what the log says, and what is wrong with it.

use std::path::Path;

use super::Error;
use super::entries::{self, Entries};
use super::store::{Depth, Store, read_store};
use crate::bolt::Reader;
use crate::durable::{IoError, open_file};
use crate::payload::{PayloadChecker, StoredHead, Version};
use crate::raft::{Index, LOGS_BUCKET, Log, LogChecker, LogSummary, LogType};
use crate::report::{Finding, FindingId};

/// Attempts to read a log in chunks when another leader replaces what was read.
const ATTEMPTS_OF_CHUNKS: u32 = 3;

/// A log, and what is wrong with it.
#[derive(Debug, Default)]
pub(super) struct ReadLog {
    pub(super) store: Store,
    pub(super) summary: LogSummary,
    pub(super) head: Option<StoredHead>,
    pub(super) payload_versions: Vec<Version>,
    pub(super) findings: Vec<Finding>,
}

/// Gets each entry; [`None`] when all were read for nothing and come again.
pub(super) type EachLog<'a> = &'a mut dyn FnMut(Option<&Log<'_>>);

/// Judges the entries of a log, one after the other.
struct LogReader {
    checker: LogChecker,
    payloads: PayloadChecker,
}

impl LogReader {
    fn new(depth: Depth) -> LogReader {
        LogReader {
            checker: LogChecker::default(),
            payloads: PayloadChecker::new(depth == Depth::Structure),
        }
    }

    #[inline(always)]
    fn push(&mut self, key: &[u8], value: &[u8], each: EachLog<'_>) {
        self.checker.push_to(
            key,
            value,
            #[inline(always)]
            |log| {
                if log.kind == LogType::Command {
                    self.payloads.push(
                        log.index.0,
                        log.term.0,
                        log.data.as_deref().unwrap_or_default(),
                    );
                }
                each(Some(log));
            },
        );
    }

    /// `findings` are those about the pages of the store.
    fn finish(self, store: Store, mut findings: Vec<Finding>) -> ReadLog {
        let (summary, of_entries) = self.checker.finish();
        let (head, payload_versions, of_payloads) = self.payloads.finish();
        findings.extend(of_entries.into_iter().chain(of_payloads));
        ReadLog {
            store,
            summary,
            head,
            payload_versions,
            findings,
        }
    }
}

/// Reads a log to its end, entry by entry.
pub(super) fn read_log(path: &Path, depth: Depth, each: EachLog<'_>) -> Result<ReadLog, Error> {
    let mut log = LogReader::new(depth);
    let read = read_store(path, depth, LOGS_BUCKET, |pair| match pair {
        Some((key, value)) => log.push(key, value, each),
        None => {
            log = LogReader::new(depth);
            each(None);
        }
    });
    match read {
        Err(Error::Moving { .. }) => read_in_chunks(path, depth, each),
        read => read.map(|(store, findings)| log.finish(store, findings)),
    }
}

/// Reads the entries of a log whose node commits faster than all of it can be read: chunk by chunk. Pages
/// aren't checked: that needs one committed state as a whole.
fn read_in_chunks(path: &Path, depth: Depth, each: EachLog<'_>) -> Result<ReadLog, Error> {
    let fail = |source| Error::Bolt {
        path: path.to_owned(),
        source,
    };
    let file = open_file(path).map_err(IoError::when("opening", path))?;
    let reader = Reader::open(file).map_err(fail)?;
    let store = Store::of(&reader);
    for _ in 0..ATTEMPTS_OF_CHUNKS {
        each(None);
        let mut log = LogReader::new(depth);
        let mut entries = Entries::open_file(path, Index(0))?;
        let read = loop {
            match entries.next_bytes() {
                Ok(Some((index, value))) => log.push(&index.to_key(), value, each),
                Ok(None) => break Ok(()),
                Err(error) => break Err(error),
            }
        };
        match read {
            // Another leader's entries came: what was read is of no log any more.
            Err(entries::Error::Replaced { .. }) => continue,
            read => read?,
        }
        let mut log = log.finish(store, Vec::new());
        if depth != Depth::Content {
            let message = "the entries were checked but the pages were not, because the running server changes the file faster than it can be read";
            log.findings
                .push(Finding::note(FindingId::BusyLogNotChecked, message).hint(
                "to check the pages, run `verify` again when the server is less busy or stopped",
            ));
        }
        return Ok(log);
    }
    Err(Error::Moving {
        path: path.to_owned(),
        attempts: ATTEMPTS_OF_CHUNKS,
    })
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;
    use crate::bolt::Db;
    use crate::raft::codec::encode_log;
    use crate::raft::{AppendedAt, Term};

    #[test]
    fn chunks_say_the_same_of_the_entries_as_the_whole_and_that_pages_were_not_checked() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft-log.db");
        let file = File::options()
            .read(true)
            .write(true)
            .create_new(true)
            .open(&path)
            .unwrap();
        let mut db = Db::create(file, 4096).unwrap();
        let mut tx = db.begin().unwrap();
        tx.create_bucket_if_not_exists(LOGS_BUCKET).unwrap();
        for index in 3..40 {
            let (index, term, kind) = (Index(index), Term(index / 9), LogType::Command);
            // Long enough for several chunks.
            let (data, appended_at) = (Some(vec![7; 1 << 18].into()), AppendedAt::from_unix(1, 0));
            let mut value = Vec::new();
            encode_log(
                &Log {
                    appended_at,
                    ..Log::new(index, term, kind, data)
                },
                &mut value,
            );
            tx.put(LOGS_BUCKET, &index.to_key(), &value).unwrap();
        }
        tx.commit().unwrap();
        let read = |chunks: bool| {
            let mut seen = Vec::new();
            let mut each = |log: Option<&Log<'_>>| match log {
                None => seen.clear(),
                Some(log) => seen.push(log.index),
            };
            let read = if chunks { read_in_chunks } else { read_log };
            let ReadLog {
                store,
                summary,
                findings,
                ..
            } = read(&path, Depth::Structure, &mut each).unwrap();
            let findings: Vec<_> = findings
                .into_iter()
                .map(|found| (found.id, found.place.last_index))
                .collect();
            (store.page_count, summary, findings, seen)
        };
        let (whole, mut chunks) = (read(false), read(true));
        assert_eq!(whole.3, (3..40).map(Index).collect::<Vec<_>>());
        assert_eq!(chunks.2.pop(), Some(("NODE-006", None)));
        assert_eq!(whole, chunks);
    }
}
