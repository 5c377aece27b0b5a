//! Tests of `restore`, and the fixtures that they share.

mod backup_directory;
mod confirmation;
mod content;
mod copy_mark;
mod corrupt_backups;
mod finding_ids;
mod lost_blocks;
mod rename;
mod running_cluster;
mod safety_checks;
mod target_directory;
mod undo;
mod undo_command;
mod undo_points;

use std::fs::File;
use std::path::{Path, PathBuf};

use op_conductor_init::bolt::Db;
use op_conductor_init::raft::codec::encode_log;
use op_conductor_init::raft::{
    AppendedAt, CONF_BUCKET, CURRENT_TERM, Index, LAST_VOTE_TERM, LOGS_BUCKET, Log, LogType, Term,
};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::backup::back_up;
use crate::common::command::{run, run_in};
use crate::common::output::RunOutput;
use crate::common::state::{
    COPY_MARK, FileTree, add_snapshot, create_test_cluster, read_file_tree,
};
use crate::common::temp_dir;

const ABC: [&str; 3] = ["a", "b", "c"];

/// The current term of every server in a new [`Fixture`].
const GENERATED_TERM: u64 = 1004;

/// A term that the servers reach only after the backup.
const LATER_TERM: u64 = GENERATED_TERM + 5;

/// A cluster of three servers with one snapshot each, and a backup of all three.
struct Fixture {
    dir: TempDir,
    state: PathBuf,
    backup: PathBuf,
}

impl Fixture {
    fn new() -> Fixture {
        Fixture::with_backup_flags(&[])
    }

    fn with_backup_flags(flags: &[&str]) -> Fixture {
        let dir = temp_dir();
        let state = create_test_cluster(dir.path());
        for id in ABC {
            add_snapshot(&state.join(id), 2, 1);
        }
        let backup = back_up(&state, &dir.path().join("backups"), flags);
        Fixture { dir, state, backup }
    }

    /// Returns the directory that holds the backups.
    fn backups(&self) -> PathBuf {
        self.dir.path().join("backups")
    }

    /// Creates another backup, of server `b` alone, and returns its path.
    fn back_up_server_b(&self) -> PathBuf {
        back_up(&self.state.join("b"), &self.backups(), &[])
    }

    /// Restores the fixture's backup over its state.
    fn restore(&self, flags: &[&str]) -> RunOutput {
        restore(&self.backup, &self.state, flags)
    }

    /// Sets a key in the stable store of a server.
    fn set_stable(&self, id: &str, key: &str, value: &[u8]) {
        put_in_place(
            &self.state.join(id).join(STABLE_FILE),
            CONF_BUCKET,
            key.as_bytes(),
            value,
        );
    }

    fn set_term(&self, id: &str, term: u64) {
        self.set_stable(id, CURRENT_TERM, &term.to_be_bytes());
    }

    fn set_vote_term(&self, id: &str, term: u64) {
        self.set_stable(id, LAST_VOTE_TERM, &term.to_be_bytes());
    }

    /// Appends an entry to the log of a server, as if it came from the leader of `term`.
    fn append_noop(&self, id: &str, index: u64, term: u64) {
        let index = Index(index);
        let entry = Log {
            appended_at: AppendedAt::from_unix(1, 0),
            ..Log::new(index, Term(term), LogType::Noop, None)
        };
        let mut value = Vec::new();
        encode_log(&entry, &mut value);
        put_in_place(
            &self.state.join(id).join(LOG_FILE),
            LOGS_BUCKET,
            &index.to_key(),
            &value,
        );
    }
}

/// Commits one key to a database, writing only the changed pages as a running server does.
fn put_in_place(path: &Path, bucket: &[u8], key: &[u8], value: &[u8]) {
    let file = File::options().read(true).write(true).open(path).unwrap();
    let mut db = Db::open(file).unwrap();
    let mut tx = db.begin().unwrap();
    tx.put(bucket, key, value).unwrap();
    tx.commit().unwrap();
}

