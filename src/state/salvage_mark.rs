//! The file salvage.json, which marks salvaged state and records what it may have lost.

use std::io;
use std::path::Path;

use jiff::Timestamp;
use serde::de::Error as _;
use serde::{Deserialize, Serialize};

use super::corruption::REJOIN_HINT;
use super::dir::path_kind::SALVAGE_FILE;
use super::entries::appended_entry::AppendedEntry;
use crate::durable::{IoError, ReadError, read_file};
use crate::raft::{LogId, LogSummary};
use crate::report::{Finding, FindingId, with_sources};
use crate::text::{check_stored_json_size, check_version};

/// Maximum length of salvage.json.
const MAX_MARK_LEN: u64 = 1 << 20;

/// The content of salvage.json.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SalvageMark {
    /// The format version, which is [`SalvageMark::VERSION`].
    pub format_version: u32,
    /// Whether it is proven that the corruption affected no entry, term or vote.
    pub nothing_lost: bool,
    /// A description of each possible loss.
    #[serde(rename = "doubts")]
    pub possible_losses: Vec<String>,
    /// Whether the salvaged state has since been replaced inside the same directory. Such a mark
    /// is ignored.
    #[serde(default)]
    pub is_replaced: bool,
    /// The last salvaged entry, by which the mark expires. Releases up to 0.6.0 did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_entry: Option<LogId>,
}

impl SalvageMark {
    /// The current format version.
    pub(crate) const VERSION: u32 = 1;

    /// Reads the mark in a server directory. Returns `None` if the state was not salvaged.
    ///
    /// # Errors
    /// Fails if the mark exists but cannot be read. The state must then not be trusted.
    pub(crate) fn read(directory: &Path) -> Result<Option<SalvageMark>, ReadError> {
        let path = directory.join(SALVAGE_FILE);
        let bytes = match read_file(&path, MAX_MARK_LEN) {
            Ok(bytes) => bytes,
            Err(error) if error.is_not_found() => return Ok(None),
            Err(error) => return Err(error),
        };
        let mark = SalvageMark::decode(&bytes)
            .map_err(io::Error::from)
            .map_err(IoError::context("reading", &path))?;
        Ok(Some(mark).filter(|mark| !mark.is_replaced))
    }

    /// Returns the bytes that cancel the mark in `directory` when its state is replaced, or `None`
    /// if there is no mark.
    pub(crate) fn tombstone(directory: &Path) -> Option<Vec<u8>> {
        if directory.join(SALVAGE_FILE).symlink_metadata().is_err() {
            return None;
        }
        let mark = SalvageMark {
            format_version: SalvageMark::VERSION,
            nothing_lost: true,
            possible_losses: Vec::new(),
            is_replaced: true,
            last_entry: None,
        };
        Some(mark.encode())
    }

    /// Encodes the mark as indented JSON.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes =
            serde_json::to_vec_pretty(self).expect("a mark has only strings, numbers and booleans");
        bytes.push(b'\n');
        bytes
    }

    fn decode(bytes: &[u8]) -> Result<SalvageMark, serde_json::Error> {
        check_version(bytes, SalvageMark::VERSION).map_err(serde_json::Error::custom)?;
        check_stored_json_size(bytes)?;
        serde_json::from_slice(bytes)
    }
}

/// Returns whether `directory` marks its state as salvaged, unless nothing was lost and a leader has
/// appended an entry to `log` since. A mark that cannot be read counts.
pub(super) fn is_unused_salvage(directory: &Path, log: Option<&LogSummary>) -> bool {
    let last = log.and_then(|log| {
        let (index, term) = log.last?;
        Some(AppendedEntry {
            term,
            index,
            appended_at: log.times.map(|(_, last)| last),
        })
    });
    precedes_salvage(directory, last)
}

/// Returns whether `directory` has a mark that would still count if `last` were the last entry.
pub(crate) fn precedes_salvage(directory: &Path, last: Option<AppendedEntry>) -> bool {
    let mark = match SalvageMark::read(directory) {
        Ok(None) => return false,
        Ok(Some(mark)) if mark.nothing_lost => mark,
        Ok(Some(_)) | Err(_) => return true,
    };
    if let Some(salvaged) = mark.last_entry {
        return last.is_none_or(|last| last.log_id() <= salvaged);
    }
    // A copy that loses the time of the file only delays the expiry.
    modified_at(&directory.join(SALVAGE_FILE))
        .zip(last.and_then(|last| last.appended_at))
        .is_none_or(|(written, last_appended)| last_appended <= written)
}

/// Returns the time at which the mark at `path` was written, if that is known.
pub(super) fn modified_at(path: &Path) -> Option<Timestamp> {
    let modified = path.metadata().and_then(|metadata| metadata.modified());
    Timestamp::try_from(modified.ok()?).ok()
}

/// Reports salvaged state in the server directory `directory`. The finding is an error unless the
/// mark proves that nothing was lost.
pub(super) fn check(directory: &Path) -> Option<Finding> {
    let message = match SalvageMark::read(directory) {
        Ok(None) => return None,
        Ok(Some(mark)) if mark.nothing_lost => {
            let message = "this state was salvaged from corrupt databases, and no data was lost";
            return Some(Finding::note(FindingId::SalvagedState, message).in_file(SALVAGE_FILE));
        }
        Ok(Some(mark)) => {
            let first_reason = match mark.possible_losses.first() {
                Some(reason) => format!(". First reason: {reason}"),
                None => String::new(),
            };
            format!(
                "this state was salvaged from corrupt databases and may have lost a log entry or \
                 a vote, so the server could help to elect a second leader{first_reason}"
            )
        }
        Err(error) => format!(
            "this state was salvaged, but the record of possible data loss cannot be read: {}",
            with_sources(&error)
        ),
    };
    Some(
        Finding::error(FindingId::SalvagedState, message)
            .in_file(SALVAGE_FILE)
            .hint(REJOIN_HINT),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Index, Term};

    #[test]
    fn stored_marks_keep_their_keys_and_order() {
        let without_entry =
            r#"{"format_version":1,"nothing_lost":false,"doubts":["a"],"is_replaced":false}"#;
        let with_entry = without_entry.replace('}', r#","last_entry":[2,7]}"#);
        for (stored, last_entry) in [
            (without_entry, None),
            (&with_entry, Some(LogId::from((Index(7), Term(2))))),
        ] {
            let mark = SalvageMark::decode(stored.as_bytes()).unwrap();
            assert_eq!(mark.possible_losses, ["a"]);
            assert_eq!(mark.last_entry, last_entry);
            assert_eq!(serde_json::to_string(&mark).unwrap(), stored);
        }
    }
}
