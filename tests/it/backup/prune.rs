//! Which backups `backups prune` removes, which it keeps, and when it removes nothing.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use op_conductor_init::durable;
use op_conductor_init::raft::LogType;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{
    UNREADABLE_ARCHIVE, back_up, cluster_with_snapshots, create_fifo, set_file_len,
    update_checksums,
};
use crate::common::command::run;
use crate::common::output::Capture;
use crate::common::program::program;
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;
use crate::fixtures::cluster::{block_chain, encode_members, identical_servers};

/// A cluster of three servers, and a directory for its backups.
struct Fixture {
    _dir: TempDir,
    state: PathBuf,
    backups: PathBuf,
}

impl Fixture {
    fn new() -> Fixture {
        let dir = temp_dir();
        let state = create_test_cluster(dir.path());
        let backups = dir.path().join("backups");
        Fixture {
            _dir: dir,
            state,
            backups,
        }
    }

    /// Backs up all servers, and returns the name of the backup.
    fn backup_all(&self) -> String {
        self.backup(&self.state, &[])
    }

    /// Backs up all servers into an archive, and returns its name.
    fn archive_all(&self) -> String {
        self.backup(&self.state, &["--archive"])
    }

    /// Backs up one server, and returns the name of the backup.
    fn backup_server(&self, id: &str) -> String {
        self.backup(&self.state.join(id), &[])
    }

    fn backup(&self, source: &Path, flags: &[&str]) -> String {
        let path = back_up(source, &self.backups, flags);
        path.file_name().unwrap().to_str().unwrap().to_owned()
    }

    /// Returns the arguments of a `backups prune` that keeps one backup and prints text.
    fn keep_one_args(&self) -> [&str; 5] {
        [
            "backups",
            "prune",
            self.backups.to_str().unwrap(),
            "--keep",
            "1",
        ]
    }

    /// Renames a backup, and returns its new name.
    fn rename(&self, from: &str, to: &str) -> String {
        fs::rename(self.backups.join(from), self.backups.join(to)).unwrap();
        to.to_owned()
    }

    fn prune(&self, flags: &[&str]) -> Value {
        prune(&self.backups, flags)
    }

    /// Returns the sorted names of all entries in the backup directory.
    fn names(&self) -> Vec<String> {
        let entries = fs::read_dir(&self.backups).unwrap();
        let mut names: Vec<String> = entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    /// Makes a backup fail verification by removing one of its files.
    fn corrupt(&self, name: &str) {
        fs::remove_file(self.backups.join(name).join("a/raft-log.db")).unwrap();
    }
}

/// Runs `backups prune`, which must succeed, and returns the `pruned` object of its output.
fn prune(backups: &Path, flags: &[&str]) -> Value {
    let args = [
        "backups",
        "prune",
        backups.to_str().unwrap(),
        "--format",
        "json",
    ];
    let output = run(&[&args[..], flags].concat()).expect_exit(0);
    output.json()["pruned"].clone()
}

/// Returns for each path whether it exists.
fn existence(paths: &[PathBuf]) -> Vec<bool> {
    paths.iter().map(|path| path.exists()).collect()
}

#[test]
fn prune_keeps_the_newest_backups_and_the_last_valid_one() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let created: Vec<PathBuf> = (0..5).map(|_| back_up(&state, &backups, &[])).collect();
    fs::create_dir(backups.join("raft-backup-20200101-000000")).unwrap();

    assert_eq!(
        prune(&backups, &["--keep", "3", "--dry-run"])["removed"]
            .as_array()
            .unwrap()
            .len(),
        2
    );
    assert_eq!(existence(&created), [true; 5], "a dry run removes nothing");

    // The oldest backup is removed first.
    prune(&backups, &["--keep", "4"]);
    assert_eq!(existence(&created), [false, true, true, true, true]);

    // If the two newest backups are corrupt, the newest valid one is kept as well.
    for directory in &created[3..] {
        fs::remove_file(directory.join("a/raft-log.db")).unwrap();
    }
    let pruned = prune(&backups, &["--keep", "1"]);
    assert_eq!(
        existence(&created),
        [false, false, true, false, true],
        "{pruned:#}"
    );
    assert_eq!(
        pruned["last_sound"][0],
        created[2].file_name().unwrap().to_str().unwrap()
    );
    assert_eq!(
        pruned["left"][0], "raft-backup-20200101-000000",
        "a directory without a manifest is not removed"
    );
}

fn sorted(names: &[&String]) -> Vec<String> {
    let mut names: Vec<String> = names.iter().map(|name| (*name).clone()).collect();
    names.sort();
    names
}

