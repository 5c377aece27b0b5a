//! Reads the records of the watchers and the ends of the local logs, once after a check.

use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;

use super::state_probe::{ProbeError, ProbeRequest};
use crate::host::threads::{join, map_concurrently};
use crate::host::{FileError, list_directory_with_timeout, read_file_with_timeout};
use crate::state::entries::log_tail::ReplacementSearch;
use crate::state::watcher::saved_blocks::SavedBlocks;
use crate::state::watcher::watcher_record::{Activity, RECORD_FILE, WatcherRecord};
use crate::status::durability::{
    Durability, NoRecord, RecentReplacement, WatcherObservation, WatcherStatus,
    is_unsafe_interval_too_long,
};
use crate::status::observation::{
    ChainProgress, LocalServer, Observations, ServerObservation, StateCondition,
};

/// A directory that the user has named. It is that of one watcher, or it has one for each server id.
#[derive(Debug)]
pub(crate) struct SavedBlocksPath {
    path: PathBuf,
    entries: Vec<String>,
    /// The server whose record is directly in the directory.
    pub owner: Option<String>,
}

impl SavedBlocksPath {
    pub(crate) fn inspect(path: &Path, timeout: Duration) -> SavedBlocksPath {
        SavedBlocksPath {
            path: path.to_owned(),
            // An error is reported when a record is read.
            entries: list_directory_with_timeout(path, timeout).unwrap_or_default(),
            owner: read_record(path, timeout).ok().map(|record| record.server),
        }
    }

    /// Returns the directory that is known to belong to the server `id`.
    fn find_dir(&self, id: &str) -> Option<PathBuf> {
        if self.entries.iter().any(|name| name == id) {
            return Some(self.path.join(id));
        }
        let is_owner = match &self.owner {
            Some(owner) => owner == id,
            None => self.path.file_name().is_some_and(|name| name == id),
        };
        is_owner.then(|| self.path.clone())
    }

    /// Returns the directory of the local server `id`, or `None` if the path is another server's.
    pub(crate) fn local_dir(&self, id: &str) -> Option<PathBuf> {
        let dir = self.find_dir(id);
        // A directory without a record is taken to be that of the local watcher.
        if dir.is_none() && self.owner.is_none() {
            return Some(self.path.clone());
        }
        dir
    }
}

/// Examines the local servers of a cluster. Without any, it looks for the watchers in `named`.
///
/// A volume that fails meanwhile is recorded in `observations`, so classify those afterwards.
pub(crate) fn observe_durability(
    observations: &mut Observations,
    named: Option<&SavedBlocksPath>,
    timeout: Duration,
) -> Durability {
    let mut servers: Vec<&ServerObservation> = observations.servers.iter().collect();
    if named.is_none() || servers.iter().any(|server| server.local.is_some()) {
        servers.retain(|server| server.local.is_some());
    }
    let paused_voter = servers
        .iter()
        .filter(|server| server.is_voter())
        .find(|server| matches!(&server.local, Some(local) if local.starts_paused))
        .map(|server| server.id.as_str());
    let results = map_concurrently(&servers, |server| {
        join(
            || search_log(server, timeout),
            || observe_server_watcher(server, named, timeout),
        )
    });

    let mut durability = Durability::default();
    let mut failed_ids = Vec::new();
    for (server, result) in servers.iter().zip(results) {
        let Ok((log, watcher)) = result else {
            continue;
        };
        let mut is_volume_faulty =
            matches!(&server.local, Some(local) if local.state == StateCondition::Unresponsive);
        match log {
            Ok(Ok(Some(search))) => {
                durability.add_search(&watcher.server, search, Timestamp::now());
            }
            Ok(Err(ProbeError::VolumeFailed)) => {
                is_volume_faulty = true;
                failed_ids.push(server.id.clone());
            }
            // The search can read many entries, so a working volume can time out too.
            Ok(Ok(None) | Err(ProbeError::TimedOut | ProbeError::Unreadable)) | Err(_) => {}
        }
        let mut status = WatcherStatus::new(watcher, paused_voter, Timestamp::now());
        if is_volume_faulty {
            status.record_volume_failure();
        }
        durability.watchers.push(status);
    }
    for server in observations.all_servers() {
        if matches!(&server.local, Some(local) if local.has_bootstrap_flag) {
            durability.bootstrap_servers.push(server.id.clone());
        }
        if let Some(local) = &server.local
            && let Some(seconds) = local.health_check.unsafe_interval_seconds
            && is_unsafe_interval_too_long(seconds, observations.chain.block_time)
        {
            durability.long_interval_servers.push(server.id.clone());
        }
    }
    for server in servers.iter().filter(|server| server.local.is_some()) {
        if !durability.logs.iter().any(|log| log.server == server.id) {
            durability.unsearched_servers.push(server.id.clone());
        }
    }
    for server in &mut observations.servers {
        if let Some(local) = &mut server.local
            && failed_ids.contains(&server.id)
        {
            local.state = StateCondition::Unresponsive;
        }
    }
    durability
}

