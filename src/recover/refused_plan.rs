//! Decides what to do after the safety checks have refused a recovery plan.

use super::safety_checks::suggested_overrides;
use crate::live_checks::OtherLeader;
use crate::raft::Index;
use crate::report::FindingId;

/// The next step after a refused plan.
#[derive(Debug)]
pub(crate) enum PlanRemedy {
    /// Repair the server from the leader that its cluster still has.
    RepairFromLeader,
    /// Replay the blocks from this log index to the execution clients.
    ReplayBlocks { from: Index },
    /// Stop every op-conductor and sequencer. No override is suggested.
    StopServers,
    /// Fix the errors, or accept the risks by overriding these safety checks.
    FixOrAllow { checks: Vec<&'static str> },
}

/// Chooses the next step if the plan is refused. It never suggests discarding blocks that the
/// execution clients can replay from the log index `replay_from`.
pub(super) fn choose_plan_remedy(
    refused_by: &[&'static str],
    other_leader: Option<&OtherLeader>,
    replay_from: Option<Index>,
) -> Option<PlanRemedy> {
    if refused_by.is_empty() {
        return None;
    }
    if other_leader.is_some() {
        return Some(PlanRemedy::RepairFromLeader);
    }
    if let Some(from) = replay_from
        && refused_by.contains(&FindingId::RecoveryChangesHead.code())
    {
        return Some(PlanRemedy::ReplayBlocks { from });
    }
    let checks = suggested_overrides(refused_by);
    if checks.is_empty() {
        Some(PlanRemedy::StopServers)
    } else {
        Some(PlanRemedy::FixOrAllow { checks })
    }
}
