//! Checks whether all members, or at least a quorum of the voters, were among the checked servers.
//!
//! Less than a quorum (CLUSTER-013) is a note if only one server's directory was checked, or if no
//! checked server has ever run. It is a warning if the cluster may still be running on the
//! unchecked voters. It is an error if no voter has usable state, if an original voter's directory
//! is empty, or if too few other voters remain to form a quorum.

use std::collections::HashSet;

use super::wording::servers_with_verb;
use crate::raft::ConfigurationAt;
use crate::report::{Finding, FindingId, Severity};
use crate::state::{Node, members_of, newest_with_configuration};
use crate::verify::node_queries::{is_voter, last_index, usable_voters};

/// At most this many unchecked members get a finding of their own. The rest are counted.
const MAX_NAMED_MEMBERS: usize = 100;

/// Returns a note for each member that is not among `checked_ids`.
pub(crate) fn check_unchecked_members(nodes: &[Node], checked_ids: &HashSet<&str>) -> Vec<Finding> {
    let members = members_of(nodes);
    let mut unchecked = members
        .servers
        .iter()
        .filter(|server| !checked_ids.contains(server.id.as_str()));
    let mut findings = Vec::new();
    for server in unchecked.by_ref().take(MAX_NAMED_MEMBERS) {
        let message = "this member was not checked because its directory was not found";
        findings.push(Finding::note(FindingId::MembersNotChecked, message).in_node(&server.id));
    }

    let message = match unchecked.count() {
        0 => return findings,
        1 => "1 more member was not checked because its directory was not found".to_owned(),
        count => format!(
            "{count} more members were not checked because their directories were not found"
        ),
    };
    findings.push(Finding::note(FindingId::MembersNotChecked, message));
    findings
}

/// Reports that usable state was found for fewer than a quorum of the voters.
///
/// Only a quorum is certain to include a server that has every committed entry. If
/// `is_single_server`, the caller asked about one server, so the finding is only a note.
pub(crate) fn check_quorum_present(nodes: &[&Node], is_single_server: bool) -> Option<Finding> {
    let newest = newest_with_configuration(nodes.iter().copied())?;
    let voters = CheckedVoters::new(nodes, newest.members()?);
    if voters.total == 0 || voters.form_quorum(newest) {
        return None;
    }

    let is_unused = !nodes.iter().any(|node| node.has_been_used());
    let severity = if is_single_server || is_unused {
        Severity::Note
    } else if voters.cluster_may_run_elsewhere(newest) {
        Severity::Warning
    } else {
        Severity::Error
    };
    let message = match voters.usable[..] {
        [id] if is_single_server => format!(
            "only {id} was checked, so the quorum of {} of {} voters was not checked",
            voters.quorum, voters.total
        ),
        _ => voters.describe_shortfall(),
    };
    Some(Finding::with_severity(
        FindingId::QuorumNotPresent,
        severity,
        message,
    ))
}

/// The voters of a configuration, grouped by the state that was found for them.
struct CheckedVoters<'a> {
    entry: ConfigurationAt,
    total: usize,
    quorum: usize,
    /// Ids of the voters that can start and have entries.
    usable: Vec<&'a str>,
    /// Ids of the voters that have neither an entry nor a snapshot.
    empty: Vec<&'a str>,
}

impl<'a> CheckedVoters<'a> {
    fn new(nodes: &[&'a Node], entry: ConfigurationAt) -> CheckedVoters<'a> {
        let members = &entry.configuration;
        CheckedVoters {
            total: members.voters().count(),
            quorum: members.quorum(),
            usable: usable_voters(nodes.iter().copied(), members),
            empty: nodes
                .iter()
                .filter(|node| is_voter(members, &node.id) && node.is_empty())
                .map(|node| node.id.as_str())
                .collect(),
            entry,
        }
    }

    /// Returns whether the checked voters are a quorum. Empty voters count only if the
    /// configuration is the last entry of the `newest` log, because a new voter has had no time
    /// to receive any.
    fn form_quorum(&self, newest: &Node) -> bool {
        let just_added = if self.entry.index == last_index(newest) {
            self.empty.len()
        } else {
            0
        };
        self.usable.len() + just_added >= self.quorum
    }

    /// Returns whether the cluster can be healthy, given the voters that were not checked.
    fn cluster_may_run_elsewhere(&self, newest: &Node) -> bool {
        if self.usable.is_empty() {
            return false;
        }
        if self.empty.is_empty() {
            let other_voter_count = self.total - self.usable.len();
            return other_voter_count >= self.quorum;
        }
        // A voter that was added after the start of the log may not have received anything yet.
        let Some(first) = &newest.log.first_configuration else {
            return false;
        };
        let were_added_later = self
            .empty
            .iter()
            .all(|id| first.configuration.server(id).is_none());
        were_added_later && self.total - self.empty.len() >= self.quorum
    }

    /// Returns the message that says how many voters are usable, and what the lack of a quorum
    /// risks.
    fn describe_shortfall(&self) -> String {
        let names = if self.usable.is_empty() {
            String::new()
        } else {
            format!(" ({})", self.usable.join(", "))
        };
        let consequence = if self.empty.is_empty() {
            "No leader can be elected without the other voters, which may have more committed \
             entries"
                .to_owned()
        } else {
            format!(
                "{} empty but may have had committed entries, and an empty server can vote for a \
                 leader that lacks those entries",
                servers_with_verb(&self.empty, "is", "are")
            )
        };
        format!(
            "usable state was found for {} of {} voters{names}, but the configuration at index {} \
             requires a quorum of {}. {consequence}",
            self.usable.len(),
            self.total,
            self.entry.index,
            self.quorum
        )
    }
}
