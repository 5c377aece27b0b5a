//! Predicts what happens when op-conductor starts on the checked state.
//!
//! The forecast follows the order of events: which servers start, which are reachable, which wins
//! the election, on which block it sequences, and how many more servers can fail.

mod capability;
pub(super) mod election;
mod fault_tolerance;
mod pending_change;
pub(super) mod reachability;
pub(super) mod sequencing;

use std::sync::Arc;

pub(super) use capability::Capabilities;
pub use election::ElectionOutcome;
pub(crate) use election::VotesNeeded;
pub(crate) use fault_tolerance::UnderReplicatedEntries;
pub(crate) use pending_change::PendingChange;
pub(crate) use reachability::UnreachableMember;
pub(crate) use sequencing::ClientHead;
pub use sequencing::Sequencing;

use self::capability::ClientPosition;
use self::election::{InferredLogs, forecast_election, infer_unchecked_logs};
use super::history::ServerLogs;
use super::node_queries::unsafe_head;
use crate::clients::ClientFit;
use crate::payload::{Head, Release};
use crate::raft::Configuration;
use crate::report::{Finding, FindingId, Severity};
use crate::state::{Node, members_of};

/// The predicted behavior of op-conductor when it starts on the checked state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StartupForecast {
    /// Whether only one server was checked, as on its own host. The others may run elsewhere.
    pub is_single_server: bool,
    /// For each checked server, whether it can start.
    pub server_starts: Vec<ServerStart>,
    /// The members that the other members cannot reach.
    pub unreachable_members: Vec<UnreachableMember>,
    /// The outcome of the first election.
    pub election: ElectionOutcome,
    /// The id of the server that must win the first election, because no other server can.
    pub required_first_leader: Option<String>,
    /// Whether the elected leader produces blocks, and on which unsafe head.
    pub sequencing: Sequencing,
    /// The lowest unsafe head of the possible leaders, if their block numbers differ.
    pub lowest_head: Option<Head>,
    /// The number of voters, which is 0 if no configuration could be read.
    pub voter_count: usize,
    /// The number of votes that a leader needs, including its own.
    pub quorum: usize,
    /// How many checked voters can be lost while the others still elect a leader that can sequence.
    pub fault_tolerance: usize,
    /// The entries that fewer than a quorum have, and that are lost if one particular server fails.
    pub under_replicated_entries: Option<UnderReplicatedEntries>,
    /// Whether there is a finding of severity error.
    pub has_errors: bool,
    /// The capabilities of each checked server.
    pub(crate) capabilities: Capabilities,
    /// A membership change that may have cost the cluster its quorum.
    pub(crate) pending_change: Option<PendingChange>,
    /// Why volumes cannot be written to, each with the id of the finding that reports it.
    pub(crate) volume_faults: Vec<(FindingId, VolumeFault)>,
    /// The current members, and the previous ones if the last change may still be undone.
    configurations: Vec<Arc<Configuration>>,
    inferred_logs: InferredLogs,
}

/// Why a volume cannot be written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum VolumeFault {
    /// The volume has no free bytes or inodes.
    Full,
    /// The volume is mounted read-only.
    ReadOnly,
}

/// Whether op-conductor can start on one server's directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerStart {
    /// The server's id.
    pub id: String,
    /// The id and file of the finding that prevents the start, or `None` if the server starts.
    pub obstacle: Option<String>,
}

impl ServerStart {
    fn new(node: &Node) -> ServerStart {
        ServerStart {
            id: node.id.clone(),
            obstacle: node.start_failure().map(describe_obstacle),
        }
    }
}

/// Returns the finding's id and, if it names one, its file.
fn describe_obstacle(finding: &Finding) -> String {
    match &finding.place.file {
        Some(file) => format!("{} in {file}", finding.id),
        None => finding.id.to_owned(),
    }
}

