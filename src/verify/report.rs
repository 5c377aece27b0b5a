//! The result of a verification.

use std::sync::Arc;

use serde::Serialize;

use super::advice::{self, Continuation, Recommendation, RecoveryHead};
use super::benign_causes::{self, Cause};
use super::checks::cluster_file;
use super::checks::permissions::User;
use super::checks::replaced_state::ClusterPosition;
use super::execution_clients;
use super::forecast::{Sequencing, StartupForecast};
use super::history::ServerLogs;
use super::node_queries::without_foreign;
use super::preflight::{HostCheck, HostProblem};
use super::term_history::TermHistory;
use crate::clients::ObservedClient;
use crate::cluster::common_network;
use crate::payload::Release;
use crate::raft::{Configuration, ConfigurationAt};
use crate::report::{Finding, FindingId, Severity, sort_by_severity};
use crate::state::origin::is_in_backup;
use crate::state::{Node, StateDir, current_configuration, members_of, read_server_networks};

/// The result of a verification: the checked servers and the findings.
#[derive(Debug)]
pub struct Report {
    /// The checked servers, sorted by id. Those whose directories could not be read come last.
    pub nodes: Vec<Node>,
    /// All findings, the most severe first.
    pub findings: Vec<Finding>,
    /// Ids of the servers that can win the next election. `None` unless several were checked.
    pub winners: Option<Vec<String>>,
    /// The terms in each server's log, in the order of `nodes`.
    pub(crate) term_histories: Vec<TermHistory>,
    /// The op-conductor release that the payloads were checked against.
    pub release: Option<Release>,
    /// The predicted behavior of op-conductor when it starts on this state.
    pub(crate) forecast: StartupForecast,
    /// The network that is recorded for the servers, unless they have none or different ones.
    pub(crate) network: Option<String>,
    /// The name that is recorded for each server that has one.
    pub(crate) server_networks: Vec<String>,
    /// Whether the servers come from backups that were made at different times.
    pub(super) has_separate_backups: bool,
}

/// The number of findings of each severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
pub struct Counts {
    /// Findings that make Raft or op-conductor fail, lose data or fork.
    pub errors: usize,
    /// Findings about state that works, but not as an operator would expect.
    pub warnings: usize,
    /// Informational findings.
    pub notes: usize,
}

/// The facts from outside the state files that a report can take into account.
pub(crate) struct ExternalFacts {
    /// The differences between the state and what the operator expects.
    pub unmet_expectations: Vec<Finding>,
    /// The problems of the host, unless it was not checked.
    pub host: Option<HostCheck>,
    /// The latest blocks of the execution clients.
    pub clients: Vec<ObservedClient>,
}

impl Report {
    /// Creates a report. `term_histories` has one element for each of `nodes`.
    pub(super) fn new(
        nodes: Vec<Node>,
        findings: Vec<Finding>,
        forecast: StartupForecast,
        term_histories: Vec<TermHistory>,
        release: Option<Release>,
    ) -> Report {
        debug_assert_eq!(term_histories.len(), nodes.len());
        let mut report = Report {
            winners: possible_winners(&nodes, &forecast),
            nodes,
            findings: Vec::new(),
            term_histories,
            release,
            forecast,
            network: None,
            server_networks: Vec::new(),
            has_separate_backups: false,
        };
        report.add(findings);
        report
    }

    /// Returns a report that has `findings` but no checked server.
    pub(crate) fn from_findings(findings: Vec<Finding>) -> Report {
        let forecast = StartupForecast::new(&[], ServerLogs::default(), &findings, None);
        Report {
            nodes: Vec::new(),
            findings,
            winners: None,
            term_histories: Vec::new(),
            release: None,
            forecast,
            network: None,
            server_networks: Vec::new(),
            has_separate_backups: false,
        }
    }

    /// Reads the name of the servers' network, and adds a warning if they have different names.
    pub(super) fn read_network(&mut self) {
        let nodes = self.cluster_nodes();
        let networks = read_server_networks(nodes.iter().copied());
        let warning = cluster_file::check_same_network(&nodes, &networks);
        self.network = common_network(networks.iter().flatten());
        self.server_networks = networks.into_iter().flatten().collect();
        self.add(warning);
    }

    /// Returns the report that follows from this report of the state files and from `facts`.
    #[must_use]
    pub(crate) fn with_facts(mut self, facts: ExternalFacts) -> Report {
        self.add(facts.unmet_expectations);
        // The host decides which servers can be elected, and only their clients matter.
        if let Some(host) = facts.host {
            self.add_host_check(host);
        }
        self.compare_clients(&facts.clients);
        self
    }

    /// Finds the latest block that the servers of the main cluster show. This may read their replaced
    /// state.
    pub(crate) fn find_cluster_position(&self) -> ClusterPosition {
        ClusterPosition::find(&without_foreign(&self.nodes, &self.findings))
    }

    /// Adds the errors that [`HostCheck::local_errors`] finds.
    pub(crate) fn check_start(
        &mut self,
        user: Option<User>,
        applies: impl Fn(&HostProblem) -> bool,
    ) {
        if let Some(host) = HostCheck::local_errors(&self.nodes, user, applies) {
            self.add_host_check(host);
        }
    }

    fn add_host_check(&mut self, host: HostCheck) {
        self.forecast.exclude_servers(&self.nodes, host.obstacles());
        self.forecast.volume_faults.extend(host.volume_faults());
        if let Some(winners) = &mut self.winners {
            *winners = self.forecast.election.candidates();
        }
        self.findings.retain(|finding| !host.replaces(finding));
        self.add(host.into_findings());
    }

