//! Compares the execution clients and op-nodes with the head of a plan.

use crate::payload::{Ancestry, Head, Relation};
use crate::raft::Configuration;
use crate::recover::choices::head_choice::SeenBlocks;
use crate::recover::clients::{ClientFit, ClientKind, ObservedClient};
use crate::report::{Finding, FindingId, Severity};

/// The clients, and the head that they are compared with.
pub(crate) struct ClientComparison<'a> {
    clients: &'a [ObservedClient],
    ancestry: &'a Ancestry,
    head: &'a Head,
}

impl<'a> ClientComparison<'a> {
    pub(crate) fn new(seen: &'a SeenBlocks<'_>, head: &'a Head) -> ClientComparison<'a> {
        ClientComparison {
            clients: seen.clients,
            ancestry: &seen.ancestry,
            head,
        }
    }

    pub(crate) fn fit(&self, client: &ObservedClient) -> ClientFit {
        client.fit(self.ancestry, self.head)
    }

    /// Returns whether a client is too far behind the head to start sequencing.
    pub(super) fn is_any_behind(&self) -> bool {
        let mut clients = self.clients.iter();
        clients.any(|client| self.fit(client) == ClientFit::Behind)
    }

    /// Returns the number of the highest block above the head to which a client has advanced.
    pub(crate) fn highest_advance_past_head(&self) -> Option<u64> {
        self.clients
            .iter()
            .filter(|client| client.has_advanced_past(self.head))
            .filter_map(|client| Some(client.advanced_to?.number))
            .max()
    }

    /// Refuses a plan while the chain is advancing, because its head is outdated (RECOVER-008).
    pub(super) fn check_chain_is_halted(&self) -> Option<Finding> {
        let mut clients = self.clients.iter();
        let client = clients.find(|client| client.has_advanced_past(self.head))?;
        let message = format!(
            "the chain is still producing blocks: {client} advanced from block {} to block {} while \
             the plan was made",
            client.latest.as_ref().ok()?.number,
            client.advanced_to?.number
        );
        let hint = "if the cluster has a leader, it needs no recovery. Otherwise, stop the active \
                    sequencer, or wait until the client has synced";
        Some(Finding::error(FindingId::RecoveryServerRunning, message).hint(hint))
    }

    /// Returns the voters that are known to be able to start sequencing on the head.
    pub(crate) fn ready_voters<'m>(&self, members: &'m Configuration) -> Vec<&'m str> {
        let mut ready = Vec::new();
        for voter in members.voters() {
            let fits: Vec<ClientFit> = self
                .clients
                .iter()
                .filter(|client| client.server.as_ref() == Some(&voter.id))
                .map(|client| self.fit(client))
                .filter(|fit| *fit != ClientFit::NotChecked)
                .collect();
            if !fits.is_empty() && fits.iter().all(|fit| *fit == ClientFit::Ready) {
                ready.push(voter.id.as_str());
            }
        }
        ready
    }

    /// Returns the findings of `recover plan` about the clients of named servers. The client of a
    /// bare URL has a stricter check of its own.
    pub(super) fn check_for_plan(&self, members: &Configuration) -> Vec<Finding> {
        let is_bare_client_ready = self
            .clients
            .iter()
            .any(|client| client.server.is_none() && self.fit(client) == ClientFit::Ready);
        // The bare client may be that of any voter, but not of one whose op-node cannot start. After a
        // reorg, op-reth still returns the block that its op-node has dropped.
        let may_be_ready = |id: &String| {
            let mut clients = self.clients.iter();
            !clients.any(|client| {
                client.server.as_ref() == Some(id) && self.fit(client) == ClientFit::Behind
            })
        };
        let can_start = !self.ready_voters(members).is_empty()
            || (is_bare_client_ready && members.voters().any(|voter| may_be_ready(&voter.id)));
        let mut findings = Vec::from_iter(self.check_chain_is_halted());
        for client in self.clients {
            let Some(id) = &client.server else { continue };
            findings.extend(check_not_sequencing(client));
            let Some(mut finding) = self.check(client) else {
                continue;
            };
            let is_voter = members.voters().any(|voter| voter.id == *id);
            if self.fit(client) == ClientFit::Behind && is_voter && !can_start {
                finding.severity = Severity::Error;
                finding = finding
                    .with_suffix(", and no other voter is known to be ready")
                    .hint(
                        "send the client the missing blocks with `replay`, or let it sync, and run \
                         this command again",
                    );
            }
            findings.push(finding);
        }
        findings
    }

    /// Reports a client that has blocks which the head discards (RECOVER-016), that is behind
    /// (RECOVER-007), or that was not checked (RECOVER-018).
    fn check(&self, client: &ObservedClient) -> Option<Finding> {
        let latest = match &client.latest {
            Ok(latest) => *latest,
            Err(reason) => {
                let message = format!("{client} was not checked: {reason}");
                let hint = match client.kind {
                    ClientKind::ExecutionClient => {
                        "if that client has later blocks than the plan, the recovery discards them"
                    }
                    ClientKind::OpNode => {
                        "make sure that this op-node is not sequencing. If it has later blocks \
                         than the plan, the recovery discards them"
                    }
                };
                let shared = client.shared_message("was not checked", Some(reason.clone()));
                let finding = Finding::warning(FindingId::RecoveryNotChecked, message);
                return Some(finding.hint(hint).shared_as(shared));
            }
        };
        match self.fit(client) {
            ClientFit::Ready | ClientFit::Advancing | ClientFit::NotChecked => None,
            ClientFit::Behind => {
                let remark = if self.ancestry.relation(latest, self.head) == Relation::Unknown {
                    " (its branch was not checked)"
                } else {
                    ""
                };
                let consequence = format!(
                    "so it cannot start sequencing on block {}",
                    self.head.number
                );
                let position = format!("at block {}", latest.number);
                let message = format!("{client} is {position}, {consequence}{remark}");
                let shared = client.shared_message(
                    &format!("is behind, {consequence}"),
                    Some(position + remark),
                );
                let hint = "if no other client has the missing blocks, run `replay` on the source \
                            server, which also reads the old Raft log in .replaced-<time>";
                Some(
                    Finding::warning(FindingId::RecoveryExecutionClientMismatch, message)
                        .hint(hint)
                        .shared_as(shared),
                )
            }
            ClientFit::Ahead | ClientFit::OtherBranch => {
                let discarded = self.ancestry.describe_discarded(latest, self.head.into());
                let planned = format!("The planned head is block {}", self.head.number);
                let message =
                    format!("the plan discards what {client} has: {discarded}. {planned}");
                let shared = client.shared_message(
                    &format!("has blocks that the plan discards. {planned}"),
                    Some(discarded),
                );
                let hint = "to keep these blocks, create the plan with a bare --execution-rpc URL \
                            for that server's execution client. To discard them, roll the client \
                            back to the planned block";
                let finding = Finding::error(FindingId::RecoveryDiscardsClientBlocks, message);
                Some(finding.hint(hint).shared_as(shared))
            }
        }
    }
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
    let mut ancestry = Ancestry::default();
    for client in clients {
        ancestry.insert_branch(client.blocks());
    }
    let comparison = ClientComparison {
        clients,
        ancestry: &ancestry,
        head,
    };

    let mut findings = Vec::new();
    for client in clients {
        // On the last host, the recovered cluster may already be producing blocks. op-conductor's
        // RPC shows no term or index, so the chain is the only evidence of the leader's state.
        if let (Some(leader), Ok(latest)) = (running_leader, &client.latest)
            && ancestry.relation(*latest, head) == Relation::Descendant
        {
            let condition = format!(
                "These blocks are kept only if the leader {leader} was started from this plan"
            );
            let message = format!(
                "{client} has continued from the planned head to block {}. {condition}",
                latest.number
            );
            let shared = client.shared_message(
                &format!("has continued from the planned head. {condition}"),
                Some(format!("at block {}", latest.number)),
            );
            findings
                .push(Finding::warning(FindingId::RecoveryNotChecked, message).shared_as(shared));
        } else {
            findings.extend(comparison.check(client));
        }
    }
    findings
}

/// Refuses a plan while an op-node is sequencing, because its head would be outdated (RECOVER-008).
fn check_not_sequencing(client: &ObservedClient) -> Option<Finding> {
    let (severity, id, predicate, hint) = match client.is_sequencing {
        Some(true) => (
            Severity::Error,
            FindingId::RecoveryServerRunning,
            "is the active sequencer, so the chain can still advance",
            "call admin_stopSequencer on that op-node",
        ),
        None if client.kind == ClientKind::OpNode && client.latest.is_ok() => (
            Severity::Warning,
            FindingId::RecoveryNotChecked,
            "did not answer admin_sequencerActive",
            "make sure that this op-node is not sequencing",
        ),
        Some(false) | None => return None,
    };
    let finding = Finding::with_severity(id, severity, format!("{client} {predicate}"));
    Some(
        finding
            .hint(hint)
            .shared_as(client.shared_message(predicate, None)),
    )
}
