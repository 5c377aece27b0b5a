//! A background process that writes to a server's stores through real raft-boltdb and holds their
//! locks, like a running op-conductor.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::common::oracle_path;

/// A running `hammer` process of the oracle, which is killed on drop.
pub(crate) struct StoreWriter(Child);

impl StoreWriter {
    /// Starts to write to the stores in `server_dir`, with these flags of `hammer`.
    pub(crate) fn spawn(server_dir: &Path, flags: &[&str]) -> StoreWriter {
        StoreWriter(hammer_command(server_dir, flags).spawn().unwrap())
    }
}

impl Drop for StoreWriter {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the oracle's `hammer` command, which appends entries to the log in `server_dir`.
pub(crate) fn hammer_command(server_dir: &Path, flags: &[&str]) -> Command {
    let mut command = Command::new(oracle_path("1.7.3"));
    command
        .args(["hammer", "--dir", server_dir.to_str().unwrap()])
        .args(flags)
        .stdout(Stdio::null());
    command
}
