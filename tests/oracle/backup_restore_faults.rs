//! Tests `backup` and `restore` under faults: SIGKILL, failing system calls, full disks, read-only
//! file systems and mount points. After the next command, the state must be entirely old or
//! entirely new.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use op_conductor_init::durable;

use crate::common::command::run;
use crate::common::output::{Capture, RunOutput};
use crate::common::state::{
    COPY_MARK, FileTree, add_snapshot, create_test_cluster, read_file_tree,
};
use crate::common::strace::{command_with_fault, kill_at_syscall};
use crate::history_oracle::copy_tree;

/// The system calls that change the disk. strace counts each call separately.
const MODIFYING_SYSCALLS: [&str; 8] = [
    "write",
    "mkdir,mkdirat",
    "renameat2",
    "fsync",
    "unlink,rmdir,unlinkat",
    "fchmod,fchmodat",
    "openat",
    "fdatasync",
];

fn backup_args<'a>(state: &'a Path, backups: &'a Path) -> [&'a str; 5] {
    [
        "backup",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
        backups.to_str().unwrap(),
    ]
}

fn restore_args<'a>(backup: &'a Path, state: &'a Path) -> [&'a str; 6] {
    [
        "restore",
        "--force",
        "--backup-dir",
        backup.to_str().unwrap(),
        "--state-dir",
        state.to_str().unwrap(),
    ]
}

/// Backs up `state` into the directory `backups`, and returns the path of the new backup.
fn create_backup(state: &Path, backups: &Path) -> PathBuf {
    let report = run(&[&backup_args(state, backups)[..], &["--format", "json"]].concat())
        .expect_exit(0)
        .json();
    PathBuf::from(report["backup"].as_str().unwrap())
}

/// Returns the files below `state`, without the hidden directories in which `restore` stages and
/// keeps state, and without the copy marks.
fn visible_files(state: &Path) -> FileTree {
    let mut files = read_file_tree(state);
    files.retain(|path, _| !path.starts_with('.') && !path.ends_with(COPY_MARK));
    files
}

/// Returns the names in `dir`, or nothing if the directory does not exist.
fn entry_names(dir: &Path) -> Vec<String> {
    let Ok(entries) = fs::read_dir(dir) else {
        return Vec::new();
    };
    entries
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect()
}

/// Replaces `state` with a copy of `pristine`.
fn reset_state(state: &Path, pristine: &Path) {
    fs::remove_dir_all(state).unwrap();
    copy_tree(pristine, state);
}

/// Runs the program, and makes call number `nth` of `syscalls` fail with `errno`. Returns `None` if
/// the program made fewer calls.
fn fail_at_syscall(
    args: &[&str],
    syscalls: &str,
    errno: &str,
    nth: u32,
    trace_path: &Path,
) -> Option<RunOutput> {
    let output = command_with_fault(syscalls, &format!("error={errno}"), nth, trace_path)
        .args(args)
        .capture_lossy();
    let was_injected = fs::read_to_string(trace_path).unwrap().contains("INJECTED");
    was_injected.then_some(output)
}

/// Completes or rolls back an interrupted replacement in `state`. Every command that writes there
/// does so first, so this imports `import_file` as an extra server and removes that server again.
fn settle_interrupted_replacement(state: &Path, import_file: &Path) {
    let extra_server = state.join("other");
    run(&[
        "log",
        "import",
        "--state-dir",
        extra_server.to_str().unwrap(),
        import_file.to_str().unwrap(),
    ])
    .expect_exit(0);
    fs::remove_dir_all(extra_server).unwrap();
}

