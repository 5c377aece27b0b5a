//! `verify` detects servers that belong to different clusters or to diverged histories.

use std::fs;

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::{Index, LOGS_BUCKET, LogType, Term};
use op_conductor_init::report::Severity;
use op_conductor_init::state::dir::LOG_FILE;
use op_conductor_init::testing::verify::{Cause, Repair, causes, repair};
use serde_json::json;

use crate::common::command::{run, run_in};
use crate::common::state::{V3_PAYLOAD, put_store_value};
use crate::common::temp_dir;
use crate::fixtures::cluster::{
    ABC, Cluster, block, configuration, encode_members, members, node, noop, noops, write_store,
};
use crate::fixtures::verify_report::{
    actions, commands, finding_labels, first_step_is_a_check_of, start_groups, steps_text,
    typed_report, unconditional_actions, verify_json,
};
use crate::verify::finding_ids::{
    CANDIDACY_LOST, CONFIGURATIONS_DIFFER, DIRECTORY_NOT_A_MEMBER, LOGS_DIVERGE,
    SERVERS_ROLLED_BACK, SNAPSHOT_TERM_DIFFERS_FROM_LOG,
};
use crate::verify::fixture::{json_report, write_snapshot};

#[test]
fn different_recovery_member_lists_are_separate_clusters() {
    let cluster = Cluster::new();
    for id in ABC {
        cluster.server(id, 3, ABC, &[]);
    }

    // `raft.RecoverCluster` leaves an empty log and a snapshot whose configuration index is 1.
    for id in ABC {
        fs::remove_file(cluster.path().join(id).join(LOG_FILE)).unwrap();
        write_store(&cluster.path().join(id).join(LOG_FILE), LOGS_BUCKET, &[]);
        write_snapshot(
            &cluster,
            id,
            Index(20),
            Term(3),
            if *id == "b" { &["a", "b", "d"] } else { ABC },
        );
    }

    assert_eq!(
        cluster.findings(),
        [(CONFIGURATIONS_DIFFER, Severity::Error, node("b"))]
    );
    insta::assert_snapshot!(cluster.verify().findings[0].message);
}

/// Raft gives the members of peers.json the configuration index 1. Here they equal the real members
/// of index 1, from before the cluster grew.
#[test]
fn server_recovered_alone_beside_a_quorum_is_re_added() {
    let cluster = Cluster::new();
    let grown = [
        noops(2, 3),
        vec![(2, members(ABC)), (2, block(100))],
        noops(2, 2),
    ]
    .concat();
    cluster.empty_server("a", 2);
    write_snapshot(&cluster, "a", Index(7), Term(2), &["a"]);
    cluster
        .server("b", 2, &["a"], &grown)
        .server("c", 2, &["a"], &grown);
    assert_eq!(
        cluster.findings(),
        [(CONFIGURATIONS_DIFFER, Severity::Error, node("a"))]
    );
    let report = cluster.verify();
    insta::assert_snapshot!(report.findings[0].message);
    let Repair::Rejoin {
        servers, intact, ..
    } = repair(&report)
    else {
        panic!("{:?}", repair(&report))
    };
    assert_eq!(servers[0].id.as_str(), "a");
    assert_eq!(intact, ["b", "c"]);
}

#[test]
fn server_recovered_alone_is_separate_from_its_only_peer() {
    let cluster = Cluster::new();
    cluster.empty_server("a", 2);
    write_snapshot(&cluster, "a", Index(7), Term(2), &["a"]);
    cluster.server(
        "b",
        2,
        &["a"],
        &[
            noops(2, 3),
            vec![(2, members(&["a", "b"])), (2, block(100))],
            noops(2, 1),
        ]
        .concat(),
    );
    let found = cluster.findings();
    assert!(
        found.contains(&(CONFIGURATIONS_DIFFER, Severity::Error, node("a"))),
        "{found:?}"
    );
}

