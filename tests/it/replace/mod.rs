//! The verbs that write, on directories that somebody else prepared: nothing lost, nothing followed, nothing left behind.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use insta::assert_snapshot;
use op_conductor_init::backup::NoBackup;
use op_conductor_init::compact::{Destination, compact};
use op_conductor_init::durable;
use op_conductor_init::state::{StateDir, lock};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::Watching;
use crate::common::state::{cluster, put, run, snapshot, tree};
use crate::common::temp_dir;

const HEAD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v3.ssz");
const NODES: &str = "a.example:50050,b.example:50050,c.example:50050";
const CLUSTER: [&str; 8] = [
    "--nodes",
    NODES,
    "--server-ids",
    "a,b,c",
    "--initial-leader",
    "a",
    "--unsafe-head",
    HEAD,
];

/// The state of a cluster, and a backup of a newer one with the same servers.
struct Place {
    dir: TempDir,
    state: PathBuf,
    newer: PathBuf,
}

impl Place {
    fn new() -> Place {
        let dir = temp_dir();
        let state = cluster(dir.path());
        let newer = dir.path().join("newer");
        let place = Place { dir, state, newer };
        assert_eq!(place.generate(&place.newer, &["--initial-term", "50"]).0, 0);
        place
    }

    fn path(&self, path: &str) -> PathBuf {
        self.dir.path().join(path)
    }

    fn backup(&self, of: &Path) -> PathBuf {
        let backups = self.path("backups");
        let flags = [
            "backup",
            "--format",
            "json",
            "--state-dir",
            of.to_str().unwrap(),
            "--backup-dir",
        ];
        let (code, stdout, stderr) = run(&[&flags[..], &[backups.to_str().unwrap()]].concat());
        assert_eq!(code, 0, "{stderr}");
        PathBuf::from(
            serde_json::from_str::<Value>(&stdout).unwrap()["backup"]
                .as_str()
                .unwrap(),
        )
    }

    fn generate(&self, output_dir: &Path, more: &[&str]) -> (i32, String, String) {
        run(&[
            &["generate"],
            &CLUSTER[..],
            &["--output-dir", output_dir.to_str().unwrap()],
            more,
        ]
        .concat())
    }

    fn restore(&self, backup: &Path, more: &[&str]) -> (i32, String, String) {
        restore(backup, &self.state, more)
    }

    /// Plans a recovery of what is there.
    fn plan(&self) -> String {
        let plan = self.path("plan.json").to_str().unwrap().to_owned();
        let flags = [
            "recover",
            "plan",
            self.state.to_str().unwrap(),
            "--allow",
            "RECOVER-001",
            "--output",
            &plan,
        ];
        let (code, _, stderr) = run(&[&flags[..], &["--unsafe-head", HEAD]].concat());
        assert_eq!(code, 0, "{stderr}");
        plan
    }

    fn recover(&self, plan: &str) -> (i32, String, String) {
        run(&[
            "recover",
            "apply",
            plan,
            "--state-dir",
            self.state.to_str().unwrap(),
        ])
    }

    fn compact(&self, more: &[&str]) -> (i32, String, String) {
        run(&[
            &["compact", "--state-dir", self.state.to_str().unwrap()],
            more,
        ]
        .concat())
    }
}

fn restore(backup: &Path, state: &Path, more: &[&str]) -> (i32, String, String) {
    let flags = [
        "restore",
        "--backup-dir",
        backup.to_str().unwrap(),
        "--state-dir",
        state.to_str().unwrap(),
    ];
    run(&[&flags[..], more].concat())
}

/// Returns the `error:` line of `stderr`, without the path of the temporary directory.
fn error_line(stderr: &str, place: &Place) -> String {
    let line = stderr
        .lines()
        .find(|line| line.starts_with("error:"))
        .unwrap();
    line.replace(&format!("{}/", place.dir.path().display()), "")
}

/// Returns whether `stderr` names server `b` together with the term and the unsafe head of its used state.
fn describes_used_state(stderr: &str) -> bool {
    let words: Vec<&str> = stderr
        .split(|character: char| !character.is_alphanumeric())
        .collect();
    ["b", "1004", "100"]
        .iter()
        .all(|expected| words.contains(expected))
}

/// Returns the message of the error for a symbolic link at `path`.
fn symlink_error(path: PathBuf) -> String {
    durable::Error::Symlink { path }.to_string()
}

/// Returns whether `stderr` has a note that ends with this list of names.
fn has_note_about(stderr: &str, names: &str) -> bool {
    stderr
        .lines()
        .any(|line| line.starts_with("note:") && line.ends_with(&format!(": {names}")))
}

/// Leaves in `root` what a call left that was killed when `entries` were decided and still staged.
pub(crate) fn interrupt(root: &Path, entries: &[(&str, &Path)]) {
    let stage = root.join(".op-conductor-init-dead");
    fs::create_dir_all(stage.join("new")).unwrap();
    fs::set_permissions(&stage, Permissions::from_mode(0o700)).unwrap();
    let entry = |(name, from): &(&str, &Path)| {
        let new = stage.join("new").join(name);
        assert!(
            Command::new("cp")
                .arg("-a")
                .arg(from)
                .arg(&new)
                .status()
                .unwrap()
                .success()
        );
        json!({"name": name, "new": identity(&new), "old": identity(&root.join(name))})
    };
    let entries: Vec<Value> = entries.iter().map(entry).collect();
    let journal = json!({"version": 1, "replaced": ".replaced-1", "entries": entries});
    fs::write(stage.join("journal.json"), journal.to_string()).unwrap();
}

