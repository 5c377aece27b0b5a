//! Checks for staging directories that an interrupted command has left behind.
//!
//! A command that completes removes its staging directory. The next command that writes to the same
//! place finishes or rolls back an interrupted one.

use std::path::Path;

use crate::durable::{self, JournalState, PendingReplacement};
use crate::report::{Finding, FindingId, with_sources};
use crate::state::ServerDirs;

/// Returns whether `path` contains a staging directory, or `false` if that cannot be determined.
pub(crate) fn has_staging_directory(path: &Path) -> bool {
    durable::find_pending_replacements(path).is_ok_and(|pending| !pending.is_empty())
}

/// Reports the staging directories in `path`, and in the other places where a command stages the
/// state of `servers`.
pub(crate) fn check(path: &Path, servers: &ServerDirs) -> Vec<Finding> {
    let mut findings = check_directory(path, None);
    if servers.is_single_server() {
        if has_staging_directory(servers.root()) {
            findings.extend(check_directory(servers.root(), None));
        }
        return findings;
    }
    // A server that has a volume of its own is staged inside its directory.
    for dir in servers.dirs() {
        if has_staging_directory(dir.path()) {
            findings.extend(check_directory(dir.path(), Some(dir.id())));
        }
    }
    findings
}

/// Reports the staging directories in `path`, which belongs to the server `server_id` if given.
fn check_directory(path: &Path, server_id: Option<&str>) -> Vec<Finding> {
    let interrupted = match durable::find_pending_replacements(path) {
        Ok(interrupted) => interrupted,
        Err(error) => {
            let message = format!(
                "cannot read the files that an interrupted command left behind: {}",
                with_sources(&error)
            );
            return vec![Finding::warning(FindingId::CommandUnfinished, message)];
        }
    };
    let findings = interrupted.iter().map(interruption_finding);
    match server_id {
        Some(id) => findings.map(|finding| finding.in_node(id)).collect(),
        None => findings.collect(),
    }
}

/// Returns an error if the command had begun to replace state, and otherwise a warning.
fn interruption_finding(pending: &PendingReplacement) -> Finding {
    let finding = match &pending.journal {
        JournalState::Unknown if pending.is_trusted => Finding::error(
            FindingId::ReplacementInterrupted,
            "a command was interrupted while it was replacing the state, and its journal has been \
             deleted",
        ),
        JournalState::Unknown => {
            let message = format!(
                "a command of another user (uid {}) is still running or was interrupted, and its \
                 staging directory cannot be read",
                pending.uid
            );
            Finding::warning(FindingId::CommandUnfinished, message)
        }
        JournalState::Committed(journal) => {
            let names: Vec<&str> = journal
                .entries
                .iter()
                .map(|entry| entry.name.as_str())
                .collect();
            let message = format!(
                "a command was interrupted while it was replacing {}, so old and new state may be \
                 mixed",
                names.join(", ")
            );
            Finding::error(FindingId::ReplacementInterrupted, message)
        }
        JournalState::Absent => Finding::warning(
            FindingId::CommandUnfinished,
            "this staging directory belongs to a command that is still running, or that was \
             interrupted before or after it replaced the state",
        ),
    };
    let directory_name = pending
        .stage
        .file_name()
        .unwrap_or_default()
        .to_string_lossy();
    let hint = "run the interrupted command again. Every command that writes state cleans up this \
                directory first";
    finding.in_file(&directory_name).hint(hint)
}
