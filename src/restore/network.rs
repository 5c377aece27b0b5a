//! Keeps the backup of one network out of the directory of another (GUARD-014).

use std::fs;
use std::path::Path;

use super::Error;
use super::destination::Destinations;
use crate::backup::Manifest;
use crate::cluster::{NameOnlyFile, are_different_networks};
use crate::durable::IoError;
use crate::report::{Finding, FindingId};
use crate::state::{CLUSTER_FILE, StoredClusterFile, read_cluster_file};

/// Returns the network that the destination records for the servers of the backup, under their
/// restored ids.
pub(super) fn read_destination_network(
    destinations: &Destinations,
    manifest: &Manifest,
) -> Option<String> {
    let targets = &destinations.targets;
    let members = manifest
        .nodes
        .iter()
        .flat_map(|node| &node.info.configuration)
        .flat_map(|latest| &latest.servers);
    let ids = targets.names.iter().chain(members.map(|member| &member.id));
    targets.read_network(ids.map(String::as_str))
}

/// Refuses a backup of the network `restored` if any of the `current` names differs.
pub(super) fn check_same_network(restored: Option<&str>, current: &[String]) -> Option<Finding> {
    let mut names = current.iter();
    let other = names.find(|name| are_different_networks(restored, Some(name)))?;
    let restored = restored?;
    let message = format!(
        "the backup belongs to the network {restored:?}, but the current state belongs to {other:?}"
    );
    Some(Finding::error(FindingId::RestoreOtherNetwork, message))
}

/// Writes `network` to the `cluster.json` in the staging directory `root`, if that file has another
/// name or none. `generate --if-absent` would otherwise refuse the restored state of a renamed chain.
pub(super) fn keep_network(root: &Path, network: &str) -> Result<(), Error> {
    let path = root.join(CLUSTER_FILE);
    let network = network.to_owned();
    let bytes = match read_cluster_file(&path)? {
        StoredClusterFile::Valid(mut file) if file.network.as_ref() != Some(&network) => {
            file.network = Some(network);
            file.encode()
        }
        StoredClusterFile::NameOnly(name) if name != network => NameOnlyFile { network }.encode(),
        _ => return Ok(()),
    };
    Ok(fs::write(&path, bytes).map_err(IoError::context("writing", &path))?)
}
