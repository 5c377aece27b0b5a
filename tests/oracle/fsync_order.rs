//! Traces the system calls of every command that writes state, to check that it survives a power
//! failure.
//!
//! After a power failure, a file that was not synced can be empty although its name exists. So each
//! command must sync its files before it renames them into place, and must sync the new names
//! before it exits.

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::path::{Path, PathBuf};

use crate::common::command::{THREE_SERVER_FLAGS, run};
use crate::common::output::Capture;
use crate::common::program::{PROGRAM, launcher};
use crate::common::state::{add_snapshot, create_test_cluster};

/// The system calls that modify or sync a file or a directory.
const TRACED_SYSCALLS: &str = "write,writev,pwrite64,pwritev,copy_file_range,sendfile,ftruncate,\
                               fallocate,openat,mkdir,mkdirat,unlink,unlinkat,rmdir,rename,\
                               renameat,renameat2,link,linkat,symlinkat,fsync,fdatasync,syncfs,\
                               sync";

/// A file or directory that was moved into a staging directory in order to be deleted.
struct RetiredPath {
    staged_path: PathBuf,
    old_parent: PathBuf,
}

/// Tracks which changes below `root` are durable while a trace is replayed.
#[derive(Default)]
struct DiskModel {
    root: PathBuf,
    /// The files and directories that have changed since they were last synced.
    unsynced: BTreeSet<PathBuf>,
    /// The final paths of everything that was renamed out of a staging directory.
    published: BTreeSet<PathBuf>,
    retired: Vec<RetiredPath>,
    /// A description of each call that came before a sync that it depends on.
    violations: Vec<String>,
}

impl DiskModel {
    /// Applies a successful system call, given as strace prints it.
    fn apply_syscall(&mut self, name: &str, arguments: &str) {
        let paths = parse_paths(arguments);
        match name {
            "fsync" | "fdatasync" => {
                self.unsynced.remove(&paths[0]);
            }
            "syncfs" | "sync" => self.unsynced.clear(),
            "openat" if !arguments.contains("O_CREAT") => {}
            "openat" | "mkdir" | "mkdirat" => {
                self.unsynced.insert(paths[0].clone());
                self.unsynced.insert(parent_dir(&paths[0]));
            }
            "unlink" | "unlinkat" | "rmdir" => self.check_removal(&paths[0]),
            "rename" | "renameat" | "renameat2" => {
                self.check_rename(&paths[0], &paths[1]);
                self.move_unsynced(&paths[0], &paths[1], arguments.contains("EXCHANGE"));
            }
            "link" | "linkat" | "symlinkat" => {
                panic!("{name}({arguments}): links are not modelled")
            }
            "sendfile" => {
                self.unsynced.insert(paths[0].clone());
            }
            // All other calls write to their last file argument.
            _ => {
                self.unsynced.insert(paths.last().unwrap().clone());
            }
        }
    }

    /// Returns whether `path` has a hidden component that other programs ignore. The replaced state
    /// in `.replaced-*` does not count, because it must be durable.
    fn is_staged(&self, path: &Path) -> bool {
        path.strip_prefix(&self.root)
            .unwrap()
            .iter()
            .any(|component| {
                let name = component.to_str().unwrap();
                name.starts_with('.') && !name.starts_with(".replaced-")
            })
    }

    /// Records a violation if `path` is deleted before the rename that retired it is durable.
    fn check_removal(&mut self, path: &Path) {
        let unsynced_retirement = self.retired.iter().find(|retired| {
            path.starts_with(&retired.staged_path) && self.unsynced.contains(&retired.old_parent)
        });
        if let Some(retired) = unsynced_retirement {
            self.violations.push(format!(
                "{} was removed before its former directory {} was synced",
                path.display(),
                retired.old_parent.display()
            ));
        }
    }

    /// Records a rename into or out of staging, and a violation for each unsynced path that it
    /// publishes.
    fn check_rename(&mut self, from: &Path, to: &Path) {
        if self.is_staged(from) && !self.is_staged(to) {
            for path in &self.unsynced {
                if path.starts_with(from) {
                    self.violations.push(format!(
                        "{} was published before it was synced",
                        path.display()
                    ));
                }
            }
            self.published.insert(to.to_owned());
        }
        if self.is_staged(to) && !self.is_staged(from) {
            self.retired.push(RetiredPath {
                staged_path: to.to_owned(),
                old_parent: parent_dir(from),
            });
        }
    }

