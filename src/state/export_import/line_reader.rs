//! Reads log entries from a stream of JSON lines.

use std::io::{BufRead, Read};
use std::path::Path;

use super::Error;
use super::line::{Line, LineError};
use crate::raft::codec::encode_log;
use crate::raft::{Index, Term};
use crate::report::Progress;

/// Maximum length of a line. A payload of more than 128 MiB must be stored in a separate file.
const MAX_LINE_LEN: u64 = 256 << 20;
const BYTE_ORDER_MARK: char = '\u{feff}';

/// A reader that decodes one entry at a time from JSON lines.
pub(super) struct LineReader<'a, R> {
    input: R,
    /// The directory that contains the payload files.
    payload_dir: Option<&'a Path>,
    progress: &'a dyn Progress,
    /// The number of the current line, starting at 1.
    line_number: u64,
    /// The JSON text of the current entry.
    text: String,
}

/// The index and term of an entry, and the line on which it starts.
#[derive(Debug, Clone, Copy)]
pub(super) struct LineEntry {
    pub(super) line: u64,
    pub(super) index: Index,
    pub(super) term: Term,
}

impl<'a, R: BufRead> LineReader<'a, R> {
    pub(super) fn new(
        input: R,
        payload_dir: Option<&'a Path>,
        progress: &'a dyn Progress,
    ) -> LineReader<'a, R> {
        LineReader {
            input,
            payload_dir,
            progress,
            line_number: 0,
            text: String::new(),
        }
    }

    /// Reads the next entry, and puts its stored encoding into `value`. Skips blank lines, and
    /// returns `None` at the end of the input.
    pub(super) fn next_entry(&mut self, value: &mut Vec<u8>) -> Result<Option<LineEntry>, Error> {
        while let Some(line) = self.read_entry_text()? {
            self.progress.advance(self.text.len() as u64);
            if self.text.trim().is_empty() {
                continue;
            }
            let log = Line::decode(&self.text)
                .and_then(|decoded| decoded.into_log(self.payload_dir))
                .map_err(|source| Error::Line { line, source })?;
            value.clear();
            encode_log(&log, value);
            return Ok(Some(LineEntry {
                line,
                index: log.index,
                term: log.term,
            }));
        }
        Ok(None)
    }

    /// Reads the next line, or all lines of a pretty-printed entry, into `self.text`. Returns the
    /// number of the first line.
    fn read_entry_text(&mut self) -> Result<Option<u64>, Error> {
        self.text.clear();
        self.line_number += 1;
        let first_line = self.line_number;
        if self.append_line()? == 0 {
            return Ok(None);
        }
        if first_line == 1 && self.text.starts_with(BYTE_ORDER_MARK) {
            self.text.remove(0);
        }

        // jq prints an object on several lines, with each outer brace on a line of its own.
        if self.text.trim_end() == "{" {
            while self.append_line()? > 0 {
                self.line_number += 1;
                if self.text.trim_end().ends_with("\n}") {
                    break;
                }
            }
        }
        Ok(Some(first_line))
    }

    /// Appends the next line to `self.text`, and returns its length.
    fn append_line(&mut self) -> Result<usize, Error> {
        let line = self.line_number;
        let limit = MAX_LINE_LEN.saturating_sub(self.text.len() as u64);
        let len = (&mut self.input)
            .take(limit)
            .read_line(&mut self.text)
            .map_err(|source| Error::Read { line, source })?;
        if len as u64 == limit {
            return Err(Error::Line {
                line,
                source: LineError::TooLong { most: MAX_LINE_LEN },
            });
        }
        Ok(len)
    }
}
