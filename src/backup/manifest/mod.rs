//! The format of `manifest.json`, which lists the files of a backup and summarizes its servers.

mod octal;
mod stored_nodes;
#[cfg(test)]
mod tests;
mod validation;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::checksum_file;
use crate::cluster::current_members;
use crate::durable::utc_now;
use crate::raft::{Index, LogId, Server, SnapshotMeta, Term};
use crate::state::Node;
use crate::state::dir::BACKUP_MARKER_FILES;
use crate::text::{UnsupportedVersion, check_stored_json_size, check_version, decode_text};

/// The name of the manifest.
pub(crate) const MANIFEST_FILE: &str = BACKUP_MARKER_FILES[0];
/// The name of the checksum file for `sha256sum -c`. It covers all files and the manifest.
pub(crate) const SUMS_FILE: &str = BACKUP_MARKER_FILES[1];
/// The current format version. Version 1 had the key `folders` instead of `directories`, and stored
/// the configuration inside each server.
const FORMAT_VERSION: u32 = 2;
/// The size limit of the manifest and of the checksum file.
pub(super) const MAX_MANIFEST_LEN: u64 = 64 << 20;

/// The description of a backup's content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The format version of the file from which the manifest was read.
    pub format_version: u32,
    /// The version of op-conductor-init that created the backup.
    pub tool_version: String,
    /// The time at which the backup was started.
    pub created: Timestamp,
    /// The directory that was backed up.
    pub source: String,
    /// The name of the network, if the `cluster.json` of the servers has one. Releases up to 0.14.0
    /// did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<String>,
    /// The layout of that directory.
    pub layout: Layout,
    /// The servers, sorted by id.
    #[serde(flatten, with = "stored_nodes")]
    pub nodes: Vec<NodeEntry>,
    /// The directories, parents before their children.
    #[serde(alias = "folders")]
    pub directories: Vec<DirectoryEntry>,
    /// The files, except the manifest and the checksum file.
    pub files: Vec<FileEntry>,
    /// The ids of the servers whose logs end in entries of an unknown format, so that the recorded
    /// head is only a lower bound. Releases up to 0.13.0 did not record these ids.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unknown_heads: BTreeSet<String>,
    /// The Unix time of the unsafe head, by server id. Servers without a known head are left out.
    /// Releases up to 0.10.0 did not record these times.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub head_timestamps: BTreeMap<String, u64>,
}

/// The layout of the directory that was backed up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Layout {
    /// The directory of a single server.
    Node,
    /// A directory that contains one directory per server.
    Nodes,
}

/// One server in a backup.
///
/// `C` represents the configuration. It differs from the default only in the stored form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEntry<C = ConfigurationInfo> {
    /// The server id, which is also the name of its directory.
    pub id: String,
    /// Whether the server was running while it was copied.
    pub running: bool,
    /// The databases that were copied entry by entry, because the server wrote too often for a
    /// copy of all pages. They have the same entries as the originals, but different bytes.
    pub rewritten: Vec<String>,
    /// A summary of the server's state.
    pub info: NodeInfo<C>,
}

/// The state of a server, as the `info` command reports it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NodeInfo<C = ConfigurationInfo> {
    /// The highest term that the server has seen.
    pub current_term: u64,
    /// The server's last vote.
    pub vote: Option<Vote>,
    /// The index of the first log entry.
    pub first_index: Option<u64>,
    /// The index of the last log entry.
    pub last_index: Option<u64>,
    /// The term of the last entry, or of the snapshot if no entry follows it.
    pub last_term: u64,
    /// The number of log entries.
    pub entry_count: u64,
    /// The highest unsafe head.
    pub unsafe_head: Option<HeadInfo>,
    /// The latest configuration, which is the one that Raft uses.
    pub configuration: Option<C>,
    /// The snapshots, newest first.
    pub snapshots: Vec<SnapshotInfo>,
}

/// A vote that a server has cast in an election.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// The term of the election.
    pub term: u64,
    /// The candidate's address.
    pub candidate: String,
}

/// The block that is the unsafe head.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeadInfo {
    /// The block number.
    pub number: u64,
    /// The block hash in hexadecimal.
    pub hash: String,
}

/// A Raft configuration.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ConfigurationInfo {
    /// The index of the log entry that introduced the configuration.
    pub index: u64,
    /// The members of the cluster.
    pub servers: Vec<Arc<Server>>,
}

