//! When the power fails, what was not synced can be gone though its name is there: whatever a
//! command writes is on the disk before it takes its place, and so are the new names when the
//! command ends.

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::common::command::THREE;
use crate::common::state::{cluster, run, snapshot};

/// All calls that change a file or a directory here, or have the disk write one.
const CALLS: &str = "write,writev,pwrite64,pwritev,copy_file_range,sendfile,ftruncate,fallocate,openat,mkdir,mkdirat,\
    unlink,unlinkat,rmdir,rename,renameat,renameat2,link,linkat,symlinkat,fsync,fdatasync,syncfs,sync";

/// What a trace tells of the disk.
#[derive(Default)]
struct Disk {
    root: PathBuf,
    /// Files with bytes and directories with names that may not be on the disk.
    unsynced: BTreeSet<PathBuf>,
    /// Names that came from a stage to their place.
    placed: BTreeSet<PathBuf>,
    /// What was moved from its place to be removed, and the directory that it was in.
    moved_away: Vec<(PathBuf, PathBuf)>,
    wrong: Vec<String>,
}

impl Disk {
    /// Takes note of a call, which ended well.
    fn call(&mut self, name: &str, arguments: &str) {
        let paths = paths(arguments);
        match name {
            "fsync" | "fdatasync" => drop(self.unsynced.remove(&paths[0])),
            "syncfs" | "sync" => self.unsynced.clear(),
            "openat" if !arguments.contains("O_CREAT") => {}
            "openat" | "mkdir" | "mkdirat" => {
                self.unsynced
                    .extend([paths[0].clone(), paths[0].parent().unwrap().to_owned()]);
            }
            "unlink" | "unlinkat" | "rmdir" => {
                let is_early = |(to, from): &&(PathBuf, PathBuf)| {
                    paths[0].starts_with(to) && self.unsynced.contains(from)
                };
                if let Some((_, from)) = self.moved_away.iter().find(is_early) {
                    let (path, from) = (paths[0].display(), from.display());
                    self.wrong.push(format!(
                        "{path} was removed before {from} was synced, which it had a name in"
                    ));
                }
            }
            "rename" | "renameat" | "renameat2" => {
                self.rename(&paths[0], &paths[1], arguments.contains("EXCHANGE"))
            }
            "link" | "linkat" | "symlinkat" => panic!("{name}({arguments}): no command does that"),
            "sendfile" => drop(self.unsynced.insert(paths[0].clone())),
            // Of two files the second is written to.
            _ => drop(self.unsynced.insert(paths.last().unwrap().clone())),
        }
    }

    /// Whether a path has a name that no other program looks at, or is in a directory of such a
    /// name.
    fn is_staged(&self, path: &Path) -> bool {
        let is_hidden = |name: &str| name.starts_with('.') && !name.starts_with(".replaced-");
        path.strip_prefix(&self.root)
            .unwrap()
            .iter()
            .any(|name| is_hidden(name.to_str().unwrap()))
    }

    fn rename(&mut self, from: &Path, to: &Path, is_exchange: bool) {
        if self.is_staged(from) && !self.is_staged(to) {
            let early = self.unsynced.iter().filter(|path| path.starts_with(from));
            self.wrong.extend(
                early.map(|path| format!("{} took its place before it was synced", path.display())),
            );
            self.placed.insert(to.to_owned());
        }
        if self.is_staged(to) && !self.is_staged(from) {
            self.moved_away
                .push((to.to_owned(), from.parent().unwrap().to_owned()));
        }
        let moved = |path: &PathBuf| match (path.strip_prefix(from), path.strip_prefix(to)) {
            (Ok(rest), _) => to.join(rest),
            (_, Ok(rest)) if is_exchange => from.join(rest),
            _ => path.clone(),
        };
        self.unsynced = self.unsynced.iter().map(moved).collect();
        self.unsynced
            .extend([from, to].map(|path| path.parent().unwrap().to_owned()));
    }
}

/// The files and directories that a call is about: a name is within the directory before it, and a
/// descriptor has its path.
fn paths(arguments: &str) -> Vec<PathBuf> {
    let mut found: Vec<PathBuf> = Vec::new();
    let mut is_directory = false;
    for argument in arguments.split(", ") {
        if let Some(name) = argument
            .strip_prefix('"')
            .and_then(|rest| rest.strip_suffix('"'))
        {
            let directory = if is_directory {
                found.pop().unwrap()
            } else {
                PathBuf::new()
            };
            found.push(directory.join(name));
            is_directory = false;
        } else if let Some((_, path)) = argument
            .strip_suffix('>')
            .and_then(|rest| rest.split_once('<'))
        {
            found.push(PathBuf::from(path));
            is_directory = true;
        }
    }
    found
}

