//! Explanations for findings that are not faults of the servers, such as incomplete copies.
//!
//! These are shown before the advice, because most repairs stop a cluster that may be healthy.

use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::checks::text_copies::is_placeholder_text;
use super::node_queries::{
    current_term, has_run_since_recovery, is_about_server, lagging_servers, last_index,
    newest_snapshot, node_ids, start_with_same_configuration, without_foreign,
};
use crate::bolt::{PageHeader, PageKind};
use crate::report::{Finding, FindingId, Severity};
use crate::state::dir::LOG_FILE;
use crate::state::{Node, Store, is_corruption};

/// Findings about a directory that lacks a file, the end of a file, or its snapshots.
const INCOMPLETE_COPY_FINDINGS: [FindingId; 4] = [
    FindingId::DatabaseMissing,
    FindingId::NotARegularFile,
    FindingId::FileTruncated,
    FindingId::LogStartUncovered,
];
/// Findings about a server that lacks a term or entries that other servers prove it had.
const OUTDATED_COPY_FINDINGS: [FindingId; 2] =
    [FindingId::CandidacyLost, FindingId::LeaderEntryMissing];

/// The length of a bbolt page header.
const PAGE_HEADER_LEN: usize = 16;

/// A possible explanation for findings that lies outside the servers themselves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// A database was copied in text mode, which changed its line endings or its encoding.
    CopiedAsText {
        /// Ids of the affected servers.
        servers: Vec<String>,
    },
    /// A text file is in the place of a database, such as a Git LFS pointer, an encoded database or
    /// an error page.
    PlaceholderText {
        /// Ids of the affected servers.
        servers: Vec<String>,
    },
    /// The copy is incomplete or still compressed, or one of the server's volumes is not mounted.
    IncompleteCopy {
        /// Ids of the affected servers.
        servers: Vec<String>,
    },
    /// The files were copied while the servers were running, or at different times.
    CopiedWhileRunning {
        /// Ids of the affected servers.
        servers: Vec<String>,
    },
    /// The directories were copied from another chain or site that uses the same server ids.
    CopiedFromOtherChain {
        /// Ids of the affected servers.
        servers: Vec<String>,
    },
    /// The databases are older than the snapshots beside them, so an old copy overwrote them.
    OlderThanSnapshots {
        /// Ids of the affected servers.
        servers: Vec<String>,
    },
    /// The leader of another cluster replicates to these servers, because one of its members has
    /// the same address.
    WrittenByOtherCluster {
        /// Ids of the affected servers.
        servers: Vec<String>,
    },
    /// The servers run on other hosts. Their local directories are unused copies of the state that
    /// was generated for them.
    RunningElsewhere {
        /// Ids of the affected servers.
        servers: Vec<String>,
    },
}

impl Cause {
    /// Returns the ids of the affected servers.
    pub(crate) fn servers(&self) -> &[String] {
        match self {
            Cause::CopiedAsText { servers }
            | Cause::PlaceholderText { servers }
            | Cause::IncompleteCopy { servers }
            | Cause::CopiedWhileRunning { servers }
            | Cause::CopiedFromOtherChain { servers }
            | Cause::OlderThanSnapshots { servers }
            | Cause::WrittenByOtherCluster { servers }
            | Cause::RunningElsewhere { servers } => servers,
        }
    }
}

