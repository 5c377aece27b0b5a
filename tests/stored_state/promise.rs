//! The evidence in the inputs of `recover plan`, and the checks that a plan claims no more.

use std::collections::BTreeSet;

use op_conductor_init::raft::Configuration;

use super::chain::Block;
use super::disk::Disk;
use super::host::{Outcome, items, text};
use super::world::World;

/// The distance that puts the index of a plan beyond the reach of a log that the plan has not seen.
const INDEX_DISTANCE: u64 = 1 << 32;
/// The distance that also puts it above a plan from the current state of all members.
const LARGE_INDEX_DISTANCE: u64 = 2 * INDEX_DISTANCE;

/// The evidence that a server's state is current, from weakest to strongest.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Evidence {
    /// The state is a copy or a replacement, and the server may have acknowledged more.
    Stale,
    /// The state is intact, but its log does not show that it has ever run the chain.
    Unproven,
    /// The log has a block that a leader appended after the state was generated or copied.
    Proven,
}

impl Evidence {
    /// Returns the evidence of state that is not a copy, or has received a block since the copy.
    pub(super) fn of_own_state(disk: &Disk) -> Evidence {
        if disk.log.is_empty() {
            return Evidence::Stale;
        }
        if !disk.has_run() {
            // Unstarted recovered state, which has a snapshot, counts. Generated state does not.
            return match disk.snapshot {
                Some(_) => Evidence::Proven,
                None => Evidence::Stale,
            };
        }
        if disk.has_appended_block() {
            Evidence::Proven
        } else {
            Evidence::Unproven
        }
    }
}

/// The truth about the inputs of one plan.
#[derive(Default)]
pub(super) struct PlanInputs {
    /// The state of each input before any corruption. A backup is one input for each of its servers.
    states: Vec<(Disk, Evidence)>,
    /// The readable blocks of all inputs.
    blocks: BTreeSet<Block>,
    /// The highest index of any intact input.
    highest_index: u64,
}

impl PlanInputs {
    pub(super) fn add(&mut self, disk: &Disk, evidence: Evidence) {
        self.add_corrupt(disk, evidence, &disk.blocks());
        self.highest_index = self.highest_index.max(disk.last_index());
    }

    /// Adds state of which only the blocks `readable` are left. It keeps its `evidence`, because a
    /// fault may hit nothing that Raft reads.
    pub(super) fn add_corrupt(
        &mut self,
        disk: &Disk,
        evidence: Evidence,
        readable: &BTreeSet<Block>,
    ) {
        self.states.push((disk.clone(), evidence));
        self.blocks.extend(readable);
    }

    pub(super) fn add_backup(&mut self, disks: &[Disk]) {
        for disk in disks {
            self.add(disk, Evidence::Stale);
        }
    }

    /// Returns whether the voters with at least `evidence` are a quorum of `members`.
    pub(super) fn is_quorum(&self, members: &Configuration, evidence: Evidence) -> bool {
        let votes = members
            .voters()
            .filter(|voter| self.has(&voter.id, evidence));
        2 * votes.count() > members.voters().count()
    }

    /// Returns whether the voters with at least `evidence` are a quorum of each configuration.
    pub(super) fn is_quorum_of_all(
        &self,
        configurations: &[Configuration],
        evidence: Evidence,
    ) -> bool {
        let mut all = configurations.iter();
        all.all(|members| self.is_quorum(members, evidence))
    }

    /// Returns whether any input has entries from a leader.
    pub(super) fn has_used_state(&self) -> bool {
        let mut disks = self.disks_with(Evidence::Stale);
        disks.any(|disk| !disk.log.is_empty() && disk.has_run())
    }

    /// Returns the latest configuration of each input.
    pub(super) fn configurations(&self) -> Vec<Configuration> {
        let latest = self.states.iter().filter_map(|(disk, _)| disk.members());
        latest.map(|(_, members)| members).collect()
    }

    /// Returns whether the server `id` has an input with at least `evidence`.
    fn has(&self, id: &str, evidence: Evidence) -> bool {
        self.disks_with(evidence).any(|disk| disk.id == id)
    }

    fn disks_with(&self, evidence: Evidence) -> impl Iterator<Item = &Disk> {
        let states = self.states.iter();
        states.filter_map(move |(disk, own)| (*own >= evidence).then_some(disk))
    }

