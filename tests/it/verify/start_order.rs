//! `verify` advises which servers to start first, and which may join later as they are.

use op_conductor_init::raft::{Index, LogType, Suffrage};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::state::{CheckLevel, Node, StateDir};
use op_conductor_init::testing::verify::{Repair, repair};
use serde_json::Value;

use crate::common::command::run_in;
use crate::common::state::{append_log_entry, create_test_cluster, put_store_value};
use crate::common::temp_dir;
use crate::fixtures::cluster::{
    ABC, Cluster, block, identical_servers, members_with_suffrage, noop, noops,
};
use crate::fixtures::verify_report::{
    actions, finding_labels, first_step_is_a_check_of, steps_text, verify_json,
};
use crate::verify::finding_ids::{FRESH_SERVER_IN_USED_CLUSTER, LOG_END_UNDER_REPLICATED};

/// The leader's last entry has reached only a nonvoter, which cannot become the leader.
#[test]
fn nonvoter_is_not_started_first() {
    let cluster = Cluster::new();
    let servers = [
        ("a", Suffrage::Voter),
        ("b", Suffrage::Voter),
        ("c", Suffrage::Voter),
        ("d", Suffrage::Nonvoter),
    ];
    for (id, noop_count) in [("a", 3), ("b", 2), ("c", 2), ("d", 3)] {
        let log = [
            vec![(2, members_with_suffrage(&servers))],
            noops(2, noop_count),
        ]
        .concat();
        cluster.server(id, 2, ABC, &log);
    }
    let advice = repair(&cluster.verify());
    assert!(
        matches!(&advice, Repair::ReadWarnings(warnings) if warnings.start_first[0] == "a"),
        "{advice:?}"
    );
}

#[test]
fn servers_with_the_newest_entries_start_first_as_a_quorum() {
    let cluster = Cluster::new();
    cluster
        .server("a", 2, ABC, &noops(2, 3))
        .server("b", 2, ABC, &noops(2, 7))
        .server("c", 2, ABC, &noops(2, 4));
    let advice = repair(&cluster.verify());
    let is_expected = matches!(&advice, Repair::ReadWarnings(warnings) if warnings.start_first == ["b", "c"] && warnings.start_later == ["a"]);
    assert!(is_expected, "{advice:?}");
}

#[test]
fn generated_follower_waits_for_the_initial_leader() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    let report = verify_json(dir.path(), "state/b", &[])
        .expect_exit(0)
        .json();
    assert_eq!(
        report["outlook"]["one_lost"]["first_leader"].as_str(),
        Some("a"),
        "{report:#}"
    );
    assert!(first_step_is_a_check_of(&report, "a"), "{report:#}");
}

/// In a migration to high availability, the chain's original sequencer joins last.
#[test]
fn generated_server_may_join_peers_that_advanced_from_the_same_state() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());

    // Servers a and b advance to term 5, while c keeps its generated state.
    for id in ["a", "b"] {
        for (index, kind, data) in [(3, LogType::Noop, None), (4, LogType::Noop, None)] {
            append_log_entry(&state.join(id).join(LOG_FILE), index, 5, kind, data);
        }
        let term = 5_u64.to_be_bytes();
        for key in ["CurrentTerm", "LastVoteTerm"] {
            put_store_value(
                &state.join(id).join(STABLE_FILE),
                b"conf",
                key.as_bytes(),
                &term,
            );
        }
    }

    let report = verify_json(dir.path(), "state", &[]).expect_exit(0).json();
    assert_eq!(finding_labels(&report, "error"), [""; 0], "{report:#}");
    assert!(
        finding_labels(&report, "note").contains(&format!("{FRESH_SERVER_IN_USED_CLUSTER} c")),
        "{report:#}"
    );
    assert!(
        actions(&report).all(|action| action.get("rpc").is_none()),
        "{report:#}"
    );
}

/// The other servers may have started and elected a leader in the meantime.
#[test]
fn recovered_server_may_start_after_its_peers() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    run_in(
        cluster.path(),
        &["recover", "plan", ".", "--output", "plan.json"],
    )
    .expect_exit(0);
    run_in(
        cluster.path(),
        &["recover", "apply", "plan.json", "--state-dir", "."],
    )
    .expect_exit(0);

    // Servers a and b start without c, and elect a leader.
    for id in ["a", "b"] {
        let log = cluster.path().join(id).join(LOG_FILE);
        let dir = StateDir::new(cluster.path().join(id));
        let node = Node::load(&dir, CheckLevel::Content).unwrap();
        let (Index(first), _) = node.log.first.unwrap();
        // A leader overwrites what follows the first entry.
        for index in first + 1..first + 3 {
            append_log_entry(&log, index, 2_000, LogType::Noop, None);
        }
        for key in ["CurrentTerm", "LastVoteTerm"] {
            let stable = cluster.path().join(id).join(STABLE_FILE);
            put_store_value(&stable, b"conf", key.as_bytes(), &2_000_u64.to_be_bytes());
        }
    }

    let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
    assert_eq!(finding_labels(&report, "error"), [""; 0], "{report:#}");
    assert!(
        finding_labels(&report, "note").contains(&format!("{FRESH_SERVER_IN_USED_CLUSTER} c")),
        "{report:#}"
    );
}

/// Servers a, b and e were the quorum. Servers c and d lag, and e is absent.
#[test]
fn advice_names_both_servers_that_have_all_entries() {
    let cluster = Cluster::new();
    let all = &["a", "b", "c", "d", "e"];
    for (id, count) in [("a", 5), ("b", 5), ("c", 1), ("d", 1)] {
        cluster.server(id, 2, all, &vec![(2, noop()); count]);
    }

    let report = verify_json(cluster.path(), ".", &[]).json();
    insta::assert_snapshot!(steps_text(&report));

    // Either of the two may be lost.
    assert_eq!(report["outlook"]["one_lost"]["only_on"], Value::Null);
    let text = run_in(cluster.path(), &["verify", "--state-dir", "."]).stdout;
    assert!(text.starts_with("WARNING: 4 of 5 "), "{text}");
    assert!(
        text.contains(&format!("warning[{LOG_END_UNDER_REPLICATED}]")),
        "{text}"
    );
}
