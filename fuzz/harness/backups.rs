//! Backups that are not what was written, and what becomes of state when they are restored.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use op_conductor_init::backup::{self, Form, Manifest};
use op_conductor_init::bolt::Reader;
use op_conductor_init::cluster::{ClusterSpec, SpecText};
use op_conductor_init::durable::Root;
use op_conductor_init::generate::{self, WriteOptions};
use op_conductor_init::plan::Plan;
use op_conductor_init::report::explain;
use op_conductor_init::restore::{self, GUARDS, Rename, RestoreOptions};
use ring::digest::{SHA256, digest};
use serde_json::Value;

use super::database::Database;
use super::recipe::Recipe;
use super::servers::{self, Files};
use super::{LOCK_TIMEOUT, entries, in_directory, json};

const MANIFEST: &str = "manifest.json";
const SUMS: &str = "SHA256SUMS";

/// The state of a new cluster of two, with a head.
pub(crate) static STATE: LazyLock<Files> = LazyLock::new(|| {
    let directory = tempfile::tempdir().unwrap();
    let spec = ClusterSpec::parse(&SpecText::new("a:1,b:1", "a,b", "a")).unwrap();
    let plan = Plan::new(&spec).with_payload(entries::BLOCKS[0]);
    let root = Root::open(directory.path(), None, LOCK_TIMEOUT).unwrap();
    let options = WriteOptions {
        page_size: 1024,
        ..WriteOptions::default()
    };
    generate::write(&plan, root, &options).unwrap();
    let mut files = servers::read(directory.path());
    files.retain(|path, _| !path.starts_with('.') && !path.ends_with('/'));
    for (_, bytes) in files.iter_mut().filter(|(path, _)| path.ends_with(".db")) {
        let meta = Reader::open(&bytes[..]).unwrap().meta();
        // Without the pages that were never used.
        bytes.truncate(usize::try_from(meta.high_water.0 * u64::from(meta.page_size)).unwrap());
    }
    files
});

/// A backup of it, and its manifest.
static BACKUP: LazyLock<(Files, Value)> = LazyLock::new(|| {
    let directory = tempfile::tempdir().unwrap();
    let (state, backups) = (
        directory.path().join("state"),
        directory.path().join("backups"),
    );
    servers::write(&state, &STATE);
    let made = backup::backup(&state, &backups, Form::Directory, LOCK_TIMEOUT, &()).unwrap();
    let mut files = servers::read(&made.path);
    files.retain(|path, _| !path.ends_with('/'));
    let mut manifest: Value = serde_json::from_slice(&files.remove(MANIFEST).unwrap()).unwrap();
    // The same in every run.
    manifest["created"] = "2026-01-31T23:59:59Z".into();
    manifest["source"] = "/state".into();
    files.remove(SUMS);
    (files, manifest)
});

fn sha256(bytes: &[u8]) -> String {
    digest(&SHA256, bytes)
        .as_ref()
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// Decodes a manifest; what was decoded is the same after it was encoded, and no path leads out of
/// the backup.
pub fn manifest(input: &[u8]) {
    let made = Recipe::of(input).map(|mut recipe| json::bent(&BACKUP.1, &mut recipe));
    let manifest = match Manifest::decode(made.as_deref().unwrap_or(input)) {
        Ok(manifest) => manifest,
        Err(error) => return assert!(!error.to_string().is_empty()),
    };
    let _ = manifest.total_size();
    let paths = manifest
        .files
        .iter()
        .map(|it| &it.path)
        .chain(manifest.directories.iter().map(|it| &it.path));
    for path in paths {
        assert!(
            !path.starts_with('/') && !path.split('/').any(|name| matches!(name, "" | "." | "..")),
            "{path:?}"
        );
    }
    let again = Manifest::decode(&manifest.encode()).unwrap();
    // Version 1 is written as it is, with the members of version 2.
    assert_eq!(again, manifest);
}

/// The files of a backup in which something was changed; the sums are mended, or are those from
/// before.
fn bent_backup(recipe: &mut Recipe<'_>) -> Files {
    let (mut files, mut manifest) = BACKUP.clone();
    for _ in 0..recipe.below(3) {
        let path = files.keys().nth(recipe.below(files.len())).unwrap().clone();
        match recipe.below(5) {
            0 => drop(files.remove(&path)),
            1 => drop(files.insert(path + "x", recipe.bytes().to_vec())),
            2 => entries::bend(files.get_mut(&path).unwrap(), recipe),
            _ => {
                let mut database = Database::from_file(files[&path].clone(), 1024);
                database.bend(recipe);
                files.insert(path, database.file);
            }
        }
        if files.is_empty() {
            break;
        }
    }
    if recipe.one_in(2) {
        // As if that had been backed up.
        for file in manifest["files"].as_array_mut().unwrap() {
            if let Some(bytes) = files.get(file["path"].as_str().unwrap()) {
                (file["sha256"], file["size"]) = (sha256(bytes).into(), bytes.len().into());
            }
        }
    }
    let text = json::bent(&manifest, recipe);
    let sum = |(path, bytes): (&str, &[u8])| format!("{}  {path}\n", sha256(bytes));
    let mut sums: String = files
        .iter()
        .map(|(path, bytes)| sum((path, bytes)))
        .collect();
    sums += &sum((MANIFEST, &text));
    if !recipe.one_in(8) {
        files.insert(SUMS.to_owned(), sums.into_bytes());
    }
    files.insert(MANIFEST.to_owned(), text);
    files
}

/// An archive of a backup, with entries that this tool would not make.
fn archive(files: &Files, recipe: &mut Recipe<'_>) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    let first = [MANIFEST, SUMS];
    let rest = files
        .keys()
        .map(String::as_str)
        .filter(|path| !first.contains(path));
    for path in first.into_iter().chain(rest) {
        let Some(bytes) = files.get(path) else {
            continue;
        };
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o600);
        let is_odd = recipe.one_in(16);
        if is_odd {
            header.set_entry_type(tar::EntryType::new(recipe.one_of(b"0125LKxgSV7")));
            header.set_size(recipe.instead_of(bytes.len() as u64) & 0xff_ffff_ffff);
        }
        let top = if is_odd && recipe.one_in(2) {
            "../other"
        } else {
            "backup"
        };
        let name = format!("{top}/{path}");
        header.as_old_mut().name[..name.len().min(100)]
            .copy_from_slice(&name.as_bytes()[..name.len().min(100)]);
        header.set_cksum();
        tar.append(&header, &bytes[..]).unwrap();
    }
    let mut bytes = tar.into_inner().unwrap();
    if recipe.one_in(8) {
        entries::bend(&mut bytes, recipe);
    }
    let mut packed = zstd::encode_all(&bytes[..], 1).unwrap();
    if recipe.one_in(8) {
        entries::bend(&mut packed, recipe);
    }
    packed
}

