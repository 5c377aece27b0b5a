//! The directory `snapshots/` of a server, as raft's FileSnapshotStore lists it. (hashicorp/raft
//! file_snapshot.go)

mod check;

use std::fs;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;

pub(super) use check::MOST_CHECKED;
pub(crate) use check::check_all;
pub use check::{StateFile, check};

use crate::durable::{IoError, ReadError, open_file, read_file};
use crate::payload::{Head, StoredHead};
use crate::raft::{self, META_FILE, STATE_FILE, SnapshotMeta, decode_meta};
use crate::report::{Finding, FindingId};
use crate::state::Error;
use crate::state::dir::SNAPSHOTS_DIR;
use crate::state::path_kind::LOST_FOUND;

/// Bytes of the longest meta.json that is read: one with 100,000 servers is shorter.
const MAX_META_LEN: u64 = 16 << 20;

/// Bytes of a state that are read at a time: the first say which block it is.
const PEEK_LEN: u64 = 32 << 10;

/// Before a directory without a meta.json is looked at again: removing it takes less.
const PAUSES: [Duration; 4] = [
    Duration::from_millis(1),
    Duration::from_millis(5),
    Duration::from_millis(20),
    Duration::from_millis(100),
];

/// The snapshots of a server.
#[derive(Debug, Clone, Default)]
pub struct Snapshots {
    /// Those that raft lists, newest first.
    pub listed: Vec<SnapshotMeta>,
    /// Directories that raft ignores, by name, and why.
    pub ignored: Vec<(String, Ignored)>,
}

/// Reasons why raft ignores a directory.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum Ignored {
    #[error("the snapshot is still being written, or was never finished")]
    Unfinished,
    #[error("cannot read {META_FILE}: {}", .0.source)]
    Unreadable(Arc<IoError>),
    #[error("{META_FILE} is larger than the limit of {limit} bytes")]
    TooLarge { limit: u64 },
    #[error(transparent)]
    Meta(#[from] raft::Error),
}

impl Ignored {
    /// That raft passes over the directory `name`.
    pub fn finding(&self, name: &str) -> Finding {
        let message = format!("Raft ignores this snapshot: {self}");
        Finding::warning(FindingId::SnapshotIgnored, message)
            .in_file(&format!("{SNAPSHOTS_DIR}/{name}"))
    }

    /// Whether there is no meta.json.
    fn is_gone(&self) -> bool {
        matches!(self, Ignored::Unreadable(error) if error.source.kind() == io::ErrorKind::NotFound)
    }
}

/// Lists the snapshots in `directory`; none when it doesn't exist.
///
/// raft ignores names that end in `.tmp`, metas that it can't read and versions but 0 and 1, and
/// sorts by term, index and id, newest first. (List, getSnapshots)
pub fn list(directory: &Path) -> Result<Snapshots, IoError> {
    let mut found = list_once(directory)?;
    // A running node removes a snapshot once it has made the next one, which the listing may have
    // missed.
    for pause in PAUSES {
        if !found.ignored.iter().any(|(_, reason)| reason.is_gone()) {
            break;
        }
        sleep(pause);
        found = list_once(directory)?;
    }
    Ok(found)
}

fn list_once(directory: &Path) -> Result<Snapshots, IoError> {
    let reading = IoError::when("reading", directory);
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Snapshots::default()),
        entries => entries.map_err(&reading)?,
    };
    let mut found = Snapshots::default();
    for entry in entries {
        let entry = entry.map_err(&reading)?;
        if !entry.file_type().map_err(&reading)?.is_dir() {
            continue;
        }
        let name = entry.file_name().to_string_lossy().into_owned();
        match read_meta(&entry.path(), &name) {
            Ok(meta) => found.listed.push(meta),
            // A volume has these, often for root alone. raft passes over them, too.
            Err(Ignored::Unreadable(_)) if name == LOST_FOUND || name.starts_with('.') => {}
            // Another user may read it, and for that one raft loads it.
            Err(Ignored::Unreadable(error))
                if error.source.kind() == io::ErrorKind::PermissionDenied
                    && numbers_in(&name).is_some() =>
            {
                return Err(IoError::when("reading", &error.path)(
                    io::ErrorKind::PermissionDenied.into(),
                ));
            }
            Err(reason) => found.ignored.push((name, reason)),
        }
    }
    found
        .listed
        .sort_by(|a, b| (b.term, b.index, &b.id).cmp(&(a.term, a.index, &a.id)));
    found.ignored.sort_by(|a, b| a.0.cmp(&b.0));
    Ok(found)
}

