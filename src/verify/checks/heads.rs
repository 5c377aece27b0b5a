//! Checks that the servers have an unsafe head that op-conductor can decode, and that they agree
//! on it.

use std::collections::BTreeMap;

use super::reference_server::reference_position;
use crate::payload::{Fault, Hash, Layout, Release};
use crate::raft::{Index, SnapshotMeta, Term};
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::state::dir::SNAPSHOTS_DIR;
use crate::verify::node_queries::{newest_snapshot, unsafe_head};

/// Reports servers that have entries but no unsafe head, and payloads that `release` cannot decode.
/// op-conductor starts sequencing only on a stored block.
pub(crate) fn check_payloads(nodes: &[Node], release: Option<Release>) -> Vec<Finding> {
    let headless: Vec<&Node> = nodes
        .iter()
        .filter(|node| node.known_log().is_some_and(|log| log.count > 0) && !node.may_have_head())
        .collect();
    let mut findings = Vec::new();
    let all_are_headless = !headless.is_empty() && headless.len() == nodes.len();
    if all_are_headless {
        // One warning for the cluster replaces the warnings for each server.
        findings.push(no_unsafe_head_warning(&headless, nodes, release));
    } else {
        for node in headless {
            findings.push(no_unsafe_head_warning(&[node], nodes, release).in_node(&node.id));
        }
    }

    if let Some(release) = release {
        for node in nodes {
            if node.has_newer_format_than(release) {
                findings.push(newer_format_error(node, release));
            } else {
                findings.extend(check_layouts(node, release));
            }
            if node.has_empty_snapshot_for(release) {
                findings.push(empty_snapshot_error(node, release));
            }
        }
    }
    findings
}

/// Reports that the known `release` is not known to decode the newer format that `node` has.
fn newer_format_error(node: &Node, release: Release) -> Finding {
    let message = format!(
        "the latest blocks have a newer format than op-conductor {} is known to support",
        release.name
    );
    let finding = Finding::error(FindingId::PayloadUnreadableByRelease, message)
        .in_node(&node.id)
        .hint("use the op-conductor release that wrote these blocks, or a later one");
    if node.has_newer_snapshot() {
        finding.in_file(SNAPSHOTS_DIR)
    } else {
        finding
    }
}

fn empty_snapshot_error(node: &Node, release: Release) -> Finding {
    let message = format!(
        "op-conductor {} cannot restore the latest snapshot, which is empty, so it will not start",
        release.qualified_name()
    );
    let hint = format!(
        "use {}",
        Release::describe_without(Fault::SnapshotNeedsBlock)
    );
    Finding::error(FindingId::PayloadUnreadableByRelease, message)
        .in_node(&node.id)
        .in_file(SNAPSHOTS_DIR)
        .hint(hint)
}

/// Returns whether `finding` is a warning about some releases that says nothing new about `release`,
/// because that release has the fix or has got an error.
pub(crate) fn is_settled_by(finding: &Finding, release: Release) -> bool {
    let fault = Fault::SnapshotNeedsBlock;
    finding.is(FindingId::EmptySnapshot)
        && (!release.has_fault(fault) || release.is_known_to_have_fault(fault))
}

/// Reports the layouts in the log and in the newest snapshot that `release` cannot decode.
fn check_layouts(node: &Node, release: Release) -> Vec<Finding> {
    let tag = release.qualified_name();
    let mut findings = Vec::new();
    for layout in node.log_layouts() {
        if !release.can_decode(layout) {
            let message = format!(
                "op-conductor {tag} cannot decode the {layout} payloads in the log, so it will \
                 not start sequencing on them and will not log the reason"
            );
            findings.push(unsupported_layout_error(node, layout, message));
        }
    }
    if let Some(layout) = node.snapshot_layout()
        && !release.can_decode(layout)
    {
        let message = format!(
            "op-conductor {tag} cannot decode the {layout} payload in the snapshot, so it will \
             not start"
        );
        findings.push(unsupported_layout_error(node, layout, message).in_file(SNAPSHOTS_DIR));
    }
    findings
}

/// Returns whether `finding` reports a snapshot that the release cannot decode. Unlike a payload in
/// the log, a snapshot is decoded at startup, so its server cannot start.
pub(crate) fn is_undecodable_snapshot(finding: &Finding) -> bool {
    finding.is(FindingId::PayloadUnreadableByRelease)
        && finding.place.file.as_deref() == Some(SNAPSHOTS_DIR)
}

