//! Decides how the followers of a recovered cluster get its first blocks.

use jiff::Timestamp;

use super::inputs::input::Origin;
use super::plan_file::PlanFile;
use crate::payload::is_within_gossip_window;

/// The way in which the followers catch up once the recovered cluster has started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CatchUp {
    /// No follower is expected to stay behind.
    Unaided,
    /// The new Raft log must be replayed on every host.
    Replay,
}

impl CatchUp {
    /// Returns what the followers need if the cluster of `plan` starts at the time `now`.
    ///
    /// The leader first builds the blocks for the time of the outage, which can be too old for
    /// gossip. After a lost site, the followers also lack the planned head, because `replay` leaves
    /// out the last block of a backup. A plan does not record the blocks of the clients, so every
    /// plan that has only backups as inputs counts as a lost site.
    pub(crate) fn predict(plan: &PlanFile, now: Timestamp) -> CatchUp {
        if plan.members.len() < 2 {
            return CatchUp::Unaided;
        }
        let has_only_backups = plan
            .inputs
            .iter()
            .all(|input| input.origin == Origin::Backup);
        let head_timestamp = i64::try_from(plan.head.timestamp).unwrap_or(i64::MAX);
        if has_only_backups || !is_within_gossip_window(head_timestamp, now.as_second()) {
            CatchUp::Replay
        } else {
            CatchUp::Unaided
        }
    }
}
