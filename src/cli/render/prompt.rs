//! Prompts for confirmation on the terminal.
//!
//! Files are staged while the prompt waits. A signal is therefore turned into an error, so that the
//! caller removes those files as it returns.

use std::io::{self, BufRead, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

use anyhow::anyhow;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use super::interruption;
use super::output::notice;
use crate::cli::failure::{Failure, Verdict};

/// An event that ends the wait for a reply.
enum PromptEvent {
    Reply(io::Result<String>),
    Signal(i32),
}

/// Prints `question` to stderr, and returns whether the reply is "y" or "yes".
///
/// # Errors
/// Fails if a signal arrives before the reply. After the reply, signals end the process as usual.
pub(crate) fn confirm(question: &str) -> Result<bool, Failure> {
    let (sender, receiver) = channel();
    let has_reply = Arc::new(AtomicBool::new(false));
    // The handlers are installed first, because a signal may arrive as soon as the prompt appears.
    forward_signals(sender.clone(), Arc::clone(&has_reply)).map_err(prompt_failure)?;

    let mut stderr = io::stderr().lock();
    write!(stderr, "{question} [y/N] ")
        .and_then(|()| stderr.flush())
        .map_err(prompt_failure)?;

    match wait_for_event(sender, &receiver) {
        PromptEvent::Signal(signal) => Err(Failure::new(anyhow!(
            "interrupted by a signal. Nothing was changed"
        ))
        .caused_by_signal(signal)),
        PromptEvent::Reply(reply) => {
            has_reply.store(true, Ordering::SeqCst);
            let reply = reply.map_err(prompt_failure)?.trim().to_ascii_lowercase();
            Ok(reply == "y" || reply == "yes")
        }
    }
}

/// Acknowledges that the reply to a prompt was no, and returns the verdict of the command.
pub(crate) fn report_cancellation() -> Verdict {
    notice("The command was cancelled, and nothing was changed.");
    Verdict::Failed
}

fn prompt_failure(error: io::Error) -> Failure {
    Failure::new(error).context("cannot ask for confirmation")
}

/// Reads the reply on another thread, and returns it or a signal, whichever arrives first.
fn wait_for_event(sender: Sender<PromptEvent>, receiver: &Receiver<PromptEvent>) -> PromptEvent {
    let reader = thread::Builder::new().spawn(move || {
        _ = sender.send(PromptEvent::Reply(read_line()));
    });
    if reader.is_ok()
        && let Ok(event) = receiver.recv()
    {
        return event;
    }
    // Without a thread, a signal cannot interrupt the read. If the process is killed instead, the
    // next command cleans up.
    PromptEvent::Reply(read_line())
}

fn read_line() -> io::Result<String> {
    let mut line = Vec::new();
    io::stdin().lock().read_until(b'\n', &mut line)?;
    Ok(String::from_utf8_lossy(&line).into_owned())
}

/// Starts a thread that sends termination signals to the prompt. Once the prompt no longer waits,
/// the thread performs their default action.
fn forward_signals(sender: Sender<PromptEvent>, has_reply: Arc<AtomicBool>) -> io::Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM, SIGHUP])?;
    thread::Builder::new().spawn(move || {
        for signal in &mut signals {
            if has_reply.load(Ordering::SeqCst) || sender.send(PromptEvent::Signal(signal)).is_err()
            {
                interruption::end_by_signal(signal);
            }
        }
    })?;
    interruption::yield_to_prompt();
    Ok(())
}