/// The heads in the snapshots of the server's directory `path`, the newest first.
pub fn heads_of_snapshots(path: &Path) -> Result<Vec<StoredHead>, Error> {
    let snapshots = list(&path.join(SNAPSHOTS_DIR))?;
    Ok(snapshots
        .listed
        .iter()
        .filter_map(|meta| head_in_snapshot(path, meta))
        .collect())
}

/// The head in the newest snapshot.
pub(super) fn head_of_snapshot(path: &Path, snapshots: &Snapshots) -> Option<StoredHead> {
    head_in_snapshot(path, snapshots.listed.first()?)
}

/// The head in a snapshot's state.bin, which is an envelope as in the log. (op-conductor
/// raft_fsm.go Persist)
fn head_in_snapshot(path: &Path, meta: &SnapshotMeta) -> Option<StoredHead> {
    let file = open_file(&path.join(SNAPSHOTS_DIR).join(&meta.id).join(STATE_FILE)).ok()?;
    let mut bytes = Vec::new();
    file.take(PEEK_LEN).read_to_end(&mut bytes).ok()?;
    let head = Head::peek(&bytes).ok()?;
    Some(StoredHead {
        head,
        index: meta.index.0,
        term: meta.term.0,
        in_snapshot: true,
    })
}

/// Term, index and time in a name that raft gives a snapshot. (snapshotName)
pub(crate) fn numbers_in(name: &str) -> Option<[u64; 3]> {
    name.split('-')
        .map(|part| part.parse().ok())
        .collect::<Option<Vec<u64>>>()?
        .try_into()
        .ok()
}

