//! State without a manifest that is restored as a backup is: backups of the Go tool of this name,
//! which have databases alone, and what a replacement kept.

use std::path::Path;

use super::error::{Error, NoBackup};
use super::manifest::{DirectoryEntry, FileEntry, Layout, Manifest, NodeEntry, NodeInfo};
use super::names::listing;
use crate::durable::{IoError, read_file};
use crate::report::{Finding, FindingId};
use crate::state::copy::{CopiedAs, each_part};
use crate::state::{CLUSTER_FILE, StateDir};

/// A file that the Go tool leaves in each of its backups.
pub const GO_TOOL_FILE: &str = "backup-metadata.txt";
/// Bytes of the longest one that is read: it has a few lines.
const MAX_METADATA_LEN: u64 = 1 << 20;

/// Describes a backup of the Go tool by a manifest, and what is wrong with that. The tool copied
/// each `*.db` with its path in the state directory.
pub(super) fn describe(path: &Path) -> Result<(Manifest, Vec<Finding>), Error> {
    let metadata = read_file(&path.join(GO_TOOL_FILE), MAX_METADATA_LEN)?;
    let metadata = String::from_utf8_lossy(&metadata);
    let source = metadata
        .lines()
        .find_map(|line| line.strip_prefix("Source directory:"))
        .unwrap_or_default()
        .trim();
    let mut manifest = manifest_of(path, Path::new(source))?;
    let modified = path
        .join(GO_TOOL_FILE)
        .metadata()
        .and_then(|metadata| metadata.modified());
    manifest.created = modified
        .ok()
        .and_then(|time| time.try_into().ok())
        .unwrap_or(manifest.created);
    let message = "the Go version of op-conductor-init created this backup, so it has no checksums and no snapshots, and may be inconsistent if the server was running";
    let finding = Finding::warning(FindingId::BackupFromGoTool, message)
        .in_file(GO_TOOL_FILE)
        .hint("create a new backup with this version, because backups of the Go version can only be partly verified");
    Ok((manifest, vec![finding]))
}

/// A manifest of the state in `path`, which was in `source`. Nobody noted its hashes.
pub(super) fn manifest_of(path: &Path, source: &Path) -> Result<Manifest, Error> {
    let mut manifest = Manifest::new(source, Layout::Node);
    // One server's own directory doesn't say whose it is, but where it was.
    add(
        &mut manifest,
        path,
        source
            .file_name()
            .and_then(|name| name.to_str())
            .unwrap_or("server"),
    )?;
    if manifest.nodes.is_empty() {
        manifest.layout = Layout::Nodes;
        listing(path)?
            .iter()
            .try_for_each(|(name, entry)| add(&mut manifest, &entry.path(), name))?;
        manifest
            .files
            .extend(file(&path.join(CLUSTER_FILE), CLUSTER_FILE));
    }
    match manifest.nodes.is_empty() {
        true => Err(Error::NoBackup {
            path: path.to_owned(),
            reason: NoBackup::NoDatabase,
        }),
        false => Ok(manifest),
    }
}

/// Adds the server in `directory`, if it has databases.
fn add(manifest: &mut Manifest, directory: &Path, id: &str) -> Result<(), Error> {
    let dir = StateDir::new(directory);
    if !dir.log_path().is_file() && !dir.stable_path().is_file() {
        return Ok(());
    }
    manifest.nodes.push(NodeEntry {
        id: id.to_owned(),
        running: false,
        rewritten: Vec::new(),
        info: NodeInfo::default(),
    });
    each_part(&dir, &mut |part, from, inside| {
        let path = format!("{id}/{}", inside.display());
        if part == CopiedAs::Directory {
            let like = from.metadata().map_err(IoError::when("inspecting", from))?;
            manifest
                .directories
                .push(DirectoryEntry::like(path.trim_end_matches('/'), &like));
        }
        manifest.files.extend(file(from, &path));
        Ok(())
    })
}

fn file(from: &Path, path: &str) -> Option<FileEntry> {
    let like = from.metadata().ok().filter(std::fs::Metadata::is_file)?;
    Some(FileEntry::like(path, &like, (like.len(), String::new())))
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::raft::{LOG_FILE, STABLE_FILE};

    /// Of the server's own directory, or of the one above.
    #[test]
    fn one_database_is_enough_for_a_server() {
        for (inside, name) in [
            ("", LOG_FILE),
            ("", STABLE_FILE),
            ("a", LOG_FILE),
            ("a", STABLE_FILE),
        ] {
            let dir = tempfile::tempdir().unwrap();
            fs::write(dir.path().join(GO_TOOL_FILE), "Source directory: /data/a\n").unwrap();
            let database = dir.path().join(inside).join(name);
            fs::create_dir_all(database.parent().unwrap()).unwrap();
            fs::write(&database, "").unwrap();
            fs::set_permissions(&database, Permissions::from_mode(0o640)).unwrap();
            let (manifest, _) = describe(dir.path()).unwrap();
            let files: Vec<_> = manifest
                .files
                .iter()
                .map(|it| (it.path.clone(), it.mode))
                .collect();
            assert_eq!(files, [(format!("a/{name}"), 0o640)]);
            assert_eq!(manifest.nodes[0].id, "a");
            assert!(!manifest.nodes[0].running, "nobody knows");
            let written = fs::metadata(dir.path().join(GO_TOOL_FILE))
                .unwrap()
                .modified()
                .unwrap();
            assert_eq!(
                manifest.created,
                jiff::Timestamp::try_from(written).unwrap()
            );
            fs::remove_file(database).unwrap();
            let error = describe(dir.path()).unwrap_err();
            assert!(
                matches!(
                    error,
                    Error::NoBackup {
                        reason: NoBackup::NoDatabase,
                        ..
                    }
                ),
                "{error}"
            );
        }
    }
}
