//! The `salvage` command, the mark that it leaves on salvaged state, and how other commands treat
//! that mark.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use op_conductor_init::bolt::{BulkWriter, Reader};
use op_conductor_init::raft::{CONF_BUCKET, LOGS_BUCKET, LogType};
use tempfile::TempDir;

use super::finding_ids::{
    ALREADY_SALVAGED, LAST_TRANSACTION_UNKNOWN, SALVAGE_MARK, SNAPSHOT_NOT_REBUILT,
    SNAPSHOT_REBUILT,
};
use crate::backup::permission_bits;
use crate::common::command::run;
use crate::common::output::RunOutput;
use crate::common::state::{add_snapshot, append_log_entry, create_test_cluster};
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;
use crate::fixtures::sample_state::server_with_log;

const PAGE_SIZE: usize = 4096;

/// Destroys the meta page of the last transaction, which is page 1 in a generated log.
fn zero_newer_meta_page(log: &mut [u8]) {
    log[PAGE_SIZE..2 * PAGE_SIZE].fill(0);
}

/// Creates a cluster in `state`, corrupts the log of server `a`, and salvages it into `out`.
/// Returns the directory that holds both, and the result of `salvage`.
fn salvage_corrupt_log(corrupt: impl FnOnce(&mut [u8])) -> (TempDir, RunOutput) {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let log = state.join("a/raft-log.db");
    let mut bytes = fs::read(&log).unwrap();
    corrupt(&mut bytes);
    fs::write(log, bytes).unwrap();
    let out = dir.path().join("out");
    let output = run(&[
        "salvage",
        "--state-dir",
        &path_string(&state, "a"),
        "--output-dir",
        out.to_str().unwrap(),
    ]);
    assert_eq!(output.stderr, "");
    (dir, output)
}

fn path_string(dir: &Path, name: &str) -> String {
    dir.join(name).to_str().unwrap().to_owned()
}

/// Replaces server `a` with its salvaged state, and returns the state directory.
fn install_salvaged_server(dir: &TempDir) -> PathBuf {
    let state = dir.path().join("state");
    fs::remove_dir_all(state.join("a")).unwrap();
    fs::rename(dir.path().join("out/a"), state.join("a")).unwrap();
    state
}

/// Returns the severity with which `verify` reports the salvage mark, or `None` if it reports none.
fn severity_of_mark(state: &Path) -> Option<String> {
    let report = run(&[
        "verify",
        "--format",
        "json",
        "--state-dir",
        state.to_str().unwrap(),
    ])
    .json();
    let findings = report["findings"].as_array().unwrap();
    let mark = findings
        .iter()
        .find(|finding| finding["id"] == SALVAGE_MARK)?;
    Some(mark["severity"].as_str().unwrap().to_owned())
}

/// Fills the freelist page of a database with zeros, and returns the new content of the file.
fn zero_freelist(path: &Path) -> Vec<u8> {
    let mut bytes = fs::read(path).unwrap();
    let page =
        usize::try_from(Reader::open(&bytes[..]).unwrap().meta().freelist.unwrap().0).unwrap();
    bytes[page * PAGE_SIZE..][..PAGE_SIZE].fill(0);
    fs::write(path, &bytes).unwrap();
    bytes
}

#[test]
fn state_with_possible_loss_fails_verify_and_is_not_backed_up() {
    let (dir, output) = salvage_corrupt_log(zero_newer_meta_page);
    output.expect_exit(1);
    let state = install_salvaged_server(&dir);
    assert_eq!(severity_of_mark(&state).as_deref(), Some("error"));

    assert_eq!(
        permission_bits(&state.join("a/raft-log.db")),
        0o600,
        "raft-boltdb uses this mode"
    );
    let backups = path_string(dir.path(), "backups");
    run(&[
        "backup",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
        &backups,
    ])
    .expect_exit(1)
    .expect_in_stderr(SALVAGE_MARK);
}

#[test]
fn missing_database_is_reported_and_replaced_by_an_empty_one() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    for (file, out) in [("raft-stable.db", "without-votes"), ("raft-log.db", "out")] {
        fs::rename(state.join("a").join(file), dir.path().join(file)).unwrap();
        let salvage = [
            "salvage",
            "--format",
            "json",
            "--state-dir",
            &path_string(&state, "a"),
            "--output-dir",
        ];
        let output = run(&[&salvage[..], &[&path_string(dir.path(), out)]].concat()).expect_exit(1);
        let salvaged = output.json();
        let doubts = salvaged["doubts"].as_array().unwrap();

        assert!(
            doubts
                .iter()
                .any(|doubt| doubt["id"] == LAST_TRANSACTION_UNKNOWN
                    && doubt["place"]["file"] == file),
            "{output}"
        );
        fs::rename(dir.path().join(file), state.join("a").join(file)).unwrap();
    }
    let log = Reader::open(fs::File::open(path_string(dir.path(), "out/a/raft-log.db")).unwrap())
        .unwrap();

    // raft-boltdb creates both buckets in each file.
    assert!(
        [LOGS_BUCKET, CONF_BUCKET]
            .iter()
            .all(|name| log.bucket(name).unwrap().is_some())
    );
}

