//! A snapshot's `meta.json`, as Raft's `FileSnapshotStore` reads and writes it. (hashicorp/raft
//! file_snapshot.go)

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use crc::{CRC_64_XZ, Crc, Table};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

use super::configuration::{Configuration, Server, Suffrage};
use super::error::{DecodeError, Error};
use super::log::{Index, Term};
use super::log_id::LogId;
use crate::text::{KeyPolicy, ValueWithKeyPolicy, check_json_size};

/// Name of the file in which raft describes a snapshot. (hashicorp/raft file_snapshot.go
/// metaFilePath)
pub const META_FILE: &str = "meta.json";
/// Name of the file that holds the state machine's data. (hashicorp/raft file_snapshot.go
/// stateFilePath)
pub const STATE_FILE: &str = "state.bin";

/// Content of a snapshot's `meta.json`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotMeta {
    /// The name of the snapshot's directory, which should equal its id.
    pub directory: String,
    /// The snapshot's id, in the form `<term>-<index>-<unix milliseconds>`.
    pub id: String,
    /// The index of the last entry that the snapshot covers.
    pub index: Index,
    /// Term of the entry at that index.
    pub term: Term,
    /// The cluster's members at that index.
    pub configuration: Configuration,
    /// The index of the entry that introduced this configuration.
    pub configuration_index: Index,
    /// The length of `state.bin` in bytes.
    pub size: u64,
    /// The CRC-64 of `state.bin` as 8 big-endian bytes. It is empty while the snapshot is being
    /// written.
    pub crc: Vec<u8>,
    /// The encoded addresses of the voters, which version 0 of the format used instead of a
    /// configuration.
    pub peers: Vec<u8>,
    /// The version of the snapshot format, which is 0 or 1.
    pub version: i64,
}

impl SnapshotMeta {
    /// Returns whether a recovery wrote this snapshot. Raft ends an id with the current time, and a
    /// recovery ends it with the time 0.
    pub(crate) fn is_from_recovery(&self) -> bool {
        self.id.ends_with("-0")
    }

    /// Returns the id of the last entry that the snapshot includes.
    pub(crate) fn log_id(&self) -> LogId {
        LogId::from((self.index, self.term))
    }
}

/// Decodes the meta.json of the snapshot directory `name`, as leniently as Go does.
///
/// # Errors
/// Fails if Raft would ignore the snapshot.
pub fn decode_meta(text: &[u8], name: &str) -> Result<SnapshotMeta, Error> {
    // Go reads bytes that aren't UTF-8 as U+FFFD.
    let meta = GoMeta::parse(&String::from_utf8_lossy(text));
    let meta = meta.map_err(|error| Error::SnapshotMeta(DecodeError::new(error)))?;
    if !matches!(meta.version, 0 | 1) {
        return Err(Error::SnapshotVersion {
            version: meta.version,
        });
    }
    let servers = meta.configuration.servers.into_iter();
    Ok(SnapshotMeta {
        directory: name.to_owned(),
        id: meta.id,
        index: Index(meta.index),
        term: Term(meta.term),
        configuration: servers
            .map(|server| server.unwrap_or_default().into_server())
            .collect(),
        configuration_index: Index(meta.configuration_index),
        // A negative size is treated as 0.
        size: u64::try_from(meta.size).unwrap_or_default(),
        crc: meta.crc.0,
        peers: meta.peers.0,
        version: meta.version,
    })
}

/// Encodes a `meta.json` as Go does: on one line, with `<`, `>` and `&` escaped. (hashicorp/raft
/// file_snapshot.go writeMeta)
pub fn encode_meta(meta: &SnapshotMeta) -> Vec<u8> {
    let go_meta = GoMeta {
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
                .map(|server| Some(GoServer::from_server(server)))
                .collect(),
        },
        configuration_index: meta.configuration_index.0,
        size: i64::try_from(meta.size).unwrap_or(i64::MAX),
        crc: Base64(meta.crc.clone()),
    };
    let text = serde_json::to_string(&go_meta).expect("the metadata has only strings and numbers");
    let escaped = text
        .replace('<', "\\u003c")
        .replace('>', "\\u003e")
        .replace('&', "\\u0026");
    (escaped + "\n").into_bytes()
}