#[test]
fn order_of_members_does_not_separate_clusters() {
    let cluster = Cluster::new();
    for (id, ids) in [("a", ABC), ("b", &["b", "a", "c"]), ("c", &["c", "b", "a"])] {
        cluster.empty_server(id, 2);
        write_snapshot(&cluster, id, Index(7), Term(2), ids);
    }

    let found = cluster.findings();
    assert!(
        found.iter().all(|(id, ..)| *id != CONFIGURATIONS_DIFFER),
        "{found:?}"
    );
}

/// The recovered server has the newest log, so it is unknown which side has the chain.
#[test]
fn servers_behind_one_that_was_recovered_alone_are_another_cluster() {
    let cluster = Cluster::new();
    let grown = [noops(2, 3), vec![(2, members(ABC))], noops(2, 2)].concat();
    cluster.empty_server("a", 3);
    write_snapshot(&cluster, "a", Index(8), Term(3), &["a"]);
    cluster
        .server("b", 2, &["a"], &grown)
        .server("c", 2, &["a"], &grown);
    let report = cluster.verify();
    let errors = report
        .findings
        .iter()
        .filter(|finding| finding.severity == Severity::Error);
    let errors: Vec<_> = errors
        .map(|finding| (finding.id, finding.place.node.clone()))
        .collect();
    assert_eq!(
        errors,
        [
            (CONFIGURATIONS_DIFFER, node("b")),
            (CONFIGURATIONS_DIFFER, node("c"))
        ]
    );
    assert!(
        matches!(repair(&report), Repair::SeparateClusters { .. }),
        "{:?}",
        repair(&report)
    );
}

/// The quorum was believed to be lost, and then came back.
#[test]
fn server_that_advanced_alone_after_a_recovery_keeps_its_blocks() {
    let cluster = Cluster::new();
    let log = [noops(2, 3), vec![(2, block(99))]].concat();
    cluster.empty_server("a", 3);
    write_snapshot(&cluster, "a", Index(6), Term(2), &["a"]);
    cluster.server("b", 2, ABC, &log).server("c", 2, ABC, &log);
    let Repair::SeparateClusters { foreign, .. } = repair(&cluster.verify()) else {
        panic!("{:?}", repair(&cluster.verify()))
    };
    assert_eq!(foreign, ["a"]);
    let report = verify_json(cluster.path(), ".", &[]).json();
    let advice = steps_text(&report);
    assert!(advice.contains("mv ./b "), "{advice}");
    assert!(advice.contains("mv ./c "), "{advice}");
    assert!(!advice.contains("mv ./a "), "{advice}");
}

/// The volume comes from another cluster with the same ids. Its higher index says nothing about the
/// other servers.
#[test]
fn server_of_another_cluster_is_re_added_and_casts_no_doubt_on_the_others() {
    let cluster = Cluster::new();
    cluster
        .server("b", 2, ABC, &noops(2, 3))
        .server("c", 2, ABC, &noops(2, 3))
        .server("a", 9, &["a", "x"], &noops(9, 50));
    assert_eq!(
        cluster.findings(),
        [(CONFIGURATIONS_DIFFER, Severity::Error, node("a"))]
    );
    let report = cluster.verify();
    assert_eq!(
        report.members().unwrap().configuration,
        configuration(ABC).into()
    );
    let Repair::Rejoin {
        servers, intact, ..
    } = repair(&report)
    else {
        panic!("{:?}", repair(&report))
    };
    assert_eq!(servers[0].address.as_str(), "a.example:50050");
    assert_eq!(intact, ["b", "c"]);

    write_snapshot(&cluster, "a", Index(5), Term(3), &["a", "x"]);
    assert!(
        cluster
            .findings()
            .contains(&(SNAPSHOT_TERM_DIFFERS_FROM_LOG, Severity::Error, node("a"))),
        "its snapshot is compared with its own log"
    );

    // With one server on each side, neither cluster has a majority.
    fs::remove_dir_all(cluster.path().join("c")).unwrap();
    let advice = repair(&cluster.verify());
    assert!(
        matches!(&advice, Repair::SeparateClusters { foreign, others } if foreign.len() + others.len() == 2),
        "{advice:?}"
    );
}

