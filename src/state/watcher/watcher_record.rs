//! The file in which `replay --watch` records its latest self-check, beside its saved blocks.
//!
//! A record that is not refreshed reveals a dead watcher and an unwritable directory alike.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::durable::IoError;
use crate::state::StateDir;

pub(crate) const RECORD_FILE: &str = "check.json";
/// This name lacks the prefix of a partial block, because the watcher removes those at any time.
const NEW_RECORD_FILE: &str = ".check.json.new";
/// The longest pause between two self-checks.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// The age at which a record stops counting. It allows for a check whose requests all time out.
pub(crate) const MAX_RECORD_AGE: Duration = Duration::from_secs(90);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WatcherRecord {
    /// The name of the watched state directory, which is the server's id.
    pub server: String,
    pub checked_at: Timestamp,
    pub protection: Protection,
    pub activity: Activity<Reason>,
    /// Whether op-node has for some time received new blocks only from the watcher.
    #[serde(default)]
    pub replaces_gossip: bool,
}

/// The part of its work that the watcher could do in a stall.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Protection {
    Protected,
    /// The blocks are safe, but an operator must replay them.
    SavesOnly(Reason),
    CannotSave(Reason),
}

impl Protection {
    pub(crate) fn reason(&self) -> Option<&Reason> {
        match self {
            Protection::Protected => None,
            Protection::SavesOnly(reason) | Protection::CannotSave(reason) => Some(reason),
        }
    }
}

/// The watcher's work on a stall. `R` describes what it waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Activity<R> {
    /// There is no stall, or no block to post.
    Idle,
    /// The watcher resets op-node, posts blocks, or has just done so.
    Replaying,
    Waiting(R),
}

/// A fault and its remedy. It is stored as text, so that `status` can show the reasons of a watcher
/// from a later release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reason {
    id: String,
    pub message: String,
    pub hint: String,
}

impl Reason {
    /// Returns the reason for a log that cannot be read because its volume has failed.
    pub(crate) fn volume_failed(message: impl Into<String>) -> Reason {
        let hint = "read the kernel's log for errors of that volume, and repair the storage";
        Reason::new("log_unreadable", message, hint)
    }

    pub(crate) fn new(id: &str, message: impl Into<String>, hint: impl Into<String>) -> Reason {
        Reason {
            id: id.to_owned(),
            message: message.into(),
            hint: hint.into(),
        }
    }

    /// Returns the stable id for JSON and metrics.
    pub(crate) fn id(&self) -> &str {
        &self.id
    }
}

impl WatcherRecord {
    /// Returns whether the record still counts at the time `now`.
    pub(crate) fn is_recent(&self, now: Timestamp) -> bool {
        now.as_second().abs_diff(self.checked_at.as_second()) <= MAX_RECORD_AGE.as_secs()
    }

    /// Replaces the record in `dir` atomically. It is synced, as a block would be, because some
    /// file systems report an error only then.
    pub(crate) fn write(&self, dir: &Path) -> Result<(), IoError> {
        self.write_and_rename(dir)
            .map_err(IoError::context("writing to", dir))
    }

    fn write_and_rename(&self, dir: &Path) -> io::Result<()> {
        fs::create_dir_all(dir)?;
        let new_path = dir.join(NEW_RECORD_FILE);
        // A leftover may be a link, or belong to another user.
        _ = fs::remove_file(&new_path);
        let mut file = File::create_new(&new_path)?;
        file.write_all(&serde_json::to_vec(self)?)?;
        file.sync_all()?;
        fs::rename(new_path, dir.join(RECORD_FILE))
    }
}

/// Returns the id that a record has for the state directory `dir`, which may be `.`.
pub(crate) fn watched_server_id(dir: &Path) -> String {
    let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
    StateDir::new(dir).id().to_owned()
}
