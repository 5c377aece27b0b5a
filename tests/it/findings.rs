//! Each finding of `verify` that isn't of a bolt page happens, on a cluster that was generated and then changed; those of
//! bolt pages happen in tests/it/damage.rs. Together they are all that docs/reference/error-codes.md has.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use base64::Engine;
use op_conductor_init::bolt::{BulkWriter, Db};
use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::codec::{encode_configuration, encode_log};
use op_conductor_init::raft::{
    AppendedAt, CONF_BUCKET, CURRENT_TERM, Configuration, Index, LAST_VOTE_CAND, LAST_VOTE_TERM,
    LOGS_BUCKET, Log, LogType, Server, Suffrage, Term,
};
use op_conductor_init::report::explain;
use op_conductor_init::state::SALVAGE_FILE;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::Value;

use crate::common::state::{Tree, V3, generated, run_in, write_tree};
use crate::common::{Watching, command, put_closed_file, strict_schema, temp_dir};

const V4: &[u8] = include_bytes!("../vectors/payload/v4.ssz");
const V3_ISTHMUS: &[u8] = include_bytes!("../vectors/payload/v3-isthmus.ssz");
/// Where the number and the hash of a block are in its envelope.
pub(crate) const NUMBER: usize = 32 + 404;
pub(crate) const HASH: usize = 32 + 472;

/// The state of three servers, of initial term 1 and without a head: index 2 is the leader's last entry, of term 4.
struct Cluster(tempfile::TempDir);

fn run(args: &[&str]) -> Value {
    let output = command::run(Path::new("/"), args);
    let found: Option<Value> = serde_json::from_slice(&output.stdout).ok();
    found.unwrap_or_else(|| panic!("{args:?}: {}", String::from_utf8_lossy(&output.stderr)))
}

fn generate(dir: &Path, ids: &str, leader: &str) {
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
    ]);
}

impl Cluster {
    fn new() -> Cluster {
        static GENERATED: LazyLock<Tree> = LazyLock::new(|| generated(&[]));
        let dir = temp_dir();
        write_tree(dir.path(), &GENERATED);
        Cluster(dir)
    }

    fn node(&self, id: &str) -> PathBuf {
        self.0.path().join(id)
    }

    /// Puts a pair into one of the stores of `id`.
    fn put(&self, id: &str, file: &str, key: &[u8], value: &[u8]) {
        let bucket = if file == LOG_FILE {
            LOGS_BUCKET
        } else {
            CONF_BUCKET
        };
        let file = File::options()
            .read(true)
            .write(true)
            .open(self.node(id).join(file))
            .unwrap();
        let mut db = Db::open(file).unwrap();
        let mut tx = db.begin().unwrap();
        tx.put(bucket, key, value).unwrap();
        tx.commit().unwrap();
    }

    fn log(&self, id: &str, key: u64, log: &Log<'_>) {
        self.put(id, LOG_FILE, &Index(key).to_key(), &encoded(log));
    }

    /// The leader's first entry, on all of them.
    fn runs(&self) {
        self.runs_on(&["a", "b", "c"]);
    }

    fn runs_on(&self, ids: &[&str]) {
        ids.iter()
            .for_each(|id| self.log(id, 2, &dated(entry(2, 4, LogType::Noop, b""))));
    }

    /// As releases up to 0.3.0 generated it: the leader's last entry is a noop, and all start in its term.
    fn earlier(&self) {
        self.log("a", 2, &entry(2, 4, LogType::Noop, b""));
        ["a", "b", "c"]
            .iter()
            .for_each(|id| self.vote(id, 4, "a.example:50050"));
    }

    fn stable(&self, id: &str, key: &str, value: &[u8]) {
        self.put(id, STABLE_FILE, key.as_bytes(), value);
    }

    /// A vote of `id` for the candidate with this address, in its current term.
    fn vote(&self, id: &str, term: u64, address: &str) {
        [CURRENT_TERM, LAST_VOTE_TERM]
            .iter()
            .for_each(|key| self.stable(id, key, &term.to_be_bytes()));
        self.stable(id, LAST_VOTE_CAND, address.as_bytes());
    }

    /// Writes one of the stores of `a` anew.
    fn rewrite(&self, file: &str, bucket: &[u8], pairs: &[(Vec<u8>, Vec<u8>)]) {
        self.rewrite_of("a", file, bucket, pairs);
    }

    fn rewrite_of(&self, id: &str, file: &str, bucket: &[u8], pairs: &[(Vec<u8>, Vec<u8>)]) {
        let file = File::options()
            .read(true)
            .write(true)
            .truncate(true)
            .open(self.node(id).join(file))
            .unwrap();
        let mut writer = BulkWriter::new(file, 4096).unwrap();
        let mut bulk = writer.bucket(bucket, 0).unwrap();
        pairs
            .iter()
            .for_each(|(key, value)| bulk.push(key, value).unwrap());
        bulk.finish().unwrap();
        writer.finish().unwrap();
    }

    /// A snapshot of `a` at index 1 of term 1, as raft writes it, but for what `change` does to its meta.json.
    fn snapshot(&self, change: impl Fn(&str) -> String, state: &[u8]) -> PathBuf {
        let directory = self.node("a").join("snapshots/1-1-9");
        fs::create_dir_all(&directory).unwrap();
        let checksum = crc::Crc::<u64>::new(&crc::CRC_64_XZ)
            .checksum(V3)
            .to_be_bytes();
        let base64 = base64::prelude::BASE64_STANDARD;
        let (crc, peers) = (
            base64.encode(checksum),
            base64.encode(b"\x91\xaaaddress-01"),
        );
        let meta = format!(
            r#"{{"Version":1,"ID":"1-1-9","Index":1,"Term":1,"Peers":"{peers}","Configuration":{{"Servers":[{{"Suffrage":0,"ID":"a","Address":"address-01"}}]}},"ConfigurationIndex":1,"Size":{},"CRC":"{crc}"}}"#,
            V3.len()
        );
        fs::write(directory.join("meta.json"), change(&meta)).unwrap();
        fs::write(directory.join("state.bin"), state).unwrap();
        directory
    }

    fn cluster_file(&self, change: impl Fn(String) -> String) {
        let path = self.0.path().join("cluster.json");
        fs::write(&path, change(fs::read_to_string(&path).unwrap())).unwrap();
    }
}

fn encoded(log: &Log<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_log(log, &mut bytes);
    bytes
}

fn entry(index: u64, term: u64, kind: LogType, data: &[u8]) -> Log<'static> {
    let data = Some(data.to_vec().into());
    Log::new(Index(index), Term(term), kind, data)
}

