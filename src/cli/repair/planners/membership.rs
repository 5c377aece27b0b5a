//! The steps that remove and add single members, from which larger repairs are built.

use crate::cli::repair::context::{host_of, new_address};
use crate::cli::repair::step::{
    self, AddPurpose, DEFAULT_RPC_PORT, LeaderRpc, MemberAddress, RepairStep,
};
use crate::cli::repair::{RepairContext, condition};
use crate::raft::Suffrage;
use crate::verify::UnreachableMember;

/// Returns the step that removes server `id` from the cluster.
pub(super) fn remove_server(id: &str, context: &RepairContext<'_>) -> RepairStep {
    step::remove_server(id, &leader_rpc(id, context))
}

/// Returns the step that adds server `id`. A member keeps its suffrage, and others become voters.
pub(super) fn add_server(
    id: &str,
    address: &MemberAddress,
    purpose: AddPurpose,
    context: &RepairContext<'_>,
) -> RepairStep {
    let member = context.members.server(id);
    let suffrage = member.map_or(Suffrage::Voter, |member| member.suffrage);
    let unreachable = &context.report.forecast.unreachable_members;
    // Only the member with a loopback address can stay the leader, and its host is unknown.
    let is_leader_host_unknown = purpose == AddPurpose::ChangeAddress
        && !context.has_leader()
        && unreachable.iter().any(|member| member.is_loopback);
    let leader = if is_leader_host_unknown {
        LeaderRpc::Candidates(Vec::new())
    } else {
        leader_rpc(id, context)
    };
    step::add_server(id, address, suffrage, purpose, &leader)
}

/// Returns the steps that start server `id` with an empty directory and add it to the cluster.
///
/// The recorded address is replaced if it is not known to work.
pub(super) fn start_and_add(
    id: &str,
    recorded_address: Option<&str>,
    context: &RepairContext<'_>,
) -> [RepairStep; 2] {
    let address = match (context.replacement_address(id), recorded_address) {
        (Some(replacement), _) => replacement,
        (None, Some(recorded)) => MemberAddress::Known(recorded.to_owned()),
        (None, None) => MemberAddress::NotRecorded,
    };
    [
        step::start_empty(&context.server_dir(id)),
        add_server(id, &address, AddPurpose::Rejoin, context),
    ]
}

/// Returns the steps that give an unreachable member a new address.
///
/// That is normally one step. If two members share an address, either may be the one that listens
/// there, so there is a conditional step for each.
pub(super) fn change_address(
    member: &UnreachableMember,
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    let Some(other_id) = &member.shares_address_with else {
        let address = new_address(member);
        return vec![add_server(
            &member.id,
            &address,
            AddPurpose::ChangeAddress,
            context,
        )];
    };

    let mut steps = Vec::new();
    for (staying_id, moving_id) in [(&member.id, other_id), (other_id, &member.id)] {
        let change = add_server(
            moving_id,
            &MemberAddress::NeedsReplacement,
            AddPurpose::ChangeAddress,
            context,
        );
        steps.push(change.only_if(condition::server_at_address(staying_id, &member.address)));
    }
    steps
}

/// Returns where to send a membership change that concerns server `changed_id`.
///
/// If no leader has responded, every other reachable voter is a candidate.
pub(super) fn leader_rpc(changed_id: &str, context: &RepairContext<'_>) -> LeaderRpc {
    if let Some(address) = &context.invocation.leader_rpc {
        return LeaderRpc::Known(address.clone());
    }

    let unreachable = &context.report.forecast.unreachable_members;
    let mut candidates = Vec::new();
    for voter in context.members.voters() {
        if voter.id == changed_id || unreachable.iter().any(|member| member.id == voter.id) {
            continue;
        }
        if let Some(host) = host_of(&voter.address) {
            candidates.push(format!("{host}:{DEFAULT_RPC_PORT}"));
        }
    }
    candidates.dedup();
    LeaderRpc::Candidates(candidates)
}
