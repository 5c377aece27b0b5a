//! What commands that replace state say besides their answer: what was settled first, what moved along, what stayed.

use std::path::Path;

use super::output::notice;
use super::text::{listed, path_word};
use crate::durable::Recovery;
use crate::state::{not_rafts, others_in};

/// Says where the old state is, and how it comes back.
pub(crate) fn kept_text(replaced: &Path) -> String {
    format!(
        "The old state is kept. To undo this:\n  op-conductor-init restore {}\n",
        path_word(replaced)
    )
}

pub(crate) fn report_recovery(recovery: &Recovery) {
    let entries = recovery.entries.join(", ");
    let Some(cause) = &recovery.undone else {
        return notice(format_args!(
            "note: an earlier command was interrupted, and its replacement of these paths is now complete: {entries}"
        ));
    };
    notice(format_args!(
        "note: an earlier command was interrupted, and its replacement of these paths was rolled back: {entries} ({cause})"
    ));
    if let Some(kept) = &recovery.replaced {
        notice(format_args!(
            "note: files that were created at these paths after the interruption were moved to {}",
            kept.display()
        ));
    }
}

/// Names what isn't raft's, and was moved to the directory `replaced` with a server's directory: somebody may miss it.
pub(crate) fn report_moved(replaced: &Path) {
    let Ok(moved) = not_rafts(replaced) else {
        return;
    };
    let names: Vec<String> = moved
        .iter()
        .map(|path| {
            path.strip_prefix(replaced)
                .unwrap_or(path)
                .display()
                .to_string()
        })
        .collect();
    if !names.is_empty() {
        notice(format_args!(
            "note: these files are not Raft state, but were moved together with the old state: {}",
            listed(&names)
        ));
    }
}

/// Names what the directory `root` has besides the servers that were written.
pub(crate) fn report_others<'a>(root: &Path, written: impl Iterator<Item = &'a str>) {
    report_unchanged(&others_in(root, written).unwrap_or_default());
}

pub(crate) fn report_unchanged(names: &[String]) {
    if !names.is_empty() {
        notice(format_args!("note: left unchanged: {}", listed(names)));
    }
}
