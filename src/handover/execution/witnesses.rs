//! Asks the witnesses which blocks of the new sequencer the network has received.

use std::panic::resume_unwind;
use std::thread;
use std::time::{Duration, Instant};

use super::Handover;
use super::chain_checks::Branch;
use crate::handover::nodes::{Block, OpNode};
use crate::handover::witness::{ACTIVE_SEQUENCER_REASON, Identity, Parties, Witness};
use crate::handover::{Cause, POLL_INTERVAL, Step};
use crate::payload::Relation;

/// The unsafe head of a witness that has the old op-node's last block.
#[derive(Debug, Clone)]
pub(super) struct WitnessHead {
    url: String,
    pub(super) block: Block,
    /// Whether the witness is known not to be the old op-node.
    is_distinct: bool,
}

impl WitnessHead {
    /// Adds to `cause` that the old op-node must not continue without this block.
    pub(super) fn wrap_cause(&self, old: &OpNode, cause: Cause) -> Cause {
        Cause::Witnessed {
            url: self.url.clone(),
            block: self.block,
            from: old.to_string(),
            cause: cause.into(),
        }
    }
}

/// The unsafe heads of the witnesses at one time, relative to the old op-node's last block.
#[derive(Debug)]
pub(super) struct WitnessHeads {
    last_old_block: Block,
    heads: Vec<WitnessHead>,
}

impl WitnessHeads {
    /// Returns the highest head that is after the old op-node's last block, if any.
    pub(super) fn highest_new_head(&self) -> Option<&WitnessHead> {
        self.heads
            .iter()
            .filter(|head| head.block.number > self.last_old_block.number)
            .max_by_key(|head| head.block.number)
    }

    /// Returns the block that the old sequencer must continue, so that no witness loses a block.
    pub(super) fn highest_block(&self) -> Block {
        let highest = self.highest_new_head();
        highest.map_or(self.last_old_block, |head| head.block)
    }

    /// Returns whether a third op-node has reported its head.
    pub(super) fn has_third_node(&self) -> bool {
        self.heads.iter().any(|head| head.is_distinct)
    }

    /// Returns whether a third op-node has received `block`, and no block after it.
    pub(super) fn has_third_node_at(&self, block: Block) -> bool {
        self.heads
            .iter()
            .any(|head| head.is_distinct && head.block == block)
    }
}

/// The reason why the response of a witness proves nothing.
enum NoEvidence {
    /// The op-node is no witness, and must not be asked again.
    Excluded(String),
    Inconclusive(String),
}

