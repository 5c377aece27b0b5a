//! Decides whether a recovery plan may be used, and what to do if it is refused. Each safety check
//! reports a finding, and each error can be overridden by its id.
//!
//! [`DraftPlan::run_safety_checks`] lists the checks. The final ones have their own files:
//! `lost_blocks` compares the head with the inputs, and `client_checks` with the clients.

use std::collections::BTreeSet;

use super::client_checks::check_clients_for_plan;
use super::lost_blocks::check_blocks_kept;
use super::split_brain::check_split_brain;
use crate::clients::{ClientComparison, ClientFit, ObservedClient};
use crate::cluster::{ClusterSpec, unreachable_members};
use crate::other_leader::OtherLeader;
use crate::payload::{EnvelopeError, Head, Release, detect_layout};
use crate::raft::{Index, LogId, Server};
use crate::recover::choices::head_choice::{ChosenHead, SeenBlocks};
use crate::recover::classification::chain_evidence::{ChainEvidence, ClientTip};
use crate::recover::classification::quorum_coverage::{Coverage, describe_missing_proof};
use crate::recover::classification::source_server::SourceServer;
use crate::recover::classification::trust::Exclusion;
use crate::recover::classification::{Classification, ClassifiedInput, Quorum};
use crate::recover::inputs::input::Input;
use crate::report::{Finding, FindingId};
use crate::text::flag_with_value;

/// The ids of the safety checks that refuse a plan unless they are overridden.
pub(crate) const SAFETY_CHECKS: &[&str] = &[
    FindingId::RecoveryMayLoseEntries.code(),
    FindingId::RecoveryRisksSplitBrain.code(),
    FindingId::RecoveryChangesHead.code(),
    FindingId::RecoveryInputRolledBack.code(),
    FindingId::RecoverySourceCorrupt.code(),
    FindingId::RecoveryHeadUnreadableByRelease.code(),
    FindingId::RecoveryExecutionClientMismatch.code(),
    FindingId::RecoveryServerRunning.code(),
    FindingId::RecoveryForeignInput.code(),
    FindingId::RecoveryDiscardsClientBlocks.code(),
    FindingId::RecoveryNoClientAnswered.code(),
    FindingId::RecoveryMixesNetworks.code(),
];

/// The decisions of a plan, before they are checked.
pub(crate) struct DraftPlan<'a> {
    pub(crate) inputs: &'a [Input],
    /// The inputs that may belong to another cluster.
    pub(crate) foreign_inputs: Vec<&'a Input>,
    pub(crate) classification: Classification<'a>,
    pub(crate) coverage: Coverage,
    pub(crate) snapshot: LogId,
    pub(crate) spec: ClusterSpec,
    pub(crate) chosen_head: ChosenHead,
    pub(crate) seen: SeenBlocks<'a>,
}

impl DraftPlan<'_> {
    /// Returns the findings of all safety checks, before any is overridden.
    pub(crate) fn run_safety_checks(&self, release: Option<Release>) -> Vec<Finding> {
        let DraftPlan {
            inputs,
            classification,
            spec,
            ..
        } = self;
        let source = &classification.source;
        let head = &self.chosen_head.head;
        let mut findings = Vec::new();

        // The inputs must hold every committed entry, and the lost servers must not return.
        findings.extend(check_quorum(classification, head, self.seen.clients));
        findings.extend(check_split_brain(
            classification,
            inputs,
            spec.configuration(),
        ));
        findings.extend(check_any_client_answered(self.seen.clients));
        // A client that responds shows that the leader's host has survived.
        let clients = self.seen.compare_clients(head);
        let ready_voters = clients.ready_voters(spec.configuration());
        if !ready_voters.contains(&spec.leader().id.as_str()) {
            findings.extend(check_leader_has_state(inputs, spec));
        }

        // op-conductor must be able to sequence on the head.
        findings.extend(check_head_not_stale(&self.chosen_head, source));
        findings.extend(check_release_decodes_head(&self.chosen_head, release));

        // The members must reach each other, and every input must be trustworthy.
        findings.extend(check_members_reachable(spec));
        findings.extend(check_not_rolled_back(self));
        findings.extend(check_inputs_intact(source, inputs));
        findings.extend(check_servers_stopped(inputs));
        findings.extend(check_origins_known(classification));
        if let Some(error) = &self.chosen_head.hash_error {
            findings.push(corrupt_head_finding(source, error));
        }
        for input in &self.foreign_inputs {
            findings.push(foreign_input_finding(source, input));
        }
        findings.extend(check_inputs_are_members(classification, spec));
        findings.extend(inputs.iter().flat_map(|input| input.unchecked.clone()));

        // Whatever was decided above, no block that was seen is discarded silently.
        findings.extend(check_blocks_kept(&self.seen, head.into()));
        findings.extend(check_clients_for_plan(&clients, spec.configuration()));
        findings
    }
}