/// Raft's `fileSnapshotMeta`, as Go's `encoding/json` writes and reads it.
///
/// When reading, keys are case-insensitive, null is equivalent to a missing field, all fields are
/// optional, and trailing text is ignored. [`CaseInsensitiveKeys`] converts the keys to lower case
/// first.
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
    /// Parses the first JSON value in `text`.
    fn parse(text: &str) -> serde_json::Result<GoMeta> {
        // Go would read a file with that many values, but Raft never writes one.
        check_json_size(text.as_bytes())?;
        let value = ValueWithKeyPolicy::<CaseInsensitiveKeys>::deserialize(
            &mut serde_json::Deserializer::from_str(text),
        )?
        .0;
        Ok(Option::<GoMeta>::deserialize(value)?.unwrap_or_default())
    }
}

/// Converts keys to lower case. If several keys are then equal, the last one whose value is not
/// null wins.
struct CaseInsensitiveKeys;

impl KeyPolicy for CaseInsensitiveKeys {
    fn add<E>(object: &mut Map<String, Value>, key: String, value: Value) -> Result<(), E> {
        if !value.is_null() {
            object.insert(key.to_ascii_lowercase(), value);
        }
        Ok(())
    }
}

/// A Go `[]byte` in JSON, which is null or a base64 string in which line breaks are ignored.
#[derive(Default)]
struct Base64(Vec<u8>);

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.0.is_empty() {
            serializer.serialize_none()
        } else {
            serializer.serialize_some(&BASE64_STANDARD.encode(&self.0))
        }
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Base64, D::Error> {
        let mut text = String::deserialize(deserializer)?;
        text.retain(|character| !matches!(character, '\r' | '\n'));
        BASE64_STANDARD
            .decode(text)
            .map(Base64)
            .map_err(serde::de::Error::custom)
    }
}

/// A `raft.Configuration` in JSON. Go decodes a null server as one with zero values.
#[derive(Deserialize, Serialize, Default)]
#[serde(default, rename_all(serialize = "PascalCase"))]
struct GoConfiguration {
    servers: Vec<Option<GoServer>>,
}

/// A `raft.Server` in JSON.
#[derive(Deserialize, Serialize, Default)]
#[serde(default, rename_all(serialize = "PascalCase"))]
struct GoServer {
    suffrage: i64,
    #[serde(rename(serialize = "ID"))]
    id: String,
    address: String,
}

impl GoServer {
    fn from_server(server: &Server) -> GoServer {
        GoServer {
            suffrage: i64::from(server.suffrage.to_byte()),
            id: server.id.clone(),
            address: server.address.clone(),
        }
    }

    fn into_server(self) -> Server {
        // The suffrage is an `int` in Go, and Raft treats any unknown value as a nonvoter.
        let suffrage =
            u8::try_from(self.suffrage).map_or(Suffrage::Unknown(u8::MAX), Suffrage::from_byte);
        Server::read(suffrage, self.id, self.address)
    }
}

/// The algorithm of Go's `crc64.ECMA`, with a table that processes 16 bytes at a time.
pub(crate) static CRC64: Crc<u64, Table<16>> = Crc::<u64, Table<16>>::new(&CRC_64_XZ);

/// Returns the checksum of a `state.bin` in the 8-byte big-endian form that `meta.json` stores.
pub fn checksum(state: &[u8]) -> [u8; 8] {
    CRC64.checksum(state).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksum_matches_go_crc64_ecma() {
        // crc64.Checksum([]byte("123456789"), crc64.MakeTable(crc64.ECMA))
        assert_eq!(
            checksum(b"123456789"),
            0x995d_c9bb_df19_39fa_u64.to_be_bytes()
        );
    }
}
