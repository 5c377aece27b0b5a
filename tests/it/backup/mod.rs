//! Backups, as an operator makes, lists, verifies and prunes them.

mod prune;
mod result_word;
mod selection;

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::common::Watching;
use crate::common::state::{append, cluster, put, run, run_in, snapshot, tree};
use crate::common::temp_dir;
use op_conductor_init::backup::{Error, Form, Movement, NoBackup};
use op_conductor_init::bolt::Reader;
use op_conductor_init::raft::{CONF_BUCKET, Index, LogType};
use op_conductor_init::state::{StateDir, lock};
use serde_json::Value;
use tempfile::TempDir;

/// A cluster of three, with a snapshot each, and a directory for backups.
fn place() -> (TempDir, PathBuf, PathBuf) {
    let dir = temp_dir();
    let state = cluster(dir.path());
    for id in ["a", "b", "c"] {
        snapshot(&state.join(id), 2, 1);
    }
    let backups = dir.path().join("backups");
    (dir, state, backups)
}

fn backup(state: &Path, backups: &Path, more: &[&str]) -> Value {
    let flags = [
        "backup",
        "--format",
        "json",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
    ];
    let (code, stdout, stderr) = run(&[&flags[..], &[backups.to_str().unwrap()], more].concat());
    assert_eq!(code, 0, "{stdout}{stderr}");
    serde_json::from_str(&stdout).unwrap()
}

fn path(made: &Value) -> PathBuf {
    PathBuf::from(made["backup"].as_str().unwrap())
}

/// Returns whether `stderr` has the hint of this kind of error.
fn has_hint_of(stderr: &str, error: &Error) -> bool {
    stderr.contains(error.hint().unwrap())
}

