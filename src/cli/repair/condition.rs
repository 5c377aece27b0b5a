//! Facts that the state files do not reveal, and that the operator must confirm before a step.

use crate::cli::render::actions::ConditionId;
use crate::cli::render::server_lists::{ids_with_verb, join_with_or};
use crate::text::one_line;

/// A fact that must be true for a step to be safe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Condition {
    pub id: ConditionId,
    /// The fact as a clause that can follow "Only if".
    pub clause: String,
    /// A summary of the steps under this condition, if they are a fallback.
    pub fallback_summary: Option<&'static str>,
}

impl Condition {
    /// Creates the condition of a repair's only branch, or of the branch that discards least. Its
    /// steps are always printed.
    fn main_branch(id: ConditionId, clause: impl Into<String>) -> Condition {
        Condition {
            id,
            clause: clause.into(),
            fallback_summary: None,
        }
    }

    /// Creates the condition of a branch that discards more than an earlier branch of the same
    /// repair. Without `--verbose`, one line with the `summary` replaces its steps.
    fn fallback(id: ConditionId, clause: impl Into<String>, summary: &'static str) -> Condition {
        Condition {
            id,
            clause: clause.into(),
            fallback_summary: Some(summary),
        }
    }
}

/// The list of `servers` is empty if the members are unknown.
pub(super) fn servers_available(servers: &[String]) -> Condition {
    let subject = if servers.is_empty() {
        "the other servers are".to_owned()
    } else {
        ids_with_verb(servers, "is", "are")
    };
    let clause = format!("the cluster has a leader once {subject} running");
    Condition::main_branch(ConditionId::ServersAvailable, clause)
}

/// The list of `servers` is empty if the members are unknown.
pub(super) fn servers_lost(servers: &[String]) -> Condition {
    let clause = if servers.is_empty() {
        "all other servers are lost".to_owned()
    } else {
        ids_with_verb(servers, "is lost", "are lost")
    };
    Condition::fallback(ConditionId::ServersLost, clause, "rebuild the cluster")
}

pub(super) fn any_voter_available(voters: &[String]) -> Condition {
    let clause = format!("{} is running, or can be started", join_with_or(voters));
    Condition::main_branch(ConditionId::AnyVoterAvailable, clause)
}

/// The address is the one that the last membership change has recorded.
pub(super) fn address_wrong_or_voters_lost(voters: &[String]) -> Condition {
    let voters_are_lost = ids_with_verb(voters, "is lost", "are lost");
    let clause = format!("the address is wrong, or {voters_are_lost}");
    Condition::fallback(
        ConditionId::AddressWrongOrVotersLost,
        clause,
        "undo the membership change",
    )
}

pub(super) fn disk_lost(id: &str) -> Condition {
    let clause = format!("the disk of {} is lost", one_line(id));
    Condition::main_branch(ConditionId::DiskLost, clause)
}

pub(super) fn disk_lost_and_others_running(id: &str) -> Condition {
    let id = one_line(id);
    let clause = format!("the disk of {id} is lost, and the other servers are running");
    Condition::main_branch(ConditionId::DiskLostAndOthersRunning, clause)
}

pub(super) fn server_remote_or_lost(id: &str) -> Condition {
    let clause = format!("{} runs on another host, or its disk is lost", one_line(id));
    Condition::main_branch(ConditionId::ServerRemoteOrLost, clause)
}

pub(super) fn adding_server(id: &str) -> Condition {
    let clause = format!("you are adding {} to the cluster", one_line(id));
    Condition::main_branch(ConditionId::AddingServer, clause)
}

/// Of two members with the same `address`, server `id` is the one that listens there.
pub(super) fn server_at_address(id: &str, address: &str) -> Condition {
    let clause = format!("{} is at {}", one_line(id), one_line(address));
    Condition::main_branch(ConditionId::ServerAtAddress, clause)
}

pub(super) fn addresses_changed() -> Condition {
    let clause = "the addresses have changed, and the cluster has no leader";
    Condition::main_branch(ConditionId::AddressesChanged, clause)
}

pub(super) fn old_addresses_unavailable() -> Condition {
    let clause = "the hosts cannot get their old addresses back";
    Condition::fallback(
        ConditionId::OldAddressesUnavailable,
        clause,
        "recover the cluster",
    )
}

/// The `member` is `None` if the name of the `directory` suggests none.
pub(super) fn directory_is_copy(directory: &str, member: Option<&str>) -> Condition {
    let directory = one_line(directory);
    let member = one_line(member.unwrap_or("an existing member"));
    let clause = format!("the directory {directory} is a copy of {member}");
    Condition::main_branch(ConditionId::DirectoryIsCopy, clause)
}

pub(super) fn directory_belongs_to_member(directory: &str, member: &str) -> Condition {
    let directory = one_line(directory);
    let clause = format!("{directory} is the directory of {}", one_line(member));
    Condition::main_branch(ConditionId::DirectoryBelongsToMember, clause)
}

pub(super) fn replaced_by_mistake() -> Condition {
    let clause = "the newer state was replaced by mistake";
    Condition::main_branch(ConditionId::ReplacedByMistake, clause)
}

pub(super) fn replaced_on_purpose() -> Condition {
    let clause = "the newer state was replaced on purpose";
    Condition::main_branch(ConditionId::ReplacedOnPurpose, clause)
}

/// The checked directories are not copies.
pub(super) fn runs_on_this_volume() -> Condition {
    let clause = "op-conductor runs on this volume";
    Condition::main_branch(ConditionId::RunsOnThisVolume, clause)
}

pub(super) fn single_chain() -> Condition {
    let clause = "all servers belong to one chain";
    Condition::fallback(ConditionId::SingleChain, clause, "merge the clusters")
}

pub(super) fn plan_refused() -> Condition {
    let clause = "`recover apply` refuses because a server has run since the plan was created";
    Condition::fallback(ConditionId::PlanRefused, clause, "create a new plan")
}

pub(super) fn no_other_sequencer() -> Condition {
    let clause =
        "no other sequencer is producing blocks for this chain, for example at another site";
    Condition::main_branch(ConditionId::NoOtherSequencer, clause)
}

pub(super) fn rollback_wanted() -> Condition {
    let clause = "you want to roll the chain back (a reorg)";
    Condition::fallback(ConditionId::RollbackWanted, clause, "recover the cluster")
}

pub(super) fn clients_on_other_fork() -> Condition {
    let clause = "the execution clients are on a different fork, or no copy of the blocks exists";
    Condition::fallback(
        ConditionId::ClientsOnOtherFork,
        clause,
        "recover the cluster",
    )
}

pub(super) fn salvage_reports_loss() -> Condition {
    let clause = "`salvage` reports possible data loss";
    Condition::fallback(
        ConditionId::SalvageReportsLoss,
        clause,
        "replace the corrupt state",
    )
}

pub(super) fn cluster_has_leader() -> Condition {
    Condition::main_branch(ConditionId::ClusterHasLeader, "the cluster has a leader")
}

pub(super) fn cluster_has_no_leader() -> Condition {
    let clause = "the cluster cannot keep a leader";
    Condition::fallback(
        ConditionId::ClusterHasNoLeader,
        clause,
        "recover the cluster",
    )
}
