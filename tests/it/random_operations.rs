//! Random sequences of backup, corruption, prune, restore, compact, undo and recover, checked
//! against a model.
//!
//! Two properties must hold after every step: the newest valid backup survives, and a command that
//! exits 0 has done what it reported, while any other leaves the state unchanged.
//!
//! `OPERATIONS_COUNT` sets the number of sequences, and `OPERATIONS_SEED` the seed of the first
//! one.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use op_conductor_init::bolt::{Db, Reader};
use op_conductor_init::raft::codec::encode_log;
use op_conductor_init::raft::{AppendedAt, Index, LOGS_BUCKET, Log, LogType};
use op_conductor_init::state::{CheckLevel, Node, StateDir};
use serde_json::Value;
use tempfile::TempDir;

use crate::common::state::{
    COPY_MARK, FileTree, V3_PAYLOAD, create_test_cluster, read_file_tree, run_in,
};
use crate::common::{SplitMix, env_number, temp_dir};

const SERVERS: [&str; 3] = ["a", "b", "c"];
const DEFAULT_COUNT: u64 = 8;
const STEP_COUNT: usize = 30;
const PAGE_LEN: usize = 4096;
/// The checks that an operator overrides to roll the whole cluster back.
const ALLOW_ROLLBACK: &str = "--allow GUARD-002,GUARD-003,GUARD-004,GUARD-010";

/// The model's view of the three servers.
#[derive(Clone)]
struct State {
    files: FileTree,
    /// The indexes of each server's log before any corruption.
    indexes: Vec<Vec<u64>>,
    is_corrupted: bool,
}

/// A backup, and the state that it was made from.
struct Backup {
    state: State,
    /// Whether `backups verify` accepts it.
    is_valid: bool,
}

/// A `.replaced-*` directory, and the states on both sides of its replacement.
struct Replacement {
    path: String,
    before: State,
    after: FileTree,
}

/// A working directory, and what its state and backups are expected to contain.
struct Model {
    dir: TempDir,
    random: SplitMix,
    state: State,
    /// By name, which is also by age.
    backups: BTreeMap<String, Backup>,
    replacements: Vec<Replacement>,
    /// Whether the servers have appended entries since the last replacement.
    has_run: bool,
    /// Makes names and entries unique.
    clock: i64,
    /// The commands that exited 0, by their first word.
    successes: Vec<String>,
}

#[test]
fn a_valid_backup_survives_and_every_success_is_real() {
    let count = env_number("OPERATIONS_COUNT", DEFAULT_COUNT);
    let first_seed = env_number("OPERATIONS_SEED", 1);
    let mut successes = Vec::new();
    for seed in first_seed..first_seed + count {
        println!("seed {seed}; to repeat it, set OPERATIONS_SEED={seed} OPERATIONS_COUNT=1");
        let mut model = Model::new(seed);
        for _ in 0..STEP_COUNT {
            model.step();
        }
        successes.append(&mut model.successes);
    }
    // A program that refuses everything would satisfy both properties.
    if count >= DEFAULT_COUNT {
        for command in ["backup", "prune", "restore", "compact", "undo", "recover"] {
            assert!(
                successes.iter().any(|success| success == command),
                "{command} never succeeded"
            );
        }
    }
}

impl Model {
    fn new(seed: u64) -> Model {
        let dir = temp_dir();
        create_test_cluster(dir.path());
        let mut model = Model {
            dir,
            random: SplitMix(seed),
            state: State {
                files: FileTree::new(),
                indexes: Vec::new(),
                is_corrupted: false,
            },
            backups: BTreeMap::new(),
            replacements: Vec::new(),
            has_run: false,
            clock: 0,
            successes: Vec::new(),
        };
        model.advance();
        model.backup();
        model
    }

