//! `verify` detects that a majority of the servers has lost committed entries.

use std::fs;

use op_conductor_init::raft::{Index, LogType, Suffrage, Term};
use op_conductor_init::report::Severity;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::testing::recover::{is_rolled_back, server_id};
use op_conductor_init::testing::verify::{QuorumLoss, Repair, repair};
use serde_json::Value;

use crate::common::state::{
    append_log_entry, generate_file_tree, put_store_value, write_file_tree,
};
use crate::common::temp_dir;
use crate::fixtures::cluster::{
    ABC, Cluster, block_chain, members, members_with_suffrage, node, noop, noops,
};
use crate::fixtures::verify_report::{finding_labels, start_groups, verify_json};
use crate::verify::finding_ids::{
    FRESH_SERVER_IN_USED_CLUSTER, LOG_END_UNDER_REPLICATED, NO_ENTRIES_OR_SNAPSHOTS,
    QUORUM_NOT_PRESENT, SERVERS_ROLLED_BACK,
};
use crate::verify::fixture::{json_report, write_snapshot};

#[test]
fn cleanly_stopped_cluster_has_no_findings() {
    let cluster = Cluster::new();
    for id in ABC {
        cluster.server(id, 2, ABC, &noops(2, 5));
        // Raft ignores everything in `snapshots` that is not a directory.
        let snapshots = cluster.path().join(id).join("snapshots");
        fs::create_dir(&snapshots).unwrap();
        fs::write(snapshots.join("notes"), "").unwrap();
    }

    assert_eq!(cluster.findings(), []);
}

#[test]
fn one_lagging_server_is_no_finding() {
    let cluster = Cluster::new();
    cluster
        .server("a", 3, ABC, &[noops(2, 3), noops(3, 30)].concat())
        .server("b", 3, ABC, &[noops(2, 3), noops(3, 30)].concat());
    cluster.server("c", 2, ABC, &noops(2, 3));
    assert_eq!(cluster.findings(), []);
}

#[test]
fn term_that_a_majority_lacks_is_an_error() {
    let cluster = Cluster::new();
    cluster.server("a", 3, ABC, &[noops(2, 3), noops(3, 2)].concat());
    cluster
        .server("b", 2, ABC, &noops(2, 3))
        .server("c", 2, ABC, &noops(2, 3));
    assert_eq!(
        cluster.findings(),
        [(SERVERS_ROLLED_BACK, Severity::Error, None)]
    );
    insta::assert_snapshot!(cluster.verify().findings[0].message);
}

#[test]
fn snapshot_that_a_majority_lacks_is_an_error() {
    let cluster = Cluster::new();
    cluster
        .server("a", 2, ABC, &noops(2, 9))
        .server("b", 2, ABC, &noops(2, 3))
        .server("c", 2, ABC, &noops(2, 3));
    write_snapshot(&cluster, "a", Index(9), Term(2), ABC);
    assert_eq!(
        cluster.findings(),
        [(SERVERS_ROLLED_BACK, Severity::Error, None)]
    );
    insta::assert_snapshot!(cluster.verify().findings[0].message);
}

/// The next entry made d and e members, and they may have committed the entries of the snapshot.
#[test]
fn snapshot_may_have_been_committed_by_the_next_configuration() {
    let cluster = Cluster::new();
    let next = &["a", "d", "e"];
    let log = [noops(2, 3), vec![(2, members(next))], noops(2, 2)].concat();
    cluster
        .server("a", 2, ABC, &log)
        .server("b", 2, ABC, &noops(2, 1))
        .server("c", 2, ABC, &noops(2, 1));
    write_snapshot(&cluster, "a", Index(4), Term(2), ABC);
    assert!(
        cluster
            .findings()
            .iter()
            .all(|(id, ..)| *id != SERVERS_ROLLED_BACK),
        "{:?}",
        cluster.findings()
    );
}

/// The first known entry of the term changes the members.
#[test]
fn leader_was_elected_by_the_previous_configuration() {
    let cluster = Cluster::new();
    cluster.server("a", 5, ABC, &[(5, members(&["a", "d", "e"]))]);
    cluster.server("b", 1, ABC, &[]).server("c", 1, ABC, &[]);
    let found = cluster.findings();
    assert!(
        found.contains(&(SERVERS_ROLLED_BACK, Severity::Error, None)),
        "{found:?}"
    );
}

