//! Reports whether the inputs cover a quorum, in which case a recovery loses no committed entry.
//!
//! The inputs must include a majority of the voters in the source server's latest configuration,
//! whether or not that configuration is committed. None of these voters may have been wiped,
//! restored or generated again, and none may run after its state was read. `classification` decides
//! which voters count.
//!
//! These voters could then have elected the source server by themselves. The recovery is thus
//! equivalent to one Raft election, and leader completeness holds across all membership changes.
//! Half of the voters is not enough.
//!
//! The inputs may be plain copies, so the promise also needs evidence from the chain.

use serde::{Deserialize, Serialize};

use super::chain_evidence::ChainEvidence;
use super::{Classification, Quorum};
use crate::raft::Index;
use crate::recover::inputs::block_evidence::BlockEvidence;

/// The voters that have current state among the inputs, and whether they are a quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Coverage {
    /// Whether no committed entry can be lost. That needs [`Coverage::covered_by_inputs`], and that
    /// the highest client is within one block of the quorum's head.
    pub(crate) covered: bool,
    /// Whether the counted voters are a quorum on whose state the chain has run, and the planned head
    /// provably keeps their blocks. Releases up to 0.13.0 did not record this.
    #[serde(default)]
    pub(crate) covered_by_inputs: bool,
    /// The index of the source server's latest configuration, or 0 if the members are unknown.
    pub(crate) configuration: Index,
    /// The number of voters in that configuration.
    pub(crate) voter_count: usize,
    /// The number of votes that elect a leader.
    pub(crate) quorum: usize,
    /// The ids of the voters that count toward the quorum.
    pub(crate) counted: Vec<String>,
    /// The other voters, each with the reason why it does not count.
    pub(crate) uncounted: Vec<Uncounted>,
    /// A human-readable summary.
    #[serde(rename = "sentence")]
    pub(crate) summary: String,
}

/// A voter that does not count toward the quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Uncounted {
    /// The voter's id.
    pub(crate) id: String,
    /// A human-readable reason.
    pub(crate) reason: String,
}

impl Coverage {
    /// Lists the voters of the source server's latest configuration by whether they count.
    pub(in crate::recover) fn new(classification: &Classification<'_>) -> Coverage {
        let mut counted = Vec::new();
        let mut uncounted = Vec::new();
        for id in classification.voter_ids() {
            match classification.trust_in(id).exclusion() {
                None => counted.push(id.to_owned()),
                Some(exclusion) => uncounted.push(Uncounted {
                    id: id.to_owned(),
                    reason: exclusion.to_string(),
                }),
            }
        }
        let configuration = match classification.source.configuration() {
            Some(latest) if classification.members.is_some() => latest.index,
            _ => Index(0),
        };
        let is_proven = classification.quorum() == Quorum::Proven;
        let mut coverage = Coverage {
            covered: is_proven && classification.chain_evidence == ChainEvidence::Agrees,
            covered_by_inputs: is_proven,
            configuration,
            voter_count: counted.len() + uncounted.len(),
            quorum: classification.required_votes(),
            counted,
            uncounted,
            summary: String::new(),
        };
        coverage.summary = coverage.describe(classification);
        coverage
    }

    /// Withdraws the promise that nothing can be lost, because the planned head does not keep it.
    /// `advanced_to` is the number of a later block that a client has received in the meantime.
    pub(crate) fn withdraw_promise(&mut self, advanced_to: Option<u64>) {
        if !self.covered_by_inputs {
            return;
        }
        let reason = advanced_to.map_or_else(String::new, |number| {
            format!(", because a client has advanced to block {number}")
        });
        self.covered = false;
        self.covered_by_inputs = false;
        self.summary = format!(
            "The planned head may discard committed blocks{reason}. {}",
            self.tally()
        );
    }

    fn tally(&self) -> String {
        format!(
            "Current state: {} of {} voters, {} required.",
            self.counted.len(),
            self.voter_count,
            self.quorum
        )
    }

    /// Returns the text of [`Coverage::summary`].
    fn describe(&self, classification: &Classification<'_>) -> String {
        let tally = self.tally();
        let source = &classification.source;
        let loss = format!("Entries after index {} may be missing.", source.index);
        match classification.quorum() {
            Quorum::Proven => format!("{} {tally}", describe_proven_quorum(classification)),
            Quorum::Unproven => format!(
                "The logs show {} on {}, so the chain may have later blocks. {tally}",
                describe_missing_proof(classification),
                classification.unproven_voters().join(", ")
            ),
            Quorum::Missing if classification.members.is_none() => format!(
                "{loss} The voters are unknown, because server {} lacks the latest configuration.",
                source.id()
            ),
            Quorum::Missing
                if !source.facts().is_intact() && !source.facts().has_only_unknown_head() =>
            {
                format!(
                    "{loss} {tally} Server {} is corrupt, so the cluster may have had other voters.",
                    source.id()
                )
            }
            Quorum::Missing => format!("{loss} {tally}"),
        }
    }
}

/// Returns the promise of a proven quorum, or says why the plan makes none.
fn describe_proven_quorum(classification: &Classification<'_>) -> String {
    let unconfirmed = classification.unconfirmed_voters().join(", ");
    match &classification.chain_evidence {
        ChainEvidence::Absent => {
            "The plan keeps every block of its inputs, and was not compared with the chain."
                .to_owned()
        }
        ChainEvidence::Behind(tip) => format!(
            "The plan keeps every block of its inputs, and was not compared with the chain, because \
             even {} lags at block {}.",
            tip.client, tip.number
        ),
        ChainEvidence::Ahead(tip) => format!(
            "The chain has advanced beyond the inputs, because {} has block {}.",
            tip.client, tip.number
        ),
        ChainEvidence::Agrees if unconfirmed.is_empty() => {
            "No committed entry can be lost, provided that these servers were the last to run the \
             chain, that none has lost state since, and that the clients were not restored from \
             snapshots."
                .to_owned()
        }
        ChainEvidence::Agrees => format!(
            "Committed entries are kept unless the `recover collect` output for {unconfirmed} \
             comes from a backup, or the clients were restored from snapshots."
        ),
    }
}

/// Describes what the logs of an unproven quorum lack.
pub(in crate::recover) fn describe_missing_proof(
    classification: &Classification<'_>,
) -> &'static str {
    let has_undated_blocks = classification.unproven_voters().iter().any(|id| {
        let mut own_inputs = classification.inputs_of(id);
        own_inputs.any(|own| own.input.block_evidence == BlockEvidence::CaughtUp)
    });
    if has_undated_blocks {
        "no block that is known to be later than the restore"
    } else {
        "no committed block"
    }
}
