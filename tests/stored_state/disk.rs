//! What one server has stored, and its conversion from and to files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fmt, fs};

use op_conductor_init::bolt::{Db, Reader};
use op_conductor_init::raft::codec::{
    decode_configuration, decode_log, encode_configuration, encode_log, encode_peers,
};
use op_conductor_init::raft::{
    AppendedAt, CONF_BUCKET, Configuration, Index, LOGS_BUCKET, Log, LogType, Server, SnapshotMeta,
    Suffrage, Term,
};
use op_conductor_init::testing::{checksum, decode_meta, encode_meta};

use super::chain::{Block, BlockTree};

pub(super) const LOG_FILE: &str = "raft-log.db";
pub(super) const STABLE_FILE: &str = "raft-stable.db";
pub(super) const PAGE_LEN: usize = 4096;

/// The keys and values of a bolt bucket.
type Bucket = BTreeMap<Vec<u8>, Vec<u8>>;

#[derive(Clone, PartialEq)]
pub(super) enum Content {
    Noop,
    Barrier,
    Block(Block),
    Members(Configuration),
}

#[derive(Clone, PartialEq)]
pub(super) struct Entry {
    pub(super) term: u64,
    pub(super) content: Content,
    pub(super) appended_at: AppendedAt,
}

#[derive(Clone, PartialEq)]
pub(super) struct Snapshot {
    pub(super) index: u64,
    pub(super) term: u64,
    /// The time in the name of the snapshot, which differs between servers.
    pub(super) time_ms: i64,
    pub(super) block: Block,
    pub(super) members_index: u64,
    pub(super) members: Configuration,
}

/// The Raft state of one server.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Disk {
    pub(super) id: String,
    pub(super) log: BTreeMap<u64, Entry>,
    pub(super) snapshot: Option<Snapshot>,
    stable: Bucket,
    /// The log file as real Raft wrote it, which is written in place of an encoding of `log`.
    real_log_file: Option<Vec<u8>>,
}

impl Disk {
    /// Returns the state of a server that was started on an empty directory.
    pub(super) fn empty(id: &str) -> Disk {
        let mut disk = Disk {
            id: id.to_owned(),
            ..Disk::default()
        };
        disk.set_term(0);
        disk
    }

    /// Returns the state of `member` after it has bootstrapped a cluster of its own on an empty
    /// directory, and has been restarted until it reached `term`.
    pub(super) fn bootstrapped(member: &Server, term: u64) -> Disk {
        let alone = Server {
            suffrage: Suffrage::Voter,
            ..member.clone()
        };
        let mut disk = Disk::empty(&member.id);
        disk.vote(term, &member.address);
        let members = Entry {
            term: 1,
            content: Content::Members([alone].into_iter().collect()),
            appended_at: AppendedAt::ZERO,
        };
        let noop = Entry {
            term,
            content: Content::Noop,
            appended_at: AppendedAt::from_unix(jiff::Timestamp::now().as_second(), 0),
        };
        disk.log.extend([(1, members), (2, noop)]);
        disk
    }

    pub(super) fn term(&self) -> u64 {
        let bytes = self.stable.get(b"CurrentTerm".as_slice());
        bytes.map_or(0, |bytes| u64::from_be_bytes(bytes[..].try_into().unwrap()))
    }

    pub(super) fn set_term(&mut self, term: u64) {
        self.stable
            .insert("CurrentTerm".into(), term.to_be_bytes().into());
    }

    pub(super) fn vote_term(&self) -> u64 {
        let bytes = self.stable.get(b"LastVoteTerm".as_slice());
        bytes.map_or(0, |bytes| u64::from_be_bytes(bytes[..].try_into().unwrap()))
    }

    /// Returns whether the server's last vote was for the candidate at `address`.
    pub(super) fn has_voted_for(&self, address: &str) -> bool {
        let candidate = self.stable.get(b"LastVoteCand".as_slice());
        candidate.is_some_and(|candidate| candidate == address.as_bytes())
    }

    pub(super) fn vote(&mut self, term: u64, address: &str) {
        self.set_term(term);
        self.stable
            .insert("LastVoteTerm".into(), term.to_be_bytes().into());
        self.stable.insert("LastVoteCand".into(), address.into());
    }

