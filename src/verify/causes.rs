//! Reasons for findings that are no faults of the servers: copies that are not whole or not of one moment, and directories that were
//! made for other machines. They come first in the advice, since whatever else it has stops a cluster that may run.

use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::cluster::{begins_alike, behind, went_on_after};
use super::files::is_text_instead;
use super::looked::of_one_cluster;
use crate::bolt::{PageHeader, PageKind};
use crate::raft::StableState;
use crate::report::{Finding, FindingId, Severity};
use crate::state::dir::LOG_FILE;
use crate::state::{Node, Store, is_damage};

/// Findings of a directory that lacks a file, the end of one, or the snapshots.
const OF_PARTS: [FindingId; 4] = [
    FindingId::DatabaseMissing,
    FindingId::NotARegularFile,
    FindingId::FileTruncated,
    FindingId::LogStartUncovered,
];
/// Findings of a server that has forgotten a term or entries, which the others know of.
const OF_MOMENTS: [FindingId; 2] = [FindingId::CandidacyLost, FindingId::LeaderEntryMissing];

/// A reason for findings that is no fault of the servers.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the fields say what they are")]
pub enum Cause {
    /// They were copied as text.
    CopiedAsText { servers: Vec<String> },
    /// A text was copied in place of a database: a pointer to it, an encoded form, or an error's page.
    TextInstead { servers: Vec<String> },
    /// They were copied in part, or are still compressed, or a volume of theirs isn't mounted.
    CopiedInPart { servers: Vec<String> },
    /// They were copied while the servers ran, or at different moments.
    CopiedWhileRunning { servers: Vec<String> },
    /// They were copied from another chain or site, whose servers have the same ids.
    OfOtherChain { servers: Vec<String> },
    /// Their databases are older than their snapshots: an older copy was put over them.
    OlderThanSnapshots { servers: Vec<String> },
    /// A leader of another cluster writes to them, since one of its members has the same address.
    WrittenByOthers { servers: Vec<String> },
    /// They run on other machines, and their directories here are unused copies of what was generated for them.
    RunElsewhere { servers: Vec<String> },
}

/// The causes that fit what was found, the likeliest first.
pub(super) fn find(nodes: &[Node], findings: &[Finding]) -> Vec<Cause> {
    let ids = |is: &dyn Fn(&Node) -> bool| -> Vec<String> {
        nodes
            .iter()
            .filter(|node| is(node))
            .map(|node| node.id.clone())
            .collect()
    };
    let has = |node: &Node, ids: &[FindingId]| {
        findings.iter().any(|it| {
            it.is_any(ids)
                && it.place.node.as_ref() == Some(&node.id)
                && it.severity == Severity::Error
        })
    };
    let instead = ids(&|node| has_text_instead(node, findings));
    let as_text =
        ids(&|node| !instead.contains(&node.id) && has(node, &[FindingId::DatabaseCopiedAsText]));
    let in_part = ids(&|node| {
        !instead.contains(&node.id)
            && !as_text.contains(&node.id)
            && (has(node, &OF_PARTS) || node.is_compressed())
    });
    let elsewhere = run_elsewhere(nodes, findings);
    let of_other_chain = ids(&|node| has(node, &[FindingId::ConfigurationsDiffer]));
    let set_back = if nodes.len() > 1 {
        set_back(nodes, findings)
    } else {
        BTreeSet::new()
    };
    // Who took a snapshot had its entries, and one server of all took it.
    let are_older = nodes.iter().all(Node::log_ends_below_snapshot);
    let older = ids(&|node| are_older && set_back.contains(node.id.as_str()));
    let explained = [
        &as_text,
        &instead,
        &in_part,
        &elsewhere,
        &of_other_chain,
        &older,
    ];
    let is_explained = |node: &Node| explained.iter().any(|ids| ids.contains(&node.id));
    let mut running =
        ids(&|node| !is_explained(node) && (is_stable_older(node) || is_of_two_moments(node)));
    if running.is_empty() {
        running = ids(&|node| {
            !is_explained(node) && (has(node, &OF_MOMENTS) || set_back.contains(node.id.as_str()))
        });
    }
    let found = [
        Cause::CopiedAsText { servers: as_text },
        Cause::TextInstead { servers: instead },
        Cause::CopiedInPart { servers: in_part },
        Cause::RunElsewhere { servers: elsewhere },
        Cause::WrittenByOthers {
            servers: ids(&|node| is_equal_again(node, nodes, findings)),
        },
        Cause::OfOtherChain {
            servers: of_other_chain,
        },
        Cause::OlderThanSnapshots { servers: older },
        Cause::CopiedWhileRunning { servers: running },
    ];
    found
        .into_iter()
        .filter(|cause| !cause.servers().is_empty())
        .collect()
}

