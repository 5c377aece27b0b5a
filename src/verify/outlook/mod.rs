//! Forecast for the start of these servers, in the order of events: who starts, whom the others reach, who leads, on
//! which block, and what the loss of one more server means.

mod lead;
mod lost;
mod reach;
mod sequence;

pub use lead::{Lead, Needed};
pub use lost::{OneLost, OnlyOn};
pub use reach::Unreached;
pub use sequence::{Client, Sequence};

pub(super) use lead::{Rival, rivals};
pub(super) use reach::check as check_addresses;
pub(super) use sequence::{ahead_of_one, check as check_first_snapshot, check_last, is_in_log};

use super::cluster::{members_of, usable};
use super::history::History;
use crate::payload::Head;
use crate::report::{Finding, FindingId, Severity};
use crate::state::Node;

/// Forecast for the start of these servers.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outlook {
    /// Whether a single server was looked at, as on its own machine: the others may run elsewhere.
    pub is_of_one: bool,
    /// The servers that were looked at, by name.
    pub start: Vec<Start>,
    /// The members that others can't reach.
    pub reach: Vec<Unreached>,
    /// Outcome of the first election.
    pub lead: Lead,
    /// Whether the leader sequences.
    pub sequence: Sequence,
    /// The lowest block on which one of those who can lead would sequence, when it isn't the same for all.
    pub lowest: Option<Head>,
    /// Effect of the loss of one more server.
    pub one_lost: OneLost,
    /// Whether an error was found: entries or votes can be lost, or something expected is not so.
    pub has_errors: bool,
}

/// Whether a server starts.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Start {
    /// Id of the server.
    pub id: String,
    /// Reason why it doesn't start; none when it does.
    pub obstacle: Option<String>,
}

fn obstacle(finding: &Finding) -> String {
    finding.place.file.as_ref().map_or_else(|| finding.id.to_owned(), |file| format!("{} in {file}", finding.id))
}

impl Outlook {
    /// The forecast for `kin`, which belong to one cluster. `all` are those that take part in elections, with their `histories`: also
    /// directories of others.
    pub(super) fn of(kin: &[&Node], all: &[Node], histories: &[History], findings: &[Finding]) -> Outlook {
        let members = members_of(kin.iter().copied());
        let reach = reach::unreached(&members, kin);
        let voters = usable(kin.iter().copied(), &members);
        let is_reached = |id: &str| reach.iter().all(|unreached| unreached.id != id);
        let elsewhere = lead::known_elsewhere(all, histories);
        let lead = lead::next(all, &reach, &elsewhere);
        let is_needed = |only: &String| {
            let others: Vec<Node> = all.iter().filter(|node| node.id != *only).cloned().collect();
            !matches!(lead::next(&others, &reach, &elsewhere), Lead::One(_))
        };
        let must_be_first = all.iter().all(Node::is_planned)
            || matches!(&lead, Lead::One(ids) if matches!(ids.as_slice(), [only] if is_needed(only)));
        let working = voters.iter().filter(|id| is_reached(id)).count();
        // Empty servers vote, but can't lead.
        let is_voter = |node: &&&Node| members.voters().any(|voter| voter.id == node.id);
        let votes = |node: &&&Node| node.is_empty() && node.start_failure().is_none() && is_reached(&node.id);
        let empty = kin.iter().filter(votes).filter(is_voter).count();
        // Logs that end with one entry are one log.
        let last = |id: &str| kin.iter().find(|node| node.id == id).map(|node| node.last());
        let is_alone = |only: &OnlyOn| voters.iter().filter(|id| last(id) == last(&only.id)).count() < 2;
        let mut one_lost = OneLost::of((working, empty), &members, &lead, must_be_first, findings);
        one_lost.only_on = one_lost.only_on.filter(is_alone);
        // A change of the members that no quorum has may be in force or not.
        let unsure =
            findings.iter().find(|it| it.is(FindingId::LogEndUnderReplicated)).and_then(|it| it.place.first_index);
        let own = kin.iter().filter_map(|node| node.latest_configuration()).filter(|at| Some(at.index.0) < unsure);
        let before = own.max_by_key(|at| at.index).filter(|at| at.servers != members.servers);
        let spare = before.map(|at| usable(kin.iter().copied(), &at).len().saturating_sub(at.quorum()));
        one_lost.spare = one_lost.spare.min(spare.unwrap_or(usize::MAX));
        // A server that can't lead gives its block to nobody.
        let candidates = lead.candidates();
        let mut leaders: Vec<&Node> = kin.iter().copied().filter(|node| candidates.contains(&node.id)).collect();
        if leaders.is_empty() {
            leaders = kin.to_vec();
        }
        let heads = || leaders.iter().filter_map(|node| node.head).map(|stored| stored.head);
        let lowest = heads()
            .min_by_key(|head| head.number)
            .filter(|lowest| matches!(lead, Lead::One(_)) && heads().any(|head| head.number > lowest.number));
        Outlook {
            is_of_one: all.len() == 1,
            start: all
                .iter()
                .map(|it| Start { id: it.id.clone(), obstacle: it.start_failure().map(obstacle) })
                .collect(),
            one_lost,
            lead,
            sequence: Sequence::of(&leaders),
            lowest,
            reach,
            has_errors: findings.iter().any(|finding| finding.severity == Severity::Error),
        }
    }

    /// Adds that these servers don't start for a reason that isn't in their state.
    pub(super) fn hinder(&mut self, ids: &[String], reason: &Finding) {
        for server in self.start.iter_mut().filter(|server| ids.contains(&server.id)) {
            server.obstacle.get_or_insert_with(|| obstacle(reason));
        }
        let starts = |id: &String| self.start.iter().any(|server| server.id == *id && server.obstacle.is_none());
        if let Lead::One(ids) = &self.lead {
            let able: Vec<String> = ids.iter().filter(|id| starts(id)).cloned().collect();
            let is_quorum = self.start.iter().filter(|server| starts(&server.id)).count() >= self.one_lost.quorum;
            self.lead = if able.is_empty() || !is_quorum { Lead::Nobody } else { Lead::One(able) };
        }
    }

    /// Whether no error was found, and the cluster is ready.
    pub fn is_good(&self) -> bool {
        !self.has_errors && self.is_ready()
    }

    /// Whether all servers start and are reached, one leads and sequences, and no entry is on one disk alone. Of a single server,
    /// whether it takes its part in that.
    pub fn is_ready(&self) -> bool {
        let leads = match &self.lead {
            Lead::One(_) => true,
            // The named leader of new state may be on its machine already.
            Lead::Elsewhere(_) => self.is_of_one || self.one_lost.first.is_some(),
            Lead::Votes(_) => self.is_of_one,
            Lead::Turns(_) | Lead::Nobody => false,
        };
        leads
            && self.start.iter().all(|server| server.obstacle.is_none())
            && self.reach.is_empty()
            && matches!(self.sequence, Sequence::On { .. })
            && self.one_lost.only_on.is_none()
    }
}