    /// Updates the unsynced paths after a rename, which also modifies both parent directories.
    fn move_unsynced(&mut self, from: &Path, to: &Path, is_exchange: bool) {
        for path in std::mem::take(&mut self.unsynced) {
            let new_path = match (path.strip_prefix(from), path.strip_prefix(to)) {
                (Ok(rest), _) => to.join(rest),
                (_, Ok(rest)) if is_exchange => from.join(rest),
                _ => path,
            };
            self.unsynced.insert(new_path);
        }
        self.unsynced.extend([parent_dir(from), parent_dir(to)]);
    }
}

fn parent_dir(path: &Path) -> PathBuf {
    path.parent().unwrap().to_owned()
}

/// Returns the paths in the arguments of a system call. `strace -y` prints a descriptor as
/// `3</path>`, and a quoted name after a descriptor is relative to it.
fn parse_paths(arguments: &str) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = Vec::new();
    let mut follows_descriptor = false;
    for argument in arguments.split(", ") {
        let quoted_name = argument
            .strip_prefix('"')
            .and_then(|rest| rest.strip_suffix('"'));
        let descriptor = argument
            .strip_suffix('>')
            .and_then(|rest| rest.split_once('<'));
        if let Some(name) = quoted_name {
            let directory = if follows_descriptor {
                paths.pop().unwrap()
            } else {
                PathBuf::new()
            };
            paths.push(directory.join(name));
            follows_descriptor = false;
        } else if let Some((_, path)) = descriptor {
            paths.push(PathBuf::from(path));
            follows_descriptor = true;
        }
    }
    paths
}

/// Returns the calls in the output of `strace -f` in the order of their completion. A call that
/// strace split into two lines, because another thread interrupted it, is joined again.
fn completed_calls(trace: &str) -> Vec<String> {
    let mut unfinished_by_thread = HashMap::new();
    let mut calls = Vec::new();
    for line in trace.lines() {
        let (thread, text) = line.split_once(' ').unwrap();
        let text = text.trim_start();
        let resumed = text
            .strip_prefix("<... ")
            .and_then(|rest| rest.split_once(" resumed>"));
        if let Some(start) = text.strip_suffix(" <unfinished ...>") {
            unfinished_by_thread.insert(thread, start);
        } else if let Some((_, end)) = resumed {
            let start = unfinished_by_thread.remove(thread).unwrap();
            calls.push(format!("{start}{end}"));
        } else {
            calls.push(text.to_owned());
        }
    }
    calls
}

/// Runs the program under strace, and replays its successful calls on paths below `root`.
fn trace_command(root: &Path, args: &[&str]) -> DiskModel {
    let trace_path = root.join("trace");
    launcher("strace")
        .args(["-f", "-y", "-qq", "-s", "0", "-e", "signal=none"])
        .args(["-e", &format!("trace={TRACED_SYSCALLS}")])
        .arg("-o")
        .arg(&trace_path)
        .arg(PROGRAM)
        .args(args)
        .capture()
        .expect_exit(0);

    let mut disk = DiskModel {
        root: root.to_owned(),
        ..DiskModel::default()
    };
    for line in completed_calls(&fs::read_to_string(&trace_path).unwrap()) {
        let (call, result) = line.rsplit_once(" = ").unwrap();
        let (name, arguments) = call
            .trim_end()
            .strip_suffix(')')
            .unwrap()
            .split_once('(')
            .unwrap();
        if arguments.contains(root.to_str().unwrap()) && !result.starts_with('-') {
            disk.apply_syscall(name, arguments);
        }
    }
    disk
}

/// Runs the program with `args`. Asserts that it syncs in the right order, publishes at least
/// `min_published` paths, and leaves nothing unsynced.
fn assert_durable(root: &Path, args: &[&str], min_published: usize) {
    let disk = trace_command(root, args);
    assert_eq!(disk.violations, [""; 0], "{args:?}");
    assert!(
        disk.published.len() >= min_published,
        "{args:?}: {:?}",
        disk.published
    );
    let unsynced: Vec<&PathBuf> = disk.unsynced.iter().filter(|path| path.exists()).collect();
    assert!(
        unsynced.is_empty(),
        "{args:?} exited without syncing {unsynced:?}"
    );
}

