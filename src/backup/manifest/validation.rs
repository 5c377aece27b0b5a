//! The rules that a decoded manifest must satisfy.
//!
//! A manifest is untrusted input, and `restore` creates the paths that it lists. Above all, no path
//! may escape from the directories of the listed servers.

use std::collections::HashSet;

use super::{DirectoryEntry, FileEntry, Manifest, ManifestError};
use crate::state::CLUSTER_FILE;

/// Returns the first rule that `manifest` violates.
pub(super) fn validate(manifest: &Manifest) -> Result<(), ManifestError> {
    let server_ids: HashSet<&str> = manifest.nodes.iter().map(|node| node.id.as_str()).collect();
    if server_ids.len() != manifest.nodes.len() {
        return Err(ManifestError::Twice);
    }
    for directory in &manifest.directories {
        validate_owner(&directory.path, directory.uid, directory.gid)?;
    }
    for file in &manifest.files {
        validate_owner(&file.path, file.uid, file.gid)?;
    }

    let directory_paths = validate_directories(&manifest.directories, &server_ids)?;
    validate_files(&manifest.files, &directory_paths, &server_ids)?;

    for node in &manifest.nodes {
        if !directory_paths.contains(node.id.as_str()) {
            return Err(ManifestError::NoDirectory {
                id: node.id.clone(),
            });
        }
    }
    if manifest.nodes.is_empty() {
        return Err(ManifestError::NoServer);
    }
    Ok(())
}

/// Rejects the id `u32::MAX`, which chown(2) interprets as "do not change".
fn validate_owner(path: &str, uid: u32, gid: u32) -> Result<(), ManifestError> {
    if uid == u32::MAX || gid == u32::MAX {
        return Err(ManifestError::Owner {
            path: path.to_owned(),
        });
    }
    Ok(())
}

/// Checks that each directory is unique, and is a server's directory or follows its parent in the
/// list. Returns the paths of all directories.
fn validate_directories<'a>(
    directories: &'a [DirectoryEntry],
    server_ids: &HashSet<&str>,
) -> Result<HashSet<&'a str>, ManifestError> {
    let mut paths = HashSet::new();
    for DirectoryEntry { path, .. } in directories {
        if !server_ids.contains(path.as_str()) && !has_listed_parent(path, &paths, server_ids) {
            return Err(ManifestError::Directory { path: path.clone() });
        }
        if !is_normal_path(path) || !paths.insert(path.as_str()) {
            return Err(ManifestError::Path { path: path.clone() });
        }
    }
    Ok(paths)
}

/// Checks that each file is unique, has a well-formed checksum, and is in a listed directory. Only
/// `cluster.json` may be at the top level.
fn validate_files(
    files: &[FileEntry],
    directory_paths: &HashSet<&str>,
    server_ids: &HashSet<&str>,
) -> Result<(), ManifestError> {
    let mut paths = HashSet::new();
    for FileEntry { path, sha256, .. } in files {
        if path != CLUSTER_FILE && !has_listed_parent(path, directory_paths, server_ids) {
            return Err(ManifestError::File { path: path.clone() });
        }
        if !is_normal_path(path)
            || directory_paths.contains(path.as_str())
            || !paths.insert(path.as_str())
        {
            return Err(ManifestError::Path { path: path.clone() });
        }
        if !is_sha256_hex(sha256) {
            return Err(ManifestError::Hash {
                path: path.clone(),
                found: sha256.clone(),
            });
        }
    }
    Ok(())
}

/// Returns whether `path` starts with a server id, and its parent is among `directory_paths`.
fn has_listed_parent(
    path: &str,
    directory_paths: &HashSet<&str>,
    server_ids: &HashSet<&str>,
) -> bool {
    let Some((parent, _name)) = path.rsplit_once('/') else {
        return false;
    };
    let first_component = path.split('/').next().unwrap_or_default();
    server_ids.contains(first_component) && directory_paths.contains(parent)
}

/// Returns whether `path` is relative and has no NUL byte and no empty, `.` or `..` component.
fn is_normal_path(path: &str) -> bool {
    !path.contains('\0')
        && path
            .split('/')
            .all(|component| !matches!(component, "" | "." | ".."))
}

fn is_sha256_hex(text: &str) -> bool {
    text.len() == 64
        && text
            .bytes()
            .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normal_path_consists_only_of_names() {
        for path in ["a", "a/raft-log.db", "a/..b/.c"] {
            assert!(is_normal_path(path), "{path:?}");
        }
        for path in [
            "", "/a", "a/", "a//b", "./a", "a/.", "a/./b", "..", "a/../b", "a\0",
        ] {
            assert!(!is_normal_path(path), "{path:?}");
        }
    }
}
