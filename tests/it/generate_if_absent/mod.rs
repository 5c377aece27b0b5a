//! Tests of `generate --if-absent`, which the init container of a pod runs at every start. It must
//! never change used state, and never suggest a step that loses data.

mod changed_addresses;
mod changed_head;
mod deployment;
mod local_state;
mod outdated_head;
mod peers;
mod volume_states;

use std::fs;
use std::path::{Path, PathBuf};

use op_conductor_init::raft::LogType;
use serde_json::Value;
use tempfile::TempDir;

use crate::common::command::run;
use crate::common::output::RunOutput;
use crate::common::state::{FileTree, read_file_tree};
use crate::common::temp_dir;
use crate::fixtures::cluster::{Cluster, noop};

const ABC: &[&str] = &["a", "b", "c"];

const GENERATE_ARGS: [&str; 7] = [
    "generate",
    "--nodes",
    "a.example:50050,b.example:50050,c.example:50050",
    "--server-ids",
    "a,b,c",
    "--initial-leader",
    "a",
];

/// The flags for the same cluster with an additional server `d`.
const FOUR_SERVERS: [&str; 4] = [
    "--nodes",
    "a.example:50050,b.example:50050,c.example:50050,d.example:50050",
    "--server-ids",
    "a,b,c,d",
];

/// The volume of one pod, mounted at `data` in a temporary directory.
struct Volume {
    dir: TempDir,
}

impl Volume {
    fn new() -> Volume {
        let volume = Volume { dir: temp_dir() };
        fs::create_dir(volume.data()).unwrap();
        volume
    }

    fn data(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    fn path(&self, name: &str) -> PathBuf {
        self.data().join(name)
    }

    /// Runs a plain `generate` on the volume, and asserts that it succeeds.
    #[track_caller]
    fn generate(&self, extra_flags: &[&str]) {
        run(&[
            &GENERATE_ARGS[..],
            &["--output-dir", self.data().to_str().unwrap()],
            extra_flags,
        ]
        .concat())
        .expect_exit(0);
    }

    /// Runs the init container of server `only`. A flag in `extra_flags` overrides the same flag in
    /// [`GENERATE_ARGS`].
    fn start(&self, only: &str, extra_flags: &[&str]) -> RunOutput {
        let defaults = GENERATE_ARGS[1..]
            .chunks(2)
            .filter(|flag| !extra_flags.contains(&flag[0]))
            .flatten()
            .copied();
        let base: Vec<&str> = ["generate"].into_iter().chain(defaults).collect();
        let data = self.data();
        let container_flags = [
            "--output-dir",
            data.to_str().unwrap(),
            "--if-absent",
            "--only",
            only,
        ];
        run(&[&base[..], &container_flags, extra_flags].concat())
    }

    /// Runs the init container, which must succeed, and returns its JSON output.
    fn start_json(&self, only: &str, extra_flags: &[&str]) -> Value {
        let flags = [extra_flags, &["--format", "json"]].concat();
        let output = self.start(only, &flags).expect_exit(0).single_line();
        serde_json::from_str(&output).unwrap()
    }

    /// Replaces the temporary directory in `output` with a fixed name.
    fn without_path(&self, output: &str) -> String {
        output.replace(self.dir.path().to_str().unwrap(), "VOLUME")
    }

    /// Adds the directory of a server that was used in a cluster of `members`. Its log ends with
    /// `entries`, each of which has a term and a content.
    fn add_used_server(&self, id: &str, members: &[&str], entries: &[(u64, (LogType, Vec<u8>))]) {
        let cluster = Cluster::new();
        cluster.server(id, 2, members, entries);
        fs::rename(cluster.0.path().join(id), self.path(id)).unwrap();
    }

    /// Adds the directory of a server that was used in the cluster of [`GENERATE_ARGS`].
    fn add_used_member(&self, id: &str) {
        self.add_used_server(id, ABC, &[(2, noop()), (2, noop()), (2, noop())]);
    }
}

/// Reads all files below `path`. Returns an empty tree if `path` is not a directory.
fn read_files(path: &Path) -> FileTree {
    if path.is_dir() {
        read_file_tree(path)
    } else {
        FileTree::new()
    }
}