/// Ids of what `backups verify` finds, and its exit code.
fn verify(backup: &Path) -> (i32, Vec<String>) {
    let (code, stdout, stderr) = run(&[
        "backups",
        "verify",
        backup.to_str().unwrap(),
        "--format",
        "json",
    ]);
    let found: Value =
        serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{error}: {stdout}{stderr}"));
    let ids = found["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|it| it["severity"] != "note");
    (
        code,
        ids.map(|it| it["id"].as_str().unwrap().to_owned())
            .collect(),
    )
}

#[test]
fn a_stopped_cluster_is_copied_byte_for_byte_and_sha256sum_agrees() {
    let (_dir, state, backups) = place();
    let before = tree(&state);
    let made = backup(&state, &backups, &[]);
    assert_eq!(tree(&state), before, "the source is never changed");
    let directory = path(&made);
    for (name, bytes) in &before {
        if name.ends_with('/') {
            assert!(directory.join(name).is_dir(), "{name}");
        } else {
            assert!(fs::read(directory.join(name)).unwrap() == *bytes, "{name}");
        }
    }
    let mut sums = Command::new("sha256sum");
    let sums = sums
        .args(["--strict", "--quiet", "-c", "SHA256SUMS"])
        .current_dir(&directory)
        .output()
        .unwrap();
    assert!(sums.status.success(), "{sums:?}");
    let of_a = &made["manifest"]["nodes"][0];
    assert_eq!(
        (&of_a["id"], &of_a["running"]),
        (&"a".into(), &false.into())
    );
    let (_, info, _) = run(&[
        "info",
        "--format",
        "json",
        "--state-dir",
        state.join("a").to_str().unwrap(),
    ]);
    let info: Value = serde_json::from_str(&info).unwrap();
    for key in [
        "current_term",
        "vote",
        "first_index",
        "last_index",
        "last_term",
        "entry_count",
        "snapshots",
    ] {
        assert_eq!(
            of_a["info"][key], info["nodes"][0][key],
            "{key} is what info says"
        );
    }
    assert_eq!(verify(&directory).0, 0);
}

#[test]
fn an_archive_holds_the_same_and_verifies() {
    let (_dir, state, backups) = place();
    let directory = path(&backup(&state, &backups, &[]));
    let archive = path(&backup(&state, &backups, &["--archive"]));
    assert!(archive.to_str().unwrap().ends_with(".tar.zst"));
    assert_eq!(verify(&archive), verify(&directory));
    let names: Vec<_> = fs::read_dir(&backups)
        .unwrap()
        .map(|entry| entry.unwrap().file_name())
        .collect();
    assert_eq!(names.len(), 2, "nothing else is left: {names:?}");
    // The flag of a frame with a checksum. (RFC 8878, 3.1.1.1.1)
    assert_eq!(
        fs::read(&archive).unwrap()[4] & 4,
        4,
        "zstd finds damage by itself"
    );
}

/// For who unpacks it by other means.
#[test]
fn an_archive_has_the_modes_and_owners_of_the_files() {
    let (_dir, state, backups) = place();
    let log = state.join("a/raft-log.db");
    fs::set_permissions(&log, Permissions::from_mode(0o640)).unwrap();
    fs::set_permissions(state.join("a"), Permissions::from_mode(0o750)).unwrap();
    let made = backup(&state, &backups, &[]);
    let mode = |name: &str| {
        fs::metadata(path(&made).join(name))
            .unwrap()
            .permissions()
            .mode()
            & 0o7777
    };
    assert_eq!((mode("a"), mode("a/raft-log.db")), (0o750, 0o640));
    // Only root may.
    let _ = chown(&log, Some(5), Some(7));
    let owner = fs::metadata(&log).unwrap();
    let made = backup(&state, &backups, &["--archive"]);
    let archive = fs::File::open(path(&made)).unwrap();
    let mut archive = tar::Archive::new(zstd::Decoder::new(archive).unwrap());
    let created: jiff::Timestamp = made["manifest"]["created"]
        .as_str()
        .unwrap()
        .parse()
        .unwrap();
    let mut headers = BTreeMap::new();
    for entry in archive.entries().unwrap().map(Result::unwrap) {
        let header = entry.header();
        assert_eq!(
            header.mtime().unwrap(),
            u64::try_from(created.as_second()).unwrap()
        );
        let path: PathBuf = entry.path().unwrap().components().skip(1).collect();
        headers.insert(
            path,
            (
                header.mode().unwrap(),
                header.uid().unwrap(),
                header.gid().unwrap(),
            ),
        );
    }
    assert_eq!(
        headers[Path::new("a/raft-log.db")],
        (0o640, owner.uid().into(), owner.gid().into())
    );
    let owner = fs::metadata(state.join("a")).unwrap();
    assert_eq!(
        headers[Path::new("a")],
        (0o750, owner.uid().into(), owner.gid().into())
    );
    assert!(
        headers.contains_key(Path::new("b/snapshots/1-2-1")),
        "{headers:?}"
    );
    assert_eq!(
        [headers[Path::new("")], headers[Path::new("manifest.json")]],
        [(0o700, 0, 0), (0o600, 0, 0)]
    );
}

#[test]
fn the_list_of_hashes_may_be_in_another_order() {
    let (_dir, state, backups) = place();
    let sums = path(&backup(&state, &backups, &[])).join("SHA256SUMS");
    let mut lines: Vec<String> = fs::read_to_string(&sums)
        .unwrap()
        .lines()
        .map(|line| format!("{line}\n"))
        .collect();
    lines.reverse();
    fs::write(&sums, lines.concat()).unwrap();
    assert_eq!(verify(sums.parent().unwrap()), (0, vec![]));
}

#[test]
fn a_single_server_is_backed_up_under_its_name() {
    let (_dir, state, backups) = place();
    let directory = path(&backup(&state.join("b"), &backups, &[]));
    assert!(directory.join("b/raft-log.db").is_file());
    assert!(
        directory.join("cluster.json").is_file(),
        "the description beside the directory belongs to it"
    );
    assert!(!directory.join("a").exists());
    let layout = |made: &Value| made["manifest"]["layout"].clone();
    assert_eq!(
        [&state, &state.join("b")].map(|it| layout(&backup(it, &backups, &[]))),
        ["nodes", "node"]
    );
    let here = path(&{
        let (code, stdout, stderr) = run_in(
            &state.join("b"),
            &[
                "backup",
                "--state-dir",
                ".",
                "--backup-dir",
                backups.to_str().unwrap(),
                "--format",
                "json",
            ],
        );
        assert_eq!(code, 0, "{stderr}");
        serde_json::from_str::<Value>(&stdout).unwrap()
    });
    assert!(
        here.join("b/raft-log.db").is_file(),
        "its name is known from within too"
    );
}

#[test]
fn a_backup_in_the_same_second_has_another_name() {
    let (_dir, state, backups) = place();
    let mut names: Vec<PathBuf> = (0..4)
        .map(|_| path(&backup(&state, &backups, &[])))
        .collect();
    names.dedup();
    assert_eq!(names.len(), 4);
    assert!(
        names
            .iter()
            .any(|name| name.to_str().unwrap().ends_with("-2")),
        "{names:?}"
    );
}

/// Cron starts all machines in the same second, and their backups are collected in one directory.
#[test]
fn the_backup_of_a_single_server_is_named_after_it() {
    let (_dir, state, backups) = place();
    for id in ["a", "b"] {
        let name = path(&backup(&state.join(id), &backups, &["--archive"]));
        assert!(
            name.to_str().unwrap().ends_with(&format!("-{id}.tar.zst")),
            "{name:?}"
        );
    }
    // Also by the storage directory, which has no other on its machine.
    ["b", "c"]
        .iter()
        .for_each(|id| fs::remove_dir_all(state.join(id)).unwrap());
    let name = path(&backup(&state, &backups, &[]));
    assert!(name.to_str().unwrap().ends_with("-a"), "{name:?}");
}

#[test]
fn a_backup_within_the_state_is_refused_by_whatever_way() {
    let (dir, state, _) = place();
    let link = dir.path().join("link");
    symlink(&state, &link).unwrap();
    let before = tree(&state);
    for (source, target) in [
        (state.clone(), state.join("backups")),
        (state.join("a"), state.join("a/x/y")),
        (state.clone(), link.join("backups")),
        (link.clone(), state.join("backups")),
        (state.clone(), state.clone()),
        (state.clone(), link.join("a/../backups")),
    ] {
        let flags = [
            "backup",
            "--state-dir",
            source.to_str().unwrap(),
            "--backup-dir",
            target.to_str().unwrap(),
        ];
        let (code, _, stderr) = run(&flags);
        assert_eq!(code, 1, "{target:?}: {stderr}");
        assert!(
            has_hint_of(
                &stderr,
                &Error::Inside {
                    backup_dir: target,
                    state_dir: source
                }
            ),
            "{stderr}"
        );
    }
    assert_eq!(tree(&state), before);
}

#[test]
fn damaged_state_is_no_backup_and_nothing_is_left_behind() {
    let damages: [fn(&Path); 2] = [
        |file| fs::write(file, vec![7; 40_000]).unwrap(),
        |file| fs::remove_file(file).unwrap(),
    ];
    for damage in damages {
        let (_dir, state, backups) = place();
        damage(&state.join("b/raft-log.db"));
        let flags = [
            "backup",
            "--state-dir",
            state.to_str().unwrap(),
            "--backup-dir",
            backups.to_str().unwrap(),
        ];
        let (code, _, stderr) = run(&flags);
        assert_eq!(code, 1, "{stderr}");
        assert!(
            has_hint_of(
                &stderr,
                &Error::NotSound {
                    findings: Vec::new()
                }
            ) && stderr.contains("raft-log.db"),
            "{stderr}"
        );
        assert!(
            !backups.exists(),
            "not even the directory, which wasn't there before"
        );
    }
}

#[test]
fn a_replacement_that_is_half_done_is_no_state_to_back_up() {
    let (_dir, state, backups) = place();
    let stage = state.join(".op-conductor-init-dead");
    fs::create_dir(&stage).unwrap();
    let journal = r#"{"version":1,"replaced":".replaced-1","entries":[{"name":"a","new":{"inode":1,"file_count":1,"total_len":0,"written_ns":null},"old":null}]}"#;
    fs::write(stage.join("journal.json"), journal).unwrap();
    for source in [&state, &state.join("a")] {
        let flags = [
            "backup",
            "--state-dir",
            source.to_str().unwrap(),
            "--backup-dir",
            backups.to_str().unwrap(),
        ];
        let (code, _, stderr) = run(&flags);
        assert_eq!(code, 1, "{stderr}");
        assert!(stderr.contains(".op-conductor-init-dead"), "{stderr}");
        assert!(
            has_hint_of(
                &stderr,
                &Error::Pending {
                    stage: stage.clone()
                }
            ),
            "{stderr}"
        );
    }
    assert!(!backups.exists());
}

#[test]
fn a_target_that_cannot_be_written_is_an_error_of_the_system() {
    let (_dir, state, _) = place();
    let flags = [
        "backup",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
    ];
    let (code, _, stderr) = run(&[&flags[..], &["/proc/backups"]].concat());
    assert_eq!(code, 2, "{stderr}");
}

#[test]
fn each_damage_of_a_backup_has_its_finding() {
    type Damage = fn(&Path);
    let flip = |path: &Path, at: usize| {
        let mut bytes = fs::read(path).unwrap();
        bytes[at] ^= 1;
        fs::set_permissions(path, Permissions::from_mode(0o600)).unwrap();
        fs::write(path, bytes).unwrap();
    };
    let cases: [(&str, Damage); 9] = [
        ("BACKUP-001", |directory| {
            fs::remove_file(directory.join("b/raft-stable.db")).unwrap()
        }),
        ("BACKUP-002", |directory| {
            fs::write(directory.join("cluster.json"), "{}").unwrap()
        }),
        ("BACKUP-003", |directory| {
            fs::write(directory.join("a/more"), "").unwrap()
        }),
        ("BACKUP-004", |directory| {
            let text = fs::read_to_string(directory.join("manifest.json")).unwrap();
            fs::write(
                directory.join("manifest.json"),
                text.replacen("0600", "0644", 1),
            )
            .unwrap();
        }),
        ("BACKUP-004", |directory| {
            fs::remove_file(directory.join("SHA256SUMS")).unwrap()
        }),
        ("BACKUP-005", |directory| {
            let text = fs::read_to_string(directory.join("manifest.json")).unwrap();
            let changed = text.replacen("\"current_term\": ", "\"current_term\": 1", 1);
            fs::write(directory.join("manifest.json"), &changed).unwrap();
        }),
        ("BACKUP-002", |_| {}),
        ("BACKUP-002", |_| {}),
        // The Go tool's own file, in a backup that isn't its own.
        ("BACKUP-003", |directory| {
            fs::write(directory.join("backup-metadata.txt"), "").unwrap()
        }),
    ];
    for (number, (id, damage)) in cases.iter().enumerate() {
        let (_dir, state, backups) = place();
        let directory = path(&backup(&state, &backups, &[]));
        damage(&directory);
        match number {
            6 => flip(&directory.join("c/raft-log.db"), 5000),
            7 => flip(&directory.join("a/snapshots/1-2-1/state.bin"), 600),
            _ => {}
        }
        let (code, ids) = verify(&directory);
        assert!(ids.contains(&(*id).to_owned()), "{id}: {ids:?}");
        let only_a_warning = *id == "BACKUP-003" || number == 4;
        assert_eq!(code, i32::from(!only_a_warning), "{id}");
    }
}

/// It has no hashes, and its own file is none too many.
#[test]
fn a_backup_of_the_go_tool_is_verified_with_a_warning() {
    let (_dir, state, backups) = place();
    let old = backups.join("raft-backup-20250101-000000");
    for id in ["a", "b", "c"] {
        fs::create_dir_all(old.join(id)).unwrap();
        for name in ["raft-log.db", "raft-stable.db"] {
            fs::copy(state.join(id).join(name), old.join(id).join(name)).unwrap();
        }
    }
    fs::write(old.join("backup-metadata.txt"), "Source directory: /data\n").unwrap();
    assert_eq!(verify(&old), (0, vec!["BACKUP-006".to_owned()]));
}

#[test]
fn a_pipe_in_a_backup_is_refused_at_once() {
    let (_dir, state, backups) = place();
    let directory = path(&backup(&state, &backups, &[]));
    assert!(
        Command::new("mkfifo")
            .arg(directory.join("a/pipe"))
            .status()
            .unwrap()
            .success()
    );
    let (code, _, stderr) = run(&["backups", "verify", directory.to_str().unwrap()]);
    let expected = Error::Unusual {
        path: directory.join("a/pipe"),
    };
    assert!(
        code == 2 && stderr.contains(&expected.to_string()),
        "{code}: {stderr}"
    );
}

#[test]
fn a_damaged_archive_is_refused_wherever_the_damage_is() {
    let (_dir, state, backups) = place();
    let archive = path(&backup(&state, &backups, &["--archive"]));
    let bytes = fs::read(&archive).unwrap();
    let whole = zstd::decode_all(bytes.as_slice()).unwrap();
    let (mut refused, mut tried) = (0, 0);
    for at in (0..bytes.len()).step_by(bytes.len() / 23) {
        let mut damaged = bytes.clone();
        damaged[at] ^= 4;
        // A few bits of a compressed stream mean nothing.
        let is_damage = !zstd::decode_all(damaged.as_slice()).is_ok_and(|content| content == whole);
        fs::write(&archive, damaged).unwrap();
        let (code, stdout, stderr) = run(&["backups", "verify", archive.to_str().unwrap()]);
        assert_eq!(code, i32::from(is_damage), "byte {at}: {stdout}{stderr}");
        (refused, tried) = (refused + code, tried + 1);
    }
    assert!(
        refused * 10 > tried * 8,
        "{refused} of {tried} were refused"
    );
    fs::write(&archive, &bytes[..bytes.len() - 3]).unwrap();
    let (code, _, stderr) = run(&["backups", "verify", archive.to_str().unwrap()]);
    let expected = Error::Archive {
        path: archive,
        source: std::io::ErrorKind::UnexpectedEof.into(),
    };
    assert!(
        code == 1 && has_hint_of(&stderr, &expected),
        "cut off: {code}, {stderr}"
    );
}

#[test]
fn prune_keeps_the_newest_and_never_removes_the_last_that_verifies() {
    let (_dir, state, backups) = place();
    let made: Vec<PathBuf> = (0..5)
        .map(|_| path(&backup(&state, &backups, &[])))
        .collect();
    fs::create_dir(backups.join("raft-backup-20200101-000000")).unwrap();
    let prune = |more: &[&str]| {
        let flags = [
            "backups",
            "prune",
            backups.to_str().unwrap(),
            "--format",
            "json",
        ];
        let (code, stdout, stderr) = run(&[&flags[..], more].concat());
        assert_eq!(code, 0, "{stderr}");
        serde_json::from_str::<Value>(&stdout).unwrap()["pruned"].clone()
    };
    let there = |made: &[PathBuf]| made.iter().map(|path| path.exists()).collect::<Vec<_>>();
    assert_eq!(
        prune(&["--keep", "3", "--dry-run"])["removed"]
            .as_array()
            .unwrap()
            .len(),
        2
    );
    assert_eq!(there(&made), [true; 5], "a dry run removes nothing");
    prune(&["--keep", "4"]);
    assert_eq!(there(&made), [false, true, true, true, true]);
    for directory in &made[3..] {
        fs::remove_file(directory.join("a/raft-log.db")).unwrap();
    }
    let pruned = prune(&["--keep", "1"]);
    assert_eq!(
        there(&made),
        [false, false, true, false, true],
        "{pruned:#}"
    );
    assert_eq!(
        pruned["last_sound"][0],
        made[2].file_name().unwrap().to_str().unwrap()
    );
    assert_eq!(
        pruned["left"][0], "raft-backup-20200101-000000",
        "what has no manifest is left alone"
    );
}

#[test]
fn list_tells_what_each_backup_has() {
    let (_dir, state, backups) = place();
    let directory = path(&backup(&state, &backups, &[]));
    backup(&state.join("c"), &backups, &["--archive"]);
    let (code, stdout, stderr) = run(&["backups", "list", backups.to_str().unwrap()]);
    assert_eq!(code, 0, "{stderr}");
    assert!(
        stdout.contains(directory.file_name().unwrap().to_str().unwrap()),
        "{stdout}"
    );
    let rows = stdout
        .lines()
        .filter(|line| line.starts_with("raft-backup-"));
    let server_counts: Vec<&str> = rows
        .map(|row| row.split_whitespace().nth(2).unwrap())
        .collect();
    assert_eq!(server_counts, ["3/3", "1/3"], "{stdout}");
    let (code, _, stderr) = run(&["backups", "verify", backups.to_str().unwrap()]);
    assert_eq!(code, 1, "the directory above is no backup");
    assert!(
        has_hint_of(
            &stderr,
            &Error::Parent {
                path: backups,
                names: Vec::new()
            }
        ),
        "{stderr}"
    );
}

#[test]
fn what_cannot_be_read_is_listed_by_the_time_in_its_name_and_with_the_reason() {
    let (_dir, state, backups) = place();
    let names = [&state, &state.join("a")].map(|it| path(&backup(it, &backups, &["--archive"])));
    let [first, last] = ["20200101", "20990101"]
        .map(|day| backups.join(format!("raft-backup-{day}-000000.tar.zst")));
    fs::write(&first, b"\x28\xb5\x2f\xfdxxxxxxxxxxxxxxxx").unwrap();
    fs::create_dir(last.with_extension("")).unwrap();
    let (_, stdout, _) = run(&[
        "backups",
        "list",
        backups.to_str().unwrap(),
        "--format",
        "json",
    ]);
    let listed: Value = serde_json::from_str(&stdout).unwrap();
    let each = |key: &str| {
        listed["backups"]
            .as_array()
            .unwrap()
            .iter()
            .map(|it| it[key].clone())
            .collect::<Vec<_>>()
    };
    let expected = [&first, &names[0], &names[1], &last.with_extension("")];
    assert_eq!(
        each("name"),
        expected.map(|path| path.file_name().unwrap().to_str().unwrap())
    );
    assert_eq!(each("archive"), [true, true, true, false]);
    let problems: Vec<Option<String>> = each("problem")
        .into_iter()
        .map(|it| serde_json::from_value(it).unwrap())
        .collect();
    let corrupt = Error::Archive {
        path: first.clone(),
        source: std::io::ErrorKind::InvalidData.into(),
    };
    assert!(
        problems[0]
            .as_ref()
            .unwrap()
            .contains(&format!("{corrupt}: ")),
        "{problems:?}"
    );
    assert!(
        problems[3]
            .as_ref()
            .unwrap()
            .contains(&NoBackup::NoManifest.to_string()),
        "{problems:?}"
    );
    assert_eq!(problems[1..3], [None, None]);
}

#[test]
fn a_node_that_makes_snapshots_and_removes_old_ones_is_copied_with_one_that_fits() {
    let (dir, state, backups) = place();
    let (node, scratch) = (state.join("a"), dir.path().join("scratch"));
    let _held = lock(&[StateDir::new(&node)], Duration::ZERO).unwrap();
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut last = "1-2-1".to_owned();
            for turn in 0_u64.. {
                // As raft does: made under another name, renamed, and then the one before goes.
                let (index, name) = (1 + turn % 2, format!("1-{}-1", 1 + turn % 2));
                snapshot(&scratch, index, 1);
                if last != name {
                    fs::rename(
                        scratch.join("snapshots").join(&name),
                        node.join("snapshots").join(&name),
                    )
                    .unwrap();
                    fs::remove_dir_all(node.join("snapshots").join(&last)).unwrap();
                    last = name;
                }
                if done.load(Ordering::Relaxed) {
                    break;
                }
                std::thread::sleep(Duration::from_millis(turn % 7));
            }
        });
        let made: Vec<PathBuf> = (0..12)
            .map(|_| path(&backup(&node, &backups, &[])))
            .collect();
        done.store(true, Ordering::Relaxed);
        for directory in made {
            assert_eq!(verify(&directory), (0, vec![]));
            assert!(
                (1..=2).contains(&fs::read_dir(directory.join("a/snapshots")).unwrap().count())
            );
        }
    });
}

