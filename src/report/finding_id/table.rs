//! The table of all finding ids. docs/reference/error-codes.md describes each of them, in the same
//! order.

use super::{Category, Impact};

/// Defines [`FindingId`] from rows of the form `Variant = "CODE", category, impact;`.
///
/// Every row must fill every column, so a new finding cannot be added without being classified.
macro_rules! finding_ids {
    ($($variant:ident = $code:literal, $category:ident, $impact:ident;)*) => {
        /// The kind of a finding. Code decides by this type; users and JSON see its [`code`](Self::code).
        // The type is `pub` because a `Repair` holds one, and tests read repairs. It is not exported.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum FindingId {
            $($variant,)*
        }

        impl FindingId {
            /// Every id, in the order of the error catalog.
            #[cfg(test)]
            pub(crate) const ALL: &[FindingId] = &[$(FindingId::$variant,)*];

            /// Returns the stable public code, such as `BOLT-017`.
            pub const fn code(self) -> &'static str {
                match self {
                    $(FindingId::$variant => $code,)*
                }
            }

            /// Returns the id that has exactly this code.
            pub(crate) fn from_code(code: &str) -> Option<FindingId> {
                match code {
                    $($code => Some(FindingId::$variant),)*
                    _ => None,
                }
            }

            /// Returns what the finding is about.
            pub(crate) const fn category(self) -> Category {
                match self {
                    $(FindingId::$variant => Category::$category,)*
                }
            }

            /// Returns how the finding affects the server that has it.
            pub(super) const fn impact(self) -> Impact {
                match self {
                    $(FindingId::$variant => Impact::$impact,)*
                }
            }
        }
    };
}

