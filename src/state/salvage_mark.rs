//! The mark on salvaged state: what may have been forgotten, so that nobody takes it for what a
//! server had.

use std::io;
use std::path::Path;

use serde::de::Error as _;
use serde::{Deserialize, Serialize};

use super::corruption::ADD_AGAIN;
use super::node::Node;
use super::path_kind::SALVAGE_FILE;
use crate::durable::{ReadError, read_file};
use crate::report::{Finding, FindingId, Severity, check_version, with_sources};

/// Bytes of the longest mark that is read.
const MOST_LEN: u64 = 1 << 20;

/// Mark of salvaged state: whether anything may have been lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SalvageMark {
    /// 1.
    pub format_version: u32,
    /// Whether it is proven that the damage was beside the content.
    pub nothing_lost: bool,
    /// Possible losses, in words.
    pub doubts: Vec<String>,
    /// Whether other state took the place of the salvaged one, in a directory that stayed: then
    /// the mark has no meaning.
    #[serde(default)]
    pub is_replaced: bool,
}

impl SalvageMark {
    /// The only version there is.
    pub const VERSION: u32 = 1;

    /// The mark in a server's directory; `None` if its state was not salvaged.
    ///
    /// # Errors
    /// Fails if the mark exists and can't be read: then nothing speaks for the state.
    pub fn read(directory: &Path) -> Result<Option<SalvageMark>, ReadError> {
        let path = directory.join(SALVAGE_FILE);
        let bytes = match read_file(&path, MOST_LEN) {
            Err(error) if error.is_not_found() => return Ok(None),
            bytes => bytes?,
        };
        let fail = |error: serde_json::Error| {
            crate::durable::IoError::when("reading", &path)(io::Error::from(error))
        };
        check_version(&bytes, SalvageMark::VERSION)
            .map_err(|newer| fail(serde_json::Error::custom(newer)))?;
        let mark: SalvageMark = serde_json::from_slice(&bytes).map_err(fail)?;
        Ok(Some(mark).filter(|mark| !mark.is_replaced))
    }

    /// Bytes that replace the mark in `directory`, if there is one, when other state is put there.
    pub(crate) fn void(directory: &Path) -> Option<Vec<u8>> {
        let is_there = directory.join(SALVAGE_FILE).symlink_metadata().is_ok();
        let (format_version, nothing_lost) = (SalvageMark::VERSION, true);
        is_there.then(|| {
            SalvageMark {
                format_version,
                nothing_lost,
                doubts: Vec::new(),
                is_replaced: true,
            }
            .encode()
        })
    }

    /// Its bytes, for people to read too.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes =
            serde_json::to_vec_pretty(self).expect("it has only strings, a number and a boolean");
        bytes.push(b'\n');
        bytes
    }
}

/// Findings from the mark in a server's directory.
pub(super) fn check(node: &Node) -> Vec<Finding> {
    let (severity, message) = match SalvageMark::read(&node.path) {
        Ok(None) => return Vec::new(),
        Ok(Some(mark)) if mark.nothing_lost => (
            Severity::Note,
            "this state was salvaged from corrupt databases, and no data was lost".to_owned(),
        ),
        Ok(Some(mark)) => {
            let first = mark
                .doubts
                .first()
                .map_or_else(String::new, |doubt| format!(". First reason: {doubt}"));
            let message = format!(
                "this state was salvaged from corrupt databases and may have lost a log entry or a vote, so the server could help to elect a second leader{first}"
            );
            (Severity::Error, message)
        }
        Err(error) => {
            let error = with_sources(&error);
            (
                Severity::Error,
                format!(
                    "this state was salvaged, but the record of possible data loss cannot be read: {error}"
                ),
            )
        }
    };
    let finding =
        Finding::with_severity(FindingId::SalvagedState, severity, message).in_file(SALVAGE_FILE);
    vec![if severity == Severity::Error {
        finding.hint(ADD_AGAIN)
    } else {
        finding
    }]
}
