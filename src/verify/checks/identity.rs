//! Checks that each directory holds the state of the server that it is named after.
//!
//! Raft's files do not record which server they belong to, and the followers of an idle cluster can
//! have identical files. The checks therefore rely on indirect evidence.
//!
//! State that was generated for another id is an error, and so is a database file that two servers
//! outside a backup share. Two servers that only look like copies, for example because each has a
//! snapshot from the same millisecond, are a warning. They are a note if a leader may have sent
//! that snapshot to both at the same time.

use std::os::unix::fs::MetadataExt;

use super::leftover_snapshots::creation_time_ms;
use crate::raft::{Configuration, SnapshotMeta};
use crate::report::{Finding, FindingId, Severity};
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::state::{Node, StateOrigin};
use crate::verify::history::{LogHistory, ServerLog, ServerLogs};
use crate::verify::node_queries::newest_snapshot;
use crate::verify::vote_records::stored_vote;

/// Reports each directory that holds another server's files, or a copy of them. A server that
/// starts on such a directory has lost its own votes.
pub(crate) fn check_copied_directories(logs: ServerLogs<'_>) -> Vec<Finding> {
    let mut earlier: Vec<Fingerprint<'_>> = Vec::new();
    let mut findings = Vec::new();
    for ServerLog { node, history } in logs.iter() {
        if let Some(id) = generated_for_other_server(node) {
            let message =
                format!("this directory contains the state that was generated for server {id}");
            findings
                .push(Finding::error(FindingId::DirectoryOfOtherServer, message).in_node(&node.id));
            continue;
        }
        let fingerprint = Fingerprint::new(node, history);
        if let Some(finding) = earlier
            .iter()
            .find_map(|other| fingerprint.check_distinct_from(other))
        {
            findings.push(finding.in_node(&node.id));
        }
        earlier.push(fingerprint);
    }
    findings
}

/// Returns the id of the voter that a plan wrote this state for, if the directory is named after
/// another member.
///
/// In a plan with an initial leader, each follower's log ends with a configuration that demotes
/// that follower, so that it waits for the leader. The leader's log has no such entry, and its vote
/// identifies it.
fn generated_for_other_server(node: &Node) -> Option<String> {
    let (_, first_term) = node.log.first?;
    let (_, last_term) = node.log.last?;
    let has_initial_leader = first_term < last_term;
    if !node.is_planned() || !has_initial_leader {
        return None;
    }
    let members = node.members()?.configuration;
    let latest = node.latest_configuration()?.configuration;
    let is_named_after_member = members.server(&node.id).is_some();
    if !is_named_after_member {
        return None;
    }

    // Both configurations list the members in the same order.
    let demoted = members
        .servers
        .iter()
        .zip(&latest.servers)
        .find(|(before, after)| before.id == after.id && before.suffrage != after.suffrage);
    let owner = match demoted {
        Some((follower, _)) => follower.id.clone(),
        None => stored_vote(node)?.candidate,
    };
    (owner != node.id).then_some(owner)
}

/// Identifies one of a server's databases in the file system.
#[derive(PartialEq, Eq)]
struct DatabaseInode {
    name: &'static str,
    device: u64,
    inode: u64,
}

/// Facts that no two independent servers have in common.
struct Fingerprint<'a> {
    node: &'a Node,
    databases: Vec<DatabaseInode>,
    /// The newest snapshot, unless a plan wrote it. Its id has the time in milliseconds at which
    /// the server took or received the snapshot.
    own_snapshot: Option<&'a SnapshotMeta>,
    /// The entries up to the snapshot tell apart two servers that received it at the same time.
    history: &'a LogHistory,
}

