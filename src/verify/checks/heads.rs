//! Whether op-conductor could sequence on what the servers hold, and whether they hold the same.

use std::collections::BTreeMap;

use crate::payload::{Hash, Head, Release};
use crate::raft::{Index, SnapshotMeta, Term};
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::state::dir::SNAPSHOTS_DIR;
use crate::verify::majority::reference;

/// The highest block that these servers have stored.
pub(crate) fn highest<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Option<Head> {
    nodes
        .into_iter()
        .filter_map(|node| node.head)
        .map(|stored| stored.head)
        .max_by_key(|head| head.number)
}

/// The block that these servers have stored of the latest time: of two chains, that of the one that
/// ran later.
pub(crate) fn latest<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Option<Head> {
    let heads = nodes
        .into_iter()
        .filter_map(|node| node.head)
        .map(|stored| stored.head);
    heads.max_by_key(|head| (head.timestamp, head.number))
}

/// Whether sequencing could start on what the servers hold, with `release` when one is named.
pub(in crate::verify) fn check(
    nodes: &[Node],
    release: Option<Release>,
    findings: &mut Vec<Finding>,
) {
    let headless: Vec<&Node> = nodes
        .iter()
        .filter(|node| node.known_log().is_some_and(|log| log.count > 0) && node.head.is_none())
        .collect();
    if headless.len() == nodes.len() && !headless.is_empty() {
        findings.push(no_unsafe_head(&headless, nodes));
    } else {
        findings.extend(
            headless
                .iter()
                .map(|node| no_unsafe_head(&[*node], nodes).in_node(&node.id)),
        );
    }
    let Some(release) = release else { return };
    for node in nodes {
        let in_snapshot = node.head_of_snapshot().map(|stored| stored.head.version);
        let versions = node
            .payload_versions
            .iter()
            .map(|version| (*version, false));
        let versions = versions.chain(in_snapshot.map(|version| (version, true)));
        for (version, is_snapshot) in versions.filter(|(version, _)| !release.can_read(*version)) {
            let tag = release.name;
            let message = if is_snapshot {
                format!(
                    "op-conductor {tag} cannot decode the {version} payload in the snapshot, so it will not start"
                )
            } else {
                format!(
                    "op-conductor {tag} cannot decode the {version} payloads in the log, so it will not start \
                     sequencing on them and will not log the reason"
                )
            };
            let finding =
                Finding::error(FindingId::PayloadUnreadableByRelease, message).in_node(&node.id);
            let finding = if is_snapshot {
                finding.in_file(SNAPSHOTS_DIR)
            } else {
                finding
            };
            findings.push(finding.hint(format!(
                "use a release that supports {version}: {}",
                Release::that_read(version)
            )));
        }
    }
}

/// Returns the warning that the `headless` servers, which are some or all of `nodes`, have no
/// unsafe head.
fn no_unsafe_head(headless: &[&Node], nodes: &[Node]) -> Finding {
    let has_snapshot = headless
        .iter()
        .any(|node| !node.snapshots.listed.is_empty());
    let evidence = if has_snapshot {
        "neither the log nor the latest snapshot contains a readable block"
    } else {
        "the state contains no block and no snapshot"
    };
    let message = format!(
        "{evidence}, so op-conductor will report \"no unsafe head\" and will not produce blocks. All known releases of \
         op-conductor also crash at their first snapshot without a block (optimism #13363)"
    );
    let if_halted = if nodes.iter().any(Node::has_run) {
        "run `explain 'no unsafe head'` for the RPC calls that start sequencing. Do not generate this state again, \
         because it has been used"
    } else {
        "generate the state again with --execution-rpc"
    };
    let hint = format!(
        "if another sequencer is producing blocks, move sequencing to this cluster with `handover`. If the chain is \
         halted, {if_halted}"
    );
    Finding::warning(FindingId::NoUnsafeHead, message).hint(hint)
}

/// Reports servers whose highest block has the number of another server's, but not its hash.
pub(in crate::verify) fn highest_blocks(nodes: &[Node], findings: &mut Vec<Finding>) {
    let mut by_number: BTreeMap<u64, Vec<(&Node, [u8; 32])>> = BTreeMap::new();
    for node in nodes {
        if let Some(stored) = node.head {
            by_number
                .entry(stored.head.number)
                .or_default()
                .push((node, stored.head.hash.0));
        }
    }
    for (number, claims) in by_number {
        let Some(position) = reference(&claims) else {
            continue;
        };
        let (usual, usual_hash) = claims[position];
        for (node, hash) in claims.iter().filter(|(_, hash)| *hash != usual_hash) {
            let message = format!(
                "the latest block, {number}, has hash {0} on this server but hash {2} on server {1}, so one of the two \
                 blocks was never committed",
                Hash(*hash),
                usual.id,
                Hash(usual_hash)
            );
            findings.push(Finding::warning(FindingId::HeadsConflict, message).in_node(&node.id));
        }
    }
}

/// Reports snapshots that hold another state than other snapshots of the same entry. All servers
/// apply entries in the same order, so their states must be equal.
pub(in crate::verify) fn snapshot_states(nodes: &[Node], findings: &mut Vec<Finding>) {
    let mut by_entry: BTreeMap<(Index, Term), Vec<(&Node, &SnapshotMeta)>> = BTreeMap::new();
    for node in nodes {
        for meta in &node.snapshots.listed {
            by_entry
                .entry((meta.index, meta.term))
                .or_default()
                .push((node, meta));
        }
    }
    for ((index, term), snapshots) in by_entry {
        let checksums: Vec<(&Node, &[u8])> = snapshots
            .iter()
            .map(|(node, meta)| (*node, &meta.crc[..]))
            .collect();
        let Some(position) = reference(&checksums) else {
            continue;
        };
        let (usual, usual_crc) = checksums[position];
        for (node, meta) in snapshots.iter().filter(|(_, meta)| meta.crc != usual_crc) {
            let message = format!(
                "the snapshot at index {index} (term {term}) differs from the snapshot of server {} at the same index, so \
                 the state of the two servers has diverged",
                usual.id
            );
            findings.push(
                Finding::error(FindingId::SnapshotsConflict, message)
                    .in_node(&node.id)
                    .in_file(&format!("{SNAPSHOTS_DIR}/{}", meta.directory))
                    .hint("run `snapshot show` on both servers, and compare the blocks with the chain"),
            );
        }
    }
}
