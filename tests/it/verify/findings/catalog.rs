//! Every finding of `verify` is triggered by a test and documented in
//! docs/reference/error-codes.md.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::fs::{File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::time::{Duration, SystemTime};

use op_conductor_init::bolt::Db;
use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::{
    AppendedAt, CONF_BUCKET, CURRENT_TERM, Index, LAST_VOTE_CAND, LAST_VOTE_TERM, LOGS_BUCKET, Log,
    LogType,
};
use op_conductor_init::report::explain;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::testing::SALVAGE_FILE;
use serde_json::Value;

use crate::common::state::V3_PAYLOAD;
use crate::common::{assert_matches_schema, create_unreadable_file, temp_dir};
use crate::fixtures::cluster::{BLOCK_HASH_OFFSET, BLOCK_NUMBER_OFFSET, encode_members, patched};
use crate::fixtures::hard_fork::with_longer_layout;
use crate::verify::findings::fixture::{
    GeneratedCluster, V3_ISTHMUS, V4, at_index_3, command_entry, encode, encode_voters, entry,
    finding_ids, generate, verify_generated, with_cluster_members, with_timestamp,
};

/// The id of a finding, the flags for `verify`, and the change to a generated cluster that triggers
/// the finding.
type Case = (&'static str, &'static [&'static str], fn(&GeneratedCluster));

const EXPECT_FLAGS: &[&str] = &["--expect", "expected.json"];

pub(crate) const CASES: &[Case] = &[
    ("RAFT-001", &[], |cluster| {
        cluster.put("a", LOG_FILE, b"abc", b"");
    }),
    ("RAFT-002", &[], |cluster| {
        cluster.put("a", LOG_FILE, &Index(3).to_key(), b"x");
    }),
    ("RAFT-003", &[], |cluster| {
        cluster.put_log("a", 3, &command_entry(7, V3_PAYLOAD));
    }),
    ("RAFT-004", &[], |cluster| {
        cluster.put_log("a", 0, &entry(0, 1, LogType::Noop, b""));
    }),
    ("RAFT-005", &[], |cluster| {
        cluster.put_log("a", 9, &command_entry(9, V3_PAYLOAD));
    }),
    ("RAFT-005", &[], |cluster| {
        cluster.snapshot(
            |meta| meta.replace("\"Index\":1,", "\"Index\":8,"),
            V3_PAYLOAD,
        );
        cluster.put_log("a", 9, &command_entry(9, V3_PAYLOAD));
    }),
    ("RAFT-006", &[], |cluster| {
        cluster.put_log("a", 3, &entry(3, 1, LogType::Noop, b""));
    }),
    ("RAFT-007", &[], |cluster| {
        cluster.put_log("a", 3, &entry(3, 4, LogType::Unknown(9), b""));
    }),
    ("RAFT-008", &[], |cluster| {
        cluster.put_log("a", 3, &entry(3, 4, LogType::Configuration, b"x"));
    }),
    ("RAFT-009", &[], |cluster| {
        cluster.put_log(
            "a",
            3,
            &entry(3, 4, LogType::Configuration, &encode_voters(&["a", "a"])),
        );
    }),
    ("RAFT-010", &[], |cluster| {
        // Encode the entry type as a msgpack uint8 instead of a fixint.
        let mut value = encode(&entry(3, 4, LogType::Noop, b""));
        let last = value.pop().unwrap();
        value.extend([0xcc, last]);
        cluster.put("a", LOG_FILE, &Index(3).to_key(), &value);
    }),
    ("RAFT-011", &[], |cluster| {
        cluster.put_stable("a", CURRENT_TERM, &1_u64.to_be_bytes());
    }),
    ("RAFT-012", &[], |cluster| {
        cluster.put_stable("a", LAST_VOTE_TERM, &1099_u64.to_be_bytes());
    }),
    ("RAFT-013", &[], |cluster| {
        let term = 4_u64.to_be_bytes().to_vec();
        let pairs =
            [CURRENT_TERM, LAST_VOTE_TERM].map(|key| (key.as_bytes().to_vec(), term.clone()));
        cluster.rewrite_store_of_a(STABLE_FILE, CONF_BUCKET, &pairs);
    }),
    ("RAFT-014", &[], |cluster| {
        cluster.put_stable("a", "Other", b"x");
    }),
    ("RAFT-015", &[], |cluster| {
        let pair = (
            Index(5).to_key().to_vec(),
            encode(&command_entry(5, V3_PAYLOAD)),
        );
        cluster.rewrite_store_of_a(LOG_FILE, LOGS_BUCKET, &[pair]);
    }),
    ("RAFT-016", &[], |cluster| {
        cluster.put_stable("a", CURRENT_TERM, b"7");
    }),
    ("RAFT-018", &[], |cluster| {
        cluster.put_stable("a", CURRENT_TERM, &u64::MAX.to_be_bytes());
    }),
    ("RAFT-017", &[], |cluster| {
        // Clear the flags of the last element of the root page, which is the bucket `logs`.
        let path = cluster.join("a").join(LOG_FILE);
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
    ("SNAP-001", &[], |cluster| {
        fs::create_dir_all(cluster.join("a").join("snapshots/1-1-1")).unwrap();
    }),
    ("SNAP-002", &[], |cluster| {
        fs::remove_file(
            cluster
                .snapshot(str::to_owned, V3_PAYLOAD)
                .join("state.bin"),
        )
        .unwrap();
    }),
    ("SNAP-003", &[], |cluster| {
        drop(cluster.snapshot(str::to_owned, &patched(V3_PAYLOAD, 600, b"\xff\xff")));
    }),
    ("SNAP-004", &[], |cluster| {
        drop(cluster.snapshot(|meta| meta.replace("\"Size\":", "\"Size\":1"), V3_PAYLOAD));
    }),
    ("SNAP-005", &[], |cluster| {
        drop(cluster.snapshot(|meta| meta.replace("1-1-9", "1-1-8"), V3_PAYLOAD));
    }),
    ("SNAP-006", &[], |cluster| {
        drop(cluster.snapshot(|meta| meta.replace("\"Term\":1", "\"Term\":2"), V3_PAYLOAD));
    }),
    ("SNAP-007", &[], |cluster| {
        drop(cluster.snapshot(
            |meta| meta.replace("\"Suffrage\":0", "\"Suffrage\":1"),
            V3_PAYLOAD,
        ));
    }),
    ("SNAP-008", &[], |cluster| {
        drop(cluster.snapshot(
            |meta| meta.replace("ionIndex\":1", "ionIndex\":2"),
            V3_PAYLOAD,
        ));
    }),
    ("SNAP-009", &[], |cluster| {
        drop(cluster.snapshot(
            |meta| meta.replace("\"Address\":\"address", "\"Address\":\"other"),
            V3_PAYLOAD,
        ));
    }),
    ("SNAP-010", &[], |cluster| {
        drop(cluster.snapshot(str::to_owned, b""));
    }),
    ("SNAP-011", &[], |cluster| {
        drop(cluster.snapshot(|meta| meta.replace("\"Term\":1", "\"Term\":2"), V3_PAYLOAD));
    }),
    ("SNAP-012", &[], |cluster| {
        drop(cluster.snapshot(str::to_owned, V3_PAYLOAD));
    }),
    ("SNAP-013", &[], |cluster| {
        cluster.put_log("a", 3, &command_entry(3, V3_PAYLOAD));

        cluster.snapshot(
            at_index_3,
            &patched(V3_PAYLOAD, BLOCK_HASH_OFFSET, b"another"),
        );
    }),
    ("SNAP-014", &[], |cluster| {
        let first = cluster.snapshot(str::to_owned, V3_PAYLOAD);
        for number in 10..19 {
            let copy = first.with_file_name(format!("1-1-{number}"));
            fs::create_dir(&copy).unwrap();
            for name in ["meta.json", "state.bin"] {
                fs::copy(first.join(name), copy.join(name)).unwrap();
            }
        }
    }),
    ("NODE-031", &[], |cluster| {
        cluster.rewrite_store_of_a(LOG_FILE, LOGS_BUCKET, &[]);
        fs::rename(cluster.join("a"), cluster.join("B")).unwrap();
    }),
    ("SNAP-016", &[], |cluster| {
        let without_state = |meta: &str| {
            let (start, _) = meta.split_once("\"Size\"").unwrap();
            format!(r#"{start}"Size":0,"CRC":"AAAAAAAAAAA="}}"#)
        };
        drop(cluster.snapshot(without_state, b""));
    }),
    ("SNAP-015", &[], |cluster| {
        let name = "1-1-1600000000000";
        let old = cluster.snapshot(|meta| meta.replace("1-1-9", name), V3_PAYLOAD);
        fs::rename(&old, old.with_file_name(name)).unwrap();
    }),
    ("PAY-001", &[], |cluster| {
        cluster.put_log(
            "a",
            3,
            &command_entry(3, &patched(V3_PAYLOAD, 40, b"changed")),
        );
    }),
    ("PAY-002", &[], |_| ()),
    ("PAY-003", &[], |cluster| {
        cluster.put_log("a", 3, &command_entry(3, b"x"));
    }),
    ("PAY-012", &[], |cluster| {
        cluster.put_log("a", 3, &command_entry(3, &with_longer_layout(V4)));
    }),
    ("PAY-004", &[], |cluster| {
        cluster.put_log("a", 3, &command_entry(3, V4));
        cluster.put_log("a", 4, &command_entry(4, V3_PAYLOAD));
    }),
    ("PAY-011", &[], |cluster| {
        cluster.put_log("a", 3, &command_entry(3, V4));
        cluster.put_log("a", 4, &command_entry(4, V3_PAYLOAD));
    }),
    ("PAY-005", &["--for", "v0.1.0-rc.1"], |cluster| {
        cluster.put_log("a", 3, &command_entry(3, V4));
    }),
    ("PAY-006", &[], |cluster| {
        cluster.put_log("a", 3, &command_entry(3, V3_ISTHMUS));
    }),
    ("PAY-007", &[], |cluster| {
        let number = u64::from_le_bytes(
            V3_PAYLOAD[BLOCK_NUMBER_OFFSET..BLOCK_NUMBER_OFFSET + 8]
                .try_into()
                .unwrap(),
        );
        cluster.put_log("a", 3, &command_entry(3, V3_PAYLOAD));
        cluster.put_log(
            "a",
            4,
            &command_entry(
                4,
                &patched(V3_PAYLOAD, BLOCK_NUMBER_OFFSET, &(number + 1).to_le_bytes()),
            ),
        );
    }),
    ("PAY-008", &[], |cluster| {
        cluster.put_log("a", 3, &command_entry(3, V3_PAYLOAD));
        cluster.put_log(
            "a",
            4,
            &command_entry(4, &patched(V3_PAYLOAD, BLOCK_HASH_OFFSET, b"another")),
        );
    }),
    ("PAY-009", &[], |cluster| {
        cluster.append_first_entry();
        let unfinished = cluster.join("a").join("snapshots/4-2-1.tmp");
        fs::create_dir_all(&unfinished).unwrap();
        fs::write(unfinished.join("state.bin"), "").unwrap();
    }),
    ("NODE-001", &[], |cluster| {
        fs::remove_file(cluster.join("a").join(STABLE_FILE)).unwrap();
    }),
    ("NODE-002", &[], |cluster| {
        fs::rename(cluster.join("a"), cluster.join("d")).unwrap();
    }),
    ("NODE-003", &[], |cluster| {
        cluster.rewrite_store_of_a(LOG_FILE, b"other", &[]);
    }),
    ("NODE-004", &[], |cluster| {
        let stage = cluster.join(".op-conductor-init-x");
        fs::create_dir(&stage).unwrap();
        let journal = r#"{"version":1,"replaced":".replaced-1","entries":[{"name":"a","new":{"inode":1,"file_count":1,"total_len":0,"written_ns":null},"old":null}]}"#;
        fs::write(stage.join("journal.json"), journal).unwrap();
    }),
    ("NODE-005", &[], |cluster| {
        fs::create_dir(cluster.join(".op-conductor-init-x")).unwrap();
    }),
    ("NODE-007", &[], |cluster| {
        let directory = cluster.join("a");
        let log = cluster.join("a").join(LOG_FILE);
        // Root can write any file, so give the directory to another user.
        if fs::metadata(&directory).unwrap().uid() == 0 {
            chown(directory, Some(1000), Some(1000)).unwrap();
        }
        fs::set_permissions(log, Permissions::from_mode(0o400)).unwrap();
    }),
    ("NODE-008", EXPECT_FLAGS, |cluster| {
        write_expected_members(cluster, r#"{"id": "d", "address": "d.example:50050"}"#);
    }),
    ("NODE-009", EXPECT_FLAGS, |cluster| {
        write_expected_members(cluster, r#"{"id": "b", "address": "b.example:50050"}"#);
    }),
    ("NODE-010", EXPECT_FLAGS, |cluster| {
        write_expected_members(cluster, r#"{"id": "b", "address": "b.internal:50050"}"#);
    }),
    ("NODE-011", EXPECT_FLAGS, |cluster| {
        write_expected_members(
            cluster,
            r#"{"id": "b", "address": "b.example:50050", "non_voter": true}"#,
        );
    }),
    ("NODE-012", &[], |cluster| {
        let [log, stable, other] =
            [LOG_FILE, STABLE_FILE, "other"].map(|name| cluster.join("a").join(name));
        fs::rename(&log, &other).unwrap();
        fs::rename(&stable, &log).unwrap();
        fs::rename(other, stable).unwrap();
    }),
    ("NODE-013", &[], |cluster| {
        fs::copy(
            cluster.join("a").join(STABLE_FILE),
            cluster.join("a").join(LOG_FILE),
        )
        .unwrap();
    }),
    ("NODE-013", &[], |cluster| {
        fs::copy(
            cluster.join("a").join(LOG_FILE),
            cluster.join("a").join(STABLE_FILE),
        )
        .unwrap();
        cluster.rewrite_store_of_a(LOG_FILE, LOGS_BUCKET, &[]);
    }),
    ("NODE-013", &[], |cluster| {
        // Here the stable store is also new and empty.
        fs::copy(
            cluster.join("a").join(STABLE_FILE),
            cluster.join("a").join(LOG_FILE),
        )
        .unwrap();
        cluster.rewrite_store_of_a(STABLE_FILE, CONF_BUCKET, &[]);
    }),
    ("NODE-014", &[], |cluster| {
        cluster.rewrite_store_of_a(LOG_FILE, LOGS_BUCKET, &[]);
    }),
    ("NODE-018", &[], |cluster| {
        let salvage_record =
            r#"{"format_version": 1, "nothing_lost": false, "doubts": ["a page is missing"]}"#;
        fs::write(cluster.join("a").join(SALVAGE_FILE), salvage_record).unwrap();
    }),
    ("NODE-019", &[], |cluster| {
        let log = cluster.join("a").join(LOG_FILE);
        fs::remove_file(&log).unwrap();
        create_unreadable_file(&log);
    }),
    ("NODE-020", &[], |cluster| {
        fs::write(
            cluster.join("a").join(LOG_FILE),
            "a page that says where the file is\n",
        )
        .unwrap();
    }),
    ("NODE-021", &[], |cluster| {
        File::options()
            .write(true)
            .open(cluster.join("a").join(LOG_FILE))
            .unwrap()
            .set_len(8 << 40)
            .unwrap();
    }),
    ("NODE-022", &[], |cluster| {
        fs::create_dir(cluster.join("a").join("raft-wal")).unwrap();
        fs::write(cluster.join("a").join("raft-wal/wal-meta.db"), "").unwrap();
    }),
    ("NODE-023", &[], |cluster| {
        fs::create_dir(cluster.join("a").join("a")).unwrap();
        fs::copy(
            cluster.join("a").join(LOG_FILE),
            cluster.join("a").join("a").join(LOG_FILE),
        )
        .unwrap();
    }),
    ("NODE-024", &[], |cluster| {
        fs::remove_file(cluster.join("a").join(LOG_FILE)).unwrap();
        fs::create_dir(cluster.join("a").join(LOG_FILE)).unwrap();
    }),
    ("NODE-025", &[], |cluster| {
        fs::write(cluster.join("a").join("peers.json"), "[]").unwrap();
    }),
    ("NODE-026", &[], |cluster| {
        fs::copy(
            cluster.join("a").join(LOG_FILE),
            cluster.path().join(LOG_FILE),
        )
        .unwrap();
    }),
    ("NODE-027", &[], |cluster| {
        fs::remove_dir_all(cluster.join("c")).unwrap();
        fs::create_dir(cluster.join("c")).unwrap();
    }),
    ("NODE-028", &[], |cluster| {
        fs::remove_file(cluster.join("a").join(LOG_FILE)).unwrap();
        symlink("/not/mounted/raft-log.db", cluster.join("a").join(LOG_FILE)).unwrap();
    }),
    ("NODE-034", &[], |cluster| {
        let store = File::create(cluster.join("a").join("state.redb")).unwrap();
        store
            .set_len(4096)
            .and_then(|()| store.set_modified(SystemTime::now() + Duration::from_hours(25)))
            .unwrap();
    }),
    ("NODE-029", &[], |cluster| {
        fs::create_dir(cluster.join("a").join("raft-wal")).unwrap();
        let store = File::create(cluster.join("a").join("raft-wal/wal-meta.db")).unwrap();
        store
            .set_modified(SystemTime::now() - Duration::from_hours(1000))
            .unwrap();
    }),
    ("NODE-030", &[], |cluster| {
        let replaced_dir = ".replaced-20260131-235959/a";
        fs::create_dir_all(cluster.join(replaced_dir)).unwrap();
        for name in [LOG_FILE, STABLE_FILE] {
            let _ = fs::copy(
                cluster.join("a").join(name),
                cluster.join(replaced_dir).join(name),
            );
        }
        for id in ["a", "b", "c"] {
            cluster.put_log(id, 2, &with_timestamp(command_entry(2, V3_PAYLOAD)));
        }
        let next = Envelope::decode(V3_PAYLOAD)
            .unwrap()
            .child()
            .unwrap()
            .encode();
        cluster.put_log(replaced_dir, 2, &command_entry(2, &next));
    }),
    ("NODE-035", &[], |cluster| {
        let as_noop = encode(&entry(
            1,
            1,
            LogType::Noop,
            &encode_voters(&["a", "b", "c"]),
        ));
        let mut db = Db::create(Vec::new(), 4096).unwrap();
        let mut tx = db.begin().unwrap();
        for bucket in [LOGS_BUCKET, CONF_BUCKET] {
            tx.create_bucket_if_not_exists(bucket).unwrap();
        }
        tx.put(LOGS_BUCKET, &Index(1).to_key(), &as_noop).unwrap();
        tx.put(CONF_BUCKET, b"FirstIndex", &Index(1).to_key())
            .unwrap();
        tx.commit().unwrap();
        fs::write(cluster.join("a").join(LOG_FILE), db.into_storage()).unwrap();
    }),
    ("CLUSTER-001", &[], |cluster| {
        cluster.put_log("a", 3, &command_entry(3, V3_PAYLOAD));
        cluster.put_log("b", 3, &command_entry(3, V4));
    }),
    ("CLUSTER-002", &[], |cluster| {
        let other = temp_dir();
        generate(other.path(), "b,d,e", "d");
        fs::remove_dir_all(cluster.join("b")).unwrap();
        fs::rename(other.path().join("b"), cluster.join("b")).unwrap();
    }),
    ("CLUSTER-003", &[], |cluster| {
        cluster.put_log(
            "a",
            3,
            &Log {
                appended_at: AppendedAt::from_unix(1, 0),
                ..entry(3, 4, LogType::Noop, b"")
            },
        );
    }),
    ("CLUSTER-004", &[], |cluster| {
        fs::remove_dir_all(cluster.join("c")).unwrap();
    }),
    ("CLUSTER-005", &[], |cluster| {
        for (id, others) in [("a", ["b", "c"]), ("b", ["a", "c"]), ("c", ["a", "b"])] {
            cluster.put_log(
                id,
                3,
                &entry(3, 4, LogType::Configuration, &encode_voters(&others)),
            );
        }
    }),
    ("CLUSTER-006", &[], |cluster| {
        fs::remove_dir_all(cluster.path()).unwrap();
        generate(cluster.path(), "a,b,c,d", "a");
    }),
    ("CLUSTER-007", &[], |cluster| {
        cluster.edit_cluster_file(|text| text.replace("b.example", "d.example"));
    }),
    ("CLUSTER-008", &[], |cluster| {
        cluster.edit_cluster_file(|text| text.replace("\"leader\": \"a\"", "\"leader\": \"b\""));
    }),
    ("CLUSTER-009", &[], |cluster| {
        cluster.edit_cluster_file(|_| "{".to_owned());
    }),
    ("CLUSTER-010", &[], |cluster| {
        cluster.append_first_entry();
        cluster.put_stable("b", LAST_VOTE_TERM, &1009_u64.to_be_bytes());
        cluster.put_stable("b", LAST_VOTE_CAND, b"c.example:50050");
        cluster.put_stable("b", CURRENT_TERM, &1009_u64.to_be_bytes());
    }),
    ("CLUSTER-011", &[], |cluster| {
        cluster.put_log("a", 3, &command_entry(3, V3_PAYLOAD));
        cluster.put_log(
            "b",
            3,
            &command_entry(3, &patched(V3_PAYLOAD, BLOCK_HASH_OFFSET, b"another")),
        );
    }),
    ("CLUSTER-012", &[], |cluster| {
        let directory = cluster.snapshot(
            |meta| with_cluster_members(meta).replace("\"CRC\":\"", "\"CRC\":\"AAAA"),
            V3_PAYLOAD,
        );
        let other = cluster.join("b").join("snapshots");
        fs::create_dir_all(&other).unwrap();
        fs::rename(directory, other.join("1-1-9")).unwrap();
        cluster.snapshot(with_cluster_members, V3_PAYLOAD);
    }),
    ("CLUSTER-013", &[], |cluster| {
        for id in ["b", "c"] {
            fs::remove_dir_all(cluster.join(id)).unwrap();
        }
    }),
    ("CLUSTER-014", &[], |cluster| {
        cluster.put_log("a", 3, &with_timestamp(entry(3, 9, LogType::Noop, b"")));
        cluster.put_stable("a", CURRENT_TERM, &9_u64.to_be_bytes());
    }),
    ("CLUSTER-015", &[], |cluster| {
        cluster.append_first_entry();
        cluster.put_log("a", 3, &with_timestamp(entry(3, 4, LogType::Noop, b"")));
    }),
    ("CLUSTER-016", &[], |cluster| {
        cluster.append_first_entry();
        for id in ["a", "b"] {
            cluster.put_log(
                id,
                3,
                &with_timestamp(entry(
                    3,
                    4,
                    LogType::Configuration,
                    &encode_voters(&["a", "b"]),
                )),
            );
        }
    }),
    ("CLUSTER-017", &[], |cluster| {
        cluster.append_first_entry();
        let moved = encode_members(&[
            ("a", "a.example:50050"),
            ("b", "b.example:50050"),
            ("c", "c.new:50050"),
        ]);
        for id in ["a", "b"] {
            cluster.put_log(
                id,
                3,
                &with_timestamp(entry(3, 4, LogType::Configuration, &moved)),
            );
        }
    }),
    ("CLUSTER-018", &[], |cluster| {
        cluster.append_first_entry();
        cluster.snapshot(
            |meta| {
                with_cluster_members(meta)
                    .replace("\"Index\":1,\"Term\":1", "\"Index\":2,\"Term\":4")
            },
            V3_PAYLOAD,
        );
        let only_entry = encode(&with_timestamp(entry(3, 4, LogType::Noop, b"")));
        cluster.rewrite_store_of_a(
            LOG_FILE,
            LOGS_BUCKET,
            &[(Index(3).to_key().to_vec(), only_entry)],
        );
        cluster.put_log("b", 3, &with_timestamp(entry(3, 5, LogType::Noop, b"")));
    }),
    ("CLUSTER-019", &[], |cluster| {
        fs::copy(
            cluster.join("b").join(LOG_FILE),
            cluster.join("c").join(LOG_FILE),
        )
        .unwrap();
    }),
    ("CLUSTER-020", &[], |cluster| {
        cluster.append_first_entry();
        let undialable = encode_members(&[
            ("a", "a.example:50050"),
            ("b", "b.example:50050"),
            ("c", "http://c.example:50050"),
        ]);
        for id in ["a", "b", "c"] {
            cluster.put_log(
                id,
                3,
                &with_timestamp(entry(3, 4, LogType::Configuration, &undialable)),
            );
        }
    }),
    ("CLUSTER-021", &[], |cluster| {
        cluster.append_first_entry();
        let moved = encode_members(&[
            ("a", "a.example:8547"),
            ("b", "b.example:50050"),
            ("c", "c.example:50050"),
        ]);
        for id in ["a", "b", "c"] {
            cluster.put_log(
                id,
                3,
                &with_timestamp(entry(3, 4, LogType::Configuration, &moved)),
            );
        }
    }),
    ("CLUSTER-022", &[], |cluster| {
        cluster.append_first_entry();
        for id in ["b", "c"] {
            cluster.put_log(id, 3, &with_timestamp(entry(3, 5, LogType::Noop, b"")));
        }
        for id in ["a", "b", "c"] {
            cluster.vote(id, 5, "a.example:50050");
        }
    }),
    ("CLUSTER-023", &[], |cluster| {
        cluster.append_first_entry();
        cluster.vote("a", 5, "127.0.1.1:50050");
    }),
    ("CLUSTER-024", &[], |cluster| {
        cluster.put_log(
            "a",
            1,
            &entry(1, 1, LogType::Configuration, &encode_voters(&["a"])),
        );
        cluster.put_log("a", 2, &entry(2, 4, LogType::Noop, b""));
        cluster.put_log("a", 3, &with_timestamp(entry(3, 5, LogType::Noop, b"")));
    }),
    ("CLUSTER-025", &[], |cluster| {
        cluster.convert_to_v0_3_0();
        for id in ["a", "b", "c"] {
            cluster.put_log(id, 3, &with_timestamp(entry(3, 5, LogType::Noop, b"")));
        }
    }),
    ("CLUSTER-027", &[], |cluster| {
        cluster.append_first_entry();
        fs::remove_dir_all(cluster.join("c")).unwrap();
        for id in ["a", "b"] {
            cluster.put_log(
                id,
                3,
                &with_timestamp(entry(
                    3,
                    4,
                    LogType::Configuration,
                    &encode_voters(&["a", "b", "c", "d"]),
                )),
            );
        }
    }),
    ("CLUSTER-028", &[], |cluster| {
        cluster.append_first_entry();
        fs::remove_dir_all(cluster.join("b")).unwrap();
        fs::rename(cluster.join("c"), cluster.join("d")).unwrap();
        for id in ["a", "d"] {
            cluster.put_log(id, 3, &with_timestamp(command_entry(3, V3_PAYLOAD)));
        }
        cluster.put_log(
            "d",
            4,
            &with_timestamp(entry(
                4,
                4,
                LogType::Configuration,
                &encode_voters(&["a", "b", "c", "d"]),
            )),
        );
        let block_102 = Envelope::decode(V4).unwrap().child().unwrap().encode();
        cluster.put_log("d", 5, &with_timestamp(command_entry(5, V4)));
        cluster.put_log("d", 6, &with_timestamp(command_entry(6, &block_102)));
    }),
    ("REPORT-001", &[], |cluster| {
        for index in (10..610).step_by(2) {
            cluster.put_log("a", index, &entry(index, 4, LogType::Noop, b""));
        }
    }),
];

/// Writes expected.json, which lists server a and the JSON object `second_member`.
fn write_expected_members(cluster: &GeneratedCluster, second_member: &str) {
    let text = format!(r#"[{{"id": "a", "address": "a.example:50050"}}, {second_member}]"#);
    fs::write(cluster.path().join("expected.json"), text).unwrap();
}

/// Returns the first three findings of each id, one per line.
///
/// Two findings are left out: the missing unsafe head, which nearly every case has, and low disk
/// space, which depends on the host.
fn summarize_findings(report: &Value, cluster: &GeneratedCluster) -> String {
    let mut lines_by_id: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for finding in report["findings"].as_array().unwrap() {
        if finding["id"] == "PAY-002" || finding["id"] == "NODE-033" {
            continue;
        }
        let [severity, id, place, message] =
            ["severity", "id", "place", "message"].map(|key| match &finding[key] {
                Value::String(text) => text.clone(),
                other => other.to_string(),
            });
        let line = format!("    {severity} {id} {place}: {message}\n");
        lines_by_id.entry(id).or_default().push(line);
    }
    let summary: String = lines_by_id
        .into_values()
        .flat_map(|lines| lines.into_iter().take(3))
        .collect();
    summary.replace(cluster.path().to_str().unwrap(), "state")
}

/// Each report must also match the JSON schema, and `--ignore` must suppress the finding.
#[test]
fn each_case_triggers_its_finding() {
    let mut text = String::new();
    for (id, flags, change) in CASES {
        let cluster = GeneratedCluster::new();
        change(&cluster);
        let report = verify_generated(&cluster, flags);
        assert!(finding_ids(&report).contains(id), "{id}: {report:#}");
        assert_matches_schema("verify", &report);
        // The message of NODE-007 names the owner of the files, who depends on the user that runs
        // the test.
        if *id != "NODE-007" {
            text += &format!("{id}\n{}", summarize_findings(&report, &cluster));
        }
        assert!(
            finding_ids(&verify_generated(
                &cluster,
                &[*flags, &["--ignore", id]].concat()
            ))
            .iter()
            .all(|found| found != id)
        );
    }

    insta::assert_snapshot!(text);
}

/// The findings without a case here are triggered elsewhere:
///
/// - page findings in tests/it/bolt_corruption, and BOLT-025 by `info`
/// - PAY-010 in tests/it/verify/execution_client.rs, and PAY-013 in tests/it/client_verdicts
/// - NODE-006 in tests/it/host/slow_volume.rs
/// - host findings in tests/it/verify/preflight.rs, and NODE-036 in tests/it/host/local_host.rs
/// - NODE-037 and NODE-038 in tests/it/recover/leftovers.rs
/// - NODE-040 in tests/it/replay/watcher_checks.rs
/// - NODE-041 in tests/it/host/loopback_address.rs
/// - CLUSTER-026 in tests/it/verify/addresses.rs
/// - CLUSTER-029 in tests/it/verify/printed_recovery.rs
/// - CLUSTER-030 in tests/it/recover/returned_host.rs
#[test]
fn error_catalog_lists_exactly_the_tested_findings() {
    let tested_here = CASES.iter().map(|(id, ..)| (*id).to_owned());
    let tested_elsewhere = (1..=29)
        .map(|number| format!("BOLT-{number:03}"))
        .chain(
            [6, 15, 16, 17, 32, 33, 36, 37, 38, 39, 40, 41]
                .map(|number| format!("NODE-{number:03}")),
        )
        .chain(
            [
                "PAY-010",
                "PAY-013",
                "CLUSTER-026",
                "CLUSTER-029",
                "CLUSTER-030",
            ]
            .map(str::to_owned),
        );
    let tested: BTreeSet<String> = tested_here.chain(tested_elsewhere).collect();

    // Findings of other subcommands are triggered in the tests of those subcommands.
    let other_prefixes = ["BACKUP-", "GUARD-", "RECOVER-", "SALVAGE-", "CUT-"];
    let ids = explain::all().iter().map(|explanation| explanation.id);
    let explained: BTreeSet<String> = ids
        .filter(|id| !other_prefixes.iter().any(|prefix| id.starts_with(prefix)))
        .map(str::to_owned)
        .collect();
    assert_eq!(tested, explained);
}