#[test]
fn symlink_to_the_newest_backup_is_not_counted_as_a_backup() {
    let fixture = Fixture::new();
    let [_, _, newest] = [(); 3].map(|()| fixture.backup_all());
    symlink(&newest, fixture.backups.join("raft-backup-latest")).unwrap();
    fixture.prune(&["--keep", "1"]);
    assert_eq!(
        fixture.names(),
        sorted(&[&newest, &"raft-backup-latest".to_owned()])
    );
}

#[test]
fn age_comes_from_the_manifest_and_not_from_the_name() {
    let fixture = Fixture::new();
    let oldest = fixture.backup_all();
    let oldest = fixture.rename(&oldest, "raft-backup-before-upgrade");
    let middle = fixture.backup_all();
    let middle = fixture.rename(&middle, "raft-backup-20990101-000000");
    let newest = fixture.backup_all();

    // Both `list` and `prune` order the backups by their creation time.
    let listed = run(&[
        "backups",
        "list",
        fixture.backups.to_str().unwrap(),
        "--format",
        "json",
    ])
    .json();
    let names: Vec<&str> = listed["backups"]
        .as_array()
        .unwrap()
        .iter()
        .map(|backup| backup["name"].as_str().unwrap())
        .collect();
    assert_eq!(names, [&oldest, &middle, &newest]);
    assert_eq!(fixture.prune(&["--keep", "2"])["removed"], json!([oldest]));
    assert_eq!(fixture.prune(&["--keep", "1"])["removed"], json!([middle]));
}

#[test]
fn each_set_of_servers_keeps_its_own_backups() {
    let fixture = Fixture::new();
    let [_, newest_of_b] = [(); 2].map(|()| fixture.backup_server("b"));
    let [_, newest_of_c] = [(); 2].map(|()| fixture.backup_server("c"));
    let [_, newest_of_all] = [(); 2].map(|()| fixture.backup_all());

    assert_eq!(fixture.prune(&["--keep", "2"])["removed"], json!([]));
    fixture.prune(&["--keep", "1"]);
    assert_eq!(
        fixture.names(),
        sorted(&[&newest_of_b, &newest_of_c, &newest_of_all])
    );
}

#[test]
fn server_at_another_address_belongs_to_another_cluster() {
    let fixture = Fixture::new();
    let other = Fixture::new();
    let kept = [fixture.backup_server("a"), fixture.backup_server("a")];

    // Back up a server with the same id and another address into the same directory.
    let nodes = [
        "--nodes",
        "a.new:50050,b.example:50050,c.example:50050",
        "--server-ids",
        "a,b,c",
    ];
    let flags = [
        "generate",
        "--initial-leader",
        "a",
        "--force",
        "--output-dir",
    ];
    let state = other.state.to_str().unwrap();
    run(&[&flags[..], &[state], &nodes].concat()).expect_exit(0);
    let fixture = Fixture {
        state: other.state.clone(),
        ..fixture
    };
    let moved = fixture.backup_server("a");
    assert_eq!(
        fixture.prune(&["--keep", "1"])["kept"],
        json!([kept[1], moved])
    );
}

/// Backs up a server `a` that has this address and `block_count` blocks after the first one.
fn back_up_at(fixture: &Fixture, address: &str, block_count: usize) -> String {
    let members = encode_members(&[("a", address), ("b", "b:1"), ("c", "c:1")]);
    let mut entries = vec![(2, (LogType::Configuration, members))];
    entries.extend(block_chain(block_count));
    fixture.backup(&identical_servers(&entries).path().join("a"), &[])
}

#[test]
fn former_address_keeps_only_its_latest_valid_and_its_most_advanced_backup() {
    let fixture = Fixture::new();
    let former = [1, 5, 2, 3, 4].map(|block_count| back_up_at(&fixture, "old:1", block_count));
    fixture.corrupt(&former[4]);
    let current = [6, 7, 8].map(|block_count| back_up_at(&fixture, "new:1", block_count));

    let pruned = fixture.prune(&["--keep", "3"]);
    assert_eq!(
        pruned["kept"],
        json!([former[1], former[3], current[0], current[1], current[2]])
    );
    assert_eq!(pruned["most_advanced"], json!([former[1]]));
    assert_eq!(pruned["former_address"], json!([former[3]]));
    assert_eq!(fixture.prune(&["--keep", "3"])["removed"], json!([]));
}

#[test]
fn timer_of_a_retired_host_displaces_no_backup_of_its_successor() {
    let fixture = Fixture::new();
    let [first_night, ..] = [2, 3, 4].map(|block_count| {
        [
            back_up_at(&fixture, "new:1", block_count),
            back_up_at(&fixture, "old:1", 1),
        ]
    });

    let pruned = fixture.prune(&["--keep", "2"]);
    assert_eq!(pruned["removed"], json!(first_night));
    assert_eq!(pruned["former_address"], json!([]));
}

