//! The actions that `status` can recommend.
//!
//! `Observations::find` returns the addresses and the local process of a server that an action names.

use crate::payload::Hash;
use crate::raft::Suffrage;
use crate::status::observation::{AnnouncedAddress, ServerKey};

/// An action that is recommended to the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    /// Call `conductor_pause` on these servers, all of which respond.
    PauseConductors {
        servers: Vec<ServerKey>,
        reason: PauseReason,
    },
    /// Call `conductor_resume` on these servers, all of which respond.
    ResumeConductors { servers: Vec<ServerKey> },
    /// Call `conductor_transferLeaderToServer` on `leader`. Both servers respond.
    TransferLeadership {
        leader: ServerKey,
        target: ServerKey,
        target_address: String,
    },
    /// Pause `leader`, which is one of two voters that pass leadership back and forth, and so keeps
    /// it. Then call `conductor_transferLeaderToServer` on it.
    BreakTransferLoop {
        leader: ServerKey,
        target: ServerKey,
        target_address: String,
    },
    /// Call `conductor_addServerAsVoter` on `leader` for a voter that has a new Raft address, or
    /// the same for a nonvoter.
    UpdateRaftAddress {
        leader: ServerKey,
        server: ServerKey,
        suffrage: Suffrage,
        address: AnnouncedAddress,
    },
    /// Call `admin_startSequencer` with `hash` on the leader's op-node, which was queried directly.
    StartSequencer { server: ServerKey, hash: Hash },
    /// Call `admin_stopSequencer` on the op-nodes of these servers, none of which is the leader.
    /// op-conductor does not forward this call, so an op-node's address may be unknown.
    StopSequencers { servers: Vec<ServerKey> },
    /// Like `StopSequencers`, but these servers may be on another branch than the leader. The
    /// operator must decide to discard it.
    AbandonOtherBranches {
        servers: Vec<ServerKey>,
        leader: ServerKey,
    },
    /// Like `StartSequencer`, but Raft has another branch, which ends at `log_block`. The operator
    /// must decide to discard it.
    AbandonRaftBranch {
        server: ServerKey,
        hash: Hash,
        log_block: u64,
    },
    /// Restart the op-nodes of these servers, which may have an override that no query shows. Then
    /// call `conductor_overrideLeader` with `false` on the servers, all of which respond.
    ClearOverride { servers: Vec<ServerKey> },
    /// Run `replay` for a local server, which lacks these blocks. The other hosts need the same, so
    /// the operator should run `status` on each.
    ReplayBlocks {
        server: ServerKey,
        first_block: u64,
        last_block: u64,
    },
    /// Run `replay` for a local server that lacks no block, but whose op-node may be waiting for one.
    PostClientHead { server: ServerKey },
    /// Look elsewhere for these blocks, which a local server needs and no longer has, or give them
    /// up.
    FindMissingBlocks {
        server: ServerKey,
        first_block: u64,
        last_block: u64,
    },
    /// Start the op-conductor of a local server.
    StartConductor { server: ServerKey },
    /// Restart the op-conductor of a local server, which has stopped serving but has not exited.
    RestartConductor { server: ServerKey },
    /// Restart the op-conductor of the only voter, which has stopped acting as the leader.
    RestartIdleLeader { server: ServerKey },
    /// Start the initial leader, which is one of these servers.
    StartInitialLeader { servers: Vec<ServerKey> },
    /// Freeze the op-conductor of a local server, verify that it is frozen, copy its deleted
    /// databases back from /proc, and restart it.
    RestoreDeletedDatabases { server: ServerKey },
    /// Stop the server, remove it on `leader`, move its directory away, start it and re-add it.
    /// A quorum of the voters responds without it.
    ReplaceServer {
        server: ServerKey,
        leader: ServerKey,
    },
    /// Run `status` on the hosts of the servers that are `down`, and start them. Only if their
    /// disks are lost, stop every op-conductor, and then run `recover plan` on the directory of the
    /// local server `survivor`.
    RestoreQuorum {
        down: Vec<ServerKey>,
        survivor: Option<ServerKey>,
    },

    /// Leave op-conductor paused or stopped, because a sequencer outside this cluster is active.
    /// `handover` moves block production here.
    KeepPaused,
    /// Leave these servers alone, because the chain depends on them and Raft cannot take over.
    /// Bring the other voters back paused.
    KeepOverride { servers: Vec<ServerKey> },
    /// Decide which branch of a fork to keep, and follow the runbook for it.
    ChooseBranch,
    /// Correct or add the URLs of these servers.
    CheckUrls { servers: Vec<ServerKey> },
    /// Do not stop a local op-conductor, because it holds the only copy of its databases.
    KeepRunning {
        server: ServerKey,
        reason: KeepRunningReason,
    },
    /// Wait until the leader's latest block is recent, and only then resume the op-conductors.
    WaitForCatchUp { leader: ServerKey },
    /// Run `status --watch`, to see whether a problem returns.
    WatchCluster,
    /// Compare `unsafe_l2` in `optimism_syncStatus` on all op-nodes, and follow the runbook for a
    /// manual start. `unseen` lists the servers whose op-node was not seen, which `--members` can
    /// make visible. If it is empty, the heads or the leader's log could not be compared.
    CompareHeads { unseen: Vec<ServerKey> },
    /// Run `status` on the leader's host, because only the leader's log shows where Raft ends. If
    /// leadership keeps changing, follow the runbook for a manual start.
    CheckLeaderLog { leader: Option<ServerKey> },
    /// Run `status` on the hosts of these servers, where more can be seen.
    RunStatusOn { servers: Vec<ServerKey> },
    /// Run `status` on the hosts of these servers, because the requests to their backends may time
    /// out only on the link from this host.
    CheckLink { servers: Vec<ServerKey> },
    /// Bring back one of these voters, because the clients of the others are syncing. `status` on
    /// its host shows how.
    BringBackVoters { servers: Vec<ServerKey> },
    /// Ask the operator of these servers, which have `managed = false`, to check them.
    AskOtherOperator { servers: Vec<ServerKey> },
    /// Run `status` as root, because a local op-conductor cannot be inspected.
    RunStatusAsRoot,
    /// Check that the hosts of these servers are up and reachable, or pass one URL per server.
    /// If `is_quorum_at_risk`, also name the disaster recovery runbook for servers that are lost.
    CheckReachability {
        servers: Vec<ServerKey>,
        is_quorum_at_risk: bool,
    },
    /// Check the certificates of these servers, because TLS fails. The servers may well be running.
    CheckCertificate { servers: Vec<ServerKey> },
    /// Check that the Raft ports of these servers and of the other members can reach each other.
    CheckRaftConnectivity {
        servers: Vec<ServerKey>,
        leader: Option<ServerKey>,
    },
    /// Check a program that these servers depend on.
    CheckDependency {
        servers: Vec<ServerKey>,
        dependency: Dependency,
    },
    /// Read the log of op-conductor on these servers. `unit` is set for a local systemd unit.
    ReadConductorLog {
        servers: Vec<ServerKey>,
        unit: Option<String>,
    },
    /// Run `verify` on the directory of a local server, which prints the repair steps.
    VerifyStateFiles { server: ServerKey },
    /// Free space on the volume of a local server.
    FreeSpace { server: ServerKey },
    /// Read the kernel's log, because the volume of a local server has failed or hangs.
    CheckVolume { server: ServerKey },
    /// Find out whether a local follower can write its Raft log, which does not grow.
    CheckLogWrites { server: ServerKey },
    /// Find out why the process `holder` has locked the databases of a local server.
    CheckLockHolder {
        server: ServerKey,
        holder: Option<u32>,
    },
    /// Enable op-conductor's RPC proxy, pass the op-nodes' URLs with `--members`, or run `status`
    /// on a server's host.
    ExposeOpNode,
    /// Follow a runbook, because no command is proven to be safe.
    FollowRunbook(Runbook),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PauseReason {
    /// An op-conductor that starts its sequencer beside the external one would fork the chain.
    ExternalSequencer,
    /// Unhealthy leaders keep transferring leadership, which a manual start must prevent.
    ManualStart,
}

