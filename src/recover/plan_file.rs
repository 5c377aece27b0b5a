//! The JSON file that stores a recovery plan, with everything that `recover apply` needs.
//! (docs/schema/recover-plan-file.json)

use std::collections::BTreeMap;
use std::sync::Arc;

use const_hex as hex;
use serde::{Deserialize, Serialize};

use super::classification::quorum_coverage::Coverage;
use super::error::{Error, FormatError, Inconsistency};
use super::inputs::facts::ServerFacts;
use super::inputs::input::Origin;
use crate::cluster::ClusterSpec;
use crate::durable::sha256;
use crate::payload::{Envelope, Head};
use crate::plan::{NodePlan, Plan, Role};
use crate::raft::{Configuration, Index, LogId, Server, Term};
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::text::{check_stored_json_size, check_version, decode_text};

/// A recovery plan: the state that each server will start from, and the evidence for it.
///
/// `docs/schema/recover-plan-file.json` in the repository describes the encoded form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanFile {
    /// Always [`PlanFile::FORMAT`].
    pub(crate) format: String,
    /// The version of the file format, currently [`PlanFile::VERSION`].
    pub(crate) format_version: u32,
    /// The version of the tool that wrote the file.
    pub(crate) tool_version: String,
    /// The requested network, or else that of the most up-to-date input that names one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) network: Option<String>,
    /// The inputs, with the most up-to-date log first.
    pub(crate) inputs: Vec<PlannedInput>,
    /// The source server, on whose log the plan is based.
    #[serde(rename = "base")]
    pub(crate) source_server: PlannedSource,
    /// Whether the inputs cover a quorum, and whether a committed entry can be lost.
    pub(crate) coverage: Coverage,
    /// The members in the source server's latest configuration.
    pub(crate) members_before: Vec<Arc<Server>>,
    /// The members of the recovered cluster.
    pub(crate) members: Vec<Arc<Server>>,
    /// The id of the initial leader.
    pub(crate) leader: String,
    /// The unsafe head.
    pub(crate) head: PlannedHead,
    /// The index of the new snapshot, which is above every index of the inputs.
    pub(crate) index: Index,
    /// The term of the new snapshot, which is above every term of the inputs.
    pub(crate) term: Term,
    /// The page size of the databases, in bytes.
    pub(crate) page_size: usize,
    /// The release of op-conductor that the plan was checked against, if one was named.
    pub(crate) release: Option<String>,
    /// The safety checks that were overridden.
    pub(crate) overrides: Vec<Override>,
    /// Each server's state, in the order of the members.
    pub(crate) servers: Vec<PlannedServer>,
}

/// An input of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PlannedInput {
    /// Where the input was read from.
    pub(crate) origin: Origin,
    /// The path as the caller passed it. Bytes that are not UTF-8 are replaced with U+FFFD.
    pub(crate) path: String,
    /// The network that is recorded for the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) network: Option<String>,
    /// The reason why the input does not count toward the quorum, or `None` if it counts.
    pub(crate) uncounted: Option<String>,
    /// The summary of the server's state.
    #[serde(flatten)]
    pub(crate) facts: ServerFacts,
}

/// The source server, on whose log a plan is based.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PlannedSource {
    /// The server's id.
    pub(crate) id: String,
    /// The path of its input.
    pub(crate) path: String,
    /// The term of its last entry.
    pub(crate) term: Term,
    /// The index of its last entry.
    pub(crate) index: Index,
}

impl PlannedSource {
    /// Returns the id of the server's last entry.
    pub(crate) fn log_id(&self) -> LogId {
        LogId::from((self.index, self.term))
    }
}

/// The unsafe head that all servers start from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PlannedHead {
    /// A description of the block's origin.
    pub source: String,
    /// The block number.
    pub number: u64,
    /// The block hash, as `0x` and 64 hexadecimal digits.
    pub hash: String,
    /// The hash of the parent block.
    pub parent_hash: String,
    /// The block's time, in seconds since the Unix epoch.
    pub timestamp: u64,
    /// The payload version, such as `V3` or `V4`.
    #[serde(rename = "form")]
    pub payload_version: String,
    /// The SSZ-encoded execution payload envelope, in hexadecimal with `0x`.
    pub ssz: String,
}

