//! Finds the cluster.json of the checked servers, and plans the repair of an outdated one.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::cli::repair::{RepairContext, RepairPlan, condition, situation, step};
use crate::cluster::{CLUSTER_FILE, MembersFile};
use crate::durable::{parent, read_file};
use crate::raft::Configuration;
use crate::text::decode_text;

/// Maximum size of a cluster.json that is read.
const MAX_CLUSTER_FILE_LEN: u64 = 16 << 20;

/// A cluster.json, and the members that it lists.
pub(super) struct LocatedClusterFile {
    pub path: PathBuf,
    pub members: Configuration,
}

/// Reads the first cluster.json that is in or beside one of the `dirs`.
///
/// Returns `None` if there is no such file, or if the first one is invalid. Later ones are not
/// tried.
pub(super) fn find_cluster_file(dirs: &[PathBuf]) -> Option<LocatedClusterFile> {
    let path = dirs
        .iter()
        .flat_map(|dir| [dir, parent(dir)])
        .map(|dir| dir.join(CLUSTER_FILE))
        .find(|path| path.exists())?;

    let bytes = read_file(&path, MAX_CLUSTER_FILE_LEN).ok()?;
    let file = MembersFile::parse(&decode_text(&bytes).ok()?).ok()?;
    let servers = file.list_of_network(None).ok()?.servers.clone();
    Some(LocatedClusterFile {
        path,
        members: Configuration { servers },
    })
}

/// Plans to move away the cluster.json of `servers`, which describes an earlier cluster.
pub(super) fn plan_move_cluster_file(
    servers: &[String],
    context: &RepairContext<'_>,
) -> RepairPlan {
    let mut files = BTreeSet::new();
    for id in servers {
        let dir = context.server_dir(id).path;
        files.extend(find_cluster_file(&[dir]).map(|file| file.path));
    }
    let mut steps = Vec::from_iter(servers.first().map(|id| step::check_block_production(id)));
    steps.push(step::move_cluster_files_aside(&files).only_if(condition::cluster_has_leader()));
    RepairPlan::new(situation::cluster_file_is_outdated(), steps)
}
