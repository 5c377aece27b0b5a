//! Names for the finding ids that the tests of `backup` expect. `explain ID` describes each one.

pub(crate) const FILE_MISSING: &str = "BACKUP-001";
pub(crate) const CHECKSUM_MISMATCH: &str = "BACKUP-002";
pub(crate) const FILE_NOT_IN_MANIFEST: &str = "BACKUP-003";
pub(crate) const CHECKSUM_LIST_DIFFERS: &str = "BACKUP-004";
pub(crate) const SERVER_DESCRIPTION_WRONG: &str = "BACKUP-005";
pub(crate) const MADE_BY_GO_TOOL: &str = "BACKUP-006";
pub(crate) const ORIGINAL_IS_CORRUPT: &str = "BACKUP-007";
pub(crate) const BLOCK_HASH_MISMATCH: &str = "PAY-001";
