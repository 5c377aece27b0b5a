//! meta.json of a snapshot, as raft's FileSnapshotStore writes and reads it. (hashicorp/raft
//! file_snapshot.go)

use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use crc::{CRC_64_XZ, Crc, Table};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

use super::configuration::{Configuration, Server, Suffrage};
use super::error::{DecodeError, Error};
use super::log::{Index, Term};
use crate::report::{KeyPolicy, ValueWithKeyPolicy};

/// Name of the file in which raft describes a snapshot. (hashicorp/raft file_snapshot.go
/// metaFilePath)
pub const META_FILE: &str = "meta.json";
/// The state machine's state. (hashicorp/raft file_snapshot.go stateFilePath)
pub const STATE_FILE: &str = "state.bin";

/// Content of a snapshot's `meta.json`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotMeta {
    /// Name of its directory, which should be its id.
    pub directory: String,
    /// `<term>-<index>-<unix milliseconds>`.
    pub id: String,
    /// Last index that it covers.
    pub index: Index,
    /// Term of the entry at that index.
    pub term: Term,
    /// Members at that index.
    pub configuration: Configuration,
    /// Index of the entry that they come from.
    pub configuration_index: Index,
    /// Bytes of `state.bin`.
    pub size: u64,
    /// CRC-64 of `state.bin`, 8 bytes big endian; empty while it is being written.
    pub crc: Vec<u8>,
    /// The voters' addresses, as raft before version 1 of the format had them.
    pub peers: Vec<u8>,
    /// 0 or 1.
    pub version: i64,
}

/// Decodes the meta.json of the snapshot directory `name`, as leniently as Go does.
///
/// # Errors
/// Fails if raft ignores the snapshot.
pub fn decode_meta(text: &[u8], name: &str) -> Result<SnapshotMeta, Error> {
    // Go reads bytes that aren't UTF-8 as U+FFFD.
    let meta = GoMeta::parse(&String::from_utf8_lossy(text));
    let meta = meta.map_err(|error| Error::SnapshotMeta(DecodeError::new(error)))?;
    if !matches!(meta.version, 0 | 1) {
        return Err(Error::SnapshotVersion {
            version: meta.version,
        });
    }
    let server = |server: GoServer| {
        // Go has an int here, and takes whatever it doesn't know for a nonvoter.
        let suffrage =
            u8::try_from(server.suffrage).map_or(Suffrage::Unknown(u8::MAX), Suffrage::from_byte);
        Server::read(suffrage, server.id, server.address)
    };
    let servers = meta.configuration.servers;
    Ok(SnapshotMeta {
        directory: name.to_owned(),
        id: meta.id,
        index: Index(meta.index),
        term: Term(meta.term),
        configuration: Configuration {
            servers: servers
                .into_iter()
                .map(|it| Arc::new(server(it.unwrap_or_default())))
                .collect(),
        },
        configuration_index: Index(meta.configuration_index),
        // No file has a size below 0.
        size: u64::try_from(meta.size).unwrap_or_default(),
        crc: meta.crc.0,
        peers: meta.peers.0,
        version: meta.version,
    })
}

/// Encodes a meta.json as Go does: one line, `<`, `>` and `&` escaped. (hashicorp/raft
/// file_snapshot.go writeMeta)
pub fn encode_meta(meta: &SnapshotMeta) -> Vec<u8> {
    let server = |server: &Arc<Server>| GoServer {
        suffrage: i64::from(server.suffrage.to_byte()),
        id: server.id.clone(),
        address: server.address.clone(),
    };
    let go = GoMeta {
        version: meta.version,
        id: meta.id.clone(),
        index: meta.index.0,
        term: meta.term.0,
        peers: Base64(meta.peers.clone()),
        configuration: GoConfiguration {
            servers: meta
                .configuration
                .servers
                .iter()
                .map(server)
                .map(Some)
                .collect(),
        },
        configuration_index: meta.configuration_index.0,
        size: i64::try_from(meta.size).unwrap_or(i64::MAX),
        crc: Base64(meta.crc.clone()),
    };
    let text = serde_json::to_string(&go).expect("it has only strings and numbers");
    let escaped = text
        .replace('<', "\\u003c")
        .replace('>', "\\u003e")
        .replace('&', "\\u0026");
    (escaped + "\n").into_bytes()
}

/// raft's fileSnapshotMeta, as encoding/json writes it, and as its Decoder reads it: a key in any
/// case, null for what isn't said, nothing required, and what follows it ignored. Keys are read in
/// lower case, see [`LowerKeys`].
#[derive(Serialize, Deserialize, Default)]
#[serde(default, rename_all(serialize = "PascalCase"))]
struct GoMeta {
    version: i64,
    #[serde(rename(serialize = "ID"))]
    id: String,
    index: u64,
    term: u64,
    peers: Base64,
    configuration: GoConfiguration,
    #[serde(rename(serialize = "ConfigurationIndex", deserialize = "configurationindex"))]
    configuration_index: u64,
    size: i64,
    #[serde(rename(serialize = "CRC"))]
    crc: Base64,
}

impl GoMeta {
    fn parse(text: &str) -> serde_json::Result<GoMeta> {
        let value = ValueWithKeyPolicy::<LowerKeys>::deserialize(
            &mut serde_json::Deserializer::from_str(text),
        )?
        .0;
        Ok(Option::<GoMeta>::deserialize(value)?.unwrap_or_default())
    }
}

/// Keys are in lower case; of those that differ in case alone, or not at all, the last in the text
/// counts. Null changes nothing.
struct LowerKeys;

impl KeyPolicy for LowerKeys {
    fn add<E>(object: &mut Map<String, Value>, key: String, value: Value) -> Result<(), E> {
        if !value.is_null() {
            object.insert(key.to_ascii_lowercase(), value);
        }
        Ok(())
    }
}

/// Go's []byte in JSON: base64, in which line ends don't count, or null.
#[derive(Default)]
struct Base64(Vec<u8>);

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (!self.0.is_empty())
            .then(|| BASE64_STANDARD.encode(&self.0))
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Base64, D::Error> {
        let mut text = String::deserialize(deserializer)?;
        text.retain(|letter| !matches!(letter, '\r' | '\n'));
        BASE64_STANDARD
            .decode(text)
            .map(Base64)
            .map_err(serde::de::Error::custom)
    }
}

#[derive(Deserialize, Serialize, Default)]
#[serde(default, rename_all(serialize = "PascalCase"))]
struct GoConfiguration {
    servers: Vec<Option<GoServer>>,
}

#[derive(Deserialize, Serialize, Default)]
#[serde(default, rename_all(serialize = "PascalCase"))]
struct GoServer {
    suffrage: i64,
    #[serde(rename(serialize = "ID"))]
    id: String,
    address: String,
}

/// Go's crc64.ECMA, with a table for 16 bytes at a time.
pub(crate) static CRC64: Crc<u64, Table<16>> = Crc::<u64, Table<16>>::new(&CRC_64_XZ);

/// The checksum of a state.bin as meta.json holds it: 8 bytes big endian.
pub fn checksum(state: &[u8]) -> [u8; 8] {
    CRC64.checksum(state).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_is_go_s() {
        // crc64.Checksum([]byte("123456789"), crc64.MakeTable(crc64.ECMA))
        assert_eq!(
            checksum(b"123456789"),
            0x995d_c9bb_df19_39fa_u64.to_be_bytes()
        );
    }
}
