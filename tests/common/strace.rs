//! Injects a fault into one system call of the program. This needs root and strace.

use std::path::Path;
use std::process::{Command, Stdio};

use super::program::{PROGRAM, launcher};

/// Returns a command that runs the program under strace, which injects `fault` into call number
/// `nth` of `syscalls`.
///
/// The command has its own PID namespace. The program opens files of every process that it can see,
/// which would otherwise make the count unpredictable.
pub(crate) fn command_with_fault(
    syscalls: &str,
    fault: &str,
    nth: u32,
    trace_path: &Path,
) -> Command {
    let mut command = launcher("unshare");
    command
        .args(["--pid", "--fork", "--mount-proc", "strace", "-f", "-qq"])
        .args(["-e", &format!("trace={syscalls}")])
        .args(["-e", &format!("inject={syscalls}:{fault}:when={nth}")])
        .arg("-o")
        .arg(trace_path)
        .arg(PROGRAM);
    command
}

/// Runs the program, and kills it at call number `nth` of `syscalls`. Returns `false` if the
/// program finished before that call.
pub(crate) fn kill_at_syscall(args: &[&str], syscalls: &str, nth: u32) -> bool {
    let status = command_with_fault(syscalls, "signal=SIGKILL", nth, Path::new("/dev/null"))
        .args(args)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .unwrap();
    !status.success()
}
