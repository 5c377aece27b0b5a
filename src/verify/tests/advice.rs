//! Tests of the advice that is chosen for a given set of servers and findings.

use jiff::Timestamp;

use super::*;
use crate::payload::Release;
use crate::report::FindingId;
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::verify::{
    ClusterWarnings, NewestEntry, PartlyCheckedCluster, QuorumLoss, Repair, UncheckedMembers,
};

fn advice_for(nodes: Vec<Node>, findings: Vec<Finding>) -> Repair {
    report_with(nodes, findings).recommendation().repair
}

/// Returns the advice for the used servers a, b and c, with one finding.
fn advice_for_full_cluster(finding: Finding) -> Repair {
    advice_for(used_nodes(&["a", "b", "c"]), vec![finding])
}

fn ids(ids: &[&str]) -> Vec<String> {
    ids.iter().map(|id| (*id).to_owned()).collect()
}

fn members(ids: &[&str]) -> Vec<Arc<Server>> {
    voters(ids).servers
}

#[test]
fn healthy_cluster_lists_newest_entry_and_unchecked_members() {
    let last_append = Timestamp::new(500, 0).unwrap();
    let mut newest_node = node_with_head("a", 77, 1, Version::V3);
    newest_node.log.times = Some((Timestamp::new(1, 0).unwrap(), last_append));

    let expected = Repair::NotNeeded {
        newest: Some(NewestEntry {
            index: Index(9),
            appended_at: Some(last_append),
            block: Some(77),
        }),
        unchecked: UncheckedMembers {
            servers: members(&["c"]),
            intact: ids(&["a", "b"]),
        },
    };
    assert_eq!(
        advice_for(vec![newest_node, used_node("b", 7, 3)], vec![]),
        expected
    );
}

#[test]
fn unused_cluster_lists_neither_newest_entry_nor_unchecked_members() {
    let unchecked = UncheckedMembers {
        servers: vec![],
        intact: ids(&["a", "b"]),
    };
    assert_eq!(
        advice_for(vec![generated_node("a"), generated_node("b")], vec![]),
        Repair::NotNeeded {
            newest: None,
            unchecked
        }
    );
}

/// Returns the advice for a corrupt server b and an unchecked server c, with `more_findings`.
fn advice_for_corrupt_b(more_findings: &[Finding]) -> Repair {
    let findings = [&[error("BOLT-017", "b")], more_findings].concat();
    advice_for(used_nodes(&["a", "b"]), findings)
}

fn rejoins_with_unchecked_voters(advice: &Repair) -> bool {
    matches!(advice, Repair::RejoinWithUnchecked(_))
}

#[test]
fn corrupt_server_rejoins_if_healthy_and_unchecked_voters_are_a_quorum() {
    let advice = advice_for_corrupt_b(&[]);
    let Repair::RejoinWithUnchecked(PartlyCheckedCluster {
        servers,
        unchecked,
        intact,
        ..
    }) = advice
    else {
        panic!("{advice:?}")
    };
    assert_eq!(
        (servers, unchecked, intact),
        (members(&["b"]), ids(&["c"]), ids(&["a"]))
    );
}

#[test]
fn corrupt_server_does_not_rejoin_if_committed_entries_could_be_lost() {
    let after_rollback = advice_for_corrupt_b(&[error("CLUSTER-014", "a")]);
    assert!(!rejoins_with_unchecked_voters(&after_rollback));

    // A single entry that only the corrupt server has may have been in flight.
    let one_entry = warning("CLUSTER-015", "b").at_index(8);
    let mut two_entries = one_entry.clone();
    two_entries.place.last_index = Some(9);
    assert!(rejoins_with_unchecked_voters(&advice_for_corrupt_b(&[
        one_entry
    ])));
    assert!(!rejoins_with_unchecked_voters(&advice_for_corrupt_b(&[
        two_entries
    ])));
}

#[test]
fn leader_changes_an_address_unless_it_is_a_loopback_address() {
    for (address, expected) in [("http://b:50050", true), ("127.0.0.1:50050", false)] {
        let unreachable = Server {
            address: address.to_owned(),
            ..server("b", Suffrage::Voter)
        };
        let servers = [
            server("a", Suffrage::Voter),
            unreachable,
            server("c", Suffrage::Voter),
        ];
        let entry = first_entry(servers.into_iter().collect());
        let mut node = used_node("a", 9, 3);
        node.log.first_configuration = Some(entry.clone());
        node.log.latest_configuration = Some(entry);

        let advice = advice_for(vec![node], vec![]);
        let Repair::ChangeAddresses {
            leader_can_commit,
            unchecked,
            ..
        } = advice
        else {
            panic!("{address}: {advice:?}")
        };
        assert_eq!(leader_can_commit, expected, "{address}");
        assert_eq!(unchecked, ["b", "c"], "{address}");
    }
}

