//! Writes the simulated log of each server to a real state directory.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use op_conductor_init::raft::codec::{encode_configuration, encode_log, encode_peers};
use op_conductor_init::raft::{
    self, CONF_BUCKET, CURRENT_TERM, Configuration, Index, LOG_FILE, LOGS_BUCKET, Log, LogType,
    META_FILE, SNAPSHOTS_DIR, STABLE_FILE, STATE_FILE, SnapshotMeta, Suffrage, Term,
};
use op_conductor_init::testing;
use tempfile::TempDir;

use super::log::{Content, Entry, ServerLog};
use super::world::World;
use crate::common::bolt_corruption::new_store;
use crate::common::temp_dir;

const PAGE_SIZE: usize = 4096;

/// The disks of all servers. Each server has a storage directory of its own.
pub(super) struct StateDirs {
    root: TempDir,
    written_logs: BTreeMap<usize, ServerLog>,
}

impl StateDirs {
    pub(super) fn new() -> StateDirs {
        StateDirs {
            root: temp_dir(),
            written_logs: BTreeMap::new(),
        }
    }

    pub(super) fn path(&self, id: &str) -> PathBuf {
        self.root.path().join(format!("host-{id}/raft/{id}"))
    }

    /// Writes each log that has changed. As in Raft, a snapshot is complete before the entries that
    /// it covers are deleted, and a reader sees each file either before or after a change.
    pub(super) fn update(&mut self, world: &World) {
        // Mostly all servers have the same log, and encoding it is the slowest part.
        let mut encoded: Option<(&ServerLog, [Vec<u8>; 2])> = None;
        for server in world.indexes() {
            let Some(log) = world.server_log(server) else {
                continue;
            };
            let written = self.written_logs.get(&server);
            if written == Some(log) {
                continue;
            }
            let dir = self.path(&world.servers[server].id);
            let snapshots_dir = dir.join(SNAPSHOTS_DIR);
            let staged = self.root.path().join("staged");
            let members = configuration(world, server);
            fs::create_dir_all(&snapshots_dir).unwrap();

            let old_snapshot = written.and_then(|written| written.snapshot);
            if log.snapshot != old_snapshot {
                if let Some(snapshot) = log.snapshot {
                    write_snapshot(&staged, world, snapshot, &members);
                    fs::rename(&staged, snapshots_dir.join(snapshot_id(snapshot))).unwrap();
                }
                if let Some(snapshot) = old_snapshot {
                    fs::remove_dir_all(snapshots_dir.join(snapshot_id(snapshot))).unwrap();
                }
            }
            encoded.take_if(|(other, _)| *other != log);
            let (_, stores) = encoded.get_or_insert_with(|| {
                let log_store = encode_log_store(world, log, &members);
                (log, [encode_stable_store(log), log_store])
            });
            for (name, bytes) in [STABLE_FILE, LOG_FILE].into_iter().zip(stores) {
                fs::write(&staged, bytes).unwrap();
                fs::rename(&staged, dir.join(name)).unwrap();
            }
            self.written_logs.insert(server, log.clone());
        }
    }
}

fn configuration(world: &World, server: usize) -> Configuration {
    let cluster = world.servers[server].conductor.cluster.unwrap();
    let members = world.clusters[cluster].members.iter();
    members
        .map(|member| raft::Server {
            suffrage: if member.is_voter {
                Suffrage::Voter
            } else {
                Suffrage::Nonvoter
            },
            id: world.member_id(member).to_owned(),
            address: world.member_address(member).to_owned(),
        })
        .collect()
}

fn encode_log_store(world: &World, log: &ServerLog, members: &Configuration) -> Vec<u8> {
    let mut db = new_store(PAGE_SIZE);
    let mut tx = db.begin().unwrap();
    for entry in log.entries.iter().chain(&log.uncommitted) {
        let (kind, data) = match entry.content {
            Content::Configuration => {
                let mut data = Vec::new();
                encode_configuration(members, &mut data);
                (LogType::Configuration, Some(data))
            }
            Content::Noop => (LogType::Noop, None),
            Content::Command(block) => (LogType::Command, Some(world.encode_envelope(block))),
        };
        let index = Index(entry.index);
        let mut value = Vec::new();
        encode_log(
            &Log::new(index, Term(entry.term), kind, data.map(Into::into)),
            &mut value,
        );
        tx.put(LOGS_BUCKET, &index.to_key(), &value).unwrap();
    }
    tx.commit().unwrap();
    db.into_storage()
}

fn encode_stable_store(log: &ServerLog) -> Vec<u8> {
    let entries = log.entries.iter().chain(&log.snapshot);
    let term = entries.map(|entry| entry.term).max().unwrap_or(0);
    let mut db = new_store(PAGE_SIZE);
    let mut tx = db.begin().unwrap();
    tx.put(CONF_BUCKET, CURRENT_TERM.as_bytes(), &term.to_be_bytes())
        .unwrap();
    tx.commit().unwrap();
    db.into_storage()
}

fn snapshot_id(last: Entry) -> String {
    format!("{}-{}-1", last.term, last.index)
}

/// Writes a snapshot that covers the entries up to `last` into the new directory `dir`.
fn write_snapshot(dir: &Path, world: &World, last: Entry, members: &Configuration) {
    let state = world.encode_envelope(last.unsafe_head.unwrap());
    let mut peers = Vec::new();
    encode_peers(members, &mut peers);
    let meta = SnapshotMeta {
        directory: snapshot_id(last),
        id: snapshot_id(last),
        index: Index(last.index),
        term: Term(last.term),
        configuration: members.clone(),
        configuration_index: Index(1),
        size: state.len() as u64,
        crc: testing::checksum(&state).to_vec(),
        peers,
        version: 1,
    };
    fs::create_dir(dir).unwrap();
    fs::write(dir.join(STATE_FILE), state).unwrap();
    fs::write(dir.join(META_FILE), testing::encode_meta(&meta)).unwrap();
}
