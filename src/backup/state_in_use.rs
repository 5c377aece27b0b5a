//! Checks that a backup has saved the state that op-conductor uses, and not a copy that it has left.
//!
//! Only a running op-conductor on this host is evidence. A unit file may be meant for a move that has
//! not happened yet, and a server on another host cannot be seen. `--max-age` covers those cases.

use super::manifest::Manifest;
use crate::cluster::are_different_networks;
use crate::durable::parent;
use crate::host::{ConductorProcess, Processes};
use crate::report::{Finding, FindingId};
use crate::state::{StateDir, read_network};

/// Returns an error for each stopped server in `manifest` that runs on another directory than the one
/// in `server_dirs`.
pub(super) fn check_state_is_in_use(manifest: &Manifest, server_dirs: &[StateDir]) -> Vec<Finding> {
    let stopped: Vec<_> = manifest.nodes.iter().filter(|node| !node.running).collect();
    if stopped.is_empty() {
        return Vec::new();
    }
    let processes = Processes::for_discovery();
    let mut conductors = processes.running_conductors();
    // Two chains on one host can have the same ids and addresses.
    conductors.retain(|conductor| {
        let dir = conductor.dir.as_deref();
        let network = dir.and_then(|dir| read_network(parent(dir), [conductor.id.as_str()]));
        !are_different_networks(network.as_deref(), manifest.network.as_deref())
    });
    let mut findings = Vec::new();
    for node in stopped {
        if let Some(address) = node.own_address()
            && let Some(dir) = server_dirs.iter().find(|dir| dir.id() == node.id)
            && let Some(conductor) =
                processes.find_moved_server(&conductors, &node.id, address, dir.path())
        {
            findings.push(abandoned_state_finding(conductor));
        }
    }
    findings
}

fn abandoned_state_finding(conductor: &ConductorProcess) -> Finding {
    let message = format!(
        "no op-conductor uses the directory that was backed up, and process {} runs this server \
         with --raft.storage.dir {}",
        conductor.pid.unwrap_or_default(),
        conductor.flags.get("raft.storage.dir").unwrap_or_default()
    );
    Finding::error(FindingId::BackupOfAbandonedState, message)
        .in_node(&conductor.id)
        .hint("back up that directory instead, and correct the path in the backup job")
}
