//! The stable identifiers by which scripts recognize steps and conditions in the JSON output.
//!
//! docs/schema/verify.json gives the meaning of each identifier. Identifiers may be added, but are
//! never renamed or removed. Actions that differ only in their wording share an identifier.

use serde::Serialize;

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
    MoveClusterFileAside,
    RestoreReplacedState,
    RestoreDeletedDatabases,
    CutLog,
    DrainServer,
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
    FindMissingBlocks,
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
    ReplacedOnPurpose,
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
    AddressChanged,
    BlocksValid,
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