/// Returns the path of `name` below `root`, as a command-line argument.
fn path_arg(root: &Path, name: &str) -> String {
    root.join(name).to_str().unwrap().to_owned()
}

/// Returns the path of the only backup in `backup_dir`.
fn only_backup(backup_dir: &str) -> String {
    let entries: Vec<_> = fs::read_dir(backup_dir).unwrap().collect();
    let [Ok(entry)] = entries.as_slice() else {
        panic!("{entries:?}")
    };
    entry.path().to_str().unwrap().to_owned()
}

#[test]
fn every_command_syncs_files_before_publishing_and_names_before_exiting() {
    let dir = tempfile::tempdir().unwrap();
    let root = &dir.path().canonicalize().unwrap();
    let state_dir = create_test_cluster(root);
    for id in ["a", "b", "c"] {
        add_snapshot(&state_dir.join(id), 2, 1);
    }
    let state = &path_arg(root, "state");

    // Back up to a directory, to an archive, and next to an existing backup.
    let directories = &path_arg(root, "directory");
    let archives = &path_arg(root, "archive");
    let backup = ["backup", "--state-dir", state, "--backup-dir"];
    assert_durable(root, &[&backup[..], &[directories]].concat(), 1);
    let directory_backup = &only_backup(directories);
    assert_durable(root, &[&backup[..], &[archives, "--archive"]].concat(), 1);
    let archive_backup = &only_backup(archives);
    assert_durable(root, &[&backup[..], &[directories]].concat(), 1);

    // Generate so many files that the command syncs the entire file system at once.
    let ids: Vec<String> = (0..40).map(|number| format!("s{number}")).collect();
    let addresses = ids.join(":1,") + ":1";
    assert_durable(
        root,
        &[
            "generate",
            "--nodes",
            &addresses,
            "--server-ids",
            &ids.join(","),
            "--initial-leader",
            "s0",
            "--output-dir",
            &path_arg(root, "many"),
        ],
        41,
    );

    // Generate into a new directory, and then over the existing state.
    let import_file = &path_arg(root, "lines");
    fs::write(import_file, "{\"index\":1,\"term\":1,\"type\":1}\n").unwrap();
    let generated = path_arg(root, "new/directory");
    let generate = [
        &["generate"],
        &THREE_SERVER_FLAGS[..],
        &["--output-dir", &generated],
    ]
    .concat();
    assert_durable(root, &generate, 4);
    assert_durable(
        root,
        &[&generate[..], &["--force", "--initial-term", "7"]].concat(),
        4,
    );

    // Restore into a new directory, and then over the existing state.
    let restore = ["restore", "--force", "--backup-dir"];
    let restored = &path_arg(root, "restored");
    assert_durable(
        root,
        &[&restore[..], &[directory_backup, "--state-dir", restored]].concat(),
        3,
    );
    assert_durable(
        root,
        &[&restore[..], &[archive_backup, "--state-dir", state]].concat(),
        3,
    );

    // Compact, import, salvage and prune.
    assert_durable(root, &["compact", "--state-dir", state, "--in-place"], 6);
    let compacted = &path_arg(root, "compacted");
    assert_durable(
        root,
        &["compact", "--state-dir", state, "--output-dir", compacted],
        3,
    );
    let imported = &path_arg(root, "imported");
    assert_durable(
        root,
        &["log", "import", "--state-dir", imported, import_file],
        1,
    );
    let server = &path_arg(root, "state/a");
    let salvaged = &path_arg(root, "salvaged");
    assert_durable(
        root,
        &["salvage", "--state-dir", server, "--output-dir", salvaged],
        1,
    );
    assert_durable(root, &["backups", "prune", directories, "--keep", "1"], 0);

    // Plan and apply a recovery. Restored state has the same risks as its backup.
    let plan = &path_arg(root, "plan.json");
    assert_durable(
        root,
        &[
            "recover",
            "plan",
            state,
            "--allow",
            "RECOVER-001,RECOVER-002",
            "--output",
            plan,
        ],
        1,
    );
    assert_durable(root, &["recover", "apply", plan, "--state-dir", state], 3);
    run(&["verify", "--state-dir", state, "--expect", plan]).expect_exit(0);
}
