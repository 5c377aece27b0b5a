//! Puts lines in order: they are written at once while they arrive in order, and go through the
//! scratch store otherwise.

use std::fs::File;

use super::line::LineError;
use super::line_reader::Entry;
use super::scratch::Scratch;
use super::{Error, Imported};
use crate::bolt::Reader;
use crate::raft::codec::decode_log;
use crate::raft::{Index, LOGS_BUCKET, Term};

/// Place of an entry in the log.
pub(super) enum Arrival {
    /// Right after what was written.
    Next,
    /// After that, with others between.
    Later,
    /// Before what was written.
    Before,
}

/// The order that lines are brought into.
#[derive(Debug, Default)]
pub(super) struct Order {
    /// First and last index that were written, and the last one's term.
    written: Option<(Index, Index, Term)>,
    /// Lines of what was written: index and line where a run of neighbours begins.
    lines: Vec<(u64, u64)>,
    scratch: Option<Scratch>,
    set_aside: u64,
}

impl Order {
    /// Place of an entry in the log, which is recorded as gone there.
    pub(super) fn arrival(&mut self, Entry { line, index, term }: Entry) -> Result<Arrival, Error> {
        let fail = |source| Error::Line { line, source };
        let first = match self.written {
            _ if index.0 == 0 => return Err(fail(LineError::IndexZero)),
            None if self.scratch.is_some() => return Ok(Arrival::Later),
            None => index,
            Some((first, ..)) if index < first => return Ok(Arrival::Before),
            Some((_, last, _)) if index.0 > last.0.saturating_add(1) => return Ok(Arrival::Later),
            Some((first, last, before)) => {
                check_next(index, term, last, before).map_err(fail)?;
                first
            }
        };
        self.written = Some((first, index, term));
        if self.line_of(index.0) != line {
            self.lines.push((index.0, line));
        }
        Ok(Arrival::Next)
    }

    /// The line of an index that was written.
    fn line_of(&self, index: u64) -> u64 {
        let run = self.lines.partition_point(|(first, _)| *first <= index);
        let run = run.checked_sub(1).map(|run| self.lines[run]);
        run.map_or(0, |(first, line)| line + (index - first))
    }

    /// Keeps an encoded entry for later, its line number before it.
    pub(super) fn set_aside(&mut self, index: Index, line: u64, value: &[u8]) -> Result<(), Error> {
        self.set_aside += 1;
        let scratch = match &mut self.scratch {
            Some(scratch) => scratch,
            none => none.insert(Scratch::create()?),
        };
        scratch.put(index.0, [&line.to_le_bytes(), value].concat())
    }

    /// Sets aside all that was written: something comes before it.
    pub(super) fn take_back(&mut self, file: &File) -> Result<(), Error> {
        let reader = Reader::open(file)?;
        let bucket = reader.needed(LOGS_BUCKET)?;
        let mut cursor = bucket.cursor();
        while let Some(entry) = cursor.next()? {
            if let Ok(index) = Index::from_key(entry.key) {
                self.set_aside(index, self.line_of(index.0), entry.value)?;
            }
        }
        self.written = None;
        Ok(())
    }

    /// Pushes what was set aside, in order, if it continues the log.
    pub(super) fn rest(
        self,
        mut push: impl FnMut(Index, &[u8]) -> Result<(), Error>,
    ) -> Result<Imported, Error> {
        let mut written = self.written;
        let mut append = |index: Index, kept: &[u8]| {
            let (number, value) = kept.split_at(8);
            let line = u64::from_le_bytes(number.try_into().unwrap_or_default());
            let fail = |source| Error::Line { line, source };
            let term = decode_log(value).map_err(|error| fail(error.into()))?.term;
            if let Some((_, last, before)) = written {
                check_next(index, term, last, before).map_err(fail)?;
            }
            written = Some((written.map_or(index, |(first, ..)| first), index, term));
            push(index, value)
        };
        if let Some(scratch) = self.scratch {
            scratch.each(|index, kept| append(Index(index), kept))?;
        }
        let (first_index, last_index, last_term) = written.ok_or(Error::Empty)?;
        Ok(Imported {
            first_index,
            last_index,
            last_term,
            reordered: self.set_aside,
        })
    }
}

/// Checks that an entry continues a log whose last one is `last`, of term `before`.
fn check_next(index: Index, term: Term, last: Index, before: Term) -> Result<(), LineError> {
    match last.0.saturating_add(1) {
        _ if index <= last => Err(LineError::Repeated { index }),
        missing if index.0 > missing => Err(LineError::Gap { index, missing }),
        _ if term < before => Err(LineError::Term {
            index,
            term,
            before,
        }),
        _ => Ok(()),
    }
}