#[test]
fn a_replacement_whose_files_were_removed_names_them_and_a_way_out_that_works() {
    let place = Place::new();
    interrupt(
        &place.state,
        &[("a", &place.newer.join("a")), ("b", &place.newer.join("b"))],
    );
    fs::remove_dir_all(place.state.join(".op-conductor-init-dead/new/a")).unwrap();
    fs::remove_dir_all(place.state.join("b")).unwrap();
    let before = tree(&place.state);
    let (code, _, stderr) = place.generate(&place.state, &["--force"]);
    assert_eq!(code, 1, "{stderr}");
    assert!(tree(&place.state) == before);
    assert_snapshot!(stderr.replace(place.state.to_str().unwrap(), "state"));
    let command = stderr
        .lines()
        .map(str::trim)
        .find(|line| line.starts_with("mv "))
        .unwrap();
    let done = Command::new("sh").args(["-c", command]).status().unwrap();
    assert!(done.success(), "{command}");
    let (code, _, stderr) = place.generate(&place.state, &["--force"]);
    assert_eq!(code, 0, "{stderr}");
    assert!(
        place
            .state
            .join(".replaced-dead/new/b/raft-log.db")
            .exists(),
        "what was left is kept"
    );
}

/// What a journal says of an entry.
pub(crate) fn identity(path: &Path) -> Option<Value> {
    fn add(path: &Path, sum: &mut (u64, u64, Option<i64>)) {
        let metadata = fs::symlink_metadata(path).unwrap();
        sum.0 += 1;
        if metadata.is_dir() {
            fs::read_dir(path)
                .unwrap()
                .for_each(|entry| add(&entry.unwrap().path(), sum));
        } else {
            sum.1 += metadata.len();
            sum.2 = sum.2.max(Some(
                metadata.mtime() * 1_000_000_000 + metadata.mtime_nsec(),
            ));
        }
    }
    let inode = fs::symlink_metadata(path).ok()?.ino();
    let mut sum = (0, 0, None);
    add(path, &mut sum);
    Some(json!({"inode": inode, "file_count": sum.0, "total_len": sum.1, "written_ns": sum.2}))
}

#[test]
fn compact_in_place_replaces_the_databases_and_nothing_else() {
    let place = Place::new();
    let a = place.state.join("a");
    fs::create_dir_all(place.path("volume/1-2-3")).unwrap();
    fs::write(place.path("volume/1-2-3/state.bin"), "precious").unwrap();
    symlink(place.path("volume"), a.join("snapshots")).unwrap();
    symlink("/etc/hostname", a.join("link")).unwrap();
    fs::write(a.join("jwt.hex"), "key").unwrap();
    assert!(
        Command::new("mkfifo")
            .arg(a.join("pipe"))
            .status()
            .unwrap()
            .success()
    );
    fs::set_permissions(a.join("raft-log.db"), Permissions::from_mode(0o640)).unwrap();
    let inode = |name: &str| fs::symlink_metadata(a.join(name)).unwrap().ino();
    let others = ["snapshots", "link", "jwt.hex", "pipe"];
    let before = (others.map(inode), fs::metadata(&a).unwrap().ino());
    let (log, stable) = (inode("raft-log.db"), inode("raft-stable.db"));
    let (code, _, stderr) = place.compact(&["--in-place", "--discard-replaced"]);
    assert_eq!(code, 0, "{stderr}");
    assert_eq!((others.map(inode), fs::metadata(&a).unwrap().ino()), before);
    assert!(inode("raft-log.db") != log && inode("raft-stable.db") != stable);
    assert_eq!(
        fs::metadata(a.join("raft-log.db")).unwrap().mode() & 0o7777,
        0o640
    );
    assert_eq!(
        fs::read(place.path("volume/1-2-3/state.bin")).unwrap(),
        b"precious"
    );
}

#[test]
fn a_servers_directory_that_is_a_link_is_refused_or_stays_one() {
    let place = Place::new();
    let backup = place.backup(&place.newer);
    fs::create_dir(place.path("disk")).unwrap();
    fs::rename(place.state.join("b"), place.path("disk/volume-7")).unwrap();
    symlink("../disk/volume-7", place.state.join("b")).unwrap();
    let before = (tree(&place.state), tree(&place.path("disk")));
    for (code, _, stderr) in [
        place.generate(&place.state, &["--initial-term", "50", "--force"]),
        place.restore(&backup, &["--force"]),
        place.compact(&["--in-place"]),
    ] {
        assert_eq!(code, 1, "{stderr}");
        assert!(
            stderr.contains(&symlink_error(place.state.join("b"))),
            "{stderr}"
        );
        assert!(
            (tree(&place.state), tree(&place.path("disk"))) == before,
            "nothing is changed, and nothing is left"
        );
    }
    // By its own name it works, and what it leads to is changed.
    let b = place.state.join("b");
    for (code, _, stderr) in [
        run(&[
            "compact",
            "--in-place",
            "--discard-replaced",
            "--state-dir",
            b.to_str().unwrap(),
        ]),
        restore(
            &backup,
            &b,
            &["--force", "--node", "b", "--allow", "GUARD-005"],
        ),
    ] {
        assert_eq!(code, 0, "{stderr}");
        assert!(b.is_symlink());
    }
    let read = |path: PathBuf| fs::read(path).unwrap();
    assert!(
        read(place.path("disk/volume-7/raft-stable.db"))
            == read(place.newer.join("b/raft-stable.db"))
    );
}

#[test]
fn a_copy_or_a_backup_in_a_servers_directory_is_refused_however_it_is_named() {
    let place = Place::new();
    let before = tree(&place.state);
    for output in [
        "state/a/out",
        "state/a/snapshots/x",
        "state/x/../a/out",
        "state/a",
    ] {
        let (code, _, stderr) =
            place.compact(&["--output-dir", place.path(output).to_str().unwrap()]);
        assert_eq!(code, 1, "{output}: {stderr}");
        let of = place.state.join("a");
        let flags = [
            "backup",
            "--state-dir",
            of.to_str().unwrap(),
            "--backup-dir",
        ];
        let (code, _, stderr) =
            run(&[&flags[..], &[place.path(output).to_str().unwrap()]].concat());
        assert_eq!(code, 1, "{output}: {stderr}");
    }
    let after = tree(&place.state);
    assert!(after == before, "{:?}", after.keys().collect::<Vec<_>>());
}