    /// Returns whether an input is more than one block ahead of all state that could count. op-node
    /// builds a block only on a committed one, so that state lacks a committed block.
    fn is_contradicted(&self) -> bool {
        let highest = self.blocks.last();
        highest.is_some_and(|highest| self.is_far_behind(*highest))
    }

    /// Returns whether `block` is more than one block ahead of all state that could count.
    pub(super) fn is_far_behind(&self, block: Block) -> bool {
        let counted = self.disks_with(Evidence::Unproven);
        let best = counted.filter_map(Disk::head).max();
        best.is_some_and(|best| block.number > best.number + 1)
    }

    /// Returns whether the voters with at least `evidence` are a quorum of any input's members, and
    /// nothing contradicts them.
    fn may_be_quorum(&self, evidence: Evidence) -> bool {
        let configurations = self.configurations();
        let mut candidates = configurations.iter();
        !self.is_contradicted() && candidates.any(|members| self.is_quorum(members, evidence))
    }
}

impl World {
    /// Checks that a plan, accepted or refused, claims no more than its `inputs` prove.
    pub(super) fn check_evidence(&mut self, outcome: &Outcome, inputs: &PlanInputs) {
        let plan = &outcome.json["plan"];
        let mut counted = items(&plan["coverage"]["counted"]).iter();
        self.check(
            "recover: stale state does not count toward the quorum",
            counted.all(|id| inputs.has(text(id), Evidence::Unproven)),
        );
        self.check(
            "recover: every plan is beyond the reach of a log that it has not seen",
            plan["index"].as_u64() > Some(inputs.highest_index + INDEX_DISTANCE),
        );
        if inputs.is_contradicted() {
            self.count("situation: an input contradicts the others".to_owned(), 1);
        }
        if !inputs.may_be_quorum(Evidence::Unproven) {
            let rule = "recover: a plan without a quorum needs RECOVER-001";
            self.check(rule, outcome.risks().contains("RECOVER-001"));
        }
        if inputs.may_be_quorum(Evidence::Proven) {
            return;
        }

        let rule = "recover: only a proven quorum gets the promise";
        self.check(rule, !outcome.trusts_inputs());
        let rule = "recover: only a proven quorum gets the small index";
        let large_index = inputs.highest_index + LARGE_INDEX_DISTANCE;
        self.check(rule, plan["index"].as_u64() >= Some(large_index));
    }

    /// Checks a plan for which the operator has passed execution clients that are all down.
    pub(super) fn check_clients_down(&mut self, outcome: &Outcome) {
        let rule = "recover: clients that are all down need RECOVER-020";
        self.check(rule, outcome.risks().contains("RECOVER-020"));
    }

    /// Checks that a plan promises nothing unless the `highest` block of the clients that answer
    /// confirms its `inputs`.
    pub(super) fn check_witness(
        &mut self,
        outcome: &Outcome,
        inputs: &PlanInputs,
        highest: Option<Block>,
    ) {
        let is_confirmed = highest.is_some_and(|block| !inputs.is_far_behind(block));
        let rule = "recover: the promise needs a client that is not ahead";
        self.check(rule, is_confirmed || !outcome.has_promise());

        let counted = items(&outcome.json["plan"]["coverage"]["counted"]);
        let quorum_head = inputs
            .disks_with(Evidence::Unproven)
            .filter(|disk| counted.iter().any(|id| disk.id == text(id)))
            .max_by_key(|disk| disk.position())
            .and_then(Disk::head);
        let is_lagging = highest
            .zip(quorum_head)
            .is_some_and(|(block, head)| block.number + 1 < head.number);
        let rule = "recover: the promise needs a client that has the parent of the quorum's head";
        self.check(rule, !is_lagging || !outcome.has_promise());
    }

    /// Checks that a plan for `members`, which keep their addresses, names the risk of a second
    /// cluster if the servers whose state was not found could elect a leader.
    pub(super) fn check_lost_quorum(
        &mut self,
        outcome: &Outcome,
        inputs: &PlanInputs,
        members: &Configuration,
    ) {
        let lost = members
            .voters()
            .filter(|voter| !inputs.has(&voter.id, Evidence::Unproven));
        let is_quorum_lost = 2 * lost.count() > members.voters().count();
        if inputs.is_contradicted() || is_quorum_lost && !inputs.may_be_quorum(Evidence::Unproven) {
            let rule = "recover: a quorum that may return needs RECOVER-002";
            self.check(rule, outcome.risks().contains("RECOVER-002"));
        }
    }
}