/// Writes a backup in one of its forms; returns its name in `directory`.
fn write_backup(directory: &Path, recipe: &mut Recipe<'_>) -> &'static str {
    let files = bent_backup(recipe);
    if recipe.one_in(4) {
        let name = "raft-backup-20260131-235959.tar.zst";
        fs::write(directory.join(name), archive(&files, recipe)).unwrap();
        name
    } else {
        let name = "raft-backup-20260131-235959";
        servers::write(&directory.join(name), &files);
        name
    }
}

/// Verifies a backup, or what claims to be an archive of one, and lists it.
pub fn backups(input: &[u8]) {
    in_directory(|directory| {
        let name = match Recipe::of(input) {
            Some(mut recipe) => write_backup(directory, &mut recipe),
            None => {
                let name = "raft-backup-20260131-235959.tar.zst";
                let packed = zstd::encode_all(input, 1).unwrap();
                fs::File::create(directory.join(name))
                    .unwrap()
                    .write_all(&packed)
                    .unwrap();
                name
            }
        };
        assert_eq!(backup::list(directory).unwrap().len(), 1);
        match backup::verify(&directory.join(name), None, &()) {
            Ok(verified) => {
                assert!(
                    verified
                        .report
                        .findings
                        .iter()
                        .all(|finding| explain::find(finding.id).is_some())
                );
            }
            Err(error) => assert!(!error.to_string().is_empty()),
        }
    });
}

/// Prepares a restore, which changes nothing; then perhaps does it.
pub fn restore(input: &[u8]) {
    let Some(mut recipe) = Recipe::of(input) else {
        return;
    };
    let recipe = &mut recipe;
    in_directory(|directory| {
        let backup = directory.join(write_backup(directory, recipe));
        let state = directory.join("state");
        fs::create_dir(&state).unwrap();
        match recipe.below(4) {
            0 => servers::write(&state, &STATE),
            1 => {}
            _ => servers::write(&state, &servers::cluster(recipe)),
        }
        let all = GUARDS.map(str::to_owned);
        let renamed = |old: &str, new: &str| vec![(old.to_owned(), new.to_owned())];
        let rename = match recipe.below(8) {
            6 => Rename {
                servers: renamed("a", "new"),
                addresses: Vec::new(),
            },
            7 => Rename {
                servers: Vec::new(),
                addresses: renamed("a:1", "new:1"),
            },
            _ => Rename::default(),
        };
        let mut options = RestoreOptions::new(&backup, &state);
        options.lock_timeout = Duration::from_secs(10);
        options.node = recipe.one_of(&[None, None, Some("a"), Some("c")]);
        options.allow = recipe.one_of(&[&[][..], &all]);
        options.rename = &rename;
        let before = servers::read(directory);
        let prepared = restore::prepare(&options, &());
        match prepared {
            Ok(prepared) if recipe.one_in(4) => {
                let is_refused = !prepared.plan.refused_by.is_empty();
                let (_, committed) = prepared.commit();
                if is_refused {
                    assert!(committed.unwrap().is_none() && servers::read(directory) == before);
                }
            }
            Ok(prepared) => {
                assert!(
                    prepared
                        .plan
                        .findings
                        .iter()
                        .all(|finding| explain::find(finding.id).is_some())
                );
                drop(prepared);
                assert!(
                    servers::read(directory) == before,
                    "a restore that isn't done changes nothing"
                );
            }
            Err(error) => {
                assert!(!error.to_string().is_empty());
                assert!(
                    servers::read(directory) == before,
                    "a restore that fails changes nothing"
                );
            }
        }
    });
}
