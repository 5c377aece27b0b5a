//! The safety checks of a restore that use the network: no other server is the leader (GUARD-013),
//! and no client has blocks that the restored state lacks (GUARD-004).

use std::path::Path;

use super::safety_checks::apply_overrides;
use super::{Error, PreparedRestore, RestoreOptions, RestorePlan};
use crate::backup::NodeInfo;
use crate::clients::{
    ClientComparison, ConcernKind, ObservedClient, find_local_clients, observe, observe_branches,
    require_answers, unknown_id_warning,
};
use crate::other_leader::{OtherLeader, find_other_leader};
use crate::payload::Head;
use crate::report::{FindingId, Severity};
use crate::state::{Operation, members_of};
use crate::verify::ancestry_with_log;

/// Runs those checks that `options` ask for.
pub(super) fn run_live_checks(
    prepared: &mut PreparedRestore,
    options: &RestoreOptions<'_>,
) -> Result<(), Error> {
    let plan = &mut prepared.plan;

    // No server loses data in a lossless undo, so it does not matter which server is the leader.
    if options.check_leader
        && !prepared.is_lossless_undo
        && let Some(leader) = find_leader_of_restored_servers(plan)
    {
        plan.findings.push(leader.to_finding());
        apply_overrides(plan, options.allow);
    }
    // The client of a running cluster is ahead of any backup. Reporting that would hide the cause.
    if plan.is_refused_by(FindingId::RestoreClusterHasLeader) {
        return Ok(());
    }
    check_clients(prepared, options)?;
    apply_overrides(&mut prepared.plan, options.allow);
    Ok(())
}

fn find_leader_of_restored_servers(plan: &RestorePlan) -> Option<OtherLeader> {
    // The members in the restored state are queried if the current state lists none.
    let restored = NodeInfo::current_members(plan.nodes.iter().flat_map(|server| &server.after));
    find_other_leader(
        &server_directories(plan),
        restored.map_or(&[], |configuration| &configuration.servers),
    )
}

fn server_directories(plan: &RestorePlan) -> Vec<&Path> {
    let servers = plan.nodes.iter();
    servers.map(|server| server.directory.as_path()).collect()
}

/// Queries the clients, and compares them with the restored unsafe head.
fn check_clients(
    prepared: &mut PreparedRestore,
    options: &RestoreOptions<'_>,
) -> Result<(), Error> {
    let plan = &prepared.plan;
    let members = plan
        .nodes
        .iter()
        .flat_map(|server| server.now.iter().chain(&server.after))
        .flat_map(|info| &info.configuration)
        .flat_map(|configuration| &configuration.servers);
    let unknown_id = unknown_id_warning(options.clients, members.map(|member| member.id.as_str()));

    let head = plan.restored_head();
    let mut addresses = options.clients.to_vec();
    // An undo is the way back from a mistake, so only a client that the user names can block it.
    if options.check_local_clients && prepared.operation == Operation::Restore && head.is_some() {
        addresses.extend(find_local_clients(&server_directories(plan)));
    }
    let mut clients = observe(&addresses);
    require_answers(&clients)?;

    if let Some(head) = head {
        observe_branches(&mut clients, &(&head).into());
        report_concerns(prepared, &clients, &head);
    } else if plan.has_unknown_head() && !clients.is_empty() {
        let reason = "the execution client cannot be compared with the backup, which has blocks \
                      in an unknown format (PAY-003)";
        prepared.client_mismatch = Some(reason.to_owned());
    }
    prepared.plan.findings.extend(unknown_id);
    Ok(())
}

/// Adds a finding for each concern about the `clients`.
fn report_concerns(prepared: &mut PreparedRestore, clients: &[ObservedClient], head: &Head) {
    let restored = &prepared.restored_nodes;
    let with_head = restored
        .iter()
        .find(|node| node.head.is_some_and(|stored| stored.head == *head));
    let comparison = ClientComparison {
        clients,
        ancestry: &ancestry_with_log(clients, head, with_head),
        head,
    };
    let members = members_of(restored);

    for concern in comparison.concerns() {
        let client = concern.client;
        let finding = match concern.kind {
            ConcernKind::Discards { .. } => {
                let id = FindingId::RestoreLosesEntries;
                let hint = format!("{}, or add --allow {}", concern.hint(), id.code());
                concern.to_finding(id, Severity::Error).hint(hint)
            }
            ConcernKind::Behind { .. } => {
                // The user has asked whether the cluster can start sequencing, and it cannot.
                if client.is_requested && comparison.prevents_start(client, &members) {
                    prepared.client_mismatch.get_or_insert(concern.message());
                }
                concern.to_finding(FindingId::ExecutionClientMismatch, Severity::Warning)
            }
            _ => concern.to_finding(FindingId::ClientNotChecked, Severity::Warning),
        };
        prepared.plan.findings.push(finding);
    }
}
