//! Actions that bring the execution clients and the unsafe head together, so that sequencing
//! starts.

use std::path::PathBuf;

/// An action on the sequencers or their execution clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SequencingAction {
    /// Start sequencing on a cluster that has no unsafe head, by a handover or manually.
    BeginSequencing,
    /// Wait until the execution clients reach block `head` or its parent.
    WaitForClients { head: u64 },
    /// Send the blocks from `first_block` on, out of the log in `state_dir`, to each op-node.
    ReplayBlocks {
        state_dir: PathBuf,
        first_block: u64,
    },
    /// Leave the execution clients as they are, because the unsafe head must follow them.
    KeepClients,
}
