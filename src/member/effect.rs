//! Decides whether the chain has survived a call, and whether a transfer must be undone.

use super::situation::Situation;
use crate::rpc::MemberCall;
use crate::status::classify;
use crate::status::cluster_status::BlockProduction;
use crate::status::observation::ChainProgress;

/// The chain at the time of a call, which tells later blocks from earlier ones.
#[derive(Debug, Clone)]
pub(super) struct Baseline {
    /// The leader's head just before the call, if the leader was producing blocks.
    head_before: Option<u64>,
    /// The head of the first leader that was seen to sequence after the call. A sequencer starts on
    /// the last block in Raft, so all higher blocks are new.
    head_after: Option<u64>,
    /// The members that were not seen to miss blocks before the call. There are none after a halt,
    /// whose first blocks can be too old for gossip.
    pub witness_ids: Vec<String>,
}

impl Baseline {
    pub(super) fn new(situation: &Situation<'_>, head_before: Option<u64>) -> Baseline {
        let mut witness_ids = Vec::new();
        if head_before.is_some() {
            let witnesses = situation
                .view
                .servers()
                .filter(|server| server.member.is_some() && !situation.misses_blocks(server));
            witness_ids.extend(witnesses.map(|server| server.id.clone()));
        }
        Baseline {
            head_before,
            head_after: None,
            witness_ids,
        }
    }

    pub(super) fn was_producing(&self) -> bool {
        self.head_before.is_some()
    }

    /// Records an observation that was made after the call.
    pub(super) fn record(&mut self, situation: &Situation<'_>) {
        self.head_after = self.head_after.or(situation.produced_block());
    }

    /// Returns the number of a block that the leader has produced since the call, if there is one.
    pub(super) fn find_new_block(&self, situation: &Situation<'_>) -> Option<u64> {
        let op_node = situation.leader.op_node.status()?;
        let head = op_node.unsafe_head.number;
        if op_node.is_sequencing != Some(true) {
            return None;
        }
        if let Some(first) = self.head_after.filter(|first| head > *first) {
            return Some(first + 1);
        }
        // The former leader can seal one more block during the call, which raises the new leader's
        // head too. Only a block above that one counts as new.
        let last_old_block = self.head_before.map(|number| number.saturating_add(1));
        (op_node.has_advanced && Some(head) > last_old_block).then_some(head)
    }

    /// Returns the transfer back to `former_id`, if the leader has halted a running chain without
    /// producing a block, and the transfer is safe. The leader's time for that block must be over.
    pub(super) fn plan_return(
        &self,
        situation: &Situation<'_>,
        former_id: &str,
    ) -> Option<MemberCall> {
        if !self.was_producing() || self.find_new_block(situation).is_some() {
            return None;
        }
        // The observer measures a stall from its own first sample, and may not have confirmed this
        // one yet. The leader's time is over, so the chain counts as stalled if no op-node has a
        // new block.
        let mut observations = situation.view.observations.clone();
        let last_known_block = self.head_before.max(self.head_after);
        let highest = observations.highest_op_node();
        if highest.is_some_and(|op_node| Some(op_node.unsafe_head.number) <= last_known_block) {
            observations.chain.progress = ChainProgress::Stalled;
        }
        let status = classify(&observations);
        if status.production != BlockProduction::Halted {
            return None;
        }
        let halted = Situation::new(&observations, &status, situation.allowed).ok()?;
        halted.plan_transfer(halted.member(former_id).ok()?).ok()
    }
}
