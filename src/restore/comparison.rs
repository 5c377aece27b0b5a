//! Compares the staged state with the current state of the cluster, and runs the safety checks that
//! need both.

use std::sync::Arc;

use super::current_state::{CurrentState, read_peers};
use super::destination::{Destinations, ServerDestination};
use super::regression::{
    ComparedWith, Regression, RestoreScope, find_regressions, regression_findings,
};
use super::rewrite_members::NewNames;
use super::stage::StagedState;
use super::{Error, NodeChange, Rename, RestoreOptions, safety_checks};
use crate::backup::{ConfigurationInfo, NodeEntry, NodeInfo};
use crate::cluster::have_common_member;
use crate::raft::{Configuration, ConfigurationAt, Index, Term};
use crate::report::Finding;
use crate::state::Node;
use crate::state::entries::{self, Entries};

/// The inputs for comparing a staged restore with the current state.
pub(super) struct Comparison<'a> {
    /// All servers of the backup, including those that are not restored.
    pub(super) backup_nodes: &'a [NodeEntry],
    pub(super) destinations: &'a Destinations,
    pub(super) staged: &'a StagedState,
    pub(super) options: &'a RestoreOptions<'a>,
}

/// The parts of a restore plan that a [`Comparison`] determines.
pub(super) struct ComparisonOutcome {
    pub(super) server_changes: Vec<NodeChange>,
    /// The findings about each server, then about the cluster, and then about the backup.
    pub(super) findings: Vec<Finding>,
    /// If the destination holds another cluster, the renaming that would map the backup's members
    /// to it.
    pub(super) suggested_rename: Option<Rename>,
}

/// The facts about the entire cluster that are collected while each server is compared.
#[derive(Default)]
struct ClusterFacts {
    /// Whether any current, staged or peer state has been used, or the backup has a snapshot.
    is_used: bool,
    /// Whether the restore changes the state of any server.
    changes_state: bool,
    /// The latest configuration of each peer, staged server and current server, with the new
    /// names.
    configurations: Vec<ConfigurationAt>,
    regressions: Vec<Regression>,
    /// The first sign that the backup belongs to another cluster.
    foreign_cluster: Option<ForeignCluster>,
}

/// How the cluster of an existing server relates to the cluster of the backup.
struct ClusterMatch {
    /// Whether both have a common history, so that their terms, votes and logs can be compared.
    shares_history: bool,
    foreign_cluster: Option<ForeignCluster>,
}

/// An existing server whose members differ from those in the backup.
struct ForeignCluster {
    finding: Finding,
    /// The renaming that would map the backup's members to that server's members.
    suggested_rename: Option<Rename>,
}