#[test]
fn a_dry_run_and_a_refusal_settle_nothing() {
    let place = Place::new();
    let older = place.backup(&place.state);
    let newer = place.newer.join("a");
    // A term that it has seen, and wasn't planned.
    put(
        &newer.join("raft-stable.db"),
        b"conf",
        b"CurrentTerm",
        &2000_u64.to_be_bytes(),
    );
    let plan = place.plan();
    interrupt(&place.state, &[("a", &newer)]);
    let before = tree(&place.state);
    for (code, _, stderr) in [
        place.restore(&older, &["--dry-run"]),
        place.restore(&older, &["--force"]),
        place.generate(&place.state, &["--initial-term", "7"]),
        place.generate(&place.state, &["--initial-term", "7", "--dry-run"]),
        place.recover(&plan),
    ] {
        assert_eq!(
            code, 1,
            "judged by what it will be when it is settled: {stderr}"
        );
        assert!(tree(&place.state) == before, "{stderr}");
    }
    let (code, _, stderr) = place.restore(&place.backup(&place.newer), &["--force"]);
    assert_eq!(code, 0, "{stderr}");
    assert!(has_note_about(&stderr, "a"), "{stderr}");
    assert!(
        fs::read(place.state.join("a/raft-stable.db")).unwrap()
            == fs::read(newer.join("raft-stable.db")).unwrap()
    );
}

/// Its stage is within the directory, as for a volume of its own.
#[test]
fn a_linked_directory_is_settled_before_it_is_compacted_or_recovered() {
    let place = Place::new();
    let plan = place.plan();
    let disk = place.path("disk");
    fs::rename(place.state.join("a"), &disk).unwrap();
    symlink(&disk, place.state.join("a")).unwrap();
    let server = place.state.join("a");
    for command in [
        &["compact", "--in-place"][..],
        &["recover", "apply", &plan, "--only", "a"],
    ] {
        interrupt(&disk, &[("raft-log.db", &disk.join("raft-log.db"))]);
        let (code, _, stderr) =
            run(&[command, &["--state-dir", server.to_str().unwrap()]].concat());
        assert_eq!(code, 0, "{stderr}");
        assert!(has_note_about(&stderr, "raft-log.db"), "{stderr}");
    }
}

/// Half of its files are the plan's, and half are those of before.
#[test]
fn a_servers_own_directory_is_judged_when_it_is_whole_again() {
    let place = Place::new();
    let plan = place.plan();
    let planned = place.path("planned");
    let flags = [
        "recover",
        "apply",
        &plan,
        "--output-dir",
        planned.to_str().unwrap(),
    ];
    assert_eq!(run(&flags).0, 0);
    let server = place.state.join("a");
    let of_plan = ["raft-log.db", "raft-stable.db", "snapshots"]
        .map(|name| (name, planned.join("a").join(name)));
    interrupt(
        &server,
        &of_plan
            .each_ref()
            .map(|(name, path)| (*name, path.as_path())),
    );
    let (staged, aside) = (
        server.join(".op-conductor-init-dead/new/raft-log.db"),
        place.path("aside"),
    );
    for (from, to) in [
        (&staged, &aside),
        (&server.join("raft-log.db"), &staged),
        (&aside, &server.join("raft-log.db")),
    ] {
        fs::rename(from, to).unwrap();
    }
    let (code, stdout, stderr) = run(&[
        "recover",
        "apply",
        &plan,
        "--only",
        "a",
        "--state-dir",
        server.to_str().unwrap(),
    ]);
    assert_eq!(code, 0, "{stderr}");
    assert!(
        has_note_about(&stderr, "raft-log.db, raft-stable.db, snapshots"),
        "{stderr}"
    );
    assert!(stdout.contains("unchanged"), "{stdout}");
}

#[test]
fn databases_are_locked_while_they_are_compacted_though_they_were_just_moved_there() {
    let place = Place::new();
    interrupt(&place.state, &[("a", &place.newer.join("a"))]);
    let is_locked =
        |id: &str| lock(&[StateDir::new(place.state.join(id))], Duration::ZERO).is_err();
    let look = |_| assert!(["a", "b", "c"].iter().all(|id| is_locked(id)));
    let compacted = compact(
        &place.state,
        Destination::InPlace,
        Duration::from_secs(5),
        &Watching(look),
    )
    .unwrap();
    assert_eq!(compacted.recovered.len(), 1);
}

#[test]
fn damage_that_keeps_compact_from_its_work_keeps_it_from_settling_too() {
    let place = Place::new();
    interrupt(&place.state, &[("a", &place.newer.join("a"))]);
    let log = place.state.join("b/raft-log.db");
    let sound = fs::read(&log).unwrap();
    fs::write(&log, vec![7; 40_000]).unwrap();
    let before = tree(&place.state);
    assert_ne!(place.compact(&["--in-place"]).0, 0);
    let after = tree(&place.state);
    assert!(after == before, "{:?}", after.keys().collect::<Vec<_>>());
    fs::write(&log, sound).unwrap();
    let (code, _, stderr) = place.compact(&["--in-place"]);
    assert_eq!(code, 0, "{stderr}");
    assert!(has_note_about(&stderr, "a"), "{stderr}");
}

