//! Reads the snapshots of a running server, which replaces them at any time.
//!
//! Raft writes a snapshot into `<id>.tmp`, renames that directory, and then removes the previous
//! snapshot one file at a time. (hashicorp/raft file_snapshot.go Close, ReapSnapshots)

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use super::{Ignored, Snapshots, is_unfinished, list, list_once};
use crate::durable::{IoError, Presence, presence};
use crate::raft::STATE_FILE;
use crate::state::dir::path_kind::readable_entries;

/// The maximum number of times that the snapshots are read if the server keeps replacing them.
const MAX_ATTEMPTS: u32 = 10;

/// The delays between attempts to list snapshots while one of them is partly removed. A removal that
/// takes longer than their sum looks like one that a crash has interrupted.
const RETRY_DELAYS: [Duration; 4] = [
    Duration::from_millis(1),
    Duration::from_millis(5),
    Duration::from_millis(20),
    Duration::from_millis(100),
];

/// Lists the snapshots in `directory`, and calls `read` on them. Starts again if the server has
/// finished a snapshot or removed a file meanwhile, because `read` may then have missed that file.
pub(crate) fn read_consistently<T>(
    directory: &Path,
    read: impl Fn(&Snapshots) -> T,
) -> Result<(Snapshots, T), IoError> {
    let mut attempt = 1;
    loop {
        let before = finished_snapshots(directory);
        let snapshots = list(directory)?;
        let result = read(&snapshots);
        if attempt == MAX_ATTEMPTS || finished_snapshots(directory) == before {
            return Ok((snapshots, result));
        }
        attempt += 1;
    }
}

/// Lists the snapshots in `directory`. If one of them is partly removed, calls `wait` to give the
/// server time to remove the rest.
pub(super) fn list_after_removal(
    directory: &Path,
    wait: impl Fn(Duration),
) -> Result<Snapshots, IoError> {
    let mut snapshots = list_once(directory)?;
    for delay in RETRY_DELAYS {
        if !has_partly_removed_snapshot(directory, &snapshots) {
            break;
        }
        wait(delay);
        snapshots = list_once(directory)?;
    }
    Ok(snapshots)
}

/// Returns whether a snapshot lacks its meta.json, or one other than the newest lacks its state.bin.
fn has_partly_removed_snapshot(directory: &Path, snapshots: &Snapshots) -> bool {
    let lacks_meta = snapshots
        .ignored
        .iter()
        .any(|(_, reason)| matches!(reason, Ignored::Unreadable(error) if error.is_not_found()));
    lacks_meta
        || snapshots
            .listed
            .iter()
            .skip(1)
            .any(|meta| lacks_state_file(&directory.join(&meta.directory)))
}

/// Returns the names in `directory` except those of unfinished snapshots, and for each whether it
/// lacks its state.bin.
fn finished_snapshots(directory: &Path) -> BTreeMap<OsString, bool> {
    readable_entries(directory)
        .filter(|entry| !is_unfinished(&entry.file_name().to_string_lossy()))
        .map(|entry| (entry.file_name(), lacks_state_file(&entry.path())))
        .collect()
}

/// Returns whether the directory `snapshot` is known to have no state.bin.
pub(crate) fn lacks_state_file(snapshot: &Path) -> bool {
    matches!(presence(&snapshot.join(STATE_FILE)), Ok(Presence::Absent))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::fs;
    use std::path::PathBuf;

    use super::*;
    use crate::raft::{Index, META_FILE};

    /// Creates the snapshot of the entry `index` in `directory` as Raft does, and returns its path.
    fn take_snapshot(directory: &Path, index: u64) -> PathBuf {
        let path = directory.join(format!("1-{index}-1"));
        let unfinished = path.with_extension("tmp");
        fs::create_dir(&unfinished).unwrap();
        let meta = format!(r#"{{"Version":1,"Term":1,"Index":{index}}}"#);
        fs::write(unfinished.join(META_FILE), meta).unwrap();
        fs::write(unfinished.join(STATE_FILE), "").unwrap();
        fs::rename(unfinished, &path).unwrap();
        path
    }

    fn indexes(snapshots: &Snapshots) -> Vec<Index> {
        snapshots.listed.iter().map(|meta| meta.index).collect()
    }

    #[test]
    fn read_is_repeated_if_the_snapshot_is_replaced_after_the_listing() {
        let temp = tempfile::tempdir().unwrap();
        let old = take_snapshot(temp.path(), 5);
        let (snapshots, has_state_file) = read_consistently(temp.path(), |snapshots| {
            if old.join(STATE_FILE).exists() {
                take_snapshot(temp.path(), 9);
                fs::remove_file(old.join(STATE_FILE)).unwrap();
            }
            let newest = temp.path().join(&snapshots.listed[0].directory);
            newest.join(STATE_FILE).exists()
        })
        .unwrap();
        assert_eq!(indexes(&snapshots)[0], Index(9));
        assert!(has_state_file);
    }

    #[test]
    fn read_is_repeated_if_the_removal_begins_after_the_listing() {
        let temp = tempfile::tempdir().unwrap();
        let old = take_snapshot(temp.path(), 5);
        take_snapshot(temp.path(), 9);
        let (_, has_missed_file) = read_consistently(temp.path(), |_| {
            fs::remove_file(old.join(STATE_FILE)).is_ok()
        })
        .unwrap();
        assert!(!has_missed_file);
    }

    #[test]
    fn read_is_not_repeated_for_an_unfinished_snapshot() {
        let temp = tempfile::tempdir().unwrap();
        let read_count = Cell::new(0);
        read_consistently(temp.path(), |_| {
            read_count.set(read_count.get() + 1);
            fs::create_dir_all(temp.path().join("1-9-1.tmp")).unwrap();
        })
        .unwrap();
        assert_eq!(read_count.get(), 1);
    }

    #[test]
    fn read_ends_although_snapshots_keep_appearing() {
        let temp = tempfile::tempdir().unwrap();
        let (snapshots, _) = read_consistently(temp.path(), |snapshots| {
            take_snapshot(temp.path(), snapshots.listed.len() as u64)
        })
        .unwrap();
        assert_eq!(snapshots.listed.len() + 1, MAX_ATTEMPTS as usize);
    }

    #[test]
    fn listing_waits_for_a_removal_whichever_file_is_first() {
        for first_file in [META_FILE, STATE_FILE] {
            let temp = tempfile::tempdir().unwrap();
            let old = take_snapshot(temp.path(), 5);
            take_snapshot(temp.path(), 9);
            fs::remove_file(old.join(first_file)).unwrap();

            let snapshots =
                list_after_removal(temp.path(), |_| fs::remove_dir_all(&old).unwrap()).unwrap();
            assert_eq!(indexes(&snapshots), [Index(9)], "{first_file}");
            assert!(snapshots.ignored.is_empty(), "{snapshots:?}");
        }
    }

    #[test]
    fn listing_does_not_wait_for_the_removal_of_the_newest_snapshot() {
        let temp = tempfile::tempdir().unwrap();
        fs::remove_file(take_snapshot(temp.path(), 5).join(STATE_FILE)).unwrap();
        let snapshots =
            list_after_removal(temp.path(), |_| panic!("Raft never removes it")).unwrap();
        assert_eq!(indexes(&snapshots), [Index(5)]);
    }
}