/// The reason why deleted databases cannot be copied back from here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeepRunningReason {
    /// op-conductor is process 1 of this container, and ignores signals from inside it. The
    /// operator must run `status` on the container's host.
    CannotBeFrozen,
    /// The databases cannot be read at the moment.
    Unreadable,
    /// The snapshot that the log continues is gone too, so the server must be removed while it
    /// runs, and then added again.
    SnapshotLost,
}

/// A program or a service that a server depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dependency {
    OpNode,
    ExecutionClient,
    /// The agreement of op-node with its execution client, which only a restart of op-node restores.
    ClientHead,
    /// The execution client's download of the chain from its peers.
    ClientSync,
    /// Either of `ClientSync` and `BlockImport`, which only the server's host tells apart.
    RecentBlocks,
    /// op-node's start or, with `--syncmode=execution-layer`, the block that it then waits for.
    FirstBlock,
    /// One of op-node and the execution client hangs.
    OpNodeOrExecutionClient,
    /// op-conductor's own start, which waits for op-node and the execution client.
    ConductorStartup,
    /// The flags that op-conductor requires of op-node.
    OpNodeFlags,
    /// op-conductor's `--node.rpc`, which must lead to an op-node that no other server uses.
    OpNodeUrl,
    /// The L1 chain, and op-node's connection to it.
    L1,
    /// op-batcher, without which the safe head does not advance.
    Batcher,
    /// The peer-to-peer connections between the op-nodes.
    Peers,
    /// The leader's block signing key, and its op-node's peer-to-peer connections.
    BlockGossip,
    /// The peers of a follower's op-node, and whether the leader publishes its blocks.
    BlockReception,
    /// The connection of a lagging op-node to its execution client (the JWT secret) and its peers.
    BlockImport,
    /// The speed of the leader's execution client and block builder.
    BlockBuilding,
    /// Everything that an active sequencer needs to complete a block: its execution client, and a
    /// quorum of voters that can write to their logs.
    BlockCommit,
}

