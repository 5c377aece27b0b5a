//! Names for the finding ids that the tests of `salvage` expect. `explain ID` describes each one.

pub(crate) const CUT_MAY_LOSE_COMMITS: &str = "CUT-001";
pub(crate) const SALVAGE_MARK: &str = "NODE-018";
pub(crate) const LAST_TRANSACTION_UNKNOWN: &str = "SALVAGE-001";
pub(crate) const ENTRIES_MISSING: &str = "SALVAGE-004";
pub(crate) const ENTRIES_NOT_USED: &str = "SALVAGE-005";
pub(crate) const TRANSACTIONS_INCONSISTENT: &str = "SALVAGE-007";
pub(crate) const VOTE_MAY_BE_LOST: &str = "SALVAGE-008";
pub(crate) const ALREADY_SALVAGED: &str = "SALVAGE-011";
pub(crate) const PAGES_OF_ANOTHER_LOG: &str = "SALVAGE-012";
pub(crate) const PREVIOUS_TRANSACTION_SELECTED: &str = "SALVAGE-013";
pub(crate) const SNAPSHOT_NOT_REBUILT: &str = "SALVAGE-014";
pub(crate) const SNAPSHOT_REBUILT: &str = "SALVAGE-015";