/// The finding of a safety check that was overridden.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Override {
    /// The finding's id.
    pub(crate) id: String,
    /// The finding's message.
    pub(crate) message: String,
}

/// The state that a plan writes for one server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PlannedServer {
    /// The server's id, which is also the name of its directory.
    pub(crate) id: String,
    /// `leader`, `follower` or `nonvoter`.
    pub(crate) role: String,
    /// A description of each log entry, in the form `index/term type`.
    pub(crate) entries: Vec<String>,
    /// The SHA-256 of each file, by its path in the server's directory.
    pub(crate) files: BTreeMap<String, String>,
}

impl PlannedHead {
    pub(super) fn new(head: &Head, bytes: &[u8], source: String) -> PlannedHead {
        PlannedHead {
            source,
            number: head.number,
            hash: head.hash.to_string(),
            parent_hash: head.parent_hash.to_string(),
            timestamp: head.timestamp,
            payload_version: head.version.to_string(),
            ssz: hex::encode_prefixed(bytes),
        }
    }

    /// Returns the identity of the block, after the checks of [`PlannedHead::bytes`].
    pub(crate) fn decode(&self) -> Result<Head, Error> {
        Ok(Head::peek(&self.bytes()?).map_err(|error| Inconsistency::Head(error.into()))?)
    }

    /// Returns the encoded envelope.
    ///
    /// # Errors
    /// Fails if [`PlannedHead::ssz`] is invalid, or is not the block that `number` and `hash` name.
    pub fn bytes(&self) -> Result<Vec<u8>, Error> {
        let bytes = hex::decode(&self.ssz).map_err(Inconsistency::from)?;
        Envelope::decode(&bytes).map_err(Inconsistency::from)?;
        let found = Head::peek(&bytes).map_err(|error| Inconsistency::Head(error.into()))?;
        if found.number != self.number || found.hash.to_string() != self.hash {
            return Err(Inconsistency::OtherHead {
                number: self.number,
                hash: self.hash.clone(),
                found,
            }
            .into());
        }
        Ok(bytes)
    }
}

impl PlanFile {
    /// The value of the `format` field, which identifies the file.
    pub(crate) const FORMAT: &'static str = "op-conductor-init recover plan";
    /// The format version that this release writes.
    pub(crate) const VERSION: u32 = 1;
    /// The page size of the databases, in bytes. It is fixed so that all hosts write the same
    /// files.
    pub(crate) const PAGE_SIZE: usize = 4096;

    /// Decodes a plan.
    ///
    /// # Errors
    /// Fails if the bytes have another format, or if a later release wrote them.
    pub fn decode(bytes: &[u8]) -> Result<PlanFile, FormatError> {
        let text = decode_text(bytes)?;
        if !PlanFile::is_plan(text.as_bytes()) {
            return Err(FormatError::Format {
                expected: PlanFile::FORMAT,
            });
        }
        check_version(text.as_bytes(), PlanFile::VERSION)?;
        check_stored_json_size(text.as_bytes())?;
        serde_json::from_str(&text).map_err(FormatError::from_json_error)
    }

    /// Returns whether `bytes` identify themselves as a plan, even if they are truncated or malformed.
    pub(crate) fn is_plan(bytes: &[u8]) -> bool {
        #[derive(Deserialize)]
        struct Header {
            format: String,
        }
        match serde_json::from_slice::<Header>(bytes) {
            Ok(header) => header.format == PlanFile::FORMAT,
            // Such a file cannot be parsed, so it is searched for the format name.
            Err(error) => {
                (error.is_eof() || error.is_syntax())
                    && String::from_utf8_lossy(bytes).contains(PlanFile::FORMAT)
            }
        }
    }