finding_ids! {
    BackupFileMissing = "BACKUP-001", BackupContent, Other;
    BackupFileChanged = "BACKUP-002", BackupContent, Other;
    BackupFileUnlisted = "BACKUP-003", BackupMetadata, Other;
    BackupSumsMismatch = "BACKUP-004", BackupMetadata, Other;
    BackupServerMismatch = "BACKUP-005", BackupMetadata, Other;
    BackupFromGoTool = "BACKUP-006", BackupMetadata, Other;
    BackupSourceCorrupt = "BACKUP-007", BackupMetadata, Other;
    BackupCopyChanged = "BACKUP-008", BackupMetadata, Other;
    BackupOfAbandonedState = "BACKUP-009", Host, Other;

    EmptyFile = "BOLT-001", BoltContent, Unreadable;
    NoValidMeta = "BOLT-002", BoltContent, UnreadableAndStartFails;
    NewerMetaInvalid = "BOLT-003", BoltContent, Other;
    OlderMetaInvalid = "BOLT-004", BoltAllocation, Other;
    MetaHeaderInvalid = "BOLT-005", BoltAllocation, Other;
    FileTruncated = "BOLT-006", BoltAllocation, UnreadableAndStartFails;
    FreelistUnreadable = "BOLT-007", BoltAllocation, StartFails;
    FreelistOutOfBounds = "BOLT-008", BoltAllocation, Other;
    FreelistDuplicate = "BOLT-009", BoltAllocation, Other;
    FreelistUnsorted = "BOLT-010", BoltAllocation, Other;
    PageInUseAndFree = "BOLT-011", BoltAllocation, Other;
    PagesLeaked = "BOLT-012", BoltAllocation, Other;
    PageReferencedTwice = "BOLT-013", BoltContent, Unreadable;
    TreeCycle = "BOLT-014", BoltContent, Unreadable;
    TreeTooDeep = "BOLT-015", BoltContent, Unreadable;
    PageInvalid = "BOLT-016", BoltContent, UnreadableAndStartFails;
    KeysUnsorted = "BOLT-017", BoltContent, Unreadable;
    KeyDiffersFromParent = "BOLT-018", BoltContent, Other;
    KeyBelongsToNextPage = "BOLT-019", BoltContent, Other;
    KeyEmpty = "BOLT-020", BoltContent, Unreadable;
    KeyTooLong = "BOLT-021", BoltContent, Unreadable;
    ElementFlagsUnknown = "BOLT-022", BoltContent, Unreadable;
    BucketInvalid = "BOLT-023", BoltContent, Unreadable;
    BucketInInlineBucket = "BOLT-024", BoltContent, Unreadable;
    BucketUnreadable = "BOLT-025", BoltContent, Unreadable;
    PageSizeInvalid = "BOLT-026", BoltContent, UnreadableAndStartFails;
    TxIdExhausted = "BOLT-027", BoltAllocation, Other;
    EmptyLeaf = "BOLT-028", BoltContent, Other;
    UncountedElements = "BOLT-029", BoltContent, Unreadable;

    KeyNotAnIndex = "RAFT-001", RaftStore, AppendFails;
    EntryUndecodable = "RAFT-002", RaftStore, StartFails;
    EntryIndexMismatch = "RAFT-003", RaftStore, AppendFails;
    EntryAtIndexZero = "RAFT-004", RaftStore, Other;
    LogGap = "RAFT-005", RaftStore, StartFails;
    TermDecreases = "RAFT-006", RaftStore, Other;
    EntryTypeUnknown = "RAFT-007", RaftStore, Other;
    ConfigurationUndecodable = "RAFT-008", RaftStore, StartFails;
    ConfigurationInvalid = "RAFT-009", RaftStore, Other;
    EntryNotCanonical = "RAFT-010", RaftStore, Other;
    CurrentTermBelowLog = "RAFT-011", RaftStore, Other;
    VoteTermAboveCurrent = "RAFT-012", RaftStore, Other;
    VoteIncomplete = "RAFT-013", RaftStore, Other;
    StableKeyUnknown = "RAFT-014", RaftStore, Other;
    LogStartUncovered = "RAFT-015", RaftStore, StartFails;
    StableKeyUnreadable = "RAFT-016", RaftStore, Unreadable;
    KeyShadowsBucket = "RAFT-017", RaftStore, UnreadableAndStartFails;
    CounterNearOverflow = "RAFT-018", RaftStore, AppendFails;

    SnapshotIgnored = "SNAP-001", Snapshot, Other;
    SnapshotStateUnreadable = "SNAP-002", Snapshot, StartFails;
    SnapshotChecksumMismatch = "SNAP-003", Snapshot, StartFails;
    SnapshotSizeMismatch = "SNAP-004", Snapshot, Other;
    SnapshotIdMismatch = "SNAP-005", Snapshot, StartFails;
    SnapshotNameMismatch = "SNAP-006", Snapshot, Other;
    SnapshotConfigurationInvalid = "SNAP-007", Snapshot, Other;
    SnapshotConfigurationTooNew = "SNAP-008", Snapshot, Other;
    SnapshotPeersMismatch = "SNAP-009", Snapshot, Other;
    SnapshotNotAPayload = "SNAP-010", Snapshot, StartFails;
    SnapshotTermDiffersFromLog = "SNAP-011", Snapshot, AppendFails;
    SnapshotMembersDifferFromLog = "SNAP-012", Snapshot, Other;
    SnapshotHeadDiffersFromLog = "SNAP-013", Snapshot, Other;
    ManySnapshots = "SNAP-014", Snapshot, Other;
    SnapshotsOfEarlierCluster = "SNAP-015", Snapshot, Other;
    EmptySnapshot = "SNAP-016", Snapshot, Other;

    BlockHashMismatch = "PAY-001", BlockHash, Other;
    NoUnsafeHead = "PAY-002", Chain, Other;
    CommandNotAPayload = "PAY-003", Chain, Other;
    BlockNumberDecreases = "PAY-004", Chain, Other;
    PayloadUnreadableByRelease = "PAY-005", Chain, Other;
    IsthmusBlockInV3 = "PAY-006", Chain, Other;
    ParentHashMismatch = "PAY-007", Chain, Other;
    DuplicateBlockNumber = "PAY-008", Chain, Other;
    CrashedAtFirstSnapshot = "PAY-009", Chain, Other;
    ExecutionClientMismatch = "PAY-010", Chain, Other;
    ChainReorged = "PAY-011", Chain, Other;
    NewerPayloadFormat = "PAY-012", Chain, Other;
    ClientNotChecked = "PAY-013", Chain, Other;

    RestoreServerRunning = "GUARD-001", RestoreCheck, Other;
    RestoreLowersTerm = "GUARD-002", RestoreCheck, Other;
    RestoreLosesVote = "GUARD-003", RestoreCheck, Other;
    RestoreLosesEntries = "GUARD-004", RestoreCheck, Other;
    RestoreSingleServer = "GUARD-005", RestoreCheck, Other;
    RestoreDirectoryNameMismatch = "GUARD-006", RestoreCheck, Other;
    RestoreBackupInvalid = "GUARD-007", RestoreCheck, Other;
    RestoreLogStartUncovered = "GUARD-008", RestoreCheck, Other;
    RestoreNoFreeSpace = "GUARD-009", RestoreCheck, Other;
    RestoreCurrentStateUnreadable = "GUARD-010", RestoreCheck, Other;
    RestoreOtherCluster = "GUARD-011", RestoreCheck, Other;
    RestoreKeepsOldAddress = "GUARD-012", RestoreCheck, Other;
    RestoreClusterHasLeader = "GUARD-013", RestoreCheck, Other;
    RestoreOtherNetwork = "GUARD-014", RestoreCheck, Other;

    DatabaseMissing = "NODE-001", ServerDirectory, Other;
    DirectoryNotAMember = "NODE-002", ServerDirectory, Other;
    NotARaftStore = "NODE-003", ServerDirectory, Unreadable;
    ReplacementInterrupted = "NODE-004", ServerDirectory, Other;
    CommandUnfinished = "NODE-005", ServerDirectory, Other;
    BusyLogNotChecked = "NODE-006", ServerDirectory, Other;
    FilesNotAccessible = "NODE-007", Host, Imminent;
    ExpectedMemberMissing = "NODE-008", Expectation, Other;
    UnexpectedMember = "NODE-009", Expectation, Other;
    UnexpectedAddress = "NODE-010", Expectation, Other;
    UnexpectedSuffrage = "NODE-011", Expectation, Other;
    DatabasesSwapped = "NODE-012", ServerDirectory, Other;
    UnusedContent = "NODE-013", ServerDirectory, Other;
    NoEntriesOrSnapshots = "NODE-014", ServerDirectory, Other;
    VolumeFullOrReadOnly = "NODE-015", Host, Imminent;
    UnsuitableFileSystem = "NODE-016", Host, Other;
    UnsafeKernel = "NODE-017", Host, Other;
    SalvagedState = "NODE-018", ServerDirectory, Other;
    FileUnreadable = "NODE-019", ServerDirectory, Other;
    DatabaseCopiedAsText = "NODE-020", ServerDirectory, Other;
    FileTooLong = "NODE-021", ServerDirectory, StartFails;
    UnsupportedStore = "NODE-022", ServerDirectory, StartFails;
    NestedDirectory = "NODE-023", ServerDirectory, Imminent;
    NotARegularFile = "NODE-024", ServerDirectory, StartFails;
    UnusedPeersFile = "NODE-025", ServerDirectory, Other;
    FilesOutsideServerDirectory = "NODE-026", ServerDirectory, Other;
    MemberDirectoryEmpty = "NODE-027", ServerDirectory, Other;
    DanglingSymlink = "NODE-028", ServerDirectory, StartFails;
    AbandonedStore = "NODE-029", ServerDirectory, Other;
    NewerStateReplaced = "NODE-030", ServerDirectory, Imminent;
    ServerIdMismatch = "NODE-031", ServerDirectory, Other;
    DatabasesInUse = "NODE-032", ServerDirectory, Other;
    CopyNotWritable = "NODE-033", ServerDirectory, Other;
    UnknownFileNewerThanLog = "NODE-034", ServerDirectory, Other;
    EarlyGoToolState = "NODE-035", ServerDirectory, Other;
    LocksNotChecked = "NODE-036", ServerDirectory, Other;
    ReplacedStateNotChecked = "NODE-037", ServerDirectory, Other;
    BackupInService = "NODE-038", ServerDirectory, Other;
    BootstrapFlagSet = "NODE-039", ServerDirectory, Other;
    UnsafeIntervalTooLong = "NODE-040", Host, Other;
    LoopbackRaftAddress = "NODE-041", Host, Other;

    LogsDiverge = "CLUSTER-001", Cluster, Other;
    ConfigurationsDiffer = "CLUSTER-002", Cluster, Other;
    FreshServerInUsedCluster = "CLUSTER-003", Cluster, Other;
    MembersNotChecked = "CLUSTER-004", Cluster, Other;
    NoElectableServer = "CLUSTER-005", Availability, Other;
    EvenVoterCount = "CLUSTER-006", Cluster, Other;
    ForeignState = "CLUSTER-007", Cluster, Other;
    InitialLeaderUncertain = "CLUSTER-008", Cluster, Other;
    ClusterFileUnusable = "CLUSTER-009", Cluster, Other;
    CandidacyLost = "CLUSTER-010", Cluster, Other;
    HeadsConflict = "CLUSTER-011", Cluster, Other;
    SnapshotsConflict = "CLUSTER-012", Cluster, Other;
    QuorumNotPresent = "CLUSTER-013", Availability, Other;
    ServersRolledBack = "CLUSTER-014", Cluster, Other;
    LogEndUnderReplicated = "CLUSTER-015", Cluster, Imminent;
    MembershipOutdated = "CLUSTER-016", Cluster, Other;
    AddressChanged = "CLUSTER-017", Cluster, Other;
    LogUnrepairable = "CLUSTER-018", Cluster, AppendFails;
    DirectoryOfOtherServer = "CLUSTER-019", Cluster, Other;
    MemberUnreachable = "CLUSTER-020", Availability, Other;
    PortsOfOtherServers = "CLUSTER-021", Cluster, Imminent;
    LeaderEntryMissing = "CLUSTER-022", Cluster, Other;
    VotesForLocalAddress = "CLUSTER-023", Cluster, Other;
    BootstrappedAlone = "CLUSTER-024", Cluster, Other;
    BootstrapCouldLeadAlone = "CLUSTER-025", Cluster, Other;
    AddressSharedByClusters = "CLUSTER-026", Cluster, Other;
    MembershipChangePending = "CLUSTER-027", Cluster, Imminent;
    LeftoverCopy = "CLUSTER-028", Cluster, Imminent;
    RecoveryPlansDiffer = "CLUSTER-029", Cluster, Other;
    RecoveryMissed = "CLUSTER-030", Cluster, Other;

    RecoveryMayLoseEntries = "RECOVER-001", RecoveryCheck, Other;
    RecoveryRisksSplitBrain = "RECOVER-002", RecoveryCheck, Other;
    RecoveryChangesHead = "RECOVER-003", RecoveryCheck, Other;
    RecoveryInputRolledBack = "RECOVER-004", RecoveryCheck, Other;
    RecoverySourceCorrupt = "RECOVER-005", RecoveryCheck, Other;
    RecoveryHeadUnreadableByRelease = "RECOVER-006", RecoveryCheck, Other;
    RecoveryExecutionClientMismatch = "RECOVER-007", RecoveryCheck, Other;
    RecoveryServerRunning = "RECOVER-008", RecoveryCheck, Other;
    PlanNotApplied = "RECOVER-009", RecoveryPlan, Other;
    StateUsedSincePlan = "RECOVER-010", Expectation, Other;
    ServerNotInPlan = "RECOVER-011", RecoveryPlan, Other;
    RecoveryForeignInput = "RECOVER-012", RecoveryCheck, Other;
    PlannedLeaderHasNoState = "RECOVER-013", RecoveryPlan, Other;
    ClusterAdvancedAfterPlan = "RECOVER-014", RecoveryPlan, Other;
    RecoveryFactsOriginUnknown = "RECOVER-015", RecoveryPlan, Other;
    RecoveryDiscardsClientBlocks = "RECOVER-016", RecoveryCheck, Other;
    RecoveryDiscardsUncommittedBlock = "RECOVER-017", RecoveryPlan, Other;
    RecoveryNotChecked = "RECOVER-018", RecoveryPlan, Other;
    RecoveryLeavesOutInput = "RECOVER-019", RecoveryPlan, Other;
    RecoveryNoClientAnswered = "RECOVER-020", RecoveryCheck, Other;
    RecoveryMixesNetworks = "RECOVER-021", RecoveryCheck, Other;

    SalvageLastStateUnknown = "SALVAGE-001", Salvage, Other;
    SalvageNewerMetaLost = "SALVAGE-002", Salvage, Other;
    SalvageLastStateCorrupt = "SALVAGE-003", Salvage, Other;
    SalvageEntriesMissing = "SALVAGE-004", Salvage, Other;
    SalvageEntriesOmitted = "SALVAGE-005", Salvage, Other;
    SalvageNewerEntryFound = "SALVAGE-006", Salvage, Other;
    SalvageStatesInconsistent = "SALVAGE-007", Salvage, Other;
    SalvageVoteUnproven = "SALVAGE-008", Salvage, Other;
    SalvageEntryAltered = "SALVAGE-009", Salvage, Other;
    SalvageLogStartMissing = "SALVAGE-010", Salvage, Other;
    SalvagedBefore = "SALVAGE-011", Salvage, Other;
    SalvageForeignPages = "SALVAGE-012", Salvage, Other;
    SalvageOlderStateRequested = "SALVAGE-013", Salvage, Other;
    SalvageSnapshotCorrupt = "SALVAGE-014", Salvage, Other;
    SalvageSnapshotFileRebuilt = "SALVAGE-015", Salvage, Other;

    CutMayLoseEntries = "CUT-001", CutCheck, Other;

    FindingsOmitted = "REPORT-001", Summary, Other;
}