#[test]
fn configuration_is_committed_before_the_next_one_is_appended() {
    let cluster = Cluster::new();
    let two_changes = [
        (2, noop()),
        (2, members(&["a", "b", "c", "d"])),
        (2, members(ABC)),
    ];
    cluster
        .server("a", 2, ABC, &two_changes)
        .server("b", 2, ABC, &noops(2, 1))
        .server("c", 2, ABC, &noops(2, 1));
    assert!(
        cluster
            .findings()
            .contains(&(SERVERS_ROLLED_BACK, Severity::Error, None)),
        "{:?}",
        cluster.findings()
    );
}

/// Returns whether the first finding says over how many seconds the entries were appended.
fn reports_duration(cluster: &Cluster) -> bool {
    let report = cluster.verify();
    let words: Vec<&str> = report.findings[0].message.split([' ', ',']).collect();
    words
        .windows(2)
        .any(|pair| pair[0].parse::<u64>().is_ok() && pair[1] == "s")
}

#[test]
fn entries_on_only_one_server_are_a_warning_whatever_time_they_span() {
    let cluster = Cluster::new();

    // Entries 5 to 15 span ten seconds, which is too short to mention.
    cluster
        .server("a", 2, ABC, &noops(2, 14))
        .server("b", 2, ABC, &noops(2, 3))
        .server("c", 2, ABC, &noops(2, 3));
    assert_eq!(
        cluster.findings(),
        [(LOG_END_UNDER_REPLICATED, Severity::Warning, node("a"))]
    );
    assert!(!reports_duration(&cluster));
    let place = cluster.verify().findings[0].place.clone();
    assert_eq!((place.first_index, place.last_index), (Some(5), Some(15)));

    // Eleven seconds are mentioned.
    let cluster = Cluster::new();
    cluster
        .server("a", 2, ABC, &noops(2, 15))
        .server("b", 2, ABC, &noops(2, 3))
        .server("c", 2, ABC, &noops(2, 3));
    assert_eq!(
        cluster.findings(),
        [(LOG_END_UNDER_REPLICATED, Severity::Warning, node("a"))]
    );
    assert!(reports_duration(&cluster));

    // Server b was down and lacks the entries, but the absent server c may have them.
    let cluster = Cluster::new();
    cluster
        .server("a", 2, ABC, &noops(2, 15))
        .server("b", 2, ABC, &noops(2, 3));
    assert_eq!(
        cluster.findings()[0],
        (LOG_END_UNDER_REPLICATED, Severity::Warning, node("a"))
    );
    assert!(!reports_duration(&cluster));

    // The absent fifth server may have the entries that two others lack.
    let cluster = Cluster::new();
    let five = &["a", "b", "c", "d", "e"];
    cluster
        .server("a", 2, five, &noops(2, 15))
        .server("b", 2, five, &noops(2, 15));
    cluster
        .server("c", 2, five, &noops(2, 3))
        .server("d", 2, five, &noops(2, 3));
    assert_eq!(
        cluster.findings()[0],
        (LOG_END_UNDER_REPLICATED, Severity::Warning, node("b"))
    );
}

/// The logs of the other three servers are unknown.
#[test]
fn two_of_five_servers_prove_nothing_about_the_end_of_a_log() {
    let cluster = Cluster::new();
    let five = &["a", "b", "c", "d", "e"];
    cluster
        .server("a", 2, five, &noops(2, 15))
        .server("b", 2, five, &noops(2, 3));
    assert!(
        cluster
            .findings()
            .iter()
            .all(|(id, ..)| *id != LOG_END_UNDER_REPLICATED),
        "{:?}",
        cluster.findings()
    );
}

#[test]
fn one_of_three_servers_is_only_a_note() {
    let cluster = Cluster::new();
    cluster.server("a", 2, ABC, &noops(2, 3));
    assert_eq!(
        cluster.findings(),
        [(QUORUM_NOT_PRESENT, Severity::Note, None)]
    );
}

