//! Records the steps of a running handover, and the signals that interrupt it.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use crate::cli::args::values::Format;
use crate::cli::render::output::{error_if_quiet, notice};
use crate::handover::{Step, Watcher};

/// Collects the steps for the JSON output. With text output, it prints each step immediately.
/// The progress is printed with either format.
pub(super) struct StepRecorder {
    format: Format,
    steps: Mutex<Vec<Step>>,
    /// The number of the last signal that was received, or 0.
    signal: Arc<AtomicUsize>,
}

impl StepRecorder {
    pub(super) fn new(format: Format) -> StepRecorder {
        StepRecorder {
            format,
            steps: Mutex::default(),
            signal: Arc::default(),
        }
    }

    /// Makes SIGHUP, SIGINT and SIGTERM interrupt the handover instead of ending the process.
    pub(super) fn catch_signals(&self) -> io::Result<()> {
        for number in [SIGHUP, SIGINT, SIGTERM] {
            let value = usize::try_from(number).unwrap_or_default();
            signal_hook::flag::register_usize(number, Arc::clone(&self.signal), value)?;
        }
        Ok(())
    }

    /// Locks and returns the steps that were recorded so far.
    pub(super) fn steps(&self) -> MutexGuard<'_, Vec<Step>> {
        self.steps.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn received_signal(&self) -> Option<i32> {
        match self.signal.load(Ordering::Relaxed) {
            0 => None,
            signal => i32::try_from(signal).ok(),
        }
    }
}

impl Watcher for StepRecorder {
    fn step(&self, step: &Step) {
        let mut steps = self.steps();
        // Polling yields the same result many times, and only the first is recorded.
        let is_repeated = steps.last().is_some_and(|last| {
            last.url == step.url && last.what == step.what && last.result == step.result
        });
        if is_repeated {
            return;
        }

        if self.format == Format::Text {
            notice(format_args!(
                "{:7.2} s  {}  {}: {}",
                step.elapsed.as_secs_f32(),
                step.url,
                step.what,
                step.result
            ));
        }
        if step.what == Step::ABANDONED {
            error_if_quiet(format_args!("{}: abandoned {}", step.url, step.result));
        }
        steps.push(step.clone());
    }

    fn progress(&self, activity: &str) {
        notice(format_args!("{activity} ..."));
    }

    fn is_interrupted(&self) -> bool {
        self.received_signal().is_some()
    }
}
