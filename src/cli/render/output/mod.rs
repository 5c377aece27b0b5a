//! What people and programs see: the answer on stdout, all else on stderr.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{
    BufWriter, IsTerminal, Write, {self},
};
use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::Context;
use serde::Serialize;

use super::color;
use super::text::filled;
use crate::cli::failure::Failure;
use crate::report::printable;

/// The output that `--quiet` holds back. It is `None` without that flag.
static HELD_BACK: Mutex<Option<HeldBack>> = Mutex::new(None);

/// Version of the answers of all verbs. Keys are only ever added while it is 1.
const FORMAT_VERSION: u32 = 1;

/// The output of a quiet run, which is printed only if the run fails.
#[derive(Debug, Clone, Default)]
struct HeldBack {
    /// Everything that the command would have written to stdout.
    report: String,
    /// The most severe findings and the verdict, if the command has any errors or warnings.
    summary: Option<String>,
}

/// An answer with the version of its form in front.
#[derive(Serialize)]
struct Versioned<'a, T> {
    format_version: u32,
    #[serde(flatten)]
    answer: &'a T,
}

impl<T> Versioned<'_, T> {
    fn new(answer: &T) -> Versioned<'_, T> {
        Versioned {
            format_version: FORMAT_VERSION,
            answer,
        }
    }
}

/// From now on only errors are written, and what a question is about.
pub(crate) fn set_quiet(quiet: bool) {
    *held_back() = quiet.then(HeldBack::default);
}

fn held_back() -> MutexGuard<'static, Option<HeldBack>> {
    HELD_BACK.lock().unwrap_or_else(PoisonError::into_inner)
}

fn is_quiet() -> bool {
    held_back().is_some()
}

/// Sets the text that a quiet run prints instead of its whole report if it fails.
pub(crate) fn set_quiet_summary(summary: String) {
    if let Some(held) = held_back().as_mut() {
        held.summary = Some(summary);
    }
}

/// Prints the summary of a quiet run to stderr, if there is one. The caller prints an error after
/// it.
pub(crate) fn print_quiet_summary() {
    let held = held_back().clone();
    if let Some(summary) = held.and_then(|held| held.summary) {
        error(summary.trim_end());
    }
}

/// Prints to stderr why a quiet run ends with a bad verdict: its summary, or else its whole report.
pub(crate) fn print_quiet_verdict() {
    let Some(held) = held_back().clone() else {
        return;
    };
    let text = held.summary.unwrap_or(held.report);
    if text.is_empty() {
        error("FAILED: run the command again without --quiet to see why");
    } else {
        error(text.trim_end());
    }
}

/// Writes an answer for people to stdout.
pub(crate) fn print(text: &str) -> Result<(), Failure> {
    let held = held_back().as_mut().map(|held| held.report.push_str(text));
    held.map_or_else(|| print_before_question(text), Ok)
}

/// Writes to stdout what the next question is about.
pub(crate) fn print_before_question(text: &str) -> Result<(), Failure> {
    let mut text = plain_text(text);
    if io::stdout().is_terminal() && color::is_allowed() {
        text = color::highlight(&text);
    }
    write_stdout(text.as_bytes())
}

/// Writes commands for GitHub to stdout, which `github` has made.
pub(crate) fn print_commands(text: &str) -> Result<(), Failure> {
    if is_quiet() {
        Ok(())
    } else {
        write_stdout(without_old_commands(text).as_bytes())
    }
}

/// Writes an answer for programs to stdout: one JSON object, with `format_version`.
pub(crate) fn print_json(answer: &impl Serialize) -> Result<(), Failure> {
    if is_quiet() {
        return Ok(());
    }
    let text = serde_json::to_string_pretty(&Versioned::new(answer))
        .context("cannot encode the output as JSON");
    // Control characters are escaped already.
    write_stdout((text.map_err(Failure::unable)? + "\n").as_bytes())
}

/// Writes why a call failed to stdout, for programs: one line, after what was written before.
pub(crate) fn print_error(error: &impl Serialize) {
    if let Ok(line) = serde_json::to_string(&Versioned::new(&BTreeMap::from([("error", error)]))) {
        // The exit status says it too.
        let _ = write_stdout((line + "\n").as_bytes());
    }
}

fn write_stdout(bytes: &[u8]) -> Result<(), Failure> {
    reader(io::stdout().lock().write_all(bytes)).map(drop)
}

/// Writes a note or a warning to stderr.
pub(crate) fn notice(line: impl Display) {
    if !is_quiet() {
        error(line);
    }
}

/// Writes an error to stderr that the answer has too, when no answer is written.
#[cfg(feature = "gate")]
pub(crate) fn error_if_quiet(line: impl Display) {
    if is_quiet() {
        error(line);
    }
}

