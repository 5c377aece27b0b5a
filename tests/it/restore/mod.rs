//! Restores, as an operator tries, confirms and refuses them.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use crate::common::command::command;
use crate::common::state::{V3_FILE, append, cluster, run, run_in, snapshot, tree, write_tree};
use crate::common::temp_dir;
use crate::quorum::{Cluster, noops};
use op_conductor_init::bolt::{BulkWriter, Db, Reader};
use op_conductor_init::raft::codec::encode_log;
use op_conductor_init::raft::{
    AppendedAt, CONF_BUCKET, CURRENT_TERM, Index, LAST_VOTE_CAND, LAST_VOTE_TERM, LOGS_BUCKET, Log,
    LogType, Term,
};
use op_conductor_init::restore::Error;
use op_conductor_init::state::{StateDir, lock};
use serde_json::{Value, json};
use tempfile::TempDir;

/// A cluster of three with a snapshot each, and a backup of all.
struct Place {
    dir: TempDir,
    state: PathBuf,
    backup: PathBuf,
}

impl Place {
    fn new() -> Place {
        Place::with(&[])
    }

    /// Another backup, of that server alone.
    fn backup_of_b(&self) -> PathBuf {
        backup(&self.state.join("b"), &self.dir.path().join("backups"), &[])
    }

    fn with(flags: &[&str]) -> Place {
        let dir = temp_dir();
        let state = cluster(dir.path());
        for id in ["a", "b", "c"] {
            snapshot(&state.join(id), 2, 1);
        }
        let backup = backup(&state, &dir.path().join("backups"), flags);
        Place { dir, state, backup }
    }

    fn restore(&self, more: &[&str]) -> (i32, String, String) {
        restore(&self.backup, &self.state, more)
    }

    /// Puts a pair into one of the stores of `id`.
    fn put(&self, id: &str, file: &str, key: &[u8], value: &[u8]) {
        let bucket = if file == "raft-log.db" {
            LOGS_BUCKET
        } else {
            CONF_BUCKET
        };
        let file = File::options()
            .read(true)
            .write(true)
            .open(self.state.join(id).join(file))
            .unwrap();
        let mut db = Db::open(file).unwrap();
        let mut tx = db.begin().unwrap();
        tx.put(bucket, key, value).unwrap();
        tx.commit().unwrap();
    }

    /// Lets a node go on as it would under a leader of `term`.
    fn go_on(&self, id: &str, index: u64, term: u64) {
        let (index, term) = (Index(index), Term(term));
        let appended_at = AppendedAt::from_unix(1, 0);
        let mut value = Vec::new();
        encode_log(
            &Log {
                appended_at,
                ..Log::new(index, term, LogType::Noop, None)
            },
            &mut value,
        );
        self.put(id, "raft-log.db", &index.to_key(), &value);
    }
}

