//! Whether the leader sequences: on which block, and where the execution clients must be.

use std::fs;

use crate::payload::Head;
use crate::raft::Index;
use crate::report::{Finding, FindingId, Severity};
use crate::state::Node;
use crate::state::dir::SNAPSHOTS_DIR;
use crate::state::entries::Entries;
use crate::verify::cluster::ahead;
use crate::verify::heads::highest;
use crate::verify::history::blocks;

/// Whether the leader sequences.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the fields say what they are")]
pub enum Sequence {
    /// On this block, when its execution client is at it or at its parent.
    On { head: Head },
    /// Never on this block: the release that was asked for can't read it.
    Unread { head: Head },
    /// Not by itself: no head is stored.
    NoHead,
    /// It ends at its next snapshot, since no head is stored.
    Crashes,
    /// Not on this block, unless the clients have it again: the chain went back from it, and
    /// op-conductor keeps it.
    WentBack { head: Head, last: Head },
    /// Not on this block: execution clients are elsewhere.
    Apart { head: Head, clients: Vec<Client> },
}

/// The latest block of an execution client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Client {
    /// Id of the server that it belongs to, when that was said.
    pub server: Option<String>,
    /// Its latest block.
    pub latest: Head,
}

impl Sequence {
    pub(super) fn of(nodes: &[&Node]) -> Sequence {
        let newest = ahead(nodes.iter().copied());
        if let Some((head, last)) = newest.and_then(went_back) {
            return Sequence::WentBack { head, last };
        }
        let newest = newest.and_then(|node| node.head).map(|stored| stored.head);
        match newest.or_else(|| highest(nodes.iter().copied())) {
            Some(head) => Sequence::On { head },
            None if nodes.iter().any(|node| crashed_snapshot(node).is_some()) => Sequence::Crashes,
            None => Sequence::NoHead,
        }
    }

    /// The stored head.
    pub fn head(&self) -> Option<Head> {
        match self {
            Sequence::On { head }
            | Sequence::WentBack { head, .. }
            | Sequence::Unread { head }
            | Sequence::Apart { head, .. } => Some(*head),
            Sequence::NoHead | Sequence::Crashes => None,
        }
    }

    /// The outlook with execution clients that were asked: one that fits is enough for a leader
    /// that sequences, if its server is one of those who `can_lead`.
    #[must_use]
    pub(in crate::verify) fn with_clients(
        self,
        clients: &[Client],
        can_lead: impl Fn(&Client) -> bool,
    ) -> Sequence {
        let counting: Vec<Client> = clients
            .iter()
            .filter(|client| can_lead(client))
            .cloned()
            .collect();
        match self {
            // The log shows where the chain went: clients don't come back to the block from before.
            Sequence::WentBack { head, last }
                if !counting
                    .iter()
                    .any(|client| head.sequences_on(&client.latest)) =>
            {
                Sequence::WentBack { head, last }
            }
            Sequence::On { head } | Sequence::WentBack { head, .. } if !counting.is_empty() => {
                match apart(&head, &counting).count() == counting.len() {
                    true => Sequence::Apart {
                        head,
                        clients: counting,
                    },
                    false => Sequence::On { head },
                }
            }
            sequence => sequence,
        }
    }

