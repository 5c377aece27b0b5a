//! Content of a copy of a server's directory: all that raft reads, the mark of salvaged state, and nothing else.

use std::fs::{self, DirEntry};
#[cfg(feature = "gate")]
use std::io;
use std::path::Path;
#[cfg(feature = "gate")]
use std::path::PathBuf;

use super::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use super::{Part, SALVAGE_FILE, StateDir};
use crate::durable::IoError;

/// Way to copy an entry of a server's directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CopiedAs {
    /// A directory; what is in it follows.
    Directory,
    /// A database. It may be missing, or a symbolic link to another disk.
    Database,
    /// A file of a snapshot, or the mark of salvaged state.
    File,
    /// Something in the snapshots that is neither a file nor a directory.
    Other,
}

/// Receives how each part is copied, where it is, and its path in the server's directory.
pub(crate) type EachPart<'a, E> = &'a mut dyn FnMut(CopiedAs, &Path, &Path) -> Result<(), E>;

/// Calls `each` for everything in `dir` that belongs in a copy, directories first.
pub(crate) fn each_part<E: From<IoError>>(dir: &StateDir, each: EachPart<'_, E>) -> Result<(), E> {
    each(CopiedAs::Directory, dir.path(), Path::new(""))?;
    for name in [LOG_FILE, STABLE_FILE] {
        each(CopiedAs::Database, &dir.path().join(name), Path::new(name))?;
    }
    let mark = dir.path().join(SALVAGE_FILE);
    if mark.is_file() {
        each(CopiedAs::File, &mark, Path::new(SALVAGE_FILE))?;
    }
    match dir.snapshots_path() {
        snapshots if snapshots.is_dir() => each_in(&snapshots, Path::new(SNAPSHOTS_DIR), each),
        _ => Ok(()),
    }
}

fn each_in<E: From<IoError>>(
    directory: &Path,
    path: &Path,
    each: EachPart<'_, E>,
) -> Result<(), E> {
    each(CopiedAs::Directory, directory, path)?;
    let entries = fs::read_dir(directory).and_then(Iterator::collect);
    let mut entries: Vec<DirEntry> = entries.map_err(IoError::when("reading", directory))?;
    entries.sort_by_key(DirEntry::file_name);
    for entry in entries {
        let (from, path) = (entry.path(), path.join(entry.file_name()));
        if Part::of(&path) == Part::LostFound {
            continue;
        }
        let kind = entry
            .file_type()
            .map_err(IoError::when("inspecting", &from))?;
        match kind {
            kind if kind.is_dir() => each_in(&from, &path, each)?,
            kind if kind.is_file() => each(CopiedAs::File, &from, &path)?,
            _ => each(CopiedAs::Other, &from, &path)?,
        }
    }
    Ok(())
}

/// Copies a server's state to the new directory `to`, with modes as this process makes them. A database that is missing or
/// isn't a regular file is left out: verification reports it.
#[cfg(feature = "gate")]
pub(crate) fn copy_state(from: &StateDir, to: &Path) -> Result<(), IoError> {
    each_part(from, &mut |part, from, path| {
        // Joining an empty path would add a slash.
        let to: PathBuf = to.components().chain(path.components()).collect();
        match part {
            CopiedAs::Directory => fs::create_dir(&to).map_err(IoError::when("creating", &to)),
            CopiedAs::Database | CopiedAs::File => copy_file(from, &to),
            CopiedAs::Other => Ok(()),
        }
    })
}

#[cfg(feature = "gate")]
fn copy_file(from: &Path, to: &Path) -> Result<(), IoError> {
    match fs::metadata(from) {
        Ok(metadata) if metadata.is_file() => fs::copy(from, to)
            .map(drop)
            .map_err(IoError::when("copying", from)),
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(IoError::when("copying", from)(error)),
    }
}

#[cfg(all(test, feature = "gate"))]
mod tests {
    use super::*;

    #[test]
    fn a_copy_has_what_raft_reads_and_nothing_else() {
        let temp = tempfile::tempdir().unwrap();
        let (from, to) = (
            StateDir::new(temp.path().join("a")),
            StateDir::new(temp.path().join("b")),
        );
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
