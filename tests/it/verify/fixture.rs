//! Helpers that the tests of `verify` share.

use std::path::Path;

use op_conductor_init::raft::{Index, Term};
use serde_json::Value;

use crate::fixtures::cluster::Cluster;
use crate::fixtures::verify_report::verify_json;

/// Runs `verify` on the path `state` in `dir`, and returns its JSON report.
pub(super) fn json_report(dir: &Path, state: &str, flags: &[&str]) -> Value {
    let (_, report) = verify_json(dir, state, flags);
    report
}

/// Runs `verify` on the path `state` in `dir`, and returns its exit status.
pub(super) fn verify_status(dir: &Path, state: &str, flags: &[&str]) -> i32 {
    let (code, _) = verify_json(dir, state, flags);
    code
}

/// Gives server `id` a snapshot of block 100 whose last entry has this index and term. The snapshot
/// records `members` as the configuration of index 1.
pub(super) fn write_snapshot(
    cluster: &Cluster,
    id: &str,
    index: Index,
    term: Term,
    members: &[&str],
) {
    let configuration_index = 1;
    cluster.snapshot(id, index.0, term.0, configuration_index, members);
}