    /// Performs one random operation, and checks the files against the model.
    fn step(&mut self) {
        let newest_valid = self.newest_valid_backup();
        match self.random.below(18) {
            0..=1 => self.advance(),
            2..=4 => self.backup(),
            5..=6 => self.corrupt_state(),
            // The only step that may destroy a valid backup.
            7 => return self.corrupt_backup(),
            8..=9 => self.prune(),
            10..=11 => self.restore(),
            12..=13 => self.compact(),
            14..=15 => self.undo(),
            16 => self.recover(),
            _ => self.plan_from_backup(),
        }
        assert!(
            self.read_state() == self.state.files,
            "the state differs from the model"
        );
        assert_eq!(
            self.backups_on_disk(),
            self.backups.keys().cloned().collect::<Vec<_>>()
        );
        assert!(
            self.newest_valid_backup() >= newest_valid,
            "the newest valid backup {newest_valid:?} is gone"
        );
    }

    /// Lets the cluster run: the server with the most recent log becomes the leader and replicates
    /// new entries.
    fn advance(&mut self) {
        if self.state.is_corrupted {
            return;
        }
        let leader = self.most_recent_server();
        let term = leader.stable.current_term.unwrap_or_default();
        let last_index = leader.last().0.0;
        let entry_count = 1 + self.random.below(120);
        println!("  {} appends {entry_count} entries", leader.id);
        self.clock += 1;

        let mut db = Db::open(fs::read(leader.path.join("raft-log.db")).unwrap()).unwrap();
        let mut tx = db.begin().unwrap();
        for index in (last_index + 1..=last_index + entry_count).map(Index) {
            let appended_at = AppendedAt::from_unix(1_700_000_000 + self.clock, 0);
            let mut value = Vec::new();
            encode_log(
                &Log {
                    appended_at,
                    ..Log::new(index, term, LogType::Noop, None)
                },
                &mut value,
            );
            tx.put(LOGS_BUCKET, &index.to_key(), &value).unwrap();
        }
        tx.commit().unwrap();
        let log = db.into_storage();
        for id in SERVERS {
            fs::write(self.log_path(id), &log).unwrap();
        }
        self.accept_intact_state();
        self.has_run = true;
    }

    /// Backs up the state, which must succeed unless the state is corrupt.
    fn backup(&mut self) {
        let is_archive = self.random.below(3) == 0;
        let flag = if is_archive { "--archive" } else { "" };
        let Some(output) = self.run(&format!("backup state backups {flag}")) else {
            assert!(self.state.is_corrupted, "the backup of intact state failed");
            // A backup of corrupt state may be kept although the command fails.
            if let Some(name) = self
                .backups_on_disk()
                .into_iter()
                .find(|name| !self.backups.contains_key(name))
            {
                self.register_backup(&self.path("backups").join(name), is_archive);
            }
            return;
        };
        self.successes.push("backup".to_owned());
        let path = self.path(output["backup"].as_str().unwrap());
        if !is_archive {
            assert!(
                server_files(&path) == self.state.files,
                "the backup differs from the state"
            );
        }
        self.register_backup(&path, is_archive);
    }

    /// Renames a new backup by the model's clock, so that the order of backups does not depend on
    /// the speed of the test.
    fn register_backup(&mut self, path: &Path, is_archive: bool) {
        self.clock += 1;
        let extension = if is_archive { ".tar.zst" } else { "" };
        let name = format!(
            "raft-backup-20200101-00{:02}{:02}{extension}",
            self.clock / 60,
            self.clock % 60
        );
        fs::rename(path, self.path("backups").join(&name)).unwrap();
        let is_valid = self
            .run(&format!("backups verify backups/{name}"))
            .is_some();
        assert!(
            is_valid || self.state.is_corrupted,
            "the backup of intact state is invalid"
        );
        self.backups.insert(
            name,
            Backup {
                state: self.state.clone(),
                is_valid,
            },
        );
    }

    /// Corrupts the log of a random server in a random way.
    fn corrupt_state(&mut self) {
        let id = SERVERS[self.random.index(SERVERS.len())];
        let path = self.log_path(id);
        let mut log = fs::read(&path).unwrap();
        match self.random.below(5) {
            0..=1 => corrupt_blocks(&mut log),
            2..=3 => hide_entries(&mut log),
            _ => {
                let page = 2 + self.random.index(log.len() / PAGE_LEN - 2);
                log[page * PAGE_LEN..][..PAGE_LEN].fill(0);
            }
        }
        if log != fs::read(&path).unwrap() {
            println!("  the log of {id} is corrupted");
            fs::write(path, log).unwrap();
            self.state.files = self.read_state();
            self.state.is_corrupted = true;
        }
    }

