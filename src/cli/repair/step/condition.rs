//! The wording of the conditions under which a step is safe.

use crate::cli::render::server_lists::{ids_with_verb, join_with_or};
use crate::cli::repair::Condition;
use crate::text::one_line;

/// Returns the condition as a clause that can follow "Only if".
pub(super) fn describe(condition: &Condition) -> String {
    match condition {
        Condition::ServersAvailable { servers } if servers.is_empty() => {
            "other servers are running or can be started".to_owned()
        }
        Condition::ServersAvailable { servers } => format!(
            "{} running or can be started",
            ids_with_verb(servers, "is", "are")
        ),
        Condition::ServersLost { servers } if servers.is_empty() => {
            "all other servers are lost".to_owned()
        }
        Condition::ServersLost { servers } => ids_with_verb(servers, "is lost", "are lost"),
        Condition::AnyVoterAvailable { voters } => {
            format!("{} is running, or can be started", join_with_or(voters))
        }
        Condition::AddressWrongOrVotersLost { voters } => format!(
            "the address is wrong, or {}",
            ids_with_verb(voters, "is lost", "are lost")
        ),
        Condition::DiskLost { id } => format!("the disk of {} is lost", one_line(id)),
        Condition::DiskLostAndOthersRunning { id } => format!(
            "the disk of {} is lost, and the other servers are running",
            one_line(id)
        ),
        Condition::ServerRemoteOrLost { id } => {
            format!("{} runs on another host, or its disk is lost", one_line(id))
        }
        Condition::AddingServer { id } => format!("you are adding {} to the cluster", one_line(id)),
        Condition::ServerAtAddress { id, address } => {
            format!("{} is at {}", one_line(id), one_line(address))
        }
        Condition::AddressesChanged => {
            "the addresses have changed, and the cluster has no leader".to_owned()
        }
        Condition::OldAddressesUnavailable => {
            "the hosts cannot get their old addresses back".to_owned()
        }
        Condition::DirectoryIsCopy { directory, member } => {
            let member = member.as_deref().unwrap_or("an existing member");
            format!(
                "the directory {} is a copy of {}",
                one_line(directory),
                one_line(member)
            )
        }
        Condition::DirectoryBelongsToMember { directory, member } => format!(
            "{} is the directory of {}",
            one_line(directory),
            one_line(member)
        ),
        Condition::ReplacedByMistake => "the newer state was replaced by mistake".to_owned(),
        Condition::RunsOnThisVolume => "op-conductor runs on this volume".to_owned(),
        Condition::SingleChain => "all servers belong to one chain".to_owned(),
        Condition::PlanRefused => {
            "`recover apply` refuses because a server has run since the plan was created".to_owned()
        }
        Condition::NoOtherSequencer => "no other sequencer is producing blocks for this chain, \
                                        for example at another site"
            .to_owned(),
        Condition::RollbackWanted => "you want to roll the chain back (a reorg)".to_owned(),
        Condition::ClientsOnOtherFork => "the execution clients are on a different fork".to_owned(),
        Condition::SalvageReportsLoss => "`salvage` reports possible data loss".to_owned(),
        Condition::ClusterHasLeader => "the cluster has a leader".to_owned(),
        Condition::ClusterHasNoLeader => "the cluster cannot keep a leader".to_owned(),
    }
}

/// Returns what the steps under this condition do, if they are a fallback. A fallback is a branch
/// that discards more than an earlier branch of the same repair.
pub(super) fn summarize_fallback(condition: &Condition) -> Option<&'static str> {
    match condition {
        Condition::ServersLost { .. } => Some("rebuild the cluster"),
        Condition::OldAddressesUnavailable
        | Condition::ClusterHasNoLeader
        | Condition::RollbackWanted
        | Condition::ClientsOnOtherFork => Some("recover the cluster"),
        Condition::AddressWrongOrVotersLost { .. } => Some("undo the membership change"),
        Condition::SalvageReportsLoss => Some("replace the corrupt state"),
        Condition::SingleChain => Some("merge the clusters"),
        Condition::PlanRefused => Some("create a new plan"),
        // These begin the branch that discards least.
        Condition::ServersAvailable { .. }
        | Condition::AnyVoterAvailable { .. }
        | Condition::ClusterHasLeader
        // The repair has no other branch with steps, or none that discards less.
        | Condition::DiskLost { .. }
        | Condition::DiskLostAndOthersRunning { .. }
        | Condition::ServerRemoteOrLost { .. }
        | Condition::AddingServer { .. }
        | Condition::ServerAtAddress { .. }
        | Condition::AddressesChanged
        | Condition::DirectoryIsCopy { .. }
        | Condition::DirectoryBelongsToMember { .. }
        | Condition::ReplacedByMistake
        | Condition::RunsOnThisVolume
        | Condition::NoOtherSequencer => None,
    }
}
