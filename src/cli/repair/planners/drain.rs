//! Keeps a repair from stopping a server that the chain depends on.

use std::collections::VecDeque;

use crate::cli::repair::RepairContext;
use crate::cli::repair::step::{self, RepairStep};
use crate::member::DrainForecast;

/// Returns the `steps` with a drain before each stop of a running member.
///
/// If the drain would be refused, a check of the cluster replaces the rest of that branch. A check
/// also precedes the stop of a whole cluster that has a leader.
pub(super) fn guard_stops(steps: Vec<RepairStep>, context: &RepairContext<'_>) -> Vec<RepairStep> {
    let mut remaining = VecDeque::from(steps);
    let mut guarded: Vec<RepairStep> = Vec::new();
    while let Some(next) = remaining.pop_front() {
        if next.stops_all_servers()
            && context.has_leader()
            && !context.invocation.running.is_empty()
        {
            guarded.push(step::check_cluster_before_halt().in_branch_of(&next));
        }
        let Some(id) = newly_stopped_server(&next, &guarded) else {
            guarded.push(next);
            continue;
        };
        match context.invocation.running.get(id) {
            Some(DrainForecast::Succeeds) => {
                guarded.extend([step::drain(id).in_branch_of(&next), next]);
            }
            Some(DrainForecast::NeedsMembersFile) => {
                guarded.extend([step::drain_with_members_file(id).in_branch_of(&next), next]);
            }
            Some(DrainForecast::Refused(reason)) => {
                remaining.retain(|later| !later.is_in_branch_of(&next));
                guarded.push(step::check_cluster_before_stop(id, reason).in_branch_of(&next));
                guarded.push(context.verify_again().in_branch_of(&next));
            }
            None if context.invocation.services.contains_key(id) => guarded.push(next),
            // The server may be running in another container, or the directory may be a copy.
            None => guarded.push(step::with_drain_reminder(next)),
        }
    }
    guarded
}

/// Returns the server that `step` stops, unless one of the `earlier` steps has stopped it.
fn newly_stopped_server<'a>(step: &'a RepairStep, earlier: &[RepairStep]) -> Option<&'a str> {
    let id = step.stopped_server()?;
    let is_stopped = earlier
        .iter()
        .any(|other| other.stopped_server() == Some(id) && step.is_in_branch_of(other));
    (!is_stopped).then_some(id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::repair::Invocation;
    use crate::raft::Configuration;
    use crate::verify::Report;

    #[test]
    fn stop_of_all_servers_follows_a_check_if_the_cluster_has_a_leader() {
        for has_leader in [false, true] {
            let invocation = Invocation {
                leader_rpc: has_leader.then(|| "a.example:8547".to_owned()),
                running: [("b".to_owned(), DrainForecast::Refused(String::new()))].into(),
                ..Invocation::default()
            };
            let context = RepairContext {
                report: &Report::from_findings(Vec::new()),
                invocation: &invocation,
                input_dirs: &[],
                nodes: &[],
                members: &Configuration::default(),
            };
            let steps = guard_stops(vec![step::stop_all(step::StopReason::QuorumLost)], &context);
            assert_eq!(steps[0] == step::check_cluster_before_halt(), has_leader);
            assert!(steps.last().unwrap().stops_all_servers());
        }
    }
}