#[test]
fn nothing_is_removed_if_no_backup_verifies() {
    let fixture = Fixture::new();
    let created = [(); 3].map(|()| fixture.backup_all());
    for name in &created {
        fixture.corrupt(name);
    }
    let pruned = fixture.prune(&["--keep", "1"]);
    assert_eq!(pruned["none_sound"], json!([created[0], created[1]]));
    assert_eq!(fixture.names(), sorted(&created.iter().collect::<Vec<_>>()));
}

#[test]
fn nothing_is_removed_if_a_backup_cannot_be_checked() {
    let fixture = Fixture::new();
    let created = [(); 3].map(|()| fixture.archive_all());
    let prune_args = fixture.keep_one_args();
    // An archive is unpacked to be verified.
    program()
        .env("TMPDIR", fixture.state.join("nowhere"))
        .args(prune_args)
        .capture()
        .expect_exit(2);
    assert_eq!(fixture.names(), sorted(&created.iter().collect::<Vec<_>>()));
}

#[test]
fn only_leftover_directories_of_killed_commands_are_cleaned_up() {
    let fixture = Fixture::new();
    fixture.backup_all();

    // Both names look like leftovers, but only one is a directory.
    let leftover = fixture.backups.join(".op-conductor-init~new-dead");
    fs::create_dir(&leftover).unwrap();
    fs::write(leftover.join("archive"), "half").unwrap();
    fs::set_permissions(&leftover, Permissions::from_mode(0o555)).unwrap();
    let pipe = fixture.backups.join(".op-conductor-init~new-pipe");
    create_fifo(&pipe);

    // A dry run reports the same leftovers, and removes none.
    let dry_run = fixture.prune(&["--keep", "1", "--dry-run"]);
    assert!(leftover.exists());
    let pruned = fixture.prune(&["--keep", "1"]);
    assert_eq!(dry_run["cleaned"], pruned["cleaned"]);
    assert_eq!(pruned["cleaned"], json!([".op-conductor-init~new-dead"]));
    assert!(!leftover.exists());
    assert!(fs::symlink_metadata(&pipe).is_ok());
}

#[test]
fn prune_needs_the_lock_on_the_backup_directory() {
    let fixture = Fixture::new();
    fixture.backup_all();
    let directory_lock = fs::File::open(&fixture.backups).unwrap();
    directory_lock.lock().unwrap();
    let prune_args = fixture.keep_one_args();

    // While the directory is locked, only a dry run succeeds.
    let locked = durable::Error::Locked {
        path: fixture.backups.clone(),
        lock_timeout: Duration::ZERO,
    };
    run(&[&prune_args[..], &["--lock-timeout", "0s"]].concat())
        .expect_exit(1)
        .expect_in_stderr(locked.hint().unwrap());
    // A dry run needs no lock.
    run(&[&prune_args[..], &["--dry-run"]].concat()).expect_exit(0);

    // By default, pruning waits longer than the commands that lock a server.
    thread::scope(|scope| {
        let waiting = scope.spawn(|| run(&prune_args));
        thread::sleep(Duration::from_secs(3));
        assert!(!waiting.is_finished());
        drop(directory_lock);
        waiting.join().unwrap().expect_exit(0);
    });
}

#[test]
fn scheduled_jobs_do_not_fail_each_other() {
    let fixture = Fixture::new();
    fixture.backup_all();
    let state = fixture.state.to_str().unwrap();
    let backups = fixture.backups.to_str().unwrap();
    // The jobs that read backups are repeated, so that they meet every step of those that write.
    let jobs: [(&[&str], usize); 5] = [
        (&["backup", state, backups], 1),
        (&["backup", state, backups, "--archive"], 1),
        (&["backups", "verify", backups], 3),
        (&["backups", "prune", backups, "--keep=4"], 3),
        (&["backups", "prune", backups, "--keep=4", "--dry-run"], 3),
    ];
    for _ in 0..4 {
        // As under a scheduler, no backup is pruned in the second in which it was created.
        thread::sleep(Duration::from_secs(1));
        thread::scope(|scope| {
            // Each job runs twice at a time, so that it also meets itself.
            for &(job, run_count) in jobs.iter().chain(&jobs) {
                scope.spawn(move || {
                    for _ in 0..run_count {
                        run(job).expect_exit(0);
                    }
                });
            }
        });
    }
}

