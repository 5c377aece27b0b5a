//! Lists the snapshots of a server in the same way as Raft's `FileSnapshotStore`. (hashicorp/raft
//! file_snapshot.go)

mod block;
mod check;
mod content;
mod rotation;
mod usability;

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

pub(super) use block::{BlockDefect, find_block_defect};
pub(super) use check::MAX_CHECKED_SNAPSHOTS;
pub(crate) use check::check_all;
pub use check::{StateFile, check};
pub(crate) use content::Content;
pub(crate) use rotation::{lacks_state_file, read_consistently};

use crate::durable::{IoError, ReadError, read_file};
use crate::payload::StoredHead;
use crate::raft::{self, META_FILE, SnapshotMeta, decode_meta};
use crate::report::{Finding, FindingId};
use crate::state::Error;
use crate::state::dir::SNAPSHOTS_DIR;
use crate::state::dir::path_kind::LOST_FOUND;
use crate::text::format_limit;

/// Maximum length of meta.json. A file for 100,000 servers is shorter.
const MAX_META_LEN: u64 = 16 << 20;

/// Maximum length of a state.bin that is read whole. The largest blocks have a few MiB.
pub(crate) const MAX_STATE_LEN: u64 = 256 << 20;

/// The number of bytes that are read from state.bin at a time. The first read is enough to identify
/// the block.
const PEEK_LEN: u64 = 32 << 10;

/// The snapshots of a server.
#[derive(Debug, Clone, Default)]
pub struct Snapshots {
    /// The snapshots that Raft lists, newest first.
    pub listed: Vec<SnapshotMeta>,
    /// The name of each directory that Raft ignores, with the reason.
    pub ignored: Vec<(String, Ignored)>,
}

/// A reason why Raft ignores a snapshot directory.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum Ignored {
    #[error("the snapshot is still being written, or was never finished")]
    Unfinished,
    #[error("cannot read {META_FILE}: {}", .0.source)]
    Unreadable(Arc<IoError>),
    #[error("{META_FILE} is larger than the limit of {}", format_limit(*limit))]
    TooLarge { limit: u64 },
    /// The snapshot's `meta.json` cannot be decoded, or has an unsupported version.
    #[error(transparent)]
    Meta(#[from] raft::Error),
}

impl Ignored {
    /// Returns the finding that Raft ignores the snapshot directory `name` for this reason.
    pub fn finding(&self, name: &str) -> Finding {
        let message = format!("Raft ignores this snapshot: {self}");
        Finding::warning(FindingId::SnapshotIgnored, message)
            .in_file(&format!("{SNAPSHOTS_DIR}/{name}"))
    }
}

/// Lists the snapshots in `directory`. A missing directory has none.
///
/// Raft ignores names that end in `.tmp`, unreadable meta.json files, and all format versions other
/// than 0 and 1. It sorts by term, index and id, newest first. (file_snapshot.go List,
/// getSnapshots)
pub fn list(directory: &Path) -> Result<Snapshots, IoError> {
    rotation::list_after_removal(directory, std::thread::sleep)
}

/// Makes one attempt to list the snapshots in `directory`.
fn list_once(directory: &Path) -> Result<Snapshots, IoError> {
    let read_error = IoError::context("reading", directory);
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Snapshots::default()),
        entries => entries.map_err(&read_error)?,
    };
    let mut snapshots = Snapshots::default();
    for entry in entries {
        let entry = entry.map_err(&read_error)?;
        if !entry.file_type().map_err(&read_error)?.is_dir() {
            continue;
        }
        let name = entry.file_name().to_string_lossy().into_owned();
        match read_meta(&entry.path(), &name) {
            Ok(meta) => snapshots.listed.push(meta),
            // Volumes have such directories, which often only root can read. Raft skips them too.
            Err(Ignored::Unreadable(_)) if name == LOST_FOUND || name.starts_with('.') => {}
            // op-conductor may run as a user who can read this snapshot, so it must not be reported
            // as ignored.
            Err(Ignored::Unreadable(error))
                if error.source.kind() == io::ErrorKind::PermissionDenied
                    && parse_snapshot_name(&name).is_some() =>
            {
                return Err(IoError::context("reading", &error.path)(
                    io::ErrorKind::PermissionDenied.into(),
                ));
            }
            Err(reason) => snapshots.ignored.push((name, reason)),
        }
    }
    snapshots
        .listed
        .sort_by(|a, b| (b.term, b.index, &b.id).cmp(&(a.term, a.index, &a.id)));
    snapshots.ignored.sort_by(|a, b| a.0.cmp(&b.0));
    Ok(snapshots)
}

