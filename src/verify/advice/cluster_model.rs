//! The model of the cluster on which remedies are tried: its healthy, faulty and unchecked servers.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::finding_queries::{HeadProblem, faulty_servers, head_problem};
use crate::payload::{Fault, Release};
use crate::raft::{Configuration, Server, Suffrage, Term};
use crate::state::{Node, current_configuration};
use crate::verify::Report;
use crate::verify::forecast::{Capabilities, UnreachableMember};
use crate::verify::node_queries::{current_term, has_known_stores, is_checked, is_voter, node_ids};

/// The cluster as its disks show it, assuming that the problems of the hosts have been fixed.
pub(super) struct ClusterModel<'a> {
    pub report: &'a Report,
    pub members: Arc<Configuration>,
    /// Ids of the voters that can vote, have lost no state and have no error.
    pub healthy: Vec<String>,
    /// Ids of the servers that have an error in their own state, whether or not they are members.
    pub faulty: Vec<String>,
    /// The members whose directories were not found.
    pub unchecked: Vec<Arc<Server>>,
    pub head_problem: Option<HeadProblem>,
    /// Whether any checked server may have run.
    pub may_have_run: bool,
    /// Whether a quorum still has its generated state, so that nothing can have been committed.
    pub is_unused: bool,
}

impl ClusterModel<'_> {
    /// Sorts the servers of `report` into healthy, faulty and unchecked ones.
    pub(super) fn new(report: &Report) -> ClusterModel<'_> {
        let nodes = &report.nodes;
        let faulty = faulty_servers(report);
        // The forecast's capabilities include faults of the host, which must not lead to a
        // recovery.
        let capabilities = Capabilities::new(
            nodes,
            &report.forecast.unreachable_members,
            &report.findings,
        );
        let generated_terms: BTreeSet<Term> =
            nodes.iter().filter_map(Node::generated_term).collect();
        let may_have_run = nodes.iter().any(|node| node.may_have_run(&generated_terms));

        // Beside a server that has run, an empty or freshly generated one has lost its state.
        let intact: Vec<&Node> = nodes
            .iter()
            .filter(|node| {
                let has_lost_state = may_have_run && node.is_freshly_generated();
                let has_fault = faulty.contains(&node.id) || capabilities.cannot_append(&node.id);
                has_known_stores(node) && !has_fault && node.members().is_some() && !has_lost_state
            })
            .collect();
        let members = most_reliable_members(&intact, report);
        let healthy = node_ids(
            intact
                .into_iter()
                .filter(|node| is_voter(&members, &node.id) && capabilities.can_vote(&node.id)),
        );

        let unused_voters = nodes
            .iter()
            .filter(|node| is_voter(&members, &node.id) && is_unused(node, &generated_terms));
        let is_unused = !may_have_run && unused_voters.count() >= members.quorum();
        let unchecked = members
            .servers
            .iter()
            .filter(|member| !is_checked(nodes, &member.id))
            .cloned()
            .collect();
        ClusterModel {
            report,
            members,
            healthy,
            faulty,
            unchecked,
            head_problem: head_problem(report),
            may_have_run,
            is_unused,
        }
    }

    pub(super) fn is_member(&self, id: &str) -> bool {
        self.members.server(id).is_some()
    }

    pub(super) fn has_healthy_quorum(&self) -> bool {
        self.healthy.len() >= self.members.quorum()
    }

    pub(super) fn unchecked_member_ids(&self) -> Vec<String> {
        self.unchecked
            .iter()
            .map(|member| member.id.clone())
            .collect()
    }

    pub(super) fn unchecked_voter_ids(&self) -> Vec<String> {
        self.unchecked
            .iter()
            .filter(|member| member.suffrage == Suffrage::Voter)
            .map(|member| member.id.clone())
            .collect()
    }

    pub(super) fn reachable_unchecked_voter_ids(&self) -> Vec<String> {
        let mut ids = self.unchecked_voter_ids();
        ids.retain(|id| self.report.forecast.capabilities.is_reachable(id));
        ids
    }

    /// Returns the releases that can decode all stored heads, if the requested release cannot.
    pub(super) fn releases_that_read_heads(&self) -> Option<String> {
        let release = self.report.release?;
        let nodes = &self.report.nodes;
        if nodes.iter().any(|node| node.has_newer_format_than(release)) {
            return Some("releases that support the format of the latest blocks".to_owned());
        }
        if nodes
            .iter()
            .any(|node| node.has_empty_snapshot_for(release))
        {
            return Some(Release::describe_without(Fault::SnapshotNeedsBlock));
        }
        let layouts = nodes.iter().filter_map(Node::head_layout);
        layouts
            .filter(|layout| !release.can_decode(*layout))
            .max()
            .map(Release::describe_decoders)
    }
}

/// Returns whether the server has its generated state, or was started before that state was in
/// place. In the second case it is empty and has seen no term.
fn is_unused(node: &Node, generated_terms: &BTreeSet<Term>) -> bool {
    let was_started_early = node.is_empty() && current_term(node) == Some(Term(0));
    node.is_freshly_generated() || (was_started_early && !generated_terms.is_empty())
}

/// Returns the members according to the `intact` servers, or else the readable ones, or else any
/// server of the cluster.
fn most_reliable_members(intact: &[&Node], report: &Report) -> Arc<Configuration> {
    let cluster_nodes = report.cluster_nodes();
    current_configuration(intact.iter().copied())
        .or_else(|| {
            current_configuration(
                cluster_nodes
                    .iter()
                    .copied()
                    .filter(|node| has_known_stores(node)),
            )
        })
        .or_else(|| current_configuration(cluster_nodes))
        .map(|entry| entry.configuration)
        .unwrap_or_default()
}

/// Returns whether a leader would reach itself at some member's address, and step down.
pub(super) fn deposes_leaders(unreachable: &[UnreachableMember]) -> bool {
    unreachable.iter().any(|member| member.is_loopback)
}
