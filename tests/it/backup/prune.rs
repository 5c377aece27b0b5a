//! Removing old backups: what goes, what stays, and when nothing is removed.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use op_conductor_init::durable;
use serde_json::Value;
use tempfile::TempDir;

use crate::common::state::{cluster, run};
use crate::common::temp_dir;

/// A cluster, and a directory for its backups.
struct Place {
    _dir: TempDir,
    state: PathBuf,
    backups: PathBuf,
}

impl Place {
    fn new() -> Place {
        let dir = temp_dir();
        let state = cluster(dir.path());
        let backups = dir.path().join("backups");
        Place {
            _dir: dir,
            state,
            backups,
        }
    }

    /// Backs up what is at `path` of the state; the name of the backup.
    fn backup(&self, path: &str, more: &[&str]) -> String {
        let state = self.state.join(path);
        let flags = [
            "backup",
            "--format",
            "json",
            "--state-dir",
            state.to_str().unwrap(),
            "--backup-dir",
        ];
        let (code, stdout, stderr) =
            run(&[&flags[..], &[self.backups.to_str().unwrap()], more].concat());
        assert_eq!(code, 0, "{stderr}");
        let made: Value = serde_json::from_str(&stdout).unwrap();
        Path::new(made["backup"].as_str().unwrap())
            .file_name()
            .unwrap()
            .to_str()
            .unwrap()
            .to_owned()
    }

    fn rename(&self, from: &str, to: &str) -> String {
        fs::rename(self.backups.join(from), self.backups.join(to)).unwrap();
        to.to_owned()
    }

    fn prune(&self, more: &[&str]) -> Value {
        let flags = [
            "backups",
            "prune",
            self.backups.to_str().unwrap(),
            "--format",
            "json",
        ];
        let (code, stdout, stderr) = run(&[&flags[..], more].concat());
        assert_eq!(code, 0, "{stderr}");
        serde_json::from_str::<Value>(&stdout).unwrap()["pruned"].clone()
    }