#[test]
fn any_command_finishes_an_interruption_only_if_all_servers_are_readable() {
    let interrupted = vec![Finding::error(FindingId::ReplacementInterrupted, "")];
    assert_eq!(
        advice_for(used_nodes(&["a", "b"]), interrupted.clone()),
        Repair::FinishReplacement {
            any_command_completes_it: true
        }
    );

    let mut one_unreadable = used_nodes(&["a", "b"]);
    one_unreadable[1].stable_store.page_size = 0;
    assert_eq!(
        advice_for(one_unreadable, interrupted.clone()),
        Repair::FinishReplacement {
            any_command_completes_it: false
        }
    );
    assert_eq!(
        advice_for(vec![], interrupted),
        Repair::FinishReplacement {
            any_command_completes_it: false
        }
    );
}

#[test]
fn interruption_inside_one_server_needs_the_same_command() {
    assert_eq!(
        advice_for(used_nodes(&["a", "b"]), vec![error("NODE-004", "a")]),
        Repair::FinishReplacement {
            any_command_completes_it: false
        }
    );
}

#[test]
fn expected_plan_lists_servers_that_lack_it_or_are_outside_it() {
    assert_eq!(
        advice_for_full_cluster(error("RECOVER-009", "b")),
        Repair::ApplyPlan {
            servers: ids(&["b"]),
            not_in_plan: vec![]
        }
    );
    assert_eq!(
        advice_for_full_cluster(error("RECOVER-011", "c")),
        Repair::ApplyPlan {
            servers: vec![],
            not_in_plan: ids(&["c"])
        }
    );
}

#[test]
fn errors_of_hosts_expectations_and_heads_do_not_make_a_server_faulty() {
    assert_eq!(
        advice_for_full_cluster(error("NODE-015", "a")),
        Repair::FixVolume
    );
    let after_warning = advice_for_full_cluster(warning("NODE-015", "a"));
    assert!(
        matches!(after_warning, Repair::ReadWarnings(_)),
        "{after_warning:?}"
    );
    assert_eq!(
        advice_for_full_cluster(error("NODE-010", "a")),
        Repair::MatchExpected
    );
    assert_eq!(
        advice_for_full_cluster(error("PAY-003", "a")),
        Repair::MatchExpected
    );
}

#[test]
fn server_with_corrupt_payload_rejoins() {
    let expected = Repair::Rejoin {
        servers: members(&["a"]),
        intact: ids(&["b", "c"]),
        quorum: 2,
        shared: vec![],
    };
    assert_eq!(advice_for_full_cluster(error("PAY-001", "a")), expected);
}

#[test]
fn release_that_cannot_decode_a_head_is_replaced() {
    let release = Release::find("v0.1.0-rc.1").unwrap();
    assert!(release.can_read(Version::V3) && !release.can_read(Version::V4));
    let nodes = vec![
        node_with_head("a", 1, 1, Version::V3),
        node_with_head("b", 1, 1, Version::V4),
    ];
    let mut report = report_with(nodes, vec![error("PAY-005", "b")]);
    assert_eq!(
        report.recommendation().repair,
        Repair::MatchExpected,
        "no release was requested"
    );

    report.release = Some(release);
    assert_eq!(
        report.recommendation().repair,
        Repair::ChangeRelease {
            readers: Release::describe_readers(Version::V4)
        }
    );
}

#[test]
fn missing_quorum_needs_no_action_if_one_server_was_requested() {
    let note = Finding::new("CLUSTER-013", Severity::Note, "made up");
    let expected = Repair::NotNeededOnThisHost {
        server: "a".to_owned(),
        others: ids(&["b", "c"]),
        has_warnings: false,
    };
    assert_eq!(advice_for(used_nodes(&["a"]), vec![note]), expected);
}

