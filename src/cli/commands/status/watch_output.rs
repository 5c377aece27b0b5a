//! Writes the summary of `status --watch`, also when a signal ends the process.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::Duration;
use std::{process, thread};

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

use crate::cli::commands::running_cluster::Format;
use crate::cli::failure::Failure;
use crate::cli::render::cluster_status::{render_summary, render_summary_page};
use crate::cli::render::interruption::is_signal_ignored;
use crate::cli::render::output::{PipeReader, notice_lines, print, print_error, stdout_reader};
use crate::cli::render::output_file::write_report;
use crate::status::observe::{RecordedWatch, Recorder};

/// The time within which the summary must be written after a signal. A full pipe must not keep the
/// process from ending.
const SUMMARY_TIMEOUT: Duration = Duration::from_secs(5);

/// The summary of a watch, and the places to which it goes.
pub(super) struct WatchOutput {
    pub(super) recorder: Recorder,
    format: Format,
    html: Option<PathBuf>,
    failover: Duration,
    /// The text of the last check. The lock is held during all output, so that the summary is last.
    last_report: Mutex<String>,
}

impl WatchOutput {
    pub(super) fn new(
        recorder: Recorder,
        format: Format,
        html: Option<&Path>,
        failover: Duration,
    ) -> WatchOutput {
        WatchOutput {
            recorder,
            format,
            html: html.map(Path::to_owned),
            failover,
            last_report: Mutex::default(),
        }
    }

    /// Returns the text of the last check. No summary is written while the guard is held.
    pub(super) fn lock(&self) -> MutexGuard<'_, String> {
        let report = self.last_report.lock();
        report.unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes the summary so far to the file of `--html`, so that it survives a killed watch.
    pub(super) fn write_page(&self, last_report: &str) -> Result<(), Failure> {
        self.write_page_of(&self.recorder.summarize(), last_report)
    }

    fn write_page_of(&self, watch: &RecordedWatch, last_report: &str) -> Result<(), Failure> {
        let Some(path) = &self.html else {
            return Ok(());
        };
        let page = render_summary_page(watch, self.failover, last_report);
        write_report("--html", path, &page)
    }

    /// Writes the final summary. Its text goes to stderr if stdout is for programs, or is gone.
    pub(super) fn finish(&self, last_report: &str) -> Result<(), Failure> {
        let watch = self.recorder.summarize();
        let page_result = self.write_page_of(&watch, last_report);
        let text = render_summary(&watch, self.failover);
        if self.format == Format::Text && stdout_reader() == PipeReader::Present {
            // A terminal has just echoed ^C.
            print(&format!("\n{text}"))?;
        } else {
            notice_lines(&text);
        }
        page_result
    }

    /// Makes SIGHUP, SIGINT and SIGTERM write the summary, before they end the process as usual.
    pub(super) fn finish_on_signal(self: &Arc<Self>) {
        let output = Arc::clone(self);
        let (installed, has_installed) = mpsc::channel::<()>();
        // The thread installs the handlers itself, so that none exists without a thread. If either
        // step fails, only the printed summary is lost.
        _ = thread::Builder::new().spawn(move || {
            // `nohup` and the background jobs of a script must survive the signals that they ignore.
            let mut numbers = vec![SIGHUP, SIGINT, SIGTERM];
            numbers.retain(|number| !is_signal_ignored(*number));
            let signals = Signals::new(numbers);
            drop(installed);
            if let Some(signal) = signals
                .ok()
                .and_then(|mut signals| signals.forever().next())
            {
                output.finish_and_exit(signal);
            }
        });
        _ = has_installed.recv();
    }

    fn finish_and_exit(&self, signal: i32) -> ! {
        _ = thread::Builder::new().spawn(move || {
            thread::sleep(SUMMARY_TIMEOUT);
            exit_by_signal(signal);
        });
        let last_report = self.lock();
        if let Err(failure) = self.finish(&last_report) {
            print_error(failure);
        }
        exit_by_signal(signal)
    }
}

/// Ends the process as `signal` would have done without a handler.
fn exit_by_signal(signal: i32) -> ! {
    // The kernel does not let a signal end process 1 of a container.
    if process::id() != 1 {
        _ = emulate_default_handler(signal);
    }
    process::exit(128 + signal)
}
