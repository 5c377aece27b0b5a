//! Checks that a backup has saved the state that op-conductor uses, and not a copy that it has left.
//!
//! Only a running op-conductor on this host is evidence. A unit file may be meant for a move that has
//! not happened yet, and a server on another host cannot be seen. `--max-age` covers those cases.

use super::manifest::Manifest;
use crate::host::{ConductorProcess, Processes};
use crate::report::{Finding, FindingId};
use crate::state::StateDir;

/// Returns an error for each stopped server in `manifest` that runs on another directory than the one
/// in `server_dirs`.
pub(super) fn check_state_is_in_use(manifest: &Manifest, server_dirs: &[StateDir]) -> Vec<Finding> {
    let stopped: Vec<_> = manifest.nodes.iter().filter(|node| !node.running).collect();
    if stopped.is_empty() {
        return Vec::new();
    }
    let processes = Processes::for_discovery();
    let conductors = processes.running_conductors();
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
