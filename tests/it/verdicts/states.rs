//! The damaged and sound states and backups on which the commands are compared.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use op_conductor_init::raft::LogType;
use op_conductor_init::state::dir::LOG_FILE;
use tempfile::TempDir;

use crate::backup::update_checksums;
use crate::common::bolt_corruption::{BoltFile, CORRUPTION_CASES, sample_store_with};
use crate::common::state::put_store_value;
use crate::common::temp_dir;
use crate::fixtures::cluster::{Cluster, block_chain, identical_servers, patched};
use crate::fixtures::command_line::file_names;
use crate::fixtures::hard_fork::{FIXED_LEN_OFFSET, TRANSACTIONS_OFFSET};
use crate::fixtures::stores::{encoded_entry, stable_store, write_stores};
use crate::verify::findings::catalog::CASES;
use crate::verify::findings::fixture::GeneratedCluster;

/// A storage directory. If only one server is damaged, that is the server `a`.
pub(super) struct State {
    pub(super) name: &'static str,
    pub(super) dir: TempDir,
}

pub(super) fn common_states() -> Vec<State> {
    let without_server = temp_dir();
    fs::create_dir(without_server.path().join(".op-conductor-init-x")).unwrap();

    // The server has entries of a term in which it has not voted.
    let bootstrapped = Cluster::new();
    bootstrapped.server("a", 2, &["a"], &block_chain(2));
    put_store_value(
        &bootstrapped.path().join("a/raft-stable.db"),
        b"conf",
        b"LastVoteTerm",
        &1_u64.to_be_bytes(),
    );

    let states = [
        ("unused", GeneratedCluster::new().0),
        ("used", identical_servers(&block_chain(3)).0),
        ("changed block", with_zeros_in_block(1, 100)),
        (
            "damaged fixed length",
            with_zeros_in_block(3, FIXED_LEN_OFFSET),
        ),
        (
            "damaged list offset",
            with_zeros_in_block(1, TRANSACTIONS_OFFSET),
        ),
        ("bootstrapped alone", bootstrapped.0),
        ("only a staging directory", without_server),
    ];
    states.map(|(name, dir)| State { name, dir }).into()
}

/// Adds a state for each finding of `verify` that needs no flag, and for each kind of corrupt page.
pub(super) fn all_states() -> Vec<State> {
    let mut states = common_states();
    for (name, flags, change) in CASES {
        if flags.is_empty() {
            let cluster = GeneratedCluster::new();
            change(&cluster);
            states.push(State {
                name,
                dir: cluster.0,
            });
        }
    }

    let sample = sample_store_with(command_of_len);
    for (name, _, corrupt) in CORRUPTION_CASES {
        let mut log = BoltFile(sample.clone());
        corrupt(&mut log);
        let dir = temp_dir();
        fs::create_dir(dir.path().join("a")).unwrap();
        write_stores(&dir.path().join("a"), &log.0, &stable_store());
        states.push(State { name, dir });
    }
    states
}

/// Returns a command entry whose encoding has `len` bytes.
fn command_of_len(index: u64, len: usize) -> Vec<u8> {
    let overhead = encoded_entry(index, 1, LogType::Command, &vec![7; len]).len() - len;
    encoded_entry(index, 1, LogType::Command, &vec![7; len - overhead])
}

/// Returns servers with four blocks, of which the one at `position` has zeros at `offset`.
fn with_zeros_in_block(position: usize, offset: usize) -> TempDir {
    let mut entries = block_chain(3);
    let (_, (_, block)) = &mut entries[position];
    *block = patched(block, offset, &[0; 4]);
    identical_servers(&entries).0
}

/// The name of a change to a backup, whether the backup is valid afterwards, and the change.
type BackupDamage = (&'static str, bool, fn(&Path));

pub(super) const BACKUP_DAMAGE: &[BackupDamage] = &[
    ("none", true, |_| {}),
    ("added notes", true, |backup| {
        fs::write(backup.join("notes.txt"), "x").unwrap();
    }),
    ("no checksum list", true, |backup| {
        fs::remove_file(backup.join("SHA256SUMS")).unwrap();
    }),
    ("missing server", false, |backup| {
        fs::remove_dir_all(backup.join("c")).unwrap();
    }),
    ("missing manifest", false, |backup| {
        fs::remove_file(backup.join("manifest.json")).unwrap();
    }),
    ("truncated manifest", false, |backup| {
        fs::write(backup.join("manifest.json"), "{").unwrap();
    }),
    ("changed unused byte", false, |backup| {
        let log = backup.join("a").join(LOG_FILE);
        fs::write(&log, patched(&fs::read(&log).unwrap(), 2000, b"x")).unwrap();
    }),
    ("edited manifest", false, change_term_in_manifest),
    ("edited manifest and checksums", false, |backup| {
        change_term_in_manifest(backup);
        update_checksums(backup);
    }),
];

fn change_term_in_manifest(backup: &Path) {
    let path = backup.join("manifest.json");
    let text = fs::read_to_string(&path).unwrap();
    fs::write(
        path,
        text.replace("\"current_term\": ", "\"current_term\": 9"),
    )
    .unwrap();
}

/// Packs the directory `backup` as it is, into a new archive in `directory`.
pub(super) fn pack(backup: &Path, directory: &Path) -> PathBuf {
    fs::create_dir(directory).unwrap();
    let top = Path::new(backup.file_name().unwrap());
    let archive = directory.join(top).with_extension("tar.zst");
    let encoder = zstd::Encoder::new(File::create(&archive).unwrap(), 1).unwrap();
    let mut builder = tar::Builder::new(encoder.auto_finish());
    builder.sparse(false);

    let mut names = file_names(backup);
    names.sort_by_key(|name| name != "manifest.json" && name != "SHA256SUMS");
    for name in names {
        let source = backup.join(&name);
        if source.is_dir() {
            builder.append_dir_all(top.join(name), source).unwrap();
        } else {
            builder
                .append_path_with_name(source, top.join(name))
                .unwrap();
        }
    }
    archive
}