/// Refuses a plan whose usable inputs are not a quorum (RECOVER-001).
///
/// Every committed entry is on a majority of the voters, so only a majority is certain to include a
/// server that has all of them. A quorum whose logs show no committed block gets a warning
/// (RECOVER-018), because a failed first start and a long halt leave such state.
fn check_quorum(
    classification: &Classification<'_>,
    head: &Head,
    clients: &[ObservedClient],
) -> Option<Finding> {
    match classification.quorum() {
        Quorum::Proven => return None,
        Quorum::Unproven => return Some(unproven_quorum_finding(classification)),
        Quorum::Missing => {}
    }
    if let ChainEvidence::Ahead(tip) = &classification.chain_evidence {
        return Some(behind_chain_finding(tip));
    }
    let source = &classification.source;
    let uncounted: Vec<&str> = classification
        .voter_ids()
        .filter(|id| classification.trust_in(id).exclusion().is_some())
        .collect();
    let voters = if uncounted.is_empty() {
        "other servers".to_owned()
    } else {
        uncounted.join(", ")
    };
    let message = match &source.facts().head {
        Some(stored) => format!(
            "blocks after {} may have been committed by {voters}",
            stored.number.max(head.number)
        ),
        None => format!(
            "entries after index {} may have been committed by {voters}",
            source.index
        ),
    };
    let has_own_input = uncounted.iter().any(|id| {
        let mut own_inputs = classification.inputs_of(id);
        own_inputs.any(|own| !own.input.is_copy() && own.input.facts.is_from_used_cluster())
    });
    let search = if has_own_input {
        "keep the inputs, and add any newer state of these servers. If there is none"
    } else {
        "add their current state to this command. If that state is lost"
    };
    let hint = if !classification.may_be_used() {
        "none of this state has been used. To create a new cluster, run `generate` instead"
            .to_owned()
    } else if source.facts().has_unknown_head() {
        "confirm that no node has a later block than the planned head, and allow this check"
            .to_owned()
    } else if clients.iter().any(|client| client.latest.is_ok()) {
        format!("{search}, confirm that no other node has a later block, and allow this check")
    } else {
        format!(
            "{search}, keep the blocks of the execution clients with --execution-rpc ID=URL,..."
        )
    };
    Some(Finding::error(FindingId::RecoveryMayLoseEntries, message).hint(hint))
}

/// Refuses a quorum that a client contradicts (RECOVER-001). Only the operator knows the cause.
fn behind_chain_finding(tip: &ClientTip) -> Finding {
    let message = format!(
        "{} has block {}, which is more than one block ahead of the quorum. Either the inputs are \
         copies of older state, or the chain has advanced without this Raft log, as after an \
         override, a handover or a long halt",
        tip.client, tip.number
    );
    let hint = "if the inputs are the servers' own disks, allow RECOVER-001 and RECOVER-002. If \
                they are copies, add the current state. If that is lost, confirm that no other \
                node has a later block, and allow this check";
    Finding::error(FindingId::RecoveryMayLoseEntries, message).hint(hint)
}