/// Reads the unsafe heads of all snapshots in the server directory `path`, newest first.
pub fn heads_of_snapshots(path: &Path) -> Result<Vec<StoredHead>, Error> {
    let (_, heads) = read_consistently(&path.join(SNAPSHOTS_DIR), |snapshots| {
        snapshots
            .listed
            .iter()
            .filter_map(|meta| read_snapshot_head(path, meta))
            .collect()
    })?;
    Ok(heads)
}

/// Reads the unsafe head of the newest snapshot in the server directory `path`.
pub(super) fn newest_snapshot_head(path: &Path, snapshots: &Snapshots) -> Option<StoredHead> {
    read_snapshot_head(path, snapshots.listed.first()?)
}

/// Returns whether the newest snapshot in the server directory `path` has an unknown format. The result
/// is false if that snapshot cannot be read.
pub(crate) fn has_unknown_format(path: &Path) -> bool {
    let result = read_consistently(&path.join(SNAPSHOTS_DIR), |snapshots| {
        read_content(path, snapshots.listed.first()?)
    });
    matches!(result, Ok((_, Some(Content::UnknownFormat))))
}

/// Reads the content of a snapshot in the server directory `path`. Raft finds the files by the id.
pub(super) fn read_content(path: &Path, meta: &SnapshotMeta) -> Option<Content> {
    Content::read(&path.join(SNAPSHOTS_DIR).join(&meta.id), meta).ok()
}

/// Reads the unsafe head from a snapshot's state.bin, which holds a payload envelope like a log
/// entry. (op-conductor raft_fsm.go Persist)
fn read_snapshot_head(path: &Path, meta: &SnapshotMeta) -> Option<StoredHead> {
    Some(StoredHead {
        head: read_content(path, meta)?.head()?,
        index: meta.index.0,
        term: meta.term.0,
        in_snapshot: true,
    })
}

/// Parses a snapshot name into its term, index and time in milliseconds. (file_snapshot.go
/// snapshotName)
pub(crate) fn parse_snapshot_name(name: &str) -> Option<[u64; 3]> {
    let numbers: Option<Vec<u64>> = name.split('-').map(|part| part.parse().ok()).collect();
    numbers?.try_into().ok()
}

/// Returns whether `name` is that of a snapshot directory that Raft has not finished.
fn is_unfinished(name: &str) -> bool {
    name.ends_with(".tmp")
}