#[test]
fn restore_killed_at_any_syscall_leaves_old_or_new_state() {
    // The backup has snapshots, and the state that it replaces has none.
    let dir = tempfile::tempdir_in("/dev/shm").unwrap();
    let state = create_test_cluster(dir.path());
    for id in ["a", "b", "c"] {
        add_snapshot(&state.join(id), 2, 1);
    }
    let backup = create_backup(&state, &dir.path().join("backups"));
    let new_files = visible_files(&state);
    for id in ["a", "b", "c"] {
        fs::remove_dir_all(state.join(id).join("snapshots")).unwrap();
    }
    let old_files = visible_files(&state);
    let pristine = dir.path().join("pristine");
    copy_tree(&state, &pristine);
    let import_file = dir.path().join("lines");
    fs::write(&import_file, "{\"index\":1,\"term\":1,\"type\":1}\n").unwrap();

    let args = restore_args(&backup, &state);
    let mut kill_count = 0;
    let mut completed_count = 0;
    for syscalls in MODIFYING_SYSCALLS {
        // Try each of the first calls, and a sample of the later ones.
        for nth in (1..60).chain((60..2000).step_by(37)) {
            if !kill_at_syscall(&args, syscalls, nth) {
                break;
            }
            kill_count += 1;
            settle_interrupted_replacement(&state, &import_file);

            let files = visible_files(&state);
            completed_count += u32::from(files == new_files);
            assert!(files == old_files || files == new_files, "{syscalls} {nth}");
            let has_staging_dir = entry_names(&state)
                .iter()
                .any(|name| name.starts_with(".op-conductor-init"));
            assert!(
                !has_staging_dir,
                "{syscalls} {nth}: a staging directory is left"
            );
            reset_state(&state, &pristine);
        }
        reset_state(&state, &pristine);
    }
    assert!(
        kill_count > 60 && completed_count > 0 && completed_count < kill_count,
        "{kill_count} kills, {completed_count} of them after the commit point"
    );
}

#[test]
fn partly_discarded_state_is_not_undone() {
    let dir = tempfile::tempdir_in("/dev/shm").unwrap();
    let state = create_test_cluster(dir.path());
    let pristine = dir.path().join("pristine");
    copy_tree(&state, &pristine);
    let old_files = visible_files(&state);
    for id in ["a", "b", "c"] {
        add_snapshot(&state.join(id), 2, 1);
    }
    let backup = create_backup(&state, &dir.path().join("backups"));
    let args = [&restore_args(&backup, &state)[..], &["--discard-replaced"]].concat();

    let mut refusal_count = 0;
    for nth in 1..60 {
        reset_state(&state, &pristine);
        if !kill_at_syscall(&args, "unlinkat", nth) {
            break;
        }
        let names = entry_names(&state);
        let Some(kept) = names.iter().find(|name| name.starts_with(".replaced-")) else {
            continue;
        };
        if run(&["restore", state.join(kept).to_str().unwrap(), "--force"]).exit_code() == 0 {
            assert!(visible_files(&state) == old_files, "killed at call {nth}");
        } else {
            refusal_count += 1;
        }
    }
    assert!(refusal_count > 0);
}

/// Returns whether `stderr` has the message of [`durable::Error::Unfinished`], for any staging
/// directory.
fn reports_unfinished_replacement(stderr: &str) -> bool {
    let cause = Box::new(durable::Error::Changed {
        path: PathBuf::new(),
    });
    let message = durable::Error::Unfinished {
        stage: PathBuf::from("STAGE"),
        cause,
    }
    .to_string();
    message.split("STAGE").all(|part| stderr.contains(part))
}

/// This test samples the calls of `restore`. `just attack` covers every call of every subcommand.
#[test]
fn restore_with_a_failing_syscall_leaves_old_or_new_state_or_reports_it() {
    // The state that the backup replaces has no stable stores.
    let dir = tempfile::tempdir_in("/dev/shm").unwrap();
    let state = create_test_cluster(dir.path());
    let backup = create_backup(&state, &dir.path().join("backups"));
    let new_files = visible_files(&state);
    for id in ["a", "b", "c"] {
        fs::remove_file(state.join(id).join("raft-stable.db")).unwrap();
    }
    let old_files = visible_files(&state);
    let pristine = dir.path().join("pristine");
    copy_tree(&state, &pristine);

    let trace_path = dir.path().join("trace");
    let args = [
        &restore_args(&backup, &state)[..],
        &["--allow", "GUARD-010"],
    ]
    .concat();
    let faults = [
        ("openat", "EMFILE"),
        ("write,mkdirat", "ENOSPC"),
        ("renameat2,fsync", "EIO"),
        ("unlinkat", "EACCES"),
    ];
    let mut failure_count = 0;
    for (syscalls, errno) in faults {
        for nth in (1..400).step_by(3) {
            let Some(output) = fail_at_syscall(&args, syscalls, errno, nth, &trace_path) else {
                break;
            };
            let files = visible_files(&state);
            let label = format!("{syscalls} {nth} {errno}: {output}");
            assert!(
                output.status.code().is_some_and(|code| code <= 2),
                "{label}"
            );
            if output.status.success() {
                assert!(files == new_files, "{label}");
            } else {
                assert!(
                    files == old_files
                        || files == new_files
                        || reports_unfinished_replacement(&output.stderr),
                    "{label}"
                );
                failure_count += 1;
            }

            // A second attempt always succeeds.
            run(&args).expect_exit(0);
            assert!(visible_files(&state) == new_files, "{label}");
            reset_state(&state, &pristine);
        }
    }
    assert!(failure_count > 20, "{failure_count} runs failed");
}