    /// Encodes the plan as indented JSON.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = serde_json::to_vec_pretty(self).expect("it has only strings and numbers");
        bytes.push(b'\n');
        bytes
    }

    /// Returns the planned cluster. Its members are validated again, because the file may have been
    /// edited.
    pub fn cluster(&self) -> Result<ClusterSpec, Error> {
        let members = Configuration {
            servers: self.members.clone(),
        };
        ClusterSpec::from_members(&members, &self.leader, self.term).map_err(Error::Members)
    }

    /// Returns the unsafe head that all servers start from.
    pub fn head(&self) -> &PlannedHead {
        &self.head
    }

    /// Returns the ids of the planned members.
    pub fn ids(&self) -> Vec<String> {
        self.members
            .iter()
            .map(|server| server.id.clone())
            .collect()
    }

    /// Returns the ids of those of `members` that were in the old cluster and have no input.
    pub(crate) fn missing_members<'a>(&self, members: &'a [Arc<Server>]) -> Vec<&'a str> {
        members
            .iter()
            .map(|server| server.id.as_str())
            .filter(|id| self.members_before.iter().any(|server| server.id == *id))
            .filter(|id| self.inputs.iter().all(|input| input.facts.id != *id))
            .collect()
    }

    /// Checks that this release would write exactly the files that the plan lists.
    ///
    /// The descriptions of entries are for people, and are not compared: the file hashes cover the
    /// entries.
    pub(super) fn check_consistency(&self, plan: &Plan<'_>) -> Result<(), Error> {
        let rebuilt = describe_servers(plan)?;
        for (stored, rebuilt) in self.servers.iter().zip(&rebuilt) {
            let is_same_state = stored.id == rebuilt.id
                && stored.role == rebuilt.role
                && stored.files == rebuilt.files;
            if !is_same_state {
                return Err(Inconsistency::Files {
                    id: stored.id.clone(),
                }
                .into());
            }
        }
        if self.servers.len() != rebuilt.len() {
            return Err(Inconsistency::Servers.into());
        }
        if self.page_size != PlanFile::PAGE_SIZE {
            return Err(Inconsistency::PageSize {
                expected: PlanFile::PAGE_SIZE,
                found: self.page_size,
            }
            .into());
        }
        Ok(())
    }
}

/// Describes each server of `plan` as the plan file stores it.
pub(super) fn describe_servers(plan: &Plan<'_>) -> Result<Vec<PlannedServer>, Error> {
    plan.nodes()
        .map(|node| describe_server(plan, &node))
        .collect()
}

/// Describes one server. Its files are built in memory, only to be hashed.
fn describe_server(plan: &Plan<'_>, node: &NodePlan<'_>) -> Result<PlannedServer, Error> {
    let role = match node.role {
        Role::Leader => "leader",
        Role::Follower(_) => "follower",
        Role::Nonvoter => "nonvoter",
    };
    let entries = node
        .entries
        .iter()
        .map(|entry| format!("{}/{} {}", entry.index, entry.term, entry.kind))
        .collect();
    let files = build_server_files(plan, node)?
        .into_iter()
        .map(|(path, bytes)| (path, sha256(bytes)))
        .collect();
    Ok(PlannedServer {
        id: node.server.id.clone(),
        role: role.to_owned(),
        entries,
        files,
    })
}

/// Returns the path and the content of each file of a server. Paths are relative to the server's
/// directory.
pub(super) fn build_server_files(
    plan: &Plan<'_>,
    node: &NodePlan<'_>,
) -> Result<Vec<(String, Vec<u8>)>, Error> {
    let stores = node
        .files(PlanFile::PAGE_SIZE)
        .map_err(|source| Error::Bolt {
            id: node.server.id.clone(),
            source,
        })?;
    let mut files = vec![
        (LOG_FILE.to_owned(), stores.log),
        (STABLE_FILE.to_owned(), stores.stable),
    ];
    if let Some(snapshot) = plan.snapshot() {
        let directory = format!("{SNAPSHOTS_DIR}/{}", snapshot.meta.directory);
        files.extend(
            snapshot
                .files()
                .map(|(name, bytes)| (format!("{directory}/{name}"), bytes)),
        );
    }
    Ok(files)
}
