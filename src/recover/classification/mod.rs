//! Classifies the inputs of a plan: the source server, the old members, and how far each input can be
//! trusted. The later stages of a plan read this result, and do not judge an input again.

pub(super) mod block_lead;
pub(super) mod chain_evidence;
pub(super) mod commitment;
pub(super) mod quorum_coverage;
pub(super) mod source_server;
mod staleness;
pub(super) mod survivors;
pub(super) mod trust;

use super::Error;
use super::inputs::input::Input;
use super::inputs::lineage::{Lineage, find_lineages};
use crate::raft::Configuration;
use block_lead::{find_block_beyond, lacks_parent_of};
use chain_evidence::{ChainEvidence, ClientTip};
use source_server::SourceServer;
use staleness::{Staleness, find_staleness};
use trust::{Exclusion, Trust, is_proven};

/// An input, and what the other inputs show about it.
#[derive(Debug)]
pub(super) struct ClassifiedInput<'a> {
    pub(super) input: &'a Input,
    pub(super) lineage: Lineage,
    pub(super) trust: Trust,
    /// Whether the chain has run on this state, or a recovery has just written it. That can be true
    /// of state that does not count toward the quorum.
    is_proven: bool,
    staleness: Option<Staleness>,
}

/// Whether the voters that count are a majority.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quorum {
    /// The proven voters are a majority, so the source server has every committed entry.
    Proven,
    /// The voters are a majority only with those whose logs show no committed block. An earlier
    /// cluster may have later blocks.
    Unproven,
    Missing,
}

/// The inputs of a plan, after they have been compared with each other.
#[derive(Debug)]
pub(super) struct Classification<'a> {
    pub(super) source: SourceServer<'a>,
    /// The members before the recovery, or `None` if the source server lacks its latest
    /// configuration.
    pub(super) members: Option<Configuration>,
    pub(super) inputs: Vec<ClassifiedInput<'a>>,
    /// What the clients show about the voters that the inputs alone let pass for a quorum.
    pub(super) chain_evidence: ChainEvidence,
}

