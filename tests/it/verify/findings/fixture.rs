//! A freshly generated cluster that tests modify entry by entry, and helpers to verify it.

use std::collections::BTreeSet;
use std::fs;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use base64::Engine;
use op_conductor_init::bolt::{BulkWriter, Db};
use op_conductor_init::raft::codec::encode_log;
use op_conductor_init::raft::{
    AppendedAt, CONF_BUCKET, CURRENT_TERM, Index, LAST_VOTE_CAND, LAST_VOTE_TERM, LOGS_BUCKET, Log,
    LogType, Term,
};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::Value;

use crate::common::command::run;
use crate::common::state::{FileTree, V3_PAYLOAD, generate_file_tree, write_file_tree};
use crate::common::temp_dir;
use crate::fixtures::cluster::encode_members;
use crate::fixtures::verify_report::findings_with_id;

pub(crate) const V4: &[u8] = include_bytes!("../../../vectors/payload/v4.ssz");
pub(crate) const V3_ISTHMUS: &[u8] = include_bytes!("../../../vectors/payload/v3-isthmus.ssz");

/// Generated state for servers a, b and c, with initial term 1 and no unsafe head. The last entry
/// of the initial leader, a, has index 2 and term 4.
pub(crate) struct GeneratedCluster(pub(crate) tempfile::TempDir);

impl GeneratedCluster {
    pub(crate) fn new() -> GeneratedCluster {
        static GENERATED: LazyLock<FileTree> = LazyLock::new(|| generate_file_tree(&[]));
        let dir = temp_dir();
        write_file_tree(dir.path(), &GENERATED);
        GeneratedCluster(dir)
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    /// Returns the path of a server's directory, or of another entry of the state directory.
    pub(crate) fn join(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Puts a key and a value into the store `file` of server `id`.
    pub(crate) fn put(&self, id: &str, file: &str, key: &[u8], value: &[u8]) {
        let bucket = if file == LOG_FILE {
            LOGS_BUCKET
        } else {
            CONF_BUCKET
        };
        let file = File::options()
            .read(true)
            .write(true)
            .open(self.join(id).join(file))
            .unwrap();
        let mut db = Db::open(file).unwrap();
        let mut tx = db.begin().unwrap();
        tx.put(bucket, key, value).unwrap();
        tx.commit().unwrap();
    }

    /// Stores `log` under the index `key`, which may differ from the index in the entry.
    pub(crate) fn put_log(&self, id: &str, key: u64, log: &Log<'_>) {
        self.put(id, LOG_FILE, &Index(key).to_key(), &encode(log));
    }

    /// Stores the entry that the initial leader appends after its election on all servers.
    pub(crate) fn append_first_entry(&self) {
        self.append_first_entry_to(&["a", "b", "c"]);
    }

    /// Stores the first entry of the initial leader on the servers `ids` only.
    pub(crate) fn append_first_entry_to(&self, ids: &[&str]) {
        for id in ids {
            self.put_log(id, 2, &with_timestamp(entry(2, 4, LogType::Noop, b"")));
        }
    }

    /// Converts the state to what releases up to 0.3.0 generated: the leader's last entry is a
    /// no-op, and all servers start in its term.
    pub(crate) fn convert_to_v0_3_0(&self) {
        self.put_log("a", 2, &entry(2, 4, LogType::Noop, b""));
        for id in ["a", "b", "c"] {
            self.vote(id, 4, "a.example:50050");
        }
    }

    pub(crate) fn put_stable(&self, id: &str, key: &str, value: &[u8]) {
        self.put(id, STABLE_FILE, key.as_bytes(), value);
    }

    /// Records that server `id` is in `term`, and voted in it for the candidate at `address`.
    pub(crate) fn vote(&self, id: &str, term: u64, address: &str) {
        for key in [CURRENT_TERM, LAST_VOTE_TERM] {
            self.put_stable(id, key, &term.to_be_bytes());
        }
        self.put_stable(id, LAST_VOTE_CAND, address.as_bytes());
    }

    /// Replaces the store `file` of server a with one that has only `pairs` in `bucket`.
    pub(crate) fn rewrite_store_of_a(
        &self,
        file: &str,
        bucket: &[u8],
        pairs: &[(Vec<u8>, Vec<u8>)],
    ) {
        self.rewrite_store("a", file, bucket, pairs);
    }

    /// Replaces the store `file` of server `id` with one that has only `pairs` in `bucket`.
    pub(crate) fn rewrite_store(
        &self,
        id: &str,
        file: &str,
        bucket: &[u8],
        pairs: &[(Vec<u8>, Vec<u8>)],
    ) {
        let file = File::options()
            .read(true)
            .write(true)
            .truncate(true)
            .open(self.join(id).join(file))
            .unwrap();
        let mut writer = BulkWriter::new(file, 4096).unwrap();
        let mut bulk = writer.bucket(bucket, 0).unwrap();
        for (key, value) in pairs {
            bulk.push(key, value).unwrap();
        }
        bulk.finish().unwrap();
        writer.finish().unwrap();
    }

    /// Gives server a a snapshot at index 1 and term 1, and returns its directory. `change` edits
    /// the meta.json that Raft would write.
    pub(crate) fn snapshot(&self, change: impl Fn(&str) -> String, state: &[u8]) -> PathBuf {
        let directory = self.join("a").join("snapshots/1-1-9");
        fs::create_dir_all(&directory).unwrap();
        let checksum = crc::Crc::<u64>::new(&crc::CRC_64_XZ)
            .checksum(V3_PAYLOAD)
            .to_be_bytes();
        let base64 = base64::prelude::BASE64_STANDARD;
        let crc = base64.encode(checksum);
        let peers = base64.encode(b"\x91\xaaaddress-01");
        let meta = format!(
            r#"{{"Version":1,"ID":"1-1-9","Index":1,"Term":1,"Peers":"{peers}","Configuration":{{"Servers":[{{"Suffrage":0,"ID":"a","Address":"address-01"}}]}},"ConfigurationIndex":1,"Size":{},"CRC":"{crc}"}}"#,
            V3_PAYLOAD.len()
        );
        fs::write(directory.join("meta.json"), change(&meta)).unwrap();
        fs::write(directory.join("state.bin"), state).unwrap();
        directory
    }

    /// Rewrites the text of cluster.json with `change`.
    pub(crate) fn edit_cluster_file(&self, change: impl Fn(String) -> String) {
        let path = self.0.path().join("cluster.json");
        fs::write(&path, change(fs::read_to_string(&path).unwrap())).unwrap();
    }
}

/// Generates state in `dir` for the comma-separated server `ids`.
pub(crate) fn generate(dir: &Path, ids: &str, leader: &str) {
    let nodes: Vec<String> = ids
        .split(',')
        .map(|id| format!("{id}.example:50050"))
        .collect();
    let dir = dir.to_str().unwrap();
    let nodes = nodes.join(",");
    run(&[
        "generate",
        "--nodes",
        &nodes,
        "--server-ids",
        ids,
        "--initial-leader",
        leader,
        "--output-dir",
        dir,
        "--format",
        "json",
    ])
    .json();
}

pub(crate) fn encode(log: &Log<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_log(log, &mut bytes);
    bytes
}

/// Returns an entry without a timestamp, as `generate` writes it.
pub(crate) fn entry(index: u64, term: u64, kind: LogType, data: &[u8]) -> Log<'static> {
    let data = Some(data.to_vec().into());
    Log::new(Index(index), Term(term), kind, data)
}

/// Returns a command entry of term 4.
pub(crate) fn command_entry(index: u64, data: &[u8]) -> Log<'static> {
    entry(index, 4, LogType::Command, data)
}