#[test]
fn a_snapshot_behind_the_logs_end_is_waited_for_and_then_an_error() {
    let (_dir, state, backups) = place();
    let _held = lock(&[StateDir::new(state.join("a"))], Duration::ZERO).unwrap();
    snapshot(&state.join("a"), 9, 4);
    let flags = [
        "backup",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
        backups.to_str().unwrap(),
    ];
    let (code, _, stderr) = run(&flags);
    assert_eq!(code, 2, "{stderr}");
    let expected = Error::Moving {
        path: state.join("a"),
        attempts: 10,
        last: Movement::Snapshot { index: Index(9) },
    };
    assert!(
        stderr.contains(&expected.to_string()) && has_hint_of(&stderr, &expected),
        "{stderr}"
    );
    assert!(!backups.exists());
}

/// As a server is that was sent a snapshot: it keeps the entries from before, and misses some that the snapshot has.
#[test]
fn a_busy_log_with_a_gap_below_its_snapshot_is_copied_by_its_entries() {
    let (_dir, state, backups) = place();
    let node = state.join("a");
    snapshot(&node, 9, 4);
    let next = AtomicU64::new(10);
    let go_on = |_| {
        append(
            &node.join("raft-log.db"),
            next.fetch_add(1, Ordering::Relaxed),
            4,
            LogType::Noop,
            None,
        );
    };
    go_on(0);
    put(&node.join("raft-log.db"), CONF_BUCKET, b"key", b"value");
    let _held = lock(&[StateDir::new(&node)], Duration::ZERO).unwrap();
    let (form, timeout) = (Form::Directory, Duration::ZERO);
    let made = op_conductor_init::backup::backup(&node, &backups, form, timeout, &Watching(go_on))
        .unwrap();
    assert_eq!(
        made.manifest.nodes[0].rewritten,
        ["raft-log.db"],
        "no copy of all its pages was possible"
    );
    let copy = Reader::open(fs::File::open(made.path.join("a/raft-log.db")).unwrap()).unwrap();
    let other = copy
        .bucket(CONF_BUCKET)
        .unwrap()
        .unwrap()
        .get(b"key")
        .unwrap();
    assert_eq!(
        other.as_deref(),
        Some(&b"value"[..]),
        "what else the store has is copied too"
    );
    assert_eq!(verify(&made.path).0, 0);
}

