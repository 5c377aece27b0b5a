//! Writes results to stdout, and notices and errors to stderr.
//!
//! All text is escaped here, so that ids and paths cannot send commands to the terminal or to
//! GitHub Actions. Notices also have their line breaks escaped. Results and failures have lines of
//! their own, so the line breaks of untrusted parts are escaped earlier, by the functions in
//! `text` and by `Failure`.

mod escape;
mod line_stream;
mod pager;
mod quiet;
mod stdout_content;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{self, IsTerminal, Write};

use anyhow::Context;
pub(crate) use escape::escape_legacy_commands;
use escape::escape_text;
pub(crate) use line_stream::LineStream;
use quiet::{is_quiet, withholds_results};
pub(crate) use quiet::{set_quiet, set_quiet_summary};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Serialize;
use stdout_content::stdout_content;
pub(crate) use stdout_content::{StdoutContent, set_stdout_content};

use super::fold::fold_own_commands;
use super::text::wrap;
use super::{color, progress};
use crate::cli::failure::Failure;
use crate::text::{escape_except_newlines, one_line};

/// The version of the JSON output of all subcommands. While it is 1, keys are only ever added.
const FORMAT_VERSION: u32 = 1;

/// A JSON object with `format_version` as its first key.
#[derive(Serialize)]
struct Versioned<'a, T> {
    format_version: u32,
    #[serde(flatten)]
    object: &'a T,
}

impl<T> Versioned<'_, T> {
    fn new(object: &T) -> Versioned<'_, T> {
        Versioned {
            format_version: FORMAT_VERSION,
            object,
        }
    }
}

/// Whether another process still reads stdout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PipeReader {
    Present,
    /// The reader has closed the pipe, as `head` does. This is not an error.
    Gone,
}

/// Prints a text result to stdout. A quiet run withholds a report.
pub(crate) fn print(text: &str) -> Result<(), Failure> {
    if withholds_results() {
        quiet::withhold(text);
        return Ok(());
    }
    print_even_if_quiet(text)
}

/// Prints a part of the manual, in a pager if it is long and stdout is a terminal.
pub(crate) fn print_paged(text: &str) -> Result<(), Failure> {
    if !withholds_results() && pager::try_show(&escape_text(text)) {
        return Ok(());
    }
    print(text)
}

/// Prints text to stdout even in a quiet run, such as the changes that a prompt refers to.
pub(crate) fn print_even_if_quiet(text: &str) -> Result<(), Failure> {
    let mut text = escape_text(text);
    if io::stdout().is_terminal() {
        text = fold_own_commands(&text);
        if color::is_allowed() {
            text = color::highlight(&text);
        }
    }
    write_result(&text)
}

/// Prints the GitHub workflow commands that the `github` module has rendered, unless the run is
/// quiet.
pub(crate) fn print_workflow_commands(commands: &str) -> Result<(), Failure> {
    if withholds_results() {
        return Ok(());
    }
    write_result(&escape_legacy_commands(commands))
}

/// Prints a result as one JSON object with `format_version`, unless the run is quiet.
pub(crate) fn print_json(result: &impl Serialize) -> Result<(), Failure> {
    if withholds_results() {
        return Ok(());
    }
    let json = serde_json::to_string_pretty(&Versioned::new(result))
        .context("cannot encode the output as JSON")
        .map_err(Failure::new)?;
    // JSON needs no further escaping, because it has no raw control characters.
    write_result(&(json + "\n"))
}

/// Prints an error to stdout as one line of JSON, after any earlier output.
pub(crate) fn print_json_error(error: &impl Serialize) {
    let object = BTreeMap::from([("error", error)]);
    if let Ok(json) = serde_json::to_string(&Versioned::new(&object)) {
        // If this fails, the exit status still reports the failure.
        _ = write_result(&(json + "\n"));
    }
}

/// Writes a result to stdout, or to stderr if stdout carries an archive.
fn write_result(text: &str) -> Result<(), Failure> {
    if stdout_content() == StdoutContent::Archive {
        // There is no way to report that stderr is gone.
        _ = io::stderr().lock().write_all(text.as_bytes());
        return Ok(());
    }
    check_stdout_write(io::stdout().lock().write_all(text.as_bytes()))?;
    Ok(())
}

/// Converts the result of a write to stdout. A closed pipe is not an error.
fn check_stdout_write(result: io::Result<()>) -> Result<PipeReader, Failure> {
    match result {
        Ok(()) => Ok(PipeReader::Present),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(PipeReader::Gone),
        Err(error) => Err(Failure::new(error).context("cannot write to standard output")),
    }
}

