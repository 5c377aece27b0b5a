//! Reads log entries from a stream of JSON lines, or from a JSON array.

use std::io::{BufRead, Read};
use std::path::Path;

use serde::Deserialize;
use serde_json::value::RawValue;

use super::Error;
use super::line::{Line, LineError};
use crate::raft::codec::encode_log;
use crate::raft::{Index, Term};
use crate::report::Progress;

/// Maximum length of a line. A payload of more than 128 MiB must be stored in a separate file.
const MAX_LINE_LEN: u64 = 256 << 20;

/// A reader that decodes one entry at a time. An array is never held in memory as a whole.
pub(super) struct LineReader<'a, R> {
    input: R,
    /// The directory that contains the payload files.
    payload_dir: Option<&'a Path>,
    progress: &'a dyn Progress,
    /// The number of the line that contains the next byte, starting at 1.
    line_number: u64,
    /// Whether the previous entry was an element of an array.
    is_in_array: bool,
    /// The JSON text of the current entry.
    text: String,
    /// The bytes of the current array element up to its first closing brace.
    element_start: Vec<u8>,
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
            line_number: 1,
            is_in_array: false,
            text: String::new(),
            element_start: Vec::new(),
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

    /// Reads the next entry into `self.text`, and returns the number of its first line.
    fn read_entry_text(&mut self) -> Result<Option<u64>, Error> {
        self.text.clear();
        if !self.skip_to_entry()? {
            return Ok(None);
        }
        let first_line = self.line_number;
        if self.is_in_array {
            self.read_array_element()?;
            self.line_number += self.text.matches('\n').count() as u64;
        } else {
            self.read_lines()?;
        }
        Ok(Some(first_line))
    }

    /// Skips the white space, brackets and comma before the next entry. Returns `false` at the end
    /// of the input.
    fn skip_to_entry(&mut self) -> Result<bool, Error> {
        loop {
            match (self.is_in_array, self.skip_white_space()?) {
                (false, None) => return Ok(false),
                (false, Some(b'[')) => {
                    self.input.consume(1);
                    self.is_in_array = true;
                    if self.skip_white_space()? != Some(b']') {
                        return Ok(true);
                    }
                }
                (false, Some(_)) => return Ok(true),
                (true, Some(b',')) => {
                    self.input.consume(1);
                    self.skip_white_space()?;
                    return Ok(true);
                }
                (true, Some(b']')) => {
                    self.input.consume(1);
                    self.is_in_array = false;
                }
                (true, Some(_)) => return Err(self.line_error(LineError::MissingComma)),
                (true, None) => return Err(self.line_error(LineError::UnclosedArray)),
            }
        }
    }

    /// Skips white space, and returns the next byte without consuming it.
    fn skip_white_space(&mut self) -> Result<Option<u8>, Error> {
        loop {
            match self.buffered()?.first().copied() {
                Some(b'\n') => self.line_number += 1,
                Some(byte) if byte.is_ascii_whitespace() => {}
                next => return Ok(next),
            }
            self.input.consume(1);
        }
    }

    /// Returns the next bytes of the input, which are empty only at its end.
    fn buffered(&mut self) -> Result<&[u8], Error> {
        let line = self.line_number;
        self.input
            .fill_buf()
            .map_err(|source| Error::Read { line, source })
    }

    /// Reads one JSON value into `self.text`.
    fn read_array_element(&mut self) -> Result<(), Error> {
        let line = self.line_number;
        let mut limited = (&mut self.input).take(MAX_LINE_LEN);

        // serde_json reads a stream byte by byte, which is many times slower than reading a slice.
        // An entry contains no other object, so it usually ends at the first closing brace.
        self.element_start.clear();
        limited
            .read_until(b'}', &mut self.element_start)
            .map_err(|source| Error::Read { line, source })?;
        if let Ok(element) = serde_json::from_slice::<&RawValue>(&self.element_start) {
            self.text.push_str(element.get());
            return Ok(());
        }

        // The element is invalid, or the brace is part of a file name. serde_json reads nothing
        // beyond the closing brace of an object.
        let stream = self.element_start.as_slice().chain(&mut limited);
        let result =
            Box::<RawValue>::deserialize(&mut serde_json::Deserializer::from_reader(stream));
        let source = match result {
            Ok(element) => {
                self.text.push_str(element.get());
                return Ok(());
            }
            Err(cause) if cause.is_io() => {
                let source = cause.into();
                return Err(Error::Read { line, source });
            }
            Err(cause) if !cause.is_eof() => LineError::Json { cause },
            Err(_) if limited.limit() == 0 => LineError::TooLong { most: MAX_LINE_LEN },
            Err(_) => LineError::UnclosedArray,
        };
        Err(Error::Line { line, source })
    }

    /// Reads the rest of the line, or all lines of a pretty-printed entry, into `self.text`.
    fn read_lines(&mut self) -> Result<(), Error> {
        self.append_line()?;
        // jq prints an object on several lines, with each outer brace on a line of its own.
        if self.text.trim_end() == "{" {
            while self.append_line()? > 0 {
                if self.text.trim_end().ends_with("\n}") {
                    break;
                }
            }
        }
        Ok(())
    }

    fn line_error(&self, source: LineError) -> Error {
        Error::Line {
            line: self.line_number,
            source,
        }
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
            return Err(self.line_error(LineError::TooLong { most: MAX_LINE_LEN }));
        }
        self.line_number += 1;
        Ok(len)
    }
}
