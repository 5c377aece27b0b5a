//! Tells the operator what an interrupted command leaves behind.

use std::{process, thread};

use signal_hook::consts::SIGINT;
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

use super::output::notice_after_blank_line;

/// Prints `message` if Ctrl-C ends the process from now on. The process still ends by that signal.
pub(crate) fn print_on_ctrl_c(message: String) {
    // A handler must not end a process that would otherwise survive. The kernel protects process 1,
    // and a shell script starts its background jobs with the signal ignored.
    if process::id() == 1 || is_signal_ignored(SIGINT) {
        return;
    }
    // The thread installs the handler itself, so that no handler exists without a thread. If either
    // step fails, only the message is lost.
    _ = thread::Builder::new().spawn(move || {
        if let Ok(mut signals) = Signals::new([SIGINT])
            && signals.forever().next().is_some()
        {
            notice_after_blank_line(message);
            _ = emulate_default_handler(SIGINT);
        }
    });
}

/// Returns whether the process was started with `signal` ignored, as `nohup` does for SIGHUP. Only
/// Linux reports this.
pub(crate) fn is_signal_ignored(signal: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let Some(mask) = status.lines().find_map(|line| line.strip_prefix("SigIgn:")) else {
        return false;
    };
    // The lowest bit is that of signal 1.
    u64::from_str_radix(mask.trim(), 16).is_ok_and(|mask| mask & (1 << (signal - 1)) != 0)
}
