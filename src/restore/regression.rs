//! The safety checks against rolling back a server's term, vote or log (GUARD-002 to -004).
//!
//! Raft is safe only if a server never loses these. With a lower term or without its vote, a server
//! can vote twice in one term. With a shorter log, it can help to elect a leader that lacks
//! committed entries.

use crate::backup::{NodeInfo, Vote};
use crate::report::{Finding, FindingId};

const DOUBLE_VOTE_RISK: &str =
    "A server could then vote twice in one term, which can elect two leaders";
const LOST_ENTRIES_RISK: &str = "Entries committed since the backup would be lost as soon as \
                                 servers that lack them elect a leader";

/// The server whose current state is compared with the restored state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ComparedWith {
    /// The server that is restored.
    SameServer,
    /// Another server of the cluster. `is_used` is false if its state is freshly generated.
    Peer { is_used: bool },
}

/// How much of the cluster a restore replaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RestoreScope {
    /// All voters are restored, and no peer keeps its state.
    AllServers,
    /// At least one server is not restored.
    SomeServers,
}

/// One way in which a restored server would be behind its own current state or that of a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Regression {
    kind: RegressionKind,
    server: String,
    current: Watermark,
    restored: Watermark,
}

/// The part of the Raft state that would be rolled back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RegressionKind {
    Term,
    Vote,
    Log,
}

impl RegressionKind {
    fn finding_id(self) -> FindingId {
        match self {
            RegressionKind::Term => FindingId::RestoreLowersTerm,
            RegressionKind::Vote => FindingId::RestoreLosesVote,
            RegressionKind::Log => FindingId::RestoreLosesEntries,
        }
    }
}

/// How far a server's state has advanced. Watermarks are ordered by their fields, from first to
/// last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Watermark {
    last_term: u64,
    last_index: u64,
    /// The server's term or, for a lost vote, the term of that vote.
    term: u64,
}

impl Watermark {
    fn new(info: &NodeInfo) -> Watermark {
        Watermark {
            last_term: info.last_term,
            last_index: info.highest_index().unwrap_or(0),
            term: info.current_term,
        }
    }

    fn describe_last_entry(self) -> String {
        format!("log index {} (term {})", self.last_index, self.last_term)
    }
}

/// Lists the ways in which the `restored` state of `server` would be behind the `current` state.
pub(super) fn find_regressions(
    server: &str,
    current: &NodeInfo,
    compared_with: ComparedWith,
    restored: &NodeInfo,
) -> Vec<Regression> {
    let mut before = Watermark::new(current);
    let after = Watermark::new(restored);
    let mut losses = Vec::new();

    // A server has seen every term in its own log, even if its stable store has lost that term.
    if compared_with == ComparedWith::SameServer {
        before.term = before.term.max(current.last_term);
    }
    if after.term < before.term {
        losses.push((RegressionKind::Term, before));
    }

    if let Some(vote) = &current.vote
        && loses_vote(vote, compared_with, restored)
    {
        losses.push((
            RegressionKind::Vote,
            Watermark {
                term: vote.term,
                ..before
            },
        ));
    }

    // Freshly generated logs differ between servers by design, so an unused peer proves nothing.
    let is_log_comparable = compared_with != ComparedWith::Peer { is_used: false };
    if is_log_comparable
        && (after.last_term < before.last_term || after.last_index < before.last_index)
    {
        losses.push((RegressionKind::Log, before));
    }

    losses
        .into_iter()
        .map(|(kind, current)| Regression {
            kind,
            server: server.to_owned(),
            current,
            restored: after,
        })
        .collect()
}

/// Returns whether the `restored` server could vote again in the term of `vote`.
fn loses_vote(vote: &Vote, compared_with: ComparedWith, restored: &NodeInfo) -> bool {
    // A server never votes in a term below its own.
    if vote.term < restored.current_term {
        return false;
    }
    match &restored.vote {
        Some(kept) if kept.term > vote.term => false,
        // Two servers may vote for different candidates in one term, but one server may not.
        Some(kept) if kept.term == vote.term => {
            compared_with == ComparedWith::SameServer && kept != vote
        }
        _ => true,
    }
}

