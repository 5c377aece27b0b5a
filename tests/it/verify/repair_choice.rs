//! `verify` chooses the repair that loses the least, and its commands work.

use std::fs;
use std::path::Path;

use op_conductor_init::raft::codec::encode_log;
use op_conductor_init::raft::{Index, LOGS_BUCKET, Log, LogType, Suffrage, Term};
use op_conductor_init::report::Severity;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::testing::verify::{QuorumLoss, Repair, repair};
use op_conductor_init::verify::verify;
use serde_json::Value;

use crate::common::command::run_in;
use crate::common::state::create_test_cluster;
use crate::common::{create_unreadable_file, temp_dir};
use crate::fixtures::cluster::{
    ABC, Cluster, block, block_chain, encode_members, identical_servers, members,
    members_with_suffrage, node, noop, noops, write_store, zero_log_metas,
};
use crate::fixtures::verify_report::{
    all_steps, commands, finding_labels, run_accepting_risks, step_command, steps_text,
    unconditional_actions, verify_json,
};
use crate::verify::finding_ids::{
    CLUSTER_ADVANCED_AFTER_PLAN, CRASHED_AT_FIRST_SNAPSHOT, LOG_UNREPAIRABLE, NO_VALID_META,
    PLAN_NOT_APPLIED, RECOVERY_MAY_LOSE_ENTRIES, RECOVERY_RISKS_SPLIT_BRAIN,
};
use crate::verify::fixture::{json_report, write_snapshot};

#[test]
fn unreadable_stable_store_is_unknown_and_causes_no_other_findings() {
    let cluster = Cluster::new();
    for id in ABC {
        cluster.server(id, 50, ABC, &noops(50, 5));
    }

    let stable = cluster.path().join("b").join(STABLE_FILE);
    let mut bytes = fs::read(&stable).unwrap();
    bytes[..2 * 4096].fill(0);
    fs::write(stable, bytes).unwrap();
    assert_eq!(
        cluster.findings(),
        [(NO_VALID_META, Severity::Error, node("b"))]
    );
    let report = cluster.verify();
    assert_eq!(
        report.winners.as_deref(),
        Some(&["a".to_owned(), "c".to_owned()][..])
    );
    assert_eq!(report.nodes[1].known_stable(), None);
    assert!(!report.nodes[1].candidacy().will);
}

#[test]
fn empty_server_does_not_count_towards_a_healthy_quorum() {
    let cluster = Cluster::new();
    cluster
        .server("a", 2, ABC, &noops(2, 19))
        .server("c", 2, ABC, &noops(2, 28));
    cluster.empty_server("b", 2);
    zero_log_metas(&cluster, "c");

    // Entries that b and c committed without a can only be in the log of c.
    let advice = repair(&cluster.verify());
    assert!(matches!(advice, Repair::Recover(_)), "{advice:?}");
}

#[test]
fn unreadable_log_is_not_assumed_to_be_unused() {
    let cluster = Cluster::new();
    for id in ["a", "b"] {
        cluster.server(id, 4, ABC, &[]);
    }

    cluster.server("c", 5, ABC, &noops(5, 9));
    zero_log_metas(&cluster, "c");
    let advice = repair(&cluster.verify());
    assert!(!matches!(advice, Repair::Regenerate { .. }), "{advice:?}");
}

#[test]
fn server_with_the_newest_log_is_the_source_of_the_recovery() {
    let cluster = Cluster::new();
    cluster
        .server("a", 2, ABC, &noops(2, 7))
        .server("b", 2, ABC, &noops(2, 3))
        .server("c", 2, ABC, &noops(2, 3));
    fs::write(cluster.path().join("a").join(STABLE_FILE), "").unwrap();
    let advice = repair(&cluster.verify());
    assert!(
        matches!(&advice, Repair::Recover(QuorumLoss { newest: Some(newest), .. }) if newest == "a"),
        "{advice:?}"
    );
}

