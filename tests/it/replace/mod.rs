//! Tests of what all commands that replace state have in common: they lose no files, follow no
//! symbolic links, and leave nothing behind.

mod dry_run;
mod existing_state;
mod foreign_files;
mod interruptions;
mod protected_directories;
mod resource_limits;
mod symlinks;

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;

use crate::backup::back_up;
use crate::common::command::run;
use crate::common::journal::journal_identity;
use crate::common::output::RunOutput;
use crate::common::state::{FileTree, V3_PAYLOAD_PATH, create_test_cluster, read_file_tree};
use crate::common::temp_dir;
use crate::restore::restore;

/// The finding that committed entries may be lost.
const ENTRIES_MAY_BE_LOST: &str = "RECOVER-001";

const NODES: &str = "a.example:50050,b.example:50050,c.example:50050";

/// The flags with which `generate` creates the cluster of [`Fixture`].
const CLUSTER_FLAGS: [&str; 8] = [
    "--nodes",
    NODES,
    "--server-ids",
    "a,b,c",
    "--initial-leader",
    "a",
    "--unsafe-head",
    V3_PAYLOAD_PATH,
];

/// Two freshly generated states of the same three servers.
struct Fixture {
    dir: TempDir,
    state: PathBuf,

    /// State with a higher initial term than `state`.
    newer: PathBuf,
}

impl Fixture {
    fn new() -> Fixture {
        let dir = temp_dir();
        let state = create_test_cluster(dir.path());
        let newer = dir.path().join("newer");
        let fixture = Fixture { dir, state, newer };
        fixture
            .generate(&fixture.newer, &["--initial-term", "50"])
            .expect_exit(0);
        fixture
    }

    fn path(&self, path: &str) -> PathBuf {
        self.dir.path().join(path)
    }

    /// Backs up `source`, and returns the path of the backup.
    fn back_up(&self, source: &Path) -> PathBuf {
        back_up(source, &self.path("backups"), &[])
    }

    fn generate(&self, output_dir: &Path, flags: &[&str]) -> RunOutput {
        run(&[
            &["generate"],
            &CLUSTER_FLAGS[..],
            &["--output-dir", output_dir.to_str().unwrap()],
            flags,
        ]
        .concat())
    }

    fn restore(&self, backup: &Path, flags: &[&str]) -> RunOutput {
        restore(backup, &self.state, flags)
    }

    /// Plans a recovery of the state, and returns the path of the plan.
    fn plan_recovery(&self) -> String {
        let plan = self.path("plan.json").to_str().unwrap().to_owned();
        let args = [
            "recover",
            "plan",
            self.state.to_str().unwrap(),
            "--allow",
            ENTRIES_MAY_BE_LOST,
            "--output",
            &plan,
        ];
        run(&[&args[..], &["--unsafe-head", V3_PAYLOAD_PATH]].concat()).expect_exit(0);
        plan
    }

    fn apply_recovery(&self, plan: &str) -> RunOutput {
        run(&[
            "recover",
            "apply",
            plan,
            "--state-dir",
            self.state.to_str().unwrap(),
        ])
    }

    fn compact(&self, flags: &[&str]) -> RunOutput {
        run(&[
            &["compact", "--state-dir", self.state.to_str().unwrap()],
            flags,
        ]
        .concat())
    }
}

/// Asserts that `directory` still has exactly the files in `before`.
#[track_caller]
fn assert_unchanged(directory: &Path, before: &FileTree) {
    let after = read_file_tree(directory);
    assert!(after == *before, "{:?}", after.keys().collect::<Vec<_>>());
}

/// Creates in `root` the staging directory of a command that was killed after it wrote its journal
/// and before it moved anything. Each entry is a name in `root` and the path of its new content.
pub(crate) fn stage_interrupted_replacement(root: &Path, entries: &[(&str, &Path)]) {
    let stage = root.join(".op-conductor-init-dead");
    fs::create_dir_all(stage.join("new")).unwrap();
    fs::set_permissions(&stage, Permissions::from_mode(0o700)).unwrap();

    let mut journal_entries = Vec::new();
    for (name, source) in entries {
        let staged = stage.join("new").join(name);
        assert!(
            Command::new("cp")
                .arg("-a")
                .arg(source)
                .arg(&staged)
                .status()
                .unwrap()
                .success()
        );
        let new = journal_identity(&staged);
        let old = journal_identity(&root.join(name));
        journal_entries.push(json!({"name": name, "new": new, "old": old}));
    }
    let journal = json!({"version": 1, "replaced": ".replaced-1", "entries": journal_entries});
    fs::write(stage.join("journal.json"), journal.to_string()).unwrap();
}

/// Returns the `error:` line of `stderr`, without the path of the temporary directory.
fn error_line(stderr: &str, fixture: &Fixture) -> String {
    let line = stderr
        .lines()
        .find(|line| line.starts_with("error:"))
        .unwrap();
    line.replace(&format!("{}/", fixture.dir.path().display()), "")
}

/// Returns whether `stderr` has a note that ends with this list of names.
fn has_note_about(stderr: &str, names: &str) -> bool {
    stderr
        .lines()
        .any(|line| line.starts_with("note:") && line.ends_with(&format!(": {names}")))
}
