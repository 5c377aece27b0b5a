//! Predicts whether the elected leader produces blocks.
//!
//! op-conductor starts sequencing only if it has an unsafe head, and its execution client's latest
//! block is that head or its parent.

use std::fs;

use crate::clients::ClientFit;
use crate::payload::{BlockRef, Fault, Head, Release};
use crate::raft::Index;
use crate::report::{Finding, FindingId, Severity, SharedMessage};
use crate::state::Node;
use crate::state::dir::SNAPSHOTS_DIR;
use crate::state::entries::Entries;
use crate::verify::node_queries::{highest_head, most_up_to_date, unsafe_head};

/// The clause that describes a leader whose execution client is at neither the unsafe head nor its parent.
const MISMATCH_CONSEQUENCE: &str =
    "will report \"unsafe head mismatch\" and will not produce blocks";

/// Whether the elected leader will produce blocks and, if it will not, the reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Sequencing {
    /// The leader produces blocks, provided that its execution client is at `head` or its parent.
    Continues {
        /// The stored unsafe head, on which the next block is built.
        head: Head,
    },
    /// The leader produces no blocks, because the requested op-conductor release cannot decode the
    /// unsafe head.
    UndecodableHead {
        /// The stored unsafe head.
        head: Head,
    },
    /// The leader does not start sequencing on its own, because no unsafe head is stored.
    NoHead,
    /// No unsafe head is stored, and op-conductor has already crashed while it took a snapshot. It
    /// will crash again at its next snapshot.
    CrashesAtSnapshot,
    /// The chain was rolled back, but op-conductor keeps its highest block as the unsafe head. The
    /// leader produces blocks only if its execution client has that block.
    Reorged {
        /// The stored unsafe head, from before the rollback.
        head: Head,
        /// The last block in the log, which has a lower number than `head`.
        last: Head,
    },
    /// The leader reports "unsafe head mismatch", because no queried execution client of a possible
    /// leader is at `head` or its parent.
    ClientMismatch {
        /// The stored unsafe head.
        head: Head,
        /// The execution clients that do not match it.
        clients: Vec<ClientHead>,
    },
    /// The outcome is unknown, because the log of a possible leader ends in entries of an unknown
    /// format.
    UnknownHead,
}

/// The latest block of an execution client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientHead {
    /// The id of the server that the client belongs to, if it is known.
    pub server: Option<String>,
    /// The client's latest block.
    pub(crate) latest: BlockRef,
    /// Where that block is, relative to the stored unsafe head.
    pub(crate) fit: ClientFit,
}

impl Sequencing {
    /// Returns the forecast for the possible `leaders` when they run `release`.
    pub(super) fn forecast(leaders: &[&Node], release: Option<Release>) -> Sequencing {
        let sequencing = Sequencing::from_state(leaders, release);
        // This also hides a reorg, because such a release never compares the head with a client.
        if let Some(head) = sequencing.head()
            && let Some(release) = release
            && !can_decode_head(release, &head, leaders)
        {
            return Sequencing::UndecodableHead { head };
        }
        sequencing
    }

    fn from_state(leaders: &[&Node], release: Option<Release>) -> Sequencing {
        if leaders.iter().any(|node| node.has_unknown_head()) {
            return Sequencing::UnknownHead;
        }
        let newest = most_up_to_date(leaders.iter().copied());
        if let Some(reorg) = newest.and_then(detect_reorg) {
            return reorg;
        }
        let stored_head = newest
            .and_then(unsafe_head)
            .or_else(|| highest_head(leaders.iter().copied()));
        if let Some(head) = stored_head {
            return Sequencing::Continues { head };
        }
        let has_crashed = leaders
            .iter()
            .any(|node| crashed_snapshot_name(node, release).is_some());
        if has_crashed {
            Sequencing::CrashesAtSnapshot
        } else {
            Sequencing::NoHead
        }
    }

    /// Returns the stored unsafe head, if there is one and it is known.
    pub fn head(&self) -> Option<Head> {
        match self {
            Sequencing::Continues { head }
            | Sequencing::Reorged { head, .. }
            | Sequencing::UndecodableHead { head }
            | Sequencing::ClientMismatch { head, .. } => Some(*head),
            Sequencing::NoHead | Sequencing::CrashesAtSnapshot | Sequencing::UnknownHead => None,
        }
    }