    pub(super) fn last_index(&self) -> u64 {
        let last_in_log = self.log.keys().next_back().copied().unwrap_or(0);
        last_in_log.max(self.snapshot_index())
    }

    fn snapshot_index(&self) -> u64 {
        self.snapshot.as_ref().map_or(0, |snapshot| snapshot.index)
    }

    pub(super) fn term_at(&self, index: u64) -> Option<u64> {
        match &self.snapshot {
            Some(snapshot) if snapshot.index == index => Some(snapshot.term),
            _ => self.log.get(&index).map(|entry| entry.term),
        }
    }

    /// Returns the last term and index, by which an election compares logs.
    pub(super) fn position(&self) -> (Option<u64>, u64) {
        (self.term_at(self.last_index()), self.last_index())
    }

    /// Returns whether the server accepts the entries that follow the snapshot of `leader`.
    ///
    /// A log that reaches the snapshot's index takes precedence over the installed snapshot, so its
    /// term must match there (hashicorp/raft raft.go appendEntries, state.go getLastEntry).
    pub(super) fn can_continue_from_snapshot_of(&self, leader: &Disk) -> bool {
        let index = leader.snapshot_index();
        self.last_index() < index || self.term_at(index) == leader.term_at(index)
    }

    /// Returns the latest configuration and its index.
    pub(super) fn members(&self) -> Option<(u64, Configuration)> {
        for (index, entry) in self.log.range(self.snapshot_index() + 1..).rev() {
            if let Content::Members(members) = &entry.content {
                return Some((*index, members.clone()));
            }
        }
        let snapshot = self.snapshot.as_ref()?;
        Some((snapshot.members_index, snapshot.members.clone()))
    }

    /// Returns whether the server is a voter in its own latest configuration.
    pub(super) fn is_voter(&self) -> bool {
        self.members()
            .is_some_and(|(_, members)| members.voters().any(|voter| voter.id == self.id))
    }

    /// Returns whether the state ends with something that a leader has sent, and not with an entry
    /// of `generate`, `recover` or a bootstrap.
    pub(super) fn has_run(&self) -> bool {
        match self.log.get(&self.last_index()) {
            Some(entry) => entry.appended_at.timestamp().is_some(),
            None => self.snapshot.is_some(),
        }
    }

    /// Returns whether the log has a block that a leader appended, and not only that of `generate`.
    pub(super) fn has_appended_block(&self) -> bool {
        self.log.values().any(|entry| {
            matches!(entry.content, Content::Block(_)) && entry.appended_at.timestamp().is_some()
        })
    }

    /// Returns whether both have different entries at one index that neither can overwrite, which
    /// shows that they are of different histories.
    pub(super) fn conflicts_with(&self, other: &Disk) -> bool {
        self.log.iter().any(|(index, own)| {
            other.log.get(index).is_some_and(|entry| {
                (entry.term == own.term || *index == 1) && entry.content != own.content
            })
        })
    }

    /// Returns the blocks in the log and in the snapshot.
    pub(super) fn blocks(&self) -> BTreeSet<Block> {
        let mut blocks = BTreeSet::new();
        blocks.extend(self.snapshot.as_ref().map(|snapshot| snapshot.block));
        for entry in self.log.values() {
            if let Content::Block(block) = entry.content {
                blocks.insert(block);
            }
        }
        blocks
    }

    pub(super) fn head(&self) -> Option<Block> {
        self.blocks().pop_last()
    }

    /// Returns whether `dir` holds all of this state that Raft still needs. Stale entries below the
    /// snapshot may be missing.
    pub(super) fn is_salvaged_in(&self, dir: &Path) -> bool {
        Disk::read(dir).is_some_and(|salvaged| {
            let needed = self.snapshot_index() + 1..;
            salvaged
                .log
                .range(needed.clone())
                .eq(self.log.range(needed))
                && salvaged.snapshot == self.snapshot
                && salvaged.stable == self.stable
        })
    }

    /// Removes the entries that a gap separates from the first entry after the snapshot.
    pub(super) fn remove_entries_before_gap(&mut self) {
        let mut covered = (1..=self.snapshot_index()).rev();
        if let Some(missing) = covered.find(|index| !self.log.contains_key(index)) {
            self.log.retain(|index, _| *index > missing);
        }
    }

