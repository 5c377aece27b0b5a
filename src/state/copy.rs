//! Lists and copies the state files of a server: everything that Raft reads, and the salvage mark.

use std::fs::{self, DirEntry};
use std::io;
use std::path::Path;
#[cfg(feature = "gate")]
use std::path::PathBuf;

use super::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use super::snapshots::{self, parse_snapshot_name};
use super::{PathKind, SALVAGE_FILE, StateDir};
use crate::durable::{IoError, Presence, open_file, presence};
use crate::raft::META_FILE;

/// The way in which a path in a server directory is copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CopiedAs {
    /// A directory. It is visited before its content.
    Directory,
    /// A database. It may be missing, or a symbolic link to another disk.
    Database,
    /// A snapshot file or the salvage mark.
    File,
    /// A path in the snapshots directory that is neither a regular file nor a directory, or a file
    /// in place of that directory.
    Other,
}

/// A callback that receives the kind of a path, the full path, and the path relative to the server
/// directory.
pub(crate) type StateFileVisitor<'a, E> =
    &'a mut dyn FnMut(CopiedAs, &Path, &Path) -> Result<(), E>;

/// Calls `visit` for every path in `dir` that belongs in a copy. A directory precedes its content.
///
/// # Errors
/// Fails if a part of the state may exist but cannot be reached, as behind a dangling link.
pub(crate) fn visit_state_files<E: From<IoError>>(
    dir: &StateDir,
    visit: StateFileVisitor<'_, E>,
) -> Result<(), E> {
    visit(CopiedAs::Directory, dir.path(), Path::new(""))?;
    for name in [LOG_FILE, STABLE_FILE] {
        visit(CopiedAs::Database, &dir.path().join(name), Path::new(name))?;
    }
    let mark = dir.path().join(SALVAGE_FILE);
    if presence(&mark)? == Presence::File {
        visit(CopiedAs::File, &mark, Path::new(SALVAGE_FILE))?;
    }
    let snapshots = dir.snapshots_path();
    match presence(&snapshots)? {
        Presence::Absent => Ok(()),
        Presence::Directory if snapshots.is_symlink() => visit_linked_snapshots(&snapshots, visit),
        Presence::Directory => visit_directory(&snapshots, Path::new(SNAPSHOTS_DIR), visit),
        Presence::File | Presence::Other => {
            visit(CopiedAs::Other, &snapshots, Path::new(SNAPSHOTS_DIR))
        }
    }
}

/// Returns whether an entry of the snapshots directory belongs to the volume or to another program,
/// like `.snapshot` on NFS. Raft skips an entry whose meta.json it cannot open.
/// (hashicorp/raft file_snapshot.go getSnapshots)
fn is_unrelated_to_snapshots(entry: &DirEntry) -> bool {
    let name = entry.file_name().to_string_lossy().into_owned();
    parse_snapshot_name(&name).is_none()
        && open_file(&entry.path().join(META_FILE)).is_err_and(|error| {
            name.starts_with('.') || error.kind() == io::ErrorKind::PermissionDenied
        })
}

/// Visits only the snapshots behind the link `directory`. The link may lead to files that its
/// creator cannot reach, which a copy by root must not disclose.
fn visit_linked_snapshots<E: From<IoError>>(
    directory: &Path,
    visit: StateFileVisitor<'_, E>,
) -> Result<(), E> {
    visit(CopiedAs::Directory, directory, Path::new(SNAPSHOTS_DIR))?;
    let listed = snapshots::list(directory)?.listed;
    for entry in sorted_entries(directory)? {
        let name = entry.file_name().to_string_lossy().into_owned();
        // A corrupt snapshot is recognized by its name, and a renamed one by its content.
        let is_snapshot = parse_snapshot_name(name.trim_end_matches(".tmp")).is_some()
            || listed.iter().any(|snapshot| snapshot.directory == name);
        let path = entry.path();
        if !is_snapshot || path.is_symlink() || presence(&path)? != Presence::Directory {
            continue;
        }
        let relative_dir = Path::new(SNAPSHOTS_DIR).join(entry.file_name());
        visit_directory(&path, &relative_dir, &mut |kind, source, relative_path| {
            match PathKind::from_path(relative_path) {
                PathKind::Snapshot | PathKind::SnapshotFile => visit(kind, source, relative_path),
                _ => Ok(()),
            }
        })?;
    }
    Ok(())
}