/// The volumes were lost, and op-conductor was started again on empty ones.
#[test]
fn empty_servers_form_no_quorum_with_the_only_survivor() {
    let cluster = Cluster::new();
    cluster
        .server("a", 2, ABC, &noops(2, 3))
        .server("b", 2, ABC, &noops(2, 3));
    cluster.empty_server("c", 2);
    assert_eq!(
        cluster.findings(),
        [(NO_ENTRIES_OR_SNAPSHOTS, Severity::Warning, node("c"))],
        "the other servers have all entries"
    );

    // With a second empty server, the survivor must be recovered.
    fs::remove_dir_all(cluster.path().join("b")).unwrap();
    cluster.empty_server("b", 2);
    assert_eq!(
        cluster.findings()[0],
        (QUORUM_NOT_PRESENT, Severity::Error, None)
    );
    let advice = repair(&cluster.verify());
    let is_expected = matches!(&advice, Repair::Recover(QuorumLoss { newest: Some(newest), rolled_back, .. }) if newest == "a" && rolled_back[..] == ["b", "c"]);
    assert!(is_expected, "{advice:?}");

    // An empty server that the last entry has just added is normal.
    let cluster = Cluster::new();
    cluster.server("a", 2, &["a"], &[(2, noop()), (2, members(&["a", "b"]))]);
    cluster.empty_server("b", 2);
    assert!(
        cluster
            .findings()
            .iter()
            .all(|(id, ..)| *id != QUORUM_NOT_PRESENT),
        "{:?}",
        cluster.findings()
    );
}

/// Only a server that received a snapshot has a log that ends before it, so a majority cannot be in
/// that state.
#[test]
fn logs_that_end_before_their_own_snapshots_were_rolled_back() {
    let cluster = Cluster::new();
    cluster.server("a", 2, &["a"], &noops(2, 5));
    write_snapshot(&cluster, "a", Index(9), Term(2), &["a"]);
    assert_eq!(
        cluster.findings(),
        [(SERVERS_ROLLED_BACK, Severity::Error, None)]
    );

    // One server of three may have received its snapshot from the leader.
    let cluster = Cluster::new();
    cluster
        .server("a", 2, ABC, &noops(2, 12))
        .server("b", 2, ABC, &noops(2, 12))
        .server("c", 2, ABC, &noops(2, 5));
    for id in ABC {
        write_snapshot(&cluster, id, Index(9), Term(2), ABC);
    }
    assert!(
        !cluster
            .findings()
            .iter()
            .any(|(id, ..)| *id == SERVERS_ROLLED_BACK),
        "one was far behind: {:?}",
        cluster.findings()
    );
}

/// Servers that were rolled back could have elected a leader by themselves, so they prove nothing.
#[test]
fn rolled_back_servers_are_marked_as_recovery_inputs() {
    let cluster = Cluster::new();
    cluster.server("a", 3, ABC, &[noops(2, 3), noops(3, 2)].concat());
    cluster
        .server("b", 2, ABC, &noops(2, 3))
        .server("c", 2, ABC, &noops(2, 3));
    let inputs = op_conductor_init::recover::read_inputs(&[cluster.path()]).unwrap();
    let rolled_back = ["a", "b", "c"].map(|id| {
        inputs
            .list
            .iter()
            .any(|input| server_id(input) == id && is_rolled_back(input))
    });
    assert_eq!(rolled_back, [false, true, true]);
}

/// Operators pass whatever they find: the same directory twice, or older disks of the same servers.
#[test]
fn older_disks_of_the_same_servers_are_not_a_rollback() {
    let now = Cluster::new();
    let before = Cluster::new();
    for id in ABC {
        now.server(id, 3, ABC, &[noops(2, 3), noops(3, 4)].concat());
    }

    before
        .server("a", 2, ABC, &noops(2, 2))
        .server("b", 2, ABC, &noops(2, 2));
    let [now, before] = [now.path(), before.path()];
    for (paths, count) in [
        (&[now, before, now][..], 8),
        (&[now, before], 5),
        (&[before, now], 5),
    ] {
        let inputs = op_conductor_init::recover::read_inputs(paths).unwrap();
        assert_eq!(inputs.list.len(), count);
        assert!(inputs.list.iter().all(|input| !is_rolled_back(input)));
    }
}

