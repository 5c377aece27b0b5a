//! The warnings that the library has logged during this run, which the JSON output repeats.

use std::sync::{Mutex, PoisonError};

use super::output::warn_even_if_quiet;

static WARNINGS: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Prints a warning of the library, and keeps it for [`logged_warnings`].
pub(crate) fn report_logged_warning(message: String) {
    warn_even_if_quiet(format_args!("warning: {message}"));
    let mut warnings = WARNINGS.lock().unwrap_or_else(PoisonError::into_inner);
    warnings.push(message);
}

/// Returns the warnings that have been reported so far.
pub(crate) fn logged_warnings() -> Vec<String> {
    let warnings = WARNINGS.lock().unwrap_or_else(PoisonError::into_inner);
    warnings.clone()
}