/// Reads the meta.json of the snapshot in `directory`, or returns the reason why Raft ignores it.
fn read_meta(directory: &Path, name: &str) -> Result<SnapshotMeta, Ignored> {
    if is_unfinished(name) {
        return Err(Ignored::Unfinished);
    }
    let text =
        read_file(&directory.join(META_FILE), MAX_META_LEN).map_err(|error| match error {
            ReadError::Io(error) => Ignored::Unreadable(Arc::new(error)),
            ReadError::TooLarge { limit, .. } => Ignored::TooLarge { limit },
        })?;
    Ok(decode_meta(&text, name)?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::raft::{Index, Suffrage, encode_meta};

    /// A meta.json that hashicorp/raft 1.7.3 wrote for a snapshot of 9 bytes.
    const GO_META: &str = r#"{"Version":1,"ID":"3-77-1795395401949","Index":77,"Term":3,"Peers":"kalhZGRyZXNzLTA=","Configuration":{"Servers":[{"Suffrage":0,"ID":"a","Address":"address-0"}]},"ConfigurationIndex":2,"Size":9,"CRC":"mV3Jux85Gfo="}"#;

    fn add_snapshot(directory: &Path, name: &str, meta: &str) {
        fs::create_dir_all(directory.join(name)).unwrap();
        fs::write(directory.join(name).join("meta.json"), meta).unwrap();
    }

    /// Returns [`GO_META`] with another id and index.
    fn meta_with(id: &str, index: u64) -> String {
        GO_META
            .replace("3-77-1795395401949", id)
            .replace(":77,", &format!(":{index},"))
    }

    /// Returns the snapshot that is listed for the meta.json `text`, if any.
    fn list_meta(text: &str) -> Option<SnapshotMeta> {
        let directory = tempfile::tempdir().unwrap();
        add_snapshot(directory.path(), "3-77-1", text);
        list(directory.path()).unwrap().listed.into_iter().next()
    }

    /// Calls [`list_meta`] for [`GO_META`] with `from` replaced by `to`.
    fn list_edited_meta(from: &str, to: &str) -> Option<SnapshotMeta> {
        list_meta(&GO_META.replace(from, to))
    }

    #[test]
    fn snapshots_are_listed_as_raft_lists_them() {
        let directory = tempfile::tempdir().unwrap();
        add_snapshot(directory.path(), "3-9-1", &meta_with("3-9-1", 9));
        add_snapshot(directory.path(), "3-77-1", &meta_with("3-77-1", 77));
        add_snapshot(directory.path(), "3-78-1.tmp", &meta_with("3-78-1", 78));
        add_snapshot(directory.path(), "3-79-1", "{");
        add_snapshot(
            directory.path(),
            "3-80-1",
            &meta_with("3-80-1", 80).replace("\"Version\":1", "\"Version\":2"),
        );
        let snapshots = list(directory.path()).unwrap();
        let ids: Vec<&str> = snapshots
            .listed
            .iter()
            .map(|meta| meta.id.as_str())
            .collect();
        assert_eq!(ids, ["3-77-1", "3-9-1"]);
        let ignored: Vec<&str> = snapshots
            .ignored
            .iter()
            .map(|(name, _)| name.as_str())
            .collect();
        assert_eq!(ignored, ["3-78-1.tmp", "3-79-1", "3-80-1"]);
        assert_eq!(
            snapshots.listed[0].configuration.servers[0].address,
            "address-0"
        );
        assert_eq!(
            (
                snapshots.listed[0].size,
                snapshots.listed[0].configuration_index
            ),
            (9, Index(2))
        );
    }

    /// Only root can read `lost+found`, so reading it would fail for other users.
    #[test]
    fn system_directories_of_volumes_are_skipped() {
        let directory = tempfile::tempdir().unwrap();
        for name in [LOST_FOUND, ".Trash-0"] {
            fs::create_dir(directory.path().join(name)).unwrap();
            fs::set_permissions(
                directory.path().join(name),
                fs::Permissions::from_mode(0o000),
            )
            .unwrap();
        }
        let snapshots = list(directory.path()).unwrap();
        assert!(
            snapshots.listed.is_empty() && snapshots.ignored.is_empty(),
            "{snapshots:?}"
        );
    }

    #[test]
    fn a_meta_is_read_as_leniently_as_go_reads_it() {
        let directory = tempfile::tempdir().unwrap();
        let lenient = GO_META
            .replace("Index\":77", "iNDEX\":77")
            .replace("\"Size\":9", "\"Size\":null,\"New\":{}");
        add_snapshot(directory.path(), "3-77-1", &lenient);
        let snapshots = list(directory.path()).unwrap();
        let [meta] = snapshots.listed.as_slice() else {
            panic!("{snapshots:?}")
        };
        assert_eq!(
            (meta.index, meta.configuration_index, meta.size),
            (Index(77), Index(2), 0)
        );
    }

    #[test]
    fn a_meta_is_encoded_as_go_does() {
        let directory = tempfile::tempdir().unwrap();
        let text = GO_META.replace("address-0", "a\\u003cb") + "\n";
        add_snapshot(directory.path(), "3-77-1795395401949", &text);
        let listed = list(directory.path()).unwrap().listed;
        assert_eq!(String::from_utf8(encode_meta(&listed[0])).unwrap(), text);
    }

    /// hashicorp/raft 1.8.0 was run on each of these files, and listed all except the last two.
    #[test]
    fn unusual_meta_is_listed_exactly_if_raft_lists_it() {
        let original = list_meta(GO_META);
        assert_eq!(list_meta(&format!("{GO_META}\0garbage")), original);
        assert_eq!(list_edited_meta("mV3J", "mV\\r\\n3J"), original);

        let negative_size = list_edited_meta("\"Size\":9", "\"Size\":-1").unwrap();
        assert_eq!(negative_size.size, 0);
        let repeated_key = list_edited_meta("\"Term\":3", "\"Term\":3,\"INDEX\":5").unwrap();
        assert_eq!(repeated_key.index, Index(5), "the last of two keys wins");
        for suffrage in ["\"Suffrage\":300", "\"Suffrage\":-1"] {
            let meta = list_edited_meta("\"Suffrage\":0", suffrage).unwrap();
            assert_eq!(
                meta.configuration.servers[0].suffrage,
                Suffrage::Unknown(u8::MAX)
            );
        }
        let null_server = list_edited_meta("[{", "[null,{").unwrap();
        assert_eq!(null_server.configuration.servers.len(), 2);
        assert_eq!(list_meta("null").unwrap().id, "");

        assert_eq!(list_edited_meta("\"Version\":1", "\"Version\":-1"), None);
        assert_eq!(list_meta(""), None);
    }

    /// Go's encoding/json does not decode these values into an integer.
    #[test]
    fn non_integer_index_is_rejected() {
        for index in ["true", "7.5"] {
            let directory = tempfile::tempdir().unwrap();
            add_snapshot(
                directory.path(),
                "3-77-1",
                &GO_META.replace("\"Index\":77", &format!("\"Index\":{index}")),
            );
            assert!(list(directory.path()).unwrap().listed.is_empty(), "{index}");
        }
    }

    #[test]
    fn missing_directory_has_no_snapshots() {
        let snapshots = list(Path::new("/nonexistent/snapshots")).unwrap();
        assert!(snapshots.listed.is_empty() && snapshots.ignored.is_empty());
    }
}
