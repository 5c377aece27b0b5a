//! Runs other programs with a timeout.
//!
//! A call to a failed disk or an unresponsive systemd can block forever, and not even a signal
//! interrupts it. Such calls are therefore made by a subprocess, which can be abandoned.

use std::ffi::OsStr;
use std::io::{self, Read};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{env, thread};

/// The most output that is read from a program, in bytes.
const MAX_OUTPUT_LEN: u64 = 1 << 26;

/// The reason why a program produced no output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SubprocessError {
    /// The program could not be started, or it failed without printing anything.
    Failed,
    /// The program did not finish within the timeout.
    TimedOut,
}

/// Runs a program and returns its standard output.
///
/// The output of a program that fails is returned too, unless it is empty. After the timeout, the
/// program is killed but not waited for.
pub(crate) fn run_with_timeout(
    program: impl AsRef<OsStr>,
    args: &[&OsStr],
    timeout: Duration,
) -> Result<String, SubprocessError> {
    let mut child = spawn(program.as_ref(), args).map_err(|_| SubprocessError::Failed)?;

    let (sender, receiver) = mpsc::channel();
    let stdout = child.stdout.take();
    // If the thread cannot be started, the sender is dropped and the channel disconnects at once.
    _ = thread::Builder::new().spawn(move || {
        // Sending fails after the timeout, when the receiver is gone.
        _ = sender.send(stdout.and_then(read_output));
    });
    let output = match receiver.recv_timeout(timeout) {
        Ok(output) => output,
        Err(error) => {
            _ = child.kill();
            return Err(match error {
                RecvTimeoutError::Timeout => SubprocessError::TimedOut,
                RecvTimeoutError::Disconnected => SubprocessError::Failed,
            });
        }
    };

    let has_succeeded = child.wait().is_ok_and(|status| status.success());
    match output {
        Some(output) if has_succeeded || !output.is_empty() => {
            Ok(String::from_utf8_lossy(&output).into_owned())
        }
        _ => Err(SubprocessError::Failed),
    }
}

/// Reads a text file in a subprocess, because the file may be on a disk that hangs.
pub(super) fn read_file_with_timeout(
    path: &Path,
    timeout: Duration,
) -> Result<String, SubprocessError> {
    run_with_timeout("cat", &[path.as_os_str()], timeout)
}

/// Starts a program with `PATH` as its only environment variable, because other variables could
/// change its output.
fn spawn(program: &OsStr, args: &[&OsStr]) -> io::Result<Child> {
    let mut command = Command::new(program);
    command.env_clear();
    if let Some(path) = env::var_os("PATH") {
        command.env("PATH", path);
    }
    command
        .args(args)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
}

/// Reads a program's output to its end, or returns `None` if reading fails.
fn read_output(stdout: ChildStdout) -> Option<Vec<u8>> {
    let mut output = Vec::new();
    stdout.take(MAX_OUTPUT_LEN).read_to_end(&mut output).ok()?;
    Some(output)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG_TIMEOUT: Duration = Duration::from_secs(600);

    fn run_script(script: &str, timeout: Duration) -> Result<String, SubprocessError> {
        run_with_timeout("sh", &["-c", script].map(OsStr::new), timeout)
    }

    #[test]
    fn output_is_returned() {
        assert_eq!(run_script("echo yes", LONG_TIMEOUT).unwrap(), "yes\n");
    }

    #[test]
    fn hanging_program_times_out() {
        assert_eq!(
            run_script("sleep 1000", Duration::ZERO),
            Err(SubprocessError::TimedOut)
        );
    }

    #[test]
    fn failing_or_missing_program_is_an_error() {
        assert_eq!(
            run_script("exit 1", LONG_TIMEOUT),
            Err(SubprocessError::Failed)
        );
        assert_eq!(
            run_with_timeout("no such program", &[], LONG_TIMEOUT),
            Err(SubprocessError::Failed)
        );
    }
}
