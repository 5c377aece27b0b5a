//! The recovery that `verify` prints makes a plan with the highest stored block and all members.

use std::fs;
use std::path::Path;

use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::{Value, json};

use crate::common::command::run_in;
use crate::common::temp_dir;
use crate::fixtures::cluster::{
    ABC, Cluster, block_chain, identical_servers, members, zero_log_metas,
};
use crate::fixtures::verify_report::{
    actions, all_steps, commands, findings_with_id, run_accepting_risks, start_groups, verify_json,
};
use crate::verify::finding_ids::RECOVERY_PLANS_DIFFER;

/// Runs the `salvage` and `recover` commands that `verify` prints for `state`, compares the steps
/// with the resulting plan, and returns the number of the planned head.
#[track_caller]
fn follow_recovery(state: &Path) -> u64 {
    let work_dir = temp_dir();
    let dir = work_dir.path();
    let state = state.to_str().unwrap();
    let report = verify_json(dir, state, &[]).expect_exit(1).json();
    for command in commands(&report) {
        assert!(!command.contains("--allow"), "{command}");
        let args: Vec<&str> = command.split(' ').skip(1).collect();
        if args[0] == "salvage" {
            let output = run_in(dir, &args);
            assert_ne!(output.exit_code(), 2, "{output}");
        } else if args[0] == "recover" {
            run_accepting_risks(dir, command);
        }
    }

    let plan: Value = serde_json::from_slice(&fs::read(dir.join("plan.json")).unwrap()).unwrap();
    let members = plan["members"].as_array().unwrap();
    let ids: Value = members.iter().map(|member| member["id"].clone()).collect();
    assert_eq!(ids, Value::from(ABC));
    assert_eq!(start_groups(&report).as_array().unwrap().last(), Some(&ids));
    let output = verify_json(dir, state, &["--expect", "plan.json"]);
    assert_eq!(output.exit_code(), 0, "{:#?}\n{output}", all_steps(&report));
    plan["head"]["number"].as_u64().unwrap()
}

/// Returns a cluster in which a has the blocks up to 109, and b and c have those up to 104.
fn cluster_with_a_ahead() -> Cluster {
    let cluster = Cluster::new();
    cluster
        .server("a", 2, ABC, &block_chain(9))
        .server("b", 2, ABC, &block_chain(4))
        .server("c", 2, ABC, &block_chain(4));
    cluster
}

#[test]
fn blocks_of_a_server_without_its_stable_store_are_kept() {
    let cluster = cluster_with_a_ahead();
    fs::remove_file(cluster.path().join("a").join(STABLE_FILE)).unwrap();
    // No log is missing, so the command runs without a placeholder to fill in.
    let report = verify_json(cluster.path(), ".", &[]).json();
    assert!(!commands(&report).concat().contains("URL"));
    assert_eq!(follow_recovery(cluster.path()), 109);
}

#[test]
fn blocks_that_only_salvage_can_read_are_kept() {
    let cluster = cluster_with_a_ahead();
    zero_log_metas(&cluster, "a");
    zero_log_metas(&cluster, "b");
    assert_eq!(follow_recovery(cluster.path()), 109);
}

#[test]
fn blocks_in_replaced_state_are_kept() {
    let cluster = cluster_with_a_ahead();
    let replaced = cluster.path().join(".replaced-20260131-235959");
    fs::create_dir(&replaced).unwrap();
    fs::rename(cluster.path().join("a"), replaced.join("a")).unwrap();
    cluster.server("a", 2, ABC, &block_chain(4));
    for id in ["b", "c"] {
        fs::remove_file(cluster.path().join(id).join(STABLE_FILE)).unwrap();
    }
    assert_eq!(follow_recovery(cluster.path()), 109);
}

/// Returns a cluster of which only a is left. Its log ends at block 160, and has lost a page.
fn survivor_with_gap() -> Cluster {
    let cluster = Cluster::new();
    cluster.server("a", 2, ABC, &block_chain(60));
    let log = cluster.path().join("a").join(LOG_FILE);
    let mut bytes = fs::read(&log).unwrap();
    bytes[8 * 4096..10 * 4096].fill(0);
    fs::write(log, bytes).unwrap();
    cluster
}

#[test]
fn only_survivor_keeps_its_peers_and_the_blocks_after_a_lost_page() {
    assert_eq!(follow_recovery(survivor_with_gap().path()), 160);
}

