//! Relations between paths: the parent directory, and containment.

use std::io;
use std::path::{Component, Path};

use super::IoError;
use super::directory::{Directory, FileId};

/// Returns the directory that contains `path`. That is `.` for a bare name, and `/` for `/`.
pub(crate) fn parent(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        None if path.has_root() => path,
        _ => Path::new("."),
    }
}

/// Returns whether `path` is one of `directories` or lies inside one of them.
///
/// Directories are compared by device and inode, so symbolic links, `..` and bind mounts cannot
/// hide the relation. The last components of `path` need not exist. Those of `directories` that
/// do not exist are ignored, and so are those below a directory that this user cannot enter.
pub(crate) fn is_within<'a>(
    path: &Path,
    directories: impl IntoIterator<Item = &'a Path>,
) -> Result<bool, IoError> {
    let inspect_error = IoError::context("inspecting", path);
    let existing = open_deepest_existing(path).map_err(&inspect_error)?;
    let mut ids = Vec::new();
    for directory in directories {
        // This needs no permission on the directory itself.
        match directory.metadata() {
            Ok(metadata) => ids.push(FileId::from(&metadata)),
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound
                        | io::ErrorKind::NotADirectory
                        | io::ErrorKind::PermissionDenied
                ) => {}
            Err(error) => return Err(IoError::new("inspecting", directory, error)),
        }
    }
    existing.is_within(&ids).map_err(inspect_error)
}

/// Opens `path` if it is a directory, and otherwise the deepest existing directory above it.
fn open_deepest_existing(path: &Path) -> io::Result<Directory> {
    // An absolute path must not need the working directory, which this user may be unable to enter.
    let start = if path.has_root() { "/" } else { "." };
    let mut current = Directory::open_for_traversal(Path::new(start))?;
    // The number of components below `current` that do not exist yet. A `..` cancels one of them.
    let mut missing_depth = 0_u32;
    for component in path.components() {
        match component {
            Component::RootDir | Component::CurDir => {}
            Component::Normal(_) if missing_depth > 0 => missing_depth += 1,
            Component::ParentDir if missing_depth > 0 => missing_depth -= 1,
            component => match current.traverse(component) {
                Ok(next) => current = next,
                Err(error) if error.kind() == io::ErrorKind::NotFound => missing_depth += 1,
                // The component is a file, so the result is the directory that contains it.
                Err(error) if error.kind() == io::ErrorKind::NotADirectory => break,
                Err(error) => return Err(error.into()),
            },
        }
    }
    Ok(current)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn every_path_has_a_parent() {
        let parents = ["a/b", "/a", "a", "", "/"].map(|path| parent(Path::new(path)));
        assert_eq!(parents, ["a", "/", ".", ".", "/"].map(Path::new));
    }

    #[test]
    fn is_within_resolves_links_dots_and_missing_components() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        std::fs::create_dir_all(root.join("a/b")).unwrap();
        symlink(root.join("a/b"), root.join("link")).unwrap();

        for (inner, outer, expected) in [
            ("a", "a", true),
            ("a/b/new/x", "a", true),
            ("link", "a", true),
            ("c/../a/b", "a", true),
            ("c/d/../../a/b", "a", true),
            ("a", "a/b", false),
            ("c", "a", false),
            ("ab", "a", false),
            // This `a` is a different directory, which does not exist yet.
            ("c/a", "a", false),
            ("a/b/../b", "a/b", true),
            ("a/b/..", "a/b", false),
            ("a/..", "a", false),
        ] {
            let actual = is_within(&root.join(inner), [root.join(outer).as_path()]).unwrap();
            assert_eq!(actual, expected, "{inner} within {outer}");
        }

        symlink("loop", root.join("loop")).unwrap();
        let result = is_within(&root.join("loop/x"), [root.join("a").as_path()]);
        assert!(result.is_err(), "a link loop cannot be resolved");
        let error = is_within(&root.join("a"), [root.join("loop").as_path()]).unwrap_err();
        assert_eq!(error.path, root.join("loop"));
    }
}