#[test]
fn backup_dated_in_the_future_does_not_displace_the_newest() {
    let fixture = Fixture::new();
    let [old, new, ahead] = ["old", "new", "ahead"]
        .map(|name| fixture.rename(&fixture.backup_all(), &format!("raft-backup-{name}")));

    // Move one backup 200 years ahead, and update its checksums.
    let manifest = fixture.backups.join(&ahead).join("manifest.json");
    let text = fs::read_to_string(&manifest).unwrap();
    let (before, rest) = text.split_once("\"created\": \"").unwrap();
    let rest = rest.strip_prefix("20").unwrap();
    fs::write(&manifest, format!("{before}\"created\": \"22{rest}")).unwrap();
    update_checksums(&fixture.backups.join(&ahead));

    // Only the old backup is removed.
    let pruned = fixture.prune(&["--keep", "1"]);
    assert_eq!(pruned["removed"][0], old);
    assert_eq!(pruned["from_the_future"][0], ahead);

    // The text output has a note about the backup from the future.
    let output = run(&fixture.keep_one_args()).expect_exit(0);
    assert!(output.stdout.starts_with("OK:"), "{output}");
    assert!(output.stderr.starts_with("note:"), "{output}");
    assert!(output.stderr.ends_with(&format!(": {ahead}\n")), "{output}");
    assert_eq!(pruned["kept"], json!([new, ahead]));
    assert_eq!(fixture.names(), sorted(&[&new, &ahead]));
}

#[test]
fn corrupt_archive_never_counts_as_the_last_valid_backup() {
    let fixture = Fixture::new();
    let [oldest, valid, truncated] = [(); 3].map(|()| fixture.archive_all());
    let unreadable = fixture.rename(&fixture.archive_all(), "raft-backup-other.tar.zst");

    // Truncate the newest archive, and leave only the magic number of the renamed one.
    let end = fs::metadata(fixture.backups.join(&truncated))
        .unwrap()
        .len()
        - 3;
    set_file_len(&fixture.backups.join(&truncated), end);

    fs::write(fixture.backups.join(&unreadable), UNREADABLE_ARCHIVE).unwrap();

    // The last valid archive is kept in addition to the newest one.
    let pruned = fixture.prune(&["--keep", "1"]);
    assert_eq!(pruned["left"], json!([unreadable]));
    assert_eq!(pruned["last_sound"], json!([valid]));
    assert_eq!(pruned["kept"], json!([valid, truncated]));
    assert_eq!(
        fixture.names(),
        sorted(&[&valid, &truncated, &unreadable]),
        "{oldest} is gone"
    );
}

/// A symbolic link to itself cannot be opened, so the validity of the backup is unknown.
#[test]
fn nothing_is_removed_if_a_manifest_or_checksum_list_cannot_be_opened() {
    for name in ["manifest.json", "SHA256SUMS"] {
        let fixture = Fixture::new();
        let [first, _] = [(); 2].map(|()| fixture.backup_all());
        let file = fixture.backups.join(&first).join(name);
        fs::remove_file(&file).unwrap();
        symlink(name, &file).unwrap();
        let before = fixture.names();
        let output = run(&fixture.keep_one_args());
        assert_eq!(output.exit_code(), 2, "{name}: {output}");
        assert!(output.stderr.contains(&first), "{name}: {output}");
        assert_eq!(fixture.names(), before);
    }
}

/// Such a backup has no checksums, so its validity is unknown.
#[test]
fn backups_of_the_go_tool_are_never_removed() {
    let fixture = Fixture::new();
    let old = fixture.backups.join("raft-backup-20200101-000000");
    fs::create_dir_all(old.join("a")).unwrap();
    fs::write(old.join("backup-metadata.txt"), "Source directory: /data\n").unwrap();
    fs::copy(
        fixture.state.join("a/raft-log.db"),
        old.join("a/raft-log.db"),
    )
    .unwrap();
    let newest = fixture.backup_all();
    let pruned = fixture.prune(&["--keep", "1"]);
    assert_eq!(pruned["left"][0], "raft-backup-20200101-000000");
    assert_eq!(pruned["kept"], json!([newest]));
    assert!(old.join("a/raft-log.db").is_file());
}

#[test]
fn text_output_lists_what_is_removed() {
    let fixture = Fixture::new();
    for name in ["raft-backup-1", "raft-backup-2"] {
        fixture.rename(&fixture.backup_all(), name);
    }
    fs::create_dir(fixture.backups.join(".op-conductor-init~new-dead")).unwrap();
    fs::create_dir(fixture.backups.join("raft-backup-0")).unwrap();
    fs::write(fixture.backups.join("raft-backup-0/manifest.json"), "{}").unwrap();
    let prune_args = fixture.keep_one_args();
    let dry = run(&[&prune_args[..], &["--dry-run"]].concat());
    assert_eq!(fixture.names().len(), 4, "a dry run removes nothing");
    let done = run(&prune_args);
    insta::assert_snapshot!(
        [dry, done]
            .map(|output| format!("{}\n{}", output.exit_code(), output.text()))
            .join("\n")
    );
}
