//! Rebuilds a missing or corrupt file of the newest snapshot from the log, if a checksum or a block
//! hash proves the result.

use std::fs::{self, File};

use super::block_check::EntryIntegrity;
use crate::bolt::{self, Reader};
use crate::durable::read_file;
use crate::raft::codec::{decode_configuration, decode_log, encode_peers};
use crate::raft::{
    Configuration, Index, LOGS_BUCKET, Log, LogId, LogType, META_FILE, STATE_FILE, SnapshotMeta,
    Term, checksum, decode_meta, encode_meta,
};
use crate::state::StateDir;
use crate::state::snapshots::parse_snapshot_name;

/// Maximum length of a snapshot file. state.bin holds a single block.
const MAX_FILE_LEN: u64 = 64 << 20;
/// The format version of the snapshots that Raft writes. (hashicorp/raft config.go
/// SnapshotVersionMax)
const SNAPSHOT_VERSION: i64 = 1;

/// The newest snapshot of a server according to the directory names. Its files may be missing or
/// corrupt.
#[derive(Debug)]
pub(super) struct NewestSnapshot {
    /// The directory name, which is `<term>-<index>-<milliseconds>`.
    pub(super) name: String,
    pub(super) index: Index,
    pub(super) term: Term,
    /// The decoded meta.json, or `None` if it is missing or invalid.
    meta: Option<SnapshotMeta>,
    /// The content of state.bin, or `None` if it cannot be read.
    state: Option<Vec<u8>>,
}

/// A snapshot file that was rebuilt.
#[derive(Debug)]
pub(super) struct RebuiltFile {
    /// The path relative to the snapshots directory.
    pub(super) path: String,
    pub(super) bytes: Vec<u8>,
}

impl NewestSnapshot {
    /// Reads the files of the newest snapshot in `dir`, as far as they are readable.
    pub(super) fn read(dir: &StateDir) -> Option<NewestSnapshot> {
        let entries = fs::read_dir(dir.snapshots_path()).ok()?.flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        // Like Raft, this orders snapshots by term, then by index, and then by creation time.
        let ([term, index, _created_ms], name) = names
            .filter_map(|name| Some((parse_snapshot_name(&name)?, name)))
            .max()?;

        let directory = dir.snapshots_path().join(&name);
        let meta = read_file(&directory.join(META_FILE), MAX_FILE_LEN)
            .ok()
            .and_then(|text| decode_meta(&text, &name).ok());
        let state = read_file(&directory.join(STATE_FILE), MAX_FILE_LEN).ok();
        Some(NewestSnapshot {
            name,
            index: Index(index),
            term: Term(term),
            meta,
            state,
        })
    }

    /// Returns the last entry that the snapshot includes.
    pub(super) fn last_entry(&self) -> LogId {
        LogId {
            term: self.term,
            index: self.index,
        }
    }

    /// Returns whether Raft can load the snapshot.
    pub(super) fn is_intact(&self) -> bool {
        let (Some(meta), Some(state)) = (&self.meta, &self.state) else {
            return false;
        };
        meta.crc == checksum(state) && meta.id == self.name
    }

    /// Rebuilds the missing or corrupt file from the entries of `log`. Returns `None` if that is
    /// impossible.
    pub(super) fn rebuild(&self, log: &Reader<File>) -> Result<Option<RebuiltFile>, bolt::Error> {
        let (file, bytes) = match (&self.meta, &self.state) {
            // A valid meta.json identifies the state by its size and checksum.
            (Some(meta), _) => (STATE_FILE, find_state_in_log(meta, log)?),
            // Without meta.json, only the block hash or the log can prove that state.bin is intact.
            (None, Some(state))
                if EntryIntegrity::from_payload(state) == EntryIntegrity::ValidBlock
                    || is_in_log(state, log)? =>
            {
                (META_FILE, self.rebuild_meta(state, log)?)
            }
            _ => return Ok(None),
        };
        Ok(bytes.map(|bytes| RebuiltFile {
            path: format!("{}/{file}", self.name),
            bytes,
        }))
    }

    /// Builds the meta.json for the valid `state`, with the configuration that `log` has at the
    /// snapshot's index.
    fn rebuild_meta(
        &self,
        state: &[u8],
        log: &Reader<File>,
    ) -> Result<Option<Vec<u8>>, bolt::Error> {
        let Some((configuration_index, configuration)) = self.find_configuration(log)? else {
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
            version: SNAPSHOT_VERSION,
        })))
    }

    /// Returns the last configuration up to the snapshot's index, together with its own index.
    /// Returns `None` unless `log` contains the entry at which the snapshot was taken.
    fn find_configuration(
        &self,
        log: &Reader<File>,
    ) -> Result<Option<(Index, Configuration)>, bolt::Error> {
        let mut latest = None;
        let mut has_snapshot_entry = false;
        visit_entries(log, &mut |entry| {
            has_snapshot_entry |= entry.index == self.index && entry.term == self.term;
            if entry.kind == LogType::Configuration && entry.index <= self.index {
                let data = entry.data.as_deref().unwrap_or_default();
                latest = decode_configuration(data)
                    .ok()
                    .map(|configuration| (entry.index, configuration));
            }
        })?;
        Ok(if has_snapshot_entry { latest } else { None })
    }
}

/// Returns the state that has the size and the checksum in `meta`, which is empty or the data of a
/// command in `log`.
fn find_state_in_log(
    meta: &SnapshotMeta,
    log: &Reader<File>,
) -> Result<Option<Vec<u8>>, bolt::Error> {
    // No entry holds the state of a snapshot that was taken before the first block.
    if meta.size == 0 && meta.crc == checksum(&[]) {
        return Ok(Some(Vec::new()));
    }
    let mut state = None;
    visit_entries(log, &mut |entry| {
        if entry.kind == LogType::Command
            && let Some(data) = entry.data.as_deref()
            && data.len() as u64 == meta.size
            && meta.crc == checksum(data)
        {
            state = Some(data.to_vec());
        }
    })?;
    Ok(state)
}

/// Returns whether a command in `log` has exactly the data `state`.
fn is_in_log(state: &[u8], log: &Reader<File>) -> Result<bool, bolt::Error> {
    let mut is_found = false;
    visit_entries(log, &mut |entry| {
        is_found |= entry.kind == LogType::Command && entry.data.as_deref() == Some(state);
    })?;
    Ok(is_found)
}

/// Calls `visit` for every entry of the log store that can be decoded.
fn visit_entries(
    reader: &Reader<File>,
    visit: &mut dyn FnMut(&Log<'_>),
) -> Result<(), bolt::Error> {
    let Some(logs) = reader.bucket(LOGS_BUCKET)? else {
        return Ok(());
    };
    let mut cursor = logs.cursor();
    while let Some(entry) = cursor.next()? {
        if let Ok(log) = decode_log(entry.value) {
            visit(&log);
        }
    }
    Ok(())
}