fn backup(state: &Path, backups: &Path, more: &[&str]) -> PathBuf {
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
    let made: Value = serde_json::from_str(&stdout).unwrap();
    PathBuf::from(made["backup"].as_str().unwrap())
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

/// Returns the printed command that undoes a replacement.
fn undo_command(stdout: &str) -> &str {
    let mut lines = stdout.lines().map(str::trim);
    lines
        .find(|line| line.starts_with("op-conductor-init restore ") && line.contains(".replaced-"))
        .unwrap()
}

/// Returns the decimal numbers in `text`, in order.
fn numbers_in(text: &str) -> Vec<u64> {
    text.split(|character: char| !character.is_ascii_digit())
        .filter_map(|digits| digits.parse().ok())
        .collect()
}

/// What a node would start from, without what earlier restores kept.
fn state_of(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut found = tree(directory);
    found.retain(|path, _| !path.starts_with('.'));
    found
}

/// Sees that a restore with these flags is refused by exactly these guards, and changes nothing.
fn refused_by(place: &Place, more: &[&str], guards: &[&str]) {
    let before = tree(&place.state);
    let (code, stdout, stderr) =
        place.restore(&[&["--force", "--format", "json"][..], more].concat());
    assert_eq!(code, 1, "{stdout}{stderr}");
    let plan: Value =
        serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{error}: {stdout}{stderr}"));
    assert_eq!(plan["plan"]["refused_by"], json!(guards), "{plan:#}");
    let check_severity = |plan: &Value, severity: &str| {
        let found = plan["plan"]["findings"].as_array().unwrap();
        let of_guards: Vec<&Value> = found
            .iter()
            .filter(|it| guards.contains(&it["id"].as_str().unwrap()))
            .collect();
        assert!(
            !of_guards.is_empty() && of_guards.iter().all(|it| it["severity"] == severity),
            "{of_guards:?}"
        );
    };
    check_severity(&plan, "error");
    assert!(
        tree(&place.state) == before,
        "nothing is changed, and nothing is left"
    );
    let allowed: Vec<&str> = guards.iter().flat_map(|id| ["--allow", id]).collect();
    for missing in 0..guards.len() {
        let mut some = allowed.clone();
        some.drain(2 * missing..2 * missing + 2);
        assert_eq!(
            place.restore(&[&["--force"][..], more, &some].concat()).0,
            1,
            "each is allowed by itself"
        );
    }
    let flags = [&["--force"][..], more, &allowed].concat();
    let (code, stdout, stderr) =
        place.restore(&[&flags[..], &["--dry-run", "--format", "json"]].concat());
    assert_eq!(code, 0, "{stderr}");
    let plan: Value = serde_json::from_str(&stdout).unwrap();
    check_severity(&plan, "warning");
    let (code, _, stderr) = place.restore(&flags);
    assert_eq!(code, 0, "{stderr}");
}

/// What is there and not in the backup is listed too: it goes to where replaced state is kept.
#[test]
fn a_plan_has_the_files_that_nothing_takes_the_place_of() {
    let place = Place::new();
    snapshot(&place.state.join("a"), 3, 1);
    let (code, stdout, stderr) = place.restore(&["--dry-run", "--format", "json"]);
    let plan: Value =
        serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{code}: {error}: {stderr}"));
    let files = plan["plan"]["files"].as_array().unwrap();
    let gone: Vec<&str> = files
        .iter()
        .filter(|it| it["after"].is_null())
        .map(|it| it["path"].as_str().unwrap())
        .collect();
    assert_eq!(
        gone,
        ["a/snapshots/1-3-1/meta.json", "a/snapshots/1-3-1/state.bin"],
        "{files:?}"
    );
}

/// It would be replaced as a whole if it were taken for the server's own.
#[test]
fn one_server_comes_beside_others_whoever_described_them() {
    let place = Place::new();
    let backup = place.backup_of_b();
    fs::remove_dir_all(place.state.join("b")).unwrap();
    fs::remove_file(place.state.join("cluster.json")).unwrap();
    let before = state_of(&place.state);
    // The others may know more than it did.
    let allow = ["--allow", "GUARD-004", "--allow", "GUARD-005"];
    let (code, _, stderr) = restore(&backup, &place.state, &[&["--force"][..], &allow].concat());
    assert_eq!(code, 0, "{stderr}");
    let mut after = state_of(&place.state);
    assert!(after.contains_key("b/raft-log.db"));
    after.retain(|path, _| !path.starts_with("b/") && path != "cluster.json");
    assert!(after == before);
    // Or beside nothing but the description.
    ["a", "b", "c"]
        .iter()
        .for_each(|id| fs::remove_dir_all(place.state.join(id)).unwrap());
    let (code, _, stderr) = restore(&backup, &place.state, &[&["--force"][..], &allow].concat());
    assert_eq!(code, 0, "{stderr}");
    assert!(place.state.join("b/raft-log.db").is_file());
}

#[test]
fn what_was_backed_up_is_what_is_restored_from_directory_and_archive() {
    for flags in [&[][..], &["--archive"]] {
        let place = Place::with(flags);
        fs::set_permissions(
            place.state.join("a/snapshots"),
            PermissionsExt::from_mode(0o750),
        )
        .unwrap();
        let before = state_of(&place.state);
        fs::remove_dir_all(place.state.join("a")).unwrap();
        fs::write(place.state.join("b/foreign"), "x").unwrap();
        let (code, stdout, stderr) = place.restore(&["--force"]);
        assert_eq!(code, 0, "{stdout}{stderr}");
        assert!(state_of(&place.state) == before);
        let elsewhere = place.dir.path().join("new/state");
        let (code, stdout, stderr) = restore(&place.backup, &elsewhere, &["--force"]);
        assert_eq!(code, 0, "{stdout}{stderr}");
        assert!(
            tree(&elsewhere) == before,
            "nothing was there, so nothing is kept"
        );
        let mode = |path: &str| {
            fs::metadata(elsewhere.join(path))
                .unwrap()
                .permissions()
                .mode()
                & 0o7777
        };
        assert_eq!(
            (mode("a"), mode("a/raft-log.db"), mode("a/snapshots")),
            (0o755, 0o600, 0o755)
        );
        let (code, stdout, _) = run(&["verify", "--state-dir", elsewhere.to_str().unwrap()]);
        assert_eq!(code, 0, "{stdout}");
    }
}

#[test]
fn what_was_there_is_kept_until_it_is_discarded() {
    let place = Place::new();
    let (code, stdout, _) = place.restore(&["--force"]);
    assert_eq!(code, 0);
    let kept = undo_command(&stdout)
        .strip_prefix("op-conductor-init restore ")
        .unwrap();
    assert!(Path::new(kept).join("a/raft-log.db").is_file(), "{stdout}");
    fs::remove_dir_all(kept).unwrap();
    assert_eq!(place.restore(&["--force", "--discard-replaced"]).0, 0);
    assert!(
        !tree(&place.state).keys().any(|path| path.starts_with('.')),
        "nothing is kept"
    );
}

#[test]
fn one_server_goes_to_its_directory_however_that_is_named() {
    let place = Place::new();
    let b = state_of(&place.state.join("b"));
    let single = place.backup_of_b();
    // The logs of a and c end otherwise, as they were generated, and lie beside.
    let allow = [
        "--force",
        "--allow",
        "GUARD-004",
        "--allow",
        "GUARD-005",
        "--allow",
        "GUARD-010",
    ];
    let new = |name: &str| place.dir.path().join(name);
    for (backup, state, node, directory) in [
        (
            &place.backup,
            place.state.clone(),
            Some("b"),
            place.state.join("b"),
        ),
        (
            &place.backup,
            place.state.join("b"),
            Some("b"),
            place.state.join("b"),
        ),
        (&single, place.state.clone(), None, place.state.join("b")),
        (&single, place.state.join("b"), None, place.state.join("b")),
        (&single, new("x/b"), None, new("x/b")),
        (&place.backup, new("y"), Some("b"), new("y/b")),
    ] {
        if directory.exists() {
            fs::remove_file(directory.join("raft-stable.db")).unwrap();
        }
        let node = node.map_or(vec![], |id| vec!["--node", id]);
        let (code, stdout, stderr) = restore(backup, &state, &[&allow[..], &node].concat());
        assert_eq!(code, 0, "{state:?}: {stdout}{stderr}");
        assert!(
            tree(&directory) == b,
            "what was there is kept beside the directory, not in it: {state:?}"
        );
    }
}

#[test]
fn a_dry_run_tells_all_and_changes_nothing() {
    let place = Place::new();
    place.put("a", "raft-stable.db", b"Other", b"x");
    let before = tree(&place.state);
    let (code, stdout, stderr) = place.restore(&["--dry-run"]);
    assert_eq!(code, 0, "{stderr}");
    for text in ["a/raft-stable.db", "c/raft-log.db", "\na  ", "1004"] {
        assert!(stdout.contains(text), "{text}: {stdout}");
    }
    assert!(tree(&place.state) == before);
    let nowhere = place.dir.path().join("nowhere/x");
    assert_eq!(restore(&place.backup, &nowhere, &["--dry-run"]).0, 0);
    assert!(
        !nowhere.parent().unwrap().exists(),
        "not even the directory is made"
    );
}

/// Runs a restore on a terminal and types `input`; an empty one is the end of input.
fn on_a_terminal(place: &Place, input: &str, flags: &str) -> (i32, String) {
    let binary = env!("CARGO_BIN_EXE_op-conductor-init");
    let line = format!(
        "{binary} restore --backup-dir {} --state-dir {} {flags}",
        place.backup.display(),
        place.state.display()
    );
    let mut child = Command::new("script")
        .args(["-qec", &line, "/dev/null"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let (mut stdin, mut stdout) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
    let mut shown = Vec::new();
    while !shown.ends_with(b"[y/N] ") {
        let mut byte = [0];
        stdout.read_exact(&mut byte).unwrap();
        shown.extend(byte);
    }
    // The end of input on a terminal is Ctrl-D.
    let typed = if input.is_empty() { "\u{4}" } else { input };
    stdin.write_all(typed.as_bytes()).unwrap();
    stdout.read_to_end(&mut shown).unwrap();
    drop(stdin);
    (
        child.wait().unwrap().code().unwrap(),
        String::from_utf8_lossy(&shown).into_owned(),
    )
}

#[test]
#[ignore = "extended: needs script from util-linux"]
fn only_yes_is_yes() {
    let place = Place::new();
    place.put("a", "raft-stable.db", b"Other", b"x");
    let before = tree(&place.state);
    for input in ["n\n", "\n", "yess\n", ""] {
        let (code, shown) = on_a_terminal(&place, input, "");
        assert_eq!(code, 1, "{input:?}: {shown}");
        assert!(
            !shown.contains("error:") && !shown.contains("OK:"),
            "{input:?}: {shown}"
        );
        assert!(tree(&place.state) == before, "{input:?}");
    }
    let (_, shown) = on_a_terminal(&place, "n\n", "--format json");
    assert!(shown.contains("\"status\": \"declined\""), "{shown}");
    assert_eq!(on_a_terminal(&place, "y\n", "").0, 0);
    assert!(tree(&place.state) != before);
}

#[test]
fn without_a_terminal_and_without_force_it_is_refused_in_words() {
    let place = Place::new();
    let before = tree(&place.state);
    let (code, _, stderr) = place.restore(&[]);
    assert_eq!(code, 1);
    assert!(
        stderr.contains("--force") && stderr.contains("--dry-run"),
        "{stderr}"
    );
    assert!(tree(&place.state) == before);
}

#[test]
fn several_servers_are_not_put_into_the_directory_of_one() {
    let place = Place::new();
    let before = tree(&place.state);
    let (code, _, stderr) = restore(&place.backup, &place.state.join("a"), &["--force"]);
    assert!(
        code == 1
            && stderr.contains(
                &Error::OneDirectory {
                    path: place.state.join("a")
                }
                .to_string()
            ),
        "{stderr}"
    );
    assert!(tree(&place.state) == before);
}

#[test]
fn of_the_directory_above_the_backup_that_is_taken_is_named() {
    let place = Place::new();
    let (code, stdout, stderr) =
        restore(place.backup.parent().unwrap(), &place.state, &["--dry-run"]);
    assert!(
        code == 0 && stdout.contains(place.backup.to_str().unwrap()),
        "{stdout}{stderr}"
    );
}

#[test]
fn a_held_lock_is_a_guard() {
    let place = Place::new();
    let _held = lock(&[StateDir::new(place.state.join("b"))], Duration::ZERO).unwrap();
    refused_by(&place, &["--lock-timeout", "10ms"], &["GUARD-001"]);
}

/// Its terms were planned, and are higher than those of a cluster that an earlier release generated.
#[test]
fn state_that_never_ran_hinders_no_restore() {
    let (ran, dir) = (Cluster::new(), temp_dir());
    ABC.iter()
        .for_each(|id| _ = ran.server(id, 7, ABC, &noops(7, 3)));
    let backup = backup(ran.0.path(), &dir.path().join("backups"), &[]);
    let (code, _, stderr) = restore(&backup, &cluster(dir.path()), &["--force"]);
    assert_eq!(code, 0, "{stderr}");
}

/// They have no locks that anybody could find.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn a_process_that_writes_to_deleted_databases_is_a_guard() {
    let place = Place::new();
    let log = place.state.join("b/raft-log.db");
    let open = fs::File::options()
        .read(true)
        .write(true)
        .open(&log)
        .unwrap();
    let mut running = std::process::Command::new("sleep")
        .arg("1000")
        .stdin(open)
        .spawn()
        .unwrap();
    fs::remove_dir_all(place.state.join("b")).unwrap();
    let (code, stdout, _) = restore(&place.backup, &place.state, &["--force"]);
    running.kill().and_then(|()| running.wait()).unwrap();
    let named = format!("{} (sleep)", running.id());
    assert!(
        code == 1
            && stdout.contains("GUARD-001")
            && stdout
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" ")
                .contains(&named),
        "{stdout}"
    );
}

#[test]
fn a_term_a_vote_and_a_log_that_go_back_are_guards() {
    let place = Place::new();
    place.put(
        "b",
        "raft-stable.db",
        CURRENT_TERM.as_bytes(),
        &1009_u64.to_be_bytes(),
    );
    refused_by(&place, &[], &["GUARD-002"]);

    let place = Place::new();
    place.put(
        "b",
        "raft-stable.db",
        LAST_VOTE_TERM.as_bytes(),
        &1004_u64.to_be_bytes(),
    );
    place.put(
        "b",
        "raft-stable.db",
        LAST_VOTE_CAND.as_bytes(),
        b"c.example:50050",
    );
    refused_by(&place, &[], &["GUARD-003"]);

    let place = Place::new();
    place.go_on("b", 4, 4);
    refused_by(&place, &[], &["GUARD-004"]);
}

#[test]
fn a_peer_that_is_ahead_is_a_guard() {
    let place = Place::new();
    let other = Place::new();
    other.put(
        "c",
        "raft-stable.db",
        CURRENT_TERM.as_bytes(),
        &1009_u64.to_be_bytes(),
    );
    other.put(
        "c",
        "raft-stable.db",
        LAST_VOTE_TERM.as_bytes(),
        &1009_u64.to_be_bytes(),
    );
    other.go_on("c", 4, 1009);
    let peer = other.state.join("c");
    refused_by(
        &place,
        &["--peer-state", peer.to_str().unwrap()],
        &["GUARD-002", "GUARD-003", "GUARD-004"],
    );
}

#[test]
fn a_server_that_lies_beside_is_a_peer() {
    let place = Place::new();
    place.put(
        "b",
        "raft-stable.db",
        CURRENT_TERM.as_bytes(),
        &1009_u64.to_be_bytes(),
    );
    place.put(
        "b",
        "raft-stable.db",
        LAST_VOTE_TERM.as_bytes(),
        &1009_u64.to_be_bytes(),
    );
    place.put(
        "b",
        "raft-stable.db",
        LAST_VOTE_CAND.as_bytes(),
        b"a.example:50050",
    );
    refused_by(&place, &["--node", "a"], &["GUARD-002", "GUARD-003"]);
}

/// As long as nobody can have confirmed anything.
#[test]
fn one_server_of_a_cluster_that_never_ran_comes_back_alone() {
    for has_run in [false, true] {
        let dir = temp_dir();
        let state = cluster(dir.path());
        if has_run {
            append(&state.join("a/raft-log.db"), 4, 4, LogType::Noop, None);
        }
        let backup = backup(&state, &dir.path().join("backups"), &[]);
        ["b", "c"]
            .iter()
            .for_each(|id| fs::remove_dir_all(state.join(id)).unwrap());
        let (code, stdout, stderr) = restore(&backup, &state, &["--force", "--node", "a"]);
        assert_eq!(code, 0, "it is what it was: {stdout}{stderr}");
        append(&state.join("a/raft-log.db"), 5, 4, LogType::Noop, None);
        let (code, stdout, _) = restore(&backup, &state, &["--force", "--node", "a"]);
        assert!(
            code == 1 && stdout.contains("GUARD-005"),
            "it has gone on: {stdout}"
        );
        fs::remove_dir_all(&state).unwrap();
        let (code, stdout, stderr) = restore(&backup, &state, &["--force", "--node", "a"]);
        assert_eq!(code, i32::from(has_run), "{stdout}{stderr}");
        assert_eq!(stdout.contains("GUARD-005"), has_run, "{stdout}{stderr}");
    }
}

#[test]
fn one_node_of_a_cluster_that_has_run_is_a_guard() {
    let place = Place::new();
    fs::remove_dir_all(place.state.join("a")).unwrap();
    refused_by(&place, &["--node", "a"], &["GUARD-005"]);
}

#[test]
fn a_directory_of_another_name_is_a_guard() {
    let place = Place::new();
    let other = place.dir.path().join("other");
    let (code, stdout, stderr) = restore(
        &place.backup,
        &other.join("x"),
        &["--force", "--node", "a", "--format", "json"],
    );
    assert_eq!(code, 1, "{stdout}{stderr}");
    let single = backup(
        &place.state.join("a"),
        &place.dir.path().join("backups"),
        &[],
    );
    let (code, stdout, _) = restore(&single, &other.join("x"), &["--force", "--format", "json"]);
    let plan: Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!(plan["plan"]["refused_by"], json!(["GUARD-005"]), "{plan:#}");
    assert_eq!((code, other.exists()), (1, false));
    let allow = ["--force", "--allow", "GUARD-005", "--allow", "guard-006"];
    assert_eq!(restore(&single, &other.join("x"), &allow).0, 0);
    assert!(
        other.join("x/a/raft-log.db").is_file(),
        "x is no server's name, so it is the directory above"
    );
    fs::rename(other.join("x/a"), other.join("y")).unwrap();
    let (code, stdout, _) = restore(&single, &other.join("y"), &["--force"]);
    let words = stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        code == 1
            && words.contains("error[GUARD-006]: y:")
            && words.contains("\"y\"")
            && words.contains("\"a\""),
        "{stdout}"
    );
    assert_eq!(restore(&single, &other.join("y"), &allow).0, 0);
}

