//! Handles a `cluster.json` that describes the replaced state, if the restore brings no such file.
//!
//! That happens when a cluster was bootstrapped and backed up, and was later generated again. The
//! file is changed only if `verify` calls it outdated for the restored servers. Any other difference
//! can be the only sign that the backup belongs to another cluster. The file also stays if it lists
//! a server that is not restored, because it may still describe that server. A network's name is
//! always kept, because GUARD-014 needs it and no other file has it.

use super::Error;
use super::destination::Destinations;
use crate::cluster::NameOnlyFile;
use crate::report::{Finding, FindingId};
use crate::state::dir::FILE_MODE;
use crate::state::{
    CLUSTER_FILE, Node, RootKind, Stage, StoredClusterFile, is_raft_storage, read_cluster_file,
};
use crate::verify::is_outdated_cluster_file;

/// Returns a warning if the destination's file is outdated for the `restored` servers. Where
/// possible, the commit of `stage` then removes that file, or keeps only its name.
pub(super) fn handle_outdated_cluster_file(
    stage: &mut Stage,
    destinations: &Destinations,
    restored: &[Node],
) -> Result<Option<Finding>, Error> {
    let is_staged = stage.files.changes_entry(CLUSTER_FILE);
    if is_staged || destinations.targets.root_kind != RootKind::Cluster {
        return Ok(None);
    }
    // A restore does not need the file, so it does not fail if the file cannot be read or replaced.
    let path = stage.files.root().locate_after_recovery(CLUSTER_FILE);
    let Ok(StoredClusterFile::Valid(file)) = read_cluster_file(&path) else {
        return Ok(None);
    };
    if !is_outdated_cluster_file(&file, restored) {
        return Ok(None);
    }
    let names = &destinations.targets.names;
    let is_superseded = destinations.restores_cluster_file
        && file.servers.iter().all(|server| names.contains(&server.id))
        && stage
            .files
            .root()
            .check_replaceable(CLUSTER_FILE, is_raft_storage)
            .is_ok();

    let (consequence, hint) = if is_superseded {
        let change = if let Some(network) = file.network {
            let bytes = NameOnlyFile { network }.encode();
            stage.files.write_file(CLUSTER_FILE, &bytes, FILE_MODE)?;
            "the restore keeps only the network's name in it"
        } else {
            stage.files.remove(CLUSTER_FILE)?;
            "the restore removes it"
        };
        (change, "check that the backup is of your cluster")
    } else {
        (
            "`verify` and `backup` will fail with CLUSTER-007",
            "if the backup is of your cluster, move the file away when all servers are restored, \
             or keep only its key `network`",
        )
    };
    let message = format!("the file does not describe the restored state, so {consequence}");
    let warning = Finding::warning(FindingId::ClusterFileUnusable, message);
    Ok(Some(warning.in_file(CLUSTER_FILE).hint(hint)))
}