#[test]
fn corrupt_server_is_re_added_to_members_that_may_run_elsewhere() {
    let cluster = Cluster::new();
    cluster.server("b", 2, ABC, &noops(2, 3));
    zero_log_metas(&cluster, "b");
    let advice = repair(&verify(&cluster.path().join("b"), None, &()).unwrap());

    // Only the unreadable log has the members, so the others are unknown and may be running.
    let is_expected = matches!(&advice, Repair::RejoinOrSalvage { servers, corrupt, may_be_new: false } if servers == corrupt && servers[..] == ["b"]);
    assert!(is_expected, "{advice:?}");

    // If only the stable store is corrupt, the log names the absent members.
    let cluster = Cluster::new();
    cluster.server("b", 2, ABC, &noops(2, 3));
    fs::write(cluster.path().join("b").join(STABLE_FILE), "").unwrap();
    let advice = repair(&verify(&cluster.path().join("b"), None, &()).unwrap());
    let is_expected = matches!(&advice, Repair::RejoinWithUnchecked(cluster) if cluster.unchecked[..] == ["a", "c"]);
    assert!(is_expected, "{advice:?}");
}

#[test]
fn file_without_read_permission_hides_no_server_and_moves_nothing() {
    let cluster = Cluster::new();
    for id in ABC {
        cluster.server(id, 2, ABC, &noops(2, 5));
    }

    let log = cluster.path().join("b").join(LOG_FILE);
    fs::remove_file(&log).unwrap();
    create_unreadable_file(&log);
    let report = cluster.verify();
    assert_eq!(report.nodes.len(), 3);
    assert!(
        matches!(repair(&report), Repair::VerifyWithReadAccess { servers } if servers[..] == ["b"])
    );
}

#[test]
fn server_that_cannot_catch_up_does_not_count_towards_a_healthy_quorum() {
    let cluster = Cluster::new();
    let ids = ["a", "b", "c"];
    for id in ["a", "c"] {
        cluster.server(id, 3, &ids, &[(2, noop()), (3, noop()), (3, noop())]);
    }
    fs::write(cluster.path().join("c").join(STABLE_FILE), "").unwrap();
    cluster.server("b", 3, &ids, &[(2, noop()), (2, noop())]);

    // The log of b starts after a snapshot, with an entry that the others do not have.
    write_snapshot(&cluster, "b", Index(2), Term(2), &ids);
    let log = cluster.path().join("b").join(LOG_FILE);
    let mut value = Vec::new();
    encode_log(
        &Log::new(Index(3), Term(2), LogType::Noop, None),
        &mut value,
    );
    fs::remove_file(&log).unwrap();
    write_store(&log, LOGS_BUCKET, &[(Index(3).to_key().to_vec(), value)]);
    assert!(
        cluster
            .findings()
            .iter()
            .any(|(id, ..)| *id == LOG_UNREPAIRABLE),
        "{:?}",
        cluster.findings()
    );
    assert!(
        matches!(repair(&cluster.verify()), Repair::Recover(_)),
        "{:?}",
        repair(&cluster.verify())
    );
}

#[test]
fn recovery_from_nonvoters_keeps_the_members() {
    let cluster = Cluster::new();
    let all = [
        ("a", Suffrage::Voter),
        ("b", Suffrage::Voter),
        ("c", Suffrage::Voter),
        ("d", Suffrage::Nonvoter),
        ("e", Suffrage::Nonvoter),
    ];
    let entries = [(2, members_with_suffrage(&all)), (2, block(100))];
    cluster
        .server("d", 2, ABC, &entries)
        .server("e", 2, ABC, &entries);
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    assert_eq!(report["outlook"]["lead"]["who"], "elsewhere");

    // Run the advised recovery.
    let steps = report["what_to_do"]["steps"].as_array().unwrap();
    let plan = steps
        .iter()
        .filter_map(step_command)
        .find(|command| command.contains("recover plan"))
        .unwrap();
    run_accepting_risks(cluster.path(), plan);
    run_in(
        cluster.path(),
        &["recover", "apply", "plan.json", "--state-dir", "."],
    )
    .expect_exit(0);

    let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
    let members = report["configuration"]["servers"]
        .as_array()
        .unwrap()
        .iter();
    let members: Vec<_> = members
        .map(|server| {
            (
                server["id"].as_str().unwrap(),
                server["suffrage"].as_str().unwrap(),
            )
        })
        .collect();
    assert_eq!(
        members,
        [
            ("a", "voter"),
            ("b", "voter"),
            ("c", "voter"),
            ("d", "nonvoter"),
            ("e", "nonvoter")
        ],
        "{report:#}"
    );
}