#[test]
fn a_backup_of_another_cluster_with_the_same_ids_is_a_guard() {
    let (place, staging) = (Place::new(), temp_dir());
    let nodes = "a.staging:50050,b.staging:50050,c.staging:50050";
    let state = staging.path().join("state");
    let args = [
        "generate",
        "--server-ids",
        "a,b,c",
        "--initial-leader",
        "a",
        "--nodes",
        nodes,
        "--output-dir",
    ];
    assert_eq!(run(&[&args[..], &[state.to_str().unwrap()]].concat()).0, 0);
    let other = backup(&state, &staging.path().join("backups"), &[]);
    let refused = |flags: &[&str]| {
        let (_, stdout, _) = restore(
            &other,
            &place.state,
            &[&["--dry-run", "--format", "json"], flags].concat(),
        );
        let answer: Value = serde_json::from_str(&stdout).unwrap();
        answer["plan"]["refused_by"]
            .as_array()
            .unwrap()
            .contains(&"GUARD-011".into())
    };
    assert!(refused(&[]) && refused(&["--node", "a"]));
    let (_, stdout, _) = restore(&other, &place.state, &["--dry-run"]);
    let words = stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        words.contains("error[GUARD-011]") && words.contains("a.staging:50050"),
        "{stdout}"
    );
    let renamed = "a.staging:50050=a.example:50050,b.staging:50050=b.example:50050,c.staging:50050=c.example:50050";
    assert!(!refused(&["--rename-address", renamed]));
    // By the others alone.
    fs::remove_dir_all(place.state.join("a")).unwrap();
    assert!(refused(&["--node", "a"]));
}

/// The backup was made before a had a snapshot, and the others had one.
#[test]
fn a_restore_within_a_directory_leaves_no_snapshot_of_another_log() {
    let place = Place::new();
    let (own, volume) = (place.state.join("a"), place.dir.path().join("volume"));
    fs::remove_dir_all(own.join("snapshots")).unwrap();
    let before = backup(&place.state, &place.dir.path().join("backups"), &[]);
    snapshot(&own, 2, 1);
    fs::rename(&own, &volume).unwrap();
    std::os::unix::fs::symlink(&volume, &own).unwrap();
    let (code, _, stderr) = restore(
        &before,
        &own,
        &["--force", "--node", "a", "--allow", "GUARD-005"],
    );
    assert_eq!(code, 0, "{stderr}");
    assert_eq!(fs::read_dir(volume.join("snapshots")).unwrap().count(), 0);
}

/// Gives servers a configuration at an index.
fn change_members(place: &Place, changes: &[(&str, u64, &[&str])]) {
    for (id, index, ids) in changes {
        let (kind, members) = crate::quorum::members(ids);
        append(
            &place.state.join(id).join("raft-log.db"),
            *index,
            4,
            kind,
            Some(&members),
        );
    }
}

