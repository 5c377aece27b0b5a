//! Whether a path exists, without mistaking "cannot tell" for "no".

use std::fs;
use std::io;
use std::path::Path;

use super::error::IoError;

/// The kind of entry at a path, after symbolic links are followed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    Absent,
    Directory,
    File,
    /// A device, a socket or a named pipe.
    Other,
}

/// Returns what is at `path`.
///
/// # Errors
/// Fails if that cannot be determined. A dangling link, at `path` or above it, is such a case,
/// because its target may be on a volume that is not mounted.
pub(crate) fn presence(path: &Path) -> Result<Presence, IoError> {
    match fs::metadata(path) {
        Ok(metadata) if metadata.is_dir() => Ok(Presence::Directory),
        Ok(metadata) if metadata.is_file() => Ok(Presence::File),
        Ok(_) => Ok(Presence::Other),
        Err(error) if error.kind() == io::ErrorKind::NotFound => match find_dangling_link(path) {
            // The kind is not `NotFound`, so that no caller takes this error for absence.
            Some(link) => Err(IoError::context("following the link", link)(
                io::Error::other("its target does not exist"),
            )),
            None => Ok(Presence::Absent),
        },
        Err(error) => Err(IoError::context("reading", path)(error)),
    }
}

/// Returns the link at which the resolution of a path that was not found ends, if there is one.
fn find_dangling_link(path: &Path) -> Option<&Path> {
    // A trailing slash would make the system follow the link.
    let path = path.components().as_path();
    let deepest = path
        .ancestors()
        .find(|ancestor| ancestor.symlink_metadata().is_ok())?;
    (deepest.is_symlink() && deepest.metadata().is_err()).then_some(deepest)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn only_a_missing_entry_is_absent() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        fs::write(root.join("file"), "").unwrap();
        symlink(".", root.join("link")).unwrap();
        symlink("unmounted", root.join("dangling")).unwrap();
        symlink("loop", root.join("loop")).unwrap();

        for (name, expected) in [
            ("file", Some(Presence::File)),
            ("link", Some(Presence::Directory)),
            ("missing", Some(Presence::Absent)),
            ("link/missing/below", Some(Presence::Absent)),
            ("dangling", None),
            ("dangling/", None),
            ("dangling/below", None),
            ("loop", None),
        ] {
            assert_eq!(presence(&root.join(name)).ok(), expected, "{name}");
        }
    }
}
