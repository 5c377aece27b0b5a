//! Whether op-conductor could sequence on what the servers hold, and whether they hold the same.

use std::collections::BTreeMap;

use super::majority::reference;
use crate::payload::{Hash, Head, Release};
use crate::raft::{Index, SnapshotMeta, Term};
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::state::dir::SNAPSHOTS_DIR;

/// The highest block that these servers have stored.
pub(crate) fn highest<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Option<Head> {
    nodes.into_iter().filter_map(|node| node.head).map(|stored| stored.head).max_by_key(|head| head.number)
}

/// The block that these servers have stored of the latest time: of two chains, that of the one that ran later.
pub(crate) fn latest<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Option<Head> {
    let heads = nodes.into_iter().filter_map(|node| node.head).map(|stored| stored.head);
    heads.max_by_key(|head| (head.timestamp, head.number))
}

/// Whether sequencing could start on what the servers hold, with `release` when one is named.
pub(super) fn check(nodes: &[Node], release: Option<Release>, findings: &mut Vec<Finding>) {
    let headless: Vec<&Node> =
        nodes.iter().filter(|node| node.known_log().is_some_and(|log| log.count > 0) && node.head.is_none()).collect();
    let finding = |of: &[&Node]| {
        let place = match of.iter().any(|node| !node.snapshots.listed.is_empty()) {
            true => "no payload in the log, and none that can be read in the newest snapshot",
            false => "no payload and no snapshot",
        };
        let message = format!(
            "{place}: op-conductor finds \"no unsafe head\" and does not sequence; releases before the fix crash at their first snapshot (optimism #13363)"
        );
        let stands = match nodes.iter().any(Node::has_run) {
            true => {
                "`explain 'no unsafe head'` has the calls that start it. This state has run, so it must not be generated again"
            }
            false => "generate again with its last block (--execution-rpc)",
        };
        let hint = format!("if the chain runs elsewhere, move it here with `handover`; if it stands still, {stands}");
        Finding::warning(FindingId::NoUnsafeHead, message).hint(hint)
    };
    if headless.len() == nodes.len() && !headless.is_empty() {
        findings.push(finding(&headless));
    } else {
        findings.extend(headless.iter().map(|node| finding(&[*node]).in_node(&node.id)));
    }
    let Some(release) = release else { return };
    for node in nodes {
        let in_snapshot = node.head_of_snapshot().map(|stored| stored.head.version);
        let versions = node.payload_versions.iter().map(|version| (*version, false));
        let versions = versions.chain(in_snapshot.map(|version| (version, true)));
        for (version, is_snapshot) in versions.filter(|(version, _)| !release.can_read(*version)) {
            let tag = release.name;
            let (what, effect) = match is_snapshot {
                true => ("the snapshot's payload is", "it doesn't start"),
                false => ("payloads", "it never starts sequencing on them, and says nothing"),
            };
            let message = format!("{what} of form {version}, which op-conductor {tag} can't decode: {effect}");
            let finding = Finding::error(FindingId::PayloadUnreadableByRelease, message).in_node(&node.id);
            let finding = if is_snapshot { finding.in_file(SNAPSHOTS_DIR) } else { finding };
            findings.push(finding.hint(format!("releases that read {version}: {}", Release::that_read(version))));
        }
    }
}

/// Reports servers whose highest block has the number of another server's, but not its hash.
pub(super) fn highest_blocks(nodes: &[Node], findings: &mut Vec<Finding>) {
    let mut by_number: BTreeMap<u64, Vec<(&Node, [u8; 32])>> = BTreeMap::new();
    for node in nodes {
        if let Some(stored) = node.head {
            by_number.entry(stored.head.number).or_default().push((node, stored.head.hash.0));
        }
    }
    for (number, claims) in by_number {
        let Some(position) = reference(&claims) else { continue };
        let (usual, usual_hash) = claims[position];
        for (node, hash) in claims.iter().filter(|(_, hash)| *hash != usual_hash) {
            let message = format!(
                "the highest stored block is {number} ({}), but {} has another block with this number ({}): one of them was never committed",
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
pub(super) fn snapshot_states(nodes: &[Node], findings: &mut Vec<Finding>) {
    let mut by_entry: BTreeMap<(Index, Term), Vec<(&Node, &SnapshotMeta)>> = BTreeMap::new();
    for node in nodes {
        for meta in &node.snapshots.listed {
            by_entry.entry((meta.index, meta.term)).or_default().push((node, meta));
        }
    }
    for ((index, term), snapshots) in by_entry {
        let checksums: Vec<(&Node, &[u8])> = snapshots.iter().map(|(node, meta)| (*node, &meta.crc[..])).collect();
        let Some(position) = reference(&checksums) else { continue };
        let (usual, usual_crc) = checksums[position];
        for (node, meta) in snapshots.iter().filter(|(_, meta)| meta.crc != usual_crc) {
            let message = format!(
                "the snapshot of entry {index} (term {term}) holds another state than that of {}: the state machines have diverged",
                usual.id
            );
            findings.push(
                Finding::error(FindingId::SnapshotsConflict, message)
                    .in_node(&node.id)
                    .in_file(&format!("{SNAPSHOTS_DIR}/{}", meta.directory))
                    .hint("compare the block that `snapshot show` prints with the chain"),
            );
        }
    }
}
