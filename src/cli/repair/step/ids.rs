//! The identifier of each action and condition in the JSON output.

use crate::cli::render::actions::{ActionId, ConditionId};
use crate::cli::repair::{
    AddPurpose, Condition, HostAction, Inspection, MembershipAction, ProcessAction, RecoveryAction,
    RepairAction, SequencingAction,
};

/// Returns the identifier of an action.
pub(super) fn action_id(action: &RepairAction) -> ActionId {
    match action {
        RepairAction::Inspect(action) => inspection_id(action),
        RepairAction::Host(action) => host_id(action),
        RepairAction::Process(action) => process_id(action),
        RepairAction::Membership(action) => membership_id(action),
        RepairAction::Recovery(action) => recovery_id(action),
        RepairAction::Sequencing(action) => sequencing_id(action),
        RepairAction::Worded { id, .. } => *id,
    }
}

fn inspection_id(action: &Inspection) -> ActionId {
    match action {
        Inspection::VerifyAgain | Inspection::VerifyUnresolved { .. } => ActionId::VerifyAgain,
        Inspection::VerifyWithReadAccess { .. } => ActionId::VerifyAsRoot,
        Inspection::VerifyAllServers { .. } | Inspection::VerifyAllServersForRecovery { .. } => {
            ActionId::VerifyOtherServers
        }
        Inspection::VerifyEachCluster => ActionId::VerifyEachCluster,
        Inspection::VerifySalvagedState => ActionId::VerifyStateFiles,
        Inspection::VerifyBackup { .. } => ActionId::VerifyBackup,
        Inspection::CompareClusterWithClient | Inspection::CompareServerWithClient => {
            ActionId::CompareWithExecutionClient
        }
        Inspection::CheckLeader { .. } | Inspection::CheckBlockProduction { .. } => {
            ActionId::CheckRunningCluster
        }
        Inspection::CheckClientLogs { .. } => ActionId::CheckLogs,
        Inspection::IdentifyDirectory { .. } => ActionId::IdentifyDirectory,
        Inspection::IdentifyServerAtAddress { .. } => ActionId::IdentifyServerAtAddress,
        Inspection::FindNewerDisks { .. } => ActionId::FindNewerDisks,
        Inspection::RuleOutCause(_) => ActionId::RuleOutCause,
        Inspection::ReadWarnings => ActionId::ReadWarnings,
    }
}

fn host_id(action: &HostAction) -> ActionId {
    match action {
        HostAction::FreeSpace | HostAction::FreeSpaceBeforeStart => ActionId::FreeSpace,
        HostAction::MountReadWrite | HostAction::MountVolumes { .. } => ActionId::MountVolume,
        HostAction::RemoveSymlink { .. } => ActionId::RemoveSymlinkIfVolumeLost,
        HostAction::CopyReadableFiles => ActionId::CopyFilesIfDiskFailing,
        HostAction::ChangeOwner { .. } => ActionId::ChangeOwner,
        HostAction::RestoreAddresses => ActionId::RestoreHostAddresses,
        HostAction::SwitchRelease { .. } | HostAction::RunRelease { .. } => ActionId::ChangeRelease,
        HostAction::ApplyAllFixes | HostAction::FollowHint { .. } => ActionId::FollowHint,
    }
}

fn process_id(action: &ProcessAction) -> ActionId {
    match action {
        ProcessAction::StopAll(_) => ActionId::StopAllServers,
        ProcessAction::Stop { .. } | ProcessAction::StopForRejoin { .. } => ActionId::StopServers,
        ProcessAction::EnsureRunning { .. }
        | ProcessAction::StartRemaining { .. }
        | ProcessAction::StartRecovered { .. }
        | ProcessAction::StartAfterCut { .. }
        | ProcessAction::StartAwaitedVoter { .. } => ActionId::StartServers,
        ProcessAction::StartFirst { .. } => ActionId::StartServersFirst,
        ProcessAction::StartEmpty { .. } => ActionId::StartEmptyServer,
        ProcessAction::StartInitialLeader { .. }
        | ProcessAction::StartUncheckedInitialLeader { .. } => ActionId::StartInitialLeader,
        ProcessAction::StartOnlyWithSameOrigin { .. } => ActionId::ConfirmSameOrigin,
        ProcessAction::StartWithId { .. } => ActionId::StartWithServerId,
    }
}

