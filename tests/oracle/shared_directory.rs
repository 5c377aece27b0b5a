//! Tests two hosts that write to one shared directory. Each host is simulated by a FUSE mount of
//! that directory (oracle/nfs), which has the locking behaviour of NFS.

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

use crate::common::command::run;
use crate::common::env_number;
use crate::common::state::create_test_cluster;

/// The path of the FUSE server, which is built on first use.
static FUSE_SERVER: LazyLock<PathBuf> = LazyLock::new(|| {
    let oracle_dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("oracle");
    let output = Command::new(oracle_dir.join("build.sh"))
        .arg("nfs")
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    oracle_dir.join("bin/nfs")
});

/// One host's mount of the shared directory. It is unmounted on drop.
struct HostMount {
    path: PathBuf,
    server: Child,
}

impl HostMount {
    /// Mounts `shared_dir` at the new directory `path`.
    fn new(shared_dir: &Path, path: PathBuf) -> HostMount {
        fs::create_dir(&path).unwrap();
        let mut server = Command::new(&*FUSE_SERVER)
            .arg(shared_dir)
            .arg(&path)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();

        // The server prints a message when the mount is ready.
        let mut message = [0; 7];
        let is_mounted = server
            .stdout
            .as_mut()
            .unwrap()
            .read_exact(&mut message)
            .is_ok();
        assert!(
            is_mounted,
            "cannot mount a FUSE file system: this needs /dev/fuse, and root or fusermount3"
        );
        HostMount { path, server }
    }

    /// Locks the mounted directory. Returns `None` if this host sees an existing lock.
    fn try_lock(&self) -> Option<File> {
        let directory = File::open(&self.path).unwrap();
        flock(&directory, FlockOperation::NonBlockingLockExclusive).ok()?;
        Some(directory)
    }
}

impl Drop for HostMount {
    fn drop(&mut self) {
        kill_process(Pid::from_child(&self.server), Signal::TERM).unwrap();
        self.server.wait().unwrap();
    }
}

/// Runs the program with `--format json`, asserts that it succeeds, and returns its output.
fn run_json(args: &[&str]) -> Value {
    run(&[args, &["--format", "json"]].concat())
        .expect_exit(0)
        .json()
}

/// Calls `action` concurrently with the position and the mount point of each host, and waits for
/// both calls.
fn on_both_hosts(hosts: &[HostMount; 2], action: impl Fn(usize, &Path) + Sync) {
    let action = &action;
    thread::scope(|scope| {
        for (position, host) in hosts.iter().enumerate() {
            scope.spawn(move || action(position, &host.path));
        }
    });
}

/// Creates an empty directory below `dir`, and returns it with two mounts of it.
fn mount_shared_directory(dir: &Path) -> (PathBuf, [HostMount; 2]) {
    let shared_dir = dir.join("shared");
    fs::create_dir(&shared_dir).unwrap();
    let hosts = ["one", "two"].map(|name| HostMount::new(&shared_dir, dir.join(name)));
    (shared_dir, hosts)
}

/// Checks the premise of the other tests: a lock on the directory does not exclude the other host.
#[test]
fn directory_lock_is_visible_only_on_one_host() {
    let dir = tempfile::tempdir().unwrap();
    let (_, hosts) = mount_shared_directory(dir.path());

    let lock = hosts[0].try_lock();
    assert!(lock.is_some());
    assert!(hosts[0].try_lock().is_none());
    assert!(hosts[1].try_lock().is_some());
}

/// The environment variable `SHARED_BACKUPS` sets the number of backups per host.
#[test]
fn two_hosts_back_up_into_one_directory_concurrently() {
    let count = env_number("SHARED_BACKUPS", 25);
    let dir = tempfile::tempdir().unwrap();
    let state = create_test_cluster(dir.path());
    let (shared_dir, hosts) = mount_shared_directory(dir.path());

    on_both_hosts(&hosts, |_, mount_point| {
        let backups = mount_point.join("all/backups");
        for round in 0..count {
            let mut args = vec![
                "backup",
                "--state-dir",
                state.to_str().unwrap(),
                "--backup-dir",
                backups.to_str().unwrap(),
            ];
            if round % 2 == 1 {
                args.push("--archive");
            }
            run_json(&args);
        }
    });

    let backups = shared_dir.join("all/backups");
    let names: BTreeSet<_> = fs::read_dir(&backups)
        .unwrap()
        .map(|entry| entry.unwrap().file_name())
        .collect();
    assert_eq!(names.len() as u64, 2 * count, "{names:?}");
    for name in names {
        run_json(&["backups", "verify", backups.join(name).to_str().unwrap()]);
    }
}

#[test]
fn two_hosts_generate_into_one_directory_concurrently() {
    let dir = tempfile::tempdir().unwrap();
    let (shared_dir, hosts) = mount_shared_directory(dir.path());
    let ids = ["a", "b"];
    for round in 0..10 {
        let state_name = format!("state{round}");
        on_both_hosts(&hosts, |position, mount_point| {
            let output_dir = mount_point.join(&state_name);
            run_json(&[
                "generate",
                "--lock-timeout=1m",
                "--server-ids",
                "a,b",
                "--nodes",
                "a.example:50050,b.example:50050",
                "--initial-leader",
                "a",
                "--output-dir",
                output_dir.to_str().unwrap(),
                "--only",
                ids[position],
            ]);
        });

        let state = shared_dir.join(&state_name);
        run_json(&["verify", "--state-dir", state.to_str().unwrap()]);
        for entry in fs::read_dir(&state).unwrap() {
            let name = entry.unwrap().file_name();
            assert!(
                !name.to_string_lossy().starts_with('.'),
                "{name:?} was left behind"
            );
        }
    }
}
