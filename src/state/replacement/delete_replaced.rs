//! Deletes the old state that a replacement has kept, without touching files of other programs.

use std::path::{Path, PathBuf};

use rustix::fs::FileType;

use crate::cluster::CLUSTER_FILE;
use crate::durable::{self, Directory, IoError, RECORD_FILE};
use crate::state::dir::path_kind::{COPY_MARK_FILE, PathKind};

/// The action that [`sweep_directory`] takes on the files of Raft and of this tool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OwnFiles {
    Remove,
    Keep,
}

/// Deletes the files of Raft and of this tool from the directory `replaced`, and then the
/// directories that have become empty.
///
/// Returns the paths that remain: other files, symbolic links and mount points.
pub(crate) fn discard(replaced: &Path) -> Result<Vec<PathBuf>, durable::Error> {
    let remove_error = IoError::context("removing", replaced);
    let (Some(parent), Some(name)) = (replaced.parent(), replaced.file_name()) else {
        return Err(remove_error(std::io::ErrorKind::InvalidInput.into()).into());
    };
    let parent = Directory::open(parent).map_err(&remove_error)?;
    let directory = parent.child(name)?;

    let mut foreign = Vec::new();
    sweep_directory(&directory, Path::new(""), OwnFiles::Remove, &mut foreign)?;
    if directory.is_empty()? {
        parent.remove_dir(name)?;
    }
    Ok(foreign)
}

/// Returns the paths in the directory `replaced` that [`discard`] would not delete.
pub(crate) fn foreign_files(replaced: &Path) -> Result<Vec<PathBuf>, durable::Error> {
    let directory = Directory::open(replaced).map_err(IoError::context("reading", replaced))?;
    let mut foreign = Vec::new();
    sweep_directory(&directory, Path::new(""), OwnFiles::Keep, &mut foreign)?;
    Ok(foreign)
}

/// Appends to `foreign` the paths under `directory` that are not server state, and applies
/// `own_files` to the rest. `relative_dir` is the path of `directory` inside the `.replaced-*`
/// directory.
fn sweep_directory(
    directory: &Directory,
    relative_dir: &Path,
    own_files: OwnFiles,
    foreign: &mut Vec<PathBuf>,
) -> Result<(), durable::Error> {
    // The record goes last. After an interruption, it shows an undo that files are missing.
    let mut entries = directory.entries()?;
    entries.sort_by_key(|(name, _)| name == RECORD_FILE);
    for (name, file_type) in entries {
        let path = relative_dir.join(&name);
        if !is_own_path(&path, file_type) || directory.is_mount_point(&name).unwrap_or(true) {
            foreign.push(directory.path().join(&name));
        } else if file_type == FileType::Directory {
            let child = directory.child(&name)?;
            sweep_directory(&child, &path, own_files, foreign)?;
            if own_files == OwnFiles::Remove && child.is_empty()? {
                directory.remove_dir(&name)?;
            }
        } else if own_files == OwnFiles::Remove {
            directory.remove_file(&name)?;
        }
    }
    Ok(())
}

/// Returns whether Raft or this tool creates `path`, which is relative to the `.replaced-*`
/// directory.
fn is_own_path(path: &Path, file_type: FileType) -> bool {
    // A replacement keeps either the content of one server directory, or server directories. In the
    // second case the path starts with a server id.
    let kind = match PathKind::from_path(path) {
        PathKind::Foreign => PathKind::from_path(path.iter().skip(1).collect::<PathBuf>()),
        kind => kind,
    };
    match file_type {
        FileType::RegularFile => {
            kind.is_state_file()
                || (kind == PathKind::Hidden && path.ends_with(COPY_MARK_FILE))
                || path == Path::new(CLUSTER_FILE)
                || path == Path::new(RECORD_FILE)
        }
        FileType::Directory => kind.is_state_directory(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    fn create_file(root: &Path, path: &str) {
        let path = root.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "x").unwrap();
    }

    #[test]
    fn discard_removes_only_raft_files() {
        let dir = tempfile::tempdir().unwrap();
        let replaced = dir.path().join(".replaced-1");
        for path in [
            "a/raft-log.db",
            "a/raft-stable.db",
            "a/snapshots/1-2-3/meta.json",
            "a/snapshots/1-2-3/state.bin",
            "a/salvage.json",
            "a/.copy.json",
        ] {
            create_file(&replaced, path);
        }
        create_file(&replaced, "cluster.json");
        assert_eq!(discard(&replaced).unwrap(), [""; 0].map(PathBuf::from));
        assert!(!replaced.exists(), "the empty directory is removed too");

        let others = [
            "a/jwt.hex",
            "a/keys/raft-log.db",
            "a/snapshots/1-2-3/note",
            "notes",
        ];
        for path in others {
            create_file(&replaced, path);
        }
        create_file(&replaced, "a/raft-log.db");
        symlink("/etc/passwd", replaced.join("a/raft-stable.db")).unwrap();
        let mut kept = discard(&replaced).unwrap();
        kept.sort();
        let expected = [
            "a/jwt.hex",
            "a/keys",
            "a/raft-stable.db",
            "a/snapshots/1-2-3/note",
            "notes",
        ];
        assert_eq!(kept, expected.map(|path| replaced.join(path)));
        assert!(
            !replaced.join("a/raft-log.db").exists()
                && replaced.join("a/keys/raft-log.db").exists()
        );
    }
}
