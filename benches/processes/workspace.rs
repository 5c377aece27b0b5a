//! Creates the inputs of the timed commands, and runs commands on them.

use std::fs;
use std::io::Read;
use std::process::{Command, Stdio};
use std::time::Instant;

use clap::Parser;
use tempfile::TempDir;

use super::common::host::children_cpu_seconds;
use super::{Options, make_log};

/// The oracle program that writes and checks logs of real blocks.
const BLOCKS_PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/oracle/bin/blocks");
/// The flags with which that program makes blocks of 150 KB.
const FULL_BLOCK_FLAGS: &str = "-txs 300 -size 495";
const ONE_SERVER_FLAGS: &str = "--nodes 127.0.0.1:50050 --server-ids a --initial-leader a";
const THREE_SERVER_FLAGS: &str =
    "--nodes a:50050,b:50050,c:50050 --server-ids a,b,c --initial-leader a";

/// The seconds that a command took.
#[derive(Clone, Copy)]
pub(crate) struct Times {
    pub(crate) elapsed: f64,
    /// The user and system time of all its threads.
    pub(crate) cpu: f64,
}

/// A temporary directory with all inputs, in which shell commands run.
///
/// | Path or variable | Content |
/// |---|---|
/// | `log`, `lines`, `$backup` | One server with a long log, its export, and its backup |
/// | `small`, `blocks`, `large` | Logs of blocks of 900 B, 30 KiB and 300 KiB |
/// | `$backup_of_blocks` | A backup of `blocks` |
/// | `large-lines`, `large-array` | The export of `large`, as lines and as one JSON array |
/// | `backups-of-large` | 200 backups of `large`, which share their files |
/// | `short`, `archives-of-short` | A log of 50 blocks, and 1,000 archives of it named `000.tar.zst` to `999.tar.zst` |
/// | `$program` | The program that is timed, for a baseline that is another of its commands |
/// | `full`, `backups-of-full`, `archives-of-full` | One server with the log of a busy chain, and its backups |
/// | `few`, `some` | Clusters of 3 and 101 servers |
/// | `$full_flags`, `$few_flags`, `$some_flags` | The flags that generate those clusters |
/// | `out` | The output of a command. It is removed before each command |
pub(crate) struct Workspace {
    directory: TempDir,
    variables: Vec<(&'static str, String)>,
    /// The number of blocks in the full log.
    block_count: u64,
}

impl Workspace {
    /// Creates all inputs. `program` is the shell-quoted path of op-conductor-init.
    pub(crate) fn create(options: &Options, program: &str) -> Workspace {
        assert!(
            fs::exists(BLOCKS_PROGRAM).unwrap(),
            "{BLOCKS_PROGRAM} is missing: run oracle/build.sh blocks (needs Go)"
        );
        let mut workspace = Workspace {
            directory: tempfile::tempdir_in(&options.run.dir).unwrap(),
            variables: vec![
                ("blocks", BLOCKS_PROGRAM.to_owned()),
                ("program", program.trim_matches('\'').to_owned()),
                ("few_flags", THREE_SERVER_FLAGS.to_owned()),
                ("some_flags", generate_flags(101)),
                ("full_flags", ONE_SERVER_FLAGS.to_owned()),
            ],
            block_count: options.blocks,
        };

        workspace.write_long_log(options.entries, options.run.size);
        workspace.run(&format!("{program} log export --state-dir log >lines"));
        for cluster in ["few", "some"] {
            workspace.run(&format!(
                "{program} generate ${cluster}_flags --output-dir {cluster}"
            ));
        }
        workspace.run("$blocks write -n 50000 -txs 1 small/a");
        workspace.run("$blocks write -n 3000 blocks/a");
        workspace.run("$blocks write -n 300 -txs 1500 large/a");
        workspace.add_backup("backup", "log", program);
        workspace.add_backup("backup_of_blocks", "blocks", program);
        workspace.run(&format!(
            "$blocks write -n {} {FULL_BLOCK_FLAGS} full/a",
            options.blocks
        ));
        workspace.run(&format!("{program} backup full backups-of-full"));
        workspace.run(&format!("{program} backup full archives-of-full --archive"));
        workspace.write_exports();
        workspace.write_many_backups();
        workspace
    }