    /// Names of what is in the directory, sorted.
    fn names(&self) -> Vec<String> {
        let entries = fs::read_dir(&self.backups).unwrap();
        let mut names: Vec<String> = entries
            .map(|it| it.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    fn damage(&self, name: &str) {
        fs::remove_file(self.backups.join(name).join("a/raft-log.db")).unwrap();
    }
}

fn sorted(names: &[&String]) -> Vec<String> {
    let mut names: Vec<String> = names.iter().map(|name| (*name).clone()).collect();
    names.sort();
    names
}

#[test]
fn a_link_to_the_newest_backup_is_not_a_backup() {
    let place = Place::new();
    let [_, _, newest] = [(); 3].map(|()| place.backup("", &[]));
    symlink(&newest, place.backups.join("raft-backup-latest")).unwrap();
    place.prune(&["--keep", "1"]);
    assert_eq!(
        place.names(),
        sorted(&[&newest, &"raft-backup-latest".to_owned()])
    );
}

#[test]
fn the_manifest_says_which_backup_is_older_and_not_the_name() {
    let place = Place::new();
    let oldest = place.backup("", &[]);
    let oldest = place.rename(&oldest, "raft-backup-before-upgrade");
    let middle = place.backup("", &[]);
    let middle = place.rename(&middle, "raft-backup-20990101-000000");
    let newest = place.backup("", &[]);
    let (_, stdout, _) = run(&[
        "backups",
        "list",
        place.backups.to_str().unwrap(),
        "--format",
        "json",
    ]);
    let listed: Value = serde_json::from_str(&stdout).unwrap();
    let names: Vec<&str> = listed["backups"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["name"].as_str().unwrap())
        .collect();
    assert_eq!(names, [&oldest, &middle, &newest]);
    assert_eq!(
        place.prune(&["--keep", "2"])["removed"],
        serde_json::json!([oldest])
    );
    assert_eq!(
        place.prune(&["--keep", "1"])["removed"],
        serde_json::json!([middle])
    );
}

#[test]
fn each_set_of_servers_keeps_its_own_backups() {
    let place = Place::new();
    let made: Vec<String> = ["b", "b", "c", "c", "", ""]
        .map(|path| place.backup(path, &[]))
        .into();
    assert_eq!(
        place.prune(&["--keep", "2"])["removed"],
        serde_json::json!([])
    );
    place.prune(&["--keep", "1"]);
    assert_eq!(place.names(), sorted(&[&made[1], &made[3], &made[5]]));
}

#[test]
fn a_server_at_another_address_is_one_of_another_cluster() {
    let (place, other) = (Place::new(), Place::new());
    let kept = [place.backup("a", &[]), place.backup("a", &[])];
    let nodes = [
        "--nodes",
        "a.new:50050,b.example:50050,c.example:50050",
        "--server-ids",
        "a,b,c",
    ];
    let (flags, state) = (
        [
            "generate",
            "--initial-leader",
            "a",
            "--force",
            "--output-dir",
        ],
        other.state.to_str().unwrap(),
    );
    assert_eq!(run(&[&flags[..], &[state], &nodes].concat()).0, 0);
    let place = Place {
        state: other.state.clone(),
        ..place
    };
    let moved = place.backup("a", &[]);
    assert_eq!(
        place.prune(&["--keep", "1"])["kept"],
        serde_json::json!([kept[1], moved])
    );
}

#[test]
fn when_none_verifies_nothing_is_removed() {
    let place = Place::new();
    let made = [(); 3].map(|()| place.backup("", &[]));
    made.iter().for_each(|name| place.damage(name));
    let pruned = place.prune(&["--keep", "1"]);
    assert_eq!(pruned["none_sound"], serde_json::json!([made[0], made[1]]));
    assert_eq!(place.names(), sorted(&made.iter().collect::<Vec<_>>()));
}

#[test]
fn a_backup_that_cannot_be_looked_at_keeps_all() {
    let place = Place::new();
    let made = [(); 3].map(|()| place.backup("", &["--archive"]));
    let prune = [
        "backups",
        "prune",
        place.backups.to_str().unwrap(),
        "--keep",
        "1",
    ];
    let output = Command::new(env!("CARGO_BIN_EXE_op-conductor-init"))
        .env("TMPDIR", place.state.join("nowhere"))
        .args(prune)
        .output()
        .unwrap();
    assert_eq!(
        output.status.code(),
        Some(2),
        "an archive is unpacked to be verified"
    );
    assert_eq!(place.names(), sorted(&made.iter().collect::<Vec<_>>()));
}

#[test]
fn what_killed_calls_left_is_removed_and_named_and_nothing_else() {
    let place = Place::new();
    place.backup("", &[]);
    let left = place.backups.join(".op-conductor-init~new-dead");
    fs::create_dir(&left).unwrap();
    fs::write(left.join("archive"), "half").unwrap();
    fs::set_permissions(&left, Permissions::from_mode(0o555)).unwrap();
    let pipe = place.backups.join(".op-conductor-init~new-pipe");
    assert!(
        Command::new("mkfifo")
            .arg(&pipe)
            .status()
            .unwrap()
            .success()
    );
    let dry = place.prune(&["--keep", "1", "--dry-run"]);
    assert!(left.exists());
    let pruned = place.prune(&["--keep", "1"]);
    assert_eq!(
        (&dry["cleaned"], &pruned["cleaned"]),
        (
            &pruned["cleaned"],
            &serde_json::json!([".op-conductor-init~new-dead"])
        )
    );
    assert!(!left.exists() && fs::symlink_metadata(&pipe).is_ok());
}

#[test]
fn two_prunes_at_once_wait_for_each_other() {
    let place = Place::new();
    place.backup("", &[]);
    let held = fs::File::open(&place.backups).unwrap();
    held.lock().unwrap();
    let prune = [
        "backups",
        "prune",
        place.backups.to_str().unwrap(),
        "--keep",
        "1",
    ];
    let locked = durable::Error::Locked {
        path: place.backups.clone(),
        lock_timeout: Duration::ZERO,
    };
    let (code, _, stderr) = run(&prune);
    assert_eq!(code, 1, "{stderr}");
    assert!(stderr.contains(locked.hint().unwrap()), "{stderr}");
    assert_eq!(
        run(&[&prune[..], &["--dry-run"]].concat()).0,
        0,
        "what removes nothing needn't wait"
    );
    drop(held);
    assert_eq!(run(&prune).0, 0);
}

#[test]
fn a_backup_with_a_date_in_the_future_does_not_push_out_the_newest() {
    let place = Place::new();
    let [old, new, ahead] = ["old", "new", "ahead"]
        .map(|name| place.rename(&place.backup("", &[]), &format!("raft-backup-{name}")));
    let manifest = place.backups.join(&ahead).join("manifest.json");
    let text = fs::read_to_string(&manifest).unwrap();
    let (before, rest) = text.split_once("\"created\": \"").unwrap();
    let rest = rest.strip_prefix("20").unwrap();
    fs::write(&manifest, format!("{before}\"created\": \"22{rest}")).unwrap();
    let sums = "sha256sum $(find . -type f ! -name SHA256SUMS) | sed 's, ./, ,' > SHA256SUMS";
    assert!(
        Command::new("sh")
            .current_dir(manifest.parent().unwrap())
            .args(["-c", sums])
            .status()
            .unwrap()
            .success()
    );
    let pruned = place.prune(&["--keep", "1"]);
    assert_eq!(
        (&pruned["removed"][0], &pruned["from_the_future"][0]),
        (&old.into(), &ahead.clone().into())
    );
    let (code, stdout, stderr) = run(&[
        "backups",
        "prune",
        place.backups.to_str().unwrap(),
        "--keep",
        "1",
    ]);
    assert!(code == 0 && stdout.starts_with("OK:"), "{stdout}");
    assert!(
        stderr.starts_with("note:") && stderr.ends_with(&format!(": {ahead}\n")),
        "{stderr}"
    );
    assert_eq!(pruned["kept"], serde_json::json!([new, ahead]));
    assert_eq!(place.names(), sorted(&[&new, &ahead]));
}

#[test]
fn a_damaged_archive_is_kept_out_of_the_count_and_never_taken_for_a_sound_one() {
    let place = Place::new();
    let [oldest, sound, cut] = [(); 3].map(|()| place.backup("", &["--archive"]));
    let other = place.rename(
        &place.backup("", &["--archive"]),
        "raft-backup-other.tar.zst",
    );
    // The end of the newest is missing; of the other only the magic number is left.
    let end = fs::metadata(place.backups.join(&cut)).unwrap().len() - 3;
    fs::File::options()
        .write(true)
        .open(place.backups.join(&cut))
        .unwrap()
        .set_len(end)
        .unwrap();
    fs::write(
        place.backups.join(&other),
        b"\x28\xb5\x2f\xfdxxxxxxxxxxxxxxxx",
    )
    .unwrap();
    let pruned = place.prune(&["--keep", "1"]);
    assert_eq!(pruned["left"], serde_json::json!([other]));
    assert_eq!(
        (&pruned["last_sound"], &pruned["kept"]),
        (
            &serde_json::json!([sound]),
            &serde_json::json!([sound, cut])
        )
    );
    assert_eq!(
        place.names(),
        sorted(&[&sound, &cut, &other]),
        "{oldest} is gone"
    );
}

/// A link that leads to itself can't be opened: what is behind it nobody can tell.
#[test]
fn a_manifest_or_a_list_of_hashes_that_cannot_be_opened_stops_all() {
    for name in ["manifest.json", "SHA256SUMS"] {
        let place = Place::new();
        let [first, _] = [(); 2].map(|()| place.backup("", &[]));
        let file = place.backups.join(&first).join(name);
        fs::remove_file(&file).unwrap();
        symlink(name, &file).unwrap();
        let before = place.names();
        let (code, _, stderr) = run(&[
            "backups",
            "prune",
            place.backups.to_str().unwrap(),
            "--keep",
            "1",
        ]);
        assert!(code == 2 && stderr.contains(&first), "{name}: {stderr}");
        assert_eq!(place.names(), before);
    }
}

/// It has no hashes: whether it is sound nobody can tell.
#[test]
fn backups_of_the_go_tool_are_left_alone() {
    let place = Place::new();
    let old = place.backups.join("raft-backup-20200101-000000");
    fs::create_dir_all(old.join("a")).unwrap();
    fs::write(old.join("backup-metadata.txt"), "Source directory: /data\n").unwrap();
    fs::copy(place.state.join("a/raft-log.db"), old.join("a/raft-log.db")).unwrap();
    let newest = place.backup("", &[]);
    let pruned = place.prune(&["--keep", "1"]);
    assert_eq!(
        (&pruned["left"][0], &pruned["kept"]),
        (
            &"raft-backup-20200101-000000".into(),
            &serde_json::json!([newest])
        )
    );
    assert!(old.join("a/raft-log.db").is_file());
}

#[test]
fn what_was_done_is_said_in_words() {
    let place = Place::new();
    for name in ["raft-backup-1", "raft-backup-2"] {
        place.rename(&place.backup("", &[]), name);
    }
    fs::create_dir(place.backups.join(".op-conductor-init~new-dead")).unwrap();
    fs::create_dir(place.backups.join("raft-backup-0")).unwrap();
    fs::write(place.backups.join("raft-backup-0/manifest.json"), "{}").unwrap();
    let prune = [
        "backups",
        "prune",
        place.backups.to_str().unwrap(),
        "--keep",
        "1",
    ];
    let dry = run(&[&prune[..], &["--dry-run"]].concat());
    assert_eq!(place.names().len(), 4, "all are still there");
    let done = run(&prune);
    insta::assert_snapshot!(
        [dry, done]
            .map(|(code, stdout, stderr)| format!("{code}\n{stdout}{stderr}"))
            .join("\n")
    );
}