impl StartupForecast {
    /// Returns the forecast for `cluster_nodes`, the servers of one cluster.
    ///
    /// `logs` also has the servers of other clusters, because they take part in elections.
    /// `release` is the op-conductor release that will run, if it is known.
    pub(super) fn new(
        cluster_nodes: &[&Node],
        logs: ServerLogs<'_>,
        findings: &[Finding],
        release: Option<Release>,
    ) -> StartupForecast {
        let all_nodes = logs.nodes();
        let members = members_of(cluster_nodes.iter().copied());
        let unreachable = reachability::find_unreachable_members(&members, cluster_nodes);
        let capabilities = Capabilities::new(all_nodes, &unreachable, findings);
        let inferred_logs = infer_unchecked_logs(logs);
        let election = forecast_election(all_nodes, &unreachable, &inferred_logs, &capabilities);

        // The winner is required if a plan chose it, or if the others cannot elect a leader without
        // it.
        let mut is_winner_required = all_nodes.iter().all(Node::is_planned);
        if let Some(winner) = election.sole_winner() {
            let others: Vec<Node> = all_nodes
                .iter()
                .filter(|node| node.id != winner)
                .cloned()
                .collect();
            let without_winner =
                forecast_election(&others, &unreachable, &inferred_logs, &capabilities);
            is_winner_required |= !without_winner.elects_checked_server();
        }
        let required_first_leader =
            fault_tolerance::required_first_leader(&members, &election, is_winner_required);
        let under_replicated_entries =
            fault_tolerance::entries_on_one_voter(cluster_nodes, &members, findings);

        let leaders = possible_leaders(cluster_nodes, &election);
        let lowest_head = if election.elects_checked_server() {
            lowest_differing_head(&leaders)
        } else {
            None
        };
        let previous_members = members_before_uncommitted_change(cluster_nodes, &members, findings);
        let mut forecast = StartupForecast {
            is_single_server: all_nodes.len() == 1,
            server_starts: all_nodes.iter().map(ServerStart::new).collect(),
            unreachable_members: unreachable,
            election,
            required_first_leader,
            sequencing: Sequencing::forecast(&leaders, release),
            lowest_head,
            voter_count: members.voters().count(),
            quorum: members.quorum(),
            // `update_fault_tolerance` computes this below.
            fault_tolerance: 0,
            under_replicated_entries,
            has_errors: findings
                .iter()
                .any(|finding| finding.severity == Severity::Error),
            pending_change: PendingChange::find(logs, &capabilities),
            capabilities,
            volume_faults: Vec::new(),
            configurations: [members].into_iter().chain(previous_members).collect(),
            inferred_logs,
        };
        forecast.update_fault_tolerance();
        forecast
    }