/// The server has its members in both log and snapshot, but is still one server against two. Blocks
/// of different clusters are not compared.
#[test]
fn server_of_another_cluster_is_counted_and_reported_once() {
    let cluster = Cluster::new();
    let log = [noops(2, 3), vec![(2, block(99))], noops(2, 2)].concat();
    cluster
        .server("a", 2, ABC, &log)
        .server("b", 2, ABC, &log)
        .server("c", 2, &["x", "y"], &noops(2, 6));
    write_snapshot(&cluster, "c", Index(6), Term(2), &["x", "y"]);
    assert_eq!(
        cluster.findings(),
        [
            (CONFIGURATIONS_DIFFER, Severity::Error, node("c")),
            (DIRECTORY_NOT_A_MEMBER, Severity::Warning, node("c"))
        ]
    );
}

/// A cluster changes one member at a time, so servers without a common member belong to different
/// clusters, whatever entries they have.
#[test]
fn servers_without_a_common_member_are_separate_clusters() {
    let cluster = Cluster::new();
    let changed = [noops(2, 3), vec![(2, members(ABC))], noops(2, 2)].concat();
    cluster
        .server("a", 2, ABC, &changed)
        .server("b", 2, ABC, &changed);
    cluster.server(
        "c",
        2,
        ABC,
        &[noops(2, 4), vec![(2, members(&["x", "y"]))]].concat(),
    );
    assert_eq!(
        cluster.findings()[0],
        (CONFIGURATIONS_DIFFER, Severity::Error, node("c"))
    );
}

/// Returns the advice that `verify` prints, with `DIR` in place of the state directory.
fn advice_text(cluster: &Cluster) -> String {
    let output = run(&["verify", "--state-dir", cluster.path().to_str().unwrap()]);

    // The advice is the last paragraph.
    let (_, advice) = output
        .stdout
        .rsplit_once("\n\n")
        .unwrap_or_else(|| panic!("{output}"));

    // Join continued lines, because their breaks depend on the length of the path.
    advice
        .replace(" \\\n        ", "")
        .replace(cluster.path().to_str().unwrap(), "DIR")
}

#[test]
fn advice_covers_separate_clusters_corruption_and_partial_recovery() {
    // Servers a and b have different members.
    let two_clusters = Cluster::new();
    let five = &["a", "b", "c", "d", "e"];
    two_clusters
        .server("a", 2, five, &noops(2, 3))
        .server("b", 2, &["b", "x"], &noops(2, 1));

    // The only server that is checked has an undecodable entry.
    let corrupt = Cluster::new();
    corrupt.server("a", 2, ABC, &noops(2, 9));
    put_store_value(
        &corrupt.path().join("a").join(LOG_FILE),
        LOGS_BUCKET,
        &Index(5).to_key(),
        b"x",
    );

    // The server with the newest log has an undecodable entry, and c is absent.
    let lost_quorum = Cluster::new();
    lost_quorum
        .server("a", 2, ABC, &noops(2, 9))
        .server("b", 2, ABC, &noops(2, 3));
    put_store_value(
        &lost_quorum.path().join("a").join(LOG_FILE),
        LOGS_BUCKET,
        &Index(5).to_key(),
        b"x",
    );

    // A recovery plan was applied to only one server.
    let half_recovered = Cluster::new();
    let log = [
        noops(2, 3),
        vec![(2, (LogType::Command, V3_PAYLOAD.to_vec()))],
    ]
    .concat();
    for id in ABC {
        half_recovered.server(id, 2, ABC, &log);
    }
    let state = half_recovered.path().to_str().unwrap();
    let plan = temp_dir();
    let plan = plan.path().join("plan.json");
    let plan = plan.to_str().unwrap();
    run(&["recover", "plan", state, "--output", plan]).expect_exit(0);
    run(&[
        "recover",
        "apply",
        plan,
        "--state-dir",
        state,
        "--only",
        "a",
    ])
    .expect_exit(0);

    let advice = [&two_clusters, &corrupt, &lost_quorum, &half_recovered].map(advice_text);
    insta::assert_snapshot!(advice.join("--\n"));
}