/// A documented procedure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Runbook {
    /// docs/runbooks/chain-halted.md.
    ChainHalted,
    /// "Start the sequencer manually" in docs/runbooks/chain-halted.md.
    ManualStart,
    /// Pause all op-conductors, restart the op-node that bypasses Raft and clear any
    /// `conductor_overrideLeader`, and then follow the procedure of [`Runbook::ManualStart`].
    ReturnToRaft,
    /// "Replay blocks" in docs/runbooks/chain-halted.md.
    ReplayBlocks,
    /// "Add a server" and "Remove a server" in docs/guides/operations.md.
    ChangeMembership,
    /// docs/guides/upgrade.md.
    Upgrade,
    /// The row of `unexpected_version` in docs/reference/problems.md.
    RevealVersion,
    /// The row of `outdated_membership` in docs/reference/problems.md.
    AddAgain,
    /// The row of `wrong_raft_address` in docs/reference/problems.md.
    ChangeAddress,
    /// docs/runbooks/address-conflict.md.
    AddressConflict,
    /// NODE-041 in docs/reference/error-codes.md.
    LoopbackAddress,
    /// The row of `raft_port_on_loopback` in docs/reference/problems.md.
    LoopbackListener,
    /// `recover plan --set`, for a cluster that cannot elect a leader at its old addresses.
    RecoverAddresses,
    /// Stop a server that is in another cluster, and follow docs/runbooks/replace-server.md.
    LeaveOtherCluster,
    /// Add the server if it is new, follow docs/runbooks/replace-server.md if it lost its state
    /// and the cluster has a leader, and otherwise follow docs/runbooks/disaster-recovery.md.
    ServerWithoutState,
    /// docs/runbooks/disaster-recovery.md.
    DisasterRecovery,
}
