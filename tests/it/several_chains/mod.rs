//! One operator keeps the state and the backups of several chains side by side.

mod backup_directories;
mod network_names;
mod separate_reports;

use std::path::Path;

use tempfile::TempDir;

use crate::common::command::run_in;
use crate::common::state::V3_PAYLOAD_PATH;
use crate::common::temp_dir;
use crate::fixtures::command_line::split_args;

/// The servers of every chain in [`twin_chains`].
const NODES: &str = "a=a.example:50050,b=b.example:50050,c=c.example:50050";

/// Runs `generate` in `dir` with the `flags` and a sample block.
#[track_caller]
fn generate(dir: &Path, flags: &str) {
    let mut args = vec!["generate", "--unsafe-head", V3_PAYLOAD_PATH];
    args.extend(split_args(flags));
    run_in(dir, &args).expect_exit(0);
}

/// Returns a directory with the state of the networks `one` and `two`, and with `unnamed` state. All
/// have the same ids, addresses and block, so only the names tell them apart.
fn twin_chains() -> TempDir {
    let dir = temp_dir();
    let cluster = format!("--nodes {NODES} --initial-leader a");
    for name in ["one", "two"] {
        let flags = format!("{cluster} --network {name} --output-dir {name}");
        generate(dir.path(), &flags);
    }
    generate(dir.path(), &format!("{cluster} --output-dir unnamed"));
    dir
}

/// Returns a directory with `state/x` and `state/y`, which have no name and no common member. The
/// servers are `x1` to `x3`, and `y1` to `y3`.
fn unrelated_chains() -> TempDir {
    let dir = temp_dir();
    for chain in ["x", "y"] {
        let nodes =
            [1, 2, 3].map(|number| format!("{chain}{number}={chain}{number}.example:50050"));
        let flags = format!(
            "--nodes {} --initial-leader {chain}1 --output-dir state/{chain}",
            nodes.join(",")
        );
        generate(dir.path(), &flags);
    }
    dir
}
