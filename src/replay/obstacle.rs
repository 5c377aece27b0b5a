//! The reasons why blocks are not replayed, each with the way forward.

use super::BlockRange;
use crate::payload::UPGRADE_HINT;
use crate::rpc::CERTIFICATE_HINT;
use crate::status::next_step::NO_OTHER_SEQUENCER;
use crate::status::observation::{ForeignCluster, NoResponse};

const MANUAL_START: &str = "the steps of `explain \"Start the sequencer manually\"`";
const RUN_STATUS: &str = "run `status --members config.toml`, and follow its next step";
const REPLAY_BY_HAND: &str =
    "if the blocks are wanted and no other sequencer is active, run `replay` without --watch";

/// A reason why a replay does not begin, or does not reach its end.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Obstacle {
    // The blocks.
    #[error("the Raft log has no block")]
    NoBlocks,
    #[error("neither the Raft log nor the saved blocks have {0}")]
    BlocksMissing(BlockRange),
    #[error("block {number} of the execution client is not on the branch that Raft has")]
    OtherBranch { number: u64 },
    #[error(
        "the Raft log ends with block {last}, which has replaced the branch that led to block \
         {head}"
    )]
    RolledBack { head: u64, last: u64 },
    #[error("block {number} is corrupt in the source")]
    CorruptBlock { number: u64 },
    #[error("this tool needs an upgrade for the format of the latest blocks")]
    NewerFormat,
    #[error("the execution client has not imported block {number}")]
    NotImported { number: u64 },
    #[error("block {number} is too large for {limit}")]
    BlockTooLarge { number: u64, limit: SizeLimit },

    // The op-node that receives them, and its client.
    #[error("cannot query the execution client: {0}")]
    ClientDown(NoResponse),
    #[error("the execution client is syncing")]
    ClientSyncing,
    #[error(
        "the execution client has kept blocks above its head, block {head}, without their state, \
         and does not execute them again"
    )]
    ClientStateMissing { head: u64 },
    #[error(
        "op-node has gone back to block {op_node}, but its execution client has block {client}. \
         L1 has probably reorganized, or op-supernode has replaced a block"
    )]
    ClientAhead { client: u64, op_node: u64 },
    #[error("cannot query op-node: {0}")]
    OpNodeDown(NoResponse),
    #[error("op-node is still starting, and takes no block until it has found its head")]
    OpNodeStarting,
    #[error("the execution client has every block of the log, but op-node reports no head")]
    OpNodeWithoutHead,
    #[error("op-node does not serve its admin API at this URL")]
    AdminApiMissing,
    #[error(
        "op-node reports block {op_node}, but its execution client is at block {client}, so \
         op-node ignores the blocks in between"
    )]
    OpNodeAhead { client: u64, op_node: u64 },
    #[error("this op-node is sequencing")]
    OpNodeSequencing,

    // The cluster.
    #[error(transparent)]
    ForeignCluster(Box<ForeignCluster>),
    #[error("no op-conductor responds with the members of the cluster")]
    MembersUnknown,
    #[error("op-conductor on {server} does not respond, or is not in this cluster")]
    MemberUnreachable { server: String },
    #[error("{server} cannot be checked, because the members file has managed = false for it")]
    MemberUnmanaged { server: String },
    #[error("op-conductor on {server} is paused")]
    ConductorPaused { server: String },
    #[error("{server} has a leader override")]
    LeaderOverride { server: String },
    #[error("cannot tell which blocks {server} has")]
    OpNodeUnknown { server: String },
    #[error("{server} is sequencing, but is not a leader that produces blocks")]
    OtherSequencer { server: String },
    #[error("an op-node of the cluster is on another branch than the Raft log")]
    ChainForked,
    #[error("{server} has a later block than this Raft log, which ends at block {head}")]
    LaterBlock { server: String, head: u64 },
    #[error("a replay can let the leader start its sequencer, and that has not been confirmed")]
    NotConfirmed,

    // The history of the watcher.
    #[error("an operator has taken over, and the chain has not advanced since")]
    OperatorTookOver,
    #[error(
        "blocks were removed from the chain without a crash, as in an L1 reorg or a rollback, and \
         the chain has not passed them since"
    )]
    BlocksDropped,
    #[error("the execution client still lacks blocks after several replays")]
    TooManyAttempts,
}

