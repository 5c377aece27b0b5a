//! Tells the operator what an interrupted command leaves behind.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, Once, PoisonError};
use std::{env, process, thread};

use signal_hook::consts::SIGINT;
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

use super::output::notice_after_blank_line;
use super::progress;
use crate::durable::has_temp_dirs;

/// The note about the files that the command leaves outside `TMPDIR`.
static NOTE: Mutex<Option<String>> = Mutex::new(None);
/// Whether a prompt has installed its own handlers.
static HAS_PROMPT: AtomicBool = AtomicBool::new(false);

/// Prints `message` if Ctrl-C ends the process from now on. The process still ends by that signal.
pub(crate) fn print_on_ctrl_c(message: String) {
    *NOTE.lock().unwrap_or_else(PoisonError::into_inner) = Some(message);
    report_temp_dirs_on_ctrl_c();
}

/// Prints a note if Ctrl-C ends the process while it has files in `TMPDIR`.
pub(crate) fn report_temp_dirs_on_ctrl_c() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(install_handler);
}

/// Leaves Ctrl-C to the handlers of a prompt, which call [`end_by_signal`] after the reply.
pub(super) fn yield_to_prompt() {
    HAS_PROMPT.store(true, Ordering::SeqCst);
}

/// Says what the command leaves behind, and ends the process by `signal`.
pub(super) fn end_by_signal(signal: i32) {
    progress::clear();
    if let Some(note) = NOTE.lock().unwrap_or_else(PoisonError::into_inner).take() {
        notice_after_blank_line(note);
    }
    if has_temp_dirs() {
        notice_after_blank_line(format_args!(
            "note: temporary files remain in {}. The next command that uses that directory removes \
             them",
            env::temp_dir().display()
        ));
    }
    _ = emulate_default_handler(signal);
}

fn install_handler() {
    // A handler must not end a process that would otherwise survive. The kernel protects process 1,
    // and a shell script starts its background jobs with the signal ignored.
    if process::id() == 1 || is_signal_ignored(SIGINT) {
        return;
    }
    // The thread installs the handler itself, so that no handler exists without a thread. If either
    // step fails, only the message is lost.
    _ = thread::Builder::new().spawn(|| {
        if let Ok(mut signals) = Signals::new([SIGINT])
            && signals.forever().next().is_some()
            && !HAS_PROMPT.load(Ordering::SeqCst)
        {
            end_by_signal(SIGINT);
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