    /// Returns whether a block in the log is not above the one before it.
    pub(super) fn has_reorg(&self) -> bool {
        let numbers = self.log.values().filter_map(|entry| match entry.content {
            Content::Block(block) => Some(block.number),
            _ => None,
        });
        !numbers.is_sorted_by(|earlier, later| earlier < later)
    }

    /// Returns whether the last block in the log is below the highest one that Raft applies.
    pub(super) fn ends_in_reorg(&self) -> bool {
        let last = self
            .log
            .values()
            .rev()
            .find_map(|entry| match entry.content {
                Content::Block(block) => Some(block),
                _ => None,
            });
        last.zip(self.applied_head())
            .is_some_and(|(last, highest)| last.number < highest.number)
    }

    /// Returns whether the latest configuration adds the server `id`, and at most one entry follows.
    pub(super) fn ends_with_addition_of(&self, id: &str) -> bool {
        self.members().is_some_and(|(index, members)| {
            let previous = self.rewind(index - 1).and_then(|disk| disk.members());
            self.last_index() <= index + 1
                && members.server(id).is_some()
                && previous.is_some_and(|(_, members)| members.server(id).is_none())
        })
    }

    /// Returns the highest block that Raft applies. The log below a snapshot can have stale ones.
    pub(super) fn applied_head(&self) -> Option<Block> {
        let mut applied = self.clone();
        applied
            .log
            .retain(|index, _| *index > self.snapshot_index());
        applied.head()
    }

    /// Reads a server's directory. Returns `None` if a file is missing or cannot be decoded.
    pub(super) fn read(dir: &Path) -> Option<Disk> {
        let mut disk = Disk::empty(dir.file_name()?.to_str()?);
        disk.stable = read_bucket(&dir.join(STABLE_FILE), CONF_BUCKET)?;
        for value in read_bucket(&dir.join(LOG_FILE), LOGS_BUCKET)?.values() {
            let log = decode_log(value).ok()?;
            let content = match log.kind {
                LogType::Command => Content::Block(Block::decode(&log.data?)),
                LogType::Configuration => Content::Members(decode_configuration(&log.data?).ok()?),
                LogType::Barrier => Content::Barrier,
                _ => Content::Noop,
            };
            let entry = Entry {
                term: log.term.0,
                content,
                appended_at: log.appended_at,
            };
            disk.log.insert(log.index.0, entry);
        }
        for snapshot_dir in fs::read_dir(dir.join("snapshots")).into_iter().flatten() {
            let path = snapshot_dir.ok()?.path();
            let Ok(meta) = fs::read(path.join("meta.json")) else {
                continue;
            };
            let meta = decode_meta(&meta, path.file_name()?.to_str()?).ok()?;
            if meta.index.0 > disk.snapshot_index() {
                disk.snapshot = Some(Snapshot {
                    index: meta.index.0,
                    term: meta.term.0,
                    time_ms: meta.id.rsplit('-').next()?.parse().ok()?,
                    block: Block::decode(&fs::read(path.join("state.bin")).ok()?),
                    members_index: meta.configuration_index.0,
                    members: meta.configuration,
                });
            }
        }
        Some(disk)
    }

    /// Reads a directory that real Raft wrote, and keeps the page layout of its log.
    pub(super) fn read_real(dir: &Path) -> Disk {
        Disk {
            real_log_file: Some(fs::read(dir.join(LOG_FILE)).unwrap()),
            ..Disk::read(dir).unwrap()
        }
    }

    /// Returns the state as it was when the log ended at `index`, but without a vote. Returns `None`
    /// if a snapshot has replaced that state.
    pub(super) fn rewind(&self, index: u64) -> Option<Disk> {
        if index < self.snapshot_index() {
            return None;
        }
        let mut disk = Disk {
            log: self.log.clone(),
            snapshot: self.snapshot.clone(),
            ..Disk::empty(&self.id)
        };
        disk.log.retain(|kept, _| *kept <= index);
        disk.set_term(disk.term_at(disk.last_index())?);
        Some(disk)
    }

    /// Returns whether `dir` holds exactly this state.
    pub(super) fn is_stored_in(&self, dir: &Path) -> bool {
        Disk::read(dir).is_some_and(|disk| {
            disk.log == self.log && disk.snapshot == self.snapshot && disk.stable == self.stable
        })
    }