#[test]
fn a_call_that_was_killed_after_its_swap_is_finished_by_the_same_call() {
    let place = Place::new();
    let output = place.path("output");
    let made = output.join("a");
    fs::create_dir(&output).unwrap();
    let server = place.state.join("a");
    let mut errors = Vec::new();
    for command in [
        vec![
            "log",
            "import",
            "--state-dir",
            made.to_str().unwrap(),
            "/dev/null",
        ],
        vec![
            "compact",
            "--state-dir",
            place.state.to_str().unwrap(),
            "--output-dir",
            output.to_str().unwrap(),
        ],
        vec![
            "salvage",
            "--state-dir",
            server.to_str().unwrap(),
            "--output-dir",
            output.to_str().unwrap(),
        ],
    ] {
        interrupt(&output, &[("a", &place.newer.join("a"))]);
        fs::rename(output.join(".op-conductor-init-dead/new/a"), &made).unwrap();
        let before = tree(&made);
        let (code, _, stderr) = run(&command);
        assert_eq!(code, 1, "{stderr}");
        errors.push(error_line(&stderr, &place));
        assert!(tree(&made) == before);
        assert_eq!(
            fs::read_dir(&output).unwrap().count(),
            1,
            "only what was made is left"
        );
        fs::remove_dir_all(&made).unwrap();
    }
    assert_snapshot!(errors.join("\n"));
}

#[test]
fn settling_waits_for_the_node_whose_databases_it_moves() {
    let place = Place::new();
    let a = place.state.join("a");
    let backup = place.backup(&place.newer);
    interrupt(&a, &[("raft-log.db", &place.newer.join("a/raft-log.db"))]);
    let before = tree(&place.state);
    let held = lock(&[StateDir::new(&a)], Duration::ZERO).unwrap();
    let compact = ["compact", "--in-place", "--state-dir", a.to_str().unwrap()];
    let (code, _, stderr) = run(&compact);
    assert_eq!(code, 1, "{stderr}");
    let after = tree(&place.state);
    assert!(after == before, "{:?}", after.keys().collect::<Vec<_>>());
    drop(held);
    // It is seen from above, too, and carried nowhere.
    for (code, _, stderr) in [
        place.compact(&["--in-place"]),
        place.generate(&place.state, &["--initial-term", "50", "--force"]),
        place.restore(&backup, &["--force"]),
        run(&[
            "backup",
            "--state-dir",
            a.to_str().unwrap(),
            "--backup-dir",
            place.path("backups").to_str().unwrap(),
        ]),
        run(&[
            "backup",
            "--state-dir",
            place.state.to_str().unwrap(),
            "--backup-dir",
            place.path("backups").to_str().unwrap(),
        ]),
    ] {
        assert_eq!(code, 1, "{stderr}");
        assert!(stderr.contains("a/.op-conductor-init-dead"), "{stderr}");
        let after = tree(&place.state);
        assert!(after == before, "{:?}", after.keys().collect::<Vec<_>>());
    }
}