/// Returns one finding for each kind of regression, however many servers it affects.
///
/// If the logs of all servers are rolled back together, no server remembers the lost terms and
/// votes, so only the log is reported.
pub(super) fn regression_findings(regressions: &[Regression], scope: RestoreScope) -> Vec<Finding> {
    let loses_entries = regressions
        .iter()
        .any(|regression| regression.kind == RegressionKind::Log);
    let kinds: &[RegressionKind] = if scope == RestoreScope::AllServers && loses_entries {
        &[RegressionKind::Log]
    } else {
        &[
            RegressionKind::Term,
            RegressionKind::Vote,
            RegressionKind::Log,
        ]
    };
    kinds
        .iter()
        .filter_map(|kind| merge_into_finding(*kind, regressions))
        .collect()
}

/// Merges all regressions of one kind into a finding. Returns `None` if there are none.
fn merge_into_finding(kind: RegressionKind, regressions: &[Regression]) -> Option<Finding> {
    let matching: Vec<&Regression> = regressions
        .iter()
        .filter(|regression| regression.kind == kind)
        .collect();
    let current = matching.iter().map(|regression| regression.current).max()?;
    let restored = matching
        .iter()
        .map(|regression| regression.restored)
        .max()?;
    let mut servers: Vec<&str> = matching
        .iter()
        .map(|regression| regression.server.as_str())
        .collect();
    servers.dedup();

    let id = kind.finding_id();
    let loss = describe_loss(kind, current, restored);
    let finding = match servers.as_slice() {
        [only] => Finding::error(id, format!("the server would {loss}")).in_node(only),
        _ => Finding::error(id, format!("{} would {loss}", servers.join(", "))),
    };
    Some(finding)
}

