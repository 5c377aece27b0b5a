//! The hints lead to a recovered cluster if each server is on a host of its own.

use serde_json::json;

use super::kept_blocks::{main_branch, start_client};
use super::*;
use crate::fixtures::cluster::ABC;
use crate::fixtures::command_line::run_line;

/// Applies a plan from `a` alone, with the member `changes`, to that server only.
fn half_applied_cluster(changes: &str) -> StoppedCluster {
    let cluster = StoppedCluster::new();
    let flags = "--output first.json --allow RECOVER-001,RECOVER-002";
    cluster
        .recover(&format!("plan state/a {changes} {flags}"))
        .expect_exit(0);
    cluster
        .recover("apply first.json state --only a")
        .expect_exit(0);
    cluster
}

#[test]
fn half_applied_plan_is_replaced_without_an_override() {
    for changes in ["--initial-leader b", "--set c=new:1", "--add d=d:1"] {
        let cluster = half_applied_cluster(changes);
        cluster
            .recover("apply first.json state --only b")
            .expect_exit(1);

        for id in ["a", "c"] {
            cluster
                .recover(&format!("collect state/{id} --output {id}.json"))
                .expect_exit(0);
        }
        let output = cluster
            .recover(&format!(
                "plan state/b a.json c.json {changes} --output second.json"
            ))
            .expect_exit(0)
            .json();
        assert_eq!(output["plan"]["head"]["number"], 101);
        for id in ABC {
            cluster
                .recover(&format!("apply second.json state --only {id}"))
                .expect_exit(0);
        }
    }
}

#[test]
fn half_applied_plan_is_not_ignored_if_its_new_members_are_a_quorum() {
    for changes in [
        "--remove b,c --add d=d:1 --add e=e:1",
        "--set b=new-b:1 --set c=new-c:1",
    ] {
        let output = half_applied_cluster(changes)
            .recover(&format!("plan state {changes}"))
            .json();
        assert_eq!(output["refused_by"], json!(["RECOVER-004"]), "{changes}");
    }
}

#[test]
fn second_plan_may_change_members_but_does_not_silently_undo_a_change() {
    let change = "--set c=new:1";
    half_applied_cluster("--initial-leader a")
        .recover(&format!("plan state {change}"))
        .expect_exit(0);

    let output = half_applied_cluster(change).recover("plan state").json();
    assert_eq!(output["refused_by"], json!(["RECOVER-004"]));
}

#[test]
fn verify_asks_for_state_that_it_can_read() {
    let cluster = StoppedCluster::new();
    for id in ABC {
        cluster.store_blocks(id, &main_branch(105));
    }
    let flags = format!("--execution-rpc {} --json", start_client(main_branch(101)));
    let dir = cluster.dir.path();

    let output = run_line(dir, &format!("verify state/a {flags}"))
        .expect_in_stdout("directories of b and c");
    assert!(!output.stdout.contains("recover collect"), "{output}");
    run_line(dir, &format!("verify state/a state/b state/c {flags}"))
        .expect_in_stdout("recover plan state/a state/b state/c");
}

#[test]
fn client_of_a_member_that_the_inputs_lack_leads_to_add() {
    let cluster = StoppedCluster::new();
    let plan = format!(
        "recover plan state --execution-rpc d={}",
        start_client(main_branch(101))
    );
    run_line(cluster.dir.path(), &plan)
        .expect_exit(2)
        .expect_in_stderr("--add ID=HOST:PORT");
    run_line(cluster.dir.path(), &format!("{plan} --add d=d:1")).expect_exit(0);
}
