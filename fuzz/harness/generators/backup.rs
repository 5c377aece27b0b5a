//! Generates corrupt backups, as directories and as archives.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use op_conductor_init::backup::{self, BackupFormat};
use ring::digest::{SHA256, digest};
use serde_json::Value;

use super::database::{Database, SMALL_PAGE_SIZE};
use super::json::mutated_json;
use super::state::VALID_STATE;
use crate::harness::LOCK_TIMEOUT;
use crate::harness::files::{Files, read_files, write_files};
use crate::harness::recipe::Recipe;

const MANIFEST_FILE: &str = "manifest.json";
const CHECKSUMS_FILE: &str = "SHA256SUMS";
const DIRECTORY_NAME: &str = "raft-backup-20260131-235959";
pub(crate) const ARCHIVE_NAME: &str = "raft-backup-20260131-235959.tar.zst";

/// A backup in memory.
#[derive(Clone)]
pub(crate) struct Backup {
    /// All files except the manifest and the checksums.
    files: Files,
    pub(crate) manifest: Value,
}

/// A valid backup of [`VALID_STATE`].
pub(crate) static VALID_BACKUP: LazyLock<Backup> = LazyLock::new(|| {
    let directory = tempfile::tempdir().unwrap();
    let state_dir = directory.path().join("state");
    let backup_dir = directory.path().join("backups");
    write_files(&state_dir, &VALID_STATE);
    let created = backup::backup(
        &state_dir,
        &backup_dir,
        BackupFormat::Directory,
        LOCK_TIMEOUT,
        &(),
    )
    .unwrap();

    let mut files = read_files(&created.path);
    files.retain(|path, _| !path.ends_with('/') && path != CHECKSUMS_FILE);
    let mut manifest: Value =
        serde_json::from_slice(&files.remove(MANIFEST_FILE).unwrap()).unwrap();
    // Fixed values make a recipe produce the same backup in every run.
    manifest["created"] = "2026-01-31T23:59:59Z".into();
    manifest["source"] = "/state".into();
    Backup { files, manifest }
});

/// Writes a possibly corrupt backup into `directory`, as a directory or an archive, and returns its
/// path.
pub(crate) fn write_backup(directory: &Path, recipe: &mut Recipe<'_>) -> PathBuf {
    let files = generate_backup_files(recipe);
    if recipe.one_in(4) {
        let path = directory.join(ARCHIVE_NAME);
        fs::write(&path, generate_archive(&files, recipe)).unwrap();
        path
    } else {
        let path = directory.join(DIRECTORY_NAME);
        write_files(&path, &files);
        path
    }
}

/// Returns all files of a backup whose content and manifest may be corrupt.
fn generate_backup_files(recipe: &mut Recipe<'_>) -> Files {
    let Backup {
        mut files,
        mut manifest,
    } = VALID_BACKUP.clone();
    for _ in 0..recipe.below(3) {
        corrupt_one_file(&mut files, recipe);
    }
    if recipe.one_in(2) {
        // Now the backup looks as if the state had been corrupt before it was copied.
        update_manifest(&mut manifest, &files);
    }
    let manifest = mutated_json(&manifest, recipe);

    let mut checksums = String::new();
    for (path, bytes) in &files {
        checksums += &format!("{}  {path}\n", sha256_hex(bytes));
    }
    checksums += &format!("{}  {MANIFEST_FILE}\n", sha256_hex(&manifest));
    if !recipe.one_in(8) {
        files.insert(CHECKSUMS_FILE.to_owned(), checksums.into_bytes());
    }
    files.insert(MANIFEST_FILE.to_owned(), manifest);
    files
}

/// Chooses a file, and removes it, adds a stray file beside it, or corrupts its content.
fn corrupt_one_file(files: &mut Files, recipe: &mut Recipe<'_>) {
    let path = files.keys().nth(recipe.below(files.len())).unwrap().clone();
    match recipe.below(5) {
        0 => {
            files.remove(&path);
        }
        1 => {
            files.insert(path + "x", recipe.bytes().to_vec());
        }
        2 => recipe.mutate_bytes(files.get_mut(&path).unwrap()),
        _ => {
            let mut database = Database::from_file(files[&path].clone(), SMALL_PAGE_SIZE);
            database.corrupt(recipe);
            files.insert(path, database.file);
        }
    }
}

/// Sets the sizes and hashes in `manifest` to those of `files`.
fn update_manifest(manifest: &mut Value, files: &Files) {
    for record in manifest["files"].as_array_mut().unwrap() {
        if let Some(bytes) = files.get(record["path"].as_str().unwrap()) {
            record["sha256"] = sha256_hex(bytes).into();
            record["size"] = bytes.len().into();
        }
    }
}

fn sha256_hex(bytes: &[u8]) -> String {
    digest(&SHA256, bytes)
        .as_ref()
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// Packs `files` into a compressed tar archive, whose headers, tar stream or compressed stream may
/// be corrupt.
fn generate_archive(files: &Files, recipe: &mut Recipe<'_>) -> Vec<u8> {
    // As in a real archive, the manifest and the checksums come first.
    let mut entries: Vec<_> = files.iter().collect();
    entries.sort_by_key(|(path, _)| (*path != MANIFEST_FILE, *path != CHECKSUMS_FILE));

    let mut builder = tar::Builder::new(Vec::new());
    for (path, bytes) in entries {
        let header = generate_tar_header(path, bytes.len() as u64, recipe);
        builder.append(&header, bytes.as_slice()).unwrap();
    }
    let mut tar = builder.into_inner().unwrap();
    if recipe.one_in(8) {
        recipe.mutate_bytes(&mut tar);
    }

    let mut compressed = zstd::encode_all(tar.as_slice(), 1).unwrap();
    if recipe.one_in(8) {
        recipe.mutate_bytes(&mut compressed);
    }
    compressed
}

/// Returns the tar header of a file. Occasionally it has a wrong type and size, or a path outside
/// the backup.
fn generate_tar_header(path: &str, size: u64, recipe: &mut Recipe<'_>) -> tar::Header {
    /// The type flags of files, links, directories, extension headers and special entries.
    const ENTRY_TYPES: &[u8] = b"0125LKxgSV7";

    let mut header = tar::Header::new_gnu();
    header.set_size(size);
    header.set_mode(0o600);
    let mut parent = "backup";
    if recipe.one_in(16) {
        header.set_entry_type(tar::EntryType::new(recipe.one_of(ENTRY_TYPES)));
        header.set_size(recipe.mutate_number(size) & 0xff_ffff_ffff);
        if recipe.one_in(2) {
            parent = "../other";
        }
    }

    // `set_path` refuses `..`, so write the name field directly.
    let name = format!("{parent}/{path}");
    let name_field = &mut header.as_old_mut().name;
    let len = name.len().min(name_field.len());
    name_field[..len].copy_from_slice(&name.as_bytes()[..len]);
    header.set_cksum();
    header
}
