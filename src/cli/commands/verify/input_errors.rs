//! Errors and hints for paths that cannot be checked: empty, unreadable, nested or given twice.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::cli::failure::{Failure, Message, permission_hint};
use crate::cli::render::text::name_list;
use crate::cli::render::verbosity::Verbosity;
use crate::cli::repair::{VerifyCommand, plan_for_empty_directory};
use crate::state::origin::has_backup_name;
use crate::state::{self, CheckLevel, Node, ServerDirs, StateDir, is_empty_dir, members_of};
use crate::verify::has_staging_directory;

/// Number of directory levels below a path without state that are searched for state.
const MAX_SEARCH_DEPTH: u32 = 3;

const MISSING_DIRECTORY_HINT: &str = "check the path, and that the volume is mounted. If the disk \
                                      is lost, run `status` on this host for the next step";

const UNFINISHED_COMMAND_HINT: &str = "a command that writes state here is still running, or was \
                                       interrupted. In that case, run it again";

const EMPTY_BACKUP_HINT: &str = "this backup is empty. To find a valid one, run `backups verify` on the directory that contains it";

/// Converts an error from reading the state into a failure, with a hint where one is known.
pub(super) fn read_failure(error: state::Error) -> Failure {
    let hint = match &error {
        state::Error::NoState { path } if has_staging_directory(path) => {
            Some(UNFINISHED_COMMAND_HINT.into())
        }
        state::Error::NoState { path } if is_empty_dir(path) => empty_directory_hint(path),
        state::Error::NoState { path } => nested_state_hint(path).map(Message::from),
        state::Error::Io(error) if error.source.kind() == ErrorKind::PermissionDenied => {
            Some(permission_hint(owner_uid(&error.path)).into())
        }
        state::Error::Io(error) if error.source.kind() == ErrorKind::NotFound => {
            Some(MISSING_DIRECTORY_HINT.into())
        }
        state::Error::DuplicateServer { id, first, second } => {
            Some(duplicate_server_hint(id, first, second).into())
        }
        _ => None,
    };
    Failure::new(error).optional_hint(hint)
}

/// Returns the steps that replace a server whose directory is empty, unless `path` is a backup.
fn empty_directory_hint(path: &Path) -> Option<Message> {
    if has_backup_name(path) {
        return Some(EMPTY_BACKUP_HINT.into());
    }
    let plan = plan_for_empty_directory(path)?;
    let text = plan.render().to_text(Verbosity::Normal);
    Some(Message::from_rendered(text.trim_end()))
}

/// Suggests the state directories below `path`, as when volumes were copied with their mount paths.
fn nested_state_hint(path: &Path) -> Option<String> {
    let state_dirs = find_state_below(path, MAX_SEARCH_DEPTH);
    if state_dirs.is_empty() {
        return None;
    }
    let command = VerifyCommand {
        state_dirs: &state_dirs,
        ..VerifyCommand::default()
    };
    Some(format!(
        "to check the state in the subdirectories, run: {}",
        command.without_flags()
    ))
}

/// Returns the owner of `path`, or of its closest ancestor that can be inspected.
fn owner_uid(path: &Path) -> Option<u32> {
    path.ancestors()
        .find_map(|ancestor| Some(ancestor.metadata().ok()?.uid()))
}

/// Returns the sorted directories with state, at most `depth` levels below `path`. Symbolic links
/// and unreadable directories are skipped.
fn find_state_below(path: &Path, depth: u32) -> Vec<PathBuf> {
    if depth == 0 {
        return Vec::new();
    }
    let Ok(entries) = path.read_dir() else {
        return Vec::new();
    };
    let mut subdirs: Vec<PathBuf> = entries
        .flatten()
        .map(|entry| entry.path())
        .filter(|dir| dir.is_dir() && !dir.is_symlink())
        .collect();
    subdirs.sort();

    let mut state_dirs = Vec::new();
    for dir in subdirs {
        if ServerDirs::find(&dir).is_ok() {
            state_dirs.push(dir);
        } else {
            state_dirs.extend(find_state_below(&dir, depth - 1));
        }
    }
    state_dirs
}

/// Returns the hint for two directories with the same name.
///
/// If no member has that name, the directories are probably copies from different hosts that are
/// all called something like `raft`.
fn duplicate_server_hint(id: &str, first: &Path, second: &Path) -> String {
    let nodes = [first, second].map(|path| Node::load(&StateDir::new(path), CheckLevel::Content));
    let members = members_of(nodes.iter().flatten());
    let ids: Vec<&str> = members
        .servers
        .iter()
        .map(|server| server.id.as_str())
        .collect();

    let is_server_id = ids.is_empty() || ids.contains(&id);
    if is_server_id || first.canonicalize().ok() == second.canonicalize().ok() {
        "give only one directory for each server".to_owned()
    } else {
        format!(
            "rename each directory to the id of its server: {}",
            name_list(&ids)
        )
    }
}