/// The limit that the request for a block exceeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SizeLimit {
    #[error("op-node, which accepts requests of at most 5 MiB")]
    OpNode,
    #[error("a gateway in front of op-node (HTTP status 413)")]
    Gateway,
}

impl Obstacle {
    /// Returns the stable id for the JSON output.
    pub(crate) fn id(&self) -> &'static str {
        match self {
            Obstacle::NoBlocks => "no_blocks",
            Obstacle::BlocksMissing(_) => "blocks_missing",
            Obstacle::OtherBranch { .. } => "other_branch",
            Obstacle::RolledBack { .. } => "rolled_back",
            Obstacle::CorruptBlock { .. } => "corrupt_block",
            Obstacle::NewerFormat => "newer_format",
            Obstacle::NotImported { .. } => "not_imported",
            Obstacle::BlockTooLarge { .. } => "block_too_large",
            Obstacle::ClientDown(_) => "client_down",
            Obstacle::ClientStateMissing { .. } => "client_state_missing",
            Obstacle::ClientSyncing => "client_syncing",
            Obstacle::ClientAhead { .. } => "client_ahead",
            Obstacle::OpNodeDown(_) => "op_node_down",
            Obstacle::OpNodeStarting => "op_node_starting",
            Obstacle::OpNodeWithoutHead => "op_node_without_head",
            Obstacle::AdminApiMissing => "admin_api_missing",
            Obstacle::OpNodeAhead { .. } => "op_node_ahead",
            Obstacle::OpNodeSequencing => "op_node_sequencing",
            Obstacle::ForeignCluster(_) => "other_cluster",
            Obstacle::MembersUnknown
            | Obstacle::MemberUnreachable { .. }
            | Obstacle::MemberUnmanaged { .. } => "voter_unreachable",
            Obstacle::ConductorPaused { .. } => "conductor_paused",
            Obstacle::LeaderOverride { .. } => "leader_override",
            Obstacle::OpNodeUnknown { .. } => "op_node_unknown",
            Obstacle::OtherSequencer { .. } => "other_sequencer",
            Obstacle::ChainForked => "chain_forked",
            Obstacle::LaterBlock { .. } => "later_block",
            Obstacle::NotConfirmed => "not_confirmed",
            Obstacle::OperatorTookOver => "operator_took_over",
            Obstacle::BlocksDropped => "blocks_dropped",
            Obstacle::TooManyAttempts => "too_many_attempts",
        }
    }

    /// Returns whether a program could not be queried, as opposed to having been found unfit.
    pub(crate) fn is_inconclusive(&self) -> bool {
        matches!(
            self,
            Obstacle::ClientDown(_) | Obstacle::OpNodeDown(_) | Obstacle::OpNodeStarting
        )
    }

    /// Returns what the operator can do.
    pub(crate) fn hint(&self) -> String {
        let hint = match self {
            Obstacle::NoBlocks | Obstacle::RolledBack { .. } => {
                &format!("if the chain is halted, follow {MANUAL_START}")
            }
            Obstacle::BlocksMissing(_) => &format!(
                "if a watcher has saved these blocks, give its directory in --saved-blocks. \
                 Otherwise run `replay` on the other servers or on a backup whose log still has \
                 them, or let the execution client sync from a replica. If no copy exists, give the \
                 blocks up, and follow {MANUAL_START}. If the client was restored from a snapshot, \
                 follow `explain runbooks/disaster-recovery#if-the-client-snapshots-are-too-old` \
                 instead"
            ),
            Obstacle::CorruptBlock { .. } => "replay from the state of another server",
            Obstacle::NewerFormat => UPGRADE_HINT,
            Obstacle::NotImported { .. } => {
                "read the log of op-node. If it calls the block invalid, follow the steps of \
                 `explain \"Discard invalid blocks\"`. If op-node is still starting or the \
                 client is slow, run `replay` again with a longer --timeout"
            }
            Obstacle::BlockTooLarge {
                limit: SizeLimit::OpNode,
                ..
            } => {
                "limit the size of blocks, as op-reth's --rollup.max-uncompressed-block-size does, \
                 because op-conductor's --rpc.http-body-limit-mb does not raise op-node's limit. If \
                 the chain is halted, let the execution client sync this block from a server or a \
                 replica that has it. For the steps, run `explain \"A block is too large for \
                 op-node\"`"
            }
            Obstacle::BlockTooLarge {
                limit: SizeLimit::Gateway,
                ..
            } => "raise the body limit of the gateway, or give op-node's own URL in --node-rpc",
            Obstacle::ClientStateMissing { head } => &format!(
                "back up the Raft state. On every server with this fault, stop op-node, call \
                 debug_setHead with op-geth's head (\"{head:#x}\" here), and restart op-geth. Only \
                 then start the op-nodes, and run `replay`. For the commands, run \
                 `explain \"Replay to op-geth without an archive\"`"
            ),
            Obstacle::OpNodeStarting => {
                "check that op-node reaches L1, and wait. A restart begins its search again"
            }
            Obstacle::OpNodeWithoutHead => {
                "if op-node has `--syncmode=execution-layer`, restart it without that flag. \
                 Otherwise it is still starting, so read its log"
            }
            Obstacle::ClientDown(NoResponse::Tls(_)) | Obstacle::OpNodeDown(NoResponse::Tls(_)) => {
                CERTIFICATE_HINT
            }
            Obstacle::ClientDown(_) => "start the execution client, or correct --execution-rpc",
            Obstacle::ClientSyncing => {
                "wait, and run `replay` if the sync ends too early. If the client's head does not \
                 move, read its log"
            }
            Obstacle::OpNodeDown(_) => "start op-node, or correct --node-rpc",
            Obstacle::AdminApiMissing => {
                "start op-node with --rpc.enable-admin, and give its own URL in --node-rpc"
            }
            Obstacle::OpNodeAhead { .. } => {
                "restart op-node, so that it continues from the block of its execution client. If \
                 it has `--syncmode=execution-layer`, remove that flag first. Then run `status` on \
                 its host"
            }
            Obstacle::ForeignCluster(foreign) => &foreign.hint(),
            Obstacle::MembersUnknown => {
                "start op-conductor, or give its URL in --conductor-rpc or --members"
            }
            Obstacle::OpNodeUnknown { .. } => {
                "start its op-node and its execution client. If both are running, give the \
                 op-node URLs in --members, because op-conductor has --rpc.enable-proxy=false or \
                 hides their errors"
            }
            Obstacle::NotConfirmed => &format!("confirm that {NO_OTHER_SEQUENCER}, and add --yes"),
            Obstacle::MemberUnreachable { .. } => &format!(
                "start that server or, if its RPC has another address, give `replay` the URLs in \
                 --members. In a halt, {REPLAY_BY_HAND}"
            ),
            Obstacle::MemberUnmanaged { .. } => &format!(
                "in a halt, ask the operator of that server whether it is sequencing. Then, \
                 {REPLAY_BY_HAND}"
            ),
            Obstacle::ConductorPaused { .. } => &format!(
                "run `member resume --all` once the pause is no longer needed. In a halt, \
                 {REPLAY_BY_HAND} first"
            ),
            Obstacle::LeaderOverride { .. }
            | Obstacle::OperatorTookOver
            | Obstacle::BlocksDropped => REPLAY_BY_HAND,
            Obstacle::TooManyAttempts => {
                "check whether op-node has peers, and whether it or its execution client keeps \
                 crashing. Then run `replay` without --watch"
            }
            Obstacle::ClientAhead { client, .. } => &format!(
                "if the chain is halted, check that the L1 origin of block {client} is no longer \
                 on L1, or that op-supernode has replaced a block. Only then follow the row on an \
                 L1 reorg in `explain \"If a replay does not end the halt\"`, which has the \
                 commands, and abandons published blocks. If neither has happened, restart op-node \
                 without the sync mode execution-layer, and run `status`. If the chain is not \
                 halted, only run `status`"
            ),
            Obstacle::OtherBranch { .. }
            | Obstacle::OpNodeSequencing
            | Obstacle::OtherSequencer { .. }
            | Obstacle::ChainForked
            | Obstacle::LaterBlock { .. } => RUN_STATUS,
        };
        hint.to_owned()
    }
}