#[test]
fn server_that_ran_under_another_id_replaces_the_unused_state() {
    let cluster = Cluster::new();
    let ids = ["a", "b", "c"];
    for id in ["a", "b", "x"] {
        cluster.server(id, 2, &ids, &[(2, noop())]);
    }
    cluster.server("c", 1, &ids, &[]);
    let advice = advice_text(&cluster);
    assert!(advice.contains("--raft.server.id=c."), "{advice}");
    assert!(advice.contains("/.c-old && mv "), "{advice}");
}

/// The chain was reset, or a copy ran elsewhere, and one volume comes from that other run.
#[test]
fn volume_of_another_run_does_not_discard_what_a_quorum_committed() {
    let current_log = [(2, noop()), (2, block(100)), (2, noop()), (2, noop())];
    for other_log in [
        &[(3, noop()), (9, block(100)), (9, noop())][..],
        &[(2, noop()), (2, block(100)), (7, noop())],
    ] {
        let cluster = Cluster::new();
        cluster
            .server("a", 2, ABC, &current_log)
            .server("b", 2, ABC, &current_log)
            .server("c", other_log[2].0, ABC, other_log);
        let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
        assert_eq!(
            finding_labels(&report, "error"),
            [format!("{CONFIGURATIONS_DIFFER} c")],
            "{report:#}"
        );
        let steps = steps_text(&report);
        assert!(steps.contains("mv ./c ./.c-old"), "{steps}");
        assert!(!steps.contains("recover plan"), "{steps}");
    }

    // Servers a and b continued from before blocks that c had committed with one of them. Each of
    // those blocks builds on the previous one.
    let cluster = Cluster::new();
    let common_log = [(2, noop()), (2, block(100))];
    let continued_log = [&common_log[..], &[(3, noop())]].concat();
    let first = Envelope::decode(&block(100).1).unwrap().child().unwrap();
    let later_blocks =
        [&first, &first.child().unwrap()].map(|block| (2, (LogType::Command, block.encode())));
    cluster
        .server("a", 3, ABC, &continued_log)
        .server("b", 3, ABC, &continued_log)
        .server("c", 2, ABC, &[&common_log[..], &later_blocks].concat());
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    assert_eq!(
        finding_labels(&report, "error"),
        [format!("{CONFIGURATIONS_DIFFER} c")],
        "{report:#}"
    );
    assert!(
        steps_text(&report).contains("recover plan ./c --output plan.json"),
        "{}",
        steps_text(&report)
    );

    // Servers a and b were rolled back, and c has all of their entries.
    let cluster = Cluster::new();
    cluster
        .server("a", 2, ABC, &current_log[..2])
        .server("b", 2, ABC, &current_log[..3]);
    cluster.server("c", 9, ABC, &[&current_log[..], &[(9, noop())]].concat());
    assert_eq!(
        finding_labels(&json_report(cluster.path(), ".", &[]), "error"),
        [
            format!("{CANDIDACY_LOST} a"),
            SERVERS_ROLLED_BACK.to_owned()
        ]
    );
}

