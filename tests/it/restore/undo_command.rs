//! The undo command that is printed after state was replaced. `tests/it/restore/undo.rs` checks in detail
//! what an undo restores.

use std::fs::{self, File};
use std::path::Path;
use std::time::Duration;

use op_conductor_init::raft::LAST_VOTE_CAND;
use op_conductor_init::state::dir::LOG_FILE;

use super::finding_ids::{BACKUP_INVALID, LOG_ROLLBACK, TERM_ROLLBACK};
use super::{
    ABC, Fixture, GENERATED_TERM, kept_directory, read_state, restore, run_suggested_command,
    undo_command,
};
use crate::backup::back_up;
use crate::common::command::run_in;
use crate::common::state::{FileTree, create_test_cluster, read_file_tree};
use crate::fixtures::command_line::run_line;
use crate::salvage::finding_ids::CUT_MAY_LOSE_COMMITS;

/// Reads the state without the hidden entries at any level.
fn read_visible_state(directory: &Path) -> FileTree {
    let mut files = read_state(directory);
    files.retain(|path, _| !path.contains("/."));
    files
}

/// Asserts that a command changes the state, and that the undo command it prints reverts that.
fn assert_undone(fixture: &Fixture, line: &str, before: &FileTree) {
    let dir = fixture.dir.path();
    let output = run_line(dir, line).expect_exit(0);
    assert!(
        *before != read_visible_state(&fixture.state),
        "{line}: {output}"
    );

    let output = run_suggested_command(dir, undo_command(&output.stdout), &["--force"]);
    assert_eq!(output.exit_code(), 0, "{line}: {output}");
    assert!(
        *before == read_visible_state(&fixture.state),
        "{line}: {output}"
    );
}

/// Runs a command that replaces state, and returns the undo command that it prints.
fn replace_state(dir: &Path, line: &str) -> String {
    // File times are coarse, and each replacement must be later than the previous change.
    std::thread::sleep(Duration::from_millis(20));
    undo_command(&run_line(dir, line).stdout).to_owned()
}

#[test]
fn printed_command_undoes_the_replacement_of_server_directories() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    for id in ABC {
        fixture.set_term(id, 2_000);
    }
    let before = read_state(&fixture.state);
    run_in(dir, &["recover", "plan", "state", "--output", "plan.json"]).expect_exit(0);

    for line in [
        &format!("restore backups state --force --allow {TERM_ROLLBACK}"),
        "generate --output-dir state --nodes a:1,b:1,c:1 --server-ids a,b,c --initial-leader b \
         --force --allow GUARD-004",
        "recover apply plan.json --state-dir state",
        "recover apply plan.json --state-dir state/b --only b",
    ] {
        assert_undone(&fixture, line, &before);
    }
}

#[test]
fn printed_command_undoes_the_replacement_of_databases_and_keeps_snapshots() {
    for line in [
        "compact state --in-place",
        "compact state/b --in-place",
        &format!("log cut state/b --after 3 --allow {CUT_MAY_LOSE_COMMITS}"),
        "salvage state/b --in-place",
    ] {
        let fixture = Fixture::new();

        for id in ABC {
            fixture.append_noop(id, 4, GENERATED_TERM);
        }
        assert_undone(&fixture, line, &read_visible_state(&fixture.state));
    }
}

#[test]
fn undo_after_later_replacements_is_refused_only_if_it_loses_something() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    for id in ABC {
        fixture.append_noop(id, 4, GENERATED_TERM);
    }

    // A second replacement alone does not prevent the undo of the first.
    let first_undo = replace_state(dir, "compact state/b --in-place");
    replace_state(dir, "salvage state/b --in-place");
    run_suggested_command(dir, &first_undo, &["--dry-run"]).expect_exit(0);

    // A higher term does, even if another replacement follows.
    fixture.set_term("b", 2_000);
    replace_state(dir, "compact state/b --in-place");
    run_suggested_command(dir, &first_undo, &["--dry-run"])
        .expect_exit(1)
        .expect_in_stderr(TERM_ROLLBACK);
}

#[test]
fn undo_removes_the_snapshots_of_the_restored_state() {
    let fixture = Fixture::new();
    fixture.append_noop("a", 4, GENERATED_TERM);

    for id in ["b", "c"] {
        fs::copy(
            fixture.state.join("a").join(LOG_FILE),
            fixture.state.join(id).join(LOG_FILE),
        )
        .unwrap();
    }
    let longer = back_up(&fixture.state, &fixture.dir.path().join("longer"), &[]);

    // Restore that backup over generated state, which has no snapshots, and undo the restore.
    fs::remove_dir_all(&fixture.state).unwrap();
    let before = read_state(&create_test_cluster(fixture.dir.path()));
    let restored = restore(&longer, &fixture.state, &["--force"])
        .expect_exit(0)
        .stdout;
    let output = run_suggested_command(fixture.dir.path(), &restored, &["--force"]).expect_exit(0);
    assert!(before == read_state(&fixture.state), "{output}");
}

#[test]
fn undo_is_refused_once_the_new_state_has_been_used() {
    let fixture = Fixture::new();
    for id in ABC {
        fixture.set_term(id, 2_000);
    }
    let restored = fixture
        .restore(&["--force", "--allow", TERM_ROLLBACK])
        .stdout;

    // The new state stays behind the old one, so a comparison of the two would show no loss.
    fixture.set_stable("b", LAST_VOTE_CAND, b"b.example:50050");
    let later = std::time::SystemTime::now() + Duration::from_secs(1);
    File::open(fixture.state.join("b/raft-stable.db"))
        .unwrap()
        .set_modified(later)
        .unwrap();
    let before = read_file_tree(&fixture.state);
    let stderr = run_suggested_command(fixture.dir.path(), &restored, &["--force"])
        .expect_exit(1)
        .expect_in_stdout(&format!("error[{LOG_ROLLBACK}]"))
        .expect_in_stdout(" b ")
        .stderr;
    assert!(read_file_tree(&fixture.state) == before, "{stderr}");
    assert!(!stderr.contains("--allow"), "{stderr}");
}

#[test]
fn undo_is_refused_if_the_kept_state_lacks_a_database() {
    let fixture = Fixture::new();
    let restored = fixture.restore(&["--force"]).stdout;
    let kept = &kept_directory(&restored);
    fs::remove_file(kept.join("b/raft-stable.db")).unwrap();
    run_suggested_command(fixture.dir.path(), &restored, &["--force"])
        .expect_exit(1)
        .expect_in_stderr(BACKUP_INVALID);
}
