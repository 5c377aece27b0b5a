//! Undo: `restore DIR/.replaced-<time>` brings back exactly the old state, and waives safety checks
//! only on proof.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use op_conductor_init::raft::{CONF_BUCKET, CURRENT_TERM, LogType};
use serde_json::json;
use tempfile::TempDir;

use crate::common::output::{Capture, RunOutput};
use crate::common::program::{PROGRAM, launcher};
use crate::common::state::{
    COPY_MARK, add_snapshot, append_log_entry, create_test_cluster, put_store_value,
};
use crate::common::temp_dir;
use crate::fixtures::command_line::{file_names, run_line, split_args};

const SERVERS: [&str; 3] = ["a", "b", "c"];
/// The file in a `.replaced-*` directory that describes the replacement.
const RECORD: &str = ".replacement.json";
const TERM: u64 = 1_004;

/// A file, directory or symbolic link, with everything that an undo must restore.
#[derive(Debug, PartialEq, Eq)]
enum Entry {
    File { mode: u32, crc: u32 },
    Directory { mode: u32 },
    Symlink { target: PathBuf },
}

/// A working directory with three servers in `state`, whose logs are equal and end at index 5.
struct Fixture {
    dir: TempDir,
}

impl Fixture {
    fn new() -> Fixture {
        let fixture = Fixture { dir: temp_dir() };
        let state = create_test_cluster(fixture.dir.path());
        for id in ["b", "c"] {
            fs::copy(
                state.join("a/raft-log.db"),
                state.join(id).join("raft-log.db"),
            )
            .unwrap();
        }
        for id in SERVERS {
            fixture.append(id, 4);
            fixture.append(id, 5);
            fixture.set_term(id, TERM);
        }
        fixture
    }

    fn path(&self, path: &str) -> PathBuf {
        self.dir.path().join(path)
    }

    fn append(&self, id: &str, index: u64) {
        append_log_entry(
            &self.path(&format!("state/{id}/raft-log.db")),
            index,
            TERM,
            LogType::Noop,
            None,
        );
    }

    fn set_term(&self, id: &str, term: u64) {
        put_store_value(
            &self.path(&format!("state/{id}/raft-stable.db")),
            CONF_BUCKET,
            CURRENT_TERM.as_bytes(),
            &term.to_be_bytes(),
        );
    }

    fn run(&self, command: &str) -> RunOutput {
        run_line(self.dir.path(), command)
    }

    #[track_caller]
    fn succeed(&self, command: &str) -> RunOutput {
        self.run(command).expect_exit(0)
    }

    /// Runs a command that replaces state, and returns the `.replaced-*` directory that it created.
    fn replace(&self, command: &str) -> String {
        let before = self.replaced_directories();
        self.succeed(command);
        let mut created = self.replaced_directories();
        created.retain(|path| !before.contains(path));
        assert_eq!(created.len(), 1, "{command}: {created:?}");
        created.remove(0)
    }

    /// Returns the relative paths of all `.replaced-*` directories.
    fn replaced_directories(&self) -> Vec<String> {
        let mut paths = Vec::new();
        for directory in ["state", "state/b"] {
            for entry in fs::read_dir(self.path(directory)).into_iter().flatten() {
                let name = entry.unwrap().file_name().into_string().unwrap();
                if name.starts_with(".replaced-") {
                    paths.push(format!("{directory}/{name}"));
                }
            }
        }
        paths
    }

    /// Turns a `.replaced-*` directory into one as 0.4.0 left it. That release wrote no copy marks.
    fn remove_record(&self, kept: &str) {
        fs::remove_file(self.path(kept).join(RECORD)).unwrap();
        for id in SERVERS {
            let mark = self.path("state").join(id).join(COPY_MARK);
            if mark.exists() {
                fs::remove_file(mark).unwrap();
            }
        }
    }

    fn undo(&self, kept: &str) {
        self.succeed(&format!("restore {kept} --force"));
    }

    /// Asserts that an undo is refused and changes nothing, and returns the ids of the checks that
    /// refuse it.
    fn refusals(&self, arguments: &str) -> Vec<String> {
        let before = self.state();
        let output = self
            .run(&format!("restore {arguments} --force --format json"))
            .expect_exit(1);
        assert_eq!(self.state(), before);
        let output = output.json();
        serde_json::from_value(output["plan"]["refused_by"].clone()).unwrap()
    }