/// As one is that op-conductor has just made: the other database comes later.
#[test]
fn a_running_node_is_copied_again_while_raft_could_not_start_from_the_copy() {
    for missing in ["raft-log.db", "raft-stable.db"] {
        let (dir, state, backups) = place();
        let (node, later, steps) = (state.join("a"), dir.path().join(missing), AtomicU64::new(0));
        let _held = lock(&[StateDir::new(&node)], Duration::ZERO).unwrap();
        fs::rename(node.join(missing), &later).unwrap();
        let take = |progress| {
            op_conductor_init::backup::backup(
                &node,
                &backups,
                Form::Directory,
                Duration::ZERO,
                progress,
            )
        };
        if missing == "raft-stable.db" {
            let refused = take(&()).unwrap_err();
            assert!(matches!(refused, Error::NotSound { .. }), "{refused}");
        }
        // The description was copied, the first database too, and now a snapshot is.
        let come = |_| {
            if steps.fetch_add(1, Ordering::Relaxed) == 2 {
                fs::rename(&later, node.join(missing)).unwrap();
            }
        };
        assert_eq!(
            verify(&take(&Watching(come)).unwrap().path).0,
            0,
            "{missing}"
        );
    }
}

#[test]
fn a_snapshot_that_is_replaced_while_it_is_copied_gives_way_to_the_new_one() {
    let (_dir, state, backups) = place();
    let (node, steps) = (state.join("a"), AtomicU64::new(0));
    let _held = lock(&[StateDir::new(&node)], Duration::ZERO).unwrap();
    // The description was copied, both databases too, and the first file of the snapshot.
    let replace = |_| {
        if steps.fetch_add(1, Ordering::Relaxed) == 3 {
            snapshot(&node, 1, 1);
            fs::remove_dir_all(node.join("snapshots/1-2-1")).unwrap();
        }
    };
    let (form, progress) = (Form::Directory, Watching(replace));
    let made = op_conductor_init::backup::backup(&node, &backups, form, Duration::ZERO, &progress)
        .unwrap();
    assert_eq!(verify(&made.path).0, 0);
    assert!(made.path.join("a/snapshots/1-1-1/state.bin").is_file());
}