fn read_meta(directory: &Path, name: &str) -> Result<SnapshotMeta, Ignored> {
    if name.ends_with(".tmp") {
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

    /// One line that hashicorp/raft 1.7.3 wrote, with a snapshot of 9 bytes.
    const GO_META: &str = r#"{"Version":1,"ID":"3-77-1795395401949","Index":77,"Term":3,"Peers":"kalhZGRyZXNzLTA=","Configuration":{"Servers":[{"Suffrage":0,"ID":"a","Address":"address-0"}]},"ConfigurationIndex":2,"Size":9,"CRC":"mV3Jux85Gfo="}"#;

    fn add(directory: &Path, name: &str, meta: &str) {
        fs::create_dir_all(directory.join(name)).unwrap();
        fs::write(directory.join(name).join("meta.json"), meta).unwrap();
    }

    #[test]
    fn snapshots_are_listed_as_raft_lists_them() {
        let directory = tempfile::tempdir().unwrap();
        let named = |id: &str, index: u64| {
            GO_META
                .replace("3-77-1795395401949", id)
                .replace(":77,", &format!(":{index},"))
        };
        add(directory.path(), "3-9-1", &named("3-9-1", 9));
        add(directory.path(), "3-77-1", &named("3-77-1", 77));
        add(directory.path(), "3-78-1.tmp", &named("3-78-1", 78));
        add(directory.path(), "3-79-1", "{");
        add(
            directory.path(),
            "3-80-1",
            &named("3-80-1", 80).replace("\"Version\":1", "\"Version\":2"),
        );
        let found = list(directory.path()).unwrap();
        let ids: Vec<&str> = found.listed.iter().map(|meta| meta.id.as_str()).collect();
        assert_eq!(ids, ["3-77-1", "3-9-1"]);
        let ignored: Vec<&str> = found
            .ignored
            .iter()
            .map(|(name, _)| name.as_str())
            .collect();
        assert_eq!(ignored, ["3-78-1.tmp", "3-79-1", "3-80-1"]);
        assert_eq!(
            found.listed[0].configuration.servers[0].address,
            "address-0"
        );
        assert_eq!(
            (found.listed[0].size, found.listed[0].configuration_index),
            (9, Index(2))
        );
    }

    /// Only root may look into the first, so that reading it would fail for others.
    #[test]
    fn what_volumes_have_beside_snapshots_is_passed_over() {
        let directory = tempfile::tempdir().unwrap();
        for name in [LOST_FOUND, ".Trash-0"] {
            fs::create_dir(directory.path().join(name)).unwrap();
            fs::set_permissions(
                directory.path().join(name),
                fs::Permissions::from_mode(0o000),
            )
            .unwrap();
        }
        let found = list(directory.path()).unwrap();
        assert!(
            found.listed.is_empty() && found.ignored.is_empty(),
            "{found:?}"
        );
    }

    #[test]
    fn a_meta_is_read_as_leniently_as_go_reads_it() {
        let directory = tempfile::tempdir().unwrap();
        let lenient = GO_META
            .replace("Index\":77", "iNDEX\":77")
            .replace("\"Size\":9", "\"Size\":null,\"New\":{}");
        add(directory.path(), "3-77-1", &lenient);
        let found = list(directory.path()).unwrap();
        let [meta] = found.listed.as_slice() else {
            panic!("{found:?}")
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
        add(directory.path(), "3-77-1795395401949", &text);
        let listed = list(directory.path()).unwrap().listed;
        assert_eq!(String::from_utf8(encode_meta(&listed[0])).unwrap(), text);
    }

    /// Each of these was put before raft 1.8.0, which read all but the last two.
    #[test]
    fn what_go_reads_is_listed_and_what_it_passes_over_is_not() {
        let listed = |change: &dyn Fn(&str) -> String| {
            let directory = tempfile::tempdir().unwrap();
            add(directory.path(), "3-77-1", &change(GO_META));
            list(directory.path()).unwrap().listed.into_iter().next()
        };
        let same = listed(&str::to_owned);
        assert_eq!(listed(&|meta| format!("{meta}\0garbage")), same);
        assert_eq!(listed(&|meta| meta.replace("mV3J", "mV\\r\\n3J")), same);
        assert_eq!(
            listed(&|meta| meta.replace("\"Size\":9", "\"Size\":-1"))
                .unwrap()
                .size,
            0
        );
        let last = listed(&|meta| meta.replace("\"Term\":3", "\"Term\":3,\"INDEX\":5")).unwrap();
        assert_eq!(last.index, Index(5), "the last of two keys");
        let suffrage = |text: &str| {
            let meta =
                listed(&|meta| meta.replace("\"Suffrage\":0", &format!("\"Suffrage\":{text}")));
            meta.unwrap().configuration.servers[0].suffrage
        };
        assert_eq!(
            [suffrage("300"), suffrage("-1")],
            [Suffrage::Unknown(u8::MAX); 2]
        );
        let nobody = listed(&|meta| meta.replace("[{", "[null,{")).unwrap();
        assert_eq!(nobody.configuration.servers.len(), 2);
        assert_eq!(listed(&|_| "null".to_owned()).unwrap().id, "");
        assert_eq!(
            listed(&|meta| meta.replace("\"Version\":1", "\"Version\":-1")),
            None
        );
        assert_eq!(listed(&|_| String::new()), None);
    }

    /// Go's encoding/json refuses to take these for a number.
    #[test]
    fn an_index_that_is_no_whole_number_is_not_read() {
        for index in ["true", "7.5"] {
            let directory = tempfile::tempdir().unwrap();
            add(
                directory.path(),
                "3-77-1",
                &GO_META.replace("\"Index\":77", &format!("\"Index\":{index}")),
            );
            assert!(list(directory.path()).unwrap().listed.is_empty(), "{index}");
        }
    }

    #[test]
    fn a_snapshot_that_is_removed_for_the_next_one_is_not_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let (old, new) = (
            directory.path().join("3-9-1"),
            directory.path().join("3-77-1"),
        );
        // Its meta.json is gone already.
        fs::create_dir(&old).unwrap();
        let found = std::thread::scope(|scope| {
            scope.spawn(|| {
                sleep(Duration::from_millis(3));
                add(
                    directory.path(),
                    "3-77-1.tmp",
                    &GO_META.replace("3-77-1795395401949", "3-77-1"),
                );
                fs::rename(directory.path().join("3-77-1.tmp"), &new).unwrap();
                fs::remove_dir(&old).unwrap();
            });
            list(directory.path()).unwrap()
        });
        assert_eq!(
            (found.listed.len(), found.ignored.len()),
            (1, 0),
            "{found:?}"
        );
    }

    #[test]
    fn no_directory_is_no_snapshot() {
        let found = list(Path::new("/nonexistent/snapshots")).unwrap();
        assert!(found.listed.is_empty() && found.ignored.is_empty());
    }
}
