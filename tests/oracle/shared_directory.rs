//! A directory that two machines share: two mounts of one directory, by a program of ours that has the locks of NFS.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;
use std::thread;

use rustix::fs::{FlockOperation, flock};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::common::number;
use crate::common::state::{cluster, run};

static PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| {
    let oracle = Path::new(env!("CARGO_MANIFEST_DIR")).join("oracle");
    let built = Command::new(oracle.join("build.sh"))
        .arg("nfs")
        .output()
        .unwrap();
    assert!(
        built.status.success(),
        "{}",
        String::from_utf8_lossy(&built.stderr)
    );
    oracle.join("bin/nfs")
});

/// One machine's view of a directory, until it is dropped.
struct Mount {
    path: PathBuf,
    program: Child,
}

impl Mount {
    fn new(directory: &Path, path: PathBuf) -> Mount {
        fs::create_dir(&path).unwrap();
        let mut program = Command::new(&*PROGRAM)
            .arg(directory)
            .arg(&path)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut said = [0; 7];
        let is_there = program
            .stdout
            .as_mut()
            .unwrap()
            .read_exact(&mut said)
            .is_ok();
        assert!(
            is_there,
            "a FUSE file system can't be mounted: this needs /dev/fuse, and root or fusermount3"
        );
        Mount { path, program }
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        kill_process(Pid::from_child(&self.program), Signal::TERM).unwrap();
        self.program.wait().unwrap();
    }
}

/// Runs the command; what it printed as JSON.
fn json(arguments: &[&str]) -> Value {
    let (status, stdout, stderr) = run(&[arguments, &["--format", "json"]].concat());
    assert_eq!(status, 0, "{arguments:?}: {stdout}{stderr}");
    serde_json::from_str(&stdout).unwrap()
}

/// Calls `each` on both machines and returns when both have ended.
fn at_the_same_time(machines: &[Mount; 2], each: impl Fn(usize, &Path) + Sync) {
    thread::scope(|scope| {
        for (number, machine) in machines.iter().enumerate() {
            let each = &each;
            scope.spawn(move || each(number, &machine.path));
        }
    });
}

/// The directory that is shared, in which nothing else is, and two machines that share it.
fn shared(dir: &Path) -> (PathBuf, [Mount; 2]) {
    let directory = dir.join("shared");
    fs::create_dir(&directory).unwrap();
    let machines = ["one", "two"].map(|name| Mount::new(&directory, dir.join(name)));
    (directory, machines)
}

/// What the test rests on: who relied on such a lock would find it free.
#[test]
fn a_lock_on_a_shared_directory_is_known_to_one_machine() {
    let dir = tempfile::tempdir().unwrap();
    let (_, machines) = shared(dir.path());
    let lock = |machine: &Mount| {
        let directory = File::open(&machine.path).unwrap();
        flock(&directory, FlockOperation::NonBlockingLockExclusive)
            .is_ok()
            .then_some(directory)
    };
    let first = lock(&machines[0]);
    assert!(first.is_some() && lock(&machines[0]).is_none() && lock(&machines[1]).is_some());
}

/// `SHARED_BACKUPS=200` makes as many on each machine.
#[test]
fn two_machines_back_up_into_one_directory_at_the_same_time() {
    let count = number("SHARED_BACKUPS", 25);
    let dir = tempfile::tempdir().unwrap();
    let state = cluster(dir.path());
    let (directory, machines) = shared(dir.path());
    at_the_same_time(&machines, |_, machine| {
        let backups = machine.join("all/backups");
        for number in 0..count {
            let form: &[&str] = if number % 2 == 0 { &[] } else { &["--archive"] };
            let place = [
                "--state-dir",
                state.to_str().unwrap(),
                "--backup-dir",
                backups.to_str().unwrap(),
            ];
            json(&[&["backup"], &place[..], form].concat());
        }
    });
    let backups = directory.join("all/backups");
    let names: BTreeSet<_> = fs::read_dir(&backups)
        .unwrap()
        .map(|entry| entry.unwrap().file_name())
        .collect();
    assert_eq!(names.len() as u64, 2 * count, "{names:?}");
    for name in names {
        json(&["backups", "verify", backups.join(name).to_str().unwrap()]);
    }
}

#[test]
fn two_machines_generate_into_one_directory_at_the_same_time() {
    let dir = tempfile::tempdir().unwrap();
    let (directory, machines) = shared(dir.path());
    let (ids, nodes) = (["a", "b"], "a.example:50050,b.example:50050");
    for round in 0..10 {
        at_the_same_time(&machines, |number, machine| {
            let output = machine.join(format!("state{round}"));
            let place = [
                "--output-dir",
                output.to_str().unwrap(),
                "--only",
                ids[number],
            ];
            let flags = [
                "generate",
                "--server-ids",
                "a,b",
                "--nodes",
                nodes,
                "--initial-leader",
                "a",
            ];
            json(&[&flags[..], &place].concat());
        });
        let state = directory.join(format!("state{round}"));
        json(&["verify", "--state-dir", state.to_str().unwrap()]);
        let left = fs::read_dir(&state)
            .unwrap()
            .map(|entry| entry.unwrap().file_name());
        assert_eq!(
            left.filter(|name| name.to_string_lossy().starts_with('.'))
                .count(),
            0,
            "nothing is left over"
        );
    }
}