impl Handover<'_> {
    /// Reports each witness that cannot be used, or only in part.
    pub(super) fn report_witness_limits(&self) {
        for Witness { node, identity } in &self.initial.witnesses {
            match identity {
                Identity::Distinct { .. } => {}
                Identity::Unconfirmed { .. } => self.report(
                    node,
                    Step::NOT_CHECKED,
                    "whether this witness is the op-node in --from or --to, because opp2p_self \
                     fails",
                ),
                Identity::Unreachable(error) => self.report(
                    node,
                    Step::WARNING,
                    format!("this witness proves nothing while its queries fail ({error})"),
                ),
                Identity::Excluded(reason) => self.report_exclusion(node, reason),
            }
        }
    }

    /// Warns if no witness could permit a rollback that abandons blocks.
    pub(super) fn report_missing_witness(&self) {
        let mut witnesses = self.initial.witnesses.iter();
        if !witnesses.any(|witness| matches!(witness.identity, Identity::Distinct { .. })) {
            self.report(
                &self.nodes.from,
                Step::WARNING,
                "there is no usable --witness, so this sequencer is restarted only if it has every \
                 block of the new one. If the new op-node crashes or its blocks reach no other \
                 node, the chain halts until you act",
            );
        }
    }

    /// Queries the witnesses, and reports each one that proves nothing. Such a witness is asked again
    /// until `retry_for` has passed.
    pub(super) fn query_witnesses(
        &self,
        last_old_block: Block,
        retry_for: Duration,
    ) -> WitnessHeads {
        let witnesses = self.remaining_witnesses.take();
        if !witnesses.is_empty() {
            self.watcher
                .progress("asking the witnesses for the blocks of the new sequencer");
        }
        let parties = Parties {
            is_old_active: false,
            ..self.initial.parties(self.nodes)
        };
        let deadline = Instant::now() + retry_for;
        // The chain may be halted meanwhile, so the timeouts of silent witnesses must not add up.
        let results: Vec<_> = thread::scope(|scope| {
            let queries: Vec<_> = witnesses
                .iter()
                .map(|witness| {
                    scope.spawn(|| query_head_until(witness, &parties, last_old_block, deadline))
                })
                .collect();
            queries
                .into_iter()
                .map(|query| query.join().unwrap_or_else(|panic| resume_unwind(panic)))
                .collect()
        });

        let mut heads = Vec::new();
        for (witness, result) in witnesses.into_iter().zip(results) {
            match result {
                Ok(head) => heads.push(head),
                Err(NoEvidence::Inconclusive(reason)) => self.report(
                    &witness.node,
                    Step::NOT_CHECKED,
                    format!("whether this witness receives the new blocks ({reason})"),
                ),
                // Another URL of the new op-node is recognized only while it sequences, so the
                // exclusion must last.
                Err(NoEvidence::Excluded(reason)) => {
                    self.report_exclusion(&witness.node, &reason);
                    continue;
                }
            }
            self.remaining_witnesses.borrow_mut().push(witness);
        }
        WitnessHeads {
            last_old_block,
            heads,
        }
    }

    fn report_exclusion(&self, node: &OpNode, reason: &str) {
        let warning = format!("this op-node is not used as a witness, because {reason}");
        self.report(node, Step::WARNING, warning);
    }
}

/// Repeats [`query_head`] while its result is inconclusive.
fn query_head_until(
    witness: &Witness,
    parties: &Parties<'_>,
    last_old_block: Block,
    deadline: Instant,
) -> Result<WitnessHead, NoEvidence> {
    loop {
        match query_head(witness, parties, last_old_block) {
            Err(NoEvidence::Inconclusive(_)) if Instant::now() < deadline => {
                thread::sleep(POLL_INTERVAL);
            }
            result => return result,
        }
    }
}

/// Returns the unsafe head of a witness, if that is `last_old_block` or continues it.
fn query_head(
    witness: &Witness,
    parties: &Parties<'_>,
    last_old_block: Block,
) -> Result<WitnessHead, NoEvidence> {
    let Witness { node, identity } = witness;
    let mut is_distinct = matches!(identity, Identity::Distinct { .. });
    if matches!(identity, Identity::Unreachable(_)) {
        match Identity::query(node, parties) {
            Identity::Distinct { .. } => is_distinct = true,
            Identity::Unconfirmed { .. } => {}
            Identity::Unreachable(error) => {
                return Err(NoEvidence::Inconclusive(error.to_string()));
            }
            Identity::Excluded(reason) => return Err(NoEvidence::Excluded(reason)),
        }
    }

    let mut branch = Branch::new(node);
    let head = branch
        .query_head()
        .map_err(|error| NoEvidence::Inconclusive(error.to_string()))?;
    // This reveals the new op-node under another URL if the peer ids are hidden.
    if matches!(node.client().is_sequencer_active(), Ok(true)) {
        return Err(NoEvidence::Excluded(ACTIVE_SEQUENCER_REASON.to_owned()));
    }
    if head.number < last_old_block.number {
        let reason = format!("it lags at block {}", head.number);
        return Err(NoEvidence::Inconclusive(reason));
    }
    // A later block of unknown ancestry counts, because a rollback may discard it.
    if branch.relation_of(last_old_block) == Relation::Diverged {
        let reason = "it is on another branch".to_owned();
        return Err(NoEvidence::Inconclusive(reason));
    }
    Ok(WitnessHead {
        url: node.to_string(),
        block: head.into(),
        is_distinct,
    })
}