/// Asserts that every visible entry in `backups` is a valid backup.
fn assert_visible_backups_are_valid(backups: &Path, label: &str) {
    for name in entry_names(backups) {
        if !name.starts_with('.') {
            let output = run(&["backups", "verify", backups.join(name).to_str().unwrap()]);
            assert_eq!(output.exit_code(), 0, "{label}: {output}");
        }
    }
}

#[test]
fn backup_killed_at_any_syscall_is_complete_or_absent() {
    let dir = tempfile::tempdir_in("/dev/shm").unwrap();
    let state = create_test_cluster(dir.path());
    let original_files = read_file_tree(&state);
    let backups = dir.path().join("backups");

    let mut kill_count = 0;
    for format_flags in [&[][..], &["--archive"]] {
        let args = [&backup_args(&state, &backups)[..], format_flags].concat();
        for syscalls in MODIFYING_SYSCALLS {
            for nth in (1..40).chain((40..2000).step_by(61)) {
                if !kill_at_syscall(&args, syscalls, nth) {
                    fs::remove_dir_all(&backups).unwrap();
                    break;
                }
                kill_count += 1;
                assert_visible_backups_are_valid(&backups, &format!("{syscalls} {nth}"));

                // The next backup removes the partial one.
                create_backup(&state, &backups);
                assert!(
                    entry_names(&backups)
                        .iter()
                        .all(|name| !name.starts_with('.')),
                    "{syscalls} {nth}: a partial backup is left"
                );
                fs::remove_dir_all(&backups).unwrap();
            }
        }
    }
    assert!(kill_count > 60, "{kill_count} kills");
    assert!(
        read_file_tree(&state) == original_files,
        "a backup must not change its source"
    );
}

/// A tmpfs that is unmounted on drop. Mounting requires root.
struct Tmpfs {
    path: PathBuf,
}

impl Tmpfs {
    fn mount(path: PathBuf, size: &str) -> Tmpfs {
        fs::create_dir_all(&path).unwrap();
        let options = format!("size={size},mode=755");
        let status = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &options, "tmpfs"])
            .arg(&path)
            .status()
            .unwrap();
        assert!(status.success(), "mounting needs root");
        Tmpfs { path }
    }

    fn remount_read_only(&self) {
        let status = Command::new("mount")
            .args(["-o", "remount,ro"])
            .arg(&self.path)
            .status()
            .unwrap();
        assert!(status.success());
    }
}

impl Drop for Tmpfs {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg(&self.path).status();
    }
}

#[test]
fn full_disk_is_reported_in_advance_and_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let state = create_test_cluster(dir.path());

    // A backup that does not fit writes nothing.
    let backup_volume = Tmpfs::mount(dir.path().join("small"), "100k");
    let output = run(&backup_args(&state, &backup_volume.path.join("b")));
    assert_eq!(fs::read_dir(&backup_volume.path).unwrap().count(), 0);
    drop(backup_volume);
    output.expect_exit(2).expect_in_stderr("backups prune");

    // A restore that does not fit is refused.
    let backup = create_backup(&state, &dir.path().join("backups"));
    let target = Tmpfs::mount(dir.path().join("target"), "300k");
    copy_tree(&state.join("a"), &target.path.join("a"));
    copy_tree(&state.join("b"), &target.path.join("b"));
    let original_files = read_file_tree(&target.path);
    let args = restore_args(&backup, &target.path);
    run(&args).expect_exit(1).expect_in_stdout("GUARD-009");

    // If the safety check is overridden, the restore fails and cleans up.
    let output = run(&[&args[..], &["--allow", "GUARD-009"]].concat());
    assert_eq!(
        output.exit_code(),
        2,
        "the restore must run out of space: {output}"
    );
    assert!(
        read_file_tree(&target.path) == original_files,
        "the partial files must be removed"
    );
}

