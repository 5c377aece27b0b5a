//! Brings an op-node and its execution client up to the blocks in a Raft log.
//!
//! Execution clients keep their latest blocks in memory. After a power failure only Raft has those
//! blocks, and op-conductor cannot start a sequencer on a client that lacks more than one.
//!
//! [`situation`] gathers the facts, the pure [`decision`] turns them into a plan or an
//! [`Obstacle`], and [`posting`] carries the plan out. [`manual`] does that once for an operator.
//! [`watcher`] saves the blocks in every stall, and replays them if nothing is in doubt. What it has
//! seen and tried is in [`history`].
//!
//! Nothing here starts or stops a sequencer, pauses an op-conductor or writes to the Raft state.

mod cluster;
mod decision;
mod history;
pub(crate) mod manual;
mod node;
mod obstacle;
mod posting;
mod situation;
mod size_limit;
#[cfg(test)]
mod tests;
pub(crate) mod watcher;

use std::path::PathBuf;
use std::time::Duration;

pub(crate) use cluster::ClusterSource;
pub(crate) use decision::BlockRange;
pub(crate) use node::L2Node;
pub(crate) use obstacle::{Obstacle, SizeLimit};

use crate::raft::Index;
use crate::state::raft_chain::{self, RaftChain};

/// The source of the blocks, their destination, and the cluster around it.
#[derive(Debug)]
pub(crate) struct Replay {
    /// The directory of the server whose log defines Raft's unsafe head.
    pub server_dir: PathBuf,
    pub saved_dir: Option<PathBuf>,
    pub node: L2Node,
    pub cluster: ClusterSource,
    /// The time in which the client must import a block, or op-node must complete a reset.
    pub timeout: Duration,
}

impl Replay {
    /// Reads Raft's unsafe head. Returns `None` if Raft has no block.
    fn read_chain(&self) -> Result<Option<RaftChain>, raft_chain::Error> {
        let chain = RaftChain::read(&self.server_dir, Index(0))?;
        Ok(chain.map(|chain| chain.with_other_sources(self.saved_dir.as_deref())))
    }
}
