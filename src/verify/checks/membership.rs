//! Checks the number of voters, and each server's configuration against the cluster's current one.

use std::sync::Arc;

use super::wording::describe_member_difference;
use crate::raft::{Configuration, ConfigurationAt, Server, Suffrage};
use crate::report::{Finding, FindingId};
use crate::state::{Node, current_configuration};
use crate::verify::history::ServerLogs;
use crate::verify::node_queries::{is_voter, newest_snapshot};

/// Warns about an even number of voters. The last voter raises the quorum, but not the fault
/// tolerance.
pub(crate) fn check_voter_count(members: &Configuration) -> Option<Finding> {
    let count = members.voters().count();
    if count == 0 || !count.is_multiple_of(2) {
        return None;
    }
    let message = format!(
        "the cluster has an even number of voters ({count}), which gives no more fault tolerance \
         than {}",
        count - 1
    );
    Some(Finding::warning(FindingId::EvenVoterCount, message))
}

/// Reports servers that missed a membership change that removed, demoted or moved them.
///
/// A server acts on the last configuration in its own log, whatever the cluster has decided since.
pub(crate) fn check_outdated(logs: ServerLogs<'_>) -> Vec<Finding> {
    let readable = logs
        .nodes()
        .iter()
        .filter(|node| node.known_log().is_some());
    // The most up-to-date log decides, not the highest configuration index. A partitioned leader
    // may have appended a configuration that the next leader has overwritten.
    let Some(current) = current_configuration(readable.clone()) else {
        return Vec::new();
    };
    let is_committed = is_on_quorum(&current, logs);

    let mut findings = Vec::new();
    for node in readable.filter(|node| !node.is_recovered()) {
        let Some(own) = differing_configuration(node, &current) else {
            continue;
        };
        let snapshot_covers_change =
            newest_snapshot(node).is_some_and(|snapshot| snapshot.index >= current.index);
        if own.index < current.index && snapshot_covers_change {
            findings.push(
                separate_recovery_error(&own, &current)
                    .in_node(&node.id)
                    .at_index(current.index.0),
            );
        } else if let Some(mut finding) = missed_change_warning(&node.id, &own, &current) {
            if !is_committed {
                finding.message += ". The change may not be committed, because it was found on \
                                    fewer than a quorum of the voters";
            }
            findings.push(finding.in_node(&node.id).at_index(current.index.0));
        }
    }
    findings
}

/// Returns the configuration that the server acts on, if it differs from the cluster's `current`
/// one.
fn differing_configuration(node: &Node, current: &ConfigurationAt) -> Option<ConfigurationAt> {
    let own = node.latest_configuration()?;
    // Generated logs share only their first entry. The later ones are specific to each server.
    let is_generated_suffix = node.is_freshly_generated() && own.index > current.index;
    if own.index == current.index
        || is_generated_suffix
        || have_same_members(&own.configuration, &current.configuration)
    {
        return None;
    }
    Some(own)
}

/// Returns the error for a snapshot that covers the `current` configuration's index, but has the
/// older configuration `own`. Only a recovery writes such a snapshot.
fn separate_recovery_error(own: &ConfigurationAt, current: &ConfigurationAt) -> Finding {
    let message = format!(
        "the snapshot has the configuration from index {}, although it covers the membership \
         change at index {} ({}). This server was recovered with a different peers.json, so it \
         belongs to a separate cluster",
        own.index,
        current.index,
        describe_member_difference(&own.configuration, &current.configuration)
    );
    Finding::error(FindingId::ConfigurationsDiffer, message)
}

/// Returns whether both configurations have the same members, in any order. Raft ignores the order,
/// and a manually written peers.json can have another one on each server.
pub(super) fn have_same_members(left: &Configuration, right: &Configuration) -> bool {
    if left == right {
        return true;
    }
    if left.servers.len() != right.servers.len() {
        return false;
    }
    // Sorting is slow for large clusters, and cannot help if the ids are already in the same order.
    let order_differs = left
        .servers
        .iter()
        .zip(&right.servers)
        .any(|(left, right)| !Arc::ptr_eq(left, right) && left.id != right.id);
    order_differs && sorted_members(left) == sorted_members(right)
}

fn sorted_members(members: &Configuration) -> Vec<Arc<Server>> {
    let mut servers = members.servers.clone();
    servers.sort_unstable_by(|left, right| {
        (&left.id, &left.address).cmp(&(&right.id, &right.address))
    });
    servers
}

/// Returns whether a quorum of the configuration's own voters has stored it.
fn is_on_quorum(entry: &ConfigurationAt, logs: ServerLogs<'_>) -> bool {
    let members = &entry.configuration;
    let holders = logs.iter().filter(|log| {
        log.has_entry(entry.index, entry.term)
            || log
                .node
                .latest_configuration()
                .is_some_and(|own| have_same_members(&own.configuration, members))
    });
    holders.filter(|log| is_voter(members, log.id())).count() >= members.quorum()
}

/// Returns a warning if the server `id` was removed, moved or demoted between its `own`
/// configuration and the `current` one.
fn missed_change_warning(
    id: &str,
    own: &ConfigurationAt,
    current: &ConfigurationAt,
) -> Option<Finding> {
    let before = own.configuration.server(id)?;
    let Some(after) = current.configuration.server(id) else {
        return Some(missed_removal_warning(before, own, current));
    };
    if after.address != before.address {
        let message = format!(
            "this server's address changed to {} at index {}, but its own configuration (index \
             {}) still has {}. The other servers connect only to the new address",
            after.address, current.index, own.index, before.address
        );
        return Some(Finding::warning(FindingId::AddressChanged, message));
    }
    if before.suffrage == Suffrage::Voter && after.suffrage != Suffrage::Voter {
        let message = format!(
            "this server was demoted to {} at index {}, but its own configuration (index {}) \
             still lists it as a voter. It will request votes without success until the leader \
             contacts it",
            after.suffrage, current.index, own.index
        );
        return Some(Finding::warning(FindingId::MembershipOutdated, message));
    }
    None
}

/// Returns the warning for a server that its `own` configuration lists as `removed`, and that the
/// `current` one no longer lists.
fn missed_removal_warning(
    removed: &Server,
    own: &ConfigurationAt,
    current: &ConfigurationAt,
) -> Finding {
    let effect = if removed.suffrage == Suffrage::Voter {
        "will request votes indefinitely and never rejoin"
    } else {
        "will never rejoin"
    };
    let mut message = format!(
        "this server was removed from the cluster at index {}, but its own configuration (index \
         {}) still lists it as a member. On this state, it {effect}",
        current.index, own.index
    );
    if let Some(successor) = current
        .configuration
        .servers
        .iter()
        .find(|server| server.address == removed.address)
    {
        message += &format!(". Its address now belongs to {}", successor.id);
    }
    Finding::warning(FindingId::MembershipOutdated, message)
}