/// Writes an error to stderr.
pub(crate) fn error(line: impl Display) {
    let mut text = line.to_string();
    // Logs get each message on one line, so that they can be searched.
    let is_terminal = io::stderr().is_terminal();
    if is_terminal {
        text = wrap_prose(&text);
    }
    text = plain_text(&text);
    if is_terminal && color::is_allowed() {
        text = color::highlight(&text);
    }
    // There is no way to report that stderr is gone.
    let _ = writeln!(io::stderr().lock(), "{text}");
}

/// Wraps long lines between words. Indented lines are left alone, because they hold commands to
/// paste.
fn wrap_prose(text: &str) -> String {
    let mut wrapped = String::new();
    for line in printable(text).lines() {
        if line.starts_with(' ') {
            wrapped += line;
            wrapped += "\n";
        } else {
            wrapped += &filled("", 2, line);
        }
    }
    wrapped.trim_end_matches('\n').to_owned()
}

/// Prints clap's help or version text.
pub(crate) fn print_usage(text: &clap::Error) {
    print_clap_text(text, &text.render().to_string());
}

/// Prints `shown`, the text of a clap error after any redaction. It keeps clap's colours if nothing
/// had to be changed.
pub(crate) fn print_clap_text(original: &clap::Error, shown: &str) {
    if plain_text(shown) == original.render().to_string() {
        // There is no way to report that the terminal is gone.
        _ = original.print();
    } else {
        error(shown.trim_end());
    }
}

/// Text for people, of which no name becomes a command of GitHub's: it reads them from any line
/// that a job writes, behind blanks too, and the older ones from the middle of a line.
/// (actions/runner ActionCommand.cs)
fn plain_text(text: &str) -> String {
    let line = |line: &str| match line.trim_start().starts_with("::") {
        true => line.replacen("::", "\\u{3a}:", 1),
        false => line.to_owned(),
    };
    let text = without_old_commands(text);
    if text.contains("::") {
        text.split('\n').map(line).collect::<Vec<_>>().join("\n")
    } else {
        text
    }
}

/// Text without the commands that GitHub reads from the middle of a line.
fn without_old_commands(text: &str) -> String {
    printable(text).replace("##[", "#\\u{23}[")
}

/// Bytes that are written together: many lines, or all of a long one.
const BUFFER_LEN: usize = 64 << 10;

/// Standard output for long answers: lines as they come, and the quiet end of a pipe that has had
/// enough.
pub(crate) struct Lines(Option<BufWriter<io::StdoutLock<'static>>>);

/// Whether somebody still reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reader {
    Present,
    Gone,
}

impl Lines {
    pub(crate) fn new() -> Lines {
        Lines((!is_quiet()).then(|| BufWriter::with_capacity(BUFFER_LEN, io::stdout().lock())))
    }

    /// A line for people.
    pub(crate) fn text(&mut self, line: &str) -> Result<Reader, Failure> {
        let Some(stdout) = &mut self.0 else {
            return Ok(Reader::Present);
        };
        reader(
            stdout
                .write_all(plain_text(line).as_bytes())
                .and_then(|()| stdout.write_all(b"\n")),
        )
    }

    /// A line for programs: one JSON object, with `format_version`.
    pub(crate) fn json(&mut self, line: &impl Serialize) -> Result<Reader, Failure> {
        self.raw_json(&Versioned::new(line))
    }

    /// A line of JSON that has a form of its own.
    pub(crate) fn raw_json(&mut self, line: &impl Serialize) -> Result<Reader, Failure> {
        let Some(stdout) = &mut self.0 else {
            return Ok(Reader::Present);
        };
        let written = serde_json::to_writer(&mut *stdout, line).map_err(io::Error::from);
        reader(written.and_then(|()| stdout.write_all(b"\n")))
    }

    pub(crate) fn end(mut self) -> Result<Reader, Failure> {
        reader(self.0.as_mut().map_or(Ok(()), Write::flush))
    }
}

fn reader(written: io::Result<()>) -> Result<Reader, Failure> {
    match written {
        Ok(()) => Ok(Reader::Present),
        // `| head` has had enough.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(Reader::Gone),
        Err(error) => Err(Failure::unable(
            anyhow::Error::new(error).context("cannot write to standard output"),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_no_command_of_github() {
        assert_eq!(
            plain_text("  ::error::x  1\na::b"),
            "  \\u{3a}:error::x  1\na::b"
        );
        assert_eq!(plain_text("of ##[error]x"), "of #\\u{23}[error]x");
    }

    #[test]
    fn an_answer_begins_with_the_version_of_its_form() {
        let answer = serde_json::json!({"a": 1});
        assert_eq!(
            serde_json::to_string(&Versioned::new(&answer)).unwrap(),
            r#"{"format_version":1,"a":1}"#
        );
    }
}
