//! Advises a user who has passed the parent of several directories of backups.
//!
//! Subdirectories are not read automatically, because they may belong to different clusters.

use std::path::Path;

use super::argv::{Argv, takes_path};
use crate::backup::find_backup_subdirs;
use crate::cli::failure::Message;
use crate::cli::render::text::shell_quote_path;

/// The subcommands whose first path may be a directory of backups.
pub(super) const READERS: [&str; 7] = [
    "backups verify",
    "gate",
    "info",
    "log",
    "recover plan",
    "restore",
    "verify",
];

/// The flags that a suggested command must not lose.
const KEPT_FLAGS: [&str; 10] = [
    "--add",
    "--dry-run",
    "--members",
    "--nodes",
    "--nonvoters",
    "--owner",
    "--remove",
    "--rename-address",
    "--rename-server",
    "--set",
];

/// Returns the hint for a failed command whose first path has its backups in subdirectories.
pub(crate) fn hint_for_command(argv: &Argv<'_>) -> Option<Message> {
    if !READERS.contains(&argv.full_subcommand_name().as_str()) {
        return None;
    }
    let mut path_args = argv.declared_args().filter(|arg| takes_path(arg));
    let first = path_args.find_map(|arg| argv.tokens_of(arg).next())?;
    let path = Path::new(first.text.as_ref()?);
    if !KEPT_FLAGS
        .iter()
        .filter_map(|flag| argv.flag(flag))
        .any(|arg| argv.has(arg))
    {
        return hint(path);
    }
    Some(Message::with_command(
        "the backups are in subdirectories. Run this command again with the same flags, and pass \
         these paths in place of their parent (or one of them, if the command takes only one):",
        &quoted_subdirs(path)?,
    ))
}

/// Returns the commands that read the backups in the subdirectories of `path`, if it has only those.
pub(crate) fn hint(path: &Path) -> Option<Message> {
    let arguments = quoted_subdirs(path)?;
    Some(Message::from_rendered(&format!(
        "the backups are in subdirectories. Pass one of those, or read all with:\n  \
         op-conductor-init backups verify {arguments}\n  \
         op-conductor-init recover plan {arguments}"
    )))
}

/// Returns the subdirectories of `path` that hold backups as shell words, if there are any.
fn quoted_subdirs(path: &Path) -> Option<String> {
    let subdirs = find_backup_subdirs(path);
    if subdirs.is_empty() {
        return None;
    }
    let quoted: Vec<String> = subdirs.iter().map(|dir| shell_quote_path(dir)).collect();
    Some(quoted.join(" "))
}