/// The old mark is not copied next to the new one.
#[test]
fn salvaged_state_can_be_salvaged_again() {
    let (dir, _) = salvage_corrupt_log(zero_newer_meta_page);
    let state = install_salvaged_server(&dir);
    let again = path_string(dir.path(), "again");
    let output = run(&[
        "salvage",
        "--state-dir",
        &path_string(&state, "a"),
        "--output-dir",
        &again,
    ])
    .expect_exit(1);
    assert_eq!(output.stderr, "", "{output}");
    assert_eq!(
        severity_of_mark(Path::new(&again)).as_deref(),
        Some("error")
    );
}

#[test]
fn possible_loss_is_still_reported_by_a_second_salvage() {
    let (dir, _) = salvage_corrupt_log(zero_newer_meta_page);
    run(&[
        "salvage",
        "--state-dir",
        &path_string(dir.path(), "out/a"),
        "--in-place",
    ])
    .expect_exit(1)
    .expect_in_stdout(ALREADY_SALVAGED);
}

#[test]
fn mark_survives_backup_and_restore() {
    // Corrupt the older meta page, which loses nothing.
    let (dir, output) = salvage_corrupt_log(|log| log[40] ^= 1);
    output.expect_exit(0);
    let state = install_salvaged_server(&dir);
    assert_eq!(severity_of_mark(&state).as_deref(), Some("note"));

    // Back the state up, and restore it elsewhere.
    let backups = path_string(dir.path(), "backups");
    run(&[
        "backup",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
        &backups,
    ])
    .expect_exit(0);
    let backup = fs::read_dir(&backups)
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    let restored = path_string(dir.path(), "restored");
    let restore = [
        "restore",
        "--force",
        "--backup-dir",
        backup.to_str().unwrap(),
        "--state-dir",
        &restored,
    ];
    run(&restore).expect_exit(0);
    assert_eq!(
        severity_of_mark(Path::new(&restored)).as_deref(),
        Some("note")
    );
}

#[test]
fn salvage_in_place_repairs_the_databases_and_keeps_the_old_ones() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let log = state.join("a/raft-log.db");
    let corrupt_log = zero_freelist(&log);
    let verify = ["verify", "--state-dir", state.to_str().unwrap()];
    run(&verify).expect_exit(1);

    // The freelist holds no data, so nothing is lost and the state gets no mark.
    let output = run(&[
        "salvage",
        "--in-place",
        "--format",
        "json",
        "--state-dir",
        &path_string(&state, "a"),
    ])
    .expect_exit(0);
    assert_eq!(output.stderr, "", "{output}");
    assert_eq!(output.json()["nothing_lost"], true, "{output}");
    run(&verify).expect_exit(0);
    assert_eq!(severity_of_mark(&state), None);

    // The corrupt log is kept.
    let kept = fs::read_dir(&state)
        .unwrap()
        .flatten()
        .map(|entry| entry.path());
    let kept = kept
        .into_iter()
        .find(|path| {
            path.file_name()
                .unwrap()
                .to_str()
                .unwrap()
                .starts_with(".replaced-")
        })
        .unwrap();
    assert_eq!(fs::read(kept.join("a/raft-log.db")).unwrap(), corrupt_log);
}

#[test]
fn older_meta_page_rolls_back_the_log_and_keeps_the_vote() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());

    // The generated log ends at index 3. One more transaction appends index 4.
    append_log_entry(&state.join("a/raft-log.db"), 4, 4, LogType::Noop, None);

    let out = path_string(dir.path(), "out");
    let args = [
        "salvage",
        "--meta",
        "older",
        "--format",
        "json",
        "--state-dir",
        &path_string(&state, "a"),
        "--output-dir",
        &out,
    ];
    let output = run(&args).expect_exit(1);
    assert_eq!(output.stderr, "");

    // The appended entry is gone, and the generated vote is unchanged.
    let generated_vote_term = 1004;
    let output = output.json();
    assert_eq!(output["entries"][0]["last_index"], 3);
    assert_eq!(output["vote"]["term"], generated_vote_term);

    // The finding describes the log before and after the last transaction.
    let message = output["doubts"][0]["message"].as_str().unwrap();
    insta::assert_snapshot!(message, @"the log was read from the previous database version, as requested. That version has entries 1 to 3 (last term 4), and the current version has entries 1 to 4 (last term 4)");
}