#[test]
fn missing_quorum_needs_a_recovery_if_it_is_an_error() {
    let no_quorum = Finding::error(FindingId::QuorumNotPresent, "made up");
    let expected = Repair::Recover(QuorumLoss {
        corrupt: vec![],
        readable: ids(&["a"]),
        broken: vec![],
        unchecked: ids(&["b", "c"]),
        newest: Some("a".to_owned()),
        may_run_elsewhere: true,
        rolled_back: vec![],
    });
    assert_eq!(advice_for(used_nodes(&["a"]), vec![no_quorum]), expected);
}

#[test]
fn directory_of_no_member_is_renamed_if_the_quorum_is_missing() {
    let no_quorum = Finding::error(FindingId::QuorumNotPresent, "made up");
    let nodes = vec![used_node("a", 9, 3), used_node("d", 8, 3)];
    assert_eq!(
        advice_for(nodes, vec![no_quorum]),
        Repair::RenameCopies {
            directories: ids(&["d"]),
            members: ids(&["b", "c"])
        }
    );
}

#[test]
fn recovery_lists_rolled_back_servers_that_are_not_broken() {
    let nodes = vec![
        used_node("a", 9, 3),
        used_node("b", 4, 2),
        used_node("c", 4, 2),
    ];
    let rollback = Finding::error(FindingId::ServersRolledBack, "made up");
    let expected = Repair::Recover(QuorumLoss {
        corrupt: vec![],
        readable: ids(&["a", "b", "c"]),
        broken: ids(&["c"]),
        unchecked: vec![],
        newest: Some("a".to_owned()),
        may_run_elsewhere: false,
        rolled_back: ids(&["b"]),
    });
    assert_eq!(
        advice_for(nodes, vec![rollback, error("NODE-018", "c")]),
        expected
    );
}

#[test]
fn warnings_distinguish_removed_copied_and_unknown_servers() {
    let mut nodes = used_nodes(&["a", "b", "c", "d", "e"]);
    nodes[4].log.last = Some((Index(5), Term(3)));
    let findings = vec![
        warning("CLUSTER-019", "b"),
        warning("CLUSTER-019", "d"),
        warning("CLUSTER-016", "e"),
    ];
    let expected = Repair::ReadWarnings(ClusterWarnings {
        start_first: vec![],
        start_later: vec![],
        removed: ids(&["e"]),
        non_members: ids(&["d"]),
        copied: ids(&["b"]),
        unchecked: UncheckedMembers {
            servers: vec![],
            intact: ids(&["a", "b", "c"]),
        },
    });
    assert_eq!(advice_for(nodes, findings), expected);
}

/// Returns the advice for a generated cluster in which the log of b is corrupt. If `stored_term` is
/// `None`, its stable store is corrupt too.
fn advice_for_corrupt_generated_server(stored_term: Option<u64>) -> Repair {
    let mut corrupt = generated_node("b");
    corrupt.findings = vec![error("BOLT-002", "b").in_file(LOG_FILE)];
    corrupt.log = LogSummary::default();
    match stored_term {
        Some(term) => corrupt.stable.current_term = Some(Term(term)),
        None => corrupt
            .findings
            .push(error("BOLT-002", "b").in_file(STABLE_FILE)),
    }
    let findings = corrupt.findings.clone();
    advice_for(
        vec![generated_node("a"), corrupt, generated_node("c")],
        findings,
    )
}

#[test]
fn state_is_regenerated_only_if_the_corrupt_server_has_its_generated_term() {
    let expected = Repair::Regenerate {
        servers: members(&["a", "b", "c"]),
        leader: "a".to_owned(),
        has_head: false,
    };
    assert_eq!(advice_for_corrupt_generated_server(Some(4)), expected);
    assert!(
        !matches!(
            advice_for_corrupt_generated_server(Some(5)),
            Repair::Regenerate { .. }
        ),
        "the server took part in an election"
    );
    assert!(
        !matches!(
            advice_for_corrupt_generated_server(None),
            Repair::Regenerate { .. }
        ),
        "the server's term is unknown"
    );
}

#[test]
fn state_is_regenerated_only_if_a_quorum_of_voters_is_unused() {
    let one_of_three = advice_for(vec![generated_node("a")], vec![error("NODE-018", "a")]);
    assert!(
        !matches!(one_of_three, Repair::Regenerate { .. }),
        "the others may have run: {one_of_three:?}"
    );

    let nodes = ["a", "x", "y"].map(generated_node).to_vec();
    let with_non_members = advice_for(nodes, vec![error("NODE-018", "a")]);
    assert!(
        !matches!(with_non_members, Repair::Regenerate { .. }),
        "only voters count: {with_non_members:?}"
    );
}