#[test]
fn a_node_that_holds_its_locks_is_copied_without_them() {
    let (_dir, state, backups) = place();
    let _held = lock(&[StateDir::new(state.join("b"))], Duration::ZERO).unwrap();
    // None has made one yet.
    ["a", "b", "c"]
        .iter()
        .for_each(|id| fs::remove_dir_all(state.join(id).join("snapshots/1-2-1")).unwrap());
    let made = backup(&state, &backups, &["--lock-timeout", "0s"]);
    let running: Vec<bool> = made["manifest"]["nodes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|node| node["running"].as_bool().unwrap())
        .collect();
    assert_eq!(running, [false, true, false]);
    assert_eq!(verify(&path(&made)).0, 0);
}

#[test]
fn the_mark_of_salvaged_state_is_copied_from_a_running_node_too() {
    let (_dir, state, backups) = place();
    let mark = r#"{"format_version":1,"nothing_lost":true,"doubts":[]}"#;
    fs::write(state.join("b/salvage.json"), mark).unwrap();
    let _held = lock(&[StateDir::new(state.join("b"))], Duration::ZERO).unwrap();
    let made = backup(&state, &backups, &[]);
    assert_eq!(made["manifest"]["nodes"][1]["running"], true);
    assert_eq!(
        fs::read_to_string(path(&made).join("b/salvage.json")).unwrap(),
        mark
    );
    assert_eq!(verify(&path(&made)).0, 0);
}

#[test]
fn a_backup_that_would_not_fit_is_not_begun() {
    let (_dir, state, backups) = place();
    // 8 TiB, of which the disk has none.
    let long = state.join("a/snapshots/1-2-1/state.bin");
    fs::File::options()
        .write(true)
        .open(&long)
        .unwrap()
        .set_len(8 << 40)
        .unwrap();
    let flags = [
        "backup",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
        backups.to_str().unwrap(),
    ];
    let (code, _, stderr) = run(&flags);
    assert!(
        code == 2 && stderr.contains("backups prune"),
        "{code}: {stderr}"
    );
    assert!(!backups.exists());
    // An archive is packed beside the copy that it is made of.
    let disk = rustix::fs::statvfs(&state).unwrap();
    let long = fs::File::options().write(true).open(long).unwrap();
    long.set_len(disk.f_bavail * disk.f_frsize / 4 * 3).unwrap();
    let (code, _, stderr) = run(&[&flags[..], &["--archive"]].concat());
    assert!(
        code == 2 && stderr.contains("backups prune"),
        "{code}: {stderr}"
    );
}

/// As a disk image's tool leaves it. bbolt opens it, and cuts it off at its next write.
#[test]
fn a_sparse_database_is_copied_as_far_as_it_is_used() {
    let (_dir, state, backups) = place();
    let log = state.join("a/raft-log.db");
    let before = fs::read(&log).unwrap();
    fs::File::options()
        .write(true)
        .open(&log)
        .unwrap()
        .set_len(8 << 40)
        .unwrap();
    for running in [false, true] {
        let held =
            running.then(|| lock(&[StateDir::new(state.join("a"))], Duration::ZERO).unwrap());
        let made = backup(&state, &backups, &[]);
        assert_eq!(made["manifest"]["nodes"][0]["running"], running);
        let copy = fs::read(path(&made).join("a/raft-log.db")).unwrap();
        assert!(
            !copy.is_empty() && before.starts_with(&copy),
            "{} bytes",
            copy.len()
        );
        assert_eq!(verify(&path(&made)).0, 0);
        drop(held);
    }
}

#[test]
fn the_mark_of_salvaged_state_is_in_a_backup_and_not_left_out() {
    let (_dir, state, backups) = place();
    fs::write(
        state.join("b/salvage.json"),
        r#"{"format_version":1,"nothing_lost":true,"doubts":[]}"#,
    )
    .unwrap();
    fs::write(state.join("b/jwt.hex"), "secret").unwrap();
    let flags = [
        "backup",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
        backups.to_str().unwrap(),
    ];
    let (code, stdout, stderr) = run(&flags);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(
        stderr.contains("jwt.hex") && !stderr.contains("salvage.json"),
        "{stdout}{stderr}"
    );
}

#[test]
fn a_pipe_beside_a_snapshot_is_refused_at_once() {
    let (_dir, state, backups) = place();
    assert!(
        Command::new("mkfifo")
            .arg(state.join("a/snapshots/1-2-1/pipe"))
            .status()
            .unwrap()
            .success()
    );
    let flags = [
        "backup",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
        backups.to_str().unwrap(),
    ];
    let (code, _, stderr) = run(&flags);
    let expected = Error::Unusual {
        path: state.join("a/snapshots/1-2-1/pipe"),
    };
    assert!(
        code == 2 && stderr.contains(&expected.to_string()),
        "{stderr}"
    );
}

#[test]
fn a_backup_that_has_lost_all_databases_is_damaged_like_any_other() {
    let (_dir, state, backups) = place();
    let directory = path(&backup(&state.join("b"), &backups, &[]));
    for name in ["b/raft-log.db", "b/raft-stable.db"] {
        fs::remove_file(directory.join(name)).unwrap();
    }
    fs::remove_dir_all(directory.join("b/snapshots")).unwrap();
    assert_eq!(verify(&directory), (1, vec!["BACKUP-001".to_owned(); 4]));
}

/// As a node is whose snapshot was just made.
#[test]
fn a_snapshot_of_the_whole_log_belongs_to_a_running_node() {
    let (_dir, state, backups) = place();
    let info = &backup(&state, &backups, &[])["manifest"]["nodes"][0]["info"];
    snapshot(
        &state.join("a"),
        info["last_index"].as_u64().unwrap(),
        info["last_term"].as_u64().unwrap(),
    );
    let _held = lock(&[StateDir::new(state.join("a"))], Duration::ZERO).unwrap();
    let made = backup(&state.join("a"), &backups, &[]);
    assert_eq!(made["manifest"]["nodes"][0]["running"], true);
    assert_eq!(verify(&path(&made)).0, 0);
}

#[test]
fn what_is_not_copied_is_named() {
    let (_dir, state, backups) = place();
    fs::write(state.join("b/notes"), "").unwrap();
    fs::rename(state.join("cluster.json"), state.join(".description")).unwrap();
    symlink(".description", state.join("cluster.json")).unwrap();
    let expected = ["cluster.json", "b/notes"].map(|name| state.join(name));
    assert_eq!(
        backup(&state, &backups, &[])["left_out"],
        serde_json::json!(expected)
    );
}

/// A link that leads to itself can't be opened, and is no missing file.
#[test]
fn what_cannot_be_opened_is_neither_left_out_nor_waited_for() {
    for is_running in [false, true] {
        for file in ["raft-log.db", "snapshots/1-2-1/state.bin"] {
            let (_dir, state, backups) = place();
            let node = state.join("a");
            let path = node.join(file);
            let _held = is_running.then(|| lock(&[StateDir::new(node)], Duration::ZERO).unwrap());
            fs::remove_file(&path).unwrap();
            symlink(path.file_name().unwrap(), &path).unwrap();
            let (state, backups) = (state.to_str().unwrap(), backups.to_str().unwrap());
            let (code, _, stderr) = run(&["backup", "--state-dir", state, "--backup-dir", backups]);
            assert!(
                code == 2 && stderr.contains(path.to_str().unwrap()),
                "{stderr}"
            );
        }
    }
}

/// A server that is copied again can have entries of a newer term than the copies of the others: then these are made again.
#[test]
fn no_server_is_missing_when_others_are_copied_again_later() {
    let (dir, state, backups) = place();
    let _held = lock(
        &["a", "b", "c"].map(|id| StateDir::new(state.join(id))),
        Duration::ZERO,
    )
    .unwrap();
    let (node, later, steps) = (state.join("b"), dir.path().join("later"), AtomicU64::new(0));
    fs::rename(node.join("raft-stable.db"), &later).unwrap();
    put(&later, CONF_BUCKET, b"CurrentTerm", &1009_u64.to_be_bytes());
    let go_on = |_| {
        // The last file of the last server was copied for the first time.
        if steps.fetch_add(1, Ordering::Relaxed) == 11 {
            fs::rename(&later, node.join("raft-stable.db")).unwrap();
            append(&node.join("raft-log.db"), 4, 1009, LogType::Noop, None);
        }
    };
    let (form, progress) = (Form::Directory, Watching(go_on));
    let made = op_conductor_init::backup::backup(&state, &backups, form, Duration::ZERO, &progress)
        .unwrap();
    let ids: Vec<&str> = made
        .manifest
        .nodes
        .iter()
        .map(|node| node.id.as_str())
        .collect();
    assert_eq!(ids, ["a", "b", "c"]);
}

#[test]
fn several_directories_are_one_backup_and_none_goes_to_state() {
    let (dir, state, _) = place();
    let backup =
        |words: &[&str]| crate::common::state::run_in(dir.path(), &[&["backup"], words].concat());
    let (code, stdout, stderr) = backup(&["state/a", "state/c", "to", "--format", "json"]);
    let made: serde_json::Value = serde_json::from_str(&stdout).unwrap();
    let ids: Vec<_> = made["manifest"]["nodes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|node| node["id"].clone())
        .collect();
    assert!(code == 0 && ids == ["a", "c"], "{stdout}{stderr}");
    assert!(
        backup(&["state", "state/a", "to"])
            .2
            .contains(&Error::Twice { id: "a".to_owned() }.to_string())
    );
    let before = tree(&state);
    let (code, _, stderr) = backup(&["state/a", "state/b"]);
    let expected = Error::HoldsState {
        path: "state/b".into(),
    };
    assert!(
        code == 1 && stderr.contains(&expected.to_string()) && tree(&state) == before,
        "{stderr}"
    );
}

#[test]
fn a_backup_of_state_that_never_ran_says_so() {
    let dir = temp_dir();
    let state = crate::common::state::cluster(dir.path());
    let says = |words: &[&str]| {
        crate::common::state::run_in(dir.path(), words)
            .2
            .contains("--raft.storage.dir")
    };
    assert!(says(&["backup", "state", "new"]));
    let made = fs::read_dir(dir.path().join("new"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    assert!(says(&["backups", "verify", made.to_str().unwrap()]));
    snapshot(&state.join("a"), 2, 1);
    assert!(!says(&["backup", "state", "ran"]));
}
