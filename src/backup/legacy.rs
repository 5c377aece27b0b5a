//! Synthesizes a manifest for state that has none, so that it can be restored like a backup.
//!
//! That applies to backups of the Go version of op-conductor-init, which contain only databases,
//! and to `.replaced-*` directories.

use std::path::Path;

use jiff::Timestamp;

use super::error::{Error, NoBackup};
use super::manifest::{DirectoryEntry, FileEntry, Layout, Manifest, NodeEntry};
use super::names::{GO_TOOL_FILE, sorted_entries, time_from_name};
use crate::durable::{IoError, Presence, presence, read_file};
use crate::report::{Finding, FindingId};
use crate::state::copy::{CopiedAs, visit_state_files};
use crate::state::{CLUSTER_FILE, PathKind, StateDir};

/// The size limit of [`GO_TOOL_FILE`], which normally has a few lines.
const MAX_GO_TOOL_FILE_LEN: u64 = 1 << 20;

/// Returns a manifest for a backup of the Go tool, which copied each `*.db` file under its path in
/// the state directory.
pub(super) fn describe_go_backup(path: &Path) -> Result<Manifest, Error> {
    let metadata_path = path.join(GO_TOOL_FILE);
    let bytes = read_file(&metadata_path, MAX_GO_TOOL_FILE_LEN)?;
    let text = String::from_utf8_lossy(&bytes);
    let source = text
        .lines()
        .find_map(|line| line.strip_prefix("Source directory:"))
        .unwrap_or_default()
        .trim();

    let mut manifest = synthesize_manifest(path, Path::new(source))?;
    // A copy can lose the modification time, so that is the last resort.
    let recorded = text
        .lines()
        .find_map(|line| line.strip_prefix("Backup created:")?.trim().parse().ok());
    manifest.created = recorded
        .or_else(|| time_from_name(path.file_name()?.to_str()?))
        .or_else(|| modification_time(&metadata_path))
        .unwrap_or(Timestamp::UNIX_EPOCH);
    Ok(manifest)
}

fn modification_time(path: &Path) -> Option<Timestamp> {
    path.metadata().ok()?.modified().ok()?.try_into().ok()
}

/// Returns the warning that applies to every backup of the Go tool.
pub(super) fn go_backup_warning() -> Finding {
    let message = "the Go version of op-conductor-init created this backup, so it has no \
                   checksums and no snapshots, and may be inconsistent if the server was running";
    Finding::warning(FindingId::BackupFromGoTool, message)
        .in_file(GO_TOOL_FILE)
        .hint(
            "create a new backup with this version, because backups of the Go version can only be \
             partly verified",
        )
}

/// Returns a manifest without checksums for the state in `path`, which originally was in `source`.
/// `path` holds the files of one server, or the directories of several.
pub(super) fn synthesize_manifest(path: &Path, source: &Path) -> Result<Manifest, Error> {
    let mut manifest = Manifest::new(source, Layout::Node);
    // The files of a single server do not reveal its id, so it is taken from the original path.
    let id = source
        .file_name()
        .and_then(|name| name.to_str())
        .unwrap_or("server");
    add_server(&mut manifest, path, id)?;
    if !manifest.nodes.is_empty() {
        return Ok(manifest);
    }

    manifest.layout = Layout::Nodes;
    for (name, entry) in sorted_entries(path)? {
        let is_system_entry = matches!(
            PathKind::from_path(&name),
            PathKind::LostFound | PathKind::Hidden
        );
        if !is_system_entry && presence(&entry.path())? == Presence::Directory {
            add_server(&mut manifest, &entry.path(), &name)?;
        }
    }
    manifest
        .files
        .extend(describe_file(&path.join(CLUSTER_FILE), CLUSTER_FILE)?);
    if manifest.nodes.is_empty() {
        return Err(Error::no_backup(path, NoBackup::NoDatabase));
    }
    Ok(manifest)
}

/// Adds the server in `directory` to the manifest, if it has at least one database.
fn add_server(manifest: &mut Manifest, directory: &Path, id: &str) -> Result<(), Error> {
    let dir = StateDir::new(directory);
    if presence(&dir.log_path())? != Presence::File
        && presence(&dir.stable_path())? != Presence::File
    {
        return Ok(());
    }
    manifest.nodes.push(NodeEntry::new(id));
    visit_state_files(&dir, &mut |kind, source, relative_path| {
        let path = format!("{id}/{}", relative_path.display());
        if kind == CopiedAs::Directory {
            let metadata = source
                .metadata()
                .map_err(IoError::context("inspecting", source))?;
            manifest
                .directories
                .push(DirectoryEntry::new(path.trim_end_matches('/'), &metadata));
        }
        manifest.files.extend(describe_file(source, &path)?);
        Ok(())
    })
}

/// Returns an entry called `path`, without a checksum, if `source` is a regular file.
fn describe_file(source: &Path, path: &str) -> Result<Option<FileEntry>, IoError> {
    if presence(source)? != Presence::File {
        return Ok(None);
    }
    let metadata = source
        .metadata()
        .map_err(IoError::context("inspecting", source))?;
    Ok(Some(FileEntry::new(
        path,
        &metadata,
        metadata.len(),
        String::new(),
    )))
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::raft::{LOG_FILE, STABLE_FILE};

    #[test]
    fn one_database_is_enough_for_a_server_in_either_layout() {
        for (subdir, name) in [
            ("", LOG_FILE),
            ("", STABLE_FILE),
            ("a", LOG_FILE),
            ("a", STABLE_FILE),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let metadata_path = dir.path().join(GO_TOOL_FILE);
            fs::write(&metadata_path, "Source directory: /data/a\n").unwrap();
            let database = dir.path().join(subdir).join(name);
            fs::create_dir_all(database.parent().unwrap()).unwrap();
            fs::write(&database, "").unwrap();
            fs::set_permissions(&database, Permissions::from_mode(0o640)).unwrap();

            let manifest = describe_go_backup(dir.path()).unwrap();
            let files: Vec<_> = manifest
                .files
                .iter()
                .map(|file| (file.path.clone(), file.mode))
                .collect();
            assert_eq!(files, [(format!("a/{name}"), 0o640)]);
            assert_eq!(manifest.nodes[0].id, "a");
            assert!(
                !manifest.nodes[0].running,
                "the Go tool does not record this"
            );
            let modified = fs::metadata(&metadata_path).unwrap().modified().unwrap();
            assert_eq!(manifest.created, Timestamp::try_from(modified).unwrap());

            fs::remove_file(database).unwrap();
            let error = describe_go_backup(dir.path()).unwrap_err();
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