/// The outcome of a salvage of a server that lost one file of its snapshot.
struct SnapshotSalvage {
    code: i32,
    /// The content of the file before it was lost.
    original: Vec<u8>,
    /// The content of the file in the salvaged state, if the file exists there.
    salvaged: Option<Vec<u8>>,
}

/// Salvages a server after `edit_log` has changed its log and `file` of its snapshot was emptied.
fn salvage_with_empty_snapshot_file(file: &str, edit_log: impl FnOnce(&Path)) -> SnapshotSalvage {
    let dir = temp_dir();
    let node = create_test_cluster(dir.path()).join("a");
    add_snapshot(&node, 2, 1);
    edit_log(&node.join("raft-log.db"));
    let path = format!("snapshots/1-2-1/{file}");
    let original = fs::read(node.join(&path)).unwrap();
    fs::write(node.join(&path), "").unwrap();

    // Salvage in place does not repair snapshots.
    run(&[
        "salvage",
        "--state-dir",
        node.to_str().unwrap(),
        "--in-place",
    ])
    .expect_exit(1)
    .expect_in_stdout(SNAPSHOT_NOT_REBUILT);

    let out = path_string(dir.path(), "out");
    let output = run(&[
        "salvage",
        "--state-dir",
        node.to_str().unwrap(),
        "--output-dir",
        &out,
    ]);
    assert!(
        output.stdout.contains(if output.exit_code() == 0 {
            SNAPSHOT_REBUILT
        } else {
            SNAPSHOT_NOT_REBUILT
        }),
        "{output}"
    );
    SnapshotSalvage {
        code: output.exit_code(),
        original,
        salvaged: fs::read(dir.path().join("out/a").join(path)).ok(),
    }
}

#[test]
fn lost_snapshot_file_is_rebuilt_only_if_the_log_has_its_entries() {
    for file in ["meta.json", "state.bin"] {
        let with_log = salvage_with_empty_snapshot_file(file, |_| ());
        assert_eq!(with_log.code, 0, "{file}");
        assert_eq!(with_log.salvaged, Some(with_log.original), "{file}");

        // An empty log cannot prove the content of the snapshot.
        let without_log = salvage_with_empty_snapshot_file(file, |log| {
            let mut writer = BulkWriter::new(fs::File::create(log).unwrap(), 4096).unwrap();
            for name in [&b"logs"[..], b"conf"] {
                writer.bucket(name, 0).unwrap().finish().unwrap();
            }
            writer.finish().unwrap();
        });
        assert_eq!(without_log.code, 1, "{file}");
        assert_eq!(without_log.salvaged, Some(Vec::new()), "{file}");
    }
}

/// The new databases are staged inside the linked directory.
#[test]
fn linked_directory_is_salvaged_in_place() {
    let dir = temp_dir();
    let server = create_test_cluster(dir.path()).join("a");
    let disk = dir.path().join("disk");
    fs::rename(&server, &disk).unwrap();
    symlink(&disk, &server).unwrap();
    zero_freelist(&disk.join("raft-log.db"));
    run(&[
        "salvage",
        "--in-place",
        "--state-dir",
        server.to_str().unwrap(),
    ])
    .expect_exit(0);
    let log = fs::read(disk.join("raft-log.db")).unwrap();
    assert_eq!(
        Reader::open(&log[..]).unwrap().check().unwrap().problems,
        []
    );
    assert!(fs::symlink_metadata(&server).unwrap().is_symlink());
    assert!(!disk.join("a").exists());
}

#[test]
fn corrupt_entry_that_the_snapshot_covers_is_reported() {
    let dir = server_with_log(40, 10);
    add_snapshot(&dir.path().join("node"), 30, 3);
    let log = dir.path().join("node/raft-log.db");
    let mut bytes = fs::read(&log).unwrap();
    let entry_start = [&20_u64.to_be_bytes()[..], b"\x86"].concat();
    let offset = bytes
        .windows(9)
        .position(|window| window == entry_start)
        .unwrap();
    bytes[offset + 8] = 0xc1;
    fs::write(log, bytes).unwrap();

    let report = run_line(dir.path(), "salvage node --output-dir out --format json").json();
    assert_eq!(report["entries"][0]["first_index"], 21, "{report}");
    assert_eq!(report["damage"][0]["id"], "RAFT-002", "{report}");
}