#[test]
fn snapshot_crash_without_a_head_is_fixed_with_the_head_of_a_client() {
    let cluster = identical_servers(&[(2, noop()), (2, noop())]);
    let unfinished = cluster.path().join("a/snapshots/2-3-1700000000000.tmp");
    fs::create_dir_all(&unfinished).unwrap();
    fs::write(unfinished.join("state.bin"), "").unwrap();
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    assert_eq!(
        finding_labels(&report, "error"),
        [format!("{CRASHED_AT_FIRST_SNAPSHOT} a")]
    );
    assert!(
        steps_text(&report).contains("recover plan . --output plan.json --execution-rpc URL"),
        "{}",
        steps_text(&report)
    );
}

/// A leader has one block in flight when it dies.
#[test]
fn corrupt_leader_with_one_extra_entry_is_re_added() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    fs::remove_dir_all(cluster.path().join("a")).unwrap();
    cluster.server(
        "a",
        2,
        ABC,
        &[(2, noop()), (2, block(100)), (2, block(101))],
    );
    fs::write(cluster.path().join("a").join(STABLE_FILE), "").unwrap();
    let steps = steps_text(&json_report(cluster.path(), ".", &[]));
    assert!(steps.contains("mv ./a ./.a-old"), "{steps}");
    assert!(!steps.contains("recover plan"), "{steps}");
}

#[test]
fn servers_that_a_recovery_removed_are_moved_away() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);

    // Recover a as the only member, and leave the directories of b and c in place.
    let plan = [
        "recover",
        "plan",
        ".",
        "--output",
        "plan.json",
        "--initial-leader",
        "a",
        "--remove",
        "b",
        "--remove",
        "c",
    ];
    run_in(cluster.path(), &plan).expect_exit(0);
    run_in(
        cluster.path(),
        &[
            "recover",
            "apply",
            "plan.json",
            "--state-dir",
            ".",
            "--only",
            "a",
        ],
    )
    .expect_exit(0);

    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    let steps = steps_text(&report);
    assert!(steps.contains("mv ./b ./.b-old"), "{steps}");
    assert!(steps.contains("mv ./c ./.c-old"), "{steps}");
    assert!(!steps.contains("recover "), "{steps}");
}

/// Runs the advised `op-conductor-init` commands whose arguments start with `prefix`, asserts that
/// they succeed, and returns their arguments.
fn run_advised_commands(dir: &Path, report: &Value, prefix: &str) -> Vec<String> {
    let commands = all_steps(report)
        .iter()
        .filter_map(step_command)
        .filter_map(|command| command.strip_prefix("op-conductor-init "));
    let commands: Vec<String> = commands
        .filter(|command| command.starts_with(prefix))
        .map(str::to_owned)
        .collect();
    for command in &commands {
        run_accepting_risks(dir, &format!("op-conductor-init {command}"));
    }
    commands
}

#[test]
fn single_server_cluster_has_a_short_report_and_is_recovered_by_id() {
    let cluster = Cluster::new();
    cluster.server("a", 2, &["a"], &[(2, noop()), (2, block(100))]);
    let text = run_in(cluster.path(), &["verify", "--state-dir", "a"])
        .expect_exit(0)
        .stdout;
    assert!(text.lines().count() <= 24, "{text}");

    // After the stable store is lost, the advised recovery names the server.
    fs::write(cluster.path().join("a").join(STABLE_FILE), "").unwrap();
    let commands = run_advised_commands(
        cluster.path(),
        &json_report(cluster.path(), "a", &[]),
        "recover ",
    );
    assert!(
        commands.last().unwrap().ends_with(" plan.json a --only a"),
        "{commands:?}"
    );
}

