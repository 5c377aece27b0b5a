//! Removing what a replacement kept: the files of servers' states and nothing else.

use std::path::{Path, PathBuf};

use rustix::fs::FileType;

use super::path_kind::Part;
use crate::cluster::CLUSTER_FILE;
use crate::durable::{self, Directory, IoError, RECORD_FILE};

/// Removes what a replacement kept in the directory `replaced`: the files that raft and this tool
/// make, and directories that are empty then. Other files, symbolic links, and what is mounted in
/// there stay: their paths are returned.
pub fn discard(replaced: &Path) -> Result<Vec<PathBuf>, durable::Error> {
    let removing = IoError::when("removing", replaced);
    let (Some(above), Some(name)) = (replaced.parent(), replaced.file_name()) else {
        return Err(removing(std::io::ErrorKind::InvalidInput.into()).into());
    };
    let above = Directory::open(above).map_err(&removing)?;
    let mut kept = Vec::new();
    let directory = above.child(name)?;
    walk(&directory, Path::new(""), true, &mut kept)?;
    if directory.is_empty()? {
        above.remove_dir(name)?;
    }
    Ok(kept)
}

/// Files that a replacement moved to the directory `replaced` though raft and this tool don't make
/// them: those that [`discard`] would keep.
pub(crate) fn not_rafts(replaced: &Path) -> Result<Vec<PathBuf>, durable::Error> {
    let mut found = Vec::new();
    let directory = Directory::open(replaced).map_err(IoError::when("reading", replaced))?;
    walk(&directory, Path::new(""), false, &mut found)?;
    Ok(found)
}

/// Collects in `kept` what is no part of a server's state, and `removes` the rest. `inside` is the
/// path of `directory` in what was replaced.
fn walk(
    directory: &Directory,
    inside: &Path,
    removes: bool,
    kept: &mut Vec<PathBuf>,
) -> Result<(), durable::Error> {
    for (name, kind) in directory.entries()? {
        let path = inside.join(&name);
        let part = part_of(&path);
        let is_file =
            part.is_file() || path == Path::new(CLUSTER_FILE) || path == Path::new(RECORD_FILE);
        let is_ours = match kind {
            FileType::RegularFile => is_file,
            FileType::Directory => part.is_directory(),
            _ => false,
        };
        if !is_ours || directory.is_mount_point(&name).unwrap_or(true) {
            kept.push(directory.path().join(&name));
        } else if kind == FileType::Directory {
            let child = directory.child(&name)?;
            walk(&child, &path, removes, kept)?;
            if removes && child.is_empty()? {
                directory.remove_dir(&name)?;
            }
        } else if removes {
            directory.remove_file(&name)?;
        }
    }
    Ok(())
}

/// A replacement keeps servers' directories, or what was in one.
fn part_of(path: &Path) -> Part {
    match Part::of(path) {
        Part::Foreign => Part::of(path.iter().skip(1).collect::<PathBuf>()),
        part => part,
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn only_rafts_own_files_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let replaced = dir.path().join(".replaced-1");
        let write = |path: &str| {
            let path = replaced.join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "x").unwrap();
        };
        for path in [
            "a/raft-log.db",
            "a/raft-stable.db",
            "a/snapshots/1-2-3/meta.json",
            "a/snapshots/1-2-3/state.bin",
            "a/salvage.json",
        ] {
            write(path);
        }
        write("cluster.json");
        assert_eq!(discard(&replaced).unwrap(), [""; 0].map(PathBuf::from));
        assert!(!replaced.exists(), "a directory that is empty goes too");
        let others = [
            "a/jwt.hex",
            "a/keys/raft-log.db",
            "a/snapshots/1-2-3/note",
            "notes",
        ];
        others.iter().for_each(|path| write(path));
        write("a/raft-log.db");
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
