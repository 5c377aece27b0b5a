//! Facts and heads that a plan needs of servers whose directories can't be brought; no log.

use std::path::Path;

use const_hex as hex;
use serde::{Deserialize, Serialize};

use super::backup_checksums::BackupChecksums;
use super::error::{Error, FormatError};
use super::facts::Facts;
use super::input::{Heads, Input, Origin};
use super::rollback_check::compare;
use super::stored_heads::WhichHead;
use crate::report::{check_version, decode_text};
use crate::state::Servers;

/// The facts about the servers of one machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectedFile {
    /// [`CollectedFile::FORMAT`].
    pub format: String,
    /// 1; another number means other fields.
    pub format_version: u32,
    /// Version of the tool that wrote it.
    pub tool_version: String,
    /// The servers.
    pub servers: Vec<CollectedServer>,
}

/// One server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectedServer {
    /// Whether the facts were read from the server's own directory or from a copy. Releases up to
    /// 0.4.0 did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    origin: Option<Origin>,
    /// The facts.
    #[serde(flatten)]
    pub facts: Facts,
    /// Its highest block: the envelope, SSZ in hexadecimal with `0x`.
    pub head_ssz: Option<String>,
    /// The block that was stored last, where that is another one.
    pub last_head_ssz: Option<String>,
}

/// Collects the facts about the servers in `path`: one server's directory, or one of several.
/// Nothing is changed.
pub fn collect(path: &Path) -> Result<CollectedFile, Error> {
    let servers = Servers::find(path)?;
    let mut inputs = BackupChecksums::default().read_servers(&servers)?;
    compare(&mut inputs)?;
    Ok(CollectedFile {
        format: CollectedFile::FORMAT.to_owned(),
        format_version: CollectedFile::VERSION,
        tool_version: env!("CARGO_PKG_VERSION").to_owned(),
        servers: inputs
            .into_iter()
            .map(CollectedServer::from_input)
            .collect::<Result<_, Error>>()?,
    })
}

impl CollectedServer {
    fn from_input(input: Input) -> Result<CollectedServer, Error> {
        let head_ssz = input.head(WhichHead::Highest)?.map(hex::encode_prefixed);
        let mut last_head_ssz = None;
        if input.facts.last_head.is_some() {
            last_head_ssz = input.head(WhichHead::Last)?.map(hex::encode_prefixed);
        }
        Ok(CollectedServer {
            origin: Some(input.origin),
            facts: input.facts,
            head_ssz,
            last_head_ssz,
        })
    }

    /// Converts the facts to an input of a plan. `path` is the file that held them.
    fn into_input(self, path: &Path) -> Result<Input, FormatError> {
        let highest = self
            .head_ssz
            .map(hex::decode)
            .transpose()
            .map_err(FormatError::Block)?;
        let last = self
            .last_head_ssz
            .map(hex::decode)
            .transpose()
            .map_err(FormatError::Block)?;
        let (origin, is_origin_unknown) = match self.origin {
            Some(Origin::Backup) => (Origin::Backup, false),
            Some(Origin::Directory) => (Origin::Collected, false),
            Some(Origin::Collected) | None => (Origin::Collected, true),
        };
        Ok(Input {
            origin,
            path: path.to_owned(),
            facts: self.facts,
            heads: Heads::Collected { highest, last },
            appended_at: None,
            is_origin_unknown,
        })
    }
}

impl CollectedFile {
    /// Name of the format, which the file has in it.
    pub const FORMAT: &'static str = "op-conductor-init recover facts";
    /// The version of its fields.
    pub const VERSION: u32 = 1;

    /// Decodes a file.
    ///
    /// # Errors
    /// Fails if it is something else, or a later release wrote it.
    pub fn decode(bytes: &[u8]) -> Result<CollectedFile, FormatError> {
        let (text, other) = (
            decode_text(bytes)?,
            FormatError::Format {
                expected: CollectedFile::FORMAT,
            },
        );
        if !text.contains(CollectedFile::FORMAT) {
            return Err(other);
        }
        check_version(text.as_bytes(), CollectedFile::VERSION)?;
        let file: CollectedFile = serde_json::from_str(&text).map_err(FormatError::of_json)?;
        Some(file)
            .filter(|file| file.format == CollectedFile::FORMAT)
            .ok_or(other)
    }

    /// Encodes it, for people to read too.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = serde_json::to_vec_pretty(self).expect("it has only strings and numbers");
        bytes.push(b'\n');
        bytes
    }

    /// The servers as inputs of a plan; `path` is the file.
    pub(super) fn inputs(self, path: &Path) -> Result<Vec<Input>, Error> {
        let inputs = self
            .servers
            .into_iter()
            .map(|server| server.into_input(path));
        inputs
            .collect::<Result<_, _>>()
            .map_err(|cause| Error::Format {
                path: path.to_owned(),
                cause,
            })
    }
}