#[test]
fn servers_that_each_bootstrapped_themselves_are_separate_clusters() {
    let cluster = Cluster::new();
    for id in ABC {
        cluster.server(id, 2, &[id], &[(2, noop())]);
    }

    let report = verify_json(cluster.path(), ".", &[]).json();
    assert!(matches!(
        repair(&typed_report(cluster.path())),
        Repair::SeparateClusters { .. }
    ));
    assert_eq!(start_groups(&report), json!([["a"], ["b"], ["c"]]));
    let steps = steps_text(&report);
    assert!(steps.contains("mv ./b ./.b-old\n"), "{steps}");
    assert!(steps.contains("mv ./c ./.c-old\n"), "{steps}");
    assert!(!steps.contains("mv ./a"), "{steps}");
    assert!(unconditional_actions(&report).is_empty(), "{steps}");
}

/// Each server began its own cluster with `--raft.bootstrap=true`, and then a added the others.
#[test]
fn servers_that_all_bootstrapped_and_then_joined_are_one_cluster() {
    let joined = [
        (2, noop()),
        (2, members(&["a", "b"])),
        (2, members(ABC)),
        (2, block(100)),
    ];
    let cluster = Cluster::new();
    for id in ABC {
        cluster.server(id, 2, &[id], &joined);
    }
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
    assert_eq!(report["findings"], json!([]), "{report:#}");
    run_in(cluster.path(), &["recover", "plan", "."]).expect_exit(0);

    // If their later entries differ, they are separate clusters after all.
    let diverged = Cluster::new();
    for (id, last) in [("a", noop()), ("b", noop()), ("c", block(100))] {
        diverged.server(id, 2, &[id], &[&joined[..], &[(2, last)]].concat());
    }
    let report = verify_json(diverged.path(), ".", &[]).expect_exit(1).json();
    assert_eq!(
        finding_labels(&report, "error"),
        [format!("{LOGS_DIVERGE} c")],
        "{report:#}"
    );
}

/// The id was the name of a container, which changes with each start.
#[test]
fn server_that_restarted_under_new_ids_keeps_the_id_with_the_latest_block() {
    let cluster = Cluster::new();
    for (id, last_block) in [("3fa8", 101), ("70be", 103)] {
        let configuration = encode_members(&[(id, "172.18.0.5:50050")]);
        cluster.server(
            id,
            2,
            &[id],
            &[
                (2, (LogType::Configuration, configuration)),
                (2, block(last_block)),
            ],
        );
    }

    let steps = steps_text(&json_report(cluster.path(), ".", &[]));
    assert!(
        steps
            .lines()
            .next()
            .unwrap()
            .contains("--raft.server.id=70be"),
        "{steps}"
    );
}

/// Two clusters have a member at the same address, and the other leader's entries arrived first.
#[test]
fn entries_from_a_foreign_leader_are_checked_first() {
    let cluster = Cluster::new();
    for (id, number) in [("a", 101), ("b", 101), ("c", 90)] {
        cluster.server(
            id,
            2,
            ABC,
            &[
                (2, noop()),
                (2, block(100)),
                (2, block(number)),
                (2, block(102)),
            ],
        );
    }
    let report = verify_json(cluster.path(), ".", &[]).json();
    assert!(first_step_is_a_check_of(&report, "c"), "{report:#}");
    assert!(matches!(
        causes(&typed_report(cluster.path()))[0],
        Cause::WrittenByOtherCluster { .. }
    ));
}

#[test]
fn single_server_clusters_are_joined_to_the_first() {
    let cluster = Cluster::new();
    for id in ABC {
        cluster.server(id, 2, &[id], &[(2, noop()), (2, block(100))]);
    }
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    assert_eq!(commands(&report), ["mv ./b ./.b-old", "mv ./c ./.c-old"]);
    assert_eq!(start_groups(&report), json!([["a"], ["b"], ["c"]]));
    assert_eq!(
        actions(&report)
            .filter(|action| action["rpc"]["method"] == "conductor_addServerAsVoter")
            .count(),
        2
    );
    assert!(
        actions(&report)
            .all(|action| action["command"].is_null() || action["condition"].is_string())
    );
}
