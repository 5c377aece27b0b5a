//! Tests of the mode and the owner of the files that commands create.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use insta::assert_snapshot;

use crate::common::command::THREE_SERVER_FLAGS;
use crate::common::output::Capture;
use crate::common::program::{PROGRAM, launcher};
use crate::common::state::{add_snapshot, create_test_cluster, read_file_tree};
use crate::common::temp_dir;
use crate::fixtures::sample_state::run_generate;

/// Returns the uid and the gid of a file.
fn file_owner(path: &Path) -> (u32, u32) {
    let metadata = fs::metadata(path).unwrap();
    (metadata.uid(), metadata.gid())
}

/// Lists the mode of each path below `dir`. The list omits the input in `state`, and all servers
/// but the first, because their modes are the same.
fn list_modes(dir: &Path) -> String {
    const OMITTED: [&str; 5] = ["state/", "/b/", "/c/", "-2/", "-3/"];

    let mut listing = String::new();
    for path in read_file_tree(dir).into_keys() {
        if OMITTED.iter().any(|part| path.contains(part)) {
            continue;
        }
        let mode = fs::metadata(dir.join(&path)).unwrap().permissions().mode() & 0o7777;
        listing += &format!("{mode:04o} {path}\n");
    }
    listing
}

#[test]
fn modes_do_not_depend_on_the_umask() {
    for umask in ["077", "000"] {
        let dir = temp_dir();
        let state = create_test_cluster(dir.path());
        for id in ["a", "b", "c"] {
            add_snapshot(&state.join(id), 2, 1);
        }

        // Run every command that creates files.
        let script = format!(
            "umask {umask}; set -e; chmod -R u=rwX,go=rX state/*/snapshots
            \"$0\" generate {} --output-dir generated
            \"$0\" backup --state-dir state --backup-dir backups; mv backups/* backup
            \"$0\" backup --state-dir state --backup-dir backups --archive; mv backups/* backup.tar.zst
            \"$0\" restore --force --state-dir restored --backup-dir backup.tar.zst
            \"$0\" recover plan state/a state/b state/c --initial-leader a --output plan.json
            \"$0\" recover apply plan.json --output-dir recovered
            \"$0\" salvage --state-dir state/a --output-dir salvaged
            \"$0\" compact --state-dir state --output-dir compacted
            \"$0\" log export --state-dir state/a | \"$0\" log import --state-dir imported/a -",
            THREE_SERVER_FLAGS.join(" ")
        );
        launcher("sh")
            .current_dir(dir.path())
            .args(["-c", &script, PROGRAM])
            .capture()
            .expect_exit(0);
        assert_snapshot!("modes", list_modes(dir.path()));
    }
}

#[test]
fn owner_flag_applies_to_directories_and_files() {
    let dir = temp_dir();
    let current_user = fs::metadata(dir.path()).unwrap();
    let owner = format!("{}:{}", current_user.uid(), current_user.gid());
    run_generate(dir.path(), &["--owner", &owner]).expect_exit(0);

    // Only root can change the owner. Any other user gets an error, and nothing is left behind.
    let output = run_generate(
        dir.path(),
        &["--owner", "12345:54321", "--output-dir", "theirs"],
    );
    let output_dir = dir.path().join("theirs");
    if current_user.uid() == 0 {
        for path in [
            "",
            "sequencer-1",
            "sequencer-1/raft-log.db",
            "sequencer-1/raft-stable.db",
            "cluster.json",
        ] {
            assert_eq!(file_owner(&output_dir.join(path)), (12345, 54321), "{path}");
        }
    } else {
        output.expect_exit(2);
        assert!(!output_dir.exists());
    }
}

/// This test is meaningful only as root, because no other user can change the owner of a file.
#[test]
fn owner_flag_does_not_change_existing_files() {
    let dir = temp_dir();
    let state = dir.path().join("raft-state");
    fs::create_dir(&state).unwrap();
    fs::write(state.join("notes"), "mine").unwrap();

    let before = [file_owner(&state), file_owner(&state.join("notes"))];
    run_generate(dir.path(), &["--owner", "12345:54321"]);
    assert_eq!(
        [file_owner(&state), file_owner(&state.join("notes"))],
        before
    );
}