/// Returns the causes that fit the findings, the most likely first.
pub(super) fn find_causes(nodes: &[Node], findings: &[Finding]) -> Vec<Cause> {
    let mut placeholders = Vec::new();
    let mut copied_as_text = Vec::new();
    let mut incomplete = Vec::new();
    for node in nodes {
        if has_placeholder_text(node, findings) {
            placeholders.push(node.id.clone());
        } else if has_error(node, findings, &[FindingId::DatabaseCopiedAsText]) {
            copied_as_text.push(node.id.clone());
        } else if has_error(node, findings, &INCOMPLETE_COPY_FINDINGS) || node.is_compressed() {
            incomplete.push(node.id.clone());
        }
    }
    let running_elsewhere = servers_running_elsewhere(nodes, findings);
    let foreign = node_ids(
        nodes
            .iter()
            .filter(|node| has_error(node, findings, &[FindingId::ConfigurationsDiffer])),
    );

    let rolled_back = if nodes.len() > 1 {
        rolled_back_servers(nodes, findings)
    } else {
        BTreeSet::new()
    };
    let overwritten = servers_overwritten_by_old_copy(nodes, &rolled_back);

    // A copy of running servers can explain almost anything, so it is offered only as a last
    // resort.
    let explained = [
        &copied_as_text,
        &placeholders,
        &incomplete,
        &running_elsewhere,
        &foreign,
        &overwritten,
    ];
    let unexplained: Vec<&Node> = nodes
        .iter()
        .filter(|node| !explained.iter().any(|ids| ids.contains(&node.id)))
        .collect();
    let copied_while_running = servers_copied_while_running(&unexplained, findings, &rolled_back);
    let written_by_others = node_ids(
        nodes
            .iter()
            .filter(|node| diverges_only_before_log_end(node, nodes, findings)),
    );

    let mut causes = vec![
        Cause::CopiedAsText {
            servers: copied_as_text,
        },
        Cause::PlaceholderText {
            servers: placeholders,
        },
        Cause::IncompleteCopy {
            servers: incomplete,
        },
        Cause::RunningElsewhere {
            servers: running_elsewhere,
        },
        Cause::WrittenByOtherCluster {
            servers: written_by_others,
        },
        Cause::CopiedFromOtherChain { servers: foreign },
        Cause::OlderThanSnapshots {
            servers: overwritten,
        },
        Cause::CopiedWhileRunning {
            servers: copied_while_running,
        },
    ];
    causes.retain(|cause| !cause.servers().is_empty());
    causes
}

/// Returns the `rolled_back` servers, if every log ends before its own snapshot. Some server took
/// the snapshot, so at least one log must once have reached the snapshot's index.
fn servers_overwritten_by_old_copy(nodes: &[Node], rolled_back: &BTreeSet<&str>) -> Vec<String> {
    if !nodes.iter().all(Node::log_ends_below_snapshot) {
        return Vec::new();
    }
    node_ids(
        nodes
            .iter()
            .filter(|node| rolled_back.contains(node.id.as_str())),
    )
}

/// Returns whether `findings` has an error about `node` with one of the `ids`.
fn has_error(node: &Node, findings: &[Finding], ids: &[FindingId]) -> bool {
    findings.iter().any(|finding| {
        finding.is_any(ids)
            && is_about_server(finding, &node.id)
            && finding.severity == Severity::Error
    })
}

/// Returns whether a text that never was a database is in the place of one of the server's
/// databases.
fn has_placeholder_text(node: &Node, findings: &[Finding]) -> bool {
    findings
        .iter()
        .filter(|finding| {
            finding.is(FindingId::DatabaseCopiedAsText) && is_about_server(finding, &node.id)
        })
        .filter_map(|finding| finding.place.file.as_ref())
        .any(|file| is_placeholder_text(&node.path.join(file)))
}

/// Returns whether the log diverges from the others, but ends with the same entry as at least two
/// of them.
///
/// In one cluster, logs that share an entry also share all earlier ones. A log that differs at
/// index 50 and agrees at index 90 therefore suggests that the leaders of two clusters took turns
/// writing to it. Corruption of entry 50 can look the same. If the other leader wrote last, or
/// fewer than three servers are checked, this cause is not recognized.
fn diverges_only_before_log_end(node: &Node, nodes: &[Node], findings: &[Finding]) -> bool {
    let last_divergence = findings
        .iter()
        .filter(|finding| finding.is(FindingId::LogsDiverge) && is_about_server(finding, &node.id))
        .filter_map(|finding| finding.place.last_index)
        .max();
    let with_same_end = nodes
        .iter()
        .filter(|other| other.id != node.id && other.last() == node.last());
    let diverges_before_end = last_divergence.is_some_and(|index| index < last_index(node).0);
    diverges_before_end && with_same_end.count() >= 2
}