    /// Returns everything in `state` except the `.replaced-*` directories.
    fn state(&self) -> BTreeMap<PathBuf, Entry> {
        let mut entries = BTreeMap::new();
        collect_entries(&self.path("state"), Path::new(""), &mut entries);
        entries
    }

    /// Creates a directory `backups` with a backup of the cluster after a recovery. Its servers
    /// have a snapshot.
    fn back_up_another_history(&self) {
        self.succeed("recover plan state --output plan.json");
        self.succeed("recover apply plan.json --output-dir other");
        self.succeed("backup other backups");
    }

    /// Marks server `b` as salvaged.
    fn mark_as_salvaged(&self) {
        let mark = json!({"format_version": 1, "nothing_lost": true, "doubts": []});
        fs::write(self.path("state/b/salvage.json"), mark.to_string()).unwrap();
    }
}

/// Adds everything below `directory`, which is relative to `root`, to `entries`.
fn collect_entries(root: &Path, directory: &Path, entries: &mut BTreeMap<PathBuf, Entry>) {
    for entry in fs::read_dir(root.join(directory)).unwrap() {
        let entry = entry.unwrap();
        if entry
            .file_name()
            .as_encoded_bytes()
            .starts_with(b".replaced-")
        {
            continue;
        }
        let path = directory.join(entry.file_name());
        let metadata = entry.metadata().unwrap();
        let mode = metadata.mode() & 0o7777;
        let listed = if metadata.is_symlink() {
            Entry::Symlink {
                target: entry.path().read_link().unwrap(),
            }
        } else if metadata.is_dir() {
            collect_entries(root, &path, entries);
            Entry::Directory { mode }
        } else {
            let mut crc = flate2::Crc::new();
            crc.update(&fs::read(entry.path()).unwrap());
            Entry::File {
                mode,
                crc: crc.sum(),
            }
        };
        entries.insert(path, listed);
    }
}

fn includes_check(refusals: &[String], id: &str) -> bool {
    refusals.iter().any(|refusal| refusal == id)
}

/// One command line for each way to replace state.
const REPLACING_COMMANDS: [&str; 8] = [
    "compact state --in-place",
    "compact state/b --in-place",
    "log cut state/b --after 4 --allow CUT-001",
    "salvage state/b --in-place",
    "restore backups state --force --allow GUARD-002,GUARD-003,GUARD-004",
    "generate --output-dir state --nodes a:1,b:1,c:1 --server-ids a,b,c --initial-leader b --force \
     --allow GUARD-004",
    "recover apply plan.json --state-dir state",
    "recover apply plan.json --state-dir state/b --only b",
];

#[test]
fn undo_restores_marks_links_modes_and_foreign_files_after_every_command() {
    for command in REPLACING_COMMANDS {
        let fixture = Fixture::new();
        add_snapshot(&fixture.path("state/a"), 2, 1);
        fs::create_dir_all(fixture.path("state/c/snapshots")).unwrap();
        fixture.back_up_another_history();
        fixture.mark_as_salvaged();
        fs::create_dir(fixture.path("state/b/keys")).unwrap();
        fs::write(fixture.path("state/b/keys/jwt.hex"), "secret").unwrap();
        fs::set_permissions(fixture.path("state/b/keys"), Permissions::from_mode(0o2750)).unwrap();
        symlink("keys/jwt.hex", fixture.path("state/b/jwt.hex")).unwrap();
        symlink("nowhere", fixture.path("state/a/dangling")).unwrap();
        let before = fixture.state();

        let kept = fixture.replace(command);
        assert_ne!(fixture.state(), before, "{command}");
        fixture.undo(&kept);
        assert_eq!(fixture.state(), before, "{command}");
    }
}

#[test]
fn undo_of_an_undo_restores_the_new_state() {
    for command in REPLACING_COMMANDS {
        let fixture = Fixture::new();
        fixture.back_up_another_history();
        let kept = fixture.replace(command);
        let new = fixture.state();
        let kept_by_undo = fixture.replace(&format!("restore {kept} --force"));
        fixture.undo(&kept_by_undo);
        assert_eq!(fixture.state(), new, "{command}");
    }
}

