//! Prints the library's warnings to stderr, and its other log records if the user asks for a trace.

use log::{Level, LevelFilter, Log, Metadata, Record};

use super::args::env::TRACE_ENV_VAR;
use super::render::logged_warnings::report_logged_warning;
use super::render::output::print_error;
use crate::text::one_line;

/// Installs the logger. The trace is on unless its variable is unset, empty, `0` or `false`.
pub(super) fn install_logger() {
    let value = std::env::var(TRACE_ENV_VAR).unwrap_or_default();
    let is_off = matches!(
        value.trim().to_ascii_lowercase().as_str(),
        "" | "0" | "false"
    );
    if log::set_logger(&TraceLogger).is_ok() {
        log::set_max_level(if is_off {
            LevelFilter::Warn
        } else {
            LevelFilter::Debug
        });
    }
}

struct TraceLogger;

impl Log for TraceLogger {
    /// Accepts only the records of this crate, because dependencies log URLs and headers.
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target().split("::").next() == Some(env!("CARGO_CRATE_NAME"))
    }

    fn log(&self, record: &Record<'_>) {
        if !self.enabled(record.metadata()) {
            return;
        }
        if record.level() <= Level::Warn {
            report_logged_warning(record.args().to_string());
        } else {
            let time = jiff::Timestamp::now();
            let message = record.args().to_string();
            print_error(format_args!("trace: {time:.3} {}", one_line(&message)));
        }
    }

    fn flush(&self) {}
}
