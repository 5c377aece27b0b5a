//! The plan as a file: JSON, with everything that `apply` needs.
//! (docs/schema/recover-plan-file.json)

use std::collections::BTreeMap;
use std::sync::Arc;

use const_hex as hex;
use serde::{Deserialize, Serialize};

use super::error::{Error, FormatError, Inconsistency};
use super::facts::Facts;
use super::input::Origin;
use super::quorum_coverage::Coverage;
use crate::cluster::ClusterSpec;
use crate::durable::sha256;
use crate::payload::{Envelope, Head};
use crate::plan::{NodePlan, Plan, Role};
use crate::raft::{Configuration, Index, Log, Server, Term};
use crate::report::{check_version, decode_text};
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};

/// A recovery that is decided: what each server will start from, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanFile {
    /// [`PlanFile::FORMAT`].
    pub format: String,
    /// 1; another number means other fields.
    pub format_version: u32,
    /// Version of the tool that wrote it.
    pub tool_version: String,
    /// The inputs, the highest last entry first.
    pub inputs: Vec<PlannedInput>,
    /// The server whose log is used.
    pub base: PlannedBase,
    /// Voters that the inputs cover: whether a committed entry can be lost.
    pub coverage: Coverage,
    /// The members by the base's latest configuration.
    pub members_before: Vec<Arc<Server>>,
    /// The members of the recovered cluster.
    pub members: Vec<Arc<Server>>,
    /// Id of the server that leads first.
    pub leader: String,
    /// The unsafe head.
    pub head: PlannedHead,
    /// Index of the snapshot: above everything.
    pub index: Index,
    /// Term of the snapshot: above everything.
    pub term: Term,
    /// Page size of the stores in bytes.
    pub page_size: usize,
    /// The release of op-conductor that it is for, when one was named.
    pub release: Option<String>,
    /// Findings against it that were allowed.
    pub overrides: Vec<Override>,
    /// Each server's state, in the order of the members.
    pub servers: Vec<PlannedServer>,
}

/// An input of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedInput {
    /// Its origin.
    pub origin: Origin,
    /// Its path, as it was asked for; what isn't UTF-8 is shown as U+FFFD.
    pub path: String,
    /// Reason why it doesn't count as a witness of what was committed; null when it does.
    pub uncounted: Option<String>,
    /// Its facts.
    #[serde(flatten)]
    pub facts: Facts,
}

/// The server whose log is used.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedBase {
    /// Id of the server.
    pub id: String,
    /// Path of the input.
    pub path: String,
    /// Term of its last entry.
    pub term: Term,
    /// Index of its last entry.
    pub index: Index,
}

/// The unsafe head that all servers start from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedHead {
    /// Its source.
    pub source: String,
    /// Number of the block.
    pub number: u64,
    /// Its hash: `0x` and 64 digits.
    pub hash: String,
    /// Hash of its parent.
    pub parent_hash: String,
    /// Seconds since 1970.
    pub timestamp: u64,
    /// Its form: V3 or V4.
    pub form: String,
    /// The envelope, SSZ in hexadecimal with `0x`.
    pub ssz: String,
}

/// Something that spoke against the plan, and was allowed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Override {
    /// Id of the finding.
    pub id: String,
    /// Message of the finding.
    pub message: String,
}

/// A server's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedServer {
    /// Id of the server, which is the name of its directory.
    pub id: String,
    /// `leader`, `follower` or `nonvoter`.
    pub role: String,
    /// Its entries: index/term and type.
    pub entries: Vec<String>,
    /// SHA-256 of each file, by its path in the server's directory.
    pub files: BTreeMap<String, String>,
}

impl PlannedHead {
    pub(super) fn new(head: &Head, bytes: &[u8], source: String) -> PlannedHead {
        PlannedHead {
            source,
            number: head.number,
            hash: head.hash.to_string(),
            parent_hash: head.parent_hash.to_string(),
            timestamp: head.timestamp,
            form: head.version.to_string(),
            ssz: hex::encode_prefixed(bytes),
        }
    }