    /// Refines the forecast with the queried execution `clients`. Only the clients for which
    /// `can_be_leader` holds count, and one of them that matches the unsafe head is enough.
    #[must_use]
    pub(crate) fn with_clients(
        self,
        clients: &[ClientHead],
        can_be_leader: impl Fn(&ClientHead) -> bool,
    ) -> Sequencing {
        // The clients matter only if the leader has an unsafe head that it can decode.
        let (Sequencing::Continues { head } | Sequencing::Reorged { head, .. }) = self else {
            return self;
        };
        let clients: Vec<ClientHead> = clients
            .iter()
            .filter(|client| can_be_leader(client))
            .cloned()
            .collect();
        let has_matching_client = clients.iter().any(|client| client.fit == ClientFit::Ready);
        if has_matching_client {
            // The leader with that client produces blocks, even after a reorg.
            return Sequencing::Continues { head };
        }
        // A reorg in the log already explains the mismatch.
        if clients.is_empty() || matches!(self, Sequencing::Reorged { .. }) {
            return self;
        }
        // Every possible leader would report "unsafe head mismatch".
        Sequencing::ClientMismatch { head, clients }
    }

    /// Reports each client that is at neither the unsafe head nor its parent. The findings are
    /// errors if no leader would produce blocks, and warnings otherwise.
    pub(crate) fn client_findings(&self, clients: &[ClientHead]) -> Vec<Finding> {
        let (head, severity) = match self {
            // Some possible leader produces blocks.
            Sequencing::Continues { head } => (head, Severity::Warning),
            // No possible leader has a matching client.
            Sequencing::ClientMismatch { head, .. } => (head, Severity::Error),
            _ => return Vec::new(),
        };
        clients
            .iter()
            .filter(|client| client.fit != ClientFit::Ready)
            .map(|client| client_mismatch_finding(head, client, severity))
            .collect()
    }

    /// Returns an error if the chain was rolled back below the unsafe head.
    pub(crate) fn reorg_finding(&self) -> Option<Finding> {
        let Sequencing::Reorged { head, last } = self else {
            return None;
        };
        let message = format!(
            "the chain was rolled back and the log now ends at block {}, but op-conductor keeps \
             block {} as its unsafe head. A new leader whose execution client is at block {} will \
             report \"unsafe head mismatch\" and will not produce blocks",
            last.number, head.number, last.number
        );
        let hint = "run `verify` with --execution-rpc URL to check whether an execution client \
                    has the unsafe head";
        Some(Finding::error(FindingId::ChainReorged, message).hint(hint))
    }
}

/// Returns whether `release` is known to decode `head`, the unsafe head of one of the `leaders`.
fn can_decode_head(release: Release, head: &Head, leaders: &[&Node]) -> bool {
    if leaders
        .iter()
        .any(|node| node.has_newer_format_than(release))
    {
        return false;
    }
    leaders
        .iter()
        .filter(|node| unsafe_head(node) == Some(*head))
        .filter_map(|node| node.head_layout())
        .all(|layout| release.can_decode(layout))
}

/// Returns the finding about a `client` that is at neither the unsafe `head` nor its parent. The
/// hint depends on whether the client can still catch up.
fn client_mismatch_finding(head: &Head, client: &ClientHead, severity: Severity) -> Finding {
    let BlockRef { number, hash, .. } = client.latest;
    let can_catch_up = client.fit == ClientFit::Behind;
    let relation = match client.fit {
        ClientFit::Behind => "behind",
        ClientFit::Ahead => "ahead of",
        _ if number == head.number => "a different block at the same height as",
        _ if client.latest.is_of_other_chain(head.into()) => {
            "on another chain, as after a reset, than"
        }
        _ => "on a different branch than",
    };
    let leader = match &client.server {
        Some(id) => format!("as the leader, {id}"),
        None => "a new leader".to_owned(),
    };
    let position = format!(
        "is {relation} Raft's unsafe head, {} ({}). Sequencing requires the unsafe head or its \
         parent",
        head.number, head.hash
    );
    let message = format!(
        "the execution client's latest block, {number} ({hash}), {position}, so {leader} \
         {MISMATCH_CONSEQUENCE}"
    );
    let statement = format!(
        "the execution client's latest block {position}, so as the leader, each of these servers \
         {MISMATCH_CONSEQUENCE}"
    );
    let hint = if can_catch_up && severity == Severity::Warning {
        "if this execution client does not catch up, search its log for INVALID. Leave the Raft \
         state unchanged"
    } else if can_catch_up {
        "wait until this execution client reaches the unsafe head or its parent, or send it the \
         missing blocks with `replay`"
    } else if number > head.number.saturating_add(1) {
        "leave this execution client unchanged, and store its latest block as the unsafe head with \
         `recover plan --execution-rpc URL`. If the inputs of the plan are the servers' own disks, \
         allow RECOVER-001 and RECOVER-002"
    } else {
        "leave this execution client unchanged, and store its latest block as the unsafe head with \
         `recover plan --execution-rpc URL`"
    };
    attach_server(
        Finding::with_severity(FindingId::ExecutionClientMismatch, severity, message).hint(hint),
        client,
        statement,
    )
}

