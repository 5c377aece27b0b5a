//! Tests that the next steps of `verify` repair a broken cluster if an operator follows them
//! exactly.
//!
//! After the repair, the cluster boots on real hashicorp/raft. A leader must commit, every member
//! must follow that leader, and the leader must have every block that a quorum had.

mod known_faults;
mod operator;
mod random_faults;

use std::fs::{self, File};
use std::path::Path;

use op_conductor_init::bolt;
use op_conductor_init::state::{CheckLevel, Node, StateDir};
use serde_json::Value;

/// The version of hashicorp/raft that creates and boots the clusters.
const RAFT_VERSION: &str = "1.7.3";

/// Corrupts a bolt file by flipping one bit in the header of the first page that is in use.
fn flip_page_header_bit(path: &Path) {
    const PAGE_SIZE: usize = 4096;
    const FLAGS_OFFSET: usize = 8;

    let intact = fs::read(path).unwrap();
    for page in 2..intact.len() / PAGE_SIZE {
        let mut corrupt = intact.clone();
        corrupt[page * PAGE_SIZE + FLAGS_OFFSET] ^= 1;
        fs::write(path, corrupt).unwrap();

        // A flipped bit in a free page is not a problem.
        let report = bolt::check(File::open(path).unwrap()).unwrap();
        if !report.problems.is_empty() {
            return;
        }
    }
    panic!("no page is in use");
}

/// Returns the number of the highest block that a server has stored, or `None` if it has no block
/// or its log is unreadable.
fn stored_head_number(state_dir: &Path, id: &str) -> Option<u64> {
    let node = Node::read(
        StateDir::new(state_dir.join(id)),
        CheckLevel::Content,
        &mut |_| {},
    )
    .ok()?;
    node.known_log()?;
    Some(node.head?.head.number)
}

/// Returns the ids of the servers in the oracle's `history` that have a directory in `state_dir`.
fn servers_with_directory(state_dir: &Path, history: &Value) -> Vec<String> {
    history["servers"]
        .as_array()
        .unwrap()
        .iter()
        .map(|id| id.as_str().unwrap().to_owned())
        .filter(|id| state_dir.join(id).exists())
        .collect()
}
