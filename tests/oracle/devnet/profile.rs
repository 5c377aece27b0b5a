//! The configurations in which a devnet can run.

/// The execution client of every server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Client {
    /// op-geth as an archive node, which stores the state of every block.
    GethArchive,
    /// op-geth with its default storage. After a crash, its head is the last stored state.
    GethDefaultStorage,
    /// op-reth, which keeps up to `persistence_threshold` blocks only in memory.
    Reth { persistence_threshold: u64 },
}

/// The value of op-node's `--syncmode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SyncMode {
    ConsensusLayer,
    ExecutionLayer,
}

/// The programs of a devnet and their settings.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Profile {
    pub(crate) client: Client,
    pub(crate) sync_mode: SyncMode,
    /// Whether op-node and op-conductor reach the execution client through rollup-boost.
    pub(crate) has_rollup_boost: bool,
    /// Whether op-batcher runs, so that the safe head moves.
    pub(crate) has_batcher: bool,
    /// Whether every op-node runs with `--l2.follow.source`. The source needs op-reth and op-batcher.
    pub(crate) has_follow_source: bool,
    /// Whether Raft listens on another IP address than RPC, as with two Kubernetes Services.
    pub(crate) has_separate_raft_address: bool,
    /// Whether each server has its own network namespace, firewall and host name. This cannot be
    /// combined with a separate Raft address or with the loss of the page cache.
    pub(crate) has_separate_hosts: bool,
    /// Whether op-conductor runs with `--paused`.
    pub(crate) starts_paused: bool,
    /// Whether the service manager stops op-node when its execution client exits.
    pub(crate) stops_node_with_client: bool,
    /// Whether a power cut loses unsynced writes. Otherwise, it only kills the programs.
    pub(crate) loses_page_cache: bool,
    /// The first block of the Karst upgrade, which op-geth does not support.
    pub(crate) karst_block: Option<u64>,
    /// The first block of the Lagoon upgrade, which must follow Karst.
    pub(crate) lagoon_block: Option<u64>,
    pub(crate) block_time_secs: u64,
    pub(crate) l1_block_time_secs: u64,
    /// The value of op-node's `--sequencer.l1-confs`.
    pub(crate) l1_confirmations: u64,
    pub(crate) l1_poll_interval_secs: u64,
    /// The value of op-conductor's `--healthcheck.unsafe-interval`.
    pub(crate) unsafe_interval_secs: u64,
}

impl Profile {
    /// The profile of most tests, which is quick and tolerates a busy host.
    pub(crate) const DEFAULT: Profile = Profile {
        client: Client::GethArchive,
        sync_mode: SyncMode::ConsensusLayer,
        has_rollup_boost: false,
        has_batcher: false,
        has_follow_source: false,
        has_separate_raft_address: false,
        has_separate_hosts: false,
        starts_paused: false,
        stops_node_with_client: false,
        loses_page_cache: false,
        karst_block: None,
        lagoon_block: None,
        block_time_secs: 1,
        l1_block_time_secs: 2,
        l1_confirmations: 0,
        l1_poll_interval_secs: 1,
        unsafe_interval_secs: 30,
    };

    /// Returns the name and the first block of each upgrade that follows the genesis.
    pub(super) fn upgrades(&self) -> Vec<(&'static str, u64)> {
        let mut upgrades = Vec::new();
        upgrades.extend(self.karst_block.map(|number| ("karst", number)));
        upgrades.extend(self.lagoon_block.map(|number| ("lagoon", number)));
        upgrades
    }

    /// Returns the name of the execution client's program.
    pub(crate) fn client_program(&self) -> &'static str {
        match self.client {
            Client::GethArchive | Client::GethDefaultStorage => "op-geth",
            Client::Reth { .. } => "op-reth",
        }
    }

    /// Returns the programs of a server in the order in which they are stopped.
    pub(crate) fn server_programs(&self) -> Vec<&'static str> {
        let mut programs = vec!["op-conductor", "op-node"];
        if self.has_rollup_boost {
            programs.push("rollup-boost");
        }
        programs.push(self.client_program());
        programs
    }
}
