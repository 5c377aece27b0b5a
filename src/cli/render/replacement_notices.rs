//! Messages about the side effects of replacing state, which several subcommands share.

use std::path::Path;

use super::output::notice;
use super::text::{name_list, shell_quote, shell_quote_path};
use crate::durable::{Recovery, parent};
use crate::restore::point_name;
use crate::state::{foreign_files, unrelated_names};

/// Returns the instructions for restoring the old state, which was moved to `replaced_dir`.
pub(crate) fn undo_instructions(replaced_dir: &Path) -> String {
    format!(
        "The old state is kept. To undo this:\n  {}\n",
        undo_command(replaced_dir)
    )
}

/// Returns the command that restores the old state in `replaced_dir`.
pub(crate) fn undo_command(replaced_dir: &Path) -> String {
    let name = replaced_dir.file_name().unwrap_or_default();
    format!(
        "op-conductor-init undo {} {}",
        shell_quote_path(parent(replaced_dir)),
        shell_quote(point_name(&name.to_string_lossy()))
    )
}

/// Reports that an interrupted replacement of an earlier command was completed or rolled back.
pub(crate) fn report_interrupted_replacement(recovery: &Recovery) {
    let paths = recovery.entries.join(", ");
    let Some(rollback_cause) = &recovery.undone else {
        notice(format_args!(
            "note: an earlier command was interrupted, and its replacement of these paths is now \
             complete: {paths}"
        ));
        if let Some(replaced_dir) = &recovery.replaced {
            notice(format_args!(
                "note: to undo the interrupted command, run `{}`",
                undo_command(replaced_dir)
            ));
        }
        return;
    };
    notice(format_args!(
        "note: an earlier command was interrupted, and its replacement of these paths was rolled \
         back: {paths} ({rollback_cause})"
    ));
    if let Some(replaced_dir) = &recovery.replaced {
        notice(format_args!(
            "note: files that were created at these paths after the interruption were moved to {}",
            replaced_dir.display()
        ));
    }
}

/// Lists the files that are not Raft state but were moved to `replaced_dir` with a server's
/// directory, because the operator may still need them.
pub(crate) fn report_moved_files(replaced_dir: &Path) {
    let mut names = Vec::new();
    for path in foreign_files(replaced_dir).unwrap_or_default() {
        let relative = path.strip_prefix(replaced_dir).unwrap_or(&path);
        names.push(relative.display().to_string());
    }
    if !names.is_empty() {
        notice(format_args!(
            "note: these files are not Raft state, but were moved together with the old state: {}",
            name_list(&names)
        ));
    }
}

/// Lists the entries of `root` other than the servers that were written.
pub(crate) fn report_other_entries<'a>(root: &Path, written_ids: impl Iterator<Item = &'a str>) {
    report_unchanged(&unrelated_names(root, written_ids).unwrap_or_default());
}

/// Lists the entries that the subcommand left unchanged, if there are any.
pub(crate) fn report_unchanged(names: &[String]) {
    if !names.is_empty() {
        notice(format_args!("note: left unchanged: {}", name_list(names)));
    }
}