fn unsupported_layout_error(node: &Node, layout: Layout, message: String) -> Finding {
    let hint = format!(
        "use a release that supports {layout}: {}",
        Release::describe_decoders(layout)
    );
    Finding::error(FindingId::PayloadUnreadableByRelease, message)
        .in_node(&node.id)
        .hint(hint)
}

/// Returns the warning that the `headless` servers, which are some or all of `nodes`, have no
/// unsafe head.
fn no_unsafe_head_warning(headless: &[&Node], nodes: &[Node], release: Option<Release>) -> Finding {
    let evidence = if headless.iter().any(|node| newest_snapshot(node).is_some()) {
        "neither the log nor the latest snapshot contains a readable block"
    } else {
        "the state contains no block and no snapshot"
    };
    let mut message = format!(
        "{evidence}, so op-conductor will report \"no unsafe head\" and will not produce blocks"
    );
    let crash = Fault::SnapshotNeedsBlock;
    if release.is_none_or(|release| release.has_fault(crash)) {
        message += &format!(
            ". Releases {} also crash at their first snapshot without a block",
            crash.releases()
        );
    }
    let if_halted = if nodes.iter().any(Node::has_been_used) {
        "run `explain 'no unsafe head'` for the RPC calls that start sequencing. Do not generate \
         this state again, because it has been used"
    } else {
        "run `generate` again with --execution-rpc URL --force"
    };
    let hint = format!(
        "if another sequencer is producing blocks, move sequencing to this cluster with \
         `handover`. If the chain is halted, {if_halted}"
    );
    Finding::warning(FindingId::NoUnsafeHead, message).hint(hint)
}

/// Reports servers whose unsafe head has the same number as another server's, but another hash.
/// A chain has one block at each height, so at most one of the two was committed.
pub(crate) fn check_conflicting_heads(nodes: &[Node]) -> Vec<Finding> {
    let mut by_number: BTreeMap<u64, Vec<(&Node, [u8; 32])>> = BTreeMap::new();
    for node in nodes {
        if let Some(head) = unsafe_head(node) {
            by_number
                .entry(head.number)
                .or_default()
                .push((node, head.hash.0));
        }
    }
    let mut findings = Vec::new();
    for (number, hashes) in by_number {
        let Some(position) = reference_position(&hashes) else {
            continue;
        };
        let (reference, reference_hash) = hashes[position];
        for (node, hash) in hashes.iter().filter(|(_, hash)| *hash != reference_hash) {
            let message = format!(
                "the latest block, {number}, has hash {} on this server but hash {} on server {}, \
                 so one of the two blocks was never committed",
                Hash(*hash),
                Hash(reference_hash),
                reference.id
            );
            findings.push(Finding::warning(FindingId::HeadsConflict, message).in_node(&node.id));
        }
    }
    findings
}

/// Reports snapshots that differ from other servers' snapshots of the same entry. All servers apply
/// the same entries in the same order, so their states at one index must be equal. A server
/// with an unknown format is left out, because it can encode the same state differently.
pub(crate) fn check_conflicting_snapshots(nodes: &[Node]) -> Vec<Finding> {
    let mut by_entry: BTreeMap<(Index, Term), Vec<(&Node, &SnapshotMeta)>> = BTreeMap::new();
    for node in nodes.iter().filter(|node| !node.has_unknown_head()) {
        for snapshot in &node.snapshots.listed {
            by_entry
                .entry((snapshot.index, snapshot.term))
                .or_default()
                .push((node, snapshot));
        }
    }
    let mut findings = Vec::new();
    for ((index, term), snapshots) in by_entry {
        let checksums: Vec<(&Node, &[u8])> = snapshots
            .iter()
            .map(|(node, snapshot)| (*node, &snapshot.crc[..]))
            .collect();
        let Some(position) = reference_position(&checksums) else {
            continue;
        };
        let (reference, reference_crc) = checksums[position];
        for (node, snapshot) in snapshots
            .iter()
            .filter(|(_, snapshot)| snapshot.crc != reference_crc)
        {
            let message = format!(
                "the snapshot at index {index} (term {term}) differs from the snapshot of server \
                 {} at the same index, so the state of the two servers has diverged",
                reference.id
            );
            let file = format!("{SNAPSHOTS_DIR}/{}", snapshot.directory);
            let hint = "run `snapshot show` on both servers, and compare the blocks with the chain";
            findings.push(
                Finding::error(FindingId::SnapshotsConflict, message)
                    .in_node(&node.id)
                    .in_file(&file)
                    .hint(hint),
            );
        }
    }
    findings
}