fn unproven_quorum_finding(classification: &Classification<'_>) -> Finding {
    let message = format!(
        "cannot check that these servers were the last to run the chain, because their logs show \
         {}",
        describe_missing_proof(classification)
    );
    let hint = "add the state or the backups of any earlier cluster, and compare the plan with the \
                execution clients (--execution-rpc ID=URL,...)";
    Finding::warning(FindingId::RecoveryNotChecked, message).hint(hint)
}

/// Refuses a plan if clients were given and none has answered (RECOVER-020).
///
/// Only the clients can show that the inputs are current, or supply the blocks that they lack.
fn check_any_client_answered(clients: &[ObservedClient]) -> Option<Finding> {
    let has_answer = clients
        .iter()
        .any(|client| client.is_requested && client.latest.is_ok());
    let expects_answer = clients.iter().any(|client| client.is_requested);
    if !expects_answer || has_answer {
        return None;
    }
    let message = "no client has answered, so the plan may lack blocks that they have";
    let hint = "correct the URLs or --rpc-header, or start the clients. Allow this check only if \
                all of them are lost, or if the inputs are the disks on which a quorum last ran \
                the chain";
    Some(Finding::error(FindingId::RecoveryNoClientAnswered, message).hint(hint))
}

/// Warns about inputs that are neither old members nor members of the plan
/// (RECOVER-019). The output lists no change for them, and they keep their state.
fn check_inputs_are_members(
    classification: &Classification<'_>,
    spec: &ClusterSpec,
) -> Option<Finding> {
    let old_members = classification.members.clone().unwrap_or_default();
    let left_out: BTreeSet<&str> = classification
        .inputs
        .iter()
        .map(|classified| classified.input.facts.id.as_str())
        .filter(|id| old_members.server(id).is_none() && spec.configuration().server(id).is_none())
        .collect();
    if left_out.is_empty() {
        return None;
    }
    let message = format!(
        "the plan leaves out {}, which the source server {} does not list as members",
        Vec::from_iter(left_out).join(", "),
        classification.source.id()
    );
    let hint = "if those servers were removed, never start them again. To keep one, pass --add \
                ID=HOST:PORT";
    Some(Finding::warning(FindingId::RecoveryLeavesOutInput, message).hint(hint))
}

/// Warns if the initial leader has no input while another voter has one.
///
/// The initial leader's host may be lost, and no other server can win the first election.
fn check_leader_has_state(inputs: &[Input], spec: &ClusterSpec) -> Option<Finding> {
    let leader = &spec.leader().id;
    if has_input(inputs, leader) {
        return None;
    }
    let survivor = spec
        .configuration()
        .voters()
        .find(|voter| has_input(inputs, &voter.id))?;
    let message = format!(
        "no state was found for the initial leader {leader}. If that server cannot start, no \
         leader can be elected"
    );
    let hint = format!(
        "unless server {leader} is certain to start, pass {}",
        flag_with_value("--initial-leader", &survivor.id)
    );
    Some(Finding::warning(FindingId::PlannedLeaderHasNoState, message).hint(hint))
}

fn has_input(inputs: &[Input], id: &str) -> bool {
    inputs.iter().any(|input| input.facts.id == id)
}

/// Warns about members that keep an address at which the other members cannot reach them.
fn check_members_reachable(spec: &ClusterSpec) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (server, reason) in unreachable_members(spec.configuration()) {
        let message = format!("the address {:?} is unreachable: {reason}", server.address);
        let hint = format!(
            "pass {}=HOST:PORT with an address that all other members can reach",
            flag_with_value("--set", &server.id)
        );
        findings.push(
            Finding::warning(FindingId::MemberUnreachable, message)
                .in_node(&server.id)
                .hint(hint),
        );
    }
    findings
}

