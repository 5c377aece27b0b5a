//! Small state directories for tests: generating them, changing them as a server would, and reading
//! them back.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use crc::{CRC_64_XZ, Crc};
use op_conductor_init::bolt::Db;
use op_conductor_init::raft::codec::encode_log;
use op_conductor_init::raft::{AppendedAt, Index, LOGS_BUCKET, Log, LogType, Term};

use super::command::run;
use super::temp_dir;

/// An SSZ-encoded execution payload envelope of version 3, which the fixtures use as unsafe head.
pub(crate) const V3_PAYLOAD: &[u8] = include_bytes!("../vectors/payload/v3.ssz");
/// The path of the file that contains [`V3_PAYLOAD`].
pub(crate) const V3_PAYLOAD_PATH: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v3.ssz");

const SERVER_IDS: [&str; 3] = ["a", "b", "c"];

/// The contents of a directory, by relative path. The path of a subdirectory ends with a slash, and
/// its value is empty.
pub(crate) type FileTree = BTreeMap<String, Vec<u8>>;

/// Returns the files that `generate` writes for the servers a, b and c, with a as initial leader.
pub(crate) fn generate_file_tree(extra_flags: &[&str]) -> FileTree {
    let dir = temp_dir();
    let mut args = vec![
        "generate",
        "--nodes",
        "a.example:50050,b.example:50050,c.example:50050",
        "--server-ids",
        "a,b,c",
        "--initial-leader",
        "a",
        "--output-dir",
        dir.path().to_str().unwrap(),
    ];
    args.extend_from_slice(extra_flags);

    run(&args).expect_exit(0);
    read_file_tree(dir.path())
}

/// Writes generated state with an unsafe head for the servers a, b and c to `dir`/state, and
/// returns that path.
pub(crate) fn create_test_cluster(dir: &Path) -> PathBuf {
    static GENERATED: LazyLock<FileTree> =
        LazyLock::new(|| generate_file_tree(&["--unsafe-head", V3_PAYLOAD_PATH]));

    let state_dir = dir.join("state");
    write_file_tree(&state_dir, &GENERATED);
    state_dir
}

/// Adds a snapshot of [`V3_PAYLOAD`] to a server directory, in the format of hashicorp/raft.
pub(crate) fn add_snapshot(server_dir: &Path, index: u64, term: u64) {
    let snapshot_dir = server_dir.join(format!("snapshots/{term}-{index}-1"));
    fs::create_dir_all(&snapshot_dir).unwrap();
    fs::write(snapshot_dir.join("state.bin"), V3_PAYLOAD).unwrap();

    let checksum = Crc::<u64>::new(&CRC_64_XZ).checksum(V3_PAYLOAD);
    let crc = BASE64_STANDARD.encode(checksum.to_be_bytes());
    let peers = BASE64_STANDARD.encode(encode_legacy_peers());
    let servers = SERVER_IDS
        .map(|id| format!(r#"{{"Suffrage":0,"ID":"{id}","Address":"{id}.example:50050"}}"#))
        .join(",");
    let meta = format!(
        r#"{{"Version":1,"ID":"{term}-{index}-1","Index":{index},"Term":{term},"Peers":"{peers}","Configuration":{{"Servers":[{servers}]}},"ConfigurationIndex":1,"Size":{},"CRC":"{crc}"}}"#,
        V3_PAYLOAD.len()
    );
    fs::write(snapshot_dir.join("meta.json"), meta + "\n").unwrap();
}

/// Returns the `Peers` field of a snapshot, which is a MessagePack array of the server addresses.
fn encode_legacy_peers() -> Vec<u8> {
    const ARRAY_OF_THREE: u8 = 0x93;
    const SHORT_STRING: u8 = 0xa0;

    let mut peers = vec![ARRAY_OF_THREE];
    for id in SERVER_IDS {
        let address = format!("{id}.example:50050");
        peers.push(SHORT_STRING | u8::try_from(address.len()).unwrap());
        peers.extend_from_slice(address.as_bytes());
    }
    peers
}

/// Writes an entry to the log store at `path`, with a timestamp as if a leader had appended it.
pub(crate) fn append_log_entry(
    path: &Path,
    index: u64,
    term: u64,
    kind: LogType,
    data: Option<&[u8]>,
) {
    let log = Log {
        appended_at: AppendedAt::from_unix(1_700_000_000, 0),
        ..Log::new(Index(index), Term(term), kind, data.map(Into::into))
    };
    let mut value = Vec::new();
    encode_log(&log, &mut value);
    put_store_value(path, LOGS_BUCKET, &log.index.to_key(), &value);
}

/// Sets a key in a bucket of the bolt file at `path`.
pub(crate) fn put_store_value(path: &Path, bucket: &[u8], key: &[u8], value: &[u8]) {
    let mut db = Db::open(fs::read(path).unwrap()).unwrap();
    let mut tx = db.begin().unwrap();
    tx.put(bucket, key, value).unwrap();
    tx.commit().unwrap();
    fs::write(path, db.into_storage()).unwrap();
}

/// The file with which `restore` marks a server directory as a copy.
pub(crate) const COPY_MARK: &str = ".copy.json";

/// Returns a copy mark without the line that has the time of the copy.
pub(crate) fn without_copy_time(mark: &[u8]) -> Vec<u8> {
    let text = String::from_utf8_lossy(mark);
    let lines = text.lines().filter(|line| !line.contains("\"copied_at\""));
    lines.flat_map(str::bytes).collect()
}

/// Reads all files and directories below `root`.
pub(crate) fn read_file_tree(root: &Path) -> FileTree {
    let mut tree = FileTree::new();
    let mut pending_dirs = vec![root.to_owned()];
    while let Some(dir) = pending_dirs.pop() {
        for entry in fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            let relative_path = path
                .strip_prefix(root)
                .unwrap()
                .to_str()
                .unwrap()
                .to_owned();
            if path.is_dir() {
                tree.insert(relative_path + "/", Vec::new());
                pending_dirs.push(path);
            } else {
                tree.insert(relative_path, fs::read(&path).unwrap());
            }
        }
    }
    tree
}

/// Writes `tree` below `root`. As with `generate`, only the owner can access the files.
pub(crate) fn write_file_tree(root: &Path, tree: &FileTree) {
    fs::create_dir_all(root).unwrap();
    for (path, bytes) in tree {
        if let Some(dir) = path.strip_suffix('/') {
            fs::create_dir(root.join(dir)).unwrap();
        } else {
            let mut file = File::options()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(root.join(path))
                .unwrap();
            file.write_all(bytes).unwrap();
        }
    }
}
