//! Runs other programs with a timeout.
//!
//! A call to a failed disk or an unresponsive systemd can block forever, and not even a signal
//! interrupts it. Such calls are therefore made by a subprocess, which can be abandoned.

use std::ffi::OsStr;
use std::io::{self, Read};
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};
use std::{env, thread};

/// The most output that is read from a program, in bytes.
const MAX_OUTPUT_LEN: u64 = 1 << 26;
/// The pause between two checks of whether a program has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Whether the running program is this crate's executable, as opposed to a test binary or another
/// program that links the library.
static IS_OWN_EXECUTABLE: AtomicBool = AtomicBool::new(false);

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
pub(super) fn run_with_timeout(
    program: impl AsRef<OsStr>,
    args: &[&OsStr],
    timeout: Duration,
) -> Result<String, SubprocessError> {
    let started = Instant::now();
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

    // A program can close its output and still hang.
    let has_succeeded =
        wait_with_timeout(&mut child, timeout.saturating_sub(started.elapsed()))?.success();
    match output {
        Some(output) if has_succeeded || !output.is_empty() => {
            Ok(String::from_utf8_lossy(&output).into_owned())
        }
        _ => Err(SubprocessError::Failed),
    }
}

/// Runs this crate's executable with `args`, as [`run_with_timeout`] does.
///
/// Fails without starting anything if the running program is not that executable, because a test
/// binary or another program would interpret the arguments in its own way.
pub(crate) fn run_self_with_timeout(
    args: &[&OsStr],
    timeout: Duration,
) -> Result<String, SubprocessError> {
    if !IS_OWN_EXECUTABLE.load(Ordering::Relaxed) {
        return Err(SubprocessError::Failed);
    }
    // This link also works after an upgrade has replaced the file.
    let executable = if cfg!(target_os = "linux") {
        PathBuf::from("/proc/self/exe")
    } else {
        env::current_exe().map_err(|_| SubprocessError::Failed)?
    };
    run_with_timeout(executable, args, timeout)
}

/// Declares that the running program is this crate's executable.
pub(super) fn allow_running_self() {
    IS_OWN_EXECUTABLE.store(true, Ordering::Relaxed);
}

/// Waits for a program to exit, and kills it after the timeout.
fn wait_with_timeout(child: &mut Child, timeout: Duration) -> Result<ExitStatus, SubprocessError> {
    let started = Instant::now();
    loop {
        if let Some(status) = child.try_wait().map_err(|_| SubprocessError::Failed)? {
            return Ok(status);
        }
        if started.elapsed() >= timeout {
            _ = child.kill();
            return Err(SubprocessError::TimedOut);
        }
        thread::sleep(POLL_INTERVAL);
    }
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
            run_script("exec sleep 1000", Duration::ZERO),
            Err(SubprocessError::TimedOut)
        );
    }

    #[test]
    fn program_that_hangs_after_closing_its_output_times_out() {
        assert_eq!(
            run_script("exec sleep 1000 >&-", Duration::from_millis(500)),
            Err(SubprocessError::TimedOut)
        );
    }

    #[test]
    fn test_binary_is_never_started_again() {
        // With this argument, the test binary would succeed and print the names of its tests.
        assert_eq!(
            run_self_with_timeout(&[OsStr::new("--list")], LONG_TIMEOUT),
            Err(SubprocessError::Failed)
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
