//! The result of running the program, and assertions that print the whole run when they fail.

use std::fmt;
use std::process::{Child, Command, ExitStatus, Output};

use serde_json::Value;

/// A finished run of the program, or of a shell or other launcher that started it.
///
/// The `Display` form has the command line, the exit status and both streams. It is meant for
/// failure messages, as in `assert!(condition, "{output}")`.
pub(crate) struct RunOutput {
    command_line: String,
    pub(crate) status: ExitStatus,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    /// The exact bytes of stdout, for commands that print an archive.
    pub(crate) stdout_bytes: Vec<u8>,
}

impl RunOutput {
    /// Decodes the output of `command`, and asserts that both streams are valid UTF-8.
    #[track_caller]
    pub(crate) fn new(command: &Command, output: Output) -> RunOutput {
        RunOutput::decode(format_command(command), output)
    }

    /// Waits for a process whose `Command` is no longer available, and decodes its output like
    /// [`RunOutput::new`].
    #[track_caller]
    pub(crate) fn from_child(child: Child) -> RunOutput {
        let command_line = format!("(process {})", child.id());
        RunOutput::decode(command_line, child.wait_with_output().unwrap())
    }

    #[track_caller]
    fn decode(command_line: String, output: Output) -> RunOutput {
        let is_utf8 = std::str::from_utf8(&output.stdout).is_ok()
            && std::str::from_utf8(&output.stderr).is_ok();
        let output = RunOutput::decode_lossy(command_line, output);
        assert!(is_utf8, "expected UTF-8\n{output}");
        output
    }

    fn decode_lossy(command_line: String, output: Output) -> RunOutput {
        RunOutput {
            command_line,
            status: output.status,
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
            stdout_bytes: output.stdout,
        }
    }

    /// Returns the exit status, and panics if a signal ended the process.
    #[track_caller]
    pub(crate) fn exit_code(&self) -> i32 {
        let Some(code) = self.status.code() else {
            panic!("expected no signal\n{self}");
        };
        code
    }

    /// Asserts that the process exited with `code`.
    #[track_caller]
    pub(crate) fn expect_exit(self, code: i32) -> RunOutput {
        assert!(
            self.status.code() == Some(code),
            "expected exit status {code}\n{self}"
        );
        self
    }

    /// Asserts that the process exited by itself, with any status.
    #[track_caller]
    pub(crate) fn expect_no_signal(self) -> RunOutput {
        self.exit_code();
        self
    }

    /// Asserts that stdout contains `text`.
    #[track_caller]
    pub(crate) fn expect_in_stdout(self, text: &str) -> RunOutput {
        assert!(
            self.stdout.contains(text),
            "expected {text:?} in stdout\n{self}"
        );
        self
    }

    /// Asserts that stderr contains `text`.
    #[track_caller]
    pub(crate) fn expect_in_stderr(self, text: &str) -> RunOutput {
        assert!(
            self.stderr.contains(text),
            "expected {text:?} in stderr\n{self}"
        );
        self
    }

    /// Asserts that stdout is one JSON value.
    #[track_caller]
    pub(crate) fn expect_json(self) -> RunOutput {
        self.json();
        self
    }

    /// Parses stdout, and panics unless it is one JSON value.
    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        match serde_json::from_str(&self.stdout) {
            Ok(json) => json,
            Err(error) => panic!("expected JSON in stdout: {error}\n{self}"),
        }
    }

    /// Returns stdout followed by stderr.
    pub(crate) fn text(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }

    /// Returns [`RunOutput::text`] on one line, so that a search for a phrase does not depend on
    /// line breaks.
    pub(crate) fn single_line(&self) -> String {
        self.text().split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Returns the exit status and both streams, for snapshots and comparisons. The command line is
    /// left out, because it has paths that differ between runs.
    #[track_caller]
    pub(crate) fn transcript(&self) -> String {
        let RunOutput { stdout, stderr, .. } = self;
        let code = self.exit_code();
        format!("exit {code}\n-- stdout\n{stdout}-- stderr\n{stderr}")
    }
}

impl fmt::Display for RunOutput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "$ {}\n{}", self.command_line, self.status)?;
        write!(f, "-- stdout\n{}-- stderr\n{}", self.stdout, self.stderr)
    }
}

/// Runs a command to its end like [`Command::output`], and returns a [`RunOutput`].
pub(crate) trait Capture {
    /// Runs the command, and asserts that both streams are valid UTF-8.
    fn capture(&mut self) -> RunOutput;

    /// Runs a command that may print any bytes. Invalid UTF-8 is replaced in the decoded streams.
    fn capture_lossy(&mut self) -> RunOutput;
}

impl Capture for Command {
    #[track_caller]
    fn capture(&mut self) -> RunOutput {
        let output = self.output().unwrap();
        RunOutput::new(self, output)
    }

    #[track_caller]
    fn capture_lossy(&mut self) -> RunOutput {
        let output = self.output().unwrap();
        RunOutput::decode_lossy(format_command(self), output)
    }
}

/// Returns the executable and its arguments. The environment is left out, because `gate` gets the
/// user's variables, which may hold credentials.
fn format_command(command: &Command) -> String {
    let mut line = command.get_program().to_string_lossy().into_owned();
    for arg in command.get_args() {
        let arg = arg.to_string_lossy();
        if arg.is_empty() || arg.contains(char::is_whitespace) {
            line += &format!(" '{arg}'");
        } else {
            line += &format!(" {arg}");
        }
    }
    line
}
