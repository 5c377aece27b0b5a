//! Builds the valid server directories that the differential test mutates.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use base64::Engine;
use op_conductor_init::bolt::{BulkWriter, Db};
use op_conductor_init::raft::codec::{encode_configuration, encode_log};
use op_conductor_init::raft::{
    AppendedAt, CONF_BUCKET, CURRENT_TERM, Configuration, Index, LAST_VOTE_CAND, LAST_VOTE_TERM,
    LOGS_BUCKET, Log, LogType, Server, Suffrage, Term,
};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};

use super::directory::{SNAPSHOT_META_FILE, SNAPSHOT_STATE_FILE, ServerDirectory};
use crate::common::{SplitMix, oracle_path};

const PAYLOAD: &[u8] = include_bytes!("../../vectors/payload/v3.ssz");

/// A key and its value in a bolt bucket.
type KeyValue = (Vec<u8>, Vec<u8>);

/// Two versions of the bytes of a bolt file.
struct StoreVersions {
    current: Vec<u8>,
    /// The file as it was a few commits earlier.
    older: Vec<u8>,
}

/// Returns a log entry as raft-boltdb stores it.
pub(super) fn encode_entry(index: u64, term: u64, kind: LogType, data: &[u8]) -> Vec<u8> {
    let log = Log {
        appended_at: AppendedAt::from_unix(1_700_000_000, 0),
        ..Log::new(Index(index), Term(term), kind, Some(data.into()))
    };
    let mut encoded = Vec::new();
    encode_log(&log, &mut encoded);
    encoded
}

/// Returns the encoded configuration of the voters a, b and c.
pub(super) fn encode_members() -> Vec<u8> {
    let servers = ["a", "b", "c"].map(|id| Server {
        suffrage: Suffrage::Voter,
        id: id.to_owned(),
        address: format!("{id}.x:50050"),
    });
    let mut encoded = Vec::new();
    encode_configuration(&Configuration::from_iter(servers), &mut encoded);
    encoded
}

/// Returns the log entries `first..=last`. Indexes 1 and 41 are configurations, index 2 is a block,
/// and every 13th is a no-op. The others are random commands of about `average_len` bytes.
fn log_entries(first: u64, last: u64, average_len: usize) -> Vec<KeyValue> {
    let mut random = SplitMix(last + average_len as u64);
    let mut entries = Vec::new();
    for index in first..=last {
        let term = 1 + index / 50;
        let value = match index {
            1 | 41 => encode_entry(index, 1, LogType::Configuration, &encode_members()),
            2 => encode_entry(index, 1, LogType::Command, PAYLOAD),
            _ if index % 13 == 0 => encode_entry(index, term, LogType::Noop, b""),
            _ => {
                let len = average_len / 2 + random.index(average_len);
                encode_entry(index, term, LogType::Command, &random.bytes(len))
            }
        };
        entries.push((Index(index).to_key().to_vec(), value));
    }
    entries
}

/// Builds a store the way raft-boltdb does, with `batch_len` pairs per transaction. The older
/// version lacks the last four transactions.
fn build_store(
    page_size: usize,
    bucket: &[u8],
    pairs: &[KeyValue],
    batch_len: usize,
) -> StoreVersions {
    let mut db = Db::create(Vec::new(), page_size).unwrap();
    let mut tx = db.begin().unwrap();
    tx.create_bucket_if_not_exists(LOGS_BUCKET).unwrap();
    tx.create_bucket_if_not_exists(CONF_BUCKET).unwrap();
    tx.commit().unwrap();
    let mut current = db.into_storage();
    let mut older = current.clone();

    let batch_count = pairs.chunks(batch_len).count();
    for (position, batch) in pairs.chunks(batch_len).enumerate() {
        if position + 4 == batch_count {
            older = current.clone();
        }
        let mut db = Db::open(current).unwrap();
        let mut tx = db.begin().unwrap();
        for (key, value) in batch {
            tx.put(bucket, key, value).unwrap();
        }
        tx.commit().unwrap();
        current = db.into_storage();
    }
    StoreVersions { current, older }
}

/// Builds a log store with the bulk writer. It has no history, so both versions are equal.
fn build_packed_log(page_size: usize, entries: &[KeyValue]) -> StoreVersions {
    let mut writer = BulkWriter::new(Vec::new(), page_size).unwrap();
    let mut logs = writer.bucket(LOGS_BUCKET, 0).unwrap();
    for (key, value) in entries {
        logs.push(key, value).unwrap();
    }
    logs.finish().unwrap();
    writer.bucket(CONF_BUCKET, 0).unwrap().finish().unwrap();
    let current = writer.finish().unwrap();
    StoreVersions {
        older: current.clone(),
        current,
    }
}