fn plan_and_apply(cluster: &Cluster, flags: &[&str]) {
    let plan = ["recover", "plan", ".", "--output", "plan.json"];
    run_in(cluster.path(), &[&plan, flags].concat()).expect_exit(0);
    run_in(cluster.path(), &["recover", "apply", "plan.json", "."]).expect_exit(0);
    fs::remove_file(cluster.path().join("plan.json")).unwrap();
}

#[test]
fn mix_of_two_plans_is_reported_and_replaced_by_one_plan() {
    // Server b gets the last of a series of plans, which are given by their initial leaders.
    for (descendant_count, leaders) in [
        (2, &["b"][..]),
        (2, &["c"]),
        (2, &["a", "a"]),
        (2, &["a", "b"]),
        (3, &["a"]),
        (1, &["a", "b"]),
    ] {
        let cluster = identical_servers(&block_chain(2));
        plan_and_apply(&cluster, &["--initial-leader", "a"]);
        verify_json(cluster.path(), ".", &[]).expect_exit(0);
        let other = identical_servers(&block_chain(descendant_count));
        for leader in leaders {
            plan_and_apply(&other, &["--initial-leader", leader]);
        }
        fs::remove_dir_all(cluster.path().join("b")).unwrap();
        fs::rename(other.path().join("b"), cluster.path().join("b")).unwrap();

        let report = verify_json(cluster.path(), ".", &[]).json();
        let findings = findings_with_id(&report, RECOVERY_PLANS_DIFFER);
        assert_eq!(findings.count(), 1, "{leaders:?}: {}", report["findings"]);
        let highest = 100 + descendant_count.max(2) as u64;
        assert_eq!(follow_recovery(cluster.path()), highest, "{leaders:?}");
    }
}

/// Returns the `recover plan` command that a report advises.
#[track_caller]
fn plan_command(report: &Value) -> &str {
    let command = commands(report)
        .into_iter()
        .find(|command| command.contains("recover plan"));
    command.unwrap_or_else(|| panic!("{report:#}"))
}

#[test]
fn head_of_a_rolled_back_chain_is_taken_from_a_client() {
    let mut entries = block_chain(2);
    entries.push(entries[1].clone());
    let cluster = identical_servers(&entries);
    for id in ["b", "c"] {
        fs::remove_file(cluster.path().join(id).join(STABLE_FILE)).unwrap();
    }
    let report = verify_json(cluster.path(), ".", &[]).json();
    let plan = plan_command(&report);
    assert!(plan.contains(" --execution-rpc URL"), "{plan}");
    assert!(!plan.contains("--head"), "{plan}");
    // The initial leader depends on which clients are ready.
    let steps = json!(all_steps(&report)).to_string();
    assert!(!steps.contains("first election"), "{steps}");
}

#[test]
fn member_that_was_never_reached_is_added_at_a_new_address_after_the_recovery() {
    let entries = [vec![(2, members(&["a", "b"]))], block_chain(0)].concat();
    let cluster = Cluster::new();
    cluster.server("a", 2, &["a"], &entries);

    let report = verify_json(cluster.path(), ".", &[]).json();

    let plan = plan_command(&report);
    assert!(plan.contains(" --remove b"), "{plan}");
    assert!(!plan.contains("--set"), "{plan}");
    let starts = start_groups(&report);
    assert!(
        starts
            .as_array()
            .unwrap()
            .ends_with(&[json!(["a"]), json!(["b"])]),
        "{report:#}"
    );
    let addition = actions(&report)
        .filter_map(|action| action.get("rpc"))
        .last()
        .unwrap();
    assert_eq!(addition["method"], "conductor_addServerAsVoter");
    assert_eq!(addition["params"][0], "b");
    assert_eq!(addition["params"][1], "HOST:PORT");
}

#[test]
fn log_of_another_cluster_does_not_stand_in_for_the_clients_of_the_kept_one() {
    let cluster = Cluster::new();
    cluster
        .server("a", 2, ABC, &block_chain(2))
        .server("b", 2, &["b"], &block_chain(0))
        .server("c", 2, &["c"], &block_chain(0));

    let report = verify_json(cluster.path(), ".", &[]).json();

    assert_eq!(
        plan_command(&report),
        "op-conductor-init recover plan ./a --output plan.json --execution-rpc a=URL \
         --execution-rpc b=URL --execution-rpc c=URL"
    );
    // The recovery starts b and c, so they are not started again with empty directories.
    assert_eq!(start_groups(&report), json!([ABC]));
}
