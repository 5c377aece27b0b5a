//! The steps that remove and add single members, from which larger repairs are built.

use super::context::{host_of, new_address};
use super::{
    AddPurpose, Condition, DEFAULT_RPC_PORT, LeaderRpc, MemberAddress, MembershipAction,
    ProcessAction, RepairContext, RepairStep,
};
use crate::raft::Suffrage;
use crate::verify::UnreachableMember;

/// Returns the step that removes server `id` from the cluster.
pub(super) fn remove_server(id: &str, context: &RepairContext<'_>) -> RepairStep {
    RepairStep::new(MembershipAction::Remove {
        id: id.to_owned(),
        is_id_placeholder: false,
        leader: leader_rpc(id, context),
    })
}

/// Returns the step that adds server `id`. A member keeps its suffrage, and others become voters.
pub(super) fn add_server(
    id: &str,
    address: MemberAddress,
    purpose: AddPurpose,
    context: &RepairContext<'_>,
) -> RepairStep {
    let member = context.members.server(id);
    let unreachable = context.report.forecast().unreachable_members();
    // Only the member with a loopback address can stay the leader, and its host is unknown.
    let is_leader_host_unknown = purpose == AddPurpose::ChangeAddress
        && !context.has_leader()
        && unreachable.iter().any(UnreachableMember::is_loopback);
    let leader = if is_leader_host_unknown {
        LeaderRpc::Candidates(Vec::new())
    } else {
        leader_rpc(id, context)
    };
    RepairStep::new(MembershipAction::Add {
        id: id.to_owned(),
        address,
        is_voter: member.is_none_or(|member| member.suffrage == Suffrage::Voter),
        purpose,
        leader,
    })
}

/// Returns the steps that start server `id` with an empty directory and add it to the cluster.
pub(super) fn start_and_add(
    id: &str,
    recorded_address: Option<&str>,
    context: &RepairContext<'_>,
) -> [RepairStep; 2] {
    let start = ProcessAction::StartEmpty {
        id: id.to_owned(),
        service: context.service(id),
    };
    [
        RepairStep::new(start),
        add_empty_server(id, recorded_address, context),
    ]
}

/// Returns the step that adds a server that was started with an empty directory.
///
/// The recorded address is replaced if it is not known to work.
fn add_empty_server(
    id: &str,
    recorded_address: Option<&str>,
    context: &RepairContext<'_>,
) -> RepairStep {
    let address = match (context.replacement_address(id), recorded_address) {
        (Some(replacement), _) => replacement,
        (None, Some(recorded)) => MemberAddress::Known(recorded.to_owned()),
        (None, None) => MemberAddress::NotRecorded,
    };
    add_server(id, address, AddPurpose::Rejoin, context)
}

/// Returns the steps that give an unreachable member a new address.
///
/// That is normally one step. If two members share an address, either may be the one that listens
/// there, so there is a conditional step for each.
pub(super) fn change_address(
    member: &UnreachableMember,
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    let Some(other_id) = member.shares_address_with() else {
        let address = new_address(member);
        return vec![add_server(
            &member.id,
            address,
            AddPurpose::ChangeAddress,
            context,
        )];
    };

    let mut steps = Vec::new();
    for (staying_id, moving_id) in [(&member.id, other_id), (other_id, &member.id)] {
        let change = add_server(
            moving_id,
            MemberAddress::NeedsReplacement,
            AddPurpose::ChangeAddress,
            context,
        );
        steps.push(change.only_if(Condition::ServerAtAddress {
            id: staying_id.clone(),
            address: member.address.clone(),
        }));
    }
    steps
}

/// Returns the step after which op-conductor is running on these servers.
pub(super) fn ensure_running(servers: &[String]) -> RepairStep {
    RepairStep::new(ProcessAction::EnsureRunning {
        servers: servers.to_vec(),
    })
}

/// Returns where to send a membership change that concerns server `changed_id`.
///
/// If no leader has responded, every other reachable voter is a candidate.
pub(super) fn leader_rpc(changed_id: &str, context: &RepairContext<'_>) -> LeaderRpc {
    if let Some(address) = &context.invocation.leader_rpc {
        return LeaderRpc::Known(address.clone());
    }

    let unreachable = context.report.forecast().unreachable_members();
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