/// Builds the stable store of a server that voted for server a in `term`.
fn build_stable_store(page_size: usize, term: u64) -> Vec<u8> {
    let term = term.to_be_bytes();
    let pairs: [KeyValue; 3] = [
        (CURRENT_TERM.into(), term.into()),
        (LAST_VOTE_TERM.into(), term.into()),
        (LAST_VOTE_CAND.into(), "a.x:50050".into()),
    ];
    build_store(page_size, CONF_BUCKET, &pairs, 1).current
}

/// Returns a directory with this log store and a stable store in term 9.
fn with_log(name: &'static str, page_size: usize, log: StoreVersions) -> ServerDirectory {
    let files = BTreeMap::from([
        (LOG_FILE, log.current),
        (STABLE_FILE, build_stable_store(page_size, 9)),
    ]);
    ServerDirectory {
        name,
        page_size,
        files,
        older_log: log.older,
    }
}

/// Returns a directory whose log has `entries`, written in transactions of `batch_len` entries.
fn with_entries(
    name: &'static str,
    page_size: usize,
    entries: &[KeyValue],
    batch_len: usize,
) -> ServerDirectory {
    with_log(
        name,
        page_size,
        build_store(page_size, LOGS_BUCKET, entries, batch_len),
    )
}

/// Returns a directory whose log has `entries`, with a snapshot at index 80.
fn with_snapshot(name: &'static str, entries: &[KeyValue]) -> ServerDirectory {
    let base64 = base64::prelude::BASE64_STANDARD;
    let crc = crc::Crc::<u64>::new(&crc::CRC_64_XZ)
        .checksum(PAYLOAD)
        .to_be_bytes();
    let servers = ["a", "b", "c"]
        .map(|id| format!(r#"{{"Suffrage":0,"ID":"{id}","Address":"{id}.x:50050"}}"#));
    let peers = base64.encode(b"\x93\xa9a.x:50050\xa9b.x:50050\xa9c.x:50050");
    let meta = format!(
        r#"{{"Version":1,"ID":"2-80-1700000000000","Index":80,"Term":2,"Peers":"{peers}","Configuration":{{"Servers":[{}]}},"ConfigurationIndex":41,"Size":{},"CRC":"{}"}}"#,
        servers.join(","),
        PAYLOAD.len(),
        base64.encode(crc)
    );

    let mut directory = with_entries(name, 4096, entries, 5);
    directory
        .files
        .insert(SNAPSHOT_META_FILE, meta.into_bytes());
    directory
        .files
        .insert(SNAPSHOT_STATE_FILE, PAYLOAD.to_vec());
    directory
}

/// Returns the directory of a follower that received a snapshot from its leader. The log has a gap,
/// because the end of the old log is still there.
pub(super) fn with_installed_snapshot() -> ServerDirectory {
    let mut entries = log_entries(60, 70, 400);
    entries.extend(log_entries(81, 90, 400));
    with_snapshot("with a sent snapshot", &entries)
}

/// Makes raft-boltdb write `entry_count` entries to `dir` in transactions of seven, and returns the
/// log store.
fn write_log_with_go(dir: &Path, entry_count: &str) -> Vec<u8> {
    let output = Command::new(oracle_path("1.8.0"))
        .args([
            "bench",
            "--only",
            "storelogs",
            "--size",
            "500",
            "--batch",
            "7",
            "--no-sync",
        ])
        .args(["--entries", entry_count, "--dir"])
        .arg(dir)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    fs::read(dir.join(LOG_FILE)).unwrap()
}

/// Returns a directory whose log was written by real raft-boltdb.
fn written_by_go() -> ServerDirectory {
    let dir = tempfile::tempdir().unwrap();
    let older = write_log_with_go(dir.path(), "160");
    let current = write_log_with_go(dir.path(), "180");
    with_log("of Go", 4096, StoreVersions { current, older })
}

/// Returns the directories to which mutations are applied.
pub(super) fn mutation_inputs() -> Vec<ServerDirectory> {
    vec![
        with_entries("new", 4096, &log_entries(1, 3, 400), 3),
        with_entries("of 120 entries", 4096, &log_entries(1, 120, 300), 5),
        with_entries("with overflow", 4096, &log_entries(1, 40, 9_000), 2),
        with_entries("three levels", 1024, &log_entries(1, 300, 100), 8),
        with_log(
            "packed",
            4096,
            build_packed_log(4096, &log_entries(1, 60, 300)),
        ),
        with_snapshot("with a snapshot", &log_entries(60, 130, 400)),
        written_by_go(),
    ]
}
