//! The mark on salvaged state, and what the other commands make of it.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::common::state::{append, cluster, run, snapshot};
use crate::common::temp_dir;
use op_conductor_init::bolt::{BulkWriter, Reader};
use op_conductor_init::raft::{CONF_BUCKET, LOGS_BUCKET, LogType};
use serde_json::Value;

/// A cluster's state, and in `out` what was salvaged of a after `damage`.
fn salvaged(damage: impl FnOnce(&mut Vec<u8>)) -> (tempfile::TempDir, i32) {
    let dir = temp_dir();
    let state = cluster(dir.path());
    let log = state.join("a/raft-log.db");
    let mut bytes = fs::read(&log).unwrap();
    damage(&mut bytes);
    fs::write(log, bytes).unwrap();
    let out = dir.path().join("out");
    let (code, _, stderr) = run(&[
        "salvage",
        "--state-dir",
        &path(&state, "a"),
        "--output-dir",
        out.to_str().unwrap(),
    ]);
    assert_eq!(stderr, "");
    (dir, code)
}

fn path(dir: &Path, name: &str) -> String {
    dir.join(name).to_str().unwrap().to_owned()
}

/// Moves what was salvaged to where the server's state was.
fn install(dir: &tempfile::TempDir) -> PathBuf {
    let state = dir.path().join("state");
    fs::remove_dir_all(state.join("a")).unwrap();
    fs::rename(dir.path().join("out/a"), state.join("a")).unwrap();
    state
}

fn severity_of_mark(state: &Path) -> Option<String> {
    let (_, stdout, _) = run(&[
        "verify",
        "--format",
        "json",
        "--state-dir",
        state.to_str().unwrap(),
    ]);
    let report: Value = serde_json::from_str(&stdout).unwrap();
    let findings = report["findings"].as_array().unwrap();
    let mark = findings
        .iter()
        .find(|finding| finding["id"] == "NODE-018")?;
    Some(mark["severity"].as_str().unwrap().to_owned())
}

#[test]
fn state_that_may_have_lost_something_is_an_error_and_no_backup_is_made_of_it() {
    // The meta of the last transaction.
    let (dir, code) = salvaged(|log| log[4096..8192].fill(0));
    assert_eq!(code, 1);
    let state = install(&dir);
    assert_eq!(severity_of_mark(&state).as_deref(), Some("error"));
    let mode = fs::metadata(state.join("a/raft-log.db"))
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(mode & 0o7777, 0o600, "as raft-boltdb makes it");
    let backups = path(dir.path(), "backups");
    let (code, _, stderr) = run(&[
        "backup",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
        &backups,
    ]);
    assert!(code == 1 && stderr.contains("NODE-018"), "{code}: {stderr}");
}

#[test]
fn a_file_that_is_not_there_is_in_doubt_and_an_empty_one_takes_its_place() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    for (file, out) in [("raft-stable.db", "without-votes"), ("raft-log.db", "out")] {
        fs::rename(state.join("a").join(file), dir.path().join(file)).unwrap();
        let salvage = [
            "salvage",
            "--format",
            "json",
            "--state-dir",
            &path(&state, "a"),
            "--output-dir",
        ];
        let (code, stdout, stderr) = run(&[&salvage[..], &[&path(dir.path(), out)]].concat());
        assert_eq!(code, 1, "{stderr}");
        let salvaged: Value = serde_json::from_str(&stdout).unwrap();
        let doubts = salvaged["doubts"].as_array().unwrap();
        let is_it = |doubt: &Value| doubt["id"] == "SALVAGE-001" && doubt["place"]["file"] == file;
        assert!(doubts.iter().any(is_it), "{stdout}");
        fs::rename(dir.path().join(file), state.join("a").join(file)).unwrap();
    }
    let log = Reader::open(fs::File::open(path(dir.path(), "out/a/raft-log.db")).unwrap()).unwrap();
    // raft-boltdb makes both in either file.
    assert!(
        [LOGS_BUCKET, CONF_BUCKET]
            .iter()
            .all(|name| log.bucket(name).unwrap().is_some())
    );
}

/// The mark of before is not carried beside it.
#[test]
fn what_was_salvaged_is_salvaged_again() {
    let (dir, _) = salvaged(|log| log[4096..8192].fill(0));
    let state = install(&dir);
    let again = path(dir.path(), "again");
    let (code, stdout, stderr) = run(&[
        "salvage",
        "--state-dir",
        &path(&state, "a"),
        "--output-dir",
        &again,
    ]);
    assert_eq!((code, stderr.as_str()), (1, ""), "{stdout}");
    assert_eq!(
        severity_of_mark(Path::new(&again)).as_deref(),
        Some("error")
    );
}

#[test]
fn the_mark_goes_through_backup_and_restore() {
    // An older meta that has lost a byte.
    let (dir, code) = salvaged(|log| log[40] ^= 1);
    assert_eq!(code, 0);
    let state = install(&dir);
    assert_eq!(severity_of_mark(&state).as_deref(), Some("note"));
    let backups = path(dir.path(), "backups");
    let (code, _, stderr) = run(&[
        "backup",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
        &backups,
    ]);
    assert_eq!(code, 0, "{stderr}");
    let backup = fs::read_dir(&backups)
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    let restored = path(dir.path(), "restored");
    let restore = [
        "restore",
        "--force",
        "--backup-dir",
        backup.to_str().unwrap(),
        "--state-dir",
        &restored,
    ];
    let (code, _, stderr) = run(&restore);
    assert_eq!(code, 0, "{stderr}");
    assert_eq!(
        severity_of_mark(Path::new(&restored)).as_deref(),
        Some("note")
    );
}