    /// Changes or truncates a file of a random backup, and checks that this is detected.
    fn corrupt_backup(&mut self) {
        let Some(name) = self.random_backup() else {
            return;
        };
        let mut path = self.path("backups").join(&name);
        if path.is_dir() {
            path.push(["a/raft-log.db", "b/raft-stable.db", "manifest.json"][self.random.index(3)]);
        }
        println!(
            "  {} is corrupted",
            path.strip_prefix(self.dir.path()).unwrap().display()
        );
        let mut bytes = fs::read(&path).unwrap();
        let offset = self.random.index(bytes.len() / 2 + 1);
        if self.random.below(2) == 0 && offset < bytes.len() {
            bytes[offset] = bytes[offset].wrapping_add(1);
        } else {
            bytes.truncate(offset);
        }
        fs::write(&path, bytes).unwrap();
        let is_valid = self
            .run(&format!("backups verify backups/{name}"))
            .is_some();
        // A compressed stream has a few bits that do not affect its content.
        assert!(
            !is_valid || name.ends_with(".tar.zst"),
            "the corruption was not detected"
        );
        self.backups.get_mut(&name).unwrap().is_valid = is_valid;
    }

    /// Prunes the backups, and removes those that were reported from the model.
    fn prune(&mut self) {
        let keep = 1 + self.random.below(2);
        let Some(output) = self.run(&format!("backups prune backups --keep {keep}")) else {
            return;
        };
        self.successes.push("prune".to_owned());
        for name in output["pruned"]["removed"].as_array().unwrap() {
            assert!(
                self.backups.remove(name.as_str().unwrap()).is_some(),
                "{name} did not exist"
            );
        }
    }

    /// Restores from the backup directory, which must choose the newest valid backup.
    fn restore(&mut self) {
        let allows_rollback = self.random.below(4) != 0;
        let flags = if allows_rollback { ALLOW_ROLLBACK } else { "" };
        let newest_valid = self.newest_valid_backup();
        let Some(output) = self.run(&format!("restore backups state --force {flags}")) else {
            assert!(
                !allows_rollback || newest_valid.is_none(),
                "{newest_valid:?} was not restored"
            );
            return;
        };
        self.successes.push("restore".to_owned());
        let name = output["plan"]["backup"]
            .as_str()
            .unwrap()
            .rsplit('/')
            .next()
            .unwrap();
        if let Some(newest_valid) = newest_valid {
            assert_eq!(name, newest_valid);
        }
        let restored = self.backups[name].state.clone();
        if !allows_rollback && !self.state.is_corrupted {
            assert!(
                restored.indexes[0].last() >= self.state.indexes[0].last(),
                "entries were lost without --allow"
            );
        }
        self.accept_replacement(&output, restored);
    }

    /// Compacts the state in place, which must keep every entry.
    fn compact(&mut self) {
        let flag = if self.random.below(4) == 0 {
            "--discard-replaced"
        } else {
            ""
        };
        let entries_before = SERVERS.map(|id| read_entries(&self.log_path(id)));
        let Some(output) = self.run(&format!("compact state --in-place {flag}")) else {
            assert!(
                self.state.is_corrupted,
                "the compaction of intact state failed"
            );
            return;
        };
        self.successes.push("compact".to_owned());
        assert!(
            SERVERS.map(|id| read_entries(&self.log_path(id))) == entries_before,
            "entries have changed"
        );
        assert_eq!(
            self.read_indexes(),
            self.state.indexes,
            "entries that corruption had hidden are now lost"
        );
        assert_eq!(output["replaced"].is_null(), !flag.is_empty());
        let compacted = State {
            files: self.read_state(),
            ..self.state.clone()
        };
        self.accept_replacement(&output, compacted);
    }

