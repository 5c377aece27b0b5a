//! Reads and writes the stable store, which holds a server's current term and last vote.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;

use super::store::{CheckLevel, CheckedStore, ReadEvent, Store, read_store};
use crate::bolt::{self, BulkWriter};
use crate::raft::{
    CONF_BUCKET, CURRENT_TERM, LAST_VOTE_CAND, LAST_VOTE_TERM, LOGS_BUCKET, StableState,
};
use crate::report::{Finding, FindingId, Findings};
use crate::state::Error;
use crate::state::dir::STABLE_FILE;

/// The result of reading a stable store.
#[derive(Debug)]
pub(crate) struct StableStoreReport {
    pub(crate) store: Store,
    pub(crate) state: StableState,
    pub(crate) findings: Vec<Finding>,
}

/// Reads the current term and vote of the server whose directory is `directory`.
///
/// # Errors
/// Fails if the stable store cannot be read.
pub fn read_stable_state(directory: &Path) -> Result<StableState, Error> {
    Ok(read_stable_store(&directory.join(STABLE_FILE), CheckLevel::Content)?.state)
}

/// Reads the stable store at `path`, and reports every key whose value cannot be decoded.
pub(crate) fn read_stable_store(
    path: &Path,
    level: CheckLevel,
) -> Result<StableStoreReport, Error> {
    let mut state = StableState::default();
    let mut key_findings = Findings::default();
    let CheckedStore {
        store,
        mut findings,
    } = read_store(path, level, CONF_BUCKET, |event| match event {
        ReadEvent::Pair { key, value } => {
            if let Err(error) = state.insert(key, value) {
                let message = format!("{error}, so Raft fails or reads a wrong value");
                key_findings.add(Finding::error(FindingId::StableKeyUnreadable, message));
            }
        }
        ReadEvent::Restart => {
            state = StableState::default();
            key_findings = Findings::default();
        }
    })?;
    findings.extend(key_findings.finish());
    Ok(StableStoreReport {
        store,
        state,
        findings,
    })
}

/// Writes a database with the keys of `state` and no log entries to the empty `file`.
pub(crate) fn write_stable_store(
    state: &StableState,
    file: File,
    page_size: usize,
) -> Result<(), bolt::Error> {
    let mut writer = BulkWriter::new(file, page_size)?;
    let mut conf = writer.bucket(CONF_BUCKET, 0)?;
    for (key, value) in encode_pairs(state) {
        conf.push(key, &value)?;
    }
    conf.finish()?;
    writer.bucket(LOGS_BUCKET, 0)?.finish()?;
    writer.finish()?;
    Ok(())
}

/// Returns the keys and values of `state` in the form that raft-boltdb stores, sorted by key.
fn encode_pairs(state: &StableState) -> BTreeMap<&[u8], Vec<u8>> {
    let mut pairs = BTreeMap::new();
    for (key, value) in &state.other {
        pairs.insert(&key[..], value.clone());
    }
    if let Some(term) = state.current_term {
        pairs.insert(CURRENT_TERM.as_bytes(), term.0.to_be_bytes().to_vec());
    }
    if let Some(term) = state.last_vote_term {
        pairs.insert(LAST_VOTE_TERM.as_bytes(), term.0.to_be_bytes().to_vec());
    }
    if let Some(candidate) = &state.last_vote_cand {
        pairs.insert(LAST_VOTE_CAND.as_bytes(), candidate.clone());
    }
    pairs
}
