//! The newest snapshot, when one of its two files is gone or changed: rebuilt from the log, where
//! the bytes prove it.

use std::fs::{self, File};

use super::block_check::Block;
use crate::bolt::{self, Reader};
use crate::durable::read_file;
use crate::raft::codec::{decode_configuration, decode_log, encode_peers};
use crate::raft::{
    Configuration, Index, LOGS_BUCKET, Log, LogType, META_FILE, STATE_FILE, SnapshotMeta, Term,
    checksum, decode_meta, encode_meta,
};
use crate::state::StateDir;
use crate::state::snapshots::parse_snapshot_name;

/// Bytes of the longest file that is read: a state is one block.
const MOST_LEN: u64 = 64 << 20;

/// The newest snapshot by its name.
#[derive(Debug)]
pub(super) struct Snapshot {
    /// `<term>-<index>-<milliseconds>`.
    pub(super) name: String,
    pub(super) index: Index,
    pub(super) term: Term,
    meta: Option<SnapshotMeta>,
    state: Option<Vec<u8>>,
}

/// A file that is made anew.
#[derive(Debug)]
pub(super) struct Rebuilt {
    /// Its path in the snapshots directory.
    pub(super) path: String,
    pub(super) bytes: Vec<u8>,
}

impl Snapshot {
    /// Reads the newest snapshot of a server, as far as it is there.
    pub(super) fn newest(dir: &StateDir) -> Option<Snapshot> {
        let entries = fs::read_dir(dir.snapshots_path()).ok()?.flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        let ([term, index, _], name) = names
            .filter_map(|name| Some((parse_snapshot_name(&name)?, name)))
            .max()?;
        let read = |file| read_file(&dir.snapshots_path().join(&name).join(file), MOST_LEN).ok();
        let meta = read(META_FILE).and_then(|text| decode_meta(&text, &name).ok());
        Some(Snapshot {
            index: Index(index),
            term: Term(term),
            meta,
            state: read(STATE_FILE),
            name,
        })
    }

    /// Whether raft can load it.
    pub(super) fn is_whole(&self) -> bool {
        let (Some(meta), Some(state)) = (&self.meta, &self.state) else {
            return false;
        };
        meta.crc == checksum(state) && meta.id == self.name
    }

    /// Makes the file anew that is gone or changed, from the entries of `log`.
    pub(super) fn rebuild(&self, log: &Reader<File>) -> Result<Option<Rebuilt>, bolt::Error> {
        let (file, bytes) = match (&self.meta, &self.state) {
            (Some(meta), _) => (STATE_FILE, state_of(meta, log)?),
            (None, Some(state)) if Block::of_command(state) == Block::Right => {
                (META_FILE, self.meta_of(state, log)?)
            }
            _ => return Ok(None),
        };
        Ok(bytes.map(|bytes| Rebuilt {
            path: format!("{}/{file}", self.name),
            bytes,
        }))
    }

    /// The meta.json of a state whose block is right: the members are those of the log at the
    /// snapshot's index.
    fn meta_of(&self, state: &[u8], log: &Reader<File>) -> Result<Option<Vec<u8>>, bolt::Error> {
        let (mut members, mut is_reached): (Option<(Index, Configuration)>, _) = (None, false);
        each_log(log, &mut |log| {
            is_reached |= log.index == self.index && log.term == self.term;
            if log.kind == LogType::Configuration && log.index <= self.index {
                let data = log.data.as_deref().unwrap_or_default();
                members = decode_configuration(data)
                    .ok()
                    .map(|members| (log.index, members));
            }
        })?;
        let Some((configuration_index, configuration)) = members.filter(|_| is_reached) else {
            return Ok(None);
        };
        let mut peers = Vec::new();
        encode_peers(&configuration, &mut peers);
        Ok(Some(encode_meta(&SnapshotMeta {
            directory: self.name.clone(),
            id: self.name.clone(),
            index: self.index,
            term: self.term,
            configuration,
            configuration_index,
            size: state.len() as u64,
            crc: checksum(state).to_vec(),
            peers,
            version: 1,
        })))
    }
}

/// The block that has the length and the checksum of a snapshot's state.
fn state_of(meta: &SnapshotMeta, log: &Reader<File>) -> Result<Option<Vec<u8>>, bolt::Error> {
    let mut found = None;
    each_log(log, &mut |log| {
        let data = log
            .data
            .as_deref()
            .filter(|data| log.kind == LogType::Command && data.len() as u64 == meta.size);
        if let Some(data) = data.filter(|data| meta.crc == checksum(data)) {
            found = Some(data.to_vec());
        }
    })?;
    Ok(found)
}

fn each_log(reader: &Reader<File>, each: &mut dyn FnMut(&Log<'_>)) -> Result<(), bolt::Error> {
    let Some(logs) = reader.bucket(LOGS_BUCKET)? else {
        return Ok(());
    };
    let mut cursor = logs.cursor();
    while let Some(entry) = cursor.next()? {
        decode_log(entry.value).iter().for_each(&mut *each);
    }
    Ok(())
}
