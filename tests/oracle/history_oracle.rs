//! A client for the oracle's `history` subcommand, which runs clusters of real Raft in one process.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use op_conductor_init::payload::Envelope;
use serde_json::Value;
use tempfile::{NamedTempFile, TempPath};

use crate::common::oracle_path;

/// The number of blocks in a chain file. No history commits more.
const CHAIN_LEN: usize = 1500;

/// The offset of the block number in an encoded envelope (op-service/eth/ssz.go).
const BLOCK_NUMBER_OFFSET: usize = 32 + 404;

/// Writes a chain of empty blocks, numbered from 1, in the length-prefixed format that the oracle
/// reads. The blocks are modelled on the file `vector` in tests/vectors/payload.
pub(crate) fn write_chain_file(vector: &str) -> TempPath {
    let vectors = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/vectors/payload");
    let mut genesis = fs::read(vectors.join(vector)).unwrap();
    genesis[BLOCK_NUMBER_OFFSET..][..8].fill(0);

    let mut block = Envelope::decode(&genesis).unwrap();
    let mut file = NamedTempFile::new().unwrap();
    for _ in 0..CHAIN_LEN {
        block = block.child().unwrap();
        let encoded = block.encode();
        let len = u32::try_from(encoded.len()).unwrap();
        file.write_all(&[&len.to_be_bytes()[..], &encoded].concat())
            .unwrap();
    }
    file.into_temp_path()
}

/// A running `oracle history`.
struct OracleProcess {
    child: Child,
    stdout: BufReader<ChildStdout>,
}

/// Sends requests to `oracle history`, and restarts the process after a panic in Raft has ended it.
pub(crate) struct HistoryOracle<'a> {
    pub(crate) raft_version: &'static str,
    /// The blocks that the clusters commit. See [`write_chain_file`].
    chain_file: &'a Path,
    process: Option<OracleProcess>,
    /// The standard error of the most recent process.
    stderr_file: NamedTempFile,
}

impl<'a> HistoryOracle<'a> {
    /// Returns a client. The process starts with the first request.
    pub(crate) fn new(raft_version: &'static str, chain_file: &'a Path) -> HistoryOracle<'a> {
        HistoryOracle {
            raft_version,
            chain_file,
            process: None,
            stderr_file: NamedTempFile::new().unwrap(),
        }
    }

    fn spawn(&self) -> OracleProcess {
        let mut child = Command::new(oracle_path(self.raft_version))
            .arg("history")
            .arg("--blocks")
            .arg(self.chain_file)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(fs::File::create(&self.stderr_file).unwrap())
            .spawn()
            .unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        OracleProcess { child, stdout }
    }

    /// Runs the history that `request` describes in a new directory, and returns the oracle's
    /// record of it.
    ///
    /// If the process crashes, the crash is printed and the history is tried again. None of our
    /// code is involved at this point, and Go's timers make each run of a seed different.
    pub(crate) fn create_history(&mut self, request: &Value) -> Value {
        for _ in 0..3 {
            if let Some(history) = self.send_request(request) {
                return history;
            }
            println!(
                "the oracle crashed on {request}: {}",
                fs::read_to_string(&self.stderr_file).unwrap()
            );
            remove_history(Path::new(request["dir"].as_str().unwrap()));
        }
        panic!("the oracle crashed on every attempt at {request}");
    }

    /// Returns the response to `request`, or `None` if the process exited instead.
    pub(crate) fn send_request(&mut self, request: &Value) -> Option<Value> {
        let mut process = self.process.take().unwrap_or_else(|| self.spawn());
        let sent = writeln!(process.child.stdin.as_mut().unwrap(), "{request}");
        let mut line = String::new();
        if sent.is_err() || process.stdout.read_line(&mut line).unwrap_or(0) == 0 {
            process.child.wait().unwrap();
            return None;
        }
        self.process = Some(process);
        Some(serde_json::from_str(&line).unwrap())
    }
}

impl Drop for HistoryOracle<'_> {
    fn drop(&mut self) {
        if let Some(mut process) = self.process.take() {
            // The oracle exits at the end of its input.
            drop(process.child.stdin.take());
            process.child.wait().unwrap();
        }
    }
}

/// Removes a history's directory, and the disk images of its servers that the oracle saved next to
/// it.
fn remove_history(dir: &Path) {
    let name = dir.file_name().unwrap().to_str().unwrap();
    for entry in fs::read_dir(dir.parent().unwrap()).unwrap() {
        let entry = entry.unwrap();
        if entry.file_name().to_str().unwrap().split(".image-").next() == Some(name) {
            fs::remove_dir_all(entry.path()).unwrap();
        }
    }
}

/// Copies a file or a directory tree, with its permissions and timestamps.
pub(crate) fn copy_tree(from: &Path, to: &Path) {
    let status = Command::new("cp")
        .arg("-a")
        .arg(from)
        .arg(to)
        .status()
        .unwrap();
    assert!(status.success());
}
