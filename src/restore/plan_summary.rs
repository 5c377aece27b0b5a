//! Facts about a restore plan as a whole, on which the decision to go ahead depends.

use super::plan::{NodeChange, RestorePlan};
use crate::payload::Head;
use crate::report::FindingId;

/// The safety checks which report that a restore could lose data.
const DATA_LOSS_CHECKS: [FindingId; 5] = [
    FindingId::RestoreLowersTerm,
    FindingId::RestoreLosesVote,
    FindingId::RestoreLosesEntries,
    FindingId::RestoreSingleServer,
    FindingId::RestoreCurrentStateUnreadable,
];

impl RestorePlan {
    /// Returns whether `safety_check` failed and was not overridden.
    pub(crate) fn is_refused_by(&self, safety_check: FindingId) -> bool {
        self.refused_by.contains(&safety_check.code())
    }

    /// Returns whether the restore is refused because it could lose data.
    pub(crate) fn is_refused_for_data_loss(&self) -> bool {
        DATA_LOSS_CHECKS
            .into_iter()
            .any(|check| self.is_refused_by(check))
    }

    /// Returns the highest unsafe head that any server has after the restore.
    pub(crate) fn restored_head(&self) -> Option<Head> {
        self.nodes
            .iter()
            .filter_map(|node| node.head)
            .max_by_key(|head| head.number)
    }

    /// Returns the first server whose old state must not be deleted, because it is unreadable and
    /// may hold newer data than the backup.
    pub(crate) fn server_preventing_discard(&self) -> Option<&NodeChange> {
        self.nodes.iter().find(|node| node.now_unreadable.is_some())
    }
}