/// The host of c died. Server d was added before c was removed, and never responded.
#[test]
fn recovery_removes_only_a_member_that_was_never_reached() {
    let cluster = Cluster::new();
    for id in ["a", "b"] {
        cluster.server(
            id,
            2,
            ABC,
            &[
                (2, noop()),
                (2, block(100)),
                (2, members(&["a", "b", "c", "d"])),
            ],
        );
    }

    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    let followed = run_advised_commands(cluster.path(), &report, "recover ");
    assert_eq!(followed.len(), 2, "{followed:?}");
    assert!(followed[0].contains(" --remove d"), "{followed:?}");
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
    assert_eq!(report["outlook"]["lead"]["who"], "one", "{report:#}");

    // If a quorum survives, an absent member stays in the configuration.
    let cluster = identical_servers(&[(2, noop())]);
    fs::remove_dir_all(cluster.path().join("c")).unwrap();
    fs::write(cluster.path().join("b").join(LOG_FILE), "").unwrap();
    let report = verify_json(cluster.path(), ".", &[]).json();
    assert!(
        steps_text(&report).contains("recover plan"),
        "{}",
        steps_text(&report)
    );
    assert!(
        !steps_text(&report).contains("--remove"),
        "{}",
        steps_text(&report)
    );

    // For a healthy server that is checked alone, the advice covers the loss of the others.
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    let alone = verify_json(cluster.path(), "a", &[]).json();
    assert_eq!(
        commands(&alone),
        [
            "op-conductor-init recover plan a --output plan.json --execution-rpc a=URL \
             --execution-rpc b=URL --execution-rpc c=URL"
        ]
    );
    assert!(unconditional_actions(&alone).is_empty(), "{alone:#}");
}

#[test]
fn advice_counts_absent_servers_and_those_with_the_newest_log() {
    // Of three servers, one is corrupt and one is absent.
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    fs::write(cluster.path().join("c").join(STABLE_FILE), "").unwrap();
    fs::remove_dir_all(cluster.path().join("a")).unwrap();
    let report = verify_json(cluster.path(), ".", &[]).json();
    insta::assert_snapshot!(format!(
        "{}\n{}",
        report["what_to_do"]["situation"],
        steps_text(&report)
    ));

    // Of four servers, two are corrupt.
    let cluster = Cluster::new();
    for id in ["a", "b", "c", "d"] {
        cluster.server(
            id,
            2,
            &["a", "b", "c", "d"],
            &[(2, noop()), (2, block(100))],
        );
    }

    for id in ["c", "d"] {
        fs::write(cluster.path().join(id).join(STABLE_FILE), "").unwrap();
    }

    let report = verify_json(cluster.path(), ".", &[]).json();
    insta::assert_snapshot!(report["what_to_do"]["situation"].as_str().unwrap());
}

/// Otherwise a script that runs every `rpc` key would remove c, which may be running.
#[test]
fn conditional_actions_appear_only_under_only_if() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    let healthy = verify_json(cluster.path(), ".", &[]).json();
    assert!(
        !healthy["what_to_do"].to_string().contains("only_if"),
        "{healthy:#}"
    );

    // If servers are not checked, every action has a condition.
    let alone = verify_json(cluster.path(), "a", &[]).json();
    assert!(unconditional_actions(&alone).is_empty(), "{alone:#}");
    fs::remove_dir_all(cluster.path().join("c")).unwrap();
    let report = verify_json(cluster.path(), ".", &[]).json();
    assert!(unconditional_actions(&report).is_empty(), "{report:#}");
    let steps = report["what_to_do"]["steps"].as_array().unwrap();
    let remove = steps
        .iter()
        .find(|step| step["only_if"]["rpc"]["method"] == "conductor_removeServer")
        .unwrap();
    assert!(
        remove["only_if"]["condition"]
            .as_str()
            .unwrap()
            .contains(" c "),
        "{remove}"
    );
}

/// Templates and shells can leave quotes, spaces and unexpanded variables in an id.
#[test]
fn members_with_unusual_ids_can_be_named_in_flags() {
    let unusual_ids = ["\"n1\"", "n 2", "seq-$(N)"];
    let cluster = Cluster::new();
    let configuration = encode_members(&[
        (unusual_ids[0], "10.9.0.1:50050"),
        (unusual_ids[1], "10.9.0.2:50050"),
        (unusual_ids[2], "10.9.0.3:50050"),
    ]);
    for id in unusual_ids {
        cluster.server(
            id,
            2,
            &unusual_ids,
            &[
                (2, (LogType::Configuration, configuration.clone())),
                (2, block(100)),
            ],
        );
    }

    for id in unusual_ids {
        // With a trailing comma, a value that contains spaces is read as one id.
        run_in(
            cluster.path(),
            &["recover", "plan", ".", "--remove", &format!("{id},")],
        )
        .expect_exit(0);
    }
}