/// Completes the sentence "the servers would ...", and adds the consequence.
fn describe_loss(kind: RegressionKind, current: Watermark, restored: Watermark) -> String {
    match kind {
        RegressionKind::Term => format!(
            "be rolled back from term {} to term {}. {DOUBLE_VOTE_RISK}",
            current.term, restored.term
        ),
        RegressionKind::Vote => format!(
            "lose the record of a vote in term {}. {DOUBLE_VOTE_RISK}",
            current.term
        ),
        RegressionKind::Log => format!(
            "be rolled back from {} to {}. {LOST_ENTRIES_RISK}",
            current.describe_last_entry(),
            restored.describe_last_entry()
        ),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::backup::SnapshotInfo;
    use crate::verify::tests::numbers_in;

    const NO_CHECKS: [&str; 0] = [];

    fn state(
        current_term: u64,
        vote_term: Option<u64>,
        last_index: u64,
        last_term: u64,
    ) -> NodeInfo {
        let vote = vote_term.map(|term| Vote {
            term,
            candidate: "a:1".to_owned(),
        });
        NodeInfo {
            current_term,
            vote,
            last_index: Some(last_index),
            last_term,
            ..NodeInfo::default()
        }
    }

    fn failed_checks(
        current: &NodeInfo,
        compared_with: ComparedWith,
        restored: &NodeInfo,
    ) -> Vec<&'static str> {
        find_regressions("a", current, compared_with, restored)
            .iter()
            .map(|regression| regression.kind.finding_id().code())
            .collect()
    }

    #[test]
    fn term_vote_and_log_rollbacks_each_fail_their_own_check() {
        let current = state(5, Some(5), 100, 5);
        let other_candidate = NodeInfo {
            vote: Some(Vote {
                term: 5,
                candidate: "b:1".to_owned(),
            }),
            ..current.clone()
        };
        let cases: [(NodeInfo, &[&str]); 7] = [
            (current.clone(), &[]),
            // The old vote no longer matters in a later term.
            (state(6, None, 101, 6), &[]),
            (state(4, Some(4), 100, 5), &["GUARD-002", "GUARD-003"]),
            (state(5, None, 100, 5), &["GUARD-003"]),
            (other_candidate, &["GUARD-003"]),
            (state(5, Some(5), 99, 5), &["GUARD-004"]),
            (state(5, Some(5), 100, 4), &["GUARD-004"]),
        ];
        for (restored, expected) in cases {
            assert_eq!(
                failed_checks(&current, ComparedWith::SameServer, &restored),
                expected,
                "{restored:?}"
            );
        }
    }

    #[test]
    fn term_of_own_log_is_a_lower_bound_for_the_term() {
        let current = state(0, None, 100, 5);
        let restored = state(4, None, 100, 5);
        assert_eq!(
            failed_checks(&current, ComparedWith::SameServer, &restored),
            ["GUARD-002"]
        );
    }

    #[test]
    fn state_behind_a_used_peer_fails_the_checks() {
        let peer = state(5, Some(5), 100, 5);
        let cases: [(NodeInfo, &[&str]); 6] = [
            (peer.clone(), &[]),
            // The old vote no longer matters in a later term.
            (state(6, None, 101, 6), &[]),
            (state(4, Some(4), 100, 5), &["GUARD-002", "GUARD-003"]),
            (state(5, None, 100, 5), &["GUARD-003"]),
            (state(5, Some(4), 100, 5), &["GUARD-003"]),
            (state(5, Some(5), 99, 5), &["GUARD-004"]),
        ];
        for (restored, expected) in cases {
            assert_eq!(
                failed_checks(&peer, ComparedWith::Peer { is_used: true }, &restored),
                expected,
                "{restored:?}"
            );
        }
    }

    #[test]
    fn log_of_an_unused_peer_is_ignored() {
        let peer = state(5, Some(5), 100, 5);
        let restored = state(5, Some(5), 99, 5);
        assert_eq!(
            failed_checks(&peer, ComparedWith::Peer { is_used: false }, &restored),
            NO_CHECKS
        );
    }

    #[test]
    fn rollback_of_all_servers_is_one_finding_about_the_log() {
        let current = state(5, Some(5), 90, 5);
        let restored = state(4, Some(4), 61, 4);
        let regressions = ["a", "b"]
            .map(|id| find_regressions(id, &current, ComparedWith::SameServer, &restored))
            .concat();

        let findings = regression_findings(&regressions, RestoreScope::AllServers);
        let [Finding { id, message, .. }] = findings.as_slice() else {
            panic!("{findings:?}")
        };
        assert_eq!(*id, "GUARD-004");
        assert_eq!(numbers_in(message), [90, 5, 61, 4]);
        assert!(message.contains("a, b"), "{message}");

        let findings = regression_findings(&regressions, RestoreScope::SomeServers);
        let ids: Vec<&str> = findings.iter().map(|finding| finding.id).collect();
        assert_eq!(ids, ["GUARD-002", "GUARD-003", "GUARD-004"]);
    }

    #[test]
    fn snapshot_ahead_of_the_log_counts_as_the_last_entry() {
        let mut current = state(5, None, 5, 5);
        current.snapshots = vec![SnapshotInfo {
            id: "5-9-1".to_owned(),
            index: 9,
            term: 5,
            size: 1,
        }];
        assert_eq!(
            failed_checks(&current, ComparedWith::SameServer, &state(5, None, 9, 5)),
            NO_CHECKS
        );

        let regressions = find_regressions(
            "a",
            &current,
            ComparedWith::SameServer,
            &state(5, None, 8, 5),
        );
        let findings = regression_findings(&regressions, RestoreScope::SomeServers);
        assert_eq!(numbers_in(&findings[0].message), [9, 5, 8, 5]);
    }
}
