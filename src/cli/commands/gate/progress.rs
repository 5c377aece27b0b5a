//! Progress output during a run: a spinner on a terminal, and short log lines elsewhere.

use std::io::{IsTerminal, stderr, stdout};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};

use super::Format;
use crate::cli::render::output::notice;
use crate::gate::{ChangeRow, Check, CheckCount};
use crate::text::one_line;

/// Prints the progress of a run.
pub(super) struct ProgressPrinter {
    start: Instant,
    /// Shows the current step and the elapsed time. It is `None` unless text goes to a terminal.
    spinner: Option<ProgressBar>,
}

impl ProgressPrinter {
    /// Starts the clock, and a spinner if text output goes to a terminal.
    pub(super) fn new(format: Format) -> ProgressPrinter {
        let mut progress = ProgressPrinter {
            start: Instant::now(),
            spinner: None,
        };
        if format == Format::Text && stdout().is_terminal() && stderr().is_terminal() {
            let style = ProgressStyle::with_template("  {spinner} {wide_msg} {elapsed_precise}")
                .unwrap_or_else(|_| ProgressStyle::default_spinner());
            let spinner = ProgressBar::new_spinner().with_style(style);
            spinner.enable_steady_tick(Duration::from_millis(200));
            progress.spinner = Some(spinner);
        }
        progress
    }

    /// Reports the current step.
    pub(super) fn report_step(&self, step: &str) {
        match &self.spinner {
            Some(spinner) => spinner.set_message(one_line(step)),
            None => notice(format_args!(
                "{:>4} s  {step}",
                self.start.elapsed().as_secs()
            )),
        }
    }

    /// Reports a finished check.
    pub(super) fn report_check(&self, target: &str, check: &Check, count: CheckCount) {
        self.report_step(&format!(
            "{target}: {}: {} ({:.1} s), {count}",
            check.name,
            check.outcome.as_str(),
            check.seconds
        ));
    }

    /// Reports a change in a line that stays on the terminal.
    pub(super) fn report_change(&self, target: &str, change: &ChangeRow) {
        let line = format!("{target}: {}", change.to_line());
        match &self.spinner {
            Some(spinner) => spinner.suspend(|| notice(format_args!("{line}"))),
            None => self.report_step(&line),
        }
    }

    /// Removes the spinner from the terminal.
    pub(super) fn finish(&self) {
        if let Some(spinner) = &self.spinner {
            spinner.finish_and_clear();
        }
    }
}