/// The metadata of a Raft snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotInfo {
    /// The snapshot id.
    pub id: String,
    /// The index of the last log entry that the snapshot covers.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
    /// The size of the snapshot's state in bytes.
    pub size: u64,
}

/// A directory in a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryEntry {
    /// The path relative to the backup, separated by slashes.
    pub path: String,
    /// The permission bits of the original.
    #[serde(with = "octal")]
    pub mode: u32,
    /// The user id of the original.
    pub uid: u32,
    /// The group id of the original.
    pub gid: u32,
}

/// A file in a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileEntry {
    /// The path relative to the backup, separated by slashes.
    pub path: String,
    /// The size in bytes.
    pub size: u64,
    /// The permission bits of the original.
    #[serde(with = "octal")]
    pub mode: u32,
    /// The user id of the original.
    pub uid: u32,
    /// The group id of the original.
    pub gid: u32,
    /// The SHA-256 digest of the content, as 64 lowercase hexadecimal digits.
    pub sha256: String,
}

/// Returns the permission bits of a file or directory, without the file type.
pub(super) fn permission_bits(metadata: &Metadata) -> u32 {
    metadata.mode() & 0o7777
}

impl NodeEntry {
    /// Returns the entry for a stopped server whose state is unknown.
    pub(super) fn new(id: &str) -> NodeEntry {
        NodeEntry {
            id: id.to_owned(),
            running: false,
            rewritten: Vec::new(),
            info: NodeInfo::default(),
        }
    }

    /// Returns the address that the server has in its own latest configuration.
    pub(super) fn own_address(&self) -> Option<&str> {
        let members = &self.info.configuration.as_ref()?.servers;
        let member = members.iter().find(|member| member.id == self.id)?;
        Some(&member.address)
    }
}

impl DirectoryEntry {
    /// Returns an entry that has the mode and the owner of `original`.
    pub(super) fn new(path: &str, original: &Metadata) -> DirectoryEntry {
        DirectoryEntry {
            path: path.to_owned(),
            mode: permission_bits(original),
            uid: original.uid(),
            gid: original.gid(),
        }
    }
}

impl FileEntry {
    /// Returns an entry that has the mode and the owner of `original`. `size` and `sha256` describe
    /// the copy, which can be shorter than the original.
    pub(super) fn new(path: &str, original: &Metadata, size: u64, sha256: String) -> FileEntry {
        FileEntry {
            path: path.to_owned(),
            size,
            mode: permission_bits(original),
            uid: original.uid(),
            gid: original.gid(),
            sha256,
        }
    }
}

impl Manifest {
    /// Returns an empty manifest for a backup of `source` that starts now.
    pub(super) fn new(source: &Path, layout: Layout) -> Manifest {
        Manifest {
            format_version: FORMAT_VERSION,
            tool_version: env!("CARGO_PKG_VERSION").to_owned(),
            created: utc_now(),
            source: source.to_string_lossy().into_owned(),
            network: None,
            layout,
            nodes: Vec::new(),
            directories: Vec::new(),
            files: Vec::new(),
            unknown_heads: BTreeSet::new(),
            head_timestamps: BTreeMap::new(),
        }
    }

    /// Decodes and validates a manifest. Paths that could escape from the backup are rejected.
    pub fn decode(bytes: &[u8]) -> Result<Manifest, ManifestError> {
        check_version(bytes, FORMAT_VERSION)?;
        check_stored_json_size(bytes)?;
        let manifest: Manifest = serde_json::from_slice(bytes)?;
        validation::validate(&manifest)?;
        Ok(manifest)
    }

    /// Encodes the manifest as indented JSON.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes =
            serde_json::to_vec_pretty(self).expect("a manifest has only strings and numbers");
        bytes.push(b'\n');
        bytes
    }

    /// Returns a copy without [`Manifest::head_timestamps`]. The commands print this form, and its
    /// digest identifies the backup in the record of a restore.
    pub(crate) fn without_head_timestamps(&self) -> Manifest {
        Manifest {
            head_timestamps: BTreeMap::new(),
            ..self.clone()
        }
    }

    /// Returns the total size of all files in bytes. The sum saturates for a forged manifest.
    pub fn total_size(&self) -> u64 {
        self.files
            .iter()
            .fold(0, |sum, file| sum.saturating_add(file.size))
    }

    /// Removes the server `id` with its directories and files.
    pub(super) fn remove_server(&mut self, id: &str) {
        self.nodes.retain(|node| node.id != id);
        self.unknown_heads.remove(id);
        self.head_timestamps.remove(id);
        self.directories
            .retain(|directory| !belongs_to_server(&directory.path, id));
        self.files.retain(|file| !belongs_to_server(&file.path, id));
    }

    /// Returns the content of `SHA256SUMS`, given the digest of the encoded manifest.
    pub(super) fn format_checksums(&self, manifest_sha256: &str) -> String {
        let mut text = String::new();
        for file in &self.files {
            text += &checksum_file::format_line(&file.sha256, &file.path);
        }
        text + &checksum_file::format_line(manifest_sha256, MANIFEST_FILE)
    }

    /// Returns whether `checksums`, the content of `SHA256SUMS`, lists exactly the files of this
    /// manifest and the manifest itself, with the right digests.
    pub(super) fn matches_checksums(&self, manifest_sha256: &str, checksums: &[u8]) -> bool {
        let Ok(text) = decode_text(checksums) else {
            return false;
        };
        let actual = checksum_file::parse(&text);
        actual.is_some() && actual == checksum_file::parse(&self.format_checksums(manifest_sha256))
    }
}