/// Returns whether stdout still has a reader, without writing to it.
pub(crate) fn stdout_reader() -> PipeReader {
    let stdout = io::stdout();
    // Errors and hang-ups are reported even if no event is requested.
    let mut descriptors = [PollFd::new(&stdout, PollFlags::empty())];
    let has_event = poll(&mut descriptors, Some(&Timespec::default())) == Ok(1);
    if has_event
        && descriptors[0]
            .revents()
            .intersects(PollFlags::ERR | PollFlags::HUP)
    {
        PipeReader::Gone
    } else {
        PipeReader::Present
    }
}

/// Prints a note or a warning to stderr as one escaped line, unless the run is quiet.
pub(crate) fn notice(message: impl Display) {
    if !is_quiet() {
        print_error(one_line(&message.to_string()));
    }
}

/// Prints a [`notice`] even in a quiet run. This is for a command that succeeds although data is at
/// risk, which the exit status does not tell a scheduled job.
pub(crate) fn warn_even_if_quiet(message: impl Display) {
    print_error(one_line(&message.to_string()));
}

/// Prints a [`notice`] that an empty line separates from the earlier output.
pub(crate) fn notice_after_blank_line(message: impl Display) {
    if !is_quiet() {
        print_error(format_args!("\n{}", one_line(&message.to_string())));
    }
}

/// Prints a [`notice`] as a wrapped paragraph, after an empty line.
pub(crate) fn notice_paragraph(message: &str) {
    if !is_quiet() {
        print_error(wrap("\n", 0, message).trim_end());
    }
}

/// Prints a rendered text of several lines to stderr after an empty line, unless the run is quiet.
pub(crate) fn notice_lines(text: &str) {
    if !is_quiet() {
        print_error(format_args!("\n{}", text.trim_end()));
    }
}

/// Prints an error that is otherwise a part of the result, which a quiet run does not print.
pub(crate) fn error_if_quiet(message: impl Display) {
    if is_quiet() {
        print_error(one_line(&message.to_string()));
    }
}

/// Prints a message to stderr, even in a quiet run. The message may have several lines.
pub(crate) fn print_error(message: impl Display) {
    let mut text = message.to_string();
    // Messages are wrapped only on a terminal, so that logs can be searched for them.
    let is_terminal = io::stderr().is_terminal();
    if is_terminal {
        text = fold_own_commands(&wrap_prose(&text));
    }
    text = escape_text(&text);
    if is_terminal && color::is_allowed() {
        text = color::highlight(&text);
    }
    // There is no way to report that stderr is gone.
    _ = progress::suspend(|| writeln!(io::stderr().lock(), "{text}"));
}

/// Wraps long lines between words. Indented lines are left alone, because they hold commands to
/// paste.
fn wrap_prose(text: &str) -> String {
    let mut wrapped = String::new();
    for line in escape_except_newlines(text).lines() {
        if line.starts_with(' ') {
            wrapped += line;
            wrapped += "\n";
        } else {
            wrapped += &wrap("", 2, line);
        }
    }
    wrapped.trim_end_matches('\n').to_owned()
}

/// Prints the summary of a quiet run to stderr, if there is one. The caller prints an error after
/// it.
pub(crate) fn print_quiet_summary() {
    if let Some(summary) = quiet::withheld_output().and_then(|withheld| withheld.summary) {
        print_error(summary.trim_end());
    }
}

/// Prints to stderr why a quiet run did not succeed: its summary, or else its full report.
pub(crate) fn print_quiet_verdict() {
    let Some(withheld) = quiet::withheld_output() else {
        return;
    };
    let text = withheld.summary.unwrap_or(withheld.report);
    if text.is_empty() {
        print_error("FAILED: run the command again without --quiet to see why");
    } else {
        print_error(text.trim_end());
    }
}

/// Prints `redacted`, the text of a clap error without secrets. clap's colors are kept if the text
/// did not have to be changed.
pub(crate) fn print_clap_error(original: &clap::Error, redacted: &str) {
    if escape_text(redacted) == original.render().to_string() {
        // There is no way to report that the terminal is gone.
        _ = original.print();
    } else {
        print_error(redacted.trim_end());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_starts_with_the_format_version() {
        let object = serde_json::json!({"a": 1});
        assert_eq!(
            serde_json::to_string(&Versioned::new(&object)).unwrap(),
            r#"{"format_version":1,"a":1}"#
        );
    }
}
