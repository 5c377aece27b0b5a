//! Situations that the search does not model, and in which its remedy would be wrong or premature.

use super::Repair;
use super::cluster_model::ClusterModel;
use super::finding_queries::{has_error, has_severity, servers_with_finding};
use super::recovery::salvageable_servers;
use super::search::Remedy;
use crate::report::{FindingId, Severity};
use crate::state::{Node, current_configuration};
use crate::verify::checks::forks::{renamed_servers, stored_configurations};
use crate::verify::checks::go_tool;
use crate::verify::node_queries::{
    has_run_since_recovery, is_known_to_have_run, is_voter, latest_head, node_ids,
};

impl ClusterModel<'_> {
    /// Returns the repair that takes precedence over `remedy`, if any.
    pub(super) fn advise_on_special_case(&self, remedy: Remedy) -> Option<Repair> {
        self.replace_go_tool_state()
            .or_else(|| self.rename_copied_directories())
            .or_else(|| self.clarify_before_discarding_state(remedy))
            .or_else(|| self.resolve_pending_change(remedy))
    }

    /// Returns the repair for servers that all have state of the early Go tool, or no state.
    fn replace_go_tool_state(&self) -> Option<Repair> {
        let affected = servers_with_finding(self.report, FindingId::EarlyGoToolState);
        let nodes = &self.report.nodes;
        let all_affected_or_empty = nodes
            .iter()
            .all(|node| affected.contains(&node.id) || node.is_empty());
        if self.may_have_run || !all_affected_or_empty {
            return None;
        }
        let members = nodes.iter().find_map(go_tool::intended_members)?;
        // The Go tool recorded a vote on the initial leader only, and by id.
        let voted_for = nodes
            .iter()
            .filter_map(|node| node.known_stable()?.vote())
            .find_map(|(_, id)| members.voters().find(|voter| voter.id == id));
        let leader = voted_for.or_else(|| members.voters().next())?;
        Some(Repair::Regenerate {
            servers: members.servers.clone(),
            leader: leader.id.clone(),
            has_head: false,
        })
    }

    /// Returns the repair for directories that are not named after any past or present member,
    /// while members are missing for a quorum. Such directories are probably renamed copies.
    fn rename_copied_directories(&self) -> Option<Repair> {
        if self.unchecked.is_empty() || self.has_healthy_quorum() {
            return None;
        }
        let mut copies = self.report.cluster_nodes();
        copies.retain(|node| {
            !stored_configurations(node).any(|(_, members)| members.server(&node.id).is_some())
        });

        // Beside correctly named directories, an unknown name may also be that of a new server, or
        // of one that was added and removed again. More evidence is then required.
        if copies.len() < self.report.nodes.len() {
            if copies
                .iter()
                .any(|node| self.is_named_after_one_unchecked_member(node))
            {
                copies.retain(|node| self.is_named_after_one_unchecked_member(node));
            } else {
                copies.retain(|node| node.members().is_some());
            }
        }
        if copies.is_empty() {
            return None;
        }
        Some(Repair::RenameCopies {
            directories: node_ids(copies),
            members: self.unchecked_member_ids(),
        })
    }

    /// Returns whether the directory's name contains the id of exactly one unchecked member.
    fn is_named_after_one_unchecked_member(&self, node: &Node) -> bool {
        self.unchecked
            .iter()
            .filter(|member| is_named_after(&node.id, &member.id))
            .count()
            == 1
    }

    /// Returns a repair that must come before a remedy that discards any state. It applies if
    /// a recovery or restore is incomplete, or if it is unclear which cluster the state belongs to.
    fn clarify_before_discarding_state(&self, remedy: Remedy) -> Option<Repair> {
        if !remedy.discards_state() {
            return None;
        }
        // The plan of a minority may have the latest block, so a new plan must see all servers.
        if self.report.has_finding(FindingId::RecoveryPlansDiffer)
            && !self.report.nodes.iter().any(is_known_to_have_run)
        {
            return Some(self.build_repair(Remedy::Recover));
        }
        // Recovered servers wait for their initial leader, and have committed nothing yet.
        let recovered = self
            .report
            .nodes
            .iter()
            .filter(|node| node.is_recovered() && !self.faulty.contains(&node.id));
        if recovered.count() >= self.members.quorum() && !self.faulty.is_empty() {
            return Some(Repair::ApplyPlan {
                servers: self.faulty.clone(),
                not_in_plan: Vec::new(),
            });
        }

        let foreign = servers_with_finding(self.report, FindingId::ConfigurationsDiffer);
        if !foreign.is_empty()
            && let Some(repair) = self.finish_partial_restore()
        {
            return Some(repair);
        }
        self.advise_on_unknown_members()
            .or_else(|| self.separate_clusters(foreign))
            .or_else(|| self.finish_partial_recovery())
    }

    /// Returns the repair for a restore that renamed the members on only some servers.
    fn finish_partial_restore(&self) -> Option<Repair> {
        let renamed_ids = renamed_servers(&self.report.nodes);
        let (renamed, unchanged): (Vec<&Node>, Vec<&Node>) = self
            .report
            .nodes
            .iter()
            .partition(|node| renamed_ids.contains(&node.id));
        // If one side has run since, the backup lacks the entries that it has committed.
        let renamed_end = renamed.into_iter().map(Node::last_log_id).max()?;
        if unchanged.iter().copied().map(Node::last_log_id).max() != Some(renamed_end) {
            return None;
        }
        Some(Repair::RestoreAll {
            unchanged: node_ids(unchanged),
            renamed: renamed_ids,
        })
    }

    /// Returns the repair for state that does not show who the cluster's members are.
    pub(super) fn advise_on_unknown_members(&self) -> Option<Repair> {
        let nodes = &self.report.nodes;
        let has_wrong_members = nodes.len() == 1
            && !servers_with_finding(self.report, FindingId::BootstrappedAlone).is_empty();
        let are_members_unknown = self.members.servers.is_empty() || has_wrong_members;
        if nodes.is_empty() || !are_members_unknown {
            return None;
        }
        Some(Repair::RejoinOrSalvage {
            servers: node_ids(nodes),
            corrupt: salvageable_servers(nodes),
            may_be_new: self.faulty.is_empty(),
        })
    }

    /// Returns the repair to choose between several clusters.
    ///
    /// There is nothing to choose if the majority has a healthy quorum and the latest block, and no
    /// `foreign` server has run as a voter elsewhere.
    fn separate_clusters(&self, foreign: Vec<String>) -> Option<Repair> {
        if foreign.is_empty() {
            return None;
        }
        let (foreign_nodes, own_nodes): (Vec<&Node>, Vec<&Node>) = self
            .report
            .nodes
            .iter()
            .partition(|node| foreign.contains(&node.id));
        let foreign_ran_on_its_own = foreign_nodes
            .iter()
            .any(|node| self.has_run_as_voter_elsewhere(node));
        let has_unknown_foreign_head = foreign_nodes.iter().any(|node| node.has_unknown_head());
        let foreign_latest = latest_head(foreign_nodes).map(|head| (head.timestamp, head.number));
        let own_latest = latest_head(own_nodes).map(|head| (head.timestamp, head.number));

        let majority_has_latest_block = foreign_latest <= own_latest && !has_unknown_foreign_head;
        if self.has_healthy_quorum() && majority_has_latest_block && !foreign_ran_on_its_own {
            return None;
        }
        Some(Repair::SeparateClusters {
            foreign,
            others: node_ids(self.report.cluster_nodes()),
        })
    }

    /// Returns whether the server is no member of this cluster, but has run as a voter of its own.
    fn has_run_as_voter_elsewhere(&self, node: &Node) -> bool {
        !self.is_member(&node.id)
            && node.has_been_used()
            && node
                .members()
                .is_some_and(|entry| is_voter(&entry.configuration, &node.id))
    }

    /// Returns the repair for recovered servers beside servers that still have their old state,
    /// unless the latter have run since the recovery was planned.
    fn finish_partial_recovery(&self) -> Option<Repair> {
        let mut nodes = self.report.cluster_nodes();
        nodes.retain(|node| node.is_recovered() || node.has_been_used());
        let (recovered, used): (Vec<&Node>, Vec<&Node>) =
            nodes.into_iter().partition(|node| node.is_recovered());
        if !self.report.has_finding(FindingId::FreshServerInUsedCluster)
            || recovered.is_empty()
            || used.is_empty()
        {
            return None;
        }
        let is_plan_outdated = used.iter().any(|used| {
            recovered
                .iter()
                .any(|recovered| has_run_since_recovery(used, recovered))
        });
        if is_plan_outdated {
            return None;
        }

        let planned = current_configuration(recovered.iter().copied());
        let (kept, removed): (Vec<&Node>, Vec<&Node>) = used.into_iter().partition(|node| {
            planned
                .as_ref()
                .is_none_or(|entry| entry.configuration.server(&node.id).is_some())
        });
        if kept.is_empty() {
            // The plan is fully applied. Only servers that it removes still have old state.
            Some(Repair::ApplyPlan {
                servers: Vec::new(),
                not_in_plan: node_ids(removed),
            })
        } else {
            Some(Repair::FinishRecovery {
                recovered: node_ids(recovered),
                others: node_ids(kept),
            })
        }
    }

    /// Returns the repair for a membership change that cost the quorum, if nothing else is wrong.
    fn resolve_pending_change(&self, remedy: Remedy) -> Option<Repair> {
        let forecast = &self.report.forecast;
        let change = forecast.pending_change.as_ref()?;
        let changed_id = &change.server.id;
        let mut awaited = self.reachable_unchecked_voter_ids();
        let is_only_fault = match remedy {
            Remedy::Start => !has_severity(self.report, Severity::Error),
            // With another voter that may be running, the leader can correct the address instead.
            Remedy::ChangeAddresses => {
                awaited.is_empty()
                    && forecast
                        .unreachable_members
                        .iter()
                        .all(|member| member.id == *changed_id)
                    && !has_error(self.report, FindingId::QuorumNotPresent)
            }
            Remedy::Regenerate | Remedy::AlignHead | Remedy::Rejoin | Remedy::Recover => false,
        };
        if !self.report.has_finding(FindingId::MembershipChangePending) || !is_only_fault {
            return None;
        }

        if forecast.capabilities.is_reachable(changed_id) && !awaited.contains(changed_id) {
            awaited.push(changed_id.clone());
        }
        // The entry can be truncated only if no block follows it.
        let cut_from = if change.is_last_entry {
            change.holders.clone()
        } else {
            Vec::new()
        };
        Some(Repair::ResolveMembershipChange {
            index: change.index,
            server: change.server.clone(),
            awaited,
            cut_from,
        })
    }
}

/// Returns whether the name `directory` contains `id` as a whole word. For the id `n1`, that is
/// true of `host-n1`, but not of `n10`.
pub(crate) fn is_named_after(directory: &str, id: &str) -> bool {
    directory.match_indices(id).any(|(start, _)| {
        let before = &directory[..start];
        let after = &directory[start + id.len()..];
        !before.ends_with(char::is_alphanumeric) && !after.starts_with(char::is_alphanumeric)
    })
}
