//! `verify` accounts for membership changes that only some servers have stored.

use std::fs;

use op_conductor_init::raft::{LogType, Suffrage};
use op_conductor_init::report::Severity;
use op_conductor_init::state::dir::STABLE_FILE;
use op_conductor_init::testing::verify::{Repair, forecast, repair};
use op_conductor_init::verify::Report;
use serde_json::json;

use crate::common::command::run_in;
use crate::common::state::put_store_value;
use crate::fixtures::cluster::{
    ABC, Cluster, Entry, block, block_chain, encode_members, identical_servers, members,
    members_with_suffrage, node, noop, noops,
};
use crate::fixtures::verify_report::{
    actions, commands, finding_labels, steps_text, typed_report, unconditional_actions, verify_json,
};
use crate::verify::finding_ids::{ADDRESS_CHANGED, CONFIGURATIONS_DIFFER, MEMBERSHIP_OUTDATED};
use crate::verify::fixture::json_report;

/// Returns the message of the finding about a removed server.
fn removal_message(report: &Report) -> &str {
    &report
        .findings
        .iter()
        .find(|finding| finding.id == MEMBERSHIP_OUTDATED)
        .unwrap()
        .message
}

#[test]
fn server_removed_while_down_is_reported() {
    // Both remaining voters have the removal of c, so it is committed.
    let cluster = Cluster::new();
    let removed = [noops(2, 3), vec![(2, members(&["a", "b"]))], noops(2, 2)].concat();
    cluster
        .server("a", 2, ABC, &removed)
        .server("b", 2, ABC, &removed)
        .server("c", 2, ABC, &noops(2, 3));
    let found = cluster.findings();
    assert!(
        found.contains(&(MEMBERSHIP_OUTDATED, Severity::Warning, node("c"))),
        "{found:?}"
    );
    let report = cluster.verify();
    assert_eq!(
        report.winners.as_deref(),
        Some(&["a".to_owned(), "b".to_owned()][..])
    );
    insta::assert_snapshot!("committed_removal", removal_message(&report));

    // Apart from a, only a nonvoter has the removal, so it may be uncommitted.
    let cluster = Cluster::new();
    let remaining = members_with_suffrage(&[
        ("a", Suffrage::Voter),
        ("b", Suffrage::Voter),
        ("d", Suffrage::Nonvoter),
    ]);
    let removed = [noops(2, 3), vec![(2, remaining)]].concat();
    cluster
        .server("a", 2, ABC, &removed)
        .server("b", 2, ABC, &noops(2, 3));
    cluster
        .server("c", 2, ABC, &noops(2, 3))
        .server("d", 2, ABC, &removed);
    insta::assert_snapshot!(
        "possibly_uncommitted_removal",
        removal_message(&cluster.verify())
    );
}

#[test]
fn server_demoted_while_down_is_reported() {
    let cluster = Cluster::new();
    let demoted = members_with_suffrage(&[
        ("a", Suffrage::Voter),
        ("b", Suffrage::Voter),
        ("c", Suffrage::Nonvoter),
    ]);
    let log = [noops(2, 3), vec![(2, demoted)], noops(2, 2)].concat();
    cluster
        .server("a", 2, ABC, &log)
        .server("b", 2, ABC, &log)
        .server("c", 2, ABC, &noops(2, 3));
    let report = cluster.verify();
    let finding = report
        .findings
        .iter()
        .find(|finding| finding.id == MEMBERSHIP_OUTDATED)
        .unwrap();
    assert_eq!(finding.place.node, node("c"));
    insta::assert_snapshot!(finding.message);
}

/// Server a was partitioned while it removed c, and c has led the others since.
#[test]
fn removal_that_another_leader_overwrote_is_ignored() {
    let cluster = Cluster::new();
    cluster.server(
        "a",
        2,
        ABC,
        &[noops(2, 2), vec![(2, members(&["a", "b"]))]].concat(),
    );
    let log = [noops(2, 2), noops(3, 4)].concat();
    cluster.server("b", 3, ABC, &log).server("c", 3, ABC, &log);
    assert!(
        cluster
            .findings()
            .iter()
            .all(|(id, ..)| *id != MEMBERSHIP_OUTDATED),
        "{:?}",
        cluster.findings()
    );
}