fn sorted_entries(directory: &Path) -> Result<Vec<DirEntry>, IoError> {
    let entries = fs::read_dir(directory).and_then(Iterator::collect);
    let mut entries: Vec<DirEntry> = entries.map_err(IoError::context("reading", directory))?;
    entries.sort_by_key(DirEntry::file_name);
    Ok(entries)
}

/// Visits `directory` and its content recursively, in the order of names.
fn visit_directory<E: From<IoError>>(
    directory: &Path,
    relative_dir: &Path,
    visit: StateFileVisitor<'_, E>,
) -> Result<(), E> {
    visit(CopiedAs::Directory, directory, relative_dir)?;
    for entry in sorted_entries(directory)? {
        let path = entry.path();
        let relative_path = relative_dir.join(entry.file_name());
        if PathKind::from_path(&relative_path) == PathKind::LostFound
            || (relative_dir == SNAPSHOTS_DIR && is_unrelated_to_snapshots(&entry))
        {
            continue;
        }
        let file_type = entry
            .file_type()
            .map_err(IoError::context("inspecting", &path))?;
        if file_type.is_dir() {
            visit_directory(&path, &relative_path, visit)?;
        } else if file_type.is_file() {
            visit(CopiedAs::File, &path, &relative_path)?;
        } else {
            visit(CopiedAs::Other, &path, &relative_path)?;
        }
    }
    Ok(())
}

/// Copies a server's state to the new directory `to`. Directories get this process's default
/// permissions.
///
/// A database that is missing or is not a regular file is skipped, because verification reports it.
#[cfg(feature = "gate")]
pub(crate) fn copy_state(from: &StateDir, to: &Path) -> Result<(), IoError> {
    visit_state_files(from, &mut |kind, from, path| {
        // Joining an empty path would add a slash.
        let to: PathBuf = to.components().chain(path.components()).collect();
        match kind {
            CopiedAs::Directory => fs::create_dir(&to).map_err(IoError::context("creating", &to)),
            CopiedAs::Database | CopiedAs::File => copy_file(from, &to),
            CopiedAs::Other => Ok(()),
        }
    })
}

/// Copies `from` if it is a regular file, and does nothing if it is missing or of another type.
#[cfg(feature = "gate")]
fn copy_file(from: &Path, to: &Path) -> Result<(), IoError> {
    if presence(from)? == Presence::File {
        fs::copy(from, to).map_err(IoError::context("copying", from))?;
    }
    Ok(())
}

#[cfg(all(test, feature = "gate"))]
mod tests {
    use super::*;

    #[test]
    fn copy_contains_only_raft_state() {
        let temp = tempfile::tempdir().unwrap();
        let from = StateDir::new(temp.path().join("a"));
        let to = StateDir::new(temp.path().join("b"));
        fs::create_dir_all(from.snapshots_path().join("1-2-3")).unwrap();
        fs::write(from.snapshots_path().join("1-2-3/meta.json"), "meta").unwrap();
        fs::write(from.log_path(), "log").unwrap();
        fs::write(from.path().join("jwt.hex"), "secret").unwrap();
        copy_state(&from, to.path()).unwrap();
        assert_eq!(to.contents().unwrap().unwrap(), [LOG_FILE, SNAPSHOTS_DIR]);
        assert_eq!(fs::read(to.log_path()).unwrap(), b"log");
        let snapshot = StateDir::new(to.snapshots_path().join("1-2-3"));
        assert_eq!(snapshot.contents().unwrap().unwrap(), ["meta.json"]);
        let again = copy_state(&from, to.path()).unwrap_err();
        assert_eq!(
            again.to_string(),
            format!("creating {}", to.path().display())
        );
    }
}