    /// Findings about clients that don't fit: errors, if nobody sequences then.
    pub(in crate::verify) fn findings(&self, clients: &[Client], nodes: &[Node]) -> Vec<Finding> {
        let (head, severity) = match self {
            Sequence::On { head } => (head, Severity::Warning),
            Sequence::Apart { head, .. } => (head, Severity::Error),
            _ => return Vec::new(),
        };
        let finding = |client: &Client| {
            let Head { number, hash, .. } = client.latest;
            let may_catch_up =
                number < head.number && is_in_log(nodes, &client.latest) != Some(false);
            let relation = match number.cmp(&head.number) {
                std::cmp::Ordering::Less if !may_catch_up => "on a different branch than",
                std::cmp::Ordering::Less => "behind",
                std::cmp::Ordering::Equal => "a different block at the same height as",
                std::cmp::Ordering::Greater => "ahead of",
            };
            let whose = client.server.as_ref().map_or_else(
                || "a new leader".to_owned(),
                |id| format!("as the leader, {id}"),
            );
            let message = format!(
                "the execution client's latest block, {number} ({hash}), is {relation} Raft's unsafe head, {} ({}). \
                 Sequencing requires the unsafe head or its parent, so {whose} will report \"unsafe head mismatch\" \
                 and will not produce blocks",
                head.number, head.hash
            );
            let hint = if may_catch_up && severity == Severity::Warning {
                "if this execution client does not catch up, search its log for INVALID. Leave the Raft state \
                 unchanged"
            } else if may_catch_up {
                "wait until this execution client reaches the unsafe head or its parent, or replay the missing \
                 blocks to it"
            } else {
                "leave this execution client unchanged, and store its latest block as the unsafe head with `recover \
                 plan --execution-rpc URL`"
            };
            let finding =
                Finding::with_severity(FindingId::ExecutionClientMismatch, severity, message)
                    .hint(hint);
            client
                .server
                .iter()
                .fold(finding, |finding, id| finding.in_node(id))
        };
        apart(head, clients).map(finding).collect()
    }
}

/// The finding about a client that is ahead of the block that one server alone has.
pub(in crate::verify) fn ahead_of_one(head: &Head, client: &Client) -> Finding {
    let message = format!(
        "this server's latest block is {}, but the execution client is already at block {} ({}). The other servers \
         should have the missing blocks, unless those blocks were produced without op-conductor",
        head.number, client.latest.number, client.latest.hash
    );
    let hint = "to find out, verify the directories of all servers together";
    let finding = Finding::note(FindingId::ExecutionClientMismatch, message).hint(hint);
    client
        .server
        .iter()
        .fold(finding, |finding, id| finding.in_node(id))
}

/// Whether the newest log has the client's block; none where it has no block of that number. With
/// another one, the client never gets to the end of that log.
pub(in crate::verify) fn is_in_log(nodes: &[Node], client: &Head) -> Option<bool> {
    let same =
        blocks(&ahead(nodes)?.path, Index(0)).filter(|(head, _)| head.number == client.number);
    same.map(|(head, _)| head.hash == client.hash).max()
}

/// The clients on which nobody sequences with this head.
fn apart<'a>(head: &Head, clients: &'a [Client]) -> impl Iterator<Item = &'a Client> {
    clients
        .iter()
        .filter(move |client| !head.sequences_on(&client.latest))
}

/// The highest block of a log whose last one is lower, and that last one.
fn went_back(node: &Node) -> Option<(Head, Head)> {
    let highest = node.head?.head;
    let steps = node
        .findings
        .iter()
        .filter(|finding| finding.is(FindingId::BlockNumberDecreases));
    let from = Index(steps.filter_map(|step| step.place.first_index).max()?);
    let last = Entries::open(&node.path, from).ok()?.last_block().ok()?;
    last.filter(|last| last.number < highest.number)
        .map(|last| (highest, last))
}

/// Reports that a chain went back from the block on which a new leader would begin.
pub(in crate::verify) fn check_last(sequence: &Sequence, findings: &mut Vec<Finding>) {
    let Sequence::WentBack { head, last } = sequence else {
        return;
    };
    let message = format!(
        "the chain was rolled back and the log now ends at block {}, but op-conductor keeps block {} as its unsafe \
         head. A new leader whose execution client is at block {} will report \"unsafe head mismatch\" and will not \
         produce blocks",
        last.number, head.number, last.number
    );
    let hint = "run `verify` with --execution-rpc URL to check whether an execution client has the unsafe head";
    findings.push(Finding::error(FindingId::ChainReorged, message).hint(hint));
}

