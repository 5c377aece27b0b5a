//! `verify` compares a server's state with the states that commands have replaced.

use std::fs;
use std::os::unix::fs::symlink;

use serde_json::Value;

use crate::fixtures::cluster::{
    ABC, Cluster, block_chain, identical_servers, noops, zero_log_metas,
};
use crate::fixtures::command_line::run_line;
use crate::fixtures::verify_report::{
    actions, all_steps, commands, finding_labels, findings_with_id, steps_text, verify_json,
};
use crate::verify::finding_ids::NEWER_STATE_REPLACED;
use crate::verify::fixture::json_report;

const POINT: &str = ".replaced-20260131-235959";
const LATER_POINT: &str = ".replaced-20260201-000000";

/// Adds an undo point in which every server has `block_count` blocks after block 100.
fn add_undo_point(cluster: &Cluster, name: &str, block_count: usize) {
    let replaced = identical_servers(&block_chain(block_count));
    fs::rename(replaced.path(), cluster.path().join(name)).unwrap();
}

fn warnings(report: &Value) -> Vec<&str> {
    findings_with_id(report, NEWER_STATE_REPLACED)
        .map(|finding| finding["message"].as_str().unwrap())
        .collect()
}

#[test]
fn newer_replaced_state_is_a_warning_until_the_server_catches_up() {
    let cluster = identical_servers(&block_chain(0));

    // Server a had three more blocks before its state was replaced.
    let replaced_dir = cluster.path().join(".replaced-20260131-235959");
    fs::create_dir(&replaced_dir).unwrap();
    let later = Cluster::new();
    later.server("a", 2, ABC, &block_chain(3));
    fs::rename(later.path().join("a"), replaced_dir.join("a")).unwrap();
    for state in [".", "a"] {
        let report = verify_json(cluster.path(), state, &[])
            .expect_exit(0)
            .json();
        assert!(
            finding_labels(&report, "warning").contains(&format!("{NEWER_STATE_REPLACED} a")),
            "{report:#}"
        );
        assert!(
            steps_text(&report).contains("op-conductor-init undo . 20260131-235959\n"),
            "{}",
            steps_text(&report)
        );
    }

    // The warning ends when the server has those blocks again.
    fs::remove_dir_all(cluster.path().join("a")).unwrap();
    cluster.server("a", 2, ABC, &block_chain(3));
    assert!(
        !finding_labels(&json_report(cluster.path(), "a", &[]), "warning")
            .contains(&format!("{NEWER_STATE_REPLACED} a"))
    );
}

#[test]
fn undo_points_are_listed_unless_only_the_latest_one_has_newer_blocks() {
    for (block_counts, command) in [
        ([0, 5], "undo . 20260131-235959-10\n"),
        ([2, 5], "undo .\n"),
        ([5, 2], "undo .\n"),
        ([5, 0], "undo .\n"),
    ] {
        let cluster = identical_servers(&block_chain(0));
        for (suffix, block_count) in [9, 10].into_iter().zip(block_counts) {
            let point = cluster
                .path()
                .join(format!(".replaced-20260131-235959-{suffix}"));
            fs::create_dir(&point).unwrap();
            let replaced = identical_servers(&block_chain(block_count));
            fs::rename(replaced.path().join("a"), point.join("a")).unwrap();
        }
        let steps = steps_text(&json_report(cluster.path(), ".", &[]));
        assert!(steps.contains(command), "{block_counts:?}: {steps}");
    }
}

/// The state with the highest block may be of another chain.
#[test]
fn every_newer_state_is_named_and_is_an_input_of_the_recovery() {
    let cluster = identical_servers(&block_chain(0));
    add_undo_point(&cluster, POINT, 2);
    add_undo_point(&cluster, LATER_POINT, 5);
    zero_log_metas(&cluster, "b");
    zero_log_metas(&cluster, "c");

    let report = json_report(cluster.path(), ".", &[]);
    let warning = warnings(&report)[0];
    assert!(warning.contains("235959/a has block 102"), "{warning}");
    assert!(warning.contains("000000/a has block 105"), "{warning}");
    let commands = commands(&report);
    let plan = commands.iter().find(|line| line.contains("recover plan"));
    let plan = plan.unwrap();
    assert!(plan.contains(POINT) && plan.contains(LATER_POINT), "{plan}");
}

#[test]
fn undo_is_the_alternative_to_the_repair_of_another_server() {
    let cluster = identical_servers(&block_chain(0));
    add_undo_point(&cluster, POINT, 3);
    zero_log_metas(&cluster, "c");

    let report = json_report(cluster.path(), ".", &[]);
    let mut conditions: Vec<&Value> = actions(&report).map(|step| &step["condition_id"]).collect();
    conditions.dedup();
    assert_eq!(conditions, ["replaced_by_mistake", "replaced_on_purpose"]);
    assert_eq!(
        commands(&report)[0],
        "op-conductor-init undo . 20260131-235959"
    );

    // The corrupt server prevents the undo, so the way forward must keep the replaced blocks.
    let refusal = run_line(cluster.path(), "undo . 20260131-235959 --force").expect_exit(1);
    let plan = format!("recover plan . ./{POINT} ");
    assert!(refusal.stderr.contains(&plan), "{}", refusal.stderr);
}

