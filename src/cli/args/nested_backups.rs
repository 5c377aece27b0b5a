//! Advises a user who has passed the parent of several directories of backups.
//!
//! Subdirectories are not read automatically, because they may belong to different clusters.

use std::path::{Path, PathBuf};

use super::argv::{Argv, takes_path};
use crate::backup::{are_hosts_of_one_cluster, find_backup_subdirs, holds_backups};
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
    let subdirs = find_subdirs(path)?;
    let paths = if are_hosts_of_one_cluster(&subdirs) {
        "these paths in place of their parent (or one of them, if the command takes only one)"
    } else {
        "one of these paths in place of their parent. They may belong to different chains"
    };
    Some(Message::with_command(
        &format!(
            "{}. Run this command again with the same flags, and pass {paths}:",
            describe_situation(path)
        ),
        &quote_all(&subdirs),
    ))
}

/// Returns the commands that read the backups in the subdirectories of `path`, if the latest are there.
pub(crate) fn hint(path: &Path) -> Option<Message> {
    let subdirs = find_subdirs(path)?;
    let arguments = quote_all(&subdirs);
    let situation = describe_situation(path);
    let text = if are_hosts_of_one_cluster(&subdirs) {
        format!(
            "{situation}. Pass one of those, or read all with:\n  \
             op-conductor-init backups verify {arguments}\n  \
             op-conductor-init recover plan {arguments}"
        )
    } else {
        format!(
            "{situation}, which may belong to different chains. Pass one of those, or list each \
             with:\n  op-conductor-init backups list {arguments}"
        )
    };
    Some(Message::from_rendered(&text))
}

/// Returns the start of a hint, which ends with the subdirectories.
fn describe_situation(path: &Path) -> &'static str {
    if holds_backups(path) {
        "to use an earlier backup in the directory itself, pass the path of that backup. Later \
         backups are in subdirectories"
    } else {
        "the backups are in subdirectories"
    }
}

/// Returns the subdirectories of `path` that hold backups, if there are any.
fn find_subdirs(path: &Path) -> Option<Vec<PathBuf>> {
    Some(find_backup_subdirs(path)).filter(|subdirs| !subdirs.is_empty())
}

/// Returns the paths as shell words.
fn quote_all(paths: &[PathBuf]) -> String {
    let quoted: Vec<String> = paths.iter().map(|path| shell_quote_path(path)).collect();
    quoted.join(" ")
}
