//! Advises a user who has passed the parent of several directories of backups.
//!
//! Subdirectories are not read automatically, because they may belong to different clusters.

use std::path::Path;

use super::argv::{Argv, takes_path};
use crate::backup::find_backup_subdirs;
use crate::cli::failure::Message;
use crate::cli::render::text::shell_quote_path;

/// The subcommands whose first path may be a directory of backups.
const READERS: [&str; 7] = [
    "backups verify",
    "gate",
    "info",
    "log",
    "recover plan",
    "restore",
    "verify",
];

/// Returns the hint for a failed command whose first path has its backups in subdirectories.
pub(crate) fn hint_for_command(argv: &Argv<'_>) -> Option<Message> {
    if !READERS.contains(&argv.full_subcommand_name().as_str()) {
        return None;
    }
    let mut path_args = argv.declared_args().filter(|arg| takes_path(arg));
    let first = path_args.find_map(|arg| argv.tokens_of(arg).next())?;
    hint(Path::new(first.text.as_ref()?))
}

/// Returns the commands that read the backups in the subdirectories of `path`, if it has only those.
pub(crate) fn hint(path: &Path) -> Option<Message> {
    let subdirs = find_backup_subdirs(path);
    if subdirs.is_empty() {
        return None;
    }
    let quoted: Vec<String> = subdirs.iter().map(|dir| shell_quote_path(dir)).collect();
    let arguments = quoted.join(" ");
    Some(Message::from_rendered(&format!(
        "the backups are in subdirectories. Pass one of those, or read all with:\n  \
         op-conductor-init backups verify {arguments}\n  \
         op-conductor-init recover plan {arguments}"
    )))
}