#[test]
fn corruption_alone_is_no_reason_for_an_undo() {
    let cluster = identical_servers(&block_chain(3));
    add_undo_point(&cluster, POINT, 0);
    zero_log_metas(&cluster, "c");

    let steps = steps_text(&json_report(cluster.path(), ".", &[]));
    assert!(steps.contains("Remove member c"), "{steps}");
    assert!(!steps.contains("undo"), "{steps}");
}

/// The ways in which a server loses its log without a command of this tool.
const LOSSES: [fn(&Cluster, &str); 3] = [start_empty, bootstrap_alone, zero_log_metas];

fn start_empty(cluster: &Cluster, id: &str) {
    fs::remove_dir_all(cluster.path().join(id)).unwrap();
    cluster.empty_server(id, 0);
}

fn bootstrap_alone(cluster: &Cluster, id: &str) {
    fs::remove_dir_all(cluster.path().join(id)).unwrap();
    cluster.server(id, 2, &[id], &noops(2, 1));
}

/// Returns the action and the condition of each step.
fn conditional_actions(report: &Value) -> Vec<(Value, Value)> {
    all_steps(report)
        .iter()
        .map(|step| {
            (
                step["action"].clone(),
                step["only_if"]["condition_id"].clone(),
            )
        })
        .collect()
}

/// Returns the undo points that `text` names.
fn points_in(text: &str) -> Vec<&'static str> {
    let mut points = vec![POINT, LATER_POINT];
    points.retain(|point| text.contains(point));
    points
}

#[test]
fn old_undo_point_does_not_change_the_repair_of_a_lost_log() {
    for (number, lose_log) in LOSSES.into_iter().enumerate() {
        for (lost, state) in [(&["c"][..], "c"), (&["c"], "."), (&["b", "c"], ".")] {
            let cluster = identical_servers(&block_chain(5));
            for id in lost {
                lose_log(&cluster, id);
            }
            let ordinary = conditional_actions(&json_report(cluster.path(), state, &[]));

            add_undo_point(&cluster, POINT, 2);
            let report = json_report(cluster.path(), state, &[]);
            let case = format!("loss {number} of {lost:?}, verify {state}");
            assert_eq!(conditional_actions(&report), ordinary, "{case}: {report:#}");
        }
    }
}

#[test]
fn recovery_takes_only_replaced_blocks_that_the_cluster_has_not_passed() {
    // The chain was rolled back at the first undo point, and compacted at the second.
    for (lost, block_counts, expected) in [
        (&["b", "c"][..], [3, 4], &[][..]),
        (&["b", "c"], [7, 4], &[POINT]),
        (ABC, [3, 4], &[LATER_POINT]),
        (ABC, [7, 4], &[POINT, LATER_POINT]),
    ] {
        let cluster = identical_servers(&block_chain(5));
        add_undo_point(&cluster, POINT, block_counts[0]);
        add_undo_point(&cluster, LATER_POINT, block_counts[1]);
        for id in lost {
            start_empty(&cluster, id);
        }

        let report = json_report(cluster.path(), ".", &[]);
        let case = format!("{lost:?}, {block_counts:?}");
        assert_eq!(points_in(&warnings(&report).concat()), expected, "{case}");
        // Without any list of members, `verify` prints no recovery.
        if lost != ABC {
            let commands = commands(&report);
            let plan = commands.iter().find(|line| line.contains("recover plan"));
            assert_eq!(points_in(plan.unwrap()), expected, "{case}");
        }
    }
}

#[test]
fn mistaken_replacement_is_found_beside_a_lost_log_and_without_a_head() {
    let beside_lost_log = identical_servers(&block_chain(0));
    start_empty(&beside_lost_log, "c");
    let without_head = identical_servers(&noops(2, 1));

    for cluster in [beside_lost_log, without_head] {
        add_undo_point(&cluster, POINT, 3);
        let report = json_report(cluster.path(), ".", &[]);
        assert_eq!(
            commands(&report)[0],
            "op-conductor-init undo . 20260131-235959"
        );
    }
}

#[test]
fn replaced_state_is_found_through_a_symbolic_link() {
    let cluster = identical_servers(&block_chain(0));
    add_undo_point(&cluster, POINT, 3);
    let links = Cluster::new();
    symlink(cluster.path().join("a"), links.path().join("a")).unwrap();

    for state in [".", "a", "a/"] {
        let report = json_report(links.path(), state, &[]);
        assert_eq!(warnings(&report).len(), 1, "{state}: {report:#}");
    }
}

#[test]
fn generated_state_counts_unless_an_undo_has_replaced_it() {
    for (replaces_by_undo, warning_count) in [(true, 0), (false, 3)] {
        let cluster = Cluster::new();
        let run = |line: &str| run_line(cluster.path(), line).expect_exit(0);
        let generate = |block_count| {
            let (_, (_, payload)) = block_chain(block_count).pop().unwrap();
            fs::write(cluster.path().join("head.ssz"), payload).unwrap();
            run(
                "generate --nodes a=a.example:1,b=b.example:1,c=c.example:1 --initial-leader a \
                 --output-dir state --unsafe-head head.ssz --force --allow GUARD-004",
            );
        };
        generate(0);
        generate(5);
        if replaces_by_undo {
            let points = run("undo state --json").json();
            let point = points["points"][0]["point"].as_str().unwrap();
            run(&format!("undo state {point} --force"));
        } else {
            generate(0);
        }

        let report = json_report(cluster.path(), "state", &[]);
        assert_eq!(warnings(&report).len(), warning_count, "{report:#}");
    }
}
