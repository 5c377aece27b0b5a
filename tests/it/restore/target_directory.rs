//! Where a restore puts each server, and which target directories it refuses.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use op_conductor_init::restore::Error;

use super::finding_ids::{CURRENT_STATE_UNREADABLE, LOG_ROLLBACK, PARTIAL_RESTORE};
use super::{Fixture, read_state, restore};
use crate::common::state::{COPY_MARK, read_file_tree};

/// If the parent directory were treated as the server's own, the other servers would be replaced
/// with it.
#[test]
fn single_server_is_restored_next_to_others_with_or_without_cluster_json() {
    let fixture = Fixture::new();
    let backup = fixture.back_up_server_b();
    fs::remove_dir_all(fixture.state.join("b")).unwrap();
    fs::remove_file(fixture.state.join("cluster.json")).unwrap();
    let before = read_state(&fixture.state);

    // The other servers may have newer entries than the backup.
    let allow = ["--allow", LOG_ROLLBACK, "--allow", PARTIAL_RESTORE];
    restore(
        &backup,
        &fixture.state,
        &[&["--force"][..], &allow].concat(),
    )
    .expect_exit(0);
    let mut after = read_state(&fixture.state);
    assert!(after.contains_key("b/raft-log.db"));
    after.retain(|path, _| !path.starts_with("b/") && path != "cluster.json");
    assert!(after == before);

    // The same holds for a directory that contains only cluster.json.
    for id in ["a", "b", "c"] {
        fs::remove_dir_all(fixture.state.join(id)).unwrap();
    }
    restore(
        &backup,
        &fixture.state,
        &[&["--force"][..], &allow].concat(),
    )
    .expect_exit(0);
    assert!(fixture.state.join("b/raft-log.db").is_file());
}

/// One way to request the restore of a single server.
struct Case<'a> {
    backup: &'a Path,
    target: &'a Path,
    /// The value of `--node`.
    node: Option<&'a str>,
    /// The server directory that the restore must write.
    written: &'a Path,
}

#[test]
fn single_server_is_restored_to_its_directory_however_the_target_is_given() {
    let fixture = Fixture::new();
    let expected = read_state(&fixture.state.join("b"));
    let single = fixture.back_up_server_b();

    // The neighbors `a` and `c` were generated with logs that end differently.
    let flags = [
        "--force",
        "--allow",
        LOG_ROLLBACK,
        "--allow",
        PARTIAL_RESTORE,
        "--allow",
        CURRENT_STATE_UNREADABLE,
    ];
    let root = fixture.dir.path();

    let parent = &fixture.state;
    let server = &fixture.state.join("b");
    let all = &fixture.backup;
    let cases = [
        Case {
            backup: all,
            target: parent,
            node: Some("b"),
            written: server,
        },
        Case {
            backup: all,
            target: server,
            node: Some("b"),
            written: server,
        },
        Case {
            backup: &single,
            target: parent,
            node: None,
            written: server,
        },
        Case {
            backup: &single,
            target: server,
            node: None,
            written: server,
        },
        Case {
            backup: &single,
            target: &root.join("x/b"),
            node: None,
            written: &root.join("x/b"),
        },
        Case {
            backup: all,
            target: &root.join("y"),
            node: Some("b"),
            written: &root.join("y/b"),
        },
    ];
    for Case {
        backup,
        target,
        node,
        written,
    } in cases
    {
        // Remove a file, so that the comparison passes only if the restore writes here.
        if written.exists() {
            fs::remove_file(written.join("raft-stable.db")).unwrap();
        }
        let node = node.map_or(vec![], |id| vec!["--node", id]);
        restore(backup, target, &[&flags[..], &node].concat()).expect_exit(0);
        fs::remove_file(written.join(COPY_MARK)).unwrap();
        assert!(
            read_file_tree(written) == expected,
            "replaced state is kept outside the server directory: {target:?}"
        );
    }
}

/// A volume that was just mounted looks like this.
#[test]
fn empty_directory_named_after_the_server_is_its_own() {
    let fixture = Fixture::new();
    let single = fixture.back_up_server_b();
    let server = fixture.dir.path().join("new/b");
    fs::create_dir_all(&server).unwrap();
    restore(&single, &server, &["--force", "--allow", PARTIAL_RESTORE]).expect_exit(0);
    assert!(server.join("raft-log.db").is_file());
}

#[test]
fn several_servers_are_not_restored_into_the_directory_of_one() {
    let fixture = Fixture::new();
    let before = read_file_tree(&fixture.state);
    restore(&fixture.backup, &fixture.state.join("a"), &["--force"])
        .expect_exit(1)
        .expect_in_stderr(
            &Error::OneDirectory {
                path: fixture.state.join("a"),
            }
            .to_string(),
        );
    assert!(read_file_tree(&fixture.state) == before);
}

#[test]
fn backup_inside_the_target_is_refused() {
    let fixture = Fixture::new();
    let inside = fixture.state.join("a/backup");
    let copied = Command::new("cp")
        .args([
            "-a",
            fixture.backup.to_str().unwrap(),
            inside.to_str().unwrap(),
        ])
        .status();
    assert!(copied.unwrap().success());
    restore(&inside, &fixture.state, &["--force"])
        .expect_exit(1)
        .expect_in_stderr(&Error::BackupWouldBeReplaced { backup: inside }.to_string());
}

#[test]
fn target_inside_a_server_directory_is_refused() {
    let fixture = Fixture::new();
    let single = fixture.back_up_server_b();
    let inside = fixture.state.join("b/snapshots");
    let before = read_file_tree(&fixture.state);
    let output = restore(&single, &inside, &["--force", "--allow", PARTIAL_RESTORE]).expect_exit(1);
    insta::assert_snapshot!(
        output
            .stderr
            .replace(fixture.state.to_str().unwrap(), "state")
    );
    assert_eq!(read_file_tree(&fixture.state), before);
}

/// The directory may hold other servers, which would be replaced with it.
#[test]
fn directory_that_cannot_be_inspected_is_not_treated_as_the_servers_own() {
    let fixture = Fixture::new();
    let single = fixture.back_up_server_b();
    let state = fixture.dir.path().join("b");
    fs::create_dir(&state).unwrap();
    symlink("a", state.join("a")).unwrap();
    restore(&single, &state, &["--force"])
        .expect_exit(2)
        .expect_in_stderr("b/a")
        .expect_in_stderr("os error");
    assert!(state.join("a").is_symlink());
}

#[test]
fn locked_target_is_refused_after_the_lock_timeout() {
    let fixture = Fixture::new();
    let directory_lock = File::open(&fixture.state).unwrap();
    directory_lock.lock().unwrap();
    fixture
        .restore(&["--force", "--lock-timeout", "10ms"])
        .expect_exit(1)
        .expect_in_stderr("10ms")
        .expect_in_stderr("--lock-timeout");
}