/// Encodes a configuration of voters whose addresses are derived from their ids.
pub(crate) fn encode_voters(ids: &[&str]) -> Vec<u8> {
    let addresses: Vec<String> = ids.iter().map(|id| format!("{id}.example:50050")).collect();
    encode_members(
        &ids.iter()
            .copied()
            .zip(addresses.iter().map(String::as_str))
            .collect::<Vec<_>>(),
    )
}

/// Adds a timestamp to an entry, as a leader does when it appends the entry.
pub(crate) fn with_timestamp(log: Log<'static>) -> Log<'static> {
    Log {
        appended_at: AppendedAt::from_unix(1_700_000_000, 0),
        ..log
    }
}

/// Replaces the single member in a snapshot's meta.json with a, b and c.
pub(crate) fn with_cluster_members(meta: &str) -> String {
    let servers = ["a", "b", "c"]
        .map(|id| format!(r#"{{"Suffrage":0,"ID":"{id}","Address":"{id}.example:50050"}}"#));
    meta.replace(
        r#"{"Suffrage":0,"ID":"a","Address":"address-01"}"#,
        &servers.join(","),
    )
}

/// Moves a snapshot's meta.json to index 3 and term 4.
pub(crate) fn at_index_3(meta: &str) -> String {
    meta.replace("\"Index\":1,\"Term\":1", "\"Index\":3,\"Term\":4")
}

/// Returns the JSON report of `verify`. The flag value `expected.json` refers to that file in the
/// state directory.
pub(crate) fn verify_generated(cluster: &GeneratedCluster, flags: &[&str]) -> Value {
    let dir = cluster.path().to_str().unwrap();
    let expected = cluster.path().join("expected.json");
    let flags = flags.iter().map(|flag| {
        if *flag == "expected.json" {
            expected.to_str().unwrap()
        } else {
            flag
        }
    });
    run(&["verify", "--state-dir", dir, "--format", "json"]
        .into_iter()
        .chain(flags)
        .collect::<Vec<_>>())
    .json()
}

/// Returns the distinct ids of all findings.
pub(crate) fn finding_ids(report: &Value) -> BTreeSet<&str> {
    report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .map(|finding| finding["id"].as_str().unwrap())
        .collect()
}

/// Returns the severity of each finding with this id.
pub(crate) fn severities(report: &Value, id: &str) -> Vec<String> {
    findings_with_id(report, id)
        .map(|finding| finding["severity"].as_str().unwrap().to_owned())
        .collect()
}