#[test]
fn regenerated_leader_is_the_only_winner_or_else_the_first_voter() {
    let servers = [
        server("a", Suffrage::Nonvoter),
        server("b", Suffrage::Voter),
        server("c", Suffrage::Voter),
    ];
    let mut nodes = ["a", "b", "c"].map(generated_node).to_vec();
    for node in &mut nodes {
        node.log.first_configuration = Some(first_entry(servers.iter().cloned().collect()));
    }
    let mut report = report_with(nodes, vec![error("NODE-018", "b")]);

    for (winners, expected_leader) in [
        (None, "b"),
        (Some(ids(&["c"])), "c"),
        (Some(ids(&["c", "b"])), "b"),
    ] {
        report.winners = winners;
        let advice = report.recommendation().repair;
        let Repair::Regenerate { leader, .. } = advice else {
            panic!("{advice:?}")
        };
        assert_eq!(leader, expected_leader, "{:?}", report.winners);
    }
}

/// Returns the servers to start first and the rest, if server a has under-replicated entries.
fn start_order(nodes: Vec<Node>) -> (Vec<String>, Vec<String>) {
    match advice_for(nodes, vec![warning("CLUSTER-015", "a")]) {
        Repair::ReadWarnings(ClusterWarnings {
            start_first,
            start_later,
            ..
        }) => (start_first, start_later),
        other => panic!("{other:?}"),
    }
}

#[test]
fn holder_of_under_replicated_entries_starts_first_with_healthy_voters() {
    let all = vec![
        used_node("a", 9, 3),
        generated_node("b"),
        used_node("c", 7, 3),
    ];
    assert_eq!(start_order(all), (ids(&["a", "c"]), ids(&["b"])));

    let without_b = vec![used_node("a", 9, 3), used_node("c", 7, 3)];
    assert_eq!(start_order(without_b), (ids(&["a", "c"]), vec![]));
}

#[test]
fn swapped_databases_are_swapped_back() {
    assert_eq!(
        advice_for(used_nodes(&["a", "b"]), vec![error("NODE-012", "b")]),
        Repair::FixFiles {
            finding: FindingId::DatabasesSwapped,
            servers: ids(&["b"])
        }
    );
}

#[test]
fn corrupt_non_member_is_moved_away() {
    assert_eq!(
        advice_for(
            used_nodes(&["a", "b", "c", "x"]),
            vec![error("NODE-018", "x")]
        ),
        Repair::MoveNonMembersAside {
            servers: ids(&["x"])
        }
    );
}

#[test]
fn generated_server_in_used_cluster_does_not_count_towards_a_quorum() {
    let nodes = vec![
        used_node("a", 9, 5),
        used_node("b", 9, 5),
        generated_node("c"),
    ];
    let advice = advice_for(nodes, vec![error("NODE-018", "b")]);
    assert!(matches!(advice, Repair::Recover(_)), "{advice:?}");
}

#[test]
fn recovery_reads_servers_with_both_stores_and_salvages_non_empty_logs() {
    for (log_len, expected_corrupt) in [(0, vec![]), (4096, ids(&["a"]))] {
        let mut nodes = used_nodes(&["a", "b", "c"]);
        nodes[0].log_store.file_len = Some(log_len);
        nodes[0].findings = vec![error("BOLT-002", "a").in_file(LOG_FILE)];
        nodes[1].findings = vec![error("BOLT-002", "b").in_file(STABLE_FILE)];
        let findings = nodes
            .iter()
            .flat_map(|node| node.findings.clone())
            .collect();

        let advice = advice_for(nodes, findings);
        let Repair::Recover(QuorumLoss {
            corrupt, readable, ..
        }) = advice
        else {
            panic!("{advice:?}")
        };
        assert_eq!(corrupt, expected_corrupt);
        assert_eq!(readable, ["c"]);
    }
}

/// The recovered servers a and c are a quorum, so their leader would send its state to b.
#[test]
fn unrelated_error_does_not_lead_to_finishing_a_recovery() {
    let nodes = vec![
        recovered_node("a"),
        used_node("b", 7, 2),
        recovered_node("c"),
    ];
    assert!(matches!(
        advice_for(nodes.clone(), vec![error("CLUSTER-003", "a")]),
        Repair::FinishRecovery { .. }
    ));
    assert!(!matches!(
        advice_for(nodes, vec![error("NODE-018", "b")]),
        Repair::FinishRecovery { .. }
    ));
}