/// Server c was down while the members changed their addresses one at a time.
#[test]
fn server_that_missed_all_address_changes_is_in_the_same_cluster() {
    let cluster = Cluster::new();

    let changes = [
        ["new", "example", "example"],
        ["new", "new", "example"],
        ["new", "new", "new"],
    ]
    .map(address_change);
    let log = [noops(2, 3), changes.to_vec(), noops(2, 2)].concat();
    cluster
        .server("a", 2, ABC, &log)
        .server("c", 2, ABC, &noops(2, 3));
    let found = cluster.findings();
    assert!(
        found.contains(&(ADDRESS_CHANGED, Severity::Warning, node("c"))),
        "{found:?}"
    );
    assert!(
        found.iter().all(|(id, ..)| *id != CONFIGURATIONS_DIFFER),
        "{found:?}"
    );

    // Two servers that missed the changes are not another cluster either.
    cluster.server("b", 2, ABC, &noops(2, 3));
    assert!(
        cluster
            .findings()
            .iter()
            .all(|(id, ..)| *id != CONFIGURATIONS_DIFFER),
        "{:?}",
        cluster.findings()
    );
}

/// Returns a configuration entry that puts a, b and c into these DNS domains.
fn address_change(domains: [&str; 3]) -> Entry {
    let addresses: Vec<String> = ABC
        .iter()
        .zip(domains)
        .map(|(id, domain)| format!("{id}.{domain}:50050"))
        .collect();
    let members: Vec<(&str, &str)> = ABC
        .iter()
        .copied()
        .zip(addresses.iter().map(String::as_str))
        .collect();
    (2, (LogType::Configuration, encode_members(&members)))
}

/// The part of the startup forecast that depends on the configuration.
#[derive(Debug)]
struct Forecast {
    possible_leaders: Vec<String>,
    fault_tolerance: usize,
}

/// Returns the forecast when only the first `stored_count` of the `old` members have the change to
/// the `new` members.
fn forecast_during_change(old: &[&str], new: &[&str], stored_count: usize) -> Forecast {
    let cluster = Cluster::new();
    let entries = [(2, noop()), (2, members(new))];
    for (position, id) in old.iter().enumerate() {
        let len = if position < stored_count { 2 } else { 1 };
        cluster.server(id, 2, old, &entries[..len]);
    }
    cluster.empty_server(new[old.len()], 0);
    let report = cluster.verify();
    Forecast {
        possible_leaders: forecast(&report).election.candidates(),
        fault_tolerance: forecast(&report).fault_tolerance,
    }
}

/// Server a added a voter, and stopped before a quorum had the entry. Each server uses the latest
/// configuration in its own log.
#[test]
fn uncommitted_voter_is_forecast_under_both_configurations() {
    // Without a, server b has the old configuration, in which it is not a quorum.
    let forecast = forecast_during_change(&["a", "b"], &["a", "b", "c"], 1);
    assert_eq!(forecast.possible_leaders, ["a"]);
    assert_eq!(forecast.fault_tolerance, 0);

    // Once both have the change, either can win with the vote of c.
    let forecast = forecast_during_change(&["a", "b"], &["a", "b", "c"], 2);
    assert_eq!(forecast.possible_leaders, ["a", "b"]);
    assert_eq!(forecast.fault_tolerance, 1);

    // Server a can win under the new configuration, and b and c under the old one.
    let forecast = forecast_during_change(&["a", "b", "c"], &["a", "b", "c", "d"], 1);
    assert_eq!(forecast.possible_leaders, ["a", "b", "c"]);
    assert_eq!(forecast.fault_tolerance, 1);
}

#[test]
fn uncommitted_removal_by_an_absent_leader_leaves_no_local_winner() {
    let cluster = Cluster::new();
    cluster.server(
        "b",
        2,
        ABC,
        &[(2, noop()), (2, block(100)), (2, members(&["a", "b"]))],
    );
    cluster.server("c", 2, ABC, &[(2, noop()), (2, block(100))]);
    let text = run_in(cluster.path(), &["verify", "--state-dir", "."])
        .expect_exit(1)
        .stdout;
    assert!(text.starts_with("FAILED: "), "{text}");

    // Server b needs the vote of a, so the advice is to check a before any recovery.
    let report = verify_json(cluster.path(), ".", &[]).json();
    assert_eq!(
        report["outlook"]["lead"]["needs"],
        json!([{ "id": "b", "votes": 1, "of": ["a"] }])
    );
    assert!(
        commands(&report)[0].contains("status http://a.example:8547"),
        "{report:#}"
    );
    assert!(
        !json!(unconditional_actions(&report))
            .to_string()
            .contains("recover"),
        "{report:#}"
    );
    assert!(steps_text(&report).contains("recover plan"), "{report:#}");
}

