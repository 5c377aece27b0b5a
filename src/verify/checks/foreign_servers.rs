//! Finds servers whose configurations show that they belong to another cluster than the majority.

use std::collections::BTreeSet;

use super::log_matching::{self, ScannedLogs};
use super::membership::have_same_members;
use super::wording::describe_member_difference;
use crate::cluster::have_common_member;
use crate::raft::{Configuration, ConfigurationAt, Index, LogId, SnapshotMeta};
use crate::report::{Finding, FindingId};
use crate::state::{Error, Node};
use crate::verify::history::{ServerLog, ServerLogs};
use crate::verify::node_queries::{is_about_server, newest_snapshot};

/// A configuration as one server has stored it.
#[derive(Clone, Copy)]
struct StoredConfiguration<'a> {
    node: &'a Node,
    index: Index,
    members: &'a Configuration,
    is_in_snapshot: bool,
}

impl<'a> StoredConfiguration<'a> {
    fn from_entry(node: &'a Node, entry: &'a ConfigurationAt) -> StoredConfiguration<'a> {
        StoredConfiguration {
            node,
            index: entry.index,
            members: &entry.configuration,
            is_in_snapshot: false,
        }
    }

    fn location(&self) -> &'static str {
        if self.is_in_snapshot {
            "snapshot"
        } else {
            "log"
        }
    }

    /// Returns a key that ranks used state above generated state, and then newer logs above older.
    fn credibility(&self) -> (bool, LogId) {
        (self.node.has_been_used(), self.node.last_log_id())
    }
}

/// The stored configurations that have the same members.
struct MemberGroup<'a> {
    /// The most credible configuration in the group.
    representative: StoredConfiguration<'a>,
    count: usize,
}

/// Reports servers whose initial or committed configuration differs from the majority's at the same
/// index.
///
/// All servers of a cluster start with the same first entry, and a committed entry never changes.
/// Running `raft.RecoverCluster` with a different peers.json on two servers also violates this.
pub(crate) fn check_committed_configurations(logs: ServerLogs<'_>) -> Vec<Finding> {
    let change_indexes: BTreeSet<Index> = logs
        .nodes()
        .iter()
        .filter_map(snapshot_with_known_change)
        .map(|snapshot| snapshot.configuration_index)
        .collect();
    let mut stored = Vec::new();
    for log in logs.iter() {
        stored.extend(committed_configurations(log));
        stored.extend(snapshot_members_at(log.node, &change_indexes));
    }
    stored.sort_by_key(|configuration| configuration.index);
    // A server counts once, even if it has the configuration in both its log and its snapshot.
    stored.dedup_by(|left, right| {
        std::ptr::eq(left.node, right.node)
            && left.index == right.index
            && have_same_members(left.members, right.members)
    });

    let mut findings = Vec::new();
    for same_index in stored.chunk_by(|left, right| left.index == right.index) {
        findings.extend(compare_at_same_index(same_index, logs));
    }
    findings
}

/// Returns the configurations of a server that cannot be overwritten: that of its newest snapshot,
/// the log entries that this snapshot covers, and the first entry.
fn committed_configurations(log: ServerLog<'_>) -> Vec<StoredConfiguration<'_>> {
    let node = log.node;
    let mut committed = Vec::new();
    if let Some(snapshot) = newest_snapshot(node) {
        committed.push(StoredConfiguration {
            node,
            index: snapshot.configuration_index,
            members: &snapshot.configuration,
            is_in_snapshot: true,
        });
        let covered = log
            .history
            .configurations()
            .iter()
            .filter(|entry| entry.index <= snapshot.index);
        committed.extend(covered.map(|entry| StoredConfiguration::from_entry(node, entry)));
    }
    committed.extend(
        log.initial_configuration()
            .map(|entry| StoredConfiguration::from_entry(node, entry)),
    );
    committed
}

/// Returns the server's newest snapshot, if it records the index of the last membership change. A
/// recovery records the snapshot's own index or index 1. (hashicorp/raft api.go RecoverCluster)
fn snapshot_with_known_change(node: &Node) -> Option<&SnapshotMeta> {
    newest_snapshot(node)
        .filter(|snapshot| (Index(2)..snapshot.index).contains(&snapshot.configuration_index))
}

/// Returns the members of the server's snapshot for each of the `indexes` at which they were still
/// in effect: after their own index, and up to the snapshot's last entry.
fn snapshot_members_at<'a>(
    node: &'a Node,
    indexes: &BTreeSet<Index>,
) -> Vec<StoredConfiguration<'a>> {
    let Some(snapshot) = snapshot_with_known_change(node) else {
        return Vec::new();
    };
    indexes
        .range(snapshot.configuration_index..=snapshot.index)
        .filter(|&&index| index != snapshot.configuration_index)
        .map(|&index| StoredConfiguration {
            node,
            index,
            members: &snapshot.configuration,
            is_in_snapshot: true,
        })
        .collect()
}