    /// Compares the unsafe head with the latest blocks of `clients`, and updates the findings and
    /// the forecast.
    fn compare_clients(&mut self, clients: &[ObservedClient]) {
        let comparison = execution_clients::compare(self, clients);
        if !matches!(comparison.sequencing, Sequencing::Reorged { .. }) {
            // A client that has the unsafe head disproves the reorg.
            self.findings
                .retain(|finding| !finding.is(FindingId::ChainReorged));
        } else if !comparison.clients.is_empty() {
            // The hint is to query the clients, which has now been done.
            for finding in &mut self.findings {
                if finding.is(FindingId::ChainReorged) {
                    finding.hint = None;
                }
            }
        }
        self.forecast
            .set_clients(comparison.sequencing, &comparison.clients);
        self.add(comparison.findings);
    }

    /// Adds findings, and keeps the list sorted by severity.
    pub(crate) fn add(&mut self, findings: impl IntoIterator<Item = Finding>) {
        self.findings.extend(findings);
        // The forecast keeps an error that a caller has removed from the list, as `--ignore` does.
        self.forecast.has_errors |= self.count_with_severity(Severity::Error) > 0;
        sort_by_severity(&mut self.findings);
    }

    /// Returns the cluster's configuration, as known to the most up-to-date server that has one.
    pub fn members(&self) -> Option<ConfigurationAt> {
        current_configuration(self.cluster_nodes())
    }

    /// Returns the configuration of [`Report::members`], which is empty if none could be read.
    pub(crate) fn configuration(&self) -> Arc<Configuration> {
        members_of(self.cluster_nodes())
    }

    /// Returns the checked servers, except those that belong to another cluster.
    pub(super) fn cluster_nodes(&self) -> Vec<&Node> {
        without_foreign(&self.nodes, &self.findings)
    }

    /// Returns whether op-conductor can decode all entries and keys in the databases, or `None` if
    /// a database could not be read.
    ///
    /// The answer is the same for all releases from v0.1.0-rc.1 on, because their raft-boltdb v2
    /// reads every encoding that this crate decodes.
    pub fn stores_are_read(&self) -> Option<bool> {
        let undecodable = [
            FindingId::EntryUndecodable,
            FindingId::ConfigurationUndecodable,
            FindingId::StableKeyUnreadable,
        ];
        if self
            .findings
            .iter()
            .any(|finding| finding.is_any(&undecodable))
        {
            return Some(false);
        }
        self.nodes.iter().all(Node::is_readable).then_some(true)
    }

    /// Returns the ids of the lagging servers, if the findings prove that servers were rolled back.
    pub(crate) fn rolled_back_servers(&self) -> impl Iterator<Item = &str> {
        benign_causes::rolled_back_servers(&self.nodes, &self.findings).into_iter()
    }

    /// Returns the repair, with the repairs that it depends on and the errors that it leaves.
    pub(crate) fn recommendation(&self) -> Recommendation {
        advice::recommend(self)
    }

    /// Returns where a recovery from `nodes` must take its unsafe head from.
    pub(crate) fn recovery_head(&self, nodes: &[Node]) -> RecoveryHead {
        advice::recovery_head(self, nodes)
    }

    /// Returns how `nodes`, which belong to one of several checked clusters, can continue.
    pub(crate) fn continuation(&self, nodes: &[Node]) -> Continuation {
        advice::continuation(self, nodes)
    }

    /// Returns whether the checked servers can commit entries without any other server.
    pub(crate) fn has_local_quorum(&self) -> bool {
        advice::has_local_quorum(self)
    }

    /// Returns the servers that are in a backup, unless that has become their storage directory.
    /// This inspects their directories, so their paths must still be valid.
    pub(crate) fn servers_in_backup(&self) -> Vec<&Node> {
        if self.has_finding(FindingId::BackupInService) {
            return Vec::new();
        }
        let nodes = self.nodes.iter();
        nodes
            .filter(|node| is_in_backup(&StateDir::new(&node.path)))
            .collect()
    }

    /// Returns whether the operator must act soon, which is possible even without an error.
    pub fn is_urgent(&self) -> bool {
        // Without a checked server, the forecast is always that no leader is elected.
        if !self.nodes.is_empty() && !self.forecast.is_good() {
            return true;
        }
        self.findings.iter().any(|finding| {
            finding.severity > Severity::Note && finding.kind().is_some_and(FindingId::is_urgent)
        })
    }

    /// Returns possible explanations for the findings that are not faults of the servers, such as
    /// an incomplete copy. The most likely one comes first.
    pub(crate) fn causes(&self) -> Vec<Cause> {
        benign_causes::find_causes(&self.nodes, &self.findings)
    }

    /// Returns whether the errors may come from unused copies of servers that run on other hosts.
    pub(crate) fn may_have_unused_copies(&self) -> bool {
        !benign_causes::servers_running_elsewhere(&self.nodes, &self.findings).is_empty()
    }

    /// Returns the number of findings of each severity.
    pub fn counts(&self) -> Counts {
        Counts {
            errors: self.count_with_severity(Severity::Error),
            warnings: self.count_with_severity(Severity::Warning),
            notes: self.count_with_severity(Severity::Note),
        }
    }

    fn count_with_severity(&self, severity: Severity) -> usize {
        self.findings
            .iter()
            .filter(|finding| finding.severity == severity)
            .count()
    }

    /// Returns whether there is a finding with this id, of any severity.
    pub(super) fn has_finding(&self, id: FindingId) -> bool {
        self.findings.iter().any(|finding| finding.is(id))
    }
}

/// Returns the checked servers that can win the next election, for [`Report::winners`]. Returns
/// `None` unless several servers were checked.
pub(super) fn possible_winners(nodes: &[Node], forecast: &StartupForecast) -> Option<Vec<String>> {
    if nodes.len() < 2 {
        return None;
    }
    Some(forecast.election.candidates())
}
