//! The record that every replacement leaves in its `.replaced-<time>` directory, and that undo
//! reads.
//!
//! The file `.replacement.json` lists the replaced files, and has a fingerprint of each server's
//! state before and after the replacement.

use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::fingerprint::StateFingerprint;
use crate::durable::{RECORD_FILE, ReadError, is_entry_name, read_file};
use crate::text::{UnsupportedVersion, check_stored_json_size, check_version};

const FORMAT_VERSION: u32 = 1;
/// Length of the longest record that is read. A server takes about 1 KiB.
const MAX_RECORD_LEN: u64 = 64 << 20;

/// The kind of directory whose entries a replacement swaps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum RootKind {
    /// A directory that contains the server directories.
    #[default]
    Cluster,
    /// The directory of the only server. That directory stays, and its content is replaced.
    Server,
}

/// An operation that replaces state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Generate,
    Restore,
    Undo,
    RecoverApply,
    Compact,
    Salvage,
    LogCut,
    LogImport,
}

impl Operation {
    /// Returns the subcommand that performs the operation.
    fn subcommand(self) -> &'static str {
        match self {
            Operation::Generate => "generate",
            Operation::Restore => "restore",
            Operation::Undo => "undo",
            Operation::RecoverApply => "recover apply",
            Operation::Compact => "compact",
            Operation::Salvage => "salvage",
            Operation::LogCut => "log cut",
            Operation::LogImport => "log import",
        }
    }
}

/// The description of one replacement: its entries, and the state of its servers before and after.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplacementRecord {
    format_version: u32,
    tool_version: String,
    /// The subcommand that replaced the state. Its arguments are not stored, because they may hold
    /// credentials. Releases up to 0.5.0 neither write nor read this key.
    pub command: Option<String>,
    /// The stored form of [`ReplacementRecord::root_kind`].
    is_inside_server: bool,
    /// The entries that were replaced, created or removed.
    pub entries: Vec<ReplacedEntry>,
    /// Every server of the operation.
    pub servers: Vec<ServerRecord>,
}

/// A file or directory that a command replaced, created or removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplacedEntry {
    /// Its path relative to the parent of the `.replaced-*` directory, such as `n1` or
    /// `n1/raft-log.db`.
    pub name: String,
    pub old: OldEntry,
}

/// The content of an entry before the replacement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum OldEntry {
    /// It did not exist.
    Absent,
    /// It was an empty directory. Those are not kept.
    EmptyDirectory(Attributes),
    /// It is in the `.replaced-*` directory, under its name.
    Kept,
}

/// The permissions and the owner of a file or directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Attributes {
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
}

impl From<&Metadata> for Attributes {
    fn from(metadata: &Metadata) -> Attributes {
        Attributes {
            mode: metadata.mode() & 0o7777,
            uid: metadata.uid(),
            gid: metadata.gid(),
        }
    }
}

/// The complete state of one server before and after a replacement, including the parts that were
/// not replaced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServerRecord {
    /// The name of the server's directory.
    pub id: String,
    pub before: StateFingerprint,
    pub after: StateFingerprint,
}

/// Reasons why a record that exists cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RecordError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Version(#[from] UnsupportedVersion),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("{name:?} is not a valid file name or server id")]
    Name { name: String },
    #[error("the record lists {count} servers, but the directory belongs to a single server")]
    ServerCount { count: usize },
}

impl ReplacementRecord {
    pub(crate) fn new(
        operation: Operation,
        root_kind: RootKind,
        entries: Vec<ReplacedEntry>,
        servers: Vec<ServerRecord>,
    ) -> ReplacementRecord {
        let tool_version = env!("CARGO_PKG_VERSION").to_owned();
        ReplacementRecord {
            format_version: FORMAT_VERSION,
            tool_version,
            command: Some(operation.subcommand().to_owned()),
            is_inside_server: root_kind == RootKind::Server,
            entries,
            servers,
        }
    }

    /// Returns whether `operation` is known to have made the replacement.
    pub(super) fn is_of(&self, operation: Operation) -> bool {
        self.command.as_deref() == Some(operation.subcommand())
    }

    /// Returns the kind of directory to which the names of the entries are relative.
    pub(crate) fn root_kind(&self) -> RootKind {
        if self.is_inside_server {
            RootKind::Server
        } else {
            RootKind::Cluster
        }
    }

    /// Reads the record of a `.replaced-*` directory. Returns `None` if it has none, as with
    /// releases up to 0.4.0.
    pub(crate) fn read(replaced: &Path) -> Result<Option<ReplacementRecord>, RecordError> {
        match read_file(&replaced.join(RECORD_FILE), MAX_RECORD_LEN) {
            Ok(bytes) => ReplacementRecord::decode(&bytes).map(Some),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("a record has only strings, numbers and booleans")
    }

    /// Decodes a record, and rejects names that could lead out of the state directory.
    fn decode(bytes: &[u8]) -> Result<ReplacementRecord, RecordError> {
        check_version(bytes, FORMAT_VERSION)?;
        check_stored_json_size(bytes)?;
        let record: ReplacementRecord = serde_json::from_slice(bytes)?;
        if let Some(entry) = record
            .entries
            .iter()
            .find(|entry| !is_entry_name(&entry.name))
        {
            return Err(RecordError::Name {
                name: entry.name.clone(),
            });
        }
        if let Some(server) = record
            .servers
            .iter()
            .find(|server| !is_entry_name(&server.id) || server.id.contains('/'))
        {
            return Err(RecordError::Name {
                name: server.id.clone(),
            });
        }
        if record.is_inside_server && record.servers.len() != 1 {
            return Err(RecordError::ServerCount {
                count: record.servers.len(),
            });
        }
        Ok(record)
    }
}

impl OldEntry {
    /// Classifies the entry at `path`, which is about to be replaced.
    pub(crate) fn read(path: &Path) -> io::Result<OldEntry> {
        let metadata = match path.symlink_metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(OldEntry::Absent),
            metadata => metadata?,
        };
        if metadata.is_dir()
            && path
                .read_dir()
                .is_ok_and(|mut entries| entries.next().is_none())
        {
            Ok(OldEntry::EmptyDirectory(Attributes::from(&metadata)))
        } else {
            Ok(OldEntry::Kept)
        }
    }
}

/// Returns whether the path `name` is one of `entries` or is inside one.
pub(crate) fn is_replaced_by(entries: &[ReplacedEntry], name: &str) -> bool {
    let directory = name.split_once('/').map(|(directory, _)| directory);
    entries
        .iter()
        .any(|entry| entry.name == name || Some(entry.name.as_str()) == directory)
}
