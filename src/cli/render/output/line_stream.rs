//! Streams long output to stdout line by line.

use std::io::{self, BufWriter, StdoutLock, Write};

use serde::Serialize;

use super::escape::escape_text;
use super::quiet::withholds_results;
use super::{PipeReader, Versioned, check_stdout_write};
use crate::cli::failure::Failure;

const BUFFER_LEN: usize = 64 << 10;

/// A buffered writer of lines. Each method returns whether the pipe still has a reader, so that the
/// caller can stop early.
pub(crate) struct LineStream {
    /// The locked stdout, or `None` if the lines are a report that a quiet run discards.
    stdout: Option<BufWriter<StdoutLock<'static>>>,
}

impl LineStream {
    pub(crate) fn new() -> LineStream {
        if withholds_results() {
            return LineStream { stdout: None };
        }
        LineStream {
            stdout: Some(BufWriter::with_capacity(BUFFER_LEN, io::stdout().lock())),
        }
    }

    /// Writes text and a newline. Line breaks within the text are kept.
    pub(crate) fn write_text(&mut self, line: &str) -> Result<PipeReader, Failure> {
        self.write_line(|stdout| stdout.write_all(escape_text(line).as_bytes()))
    }

    /// Writes a JSON object on one line, with `format_version` as its first key.
    pub(crate) fn write_json(&mut self, object: &impl Serialize) -> Result<PipeReader, Failure> {
        self.write_unversioned_json(&Versioned::new(object))
    }

    /// Writes a JSON value on one line, without `format_version`.
    pub(crate) fn write_unversioned_json(
        &mut self,
        value: &impl Serialize,
    ) -> Result<PipeReader, Failure> {
        self.write_line(|stdout| serde_json::to_writer(stdout, value).map_err(io::Error::from))
    }

    /// Writes a JSON value on several indented lines. Unlike [`LineStream::write_text`], this does
    /// not escape invisible characters or workflow commands.
    pub(crate) fn write_indented_json(
        &mut self,
        value: &impl Serialize,
    ) -> Result<PipeReader, Failure> {
        self.write_line(|stdout| {
            serde_json::to_writer_pretty(stdout, value).map_err(io::Error::from)
        })
    }

    /// Flushes the buffered lines.
    pub(crate) fn finish(mut self) -> Result<PipeReader, Failure> {
        check_stdout_write(self.stdout.as_mut().map_or(Ok(()), Write::flush))
    }

    /// Calls `write_content` and ends the line, unless the lines are discarded.
    fn write_line(
        &mut self,
        write_content: impl FnOnce(&mut BufWriter<StdoutLock<'static>>) -> io::Result<()>,
    ) -> Result<PipeReader, Failure> {
        let Some(stdout) = &mut self.stdout else {
            return Ok(PipeReader::Present);
        };
        check_stdout_write(write_content(stdout).and_then(|()| stdout.write_all(b"\n")))
    }
}