/// Returns whether `path` is the directory of the server `id`, or lies in that directory.
fn belongs_to_server(path: &str, id: &str) -> bool {
    path.split('/').next() == Some(id)
}

/// The reason why a manifest is invalid.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum ManifestError {
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    /// The manifest has a format version that only a newer release can read.
    #[error(transparent)]
    Newer(#[from] UnsupportedVersion),
    /// A server is listed twice.
    #[error("a server is listed twice")]
    Twice,
    /// A listed directory does not belong to any server.
    #[error("the directory {path:?} does not belong to any server")]
    Directory { path: String },
    /// A listed file does not belong to any server.
    #[error("the file {path:?} does not belong to any server")]
    File { path: String },
    /// A path is invalid or is listed twice.
    #[error("the path {path:?} is invalid or listed twice")]
    Path { path: String },
    /// A file's checksum does not consist of 64 lowercase hexadecimal digits.
    #[error("the checksum of {path:?} must be 64 lowercase hexadecimal digits, but is {found:?}")]
    Hash { path: String, found: String },
    /// A user id or group id is `u32::MAX`, which chown(2) interprets as "do not change".
    #[error("the user id and group id of {path:?} must be less than {}", u32::MAX)]
    Owner { path: String },
    #[error("the server {id:?} has no directory")]
    NoDirectory { id: String },
    #[error("no server is listed")]
    NoServer,
}

impl NodeInfo {
    /// Returns the highest index that the log or a snapshot covers.
    pub(crate) fn highest_index(&self) -> Option<u64> {
        self.snapshots
            .iter()
            .map(|snapshot| snapshot.index)
            .chain(self.last_index)
            .max()
    }

    /// Returns the members of the cluster, according to the `servers` of one backup.
    pub(crate) fn current_members<'a>(
        servers: impl IntoIterator<Item = &'a NodeInfo>,
    ) -> Option<&'a ConfigurationInfo> {
        let servers = servers.into_iter();
        current_members(servers.map(|info| (info.last_log_id(), info.configuration.as_ref())))
    }

    /// Returns the id of the last entry, or of the newest snapshot if that is newer.
    pub(crate) fn last_log_id(&self) -> LogId {
        LogId {
            term: Term(self.last_term),
            index: Index(self.highest_index().unwrap_or(0)),
        }
    }
}

impl From<&Node> for NodeInfo {
    fn from(node: &Node) -> NodeInfo {
        let (_, last_term) = node.last();
        NodeInfo {
            current_term: node.stable.term().0,
            vote: node.stable.vote().map(|(term, candidate)| Vote {
                term: term.0,
                candidate,
            }),
            first_index: node.log.first.map(|(index, _)| index.0),
            last_index: node.log.last.map(|(index, _)| index.0),
            last_term: last_term.0,
            entry_count: node.log.count,
            unsafe_head: node.head.map(|latest| HeadInfo {
                number: latest.head.number,
                hash: latest.head.hash.to_string(),
            }),
            configuration: node.latest_configuration().map(|latest| ConfigurationInfo {
                index: latest.index.0,
                servers: latest.configuration.servers.clone(),
            }),
            snapshots: node
                .snapshots
                .listed
                .iter()
                .map(summarize_snapshot)
                .collect(),
        }
    }
}

fn summarize_snapshot(meta: &SnapshotMeta) -> SnapshotInfo {
    SnapshotInfo {
        id: meta.id.clone(),
        index: meta.index.0,
        term: meta.term.0,
        size: meta.size,
    }
}