/// Reports a server that crashed at its first snapshot: raft asks a state machine without a block
/// for one, and op-conductor panics. What it had begun is left. (optimism #13363)
pub(in crate::verify) fn check(nodes: &[Node], findings: &mut Vec<Finding>) {
    if nodes.iter().any(|node| node.head.is_some()) {
        return;
    }
    for (node, name) in nodes
        .iter()
        .filter_map(|node| Some((node, crashed_snapshot(node)?)))
    {
        let message = "op-conductor crashed during its first snapshot and left it empty. It will crash again, because the log \
             contains no block";
        let finding = Finding::error(FindingId::CrashedAtFirstSnapshot, message).in_node(&node.id);
        findings.push(finding.in_file(&format!("{SNAPSHOTS_DIR}/{name}")).hint(
            "stop every op-conductor, and add an unsafe head by running `recover plan` with --execution-rpc or \
                 --unsafe-head",
        ));
    }
}

/// The name of a snapshot that was begun and has no state, on a server without a head.
fn crashed_snapshot(node: &Node) -> Option<&str> {
    let is_empty = |name: &str| {
        let state = node.path.join(SNAPSHOTS_DIR).join(name).join("state.bin");
        name.ends_with(".tmp") && fs::metadata(state).is_ok_and(|metadata| metadata.len() == 0)
    };
    let names = node.snapshots.ignored.iter().map(|(name, _)| name.as_str());
    names
        .filter(|_| node.head.is_none() && node.has_run())
        .find(|name| is_empty(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::{Hash, Version};

    fn head(number: u64, hash: u8, parent: u8) -> Head {
        let (hash, parent_hash) = (Hash([hash; 32]), Hash([parent; 32]));
        Head {
            version: Version::V3,
            number,
            hash,
            parent_hash,
            timestamp: 5,
        }
    }

    #[test]
    fn a_client_must_be_at_the_head_or_at_its_parent() {
        let at = |latest| {
            let clients = [Client {
                server: Some("a".to_owned()),
                latest,
            }];
            let sequence = Sequence::On {
                head: head(10, 10, 9),
            }
            .with_clients(&clients, |_| true);
            let found = sequence.findings(&clients, &[]);
            assert_eq!(found.is_empty(), matches!(sequence, Sequence::On { .. }));
            found.into_iter().next().map(|it| it.message)
        };
        assert_eq!((at(head(10, 10, 9)), at(head(9, 9, 8))), (None, None));
        // Without the numbers and hashes, only the client's position relative to the unsafe head
        // remains.
        let position = |latest| {
            at(latest)
                .unwrap()
                .replace(|character: char| character.is_ascii_hexdigit(), "")
        };
        let behind = position(head(7, 7, 6));
        let same_height = position(head(10, 7, 9));
        let ahead = position(head(11, 11, 10));
        assert_eq!(position(head(9, 7, 8)), behind);
        assert!(behind != same_height && same_height != ahead && ahead != behind);
        assert_eq!(
            Sequence::NoHead.with_clients(&[], |_| true),
            Sequence::NoHead
        );
    }

    #[test]
    fn one_client_that_fits_is_enough_if_its_server_can_lead() {
        let client = |server: &str, latest| Client {
            server: Some(server.to_owned()),
            latest,
        };
        let clients = [
            client("fits", head(10, 10, 9)),
            client("ahead", head(12, 12, 11)),
        ];
        let sequence = |leader: &'static str| {
            let sequence = Sequence::On {
                head: head(10, 10, 9),
            };
            let sequence =
                sequence.with_clients(&clients, |client| client.server.as_deref() == Some(leader));
            let severities: Vec<Severity> = sequence
                .findings(&clients, &[])
                .into_iter()
                .map(|it| it.severity)
                .collect();
            (matches!(sequence, Sequence::On { .. }), severities)
        };
        assert_eq!(sequence("fits"), (true, vec![Severity::Warning]));
        assert_eq!(sequence("ahead"), (false, vec![Severity::Error]));
        assert_eq!(
            sequence("neither"),
            (true, vec![Severity::Warning]),
            "nobody who counts was asked"
        );
    }
}
