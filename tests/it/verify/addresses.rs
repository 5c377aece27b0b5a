//! `verify` detects member addresses that cannot work, and advises how to change them.

use op_conductor_init::raft::LogType;
use op_conductor_init::state::dir::STABLE_FILE;
use serde_json::{Value, json};

use crate::common::command::run_in;
use crate::common::state::put_store_value;
use crate::fixtures::cluster::{ABC, Cluster, block, encode_members, identical_servers, noop};
use crate::fixtures::verify_report::{
    actions, finding_labels, first_step_is_a_check_of, steps_text, unconditional_actions,
    verify_json,
};
use crate::verify::finding_ids::{
    ADDRESS_SHARED_BY_CLUSTERS, CANDIDACY_LOST, MEMBER_UNREACHABLE, PORTS_OF_OTHER_SERVERS,
    RECOVERY_INPUT_ROLLED_BACK,
};
use crate::verify::fixture::json_report;

/// Returns servers a, b and c with an unsafe head. Their latest configuration has these addresses.
fn cluster_with_addresses(addresses: [&str; 3]) -> Cluster {
    let members: Vec<(&str, &str)> = ABC.iter().copied().zip(addresses).collect();
    identical_servers(&[
        (2, (LogType::Configuration, encode_members(&members))),
        (2, block(100)),
    ])
}

#[test]
fn loopback_member_among_remote_members_prevents_a_stable_leader() {
    for address in [
        "127.0.0.1:50050",
        "localhost:50050",
        "[::1]:50050",
        "0.0.0.0:50050",
        "[::]:50050",
    ] {
        let cluster = cluster_with_addresses([address, "10.9.0.2:50050", "10.9.0.3:50050"]);
        let output = verify_json(cluster.path(), ".", &[]);
        let report = output.json();
        assert_eq!(output.exit_code(), 1, "{address}: {output}");
        assert_eq!(
            finding_labels(&report, "error"),
            [format!("{MEMBER_UNREACHABLE} a")],
            "{address}"
        );
        assert_eq!(report["outlook"]["lead"]["who"], "in_turns", "{address}");
        assert!(
            steps_text(&report).contains("recover plan . --output plan.json --set a=HOST:PORT"),
            "{}",
            steps_text(&report)
        );
    }

    // Loopback addresses are valid if all members have one.
    let on_one_host = cluster_with_addresses(["127.0.0.1:1", "localhost:2", "[::1]:3"]);
    verify_json(on_one_host.path(), ".", &[]).expect_exit(0);
}

#[test]
fn undialable_addresses_are_reported_with_corrections() {
    let cluster = cluster_with_addresses([
        "2001:db8::1:50050",
        "http://10.9.0.2:50050",
        "seq-3.example",
    ]);
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    let errors = finding_labels(&report, "error");
    assert!(
        ["a", "b", "c"]
            .iter()
            .all(|id| errors.contains(&format!("{MEMBER_UNREACHABLE} {id}"))),
        "{errors:?}"
    );
    assert_eq!(report["outlook"]["lead"]["who"], "nobody");
    assert_eq!(report["next_leaders"], json!([]));
    let set = "--set 'a=[2001:db8::1]:50050' --set b=10.9.0.2:50050 --set c=HOST:PORT";
    assert!(steps_text(&report).contains(set), "{}", steps_text(&report));

    // The directory of a single server is enough to find the error.
    verify_json(cluster.path(), "c", &[]).expect_exit(1);
}

#[test]
fn rpc_ports_used_as_raft_ports_are_one_warning() {
    let cluster = cluster_with_addresses(["10.9.0.1:8547", "10.9.0.2:8545", "10.9.0.3:9545"]);
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
    assert_eq!(finding_labels(&report, "warning"), [PORTS_OF_OTHER_SERVERS]);
}