impl Cause {
    /// Ids of the servers.
    pub(crate) fn servers(&self) -> &[String] {
        let (Cause::CopiedAsText { servers }
        | Cause::TextInstead { servers }
        | Cause::CopiedInPart { servers }
        | Cause::CopiedWhileRunning { servers }
        | Cause::OfOtherChain { servers }
        | Cause::OlderThanSnapshots { servers }
        | Cause::WrittenByOthers { servers }
        | Cause::RunElsewhere { servers }) = self;
        servers
    }
}

/// Returns whether a text that never was a database is in the place of one of the server's databases.
fn has_text_instead(node: &Node, findings: &[Finding]) -> bool {
    findings
        .iter()
        .filter(|finding| {
            finding.is(FindingId::DatabaseCopiedAsText)
                && finding.place.node.as_ref() == Some(&node.id)
        })
        .filter_map(|finding| finding.place.file.as_ref())
        .any(|file| is_text_instead(&node.path.join(file)))
}

/// Whether the log differs from the others in entries before its last one, which others have too.
fn is_equal_again(node: &Node, nodes: &[Node], findings: &[Finding]) -> bool {
    let of_log =
        |it: &&Finding| it.is(FindingId::LogsDiverge) && it.place.node.as_ref() == Some(&node.id);
    let last = findings
        .iter()
        .filter(of_log)
        .filter_map(|it| it.place.last_index)
        .max();
    let has_end = |other: &&Node| other.id != node.id && other.last() == node.last();
    last.is_some_and(|last| last < node.last().0.0) && nodes.iter().filter(has_end).count() > 1
}

/// Servers without what a majority must have had, beside others that have it.
pub(super) fn set_back<'a>(nodes: &'a [Node], findings: &[Finding]) -> BTreeSet<&'a str> {
    let is_found = findings
        .iter()
        .any(|finding| finding.is(FindingId::ServersRolledBack));
    let kin = if is_found {
        of_one_cluster(nodes, findings)
    } else {
        Vec::new()
    };
    behind(kin).map(|node| node.id.as_str()).collect()
}

/// Servers that never ran on what was made for them, beside others that have: the directories of a whole cluster may have been copied to
/// each machine.
fn run_elsewhere(nodes: &[Node], findings: &[Finding]) -> Vec<String> {
    let ran: Vec<&Node> = nodes.iter().filter(|node| node.has_run()).collect();
    let is_error =
        |it: &Finding| it.is(FindingId::FreshServerInUsedCluster) && it.severity == Severity::Error;
    if ran.is_empty() || !findings.iter().any(is_error) {
        return Vec::new();
    }
    let members = |node: &Node| node.members().map(|at| at.configuration);
    // What was made for one that has run is in its log, or was cut off after a snapshot.
    let is_of_one_call = |node: &Node, ran: &Node| {
        begins_alike(node, ran)
            || (members(node) == members(ran)
                && if node.is_recovered() {
                    went_on_after(ran, node)
                } else {
                    !ran.snapshots.listed.is_empty()
                })
    };
    let unused = nodes
        .iter()
        .filter(|node| node.is_planned() && ran.iter().all(|ran| is_of_one_call(node, ran)));
    unused.map(|node| node.id.clone()).collect()
}

/// Whether the log has entries of a later term than the stable store, which is written first.
fn is_stable_older(node: &Node) -> bool {
    let stored = node.known_stable().map(StableState::term);
    stored
        .zip(node.known_log().and_then(|log| log.last))
        .is_some_and(|(stored, (_, last))| stored < last)
}

/// Whether a page that can't be used is a whole one of another moment: it has its own number and a known kind, and not the content
/// that the other pages expect of it. A damaged page seldom looks like this.
fn is_of_two_moments(node: &Node) -> bool {
    let is_whole = |finding: &Finding| {
        let (Some(file), Some(page)) = (&finding.place.file, finding.place.page) else {
            return false;
        };
        let store = if file == LOG_FILE {
            &node.log_store
        } else {
            &node.stable_store
        };
        let is_page = |it: PageHeader| {
            it.id.0 == page && it.kind().is_some_and(|kind| kind != PageKind::Meta)
        };
        is_damage(finding)
            && page > 1
            && header(&node.path.join(file), page, store).is_some_and(is_page)
    };
    node.findings.iter().any(is_whole)
}

/// The header that is in the place of this page.
fn header(path: &Path, page: u64, store: &Store) -> Option<PageHeader> {
    let mut bytes = [0; 16];
    let offset = page.checked_mul(store.page_size as u64)?;
    File::open(path)
        .ok()?
        .read_exact_at(&mut bytes, offset)
        .ok()?;
    PageHeader::decode(&bytes)
}