/// Returns one error for each server whose configuration in `stored` differs from the majority's.
fn compare_at_same_index(stored: &[StoredConfiguration<'_>], logs: ServerLogs<'_>) -> Vec<Finding> {
    let Some(reference) = majority_configuration(&group_by_members(stored)) else {
        return Vec::new();
    };
    let reference_log = logs.find(&reference.node.id);

    let mut findings: Vec<Finding> = Vec::new();
    for own in stored
        .iter()
        .filter(|own| !have_same_members(own.members, reference.members))
    {
        let id = &own.node.id;
        // A server's snapshot is compared with its own log by another check (SNAP-012).
        let is_reference_server = *id == reference.node.id;
        let is_already_reported = findings.iter().any(|finding| is_about_server(finding, id));
        if is_reference_server || is_already_reported {
            continue;
        }
        // The difference is harmless if one server joined the other's cluster afterwards.
        let join_index = logs
            .find(id)
            .zip(reference_log)
            .and_then(|(log, other)| log.join_index(other));
        if join_index.is_some_and(|joined| joined > own.index) {
            continue;
        }
        findings.push(different_configuration_error(own, &reference));
    }
    findings
}

/// Returns the error for a server whose `own` configuration differs from the majority's `reference`
/// at the same index.
fn different_configuration_error(
    own: &StoredConfiguration<'_>,
    reference: &StoredConfiguration<'_>,
) -> Finding {
    let other_id = &reference.node.id;
    let message = format!(
        "this server and server {other_id} belong to different clusters, because the \
         configuration at index {} differs between this server's {} and the {} of server \
         {other_id} ({})",
        own.index,
        own.location(),
        reference.location(),
        describe_member_difference(own.members, reference.members)
    );
    Finding::error(FindingId::ConfigurationsDiffer, message)
        .in_node(&own.node.id)
        .at_index(own.index.0)
}

/// Reports servers whose configuration has no member in common with the majority's.
///
/// All members can legitimately be replaced while a server is down, or by a recovery. Recovered
/// servers are therefore exempt, and so are servers whose log is consistent with the majority's.
pub(crate) fn check_disjoint_members(logs: ScannedLogs<'_>) -> Result<Vec<Finding>, Error> {
    let entries: Vec<(&Node, ConfigurationAt)> = logs
        .nodes
        .iter()
        .filter(|node| !node.is_recovered())
        .filter_map(|node| Some((node, node.members()?)))
        .filter(|(_, entry)| !entry.configuration.servers.is_empty())
        .collect();
    let stored: Vec<_> = entries
        .iter()
        .map(|(node, entry)| StoredConfiguration::from_entry(node, entry))
        .collect();
    let groups = group_by_members(&stored);
    let Some(reference) = majority_configuration(&groups) else {
        return Ok(Vec::new());
    };

    let mut findings = Vec::new();
    for MemberGroup { representative, .. } in groups {
        if have_common_member(representative.members, reference.members)
            || is_one_log_prefix_of_other(representative.node, reference.node, logs)?
        {
            continue;
        }
        let message = format!(
            "this server and server {} belong to different clusters, because their configurations \
             (index {} and index {}) have no member in common ({})",
            reference.node.id,
            representative.index,
            reference.index,
            describe_member_difference(representative.members, reference.members)
        );
        for own in stored
            .iter()
            .filter(|own| have_same_members(own.members, representative.members))
        {
            findings.push(
                Finding::error(FindingId::ConfigurationsDiffer, message.clone())
                    .at_index(representative.index.0)
                    .in_node(&own.node.id),
            );
        }
    }
    Ok(findings)
}

/// Returns whether the newer log has the last entry of the older one, and no entries conflict.
fn is_one_log_prefix_of_other(
    left: &Node,
    right: &Node,
    logs: ScannedLogs<'_>,
) -> Result<bool, Error> {
    let (newer, older) = if left.last_log_id() >= right.last_log_id() {
        (left, right)
    } else {
        (right, left)
    };
    let (Some(newer_position), Some(older_position)) =
        (logs.position(&newer.id), logs.position(&older.id))
    else {
        return Ok(false);
    };
    let (index, term) = older.last();
    if !logs.server_log(newer_position).has_entry(index, term) {
        return Ok(false);
    }

    // Only these two logs are compared, because conflicts with other servers do not matter here.
    let pair = [newer_position, older_position];
    let mismatches = log_matching::find_mismatches(ScannedLogs {
        nodes: &pair.map(|position| logs.nodes[position].clone()),
        histories: &pair.map(|position| logs.histories[position].clone()),
        digests: &pair.map(|position| logs.digests[position].clone()),
    })?;
    Ok(mismatches.is_empty())
}

/// Groups the configurations by their members. This avoids comparing all pairs, which is slow with
/// a thousand servers.
fn group_by_members<'a>(stored: &[StoredConfiguration<'a>]) -> Vec<MemberGroup<'a>> {
    let mut groups: Vec<MemberGroup<'a>> = Vec::new();
    for &configuration in stored {
        match groups
            .iter_mut()
            .find(|group| have_same_members(group.representative.members, configuration.members))
        {
            Some(group) => {
                group.count += 1;
                if configuration.credibility() > group.representative.credibility() {
                    group.representative = configuration;
                }
            }
            None => groups.push(MemberGroup {
                representative: configuration,
                count: 1,
            }),
        }
    }
    groups
}

/// Returns the configuration that the others are compared with.
///
/// Groups with a server that has run are preferred. Among these the largest group wins, then the
/// one with the most up-to-date log, and then the first.
fn majority_configuration<'a>(groups: &[MemberGroup<'a>]) -> Option<StoredConfiguration<'a>> {
    // `max_by_key` returns the last of equal groups, so the order is reversed.
    let winner = groups.iter().rev().max_by_key(|group| {
        let node = group.representative.node;
        (node.has_been_used(), group.count, node.last_log_id())
    })?;
    Some(winner.representative)
}