/// Warns if the quorum depends on facts that may have been collected from a backup (RECOVER-015).
///
/// A backup does not count toward the quorum, because the server may have acknowledged entries
/// since.
fn check_origins_known(classification: &Classification<'_>) -> Vec<Finding> {
    let message = "this server's `recover collect` file was written by a release that did not \
                   record whether the state came from a backup";
    let hint = "run `recover collect` again with this release, on the server's own directory";
    let finding = Finding::warning(FindingId::RecoveryFactsOriginUnknown, message).hint(hint);
    classification
        .unconfirmed_voters()
        .into_iter()
        .map(|id| finding.clone().in_node(id))
        .collect()
}

/// Refuses a head that only a log of an earlier term has, because a later leader may have replaced
/// that block (RECOVER-003).
fn check_head_not_stale(chosen: &ChosenHead, source: &SourceServer<'_>) -> Option<Finding> {
    if !chosen.is_from_stale_term {
        return None;
    }
    let message = format!(
        "the planned block {} is {}, whose log ends before term {} of the source server {}. The \
         block may have been committed, or a later leader may have replaced it",
        chosen.head.number,
        chosen.description,
        source.term,
        source.id()
    );
    let hint = "allow this check if no execution client has another block at that height. To use \
                the source server's head instead, also pass --head highest";
    Some(Finding::error(FindingId::RecoveryChangesHead, message).hint(hint))
}

/// Refuses an input that may belong to another cluster than the source server (RECOVER-012).
fn foreign_input_finding(source: &SourceServer<'_>, input: &Input) -> Finding {
    let message = format!(
        "this server may belong to another cluster, because no member of {} has its id and address",
        source.id()
    );
    let hint = "leave out the inputs of other clusters, and move such a directory aside if it is \
                in the place of a member. Allow this check only if the members have changed and \
                the source server has the new ones";
    Finding::error(FindingId::RecoveryForeignInput, message)
        .hint(hint)
        .in_node(&input.facts.id)
}

/// Refuses inputs that may have lost entries or votes which their servers had acknowledged
/// (RECOVER-004).
///
/// The check is skipped for a cluster that has never been used, because nothing was acknowledged.
fn check_not_rolled_back(draft: &DraftPlan<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    if !draft.classification.may_be_used() {
        return findings;
    }
    for ClassifiedInput { input, trust, .. } in &draft.classification.inputs {
        let Some(exclusion) = trust.exclusion().filter(|reason| reason.is_rollback()) else {
            continue;
        };
        let has_unused_plan = matches!(exclusion, Exclusion::RecoveredButUnused { .. });
        if has_unused_plan && can_replace_unused_plan(draft, input) {
            continue;
        }
        let message =
            format!("this server may have lost entries that it acknowledged, because {exclusion}");
        // Without this input, `recover apply` would refuse to replace the server's state.
        let hint = if has_unused_plan {
            "keep this input, add the state of every other host, and repeat the earlier plan's \
             changes to the members. Allow this check only if no other host has started from that \
             plan"
        } else {
            "keep this input, and add the state of every other host and any `.replaced-<time>` \
             directory that has later blocks. If the plan then has the latest block, allow this \
             check"
        };
        let finding = Finding::error(FindingId::RecoveryInputRolledBack, message).hint(hint);
        findings.push(finding.in_node(&input.facts.id));
    }
    findings
}

/// Returns whether the draft loses nothing of the earlier plan that wrote the unused `recovered`
/// state. A plan that was applied on some hosts only leaves such state.
fn can_replace_unused_plan(draft: &DraftPlan<'_>, recovered: &Input) -> bool {
    let planned = recovered.facts.members().unwrap_or_default();
    let old_members = draft.classification.members.clone().unwrap_or_default();
    let keeps_member_changes = planned.has_same_members(&old_members)
        || planned.has_same_members(draft.spec.configuration());

    // New or moved voters may have elected a leader without any of the inputs.
    let unseen_voters = planned.voters().filter(|voter| {
        !draft
            .inputs
            .iter()
            .any(|input| is_own_state_of(input, voter))
    });
    let may_have_run = unseen_voters.count() >= planned.quorum();

    draft.classification.has_quorum() && keeps_member_changes && !may_have_run
}

