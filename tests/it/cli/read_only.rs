//! Read-only commands change no file and wait for no lock.

use std::collections::BTreeMap;
use std::fs;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};

use crate::common::command::run_in;
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;
use crate::fixtures::sample_state::generate_three_with_head;

/// The metadata that changes if a file is modified or replaced.
#[derive(Debug, PartialEq)]
struct Fingerprint {
    len: u64,
    ctime: i64,
    ctime_nsec: i64,
    inode: u64,
}

/// Returns the fingerprint of every file and directory below `directory`.
fn metadata_tree(directory: &Path) -> BTreeMap<PathBuf, Fingerprint> {
    let mut fingerprints = BTreeMap::new();
    let mut pending = vec![directory.to_owned()];
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            let metadata = path.symlink_metadata().unwrap();
            if metadata.is_dir() {
                pending.push(path.clone());
            }
            fingerprints.insert(
                path,
                Fingerprint {
                    len: metadata.len(),
                    ctime: metadata.ctime(),
                    ctime_nsec: metadata.ctime_nsec(),
                    inode: metadata.ino(),
                },
            );
        }
    }
    fingerprints
}

/// Takes an exclusive lock on `path`, as a running server does. Dropping the file releases the
/// lock.
fn lock_exclusively(path: &Path) -> File {
    let file = File::open(path).unwrap();
    flock(&file, FlockOperation::LockExclusive).unwrap();
    file
}

#[test]
fn directory_without_state_is_an_error_and_nothing_is_created() {
    let dir = temp_dir();
    for subcommand in ["info", "verify"] {
        for path in ["nowhere", "."] {
            run_in(dir.path(), &[subcommand, "--state-dir", path])
                .expect_exit(2)
                .expect_in_stderr(path);
        }
    }
    assert_eq!(metadata_tree(dir.path()), BTreeMap::new());
}

#[test]
fn info_and_verify_change_nothing_and_wait_for_no_lock() {
    let dir = generate_three_with_head();
    let state = dir.path().join("raft-state");
    let locks = ["raft-log.db", "raft-stable.db"]
        .map(|name| lock_exclusively(&state.join("sequencer-1").join(name)));
    let before = metadata_tree(&state);

    for subcommand in ["info", "verify"] {
        for path in [
            "raft-state",
            "raft-state/sequencer-1",
            "raft-state/sequencer-1/",
        ] {
            run_in(dir.path(), &[subcommand, "--state-dir", path]).expect_exit(0);
        }
    }

    assert_eq!(metadata_tree(&state), before);
    drop(locks);
}

/// One command line for each read-only subcommand.
const READ_ONLY_COMMANDS: [&str; 16] = [
    "info --state-dir raft-state",
    "verify --state-dir raft-state --preflight",
    "log --state-dir raft-state/sequencer-1",
    "log search --state-dir raft-state/sequencer-1 --block 100",
    "log diff raft-state/sequencer-1 raft-state/sequencer-2",
    "log stats --state-dir raft-state/sequencer-1",
    "log export --state-dir raft-state/sequencer-1",
    "pages raft-state/sequencer-1/raft-log.db list",
    "pages raft-state/sequencer-1/raft-log.db tree",
    "pages raft-state/sequencer-1/raft-log.db meta",
    "pages raft-state/sequencer-1/raft-log.db map",
    "pages raft-state/sequencer-1/raft-log.db show 2",
    "snapshot list --state-dir raft-state/sequencer-1",
    "snapshot check --state-dir raft-state/sequencer-1",
    "backups list raft-state",
    "recover plan raft-state",
];

#[test]
fn no_read_only_command_changes_anything_or_waits_for_a_lock() {
    let dir = generate_three_with_head();
    let state = dir.path().join("raft-state");
    let locked_paths = ["", "sequencer-1/raft-log.db", "sequencer-1/raft-stable.db"];
    let _locks = locked_paths.map(|path| lock_exclusively(&state.join(path)));
    let before = metadata_tree(dir.path());

    for line in READ_ONLY_COMMANDS {
        let output = run_line(dir.path(), line);
        let text = output.transcript();
        assert!(
            matches!(output.status.code(), Some(0 | 1)),
            "{line}: {text}"
        );
        assert!(!text.contains("waited"), "{line}: {text}");
        assert_eq!(metadata_tree(dir.path()), before, "{line}");
    }
}