impl<'a> Fingerprint<'a> {
    fn new(node: &'a Node, history: &'a LogHistory) -> Fingerprint<'a> {
        let mut databases = Vec::new();
        for name in [LOG_FILE, STABLE_FILE] {
            if let Ok(metadata) = node.path.join(name).metadata() {
                databases.push(DatabaseInode {
                    name,
                    device: metadata.dev(),
                    inode: metadata.ino(),
                });
            }
        }
        let own_snapshot =
            newest_snapshot(node).filter(|snapshot| creation_time_ms(snapshot).is_some());
        Fingerprint {
            node,
            databases,
            own_snapshot,
            history,
        }
    }

    /// Returns an error if both servers share a database file, or a lesser finding if one directory
    /// looks like a copy of the other.
    fn check_distinct_from(&self, other: &Fingerprint<'_>) -> Option<Finding> {
        let id = &other.node.id;
        // No server runs on a backup, and deduplication turns its equal files into hard links.
        if let Some(shared) = self
            .databases
            .iter()
            .find(|database| other.databases.contains(database))
            && [self.node, other.node]
                .iter()
                .any(|node| StateOrigin::of(node) != StateOrigin::Backup)
        {
            let message = format!(
                "this server and server {id} share one {} file, but each server needs its own \
                 database",
                shared.name
            );
            return Some(Finding::error(FindingId::DirectoryOfOtherServer, message));
        }

        let snapshot = self.own_snapshot?;
        let has_same_snapshot = snapshot.id == other.own_snapshot?.id;
        let last_covered = self.history.last_entry_up_to(snapshot.index);
        let has_same_log = last_covered == other.history.last_entry_up_to(snapshot.index);
        if !has_same_snapshot || !has_same_log || were_written_separately(self.node, other.node) {
            return None;
        }
        // Followers without earlier entries have equal files if the leader sent them its snapshot
        // at the same time. They may be healthy, but a recovery cannot rely on that.
        let severity = if last_covered.is_some() {
            Severity::Warning
        } else {
            Severity::Note
        };
        let message = format!(
            "this snapshot was taken in the same millisecond as the snapshot of server {id}, so \
             the directory may be a copy. If it is, this server has lost its own votes"
        );
        let file = format!("{SNAPSHOTS_DIR}/{}", snapshot.directory);
        Some(
            Finding::with_severity(FindingId::DirectoryOfOtherServer, severity, message)
                .in_file(&file),
        )
    }
}

/// Returns whether each server has committed transactions of its own to its databases.
fn were_written_separately(left: &Node, right: &Node) -> bool {
    // A follower stores each batch of entries in one transaction, and the batches differ between
    // followers. Logs of different lengths prove nothing, because one may be an earlier copy.
    let has_same_entries = left.log.first == right.log.first && left.log.last == right.log.last;
    left.stable != right.stable
        || left.stable_store.txid != right.stable_store.txid
        || (has_same_entries && left.log_store.txid != right.log_store.txid)
}

/// Reports empty directories that op-conductor probably created because of a wrong server id.
///
/// With `--raft.server.id=Sequencer_1`, op-conductor creates a new directory beside `sequencer-1`.
/// An empty directory that is named after no member is therefore reported if its name differs from
/// that of a member's state only in case and punctuation, or if the only other directory has a
/// member's state. A new server that is about to be added can look the same, and is reported too.
pub(crate) fn check_server_ids(nodes: &[Node], members: &Configuration) -> Vec<Finding> {
    let members_with_state: Vec<&Node> = nodes
        .iter()
        .filter(|node| members.server(&node.id).is_some() && !node.is_empty())
        .collect();
    let sole_neighbor = match members_with_state[..] {
        [only] if nodes.len() == 2 => Some(only),
        _ => None,
    };
    let mut findings = Vec::new();
    for node in nodes
        .iter()
        .filter(|node| members.server(&node.id).is_none() && node.is_empty())
    {
        let similar = members_with_state
            .iter()
            .copied()
            .find(|member| normalize_id(&member.id) == normalize_id(&node.id));
        let Some(intended) = similar.or(sole_neighbor) else {
            continue;
        };
        let message = format!(
            "this directory has no log entries and is not named after a member, so op-conductor \
             was probably started with the wrong server id. The existing state belongs to server \
             {}",
            intended.id
        );
        let hint = format!(
            "restart op-conductor with --raft.server.id={}, unless this is a new server that you \
             are adding",
            intended.id
        );
        findings.push(
            Finding::error(FindingId::ServerIdMismatch, message)
                .in_node(&node.id)
                .hint(hint),
        );
    }
    findings
}

/// Returns `id` in lower case, without punctuation and spaces.
fn normalize_id(id: &str) -> String {
    id.to_lowercase()
        .replace(|character: char| !character.is_alphanumeric(), "")
}
