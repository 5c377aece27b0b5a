//! Deterministic log entries, identical to those of the oracle's `bench` command, and functions
//! that store them.

use std::borrow::Cow;
use std::fs::File;
use std::path::Path;

use op_conductor_init::bolt::{BulkWriter, Storage};
use op_conductor_init::raft::codec::encode_log;
use op_conductor_init::raft::{
    CONF_BUCKET, Configuration, Index, LOGS_BUCKET, Log, LogType, Server, Suffrage, Term,
};
use op_conductor_init::state::entries::Entries;

pub(crate) const PAGE_SIZE: usize = 4096;

/// Returns the command entry `index` of term 1, with `data_len` pseudo-random bytes.
/// (oracle/bench.go)
pub(crate) fn command_entry(index: u64, data_len: usize) -> Log<'static> {
    let data = Cow::Owned(pseudo_random_bytes(index, data_len));
    Log::new(Index(index), Term(1), LogType::Command, Some(data))
}

/// Returns the command entries from index 1 to `count`.
pub(crate) fn command_entries(count: u64, data_len: usize) -> Vec<Log<'static>> {
    (1..=count)
        .map(|index| command_entry(index, data_len))
        .collect()
}

/// Returns a configuration of `count` voters, each of which takes about 60 bytes when encoded.
pub(crate) fn voter_configuration(count: usize) -> Configuration {
    (1..=count)
        .map(|number| Server {
            suffrage: Suffrage::Voter,
            id: format!("sequencer-{number}"),
            address: format!("sequencer-{number}:50050"),
        })
        .collect()
}

/// Returns the output of the splitmix64 generator as little-endian bytes. (oracle/splitmix.go)
fn pseudo_random_bytes(seed: u64, len: usize) -> Vec<u8> {
    let mut state = seed;
    let mut bytes = Vec::with_capacity(len + 8);
    while bytes.len() < len {
        state = state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (state ^ (state >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        bytes.extend_from_slice(&(mixed ^ (mixed >> 31)).to_le_bytes());
    }
    bytes.truncate(len);
    bytes
}

/// Creates a file that must not exist yet, and opens it for reading and writing.
pub(crate) fn create_file(path: &Path) -> File {
    File::create_new(path).unwrap()
}

/// Writes a complete log store with the bulk writer.
pub(crate) fn bulk_write_log(storage: impl Storage, entries: &[Log<'_>]) {
    let mut writer = BulkWriter::new(storage, PAGE_SIZE).unwrap();
    let mut bucket = writer.bucket(LOGS_BUCKET, 0).unwrap();
    let mut encoded = Vec::new();
    for entry in entries {
        encoded.clear();
        encode_log(entry, &mut encoded);
        bucket.push(&entry.index.to_key(), &encoded).unwrap();
    }
    bucket.finish().unwrap();
    writer.bucket(CONF_BUCKET, 0).unwrap().finish().unwrap();
    writer.finish().unwrap();
}

/// Reads a server's log as the subcommands do, and returns the total size of its data.
pub(crate) fn scan_log(server_dir: &Path) -> u64 {
    let mut entries = Entries::open(server_dir, Index(0)).unwrap();
    let mut total_len = 0;
    while let Some(entry) = entries.next_log().unwrap() {
        total_len += data_len(&entry);
    }
    total_len
}

pub(crate) fn data_len(entry: &Log<'_>) -> u64 {
    entry.data.as_ref().map_or(0, |data| data.len() as u64)
}