/// Runs a command and returns what it did to the disk below `root`.
fn traced(root: &Path, args: &[&str]) -> Disk {
    let trace = root.join("trace");
    let mut strace = Command::new("strace");
    strace
        .args([
            "-f",
            "-y",
            "-qq",
            "-s",
            "0",
            "-e",
            "signal=none",
            "-e",
            &format!("trace={CALLS}"),
            "-o",
        ])
        .arg(&trace);
    let output = strace
        .arg(env!("CARGO_BIN_EXE_op-conductor-init"))
        .args(args)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{args:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    let (mut disk, mut begun) = (
        Disk {
            root: root.to_owned(),
            ..Disk::default()
        },
        HashMap::new(),
    );
    for line in fs::read_to_string(&trace).unwrap().lines() {
        let (thread, text) = line.split_once(' ').unwrap();
        let text = text.trim_start();
        if let Some(beginning) = text.strip_suffix(" <unfinished ...>") {
            begun.insert(thread.to_owned(), beginning.to_owned());
            continue;
        }
        let whole = match text
            .strip_prefix("<... ")
            .and_then(|rest| rest.split_once(" resumed>"))
        {
            Some((_, end)) => begun.remove(thread).unwrap() + end,
            None => text.to_owned(),
        };
        let (call, result) = whole.rsplit_once(" = ").unwrap();
        let (name, arguments) = call
            .trim_end()
            .strip_suffix(')')
            .unwrap()
            .split_once('(')
            .unwrap();
        if arguments.contains(root.to_str().unwrap()) && !result.starts_with('-') {
            disk.call(name, arguments);
        }
    }
    disk
}

/// The path of the only entry of a directory.
fn only_entry(directory: &Path) -> PathBuf {
    let entries: Vec<_> = fs::read_dir(directory).unwrap().collect();
    let [Ok(entry)] = entries.as_slice() else {
        panic!("{entries:?}")
    };
    entry.path()
}

#[test]
fn what_takes_its_place_is_on_the_disk_and_so_is_its_name() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().canonicalize().unwrap();
    let state = cluster(&root);
    ["a", "b", "c"]
        .iter()
        .for_each(|id| snapshot(&state.join(id), 2, 1));
    let path = |name: &str| root.join(name).to_str().unwrap().to_owned();
    let (state, plan) = (path("state"), path("plan.json"));
    let backup = |to: &str, more: &[&str]| {
        check(
            &root,
            &[
                &["backup", "--state-dir", &state, "--backup-dir", &path(to)],
                more,
            ]
            .concat(),
            1,
        );
        only_entry(&root.join(to)).to_str().unwrap().to_owned()
    };
    let (directory, archive) = (backup("directory", &[]), backup("archive", &["--archive"]));
    // Another one, and one of so many files that all of the volume is synced at once.
    check(
        &root,
        &[
            "backup",
            "--state-dir",
            &state,
            "--backup-dir",
            &path("directory"),
        ],
        1,
    );
    let many: Vec<String> = (0..40).map(|number| format!("s{number}")).collect();
    let (ids, nodes) = (many.join(","), many.join(":1,") + ":1");
    let of_many = [
        "generate",
        "--nodes",
        &nodes,
        "--server-ids",
        &ids,
        "--initial-leader",
        "s0",
        "--output-dir",
    ];
    check(&root, &[&of_many[..], &[&path("many")]].concat(), 41);
    let lines = path("lines");
    fs::write(&lines, "{\"index\":1,\"term\":1,\"type\":1}\n").unwrap();
    let generate = [&["generate"], &THREE[..]].concat();
    for (args, least) in [
        (
            [&generate[..], &["--output-dir", &path("new/directory")]].concat(),
            4,
        ),
        (
            [
                &generate[..],
                &[
                    "--output-dir",
                    &path("new/directory"),
                    "--force",
                    "--initial-term",
                    "7",
                ],
            ]
            .concat(),
            4,
        ),
        (
            vec![
                "restore",
                "--force",
                "--backup-dir",
                &directory,
                "--state-dir",
                &path("restored"),
            ],
            3,
        ),
        (
            vec![
                "restore",
                "--force",
                "--backup-dir",
                &archive,
                "--state-dir",
                &state,
            ],
            3,
        ),
        (vec!["compact", "--state-dir", &state, "--in-place"], 6),
        (
            vec![
                "compact",
                "--state-dir",
                &state,
                "--output-dir",
                &path("compacted"),
            ],
            3,
        ),
        (
            vec!["log", "import", "--state-dir", &path("imported"), &lines],
            1,
        ),
        (
            vec![
                "salvage",
                "--state-dir",
                &path("state/a"),
                "--output-dir",
                &path("salvaged"),
            ],
            1,
        ),
        (
            vec!["backups", "prune", &path("directory"), "--keep", "1"],
            0,
        ),
        (
            vec![
                "recover",
                "plan",
                &state,
                "--allow",
                "RECOVER-001",
                "--output",
                &plan,
            ],
            1,
        ),
        (vec!["recover", "apply", &plan, "--state-dir", &state], 3),
    ] {
        check(&root, &args, least);
    }
    assert_eq!(
        run(&["verify", "--state-dir", &state, "--expect", &plan]).0,
        0
    );
}

/// At least so many names must be new.
fn check(root: &Path, args: &[&str], least: usize) {
    let disk = traced(root, args);
    assert_eq!(disk.wrong, [""; 0], "{args:?}");
    assert!(disk.placed.len() >= least, "{args:?}: {:?}", disk.placed);
    let left: Vec<&PathBuf> = disk.unsynced.iter().filter(|path| path.exists()).collect();
    assert!(
        left.is_empty(),
        "{args:?} ended before these were on the disk: {left:?}"
    );
}
