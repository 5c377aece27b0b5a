//! Decides what to do after the safety checks have refused a recovery plan.

use super::safety_checks::suggested_overrides;
use crate::raft::Index;
use crate::report::FindingId;

/// The next step after a refused plan.
#[derive(Debug)]
pub(crate) enum PlanRemedy {
    /// Replay the blocks from this log index to the execution clients.
    ReplayBlocks { from: Index },
    /// Stop every op-conductor and sequencer. No override is suggested.
    StopServers,
    /// Fix the errors, or accept the risks by overriding these safety checks.
    FixOrAllow { checks: Vec<&'static str> },
}

/// Chooses the next step after a refusal. It never suggests discarding blocks that can be replayed.
pub(crate) fn choose_plan_remedy(
    refused_by: &[&'static str],
    replay_from: Option<Index>,
) -> PlanRemedy {
    if let Some(from) = replay_from
        && refused_by.contains(&FindingId::RecoveryChangesHead.code())
    {
        return PlanRemedy::ReplayBlocks { from };
    }
    let checks = suggested_overrides(refused_by);
    if checks.is_empty() {
        PlanRemedy::StopServers
    } else {
        PlanRemedy::FixOrAllow { checks }
    }
}
