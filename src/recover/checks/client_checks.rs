//! Decides how serious each concern about a client is for a recovery.

use crate::clients::{ClientComparison, Concern, ConcernKind, ObservedClient, ancestry_of};
use crate::payload::{Head, Relation};
use crate::raft::Configuration;
use crate::report::{Finding, FindingId, Severity, SharedMessage};

/// Returns the findings of `recover plan` about the clients. `members` are those of the plan.
pub(super) fn check_clients_for_plan(
    comparison: &ClientComparison<'_>,
    members: &Configuration,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for concern in comparison.concerns() {
        let client = concern.client;
        let mut finding = to_finding(&concern);
        match concern.kind {
            // A bare URL stands for the chain, so the head is what must change.
            ConcernKind::Behind { .. } | ConcernKind::Discards { .. }
                if client.server.is_none() =>
            {
                let id = FindingId::RecoveryExecutionClientMismatch;
                finding = concern.to_finding(id, Severity::Error).hint(
                    "stop sequencing, and use the execution client's latest block as the head, by \
                     leaving out --head, --block and --unsafe-head",
                );
            }
            ConcernKind::Behind { .. } if comparison.prevents_start(client, members) => {
                finding.severity = Severity::Error;
                finding = finding.with_suffix(", and no other voter is known to be ready");
            }
            _ => {}
        }
        findings.push(finding);
    }
    findings
}

/// Returns the findings of `recover apply` about the clients. `running_leader` is the leader that
/// the cluster already has, if any.
pub(crate) fn check_clients_for_apply(
    clients: &[ObservedClient],
    head: &Head,
    running_leader: Option<&str>,
) -> Vec<Finding> {
    if clients.is_empty() {
        let message = "no execution client was found, so none was compared with the plan";
        return vec![Finding::note(FindingId::RecoveryNotChecked, message)];
    }
    let ancestry = &ancestry_of(clients);
    let comparison = ClientComparison {
        clients,
        ancestry,
        head,
    };

    let mut findings = Vec::new();
    for concern in comparison.concerns() {
        findings.push(
            match (&concern.kind, running_leader, &concern.client.latest) {
                // On the last host, the recovered cluster may already be producing blocks.
                // op-conductor's RPC shows no term or index, so the chain is the only evidence of the
                // leader's state.
                (ConcernKind::Discards { .. }, Some(leader), Ok(latest))
                    if ancestry.relation(*latest, head) == Relation::Descendant =>
                {
                    continued_chain_finding(concern.client, latest.number, leader)
                }
                // Only the blocks of a client refuse a plan that has been accepted.
                (ConcernKind::Sequencing, ..) => {
                    concern.to_finding(FindingId::RecoveryServerRunning, Severity::Warning)
                }
                _ => to_finding(&concern),
            },
        );
    }
    findings
}

fn to_finding(concern: &Concern<'_>) -> Finding {
    let (id, severity) = match concern.kind {
        ConcernKind::NotChecked(_)
        | ConcernKind::StoppedAnswering(_)
        | ConcernKind::MaybeSequencing => (FindingId::RecoveryNotChecked, Severity::Warning),
        ConcernKind::Sequencing | ConcernKind::Advancing { .. } => {
            (FindingId::RecoveryServerRunning, Severity::Error)
        }
        ConcernKind::Discards { .. } => (FindingId::RecoveryDiscardsClientBlocks, Severity::Error),
        ConcernKind::Behind { .. } => (
            FindingId::RecoveryExecutionClientMismatch,
            Severity::Warning,
        ),
    };
    concern.to_finding(id, severity)
}

/// Returns the warning about a `client` that has continued from the planned head to block `number`.
fn continued_chain_finding(client: &ObservedClient, number: u64, leader: &str) -> Finding {
    let condition =
        format!("These blocks are kept only if the leader {leader} was started from this plan");
    let message =
        format!("{client} has continued from the planned head to block {number}. {condition}");
    let shared = client.server.clone().map(|server| SharedMessage {
        server,
        statement: format!(
            "the {} has continued from the planned head. {condition}",
            client.kind
        ),
        detail: Some(format!("at block {number}")),
    });
    Finding::warning(FindingId::RecoveryNotChecked, message).shared_as(shared)
}
