//! Forecast for the start of these servers, in the order of events: who starts, whom the others
//! reach, who leads, on which block, and what the loss of one more server means.

mod capability;
mod election;
use election as lead;
mod fault_tolerance;
use fault_tolerance as lost;
mod pending_change;
mod reachability;
use reachability as reach;
mod sequencing;
use std::sync::Arc;

pub(super) use capability::Capabilities;
pub use lead::{Lead, Needed};
pub(super) use lead::{Rival, rivals};
pub use lost::{OneLost, OnlyOn};
pub(crate) use pending_change::PendingChange;
pub use reach::Unreached;
pub(super) use reach::{check as check_addresses, unreached};
pub use sequence::{Client, Sequence};
pub(super) use sequence::{ahead_of_one, check as check_first_snapshot, check_last, is_in_log};
use sequencing as sequence;

use self::capability::ClientPosition;
use self::lead::KnownElsewhere;
use super::cluster::{members_of, usable};
use super::history::History;
use crate::payload::Head;
use crate::raft::Configuration;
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
    /// The lowest block on which one of those who can lead would sequence, when it isn't the same
    /// for all.
    pub lowest: Option<Head>,
    /// Effect of the loss of one more server.
    pub one_lost: OneLost,
    /// Whether an error was found: entries or votes can be lost, or something expected is not so.
    pub has_errors: bool,
    /// The capabilities of each checked server.
    pub(crate) capabilities: Capabilities,
    /// A membership change that may have cost the cluster its quorum.
    pub(crate) pending_change: Option<PendingChange>,
    /// Why volumes cannot be written to, each with the id of the finding that reports it.
    pub(crate) volume_faults: Vec<(FindingId, VolumeFault)>,
    /// The current members, and the previous ones if the last change may still be undone.
    configurations: Vec<Arc<Configuration>>,
    known_elsewhere: KnownElsewhere,
}

/// Why a volume cannot be written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum VolumeFault {
    /// It has no free bytes or inodes.
    Full,
    /// It is mounted read-only.
    ReadOnly,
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
    finding.place.file.as_ref().map_or_else(
        || finding.id.to_owned(),
        |file| format!("{} in {file}", finding.id),
    )
}

/// Returns the members from before the last change, if that change is on fewer than a quorum.
fn previous_members(
    kin: &[&Node],
    members: &Configuration,
    findings: &[Finding],
) -> Option<Arc<Configuration>> {
    let log_end = findings
        .iter()
        .find(|finding| finding.is(FindingId::LogEndUnderReplicated))?;
    let first_unreplicated = log_end.place.first_index?;
    let configurations = kin.iter().filter_map(|node| node.latest_configuration());
    let previous = configurations
        .filter(|at| at.index.0 < first_unreplicated)
        .max_by_key(|at| at.index)?;
    (previous.servers != members.servers).then_some(previous.configuration)
}

/// Returns the lowest head of `leaders`, unless all of them have the same block number.
fn lowest_head(leaders: &[&Node]) -> Option<Head> {
    let heads: Vec<Head> = leaders
        .iter()
        .filter_map(|node| node.head)
        .map(|stored| stored.head)
        .collect();
    let lowest = *heads.iter().min_by_key(|head| head.number)?;
    heads
        .iter()
        .any(|head| head.number > lowest.number)
        .then_some(lowest)
}