/// The leader runs on another host, and the new server has not received any entry yet.
#[test]
fn newly_added_empty_server_is_no_error() {
    let cluster = Cluster::new();
    let entries = [
        (2, noop()),
        (2, members(&["a", "b", "c", "d"])),
        (2, block(100)),
    ];
    cluster
        .server("b", 2, ABC, &entries)
        .server("c", 2, ABC, &entries)
        .empty_server("d", 2);
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
    assert_eq!(finding_labels(&report, "error"), [""; 0], "{report:#}");
    assert!(matches!(
        repair(&typed_report(cluster.path())),
        Repair::VerifyOtherServers { .. }
    ));
    assert!(unconditional_actions(&report).is_empty(), "{report:#}");
}

/// Server a had just appended its own removal when all servers stopped.
#[test]
fn server_keeps_its_directory_if_no_other_has_its_removal() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    fs::remove_dir_all(cluster.path().join("a")).unwrap();
    cluster.server(
        "a",
        2,
        ABC,
        &[(2, noop()), (2, block(100)), (2, members(&["b", "c"]))],
    );
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
    assert!(
        !steps_text(&report).contains("mv ./a"),
        "{}",
        steps_text(&report)
    );
}

/// Server c was down when the leader, a, removed it and added d. Then the host of a was lost.
#[test]
fn removed_server_gets_no_vote_from_members_that_know_of_the_removal() {
    let cluster = Cluster::new();
    let log = [
        (2, noop()),
        (2, noop()),
        (2, members(&["a", "b"])),
        (2, members(&["a", "b", "d"])),
        (2, noop()),
    ];
    cluster.server("b", 2, ABC, &log).server("d", 2, ABC, &log);
    cluster.server("c", 2, ABC, &[(2, noop())]);
    assert_eq!(
        json_report(cluster.path(), ".", &[])["next_leaders"],
        json!(["b", "d"])
    );
}

/// Server c was down when the leader, a, added d and demoted c. Then a and b were lost.
#[test]
fn absent_voters_are_assumed_to_have_a_committed_change() {
    let cluster = Cluster::new();
    let demoted = [
        ("a", Suffrage::Voter),
        ("b", Suffrage::Voter),
        ("c", Suffrage::Nonvoter),
        ("d", Suffrage::Voter),
    ];
    let change = [
        (2, noop()),
        (2, noop()),
        (2, members(&["a", "b", "c", "d"])),
        (2, members_with_suffrage(&demoted)),
    ];
    cluster
        .server("c", 2, ABC, &[(2, noop())])
        .server("d", 2, ABC, &change);
    let report = verify_json(cluster.path(), ".", &[]).json();
    let needs = json!([{ "id": "d", "votes": 1, "of": ["a", "b"] }]);
    assert_eq!(report["outlook"]["lead"]["needs"], needs, "{report:#}");
}

#[test]
fn server_that_was_removed_and_re_added_is_not_rolled_back() {
    let cluster = Cluster::new();
    let entries = [
        &block_chain(0)[..],
        &[(3, noop()), (3, members(&["b", "c"])), (3, members(ABC))],
    ]
    .concat();

    // Servers b and c both voted for a in term 2.
    cluster
        .server("b", 2, ABC, &entries)
        .server("c", 2, ABC, &entries)
        .empty_server("a", 0);
    for id in ["b", "c"] {
        put_store_value(
            &cluster.path().join(id).join(STABLE_FILE),
            b"conf",
            b"CurrentTerm",
            &3_u64.to_be_bytes(),
        );
    }

    let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
    assert_eq!(finding_labels(&report, "error"), [""; 0], "{report:#}");
}

#[test]
fn server_that_stored_its_own_removal_is_reported_without_the_others() {
    let cluster = Cluster::new();
    cluster.server(
        "c",
        2,
        ABC,
        &[&block_chain(0)[..], &[(2, members(&["a", "b"]))]].concat(),
    );
    let report = verify_json(cluster.path(), "c", &[]).json();

    // Its log may be all that is left, so a recovery is offered under another condition.
    let conditions = ["mv c .c-old", "recover plan"].map(|command| {
        let action =
            actions(&report).find(|action| action["command"].to_string().contains(command));
        action.unwrap()["condition"].as_str().unwrap()
    });
    assert_ne!(conditions[0], conditions[1]);
}