    /// Undoes a replacement, usually the latest, which must not drop newer entries.
    fn undo(&mut self) {
        let Some(last) = self.replacements.len().checked_sub(1) else {
            return;
        };
        let position = if self.random.below(3) == 0 {
            self.random.index(last + 1)
        } else {
            last
        };
        let replacement = &self.replacements[position];
        let is_unchanged = replacement.after == self.state.files;
        let Some(output) = self.run(&format!("restore {} --force", replacement.path)) else {
            assert!(
                !is_unchanged || self.state.is_corrupted,
                "the undo of an unchanged state was refused"
            );
            return;
        };
        assert!(
            is_unchanged || !self.has_run,
            "the undo dropped entries that were appended since"
        );
        let old = replacement.before.clone();
        self.successes.push("undo".to_owned());
        self.accept_replacement(&output, old);
    }

    /// Makes two plans with different leaders from the same state, and applies the first or both.
    fn recover(&mut self) {
        let first = self.random.index(SERVERS.len());
        let mut plans = Vec::new();
        for offset in 0..1 + self.random.index(2) {
            self.clock += 1;
            let leader = SERVERS[(first + offset) % SERVERS.len()];
            let plan = format!("plan-{}.json", self.clock);
            if self
                .run(&format!(
                    "recover plan state --initial-leader {leader} --output {plan}"
                ))
                .is_some()
            {
                plans.push((plan, leader));
            }
        }
        for (plan, leader) in plans {
            let Some(output) = self.run(&format!("recover apply {plan} state")) else {
                continue;
            };
            self.successes.push("recover".to_owned());
            assert_eq!(
                self.most_recent_server().id,
                leader,
                "another server would win the election"
            );
            assert!(
                self.run(&format!("verify state --expect {plan}")).is_some(),
                "the recovered state is invalid"
            );
            let recovered = State {
                files: self.read_state(),
                indexes: self.read_indexes(),
                is_corrupted: false,
            };
            self.accept_replacement(&output, recovered);
        }
    }

    /// The servers may have committed more since a backup, so a plan from one needs an explicit
    /// override.
    fn plan_from_backup(&mut self) {
        let Some(name) = self.random_backup() else {
            return;
        };
        let backup = format!("backups/{name}");
        let inputs = if self.path(&backup).is_dir() && self.random.below(2) == 0 {
            SERVERS.map(|id| format!("{backup}/{id}")).join(" ")
        } else {
            backup
        };
        assert!(
            self.run(&format!("recover plan {inputs}")).is_none(),
            "a backup counted as evidence"
        );
    }

    /// Runs a command, and returns its JSON output if it exits 0.
    fn run(&self, command: &str) -> Option<Value> {
        let arguments: Vec<&str> = command
            .split_whitespace()
            .chain(["--format", "json"])
            .collect();
        let (code, stdout, stderr) = run_in(self.dir.path(), &arguments);
        println!(
            "  {command}: exit {code} {}",
            stderr
                .lines()
                .find(|line| line.starts_with("error"))
                .unwrap_or("")
        );
        assert!((0..=2).contains(&code), "{stderr}");
        if code == 0 {
            Some(serde_json::from_str(&stdout).unwrap())
        } else {
            None
        }
    }

    /// Makes `new` the expected state, and remembers the `.replaced-*` directory that a command
    /// reported.
    fn accept_replacement(&mut self, output: &Value, new: State) {
        let after = new.files.clone();
        let before = std::mem::replace(&mut self.state, new);
        self.has_run = false;
        if let Some(path) = output["replaced"].as_str() {
            assert!(self.path(path).is_dir(), "{path} does not exist");
            self.replacements.push(Replacement {
                path: path.to_owned(),
                before,
                after,
            });
        }
    }

    /// Makes the files on disk the expected state.
    fn accept_intact_state(&mut self) {
        self.state = State {
            files: self.read_state(),
            indexes: self.read_indexes(),
            is_corrupted: false,
        };
    }

    fn path(&self, path: &str) -> PathBuf {
        self.dir.path().join(path)
    }

    fn log_path(&self, id: &str) -> PathBuf {
        self.path(&format!("state/{id}/raft-log.db"))
    }

    fn read_state(&self) -> FileTree {
        server_files(&self.path("state"))
    }

