//! Actions that replace the state of all servers: `recover`, `generate` and `restore`.

use std::path::PathBuf;
use std::sync::Arc;

use super::{MemberAddress, ServerDir};
use crate::raft::Server;

/// A step towards new state for all servers.
///
/// A `state_dir` is `None` if the operator must choose the directory to write to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RecoveryAction {
    /// Salvage the readable data of a corrupt server, in order to verify it.
    Salvage { dir: ServerDir },
    /// Salvage the readable data of a corrupt server as an input of the recovery plan.
    SalvageForPlan { dir: ServerDir },
    /// Create the plan that the following steps apply.
    CreatePlan(RecoveryProposal),
    /// Create a plan from the checked servers alone, because the others are lost.
    CreatePlanFromChecked {
        inputs: Vec<PathBuf>,
        flags: PlanFlags,
    },
    /// Create a plan from a directory that has backups of several servers.
    CreatePlanFromBackups { backup_dir: PathBuf },
    /// Create a plan from state that has no list of members. Without a `members_file`, the operator
    /// must list the members.
    CreatePlanWithMembers {
        inputs: Vec<PathBuf>,
        members_file: Option<PathBuf>,
    },
    /// Create a plan with the members of the file given to `--expect`.
    CreatePlanWithExpectedMembers { inputs: Vec<PathBuf> },
    /// Create and apply a plan in place of one that was applied to only some servers.
    ReplacePlan {
        inputs: Vec<PathBuf>,
        flags: PlanFlags,
    },
    /// Create a new plan if the expected plan is refused as outdated.
    ReplacePlanIfRefused,
    /// If server `id` is the one at the shared `address`, let the plan move `other_id` instead.
    ChooseServerToMove {
        id: String,
        other_id: String,
        address: String,
    },
    /// Apply the plan that the previous step created.
    ApplyPlan {
        state_dir: Option<PathBuf>,
        scope: ApplyScope,
    },
    /// Apply the plan that some servers already have to these remaining servers.
    ApplySamePlan {
        state_dir: Option<PathBuf>,
        servers: Vec<String>,
    },
    /// Apply the plan given to `--expect` to one server.
    ApplyExpectedPlan {
        plan_file: Option<PathBuf>,
        state_dir: Option<PathBuf>,
        dir: ServerDir,
        /// Whether the directory must be moved aside first, because the plan was not made from it.
        must_move_aside: bool,
    },
    /// Do not apply the plan given to `--expect`, because it is outdated.
    DiscardPlan,
    /// Do not recover the cluster, because it still has a quorum.
    SkipRecovery,
    /// Generate the state again with the same members.
    Regenerate {
        servers: Vec<Arc<Server>>,
        leader: String,
        has_head: bool,
        target: GenerateTarget,
    },
    /// Generate new state from the latest block of an execution client. Without a `members_file`,
    /// the operator must list the members.
    GenerateFromClient {
        members_file: Option<PathBuf>,
        target: GenerateTarget,
    },
    /// Create a new backup in place of a corrupt one.
    CreateBackup,
    /// Restore all servers from one backup, and rename the members in the same way on each.
    RestoreAll { renamed: RenamedFields },
}

/// The `recover plan` command for a full recovery, and what the operator should know about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RecoveryProposal {
    /// The directories that hold the state.
    pub inputs: Vec<PathBuf>,
    /// Whether the output of the preceding `salvage` steps is an input too.
    pub uses_salvaged_state: bool,
    /// The checked servers that `salvage` wrote with losses. Their originals may have more
    /// entries.
    pub partly_salvaged: Vec<String>,
    pub flags: PlanFlags,
    /// Whether the stored unsafe head comes from a snapshot, and can therefore be hours old.
    pub is_head_outdated: bool,
    /// Whether the plan has members whose state is missing, and that may need new hosts.
    pub has_lost_members: bool,
    /// Whether the plan removes a member that was added but never reached.
    pub removes_members: bool,
    /// The error with which the dry run failed, if no flag resolves it.
    pub dry_run_error: Option<String>,
}

/// The options of `recover plan`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct PlanFlags {
    pub members: PlanMembers,
    /// Whether the plan must choose the highest stored block, because it is not the last one.
    pub uses_highest_block: bool,
    /// The initial leader, if the planner cannot choose one.
    pub initial_leader: Option<String>,
    pub clients: PlanClients,
    /// Whether the plan may lower the unsafe head. No other risk is accepted in advance, because
    /// only the refusal of `recover plan` shows the operator what would be lost.
    pub allows_rollback: bool,
}

/// The execution clients that a recovery plan needs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) enum PlanClients {
    /// The inputs are an intact quorum, or include the log of every member.
    #[default]
    Optional,
    /// The clients of these servers, which may have blocks that the state lacks.
    OfServers(Vec<String>),
    /// One client, whose latest block becomes the unsafe head, and the clients of these servers,
    /// whose blocks that choice may discard.
    SourceOfHead(Vec<String>),
}

/// The members of a recovered cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) enum PlanMembers {
    /// The members that the state has recorded.
    #[default]
    Recorded,
    /// The recorded members with these changes. Each new address is paired with a server id.
    Changed {
        new_addresses: Vec<(String, MemberAddress)>,
        removed: Vec<String>,
    },
    /// The members in this file.
    FromFile(PathBuf),
}

/// The servers whose state one `recover apply` command writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ApplyScope {
    /// All servers of the plan.
    AllServers,
    /// The only server of the plan.
    OnlyServer { id: String },
    /// One server on each host. `local_id` is `None` if the plan excludes the checked server.
    EachHost { local_id: Option<String> },
}

/// The place where `generate` writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GenerateTarget {
    /// The parent of the servers' directories, or `None` if the operator must choose it.
    pub output_dir: Option<PathBuf>,
    /// The only server to write, if only one was checked.
    pub only_server: Option<String>,
}

/// The properties of the members that a restore has renamed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RenamedFields {
    Addresses,
    Ids,
    IdsAndAddresses,
}
