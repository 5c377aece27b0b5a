//! Facts and heads that a plan needs of servers whose directories can't be brought; no log.

use const_hex as hex;
use serde::{Deserialize, Serialize};

use super::error::{Error, FormatError};
use super::facts::Facts;
use super::head::WhichHead;
use super::input::{Heads, Input, Origin};
use super::witnesses::compare;
use crate::report::{check_version, decode_text};
use crate::state::Servers;
use std::path::Path;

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
    /// The facts.
    #[serde(flatten)]
    pub facts: Facts,
    /// Its highest block: the envelope, SSZ in hexadecimal with `0x`.
    pub head_ssz: Option<String>,
    /// The block that was stored last, where that is another one.
    pub last_head_ssz: Option<String>,
}

/// Collects the facts about the servers in `path`: one server's directory, or one of several. Nothing is changed.
pub fn collect(path: &Path) -> Result<CollectedFile, Error> {
    let servers = Servers::find(path)?;
    let mut inputs = Input::read_all(&servers)?;
    compare(&mut inputs)?;
    let collected = inputs.into_iter().map(|input| {
        let ssz = |which| Ok::<_, Error>(input.head(which)?.map(hex::encode_prefixed));
        let last_head_ssz = if input.facts.last_head.is_some() { ssz(WhichHead::Last)? } else { None };
        Ok(CollectedServer { head_ssz: ssz(WhichHead::Highest)?, last_head_ssz, facts: input.facts })
    });
    Ok(CollectedFile {
        format: CollectedFile::FORMAT.to_owned(),
        format_version: CollectedFile::VERSION,
        tool_version: env!("CARGO_PKG_VERSION").to_owned(),
        servers: collected.collect::<Result<_, Error>>()?,
    })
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
        let (text, other) = (decode_text(bytes)?, FormatError::Format { expected: CollectedFile::FORMAT });
        if !text.contains(CollectedFile::FORMAT) {
            return Err(other);
        }
        check_version(text.as_bytes(), CollectedFile::VERSION)?;
        let file: CollectedFile = serde_json::from_str(&text).map_err(FormatError::of_json)?;
        Some(file).filter(|file| file.format == CollectedFile::FORMAT).ok_or(other)
    }

    /// Encodes it, for people to read too.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = serde_json::to_vec_pretty(self).expect("it has only strings and numbers");
        bytes.push(b'\n');
        bytes
    }

    /// The servers as inputs of a plan; `path` is the file.
    pub(super) fn inputs(self, path: &Path) -> Result<Vec<Input>, Error> {
        let decode = |ssz: Option<String>| {
            let fail = |error| Error::Format { path: path.to_owned(), cause: FormatError::Block(error) };
            ssz.map(hex::decode).transpose().map_err(fail)
        };
        let input = |server: CollectedServer| {
            let heads = Heads::Collected { highest: decode(server.head_ssz)?, last: decode(server.last_head_ssz)? };
            let (origin, facts) = (Origin::Collected, server.facts);
            Ok(Input { origin, path: path.to_owned(), facts, heads, appended_at: None })
        };
        self.servers.into_iter().map(input).collect()
    }
}