    /// Writes `large-lines` and `large-array`.
    fn write_exports(&self) {
        self.run(r#""$program" log export large/a >large-lines"#);
        self.run(r"sed -e '1s/^/[/' -e '$!s/$/,/' -e '$s/$/]/' large-lines >large-array");
    }

    /// Writes `backups-of-large`, `short` and `archives-of-short`.
    fn write_many_backups(&self) {
        self.run(
            r#"set -e
            "$program" backup large backup-of-large
            mkdir backups-of-large
            for year in $(seq 1801 2000); do
                cp -al backup-of-large/raft-backup-* "backups-of-large/raft-backup-${year}0101-000000-a"
            done"#,
        );
        self.run(
            r#"set -e
            $blocks write -n 50 -txs 1 short/a
            "$program" backup short - >short.tar.zst
            mkdir archives-of-short
            for number in $(seq -w 0 999); do
                ln short.tar.zst "archives-of-short/$number.tar.zst"
            done"#,
        );
    }

    /// Writes the server directory `log` with the `make-log` example.
    fn write_long_log(&self, entry_count: u64, entry_size: usize) {
        let server_dir = self.directory.path().join("log");
        let options = make_log::Options::parse_from([
            "make-log",
            &entry_count.to_string(),
            &entry_size.to_string(),
            server_dir.to_str().unwrap(),
        ]);
        make_log::write_server(&options).unwrap();
    }

    /// Backs up `state_dir`, and stores the path of the backup in the shell variable `variable`.
    fn add_backup(&mut self, variable: &'static str, state_dir: &str, program: &str) {
        let backup_dir = format!("backups-of-{state_dir}");
        self.run(&format!(
            "{program} backup --state-dir {state_dir} --backup-dir {backup_dir}"
        ));

        let mut backups = fs::read_dir(self.directory.path().join(backup_dir)).unwrap();
        let backup = backups.next().unwrap().unwrap().path();
        self.variables
            .push((variable, backup.to_str().unwrap().to_owned()));
    }

    /// Runs a shell command like [`Workspace::run`], while blocks are appended to the full log.
    pub(crate) fn run_beside_server(&self, command: &str) -> Times {
        // Snapshots keep the length of the log the same in all rounds.
        let mut server = Command::new(BLOCKS_PROGRAM)
            .arg("append")
            .args(FULL_BLOCK_FLAGS.split(' '))
            .args(["-trailing", &self.block_count.to_string(), "full/a"])
            .current_dir(&self.directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        // The server prints a line after its first commit.
        server
            .stdout
            .as_mut()
            .unwrap()
            .read_exact(&mut [0])
            .unwrap();

        let times = self.run(command);
        // Waiting closes the server's standard input, which stops it.
        assert!(server.wait().unwrap().success());
        times
    }

    /// Runs a shell command, asserts that it succeeds, and returns the seconds that it took.
    pub(crate) fn run(&self, command: &str) -> Times {
        // The previous output is a directory, a file, or missing.
        let output_path = self.directory.path().join("out");
        let _ = fs::remove_dir_all(&output_path).or_else(|_| fs::remove_file(&output_path));

        let mut shell = Command::new("sh");
        shell
            .args(["-c", command])
            .current_dir(&self.directory)
            .envs(self.variables.iter().cloned())
            .stdin(Stdio::null())
            .stdout(Stdio::null());

        let earlier_cpu = children_cpu_seconds();
        let start = Instant::now();
        let output = shell.output().unwrap();
        let times = Times {
            elapsed: start.elapsed().as_secs_f64(),
            cpu: children_cpu_seconds() - earlier_cpu,
        };
        assert!(
            output.status.success(),
            "{command}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        times
    }
}

/// Returns the flags with which `generate` creates a cluster of `server_count` servers.
fn generate_flags(server_count: u32) -> String {
    let ids: Vec<String> = (0..server_count)
        .map(|number| format!("s{number}"))
        .collect();
    let addresses: Vec<String> = ids.iter().map(|id| format!("{id}.test:50050")).collect();
    format!(
        "--nodes {} --server-ids {} --initial-leader s0",
        addresses.join(","),
        ids.join(",")
    )
}
