//! Sorts imported entries by index, and checks that they form a valid log.
//!
//! An entry that continues the log is written directly. All others are deferred to a scratch
//! database and written at the end.

use std::fs::File;

use super::line::LineError;
use super::line_reader::LineEntry;
use super::scratch::Scratch;
use super::{Error, Imported};
use crate::bolt::Reader;
use crate::raft::codec::decode_log;
use crate::raft::{Index, LOGS_BUCKET, Term};

/// The action that an imported entry requires.
pub(super) enum Placement {
    /// The entry continues the log, and must be written now.
    Append,
    /// The entry cannot be written yet.
    Defer,
    /// The entry precedes those that were written, so the log must be started again.
    Restart,
}

/// The range of entries that have been written.
#[derive(Debug, Clone, Copy)]
struct WrittenRange {
    first_index: Index,
    last_index: Index,
    last_term: Term,
}

impl WrittenRange {
    /// Returns the range after `entry` is appended to `written`. Fails unless the entry has the
    /// next index and its term does not decrease.
    fn extend(written: Option<WrittenRange>, entry: LineEntry) -> Result<WrittenRange, Error> {
        let LineEntry { line, index, term } = entry;
        let mut first_index = index;
        if let Some(written) = written {
            written
                .check_next(index, term)
                .map_err(|source| Error::Line { line, source })?;
            first_index = written.first_index;
        }
        Ok(WrittenRange {
            first_index,
            last_index: index,
            last_term: term,
        })
    }

    fn next_index(&self) -> Index {
        Index(self.last_index.0.saturating_add(1))
    }

    /// Checks that an entry with `index` and `term` can follow this range.
    fn check_next(&self, index: Index, term: Term) -> Result<(), LineError> {
        if index <= self.last_index {
            return Err(LineError::Repeated { index });
        }
        if index > self.next_index() {
            return Err(LineError::Gap {
                index,
                missing: self.next_index().0,
            });
        }
        if term < self.last_term {
            return Err(LineError::Term {
                index,
                term,
                before: self.last_term,
            });
        }
        Ok(())
    }
}

/// The start of a run of consecutive entries that came from consecutive lines.
#[derive(Debug, Clone, Copy)]
struct LineRun {
    first_index: Index,
    first_line: u64,
}

/// Tracks the written entries of an import, and holds the deferred ones.
#[derive(Debug, Default)]
pub(super) struct EntrySorter {
    written: Option<WrittenRange>,
    /// The line numbers of the written entries, for error messages.
    line_runs: Vec<LineRun>,
    /// The deferred entries by index. Each value is a little-endian line number followed by the
    /// encoded entry.
    scratch: Option<Scratch>,
    deferred_count: u64,
}

impl EntrySorter {
    /// Decides what to do with `entry`. For [`Placement::Append`], records the entry as written.
    pub(super) fn admit(&mut self, entry: LineEntry) -> Result<Placement, Error> {
        if entry.index == Index(0) {
            return Err(Error::Line {
                line: entry.line,
                source: LineError::IndexZero,
            });
        }
        match self.written {
            // After a restart, the first index is unknown until the input ends.
            None if self.scratch.is_some() => return Ok(Placement::Defer),
            Some(written) if entry.index < written.first_index => return Ok(Placement::Restart),
            Some(written) if entry.index > written.next_index() => return Ok(Placement::Defer),
            _ => {}
        }

        self.written = Some(WrittenRange::extend(self.written, entry)?);
        let continues_line_run = self.line_number(entry.index) == entry.line;
        if !continues_line_run {
            self.line_runs.push(LineRun {
                first_index: entry.index,
                first_line: entry.line,
            });
        }
        Ok(Placement::Append)
    }

    /// Returns the line number of a written entry, or 0 if no run starts at or before `index`.
    fn line_number(&self, index: Index) -> u64 {
        let run_count = self
            .line_runs
            .partition_point(|run| run.first_index <= index);
        match self.line_runs[..run_count].last() {
            Some(run) => run.first_line + (index.0 - run.first_index.0),
            None => 0,
        }
    }

    /// Stores an encoded entry and its line number in the scratch database.
    pub(super) fn defer(&mut self, index: Index, line: u64, value: &[u8]) -> Result<(), Error> {
        self.deferred_count += 1;
        let scratch = match &mut self.scratch {
            Some(scratch) => scratch,
            empty => empty.insert(Scratch::create()?),
        };
        scratch.put(index.0, [&line.to_le_bytes(), value].concat())
    }

    /// Defers all entries that were already written to the log store `file`.
    pub(super) fn defer_written(&mut self, file: &File) -> Result<(), Error> {
        let reader = Reader::open(file)?;
        let bucket = reader.require_bucket(LOGS_BUCKET)?;
        let mut cursor = bucket.cursor();
        while let Some(entry) = cursor.next()? {
            if let Ok(index) = Index::from_key(entry.key) {
                self.defer(index, self.line_number(index), entry.value)?;
            }
        }
        self.written = None;
        Ok(())
    }

    /// Passes the deferred entries to `append` in index order, and returns the summary of the
    /// import.
    pub(super) fn finish(
        self,
        mut append: impl FnMut(Index, &[u8]) -> Result<(), Error>,
    ) -> Result<Imported, Error> {
        let mut written = self.written;
        if let Some(scratch) = self.scratch {
            scratch.visit_sorted(|key, stored| {
                let (line_bytes, value) = stored.split_at(size_of::<u64>());
                let line = u64::from_le_bytes(line_bytes.try_into().unwrap_or_default());
                let log = decode_log(value).map_err(|error| Error::Line {
                    line,
                    source: error.into(),
                })?;
                let entry = LineEntry {
                    line,
                    index: Index(key),
                    term: log.term,
                };
                written = Some(WrittenRange::extend(written, entry)?);
                append(entry.index, value)
            })?;
        }

        let WrittenRange {
            first_index,
            last_index,
            last_term,
        } = written.ok_or(Error::Empty)?;
        Ok(Imported {
            first_index,
            last_index,
            last_term,
            reordered: self.deferred_count,
        })
    }
}