/// Runs `restore` from `backup` into `state`.
pub(crate) fn restore(backup: &Path, state: &Path, flags: &[&str]) -> RunOutput {
    let args = [
        "restore",
        "--backup-dir",
        backup.to_str().unwrap(),
        "--state-dir",
        state.to_str().unwrap(),
    ];
    run(&[&args[..], flags].concat())
}

/// Runs the last command that `output` suggests, with `flags` added and without the placeholder
/// for an execution client.
fn run_suggested_command(dir: &Path, output: &str, flags: &[&str]) -> RunOutput {
    let line = output
        .lines()
        .rfind(|line| line.trim().starts_with("op-conductor-init "))
        .unwrap();
    let line = line.replace(" --execution-rpc URL", "");
    let mut args: Vec<&str> = line.split_whitespace().skip(1).collect();
    args.extend(flags);
    run_in(dir, &args)
}

/// Reads the files in `directory`, except for copy marks and hidden entries such as `.replaced-*`.
fn read_state(directory: &Path) -> FileTree {
    let mut files = read_file_tree(directory);
    files.retain(|path, _| !path.starts_with('.') && !path.ends_with(COPY_MARK));
    files
}

/// Joins wrapped lines, so that a search for a phrase does not depend on the line breaks.
pub(crate) fn single_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Asserts that exactly these safety checks refuse a restore with `flags`, and that the restore
/// succeeds only if all of them are allowed. The state is restored afterwards.
fn assert_refused_until_allowed(fixture: &Fixture, flags: &[&str], guards: &[&str]) {
    let forced = [&["--force"][..], flags].concat();

    // The restore is refused and changes nothing.
    let before = read_file_tree(&fixture.state);
    let output = fixture
        .restore(&[&["--force", "--format", "json"][..], flags].concat())
        .expect_exit(1)
        .json();
    assert_eq!(output["plan"]["refused_by"], json!(guards), "{output:#}");
    assert_severity(&output, guards, "error");
    assert!(
        read_file_tree(&fixture.state) == before,
        "a refusal changes nothing"
    );

    // Allowing all checks but one is not enough.
    let allow_all: Vec<&str> = guards.iter().flat_map(|id| ["--allow", id]).collect();
    for position in 0..guards.len() {
        let mut allow_others = allow_all.clone();
        allow_others.drain(2 * position..2 * position + 2);
        fixture
            .restore(&[&forced[..], &allow_others].concat())
            .expect_exit(1);
    }

    // Allowed checks become warnings.
    let allowed = [forced, allow_all].concat();
    let output = fixture
        .restore(&[&allowed[..], &["--dry-run", "--format", "json"]].concat())
        .expect_exit(0);
    assert_severity(&output.json(), guards, "warning");
    fixture.restore(&allowed).expect_exit(0);
}

/// Asserts that the plan in `output` has findings of `guards`, and that all have this severity.
fn assert_severity(output: &Value, guards: &[&str], severity: &str) {
    let findings: Vec<&Value> = output["plan"]["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| guards.contains(&finding["id"].as_str().unwrap()))
        .collect();
    assert!(!findings.is_empty(), "{findings:?}");
    assert!(
        findings
            .iter()
            .all(|finding| finding["severity"] == severity),
        "{findings:?}"
    );
}

/// Returns the printed command that undoes a replacement.
fn undo_command(stdout: &str) -> &str {
    let mut lines = stdout.lines().map(str::trim);
    lines
        .find(|line| line.starts_with("op-conductor-init undo "))
        .unwrap()
}

/// Returns the directory that the printed undo command restores.
fn kept_directory(stdout: &str) -> PathBuf {
    let arguments: Vec<&str> = undo_command(stdout).split(' ').skip(2).collect();
    Path::new(arguments[0]).join(format!(".replaced-{}", arguments[1]))
}

/// Returns the decimal numbers in `text`, in order. A hash is none.
fn numbers_in(text: &str) -> Vec<u64> {
    text.split(|character: char| !character.is_ascii_alphanumeric())
        .filter_map(|word| word.parse().ok())
        .collect()
}
