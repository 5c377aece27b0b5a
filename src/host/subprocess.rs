//! Questions to other programs, which may hang: a dead disk or a dead systemd holds up whoever asks
//! it, and even a signal doesn't end that. So another process asks, and isn't waited for.

use std::ffi::OsStr;
use std::io::Read;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

/// More than any answer has.
const MAX_LEN: u64 = 1 << 26;

/// Why a program told nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mute {
    /// It isn't there, or failed and printed nothing.
    Failed,
    /// It took too long.
    Hangs,
}

/// Text that a program prints.
pub(crate) fn tell(
    program: impl AsRef<OsStr>,
    args: &[&OsStr],
    limit: Duration,
) -> Result<String, Mute> {
    let mut command = Command::new(program);
    // Variables could change what this program prints.
    command
        .env_clear()
        .envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command
        .args(args)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut child = command.spawn().map_err(|_| Mute::Failed)?;
    let (sender, told) = mpsc::channel();
    let out = child.stdout.take();
    // Where no thread can be started, the sender is gone at once.
    _ = thread::Builder::new().spawn(move || {
        let mut text = Vec::new();
        let read = out.map(|out| out.take(MAX_LEN).read_to_end(&mut text));
        // Nobody listens any more after the limit.
        _ = sender.send(read.is_some_and(|read| read.is_ok()).then_some(text));
    });
    let text = told.recv_timeout(limit).map_err(|error| {
        _ = child.kill();
        if error == mpsc::RecvTimeoutError::Timeout {
            Mute::Hangs
        } else {
            Mute::Failed
        }
    })?;
    let is_fine = child.wait().is_ok_and(|status| status.success());
    text.filter(|text| is_fine || !text.is_empty())
        .map(|text| String::from_utf8_lossy(&text).into_owned())
        .ok_or(Mute::Failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_hangs_is_not_waited_for() {
        let shell = |script: &str, limit| tell("sh", &["-c", script].map(OsStr::new), limit);
        assert_eq!(shell("sleep 1000", Duration::ZERO), Err(Mute::Hangs));
        let long = Duration::from_secs(600);
        assert_eq!(shell("echo yes", long).unwrap(), "yes\n");
        assert_eq!(
            (shell("exit 1", long), tell("no such program", &[], long)),
            (Err(Mute::Failed), Err(Mute::Failed))
        );
    }
}