/// What refuses the restore of all.
fn refused(place: &Place, backup: &Path) -> Vec<String> {
    let (_, stdout, stderr) = restore(backup, &place.state, &["--dry-run", "--format", "json"]);
    let answer: Value =
        serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{error}: {stdout}{stderr}"));
    answer["plan"]["refused_by"]
        .as_array()
        .unwrap()
        .iter()
        .map(|id| id.as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn members_that_came_since_the_backup_are_not_forgotten() {
    let place = Place::new();
    change_members(&place, &[("a", 4, &["a", "d", "e"])]);
    let refused = refused(&place, &place.backup);
    assert!(
        refused.contains(&"GUARD-005".to_owned()),
        "d and e keep newer state: {refused:?}"
    );
}

/// c was down when d was removed, and a server that was removed is restored as it was.
#[test]
fn members_that_were_removed_before_the_backup_hinder_no_restore_of_all() {
    let place = Place::new();
    let four = &["a", "b", "c", "d"];
    change_members(
        &place,
        &[
            ("a", 4, four),
            ("b", 4, four),
            ("c", 4, four),
            ("a", 5, ABC),
            ("b", 5, ABC),
        ],
    );
    let later = backup(&place.state, &place.dir.path().join("backups"), &[]);
    let flags = ["--dry-run", "--rename-server", "a=x,b=y,c=z"];
    let (_, _, stderr) = restore(&later, &place.dir.path().join("new"), &flags);
    assert!(
        !stderr.contains(
            Error::RenameAlone {
                missing: Vec::new()
            }
            .hint()
            .unwrap()
        ),
        "{stderr}"
    );
    let place = Place::new();
    change_members(&place, &["a", "b"].map(|id| (id, 4, &ABC[..2])));
    let later = backup(&place.state, &place.dir.path().join("backups"), &[]);
    let refused = refused(&place, &later);
    assert!(
        !refused.contains(&"GUARD-006".to_owned()),
        "c has its own name: {refused:?}"
    );
}

const ABC: &[&str] = &["a", "b", "c"];

#[test]
fn new_names_are_a_list_and_each_has_one() {
    let place = Place::new();
    let to = place.dir.path().join("new");
    let (code, _, stderr) = restore(
        &place.backup,
        &to,
        &[
            "--force",
            "--rename-server",
            "a=x,b=y",
            "--rename-server",
            "c=z",
        ],
    );
    assert_eq!((code, stderr.as_str()), (0, ""), "nothing else is there");
    assert!(["x", "y", "z"].iter().all(|id| to.join(id).is_dir()));
    let (code, _, stderr) = restore(
        &place.backup,
        &to,
        &["--force", "--rename-server", "a=x,a=y"],
    );
    let expected = Error::RenamedTwice {
        name: "a".to_owned(),
        first: "x".to_owned(),
        second: "y".to_owned(),
    };
    assert!(
        code == 1 && stderr.contains(&expected.to_string()),
        "{stderr}"
    );
}

#[test]
fn each_damaged_file_is_refused_and_the_state_is_untouched() {
    let place = Place::new();
    let before = tree(&place.state);
    let sound = tree(&place.backup);
    for (name, bytes) in sound.iter().filter(|(name, _)| !name.ends_with('/')) {
        let path = place.backup.join(name);
        type Damage = fn(Vec<u8>) -> Option<Vec<u8>>;
        let kinds: [(&str, Damage); 4] = [
            ("gone", |_| None),
            ("empty", |_| Some(Vec::new())),
            ("cut off", |bytes| Some(bytes[..bytes.len() / 2].to_vec())),
            ("flipped", |mut bytes| {
                let middle = bytes.len() / 2;
                bytes[middle] ^= 1;
                Some(bytes)
            }),
        ];
        for (kind, damage) in kinds {
            match damage(bytes.clone()) {
                Some(damaged) => fs::write(&path, damaged).unwrap(),
                None => fs::remove_file(&path).unwrap(),
            }
            let (code, stdout, stderr) = place.restore(&["--force"]);
            // Without the sums the rest still holds together.
            let is_sound = name == "SHA256SUMS" && kind == "gone";
            assert_eq!(
                code,
                i32::from(!is_sound),
                "{name} {kind}: {stdout}{stderr}"
            );
            if is_sound {
                fs::remove_dir_all(&place.state).unwrap();
                write_tree(&place.state, &before);
            }
            assert!(tree(&place.state) == before, "{name} {kind}");
            fs::write(&path, bytes).unwrap();
        }
    }
}

#[test]
fn a_backup_that_fails_verification_is_a_guard() {
    let place = Place::new();
    fs::write(place.backup.join("cluster.json"), "{}").unwrap();
    refused_by(&place, &[], &["GUARD-007"]);
}

/// All hashes are right, and the state isn't what the manifest says of it.
#[test]
fn a_backup_whose_description_is_of_other_state_is_a_guard() {
    let place = Place::new();
    let path = place.backup.join("manifest.json");
    let mut manifest: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    manifest["nodes"][0]["info"]["last_index"] = 9.into();
    fs::write(path, manifest.to_string()).unwrap();
    let sums = "sha256sum $(cut -c67- SHA256SUMS) >sums && mv sums SHA256SUMS";
    assert!(
        Command::new("sh")
            .args(["-c", sums])
            .current_dir(&place.backup)
            .status()
            .unwrap()
            .success()
    );
    refused_by(&place, &[], &["GUARD-007"]);
}

#[test]
fn what_raft_does_not_have_is_not_restored_and_named() {
    let place = Place::new();
    for id in ["a", "b"] {
        fs::write(place.state.join(id).join("snapshots/1-2-1/notes"), "").unwrap();
    }
    let backup = backup(&place.state, &place.dir.path().join("backups"), &[]);
    let (code, _, stderr) = restore(&backup, &place.state, &["--force", "--node", "a"]);
    let note = stderr.lines().find(|line| line.contains("notes"));
    assert!(
        code == 0 && note.is_some_and(|line| line.ends_with(": a/snapshots/1-2-1/notes")),
        "{stderr}"
    );
    assert!(!place.state.join("a/snapshots/1-2-1/notes").exists());
}

#[test]
fn the_ancestors_backup_is_taken_with_a_warning_and_a_gap_in_it_is_a_guard() {
    let place = Place::new();
    let before = state_of(&place.state.join("a"));
    let old = place.dir.path().join("backups/raft-backup-20250101-000000");
    fs::create_dir_all(old.join("a")).unwrap();
    fs::write(
        old.join("backup-metadata.txt"),
        "Backup created: x\nSource directory: /data\nFiles backed up: 2\n",
    )
    .unwrap();
    for name in ["raft-log.db", "raft-stable.db"] {
        fs::copy(place.state.join("a").join(name), old.join("a").join(name)).unwrap();
    }
    // The same, made of the server's directory.
    let single = place.dir.path().join("backups/raft-backup-20250101-000001");
    fs::create_dir_all(&single).unwrap();
    fs::write(
        single.join("backup-metadata.txt"),
        "Source directory: /data/a\n",
    )
    .unwrap();
    for name in ["raft-log.db", "raft-stable.db"] {
        fs::copy(place.state.join("a").join(name), single.join(name)).unwrap();
    }
    for backup in [&old, &single] {
        let (code, stdout, stderr) = restore(
            backup,
            &place.state,
            &["--force", "--node", "a", "--allow", "GUARD-005"],
        );
        assert_eq!(code, 0, "{stdout}{stderr}");
        assert!(stdout.contains("BACKUP-006"), "{stdout}");
        let after = state_of(&place.state.join("a"));
        assert_eq!(after["raft-log.db"], before["raft-log.db"]);
        assert!(
            !after.contains_key("snapshots/"),
            "the snapshots that were there belong to another log"
        );
    }
    // A log that begins at 3, and no snapshot in the backup.
    let log = old.join("a/raft-log.db");
    let reader = Reader::open(File::open(&log).unwrap()).unwrap();
    let last = reader
        .bucket(LOGS_BUCKET)
        .unwrap()
        .unwrap()
        .get(&3_u64.to_be_bytes())
        .unwrap()
        .unwrap();
    let mut writer = BulkWriter::new(Vec::new(), 4096).unwrap();
    let mut logs = writer.bucket(LOGS_BUCKET, 0).unwrap();
    logs.push(&3_u64.to_be_bytes(), &last).unwrap();
    logs.finish().unwrap();
    writer.bucket(CONF_BUCKET, 0).unwrap().finish().unwrap();
    fs::write(&log, writer.finish().unwrap()).unwrap();
    let place = Place {
        backup: old,
        ..place
    };
    refused_by(
        &place,
        &[
            "--node",
            "a",
            "--allow",
            "GUARD-005",
            "--allow",
            "GUARD-004",
        ],
        &["GUARD-008"],
    );
}

#[test]
fn other_names_are_written_wherever_the_old_ones_were() {
    for flags in [&[][..], &["--archive"]] {
        let place = Place::with(flags);
        let new = place.dir.path().join("renamed");
        let names = [
            "--rename-server",
            "a=x",
            "--rename-address",
            "a.example:50050=x.test:1",
            "--rename-address",
            "b.example:50050=y.test:2",
            // It stays where it is, and would be refused if it weren't named.
            "--rename-address",
            "c.example:50050=c.example:50050",
        ];
        let (code, stdout, stderr) =
            restore(&place.backup, &new, &[&["--force"][..], &names].concat());
        assert_eq!(code, 0, "{stdout}{stderr}");
        let (code, stdout, _) = run(&[
            "verify",
            "--state-dir",
            new.to_str().unwrap(),
            "--format",
            "json",
        ]);
        let report: Value = serde_json::from_str(&stdout).unwrap();
        assert_eq!(
            (code, &report["next_leaders"]),
            (0, &json!(["x"])),
            "{report:#}"
        );
        assert!(
            report["findings"].as_array().unwrap().is_empty(),
            "{report:#}"
        );
        for id in ["x", "b", "c"] {
            let (_, stdout, _) = run(&[
                "info",
                "--format",
                "json",
                "--state-dir",
                new.join(id).to_str().unwrap(),
            ]);
            let info: Value = serde_json::from_str(&stdout).unwrap();
            let servers = info["nodes"][0]["configuration"]["servers"]
                .as_array()
                .unwrap();
            let named = |key: &str| {
                servers
                    .iter()
                    .map(|it| it[key].as_str().unwrap())
                    .collect::<Vec<_>>()
            };
            assert_eq!(named("id"), ["x", "b", "c"]);
            assert_eq!(
                named("address"),
                ["x.test:1", "y.test:2", "c.example:50050"]
            );
            assert_eq!(info["nodes"][0]["vote"]["candidate"], "x.test:1");
            let meta = fs::read_to_string(new.join(id).join("snapshots/1-2-1/meta.json")).unwrap();
            assert!(
                meta.contains(r#""ID":"x","Address":"x.test:1""#) && !meta.contains("a.example"),
                "{meta}"
            );
        }
        assert!(!new.join("a").exists());
    }
}

/// A cluster that another tool has set up.
#[test]
fn other_names_need_no_description_of_the_cluster() {
    let mut place = Place::new();
    fs::remove_file(place.state.join("cluster.json")).unwrap();
    place.backup = backup(&place.state, &place.dir.path().join("backups"), &[]);
    let new = place.dir.path().join("renamed");
    let (code, _, stderr) = restore(&place.backup, &new, &["--force", "--rename-server", "a=x"]);
    assert!(code == 0 && new.join("x").is_dir(), "{stderr}");
}

/// What is damaged can't be written with other names, and that it is damaged matters more.
#[test]
fn a_damaged_backup_is_refused_for_its_damage_under_other_names_too() {
    let place = Place::new();
    fs::write(place.backup.join("a/raft-log.db"), b"x").unwrap();
    let (code, stdout, stderr) = place.restore(&["--force", "--rename-server", "a=x"]);
    assert_eq!(code, 1, "{stdout}{stderr}");
    assert!(
        format!("{stdout}{stderr}").contains("BACKUP-002"),
        "{stdout}{stderr}"
    );
}

#[test]
fn other_names_for_one_node_or_for_nobody_are_refused() {
    let place = Place::new();
    let before = tree(&place.state);
    let rename = |flags: &[&str]| place.restore(&[&["--force"][..], flags].concat());
    let (code, _, stderr) = rename(&["--node", "a", "--rename-server", "a=x"]);
    assert_eq!(code, 1, "{stderr}");
    assert!(
        stderr.contains(
            Error::RenameAlone {
                missing: Vec::new()
            }
            .hint()
            .unwrap()
        ),
        "{stderr}"
    );
    assert_eq!(rename(&["--rename-server", "z=x"]).0, 2);
    assert_eq!(rename(&["--rename-address", "z:1=x:1"]).0, 2);
    assert_eq!(rename(&["--rename-server", "a=b"]).0, 1, "two of one name");
    assert_eq!(rename(&["--rename-server", "a="]).0, 2);
    assert!(tree(&place.state) == before);
}

#[test]
fn a_restore_that_was_interrupted_is_settled_by_the_next() {
    let place = Place::new();
    let before = state_of(&place.state);
    let stage = place.state.join(".op-conductor-init-dead");
    fs::create_dir_all(stage.join("new/a")).unwrap();
    fs::set_permissions(&stage, Permissions::from_mode(0o700)).unwrap();
    let (code, _, stderr) = place.restore(&["--force"]);
    assert_eq!(code, 0, "{stderr}");
    assert!(!stage.exists());
    assert!(state_of(&place.state) == before);
}

#[test]
fn a_backup_in_what_it_would_replace_is_refused() {
    let place = Place::new();
    let inside = place.state.join("a/backup");
    let copied = Command::new("cp")
        .args([
            "-a",
            place.backup.to_str().unwrap(),
            inside.to_str().unwrap(),
        ])
        .status();
    assert!(copied.unwrap().success());
    let (code, _, stderr) = restore(&inside, &place.state, &["--force"]);
    assert_eq!(code, 1);
    assert!(
        stderr.contains(&Error::Inside { backup: inside }.to_string()),
        "{stderr}"
    );
}

/// Returns the user id, group id and permission bits of a file.
fn owner_and_mode(path: &Path) -> (u32, u32, u32) {
    use std::os::unix::fs::MetadataExt;
    let metadata = fs::metadata(path).unwrap();
    (metadata.uid(), metadata.gid(), metadata.mode() & 0o7777)
}

/// Restores `saved` into the new directory `target`, and returns the owner and mode of the log of server a.
fn restored_owner_and_mode(saved: &Path, target: &Path, flags: &[&str]) -> (u32, u32, u32) {
    let (code, _, stderr) = restore(saved, target, &[&["--force"], flags].concat());
    assert_eq!(code, 0, "{stderr}");
    owner_and_mode(&target.join("a/raft-log.db"))
}

#[test]
fn modes_are_restored() {
    let place = Place::new();
    let log = place.state.join("a/raft-log.db");
    fs::set_permissions(&log, Permissions::from_mode(0o640)).unwrap();
    let saved = backup(&place.state, &place.dir.path().join("backups"), &[]);
    assert_eq!(
        restored_owner_and_mode(&saved, &place.dir.path().join("restored"), &[]),
        owner_and_mode(&log)
    );
}

#[test]
#[ignore = "extended: needs root"]
fn owners_and_modes_are_restored_unless_another_owner_is_given() {
    let place = Place::new();
    let dir = place.dir.path();
    let log = place.state.join("a/raft-log.db");
    fs::set_permissions(&log, Permissions::from_mode(0o640)).unwrap();
    std::os::unix::fs::chown(&log, Some(1234), Some(4321)).unwrap();
    let saved = backup(&place.state, &dir.join("backups"), &[]);
    assert_eq!(
        restored_owner_and_mode(&saved, &dir.join("as-it-was"), &[]),
        (1234, 4321, 0o640)
    );
    assert_eq!(
        restored_owner_and_mode(&saved, &dir.join("given"), &["--owner", "5:6"]),
        (5, 6, 0o640)
    );
}

/// op-conductor could not open files of the user who made the backup, or restores it.
#[test]
#[ignore = "extended: needs root"]
fn what_is_restored_belongs_to_whom_it_belonged_before() {
    use std::os::unix::fs::{MetadataExt, chown};
    let place = Place::new();
    let of = |path: &str| {
        fs::metadata(place.state.join(path))
            .map(|it| (it.uid(), it.gid()))
            .unwrap()
    };
    for entry in ["a", "a/raft-log.db", "a/raft-stable.db"] {
        chown(place.state.join(entry), Some(1000), Some(1001)).unwrap();
    }
    let (code, _, stderr) = place.restore(&["--force"]);
    assert_eq!(code, 0, "{stderr}");
    assert_eq!(
        ["a", "a/raft-log.db", "b/raft-log.db"].map(of),
        [(1000, 1001), (1000, 1001), (0, 0)]
    );
    assert!(
        ["1000:1001", "0:0", "--owner"]
            .iter()
            .all(|expected| stderr.contains(expected)),
        "{stderr}"
    );
    // An empty directory of that user's.
    fs::remove_dir_all(place.state.join("b")).unwrap();
    chown(&place.state, Some(1000), Some(1001)).unwrap();
    let (code, _, stderr) = place.restore(&["--force"]);
    assert_eq!((code, of("b/raft-log.db")), (0, (1000, 1001)), "{stderr}");
}

#[test]
fn a_backup_is_not_restored_inside_of_a_server() {
    let place = Place::new();
    let single = place.backup_of_b();
    let inside = place.state.join("b/snapshots");
    let before = tree(&place.state);
    let (code, _, stderr) = restore(&single, &inside, &["--force", "--allow", "GUARD-005"]);
    assert_eq!(code, 1, "{stderr}");
    insta::assert_snapshot!(stderr.replace(place.state.to_str().unwrap(), "state"));
    assert_eq!(tree(&place.state), before);
}

#[test]
fn what_is_packed_in_another_way_is_refused_with_the_way_out() {
    let place = Place::new();
    let packed = place.dir.path().join("raft-backup.tar.gz");
    fs::write(&packed, b"\x1f\x8b\x08\x00").unwrap();
    let (code, _, stderr) = restore(&packed, &place.state, &["--force"]);
    assert!(code == 1 && stderr.contains("tar -xf"), "{code}: {stderr}");
}

#[test]
fn a_backup_that_has_lost_all_databases_is_refused_by_a_guard() {
    let place = Place::new();
    let single = place.backup_of_b();
    for name in ["raft-log.db", "raft-stable.db"] {
        fs::remove_file(single.join("b").join(name)).unwrap();
    }
    fs::remove_dir_all(single.join("b/snapshots")).unwrap();
    let before = tree(&place.state);
    let (code, stdout, stderr) = restore(
        &single,
        &place.state.join("b"),
        &["--force", "--format", "json"],
    );
    let plan: Value =
        serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{error}: {stdout}{stderr}"));
    assert!(
        plan["plan"]["refused_by"]
            .as_array()
            .unwrap()
            .contains(&"GUARD-007".into()),
        "{plan:#}"
    );
    assert!(code == 1 && tree(&place.state) == before);
}

/// A server's directory on another disk is changed from within: what the backup doesn't have must not stay beside it.
#[test]
fn snapshots_of_another_log_do_not_stay_in_a_linked_directory() {
    let place = Place::new();
    let (a, disk) = (place.state.join("a"), place.dir.path().join("disk"));
    let old = place.dir.path().join("backups/raft-backup-20250101-000000");
    fs::create_dir_all(old.join("a")).unwrap();
    fs::write(old.join("backup-metadata.txt"), "Source directory: /data\n").unwrap();
    for name in ["raft-log.db", "raft-stable.db"] {
        fs::copy(a.join(name), old.join("a").join(name)).unwrap();
    }
    fs::write(
        a.join("salvage.json"),
        r#"{"format_version":1,"nothing_lost":false,"doubts":[]}"#,
    )
    .unwrap();
    fs::rename(&a, &disk).unwrap();
    std::os::unix::fs::symlink(&disk, &a).unwrap();
    let (code, stdout, stderr) = restore(&old, &a, &["--force", "--allow", "GUARD-005"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let (_, stdout, _) = run(&["verify", "--state-dir", a.to_str().unwrap()]);
    assert!(
        !stdout.contains("NODE-018"),
        "what was salvaged is gone: {stdout}"
    );
    assert!(
        a.is_symlink()
            && fs::read_dir(disk.join("snapshots"))
                .unwrap()
                .next()
                .is_none()
    );
}

#[test]
fn another_call_at_work_there_is_waited_for_and_named() {
    let place = Place::new();
    let held = File::open(&place.state).unwrap();
    held.lock().unwrap();
    let (code, _, stderr) = place.restore(&["--force", "--lock-timeout", "10ms"]);
    assert!(
        code == 1 && stderr.contains("10ms") && stderr.contains("--lock-timeout"),
        "{code}: {stderr}"
    );
}

/// It may hold other servers, which would go with it.
#[test]
fn a_directory_that_cannot_be_looked_through_is_not_taken_for_the_servers_own() {
    let place = Place::new();
    let single = place.backup_of_b();
    let state = place.dir.path().join("other");
    fs::create_dir(&state).unwrap();
    std::os::unix::fs::symlink("loop", state.join("loop")).unwrap();
    let (code, stdout, stderr) = restore(&single, &state, &["--force"]);
    assert!(
        code == 2 && stderr.contains("other/loop") && stderr.contains("os error"),
        "{code}: {stdout}{stderr}"
    );
    assert!(state.join("loop").is_symlink());
}

/// As a volume is that was just mounted.
#[test]
fn an_empty_directory_of_the_servers_name_is_its_own() {
    let place = Place::new();
    let single = place.backup_of_b();
    let own = place.dir.path().join("new/b");
    fs::create_dir_all(&own).unwrap();
    let (code, stdout, stderr) = restore(&single, &own, &["--force", "--allow", "GUARD-005"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(own.join("raft-log.db").is_file());
}

/// The main use of the command at night, and people copy its last line.
#[test]
fn a_restore_to_an_older_block_says_one_thing_once_and_ends_with_what_helps() {
    let it = crate::cases::alike(&[(2, crate::quorum::block(100))]);
    let backups = temp_dir();
    let state = it.0.path();
    let made = backup(state, backups.path(), &[]);
    ABC.iter().for_each(|id| {
        append(
            &state.join(id).join("raft-log.db"),
            3,
            2,
            LogType::Command,
            Some(&crate::newest::blocks(1)[1].1.1),
        );
    });
    let (code, stdout, stderr) = restore(&made, state, &["--force"]);
    let words = stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        code == 1 && stdout.matches("GUARD-").count() == 1,
        "{stdout}"
    );
    let (_, finding) = words.split_once("error[GUARD-004]: ").unwrap();
    assert!(
        finding.contains("a, b, c") && numbers_in(finding) == [101, 100],
        "{stdout}"
    );
    assert!(
        stdout.starts_with("REFUSED:") && stdout.lines().count() < 20,
        "{stdout}"
    );
    assert!(
        !format!("{stdout}{stderr}").contains("--allow"),
        "{stdout}{stderr}"
    );
    let last = |stderr: &str| stderr.lines().last().unwrap().trim().to_owned();
    let dir = state.to_str().unwrap();
    assert_eq!(
        last(&stderr),
        format!("op-conductor-init verify {dir} --execution-rpc URL")
    );
    // Two databases are gone: the rest is what the next state is made of.
    ["a", "b"]
        .iter()
        .for_each(|id| fs::remove_file(state.join(id).join("raft-stable.db")).unwrap());
    let (_, _, stderr) = restore(&made, state, &["--force"]);
    assert_eq!(
        last(&stderr),
        format!("op-conductor-init recover plan {dir} --execution-rpc URL --output plan.json")
    );
    // Only the backup can be read.
    ABC.iter()
        .for_each(|id| fs::write(state.join(id).join("raft-log.db"), "").unwrap());
    let (_, _, stderr) = restore(&made, state, &["--force"]);
    let made = made.to_str().unwrap();
    assert_eq!(
        last(&stderr),
        format!("op-conductor-init recover plan {made} --execution-rpc URL --output plan.json")
    );
}

#[test]
#[ignore = "extended: needs script from util-linux"]
fn the_question_says_from_which_block_to_which() {
    let place = Place::new();
    append(
        &place.state.join("a/raft-log.db"),
        4,
        4,
        LogType::Command,
        Some(&crate::quorum::block(105).1),
    );
    let (_, shown) = on_a_terminal(&place, "n\n", "--allow GUARD-004");
    let question = shown.lines().find(|line| line.contains("[y/N]")).unwrap();
    assert_eq!(numbers_in(question), [3, 105, 100], "{shown}");
}

#[test]
fn no_answer_proposes_a_way_over_a_running_server() {
    let place = Place::new();
    let _held = lock(&[StateDir::new(place.state.join("b"))], Duration::ZERO).unwrap();
    let state = place.state.to_str().unwrap();
    for (code, stdout, stderr) in [
        place.restore(&["--force", "--lock-timeout", "10ms"]),
        run(&["recover", "plan", state]),
    ] {
        assert!(
            code == 1 && !format!("{stdout}{stderr}").contains("--allow"),
            "{stdout}{stderr}"
        );
    }
}

/// Production's backup on a site with servers and state of its own.
#[test]
fn a_backup_takes_the_place_of_another_cluster_under_the_names_that_are_there() {
    let (place, staging) = (Place::new(), temp_dir());
    let state = staging.path().join("state");
    let nodes = [
        "--server-ids",
        "x,y,z",
        "--nodes",
        "x.stage:1,y.stage:1,z.stage:1",
        "--initial-leader",
        "x",
    ];
    assert_eq!(
        run(&[
            &["generate", "--output-dir", state.to_str().unwrap()],
            &nodes[..]
        ]
        .concat())
        .0,
        0
    );
    ["x", "y", "z"].iter().for_each(|id| {
        append(
            &state.join(id).join("raft-log.db"),
            3,
            9,
            LogType::Noop,
            None,
        )
    });
    let (code, stdout, stderr) = restore(&place.backup, &state, &["--force"]);
    assert!(
        code == 1 && stderr.contains("GUARD-011") && stderr.matches("GUARD-").count() == 1,
        "{stdout}{stderr}"
    );
    let proposed = stderr.lines().last().unwrap().trim();
    assert!(
        proposed
            .contains(" --rename-server a=x,b=y,c=z --rename-address a.example:50050=x.stage:1,"),
        "{proposed}"
    );
    let words: Vec<&str> = proposed.split(' ').skip(1).chain(["--force"]).collect();
    let (code, stdout, stderr) = run(&words);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert_eq!(
        run(&["verify", "--state-dir", state.to_str().unwrap()]).0,
        0
    );
}

/// Runs the last line of an answer, with more words; an execution client's URL is left out.
fn follow(dir: &Path, answer: &str, more: &[&str]) -> (i32, String, String) {
    let line = answer
        .lines()
        .rfind(|line| line.trim().starts_with("op-conductor-init "))
        .unwrap();
    let line = line.replace(" --execution-rpc URL", "");
    run_in(
        dir,
        &line
            .split_whitespace()
            .skip(1)
            .chain(more.iter().copied())
            .collect::<Vec<_>>(),
    )
}

#[test]
fn of_a_directory_of_backups_the_newest_that_verifies_is_restored() {
    let place = Place::new();
    let (dir, backups, old) = (
        place.dir.path(),
        place.dir.path().join("backups"),
        state_of(&place.state),
    );
    ABC.iter().for_each(|id| {
        place.put(
            id,
            "raft-stable.db",
            CURRENT_TERM.as_bytes(),
            &2_000_u64.to_be_bytes(),
        )
    });
    let (newer, new) = (backup(&place.state, &backups, &[]), state_of(&place.state));
    let (code, stdout, stderr) = run_in(dir, &["restore", "backups", "first", "--force"]);
    assert!(
        code == 0 && state_of(&dir.join("first")) == new,
        "{stdout}{stderr}"
    );

    let latest = |to: &[&str]| {
        let mut command = command(dir, &[&["restore", "latest", "--force"], to].concat());
        command
            .env("OP_CONDUCTOR_INIT_BACKUP_DIR", "backups")
            .output()
            .unwrap()
    };
    fs::write(newer.join("b/raft-stable.db"), "").unwrap();
    let output = latest(&["second"]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        stderr.contains("BACKUP-002") && state_of(&dir.join("second")) == old,
        "{stderr}"
    );
    assert!(
        latest(&[]).status.code() == Some(2) && !dir.join("latest").exists(),
        "no directory is guessed"
    );
    let (code, _, stderr) = run_in(dir, &["restore", "latest", "third", "--force"]);
    assert!(
        code == 2 && stderr.contains("OP_CONDUCTOR_INIT_BACKUP_DIR"),
        "{stderr}"
    );
}

#[test]
fn backups_of_each_machine_are_never_put_in_place_together() {
    let place = Place::new();
    let (dir, each) = (place.dir.path(), place.dir.path().join("each"));
    backup(&place.state.join("a"), &each, &[]);
    place.go_on("a", 4, 1_004);
    let newest = ["a", "b", "c"].map(|id| backup(&place.state.join(id), &each, &[]));
    for from in [&each, &newest[1]] {
        let (code, stdout, stderr) = restore(from, &dir.join("new"), &["--force"]);
        assert!(code == 1 && !dir.join("new/b").exists(), "{stdout}{stderr}");
        let [a, b, c] = newest.each_ref().map(|path| path.display());
        let last = format!(
            "op-conductor-init recover plan {c} {b} {a} --execution-rpc URL --output plan.json\n"
        );
        assert!(stderr.ends_with(&last), "{stderr}");
    }
    let (_, _, stderr) = restore(&each, &dir.join("new"), &["--force"]);
    let allow = ["--allow", "RECOVER-001,RECOVER-002", "--format", "json"];
    let of_all = [&["recover", "plan", "each"][..], &allow].concat();
    for (code, stdout, stderr) in [follow(dir, &stderr, &allow), run_in(dir, &of_all)] {
        let answer: serde_json::Value = serde_json::from_str(&stdout).unwrap();
        let base = &answer["plan"]["base"];
        assert!(
            code == 0 && base["id"] == "a" && base["index"] == 4,
            "{stdout}{stderr}"
        );
    }
    let text = run_in(dir, &["recover", "plan", "each", allow[0], allow[1]]).1;
    assert!(text.contains("recover apply plan-2.json"), "{text}");
}

#[test]
fn what_was_replaced_comes_back_by_the_command_that_the_answer_names() {
    let place = Place::new();
    let dir = place.dir.path();
    ABC.iter().for_each(|id| {
        place.put(
            id,
            "raft-stable.db",
            CURRENT_TERM.as_bytes(),
            &2_000_u64.to_be_bytes(),
        )
    });
    let before = state_of(&place.state);
    assert_eq!(
        run_in(dir, &["recover", "plan", "state", "--output", "plan.json"]).0,
        0
    );
    let own = |tree: BTreeMap<String, Vec<u8>>| {
        tree.into_iter()
            .filter(|(path, _)| !path.contains("/."))
            .collect()
    };
    for replacing in [
        "restore backups state --force --allow GUARD-002",
        "generate --output-dir state --nodes a:1,b:1,c:1 --server-ids a,b,c --initial-leader b --force",
        "recover apply plan.json --state-dir state",
        "recover apply plan.json --state-dir state/b --only b",
    ] {
        let (code, stdout, stderr) = run_in(dir, &replacing.split(' ').collect::<Vec<_>>());
        assert!(
            code == 0 && before != own(state_of(&place.state)),
            "{replacing}: {stdout}{stderr}"
        );
        let undo = undo_command(&stdout);
        let (code, stdout, stderr) = follow(dir, undo, &["--force"]);
        assert!(
            code == 0 && before == own(state_of(&place.state)),
            "{replacing}: {stdout}{stderr}"
        );
    }
}

#[test]
fn databases_that_were_replaced_alone_come_back_to_their_snapshots() {
    for replacing in [
        "compact state --in-place",
        "compact state/b --in-place",
        "log cut state/b --after 3 --allow CUT-001",
        "salvage state/b --in-place",
    ] {
        let place = Place::new();
        let dir = place.dir.path();
        ABC.iter().for_each(|id| place.go_on(id, 4, 1_004));
        let own = || {
            state_of(&place.state)
                .into_iter()
                .filter(|(path, _)| !path.contains("/."))
                .collect::<Vec<_>>()
        };
        let before = own();
        let (code, stdout, stderr) = run_in(dir, &replacing.split(' ').collect::<Vec<_>>());
        assert!(
            code == 0 && before != own(),
            "{replacing}: {stdout}{stderr}"
        );
        let undo = undo_command(&stdout);
        let (code, stdout, stderr) = follow(dir, undo, &["--force"]);
        assert!(
            code == 0 && before == own(),
            "{replacing}: {stdout}{stderr}"
        );
    }
}

#[test]
fn an_undo_after_a_later_replacement_is_judged_by_what_it_would_lose() {
    let place = Place::new();
    let dir = place.dir.path();
    ABC.iter().for_each(|id| place.go_on(id, 4, 1_004));
    let undo_of = |replacing: &str| {
        // The times of files are coarse.
        std::thread::sleep(Duration::from_millis(20));
        let stdout = run_in(dir, &replacing.split(' ').collect::<Vec<_>>()).1;
        undo_command(&stdout).to_owned()
    };
    let first = undo_of("compact state/b --in-place");
    undo_of("salvage state/b --in-place");
    assert_eq!(follow(dir, &first, &["--dry-run"]).0, 0);
    place.put(
        "b",
        "raft-stable.db",
        CURRENT_TERM.as_bytes(),
        &2_000_u64.to_be_bytes(),
    );
    undo_of("compact state/b --in-place");
    let (code, stdout, stderr) = follow(dir, &first, &["--dry-run"]);
    assert!(
        code == 1 && stderr.contains("GUARD-002"),
        "{stdout}{stderr}"
    );
}

#[test]
fn an_undo_leaves_no_snapshot_of_a_longer_log() {
    let place = Place::new();
    place.go_on("a", 4, 1_004);
    let log = |id: &str| place.state.join(id).join("raft-log.db");
    ["b", "c"]
        .iter()
        .for_each(|id| _ = fs::copy(log("a"), log(id)).unwrap());
    let longer = backup(&place.state, &place.dir.path().join("longer"), &[]);
    fs::remove_dir_all(&place.state).unwrap();
    let before = state_of(&cluster(place.dir.path()));
    let (code, restored, stderr) = restore(&longer, &place.state, &["--force"]);
    assert_eq!(code, 0, "{restored}{stderr}");
    let (code, stdout, stderr) = follow(place.dir.path(), &restored, &["--force"]);
    assert!(
        code == 0 && before == state_of(&place.state),
        "{stdout}{stderr}"
    );
}

#[test]
fn a_backup_of_one_machine_is_recovered_with_those_beside_it() {
    let place = Place::new();
    let (dir, shelf) = (place.dir.path(), place.dir.path().join("each"));
    ABC.iter().for_each(|id| place.go_on(id, 4, 1_004));
    let plan = || {
        let answer: Value =
            serde_json::from_str(&run_in(dir, &["verify", "each", "--format", "json"]).1).unwrap();
        let steps = answer["what_to_do"]["steps"].as_array().unwrap();
        steps
            .iter()
            .find_map(|step| step["only_if"]["command"].as_str())
            .unwrap()
            .to_owned()
    };
    backup(&place.state.join("a"), &shelf, &[]);
    assert!(
        plan().contains("each/raft-backup-") && plan().contains("--remove b,c"),
        "{}",
        plan()
    );
    ["b", "c"]
        .iter()
        .for_each(|id| _ = backup(&place.state.join(id), &shelf, &[]));
    assert_eq!(
        plan(),
        "op-conductor-init recover plan each --execution-rpc URL --output plan.json"
    );
}

#[test]
fn an_id_that_begins_with_two_dashes_is_a_value() {
    let dir = temp_dir();
    let run = |words: &str| run_in(dir.path(), &words.split(' ').collect::<Vec<_>>());
    assert_eq!(
        run("generate --nodes a:1 --server-ids --a --initial-leader --a --only --a").0,
        0
    );
    assert!(dir.path().join("raft-state/--a/raft-log.db").exists());
    let (code, _, stderr) = run("generate --nodes a:1 --server-ids a --initial-leader --force");
    assert!(
        code == 2 && stderr.contains("'--initial-leader <"),
        "{stderr}"
    );
}

#[test]
fn an_undo_is_refused_once_the_new_state_has_run() {
    let place = Place::new();
    ABC.iter().for_each(|id| {
        place.put(
            id,
            "raft-stable.db",
            CURRENT_TERM.as_bytes(),
            &2_000_u64.to_be_bytes(),
        )
    });
    let (_, restored, _) = place.restore(&["--force", "--allow", "GUARD-002"]);
    // Less than the old state had: no comparison of the two would show it.
    place.put(
        "b",
        "raft-stable.db",
        LAST_VOTE_CAND.as_bytes(),
        b"b.example:50050",
    );
    let later = std::time::SystemTime::now() + Duration::from_secs(1);
    File::open(place.state.join("b/raft-stable.db"))
        .unwrap()
        .set_modified(later)
        .unwrap();
    let before = tree(&place.state);
    let (code, stdout, stderr) = follow(place.dir.path(), &restored, &["--force"]);
    assert!(
        code == 1 && stdout.contains("error[GUARD-004]") && stdout.contains(" b "),
        "{stdout}{stderr}"
    );
    assert!(
        tree(&place.state) == before && !stderr.contains("--allow"),
        "{stderr}"
    );
}

#[test]
fn an_undo_takes_no_database_away() {
    let place = Place::new();
    let (_, restored, _) = place.restore(&["--force"]);
    let kept = Path::new(restored.trim_end().rsplit_once(' ').unwrap().1);
    fs::remove_file(kept.join("b/raft-stable.db")).unwrap();
    let (code, stdout, stderr) = follow(place.dir.path(), &restored, &["--force"]);
    assert!(
        code == 1 && stderr.contains("GUARD-007"),
        "{stdout}{stderr}"
    );
}

/// Three members on this machine, of which `b` leads, if any does. Each answers at its raft address; `a` says nothing.
fn members(has_leader: &Arc<AtomicBool>, asked: &Arc<AtomicUsize>) -> [String; 3] {
    let listeners = ["a", "b", "c"].map(|_| TcpListener::bind("127.0.0.1:0").unwrap());
    let addresses = listeners
        .each_ref()
        .map(|it| it.local_addr().unwrap().to_string());
    let servers: Vec<Value> = ABC
        .iter()
        .zip(&addresses)
        .map(|(id, it)| json!({"id": id, "addr": it, "suffrage": 0}))
        .collect();
    for (id, listener) in ABC.iter().copied().zip(listeners) {
        let (servers, has_leader, asked) =
            (servers.clone(), Arc::clone(has_leader), Arc::clone(asked));
        let answer = move |question: &Value| {
            let leader = if has_leader.load(Ordering::SeqCst) {
                "b"
            } else {
                ""
            };
            let block = json!({"number": 7, "hash": "0xab", "timestamp": jiff::Timestamp::now().as_second()});
            let result = match question["method"].as_str().unwrap() {
                "conductor_clusterMembership" => json!({"servers": servers}),
                "conductor_leaderWithID" => json!({"id": leader}),
                "conductor_leader" | "admin_sequencerActive" => json!(id == leader),
                "optimism_syncStatus" => json!({"unsafe_l2": block}),
                "optimism_rollupConfig" => json!({"block_time": 1}),
                _ => json!(false),
            };
            json!({"id": question["id"], "result": result})
        };
        let reply = move |mut stream: TcpStream| {
            asked.fetch_add(1, Ordering::SeqCst);
            let (mut request, mut buffer) = (Vec::new(), [0; 4096]);
            while let (Ok(len @ 1..), true) = (stream.read(&mut buffer), id != "a") {
                request.extend_from_slice(&buffer[..len]);
                let body = request
                    .windows(4)
                    .position(|bytes| bytes == b"\r\n\r\n")
                    .map(|at| &request[at + 4..]);
                if let Some(questions) =
                    body.and_then(|body| serde_json::from_slice::<Vec<Value>>(body).ok())
                {
                    let body = Value::from_iter(questions.iter().map(&answer)).to_string();
                    _ = write!(
                        stream,
                        "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
                        body.len()
                    );
                    return;
                }
            }
        };
        std::thread::spawn(move || listener.incoming().flatten().for_each(&reply));
    }
    addresses
}

#[test]
fn a_members_own_directory_is_not_replaced_while_the_others_have_a_leader() {
    let (dir, has_leader, asked) = (
        temp_dir(),
        Arc::new(AtomicBool::new(true)),
        Arc::new(AtomicUsize::new(0)),
    );
    let (dir, addresses) = (dir.path(), members(&has_leader, &asked));
    // On a's machine, where its op-conductor is set up and stopped.
    let on_a = |line: &str| {
        let mut command = command(dir, &line.split(' ').collect::<Vec<_>>());
        command
            .env("OP_CONDUCTOR_RAFT_SERVER_ID", "a")
            .env("OP_CONDUCTOR_RAFT_STORAGE_DIR", dir.join("state"));
        let output = command
            .env(
                "OP_CONDUCTOR_RPC_PORT",
                addresses[0].split_once(':').unwrap().1,
            )
            .output()
            .unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
        )
    };
    let nodes = addresses.join(",");
    let generate = format!(
        "generate --nodes {nodes} --server-ids a,b,c --initial-leader a --unsafe-head {V3_FILE} --output-dir state"
    );
    assert_eq!(
        [
            on_a(&generate).0,
            on_a("backup state backups").0,
            on_a("restore backups copy --force").0
        ],
        [0; 3]
    );
    assert_eq!(on_a(&format!("{generate} --if-absent --only a")).0, 0);
    assert_eq!(
        asked.load(Ordering::SeqCst),
        0,
        "nobody is asked about a copy, or about state that stays"
    );

    let (code, said) = on_a("recover plan state --output plan.json --allow RECOVER-001");
    assert!(
        code == 0 && said.starts_with("WARNING") && said.contains("GUARD-013"),
        "{said}"
    );
    let before = tree(&dir.join("state"));
    let (restore, apply) = (
        "restore backups state --force",
        "recover apply plan.json --state-dir state --only a",
    );
    for line in [restore, apply] {
        let (code, said) = on_a(line);
        assert!(
            code == 1 && said.contains("error[GUARD-013]") && said.contains(&addresses[1]),
            "{said}"
        );
        assert!(
            !said.contains("--allow") && said.ends_with("op-conductor-init verify\n"),
            "{said}"
        );
        assert!(tree(&dir.join("state")) == before);
    }
    assert_eq!(on_a(&format!("{apply} --allow GUARD-013")).0, 0);
    assert_eq!(on_a(apply).0, 0, "what has the plan is not replaced");
    fs::remove_dir_all(dir.join("state")).unwrap();
    assert!(
        on_a(restore).1.contains("error[GUARD-013]"),
        "the backup says who the members are"
    );
    has_leader.store(false, Ordering::SeqCst);
    let (code, said) = on_a(restore);
    assert_eq!(code, 0, "{said}");
}

#[test]
fn a_plan_that_is_of_other_state_is_refused_with_the_command_that_helps() {
    let place = Place::new();
    let dir = place.dir.path();
    assert_eq!(
        run_in(dir, &["recover", "plan", "state", "--output", "plan.json"]).0,
        0
    );
    let apply = || run_in(dir, &["recover", "apply", "plan.json", "state"]);
    place.go_on("a", 4, 1_004);
    let (code, _, stderr) = apply();
    assert!(
        code == 1 && stderr.ends_with("plan state --execution-rpc URL --output plan-2.json\n"),
        "{stderr}"
    );
    fs::write(place.state.join("a/raft-log.db"), "noise").unwrap();
    let (code, _, stderr) = apply();
    assert!(
        code == 1 && stderr.ends_with("\n  mv state/a state/.a-old\n"),
        "{stderr}"
    );
    fs::rename(place.state.join("a"), place.state.join(".a-old")).unwrap();
    assert_eq!(apply().0, 0);
}