#[test]
fn undo_inside_a_linked_server_directory_restores_the_absence_of_snapshots() {
    for command in [
        "compact state/b --in-place",
        "recover apply plan.json --state-dir state/b --only b",
    ] {
        let fixture = Fixture::new();
        fixture.back_up_another_history();
        fixture.mark_as_salvaged();
        fs::rename(fixture.path("state/b"), fixture.path("state/.volume")).unwrap();
        symlink(".volume", fixture.path("state/b")).unwrap();
        let before = fixture.state();

        let kept = fixture.replace(command);
        assert!(kept.starts_with("state/b/"), "{kept}");
        fixture.undo(&kept);
        assert_eq!(fixture.state(), before, "{command}");
    }
}

#[test]
fn undo_of_a_compaction_leaves_linked_snapshots_in_place() {
    let fixture = Fixture::new();
    add_snapshot(&fixture.path("state/.disk"), 2, 1);
    symlink("../.disk/snapshots", fixture.path("state/b/snapshots")).unwrap();
    let before = fixture.state();
    let kept = fixture.replace("compact state/b --in-place");
    fixture.undo(&kept);
    assert_eq!(fixture.state(), before);
}

#[test]
fn undo_removes_what_the_command_created() {
    let fixture = Fixture::new();
    fixture.succeed("backup state backups");
    fs::remove_dir_all(fixture.path("state/a")).unwrap();
    fs::remove_file(fixture.path("state/cluster.json")).unwrap();
    fs::remove_dir_all(fixture.path("state/c")).unwrap();
    fs::create_dir(fixture.path("state/c")).unwrap();
    let before = fixture.state();

    let kept = fixture.replace("restore backups state --force");
    let kept_by_undo = fixture.replace(&format!("restore {kept} --force"));
    assert_eq!(fixture.state(), before);
    assert!(
        fixture.path(&kept_by_undo).join("a/raft-log.db").is_file(),
        "the removed state is kept"
    );
}

#[test]
fn undo_restores_servers_that_had_only_snapshots() {
    let fixture = Fixture::new();
    fixture.succeed("backup state backups");
    for id in SERVERS {
        fs::remove_dir_all(fixture.path("state").join(id)).unwrap();
        add_snapshot(&fixture.path("state").join(id), 2, 1);
    }
    let before = fixture.state();
    let kept = fixture.replace("restore backups state --force --allow GUARD-010");
    fixture.undo(&kept);
    assert_eq!(fixture.state(), before);
}

#[test]
fn undo_of_a_stopped_followers_compaction_is_allowed_while_its_peers_advance() {
    for has_record in [true, false] {
        let fixture = Fixture::new();
        let log = fs::read(fixture.path("state/b/raft-log.db")).unwrap();
        let kept = fixture.replace("compact state/b --in-place");
        if !has_record {
            fixture.remove_record(&kept);
        }
        for id in ["a", "c"] {
            fixture.append(id, 6);
            fixture.set_term(id, TERM + 1);
        }
        fixture.undo(&kept);
        assert!(fs::read(fixture.path("state/b/raft-log.db")).unwrap() == log);
    }
}

#[test]
fn missing_state_proves_nothing_so_the_checks_against_peers_apply() {
    for has_record in [true, false] {
        for (command, target) in [
            ("compact state/b --in-place", ""),
            ("compact state --in-place", "state/b --node b"),
        ] {
            for leaves_empty_directory in [true, false] {
                let fixture = Fixture::new();
                let kept = fixture.replace(command);
                if !has_record {
                    fixture.remove_record(&kept);
                }
                fixture.append("a", 6);
                fixture.append("c", 6);
                fs::remove_dir_all(fixture.path("state/b")).unwrap();
                if leaves_empty_directory {
                    fs::create_dir(fixture.path("state/b")).unwrap();
                }
                assert_eq!(
                    fixture.refusals(&format!("{kept} {target}")),
                    ["GUARD-004", "GUARD-005"],
                    "{command}"
                );

                fixture.undo(&format!("{kept} {target} --allow GUARD-004,GUARD-005"));
                assert!(fixture.path("state/b/raft-log.db").is_file());
            }
        }
    }
}