impl<'a> Classification<'a> {
    /// Classifies `inputs`, and keeps their order. `client_tip` is the highest block of any client.
    ///
    /// # Errors
    /// Fails if no input has a log entry or a snapshot.
    pub(super) fn new(
        inputs: &'a [Input],
        client_tip: Option<ClientTip>,
    ) -> Result<Classification<'a>, Error> {
        let lineages = find_lineages(inputs);
        let present: Vec<&Input> = lineages
            .iter()
            .filter(|(_, lineage)| *lineage == Lineage::Present)
            .map(|(input, _)| *input)
            .collect();
        let classify = |source| Classification::with_source(source, &lineages, &present);
        let source = SourceServer::choose(&present, |candidate| classify(candidate).has_quorum())?;
        let mut classification = classify(source);
        classification.exclude_contradicted(inputs);
        classification.compare_with_chain(client_tip);
        Ok(classification)
    }

    fn with_source(
        source: SourceServer<'a>,
        lineages: &[(&'a Input, Lineage)],
        present: &[&Input],
    ) -> Classification<'a> {
        let inputs = lineages.iter().map(|&(input, lineage)| ClassifiedInput {
            input,
            lineage,
            trust: Trust::of(input, lineage, &source, present),
            is_proven: is_proven(input, present),
            staleness: find_staleness(input, present),
        });
        Classification {
            source,
            members: known_members(&source, present),
            inputs: inputs.collect(),
            chain_evidence: ChainEvidence::Absent,
        }
    }

    /// Excludes the servers that lack a committed block, if they would pass for a quorum. Fewer
    /// servers may merely have lagged.
    fn exclude_contradicted(&mut self, inputs: &[Input]) {
        // The plan that wrote unused state may have lowered the head on purpose.
        let Some(tip) = self
            .best_voter_of_quorum()
            .filter(|voter| voter.facts.has_been_used())
            .and_then(|voter| find_block_beyond(voter, inputs))
        else {
            return;
        };
        let exclusion = Exclusion::Contradicted {
            path: tip.path,
            number: tip.number,
        };
        self.exclude_without_parent_of(tip.number, &exclusion);
    }

    /// Records what the clients show, and excludes the servers of a proven quorum that a client
    /// contradicts.
    ///
    /// Unproven and unused state does not claim to have run the chain, so the clients may be ahead of
    /// it, as when a plan stores the first unsafe head.
    fn compare_with_chain(&mut self, client_tip: Option<ClientTip>) {
        let Some(best_voter) = self.best_voter_of_quorum() else {
            return;
        };
        self.chain_evidence = ChainEvidence::of(client_tip, best_voter);
        if let ChainEvidence::Ahead(tip) = self.chain_evidence.clone()
            && self.quorum() == Quorum::Proven
            && best_voter.facts.has_been_used()
        {
            self.exclude_without_parent_of(tip.number, &Exclusion::BehindChain(tip));
        }
    }

    /// Returns the most up-to-date log among the voters that count, if they are a quorum.
    fn best_voter_of_quorum(&self) -> Option<&'a Input> {
        if !self.has_quorum() {
            return None;
        }
        self.voter_ids()
            .flat_map(|id| self.inputs_of(id))
            .filter(|voter| voter.trust.exclusion().is_none())
            .map(|voter| voter.input)
            .max_by_key(|voter| (voter.facts.last, voter.facts.head_number()))
    }

    /// Excludes each input that still counts, and lacks the parent of the block `number`.
    fn exclude_without_parent_of(&mut self, number: u64, exclusion: &Exclusion) {
        for classified in &mut self.inputs {
            if classified.trust.exclusion().is_none() && lacks_parent_of(classified.input, number) {
                classified.trust = Trust::Excluded(exclusion.clone());
            }
        }
    }

    /// Returns the ids of the old voters. There are none if the members are unknown.
    pub(super) fn voter_ids(&self) -> impl Iterator<Item = &str> {
        self.members
            .iter()
            .flat_map(Configuration::voters)
            .map(|voter| voter.id.as_str())
    }

    /// Returns the inputs of the server `id`, such as its directory and its backup.
    pub(super) fn inputs_of(&self, id: &str) -> impl Iterator<Item = &ClassifiedInput<'a>> {
        self.inputs
            .iter()
            .filter(move |classified| classified.input.facts.id == id)
    }

    /// Returns why this very input does not count toward the quorum, or `None` if it does.
    pub(super) fn exclusion_of(&self, input: &Input) -> Option<&Exclusion> {
        let mut inputs = self.inputs.iter();
        inputs
            .find(|own| std::ptr::eq(own.input, input))?
            .trust
            .exclusion()
    }

    /// Returns the trust in the best input of the server `id`. If none of them counts, the reason is
    /// that of the last one.
    pub(super) fn trust_in(&self, id: &str) -> Trust {
        let mut best = Trust::Excluded(Exclusion::Missing);
        for ClassifiedInput { trust, .. } in self.inputs_of(id) {
            if *trust == Trust::Proven {
                return Trust::Proven;
            }
            if best != Trust::Unproven {
                best = trust.clone();
            }
        }
        best
    }

    /// Returns the number of votes that elect a leader, or 0 if no voter is known.
    pub(super) fn required_votes(&self) -> usize {
        match &self.members {
            Some(members) if members.voters().next().is_some() => members.quorum(),
            _ => 0,
        }
    }

    pub(super) fn quorum(&self) -> Quorum {
        let required = self.required_votes();
        let trusts: Vec<Trust> = self.voter_ids().map(|id| self.trust_in(id)).collect();
        let counted = trusts.iter().filter(|trust| trust.exclusion().is_none());
        let proven = trusts.iter().filter(|trust| **trust == Trust::Proven);
        if required == 0 || counted.count() < required {
            Quorum::Missing
        } else if proven.count() < required {
            Quorum::Unproven
        } else {
            Quorum::Proven
        }
    }

    /// Returns whether the voters that count are a majority, proven or not.
    pub(super) fn has_quorum(&self) -> bool {
        self.quorum() != Quorum::Missing
    }

    /// Returns the ids of the voters that count toward the quorum, but show no committed block.
    pub(super) fn unproven_voters(&self) -> Vec<&str> {
        self.voter_ids()
            .filter(|id| self.trust_in(id) == Trust::Unproven)
            .collect()
    }

    /// Returns the voters that a proven quorum depends on although their facts may come from a
    /// backup.
    pub(super) fn unconfirmed_voters(&self) -> Vec<&str> {
        let (confirmed, unconfirmed): (Vec<&str>, Vec<&str>) = self
            .voter_ids()
            .filter(|id| self.trust_in(id) == Trust::Proven)
            .partition(|id| {
                self.inputs_of(id)
                    .any(|own| own.trust == Trust::Proven && !own.input.is_origin_unknown)
            });
        if self.quorum() != Quorum::Proven || confirmed.len() >= self.required_votes() {
            return Vec::new();
        }
        unconfirmed
    }

    /// Returns whether any input has been started, comes from a recovery, or has lost the log that
    /// would show it.
    pub(super) fn may_be_used(&self) -> bool {
        let mut all_facts = self.inputs.iter().map(|own| &own.input.facts);
        all_facts.any(|facts| facts.is_from_used_cluster() || facts.may_have_lost_log())
    }

    /// Returns whether the inputs show every entry that any member has stored.
    pub(super) fn has_every_log(&self) -> bool {
        let Some(members) = &self.members else {
            return false;
        };
        let has_proven_quorum = self.quorum() == Quorum::Proven;
        members.servers.iter().all(|member| {
            self.inputs_of(&member.id).any(|own| match &own.trust {
                Trust::Proven => true,
                Trust::Unproven => has_proven_quorum,
                Trust::Excluded(exclusion) => exclusion.shows_whole_log(),
            })
        })
    }
}

/// Returns the members of the cluster, or `None` if `source` lacks its latest configuration.
///
/// Corruption can destroy that configuration and spare an earlier one, whose quorum proves nothing.
/// If the lost configuration was committed, every quorum of the earlier configuration includes a
/// server that has stored a later one, so the other inputs reveal the loss.
fn known_members(source: &SourceServer<'_>, present: &[&Input]) -> Option<Configuration> {
    let own = source.configuration()?;
    let is_outdated = !source.facts().is_intact()
        && present
            .iter()
            .filter(|input| input.facts.has_been_used())
            .filter_map(|input| input.facts.configuration.as_ref())
            .any(|other| other.index > own.index && other.configuration != own.configuration);
    if is_outdated {
        return None;
    }
    source.facts().members()
}
