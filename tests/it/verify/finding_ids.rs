//! Names for the finding ids that the tests of `verify` expect.
//!
//! Each name is that of the variant in src/report/finding_id/table.rs. The ids are repeated here
//! because they are a stable interface. docs/reference/error-codes.md describes each of them.

pub(super) const NO_VALID_META: &str = "BOLT-002";
pub(super) const PAGE_INVALID: &str = "BOLT-016";
pub(super) const ELEMENT_FLAGS_UNKNOWN: &str = "BOLT-022";

pub(super) const LOGS_DIVERGE: &str = "CLUSTER-001";
pub(super) const CONFIGURATIONS_DIFFER: &str = "CLUSTER-002";
pub(super) const FRESH_SERVER_IN_USED_CLUSTER: &str = "CLUSTER-003";
pub(super) const EVEN_VOTER_COUNT: &str = "CLUSTER-006";
pub(super) const CANDIDACY_LOST: &str = "CLUSTER-010";
pub(super) const HEADS_CONFLICT: &str = "CLUSTER-011";
pub(super) const SNAPSHOTS_CONFLICT: &str = "CLUSTER-012";
pub(super) const QUORUM_NOT_PRESENT: &str = "CLUSTER-013";
pub(super) const SERVERS_ROLLED_BACK: &str = "CLUSTER-014";
pub(super) const LOG_END_UNDER_REPLICATED: &str = "CLUSTER-015";
pub(super) const MEMBERSHIP_OUTDATED: &str = "CLUSTER-016";
pub(super) const ADDRESS_CHANGED: &str = "CLUSTER-017";
pub(super) const LOG_UNREPAIRABLE: &str = "CLUSTER-018";
pub(super) const DIRECTORY_OF_OTHER_SERVER: &str = "CLUSTER-019";
pub(super) const MEMBER_UNREACHABLE: &str = "CLUSTER-020";
pub(super) const PORTS_OF_OTHER_SERVERS: &str = "CLUSTER-021";
pub(super) const ADDRESS_SHARED_BY_CLUSTERS: &str = "CLUSTER-026";
pub(super) const MEMBERSHIP_CHANGE_PENDING: &str = "CLUSTER-027";
pub(super) const LEFTOVER_COPY: &str = "CLUSTER-028";
pub(super) const RECOVERY_PLANS_DIFFER: &str = "CLUSTER-029";

pub(super) const DIRECTORY_NOT_A_MEMBER: &str = "NODE-002";
pub(super) const FILES_NOT_ACCESSIBLE: &str = "NODE-007";
pub(super) const NO_ENTRIES_OR_SNAPSHOTS: &str = "NODE-014";
pub(super) const VOLUME_FULL_OR_READ_ONLY: &str = "NODE-015";
pub(super) const UNSUITABLE_FILE_SYSTEM: &str = "NODE-016";
pub(super) const UNSAFE_KERNEL: &str = "NODE-017";
pub(super) const DATABASE_COPIED_AS_TEXT: &str = "NODE-020";
pub(super) const FILE_TOO_LONG: &str = "NODE-021";
pub(super) const NESTED_DIRECTORY: &str = "NODE-023";
pub(super) const NOT_A_REGULAR_FILE: &str = "NODE-024";
pub(super) const FILES_OUTSIDE_SERVER_DIRECTORY: &str = "NODE-026";
pub(super) const MEMBER_DIRECTORY_EMPTY: &str = "NODE-027";
pub(super) const DANGLING_SYMLINK: &str = "NODE-028";
pub(super) const NEWER_STATE_REPLACED: &str = "NODE-030";
pub(super) const DATABASES_IN_USE: &str = "NODE-032";
pub(super) const COPY_NOT_WRITABLE: &str = "NODE-033";

pub(super) const NO_UNSAFE_HEAD: &str = "PAY-002";
pub(super) const PAYLOAD_UNREADABLE_BY_RELEASE: &str = "PAY-005";
pub(super) const CRASHED_AT_FIRST_SNAPSHOT: &str = "PAY-009";

pub(super) const ENTRY_UNDECODABLE: &str = "RAFT-002";
pub(super) const ENTRY_INDEX_MISMATCH: &str = "RAFT-003";
pub(super) const LOG_GAP: &str = "RAFT-005";
pub(super) const CURRENT_TERM_BELOW_LOG: &str = "RAFT-011";
pub(super) const LOG_START_UNCOVERED: &str = "RAFT-015";

pub(super) const RECOVERY_MAY_LOSE_ENTRIES: &str = "RECOVER-001";
pub(super) const RECOVERY_RISKS_SPLIT_BRAIN: &str = "RECOVER-002";
pub(super) const RECOVERY_INPUT_ROLLED_BACK: &str = "RECOVER-004";
pub(super) const PLAN_NOT_APPLIED: &str = "RECOVER-009";
pub(super) const CLUSTER_ADVANCED_AFTER_PLAN: &str = "RECOVER-014";

pub(super) const SNAPSHOT_TERM_DIFFERS_FROM_LOG: &str = "SNAP-011";
pub(super) const SNAPSHOT_MEMBERS_DIFFER_FROM_LOG: &str = "SNAP-012";
pub(super) const SNAPSHOT_HEAD_DIFFERS_FROM_LOG: &str = "SNAP-013";
pub(super) const SNAPSHOTS_OF_EARLIER_CLUSTER: &str = "SNAP-015";