    /// Excludes the servers that cannot start for a reason outside their Raft state, and forecasts
    /// the election and the fault tolerance without them.
    ///
    /// Each obstacle has the ids of the affected servers, and the error that reports it.
    pub(super) fn exclude_servers<'a>(
        &mut self,
        nodes: &[Node],
        obstacles: impl IntoIterator<Item = (&'a [String], &'a Finding)>,
    ) {
        for (ids, reason) in obstacles {
            for server in &mut self.server_starts {
                if ids.contains(&server.id) {
                    // An obstacle in the state remains after the host is repaired, so it is kept.
                    server
                        .obstacle
                        .get_or_insert_with(|| describe_obstacle(reason));
                    self.capabilities.block_start(&server.id);
                }
            }
        }
        self.election = forecast_election(
            nodes,
            &self.unreachable_members,
            &self.inferred_logs,
            &self.capabilities,
        );
        self.update_fault_tolerance();
    }

    /// Takes the `sequencing` that follows from the execution `clients`, and lowers the fault
    /// tolerance for each client that is at neither the unsafe head nor its parent.
    pub(super) fn set_clients(&mut self, sequencing: Sequencing, clients: &[ClientHead]) {
        debug_assert_eq!(
            sequencing.head(),
            self.sequencing.head(),
            "clients cannot change the stored unsafe head"
        );
        self.sequencing = sequencing;
        if self.sequencing.head().is_none() {
            return;
        }
        self.capabilities.set_clients(clients.iter().map(|client| {
            let position = if client.fit == ClientFit::Ready {
                ClientPosition::AtHead
            } else {
                ClientPosition::Elsewhere
            };
            (client.server.as_deref(), position)
        }));
        self.update_fault_tolerance();
    }

    /// Sets the fault tolerance to that of the worst configuration that can come into effect.
    fn update_fault_tolerance(&mut self) {
        let tolerances = self
            .configurations
            .iter()
            .map(|members| fault_tolerance::sequencing_tolerance(members, &self.capabilities));
        self.fault_tolerance = tolerances.min().unwrap_or(0);
    }

    /// Returns whether execution clients make the fault tolerance lower than Raft's own.
    pub(crate) fn is_limited_by_clients(&self) -> bool {
        let tolerances = self
            .configurations
            .iter()
            .map(|members| fault_tolerance::quorum_tolerance(members, &self.capabilities));
        tolerances
            .min()
            .is_some_and(|tolerance| self.fault_tolerance < tolerance)
    }

    /// Returns whether a finding with this id reports a volume that has this fault.
    pub(crate) fn has_volume_fault(&self, id: FindingId, fault: VolumeFault) -> bool {
        self.volume_faults.contains(&(id, fault))
    }

    /// Returns whether no error was found and the cluster [is ready](StartupForecast::is_ready).
    pub fn is_good(&self) -> bool {
        !self.has_errors && self.is_ready()
    }

    /// Returns whether the cluster works as intended once it is started.
    ///
    /// All servers must start, append entries and be reachable, and the leader must produce blocks.
    /// No execution client may lower the fault tolerance, and no entry may be on only one disk. If
    /// a single server was checked, returns whether that server does its part.
    pub fn is_ready(&self) -> bool {
        let all_servers_work = self.server_starts.iter().all(|server| {
            server.obstacle.is_none() && !self.capabilities.cannot_append(&server.id)
        });
        let has_entries_on_one_disk = self.under_replicated_entries.is_some();
        self.expects_leader()
            && all_servers_work
            && !self.is_limited_by_clients()
            && self.unreachable_members.is_empty()
            && matches!(self.sequencing, Sequencing::Continues { .. })
            && !has_entries_on_one_disk
    }

    /// Returns whether a leader is elected, counting on unchecked servers only where their absence
    /// is expected.
    fn expects_leader(&self) -> bool {
        match self.election {
            // The checked servers elect a leader on their own.
            ElectionOutcome::CheckedServer(_) => true,
            // Only an unchecked server can win. The initial leader's directory may already have
            // been moved to its own host.
            ElectionOutcome::UncheckedServer(_) => {
                self.is_single_server || self.required_first_leader.is_some()
            }
            // A checked server can win with the votes of unchecked servers.
            ElectionOutcome::NeedsVotes(_) => self.is_single_server,
            // Every leader steps down again, or no server can win.
            ElectionOutcome::Unstable(_) | ElectionOutcome::Impossible => false,
        }
    }
}

/// Returns the servers that can win the election or, if none of `nodes` can, all of them.
fn possible_leaders<'a>(nodes: &[&'a Node], outcome: &ElectionOutcome) -> Vec<&'a Node> {
    let candidates = outcome.candidates();
    let leaders: Vec<&Node> = nodes
        .iter()
        .copied()
        .filter(|node| candidates.contains(&node.id))
        .collect();
    if leaders.is_empty() {
        nodes.to_vec()
    } else {
        leaders
    }
}

/// Returns the lowest unsafe head of `leaders`, unless all of them have the same block number, or
/// one of the heads is unknown.
fn lowest_differing_head(leaders: &[&Node]) -> Option<Head> {
    if leaders.iter().any(|node| node.has_unknown_head()) {
        return None;
    }
    let heads: Vec<Head> = leaders.iter().copied().filter_map(unsafe_head).collect();
    let lowest = *heads.iter().min_by_key(|head| head.number)?;
    heads
        .iter()
        .any(|head| head.number > lowest.number)
        .then_some(lowest)
}

/// Returns the members from before the last change, if that change is on fewer than a quorum.
fn members_before_uncommitted_change(
    nodes: &[&Node],
    members: &Configuration,
    findings: &[Finding],
) -> Option<Arc<Configuration>> {
    let log_tail = findings
        .iter()
        .find(|finding| finding.is(FindingId::LogEndUnderReplicated))?;
    let first_unreplicated = log_tail.place.first_index?;
    let previous = nodes
        .iter()
        .filter_map(|node| node.latest_configuration())
        .filter(|entry| entry.index.0 < first_unreplicated)
        .max_by_key(|entry| entry.index)?;
    (previous.servers != members.servers).then_some(previous.configuration)
}