fn command(index: u64, data: &[u8]) -> Log<'static> {
    entry(index, 4, LogType::Command, data)
}

fn members(ids: &[&str]) -> Vec<u8> {
    let addresses: Vec<String> = ids.iter().map(|id| format!("{id}.example:50050")).collect();
    members_at(
        &ids.iter()
            .copied()
            .zip(addresses.iter().map(String::as_str))
            .collect::<Vec<_>>(),
    )
}

pub(crate) fn members_at(members: &[(&str, &str)]) -> Vec<u8> {
    let server = |(id, address): &(&str, &str)| Server {
        suffrage: Suffrage::Voter,
        id: (*id).to_owned(),
        address: (*address).to_owned(),
    };
    let mut bytes = Vec::new();
    encode_configuration(
        &Configuration::from_iter(members.iter().map(server)),
        &mut bytes,
    );
    bytes
}

/// The same as a leader appends it.
fn dated(log: Log<'static>) -> Log<'static> {
    Log {
        appended_at: AppendedAt::from_unix(1_700_000_000, 0),
        ..log
    }
}

pub(crate) fn changed(payload: &[u8], at: usize, bytes: &[u8]) -> Vec<u8> {
    let mut changed = payload.to_vec();
    changed[at..at + bytes.len()].copy_from_slice(bytes);
    changed
}

fn same(meta: &str) -> String {
    meta.to_owned()
}

/// With the members of the cluster.
fn ours(meta: &str) -> String {
    let server = |id| format!(r#"{{"Suffrage":0,"ID":"{id}","Address":"{id}.example:50050"}}"#);
    meta.replace(
        r#"{"Suffrage":0,"ID":"a","Address":"address-01"}"#,
        &["a", "b", "c"].map(server).join(","),
    )
}

/// An id, flags of verify, and what is done to a fresh cluster.
type Case = (&'static str, &'static [&'static str], fn(&Cluster));

const EXPECT: &[&str] = &["--expect", "expected.json"];

const CASES: &[Case] = &[
    ("RAFT-001", &[], |it| it.put("a", LOG_FILE, b"abc", b"")),
    ("RAFT-002", &[], |it| {
        it.put("a", LOG_FILE, &Index(3).to_key(), b"x")
    }),
    ("RAFT-003", &[], |it| it.log("a", 3, &command(7, V3))),
    ("RAFT-004", &[], |it| {
        it.log("a", 0, &entry(0, 1, LogType::Noop, b""))
    }),
    ("RAFT-005", &[], |it| it.log("a", 9, &command(9, V3))),
    ("RAFT-005", &[], |it| {
        it.snapshot(|meta| meta.replace("\"Index\":1,", "\"Index\":8,"), V3);
        it.log("a", 9, &command(9, V3));
    }),
    ("RAFT-006", &[], |it| {
        it.log("a", 3, &entry(3, 1, LogType::Noop, b""))
    }),
    ("RAFT-007", &[], |it| {
        it.log("a", 3, &entry(3, 4, LogType::Unknown(9), b""))
    }),
    ("RAFT-008", &[], |it| {
        it.log("a", 3, &entry(3, 4, LogType::Configuration, b"x"))
    }),
    ("RAFT-009", &[], |it| {
        it.log(
            "a",
            3,
            &entry(3, 4, LogType::Configuration, &members(&["a", "a"])),
        )
    }),
    ("RAFT-010", &[], |it| {
        // The type 1 as a byte of its own.
        let mut value = encoded(&entry(3, 4, LogType::Noop, b""));
        let last = value.pop().unwrap();
        value.extend([0xcc, last]);
        it.put("a", LOG_FILE, &Index(3).to_key(), &value);
    }),
    ("RAFT-011", &[], |it| {
        it.stable("a", CURRENT_TERM, &1_u64.to_be_bytes())
    }),
    ("RAFT-012", &[], |it| {
        it.stable("a", LAST_VOTE_TERM, &1099_u64.to_be_bytes())
    }),
    ("RAFT-013", &[], |it| {
        let term = 4_u64.to_be_bytes().to_vec();
        let pairs =
            [CURRENT_TERM, LAST_VOTE_TERM].map(|key| (key.as_bytes().to_vec(), term.clone()));
        it.rewrite(STABLE_FILE, CONF_BUCKET, &pairs);
    }),
    ("RAFT-014", &[], |it| it.stable("a", "Other", b"x")),
    ("RAFT-015", &[], |it| {
        let pair = (Index(5).to_key().to_vec(), encoded(&command(5, V3)));
        it.rewrite(LOG_FILE, LOGS_BUCKET, &[pair]);
    }),
    ("RAFT-016", &[], |it| it.stable("a", CURRENT_TERM, b"7")),
    ("RAFT-018", &[], |it| {
        it.stable("a", CURRENT_TERM, &u64::MAX.to_be_bytes())
    }),
    ("RAFT-017", &[], |it| {
        // The flags of the last element of the top level, which is `logs`.
        let path = it.node("a").join(LOG_FILE);
        let mut bytes = fs::read(&path).unwrap();
        let root = usize::try_from(
            op_conductor_init::bolt::Reader::open(bytes.as_slice())
                .unwrap()
                .meta()
                .root
                .root
                .0,
        );
        bytes[root.unwrap() * 4096 + 16 + 16] = 0;
        fs::write(path, bytes).unwrap();
    }),
    ("SNAP-001", &[], |it| {
        fs::create_dir_all(it.node("a").join("snapshots/1-1-1")).unwrap()
    }),
    ("SNAP-002", &[], |it| {
        fs::remove_file(it.snapshot(same, V3).join("state.bin")).unwrap()
    }),
    ("SNAP-003", &[], |it| {
        drop(it.snapshot(same, &changed(V3, 600, b"\xff\xff")))
    }),
    ("SNAP-004", &[], |it| {
        drop(it.snapshot(|meta| meta.replace("\"Size\":", "\"Size\":1"), V3))
    }),
    ("SNAP-005", &[], |it| {
        drop(it.snapshot(|meta| meta.replace("1-1-9", "1-1-8"), V3))
    }),
    ("SNAP-006", &[], |it| {
        drop(it.snapshot(|meta| meta.replace("\"Term\":1", "\"Term\":2"), V3))
    }),
    ("SNAP-007", &[], |it| {
        drop(it.snapshot(|meta| meta.replace("\"Suffrage\":0", "\"Suffrage\":1"), V3))
    }),
    ("SNAP-008", &[], |it| {
        drop(it.snapshot(|meta| meta.replace("ionIndex\":1", "ionIndex\":2"), V3))
    }),
    ("SNAP-009", &[], |it| {
        drop(it.snapshot(
            |meta| meta.replace("\"Address\":\"address", "\"Address\":\"other"),
            V3,
        ))
    }),
    ("SNAP-010", &[], |it| drop(it.snapshot(same, b""))),
    ("SNAP-011", &[], |it| {
        drop(it.snapshot(|meta| meta.replace("\"Term\":1", "\"Term\":2"), V3))
    }),
    ("SNAP-012", &[], |it| drop(it.snapshot(same, V3))),
    ("SNAP-013", &[], |it| {
        it.log("a", 3, &command(3, V3));
        let at_3 = |meta: &str| meta.replace("\"Index\":1,\"Term\":1", "\"Index\":3,\"Term\":4");
        it.snapshot(at_3, &changed(V3, HASH, b"another"));
    }),
    ("SNAP-014", &[], |it| {
        let first = it.snapshot(same, V3);
        for number in 10..19 {
            let copy = first.with_file_name(format!("1-1-{number}"));
            fs::create_dir(&copy).unwrap();
            for name in ["meta.json", "state.bin"] {
                fs::copy(first.join(name), copy.join(name)).unwrap();
            }
        }
    }),
    ("NODE-031", &[], |it| {
        it.rewrite(LOG_FILE, LOGS_BUCKET, &[]);
        fs::rename(it.node("a"), it.node("B")).unwrap();
    }),
    ("SNAP-015", &[], |it| {
        let name = "1-1-1600000000000";
        let old = it.snapshot(|meta| meta.replace("1-1-9", name), V3);
        fs::rename(&old, old.with_file_name(name)).unwrap();
    }),
    ("PAY-001", &[], |it| {
        it.log("a", 3, &command(3, &changed(V3, 40, b"changed")))
    }),
    ("PAY-002", &[], |_| ()),
    ("PAY-003", &[], |it| it.log("a", 3, &command(3, b"x"))),
    ("PAY-004", &[], |it| {
        it.log("a", 3, &command(3, V4));
        it.log("a", 4, &command(4, V3));
    }),
    ("PAY-011", &[], |it| {
        it.log("a", 3, &command(3, V4));
        it.log("a", 4, &command(4, V3));
    }),
    ("PAY-005", &["--for", "v0.1.0-rc.1"], |it| {
        it.log("a", 3, &command(3, V4))
    }),
    ("PAY-006", &[], |it| it.log("a", 3, &command(3, V3_ISTHMUS))),
    ("PAY-007", &[], |it| {
        let number = u64::from_le_bytes(V3[NUMBER..NUMBER + 8].try_into().unwrap());
        it.log("a", 3, &command(3, V3));
        it.log(
            "a",
            4,
            &command(4, &changed(V3, NUMBER, &(number + 1).to_le_bytes())),
        );
    }),
    ("PAY-008", &[], |it| {
        it.log("a", 3, &command(3, V3));
        it.log("a", 4, &command(4, &changed(V3, HASH, b"another")));
    }),
    ("PAY-009", &[], |it| {
        it.runs();
        let unfinished = it.node("a").join("snapshots/4-2-1.tmp");
        fs::create_dir_all(&unfinished).unwrap();
        fs::write(unfinished.join("state.bin"), "").unwrap();
    }),
    ("NODE-001", &[], |it| {
        fs::remove_file(it.node("a").join(STABLE_FILE)).unwrap()
    }),
    ("NODE-002", &[], |it| {
        fs::rename(it.node("a"), it.node("d")).unwrap()
    }),
    ("NODE-003", &[], |it| it.rewrite(LOG_FILE, b"other", &[])),
    ("NODE-004", &[], |it| {
        let stage = it.node(".op-conductor-init-x");
        fs::create_dir(&stage).unwrap();
        let journal = r#"{"version":1,"replaced":".replaced-1","entries":[{"name":"a","new":{"inode":1,"file_count":1,"total_len":0,"written_ns":null},"old":null}]}"#;
        fs::write(stage.join("journal.json"), journal).unwrap();
    }),
    ("NODE-005", &[], |it| {
        fs::create_dir(it.node(".op-conductor-init-x")).unwrap()
    }),
    ("NODE-007", &[], |it| {
        let (directory, log) = (it.node("a"), it.node("a").join(LOG_FILE));
        // What belongs to root is closed to nobody.
        if fs::metadata(&directory).unwrap().uid() == 0 {
            chown(directory, Some(1000), Some(1000)).unwrap();
        }
        fs::set_permissions(log, Permissions::from_mode(0o400)).unwrap();
    }),
    ("NODE-008", EXPECT, |it| {
        expect(it, r#"{"id": "d", "address": "d.example:50050"}"#)
    }),
    ("NODE-009", EXPECT, |it| {
        expect(it, r#"{"id": "b", "address": "b.example:50050"}"#)
    }),
    ("NODE-010", EXPECT, |it| {
        expect(it, r#"{"id": "b", "address": "b.internal:50050"}"#)
    }),
    ("NODE-011", EXPECT, |it| {
        expect(
            it,
            r#"{"id": "b", "address": "b.example:50050", "non_voter": true}"#,
        )
    }),
    ("NODE-012", &[], |it| {
        let [log, stable, other] =
            [LOG_FILE, STABLE_FILE, "other"].map(|name| it.node("a").join(name));
        fs::rename(&log, &other).unwrap();
        fs::rename(&stable, &log).unwrap();
        fs::rename(other, stable).unwrap();
    }),
    ("NODE-013", &[], |it| {
        fs::copy(it.node("a").join(STABLE_FILE), it.node("a").join(LOG_FILE)).unwrap();
    }),
    ("NODE-013", &[], |it| {
        fs::copy(it.node("a").join(LOG_FILE), it.node("a").join(STABLE_FILE)).unwrap();
        it.rewrite(LOG_FILE, LOGS_BUCKET, &[]);
    }),
    ("NODE-013", &[], |it| {
        // And the other one is new.
        fs::copy(it.node("a").join(STABLE_FILE), it.node("a").join(LOG_FILE)).unwrap();
        it.rewrite(STABLE_FILE, CONF_BUCKET, &[]);
    }),
    ("NODE-014", &[], |it| it.rewrite(LOG_FILE, LOGS_BUCKET, &[])),
    ("NODE-018", &[], |it| {
        let mark =
            r#"{"format_version": 1, "nothing_lost": false, "doubts": ["a page is missing"]}"#;
        fs::write(it.node("a").join(SALVAGE_FILE), mark).unwrap();
    }),
    ("NODE-019", &[], |it| {
        let log = it.node("a").join(LOG_FILE);
        fs::remove_file(&log).unwrap();
        put_closed_file(&log);
    }),
    ("NODE-020", &[], |it| {
        fs::write(
            it.node("a").join(LOG_FILE),
            "a page that says where the file is\n",
        )
        .unwrap()
    }),
    ("NODE-021", &[], |it| {
        File::options()
            .write(true)
            .open(it.node("a").join(LOG_FILE))
            .unwrap()
            .set_len(8 << 40)
            .unwrap();
    }),
    ("NODE-022", &[], |it| {
        fs::create_dir(it.node("a").join("raft-wal")).unwrap();
        fs::write(it.node("a").join("raft-wal/wal-meta.db"), "").unwrap();
    }),
    ("NODE-023", &[], |it| {
        fs::create_dir(it.node("a").join("a")).unwrap();
        fs::copy(
            it.node("a").join(LOG_FILE),
            it.node("a").join("a").join(LOG_FILE),
        )
        .unwrap();
    }),
    ("NODE-024", &[], |it| {
        fs::remove_file(it.node("a").join(LOG_FILE)).unwrap();
        fs::create_dir(it.node("a").join(LOG_FILE)).unwrap();
    }),
    ("NODE-025", &[], |it| {
        fs::write(it.node("a").join("peers.json"), "[]").unwrap()
    }),
    ("NODE-026", &[], |it| {
        fs::copy(it.node("a").join(LOG_FILE), it.0.path().join(LOG_FILE)).unwrap();
    }),
    ("NODE-027", &[], |it| {
        fs::remove_dir_all(it.node("c")).unwrap();
        fs::create_dir(it.node("c")).unwrap();
    }),
    ("NODE-028", &[], |it| {
        fs::remove_file(it.node("a").join(LOG_FILE)).unwrap();
        symlink("/not/mounted/raft-log.db", it.node("a").join(LOG_FILE)).unwrap();
    }),
    ("NODE-034", &[], |it| {
        let store = File::create(it.node("a").join("state.redb")).unwrap();
        store
            .set_len(4096)
            .and_then(|()| store.set_modified(SystemTime::now() + Duration::from_hours(25)))
            .unwrap();
    }),
    ("NODE-029", &[], |it| {
        fs::create_dir(it.node("a").join("raft-wal")).unwrap();
        let store = File::create(it.node("a").join("raft-wal/wal-meta.db")).unwrap();
        store
            .set_modified(SystemTime::now() - Duration::from_hours(1000))
            .unwrap();
    }),
    ("NODE-030", &[], |it| {
        let kept = ".replaced-20260131-235959/a";
        fs::create_dir_all(it.node(kept)).unwrap();
        [LOG_FILE, STABLE_FILE]
            .iter()
            .for_each(|name| _ = fs::copy(it.node("a").join(name), it.node(kept).join(name)));
        ["a", "b", "c"]
            .iter()
            .for_each(|id| it.log(id, 2, &dated(command(2, V3))));
        let next = Envelope::decode(V3).unwrap().child().unwrap().encode();
        it.log(kept, 2, &command(2, &next));
    }),
    ("NODE-035", &[], |cluster| {
        let as_noop = encoded(&entry(1, 1, LogType::Noop, &members(&["a", "b", "c"])));
        let mut db = Db::create(Vec::new(), 4096).unwrap();
        let mut tx = db.begin().unwrap();
        for bucket in [LOGS_BUCKET, CONF_BUCKET] {
            tx.create_bucket_if_not_exists(bucket).unwrap();
        }
        tx.put(LOGS_BUCKET, &Index(1).to_key(), &as_noop).unwrap();
        tx.put(CONF_BUCKET, b"FirstIndex", &Index(1).to_key())
            .unwrap();
        tx.commit().unwrap();
        fs::write(cluster.node("a").join(LOG_FILE), db.into_storage()).unwrap();
    }),
    ("CLUSTER-001", &[], |it| {
        it.log("a", 3, &command(3, V3));
        it.log("b", 3, &command(3, V4));
    }),
    ("CLUSTER-002", &[], |it| {
        let other = temp_dir();
        generate(other.path(), "b,d,e", "d");
        fs::remove_dir_all(it.node("b")).unwrap();
        fs::rename(other.path().join("b"), it.node("b")).unwrap();
    }),
    ("CLUSTER-003", &[], |it| {
        it.log(
            "a",
            3,
            &Log {
                appended_at: AppendedAt::from_unix(1, 0),
                ..entry(3, 4, LogType::Noop, b"")
            },
        );
    }),
    ("CLUSTER-004", &[], |it| {
        fs::remove_dir_all(it.node("c")).unwrap()
    }),
    ("CLUSTER-005", &[], |it| {
        for (id, others) in [("a", ["b", "c"]), ("b", ["a", "c"]), ("c", ["a", "b"])] {
            it.log(
                id,
                3,
                &entry(3, 4, LogType::Configuration, &members(&others)),
            );
        }
    }),
    ("CLUSTER-006", &[], |it| {
        fs::remove_dir_all(it.0.path()).unwrap();
        generate(it.0.path(), "a,b,c,d", "a");
    }),
    ("CLUSTER-007", &[], |it| {
        it.cluster_file(|text| text.replace("b.example", "d.example"))
    }),
    ("CLUSTER-008", &[], |it| {
        it.cluster_file(|text| text.replace("\"leader\": \"a\"", "\"leader\": \"b\""))
    }),
    ("CLUSTER-009", &[], |it| it.cluster_file(|_| "{".to_owned())),
    ("CLUSTER-010", &[], |it| {
        it.runs();
        it.stable("b", LAST_VOTE_TERM, &1009_u64.to_be_bytes());
        it.stable("b", LAST_VOTE_CAND, b"c.example:50050");
        it.stable("b", CURRENT_TERM, &1009_u64.to_be_bytes());
    }),
    ("CLUSTER-011", &[], |it| {
        it.log("a", 3, &command(3, V3));
        it.log("b", 3, &command(3, &changed(V3, HASH, b"another")));
    }),
    ("CLUSTER-012", &[], |it| {
        let directory = it.snapshot(
            |meta| ours(meta).replace("\"CRC\":\"", "\"CRC\":\"AAAA"),
            V3,
        );
        let other = it.node("b").join("snapshots");
        fs::create_dir_all(&other).unwrap();
        fs::rename(directory, other.join("1-1-9")).unwrap();
        it.snapshot(ours, V3);
    }),
    ("CLUSTER-013", &[], |it| {
        ["b", "c"]
            .iter()
            .for_each(|id| fs::remove_dir_all(it.node(id)).unwrap())
    }),
    ("CLUSTER-014", &[], |it| {
        it.log("a", 3, &dated(entry(3, 9, LogType::Noop, b"")));
        it.stable("a", CURRENT_TERM, &9_u64.to_be_bytes());
    }),
    ("CLUSTER-015", &[], |it| {
        it.runs();
        it.log("a", 3, &dated(entry(3, 4, LogType::Noop, b"")));
    }),
    ("CLUSTER-016", &[], |it| {
        it.runs();
        ["a", "b"].iter().for_each(|id| {
            it.log(
                id,
                3,
                &dated(entry(3, 4, LogType::Configuration, &members(&["a", "b"]))),
            )
        });
    }),
    ("CLUSTER-017", &[], |it| {
        it.runs();
        let moved = members_at(&[
            ("a", "a.example:50050"),
            ("b", "b.example:50050"),
            ("c", "c.new:50050"),
        ]);
        ["a", "b"]
            .iter()
            .for_each(|id| it.log(id, 3, &dated(entry(3, 4, LogType::Configuration, &moved))));
    }),
    ("CLUSTER-018", &[], |it| {
        it.runs();
        it.snapshot(
            |meta| ours(meta).replace("\"Index\":1,\"Term\":1", "\"Index\":2,\"Term\":4"),
            V3,
        );
        let alone = encoded(&dated(entry(3, 4, LogType::Noop, b"")));
        it.rewrite(
            LOG_FILE,
            LOGS_BUCKET,
            &[(Index(3).to_key().to_vec(), alone)],
        );
        it.log("b", 3, &dated(entry(3, 5, LogType::Noop, b"")));
    }),
    ("CLUSTER-019", &[], |it| {
        fs::copy(it.node("b").join(LOG_FILE), it.node("c").join(LOG_FILE)).unwrap();
    }),
    ("CLUSTER-020", &[], |it| {
        it.runs();
        let wrong = members_at(&[
            ("a", "a.example:50050"),
            ("b", "b.example:50050"),
            ("c", "http://c.example:50050"),
        ]);
        ["a", "b", "c"]
            .iter()
            .for_each(|id| it.log(id, 3, &dated(entry(3, 4, LogType::Configuration, &wrong))));
    }),
    ("CLUSTER-021", &[], |it| {
        it.runs();
        let moved = members_at(&[
            ("a", "a.example:8547"),
            ("b", "b.example:50050"),
            ("c", "c.example:50050"),
        ]);
        ["a", "b", "c"]
            .iter()
            .for_each(|id| it.log(id, 3, &dated(entry(3, 4, LogType::Configuration, &moved))));
    }),
    ("CLUSTER-022", &[], |it| {
        it.runs();
        let led = |index| dated(entry(index, 5, LogType::Noop, b""));
        ["b", "c"].iter().for_each(|id| it.log(id, 3, &led(3)));
        ["a", "b", "c"]
            .iter()
            .for_each(|id| it.vote(id, 5, "a.example:50050"));
    }),
    ("CLUSTER-023", &[], |it| {
        it.runs();
        it.vote("a", 5, "127.0.1.1:50050");
    }),
    ("CLUSTER-024", &[], |it| {
        it.log(
            "a",
            1,
            &entry(1, 1, LogType::Configuration, &members(&["a"])),
        );
        it.log("a", 2, &entry(2, 4, LogType::Noop, b""));
        it.log("a", 3, &dated(entry(3, 5, LogType::Noop, b"")));
    }),
    ("CLUSTER-025", &[], |it| {
        it.earlier();
        ["a", "b", "c"]
            .iter()
            .for_each(|id| it.log(id, 3, &dated(entry(3, 5, LogType::Noop, b""))));
    }),
    ("CLUSTER-027", &[], |cluster| {
        cluster.runs();
        fs::remove_dir_all(cluster.node("c")).unwrap();
        for id in ["a", "b"] {
            cluster.log(
                id,
                3,
                &dated(entry(
                    3,
                    4,
                    LogType::Configuration,
                    &members(&["a", "b", "c", "d"]),
                )),
            );
        }
    }),
    ("CLUSTER-028", &[], |cluster| {
        cluster.runs();
        fs::remove_dir_all(cluster.node("b")).unwrap();
        fs::rename(cluster.node("c"), cluster.node("d")).unwrap();
        for id in ["a", "d"] {
            cluster.log(id, 3, &dated(command(3, V3)));
        }
        cluster.log(
            "d",
            4,
            &dated(entry(
                4,
                4,
                LogType::Configuration,
                &members(&["a", "b", "c", "d"]),
            )),
        );
        let block_102 = Envelope::decode(V4).unwrap().child().unwrap().encode();
        cluster.log("d", 5, &dated(command(5, V4)));
        cluster.log("d", 6, &dated(command(6, &block_102)));
    }),
    ("REPORT-001", &[], |it| {
        (5..305).for_each(|at| it.log("a", at * 2, &entry(at * 2, 4, LogType::Noop, b"")))
    }),
];

/// Writes a list of members with `a` and one more.
fn expect(cluster: &Cluster, more: &str) {
    let text = format!(r#"[{{"id": "a", "address": "a.example:50050"}}, {more}]"#);
    fs::write(cluster.0.path().join("expected.json"), text).unwrap();
}

fn verify(cluster: &Cluster, flags: &[&str]) -> Value {
    let dir = cluster.0.path().to_str().unwrap();
    let expected = cluster.0.path().join("expected.json");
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
}

fn ids(report: &Value) -> BTreeSet<&str> {
    report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .map(|finding| finding["id"].as_str().unwrap())
        .collect()
}

/// What a report says, a finding a line: the first three of each id, and without the missing head that is usual here.
fn told(report: &Value, cluster: &Cluster) -> String {
    let word = |found: &Value| {
        found
            .as_str()
            .map_or_else(|| found.to_string(), str::to_owned)
    };
    let mut lines: BTreeMap<String, Vec<String>> = BTreeMap::new();
    // Room on volumes is the machine's.
    let is_told = |finding: &&Value| finding["id"] != "PAY-002" && finding["id"] != "NODE-033";
    for finding in report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(is_told)
    {
        let [severity, id, place, message] =
            ["severity", "id", "place", "message"].map(|field| word(&finding[field]));
        let line = format!("    {severity} {id} {place}: {message}\n");
        lines.entry(id).or_default().push(line);
    }
    let few: String = lines
        .into_values()
        .flat_map(|lines| lines.into_iter().take(3))
        .collect();
    few.replace(cluster.0.path().to_str().unwrap(), "state")
}

/// And the reports have the form of the schema.
#[test]
fn each_finding_happens() {
    let validator = jsonschema::validator_for(&strict_schema("verify")).unwrap();
    assert!(!validator.is_valid(&serde_json::json!({"verdict": "fine"})));
    let mut text = String::new();
    for (id, flags, change) in CASES {
        let cluster = Cluster::new();
        change(&cluster);
        let report = verify(&cluster, flags);
        assert!(ids(&report).contains(id), "{id}: {report:#}");
        let errors: Vec<String> = validator
            .iter_errors(&report)
            .map(|error| error.to_string())
            .collect();
        assert_eq!(errors, [""; 0], "{id}: {report:#}");
        // Whose files they are depends on who tests.
        if *id != "NODE-007" {
            text += &format!("{id}\n{}", told(&report, &cluster));
        }
        assert!(
            ids(&verify(&cluster, &[*flags, &["--ignore", id]].concat()))
                .iter()
                .all(|found| found != id)
        );
    }
    insta::assert_snapshot!(text);
}

#[test]
fn the_outlook_and_what_to_do_fit_a_screen() {
    let cluster = Cluster::new();
    cluster.earlier();
    cluster.runs();
    let path = cluster.node("b").join(LOG_FILE);
    let mut log = fs::read(&path).unwrap();
    // The page that both buckets are in.
    let root = usize::from(log[32 + 4096 * usize::from(log[64] < log[4096 + 64])]);
    log[root * 4096 + 8] ^= 1;
    fs::write(&path, log).unwrap();
    let (code, text, _) = run_in(
        cluster.0.path(),
        &["verify", "--state-dir", ".", "--ignore", "PAY-002"],
    );
    assert_eq!(code, 1, "{text}");
    assert!(
        text.contains("BOLT-016") && text.contains("conductor_removeServer"),
        "{text}"
    );
    let on_screen = text
        .lines()
        .skip_while(|line| !line.starts_with("Quorum:"))
        .count();
    assert!(
        (1..=24).contains(&on_screen) && text.lines().all(|line| line.len() <= 80),
        "{text}"
    );
}

/// The findings of this id.
fn of_id<'a>(report: &'a Value, id: &'a str) -> impl Iterator<Item = &'a Value> {
    report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(move |finding| finding["id"] == id)
}

fn severities(report: &Value, id: &str) -> Vec<String> {
    of_id(report, id)
        .map(|finding| finding["severity"].as_str().unwrap().to_owned())
        .collect()
}

/// Long enough for several threads, each of which reads a part.
#[test]
fn a_difference_at_the_end_of_long_logs_is_found_where_it_is() {
    let cluster = Cluster::new();
    let members = members(&["a", "b", "c"]);
    for id in ["a", "b", "c"] {
        let log = |index| match index {
            1 => entry(1, 1, LogType::Configuration, &members),
            _ => dated(command(index, &[u8::from(id == "a" && index == 990); 6000])),
        };
        let pairs: Vec<_> = (1..=1000)
            .map(|index| (Index(index).to_key().to_vec(), encoded(&log(index))))
            .collect();
        cluster.rewrite_of(id, LOG_FILE, LOGS_BUCKET, &pairs);
    }
    let report = verify(&cluster, &[]);
    let found = of_id(&report, "CLUSTER-001");
    let places: Vec<_> = found
        .map(|it| {
            (
                it["place"]["node"].as_str(),
                it["place"]["first_index"].as_u64(),
            )
        })
        .collect();
    assert_eq!(
        places,
        [(Some("a"), Some(990))],
        "the two that agree are right"
    );
}

/// `a` was generated anew by this release, in a cluster that an earlier one generated: raft takes the two entries for one.
#[test]
fn the_members_once_more_are_no_difference_to_a_noop_that_was_generated() {
    let found = |again: &[&str]| {
        let cluster = Cluster::new();
        cluster.log(
            "a",
            2,
            &entry(2, 4, LogType::Configuration, &members(again)),
        );
        ["b", "c"]
            .iter()
            .for_each(|id| cluster.log(id, 2, &entry(2, 4, LogType::Noop, b"")));
        ["a", "b", "c"]
            .iter()
            .for_each(|id| cluster.log(id, 3, &dated(entry(3, 5, LogType::Noop, b""))));
        severities(&verify(&cluster, &[]), "CLUSTER-001").len()
    };
    assert_eq!((found(&["a", "b", "c"]), found(&["a", "b"])), (0, 1));
}

/// What most have is right; an entry of another term says nothing of this one.
#[test]
fn who_differs_from_most_is_named() {
    for (contents, expected) in [
        (
            &[
                ("a", 4, 1),
                ("b", 4, 2),
                ("c", 4, 3),
                ("d", 4, 3),
                ("e", 4, 3),
            ][..],
            &["a", "b"][..],
        ),
        (&[("a", 4, 1), ("b", 4, 2), ("c", 5, 2)], &["b"]),
        (&[("a", 4, 1), ("b", 4, 2), ("c", 4, 2)], &["a"]),
    ] {
        let cluster = Cluster(temp_dir());
        let all: Vec<&str> = contents.iter().map(|(id, ..)| *id).collect();
        generate(cluster.0.path(), &all.join(","), "a");
        cluster.runs_on(&all);
        for (id, term, byte) in contents {
            cluster.log(id, 3, &dated(entry(3, *term, LogType::Command, &[*byte])));
        }
        let report = verify(&cluster, &[]);
        let nodes: Vec<&str> = of_id(&report, "CLUSTER-001")
            .map(|it| it["place"]["node"].as_str().unwrap())
            .collect();
        assert_eq!(nodes, expected, "{contents:?}");
    }
}

/// The look at a server is over when others are looked at, and what was found is looked for again.
#[test]
fn what_is_wrong_is_still_wrong_when_a_server_moves_during_the_look() {
    let cluster = Cluster::new();
    cluster.runs();
    cluster.log("a", 3, &dated(command(3, V3)));
    cluster.log("b", 3, &dated(command(3, V4)));
    let moved = AtomicBool::new(false);
    let moves = Watching(|_| {
        if !moved.swap(true, Ordering::Relaxed) {
            cluster.stable("c", "Other", b"x");
        }
    });
    let report = op_conductor_init::verify::verify(cluster.0.path(), None, &moves).unwrap();
    assert!(moved.load(Ordering::Relaxed));
    let ids: BTreeSet<&str> = report.findings.iter().map(|finding| finding.id).collect();
    assert!(ids.contains("CLUSTER-001"), "{ids:?}");

    // But the leader's last entry is on its way to the others.
    let cluster = Cluster::new();
    cluster.runs();
    cluster.log("a", 3, &dated(entry(3, 4, LogType::Noop, b"")));
    let last = |moves: bool| {
        let seen = AtomicUsize::new(0);
        let moves = Watching(|_| {
            // With the last of the seven entries one server at least has been read.
            if seen.fetch_add(1, Ordering::Relaxed) == 6 && moves {
                ["a", "b", "c"]
                    .iter()
                    .for_each(|id| cluster.stable(id, "Other", b"x"));
            }
        });
        let report = op_conductor_init::verify::verify(cluster.0.path(), None, &moves).unwrap();
        report
            .findings
            .iter()
            .any(|finding| finding.id == "CLUSTER-015")
    };
    assert!(last(false) && !last(true));
}

/// The first call of all may have been stopped before a server had its directory.
#[test]
fn a_stage_without_a_server_is_reported() {
    let dir = temp_dir();
    let path = dir.path().to_str().unwrap();
    let (code, _, stderr) = run_in(dir.path(), &["verify", "--state-dir", path]);
    assert_eq!(code, 2, "{stderr}");
    fs::create_dir(dir.path().join(".op-conductor-init-x")).unwrap();
    let report = run(&["verify", "--state-dir", path, "--format", "json"]);
    assert_eq!(severities(&report, "NODE-005"), ["warning"]);
    assert_eq!(report["verdict"], "fine", "{report:#}");
    let steps = report["what_to_do"]["steps"].as_array().unwrap();
    assert!(
        steps
            .iter()
            .all(|step| step.get("command").is_none() && step.get("rpc").is_none()),
        "{report:#}"
    );
}

/// Entries are compared in blocks of adjacent indexes.
#[test]
fn differences_far_from_each_other_are_all_found() {
    let cluster = Cluster::new();
    for id in ["a", "b", "c"] {
        let byte = |index| u8::from(id == "a" && [20, 4150].contains(&index));
        let log = |index| dated(entry(index, 4, LogType::Noop, &[byte(index)]));
        let pairs: Vec<_> = (1..=4200)
            .map(|index| (Index(index).to_key().to_vec(), encoded(&log(index))))
            .collect();
        cluster.rewrite_of(id, LOG_FILE, LOGS_BUCKET, &pairs);
    }
    let report = verify(&cluster, &[]);
    let found = of_id(&report, "CLUSTER-001");
    assert_eq!(
        found
            .map(|it| it["place"]["first_index"].as_u64().unwrap())
            .collect::<Vec<_>>(),
        [20, 4150]
    );
}

/// Nor does it vote.
#[test]
fn a_server_that_cannot_start_elects_nobody() {
    let cluster = Cluster::new();
    let next = || verify(&cluster, &[])["next_leaders"].clone();
    cluster.log("b", 9, &command(9, V3));
    assert_eq!(next(), serde_json::json!(["a"]));
    cluster.log("c", 9, &command(9, V3));
    assert_eq!(next(), serde_json::json!([]));
}

#[test]
fn whether_a_release_reads_the_stores_is_known_when_all_can_be_read() {
    let read = |change: fn(&Cluster)| {
        let cluster = Cluster::new();
        change(&cluster);
        verify(&cluster, &["--for", "v0.9.4"])["checked_for"]["reads_stores"].clone()
    };
    assert_eq!(read(|_| ()), true);
    assert_eq!(
        read(|it| it.put("a", LOG_FILE, &Index(3).to_key(), b"x")),
        false
    );
    assert_eq!(
        read(|it| fs::write(it.node("a").join(LOG_FILE), b"x").unwrap()),
        Value::Null
    );
}

/// A leader that was heard by no quorum for so long would have stepped down, but two of five voters may well have missed all that.
#[test]
fn entries_of_a_day_that_a_majority_lacks_were_not_stored_or_are_lost() {
    for here in [&["a", "b", "c"][..], &["a", "b", "c", "d"]] {
        let cluster = Cluster(temp_dir());
        generate(cluster.0.path(), "a,b,c,d,e", "a");
        cluster.runs_on(here);
        for id in ["a", "b", "c", "d", "e"]
            .iter()
            .filter(|id| !here.contains(id))
        {
            fs::remove_dir_all(cluster.node(id)).unwrap();
        }
        for (index, second) in [(3, 0), (4, 86_400)] {
            let appended_at = AppendedAt::from_unix(1_700_000_000 + second, 0);
            cluster.log(
                "a",
                index,
                &Log {
                    appended_at,
                    ..entry(index, 4, LogType::Noop, b"")
                },
            );
        }
        let report = verify(&cluster, &[]);
        let found: BTreeSet<&str> = ids(&report)
            .into_iter()
            .filter(|id| ["CLUSTER-014", "CLUSTER-015"].contains(id))
            .collect();
        assert_eq!(found, BTreeSet::from(["CLUSTER-015"]), "{report:#}");
        let message = of_id(&report, "CLUSTER-015").next().unwrap()["message"]
            .as_str()
            .unwrap();
        let names_duration_and_servers =
            message.contains("86400") && message.contains("b, c and d");
        assert_eq!(names_duration_and_servers, here.len() == 4, "{message}");
    }
}

#[test]
fn a_term_below_that_of_the_snapshot_is_an_error() {
    let cluster = Cluster::new();
    cluster.snapshot(|meta| meta.replace("\"Term\":1", "\"Term\":1009"), V3);
    assert_eq!(severities(&verify(&cluster, &[]), "RAFT-011"), ["error"]);
}

/// Its own log no longer has the entry.
#[test]
fn another_log_has_the_entry_of_a_snapshot_in_no_later_term() {
    for (term, expected) in [(3, 1), (4, 0), (5, 0)] {
        let cluster = Cluster::new();
        cluster.runs();
        let alone = encoded(&dated(entry(3, 6, LogType::Noop, b"")));
        cluster.rewrite(
            LOG_FILE,
            LOGS_BUCKET,
            &[(Index(3).to_key().to_vec(), alone)],
        );
        cluster.snapshot(
            |meta| {
                ours(meta).replace(
                    "\"Index\":1,\"Term\":1",
                    &format!("\"Index\":2,\"Term\":{term}"),
                )
            },
            V3,
        );
        let report = verify(&cluster, &[]);
        // Where a quorum has confirmed the other entry, it is the state of another run.
        let found = ["SNAP-011", "CLUSTER-002"].map(|id| severities(&report, id).len());
        assert_eq!(
            found.iter().sum::<usize>(),
            expected,
            "a snapshot of term {term}: {report:#}"
        );
    }
}

#[test]
fn only_the_newest_snapshot_counts_for_where_the_log_begins() {
    let cluster = Cluster::new();
    let newest = cluster.snapshot(|meta| meta.replace("\"Term\":1", "\"Term\":2"), V3);
    fs::rename(newest, cluster.node("a").join("snapshots/newest")).unwrap();
    cluster.snapshot(|meta| meta.replace("\"Index\":1,", "\"Index\":4,"), V3);
    let pair = (Index(5).to_key().to_vec(), encoded(&command(5, V3)));
    cluster.rewrite(LOG_FILE, LOGS_BUCKET, &[pair]);
    assert_eq!(severities(&verify(&cluster, &[]), "RAFT-015"), ["error"]);
}

#[test]
fn same_entries_behind_different_ones_are_an_error() {
    let cluster = Cluster::new();
    for (id, term) in [("a", 4), ("b", 5)] {
        cluster.log(id, 3, &entry(3, term, LogType::Noop, b""));
        cluster.log(id, 4, &entry(4, 9, LogType::Noop, b""));
    }
    assert_eq!(severities(&verify(&cluster, &[]), "CLUSTER-001"), ["error"]);
}

/// A log that begins later has lost the entry of a higher block.
#[test]
fn another_block_in_the_snapshot_is_an_error_unless_it_can_be_of_before_the_log() {
    let number = u64::from_le_bytes(V3[NUMBER..NUMBER + 8].try_into().unwrap());
    let at_3 = |meta: &str| meta.replace("\"Index\":1,\"Term\":1", "\"Index\":3,\"Term\":4");
    for (first, logged, expected) in [
        (1, number - 1, 1),
        (3, number - 1, 0),
        (3, number, 1),
        (3, number + 1, 1),
    ] {
        let cluster = Cluster::new();
        let entry = command(
            3,
            &changed(
                &changed(V3, NUMBER, &logged.to_le_bytes()),
                HASH,
                b"another",
            ),
        );
        match first {
            1 => cluster.log("a", 3, &entry),
            _ => cluster.rewrite(
                LOG_FILE,
                LOGS_BUCKET,
                &[(Index(3).to_key().to_vec(), encoded(&entry))],
            ),
        }
        cluster.snapshot(at_3, V3);
        let found = severities(&verify(&cluster, &[]), "SNAP-013").len();
        assert_eq!(
            found, expected,
            "a log from {first} on with block {logged}, and {number} in the snapshot"
        );
    }
}

/// Releases differ in which they keep when numbers go back.
#[test]
fn the_highest_and_the_last_block_of_the_log_are_both_right_in_a_snapshot() {
    for (state, expected) in [(V4, 0), (V3, 0), (V3_ISTHMUS, 1)] {
        let cluster = Cluster::new();
        [(3, V4), (4, V3)]
            .iter()
            .for_each(|(index, block)| cluster.log("a", *index, &command(*index, block)));
        cluster.snapshot(
            |meta| meta.replace("\"Index\":1,\"Term\":1", "\"Index\":4,\"Term\":4"),
            state,
        );
        assert_eq!(
            severities(&verify(&cluster, &[]), "SNAP-013").len(),
            expected
        );
    }
}

#[test]
fn a_snapshot_that_a_release_cannot_read_is_an_error() {
    let cluster = Cluster::new();
    cluster.snapshot(same, V4);
    assert_eq!(
        severities(&verify(&cluster, &["--for", "v0.1.0-rc.1"]), "PAY-005"),
        ["error"]
    );
    assert_eq!(
        severities(&verify(&cluster, &["--for", "v0.9.4"]), "PAY-005"),
        [""; 0]
    );
}

#[test]
fn voters_are_counted_by_the_members_of_now() {
    let cluster = Cluster::new();
    let dated = |ids: &[&str]| {
        let appended_at = AppendedAt::from_unix(1_700_000_000, 0);
        Log {
            appended_at,
            ..entry(3, 4, LogType::Configuration, &members(ids))
        }
    };
    cluster.log("a", 3, &dated(&["a", "b", "c", "d"]));
    assert_eq!(
        severities(&verify(&cluster, &[]), "CLUSTER-006"),
        ["warning"]
    );
    cluster.log("a", 3, &dated(&["a", "b", "c"]));
    assert_eq!(severities(&verify(&cluster, &[]), "CLUSTER-006"), [""; 0]);
}

#[test]
fn a_gap_is_an_error_only_behind_the_snapshot() {
    for (snapshot, expected) in [(7, "error"), (8, "note")] {
        let cluster = Cluster::new();
        cluster.snapshot(
            |meta| meta.replace("\"Index\":1,", &format!("\"Index\":{snapshot},")),
            V3,
        );
        cluster.log("a", 9, &command(9, V3));
        assert_eq!(
            severities(&verify(&cluster, &[]), "RAFT-005"),
            [expected],
            "a snapshot up to {snapshot}"
        );
        let (code, _, stderr) = run_in(cluster.0.path(), &["log", "export", "--state-dir", "a"]);
        assert_eq!(code, if expected == "error" { 2 } else { 0 }, "{stderr}");
        let names_first_index = stderr
            .split(|character: char| !character.is_ascii_digit())
            .any(|digits| digits == "9");
        assert!(
            stderr.contains("log import") && names_first_index,
            "{stderr}"
        );
    }
}

/// Those of pages are made in tests/it/damage.rs, that of execution clients in tests/it/client.rs, BOLT-025 is told by info, NODE-006 in the library's own tests, and those of
/// machines in tests/it/preflight.rs and tests/it/cases.rs, which has CLUSTER-026 too.
#[test]
fn the_page_has_all_findings_and_no_others() {
    let here = CASES.iter().map(|(id, ..)| (*id).to_owned());
    let elsewhere = (1..=29)
        .map(|number| format!("BOLT-{number:03}"))
        .chain([6, 15, 16, 17, 32, 33].map(|number| format!("NODE-{number:03}")))
        .chain(["PAY-010", "CLUSTER-026"].map(str::to_owned));
    let made: BTreeSet<String> = here.chain(elsewhere).collect();
    // Those of backups, restores, recoveries and salvage happen in the files of their verbs in tests/it.
    let of_verify = |id: &&str| {
        !["BACKUP-", "GUARD-", "RECOVER-", "SALVAGE-", "CUT-"]
            .iter()
            .any(|family| id.starts_with(family))
    };
    let ids = explain::all().iter().map(|explanation| explanation.id);
    let explained: BTreeSet<String> = ids.filter(of_verify).map(str::to_owned).collect();
    assert_eq!(made, explained);
}

#[test]
fn a_junit_report_has_a_failure_for_each_error() {
    let cluster = Cluster::new();
    fs::remove_file(cluster.node("a").join(STABLE_FILE)).unwrap();
    let directory = temp_dir();
    let file = directory.path().join("verify.xml");
    let report = verify(&cluster, &["--junit", file.to_str().unwrap()]);
    let errors = report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| finding["severity"] == "error")
        .count();
    let written =
        quick_junit::Report::deserialize_from_str(&fs::read_to_string(&file).unwrap()).unwrap();
    assert!(
        errors > 0 && written.failures == errors,
        "{errors} errors: {written:?}"
    );
}
