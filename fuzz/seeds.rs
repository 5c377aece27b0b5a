//! Converts server directories and payload files into seeds for the corpus.
//!
//! Usage: `cargo run --manifest-path fuzz/.package/Cargo.toml --example seeds -- PATH...`

use std::fs;
use std::path::{Path, PathBuf};

use op_conductor_init::bolt::Reader;
use op_conductor_init::raft::{Index, LogType};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::state::entries::Entries;

/// Only the entries below this index become seeds, because later ones add no new forms.
const MAX_SEED_INDEX: u64 = 20;

fn main() {
    for (number, path) in std::env::args_os().skip(1).map(PathBuf::from).enumerate() {
        let name = format!("seed-{number}");
        if path.is_dir() {
            write_database_seeds(&name, &path);
            write_entry_seeds(&name, &path);
            write_snapshot_seeds(&name, &path);
        } else {
            write_seed("payload", &name, &fs::read(path).unwrap());
        }
    }
}

/// Adds a file to the corpus of the fuzz target `target`.
fn write_seed(target: &str, name: &str, bytes: &[u8]) {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../corpus")
        .join(target);
    fs::create_dir_all(&directory).unwrap();
    fs::write(directory.join(name), bytes).unwrap();
}

/// Reads a database without its unused pages, because the fuzzer prefers short inputs.
fn read_used_pages(path: &Path) -> Vec<u8> {
    let mut bytes = fs::read(path).unwrap();
    let meta = Reader::open(bytes.as_slice()).unwrap().meta();
    bytes.truncate(usize::try_from(meta.high_water.0 * u64::from(meta.page_size)).unwrap());
    bytes
}

/// Adds the two databases of a server to the corpus, separately and as one input for
/// `verify_directory`.
fn write_database_seeds(name: &str, server_dir: &Path) {
    let log = read_used_pages(&server_dir.join(LOG_FILE));
    let stable = read_used_pages(&server_dir.join(STABLE_FILE));
    for target in ["bolt_read", "bolt_check"] {
        write_seed(target, &format!("{name}-log"), &log);
        write_seed(target, &format!("{name}-stable"), &stable);
    }
    write_seed("verify_directory", name, &join_databases(&log, &stable));
}

/// Builds an input for `verify_directory`: the log's share of the bytes in 64ths, the log, and the
/// stable store.
fn join_databases(log: &[u8], stable: &[u8]) -> Vec<u8> {
    let log_share = (64 * log.len()).div_ceil(log.len() + stable.len());
    // The share is rounded, so pad the log with zeros until the target splits exactly at its end.
    let padded_len = (log.len()..2 * log.len())
        .find(|len| (len + stable.len()) * log_share / 64 == *len)
        .unwrap_or(2 * log.len());

    let mut input = vec![u8::try_from(log_share).unwrap()];
    input.extend(log);
    input.resize(1 + padded_len, 0);
    input.extend(stable);
    input
}

/// Adds the first log entries of a server, and all its configurations, to the corpus.
fn write_entry_seeds(name: &str, server_dir: &Path) {
    let mut entries = Entries::open(server_dir, Index(0)).unwrap();
    while let Some((index, bytes)) = entries.next_bytes().unwrap() {
        if index.0 < MAX_SEED_INDEX {
            write_seed("log_entry", &format!("{name}-{index}"), bytes);
        }
    }

    let mut entries = Entries::open(server_dir, Index(0)).unwrap();
    while let Some(log) = entries.next_log().unwrap() {
        if log.kind == LogType::Configuration {
            write_seed(
                "configuration",
                &format!("{name}-{}", log.index),
                log.data.as_deref().unwrap_or_default(),
            );
        }
    }
}

/// Adds the `meta.json` of a server's snapshots to the corpus.
fn write_snapshot_seeds(name: &str, server_dir: &Path) {
    let Ok(snapshots) = fs::read_dir(server_dir.join("snapshots")) else {
        return;
    };
    for snapshot in snapshots {
        let meta = fs::read(snapshot.unwrap().path().join("meta.json")).unwrap();
        write_seed("snapshot_meta", name, &meta);
    }
}
