//! Runs the node from which every server's op-node takes its safe head with `--l2.follow.source`.
//!
//! In production, that source is op-supernode. Here it is an op-node with its own op-reth, which
//! derives the chain from the L1. It runs on its own host, which no scenario stops.

use super::{Devnet, SERVERS, genesis_hash};

/// The index that gives the source other keys and ports than those of the servers.
const INDEX: usize = SERVERS.len();

impl Devnet {
    pub(super) fn follow_source_host(&self) -> String {
        format!("{}.8", self.subnet())
    }

    /// Starts the source's op-reth and op-node.
    pub(super) fn start_follow_source(&mut self) {
        let host = self.follow_source_host();
        self.start_reth(&host, INDEX, 0);
        genesis_hash(&host);

        let mut flags = self.node_flags(&host, INDEX, &[]);
        flags.retain(|flag| flag != "--sequencer.enabled");
        self.start_program(&host, "op-node", &flags);
    }
}