#[test]
fn undo_of_one_server_is_checked_if_another_server_of_the_operation_has_run() {
    let fixture = Fixture::new();
    fixture.succeed("recover plan state --output plan.json");
    let kept = fixture.replace("recover apply plan.json --state-dir state");
    fixture.set_term("a", 9_000);
    assert!(includes_check(
        &fixture.refusals(&format!("{kept} --node b")),
        "GUARD-005"
    ));
}

#[test]
fn change_is_detected_although_file_times_and_lengths_are_preserved() {
    // The second log is too large to be hashed completely.
    for padding_len in [0, 3 << 20] {
        let fixture = Fixture::new();
        let log = fixture.path("state/b/raft-log.db");
        append_log_entry(&log, 6, TERM, LogType::Noop, Some(&vec![7; padding_len]));
        fixture.append("b", 7);
        let kept = fixture.replace("compact state/b --in-place");
        fixture.succeed(&format!("restore {kept} --dry-run"));

        // Change the last entry without a transaction, so that the meta pages stay the same.
        let modified = log.metadata().unwrap().modified().unwrap();
        let mut bytes = fs::read(&log).unwrap();
        let term = bytes
            .windows(7)
            .rposition(|window| window == b"Term\xcd\x03\xec")
            .unwrap();
        bytes[term + 6] += 1;
        fs::write(&log, bytes).unwrap();
        File::open(&log).unwrap().set_modified(modified).unwrap();
        assert!(
            includes_check(&fixture.refusals(&kept), "GUARD-004"),
            "{padding_len}"
        );
    }
}

#[test]
fn later_file_times_do_not_prevent_an_undo() {
    let fixture = Fixture::new();
    let before = fixture.state();
    let kept = fixture.replace(
        "generate --output-dir state --nodes a:1,b:1,c:1 --server-ids a,b,c --initial-leader b \
         --force --allow GUARD-004",
    );
    let later = SystemTime::now() + Duration::from_secs(3_600);
    File::open(fixture.path("state/b/raft-log.db"))
        .unwrap()
        .set_modified(later)
        .unwrap();
    fixture.undo(&kept);
    assert_eq!(fixture.state(), before);
}

#[test]
fn later_replacement_does_not_hide_that_a_server_has_run() {
    for has_run in [false, true] {
        let fixture = Fixture::new();
        fixture.succeed("backup state backups");
        for id in SERVERS {
            fixture.append(id, 6);
            fixture.append(id, 7);
        }
        let before = fixture.state();
        let kept = fixture.replace("restore backups state --force --allow GUARD-004");
        if has_run {
            // The new log stays shorter than the old one, so a comparison of the two finds no loss.
            fixture.append("b", 6);
        }
        fixture.replace("compact state --in-place");
        if has_run {
            assert_eq!(fixture.refusals(&kept), ["GUARD-004"]);
        } else {
            fixture.undo(&kept);
            assert_eq!(fixture.state(), before);
        }
    }
}

#[test]
fn allowed_undo_drops_snapshots_that_were_taken_since() {
    let fixture = Fixture::new();
    add_snapshot(&fixture.path("state/b"), 2, 1);
    let before = fixture.state();
    let kept = fixture.replace("compact state/b --in-place");
    fixture.append("b", 6);
    add_snapshot(&fixture.path("state/b"), 6, TERM);
    fixture.undo(&format!("{kept} --allow GUARD-004,GUARD-005"));
    fs::remove_file(fixture.path("state/b").join(COPY_MARK)).unwrap();
    assert_eq!(fixture.state(), before);
}

#[test]
fn undo_is_refused_if_part_of_the_old_state_is_gone() {
    for (command, lost) in [
        ("compact state/b --in-place", "state/b/salvage.json"),
        ("compact state/b --in-place", "KEPT/b/raft-stable.db"),
        (
            "recover apply plan.json --state-dir state",
            "KEPT/b/salvage.json",
        ),
    ] {
        let fixture = Fixture::new();
        fixture.back_up_another_history();
        fixture.mark_as_salvaged();
        let kept = fixture.replace(command);
        fs::remove_file(fixture.path(&lost.replace("KEPT", &kept))).unwrap();
        assert!(
            includes_check(&fixture.refusals(&kept), "GUARD-007"),
            "{command}: {lost}"
        );
    }
}