/// Returns whether `input` is the state of `server`, and neither a copy nor a disk that the server
/// had at another address.
fn is_own_state_of(input: &Input, server: &Server) -> bool {
    if input.is_copy() || input.facts.id != server.id {
        return false;
    }
    let members = input.facts.members().unwrap_or_default();
    members
        .server(&server.id)
        .is_some_and(|stored| stored.address == server.address)
}

/// Refuses a corrupt source server, and warns about other corrupt inputs (RECOVER-005).
///
/// The unreadable part of the state may hold newer blocks.
fn check_inputs_intact(source: &SourceServer<'_>, inputs: &[Input]) -> Vec<Finding> {
    const ID: FindingId = FindingId::RecoverySourceCorrupt;
    let mut findings = Vec::new();
    for input in inputs {
        let Some(first) = input.facts.corruption.first() else {
            continue;
        };
        let cause = format!("{} ({})", first.message, first.id);
        let mut finding = if input.facts.has_only_unknown_head() {
            unknown_head_finding(source, input, cause)
        } else if source.is_same_input(input) {
            let message =
                format!("the source server is corrupt, and may have had newer blocks: {cause}");
            let hint = "add intact state of a quorum, or another backup. If there is none, compare \
                        the plan with every execution client, and allow this check";
            Finding::error(ID, message).hint(hint)
        } else {
            Finding::warning(
                ID,
                format!("the state is corrupt, and may have had newer entries: {cause}"),
            )
            .hint("no action is needed if the other inputs are a quorum")
        };
        if is_incomplete_salvage(input)
            && !inputs.iter().any(|other| {
                other.facts.id == input.facts.id
                    && !other.facts.is_intact()
                    && !is_incomplete_salvage(other)
            })
        {
            finding = finding.hint(
                "also pass the corrupt directory that this state was salvaged from, because it \
                 can have later blocks",
            );
        }
        findings.push(finding.in_node(&input.facts.id));
    }
    findings
}

/// Refuses a source server whose unsafe head is unknown, and warns about any other such `input`.
fn unknown_head_finding(source: &SourceServer<'_>, input: &Input, cause: String) -> Finding {
    const ID: FindingId = FindingId::RecoverySourceCorrupt;
    if source.is_same_input(input) {
        Finding::error(ID, cause).hint(
            "upgrade op-conductor-init. Otherwise compare the planned head with every execution \
             client, and allow this check",
        )
    } else {
        Finding::warning(ID, cause).hint("no action is needed if the other inputs are a quorum")
    }
}

/// Returns whether `salvage` wrote the input, and may have left entries out.
fn is_incomplete_salvage(input: &Input) -> bool {
    input.facts.has_corruption(FindingId::SalvagedState)
}

/// Refuses a stored head whose content does not match its block hash (RECOVER-005).
fn corrupt_head_finding(source: &SourceServer<'_>, error: &EnvelopeError) -> Finding {
    Finding::error(
        FindingId::RecoverySourceCorrupt,
        format!("the stored unsafe head is corrupt, or newer than this tool: {error}"),
    )
    .hint(
        "if `verify` reports PAY-012, upgrade op-conductor-init. Otherwise pass --execution-rpc \
         URL to continue from an execution client's latest block",
    )
    .in_node(source.id())
}

