//! The file `cluster.json`, which records what was generated.
//!
//! It is stored beside the servers' directories. Raft does not read it, but `verify` compares the
//! state with it. For state that was not generated, the file may have only the network's name.

use std::sync::Arc;

use serde::de::Error as _;
use serde::{Deserialize, Serialize};

use super::{ClusterSpec, Election};
use crate::raft::{Index, Server, Term};
use crate::text::{check_stored_json_size, check_version, decode_text};

/// The name of the file.
pub const CLUSTER_FILE: &str = "cluster.json";
/// The format version that this release writes.
pub(super) const FORMAT_VERSION: u32 = 1;

/// The content of cluster.json. Its keys are in the order of these fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterFile {
    /// The format version, which is 1. Other versions may have different fields.
    pub format_version: u32,
    /// The name of the network, if one was given.
    pub network: Option<String>,
    /// All members, in the order in which they were given.
    pub servers: Vec<Arc<Server>>,
    /// The id of the initial leader.
    pub leader: String,
    /// Which servers can win the first election.
    pub election: Election,
    /// The term of the first log entry.
    pub initial_term: Term,
    /// The `CurrentTerm` in every server's stable store.
    pub current_term: Term,
    /// For a recovered cluster, the index of the snapshot that it started from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovered_at: Option<Index>,
    /// The page size of the databases, in bytes.
    pub page_size: usize,
    /// The version of op-conductor-init that wrote the file.
    pub tool_version: String,
}

impl ClusterFile {
    /// Describes a cluster whose servers all start in `current_term`.
    pub fn new(spec: &ClusterSpec, current_term: Term, page_size: usize) -> ClusterFile {
        ClusterFile {
            format_version: FORMAT_VERSION,
            network: spec.network().map(str::to_owned),
            servers: spec.configuration().servers.clone(),
            leader: spec.leader().id.clone(),
            election: spec.election(),
            initial_term: spec.initial_term(),
            current_term,
            recovered_at: None,
            page_size,
            tool_version: env!("CARGO_PKG_VERSION").to_owned(),
        }
    }

    /// Describes a cluster whose servers all start from a snapshot at `index`.
    pub fn recovered(
        spec: &ClusterSpec,
        current_term: Term,
        page_size: usize,
        index: Index,
    ) -> ClusterFile {
        ClusterFile {
            recovered_at: Some(index),
            ..ClusterFile::new(spec, current_term, page_size)
        }
    }

    /// Returns the index of the first log entry, which holds the configuration.
    pub fn first_index(&self) -> Index {
        Index(
            self.recovered_at
                .map_or(1, |index| index.0.saturating_add(1)),
        )
    }

    /// Decodes the file from UTF-8 or UTF-16. Unknown keys are ignored.
    ///
    /// # Errors
    /// Fails if the JSON is invalid, or if only a newer release can read its format.
    pub fn decode(bytes: &[u8]) -> Result<ClusterFile, serde_json::Error> {
        let text = decode_text(bytes).map_err(serde_json::Error::custom)?;
        let bytes = text.as_bytes();
        check_version(bytes, FORMAT_VERSION).map_err(serde_json::Error::custom)?;
        check_stored_json_size(bytes)?;
        serde_json::from_slice(bytes)
    }

    /// Encodes the file as indented JSON.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes =
            serde_json::to_vec_pretty(self).expect("strings and numbers always serialize");
        bytes.push(b'\n');
        bytes
    }

    /// Returns whether both files are equal apart from the version of the tool that wrote them.
    pub(crate) fn is_same_state(&self, other: &ClusterFile) -> bool {
        let other_with_own_version = ClusterFile {
            tool_version: self.tool_version.clone(),
            ..other.clone()
        };
        *self == other_with_own_version
    }
}

/// The content of a cluster.json that only names the network.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NameOnlyFile {
    pub(crate) network: String,
}

impl NameOnlyFile {
    /// Decodes the file from UTF-8 or UTF-16, or returns `None` if it is not an object with only a name.
    pub(crate) fn decode(bytes: &[u8]) -> Option<NameOnlyFile> {
        let text = decode_text(bytes).ok()?;
        let file: NameOnlyFile = serde_json::from_str(&text).ok()?;
        // serde also reads a struct from an array.
        let is_object = text.trim_start().starts_with('{');
        (is_object && !file.network.trim().is_empty()).then_some(file)
    }

    /// Encodes the file as indented JSON.
    pub(crate) fn encode(&self) -> Vec<u8> {
        format!("{:#}\n", serde_json::json!(self)).into_bytes()
    }
}
