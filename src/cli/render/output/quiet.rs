//! The state of `--quiet`, which withholds the report and prints it only if the command fails.
//!
//! Warnings that a scheduled job must not miss are always printed. They concern an invalid or
//! skipped backup, a backup of unused or old state, a destination whose name looks like a mistake,
//! and existing state that differs from `--owner` or from the inputs of `generate --if-absent`.
//! `generate` also warns if a client was not checked or does not fit the unsafe head, if stored
//! blocks are not kept, and, except with `--if-absent`, if the state has no unsafe head.

use std::sync::{Mutex, MutexGuard, PoisonError};

use super::stdout_content::{StdoutContent, stdout_content};

/// The withheld output. It is `None` without `--quiet`.
static WITHHELD: Mutex<Option<WithheldOutput>> = Mutex::new(None);

/// The output of a quiet run.
#[derive(Debug, Clone, Default)]
pub(super) struct WithheldOutput {
    /// All text that the command would have written to stdout.
    pub(super) report: String,
    /// The most severe findings and the verdict, if the command has any errors or warnings.
    pub(super) summary: Option<String>,
}

fn lock_withheld() -> MutexGuard<'static, Option<WithheldOutput>> {
    WITHHELD.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Turns quiet mode on or off. A quiet run prints only data, errors and the text before a prompt.
pub(crate) fn set_quiet(is_quiet: bool) {
    *lock_withheld() = is_quiet.then(WithheldOutput::default);
}

pub(super) fn is_quiet() -> bool {
    lock_withheld().is_some()
}

/// Returns whether the command's results are withheld. Data never is, because a redirection would
/// then produce an empty file with exit status 0.
pub(super) fn withholds_results() -> bool {
    is_quiet() && stdout_content() != StdoutContent::Data
}

/// Sets the text that a quiet run prints instead of its full report if it fails.
pub(crate) fn set_quiet_summary(summary: String) {
    if let Some(withheld) = lock_withheld().as_mut() {
        withheld.summary = Some(summary);
    }
}

/// Appends text to the withheld report of a quiet run.
pub(super) fn withhold(text: &str) {
    if let Some(withheld) = lock_withheld().as_mut() {
        withheld.report.push_str(text);
    }
}

/// Returns the output that has been withheld so far, or `None` without `--quiet`.
pub(super) fn withheld_output() -> Option<WithheldOutput> {
    lock_withheld().clone()
}
