//! Names for the finding ids that the tests of `restore` expect. `explain ID` describes each one.

pub(crate) const SERVER_RUNNING: &str = "GUARD-001";
pub(crate) const TERM_ROLLBACK: &str = "GUARD-002";
pub(crate) const VOTE_LOST: &str = "GUARD-003";
pub(crate) const LOG_ROLLBACK: &str = "GUARD-004";
pub(crate) const PARTIAL_RESTORE: &str = "GUARD-005";
pub(crate) const DIRECTORY_NAME_MISMATCH: &str = "GUARD-006";
pub(crate) const BACKUP_INVALID: &str = "GUARD-007";
pub(crate) const SNAPSHOT_MISSING: &str = "GUARD-008";
pub(crate) const CURRENT_STATE_UNREADABLE: &str = "GUARD-010";
pub(crate) const OTHER_CLUSTER: &str = "GUARD-011";
pub(crate) const CLUSTER_HAS_LEADER: &str = "GUARD-013";
pub(crate) const COMMITTED_ENTRIES_AT_RISK: &str = "RECOVER-001";
pub(crate) const LOST_SERVERS_MAY_RETURN: &str = "RECOVER-002";
