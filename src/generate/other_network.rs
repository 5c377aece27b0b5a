//! Keeps `generate` from taking the state of another network for its own, or replacing it (GUARD-014).

use std::path::Path;

use super::Error;
use super::used_state::is_from_generate;
use crate::cluster::{CLUSTER_FILE, ClusterSpec, are_different_networks};
use crate::lost_blocks::CurrentServer;
use crate::report::{Finding, FindingId, is_allowed};
use crate::state::read_network;

/// Refuses to start a server if the cluster.json in `root` names another network than `spec`.
pub(super) fn check_kept_network(spec: &ClusterSpec, root: &Path) -> Result<(), Error> {
    match describe_other_network(spec, root) {
        Some(reason) => Err(Error::refusal(
            &reason,
            "mount this server's own volume, or correct --network. If the chain was renamed, \
             change the name in that file",
        )),
        None => Ok(()),
    }
}

/// Refuses to replace `servers` if they belong to another network than `spec`, unless they are empty
/// or freshly generated. If `allow` overrides the check, a warning is returned.
pub(super) fn check_replaced_network(
    spec: &ClusterSpec,
    root: &Path,
    servers: &[CurrentServer],
    allow: &[String],
) -> Result<Option<Finding>, Error> {
    let may_be_used = servers.iter().any(|server| match server.readable() {
        Some(node) => !node.is_empty() && !is_from_generate(node),
        None => server.unreadable_reason.is_some(),
    });
    if !may_be_used {
        return Ok(None);
    }
    let Some(reason) = describe_other_network(spec, root) else {
        return Ok(None);
    };
    let id = FindingId::RestoreOtherNetwork;
    if is_allowed(allow, id.code()) {
        return Ok(Some(Finding::warning(id, reason)));
    }
    Err(Error::refusal(
        &format!("refused by {}, because {reason}", id.code()),
        "correct --output-dir or --network. If the chain was renamed, or to replace that network \
         on purpose, add --allow GUARD-014",
    ))
}

/// Names both networks if the one that `root` records for the members of `spec` is another one.
fn describe_other_network(spec: &ClusterSpec, root: &Path) -> Option<String> {
    let expected = spec.network()?;
    let members = spec.configuration().servers.iter();
    let stored = read_network(root, members.map(|member| member.id.as_str()))?;
    if !are_different_networks(Some(&stored), Some(expected)) {
        return None;
    }
    Some(format!(
        "according to {}, this state belongs to the network {stored:?}, not to {expected:?}",
        root.join(CLUSTER_FILE).display()
    ))
}