#[test]
fn plan_is_dropped_if_servers_advanced_after_it_was_made() {
    let cluster = identical_servers(&block_chain(1));
    let allowed = format!("{RECOVERY_MAY_LOSE_ENTRIES},{RECOVERY_RISKS_SPLIT_BRAIN}");
    let plan = [
        "recover",
        "plan",
        "a",
        "--allow",
        &allowed,
        "--output",
        "plan.json",
    ];
    run_in(cluster.path(), &plan).expect_exit(0);

    // Servers b and c receive more blocks after the plan was made.
    for id in ["b", "c"] {
        fs::remove_dir_all(cluster.path().join(id)).unwrap();
        cluster.server(id, 2, ABC, &block_chain(4));
    }

    let report = verify_json(cluster.path(), ".", &["--expect", "plan.json"])
        .expect_exit(1)
        .json();
    assert_eq!(
        finding_labels(&report, "error"),
        [
            format!("{PLAN_NOT_APPLIED} a"),
            format!("{CLUSTER_ADVANCED_AFTER_PLAN} b"),
            format!("{CLUSTER_ADVANCED_AFTER_PLAN} c")
        ]
    );
    assert_eq!(commands(&report), ["op-conductor-init verify ."]);
}

#[test]
fn servers_that_started_before_their_state_arrived_are_generated_again() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let empty_servers = Cluster::new();
    for id in ["b", "c"] {
        fs::remove_dir_all(state.join(id)).unwrap();
        empty_servers.empty_server(id, 0);
        fs::rename(empty_servers.path().join(id), state.join(id)).unwrap();
    }

    assert!(
        steps_text(&json_report(dir.path(), "state", &[]))
            .contains("op-conductor-init generate --force --nodes a=")
    );
}

#[test]
fn advised_generate_replaces_a_corrupt_server_that_was_never_started() {
    for id in ABC {
        let cluster = Cluster::new();
        let generate = "generate --nodes a=a:1,b=b:1,c=c:1 --initial-leader a --output-dir .";
        let arguments: Vec<&str> = generate.split(' ').collect();
        run_in(cluster.path(), &arguments).expect_exit(0);
        zero_log_metas(&cluster, id);

        let report = json_report(cluster.path(), ".", &[]);
        let advised = commands(&report)
            .into_iter()
            .find_map(|command| command.strip_prefix("op-conductor-init generate --force"))
            .unwrap_or_else(|| panic!("{id}: {report}"))
            .replace(" --execution-rpc URL", "");
        let mut arguments = vec!["generate", "--force"];
        arguments.extend(advised.split_whitespace());
        run_in(cluster.path(), &arguments).expect_exit(0);
        verify_json(cluster.path(), ".", &[]).expect_exit(0);
    }
}

/// The recovered followers wait for the initial leader, so no state has been used yet.
#[test]
fn plan_is_applied_again_to_a_broken_initial_leader() {
    let cluster = identical_servers(&block_chain(2));
    let plan = [
        "recover",
        "plan",
        ".",
        "--initial-leader",
        "a",
        "--output",
        "plan.json",
    ];
    run_in(cluster.path(), &plan).expect_exit(0);
    run_in(
        cluster.path(),
        &["recover", "apply", "plan.json", "--state-dir", "."],
    )
    .expect_exit(0);

    // The initial leader loses its stable store before its first start.
    fs::remove_file(cluster.path().join("a").join(STABLE_FILE)).unwrap();
    for flags in [&[][..], &["--expect", "plan.json"]] {
        let report = verify_json(cluster.path(), ".", flags)
            .expect_exit(1)
            .json();
        let reapply = "mv ./a ./.a-old && op-conductor-init recover apply plan.json . --only a";
        assert!(
            steps_text(&report).contains(reapply),
            "{}",
            steps_text(&report)
        );
    }
}