    /// Writes the state to a server's directory.
    pub(super) fn write(&self, dir: &Path, tree: &BlockTree) {
        fs::create_dir_all(dir.join("snapshots")).unwrap();
        let log_file = self.real_log_file.clone();
        let log_file = log_file.unwrap_or_else(|| self.encode_log_file(tree));
        fs::write(dir.join(LOG_FILE), log_file).unwrap();
        let stable_file = encode_store(CONF_BUCKET, &self.stable);
        fs::write(dir.join(STABLE_FILE), stable_file).unwrap();

        let Some(snapshot) = &self.snapshot else {
            return;
        };
        let state = tree.encode(snapshot.block);
        let name = format!("{}-{}-{}", snapshot.term, snapshot.index, snapshot.time_ms);
        let mut meta = SnapshotMeta {
            directory: name.clone(),
            id: name.clone(),
            index: Index(snapshot.index),
            term: Term(snapshot.term),
            configuration: snapshot.members.clone(),
            configuration_index: Index(snapshot.members_index),
            size: state.len() as u64,
            crc: checksum(&state).into(),
            peers: Vec::new(),
            version: 1,
        };
        encode_peers(&snapshot.members, &mut meta.peers);
        let snapshot_dir = dir.join("snapshots").join(name);
        fs::create_dir_all(&snapshot_dir).unwrap();
        fs::write(snapshot_dir.join("meta.json"), encode_meta(&meta)).unwrap();
        fs::write(snapshot_dir.join("state.bin"), state).unwrap();
    }

    fn encode_log_file(&self, tree: &BlockTree) -> Vec<u8> {
        let mut bucket = Bucket::new();
        for (index, entry) in &self.log {
            let (kind, data) = match &entry.content {
                Content::Noop => (LogType::Noop, None),
                Content::Barrier => (LogType::Barrier, None),
                Content::Block(block) => (LogType::Command, Some(tree.encode(*block).into())),
                Content::Members(members) => {
                    let mut data = Vec::new();
                    encode_configuration(members, &mut data);
                    (LogType::Configuration, Some(data.into()))
                }
            };
            let log = Log {
                appended_at: entry.appended_at,
                ..Log::new(Index(*index), Term(entry.term), kind, data)
            };
            encode_log(&log, bucket.entry(index.to_be_bytes().into()).or_default());
        }
        encode_store(LOGS_BUCKET, &bucket)
    }
}

impl fmt::Display for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} (term {}, index {}, snapshot {}, block {})",
            self.id,
            self.term(),
            self.last_index(),
            self.snapshot_index(),
            self.head().map_or(0, |block| block.number)
        )
    }
}

fn read_bucket(path: &Path, name: &[u8]) -> Option<Bucket> {
    let reader = Reader::open(fs::read(path).ok()?).ok()?;
    let bucket = reader.bucket(name).ok()??;
    let mut cursor = bucket.cursor();
    let mut pairs = Bucket::new();
    while let Some(pair) = cursor.next().ok()? {
        pairs.insert(pair.key.to_vec(), pair.value.to_vec());
    }
    Some(pairs)
}

/// Returns a raft-boltdb file that has `pairs` in the bucket `name`.
fn encode_store(name: &[u8], pairs: &Bucket) -> Vec<u8> {
    let mut db = Db::create(Vec::new(), PAGE_LEN).unwrap();
    let mut tx = db.begin().unwrap();
    tx.create_bucket_if_not_exists(LOGS_BUCKET).unwrap();
    tx.create_bucket_if_not_exists(CONF_BUCKET).unwrap();
    tx.commit().unwrap();
    // Raft appends many entries at once, but stores one key of its term and vote at a time, and the
    // term again at every start.
    let mut writes = Vec::from_iter(pairs);
    let mut batch_len = writes.len().max(1);
    if name == CONF_BUCKET {
        writes.extend(pairs.first_key_value());
        batch_len = 1;
    }
    for batch in writes.chunks(batch_len) {
        let mut tx = db.begin().unwrap();
        for (key, value) in batch {
            tx.put(name, key, value).unwrap();
        }
        tx.commit().unwrap();
    }
    db.into_storage()
}