fn membership_id(action: &MembershipAction) -> ActionId {
    match action {
        MembershipAction::Remove { .. } => ActionId::RemoveServer,
        MembershipAction::Add {
            purpose: AddPurpose::ChangeAddress,
            ..
        } => ActionId::ChangeAddress,
        MembershipAction::Add { .. } => ActionId::AddServer,
        MembershipAction::RejoinUnableToAppend { .. }
        | MembershipAction::RejoinOneAtATime { .. } => ActionId::RejoinServers,
        MembershipAction::RejoinIfCopied { .. } => ActionId::RejoinIfCopied,
        MembershipAction::MatchExpectedMembers => ActionId::MatchExpectedMembers,
    }
}

fn recovery_id(action: &RecoveryAction) -> ActionId {
    match action {
        RecoveryAction::Salvage { .. } | RecoveryAction::SalvageForPlan { .. } => ActionId::Salvage,
        RecoveryAction::CreatePlan(_)
        | RecoveryAction::CreatePlanFromChecked { .. }
        | RecoveryAction::CreatePlanFromBackups { .. }
        | RecoveryAction::CreatePlanWithMembers { .. }
        | RecoveryAction::CreatePlanWithExpectedMembers { .. }
        | RecoveryAction::ReplacePlan { .. } => ActionId::CreateRecoveryPlan,
        RecoveryAction::ReplacePlanIfRefused => ActionId::ReplacePlanIfRefused,
        RecoveryAction::ChooseServerToMove { .. } => ActionId::ChooseServerToMove,
        RecoveryAction::ApplyPlan { .. }
        | RecoveryAction::ApplySamePlan { .. }
        | RecoveryAction::ApplyExpectedPlan { .. } => ActionId::ApplyRecoveryPlan,
        RecoveryAction::DiscardPlan => ActionId::DiscardRecoveryPlan,
        RecoveryAction::SkipRecovery => ActionId::SkipRecovery,
        RecoveryAction::Regenerate { .. } | RecoveryAction::GenerateFromClient { .. } => {
            ActionId::GenerateState
        }
        RecoveryAction::CreateBackup => ActionId::CreateBackup,
        RecoveryAction::RestoreAll { .. } => ActionId::RestoreAllServers,
    }
}

fn sequencing_id(action: &SequencingAction) -> ActionId {
    match action {
        SequencingAction::BeginSequencing => ActionId::BeginSequencing,
        SequencingAction::WaitForClients { .. } => ActionId::WaitForExecutionClients,
        SequencingAction::ReplayBlocks { .. } => ActionId::ReplayBlocks,
        SequencingAction::KeepClients => ActionId::LeaveExecutionClientsUnchanged,
    }
}

/// Returns the identifier of a condition.
pub(super) fn condition_id(condition: &Condition) -> ConditionId {
    match condition {
        Condition::ServersAvailable { .. } => ConditionId::ServersAvailable,
        Condition::ServersLost { .. } => ConditionId::ServersLost,
        Condition::AnyVoterAvailable { .. } => ConditionId::AnyVoterAvailable,
        Condition::AddressWrongOrVotersLost { .. } => ConditionId::AddressWrongOrVotersLost,
        Condition::DiskLost { .. } => ConditionId::DiskLost,
        Condition::DiskLostAndOthersRunning { .. } => ConditionId::DiskLostAndOthersRunning,
        Condition::ServerRemoteOrLost { .. } => ConditionId::ServerRemoteOrLost,
        Condition::AddingServer { .. } => ConditionId::AddingServer,
        Condition::ServerAtAddress { .. } => ConditionId::ServerAtAddress,
        Condition::AddressesChanged => ConditionId::AddressesChanged,
        Condition::OldAddressesUnavailable => ConditionId::OldAddressesUnavailable,
        Condition::DirectoryIsCopy { .. } => ConditionId::DirectoryIsCopy,
        Condition::DirectoryBelongsToMember { .. } => ConditionId::DirectoryBelongsToMember,
        Condition::ReplacedByMistake => ConditionId::ReplacedByMistake,
        Condition::RunsOnThisVolume => ConditionId::RunsOnThisVolume,
        Condition::SingleChain => ConditionId::SingleChain,
        Condition::PlanRefused => ConditionId::PlanRefused,
        Condition::NoOtherSequencer => ConditionId::NoOtherSequencer,
        Condition::RollbackWanted => ConditionId::RollbackWanted,
        Condition::ClientsOnOtherFork => ConditionId::ClientsOnOtherFork,
        Condition::SalvageReportsLoss => ConditionId::SalvageReportsLoss,
        Condition::ClusterHasLeader => ConditionId::ClusterHasLeader,
        Condition::ClusterHasNoLeader => ConditionId::ClusterHasNoLeader,
    }
}