/// Returns the finding about a `client` that is more than one block below `lower_bound`, which is
/// the lowest number that an unknown unsafe head can have.
pub(crate) fn client_below_bound_finding(
    lower_bound: u64,
    client: &ClientHead,
    severity: Severity,
) -> Finding {
    let problem = format!(
        "is behind Raft's unsafe head, which is at least block {lower_bound}. Sequencing requires \
         the unsafe head or its parent, so a leader with this client {MISMATCH_CONSEQUENCE}"
    );
    let message = format!(
        "the execution client's latest block, {} ({}), {problem}",
        client.latest.number, client.latest.hash
    );
    let hint = "let this execution client sync from its peers. Leave the Raft state unchanged";
    attach_server(
        Finding::with_severity(FindingId::ExecutionClientMismatch, severity, message).hint(hint),
        client,
        format!("the execution client's latest block {problem}"),
    )
}

/// Returns the note about a client that is ahead of the unsafe head of the only checked server.
pub(crate) fn client_ahead_note(head: &Head, client: &ClientHead) -> Finding {
    let explanation = "The other servers should have the missing blocks, unless those blocks were \
                       produced without op-conductor";
    let message = format!(
        "this server's latest block is {}, but the execution client is already at block {} ({}). \
         {explanation}",
        head.number, client.latest.number, client.latest.hash
    );
    let statement = format!(
        "the execution client is ahead of the latest stored block, {}. {explanation}",
        head.number
    );
    let hint = "to find out, verify the directories of all servers together";
    attach_server(
        Finding::note(FindingId::ExecutionClientMismatch, message).hint(hint),
        client,
        statement,
    )
}

/// Names the client's server in `finding`, if that server is known. `statement` is the message
/// without that server and its client's latest block.
fn attach_server(finding: Finding, client: &ClientHead, statement: String) -> Finding {
    let Some(id) = &client.server else {
        return finding;
    };
    let BlockRef { number, hash, .. } = client.latest;
    finding.in_node(id).shared_as(Some(SharedMessage {
        server: id.clone(),
        statement,
        detail: Some(format!("at block {number} ({hash})")),
    }))
}

/// Returns [`Sequencing::Reorged`] if the last block in the log is below the server's unsafe head.
fn detect_reorg(node: &Node) -> Option<Sequencing> {
    let head = unsafe_head(node)?;
    let last_decrease = node
        .findings
        .iter()
        .filter(|finding| finding.is(FindingId::BlockNumberDecreases))
        .filter_map(|finding| finding.place.first_index)
        .max()?;
    let last = Entries::open(&node.path, Index(last_decrease))
        .ok()?
        .last_block()
        .ok()??;
    (last.number < head.number).then_some(Sequencing::Reorged { head, last })
}

/// Reports servers that crashed during their first snapshot, if no server has an unsafe head.
///
/// Some releases panic when Raft requests a snapshot before they have a block, and leave the
/// incomplete snapshot behind. (optimism #13363)
pub(crate) fn check_snapshot_crash(nodes: &[Node], release: Option<Release>) -> Vec<Finding> {
    if nodes.iter().any(Node::may_have_head) {
        return Vec::new();
    }
    let mut findings = Vec::new();
    for node in nodes {
        let Some(name) = crashed_snapshot_name(node, release) else {
            continue;
        };
        let fault = Fault::SnapshotNeedsBlock;
        let message = format!(
            "op-conductor crashed during its first snapshot and left it empty. Releases {} will \
             crash again, because the log contains no block",
            fault.releases()
        );
        let hint = format!(
            "stop every op-conductor, and add an unsafe head by running `recover plan` with \
             --execution-rpc or --unsafe-head. {} do not crash, but need that head too",
            Release::describe_without(fault)
        );
        let file = format!("{SNAPSHOTS_DIR}/{name}");
        findings.push(
            Finding::error(FindingId::CrashedAtFirstSnapshot, message)
                .in_node(&node.id)
                .in_file(&file)
                .hint(hint),
        );
    }
    findings
}

