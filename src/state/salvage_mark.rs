//! The file salvage.json, which marks salvaged state and records what it may have lost.

use std::io;
use std::path::Path;

use serde::de::Error as _;
use serde::{Deserialize, Serialize};

use super::corruption::REJOIN_HINT;
use super::path_kind::SALVAGE_FILE;
use crate::durable::{IoError, ReadError, read_file};
use crate::report::{Finding, FindingId, with_sources};
use crate::text::check_version;

/// Maximum length of salvage.json.
const MAX_MARK_LEN: u64 = 1 << 20;

/// The content of salvage.json.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SalvageMark {
    /// The format version, which is [`SalvageMark::VERSION`].
    pub format_version: u32,
    /// Whether it is proven that the corruption affected no entry, term or vote.
    pub nothing_lost: bool,
    /// A description of each possible loss.
    pub doubts: Vec<String>,
    /// Whether the salvaged state has since been replaced inside the same directory. Such a mark
    /// is ignored.
    #[serde(default)]
    pub is_replaced: bool,
}

impl SalvageMark {
    /// The current format version.
    pub const VERSION: u32 = 1;

    /// Reads the mark in a server directory. Returns `None` if the state was not salvaged.
    ///
    /// # Errors
    /// Fails if the mark exists but cannot be read. The state must then not be trusted.
    pub fn read(directory: &Path) -> Result<Option<SalvageMark>, ReadError> {
        let path = directory.join(SALVAGE_FILE);
        let bytes = match read_file(&path, MAX_MARK_LEN) {
            Ok(bytes) => bytes,
            Err(error) if error.is_not_found() => return Ok(None),
            Err(error) => return Err(error),
        };
        let mark = SalvageMark::decode(&bytes)
            .map_err(io::Error::from)
            .map_err(IoError::context("reading", &path))?;
        Ok(if mark.is_replaced { None } else { Some(mark) })
    }

    fn decode(bytes: &[u8]) -> Result<SalvageMark, serde_json::Error> {
        check_version(bytes, SalvageMark::VERSION).map_err(serde_json::Error::custom)?;
        serde_json::from_slice(bytes)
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
            doubts: Vec::new(),
            is_replaced: true,
        };
        Some(mark.encode())
    }

    /// Encodes the mark as indented JSON.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = serde_json::to_vec_pretty(self)
            .expect("a mark has only strings, a number and a boolean");
        bytes.push(b'\n');
        bytes
    }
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
            let first_reason = match mark.doubts.first() {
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
