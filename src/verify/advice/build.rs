//! Turns the chosen remedy into a [`Repair`], with the details that the operator needs.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::cluster_model::ClusterModel;
use super::finding_queries::{HeadProblem, has_severity, servers_with_finding};
use super::recovery::salvageable_servers;
use super::search::{Remedy, Unchecked};
use super::{
    ClusterWarnings, NewestEntry, PartlyCheckedCluster, QuorumLoss, Repair, UncheckedMembers,
};
use crate::raft::Server;
use crate::report::{FindingId, Severity};
use crate::state::Node;
use crate::verify::node_queries::{
    has_known_stores, is_voter, last_index, most_up_to_date, node_ids,
};
use crate::verify::vote_records::stored_vote;

/// The order in which the voters must be started. Both lists are empty if it does not matter.
#[derive(Default)]
struct StartOrder {
    first: Vec<String>,
    rest: Vec<String>,
}

impl ClusterModel<'_> {
    /// Returns the repair that tells the operator how to carry out `remedy`.
    pub(super) fn build_repair(&self, remedy: Remedy) -> Repair {
        match remedy {
            Remedy::Start => self.advise_start(),
            Remedy::Regenerate => self.advise_regeneration(),
            Remedy::ChangeAddresses => self.advise_address_change(),
            Remedy::AlignHead => self.advise_head_alignment(),
            Remedy::Rejoin => self.advise_rejoin(),
            Remedy::Recover => self.advise_recovery(),
        }
    }

    /// Returns the repair that generates the state of the same members again, with reachable
    /// addresses.
    fn advise_regeneration(&self) -> Repair {
        Repair::Regenerate {
            servers: self
                .members
                .servers
                .iter()
                .map(|member| self.with_reachable_address(member))
                .collect(),
            leader: self.choose_initial_leader().unwrap_or_default(),
            has_head: self.report.nodes.iter().any(Node::may_have_head),
        }
    }

    /// Returns the repair that gives the unreachable members other addresses.
    fn advise_address_change(&self) -> Repair {
        Repair::ChangeAddresses {
            unreachable: self.report.forecast.unreachable_members.clone(),
            members: self.members.servers.clone(),
            leader_can_commit: self.can_commit(Unchecked::Running),
            unchecked: self.unchecked_voter_ids(),
        }
    }

    /// Returns the repair that makes the unsafe head and the execution clients agree.
    fn advise_head_alignment(&self) -> Repair {
        Repair::AlignHead {
            stored: self.unsafe_head_number(),
            clients_can_catch_up: self.head_problem == Some(HeadProblem::ClientsLag),
            unchecked: self.unchecked_voter_ids(),
        }
    }

    /// Returns the block number of the unsafe head that the next leader would sequence on.
    fn unsafe_head_number(&self) -> Option<u64> {
        self.report
            .forecast
            .sequencing
            .head()
            .map(|head| head.number)
    }

    /// Returns the next step for Raft state that has no error of its own.
    fn advise_start(&self) -> Repair {
        // Any remaining error is about the requested release or about an expectation.
        if has_severity(self.report, Severity::Error) {
            return match self.releases_that_read_heads() {
                Some(readers) => Repair::ChangeRelease { readers },
                // The operator must reconcile the state with what it was expected to be.
                None => Repair::MatchExpected,
            };
        }
        let leftovers = servers_with_finding(self.report, FindingId::LeftoverCopy);
        if let Some(newest) = most_up_to_date(&self.report.nodes)
            && !leftovers.is_empty()
        {
            return Repair::CheckRunningCluster {
                server: newest.id.clone(),
                leftovers,
            };
        }
        if let Some(repair) = self
            .advise_on_unknown_members()
            .or_else(|| self.advise_on_partial_cluster())
        {
            return repair;
        }

        // A member of a cluster that has never run cannot have lost anything.
        let servers = if self.is_unused {
            Vec::new()
        } else {
            self.unchecked.clone()
        };
        let unchecked = UncheckedMembers {
            servers,
            intact: self.healthy.clone(),
        };
        if has_severity(self.report, Severity::Warning) {
            self.advise_on_warnings(unchecked)
        } else {
            Repair::NotNeeded {
                newest: self.newest_entry(),
                unchecked,
            }
        }
    }

    /// Returns the repair for healthy servers that are too few to show the state of the cluster.
    fn advise_on_partial_cluster(&self) -> Option<Repair> {
        let lacks_quorum = self.report.has_finding(FindingId::QuorumNotPresent);
        if lacks_quorum
            && let [node] = self.report.nodes.as_slice()
            && has_logged_own_removal(node)
        {
            // The only checked server was removed, so it is not expected to have a quorum.
            return Some(Repair::ReadWarnings(ClusterWarnings {
                start_first: Vec::new(),
                start_later: Vec::new(),
                removed: vec![node.id.clone()],
                non_members: Vec::new(),
                copied: Vec::new(),
                unchecked: UncheckedMembers {
                    servers: Vec::new(),
                    intact: self.healthy.clone(),
                },
            }));
        }
        if lacks_quorum && self.report.forecast.is_single_server {
            // One server was checked on its own host, where the others cannot be seen.
            return Some(Repair::NotNeededOnThisHost {
                server: self
                    .report
                    .nodes
                    .first()
                    .map(|node| node.id.clone())
                    .unwrap_or_default(),
                others: self.unchecked_voter_ids(),
                has_warnings: has_severity(self.report, Severity::Warning),
            });
        }
        if lacks_quorum || (!self.is_unused && self.election_needs_unchecked_voters()) {
            return Some(Repair::VerifyOtherServers {
                unchecked: self.unchecked_member_ids(),
            });
        }
        None
    }

    /// Returns whether a leader can be elected, but only with voters that were not checked.
    fn election_needs_unchecked_voters(&self) -> bool {
        self.report.forecast.election.needs_unchecked_voters()
    }

    /// Returns the cluster's newest entry, or `None` if no server has run.
    fn newest_entry(&self) -> Option<NewestEntry> {
        let nodes = self.report.cluster_nodes();
        if !nodes.iter().any(|node| node.has_been_used()) {
            return None;
        }
        let append_times = nodes.iter().filter_map(|node| node.known_log()?.times);
        Some(NewestEntry {
            index: last_index(most_up_to_date(nodes.iter().copied())?),
            appended_at: append_times.map(|(_, last)| last).max(),
            block: self.unsafe_head_number(),
        })
    }

    /// Returns the repair for a cluster that works, but has warnings.
    fn advise_on_warnings(&self, unchecked: UncheckedMembers) -> Repair {
        // A server that was only demoted needs no action, because the leader will contact it.
        let mut removed = servers_with_finding(self.report, FindingId::MembershipOutdated);
        removed.retain(|id| !self.is_member(id));

        let mut copied = servers_with_finding(self.report, FindingId::DirectoryOfOtherServer);
        copied.retain(|id| self.is_member(id));

        let mut non_members = if self.members.servers.is_empty() {
            Vec::new()
        } else {
            node_ids(&self.report.nodes)
        };
        non_members.retain(|id| {
            !self.is_member(id) && !removed.contains(id) && !self.is_removal_uncommitted(id)
        });

        let order = self.start_order();
        Repair::ReadWarnings(ClusterWarnings {
            start_first: order.first,
            start_later: order.rest,
            removed,
            non_members,
            copied,
            unchecked,
        })
    }

    /// Returns the start order that preserves entries which fewer than a quorum have.
    ///
    /// The server that has those entries is started with just enough voters for a quorum. Every
    /// winner then needs its vote, and so must have the entries too.
    fn start_order(&self) -> StartOrder {
        let Some(holder) = servers_with_finding(self.report, FindingId::LogEndUnderReplicated)
            .into_iter()
            .next()
        else {
            return StartOrder::default();
        };
        let mut others: Vec<&Node> = self
            .report
            .nodes
            .iter()
            .filter(|node| node.id != holder && is_voter(&self.members, &node.id))
            .collect();
        // Healthy voters come first, and among them those with the most up-to-date logs.
        others.sort_by_key(|node| {
            (
                !self.healthy.contains(&node.id),
                Reverse(node.last_log_id()),
            )
        });
        // The holder itself has the remaining vote of the quorum.
        let needed_count = self.members.quorum().saturating_sub(1).min(others.len());
        let rest = others.split_off(needed_count);

        let mut first = vec![holder];
        first.extend(node_ids(others));
        StartOrder {
            first,
            rest: node_ids(rest),
        }
    }

    /// Returns whether another server still lists `id` as a member, and fewer than a quorum have
    /// dropped it. The next leader may then overwrite the removal.
    fn is_removal_uncommitted(&self, id: &str) -> bool {
        let mut old_members = None;
        let mut servers_with_removal = Vec::new();
        for node in &self.report.nodes {
            let Some(entry) = node.latest_configuration() else {
                continue;
            };
            if entry.configuration.server(id).is_none() {
                servers_with_removal.push(&node.id);
            } else if node.id != id {
                old_members.get_or_insert(entry.configuration);
            }
        }
        let Some(old_members) = old_members else {
            return false;
        };
        let removal_count = old_members
            .voters()
            .filter(|voter| servers_with_removal.contains(&&voter.id))
            .count();
        removal_count < old_members.quorum()
    }

    /// Returns the initial leader for regenerated state: the member that most of the unused state
    /// votes for, or else the only possible winner, or else the first voter.
    fn choose_initial_leader(&self) -> Option<String> {
        let mut vote_counts: BTreeMap<String, usize> = BTreeMap::new();
        for vote in self
            .report
            .nodes
            .iter()
            .filter(|node| node.is_planned())
            .filter_map(stored_vote)
        {
            *vote_counts.entry(vote.candidate).or_default() += 1;
        }
        if let Some((id, _)) = vote_counts.into_iter().max_by_key(|(_, count)| *count)
            && self.is_member(&id)
        {
            return Some(id);
        }
        if let Some([only_winner]) = self.report.winners.as_deref() {
            return Some(only_winner.clone());
        }
        self.members.voters().next().map(|voter| voter.id.clone())
    }

    /// Returns `member`. If it is unreachable, its address is replaced with the one that was
    /// probably intended, or with a placeholder.
    fn with_reachable_address(&self, member: &Arc<Server>) -> Arc<Server> {
        let unreachable = self
            .report
            .forecast
            .unreachable_members
            .iter()
            .find(|unreachable| unreachable.ids().any(|id| id == member.id));
        let Some(unreachable) = unreachable else {
            return Arc::clone(member);
        };
        let address = unreachable
            .intended_address
            .as_deref()
            .unwrap_or("HOST:PORT")
            .to_owned();
        Arc::new(Server {
            address,
            ..Server::clone(member)
        })
    }

    /// Returns the repair that re-adds the faulty members. Its variant says whose quorum that takes.
    fn advise_rejoin(&self) -> Repair {
        let servers: Vec<Arc<Server>> = self
            .members
            .servers
            .iter()
            .filter(|member| self.faulty.contains(&member.id))
            .cloned()
            .collect();
        if servers.is_empty() {
            // No faulty directory belongs to a member, so there is nothing to re-add.
            return Repair::MoveNonMembersAside {
                servers: self.faulty.clone(),
            };
        }
        if self.has_healthy_quorum() {
            debug_assert!(
                self.healthy.iter().all(|id| !self.faulty.contains(id)),
                "the quorum must not depend on a server whose state is discarded"
            );
            return Repair::Rejoin {
                servers,
                intact: self.healthy.clone(),
                quorum: self.members.quorum(),
                shared: servers_with_finding(self.report, FindingId::DirectoryOfOtherServer),
            };
        }

        Repair::RejoinWithUnchecked(PartlyCheckedCluster {
            servers,
            unchecked: self.unchecked_voter_ids(),
            intact: self.healthy.clone(),
            corrupt: salvageable_servers(&self.report.nodes),
        })
    }

    /// Returns the sorted ids of the servers that have no error, but were rolled back or wiped.
    fn rolled_back_or_wiped_ids(&self) -> Vec<String> {
        let wiped = self
            .report
            .nodes
            .iter()
            .filter(|node| node.is_empty())
            .map(|node| node.id.as_str());
        let mut ids: BTreeSet<String> = self
            .report
            .rolled_back_servers()
            .chain(wiped)
            .map(str::to_owned)
            .collect();
        ids.retain(|id| !self.faulty.contains(id));
        ids.into_iter().collect()
    }

    /// Returns the id of the server with the most up-to-date readable log. Among equals, one that
    /// is not faulty is preferred.
    fn newest_readable_server_id(&self) -> Option<String> {
        let mut candidates = self.report.cluster_nodes();
        candidates.retain(|node| node.known_log().is_some());
        // Generated state has a high term, but has none of the entries of a cluster that has run.
        if self.may_have_run {
            candidates.retain(|node| !node.is_freshly_generated());
        }
        let newest = candidates
            .into_iter()
            .max_by_key(|node| (node.last_log_id(), !self.faulty.contains(&node.id)))?;
        Some(newest.id.clone())
    }

    /// Returns the repair that recovers the cluster, with the servers that the recovery can draw on.
    fn advise_recovery(&self) -> Repair {
        let nodes = &self.report.nodes;
        let unchecked_are_quorum = self.unchecked_voter_ids().len() >= self.members.quorum();
        let lacks_only_unchecked_votes =
            self.election_needs_unchecked_voters() && self.faulty.is_empty();
        Repair::Recover(QuorumLoss {
            readable: node_ids(nodes.iter().filter(|node| has_known_stores(node))),
            broken: self.faulty.clone(),
            unchecked: self.unchecked_member_ids(),
            newest: self.newest_readable_server_id(),
            may_run_elsewhere: unchecked_are_quorum || lacks_only_unchecked_votes,
            corrupt: salvageable_servers(nodes),
            rolled_back: self.rolled_back_or_wiped_ids(),
        })
    }
}

/// Returns whether the server is a member in its first configuration, but not in its current one.
fn has_logged_own_removal(node: &Node) -> bool {
    let was_member = node
        .log
        .first_configuration
        .as_ref()
        .is_some_and(|entry| entry.configuration.server(&node.id).is_some());
    was_member
        && node
            .members()
            .is_some_and(|entry| entry.configuration.server(&node.id).is_none())
}