/// Refuses a head that op-conductor cannot decode, because it would exit at startup (RECOVER-006).
fn check_release_decodes_head(chosen: &ChosenHead, release: Option<Release>) -> Option<Finding> {
    let layout = detect_layout(&chosen.bytes).ok()?;
    let message = match release {
        Some(release) if !release.can_decode(layout) => {
            format!(
                "op-conductor {} cannot decode a {layout} payload, and would exit at startup",
                release.qualified_name()
            )
        }
        None if !Release::all().iter().any(|known| known.can_decode(layout)) => {
            format!("no known op-conductor release can decode a {layout} payload")
        }
        _ => return None,
    };
    let hint = format!(
        "use a release that supports {layout}: {}",
        Release::describe_decoders(layout)
    );
    Some(Finding::error(FindingId::RecoveryHeadUnreadableByRelease, message).hint(hint))
}

/// Refuses inputs whose servers are running (RECOVER-008).
///
/// A running server can acknowledge entries after its state was read, and the plan would lack them.
fn check_servers_stopped(inputs: &[Input]) -> Vec<Finding> {
    let finding = Finding::error(
        FindingId::RecoveryServerRunning,
        "the server is running, so its state can still change",
    )
    .hint("stop every op-conductor, and keep it stopped until the plan is applied");
    inputs
        .iter()
        .filter(|input| input.facts.running)
        .map(|input| finding.clone().in_node(&input.facts.id))
        .collect()
}

/// The next step after a refused plan.
#[derive(Debug)]
pub(crate) enum PlanRemedy {
    /// Repair the server from the leader that its cluster still has.
    RepairFromLeader,
    /// Plan from the inputs of one network. The other refusals may only follow from the mix-up.
    ChooseNetwork,
    /// Find out who is producing blocks, because the cluster may need no recovery.
    CheckRunningChain,
    /// Replay the blocks from this log index to the execution clients.
    ReplayBlocks { from: Index },
    /// Bring the clients that are behind to the planned head. No override is suggested, because the
    /// recovered cluster could not start sequencing.
    CatchUpClients,
    /// Stop every op-conductor and sequencer. No override is suggested.
    StopServers,
    /// Fix the errors, or accept the risks by overriding these safety checks.
    FixOrAllow { checks: Vec<&'static str> },
}

/// Chooses the next step if the plan is refused. It never suggests discarding blocks that the
/// execution clients can replay from the log index `replay_from`.
pub(crate) fn choose_plan_remedy(
    refused_by: &[&'static str],
    other_leader: Option<&OtherLeader>,
    replay_from: Option<Index>,
    clients: &ClientComparison<'_>,
) -> Option<PlanRemedy> {
    if refused_by.is_empty() {
        return None;
    }
    if other_leader.is_some() {
        return Some(PlanRemedy::RepairFromLeader);
    }
    if refused_by.contains(&FindingId::RecoveryMixesNetworks.code()) {
        return Some(PlanRemedy::ChooseNetwork);
    }
    if refused_by.contains(&FindingId::RecoveryServerRunning.code())
        && clients.highest_advance().is_some()
    {
        return Some(PlanRemedy::CheckRunningChain);
    }
    if let Some(from) = replay_from
        && refused_by.contains(&FindingId::RecoveryChangesHead.code())
    {
        return Some(PlanRemedy::ReplayBlocks { from });
    }
    let mut fits = clients.clients.iter().map(|client| clients.fit(client));
    if refused_by.contains(&FindingId::RecoveryExecutionClientMismatch.code())
        && fits.any(|fit| fit == ClientFit::Behind)
    {
        return Some(PlanRemedy::CatchUpClients);
    }
    let checks = suggested_overrides(refused_by);
    if checks.is_empty() {
        Some(PlanRemedy::StopServers)
    } else {
        Some(PlanRemedy::FixOrAllow { checks })
    }
}

/// Returns the ids that output may suggest overriding. The check for a running server is never
/// among them.
fn suggested_overrides(refused_by: &[&'static str]) -> Vec<&'static str> {
    refused_by
        .iter()
        .copied()
        .filter(|id| *id != FindingId::RecoveryServerRunning.code())
        .collect()
}