#[test]
#[ignore = "extended: needs script from util-linux"]
fn a_node_that_starts_between_the_plan_and_the_swap_stops_the_call() {
    use std::io::Write;
    let place = Place::new();
    let backup = place.backup(&place.newer);
    let empty = place.path("empty");
    ["a", "b", "c"]
        .iter()
        .for_each(|id| fs::create_dir_all(empty.join(id)).unwrap());
    // `script` gives the command a terminal to ask on.
    let command = format!(
        "{} restore --lock-timeout 10ms --backup-dir {} --state-dir {}",
        env!("CARGO_BIN_EXE_op-conductor-init"),
        backup.display(),
        empty.display()
    );
    let mut child = Command::new("script")
        .args(["-qec", &command, "/dev/null"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let is_staged = || fs::read_dir(&empty).unwrap().count() > 3;
    while !is_staged() {
        std::thread::sleep(Duration::from_millis(5));
    }
    // As op-conductor does when it starts.
    for name in ["raft-log.db", "raft-stable.db"] {
        fs::copy(place.state.join("a").join(name), empty.join("a").join(name)).unwrap();
    }
    let held = lock(&[StateDir::new(empty.join("a"))], Duration::ZERO).unwrap();
    child.stdin.as_mut().unwrap().write_all(b"y\n").unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(1));
    drop(held);
    assert!(
        fs::read(empty.join("a/raft-log.db")).unwrap()
            == fs::read(place.state.join("a/raft-log.db")).unwrap()
    );
    assert!(!is_staged(), "nothing is left");
}

#[test]
fn what_is_not_rafts_is_neither_discarded_nor_restored() {
    let place = Place::new();
    let backup = place.backup(&place.state);
    let manifest = backup.join("manifest.json");
    let mut value: Value = serde_json::from_slice(&fs::read(&manifest).unwrap()).unwrap();
    let helper = b"#!/bin/sh\n";
    fs::write(backup.join("a/helper"), helper).unwrap();
    let sha256 = "a8076d3d28d21e02012b20eaf7dbf75409a6277134439025f282e368e3305abf";
    let entry = json!({"path": "a/helper", "size": helper.len(), "mode": "4755", "uid": 0, "gid": 0, "sha256": sha256});
    value["files"].as_array_mut().unwrap().push(entry);
    value["files"][0]["mode"] = json!("6777");
    fs::write(&manifest, value.to_string()).unwrap();
    fs::remove_file(backup.join("SHA256SUMS")).unwrap();
    fs::write(place.state.join("a/jwt.hex"), "key").unwrap();
    fs::create_dir(place.state.join("a/keys")).unwrap();
    let (code, _, stderr) = place.restore(&backup, &["--force", "--discard-replaced"]);
    assert_eq!(code, 0, "{stderr}");
    assert!(
        has_note_about(&stderr, "a/helper") && stderr.contains("a/jwt.hex"),
        "{stderr}"
    );
    assert!(!place.state.join("a/helper").exists());
    let first = place
        .state
        .join(value["files"][0]["path"].as_str().unwrap());
    assert_eq!(
        fs::metadata(first).unwrap().mode() & 0o7777,
        0o777,
        "no program of a backup runs as its owner"
    );
    let kept = tree(&place.state)
        .into_keys()
        .filter(|path| path.starts_with(".replaced-"))
        .collect::<Vec<_>>();
    let names: Vec<&str> = kept
        .iter()
        .map(|path| path.split_once('/').unwrap().1)
        .collect();
    assert_eq!(names, ["", "a/", "a/jwt.hex", "a/keys/"]);
}

#[test]
fn a_backup_follows_no_link_to_a_file_that_is_not_rafts() {
    let place = Place::new();
    snapshot(&place.state.join("a"), 2, 1);
    fs::write(place.path("secret"), "root's").unwrap();
    fs::remove_file(place.state.join("cluster.json")).unwrap();
    symlink(place.path("secret"), place.state.join("cluster.json")).unwrap();
    let backup = place.backup(&place.state);
    assert!(!backup.join("cluster.json").exists());
    symlink(
        place.path("secret"),
        place.state.join("a/snapshots/1-2-1/note"),
    )
    .unwrap();
    let backups = place.path("backups");
    let flags = [
        "backup",
        "--state-dir",
        place.state.to_str().unwrap(),
        "--backup-dir",
        backups.to_str().unwrap(),
    ];
    let (code, _, stderr) = run(&flags);
    assert_eq!(code, 2, "{stderr}");
    assert!(stderr.contains("snapshots/1-2-1/note"), "{stderr}");
}

/// What is done to a server's directory.
type Damage = fn(&Path);

#[test]
fn state_that_cannot_be_read_is_not_taken_for_old() {
    let place = Place::new();
    let backup = place.backup(&place.state);
    let damage: [(&str, Damage); 4] = [
        ("all logs cut", |dir| {
            File::options()
                .write(true)
                .open(dir.join("raft-log.db"))
                .unwrap()
                .set_len(5000)
                .unwrap();
        }),
        ("all stable stores cut", |dir| {
            File::options()
                .write(true)
                .open(dir.join("raft-stable.db"))
                .unwrap()
                .set_len(5000)
                .unwrap();
        }),
        ("both cut", |dir| {
            for name in ["raft-log.db", "raft-stable.db"] {
                File::options()
                    .write(true)
                    .open(dir.join(name))
                    .unwrap()
                    .set_len(100)
                    .unwrap();
            }
        }),
        ("stable stores missing", |dir| {
            fs::remove_file(dir.join("raft-stable.db")).unwrap()
        }),
    ];
    for (what, damage) in damage {
        let state = place.path(&what.replace(' ', "-"));
        assert_eq!(place.generate(&state, &["--initial-term", "50"]).0, 0);
        ["a", "b", "c"]
            .iter()
            .for_each(|id| damage(&state.join(id)));
        let before = tree(&state);
        let (code, stdout, stderr) = restore(&backup, &state, &["--force", "--format", "json"]);
        assert_eq!(code, 1, "{what}: {stderr}");
        let plan: Value = serde_json::from_str(&stdout).unwrap();
        assert!(
            plan["plan"]["refused_by"]
                .as_array()
                .unwrap()
                .contains(&json!("GUARD-010")),
            "{what}: {plan:#}"
        );
        assert_eq!(
            plan["plan"]["nodes"][0]["now"],
            Value::Null,
            "no number is made up"
        );
        let all = ["GUARD-002", "GUARD-003", "GUARD-004", "GUARD-010"];
        let allow: Vec<&str> = all.iter().flat_map(|id| ["--allow", id]).collect();
        let (code, _, stderr) = restore(
            &backup,
            &state,
            &[&["--force", "--discard-replaced"], &allow[..]].concat(),
        );
        assert_eq!(
            code, 1,
            "what may be all that is left is not discarded: {stderr}"
        );
        assert!(tree(&state) == before, "{what}");
        assert_eq!(
            restore(&backup, &state, &[&["--force"], &allow[..]].concat()).0,
            0,
            "{what}"
        );
    }
}

#[test]
fn generate_says_what_state_that_has_run_it_would_replace() {
    let place = Place::new();
    snapshot(&place.state.join("b"), 2, 1);
    let before = tree(&place.state);
    for more in [&[][..], &["--dry-run"]] {
        let (code, _, stderr) =
            place.generate(&place.state, &[&["--initial-term", "9"], more].concat());
        assert_eq!(code, 1, "{stderr}");
        assert!(describes_used_state(&stderr), "{stderr}");
        assert!(
            !stderr.contains("--force"),
            "forcing is not the advice for state that has run: {stderr}"
        );
        let after = tree(&place.state);
        assert!(after == before, "{:?}", after.keys().collect::<Vec<_>>());
    }
    // Though the new cluster has none of these servers: what describes them would go.
    let nodes = [
        "--nodes",
        "x.example:1,y.example:1,z.example:1",
        "--server-ids",
        "x,y,z",
        "--initial-leader",
        "x",
    ];
    let output = ["generate", "--output-dir", place.state.to_str().unwrap()];
    let (code, _, stderr) = run(&[&output[..], &nodes].concat());
    assert!(
        code == 1 && describes_used_state(&stderr) && !stderr.contains("--force"),
        "{stderr}"
    );
    let (code, _, stderr) = place.generate(&place.state, &["--initial-term", "9", "--force"]);
    assert_eq!(code, 0, "{stderr}");
    assert!(describes_used_state(&stderr), "{stderr}");
}

/// An empty server beside those could vote against what they know.
#[test]
fn one_server_is_not_generated_beside_others_that_have_run() {
    let place = Place::new();
    snapshot(&place.state.join("b"), 2, 1);
    assert_eq!(
        place.generate(&place.state, &["--only", "a"]).0,
        0,
        "it is there, and stays as it is"
    );
    fs::remove_dir_all(place.state.join("a")).unwrap();
    let before = tree(&place.state);
    let (code, _, stderr) = place.generate(&place.state, &["--only", "a"]);
    assert_eq!(code, 1, "{stderr}");
    assert!(describes_used_state(&stderr), "{stderr}");
    assert!(
        stderr.contains("conductor_addServerAsVoter") && !stderr.contains("--force"),
        "{stderr}"
    );
    let after = tree(&place.state);
    assert!(after == before, "{:?}", after.keys().collect::<Vec<_>>());
    assert_eq!(
        place.generate(&place.state, &["--only", "a", "--force"]).0,
        0
    );
}

#[test]
fn a_clusters_stopped_state_takes_other_addresses_from_its_own_backup() {
    let place = Place::new();
    let backup = place.backup(&place.state);
    // Only one machine has moved.
    let renames = ["--rename-address", "a.example:50050=a.new:50050"];
    let (code, stdout, stderr) = place.restore(&backup, &[&["--force"], &renames[..]].concat());
    assert_eq!(
        code, 0,
        "its vote names the old address, and is the same vote: {stdout}{stderr}"
    );
}

#[test]
fn a_backup_is_not_restored_into_itself() {
    let place = Place::new();
    let backup = place.backup(&place.state);
    let before = tree(&backup);
    for into in [backup.clone(), backup.join("a")] {
        let (code, _, stderr) = restore(&backup, &into, &["--force", "--node", "a"]);
        assert_eq!(code, 1, "{stderr}");
        let expected = [&backup, &into]
            .map(|path| op_conductor_init::restore::Error::IntoBackup { path: path.clone() });
        assert!(
            expected
                .iter()
                .any(|error| stderr.contains(&error.to_string())),
            "{stderr}"
        );
    }
    assert!(tree(&backup) == before);
}

#[test]
fn a_backup_for_which_there_is_no_room_is_refused_before_anything_is_copied() {
    let place = Place::new();
    let backup = place.backup(&place.state);
    let manifest = backup.join("manifest.json");
    let mut huge: Value = serde_json::from_slice(&fs::read(&manifest).unwrap()).unwrap();
    huge["files"][0]["size"] = json!(1_u64 << 60);
    fs::write(&manifest, huge.to_string()).unwrap();
    let before = tree(&place.state);
    let (code, stdout, stderr) = place.restore(&backup, &["--force"]);
    assert_eq!(code, 1, "{stderr}");
    assert!(
        stderr.contains("GUARD-009") && stdout.contains("error[GUARD-009]"),
        "{stdout}{stderr}"
    );
    let after = tree(&place.state);
    assert!(after == before, "{:?}", after.keys().collect::<Vec<_>>());
}

#[test]
fn new_names_are_judged_as_those_of_a_new_cluster() {
    let place = Place::new();
    let backup = place.backup(&place.state);
    let new = place.path("new");
    let id = |id: &str| format!("a={id}");
    let address = |address: &str| format!("a.example:50050={address}");
    let ids = [
        ".op-conductor-init-x",
        "../x",
        "x/y",
        "cluster.json",
        "snapshots",
        "raft-log.db",
        ".",
        "B",
    ];
    let addresses = [
        "nonsense",
        "a:0",
        "http://x:1",
        "b.example.:50050",
        "B.example:50050",
    ];
    let renames = ids.map(|it| ("--rename-server", id(it))).into_iter();
    for (flag, rename) in renames.chain(addresses.map(|it| ("--rename-address", address(it)))) {
        let (code, _, stderr) = restore(&backup, &new, &["--force", flag, &rename]);
        assert_eq!(code, 1, "{rename:?}: {stderr}");
        assert!(!new.exists(), "{rename:?}");
    }
    assert_eq!(
        restore(&backup, &new, &["--force", "--rename-server", "a=A1"]).0,
        0
    );
}

#[test]
fn a_report_takes_the_place_of_a_link_and_not_of_what_that_leads_to() {
    let place = Place::new();
    let before = tree(&place.state);
    symlink(place.state.join("a/raft-log.db"), place.path("report.xml")).unwrap();
    let verify = |report: &Path| {
        let flags = [
            "verify",
            "--state-dir",
            place.state.to_str().unwrap(),
            "--junit",
            report.to_str().unwrap(),
        ];
        run(&flags)
    };
    assert_eq!(verify(&place.path("report.xml")).0, 0);
    assert!(!place.path("report.xml").is_symlink());
    assert_eq!(verify(&place.state.join("a/raft-log.db")).0, 2);
    fs::create_dir(place.path("man")).unwrap();
    symlink(
        place.state.join("b/raft-log.db"),
        place.path("man/op-conductor-init.1"),
    )
    .unwrap();
    assert_eq!(
        run(&["man", "--output-dir", place.path("man").to_str().unwrap()]).0,
        0
    );
    let after = tree(&place.state);
    assert!(after == before, "{:?}", after.keys().collect::<Vec<_>>());
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
fn what_was_done_is_said_although_the_answer_can_not_be_written() {
    let place = Place::new();
    let output = Command::new(env!("CARGO_BIN_EXE_op-conductor-init"))
        .args([
            "compact",
            "--in-place",
            "--state-dir",
            place.state.to_str().unwrap(),
        ])
        .stdout(File::options().write(true).open("/dev/full").unwrap())
        .output()
        .unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert_snapshot!(stderr);
}

#[test]
#[ignore = "extended: needs script from util-linux"]
fn a_signal_at_the_prompt_leaves_nothing_behind() {
    use std::io::Write;
    let place = Place::new();
    let backup = place.backup(&place.newer);
    let before = tree(&place.state);
    let program = env!("CARGO_BIN_EXE_op-conductor-init");
    let command = format!(
        "{program} restore --backup-dir {} --state-dir {}",
        backup.display(),
        place.state.display()
    );
    let mut child = Command::new("script")
        .args(["-qec", &command, "/dev/null"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let (mut shown, mut stdout) = (Vec::new(), child.stdout.take().unwrap());
    while !String::from_utf8_lossy(&shown).contains("[y/N]") {
        let mut bytes = [0; 4096];
        let len = std::io::Read::read(&mut stdout, &mut bytes).unwrap();
        assert!(len > 0, "{}", String::from_utf8_lossy(&shown));
        shown.extend_from_slice(&bytes[..len]);
    }
    // Its end would be an answer, too.
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(b"\x03").unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(128 + 2));
    let after = tree(&place.state);
    assert!(after == before, "{:?}", after.keys().collect::<Vec<_>>());
}

#[test]
#[ignore = "extended: needs GNU tar and zstd"]
fn an_archive_that_another_tool_packed_is_named_as_what_it_is() {
    let place = Place::new();
    let backup = place.backup(&place.state);
    let (above, name) = (backup.parent().unwrap(), backup.file_name().unwrap());
    for (file, flags, said) in [
        ("plain.tar", "-cf", NoBackup::PlainTar),
        ("gzip.tar.gz", "-czf", NoBackup::Gzip),
        (
            "zstd.tar.zst",
            "--sort=name --zstd -cf",
            NoBackup::ManifestNotFirst,
        ),
    ] {
        let archive = place.path(file);
        let mut tar = Command::new("tar");
        tar.current_dir(above).args(flags.split(' ')).arg(&archive);
        // Directories first, as tar itself finds them.
        assert!(
            tar.arg("--exclude=manifest.json")
                .arg(name)
                .status()
                .unwrap()
                .success()
        );
        let (code, _, stderr) = run(&["backups", "verify", archive.to_str().unwrap()]);
        assert_eq!(code, 1, "{stderr}");
        assert!(
            stderr.contains(&said.to_string()) && stderr.contains("tar -xf"),
            "{stderr}"
        );
    }
    let (code, _, stderr) = run(&["backups", "verify", "/etc/passwd"]);
    assert_eq!(code, 1, "{stderr}");
    assert!(
        stderr.contains(&NoBackup::OtherFile.to_string()),
        "{stderr}"
    );
}

/// With 40 stores' logs locked at the moment of the swap, 24 handles are left for all else.
#[test]
fn the_limit_of_open_files_is_raised_as_far_as_it_may_be_and_named_beyond() {
    const SERVERS: usize = 40;
    let dir = temp_dir();
    let list = |what: fn(usize) -> String| (0..SERVERS).map(what).collect::<Vec<_>>().join(",");
    let (nodes, ids) = (
        list(|id| format!("n{id}.example:50050")),
        list(|id| format!("n{id}")),
    );
    let limited = |limit: &str, flags: &[&str]| {
        let mut command = Command::new("sh");
        command
            .current_dir(dir.path())
            .args(["-c", &format!("{limit} && exec \"$0\" \"$@\"")]);
        command
            .arg(env!("CARGO_BIN_EXE_op-conductor-init"))
            .args(flags)
            .output()
            .unwrap()
    };
    let run = |flags: &[&str]| {
        let output = limited("ulimit -Sn 64", flags);
        assert!(
            output.status.success(),
            "{flags:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).unwrap()
    };
    let cluster = [
        "--nodes",
        &nodes,
        "--server-ids",
        &ids,
        "--output-dir",
        "state",
        "--initial-leader",
    ];
    run(&[&["generate"], &cluster[..], &["n0"]].concat());
    run(&[&["generate", "--force"], &cluster[..], &["n1"]].concat());
    let answer = run(&[
        "backup",
        "--state-dir",
        "state",
        "--backup-dir",
        "backups",
        "--format",
        "json",
    ]);
    let answer: Value = serde_json::from_str(&answer).unwrap();
    run(&[
        "restore",
        "--force",
        "--state-dir",
        "state",
        "--backup-dir",
        answer["backup"].as_str().unwrap(),
    ]);
    let refused = limited(
        "ulimit -n 64",
        &["compact", "--in-place", "--state-dir", "state"],
    );
    assert_eq!(refused.status.code(), Some(2));
    assert!(
        String::from_utf8(refused.stderr)
            .unwrap()
            .contains("ulimit -n")
    );
    run(&["compact", "--in-place", "--state-dir", "state"]);
}

#[test]
fn what_a_server_has_on_another_disk_is_not_left_behind_by_a_replacement() {
    let place = Place::new();
    let backup = place.backup(&place.newer);
    let plan = place.plan();
    fs::create_dir(place.path("disk")).unwrap();
    for name in ["snapshots", "raft-log.db"] {
        let link = place.state.join("b").join(name);
        _ = fs::rename(&link, place.path("disk").join(name));
        fs::create_dir_all(place.path("disk/snapshots")).unwrap();
        symlink(place.path("disk").join(name), &link).unwrap();
        let before = (tree(&place.state), tree(&place.path("disk")));
        let mut refused = vec![
            place.generate(&place.state, &["--initial-term", "50", "--force"]),
            place.restore(&backup, &["--force"]),
            place.recover(&plan),
        ];
        if name == "raft-log.db" {
            // It leaves all else in its place.
            refused.push(place.compact(&["--in-place"]));
        }
        for (code, _, stderr) in refused {
            assert_eq!(code, 1, "{stderr}");
            assert!(stderr.contains(&symlink_error(link.clone())), "{stderr}");
            assert!(
                (tree(&place.state), tree(&place.path("disk"))) == before,
                "nothing is changed, and nothing is left"
            );
        }
        fs::remove_file(&link).unwrap();
        fs::rename(place.path("disk").join(name), &link).unwrap();
    }
}

#[test]
fn a_copy_is_never_made_in_snapshots_that_are_copied_from_another_disk() {
    let place = Place::new();
    fs::create_dir_all(place.path("disk/1-2-3")).unwrap();
    symlink(place.path("disk"), place.state.join("a/snapshots")).unwrap();
    // Within snapshots a link of that name leads nowhere that is copied.
    symlink("..", place.path("disk/1-2-3/snapshots")).unwrap();
    let output = place.path("disk/1-2-3/output");
    let flags = [
        "backup",
        "--state-dir",
        place.state.to_str().unwrap(),
        "--backup-dir",
        output.to_str().unwrap(),
    ];
    let mut errors = Vec::new();
    for (code, _, stderr) in [
        run(&flags),
        place.compact(&["--output-dir", output.to_str().unwrap()]),
    ] {
        assert_eq!(code, 1, "{stderr}");
        errors.push(error_line(&stderr, &place));
        assert!(!output.exists());
    }
    assert_snapshot!(errors.join("\n"));
    let (code, _, stderr) =
        place.compact(&["--output-dir", place.path("compacted").to_str().unwrap()]);
    assert_eq!(code, 0, "{stderr}");
    assert_eq!(
        fs::read_dir(place.path("compacted/a/snapshots/1-2-3"))
            .unwrap()
            .count(),
        0
    );
}

#[test]
fn a_file_that_may_not_grow_is_an_error_and_leaves_nothing() {
    let place = Place::new();
    let before = tree(&place.state);
    let mut command = Command::new("sh");
    let program = env!("CARGO_BIN_EXE_op-conductor-init");
    command.args([
        "-c",
        "ulimit -f 8 && exec \"$0\" \"$@\"",
        program,
        "generate",
        "--initial-term",
        "9",
        "--force",
    ]);
    let output = command
        .args(CLUSTER)
        .arg("--output-dir")
        .arg(&place.state)
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    let after = tree(&place.state);
    assert!(after == before, "{:?}", after.keys().collect::<Vec<_>>());
}

#[test]
fn forcing_is_no_advice_where_only_snapshots_are_left() {
    let place = Place::new();
    for id in ["a", "b", "c"] {
        snapshot(&place.state.join(id), 9, 4);
        for name in ["raft-log.db", "raft-stable.db"] {
            fs::remove_file(place.state.join(id).join(name)).unwrap();
        }
    }
    let (code, _, stderr) = place.generate(&place.state, &[]);
    assert_eq!(code, 1, "{stderr}");
    assert!(!stderr.contains("--force"), "{stderr}");
}

#[test]
fn what_is_moved_away_and_is_not_rafts_is_named() {
    let place = Place::new();
    let backup = place.backup(&place.newer);
    let key = place.state.join("a/jwt.hex");
    fs::write(&key, "key").unwrap();
    let restored = place.restore(&backup, &["--force"]);
    fs::write(&key, "key").unwrap();
    let generated = place.generate(&place.state, &["--force", "--initial-term", "90"]);
    for (code, stdout, stderr) in [restored, generated] {
        assert_eq!(code, 0, "{stderr}");
        assert!((stdout + &stderr).contains("a/jwt.hex"), "{stderr}");
    }
}

#[test]
fn what_a_restore_leaves_alone_is_named() {
    let place = Place::new();
    let backup = place.backup(&place.newer);
    fs::create_dir(place.state.join("d")).unwrap();
    let (code, stdout, stderr) = place.restore(&backup, &["--force"]);
    assert_eq!(code, 0, "{stderr}");
    assert!(place.state.join("d").is_dir());
    assert!(has_note_about(&stderr, "d"), "{stdout}{stderr}");
}

#[test]
fn a_backup_stays_as_it_was_made() {
    let place = Place::new();
    let backup = place.backup(&place.state);
    let (whole, one) = (
        backup.to_str().unwrap().to_owned(),
        backup.join("a").to_str().unwrap().to_owned(),
    );
    let before = tree(&backup);
    let mut errors = Vec::new();
    for arguments in [
        vec!["compact", "--in-place", "--state-dir", &whole],
        vec!["compact", "--in-place", "--state-dir", &one],
        [
            &["generate", "--force", "--output-dir", &whole][..],
            &CLUSTER,
        ]
        .concat(),
    ] {
        let (code, _, stderr) = run(&arguments);
        assert_eq!(code, 1, "{arguments:?}: {stderr}");
        errors.push(error_line(&stderr.replace(&whole, "BACKUP"), &place));
        assert_eq!(tree(&backup), before, "{arguments:?}");
    }
    assert_snapshot!(errors.join("\n"));
}

#[test]
fn nothing_is_made_in_a_servers_own_directory() {
    let place = Place::new();
    let [own, state, newer, out] = [
        place.state.join("b"),
        place.state.clone(),
        place.newer.join("b"),
        place.state.join("c"),
    ]
    .map(|path| path.to_str().unwrap().to_owned());
    let before = tree(place.dir.path());
    let generate = place.generate(
        Path::new(&own),
        &["--force", "--only", "b", "--initial-term", "60"],
    );
    let others = [
        [
            "compact",
            "--state-dir",
            place.newer.to_str().unwrap(),
            "--output-dir",
            &own,
        ],
        ["salvage", "--state-dir", &newer, "--output-dir", &out],
        ["compact", "--state-dir", &state, "--output-dir", &own],
    ];
    let mut errors = Vec::new();
    for (code, _, stderr) in [generate]
        .into_iter()
        .chain(others.map(|words| run(&words)))
    {
        assert_eq!(code, 1, "{stderr}");
        errors.push(error_line(&stderr, &place));
    }
    assert_snapshot!(errors.join("\n"));
    assert_eq!(tree(place.dir.path()), before);
}