#[test]
fn shared_address_gets_a_conditional_fix_for_each_member() {
    let cluster = cluster_with_addresses([
        "[::ffff:10.9.0.3]:50050",
        "10.9.0.2:50050",
        "10.9.0.3:50050",
    ]);
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    assert_eq!(finding_labels(&report, "error"), [MEMBER_UNREACHABLE]);
    assert!(
        first_step_is_a_check_of(&report, "10.9.0.3:50050"),
        "{report:#}"
    );

    // Either member may own the address, so each gets a call that moves the other.
    let calls: Vec<&Value> = actions(&report)
        .filter(|action| action.get("rpc").is_some())
        .collect();
    assert_eq!(calls.len(), 2, "{report:#}");
    for (call, (kept_id, moved_id)) in calls.into_iter().zip([("c ", "a"), ("a ", "c")]) {
        assert!(
            call["condition"].as_str().unwrap().starts_with(kept_id),
            "{call}"
        );
        assert_eq!(call["rpc"]["params"], json!([moved_id, "HOST:PORT", 0]));
    }
}

/// Records that server `id` voted in term 10 for the candidate at `address`.
fn record_vote(cluster: &Cluster, id: &str, address: &str) {
    let stable = cluster.path().join(id).join(STABLE_FILE);
    for key in ["CurrentTerm", "LastVoteTerm"] {
        put_store_value(&stable, b"conf", key.as_bytes(), &10_u64.to_be_bytes());
    }
    put_store_value(&stable, b"conf", b"LastVoteCand", address.as_bytes());
}

/// After a restart, b had the address of a, and c had the address of b. Each voted for itself.
#[test]
fn votes_cast_under_swapped_addresses_do_not_prove_a_rollback() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);

    // The votes name different candidates, so the addresses are reported, and no rollback.
    record_vote(&cluster, "b", "a.example:50050");
    record_vote(&cluster, "c", "b.example:50050");
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    assert_eq!(
        finding_labels(&report, "error"),
        [
            format!("{MEMBER_UNREACHABLE} a"),
            format!("{MEMBER_UNREACHABLE} b")
        ]
    );
    assert!(unconditional_actions(&report).is_empty(), "{report:#}");
    insta::assert_snapshot!(steps_text(&report));
    run_in(cluster.path(), &["recover", "plan", "."]).expect_exit(0);

    // If both voted for a's address, then a may really have requested their votes. Server a has no
    // record of that election, so it counts as rolled back and a recovery is refused.
    record_vote(&cluster, "c", "a.example:50050");
    assert_eq!(
        finding_labels(&json_report(cluster.path(), ".", &[]), "error"),
        [format!("{CANDIDACY_LOST} a")]
    );
    run_in(cluster.path(), &["recover", "plan", "."])
        .expect_exit(1)
        .expect_in_stdout(RECOVERY_INPUT_ROLLED_BACK);
}

/// Member a3 is gone but was never removed, and a server of another cluster got its address.
#[test]
fn address_shared_with_another_cluster_is_checked_first() {
    let cluster = Cluster::new();
    let first = [
        ("a1", "10.9.0.1:50050"),
        ("a2", "10.9.0.2:50050"),
        ("a3", "10.9.0.3:50050"),
    ];
    let first_log = [
        (2, (LogType::Configuration, encode_members(&first))),
        (2, noop()),
    ];
    for id in ["a1", "a2"] {
        cluster.server(id, 2, &["a1", "a2", "a3"], &first_log);
    }

    let second = [
        ("b3", "10.9.0.3:50050"),
        ("b4", "10.9.0.4:50050"),
        ("b5", "10.9.0.5:50050"),
    ];
    let second_log = [
        (2, (LogType::Configuration, encode_members(&second))),
        (2, block(100)),
    ];
    for id in ["b3", "b4", "b5"] {
        cluster.server(id, 2, &["b3", "b4", "b5"], &second_log);
    }

    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    assert!(
        finding_labels(&report, "error").contains(&ADDRESS_SHARED_BY_CLUSTERS.to_owned()),
        "{report:#}"
    );
    assert!(
        ["b3", "a3", "10.9.0.3:50050"]
            .iter()
            .all(|name| first_step_is_a_check_of(&report, name)),
        "{report:#}"
    );
}