/// Marks the servers whose op-nodes follow an advancing chain only through their watchers.
pub(crate) fn observe_block_sources(
    observations: &mut Observations,
    named: Option<&SavedBlocksPath>,
    timeout: Duration,
) {
    if observations.chain.progress != ChainProgress::Advancing {
        return;
    }
    for server in &mut observations.servers {
        let record = observe_server_watcher(server, named, timeout).record;
        server.depends_on_watcher = record.is_ok_and(|record| {
            record.replaces_gossip
                && record.activity == Activity::Replaying
                && record.is_recent(Timestamp::now())
        });
    }
}

/// Reads the record of the watcher that keeps the blocks of `server` in `dir`.
pub(crate) fn observe_watcher(server: &str, dir: PathBuf, timeout: Duration) -> WatcherObservation {
    let record = match read_record(&dir, timeout) {
        Ok(record) if record.server != server => Err(NoRecord::OtherServer(record.server)),
        result => result,
    };
    WatcherObservation {
        server: server.to_owned(),
        record,
        dir,
    }
}

fn observe_server_watcher(
    server: &ServerObservation,
    named: Option<&SavedBlocksPath>,
    timeout: Duration,
) -> WatcherObservation {
    let dir = match &server.local {
        Some(local) => find_local_dir(local, timeout),
        None => named.and_then(|named| named.find_dir(&server.id)),
    };
    match dir {
        Some(dir) => observe_watcher(&server.id, dir, timeout),
        None => WatcherObservation {
            server: server.id.clone(),
            dir: PathBuf::new(),
            record: Err(NoRecord::NotVisible),
        },
    }
}

/// Returns the directory of a local server's watcher, or `None` if it is not visible.
///
/// If op-conductor runs in a container, that container need not mount the watcher's directory. A
/// missing default directory then does not prove that there is no watcher.
fn find_local_dir(local: &LocalServer, timeout: Duration) -> Option<PathBuf> {
    if local.saved_blocks_dir.is_some() {
        return local.saved_blocks_dir.clone();
    }
    let dir = SavedBlocks::default_dir(local.dir.as_deref()?)?;
    let is_hidden = local.is_in_container
        && list_directory_with_timeout(&dir, timeout) == Err(FileError::NotFound);
    (!is_hidden).then_some(dir)
}

fn read_record(dir: &Path, timeout: Duration) -> Result<WatcherRecord, NoRecord> {
    match read_file_with_timeout(&dir.join(RECORD_FILE), timeout) {
        Ok(text) => serde_json::from_str(&text).map_err(|_| NoRecord::Invalid),
        Err(FileError::NotFound) => Err(NoRecord::Missing),
        Err(error) => Err(NoRecord::Unreadable(error)),
    }
}

/// Searches the log of a server for replaced blocks. Returns `None` if the server is not local, or if
/// its volume is already known to be faulty.
fn search_log(
    server: &ServerObservation,
    timeout: Duration,
) -> Result<Option<ReplacementSearch>, ProbeError> {
    let dir = server
        .local
        .as_ref()
        .filter(|local| local.state != StateCondition::Unresponsive)
        .and_then(|local| local.dir.as_deref());
    let Some(dir) = dir else {
        return Ok(None);
    };
    let since = RecentReplacement::earliest_time(Timestamp::now());
    let response = ProbeRequest::ReplacedBlocks { since }.run_with_timeout(dir, timeout)?;
    Ok(response.replacement_search)
}