#[test]
fn invalid_record_proves_nothing() {
    let fixture = Fixture::new();
    let kept = fixture.replace("compact state/b --in-place");
    fixture.append("a", 6);
    let path = fixture.path(&kept).join(RECORD);
    let record = fs::read_to_string(&path).unwrap();
    for invalid in [
        record[..record.len() / 2].to_owned(),
        record.replace("b/raft-log.db", "../raft-log.db"),
        record.replace("\"format_version\": 1", "\"format_version\": 2"),
    ] {
        fs::write(&path, invalid).unwrap();
        let refusals = fixture.refusals(&kept);
        assert!(
            includes_check(&refusals, "GUARD-004") && includes_check(&refusals, "GUARD-007"),
            "{refusals:?}"
        );
    }
}

#[test]
fn undo_without_a_record_keeps_marks_and_links_and_drops_foreign_snapshots() {
    for command in REPLACING_COMMANDS {
        for has_only_databases in [true, false] {
            let fixture = Fixture::new();
            if !has_only_databases {
                add_snapshot(&fixture.path("state/b"), 2, 1);
            } else if command.ends_with("--only b") {
                // Inside a server's directory, only a record tells an empty `snapshots/` from a
                // missing one.
                fs::create_dir(fixture.path("state/b/snapshots")).unwrap();
            }
            fixture.back_up_another_history();
            if !has_only_databases {
                fixture.mark_as_salvaged();
                symlink("nowhere", fixture.path("state/b/dangling")).unwrap();
            }
            let before = fixture.state();
            let kept = fixture.replace(command);
            fixture.remove_record(&kept);
            fixture.undo(&kept);
            assert_eq!(fixture.state(), before, "{command}");
        }
    }
}

#[test]
fn replaced_directory_with_a_link_can_be_restored_to_another_place() {
    let fixture = Fixture::new();
    fixture.back_up_another_history();
    symlink("nowhere", fixture.path("state/b/dangling")).unwrap();
    let log = fs::read(fixture.path("state/b/raft-log.db")).unwrap();
    let kept = fixture.replace("recover apply plan.json --state-dir state");
    let output = fixture
        .run(&format!("restore {kept} elsewhere --force"))
        .expect_exit(0);
    assert!(!output.stdout.contains(RECORD), "{output}");
    assert!(fs::read(fixture.path("elsewhere/b/raft-log.db")).unwrap() == log);
}

#[test]
#[ignore = "extended: needs strace"]
fn repeating_an_interrupted_undo_completes_it() {
    for (has_run, flags) in [(false, ""), (true, "--allow GUARD-004")] {
        for kill_at in 2..=5 {
            let fixture = Fixture::new();
            let old_log = fs::read(fixture.path("state/c/raft-log.db")).unwrap();
            fixture.succeed("recover plan state --output plan.json");
            fixture.succeed("recover apply plan.json state");
            if has_run {
                fixture.set_term("a", 9 * TERM);
            }
            let point = file_names(&fixture.path("state")).remove(0);
            let undo = format!("undo state {point} --force {flags}");
            let kill = format!("inject=renameat2:signal=KILL:when={kill_at}");
            let killed = launcher("strace")
                .args(["-f", "-o", "trace", "-e", &kill, PROGRAM])
                .args(split_args(&undo))
                .current_dir(fixture.dir.path())
                .capture();
            assert_eq!(killed.status.code(), None, "{killed}");

            fixture
                .run(&undo)
                .expect_exit(0)
                .expect_in_stderr("to undo the interrupted command");
            assert!(!fixture.run("verify state").stdout.contains("NODE-004"));
            assert!(fs::read(fixture.path("state/c/raft-log.db")).unwrap() == old_log);
            assert_eq!(fixture.path("state/a").join(COPY_MARK).exists(), has_run);
        }
    }
}