    /// The envelope's bytes.
    pub fn bytes(&self) -> Result<Vec<u8>, Error> {
        let bytes = hex::decode(&self.ssz).map_err(Inconsistency::from)?;
        Envelope::decode(&bytes).map_err(Inconsistency::from)?;
        let found = Head::peek(&bytes).map_err(|error| Inconsistency::Head(error.into()))?;
        if (found.number, found.hash.to_string()) != (self.number, self.hash.clone()) {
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
    /// Name of the format, which the file has in it.
    pub const FORMAT: &'static str = "op-conductor-init recover plan";
    /// The version of its fields.
    pub const VERSION: u32 = 1;
    /// Page size of the stores in bytes.
    pub const PAGE_SIZE: usize = 4096;

    /// Decodes a plan.
    ///
    /// # Errors
    /// Fails if it is something else, or a later release wrote it.
    pub fn decode(bytes: &[u8]) -> Result<PlanFile, FormatError> {
        let text = decode_text(bytes)?;
        if !PlanFile::is_one(text.as_bytes()) {
            return Err(FormatError::Format {
                expected: PlanFile::FORMAT,
            });
        }
        check_version(text.as_bytes(), PlanFile::VERSION)?;
        serde_json::from_str(&text).map_err(FormatError::of_json)
    }

    /// Whether a file says that it is a plan, also when it was cut off.
    pub fn is_one(bytes: &[u8]) -> bool {
        #[derive(Deserialize)]
        struct Format {
            format: String,
        }
        match serde_json::from_slice::<Format>(bytes) {
            Ok(it) => it.format == PlanFile::FORMAT,
            Err(error) => {
                error.is_eof() && String::from_utf8_lossy(bytes).contains(PlanFile::FORMAT)
            }
        }
    }

    /// Encodes it, for people to read too.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = serde_json::to_vec_pretty(self).expect("it has only strings and numbers");
        bytes.push(b'\n');
        bytes
    }

    /// The cluster that is planned, checked as if it were new.
    pub fn cluster(&self) -> Result<ClusterSpec, Error> {
        let members = Configuration {
            servers: self.members.clone(),
        };
        ClusterSpec::from_members(&members, &self.leader, self.term).map_err(Error::Members)
    }

    /// Ids of its servers.
    pub fn ids(&self) -> Vec<String> {
        self.members
            .iter()
            .map(|server| server.id.clone())
            .collect()
    }

    /// Checks that this release would write exactly the files that the plan lists.
    ///
    /// The descriptions of entries are for people, and are not compared: the file hashes cover the
    /// entries.
    pub(super) fn check(&self, plan: &Plan<'_>) -> Result<(), Error> {
        let rebuilt = planned_servers(plan)?;
        for (stored, rebuilt) in self.servers.iter().zip(&rebuilt) {
            if stored.id != rebuilt.id
                || stored.role != rebuilt.role
                || stored.files != rebuilt.files
            {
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

/// Each server of a plan as the file says it.
pub(super) fn planned_servers(plan: &Plan<'_>) -> Result<Vec<PlannedServer>, Error> {
    plan.nodes()
        .map(|node| planned_server(plan, &node))
        .collect()
}

fn planned_server(plan: &Plan<'_>, node: &NodePlan<'_>) -> Result<PlannedServer, Error> {
    let role = match node.role {
        Role::Leader => "leader",
        Role::Follower(_) => "follower",
        Role::Nonvoter => "nonvoter",
    };
    let entry = |log: &Log<'_>| format!("{}/{} {}", log.index, log.term, log.kind);
    let files = server_files(plan, node)?
        .into_iter()
        .map(|(path, bytes)| (path, sha256(bytes)))
        .collect();
    let (id, entries) = (
        node.server.id.clone(),
        node.entries.iter().map(entry).collect(),
    );
    Ok(PlannedServer {
        id,
        role: role.to_owned(),
        entries,
        files,
    })
}

/// The files of a server, by their path in its directory.
pub(super) fn server_files(
    plan: &Plan<'_>,
    node: &NodePlan<'_>,
) -> Result<Vec<(String, Vec<u8>)>, Error> {
    let fail = |source| Error::Bolt {
        id: node.server.id.clone(),
        source,
    };
    let stores = node.files(PlanFile::PAGE_SIZE).map_err(fail)?;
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
