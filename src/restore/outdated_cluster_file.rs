//! Removes a `cluster.json` that describes the replaced state, if the restore brings no such file.
//!
//! That happens when a cluster was bootstrapped and backed up, and was later generated again. Only a
//! file that `verify` would call outdated is removed. Any other difference can be the only sign that
//! the backup belongs to another cluster, so that file stays. So does the file beside a server's
//! directory of which only the contents are replaced, because it is outside the replacement.

use super::Error;
use super::destination::Destinations;
use crate::report::{Finding, FindingId};
use crate::state::{CLUSTER_FILE, RootKind, Stage, StoredClusterFile, read_cluster_file};
use crate::verify::{Report, is_outdated_cluster_file};

/// Makes the commit of `stage` remove the destination's file if it is outdated for the staged
/// servers of `report`, and adds a warning about that.
pub(super) fn remove_outdated_cluster_file(
    stage: &mut Stage,
    destinations: &Destinations,
    report: &mut Report,
) -> Result<(), Error> {
    let is_restored = stage.files.entry_names().any(|name| name == CLUSTER_FILE);
    if is_restored || destinations.targets.root_kind != RootKind::Cluster {
        return Ok(());
    }
    let path = stage.files.root().locate_after_recovery(CLUSTER_FILE);
    // A restore does not need the file, so an unreadable one is left to `verify`.
    if let Ok(StoredClusterFile::Valid(file)) = read_cluster_file(&path)
        && is_outdated_cluster_file(&file, &report.nodes)
    {
        stage.files.remove(CLUSTER_FILE)?;
        let message = "the file does not describe the restored state, so the restore removes it, \
                       with any network name in it";
        let warning = Finding::warning(FindingId::ClusterFileUnusable, message);
        report.add([warning.in_file(CLUSTER_FILE)]);
    }
    Ok(())
}
