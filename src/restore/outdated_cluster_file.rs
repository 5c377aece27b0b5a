//! Handles a `cluster.json` that describes the replaced state, if the restore brings no such file.
//!
//! That happens when a cluster was bootstrapped and backed up, and was later generated again. The
//! file is removed only if `verify` calls it outdated for the restored servers. Any other difference
//! can be the only sign that the backup belongs to another cluster. The file also stays if it lists
//! a server that is not restored, because it may still describe that server, or if it has a network
//! name, which GUARD-014 needs and no other file has.

use super::destination::Destinations;
use crate::report::{Finding, FindingId};
use crate::state::{CLUSTER_FILE, Node, RootKind, Stage, StoredClusterFile, read_cluster_file};
use crate::verify::is_outdated_cluster_file;

/// Returns a warning if the destination's file is outdated for the `restored` servers. Where
/// possible, the commit of `stage` then removes that file.
pub(super) fn handle_outdated_cluster_file(
    stage: &mut Stage,
    destinations: &Destinations,
    restored: &[Node],
) -> Option<Finding> {
    let is_staged = stage.files.changes_entry(CLUSTER_FILE);
    if is_staged || destinations.targets.root_kind != RootKind::Cluster {
        return None;
    }
    // A restore does not need the file, so it does not fail if the file cannot be read or removed.
    let path = stage.files.root().locate_after_recovery(CLUSTER_FILE);
    let Ok(StoredClusterFile::Valid(file)) = read_cluster_file(&path) else {
        return None;
    };
    if !is_outdated_cluster_file(&file, restored) {
        return None;
    }
    let names = &destinations.targets.names;
    let is_removed = destinations.restores_cluster_file
        && file.servers.iter().all(|server| names.contains(&server.id))
        && file.network.is_none()
        && stage.files.remove(CLUSTER_FILE).is_ok();

    let (consequence, hint) = if is_removed {
        (
            "the restore removes it",
            "check that the backup is of your cluster",
        )
    } else {
        (
            "`verify` and `backup` will fail with CLUSTER-007",
            "if the backup is of your cluster, move the file away when all servers are restored",
        )
    };
    let message = format!("the file does not describe the restored state, so {consequence}");
    let warning = Finding::warning(FindingId::ClusterFileUnusable, message);
    Some(warning.in_file(CLUSTER_FILE).hint(hint))
}
