//! The stable identifiers by which scripts recognize steps and conditions in the JSON output.
//!
//! docs/schema/verify.json gives the meaning of each identifier. Identifiers may be added, but are
//! never renamed or removed. Actions that differ only in their wording share an identifier.

use serde::Serialize;

use crate::remediation::{
    AddPurpose, Condition, DirectoryAction, HostAction, Inspection, MembershipAction,
    ProcessAction, RecoveryAction, RepairAction, SequencingAction,
};

/// The `action` key of a step. Some values are used only for running clusters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
#[serde(rename_all = "snake_case")]
pub(crate) enum ActionId {
    VerifyAgain,
    VerifyAsRoot,
    VerifyOtherServers,
    VerifyEachCluster,
    VerifyStateFiles,
    VerifyBackup,
    CompareWithExecutionClient,
    CheckRunningCluster,
    CheckLogs,
    CheckDependency,
    CheckUnhealthyServer,
    CheckVolume,
    CheckLockHolder,
    ReportCheckFailure,
    IdentifyDirectory,
    IdentifyServerAtAddress,
    FindNewerDisks,
    RuleOutCause,
    ReadWarnings,
    EnterNetworkNamespace,
    FreeSpace,
    MountVolume,
    RemoveSymlinkIfVolumeLost,
    CopyFilesIfDiskFailing,
    ChangeOwner,
    RestoreHostAddresses,
    ChangeRelease,
    FollowHint,
    MoveDirectoryAside,
    MoveDirectoryUnlessJoining,
    ClearForRejoin,
    RenameDirectory,
    LeaveDirectoryUnchanged,
    FinishInterruptedCommand,
    Compact,
    SwapDatabases,
    MoveStateUp,
    MoveSnapshotsAside,
    RestoreReplacedState,
    RestoreDeletedDatabases,
    CutLog,
    StopAllServers,
    StopServers,
    StartServers,
    StartServersFirst,
    StartEmptyServer,
    StartInitialLeader,
    ConfirmSameOrigin,
    StartWithServerId,
    WaitForStart,
    KeepRunning,
    RemoveServer,
    ChangeAddress,
    AddServer,
    RejoinServers,
    RejoinIfCopied,
    MatchExpectedMembers,
    Salvage,
    SalvageInPlace,
    CreateRecoveryPlan,
    ReplacePlanIfRefused,
    ChooseServerToMove,
    ApplyRecoveryPlan,
    DiscardRecoveryPlan,
    SkipRecovery,
    GenerateState,
    CreateBackup,
    RestoreAllServers,
    BeginSequencing,
    WaitForExecutionClients,
    ReplayBlocks,
    LeaveExecutionClientsUnchanged,
    PauseConductors,
    KeepPaused,
    ResumeConductors,
    StartSequencer,
    TransferLeadership,
    StopSequencers,
    ClearLeaderOverride,
    RestartConductor,
    WaitForCatchUp,
    CompareUnsafeHeads,
    CheckRaftConnectivity,
    KeepOverride,
    ChooseBranch,
    FollowRunbook,
}

/// The `only_if.condition_id` key of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
#[serde(rename_all = "snake_case")]
pub(crate) enum ConditionId {
    AllOf,
    ServersAvailable,
    ServersLost,
    AnyVoterAvailable,
    AddressWrongOrVotersLost,
    DiskLost,
    DiskLostAndOthersRunning,
    ServerRemoteOrLost,
    AddingServer,
    ServerAtAddress,
    AddressesChanged,
    OldAddressesUnavailable,
    DirectoryIsCopy,
    DirectoryBelongsToMember,
    ReplacedByMistake,
    RunsOnThisVolume,
    SingleChain,
    PlanRefused,
    NoOtherSequencer,
    BranchChosen,
    OpNodeRestarted,
    RollbackWanted,
    ClientsOnOtherFork,
    SalvageReportsLoss,
    ClusterHasLeader,
    ClusterHasNoLeader,
}

/// Returns the identifier of an action.
pub(super) fn action_id(action: &RepairAction) -> ActionId {
    match action {
        RepairAction::Inspect(action) => inspection_id(action),
        RepairAction::Host(action) => host_id(action),
        RepairAction::Directory(action) => directory_id(action),
        RepairAction::Process(action) => process_id(action),
        RepairAction::Membership(action) => membership_id(action),
        RepairAction::Recovery(action) => recovery_id(action),
        RepairAction::Sequencing(action) => sequencing_id(action),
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

fn directory_id(action: &DirectoryAction) -> ActionId {
    match action {
        DirectoryAction::MoveAside { .. } => ActionId::MoveDirectoryAside,
        DirectoryAction::MoveAsideUnlessJoining { .. } => ActionId::MoveDirectoryUnlessJoining,
        DirectoryAction::ClearForRejoin { .. } => ActionId::ClearForRejoin,
        DirectoryAction::RenameCopy { .. } | DirectoryAction::RenameAndRestart { .. } => {
            ActionId::RenameDirectory
        }
        DirectoryAction::IgnoreOlderCopy { .. }
        | DirectoryAction::IgnoreFormerIds
        | DirectoryAction::KeepUnsupportedStore => ActionId::LeaveDirectoryUnchanged,
        DirectoryAction::FinishReplacement { .. } | DirectoryAction::RepeatInterruptedCommand => {
            ActionId::FinishInterruptedCommand
        }
        DirectoryAction::Compact { .. } | DirectoryAction::CompactViaOtherVolume { .. } => {
            ActionId::Compact
        }
        DirectoryAction::SalvageInPlace { .. } => ActionId::SalvageInPlace,
        DirectoryAction::SwapDatabases { .. } => ActionId::SwapDatabases,
        DirectoryAction::MoveStateUp { .. } => ActionId::MoveStateUp,
        DirectoryAction::MoveSnapshotsAside { .. } => ActionId::MoveSnapshotsAside,
        DirectoryAction::RestoreReplacedState { .. } => ActionId::RestoreReplacedState,
        DirectoryAction::CutLog { .. } => ActionId::CutLog,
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

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde_json::Value;

    use super::*;

    /// Returns the serialized names of an enum's variants, which serde lists for an unknown one.
    fn variant_names<T: DeserializeOwned + std::fmt::Debug>() -> Vec<String> {
        let error = serde_json::from_value::<T>("?".into())
            .unwrap_err()
            .to_string();
        let (_, names) = error.split_once("expected one of ").unwrap();
        names
            .split(", ")
            .map(|name| name.trim_matches('`').to_owned())
            .collect()
    }

    /// Returns the values that the schema of `verify` allows for one of its definitions.
    fn documented_values(definition: &str) -> Vec<String> {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/schema/verify.json");
        let schema: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
        let values = schema["$defs"][definition]["oneOf"].as_array().unwrap();
        values
            .iter()
            .map(|value| value["const"].as_str().unwrap().to_owned())
            .collect()
    }

    #[test]
    fn schema_documents_every_identifier() {
        assert_eq!(documented_values("action"), variant_names::<ActionId>());
        assert_eq!(
            documented_values("condition_id"),
            variant_names::<ConditionId>()
        );
    }
}