#[test]
fn read_only_state_can_be_backed_up_but_not_restored_over() {
    let dir = tempfile::tempdir().unwrap();
    let volume = Tmpfs::mount(dir.path().join("source"), "4m");
    let state = create_test_cluster(&volume.path);
    volume.remount_read_only();

    let backup = create_backup(&state, &dir.path().join("backups"));

    let original_files = read_file_tree(&state);
    run(&restore_args(&backup, &state)).expect_exit(2);
    assert!(read_file_tree(&state) == original_files);
}

#[test]
fn restore_succeeds_if_the_target_is_the_root_of_a_volume() {
    let dir = tempfile::tempdir().unwrap();
    let state = create_test_cluster(dir.path());
    let backup = create_backup(&state, &dir.path().join("backups"));

    // The volume holds the directories of all servers. The second restore replaces existing state.
    let cluster_volume = Tmpfs::mount(dir.path().join("volume"), "8m");
    fs::create_dir(cluster_volume.path.join("lost+found")).unwrap();
    run(&restore_args(&backup, &cluster_volume.path)).expect_exit(0);
    run(&restore_args(&backup, &cluster_volume.path)).expect_exit(0);
    let mut files = visible_files(&cluster_volume.path);
    assert!(files.remove("lost+found/").is_some());
    assert!(files == read_file_tree(&state));

    // The volume is the directory of one server, and holds unrelated state.
    let server_volume = Tmpfs::mount(dir.path().join("own/a"), "8m");
    let server_dir = &server_volume.path;
    fs::create_dir(server_dir.join("lost+found")).unwrap();
    copy_tree(
        &cluster_volume.path.join("b/raft-log.db"),
        &server_dir.join("raft-log.db"),
    );
    fs::create_dir_all(server_dir.join("snapshots/1-9-1")).unwrap();
    let mut args = restore_args(&backup, server_dir).to_vec();
    args.extend(["--node", "a"]);
    for id in ["GUARD-002", "GUARD-004", "GUARD-005", "GUARD-010"] {
        args.extend(["--allow", id]);
    }
    run(&args).expect_exit(0);
    let files = visible_files(server_dir);
    assert_eq!(
        files["raft-log.db"],
        read_file_tree(&state.join("a"))["raft-log.db"]
    );
    assert_eq!(
        files.keys().collect::<Vec<_>>(),
        ["lost+found/", "raft-log.db", "raft-stable.db", "snapshots/"]
    );
}

/// Returns the inode number and the change time of `path`. They reveal a rename even if it was
/// undone.
fn inode_and_ctime(path: &Path) -> (u64, i64, i64) {
    let metadata = fs::metadata(path).unwrap();
    (metadata.ino(), metadata.ctime(), metadata.ctime_nsec())
}

/// A server directory that contains a mount point, for example for its snapshots, is refused too.
#[test]
fn server_directory_that_is_a_mount_point_is_refused_before_any_change() {
    for mount_point in ["b", "b/snapshots"] {
        let dir = tempfile::tempdir().unwrap();
        let state = create_test_cluster(dir.path());
        let volume = Tmpfs::mount(state.join(mount_point), "4m");
        fs::write(volume.path.join("mine"), "mine").unwrap();
        let original_inode = inode_and_ctime(&state.join("a"));
        let original_files = read_file_tree(&state);

        let stderr = run(&[
            "generate",
            "--force",
            "--nodes",
            "a.example:50050,b.example:50050,c.example:50050",
            "--server-ids",
            "a,b,c",
            "--initial-leader",
            "a",
            "--initial-term",
            "9",
            "--output-dir",
            state.to_str().unwrap(),
        ])
        .expect_exit(1)
        .stderr;
        let expected = durable::Error::MountPoint {
            path: Path::new("state").join(mount_point),
        };
        assert!(stderr.contains(&expected.to_string()), "{stderr}");
        assert_eq!(inode_and_ctime(&state.join("a")), original_inode);
        assert!(read_file_tree(&state) == original_files);
    }
}