/// Returns the ids of the lagging servers, if the findings prove that servers were rolled back.
pub(super) fn rolled_back_servers<'a>(
    nodes: &'a [Node],
    findings: &[Finding],
) -> BTreeSet<&'a str> {
    if !findings
        .iter()
        .any(|finding| finding.is(FindingId::ServersRolledBack))
    {
        return BTreeSet::new();
    }
    lagging_servers(without_foreign(nodes, findings))
        .map(|node| node.id.as_str())
        .collect()
}

/// Returns the servers whose state is unused, but was written together with that of all servers
/// that have run. This happens when the directories of all servers are copied to every host.
pub(super) fn servers_running_elsewhere(nodes: &[Node], findings: &[Finding]) -> Vec<String> {
    let used: Vec<&Node> = nodes.iter().filter(|node| node.has_been_used()).collect();
    let is_reported = findings.iter().any(|finding| {
        finding.is(FindingId::FreshServerInUsedCluster) && finding.severity == Severity::Error
    });
    if used.is_empty() || !is_reported {
        return Vec::new();
    }
    node_ids(
        nodes
            .iter()
            .filter(|node| node.is_planned() && used.iter().all(|used| may_share_plan(node, used))),
    )
}

/// Returns whether the state of both servers can come from the same plan. The plan's entries are
/// then either still in the log of `used`, or were compacted.
fn may_share_plan(unused: &Node, used: &Node) -> bool {
    if start_with_same_configuration(unused, used) {
        return true;
    }
    let has_same_members = unused.members().map(|entry| entry.configuration)
        == used.members().map(|entry| entry.configuration);
    if !has_same_members {
        return false;
    }
    if unused.is_recovered() {
        has_run_since_recovery(used, unused)
    } else {
        newest_snapshot(used).is_some()
    }
}

/// Returns the servers whose own files are from different times or, if there is none, those that
/// are older than the other servers allow.
fn servers_copied_while_running(
    nodes: &[&Node],
    findings: &[Finding],
    rolled_back: &BTreeSet<&str>,
) -> Vec<String> {
    let inconsistent = node_ids(nodes.iter().copied().filter(|node| {
        is_stable_store_older_than_log(node) || has_page_of_other_transaction(node)
    }));
    if !inconsistent.is_empty() {
        return inconsistent;
    }
    node_ids(nodes.iter().copied().filter(|node| {
        has_error(node, findings, &OUTDATED_COPY_FINDINGS) || rolled_back.contains(node.id.as_str())
    }))
}

/// Returns whether the log has a later term than the stable store. Raft writes the term first.
fn is_stable_store_older_than_log(node: &Node) -> bool {
    let last_entry = node.known_log().and_then(|log| log.last);
    current_term(node)
        .zip(last_entry)
        .is_some_and(|(stored_term, (_, log_term))| stored_term < log_term)
}

/// Returns whether a page that is reported as corrupt has a valid header, with its own id and a
/// known kind. Corruption rarely looks like this, but a page from another transaction does.
fn has_page_of_other_transaction(node: &Node) -> bool {
    node.findings.iter().any(|finding| {
        let (Some(file), Some(page)) = (&finding.place.file, finding.place.page) else {
            return false;
        };
        // Pages 0 and 1 are the meta pages.
        if !is_corruption(finding) || page <= 1 {
            return false;
        }
        let store = if file == LOG_FILE {
            &node.log_store
        } else {
            &node.stable_store
        };
        read_page_header(&node.path.join(file), page, store).is_some_and(|header| {
            header.id.0 == page && header.kind().is_some_and(|kind| kind != PageKind::Meta)
        })
    })
}

fn read_page_header(path: &Path, page: u64, store: &Store) -> Option<PageHeader> {
    let offset = page.checked_mul(store.page_size as u64)?;
    let file = File::open(path).ok()?;
    let mut bytes = [0; PAGE_HEADER_LEN];
    file.read_exact_at(&mut bytes, offset).ok()?;
    PageHeader::decode(&bytes)
}