/// Returns the name of a temporary snapshot with an empty state file, if the server has run without
/// an unsafe head, and may crash again with `release`.
///
/// Raft creates `<id>.tmp/state.bin` before op-conductor writes its unsafe head there, so a panic
/// for lack of a head leaves that file empty. A server without a head that was killed at that
/// moment leaves the same file, and is reported too. If the file was deleted or cannot be examined,
/// the crash goes unnoticed.
fn crashed_snapshot_name(node: &Node, release: Option<Release>) -> Option<&str> {
    // Only a release with the fix writes an empty snapshot.
    let has_fix = node.has_empty_snapshot()
        || release.is_some_and(|release| !release.has_fault(Fault::SnapshotNeedsBlock));
    if has_fix || node.may_have_head() || !node.has_been_used() {
        return None;
    }
    node.snapshots
        .ignored
        .iter()
        .map(|(name, _)| name.as_str())
        .find(|name| {
            let state_file = node.path.join(SNAPSHOTS_DIR).join(name).join("state.bin");
            name.ends_with(".tmp")
                && fs::metadata(state_file).is_ok_and(|metadata| metadata.len() == 0)
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::ObservedClient;
    use crate::payload::{Ancestry, Hash, Version};

    const UNSAFE_HEAD: Head = block(10, 10, 9);

    /// Returns a block whose hash and parent hash each repeat one byte.
    const fn block(number: u64, hash: u8, parent_hash: u8) -> Head {
        Head {
            version: Version::V3,
            number,
            hash: Hash([hash; 32]),
            parent_hash: Hash([parent_hash; 32]),
            timestamp: 5,
        }
    }

    fn client(server: &str, latest: Head) -> ClientHead {
        ClientHead {
            server: Some(server.to_owned()),
            latest: (&latest).into(),
            fit: ObservedClient::from_latest(&latest).fit(&Ancestry::default(), &UNSAFE_HEAD),
        }
    }

    /// Returns the message about a sole client at `latest`. Asserts that there is one exactly if
    /// the forecast is that no blocks are produced.
    fn mismatch_message(latest: Head) -> Option<String> {
        let clients = [client("a", latest)];
        let forecast = Sequencing::Continues { head: UNSAFE_HEAD }.with_clients(&clients, |_| true);
        let findings = forecast.client_findings(&clients);
        assert_eq!(
            findings.is_empty(),
            matches!(forecast, Sequencing::Continues { .. })
        );
        findings.into_iter().next().map(|finding| finding.message)
    }

    /// Returns the message without numbers and hashes, which leaves the client's relative position.
    fn mismatch_wording(latest: Head) -> String {
        mismatch_message(latest)
            .unwrap()
            .replace(|character: char| character.is_ascii_hexdigit(), "")
    }

    #[test]
    fn client_at_the_head_or_its_parent_is_not_reported() {
        assert_eq!(mismatch_message(UNSAFE_HEAD), None);
        assert_eq!(mismatch_message(block(9, 9, 8)), None);
    }

    #[test]
    fn mismatch_message_gives_the_relative_position() {
        let behind = mismatch_wording(block(7, 7, 6));
        let same_height = mismatch_wording(block(10, 7, 9));
        let ahead = mismatch_wording(block(11, 11, 10));
        let other_branch = mismatch_wording(block(9, 7, 8));
        assert_eq!(mismatch_wording(block(11, 11, 7)), other_branch);
        assert!(other_branch != behind && other_branch != ahead);
        assert!(behind != same_height && same_height != ahead && ahead != behind);
    }

    #[test]
    fn forecast_without_a_head_is_not_refined() {
        assert_eq!(
            Sequencing::NoHead.with_clients(&[], |_| true),
            Sequencing::NoHead
        );
    }

    #[test]
    fn mismatch_is_an_error_only_if_the_leaders_client_is_mismatched() {
        let clients = [
            client("matching", UNSAFE_HEAD),
            client("ahead", block(12, 12, 11)),
        ];
        for (leader, produces_blocks, severity) in [
            ("matching", true, Severity::Warning),
            ("ahead", false, Severity::Error),
            ("not-queried", true, Severity::Warning),
        ] {
            let forecast = Sequencing::Continues { head: UNSAFE_HEAD }
                .with_clients(&clients, |client| client.server.as_deref() == Some(leader));
            let severities: Vec<Severity> = forecast
                .client_findings(&clients)
                .iter()
                .map(|finding| finding.severity)
                .collect();
            assert_eq!(
                matches!(forecast, Sequencing::Continues { .. }),
                produces_blocks,
                "{leader}"
            );
            assert_eq!(severities, [severity], "{leader}");
        }
    }
}