/// Fills a database's freelist with zeros; returns what the file has then.
pub(super) fn lose_freelist(path: &Path) -> Vec<u8> {
    let mut bytes = fs::read(path).unwrap();
    let page =
        usize::try_from(Reader::open(&bytes[..]).unwrap().meta().freelist.unwrap().0).unwrap();
    bytes[page * 4096..(page + 1) * 4096].fill(0);
    fs::write(path, &bytes).unwrap();
    bytes
}

#[test]
fn in_place_the_databases_are_mended_and_the_old_ones_kept() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    let log = state.join("a/raft-log.db");
    let bytes = lose_freelist(&log);
    let verify = ["verify", "--state-dir", state.to_str().unwrap()];
    assert_eq!(run(&verify).0, 1);
    let (code, stdout, stderr) = run(&[
        "salvage",
        "--in-place",
        "--format",
        "json",
        "--state-dir",
        &path(&state, "a"),
    ]);
    assert_eq!((code, stderr.as_str()), (0, ""), "{stdout}");
    assert_eq!(
        serde_json::from_str::<Value>(&stdout).unwrap()["nothing_lost"],
        true,
        "{stdout}"
    );
    assert_eq!(run(&verify).0, 0);
    assert_eq!(severity_of_mark(&state), None);
    let kept = fs::read_dir(&state).unwrap().flatten().map(|it| it.path());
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
    assert_eq!(fs::read(kept.join("a/raft-log.db")).unwrap(), bytes);
}

#[test]
fn the_log_of_the_older_meta_is_compared_with_the_last_and_the_vote_stays() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    append(&state.join("a/raft-log.db"), 4, 4, LogType::Noop, None);
    let out = path(dir.path(), "out");
    let older = [
        "salvage",
        "--meta",
        "older",
        "--format",
        "json",
        "--state-dir",
        &path(&state, "a"),
        "--output-dir",
        &out,
    ];
    let (code, stdout, stderr) = run(&older);
    assert_eq!((code, stderr.as_str()), (1, ""));
    let answer: Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!(
        (&answer["entries"][0]["last_index"], &answer["vote"]["term"]),
        (&3.into(), &1004.into())
    );
    let message = answer["doubts"][0]["message"].as_str().unwrap();
    let numbers: Vec<&str> = message.matches(char::is_numeric).collect();
    assert_eq!(
        numbers,
        ["1", "3", "4", "1", "4", "4"],
        "first index, last index and term of both logs: {message}"
    );
}

#[test]
fn what_was_salvaged_in_doubt_stays_in_doubt() {
    let (dir, _) = salvaged(|log| log[4096..8192].fill(0));
    let (code, stdout, _) = run(&[
        "salvage",
        "--state-dir",
        &path(dir.path(), "out/a"),
        "--in-place",
    ]);
    assert!(code == 1 && stdout.contains("SALVAGE-011"), "{stdout}");
}

/// Salvages a server whose snapshot lacks `file`; returns the file before and after, and the exit code.
fn without(file: &str, log: impl FnOnce(&Path)) -> (Vec<u8>, Option<Vec<u8>>, i32) {
    let dir = temp_dir();
    let node = cluster(dir.path()).join("a");
    snapshot(&node, 2, 1);
    log(&node.join("raft-log.db"));
    let path = format!("snapshots/1-2-1/{file}");
    let before = fs::read(node.join(&path)).unwrap();
    fs::write(node.join(&path), "").unwrap();
    let in_place = run(&[
        "salvage",
        "--state-dir",
        node.to_str().unwrap(),
        "--in-place",
    ]);
    assert!(
        in_place.0 == 1 && in_place.1.contains("SALVAGE-014"),
        "{}",
        in_place.1
    );
    let out = self::path(dir.path(), "out");
    let (code, stdout, _) = run(&[
        "salvage",
        "--state-dir",
        node.to_str().unwrap(),
        "--output-dir",
        &out,
    ]);
    assert!(
        stdout.contains(if code == 0 {
            "SALVAGE-015"
        } else {
            "SALVAGE-014"
        }),
        "{stdout}"
    );
    (
        before,
        fs::read(dir.path().join("out/a").join(path)).ok(),
        code,
    )
}

#[test]
fn a_lost_file_of_a_snapshot_is_made_anew_if_the_log_proves_it() {
    for file in ["meta.json", "state.bin"] {
        let (before, after, code) = without(file, |_| ());
        assert_eq!((code, after.as_deref()), (0, Some(&before[..])), "{file}");
        // A log without these entries.
        let (_, after, code) = without(file, |log| {
            let mut writer = BulkWriter::new(fs::File::create(log).unwrap(), 4096).unwrap();
            [&b"logs"[..], b"conf"]
                .into_iter()
                .for_each(|name| writer.bucket(name, 0).unwrap().finish().unwrap());
            writer.finish().unwrap();
        });
        assert_eq!((code, after), (1, Some(Vec::new())), "{file}");
    }
}
