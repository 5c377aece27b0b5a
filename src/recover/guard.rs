//! Guards against an unsafe recovery. Each is a finding that can be allowed, one by one.

use super::base::Base;
use super::coverage::{Coverage, Exclusion, exclusion};
use super::facts::History;
use super::head::Client;
use super::input::{Input, Origin};
use crate::cluster::{ClusterSpec, Unreachable, unreachable};
use crate::payload::{EnvelopeError, Head, Release};
use crate::raft::{Index, Server};
use crate::report::{Finding, FindingId, Severity};

/// Ids of the findings that refuse a plan, and can be allowed.
pub const GUARDS: [&str; 9] = [
    FindingId::RecoveryMayLoseEntries.code(),
    FindingId::RecoveryRisksSplitBrain.code(),
    FindingId::RecoveryChangesHead.code(),
    FindingId::RecoveryInputRolledBack.code(),
    FindingId::RecoverySourceCorrupt.code(),
    FindingId::RecoveryHeadUnreadableByRelease.code(),
    FindingId::RecoveryExecutionClientMismatch.code(),
    FindingId::RecoveryServerRunning.code(),
    FindingId::RecoveryForeignInput.code(),
];

/// Those of the ids that refuse a plan which an answer may propose to allow.
pub(crate) fn proposed(refused_by: &[&'static str]) -> Vec<&'static str> {
    refused_by.iter().copied().filter(|id| *id != FindingId::RecoveryServerRunning.code()).collect()
}

fn guard(id: FindingId, message: impl Into<String>, hint: impl Into<String>) -> Finding {
    Finding::error(id, message).hint(hint)
}

/// Committed entries may be lost.
pub(super) fn coverage(coverage: &Coverage, base: &Base<'_>) -> Option<Finding> {
    let never_ran = base.input.facts.history == History::Generated;
    let hint = if never_ran { "no server here has run: `generate` makes a cluster that never ran" } else { MISSING };
    (!coverage.covered).then(|| guard(FindingId::RecoveryMayLoseEntries, coverage.sentence.clone(), hint))
}

const MISSING: &str = "find the missing servers' directories, or `recover collect` there, and plan with them too; if they are gone, plan with --execution-rpc URL, so that the head is one that the execution clients have";

/// Servers that are not here know an address of the recovered cluster, and could still reach it.
pub(super) fn reachable(coverage: &Coverage, base: &Base<'_>, inputs: &[Input], spec: &ClusterSpec) -> Option<Finding> {
    if coverage.covered {
        return None;
    }
    let before = base.input.facts.members().unwrap_or_default();
    let is_lost = |id: &str| !inputs.iter().any(|input| input.facts.id == id && input.origin != Origin::Backup);
    let lost: Vec<&str> = before.servers.iter().map(|server| server.id.as_str()).filter(|id| is_lost(id)).collect();
    let kept = spec.configuration().servers.iter().map(|server| server.address.as_str());
    let kept: Vec<&str> = kept.filter(|address| before.servers.iter().any(|it| it.address == *address)).collect();
    if lost.is_empty() || kept.is_empty() {
        return None;
    }
    let (are, lost, kept) = (if kept.len() == 1 { "is" } else { "are" }, lost.join(", "), kept.join(", "));
    let message = format!(
        "{lost} may still run with old state, and {kept} {are} known to them: raft doesn't check who sends entries, so they can overwrite what the recovered cluster has acknowledged, or lead beside it"
    );
    let hint = "destroy the lost servers' state, or give every member a new address that they can't reach";
    Some(guard(FindingId::RecoveryRisksSplitBrain, message, hint))
}

/// The named leader has no state here, and others have: if its machine is lost too, nobody ever leads.
pub(super) fn absent_leader(inputs: &[Input], spec: &ClusterSpec) -> Option<Finding> {
    let leader = &spec.leader().id;
    let is_here = |id: &str| inputs.iter().any(|input| input.facts.id == id);
    let other = spec.configuration().voters().find(|voter| is_here(&voter.id))?;
    let message = format!(
        "{leader} must lead first, and its state is not here: if its machine is lost, nobody ever leads; the state of {} is here",
        other.id
    );
    let hint = format!("--initial-leader {}, unless {leader} is sure to start", other.id);
    (!is_here(leader)).then(|| Finding::warning(FindingId::PlannedLeaderHasNoState, message).hint(hint))
}

/// Members whose addresses were not changed, though the others can't reach them there.
pub(super) fn unreached(spec: &ClusterSpec) -> Vec<Finding> {
    let finding = |(server, why): (&Server, Unreachable<'_>)| {
        let message = format!("its address is {:?}: {why}", server.address);
        let hint = format!("--set {}=HOST:PORT gives it one at which all other members reach it", server.id);
        Finding::warning(FindingId::MemberUnreachable, message).in_node(&server.id).hint(hint)
    };
    unreachable(spec.configuration()).map(finding).collect()
}

/// Returns the index of the first block after `head`, if the source's log continues beyond it.
///
/// The execution clients can then replay those blocks, and the head need not be lowered.
pub(super) fn replay_start(base: &Base<'_>, head: &Head) -> Option<Index> {
    if base.input.facts.head.as_ref()?.number <= head.number {
        return None;
    }
    let (index, _) = base.input.block(|block| block.parent_hash == head.hash)?;
    Some(index)
}

/// Warns if the quorum depends on facts that may have been collected from a backup.
pub(super) fn unknown_origin(coverage: &Coverage, base: &Base<'_>, inputs: &[Input]) -> Vec<Finding> {
    let message = "the facts were collected by a release that did not record whether they came from a backup";
    let hint = "run `recover collect` again with this release, on the server's own directory";
    let finding = Finding::warning(FindingId::RecoveryFactsOriginUnknown, message).hint(hint);
    coverage.unconfirmed_voters(base, inputs).into_iter().map(|id| finding.clone().in_node(id)).collect()
}

/// The clients would have to be rolled back.
pub(super) fn lower_head(base: &Base<'_>, head: &Head, replay_from: Option<Index>) -> Option<Finding> {
    let (stored, number) = (base.input.facts.head.as_ref()?, head.number);
    let hint = "every execution client must be rolled back to this block or its parent first; to keep the base's head, plan without another one";
    if number >= stored.number {
        let is_other = number == stored.number && head.hash.to_string() != stored.hash;
        let message = || format!("block {number} would be {}, and the base has {}", head.hash, stored.hash);
        return is_other.then(|| Finding::warning(FindingId::RecoveryChangesHead, message()).hint(hint));
    }
    let back = format!("the head would go back from block {} to {number}", stored.number);
    Some(if let Some(next) = replay_from {
        let hint = format!(
            "the clients can get there: hand the next block to the execution clients, by `log {next} --payload` and admin_postUnsafePayload on each op-node, and so on; op-conductor posts the last one itself"
        );
        guard(
            FindingId::RecoveryChangesHead,
            format!("{back}, and the log has the blocks between, from entry {next} on"),
            hint,
        )
    } else if let Some((index, other)) = base.input.block(|block| block.number == number && block.hash != head.hash) {
        let message =
            format!("{back}, on another branch: entry {index} has {} as block {number}, not {}", other.hash, head.hash);
        let hint = "clients on that branch never get to raft's head. If it is the chain, as after a reorg or a new beginning, raft's blocks are void: allow this";
        guard(FindingId::RecoveryChangesHead, message, hint)
    } else {
        guard(FindingId::RecoveryChangesHead, back, hint)
    })
}

/// Another input has a higher block, and whether that was committed isn't known.
pub(super) fn higher_elsewhere(base: &Base<'_>, head: &Head, inputs: &[Input]) -> Option<Finding> {
    let number = |input: &&Input| input.facts.head.as_ref().map(|head| head.number);
    let others = inputs.iter().filter(|input| !std::ptr::eq(*input, base.input));
    let highest = others.max_by_key(number).filter(|input| number(input) > Some(head.number))?;
    let (own, id, other) = (head.number, &highest.facts.id, number(&highest)?);
    let message = format!("the head would be block {own}, and {id} has block {other}, which may have been committed");
    let hint =
        "compare with the execution clients: plan with --execution-rpc URL, so that the head is one that they have";
    Some(guard(FindingId::RecoveryChangesHead, message, hint))
}

/// The base and another input have no member in common.
pub(super) fn stranger(base: &Base<'_>, input: &Input) -> Finding {
    let message = format!(
        "it has no member in common with {}, the base (same id and address): it may be of another cluster",
        base.input.facts.id
    );
    let hint = "plan without what is of another cluster; allow this only if all addresses have changed, and the base has the new ones";
    guard(FindingId::RecoveryForeignInput, message, hint).in_node(&input.facts.id)
}

/// Servers that have forgotten what they had.
pub(super) fn forgetful(base: &Base<'_>, inputs: &[Input]) -> Vec<Finding> {
    let has_run = |input: &&Input| matches!(input.facts.history, History::Ran | History::Recovered);
    if !inputs.iter().any(|input| has_run(&input)) {
        return Vec::new();
    }
    let finding = |input: &Input| {
        let exclusion = exclusion(input, base, inputs).filter(Exclusion::is_rollback)?;
        let message = format!("{exclusion}: it doesn't count as a witness of what was committed");
        let hint = "plan without this server; or, if it has not run since its state was replaced, first undo that with `restore .replaced-<time>`";
        Some(guard(FindingId::RecoveryInputRolledBack, message, hint).in_node(&input.facts.id))
    };
    inputs.iter().filter_map(finding).collect()
}

/// Findings about damage of the base, and of others.
pub(super) fn damage(base: &Base<'_>, inputs: &[Input]) -> Vec<Finding> {
    let finding = |input: &Input| {
        let first = input.facts.damage.first()?;
        let (severity, what, hint) = match std::ptr::eq(input, base.input) {
            true => (
                Severity::Error,
                "the base is damaged, and may have had more, or another head",
                "plan without it, if the other servers here are a majority of the voters or there is another backup; or use the execution client's head",
            ),
            false => (
                Severity::Warning,
                "damaged: it may have had a higher index, term or entry than was read",
                "this does no harm if the other servers here are a majority of the voters without it",
            ),
        };
        let message = format!("{what}: {} ({})", first.message, first.id);
        Some(
            Finding::with_severity(FindingId::RecoverySourceCorrupt, severity, message)
                .in_node(&input.facts.id)
                .hint(hint),
        )
    };
    inputs.iter().filter_map(finding).collect()
}

/// A head whose content isn't the block that it claims to be.
pub(super) fn wrong_hash(base: &Base<'_>, error: &EnvelopeError) -> Finding {
    let hint = "use the head of an execution client";
    guard(FindingId::RecoverySourceCorrupt, format!("the base's head: {error}"), hint).in_node(&base.input.facts.id)
}

/// op-conductor would stop at its start.
pub(super) fn unreadable(head: &Head, release: Option<Release>) -> Option<Finding> {
    let form = head.version;
    let message = match release {
        Some(it) if !it.can_read(form) => {
            format!("op-conductor {} can't decode a block of form {form}, and stops at its start", it.name)
        }
        None if Release::first_that_reads(form).is_none() => format!("no known release decodes a block of form {form}"),
        _ => return None,
    };
    Some(guard(
        FindingId::RecoveryHeadUnreadableByRelease,
        message,
        format!("releases that read {form}: {}", Release::that_read(form)),
    ))
}

/// op-conductor would lead and never sequence.
pub(super) fn client(head: &Head, client: Client) -> Option<Finding> {
    let hint = "stop sequencing, and plan with the client's head: --execution-rpc alone";
    Some(guard(FindingId::RecoveryExecutionClientMismatch, never_sequences(head, &client.head, "the head")?, hint))
}

/// The reason why nobody would sequence on a head, which is `called` so, with a client at the block `latest`.
pub(crate) fn never_sequences(head: &Head, latest: &Head, called: &str) -> Option<String> {
    let Head { number, hash, parent_hash, .. } = head;
    let is_at = format!("the execution client is at block {} ({})", latest.number, latest.hash);
    (!head.sequences_on(latest)).then(|| {
        format!("{is_at}, which is neither {called}, block {number} ({hash}), nor its parent ({parent_hash}): op-conductor would lead and never sequence")
    })
}

/// Servers that are running.
pub(super) fn running(inputs: &[Input]) -> Vec<Finding> {
    let finding = |input: &Input| {
        let hint = "stop every op-conductor, and keep it stopped until its new directory is in place";
        guard(FindingId::RecoveryServerRunning, "it runs, and keeps changing after it was read", hint)
            .in_node(&input.facts.id)
    };
    inputs.iter().filter(|input| input.facts.running).map(finding).collect()
}