/// Each server builds the snapshot from its own log. Those that end earlier can elect a leader
/// without the rest.
#[test]
fn peers_json_recovery_at_different_indexes_is_an_error() {
    let cluster = Cluster::new();
    for (id, last) in ABC.iter().zip([20, 23, 20]) {
        cluster.empty_server(id, 3);
        write_snapshot(&cluster, id, Index(last), Term(3), ABC);
    }

    assert!(
        cluster
            .findings()
            .iter()
            .any(|(id, ..)| *id == SERVERS_ROLLED_BACK),
        "{:?}",
        cluster.findings()
    );
}

/// Returns the number of the block from which the next leader is forecast to sequence.
fn forecast_head(report: &Value) -> u64 {
    report["outlook"]["sequence"]["block"]["number"]
        .as_u64()
        .unwrap()
}

#[test]
fn block_with_a_successor_must_be_on_a_majority() {
    for (extra_blocks, expected_code, errors) in
        [(1, 0, vec![]), (20, 1, vec![SERVERS_ROLLED_BACK])]
    {
        let cluster = Cluster::new();
        cluster
            .server("a", 2, ABC, &block_chain(extra_blocks))
            .server("b", 2, ABC, &block_chain(0))
            .server("c", 2, ABC, &block_chain(0));
        let report = verify_json(cluster.path(), ".", &[])
            .expect_exit(expected_code)
            .json();
        assert_eq!(finding_labels(&report, "error"), errors, "{report:#}");
    }
}

#[test]
fn blocks_on_only_a_nonvoter_are_forecast_to_be_lost() {
    let servers = [
        ("a", Suffrage::Voter),
        ("b", Suffrage::Voter),
        ("c", Suffrage::Voter),
        ("d", Suffrage::Nonvoter),
    ];
    let cluster = Cluster::new();
    for (id, extra_blocks) in [("b", 0), ("c", 0), ("d", 20)] {
        let log = [
            vec![(2, members_with_suffrage(&servers))],
            block_chain(extra_blocks),
        ]
        .concat();
        cluster.server(id, 2, ABC, &log);
    }
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    assert_eq!(finding_labels(&report, "error"), [SERVERS_ROLLED_BACK]);
    assert_eq!(forecast_head(&report), 100);
}

/// The others began with an open election, and are in a lower term than state that is generated
/// with an initial leader.
#[test]
fn regenerated_server_that_would_win_the_election_is_an_error() {
    let dir = temp_dir();
    let state = dir.path().join("state");
    write_file_tree(&state, &generate_file_tree(&["--election", "open"]));
    for id in ["a", "b"] {
        append_log_entry(&state.join(id).join(LOG_FILE), 2, 2, LogType::Noop, None);
        put_store_value(
            &state.join(id).join(STABLE_FILE),
            b"conf",
            b"CurrentTerm",
            &2_u64.to_be_bytes(),
        );
    }

    assert!(
        finding_labels(&json_report(dir.path(), "state", &[]), "error").is_empty(),
        "as it was generated first, it joins"
    );

    // Generate c again, this time with an initial leader.
    fs::remove_dir_all(state.join("c")).unwrap();
    write_file_tree(&dir.path().join("again"), &generate_file_tree(&[]));
    fs::rename(dir.path().join("again/c"), state.join("c")).unwrap();
    let report = verify_json(dir.path(), "state", &[]).expect_exit(1).json();
    assert_eq!(
        finding_labels(&report, "error"),
        [format!("{FRESH_SERVER_IN_USED_CLUSTER} c")],
        "{report:#}"
    );
}

/// Copies of running servers look like this: the last copy has the blocks that were produced since
/// the first.
#[test]
fn lag_of_a_few_blocks_is_no_error_but_decides_the_start_order() {
    let cluster = Cluster::new();
    cluster
        .server("a", 2, ABC, &block_chain(1))
        .server("b", 2, ABC, &block_chain(2))
        .server("c", 2, ABC, &block_chain(4));
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
    assert_eq!(finding_labels(&report, "error"), [""; 0]);
    assert_eq!(forecast_head(&report), 104);
    assert_eq!(report["outlook"]["sequence"]["lowest_block"]["number"], 102);
    assert_eq!(
        start_groups(&report),
        serde_json::json!([["c", "b"], ["a"]])
    );
}