impl Outlook {
    /// Returns the forecast for `kin`, the servers of one cluster.
    ///
    /// `all` also has the directories of other clusters, because they take part in elections.
    /// `histories` has one element for each of `all`.
    pub(super) fn of(
        kin: &[&Node],
        all: &[Node],
        histories: &[History],
        findings: &[Finding],
    ) -> Outlook {
        let members = members_of(kin.iter().copied());
        let reach = reach::unreached(&members, kin);
        let capabilities = Capabilities::new(all, &reach, findings);
        let known_elsewhere = lead::known_elsewhere(all, histories);
        let lead = lead::next(all, &reach, &known_elsewhere, &capabilities);

        let mut must_be_first = all.iter().all(Node::is_planned);
        if let Lead::One(candidates) = &lead
            && let [only] = candidates.as_slice()
        {
            let others: Vec<Node> = all
                .iter()
                .filter(|node| node.id != *only)
                .cloned()
                .collect();
            must_be_first |= !matches!(
                lead::next(&others, &reach, &known_elsewhere, &capabilities),
                Lead::One(_)
            );
        }
        let mut one_lost = OneLost::of(0, &members, &lead, must_be_first, findings);
        if let Some(only_on) = &one_lost.only_on {
            // Logs that end with the same entry are equal, so a second such voter has the entries
            // too.
            let last = kin
                .iter()
                .find(|node| node.id == only_on.id)
                .map(|node| node.last());
            let holders = kin.iter().copied().filter(|node| Some(node.last()) == last);
            if usable(holders, &members).len() > 1 {
                one_lost.only_on = None;
            }
        }

        // Only the head of a server that can be elected matters.
        let candidates = lead.candidates();
        let mut leaders: Vec<&Node> = kin
            .iter()
            .copied()
            .filter(|node| candidates.contains(&node.id))
            .collect();
        if leaders.is_empty() {
            leaders = kin.to_vec();
        }
        let lowest = if matches!(lead, Lead::One(_)) {
            lowest_head(&leaders)
        } else {
            None
        };

        let previous = previous_members(kin, &members, findings);
        let mut outlook = Outlook {
            is_of_one: all.len() == 1,
            start: all
                .iter()
                .map(|node| Start {
                    id: node.id.clone(),
                    obstacle: node.start_failure().map(obstacle),
                })
                .collect(),
            one_lost,
            lead,
            sequence: Sequence::of(&leaders),
            lowest,
            reach,
            has_errors: findings
                .iter()
                .any(|finding| finding.severity == Severity::Error),
            pending_change: PendingChange::find(all, histories, &capabilities),
            capabilities,
            volume_faults: Vec::new(),
            configurations: [members].into_iter().chain(previous).collect(),
            known_elsewhere,
        };
        outlook.update_fault_tolerance();
        outlook
    }

    /// Records that the servers `ids` cannot start for a reason outside their state.
    pub(super) fn block_start(&mut self, ids: &[String], reason: &Finding) {
        for server in self
            .start
            .iter_mut()
            .filter(|server| ids.contains(&server.id))
        {
            server.obstacle.get_or_insert_with(|| obstacle(reason));
            self.capabilities.block_start(&server.id);
        }
        self.update_fault_tolerance();
    }

    /// Forecasts the election again, after [`Outlook::block_start`] has excluded servers.
    pub(super) fn update_lead(&mut self, nodes: &[Node]) {
        self.lead = lead::next(
            nodes,
            &self.reach,
            &self.known_elsewhere,
            &self.capabilities,
        );
    }

    /// Records which execution clients are at the unsafe head or its parent.
    pub(super) fn set_clients(&mut self, clients: &[Client]) {
        let Some(head) = self.sequence.head() else {
            return;
        };
        self.capabilities.set_clients(clients.iter().map(|client| {
            let position = if head.sequences_on(&client.latest) {
                ClientPosition::AtHead
            } else {
                ClientPosition::Elsewhere
            };
            (client.server.as_deref(), position)
        }));
        self.update_fault_tolerance();
    }

    fn update_fault_tolerance(&mut self) {
        let tolerances = self
            .configurations
            .iter()
            .map(|members| lost::fault_tolerance(members, &self.capabilities));
        self.one_lost.spare = tolerances.min().unwrap_or(0);
    }

    /// Returns whether execution clients make the fault tolerance lower than Raft's own.
    pub(crate) fn is_limited_by_clients(&self) -> bool {
        let tolerances = self
            .configurations
            .iter()
            .map(|members| lost::quorum_tolerance(members, &self.capabilities));
        tolerances
            .min()
            .is_some_and(|tolerance| self.one_lost.spare < tolerance)
    }

    /// Returns whether a finding with this id reports a volume that has this fault.
    pub(crate) fn has_volume_fault(&self, id: FindingId, fault: VolumeFault) -> bool {
        self.volume_faults.contains(&(id, fault))
    }

    /// Whether no error was found, and the cluster is ready.
    pub fn is_good(&self) -> bool {
        !self.has_errors && self.is_ready()
    }

    /// Returns whether all servers start, append and are reachable, one of them leads and
    /// sequences, no execution client lowers the fault tolerance, and no entry is on one disk
    /// alone. For a single server, returns whether it takes its part in that.
    pub fn is_ready(&self) -> bool {
        let leads = match &self.lead {
            Lead::One(_) => true,
            // The named leader of new state may be on its machine already.
            Lead::Elsewhere(_) => self.is_of_one || self.one_lost.first.is_some(),
            Lead::Votes(_) => self.is_of_one,
            Lead::Turns(_) | Lead::Nobody => false,
        };
        leads
            && self.start.iter().all(|server| {
                server.obstacle.is_none() && !self.capabilities.cannot_append(&server.id)
            })
            && !self.is_limited_by_clients()
            && self.reach.is_empty()
            && matches!(self.sequence, Sequence::On { .. })
            && self.one_lost.only_on.is_none()
    }
}