impl Comparison<'_> {
    /// Reads the current state of the restored servers and their peers, and compares the staged
    /// state with it.
    pub(super) fn run(&self) -> Result<ComparisonOutcome, Error> {
        let peers = read_peers(self.options.peer_states, self.destinations)?;
        let mut cluster = self.initial_facts(&peers);
        let mut server_changes = Vec::new();
        let mut findings = Vec::new();

        for server in &self.destinations.servers {
            let name = server.directory_name.as_str();
            let staged = self.staged.server(name);
            let current = CurrentState::read(
                self.staged.stage.files.root(),
                &self.destinations.targets,
                name,
            )?;
            self.add_server_facts(staged, current.node(), &peers, &mut cluster);

            if let Some(reason) = current.unreadable_reason() {
                findings.push(safety_checks::unreadable_state_finding(name, reason));
            }
            findings.extend(self.check_directory_name(server, staged));
            server_changes.push(self.describe_change(server, staged, &current));
        }
        findings.extend(self.check_cluster(&cluster, &peers));
        findings.extend(self.check_backup());

        let suggested_rename = cluster
            .foreign_cluster
            .and_then(|foreign| foreign.suggested_rename);
        Ok(ComparisonOutcome {
            server_changes,
            findings,
            suggested_rename,
        })
    }

    /// Returns the facts that are known before the current state of any restored server is read.
    fn initial_facts(&self, peers: &[Node]) -> ClusterFacts {
        let has_snapshot = self
            .backup_nodes
            .iter()
            .any(|node| !node.info.snapshots.is_empty());
        let peer_configurations = peers
            .iter()
            .filter_map(|peer| self.renamed_configuration(peer));
        let staged_configurations = self
            .staged
            .report
            .nodes
            .iter()
            .filter_map(Node::latest_configuration);
        ClusterFacts {
            is_used: has_snapshot || peers.iter().any(Node::has_been_used),
            configurations: peer_configurations.chain(staged_configurations).collect(),
            ..ClusterFacts::default()
        }
    }

    /// Adds to `cluster` what the `staged` and the `current` state of one server show.
    fn add_server_facts(
        &self,
        staged: Option<&Node>,
        current: Option<&Node>,
        peers: &[Node],
        cluster: &mut ClusterFacts,
    ) {
        cluster.changes_state |=
            current.is_none() || current.map(NodeInfo::from) != staged.map(NodeInfo::from);
        if let Some(current) = current {
            cluster.is_used |= current.has_been_used();
            cluster
                .configurations
                .extend(self.renamed_configuration(current));
        }

        let Some(staged) = staged else { return };
        cluster.is_used |= staged.has_been_used();
        if let Some(current) = current {
            self.add_differences(staged, current, ComparedWith::SameServer, cluster);
        }
        for peer in peers {
            let compared_with = ComparedWith::Peer {
                is_used: peer.has_been_used(),
            };
            self.add_differences(staged, peer, compared_with, cluster);
        }
    }

    /// Describes one server before and after the restore.
    fn describe_change(
        &self,
        server: &ServerDestination,
        staged: Option<&Node>,
        current: &CurrentState,
    ) -> NodeChange {
        let current_info = match current {
            CurrentState::Readable(node) => Some(NodeInfo::from(node)),
            // Partly readable state is not shown, because some of its numbers are only defaults.
            CurrentState::Missing | CurrentState::Unreadable { .. } => None,
        };
        let directory = self
            .destinations
            .targets
            .dir(&server.directory_name)
            .path()
            .to_owned();
        NodeChange {
            id: server.backup_id.clone(),
            folder: directory.clone(),
            directory,
            now: current_info,
            now_unreadable: current.unreadable_reason().map(str::to_owned),
            after: staged.map(NodeInfo::from),
            head: staged.and_then(|node| node.head).map(|stored| stored.head),
        }
    }

    /// Returns the safety checks that the backup itself fails, followed by the findings of its
    /// verification.
    fn check_backup(&self) -> Vec<Finding> {
        let verify_findings = self.staged.report.findings.as_slice();
        let backup_findings = [self.staged.checksum_findings.as_slice(), verify_findings].concat();

        let mut findings = Vec::new();
        findings.extend(safety_checks::check_backup_valid(&backup_findings));
        findings.extend(safety_checks::check_log_start_covered(verify_findings));
        findings.extend(backup_findings);
        findings
    }

    /// Checks that op-conductor would find the restored server in its directory.
    fn check_directory_name(
        &self,
        server: &ServerDestination,
        staged: Option<&Node>,
    ) -> Option<Finding> {
        // A server that was removed from the cluster may be restored together with others, so
        // membership is required only of a single server.
        let required_members = match staged {
            Some(node) if self.destinations.servers.len() == 1 => node.latest_configuration(),
            _ => None,
        };
        let id = self.options.rename.id(&server.backup_id);
        safety_checks::check_directory_name(&server.directory_name, &id, required_members.as_ref())
    }

    /// Records in `cluster` what the `staged` server lacks compared with an `existing` one, and
    /// whether they belong to different clusters.
    fn add_differences(
        &self,
        staged: &Node,
        existing: &Node,
        compared_with: ComparedWith,
        cluster: &mut ClusterFacts,
    ) {
        let cluster_match = self.match_clusters(staged, existing);
        // A term and a vote that were only generated can be discarded safely.
        if cluster_match.shares_history && existing.planned_term().is_none() {
            let existing_info = self
                .options
                .rename
                .with_renamed_vote(NodeInfo::from(existing));
            cluster.regressions.extend(find_regressions(
                &staged.id,
                &existing_info,
                compared_with,
                &NodeInfo::from(staged),
            ));
        }
        if cluster.foreign_cluster.is_none() {
            cluster.foreign_cluster = cluster_match.foreign_cluster;
        }
    }

    /// Runs the safety checks that concern the cluster rather than one server.
    fn check_cluster(&self, cluster: &ClusterFacts, peers: &[Node]) -> Vec<Finding> {
        let rename = self.options.rename;
        let restored_ids: Vec<String> = self
            .destinations
            .servers
            .iter()
            .map(|server| rename.id(&server.backup_id))
            .collect();
        let missing_voters = missing_voters(&cluster.configurations, &restored_ids);
        let scope = if missing_voters.is_empty() && peers.is_empty() {
            RestoreScope::AllServers
        } else {
            RestoreScope::SomeServers
        };

        let mut findings = regression_findings(&cluster.regressions, scope);
        if let Some(foreign) = &cluster.foreign_cluster {
            findings.push(foreign.finding.clone());
        }
        if !missing_voters.is_empty() && cluster.is_used && cluster.changes_state {
            findings.push(safety_checks::partial_restore_finding(
                &restored_ids,
                &missing_voters,
            ));
        }
        // A cluster that has never been used has no servers at its old addresses.
        if cluster.is_used
            && let Some(newest) = newest_configuration(self.backup_nodes)
        {
            findings.extend(safety_checks::check_kept_addresses(
                &newest.configuration,
                rename,
            ));
        }
        findings
    }

    /// Returns the server's latest configuration with the new names, or `None` if it has none or
    /// the result is invalid.
    fn renamed_configuration(&self, node: &Node) -> Option<ConfigurationAt> {
        let mut latest = node.latest_configuration()?;
        latest.configuration = Arc::new(
            self.options
                .rename
                .configuration(&latest.configuration)
                .ok()?,
        );
        Some(latest)
    }

    /// Compares the cluster of an `existing` server, which may have the old or the new names, with
    /// the backup's cluster.
    fn match_clusters(&self, staged: &Node, existing: &Node) -> ClusterMatch {
        const SAME_CLUSTER: ClusterMatch = ClusterMatch {
            shares_history: true,
            foreign_cluster: None,
        };

        let (Some(existing_members), Some(staged_members)) = (existing.members(), staged.members())
        else {
            return SAME_CLUSTER;
        };
        if existing_members.configuration.servers.is_empty() {
            return SAME_CLUSTER;
        }
        let matches_old_names = newest_configuration(self.backup_nodes)
            .is_none_or(|backed_up| !are_different_clusters(&existing_members, &backed_up));
        if matches_old_names {
            return SAME_CLUSTER;
        }

        // All members may have moved since the backup. The log then still shows the common history.
        let shares_history = log_contains_head(existing, staged);
        let matches_new_names = !are_different_clusters(&existing_members, &staged_members);
        if matches_new_names {
            return ClusterMatch {
                shares_history,
                foreign_cluster: None,
            };
        }

        let finding = safety_checks::other_cluster_finding(
            &staged.id,
            &existing.id,
            &existing_members.configuration,
            &staged_members.configuration,
        );
        let suggested_rename = if shares_history {
            None
        } else {
            self.suggest_rename(&existing_members.configuration)
        };
        ClusterMatch {
            shares_history,
            foreign_cluster: Some(ForeignCluster {
                finding,
                suggested_rename,
            }),
        }
    }

    /// Returns the renaming that maps the backup's members to the `existing` members by position.
    /// Returns `None` if their numbers differ, or if the user already passed new names.
    fn suggest_rename(&self, existing: &Configuration) -> Option<Rename> {
        let backed_up = newest_configuration(self.backup_nodes)?.configuration;
        if !self.options.rename.is_empty() || backed_up.servers.len() != existing.servers.len() {
            return None;
        }
        let mut rename = Rename::default();
        for (old, new) in backed_up.servers.iter().zip(&existing.servers) {
            if old.id != new.id {
                rename.servers.push((old.id.clone(), new.id.clone()));
            }
            if old.address != new.address {
                rename
                    .addresses
                    .push((old.address.clone(), new.address.clone()));
            }
        }
        Some(rename)
    }
}

