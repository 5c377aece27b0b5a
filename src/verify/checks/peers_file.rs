//! Checks for a `peers.json`, which op-conductor ignores.

use crate::report::{Finding, FindingId};
use crate::state::Node;

/// The file with which other users of hashicorp/raft recover a cluster.
const PEERS_FILE: &str = "peers.json";

/// Reports a `peers.json` in the server's directory. Its author expects it to change the members.
pub(crate) fn check(node: &Node) -> Option<Finding> {
    if !node.path.join(PEERS_FILE).is_file() {
        return None;
    }
    let message = "unlike Consul, Nomad and Vault, op-conductor ignores this file, so it does not \
                   change the cluster's members";
    let hint = "delete the file. To recover from a lost quorum, use `recover plan`";
    Some(
        Finding::note(FindingId::UnusedPeersFile, message)
            .in_file(PEERS_FILE)
            .hint(hint)
            .in_node(&node.id),
    )
}
