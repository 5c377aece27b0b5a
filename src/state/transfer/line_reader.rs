//! The entries of many lines, one after the other.

use std::io::{BufRead, Read};
use std::path::Path;

use super::Error;
use super::line::{Line, LineError};
use crate::raft::codec::encode_log;
use crate::raft::{Index, Term};
use crate::report::Progress;

/// Bytes of the longest line: a payload of more than 128 MiB belongs in a file of its own.
const MAX_LINE_LEN: u64 = 256 << 20;

/// Lines, and the number of the one that was read last, from 1 on.
pub(super) struct Lines<'a, R> {
    lines: R,
    /// The directory of payload files.
    payloads: Option<&'a Path>,
    progress: &'a dyn Progress,
    number: u64,
    text: String,
}

/// An entry, and the number of its line.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry {
    pub(super) line: u64,
    pub(super) index: Index,
    pub(super) term: Term,
}

impl<'a, R: BufRead> Lines<'a, R> {
    pub(super) fn new(
        lines: R,
        payloads: Option<&'a Path>,
        progress: &'a dyn Progress,
    ) -> Lines<'a, R> {
        Lines {
            lines,
            payloads,
            progress,
            number: 0,
            text: String::new(),
        }
    }

    /// Adds the next line to the text; returns its length.
    fn read_line(&mut self) -> Result<usize, Error> {
        let line = self.number;
        let most = MAX_LINE_LEN.saturating_sub(self.text.len() as u64);
        let read = (&mut self.lines).take(most).read_line(&mut self.text);
        match read.map_err(|source| Error::Read { line, source })? {
            read if read as u64 == most => Err(Error::Line {
                line,
                source: LineError::TooLong { most: MAX_LINE_LEN },
            }),
            read => Ok(read),
        }
    }

    /// The next entry, which `value` gets as it is stored; none at the end.
    pub(super) fn next_entry(&mut self, value: &mut Vec<u8>) -> Result<Option<Entry>, Error> {
        loop {
            self.text.clear();
            self.number += 1;
            let line = self.number;
            if self.read_line()? == 0 {
                return Ok(None);
            }
            if line == 1 && self.text.starts_with('\u{feff}') {
                self.text.remove(0);
            }
            // jq spreads an entry over several lines: its braces alone begin theirs.
            if self.text.trim_end() == "{" {
                while self.read_line()? > 0 {
                    self.number += 1;
                    if self.text.trim_end().ends_with("\n}") {
                        break;
                    }
                }
            }
            self.progress.advance(self.text.len() as u64);
            if !self.text.trim().is_empty() {
                let log = Line::decode(&self.text).and_then(|it| it.entry(self.payloads));
                let log = log.map_err(|source| Error::Line { line, source })?;
                value.clear();
                encode_log(&log, value);
                return Ok(Some(Entry {
                    line,
                    index: log.index,
                    term: log.term,
                }));
            }
        }
    }
}