/// Returns the newest configuration of any server in the backup. A server that was down may still
/// list members that have been removed.
///
/// The manifest does not record the configuration's term, so it is 0.
pub(super) fn newest_configuration(nodes: &[NodeEntry]) -> Option<ConfigurationAt> {
    let configurations = nodes
        .iter()
        .filter_map(|node| node.info.configuration.as_ref());
    let ConfigurationInfo { index, servers } =
        configurations.max_by_key(|latest| latest.index)?.clone();
    Some(ConfigurationAt {
        index: Index(index),
        term: Term(0),
        configuration: Arc::new(Configuration { servers }),
    })
}

/// Returns whether two configurations have no member in common, or are different first entries of a
/// log.
///
/// The former is also true for one cluster before and after all of its members have changed.
fn are_different_clusters(left: &ConfigurationAt, right: &ConfigurationAt) -> bool {
    let are_both_initial = left.index == Index(1) && right.index == Index(1);
    !have_common_member(&left.configuration, &right.configuration)
        || (are_both_initial && !left.configuration.has_same_members(&right.configuration))
}

/// Returns the voters in the newest of `configurations` that are not restored.
fn missing_voters(configurations: &[ConfigurationAt], restored_ids: &[String]) -> Vec<String> {
    let Some(newest) = configurations
        .iter()
        .max_by_key(|latest| (latest.term, latest.index))
    else {
        return Vec::new();
    };
    newest
        .configuration
        .voters()
        .filter(|voter| !restored_ids.contains(&voter.id))
        .map(|voter| voter.id.clone())
        .collect()
}

/// Returns whether the log of `existing` has the unsafe head of `staged` at the same index.
fn log_contains_head(existing: &Node, staged: &Node) -> bool {
    let Some(stored) = staged.head else {
        return false;
    };
    let Ok(mut log) = Entries::open(&existing.path, Index(stored.index))
        .map(Entries::with_single_entry_first_chunk)
    else {
        return false;
    };
    let Ok(Some(entry)) = log.next_log() else {
        return false;
    };
    entries::block_head(&entry).is_some_and(|block| block.hash == stored.head.hash)
}