    /// Reads the indexes of each server's log.
    fn read_indexes(&self) -> Vec<Vec<u64>> {
        SERVERS
            .iter()
            .map(|id| {
                read_entries(&self.log_path(id))
                    .unwrap()
                    .into_keys()
                    .collect()
            })
            .collect()
    }

    /// Returns the server whose log ends with the highest term and index.
    fn most_recent_server(&self) -> Node {
        let nodes = SERVERS.map(|id| {
            Node::load(
                &StateDir::new(self.path("state").join(id)),
                CheckLevel::Content,
            )
            .unwrap()
        });
        nodes
            .into_iter()
            .max_by_key(|node| (node.last().1, node.last().0))
            .unwrap()
    }

    fn backups_on_disk(&self) -> Vec<String> {
        let entries = fs::read_dir(self.path("backups")).unwrap();
        let mut names: Vec<String> = entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    fn newest_valid_backup(&self) -> Option<String> {
        self.backups
            .iter()
            .rev()
            .find(|(_, backup)| backup.is_valid)
            .map(|(name, _)| name.clone())
    }

    /// Picks a backup, and prefers the newer ones.
    fn random_backup(&mut self) -> Option<String> {
        let age = self.random.skewed(self.backups.len().checked_sub(1)?);
        self.backups.keys().nth_back(age).cloned()
    }
}

/// Reads the directories of the three servers in `root`.
fn server_files(root: &Path) -> FileTree {
    let mut files = FileTree::new();
    for id in SERVERS {
        files.extend(
            read_file_tree(&root.join(id))
                .into_iter()
                .map(|(path, bytes)| (format!("{id}/{path}"), bytes)),
        );
    }
    files.retain(|path, _| !path.ends_with(COPY_MARK));
    files
}

/// Reads the encoded entries of a log by their indexes. Returns `None` if the log cannot be read to
/// its end.
fn read_entries(path: &Path) -> Option<BTreeMap<u64, Vec<u8>>> {
    let reader = Reader::open(fs::read(path).unwrap()).ok()?;
    let bucket = reader.bucket(LOGS_BUCKET).ok()??;
    let mut cursor = bucket.cursor();
    let mut entries = BTreeMap::new();
    while let Some(entry) = cursor.next().ok()? {
        entries.insert(
            u64::from_be_bytes(entry.key.try_into().ok()?),
            entry.value.to_vec(),
        );
    }
    Some(entries)
}

/// Changes one byte of every copy of the block in a log. Only the block's hash reveals that.
fn corrupt_blocks(log: &mut [u8]) {
    const STATE_ROOT_OFFSET: usize = 100;
    for start in 0..log.len() {
        if log[start] == V3_PAYLOAD[0] && log[start..].starts_with(V3_PAYLOAD) {
            log[start + STATE_ROOT_OFFSET] ^= 1;
        }
    }
}

/// Lowers the element count of the leaf pages that hold index 20, which leaves a gap in a log that
/// continues after them.
fn hide_entries(log: &mut [u8]) {
    const LEAF_FLAGS: [u8; 2] = [2, 0];
    let Some(last_index) = Reader::open(log.to_vec())
        .ok()
        .and_then(|reader| last_key(&reader))
    else {
        return;
    };
    for page in log.chunks_exact_mut(PAGE_LEN) {
        if page[8..10] == LEAF_FLAGS
            && page[10] > 1
            && has_key(page, 20)
            && !has_key(page, last_index)
        {
            page[10] -= 1;
        }
    }
}

/// Returns the last index of a log, or `None` if the log is empty or unreadable.
fn last_key(reader: &Reader<Vec<u8>>) -> Option<u64> {
    let bucket = reader.bucket(LOGS_BUCKET).ok()??;
    Some(u64::from_be_bytes(
        bucket.cursor().last().ok()??.key.try_into().ok()?,
    ))
}

/// Returns whether a page holds the key `index`, followed by the map that encodes an entry.
fn has_key(page: &[u8], index: u64) -> bool {
    page.windows(9)
        .any(|window| window[..8] == index.to_be_bytes() && window[8] & 0xf0 == 0x80)
}
