//! Whether a committed entry can be lost.
//!
//! It can't if a majority of the voters of the base's own latest configuration is among the inputs, committed or not,
//! none of these was wiped, restored or generated again, and none runs after it was read. Then they could by themselves
//! have elected the base's log, so the recovery is one election by raft's rules, and leader completeness holds over the
//! whole history of membership changes. Half of the voters isn't enough.

use serde::{Deserialize, Serialize};

use super::base::Base;
use super::facts::History;
use super::input::{Input, Origin};
use crate::raft::Index;
use crate::verify::{Proof, Votes};

/// Reason why a voter without an input doesn't count.
const ABSENT: &str = "not here";

/// Voters that the inputs cover, and whether they are enough.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// Whether no committed entry can be lost.
    pub covered: bool,
    /// Index of the base's latest configuration; 0 when it has none.
    pub configuration: Index,
    /// Number of voters in it.
    pub voter_count: usize,
    /// Number of them that elect a leader.
    pub quorum: usize,
    /// Ids of its voters that are here and count.
    pub counted: Vec<String>,
    /// Its other voters, and why they don't count.
    pub uncounted: Vec<Uncounted>,
    /// The same in words.
    pub sentence: String,
}

/// A voter that doesn't count.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uncounted {
    /// Its id.
    pub id: String,
    /// Why.
    pub reason: String,
}

impl Coverage {
    pub(super) fn of(base: &Base<'_>, inputs: &[Input]) -> Coverage {
        let members = base.input.facts.members().unwrap_or_default();
        let (mut counted, mut uncounted) = (Vec::new(), Vec::new());
        for voter in members.voters() {
            match reason_not_to_count(&voter.id, base, inputs) {
                None => counted.push(voter.id.clone()),
                Some(reason) => uncounted.push(Uncounted { id: voter.id.clone(), reason }),
            }
        }
        let voter_count = members.voters().count();
        let covered = voter_count > 0 && counted.len() >= members.quorum();
        let configuration = base.configuration().map_or(Index(0), |at| at.index);
        let (quorum, sentence) = (if voter_count > 0 { members.quorum() } else { 0 }, String::new());
        let mut coverage = Coverage { covered, configuration, voter_count, quorum, counted, uncounted, sentence };
        coverage.sentence = coverage.words(base);
        coverage
    }

    fn words(&self, base: &Base<'_>) -> String {
        let Coverage { voter_count, configuration, counted, uncounted, .. } = self;
        let ids: Vec<&str> = uncounted.iter().map(|voter| voter.id.as_str()).collect();
        let ids = ids.join(", ");
        if self.covered {
            let (count, counted) = (counted.len(), counted.join(", "));
            let (be, they, alone) = if count == 1 { ("is", "It", "itself") } else { ("are", "They", "themselves") };
            return format!(
                "No committed entry can be lost: {counted} {be} {count} of the {voter_count} voters of configuration {configuration}, the base's latest. {they} could have elected this log {alone}."
            );
        }
        let lost = format!("Entries after {} may be lost: ", base.index);
        if *voter_count == 0 {
            return lost + "the base holds no configuration, so the voters are unknown.";
        }
        let is_absent = |voter: &Uncounted| voter.reason == ABSENT;
        let here = if uncounted.iter().all(is_absent) { "here" } else { "here and can be counted" };
        let here = match counted.len() {
            0 => format!("none of {voter_count} voters is {here}"),
            1 => format!("only 1 of {voter_count} voters is {here}"),
            several => format!("only {several} of {voter_count} voters are {here}"),
        };
        let elect = match uncounted.len() {
            1 if self.quorum == 1 => ", and can still elect itself",
            several if several >= self.quorum => ", and can still elect a leader between them",
            _ => ", together with one that is here",
        };
        format!("{lost}{here}. {ids} may have committed more{elect}.")
    }
}

/// Reason why a voter doesn't count; none when one of its inputs does.
fn reason_not_to_count(id: &str, base: &Base<'_>, inputs: &[Input]) -> Option<String> {
    let mut reason = ABSENT.to_owned();
    for input in inputs.iter().filter(|input| input.facts.id == id) {
        reason = doubt(input, base, inputs)?.reason;
    }
    Some(reason)
}

/// Reason why an input doesn't count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Doubt {
    pub(super) reason: String,
    /// Whether the server may have forgotten what it confirmed.
    pub(super) has_forgotten: bool,
}

pub(super) fn doubt(input: &Input, base: &Base<'_>, inputs: &[Input]) -> Option<Doubt> {
    let (facts, of_base) = (&input.facts, &base.input.facts);
    let unsure = |reason: &str| Some(Doubt { reason: reason.to_owned(), has_forgotten: false });
    let forgotten_by = |reason: String| Some(Doubt { reason, has_forgotten: true });
    if input.origin == Origin::Backup {
        return unsure("a backup: the server may have run since");
    }
    if facts.running {
        return unsure("running: it keeps changing");
    }
    if !facts.damage.is_empty() {
        let has_forgotten = facts.history == History::Generated;
        return Some(Doubt { reason: "damaged: it may have had more".to_owned(), has_forgotten });
    }
    match (facts.history, of_base.history) {
        (History::Empty, _) => return unsure("empty: it has forgotten what it had"),
        (History::Generated, _) => return forgotten_by("generated: it may have forgotten what it had".to_owned()),
        (History::Recovered, History::Ran) => {
            return forgotten_by(format!("recovered, and {} has run: it may have forgotten what it had", of_base.id));
        }
        (History::Ran, History::Recovered) => {
            let id = &of_base.id;
            return unsure(&format!("it has other state than what was recovered for {id}, and may have run since"));
        }
        _ => {}
    }
    let set_back = facts.set_back.clone().or_else(|| forgotten(input, inputs));
    set_back.and_then(|why| forgotten_by(format!("restored: {why}")))
}

/// The term that the server has forgotten, though another one voted for it then.
fn forgotten(input: &Input, inputs: &[Input]) -> Option<String> {
    let proofs: Vec<Proof<'_>> = inputs.iter().map(|input| input.facts.proof()).collect();
    let own = input.facts.proof();
    let (term, voters) = Votes::of(&proofs).forgotten(own.id, own.term)?;
    Some(format!("{} voted for it in term {term}, and its own term is {}", voters.first()?, input.facts.current_term))
}
