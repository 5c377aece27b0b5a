//! Helpers that the tests of `verify` share.

use std::path::Path;

use op_conductor_init::raft::{Index, Term};
use serde_json::Value;

use crate::fixtures::cluster::Cluster;
use crate::fixtures::verify_report::verify_json;

/// Runs `verify` on the path `state` in `dir`, and returns its JSON report.
pub(super) fn json_report(dir: &Path, state: &str, flags: &[&str]) -> Value {
    verify_json(dir, state, flags).json()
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
